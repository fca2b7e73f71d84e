//! A rule group with its state. Applies query results to the rules, and produces notifications and samples.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use takt_model::rules::{Rule, RuleGroup, RuleKind};
use takt_model::{UnixNano, format_duration};

use crate::alert::{
    Alert, AlertNotification, AlertPhase, AlertSeries, Alerts, ExpandedAlert, ResendPolicy,
};
use crate::evaluator::{InstantSample, RuleQueryError};
use crate::incidents::{INCIDENT_ID, INCIDENT_START};
use crate::labels::Labels;
use crate::record::{RecordedSample, RecordedSeries};

/// The rules of a group, and the state of each.
#[derive(Debug, Clone)]
pub struct RuleGroupState {
    spec: Arc<RuleGroup>,
    /// The status of each rule, in the order of the rules.
    statuses: Vec<RuleStatus>,
}

/// The state and health of one rule.
#[derive(Debug, Clone)]
pub struct RuleStatus {
    pub state: RuleState,
    pub health: RuleHealth,
    /// Whether `state` has been rebuilt by running the rule's query for past evaluation times. The rebuild lets a new
    /// ruler know how long an alert has been pending.
    pub replayed: bool,
    /// The scheduled time of the latest evaluation whose result was applied to `state`.
    pub applied_until: Option<UnixNano>,
    /// Whether `state` is from before a long time without a ruler. Its alerts are not sent until a
    /// query result has confirmed or resolved them.
    pub is_outdated: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub enum RuleState {
    Alerts(Alerts),
    Recorded(RecordedSeries),
}

/// The outcome of a rule's last evaluation.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RuleHealth {
    /// The time of the last evaluation, or `None` before the first one.
    pub evaluated_at: Option<UnixNano>,
    pub duration: Duration,
    pub error: Option<String>,
}

/// The reason why a rule evaluation failed.
#[derive(Debug, thiserror::Error)]
pub enum RuleEvaluationError {
    #[error(transparent)]
    Evaluation(#[from] RuleQueryError),
    #[error("the query did not finish within {0:?}")]
    TimedOut(Duration),
    #[error(
        "the query's time range is longer than `read.max_metrics_duration` allows ({})",
        format_duration(*.0)
    )]
    WindowTooLong(Duration),
    #[error("the rule returned {found} series, but the group's limit is {limit}")]
    TooManySeries { found: usize, limit: usize },
    #[error("the rule returned two series with the same labels: {0}")]
    DuplicateLabels(Labels),
    #[error("cannot write the recording rule's samples: `ruler.remote_write_url` is not set")]
    NoRemoteWrite,
    #[error("the delivery queue for `{0}` is full")]
    QueueFull(String),
}

/// The scheduled time of one evaluation, and the end of the time range that it queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EvaluationTimes {
    pub at: UnixNano,
    /// The end of the queried window. Recorded samples get this timestamp.
    pub window_end: UnixNano,
}

/// The last output of removed rules: notifications that resolve their alerts, and staleness markers for their series.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RemovedRuleOutput {
    pub notifications: Vec<AlertNotification>,
    pub points: Vec<RecordedSample>,
}

/// A query result in the form that its rule needs. Preparing it expands templates, which can take
/// long, so that happens without the lock on the state of all groups.
#[derive(Debug)]
pub(crate) struct PreparedResult {
    index: usize,
    tick: EvaluationTimes,
    series: PreparedSeries,
}

#[derive(Debug)]
enum PreparedSeries {
    Alerts(Vec<ExpandedAlert>),
    Values(Vec<(Labels, f64)>),
}

impl PreparedResult {
    /// Prepares the result of the rule at `index`.
    ///
    /// # Errors
    /// Fails if the result has too many series.
    pub(crate) fn new(
        spec: &RuleGroup,
        index: usize,
        tick: EvaluationTimes,
        samples: &[InstantSample],
    ) -> Result<Self, RuleEvaluationError> {
        let samples = samples.iter().filter(|sample| !sample.value.is_nan());
        let (found, limit) = (samples.clone().count(), spec.max_series());
        if found > limit {
            return Err(RuleEvaluationError::TooManySeries { found, limit });
        }

        let series = match &spec.rules[index].kind {
            RuleKind::Alert(rule) => {
                let series = samples.map(|sample| AlertSeries {
                    labels: Labels::from_attributes(&sample.labels),
                    value: sample.value,
                    annotations: sample.annotations.clone(),
                });
                PreparedSeries::Alerts(series.map(|it| it.expand(rule, tick.at)).collect())
            }
            RuleKind::Record(_) => {
                // Of several incidents with the same labels, the first is the most severe.
                let mut incidents = BTreeSet::new();
                let values = samples
                    .filter(|it| {
                        !it.annotations.contains_key(INCIDENT_ID) || incidents.insert(&it.labels)
                    })
                    .map(|sample| (Labels::from_attributes(&sample.labels), sample.value));
                PreparedSeries::Values(values.collect())
            }
        };
        Ok(Self {
            index,
            tick,
            series,
        })
    }
}

impl RuleGroupState {
    #[must_use]
    pub fn new(spec: Arc<RuleGroup>) -> Self {
        let statuses = spec.rules.iter().map(RuleStatus::new).collect();
        Self { spec, statuses }
    }

    #[must_use]
    pub fn spec(&self) -> &Arc<RuleGroup> {
        &self.spec
    }

    /// Returns each rule with its state.
    pub fn rules(&self) -> impl Iterator<Item = (&Rule, &RuleStatus)> {
        self.spec.rules.iter().zip(&self.statuses)
    }

    pub(crate) fn status_mut(&mut self, index: usize) -> &mut RuleStatus {
        &mut self.statuses[index]
    }

    /// [Prepares](PreparedResult::new) a query result and applies it.
    #[cfg(test)]
    pub(crate) fn apply_query_result(
        &mut self,
        index: usize,
        tick: EvaluationTimes,
        samples: &[InstantSample],
    ) -> Result<Vec<RecordedSample>, RuleEvaluationError> {
        let result = PreparedResult::new(&self.spec, index, tick, samples)?;
        self.apply_result(result)
    }

    /// Applies a query result to its rule. Returns the samples to write, which are empty for an alerting rule.
    ///
    /// # Errors
    /// Fails if the result has two series with the same labels. The rule's state is then unchanged.
    pub(crate) fn apply_result(
        &mut self,
        result: PreparedResult,
    ) -> Result<Vec<RecordedSample>, RuleEvaluationError> {
        let PreparedResult {
            index,
            tick,
            series,
        } = result;
        let rule = &self.spec.rules[index];
        let standing = &mut self.statuses[index];
        let points = match (&rule.kind, &mut standing.state, series) {
            (RuleKind::Alert(rule), RuleState::Alerts(alerts), PreparedSeries::Alerts(series)) => {
                alerts.update(rule, tick.at, series)?;
                Vec::new()
            }
            (
                RuleKind::Record(rule),
                RuleState::Recorded(recorded),
                PreparedSeries::Values(series),
            ) => recorded.evaluate(rule, tick.window_end, &series)?,
            _ => unreachable!("a state and a result are made for the purpose of their rule"),
        };
        standing.applied_until = Some(tick.at);
        standing.is_outdated = false;
        Ok(points)
    }

    /// Marks each rule so that its next evaluation first runs the query for the recent scheduled times that it missed.
    pub(crate) fn mark_rules_for_replay(&mut self) {
        for standing in &mut self.statuses {
            standing.replayed = false;
        }
    }

    /// Holds back the notifications of each rule until its next query result.
    pub(crate) fn mark_rules_outdated(&mut self) {
        for status in &mut self.statuses {
            status.is_outdated = true;
        }
    }

    /// Returns the [skipped resolutions](Alerts::skipped_resolutions) of the rule at `index`, whose
    /// state was `before` at the start of the evaluation at `at`.
    pub(crate) fn skipped_resolutions(
        &self,
        index: usize,
        before: &RuleState,
        at: UnixNano,
    ) -> Vec<AlertNotification> {
        match (&self.statuses[index].state, before) {
            (RuleState::Alerts(alerts), RuleState::Alerts(before)) => {
                alerts.skipped_resolutions(before, &self.spec.name, at)
            }
            _ => Vec::new(),
        }
    }

    /// Returns the notifications of the rule at `index` that are due at `at`. Call [`mark_sent`](Self::mark_sent) after
    /// queueing them.
    #[must_use]
    pub fn due_notifications(
        &self,
        index: usize,
        at: UnixNano,
        pace: ResendPolicy,
    ) -> Vec<AlertNotification> {
        match &self.statuses[index].state {
            RuleState::Alerts(alerts) => alerts.due_notifications(&self.spec.name, at, pace),
            RuleState::Recorded(_) => Vec::new(),
        }
    }

    /// Whether a rule of this group fires the alert with `labels`.
    pub(crate) fn fires(&self, labels: &Labels) -> bool {
        self.statuses.iter().any(|status| match &status.state {
            RuleState::Alerts(alerts) => alerts.fires(labels),
            RuleState::Recorded(_) => false,
        })
    }

    pub fn mark_sent(&mut self, index: usize, at: UnixNano, pace: ResendPolicy) {
        if let RuleState::Alerts(alerts) = &mut self.statuses[index].state {
            alerts.mark_sent(at, pace);
        }
    }

    /// Ends the group, and returns the resolutions of its alerts.
    #[must_use]
    pub fn close(self, at: UnixNano, pace: ResendPolicy) -> Vec<AlertNotification> {
        let mut resolutions = Vec::new();
        for status in self.statuses {
            if let RuleState::Alerts(mut alerts) = status.state {
                alerts.resolve_all(at);
                resolutions.extend(alerts.due_notifications(&self.spec.name, at, pace));
            }
        }
        resolutions
    }
}

impl RuleStatus {
    pub(crate) fn new(rule: &Rule) -> Self {
        Self {
            state: match rule.kind {
                RuleKind::Alert(_) => RuleState::Alerts(Alerts::default()),
                RuleKind::Record(_) => RuleState::Recorded(RecordedSeries::default()),
            },
            health: RuleHealth::default(),
            replayed: false,
            applied_until: None,
            is_outdated: false,
        }
    }

    /// Returns the start of each incident for which the rule has an unresolved alert, and the ID of
    /// its record. A fault in the spans of a filter can outlast that record.
    pub(crate) fn alerting_incidents(&self) -> Vec<String> {
        let RuleState::Alerts(alerts) = &self.state else {
            return Vec::new();
        };
        let is_active = |alert: &&Alert| !matches!(alert.phase, AlertPhase::Resolved { .. });
        let active = alerts.0.values().filter(is_active);
        let identities = active.flat_map(|alert| {
            [INCIDENT_ID, INCIDENT_START].map(|name| alert.annotations.get(name))
        });
        identities.flatten().cloned().collect()
    }
}

#[cfg(test)]
mod tests;
