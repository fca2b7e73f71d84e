//! Counts split traces from their stored corrections (ADR 111): all of them for a service report,
//! and those with duplicates for a metrics query on single spans. The query
//! [marks](crate::sources::marks) or [assembles](crate::sources::gather) the others.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use futures::future::join_all;
use takt_block::partition::{PartitionId, SplitTrace, SplitTraceLists};
use takt_block::rollup::SplitTraceCorrection;
use takt_block::{BlockMeta, Extent};
use takt_engine::metrics::accumulate_rollup;
use takt_engine::{GroupStepValues, MetricsOptions, PartialMetrics};
use takt_model::TimeRange;
use takt_store_reader::PartitionReader;
use takt_store_reader::splits::SplitScope;
use takt_trace::rollup::Rollup;

use super::job::JobOutput;
use super::rollups::choose_block_rollup;
use super::schedule::ScheduleInput;
use super::skipped_traces::negate;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};
use crate::plan::partial_result::PartialResult;
use crate::plan::{CompiledMetrics, QueryPlan};
use crate::sources::source_table::SpanSourceTable;
use crate::sources::split_traces::SplitTraceTracker;
use crate::sources::stripes::IndexPartitionsByTenant;

/// Reads the corrections of `blocks` that the query can use. Unreadable corrections are omitted.
pub(super) async fn read_corrections(
    input: &ScheduleInput,
    partitions: &IndexPartitionsByTenant,
    blocks: &[Arc<BlockMeta>],
) -> Vec<SplitTraceCorrection> {
    let store = input.context.store();
    let mut requests = BTreeMap::<PartitionId, (PartitionReader<'_>, Vec<&SplitTraceLists>)>::new();
    for meta in blocks {
        let is_rolled_up = input.sources.rolled_up.contains(&meta.key());
        if (is_rolled_up || can_correct_duplicates(input, partitions, meta))
            && let Some(of_tenant) = partitions.0.get(&meta.tenant)
        {
            for (partition, lists) in of_tenant.split_trace_lists(meta.block) {
                let is_useful = is_rolled_up
                    || (lists.copied.is_some()
                        && are_cheaper_than_marks(&lists.corrections, meta.takt.spans));
                if is_useful
                    && !lists.corrections.is_empty()
                    && !partition.has_outdated_corrections()
                {
                    let reader = store.partition_reader(&meta.tenant, partition);
                    let (_, all) = requests.entry(partition.id).or_insert((reader, Vec::new()));
                    all.push(lists);
                }
            }
        }
    }
    let mut reads = Vec::new();
    for (reader, lists) in requests.into_values() {
        let extents = SplitTraceLists::correction_extents(lists);
        reads.push(read_from_partition(reader, extents));
    }
    let mut corrections = Vec::new();
    for read in join_all(reads).await {
        match read {
            Ok(read) => corrections.extend(read),
            // The reader has already logged damage, once for each partition.
            Err(takt_store_reader::Error::Partition { .. }) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot read the counts of split traces; reading their spans instead");
            }
        }
    }
    corrections
}

/// Whether the corrections of a block with this many spans cost less than subtracting its marked
/// rows, which reads a few pages of each stripe. Corrections also count the split traces without
/// duplicates, so those of a busy tenant with many series are large.
fn are_cheaper_than_marks(corrections: &[Extent], spans: u64) -> bool {
    const SPANS_PER_BYTE: u64 = 8;
    const SMALL_BYTES: u64 = 64 << 10;

    let bytes: u64 = corrections.iter().map(|extent| extent.length).sum();
    bytes <= SMALL_BYTES.max(spans / SPANS_PER_BYTE)
}

/// Whether the query is on single spans, and can count them from the rollup of a block.
fn can_correct_duplicates(
    input: &ScheduleInput,
    partitions: &IndexPartitionsByTenant,
    block: &BlockMeta,
) -> bool {
    let plan = &*input.plan;
    // A correction has no variances, so the duplicates still widen the margin of error slightly.
    matches!(plan, QueryPlan::Metrics(_))
        && plan.split_scope() == SplitScope::Duplicated
        && input.context.has_full_access(&input.tenants)
        && choose_block_rollup(block, partitions, plan).is_some()
}

async fn read_from_partition(
    reader: PartitionReader<'_>,
    extents: Vec<Extent>,
) -> Result<Vec<SplitTraceCorrection>, takt_store_reader::Error> {
    let mut corrections = Vec::new();
    for stored in reader.read_extents_cached(&extents).await? {
        let parsed = SplitTraceCorrection::parse(&stored);
        corrections.push(parsed.map_err(|source| reader.report_damage(source))?);
    }
    Ok(corrections)
}

/// Counts the corrections that apply, and marks their traces as evaluated. The caller must merge the output into its result.
pub(super) async fn apply_corrections(
    input: &ScheduleInput,
    mut corrections: Vec<SplitTraceCorrection>,
    sources: &SpanSourceTable,
    splits: &mut SplitTraceTracker,
) -> Option<JobOutput> {
    let is_report = input.plan.service_counter().is_some();
    if !is_report {
        // The parts of any other trace have the same counts as the whole trace.
        for correction in &mut corrections {
            correction.traces.retain(|trace| trace.has_duplicates);
        }
        corrections.retain(|correction| !correction.traces.is_empty());
    }

    // Several partitions can have a correction for the same trace.
    let mut covered = HashSet::<u64>::new();
    corrections.retain(|correction| {
        let applies = correction.traces.iter().all(|trace| {
            !covered.contains(&trace.fingerprint) && can_correct(input, trace, sources, splits)
        });
        if applies {
            covered.extend(correction.traces.iter().map(|it| it.fingerprint));
        }
        applies
    });
    if corrections.is_empty() {
        return None;
    }
    let plan = Arc::clone(&input.plan);
    let count = move |handle: &QueryHandle| count_corrections(&plan, corrections, handle);
    let counted = input.context.workers().run(&input.handle, count).await;
    // After a failure, the jobs that assemble the traces wait for the missing memory or report the cancellation.
    let (output, traces) = match counted {
        Ok(counted) => counted,
        Err(QueryError::Cancelled) => return None,
        Err(error) => {
            tracing::warn!(%error, "cannot add the counts of split traces; reading their spans instead");
            return None;
        }
    };
    if is_report {
        for trace in traces {
            splits.mark_evaluated(trace.fingerprint);
        }
    } else {
        splits.stop_skipping(&traces.iter().map(|it| it.fingerprint).collect());
    }
    Some(output)
}

/// Whether a trace is still in exactly the listed stripes, and the query counts its spans in each of
/// them as the correction does.
fn can_correct(
    input: &ScheduleInput,
    trace: &SplitTrace,
    sources: &SpanSourceTable,
    splits: &SplitTraceTracker,
) -> bool {
    let current = splits.pending_sources(trace.fingerprint);
    let plan = &input.plan;
    let is_counted_alike = |meta: &BlockMeta| {
        if plan.service_counter().is_some() {
            return input.sources.rolled_up.contains(&meta.key()) || !plan.may_match_in(meta);
        }
        plan.can_use_rollups(1, meta)
    };

    current.len() == trace.stripes.len()
        && current.iter().all(|source| {
            sources.stripe(*source).is_some_and(|meta| {
                trace.stripes.contains(&meta.stripe_id()) && is_counted_alike(meta)
            })
        })
}

/// Adds the counts of the whole traces, and subtracts those of their parts. Also returns the traces that it has counted.
fn count_corrections(
    plan: &QueryPlan,
    corrections: Vec<SplitTraceCorrection>,
    handle: &QueryHandle,
) -> Result<(JobOutput, Vec<SplitTrace>), QueryError> {
    let (mut output, mut traces) = (JobOutput::empty(plan), Vec::new());
    let mut lease = handle.new_memory_lease();
    for correction in corrections {
        let [parts, whole] = match correction.decode_rollups() {
            Ok(rollups) => rollups,
            Err(error) => {
                tracing::warn!(%error, "cannot decode the counts of split traces; reading their spans instead");
                continue;
            }
        };
        lease.resize(2 * (parts.memory() + whole.memory()) + output.result.memory())?;
        let subtracted = count_rollup(plan, &parts, handle)?;
        if let Some((added, subtracted)) = count_rollup(plan, &whole, handle)?.zip(subtracted)
            && (plan.service_counter().is_some() || have_same_cells(&added, &subtracted))
        {
            output.result.merge(added);
            output.result.merge(negate(subtracted));
            output.cost.bytes += correction.rollup_bytes() as u64;
            traces.extend(correction.traces);
        }
    }
    Ok((output, traces))
}

/// Whether the whole traces have counts in all cells in which their parts have some. Otherwise a
/// duplicate differs from its original, and subtracting it could leave an empty series or a wrong
/// exemplar.
fn have_same_cells(whole: &PartialResult, parts: &PartialResult) -> bool {
    let (PartialResult::Metrics(whole), PartialResult::Metrics(parts)) = (whole, parts) else {
        return false;
    };

    // The whole traces have a subset of the spans, so it is enough to compare numbers of cells.
    let cell_count = |partial: &PartialMetrics| -> usize {
        let each = partial.groups.iter().map(|group| match &group.cells {
            GroupStepValues::Counts(cells) => cells.len(),
            _ => 0,
        });
        each.sum()
    };
    let mut pairs = whole.iter().zip(parts);
    pairs.all(|(whole, parts)| !parts.groups_truncated && cell_count(whole) == cell_count(parts))
}

/// Computes a metrics query without exemplars from a rollup that has only its detail. Returns
/// `None` if the rollup lacks an attribute of the query.
fn count_spans(
    metrics: &CompiledMetrics,
    rollup: &Rollup,
    handle: &QueryHandle,
) -> Result<Option<PartialResult>, QueryError> {
    let is_stored = |key: &&str| rollup.resources.attributes().iter().any(|it| it == *key);
    let needed = metrics.rollup_attributes();
    if !needed.is_some_and(|keys| keys.iter().all(is_stored)) {
        return Ok(None);
    }
    let options = MetricsOptions {
        exemplars: 0,
        ..metrics.options
    };
    let Some(metrics) = metrics.with_interval(metrics.interval, options) else {
        return Ok(None);
    };

    let mut partials: Vec<PartialMetrics> =
        with_eval_context(TimeRange::ALL, None, handle, |scope| {
            let plans = metrics.plans.iter();
            plans
                .map(|plan| accumulate_rollup(rollup, plan, scope))
                .collect()
        })?;
    partials.iter_mut().for_each(PartialMetrics::normalize);
    Ok(Some(PartialResult::Metrics(partials)))
}

/// Counts one rollup of a correction. Returns `None` if it lacks an attribute of the query.
fn count_rollup(
    plan: &QueryPlan,
    rollup: &Rollup,
    handle: &QueryHandle,
) -> Result<Option<PartialResult>, QueryError> {
    let QueryPlan::Metrics(metrics) = plan else {
        return Ok(None);
    };
    let Some(counter) = plan.service_counter() else {
        return count_spans(metrics, rollup, handle);
    };

    let is_stored = |key: &&str| rollup.resources.attributes().iter().any(|it| it == *key);
    match counter.rollup_attributes() {
        Some(needed) if needed.iter().all(is_stored) => {
            let counts = with_eval_context(TimeRange::ALL, None, handle, |scope| {
                counter.count_from_rollup(rollup, scope)
            })?;
            Ok(Some(PartialResult::Metrics(vec![counts])))
        }
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_corrections_are_worth_reading_only_for_a_large_block() {
        let corrections = |length: u64| {
            [Extent {
                offset: 0,
                length,
                crc: 0,
            }; 4]
        };
        assert!(are_cheaper_than_marks(&corrections(10_000), 100));
        assert!(!are_cheaper_than_marks(&corrections(100_000), 1_000_000));
        assert!(are_cheaper_than_marks(&corrections(100_000), 4_000_000));
    }
}
