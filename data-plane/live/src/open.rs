//! The open segment: spans that readers hold never change, and whoever appends never waits for them.
//!
//! It is one piece as long as nobody reads. A piece that a reader holds when the next record comes stays
//! as it is, and the record begins another one. Pieces come together again in two ways: the writer goes
//! on in a piece that was let go, at the cost of what came meanwhile, and readers copy small neighbours
//! into one while others hold them.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::Arc;

use takt_journal::Offset;
use takt_model::{TraceId, UnixNano};
use takt_trace::{SpanColumns, reorder};

/// Pieces of fewer spans than this together are always worth being one.
const SMALL: usize = 4096;

/// Spans in the order in which they came, and when those of each trace came, by trace ordinal.
#[derive(Debug, Clone, Default)]
pub(crate) struct Piece {
    pub(crate) columns: SpanColumns,
    pub(crate) arrivals: Arrivals,
}

impl Borrow<SpanColumns> for Piece {
    fn borrow(&self) -> &SpanColumns {
        &self.columns
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Arrivals {
    /// The record that brought the first span; ascending.
    pub(crate) first_offset: Vec<Offset>,
    pub(crate) last_offset: Vec<Offset>,
    pub(crate) first: Vec<UnixNano>,
    pub(crate) last: Vec<UnixNano>,
    /// Traces that claim to be from the future.
    pub(crate) ahead: BTreeMap<u32, Ahead>,
}

/// When a trace from the future came, and from when to when it says that it was.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ahead {
    pub(crate) came: u64,
    pub(crate) start: u64,
    pub(crate) end: u64,
}

impl Arrivals {
    /// True when the trace is new.
    pub(crate) fn note(&mut self, trace: usize, offset: Offset, at: UnixNano) -> bool {
        let is_new = trace == self.last.len();
        if is_new {
            self.first_offset.push(offset);
            self.last_offset.push(offset);
            self.first.push(at);
            self.last.push(at);
        } else {
            (self.last_offset[trace], self.last[trace]) = (offset, at);
        }
        is_new
    }

    pub(crate) fn keep(&self, traces: &[u32]) -> Self {
        fn pick<T: Copy>(all: &[T], traces: &[u32]) -> Vec<T> {
            traces.iter().map(|trace| all[*trace as usize]).collect()
        }
        Self {
            first_offset: pick(&self.first_offset, traces),
            last_offset: pick(&self.last_offset, traces),
            first: pick(&self.first, traces),
            last: pick(&self.last, traces),
            ahead: BTreeMap::new(),
        }
    }
}

impl Piece {
    /// Puts the spans of the piece after this one behind its own.
    fn extend(&mut self, next: &Self) {
        reorder::extend(&mut self.columns, &next.columns);
        let (mine, theirs) = (&mut self.arrivals, &next.arrivals);
        for (trace, id) in next.columns.traces.id.iter().enumerate() {
            let known = self.columns.traces.find(*id);
            let known = known.expect("its spans are here now") as usize;
            mine.note(known, theirs.first_offset[trace], theirs.first[trace]);
            mine.note(known, theirs.last_offset[trace], theirs.last[trace]);
        }
    }

    fn bytes_of(&self, trace: TraceId) -> Option<u64> {
        let traces = &self.columns.traces;
        traces.find(trace).map(|at| traces.bytes[at as usize])
    }
}

/// All pieces of the open segment, the oldest first; without spans there may be none.
#[derive(Debug, Default)]
pub(crate) struct Open(Vec<Arc<Piece>>);

impl Open {
    pub(crate) fn of(piece: Piece) -> Self {
        Self(vec![Arc::new(piece)])
    }

    pub(crate) fn pieces(&self) -> &[Arc<Piece>] {
        &self.0
    }

    /// The piece that takes new spans, and those before it.
    pub(crate) fn growing(&mut self) -> (&mut Piece, Earlier<'_>) {
        let pieces = &mut self.0;
        while let [.., before, last] = &mut pieces[..]
            && last.columns.len() <= before.columns.len()
            && let Some(free) = Arc::get_mut(before)
        {
            free.extend(last);
            pieces.pop();
        }
        let is_free = |last: &mut Arc<Piece>| Arc::get_mut(last).is_some();
        if !pieces.last_mut().is_some_and(is_free) {
            let next = pieces.last().map(|last| Piece {
                columns: last.columns.continued(),
                ..Piece::default()
            });
            pieces.push(Arc::new(next.unwrap_or_default()));
        }
        let (last, earlier) = pieces.split_last_mut().expect("one was made if need be");
        // Nobody else has it, so nothing is copied.
        (Arc::make_mut(last), Earlier(earlier))
    }

    /// All spans as one piece, for a cut. Copies what readers hold.
    pub(crate) fn whole(&mut self) -> Option<Arc<Piece>> {
        let mut pieces = std::mem::take(&mut self.0).into_iter();
        let mut whole = pieces.next()?;
        for piece in pieces {
            Arc::make_mut(&mut whole).extend(&piece);
        }
        self.0.push(Arc::clone(&whole));
        Some(whole)
    }

    /// Takes `joined` for the pieces it was made of, unless a cut took them meanwhile.
    pub(crate) fn replace(&mut self, pieces: &[Arc<Piece>], joined: Vec<Arc<Piece>>) {
        let is_same = |(mine, theirs): (&Arc<Piece>, &Arc<Piece>)| Arc::ptr_eq(mine, theirs);
        if self.0.len() >= pieces.len() && self.0.iter().zip(pieces).all(is_same) {
            self.0.splice(..pieces.len(), joined);
        }
    }
}

/// The pieces that take no more spans.
pub(crate) struct Earlier<'a>(&'a [Arc<Piece>]);

impl Earlier<'_> {
    pub(crate) fn has(&self, trace: TraceId) -> bool {
        self.0.iter().any(|piece| piece.bytes_of(trace).is_some())
    }

    pub(crate) fn bytes_of(&self, trace: TraceId) -> u64 {
        self.0
            .iter()
            .filter_map(|piece| piece.bytes_of(trace))
            .sum()
    }
}

/// Copies neighbours into one until each piece has at least twice the spans of the one after it, or both
/// together are small. So there are few, and a span is copied few times.
pub(crate) fn joined(pieces: &[Arc<Piece>]) -> Vec<Arc<Piece>> {
    let mut few: Vec<Arc<Piece>> = Vec::new();
    for piece in pieces {
        few.push(Arc::clone(piece));
        while let [.., before, last] = &mut few[..] {
            let (had, adds) = (before.columns.len(), last.columns.len());
            if had >= 2 * adds && had + adds > SMALL {
                break;
            }
            Arc::make_mut(before).extend(last);
            few.pop();
        }
    }
    few
}
