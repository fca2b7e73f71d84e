//! Counts a block from its rollup although the query's steps divide some of its cells (ADR 114).
//!
//! The rollup counts the other cells. A divided cell is counted by ordinary scans of the stripes
//! that can have its spans, with a plan whose time range is only that cell.
//!
//! A query that counts spans at their end also scans the cells whose spans may end after its step,
//! and those before the step. These scans leave out the spans that start in the other cells.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use takt_block::rollup::RollupTier;
use takt_block::{BlockKey, BlockMeta};
use takt_engine::SteppedTimeRange;
use takt_engine::metrics::DividedCells;
use takt_model::{TimeRange, UnixNano};

use super::candidates::CandidateStripes;
use super::rollups::{choose_stripe_rollup, read_chosen_rollups, stored_size, usable_tiers};
use super::schedule::{ScanAction, ScanTask, ScheduleInput};
use crate::plan::{CompiledMetrics, QueryPlan};
use crate::sources::stripes::IndexPartitionsByTenant;

/// Scanning a span costs about as much as reading and counting this many bytes of a rollup.
const SPAN_COST: u64 = 2;
/// The cost that each job has regardless of its size, in the same unit.
const JOB_COST: u64 = 4096;

/// The cells that scans count instead of a rollup.
enum ScannedCells {
    Divided(DividedCells),
    /// The cells outside these start times.
    Outside(TimeRange),
}

impl ScannedCells {
    /// Returns how often these cells make the query scan a stripe.
    fn scans_of(&self, stripe: &BlockMeta) -> u64 {
        match self {
            Self::Divided(cells) => {
                let intervals = cells.intervals.iter();
                intervals.filter(|it| has_spans_in(stripe, **it)).count() as u64
            }
            Self::Outside(inner) => u64::from(has_spans_outside(stripe, *inner)),
        }
    }
}

/// Returns the rollups of a block that the query can use without some of their cells. All spans
/// that start until `last_start` end before the query's time range does.
fn divided_tiers(
    block: &BlockMeta,
    partitions: &IndexPartitionsByTenant,
    plan: &QueryPlan,
    last_start: UnixNano,
) -> Vec<(RollupTier, ScannedCells)> {
    let mut tiers = Vec::new();
    // All plans of an expression have the same steps and options.
    if plan.service_counter().is_none()
        && let Some(first) = plan.metrics_plans().first()
        && let Some(starts) = block.takt.starts
        && let Some((_, indexed)) = partitions.find_block(block)
        && let Some(rollups) = &indexed.rollups
    {
        for tier in usable_tiers(rollups, plan) {
            if let Some(cells) = first.divided_cells(tier.minutes, starts)
                && !cells.minutes.is_empty()
            {
                tiers.push((tier, ScannedCells::Divided(cells)));
            } else if let Some(inner) = first.starts_of_inner_cells(tier.minutes, last_start) {
                tiers.push((tier, ScannedCells::Outside(inner)));
            }
        }
    }
    tiers
}

/// Returns a time such that the spans of `stripes` that start until then end no later than `end`.
fn last_start_ending_by(stripes: &[Arc<BlockMeta>], end: UnixNano) -> UnixNano {
    let of_stripe = |stripe: &Arc<BlockMeta>| {
        let Some((starts, longest)) = stripe.takt.starts.zip(stripe.takt.max_duration) else {
            return 0;
        };
        if starts.end.0.saturating_add(longest) <= end.0 {
            return end.0;
        }
        let before_first = starts.start.0.saturating_sub(1);
        end.0.saturating_sub(longest).max(before_first)
    };
    UnixNano(stripes.iter().map(of_stripe).fold(end.0, u64::min))
}

/// Returns the size of the largest rollup that [`replace_stripes`] can read for a block.
pub(super) fn max_rollup_size(
    block: &BlockMeta,
    partitions: &IndexPartitionsByTenant,
    plan: &QueryPlan,
) -> u64 {
    let tiers = divided_tiers(block, partitions, plan, plan.window().end);
    let sizes = tiers.iter().map(|(tier, _)| stored_size(tier));
    sizes.max().unwrap_or(0)
}

/// Returns tasks for those `blocks` that are cheaper to count from their rollup than by stripe, and
/// removes their `stripes`. Skips the blocks in `with_splits`.
pub(super) async fn replace_stripes(
    input: &ScheduleInput,
    partitions: &IndexPartitionsByTenant,
    candidates: &CandidateStripes,
    blocks: &[Arc<BlockMeta>],
    with_splits: &HashSet<BlockKey>,
    stripes: &mut Vec<Arc<BlockMeta>>,
) -> Vec<ScanTask> {
    let plan = &input.plan;
    let mut by_block = HashMap::<BlockKey, Vec<Arc<BlockMeta>>>::new();
    if !plan.metrics_plans().is_empty() {
        for stripe in stripes.iter() {
            if candidates.may_match(stripe) && !with_splits.contains(&stripe.key()) {
                let of_block = by_block.entry(stripe.key()).or_default();
                of_block.push(Arc::clone(stripe));
            }
        }
    }

    let mut chosen = Vec::new();
    let mut remainders = Vec::new();
    for block in blocks {
        if let Some(of_block) = by_block.get(&block.key())
            && let Some((tier, cells)) = cheapest_tier(block, of_block, partitions, plan)
            && let Some(scans) = scan_tasks(&cells, of_block, plan)
        {
            chosen.push((Arc::clone(block), tier));
            remainders.push((cells, scans));
        }
    }
    let read = read_chosen_rollups(&input.context, &input.handle, &chosen, partitions, plan);
    let mut rollups = Box::pin(read).await;
    stripes.retain(|stripe| !rollups.contains_key(&stripe.key()));

    let mut tasks = Vec::new();
    for ((meta, tier), (cells, scans)) in chosen.into_iter().zip(remainders) {
        if let Some(mut rollup) = rollups.remove(&meta.key()) {
            match cells {
                ScannedCells::Divided(cells) => {
                    rollup.omitted_minutes = cells.minutes;
                    rollup.omitted_length = tier.minutes;
                }
                ScannedCells::Outside(inner) => rollup.only_starts = Some(inner),
            }
            let work = ScanAction::Rollup(rollup);
            tasks.push(ScanTask { meta, work });
            tasks.extend(scans);
        }
    }
    tasks
}

/// Returns the rollup that costs least together with its scans, unless `stripes` cost less alone.
fn cheapest_tier(
    block: &BlockMeta,
    stripes: &[Arc<BlockMeta>],
    partitions: &IndexPartitionsByTenant,
    plan: &QueryPlan,
) -> Option<(RollupTier, ScannedCells)> {
    let cost_with_scans = |tier: &RollupTier, cells: &ScannedCells| {
        let scans = stripes.iter().map(|it| cells.scans_of(it) * scan_cost(it));
        rollup_cost(tier) + scans.sum::<u64>()
    };
    let last_start = last_start_ending_by(stripes, plan.window().end);
    let tiers = divided_tiers(block, partitions, plan, last_start).into_iter();
    let (tier, cells) = tiers.min_by_key(|(tier, cells)| cost_with_scans(tier, cells))?;

    let mut cost_by_stripe = 0;
    for stripe in stripes {
        cost_by_stripe += match choose_stripe_rollup(stripe, plan) {
            Some(own) => rollup_cost(&own),
            None => scan_cost(stripe),
        };
    }
    (cost_with_scans(&tier, &cells) < cost_by_stripe).then_some((tier, cells))
}

fn rollup_cost(tier: &RollupTier) -> u64 {
    JOB_COST + stored_size(tier)
}

fn scan_cost(stripe: &BlockMeta) -> u64 {
    JOB_COST + SPAN_COST * stripe.takt.spans
}

/// Whether a stripe can have spans that start within `interval`.
fn has_spans_in(stripe: &BlockMeta, interval: SteppedTimeRange) -> bool {
    let starts = stripe.takt.starts;
    starts.is_none_or(|it| interval.start < it.end.0 && it.start.0 <= interval.end)
}

/// Whether a stripe can have spans that start outside `inner`.
fn has_spans_outside(stripe: &BlockMeta, inner: TimeRange) -> bool {
    let starts = stripe.takt.starts;
    starts.is_none_or(|it| it.start < inner.start || inner.end < it.end)
}

/// Returns the scans of `stripes` that count the spans of `cells`.
fn scan_tasks(
    cells: &ScannedCells,
    stripes: &[Arc<BlockMeta>],
    plan: &QueryPlan,
) -> Option<Vec<ScanTask>> {
    let QueryPlan::Metrics(metrics) = plan else {
        return None;
    };
    match cells {
        ScannedCells::Divided(cells) => scan_divided_cells(cells, stripes, metrics),
        ScannedCells::Outside(inner) => scan_outer_cells(*inner, stripes, metrics),
    }
}

fn scan_outer_cells(
    inner: TimeRange,
    stripes: &[Arc<BlockMeta>],
    metrics: &CompiledMetrics,
) -> Option<Vec<ScanTask>> {
    let rest = Arc::new(QueryPlan::Metrics(metrics.without_starts(inner)?));
    let scanned = stripes.iter().filter(|it| has_spans_outside(it, inner));
    let tasks = scanned.map(|stripe| ScanTask {
        meta: Arc::clone(stripe),
        work: ScanAction::ScanInterval(Arc::clone(&rest), metrics.interval),
    });
    Some(tasks.collect())
}

fn scan_divided_cells(
    cells: &DividedCells,
    stripes: &[Arc<BlockMeta>],
    metrics: &CompiledMetrics,
) -> Option<Vec<ScanTask>> {
    let mut tasks = Vec::new();
    for &interval in &cells.intervals {
        let narrow = metrics.with_interval(interval, cells.options)?;
        let narrow = Arc::new(QueryPlan::Metrics(narrow));
        for stripe in stripes.iter().filter(|it| has_spans_in(it, interval)) {
            tasks.push(ScanTask {
                meta: Arc::clone(stripe),
                work: ScanAction::ScanInterval(Arc::clone(&narrow), interval),
            });
        }
    }
    Some(tasks)
}
