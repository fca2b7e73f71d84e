//! Counts the spans that this process has accepted in the last hour, by tenant and minute.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use takt_model::{TenantId, UnixNano};

const KEPT_MINUTES: u64 = 60;
/// Number of minutes, including the current one, over which rates are averaged.
const RATE_MINUTES: u64 = 5;
/// Minimum time over which rates are averaged. A single batch would otherwise look like a flood.
const MIN_RATE_SECONDS: u64 = 10;
/// Number of tenants above which only those that the control plane knows are added, because any
/// sender can make up tenant names.
const MAX_UNKNOWN_TENANTS: usize = 10_000;

/// A tenant's accepted spans: the totals of the last hour, and the rates of the last five minutes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct AcceptedTraffic {
    pub spans: u64,
    pub bytes: u64,
    pub spans_per_second: f64,
    pub bytes_per_second: f64,
}

/// The accepted spans and bytes of each tenant.
#[derive(Debug)]
pub struct TrafficLog {
    started_at: UnixNano,
    state: Mutex<TrafficLogState>,
}

#[derive(Debug, Default)]
struct TrafficLogState {
    /// The minutes with traffic, oldest first.
    tenants: BTreeMap<TenantId, VecDeque<MinuteTraffic>>,
    /// The minute in which expired counts were last removed.
    cleaned_in: u64,
}

#[derive(Debug, Clone, Copy)]
struct MinuteTraffic {
    /// Minutes since the Unix epoch.
    minute: u64,
    spans: u64,
    bytes: u64,
}

impl TrafficLog {
    pub(crate) fn new(started_at: UnixNano) -> Self {
        Self {
            started_at,
            state: Mutex::default(),
        }
    }

    /// Counts an accepted request. `is_known` tells whether the control plane knows the tenant.
    pub(crate) fn record(
        &self,
        tenant: &TenantId,
        is_known: bool,
        now: UnixNano,
        spans: u64,
        bytes: u64,
    ) {
        let minute = now.as_secs() / 60;
        let mut state = self.state.lock();
        state.remove_expired(minute);
        if !state.tenants.contains_key(tenant)
            && (is_known || state.tenants.len() < MAX_UNKNOWN_TENANTS)
        {
            state.tenants.insert(tenant.clone(), VecDeque::new());
        }
        let Some(minutes) = state.tenants.get_mut(tenant) else {
            return;
        };

        match minutes.back_mut().filter(|last| last.minute == minute) {
            Some(last) => {
                last.spans += spans;
                last.bytes += bytes;
            }
            None => minutes.push_back(MinuteTraffic {
                minute,
                spans,
                bytes,
            }),
        }
    }

    /// Returns the traffic of each tenant that has sent spans in the last hour.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "rates need few digits")]
    pub fn by_tenant(&self, now: UnixNano) -> BTreeMap<TenantId, AcceptedTraffic> {
        let minute = now.as_secs() / 60;
        let first_rate_minute = minute.saturating_sub(RATE_MINUTES - 1);
        let rates_since = UnixNano::from_secs(first_rate_minute * 60).max(self.started_at);
        let seconds = now.since(rates_since).as_secs().max(MIN_RATE_SECONDS) as f64;

        let sum = |minutes: &VecDeque<MinuteTraffic>| {
            let mut traffic = AcceptedTraffic::default();
            for counts in minutes {
                traffic.spans += counts.spans;
                traffic.bytes += counts.bytes;
                if counts.minute >= first_rate_minute {
                    traffic.spans_per_second += counts.spans as f64 / seconds;
                    traffic.bytes_per_second += counts.bytes as f64 / seconds;
                }
            }
            traffic
        };

        let mut state = self.state.lock();
        state.remove_expired(minute);
        let tenants = state.tenants.iter();
        tenants
            .map(|(tenant, minutes)| (tenant.clone(), sum(minutes)))
            .collect()
    }
}

impl TrafficLogState {
    fn remove_expired(&mut self, minute: u64) {
        if self.cleaned_in == minute {
            return;
        }
        self.cleaned_in = minute;
        self.tenants.retain(|_, minutes| {
            // The clock may also have been set back.
            minutes.retain(|counts| counts.minute.abs_diff(minute) < KEPT_MINUTES);
            !minutes.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_cover_an_hour_and_rates_cover_five_minutes() {
        let shop = TenantId::new("shop").unwrap();
        let at = UnixNano::from_secs;
        let log = TrafficLog::new(at(0));
        for second in (0..7200).step_by(5) {
            let spans = if second < 6000 { 10 } else { 50 };
            log.record(&shop, true, at(second), spans, 100 * spans);
        }

        let traffic = log.by_tenant(at(7200))[&shop];
        assert_eq!(traffic.spans, 39 * 12 * 10 + 20 * 12 * 50);
        assert_eq!(traffic.bytes, 100 * traffic.spans);
        assert!((traffic.spans_per_second - 10.0).abs() < 1e-9);
        assert!((traffic.bytes_per_second - 1000.0).abs() < 1e-9);
        assert!(log.by_tenant(at(7200 + 3600)).is_empty());
    }

    #[test]
    fn rates_after_a_restart_cover_only_the_time_since() {
        let shop = TenantId::new("shop").unwrap();
        let log = TrafficLog::new(UnixNano::from_secs(6000));
        log.record(&shop, true, UnixNano::from_secs(6010), 200, 1);

        let traffic = log.by_tenant(UnixNano::from_secs(6020))[&shop];
        assert!((traffic.spans_per_second - 10.0).abs() < 1e-9);
    }
}
