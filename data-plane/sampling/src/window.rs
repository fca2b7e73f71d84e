//! A log of arriving spans, as far as it waits for decisions.
//!
//! ```text
//!          read once: what policies ask          read again: what is kept is copied
//!  log: ───────────────┬───── records that wait ─────┬──────────────────────►
//!                  `settled`                     `arrive`
//! ```
//! The records of one second are due together, a set time after its end, and so are the traces that began in them: then all traces in
//! these records are decided, and each can be copied or passed over as a whole.

mod memory;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::RandomState;
use hashbrown::HashMap;
use takt_model::{TenantId, TraceId, UnixNano};
use takt_policy::sampling::{PolicyId, Vote};
use takt_trace::SpanColumns;

use crate::features::{Features, Probed};
use crate::{Decision, Effect, Policies, Traffic};
use memory::Memory;
pub use memory::{Decided, Made};

/// Between two records no more time passes than this: the time in which nobody listened is no time that a trace has
/// waited. Whoever listens and hears nothing says so more often, by [`Window::pass`].
const LONGEST_SILENCE: Duration = Duration::from_secs(1);
/// What a trace takes that waits, in tables that may be half empty, and what a decision does.
const TRACE_BYTES: usize = 2 * (size_of::<Features>() + size_of::<(TraceId, Place)>());
const DECISION_BYTES: usize = 2 * size_of::<(TraceId, Decision)>();

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// How long a trace waits for its spans, at least; up to a second more.
    pub wait: Duration,
    /// What traces may take that wait; beyond it, those of the tenant who takes most are decided early. Decisions take as much again.
    pub most_bytes: usize,
    /// How long a decision is remembered for spans that come late, at least, while there is room.
    pub remembered: Duration,
}

/// A record of the log.
#[derive(Debug, Clone)]
pub struct Arrival {
    /// They ascend.
    pub offset: u64,
    pub received: UnixNano,
    /// Its spans.
    pub rows: Range<u32>,
}

/// What is waited for, and what was decided.
#[derive(Debug)]
pub struct Window {
    settings: Settings,
    /// The time of the log, and how much of it has passed.
    now: UnixNano,
    passed: Duration,
    seconds: VecDeque<Second>,
    tenants: BTreeMap<TenantId, Waiting>,
    /// Of all tenants.
    bytes: usize,
    /// One past the last record that is due, and one past the last that came.
    settled: Option<u64>,
    read: Option<u64>,
    memory: Memory,
    learned: Learned,
    tally: Tally,
}

/// How many traces a policy kept, or dropped.
pub type Tally = BTreeMap<(TenantId, PolicyId, Effect), u64>;
/// Of the tenants whose policies follow their traffic.
pub type Learned = BTreeMap<TenantId, Traffic>;

/// The records that came in one second.
#[derive(Debug)]
struct Second {
    number: u64,
    due: Duration,
    /// One past the last.
    end: u64,
    tenants: BTreeSet<TenantId>,
}

/// The traces of one tenant that wait.
#[derive(Debug, Default)]
struct Waiting {
    batches: VecDeque<Batch>,
    /// How many there were before the first of them.
    gone: usize,
    places: HashMap<TraceId, Place, RandomState>,
    bytes: usize,
}

/// The number of a batch, and of a trace in it.
type Place = (usize, usize);

/// Traces that began in one second, and the policies that were there then.
#[derive(Debug)]
struct Batch {
    second: u64,
    due: Duration,
    policies: Arc<Policies>,
    traces: Vec<Features>,
}

impl Window {
    /// Goes on from what an earlier run has [learned](Self::learned).
    #[must_use]
    pub fn new(settings: Settings, learned: Learned) -> Self {
        Self {
            settings,
            now: UnixNano::MIN,
            passed: Duration::ZERO,
            seconds: VecDeque::new(),
            tenants: BTreeMap::new(),
            bytes: 0,
            settled: None,
            read: None,
            memory: Memory::default(),
            learned,
            tally: Tally::new(),
        }
    }

    /// Takes in records of a tenant, whose spans are in `columns`. What is due when one came is decided without it. There are no
    /// policies if they have gone since the spans were sent.
    pub fn arrive(
        &mut self,
        tenant: &TenantId,
        policies: Option<&Arc<Policies>>,
        columns: &SpanColumns,
        records: &[Arrival],
    ) {
        // Traces that wait are probed for the policies that they began under.
        let batches = self
            .tenants
            .get(tenant)
            .into_iter()
            .flat_map(|waiting| &waiting.batches);
        let sets = batches.map(|batch| &batch.policies).chain(policies);
        let mut sets: Vec<Arc<Policies>> = sets.cloned().collect();
        sets.dedup_by(|one, other| Arc::ptr_eq(one, other));
        let probed: Vec<_> = sets
            .iter()
            .map(|set| (set, set.probes.over(columns)))
            .collect();
        for record in records {
            self.pass(record.received);
            let second = self.enter(tenant, record.offset);
            let waiting = self.tenants.entry(tenant.clone()).or_default();
            let before = waiting.bytes;
            for row in record.rows.clone() {
                let trace = columns.traces.id[columns.trace[row as usize] as usize];
                let place = match (waiting.places.get(&trace), policies) {
                    (Some(place), _) => *place,
                    _ if self.memory.renew(tenant, trace) => continue,
                    (None, Some(policies)) => waiting.begin(trace, second, policies),
                    (None, None) => {
                        self.memory.make(tenant, vec![(trace, Decision::UNTOUCHED)]);
                        continue;
                    }
                };
                waiting.add(place, &probed, row);
            }
            self.bytes += waiting.bytes - before;
            if let Some((_, probed)) = probed.last().filter(|(set, _)| set.watches_operations) {
                let known = &mut self.learned.entry(tenant.clone()).or_default().operations;
                record.rows.clone().for_each(|row| known.note(probed, row));
            }
            self.make_room();
        }
    }

    /// Counts a record to this second; returns its number, and when it is due.
    fn enter(&mut self, tenant: &TenantId, offset: u64) -> (u64, Duration) {
        let number = self.now.as_secs();
        let open = self.seconds.pop_back_if(|second| second.number == number);
        let due =
            self.passed + UnixNano::from_secs(number + 1).since(self.now) + self.settings.wait;
        let mut second = open.unwrap_or_else(|| Second {
            number,
            due: self
                .seconds
                .back()
                .map_or(due, |before| due.max(before.due)),
            end: offset,
            tenants: BTreeSet::new(),
        });
        second.end = offset + 1;
        second.tenants.insert(tenant.clone());
        let due = second.due;
        self.read = Some(second.end);
        self.seconds.push_back(second);
        (number, due)
    }

    /// It is so late now, by the clock that records are received by.
    pub fn pass(&mut self, now: UnixNano) {
        self.passed += now.since(self.now).min(LONGEST_SILENCE);
        // Records overtake each other by a little. More is a clock that was turned back, and nobody waits for that to catch up.
        if self.now.since(now) > self.settings.wait + LONGEST_SILENCE || now > self.now {
            self.now = now;
        }
        let passed = self.passed;
        while let Some(second) = self.seconds.pop_front_if(|second| second.due <= passed) {
            for tenant in &second.tenants {
                while self.decide(tenant, second.due) {}
            }
            self.settled = Some(second.end);
        }
    }

    fn make_room(&mut self) {
        while self.bytes > self.settings.most_bytes
            && let Some((largest, _)) = self.tenants.iter().max_by_key(|(_, waiting)| waiting.bytes)
            && self.decide(&largest.clone(), Duration::MAX)
        {}
    }

    /// Decides a tenant's oldest batch; false if none is due by then.
    fn decide(&mut self, tenant: &TenantId, by: Duration) -> bool {
        let Some(waiting) = self.tenants.get_mut(tenant) else {
            return false;
        };
        let before = waiting.bytes;
        let batch = waiting.take(by);
        self.bytes -= before - waiting.bytes;
        if waiting.batches.is_empty() {
            self.tenants.remove(tenant);
        }
        let Some(Batch {
            second,
            policies,
            traces,
            ..
        }) = batch
        else {
            return false;
        };
        let mut traffic = self.learned.remove(tenant).unwrap_or_default();
        let mut count = |(policy, effect)| {
            *self
                .tally
                .entry((tenant.clone(), policy, effect))
                .or_default() += 1
        };
        let decisions = policies.decide(&traces, second, &mut traffic, |at, opinion| match opinion
            .vote
        {
            _ if !opinion.is_shadow => {}
            Vote::Drop => count((opinion.policy, Effect::WouldDrop)),
            vote if vote.keeps(traces[at].randomness) => count((opinion.policy, Effect::WouldKeep)),
            Vote::Keep(_) | Vote::Pass => {}
        });
        decisions
            .iter()
            .filter_map(Decision::effect)
            .for_each(count);
        if policies.follow_traffic() {
            self.learned.insert(tenant.clone(), traffic);
        }
        let ids = traces.iter().map(|trace| trace.id);
        self.memory.make(tenant, ids.zip(decisions).collect());
        true
    }

    /// One past the last record of which every trace is decided; none before the first.
    #[must_use]
    pub fn settled(&self) -> Option<u64> {
        self.settled
    }

    /// What was decided since this was asked last. Write it down before anything is copied because of it.
    pub fn take_made(&mut self) -> Made {
        std::mem::take(&mut self.memory.made)
    }

    /// What policies did since this was asked last.
    pub fn take_tally(&mut self) -> Tally {
        std::mem::take(&mut self.tally)
    }

    /// What policies have learned, to be looked at, saved, or forgotten with its tenant.
    pub fn learned(&mut self) -> &mut Learned {
        &mut self.learned
    }

    /// What was decided about a tenant's traces, as long as that is remembered.
    #[must_use]
    pub fn decided(&self, tenant: &TenantId) -> Decided<'_> {
        self.memory.decided(tenant)
    }

    /// Whether a trace waits for its spans.
    #[must_use]
    pub fn is_waiting(&self, tenant: &TenantId, trace: TraceId) -> bool {
        let waiting = self.tenants.get(tenant);
        waiting.is_some_and(|waiting| waiting.places.contains_key(&trace))
    }

    /// Remembers what an earlier run decided.
    pub fn recall(
        &mut self,
        tenant: &TenantId,
        decisions: impl IntoIterator<Item = (TraceId, Decision)>,
    ) {
        self.memory.recall(tenant, decisions);
    }

    /// Forgets the older half of the decisions when the newer one is full or old, and no record waits that goes by them. `next` is where the
    /// next decision will be in their log; before what is returned, that log is of no use any more. Only when all that is settled was copied.
    pub fn forget(&mut self, now: UnixNano, next: u64) -> Option<u64> {
        let recent = &self.memory.recent;
        let most = self.settings.most_bytes / 2 / DECISION_BYTES;
        let is_old = now.apart(recent.since) >= self.settings.remembered;
        // While decisions are recalled, nobody knows which of them are still needed.
        let is_full = recent.count >= most && self.read.is_some();
        if !(is_old || is_full) || self.settled < recent.read {
            return None;
        }
        // One tenant's flood does not make the others forget.
        let spared = if is_old { 0 } else { most / 2 };
        self.memory.rotate((now, next, self.read), spared);
        Some(self.memory.earlier.from)
    }

    /// Traces that are not decided yet.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.tenants
            .values()
            .map(|waiting| waiting.places.len())
            .sum()
    }

    /// What they take.
    #[must_use]
    pub fn waiting_bytes(&self) -> usize {
        self.bytes
    }

    /// Decisions that are remembered.
    #[must_use]
    pub fn remembered(&self) -> usize {
        self.memory.recent.count + self.memory.earlier.count
    }
}

impl Waiting {
    fn begin(
        &mut self,
        trace: TraceId,
        (second, due): (u64, Duration),
        policies: &Arc<Policies>,
    ) -> Place {
        let open = self
            .batches
            .pop_back_if(|batch| batch.due == due && Arc::ptr_eq(&batch.policies, policies));
        let mut batch = open.unwrap_or_else(|| Batch {
            second,
            due,
            policies: Arc::clone(policies),
            traces: Vec::new(),
        });
        let place = (self.gone + self.batches.len(), batch.traces.len());
        let features = policies.probes.begin(trace);
        self.bytes += TRACE_BYTES + features.heap();
        batch.traces.push(features);
        self.batches.push_back(batch);
        self.places.insert(trace, place);
        place
    }

    fn add(&mut self, (batch, at): Place, probed: &[(&Arc<Policies>, Probed<'_>)], row: u32) {
        let batch = &mut self.batches[batch - self.gone];
        let probed = probed
            .iter()
            .find(|(set, _)| Arc::ptr_eq(set, &batch.policies));
        let (_, probed) = probed.expect("spans are probed for the policies of every batch");
        let trace = &mut batch.traces[at];
        let before = trace.heap();
        probed.add(trace, row);
        self.bytes += trace.heap() - before;
    }

    fn take(&mut self, by: Duration) -> Option<Batch> {
        let batch = self.batches.pop_front_if(|batch| batch.due <= by)?;
        self.gone += 1;
        for trace in &batch.traces {
            self.places.remove(&trace.id);
            self.bytes -= TRACE_BYTES + trace.heap();
        }
        Some(batch)
    }
}

#[cfg(test)]
mod tests;
