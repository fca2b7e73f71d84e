//! Reads a weighted sample of the traces that match a search, at a cost that does not grow with their number.
//!
//! A *probe* is a search for the newest traces that start in a part of the time range. A probe stops at a limit of
//! traces. It selects by start time only, so it does not prefer slow traces.
//!
//! A probe that reaches its limit leaves an *unread period* before its oldest trace. The number of traces in that
//! period is estimated from the rate of the traces found. The next probe takes over the older half of the unread period
//! with the highest estimate, or the whole period if the estimate is small. A small set of traces is thus listed
//! completely. A large set gets the most probes where the traffic is highest.
//!
//! Priority sampling (Duffield, Lund and Thorup, 2007) then selects the traces to read, by the hashes of their IDs.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::AtomicU64;

use takt_model::{TenantId, TimeRange, TraceId};
use takt_query::scan::{TraceReader, TraceTimes};
use takt_query::work::QueryHandle;
use takt_query::{QueryError, RequestContext};
use takt_trace::span_groups::exemplar_trace_rank;
use takt_trace::{Column, Projection, SpanColumns};

const TRACES_PER_PROBE: usize = 512;
/// Minimum time that the traces found by one search are assumed to cover. Without this minimum, traces whose
/// timestamps were rounded to the same value would suggest an infinite rate of traffic.
const MIN_PROBED_NANOS: u64 = 1_000_000;
/// Number of traces whose spans are in memory at once.
const TRACES_PER_READ: usize = 128;
/// Memory to reserve for the summaries of the traces and their analysis, as a multiple of the summaries' size.
const ANALYSIS_EXPANSION: usize = 2;

/// The traces that match a TraceQL search and start in a time range. The end of the range is excluded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceSetQuery {
    pub query: String,
    pub range: TimeRange,
}

/// The part of a trace that an analysis keeps.
pub(crate) trait TraceSummary: Sized + Send + 'static {
    fn columns() -> Projection;

    /// Summarizes a batch of traces. `weights` has the number of requests that each trace represents, and lacks the
    /// traces in `columns` that are not part of the sample.
    fn from_traces(columns: &SpanColumns, weights: &BTreeMap<TraceId, f64>) -> Vec<Self>;

    fn memory_bytes(&self) -> usize;
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct SampleLimits {
    pub(crate) traces: usize,
    /// Maximum number of searches for the traces of one set. With fewer, the sample is less even, and reads fewer stripes.
    pub(crate) probes: usize,
}

/// Reads the trace samples that one request needs. The samples share the request's memory and byte limits.
pub(crate) struct TraceSampler<'a> {
    tenants: &'a [TenantId],
    limits: SampleLimits,
    /// Accounts for the memory of the samples, and collects the reasons why they are partial.
    handle: &'a QueryHandle,
    /// The bytes that all samplers of the request have read.
    bytes_read: &'a AtomicU64,
}

pub(crate) struct TraceSample<T> {
    pub(crate) summaries: Vec<T>,
    /// The number of traces in the sample.
    pub(crate) traces: usize,
    pub(crate) warnings: Vec<String>,
}

/// A trace that may become part of the sample, with its weight.
#[derive(Debug, Clone, Copy)]
struct WeightedTrace {
    trace: TraceTimes,
    /// The number of stored traces that this trace represents.
    weight: f64,
}

/// The traces that one probe (a search with a limit) found. These traces also represent the period before the oldest
/// of them, which the probe did not read.
struct SampledTimeRange {
    found: Vec<WeightedTrace>,
    unread: Range<u64>,
    /// The time from the oldest found trace to the newest.
    busy_nanos: u64,
    /// The length of the pause between the newest found trace and the end of the searched range, not counting the first
    /// `busy_nanos` of that pause.
    idle_nanos: u64,
}

impl SampledTimeRange {
    /// Records the traces that a search of `range` found, newest first. If the search reached its limit, the part of
    /// `range` before the oldest trace counts as unread.
    fn new(range: &Range<u64>, found: Vec<WeightedTrace>) -> Self {
        let mut stratum = Self {
            found,
            unread: range.start..range.start,
            busy_nanos: MIN_PROBED_NANOS,
            idle_nanos: 0,
        };
        if let [newest, .., oldest] = stratum.found[..]
            && stratum.found.len() >= TRACES_PER_PROBE
        {
            let (newest, oldest) = (newest.trace.times.start.0, oldest.trace.times.start.0);
            stratum.unread.end = oldest;
            stratum.busy_nanos = (newest - oldest).max(MIN_PROBED_NANOS);
            stratum.idle_nanos = (range.end - newest).saturating_sub(stratum.busy_nanos);
        }
        stratum
    }

    /// Estimates the number of traces in the unread period. Assumes that traces start there at the same rate as the
    /// found traces did.
    fn estimate_unread_traces(&self) -> f64 {
        let nanos = (self.unread.end - self.unread.start) as f64;
        self.found.len().saturating_sub(1) as f64 * nanos / self.busy_nanos as f64
    }

    /// Returns the number of traces that each found trace represents.
    ///
    /// If a pause follows the found traces, they may be a burst. The estimate then assumes that the unread period has
    /// pauses too, which lowers the weight.
    fn weight_per_trace(&self) -> f64 {
        let unread = self.unread.end - self.unread.start;
        1.0 + unread as f64 / (self.busy_nanos + self.idle_nanos.min(unread)) as f64
    }

    /// Removes the older half of the unread period, and returns that half for the next search. Removes the whole
    /// period if one search is likely to find all of its traces.
    fn take_next_search_range(&mut self) -> Range<u64> {
        let Range { start, end } = self.unread;
        self.unread.start = match self.estimate_unread_traces() <= TRACES_PER_PROBE as f64 {
            true => end,
            false => start.midpoint(end),
        };
        start..self.unread.start
    }
}

impl<'a> TraceSampler<'a> {
    pub(crate) fn new(
        tenants: &'a [TenantId],
        limits: SampleLimits,
        handle: &'a QueryHandle,
        bytes_read: &'a AtomicU64,
    ) -> Self {
        Self {
            tenants,
            limits,
            handle,
            bytes_read,
        }
    }

    /// Returns the newest traces of a set, without reading their spans.
    pub(crate) async fn newest(
        &self,
        context: &RequestContext,
        set: &TraceSetQuery,
        limit: usize,
    ) -> Result<Vec<TraceId>, QueryError> {
        let mut reader = self.open(context, set).await?;
        let range = set.range.start.0..set.range.end.0;
        let found = Box::pin(reader.find_newest(&range, limit)).await?;
        self.finish(reader)?;
        Ok(found.iter().take(limit).map(|it| it.id).collect())
    }

    async fn open(
        &self,
        context: &RequestContext,
        set: &TraceSetQuery,
    ) -> Result<TraceReader<'a>, QueryError> {
        Box::pin(TraceReader::open(
            context,
            self.tenants,
            &set.query,
            set.range,
            self.bytes_read,
        ))
        .await
    }

    /// Records what the reader could not read, and returns its warnings.
    fn finish(&self, reader: TraceReader<'_>) -> Result<Vec<String>, QueryError> {
        let response = reader.finish()?;
        for reason in response.partial_reasons {
            self.handle.mark_partial(reason);
        }
        Ok(response.warnings)
    }

    pub(crate) async fn sample<T: TraceSummary>(
        &self,
        context: &RequestContext,
        set: &TraceSetQuery,
    ) -> Result<TraceSample<T>, QueryError> {
        let mut reader = self.open(context, set).await?;
        let range = set.range.start.0..set.range.end.0;
        let candidates = find_sample_candidates(&mut reader, range, self.limits.probes).await?;
        let is_weighted = reader.is_weighted();
        // The trace states have the sample rates.
        let trace_states = is_weighted.then_some(Column::Rest);
        let projection = T::columns().union(Projection::only(trace_states));

        let (mut summaries, sampled) =
            (Vec::new(), priority_sample(candidates, self.limits.traces));
        for batch in sampled.chunks(TRACES_PER_READ) {
            let (traces, batch) = (
                Vec::from_iter(batch.iter().map(|it| it.trace)),
                batch.to_vec(),
            );
            let summarize = move |columns: &SpanColumns| {
                let weigh = |it: WeightedTrace| {
                    Some((it.trace.id, total_weight(columns, it, is_weighted)?))
                };
                T::from_traces(columns, &batch.into_iter().filter_map(weigh).collect())
            };
            let read = Box::pin(reader.read(&traces, &projection, summarize)).await?;
            let mut lease = self.handle.new_memory_lease();
            lease.resize(ANALYSIS_EXPANSION * read.iter().map(T::memory_bytes).sum::<usize>())?;
            self.handle.retain_lease(lease);
            summaries.extend(read);
        }
        let warnings = self.finish(reader)?;
        Ok(TraceSample {
            summaries,
            traces: sampled.len(),
            warnings,
        })
    }
}

/// Runs up to `max_probes` limited searches in `range`. Returns each trace found, weighted by the number of stored
/// traces that it represents.
async fn find_sample_candidates(
    reader: &mut TraceReader<'_>,
    range: Range<u64>,
    max_probes: usize,
) -> Result<Vec<WeightedTrace>, QueryError> {
    let (mut strata, mut next) = (Vec::new(), Some(range));
    while let Some(range) = next {
        let found = Box::pin(reader.find_newest(&range, TRACES_PER_PROBE)).await?;
        let found = found
            .into_iter()
            .map(|trace| WeightedTrace { trace, weight: 1.0 });
        strata.push(SampledTimeRange::new(&range, found.collect()));
        let may_continue = strata.len() < max_probes;
        next = (strata.iter_mut())
            .filter(|stratum| may_continue && !stratum.unread.is_empty())
            .max_by(|a, b| {
                a.estimate_unread_traces()
                    .total_cmp(&b.estimate_unread_traces())
            })
            .map(SampledTimeRange::take_next_search_range);
    }
    let candidates = strata.iter().flat_map(|stratum| {
        let weight = stratum.weight_per_trace();
        let found = stratum.found.iter();
        found.map(move |&candidate| WeightedTrace {
            weight,
            ..candidate
        })
    });
    Ok(candidates.collect())
}

/// Selects at most `size` candidates, preferring those with a high weight. Returns them in time order, with weights
/// raised so that they also represent the candidates that were left out.
fn priority_sample(mut candidates: Vec<WeightedTrace>, size: usize) -> Vec<WeightedTrace> {
    let total = |candidates: &[WeightedTrace]| candidates.iter().map(|it| it.weight).sum::<f64>();
    if candidates.len() > size {
        let population = total(&candidates);
        let priority = |it: &WeightedTrace| {
            it.weight * 2_f64.powi(64) / (exemplar_trace_rank(it.trace.id) as f64 + 1.0)
        };
        candidates.select_nth_unstable_by(size, |a, b| priority(b).total_cmp(&priority(a)));
        let threshold = priority(&candidates[size]);
        candidates.truncate(size);
        for candidate in &mut candidates {
            candidate.weight = candidate.weight.max(threshold);
        }
        let scale = population / total(&candidates);
        for candidate in &mut candidates {
            candidate.weight *= scale;
        }
    }
    candidates.sort_unstable_by_key(|it| (it.trace.times.start, it.trace.id));
    candidates
}

/// Multiplies the weight of a trace by the inverse of its sample rate. Returns `None` if the trace could not be read,
/// or if its weight is zero. A restored trace has zero weight, because the traces that sampling kept already represent it.
fn total_weight(columns: &SpanColumns, trace: WeightedTrace, is_weighted: bool) -> Option<f64> {
    let rows = columns.trace_rows(columns.traces.find(trace.trace.id)?);
    let first = rows.min_by_key(|&row| columns.start[row as usize])?;
    let mut weight = trace.weight;
    if is_weighted && let Some(state) = columns.trace_state.get(first) {
        weight *= takt_policy::trace_state::span_weight(columns.trace_states.text(state));
    }
    (weight > 0.0).then_some(weight)
}
