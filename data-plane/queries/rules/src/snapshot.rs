//! The serialized state of all rule groups, as it is sent to other processes and saved to disk (ADR 17).
//!
//! Times are Unix nanoseconds. Processes of different releases read this format, so new fields must be optional.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use takt_model::{RuleGroups, TenantId, UnixNano};

use crate::alert::{Alert, AlertNotification, AlertPhase};
use crate::deliver::StoredReceipt;
use crate::group::{RuleGroupState, RuleHealth, RuleState, RuleStatus};
use crate::labels::Labels;
use crate::state_store::{RuleGroupEntry, RuleGroupKey, RuleStoreContents};

/// Identifies one version of the state of all rule groups. The default value stands for an empty state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RuleStateVersion {
    /// Identifies the period in which one ruler wrote the state. It is the period's start time in Unix nanoseconds.
    pub term: u64,
    /// A counter that increases within the same `term` when a group is added or changed, or the
    /// waiting resolutions or the receipts change. Removing a group does not increase it.
    pub revision: u64,
}

/// The serialized state of all rule groups, or the changes to it since a [`RuleStateVersion`].
#[derive(Debug, Serialize, Deserialize)]
pub struct RuleStateSnapshot {
    pub(crate) version: RuleStateVersion,
    /// Whether the snapshot comes directly from the active ruler.
    pub is_active: bool,
    pub(crate) current_at: u64,
    groups: Vec<SnapshotGroupEntry>,
    /// The resolutions that wait for delivery, and the notifications that wait before them. `None`
    /// if they have not changed since the version that the snapshot's receiver has, or if an
    /// earlier release saved the snapshot without them.
    pub(crate) resolutions: Option<Vec<StoredNotification>>,
    /// The notifications that each webhook has accepted recently. They are sent together with
    /// `resolutions`, but a saved snapshot of an earlier release may lack them.
    pub(crate) receipts: Option<BTreeMap<String, Vec<StoredReceipt>>>,
}

/// A notification that `receiver` has not accepted yet.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoredNotification {
    pub(crate) receiver: String,
    pub(crate) tenant: TenantId,
    group: String,
    labels: Labels,
    annotations: BTreeMap<String, String>,
    starts_at: u64,
    ends_at: u64,
    is_resolved: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct SnapshotGroupEntry {
    tenant: String,
    name: String,
    revision: u64,
    /// The group's state, or `None` if it has not changed since the version that the snapshot's receiver has.
    state: Option<StoredRuleGroup>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredRuleGroup {
    /// The group's definition, in the format of a rule file.
    definition: Value,
    interval: Duration,
    rules: Vec<StoredRule>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredRule {
    applied_until: Option<u64>,
    evaluated_at: Option<u64>,
    took: Duration,
    error: Option<String>,
    alerts: Vec<StoredAlert>,
    series: Vec<Labels>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredAlert {
    labels: Labels,
    annotations: BTreeMap<String, String>,
    /// The alert's `f64` value as bits, because JSON cannot represent infinity.
    value_bits: u64,
    active_at: u64,
    fired_at: Option<u64>,
    missing_since: Option<u64>,
    resolved_at: Option<u64>,
    /// Whether a longer `for` has paused the alert. A release without this field reads it as firing.
    #[serde(default)]
    is_pending_again: bool,
}

impl RuleStateSnapshot {
    pub(crate) fn new(contents: &RuleStoreContents, known: RuleStateVersion) -> Self {
        // The groups of a tenant share one list, which is serialized once.
        let mut list = (RuleGroups::default(), Value::Null);
        let mut store = |group_entry: &RuleGroupEntry| {
            if list.0 != group_entry.definitions {
                let json = serde_json::to_value(&group_entry.definitions);
                list = (group_entry.definitions.clone(), json.unwrap_or_default());
            }
            let at = list.0.iter().position(|it| it == group_entry.group.spec());
            let rules = group_entry.group.rules();
            StoredRuleGroup {
                definition: at.map(|at| list.1[at].clone()).unwrap_or_default(),
                interval: group_entry.interval,
                rules: rules.map(|(_, rule)| StoredRule::new(rule)).collect(),
            }
        };
        let groups = contents.groups.iter().map(|((tenant, name), group_entry)| {
            let is_known =
                known.term == contents.version.term && group_entry.revision <= known.revision;
            SnapshotGroupEntry {
                tenant: tenant.to_string(),
                name: name.clone(),
                revision: group_entry.revision,
                state: (!is_known).then(|| store(group_entry)),
            }
        });
        let are_resolutions_known =
            known.term == contents.version.term && contents.resolutions_revision <= known.revision;
        Self {
            groups: groups.collect(),
            resolutions: (!are_resolutions_known).then(|| contents.resolutions.to_vec()),
            receipts: (!are_resolutions_known).then(|| (*contents.receipts).clone()),
            version: contents.version,
            is_active: contents.is_active,
            current_at: contents.current_at.0,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty() && self.resolutions.as_ref().is_none_or(Vec::is_empty)
    }

    /// Converts the snapshot to rule groups. A snapshot omits the state of unchanged groups, so that state is taken
    /// from `known`, the receiver's own copy. Returns `None` if `known` lacks such a group or a group is invalid.
    pub(crate) fn into_groups(
        self,
        known: &RuleStoreContents,
    ) -> Option<BTreeMap<RuleGroupKey, Arc<RuleGroupEntry>>> {
        let is_same_term = self.version.term == known.version.term;
        let groups = self.groups.into_iter().map(|entry| {
            let key = (TenantId::new(&entry.tenant).ok()?, entry.name);
            let shown = match entry.state {
                Some(state) => Arc::new(state.into_entry(entry.revision)?),
                None => {
                    let shown = known.groups.get(&key);
                    Arc::clone(shown.filter(|it| is_same_term && it.revision == entry.revision)?)
                }
            };
            Some((key, shown))
        });
        groups.collect()
    }
}

impl StoredNotification {
    pub(crate) fn new(receiver: &str, tenant: TenantId, notification: AlertNotification) -> Self {
        Self {
            receiver: receiver.to_owned(),
            tenant,
            group: notification.group,
            labels: notification.labels,
            annotations: notification.annotations,
            starts_at: notification.starts_at.0,
            ends_at: notification.ends_at.0,
            is_resolved: notification.is_resolved,
        }
    }

    pub(crate) fn to_notification(&self) -> AlertNotification {
        AlertNotification {
            labels: self.labels.clone(),
            annotations: self.annotations.clone(),
            starts_at: UnixNano(self.starts_at),
            ends_at: UnixNano(self.ends_at),
            is_resolved: self.is_resolved,
            group: self.group.clone(),
        }
    }
}

impl StoredRuleGroup {
    fn into_entry(self, revision: u64) -> Option<RuleGroupEntry> {
        let definitions = Value::Array(vec![self.definition]);
        let definitions: RuleGroups = serde_json::from_value(definitions).ok()?;
        let spec = definitions.first()?;
        let mut group = RuleGroupState::new(Arc::clone(spec));
        for (index, rule) in (0..spec.rules.len()).zip(self.rules) {
            rule.restore(group.status_mut(index));
        }
        Some(RuleGroupEntry {
            group,
            interval: self.interval,
            definitions,
            revision,
        })
    }
}

impl StoredRule {
    fn new(status: &RuleStatus) -> Self {
        let (alerts, series) = match &status.state {
            RuleState::Alerts(alerts) => {
                (alerts.0.iter().map(StoredAlert::new).collect(), Vec::new())
            }
            RuleState::Recorded(recorded) => (Vec::new(), recorded.0.iter().cloned().collect()),
        };
        Self {
            applied_until: status.applied_until.map(|at| at.0),
            evaluated_at: status.health.evaluated_at.map(|at| at.0),
            took: status.health.duration,
            error: status.health.error.clone(),
            alerts,
            series,
        }
    }

    fn restore(self, status: &mut RuleStatus) {
        status.applied_until = self.applied_until.map(UnixNano);
        status.health = RuleHealth {
            evaluated_at: self.evaluated_at.map(UnixNano),
            duration: self.took,
            error: self.error,
        };
        match &mut status.state {
            RuleState::Alerts(alerts) => {
                let stored = self.alerts.into_iter();
                alerts.0 = stored.map(StoredAlert::restore).collect();
            }
            RuleState::Recorded(recorded) => recorded.0 = self.series.into_iter().collect(),
        }
    }
}

impl StoredAlert {
    fn new((labels, alert): (&Labels, &Alert)) -> Self {
        let (fired_at, missing_since, resolved_at) = match alert.phase {
            AlertPhase::Pending => (None, None, None),
            AlertPhase::PendingAgain { since } => (Some(since.0), None, None),
            AlertPhase::Firing {
                since,
                missing_since,
            } => (Some(since.0), missing_since.map(|at| at.0), None),
            AlertPhase::Resolved { since, at } => (Some(since.0), None, Some(at.0)),
        };
        Self {
            labels: labels.clone(),
            annotations: alert.annotations.clone(),
            value_bits: alert.value.to_bits(),
            active_at: alert.active_at.0,
            fired_at,
            missing_since,
            resolved_at,
            is_pending_again: matches!(alert.phase, AlertPhase::PendingAgain { .. }),
        }
    }

    /// Converts the stored form back to an alert. The alert counts as unsent, because the previous ruler may have lost
    /// its queued notifications.
    fn restore(self) -> (Labels, Alert) {
        let phase = match (self.fired_at.map(UnixNano), self.resolved_at.map(UnixNano)) {
            (None, _) => AlertPhase::Pending,
            (Some(since), None) if self.is_pending_again => AlertPhase::PendingAgain { since },
            (Some(since), None) => AlertPhase::Firing {
                since,
                missing_since: self.missing_since.map(UnixNano),
            },
            (Some(since), Some(at)) => AlertPhase::Resolved { since, at },
        };
        let alert = Alert {
            annotations: self.annotations,
            value: f64::from_bits(self.value_bits),
            active_at: UnixNano(self.active_at),
            phase,
            sent_at: None,
        };
        (self.labels, alert)
    }
}
