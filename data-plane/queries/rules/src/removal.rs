//! Removes the alerts and series whose labels have erased or expired data (ADR 153).
//!
//! A removed alert is not resolved, because its resolution would repeat the data. If its spans
//! still match the rule, the next evaluation finds it again.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_lifecycle::{Erasure, Retention};
use takt_model::rules::{Rule, RuleKind, attribute_to_label_name};
use takt_model::{TenantId, UnixNano};

use crate::alert::{AlertNotification, AlertPhase};
use crate::group::{RuleState, RuleStatus};
use crate::incidents::{INCIDENT_SERVICES, INCIDENT_START};
use crate::labels::Labels;
use crate::state_store::RuleGroupEntry;

type Annotations = BTreeMap<String, String>;

/// The labels that the ruler or the query engine chooses, and that have no text from spans.
const FIXED_LABELS: [&str; 4] = ["alertname", "cause_kind", "incident", "p"];
/// The default annotations of an incident's alert that quote spans.
const INCIDENT_ANNOTATIONS: [&str; 2] = ["summary", INCIDENT_SERVICES];
const REMOVED_TEXT: &str = "[removed]";

/// Selects the data to remove from the state of the rules.
pub(crate) enum Removal<'a> {
    Erase(&'a TenantId, &'a Erasure),
    Expire(&'a Retention),
    Purge(&'a TenantId),
}

impl Removal<'_> {
    pub(crate) fn applies_to(&self, tenant: &TenantId) -> bool {
        match self {
            Self::Erase(own, _) | Self::Purge(own) => *own == tenant,
            Self::Expire(_) => true,
        }
    }

    /// Removes the selected alerts and series of a group. Returns whether there were any.
    pub(crate) fn apply_to_group(&self, tenant: &TenantId, entry: &mut RuleGroupEntry) -> bool {
        let spec = Arc::clone(entry.group.spec());
        let mut has_changed = false;
        for (index, rule) in spec.rules.iter().enumerate() {
            let status = entry.group.status_mut(index);
            // A result stands until the next evaluation has had time to replace it.
            let applied = status.applied_until.unwrap_or_default();
            let seen_at = applied.plus(entry.interval * 2);
            has_changed |= self.apply_to_rule(tenant, rule, status, seen_at);
        }
        has_changed
    }

    fn apply_to_rule(
        &self,
        tenant: &TenantId,
        rule: &Rule,
        status: &mut RuleStatus,
        seen_at: UnixNano,
    ) -> bool {
        let selection = Selection {
            removal: self,
            tenant,
            rule: Some(rule),
        };
        let mut has_changed = false;
        match &mut status.state {
            RuleState::Alerts(alerts) => alerts.0.retain(|labels, alert| {
                let seen_at = match alert.phase {
                    AlertPhase::Resolved { at, .. } => at,
                    _ => seen_at,
                };
                let is_removed = selection.includes(labels, &alert.annotations, seen_at);
                has_changed |= is_removed | selection.clear(&mut alert.annotations, seen_at);
                !is_removed
            }),
            RuleState::Recorded(series) => series.0.retain(|labels| {
                let is_removed = selection.includes(labels, &Annotations::new(), seen_at);
                has_changed |= is_removed;
                !is_removed
            }),
        }

        // An error can quote labels.
        let failed_at = status.health.evaluated_at.unwrap_or_default();
        if let Some(error) = &mut status.health.error {
            has_changed |= selection.clear_text(error, failed_at.max(seen_at));
        }
        has_changed
    }

    /// Returns whether a waiting notification must be dropped. Otherwise clears its selected
    /// annotations. `groups` are those of its tenant.
    pub(crate) fn drops(
        &self,
        tenant: &TenantId,
        groups: &[Arc<RuleGroupEntry>],
        notification: &mut AlertNotification,
    ) -> bool {
        let AlertNotification {
            labels,
            annotations,
            ends_at,
            group,
            ..
        } = notification;
        let specs = groups.iter().map(|it| it.group.spec());
        let mut rules = specs
            .filter(|it| it.name == *group)
            .flat_map(|it| &it.rules);
        let selection = Selection {
            removal: self,
            tenant,
            rule: rules.find(|it| Some(it.name()) == labels.get("alertname")),
        };

        selection.clear(annotations, *ends_at);
        selection.includes(labels, annotations, *ends_at)
    }
}

/// A removal, as it applies to the output of one rule.
struct Selection<'a> {
    removal: &'a Removal<'a>,
    tenant: &'a TenantId,
    /// `None` if the rule no longer exists.
    rule: Option<&'a Rule>,
}

impl Selection<'_> {
    /// Whether an alert or series must be removed. `seen_at` is when spans last had its labels.
    fn includes(&self, labels: &Labels, annotations: &Annotations, seen_at: UnixNano) -> bool {
        let erasure = match self.removal {
            Removal::Purge(_) => return true,
            Removal::Erase(_, erasure) => Some(*erasure),
            Removal::Expire(retention) if retention.has_expired(self.tenant, seen_at) => None,
            Removal::Expire(_) => return false,
        };
        let is_selected = |field: &str, text: &str| {
            erasure.is_none_or(|erasure| erasure.affects_field(field, text))
        };

        let is_fixed = |name: &str| name.starts_with("__") || FIXED_LABELS.contains(&name);
        let mut variable = labels.iter().filter(|(name, _)| !is_fixed(name));
        let is_in_label = variable.any(|(name, value)| {
            let mut fields = self.source_fields(name, labels);
            if fields.is_empty() && !self.rule_sets(name) {
                // The text could come from any part of a span.
                fields.push(name);
            }
            fields.into_iter().any(|field| is_selected(field, value))
        });

        // A rule can replace a label of the query, and copy its value to other labels or annotations.
        let mut replaced = self
            .query_words()
            .filter(|word| self.rule_sets(&attribute_to_label_name(word)));
        is_in_label
            || replaced.any(|field| {
                let values = labels.iter().map(|(_, value)| value);
                let mut texts = values.chain(annotations.values().map(String::as_str));
                texts.any(|text| is_selected(field, text))
            })
    }

    /// Returns the TraceQL fields from which a label comes. The query of its rule names them.
    fn source_fields(&self, label: &str, labels: &Labels) -> Vec<&str> {
        let cause_kind = labels.get("cause_kind");
        let is_service_cause = matches!(cause_kind, Some("service" | "consumer" | "telemetry"));
        match label {
            _ if self.rule_sets(label) => Vec::new(),
            "cause" if is_service_cause => vec!["resource.service.name"],
            "service" => vec!["resource.service.name"],
            "service_namespace" => vec!["resource.service.namespace"],
            _ => Vec::from_iter(
                self.query_words()
                    .filter(|it| attribute_to_label_name(it) == label),
            ),
        }
    }

    fn query_words(&self) -> impl Iterator<Item = &str> {
        let query = self.rule.map_or("", |it| &it.expr);
        let words = query.split(|it: char| it.is_whitespace() || "{}(),=~!<>&|".contains(it));
        words.filter(|word| !word.is_empty())
    }

    fn rule_sets(&self, label: &str) -> bool {
        self.rule.is_some_and(|rule| match &rule.kind {
            RuleKind::Alert(rule) => rule.labels.contains_key(label),
            RuleKind::Record(rule) => rule.labels.contains_key(label),
        })
    }

    /// Clears the selected annotations of an incident's alert, which do not come from its labels.
    /// Returns whether there were any.
    fn clear(&self, annotations: &mut Annotations, seen_at: UnixNano) -> bool {
        let mut has_changed = false;
        if annotations.contains_key(INCIDENT_START) {
            for name in INCIDENT_ANNOTATIONS {
                let text = annotations.get_mut(name);
                has_changed |= text.is_some_and(|text| self.clear_text(text, seen_at));
            }
        }
        has_changed
    }

    fn clear_text(&self, text: &mut String, seen_at: UnixNano) -> bool {
        let is_selected = match self.removal {
            Removal::Erase(_, erasure) => erasure.may_affect(text),
            Removal::Expire(retention) => retention.has_expired(self.tenant, seen_at),
            Removal::Purge(_) => true,
        };
        let has_changed = is_selected && *text != REMOVED_TEXT;
        if has_changed {
            REMOVED_TEXT.clone_into(text);
        }
        has_changed
    }
}

#[cfg(test)]
mod tests;
