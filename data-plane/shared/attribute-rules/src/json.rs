//! Follows the strings of JSON text, so that a replacement keeps it valid: a bare number needs
//! quotes, and a match must not include the quote that closes its string.
//!
//! The JSON may be truncated, embedded in other text, or nested in a string, so it is not parsed.
//! Each level of nesting spells its quotes differently (`"`, `\"`, `%22`), and it is enough to
//! follow those.

use std::ops::Range;

use crate::unescape::Unescaped;

const MAX_NUMBER_BYTES: usize = 64;
const MAX_NESTED_STRINGS: usize = 8;

/// A JSON number outside any string of its own level.
#[derive(Clone)]
pub(crate) struct BareNumber<'a> {
    /// The number's range in the original text.
    pub(crate) range: Range<usize>,
    /// The spelling of a quote at this level.
    pub(crate) quote: &'a [u8],
}

/// Reads a text from left to right, as far as the caller's matches require.
pub(crate) struct JsonCursor<'a> {
    source: &'a Unescaped<'a>,
    position: usize,
    has_seen_bracket: bool,
    /// The opening quotes of the strings around `position`.
    open_quotes: Vec<&'a [u8]>,
    /// The last quote, unless it opened a string.
    closing_quote: Option<&'a [u8]>,
}

impl<'a> JsonCursor<'a> {
    pub(crate) fn new(source: &'a Unescaped<'a>) -> Self {
        Self {
            source,
            position: 0,
            has_seen_bracket: false,
            open_quotes: Vec::new(),
            closing_quote: Some(b"\""),
        }
    }

    /// Returns the bare number that contains `range` of the original text, if there is one.
    pub(crate) fn bare_number_at(&mut self, range: Range<usize>) -> Option<BareNumber<'a>> {
        let text = &*self.source.text;
        let range = self.source.covering_range(range);
        let number = enclosing_number(text, range)?;

        let before = text[..number.start].trim_ascii_end();
        let follows_separator = match before {
            [key @ .., b':'] => key.trim_ascii_end().ends_with(b"\""),
            [.., b'[' | b','] => true,
            _ => false,
        };
        let after = text[number.end..].trim_ascii_start();
        if !follows_separator || !matches!(after.first(), None | Some(b',' | b']' | b'}')) {
            return None;
        }

        self.advance_to(number.start);
        Some(BareNumber {
            range: self.source.original_range(number),
            quote: self.closing_quote.filter(|_| self.has_seen_bracket)?,
        })
    }

    fn advance_to(&mut self, end: usize) {
        while self.position < end {
            match self.source.text[self.position] {
                b'[' | b'{' => self.has_seen_bracket = true,
                b'"' => self.pass_quote(quote_of_level(self.source.spelling(self.position))),
                _ => {}
            }
            self.position += 1;
        }
    }

    fn pass_quote(&mut self, quote: &'a [u8]) {
        let level = self.open_quotes.iter().position(|open| *open == quote);
        self.closing_quote = level.map(|_| quote);
        match level {
            Some(level) => self.open_quotes.truncate(level),
            None if self.open_quotes.len() < MAX_NESTED_STRINGS => self.open_quotes.push(quote),
            None => {}
        }
    }
}

/// The number of strings around each byte of a text. A closing quote is inside its string.
pub(crate) struct StringDepths<'a> {
    source: &'a Unescaped<'a>,
    /// The depth at each byte of the unescaped text, and at its end.
    depths: Vec<u8>,
}

impl<'a> StringDepths<'a> {
    pub(crate) fn new(source: &'a Unescaped<'a>) -> Self {
        let text = &*source.text;
        let mut cursor = JsonCursor::new(source);
        let mut depth = 0;
        let mut depths = Vec::with_capacity(text.len() + 1);
        for (at, byte) in text.iter().enumerate() {
            depths.push(depth);
            // A quote inside a word neither opens nor closes a string.
            if *byte == b'"' && !is_inside_word(text, at) {
                cursor.pass_quote(quote_of_level(source.spelling(at)));
                depth = u8::try_from(cursor.open_quotes.len()).expect("the nesting is limited");
            }
        }
        depths.push(depth);
        Self { source, depths }
    }

    pub(crate) fn depth_at(&self, at: usize) -> u8 {
        self.depths[at]
    }

    /// Returns the part of `range` that is inside the string around the offset `anchor`.
    pub(crate) fn clip_to_string(&self, range: Range<usize>, anchor: usize) -> Range<usize> {
        let is_outside = |at: usize| self.depths[at] < self.depths[anchor];
        let opening_quote = (range.start..anchor).rfind(|at| is_outside(*at));
        let closing_quote = (anchor..range.end).find(|at| is_outside(at + 1));
        opening_quote.map_or(range.start, |at| at + 1)..closing_quote.unwrap_or(range.end)
    }

    /// Returns the offsets of the escaped quotes that are content of the strings at `depth`.
    pub(crate) fn escaped_quotes_inside(&self, depth: u8) -> impl Iterator<Item = usize> {
        (0..self.source.text.len()).filter(move |at| {
            self.source.text[*at] == b'"'
                && self.source.spelling(*at) != b"\""
                && self.depths[*at].min(self.depths[at + 1]) >= depth
        })
    }
}

fn is_inside_word(text: &[u8], at: usize) -> bool {
    let neighbours = [text[..at].last(), text.get(at + 1)];
    neighbours
        .into_iter()
        .all(|byte| byte.is_some_and(u8::is_ascii_alphanumeric))
}

/// Extends `range` to a whole number, if it consists of a number's characters.
fn enclosing_number(text: &[u8], range: Range<usize>) -> Option<Range<usize>> {
    let is_part = |byte: &&u8| byte.is_ascii_digit() || b"-+.eE".contains(byte);
    let before = text[..range.start].iter().rev().take(MAX_NUMBER_BYTES);
    let start = range.start - before.take_while(is_part).count();

    let bytes = text[start..].iter().take(MAX_NUMBER_BYTES);
    let end = start + bytes.take_while(is_part).count();
    (end > start && end >= range.end).then_some(start..end)
}

/// Removes the backslashes before a quote that belong to the string's content. A quote has 0, 1, 3
/// or 7 backslashes of its own, depending on its level. If the quote is percent-encoded, so are they.
fn quote_of_level(spelling: &[u8]) -> &[u8] {
    let from_end = || spelling.iter().rev();
    let (width, characters) = match from_end().position(|byte| *byte == b'%') {
        _ if spelling.ends_with(b"\"") => {
            let backslashes = from_end().skip(1).take_while(|byte| **byte == b'\\');
            (1, 1 + backslashes.count())
        }
        Some(distance) => (distance + 1, spelling.len() / (distance + 1)),
        None => return spelling,
    };
    &spelling[spelling.len() - (width << characters.trailing_zeros())..]
}
