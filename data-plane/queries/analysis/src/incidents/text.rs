//! Formats the quantities in the sentences about an incident.

use takt_trace::services::ErrorDescription;

/// A sentence quotes this many bytes from each end of a long statement.
const QUOTED_BYTES: usize = 150;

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
    let error = ErrorDescription::parse(description);
    match (error.kind, error.message) {
        ("", "") => "unspecified".to_owned(),
        ("", _) => format!("\"{}\"", error_message(error)),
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

/// Returns the type, the message and the innermost frame of an error, as far as they are known.
pub(super) fn error_details(description: &str) -> String {
    let error = ErrorDescription::parse(description);
    let message = error_message(error);
    let known = [error.kind, message.as_str()].into_iter();
    let text = Vec::from_iter(known.filter(|it| !it.is_empty())).join(": ");
    match error.frames().next() {
        Some(frame) => format!("{text} at {frame}"),
        None => text,
    }
}

/// Returns the message of an error. A truncated one loses its last word.
pub(super) fn error_message(error: ErrorDescription<'_>) -> String {
    match error.may_have_truncated_message() {
        true => format!("{}…", error.message.trim_end_matches(is_in_word)),
        false => error.message.to_owned(),
    }
}

/// A shortened text has only whole words, because a redaction cannot recognize a part of a value.
/// The scripts without spaces have longer characters, each of which counts as a word.
fn is_in_word(character: char) -> bool {
    character.len_utf8() < 3 && !character.is_whitespace()
}

/// Returns a statement or an operation as code. A long statement loses its middle, because its
/// table and its conditions are at the end.
pub(super) fn code(text: &str) -> String {
    if text.len() <= 2 * QUOTED_BYTES {
        return format!("`{text}`");
    }
    let start = &text[..text.floor_char_boundary(QUOTED_BYTES)];
    let end = &text[text.ceil_char_boundary(text.len() - QUOTED_BYTES)..];
    let start = start.trim_end_matches(is_in_word);
    let end = end.trim_start_matches(is_in_word);
    format!("`{start}…{end}`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortened_text_has_no_part_of_a_word() {
        let words = "or ".repeat(48);
        let statement = format!("{words}ada.byron and ada.byron {words}");
        assert_eq!(code(&statement), format!("`{words}… {words}`"));

        let words = "no ".repeat(65);
        let description = format!("\n{words}ada.b");
        assert_eq!(error_name(&description), format!("\"{words}…\""));
        assert_eq!(error_details(&description), format!("{words}…"));
        assert_eq!(error_details("Error\nno ada"), "Error: no ada");
    }
}
