//! The parameters `start`, `end` and `since`.

use std::time::Duration;

use takt_endpoints::parameters::{END, SINCE, START};
use takt_model::{TimeRange, UnixNano};
use takt_query::InvalidRequest;
use takt_query::request::RequestWindow;

use crate::params::Params;

/// Parses the time range of a search: `since`, both `start` and `end`, or none of them. `max_duration` limits the
/// length of a given range, unless it is zero.
pub(crate) fn parse_search_window(
    params: &Params,
    now: UnixNano,
    max_duration: Duration,
) -> Result<RequestWindow, InvalidRequest> {
    let range = if let Some(since) = params.duration(SINCE)? {
        checked_range(now.minus(since), now)?
    } else {
        match (params.timestamp(START)?, params.timestamp(END)?) {
            (None, None) => return Ok(RequestWindow::Everything),
            (Some(start), Some(end)) => checked_range(start, end)?,
            // With an end, `start=0` means the epoch.
            (None, Some(end)) if params.get(START).is_some() => checked_range(UnixNano::MIN, end)?,
            _ => {
                return Err(InvalidRequest::message(
                    "please provide both start and end, or neither",
                ));
            }
        }
    };
    if !max_duration.is_zero() && range.end.since(range.start) > max_duration {
        return Err(InvalidRequest::message(format!(
            "range specified by start and end exceeds {}. received start={} end={}",
            format_go_duration(max_duration),
            range.start.as_secs(),
            range.end.as_secs()
        )));
    }
    Ok(RequestWindow::Between(range))
}

/// Parses the time range of a trace or tag lookup. Unlike a search, a lookup may set only one of `start` and `end`.
pub(crate) fn parse_lookup_window(
    params: &Params,
    now: UnixNano,
) -> Result<RequestWindow, InvalidRequest> {
    if let Some(since) = params.duration(SINCE)? {
        return checked_range(now.minus(since), now).map(RequestWindow::Between);
    }
    match (params.timestamp(START)?, params.timestamp(END)?) {
        (None, None) => Ok(RequestWindow::Everything),
        (start, end) => checked_range(start.unwrap_or(UnixNano::MIN), end.unwrap_or(UnixNano::MAX))
            .map(RequestWindow::Between),
    }
}

pub(super) fn checked_range(start: UnixNano, end: UnixNano) -> Result<TimeRange, InvalidRequest> {
    if end <= start {
        return Err(InvalidRequest::message(format!(
            "http parameter start must be before end. received start={} end={}",
            start.as_secs(),
            end.as_secs()
        )));
    }
    Ok(TimeRange { start, end })
}

/// Formats a duration as Go does, for example `168h0m0s`.
pub(super) fn format_go_duration(duration: Duration) -> String {
    takt_traceql::format_duration(i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixNano = UnixNano::from_secs(1_700_000_000);
    const WEEK: Duration = Duration::from_secs(168 * 3600);

    fn between(start: u64, end: u64) -> RequestWindow {
        RequestWindow::Between(TimeRange {
            start: UnixNano::from_secs(start),
            end: UnixNano::from_secs(end),
        })
    }

    #[test]
    fn a_search_names_both_ends_or_none() {
        let window = |query: &str| {
            parse_search_window(&Params::parse(query), NOW, WEEK).map_err(|error| error.to_string())
        };
        assert_eq!(window(""), Ok(RequestWindow::Everything));
        assert_eq!(window("start=0&end=0"), Ok(RequestWindow::Everything));
        assert_eq!(window("start=10&end=20"), Ok(between(10, 20)));
        assert_eq!(window("start=0&end=20"), Ok(between(0, 20)));
        assert!(window("end=20").is_err());
        assert_eq!(
            window("since=1h&start=10&end=20"),
            Ok(between(1_699_996_400, 1_700_000_000)),
            "since stands above start and end"
        );
        assert_eq!(
            window("start=10"),
            Err("please provide both start and end, or neither".into())
        );
        assert_eq!(
            window("start=20&end=20"),
            Err("http parameter start must be before end. received start=20 end=20".into())
        );
        assert_eq!(
            window("since=0"),
            Err(
                "http parameter start must be before end. received start=1700000000 end=1700000000"
                    .into()
            )
        );
        assert_eq!(
            window("start=0.5&end=604801"),
            Err(
                "range specified by start and end exceeds 168h0m0s. received start=0 end=604801"
                    .into()
            )
        );
        assert_eq!(
            parse_search_window(
                &Params::parse("start=1&end=1700000000"),
                NOW,
                Duration::ZERO
            ),
            Ok(between(1, 1_700_000_000))
        );
    }

    #[test]
    fn a_lookup_may_leave_one_end_open() {
        let window = |query: &str| parse_lookup_window(&Params::parse(query), NOW);
        assert_eq!(window(""), Ok(RequestWindow::Everything));
        assert_eq!(
            window("end=20"),
            Ok(RequestWindow::Between(TimeRange {
                start: UnixNano::MIN,
                end: UnixNano::from_secs(20)
            }))
        );
        assert!(window("start=20&end=10").is_err());
    }

    #[test]
    fn durations_print_as_in_go() {
        for (seconds, text) in [
            (5, "5s"),
            (65, "1m5s"),
            (3600, "1h0m0s"),
            (604_800, "168h0m0s"),
        ] {
            assert_eq!(format_go_duration(Duration::from_secs(seconds)), text);
        }
    }
}
