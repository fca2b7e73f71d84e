//! The sampling window: the part of the arrivals log (the journal topic of unsampled spans) that waits for decisions.
//!
//! ```text
//!       read again: copy kept spans     read once: evaluate policies
//!  log: ───────────────┬───── records that wait ─────┬──────────────────────►
//!                 `due_offset`                  `add_records`
//! ```
//! The records of one second become *due* together, a fixed time after that second ends. The window then decides on all
//! traces that began in those records, so that each span can be copied or skipped. The exception is a trace that is
//! *held*: it keeps waiting for its root span.

mod arrive;
mod decision_cache;
mod root_wait;
mod waiting;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use takt_model::{TenantId, TraceId, UnixNano};
use takt_policy::sampling::{PolicyId, SamplingVote};

use crate::features::TraceFeatures;
use crate::{
    DecisionCounts, DecisionTiming, PolicyEffect, PolicyEffectCount, SamplingDecision,
    SpanCopyOffsets, TrafficStats,
};
pub use arrive::{ActivePolicySets, EvaluatedRecords};
use decision_cache::SamplingDecisionCache;
pub use decision_cache::{DecisionsByTenant, TenantSamplingDecisions};
use waiting::{TracePosition, WaitingTraceBatch, WaitingTraces};

/// Maximum time that one call of [`SamplingWindow::advance_to`] adds to the waiting time of traces.
///
/// The limit keeps an outage, during which no spans could arrive, from counting as waiting time. A sampler without
/// traffic must therefore call `advance_to` at least this often.
const MAX_TIME_STEP: Duration = Duration::from_secs(1);
/// Maximum number of traces that are restored for one tenant before other tenants get their turn.
const RESTORE_BATCH_TRACES: usize = 2000;
/// Estimated bytes of memory per waiting trace, without its heap allocations. The factor 2, here and in
/// `DECISION_BYTES`, allows for hash tables that are half empty.
const TRACE_BYTES: usize = size_of::<TraceFeatures>() + 2 * size_of::<(TraceId, TracePosition)>();
const DECISION_BYTES: usize = 2 * size_of::<(TraceId, SamplingDecision)>();

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Minimum time that a trace waits for its spans. The actual wait is up to a second longer.
    pub wait: Duration,
    /// Maximum time that a trace waits if its root is expected to arrive late.
    pub max_wait: Duration,
    /// Memory limit for waiting traces. Above the limit, the window picks the tenant that uses the most memory, and
    /// decides on its oldest traces early. Remembered decisions have a separate limit of the same size.
    pub max_bytes: usize,
    /// Minimum time for which a decision is remembered for late spans, if memory allows.
    pub decision_ttl: Duration,
}

/// One ingested request in the arrivals log, the journal topic of spans that await a sampling decision.
#[derive(Debug, Clone)]
pub struct ArrivalLogRecord {
    /// The record's offset. Offsets must ascend.
    pub offset: u64,
    pub received: UnixNano,
    /// The indexes of the record's spans in the `SpanColumns` that the record was decoded into.
    pub rows: Range<u32>,
    /// The record's size in bytes. Sampling budgets count the whole request and not only its spans, as billing does.
    pub bytes: u64,
}

/// The positions in the arrivals log that the sampler reached before it restarted. All offsets are exclusive.
#[derive(Debug, Clone, Copy, Default)]
pub struct ResumeOffsets {
    /// The offset up to which the sampler had copied spans on arrival, without waiting. After the restart, it copies no
    /// more spans on arrival from the records before this offset, even if the policies have changed.
    pub ahead: u64,
    /// The offset up to which the sampler had copied the records whose waiting time had ended, except for the spans of
    /// traces that still waited for their root span.
    pub due: u64,
    /// An upper limit for the offset up to which the sampler had read the log.
    pub end: u64,
}

/// The state of one sampler: the traces that wait for a decision, and the recent decisions.
#[derive(Debug)]
pub struct SamplingWindow {
    settings: Settings,
    /// The current time, according to the clock that timestamps the log's records.
    now: UnixNano,
    elapsed: Duration,
    seconds: VecDeque<OneSecondOfRecords>,
    tenants: BTreeMap<TenantId, WaitingTraces>,
    /// Memory used by the waiting traces of all tenants.
    bytes: usize,
    /// The offset after the last record whose waiting time has ended.
    due_offset: Option<u64>,
    read: Option<u64>,
    resumed: ResumeOffsets,
    /// Traces that began before this offset get no extra wait for their root span.
    no_hold_before: u64,
    held: u64,
    cache: SamplingDecisionCache,
    traffic_stats: TrafficStatsByTenant,
    tally: PolicyEffectCounts,
    counts: DecisionCounts,
    issues: BTreeSet<(SamplingIssue, TenantId)>,
}

/// A reason why a tenant's policies do not keep the traces that they should.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SamplingIssue {
    /// A condition reads a value of which it sees only the start.
    LongValues,
    /// A rule tracks as many groups, operations or call patterns as it can.
    TooManyGroups,
}

/// The number of traces by tenant, policy and effect.
pub type PolicyEffectCounts = BTreeMap<(TenantId, PolicyId, PolicyEffect), u64>;
/// The traffic statistics of each tenant that uses tail sampling.
pub type TrafficStatsByTenant = BTreeMap<TenantId, TrafficStats>;

/// The records that arrived in one second.
#[derive(Debug)]
struct OneSecondOfRecords {
    turn: SamplingRound,
    /// The offset after the second's last record.
    end: u64,
    tenants: BTreeSet<TenantId>,
}

/// One second of the arrivals log. The traces whose first span arrived in that second are decided together, when the
/// window's `elapsed` time reaches `due`.
#[derive(Debug, Clone, Copy)]
struct SamplingRound {
    /// Seconds since the Unix epoch.
    second: u64,
    due: Duration,
    /// The offset of the second's first record.
    from: u64,
}

impl SamplingWindow {
    /// Creates an empty window. `traffic_stats` has the [statistics](Self::traffic_stats_mut) that were saved before
    /// the sampler restarted, if any.
    #[must_use]
    pub fn new(settings: Settings, traffic_stats: TrafficStatsByTenant) -> Self {
        Self {
            settings,
            now: UnixNano::MIN,
            elapsed: Duration::ZERO,
            seconds: VecDeque::new(),
            tenants: BTreeMap::new(),
            bytes: 0,
            due_offset: None,
            read: None,
            resumed: ResumeOffsets::default(),
            no_hold_before: 0,
            held: 0,
            cache: SamplingDecisionCache::default(),
            traffic_stats,
            tally: PolicyEffectCounts::new(),
            counts: DecisionCounts::default(),
            issues: BTreeSet::new(),
        }
    }

    /// Sets the log offsets that the sampler had reached before it restarted.
    #[must_use]
    pub fn with_resume_offsets(self, resumed: ResumeOffsets) -> Self {
        Self { resumed, ..self }
    }

    /// Adds the record at `offset` to the records of the current second. Returns that second's [`SamplingRound`], which
    /// says when new traces in the record will be decided.
    fn assign_record_to_round(&mut self, tenant: &TenantId, offset: u64) -> SamplingRound {
        let number = self.now.as_secs();
        let open = self.seconds.pop_back_if(|it| it.turn.second == number);
        let due =
            self.elapsed + UnixNano::from_secs(number + 1).since(self.now) + self.settings.wait;
        let mut second = open.unwrap_or_else(|| OneSecondOfRecords {
            turn: SamplingRound {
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

    /// Advances the time and decides on the traces that are due. `now` must come from the clock that timestamps the
    /// records.
    pub fn advance_to(&mut self, now: UnixNano) {
        self.elapsed += now.since(self.now).min(MAX_TIME_STEP);
        // Records can be slightly out of order. A larger step back means that the clock was reset, so follow it instead
        // of waiting for it to catch up.
        if self.now.since(now) > self.settings.wait + MAX_TIME_STEP || now > self.now {
            self.now = now;
        }
        let passed = self.elapsed;
        while let Some(second) = self.seconds.pop_front_if(|it| it.turn.due <= passed) {
            for tenant in &second.tenants {
                while let Some(mut batch) = self.take_due_batch(tenant, second.turn.due) {
                    self.postpone_rootless_traces(tenant, &mut batch);
                    self.decide(tenant, &batch);
                }
            }
            self.due_offset = Some(second.end);
        }
    }

    fn enforce_memory_limit(&mut self) {
        while self.bytes > self.settings.max_bytes
            && let Some((largest, _)) = self.tenants.iter().max_by_key(|(_, waiting)| waiting.bytes)
            && let largest = largest.clone()
            && let Some(batch) = self.take_due_batch(&largest, Duration::MAX)
        {
            self.decide(&largest, &batch);
        }
    }

    /// Removes and returns a tenant's oldest batch of waiting traces, if its waiting time ends at or before `by`. `by`
    /// is measured like `self.elapsed`.
    fn take_due_batch(&mut self, tenant: &TenantId, by: Duration) -> Option<WaitingTraceBatch> {
        let waiting = self.tenants.get_mut(tenant)?;
        let before = waiting.bytes;
        let batch = waiting.take_due_batch(by);
        self.bytes -= before - waiting.bytes;
        if waiting.batches.is_empty() {
            self.tenants.remove(tenant);
        }
        batch
    }

    fn decide(&mut self, tenant: &TenantId, batch: &WaitingTraceBatch) {
        if batch.traces.is_empty() {
            return;
        }
        self.update_root_wait_times(tenant, batch);
        let passed_over = self.skip_offset_fn();
        let traffic = self.traffic_stats.entry(tenant.clone()).or_default();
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
                        SamplingVote::Drop => count((opinion.policy, PolicyEffect::WouldDrop)),
                        vote if vote.keeps_trace(batch.traces[at].randomness.value) => {
                            count((opinion.policy, PolicyEffect::WouldKeep))
                        }
                        SamplingVote::Keep(_) | SamplingVote::Pass => {}
                    },
                );
        let (day, from) = (
            self.counts.day_mut(tenant, batch.turn.second),
            self.read.unwrap_or(0),
        );
        let mut made = Vec::with_capacity(decisions.len());
        for (trace, decision) in batch.traces.iter().zip(decisions) {
            let early = trace
                .is_decided
                .then(|| self.cache.get_and_renew(tenant, trace.id))
                .flatten();
            let held_until = passed_over(trace.root_wait.is_some(), batch.turn);
            // Write an early decision a second time. This tells the next run that adaptive rules have counted the
            // trace.
            let stands = early.unwrap_or(SamplingDecision {
                from,
                held_until,
                ..decision
            });
            made.push((trace.id, stands));
            stands.policy_effect().into_iter().for_each(&mut count);
            day.traces += 1;
            day.kept += u64::from(decision.is_kept);
        }
        if std::mem::take(&mut traffic.has_full_rule) {
            self.issues
                .insert((SamplingIssue::TooManyGroups, tenant.clone()));
        }
        self.cache.record(tenant, made);
        for ((policy, effect), traces) in counts {
            *self
                .tally
                .entry((tenant.clone(), policy, effect))
                .or_default() += traces;
            day.add(PolicyEffectCount {
                id: policy.0,
                effect,
                traces,
            });
        }
    }

    /// Returns the dropped traces that can be restored now, up to a limit per tenant. A trace can be restored once the
    /// sampler has copied all of its earlier spans out of the arrivals log.
    #[must_use]
    pub fn pending_restores(&self, copied: SpanCopyOffsets) -> DecisionsByTenant {
        let all = self.cache.pending_restores.iter().map(|(tenant, traces)| {
            let ready = traces
                .iter()
                .filter(|(_, decision)| decision.are_earlier_spans_copied(copied))
                .take(RESTORE_BATCH_TRACES);
            (
                tenant.clone(),
                ready.map(|(trace, decision)| (*trace, *decision)).collect(),
            )
        });
        all.collect()
    }

    /// Records that a user has restored a dropped trace, so that its later spans are kept too.
    pub fn record_user_restore(&mut self, tenant: &TenantId, trace: TraceId) {
        if let Some(dropped) = self.decisions(tenant).get(trace)
            && !dropped.is_kept
            && dropped.timing == DecisionTiming::Due
            && self.cache.try_admit_pending_restore(tenant)
        {
            let from = self.resumed.ahead.max(self.read.unwrap_or(0));
            let restored = SamplingDecision {
                timing: DecisionTiming::Restoring,
                is_user_restore: true,
                from,
                ..dropped
            };
            self.cache.record(tenant, vec![(trace, restored)]);
        }
    }

    /// Records that the earlier spans of `traces` have been restored. Skips a trace whose decision a late span has
    /// changed in the meantime.
    pub fn mark_restored(&mut self, tenant: &TenantId, traces: &[(TraceId, SamplingDecision)]) {
        let (current, timing) = (self.decisions(tenant), DecisionTiming::Restored);
        let done = traces
            .iter()
            .filter(|(trace, decision)| current.get(*trace) == Some(*decision))
            .map(|&(trace, decision)| (trace, SamplingDecision { timing, ..decision }))
            .collect();
        self.cache.record(tenant, done);
    }

    /// Returns the numbers of pending and of rejected restores. A restore is rejected if its tenant has too many
    /// pending ones. The count of rejections covers the time since the last call.
    pub fn take_restore_counts(&mut self) -> (usize, u64) {
        (
            self.cache
                .pending_restores
                .values()
                .map(BTreeMap::len)
                .sum(),
            std::mem::take(&mut self.cache.rejected_restores),
        )
    }

    /// Returns the offset after the last record whose waiting time has ended, or `None` if there is no such record yet.
    /// Each trace that began before this offset is decided, or waits only for its root span.
    #[must_use]
    pub fn due_records_end_offset(&self) -> Option<u64> {
        self.due_offset
    }

    /// Returns the sampling decisions made since the last call. The caller must persist each decision before copying
    /// spans according to it.
    pub fn take_new_decisions(&mut self) -> DecisionsByTenant {
        std::mem::take(&mut self.cache.unpersisted)
    }

    /// Returns how many traces each policy has kept or dropped (or would have) since the last call.
    pub fn take_effect_counts(&mut self) -> PolicyEffectCounts {
        std::mem::take(&mut self.tally)
    }

    /// Moves the counts that an earlier release saved in the traffic statistics to this window's counts.
    pub fn import_earlier_counts(&mut self) {
        for (tenant, traffic) in &mut self.traffic_stats {
            let saved_at = traffic.last_decided_second();
            for day in traffic.days.drain(..).filter(|day| day.traces > 0) {
                self.counts.import(tenant, day, saved_at);
            }
        }
    }

    /// Returns the daily counts of the decisions that this window has made.
    pub fn counts_mut(&mut self) -> &mut DecisionCounts {
        &mut self.counts
    }

    pub fn record_issue(&mut self, issue: SamplingIssue, tenant: &TenantId) {
        self.issues.insert((issue, tenant.clone()));
    }

    /// Returns the issues that were found since the last call.
    pub fn take_issues(&mut self) -> BTreeSet<(SamplingIssue, TenantId)> {
        std::mem::take(&mut self.issues)
    }

    /// Returns the traffic statistics, so that the caller can read them, save them or remove a tenant.
    pub fn traffic_stats_mut(&mut self) -> &mut TrafficStatsByTenant {
        &mut self.traffic_stats
    }

    /// Returns the remembered decisions of a tenant.
    #[must_use]
    pub fn decisions(&self, tenant: &TenantId) -> TenantSamplingDecisions<'_> {
        self.cache.for_tenant(tenant)
    }

    /// Returns whether a trace is still waiting for more spans.
    #[must_use]
    pub fn is_waiting(&self, tenant: &TenantId, trace: TraceId) -> bool {
        let waiting = self.tenants.get(tenant);
        waiting.is_some_and(|waiting| waiting.positions.contains_key(&trace))
    }

    /// Loads decisions that were persisted before the sampler restarted.
    pub fn load_decisions(&mut self, tenant: &TenantId, decisions: &[(TraceId, SamplingDecision)]) {
        self.cache.load(tenant, decisions);
    }

    /// Returns whether the records from the offset `copied` on may need the older of the two
    /// generations in which decisions are cached.
    #[must_use]
    pub fn needs_older_decisions(&self, copied: u64) -> bool {
        Some(copied) < self.cache.recent.read
    }

    /// Discards the older of the two generations in which decisions are cached, and starts a new one. Does so only if
    /// the newer generation is full or older than `decision_ttl`, and no waiting record needs the older generation.
    ///
    /// Do not call it while the uncopied records [need the older generation](Self::needs_older_decisions).
    ///
    /// `next` is the offset at which the next decision will be written to the log of decisions. Returns the offset
    /// before which that log is no longer needed, or `None` if nothing was discarded.
    pub fn rotate_decision_cache(&mut self, now: UnixNano, next: u64) -> Option<u64> {
        let recent = &self.cache.recent;
        let max = self.max_decisions_per_generation();
        let is_old = now.abs_diff(recent.since) >= self.settings.decision_ttl;
        // While decisions are being loaded, it is not yet known which of them are still needed.
        let is_full = recent.count >= max && self.read.is_some();
        if !(is_old || is_full) || self.fully_decided_offset() < recent.read {
            return None;
        }
        // Spare the tenants with few decisions, so that one tenant's burst does not evict them.
        let spared = if is_old { 0 } else { max / 2 };
        self.cache.rotate((now, next, self.read), spared);
        Some(self.cache.earlier.from)
    }

    /// Returns the number of decisions at which the newer half (generation) of the decision cache counts as full.
    fn max_decisions_per_generation(&self) -> usize {
        self.settings.max_bytes / 2 / DECISION_BYTES
    }

    /// Returns the number of waiting traces.
    #[must_use]
    pub fn waiting_trace_count(&self) -> usize {
        self.tenants
            .values()
            .map(|waiting| waiting.positions.len())
            .sum()
    }

    /// Returns the estimated memory of the waiting traces.
    #[must_use]
    pub fn waiting_bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the number of remembered decisions.
    #[must_use]
    pub fn decision_count(&self) -> usize {
        self.cache.recent.count + self.cache.earlier.count
    }
}

#[cfg(test)]
mod tests;
