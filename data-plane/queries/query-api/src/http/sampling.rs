//! The routes that explain sampling decisions, backtest policies and restore traces.

use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::{get, post};
use futures::{FutureExt as _, TryStreamExt as _};
use http::{Extensions, HeaderMap, Uri};
use serde::Serialize;
use serde_json::json;
use takt_model::TraceId;
use takt_query::work::buffered_in_order;
use takt_query::{InvalidRequest, QueryError};
use takt_sampling_ops::{
    DEFAULT_BACKTEST_SPANS, decision_history, find_decision, list_anomalies, recent_rejections,
};

use super::ApiState;
use super::queries::{AdmittedQuery, IncomingQuery, OperationLabel};
use crate::caller::request_context;
use crate::request;

/// Maximum number of trace ids in one request.
const MAX_IDS: usize = 1000;
/// Number of concurrent lookups. In a cluster, each waits for the other processes.
const LOOKUP_CONCURRENCY: usize = 8;

pub(super) fn router() -> Router<ApiState> {
    Router::new()
        .route("/api/refusals", get(list_rejections))
        .route("/api/sampling/days", get(daily_sampling_counts))
        .route(
            "/api/sampling/decisions",
            get(lookup_sampling_decisions).post(lookup_sampling_decisions),
        )
        .route(
            "/api/sampling/explain",
            get(explain_sampling_decisions).post(explain_sampling_decisions),
        )
        .route("/api/sampling/restore", post(restore_traces))
        .route("/api/sampling/anomalies", get(get_anomalies))
        .route("/api/sampling/explain/{id}", get(explain_sampling_decision))
        .route("/api/sampling/restore/{id}", post(restore_trace))
        .route("/api/sampling/simulate", post(backtest_policies))
}

async fn get_anomalies(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Metadata, async |call: AdmittedQuery| {
            let anomalies = list_anomalies(&call.context, &call.tenants).await?;
            respond_json(&call, &json!({ "anomalies": anomalies })).await
        })
        .await
}

async fn explain_sampling_decision(Path(id): Path<String>, query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Traces, async |call: AdmittedQuery| {
            let explained = Box::pin(takt_sampling_ops::explain(
                &call.context,
                &call.tenants,
                parse_trace_id(&id)?,
            ))
            .await?;
            respond_json(&call, &explained).await
        })
        .await
}

async fn restore_trace(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    query: IncomingQuery,
) -> Response {
    query
        .run(OperationLabel::Traces, async |call: AdmittedQuery| {
            let ids = [parse_trace_id(&id)?];
            let restored = state
                .restorer
                .restore(&call.context, &call.tenants, &ids)
                .await?;
            respond_json(&call, &restored).await
        })
        .await
}

async fn lookup_sampling_decisions(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Traces, async |call: AdmittedQuery| {
            respond_per_trace(&call, |id| find_decision(&call.context, &call.tenants, id)).await
        })
        .await
}

async fn explain_sampling_decisions(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Traces, async |call: AdmittedQuery| {
            respond_per_trace(&call, |id| {
                takt_sampling_ops::explain(&call.context, &call.tenants, id)
            })
            .await
        })
        .await
}

/// Calls `lookup` for each trace ID in the `ids` parameter, and responds with the results in the same order.
async fn respond_per_trace<
    T: Serialize + Send,
    F: Future<Output = Result<T, QueryError>> + Send,
>(
    call: &AdmittedQuery,
    lookup: impl Fn(TraceId) -> F,
) -> Result<Response, QueryError> {
    let each = parse_trace_ids(call)?
        .into_iter()
        .map(|id| lookup(id).boxed())
        .collect();
    let traces: Vec<T> = buffered_in_order(each, LOOKUP_CONCURRENCY)
        .try_collect()
        .await?;
    let traces = json!({ "traces": traces });
    respond_json(call, &traces).await
}

async fn restore_traces(State(state): State<ApiState>, query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Traces, async |call: AdmittedQuery| {
            let restored = state
                .restorer
                .restore(&call.context, &call.tenants, &parse_trace_ids(&call)?)
                .await?;
            respond_json(&call, &restored).await
        })
        .await
}

async fn daily_sampling_counts(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Metadata, async |call: AdmittedQuery| {
            let today_and_yesterday = Duration::from_hours(48);
            let counts = decision_history(&call.context, &call.tenants, today_and_yesterday);
            let counts = counts.boxed().await?;
            respond_json(&call, &counts).await
        })
        .await
}

async fn list_rejections(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Metadata, async |call: AdmittedQuery| {
            let mut refusals = Vec::new();
            for (reason, counts) in recent_rejections(&call.context, &call.tenants).await? {
                refusals.push(json!({
                    "reason": reason,
                    "spans": counts.spans,
                    "bytes": counts.bytes,
                    "requests": counts.requests,
                    "estimated": counts.is_estimated,
                    "uncountedRequests": counts.uncounted_requests,
                }));
            }
            respond_json(&call, &json!({ "refusals": refusals })).await
        })
        .await
}

async fn backtest_policies(
    State(state): State<ApiState>,
    uri: Uri,
    headers: HeaderMap,
    extensions: Extensions,
    body: Bytes,
) -> Response {
    let query =
        IncomingQuery::from_url(request_context(&state.executor, &extensions), headers, &uri);
    query
        .run(OperationLabel::Search, async |call: AdmittedQuery| {
            let window = request::time::parse_lookup_window(&call.params, call.now())?.range();
            let max_spans = match call.params.get_u32("spans")? {
                None => DEFAULT_BACKTEST_SPANS,
                Some(0) => u64::MAX,
                Some(spans) => spans.into(),
            };
            let within = (window, max_spans);
            let simulated =
                takt_sampling_ops::simulate(&call.context, &call.tenants, within, body).await?;
            respond_json(&call, &simulated).await
        })
        .await
}

fn parse_trace_ids(call: &AdmittedQuery) -> Result<Vec<TraceId>, QueryError> {
    let lists = call.params.iter().filter(|(name, _)| *name == "ids");
    let ids = lists.flat_map(|(_, list)| list.split(','));
    let ids: Vec<_> = ids.take(MAX_IDS + 1).collect();
    if ids.is_empty() || ids.len() > MAX_IDS {
        return Err(InvalidRequest::message(format!(
            "`ids` must be a comma-separated list of up to {MAX_IDS} trace ids"
        ))
        .into());
    }
    ids.into_iter().map(parse_trace_id).collect()
}

fn parse_trace_id(id: &str) -> Result<TraceId, QueryError> {
    TraceId::parse(id).map_err(|error| {
        InvalidRequest::message(format!("`{id:.64}` is not a valid trace id: {error}")).into()
    })
}

async fn respond_json(call: &AdmittedQuery, body: &impl Serialize) -> Result<Response, QueryError> {
    let json = serde_json::to_vec(body).map_err(|error| QueryError::Internal(error.to_string()))?;
    call.respond_raw_json(json, HeaderMap::new()).await
}
