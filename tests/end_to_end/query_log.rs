//! Tests the query log, and the listing and cancelling of running queries.

use std::path::Path;

use anyhow::ensure;
use serde_json::json;
use takt_gateway::routes::{RouteAccess, required_access};
use takt_policy::scope::Scope;
use takt_testkit::{
    Deployment, Server, TIMEOUT, Work, eventually, plain_http_client, settle, settle_for, v1,
};
use takt_wire::tempopb::SearchRequest;
use takt_wire::tempopb::streaming_querier_client::StreamingQuerierClient;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tonic::{Code, Request};

use super::access::{CLOSED, create_token, grant, run_script, shell_examples};
use super::cluster::Fixture;
use super::kafka::shared_deployment;
use super::rules::{RulerReceivers, set_rules};
use super::sampling::traffic::{TestTrace, encode_traces, test_traces};
use super::{AT_ONCE, FREQUENT_JOBS, UNBOUNDED, binary, ctl, directory, start};

const MULTITENANT: &str = "multitenancy: { enabled: true }\n";

/// A client of `QueryService` for one tenant, or for all if `tenant` is empty.
struct Auditor {
    client: takt_admin::Client,
    tenant: &'static str,
    token: String,
}

impl Auditor {
    async fn new(server: &Server, tenant: &'static str) -> Self {
        let token = grant(server, "auditor", &["queries:audit"], tenant).await;
        Self::with_token(server, tenant, token)
    }

    fn with_token(server: &Server, tenant: &'static str, token: String) -> Self {
        let builder = takt_admin::Client::builder()
            .endpoint(server.client().base_url())
            .credential(takt_admin::Credential::token(&token));
        Self {
            client: builder.build().unwrap(),
            tenant,
            token,
        }
    }

    fn log_request(&self) -> v1::ListQueriesRequest {
        v1::ListQueriesRequest {
            tenant: self.tenant.to_owned(),
            ..Default::default()
        }
    }

    async fn log(&self) -> Vec<v1::QueryRecord> {
        let response = self.client.call(self.log_request()).await.unwrap();
        assert_eq!(response.missing_nodes, [""; 0]);
        response.queries
    }

    async fn newest(&self) -> v1::QueryRecord {
        self.log().await.remove(0)
    }

    async fn running(&self) -> v1::ListRunningQueriesResponse {
        let tenant = self.tenant.to_owned();
        let request = v1::ListRunningQueriesRequest { tenant };
        self.client.call(request).await.unwrap()
    }

    /// Runs `takt ctl query` for the tenant, and returns all of its output.
    fn ctl(&self, server: &Server, arguments: &[&str]) -> String {
        let token = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(token.path(), &self.token).unwrap();
        let output = std::process::Command::new(binary())
            .args(["ctl", "--endpoint", server.client().base_url(), "query"])
            .args(arguments)
            .args((!self.tenant.is_empty()).then(|| format!("--tenant={}", self.tenant)))
            .env("TAKT_TOKEN_FILE", token.path())
            .output()
            .unwrap();
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }
}

fn grpc_search(query: &str, header: &'static str, value: &str) -> Request<SearchRequest> {
    let mut request = Request::new(SearchRequest {
        query: query.to_owned(),
        ..Default::default()
    });
    request
        .metadata_mut()
        .insert(header, value.parse().unwrap());
    request
}

/// Runs a streaming search to its end.
async fn stream(server: &Server, request: Request<SearchRequest>) -> Result<(), tonic::Status> {
    let url = server.client().base_url().to_owned();
    let mut client = StreamingQuerierClient::connect(url).await.unwrap();
    let mut messages = client.search(request).await?.into_inner();
    while messages.message().await?.is_some() {}
    Ok(())
}

#[tokio::test]
async fn every_route_that_reads_traces_is_logged_with_or_without_permission() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    server.admin().create_tenant("shop").await.unwrap();
    let auditor = Auditor::new(&server, "shop").await;
    let reader = grant(&server, "reader", &["traces:read"], "shop").await;
    let stranger = grant(&server, "stranger", &["traces:read"], "bank").await;

    let mut last_id = String::new();
    let mut checked = 0;
    for line in include_str!("../compat/routes.txt").lines() {
        let ["api", methods, url] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            continue;
        };
        let method = methods.split(',').next().unwrap();
        let path = url.split('?').next().unwrap();
        let reads = [Scope::TracesRead, Scope::MetricsRead].map(RouteAccess::RequiresScope);
        let is_read = required_access(path, false).is_some_and(|it| reads.contains(&it));
        if !is_read || !path.starts_with("/api/") || path == "/api/mcp" {
            continue;
        }

        for (token, caller) in [(&reader, "token:reader"), (&stranger, "token:stranger")] {
            let url = format!("{}{url}", server.client().base_url());
            let request = plain_http_client().request(method.parse().unwrap(), url);
            let request = request.bearer_auth(token).header("x-scope-orgid", "shop");
            let status = request.send().await.unwrap().status();

            let entry = auditor.newest().await;
            assert_ne!(entry.id, last_id, "{line} got {status}, and is not logged");
            assert_eq!((&*entry.caller, &*entry.address), (caller, "127.0.0.1"));
            let is_rejected = entry.outcome() == v1::QueryOutcome::Rejected;
            assert_eq!(is_rejected, token == &stranger, "{entry:?}");
            last_id = entry.id;
        }
        checked += 1;
    }
    assert!(checked > 20, "{checked}");
}

#[tokio::test]
async fn the_log_has_the_callers_and_bytes_of_reads_and_survives_a_restart() {
    let dir = directory();
    let mut server = start(&dir, &format!("{CLOSED}{AT_ONCE}")).await;
    for tenant in ["shop", "bank"] {
        server.admin().create_tenant(tenant).await.unwrap();
    }
    let auditor = Auditor::new(&server, "shop").await;
    let token = grant(&server, "app", &["traces:read", "traces:write"], "*").await;
    let mut sender = server
        .sender()
        .await
        .unwrap()
        .with_token(&token)
        .with_tenant("shop");
    sender
        .send(encode_traces(&test_traces(0..5)).into())
        .await
        .unwrap();
    server.settle_for(Work::Blocks).await.unwrap();

    let client = server.client().with_token(&token);
    let both = client.clone().with_tenant("shop|bank");
    both.search("{ duration > 1ns }", 10, 1).await.unwrap();
    let entry = auditor.newest().await;
    assert_eq!(
        (&*entry.operation, &*entry.query),
        ("/api/search", "{ duration > 1ns }")
    );
    assert_eq!(
        (entry.outcome(), entry.tenant_count),
        (v1::QueryOutcome::Succeeded, 2)
    );
    assert!(entry.bytes_read > 0 && entry.duration_ns > 0, "{entry:?}");

    let id = TestTrace(1).id();
    let call = json!({
        "jsonrpc": "2.0",
        "id": 1,
        "method": "tools/call",
        "params": { "name": "get-trace", "arguments": { "trace_id": id } },
    });
    let request = plain_http_client()
        .post(format!("{}/api/mcp", client.base_url()))
        .bearer_auth(&token)
        .header("x-scope-orgid", "shop")
        .header("accept", "application/json, text/event-stream");
    request
        .json(&call)
        .send()
        .await
        .unwrap()
        .text()
        .await
        .unwrap();
    let entry = auditor.newest().await;
    assert_eq!(
        (entry.api(), &*entry.caller),
        (v1::QueryApi::Mcp, "token:app")
    );
    assert_eq!(entry.parameters["traceId"], id);
    assert!(entry.bytes_read > 0, "{entry:?}");

    ctl(&server, &["decision", "get", "shop", &id]);
    let entry = auditor.newest().await;
    assert_eq!(
        (entry.api(), &*entry.caller),
        (v1::QueryApi::Admin, "admin")
    );

    let before = auditor.log().await;
    server.stop().await.unwrap();
    server.run().await.unwrap();
    let auditor = Auditor::with_token(&server, "shop", auditor.token);
    assert_eq!(auditor.log().await, before);
}

#[tokio::test]
async fn streaming_queries_are_logged_with_their_outcomes() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    server.admin().create_tenant("shop").await.unwrap();
    let auditor = Auditor::new(&server, "shop").await;
    let token = grant(&server, "grafana", &["traces:read"], "shop").await;

    let reader = format!("Bearer {token}");
    let without_scope = format!("Bearer {}", auditor.token);
    for (query, bearer, outcome) in [
        ("{ }", &reader, v1::QueryOutcome::Succeeded),
        ("{ nonsense", &reader, v1::QueryOutcome::Invalid),
        ("{ }", &without_scope, v1::QueryOutcome::Rejected),
    ] {
        let result = stream(&server, grpc_search(query, "authorization", bearer)).await;
        let entry = auditor.newest().await;
        assert_eq!(
            (entry.api(), entry.outcome()),
            (v1::QueryApi::Grpc, outcome)
        );
        assert_eq!(entry.operation, "StreamingQuerier/Search");
        assert_eq!(entry.message.is_empty(), result.is_ok());
    }

    let table = auditor.ctl(
        &server,
        &["list", "--caller=token:grafana", "--outcome=invalid"],
    );
    assert_eq!(table.lines().count(), 2, "{table}");
    assert!(
        table.contains("Search { nonsense (invalid TraceQL"),
        "{table}"
    );

    for (caller, lines) in [("grafana", 3), ("fana", 1)] {
        let table = auditor.ctl(&server, &["list", "--caller", caller]);
        assert_eq!(table.lines().count(), lines, "{table}");
    }
}

#[tokio::test]
async fn only_the_audit_scope_without_a_label_policy_reads_the_log() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let realm = r#"--realms={tenant: shop, allow: ['{ resource.team = "a" }']}"#;
    let scopes = ["--scopes=queries:audit", "--scopes=traces:read"];
    ctl(
        &server,
        &[&["access-policy", "create", "part", realm], &scopes[..]].concat(),
    );

    let tokens = [
        create_token(&server, "part").await,
        grant(&server, "neighbour", &["queries:audit"], "bank").await,
        grant(&server, "root", &["admin", "traces:read"], "*").await,
    ];
    let id = "--id=6d0f6a8e-4b5f-4a55-9d0e-0a3c3f0f8a11";
    for token in tokens {
        let caller = Auditor::with_token(&server, "shop", token);
        for arguments in [&["list"][..], &["list-running"], &["cancel", id]] {
            let output = caller.ctl(&server, arguments);
            assert!(output.contains("NOT_ALLOWED"), "{output}");
        }
    }

    let output = Auditor::new(&server, "shop")
        .await
        .ctl(&server, &["cancel", id]);
    assert!(output.contains("QUERY_NOT_RUNNING"), "{output}");
}

#[tokio::test]
async fn an_anonymous_admin_reads_the_log_only_if_traces_need_no_credentials() {
    for (auth, may_read) in [("off", true), ("required", false)] {
        let dir = directory();
        let control = "control: { auth: { anonymous: admin } }";
        let server = start(&dir, &format!("{MULTITENANT}auth: {auth}\n{control}\n")).await;
        // By default, the client would send the admin token that `make run` leaves in the checkout.
        let client = takt_admin::Client::builder()
            .endpoint(server.client().base_url())
            .credential(takt_admin::Credential::none());
        let request = v1::ListQueriesRequest {
            tenant: "shop".to_owned(),
            ..Default::default()
        };

        let response = client.build().unwrap().call(request).await;

        assert_eq!(response.is_ok(), may_read, "{auth}: {response:?}");
    }
}

#[tokio::test]
async fn the_recipe_of_the_manual_works_as_written() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let script = shell_examples(include_str!("../../docs/query-log.md"));
    let output = run_script(&server, dir.path(), &script);
    assert!(output.ends_with("none\nnone\n"), "{output}");
}

#[tokio::test]
async fn evaluations_of_rules_are_listed_only_on_request() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    let server = start(&dir, &receivers.config("")).await;
    let rule = "{ record: spans, expr: '{ } | count_over_time()' }";
    set_rules(
        &server,
        &dir,
        &format!("groups: [{{ name: a, interval: 1s, rules: [{rule}] }}]"),
    );
    let auditor = Auditor::new(&server, "single-tenant").await;

    let summed = eventually(TIMEOUT, || async {
        let table = auditor.ctl(&server, &["list", "--include-rules"]);
        ensure!(
            table.contains("ruler") && table.contains(" times)"),
            "{table}"
        );
        Ok(())
    });
    summed.await.unwrap();
    assert_eq!(auditor.log().await, []);
}

/// A cell that never responds, so that the queries of its tenants keep running.
struct SilentCell(TcpListener);

impl SilentCell {
    async fn start() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    fn config(&self) -> String {
        let url = format!("http://{}", self.0.local_addr().unwrap());
        format!(
            "{MULTITENANT}{FREQUENT_JOBS}routing: {{ cells: {{ silent: \
             {{ otlp_endpoint: '{url}', query_endpoint: '{url}', timeout: 1h }} }} }}\n"
        )
    }

    async fn add_tenant(&self, servers: &[&Server]) -> Auditor {
        ctl(servers[0], &["tenant", "create", "far", "--cell=silent"]);
        let auditor = Auditor::new(servers[0], "far").await;
        settle_for(servers, Work::Settings).await.unwrap();
        auditor
    }

    async fn accept(&self) -> TcpStream {
        self.0.accept().await.unwrap().0
    }
}

/// Cancels an HTTP and a gRPC query of `frontend` through the first of `servers`.
async fn check_cancellation(cell: &SilentCell, servers: &[&Server], frontend: &Server) -> Auditor {
    let auditor = cell.add_tenant(servers).await;
    let cancel = async || {
        let mut forwarded = cell.accept().await;
        let running = auditor.running().await.queries.remove(0);
        assert_eq!(running.query, "{ .slow = true }");
        let of_all = Auditor::with_token(servers[0], "", auditor.token.clone());
        assert_eq!(of_all.running().await.queries[0].tenant, "far");
        assert!(
            auditor
                .ctl(servers[0], &["list-running"])
                .contains(&running.id)
        );

        let output = auditor.ctl(servers[0], &["cancel", "--id", &running.id]);
        assert!(output.contains("cancelled by token:auditor"), "{output}");
        // The frontend closes the connection when it stops the work.
        forwarded.read_to_end(&mut Vec::new()).await.unwrap();
    };

    let client = frontend.client().with_tenant("far");
    let search = client.get_with("/api/search", &[("q", "{ .slow = true }")]);
    let response = tokio::join!(search, cancel()).0.unwrap();
    assert_eq!(response.status, 499);
    assert!(response.text().contains("an administrator has cancelled"));

    let search = stream(
        frontend,
        grpc_search("{ .slow = true }", "x-scope-orgid", "far"),
    );
    let status = tokio::join!(search, cancel()).0.unwrap_err();
    assert_eq!(status.code(), Code::Cancelled);
    assert!(status.message().contains("an administrator has cancelled"));

    assert_eq!(auditor.running().await.queries, []);
    let outcomes = Vec::from_iter(auditor.log().await.iter().map(v1::QueryRecord::outcome));
    assert_eq!(outcomes, [v1::QueryOutcome::Cancelled; 2]);
    auditor
}

#[tokio::test]
async fn running_queries_are_listed_for_every_tenant_that_the_caller_may_audit() {
    let dir = directory();
    let cell = SilentCell::start().await;
    let server = start(&dir, &cell.config()).await;
    ctl(&server, &["tenant", "create", "bank", "--cell=silent"]);
    let of_one = cell.add_tenant(&[&server]).await.token;
    let of_all = grant(&server, "all", &["queries:audit"], "*").await;
    let restricted = r#"--realms={tenant: bank, allow: ['{ resource.team = "a" }']}"#;
    let scopes = ["--scopes=queries:audit", "--scopes=traces:read"];
    let create = [
        "access-policy",
        "create",
        "part",
        "--realms={tenant: '*'}",
        restricted,
    ];
    ctl(&server, &[&create[..], &scopes[..]].concat());
    let of_part = create_token(&server, "part").await;
    let admin = grant(&server, "root", &["admin"], "*").await;

    let check = async {
        let _forwarded = [cell.accept().await, cell.accept().await];
        for (token, expected) in [
            (&of_all, &["bank", "far"][..]),
            (&of_one, &["far"]),
            (&of_part, &["far"]),
        ] {
            let auditor = Auditor::with_token(&server, "", token.clone());
            let table = auditor.ctl(&server, &["list-running"]);
            let rows = table.lines().skip(1);
            let mut tenants = Vec::from_iter(rows.filter_map(|row| row.split_whitespace().nth(1)));
            tenants.sort_unstable();
            assert_eq!(tenants, expected, "{table}");
        }

        for (tenant, token) in [("bank", &of_one), ("bank", &of_part), ("", &admin)] {
            let caller = Auditor::with_token(&server, tenant, token.clone());
            let output = caller.ctl(&server, &["list-running"]);
            assert!(
                output.contains("it needs the scope `queries:audit`"),
                "{output}"
            );
        }
    };
    let far = server.client().with_tenant("far");
    let bank = server.client().with_tenant("bank");
    tokio::select! {
        _ = far.get("/api/search") => panic!("the query of `far` has ended"),
        _ = bank.get("/api/search") => panic!("the query of `bank` has ended"),
        () = check => {}
    }
}

#[tokio::test]
async fn queries_that_time_out_or_lose_their_caller_are_logged() {
    let dir = directory();
    let cell = SilentCell::start().await;
    let mut server = start(&dir, &cell.config()).await;
    let auditor = cell.add_tenant(&[&server]).await;

    let client = server.client().with_tenant("far");
    let mut forwarded = tokio::select! {
        response = client.get("/api/search") => panic!("{:?}", response.map(|it| it.text())),
        forwarded = cell.accept() => forwarded,
    };
    forwarded.read_to_end(&mut Vec::new()).await.unwrap();
    let logged = eventually(TIMEOUT, || async {
        let outcome = auditor.log().await.first().map(v1::QueryRecord::outcome);
        ensure!(
            outcome == Some(v1::QueryOutcome::Disconnected),
            "{outcome:?}"
        );
        Ok(())
    });
    logged.await.unwrap();

    let impatient = UNBOUNDED.replace("query: {", "query: { api_timeout: 50ms,");
    server
        .restart(&format!("{impatient}{}", cell.config()))
        .await
        .unwrap();
    let client = server.client().with_tenant("far");
    assert_eq!(client.get("/api/search").await.unwrap().status, 503);
    let auditor = Auditor::with_token(&server, "far", auditor.token);
    assert_eq!(auditor.newest().await.outcome(), v1::QueryOutcome::TimedOut);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_process_of_a_cluster_cancels_and_redacts_the_queries_of_another() {
    let cell = SilentCell::start().await;
    let fixture = Fixture::new(&cell.config()).await;
    let [a, mut b] = fixture.start(["a", "b"]).await;
    let auditor = check_cancellation(&cell, &[&a, &b], &b).await;
    check_redaction(&auditor, &[&a, &b]).await;

    b.kill().unwrap();
    assert_eq!(
        auditor.running().await.missing_nodes,
        ["at least one process"]
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_separate_control_plane_cancels_and_redacts_the_queries_of_kafka_frontends() {
    let dir = directory();
    let cell = SilentCell::start().await;
    let nodes = [
        ("control", "control-plane,backend-scheduler,backend-worker"),
        ("gateway", "gateway"),
        ("live", "live-store"),
        ("builder", "block-builder"),
    ];
    let deployment = shared_deployment(&dir, &cell.config());
    let servers = deployment.start(Some(1), nodes).await.unwrap();
    Deployment::wait_for_ring(&servers[1], 1, 1).await.unwrap();
    let auditor = check_cancellation(&cell, &servers.each_ref(), &servers[1]).await;
    check_redaction(&auditor, &servers.each_ref()).await;
}

/// Redacts the value of the two queries of [`check_cancellation`].
async fn check_redaction(auditor: &Auditor, servers: &[&Server]) {
    let request = v1::RedactAttributesRequest {
        tenant: "far".to_owned(),
        rules: r#"[{"name": "a", "action": "mask", "pattern": "true"}]"#.to_owned(),
        here_only: true,
        ..Default::default()
    };
    servers[0].admin().call(request).await.unwrap();
    settle(servers).await.unwrap();

    let masked = eventually(TIMEOUT, || async {
        let queries = Vec::from_iter(auditor.log().await.into_iter().map(|entry| entry.query));
        ensure!(queries == ["{ .slow = [masked] }"; 2], "{queries:?}");
        Ok(())
    });
    masked.await.unwrap();
}

/// Returns the decoded content of the log's objects below `path`.
fn stored_log(path: &Path) -> String {
    match std::fs::read_dir(path) {
        Ok(files) => files
            .map(|file| stored_log(&file.unwrap().path()))
            .collect(),
        Err(_) => {
            let object = std::fs::read(path).unwrap_or_default();
            let entries = takt_query_log::format::decode(&object);
            entries.map(|it| format!("{it:?}")).unwrap_or_default()
        }
    }
}

#[tokio::test]
async fn rules_redactions_and_the_deletion_of_a_tenant_cover_the_stored_log() {
    let dir = directory();
    let server = start(&dir, &format!("{MULTITENANT}{FREQUENT_JOBS}")).await;
    let admin = server.admin();
    admin.create_tenant("shop").await.unwrap();
    let rules = r#"[{"name": "mail", "action": "hash", "keys": ["user.email"]}]"#;
    admin.set_attribute_rules("shop", rules).await.unwrap();
    let auditor = Auditor::new(&server, "shop").await;

    let client = server.client().with_tenant("shop");
    let trace = TestTrace(1).id();
    for parameter in [
        ("q", r#"{ span.user.email = "by-rule" }"#),
        ("q", r#"{ span.user.email = "by-rule" && }"#),
        ("tags", "user.email=by-rule"),
        ("q", r#"{ span.customer = "by-query" && name = "stays" }"#),
    ] {
        client.get_with("/api/search", &[parameter]).await.unwrap();
    }
    client.get(&format!("/api/traces/{trace}")).await.unwrap();
    let slowest = client.get("/status/queries").await.unwrap().text();
    assert!(
        slowest.contains("span.customer = [masked]") && !slowest.contains("by-"),
        "{slowest}"
    );

    let by_query = v1::RedactTracesRequest {
        tenant: "shop".to_owned(),
        query: r#"{ span.customer = "by-query" }"#.to_owned(),
        ..Default::default()
    };
    let by_id = v1::RedactTracesRequest {
        tenant: "shop".to_owned(),
        trace_ids: vec![trace.clone()],
        ..Default::default()
    };
    let log_dir = server.data_path("blocks/@query-log");
    for (request, value) in [(by_query, "by-query"), (by_id, &trace)] {
        admin.call(request).await.unwrap();
        let redacted = eventually(TIMEOUT, || async {
            let jobs = admin.jobs("redaction").await?;
            ensure!(jobs.iter().all(|job| job.result.is_some()), "{jobs:?}");
            Ok(())
        });
        redacted.await.unwrap();

        let stored = stored_log(&log_dir);
        assert!(stored.contains("stays"), "{stored}");
        assert!(
            !stored.contains(value) && !stored.contains("by-rule"),
            "{stored}"
        );
    }
    assert_eq!(auditor.log().await.len(), 5);

    client.get("/api/search").await.unwrap();
    ctl(&server, &["tenant", "delete", "shop"]);
    let purged = eventually(TIMEOUT, || async {
        ensure!(stored_log(&log_dir).is_empty() && auditor.log().await.is_empty());
        Ok(())
    });
    purged.await.unwrap();
}
