//! The parameters of a query string or form. If a name is repeated, its first value is used.

use std::ops::RangeInclusive;
use std::time::Duration;

use chrono::DateTime;
use percent_encoding::percent_decode_str;
use takt_endpoints::Parameter;
use takt_model::{TimeRange, UnixNano, parse_duration};
use takt_query::InvalidRequest;

/// The decoded parameters of a request, in their original order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Params(Vec<(String, String)>);

impl Params {
    /// Parses a URL-encoded query string such as `a=b&c=d`.
    #[must_use]
    pub fn parse(query: &str) -> Self {
        let pairs = query.split('&').filter(|pair| !pair.is_empty());
        let decoded = pairs.map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (decode_query_component(name), decode_query_component(value))
        });
        Self(decoded.collect())
    }

    /// Returns the first value of `parameter`, or `None` if it is absent or empty.
    #[must_use]
    pub fn get(&self, parameter: Parameter) -> Option<&str> {
        let (_, value) = self.iter().find(|(known, _)| *known == parameter.name)?;
        (!value.is_empty()).then_some(value)
    }

    /// Returns all name-value pairs, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Parses `parameter` as an integer.
    pub(crate) fn get_i64(&self, parameter: Parameter) -> Result<Option<i64>, InvalidRequest> {
        let Some(text) = self.get(parameter) else {
            return Ok(None);
        };
        let number = text.parse().map_err(|_| {
            InvalidRequest::parameter(parameter.name, format!("`{text}` is not a whole number"))
        })?;
        Ok(Some(number))
    }

    /// Parses `parameter` as an integer from 0 to `u32::MAX`.
    pub(crate) fn get_u32(&self, parameter: Parameter) -> Result<Option<u32>, InvalidRequest> {
        self.get_u32_in_range(parameter, 0..=u32::MAX)
    }

    /// Parses `parameter` as an integer that must be in `range`.
    pub(crate) fn get_u32_in_range(
        &self,
        parameter: Parameter,
        range: RangeInclusive<u32>,
    ) -> Result<Option<u32>, InvalidRequest> {
        let Some(number) = self.get_i64(parameter)? else {
            return Ok(None);
        };
        let count = u32::try_from(number).ok().filter(|it| range.contains(it));
        count.map(Some).ok_or_else(|| {
            let (min, max) = range.into_inner();
            InvalidRequest::parameter(
                parameter.name,
                format!("`{number}` is not between {min} and {max}"),
            )
        })
    }

    /// Parses `parameter` as a boolean, in the spellings of Go's `ParseBool`. Fails with the invalid value.
    pub(crate) fn get_bool(&self, parameter: Parameter) -> Result<Option<bool>, &str> {
        match self.get(parameter) {
            None => Ok(None),
            Some("1" | "t" | "T" | "true" | "TRUE" | "True") => Ok(Some(true)),
            Some("0" | "f" | "F" | "false" | "FALSE" | "False") => Ok(Some(false)),
            Some(other) => Err(other),
        }
    }

    /// Parses a time range from the parameters `start` and `end`. Both or neither must be set.
    pub(crate) fn time_range(
        &self,
        start: Parameter,
        end: Parameter,
    ) -> Result<Option<TimeRange>, InvalidRequest> {
        let times = (self.timestamp(start)?, self.timestamp(end)?);
        let (start, end) = (start.name, end.name);
        match times {
            (None, None) => Ok(None),
            (Some(start), Some(end)) if start < end => Ok(Some(TimeRange { start, end })),
            (Some(_), Some(_)) => Err(InvalidRequest::message(format!(
                "`{end}` must be after `{start}`"
            ))),
            _ => Err(InvalidRequest::message(format!(
                "`{start}` and `{end}` must be set together, and neither can be 0"
            ))),
        }
    }

    /// Parses `parameter` as a duration in Go's or Prometheus' syntax.
    pub(crate) fn duration(
        &self,
        parameter: Parameter,
    ) -> Result<Option<Duration>, InvalidRequest> {
        let Some(text) = self.get(parameter) else {
            return Ok(None);
        };
        parse_duration(text)
            .map(Some)
            .map_err(|error| InvalidRequest::parameter(parameter.name, error.to_string()))
    }

    /// Reads a Unix time or an RFC 3339 time. Zero counts as absent.
    pub(crate) fn timestamp(
        &self,
        parameter: Parameter,
    ) -> Result<Option<UnixNano>, InvalidRequest> {
        let Some(text) = self.get(parameter) else {
            return Ok(None);
        };
        let moment = parse_timestamp(text).ok_or_else(|| {
            InvalidRequest::parameter(
                parameter.name,
                format!(
                    "`{text}` is not a Unix timestamp (seconds, milliseconds, microseconds or nanoseconds) or an RFC 3339 time"
                ),
            )
        })?;
        Ok((moment != UnixNano::MIN).then_some(moment))
    }
}

/// Builds parameters from decoded pairs, such as the fields of a gRPC request. An empty value counts as absent.
impl FromIterator<(&'static str, String)> for Params {
    fn from_iter<I: IntoIterator<Item = (&'static str, String)>>(pairs: I) -> Self {
        let pairs = pairs.into_iter();
        Self(
            pairs
                .map(|(name, value)| (name.to_owned(), value))
                .collect(),
        )
    }
}

/// Smallest integer timestamp that is read as milliseconds, JavaScript's unit. Read as seconds, this value would be a
/// date in the year 5138.
const FIRST_MILLISECONDS: u64 = 100_000_000_000;
/// Smallest integer timestamp that is read as microseconds, the unit of Jaeger and Zipkin.
const FIRST_MICROSECONDS: u64 = 1000 * FIRST_MILLISECONDS;
/// Smallest integer timestamp that is read as nanoseconds.
pub(crate) const FIRST_NANOSECONDS: u64 = 1000 * FIRST_MICROSECONDS;

fn parse_timestamp(text: &str) -> Option<UnixNano> {
    if let Ok(number) = text.parse::<u64>() {
        return Some(match number {
            ..FIRST_MILLISECONDS => UnixNano::from_secs(number),
            FIRST_MILLISECONDS..FIRST_MICROSECONDS => UnixNano(number.saturating_mul(1_000_000)),
            FIRST_MICROSECONDS..FIRST_NANOSECONDS => UnixNano(number.saturating_mul(1000)),
            _ => UnixNano(number),
        });
    }
    if let Ok(seconds) = text.parse::<f64>() {
        let since = Duration::try_from_secs_f64(seconds).ok()?;
        return Some(UnixNano::MIN.plus(since));
    }
    let timestamp = DateTime::parse_from_rfc3339(text).ok()?;
    let nanos = timestamp.timestamp_nanos_opt()?;
    u64::try_from(nanos).ok().map(UnixNano)
}

/// Percent-decodes the name or value of a parameter. Invalid UTF-8 becomes U+FFFD, and a malformed escape is left
/// unchanged. Skipping such a parameter instead could remove a filter from the query.
fn decode_query_component(text: &str) -> String {
    let text = text.replace('+', " ");
    percent_decode_str(&text).decode_utf8_lossy().into_owned()
}

/// Decodes a part of a path. Returns `None` for a broken escape or invalid UTF-8.
pub(crate) fn decode_path_segment(text: &str) -> Option<String> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return None;
    }
    Some(percent_decode_str(text).decode_utf8().ok()?.into_owned())
}

#[cfg(test)]
mod tests {
    use takt_endpoints::parameters::{LIMIT, MODE, PAGE, Q, START};

    use super::*;

    #[test]
    fn pairs_decode_and_the_first_one_wins() {
        let params = Params::parse("q=%7B+.a+%3D+%22x%2By%22+%7D&q=second&limit=&mode=%zz&page");
        assert_eq!(params.get(Q), Some(r#"{ .a = "x+y" }"#));
        assert_eq!(
            (params.get(LIMIT), params.get(MODE), params.get(PAGE)),
            (None, Some("%zz"), None)
        );
    }

    #[test]
    fn a_path_with_a_broken_escape_or_invalid_utf8_is_rejected() {
        assert_eq!(decode_path_segment("a+b%2Fc").as_deref(), Some("a+b/c"));
        for broken in ["%", "a%2", "%zz", "%FF"] {
            assert_eq!(decode_path_segment(broken), None, "{broken}");
        }
    }

    #[test]
    fn moments_come_as_seconds_fractions_nanoseconds_and_dates() {
        let second = UnixNano(1_700_000_000_500_000_000);
        for text in [
            "1700000000.5",
            "1700000000500",
            "1700000000500000",
            "1700000000500000000",
            "2023-11-14T22:13:20.5Z",
            "2023-11-14T23:13:20.5%2B01:00",
        ] {
            let params = Params::parse(&format!("start={text}"));
            assert_eq!(params.timestamp(START), Ok(Some(second)), "{text}");
        }
        assert_eq!(
            Params::parse("start=1700000000").timestamp(START),
            Ok(Some(UnixNano::from_secs(1_700_000_000)))
        );
        assert_eq!(Params::parse("start=0").timestamp(START), Ok(None));
        assert!(Params::parse("start=-5").timestamp(START).is_err());
        assert_eq!(
            Params::parse("start=soon")
                .timestamp(START)
                .unwrap_err()
                .to_string(),
            "invalid start: `soon` is not a Unix timestamp (seconds, milliseconds, microseconds or nanoseconds) or an RFC 3339 time"
        );
    }
}
