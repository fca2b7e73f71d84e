//! Recognises the kinds of value that the ready-made rules cover.
//!
//! Each detector returns ranges of the text that it was given. The ranges may overlap. To stay
//! linear, a scan of a candidate's surroundings must stop at the next candidate or at a fixed length.

pub(crate) mod bearer;
pub(crate) mod card;
mod email;

use std::ops::Range;

use takt_model::attribute_rules::SensitiveValue;

use crate::base64;
use crate::budget::Budget;
use crate::prefilter::Hints;
use crate::unescape::Unescaped;

/// Whether the detectors must search `text`, which belongs to the attribute `key`.
#[inline]
pub(crate) fn can_have_sensitive_value(key: &[u8], text: &[u8]) -> bool {
    let hints = Hints::find(text);
    hints.suggests_any()
        || bearer::is_token_key(key)
        || (hints.suggests_base64() && base64::find(text).next().is_some())
}

/// Calls `found` with the range in the original text of each value of this `kind`. For a value in
/// Base64, that is the range of the whole encoded text.
pub(crate) fn find_sensitive_values(
    kind: SensitiveValue,
    key: &[u8],
    source: &Unescaped<'_>,
    hints: Hints,
    budget: &Budget<'_>,
    found: &mut dyn FnMut(Range<usize>),
) {
    // In SQL's `LIKE '%4111…'`, the first two digits only look like an escape.
    if kind == SensitiveValue::Card && source.has_escapes() {
        let follows_percent = |range: &Range<usize>| source.original[..range.start].ends_with(b"%");
        card::find(source.original)
            .filter(follows_percent)
            .for_each(&mut *found);
    }

    let text = &*source.text;
    let mut found = |range| found(source.original_range(range));
    if hints.suggests_base64() {
        base64::find(text)
            .filter(|range| is_encoded_in(kind, &text[range.clone()], budget))
            .for_each(&mut found);
    }
    match kind {
        SensitiveValue::Email if hints.suggests(kind) => email::find(source).for_each(found),
        SensitiveValue::Card if hints.suggests(kind) => card::find(text).for_each(found),
        SensitiveValue::Bearer if hints.suggests(kind) || bearer::is_token_key(key) => {
            bearer::find(source, key).for_each(found);
        }
        _ => {}
    }
}

/// Whether the Base64 text `encoded` contains a value of this `kind`. Each level of nested Base64 is
/// a quarter shorter, so all levels together take linear time.
fn is_encoded_in(kind: SensitiveValue, encoded: &[u8], budget: &Budget<'_>) -> bool {
    if !budget.allocate(encoded.len()) {
        return false;
    }
    let mut decoded = Vec::with_capacity(encoded.len());
    decoded.extend(base64::decode(encoded));

    let source = Unescaped::new(&decoded, |bytes| budget.allocate(bytes));
    let hints = Hints::find(&source.text);
    let mut is_found = false;
    find_sensitive_values(kind, &[], &source, hints, budget, &mut |_| is_found = true);
    is_found
}

/// Returns the longest prefix of `text` whose bytes all satisfy `belongs`.
fn prefix_while(text: &[u8], belongs: impl Fn(&u8) -> bool) -> &[u8] {
    let length = text.iter().take_while(|byte| belongs(byte)).count();
    &text[..length]
}

/// Returns the longest suffix of `text` whose bytes all satisfy `belongs`.
fn suffix_while(text: &[u8], belongs: impl Fn(&u8) -> bool) -> &[u8] {
    let length = text.iter().rev().take_while(|byte| belongs(byte)).count();
    &text[text.len() - length..]
}

fn first_bytes(text: &[u8], count: usize) -> &[u8] {
    &text[..text.len().min(count)]
}

fn last_bytes(text: &[u8], count: usize) -> &[u8] {
    &text[text.len().saturating_sub(count)..]
}

/// Removes `word` from the start of `text`, ignoring case.
fn strip_leading_word<'a>(text: &'a [u8], word: &str) -> Option<&'a [u8]> {
    let (start, rest) = text.split_at_checked(word.len())?;
    start.eq_ignore_ascii_case(word.as_bytes()).then_some(rest)
}

/// Removes `word` from the end of `text`, ignoring case.
#[inline]
fn strip_trailing_word<'a>(text: &'a [u8], word: &str) -> Option<&'a [u8]> {
    let (rest, end) = text.split_at(text.len().checked_sub(word.len())?);
    end.eq_ignore_ascii_case(word.as_bytes()).then_some(rest)
}

/// Whether `word` is in `list`, which is separated by spaces. Ignores case.
fn is_one_of(word: &[u8], list: &str) -> bool {
    let mut known = list.as_bytes().split(|byte| *byte == b' ');
    known.any(|known| word.eq_ignore_ascii_case(known))
}
