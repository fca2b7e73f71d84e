//! The columnar layout of spans, which the live store, the engine and the blocks share.

pub(crate) mod memory;

use std::sync::OnceLock;

use hashbrown::HashTable;
use takt_model::{SpanId, TraceId};

use crate::attrs::{AttrTable, SparseColumn, ValueRef};
use crate::dict::{self, Dict};
use memory::HeapSize;

/// The row index that means "no row", such as the parent of a root span.
pub const NO_ROW: u32 = u32::MAX;

/// An OTLP span kind, as its protobuf enum number. Unknown numbers are preserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanKind(pub u8);

impl SpanKind {
    /// The TraceQL name of each span kind, indexed by its OTLP number.
    pub const NAMES: [&'static str; 6] = takt_model::KINDS;
    pub const SERVER: Self = Self(2);
    pub const CLIENT: Self = Self(3);
    pub const PRODUCER: Self = Self(4);
    pub const CONSUMER: Self = Self(5);
}

/// OTLP's status code, by its number on the wire (0 unset, 1 ok, 2 error).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanStatusCode(pub u8);

impl SpanStatusCode {
    /// The TraceQL name of each status code, indexed by its OTLP number.
    pub const NAMES: [&'static str; 3] = takt_model::STATUSES;
    pub const UNSET: Self = Self(0);
    pub const ERROR: Self = Self(2);
}

/// Spans stored as columns. In each vector of length [`SpanColumns::len`], index `row` belongs to the same span.
///
/// A block reader may leave a column empty if the query does not need that column. The query's projection lists the
/// columns that are filled.
#[derive(Debug, Clone, Default)]
pub struct SpanColumns {
    pub traces: TraceTable,
    /// The trace of each span, as an index (the trace's *ordinal*) into `traces`.
    pub trace: Vec<u32>,
    /// The previous row of the same trace, or [`NO_ROW`]. With `traces.last_row`, this column forms a linked list of
    /// each trace's rows. The column may be empty if each trace's rows are [contiguous](Self::clustered).
    pub previous: Vec<u32>,
    pub span_id: Vec<SpanId>,
    /// The parent's span ID, or all zeros if the span has no parent.
    pub parent_id: Vec<SpanId>,
    /// The row of the parent, or [`NO_ROW`] if the span is a root or its parent is not in these columns.
    /// Blocks store this column. In the live store it is empty, because parents can still arrive.
    pub parent: Vec<u32>,
    /// Start time in nanoseconds since the Unix epoch.
    pub start: Vec<u64>,
    /// Duration in nanoseconds, always below 2^63. It is zero if the span ends before it starts.
    pub duration: Vec<u64>,
    /// For each span whose end time is not `start + duration`, such as one that ends before it starts:
    /// `start + duration` minus the end time that the client sent, with wrapping arithmetic.
    pub ends_before: SparseColumn<u64>,
    pub name: Vec<u32>,
    pub names: Dict,
    pub kind: Vec<u8>,
    pub status: Vec<u8>,
    /// Each span's status message, as a code in the dictionary `messages`. Spans without a message have no entry.
    pub status_message: SparseColumn<u32>,
    pub messages: Dict,
    pub trace_state: SparseColumn<u32>,
    pub trace_states: Dict,
    /// The OTLP `flags` of the spans in which they are not zero.
    pub flags: SparseColumn<u32>,
    pub dropped_attributes: SparseColumn<u32>,
    pub dropped_events: SparseColumn<u32>,
    pub dropped_links: SparseColumn<u32>,
    /// The OTLP `type` of the spans that have one, as a code in the dictionary `span_types`.
    pub span_type: SparseColumn<u32>,
    pub span_types: Dict,
    /// Index into `resources`.
    pub resource: Vec<u32>,
    /// Index into `scopes`.
    pub scope: Vec<u32>,
    pub attrs: AttrTable,
    pub resources: ResourceTable,
    pub scopes: ScopeTable,
    pub events: EventColumns,
    pub links: LinkColumns,
    /// Whether the rows of each trace are contiguous, ending at its [`TraceTable::last_row`].
    pub clustered: bool,
}

/// The distinct resources.
#[derive(Debug, Clone, Default)]
pub struct ResourceTable {
    /// Each resource's `service.name`, as a code in `services`. The name is empty if it is missing or not a string.
    pub service: Vec<u32>,
    pub services: Dict,
    pub attrs: AttrTable,
    pub dropped_attributes: SparseColumn<u32>,
    /// Each resource's schema URL, as a code in the dictionary `schema_urls`.
    pub schema_url: SparseColumn<u32>,
    pub schema_urls: Dict,
    /// The entity references of the resources that have any, as a code in `entity_ref_lists`.
    pub entity_refs: SparseColumn<u32>,
    /// Each entry has all `entity_refs` fields of one `Resource`, encoded with their tags.
    pub entity_ref_lists: Dict,
}

/// The distinct instrumentation scopes.
#[derive(Debug, Clone, Default)]
pub struct ScopeTable {
    pub name: Vec<u32>,
    pub names: Dict,
    pub version: Vec<u32>,
    pub versions: Dict,
    pub attrs: AttrTable,
    pub dropped_attributes: SparseColumn<u32>,
    pub schema_url: SparseColumn<u32>,
    pub schema_urls: Dict,
}

/// Span events, one per row, ordered by span. The events of one span keep their original order.
#[derive(Debug, Clone, Default)]
pub struct EventColumns {
    /// The row of the span that each event belongs to, in ascending order.
    pub span: Vec<u32>,
    /// Time of the event in nanoseconds since the Unix epoch.
    pub time: Vec<u64>,
    pub name: Vec<u32>,
    pub names: Dict,
    pub attrs: AttrTable,
    pub dropped_attributes: SparseColumn<u32>,
}

/// Links, one row each, ordered by the span they belong to.
#[derive(Debug, Clone, Default)]
pub struct LinkColumns {
    /// The row of the span that each link belongs to, in ascending order.
    pub span: Vec<u32>,
    pub trace_id: Vec<TraceId>,
    pub span_id: Vec<SpanId>,
    pub trace_state: SparseColumn<u32>,
    pub trace_states: Dict,
    pub flags: SparseColumn<u32>,
    pub attrs: AttrTable,
    pub dropped_attributes: SparseColumn<u32>,
}

/// The traces to which a set of spans belongs. A trace's index in these vectors is its *ordinal*. The values cover only
/// the spans in the same [`SpanColumns`], which may be part of a trace.
#[derive(Debug, Clone, Default)]
pub struct TraceTable {
    pub id: Vec<TraceId>,
    /// Earliest start and latest end in nanoseconds since the Unix epoch.
    pub start: Vec<u64>,
    pub end: Vec<u64>,
    /// The trace's last row. Follow [`SpanColumns::previous`] for its other rows.
    pub last_row: Vec<u32>,
    pub spans: Vec<u32>,
    /// The row of the root span (the earliest one without a parent), or [`NO_ROW`].
    pub root: Vec<u32>,
    /// Encoded OTLP size of the trace's spans, which counts towards `max_bytes_per_trace`.
    pub bytes: Vec<u64>,
    /// Index from trace ID to ordinal, built on the first lookup. Until then, callers may fill the other fields.
    by_id: OnceLock<HashTable<u32>>,
}

/// The summary of a trace that a search result shows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TraceSummary {
    pub id: TraceId,
    pub start: u64,
    pub end: u64,
    /// The service of the root span. Empty if no root span is known.
    pub root_service: String,
    pub root_name: String,
    /// The start time of the root span, used to choose the earlier root when two summaries are merged.
    pub root_start: Option<u64>,
    /// For each service, its name, its number of spans and its number of spans with an error. Sorted by name.
    pub services: Vec<(String, u32, u32)>,
}

impl EventColumns {
    /// Keeps the first `keep` events.
    pub(crate) fn truncate(&mut self, keep: usize) {
        self.span.truncate(keep);
        self.time.truncate(keep);
        self.name.truncate(keep);
        let row = u32::try_from(keep).unwrap_or(NO_ROW);
        self.attrs
            .columns
            .iter_mut()
            .for_each(|column| column.truncate_from(row));
        self.dropped_attributes.truncate_from(row);
    }
}

impl LinkColumns {
    /// The attribute in which OpenTracing bridges store the type of a reference.
    pub(crate) const REFERENCE_TYPE: &'static str = "opentracing.ref_type";

    /// Whether a link points into `trace` and is marked as OpenTracing's `child_of`.
    pub(crate) fn is_child_of(&self, link: usize, trace: TraceId) -> bool {
        let row = u32::try_from(link).unwrap_or(NO_ROW);
        self.trace_id[link] == trace
            && self.attrs.get(row, Self::REFERENCE_TYPE) == Some(ValueRef::String("child_of"))
    }

    /// Keeps the first `keep` links.
    pub(crate) fn truncate(&mut self, keep: usize) {
        self.span.truncate(keep);
        self.trace_id.truncate(keep);
        self.span_id.truncate(keep);
        let row = u32::try_from(keep).unwrap_or(NO_ROW);
        self.trace_state.truncate_from(row);
        self.flags.truncate_from(row);
        self.attrs
            .columns
            .iter_mut()
            .for_each(|column| column.truncate_from(row));
        self.dropped_attributes.truncate_from(row);
    }
}

impl TraceTable {
    /// Creates an empty table with capacity for `traces` traces.
    #[must_use]
    pub fn with_capacity(traces: usize) -> Self {
        Self {
            id: Vec::with_capacity(traces),
            start: Vec::with_capacity(traces),
            end: Vec::with_capacity(traces),
            last_row: Vec::with_capacity(traces),
            spans: Vec::with_capacity(traces),
            root: Vec::with_capacity(traces),
            bytes: Vec::with_capacity(traces),
            by_id: OnceLock::new(),
        }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.id.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.id.is_empty()
    }

    /// Returns the ordinal (the index in this table) of the trace with this ID.
    #[must_use]
    pub fn find(&self, id: TraceId) -> Option<u32> {
        let by_id = self.by_id.get_or_init(|| build_id_index(&self.id));
        let is_it = |ordinal: &u32| self.id[*ordinal as usize] == id;
        by_id.find(dict::hash(&id.0), is_it).copied()
    }

    /// Returns the index of the trace with this ID. If the table does not have the trace, adds it without spans.
    pub fn find_or_insert(&mut self, id: TraceId) -> u32 {
        self.find(id).unwrap_or_else(|| self.push(id))
    }

    /// Adds a trace without spans, and returns its ordinal. The table must not have the trace yet.
    pub(crate) fn push(&mut self, id: TraceId) -> u32 {
        let ordinal =
            u32::try_from(self.id.len()).expect("fewer traces than rows, and rows are u32");
        self.id.push(id);
        self.start.push(u64::MAX);
        self.end.push(0);
        self.last_row.push(NO_ROW);
        self.spans.push(0);
        self.root.push(NO_ROW);
        self.bytes.push(0);
        if let Some(by_id) = self.by_id.get_mut() {
            by_id.insert_unique(dict::hash(&id.0), ordinal, id_hasher(&self.id));
        }
        ordinal
    }

    #[must_use]
    pub fn memory(&self) -> usize {
        self.heap_bytes()
    }
}

/// Builds a hash table that finds the position of a trace ID in `ids`. Lookups must hash the ID with [`dict::hash`].
#[must_use]
pub fn build_id_index(ids: &[TraceId]) -> HashTable<u32> {
    let mut table = HashTable::with_capacity(ids.len());
    for (ordinal, id) in (0..).zip(ids) {
        table.insert_unique(dict::hash(&id.0), ordinal, id_hasher(ids));
    }
    table
}

fn id_hasher(ids: &[TraceId]) -> impl Fn(&u32) -> u64 {
    |ordinal| dict::hash(&ids[*ordinal as usize].0)
}

impl HeapSize for TraceTable {
    fn heap_bytes(&self) -> usize {
        let Self {
            id,
            start,
            end,
            last_row,
            spans,
            root,
            bytes,
            by_id,
        } = self;
        let times = start.heap_bytes() + end.heap_bytes();
        let numbers =
            last_row.heap_bytes() + spans.heap_bytes() + root.heap_bytes() + bytes.heap_bytes();
        id.heap_bytes() + times + numbers + dict::hash_table_bytes(by_id, id.len())
    }

    fn trim(&mut self) {
        let Self {
            id,
            start,
            end,
            last_row,
            spans,
            root,
            bytes,
            by_id,
        } = self;
        id.trim();
        for times in [start, end, bytes] {
            times.trim();
        }
        for numbers in [last_row, spans, root] {
            numbers.trim();
        }
        if let Some(by_id) = by_id.get_mut() {
            by_id.shrink_to_fit(id_hasher(id));
        }
    }
}

impl SpanColumns {
    /// The number of spans.
    #[must_use]
    pub fn len(&self) -> usize {
        self.trace.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.trace.is_empty()
    }

    /// Returns columns with copies of these resources and scopes, but no spans. The decoder of the original columns can
    /// add spans to the copy, because resources and scopes keep their row numbers.
    /// [`reorder::extend`](crate::reorder::extend) later moves those spans to the original.
    #[must_use]
    pub fn clone_without_spans(&self) -> Self {
        Self {
            resources: self.resources.clone(),
            scopes: self.scopes.clone(),
            ..Self::default()
        }
    }

    /// Returns the rows of the trace with the ordinal `trace`, from the last row to the first.
    #[inline]
    pub fn trace_rows(&self, trace: u32) -> impl Iterator<Item = u32> + '_ {
        let (traces, at) = (&self.traces, trace as usize);
        let before = |row: &u32| {
            let previous = self.previous.get(*row as usize).copied();
            previous.or_else(|| row.checked_sub(1))
        };
        std::iter::successors(Some(traces.last_row[at]), before).take(traces.spans[at] as usize)
    }

    /// Starts a new row as the last row of `trace`. The caller fills the span's other columns.
    #[inline]
    pub(crate) fn push_row(&mut self, trace: u32) {
        let row = u32::try_from(self.len()).expect("rows are u32 by construction");
        if self.previous.is_empty() && row > 0 {
            self.build_previous_row_links();
        }
        let at = trace as usize;
        let before = std::mem::replace(&mut self.traces.last_row[at], row);
        self.previous.push(before);
        self.trace.push(trace);
        self.traces.spans[at] += 1;
    }

    /// Links each span to the previous span of its trace, by filling `previous`. The rows of each trace must be
    /// contiguous.
    #[cold]
    fn build_previous_row_links(&mut self) {
        let pairs = (0..).zip(self.trace.windows(2));
        let later = pairs.map(|(row, pair)| if pair[0] == pair[1] { row } else { NO_ROW });
        self.previous = std::iter::once(NO_ROW).chain(later).collect();
    }

    /// Returns the span's end time as the client sent it, in nanoseconds since the Unix epoch. It may precede the
    /// start.
    #[must_use]
    pub fn end_time(&self, row: u32) -> u64 {
        let end = self.start[row as usize].wrapping_add(self.duration[row as usize]);
        end.wrapping_sub(self.ends_before.get(row).unwrap_or_default())
    }

    #[must_use]
    pub fn service(&self, row: u32) -> &str {
        let resource = self.resource[row as usize] as usize;
        self.resources
            .services
            .text(self.resources.service[resource])
    }

    /// Returns the summary of a trace. Needs the columns `resource`, `status`, `name` and `start`.
    #[must_use]
    pub fn trace_summary(&self, trace: u32) -> TraceSummary {
        let mut services = std::collections::BTreeMap::<&str, (u32, u32)>::new();
        for row in self.trace_rows(trace) {
            let counts = services.entry(self.service(row)).or_default();
            counts.0 += 1;
            counts.1 += u32::from(self.status[row as usize] == SpanStatusCode::ERROR.0);
        }
        let at = trace as usize;
        let root = self.traces.root[at];
        let known = root != NO_ROW;
        TraceSummary {
            id: self.traces.id[at],
            start: self.traces.start[at],
            end: self.traces.end[at],
            root_service: if known {
                self.service(root).to_owned()
            } else {
                String::new()
            },
            root_name: if known {
                self.names.text(self.name[root as usize]).to_owned()
            } else {
                String::new()
            },
            root_start: known.then(|| self.start[root as usize]),
            services: services
                .into_iter()
                .map(|(service, (spans, errors))| (service.to_owned(), spans, errors))
                .collect(),
        }
    }

    /// The events of a span as a range of rows in `events`.
    #[must_use]
    pub fn event_rows(&self, row: u32) -> std::ops::Range<u32> {
        event_or_link_range(&self.events.span, row)
    }

    /// The links of a span as a range of rows in `links`.
    #[must_use]
    pub fn link_rows(&self, row: u32) -> std::ops::Range<u32> {
        event_or_link_range(&self.links.span, row)
    }
}

impl TraceSummary {
    /// Merges the summary of another fragment of the same trace. Widens the time range, adds the counts, and keeps the
    /// earlier root.
    pub fn merge(&mut self, other: Self) {
        self.start = self.start.min(other.start);
        self.end = self.end.max(other.end);
        let earlier = match (self.root_start, other.root_start) {
            (None, Some(_)) => true,
            (Some(mine), Some(theirs)) => theirs < mine,
            (_, None) => false,
        };
        if earlier {
            self.root_service = other.root_service;
            self.root_name = other.root_name;
            self.root_start = other.root_start;
        }
        for (service, spans, errors) in other.services {
            match self
                .services
                .binary_search_by(|known| known.0.cmp(&service))
            {
                Ok(at) => {
                    self.services[at].1 += spans;
                    self.services[at].2 += errors;
                }
                Err(at) => self.services.insert(at, (service, spans, errors)),
            }
        }
    }
}

fn event_or_link_range(spans: &[u32], row: u32) -> std::ops::Range<u32> {
    #[expect(
        clippy::cast_possible_truncation,
        reason = "child rows are u32 by construction"
    )]
    let point = |n: usize| n as u32;
    let start = spans.partition_point(|span| *span < row);
    let length = spans[start..]
        .iter()
        .take_while(|span| **span == row)
        .count();
    point(start)..point(start + length)
}
