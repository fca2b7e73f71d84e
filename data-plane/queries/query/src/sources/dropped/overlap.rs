//! Finds the traces that have both kept and dropped spans. It compares the trace filters of stripes and the traces of live segments.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::sync::Arc;

use hashbrown::HashTable;
use takt_block::{BlockMeta, TraceFilter};
use takt_model::UnixNano;

use crate::base::TraceFingerprint;
use crate::executor::restored_trace_cache::LOOK_BACK;
use crate::sources::source_table::{SpanSource, SpanSourceId};

/// A trace with both kept and dropped spans, and the indices of the kept and dropped sources that contain it.
#[derive(Debug)]
pub struct PartlyKeptTrace {
    pub trace: TraceFingerprint,
    pub kept: Vec<SpanSourceId>,
    pub dropped: Vec<SpanSourceId>,
}

/// Whether a block received spans recently enough to have a part of a trace that a sampler still remembers.
pub fn is_recent(meta: &BlockMeta, now: UnixNano) -> bool {
    last_arrival(meta) >= now.minus(LOOK_BACK)
}

pub(super) fn last_arrival(meta: &BlockMeta) -> UnixNano {
    let arrived = meta.takt.arrived.map(|arrived| arrived.end);
    arrived.unwrap_or_else(|| takt_store_reader::catalogue::block_creation_time(meta.block))
}

/// Returns the traces that are in both a kept and a dropped stripe. The stripes must have their trace filters loaded.
#[must_use]
pub fn partly_kept_stripe_traces(
    kept: Vec<Arc<BlockMeta>>,
    dropped: Vec<Arc<BlockMeta>>,
) -> Vec<PartlyKeptTrace> {
    let sources =
        |side: Vec<Arc<BlockMeta>>| Vec::from_iter(side.into_iter().map(SpanSource::Block));
    find_partly_kept_traces(&sources(kept), &sources(dropped))
}

/// Returns the traces that are in both `kept` and `dropped`, sorted by fingerprint. Linear in the total number of traces.
pub(super) fn find_partly_kept_traces(
    kept: &[SpanSource],
    dropped: &[SpanSource],
) -> Vec<PartlyKeptTrace> {
    let hash = |trace: TraceFingerprint| takt_trace::dict::hash(&trace.to_le_bytes());
    let (mut kept, mut dropped) = (fingerprint_cursors(kept), fingerprint_cursors(dropped));
    let mut table = HashTable::<(TraceFingerprint, SpanSourceId)>::new();
    let mut found = BTreeMap::new();
    // Fingerprints have 40 bits. Compare them in 256 ranges, one at a time, to keep the hash table small.
    for end in (1..=256).map(|range: TraceFingerprint| range << 32) {
        table.clear();
        drain_fingerprints_below(&mut kept, end, |trace, source_id| {
            table.insert_unique(hash(trace), (trace, source_id), |entry| hash(entry.0));
        });
        drain_fingerprints_below(&mut dropped, end, |trace, source_id| {
            let entries = table.iter_hash(hash(trace));
            let mut entries = entries.filter(|entry| entry.0 == trace).peekable();
            if entries.peek().is_some() {
                let overlap = found.entry(trace).or_insert_with(|| PartlyKeptTrace {
                    trace,
                    kept: entries.map(|entry| entry.1).collect(),
                    dropped: Vec::new(),
                });
                overlap.dropped.push(source_id);
            }
        });
    }
    found.into_values().collect()
}

type FingerprintIter<'a> = Box<dyn Iterator<Item = TraceFingerprint> + 'a>;

/// Returns one cursor per source over its trace fingerprints, in ascending order.
fn fingerprint_cursors(sources: &[SpanSource]) -> Vec<Peekable<FingerprintIter<'_>>> {
    let sorted = sources.iter().map(sorted_trace_fingerprints);
    sorted.map(Iterator::peekable).collect()
}

fn drain_fingerprints_below(
    cursors: &mut [Peekable<FingerprintIter<'_>>],
    end: TraceFingerprint,
    mut visit: impl FnMut(TraceFingerprint, SpanSourceId),
) {
    for (source_id, numbers) in (0..).zip(cursors) {
        while let Some(trace) = numbers.next_if(|trace| *trace < end) {
            visit(trace, source_id);
        }
    }
}

fn sorted_trace_fingerprints(source: &SpanSource) -> FingerprintIter<'_> {
    match source {
        SpanSource::Block(meta) => {
            Box::new(meta.takt.filter.iter().flat_map(TraceFilter::fingerprints))
        }
        SpanSource::Live(recent) => {
            let mut numbers = recent.trace_fingerprints().to_vec();
            numbers.sort_unstable();
            numbers.dedup();
            Box::new(numbers.into_iter())
        }
    }
}
