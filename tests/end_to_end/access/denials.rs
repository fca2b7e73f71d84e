//! Tests the messages of denied admin requests, and the search for a caller's changes.

use takt_testkit::{Server, v1};

use super::{CLOSED, grant};
use crate::{directory, start};

fn client(server: &Server, token: &str) -> takt_admin::Client {
    let builder = takt_admin::Client::builder()
        .endpoint(server.client().base_url())
        .credential(takt_admin::Credential::token(token));
    builder.build().unwrap()
}

#[tokio::test]
async fn a_denial_names_the_action_the_tenant_and_the_scopes_that_allow_it() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let lead = grant(&server, "lead", &["tenant:lead"], "shop").await;
    let lead = client(&server, &lead);

    let redact = v1::RedactTracesRequest {
        tenant: "shop".to_owned(),
        ..Default::default()
    };
    let error = lead.call(redact).await.unwrap_err().to_string();
    let expected = "manage jobs and redactions for tenant `shop`; \
        it needs one of the scopes `admin`, `control:operate`, with";
    assert!(error.contains(expected), "{error}");

    let exempt = v1::CreateExemptionRequest::default();
    let error = lead.call(exempt).await.unwrap_err().to_string();
    let expected = "manage exemptions from attribute rules";
    assert!(error.contains(expected), "{error}");

    let of_all = v1::ListInvoicesRequest::default();
    let error = lead.call(of_all).await.unwrap_err().to_string();
    let expected = "view usage and billing for all tenants; \
        it needs one of the scopes `admin`, `billing:admin`, `control:operate`, `control:read`";
    assert!(error.contains(expected), "{error}");
    assert!(!error.contains("usage:read"), "{error}");
}

#[tokio::test]
async fn the_audit_log_finds_a_token_by_its_name_with_or_without_the_prefix() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let token = grant(&server, "deployer", &["admin"], "*").await;
    let deployer = client(&server, &token);
    let create = v1::CreateTenantRequest {
        tenant: "shop".to_owned(),
        ..Default::default()
    };
    deployer.call(create).await.unwrap();

    for (actor, count) in [
        ("token:deployer", 1),
        ("deployer", 1),
        ("deployer@127.0.0.1", 1),
        ("ployer", 0),
    ] {
        let request = v1::ListEntriesRequest {
            actor: actor.to_owned(),
            ..Default::default()
        };
        let entries = deployer.call(request).await.unwrap().entries;
        assert_eq!(entries.len(), count, "{actor}");
    }
}
