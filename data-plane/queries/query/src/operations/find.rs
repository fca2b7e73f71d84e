//! Looks up one value, both as a trace ID and as the value of any attribute.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use futures::future::{OptionFuture, join};
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_engine::NEWEST_FIRST;
use takt_model::{TenantId, TraceId};
use takt_traceql::Static;
use takt_wire::tempopb::{SearchResponse, Span, TraceSearchMetadata};

use super::cells::merge::merge_search_responses;
use super::search::page::{self, PageCursor};
use super::search::{SortKeys, plan_search};
use super::trace_by_id::find_trace;
use crate::base::error::QueryError;
use crate::base::request::{RequestWindow, SearchCriteria, TraceLookupRequest, TraceSearchRequest};
use crate::base::response::{QueryResponse, extend_unique};
use crate::executor::context::RequestContext;

const SERVICE_NAME: &str = "service.name";

/// A request to find a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FindRequest {
    pub value: String,
    /// Limits the search of attributes. A trace ID is looked up in all stored data.
    pub window: RequestWindow,
    /// Maximum number of traces that match by an attribute.
    pub limit: u32,
    /// The token of the requested page, from the previous response.
    pub page: Option<String>,
}

/// The traces in which a value was found, as the trace ID or in an attribute.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FindResponse {
    /// The ID of the trace that the value identifies, if that trace exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<String>,
    /// The traces that have the value in an attribute, newest first.
    pub traces: Vec<MatchingTrace>,
    /// Whether sampling dropped all of `traces`.
    pub dropped: bool,
    /// A TraceQL query that returns the kept ones of `traces`, or the dropped ones if `dropped` is true.
    pub query: String,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MatchingTrace {
    pub trace_id: String,
    pub root_service_name: String,
    pub root_trace_name: String,
    /// The start time, as a string because JavaScript would round the number.
    pub start_time_unix_nano: String,
    pub duration_ms: u32,
    /// Whether sampling dropped the trace.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dropped: bool,
    /// The number of spans with the value. `spans` lists the first few.
    pub matched: u32,
    pub spans: Vec<MatchingSpan>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MatchingSpan {
    pub span_id: String,
    pub service: String,
    pub name: String,
    /// The keys of the attributes that have the value.
    pub attributes: Vec<String>,
}

/// Returns the trace that the value identifies, and the traces that have the value in any attribute.
///
/// # Errors
/// When the trace lookup fails, or when the search fails and no trace has this ID.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn find_value(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &FindRequest,
) -> Result<QueryResponse<FindResponse>, QueryError> {
    let id = TraceId::parse_pasted(&request.value);
    let lookup = OptionFuture::from(id.map(|id| async move {
        let window = RequestWindow::Everything;
        let request = TraceLookupRequest { id, window };
        Box::pin(find_trace(context, tenants, &request)).await
    }));
    let matches = Box::pin(search_attributes(context, tenants, request));
    let (lookup, matches) = join(lookup, matches).await;
    let lookup = lookup.transpose()?.unwrap_or_default();
    let mut answer = match matches {
        Ok(answer) => answer,
        // A search can exceed limits that a lookup does not. The trace is still a useful result.
        Err(failure) if lookup.is_found() => QueryResponse::new(
            build_response(&request.value, SearchResponse::default(), &BTreeSet::new()),
            vec![format!("the search of attributes failed: {failure}")],
        ),
        Err(failure) => return Err(failure),
    };
    if lookup.is_found() {
        answer.message.trace_id = id.map(|id| id.to_string());
    } else {
        extend_unique(&mut answer.partial_reasons, lookup.trace.partial_reasons);
    }
    Ok(answer)
}

/// Searches the kept traces, and the traces that sampling dropped.
async fn search_attributes(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &FindRequest,
) -> Result<QueryResponse<FindResponse>, QueryError> {
    let filter = traceql_for_value(&request.value);
    let query = TraceSearchRequest {
        criteria: SearchCriteria::TraceQl(format!(
            "{filter} | select(name, resource.{SERVICE_NAME})"
        )),
        window: request.window,
        limit: request.limit,
        spans_per_set: context.settings().search.default_spans_per_span_set,
        page: request.page.clone(),
    };
    let dropped = OptionFuture::from(context.for_dropped_traces().map(|context| {
        let query = &query;
        async move { Box::pin(search_page(&context, tenants, query)).await }
    }));
    let (kept, dropped) = join(Box::pin(search_page(context, tenants, &query)), dropped).await;
    let (mut found, kept_keys) = kept?;
    let kept_traces = found.message.traces.iter();
    let kept_ids: BTreeSet<String> = kept_traces.map(|trace| trace.trace_id.clone()).collect();
    match dropped {
        Some(Ok((dropped, mut sort_keys))) => {
            sort_keys.extend(kept_keys);
            merge_pages(&mut found, dropped, &sort_keys, &query);
        }
        Some(Err(failure)) if kept_ids.is_empty() => return Err(failure),
        Some(Err(failure)) => {
            let reason = format!("the search of dropped traces failed: {failure}");
            found.partial_reasons.push(reason);
        }
        None => {}
    }
    Ok(found.map(|found| build_response(&request.value, found, &kept_ids)))
}

async fn search_page(
    context: &RequestContext,
    tenants: &[TenantId],
    query: &TraceSearchRequest,
) -> Result<(QueryResponse<SearchResponse>, SortKeys), QueryError> {
    let mut search = plan_search(context, tenants, query).await?;
    while search.advance().await? {}
    Box::pin(search.finish_with_sort_keys()).await
}

/// Merges the same page of two searches for `query`. The token of the next page is valid for both.
fn merge_pages(
    found: &mut QueryResponse<SearchResponse>,
    other: QueryResponse<SearchResponse>,
    sort_keys: &SortKeys,
    query: &TraceSearchRequest,
) {
    found.add_partial_reasons(other.partial_reasons);
    found.add_warnings(other.warnings);
    extend_unique(&mut found.limit_notices, other.limit_notices);
    found.next_page = found.next_page.take().or(other.next_page);

    // A restored trace is in both results, and must be listed once.
    let has_copies = true;
    merge_search_responses(
        &mut found.message,
        other.message,
        (NEWEST_FIRST, usize::MAX),
        has_copies,
    );

    // The page must end in the order in which the searches continue. Other cells send no sort keys.
    let position = |found: &TraceSearchMetadata| {
        let trace = TraceId::parse(&found.trace_id).unwrap_or_default();
        let key = sort_keys.get(&trace).copied();
        let key = key.unwrap_or(found.start_time_unix_nano);
        PageCursor { key, trace }
    };
    let traces = &mut found.message.traces;
    traces.sort_by_cached_key(|trace| {
        let PageCursor { key, trace } = position(trace);
        (Reverse(key), trace)
    });

    let limit = query.limit as usize;
    let is_truncated = traces.len() > limit;
    traces.truncate(limit);
    if is_truncated && let Some(cursor) = traces.last().map(position) {
        found.next_page = Some(cursor.to_token(page::fingerprint(query)));
        if found.limit_notices.is_empty() {
            let notice = format!("the limit of {limit} traces was reached, and there are more");
            found.limit_notices.push(notice);
        }
    }
}

/// Returns the spanset filter for a value. It contains only comparisons that the value index supports.
fn traceql_for_value(value: &str) -> String {
    let text = Static::String(value.to_owned());
    match value.parse::<i64>() {
        // Only the canonical form counts as a number, so `007` and `+7` do not match the integer 7.
        Ok(number) if number.to_string() == value => {
            let number = Static::Int(number);
            format!("{{ anyAttribute = {text} || anyAttribute = {number} }}")
        }
        _ => format!("{{ anyAttribute = {text} }}"),
    }
}

fn build_response(value: &str, found: SearchResponse, kept_ids: &BTreeSet<String>) -> FindResponse {
    let traces: Vec<MatchingTrace> = found
        .traces
        .into_iter()
        .map(|trace| {
            let dropped = !kept_ids.contains(&trace.trace_id);
            matching_trace(value, trace, dropped)
        })
        .collect();
    let dropped = !traces.is_empty() && traces.iter().all(|trace| trace.dropped);
    let hint = if dropped { " with (dropped=true)" } else { "" };
    FindResponse {
        trace_id: None,
        traces,
        dropped,
        query: traceql_for_value(value) + hint,
    }
}

fn matching_trace(value: &str, trace: TraceSearchMetadata, dropped: bool) -> MatchingTrace {
    let matched = trace.span_sets.iter().map(|set| set.matched).sum();
    let spans = trace.span_sets.into_iter().flat_map(|set| set.spans);
    MatchingTrace {
        trace_id: format!("{:0>32}", trace.trace_id),
        root_service_name: trace.root_service_name,
        root_trace_name: trace.root_trace_name,
        start_time_unix_nano: trace.start_time_unix_nano.to_string(),
        duration_ms: trace.duration_ms,
        dropped,
        matched,
        spans: spans.map(|span| matching_span(value, span)).collect(),
    }
}

/// Converts a span of the result. The query selects `service.name` for every span, so it counts only if it equals `value`.
fn matching_span(value: &str, span: Span) -> MatchingSpan {
    let service = span.attributes.iter().rfind(|it| it.key == SERVICE_NAME);
    let service = service
        .and_then(string_value)
        .unwrap_or_default()
        .to_owned();
    let attributes = span.attributes.into_iter();
    let matching =
        attributes.filter(|it| it.key != SERVICE_NAME || string_value(it) == Some(value));
    MatchingSpan {
        span_id: span.span_id,
        service,
        name: span.name,
        attributes: matching.map(|attribute| attribute.key).collect(),
    }
}

fn string_value(attribute: &KeyValue) -> Option<&str> {
    if let Value::StringValue(text) = attribute.value.as_ref()?.value.as_ref()? {
        Some(text)
    } else {
        None
    }
}
