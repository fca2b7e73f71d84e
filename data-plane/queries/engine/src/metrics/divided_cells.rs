//! Finds the cells of a rollup that the edge of a step divides, and the scans that replace them.

use takt_model::{TimeRange, UnixNano};
use takt_trace::rollup::round_up_minute;
use takt_trace::span_groups::MINUTE;

use super::{MetricsOptions, MetricsPlan, SteppedTimeRange};

/// The cells that a plan must leave out of a rollup, and how to count their spans instead.
#[derive(Debug, Clone)]
pub struct DividedCells {
    /// The minutes of the cells, in ascending order.
    pub minutes: Vec<u32>,
    /// The parts of those cells that lie in the plan's interval. A plan with one of them and with
    /// `options` gives a result that can be [remapped](MetricsPlan::remap_to_full_interval).
    pub intervals: Vec<SteppedTimeRange>,
    pub options: MetricsOptions,
}

impl MetricsPlan {
    /// Returns the cells of `minutes` that can have spans on both sides of the edge of a step, for
    /// spans that start within `starts`. Returns `None` if the plan cannot combine the other cells
    /// with a scan, or counts spans at their end.
    #[must_use]
    pub fn divided_cells(&self, minutes: u32, starts: TimeRange) -> Option<DividedCells> {
        let SteppedTimeRange { start, end, step } = self.steps_for_rollups(starts)?;
        let length = u64::from(minutes) * MINUTE;
        let has_one_edge_per_cell = step >= length && (end - start).is_multiple_of(step);
        if !has_one_edge_per_cell || self.options.by_end_time {
            return None;
        }

        // An interval has up to two steps, and each step needs its own exemplar slot.
        let exemplars = match self.exemplar_slots().1 {
            0 => 0,
            per_slot => 2 * per_slot.max(2),
        };
        let mut cells = DividedCells {
            minutes: Vec::new(),
            intervals: Vec::new(),
            options: MetricsOptions {
                exemplars,
                ..self.options
            },
        };

        let skipped = starts.start.0.saturating_sub(start).div_ceil(step);
        let last = starts.end.0.div_ceil(MINUTE).saturating_mul(MINUTE);
        let edges = (skipped..=(end - start) / step).map(|number| start + number * step);
        for edge in edges.take_while(|edge| *edge < last) {
            if edge.is_multiple_of(length) {
                continue;
            }
            let minute = u32::try_from(edge.div_ceil(MINUTE)).ok()?;
            cells.minutes.push(round_up_minute(minute, minutes));

            let cell_start = edge - edge % length;
            let cell_end = cell_start.saturating_add(length);
            cells.add_intervals(cell_start.max(start), edge, cell_end.min(end), length);
        }
        Some(cells)
    }

    /// Returns the start times of the cells of `minutes` whose spans all end in the plan's only step,
    /// given that the spans which start until `last_start` end before the step does. Returns `None`
    /// unless the plan counts spans at their end, and can combine such cells with a scan.
    #[must_use]
    pub fn starts_of_inner_cells(&self, minutes: u32, last_start: UnixNano) -> Option<TimeRange> {
        if !self.options.by_end_time || self.interval.steps() > 1 {
            return None;
        }
        let step = self.steps_for_rollups(TimeRange::ALL)?;
        let length = u64::from(minutes) * MINUTE;
        let after = step.start.checked_next_multiple_of(length)?;
        let until = last_start.0.min(step.end) / length * length;
        (after < until).then(|| TimeRange {
            start: UnixNano(after + 1),
            end: UnixNano(until),
        })
    }

    /// Leaves out the spans of the [inner cells](Self::starts_of_inner_cells) with these `starts`.
    #[must_use]
    pub fn without_starts(self, starts: TimeRange) -> Self {
        Self {
            excluded_starts: Some(starts),
            ..self
        }
    }

    /// Returns the start times of the spans that the plan [leaves out](Self::without_starts).
    #[must_use]
    pub fn excluded_starts(&self) -> Option<TimeRange> {
        self.excluded_starts
    }
}

impl DividedCells {
    /// Covers the time from `start` to `end` of a cell of `length` with steps that end at `edge`.
    fn add_intervals(&mut self, start: u64, edge: u64, end: u64, length: u64) {
        // Only the last step of an interval can be shorter than the others.
        if edge < end && end - edge <= edge - start {
            let step = edge - start;
            self.intervals.push(SteppedTimeRange { start, end, step });
            return;
        }
        for (start, end) in [(start, edge), (edge, end)] {
            if start < end {
                // A step of exactly the interval's length would make it include its start.
                let step = length;
                self.intervals.push(SteppedTimeRange { start, end, step });
            }
        }
    }
}
