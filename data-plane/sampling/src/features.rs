//! What is kept in memory of a trace that waits: as little as its tenant's policies need.

use takt_model::{SpanId, TraceId};
use takt_policy::carried_out::OF_ROOT;
use takt_policy::sampling::Threshold;
use takt_policy::trace_state;
use takt_trace::{Dict, SpanColumns, Status, ValueRef};

use crate::decision::randomness;
use crate::hash::{fnv, mix};
use crate::span::{Prepared, SpanTest, attribute, state};

/// The shape of a larger trace is that of its first spans.
const MOST_ROWS: usize = 10_000;
/// Of the attributes that keys are made of, so many different values are told apart in one trace.
const MOST_VALUES: usize = 64;

/// What a set of policies asks of single spans.
#[derive(Debug, Default)]
pub(crate) struct Probes {
    pub(crate) tests: Vec<SpanTest>,
    /// What keys are made of; `root.` before a name asks the root span.
    pub(crate) attributes: Vec<String>,
    /// Whether somebody wants to know who called whom.
    pub(crate) needs_rows: bool,
}

/// What is known of a trace.
#[derive(Debug, Clone)]
pub(crate) struct Features {
    pub(crate) id: TraceId,
    start: u64,
    end: u64,
    pub(crate) spans: u32,
    /// As OTLP.
    pub(crate) bytes: u64,
    pub(crate) randomness: u64,
    /// The lowest threshold by which somebody has sampled its spans before.
    pub(crate) sampled_by: Threshold,
    /// The operation of its root span or, until that has come, of its earliest.
    pub(crate) entry: Operation,
    pub(crate) has_root: bool,
    pub(crate) held: Option<Box<Held>>,
    /// Bit by bit, which tests a span has satisfied.
    satisfied: Box<[u64]>,
    /// The number of an attribute and the hash of a value, each pair once.
    values: Vec<(usize, u64)>,
    pub(crate) rows: Vec<Row>,
    /// It was kept early, and waits only so that policies learn from it.
    pub(crate) is_decided: bool,
    /// Some of its spans were not asked, so it is kept.
    pub(crate) is_unjudged: bool,
}

/// Of a trace that was due, and waits on for its root.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Held {
    /// No record before this has a span of it.
    pub(crate) from: u64,
    /// Seconds between the one that it began in and the one that it is decided with.
    pub(crate) waited: u64,
    /// Its entry operation when it was first due.
    pub(crate) entry: Operation,
}

impl Held {
    /// Of one that was not held yet, as it would begin in a second whose records begin at `from`.
    pub(crate) fn of(trace: &Features, from: u64) -> Self {
        trace.held.as_deref().copied().unwrap_or(Self {
            from,
            waited: 0,
            entry: trace.entry,
        })
    }
}

/// The hash of a service and a span's name.
pub(crate) type Operation = u64;

/// One span, in 32 bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Row {
    id: SpanId,
    parent: SpanId,
    pub(crate) operation: Operation,
    pub(crate) micros: u32,
    pub(crate) has_failed: bool,
}

/// Spans, ready to be probed: what is cheaper for all of them at once is done.
pub(crate) struct Probed<'a> {
    probes: &'a Probes,
    pub(crate) columns: &'a SpanColumns,
    /// None if they took too long.
    tests: Option<Vec<Prepared<'a>>>,
    /// Hashes, by code.
    services: Vec<u64>,
    names: Vec<u64>,
    /// For how many bytes 1,024 of a span count.
    bytes_per_kib: u64,
}

impl Probes {
    pub(crate) fn over<'a>(
        &'a self,
        columns: &'a SpanColumns,
        still: &dyn Fn() -> bool,
    ) -> Probed<'a> {
        let hashes = |dict: &Dict| dict.iter().map(fnv).collect();
        Probed {
            probes: self,
            columns,
            tests: self
                .tests
                .iter()
                .map(|test| test.over(columns, still))
                .collect(),
            services: hashes(&columns.resources.services),
            names: hashes(&columns.names),
            bytes_per_kib: 1024,
        }
    }

    /// Of a trace of which no span was seen.
    pub(crate) fn begin(&self, id: TraceId) -> Features {
        Features {
            id,
            start: u64::MAX,
            end: 0,
            spans: 0,
            bytes: 0,
            randomness: randomness(id),
            sampled_by: Threshold::NEVER,
            entry: 0,
            has_root: false,
            held: None,
            satisfied: vec![0; self.tests.len().div_ceil(64)].into(),
            values: Vec::new(),
            rows: Vec::new(),
            is_decided: false,
            is_unjudged: false,
        }
    }
}

/// Of a long one, only its ends and its length: one value of a resource is hashed for each span, while nobody else is judged.
fn hash_of_value(bytes: &[u8]) -> u64 {
    const END: usize = 128;
    match bytes.len().checked_sub(END).filter(|tail| *tail > END) {
        Some(tail) => mix(mix(fnv(&bytes[..END]), fnv(&bytes[tail..])), tail as u64),
        None => fnv(bytes),
    }
}

impl Probed<'_> {
    pub(crate) fn is_cut_short(&self) -> bool {
        self.tests.is_none()
    }

    /// The spans came in requests of so many bytes.
    pub(crate) fn sent_as(self, bytes: u64) -> Self {
        let own: u64 = self.columns.traces.bytes.iter().sum();
        Self {
            bytes_per_kib: (1024 * bytes).div_ceil(own.max(1)).max(1024),
            ..self
        }
    }

    /// Takes in a span of a trace that was begun by the same probes.
    pub(crate) fn add(&self, trace: &mut Features, row: u32) {
        let (columns, at) = (self.columns, row as usize);
        let (start, duration) = (columns.start[at], columns.duration[at]);
        let is_root = columns.parent_id[at].is_zero();
        if is_root {
            trace.entry = self.operation(row).max(trace.root().unwrap_or(0));
            trace.has_root = true;
        } else if !trace.has_root && start < trace.start {
            trace.entry = self.operation(row);
        }
        trace.start = trace.start.min(start);
        trace.end = trace.end.max(start.saturating_add(duration));
        trace.spans = trace.spans.saturating_add(1);
        let (table, ordinal) = (&columns.traces, columns.trace[at] as usize);
        trace.bytes += table.bytes[ordinal] * self.bytes_per_kib
            / 1024
            / u64::from(table.spans[ordinal].max(1));
        let state = Some(state(columns, row)).filter(|state| !state.is_empty());
        if let Some(brought) = state.and_then(trace_state::randomness) {
            trace.randomness = brought;
        }
        let sampled_by = state.and_then(trace_state::threshold);
        trace.sampled_by = trace
            .sampled_by
            .min(sampled_by.unwrap_or(Threshold::ALWAYS));
        trace.is_unjudged |= self.is_cut_short();
        for (number, holds) in self.tests.iter().flatten().enumerate() {
            if !trace.has(number) && holds(row) {
                trace.satisfied[number / 64] |= 1 << (number % 64);
            }
        }
        self.add_values(trace, row, is_root);
        if self.probes.needs_rows && trace.rows.len() < MOST_ROWS {
            // Doubling would leave a third of the room empty. Most traces come at once.
            let full = trace.rows.len();
            if full == trace.rows.capacity() {
                let more = (table.spans[ordinal] as usize).max(full / 4);
                trace.rows.reserve_exact(more.min(MOST_ROWS - full));
            }
            trace.rows.push(Row {
                id: columns.span_id[at],
                parent: columns.parent_id[at],
                operation: self.operation(row),
                micros: u32::try_from(duration / 1000).unwrap_or(u32::MAX),
                has_failed: columns.status[at] == Status::ERROR.0,
            });
        }
    }

    fn add_values(&self, trace: &mut Features, row: u32, is_root: bool) {
        for (number, key) in self.probes.attributes.iter().enumerate() {
            let key = match key.strip_prefix(OF_ROOT) {
                Some(_) if !is_root => continue,
                of_root => of_root.unwrap_or(key),
            };
            let value = match attribute(self.columns, row, key) {
                None => continue,
                Some(ValueRef::String(text)) => hash_of_value(text.as_bytes()),
                Some(ValueRef::Other(bytes)) => hash_of_value(bytes),
                Some(ValueRef::Int(number)) => number.cast_unsigned(),
                Some(ValueRef::Float(number)) => number.to_bits(),
                Some(ValueRef::Bool(flag)) => flag.into(),
            };
            if trace.values.len() < MOST_VALUES && !trace.values.contains(&(number, value)) {
                trace.values.push((number, value));
            }
        }
    }

    pub(crate) fn operation(&self, row: u32) -> Operation {
        let (columns, at) = (self.columns, row as usize);
        let service = columns.resources.service[columns.resource[at] as usize];
        mix(
            self.services[service as usize],
            self.names[columns.name[at] as usize],
        )
    }
}

impl Features {
    pub(crate) fn root(&self) -> Option<Operation> {
        self.has_root.then_some(self.entry)
    }

    pub(crate) fn has(&self, test: usize) -> bool {
        self.satisfied[test / 64] >> (test % 64) & 1 == 1
    }

    /// Nanoseconds from the first start to the last end, gaps included.
    pub(crate) fn lasted(&self) -> u64 {
        self.end.saturating_sub(self.start)
    }

    /// A hash of the values that these attributes have, in whatever order spans came.
    pub(crate) fn key(&self, attributes: &[usize]) -> u64 {
        let hashes = self.values.iter().filter_map(|(attribute, value)| {
            let place = attributes.iter().position(|wanted| wanted == attribute)?;
            Some(mix(place as u64, *value))
        });
        hashes.fold(0, u64::wrapping_add)
    }

    /// Caller and callee of each span, sorted. The caller is 0 where there is none, or where its span did not come.
    pub(crate) fn edges(&self) -> Vec<(Operation, Operation)> {
        let id = |span: SpanId| u64::from_le_bytes(span.0);
        let spans = self.rows.iter().map(|row| (id(row.id), row.operation));
        let mut spans: Vec<_> = spans.collect();
        spans.sort_unstable();
        let edges = self.rows.iter().map(|row| {
            let parent = spans.binary_search_by_key(&id(row.parent), |(id, _)| *id);
            (parent.map_or(0, |at| spans[at].1), row.operation)
        });
        let mut edges: Vec<_> = edges.collect();
        edges.sort_unstable();
        edges
    }

    /// Bytes beyond its own.
    pub(crate) fn heap(&self) -> usize {
        size_of_val(&*self.satisfied)
            + self.values.capacity() * size_of::<(usize, u64)>()
            + self.held.as_deref().map_or(0, size_of_val)
            + self.rows.capacity() * size_of::<Row>()
    }
}

/// A hash of which [edges](Features::edges) there are and, if they are counted, how often: once, up to 4, up to 10, more.
pub(crate) fn fingerprint(edges: &[(Operation, Operation)], is_counted: bool) -> u64 {
    edges.chunk_by(PartialEq::eq).fold(0, |hash, alike| {
        let often = [1, 4, 10].partition_point(|most| is_counted && alike.len() > *most);
        [alike[0].0, alike[0].1, often as u64]
            .into_iter()
            .fold(hash, mix)
    })
}
