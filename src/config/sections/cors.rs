//! `cors`: the web origins that may call a port from a browser. Keys use the OpenTelemetry Collector's names.

use http::HeaderName;
use takt_model::public_address;

use crate::config::fields::SectionReader;

#[derive(Debug, Clone)]
pub(crate) struct CorsConfig {
    /// Origin patterns. Each can contain one `*`, which matches any characters.
    pub(crate) allowed_origins: Vec<String>,
    /// Request headers that pages may set. `*` allows all headers.
    pub(crate) allowed_headers: Vec<HeaderName>,
    pub(crate) exposed_headers: Vec<HeaderName>,
    pub(crate) max_age_seconds: Option<u64>,
}

impl CorsConfig {
    /// Reads a `cors` section. Returns `None` if no origin is allowed, which is the default.
    pub(super) fn read(fields: &mut SectionReader<'_>, doc: &'static str) -> Option<Self> {
        fields.section("cors", doc, |fields| {
            let allowed_origins: Vec<String> = fields.value_or("allowed_origins", Vec::new(), "none", "Allowed origins, such as `https://shop.example.com` or `https://*.example.com`. `*` allows every origin. If you use `*` in `server.cors`, browsers send no cookies or client certificates.");
            let allowed_headers = read_header_names(fields, "allowed_headers", "Request headers that pages may set, such as `Authorization` and `X-Scope-OrgID`. `Accept`, `Accept-Language`, `Content-Language` and `Content-Type` are always allowed. `*` allows all headers.");
            let exposed_headers = read_header_names(fields, "exposed_headers", "Response headers that pages may read.");
            let max_age_seconds = fields.optional_value("max_age", "the browser default of 5", "Number of seconds for which a browser may cache a preflight response.");
            if exposed_headers.iter().any(|name| name == "*") {
                fields.reject_field("exposed_headers", "`*` is not supported, because browsers ignore it for requests with credentials; list the headers by name");
            }
            let invalid = allowed_origins.iter().filter(|origin| !is_origin(origin));
            let invalid: Vec<String> = invalid.map(|origin| format!("`{}`", public_address(origin))).collect();
            if !invalid.is_empty() {
                fields.reject_field("allowed_origins", format!("invalid origin {}: write the scheme, host and optional port with no path and at most one `*`, such as `https://shop.example.com`", invalid.join(", ")));
            }
            if allowed_origins.is_empty() {
                if !allowed_headers.is_empty() || !exposed_headers.is_empty() {
                    fields.reject_field("allowed_origins", "must list at least one origin when `allowed_headers` or `exposed_headers` is set");
                }
                return None;
            }
            Some(Self { allowed_origins, allowed_headers, exposed_headers, max_age_seconds })
        })
    }
}

fn read_header_names(
    fields: &mut SectionReader<'_>,
    name: &'static str,
    doc: &'static str,
) -> Vec<HeaderName> {
    let texts: Vec<String> = fields.value_or(name, Vec::new(), "none", doc);
    let mut headers = Vec::new();
    for text in &texts {
        match HeaderName::try_from(text) {
            Ok(header) => headers.push(header),
            Err(_) => {
                fields.reject_field(name, format!("`{text}` is not a valid HTTP header name"))
            }
        }
    }
    headers
}

fn is_origin(text: &str) -> bool {
    let has_host = |(scheme, host): (&str, &str)| {
        !scheme.is_empty() && !host.is_empty() && !host.contains('/')
    };
    text.matches('*').count() <= 1 && (text == "*" || text.split_once("://").is_some_and(has_host))
}
