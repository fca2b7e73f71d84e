//! The texts that replace masked and hashed values.
//!
//! Spans can pass through rules twice, as in a redaction. Patterns must then leave these texts alone.

use std::ops::Range;

use takt_model::attribute_rules::SensitiveValue;

use crate::hash::{is_truncated_hash, leading_hash_len};

/// Length of the longest placeholder, which is a hash.
const MAX_BYTES: usize = 27;

/// Returns the replacement for a masked value of this kind.
pub(crate) fn mask(kind: Option<SensitiveValue>) -> &'static [u8] {
    match kind {
        Some(SensitiveValue::Email) => b"[email]",
        Some(SensitiveValue::Bearer) => b"[token]",
        Some(SensitiveValue::Card) => b"[card]",
        None => b"[masked]",
    }
}

/// Whether `range` is a part of a placeholder in `text`, but not all of it.
pub(crate) fn is_part_of_one(text: &[u8], range: &Range<usize>) -> bool {
    overlapping(text, range.start..range.start + 1)
        .any(|placeholder| range.end <= placeholder.end && placeholder != *range)
}

/// Calls `found` with the parts of `range` that are outside all placeholders in `text`.
pub(crate) fn for_each_part_outside(
    text: &[u8],
    range: Range<usize>,
    mut found: impl FnMut(Range<usize>),
) {
    let mut start = range.start;
    for placeholder in overlapping(text, range.clone()) {
        if start < placeholder.start {
            found(start..placeholder.start);
        }
        start = placeholder.end;
    }
    if start < range.end {
        found(start..range.end);
    }
}

fn overlapping(text: &[u8], range: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    (range.start.saturating_sub(MAX_BYTES)..range.end)
        .filter(|at| text[*at] == b'[')
        .filter_map(|at| Some(at..at + leading_len(&text[at..])?))
        .filter(move |placeholder| placeholder.end > range.start)
}

/// Returns the length of the placeholder with which `text` starts, if it starts with one. Truncation
/// can leave only the start of a placeholder at the end of the text.
fn leading_len(text: &[u8]) -> Option<usize> {
    if is_truncated_hash(text) {
        return Some(text.len());
    }
    let kinds = SensitiveValue::ALL.map(Some).into_iter().chain([None]);
    let found = kinds
        .map(mask)
        .find(|mask| text.starts_with(mask) || mask.starts_with(text));
    let length = found.map(|mask| mask.len().min(text.len()));
    length.or_else(|| leading_hash_len(text))
}
