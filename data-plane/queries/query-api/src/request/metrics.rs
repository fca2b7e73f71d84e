//! The parameters of `/api/metrics/query_range` and `/api/metrics/query`. The default step is the same as in Tempo's
//! `engine_metrics.go`.

use std::time::Duration;

use takt_endpoints::parameters::{END, EXEMPLARS, MAX_SERIES, SINCE, START, STEP};
use takt_model::{TimeRange, UnixNano};
use takt_query::request::MetricsRequest;
use takt_query::{InvalidRequest, Settings};

use super::query_text;
use super::time::{checked_range, format_go_duration};
use crate::params::Params;

/// Length of the time range of a query that sets neither `start` nor `since`.
const DEFAULT_LOOKBACK: Duration = Duration::from_secs(3600);
/// Approximate number of intervals in a query that sets no `step`.
const DEFAULT_INTERVALS: u64 = 240;
const MILLI: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MILLI;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;

/// Parses the parameters of a range query (`/api/metrics/query_range`).
///
/// # Errors
/// Fails if a parameter is missing or invalid. The messages follow Tempo's.
pub fn parse_range(
    params: &Params,
    settings: &Settings,
    now: UnixNano,
    max_duration: Duration,
) -> Result<MetricsRequest, InvalidRequest> {
    let query = required_query(params, settings)?;
    let window = parse_window(params, now, max_duration)?;
    let limits = &settings.metrics;
    let exemplars = params.get_u32(EXEMPLARS)?;
    let max_series = params.get_u32(MAX_SERIES)?.unwrap_or(0);
    let step = parse_step(params)?.unwrap_or_else(|| default_step(window));
    check_interval_count(window, step, limits.max_intervals)?;
    Ok(MetricsRequest {
        query,
        window,
        step,
        instant: false,
        exemplars: exemplars
            .filter(|wanted| *wanted > 0)
            .map_or(limits.max_exemplars, |wanted| {
                wanted.min(limits.max_exemplars)
            }),
        max_series: match (max_series, limits.max_response_series) {
            (0, bound) => bound,
            (wanted, 0) => wanted,
            (wanted, bound) => wanted.min(bound),
        },
    })
}

/// Parses the parameters of an instant query (`/api/metrics/query`).
///
/// # Errors
/// Fails if a parameter is missing or invalid. The messages follow Tempo's.
pub fn parse_instant(
    params: &Params,
    settings: &Settings,
    now: UnixNano,
    max_duration: Duration,
) -> Result<MetricsRequest, InvalidRequest> {
    let window = parse_window(params, now, max_duration)?;
    Ok(MetricsRequest {
        query: required_query(params, settings)?,
        window,
        step: window.end.0 - window.start.0,
        instant: true,
        exemplars: 0,
        max_series: settings.metrics.max_response_series,
    })
}

fn required_query(params: &Params, settings: &Settings) -> Result<String, InvalidRequest> {
    let query = query_text(params, settings.max_query_expression_size_bytes)?;
    query
        .map(str::to_owned)
        .ok_or_else(|| InvalidRequest::message("please provide a query in `q`"))
}

pub(crate) fn parse_window(
    params: &Params,
    now: UnixNano,
    max_duration: Duration,
) -> Result<TimeRange, InvalidRequest> {
    let end = params.timestamp(END)?.unwrap_or(now);
    let start = match (params.timestamp(START)?, params.duration(SINCE)?) {
        (Some(start), _) => start,
        (None, since) => end.min(now).minus(since.unwrap_or(DEFAULT_LOOKBACK)),
    };
    let window = checked_range(start, end).map_err(|_| {
        InvalidRequest::message(format!(
            "end must be greater than start. received start={} end={}",
            start.as_secs(),
            end.as_secs()
        ))
    })?;
    if !max_duration.is_zero() && window.end.since(window.start) > max_duration {
        return Err(InvalidRequest::message(format!(
            "metrics query time range exceeds the maximum allowed duration of {}",
            format_go_duration(max_duration)
        )));
    }
    Ok(window)
}

/// Parses `step`, a number of seconds or a duration, into nanoseconds. Returns `None` if it is absent or zero.
fn parse_step(params: &Params) -> Result<Option<u64>, InvalidRequest> {
    let Some(text) = params.get(STEP) else {
        return Ok(None);
    };
    let step = match text.parse::<f64>() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).map_err(|_| {
            InvalidRequest::parameter(
                "step",
                format!("`{text}` is not a positive number of seconds"),
            )
        })?,
        Err(_) => params.duration(STEP)?.unwrap_or_default(),
    };
    let nanos = u64::try_from(step.as_nanos()).unwrap_or(u64::MAX);
    Ok((nanos > 0).then_some(nanos))
}

/// Returns a round step, in nanoseconds, that divides `window` into about [`DEFAULT_INTERVALS`] intervals.
fn default_step(window: TimeRange) -> u64 {
    let length = window.end.0 - window.start.0;
    let wanted = length / DEFAULT_INTERVALS;
    let rounded = |grain: u64| (wanted > grain).then(|| wanted / grain * grain);
    if length < MINUTE {
        return rounded(50 * MILLI).unwrap_or(50 * MILLI);
    }
    [HOUR, 5 * MINUTE, MINUTE, 15 * SECOND, 5 * SECOND, SECOND]
        .into_iter()
        .find_map(rounded)
        .unwrap_or(SECOND)
}

fn check_interval_count(
    window: TimeRange,
    step: u64,
    max_intervals: u64,
) -> Result<(), InvalidRequest> {
    let length = window.end.0 - window.start.0;
    if max_intervals == 0 || length / step <= max_intervals {
        return Ok(());
    }
    let least = Duration::from_nanos(length.div_ceil(max_intervals));
    Err(InvalidRequest::message(format!(
        "step of {:?} is too small, minimum step for given range is {least:?}",
        Duration::from_nanos(step)
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixNano = UnixNano::from_secs(1_700_000_000);
    const DAY: Duration = Duration::from_secs(24 * 3600);

    fn parse_range(query: &str) -> Result<MetricsRequest, String> {
        super::parse_range(&Params::parse(query), &Settings::default(), NOW, DAY)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn defaults_are_tempos() {
        let metrics = parse_range("q=x").unwrap();
        assert_eq!(metrics.window.start, NOW.minus(Duration::from_secs(3600)));
        assert_eq!(metrics.window.end, NOW);
        assert_eq!((metrics.step, metrics.exemplars), (15 * SECOND, 100));
    }

    #[test]
    fn since_applies_only_without_a_start() {
        let start = |query| parse_range(query).unwrap().window.start.as_secs();
        assert_eq!(start("q=x&start=100&end=700&since=5m"), 100);
        assert_eq!(start("q=x&start=100&end=700&since=0s"), 100);
        assert_eq!(start("q=x&end=700&since=5m"), 400);
    }

    #[test]
    fn steps_are_round_and_make_some_hundred_intervals() {
        for (seconds, step) in [
            (10, 50 * MILLI),
            (30, 100 * MILLI),
            (60, SECOND),
            (15 * 60, 3 * SECOND),
            (3600, 15 * SECOND),
            (6 * 3600, MINUTE),
            (24 * 3600, 5 * MINUTE),
            (30 * 24 * 3600, 3 * HOUR),
        ] {
            let window = TimeRange {
                start: NOW,
                end: NOW.plus(Duration::from_secs(seconds)),
            };
            assert_eq!(default_step(window), step, "{seconds} s");
        }
    }

    #[test]
    fn a_window_is_aligned_to_whole_steps_and_one_more() {
        let metrics = parse_range("q=x&start=1699999925&end=1699999995&step=60").unwrap();
        let aligned = metrics.aligned_window();
        assert_eq!(aligned.start.as_secs(), 1_699_999_860);
        assert_eq!(aligned.end.as_secs(), 1_700_000_040);
        let metrics = parse_instant(
            &Params::parse("q=x&start=5&end=8"),
            &Settings::default(),
            NOW,
            DAY,
        );
        let metrics = metrics.unwrap();
        assert_eq!(
            (metrics.aligned_window(), metrics.step),
            (metrics.window, 3 * SECOND)
        );
    }

    #[test]
    fn every_broken_rule_has_its_words() {
        for (query, words) in [
            ("", "please provide a query in `q`"),
            (
                "q=x&start=20&end=10",
                "end must be greater than start. received start=20 end=10",
            ),
            (
                "q=x&start=1&end=100000",
                "metrics query time range exceeds the maximum allowed duration of 24h0m0s",
            ),
            (
                "q=x&start=1&end=80001&step=1",
                "step of 1s is too small, minimum step for given range is 8s",
            ),
            (
                "q=x&step=-5",
                "invalid step: `-5` is not a positive number of seconds",
            ),
        ] {
            assert_eq!(parse_range(query), Err(words.into()), "{query}");
        }
    }

    #[test]
    fn exemplars_and_series_are_capped() {
        let metrics = parse_range("q=x&exemplars=1000&maxSeries=7").unwrap();
        assert_eq!((metrics.exemplars, metrics.max_series), (100, 7));
    }
}
