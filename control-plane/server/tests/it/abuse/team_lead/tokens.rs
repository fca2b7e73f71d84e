//! Tests the tokens that a team lead may see and manage.

use std::time::Duration;

use serde_json::json;
use takt_control_wire::takt::admin::v1 as wire;
use tonic::Code;

use super::{LEAD_SCOPES, assert_rejected, call, start_with_lead};
use crate::abuse::node::{NOW, Node, policy};
use crate::abuse::tokens::claims;

fn create(name: &str, policy: &str) -> wire::CreateTokenRequest {
    wire::CreateTokenRequest {
        name: name.into(),
        policy: policy.into(),
        ..wire::CreateTokenRequest::default()
    }
}

fn revoke(name: &str) -> wire::RevokeTokenRequest {
    wire::RevokeTokenRequest {
        name: name.into(),
        ..wire::RevokeTokenRequest::default()
    }
}

fn delete(name: &str) -> wire::DeleteTokenRequest {
    wire::DeleteTokenRequest {
        name: name.into(),
        ..wire::DeleteTokenRequest::default()
    }
}

fn in_hours(hours: u64) -> u64 {
    NOW.plus(Duration::from_hours(hours)).0
}

fn realm(tenant: &str, allow: &[&str]) -> wire::Realm {
    wire::Realm {
        tenant: tenant.into(),
        allow: allow.iter().map(|it| (*it).to_owned()).collect(),
        deny: Vec::new(),
    }
}

const ONE_TEAM: &[&str] = &[r#"{ resource.team = "a" }"#];

/// Asserts that `lead` can create, revoke and delete a token of the policy `name`.
async fn assert_managed(node: &Node, lead: &str, name: &str) {
    let created: wire::CreateTokenResponse = call(node, lead, &create("new", name)).await.read();
    assert!(created.secret.starts_with("takt_"), "{name}");
    assert_eq!(call(node, lead, &revoke("new")).await.code, Code::Ok);
    assert_eq!(call(node, lead, &delete("new")).await.code, Code::Ok);
}

/// Asserts that `lead` can neither add a token to the policy `name`, nor end its token `name`.
async fn assert_too_strong(node: &Node, lead: &str, name: &str) {
    assert_rejected(node, lead, &create("new", name), "NOT_ALLOWED").await;
    assert_rejected(node, lead, &revoke(name), "NOT_ALLOWED").await;
    assert_rejected(node, lead, &delete(name), "NOT_ALLOWED").await;
}

async fn visible_tokens(node: &Node, lead: &str) -> Vec<String> {
    let request = wire::ListTokensRequest::default();
    let list: wire::ListTokensResponse = call(node, lead, &request).await.read();
    list.tokens.into_iter().map(|token| token.name).collect()
}

#[tokio::test(start_paused = true)]
async fn a_lead_manages_tokens_with_the_same_or_fewer_rights() {
    let (node, lead) = start_with_lead().await;
    let with_selector = wire::AccessPolicySpec {
        realms: vec![realm("mine", ONE_TEAM)],
        ..policy(&["traces:read"], "")
    };
    node.token("send", &policy(&["traces:write"], "mine")).await;
    node.token("metrics", &policy(&["metrics:read"], "mine"))
        .await;
    node.token("part", &with_selector).await;
    for name in ["send", "metrics", "part", "lead"] {
        assert_managed(&node, &lead, name).await;
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_cannot_grant_or_end_a_scope_that_they_lack() {
    let (node, lead) = start_with_lead().await;
    let scopes = [
        "tenant:admin",
        "queries:audit",
        "traces:forward",
        "rules:write",
    ];
    for (number, scope) in scopes.into_iter().enumerate() {
        let name = format!("stronger-{number}");
        let spec = policy(&["traces:write", scope], "mine");
        node.token(&name, &spec).await;
        assert_too_strong(&node, &lead, &name).await;
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn tokens_and_policies_that_reach_other_tenants_are_unknown_to_a_lead() {
    let (node, lead) = start_with_lead().await;
    let shared = wire::AccessPolicySpec {
        realms: vec![realm("mine", &[]), realm("other", &[])],
        ..policy(&["traces:write"], "")
    };
    node.token("shared", &shared).await;
    node.token("theirs", &policy(&["traces:write"], "other"))
        .await;
    node.token("everyone", &policy(&["traces:write"], "*"))
        .await;

    for name in ["shared", "theirs", "everyone", "viewer", "missing"] {
        assert_rejected(&node, &lead, &create("new", name), "ACCESS_POLICY_UNKNOWN").await;
        assert_rejected(&node, &lead, &revoke(name), "TOKEN_UNKNOWN").await;
        assert_rejected(&node, &lead, &delete(name), "TOKEN_UNKNOWN").await;

        let get = wire::GetTokenRequest { name: name.into() };
        assert_eq!(call(&node, &lead, &get).await.reason, "TOKEN_UNKNOWN");
        let get = wire::GetAccessPolicyRequest { name: name.into() };
        assert_eq!(
            call(&node, &lead, &get).await.reason,
            "ACCESS_POLICY_UNKNOWN"
        );
    }

    assert_eq!(visible_tokens(&node, &lead).await, ["lead", "owner"]);
    for (tenant, expected) in [("", &["lead", "owner"][..]), ("other", &[])] {
        let request = wire::ListAccessPoliciesRequest {
            tenant: tenant.into(),
            ..wire::ListAccessPoliciesRequest::default()
        };
        let list: wire::ListAccessPoliciesResponse = call(&node, &lead, &request).await.read();
        let names: Vec<_> = list.access_policies.iter().map(|it| &it.name).collect();
        assert_eq!(names, expected);
    }
    let issuers = wire::ListOidcIssuersRequest::default();
    assert_rejected(&node, &lead, &issuers, "NOT_ALLOWED").await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_label_policy_excludes_its_tenant_from_those_that_are_led() {
    let node = Node::start().await;
    node.token("theirs", &policy(&["traces:read"], "other"))
        .await;
    node.token("ours", &policy(&["traces:read"], "mine")).await;
    let lead_of = |realms| wire::AccessPolicySpec {
        realms,
        ..policy(&LEAD_SCOPES, "")
    };

    let restricted = node
        .token("part", &lead_of(vec![realm("mine", ONE_TEAM)]))
        .await;
    assert_rejected(&node, &restricted, &create("new", "ours"), "NOT_ALLOWED").await;

    let realms = vec![realm("*", &[]), realm("mine", ONE_TEAM)];
    let lead = node.token("most", &lead_of(realms)).await;
    assert_eq!(visible_tokens(&node, &lead).await, ["theirs"]);
    assert_managed(&node, &lead, "theirs").await;
    for name in ["ours", "most"] {
        assert_rejected(&node, &lead, &create("new", name), "ACCESS_POLICY_UNKNOWN").await;
    }
    let budget = super::overrides::set("mine", &[("budget.amount", "1")]);
    assert_rejected(&node, &lead, &budget, "NOT_ALLOWED").await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_cannot_widen_their_networks() {
    let node = Node::start().await;
    let from = |networks: &[&str]| wire::AccessPolicySpec {
        networks: networks.iter().map(|it| (*it).to_owned()).collect(),
        ..policy(&LEAD_SCOPES, "mine")
    };
    let lead = node.token("lead", &from(&["127.0.0.0/16"])).await;
    node.token("narrower", &from(&["127.0.0.0/24"])).await;
    assert_managed(&node, &lead, "narrower").await;

    for (name, networks) in [
        ("anywhere", &[][..]),
        ("wider", &["127.0.0.0/8"]),
        ("more", &["127.0.0.0/16", "::1"]),
    ] {
        node.token(name, &from(networks)).await;
        assert_too_strong(&node, &lead, name).await;
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_cannot_evade_required_attributes() {
    let node = Node::start().await;
    let with_teams = |teams: &[&str]| wire::AccessPolicySpec {
        stamps: vec![wire::Stamp {
            key: "team".into(),
            values: teams.iter().map(|it| (*it).to_owned()).collect(),
            otherwise: wire::StampAction::Reject.into(),
        }],
        ..policy(&LEAD_SCOPES, "mine")
    };
    let lead = node.token("lead", &with_teams(&["a", "b"])).await;
    node.token("stricter", &with_teams(&["a"])).await;
    node.token("reader", &policy(&["traces:read"], "mine"))
        .await;
    node.token("looser", &with_teams(&["a", "c"])).await;
    node.token("without", &policy(&["traces:write"], "mine"))
        .await;

    assert_managed(&node, &lead, "stricter").await;
    assert_managed(&node, &lead, "reader").await;
    assert_too_strong(&node, &lead, "looser").await;
    assert_too_strong(&node, &lead, "without").await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_token_does_not_outlast_the_lead() {
    let (node, _) = start_with_lead().await;
    let until = |name: &str, policy: &str, hours| wire::CreateTokenRequest {
        expires_at: Some(in_hours(hours)),
        ..create(name, policy)
    };
    let ending = wire::AccessPolicySpec {
        expires_at: Some(in_hours(2)),
        ..policy(&LEAD_SCOPES, "mine")
    };
    let with_ending_policy = node.token("ending", &ending).await;
    let with_ending_token = node.create_token(until("brief", "lead", 2)).await.secret;
    node.token("send", &policy(&["traces:write"], "mine")).await;

    for lead in [with_ending_policy, with_ending_token] {
        let who: wire::WhoAmIResponse = call(&node, &lead, &wire::WhoAmIRequest {}).await.read();
        assert_eq!(who.max_token_expiry, Some(in_hours(2)));
        for request in [
            create("new", "send"),
            until("new", "send", 3),
            create("new", "lead"),
        ] {
            assert_rejected(&node, &lead, &request, "NOT_ALLOWED").await;
        }

        assert_eq!(
            call(&node, &lead, &until("new", "send", 2)).await.code,
            Code::Ok
        );
        assert_eq!(call(&node, &lead, &delete("new")).await.code, Code::Ok);
        assert_managed(&node, &lead, "ending").await;
        assert_eq!(call(&node, &lead, &revoke("send")).await.code, Code::Ok);
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lead_cannot_renew_the_secret_of_a_stronger_token() {
    let (node, lead) = start_with_lead().await;
    let stronger = node.create_token(create("unused", "owner")).await;
    let retry = |policy: &str| wire::CreateTokenRequest {
        change: Some(wire::Change {
            command_id: stronger.token.clone().unwrap().id,
            ..wire::Change::default()
        }),
        ..create("unused", policy)
    };
    assert_rejected(&node, &lead, &retry("owner"), "NOT_ALLOWED").await;
    assert_rejected(&node, &lead, &retry("lead"), "TOKEN_EXISTS").await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_policies_of_an_oidc_user_do_not_add_up() {
    let node = Node::start().await;
    for (name, scopes, tenant) in [
        ("lead-mine", &["tenant:lead", "traces:write"][..], "mine"),
        ("lead-other", &["tenant:lead", "traces:read"], "other"),
        ("send-mine", &["traces:write"], "mine"),
        ("read-mine", &["traces:read"], "mine"),
        ("read-other", &["traces:read"], "other"),
        ("send-other", &["traces:write"], "other"),
    ] {
        node.token(name, &policy(scopes, tenant)).await;
    }
    let user = |groups| {
        let mut claims = claims();
        claims.insert("groups".into(), groups);
        node.corp.token("one", &claims)
    };

    let lead = user(json!(["takt-lead-mine", "takt-lead-other"]));
    assert_managed(&node, &lead, "send-mine").await;
    assert_managed(&node, &lead, "read-other").await;
    assert_too_strong(&node, &lead, "read-mine").await;
    assert_too_strong(&node, &lead, "send-other").await;

    // A role that reads everything does not widen what the lead may change.
    let viewing_lead = user(json!(["takt-lead-mine", "takt-viewer"]));
    assert!(
        visible_tokens(&node, &viewing_lead)
            .await
            .contains(&"viewer".into())
    );
    let request = create("new", "viewer");
    assert_rejected(&node, &viewing_lead, &request, "ACCESS_POLICY_UNKNOWN").await;
    node.stop().await;
}
