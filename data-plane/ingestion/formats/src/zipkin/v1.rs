//! Converts Zipkin v1 spans to v2. In v1, annotations give the kind: `cs` and `cr` mark a client, `sr` and `ss` a
//! server, and `ms` and `mr` a producer and a consumer.
//!
//! A v1 span that describes both the client and the server of a call becomes two v2 spans. Each remaining annotation or
//! tag goes to the v2 span of the service that recorded it, or else to the first v2 span.

use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{Endpoint, Id, LenientString, ZipkinConverter, json};
use crate::Error;

/// For each span kind: its name, its start and end annotations, and the tag that has its remote endpoint.
const SIDES: [[&str; 4]; 4] = [
    ["CLIENT", "cs", "cr", "sa"],
    ["SERVER", "sr", "ss", "ca"],
    ["PRODUCER", "ms", "ws", "ma"],
    ["CONSUMER", "mr", "", "ma"],
];

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Span {
    pub(super) trace_id: Id<16>,
    pub(super) id: Id<8>,
    pub(super) parent_id: Option<Id<8>>,
    #[serde(deserialize_with = "json::lenient_string")]
    pub(super) name: Option<String>,
    #[serde(deserialize_with = "json::lenient_number")]
    pub(super) timestamp: Option<u64>,
    #[serde(deserialize_with = "json::lenient_number")]
    pub(super) duration: Option<u64>,
    pub(super) debug: Option<bool>,
    pub(super) annotations: Option<Vec<Annotation>>,
    pub(super) binary_annotations: Option<Vec<Tag>>,
    /// A field that only Zipkin v2 has. It is read to detect v2 spans, which would lose their service and tags if they
    /// were read as v1.
    pub(super) local_endpoint: Option<IgnoredAny>,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Annotation {
    #[serde(default, deserialize_with = "json::lenient_number")]
    pub(super) timestamp: u64,
    #[serde(deserialize_with = "json::lenient_string")]
    pub(super) value: String,
    pub(super) endpoint: Option<Endpoint>,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Tag {
    pub(super) key: String,
    pub(super) value: LenientString,
    /// The value, if Thrift has declared it as a number, a boolean or bytes.
    #[serde(skip)]
    pub(super) typed: Option<Any>,
    pub(super) endpoint: Option<Endpoint>,
}

impl Span {
    pub(super) fn add_to(mut self, reader: &mut ZipkinConverter<'_, '_>) -> Result<(), Error> {
        let mut annotations = self.annotations.take().unwrap_or_default();
        let mut tags = self.binary_annotations.take().unwrap_or_default();
        let mut sides: Vec<super::Span> = Vec::new();
        self.timestamp = self.timestamp.filter(|time| *time > 0);
        for [kind, begin, end, other] in SIDES {
            let mut take = |value: &str| {
                Some(
                    annotations.remove(
                        annotations
                            .iter()
                            .position(|it| it.value == value && !value.is_empty())?,
                    ),
                )
            };
            let begin = take(begin);
            // Clients also write `ws` (wire send), so it ends a producer span only if there is an `ms`.
            let end = (begin.is_some() || kind != "PRODUCER")
                .then(|| take(end))
                .flatten();
            if begin.is_some() || end.is_some() {
                let remote = tags
                    .iter()
                    .find(|it| it.is_address() && it.key == other)
                    .and_then(|it| it.endpoint.clone());
                let side = self.to_v2_span(begin, end, sides.is_empty());
                sides.push(super::Span {
                    kind: Some(kind.to_owned()),
                    remote_endpoint: remote,
                    // The side that started a span reports its timestamp, so a server span without one is shared.
                    shared: Some(
                        kind == "SERVER" && (!sides.is_empty() || self.timestamp.is_none()),
                    ),
                    ..side
                });
            }
        }
        if sides.is_empty() {
            let remote = tags
                .iter()
                .filter(|it| it.is_address())
                .find_map(|it| it.endpoint.clone());
            sides.push(super::Span {
                remote_endpoint: remote,
                ..self.to_v2_span(None, None, true)
            });
        }
        if let [only] = &mut sides[..]
            && only.local_endpoint.is_none()
        {
            only.local_endpoint = first_endpoint(&tags, &annotations);
        }
        for Annotation {
            timestamp,
            value,
            endpoint,
        } in annotations
        {
            let side = span_for_endpoint(&mut sides, endpoint.as_ref());
            side.annotations
                .get_or_insert_default()
                .push(super::Annotation { timestamp, value });
        }
        // An empty `lc` is only there to carry the endpoint of a local span.
        tags.retain(|it| !(it.is_address() || it.key == "lc" && it.value.0.as_deref() == Some("")));
        for tag in tags {
            let side = span_for_endpoint(&mut sides, tag.endpoint.as_ref());
            match tag.typed {
                Some(typed) => side.typed_tags.insert(tag.key.clone(), typed),
                None => side.typed_tags.remove(&tag.key),
            };
            side.tags.get_or_insert_default().insert(tag.key, tag.value);
        }
        sides.into_iter().try_for_each(|side| reader.add(side))
    }

    /// Creates the v2 span for one side of a call, such as the client, from that side's `begin` and `end` annotations.
    ///
    /// The v1 span's own timestamp and duration apply only if `is_first`, that is, to the first v2 span made from it.
    /// If both are set, they take precedence over the times of the annotations.
    fn to_v2_span(
        &self,
        begin: Option<Annotation>,
        end: Option<Annotation>,
        is_first: bool,
    ) -> super::Span {
        let [began, ended] =
            [&begin, &end].map(|it| it.as_ref().map(|it| it.timestamp).filter(|time| *time > 0));
        let between = began
            .zip(ended)
            .map(|(began, ended)| ended.saturating_sub(began));
        let own = |value: Option<u64>| value.filter(|value| is_first && *value > 0);
        let (timestamp, duration) = match (own(self.timestamp), own(self.duration)) {
            (Some(timestamp), Some(duration)) => (Some(timestamp), Some(duration)),
            (timestamp, duration) => (began.or(timestamp).or(ended), between.or(duration)),
        };
        super::Span {
            trace_id: self.trace_id.clone(),
            id: self.id.clone(),
            parent_id: self.parent_id.clone(),
            name: self.name.clone(),
            debug: self.debug,
            is_from_v1: true,
            timestamp,
            duration,
            local_endpoint: begin.into_iter().chain(end).find_map(|it| it.endpoint),
            ..super::Span::default()
        }
    }
}

impl Tag {
    fn is_address(&self) -> bool {
        ["sa", "ca", "ma"].contains(&self.key.as_str())
            && matches!(self.value.0.as_deref(), Some("true" | "1"))
    }
}

/// Returns the first endpoint that has recorded a tag or an annotation.
fn first_endpoint(tags: &[Tag], annotations: &[Annotation]) -> Option<Endpoint> {
    let of_tags = tags.iter().filter(|it| !it.is_address());
    let of_annotations = annotations.iter().map(|it| &it.endpoint);
    let mut endpoints = of_tags.map(|it| &it.endpoint).chain(of_annotations);
    endpoints.find_map(Option::clone)
}

fn span_for_endpoint<'a>(
    sides: &'a mut [super::Span],
    endpoint: Option<&Endpoint>,
) -> &'a mut super::Span {
    let service = endpoint.and_then(Endpoint::service);
    let at = sides
        .iter()
        .position(|side| side.local_endpoint.as_ref().and_then(Endpoint::service) == service);
    &mut sides[at.unwrap_or_default()]
}
