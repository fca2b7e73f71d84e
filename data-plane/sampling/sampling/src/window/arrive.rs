//! Processes arriving spans: adds them to their waiting traces, or decides on the traces immediately (ADR 53).

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_model::TenantId;
use takt_trace::SpanColumns;

use super::waiting::TracePosition;
use super::{ArrivalLogRecord, SamplingWindow};
use crate::features::BatchFeatureExtractor;
use crate::{DecisionTiming, SamplingDecision, TailPolicySet};

/// The policy sets that a tenant's arriving spans must be evaluated for. A waiting trace keeps the set that was current
/// when it began, so there can be several. The tenant's current set, if there is one, comes last.
#[derive(Debug)]
pub struct ActivePolicySets {
    tenant: TenantId,
    all: Vec<Arc<TailPolicySet>>,
    has_current: bool,
}

/// Records whose spans have been evaluated for each policy set in [`ActivePolicySets`].
#[expect(missing_debug_implementations, reason = "it is made of closures")]
pub struct EvaluatedRecords<'a> {
    sets: &'a ActivePolicySets,
    columns: &'a SpanColumns,
    records: &'a [ArrivalLogRecord],
    probed: Vec<(&'a Arc<TailPolicySet>, BatchFeatureExtractor<'a>)>,
}

impl ActivePolicySets {
    /// Evaluates the span conditions of all policy sets on `columns`. This can be slow, but needs no access to the
    /// sampling window. If `keep_going` returns false, the traces of these spans are kept without applying the
    /// policies.
    #[must_use]
    pub fn evaluate_records<'a>(
        &'a self,
        columns: &'a SpanColumns,
        records: &'a [ArrivalLogRecord],
        keep_going: &dyn Fn() -> bool,
    ) -> EvaluatedRecords<'a> {
        let bytes = records.iter().map(|record| record.bytes).sum();
        let probed = self.all.iter().map(|set| {
            (
                set,
                set.probes
                    .for_batch(columns, keep_going)
                    .with_request_bytes(bytes),
            )
        });
        EvaluatedRecords {
            sets: self,
            columns,
            records,
            probed: probed.collect(),
        }
    }
}

impl<'a> EvaluatedRecords<'a> {
    #[must_use]
    pub fn was_aborted(&self) -> bool {
        self.probed.iter().any(|(_, probed)| probed.was_aborted())
    }

    fn current_policy_set(&self) -> Option<&(&'a Arc<TailPolicySet>, BatchFeatureExtractor<'a>)> {
        self.probed.last().filter(|_| self.sets.has_current)
    }
}

impl SamplingWindow {
    /// Returns the policy sets for which a tenant's next spans must be evaluated: those of its waiting traces, and its
    /// current set `policies`. `policies` is `None` if the tenant no longer has any.
    #[must_use]
    pub fn policy_sets(
        &self,
        tenant: &TenantId,
        policies: Option<&Arc<TailPolicySet>>,
    ) -> ActivePolicySets {
        let waiting = self
            .tenants
            .get(tenant)
            .into_iter()
            .flat_map(super::WaitingTraces::policies);
        let mut all: Vec<_> = waiting.chain(policies).cloned().collect();
        all.dedup_by(|one, other| Arc::ptr_eq(one, other));
        ActivePolicySets {
            tenant: tenant.clone(),
            all,
            has_current: policies.is_some(),
        }
    }

    /// Adds records of the arrivals log to the window. Before each record, it decides on the traces whose waiting time
    /// ended before the record arrived. Returns the offsets of the records that have spans to
    /// [copy immediately](SamplingDecision::span_action_on_arrival).
    pub fn add_records(&mut self, spans: &EvaluatedRecords<'_>) -> Vec<u64> {
        let tenant = &spans.sets.tenant;
        let mut ahead = Vec::new();
        for record in spans.records {
            self.advance_to(record.received);
            let (has_early, decided) = self.add_record_spans(spans, record);
            self.record_late_root_delays(spans, &decided);
            let has_followers = self.handle_late_spans(spans, record.offset, &decided);
            if (has_early || has_followers) && record.offset >= self.resumed.ahead {
                ahead.push(record.offset);
            }
            if let Some((_, probed)) = spans
                .current_policy_set()
                .filter(|(set, _)| set.watches_operations)
            {
                let known = &mut self
                    .traffic_stats
                    .entry(tenant.clone())
                    .or_default()
                    .operations;
                record
                    .rows
                    .clone()
                    .for_each(|row| known.record(probed, row));
            }
            self.enforce_memory_limit();
        }
        ahead
    }

    /// Adds the spans of one record to their waiting traces.
    ///
    /// Returns whether any of these traces is kept before its waiting time ends. Also returns the late spans, whose
    /// traces were already decided, each as its index in the columns and its trace's decision.
    fn add_record_spans(
        &mut self,
        spans: &EvaluatedRecords<'_>,
        record: &ArrivalLogRecord,
    ) -> (bool, Vec<(u32, SamplingDecision)>) {
        let (tenant, columns) = (&spans.sets.tenant, spans.columns);
        let turn = self.assign_record_to_round(tenant, record.offset);
        let unjudged = SamplingDecision {
            held_until: self.skip_offset_fn()(false, turn),
            ..SamplingDecision::UNTOUCHED
        };
        let waiting = self.tenants.entry(tenant.clone()).or_default();
        let (before, first_new) = (waiting.bytes, waiting.end_position());
        let (mut touched, mut decided) = (Vec::new(), Vec::new());
        for row in record.rows.clone() {
            let trace = columns.traces.id[columns.trace[row as usize] as usize];
            let place = if let Some(place) = waiting.positions.get(&trace) {
                *place
            } else if let Some(decision) = self.cache.get_and_renew(tenant, trace) {
                match spans.current_policy_set() {
                    Some((policies, _)) if self.cache.take_uncounted_early_keep(tenant, trace) => {
                        let place = waiting.start_trace(trace, turn, policies);
                        waiting.get(place).2.is_decided = true;
                        place
                    }
                    _ => {
                        decided.push((row, decision));
                        continue;
                    }
                }
            } else if let Some((policies, _)) = spans.current_policy_set() {
                waiting.start_trace(trace, turn, policies)
            } else {
                self.cache.record(tenant, vec![(trace, unjudged)]);
                continue;
            };
            waiting.add_span(place, &spans.probed, row);
            touched.push(place);
        }
        self.bytes += waiting.bytes - before;
        touched.dedup();
        (
            self.make_early_keep_decisions(tenant, record.offset, touched, first_new),
            decided,
        )
    }

    /// Keeps each trace in `touched` immediately if no later span could change that outcome. `touched` has the traces
    /// with spans in the record at `offset`. Those from the position `first_new` on began in that record.
    ///
    /// Returns whether any trace in `touched` has been kept early, by this call or a previous one.
    fn make_early_keep_decisions(
        &mut self,
        tenant: &TenantId,
        offset: u64,
        touched: Vec<TracePosition>,
        first_new: TracePosition,
    ) -> bool {
        let (mut has_early, mut made, passed_over) = (false, Vec::new(), self.skip_offset_fn());
        let Some(waiting) = self.tenants.get_mut(tenant) else {
            return false;
        };
        for place in touched {
            let (policies, turn, trace) = waiting.get(place);
            if !trace.is_decided
                && let Some(decision) = policies.early_keep_decision(trace, turn.second)
            {
                // A trace that began in this record has no earlier spans that still wait.
                let from = if place < first_new { offset } else { 0 };
                let early = SamplingDecision {
                    from: from.max(self.resumed.ahead),
                    held_until: passed_over(trace.root_wait.is_some(), turn),
                    ..decision
                };
                made.push((trace.id, early));
                trace.is_decided = true;
            }
            has_early |= trace.is_decided;
        }
        self.cache.record(tenant, made);
        has_early
    }

    fn record_late_root_delays(
        &mut self,
        spans: &EvaluatedRecords<'_>,
        late: &[(u32, SamplingDecision)],
    ) {
        let (columns, longest) = (spans.columns, self.settings.max_wait.as_secs());
        let rows = late.iter().map(|(row, _)| *row as usize);
        for row in rows.filter(|row| columns.parent_id[*row].is_zero()) {
            if let Some(traffic) = self.traffic_stats.get_mut(&spans.sets.tenant) {
                let trace = columns.traces.id[columns.trace[row] as usize];
                let before = traffic.state_version();
                traffic
                    .waits
                    .learn_from_late_root(trace, self.now.as_secs(), longest);
                // Statistics are saved with the next decisions. An idle tenant has none, so add an empty list.
                if traffic.state_version() != before {
                    self.cache
                        .unpersisted
                        .entry(spans.sets.tenant.clone())
                        .or_default();
                }
            }
        }
    }

    /// Handles the spans in `decided`, which arrived after the decision on their traces. Returns whether any of them must
    /// be copied immediately.
    fn handle_late_spans(
        &mut self,
        spans: &EvaluatedRecords<'_>,
        offset: u64,
        decided: &[(u32, SamplingDecision)],
    ) -> bool {
        let (tenant, columns) = (&spans.sets.tenant, spans.columns);
        let mut goes_ahead = decided
            .iter()
            .any(|(_, decision)| decision.copies_spans_on_arrival(offset));
        let Some((policies, probed)) = spans.current_policy_set() else {
            return goes_ahead;
        };
        let mut late = BTreeMap::new();
        for (row, decision) in decided
            .iter()
            .filter(|(_, decision)| decision.may_change_at(offset))
        {
            let id = columns.traces.id[columns.trace[*row as usize] as usize];
            let (trace, _) = late
                .entry(id)
                .or_insert_with(|| (policies.probes.empty_trace_features(id), *decision));
            probed.add_span_to_trace(trace, *row);
        }
        for (id, (trace, before)) in late {
            let second = self.now.as_secs();
            if let Some(by) = policies.policy_keeping_late_spans(&trace, second, before.vetoed_by())
            {
                let mut decision = self.keep_further_spans(tenant, before, offset);
                if !decision.is_kept {
                    (decision.by, decision.version) = (Some(by), policies.version);
                }
                self.cache.record(tenant, vec![(id, decision)]);
                goes_ahead = true;
            }
        }
        goes_ahead
    }

    /// Returns the decision that replaces `before`, because a policy always keeps the trace's spans at `offset`.
    ///
    /// These and all further spans are kept with the weight one, whether the trace was kept by chance or dropped. The
    /// earlier spans of a dropped trace are restored, unless too many of the tenant's traces wait for that.
    fn keep_further_spans(
        &mut self,
        tenant: &TenantId,
        before: SamplingDecision,
        offset: u64,
    ) -> SamplingDecision {
        let needs_restore = !before.is_kept && self.cache.try_admit_pending_restore(tenant);
        SamplingDecision {
            timing: match needs_restore {
                true => DecisionTiming::Restoring,
                false => DecisionTiming::Restored,
            },
            is_user_restore: false,
            // Before a restart, other policies may have let the sampler copy these spans already.
            from: offset.max(self.resumed.ahead).max(self.resumed.due),
            ..before
        }
    }
}
