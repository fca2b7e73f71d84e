//! Collects the top traces of a search in result order, and merges the parts of split traces.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use takt_model::{SpanId, TraceId, UnixNano};
use takt_traceql::Order;

use crate::hit::{NEWEST_FIRST, SearchOptions, SpanHit, SpansetHit, TraceHit};

/// Keeps the first `limit` traces in result order.
#[derive(Debug)]
pub struct TopTraces {
    limit: usize,
    spans_per_set: usize,
    order: Order,
    traces: BTreeMap<TraceId, TraceHit>,
    /// Upper bound on the memory used by the hits in `traces`, in bytes.
    bytes: usize,
    truncated: bool,
    /// Traces that were added or changed since [`TopTraces::take_final_hits`] last returned them.
    changed: BTreeSet<TraceId>,
}

impl TopTraces {
    /// Creates an empty collection. `options.limit` must be one more than the number of traces to
    /// return; the extra trace shows that there are more results.
    #[must_use]
    pub fn new(options: &SearchOptions) -> Self {
        Self {
            limit: options.limit.saturating_sub(1).max(1),
            spans_per_set: options.spans_per_set,
            order: options.order,
            traces: BTreeMap::new(),
            bytes: 0,
            truncated: false,
            changed: BTreeSet::new(),
        }
    }

    pub fn add_hits(&mut self, hits: Vec<TraceHit>) {
        for hit in hits {
            self.changed.insert(hit.trace);
            self.bytes += hit.memory();
            match self.traces.entry(hit.trace) {
                Entry::Vacant(place) => drop(place.insert(hit)),
                Entry::Occupied(mut known) => merge_hits(known.get_mut(), hit, self.spans_per_set),
            }
        }
        // A later part can move a trace's start earlier, so keep up to twice the limit meanwhile.
        if self.traces.len() > self.limit.saturating_mul(2) {
            self.truncate(self.limit);
        }
    }

    /// Returns an upper bound on the memory used by the stored hits, in bytes.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.bytes
    }

    /// Whether the order allows the search to finish without reading every source.
    #[must_use]
    pub fn can_stop_early(&self) -> bool {
        self.order == NEWEST_FIRST
    }

    /// Estimates how many more sources are needed to reach the limit, if the traces so far came from `sources`. Returns `None` if
    /// there are no traces yet, or already enough.
    #[must_use]
    pub fn estimate_sources_to_fill(&self, sources: usize) -> Option<usize> {
        let found = self.traces.len();
        (1..self.limit)
            .contains(&found)
            .then(|| (self.limit - found).saturating_mul(sources).div_ceil(found))
    }

    /// Whether sources that end at or before `end` can be skipped, because enough newer traces have
    /// been found.
    #[must_use]
    pub fn can_skip_sources_before(&self, end: UnixNano) -> bool {
        if self.order != NEWEST_FIRST || self.traces.len() < self.limit {
            return false;
        }
        let mut starts: Vec<u64> = self.traces.values().map(|hit| hit.start).collect();
        let at = starts.len() - self.limit;
        let (_, oldest_wanted, _) = starts.select_nth_unstable(at);
        *oldest_wanted > end.0
    }

    /// Returns whether a matching trace that starts at or before `start` is too old for the result.
    /// If so, marks the result as truncated.
    pub fn reject_if_too_old(&mut self, start: UnixNano) -> bool {
        let leaves_out = self.can_skip_sources_before(start);
        self.truncated |= leaves_out;
        leaves_out
    }

    /// Whether matching traces were dropped, or will be.
    #[must_use]
    pub fn is_truncated(&self) -> bool {
        self.truncated || self.traces.len() > self.limit
    }

    /// Returns at most `limit` traces in result order, and drops the others.
    pub fn hits(&mut self) -> Vec<TraceHit> {
        self.truncate(self.limit);
        let mut hits: Vec<TraceHit> = self.traces.values().cloned().collect();
        hits.sort_by_key(|hit| hit.sort_key(self.order));
        hits
    }

    /// Returns the traces of [`TopTraces::hits`] that are new or changed since this method last
    /// returned them, and that unread data cannot displace. Those start after `newest_left`, the
    /// latest time that has not been read. Returns nothing unless the order is newest first.
    pub fn take_final_hits(&mut self, newest_left: UnixNano) -> Vec<TraceHit> {
        if self.order != NEWEST_FIRST {
            return Vec::new();
        }
        let mut hits = self.hits();
        hits.retain(|hit| hit.start > newest_left.0 && self.changed.remove(&hit.trace));
        hits
    }

    fn truncate(&mut self, limit: usize) {
        if self.traces.len() <= limit {
            return;
        }
        self.truncated = true;
        let places = self.traces.values().map(|hit| hit.sort_key(self.order));
        let mut places: Vec<(u64, TraceId)> = places.collect();
        places.sort_unstable();
        for (_, trace) in &places[limit..] {
            self.traces.remove(trace);
            self.changed.remove(trace);
        }
        self.bytes = self.traces.values().map(TraceHit::memory).sum();
    }
}

/// Merges two parts of one trace. A span that is in both, such as after a client's retry, is
/// counted once if both parts list it.
fn merge_hits(known: &mut TraceHit, other: TraceHit, spans_per_set: usize) {
    known.start = known.start.min(other.start);
    known.end = known.end.max(other.end);
    for set in other.sets {
        match known
            .sets
            .iter_mut()
            .find(|mine| mine.attributes == set.attributes)
        {
            Some(mine) => merge_spansets(mine, set, spans_per_set),
            None => known.sets.push(set),
        }
    }
}

fn merge_spansets(known: &mut SpansetHit, other: SpansetHit, spans_per_set: usize) {
    known.matched += other.matched;
    let shown: BTreeSet<_> = known.spans.iter().map(span_identity).collect();
    let (again, new): (Vec<SpanHit>, Vec<SpanHit>) = other
        .spans
        .into_iter()
        .partition(|span| shown.contains(&span_identity(span)));
    known.matched = known
        .matched
        .saturating_sub(u32::try_from(again.len()).unwrap_or(u32::MAX));
    known.spans.extend(new);
    if spans_per_set > 0 {
        known.spans.truncate(spans_per_set);
    }
}

/// Identifies a span. A client span and a server span may share an ID, but not their times as well.
fn span_identity(span: &SpanHit) -> (SpanId, u64, u64) {
    (span.span_id, span.start, span.duration)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use takt_traceql::OrderKey;

    use super::*;

    fn hit(trace: u8, start: u64, spans: &[u8]) -> TraceHit {
        let span = |id: &u8| SpanHit {
            span_id: SpanId([*id; 8]),
            start: u64::from(*id),
            duration: 1,
            name: None,
            attributes: Vec::new(),
        };
        TraceHit {
            trace: TraceId([trace; 16]),
            start,
            end: start + 1,
            sets: vec![SpansetHit {
                matched: u32::try_from(spans.len()).unwrap(),
                spans: spans.iter().map(span).collect(),
                attributes: Vec::new(),
            }],
        }
    }

    fn best(limit: usize, order: Order) -> TopTraces {
        TopTraces::new(&SearchOptions {
            limit: limit + 1,
            spans_per_set: 2,
            order,
            after: None,
        })
    }

    fn ids(hits: &[TraceHit]) -> Vec<u8> {
        hits.iter().map(|hit| hit.trace.0[0]).collect()
    }

    #[test]
    fn dropped_traces_leave_nothing_behind() {
        let mut best = TopTraces::new(&SearchOptions {
            limit: 3,
            spans_per_set: 1,
            order: NEWEST_FIRST,
            after: None,
        });
        for trace in 0..100 {
            best.add_hits(vec![hit(trace, trace.into(), &[1])]);
        }

        assert!(best.changed.iter().eq(best.traces.keys()));
    }

    #[test]
    fn the_traces_so_far_predict_how_many_sources_fill_the_result() {
        let mut top = best(5, NEWEST_FIRST);
        let estimates = (1..=6).map(|trace| {
            let estimate = top.estimate_sources_to_fill(3);
            top.add_hits(vec![hit(trace, 1, &[1])]);
            estimate
        });
        assert_eq!(
            Vec::from_iter(estimates),
            [None, Some(12), Some(5), Some(2), Some(1), None]
        );
    }

    fn order() -> impl Strategy<Value = Order> {
        let key = prop_oneof![Just(OrderKey::Start), Just(OrderKey::Duration)];
        (key, any::<bool>()).prop_map(|(key, ascending)| Order { key, ascending })
    }

    proptest! {
        #[test]
        fn parts_may_come_in_any_order(
            // Few distinct times, so that ties are common.
            times in proptest::collection::vec((0u64..4, 0u64..4), 0..24),
            limit in 1usize..12,
            order in order(),
        ) {
            let mut parts = [const { Vec::new() }; 3];
            for (trace, (start, length)) in (0u8..).zip(times) {
                let end = start + length;
                parts[usize::from(trace) % 3].push(TraceHit { end, ..hit(trace, start, &[]) });
            }
            let merged = |order_of_parts: [usize; 3]| {
                let mut all = best(limit, order);
                for part in order_of_parts {
                    all.add_hits(parts[part].clone());
                }
                all.hits()
            };
            let one = merged([0, 1, 2]);
            prop_assert_eq!(&one, &merged([2, 0, 1]));
            prop_assert_eq!(&one, &merged([1, 2, 0]));
            prop_assert!(one.is_sorted_by_key(|hit| hit.sort_key(order)));
        }
    }

    #[test]
    fn the_best_stay_whatever_order_they_come_in() {
        let mut newest = best(2, NEWEST_FIRST);
        newest.add_hits(vec![hit(1, 10, &[1]), hit(2, 30, &[1])]);
        assert!(!newest.is_truncated());
        newest.add_hits(vec![hit(3, 20, &[1]), hit(4, 40, &[1]), hit(5, 5, &[1])]);
        assert!(newest.is_truncated());
        assert_eq!(ids(&newest.hits()), [4, 2]);
        let mut oldest = best(
            2,
            Order {
                ascending: true,
                ..NEWEST_FIRST
            },
        );
        oldest.add_hits(vec![hit(1, 10, &[1]), hit(2, 30, &[1]), hit(3, 20, &[1])]);
        assert_eq!(ids(&oldest.hits()), [1, 3]);
    }

    #[test]
    fn older_blocks_are_needless_once_enough_newer_traces_are_known() {
        let mut newest = best(1, NEWEST_FIRST);
        assert!(!newest.can_skip_sources_before(UnixNano(0)));
        newest.add_hits(vec![hit(1, 10, &[1])]);
        assert!(newest.can_skip_sources_before(UnixNano(9)));
        assert!(
            !newest.can_skip_sources_before(UnixNano(10)),
            "a trace may start when the block ends"
        );
        let mut longest = best(
            1,
            Order {
                key: OrderKey::Duration,
                ascending: false,
            },
        );
        longest.add_hits(vec![hit(1, 10, &[1])]);
        assert!(
            !longest.can_skip_sources_before(UnixNano(0)),
            "an old trace may be the longest"
        );
    }

    #[test]
    fn fragments_join_and_a_retried_span_counts_once() {
        let mut newest = best(5, NEWEST_FIRST);
        newest.add_hits(vec![hit(1, 10, &[1, 2])]);
        newest.add_hits(vec![hit(1, 10, &[2, 3])]);
        let hits = newest.hits();
        assert_eq!(
            (
                hits.len(),
                hits[0].sets[0].matched,
                hits[0].sets[0].spans.len()
            ),
            (1, 3, 2),
            "three distinct spans, two may be shown"
        );
    }

    #[test]
    fn only_what_is_new_and_stays_is_told() {
        let mut newest = best(2, NEWEST_FIRST);
        newest.add_hits(vec![hit(1, 10, &[1]), hit(2, 20, &[1])]);
        assert_eq!(ids(&newest.take_final_hits(UnixNano(15))), [2]);
        assert!(newest.take_final_hits(UnixNano(15)).is_empty());
        newest.add_hits(vec![hit(2, 20, &[2]), hit(3, 12, &[1])]);
        assert_eq!(
            ids(&newest.take_final_hits(UnixNano(5))),
            [2, 3],
            "trace 1 is no longer among the best, and trace 2 has one more span"
        );
    }
}
