//! Finds the attribute values that set a *selection* of spans apart from the *baseline*, the other spans of a query.
//! The selection and the baseline are the two *sides* of the comparison.
//!
//! Spans are counted by the code of TraceQL's `compare()`. [`sample`] chooses which row groups to count. [`estimate`]
//! turns counts into fractions with confidence intervals. [`rank`] picks the differences that are not due to chance.

mod condition;
mod estimate;
mod rank;
mod sample;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::{TenantId, TimeRange};
use takt_query::scan::{SpanComparisonQuery, SpanComparisonRun};
use takt_query::work::QueryHandle;
use takt_query::{InvalidRequest, QueryError, QueryResponse, RequestContext};

/// A request to compare a selection of spans with the other spans of a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DifferencesRequest {
    /// A TraceQL search that matches both the selection and the baseline.
    pub query: String,
    /// A TraceQL spanset filter that picks the selection from the spans that match `query`.
    pub selection: String,
    pub window: TimeRange,
    /// Limits the selection to the spans that start in this range.
    pub selection_window: Option<TimeRange>,
    /// Approximate number of stored spans to read. `None` reads all.
    pub sample_spans: Option<u64>,
    /// Maximum number of differences.
    pub limit: usize,
}

/// The properties that are more frequent in the selection than in the baseline, with the largest difference first.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AttributeDifferences {
    pub differences: Vec<AttributeDifference>,
    pub selection_spans: f64,
    pub baseline_spans: f64,
    /// The size of the sample. Absent if all spans were read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sample: Option<SampleSize>,
}

/// The number of spans that were read from blocks, and the estimated number in all row groups that could have been
/// read. Neither number includes recent spans, which are always read.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SampleSize {
    pub spans: u64,
    pub total_spans: u64,
}

/// A property that is more frequent in the selection than in the baseline.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AttributeDifference {
    #[serde(flatten)]
    pub property: condition::SpanProperty,
    pub selection: estimate::FractionWithInterval,
    pub baseline: estimate::FractionWithInterval,
    /// Other properties that have exactly the same counts, and therefore almost certainly the same spans.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub equivalent: Vec<condition::SpanProperty>,
}

/// Ranks the attribute values that are more frequent in the selection than in the other spans.
///
/// # Errors
/// Fails if the query or the selection is invalid, no block can be read, or the query exceeds a limit.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn find_differences(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &DifferencesRequest,
) -> Result<QueryResponse<AttributeDifferences>, QueryError> {
    let selection = takt_traceql::parse_filter(&request.selection).map_err(|error| {
        InvalidRequest::parameter("selection", error.explain(&request.selection))
    })?;
    let query = SpanComparisonQuery {
        query: &request.query,
        selection: &selection,
        selection_text: &request.selection,
        window: request.window,
        selection_window: request.selection_window,
    };
    let mut run = Box::pin(SpanComparisonRun::start(context, tenants, query)).await?;
    let sample = Box::pin(sample::count_spans(&mut run, request)).await?;
    let QueryResponse {
        partial_reasons: missing,
        warnings,
        ..
    } = run.finish()?;
    let limit = request.limit;
    let rank = move |_: &QueryHandle| Ok(rank::rank_differences(sample, &selection, limit));
    let differences = context.workers().run(run.handle(), rank).await?;
    Ok(QueryResponse {
        warnings,
        ..QueryResponse::new(differences, missing)
    })
}
