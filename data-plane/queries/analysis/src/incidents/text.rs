//! Formats the quantities in the sentences about an incident.

/// Formats a number with at least two significant digits, unless it is below 0.01.
pub(super) fn number(value: f64) -> String {
    let text = match value {
        9.95.. => return format!("{value:.0}"),
        0.995.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    };
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

pub(super) fn percent(fraction: f64) -> String {
    format!("{} %", number(100.0 * fraction))
}

pub(super) fn duration(seconds: f64) -> String {
    match seconds {
        120.0.. => format!("{} min", number(seconds / 60.0)),
        0.9995.. => format!("{} s", number(seconds)),
        _ => format!("{} ms", number(seconds * 1000.0)),
    }
}

/// Returns the type in the description of an error, or else its message in quotes.
pub(super) fn error_name(description: &str) -> String {
    match description.split_once('\n').unwrap_or_default() {
        ("", "") => "unspecified".to_owned(),
        ("", message) => format!("\"{message}\""),
        (kind, _) => {
            // `TimeoutException` needs no package, but `Error` does.
            let class = kind
                .rsplit('.')
                .next()
                .filter(|it| it.matches(char::is_uppercase).count() > 1);
            class.unwrap_or(kind).to_owned()
        }
    }
}
