//! Finds the host in a URL or an address, so that credentials never become part of a name.
//!
//! Senders often leave `/`, `?`, `#` or `@` unescaped in a password. By RFC 3986, the user name of
//! such a URL is its host. An `@` is also common in paths and queries, so it ends the credentials
//! only if the text before it does not look like a host.

const AUTHORITY_ENDS: [char; 3] = ['/', '?', '#'];
/// The keys of a password in a connection string, in lower case.
const PASSWORD_KEYS: [&str; 2] = ["password=", "pwd="];

/// Returns a server's host without its port.
#[must_use]
pub fn host_without_port(server: &str) -> &str {
    match server.rsplit_once(':') {
        Some((host, _)) if !host.contains(':') || host.ends_with(']') => {
            host.trim_matches(['[', ']'])
        }
        _ => server,
    }
}

/// Returns the host and port of a URL, without credentials, and its path.
#[must_use]
pub fn url_parts(url: &str) -> Option<(&str, &str)> {
    let rest = skip_credentials(after_scheme(url)?)?;
    let host = authority(rest);
    let path = rest[host.len()..].split(['?', '#']).next()?;
    (!host.is_empty()).then_some((host, path))
}

/// Removes the credentials from a name or an address that is a URL, a connection string or
/// `user:password@host`. Returns any other text unchanged.
#[must_use]
pub fn without_credentials(text: &str) -> &str {
    let text = without_password_parameter(text);
    let Some((before, after)) = text.rsplit_once('@') else {
        return text;
    };
    match after_scheme(text).map(|rest| (rest, skip_credentials(rest))) {
        Some((rest, Some(stripped))) if stripped.len() == rest.len() => text,
        Some((_, stripped)) => stripped.unwrap_or_default(),
        None if before.contains(':') => after,
        None => text,
    }
}

/// Truncates a connection string that has a password to its first part, which usually names the
/// server.
fn without_password_parameter(text: &str) -> &str {
    let has_password = |text: &str| {
        let text = text.to_ascii_lowercase();
        PASSWORD_KEYS.iter().any(|key| text.contains(key))
    };
    if !text.contains('=') || !has_password(text) {
        return text;
    }
    let first = text.split([';', '?', ' ']).next();
    first.filter(|it| !has_password(it)).unwrap_or_default()
}

fn after_scheme(url: &str) -> Option<&str> {
    let (scheme, rest) = url.split_once("://")?;
    (!scheme.contains(AUTHORITY_ENDS)).then_some(rest)
}

fn authority(text: &str) -> &str {
    &text[..text.find(AUTHORITY_ENDS).unwrap_or(text.len())]
}

/// Returns the part of `rest`, a URL without its scheme, that starts with the host. Returns `None`
/// if it has no valid host, as when it was truncated within the password.
fn skip_credentials(rest: &str) -> Option<&str> {
    let first = authority(rest);
    let host_start = first.rfind('@').map_or(0, |at| at + 1);
    let host = &first[host_start..];
    let tail = &rest[first.len()..];

    if !is_host_and_port(host) {
        // Each segment is searched once, for its last `@`.
        let mut end = first.len();
        let candidates = tail.split_inclusive(AUTHORITY_ENDS).filter_map(|segment| {
            let start = end;
            end += segment.len();
            Some(&rest[start + segment.rfind('@')? + 1..])
        });
        let mut last = None;
        for candidate in candidates.filter(|it| is_host_and_port(authority(it))) {
            if authority(candidate).contains(['.', ':']) {
                return Some(candidate);
            }
            last = Some(candidate);
        }
        return last;
    }

    // `deploy:12/ab@pay.example/v1` and `deploy:a@b/c@pay.example` are valid URLs, but hardly meant
    // as such.
    let may_be_password =
        first.contains(':') && !host.contains(['.', '[']) && !host.starts_with("localhost");
    let segment = authority(tail.get(1..).unwrap_or_default());
    if may_be_password
        && let Some((before, real_host)) = segment.rsplit_once('@')
        && !before.is_empty()
        && !before.contains('=')
        && real_host.contains('.')
        && (host_start > 0 || tail[1 + segment.len()..].starts_with('/'))
    {
        return Some(&tail[before.len() + 2..]);
    }
    Some(&rest[host_start..])
}

/// Whether `text` can be a host with an optional port, or a list of them. `user:password` usually
/// cannot.
fn is_host_and_port(text: &str) -> bool {
    text.split(',').all(|address| {
        let Some((host, port)) = address.rsplit_once(':') else {
            return true;
        };
        let is_ipv6 = address.starts_with('[') || address.parse::<std::net::Ipv6Addr>().is_ok();
        is_ipv6 || port.parse::<u16>().is_ok() || (port.is_empty() && host.contains('.'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_follows_a_password_with_unescaped_characters() {
        for password in [
            "plain",
            "a/b",
            "a?b",
            "a#b",
            "a@b",
            "/ab",
            "ab/",
            "a/b/c?d",
            "a/b@c/d",
            "a@b/c",
            "12/ab",
            "12#ab",
            "123456/a/b",
            "a:b/c",
            "é/ü",
        ] {
            let url = format!("https://deploy:{password}@pay.example/v1/@me?to=a@b.example");
            let expected = Some(("pay.example", "/v1/@me"));
            assert_eq!(url_parts(&url), expected, "{url}");
        }
        assert_eq!(url_parts("redis://:a/b@cache/0"), Some(("cache", "/0")));
        assert_eq!(url_parts("https://deploy:hunter"), None);
    }

    #[test]
    fn an_at_sign_in_a_path_or_query_does_not_end_credentials() {
        for (host, path, query) in [
            ("npm.example", "/@scope/name", ""),
            ("npm:4873", "/@scope.js/name", ""),
            ("users:8080", "/users/ada@shop.example/orders", ""),
            ("users:8080", "/ada@shop.example", ""),
            ("users:8080", "", "?mail=ada@shop.example/"),
            ("cdn.example:8443", "/vue@3.4.0/vue.js", "#a@b"),
            ("[::1]:8080", "/a@b.example/", ""),
        ] {
            let url = format!("http://{host}{path}{query}");
            assert_eq!(url_parts(&url), Some((host, path)), "{url}");
            assert_eq!(without_credentials(&url), url);
        }
        assert_eq!(url_parts("/login?next=http://shop.example"), None);
    }

    #[test]
    fn names_lose_their_credentials() {
        for (name, expected) in [
            ("amqp://app:a/b@mq.example/orders", "mq.example/orders"),
            ("app:a/b@db:5432", "db:5432"),
            ("db:1433;user=app;Password=a@b", "db:1433"),
            ("Pwd=secret;Server=db", ""),
            ("celery@worker", "celery@worker"),
        ] {
            assert_eq!(without_credentials(name), expected);
        }
    }
}
