//! Recognises payment card numbers.
//!
//! One number in ten passes the Luhn check, so a card number also needs an issuer's prefix, one of
//! that issuer's lengths, and a usual grouping. It must not be part of a longer number or ID.

use std::ops::{Range, RangeInclusive};

use super::{
    first_bytes, is_one_of, last_bytes, prefix_while, strip_leading_word, strip_trailing_word,
    suffix_while,
};

const LENGTHS: RangeInclusive<usize> = 13..=19;
const MAX_GROUPS: usize = 5;
const MAX_SEPARATORS: usize = 3;
/// Maximum length of the word before or after a number that is inspected. It exceeds a trace ID.
const MAX_CONTEXT_BYTES: usize = 40;

/// The usual lengths of the groups of digits, with the longest numbers first.
const GROUPINGS: [&[usize]; 13] = [
    &[4, 4, 4, 4, 3],
    &[6, 13],
    &[4, 4, 4, 7],
    &[4, 4, 4, 4, 2],
    &[4, 4, 4, 4, 1],
    &[4, 4, 4, 4],
    &[4, 6, 5],
    &[4, 4, 4, 3],
    &[4, 6, 4],
    &[4, 4, 4, 2],
    &[4, 4, 4, 1],
    &[4, 3, 3, 3],
    &[4, 4, 5],
];

/// Finds the card numbers in `text`.
pub(crate) fn find(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let mut position = 0;
    std::iter::from_fn(move || {
        loop {
            let start = position + text[position..].iter().position(u8::is_ascii_digit)?;
            position = start + prefix_while(&text[start..], u8::is_ascii_digit).len();
            if position - start >= 4
                && matches!(text[start], b'2'..=b'6' | b'9')
                && let Some(end) = card_end(text, start)
            {
                return Some(start..end);
            }
        }
    })
}

/// Whether an integer is long enough for a card number.
pub(crate) fn can_be_card_number(number: i64) -> bool {
    number >= 1_000_000_000_000
}

/// Returns the end of the card number that starts at `start`, if there is one.
fn card_end(text: &[u8], start: usize) -> Option<usize> {
    let mut lengths = [0; MAX_GROUPS];
    let mut ends = [0; MAX_GROUPS];
    let mut position = start;
    for (length, end) in lengths.iter_mut().zip(&mut ends) {
        *length = prefix_while(&text[position..], u8::is_ascii_digit).len();
        *end = position + *length;
        position = *end + separator_len(&text[*end..]);
    }

    let ungrouped = LENGTHS.contains(&lengths[0]).then_some(ends[0]);
    let grouped = GROUPINGS
        .iter()
        .filter(|grouping| lengths.starts_with(grouping))
        .map(|grouping| ends[grouping.len() - 1]);
    ungrouped.into_iter().chain(grouped).find(|end| {
        let number = &text[start..*end];
        is_card_number(number)
            && can_precede_card(&text[..start], number)
            && can_follow_card(&text[*end..])
    })
}

/// Returns the length of the separator at the start of `text`, such as `-`, ` - ` or a no-break
/// space. Forms write a space as `+`.
fn separator_len(text: &[u8]) -> usize {
    if let [b'.' | b'_', ..] = text {
        return 1;
    }
    (0..MAX_SEPARATORS).fold(0, |length, _| match text[length..] {
        [b' ' | b'\t' | b'-' | b'+', ..] => length + 1,
        [0xc2, 0xa0, ..] => length + 2,
        [0xe2, 0x80, 0x87 | 0x89 | 0x90..=0x94 | 0xaf, ..] => length + 3,
        _ => length,
    })
}

/// Checks the prefix, length and check digit of `number`, which starts with at least four digits.
fn is_card_number(number: &[u8]) -> bool {
    let digits = number.iter().filter(|byte| byte.is_ascii_digit());
    let digits = digits.map(|digit| u32::from(digit - b'0'));
    let prefix = digits.clone().take(4).fold(0, |sum, it| 10 * sum + it);
    if !issuer_lengths(prefix).contains(&digits.clone().count()) {
        return false;
    }

    let weighted = digits.rev().enumerate().map(|(at, digit)| match at % 2 {
        0 => digit,
        _ => 2 * digit % 10 + digit / 5,
    });
    weighted.sum::<u32>() % 10 == 0
}

/// Returns the lengths of the card numbers that start with these four digits.
fn issuer_lengths(prefix: u32) -> &'static [usize] {
    match prefix {
        // Visa
        4000..=4999 => &[13, 16, 19],
        // Mastercard, Mir, RuPay, Elo, Verve and Troy
        2221..=2720
        | 5100..=5599
        | 2200..=2204
        | 5060..=5099
        | 6060..=6089
        | 6362..=6363
        | 9792 => &[16],
        // American Express
        3400..=3499 | 3700..=3799 => &[15],
        // Diners Club
        3000..=3059 | 3095 | 3600..=3699 | 3800..=3999 => &[14, 16],
        // JCB, Discover and UnionPay
        3528..=3589 | 6011 | 6440..=6599 | 6200..=6299 => &[16, 17, 18, 19],
        // Maestro
        5018 | 5020 | 5038 | 5893 | 6304 | 6759 | 6761..=6763 => &[16, 18, 19],
        _ => &[],
    }
}

/// Whether `number` can be a card number after the text `before`.
fn can_precede_card(before: &[u8], number: &[u8]) -> bool {
    match before {
        // A magnetic stripe starts with `%B`.
        [.., b'%', b'B'] => true,
        [.., last] if last.is_ascii_alphabetic() => {
            let word = suffix_while(
                last_bytes(before, MAX_CONTEXT_BYTES),
                u8::is_ascii_alphanumeric,
            );
            let ends_with = |label| strip_trailing_word(word, label).is_some();
            is_one_of(word, "amex cc no nr pan visa") || ends_with("card") || ends_with("number")
        }
        // The digits are a fraction, unless the point ends a word or a sentence.
        [rest @ .., b'.'] => !matches!(
            rest.last(),
            None | Some(b'0'..=b'9' | b' ' | b'-' | b'=' | b'(' | b'[' | b',')
        ),
        [rest @ .., b'-'] => {
            let is_sign = matches!(
                rest.trim_ascii_end().last(),
                None | Some(b':' | b'=' | b'(' | b'[' | b',')
            );
            // In a `traceparent`, a span ID follows the trace ID.
            let id = suffix_while(last_bytes(rest, MAX_CONTEXT_BYTES), u8::is_ascii_hexdigit);
            !is_sign && id.len() != 32
        }
        // A telephone number has at most 15 digits. After a word, the plus sign is a space.
        [rest @ .., b'+'] => {
            number.len() >= 15 || rest.last().is_some_and(u8::is_ascii_alphanumeric)
        }
        [.., b' '] => number.get(4) != Some(&b' ') || !is_inside_iban(before),
        _ => true,
    }
}

/// Whether `before` ends with the first groups of a bank account number, such as `DE89 3704 `.
fn is_inside_iban(before: &[u8]) -> bool {
    let is_code = |byte: &u8| byte.is_ascii_digit() || byte.is_ascii_uppercase();
    before
        .rchunks_exact(5)
        .take(4)
        .take_while(|group| group[4] == b' ' && group[..4].iter().all(is_code))
        .any(|group| {
            matches!(
                group,
                [b'A'..=b'Z', b'A'..=b'Z', b'0'..=b'9', b'0'..=b'9', _]
            )
        })
}

fn can_follow_card(after: &[u8]) -> bool {
    match after {
        // Some programs print every number with a decimal point.
        [b'.', b'0', rest @ ..] => !rest.first().is_some_and(u8::is_ascii_digit),
        [b'.', b'0'..=b'9', ..] => false,
        [b'D' | b'd', rest @ ..] => is_rest_of_track_2(rest),
        [first, ..] if first.is_ascii_alphabetic() => {
            let word = prefix_while(
                first_bytes(after, MAX_CONTEXT_BYTES),
                u8::is_ascii_alphanumeric,
            );
            let starts_with = |label| strip_leading_word(word, label).is_some();
            word == b"L" || ["exp", "cvv", "cvc"].into_iter().any(starts_with)
        }
        _ => true,
    }
}

/// Whether `text` starts with the expiry date (`YYMM`) and the service code, which follow the number
/// in track 2 of a magnetic stripe.
fn is_rest_of_track_2(text: &[u8]) -> bool {
    matches!(
        prefix_while(first_bytes(text, 7), u8::is_ascii_digit),
        [_, _, b'0', b'1'..=b'9', _, _, _] | [_, _, b'1', b'0'..=b'2', _, _, _]
    )
}
