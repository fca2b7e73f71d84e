//! The loop over all matching rows that adds each to its group and step.

use takt_trace::Value;

use super::accumulate::MetricsScan;
use super::batch::{MatchedRowBatch, for_each_batch};
use super::codes::DictEncodedField;
use super::groups::RowGrouper;
use super::kernel::AggregationKernel;
use super::partial::{MetricsGroup, PartialMetrics, cmp_keys, key_bytes};
use super::step_values::StepValueTable;
use crate::EvalAborted;

/// Groups the matching rows by the plan's fields, and aggregates them. Calls `on_batch` once for
/// each batch.
pub(super) fn aggregate_rows<K: AggregationKernel>(
    run: &MetricsScan<'_>,
    kernel: &K,
    on_batch: &mut dyn FnMut(&MatchedRowBatch),
    partial: &mut PartialMetrics,
) -> Result<(), EvalAborted> {
    let fields = run.plan.query.by.iter();
    let fields: Result<Vec<DictEncodedField<'_>>, EvalAborted> = fields
        .map(|field| DictEncodedField::new(field, run))
        .collect();
    let mut grouper = RowGrouper::new(fields?);
    let kept = if grouper.max_groups() > partial.limits.groups {
        select_retained_groups(run, kernel, &mut grouper, partial.limits.groups)?
    } else {
        None
    };
    let numbers = accumulate_step_values(run, kernel, &mut grouper, kept.as_ref(), on_batch)?;
    partial.groups_truncated = kept.is_some();
    partial.groups = build_groups::<K>(run, &grouper, kept.as_ref(), numbers)?;
    partial.enforce_limits();
    Ok(())
}

/// A group's key and its number.
type KeyedGroup = (Vec<Option<Value>>, u32);

/// The groups that are kept when there are more than the limit.
struct RetainedGroups {
    /// The new number of each group. All dropped groups share the number after the last kept one.
    numbers: Vec<u32>,
    /// The original number of each kept group, indexed by its new number.
    groups: Vec<u32>,
}

/// Selects the `max` groups with the smallest keys. Returns `None` if there are at most `max`.
fn select_retained_groups<K: AggregationKernel>(
    run: &MetricsScan<'_>,
    kernel: &K,
    grouper: &mut RowGrouper<'_>,
    max: usize,
) -> Result<Option<RetainedGroups>, EvalAborted> {
    let steps = run.plan.interval.step_mapper().steps();
    let mut seen: Vec<bool> = Vec::new();
    for_each_batch(run, |batch| {
        grouper.assign_groups(&batch.rows, &mut batch.groups);
        kernel.read_measured_values(batch);
        seen.resize(grouper.group_count() as usize, false);
        for at in 0..batch.rows.len() {
            seen[batch.groups[at] as usize] |= batch.steps[at] < steps && K::has_value(batch, at);
        }
        let bytes = kernel.memory() + grouper.memory() + seen.capacity();
        run.evaluator.guard.reserve_scratch(bytes)
    })?;
    let groups: Vec<u32> = (0..)
        .zip(&seen)
        .filter(|(_, seen)| **seen)
        .map(|(group, _)| group)
        .collect();
    if groups.len() <= max {
        return Ok(None);
    }
    // Build each key once before sorting. Only queries over the limit need the keys of all groups.
    let mut bytes = kernel.memory() + grouper.memory() + groups.len() * size_of::<KeyedGroup>();
    let mut keys: Vec<KeyedGroup> = Vec::with_capacity(groups.len());
    for group in groups {
        let key = grouper.key(group);
        bytes += key_bytes(&key);
        run.evaluator.guard.reserve_scratch(bytes)?;
        keys.push((key, group));
    }
    keys.sort_unstable_by(|a, b| cmp_keys(&a.0, &b.0));
    let groups: Vec<u32> = keys.iter().take(max).map(|(_, group)| *group).collect();
    let mut numbers = vec![u32::try_from(max).unwrap_or(u32::MAX); seen.len()];
    for (number, group) in (0..).zip(&groups) {
        numbers[*group as usize] = number;
    }
    Ok(Some(RetainedGroups { numbers, groups }))
}

/// Aggregates all matching rows. Returns the non-empty cells of all groups, sorted by index.
fn accumulate_step_values<K: AggregationKernel>(
    run: &MetricsScan<'_>,
    kernel: &K,
    grouper: &mut RowGrouper<'_>,
    kept: Option<&RetainedGroups>,
    on_batch: &mut dyn FnMut(&MatchedRowBatch),
) -> Result<Vec<(u64, K::Number)>, EvalAborted> {
    let steps = run.plan.interval.step_mapper().steps();
    // An extra step collects the rows outside the interval, so that no row needs a branch.
    let stride = (u64::from(steps) + 1) * u64::from(K::WIDTH);
    let mut tally = StepValueTable::<K::Number>::new();
    let mut reserved = 0;
    for_each_batch(run, |batch| {
        on_batch(batch);
        grouper.assign_groups(&batch.rows, &mut batch.groups);
        kernel.read_measured_values(batch);
        let mut groups = u64::from(grouper.group_count());
        if let Some(kept) = kept {
            groups = kept.groups.len() as u64 + 1;
            for group in &mut batch.groups {
                *group = kept.numbers[*group as usize];
            }
        }
        let places = groups * stride;
        let bytes = kernel.memory() + grouper.memory() + tally.memory_for_capacity(places);
        if bytes > reserved {
            run.evaluator.guard.reserve_scratch(bytes)?;
            reserved = bytes;
        }
        match tally.reserve(places) {
            Some(array) => add_batch::<K>(array, batch, stride),
            None => {
                for (at, index) in step_value_indexes::<K>(batch, stride) {
                    if batch.steps[at] < steps && K::has_value(batch, at) {
                        K::add(tally.sparse_entry(index), batch, at);
                    }
                }
            }
        }
        Ok(())
    })?;
    // The values briefly exist twice: in the sorted list, and in the cells of the groups.
    let twice = tally.len() * 2 * size_of::<(u64, K::Number)>();
    run.evaluator.guard.reserve_scratch(reserved + twice)?;
    Ok(tally.into_sorted_entries())
}

/// Returns each row's position in the batch and its cell index. Each group has `stride` cells.
fn step_value_indexes<K: AggregationKernel>(
    batch: &MatchedRowBatch,
    stride: u64,
) -> impl Iterator<Item = (usize, u64)> {
    let rows = batch.steps.iter().zip(&batch.groups).enumerate();
    rows.map(move |(at, (step, group))| {
        let within = u64::from(*step) * u64::from(K::WIDTH) + u64::from(K::bucket_index(batch, at));
        (at, u64::from(*group) * stride + within)
    })
}

/// Adds a batch to the dense array. It is never inlined, so that the loop has the registers to
/// itself: inlined, it was a third slower in some builds.
#[inline(never)]
fn add_batch<K: AggregationKernel>(array: &mut [K::Number], batch: &MatchedRowBatch, stride: u64) {
    for (at, index) in step_value_indexes::<K>(batch, stride) {
        let index = usize::try_from(index).expect("a few million places");
        K::add(&mut array[index], batch, at);
    }
}

/// Converts cells, which must be sorted by index, into groups sorted by key.
fn build_groups<K: AggregationKernel>(
    run: &MetricsScan<'_>,
    grouper: &RowGrouper<'_>,
    kept: Option<&RetainedGroups>,
    numbers: Vec<(u64, K::Number)>,
) -> Result<Vec<MetricsGroup>, EvalAborted> {
    let steps = u64::from(run.plan.interval.step_mapper().steps());
    let within = steps * u64::from(K::WIDTH);
    let stride = within + u64::from(K::WIDTH);
    let mut groups = Vec::new();
    for numbers in numbers.chunk_by(|a, b| a.0 / stride == b.0 / stride) {
        let cells: Vec<(u32, K::Number)> = numbers
            .iter()
            .map(|(index, number)| (index % stride, *number))
            .filter(|(at, _)| *at < within)
            .map(|(at, number)| (u32::try_from(at).expect("at most 2^24 steps of 64"), number))
            .collect();
        let group = u32::try_from(numbers[0].0 / stride).expect("not more than rows");
        let group = match kept {
            Some(kept) => kept.groups.get(group as usize).copied(),
            None => Some(group),
        };
        if let Some(group) = group.filter(|_| !cells.is_empty()) {
            let group = MetricsGroup {
                key: grouper.key(group),
                cells: K::to_step_values(cells),
            };
            run.evaluator.guard.reserve_bytes(group.memory())?;
            groups.push(group);
        }
    }
    groups.sort_by(|a, b| cmp_keys(&a.key, &b.key));
    Ok(groups)
}
