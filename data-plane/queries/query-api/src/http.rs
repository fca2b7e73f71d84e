//! The routes of Tempo's HTTP API.

mod differences;
mod find;
mod latency;
mod queries;
mod rule_preview;
mod sampling;
mod services;
mod status;
mod traces;

use std::sync::Arc;

use axum::Router;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use http::StatusCode;
use takt_incidents::Incidents;
use takt_query::Executor;
use takt_sampling_ops::DroppedTraceRestorer;
use tower_http::compression::CompressionLayer;

use crate::metrics::{Metrics, RequestLabels};
use crate::{mcp, response};

pub use status::{BuildInfo, StatusPages};

/// The state that the handlers share.
#[derive(Debug, Clone)]
pub struct ApiState {
    pub executor: Executor,
    pub incidents: Incidents,
    pub restorer: DroppedTraceRestorer,
    pub metrics: Metrics,
    pub pages: Arc<StatusPages>,
}

/// Returns all routes. `extra` is served like the query routes: under the API prefix, with compression and request
/// metrics.
pub fn router(state: ApiState, extra: Router) -> Router {
    let prefix = state
        .executor
        .settings()
        .http_api_prefix
        .trim_end_matches('/')
        .to_owned();
    let api = query_routes()
        .route("/api/mcp", any(mcp::serve))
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

/// Returns the query routes.
pub(crate) fn query_routes() -> Router<ApiState> {
    queries::router()
        .merge(differences::router())
        .merge(latency::router())
        .merge(find::router())
        .merge(rule_preview::router())
        .merge(sampling::router())
        .merge(services::router())
        .merge(traces::router())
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
    let route = status::route_metric_label(route.as_str());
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
