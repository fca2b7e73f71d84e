//! Narrows a query's interval to the steps that some spans cover. Their partial result is then
//! valid for every interval that contains those steps, so it can be reused when a dashboard's time
//! range moves.

use takt_model::TimeRange;
use takt_traceql::MetricsFunction;

use super::compare::SIDES;
use super::partial::{GroupStepValues, PartialMetrics};
use super::{MetricsOptions, MetricsPlan, SteppedTimeRange, exemplar, exemplar_slots};

/// Maximum number of exemplars for a narrowed interval. Every step keeps its own exemplars, because
/// any step may become a slot. Above this limit, narrowing is not worthwhile.
const MAX_EXEMPLARS: usize = 4096;

/// Returns the part of `interval` that covers spans counted within `times`, with its options.
/// Returns `None` unless `interval` contains `times`.
#[must_use]
pub fn narrow_interval(
    interval: SteppedTimeRange,
    options: MetricsOptions,
    times: TimeRange,
) -> Option<(SteppedTimeRange, MetricsOptions)> {
    let (first, last) = (times.start.0, times.end.0);
    if interval.is_instant() || first <= interval.start || last > interval.end || last < first {
        return None;
    }
    let step = |time: u64| (time - interval.start - 1) / interval.step;
    // Use at least two steps, because a single step would make it an instant query.
    let steps = (step(last) - step(first) + 1).max(2);
    let start = interval.start + step(first) * interval.step;
    let end = start.checked_add(steps.checked_mul(interval.step)?)?;
    let of_each = match exemplar_slots(options.exemplars, interval.steps()).1 {
        0 => 0,
        // With fewer than two exemplars per step, a slot would cover several steps.
        max => max.max(2),
    };
    let exemplars = of_each.checked_mul(usize::try_from(steps).ok()?)?;
    let narrow = SteppedTimeRange {
        start,
        end,
        ..interval
    };
    (exemplars <= MAX_EXEMPLARS && narrow.is_valid()).then_some((
        narrow,
        MetricsOptions {
            exemplars,
            ..options
        },
    ))
}

impl MetricsPlan {
    /// Converts a partial of the same query over a [narrowed](narrow_interval) interval into a
    /// partial of this plan.
    pub fn remap_to_full_interval(&self, partial: &mut PartialMetrics, narrow: SteppedTimeRange) {
        let width = match self.query.function {
            MetricsFunction::QuantileOverTime(..) | MetricsFunction::HistogramOverTime(_) => {
                self.bucket_layout().width()
            }
            MetricsFunction::Compare(_) => SIDES,
            _ => 1,
        };
        let clock = self.interval.step_mapper();
        let before = clock.step_index(narrow.start + 1) * width;
        for group in &mut partial.groups {
            match &mut group.cells {
                GroupStepValues::Counts(cells)
                | GroupStepValues::Min(cells)
                | GroupStepValues::Max(cells) => {
                    cells.iter_mut().for_each(|(index, _)| *index += before);
                }
                GroupStepValues::Means(cells) => {
                    cells.iter_mut().for_each(|(index, _)| *index += before)
                }
            }
        }
        partial.comparison.shift_cells(before);
        let (count, max) = self.exemplar_slots();
        for candidate in &mut partial.exemplars {
            candidate.slot =
                exemplar::slot_for_step(clock.step_index(candidate.time), clock.steps(), count);
        }
        exemplar::keep_lowest_ranks(&mut partial.exemplars, max);
        partial.limits = self.partial_result_limits();
    }
}
