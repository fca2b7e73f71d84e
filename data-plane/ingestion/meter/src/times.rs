//! Tracks when each tenant's unreported usage occurred, so that the ledger can tell whether it was within the tenant's
//! billing terms.
//!
//! The times are saved beside the counts, whose format release 0.3.0 must be able to read. Counts without times, such
//! as those that it saved, are reported for their whole day.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use takt_model::{TenantId, UnixNano};
use takt_wire::takt::control::v1::UsageRange;

use crate::MeterState;
use crate::usage::{DAY, Dimension, UsageByDay, UsageKey};

/// The times of a tenant's first and last use of one dimension.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UsageTime {
    first: UnixNano,
    last: UnixNano,
}

impl UsageTime {
    const UNKNOWN: Self = Self {
        first: UnixNano::MIN,
        last: UnixNano::MAX,
    };

    fn include(&mut self, other: Self) {
        self.first = self.first.min(other.first);
        self.last = self.last.max(other.last);
    }
}

/// One tenant's times of use, by the name of the dimension. They are separate so that a query does not change the time
/// at which spans are billed.
pub(crate) type DimensionTimes = BTreeMap<String, UsageTime>;

/// Times of use by tenant.
pub(crate) type UsageTimes = BTreeMap<String, DimensionTimes>;

impl MeterState {
    /// Adds usage to the next report. Returns `false` if it is discarded, because there are too many unknown tenants.
    pub(crate) fn add(
        &mut self,
        tenant: &TenantId,
        is_known: bool,
        at: UnixNano,
        used: impl IntoIterator<Item = (UsageKey, u64)>,
    ) -> bool {
        let is_first = !self.next.contains_tenant(tenant.as_str());
        let mut dimensions = BTreeSet::new();
        let used = used.into_iter().inspect(|(key, quantity)| {
            if *quantity > 0 {
                dimensions.insert(key.dimension);
            }
        });
        let is_kept = self.next.add(tenant, is_known, at, used);

        let time = UsageTime {
            first: at,
            last: at,
        };
        self.add_times(tenant.as_str(), is_first, same_time_for(dimensions, time));
        is_kept
    }

    /// Records the times of usage that was just added to the next report. `is_first` says whether the tenant had none.
    fn add_times(&mut self, tenant: &str, is_first: bool, times: DimensionTimes) {
        if let Some(known) = self.next_times.get_mut(tenant) {
            for (dimension, time) in times {
                known.entry(dimension).or_insert(time).include(time);
            }
        } else if is_first && self.next.contains_tenant(tenant) {
            self.next_times.insert(tenant.to_owned(), times);
        }
    }

    /// Moves the usage that is due into the report with the number `report`.
    pub(crate) fn fill_report(&mut self, report: usize) {
        self.reported = self.next.take_due_for_report(report);

        self.reported_times.clear();
        self.next_times.retain(|tenant, times| {
            if self.reported.contains_tenant(tenant) {
                self.reported_times.insert(tenant.clone(), times.clone());
            }
            self.next.contains_tenant(tenant)
        });
    }

    /// Returns the tenants and the ranges for the next request of the current report.
    pub(crate) fn next_report_batch(&self, now: UnixNano) -> (Vec<String>, Vec<UsageRange>) {
        let (tenants, mut ranges) = self.reported.next_report_batch();
        for range in &mut ranges {
            let times = self.reported_times.get(&range.tenant);
            let time = times.and_then(|times| times.get(&range.dimension));
            let time = time.copied().unwrap_or(UsageTime::UNKNOWN);

            let midnight = UnixNano(range.used_at);
            let end_of_day = UnixNano::from_secs(midnight.as_secs() + DAY).0 - 1;
            range.used_at = time.first.0.clamp(midnight.0, end_of_day);
            range.last_used_at = Some(time.last.min(now).0.clamp(range.used_at, end_of_day));
        }
        (tenants, ranges)
    }

    /// Puts usage that the ledger has not accepted into the next report.
    pub(crate) fn requeue(
        &mut self,
        tenant: &str,
        days: UsageByDay,
        times: Option<DimensionTimes>,
        now: UnixNano,
    ) {
        let is_first = !self.next.contains_tenant(tenant);
        self.next.requeue(tenant, days, now);
        let times = times.unwrap_or_else(|| same_time_for(Dimension::ALL, UsageTime::UNKNOWN));
        self.add_times(tenant, is_first, times);
    }
}

/// Assigns `time` to each of the `dimensions`.
fn same_time_for(
    dimensions: impl IntoIterator<Item = Dimension>,
    time: UsageTime,
) -> DimensionTimes {
    dimensions
        .into_iter()
        .map(|dimension| (dimension.name().to_owned(), time))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(state: &mut MeterState, seconds: u64) {
        let used = [(Dimension::ReceivedSpans.into(), 1)];
        let tenant = TenantId::new("a").unwrap();
        assert!(state.add(&tenant, true, UnixNano::from_secs(seconds), used));
    }

    /// Starts a report at noon of the second day, and returns the first and last second of each range.
    fn report(state: &mut MeterState) -> Vec<(u64, u64)> {
        state.fill_report(0);
        let (_, ranges) = state.next_report_batch(UnixNano::from_secs(DAY + DAY / 2));
        let seconds = |nanos| UnixNano(nanos).as_secs();
        let times = ranges
            .iter()
            .map(|it| (seconds(it.used_at), seconds(it.last_used_at.unwrap())));
        times.collect()
    }

    #[test]
    fn each_range_has_the_times_of_its_usage_even_after_a_restart() {
        let mut state = MeterState::default();
        for seconds in [DAY - 50, DAY + 20, DAY + 10] {
            add(&mut state, seconds);
        }
        let mut state = serde_json::from_value(serde_json::to_value(&state).unwrap()).unwrap();
        assert_eq!(report(&mut state), [(DAY - 50, DAY - 1), (DAY, DAY + 20)]);

        add(&mut state, DAY + 30);
        assert_eq!(report(&mut state), [(DAY + 30, DAY + 30)]);
    }

    #[test]
    fn a_query_does_not_change_the_time_of_earlier_spans() {
        let mut state = MeterState::default();
        add(&mut state, 10);

        let used = [
            (Dimension::ReceivedSpans.into(), 0),
            (Dimension::QueriedBytes.into(), 1),
        ];
        let tenant = TenantId::new("a").unwrap();
        assert!(state.add(&tenant, true, UnixNano::from_secs(50), used));
        assert_eq!(report(&mut state), [(10, 10), (50, 50)]);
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
        assert_eq!(report(&mut state), [(10, 20)]);
    }

    #[test]
    fn counts_that_were_saved_without_times_cover_their_day_so_far() {
        let mut state = MeterState::default();
        add(&mut state, DAY + 10);
        let mut saved = serde_json::to_value(&state).unwrap();
        saved.as_object_mut().unwrap().remove("next_times").unwrap();

        let mut state = serde_json::from_value(saved).unwrap();
        add(&mut state, DAY + 20);
        assert_eq!(report(&mut state), [(DAY, DAY + DAY / 2)]);
    }
}
