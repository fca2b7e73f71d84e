//! What this process has refused lately, for those who miss something. In memory only; the ledger has the sums for good.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use takt_model::{TenantId, TraceId, UnixNano};

const HOUR_MINUTES: u64 = 60;
/// Beyond so many tenants, the one is forgotten who was refused longest ago.
const MOST_TENANTS: usize = 256;
/// Of each, the last so many traces.
pub(crate) const MOST_TRACES: usize = 2048;

/// Clones are the same.
#[derive(Debug, Clone, Default)]
pub struct Refusals(Arc<Mutex<BTreeMap<TenantId, Recent>>>);

#[derive(Debug, Default)]
struct Recent {
    last: UnixNano,
    /// Spans and bytes, by minute and reason.
    minutes: BTreeMap<(u64, String), (u64, u64)>,
    traces: VecDeque<(TraceId, UnixNano, &'static str)>,
}

impl Refusals {
    pub(crate) fn count(
        &self,
        tenant: &TenantId,
        now: UnixNano,
        reason: &str,
        (spans, bytes): (u64, u64),
    ) {
        self.change(tenant, now, |recent| {
            recent
                .minutes
                .retain(|(at, _), _| at.abs_diff(minute(now)) < HOUR_MINUTES);
            let sum = recent
                .minutes
                .entry((minute(now), reason.to_owned()))
                .or_default();
            *sum = (sum.0 + spans, sum.1.saturating_add(bytes));
        });
    }

    pub(crate) fn note(
        &self,
        tenant: &TenantId,
        now: UnixNano,
        traces: impl IntoIterator<Item = (TraceId, &'static str)>,
    ) {
        self.change(tenant, now, |recent| {
            for (trace, reason) in traces {
                recent.traces.truncate(MOST_TRACES - 1);
                recent.traces.push_front((trace, now, reason));
            }
        });
    }

    fn change(&self, tenant: &TenantId, now: UnixNano, change: impl FnOnce(&mut Recent)) {
        let mut all = self.0.lock();
        let recent = all.entry(tenant.clone()).or_default();
        recent.last = now;
        change(recent);
        if all.len() > MOST_TENANTS
            && let Some((oldest, _)) = all.iter().min_by_key(|(_, recent)| recent.last)
        {
            let oldest = oldest.clone();
            all.remove(&oldest);
        }
    }

    /// Spans and bytes by reason. A request that was refused unread counts as one span.
    #[must_use]
    pub fn last_hour(&self, tenant: &TenantId, now: UnixNano) -> BTreeMap<String, (u64, u64)> {
        let (all, mut sums) = (self.0.lock(), BTreeMap::<String, (u64, u64)>::new());
        let minutes = all
            .get(tenant)
            .into_iter()
            .flat_map(|recent| &recent.minutes);
        for ((_, reason), (spans, bytes)) in
            minutes.filter(|((at, _), _)| at.abs_diff(minute(now)) < HOUR_MINUTES)
        {
            let sum = sums.entry(reason.clone()).or_default();
            *sum = (sum.0 + spans, sum.1.saturating_add(*bytes));
        }
        sums
    }

    /// When and why spans of a trace were refused last. Of requests that were refused unread nobody knows the traces.
    #[must_use]
    pub fn of(&self, tenant: &TenantId, trace: TraceId) -> Option<(UnixNano, String)> {
        let all = self.0.lock();
        let (_, at, reason) = all
            .get(tenant)?
            .traces
            .iter()
            .find(|(id, ..)| *id == trace)?;
        Some((*at, reason.to_ascii_lowercase()))
    }
}

fn minute(at: UnixNano) -> u64 {
    at.as_secs() / 60
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_is_summed_and_a_flood_makes_only_its_own_tenant_forget() {
        let (refusals, at) = (Refusals::default(), UnixNano::from_secs);
        let [quiet, loud] = ["quiet", "loud"].map(|name| TenantId::new(name).unwrap());
        for second in [0, 60, 61, 3000] {
            refusals.count(&quiet, at(second), "why", (1, 10));
        }
        assert_eq!(refusals.last_hour(&quiet, at(3600))["why"], (3, 30));
        let traces = |count| (0..count).map(|number: u128| (TraceId(number.to_be_bytes()), "WHY"));
        refusals.note(&quiet, at(1), traces(1));
        refusals.note(&loud, at(2), traces(10_000));
        assert_eq!(
            refusals.of(&quiet, TraceId([0; 16])),
            Some((at(1), "why".into()))
        );
        assert_eq!(refusals.of(&loud, TraceId([0; 16])), None);
    }
}
