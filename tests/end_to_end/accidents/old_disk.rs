//! Tests a process that starts on an old copy of its disk.

use std::fs;

use anyhow::ensure;
use takt_testkit::spans::prelude::*;
use takt_testkit::{Server, TIMEOUT, eventually, v1};

use super::attention;
use crate::access::CLOSED;
use crate::terminal::takt_with_config;
use crate::{binary, directory};

async fn search_status(server: &Server, token: &str) -> anyhow::Result<u16> {
    let client = server.client().with_token(token);
    Ok(client.get("/api/search").await?.status)
}

async fn revoke(server: &Server, name: &str) {
    let request = v1::RevokeTokenRequest {
        name: name.to_owned(),
        ..Default::default()
    };
    server.admin().call(request).await.expect("a revocation");
}

/// Runs `change`, and restarts the server with the control log that it had before.
async fn lose_change(server: &mut Server, change: impl AsyncFnOnce(&Server)) {
    let log = server.data_path("control/control.redb");
    server.stop().await.expect("the server stops");
    let old = fs::read(&log).expect("the control log");

    server.run().await.expect("the server starts");
    change(server).await;
    server.stop().await.expect("the server stops");

    fs::write(&log, old).expect("the control log is replaced");
    server.run().await.expect("the server starts");
    attention(server, "lacks changes", true).await;
}

#[tokio::test]
async fn an_old_control_log_accepts_only_the_admin_token_until_a_takeover() {
    let dir = directory();
    let mut server = Server::start(binary(), dir.path(), CLOSED).await.unwrap();
    let (admin, scopes) = (server.admin(), ["traces:read", "traces:write"]);
    let leaked = admin.grant("leaked", &scopes, "shop").await.unwrap();
    let team = admin.grant("team", &scopes, "shop").await.unwrap();
    let operator = admin.grant("operator", &["admin"], "*").await.unwrap();
    lose_change(&mut server, async |server| revoke(server, "leaked").await).await;

    assert_eq!(search_status(&server, &leaked).await.unwrap(), 503);
    let as_operator = server.client().with_token(&operator);
    let response = as_operator.get("/admin/api/v3/tokens").await.unwrap();
    let error = response.text();
    assert!(error.contains("older settings"), "{error}");

    revoke(&server, "leaked").await;
    server.stop().await.unwrap();
    takt_with_config(dir.path(), &["store", "take-over"]).unwrap();
    server.run().await.unwrap();
    let rejected = eventually(TIMEOUT, || async {
        ensure!(search_status(&server, &leaked).await? == 401);
        Ok(())
    });
    rejected.await.unwrap();
    assert_eq!(search_status(&server, &team).await.unwrap(), 200);
}

#[tokio::test]
async fn an_old_control_log_accepts_no_spans_that_a_lost_rule_would_mask() {
    let dir = directory();
    let mut server = Server::start(binary(), dir.path(), "").await.unwrap();
    let rules = r#"[{"name": "email", "action": "mask", "detect": "email"}]"#;
    lose_change(&mut server, async |server| {
        let admin = server.admin();
        admin.set_default_attribute_rules(rules).await.unwrap();
    })
    .await;

    let spans = [span(1_u64, 1_u64).with_attribute("user", "ada@example.com")];
    let sent = server.send(encode([service("shop", spans)])).await;
    let error = format!("{:#}", sent.unwrap_err());
    assert!(error.contains("older settings"), "{error}");
}
