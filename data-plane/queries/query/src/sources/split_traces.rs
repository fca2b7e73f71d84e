//! Tracks the split traces of a query. Each is left out of the scans of its sources, and evaluated once as a whole.
//! A trace with [marks](super::marks) is scanned like any other, without its marked rows.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use takt_block::BlockKey;
use takt_block::partition::SpanRow;

use super::source_table::{SpanSourceId, SpanSourceTable};
use crate::base::TraceFingerprint;
use crate::executor::split_trace_cache::TraceMarks;

/// Number of sources read concurrently. Each may hold a row group in memory.
pub(crate) const CONCURRENT_SOURCES: usize = 4;

/// A trace and all sources that have a part of it.
pub(crate) type SplitTraceSources = (TraceFingerprint, Vec<SpanSourceId>);

/// Returns the sorted traces that have a part in each source.
pub(crate) fn traces_by_source(
    traces: &[SplitTraceSources],
) -> BTreeMap<SpanSourceId, Vec<TraceFingerprint>> {
    let mut by_source = BTreeMap::<SpanSourceId, Vec<TraceFingerprint>>::new();
    for (trace, sources) in traces {
        for source in sources {
            by_source.entry(*source).or_default().push(*trace);
        }
    }
    for traces in by_source.values_mut() {
        traces.sort_unstable();
    }
    by_source
}

/// The split traces that a query has found so far. All of a source's split traces must be added before that source is scanned.
#[derive(Debug, Default)]
pub(crate) struct SplitTraceTracker {
    /// The sources of each split trace. An entry is removed when the query reaches the first of its sources.
    pending: HashMap<TraceFingerprint, Vec<SpanSourceId>>,
    /// The number of sources of each split trace that the query has reached.
    taken: HashMap<TraceFingerprint, usize>,
    /// The split traces of each source that the query has not reached yet.
    by_source: HashMap<SpanSourceId, Vec<TraceFingerprint>>,
    /// The sorted split traces of each source that the query has reached. A source can have
    /// several jobs.
    skipped: HashMap<SpanSourceId, Arc<Vec<TraceFingerprint>>>,
    /// The rows of the duplicate spans in each source.
    marks: HashMap<SpanSourceId, Vec<SpanRow>>,
}

impl SplitTraceTracker {
    /// Adds split traces. A trace that is added twice gets the sources of both entries.
    pub(crate) fn add(&mut self, splits: Vec<SplitTraceSources>) {
        for (trace, sources) in splits
            .into_iter()
            .filter(|it| !self.taken.contains_key(&it.0))
        {
            let known = self.pending.entry(trace).or_default();
            for source in sources {
                if !known.contains(&source) {
                    known.push(source);
                    self.by_source.entry(source).or_default().push(trace);
                }
            }
        }
    }

    pub(crate) fn has_split_traces_in(&self, source: SpanSourceId) -> bool {
        self.by_source.contains_key(&source)
    }

    /// Returns the blocks that have split traces in a stripe that the query has not reached yet.
    pub(crate) fn blocks_with_split_traces(&self, table: &SpanSourceTable) -> HashSet<BlockKey> {
        let stripes = self.by_source.keys().filter_map(|it| table.stripe(*it));
        stripes.map(|meta| meta.key()).collect()
    }

    /// Returns the sorted traces that the scan of `source` must skip. Also appends those that no earlier call returned to `new`.
    pub(crate) fn take(
        &mut self,
        source: SpanSourceId,
        new: &mut Vec<SplitTraceSources>,
    ) -> Arc<Vec<TraceFingerprint>> {
        let Some(mut skip) = self.by_source.remove(&source) else {
            return self.skipped.get(&source).cloned().unwrap_or_default();
        };

        skip.sort_unstable();
        for trace in &skip {
            if let Some(sources) = self.pending.remove(trace) {
                self.taken.insert(*trace, sources.len());
                new.push((*trace, sources));
            }
        }

        let skip = Arc::new(skip);
        self.skipped.insert(source, Arc::clone(&skip));
        skip
    }

    /// Returns the sources of a split trace that the query has not reached yet, and no sources for any other trace.
    pub(crate) fn pending_sources(&self, trace: TraceFingerprint) -> &[SpanSourceId] {
        self.pending.get(&trace).map_or(&[][..], Vec::as_slice)
    }

    /// Records that a trace was evaluated without its spans, so that [`take`](Self::take) does not return it as new.
    pub(crate) fn mark_evaluated(&mut self, trace: TraceFingerprint) {
        if let Some(sources) = self.pending.remove(&trace) {
            self.taken.insert(trace, sources.len());
        }
    }

    /// Returns the split traces with a part in one of `sources` that the query has not reached yet.
    pub(crate) fn pending_in(&self, sources: &[SpanSourceId]) -> Vec<SplitTraceSources> {
        let lists = sources.iter().filter_map(|it| self.by_source.get(it));
        let traces: HashSet<TraceFingerprint> = lists.flatten().copied().collect();
        traces
            .into_iter()
            .filter_map(|trace| Some((trace, self.pending.get(&trace)?.clone())))
            .collect()
    }

    /// Records the duplicate spans of traces, so that scans leave out only those.
    pub(crate) fn add_marks(&mut self, marks: &TraceMarks, table: &SpanSourceTable) {
        for (trace, rows) in marks {
            for source in self.pending.get(trace).into_iter().flatten() {
                let stripe = table.stripe(*source).map(|meta| meta.stripe_id());
                let own = rows.iter().filter(|row| Some(row.stripe) == stripe);
                self.marks.entry(*source).or_default().extend(own);
            }
        }
        self.stop_skipping(&marks.keys().copied().collect());
    }

    /// Returns the sorted rows of `source` that must not be counted.
    pub(crate) fn marks_in(&self, source: SpanSourceId) -> Vec<SpanRow> {
        let mut rows = self.marks.get(&source).cloned().unwrap_or_default();
        rows.sort_unstable();
        rows
    }

    /// Records that marks or corrections cancel the duplicates of `traces`, so that scans must
    /// count all their parts.
    pub(crate) fn stop_skipping(&mut self, traces: &HashSet<TraceFingerprint>) {
        let mut affected = HashSet::<SpanSourceId>::new();
        for trace in traces {
            if let Some(sources) = self.pending.remove(trace) {
                self.taken.insert(*trace, sources.len());
                affected.extend(sources);
            }
        }

        for source in affected {
            if let Some(skipped) = self.by_source.get_mut(&source) {
                skipped.retain(|it| !traces.contains(it));
                if skipped.is_empty() {
                    self.by_source.remove(&source);
                }
            }
        }
    }

    /// Returns the number of sources from which the query has read a trace that it has reached.
    pub(crate) fn source_count(&self, trace: TraceFingerprint) -> usize {
        self.taken.get(&trace).copied().unwrap_or(1)
    }

    /// Returns the approximate memory used, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let marks: usize = self.marks.values().map(|it| size_of_val(&it[..])).sum();
        100 * self.pending.len() + 56 * self.taken.len() + marks
    }
}
