//! The routes of Tempo's HTTP API.

mod differences;
mod find;
mod latency;
mod queries;
mod route;
mod rule_preview;
mod sampling;
mod search;
mod services;
mod status;
mod traces;

use std::sync::Arc;

use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use axum::{Json, Router};
use http::StatusCode;
use takt_endpoints::{Endpoint, SchemaFn, table};
use takt_gateway::EndpointRouter as _;
use takt_incidents::Incidents;
use takt_query::Executor;
use takt_sampling_ops::DroppedTraceRestorer;
use tower_http::compression::CompressionLayer;

use crate::metrics::{Metrics, RequestLabels};
use crate::{mcp, openapi, response};
use route::QueryRoute;

pub use status::StatusPages;

/// The state that the handlers share.
#[derive(Debug, Clone)]
pub struct ApiState {
    pub executor: Executor,
    pub incidents: Incidents,
    pub restorer: DroppedTraceRestorer,
    pub metrics: Metrics,
    pub pages: Arc<StatusPages>,
}

impl ApiState {
    fn api_prefix(&self) -> &str {
        let settings = self.executor.settings();
        settings.http_api_prefix.trim_end_matches('/')
    }
}

/// Returns all routes. `extra` is served like the query routes: under the API prefix, with compression and request
/// metrics.
pub fn router(state: ApiState, extra: Router) -> Router {
    let prefix = state.api_prefix().to_owned();
    let api = query_router()
        .endpoint(&table::MCP, mcp::serve)
        .endpoint(&table::ECHO, async || {
            response::plain_text(StatusCode::OK, "echo\n")
        })
        .endpoint(&table::OPENAPI, async |State(state): State<ApiState>| {
            Json(openapi::document(state.api_prefix()))
        })
        .merge(extra.with_state::<ApiState>(()));
    let routes = if prefix.is_empty() {
        Router::new().merge(api)
    } else {
        Router::new().nest(&prefix, api)
    };
    let answered = routes
        .route_layer(CompressionLayer::new().gzip(true).no_zstd())
        .merge(status::router())
        .route_layer(middleware::from_fn_with_state(
            state.clone(),
            record_request_metrics,
        ));
    answered
        .fallback(any(|| async { response::not_found() }))
        .with_state(state)
}

/// Returns only the status pages, for a process that serves no queries.
pub fn status_router(state: ApiState) -> Router {
    let elsewhere = "404 page not found: no role of this process serves this path; send queries to a `query-frontend`\n";
    status::router()
        .route_layer(middleware::from_fn_with_state(
            state.clone(),
            record_request_metrics,
        ))
        .fallback(any(move || async move {
            response::plain_text(StatusCode::NOT_FOUND, elsewhere)
        }))
        .with_state(state)
}

fn query_routes() -> impl Iterator<Item = QueryRoute> {
    let modules = [
        differences::routes(),
        find::routes(),
        latency::routes(),
        rule_preview::routes(),
        sampling::routes(),
        search::routes(),
        services::routes(),
        traces::routes(),
    ];
    modules.into_iter().flatten()
}

/// Returns a router for the queries, without the API prefix.
pub(crate) fn query_router() -> Router<ApiState> {
    query_routes().fold(Router::new(), |router, route| route.add_to(router))
}

/// Returns the schema of the result that the handler of a query returns.
pub(crate) fn result_schema(endpoint: &Endpoint) -> SchemaFn {
    let route = query_routes().find(|route| route.endpoint.name == endpoint.name);
    route
        .expect("every query in the table has a route")
        .response
}

/// Returns the `route` label for a matched path, or `other`.
fn route_metric_label(matched: &str) -> &'static str {
    // The path may start with the API prefix, so endpoints are matched as suffixes. The longest match wins.
    let all = table::ALL.iter();
    let endpoints = all.filter(|endpoint| matched.ends_with(endpoint.router_path()));
    let longest = endpoints.max_by_key(|endpoint| endpoint.router_path().len());
    longest
        .and_then(|endpoint| endpoint.label)
        .unwrap_or("other")
}

/// Middleware that counts and times each request that matches a route, labelled with that route.
async fn record_request_metrics(
    State(state): State<ApiState>,
    route: MatchedPath,
    request: Request,
    next: Next,
) -> Response {
    let began = tokio::time::Instant::now();
    let method = request.method().to_string();
    let route = route_metric_label(route.as_str());
    let response = next.run(request).await.into_response();
    let labels = RequestLabels {
        method,
        route,
        status_code: response.status().as_u16(),
        ws: "false",
    };
    state
        .metrics
        .requests
        .get_or_create(&labels)
        .observe(began.elapsed().as_secs_f64());
    response
}

#[cfg(test)]
mod tests {
    use super::route_metric_label;

    #[test]
    fn routes_have_tempos_names_under_any_prefix() {
        assert_eq!(route_metric_label("/api/search"), "api_search");
        assert_eq!(
            route_metric_label("/tempo/api/v2/search/tag/{*name}"),
            "api_v2_search_tag_tagname_values"
        );
        assert_eq!(route_metric_label("/status/overrides/{tenant}"), "other");
    }
}
