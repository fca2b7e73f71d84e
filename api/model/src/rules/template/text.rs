//! The template functions that convert text.

use std::net::IpAddr;

pub(super) fn capitalize_words(text: &str) -> String {
    let mut capitalized = String::new();
    for word in text.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_') {
        let mut characters = word.chars();
        capitalized.extend(characters.next().into_iter().flat_map(char::to_uppercase));
        capitalized.push_str(characters.as_str());
    }
    capitalized
}

pub(super) fn strip_port(address: &str) -> String {
    let (host, _) = split_port(address);
    host.to_owned()
}

/// Shortens a host name to its first part, and keeps the port. An IP address stays as it is.
pub(super) fn strip_domain(address: &str) -> String {
    let (host, port) = split_port(address);
    if host.parse::<IpAddr>().is_ok() {
        return address.to_owned();
    }
    let name = host.split_once('.').map_or(host, |(name, _)| name);
    match port {
        "" => name.to_owned(),
        _ if name.contains(':') => format!("[{name}]:{port}"),
        _ => format!("{name}:{port}"),
    }
}

/// Splits `host:port` or `[host]:port`. Any other text is a host with an empty port.
fn split_port(address: &str) -> (&str, &str) {
    let split = match address.strip_prefix('[') {
        Some(rest) => rest.split_once("]:"),
        None => address.split_once(':'),
    };
    split
        .filter(|(host, port)| !host.contains(['[', ']']) && !port.contains(['[', ']', ':']))
        .unwrap_or((address, ""))
}

pub(super) fn escape_url_query(text: &str) -> String {
    let encoded: String = url::form_urlencoded::byte_serialize(text.as_bytes()).collect();
    // Go differs from the encoding of forms in these two characters.
    encoded.replace('*', "%2A").replace("%7E", "~")
}

pub(super) fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&#34;")
        .replace('\'', "&#39;")
        .replace('\0', "\u{fffd}")
}
