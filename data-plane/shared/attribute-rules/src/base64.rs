//! Finds text that is encoded in Base64, such as the claims of a JWT or the user in Basic
//! authentication. Both the standard and the URL alphabet are read, with or without padding.

use std::ops::Range;

/// Minimum length of the decoded text. Shorter words and IDs too often decode to text by chance.
const MIN_TEXT_BYTES: usize = 9;

/// Finds the words of `text` that start with encoded text. The ranges include their padding.
pub(crate) fn find(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let skip = |at: usize, belongs: fn(&u8) -> bool| {
        at + text[at..].iter().take_while(|byte| belongs(byte)).count()
    };
    let mut position = 0;
    std::iter::from_fn(move || {
        loop {
            let start = position
                + text[position..]
                    .iter()
                    .position(u8::is_ascii_alphanumeric)?;
            let text_bytes = decode(&text[start..]).count();
            if text_bytes >= MIN_TEXT_BYTES {
                let digits = (4 * text_bytes).div_ceil(3);
                let end = skip(start + digits, u8::is_ascii_alphanumeric);
                position = skip(end, |byte| *byte == b'=');
                return Some(start..position);
            }
            position = skip(start, u8::is_ascii_alphanumeric);
        }
    })
}

/// Decodes the start of `encoded`, as far as the result looks like UTF-8 text.
pub(crate) fn decode(encoded: &[u8]) -> impl Iterator<Item = u8> {
    let (mut bits, mut bit_count) = (0_u16, 0);
    let digits = encoded.iter().map_while(|digit| digit_value(*digit));
    let bytes = digits.filter_map(move |digit| {
        bits = bits << 6 | u16::from(digit);
        bit_count += 6;
        (bit_count >= 8).then(|| {
            bit_count -= 8;
            (bits >> bit_count).to_le_bytes()[0]
        })
    });

    let mut missing_continuations = 0;
    bytes.take_while(move |byte| {
        missing_continuations = match (missing_continuations, *byte) {
            (0, b' '..=b'~' | b'\t' | b'\n' | b'\r') => 0,
            (0, 0xc2..=0xf4) => byte.leading_ones() - 1,
            (1.., 0x80..=0xbf) => missing_continuations - 1,
            _ => return false,
        };
        true
    })
}

fn digit_value(digit: u8) -> Option<u8> {
    Some(match digit {
        b'A'..=b'Z' => digit - b'A',
        b'a'..=b'z' => digit - b'a' + 26,
        b'0'..=b'9' => digit - b'0' + 52,
        b'+' | b'-' => 62,
        b'/' | b'_' => 63,
        _ => return None,
    })
}
