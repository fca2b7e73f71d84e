//! The routes that explain latency.

use http::StatusCode;
use takt_analysis::ResultWithPartialStatus;
use takt_endpoints::table;
use takt_trace_view::analysis::TraceAnalysis;
use takt_trace_view::slowdown::LatencySampleComparison;

use super::queries::{AdmittedQuery, OperationLabel};
use super::route::{QueryResult, QueryRoute};
use crate::{request, response};

pub(super) fn routes() -> Vec<QueryRoute> {
    vec![
        QueryRoute::new(
            &table::TRACE_ANALYSIS,
            OperationLabel::Traces,
            analyze_trace,
        ),
        QueryRoute::new(
            &table::LATENCY_COMPARISON,
            OperationLabel::Search,
            compare_latency,
        ),
    ]
}

async fn analyze_trace(
    call: AdmittedQuery,
) -> QueryResult<ResultWithPartialStatus<TraceAnalysis<'static>>> {
    let request = request::trace::parse(&call.path_value, &call.params, call.now())?;
    let found = takt_analysis::analyze_trace(&call.context, &call.tenants, &request).await?;
    let metadata = response::metadata_headers(&found);
    match found.message {
        Some(document) => call.respond_raw_json(document, metadata).await,
        None if found.partial_reasons.is_empty() => {
            Ok(response::plain_text(StatusCode::NOT_FOUND, "trace not found").into())
        }
        None => Ok(response::trace_not_found(&found.partial_reasons).into()),
    }
}

async fn compare_latency(
    call: AdmittedQuery,
) -> QueryResult<ResultWithPartialStatus<LatencySampleComparison<'static>>> {
    let longest = call.limits().max_search_duration;
    let request = request::latency::parse(&call.params, call.settings(), call.now(), longest)?;
    let compared = takt_analysis::compare_latency(&call.context, &call.tenants, &request);
    let found = Box::pin(compared).await?;
    let metadata = response::metadata_headers(&found);
    call.respond_raw_json(found.message, metadata).await
}
