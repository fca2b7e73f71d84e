//! Tests of `WhoAmI` and of signing in.

use std::sync::atomic::Ordering;

use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use tonic::Code;

use super::node::{Node, policy};

/// Methods that can be called before signing in.
pub(crate) const OPEN: [AdminMethod; 2] = [
    AdminMethod::SessionExchangeCode,
    AdminMethod::SessionListSignIns,
];

async fn who(node: &Node, token: &str) -> wire::WhoAmIResponse {
    let authorization = format!("Bearer {token}");
    let method = AdminMethod::SessionWhoAmI;
    node.call(method, &authorization, &[]).await.read()
}

#[tokio::test(start_paused = true)]
async fn everybody_is_told_what_they_may() {
    let node = Node::start().await;
    let admin = who(&node, &node.admin).await;
    assert_eq!(admin.principal, "admin");
    assert!(admin.may.contains(&"ledger:write".to_owned()), "{admin:?}");
    let viewer = who(&node, &node.viewer).await;
    assert_eq!(viewer.principal, "token:viewer");
    assert!(viewer.may.iter().all(|right| right.ends_with(":read")));
    let owner = who(&node, &node.tenant_admin).await;
    assert!(owner.may.is_empty(), "{owner:?}");
    assert_eq!(owner.tenants.len(), 1, "{owner:?}");
    assert_eq!(owner.tenants[0].tenant, "mine");
    assert!(owner.tenants[0].may.contains(&"sampling:write".to_owned()));
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_tenant_is_told_once_to_who_has_several_roles_there() {
    let node = Node::start().await;
    let scopes = ["tenant:admin", "adaptive-traces:admin"];
    let both = node.token("both", &policy(&scopes, "mine")).await;
    let both = who(&node, &both).await;
    assert_eq!(both.tenants.len(), 1, "{both:?}");
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn who_looks_after_the_money_looks_after_nothing_else() {
    let node = Node::start().await;
    let token = node.token("money", &policy(&["billing:admin"], "*")).await;
    let told = who(&node, &token).await;
    let writes: Vec<_> = told
        .may
        .iter()
        .filter(|may| may.ends_with(":write"))
        .collect();
    assert_eq!(writes, ["ledger:write", "licence:write"], "{told:?}");
    let authorization = format!("Bearer {token}");
    for (method, is_allowed) in [
        (AdminMethod::BillingListRateCards, true),
        (AdminMethod::TenantListTenants, true),
        (AdminMethod::AccessPolicyListAccessPolicies, false),
        (AdminMethod::TenantDeleteTenant, false),
        (AdminMethod::OverridesChangeOverrides, false),
    ] {
        let request = node.about(method, "mine");
        let code = node.call(method, &authorization, &request).await.code;
        assert_eq!(
            code != Code::PermissionDenied,
            is_allowed,
            "{method:?}: {code}"
        );
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn people_sign_in_with_a_code_and_its_proof() {
    let node = Node::start().await;
    let [exchange, list] = OPEN;
    let offered: wire::ListSignInsResponse = node.call(list, "", &[]).await.read();
    let expected = wire::SignIn {
        issuer: "corp".into(),
        authorization_endpoint: "https://accounts.example/authorize?scope=openid%20groups".into(),
        client_id: "takt".into(),
        ..wire::SignIn::default()
    };
    assert_eq!(offered.sign_ins, [expected]);
    let request = |issuer: &str, code: &str| {
        let request = wire::ExchangeCodeRequest {
            issuer: issuer.into(),
            code: code.into(),
            code_verifier: "proof".into(),
            redirect_uri: "https://takt.example/console/signed-in".into(),
        };
        prost::Message::encode_to_vec(&request)
    };
    let traded = node.call(exchange, "", &request("corp", "right")).await;
    let token = traded.read::<wire::ExchangeCodeResponse>().token;
    assert_eq!(who(&node, &token).await.principal, "oidc:corp:ada");
    for (issuer, code, refused) in [
        ("corp", "wrong", Code::Unauthenticated),
        ("other", "right", Code::NotFound),
    ] {
        let answer = node.call(exchange, "", &request(issuer, code)).await;
        assert_eq!(answer.code, refused, "{answer:?}");
    }
    node.corp.is_down.store(true, Ordering::Relaxed);
    let answer = node.call(exchange, "", &request("corp", "right")).await;
    assert_eq!(answer.code, Code::Unavailable, "{answer:?}");
    node.stop().await;
}
