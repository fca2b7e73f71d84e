//! Parses and validates the parameters of Tempo's API into the requests of `takt-query`.

pub(crate) mod diff;
pub(crate) mod differences;
pub(crate) mod latency;
pub(crate) mod logfmt;
pub mod metrics;
pub mod search;
pub(crate) mod tags;
pub(crate) mod time;
pub(crate) mod trace;

use takt_endpoints::parameters::{Q, QUERY};
use takt_query::InvalidRequest;

use crate::params::Params;

/// Returns the TraceQL query in the parameter `q` or `query`. Fails if it is longer than `max_bytes`.
pub(crate) fn query_text(
    params: &Params,
    max_bytes: usize,
) -> Result<Option<&str>, InvalidRequest> {
    check_query_length(params.get(Q).or_else(|| params.get(QUERY)), max_bytes)
}

/// Returns the query `text` unchanged. Fails if it is longer than `max_bytes`.
pub(crate) fn check_query_length(
    text: Option<&str>,
    max_bytes: usize,
) -> Result<Option<&str>, InvalidRequest> {
    match text {
        Some(text) if text.len() > max_bytes => Err(InvalidRequest::message(format!(
            "TraceQL query exceeds maximum length: {} bytes, the limit is {max_bytes}",
            text.len()
        ))),
        text => Ok(text),
    }
}
