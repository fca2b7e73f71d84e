//! The loop over all matching rows that adds each to its group and step.

use takt_trace::Value;

use super::accumulate::MetricsScan;
use super::batch::{MatchedRowBatch, for_each_batch};
use super::codes::DictEncodedField;
use super::groups::RowGrouper;
use super::kernel::AggregationKernel;
use super::partial::{MetricsGroup, PartialMetrics, cmp_keys, key_bytes};
use super::step_values::{Cells, StepValueTable};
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
    partial.groups = build_groups(run, kernel, &grouper, kept.as_ref(), &numbers)?;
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
            seen[batch.groups[at] as usize] |=
                batch.steps[at] < steps && kernel.has_value(batch, at);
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

/// Aggregates all matching rows. Returns the cells of all groups.
fn accumulate_step_values<K: AggregationKernel>(
    run: &MetricsScan<'_>,
    kernel: &K,
    grouper: &mut RowGrouper<'_>,
    kept: Option<&RetainedGroups>,
    on_batch: &mut dyn FnMut(&MatchedRowBatch),
) -> Result<StepValueTable<K::Number>, EvalAborted> {
    let steps = run.plan.interval.step_mapper().steps();
    let stride = cells_per_group(run, kernel);
    let mut tally = StepValueTable::<K::Number>::new(kernel.width());
    let (mut reserved, mut places) = (0, 0);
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
        places = groups * stride;
        let bytes = kernel.memory() + grouper.memory() + tally.memory_for_capacity(places);
        if bytes > reserved {
            run.evaluator.guard.reserve_scratch(bytes)?;
            reserved = bytes;
        }
        tally.reserve(places);
        match &mut tally {
            StepValueTable::Dense(cells) => add_batch(kernel, &mut cells[..], batch, stride),
            StepValueTable::Paged(cells) => add_batch(kernel, cells, batch, stride),
            StepValueTable::Sparse(cells) => {
                for (at, first) in first_cells(kernel, batch, stride) {
                    if batch.steps[at] < steps && kernel.has_value(batch, at) {
                        kernel.add(cells, first, batch, at);
                    }
                }
            }
        }
        Ok(())
    })?;

    // The values are copied twice on their way into the groups.
    let copies = tally.len() * 2 * size_of::<(u64, K::Number)>();
    let bytes = kernel.memory() + grouper.memory() + tally.memory_for_capacity(places);
    run.evaluator.guard.reserve_scratch(bytes + copies)?;
    Ok(tally)
}

/// Returns the number of cells that each group has in the table. An extra step collects the rows
/// outside the interval, so that no row needs a branch.
fn cells_per_group(run: &MetricsScan<'_>, kernel: &impl AggregationKernel) -> u64 {
    (run.plan.interval.steps() as u64 + 1) * u64::from(kernel.width())
}

/// Returns each row's position in the batch, and the first cell of its group and step. Each group
/// has `stride` cells.
fn first_cells<K: AggregationKernel>(
    kernel: &K,
    batch: &MatchedRowBatch,
    stride: u64,
) -> impl Iterator<Item = (usize, u64)> {
    let width = u64::from(kernel.width());
    let rows = batch.steps.iter().zip(&batch.groups).enumerate();
    rows.map(move |(at, (step, group))| (at, u64::from(*group) * stride + u64::from(*step) * width))
}

/// Adds a batch to an array of cells. It is never inlined, so that the loop has the registers to
/// itself: inlined, it was a third slower in some builds.
#[inline(never)]
fn add_batch<K: AggregationKernel>(
    kernel: &K,
    cells: &mut (impl Cells<K::Number> + ?Sized),
    batch: &MatchedRowBatch,
    stride: u64,
) {
    for (at, first) in first_cells(kernel, batch, stride) {
        kernel.add(cells, first, batch, at);
    }
}

/// Converts the cells of the table into groups sorted by key.
fn build_groups<K: AggregationKernel>(
    run: &MetricsScan<'_>,
    kernel: &K,
    grouper: &RowGrouper<'_>,
    kept: Option<&RetainedGroups>,
    table: &StepValueTable<K::Number>,
) -> Result<Vec<MetricsGroup>, EvalAborted> {
    let stride = cells_per_group(run, kernel);
    let within = stride - u64::from(kernel.width());

    let mut cells_by_group = Vec::new();
    let mut finish_group = |first: u64, cells: &mut Vec<(u32, K::Number)>| {
        if !cells.is_empty() {
            cells_by_group.push((first / stride, kernel.to_step_values(cells)));
            cells.clear();
        }
    };
    // The first index of the current group, and its cells so far.
    let (mut first, mut cells) = (0, Vec::new());
    table.for_each(|index, number| {
        if index - first >= stride {
            finish_group(first, &mut cells);
            first = index - index % stride;
        }
        if index - first < within {
            let at = u32::try_from(index - first).expect("a plan limits its cells");
            cells.push((at, number));
        }
    });
    finish_group(first, &mut cells);

    let mut groups = Vec::with_capacity(cells_by_group.len());
    for (group, cells) in cells_by_group {
        let group = u32::try_from(group).expect("not more than rows");
        let group = match kept {
            Some(kept) => kept.groups.get(group as usize).copied(),
            None => Some(group),
        };
        if let Some(group) = group {
            let key = grouper.key(group);
            let group = MetricsGroup { key, cells };
            run.evaluator.guard.reserve_bytes(group.memory())?;
            groups.push(group);
        }
    }
    groups.sort_by(|a, b| cmp_keys(&a.key, &b.key));
    Ok(groups)
}
