//! Removes the parts of span names and URL paths that differ from one request to the next.

use std::borrow::Cow;

use crate::truncation::reaches_limit;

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

/// Whether the name of a node is so long that it may be the start of an attribute's value.
#[must_use]
pub fn may_be_truncated_name(name: &str) -> bool {
    reaches_limit(name, MAX_NAME_BYTES)
}

/// Whether a name contains a UUID or a long hexadecimal number.
pub(super) fn has_random_id(name: &str) -> bool {
    words(name).any(|(_, word)| word.len() >= MIN_RANDOM_BYTES && is_hexadecimal(word))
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
}
