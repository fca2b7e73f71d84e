//! Evaluates policy sets on past traces, both kept and dropped (ADR 71).
//!
//! Split traces are assembled first. The others are read oldest first and decided along the way, so only a few minutes of them are in
//! memory.
//!
//! Byte counts include spans but not resource attributes, and can include a retried span twice.

mod slices;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, TryStreamExt as _};
use takt_block::{BlockMeta, StripeKey};
use takt_model::{BlockFormat, TenantId, TimeRange, TraceId, UnixNano};
use takt_policy::trace_state::{self, RecordedDecision};
use takt_query::scan::{
    QuerySources, SplitTraceReader, list_sources, list_stripes, recorded_sampling_decisions,
};
use takt_query::work::{MemoryLease, QueryHandle, RunningQuery, buffered_in_order};
use takt_query::{Executor, InvalidRequest, QueryError, RequestContext};
use takt_sampling::{Backtest, BacktestOutcome, TailPolicySet};
use takt_trace::Segment;
use takt_trace::{Projection, SpanColumns, ValueRef};
use takt_wire::takt::admin::v1::TraceCounts;

use slices::{SourceExtent, TimeSlice, choose_slices};

/// Number of spans that a backtest reads by default.
pub const DEFAULT_BACKTEST_SPANS: u64 = 4_000_000;
/// Time after the start of a trace during which a backtest expects more of its spans in the other dataset. `SHORT_WAIT`
/// applies instead while the undecided traces use more than `WAITING_BYTES` of memory.
const WAIT: Duration = Duration::from_mins(5);
const SHORT_WAIT: Duration = Duration::from_secs(15);
const WAITING_BYTES: usize = 32 << 20;
/// Extra time by which a backtest may reach back beyond the retention of dropped traces. It allows for the delay
/// between choosing the time range and starting the backtest.
const GRACE: Duration = Duration::from_mins(1);
const OPEN_CONCURRENCY: usize = 8;

/// The key by which a backtest groups traces. Traces with equal properties and outcomes are counted together.
#[derive(Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct TraceClass {
    has_error: bool,
    /// Service name and span name of the root span.
    pub(crate) root_operation: (String, String),
    /// One outcome for each policy set.
    pub(crate) outcomes: Vec<BacktestOutcome>,
    slice: usize,
}

#[derive(Debug, Default, Clone, Copy)]
struct ClassTotals {
    traces: u64,
    spans: u64,
    bytes: u64,
    attribute_bytes: u64,
}

/// The result of a backtest: the numbers of traces, spans and bytes for each [`TraceClass`].
#[derive(Debug)]
pub(crate) struct BacktestResult {
    classes: HashMap<TraceClass, ClassTotals>,
    /// For each time slice, the number of traces that one evaluated trace represents.
    weights: Vec<f64>,
    /// The fraction of all spans that the backtest read.
    pub(crate) fraction_read: f64,
    /// The number of traces that were left out because they were decided so long ago that dropped traces of the same
    /// age have expired.
    pub(crate) stale: u64,
    /// The reasons why traces may be missing or incomplete.
    pub(crate) missing: Vec<String>,
}

#[derive(Debug)]
struct BacktestRun {
    backtests: Vec<Backtest>,
    /// The key whose bytes are counted in [`ClassTotals::attribute_bytes`].
    attribute: Option<String>,
    slices: Vec<TimeSlice>,
    /// Traces that were decided before this time are still stored only if they were kept.
    complete_since: UnixNano,
    stale: u64,
    waiting: HashMap<TraceId, (TraceClass, ClassTotals)>,
    classes: HashMap<TraceClass, ClassTotals>,
    /// Bytes that the entries of `waiting` and `classes` have allocated on the heap.
    heap: usize,
}

/// The kept or the dropped traces of a tenant.
struct Dataset {
    context: RequestContext,
    sources: QuerySources,
    segments: Vec<Segment>,
    stripes: Vec<Arc<BlockMeta>>,
    running: RunningQuery,
}

/// A live segment or a stripe (part of a block) that a backtest reads. `dataset` says whether it stores kept or dropped
/// traces.
struct BacktestSource<'a> {
    extent: SourceExtent,
    dataset: &'a RequestContext,
    spans: SourceSpans<'a>,
    /// The dataset's split traces, which are not read from this source.
    splits: Option<Arc<SplitTraceReader>>,
}

enum SourceSpans<'a> {
    Live(&'a Segment),
    Stored(&'a BlockMeta),
}

/// Evaluates the policy `sets` on the traces that started in `window`. If the window has too many spans, reads only
/// time slices with about `max_spans` spans. Returns the result of `report`, which runs on a worker thread.
/// Also counts the bytes of `attribute`, which one of the sets must read.
///
/// # Errors
/// Fails if some traces are not available in this cell, or a block cannot be read.
pub(crate) async fn run_backtest<T: Send + 'static>(
    context: &RequestContext,
    tenant: &TenantId,
    (window, max_spans): (TimeRange, u64),
    sets: Vec<Arc<TailPolicySet>>,
    attribute: Option<String>,
    report: impl FnOnce(&BacktestResult) -> T + Send + 'static,
) -> Result<T, QueryError> {
    let tenants = std::slice::from_ref(tenant);
    context.executor().ensure_tenants_in_local_cell(tenants)?;
    let whole_since = dropped_retention_start(context.executor(), tenant)?;
    let datasets = Box::pin(open_datasets(context, tenants, window)).await?;
    let (mut inputs, mut stored) = (Vec::new(), Vec::new());
    for Dataset {
        context: place,
        segments,
        stripes: blocks,
        ..
    } in &datasets
    {
        inputs.extend(
            segments
                .iter()
                .filter_map(|it| BacktestSource::from_segment(place, it)),
        );
        stored.extend(
            blocks
                .iter()
                .map(|meta| BacktestSource::from_stripe(place, meta).boxed()),
        );
    }
    let stored: Vec<_> = buffered_in_order(stored, OPEN_CONCURRENCY)
        .try_collect()
        .await?;
    inputs.extend(stored.into_iter().flatten());
    let slices = select_slices(&mut inputs, window, max_spans);
    let reads = sets.iter().map(|set| set.required_columns());
    let projection = reads.fold(Projection::only([]), Projection::union);
    let mut run = BacktestRun {
        backtests: sets.into_iter().map(Backtest::new).collect(),
        attribute,
        slices,
        complete_since: whole_since,
        stale: 0,
        waiting: HashMap::new(),
        classes: HashMap::new(),
        heap: 0,
    };
    let handle = datasets[0].running.handle();
    let mut lease = handle.new_memory_lease();
    for dataset in &datasets {
        run = Box::pin(dataset.add_split_traces(run, &mut inputs, &projection, &mut lease)).await?;
    }
    for input in &inputs {
        let before = input.extent.time_range().start.minus(run.wait_time());
        let decide = move |handle: &QueryHandle| run.decide_before(before, handle);
        run = context.workers().run(handle, decide).await?;
        run = input
            .read_into(run, &projection, handle, &mut lease)
            .await?;
    }
    let mut missing = Vec::new();
    for dataset in &datasets {
        missing.extend(dataset.running.partial_reasons()?);
    }
    let end = move |handle: &QueryHandle| {
        let result = run.decide_before(UnixNano::MAX, handle)?.into();
        Ok(report(&BacktestResult { missing, ..result }))
    };
    context.workers().run(handle, end).await
}

/// Lists the kept traces in `window`, and the dropped ones if they are stored.
async fn open_datasets(
    context: &RequestContext,
    tenants: &[TenantId],
    window: TimeRange,
) -> Result<Vec<Dataset>, QueryError> {
    let mut datasets = Vec::new();
    for place in [Some(context.clone()), context.for_dropped_traces()]
        .into_iter()
        .flatten()
    {
        let (sources, running) = list_sources(&place, tenants, window, None).await?;
        let segments = sources.fetch_segments(&place, running.handle()).await?;
        let is_in_window = |meta: &BlockMeta| meta.overlaps(window);
        let stripes = Box::pin(list_stripes(place.store(), &sources.blocks, &is_in_window)).await;
        let stripes = stripes.into_result()?;
        datasets.push(Dataset {
            context: place,
            sources,
            segments,
            stripes,
            running,
        });
    }
    Ok(datasets)
}

/// Returns the time since which all dropped traces are still stored.
fn dropped_retention_start(
    executor: &Executor,
    tenant: &TenantId,
) -> Result<UnixNano, InvalidRequest> {
    let view = executor.view();
    match view.limits(tenant).dropped_retention {
        _ if view.sampling.tail_policies(tenant).is_none() => Ok(UnixNano::MIN),
        Duration::ZERO => Err(InvalidRequest::message(
            "a backtest needs all traces, but dropped traces are not retained; set `sampling.dropped_retention` above 0",
        )),
        retention => Ok(executor.now().minus(retention).minus(GRACE)),
    }
}

/// Chooses the time slices to read. Sorts `inputs` oldest first, and removes those that overlap no slice.
fn select_slices(
    inputs: &mut Vec<BacktestSource<'_>>,
    window: TimeRange,
    max_spans: u64,
) -> Vec<TimeSlice> {
    inputs.sort_by_key(|input| input.extent.time_range().start);
    let extents = inputs.iter().map(|input| &input.extent).collect();
    let Some(slices) = choose_slices(extents, window, max_spans) else {
        return vec![TimeSlice {
            times: window,
            represented_spans: 0.0,
        }];
    };
    inputs.retain(|input| slices.iter().any(|it| input.extent.overlaps(it.times)));
    slices
}

impl Dataset {
    /// Adds the whole split traces that have a part in one of this dataset's `inputs`, and makes those inputs skip them.
    async fn add_split_traces(
        &self,
        mut run: BacktestRun,
        inputs: &mut [BacktestSource<'_>],
        projection: &Projection,
        lease: &mut MemoryLease,
    ) -> Result<BacktestRun, QueryError> {
        let (context, handle) = (&self.context, self.running.handle());
        let own = Vec::from_iter(
            inputs
                .iter_mut()
                .filter(|it| std::ptr::eq(it.dataset, context)),
        );
        let stripes = own.iter().filter_map(|it| it.stripe_key()).collect();
        let splits =
            Arc::new(SplitTraceReader::find(context, &self.sources, &stripes, handle).await?);
        for input in own {
            input.splits = Some(Arc::clone(&splits));
        }
        let is_native = self
            .stripes
            .iter()
            .all(|it| it.block_format() == BlockFormat::Native);
        let projection = if is_native {
            projection
        } else {
            &Projection::All
        };
        for batch in 0..splits.batch_count() {
            let whole = splits
                .read_batch(context, batch, projection, handle)
                .await?;
            let add = |columns: &SpanColumns, handle: &QueryHandle| {
                Ok(run.add_spans(columns, None, handle))
            };
            run = context
                .workers()
                .run_on_segment(&whole, handle, add)
                .await?;
            lease.resize(run.memory_bytes())?;
        }
        Ok(run)
    }
}

impl<'a> BacktestSource<'a> {
    fn from_segment(dataset: &'a RequestContext, segment: &'a Segment) -> Option<Self> {
        let columns = segment.columns();
        Some(Self {
            extent: SourceExtent::new(&columns.traces.start, columns.len() as u64)?,
            dataset,
            spans: SourceSpans::Live(segment),
            splits: None,
        })
    }

    /// Opens a stripe, and derives its time range from the start times of its traces. The range in `meta` is not used,
    /// because one span with a wrong clock can stretch it over years. Returns `None` if the stripe has no traces.
    async fn from_stripe(
        dataset: &'a RequestContext,
        meta: &'a BlockMeta,
    ) -> Result<Option<Self>, QueryError> {
        let opened = dataset.store().open_cached(meta).await?;
        let extent = SourceExtent::new(opened.trace_starts(), opened.span_count());
        Ok(extent.map(|extent| Self {
            extent,
            dataset,
            spans: SourceSpans::Stored(meta),
            splits: None,
        }))
    }

    fn stripe_key(&self) -> Option<StripeKey> {
        match self.spans {
            SourceSpans::Live(_) => None,
            SourceSpans::Stored(meta) => Some(meta.stripe_key()),
        }
    }

    async fn read_into(
        &self,
        mut run: BacktestRun,
        projection: &Projection,
        handle: &QueryHandle,
        lease: &mut MemoryLease,
    ) -> Result<BacktestRun, QueryError> {
        let (store, workers) = (self.dataset.store(), self.dataset.workers());
        let opened = match self.spans {
            SourceSpans::Stored(meta) => &store.open_cached(meta).await?,
            SourceSpans::Live(segment) => {
                let splits = self.splits.clone();
                let context = self.dataset.clone();
                let add = move |columns: &SpanColumns, handle: &QueryHandle| {
                    context.log_bytes_read(columns.memory() as u64);
                    Ok(run.add_spans(columns, splits.as_deref(), handle))
                };
                let run = workers.run_on_segment(segment, handle, add).await?;
                return lease.resize(run.memory_bytes()).map(|()| run);
            }
        };
        // Without an index, the size of a trace is known only after reading all columns.
        let projection = opened.as_native().map_or(&Projection::All, |_| projection);
        for group in 0..opened.group_count() {
            let columns = store.read_columns(
                opened,
                group,
                projection,
                takt_block::RowSelector::All,
                |decode| workers.spawn(handle, decode),
            );
            let columns = columns.await?;
            self.dataset.log_bytes_read(columns.memory() as u64);
            lease.resize(run.memory_bytes() + columns.memory())?;
            let splits = self.splits.clone();
            let add =
                move |handle: &QueryHandle| Ok(run.add_spans(&columns, splits.as_deref(), handle));
            run = workers.run(handle, add).await?;
        }
        Ok(run)
    }
}

impl BacktestResult {
    /// Returns the number of time slices that were read.
    pub(crate) fn slice_count(&self) -> usize {
        self.weights.len()
    }

    /// Returns each class with the estimated number of traces that it represents.
    pub(crate) fn classes(&self) -> impl Iterator<Item = (&TraceClass, f64)> {
        let weighed = |class: &TraceClass, class_totals: &ClassTotals| {
            class_totals.traces as f64 * self.weights[class.slice]
        };
        self.classes
            .iter()
            .map(move |(class, class_totals)| (class, weighed(class, class_totals)))
    }

    /// Estimates the number of traces in the whole time range for which `is` is true.
    pub(crate) fn estimate_traces(&self, is: impl Fn(&TraceClass) -> bool) -> u64 {
        let traces = self.classes().filter(|(class, _)| is(class));
        round_count(traces.map(|(_, traces)| traces).sum())
    }

    /// Estimates the bytes of the measured attribute in the traces for which `is` is true.
    pub(crate) fn estimate_attribute_bytes(&self, is: impl Fn(&TraceClass) -> bool) -> f64 {
        let classes = self.classes.iter().filter(|(class, _)| is(class));
        classes
            .map(|(class, sum)| sum.attribute_bytes as f64 * self.weights[class.slice])
            .sum()
    }

    /// Estimates the traces, spans, bytes and errors for which `is` is true. The call patterns come from the first
    /// policy set, and their number is not scaled up.
    pub(crate) fn estimate_counts(&self, is: impl Fn(&TraceClass) -> bool) -> TraceCounts {
        let classes = || self.classes.iter().filter(|(class, _)| is(class));
        let total = |of: fn(&ClassTotals) -> u64| {
            let each = classes().map(|(class, sum)| of(sum) as f64 * self.weights[class.slice]);
            round_count(each.sum())
        };
        let patterns: HashSet<_> = classes().map(|(it, _)| it.outcomes[0].pattern).collect();
        TraceCounts {
            traces: total(|sum| sum.traces),
            spans: total(|sum| sum.spans),
            bytes: total(|sum| sum.bytes),
            errors: self.estimate_traces(|class| class.has_error && is(class)),
            patterns: patterns.len() as u64,
        }
    }
}

impl From<BacktestRun> for BacktestResult {
    fn from(run: BacktestRun) -> Self {
        let mut seen = vec![0.0; run.slices.len()];
        for (class, sum) in &run.classes {
            seen[class.slice] += sum.spans as f64;
        }
        // A slice represents at least the spans that were read from it.
        let each = run.slices.iter().zip(&seen);
        let each: Vec<(f64, f64)> = each
            .map(|(it, seen)| (it.represented_spans.max(*seen), *seen))
            .collect();
        let all: f64 = each.iter().map(|(all, _)| all).sum();
        // Assume that the traffic around an empty slice is like the rest.
        let known: f64 = each.iter().filter(|it| it.1 > 0.0).map(|it| it.0).sum();
        let weights = each.iter().map(|(own, seen)| own / seen * (all / known));
        Self {
            classes: run.classes,
            weights: weights.collect(),
            fraction_read: if all > 0.0 {
                seen.iter().sum::<f64>() / all
            } else {
                1.0
            },
            stale: run.stale,
            missing: Vec::new(),
        }
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "an estimate of what is never negative"
)]
pub(crate) fn round_count(count: f64) -> u64 {
    count.round() as u64
}

/// Returns the size of a trace without what the sampler added to its trace states.
fn bytes_as_sent(columns: &SpanColumns, trace: u32) -> u64 {
    let codes = columns
        .trace_rows(trace)
        .filter_map(|row| columns.trace_state.get(row));
    let written = codes.map(|code| {
        let state = columns.trace_states.text(code);
        let Some(recorded) = RecordedDecision::from_trace_state(state) else {
            return 0;
        };
        let is_own = trace_state::threshold(state) == Some(recorded.threshold);
        let own =
            |member: &&str| member.starts_with("takt=") || is_own && member.starts_with("ot=th:");
        state
            .split(',')
            .filter(own)
            .map(|member| member.len() as u64 + 1)
            .sum()
    });
    columns.traces.bytes[trace as usize].saturating_sub(written.sum())
}

/// Returns the size of an attribute in the spans of a trace. Resources do not count, because their
/// bytes are billed by the kept fraction of the whole request.
fn attribute_bytes(columns: &SpanColumns, trace: u32, key: &str) -> u64 {
    let rows = columns.trace_rows(trace);
    let values = rows.filter_map(|row| columns.attrs.get(row, key));
    let sizes = values.map(|value| match value {
        ValueRef::String(text) => text.len(),
        ValueRef::Other(bytes) => bytes.len(),
        ValueRef::Int(_) | ValueRef::Float(_) | ValueRef::Bool(_) => 0,
    });
    sizes.map(|size| (key.len() + size) as u64).sum()
}

impl TraceClass {
    fn heap_bytes(&self) -> usize {
        let outcomes = self.outcomes.iter().map(BacktestOutcome::memory_bytes);
        self.root_operation.0.len() + self.root_operation.1.len() + outcomes.sum::<usize>()
    }
}

impl BacktestRun {
    /// Adds the traces of `columns`, except those in `skip`.
    fn add_spans(
        mut self,
        columns: &SpanColumns,
        skip: Option<&SplitTraceReader>,
        handle: &QueryHandle,
    ) -> Self {
        let mut within = Vec::new();
        for (ordinal, start) in (0..).zip(columns.traces.start.iter().copied().map(UnixNano)) {
            let Some(slice) = self.slices.iter().position(|it| it.times.contains(start)) else {
                continue;
            };
            if skip.is_some_and(|it| it.contains(columns.traces.id[ordinal as usize])) {
                continue;
            }
            let recorded = recorded_sampling_decisions(columns, ordinal).next();
            // Skip the copy of a restored trace, because the original is still among the dropped traces.
            if recorded.is_some_and(|recorded| recorded.restored.is_some()) {
                continue;
            }
            let judged = recorded.map(|recorded| UnixNano::from_secs(recorded.at));
            if judged.is_some_and(|at| at < self.complete_since) {
                self.stale += 1;
                continue;
            }
            // Prefer the time that the sampler recorded, because schedules and budgets depend on the arrival time.
            within.push((ordinal, judged.unwrap_or(start)));
            let summary = columns.trace_summary(ordinal);
            let (class, sum) = self.waiting.entry(summary.id).or_default();
            sum.spans += u64::from(columns.traces.spans[ordinal as usize]);
            sum.bytes += bytes_as_sent(columns, ordinal);
            if let Some(key) = &self.attribute {
                sum.attribute_bytes += attribute_bytes(columns, ordinal, key);
            }
            class.slice = slice;
            class.has_error |= summary.services.iter().any(|(_, _, errors)| *errors > 0);
            if summary.root_start.is_some() {
                self.heap -= class.heap_bytes();
                class.root_operation = (summary.root_service, summary.root_name);
                self.heap += class.heap_bytes();
            }
        }
        for backtest in &mut self.backtests {
            backtest.add(columns, &within, &|| handle.should_continue());
        }
        self
    }

    fn memory_bytes(&self) -> usize {
        let entries = self.waiting.capacity() + self.classes.capacity();
        self.waiting_bytes() + entries * size_of::<(TraceId, TraceClass, ClassTotals)>() + self.heap
    }

    fn waiting_bytes(&self) -> usize {
        self.backtests.iter().map(Backtest::memory_bytes).sum()
    }

    fn wait_time(&self) -> Duration {
        match self.waiting_bytes() {
            ..WAITING_BYTES => WAIT,
            _ => SHORT_WAIT,
        }
    }

    /// Decides on the traces that arrived before `before`, and counts them by class.
    fn decide_before(mut self, before: UnixNano, handle: &QueryHandle) -> Result<Self, QueryError> {
        let sets = self.backtests.len();
        for (id, outcome) in self.backtests.iter_mut().flat_map(|it| it.decide(before)) {
            if !handle.should_continue() {
                return Err(QueryError::Cancelled);
            }
            let (class, _) = self.waiting.entry(id).or_default();
            self.heap += outcome.memory_bytes();
            class.outcomes.push(outcome);
            if class.outcomes.len() == sets
                && let Some((class, own)) = self.waiting.remove(&id)
            {
                let heap = class.heap_bytes();
                let sum = self.classes.entry(class).or_default();
                self.heap -= if sum.traces > 0 { heap } else { 0 };
                sum.traces += 1;
                sum.spans += own.spans;
                sum.bytes += own.bytes;
                sum.attribute_bytes += own.attribute_bytes;
            }
        }
        Ok(self)
    }
}
