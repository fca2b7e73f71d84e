//! Types for credentials. They cannot be printed or serialized by accident.

use std::fmt;

use url::{Position, Url};

/// The text that is printed in place of a secret.
pub const MASK: &str = "<secret>";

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
}
