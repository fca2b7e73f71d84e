//! Merges the results of a query's jobs. [`QueryExecution`] starts jobs for several sources at a
//! time, newest first, and merges their results in that order. The caller can read the result so
//! far after every step.
//!
//! The result does not depend on where the parts of a trace are stored. The query
//! [locates](crate::sources::locate) its split traces,
//! [leaves them out](crate::sources::split_traces) of each scan, and evaluates each of them once as
//! a whole ([`gather`]):
//!
//! - A query about whole traces assembles the split traces that have its required spans.
//! - A search that tests each span separately assembles the split traces that have a matching part, because its sort order and time
//!   range refer to whole traces.
//! - A metrics query on single spans leaves out the [marked](crate::sources::marks) duplicate
//!   spans. It assembles only the traces whose duplicates cannot be marked.

mod concurrency;
mod restart;
mod row_groups;

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::{FuturesOrdered, StreamExt as _};
use futures::{FutureExt as _, TryFutureExt as _};
use takt_block::partition::SpanRow;
use takt_block::{BlockMeta, TraceFilter};
use takt_engine::TopTraces;
use takt_model::{TenantId, TraceId, UnixNano};
use takt_trace::TraceSummary;
use tokio::time::Instant;

use self::concurrency::search_concurrency;
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::read_limit::ReadLimit;
use crate::base::work::{MemoryLease, QueryHandle, RunningQuery};
use crate::executor::context::RequestContext;
use crate::jobs::job::{BlockJob, JobOutput, QueryCost};
use crate::jobs::rollups::EncodedRollup;
use crate::jobs::run_jobs::{
    CompletedJob, CompletedJobKind, query_recent_segment, run_block_job, run_split_trace_job,
};
use crate::jobs::schedule::{ScanAction, ScanSchedule, ScanTask, ScheduleInput};
use crate::plan::QueryPlan;
use crate::plan::partial_result::PartialResult;
use crate::plan::prune::prunes_by_value;
use crate::plan::services::remove_cancelled_counts;
use crate::sources::source_table::{SpanSource, SpanSourceId};
use crate::sources::split_traces::SplitTraceSources;
use crate::sources::{QuerySources, gather, list_sources_for_plan};

pub use row_groups::RowGroup;

/// Memory reserved per byte of search hits, which also exist as a response message and as its serialized text.
const RESPONSE_EXPANSION: usize = 5;

/// Maximum number of split traces in one job, which divides them further to fit in memory.
const SPLIT_TRACES_PER_JOB: usize = 8192;

/// The state of a query that is being executed.
#[derive(Debug)]
pub(crate) struct QueryExecution {
    running: RunningQuery,
    read_limit: ReadLimit,
    /// When the query began, if its end is delayed because its duration depends on hidden values.
    delayed_since: Option<Instant>,
    input: Arc<ScheduleInput>,
    /// The scan schedule. `None` until the first call of `advance`.
    schedule: Option<ScanSchedule>,
    /// Number of live segments whose jobs have started. Live segments are read before all blocks.
    started_live: usize,
    started_jobs: usize,
    /// The stripes in which a search has found traces.
    found_in: HashSet<SpanSourceId>,
    splits: SplitTraceQueue,
    schedule_lease: MemoryLease,
    /// Reserves the memory of the result so far.
    result_lease: MemoryLease,
    /// The latest timestamp in the stripes that are still unread. `None` until the first stripe is finished.
    newest_unread: Option<UnixNano>,
    in_flight: InFlightJobs,
    pub(crate) result: MergedResult,
    pub(crate) progress: QueryProgress,
}

/// The split traces that a query evaluates as a whole.
#[derive(Debug, Default)]
struct SplitTraceQueue {
    /// Traces that are evaluated only if one of their parts matches.
    deferred: BTreeMap<TraceFingerprint, Vec<SpanSourceId>>,
    waiting: VecDeque<Vec<SplitTraceSources>>,
    /// Number of batches that are waiting or running.
    unfinished: usize,
    /// The running batches of a search. They are queued apart from the scans, because they must finish even if the search stops early.
    in_flight: InFlightJobs,
    /// The summaries of the split traces that a search has found.
    summaries: BTreeMap<TraceId, TraceSummary>,
}

type InFlightJobs = FuturesOrdered<BoxFuture<'static, Result<CompletedJob, QueryError>>>;

/// The result of a query so far.
#[derive(Debug)]
pub(crate) enum MergedResult {
    Search(TopTraces),
    /// The merged output of all finished jobs of a metrics query or tag list.
    Merged(PartialResult),
}

/// The progress and cost of a query.
#[derive(Debug, Clone, Default)]
pub(crate) struct QueryProgress {
    /// Whether the response must omit the cost, because it would reveal hidden spans.
    pub(crate) hides_cost: bool,
    pub(crate) cost: QueryCost,
    pub(crate) total_blocks: u32,
    pub(crate) total_block_bytes: u64,
    pub(crate) total_jobs: u32,
    pub(crate) completed_jobs: u32,
    /// The result is complete for all traces or spans that start at or after this time.
    pub(crate) complete_from: Option<UnixNano>,
    /// Whether the search skipped the remaining sources because they could not change the result.
    pub(crate) ended_early: bool,
    /// How often the search has started again, because it had missed parts of its traces.
    pub(crate) restarts: u32,
    /// Warnings to include in the response.
    pub(crate) warnings: Vec<String>,
}

impl QueryExecution {
    /// Records the bytes read in metrics and billing. Call it once, when the query has finished.
    pub(crate) fn record_cost(&self) {
        self.input
            .context
            .bill_bytes_read(&self.input.tenants, self.progress.cost.bytes);
    }

    /// Lists the query's sources and prepares its execution. No job starts yet.
    ///
    /// # Errors
    /// As [`list_sources_for_plan`].
    pub(crate) async fn start(
        context: &RequestContext,
        tenants: &[TenantId],
        plan: QueryPlan,
    ) -> Result<Self, QueryError> {
        let listed = list_sources_for_plan(context, tenants, &plan).await?;
        let blocks = listed.0.blocks_that_may_match(&plan);
        let plan = plan
            .with_restriction(!context.has_full_access(tenants))
            .with_pruning(context.read_limit(tenants).allows_pruning());
        let plan = Arc::new(plan.with_exemplar_pages_for(&blocks));
        Ok(Self::from_sources(context, tenants, plan, listed))
    }

    /// Prepares the execution of a query whose sources are already listed.
    pub(crate) fn from_sources(
        context: &RequestContext,
        tenants: &[TenantId],
        plan: Arc<QueryPlan>,
        (mut sources, running): (QuerySources, RunningQuery),
    ) -> Self {
        if plan.never_matches() {
            sources.recent.clear();
            sources.blocks.clear();
        }
        let mut progress = QueryProgress {
            hides_cost: !context.has_full_access(tenants),
            warnings: std::mem::take(&mut sources.warnings),
            ..QueryProgress::default()
        };
        for meta in sources.blocks_that_may_match(&plan) {
            progress.total_blocks += 1;
            progress.total_block_bytes += meta.size;
        }
        let handle = context.handle_for_reads(tenants, running.handle());
        let merged_result = match &*plan {
            QueryPlan::Search(search) => MergedResult::Search(TopTraces::new(&search.options)),
            QueryPlan::Metrics(_) | QueryPlan::List(_) => {
                MergedResult::Merged(PartialResult::empty(&plan))
            }
        };
        let input = ScheduleInput {
            context: context.clone(),
            plan: Arc::clone(&plan),
            handle: handle.clone(),
            tenants: tenants.to_vec(),
            sources,
            can_stop_early: matches!(&merged_result, MergedResult::Search(best) if best.can_stop_early()),
        };
        Self {
            read_limit: context.read_limit(tenants),
            delayed_since: (progress.hides_cost && prunes_by_value(&plan)).then(Instant::now),
            input: Arc::new(input),
            schedule: None,
            started_live: 0,
            started_jobs: 0,
            found_in: HashSet::new(),
            splits: SplitTraceQueue::default(),
            schedule_lease: handle.new_memory_lease(),
            result_lease: running.handle().new_memory_lease(),
            running,
            newest_unread: None,
            in_flight: FuturesOrdered::new(),
            result: merged_result,
            progress,
        }
    }

    pub(crate) fn query_plan(&self) -> &Arc<QueryPlan> {
        &self.input.plan
    }

    pub(crate) fn handle(&self) -> &QueryHandle {
        self.running.handle()
    }

    /// Returns the handle with which the query's jobs read spans.
    pub(crate) fn job_handle(&self) -> &QueryHandle {
        &self.input.handle
    }

    /// Returns the reasons why the result is partial.
    pub(crate) fn partial_reasons(&self) -> Result<Vec<String>, QueryError> {
        self.running.partial_reasons()
    }

    /// Returns the sources that may have spans of the traces that a search has found: all live segments, and the stripes with hits.
    pub(crate) fn sources_of_hits(&self) -> Vec<SpanSource> {
        let all = self.schedule.iter().flat_map(|it| it.sources().all.iter());
        let sources = (0..).zip(all).filter(|(id, source)| {
            matches!(source, SpanSource::Live(_)) || self.found_in.contains(id)
        });
        sources.map(|(_, source)| source.clone()).collect()
    }

    /// Returns the summary of a matching split trace, if the query has assembled that trace.
    pub(crate) fn trace_summary(&self, trace: TraceId) -> Option<&TraceSummary> {
        self.splits.summaries.get(&trace)
    }

    /// Starts more jobs and merges the output of the next one. Returns `false` when no jobs are left.
    ///
    /// # Errors
    /// When a job fails permanently, or the query exceeds a limit.
    pub(crate) async fn advance(&mut self) -> Result<bool, QueryError> {
        let mut schedule = match self.schedule.take() {
            Some(schedule) => schedule,
            None => {
                let schedule = Box::pin(ScanSchedule::new(Arc::clone(&self.input))).await?;
                self.progress
                    .warnings
                    .extend(schedule.split_trace_warning());
                self.update_progress_from_schedule(&schedule).await?;
                schedule
            }
        };
        let started = self.start_jobs(&mut schedule).await;
        let has_corrections = !schedule.corrections.is_empty();
        self.schedule = Some(schedule);
        started?;
        let step = tokio::select! {
            biased;
            Some(step) = self.splits.in_flight.next() => step?,
            Some(step) = self.in_flight.next() => step?,
            else => {
                Box::pin(self.merge_corrections()).await?;
                if let Some(began) = self.delayed_since {
                    tokio::time::sleep_until(self.input.context.delay_end(began)).await;
                    self.delayed_since = None;
                }
                return Ok(false);
            }
        };
        if let CompletedJobKind::Stored { source, .. } = &step.kind
            && matches!(&step.output.result, PartialResult::Search(hits) if !hits.is_empty())
        {
            self.found_in.extend(*source);
        }
        self.merge_output(step.output).await?;
        match step.kind {
            CompletedJobKind::Gathered(heads) => {
                self.splits.unfinished -= 1;
                self.splits
                    .summaries
                    .extend(heads.into_iter().map(|head| (head.id, head)));
            }
            // Jobs are merged newest source first, so all remaining stripes end at or before `newest_left`.
            CompletedJobKind::Stored { newest_left, .. } => {
                self.newest_unread = newest_left.or(self.newest_unread)
            }
            CompletedJobKind::Live => {}
        }
        // A split trace can have any start time, so `complete_from` advances only while none is
        // being assembled or waits for its correction.
        if self.splits.unfinished == 0 && !has_corrections {
            self.progress.complete_from = self.newest_unread;
        }
        self.stop_early_if_complete();
        Ok(true)
    }

    /// Merges the corrections. They come last, because they subtract counts of other jobs.
    async fn merge_corrections(&mut self) -> Result<(), QueryError> {
        let corrections = match &mut self.schedule {
            Some(schedule) => std::mem::take(&mut schedule.corrections),
            None => Vec::new(),
        };
        if corrections.is_empty() {
            return Ok(());
        }

        for output in corrections {
            self.merge_output(output).await?;
        }
        // If a block was unreadable, a correction can subtract spans that no job has counted.
        if self.input.plan.service_counter().is_none()
            && let MergedResult::Merged(PartialResult::Metrics(partials)) = &mut self.result
        {
            partials.iter_mut().for_each(remove_cancelled_counts);
        }
        self.progress.complete_from = self.newest_unread;
        Ok(())
    }

    /// Cancels a search's remaining scans if the unread sources cannot change the result.
    fn stop_early_if_complete(&mut self) {
        let (MergedResult::Search(best), Some(newest_left), Some(schedule)) =
            (&self.result, self.newest_unread, &mut self.schedule)
        else {
            return;
        };
        let is_left = schedule.newest_unread_time().is_some() || !self.in_flight.is_empty();
        // Unread stripes may have only hidden spans, so they alone must not suggest more results.
        let may_stop = !self.progress.hides_cost || best.is_truncated();
        if is_left && may_stop && best.can_skip_sources_before(newest_left) {
            self.progress.ended_early = true;
            schedule.clear();
            self.in_flight = FuturesOrdered::new();
        }
    }

    /// Adds the cost of a finished job to the progress. Fails if the query has exceeded its limit on bytes read.
    fn add_cost(&mut self, cost: QueryCost) -> Result<(), QueryError> {
        self.input.context.log_bytes_read(cost.bytes);
        self.progress.cost += cost;

        let QueryCost { bytes, spans, .. } = self.progress.cost;
        let counted = self.read_limit.counted_bytes(bytes, spans);
        self.read_limit.check(counted)?;

        self.progress.completed_jobs += 1;
        Ok(())
    }

    pub(crate) async fn merge_output(&mut self, output: JobOutput) -> Result<(), QueryError> {
        self.add_cost(output.cost)?;
        match (&mut self.result, output.result) {
            (MergedResult::Search(best), PartialResult::Search(mut hits)) => {
                let mut parts = Vec::new();
                if self.input.plan.can_match_trace_fragments() {
                    let named = hits.extract_if(.., |hit| hit.sets.is_empty());
                    parts.extend(named.filter_map(|hit| {
                        let trace = TraceFilter::fingerprint(hit.trace);
                        let places = self.splits.deferred.remove(&trace)?;
                        Some((hit.start, (trace, places)))
                    }));
                }
                best.add_hits(hits);
                // A trace starts no later than any of its parts, so if a part is too old for the result, the whole trace is too.
                parts.retain(|(start, _)| !best.reject_if_too_old(UnixNano(*start)));
                let bytes = best.memory();
                self.queue_split_traces(parts.into_iter().map(|(_, split)| split).collect());
                self.result_lease
                    .resize_waiting(bytes.saturating_mul(RESPONSE_EXPANSION))
                    .await
            }
            (MergedResult::Merged(sum), partial_result) => {
                let input_bytes = self.result_lease.bytes() + partial_result.memory();
                let mut merged = std::mem::replace(sum, PartialResult::empty(&self.input.plan));
                let merge = move || {
                    merged.merge(partial_result);
                    let bytes = merged.memory();
                    Ok((merged, bytes))
                };

                let workers = self.input.context.workers();
                let merge = workers.run_if_large(self.running.handle(), input_bytes, merge);
                let (merged, bytes) = merge.await?;
                *sum = merged;
                self.result_lease.resize_waiting(bytes).await
            }
            (MergedResult::Search(_), PartialResult::Metrics(_) | PartialResult::List(_)) => {
                debug_assert!(false, "pieces of one query answer one question");
                Ok(())
            }
        }
    }

    /// Updates the total job count and the memory reservation from the schedule.
    async fn update_progress_from_schedule(
        &mut self,
        schedule: &ScanSchedule,
    ) -> Result<(), QueryError> {
        // A block counts as one job until the schedule has listed its stripes.
        let (blocks, tasks) = schedule.remaining_blocks_and_tasks();
        let jobs: usize = tasks
            .iter()
            .map(|task| self.job_row_groups(task).len())
            .sum();
        let waiting =
            self.input.sources.recent.len() - self.started_live + self.splits.waiting.len();
        let total = self.started_jobs + waiting + blocks + jobs;
        self.progress.total_jobs = u32::try_from(total).unwrap_or(u32::MAX);
        self.schedule_lease.resize_waiting(schedule.memory()).await
    }

    /// Starts jobs until the concurrency limit is reached.
    async fn start_jobs(&mut self, schedule: &mut ScanSchedule) -> Result<(), QueryError> {
        // In a cluster, all live jobs start regardless of the limit: each process evaluates its own segments, and none can be skipped.
        // Under a label policy each job copies its visible spans, so the limit applies.
        while self.input.context.executor().peers().is_some()
            && !self.progress.hides_cost
            && self.started_live < self.input.sources.recent.len()
        {
            self.start_live_job(schedule);
        }
        while self.in_flight.len() + self.splits.in_flight.len() < self.concurrency() {
            if let Some(batch) = self.splits.waiting.pop_front() {
                self.start_split_trace_job(batch, schedule);
            } else if self.started_live < self.input.sources.recent.len() {
                self.start_live_job(schedule);
            } else if self.expects_to_stop_before(schedule) {
                break;
            } else if schedule.needs_more_tasks() {
                Box::pin(schedule.schedule_next_blocks()).await;
                self.update_progress_from_schedule(schedule).await?;
            } else if let Some(task) = schedule.next_task() {
                self.start_task(task, schedule);
            } else {
                break;
            }
        }
        Ok(())
    }

    /// Whether a search will probably end when its running jobs have finished, because the other stripes are too old for its result.
    fn expects_to_stop_before(&self, schedule: &ScanSchedule) -> bool {
        let (MergedResult::Search(best), Some(newest)) =
            (&self.result, schedule.newest_unread_time())
        else {
            return false;
        };
        !self.in_flight.is_empty() && best.can_skip_sources_before(newest)
    }

    /// Returns the maximum number of concurrent jobs.
    fn concurrency(&self) -> usize {
        let (context, settings) = (&self.input.context, self.input.context.settings());
        match &self.result {
            MergedResult::Search(best) if self.input.can_stop_early => {
                let is_single_node = context.store().local_directory().is_some()
                    && context.executor().peers().is_none();
                let finished = self.progress.completed_jobs as usize;
                let sources_to_fill = best.estimate_sources_to_fill(finished);
                search_concurrency(settings, is_single_node, finished, sources_to_fill)
            }
            MergedResult::Search(_) | MergedResult::Merged(_) => settings.concurrent_blocks.max(1),
        }
    }

    fn start_live_job(&mut self, schedule: &mut ScanSchedule) {
        let source = SpanSourceId::try_from(self.started_live).expect("a query has few sources");
        let skip = self.take_traces_to_skip(source, schedule);
        let job = query_recent_segment(Arc::clone(&self.input), self.started_live, skip);
        self.started_live += 1;
        self.started_jobs += 1;
        let kind = CompletedJobKind::Live;
        let job = job.map_ok(|output| CompletedJob { output, kind });
        self.in_flight.push_back(job.boxed());
    }

    fn start_task(&mut self, task: ScanTask, schedule: &mut ScanSchedule) {
        let jobs = self.job_row_groups(&task);
        let (plan, interval) = match &task.work {
            ScanAction::ScanInterval(narrow, interval) => (Arc::clone(narrow), Some(*interval)),
            _ => (Arc::clone(&self.input.plan), None),
        };
        let (source, mut rollup) = match task.work {
            ScanAction::Scan(source) | ScanAction::FindSplits(source) => (Some(source), None),
            ScanAction::ScanInterval(..) => (schedule.sources().find(&task.meta), None),
            ScanAction::Rollup(rollup) => (None, Some(rollup)),
        };
        let (skip, marks) = match (source, &mut rollup) {
            (Some(source), _) => (
                self.take_traces_to_skip(source, schedule),
                Arc::new(schedule.splits.marks_in(source)),
            ),
            (None, Some(rollup)) => self.take_spans_to_subtract(&task.meta, rollup, schedule),
            (None, None) => (Arc::default(), Arc::default()),
        };
        let newest_left = schedule.newest_unread_time().unwrap_or(UnixNano::MIN);
        let count = jobs.len();
        self.started_jobs += count;
        for (at, groups) in jobs.into_iter().enumerate() {
            let job = BlockJob {
                plan: Arc::clone(&plan),
                meta: Arc::clone(&task.meta),
                groups,
                skip: Arc::clone(&skip),
                marks: Arc::clone(&marks),
                rollup: rollup.clone(),
            };
            let kind = CompletedJobKind::Stored {
                source,
                newest_left: (at + 1 == count).then_some(newest_left),
            };
            let whole = Arc::clone(&self.input.plan);
            let job = run_block_job(Arc::clone(&self.input), job).map_ok(move |mut output| {
                if let Some(interval) = interval {
                    output.result.remap_steps(&whole, interval);
                }
                CompletedJob { output, kind }
            });
            self.in_flight.push_back(job.boxed());
        }
    }

    /// Returns the row groups of each job of a task.
    fn job_row_groups(&self, task: &ScanTask) -> Vec<Range<usize>> {
        /// A smaller job would cost more to schedule than it gains.
        const MIN_JOB_BYTES: u64 = 4 << 20;
        let settings = self.input.context.settings();
        let target = match task.work {
            ScanAction::FindSplits(_) => return Vec::new(),
            // A job reads its row groups one after another, so a block with several is divided among the workers.
            ScanAction::Scan(_) | ScanAction::ScanInterval(..) => {
                let share = task.meta.size / settings.workers.max(1) as u64;
                settings.target_bytes_per_job.min(share.max(MIN_JOB_BYTES))
            }
            // A rollup covers all row groups.
            ScanAction::Rollup(_) => u64::MAX,
        };
        split_row_groups(&task.meta, target)
    }

    /// Returns the sorted split traces that the scan of `source` must leave out. Queues those that the query reaches for the first
    /// time for evaluation, or defers them until one of their parts matches.
    fn take_traces_to_skip(
        &mut self,
        source: SpanSourceId,
        schedule: &mut ScanSchedule,
    ) -> Arc<Vec<TraceFingerprint>> {
        let mut new = Vec::new();
        let skip = schedule.splits.take(source, &mut new);
        if self.input.plan.can_match_trace_fragments() {
            // Defer a trace only if the scans cover all of its parts. Otherwise an unread part may be the one that matches.
            let covered = new.extract_if(.., |(_, sources)| {
                sources.iter().all(|it| schedule.scan_covers_source(*it))
            });
            self.splits.deferred.extend(covered);
        }
        self.queue_split_traces(new);
        skip
    }

    /// Records in the `rollup` of a block or stripe from which stripes its job must subtract spans.
    /// Returns the sorted split traces and marks to subtract.
    fn take_spans_to_subtract(
        &mut self,
        meta: &BlockMeta,
        rollup: &mut EncodedRollup,
        schedule: &mut ScanSchedule,
    ) -> (Arc<Vec<TraceFingerprint>>, Arc<Vec<SpanRow>>) {
        let mut all = Vec::new();
        let mut marks = Vec::new();
        for source in schedule.sources().find_within(meta) {
            let stripe = schedule.sources().stripe(source).cloned();
            let Some(stripe) = stripe.filter(|it| self.input.plan.may_match_in(it)) else {
                continue;
            };

            let traces = self.take_traces_to_skip(source, schedule);
            let rows = schedule.splits.marks_in(source);
            if !traces.is_empty() || !rows.is_empty() {
                all.extend_from_slice(&traces);
                marks.extend(rows);
                rollup.skipped.push((stripe, traces));
            }
        }
        all.sort_unstable();
        marks.sort_unstable();
        (Arc::new(all), Arc::new(marks))
    }

    fn queue_split_traces(&mut self, mut splits: Vec<SplitTraceSources>) {
        gather::sort_by_sources(&mut splits);
        for batch in splits.chunks(SPLIT_TRACES_PER_JOB) {
            self.splits.waiting.push_back(batch.to_vec());
            self.splits.unfinished += 1;
            self.progress.total_jobs += 1;
        }
    }

    fn start_split_trace_job(&mut self, batch: Vec<SplitTraceSources>, schedule: &ScanSchedule) {
        self.started_jobs += 1;
        let (input, sources) = (Arc::clone(&self.input), Arc::clone(&schedule.sources().all));
        let gathered = run_split_trace_job(input, sources, batch);
        let queue = match &self.result {
            MergedResult::Search(_) => &mut self.splits.in_flight,
            // The scans' queue merges results in a fixed order, which keeps floating-point sums reproducible.
            MergedResult::Merged(_) => &mut self.in_flight,
        };
        queue.push_back(gathered.boxed());
    }
}

/// Divides the row groups of a block into runs of about `target` bytes.
fn split_row_groups(meta: &BlockMeta, target: u64) -> Vec<Range<usize>> {
    let groups = (meta.max_row_group_count() as usize).max(1);
    let per_group = (meta.size / groups as u64).max(1);
    let at_once = usize::try_from(target / per_group)
        .unwrap_or(usize::MAX)
        .max(1);
    (0..groups)
        .step_by(at_once)
        .map(|first: usize| first..groups.min(first.saturating_add(at_once)))
        .collect()
}
