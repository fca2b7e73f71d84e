//! Tests that a team lead manages their tenant, and has no way to more rights than they have.

mod overrides;
mod tokens;
mod undo;

use prost::Message;
use takt_control_wire::methods::{AdminMethod, MethodRequest};
use takt_control_wire::takt::admin::v1 as wire;
use tonic::Code;

use super::bearer;
use super::node::{Answer, Node, policy};

const LEAD_SCOPES: [&str; 3] = ["tenant:lead", "traces:read", "traces:write"];

/// Starts a node, and returns it with the secret of the token `lead`, which leads `mine`.
async fn start_with_lead() -> (Node, String) {
    let node = Node::start().await;
    let lead = node.token("lead", &policy(&LEAD_SCOPES, "mine")).await;
    (node, lead)
}

async fn call<R: MethodRequest>(node: &Node, token: &str, request: &R) -> Answer {
    let message = request.encode_to_vec();
    node.call(R::METHOD, &bearer(token), &message).await
}

/// Asserts that the request fails with `reason`, changes nothing, and is recorded as rejected.
async fn assert_rejected<R: MethodRequest + std::fmt::Debug>(
    node: &Node,
    token: &str,
    request: &R,
    reason: &str,
) {
    let answer = node.unchanged(call(node, token, request)).await;
    assert_eq!(answer.reason, reason, "{request:?}");
    node.recorded(R::METHOD, answer.code, reason).await;
}

async fn permissions(node: &Node, token: &str) -> Vec<String> {
    let who: wire::WhoAmIResponse = call(node, token, &wire::WhoAmIRequest {}).await.read();
    let in_tenants = who.tenants.into_iter().flat_map(|tenant| tenant.may);
    in_tenants.chain(who.may).collect()
}

#[tokio::test(start_paused = true)]
async fn a_lead_can_make_no_other_change_in_any_tenant() {
    let (node, lead) = start_with_lead().await;
    let own_changes = [
        AdminMethod::TokenCreateToken,
        AdminMethod::TokenDeleteToken,
        AdminMethod::TokenRevokeToken,
    ];
    let changes_in_tenant = [
        AdminMethod::AttributeRuleCreateAttributeRule,
        AdminMethod::AttributeRuleDeleteAttributeRule,
        AdminMethod::AttributeRuleReplaceAttributeRules,
        AdminMethod::AttributeRuleUpdateAttributeRule,
        AdminMethod::OverridesChangeOverrides,
    ];
    let changes = AdminMethod::ALL.iter().filter(|it| it.mutates());
    for &method in changes.filter(|it| !own_changes.contains(it)) {
        for tenant in ["mine", "other", ""] {
            if tenant == "mine" && changes_in_tenant.contains(&method) {
                continue;
            }
            let request = node.about(method, tenant);
            let answer = node.call(method, &bearer(&lead), &request).await;
            assert_eq!(answer.code, Code::PermissionDenied, "{method:?} {tenant}");
        }
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn no_other_scope_includes_the_new_ones() {
    let node = Node::start().await;
    let is_new = |right: &String| right.starts_with("team:") || right.starts_with("queries:");
    let scopes: wire::ListScopesResponse = call(&node, &node.admin, &wire::ListScopesRequest {})
        .await
        .read();

    for (number, scope) in scopes.scopes.iter().enumerate() {
        let spec = policy(&[&scope.name], "*");
        let token = node.token(&format!("scope-{number}"), &spec).await;
        let mut rights = permissions(&node, &token).await;
        rights.retain(is_new);

        let expected: &[&str] = match scope.name.as_str() {
            "tenant:lead" => &["team:read", "team:write"],
            "queries:audit" => &["queries:read", "queries:write"],
            _ => &[],
        };
        assert_eq!(rights, expected, "{}", scope.name);
    }
    assert!(!permissions(&node, &node.admin).await.iter().any(is_new));
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn only_the_history_of_their_tenant_shows_a_lead_tokens_and_policies() {
    let (node, lead) = start_with_lead().await;
    let resources = vec![
        wire::Resource::Token.into(),
        wire::Resource::AccessPolicy.into(),
    ];
    let history = |tenant: &str| wire::ListHistoryRequest {
        tenant: tenant.into(),
        resources: resources.clone(),
        ..wire::ListHistoryRequest::default()
    };
    let own: wire::ListHistoryResponse = call(&node, &lead, &history("mine")).await.read();
    let sentences = own.entries.iter().flat_map(|entry| &entry.sentences);
    let names: Vec<_> = sentences
        .filter_map(|sentence| sentence.split(" is ").next()?.split(" allows ").next())
        .collect();
    let expected = [
        "Token lead",
        "Access policy lead",
        "Token owner",
        "Access policy owner",
    ];
    assert_eq!(names, expected);

    let of_admin: wire::ListHistoryResponse = call(&node, &node.tenant_admin, &history("mine"))
        .await
        .read();
    assert_eq!(of_admin.entries, [], "a tenant's admin may not see tokens");
    assert_rejected(&node, &lead, &history(""), "NOT_ALLOWED").await;

    let past = wire::AtRequest {
        revision: node.log.local_state().revision.0,
        tenant: "mine".into(),
        resources: resources.clone(),
        ..wire::AtRequest::default()
    };
    let past = node
        .call(AdminMethod::LogAt, &bearer(&lead), &past.encode_to_vec())
        .await;
    let parts = past.read_all::<wire::AtResponse>();
    assert!(parts.iter().all(|part| part.things.is_empty()), "{parts:?}");
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_sees_the_past_policies_and_tokens_of_their_tenant_only() {
    let (node, lead) = start_with_lead().await;
    node.token("gone", &policy(&["traces:write"], "mine")).await;
    node.token("theirs", &policy(&["traces:write"], "other"))
        .await;
    let revision = node.log.local_state().revision.0;
    node.delete_policy("gone").await;
    let at = |kinds: &[wire::Resource]| wire::AtRequest {
        revision,
        resources: kinds.iter().copied().map(i32::from).collect(),
        ..wire::AtRequest::default()
    };

    for kind in [wire::Resource::AccessPolicy, wire::Resource::Token] {
        let request = at(&[kind]).encode_to_vec();
        let past = node
            .call(AdminMethod::LogAt, &bearer(&lead), &request)
            .await;
        let parts = past.read_all::<wire::AtResponse>();
        let things = parts.into_iter().flat_map(|part| part.things);
        let names: Vec<_> = things.map(|it| it.subject.unwrap().name).collect();
        assert_eq!(names, ["gone", "lead", "owner"]);
    }
    for request in [
        at(&[]),
        at(&[wire::Resource::Token, wire::Resource::Tenant]),
    ] {
        let request = request.encode_to_vec();
        let past = node
            .call(AdminMethod::LogAt, &bearer(&lead), &request)
            .await;
        assert_eq!(past.code, Code::PermissionDenied);
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_history_is_filtered_by_actor() {
    let (node, lead) = start_with_lead().await;
    let budget = overrides::set("mine", &[("budget.amount", "5")]);
    assert_eq!(call(&node, &lead, &budget).await.code, Code::Ok);
    let budget = overrides::set("mine", &[("budget.amount", "6")]);
    assert_eq!(call(&node, &node.admin, &budget).await.code, Code::Ok);

    let subject = wire::Subject {
        resource: wire::Resource::Overrides.into(),
        tenant: "mine".into(),
        name: String::new(),
    };
    for subject in [None, Some(subject)] {
        for (actor, expected) in [
            ("LEAD", &["token:lead"][..]),
            ("token:lead@127.0.0.1", &["token:lead"]),
            ("token:lead@10.", &[]),
        ] {
            let request = wire::ListHistoryRequest {
                actor: actor.into(),
                subject: subject.clone(),
                ..wire::ListHistoryRequest::default()
            };
            let found: wire::ListHistoryResponse = call(&node, &node.admin, &request).await.read();
            let actors: Vec<_> = found.entries.iter().map(|it| &it.principal).collect();
            assert_eq!(actors, expected, "{request:?}");
        }
    }
    node.stop().await;
}
