//! Finds the N+1 pattern: a span that makes the same call many times, one after another.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use opentelemetry_proto::tonic::trace::v1::Span;
use serde::Serialize;

use super::tokens;
use crate::span_tree::{SpanTree, TimedSpan};

/// Fewer repetitions are common in healthy code, for example as retries.
const MIN_CALLS: usize = 5;
/// A call still counts as serial if it overlaps a neighbor by its duration divided by this number. This allows for rounded timestamps.
const OVERLAP_DIVISOR: u64 = 10;
/// A group is not worth a hint if it takes less than the root span's duration divided by this number.
const RELEVANCE_DIVISOR: u64 = 20;

/// Children of one span that have the same service, name and callee, and that do not overlap.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SerialCalls<'a> {
    parent_span_id: String,
    service: &'a str,
    name: &'a str,
    count: usize,
    total_nanos: u64,
    /// In time order.
    span_ids: Vec<String>,
}

/// Returns the groups of serial calls, the longest first. `spans` are in the order of the tree's spans.
pub(super) fn find<'a>(tree: &SpanTree<'a>, spans: &[&Span]) -> Vec<SerialCalls<'a>> {
    let min_nanos = tree.root().map_or(0, |root| tree.spans()[root].duration()) / RELEVANCE_DIVISOR;
    let mut found = Vec::new();
    for &parent in tree.top_down() {
        let mut groups = BTreeMap::<_, Vec<&TimedSpan<'a>>>::new();
        for &child in tree.children(parent) {
            // The turns of an LLM depend on each other, so they cannot be batched.
            if tokens::has_output(spans[child]) {
                continue;
            }
            // HTTP clients use one name, such as `POST`, for the calls to all services.
            let callee = tree.remote_child(child).map(|it| it.service);
            let call = &tree.spans()[child];
            let group = groups.entry((call.service, call.name, callee)).or_default();
            group.push(call);
        }
        for ((service, name, _), calls) in groups {
            let serial = without_overlap(&calls);
            let durations = serial.iter().map(|call| call.duration());
            let total_nanos = durations.fold(0, u64::saturating_add);
            // If most calls overlap, the code is concurrent, and the others ran alone by chance.
            let is_serial = serial.len() >= MIN_CALLS && serial.len() * 2 > calls.len();
            if is_serial && total_nanos >= min_nanos {
                found.push(SerialCalls {
                    parent_span_id: tree.spans()[parent].id.to_string(),
                    service,
                    name,
                    count: serial.len(),
                    total_nanos,
                    span_ids: serial.iter().map(|call| call.id.to_string()).collect(),
                });
            }
        }
    }
    found.sort_by_key(|calls| Reverse(calls.total_nanos));
    found
}

/// Returns the calls that overlap no other call. `calls` must be ordered by start.
fn without_overlap<'s, 'a>(calls: &[&'s TimedSpan<'a>]) -> Vec<&'s TimedSpan<'a>> {
    let (mut serial, mut latest_end) = (Vec::new(), 0_u64);
    for (position, &call) in calls.iter().enumerate() {
        let next_start = calls.get(position + 1).map_or(u64::MAX, |next| next.start);
        let overlap_before = latest_end.saturating_sub(call.start);
        let overlap_after = call.end.saturating_sub(next_start);
        let tolerance = call.duration() / OVERLAP_DIVISOR;
        if call.duration() > 0 && overlap_before.max(overlap_after) <= tolerance {
            serial.push(call);
        }
        latest_end = latest_end.max(call.end);
    }
    serial
}
