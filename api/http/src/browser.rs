//! Keeps third-party web pages away from a port that needs no credentials (ADR 44).
//!
//! A page can send requests to any address that its visitor can reach, and then the `Origin` header names the page.
//! With DNS rebinding it can also read the responses, and then the `Host` header names the page.

use std::net::IpAddr;
use std::sync::LazyLock;
use std::time::Duration;

use http::header::{ACCEPT_LANGUAGE, CONNECTION, HOST, ORIGIN, USER_AGENT};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Request};
use takt_kit::rate::Throttle;
use takt_kit::{ApiError, ErrorCode};

/// Endings of the names that public DNS does not serve. `.local` includes the `.cluster.local` of Kubernetes.
const INTERNAL_SUFFIXES: [&str; 5] = [".localhost", ".local", ".internal", ".svc", ".home.arpa"];
/// Maximum number of characters of a header that a message quotes.
const MAX_QUOTED_CHARS: usize = 300;

/// Limits the log messages about rejected requests, for all ports together.
static REJECTION_LOG: LazyLock<Throttle> =
    LazyLock::new(|| Throttle::once_per(Duration::from_secs(60)));

/// The host names and origins that browsers may use, in addition to addresses and internal names.
#[derive(Debug, Clone, Default)]
pub struct BrowserPolicy {
    /// Patterns for [`matches_pattern`], without a scheme or a port.
    pub allowed_hosts: Vec<String>,
    /// The port's CORS origins, as patterns for [`matches_pattern`].
    pub allowed_origins: Vec<String>,
}

impl BrowserPolicy {
    /// Checks the `Host` and `Origin` of a request, if a browser sent it.
    ///
    /// # Errors
    /// Fails if one of them is not allowed.
    pub fn check<B>(&self, request: &Request<B>) -> Result<(), ApiError> {
        let Some(violation) = self.find_violation(request) else {
            return Ok(());
        };
        let message = format!(
            "{violation} is not allowed for requests from a browser; if it is yours, add its host name to `server.allowed_hosts`, but a page that sends spans needs `receivers.otlp.http.cors` instead"
        );
        // Grafana does not show this response, so the operator needs the remedy in the log.
        if REJECTION_LOG.allow() {
            tracing::warn!(
                "rejected a request: {message}. Grafana forwards its users' browser headers, so the host name in a data source's URL must be allowed too. This message is logged at most once a minute"
            );
        }
        Err(ApiError::new(
            ErrorCode::Denied,
            "HOST_NOT_ALLOWED",
            message,
        ))
    }

    /// Describes the header that is not allowed, if there is one.
    fn find_violation<B>(&self, request: &Request<B>) -> Option<String> {
        let headers = request.headers();
        if !is_from_browser(headers) {
            return None;
        }
        let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
        // HTTP/2 has the host in the URI.
        let host = request.uri().authority().map(Authority::to_string);
        let host = host.or_else(|| headers.get(HOST).map(text))?;
        if let Some(origin) = headers.get(ORIGIN).map(text) {
            let page = origin.split_once("://").map_or("", |(_, page)| page);
            let is_same_origin = page.eq_ignore_ascii_case(&host);
            // CORS does not apply to a page that uses DNS rebinding, so `*` was not meant for it.
            let allows = |pattern: &String| {
                matches_pattern(pattern, origin.as_bytes()) && !(is_same_origin && pattern == "*")
            };
            if self.allowed_origins.iter().any(allows) {
                return None;
            }
            // Anyone can serve a page from a public address.
            if !is_same_origin && !self.allows(page, is_private) {
                return Some(format!("the origin `{}`", escape(&origin)));
            }
        }
        (!self.allows(&host, |_| true)).then(|| format!("the host `{}`", escape(&host)))
    }

    /// Whether `authority`, a host with an optional port, is internal, listed, or an address that passes the test.
    fn allows(&self, authority: &str, is_allowed_address: fn(IpAddr) -> bool) -> bool {
        let Ok(authority) = authority.parse::<Authority>() else {
            return false;
        };
        let name = authority.host().trim_end_matches('.').to_ascii_lowercase();
        let is_internal = match name.trim_matches(['[', ']']).parse() {
            Ok(address) => is_allowed_address(address),
            Err(_) => !name.contains('.') || INTERNAL_SUFFIXES.iter().any(|it| name.ends_with(it)),
        };
        let mut patterns = self.allowed_hosts.iter();
        is_internal || patterns.any(|it| matches_pattern(it, name.as_bytes()))
    }
}

/// Truncates a header's value, and escapes all but printable ASCII, so that it is safe to log.
fn escape(value: &str) -> String {
    let quoted = value.chars().take(MAX_QUOTED_CHARS);
    quoted.flat_map(char::escape_default).collect()
}

fn is_private(address: IpAddr) -> bool {
    address.is_loopback()
        || match address {
            IpAddr::V4(address) => address.is_private(),
            IpAddr::V6(address) => address.is_unique_local(),
        }
}

/// Without TLS, a browser's `GET` to the page's own host has neither `Origin` nor a `Sec-Fetch` header.
fn is_from_browser(headers: &HeaderMap) -> bool {
    let text = |name| {
        let value = headers.get(name).and_then(|it| it.to_str().ok());
        value.unwrap_or_default()
    };
    let agent = text(USER_AGENT);
    // Some browsers let a page replace `User-Agent`, but none lets it remove these two headers. A proxy such as
    // Grafana's removes `Connection`, and the `fetch` of Node.js adds `Sec-Fetch-Mode`.
    let has_browser_headers = headers.contains_key(ACCEPT_LANGUAGE)
        && text(CONNECTION).eq_ignore_ascii_case("keep-alive")
        && !headers.contains_key("sec-fetch-mode");
    headers.contains_key(ORIGIN)
        || has_browser_headers
        || (agent.starts_with("Mozilla/") && !agent.contains("PowerShell"))
}

/// Whether `text` matches `pattern`, ignoring case. The first `*` in the pattern matches any characters.
#[must_use]
pub fn matches_pattern(pattern: &str, text: &[u8]) -> bool {
    let Some((start, end)) = pattern.split_once('*') else {
        return text.eq_ignore_ascii_case(pattern.as_bytes());
    };
    text.len() >= start.len() + end.len()
        && text[..start.len()].eq_ignore_ascii_case(start.as_bytes())
        && text[text.len() - end.len()..].eq_ignore_ascii_case(end.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIREFOX: (&str, &str) = (
        "user-agent",
        "Mozilla/5.0 (X11) Gecko/20100101 Firefox/140.0",
    );

    fn is_accepted(origins: &[&str], host: &str, headers: &[(&str, &str)]) -> bool {
        let policy = BrowserPolicy {
            allowed_hosts: vec!["*.example.com".to_owned()],
            allowed_origins: origins.iter().map(|it| (*it).to_owned()).collect(),
        };
        let mut request = Request::builder().header(HOST, host);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        policy.check(&request.body(()).unwrap()).is_ok()
    }

    #[test]
    fn addresses_internal_names_and_listed_hosts_are_accepted() {
        for host in [
            "203.0.113.7:3200",
            "[::1]:3200",
            "localhost",
            "takt:3200",
            "takt.tracing.svc",
            "takt.tracing.svc.cluster.local.:3200",
            "host.docker.internal",
            "Takt.Example.com:443",
        ] {
            assert!(is_accepted(&[], host, &[FIREFOX]), "{host}");
        }
        for host in [
            "evil.test:3200",
            "127.0.0.1.evil.test",
            "localhost.evil.test",
            "takt.example.com.evil.test",
            "a b",
        ] {
            assert!(!is_accepted(&[], host, &[FIREFOX]), "{host}");
        }
    }

    #[test]
    fn only_browsers_are_checked() {
        let (language, reuse) = (("accept-language", "en"), ("connection", "keep-alive"));
        let check = |headers: &[(&str, &str)]| is_accepted(&[], "evil.test", headers);
        assert!(check(&[("user-agent", "python-requests/2.32"), reuse]));
        assert!(check(&[("user-agent", "Grafana/12.0"), language]));
        assert!(check(&[("user-agent", "Mozilla/5.0 PowerShell/7.5")]));
        assert!(check(&[("sec-fetch-mode", "cors"), language, reuse]));
        assert!(!check(&[("user-agent", "curl/8"), language, reuse]));
        assert!(!check(&[("origin", "http://evil.test")]));
    }

    /// A page can set every header that Grafana adds, so only the host name can admit Grafana.
    #[test]
    fn requests_that_grafana_forwards_need_an_allowed_host() {
        let headers = [
            FIREFOX,
            ("accept-language", "en"),
            ("x-grafana-org-id", "1"),
            ("x-grafana-referer", "http://grafana.test/explore"),
            ("x-forwarded-for", "192.0.2.7"),
        ];
        assert!(is_accepted(&[], "takt:3200", &headers));
        assert!(is_accepted(&[], "takt.example.com:3200", &headers));
        assert!(!is_accepted(&[], "evil.test:3200", &headers));
    }

    #[test]
    fn a_rejection_escapes_the_host_and_names_the_remedy() {
        let host = HeaderValue::from_bytes("evil.test\t\u{9b}2J".as_bytes()).unwrap();
        let request = Request::builder().header(HOST, host);
        let request = request.header(FIREFOX.0, FIREFOX.1).body(()).unwrap();
        let error = BrowserPolicy::default().check(&request).unwrap_err();
        assert!(error.message.contains(r"`evil.test\t\u{9b}2J`"), "{error}");
        assert!(error.message.contains("server.allowed_hosts"), "{error}");
    }

    #[test]
    fn an_origin_must_be_the_host_itself_or_internal_or_listed() {
        for (cors, host, origin, expected) in [
            ("", "203.0.113.7:3200", "http://203.0.113.7:3200", true),
            ("", "127.0.0.1:3200", "http://localhost:5173", true),
            ("", "127.0.0.1:3200", "https://takt.example.com", true),
            ("", "127.0.0.1:3200", "http://203.0.113.7", false),
            ("", "127.0.0.1:3200", "https://evil.test", false),
            ("", "127.0.0.1:3200", "null", false),
            ("https://*.test", "otlp.test", "https://shop.test", true),
            ("*", "otlp.test", "https://shop.test", true),
            ("*", "evil.test", "http://evil.test", false),
        ] {
            let accepted = is_accepted(&[cors], host, &[("origin", origin)]);
            assert_eq!(accepted, expected, "{cors} {host} {origin}");
        }
    }
}
