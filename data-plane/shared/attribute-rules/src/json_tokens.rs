//! Finds the parts of JSON text that a pattern's match may replace without making the text invalid.
//!
//! These are the content of each string, and each number, `true`, `false` and `null`. If the content
//! of a string is JSON text too, its own parts take its place.

use std::ops::Range;

use crate::budget::Budget;
use crate::json::BareNumber;

/// A quote in the most deeply nested JSON text that is recognised. Outer levels use its suffixes.
const QUOTE: &[u8] = br#"\\\\\\\""#;

/// A replaceable part of JSON text.
#[derive(Debug, Clone)]
pub(crate) struct Token {
    pub(crate) range: Range<usize>,
    /// Set if the token is not in a string of its own level, and so needs this quote to become one.
    pub(crate) quote: Option<&'static [u8]>,
}

impl Token {
    /// Returns the token with its quote, unless it is the content of a string.
    pub(crate) fn bare_literal(&self) -> Option<BareNumber<'static>> {
        Some(BareNumber {
            range: self.range.clone(),
            quote: self.quote?,
        })
    }
}

/// Returns the tokens of `text` in order, or `None` if it is not a JSON object or array, or if
/// `budget` runs out.
pub(crate) fn tokens(text: &[u8], budget: &Budget<'_>) -> Option<Vec<Token>> {
    tokens_at_level(text, 0, budget)
}

fn tokens_at_level(text: &[u8], level: u32, budget: &Budget<'_>) -> Option<Vec<Token>> {
    let quote = &QUOTE[QUOTE.len().checked_sub(1 << level)?..];
    if !matches!(text.trim_ascii(), [b'{' | b'[', .., b'}' | b']']) {
        return None;
    }

    let mut tokens = Vec::new();
    let mut add = |token| budget.push(&mut tokens, token).then_some(());
    let mut at = 0;
    while let Some(byte) = text.get(at) {
        if is_separator(*byte) {
            at += 1;
        } else if *byte == b'"' {
            let content = at + 1..closing_quote(text, at + 1)?;
            at = content.end + 1;
            match nested_tokens(text, content.clone(), level + 1, budget) {
                Some(nested) => nested.into_iter().try_for_each(&mut add)?,
                None => add(Token {
                    range: content,
                    quote: None,
                })?,
            }
        } else {
            let length = text[at..].iter().position(|byte| is_separator(*byte))?;
            let range = at..at + length;
            if !is_literal(&text[range.clone()]) {
                return None;
            }
            at = range.end;
            add(Token {
                range,
                quote: Some(quote),
            })?;
        }
    }
    Some(tokens)
}

fn is_separator(byte: u8) -> bool {
    byte.is_ascii_whitespace() || b"{}[]:,".contains(&byte)
}

fn is_literal(word: &[u8]) -> bool {
    let is_number_byte = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
    match word {
        b"true" | b"false" | b"null" => true,
        [b'-' | b'0'..=b'9', rest @ ..] => rest.iter().all(is_number_byte),
        _ => false,
    }
}

/// Returns the offset of the quote that closes the string whose content starts at `at`.
fn closing_quote(text: &[u8], mut at: usize) -> Option<usize> {
    loop {
        match text.get(at)? {
            b'"' => return Some(at),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
}

/// Returns the tokens of the JSON text in the string `content`, if that is what the string has.
fn nested_tokens(
    text: &[u8],
    content: Range<usize>,
    level: u32,
    budget: &Budget<'_>,
) -> Option<Vec<Token>> {
    if !matches!(text[content.clone()].trim_ascii(), [b'{' | b'[', ..]) {
        return None;
    }

    if !budget.allocate(content.len() * (1 + size_of::<usize>())) {
        return None;
    }

    let mut unescaped = Vec::with_capacity(content.len());
    let mut offsets = Vec::with_capacity(content.len() + 1);
    let mut at = content.start;
    while at < content.end {
        let (length, byte) = first_byte(&text[at..content.end])?;
        unescaped.push(byte);
        offsets.push(at);
        at += length;
    }
    offsets.push(content.end);

    let mut tokens = tokens_at_level(&unescaped, level, budget)?;
    for token in &mut tokens {
        token.range = offsets[token.range.start]..offsets[token.range.end];
    }
    Some(tokens)
}

/// Decodes the start of a string's content. Returns the length that it has read, and the byte.
/// Only ASCII matters for the structure, so any other escaped character becomes `?`.
fn first_byte(content: &[u8]) -> Option<(usize, u8)> {
    Some(match content {
        [b'\\', b'u', rest @ ..] => {
            let code = u16::from_str_radix(str::from_utf8(rest.get(..4)?).ok()?, 16).ok()?;
            (6, u8::try_from(code).unwrap_or(b'?'))
        }
        [b'\\', b'n' | b'r' | b't', ..] => (2, b' '),
        [b'\\', escaped, ..] => (2, *escaped),
        _ => (1, *content.first()?),
    })
}
