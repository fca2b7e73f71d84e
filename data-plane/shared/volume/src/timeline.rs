//! Searches a profile for changes, and converts between its ticks and the steps of a series.

use std::ops::Range;

use crate::cause::{Cause, find_causes};
use crate::change::{Dip, Direction, Series};
use crate::profile::{Profile, TICKS_PER_DAY, TICKS_PER_HOUR, TICKS_PER_MINUTE, TICKS_PER_WEEK};

/// The time from the start of a week to the Unix epoch, which was a Thursday.
const EPOCH_WEEK_OFFSET: u32 = 3 * TICKS_PER_DAY;

/// A change of the volume, with its times in ticks.
#[derive(Debug)]
pub(crate) struct ExplainedChange {
    pub(crate) direction: Direction,
    pub(crate) since: u32,
    pub(crate) until: Option<u32>,
    pub(crate) ratio: f64,
    pub(crate) causes: Vec<Cause>,
}

/// A profile's bytes in equal steps, and the ticks of those steps.
pub(crate) struct Timeline {
    series: Series,
    ticks: Range<u32>,
    step: u32,
}

impl Timeline {
    pub(crate) fn new(profile: &Profile, traffic: Range<u32>) -> Self {
        let step = match traffic.end - traffic.start > TICKS_PER_HOUR {
            true => TICKS_PER_MINUTE,
            false => 1,
        };
        let first = traffic.start.next_multiple_of(step);
        let count = traffic.end.saturating_sub(first) / step;
        let ticks = first..first + count * step;

        let mut values = vec![0.0; count as usize];
        for row in profile.rows_in(ticks.clone()) {
            values[((row.origin.tick - first) / step) as usize] += f64::from(row.bytes);
        }
        let steps_per_day = TICKS_PER_DAY / step;
        let week_offset = (first + EPOCH_WEEK_OFFSET) % TICKS_PER_WEEK / step;
        Self {
            series: Series::new(&values, steps_per_day as usize, week_offset as usize),
            ticks,
            step,
        }
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "a series has no more steps than ticks"
    )]
    fn to_ticks(&self, steps: usize) -> u32 {
        steps as u32 * self.step
    }

    fn ticks_of(&self, window: &Range<usize>) -> Range<u32> {
        let first = self.ticks.start;
        first + self.to_ticks(window.start)..first + self.to_ticks(window.end)
    }

    pub(crate) fn dips(&self) -> Vec<Dip<u32>> {
        let convert = |dip: &Dip<usize>| Dip {
            period: self.ticks_of(&dip.period),
            baseline_age: self.to_ticks(dip.baseline_age),
        };
        self.series.dips().iter().map(convert).collect()
    }

    /// Finds and explains the largest change that began at `first_tick` or later.
    pub(crate) fn largest_change(
        &self,
        profile: &Profile,
        first_tick: u32,
    ) -> Option<ExplainedChange> {
        let from = first_tick.saturating_sub(self.ticks.start) / self.step;
        let change = self.series.largest_change(from as usize)?;

        let period = self.ticks_of(&change.period);
        let before = self.ticks_of(&change.comparison.before);
        let after = self.ticks_of(&change.comparison.after);
        let rate = |window: &Range<u32>| {
            let rows = profile.rows_in(window.clone());
            rows.map(|row| f64::from(row.bytes)).sum::<f64>() / window.len() as f64
        };

        Some(ExplainedChange {
            direction: change.direction,
            since: period.start,
            until: (period.end < self.ticks.end).then_some(period.end),
            ratio: rate(&after) / rate(&before),
            causes: match change.direction {
                Direction::Up => find_causes(profile, before, after),
                Direction::Down => find_causes(profile, after, before),
            },
        })
    }
}
