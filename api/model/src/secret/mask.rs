//! Finds credentials in a message by their form.
//!
//! The types for secrets protect the values that Takt knows to be secret. A user can also put a
//! secret where a file or a name belongs, and the error then quotes it.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::MASK;

/// Each pattern has one group, which is the secret. No group can contain a quotation mark or half
/// of an escape sequence, so masked JSON stays valid.
const PATTERNS: [&str; 7] = [
    // A Takt token, even if it is truncated.
    r"(takt_[A-Za-z0-9_-]{32,})",
    // A JSON Web Token.
    r"(eyJ[A-Za-z0-9_-]{8,}\.[A-Za-z0-9_.-]{8,})",
    // The value of an `Authorization` header.
    r"(?i:bearer|basic) ([A-Za-z0-9._~+/=-]{20,})",
    // A private key, with plain or escaped line breaks.
    r"PRIVATE KEY-----((?:[A-Za-z0-9+/=\s]|\\+[nr]){20,})",
    // The password in a URL. A number before a slash is a port.
    r#"[a-z0-9]+://[^\s"\\`:/\[]*:([^\s"\\`/0-9][^\s"\\`]*|[^\s"\\`/]+)@"#,
    // A key in the place of a URL's user name.
    r#"https?://([^\s"\\`:/@]+)@"#,
    // A key in a URL's query.
    r#"(?i:[?&][a-z_-]*(?:token|key|secret|password|sig|signature)=)([^\s"\\`'&)]+)"#,
];

static CREDENTIAL: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&PATTERNS.join("|")).expect("the patterns are valid"));

/// Replaces tokens, private keys and the credentials in URLs with [`MASK`].
#[must_use]
pub fn mask_credentials(message: &str) -> Cow<'_, str> {
    CREDENTIAL.replace_all(message, |found: &Captures<'_>| {
        let mut groups = found.iter().flatten();
        match (groups.next(), groups.next()) {
            (Some(whole), Some(secret)) if !is_identifier(secret.as_str()) => {
                let before = &message[whole.start()..secret.start()];
                let after = &message[secret.end()..whole.end()];
                format!("{before}{MASK}{after}")
            }
            _ => found[0].to_owned(),
        }
    })
}

/// Whether `text` is the name of a metric or a module. These start like a token, but have no
/// capital letters.
fn is_identifier(text: &str) -> bool {
    text.starts_with("takt_") && !text.contains(|it: char| it.is_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_masked_in_text_and_in_json() {
        let token = format!("takt_{}", "aB3-".repeat(12));
        let body = "aB3+".repeat(8);
        let key = format!("PRIVATE KEY-----\n{body}\n{body}\n-----END");
        for (secret, masked) in [
            (token.as_str(), "<secret>"),
            (&token[..40], "<secret>"),
            ("eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0.c2ln", "<secret>"),
            ("Basic c2hvcDpodW50ZXIyaHVudGVyMg==", "Basic <secret>"),
            (key.as_str(), "PRIVATE KEY-----<secret>-----END"),
            ("redis://:1234@host:6379", "redis://:<secret>@host:6379"),
            ("s3://id:k/e@y@bucket/a", "s3://id:<secret>@bucket/a"),
            (
                "https://a@b.example:pw@c/",
                "https://a@b.example:<secret>@c/",
            ),
            ("https://key@host/", "https://<secret>@host/"),
            ("az://a?sv=1&sig=a%2B&se=2", "az://a?sv=1&sig=<secret>&se=2"),
        ] {
            let message = format!("cannot read `{secret}`");
            let expected = format!("cannot read `{masked}`");
            assert_eq!(mask_credentials(&message), expected);

            let json = serde_json::to_string(&message).unwrap();
            let parsed: String = serde_json::from_str(&mask_credentials(&json)).unwrap();
            assert_eq!(parsed, expected);
        }
    }

    #[test]
    fn other_text_is_unchanged() {
        for message in [
            "takt_distributor_truncated_attributes_total is 3",
            "the token starts with takt_aB3dE6g",
            "send `Authorization: Bearer TOKEN`, or use basic authentication",
            "token:ci@10.0.0.1 called http://[::1]:9000/a@b",
            "http://127.0.0.1:9000/traces/@control.json",
            "abfss://audit@takt.dfs.core.windows.net/events",
            "/api/search?q=%7B%7D&limit=20",
        ] {
            assert_eq!(mask_credentials(message), message);
        }
    }
}
