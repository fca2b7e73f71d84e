//! The time range of a service report.

use takt_model::UnixNano;
use takt_trace::rollup::RESOLUTIONS;
use takt_trace::span_groups::MINUTE;

use super::ServicesRequest;

/// The period that a report covers, and the previous period that it is compared with. Times are in minutes since the
/// Unix epoch.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReportPeriods {
    /// The start of the previous period, which ends at `start`. Equals `start` if no comparison was requested.
    pub(super) previous_start: u32,
    pub(super) start: u32,
    pub(super) end: u32,
    pub(super) step: u32,
    pub(super) has_series: bool,
    now: UnixNano,
}

impl ReportPeriods {
    /// Widens the request's time range to whole minutes, and derives the previous period and the step. Returns `None`
    /// if rounding up the end overflows a timestamp.
    pub(super) fn new(request: &ServicesRequest, now: UnixNano) -> Option<Self> {
        let start = u32::try_from(request.window.start.0 / MINUTE).ok()?;
        let end = request.window.end.0.checked_next_multiple_of(MINUTE)?;
        let end = u32::try_from(end / MINUTE).ok()?;
        let length = end.saturating_sub(start);
        Some(Self {
            previous_start: start.saturating_sub(if request.compare { length } else { 0 }),
            start,
            end,
            step: choose_step(start, length, request.points),
            has_series: request.points > 0,
            now,
        })
    }

    /// Returns the number of seconds by which to divide a count to get a rate, for the minutes from `start` to `end`.
    /// If that period is still in progress, only its elapsed part counts.
    pub(super) fn elapsed_seconds(&self, start: u32, end: u32) -> f64 {
        let (start, end) = (f64::from(start) * 60.0, f64::from(end) * 60.0);
        let elapsed = self.now.0 as f64 / 1e9 - start;
        match elapsed > 0.0 {
            true => elapsed.max(1.0).min(end - start),
            false => end - start,
        }
    }
}

/// Returns a step that divides `length` minutes into at most `points` steps. If the range starts with a cell of a coarse rollup,
/// and a step is at least that long, the step is rounded up to whole cells. The report can then read that rollup.
fn choose_step(start: u32, length: u32, points: u32) -> u32 {
    let step = length.div_ceil(points.max(1)).max(1);
    let fits = |minutes: &u32| *minutes <= step && start.is_multiple_of(*minutes);
    let rounded = step.next_multiple_of(RESOLUTIONS.into_iter().rfind(fits).unwrap_or(1));
    rounded.min(length.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_steps_are_whole_cells_if_the_range_starts_with_one() {
        for (start, length, points, step) in [
            (600, 60, 30, 2),
            (600, 365, 30, 20),
            (601, 365, 30, 13),
            (610, 10_080, 30, 340),
            (600, 10_080, 30, 360),
            (600, 365, 0, 365),
        ] {
            assert_eq!(choose_step(start, length, points), step);
        }
    }
}
