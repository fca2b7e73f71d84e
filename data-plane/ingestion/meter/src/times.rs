//! Tracks when each tenant's unreported usage occurred, so that the ledger can tell whether it was within the tenant's
//! billing terms.
//!
//! The times are saved beside the counts, whose format release 0.3.0 must be able to read. Counts without times, such
//! as those that it saved, are reported for their whole day.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use takt_model::{TenantId, UnixNano};
use takt_wire::takt::control::v1::UsageRange;

use crate::MeterState;
use crate::usage::{DAY, UsageByDay, UsageKey};

/// The times of a tenant's first and last use.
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

/// Times of use by tenant.
pub(crate) type UsageTimes = BTreeMap<String, UsageTime>;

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
        let is_kept = self.next.add(tenant, is_known, at, used);
        let time = UsageTime {
            first: at,
            last: at,
        };
        self.add_time(tenant.as_str(), is_first, time);
        is_kept
    }

    /// Records the time of usage that was just added to the next report. `is_first` says whether the tenant had none.
    fn add_time(&mut self, tenant: &str, is_first: bool, time: UsageTime) {
        if let Some(known) = self.next_times.get_mut(tenant) {
            known.include(time);
        } else if is_first && self.next.contains_tenant(tenant) {
            self.next_times.insert(tenant.to_owned(), time);
        }
    }

    /// Moves the usage that is due into the report with the number `report`.
    pub(crate) fn fill_report(&mut self, report: usize) {
        self.reported = self.next.take_due_for_report(report);

        self.reported_times.clear();
        self.next_times.retain(|tenant, time| {
            if self.reported.contains_tenant(tenant) {
                self.reported_times.insert(tenant.clone(), *time);
            }
            self.next.contains_tenant(tenant)
        });
    }

    /// Returns the tenants and the ranges for the next request of the current report.
    pub(crate) fn next_report_batch(&self, now: UnixNano) -> (Vec<String>, Vec<UsageRange>) {
        let (tenants, mut ranges) = self.reported.next_report_batch();
        for range in &mut ranges {
            let time = self.reported_times.get(&range.tenant);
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
        time: Option<UsageTime>,
        now: UnixNano,
    ) {
        let is_first = !self.next.contains_tenant(tenant);
        self.next.requeue(tenant, days, now);
        self.add_time(tenant, is_first, time.unwrap_or(UsageTime::UNKNOWN));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Dimension;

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
