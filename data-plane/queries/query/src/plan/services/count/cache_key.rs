//! Describes how a counter counts the spans of a few minutes, so that reports with different time ranges can share those counts.

use takt_engine::{GroupStepValues, PartialMetrics};
use takt_model::TimeRange;
use takt_trace::span_groups::MINUTE;

use super::ServiceSpanCounter;
use crate::plan::services::report_key::{CELLS_PER_SLOT, ServiceReportKey};

impl ServiceSpanCounter {
    /// Returns a key for the counts of spans that start within `starts`, and the number of steps that end before those spans.
    /// Two counters with the same key produce the same counts, except that their [step numbers](Self::map_steps) differ by as
    /// much as these numbers do.
    pub(crate) fn cache_key(&self, starts: TimeRange) -> (String, u32) {
        let first = starts.start.0.div_ceil(MINUTE).max(self.previous_start + 1);
        let last = starts.end.0.div_ceil(MINUTE).min(self.end);
        let skipped = self.time_slot(first).unwrap_or(0).saturating_sub(1);
        // The ends of the previous period and of the next two steps determine all later ones.
        let ends = [0_u64, 1, 2].map(|steps| {
            let end = self.start + (u64::from(skipped) + steps) * self.step;
            end.min(last).max(first - 1)
        });
        let key = format!(
            "{first} {last} {ends:?} {:?} {:?} {:?} {}",
            self.content, self.selection, self.crowded_services, self.filter
        );
        (key, skipped)
    }

    /// Renumbers the time slots of the groups that have a time series.
    pub(crate) fn map_steps(&self, partial: &mut PartialMetrics, renumber: impl Fn(u32) -> u32) {
        for group in &mut partial.groups {
            let has_series =
                ServiceReportKey::from_group(group).is_some_and(|key| self.has_series(key));
            if has_series && let GroupStepValues::Counts(cells) = &mut group.cells {
                for (index, _) in cells {
                    let slot = renumber(*index / CELLS_PER_SLOT);
                    *index = slot * CELLS_PER_SLOT + *index % CELLS_PER_SLOT;
                }
            }
        }
    }
}
