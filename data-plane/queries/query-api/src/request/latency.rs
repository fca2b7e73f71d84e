//! The parameters of `/api/latency/compare`.

use std::ops::RangeInclusive;
use std::time::Duration;

use takt_analysis::{LatencyComparisonRequest, TraceSetQuery};
use takt_endpoints::parameters::{BASELINE_END, BASELINE_Q, BASELINE_START, LIMIT};
use takt_model::{TimeRange, UnixNano};
use takt_query::request::RequestWindow;
use takt_query::{InvalidRequest, Settings};
use takt_traceql::QueryBody;

use super::{check_query_length, query_text, time};
use crate::params::Params;

const DEFAULT_SAMPLE_SIZE: u32 = 1000;
const SAMPLE_SIZES: RangeInclusive<u32> = 10..=5000;

/// Parses a latency comparison request. `max_duration` limits the length of both time ranges, unless it is zero.
pub(crate) fn parse(
    params: &Params,
    settings: &Settings,
    now: UnixNano,
    max_duration: Duration,
) -> Result<LatencyComparisonRequest, InvalidRequest> {
    let max_bytes = settings.max_query_expression_size_bytes;
    let query = query_text(params, max_bytes)?.unwrap_or("{}");
    let baseline_query = check_query_length(params.get(BASELINE_Q), max_bytes)?;
    for (name, text) in [("q", Some(query)), ("baselineQ", baseline_query)] {
        text.map_or(Ok(()), |text| ensure_search_query(name, text))?;
    }
    let RequestWindow::Between(range) = time::parse_search_window(params, now, max_duration)?
    else {
        let text = "a comparison needs a time range: set `start` and `end`, or `since`";
        return Err(InvalidRequest::message(text));
    };
    let baseline_range = match params.time_range(BASELINE_START, BASELINE_END)? {
        Some(range) if !max_duration.is_zero() && range.end.since(range.start) > max_duration => {
            let limit = time::format_go_duration(max_duration);
            let text = format!("the baseline's time range is longer than the limit of {limit}");
            return Err(InvalidRequest::message(text));
        }
        Some(range) => range,
        None if baseline_query.is_some() => range,
        None => TimeRange {
            start: range.start.minus(range.end.since(range.start)),
            end: range.start,
        },
    };
    let sample_size = params.get_u32_in_range(LIMIT, SAMPLE_SIZES)?;
    Ok(LatencyComparisonRequest {
        baseline: TraceSetQuery {
            query: baseline_query.unwrap_or(query).to_owned(),
            range: baseline_range,
        },
        current: TraceSetQuery {
            query: query.to_owned(),
            range,
        },
        sample_size: sample_size.unwrap_or(DEFAULT_SAMPLE_SIZE) as usize,
    })
}

/// Checks that `text` is a TraceQL search. Checking it here lets the error name the parameter that is invalid.
fn ensure_search_query(name: &'static str, text: &str) -> Result<(), InvalidRequest> {
    let query = takt_traceql::parse(text)
        .map_err(|error| InvalidRequest::parameter(name, error.explain(text)))?;
    match query.body {
        QueryBody::Search(_) => Ok(()),
        QueryBody::Metrics(_) => Err(InvalidRequest::parameter(
            name,
            "a metrics query selects no traces; remove the metrics function",
        )),
    }
}
