//! Finds the N+1 pattern: a span that makes the same call many times, one after another.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use opentelemetry_proto::tonic::trace::v1::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_trace::services::{ServiceName, replace_ids};

use super::call_target::CallTarget;
use super::tokens;
use crate::span_tree::{SpanTree, TimedSpan};

/// Minimum number of consecutive calls to report. Fewer are common in healthy code, for example as retries.
const MIN_CALLS: usize = 5;
/// A call still counts as serial if it overlaps a neighbor by at most `duration / OVERLAP_DIVISOR`. The tolerance
/// allows for rounded timestamps.
const OVERLAP_DIVISOR: u64 = 10;
/// Serial calls are reported only if their time on the critical path is at least the root span's duration divided by
/// this number.
const RELEVANCE_DIVISOR: u64 = 20;

/// Children of one span that have the same service, name and [`CallTarget`], and that do not overlap.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SerialCalls<'a> {
    pub parent_span_id: String,
    #[serde(borrow, flatten)]
    pub service: ServiceName<'a>,
    /// The name of the spans, with IDs in the name masked.
    pub name: Cow<'a, str>,
    pub count: usize,
    pub total_nanos: u64,
    /// The IDs of the spans, in time order.
    pub span_ids: Vec<String>,
}

/// Returns the groups of repeated calls that run one after another, the longest total duration first. `spans` and
/// `critical_nanos` (each span's time on the critical path) are indexed like the spans of `tree`.
pub(super) fn find_serial_calls<'a>(
    tree: &SpanTree<'a>,
    spans: &[&'a Span],
    critical_nanos: &[u64],
) -> Vec<SerialCalls<'a>> {
    let timed = tree.spans();
    let min_nanos =
        (tree.root().map_or(0, |root| timed[root].duration()) / RELEVANCE_DIVISOR).max(1);
    let awaited_nanos = subtree_sums(tree, critical_nanos);
    let mut found = Vec::new();
    for &parent in tree.top_down_order() {
        let mut groups = BTreeMap::<_, Vec<usize>>::new();
        for &child in tree.children(parent) {
            // The turns of an LLM depend on each other, so they cannot be batched.
            if tokens::has_output_tokens(spans[child]) {
                continue;
            }
            let target = CallTarget::new(spans[child], tree.first_remote_child(child));
            let key = (
                timed[child].service_name(),
                replace_ids(timed[child].name),
                target,
            );
            groups.entry(key).or_default().push(child);
        }
        for ((service, name, _), calls) in groups {
            let serial = non_overlapping_calls(timed, &calls);
            // If most calls overlap, the code is concurrent, and the others ran alone by chance.
            let is_serial = serial.len() >= MIN_CALLS && serial.len() * 2 > calls.len();
            let awaited: u64 = serial.iter().map(|&call| awaited_nanos[call]).sum();
            if is_serial && awaited >= min_nanos {
                let durations = serial.iter().map(|&call| timed[call].duration());
                found.push(SerialCalls {
                    parent_span_id: timed[parent].id.to_string(),
                    service,
                    name,
                    count: serial.len(),
                    total_nanos: durations.fold(0, u64::saturating_add),
                    span_ids: serial
                        .iter()
                        .map(|&call| timed[call].id.to_string())
                        .collect(),
                });
            }
        }
    }
    found.sort_by_key(|calls| Reverse(calls.total_nanos));
    found
}

/// Returns, for each span, the sum of its own value and those of its descendants.
fn subtree_sums(tree: &SpanTree<'_>, values: &[u64]) -> Vec<u64> {
    let mut sums = values.to_vec();
    for &index in tree.top_down_order().iter().rev() {
        if let Some(parent) = tree.parent(index) {
            sums[parent] += sums[index];
        }
    }
    sums
}

/// Returns those `calls` that have a duration and overlap no other call by more than a small tolerance. `calls` has
/// indexes into `spans`, and must be ordered by start time.
fn non_overlapping_calls(spans: &[TimedSpan<'_>], calls: &[usize]) -> Vec<usize> {
    let (mut serial, mut latest_end) = (Vec::new(), 0_u64);
    for (position, &index) in calls.iter().enumerate() {
        let call = &spans[index];
        let next_start = calls
            .get(position + 1)
            .map_or(u64::MAX, |&next| spans[next].start);
        let overlap_before = latest_end.saturating_sub(call.start);
        let overlap_after = call.end.saturating_sub(next_start);
        let tolerance = call.duration() / OVERLAP_DIVISOR;
        if call.duration() > 0 && overlap_before.max(overlap_after) <= tolerance {
            serial.push(index);
        }
        latest_end = latest_end.max(call.end);
    }
    serial
}
