//! The parameters of `/api/latency/compare`.

use std::ops::RangeInclusive;
use std::time::Duration;

use takt_model::{TimeRange, UnixNano};
use takt_query::request::{LatencyComparison, TraceSet, Window};
use takt_query::{Invalid, Settings};

use super::{expression, time, within};
use crate::params::Params;

const DEFAULT_SAMPLE_SIZE: u32 = 1000;
const SAMPLE_SIZES: RangeInclusive<u32> = 10..=5000;

/// `longest` limits the length of both time ranges, unless it is zero.
pub(crate) fn parse(
    params: &Params,
    settings: &Settings,
    now: UnixNano,
    longest: Duration,
) -> Result<LatencyComparison, Invalid> {
    let max_bytes = settings.max_query_expression_size_bytes;
    let query = expression(params, max_bytes)?.unwrap_or("{}");
    let baseline_query = within(params.get("baselineQ"), max_bytes)?;
    // An error without the parameter's name would appear to be about `q`.
    if let Some(text) = baseline_query {
        takt_traceql::parse(text)
            .map_err(|error| Invalid::parameter("baselineQ", error.explain(text)))?;
    }
    let Window::Between(range) = time::search(params, now, longest)? else {
        let text = "a comparison needs a time range: set `start` and `end`, or `since`";
        return Err(Invalid::rule(text));
    };
    let baseline_range = match params.time_range("baselineStart", "baselineEnd")? {
        Some(range) if !longest.is_zero() && range.end.since(range.start) > longest => {
            let limit = time::go_duration(longest);
            let text = format!("the baseline's time range is longer than the limit of {limit}");
            return Err(Invalid::rule(text));
        }
        Some(range) => range,
        None if baseline_query.is_some() => range,
        None => TimeRange {
            start: range.start.minus(range.end.since(range.start)),
            end: range.start,
        },
    };
    let sample_size = params.count_within("limit", SAMPLE_SIZES)?;
    Ok(LatencyComparison {
        baseline: TraceSet {
            query: baseline_query.unwrap_or(query).to_owned(),
            range: baseline_range,
        },
        current: TraceSet {
            query: query.to_owned(),
            range,
        },
        sample_size: sample_size.unwrap_or(DEFAULT_SAMPLE_SIZE) as usize,
    })
}
