//! Tests the traces that `takt demo` generates.

use std::collections::HashSet;

use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span};

use super::traffic::text;
use super::*;

const END: UnixNano = UnixNano::from_secs(1_790_000_000);

fn spans(resources: &[ResourceSpans]) -> impl Iterator<Item = &Span> {
    resources.iter().flat_map(|it| &it.scope_spans[0].spans)
}

#[test]
fn only_the_new_version_times_out_and_it_continues_after_the_history() {
    let end = END.plus(INCIDENT_AGE);
    let resources = traffic_ending_at(END, 1).generate_until(end).resource_spans;
    let (new, old): (Vec<_>, Vec<_>) = resources.into_iter().partition(|it| {
        let attributes = &it.resource.as_ref().unwrap().attributes;
        attributes.contains(&text("service.version", "2.4.1"))
    });
    let is_request = |it: &&Span| it.name == "GetRoute" && it.kind() == SpanKind::Server;
    assert!(spans(&old).filter(is_request).all(|it| it.status.is_none()));
    assert!(spans(&new).all(|it| it.start_time_unix_nano >= END.minus(INCIDENT_AGE).0));
    for is_live in [false, true] {
        let requests = spans(&new).filter(is_request);
        let (failed, succeeded): (Vec<&Span>, Vec<&Span>) = requests
            .filter(|it| (it.start_time_unix_nano > END.0) == is_live)
            .partition(|it| it.status.is_some());
        assert!(failed.len() > 50 && succeeded.len() > 50);
        assert!(failed.iter().all(|it| it.events[0].name == "exception"));
    }
}

#[test]
fn traces_are_complete_and_runs_differ_only_in_their_ids() {
    let end = END.minus(HISTORY).plus(MAX_BATCH_PERIOD);
    let generate = |seed| traffic_ending_at(END, seed).generate_until(end);
    let (first, second) = (generate(1).resource_spans, generate(2).resource_spans);
    let ids: HashSet<_> = spans(&first)
        .map(|it| (&it.trace_id, &it.span_id))
        .collect();
    assert!(ids.len() > 1000);
    assert_eq!(ids.len(), spans(&second).count());
    for (span, other) in spans(&first).zip(spans(&second)) {
        let parent = (&span.trace_id, &span.parent_span_id);
        assert!(span.parent_span_id.is_empty() || ids.contains(&parent));
        assert_ne!(span.trace_id, other.trace_id);
        assert_eq!(span.name, other.name);
        assert_eq!(span.end_time_unix_nano, other.end_time_unix_nano);
    }
}
