//! Tests the warnings about sampling policies that cannot work as intended.

use anyhow::ensure;
use serde_json::json;
use takt_testkit::spans::prelude::*;
use takt_testkit::{TIMEOUT, eventually, v1};

use super::QUICK;
use super::traffic::{TestTrace, send_to_tenant};
use crate::{directory, start};

#[tokio::test]
async fn overlong_values_cause_a_warning() {
    let dir = directory();
    let server = start(&dir, &format!("{QUICK}multitenancy: {{ enabled: true }}\n")).await;
    let admin = server.admin();
    let name_matches = json!({ "ottl_condition": { "span": [r#"IsMatch(name, "refused")"#] } });
    admin.create_tenant("verbose").await.unwrap();
    let created = admin.create_sampling_policy("verbose", "some", name_matches);
    created.await.unwrap();
    server.settle().await.unwrap();

    let long_name = TestTrace(1).root().named("a".repeat(70_000) + "refused");
    send_to_tenant(&server, "verbose", encode([service("shop", [long_name])])).await;

    let warned = eventually(TIMEOUT, || async {
        let page = server.client().get("/ready").await?.text();
        let warning = "warning: Sampling is inaccurate for 1 tenant whose policies test values longer than 64 KiB";
        ensure!(page.contains(warning), "{page}");
        Ok(page)
    });
    let page = warned.await.unwrap();

    // `/ready` needs no credentials, so only the admin API names the tenant.
    assert!(!page.contains("verbose"), "{page}");
    let attention = admin.call(v1::GetAttentionRequest {}).await.unwrap();
    let attention = format!("{attention:?}");
    assert!(attention.contains("Policies of `verbose`"), "{attention}");
}
