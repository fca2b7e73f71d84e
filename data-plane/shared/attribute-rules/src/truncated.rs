//! Finds the stored values that ingestion has truncated, and masks their ends.
//!
//! Such a value can end with the start of an address, which no pattern or detector matches. A rule
//! that searches the value therefore also replaces its last word with [`MASKED_END`].

use std::collections::BTreeSet;

use takt_trace::truncation::{
    MAX_REPORTED_KEY_BYTES, MAX_TRUNCATED_KEYS, TRUNCATED_ATTRIBUTES, reaches_limit,
};
use takt_trace::walk::{AnyValue, array_items, parse_key_value, repeated_field};

/// Replaces the last word of a truncated value, and tells later redactions that it is gone.
pub(crate) const MASKED_END: &[u8] = b"[end masked]";

/// Maximum length of the masked word. No e-mail address is longer.
const MAX_WORD_BYTES: usize = 256;

/// The truncated strings of one encoded request, identified by their addresses in memory.
#[derive(Default)]
pub(crate) struct TruncatedValues(BTreeSet<usize>);

impl TruncatedValues {
    pub(crate) fn find(request: &[u8]) -> Self {
        let mut found = Self::default();
        for batch in repeated_field(request, 1) {
            for resource in repeated_field(batch, 1) {
                found.add_listed(repeated_field(resource, 1));
            }
            for scope_spans in repeated_field(batch, 2) {
                for scope in repeated_field(scope_spans, 1) {
                    found.add_listed(repeated_field(scope, 3));
                }
                // A span also lists the keys of its events and links.
                for span in repeated_field(scope_spans, 2) {
                    let of_events = repeated_field(span, 11).flat_map(|it| repeated_field(it, 3));
                    let of_links = repeated_field(span, 13).flat_map(|it| repeated_field(it, 4));
                    found.add_listed(repeated_field(span, 9).chain(of_events).chain(of_links));
                }
            }
        }
        found
    }

    /// Whether `text`, which is a slice of the request, is a truncated value.
    #[inline]
    pub(crate) fn contains(&self, text: &[u8]) -> bool {
        self.0.contains(&text.as_ptr().addr())
    }

    /// Adds the truncated values among the encoded attributes of a span, resource or scope.
    fn add_listed<'a>(&mut self, attributes: impl Iterator<Item = &'a [u8]>) {
        let attributes = Vec::from_iter(attributes.map(parse_key_value));
        let list = attributes
            .iter()
            .find(|it| it.0 == TRUNCATED_ATTRIBUTES.as_bytes());
        let Some(AnyValue::Array(list)) = list.and_then(|it| AnyValue::decode(it.1)) else {
            return;
        };

        for listed in array_items(list)
            .filter_map(as_string)
            .take(MAX_TRUNCATED_KEYS)
        {
            let with_key = attributes.iter().filter(|it| is_listed_as(it.0, listed));
            let strings = with_key.filter_map(|it| Some((it.0, as_string(it.1)?)));
            self.add_longest(&Vec::from_iter(strings));
        }
    }

    /// Adds the truncated values among the keys and strings of one entry in the list. Several events
    /// can have that key, and the key can be listed for its own length.
    fn add_longest(&mut self, strings: &[(&[u8], &[u8])]) {
        let lengths = strings.iter().map(|it| it.0.len().max(it.1.len()));
        let limit = lengths.max().unwrap_or_default();
        // A redaction changes the lengths, but marks the values.
        let is_marked = strings.iter().any(|it| it.1.ends_with(MASKED_END));

        for (_, text) in strings {
            let is_truncated = match is_marked {
                true => text.ends_with(MASKED_END),
                false => reaches_limit(text, limit),
            };
            if is_truncated {
                self.0.insert(text.as_ptr().addr());
            }
        }
    }
}

fn as_string(encoded: &[u8]) -> Option<&[u8]> {
    match AnyValue::decode(encoded)? {
        AnyValue::String(text) => Some(text),
        _ => None,
    }
}

/// The list has only the start of a long key.
fn is_listed_as(key: &[u8], listed: &[u8]) -> bool {
    let can_be_start = reaches_limit(listed, MAX_REPORTED_KEY_BYTES);
    key == listed || (can_be_start && key.starts_with(listed))
}

/// Returns `text` without its last word. Groups of digits, as in a card number, are one word.
pub(crate) fn without_last_word(text: &[u8]) -> &[u8] {
    let trimmed = text.trim_ascii_end();
    let mut start = trimmed.len();
    while start > 0 && trimmed.len() - start < MAX_WORD_BYTES {
        let is_in_word = match trimmed[..start] {
            [.., b'0'..=b'9', b' '] => trimmed.get(start).is_some_and(u8::is_ascii_digit),
            [.., last] => !last.is_ascii_whitespace(),
            [] => false,
        };
        if !is_in_word {
            break;
        }
        start -= 1;
    }

    let is_inside_character = |at: usize| text.get(at).is_some_and(|byte| byte & 0xc0 == 0x80);
    while start > 0 && is_inside_character(start) {
        start -= 1;
    }
    &text[..start]
}
