//! Tracks when each tenant's unreported usage occurred, so that the ledger can tell whether it was within the tenant's
//! billing terms.
//!
//! The times are saved beside the counts, whose format release 0.3.0 must be able to read. Counts without times, such
//! as those that it saved, are reported for their whole day.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use takt_follower::View;
use takt_model::{TenantId, UnixNano};
use takt_wire::takt::control::v1::UsageRange;

use crate::MeterState;
use crate::slices::{MAX_SLICES, Slice, Slices};
use crate::usage::{DAY, Usage, UsageByDay, UsageKey};

/// The time of one use.
#[derive(Debug)]
pub(crate) struct UseTime {
    pub(crate) at: UnixNano,
    /// The times on the same day at which the tenant's terms start or end.
    boundaries: Vec<UnixNano>,
}

impl UseTime {
    pub(crate) fn new(at: UnixNano, tenant: &TenantId, view: &View) -> Self {
        let boundaries = view.service_boundaries.get(tenant.as_str());
        let boundaries = boundaries.into_iter().flatten().copied();
        Self {
            at,
            boundaries: boundaries.filter(|it| day_of(*it) == day_of(at)).collect(),
        }
    }
}

/// When a tenant's usage occurred on one day.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DayTimes {
    /// The times on this day at which the tenant's terms start or end, in the order in which the meter learned of them.
    boundaries: Vec<UnixNano>,
    /// The slices, by the name of the dimension.
    slices: BTreeMap<String, Slices>,
}

impl DayTimes {
    /// Adds to the known boundaries. It does not replace them, because usage that has waited for a claim has older ones.
    fn add_boundaries(&mut self, boundaries: &[UnixNano]) {
        for boundary in boundaries {
            if !self.boundaries.contains(boundary) {
                self.boundaries.push(*boundary);
            }
        }
        let excess = self.boundaries.len().saturating_sub(MAX_SLICES - 1);
        self.boundaries.drain(..excess);
    }

    fn add_slice(&mut self, dimension: &str, slice: Slice) {
        let slices = self.slices.entry(dimension.to_owned()).or_default();
        slices.add(slice, &self.boundaries);
    }

    fn absorb(&mut self, other: Self) {
        self.add_boundaries(&other.boundaries);
        for (dimension, slices) in other.slices {
            for slice in slices.as_slice() {
                self.add_slice(&dimension, *slice);
            }
        }
    }
}

/// One tenant's times of use, by day since 1970.
pub(crate) type TimesByDay = BTreeMap<u64, DayTimes>;

/// Times of use by tenant.
pub(crate) type UsageTimes = BTreeMap<String, TimesByDay>;

impl MeterState {
    /// Adds usage to the next report. Returns `false` if it is discarded, because there are too many unknown tenants.
    pub(crate) fn add(
        &mut self,
        tenant: &TenantId,
        is_known: bool,
        time: &UseTime,
        used: impl IntoIterator<Item = (UsageKey, u64)>,
    ) -> bool {
        let mut totals = BTreeMap::new();
        let used = used.into_iter().inspect(|(key, quantity)| {
            let total: &mut u64 = totals.entry(key.dimension).or_default();
            *total = total.saturating_add(*quantity);
        });
        if !self.next.add(tenant, is_known, time.at, used) {
            return false;
        }

        for (dimension, quantity) in totals.into_iter().filter(|(_, total)| *total > 0) {
            let slice = Slice {
                first: time.at,
                last: time.at,
                quantity,
            };
            let times = self.next_times_on(tenant.as_str(), day_of(time.at));
            times.add_boundaries(&time.boundaries);
            times.add_slice(dimension.name(), slice);
        }
        true
    }

    fn next_times_on(&mut self, tenant: &str, day: u64) -> &mut DayTimes {
        let days = self.next_times.entry(tenant.to_owned()).or_default();
        days.entry(day).or_default()
    }

    /// Moves the usage that is due into the report with the number `report`.
    pub(crate) fn fill_report(&mut self, report: usize) {
        self.reported = self.next.take_due_for_report(report);

        self.reported_times = self.next_times.clone();
        retain_days_of(&self.reported, &mut self.reported_times);
        retain_days_of(&self.next, &mut self.next_times);
    }

    /// Returns the tenants and the ranges for the next request of the current report.
    pub(crate) fn next_report_batch(&self, now: UnixNano) -> (Vec<String>, Vec<UsageRange>) {
        let (tenants, whole) = self.reported.next_report_batch();

        let mut ranges = Vec::new();
        let is_same_series = |one: &UsageRange, other: &UsageRange| {
            one.tenant == other.tenant
                && one.used_at == other.used_at
                && one.dimension == other.dimension
        };
        for series in whole.chunk_by(is_same_series) {
            let slices = self.reported_slices(&series[0], now);
            ranges.extend(divide_ranges(series, slices));
        }

        // The ledger joins consecutive ranges with the same time into one posting. The sort is stable, so each
        // dimension's ranges stay in order.
        ranges
            .sort_by(|one, other| (&one.tenant, one.used_at).cmp(&(&other.tenant, other.used_at)));
        (tenants, ranges)
    }

    /// Returns the slices for the tenant, day and dimension of `range`. Their quantities cover all of that usage.
    fn reported_slices(&self, range: &UsageRange, now: UnixNano) -> VecDeque<Slice> {
        let midnight = UnixNano(range.used_at);
        let day = day_of(midnight);
        let days = self.reported_times.get(&range.tenant);
        let times = days.and_then(|days| days.get(&day));
        let slices = times.and_then(|times| times.slices.get(&range.dimension));
        let mut slices: VecDeque<Slice> = slices
            .into_iter()
            .flat_map(Slices::as_slice)
            .copied()
            .collect();

        let total = self.reported.quantity(&range.tenant, day, &range.dimension);
        let quantities = slices.iter().map(|slice| slice.quantity);
        let untimed = quantities.fold(total, u64::saturating_sub);
        if untimed > 0 {
            let end_of_day = UnixNano(UnixNano::from_secs((day + 1) * DAY).0 - 1);
            slices.push_front(Slice {
                first: midnight,
                last: now.clamp(midnight, end_of_day),
                quantity: untimed,
            });
        }
        slices
    }

    /// Puts usage that the ledger has not accepted into the next report.
    pub(crate) fn requeue(
        &mut self,
        tenant: &str,
        days: UsageByDay,
        times: Option<TimesByDay>,
        now: UnixNano,
    ) {
        self.next.requeue(tenant, days, now);
        for (day, times) in times.into_iter().flatten() {
            if self.next.contains_day(tenant, day) {
                self.next_times_on(tenant, day).absorb(times);
            }
        }
    }
}

fn day_of(time: UnixNano) -> u64 {
    time.as_secs() / DAY
}

/// Removes the times of the days that `usage` does not have.
fn retain_days_of(usage: &Usage, times: &mut UsageTimes) {
    times.retain(|tenant, days| {
        days.retain(|day, _| usage.contains_day(tenant, *day));
        !days.is_empty()
    });
}

/// Cuts consecutive ranges wherever a slice's quantity is used up, and gives each part the times of its slice.
///
/// The ranges differ only in their labels. It does not matter which labels get which times, because the ledger totals
/// labels by month.
fn divide_ranges(ranges: &[UsageRange], mut slices: VecDeque<Slice>) -> Vec<UsageRange> {
    let mut parts = Vec::new();
    for range in ranges {
        let mut from = range.from;
        while from < range.to
            && let Some(slice) = slices.front_mut()
        {
            let quantity = slice.quantity.min(range.to - from);
            parts.push(UsageRange {
                from,
                to: from + quantity,
                quantity,
                used_at: slice.first.0,
                last_used_at: Some(slice.last.0),
                ..range.clone()
            });

            from += quantity;
            slice.quantity -= quantity;
            if slice.quantity == 0 {
                slices.pop_front();
            }
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Dimension;

    /// The second at which the tenant's terms start.
    const SINCE: u64 = 1000;

    fn add_usage(state: &mut MeterState, seconds: u64, key: UsageKey, quantity: u64) {
        let mut view = View::default();
        let boundaries = vec![UnixNano::from_secs(SINCE)];
        view.service_boundaries.insert("a".to_owned(), boundaries);

        let tenant = TenantId::new("a").unwrap();
        let time = UseTime::new(UnixNano::from_secs(seconds), &tenant, &view);
        assert!(state.add(&tenant, true, &time, [(key, quantity)]));
    }

    fn add(state: &mut MeterState, seconds: u64) {
        add_usage(state, seconds, Dimension::ReceivedSpans.into(), 1);
    }

    /// Starts a report at noon of the second day, and returns each range's first second, last second and quantity.
    fn report(state: &mut MeterState) -> Vec<(u64, u64, u64)> {
        state.fill_report(0);
        let (_, ranges) = state.next_report_batch(UnixNano::from_secs(DAY + DAY / 2));

        let mut ends = BTreeMap::new();
        for range in &ranges {
            let end = ends.insert(&range.dimension, range.to);
            assert_eq!(range.from, end.unwrap_or(0), "{ranges:?}");
        }

        let seconds = |nanos| UnixNano(nanos).as_secs();
        let describe = |it: &UsageRange| {
            let last = it.last_used_at.unwrap();
            (seconds(it.used_at), seconds(last), it.quantity)
        };
        ranges.iter().map(describe).collect()
    }

    #[test]
    fn usage_is_divided_exactly_where_the_terms_start_even_after_a_restart() {
        let mut state = MeterState::default();
        for seconds in 0..SINCE {
            add(&mut state, seconds);
        }
        let mut state = serde_json::from_value(serde_json::to_value(&state).unwrap()).unwrap();
        add(&mut state, SINCE);
        assert_eq!(report(&mut state), [(0, 999, 1000), (SINCE, SINCE, 1)]);

        add(&mut state, SINCE + 30);
        assert_eq!(report(&mut state), [(SINCE + 30, SINCE + 30, 1)]);
    }

    #[test]
    fn no_range_crosses_midnight() {
        let mut state = MeterState::default();
        for seconds in DAY - 50..DAY + 50 {
            add(&mut state, seconds);
        }
        let expected = [(DAY - 50, DAY - 1, 50), (DAY, DAY + 49, 50)];
        assert_eq!(report(&mut state), expected);
    }

    #[test]
    fn ranges_with_labels_are_divided_between_the_slices() {
        let key = |team: &str| UsageKey {
            dimension: Dimension::ReceivedBytes,
            labels: [("team".to_owned(), team.to_owned())].into(),
        };
        let mut state = MeterState::default();
        add_usage(&mut state, 10, key("x"), 5);
        add_usage(&mut state, 10, key("y"), 2);
        add_usage(&mut state, SINCE, key("y"), 4);
        let expected = [(10, 10, 5), (10, 10, 2), (SINCE, SINCE, 4)];
        assert_eq!(report(&mut state), expected);
    }

    #[test]
    fn a_query_does_not_change_the_time_of_earlier_spans() {
        let mut state = MeterState::default();
        add(&mut state, 10);
        add_usage(&mut state, 50, Dimension::ReceivedSpans.into(), 0);
        add_usage(&mut state, 50, Dimension::QueriedBytes.into(), 7);
        assert_eq!(report(&mut state), [(10, 10, 1), (50, 50, 7)]);
    }

    #[test]
    fn usage_that_is_reported_again_keeps_its_times() {
        let mut state = MeterState::default();
        add(&mut state, 10);
        report(&mut state);
        add(&mut state, 20);

        let days = state.reported.remove("a").unwrap();
        let time = state.reported_times.remove("a");
        state.requeue("a", days, time, UnixNano(0));
        assert_eq!(report(&mut state), [(10, 10, 1), (20, 20, 1)]);
    }

    #[test]
    fn counts_that_were_saved_without_times_cover_their_day_so_far() {
        let mut state = MeterState::default();
        add(&mut state, DAY + 10);
        let mut saved = serde_json::to_value(&state).unwrap();
        saved.as_object_mut().unwrap().remove("next_times").unwrap();

        let mut state = serde_json::from_value(saved).unwrap();
        add(&mut state, DAY + 20);
        let expected = [(DAY, DAY + DAY / 2, 1), (DAY + 20, DAY + 20, 1)];
        assert_eq!(report(&mut state), expected);
    }
}
