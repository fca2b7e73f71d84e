//! Recognises bearer tokens: after the word `Bearer`, and as the value of `access_token`.
//!
//! Both names also occur in error messages. Where the syntax shows that a credential follows, almost
//! any value is a token. Elsewhere, a token must not look like a word.

use std::ops::Range;

use super::{
    first_bytes, is_one_of, last_bytes, prefix_while, strip_leading_word, strip_trailing_word,
    suffix_while,
};
use crate::hash::leading_hash_len;
use crate::unescape::Unescaped;

/// Words that stand in the place of a token, and tell the reader why there is none.
const NON_TOKENS: &str = "absent auth authentication authorization base64 bearer credentials empty \
    expired false header hidden id_token invalid masked missing nil none null oauth2 present \
    redacted refresh_token required rfc6750 scheme string token tokens true undefined";

/// Types that programs print around a value, as in `Some("…")`.
const WRAPPERS: &str = "just ok optional secret secretstr secretstring some str string text";
const MAX_WRAPPERS: usize = 3;
/// Maximum length of the headers that follow the name of a multipart field.
const MAX_PART_HEADER_BYTES: usize = 256;

/// Minimum length of a token in prose.
const MIN_TOKEN_BYTES: usize = 6;
const MAX_WORD_BYTES: usize = 17;
/// Minimum length of a token that consists of three or more words, such as `my-secret-value`.
const MIN_PHRASE_BYTES: usize = 14;

/// Text that follows the name of a token.
struct Candidate {
    range: Range<usize>,
    context: Context,
}

/// How strongly the syntax around a candidate suggests a token.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Context {
    /// The syntax leaves room only for a credential.
    Credential,
    /// A word of a sentence could follow.
    Prose,
    /// A name or a placeholder such as `<your-access-token>` could follow.
    Name,
}

impl Candidate {
    fn with_context(self, context: Context) -> Self {
        Self { context, ..self }
    }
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
        return assigned_value(source, end)
            .or_else(|| paired_value(source, end))
            .or_else(|| multipart_value(source, end))
            .or_else(|| next_word(source, end));
    }

    // In prose, the name has a space.
    let name = text[..at].strip_suffix(b" ")?;
    strip_trailing_word(name, "bearer").or_else(|| strip_trailing_word(name, "access"))?;
    let candidate = assigned_value(source, end).or_else(|| next_word(source, end))?;
    match candidate.context {
        Context::Name => Some(candidate),
        _ => Some(candidate.with_context(Context::Prose)),
    }
}

/// Returns the candidate after the word `Bearer`, if that word is at `at`.
fn after_bearer(source: &Unescaped<'_>, key: &[u8], at: usize) -> Option<Candidate> {
    let text = &*source.text;
    let end = text.len() - strip_leading_word(&text[at..], "bearer")?.len();
    if ends_longer_word(text, at) {
        return None;
    }
    let Some(start) = next_word_start(text, end) else {
        let assigned = assigned_value(source, end).map(|it| it.with_context(Context::Prose));
        return assigned.or_else(|| websocket_protocol(source, at, end));
    };
    if is_challenge(&text[start..]) {
        return None;
    }
    let Some(candidate) = next_word(source, end) else {
        return Some(assigned_value(source, end)?.with_context(Context::Prose));
    };

    let punctuation = suffix_while(&text[..at], |byte| !byte.is_ascii_alphanumeric());
    let header = match &text[..at - punctuation.len()] {
        [] => key,
        before => before,
    };
    let is_header = strip_trailing_word(header, "authorization").is_some();
    let is_whole_value = at == 0 && candidate.range.end == text.len();
    let value = &text[candidate.range.clone()];
    let is_one_word = value.iter().all(u8::is_ascii_alphabetic);
    match candidate.context {
        Context::Prose if is_header || (is_whole_value && !is_one_word) => {
            Some(candidate.with_context(Context::Credential))
        }
        _ => Some(candidate),
    }
}

/// Whether the `bearer` at `at` ends a word such as `pallbearer`. Fewer letters before it can be the
/// length of a string in a binary format.
fn ends_longer_word(text: &[u8], at: usize) -> bool {
    let letters = suffix_while(last_bytes(&text[..at], 3), u8::is_ascii_alphabetic);
    let is_header = strip_trailing_word(&text[..at], "authorization").is_some();
    text[at] == b'b' && letters.len() == 3 && !is_header
}

/// Returns the candidate in a list of WebSocket protocols, where browsers have to put their token.
/// The word `bearer` is at `at..end`.
fn websocket_protocol(source: &Unescaped<'_>, at: usize, end: usize) -> Option<Candidate> {
    let text = &*source.text;
    let starts_list = at == 0 || strip_trailing_word(&text[..at], "protocol: ").is_some();
    if starts_list && text.get(end) == Some(&b',') {
        return Some(next_word(source, end + 1)?.with_context(Context::Name));
    }
    let token = strip_leading_word(&text[end..], ".authorization.k8s.io.")?;
    Some(Candidate {
        range: token_at(source, text.len() - token.len(), end)?,
        context: Context::Credential,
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

/// Returns the offset after the spaces at `at`, and after a quote. Forms write a space as `+`.
fn next_word_start(text: &[u8], at: usize) -> Option<usize> {
    let spaces = match text.get(at)? {
        b'+' => prefix_while(&text[at..], |byte| *byte == b'+').len(),
        _ if text[at..].starts_with("\u{a0}".as_bytes()) => 2,
        _ => count_spaces(&text[at..]),
    };
    (spaces > 0).then(|| skip_opening_quote(text, at + spaces))
}

/// Returns the candidate that follows the spaces at `at`.
fn next_word(source: &Unescaped<'_>, at: usize) -> Option<Candidate> {
    let start = next_word_start(&source.text, at)?;
    let (start, context) = match source.text.get(start)? {
        b'<' | b'{' | b'`' => (start + 1, Context::Name),
        _ => (start, Context::Prose),
    };
    let range = token_at(source, start, at)?;
    Some(Candidate { range, context })
}

/// Returns the value that is paired with the name that ends at `at`, as in `('name', 'x')` or
/// `{"name": "name", "value": "x"}`.
fn paired_value(source: &Unescaped<'_>, at: usize) -> Option<Candidate> {
    let text = &*source.text;
    let separator = skip_quote(text, at);
    let has_comma = text.get(separator) == Some(&b',');
    let next = skip_whitespace(text, separator + usize::from(has_comma));
    let start = skip_opening_quote(text, next);
    if next == separator {
        return None;
    }
    if let Some(rest) = strip_leading_word(&text[start..], "value") {
        return assigned_value(source, text.len() - rest.len());
    }

    let is_quoted_pair = has_comma && separator > at && start > next;
    is_quoted_pair.then_some(())?;
    Some(Candidate {
        range: token_at(source, start, separator)?,
        context: Context::Name,
    })
}

/// Returns the content of the multipart field whose quoted name ends at `at`.
fn multipart_value(source: &Unescaped<'_>, at: usize) -> Option<Candidate> {
    let text = &*source.text;
    let headers = first_bytes(&text[at..], MAX_PART_HEADER_BYTES);
    let mut lines = headers.split_inclusive(|byte| *byte == b'\n');
    let rest_of_name = lines.next().filter(|rest| rest.trim_ascii() == b"\"")?;

    let mut start = at + rest_of_name.len();
    for line in lines {
        start += line.len();
        if line.trim_ascii().is_empty() {
            return Some(Candidate {
                range: token_at(source, start, at)?,
                context: Context::Credential,
            });
        }
        strip_leading_word(line, "content-")?;
    }
    None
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

    let value = skip_whitespace(text, operator_end);
    let mut content = (0..MAX_WRAPPERS).fold(value, |at, _| skip_wrapper(text, at));
    if leading_hash_len(&text[content..]).is_some() {
        return None;
    }
    content += usize::from(text.get(content) == Some(&b'['));
    let start = skip_opening_quote(text, content);
    let is_parameter = text[operator] != b':' && start == operator + 1;
    Some(Candidate {
        range: token_at(source, start, operator)?,
        context: match is_parameter || start > content {
            true => Context::Credential,
            false => Context::Prose,
        },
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
            // A token can start like a bcrypt hash, but `$1` and `$TOKEN` are variables.
            _ if *at == start => matches!(text[start..], [b'$', b'0'..=b'9', _, b'$', ..]),
            b':' | b'!' | b'=' | b'$' | b'*' | b'%' | b'^' if next.is_ascii_alphanumeric() => true,
            // In a URL, this would start the fragment.
            b'#' if source.spelling(separator) == b" " => next.is_ascii_alphanumeric(),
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
    if candidate.context == Context::Credential && !starts_sentence {
        return true;
    }

    let mut parts = value.split(|byte| !byte.is_ascii_alphanumeric());
    let joiners = value.iter().filter(|byte| b"-_".contains(byte)).count();
    let is_phrase =
        candidate.context != Context::Name && joiners >= 2 && value.len() >= MIN_PHRASE_BYTES;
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

/// Skips an opening quote, with the prefix of a Python literal such as `b'…'`.
fn skip_opening_quote(text: &[u8], at: usize) -> usize {
    let has_prefix = match text[at..] {
        [b'b' | b'u', b'"' | b'\'', first, ..] => is_token_byte(first),
        _ => false,
    };
    skip_quote(text, at + usize::from(has_prefix))
}

fn skip_whitespace(text: &[u8], at: usize) -> usize {
    text.len() - text[at..].trim_ascii_start().len()
}

/// Skips the start of a wrapper, such as `Some(` or `Optional[`.
fn skip_wrapper(text: &[u8], at: usize) -> usize {
    let name = prefix_while(
        first_bytes(&text[at..], MAX_WORD_BYTES),
        u8::is_ascii_alphabetic,
    );
    match text.get(at + name.len()) {
        Some(b'(' | b'[') if is_one_of(name, WRAPPERS) => {
            skip_whitespace(text, at + name.len() + 1)
        }
        _ => at,
    }
}
