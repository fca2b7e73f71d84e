//! Tests the figures for accepted and rejected spans, and the problems that name tenants at a limit.

use takt_testkit::{Deployment, Server, Work, plain_http_client, settle_for, v1};

use super::billing::avoid_midnight;
use super::cluster::Fixture;
use super::kafka::shared_deployment;
use super::sampling::traffic::{SPANS_PER_TRACE, encode_traces, test_traces};
use super::{FREQUENT_REPORTS, ctl, directory, start};

const MULTITENANT: &str = "multitenancy: { enabled: true }\n";
/// Enough traces for a request that is rejected by its length alone.
const TRACES_PER_REQUEST: u64 = 200;
const SPANS_PER_REQUEST: u64 = TRACES_PER_REQUEST * SPANS_PER_TRACE;

/// Sends a request over HTTP, which declares its length. Returns the status.
async fn export(server: &Server, tenant: &str) -> u16 {
    let request = plain_http_client()
        .post(format!("{}/v1/traces", server.otlp_http()))
        .header("content-type", "application/x-protobuf")
        .header("x-scope-orgid", tenant)
        .body(encode_traces(&test_traces(0..TRACES_PER_REQUEST)));
    request.send().await.unwrap().status().as_u16()
}

async fn tenant_traffic(server: &Server, tenant: &str) -> v1::TenantTraffic {
    let request = v1::ListTrafficRequest {
        tenant: tenant.to_owned(),
        ..Default::default()
    };
    let mut response = server.admin().call(request).await.unwrap();
    assert_eq!(response.missing_nodes, [""; 0]);
    assert_eq!(response.tenants.len(), 1);
    response.tenants.remove(0)
}

/// Sends one request of `shop` to each of `receivers`, and then ten that exceed its rate limit.
/// Checks the figures that the first of `servers` reports.
async fn check_figures_of_a_throttled_tenant(servers: &[&Server], receivers: &[&Server]) {
    avoid_midnight().await;
    let control = servers[0];
    let admin = control.admin();
    admin.create_tenant("shop").await.unwrap();
    admin.create_tenant("quiet").await.unwrap();
    settle_for(servers, Work::Settings).await.unwrap();
    for receiver in receivers {
        assert_eq!(export(receiver, "shop").await, 200);
    }

    let limits = [
        ("ingestion.rate_limit_bytes", "100"),
        ("ingestion.burst_size_bytes", "1000"),
        ("budget.received_bytes", "1000"),
    ];
    admin.set_overrides("shop", &limits).await.unwrap();
    settle_for(servers, Work::Usage).await.unwrap();
    for receiver in receivers.iter().cycle().take(10) {
        assert_eq!(export(receiver, "shop").await, 413);
    }

    let shop = tenant_traffic(control, "shop").await;
    assert_eq!(
        shop.received_spans,
        receivers.len() as u64 * SPANS_PER_REQUEST
    );
    assert!(shop.spans_per_second > 0.0);
    assert_eq!(shop.cost.unwrap().received_bytes, shop.budgets[0].used);
    let rejected = &shop.rejections[0];
    assert_eq!(rejected.reason, "rate_limited");
    assert_eq!(
        (rejected.requests, rejected.spans),
        (10, 10 * SPANS_PER_REQUEST)
    );
    assert!(rejected.estimated);
    assert_eq!(tenant_traffic(control, "quiet").await.received_spans, 0);

    let response = receivers[0]
        .client()
        .with_tenant("shop")
        .get("/api/refusals")
        .await;
    let rejected = &response.unwrap().json().unwrap()["refusals"][0];
    assert_eq!(rejected["spans"], 10 * SPANS_PER_REQUEST);
    assert_eq!(rejected["estimated"], true);

    let attention = ctl(control, &["attention", "get"]);
    for text in ["Spans of shop are rejected by a limit", "shop has used"] {
        assert!(attention.contains(text), "{attention}");
    }
    assert!(!attention.contains("quiet"), "{attention}");
    let table = ctl(control, &["traffic", "list"]);
    assert!(table.contains("rate_limited: about"), "{table}");

    let throttled = "Spans of shop are rejected";
    for (limit, value, is_listed) in [
        ("ingestion.max_attribute_bytes", "1MB", true),
        ("ingestion.rate_limit_bytes", "50", true),
        ("ingestion.rate_limit_bytes", "1MB", false),
    ] {
        admin
            .set_overrides("shop", &[(limit, value)])
            .await
            .unwrap();
        let attention = ctl(control, &["attention", "get"]);
        assert_eq!(attention.contains(throttled), is_listed, "{attention}");
    }
}

#[tokio::test]
async fn a_single_process_reports_a_throttled_tenant() {
    let dir = directory();
    let server = start(&dir, &format!("{MULTITENANT}{FREQUENT_REPORTS}")).await;
    check_figures_of_a_throttled_tenant(&[&server], &[&server]).await;

    let metric = server.metric("tempo_discarded_spans_total").await;
    assert_eq!(metric.unwrap(), 10 * SPANS_PER_REQUEST);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_adds_up_the_figures_of_a_throttled_tenant() {
    let fixture = Fixture::new(&format!("{MULTITENANT}{FREQUENT_REPORTS}")).await;
    let servers = fixture.start(["a", "b"]).await;
    check_figures_of_a_throttled_tenant(&servers.each_ref(), &servers.each_ref()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn kafka_distributors_report_a_throttled_tenant_to_a_separate_control_plane() {
    let dir = directory();
    let nodes = [
        ("control", "control-plane"),
        ("gateway", "gateway"),
        ("live", "live-store"),
        ("builder", "block-builder"),
    ];
    let deployment = shared_deployment(&dir, &format!("{MULTITENANT}{FREQUENT_REPORTS}"));
    let servers = deployment.start(Some(1), nodes).await.unwrap();
    Deployment::wait_for_ring(&servers[1], 1, 1).await.unwrap();
    check_figures_of_a_throttled_tenant(&servers.each_ref(), &[&servers[1]]).await;
}

#[tokio::test]
async fn requests_without_a_basis_for_an_estimate_are_reported_as_requests_and_bytes() {
    let dir = directory();
    let server = start(&dir, MULTITENANT).await;
    ctl(&server, &["tenant", "create", "shop", "--suspended"]);
    server.settle_for(Work::Settings).await.unwrap();
    for _ in 0..3 {
        assert_eq!(export(&server, "shop").await, 403);
    }

    let rejected = tenant_traffic(&server, "shop").await.rejections.remove(0);
    let request_bytes = encode_traces(&test_traces(0..TRACES_PER_REQUEST)).len() as u64;
    assert_eq!((rejected.spans, rejected.uncounted_requests), (0, 3));
    assert_eq!(rejected.bytes, 3 * request_bytes);
}

#[tokio::test]
async fn a_team_sees_only_its_own_traffic_and_problems() {
    let dir = directory();
    let server = start(&dir, MULTITENANT).await;
    let admin = server.admin();
    let no_spans = [("ingestion.rate_limit_bytes", "0")];
    admin.set_default_overrides(&no_spans).await.unwrap();
    let secret = admin
        .grant("lead", &["tenant:admin"], "shop")
        .await
        .unwrap();
    server.settle_for(Work::Settings).await.unwrap();
    for tenant in ["shop", "bank"] {
        assert_eq!(export(&server, tenant).await, 403);
    }

    let file = dir.path().join("lead.token");
    std::fs::write(&file, secret).unwrap();
    for arguments in [["traffic", "list"], ["attention", "get"]] {
        let mut command = server.command();
        command.args([
            "ctl",
            "--endpoint",
            server.client().base_url(),
            "--token-file",
        ]);
        let output = command.arg(&file).args(arguments).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(
            text.contains("shop") && !text.contains("bank"),
            "{output:?}"
        );
    }
}

#[tokio::test]
async fn a_cost_budget_without_prices_is_reported() {
    let dir = directory();
    let server = start(&dir, MULTITENANT).await;
    server.admin().create_tenant("shop").await.unwrap();
    let set = |limit: &str| {
        ctl(
            &server,
            &["overrides", "change", "--tenant", "shop", "--set", limit],
        )
    };
    let attention = || ctl(&server, &["attention", "get"]);

    let message = "The cost budget of shop has no effect";
    for output in [set("budget.amount=200.00"), attention()] {
        assert!(output.contains(message), "{output}");
    }
    for output in [
        set("budget.received_bytes=1GB"),
        set("budget.amount=0"),
        attention(),
    ] {
        assert!(!output.contains(message), "{output}");
    }
}
