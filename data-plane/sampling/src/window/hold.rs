//! Traces that are due and lack their root: where roots are known to come later, they wait with the traces of a later second (ADR 68).
//!
//! Their records are settled all the same, so that nobody waits with them. The spans that are passed over are copied in a pass of their own.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_model::{TenantId, TraceId};

use super::waiting::Batch;
use super::{Second, Turn, Window};
use crate::features::{Features, Held};

impl Window {
    /// One past the last record of which no trace is held; none before the first is settled.
    #[must_use]
    pub fn released(&self) -> Option<u64> {
        let batches = self.tenants.values().flat_map(|waiting| &waiting.batches);
        let held = batches.filter_map(|batch| batch.held_from);
        Some(held.fold(self.settled?, u64::min))
    }

    /// From this record on, no decision leaves spans to the pass for held traces.
    #[must_use]
    pub fn held_until(&self) -> u64 {
        self.memory.held_until
    }

    /// Traces that began before an offset are not held any more: somebody waits for their records to go.
    pub fn hurry(&mut self, before: u64) {
        self.hurried = self.hurried.max(before);
    }

    /// Ends the holds of tenants who no longer sample: their roots will not come this way.
    pub fn release_unless(&mut self, samples: impl Fn(&TenantId) -> bool) {
        for tenant in self.tenants.keys().filter(|tenant| !samples(tenant)) {
            if let Some(traffic) = self.learned.get_mut(tenant) {
                traffic.waits.clear();
            }
        }
    }

    /// Whether a trace was due, and waits on for its root.
    #[must_use]
    pub fn is_held(&self, tenant: &TenantId, trace: TraceId) -> bool {
        let found = self.tenants.get(tenant).and_then(|it| it.find(trace));
        found.is_some_and(|trace| trace.held.is_some() && !trace.has_root)
    }

    /// How many traces were held for the first time since this was asked last.
    pub fn take_held(&mut self) -> u64 {
        std::mem::take(&mut self.held)
    }

    /// Seconds from one in which traces begin to the one in which they are due.
    fn round(&self) -> u64 {
        self.settings.wait.as_secs() + 1
    }

    /// Tells before which record the spans of a trace may have been passed over, if it is decided now: by whether it is held, and
    /// by its turn, as an earlier run may have held it.
    pub(super) fn passed_over(&self) -> impl Fn(bool, Turn) -> u64 + use<> {
        let (resumed, settled) = (self.resumed.due, self.settled.unwrap_or(0));
        move |is_held, turn| match is_held || turn.from < resumed {
            true => resumed.max(settled),
            false => 0,
        }
    }

    /// Takes the traces out of a batch that wait another round.
    pub(super) fn hold(&mut self, tenant: &TenantId, batch: &mut Batch) {
        let (round, turn) = (self.round(), batch.turn);
        // Policies learn in the order of their sets, so none of an old one is decided after one of the next.
        let newest = self.tenants.get(tenant).and_then(|it| it.batches.back());
        let is_current = newest.is_none_or(|it| Arc::ptr_eq(&it.policies, &batch.policies));
        // No decision is forgotten while a record waits that a restart would read again.
        let may_hold = is_current && self.memory.recent.count < self.most_decisions();
        let Some(traffic) = self.learned.get(tenant).filter(|_| may_hold) else {
            return;
        };
        // An earlier run has decided this second, and so has held what is left of it, or has read it later.
        let was_held = turn.second <= traffic.second() && turn.from < self.resumed.end;
        let goes_on = |trace: &mut Features| {
            let Held { from, waited, .. } = Held::of(trace, turn.from);
            let age = waited + round;
            !trace.has_root
                && age + round <= self.settings.longest_wait.as_secs()
                && from >= self.hurried
                && (was_held || age <= traffic.waits.of(trace.entry, turn.second))
        };
        let held: Vec<_> = batch.traces.extract_if(.., goes_on).collect();
        if held.is_empty() {
            return;
        }
        let next = self.turn_after(turn, tenant);
        let waiting = self.tenants.entry(tenant.clone()).or_default();
        let before = waiting.bytes;
        for mut trace in held {
            self.held += u64::from(trace.held.is_none());
            let first = Held::of(&trace, turn.from);
            trace.held.get_or_insert_with(|| first.into()).waited += next.second - turn.second;
            waiting.insert(trace, next, &batch.policies);
        }
        self.bytes += waiting.bytes - before;
    }

    /// The second that is open when another is due, whether a record has come in it or not.
    fn turn_after(&mut self, due: Turn, tenant: &TenantId) -> Turn {
        let (round, read) = (self.round(), self.read.unwrap_or(0));
        let number = due.second + round;
        let open = self.seconds.pop_back_if(|it| it.turn.second >= number);
        let mut second = open.unwrap_or_else(|| {
            let own = due.due + std::time::Duration::from_secs(round);
            let turn = Turn {
                second: number,
                due: self.seconds.back().map_or(own, |it| own.max(it.turn.due)),
                from: read,
            };
            Second {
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

    /// Notes what a batch that is decided says of how long roots take.
    pub(super) fn watch_roots(&mut self, tenant: &TenantId, batch: &Batch) {
        let (round, longest) = (self.round(), self.settings.longest_wait.as_secs());
        let waits = &mut self.learned.entry(tenant.clone()).or_default().waits;
        let now = batch.turn.second;
        waits.forget(now, longest);
        for trace in batch.traces.iter().filter(|_| 2 * round <= longest) {
            let Held { entry, waited, .. } = Held::of(trace, batch.turn.from);
            if !trace.has_root {
                waits.watch(trace.entry, trace.id, now.saturating_sub(waited));
            } else if trace.held.is_some() {
                waits.confirm(entry, waited + round, now);
            }
        }
    }
}
