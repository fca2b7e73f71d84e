//! Tests of streams whose credentials become invalid while they are open.

use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use futures::{StreamExt as _, future, stream};
use http_body_util::BodyExt as _;
use prost::Message as _;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::control::v1 as control;
use takt_control_wire::takt::control::v1::subscribe_request::Said;
use takt_model::attribute_rules::HASH_SECRET_FIELD;
use takt_server::auth::MAX_REQUEST_BYTES;
use tokio::time::timeout;
use tonic::{Code, Status};

use super::bearer;
use super::node::{Answer, Node, frame, policy};

#[tokio::test(start_paused = true)]
async fn a_stream_ends_with_what_opened_it() {
    let node = Node::start().await;
    let begin = control::SubscribeRequest {
        said: Some(Said::Begin(control::Begin::default())),
    };
    let show = wire::ShowLogRequest {
        follow: true,
        ..wire::ShowLogRequest::default()
    };
    for (method, request) in [
        (AdminMethod::ControlSubscribe, begin.encode_to_vec()),
        (AdminMethod::LogShowLog, show.encode_to_vec()),
        (AdminMethod::ResourceWatch, Vec::new()),
        (AdminMethod::StatusWatchStatus, Vec::new()),
    ] {
        let path = method.path();
        let names = ["kept", "revoked", "narrowed"].map(|name| {
            let service = path.rsplit('/').next().unwrap().to_lowercase();
            format!("{name}-{service}")
        });
        let mut streams = Vec::new();
        for name in &names {
            let token = node.token(name, &policy(&["admin"], "*")).await;
            streams.push(follow(&node, method, &token, &request).await);
        }
        let [kept, revoked, narrowed] = streams.try_into().unwrap();

        node.revoke(&names[1]).await;
        let narrower = wire::UpdateAccessPolicyRequest {
            name: names[2].clone(),
            spec: Some(policy(&["traces:read"], "*")),
            ..wire::UpdateAccessPolicyRequest::default()
        };
        let update = AdminMethod::AccessPolicyUpdateAccessPolicy;
        assert_eq!(node.ask(update, &narrower).await.code, Code::Ok);

        let ends = future::join(Answer::all_of(revoked), Answer::all_of(narrowed));
        let (revoked, narrowed) = tokio::select! {
            ends = timeout(Duration::from_secs(10), ends) => ends.unwrap(),
            kept = Answer::all_of(kept) => panic!("{path} ended: {kept:?}"),
        };
        for (answer, code) in [
            (revoked, Code::Unauthenticated),
            (narrowed, Code::PermissionDenied),
        ] {
            let said = (answer.code, answer.reason.as_str());
            assert_eq!(said, (code, "ACCESS_ENDED"), "{path}");
        }
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_operator_gets_no_copy_of_the_log_with_the_secret_for_hashes() {
    let node = Node::start().await;
    let operator = policy(&["control:operate"], "*");
    let operator = bearer(&node.token("operator", &operator).await);
    for method in [AdminMethod::LogBackup, AdminMethod::ClusterAddMember] {
        let answer = node.call(method, &operator, &[]).await;
        assert_eq!(answer.code, Code::PermissionDenied, "{}", method.path());
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn only_nodes_and_admins_receive_the_secret_for_hashes() {
    let node = Node::start().await;
    let method = AdminMethod::ControlSubscribe;
    let begin = control::SubscribeRequest {
        said: Some(Said::Begin(control::Begin::default())),
    };
    let begin = begin.encode_to_vec();
    let mut subscribers = Vec::new();
    for (scope, is_process) in [
        ("control:node", true),
        ("control:read", false),
        ("control:operate", false),
        ("admin", true),
    ] {
        let name = format!("as-{}", scope.replace(':', "-"));
        let token = node.token(&name, &policy(&[scope], "*")).await;
        let updates = follow(&node, method, &token, &begin).await;
        subscribers.push((token, updates, is_process));
    }

    let change = wire::CreateAttributeRuleRequest {
        change: None,
        scope: Some(wire::Scope {
            scope: Some(wire::scope::Scope::Defaults(true)),
        }),
        definition: r#"{"name":"id","action":"hash","keys":["user.id"]}"#.to_owned(),
    };
    let changed = node
        .ask(AdminMethod::AttributeRuleCreateAttributeRule, &change)
        .await;
    assert_eq!(changed.code, Code::Ok);

    for (token, updates, is_process) in &mut subscribers {
        let mut snapshot = open(&node, method, token, &begin).await;
        for response in [updates, &mut snapshot] {
            let received = read_until(response, "user.id").await;
            assert_eq!(received.contains(HASH_SECRET_FIELD), *is_process);
        }
    }

    // A node that becomes a viewer must subscribe again.
    let narrower = wire::UpdateAccessPolicyRequest {
        name: "as-control-node".into(),
        spec: Some(policy(&["control:read"], "*")),
        ..wire::UpdateAccessPolicyRequest::default()
    };
    let update = AdminMethod::AccessPolicyUpdateAccessPolicy;
    assert_eq!(node.ask(update, &narrower).await.code, Code::Ok);
    let (_, updates, _) = subscribers.remove(0);
    let end = timeout(Duration::from_secs(10), Answer::all_of(updates)).await;
    assert_eq!(end.unwrap().reason, "ACCESS_ENDED");

    drop(subscribers);
    node.stop().await;
}

/// Returns the first data frame of `response` that contains `text`.
async fn read_until(response: &mut Response, text: &str) -> String {
    loop {
        let frame = response.body_mut().frame().await.unwrap().unwrap();
        let data = String::from_utf8_lossy(frame.data_ref().unwrap());
        if data.contains(text) {
            return data.into_owned();
        }
    }
}

async fn open(node: &Node, method: AdminMethod, token: &str, request: &[u8]) -> Response {
    let said = stream::iter([Ok::<_, std::io::Error>(frame(request))]);
    let body = if node.streams(method) {
        Body::from_stream(said.chain(stream::pending()))
    } else {
        Body::from_stream(said)
    };
    node.open(method, &bearer(token), body, None).await
}

/// Opens a stream with `token`, and returns the response after its first data frame.
async fn follow(node: &Node, method: AdminMethod, token: &str, request: &[u8]) -> Response {
    let mut response = open(node, method, token, request).await;
    let first = response.body_mut().frame().await;
    assert!(first.unwrap().unwrap().is_data(), "{}", method.path());
    response
}

#[tokio::test(start_paused = true)]
async fn large_requests_that_never_end_hold_up_no_small_ones() {
    let node = Node::start().await;
    let method = AdminMethod::TenantListTenants;
    let token = bearer(&node.tenant_admin);
    let begin = || {
        let most = vec![0; MAX_REQUEST_BYTES - 1];
        let said = stream::iter([Ok::<_, std::io::Error>(most)]);
        let body = Body::from_stream(said.chain(stream::pending()));
        node.open(method, &token, body, None)
    };
    // Send enough large requests that one of them exceeds the memory budget.
    let all = future::select_all((0..17).map(|_| Box::pin(begin())));
    let (refused, _, held) = timeout(Duration::from_secs(10), all).await.unwrap();
    let refused = Status::from_header_map(refused.headers()).unwrap();
    assert_eq!(refused.code(), Code::Unavailable, "{refused}");
    assert_eq!(node.call(method, &token, &[]).await.code, Code::Ok);
    drop(held);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn strangers_hide_no_refusal_of_somebody_known() {
    let node = Node::start().await;
    let method = AdminMethod::ClusterGetCluster;
    let refused = node.call(method, &bearer(&node.tenant_admin), &[]).await;
    assert_eq!(refused.code, Code::PermissionDenied);
    for _ in 0..1100 {
        node.call(method, "", &[]).await;
    }
    let listed = node.refusals(0).await;
    let known = |refusal: &wire::Refusal| refusal.principal == "token:owner";
    assert!(listed.iter().any(known));
    node.stop().await;
}
