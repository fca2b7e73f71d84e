//! The life cycle of alerts: pending, firing, resolved and finally removed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use takt_model::UnixNano;
use takt_model::rules::AlertRule;

use crate::group::RuleEvaluationError;
use crate::incidents::{INCIDENT_ID, INCIDENT_START, is_same_incident};
use crate::labels::Labels;

/// How long notifications about a resolved alert are repeated, in case an Alertmanager missed the first one.
const RESOLVED_RETENTION: Duration = Duration::from_secs(15 * 60);

/// The alerts of one rule, one for each set of labels.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Alerts(pub(crate) BTreeMap<Labels, Alert>);

#[derive(Debug, Clone, PartialEq)]
pub struct Alert {
    pub annotations: BTreeMap<String, String>,
    /// The value from the last evaluation that returned the series.
    pub value: f64,
    /// The time at which the series appeared.
    pub active_at: UnixNano,
    pub phase: AlertPhase,
    /// The evaluation time at which a notification was last queued.
    pub(crate) sent_at: Option<UnixNano>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlertPhase {
    /// The series exists, but not yet for the rule's `for` duration.
    Pending,
    /// The alert has fired, but its rule was then given a longer `for`, which has not passed yet.
    /// It is not sent. Webhooks still have it open, so it must fire again or be resolved.
    PendingAgain {
        since: UnixNano,
    },
    Firing {
        since: UnixNano,
        /// The time at which the series disappeared, if `keep_firing_for` keeps the alert firing.
        missing_since: Option<UnixNano>,
    },
    Resolved {
        since: UnixNano,
        at: UnixNano,
    },
}

/// One series in the query result of an alerting rule.
#[derive(Debug, Clone, PartialEq)]
pub struct AlertSeries {
    pub labels: Labels,
    pub value: f64,
    /// Default annotations. An annotation of the rule replaces the one with the same name.
    pub annotations: BTreeMap<String, String>,
}

/// A notification about one alert for an Alertmanager or a webhook.
#[derive(Debug, Clone, PartialEq)]
pub struct AlertNotification {
    pub labels: Labels,
    pub annotations: BTreeMap<String, String>,
    pub starts_at: UnixNano,
    /// The time at which the alert was resolved, or at which it expires unless another notification follows.
    pub ends_at: UnixNano,
    pub is_resolved: bool,
    /// The name of the rule's group, for the link in `generatorURL`.
    pub group: String,
}

/// How often notifications are resent, and how long each one is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResendPolicy {
    pub resend_after: Duration,
    pub valid_for: Duration,
}

/// The alert for one series, with the rule's templates expanded.
#[derive(Debug)]
pub(crate) struct ExpandedAlert {
    labels: Labels,
    alert: Alert,
}

impl AlertSeries {
    pub(crate) fn expand(&self, rule: &AlertRule, at: UnixNano) -> ExpandedAlert {
        ExpandedAlert {
            labels: alert_labels(rule, &self.labels, self.value),
            alert: Alert::new(rule, at, self),
        }
    }
}

impl Alerts {
    /// Expands the alerts of `series`, and [updates](Self::update) all alerts with them.
    #[cfg(test)]
    pub(crate) fn evaluate(
        &mut self,
        rule: &AlertRule,
        at: UnixNano,
        series: &[AlertSeries],
    ) -> Result<(), RuleEvaluationError> {
        let expanded = series.iter().map(|series| series.expand(rule, at));
        self.update(rule, at, expanded.collect())
    }

    /// Updates all alerts with those of the series that the query returned at `at`.
    ///
    /// # Errors
    /// Fails if two series result in the same alert labels. The alerts are then unchanged.
    pub(crate) fn update(
        &mut self,
        rule: &AlertRule,
        at: UnixNano,
        expanded: Vec<ExpandedAlert>,
    ) -> Result<(), RuleEvaluationError> {
        let mut found = BTreeMap::new();
        let mut others = Vec::new();
        for ExpandedAlert { labels: own, alert } in expanded {
            match self.labels_of_record(&alert) {
                Some(labels) if !found.contains_key(labels) => {
                    found.insert(labels.clone(), alert);
                }
                _ => others.push((own, alert)),
            }
        }

        for (mut labels, alert) in others {
            // Two incidents can have the same cause, and each must page.
            if let Some(start) = alert.annotations.get(INCIDENT_START)
                && found.contains_key(&labels)
            {
                let identity = alert.annotations.get(INCIDENT_ID).unwrap_or(start);
                labels = labels.with("incident", identity);
            }
            if found.insert(labels.clone(), alert).is_some() {
                return Err(RuleEvaluationError::DuplicateLabels(labels));
            }
        }
        self.keep_labels_of_incidents(&mut found);
        self.keep_labels_with_values(rule, &mut found);

        self.0.retain(|labels, alert| {
            let present = found.remove(labels);
            alert.apply_evaluation(rule, at, present)
        });
        for (labels, mut alert) in found {
            alert.fire_if_ready(rule, at);
            self.0.insert(labels, alert);
        }
        Ok(())
    }

    /// Returns the labels of the active alert that has the same incident record as `new`. A revised
    /// cause then changes only the annotations, and pages nobody again.
    fn labels_of_record(&self, new: &Alert) -> Option<&Labels> {
        let id = new.annotations.get(INCIDENT_ID)?;
        let mut alerts = self.0.iter();
        let same = alerts.find(|(_, alert)| {
            !matches!(alert.phase, AlertPhase::Resolved { .. })
                && alert.annotations.get(INCIDENT_ID) == Some(id)
        });
        same.map(|it| it.0)
    }

    /// Gives the incidents in `found` that no record identifies the labels of their active alerts.
    fn keep_labels_of_incidents(&self, found: &mut BTreeMap<Labels, Alert>) {
        let is_active = |alert: &Alert| !matches!(alert.phase, AlertPhase::Resolved { .. });
        for (labels, alert) in &self.0 {
            // A rule has few incidents, but can have thousands of other alerts.
            let has = |name: &str| alert.annotations.contains_key(name);
            let is_incident = has(INCIDENT_ID) || has(INCIDENT_START);
            if !is_incident || !is_active(alert) || found.contains_key(labels) {
                continue;
            }
            let revised = found.iter().find(|(labels, new)| {
                !self.0.get(labels).is_some_and(is_active)
                    && is_same_incident(&alert.annotations, &new.annotations)
            });
            let revised = revised.map(|(labels, _)| labels.clone());
            if let Some(new) = revised.and_then(|it| found.remove(&it)) {
                found.insert(labels.clone(), new);
            }
        }
    }

    /// Gives the alerts in `found` the labels of their active alerts, if these differ only where
    /// the rule prints `$value`. Otherwise each new value would restart `for`, or page again.
    fn keep_labels_with_values(&self, rule: &AlertRule, found: &mut BTreeMap<Labels, Alert>) {
        let names: Vec<&str> = rule
            .labels
            .iter()
            .filter(|(_, text)| text.prints_value())
            .map(|(name, _)| name.as_str())
            .collect();
        if names.is_empty() {
            return;
        }
        let without_values = |labels: &Labels| {
            let names = names.iter();
            names.fold(labels.clone(), |rest, name| rest.with(*name, ""))
        };

        let mut appeared: BTreeSet<&Labels> = found.keys().collect();
        for (labels, _) in self.active() {
            appeared.remove(labels);
        }
        let mut appeared: BTreeMap<Labels, Labels> = appeared
            .into_iter()
            .map(|labels| (without_values(labels), labels.clone()))
            .collect();
        for (labels, _) in self.active() {
            if !found.contains_key(labels)
                && let Some(new) = appeared.remove(&without_values(labels))
                && let Some(alert) = found.remove(&new)
            {
                found.insert(labels.clone(), alert);
            }
        }
    }

    /// Returns the notifications that are due at `at`. Call [`mark_sent`](Self::mark_sent) after queueing them.
    #[must_use]
    pub fn due_notifications(
        &self,
        group: &str,
        at: UnixNano,
        resend_policy: ResendPolicy,
    ) -> Vec<AlertNotification> {
        let due = self
            .0
            .iter()
            .filter(|(_, alert)| alert.is_notification_due(at, resend_policy));
        due.filter_map(|(labels, alert)| alert.to_notification(labels, group, at, resend_policy))
            .collect()
    }

    pub fn mark_sent(&mut self, at: UnixNano, resend_policy: ResendPolicy) {
        let due = self
            .0
            .values_mut()
            .filter(|alert| alert.is_notification_due(at, resend_policy));
        due.for_each(|alert| alert.sent_at = Some(at));
    }

    /// Makes a notification due for each firing alert.
    pub(crate) fn mark_firing_unsent(&mut self) {
        for alert in self.0.values_mut() {
            if matches!(alert.phase, AlertPhase::Firing { .. }) {
                alert.sent_at = None;
            }
        }
    }

    /// Returns a resolution at `at` for each alert that fired in `before`, and is now pending or
    /// gone. An evaluation that replays several results can resolve an alert and then replace it,
    /// before the resolution has been queued.
    pub(crate) fn skipped_resolutions(
        &self,
        before: &Self,
        group: &str,
        at: UnixNano,
    ) -> Vec<AlertNotification> {
        let mut resolutions = Vec::new();
        for (labels, alert) in &before.0 {
            let phase_now = self.0.get(labels).map(|now| now.phase);
            if let AlertPhase::Firing { since, .. } | AlertPhase::PendingAgain { since } =
                alert.phase
                && matches!(phase_now, None | Some(AlertPhase::Pending))
            {
                resolutions.push(AlertNotification {
                    labels: labels.clone(),
                    annotations: alert.annotations.clone(),
                    starts_at: since,
                    ends_at: at,
                    is_resolved: true,
                    group: group.to_owned(),
                });
            }
        }
        resolutions
    }

    /// Resolves the firing alerts and removes the pending ones, because the rule is being removed.
    pub fn resolve_all(&mut self, at: UnixNano) {
        self.0.retain(|_, alert| match alert.phase {
            AlertPhase::Pending => false,
            AlertPhase::Resolved { .. } => true,
            AlertPhase::Firing { since, .. } | AlertPhase::PendingAgain { since } => {
                alert.phase = AlertPhase::Resolved { since, at };
                alert.sent_at = None;
                true
            }
        });
    }

    /// Returns the pending and firing alerts.
    pub fn active(&self) -> impl Iterator<Item = (&Labels, &Alert)> {
        self.0
            .iter()
            .filter(|(_, alert)| !matches!(alert.phase, AlertPhase::Resolved { .. }))
    }

    #[must_use]
    pub fn is_firing(&self) -> bool {
        self.0
            .values()
            .any(|alert| matches!(alert.phase, AlertPhase::Firing { .. }))
    }

    /// Whether the alert with `labels` is firing.
    pub(crate) fn fires(&self, labels: &Labels) -> bool {
        let phase = self.0.get(labels).map(|alert| alert.phase);
        matches!(phase, Some(AlertPhase::Firing { .. }))
    }
}

impl Alert {
    fn new(rule: &AlertRule, at: UnixNano, series: &AlertSeries) -> Self {
        let mut annotations = series.annotations.clone();
        for (name, template) in &rule.annotations {
            let text = template.expand(series.value, series.labels.as_map());
            annotations.insert(name.clone(), text);
        }
        Self {
            annotations,
            value: series.value,
            active_at: at,
            phase: AlertPhase::Pending,
            sent_at: None,
        }
    }

    /// Updates the alert after one evaluation of its rule. `found` is the alert built from the query result, or `None`
    /// if the result lacks the alert's series. Returns false if the caller should remove the alert.
    fn apply_evaluation(&mut self, rule: &AlertRule, at: UnixNano, found: Option<Self>) -> bool {
        match (self.phase, found) {
            (AlertPhase::Pending, None) => return false,
            (AlertPhase::Resolved { at: ended, .. }, None) => {
                return at.since(ended) <= RESOLVED_RETENTION;
            }
            (
                AlertPhase::Firing {
                    since,
                    missing_since,
                },
                None,
            ) => {
                let missing = missing_since.unwrap_or(at);
                self.phase = if at.since(missing) < rule.keep_firing {
                    AlertPhase::Firing {
                        since,
                        missing_since: Some(missing),
                    }
                } else {
                    self.sent_at = None;
                    AlertPhase::Resolved { since, at }
                };
            }
            (AlertPhase::PendingAgain { since }, None) => {
                self.phase = AlertPhase::Resolved { since, at };
            }
            (AlertPhase::Resolved { .. }, Some(again)) => {
                *self = again;
                self.fire_if_ready(rule, at);
            }
            (AlertPhase::Pending, Some(again)) => {
                self.update_value_and_annotations(again);
                self.fire_if_ready(rule, at);
            }
            (
                AlertPhase::Firing { since, .. } | AlertPhase::PendingAgain { since },
                Some(again),
            ) => {
                self.update_value_and_annotations(again);
                self.phase = AlertPhase::Firing {
                    since,
                    missing_since: None,
                };
            }
        }

        if let AlertPhase::Firing { since, .. } = self.phase
            && at.since(self.active_at) < rule.pending_for
        {
            self.phase = AlertPhase::PendingAgain { since };
            self.sent_at = None;
        }
        true
    }

    fn update_value_and_annotations(&mut self, again: Self) {
        self.annotations = again.annotations;
        self.value = again.value;
    }

    fn fire_if_ready(&mut self, rule: &AlertRule, at: UnixNano) {
        if at.since(self.active_at) >= rule.pending_for {
            self.phase = AlertPhase::Firing {
                since: at,
                missing_since: None,
            };
        }
    }

    fn is_notification_due(&self, at: UnixNano, resend_policy: ResendPolicy) -> bool {
        let is_old = |sent_at| at.since(sent_at) >= resend_policy.resend_after;
        let is_pending = matches!(
            self.phase,
            AlertPhase::Pending | AlertPhase::PendingAgain { .. }
        );
        !is_pending && self.sent_at.is_none_or(is_old)
    }

    fn to_notification(
        &self,
        labels: &Labels,
        group: &str,
        at: UnixNano,
        resend_policy: ResendPolicy,
    ) -> Option<AlertNotification> {
        let (starts_at, ends_at) = match self.phase {
            AlertPhase::Pending | AlertPhase::PendingAgain { .. } => return None,
            AlertPhase::Firing { since, .. } => (since, at.plus(resend_policy.valid_for)),
            AlertPhase::Resolved { since, at } => (since, at),
        };
        Some(AlertNotification {
            labels: labels.clone(),
            annotations: self.annotations.clone(),
            starts_at,
            ends_at,
            is_resolved: matches!(self.phase, AlertPhase::Resolved { .. }),
            group: group.to_owned(),
        })
    }
}

/// Returns an alert's labels: those of the series, overridden by those of the rule, and `alertname`.
fn alert_labels(rule: &AlertRule, series: &Labels, value: f64) -> Labels {
    let own = rule
        .labels
        .iter()
        .fold(series.clone(), |labels, (name, template)| {
            labels.with(name, template.expand(value, series.as_map()))
        });
    own.with("alertname", &rule.name)
}

#[cfg(test)]
mod tests;
