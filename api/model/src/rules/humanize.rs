//! The `humanize` functions of alert templates. Their output is the same as in Prometheus.

use super::printf::{format_general, trim_fraction};
use crate::format_float;

const LARGE_PREFIXES: [&str; 8] = ["k", "M", "G", "T", "P", "E", "Z", "Y"];
const SMALL_PREFIXES: [&str; 8] = ["m", "u", "n", "p", "f", "a", "z", "y"];
const BINARY_PREFIXES: [&str; 8] = ["ki", "Mi", "Gi", "Ti", "Pi", "Ei", "Zi", "Yi"];
/// The largest number of seconds whose nanoseconds fit into an `i64`.
const MAX_SECONDS: f64 = 9_223_372_036.0;

/// A template function that formats a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Humanize {
    Metric,
    Binary,
    Duration,
    Percentage,
    Timestamp,
}

impl Humanize {
    pub(super) fn from_name(name: &str) -> Option<Self> {
        match name {
            "humanize" => Some(Self::Metric),
            "humanize1024" => Some(Self::Binary),
            "humanizeDuration" => Some(Self::Duration),
            "humanizePercentage" => Some(Self::Percentage),
            "humanizeTimestamp" => Some(Self::Timestamp),
            _ => None,
        }
    }

    pub(super) fn format(self, value: f64) -> String {
        match self {
            Self::Percentage => format!("{}%", four_digits(value * 100.0)),
            _ if !value.is_finite() => format_float(value),
            Self::Metric if value.abs() < 1.0 => with_small_prefix(value),
            Self::Metric => with_large_prefix(value, 1000.0, LARGE_PREFIXES),
            Self::Binary => with_large_prefix(value, 1024.0, BINARY_PREFIXES),
            Self::Duration => duration(value),
            Self::Timestamp if value.abs() > MAX_SECONDS => format_float(value),
            Self::Timestamp => timestamp(value),
        }
    }
}

/// Formats a number with four significant digits, like `%.4g` in Go.
fn four_digits(value: f64) -> String {
    format_general(value, Some(4))
}

fn with_large_prefix(mut value: f64, base: f64, prefixes: [&str; 8]) -> String {
    let mut prefix = "";
    for next in prefixes {
        if value.abs() >= base {
            (value, prefix) = (value / base, next);
        }
    }
    four_digits(value) + prefix
}

fn with_small_prefix(mut value: f64) -> String {
    let mut prefix = "";
    for next in SMALL_PREFIXES {
        if value != 0.0 && value.abs() < 1.0 {
            (value, prefix) = (value * 1000.0, next);
        }
    }
    four_digits(value) + prefix
}

fn duration(seconds: f64) -> String {
    if seconds.abs() < 60.0 {
        return with_small_prefix(seconds) + "s";
    }
    let count = |unit: f64| (seconds.abs() / unit).trunc();
    let parts = [
        (count(86_400.0), 'd'),
        (count(3600.0) % 24.0, 'h'),
        (count(60.0) % 60.0, 'm'),
        (count(1.0) % 60.0, 's'),
    ];
    let parts = parts.into_iter().skip_while(|(count, _)| *count == 0.0);
    let parts: Vec<_> = parts
        .map(|(count, unit)| format!("{count}{unit}"))
        .collect();
    let sign = if seconds < 0.0 { "-" } else { "" };
    format!("{sign}{}", parts.join(" "))
}

/// Formats seconds as Go prints a duration, such as `1h0m2.5s`. Returns `None` if the nanoseconds
/// do not fit into an `i64`.
#[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
pub(super) fn go_duration(seconds: f64) -> Option<String> {
    const MINUTE: u64 = 60_000_000_000;
    const HOUR: u64 = 60 * MINUTE;
    let signed = (seconds.abs() <= MAX_SECONDS).then_some((seconds * 1e9) as i64)?;
    let nanos = signed.unsigned_abs();

    let larger_units = match nanos {
        0..MINUTE => String::new(),
        MINUTE..HOUR => format!("{}m", nanos / MINUTE),
        HOUR.. => format!("{}h{}m", nanos / HOUR, nanos % HOUR / MINUTE),
    };
    let (unit, unit_nanos, decimals) = match nanos {
        1..1000 => ("ns", 1, 0),
        1000..1_000_000 => ("µs", 1000, 3),
        1_000_000..1_000_000_000 => ("ms", 1_000_000, 6),
        _ => ("s", 1_000_000_000, 9),
    };
    let rest = nanos % MINUTE;
    let rest = format!("{}.{:0decimals$}", rest / unit_nanos, rest % unit_nanos);
    let sign = if signed < 0 { "-" } else { "" };
    Some(format!(
        "{sign}{larger_units}{}{unit}",
        trim_fraction(&rest)
    ))
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "the caller checks the range"
)]
fn timestamp(seconds: f64) -> String {
    const DAY_MILLIS: i64 = 86_400_000;
    let millis = (seconds * 1e9) as i64 / 1_000_000;
    let (year, month, day) = calendar_date(millis.div_euclid(DAY_MILLIS));
    let millis = millis.rem_euclid(DAY_MILLIS);
    let (hour, minute) = (millis / 3_600_000, millis / 60_000 % 60);
    let second = format!("{:02}.{:03}", millis / 1000 % 60, millis % 1000);
    let second = trim_fraction(&second);
    format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02}:{second} +0000 UTC")
}

/// Converts days since the Unix epoch to a year, month and day. The date must not be before the year 1600.
fn calendar_date(days_since_epoch: i64) -> (i64, i64, i64) {
    const DAYS_FROM_1600_TO_EPOCH: i64 = 135_140;
    let (mut year, mut month, mut days) = (1600, 1, days_since_epoch + DAYS_FROM_1600_TO_EPOCH);
    loop {
        let length = match month {
            2 => 28 + i64::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        };
        if days < length {
            return (year, month, days + 1);
        }
        (year, month, days) = (year + month / 12, month % 12 + 1, days - length);
    }
}
