//! Search results: traces with their matching spansets, and their sort order.

use takt_model::{SpanId, TraceId};
use takt_trace::Value;
use takt_traceql::{Order, OrderKey};

/// The order and size limits of a search result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SearchOptions {
    /// Maximum number of traces.
    pub limit: usize,
    /// Maximum number of spans returned for each spanset, or 0 for no limit.
    pub spans_per_set: usize,
    pub order: Order,
    /// Pagination cursor: only traces that sort after it are returned. It consists of the sort
    /// value (start or duration, in nanoseconds) and the ID of a trace.
    pub after: Option<(u64, TraceId)>,
}

/// A matching trace with its spansets.
#[derive(Debug, Clone, PartialEq)]
pub struct TraceHit {
    pub trace: TraceId,
    /// Earliest start of the trace's spans in the columns, in nanoseconds since the Unix epoch.
    pub start: u64,
    pub end: u64,
    /// The spansets. `search` orders them by their first spans.
    pub sets: Vec<SpansetHit>,
}

/// A spanset in a search result.
#[derive(Debug, Clone, PartialEq)]
pub struct SpansetHit {
    /// Number of spans in the spanset. `spans` may list fewer.
    pub matched: u32,
    /// The returned spans. `search` orders them by start time.
    pub spans: Vec<SpanHit>,
    /// The spanset's grouping values and aggregates, under keys such as `by(…)` and `count()`.
    pub attributes: Vec<(String, Value)>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct SpanHit {
    pub span_id: SpanId,
    pub start: u64,
    pub duration: u64,
    /// The span's name, if the query refers to it.
    pub name: Option<String>,
    /// The other fields that the query refers to, in query order. Each key is an attribute name
    /// (by default without its scope), or the name of an intrinsic.
    pub attributes: Vec<(String, Value)>,
}

impl SpanHit {
    /// Returns the heap memory used, in bytes, excluding the struct itself.
    pub(crate) fn memory(&self) -> usize {
        self.name.as_ref().map_or(0, String::len) + attribute_bytes(&self.attributes)
    }
}

impl TraceHit {
    /// Returns the memory used, in bytes, including the struct itself.
    #[must_use]
    pub fn memory(&self) -> usize {
        let sets = self.sets.iter().map(|set| {
            let spans: usize = set.spans.iter().map(SpanHit::memory).sum();
            size_of_val(set) + attribute_bytes(&set.attributes) + size_of_val(&*set.spans) + spans
        });
        size_of::<Self>() + sets.sum::<usize>()
    }

    /// Returns the value that `order` sorts by: the start or the duration, in nanoseconds.
    #[must_use]
    pub fn start_or_duration(&self, order: Order) -> u64 {
        start_or_duration(order, self.start, self.end)
    }

    /// Returns a key whose ascending order is the order of results. The trace ID breaks ties.
    pub(crate) fn sort_key(&self, order: Order) -> (u64, TraceId) {
        sort_key(order, self.start, self.end, self.trace)
    }
}

fn attribute_bytes(attributes: &[(String, Value)]) -> usize {
    let texts = attributes.iter().map(|(key, value)| {
        let value = match value {
            Value::String(text) => text.len(),
            Value::Other(bytes) => bytes.len(),
            Value::Int(_) | Value::Float(_) | Value::Bool(_) => 0,
        };
        key.len() + value
    });
    size_of_val(attributes) + texts.sum::<usize>()
}

/// The order that puts the trace with the latest start first.
pub const NEWEST_FIRST: Order = Order {
    key: OrderKey::Start,
    ascending: false,
};

fn start_or_duration(order: Order, start: u64, end: u64) -> u64 {
    match order.key {
        OrderKey::Start => start,
        OrderKey::Duration => end.saturating_sub(start),
    }
}

/// Returns a key whose ascending order is the order of results. The trace ID breaks ties.
pub(crate) fn sort_key(order: Order, start: u64, end: u64, trace: TraceId) -> (u64, TraceId) {
    sort_key_from_value(order, start_or_duration(order, start, end), trace)
}

/// Returns the sort key of a trace from `key`, the start or duration that `order` sorts by.
pub(crate) fn sort_key_from_value(order: Order, key: u64, trace: TraceId) -> (u64, TraceId) {
    (if order.ascending { key } else { u64::MAX - key }, trace)
}
