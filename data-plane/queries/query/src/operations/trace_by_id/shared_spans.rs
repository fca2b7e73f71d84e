//! Makes span IDs unique in Zipkin traces, where a client span and its server span may share one ID.

use std::collections::{HashMap, HashSet};

use opentelemetry_proto::tonic::trace::v1::Span;
use prost::DecodeError;
use takt_model::SpanId;
use takt_trace::{SpanKind, lossless};
use takt_wire::tempopb::Trace;

/// Whether a server span shares its ID with a client span.
pub(super) fn has_zipkin_shared_ids(spans: &HashSet<(SpanId, u8)>) -> bool {
    spans
        .iter()
        .any(|(id, kind)| *kind == SpanKind::SERVER.0 && spans.contains(&(*id, SpanKind::CLIENT.0)))
}

/// Gives a new ID (the smallest unused number) to each server span that shares its ID with a client span. The server span
/// becomes the client span's child, and the parent of the shared ID's children.
pub(super) fn assign_unique_ids(proto: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let mut trace: Trace = lossless::decode(proto)?;
    let clients: HashSet<Vec<u8>> = spans_mut(&mut trace)
        .filter(|span| has_kind(span, SpanKind::CLIENT))
        .map(|span| span.span_id.clone())
        .collect();
    let mut used: HashSet<Vec<u8>> = spans_mut(&mut trace)
        .map(|span| span.span_id.clone())
        .collect();
    let mut moved = HashMap::<Vec<u8>, Vec<u8>>::new();
    let (mut renamed, mut next) = (HashSet::new(), 1_u64);
    for span in spans_mut(&mut trace)
        .filter(|span| has_kind(span, SpanKind::SERVER) && clients.contains(&span.span_id))
    {
        while !used.insert(next.to_be_bytes().to_vec()) {
            next += 1;
        }
        let shared = std::mem::replace(&mut span.span_id, next.to_be_bytes().to_vec());
        moved.insert(shared.clone(), span.span_id.clone());
        renamed.insert(span.span_id.clone());
        span.parent_span_id = shared;
    }
    for span in spans_mut(&mut trace) {
        if let Some(server) = moved.get(&span.parent_span_id)
            && !renamed.contains(&span.span_id)
        {
            span.parent_span_id.clone_from(server);
        }
    }
    Ok(lossless::encode(&trace))
}

fn spans_mut(trace: &mut Trace) -> impl Iterator<Item = &mut Span> {
    trace
        .resource_spans
        .iter_mut()
        .flat_map(|resource| &mut resource.scope_spans)
        .flat_map(|scope| &mut scope.spans)
}

fn has_kind(span: &Span, kind: SpanKind) -> bool {
    span.kind == i32::from(kind.0)
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use takt_test_spans::{SpanExt as _, resource, span};

    use super::*;

    fn span_of_kind(id: u64, parent: u64, kind: SpanKind) -> Span {
        Span {
            kind: kind.0.into(),
            ..span(1, id).child_of(parent)
        }
    }

    fn number(id: &[u8]) -> u64 {
        id.try_into().map_or(0, u64::from_be_bytes)
    }

    /// Returns the ID and the parent ID of each span after `assign_unique_ids`.
    fn told_apart(all: Vec<Span>) -> Vec<(u64, u64)> {
        let trace = Trace {
            resource_spans: vec![resource(all)],
        };
        let mut told = Trace::decode(
            assign_unique_ids(&trace.encode_to_vec())
                .unwrap()
                .as_slice(),
        )
        .unwrap();
        spans_mut(&mut told)
            .map(|span| (number(&span.span_id), number(&span.parent_span_id)))
            .collect()
    }

    #[test]
    fn the_server_span_gets_an_id_of_its_own_and_keeps_its_children() {
        let all = vec![
            span_of_kind(1, 0, SpanKind(1)),
            span_of_kind(7, 1, SpanKind::CLIENT),
            span_of_kind(7, 1, SpanKind::SERVER),
            span_of_kind(9, 7, SpanKind(1)),
        ];
        assert_eq!(
            told_apart(all),
            [(1, 0), (7, 1), (2, 7), (9, 2)],
            "1 is taken, so the server span is 2"
        );
    }

    #[test]
    fn two_servers_of_one_call_are_both_children_of_the_client() {
        let kinds = [SpanKind::CLIENT, SpanKind::SERVER, SpanKind::SERVER];
        let all = kinds.map(|kind| span_of_kind(7, 0, kind)).to_vec();
        assert_eq!(told_apart(all), [(7, 0), (1, 7), (2, 7)]);
    }

    #[test]
    fn only_client_and_server_share() {
        let id = SpanId([7; 8]);
        assert!(has_zipkin_shared_ids(&HashSet::from([
            (id, SpanKind::CLIENT.0),
            (id, SpanKind::SERVER.0)
        ])));
        assert!(!has_zipkin_shared_ids(&HashSet::from([
            (id, SpanKind::CLIENT.0),
            (id, 4)
        ])));
    }
}
