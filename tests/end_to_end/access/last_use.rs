//! Tests that every process records the use of tokens, so that a retried creation never replaces a
//! token that is in use.

use std::process::Output;

use takt_testkit::{Server, TIMEOUT, Work, eventually, settle_for, v1};

use super::{CLOSED, status};
use crate::cluster::{Fixture, wait_for_three_voters};
use crate::kafka::{batch_request, shared_deployment};
use crate::{directory, start};

/// A token, and the request that repeats its creation.
struct CreatedToken {
    request: v1::CreateTokenRequest,
    secret: String,
}

/// Creates a token on the first of `servers`, and waits until all of them know it.
async fn create(servers: &[&Server], name: &str, scope: &str) -> CreatedToken {
    let admin = servers[0].admin();
    admin
        .create_access_policy(name, &[scope], "*")
        .await
        .unwrap();
    create_for_policy(servers, name).await
}

/// As [`create`], for the existing access policy `name`.
async fn create_for_policy(servers: &[&Server], name: &str) -> CreatedToken {
    let admin = servers[0].admin();
    let request = v1::CreateTokenRequest {
        change: Some(v1::Change {
            command_id: takt_kit::ids::random_uuid().to_string(),
            ..Default::default()
        }),
        name: name.to_owned(),
        policy: name.to_owned(),
        ..Default::default()
    };
    let secret = admin.call(request.clone()).await.unwrap().secret;
    settle_for(servers, Work::Settings).await.unwrap();
    CreatedToken { request, secret }
}

/// Repeats a token's creation, and returns the response. It has a secret if the token was replaced.
async fn repeat(server: &Server, token: &CreatedToken) -> v1::CreateTokenResponse {
    let admin = server.admin();
    let repeated = eventually(TIMEOUT, || async {
        Ok(admin.call(token.request.clone()).await?)
    });
    repeated.await.unwrap()
}

async fn assert_is_kept(server: &Server, token: &CreatedToken) {
    let response = repeat(server, token).await;
    assert_eq!(response.secret, "", "{}", token.request.name);
    assert!(response.token.unwrap().last_used_at.is_some());
}

async fn send_spans(server: &Server, token: &CreatedToken) {
    let sender = server.sender().await.unwrap();
    let mut sender = sender.with_tenant("shop").with_token(&token.secret);
    sender.send(batch_request(0).into()).await.unwrap();
}

async fn read_spans(server: &Server, token: &CreatedToken) {
    assert_eq!(status(server, "/api/search", &token.secret).await, 200);
}

fn call_admin_api(server: &Server, token: &CreatedToken) {
    let output = list_tenants(server, token);
    assert!(output.status.success(), "{output:?}");
}

fn list_tenants(server: &Server, token: &CreatedToken) -> Output {
    let file = server.data_path("viewer.token");
    std::fs::write(&file, &token.secret).unwrap();
    let mut command = server.command();
    command.args([
        "ctl",
        "--endpoint",
        server.client().base_url(),
        "--token-file",
    ]);
    command.arg(file).args(["tenant", "list"]).output().unwrap()
}

#[tokio::test]
async fn a_retried_creation_replaces_only_a_token_that_has_not_sent_or_read_spans() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let writer = create(&[&server], "writer", "traces:write").await;
    let reader = create(&[&server], "reader", "traces:read").await;
    let unused = create(&[&server], "unused", "traces:read").await;

    send_spans(&server, &writer).await;
    assert_is_kept(&server, &writer).await;
    read_spans(&server, &reader).await;
    assert_is_kept(&server, &reader).await;
    assert_ne!(repeat(&server, &unused).await.secret, "");
    assert_eq!(status(&server, "/api/search", &unused.secret).await, 401);
    read_spans(&server, &reader).await;
}

#[tokio::test]
async fn a_token_that_is_rejected_for_its_network_stays_unused() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let spec = v1::AccessPolicySpec {
        scopes: vec!["traces:read".into(), "control:read".into()],
        realms: vec![v1::Realm {
            tenant: "*".into(),
            ..Default::default()
        }],
        networks: vec!["192.0.2.0/24".into()],
        ..Default::default()
    };
    let policy = v1::CreateAccessPolicyRequest {
        name: "office".into(),
        spec: Some(spec),
        ..Default::default()
    };
    server.admin().call(policy).await.unwrap();
    let token = create_for_policy(&[&server], "office").await;

    assert_eq!(status(&server, "/api/search", &token.secret).await, 403);
    assert!(!list_tenants(&server, &token).status.success());

    let response = repeat(&server, &token).await;
    assert_ne!(response.secret, "");
    assert_eq!(response.token.unwrap().last_used_at, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_use_on_any_member_outlasts_the_leader() {
    let fixture = Fixture::new(CLOSED).await;
    let mut servers = fixture.start(["a", "b", "c"]).await;
    wait_for_three_voters(&servers[0]).await;

    let mut tokens = Vec::new();
    let mut leader = 0;
    for (number, server) in servers.iter().enumerate() {
        let all = servers.each_ref();
        let writer = create(&all, &format!("writer-{number}"), "traces:write").await;
        let viewer = create(&all, &format!("viewer-{number}"), "control:read").await;
        send_spans(server, &writer).await;
        call_admin_api(server, &viewer);
        tokens.extend([writer, viewer]);

        let status = server.admin().call(v1::GetStatusRequest {}).await.unwrap();
        if status.leader == Some(status.node) {
            leader = number;
        }
    }

    servers[leader].kill().unwrap();
    for token in &tokens {
        assert_is_kept(&servers[(leader + 1) % 3], token).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn kafka_roles_without_a_control_plane_report_the_use_of_tokens() {
    let dir = directory();
    let nodes = [
        ("control", "control-plane"),
        ("gateway", "gateway"),
        ("live", "live-store"),
    ];
    let deployment = shared_deployment(&dir, CLOSED);
    let servers = deployment.start(Some(1), nodes).await.unwrap();
    let servers = servers.each_ref();
    let [control, gateway, _] = servers;

    let reader = create(&servers, "reader", "traces:read").await;
    read_spans(gateway, &reader).await;
    assert_is_kept(control, &reader).await;
}
