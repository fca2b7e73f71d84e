//! Estimates a tenant's current volume, as an average over its daily and weekly cycle.
//!
//! The rates are measured in the last day, or since the largest change if that is more recent.
//! Outages and holidays are left out. An earlier week then shows how that time compares with the
//! average.

use std::ops::Range;

use crate::change::Dip;
use crate::profile::{Profile, Row, TICKS_PER_DAY, TICKS_PER_WEEK, seconds_of};

/// Limit on the factor by which the cycle corrects the measured volume.
const MAX_CYCLE_FACTOR: f64 = 100.0;
/// The ratios to the week before at which the volume counts as unchanged.
const UNCHANGED_RATIOS: Range<f64> = 0.8..1.25;

/// The first and the last tick at which the largest change altered the volume.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Transition {
    pub(crate) start: u32,
    pub(crate) end: u32,
}

/// The events in a tenant's traffic that decide where its current volume can be measured.
#[derive(Debug)]
pub(crate) struct History {
    pub(crate) traffic: Range<u32>,
    pub(crate) transition: Option<Transition>,
    pub(crate) dips: Vec<Dip<u32>>,
}

/// The time that has the current volume.
#[derive(Debug)]
pub(crate) struct CurrentPeriod {
    pub(crate) ticks: Range<u32>,
    history: History,
    /// The ratio of the average volume to that of the measured ticks.
    cycle_factor: f64,
}

impl CurrentPeriod {
    /// Finds the period at the end of the traffic. It begins at `first_tick` or later.
    pub(crate) fn new(profile: &Profile, history: History, first_tick: u32) -> Self {
        let traffic = history.traffic.clone();
        let unchanged_since = history.transition.map_or(traffic.start, |it| it.end);
        let last_day = traffic.end.saturating_sub(TICKS_PER_DAY);
        let start = unchanged_since.max(last_day).max(first_tick);

        let usual = UsualBytes::new(profile, &history, |_| true);
        let mut period = Self {
            ticks: start..traffic.end,
            history,
            cycle_factor: 1.0,
        };

        let cycle = match period.recent_transition() {
            Some(transition) => last_cycle(traffic.start..transition.start),
            // The days in between would show growth as well as the cycle.
            None if period.differs_from_last_week(&usual) => {
                let week_ago = traffic.end - TICKS_PER_WEEK;
                last_cycle(traffic.start.max(week_ago.saturating_sub(TICKS_PER_DAY))..week_ago)
            }
            None => last_cycle(traffic),
        };
        if let Some(cycle) = cycle {
            period.cycle_factor = period.compare_with_cycle(&usual, cycle);
        }
        period
    }

    /// Returns the factor that corrects the [rate](Self::rate) of some rows for their own cycle.
    /// Health checks, for example, continue at night. The factor is 1 if the rows are new or have
    /// changed, because their cycle is then unknown.
    pub(crate) fn cycle_correction(
        &self,
        profile: &Profile,
        is_selected: impl Fn(&Row) -> bool,
    ) -> f64 {
        let traffic = &self.history.traffic;
        let earlier_cycle = match self.recent_transition() {
            Some(transition) => last_cycle(traffic.start..transition.start),
            None => last_cycle(traffic.start..self.ticks.start),
        };
        // One earlier day says less than the week that the whole volume is compared with.
        let has_week =
            self.recent_transition().is_none() && traffic.len() >= TICKS_PER_WEEK as usize;
        let is_usable = |cycle: &Range<u32>| !has_week || cycle.len() == TICKS_PER_WEEK as usize;
        let Some(cycle) = earlier_cycle.filter(is_usable) else {
            return 1.0;
        };

        let usual = UsualBytes::new(profile, &self.history, is_selected);
        let now = usual.mean(self.measured_ticks());
        let then = usual.mean(self.measured_ticks_in(&cycle));
        match UNCHANGED_RATIOS.contains(&(now / then)) {
            true => self.compare_with_cycle(&usual, cycle) / self.cycle_factor,
            false => 1.0,
        }
    }

    /// Returns the average per second of an amount in the rows.
    pub(crate) fn rate(&self, profile: &Profile, amount: impl Fn(&Row) -> f32) -> f64 {
        let rows = profile.rows_in(self.ticks.clone());
        let measured = rows.filter(|row| !self.is_in_dip(row.origin.tick));
        let total: f64 = measured.map(|row| f64::from(amount(row))).sum();
        total / self.equivalent_seconds()
    }

    /// Returns the time in which the tenant sends, on average, as much as was measured.
    pub(crate) fn equivalent_seconds(&self) -> f64 {
        let ticks = self.measured_ticks().count().max(1);
        ticks as f64 * seconds_of(1) as f64 / self.cycle_factor
    }

    /// Returns the transition, unless a whole week has passed since.
    fn recent_transition(&self) -> Option<Transition> {
        let transition = self.history.transition?;
        (self.ticks.end - transition.end < TICKS_PER_WEEK).then_some(transition)
    }

    fn is_in_dip(&self, tick: u32) -> bool {
        self.history
            .dips
            .iter()
            .any(|dip| dip.period.contains(&tick))
    }

    fn measured_ticks(&self) -> impl Iterator<Item = u32> {
        self.ticks.clone().filter(|tick| !self.is_in_dip(*tick))
    }

    /// Returns the ticks of an earlier day or week that correspond to the measured ones.
    fn measured_ticks_in(&self, cycle: &Range<u32>) -> impl Iterator<Item = u32> {
        let start = cycle.start;
        let length = cycle.end - start;
        self.measured_ticks()
            .map(move |tick| start + (tick - start) % length)
    }

    fn differs_from_last_week(&self, usual: &UsualBytes) -> bool {
        if self.ticks.start < usual.first_tick + TICKS_PER_WEEK {
            return false;
        }
        let now = usual.mean(self.measured_ticks());
        let then = usual.mean(self.measured_ticks().map(|tick| tick - TICKS_PER_WEEK));
        then > 0.0 && !UNCHANGED_RATIOS.contains(&(now / then))
    }

    /// Divides the mean of a whole day or week by that of its part at the measured times.
    fn compare_with_cycle(&self, usual: &UsualBytes, cycle: Range<u32>) -> f64 {
        let part = usual.mean(self.measured_ticks_in(&cycle));
        if part == 0.0 {
            return 1.0;
        }
        (usual.mean(cycle) / part).clamp(1.0 / MAX_CYCLE_FACTOR, MAX_CYCLE_FACTOR)
    }
}

/// Returns the last week of `ticks` or, if they are shorter, the last day.
fn last_cycle(ticks: Range<u32>) -> Option<Range<u32>> {
    let mut lengths = [TICKS_PER_WEEK, TICKS_PER_DAY].into_iter();
    let length = lengths.find(|length| ticks.start + length <= ticks.end)?;
    Some(ticks.end - length..ticks.end)
}

/// The bytes of each tick. A dip has those of its baseline.
struct UsualBytes {
    first_tick: u32,
    bytes: Vec<f64>,
}

impl UsualBytes {
    fn new(profile: &Profile, history: &History, is_selected: impl Fn(&Row) -> bool) -> Self {
        let first_tick = history.traffic.start;
        let mut bytes = vec![0.0; history.traffic.len()];
        let rows = profile.rows_in(history.traffic.clone());
        for row in rows.filter(|row| is_selected(row)) {
            bytes[(row.origin.tick - first_tick) as usize] += f64::from(row.bytes);
        }

        for dip in &history.dips {
            let start = dip.period.start.max(first_tick + dip.baseline_age);
            for index in (start..dip.period.end).map(|tick| (tick - first_tick) as usize) {
                bytes[index] = bytes[index - dip.baseline_age as usize];
            }
        }
        Self { first_tick, bytes }
    }

    /// Returns the mean bytes of some ticks, or zero if there are none.
    fn mean(&self, ticks: impl Iterator<Item = u32>) -> f64 {
        let mut sum = 0.0;
        let mut count = 0_u32;
        for tick in ticks {
            sum += self.bytes[(tick - self.first_tick) as usize];
            count += 1;
        }
        sum / f64::from(count.max(1))
    }
}
