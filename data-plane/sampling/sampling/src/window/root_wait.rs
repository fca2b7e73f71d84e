//! Postpones the decision on a trace that has no root span when its waiting time ends. Such a trace is *held* if the
//! roots of similar traces have arrived late. It is then decided with the traces of a later second (ADR 53).
//!
//! The sampler still copies the other spans in a held trace's records on time, so that the trace delays no other
//! trace. It skips the spans of the held trace, and a separate pass copies them later.
//!
//! Holding ends early if the memory for decisions is full, and when the tenant's traces are redacted.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_model::{TenantId, TraceId};

use super::waiting::{WaitingTraceBatch, WaitingTraces};
use super::{OneSecondOfRecords, SamplingRound, SamplingWindow};
use crate::features::{RootSpanWait, TraceFeatures};

impl SamplingWindow {
    /// Returns the log offset before which no record waits any longer, not even for a trace's late root span. Returns
    /// `None` if no record's waiting time has ended yet.
    #[must_use]
    pub fn fully_decided_offset(&self) -> Option<u64> {
        let batches = self.tenants.values().flat_map(|waiting| &waiting.batches);
        let held = batches.filter_map(|batch| batch.held_from);
        Some(held.fold(self.due_offset?, u64::min))
    }

    /// Returns the log offset at which the pass that copies skipped spans can stop. The sampler skips a trace's spans
    /// while the trace waits for a late root span, and copies them in that pass after the decision.
    #[must_use]
    pub fn skipped_spans_end_offset(&self) -> u64 {
        self.cache.held_until.values().max().copied().unwrap_or(0)
    }

    /// Returns whether a tenant may have skipped spans at or after the log offset `from`, because a
    /// trace waits or has waited for its root span.
    #[must_use]
    pub fn has_skipped_spans(&self, tenant: &TenantId, from: u64) -> bool {
        let is_holding =
            |waiting: &WaitingTraces| waiting.batches.iter().any(|it| it.held_from.is_some());
        let held_until = self.cache.held_until.get(tenant);
        held_until.is_some_and(|end| *end > from)
            || self.tenants.get(tenant).is_some_and(is_holding)
    }

    /// Stops extending the wait for a root span for traces that began before the offset `before`. The records of these
    /// traces can then be discarded from the arrivals log.
    pub fn end_root_waits_before(&mut self, before: u64) {
        self.no_hold_before = self.no_hold_before.max(before);
    }

    /// Like [`end_root_waits_before`](Self::end_root_waits_before), but only for the traces of one tenant.
    pub fn end_tenant_root_waits_before(&mut self, tenant: &TenantId, before: u64) {
        if let Some(traffic) = self.traffic_stats.get_mut(tenant) {
            traffic.no_hold_before = traffic.no_hold_before.max(before);
        }
    }

    /// Forgets the learned root span delays of tenants that have waiting traces but no longer use sampling. Their root
    /// spans now bypass the sampler, so waiting is useless. `samples` returns whether a tenant still uses sampling.
    pub fn clear_obsolete_root_waits(&mut self, samples: impl Fn(&TenantId) -> bool) {
        for tenant in self.tenants.keys().filter(|tenant| !samples(tenant)) {
            if let Some(traffic) = self.traffic_stats.get_mut(tenant) {
                traffic.waits.clear();
            }
        }
    }

    /// Returns whether a trace has passed its normal waiting time, and still waits for its root span.
    #[must_use]
    pub fn is_waiting_for_root(&self, tenant: &TenantId, trace: TraceId) -> bool {
        let found = self.tenants.get(tenant).and_then(|it| it.find(trace));
        found.is_some_and(|trace| trace.root_wait.is_some() && !trace.has_root)
    }

    /// Returns how many traces have started an extra wait for their root span since the last call.
    pub fn take_postponed_trace_count(&mut self) -> u64 {
        std::mem::take(&mut self.held)
    }

    /// Returns the whole seconds from the start of the second in which a trace begins until the trace is due: the
    /// configured wait plus one. A trace that waits for its root span is postponed in steps of this length.
    fn postponement_seconds(&self) -> u64 {
        self.settings.wait.as_secs() + 1
    }

    /// Returns a function that computes `SamplingDecision::held_until` for a trace that is decided now: the log offset
    /// before which the trace's spans may have been skipped while it waited for its root span, or 0.
    ///
    /// The function takes whether the trace was postponed since the last restart, and the trace's [`SamplingRound`].
    /// The round shows whether the trace is old enough to have been postponed before that restart.
    pub(super) fn skip_offset_fn(&self) -> impl Fn(bool, SamplingRound) -> u64 + use<> {
        let (resumed, settled) = (self.resumed.due, self.due_offset.unwrap_or(0));
        move |is_held, turn| match is_held || turn.from < resumed {
            true => resumed.max(settled),
            false => 0,
        }
    }

    /// Removes from `batch` the traces whose root span is missing but still expected, and queues them for a later
    /// decision.
    pub(super) fn postpone_rootless_traces(
        &mut self,
        tenant: &TenantId,
        batch: &mut WaitingTraceBatch,
    ) {
        let (round, turn) = (self.postponement_seconds(), batch.turn);
        // Adaptive rules must see policy sets in order, so no trace of an old set may be decided after one of a newer
        // set.
        let newest = self.tenants.get(tenant).and_then(|it| it.batches.back());
        let is_current = newest.is_none_or(|it| Arc::ptr_eq(&it.policies, &batch.policies));
        // Stop holding traces when the newer generation of the decision cache is full. Decisions cannot be discarded
        // while a record waits that a restart would read again.
        let may_hold = is_current && self.cache.recent.count < self.max_decisions_per_generation();
        let Some(traffic) = self.traffic_stats.get(tenant).filter(|_| may_hold) else {
            return;
        };
        // If the previous run already decided this second, it held the remaining traces or read them later.
        let was_held = turn.second <= traffic.last_decided_second() && turn.from < self.resumed.end;
        let goes_on = |trace: &mut TraceFeatures| {
            let RootSpanWait { from, waited, .. } = RootSpanWait::for_trace(trace, turn.from);
            let age = waited + round;
            !trace.has_root
                && age + round <= self.settings.max_wait.as_secs()
                && from >= self.no_hold_before.max(traffic.no_hold_before)
                && (was_held || age <= traffic.waits.wait_seconds(trace.entry, turn.second))
        };
        let held: Vec<_> = batch.traces.extract_if(.., goes_on).collect();
        if held.is_empty() {
            return;
        }
        let next = self.schedule_postponed_round(turn, tenant);
        let waiting = self.tenants.entry(tenant.clone()).or_default();
        let before = waiting.bytes;
        for mut trace in held {
            self.held += u64::from(trace.root_wait.is_none());
            let first = RootSpanWait::for_trace(&trace, turn.from);
            trace.root_wait.get_or_insert_with(|| first.into()).waited += next.second - turn.second;
            waiting.insert(trace, next, &batch.policies);
        }
        self.bytes += waiting.bytes - before;
    }

    /// Returns the [`SamplingRound`] in which traces that are postponed from the round `due` will be decided, and adds
    /// `tenant` to it. That round is at least `postponement_seconds` later, and is created if it does not exist yet.
    fn schedule_postponed_round(&mut self, due: SamplingRound, tenant: &TenantId) -> SamplingRound {
        let (round, read) = (self.postponement_seconds(), self.read.unwrap_or(0));
        let number = due.second + round;
        let open = self.seconds.pop_back_if(|it| it.turn.second >= number);
        let mut second = open.unwrap_or_else(|| {
            let own = due.due + std::time::Duration::from_secs(round);
            let turn = SamplingRound {
                second: number,
                due: self.seconds.back().map_or(own, |it| own.max(it.turn.due)),
                from: read,
            };
            OneSecondOfRecords {
                turn,
                end: read,
                tenants: BTreeSet::new(),
            }
        });
        second.tenants.insert(tenant.clone());
        let turn = second.turn;
        self.seconds.push_back(second);
        turn
    }

    /// Updates the tenant's learned root span delays from a batch that is being decided. Starts to watch traces without
    /// a root span, and renews the delays that helped a trace to get its root span.
    pub(super) fn update_root_wait_times(&mut self, tenant: &TenantId, batch: &WaitingTraceBatch) {
        let (round, longest) = (
            self.postponement_seconds(),
            self.settings.max_wait.as_secs(),
        );
        let waits = &mut self.traffic_stats.entry(tenant.clone()).or_default().waits;
        let now = batch.turn.second;
        waits.remove_expired(now, longest);
        for trace in batch.traces.iter().filter(|_| 2 * round <= longest) {
            let RootSpanWait { entry, waited, .. } =
                RootSpanWait::for_trace(trace, batch.turn.from);
            if !trace.has_root {
                waits.watch_for_late_root(trace.entry, trace.id, now.saturating_sub(waited));
            } else if trace.root_wait.is_some() {
                waits.renew_wait_time(entry, waited + round, now);
            }
        }
    }
}
