//! Tests that the secrets in a request are neither stored as names nor shown to readers.

use std::collections::BTreeMap;

use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::OverrideLayer;
use takt_server::auth::generate_secret;
use tonic::Code;

use super::node::{Answer, Node};

const HEADERS: &str = "metrics_generator.remote_write_headers";

fn defaults() -> wire::Scope {
    wire::Scope {
        scope: Some(wire::scope::Scope::Defaults(true)),
    }
}

#[tokio::test(start_paused = true)]
async fn a_token_is_rejected_as_a_name_but_not_as_a_pattern() {
    let node = Node::start().await;
    let secret = generate_secret().unwrap().reveal().to_owned();
    let tenant = wire::CreateTenantRequest {
        tenant: secret.clone(),
        ..wire::CreateTenantRequest::default()
    };
    let token = wire::RevokeTokenRequest {
        name: format!(" {secret}\n"),
        ..wire::RevokeTokenRequest::default()
    };
    let add_rule = async |name: &str, pattern: &str| {
        let request = wire::CreateAttributeRuleRequest {
            change: None,
            scope: Some(defaults()),
            definition: format!(r#"{{"name":"{name}","action":"mask","pattern":"{pattern}"}}"#),
        };
        node.ask(AdminMethod::AttributeRuleCreateAttributeRule, &request)
            .await
    };

    for answer in [
        node.ask(AdminMethod::TenantCreateTenant, &tenant).await,
        node.ask(AdminMethod::TokenRevokeToken, &token).await,
        add_rule(&secret, "leak").await,
    ] {
        assert_eq!(answer.reason, "NAME_INVALID", "{answer:?}");
    }
    let kept = format!(
        "{:?} {:?}",
        node.log.local_state(),
        node.refusals(100).await
    );
    assert!(!kept.contains(&secret));

    assert_eq!(add_rule("leak", &secret).await.code, Code::Ok);
    node.stop().await;
}

async fn set_headers(node: &Node, headers: &str) -> Answer {
    let request = wire::ReplaceOverridesRequest {
        change: None,
        scope: Some(defaults()),
        fields: BTreeMap::from([(HEADERS.to_owned(), headers.to_owned())]),
    };
    node.ask(AdminMethod::OverridesReplaceOverrides, &request)
        .await
}

fn stored_headers(node: &Node) -> String {
    let state = node.log.local_state();
    let layer = state.overrides.get(&OverrideLayer::Defaults).unwrap();
    layer.fields.get(HEADERS).unwrap().to_owned()
}

#[tokio::test(start_paused = true)]
async fn remote_write_headers_are_masked_and_survive_a_write_of_what_was_read() {
    let node = Node::start().await;
    let original = r#"{"X-Key":"hunter2"}"#;
    let set: wire::ReplaceOverridesResponse = set_headers(&node, original).await.read();
    let get = wire::GetOverridesRequest {
        scope: Some(defaults()),
    };
    let read: wire::GetOverridesResponse = node
        .ask(AdminMethod::OverridesGetOverrides, &get)
        .await
        .read();
    let entries = node.entries(wire::ListEntriesRequest::default()).await;
    assert!(!format!("{set:?} {read:?} {entries:?}").contains("hunter2"));

    let shown = &read.overrides.unwrap().fields[HEADERS];
    assert_eq!(shown, r#"{"X-Key":"<secret>"}"#);
    assert_eq!(set_headers(&node, shown).await.code, Code::Ok);
    assert_eq!(stored_headers(&node), original);

    let unknown = set_headers(&node, r#"{"X-Other":"<secret>"}"#).await;
    assert_eq!(unknown.reason, "OVERRIDE_INVALID");

    assert_eq!(set_headers(&node, "{}").await.code, Code::Ok);
    let rollback = wire::RollbackOverridesRequest {
        change: None,
        scope: Some(defaults()),
        to_revision: set.outcome.unwrap().revision,
    };
    let answer = node
        .ask(AdminMethod::OverridesRollbackOverrides, &rollback)
        .await;
    assert_eq!(answer.code, Code::Ok);
    assert_eq!(stored_headers(&node), original);
    node.stop().await;
}
