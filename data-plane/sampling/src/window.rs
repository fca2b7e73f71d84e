//! A log of arriving spans, as far as it waits for decisions.
//!
//! ```text
//!          read once: what policies ask          read again: what is kept is copied
//!  log: ───────────────┬───── records that wait ─────┬──────────────────────►
//!                  `settled`                     `arrive`
//! ```
//! The records of one second are due together, a set time after its end, and so are the traces that began in them: then all traces in
//! these records are decided, but for those that are [held](hold), and each can be copied or passed over.

mod arrive;
mod hold;
mod memory;
mod waiting;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use takt_model::{TenantId, TraceId, UnixNano};
use takt_policy::sampling::{PolicyId, Vote};

use crate::features::Features;
use crate::{Copied, Decision, Effect, OfPolicy, Timing, Traffic};
pub use arrive::{Sets, Spans};
use memory::Memory;
pub use memory::{Decided, Made};
use waiting::{Batch, Place, Waiting};

/// Between two records no more time passes than this: the time in which nobody listened is no time that a trace has
/// waited. Whoever listens and hears nothing says so more often, by [`Window::pass`].
const LONGEST_SILENCE: Duration = Duration::from_secs(1);
/// So many revived traces of a tenant are brought back before other tenants have their turn.
const REVIVED_AT_ONCE: usize = 2000;
/// What a trace takes that waits, and what a decision does. Hash tables may be half empty.
const TRACE_BYTES: usize = size_of::<Features>() + 2 * size_of::<(TraceId, Place)>();
const DECISION_BYTES: usize = 2 * size_of::<(TraceId, Decision)>();

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// How long a trace waits for its spans, at least; up to a second more.
    pub wait: Duration,
    /// How long it waits at most where its root is known to come later.
    pub longest_wait: Duration,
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
    /// Its length. Budgets count what stands around spans, as bills do.
    pub bytes: u64,
}

/// Where an earlier run has left the log. Each is one past a record.
#[derive(Debug, Clone, Copy, Default)]
pub struct Resumed {
    /// It has copied what goes ahead of the records before this. No more of them does, whatever the policies are now.
    pub ahead: u64,
    /// It has copied those before this when they were due, but for the traces that it held.
    pub due: u64,
    /// It has read no further than this.
    pub end: u64,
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
    resumed: Resumed,
    /// Traces that began before this record are not held, and so many were since somebody asked.
    hurried: u64,
    held: u64,
    memory: Memory,
    learned: Learned,
    tally: Tally,
}

/// How many traces a policy kept, or dropped.
pub type Tally = BTreeMap<(TenantId, PolicyId, Effect), u64>;
/// Of the tenants who sample.
pub type Learned = BTreeMap<TenantId, Traffic>;

/// The records that came in one second.
#[derive(Debug)]
struct Second {
    turn: Turn,
    /// One past the last.
    end: u64,
    tenants: BTreeSet<TenantId>,
}

/// When traces are decided.
#[derive(Debug, Clone, Copy)]
struct Turn {
    /// Since the Unix epoch.
    second: u64,
    due: Duration,
    /// The first record of that second.
    from: u64,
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
            resumed: Resumed::default(),
            hurried: 0,
            held: 0,
            memory: Memory::default(),
            learned,
            tally: Tally::new(),
        }
    }

    /// Goes on where an earlier run has left off.
    #[must_use]
    pub fn resuming(self, resumed: Resumed) -> Self {
        Self { resumed, ..self }
    }

    /// Counts a record to this second.
    fn enter(&mut self, tenant: &TenantId, offset: u64) -> Turn {
        let number = self.now.as_secs();
        let open = self.seconds.pop_back_if(|it| it.turn.second == number);
        let due =
            self.passed + UnixNano::from_secs(number + 1).since(self.now) + self.settings.wait;
        let mut second = open.unwrap_or_else(|| Second {
            turn: Turn {
                second: number,
                due: self.seconds.back().map_or(due, |it| due.max(it.turn.due)),
                from: offset,
            },
            end: offset,
            tenants: BTreeSet::new(),
        });
        second.end = offset + 1;
        second.tenants.insert(tenant.clone());
        let turn = second.turn;
        self.read = Some(second.end);
        self.seconds.push_back(second);
        turn
    }

    /// It is so late now, by the clock that records are received by.
    pub fn pass(&mut self, now: UnixNano) {
        self.passed += now.since(self.now).min(LONGEST_SILENCE);
        // Records overtake each other by a little. More is a clock that was turned back, and nobody waits for that to catch up.
        if self.now.since(now) > self.settings.wait + LONGEST_SILENCE || now > self.now {
            self.now = now;
        }
        let passed = self.passed;
        while let Some(second) = self.seconds.pop_front_if(|it| it.turn.due <= passed) {
            for tenant in &second.tenants {
                while let Some(mut batch) = self.take(tenant, second.turn.due) {
                    self.hold(tenant, &mut batch);
                    self.decide(tenant, &batch);
                }
            }
            self.settled = Some(second.end);
        }
    }

    fn make_room(&mut self) {
        while self.bytes > self.settings.most_bytes
            && let Some((largest, _)) = self.tenants.iter().max_by_key(|(_, waiting)| waiting.bytes)
            && let largest = largest.clone()
            && let Some(batch) = self.take(&largest, Duration::MAX)
        {
            self.decide(&largest, &batch);
        }
    }

    /// A tenant's oldest batch, if it is due by then.
    fn take(&mut self, tenant: &TenantId, by: Duration) -> Option<Batch> {
        let waiting = self.tenants.get_mut(tenant)?;
        let before = waiting.bytes;
        let batch = waiting.take(by);
        self.bytes -= before - waiting.bytes;
        if waiting.batches.is_empty() {
            self.tenants.remove(tenant);
        }
        batch
    }

    fn decide(&mut self, tenant: &TenantId, batch: &Batch) {
        if batch.traces.is_empty() {
            return;
        }
        self.watch_roots(tenant, batch);
        let passed_over = self.passed_over();
        let traffic = self.learned.entry(tenant.clone()).or_default();
        let mut counts = BTreeMap::<_, u64>::new();
        let mut count = |effect| *counts.entry(effect).or_default() += 1;
        let decisions =
            batch
                .policies
                .decide(
                    &batch.traces,
                    batch.turn.second,
                    traffic,
                    |at, opinion| match opinion.vote {
                        _ if !opinion.is_shadow => {}
                        Vote::Drop => count((opinion.policy, Effect::WouldDrop)),
                        vote if vote.keeps(batch.traces[at].randomness) => {
                            count((opinion.policy, Effect::WouldKeep))
                        }
                        Vote::Keep(_) | Vote::Pass => {}
                    },
                );
        let (day, from) = (traffic.days.of(batch.turn.second), self.read.unwrap_or(0));
        let mut made = Vec::with_capacity(decisions.len());
        for (trace, decision) in batch.traces.iter().zip(decisions) {
            let early = trace
                .is_decided
                .then(|| self.memory.renew(tenant, trace.id))
                .flatten();
            let held_until = passed_over(trace.held.is_some(), batch.turn);
            // An early one is written a second time: that tells the next run that policies have learned from its trace.
            let stands = early.unwrap_or(Decision {
                from,
                held_until,
                ..decision
            });
            made.push((trace.id, stands));
            stands.effect().into_iter().for_each(&mut count);
            day.traces += 1;
            day.kept += u64::from(decision.is_kept);
        }
        self.memory.make(tenant, made);
        for ((policy, effect), traces) in counts {
            *self
                .tally
                .entry((tenant.clone(), policy, effect))
                .or_default() += traces;
            day.add(OfPolicy {
                id: policy.0,
                effect,
                traces,
            });
        }
    }

    /// The traces that were revived, and whose earlier spans are all copied and not brought back yet.
    #[must_use]
    pub fn reviving(&self, copied: Copied) -> Made {
        let all = self.memory.reviving.iter().map(|(tenant, traces)| {
            let ready = traces
                .iter()
                .filter(|(_, decision)| decision.is_copied(copied))
                .take(REVIVED_AT_ONCE);
            (
                tenant.clone(),
                ready.map(|(trace, decision)| (*trace, *decision)).collect(),
            )
        });
        all.collect()
    }

    /// Somebody has brought a dropped trace back: the spans that still come of it are to follow.
    pub fn restored(&mut self, tenant: &TenantId, trace: TraceId) {
        if let Some(dropped) = self.decided(tenant).of(trace)
            && dropped.may_revive(u64::MAX)
            && self.memory.admit_revival(tenant)
        {
            let from = self.resumed.ahead.max(self.read.unwrap_or(0));
            let restored = Decision {
                timing: Timing::Reviving,
                is_asked_for: true,
                from,
                ..dropped
            };
            self.memory.make(tenant, vec![(trace, restored)]);
        }
    }

    /// Their earlier spans are brought back.
    pub fn revived(&mut self, tenant: &TenantId, traces: &[(TraceId, Decision)]) {
        let timing = Timing::Revived;
        let done = traces.iter().map(|(trace, decision)| {
            (
                *trace,
                Decision {
                    timing,
                    ..*decision
                },
            )
        });
        self.memory.make(tenant, done.collect());
    }

    /// How many traces are still to be brought back, and how many stayed dropped since this was asked last because there were too many.
    pub fn take_revivals(&mut self) -> (usize, u64) {
        (
            self.memory.reviving.values().map(BTreeMap::len).sum(),
            std::mem::take(&mut self.memory.not_revived),
        )
    }

    /// One past the last record of which every trace is decided or held; none before the first.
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
    pub fn recall(&mut self, tenant: &TenantId, decisions: &[(TraceId, Decision)]) {
        self.memory.recall(tenant, decisions);
    }

    /// Forgets the older half of the decisions when the newer one is full or old, and no record waits that goes by them. `next` is where the
    /// next decision will be in their log; before what is returned, that log is of no use any more. Only when all that is [released](Self::released) was copied.
    pub fn forget(&mut self, now: UnixNano, next: u64) -> Option<u64> {
        let recent = &self.memory.recent;
        let most = self.most_decisions();
        let is_old = now.apart(recent.since) >= self.settings.remembered;
        // While decisions are recalled, nobody knows which of them are still needed.
        let is_full = recent.count >= most && self.read.is_some();
        if !(is_old || is_full) || self.released() < recent.read {
            return None;
        }
        // One tenant's flood does not make the others forget.
        let spared = if is_old { 0 } else { most / 2 };
        self.memory.rotate((now, next, self.read), spared);
        Some(self.memory.earlier.from)
    }

    /// Of one generation.
    fn most_decisions(&self) -> usize {
        self.settings.most_bytes / 2 / DECISION_BYTES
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

#[cfg(test)]
mod tests;
