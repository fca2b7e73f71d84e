//! Removes escapes from a text, and remembers where each character came from.
//!
//! Rules search the unescaped text but replace bytes of the original, so everything outside a match
//! keeps its spelling. The text need not be valid in any format: an incomplete escape stays as it is.

use std::borrow::Cow;
use std::ops::Range;

/// Maximum number of nested encodings, such as a URL in a URL in JSON.
const MAX_ROUNDS: usize = 4;

/// The memory for each byte of the original: its offset, and the texts of two rounds.
const MEMORY_PER_BYTE: usize = size_of::<u32>() + 2;

const HTML_ENTITIES: [(&[u8], char); 4] = [
    (b"&nbsp;", '\u{a0}'),
    (b"&quot;", '"'),
    (b"&apos;", '\''),
    (b"&commat;", '@'),
];

/// A text without percent-encoding, backslash escapes, HTML entities and full-width characters.
#[derive(Debug)]
pub(crate) struct Unescaped<'a> {
    pub(crate) original: &'a [u8],
    pub(crate) text: Cow<'a, [u8]>,
    /// The offset in `original` of each byte of `text`, and of its end. Empty if they are equal.
    offsets: Vec<u32>,
}

impl<'a> Unescaped<'a> {
    /// Removes the escapes of `original`, unless `may_allocate` denies the memory for that.
    pub(crate) fn new(original: &'a [u8], may_allocate: impl FnOnce(usize) -> bool) -> Self {
        let mut unescaped = Self {
            original,
            text: Cow::Borrowed(original),
            offsets: Vec::new(),
        };
        if next_escape(original, 0).is_none() || !may_allocate(MEMORY_PER_BYTE * original.len()) {
            return unescaped;
        }

        let end = u32::try_from(original.len()).expect("a request is smaller than 4 GiB");
        unescaped.offsets = (0..=end).collect();
        for _ in 0..MAX_ROUNDS {
            if !unescaped.remove_one_layer() {
                break;
            }
        }
        unescaped
    }

    pub(crate) fn has_escapes(&self) -> bool {
        !self.offsets.is_empty()
    }

    /// Converts a range of `text` to a range of `original`.
    pub(crate) fn original_range(&self, range: Range<usize>) -> Range<usize> {
        match self.has_escapes() {
            true => self.offsets[range.start] as usize..self.offsets[range.end] as usize,
            false => range,
        }
    }

    /// Returns the smallest range of `text` that covers a range of `original`.
    pub(crate) fn covering_range(&self, range: Range<usize>) -> Range<usize> {
        if !self.has_escapes() {
            return range;
        }
        let count_below = |end: usize| self.offsets.partition_point(|at| (*at as usize) < end);
        let first_offset = self.offsets[count_below(range.start + 1) - 1];
        count_below(first_offset as usize)..count_below(range.end)
    }

    /// Returns the original spelling of the ASCII character at offset `at` of `text`.
    pub(crate) fn spelling(&self, at: usize) -> &'a [u8] {
        &self.original[self.original_range(at..at + 1)]
    }

    /// Replaces each escape with its character. Returns whether there was any.
    fn remove_one_layer(&mut self) -> bool {
        let mut escape = next_escape(&self.text, 0);
        if escape.is_none() {
            return false;
        }

        // No character is longer than its escape, so the offsets can move down in place.
        let mut text = Vec::with_capacity(self.text.len());
        let mut copied = 0;
        while let Some((range, character)) = escape {
            self.offsets.copy_within(copied..range.start, text.len());
            text.extend_from_slice(&self.text[copied..range.start]);

            let offset = self.offsets[range.start];
            self.offsets[text.len()..][..character.len_utf8()].fill(offset);
            text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());

            copied = range.end;
            escape = next_escape(&self.text, copied);
        }
        self.offsets.copy_within(copied.., text.len());
        text.extend_from_slice(&self.text[copied..]);
        self.offsets.truncate(text.len() + 1);
        self.text = Cow::Owned(text);
        true
    }
}

fn next_escape(text: &[u8], from: usize) -> Option<(Range<usize>, char)> {
    (from..text.len()).find_map(|at| {
        let (length, character) = match text[at] {
            b'%' => percent_escape(&text[at..]),
            b'\\' => backslash_escape(&text[at..]),
            b'&' => html_entity(&text[at..]),
            0xef => full_width_character(&text[at..]),
            _ => None,
        }?;
        Some((at..at + length, character))
    })
}

/// Decodes the escapes of one UTF-8 character. Returns their length and the character.
fn percent_escape(text: &[u8]) -> Option<(usize, char)> {
    let mut bytes = [0; 4];
    let (escapes, _) = text.as_chunks::<3>();
    for (at, escape) in escapes.iter().take(bytes.len()).enumerate() {
        let byte = parse_number(escape.strip_prefix(b"%")?, 16)?;
        bytes[at] = u8::try_from(byte).ok()?;
        if let Ok(character) = str::from_utf8(&bytes[..=at]) {
            return Some((3 * (at + 1), character.chars().next()?));
        }
    }
    None
}

/// Decodes an escape of JSON or of a programming language. JSON inside JSON doubles the backslashes,
/// so any number of them counts as one.
fn backslash_escape(text: &[u8]) -> Option<(usize, char)> {
    let backslashes = text.iter().take_while(|byte| **byte == b'\\').count();
    let rest = &text[backslashes..];
    let escape = match rest.first() {
        Some(b'n') => Some((1, '\n')),
        Some(b'r') => Some((1, '\r')),
        Some(b't') => Some((1, '\t')),
        Some(b'b') => Some((1, '\u{8}')),
        Some(b'f') => Some((1, '\u{c}')),
        Some(byte @ (b'"' | b'\'' | b'/')) => Some((1, char::from(*byte))),
        // Regular expressions and search queries escape the punctuation of an address.
        Some(byte @ (b'@' | b'.' | b'+' | b'-')) => Some((1, char::from(*byte))),
        Some(b'u') => hex_character(rest, 4),
        Some(b'x') => hex_character(rest, 2),
        _ => None,
    };
    match escape {
        Some((length, character)) => Some((backslashes + length, character)),
        None => (backslashes > 1).then_some((backslashes, '\\')),
    }
}

/// Decodes the `digits` hex digits after the first byte of `text`. Half of a surrogate pair becomes
/// the replacement character.
fn hex_character(text: &[u8], digits: usize) -> Option<(usize, char)> {
    let code = parse_number(text.get(1..=digits)?, 16)?;
    let character = char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER);
    Some((1 + digits, character))
}

fn html_entity(text: &[u8]) -> Option<(usize, char)> {
    let Some(rest) = text.strip_prefix(b"&#") else {
        let mut entities = HTML_ENTITIES.into_iter();
        let (name, character) = entities.find(|(name, _)| text.starts_with(name))?;
        return Some((name.len(), character));
    };
    let length = rest.iter().take(8).position(|byte| *byte == b';')?;
    let code = match &rest[..length] {
        [b'x' | b'X', digits @ ..] => parse_number(digits, 16),
        digits => parse_number(digits, 10),
    };
    Some((length + 3, char::from_u32(code?)?))
}

/// Converts a full-width form, as East Asian keyboards type it, to ASCII.
fn full_width_character(text: &[u8]) -> Option<(usize, char)> {
    match *text {
        [0xef, 0xbc, last @ 0x81..=0xbf, ..] => Some((3, char::from(last - 0x60))),
        [0xef, 0xbd, last @ 0x80..=0x9e, ..] => Some((3, char::from(last - 0x20))),
        _ => None,
    }
}

fn parse_number(digits: &[u8], radix: u32) -> Option<u32> {
    let (first, rest) = digits.split_first()?;
    let value_of = |digit: &u8| char::from(*digit).to_digit(radix);
    rest.iter().try_fold(value_of(first)?, |number, digit| {
        Some(number * radix + value_of(digit)?)
    })
}
