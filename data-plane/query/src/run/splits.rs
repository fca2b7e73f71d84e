//! Which traces lie in several places. Such a trace is put together and asked once, and left out everywhere else.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use takt_block::BlockKey;

use super::Source;
use crate::recent::Recent;
use crate::trace_index::{Number, Table, TraceIndex};

/// The place of a source in the order in which a run looks at them.
pub(crate) type Place = u32;

/// A trace and all places that hold a part of it.
pub(crate) type Split = (Number, Vec<Place>);

/// What a question must have put together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    /// Every trace that lies in several places.
    All,
    /// Those of which one span lies in several places, as after a client's retry.
    Copied,
}

/// The traces of a run that are left out where they lie.
#[derive(Debug)]
pub(super) struct Splits {
    wanted: Wanted,
    index: Arc<TraceIndex>,
    places: Arc<HashMap<BlockKey, Place>>,
    known: HashSet<Number>,
    /// By place.
    left_out: Vec<Vec<Number>>,
}

impl Splits {
    pub(super) fn new(wanted: Wanted, index: Arc<TraceIndex>, places: &[Source]) -> Self {
        let blocks = (0..)
            .zip(places)
            .filter_map(|(place, source)| match source {
                Source::Live(_) => None,
                Source::Block(meta) => Some((meta.key(), place)),
            });
        Self {
            wanted,
            index,
            places: Arc::new(blocks.collect()),
            known: HashSet::new(),
            left_out: vec![Vec::new(); places.len()],
        }
    }

    /// Looks for the traces of live segments, which come first among the places. It takes a while.
    pub(super) fn of_live(&self, segments: Vec<Recent>) -> impl FnOnce() -> Vec<Split> + use<> {
        let (wanted, index) = (self.wanted, Arc::clone(&self.index));
        let places = Arc::clone(&self.places);
        move || of_live(&segments, &index.read(), &places, wanted)
    }

    /// The traces of a block that lie elsewhere too, but for those that are known.
    pub(super) fn of_block(&self, block: &BlockKey) -> Vec<Split> {
        if self.wanted == Wanted::Copied {
            return Vec::new();
        }
        let table = self.index.read();
        let traces = table.shared_in(block).iter().copied();
        self.splits(traces.filter(|trace| !self.known.contains(trace)), &table)
    }

    /// Traces of which a span may lie in one of `blocks` and in others, as nobody has looked yet: those
    /// that can be compared, and those of which a block is no place of this run.
    pub(super) fn unclear(&self, blocks: &[BlockKey]) -> (Vec<Split>, Vec<Split>) {
        let table = self.index.read();
        let unclear = blocks.iter().flat_map(|block| table.unclear_in(block));
        let unclear: HashSet<Number> = unclear.copied().collect();
        self.splits(unclear.into_iter(), &table)
            .into_iter()
            .partition(|(trace, places)| table.blocks_of(*trace).count() == places.len())
    }

    /// Notes that the parts of `splits` were compared, and of which a span lies in several places.
    pub(super) fn compared(&self, splits: &[Split], copied: HashSet<Number>) {
        let traces = splits.iter().map(|(trace, _)| *trace).collect();
        self.index.compared(&traces, copied);
    }

    /// Traces of which a span lies in several blocks.
    pub(super) fn copied(&self) -> Vec<Split> {
        let table = self.index.read();
        self.splits(table.copied(), &table)
    }

    /// Blocks that are gone are no places any more.
    fn splits(&self, traces: impl Iterator<Item = Number>, table: &Table) -> Vec<Split> {
        let mut all = 0;
        let splits: Vec<Split> = traces
            .inspect(|_| all += 1)
            .map(|trace| (trace, places_of(trace, table, &self.places).collect()))
            .filter(|(_, places): &Split| places.len() > 1)
            .collect();
        table.looked_in_vain(all - splits.len());
        splits
    }

    pub(super) fn leave_out(&mut self, splits: &[Split]) {
        for (trace, places) in splits {
            self.known.insert(*trace);
            for place in places {
                self.left_out[*place as usize].push(*trace);
            }
        }
    }

    /// The traces that must not be asked at a place, in order.
    pub(super) fn left_out_at(&self, place: usize) -> Vec<Number> {
        let mut traces = self.left_out[place].clone();
        traces.sort_unstable();
        traces
    }

    /// Bytes held, roughly.
    pub(super) fn memory(&self) -> usize {
        48 * self.places.len() + 100 * self.known.len()
    }
}

fn places_of(
    trace: Number,
    table: &Table,
    places: &HashMap<BlockKey, Place>,
) -> impl Iterator<Item = Place> {
    let blocks = table.blocks_of(trace);
    blocks.filter_map(move |block| places.get(block).copied())
}

fn of_live(
    segments: &[Recent],
    table: &Table,
    places: &HashMap<BlockKey, Place>,
    wanted: Wanted,
) -> Vec<Split> {
    let traces: Vec<_> = segments.iter().map(Recent::traces).collect();
    let may_repeat = may_repeat(&traces);
    let mut all: Vec<(Number, Place)> = Vec::new();
    for (place, traces) in (0..).zip(&traces) {
        let suspects = traces
            .iter()
            .filter(|trace| may_repeat(**trace) || table.blocks_of(**trace).next().is_some());
        all.extend(suspects.map(|trace| (*trace, place)));
    }
    all.sort_unstable();
    all.dedup();
    let mut splits = Vec::new();
    for live in all.chunk_by(|one, next| one.0 == next.0) {
        let (trace, first) = (live[0].0, &segments[live[0].1 as usize]);
        let stored: Vec<Place> = places_of(trace, table, places).collect();
        if live.len() + stored.len() < 2 {
            continue;
        }
        // A copy is not let into the open segment of a lane, however many pieces that has.
        let live = live.iter().map(|(_, place)| *place);
        let is_apart = |segment: &Recent| segment.block().is_some() || segment.lane != first.lane;
        if wanted == Wanted::All
            || !stored.is_empty()
            || live.clone().any(|at| is_apart(&segments[at as usize]))
        {
            splits.push((trace, live.chain(stored).collect()));
        }
    }
    splits
}

/// Tells of a trace whether it may stand in the lists more than once; false is certain. Few do, and sorting all would take a tenth
/// of a question.
fn may_repeat(lists: &[Arc<[Number]>]) -> impl Fn(Number) -> bool + use<> {
    /// So one in 32 seems to, at most.
    const BITS_A_TRACE: usize = 32;
    let count: usize = lists.iter().map(|list| list.len()).sum();
    let words = (count * BITS_A_TRACE / 64).next_power_of_two();
    // The numbers are hashes.
    let bit = move |trace: Number| {
        let word = usize::try_from((trace / 64) & (words as u64 - 1)).expect("fewer than words");
        (word, 1_u64 << (trace % 64))
    };
    let mut once_and_again = vec![(0, 0); words];
    for (word, bit) in lists.iter().flat_map(|list| list.iter().copied().map(bit)) {
        let (once, again) = &mut once_and_again[word];
        *again |= *once & bit;
        *once |= bit;
    }
    move |trace| {
        let (word, bit) = bit(trace);
        once_and_again[word].1 & bit != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_trace_that_repeats_is_missed_and_few_others_seem_to() {
        let number =
            |n: u128| takt_block::TraceFilter::number(takt_model::TraceId(n.to_be_bytes()));
        let lists = [0..4000, 3990..8000, 8000..8000].map(|list| list.map(number).collect());
        let may_repeat = may_repeat(&lists);
        assert!((3990..4000).map(number).all(&may_repeat));
        assert!((0..8000).filter(|n| may_repeat(number(*n))).count() < 400);
        assert!(!super::may_repeat(&[])(number(1)));
    }
}
