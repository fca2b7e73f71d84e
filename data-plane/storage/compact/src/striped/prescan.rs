//! Scans the sources of a striped rewrite before it writes, to collect the attribute keys and the traces that span several sources.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_block::{AttributeKeyCounts, BlockMeta, TraceFilter};
use takt_store::{Error, Store};
use takt_trace::{SpanColumns, reorder};

use super::SpanFilterFn;

/// Number of low bits that store a source's index in a packed `u64`. The upper 40 bits store a trace's fingerprint.
const SOURCE_BITS: u32 = 24;

#[derive(Default)]
pub(super) struct SourceBlockSummary {
    pub(super) keys: AttributeKeyCounts,
    pub(super) last_parts: LastSourceBlockByTrace,
}

/// Maps each trace that occurs in several sources to the last of them, as sorted `fingerprint << SOURCE_BITS | source index`.
#[derive(Default)]
pub(super) struct LastSourceBlockByTrace(Vec<u64>);

impl SourceBlockSummary {
    /// Collects the attribute keys and split traces of `sources`. With `filter`, reads the spans so that removed keys get no column.
    pub(super) async fn scan(
        store: &Store,
        sources: &[Arc<BlockMeta>],
        filter: Option<&SpanFilterFn>,
    ) -> Result<Self, Error> {
        let is_one_block = sources.windows(2).all(|it| it[0].block == it[1].block);
        let (mut keys, mut parts) = (AttributeKeyCounts::default(), Vec::new());
        if !is_one_block {
            let traces: u64 = sources.iter().map(|meta| meta.traces).sum();
            parts.reserve_exact(usize::try_from(traces).unwrap_or(0));
        }
        for (at, source) in (0..).zip(sources) {
            let opened = store.open_verified_uncached(source).await?;
            if !is_one_block {
                let numbers = opened
                    .trace_ids()
                    .iter()
                    .map(|id| TraceFilter::fingerprint(*id));
                parts.extend(numbers.map(|number| number << SOURCE_BITS | at));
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
        let last_parts = takt_kit::blocking(move || LastSourceBlockByTrace::new(parts)).await;
        Ok(Self { keys, last_parts })
    }
}

impl LastSourceBlockByTrace {
    fn new(mut parts: Vec<u64>) -> Self {
        parts.sort_unstable();
        let traces = parts.chunk_by(|one, next| one >> SOURCE_BITS == next >> SOURCE_BITS);
        let split = traces.filter(|parts| parts.len() > 1);
        Self(split.map(|parts| parts[parts.len() - 1]).collect())
    }

    fn last_source(&self, number: u64) -> Option<usize> {
        let at = self.0.binary_search_by_key(&number, |it| it >> SOURCE_BITS);
        usize::try_from(self.0[at.ok()?] & ((1 << SOURCE_BITS) - 1)).ok()
    }

    /// Separates `spans` into complete traces and parts of split traces. The parts are grouped by the index of their last source.
    pub(super) fn separate_split_traces(
        &self,
        spans: SpanColumns,
    ) -> (SpanColumns, Vec<(usize, SpanColumns)>) {
        let (mut whole, mut split) = (Vec::new(), BTreeMap::<usize, Vec<u32>>::new());
        for (trace, id) in (0..).zip(&spans.traces.id) {
            match self.last_source(TraceFilter::fingerprint(*id)) {
                Some(last) => split.entry(last).or_default().push(trace),
                None => whole.push(trace),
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
