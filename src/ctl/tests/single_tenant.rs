//! Tests that, without multi-tenancy, `single-tenant` can be configured before it is created.

use super::*;

const CHANGE: &str = "overrides change --tenant single-tenant";

#[tokio::test(flavor = "multi_thread")]
async fn the_first_setting_creates_the_single_tenant() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("rules.yaml");
    let rules = "groups: [{ name: g, rules: [{ record: r, expr: '{ } | rate()' }] }]";
    std::fs::write(&file, rules).unwrap();
    for command in [
        format!("rules set single-tenant --file {}", file.display()),
        format!("{CHANGE} --set ingestion.rate_limit_bytes=1MB"),
        r#"policy create single-tenant --name all --rule {"always_sample":{}}"#.to_owned(),
    ] {
        let server = Server::start().await;
        let other = command.replace("single-tenant", "shop");
        let error = server.try_ctl(&other).await.unwrap_err().to_string();
        assert!(error.ends_with("(TENANT_UNKNOWN)"), "{error}");
        server.ctl(&command).await;
        let tenant = server.ctl("tenant get single-tenant").await;
        assert!(tenant.contains("active"), "{tenant}");
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_change_nothing_do_not_create_the_single_tenant() {
    let server = Server::start().await;
    server.ctl("rules get single-tenant").await;
    server.ctl("policy list --tenant single-tenant").await;
    let set = format!("{CHANGE} --set ingestion.rate_limit_bytes");
    let preview = server.ctl(&format!("{set}=1MB --dry-run")).await;
    assert!(
        preview.contains("single-tenant is a new tenant"),
        "{preview}"
    );
    let error = server.try_ctl(&format!("{set}=fast")).await.unwrap_err();
    assert!(error.to_string().ends_with("(OVERRIDE_INVALID)"), "{error}");
    let clear = format!("{CHANGE} --clear ingestion.rate_limit_bytes");
    server.ctl(&clear).await;
    server.ctl("tenant create single-tenant").await;
    server.stop().await;
}
