//! Durations as Go and Prometheus write them: `1h30m`, `1.5s`, `100ms`, `1d`.

use takt_model::format_fixed_point;

/// Parses an unsigned duration to nanoseconds. Returns `None` if the text is invalid or the result overflows.
#[must_use]
pub fn parse_duration(text: &str) -> Option<i64> {
    // Unlike a setting, a literal has no sign and always has a unit.
    if text == "0" || text.starts_with('+') {
        return None;
    }
    let duration = takt_model::parse_duration(text).ok()?;
    i64::try_from(duration.as_nanos()).ok()
}

/// Formats a duration as Go does: `1.5s`, `325.84424ms`, `2m0.25s`, `1h0m0s`, `0s`.
#[must_use]
pub fn format_duration(nanos: i64) -> String {
    let sign = if nanos < 0 { "-" } else { "" };
    let size = nanos.unsigned_abs();
    let text = match size {
        0 => return "0s".to_owned(),
        1..1_000 => format!("{size}ns"),
        1_000..1_000_000 => format!("{}µs", format_fixed_point(size.into(), 3, 0)),
        1_000_000..1_000_000_000 => format!("{}ms", format_fixed_point(size.into(), 6, 0)),
        _ => {
            let minutes = size / 60_000_000_000;
            let seconds = format!(
                "{}s",
                format_fixed_point((size % 60_000_000_000).into(), 9, 0)
            );
            match (minutes / 60, minutes % 60) {
                (0, 0) => seconds,
                (0, minutes) => format!("{minutes}m{seconds}"),
                (hours, minutes) => format!("{hours}h{minutes}m{seconds}"),
            }
        }
    };
    format!("{sign}{text}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    #[test]
    fn durations_of_both_worlds_are_read() {
        let s = SECOND;
        for (text, nanos) in [
            ("1h30m", 5_400 * s),
            ("1.5s", 3 * s / 2),
            ("100ms", s / 10),
            ("10us", 10_000),
            ("1µs", 1_000),
            ("5ns", 5),
            ("1d", 86_400 * s),
            ("1w2d", 9 * 86_400 * s),
            ("1y", 365 * 86_400 * s),
            (".5s", s / 2),
            ("1.000000001s", s + 1),
        ] {
            assert_eq!(parse_duration(text), Some(nanos), "{text}");
        }
        for text in ["", "0", "+5s", "5", "s", "1x", "1s2", ".s", "300y", "1..5s"] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }

    #[test]
    fn durations_are_written_as_go_writes_them() {
        for (nanos, text) in [
            (0, "0s"),
            (1, "1ns"),
            (1_500, "1.5µs"),
            (325_844_240, "325.84424ms"),
            (SECOND, "1s"),
            (120_250_000_000, "2m0.25s"),
            (3_600 * SECOND, "1h0m0s"),
            (-1_500_000_000, "-1.5s"),
            (i64::MIN, "-2562047h47m16.854775808s"),
        ] {
            assert_eq!(format_duration(nanos), text);
        }
    }
}
