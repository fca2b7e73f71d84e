//! Turns missing data into an error, for clients such as Grafana that do not show that a result is
//! partial. That is the default for their metrics queries, and a request header overrides it.
//!
//! Grafana shows the body of any error response, and the message of any gRPC status. A metrics
//! result reports missing data in its body, so [`takt_query::MetricsRun`] checks it itself.

use http::header::USER_AGENT;
use http::{Extensions, HeaderMap};
use takt_query::{InvalidRequest, LIMIT_ONLY_HEADER, PARTIAL_HEADER, QueryError, RequestContext};

/// The request header. Its value is `true` or `false`.
pub const FAIL_ON_MISSING_DATA_HEADER: &str = "x-takt-fail-on-missing-data";

/// A response extension for a trace that was found, and whose message says whether it is partial.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TraceWithStatus;

pub(crate) fn is_from_grafana(request_headers: &HeaderMap) -> bool {
    let agent = request_headers.get(USER_AGENT);
    agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Grafana"))
}

/// Whether the client is Grafana and will itself mark the response as partial. Its data source
/// sends the same headers with every request, so the header must not withhold such a response.
pub(crate) fn is_marked_by_grafana(request_headers: &HeaderMap, response: &Extensions) -> bool {
    response.get::<TraceWithStatus>().is_some() && is_from_grafana(request_headers)
}

/// Applies the header to `context`. Without the header, `context` keeps its setting, so that the
/// requests of MCP tools inherit the setting of the MCP call.
pub(crate) fn apply_header(
    context: RequestContext,
    request_headers: &HeaderMap,
) -> Result<RequestContext, QueryError> {
    let mut fails = None;
    // If the header is repeated, `true` takes precedence.
    for value in request_headers.get_all(FAIL_ON_MISSING_DATA_HEADER) {
        let text = String::from_utf8_lossy(value.as_bytes());
        let Ok(is_set) = text.to_ascii_lowercase().parse::<bool>() else {
            let reason = format!("`{}` is not `true` or `false`", text.escape_debug());
            let error = InvalidRequest::parameter("header X-Takt-Fail-On-Missing-Data", reason);
            return Err(error.into());
        };
        fails = fails.max(Some(is_set));
    }
    Ok(match fails {
        Some(fails) => context.with_failure_on_missing_data(fails),
        None => context,
    })
}

/// Checks the HTTP headers or gRPC trailers of a result for missing data that the caller rejects.
pub(crate) fn check_result(
    context: &RequestContext,
    metadata: &HeaderMap,
) -> Result<(), QueryError> {
    match metadata.get(PARTIAL_HEADER) {
        Some(reasons) if !metadata.contains_key(LIMIT_ONLY_HEADER) => {
            let reasons = String::from_utf8_lossy(reasons.as_bytes());
            context.check_missing_data(&[reasons.into_owned()])
        }
        _ => Ok(()),
    }
}
