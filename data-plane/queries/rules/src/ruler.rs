//! Evaluates every rule group when it is due.
//!
//! One loop decides what is due and drives the evaluations, so a group is never evaluated twice at once. The state of
//! the groups is in the [`RuleStateStore`], which lets the loop resend alerts while their group waits for a query.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use takt_follower::{TenantState, View, ViewHandle};
use takt_kit::rate::Throttle;
use takt_kit::{Clock, Problems, Tasks};
use takt_lifecycle::{LocalHolders, SendGate, inventory};
use takt_model::rules::RuleGroup;
use takt_model::{RuleGroups, TenantId, UnixNano};
use tokio::time::sleep;

use crate::alert::ResendPolicy;
use crate::evaluation::EvaluationContext;
use crate::evaluator::QueryEvaluator;
use crate::failing_rules;
use crate::group::RuleGroupState;
use crate::metrics::Metrics;
use crate::reload::{is_same_rule, reload_groups};
use crate::sampling_wait::{STARTUP_GRACE, SamplingStatus};
use crate::schedule::GroupSchedule;
use crate::settings::Settings;
use crate::state_store::{RuleGroupKey, RuleStateStore};

/// Interval at which the ruler checks this process's copy of the settings (the view) for changed rules.
const VIEW_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between two scans of all rules for failures.
const FAILURE_SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum clock difference between this ruler and the one that it takes over from. If a group's last evaluation lies
/// further in the future, the group's saved state is discarded.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(60);
/// Maximum age of the evaluations that a sampled tenant's group makes up after a stall or a takeover.
const MAX_CATCH_UP: Duration = Duration::from_mins(15);

/// The dependencies of a ruler.
#[derive(Debug)]
pub struct RulerDeps<E> {
    pub evaluator: E,
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
    pub problems: Problems,
    pub board: RuleStateStore,
    pub send_gate: SendGate,
}

/// Evaluates rules while [`run`](Self::run) is polled.
#[derive(Debug)]
pub struct Ruler<E> {
    context: EvaluationContext<E>,
}

/// The scheduling state of the rule groups while this process evaluates them. Dropping it marks the ruler as inactive.
struct ActiveRuler<'a, E: QueryEvaluator> {
    context: &'a EvaluationContext<E>,
    slots: BTreeMap<RuleGroupKey, ScheduledRuleGroup>,
    /// The copy of the control plane's settings that was last used to update `slots`.
    last_view: Arc<View>,
    /// When the scheduling loop last ran.
    last_round: UnixNano,
    failure_scans: Throttle,
}

/// A rule group's definition, together with the list of all rule groups of its tenant.
#[derive(Debug)]
struct RuleGroupDefinition {
    spec: Arc<RuleGroup>,
    list: RuleGroups,
}

#[derive(Debug)]
struct ScheduledRuleGroup {
    /// The group's definition in the latest settings. `None` means that the group was deleted.
    desired: Option<RuleGroupDefinition>,
    /// Whether `desired` has yet to be applied. Until then, no evaluation of the group starts.
    is_changed: bool,
    is_running: bool,
    timing: GroupSchedule,
    due: UnixNano,
    /// The latest scheduled time for which the group's alerts were resent without an evaluation. It limits such resends
    /// to one per interval.
    resent: UnixNano,
    /// How far the group is behind its schedule because it has waited for sampling. This time makes
    /// it skip no evaluations.
    sampling_delay: Duration,
}

impl ScheduledRuleGroup {
    fn new(timing: GroupSchedule, due: UnixNano) -> Self {
        Self {
            desired: None,
            is_changed: false,
            is_running: false,
            timing,
            due,
            resent: UnixNano(0),
            sampling_delay: Duration::ZERO,
        }
    }

    /// Schedules a group of a sampled tenant from its latest evaluation on. The previous ruler may
    /// have postponed several later ones.
    fn resume_after(&mut self, group: &RuleGroupState, now: UnixNano) {
        let applied = group.rules().filter_map(|(_, rule)| rule.applied_until);
        if let Some(latest) = applied.max() {
            let from = latest.clamp(now.minus(MAX_CATCH_UP), now);
            self.due = self.timing.round_down(from);
            self.sampling_delay = now.since(self.due);
        }
    }

    /// Schedules the next evaluation, or the same one again unless `sampling` was done. Returns the
    /// number of skipped evaluations.
    fn advance(&mut self, sampling: SamplingStatus, now: UnixNano) -> u64 {
        if sampling == SamplingStatus::Done {
            let undelayed = now.minus(self.sampling_delay);
            let (due, missed) = self.timing.next_skipping_missed(self.due, undelayed);
            self.due = due;
            self.sampling_delay = self.sampling_delay.min(now.since(due));
            return missed;
        }

        let oldest = self.timing.round_down(now.minus(MAX_CATCH_UP));
        let mut missed = 0;
        if sampling == SamplingStatus::Stalled && self.due < oldest {
            missed = 1 + self.timing.next_skipping_missed(self.due, oldest).1;
            self.due = oldest;
        }
        self.sampling_delay = now.since(self.due);
        missed
    }
}

impl<E: QueryEvaluator> Ruler<E> {
    /// Creates a ruler, and spawns the sender tasks of its delivery queues in `tasks`.
    ///
    /// # Errors
    /// Fails if TLS cannot be set up.
    pub fn new(
        settings: Settings,
        parts: RulerDeps<E>,
        tasks: &Tasks,
    ) -> Result<Self, reqwest::Error> {
        parts.board.mark_ruler_enabled();
        let evaluation_context = EvaluationContext::new(settings, parts, tasks)?;
        Ok(Self {
            context: evaluation_context,
        })
    }

    /// Makes redactions reach the recorded samples that wait for remote write.
    pub fn register_holder(&self, holders: &LocalHolders) {
        if let Some(samples) = &self.context.deliveries.samples {
            holders.register(&inventory::RULER, samples.clone());
        }
    }

    /// Evaluates rules until the future is dropped, continuing from the state in the [`RuleStateStore`]. Dropping the
    /// future resolves no alerts.
    pub async fn run(&self) -> Infallible {
        let (mut term, mut running) = (ActiveRuler::begin(&self.context), FuturesUnordered::new());
        let began = tokio::time::Instant::now();
        loop {
            let is_starting = began.elapsed() < STARTUP_GRACE;
            let now = self.context.now();
            term.last_round = now;
            term.reload_rules_from_view(now);
            term.handle_clock_rollback(now);
            for (key, timing, at) in term.start_due_groups(now) {
                running.push(self.evaluate(key, timing, at, is_starting));
            }
            term.resend_overdue_group_alerts(now);
            term.report_failing_rules();
            let wait = term.time_until_next_wakeup(now);
            tokio::select! {
                biased;
                Some((key, sampling)) = running.next() => term.finish_evaluation(&key, sampling),
                () = sleep(wait) => {}
            }
        }
    }

    /// Evaluates a group, unless its spans are still being sampled.
    async fn evaluate(
        &self,
        key: RuleGroupKey,
        timing: GroupSchedule,
        at: UnixNano,
        is_starting: bool,
    ) -> (RuleGroupKey, SamplingStatus) {
        let evaluation = async {
            let sampling = self.context.wait_for_sampling(&key, at, is_starting).await;
            if sampling == SamplingStatus::Done {
                self.context.evaluate_group(&key, timing, at).await;
            }
            sampling
        };
        let outcome = AssertUnwindSafe(evaluation).catch_unwind().await;
        let sampling = outcome.unwrap_or_else(|_| {
            tracing::error!(tenant = %key.0, group = key.1, "a rule group evaluation panicked; the group keeps its previous state");
            self.context.resend_due_alerts(&key, timing);
            SamplingStatus::Done
        });
        (key, sampling)
    }
}

impl<'a, E: QueryEvaluator> ActiveRuler<'a, E> {
    /// Makes this process the active ruler, which evaluates the rules. The previous ruler's state of a group is kept
    /// only if the group or one of its rules still exists, and its times are not far in the future.
    fn begin(evaluation_context: &'a EvaluationContext<E>) -> Self {
        let (now, last_view) = (
            evaluation_context.now(),
            evaluation_context.deps.view.load(),
        );
        let desired = desired_groups(&last_view, evaluation_context.settings.multitenancy);
        let board = &evaluation_context.deps.board;
        let mut outdated = Vec::new();
        let mut slots = BTreeMap::new();
        let discarded = board.activate_local_ruler(now, |key, shown, age| {
            let timing = GroupSchedule::new(shown.group.spec(), &evaluation_context.settings);
            let is_outdated = age > evaluation_context.resend_policy(timing).valid_for;
            if is_outdated {
                outdated.push(key.clone());
            }

            let mut rules = shown.group.rules();
            let is_kept = (desired.contains_key(key)
                || has_desired_rule(&desired, &key.0, shown.group.spec()))
                && rules.all(|(_, rule)| rule.applied_until <= Some(now.plus(MAX_CLOCK_SKEW)));
            if is_kept {
                // An inherited group first catches up with the evaluation that the previous ruler
                // may have missed.
                let timing = desired.get(key).map_or(timing, |it| {
                    GroupSchedule::new(&it.spec, &evaluation_context.settings)
                });
                let mut slot = ScheduledRuleGroup::new(timing, timing.round_down(now));
                if !is_outdated && evaluation_context.deps.evaluator.is_sampled(&key.0) {
                    slot.resume_after(&shown.group, now);
                }
                slots.insert(key.clone(), slot);
            }
            is_kept
        });
        for key in slots.keys() {
            board.update(key, RuleGroupState::mark_rules_for_replay);
        }
        // These alerts have expired in Alertmanager, but are still open at the webhooks. Resending
        // them could be a false alarm, and resolving them a false all-clear, so a query decides.
        for key in &outdated {
            board.update(key, RuleGroupState::mark_rules_outdated);
        }

        board.attach_outboxes(&evaluation_context.deliveries.outboxes, now);
        for ((tenant, _), entry) in discarded {
            resolve_discarded_alerts(evaluation_context, &tenant, entry.group.clone(), now);
        }

        let mut term = Self {
            context: evaluation_context,
            slots,
            last_view,
            last_round: now,
            failure_scans: Throttle::once_per(FAILURE_SCAN_INTERVAL),
        };
        term.apply_definitions(desired, now);
        term
    }

    fn reload_rules_from_view(&mut self, now: UnixNano) {
        let view = self.context.deps.view.load();
        if !Arc::ptr_eq(&self.last_view, &view) {
            self.apply_definitions(
                desired_groups(&view, self.context.settings.multitenancy),
                now,
            );
            self.last_view = view;
        }
    }

    fn apply_definitions(
        &mut self,
        mut desired: BTreeMap<RuleGroupKey, RuleGroupDefinition>,
        now: UnixNano,
    ) {
        for (key, definition) in &desired {
            self.slots.entry(key.clone()).or_insert_with(|| {
                let timing = GroupSchedule::new(&definition.spec, &self.context.settings);
                ScheduledRuleGroup::new(timing, timing.next_after(now))
            });
        }

        let mut changed_tenants = BTreeSet::new();
        for (key, slot) in &mut self.slots {
            slot.desired = desired.remove(key);
            slot.is_changed = match (&slot.desired, self.context.deps.board.get(key)) {
                (Some(definition), Some(entry)) => *entry.group.spec() != definition.spec,
                (None, _) | (_, None) => true,
            };
            if slot.is_changed {
                changed_tenants.insert(key.0.clone());
            }
        }

        for tenant in &changed_tenants {
            self.apply_changes(tenant, now);
        }
        self.report_group_count();
    }

    /// Creates, replaces and removes the changed groups of `tenant`. They change together, because a
    /// rule can move between them, so this does nothing while one of them is being evaluated.
    fn apply_changes(&mut self, tenant: &TenantId, now: UnixNano) {
        let context = self.context;
        let board = &context.deps.board;
        let changed: Vec<_> = self
            .slots
            .range_mut((tenant.clone(), String::new())..)
            .take_while(|(key, _)| key.0 == *tenant)
            .filter(|(_, slot)| slot.is_changed)
            .collect();
        if changed.iter().any(|(_, slot)| slot.is_running) {
            return;
        }

        let (mut former, mut specs) = (Vec::new(), Vec::new());
        let (mut remaining, mut deleted) = (Vec::new(), Vec::new());
        for (key, slot) in changed {
            former.extend(board.get(key).map(|entry| entry.group.clone()));
            let Some(definition) = &slot.desired else {
                deleted.push(key.clone());
                continue;
            };
            let timing = GroupSchedule::new(&definition.spec, &context.settings);
            specs.push(Arc::clone(&definition.spec));
            remaining.push((key.clone(), definition.list.clone(), timing));

            slot.is_changed = false;
            if timing != slot.timing {
                (slot.timing, slot.due) = (timing, timing.next_after(now));
            }
        }

        let (groups, output) = reload_groups(&former, &specs, &context.settings, now);
        for ((key, list, timing), group) in remaining.iter().zip(groups) {
            board.put(key.clone(), group, list.clone(), timing.interval);
        }
        for key in &deleted {
            board.remove(key);
            self.slots.remove(key);
        }

        context.queue_removed_rule_output(tenant, output);
        for (key, _, timing) in &remaining {
            context.resend_due_alerts(key, *timing);
        }
    }

    fn report_group_count(&self) {
        let groups = i64::try_from(self.slots.len()).unwrap_or(i64::MAX);
        self.context.deps.metrics.groups.set(groups);
    }

    /// Resets the groups whose state has times in the future because the clock was set back. It detects such a group by
    /// a next evaluation that is more than one interval away, and skips groups that are being evaluated.
    fn handle_clock_rollback(&mut self, now: UnixNano) {
        for (key, slot) in &mut self.slots {
            if !slot.is_running && slot.due > now.plus(slot.timing.interval) {
                let reset = |group: &mut RuleGroupState| {
                    let empty = RuleGroupState::new(Arc::clone(group.spec()));
                    std::mem::replace(group, empty)
                };
                if let Some(discarded) = self.context.deps.board.update(key, reset) {
                    resolve_discarded_alerts(self.context, &key.0, discarded, now);
                }
                slot.due = slot.timing.next_after(now);
            }
        }
    }

    /// Marks the due groups as running. Returns them with their scheduled time, the most overdue first.
    fn start_due_groups(&mut self, now: UnixNano) -> Vec<(RuleGroupKey, GroupSchedule, UnixNano)> {
        let slots = self.slots.iter_mut();
        let due = slots.filter(|(_, slot)| !slot.is_running && !slot.is_changed && slot.due <= now);
        let mut due: Vec<_> = due.collect();
        due.sort_by_key(|(_, slot)| slot.due);
        let started = due.into_iter().map(|(key, slot)| {
            slot.is_running = true;
            (key.clone(), slot.timing, slot.due)
        });
        started.collect()
    }

    /// Resends the alerts of each group whose evaluation is overdue, because its queries are running or waiting.
    /// Resends a group's alerts at most once per evaluation interval.
    fn resend_overdue_group_alerts(&mut self, now: UnixNano) {
        for (key, slot) in &mut self.slots {
            let latest = slot.timing.round_down(now);
            if now.since(slot.due) >= VIEW_POLL_INTERVAL && slot.resent != latest {
                slot.resent = latest;
                self.context.resend_due_alerts(key, slot.timing);
            }
        }
    }

    fn report_failing_rules(&self) {
        if self.failure_scans.allow() {
            let deps = &self.context.deps;
            let problem = failing_rules::problem(&deps.board.contents());
            deps.problems.set(failing_rules::PROBLEM_KIND, problem);
        }
    }

    fn time_until_next_wakeup(&self, now: UnixNano) -> Duration {
        let coming = self.slots.values().filter(|slot| slot.due > now);
        let waits = coming.map(|slot| slot.due.since(now));
        waits.fold(VIEW_POLL_INTERVAL, Duration::min)
    }

    fn finish_evaluation(&mut self, key: &RuleGroupKey, sampling: SamplingStatus) {
        let now = self.context.now();
        if let Some(slot) = self.slots.get_mut(key) {
            slot.is_running = false;
            let missed = slot.advance(sampling, now);
            self.context.deps.metrics.missed.inc_by(missed);
            if slot.is_changed {
                self.apply_changes(&key.0, now);
                self.report_group_count();
            }
        }
    }
}

impl<E: QueryEvaluator> Drop for ActiveRuler<'_, E> {
    fn drop(&mut self) {
        // After a pause of this process, its state must not count as newer than that of its stand-in.
        let overdue = self.last_round.plus(2 * VIEW_POLL_INTERVAL);
        let current_at = self.context.now().min(overdue);
        self.context.deps.board.deactivate_local_ruler(current_at);
        self.context.deps.metrics.groups.set(0);
        self.context
            .deps
            .problems
            .set(failing_rules::PROBLEM_KIND, None);
    }
}

/// Tells the webhooks that the alerts of a group whose state is discarded have ended. Alertmanager
/// lets such alerts expire, but a webhook would keep them open forever.
fn resolve_discarded_alerts<E>(
    context: &EvaluationContext<E>,
    tenant: &TenantId,
    group: RuleGroupState,
    now: UnixNano,
) {
    let at_once = ResendPolicy {
        resend_after: Duration::ZERO,
        valid_for: Duration::ZERO,
    };
    let board = &context.deps.board;
    let mut resolutions = group.close(now, at_once);
    board
        .contents()
        .remove_early_resolutions(tenant, &mut resolutions);

    let outboxes = context.deliveries.outboxes.iter();
    for outbox in outboxes.filter(|outbox| outbox.is_webhook()) {
        let _counted_as_lost = outbox.push(tenant, &resolutions);
    }
}

/// Whether some group of `tenant` in `desired` has one of the rules of `group`.
fn has_desired_rule(
    desired: &BTreeMap<RuleGroupKey, RuleGroupDefinition>,
    tenant: &TenantId,
    group: &RuleGroup,
) -> bool {
    desired
        .iter()
        .filter(|(key, _)| key.0 == *tenant)
        .flat_map(|(_, definition)| &definition.spec.rules)
        .any(|rule| group.rules.iter().any(|it| is_same_rule(it, rule)))
}

/// Returns the groups to evaluate: those of all active and suspended tenants, or of the single tenant.
fn desired_groups(view: &View, multitenancy: bool) -> BTreeMap<RuleGroupKey, RuleGroupDefinition> {
    let of = |tenant: &TenantId| {
        let list = view.limits(tenant).rules.clone();
        let keyed = |spec: &Arc<RuleGroup>| {
            let key = (tenant.clone(), spec.qualified_name());
            let (spec, list) = (Arc::clone(spec), list.clone());
            (key, RuleGroupDefinition { spec, list })
        };
        list.iter().map(keyed).collect::<Vec<_>>()
    };
    if !multitenancy {
        return of(&TenantId::for_single_tenant_mode())
            .into_iter()
            .collect();
    }
    let here = view
        .tenants
        .iter()
        .filter(|(_, tenant)| match tenant.state {
            TenantState::Active | TenantState::Suspended => true,
            TenantState::Deleting | TenantState::Deleted | TenantState::Unsupported => false,
        });
    here.flat_map(|(tenant, _)| of(tenant)).collect()
}

#[cfg(test)]
mod tests;
