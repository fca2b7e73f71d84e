//! Tells apart calls that have the same span name, such as `GET` or `query`, but do different things.

use std::borrow::Cow;

use opentelemetry_proto::tonic::trace::v1::Span;
use takt_model::semconv;
use takt_trace::services::{ServiceName, replace_ids, url_parts, without_credentials};

use crate::span_tree::TimedSpan;
use crate::statement::statement_words;
use crate::value::string_attribute;

/// The receiver of a call, and the resource or statement that the call requests.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CallTarget<'a> {
    /// The service that received the call, or its host if the trace has no span of that service.
    peer: Option<ServiceName<'a>>,
    /// The route, or else the URL's path without its IDs.
    route: Option<Cow<'a, str>>,
    /// The words of a database statement, without its literals.
    statement: Vec<&'a str>,
}

impl<'a> CallTarget<'a> {
    /// Identifies the target of the span `call`. `callee` is that span's first child in another service, if it has one.
    pub(super) fn new(call: &'a Span, callee: Option<&TimedSpan<'a>>) -> Self {
        let attribute = |keys: &[&str]| {
            keys.iter()
                .find_map(|key| string_attribute(&call.attributes, key))
        };
        let (authority, path) = attribute(&semconv::URL).and_then(url_parts).unzip();
        let host =
            attribute(&semconv::SERVER_ADDRESS).or_else(|| attribute(&semconv::CALLED_SERVICE));
        let host = host.map(without_credentials).or(authority);
        // A server span is named after its route. One with parameters covers all of its URLs.
        let template = callee
            .map(|it| it.name)
            .filter(|name| ["/{", "/:", "/<"].iter().any(|it| name.contains(it)));
        let route = template.or_else(|| attribute(&semconv::URL_PATH)).or(path);
        let statement = attribute(&semconv::DB_STATEMENT).unwrap_or_default();
        let system = attribute(&semconv::DB_SYSTEM).unwrap_or_default();
        Self {
            peer: callee.map(TimedSpan::service_name).or_else(|| {
                host.map(|name| ServiceName {
                    name,
                    namespace: "",
                })
            }),
            route: route.and_then(|it| it.split('?').next()).map(replace_ids),
            statement: statement_words(statement, system),
        }
    }
}

#[cfg(test)]
mod tests {
    use takt_test_spans::prelude::*;

    use super::CallTarget;

    #[test]
    fn credentials_are_not_part_of_the_peer() {
        for (key, value) in [
            ("url.full", "https://deploy:made/up@pay.example/v1"),
            ("server.service.name", "deploy:made/up@pay.example"),
            ("server.address", "deploy:made/up@pay.example"),
        ] {
            let call = Span::default().with_attribute(key, value);
            let peer = CallTarget::new(&call, None).peer;
            assert_eq!(peer.map(|it| it.name), Some("pay.example"), "{key}");
        }
    }
}
