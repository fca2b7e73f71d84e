//! Carries the state of rules over to their edited definitions (ADR 17).

use std::sync::Arc;
use std::time::Duration;

use takt_model::UnixNano;
use takt_model::rules::{Rule, RuleGroup, RuleKind};

use crate::alert::ResendPolicy;
use crate::group::{RemovedRuleOutput, RuleGroupState, RuleHealth, RuleState, RuleStatus};
use crate::schedule::GroupSchedule;
use crate::settings::Settings;

/// The smallest difference between two timestamps in remote write.
const SAMPLE_RESOLUTION: Duration = Duration::from_millis(1);

/// A rule as it was before the reload.
#[derive(Debug)]
struct FormerRule<'a> {
    group: &'a RuleGroup,
    rule: &'a Rule,
    status: &'a RuleStatus,
}

/// How a rule differs from a former rule with the same name and labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Unchanged,
    Edited,
    Moved,
    MovedAndEdited,
}

/// Replaces the groups `former` of one tenant with `specs`. Returns the state of each of `specs`,
/// and the final output of the rules that no longer exist.
///
/// If several rules have the same name and labels, those that changed least are paired first, and
/// the others in order.
pub(crate) fn reload_groups(
    former: &[RuleGroupState],
    specs: &[Arc<RuleGroup>],
    settings: &Settings,
    now: UnixNano,
) -> (Vec<RuleGroupState>, RemovedRuleOutput) {
    let mut unpaired_former = Vec::new();
    for state in former {
        for (rule, status) in state.rules() {
            unpaired_former.push(FormerRule {
                group: state.spec(),
                rule,
                status,
            });
        }
    }

    let mut groups = Vec::new();
    let mut unpaired_new: Vec<(usize, usize)> = Vec::new();
    for (number, spec) in specs.iter().enumerate() {
        groups.push(RuleGroupState::new(Arc::clone(spec)));
        unpaired_new.extend((0..spec.rules.len()).map(|index| (number, index)));
    }

    for change in [
        Change::Unchanged,
        Change::Edited,
        Change::Moved,
        Change::MovedAndEdited,
    ] {
        unpaired_new.retain(|&(number, index)| {
            let group = &specs[number];
            let rule = &group.rules[index];
            let found = unpaired_former
                .iter()
                .position(|it| it.change_to(group, rule) == Some(change));
            if let Some(position) = found {
                let predecessor = unpaired_former.remove(position);
                *groups[number].status_mut(index) = predecessor.status_for(group, rule);
            }
            found.is_none()
        });
    }

    let mut output = RemovedRuleOutput::default();
    for removed in &unpaired_former {
        removed.add_final_output(&mut output, settings, now);
    }
    (groups, output)
}

/// Whether two definitions are versions of one rule. As in Prometheus, the name and the labels
/// identify a rule.
pub(crate) fn is_same_rule(one: &Rule, other: &Rule) -> bool {
    match (&one.kind, &other.kind) {
        (RuleKind::Alert(one), RuleKind::Alert(other)) => {
            one.name == other.name && one.labels == other.labels
        }
        (RuleKind::Record(one), RuleKind::Record(other)) => {
            one.name == other.name && one.labels == other.labels
        }
        (RuleKind::Alert(_), RuleKind::Record(_)) | (RuleKind::Record(_), RuleKind::Alert(_)) => {
            false
        }
    }
}

impl FormerRule<'_> {
    fn was_in(&self, group: &RuleGroup) -> bool {
        self.group.name == group.name && self.group.namespace == group.namespace
    }

    /// Returns how `rule` of `group` differs from this rule, or `None` if it is another rule.
    fn change_to(&self, group: &RuleGroup, rule: &Rule) -> Option<Change> {
        is_same_rule(self.rule, rule).then(|| match (self.was_in(group), self.rule == rule) {
            (true, true) => Change::Unchanged,
            (true, false) => Change::Edited,
            (false, true) => Change::Moved,
            (false, false) => Change::MovedAndEdited,
        })
    }

    /// Returns the status with which this rule continues as `rule` of `group`.
    fn status_for(&self, group: &RuleGroup, rule: &Rule) -> RuleStatus {
        let mut status = self.status.clone();
        if self.rule != rule {
            status.health = RuleHealth::default();
        }

        // On another schedule, the alerts could expire in Alertmanager before the next evaluation.
        let is_rescheduled = !self.was_in(group) || self.group.interval != group.interval;
        if is_rescheduled && let RuleState::Alerts(alerts) = &mut status.state {
            alerts.mark_firing_unsent();
        }
        status
    }

    /// Resolves the alerts of this rule, or marks its series as stale.
    fn add_final_output(&self, output: &mut RemovedRuleOutput, settings: &Settings, now: UnixNano) {
        match self.status.state.clone() {
            RuleState::Alerts(mut alerts) => {
                let policy = ResendPolicy {
                    resend_after: settings.resend_delay,
                    valid_for: Duration::ZERO,
                };
                alerts.resolve_all(now);
                let resolutions = alerts.due_notifications(&self.group.name, now, policy);
                output.notifications.extend(resolutions);
            }
            RuleState::Recorded(mut series) => {
                // Remote write rejects samples that are out of order. The markers must follow the
                // rule's last samples, and precede those of a rule that continues its series.
                let last = self.status.applied_until.unwrap_or(UnixNano(0));
                let ended = now.max(last.plus(SAMPLE_RESOLUTION));
                let offset = GroupSchedule::new(self.group, settings).offset;
                let markers = series.mark_all_stale(ended.minus(offset));
                output.points.extend(markers);
            }
        }
    }
}

#[cfg(test)]
mod tests;
