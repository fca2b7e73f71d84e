//! Recognises bearer tokens: after the word `Bearer`, and as the value of `access_token`.
//!
//! Both names also occur in error messages. Where the syntax shows that a credential follows, almost
//! any value is a token. Elsewhere, a token must not look like a word.

use std::ops::Range;

use super::{is_one_of, prefix_while, strip_leading_word, strip_trailing_word, suffix_while};
use crate::hash::leading_hash_len;
use crate::unescape::Unescaped;

/// Words that stand in the place of a token, and tell the reader why there is none.
const NON_TOKENS: &str = "absent auth authentication authorization base64 bearer credentials empty \
    expired false header hidden id_token invalid masked missing nil none null oauth2 present \
    redacted refresh_token required rfc6750 scheme string token tokens true undefined";

/// Minimum length of a token in prose.
const MIN_TOKEN_BYTES: usize = 6;
const MAX_WORD_BYTES: usize = 17;
/// Minimum length of a token that consists of three or more words, such as `my-secret-value`.
const MIN_PHRASE_BYTES: usize = 14;

/// Text that follows the name of a token.
struct Candidate {
    range: Range<usize>,
    /// Whether the syntax leaves room only for a credential.
    is_credential: bool,
}

/// Whether the whole value of the attribute `key` is a token.
#[inline]
pub(crate) fn is_token_key(key: &[u8]) -> bool {
    strip_trailing_word(key, "token").is_some_and(|rest| {
        let rest = match rest {
            [rest @ .., b'_' | b'-' | b'.'] => rest,
            _ => rest,
        };
        let ends_with = |word| strip_trailing_word(rest, word).is_some();
        ends_with("access") || ends_with("bearer")
    })
}

/// Whether `name` is that of a header or parameter whose value is or contains a token.
pub(crate) fn introduces_token(name: &[u8]) -> bool {
    is_token_key(name) || strip_trailing_word(name, "authorization").is_some()
}

/// Finds the tokens in `source.text`, which is the value of the attribute `key`.
pub(crate) fn find<'a>(
    source: &'a Unescaped<'_>,
    key: &'a [u8],
) -> impl Iterator<Item = Range<usize>> + 'a {
    let text = &*source.text;
    let whole_value = (is_token_key(key) && text != key).then(|| whole_value(text));

    let mut position = 0;
    let named = std::iter::from_fn(move || {
        while position < text.len() {
            let at = position;
            position += 1;
            let candidate = match text[at].to_ascii_lowercase() {
                b'b' => after_bearer(source, key, at),
                b't' => after_token_name(source, at),
                _ => None,
            };
            if let Some(candidate) = candidate {
                if is_token(text, &candidate) {
                    position = candidate.range.end;
                    return Some(candidate.range);
                }
                // A rejected candidate can contain another name. Skip a long one, to stay linear.
                if candidate.range.len() > 256 {
                    position = candidate.range.end;
                }
            }
        }
        None
    });
    whole_value.flatten().into_iter().chain(named)
}

fn whole_value(text: &[u8]) -> Option<Range<usize>> {
    let value = text.trim_ascii();
    let is_token = is_token_byte(*value.first()?)
        && !value.iter().any(u8::is_ascii_whitespace)
        && !is_one_of(value, NON_TOKENS);
    is_token.then_some(0..text.len())
}

/// Returns the candidate after `access_token` or `bearer_token`, if the word `token` is at `at`.
fn after_token_name(source: &Unescaped<'_>, at: usize) -> Option<Candidate> {
    let text = &*source.text;
    let end = text.len() - strip_leading_word(&text[at..], "token")?.len();
    if is_token_key(&text[..end]) {
        return assigned_value(source, end).or_else(|| next_word(source, end));
    }

    // In prose, the name has a space.
    let name = text[..at].strip_suffix(b" ")?;
    strip_trailing_word(name, "bearer").or_else(|| strip_trailing_word(name, "access"))?;
    let candidate = assigned_value(source, end).or_else(|| next_word(source, end))?;
    Some(Candidate {
        is_credential: false,
        ..candidate
    })
}

/// Returns the candidate after the word `Bearer`, if that word is at `at`.
fn after_bearer(source: &Unescaped<'_>, key: &[u8], at: usize) -> Option<Candidate> {
    let text = &*source.text;
    let end = text.len() - strip_leading_word(&text[at..], "bearer")?.len();
    let Some(Candidate { range, .. }) = next_word(source, end) else {
        let candidate = assigned_value(source, end)?;
        return Some(Candidate {
            is_credential: false,
            ..candidate
        });
    };
    if is_challenge(&text[range.start..]) {
        return None;
    }

    let punctuation = suffix_while(&text[..at], |byte| !byte.is_ascii_alphanumeric());
    let header = match &text[..at - punctuation.len()] {
        [] => key,
        before => before,
    };
    let is_header = strip_trailing_word(header, "authorization").is_some();
    let is_whole_value = at == 0 && range.end == text.len();
    let is_one_word = text[range.clone()].iter().all(u8::is_ascii_alphabetic);
    Some(Candidate {
        range,
        is_credential: is_header || (is_whole_value && !is_one_word),
    })
}

/// Whether `text` starts with a parameter of `WWW-Authenticate`, such as `realm="shop"`.
fn is_challenge(text: &[u8]) -> bool {
    let name = prefix_while(text, |byte| byte.is_ascii_alphabetic() || *byte == b'_');
    match &text[name.len()..] {
        _ if !name.split(|byte| *byte == b'_').all(is_word) => false,
        [b'=', b'"', next, ..] => !b",]}".contains(next),
        [b'=', next, ..] => next.is_ascii_alphanumeric(),
        _ => false,
    }
}

/// Returns the candidate that follows the spaces at `at`. Forms write a space as `+`.
fn next_word(source: &Unescaped<'_>, at: usize) -> Option<Candidate> {
    let text = &*source.text;
    let spaces = match text.get(at)? {
        b'+' => prefix_while(&text[at..], |byte| *byte == b'+').len(),
        _ if text[at..].starts_with("\u{a0}".as_bytes()) => 2,
        _ => count_spaces(&text[at..]),
    };
    if spaces == 0 {
        return None;
    }
    let start = skip_quote(text, at + spaces);
    Some(Candidate {
        range: token_at(source, start, at)?,
        is_credential: false,
    })
}

/// Returns the value that is assigned to the name that ends at `at`, as in `=x`, `": "x"`,
/// `' => 'x'` or XML's `>x`.
fn assigned_value(source: &Unescaped<'_>, at: usize) -> Option<Candidate> {
    let text = &*source.text;
    let mut operator = skip_quote(text, at);
    operator += usize::from(text.get(operator) == Some(&b']'));
    operator += count_spaces(&text[operator..]);
    let operator_end = match text[operator..] {
        [b'=', b'>', ..] => operator + 2,
        [b'=' | b':' | b'>', ..] => operator + 1,
        _ => return None,
    };

    let mut value = text.len() - text[operator_end..].trim_ascii_start().len();
    if leading_hash_len(&text[value..]).is_some() {
        return None;
    }
    value += usize::from(text.get(value) == Some(&b'['));
    let start = skip_quote(text, value);
    let is_parameter = text[operator] != b':' && start == operator + 1;
    Some(Candidate {
        range: token_at(source, start, operator)?,
        is_credential: is_parameter || start > value,
    })
}

/// Returns the run of token characters at `start`. `separator` is the offset of the space or
/// operator before it, whose spelling shows how the token is encoded.
fn token_at(source: &Unescaped<'_>, start: usize, separator: usize) -> Option<Range<usize>> {
    let text = &*source.text;
    let separator_width = source.spelling(separator).len();
    let belongs = |at: &usize| {
        let spelling = source.spelling(*at);
        let next = text.get(at + 1).copied().unwrap_or(b' ');
        match text[*at] {
            b'+' if text[separator] == b'+' => spelling.len() > separator_width,
            byte if is_token_byte(byte) => true,
            _ if *at == start => false,
            b':' | b'!' | b'=' | b'$' | b'*' | b'%' if next.is_ascii_alphanumeric() => true,
            // A query parameter escapes the characters that would otherwise end it.
            _ => {
                let is_escaped = spelling.starts_with(b"%") && spelling.len() > separator_width;
                text[separator] == b'=' && is_escaped && !spelling.ends_with(b"\"")
            }
        }
    };

    let mut end = start + (start..text.len()).take_while(belongs).count();
    // A final full stop ends the sentence.
    end -= suffix_while(&text[start..end], |byte| *byte == b'.').len();
    let padding = prefix_while(&text[end..], |byte| *byte == b'=').len();
    (end > start).then_some(start..end + padding)
}

fn is_token(text: &[u8], candidate: &Candidate) -> bool {
    let value = &text[candidate.range.clone()];
    if is_one_of(value, NON_TOKENS) || !value.iter().any(u8::is_ascii_alphanumeric) {
        return false;
    }

    let starts_sentence = value.iter().all(u8::is_ascii_lowercase)
        && matches!(text[candidate.range.end..], [b' ', b'a'..=b'z', ..]);
    if candidate.is_credential && !starts_sentence {
        return true;
    }

    let mut parts = value.split(|byte| !byte.is_ascii_alphanumeric());
    let joiners = value.iter().filter(|byte| b"-_".contains(byte)).count();
    let is_phrase = joiners >= 2 && value.len() >= MIN_PHRASE_BYTES;
    value.len() >= MIN_TOKEN_BYTES && (is_phrase || !parts.all(is_word))
}

/// Whether `text` looks like a word, a name in camel case, or a short number.
fn is_word(text: &[u8]) -> bool {
    if text.iter().all(u8::is_ascii_digit) {
        return text.len() <= 4;
    }
    if text.iter().all(u8::is_ascii_uppercase) {
        return text.len() <= MAX_WORD_BYTES;
    }

    let is_lowercase_word =
        |word: &[u8]| word.len() <= MAX_WORD_BYTES && word.iter().all(u8::is_ascii_lowercase);
    // After its capital, a word has two more letters, except for a few such as `At`, `Id` and `In`.
    let is_long_enough = |rest: &[u8]| rest.len() >= 2 || is_one_of(rest, "d f n o s t y");
    let mut words = text.split(u8::is_ascii_uppercase);
    words.next().is_some_and(is_lowercase_word)
        && words.all(|word| is_long_enough(word) && is_lowercase_word(word))
}

fn is_token_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~+/|".contains(&byte)
}

fn count_spaces(text: &[u8]) -> usize {
    prefix_while(text, |byte| matches!(byte, b' ' | b'\t')).len()
}

fn skip_quote(text: &[u8], at: usize) -> usize {
    at + usize::from(matches!(text.get(at), Some(b'"' | b'\'')))
}
