//! Parses and formats human-readable quantities, such as `64MiB`, `30s`, `1h30m`, `14d` and `+Inf`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

mod number;

pub use number::parse_whole_number;

/// The reason why a string is not a valid size or duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnitError {
    #[error("`{0}` is not a size: write a number and a unit, such as `64MiB`, `5MB` or `1024`")]
    Size(String),
    #[error(
        "`{0}` is not a duration: write numbers with units ns, us, ms, s, m, h, d or w, such as `30s` or `1h30m`"
    )]
    Duration(String),
    #[error("`{0}` is too large")]
    Overflow(String),
}

/// Formats a float, writing infinities as `+Inf` and `-Inf` like Go and Prometheus.
#[must_use]
pub fn format_float(number: f64) -> String {
    match number {
        f64::INFINITY => "+Inf".to_owned(),
        f64::NEG_INFINITY => "-Inf".to_owned(),
        _ => number.to_string(),
    }
}

/// Divides by ten to the power of `places`, and shows at least `min_places` decimal places.
#[must_use]
pub fn format_fixed_point(number: i128, places: usize, min_places: usize) -> String {
    let digits = format!("{:0width$}", number.unsigned_abs(), width = places + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    let (sign, fraction) = (
        if number < 0 { "-" } else { "" },
        fraction.trim_end_matches('0'),
    );
    let text = format!("{sign}{whole}.{fraction:0<min_places$}");
    text.trim_end_matches('.').to_owned()
}

/// Formats a count with a noun that has a regular plural, such as `1 span` or `2 spans`.
#[must_use]
pub fn format_count(count: u64, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

/// A number of bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ByteSize(pub u64);

impl ByteSize {
    #[must_use]
    pub const fn mib(n: u64) -> Self {
        Self(n << 20)
    }

    #[must_use]
    pub fn as_usize(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }

    /// Formats the size for a sentence, rounded down to one decimal place, such as `1.9 GB`.
    #[must_use]
    pub fn format_approximately(self) -> String {
        let units = [("TB", 12), ("GB", 9), ("MB", 6), ("kB", 3)];
        let fits = |(_, power): &(&str, u32)| self.0 >= 10_u64.pow(*power);
        let Some((unit, power)) = units.into_iter().find(fits) else {
            return format_count(self.0, "byte");
        };
        let tenths = self.0 / 10_u64.pow(power - 1);
        format!("{} {unit}", format_fixed_point(tenths.into(), 1, 1))
    }
}

const BINARY_UNITS: [(&str, u64); 4] = [
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("TiB", 1 << 40),
];

impl FromStr for ByteSize {
    type Err = UnitError;
    fn from_str(text: &str) -> Result<Self, UnitError> {
        number::parse_size(text)
    }
}

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exact = BINARY_UNITS
            .iter()
            .rev()
            .find(|(_, factor)| self.0 >= *factor && self.0.is_multiple_of(*factor));
        match exact {
            Some((name, factor)) => write!(f, "{}{name}", self.0 / factor),
            None => write!(f, "{}B", self.0),
        }
    }
}

impl fmt::Debug for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

const SECOND: u64 = 1_000_000_000;

/// The units of a duration, each with its length in nanoseconds.
pub const DURATION_UNITS: [(&str, u64); 11] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000), // U+00B5, micro sign
    ("μs", 1_000), // U+03BC, Greek mu
    ("ms", 1_000_000),
    ("s", SECOND),
    ("m", 60 * SECOND),
    ("h", 3_600 * SECOND),
    ("d", 86_400 * SECOND),
    ("w", 7 * 86_400 * SECOND),
    ("y", 365 * 86_400 * SECOND),
];

/// Parses a duration in Go or Prometheus syntax, such as `1.5s`, `1h30m`, `14d` or `0`. The result is exact to the
/// nanosecond.
///
/// # Errors
/// Fails if a number or unit is missing or invalid, or if the total overflows a `Duration`.
pub fn parse_duration(text: &str) -> Result<Duration, UnitError> {
    if text == "0" {
        return Ok(Duration::ZERO);
    }

    let mut rest = text.strip_prefix('+').unwrap_or(text);
    let mut total = Duration::ZERO;
    loop {
        let (number, unit, after) =
            split_duration(rest).ok_or_else(|| UnitError::Duration(text.to_owned()))?;
        total = multiply_unit(number, unit)
            .and_then(|part| total.checked_add(part))
            .ok_or_else(|| UnitError::Overflow(text.to_owned()))?;
        if after.is_empty() {
            return Ok(total);
        }
        rest = after;
    }
}

/// Returns the first number of a duration, the nanoseconds of its unit, and the remaining text.
fn split_duration(text: &str) -> Option<(&str, u64, &str)> {
    let is_in_number = |c: char| c.is_ascii_digit() || c == '.';
    let (number, rest) = text.split_at(text.find(|c: char| !is_in_number(c))?);
    let (unit, rest) = rest.split_at(rest.find(is_in_number).unwrap_or(rest.len()));
    let (_, nanos) = DURATION_UNITS.into_iter().find(|(name, _)| *name == unit)?;

    let points = number.matches('.').count();
    (points <= 1 && number.len() > points).then_some((number, nanos, rest))
}

/// Multiplies a unit's nanoseconds by a decimal number, and truncates the result. Returns `None` on overflow.
fn multiply_unit(number: &str, unit: u64) -> Option<Duration> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let whole: u128 = format!("0{whole}").parse().ok()?;
    // The first 18 decimal places resolve a nanosecond of the longest unit.
    let fraction: u128 = format!("{fraction:0<18.18}").parse().ok()?;

    let unit = u128::from(unit);
    let nanos = whole
        .checked_mul(unit)?
        .checked_add(fraction * unit / 10_u128.pow(18))?;
    (nanos <= Duration::MAX.as_nanos()).then(|| Duration::from_nanos_u128(nanos))
}

/// Formats a duration in a form that [`parse_duration`] reads back, such as `1h30m` or `1s500ms`.
#[must_use]
pub fn format_duration(duration: Duration) -> String {
    let mut rest = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
    if rest == 0 {
        return "0s".to_owned();
    }
    let mut out = String::new();
    for (name, factor) in [
        ("h", 3_600 * SECOND),
        ("m", 60 * SECOND),
        ("s", SECOND),
        ("ms", 1_000_000),
        ("us", 1_000),
        ("ns", 1),
    ] {
        if rest >= factor {
            out.push_str(&format!("{}{name}", rest / factor));
            rest %= factor;
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_read_and_print() {
        for (text, bytes) in [
            ("64MiB", 64 << 20),
            ("5MB", 5_000_000),
            ("1024", 1024),
            ("3 GiB", 3 << 30),
            ("7B", 7),
            ("2Gi", 2 << 30),
        ] {
            assert_eq!(text.parse::<ByteSize>().unwrap().0, bytes, "{text}");
        }
        for text in ["", "MiB", "-1", "5XB", "99999999999TiB"] {
            assert!(text.parse::<ByteSize>().is_err(), "{text}");
        }
        assert_eq!(ByteSize::mib(64).to_string(), "64MiB");
        assert_eq!(
            [1, 999, 1_000, 1_999_999_999].map(|it| ByteSize(it).format_approximately()),
            ["1 byte", "999 bytes", "1.0 kB", "1.9 GB"]
        );
    }

    #[test]
    fn durations_read_and_print() {
        for (text, nanos) in [
            ("30s", 30_000_000_000),
            ("1h30m", 5_400_000_000_000),
            ("1.5s", 1_500_000_000),
            ("14d", 1_209_600_000_000_000),
            ("10us", 10_000),
            ("10\u{3bc}s", 10_000),
            ("+5s", 5_000_000_000),
            ("0", 0),
            (".5s", 500_000_000),
            ("1.s", 1_000_000_000),
            ("31536000.000000001s", 31_536_000_000_000_001),
            ("0.9999999999999999999999s", 999_999_999),
        ] {
            assert_eq!(
                parse_duration(text).unwrap(),
                Duration::from_nanos(nanos),
                "{text}"
            );
        }
        for text in [
            "",
            "+",
            "s",
            "1",
            "1x",
            "-1s",
            "1h30",
            ".s",
            "1..5s",
            "99999999999999y",
        ] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
        assert_eq!(
            format_duration(Duration::from_millis(5_401_500)),
            "1h30m1s500ms"
        );
    }
}
