//! Counts the split traces of a service report from their stored corrections (ADR 111). The query
//! [assembles](crate::sources::gather) the others.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use futures::future::join_all;
use takt_block::partition::{PartitionId, SplitTrace, SplitTraceLists};
use takt_block::rollup::SplitTraceCorrection;
use takt_block::{BlockMeta, Extent};
use takt_model::TimeRange;
use takt_store_reader::PartitionReader;
use takt_trace::rollup::Rollup;

use super::job::JobOutput;
use super::schedule::ScheduleInput;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};
use crate::plan::QueryPlan;
use crate::plan::partial_result::PartialResult;
use crate::plan::services::negate_counts;
use crate::sources::source_table::SpanSourceTable;
use crate::sources::split_traces::SplitTraceTracker;
use crate::sources::stripes::IndexPartitionsByTenant;

/// Reads the corrections of those `blocks` whose rollups a service report has counted. Unreadable corrections are omitted.
pub(super) async fn read_corrections(
    input: &ScheduleInput,
    partitions: &IndexPartitionsByTenant,
    blocks: &[Arc<BlockMeta>],
) -> Vec<SplitTraceCorrection> {
    let store = input.context.store();
    let mut requests = BTreeMap::<PartitionId, (PartitionReader<'_>, Vec<&SplitTraceLists>)>::new();
    for meta in blocks {
        if input.sources.rolled_up.contains(&meta.key())
            && let Some(of_tenant) = partitions.0.get(&meta.tenant)
        {
            for (partition, lists) in of_tenant.split_trace_lists(meta.block) {
                if !lists.corrections.is_empty() {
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
    for trace in traces {
        splits.mark_evaluated(trace.fingerprint);
    }
    Some(output)
}

/// Whether a trace is still in exactly the listed stripes, and their rollups have counted all its spans in the time range.
fn can_correct(
    input: &ScheduleInput,
    trace: &SplitTrace,
    sources: &SpanSourceTable,
    splits: &SplitTraceTracker,
) -> bool {
    let current = splits.pending_sources(trace.fingerprint);
    current.len() == trace.stripes.len()
        && current.iter().all(|source| {
            sources.stripe(*source).is_some_and(|meta| {
                trace.stripes.contains(&meta.stripe_id())
                    && (input.sources.rolled_up.contains(&meta.key())
                        || !input.plan.may_match_in(meta))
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
        let subtracted = count_rollup(plan, &parts, handle)?.map(negate_counts);
        if let Some((added, subtracted)) = count_rollup(plan, &whole, handle)?.zip(subtracted) {
            output.result.merge(added);
            output.result.merge(subtracted);
            output.cost.bytes += correction.rollup_bytes() as u64;
            traces.extend(correction.traces);
        }
    }
    Ok((output, traces))
}

/// Counts a rollup for a service report. Returns `None` if the rollup lacks an attribute of the report's filter.
fn count_rollup(
    plan: &QueryPlan,
    rollup: &Rollup,
    handle: &QueryHandle,
) -> Result<Option<PartialResult>, QueryError> {
    let Some(counter) = plan.service_counter() else {
        return Ok(None);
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
