//! Recognises the kinds of value that the ready-made rules cover.
//!
//! Each detector returns ranges of the text that it was given. The ranges may overlap. To stay
//! linear, a scan of a candidate's surroundings must stop at the next candidate or at a fixed length.

pub(crate) mod bearer;
pub(crate) mod card;
pub(crate) mod email;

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
