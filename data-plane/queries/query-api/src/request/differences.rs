//! The parameters of `/api/differences`.

use std::time::Duration;

use takt_analysis::DifferencesRequest;
use takt_endpoints::parameters::{LIMIT, SAMPLE_SPANS, SELECTION, SELECTION_END, SELECTION_START};
use takt_model::{TimeRange, UnixNano};
use takt_query::{InvalidRequest, Settings};

use super::{check_query_length, metrics, query_text};
use crate::params::Params;

const DEFAULT_SAMPLE_SPANS: u32 = 1_000_000;
const DEFAULT_LIMIT: u32 = 20;
const MAX_LIMIT: u32 = 1000;
const ALL_SPANS: &str = "{ }";

pub(crate) fn parse(
    params: &Params,
    settings: &Settings,
    now: UnixNano,
    max_duration: Duration,
) -> Result<DifferencesRequest, InvalidRequest> {
    let max_bytes = settings.max_query_expression_size_bytes;
    let selection = check_query_length(params.get(SELECTION), max_bytes)?;
    let selection_window = params.time_range(SELECTION_START, SELECTION_END)?;
    if selection.is_none() && selection_window.is_none() {
        return Err(InvalidRequest::message(
            "select spans with `selection`, such as `{ status = error }`, or with a start and an end for the selection",
        ));
    }
    let window = metrics::parse_window(params, now, max_duration)?;
    let selection_window = selection_window.map(|it| TimeRange {
        start: it.start,
        end: it.end.min(window.end),
    });
    if selection_window.is_some_and(|it| it.end <= it.start.max(window.start)) {
        return Err(InvalidRequest::message(
            "the selection is outside the time range; set `start` and `end` so that they include it",
        ));
    }
    let limit = params.get_u32_in_range(LIMIT, 1..=MAX_LIMIT)?;
    let sample_spans = params
        .get_u32(SAMPLE_SPANS)?
        .unwrap_or(DEFAULT_SAMPLE_SPANS);
    Ok(DifferencesRequest {
        query: query_text(params, max_bytes)?
            .unwrap_or(ALL_SPANS)
            .to_owned(),
        selection: selection.unwrap_or(ALL_SPANS).to_owned(),
        window,
        selection_window,
        sample_spans: (sample_spans > 0).then_some(sample_spans.into()),
        limit: limit.unwrap_or(DEFAULT_LIMIT) as usize,
    })
}
