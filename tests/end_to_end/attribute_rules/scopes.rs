//! Tests that the rules of a tenant and the defaults apply together, whatever happens to its limits.

use takt_admin::v1;
use takt_kit::{Clock as _, SystemClock};
use takt_test_spans::{SpanExt as _, WithAttributes as _, encode, service, span};
use takt_testkit::Server;

use super::TENANT;
use crate::{directory, start};

/// Sends a span with an address and a body, and returns whether each of them is stored.
async fn stored_values(server: &Server, trace: u64) -> [bool; 2] {
    let now = SystemClock.now().0;
    let marked = span(trace, 1_u64)
        .between(now, now + 1000)
        .with_attribute("to", "ada@example.com")
        .with_attribute("body", "long-body");
    server.settle().await.unwrap();
    server
        .send(encode([service("shop", [marked])]))
        .await
        .unwrap();
    server.settle().await.unwrap();

    let path = format!("/api/v2/traces/{trace}");
    let text = server.client().get(&path).await.unwrap().text();
    assert!(text.contains(r#""to""#), "{text}");
    ["ada@example.com", "long-body"].map(|value| text.contains(value))
}

#[tokio::test(flavor = "multi_thread")]
async fn default_masking_covers_a_tenant_with_its_own_rules_until_it_is_exempt() {
    let dir = directory();
    let server = start(&dir, "").await;
    let admin = server.admin();
    let bodies = r#"[{"name": "bodies", "action": "drop", "keys": ["body"]}]"#;
    let email = r#"[{"name": "email", "action": "mask", "detect": "email"}]"#;
    admin.set_attribute_rules(TENANT, bodies).await.unwrap();
    admin.set_default_attribute_rules(email).await.unwrap();

    let scope = Some(v1::scope::Scope::Tenant(TENANT.to_owned()));
    let scope = Some(v1::Scope { scope });
    let replace_limits = v1::ReplaceOverridesRequest {
        scope: scope.clone(),
        ..Default::default()
    };
    admin.call(replace_limits).await.unwrap();
    assert_eq!(stored_values(&server, 1).await, [false, false]);

    let exemption = v1::CreateExemptionRequest {
        scope,
        name: "email".to_owned(),
        ..Default::default()
    };
    admin.call(exemption).await.unwrap();
    assert_eq!(stored_values(&server, 2).await, [true, false]);
}
