//! Removes the parts of span names, URL paths and stack traces that differ from one request to the
//! next.

use std::borrow::Cow;

/// The text that [`replace_ids`] puts in place of an ID.
pub const ID_PLACEHOLDER: &str = "{id}";
/// A regular expression that matches [`ID_PLACEHOLDER`] and every ID that it can replace.
pub const ID_PATTERN: &str = r"(?:\{id\}|[-0-9A-Za-z]*[0-9][-0-9A-Za-z]*)";

const UUID_BYTES: usize = 36;
/// Minimum number of digits for a number in a name to count as an ID, so that `HTTP 404` and `orders-12` are unchanged.
/// After `/`, `=`, `:` or `#`, a shorter number is an ID too.
const MIN_NUMBER_DIGITS: usize = 4;
const MIN_CODE_BYTES: usize = 8;
const MIN_RANDOM_BYTES: usize = 16;
const MAX_NAME_BYTES: usize = 256;
const MAX_FRAME_BYTES: usize = 160;
/// The names of functions in the runtimes of Java, .NET and Node.js start with one of these.
const RUNTIME_PREFIXES: [&str; 4] = ["java.", "jdk.", "System.", "node:"];

/// Replaces the numbers, UUIDs and other generated codes in a span name or a URL path with [`ID_PLACEHOLDER`].
#[must_use]
pub fn replace_ids(name: &str) -> Cow<'_, str> {
    let (mut replaced, mut copied) = (String::new(), 0);
    for (start, word) in words(name) {
        if is_id(word, name[..start].ends_with(['/', '=', ':', '#'])) {
            replaced.extend([&name[copied..start], ID_PLACEHOLDER]);
            copied = start + word.len();
        }
    }
    match copied {
        0 => Cow::Borrowed(name),
        _ => Cow::Owned(replaced + &name[copied..]),
    }
}

/// Limits the length of an attribute value that becomes part of a node's name.
pub(super) fn truncate_name(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_NAME_BYTES)]
}

/// Whether a name contains a UUID or a long hexadecimal number.
pub(super) fn has_random_id(name: &str) -> bool {
    words(name).any(|(_, word)| word.len() >= MIN_RANDOM_BYTES && is_hexadecimal(word))
}

/// Returns the innermost function of a stack trace that is not part of the language's runtime. It has no line number,
/// because that changes between versions. Understands the formats of Java, .NET, JavaScript and Python.
pub(super) fn top_frame(stack_trace: &str) -> Option<&str> {
    let lines = stack_trace.lines().map(str::trim);
    let calls = lines.clone().filter_map(|it| it.strip_prefix("at "));
    let mut functions = calls.filter(|it| !it.contains("(node:")).map(|call| {
        let name = call.split('(').next().unwrap_or_default().trim_end();
        // An anonymous function of JavaScript has only a file, a line and a column.
        match name.contains(':') {
            true => name.trim_end_matches(|it: char| it.is_ascii_digit() || it == ':'),
            false => name,
        }
    });
    let is_own = |name: &&str| !RUNTIME_PREFIXES.iter().any(|it| name.starts_with(it));
    // Python lists the innermost frame last.
    let in_python = || {
        let frame = lines.rev().find(|it| it.starts_with("File \""))?;
        Some(frame.rsplit_once(", in ")?.1)
    };
    let name = functions.find(is_own).or_else(in_python)?;
    Some(&name[..name.floor_char_boundary(MAX_FRAME_BYTES)]).filter(|it| !it.is_empty())
}

/// Splits `text` into words, and returns each with its byte offset. A word is a UUID or a sequence of ASCII letters and
/// digits.
fn words(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let start = end + text[end..].find(|it: char| it.is_ascii_alphanumeric())?;
        let rest = &text[start..];
        let length = uuid_length(rest)
            .or_else(|| rest.find(|it: char| !it.is_ascii_alphanumeric()))
            .unwrap_or(rest.len());
        end = start + length;
        Some((start, &rest[..length]))
    })
}

/// Returns the length of the UUID at the start of `text`, if there is one.
#[must_use]
pub fn uuid_length(text: &str) -> Option<usize> {
    let uuid = text.get(..UUID_BYTES)?;
    let is_uuid = is_hexadecimal(uuid) && uuid.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    is_uuid.then_some(UUID_BYTES)
}

fn is_hexadecimal(word: &str) -> bool {
    word.bytes().all(|it| it.is_ascii_hexdigit() || it == b'-')
}

fn is_id(word: &str, is_value: bool) -> bool {
    let digits = word.bytes().filter(u8::is_ascii_digit).count();
    if digits == word.len() {
        return is_value || digits >= MIN_NUMBER_DIGITS;
    }
    // Names such as `ListObjectsV2` have few digits among lower-case letters.
    let is_upper_case = !word.bytes().any(|it| it.is_ascii_lowercase());
    word.len() >= MIN_CODE_BYTES
        && digits > 0
        && (digits >= MIN_NUMBER_DIGITS || is_upper_case || is_hexadecimal(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_replaced_and_names_are_kept() {
        for (name, expected) in [
            ("GET /users/7/orders/1234", "GET /users/{id}/orders/{id}"),
            ("job 3f2b8c1e-9d4a-4b7e-8a6f-0c5d2e1b9a70 é", "job {id} é"),
            (
                "GET /product/OLJCESPC7Z?page=2",
                "GET /product/{id}?page={id}",
            ),
            ("load deadbeef01, order-20261231", "load {id}, order-{id}"),
        ] {
            assert_eq!(replace_ids(name), expected);
        }
        for name in [
            "",
            "HTTP 404",
            "orders-12 send",
            "S3.ListObjectsV2",
            "GET /v1beta1/oauth2",
            "chat gpt-4o",
        ] {
            assert_eq!(replace_ids(name), name);
        }
    }

    #[test]
    fn the_top_frame_is_the_innermost_function_of_the_application() {
        for (stack_trace, expected) in [
            (
                "java.lang.NullPointerException\n\tat java.base/java.util.Objects.requireNonNull(Objects.java:233)\n\tat shop.Card.charge(Card.java:77)",
                Some("shop.Card.charge"),
            ),
            (
                "Error\n    at charge (/app/card.js:7:3)\n    at main (/app/main.js:1:1)",
                Some("charge"),
            ),
            ("Error\n    at /app/card.js:7:3", Some("/app/card.js")),
            (
                "Error\n    at Object.openSync (node:fs:573:18)\n    at load (/app/card.js:7:3)",
                Some("load"),
            ),
            (
                "Traceback (most recent call last):\n  File \"a.py\", line 3, in main\n    charge()\n  File \"a.py\", line 1, in charge\nAssertionError",
                Some("charge"),
            ),
            ("goroutine 1 [running]:", None),
        ] {
            assert_eq!(top_frame(stack_trace), expected);
        }
    }
}
