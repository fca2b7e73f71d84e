//! Scans the sources of a striped rewrite before it writes, to collect the attribute keys and the traces that span several sources.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_block::{AttributeKeyCounts, BlockMeta, TraceFilter, TraceMatcher};
use takt_store::{Error, Store};
use takt_trace::{SpanColumns, reorder};

use super::SpanFilterFn;

pub(super) struct SourceBlockSummary {
    pub(super) keys: AttributeKeyCounts,
    pub(super) last_parts: LastSourceBlockByTrace,
}

/// Maps each trace that occurs in several sources to the last of them.
pub(super) struct LastSourceBlockByTrace {
    /// The fingerprints of these traces, sorted.
    fingerprints: Vec<u64>,
    /// The index of the last source, for each of `fingerprints`.
    sources: Vec<usize>,
}

impl SourceBlockSummary {
    /// Collects the attribute keys and split traces of `sources`. With `filter`, reads the spans so that removed keys get no column.
    pub(super) async fn scan(
        store: &Store,
        sources: &[Arc<BlockMeta>],
        filter: Option<&SpanFilterFn>,
    ) -> Result<Self, Error> {
        let is_one_block = sources.windows(2).all(|it| it[0].block == it[1].block);
        let (mut keys, mut traces) = (AttributeKeyCounts::default(), Vec::new());
        for source in sources {
            let opened = store.open_verified_uncached(source).await?;
            if !is_one_block {
                let reader = Arc::clone(&opened);
                let read_ids = move || TraceFilter::from_ids(reader.trace_ids());
                traces.push(takt_kit::blocking(read_ids).await);
            }
            if let (Some(index), None) = (opened.as_native(), filter) {
                keys.add_block(index);
                continue;
            }
            for group in 0..opened.group_count() {
                let spans = Arc::unwrap_or_clone(store.read_row_group(&opened, group).await?);
                let filter = filter.cloned();
                let count = move || {
                    match filter {
                        Some(filter) => keys.add_spans(&filter(spans)),
                        None => keys.add_spans(&spans),
                    }
                    keys
                };
                keys = takt_kit::blocking(count).await;
            }
        }
        let last_parts = takt_kit::blocking(move || LastSourceBlockByTrace::new(traces)).await;
        Ok(Self { keys, last_parts })
    }
}

impl LastSourceBlockByTrace {
    /// Compares the traces of each source. Takes at most 16 bytes per trace, and keeps at most eight.
    fn new(traces: Vec<TraceFilter>) -> Self {
        let matcher = TraceMatcher::new(&traces);
        drop(traces);
        let fingerprints = matcher.repeated();
        let last = |fingerprint: &u64| matcher.sources(*fingerprint).max().unwrap_or(0);
        let sources = fingerprints.iter().map(last).collect();
        Self {
            fingerprints,
            sources,
        }
    }

    /// Separates `spans` into complete traces and parts of split traces. The parts are grouped by the index of their last source.
    pub(super) fn separate_split_traces(
        &self,
        spans: SpanColumns,
    ) -> (SpanColumns, Vec<(usize, SpanColumns)>) {
        let (mut whole, mut split) = (Vec::new(), BTreeMap::<usize, Vec<u32>>::new());
        for (trace, id) in (0..).zip(&spans.traces.id) {
            let fingerprint = TraceFilter::fingerprint(*id);
            match self.fingerprints.binary_search(&fingerprint) {
                Ok(at) => split.entry(self.sources[at]).or_default().push(trace),
                Err(_) => whole.push(trace),
            }
        }
        if split.is_empty() {
            return (spans, Vec::new());
        }
        let part =
            |(last, traces): (usize, Vec<u32>)| (last, reorder::select_traces(&spans, &traces));
        let parts = split.into_iter().map(part).collect();
        (reorder::select_traces(&spans, &whole), parts)
    }
}
