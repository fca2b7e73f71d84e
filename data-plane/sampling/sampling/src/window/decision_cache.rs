//! Caches sampling decisions, which the sampler needs to copy waiting spans and to handle late spans.
//!
//! The cache has two *generations*. New decisions go into the newer one. When that is full or old enough, the older one
//! is discarded and a new one begins.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use takt_model::{TenantId, TraceId, UnixNano};

use crate::{DecisionTiming, SamplingDecision};

/// Maximum number of traces per tenant that wait to be restored.
const MAX_PENDING_RESTORES: usize = 20_000;

type Decisions = HashMap<TraceId, SamplingDecision, RandomState>;
/// Lists of traces and their sampling decisions, keyed by tenant.
pub type DecisionsByTenant = BTreeMap<TenantId, Vec<(TraceId, SamplingDecision)>>;

#[derive(Debug, Default)]
pub(super) struct SamplingDecisionCache {
    pub(super) recent: CacheGeneration,
    pub(super) earlier: CacheGeneration,
    /// Decisions that have not been persisted yet.
    pub(super) unpersisted: DecisionsByTenant,
    pub(super) pending_restores: BTreeMap<TenantId, BTreeMap<TraceId, SamplingDecision>>,
    pub(super) rejected_restores: u64,
    /// The highest [`SamplingDecision::held_until`] of each tenant's decisions so far, unless it is 0. No decided trace
    /// of the tenant has skipped spans at or after this log offset.
    pub(super) held_until: BTreeMap<TenantId, u64>,
    /// Traces that were kept before their waiting time ended, and that adaptive rules had not counted yet when the
    /// sampler restarted.
    unfinished: BTreeMap<TenantId, BTreeSet<TraceId>>,
}

#[derive(Debug, Default)]
pub(super) struct CacheGeneration {
    tenants: BTreeMap<TenantId, Decisions>,
    pub(super) count: usize,
    /// The time at which this part of the cache began to collect decisions. At that time, the log of decisions ended at
    /// offset `from`, and the arrivals log had been read up to offset `read`.
    pub(super) since: UnixNano,
    pub(super) from: u64,
    pub(super) read: Option<u64>,
}

/// The remembered decisions of one tenant.
#[derive(Debug, Clone, Copy)]
pub struct TenantSamplingDecisions<'a>([Option<&'a Decisions>; 2]);

impl TenantSamplingDecisions<'_> {
    #[must_use]
    pub fn get(&self, trace: TraceId) -> Option<SamplingDecision> {
        self.0
            .iter()
            .flatten()
            .find_map(|decided| decided.get(&trace).copied())
    }
}

impl SamplingDecisionCache {
    pub(super) fn for_tenant(&self, tenant: &TenantId) -> TenantSamplingDecisions<'_> {
        TenantSamplingDecisions(
            [&self.recent, &self.earlier].map(|generation| generation.tenants.get(tenant)),
        )
    }

    /// Returns the decision for a trace that has received another span. If the decision is next in line to be
    /// discarded, records it again, so that it is still cached when the sampler copies the span.
    pub(super) fn get_and_renew(
        &mut self,
        tenant: &TenantId,
        trace: TraceId,
    ) -> Option<SamplingDecision> {
        let [recent, earlier] = self
            .for_tenant(tenant)
            .0
            .map(|decided| decided?.get(&trace).copied());
        if let (None, Some(decision)) = (recent, earlier) {
            self.record(tenant, vec![(trace, decision)]);
        }
        recent.or(earlier)
    }

    /// Returns whether the tenant's queue of pending restores can take another trace. If not, counts a rejected
    /// restore.
    pub(super) fn try_admit_pending_restore(&mut self, tenant: &TenantId) -> bool {
        let is_full = self
            .pending_restores
            .get(tenant)
            .is_some_and(|traces| traces.len() >= MAX_PENDING_RESTORES);
        self.rejected_restores += u64::from(is_full);
        !is_full
    }

    pub(super) fn record(
        &mut self,
        tenant: &TenantId,
        decisions: Vec<(TraceId, SamplingDecision)>,
    ) {
        if decisions.is_empty() {
            return;
        }
        self.insert(tenant, &decisions);
        self.unpersisted
            .entry(tenant.clone())
            .or_default()
            .extend(decisions);
    }

    pub(super) fn load(&mut self, tenant: &TenantId, decisions: &[(TraceId, SamplingDecision)]) {
        let mut unfinished = self.unfinished.remove(tenant).unwrap_or_default();
        for (trace, _) in decisions
            .iter()
            .filter(|it| it.1.timing == DecisionTiming::Early)
        {
            if !unfinished.remove(trace) && self.for_tenant(tenant).get(*trace).is_none() {
                unfinished.insert(*trace);
            }
        }
        if !unfinished.is_empty() {
            self.unfinished.insert(tenant.clone(), unfinished);
        }
        self.insert(tenant, decisions);
    }

    /// Returns whether `trace` was kept early before a restart, but not yet counted by adaptive rules. The caller must
    /// then add the trace to the waiting traces again. Returns true only once per trace.
    pub(super) fn take_uncounted_early_keep(&mut self, tenant: &TenantId, trace: TraceId) -> bool {
        let unfinished = self.unfinished.get_mut(tenant);
        unfinished.is_some_and(|traces| traces.remove(&trace))
    }

    fn insert(&mut self, tenant: &TenantId, decisions: &[(TraceId, SamplingDecision)]) {
        let known = self.recent.tenants.entry(tenant.clone()).or_default();
        let before = known.len();
        let mut reviving = self.pending_restores.remove(tenant).unwrap_or_default();
        for &(trace, decision) in decisions {
            known.insert(trace, decision);
            if decision.held_until > 0 {
                let held_until = self.held_until.entry(tenant.clone()).or_default();
                *held_until = decision.held_until.max(*held_until);
            }
            match decision.timing {
                DecisionTiming::Restoring => reviving.insert(trace, decision),
                DecisionTiming::Due | DecisionTiming::Early | DecisionTiming::Restored => {
                    reviving.remove(&trace)
                }
            };
        }
        if !reviving.is_empty() {
            self.pending_restores.insert(tenant.clone(), reviving);
        }
        self.recent.count += known.len() - before;
    }

    /// Discards the older generation of decisions, and starts a new one. The tuple gives the new [`CacheGeneration`]'s
    /// fields.
    ///
    /// Decisions with a pending restore are copied to the new generation. So are up to `spared` decisions of the
    /// discarded generation, starting with the tenants that have the fewest decisions.
    pub(super) fn rotate(
        &mut self,
        (since, from, read): (UnixNano, u64, Option<u64>),
        mut spared: usize,
    ) {
        let newer = CacheGeneration {
            since,
            from,
            read,
            ..CacheGeneration::default()
        };
        self.unfinished.clear();
        let earlier = std::mem::replace(&mut self.recent, newer);
        let gone = std::mem::replace(&mut self.earlier, earlier);
        let mut gone: Vec<_> = gone.tenants.into_iter().collect();
        gone.sort_by_key(|(_, decisions)| decisions.len());
        for (tenant, decisions) in gone {
            let Some(left) = spared.checked_sub(decisions.len()) else {
                break;
            };
            spared = left;
            let newer = self.for_tenant(&tenant);
            let last = decisions
                .into_iter()
                .filter(|(trace, _)| newer.get(*trace).is_none());
            self.record(&tenant, last.collect());
        }
        for (tenant, undone) in self.pending_restores.clone() {
            self.record(&tenant, undone.into_iter().collect());
        }
    }
}
