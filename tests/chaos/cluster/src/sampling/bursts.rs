//! Tests a rate-limiting policy. The traces of a burst arrive in one request, so each partition decides them together
//! and keeps those with the highest randomness.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use anyhow::ensure;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::trace::v1::Span;
use takt_model::TraceId;
use takt_policy::shards::{partition_for_virtual_shard, virtual_shard_of_trace};
use takt_sampling::trace_randomness;
use takt_testkit::Client;

use super::traffic::{START, find_span_counts, is_in_sampled_quarter, trace_id};
use crate::server::writer::attribute;

pub(super) const POLICY: (&str, &str) = (
    "budget",
    "{and: {policies: [{boolean_attribute: {key: burst, value: true}}, {rate_limiting: {spans_per_second: 30, burst_capacity: 30}}]}}",
);
const BUDGET: usize = 30;
const TRACES: u64 = 48;
/// The first trace number of the bursts, far above those of all other traces.
const FIRST: u64 = 1 << 40;

fn burst_trace_ids(burst: u64) -> impl Iterator<Item = TraceId> {
    (burst * TRACES..(burst + 1) * TRACES).map(|number| trace_id(FIRST + number))
}

pub(super) fn burst_spans(burst: u64) -> impl Iterator<Item = Span> {
    burst_trace_ids(burst).map(|id| Span {
        trace_id: id.0.to_vec(),
        span_id: vec![1; 8],
        name: "burst".to_owned(),
        start_time_unix_nano: START * 1_000_000_000,
        end_time_unix_nano: START * 1_000_000_000,
        attributes: vec![attribute("burst", Any::BoolValue(true))],
        ..Span::default()
    })
}

/// Checks the outcome of every burst trace. Returns the number of traces that only the rate-limiting policy keeps.
pub(super) async fn check(client: &Client, bursts: u64, partitions: &[u32]) -> anyhow::Result<u64> {
    let (kept, dropped) = (
        find_span_counts(client, "burst", false).await?,
        find_span_counts(client, "burst", true).await?,
    );
    let mut alone = 0;
    for burst in 0..bursts {
        let mut ids = Vec::from_iter(burst_trace_ids(burst));
        ids.sort_by_key(|id| Reverse(trace_randomness(*id, [""])));
        let mut taken = BTreeMap::<_, usize>::new();
        for id in ids {
            let taken = taken
                .entry(partition_for_virtual_shard(
                    virtual_shard_of_trace(&id),
                    partitions,
                ))
                .or_default();
            *taken += 1;
            let fits = *taken <= BUDGET / partitions.len();
            let is_kept = fits || is_in_sampled_quarter(id);
            ensure!(
                (kept.contains_key(&id), dropped.contains_key(&id)) == (is_kept, !is_kept),
                "trace {id} is number {taken} of burst {burst} in its partition, and not just where that puts it"
            );
            alone += u64::from(fits && !is_in_sampled_quarter(id));
        }
    }
    Ok(alone)
}
