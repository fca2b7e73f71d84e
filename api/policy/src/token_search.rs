//! Detects a Takt token in a header that is about to be sent to another service.
//!
//! The header may be malformed in any way, so the search does not parse it. It also finds a token
//! that is truncated, because the rest may be easy to guess.

use crate::secret::{SECRET_PREFIX, TokenSecret};

/// How many layers of Base64 are searched. A client may encode credentials that were encoded
/// already.
const MAX_ENCODINGS: usize = 2;
/// Number of characters of a token after its prefix.
const TOKEN_CHARS: usize = 49;
/// Minimum number of characters after the prefix for any text to count as a token.
const MIN_CHARS: usize = 40;
/// The minimum for text in mixed case. Shorter text may be a name, and leaves too much of a token
/// to guess.
const MIN_MIXED_CHARS: usize = 32;
/// The minimum for text in mixed case that stands where a password does. The first seven characters
/// are not secret.
const MIN_PASSWORD_CHARS: usize = 8;

/// Whether `text` contains a Takt token or a secret part of one, in plain text or in Base64.
#[must_use]
pub fn contains_token(text: &[u8]) -> bool {
    search(text, MAX_ENCODINGS)
}

fn search(text: &[u8], encodings: usize) -> bool {
    // A wrapped line or UTF-16 puts these bytes between the characters of a token.
    let is_filler = |byte: &u8| matches!(byte, b'\0' | b'\r' | b'\n');
    let joined = Vec::from_iter(text.iter().copied().filter(|byte| !is_filler(byte)));
    if has_prefixed_token(&joined) || has_token_without_prefix(&joined) {
        return true;
    }
    if encodings == 0 {
        return false;
    }
    // Other text may precede the Base64, so try each position within a group of four digits.
    let digits = Vec::from_iter(text.iter().copied().filter_map(base64_digit));
    (0..digits.len().min(4)).any(|start| search(&decode(&digits[start..]), encodings - 1))
}

fn has_prefixed_token(text: &[u8]) -> bool {
    let prefix = SECRET_PREFIX.as_bytes();
    let windows = text.windows(prefix.len()).enumerate();
    let mut prefixes = windows.filter(|(_, window)| window.eq_ignore_ascii_case(prefix));
    prefixes.any(|(at, _)| {
        let (before, candidate) = text.split_at(at);
        let rest = &candidate[prefix.len()..];
        let length = rest.iter().take_while(|it| is_token_byte(**it)).count();
        let (body, after) = rest.split_at(length);

        let is_mixed =
            body.iter().any(u8::is_ascii_uppercase) && body.iter().any(u8::is_ascii_lowercase);
        let continues_other_text = before
            .last()
            .is_some_and(|it| is_token_byte(*it) || *it == b'=');
        let is_password =
            candidate.starts_with(prefix) && !continues_other_text && after.trim_ascii().is_empty();
        let min_length = match (is_mixed, is_password) {
            (false, _) => MIN_CHARS,
            (true, false) => MIN_MIXED_CHARS,
            (true, true) => MIN_PASSWORD_CHARS,
        };
        length >= min_length
    })
}

/// Whether a word of `text` ends in a token whose prefix is missing or damaged. The checksum
/// identifies it.
fn has_token_without_prefix(text: &[u8]) -> bool {
    text.split(|it| !is_token_byte(*it)).any(|word| {
        word.last_chunk::<TOKEN_CHARS>().is_some_and(|body| {
            let token = format!("{SECRET_PREFIX}{}", String::from_utf8_lossy(body));
            TokenSecret::parse(&token).is_some()
        })
    })
}

fn is_token_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')
}

/// Returns the value of a digit in the standard or the URL-safe alphabet.
fn base64_digit(byte: u8) -> Option<u8> {
    match byte {
        b'A'..=b'Z' => Some(byte - b'A'),
        b'a'..=b'z' => Some(byte - b'a' + 26),
        b'0'..=b'9' => Some(byte - b'0' + 52),
        b'+' | b'-' => Some(62),
        b'/' | b'_' => Some(63),
        _ => None,
    }
}

/// Joins Base64 digits into bytes. Unlike a regular decoder, it accepts any number of digits.
fn decode(digits: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(digits.len());
    for group in digits.chunks(4) {
        for (pair, shift) in group.windows(2).zip([2_u32, 4, 6]) {
            bytes.push((pair[0] << shift) | (pair[1] >> (6 - shift)));
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};

    use super::*;

    /// Returns header values that carry `credentials`, most of them malformed.
    fn headers(credentials: &str) -> [String; 8] {
        let encoded = STANDARD.encode(credentials);
        let (start, end) = encoded.split_at(10);
        [
            format!("Bearer Bearer {credentials}"),
            format!("Basic {encoded}"),
            format!("basic  \"{encoded}===\""),
            format!("Basic {start} {end}"),
            format!("Token {}", URL_SAFE_NO_PAD.encode(credentials)),
            format!("Basic {}", STANDARD.encode(&encoded)),
            format!("theme=dark; login={encoded}"),
            encoded.clone(),
        ]
    }

    #[test]
    fn a_token_is_found_in_malformed_credentials() {
        let secret = TokenSecret::from_random_bytes([0x6b; 32]);
        let token = secret.reveal();
        for credentials in [
            token.to_owned(),
            format!("ops@shop.example:{token}"),
            format!("shop:{token}\n"),
            format!("{token}:"),
            format!("shop:{}\r\n{}", &token[..28], &token[28..]),
            token.chars().flat_map(|it| [it, '\0']).collect(),
            format!("shop:{}", &token[..token.len() - 3]),
            format!("shop:{}", &token[3..]),
            format!("shop:{}", token.to_uppercase()),
            "shop:takt_aB3dE6gH9jK".to_owned(),
        ] {
            for header in headers(&credentials) {
                assert!(contains_token(header.as_bytes()), "{header}");
            }
        }
    }

    #[test]
    fn names_that_start_like_a_token_are_not_tokens() {
        for credentials in [
            "ada:a long password",
            "takt_administrator:password",
            "ada:kontakt_Formular",
            "takt_SessionId=abc",
            "team=takt_ReadOnly",
            "_takt_oauth2_proxy_csrf_AbCdEfGh=abc",
            r#"{"scope":"takt_ReadOnly openid","dn":"CN=Takt_Operators,OU=IT"}"#,
            r#"{"groups":["takt_ReadOnlyUsers"]}"#,
        ] {
            for header in headers(credentials) {
                assert!(!contains_token(header.as_bytes()), "{header}");
            }
        }
    }
}
