//! Types for credentials. They cannot be printed or serialized by accident.

mod headers;
mod mask;

use std::cmp::Reverse;
use std::fmt;

use percent_encoding::percent_decode_str;
use url::{Position, Url};

pub use headers::{is_secret_override, mask_override, unmask_override};
pub use mask::mask_credentials;

/// The text that is printed in place of a secret.
pub const MASK: &str = "<secret>";

/// Shorter text is not masked in a response, because it would match ordinary words.
const MIN_MASKED_BYTES: usize = 4;
/// A path segment or query value of at least this length counts as a secret on its own.
const MIN_KEY_BYTES: usize = 8;
/// URLs with these schemes name a container in the place of the user.
const AZURE_SCHEMES: [&str; 5] = ["abfs://", "abfss://", "adl://", "az://", "azure://"];

/// A password, key or token. Only [`Secret::reveal`] exposes it.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Returns the secret. Call this only to hand it to the service that it is meant for.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(MASK)
    }
}

/// A URL that may contain a credential, as a webhook's URL does.
///
/// `Display` and `Debug` show the scheme, host and port, and mask every other part that the URL
/// has. Only [`SecretUrl::reveal`] exposes those parts.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretUrl(Url);

impl SecretUrl {
    /// Returns the whole URL. Call this only to make a request, and remember that an HTTP client's
    /// error may quote the URL (see `reqwest::Error::without_url`).
    #[must_use]
    pub fn reveal(&self) -> &Url {
        &self.0
    }

    /// Returns the whole URL with `path`, which starts with `/`, appended to its own path.
    #[must_use]
    pub fn reveal_with_path(&self, path: &str) -> String {
        let base = self.0[..Position::AfterPath].trim_end_matches('/');
        let query = &self.0[Position::AfterPath..];
        format!("{base}{path}{query}")
    }

    /// Masks the credentials that `response` repeats from a request to this URL, as in
    /// `Cannot POST /hooks/KEY`. `authorization` is the request's `Authorization` header.
    #[must_use]
    pub fn mask_echoes(&self, response: &str, authorization: Option<&[u8]>) -> String {
        let url = &self.0;
        let authorization = String::from_utf8_lossy(authorization.unwrap_or_default());
        let mut secrets = vec![
            url.username(),
            url.password().unwrap_or_default(),
            url.path(),
            url.query().unwrap_or_default(),
            authorization.split_whitespace().next_back().unwrap_or(""),
        ];
        let words = url[Position::BeforePath..].split(['/', '?', '&', '=', '#']);
        secrets.extend(words.filter(|word| word.len() >= MIN_KEY_BYTES));

        // A server may decode the URL before it repeats it.
        let decoded: Vec<String> = secrets.iter().map(|text| percent_decode(text)).collect();
        secrets.extend(decoded.iter().map(String::as_str));
        mask_secrets(response, secrets)
    }
}

fn percent_decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Replaces each of `secrets` in `text` with [`MASK`]. Use it on text from another server, which
/// may repeat the credentials that it was sent.
#[must_use]
pub fn mask_secrets(text: &str, mut secrets: Vec<&str>) -> String {
    secrets.retain(|secret| secret.len() >= MIN_MASKED_BYTES);
    // One secret may contain another, so start with the longest.
    secrets.sort_by_key(|secret| Reverse(secret.len()));
    secrets
        .into_iter()
        .fold(text.to_owned(), |text, secret| text.replace(secret, MASK))
}

/// Removes the user name, password and query from `address`, which need not be a valid URL. Use it
/// before an address goes to a library that prints it and takes its credentials from elsewhere.
#[must_use]
pub fn public_address(address: &str) -> String {
    let scheme_length = address.find("://").map_or(0, |at| at + "://".len());
    let (scheme, rest) = address.split_at(scheme_length);
    let rest = match rest.rsplit_once('@') {
        Some((before, after)) if is_user_info(scheme, before) => after,
        _ => rest,
    };
    let rest = rest.split_once('?').map_or(rest, |(before, _)| before);
    format!("{scheme}{rest}")
}

/// Whether `text`, which stands between the scheme and an `@`, is a user name with an optional
/// password. Otherwise, it is an Azure container, or the `@` is part of the path or the query.
fn is_user_info(scheme: &str, text: &str) -> bool {
    let Some((user, password)) = text.split_once(':') else {
        return !text.contains(['/', '?']) && !AZURE_SCHEMES.contains(&scheme);
    };
    // A password may contain a slash, so only a number marks `host:port/path`.
    let port = password.split_once(['/', '?']).map(|(port, _)| port);
    let has_port = port.is_some_and(|port| port.parse::<u16>().is_ok());
    !user.contains(['/', '?', '[']) && !has_port
}

impl From<Url> for SecretUrl {
    fn from(url: Url) -> Self {
        Self(url)
    }
}

impl std::str::FromStr for SecretUrl {
    type Err = url::ParseError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

impl fmt::Display for SecretUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = &self.0;
        let rest = &url[Position::BeforePath..];

        // Without a scheme, `user:password@host` parses as a scheme and a path. With an unescaped
        // slash in the password, `https://user:12/34@host` parses as a host, a port and a path.
        if !url.has_host() {
            return f.write_str(MASK);
        }
        write!(f, "{}://", url.scheme())?;
        if rest.contains('@') {
            return f.write_str(MASK);
        }

        if !url.username().is_empty() || url.password().is_some() {
            write!(f, "{MASK}@")?;
        }
        f.write_str(&url[Position::BeforeHost..Position::AfterPort])?;
        match rest {
            "" | "/" => f.write_str(rest),
            _ => write!(f, "/{MASK}"),
        }
    }
}

impl fmt::Debug for SecretUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_masked_in_debug_output() {
        let secret = Secret::from("hunter2");
        assert_eq!(format!("{secret:?}"), "<secret>");
        assert_eq!(secret.reveal(), "hunter2");
    }

    #[test]
    fn a_secret_url_shows_only_its_scheme_host_and_port() {
        for (text, shown) in [
            ("http://a.example:9093/", "http://a.example:9093/"),
            ("https://[::1]:8/hooks/key", "https://[::1]:8/<secret>"),
            ("https://a.example/?key=1", "https://a.example/<secret>"),
            ("https://a.example/#key", "https://a.example/<secret>"),
            ("https://key@a.example/", "https://<secret>@a.example/"),
            ("https://:key@a.example/", "https://<secret>@a.example/"),
            ("https://user:12/34@a.example/", "https://<secret>"),
            ("user:key@a.example", "<secret>"),
        ] {
            let url: SecretUrl = text.parse().unwrap();
            assert_eq!(url.to_string(), shown);
            assert_eq!(format!("{url:?}"), shown);
            assert_eq!(url.reveal().as_str(), text);
        }
    }

    #[test]
    fn an_address_loses_its_credentials_and_nothing_else() {
        for (address, expected) in [
            ("https://user:key@host:9000/a", "https://host:9000/a"),
            ("https://key@host", "https://host"),
            ("s3://id:k/e@y@bucket/a", "s3://bucket/a"),
            ("https://host/account?sig=a:b@c", "https://host/account"),
            ("user:key@host:9092", "host:9092"),
        ] {
            assert_eq!(public_address(address), expected);
        }
        for address in [
            "abfss://audit@takt.dfs.core.windows.net/events",
            "s3://bucket/a:b@c",
            "http://host:9000/a@b",
            "http://[::1]:9000/a@b",
        ] {
            assert_eq!(public_address(address), address);
        }
    }

    #[test]
    fn a_path_is_appended_before_the_query() {
        for (base, expected) in [
            ("http://a.example", "http://a.example/v1/traces"),
            (
                "http://a.example/b/?k=1",
                "http://a.example/b/v1/traces?k=1",
            ),
        ] {
            let base: SecretUrl = base.parse().unwrap();
            assert_eq!(base.reveal_with_path("/v1/traces"), expected);
        }
    }

    #[test]
    fn a_key_that_a_response_repeats_decoded_is_masked() {
        let url: SecretUrl = "https://a.example/?sig=query%2Bkey%3D".parse().unwrap();
        assert_eq!(url.mask_echoes("bad query+key=", None), "bad <secret>");
    }

    #[test]
    fn credentials_that_a_response_repeats_are_masked() {
        let url: SecretUrl = "https://a.example/hooks/path-key?k=query-key"
            .parse()
            .unwrap();
        let authorization = "Bearer sesame".as_bytes();
        for (response, masked) in [
            ("Cannot POST /hooks/path-key", "Cannot POST <secret>"),
            ("no path-key or query-key", "no <secret> or <secret>"),
            ("Bearer sesame has expired", "Bearer <secret> has expired"),
            ("too many hooks", "too many hooks"),
        ] {
            assert_eq!(url.mask_echoes(response, Some(authorization)), masked);
        }
    }
}
