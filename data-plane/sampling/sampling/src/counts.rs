//! Counts of sampling decisions by policy and UTC day.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::TenantId;

use crate::PolicyEffect;

const DAY: u64 = 24 * 3600;

/// Counts of the traces that began on one day.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DailySamplingCounts {
    /// The start of the day, in seconds since the Unix epoch.
    pub start: u64,
    pub traces: u64,
    pub kept: u64,
    /// A trace counts for the policy that decided on it, and for each shadow policy that would keep or drop it.
    pub policies: Vec<PolicyEffectCount>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PolicyEffectCount {
    pub id: u32,
    pub effect: PolicyEffect,
    pub traces: u64,
}

/// The counts that one sampler has made for one tenant and day since it started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SamplerCounts {
    /// A random ID that tells these counts from those of other samplers.
    #[serde(default)]
    pub id: u64,
    /// Whether a saved copy is complete: the sampler has stopped, or saves the counts again as soon as they change.
    #[serde(default)]
    pub is_final: bool,
    #[serde(flatten)]
    pub day: DailySamplingCounts,
}

/// The counts of decisions that are not durable yet, by tenant and start of the day. After a
/// restart, the sampler makes these decisions again.
#[derive(Debug, Default)]
pub struct PendingCounts(BTreeMap<(TenantId, u64), DailySamplingCounts>);

impl PendingCounts {
    pub fn merge(&mut self, other: Self) {
        for (key, day) in other.0 {
            self.0.entry(key).or_default().merge(day);
        }
    }
}

/// A sampler's counts, by tenant and start of the day.
#[derive(Debug, Default)]
pub struct DecisionCounts {
    pending: PendingCounts,
    committed: BTreeMap<(TenantId, u64), SamplerCounts>,
    /// The counts that an earlier release has made. They do not change.
    imported: Vec<(TenantId, SamplerCounts)>,
}

impl DecisionCounts {
    /// Returns the pending counts for the day that contains `second`.
    pub(crate) fn day_mut(&mut self, tenant: &TenantId, second: u64) -> &mut DailySamplingCounts {
        let start = second - second % DAY;
        let day = self.pending.0.entry((tenant.clone(), start)).or_default();
        day.start = start;
        day
    }

    /// Adds the counts of an earlier release. Their ID depends only on the arguments, so that a second import after a
    /// crash replaces the first in the store.
    pub(crate) fn import(&mut self, tenant: &TenantId, day: DailySamplingCounts, saved_at: u64) {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let counts = SamplerCounts {
            id: hasher.hash_one((saved_at, day.start, day.traces, day.kept)),
            is_final: false,
            day,
        };
        self.imported.push((tenant.clone(), counts));
    }

    /// Returns the counts of the decisions since the last call.
    pub fn take_pending(&mut self) -> PendingCounts {
        std::mem::take(&mut self.pending)
    }

    /// Includes `pending`, whose decisions must be durable by now. `new_id` returns a random ID.
    pub fn commit(&mut self, pending: PendingCounts, new_id: impl Fn() -> u64) {
        for (key, day) in pending.0 {
            let counts = self.committed.entry(key).or_insert_with(|| SamplerCounts {
                id: new_id(),
                ..SamplerCounts::default()
            });
            counts.day.merge(day);
        }
    }

    /// Returns the committed counts of a tenant.
    #[must_use]
    pub fn for_tenant(&self, tenant: &TenantId) -> Vec<SamplerCounts> {
        let days = (tenant.clone(), 0)..=(tenant.clone(), u64::MAX);
        let own = self.committed.range(days).map(|(_, counts)| counts);
        let imported = self.imported.iter().filter(|(of, _)| of == tenant);
        let imported = imported.map(|(_, counts)| counts);
        own.chain(imported).cloned().collect()
    }

    /// Discards the committed counts for which `keep` returns false.
    pub fn retain(&mut self, mut keep: impl FnMut(&TenantId, &SamplerCounts) -> bool) {
        self.committed
            .retain(|(tenant, _), counts| keep(tenant, counts));
        self.imported
            .retain(|(tenant, counts)| keep(tenant, counts));
    }
}

impl DailySamplingCounts {
    /// Returns the end of the day (exclusive), in seconds since the Unix epoch.
    #[must_use]
    pub fn end(&self) -> u64 {
        self.start.saturating_add(DAY)
    }

    /// Adds other counts for the same day. `self` may be the default value.
    pub fn merge(&mut self, other: Self) {
        self.start = other.start;
        self.traces += other.traces;
        self.kept += other.kept;
        other.policies.into_iter().for_each(|more| self.add(more));
    }

    pub(crate) fn add(&mut self, more: PolicyEffectCount) {
        match self
            .policies
            .binary_search_by_key(&(more.id, more.effect), |one| (one.id, one.effect))
        {
            Ok(at) => self.policies[at].traces += more.traces,
            Err(at) => self.policies.insert(at, more),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decisions_count_for_their_day_once_they_are_committed() {
        let (mut counts, tenant) = (
            DecisionCounts::default(),
            TenantId::for_single_tenant_mode(),
        );
        for second in [7 * DAY, 8 * DAY - 1, 9 * DAY] {
            counts.day_mut(&tenant, second).traces += 1;
            let pending = counts.take_pending();
            counts.commit(pending, || second);
        }
        counts.day_mut(&tenant, 9 * DAY).traces += 1;
        let found = counts.for_tenant(&tenant).into_iter();
        let found: Vec<_> = found
            .map(|it| (it.id, it.day.start, it.day.traces))
            .collect();
        assert_eq!(found, [(7 * DAY, 7 * DAY, 2), (9 * DAY, 9 * DAY, 1)]);
    }
}
