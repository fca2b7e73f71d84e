//! The keys by which a [rollup](crate::rollup) groups spans, and the exemplars of such a group.
//!
//! A query converts the groups to synthetic spans, so that the engine can filter and group them with the same code as
//! real spans.

use takt_model::{SpanId, TraceId};

use crate::attrs::ValueRef;
use crate::{Dict, SpanColumns};

/// One minute in nanoseconds.
pub const MINUTE: u64 = 60_000_000_000;
/// Maximum number of exemplar traces for one group of spans. Dashboards request at most this many for each query step.
pub const MAX_EXEMPLARS: usize = 2;
/// The key of the service name, which is the only resource attribute by which span counts are grouped.
pub const SERVICE: &str = "service.name";

/// The values that the spans of one counted group (a *cell*) have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SpanGroupKey {
    /// The service name's code in the dictionary `services`, plus one. 0 means that the resource has no service name.
    pub service: u32,
    pub name: u32,
    pub kind: u8,
    pub status: u8,
    pub is_root: bool,
    /// The minute in which the spans start: `((minute - 1) * MINUTE, minute * MINUTE]`. Like a query step, the interval
    /// excludes its start.
    pub minute: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanExemplar<T = u32> {
    /// The span's trace: its index in a trace table while spans are counted, and its ID in a finished rollup.
    pub trace: T,
    pub span: SpanId,
    pub start: u64,
    pub duration: u64,
}

impl SpanGroupKey {
    /// Returns the group key of the span at `row`, or `None` if its start time is out of range. `services` gives the
    /// value of [`SpanGroupKey::service`] for each resource. The key's `name` is a code in the name dictionary of
    /// `columns`.
    #[inline]
    pub(crate) fn from_row(columns: &SpanColumns, row: usize, services: &[u32]) -> Option<Self> {
        let end = columns.start[row].checked_next_multiple_of(MINUTE)?;
        Some(Self {
            service: services[columns.resource[row] as usize],
            name: columns.name[row],
            kind: columns.kind[row],
            status: columns.status[row],
            is_root: columns.parent_id[row].is_zero(),
            minute: u32::try_from(end / MINUTE).ok()?,
        })
    }

    /// Returns the last nanosecond of the key's minute.
    #[must_use]
    pub fn minute_end(&self) -> u64 {
        u64::from(self.minute).saturating_mul(MINUTE)
    }
}

impl SpanExemplar {
    #[inline]
    pub(crate) fn from_row(columns: &SpanColumns, row: usize) -> Self {
        Self {
            trace: columns.trace[row],
            span: columns.span_id[row],
            start: columns.start[row],
            duration: columns.duration[row],
        }
    }

    /// Returns a synthetic span that stands for counted spans. It starts in the minute of `key`, and lasts just over
    /// 2^(`power` - 1) nanoseconds, or 0 if `power` is 0.
    pub(crate) fn synthetic_span(trace: u32, key: &SpanGroupKey, power: u8) -> Self {
        Self {
            trace,
            span: SpanId::default(),
            start: key.minute_end(),
            duration: power.checked_sub(1).map_or(0, |half| (1 << half) + 1),
        }
    }
}

impl<T: Copy> SpanExemplar<T> {
    /// Returns this example span with its `trace` field replaced, for example to turn a trace's index into its ID.
    #[must_use]
    pub fn with_trace<U>(self, trace: U) -> SpanExemplar<U> {
        SpanExemplar {
            trace,
            span: self.span,
            start: self.start,
            duration: self.duration,
        }
    }
}

/// Returns the smallest n for which `duration` is at most 2^n.
#[inline]
pub(crate) fn ceil_log2(duration: u64) -> u8 {
    let power = u64::BITS - duration.saturating_sub(1).leading_zeros();
    u8::try_from(power).expect("at most 64")
}

/// Adds `span` to `examples` if its trace is among the [`MAX_EXEMPLARS`] traces with the lowest `order`. `examples`
/// stays sorted by `order`, and has at most one span of each trace.
#[inline]
pub(crate) fn offer_exemplar<T: Copy, O: Ord>(
    examples: &mut Vec<SpanExemplar<T>>,
    span: SpanExemplar<T>,
    order: impl Fn(T) -> O,
) {
    let within = |it: &SpanExemplar<T>| (exemplar_span_rank(it.span), it.start, it.duration);
    match examples.binary_search_by_key(&order(span.trace), |it| order(it.trace)) {
        Ok(at) if within(&span) < within(&examples[at]) => examples[at] = span,
        Ok(_) | Err(MAX_EXEMPLARS..) => {}
        Err(at) => {
            examples.truncate(MAX_EXEMPLARS - 1);
            examples.insert(at, span);
        }
    }
}

/// Returns span columns without spans, to which [`append_synthetic_span`] can add synthetic ones. They have one resource without a
/// service name, and one for each name in `services`.
pub(crate) fn empty_columns(services: &Dict, names: &Dict) -> SpanColumns {
    let mut columns = SpanColumns {
        names: names.clone(),
        ..SpanColumns::default()
    };
    let resources = &mut columns.resources;
    resources.service.push(resources.services.intern(b""));
    for code in (0..).take(services.len()) {
        let name = services.text(code);
        resources
            .service
            .push(resources.services.intern(name.as_bytes()));
        let column = resources.attrs.column_mut(SERVICE);
        column.push(code + 1, ValueRef::String(name));
    }
    columns
}

/// Returns a dictionary of the service names, and the value of [`SpanGroupKey::service`] for each resource. Returns
/// `None` if a service name is not a string.
pub(crate) fn service_codes(columns: &SpanColumns) -> Option<(Dict, Vec<u32>)> {
    let (resources, mut names) = (&columns.resources, Dict::default());
    let rows = (0..).take(resources.service.len());
    let numbers = rows.map(|row| match resources.attrs.get(row, SERVICE) {
        None => Some(0),
        Some(ValueRef::String(name)) => Some(names.intern(name.as_bytes()) + 1),
        Some(_) => None,
    });
    let numbers = numbers.collect::<Option<_>>()?;
    Some((names, numbers))
}

/// Appends a synthetic span with the fields of `key` and the IDs and times of `span`. `columns` must come from
/// [`empty_columns`].
pub(crate) fn append_synthetic_span(
    columns: &mut SpanColumns,
    key: &SpanGroupKey,
    span: SpanExemplar,
) {
    let (traces, at) = (&mut columns.traces, span.trace as usize);
    traces.start[at] = traces.start[at].min(span.start);
    traces.end[at] = traces.end[at].max(span.start.saturating_add(span.duration));
    columns.push_row(span.trace);
    columns.span_id.push(span.span);
    columns.parent_id.push(SpanId([u8::from(!key.is_root); 8]));
    columns.start.push(span.start);
    columns.duration.push(span.duration);
    columns.name.push(key.name);
    columns.kind.push(key.kind);
    columns.status.push(key.status);
    columns.resource.push(key.service);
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
