//! Evaluates one rule group: runs its queries, applies the results to the rules, and queues alerts and samples.

use std::sync::Arc;

use takt_kit::Tasks;
use takt_model::rules::{Rule, RuleGroup, RuleKind};
use takt_model::{TenantId, TimeRange, UnixNano};
use tokio::time::{Instant, timeout};

use crate::alert::{AlertNotification, ResendPolicy};
use crate::deliver::{Deliveries, QueueFull};
use crate::evaluator::{InstantSample, QueryEvaluator};
use crate::group::{
    EvaluationTimes, PreparedResult, RemovedRuleOutput, RuleEvaluationError, RuleGroupState,
    RuleHealth, RuleStatus,
};
use crate::query_permits::{QueryPermit, QueryPermits};
use crate::record::RecordedSample;
use crate::ruler::RulerDeps;
use crate::schedule::GroupSchedule;
use crate::settings::Settings;
use crate::state_store::{GroupUpdate, RuleGroupKey};

/// An alert notification stays valid for at least this many times the period at which it is resent, so that the alert
/// does not expire in Alertmanager when a resend is lost.
const VALID_RESEND_PERIODS: u32 = 4;

/// The settings, dependencies and delivery queues that all evaluations share.
#[derive(Debug)]
pub(crate) struct EvaluationContext<E> {
    pub(crate) settings: Settings,
    pub(crate) deps: RulerDeps<E>,
    pub(crate) deliveries: Deliveries,
    pub(crate) query_permits: QueryPermits,
}

impl<E: QueryEvaluator> EvaluationContext<E> {
    pub(crate) fn new(
        settings: Settings,
        deps: RulerDeps<E>,
        tasks: &Tasks,
    ) -> Result<Self, reqwest::Error> {
        let queues = &deps.metrics.queues;
        let deliveries =
            Deliveries::spawn(&settings, queues, &deps.problems, &deps.send_gate, tasks)?;
        Ok(Self {
            deliveries,
            query_permits: QueryPermits::new(settings.concurrency),
            settings,
            deps,
        })
    }

    pub(crate) fn now(&self) -> UnixNano {
        self.deps.clock.now()
    }

    pub(crate) fn resend_policy(&self, timing: GroupSchedule) -> ResendPolicy {
        let resend_after = self.settings.resend_delay;
        let period = resend_after.max(timing.interval);
        ResendPolicy {
            resend_after,
            valid_for: (period * VALID_RESEND_PERIODS).max(period + self.settings.max_failover),
        }
    }

    /// Evaluates the rules of the group `key` in order, for the scheduled time `at`. The caller must not change the
    /// group's definition until this method returns.
    pub(crate) async fn evaluate_group(
        &self,
        key: &RuleGroupKey,
        timing: GroupSchedule,
        at: UnixNano,
    ) {
        let Some(shown) = self.deps.board.get(key) else {
            return;
        };
        let began = Instant::now();
        for (index, (rule, standing)) in shown.group.rules().enumerate() {
            // The previous ruler has done this evaluation.
            if standing.applied_until >= Some(at) {
                continue;
            }
            let permit = self.acquire_permit(&key.0).await;
            if !self.is_rule_defined(&key.0, shown.group.spec(), rule) {
                continue;
            }

            let began = Instant::now();
            let outcome = self
                .evaluate_rule(key, (index, rule), standing, timing, at, permit)
                .await;
            self.deps.board.update_with_contents(key, |update| {
                let mut skipped = update.group().skipped_resolutions(index, &standing.state, at);
                update.contents().remove_early_resolutions(&key.0, &mut skipped);
                self.queue_once(&key.0, &skipped);

                // Notify even after a failure, because Alertmanager resolves an alert that is not resent.
                let sent = self.queue_due_alerts(&key.0, update, index, timing);
                let failure = outcome.and(sent).err();
                self.deps.metrics.record_evaluation(failure.is_none());
                if let Some(failure) = &failure {
                    tracing::warn!(tenant = %key.0, group = key.1, rule = rule.name(), %failure, "rule evaluation failed");
                }
                let status = update.group().status_mut(index);
                let error = failure
                    .map(|failure| failure.to_string())
                    .or_else(|| self.deliveries.rule_error(key, rule, &status.state));
                status.health = RuleHealth {
                    evaluated_at: Some(at),
                    duration: began.elapsed(),
                    error,
                };
            });
        }
        let took = began.elapsed().as_secs_f64();
        self.deps.metrics.group_seconds.observe(took);
    }

    async fn acquire_permit(&self, tenant: &TenantId) -> QueryPermit {
        let process = self.deps.evaluator.process_for(tenant);
        self.query_permits.acquire(process, tenant).await
    }

    /// Whether `tenant` still has `rule` in `group`. The queries of deleted rules must not keep its
    /// other rules waiting.
    fn is_rule_defined(&self, tenant: &TenantId, group: &RuleGroup, rule: &Rule) -> bool {
        let view = self.deps.view.load();
        let mut groups = view.limits(tenant).rules.iter();
        groups.any(|it| it.name == group.name && it.rules.contains(rule))
    }

    /// Queues the notifications that are due for a group's alerts, without evaluating the group.
    pub(crate) fn resend_due_alerts(&self, key: &RuleGroupKey, timing: GroupSchedule) {
        self.deps.board.update_with_contents(key, |update| {
            for index in 0..update.group().spec().rules.len() {
                let _stays_due = self.queue_due_alerts(&key.0, update, index, timing);
            }
        });
    }

    /// Queues the notifications that are due for one rule. Their timestamps are based on the latest scheduled
    /// evaluation time, not on the time at which the evaluation finished.
    ///
    /// The notifications stay due only if every outbox is full. Otherwise a full outbox gets them
    /// with the next resend, so that it causes no duplicates for the other receivers.
    fn queue_due_alerts(
        &self,
        tenant: &TenantId,
        update: &mut GroupUpdate<'_>,
        index: usize,
        timing: GroupSchedule,
    ) -> Result<(), RuleEvaluationError> {
        let outboxes = &self.deliveries.outboxes;
        if outboxes.is_empty() || update.group().status_mut(index).is_outdated {
            return Ok(());
        }
        let (at, pace) = (timing.round_down(self.now()), self.resend_policy(timing));
        let mut due = update.group().due_notifications(index, at, pace);
        update.contents().remove_early_resolutions(tenant, &mut due);
        let mut full: Vec<_> = outboxes
            .iter()
            .filter_map(|outbox| outbox.push(tenant, &due).err())
            .collect();
        if full.len() < outboxes.len() {
            update.group().mark_sent(index, at, pace);
        }
        full.pop().map_or(Ok(()), |full| Err(full.into()))
    }

    async fn evaluate_rule(
        &self,
        key: &RuleGroupKey,
        (index, rule): (usize, &Rule),
        before: &RuleStatus,
        timing: GroupSchedule,
        at: UnixNano,
        mut permit: QueryPermit,
    ) -> Result<(), RuleEvaluationError> {
        if matches!(rule.kind, RuleKind::Record(_)) && self.deliveries.samples.is_none() {
            return Err(RuleEvaluationError::NoRemoteWrite);
        }
        if !before.replayed {
            for moment in timing.replay_times(rule, at) {
                if Some(moment) > before.applied_until {
                    self.query_and_update_rule(key, (index, rule), timing, moment)
                        .await?;
                    drop(permit);
                    permit = self.acquire_permit(&key.0).await;
                }
            }
            let replayed = |group: &mut RuleGroupState| group.status_mut(index).replayed = true;
            self.deps.board.update(key, replayed);
        }
        let points = self
            .query_and_update_rule(key, (index, rule), timing, at)
            .await?;
        drop(permit);
        if let Some(queue) = &self.deliveries.samples {
            queue.try_push(&key.0, points)?;
        }
        Ok(())
    }

    /// Runs the rule's query for the time `at`, and applies the result to the rule's state. Returns the samples to
    /// write.
    async fn query_and_update_rule(
        &self,
        key: &RuleGroupKey,
        (index, rule): (usize, &Rule),
        timing: GroupSchedule,
        at: UnixNano,
    ) -> Result<Vec<RecordedSample>, RuleEvaluationError> {
        let range = timing.query_range(at);
        let alerting = self.deps.board.get(key).and_then(|entry| {
            let (_, status) = entry.group.rules().nth(index)?;
            Some(status.alerting_incidents())
        });
        let alerting = alerting.unwrap_or_default();
        let samples = self
            .query_samples(&key.0, &rule.expr, range, &alerting)
            .await?;
        let tick = EvaluationTimes {
            at,
            window_end: range.end,
        };
        let Some(spec) = self
            .deps
            .board
            .get(key)
            .map(|it| Arc::clone(it.group.spec()))
        else {
            return Ok(Vec::new());
        };
        let prepare = move || PreparedResult::new(&spec, index, tick, &samples);
        let result = self.deps.evaluator.compute(&key.0, prepare).await?;
        let apply = |group: &mut RuleGroupState| group.apply_result(result);
        let applied = self.deps.board.update(key, apply);
        applied.unwrap_or_else(|| Ok(Vec::new()))
    }

    async fn query_samples(
        &self,
        tenant: &TenantId,
        expr: &str,
        range: TimeRange,
        alerting: &[String],
    ) -> Result<Vec<InstantSample>, RuleEvaluationError> {
        let longest = self.deps.view.load().limits(tenant).max_metrics_duration;
        if !longest.is_zero() && range.end.since(range.start) > longest {
            return Err(RuleEvaluationError::WindowTooLong(longest));
        }
        let at_most = self.settings.evaluation_timeout;
        let answer = self
            .deps
            .evaluator
            .query_instant(tenant, expr, range, alerting);
        match timeout(at_most, answer).await {
            Ok(answer) => Ok(answer?),
            Err(_) => Err(RuleEvaluationError::TimedOut(at_most)),
        }
    }

    /// Queues the final notifications and samples of removed rules. They are offered only once, so they are lost if a
    /// queue is full.
    ///
    /// The rules must already be gone from the store, or they would count as still firing.
    pub(crate) fn queue_removed_rule_output(&self, tenant: &TenantId, output: RemovedRuleOutput) {
        let board = &self.deps.board;
        let mut resolutions = output.notifications;
        board
            .contents()
            .remove_early_resolutions(tenant, &mut resolutions);
        self.queue_once(tenant, &resolutions);

        if let Some(queue) = &self.deliveries.samples {
            let _counted_as_lost = queue.try_push(tenant, output.points);
        }
    }

    /// Queues resolutions that no rule will resend.
    fn queue_once(&self, tenant: &TenantId, resolutions: &[AlertNotification]) {
        for outbox in &self.deliveries.outboxes {
            let _counted_as_lost = outbox.push(tenant, resolutions);
        }
    }
}

impl From<QueueFull> for RuleEvaluationError {
    fn from(QueueFull(queue): QueueFull) -> Self {
        Self::QueueFull(queue)
    }
}
