//! The in-memory summary of an undecided trace: a few fixed fields, such as its times and size, and whatever else the
//! tenant's policies need.

use takt_model::{SpanId, TraceId};
use takt_policy::support::ROOT_PREFIX;
use takt_trace::{Dict, SpanColumns, SpanStatusCode, ValueRef};

use crate::hash::{combine_hashes, fnv};
use crate::randomness::TraceRandomness;
use crate::span::{RowPredicate, SpanPredicate, lookup_attribute, span_trace_state};

/// Maximum number of spans per trace that are recorded for anomaly detection and for the trace's call pattern (which
/// operations call which). Later spans are left out.
const MAX_ROWS: usize = 10_000;
/// Maximum number of distinct values of grouping attributes that are recorded per trace.
const MAX_VALUES: usize = 64;

/// Describes what a policy set needs from each span, in order to build the [`TraceFeatures`] of a trace.
#[derive(Debug, Default)]
pub(crate) struct FeatureExtractor {
    pub(crate) tests: Vec<SpanPredicate>,
    /// The attributes by which rules group traces. A name with the prefix `root.` is read from the root span only.
    pub(crate) attributes: Vec<String>,
    /// Whether to record a [`SpanFeatures`] for each span, as call patterns and anomaly detection require.
    pub(crate) needs_rows: bool,
}

/// A summary of the spans of one trace. Policies decide on this summary, so the spans need not stay in memory.
#[derive(Debug, Clone)]
pub(crate) struct TraceFeatures {
    pub(crate) id: TraceId,
    pub(crate) start: u64,
    end: u64,
    pub(crate) spans: u32,
    /// Size of the spans when encoded as OTLP.
    pub(crate) bytes: u64,
    pub(crate) randomness: TraceRandomness,
    /// The operation of the root span or, until the root arrives, of the earliest span.
    pub(crate) entry: OperationHash,
    pub(crate) has_root: bool,
    pub(crate) root_wait: Option<Box<RootSpanWait>>,
    /// One bit for each span predicate in [`FeatureExtractor::tests`], set if any span of the trace has matched it.
    satisfied: Box<[u64]>,
    /// The distinct values of grouping attributes, as pairs of an index into [`FeatureExtractor::attributes`] and a
    /// hash of the value.
    values: Vec<(usize, u64)>,
    pub(crate) rows: Vec<SpanFeatures>,
    /// Whether the trace was kept before its waiting time ended. Its summary stays in memory until then, so that
    /// rules which depend on traffic volume count the trace.
    pub(crate) is_decided: bool,
    /// Whether evaluating the policies' conditions was aborted for some spans of the trace. Such a trace is kept.
    pub(crate) is_unevaluated: bool,
}

/// The state of a trace whose normal waiting time has ended, but which keeps waiting for its root span.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RootSpanWait {
    /// The lowest offset in the arrivals log at which the trace can have spans.
    pub(crate) from: u64,
    /// The number of seconds by which the decision on the trace has been postponed.
    pub(crate) waited: u64,
    /// The operation of the trace's earliest span when its normal waiting time ended.
    pub(crate) entry: OperationHash,
}

impl RootSpanWait {
    /// Returns the trace's `root_wait`, or a new state if the trace has not been postponed yet. A new state starts at
    /// `from`, which must be the first log offset of the second in which the trace began.
    pub(crate) fn for_trace(trace: &TraceFeatures, from: u64) -> Self {
        trace.root_wait.as_deref().copied().unwrap_or(Self {
            from,
            waited: 0,
            entry: trace.entry,
        })
    }
}

/// A hash of a service name and a span name.
pub(crate) type OperationHash = u64;

/// The fields of one span that are needed to find which operations call which, and to detect anomalies.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpanFeatures {
    id: SpanId,
    parent: SpanId,
    pub(crate) operation: OperationHash,
    pub(crate) micros: u32,
    pub(crate) has_failed: bool,
}

/// Adds the spans of one batch to the [`TraceFeatures`] of their traces. The span conditions and name hashes are
/// prepared once for the whole batch, which is cheaper than for each span.
pub(crate) struct BatchFeatureExtractor<'a> {
    probes: &'a FeatureExtractor,
    pub(crate) columns: &'a SpanColumns,
    /// The policies' span predicates, prepared for this batch. `None` if their evaluation was aborted.
    tests: Option<Vec<RowPredicate<'a>>>,
    /// Hashes of the service names and span names, indexed by dictionary code.
    services: Vec<u64>,
    names: Vec<u64>,
    /// The number of bytes to count for each 1,024 bytes of spans, to include the overhead of their requests.
    bytes_per_kib: u64,
}

impl FeatureExtractor {
    pub(crate) fn for_batch<'a>(
        &'a self,
        columns: &'a SpanColumns,
        keep_going: &dyn Fn() -> bool,
    ) -> BatchFeatureExtractor<'a> {
        let hashes = |dict: &Dict| dict.iter().map(fnv).collect();
        BatchFeatureExtractor {
            probes: self,
            columns,
            tests: self
                .tests
                .iter()
                .map(|test| test.bind_to_columns(columns, keep_going))
                .collect(),
            services: hashes(&columns.resources.services),
            names: hashes(&columns.names),
            bytes_per_kib: 1024,
        }
    }

    /// Returns the features of a trace without any spans.
    pub(crate) fn empty_trace_features(&self, id: TraceId) -> TraceFeatures {
        TraceFeatures {
            id,
            start: u64::MAX,
            end: 0,
            spans: 0,
            bytes: 0,
            randomness: TraceRandomness::new(id),
            entry: 0,
            has_root: false,
            root_wait: None,
            satisfied: vec![0; self.tests.len().div_ceil(64)].into(),
            values: Vec::new(),
            rows: Vec::new(),
            is_decided: false,
            is_unevaluated: false,
        }
    }
}

/// Hashes an attribute value. For a long value, hashes only both ends and the length. This limits the cost, because a
/// resource attribute is hashed again for each span, and the sampler handles no other trace meanwhile.
fn hash_of_value(bytes: &[u8]) -> u64 {
    const END: usize = 128;
    match bytes.len().checked_sub(END).filter(|tail| *tail > END) {
        Some(tail) => combine_hashes(
            combine_hashes(fnv(&bytes[..END]), fnv(&bytes[tail..])),
            tail as u64,
        ),
        None => fnv(bytes),
    }
}

impl BatchFeatureExtractor<'_> {
    pub(crate) fn was_aborted(&self) -> bool {
        self.tests.is_none()
    }

    /// Makes the size of each span include its share of the request overhead. `bytes` is the total size of the requests
    /// that contained the batch.
    pub(crate) fn with_request_bytes(self, bytes: u64) -> Self {
        let own: u64 = self.columns.traces.bytes.iter().sum();
        Self {
            bytes_per_kib: (1024 * bytes).div_ceil(own.max(1)).max(1024),
            ..self
        }
    }

    /// Adds the span in `row` to `trace`. The same [`FeatureExtractor`] must have created both `trace` and `self`.
    pub(crate) fn add_span_to_trace(&self, trace: &mut TraceFeatures, row: u32) {
        let (columns, at) = (self.columns, row as usize);
        let (start, duration) = (columns.start[at], columns.duration[at]);
        let is_root = columns.parent_id[at].is_zero();
        if is_root {
            trace.entry = self
                .operation_hash(row)
                .max(trace.root_operation().unwrap_or(0));
            trace.has_root = true;
        } else if !trace.has_root && start < trace.start {
            trace.entry = self.operation_hash(row);
        }
        trace.start = trace.start.min(start);
        trace.end = trace.end.max(start.saturating_add(duration));
        trace.spans = trace.spans.saturating_add(1);
        let (table, ordinal) = (&columns.traces, columns.trace[at] as usize);
        trace.bytes += table.bytes[ordinal] * self.bytes_per_kib
            / 1024
            / u64::from(table.spans[ordinal].max(1));
        let state = span_trace_state(columns, row);
        trace.randomness.add_span(trace.id, state);
        trace.is_unevaluated |= self.was_aborted();
        for (number, holds) in self.tests.iter().flatten().enumerate() {
            if !trace.any_span_matches(number) && holds(row) {
                trace.satisfied[number / 64] |= 1 << (number % 64);
            }
        }
        self.add_attribute_values(trace, row, is_root);
        if self.probes.needs_rows && trace.rows.len() < MAX_ROWS {
            // Doubling the capacity would leave a third of it unused. Most traces arrive in one batch.
            let full = trace.rows.len();
            if full == trace.rows.capacity() {
                let more = (table.spans[ordinal] as usize).max(full / 4);
                trace.rows.reserve_exact(more.min(MAX_ROWS - full));
            }
            trace.rows.push(SpanFeatures {
                id: columns.span_id[at],
                parent: columns.parent_id[at],
                operation: self.operation_hash(row),
                micros: u32::try_from(duration / 1000).unwrap_or(u32::MAX),
                has_failed: columns.status[at] == SpanStatusCode::ERROR.0,
            });
        }
    }

    fn add_attribute_values(&self, trace: &mut TraceFeatures, row: u32, is_root: bool) {
        for (number, key) in self.probes.attributes.iter().enumerate() {
            let key = match key.strip_prefix(ROOT_PREFIX) {
                Some(_) if !is_root => continue,
                of_root => of_root.unwrap_or(key),
            };
            let value = match lookup_attribute(self.columns, row, key) {
                None => continue,
                Some(ValueRef::String(text)) => hash_of_value(text.as_bytes()),
                Some(ValueRef::Other(bytes)) => hash_of_value(bytes),
                Some(ValueRef::Int(number)) => number.cast_unsigned(),
                Some(ValueRef::Float(number)) => number.to_bits(),
                Some(ValueRef::Bool(flag)) => flag.into(),
            };
            if trace.values.len() < MAX_VALUES && !trace.values.contains(&(number, value)) {
                trace.values.push((number, value));
            }
        }
    }

    pub(crate) fn operation_hash(&self, row: u32) -> OperationHash {
        let (columns, at) = (self.columns, row as usize);
        let service = columns.resources.service[columns.resource[at] as usize];
        combine_hashes(
            self.services[service as usize],
            self.names[columns.name[at] as usize],
        )
    }
}

impl TraceFeatures {
    pub(crate) fn root_operation(&self) -> Option<OperationHash> {
        self.has_root.then_some(self.entry)
    }

    pub(crate) fn any_span_matches(&self, test: usize) -> bool {
        self.satisfied[test / 64] >> (test % 64) & 1 == 1
    }

    /// Returns the nanoseconds from the earliest start to the latest end, including gaps.
    pub(crate) fn duration_nanos(&self) -> u64 {
        self.end.saturating_sub(self.start)
    }

    /// Returns a hash of the values of `attributes`. The hash does not depend on the order of the spans.
    pub(crate) fn attribute_hash(&self, attributes: &[usize]) -> u64 {
        let hashes = self.values.iter().filter_map(|(attribute, value)| {
            let place = attributes.iter().position(|wanted| wanted == attribute)?;
            Some(combine_hashes(place as u64, *value))
        });
        hashes.fold(0, u64::wrapping_add)
    }

    /// Returns a sorted list with one (parent operation, own operation) pair for each recorded span. The parent
    /// operation is 0 for a root span, or if the parent span is missing.
    pub(crate) fn call_edges(&self) -> Vec<(OperationHash, OperationHash)> {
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

    /// Returns the size of the heap allocations in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        size_of_val(&*self.satisfied)
            + self.values.capacity() * size_of::<(usize, u64)>()
            + self.root_wait.as_deref().map_or(0, size_of_val)
            + self.rows.capacity() * size_of::<SpanFeatures>()
    }
}

/// Hashes the distinct (parent, child) [operation pairs](TraceFeatures::call_edges) of a trace. With `is_counted`, also
/// hashes roughly how often each pair occurs: once, up to 4 times, up to 10 times, or more.
pub(crate) fn call_pattern_fingerprint(
    edges: &[(OperationHash, OperationHash)],
    is_counted: bool,
) -> u64 {
    edges.chunk_by(PartialEq::eq).fold(0, |hash, alike| {
        let often = [1, 4, 10].partition_point(|max| is_counted && alike.len() > *max);
        [alike[0].0, alike[0].1, often as u64]
            .into_iter()
            .fold(hash, combine_hashes)
    })
}
