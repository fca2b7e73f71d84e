//! Caches the results of jobs, in this process and in the cache that processes share. A key has
//! only as much of the query's time range as affects the result, so that a query whose range has
//! moved still finds the results for most of its blocks.

use std::collections::HashSet;
use std::sync::Arc;

use prost::Message as _;
use takt_block::{BlockKey, BlockMeta};
use takt_model::{BlockFormat, TimeRange};
use takt_store_reader::shared::{CacheRole, SharedCacheKey};

use super::job::{BlockJob, JobOutput, QueryCost};
use super::rollups::choose_block_rollup;
use super::wire;
use crate::executor::context::RequestContext;
use crate::executor::job_cache::{JobCacheKey, JobInput, SplitTracePart};
use crate::plan::partial_result::PartialResult;
use crate::plan::{CompiledMetrics, QueryPlan};
use crate::sources::QuerySources;
use crate::sources::source_table::SpanSource;
use crate::sources::split_traces::SplitTraceSources;
use crate::sources::stripes::IndexPartitionsByTenant;

/// A service report divides its time range into about this many parts or fewer, and caches the sum of the rollups of each.
const ROLLUP_GROUPS: u64 = 16;

/// The entry of the job cache for one job of one query, whether or not it has a result yet.
#[derive(Debug)]
pub(crate) struct JobCacheEntry<'a> {
    key: JobCacheKey,
    plan: &'a QueryPlan,
    /// The number of a service report's steps before the job's first span. The cache stores the result without them.
    skipped_steps: u32,
    /// The block of a job on row groups. Only the results of such jobs are shared with other processes.
    block: Option<&'a BlockMeta>,
}

impl JobCacheEntry<'_> {
    /// Adds the caller's label policy, if any, to the key.
    pub(super) fn for_caller(mut self, context: &RequestContext) -> Self {
        if let Some(filter) = context.access_filter() {
            self.key.query = format!("visible {} {}", filter.cache_key, self.key.query);
        }
        self
    }

    /// Returns the job's output, if it is cached. It reports no cost, because no data is read.
    pub(crate) async fn get(&self, context: &RequestContext) -> Option<JobOutput> {
        let cache = &context.executor().state().job_cache;
        let metrics = context.executor().metrics();
        let cached = match cache.results.get(&self.key).await {
            Some(cached) => Some(cached),
            None => Box::pin(self.get_shared(context)).await,
        };
        let Some(cached) = cached else {
            metrics.job_cache_misses.inc();
            return None;
        };
        metrics.job_cache_hits.inc();
        let mut result = PartialResult::clone(&cached);
        self.map_steps(&mut result, |step| step + self.skipped_steps);
        let cost = QueryCost::default();
        Some(JobOutput { result, cost })
    }

    async fn get_shared(&self, context: &RequestContext) -> Option<Arc<PartialResult>> {
        let key = self.shared_key()?;
        let encoded = context.store().shared_caches().get(&key).await?;
        let response = prost::Message::decode(encoded).ok()?;
        let cached = Arc::new(wire::decode_output(response, self.plan).ok()?.result);
        let cache = &context.executor().state().job_cache;
        let key = self.key.clone();
        cache.results.insert(key, Arc::clone(&cached)).await;
        Some(cached)
    }

    pub(crate) async fn insert(self, context: &RequestContext, output: &JobOutput) {
        let to_cached_form = || {
            let mut output = output.clone();
            self.map_steps(&mut output.result, |step| {
                step.saturating_sub(self.skipped_steps)
            });
            output
        };
        if let Some(key) = self.shared_key() {
            context.store().shared_caches().put(key, || {
                let response = wire::encode_output(to_cached_form(), self.plan, 0);
                response.encode_to_vec().into()
            });
        }
        let cache = &context.executor().state().job_cache;
        if output.result.memory() < cache.max_bytes {
            let result = Arc::new(to_cached_form().result);
            Box::pin(cache.results.insert(self.key, result)).await;
        }
    }
}

impl<'a> JobCacheEntry<'a> {
    /// Returns `None` if the job's result is not cacheable. Searches and tag lists are cached only for blocks entirely within the
    /// time range, where the result does not depend on that range.
    pub(super) fn for_block_job(job: &'a BlockJob) -> Option<Self> {
        let is_within = |window: TimeRange| job.meta.is_within(window);
        let (query, skipped_steps) = match &*job.plan {
            QueryPlan::Search(search) if is_within(search.window) => {
                (format!("{:?} {}", search.options, search.text), 0)
            }
            // Tag lists of native blocks are not cached: the block's index serves most of them, and the column cache serves the rest.
            QueryPlan::List(list)
                if job.meta.block_format() != BlockFormat::Native && is_within(list.window) =>
            {
                let query = format!("{:?} {:?} {}", list.target, list.limits, list.query);
                (query, 0)
            }
            QueryPlan::Search(_) | QueryPlan::List(_) => return None,
            QueryPlan::Metrics(metrics) => {
                let times = metrics.span_times(&job.meta).unwrap_or(TimeRange::ALL);
                let (mut key, skipped_steps) = metrics_key(metrics, times);
                if let Some(rollup) = &job.rollup
                    && !rollup.omitted_minutes.is_empty()
                {
                    // Cells of different lengths can end in the same minute.
                    let length = rollup.omitted_length;
                    key = format!("without {length} {:?} {key}", rollup.omitted_minutes);
                }
                if let Some(starts) = job.rollup.as_ref().and_then(|it| it.only_starts) {
                    key = format!("only {}..={} {key}", starts.start.0, starts.end.0);
                }
                if let Some(starts) = metrics.excluded_starts() {
                    key = format!("except {}..={} {key}", starts.start.0, starts.end.0);
                }
                (key, skipped_steps)
            }
        };
        let input = JobInput::RowGroups {
            stripe: (job.meta.stripe_key(), job.meta.size),
            groups: job.groups.clone(),
            skip: Arc::clone(&job.skip),
            marks: Arc::clone(&job.marks),
        };
        Some(Self {
            key: JobCacheKey { query, input },
            plan: &job.plan,
            skipped_steps,
            block: Some(&job.meta),
        })
    }

    /// Returns the entry for the sum of the rollups of `blocks`, or `None` unless the query is a service report.
    pub(crate) fn for_rollups(
        plan: &'a QueryPlan,
        blocks: &[Arc<BlockMeta>],
        partitions: &IndexPartitionsByTenant,
    ) -> Option<Self> {
        let mut rollups = Vec::new();
        for meta in blocks {
            rollups.push((meta.key(), partitions.find_block(meta)?.0.id));
        }
        Self::for_report(plan, blocks, JobInput::Rollups(rollups))
    }

    /// Returns `None` unless the query is a service report, and all parts of the traces are in blocks.
    pub(super) fn for_split_traces(
        plan: &'a QueryPlan,
        traces: &[SplitTraceSources],
        sources: &[SpanSource],
        rolled_up: &HashSet<BlockKey>,
    ) -> Option<Self> {
        plan.service_counter()?;
        let (mut parts, mut stripes) = (Vec::new(), Vec::new());
        for (trace, ids) in traces {
            for id in ids {
                let SpanSource::Block(meta) = &sources[*id as usize] else {
                    return None;
                };
                parts.push(SplitTracePart {
                    trace: *trace,
                    stripe: (meta.stripe_key(), meta.size),
                    is_rolled_up: rolled_up.contains(&meta.key()),
                });
                stripes.push(Arc::clone(meta));
            }
        }
        parts.sort_unstable();
        Self::for_report(plan, &stripes, JobInput::SplitTraces(parts))
    }

    fn for_report(plan: &'a QueryPlan, metas: &[Arc<BlockMeta>], input: JobInput) -> Option<Self> {
        let (QueryPlan::Metrics(metrics), Some(_)) = (plan, plan.service_counter()) else {
            return None;
        };
        let starts = TimeRange {
            start: metas.iter().map(|meta| start_times(meta).start).min()?,
            end: metas.iter().map(|meta| start_times(meta).end).max()?,
        };
        let (query, skipped_steps) = metrics_key(metrics, starts);
        Some(Self {
            key: JobCacheKey { query, input },
            plan,
            skipped_steps,
            block: None,
        })
    }

    /// Returns the key for the shared cache. It includes Takt's version, because results may differ between versions.
    fn shared_key(&self) -> Option<SharedCacheKey> {
        let (
            JobInput::RowGroups {
                groups,
                skip,
                marks,
                ..
            },
            Some(block),
        ) = (&self.key.input, self.block)
        else {
            return None;
        };
        let groups = format!("{} {groups:?}", env!("CARGO_PKG_VERSION"));
        let skip: Vec<u8> = skip.iter().flat_map(|it| it.to_le_bytes()).collect();
        let marks: Vec<u8> = marks
            .iter()
            .flat_map(|it| [it.stripe.number, it.group, it.row])
            .flat_map(u32::to_le_bytes)
            .collect();
        let details = [groups.as_bytes(), self.key.query.as_bytes(), &skip, &marks];
        Some(SharedCacheKey::new(CacheRole::Jobs, block, &details))
    }

    /// Renumbers the steps in the result of a service report.
    fn map_steps(&self, result: &mut PartialResult, renumber: impl Fn(u32) -> u32) {
        if self.skipped_steps > 0
            && let Some(counter) = self.plan.service_counter()
            && let PartialResult::Metrics(partials) = result
        {
            for partial in partials {
                counter.map_steps(partial, &renumber);
            }
        }
    }
}

/// Returns the range in which the spans of a block or stripe start.
fn start_times(meta: &BlockMeta) -> TimeRange {
    meta.takt.starts.unwrap_or(TimeRange::ALL)
}

/// Returns the key of a metrics query for spans that count within `times`, and the
/// [skipped steps](JobCacheEntry::skipped_steps).
fn metrics_key(metrics: &CompiledMetrics, times: TimeRange) -> (String, u32) {
    let (interval, options, text) = (metrics.interval, metrics.options, &metrics.text);
    if let Some(counter) = &metrics.services {
        let (key, skipped_steps) = counter.cache_key(times);
        return (format!("report {options:?} {key}"), skipped_steps);
    }
    let covers_all = interval.start < times.start.0 && times.end.0 <= interval.end;
    match interval.is_instant() && covers_all {
        true => (format!("instant {options:?} {text}"), 0),
        false => (format!("{interval:?} {options:?} {text}"), 0),
    }
}

/// Returns the blocks whose rollups a service report can count, in groups that are cached together.
///
/// The counts of many blocks are hardly larger than those of one. The boundaries between the groups are fixed times, so a later
/// report has the same groups, except at the ends of its periods.
pub(crate) fn group_blocks_with_rollups(
    sources: &QuerySources,
    plan: &QueryPlan,
) -> Vec<Vec<Arc<BlockMeta>>> {
    let window = plan.window();
    let width = ((window.end.0 - window.start.0) / ROLLUP_GROUPS).next_power_of_two();
    let mut blocks = sources.blocks_that_may_match(plan);
    blocks.retain(|meta| choose_block_rollup(meta, &sources.partitions, plan).is_some());
    let groups = blocks.chunk_by(|one, next| one.end.0 / width == next.end.0 / width);
    groups.map(<[_]>::to_vec).collect()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use takt_engine::SteppedTimeRange;
    use takt_trace::span_groups::MINUTE;

    use super::*;
    use crate::base::settings::Settings;
    use crate::jobs::rollups::EncodedRollup;
    use crate::plan::{compile_without_exemplars, parse_query};

    const META: &str = r#"{
        "format": "vParquet4",
        "blockID": "00000000-0000-0000-0000-000000000001",
        "tenantID": "shop",
        "startTime": "1970-01-01T09:00:00Z",
        "endTime": "1970-01-01T11:00:00Z",
        "totalObjects": 1,
        "size": 1,
        "compactionLevel": 0,
        "totalRecords": 1,
        "footerSize": 1
    }"#;

    #[test]
    fn rollups_that_omit_cells_of_different_lengths_have_different_keys() {
        let (query, _) = parse_query("{ } | count_over_time()").unwrap();
        let interval = SteppedTimeRange {
            start: 0,
            end: 600 * MINUTE - MINUTE / 2,
            step: 600 * MINUTE - MINUTE / 2,
        };
        let plan = compile_without_exemplars(&Settings::default(), &query, interval);
        let plan = Arc::new(plan.unwrap());
        let meta = Arc::new(BlockMeta::from_json(META.as_bytes()).unwrap());

        let key = |length: u32| {
            let mut rollup = EncodedRollup::new(Bytes::new(), None);
            rollup.omitted_minutes = vec![600];
            rollup.omitted_length = length;
            let job = BlockJob {
                plan: Arc::clone(&plan),
                meta: Arc::clone(&meta),
                groups: 0..1,
                skip: Arc::default(),
                marks: Arc::default(),
                rollup: Some(rollup),
            };
            let entry = JobCacheEntry::for_block_job(&job).unwrap();
            entry.key
        };
        assert_eq!(key(10), key(10));
        assert_ne!(key(1), key(10));
    }
}
