//! The keys by which a [rollup](crate::rollup) groups spans, and the exemplars of such a group.

use takt_model::{SpanId, TraceId};

use crate::SpanColumns;

/// One minute in nanoseconds.
pub const MINUTE: u64 = 60_000_000_000;
/// The key of the service name, which is the one resource attribute that every rollup has.
pub const SERVICE: &str = "service.name";

/// The values that the spans of one counted group (a *cell*) have in common.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SpanGroupKey {
    /// A code in the rollup's [`ResourceGroups`](crate::rollup::ResourceGroups).
    pub resource: u32,
    pub name: u32,
    pub kind: u8,
    pub status: u8,
    pub is_root: bool,
    /// The end of the cell's interval, in minutes since the Unix epoch. Like a query step, the interval includes its end
    /// and excludes its start.
    pub minute: u32,
}

/// An example of the spans in a cell.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SpanExemplar {
    pub trace: TraceId,
    pub span: SpanId,
    pub start: u64,
    pub duration: u64,
}

impl SpanGroupKey {
    /// Returns the group key of the span at `row`, or `None` if its start time is out of range. `groups` gives the
    /// value of [`SpanGroupKey::resource`] for each resource. The key's `name` is a code in the name dictionary of
    /// `columns`.
    #[inline]
    pub(crate) fn from_row(columns: &SpanColumns, row: usize, groups: &[u32]) -> Option<Self> {
        let end = columns.start[row].checked_next_multiple_of(MINUTE)?;
        Some(Self {
            resource: groups[columns.resource[row] as usize],
            name: columns.name[row],
            kind: columns.kind[row],
            status: columns.status[row],
            is_root: columns.parent_id[row].is_zero(),
            minute: u32::try_from(end / MINUTE).ok()?,
        })
    }

    /// Returns the key without its time, which the cells of one *series* have in common.
    #[must_use]
    pub fn series(self) -> Self {
        Self { minute: 0, ..self }
    }

    /// Returns the last nanosecond of the cell's interval.
    #[must_use]
    pub fn minute_end(&self) -> u64 {
        u64::from(self.minute).saturating_mul(MINUTE)
    }
}

impl SpanExemplar {
    #[inline]
    pub(crate) fn from_row(columns: &SpanColumns, row: usize) -> Self {
        Self {
            trace: columns.traces.id[columns.trace[row] as usize],
            span: columns.span_id[row],
            start: columns.start[row],
            duration: columns.duration[row],
        }
    }

    /// Replaces this exemplar by `other` if that has the lower rank.
    #[inline]
    pub(crate) fn keep_lower_rank(&mut self, other: Self) {
        let order = |it: &Self| {
            let trace = (exemplar_trace_rank(it.trace), it.trace);
            (trace, exemplar_span_rank(it.span), it.start, it.duration)
        };
        if order(&other) < order(self) {
            *self = other;
        }
    }
}

/// Returns the smallest n for which `duration` is at most 2^n.
#[inline]
pub(crate) fn ceil_log2(duration: u64) -> u8 {
    let power = u64::BITS - duration.saturating_sub(1).leading_zeros();
    u8::try_from(power).expect("at most 64")
}

/// Returns a trace's pseudo-random rank. The traces with the lowest ranks provide the exemplars. Exemplars are stored
/// and merged, so every process must compute the same rank.
///
/// Applies the splitmix64 finalizer to both halves of the ID, because not all bits of an ID are always random.
#[must_use]
#[inline]
#[expect(clippy::cast_possible_truncation, reason = "both halves are wanted")]
pub fn exemplar_trace_rank(trace: TraceId) -> u64 {
    let bits = u128::from_be_bytes(trace.0);
    mix_bits(mix_bits((bits >> 64) as u64 ^ 0x9e37_79b9_7f4a_7c15) ^ bits as u64)
}

/// Returns a deterministic pseudo-random rank for a span.
#[must_use]
#[inline]
pub fn exemplar_span_rank(span: SpanId) -> u64 {
    mix_bits(u64::from_be_bytes(span.0))
}

/// Scrambles 64 bits with the splitmix64 finalizer.
#[must_use]
#[inline]
pub fn mix_bits(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}
