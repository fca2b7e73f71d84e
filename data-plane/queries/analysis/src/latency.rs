//! Latency analysis: runs the algorithms of `takt-trace-view` on stored traces.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use futures::future::try_join;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::{TenantId, TraceId};
use takt_query::request::TraceLookupRequest;
use takt_query::{QueryError, QueryResponse, RequestContext, find_trace};
use takt_trace::{Column, Projection, SpanColumns};
use takt_trace_view::analysis::TraceAnalysis;
use takt_trace_view::slowdown::{self, TraceLatencyProfile};
use takt_trace_view::span_tree::TimedSpan;

use crate::ReportStatus;
use crate::sample::{SampleLimits, TraceSampler, TraceSetQuery, TraceSummary};

/// Memory to reserve for the decoded spans, their tree and the result, as a multiple of the trace's encoded size.
const ANALYSIS_EXPANSION: usize = 10;
const MAX_PROBES: usize = 32;

/// Two sets of traces whose latency is to be compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LatencyComparisonRequest {
    pub baseline: TraceSetQuery,
    pub current: TraceSetQuery,
    /// Maximum number of traces to read from each set.
    pub sample_size: usize,
}

impl TraceSummary for TraceLatencyProfile {
    fn columns() -> Projection {
        Projection::only([
            Column::SpanId,
            Column::ParentId,
            Column::Start,
            Column::Duration,
            Column::Name,
            Column::Kind,
            Column::Status,
            Column::Resource,
        ])
    }

    fn from_traces(columns: &SpanColumns, weights: &BTreeMap<TraceId, f64>) -> Vec<Self> {
        let profile = |(&id, &weight): (&TraceId, &f64)| {
            let rows = columns.trace_rows(columns.traces.find(id)?);
            let spans = rows.map(|row| TimedSpan::from_row(columns, row));
            Self::new(id, weight, spans.collect())
        };
        weights.iter().filter_map(profile).collect()
    }

    fn memory_bytes(&self) -> usize {
        self.memory()
    }
}

/// A result with a status and a message that tell the client if the result is partial.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}Response")]
pub struct ResultWithPartialStatus<T> {
    #[serde(flatten)]
    pub result: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<ReportStatus>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
}

/// Encodes a result as JSON. `missing` lists the reasons why it is partial.
fn encode(result: impl Serialize, missing: &[String]) -> Result<Vec<u8>, QueryError> {
    let document = ResultWithPartialStatus {
        result,
        status: (!missing.is_empty()).then_some(ReportStatus::Partial),
        message: missing.join("; "),
    };
    serde_json::to_vec(&document).map_err(|error| {
        QueryError::Internal(format!("cannot encode the response as JSON: {error}"))
    })
}

/// Returns the [`TraceAnalysis`] of a trace as JSON, or `None` if the trace was not found.
///
/// # Errors
/// Fails if [`find_trace`] fails, or if the query runs out of memory.
pub async fn analyze_trace(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TraceLookupRequest,
) -> Result<QueryResponse<Option<Vec<u8>>>, QueryError> {
    let found = find_trace(context, tenants, request).await?;
    if !found.is_found() {
        return Ok(QueryResponse::new(None, found.trace.partial_reasons));
    }
    let trace = found.trace;
    let running = context.begin_query(tenants);
    let mut lease = running.handle().new_memory_lease();
    lease.resize(trace.proto.len().saturating_mul(ANALYSIS_EXPANSION))?;
    let analyze = move |_: &_| {
        let _held = lease;
        let spans = takt_trace_view::decode_trace(&trace.proto)?;
        let document = encode(TraceAnalysis::new(&spans), &trace.partial_reasons)?;
        Ok(QueryResponse::new(Some(document), trace.partial_reasons))
    };
    context.workers().run(running.handle(), analyze).await
}

/// Compares samples of two sets of traces, and returns the [`slowdown::LatencySampleComparison`] as JSON.
///
/// # Errors
/// Fails if a query is invalid, no block can be read, or the request exceeds a limit.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn compare_latency(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &LatencyComparisonRequest,
) -> Result<QueryResponse<Vec<u8>>, QueryError> {
    let running = context.begin_query(tenants);
    let limits = SampleLimits {
        traces: request.sample_size,
        probes: MAX_PROBES,
    };
    let bytes_read = AtomicU64::new(0);
    let sampler = TraceSampler::new(tenants, limits, running.handle(), &bytes_read);
    let (baseline, current) = try_join(
        Box::pin(sampler.sample(context, &request.baseline)),
        Box::pin(sampler.sample(context, &request.current)),
    )
    .await?;
    let missing = running.partial_reasons()?;
    let compare = move |_: &_| {
        let comparison = slowdown::compare(&baseline.summaries, &current.summaries);
        let mut answer = QueryResponse::new(encode(comparison, &missing)?, missing);
        answer.add_warnings(baseline.warnings);
        answer.add_warnings(current.warnings);
        Ok(answer)
    };
    context.workers().run(running.handle(), compare).await
}
