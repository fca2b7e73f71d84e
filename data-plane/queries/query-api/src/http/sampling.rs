//! The routes that explain sampling decisions, backtest policies and restore traces.

use std::time::Duration;

use futures::{FutureExt as _, TryStreamExt as _};
use serde::Serialize;
use takt_endpoints::parameters::{IDS, SPANS};
use takt_endpoints::table;
use takt_model::TraceId;
use takt_query::work::buffered_in_order;
use takt_query::{InvalidRequest, QueryError};
use takt_sampling_ops::{
    BacktestReport, DEFAULT_BACKTEST_SPANS, DecisionHistory, RestoreCounts, SamplingDecisionReport,
    SamplingExplanation, decision_history, find_decision, list_anomalies, recent_rejections,
};

use super::queries::{AdmittedQuery, OperationLabel};
use super::route::{QueryResult, QueryRoute};
use crate::request;
use crate::results::{Anomalies, PerTrace, Rejection, Rejections};

/// Maximum number of trace ids in one request.
const MAX_IDS: usize = 1000;
/// Number of concurrent lookups. In a cluster, each waits for the other processes.
const LOOKUP_CONCURRENCY: usize = 8;

pub(super) fn routes() -> Vec<QueryRoute> {
    vec![
        QueryRoute::new(
            &table::REJECTIONS,
            OperationLabel::Metadata,
            list_rejections,
        ),
        QueryRoute::new(
            &table::SAMPLING_ANOMALIES,
            OperationLabel::Metadata,
            get_anomalies,
        ),
        QueryRoute::new(
            &table::SAMPLING_DAYS,
            OperationLabel::Metadata,
            daily_sampling_counts,
        ),
        QueryRoute::new(
            &table::SAMPLING_DECISIONS,
            OperationLabel::Traces,
            lookup_sampling_decisions,
        ),
        QueryRoute::new(
            &table::EXPLAIN_TRACES,
            OperationLabel::Traces,
            explain_sampling_decisions,
        ),
        QueryRoute::new(
            &table::EXPLAIN_TRACE,
            OperationLabel::Traces,
            explain_sampling_decision,
        ),
        QueryRoute::new(
            &table::RESTORE_TRACES,
            OperationLabel::Traces,
            restore_traces,
        ),
        QueryRoute::new(&table::RESTORE_TRACE, OperationLabel::Traces, restore_trace),
        QueryRoute::new(&table::BACKTEST, OperationLabel::Search, backtest_policies),
    ]
}

async fn get_anomalies(call: AdmittedQuery) -> QueryResult<Anomalies> {
    let anomalies = list_anomalies(&call.context, &call.tenants).await?;
    call.respond_with(Anomalies { anomalies }).await
}

async fn explain_sampling_decision(call: AdmittedQuery) -> QueryResult<SamplingExplanation> {
    let explained = Box::pin(takt_sampling_ops::explain(
        &call.context,
        &call.tenants,
        parse_trace_id(&call.path_value)?,
    ))
    .await?;
    call.respond_with(explained).await
}

async fn restore_trace(call: AdmittedQuery) -> QueryResult<RestoreCounts> {
    let ids = [parse_trace_id(&call.path_value)?];
    let restored = call
        .state
        .restorer
        .restore(&call.context, &call.tenants, &ids)
        .await?;
    call.respond_with(restored).await
}

async fn lookup_sampling_decisions(
    call: AdmittedQuery,
) -> QueryResult<PerTrace<SamplingDecisionReport>> {
    respond_per_trace(&call, |id| find_decision(&call.context, &call.tenants, id)).await
}

async fn explain_sampling_decisions(
    call: AdmittedQuery,
) -> QueryResult<PerTrace<SamplingExplanation>> {
    respond_per_trace(&call, |id| {
        takt_sampling_ops::explain(&call.context, &call.tenants, id)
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
) -> QueryResult<PerTrace<T>> {
    let each = parse_trace_ids(call)?
        .into_iter()
        .map(|id| lookup(id).boxed())
        .collect();
    let traces: Vec<T> = buffered_in_order(each, LOOKUP_CONCURRENCY)
        .try_collect()
        .await?;
    call.respond_with(PerTrace { traces }).await
}

async fn restore_traces(call: AdmittedQuery) -> QueryResult<RestoreCounts> {
    let restored = call
        .state
        .restorer
        .restore(&call.context, &call.tenants, &parse_trace_ids(&call)?)
        .await?;
    call.respond_with(restored).await
}

async fn daily_sampling_counts(call: AdmittedQuery) -> QueryResult<DecisionHistory> {
    let today_and_yesterday = Duration::from_hours(48);
    let counts = decision_history(&call.context, &call.tenants, today_and_yesterday);
    let counts = counts.boxed().await?;
    call.respond_with(counts).await
}

async fn list_rejections(call: AdmittedQuery) -> QueryResult<Rejections> {
    let mut refusals = Vec::new();
    for (reason, counts) in recent_rejections(&call.context, &call.tenants).await? {
        refusals.push(Rejection {
            bytes: counts.bytes,
            estimated: counts.is_estimated,
            reason,
            requests: counts.requests,
            spans: counts.spans,
            uncounted_requests: counts.uncounted_requests,
        });
    }
    call.respond_with(Rejections { refusals }).await
}

async fn backtest_policies(call: AdmittedQuery) -> QueryResult<BacktestReport> {
    let window = request::time::parse_lookup_window(&call.params, call.now())?.range();
    let max_spans = match call.params.get_u32(SPANS)? {
        None => DEFAULT_BACKTEST_SPANS,
        Some(0) => u64::MAX,
        Some(spans) => spans.into(),
    };
    let within = (window, max_spans);
    let simulated =
        takt_sampling_ops::simulate(&call.context, &call.tenants, within, call.body.clone())
            .await?;
    call.respond_with(simulated).await
}

fn parse_trace_ids(call: &AdmittedQuery) -> Result<Vec<TraceId>, QueryError> {
    let lists = call.params.iter().filter(|(name, _)| *name == IDS.name);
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
