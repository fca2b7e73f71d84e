//! Span names without the parts that vary.
//!
//! Tempo learns those from traffic (DRAIN). A rule that learns nothing gives the same name in every generator, from the first span on.

use std::borrow::Cow;

const PLACEHOLDER: &str = "<_>";
const UUID_BYTES: usize = 36;

/// With a placeholder for each UUID, and for each word that is a number or looks like an id.
pub(super) fn clustered(name: &str) -> Cow<'_, str> {
    let (mut clustered, mut copied, mut at) = (String::new(), 0, 0);
    while at < name.len() {
        let rest = &name.as_bytes()[at..];
        let word = rest
            .iter()
            .take_while(|it| it.is_ascii_alphanumeric())
            .count();
        let varies = match word {
            8 if begins_with_uuid(rest) => Some(UUID_BYTES),
            _ => is_id(&rest[..word]).then_some(word),
        };
        if let Some(length) = varies {
            clustered.extend([&name[copied..at], PLACEHOLDER]);
            copied = at + length;
        }
        at += varies.unwrap_or(word).max(1);
    }
    match copied {
        0 => Cow::Borrowed(name),
        _ => Cow::Owned(clustered + &name[copied..]),
    }
}

fn begins_with_uuid(text: &[u8]) -> bool {
    let fits = |(at, it): (usize, &u8)| match at {
        8 | 13 | 18 | 23 => *it == b'-',
        _ => it.is_ascii_hexdigit(),
    };
    text.get(..UUID_BYTES)
        .is_some_and(|it| it.iter().enumerate().all(fits))
}

/// Not `v2`, `oauth2` or `sha256`.
fn is_id(word: &[u8]) -> bool {
    let digits = word.iter().filter(|it| it.is_ascii_digit()).count();
    let is_hex = word.iter().all(u8::is_ascii_hexdigit);
    digits > 0 && (digits == word.len() || digits >= 4 || is_hex && word.len() >= 8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_go_and_words_stay() {
        for (name, expected) in [
            (
                "GET /api/v2/users/42/orders/7",
                "GET /api/v2/users/<_>/orders/<_>",
            ),
            (
                "job-f47ac10b-58cc-4372-a567-0e02b2c3d479:run",
                "job-<_>:run",
            ),
            ("größe 12 deadbeef0 ord_K81x29z", "größe <_> <_> ord_<_>"),
            ("oauth2.sha256 s3 facade", "oauth2.sha256 s3 facade"),
            ("7", "<_>"),
            ("", ""),
        ] {
            assert_eq!(clustered(name), expected);
        }
    }
}
