//! Tests the explanation of a tenant's volume, and its remedies.

use std::ops::Range;
use std::time::Duration;

use takt_kit::{Clock as _, SystemClock};
use takt_testkit::spans::prelude::*;
use takt_testkit::{Deployment, Server, Work, plain_http_client, settle_for, v1};
use takt_trace::span_groups::mix_bits;

use super::billing::avoid_midnight;
use super::cluster::Fixture;
use super::kafka::shared_deployment;
use super::{FREQUENT_REPORTS, ctl, directory, start};

const MULTITENANT: &str = "multitenancy: { enabled: true }\n";
const BODY: &str = "http.request.body";
/// The traffic has one request and one health check in each second of half an hour.
const SECONDS: u64 = 1800;
const DEPLOYED: u64 = 1200;

/// Encodes the traffic of some of the seconds. `round` makes its trace IDs unique.
fn traffic(seconds: Range<u64>, round: u64) -> Vec<u8> {
    let start = SystemClock.now().minus(Duration::from_secs(SECONDS + 60));
    let mut checkout = Vec::new();
    let mut probes = Vec::new();
    for second in seconds {
        let new_span = |number: u64, name: &str| {
            let id = mix_bits((round * SECONDS + second) * 2 + number + 1);
            let time = start.plus(Duration::from_secs(second)).0;
            let trace = u128::from(id) << 64 | u128::from(mix_bits(id));
            span(trace, 1).named(name).starting_at(time)
        };
        let mut order = new_span(0, "POST /orders");
        if second >= DEPLOYED {
            order = order.with_attribute(BODY, "x".repeat(300));
        }
        checkout.push(order);
        probes.push(new_span(1, "GET /healthz"));
    }
    encode([service("checkout", checkout), service("web", probes)])
}

async fn export(server: &Server, token: Option<&str>, body: Vec<u8>) {
    let mut request = plain_http_client()
        .post(format!("{}/v1/traces", server.otlp_http()))
        .header("content-type", "application/x-protobuf")
        .header("x-scope-orgid", "shop");
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    assert_eq!(request.body(body).send().await.unwrap().status(), 200);
}

async fn volume(server: &Server) -> v1::GetVolumeResponse {
    let request = v1::GetVolumeRequest {
        tenant: "shop".to_owned(),
        ..Default::default()
    };
    server.admin().call(request).await.unwrap()
}

async fn remedies(server: &Server, span_name: &str, attribute: &str) -> Vec<v1::Remedy> {
    let request = v1::ListRemediesRequest {
        tenant: "shop".to_owned(),
        span_name: span_name.to_owned(),
        attribute: attribute.to_owned(),
        ..Default::default()
    };
    server.admin().call(request).await.unwrap().remedies
}

#[track_caller]
fn assert_near(actual: u64, expected: u64) {
    let error = actual.abs_diff(expected);
    assert!(error * 20 <= expected, "{actual} is not near {expected}");
}

/// Spreads the traffic over `receivers`, and checks the explanation of the first of `servers`.
async fn check_explanation(servers: &[&Server], receivers: &[&Server]) {
    let control = servers[0];
    control.admin().create_tenant("shop").await.unwrap();
    settle_for(servers, Work::Settings).await.unwrap();
    let mut sent = 0;
    for (start, receiver) in (0..SECONDS).step_by(100).zip(receivers.iter().cycle()) {
        let request = traffic(start..start + 100, 0);
        sent += request.len() as u64;
        export(receiver, None, request.clone()).await;
        // A retry adds nothing.
        export(receiver, None, request).await;
    }

    let volume = volume(control).await;
    assert_eq!(volume.missing, [""; 0]);
    let cause = "because checkout added `http.request.body`";
    assert!(volume.summary.contains(cause), "{}", volume.summary);
    assert_near(volume.hours.iter().map(|hour| hour.bytes).sum(), sent);

    let drop = remedies(control, "", BODY).await.pop().unwrap();
    let saving = drop.saving.unwrap();
    assert_near(saving.received_bytes, 329 * 30 * 86_400);
    assert_eq!(saving.zero_reason, "The tenant has no rate card.");
}

#[tokio::test]
async fn a_single_process_explains_its_volume_also_after_a_restart() {
    let dir = directory();
    let mut server = start(&dir, MULTITENANT).await;
    check_explanation(&[&server], &[&server]).await;
    let before = volume(&server).await;

    server.stop().await.unwrap();
    server.run().await.unwrap();

    assert_eq!(volume(&server).await, before);
    let text = ctl(&server, &["volume", "get", "shop"]);
    assert!(text.starts_with(&before.summary), "{text}");
    assert!(text.contains("web: GET /healthz"), "{text}");

    let this_century = ["--start=2000-01-01T00:00:00Z", "--end=2100-01-01T00:00:00Z"];
    let text = ctl(
        &server,
        &[&["volume", "get", "shop"], &this_century[..]].concat(),
    );
    assert!(text.starts_with(&before.summary), "{text}");

    // Only a rule that removes as much makes a remedy unnecessary.
    let set = [
        "attribute-rules",
        "set",
        "shop",
        "--name",
        "body",
        "--keys",
        BODY,
    ];
    for (action, applied) in [
        ("--action truncate --max-bytes 4KiB", false),
        ("--action drop", true),
    ] {
        ctl(
            &server,
            &[&set[..], &Vec::from_iter(action.split(' '))].concat(),
        );
        let remedies = remedies(&server, "", BODY).await;
        assert!(remedies.iter().all(|remedy| remedy.applied == applied));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_explains_the_volume_of_all_processes() {
    let fixture = Fixture::new(MULTITENANT).await;
    let servers = fixture.start(["a", "b"]).await;
    check_explanation(&servers.each_ref(), &servers.each_ref()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_separate_control_plane_explains_the_volume_of_kafka_distributors() {
    let dir = directory();
    let nodes = [
        ("control", "control-plane"),
        ("gateway", "gateway"),
        ("live", "live-store"),
        ("builder", "block-builder"),
    ];
    let deployment = shared_deployment(&dir, MULTITENANT);
    let servers = deployment.start(Some(1), nodes).await.unwrap();
    Deployment::wait_for_ring(&servers[1], 1, 1).await.unwrap();
    check_explanation(&servers.each_ref(), &[&servers[1]]).await;
}

/// Sends the traffic since the deployment again, and returns the bytes of it that Takt keeps.
async fn kept_bytes(server: &Server, round: u64) -> u64 {
    let usage = async || {
        server.settle_for(Work::Usage).await.unwrap();
        let usage = server.admin().usage("shop").await.unwrap();
        usage.get("kept_bytes").copied().unwrap_or(0)
    };
    let before = usage().await;
    export(server, None, traffic(DEPLOYED..SECONDS, round)).await;
    usage().await - before
}

#[tokio::test]
async fn sampling_remedies_save_what_they_predict_and_keep_the_other_traces() {
    avoid_midnight().await;
    let dir = directory();
    let config = format!("{MULTITENANT}{FREQUENT_REPORTS}ingest: {{ decision_wait: 1s }}\n");
    let server = start(&dir, &config).await;
    check_explanation(&[&server], &[&server]).await;
    let proposed = remedies(&server, "GET /healthz", "").await;
    let all = kept_bytes(&server, 1).await;

    assert_eq!(proposed.len(), 2);
    for (round, (remedy, action)) in (2..).zip(proposed.iter().zip(["SAMPLE", "DROP"])) {
        let command = ["volume", "apply-sampling-remedy", "shop"];
        let flags = ["--span-name", "GET /healthz", "--action", action];
        ctl(&server, &[&command[..], &flags].concat());

        let saved = all - kept_bytes(&server, round).await;
        let predicted = remedy.saving.as_ref().unwrap().kept_bytes;
        assert_near(predicted / (30 * 86_400 / (SECONDS - DEPLOYED)), saved);
    }
    let listed = remedies(&server, "GET /healthz", "").await;
    assert!(listed.iter().all(|remedy| remedy.applied));
}

#[tokio::test]
async fn dropping_health_checks_alone_keeps_the_other_traces() {
    avoid_midnight().await;
    let dir = directory();
    let config = format!("{MULTITENANT}{FREQUENT_REPORTS}ingest: {{ decision_wait: 1s }}\n");
    let server = start(&dir, &config).await;
    server.admin().create_tenant("shop").await.unwrap();
    let all = kept_bytes(&server, 0).await;

    let command = ["policy", "apply-recommendation", "shop"];
    let flags = ["--recommendation", "health-checks"];
    ctl(&server, &[&command[..], &flags].concat());

    let kept = kept_bytes(&server, 1).await;
    assert!(
        kept > all * 8 / 10 && kept < all * 9 / 10,
        "{kept} of {all}"
    );
}

/// An encoded request whose first field is the tenant `shop`.
const SHOP: &[u8] = b"\x0a\x04shop";

/// Calls a method as the console does, and returns the encoded response as text.
async fn call_with(
    server: &Server,
    token: &str,
    trace_token: Option<&String>,
    method: &str,
    message: &[u8],
) -> String {
    let url = server.client().base_url().to_owned();
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    let mut request = plain_http_client()
        .post(format!("{url}/takt.admin.v1.{method}"))
        .header("content-type", "application/grpc-web+proto")
        .bearer_auth(token)
        .body([&[0][..], &length, message].concat());
    if let Some(token) = trace_token {
        request = request.header("takt-trace-token", token);
    }
    let body = request.send().await.unwrap().bytes().await.unwrap();
    String::from_utf8_lossy(&body).into_owned()
}

#[tokio::test]
async fn names_need_a_token_that_reads_all_spans_of_the_tenant() {
    let dir = directory();
    let server = start(&dir, &format!("{MULTITENANT}auth: required\n")).await;
    let admin = server.admin();
    for tenant in ["shop", "bank"] {
        admin.create_tenant(tenant).await.unwrap();
    }
    let grant = async |name, scopes: &[&str], tenant| admin.grant(name, scopes, tenant).await;
    let writer = grant("app", &["traces:write"], "shop").await.unwrap();
    let accountant = grant("money", &["usage:read"], "shop").await.unwrap();
    let owner = grant("owner", &["usage:read", "traces:read"], "shop").await;
    let neighbour = grant("bank", &["traces:read"], "bank").await.unwrap();
    let realm = r#"{tenant: shop, allow: ["{ resource.service.name = \"web\" }"]}"#;
    let policy = ["access-policy", "create", "web", "--scopes", "traces:read"];
    ctl(&server, &[&policy[..], &["--realms", realm]].concat());
    let restricted = admin.create_token("web", "web").await.unwrap();
    export(&server, Some(&writer), traffic(0..SECONDS, 0)).await;

    let owner = owner.unwrap();
    let cases = [
        (&accountant, None, false),
        (&accountant, Some(&neighbour), false),
        (&accountant, Some(&restricted), false),
        (&accountant, Some(&writer), false),
        (&accountant, Some(&owner), true),
        (&owner, None, true),
    ];
    for (token, trace_token, sees_names) in cases {
        let call = async |method: &str, message: &[u8]| {
            let method = format!("VolumeService/{method}");
            call_with(&server, token, trace_token, &method, message).await
        };

        let volume = call("GetVolume", SHOP).await;
        assert!(volume.contains("Volume has"), "{volume}");
        assert_eq!(volume.contains(BODY), sees_names, "{volume}");
        assert_eq!(volume.contains("checkout"), sees_names, "{volume}");
        let request = [SHOP, b"\x22\x11", BODY.as_bytes()].concat();
        let remedies = call("ListRemedies", &request).await;
        assert_eq!(remedies.contains("Drop"), sees_names, "{remedies}");
    }
    assert!(volume(&server).await.names_hidden);

    let auditor = grant("auditor", &["queries:audit"], "shop").await.unwrap();
    server.settle_for(Work::Settings).await.unwrap();
    let log = call_with(&server, &auditor, None, "QueryService/ListQueries", SHOP).await;
    assert_eq!(log.matches("VolumeService/GetVolume").count(), 2, "{log}");

    ctl(
        &server,
        &["tenant", "delete", "shop", "--grace-period", "7d"],
    );
    let volume = call_with(&server, &owner, None, "VolumeService/GetVolume", SHOP).await;
    assert!(
        volume.contains("Volume has") && !volume.contains(BODY),
        "{volume}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redaction_erases_names_from_the_unsaved_samples_of_all_processes() {
    let fixture = Fixture::new(&format!("{MULTITENANT}compaction: {{ cycle: 1s }}\n")).await;
    let servers = fixture.start(["a", "b"]).await;
    let all = servers.each_ref();
    check_explanation(&all, &all).await;

    let personal = span(7, 1)
        .named("GET /users/ada")
        .starting_at(SystemClock.now().0 - 300_000_000_000);
    let personal = personal.with_attribute("page", "x".repeat(2000));
    export(all[1], None, encode([service("web", [personal])])).await;
    assert!(format!("{:?}", volume(all[0]).await).contains("ada"));

    let query = r#"{ resource.service.name = "web" && name = "GET /healthz" }"#;
    ctl(
        all[0],
        &["job", "redact-traces", "--tenant", "shop", "--query", query],
    );
    settle_for(&all, Work::Jobs).await.unwrap();

    let breakdown = volume(all[0]).await.breakdown.unwrap();
    let spans: Vec<_> = breakdown.spans.iter().map(|it| &it.span_name).collect();
    assert_eq!(spans, ["POST /orders"]);
    assert_eq!(breakdown.services[1].service, "web");
}
