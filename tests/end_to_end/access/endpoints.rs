//! Calls every HTTP path and every gRPC method of the data plane, with valid and invalid tokens.

use std::fs;
use std::time::Duration;

use anyhow::ensure;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::{Server, TIMEOUT, eventually, v1};
use takt_wire::methods::DataMethod;
use tonic::Code;

use super::{CLOSED, grant, revoke, status};
use crate::{LIVE, UNBOUNDED, binary, directory, start};

/// Paths that need no credentials.
const PUBLIC_PATHS: [&str; 5] = [
    "/",
    "/ready",
    "/api/echo",
    "/api/openapi.json",
    "/api/status/buildinfo",
];
const OTLP_EXPORT: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

/// The secrets of tokens with different permissions.
struct Tokens {
    reader: String,
    writer: String,
    other_tenant: String,
    operator: String,
    metrics_reader: String,
    rule_writer: String,
    node: String,
    /// No token, an unknown one, a revoked one and an expired one.
    invalid: [String; 4],
}

impl Tokens {
    async fn create(server: &Server) -> Self {
        let all_scopes = ["traces:read", "traces:write", "rules:read"];
        let revoked = grant(server, "revoked", &all_scopes, "shop").await;
        revoke(server, "revoked").await;

        let reader = grant(server, "reader", &["traces:read", "rules:read"], "shop").await;
        let expired = create_expired_token(server, "reader").await;
        Self {
            reader,
            writer: grant(server, "writer", &["traces:write"], "shop").await,
            other_tenant: grant(server, "other", &all_scopes, "books").await,
            operator: grant(server, "operator", &["control:read"], "*").await,
            metrics_reader: grant(server, "metrics", &["metrics:read"], "shop").await,
            rule_writer: grant(server, "rule-writer", &["rules:write"], "shop").await,
            node: grant(server, "node", &["control:node"], "*").await,
            invalid: [String::new(), "takt_nonsense".to_owned(), revoked, expired],
        }
    }
}

/// Creates a short-lived token for `policy`, and returns its secret once it has expired.
async fn create_expired_token(server: &Server, policy: &str) -> String {
    // The server rejects an expiry time that has passed, so a slow machine needs a longer lifetime.
    let mut lifetime = Duration::from_millis(100);
    let secret = loop {
        let request = v1::CreateTokenRequest {
            name: "expired".into(),
            policy: policy.into(),
            expires_at: Some(SystemClock.now().plus(lifetime).0),
            ..Default::default()
        };
        match server.admin().call(request).await {
            Ok(response) => break response.secret,
            Err(error) => assert!(lifetime < TIMEOUT, "{error}"),
        }
        lifetime *= 2;
    };
    server.settle().await.unwrap();

    let expired = eventually(TIMEOUT, || async {
        let status = status(server, "/api/search", &secret).await;
        ensure!(status == 401, "status {status}");
        Ok(())
    });
    expired.await.unwrap();
    secret
}

/// Calls a gRPC method with an empty message. Returns the status code if the call did not reach the
/// method: because of its token, or because the method is not served.
async fn rejection(base_url: &str, path: &str, token: &str) -> Option<Code> {
    let client = reqwest::Client::builder()
        .tls_certs_only([])
        .http2_prior_knowledge()
        .build()
        .unwrap();
    let mut request = client
        .post(format!("{base_url}{path}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header("x-scope-orgid", "shop")
        .body(vec![0; 5]);
    if !token.is_empty() {
        request = request.bearer_auth(token);
    }

    let response = request.send().await.unwrap();
    let code = Code::from_bytes(response.headers().get("grpc-status")?.as_bytes());
    let is_rejection = matches!(
        code,
        Code::Unauthenticated | Code::PermissionDenied | Code::Unimplemented
    );
    is_rejection.then_some(code)
}

#[tokio::test]
async fn every_grpc_method_requires_a_token_with_the_right_scope() {
    let dir = directory();
    let config = format!("{UNBOUNDED}{CLOSED}").replace("query: {", "query: { serve_jobs: true,");
    let server = Server::start(binary(), dir.path(), &config).await.unwrap();
    let tokens = Tokens::create(&server).await;
    let admin_token = fs::read_to_string(server.data_path("control/admin.token")).unwrap();
    let api_url = server.client().base_url().to_owned();
    let otlp_url = server.otlp_grpc();

    let paths = DataMethod::ALL.iter().map(|method| method.path());
    for path in paths.chain([OTLP_EXPORT]) {
        let url = if path == OTLP_EXPORT {
            &otlp_url
        } else {
            &api_url
        };
        let call = async |token: &str| rejection(url, path, token).await;
        let allowed = match path.split('/').nth(1) {
            Some("tempopb.StreamingQuerier") => &tokens.reader,
            Some("takt.query.v1.QuerierService" | "takt.query.v1.LiveService") => &tokens.node,
            Some("tempopb.BackendScheduler") => admin_token.trim(),
            _ => &tokens.writer,
        };

        for token in &tokens.invalid {
            assert_eq!(call(token).await, Some(Code::Unauthenticated), "{path}");
        }
        let valid = [
            &tokens.reader,
            &tokens.writer,
            &tokens.other_tenant,
            &tokens.operator,
        ];
        for token in valid.into_iter().filter(|token| *token != allowed) {
            assert_eq!(call(token).await, Some(Code::PermissionDenied), "{path}");
        }
        let allows_metrics_reader = call(&tokens.metrics_reader).await.is_none();
        assert_eq!(allows_metrics_reader, path.contains("Metrics"), "{path}");

        // `LiveService` is served only on the port for other nodes.
        let expected = path.contains("LiveService").then_some(Code::Unimplemented);
        assert_eq!(call(allowed).await, expected, "{path}");
    }
}

#[tokio::test]
async fn the_status_page_lists_every_query_route() {
    let dir = directory();
    let server = start(&dir, LIVE).await;
    let listed = server.client().get("/status/endpoints").await.unwrap();
    let listed = listed.text().replace("{id}", "x").replace("{name}", "name");

    let routes = include_str!("../../compat/routes.txt").lines();
    let paths = routes.filter_map(|line| line.strip_prefix("api ")?.split(' ').nth(1));
    // SDKs fetch their sampling settings from `/api/sampling`, which is not a query.
    let missing: Vec<&str> = paths
        .filter(|path| path.starts_with("/api/") && *path != "/api/sampling")
        .filter(|path| !listed.lines().any(|line| line == *path))
        .collect();
    assert!(
        missing.is_empty(),
        "give {missing:?} a label in the table of endpoints"
    );
}

#[tokio::test]
async fn every_http_path_requires_a_token_with_the_right_scope() {
    let dir = directory();
    let server = start(&dir, CLOSED).await;
    let tokens = Tokens::create(&server).await;

    let client = server.client().with_token(&tokens.operator);
    let listed = client.get("/status/endpoints").await.unwrap().text();
    let listed = listed
        .replace("{id}", "5b8efff798038103d269b633813fc60c")
        .replace("{name}", "x")
        .replace("{tenant}", "shop");
    let unlisted = [
        "/prometheus/api/v1/rules",
        "/prometheus/api/v1/alerts",
        "/console/settings.json",
    ];
    let (public, protected): (Vec<_>, Vec<_>) = listed
        .lines()
        .chain(unlisted)
        .partition(|path| PUBLIC_PATHS.contains(path));
    assert!(protected.len() > 15, "{protected:?}");

    for path in public {
        assert_eq!(status(&server, path, "").await, 200, "{path}");
    }
    for path in protected {
        let get = async |token: &str| status(&server, path, token).await;
        let is_for_operators = path.starts_with("/status") || path.ends_with("metrics");
        let (allowed, denied) = if is_for_operators {
            (&tokens.operator, &tokens.reader)
        } else if path.starts_with("/api/incidents/accept/") {
            (&tokens.rule_writer, &tokens.reader)
        } else if path.starts_with("/api/sampling/restore") {
            (&tokens.writer, &tokens.reader)
        } else {
            (&tokens.reader, &tokens.operator)
        };

        for token in &tokens.invalid {
            assert_eq!(get(token).await, 401, "{path}");
        }
        let others = [&tokens.writer, &tokens.other_tenant, denied];
        for token in others.into_iter().filter(|token| *token != allowed) {
            assert_eq!(get(token).await, 403, "{path}");
        }
        let is_aggregate = ["/api/metrics/", "/api/services", "/api/differences"]
            .iter()
            .any(|prefix| path.starts_with(prefix));
        let allows_metrics_reader = get(&tokens.metrics_reader).await != 403;
        assert_eq!(allows_metrics_reader, is_aggregate, "{path}");

        let status = get(allowed).await;
        assert!(![401, 403].contains(&status), "{path}: {status}");
    }
    assert_eq!(status(&server, "/nowhere", &tokens.reader).await, 404);
}
