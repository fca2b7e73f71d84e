//! Records when a month's usage occurred, so that a bill can divide it at any time.
//!
//! Each usage report adds a *slice*: a quantity and the time range in which it was used. To limit the size of the
//! state, old slices are merged, but never across midnight or across a start or end of service. New terms cannot start
//! or end inside a slice. If a later report has a slice with such a time, that time divides its quantity proportionally.
//!
//! The rules for merging are part of applying an event. Changing them needs a new feature level.

use std::collections::BTreeMap;
use std::ops::Range;

use takt_model::{TimeRange, UnixNano};

use super::{BillingPeriod, EffectiveDate, Ratio};

/// Number of slices above which the oldest slices of an open month are merged.
pub const MAX_SLICES: usize = 128;

/// A quantity of usage, and the times of its first and last use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UsageSlice {
    pub start: UnixNano,
    pub end: UnixNano,
    pub quantity: u64,
}

impl UsageSlice {
    fn quantity_before(self, moment: UnixNano) -> u64 {
        let length = self.end.0.saturating_sub(self.start.0).saturating_add(1);
        let passed = moment.0.saturating_sub(self.start.0);
        Ratio::new(passed, length).scale_quantity(self.quantity)
    }
}

/// One dimension's usage in one billing month, by time. Usage that was reported late lies before the month's start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UsageTimeline {
    /// The slices, sorted by their start. Those of different sources can overlap.
    pub slices: Vec<UsageSlice>,
}

impl UsageTimeline {
    pub(super) fn add(&mut self, time: TimeRange, quantity: u64) {
        let TimeRange { start, end } = time;
        let mut slices = self.slices.iter_mut();
        if let Some(same) = slices.rfind(|it| (it.start, it.end) == (start, end)) {
            same.quantity = same.quantity.saturating_add(quantity);
            return;
        }

        let index = self.slices.partition_point(|it| it.start <= start);
        let slice = UsageSlice {
            start,
            end,
            quantity,
        };
        self.slices.insert(index, slice);
    }

    pub(super) fn total(&self) -> u64 {
        let quantities = self.slices.iter().map(|slice| slice.quantity);
        quantities.fold(0, u64::saturating_add)
    }

    /// Returns whether the usage before `moment` is known exactly, because no slice has usage on both sides of it.
    pub(super) fn is_exact_at(&self, moment: UnixNano) -> bool {
        let mut slices = self.slices.iter();
        !slices.any(|it| it.quantity > 0 && it.start < moment && moment <= it.end)
    }

    /// Returns the quantity that was used during `time`.
    pub(super) fn quantity_during(&self, time: Range<UnixNano>) -> u64 {
        let quantities = self.slices.iter().map(|slice| {
            let before_end = slice.quantity_before(time.end);
            before_end.saturating_sub(slice.quantity_before(time.start))
        });
        quantities.fold(0, u64::saturating_add)
    }

    /// Merges the oldest slices of `period` until at most `max` remain, or no more can be merged. The usage before each
    /// midnight of the month stays known, and so does the usage before each of the sorted `boundaries`.
    pub(super) fn merge_oldest(
        &mut self,
        max: usize,
        period: BillingPeriod,
        boundaries: &[UnixNano],
    ) {
        // Late usage gets the month's first prices, so its day does not matter.
        let section = |moment: UnixNano| {
            let day = (moment >= period.start()).then(|| EffectiveDate::containing(moment));
            (day, boundaries.partition_point(|it| *it <= moment))
        };

        let mut excess = self.slices.len().saturating_sub(max);
        let mut first_indexes = BTreeMap::new();
        for slice in std::mem::take(&mut self.slices) {
            let mut index = self.slices.len();
            if excess > 0 {
                let sections = (section(slice.start), section(slice.end));
                index = *first_indexes.entry(sections).or_insert(index);
            }

            if let Some(earlier) = self.slices.get_mut(index) {
                earlier.end = earlier.end.max(slice.end);
                earlier.quantity = earlier.quantity.saturating_add(slice.quantity);
                excess -= 1;
            } else {
                self.slices.push(slice);
            }
        }
        self.slices.shrink_to_fit();
    }
}
