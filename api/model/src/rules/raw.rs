//! The serialized form of rules, and its validation and conversion to [`RuleGroups`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};

use super::{
    AlertRule, InvalidRule, MAX_BYTES, MAX_DURATION, MAX_GROUPS, MAX_LABELS, MAX_LIMIT, MAX_RULES,
    MIN_INTERVAL, RecordRule, Rule, RuleError, RuleGroup, RuleGroups, RuleKind, Template,
};
use crate::{format_duration, parse_duration};

const MAX_NAME_BYTES: usize = 256;
const MAX_EXPR_BYTES: usize = 16 << 10;
const MAX_TEXT_BYTES: usize = 4 << 10;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Group {
    name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    interval: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    query_window: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    query_offset: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    limit: Option<usize>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "null_as_empty")]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    rules: Vec<RawRule>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawRule {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    alert: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    record: Option<String>,
    expr: String,
    #[serde(rename = "for", default, skip_serializing_if = "Option::is_none")]
    hold: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    keep_firing_for: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "null_as_empty")]
    labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "null_as_empty")]
    annotations: BTreeMap<String, String>,
}

/// Reads labels or annotations. As in Prometheus, a missing map or a missing text is empty.
fn null_as_empty<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    let texts: Option<BTreeMap<String, Option<String>>> = Deserialize::deserialize(deserializer)?;
    let texts = texts.into_iter().flatten();
    Ok(texts
        .map(|(name, text)| (name, text.unwrap_or_default()))
        .collect())
}

impl TryFrom<Vec<Group>> for RuleGroups {
    type Error = RuleError;
    fn try_from(groups: Vec<Group>) -> Result<Self, RuleError> {
        if groups.len() > MAX_GROUPS {
            return Err(RuleError::TooManyGroups(groups.len()));
        }
        let rules = groups.iter().map(|group| group.rules.len()).sum();
        if rules > MAX_RULES {
            return Err(RuleError::TooManyRules(rules));
        }
        let inherited = groups.iter().map(Group::inherited_label_bytes).sum();
        if inherited > MAX_BYTES {
            return Err(RuleError::GroupLabelsTooLong(inherited));
        }
        let mut names = BTreeSet::new();
        let read = groups.into_iter().map(|group| {
            let group = group.validate()?;
            if !names.insert(group.qualified_name()) {
                return Err(RuleError::GroupTwice(group.qualified_name()));
            }
            Ok(Arc::new(group))
        });
        Ok(Self(read.collect::<Result<Vec<_>, _>>()?.into()))
    }
}

impl Group {
    /// Returns the size of the copies of the group's labels in all of its rules.
    fn inherited_label_bytes(&self) -> usize {
        let sizes = self
            .labels
            .iter()
            .map(|(name, value)| name.len() + value.len());
        sizes.sum::<usize>() * self.rules.len()
    }

    fn validate(self) -> Result<RuleGroup, RuleError> {
        let name = self.name.clone();
        let invalid = |problem| RuleError::Group {
            group: name.clone(),
            problem,
        };
        check_length("name", &self.name, MAX_NAME_BYTES).map_err(invalid)?;
        if let Some(namespace) = &self.namespace {
            check_length("namespace", namespace, MAX_NAME_BYTES).map_err(invalid)?;
        }
        check_labels("label", &self.labels).map_err(invalid)?;
        let time = |field, text: Option<String>, min| {
            let read = text.map(|text| parse_rule_duration(field, &text, min));
            read.transpose().map_err(invalid)
        };
        let interval = time("interval", self.interval, MIN_INTERVAL)?;
        let query_window = time("query_window", self.query_window, MIN_INTERVAL)?;
        let query_offset = time("query_offset", self.query_offset, Duration::ZERO)?;
        let limit = match self.limit {
            // In Prometheus, 0 means no limit.
            Some(0) => Some(MAX_LIMIT),
            Some(limit) if limit > MAX_LIMIT => return Err(invalid(InvalidRule::Limit)),
            limit => limit,
        };
        let rules = self.rules.into_iter().zip(1..).map(|(mut rule, number)| {
            for (label, value) in &self.labels {
                rule.labels
                    .entry(label.clone())
                    .or_insert_with(|| value.clone());
            }
            let named = rule.alert.as_ref().or(rule.record.as_ref());
            let named = named.cloned().unwrap_or_default();
            rule.validate().map_err(|problem| RuleError::Rule {
                group: name.clone(),
                number,
                rule: named,
                problem,
            })
        });
        Ok(RuleGroup {
            rules: rules.collect::<Result<_, _>>()?,
            name: self.name,
            namespace: self.namespace,
            interval,
            query_window,
            query_offset,
            limit,
            labels: self.labels,
        })
    }
}

impl RawRule {
    fn validate(mut self) -> Result<Rule, InvalidRule> {
        check_length("expr", self.expr.trim(), MAX_EXPR_BYTES)?;
        let expr = std::mem::take(&mut self.expr);
        let kind = match (self.alert.take(), self.record.take()) {
            (Some(name), None) => RuleKind::Alert(self.into_alert_rule(name)?),
            (None, Some(name)) => RuleKind::Record(self.into_record_rule(name)?),
            (None, None) | (Some(_), Some(_)) => return Err(InvalidRule::KindAmbiguous),
        };
        Ok(Rule { expr, kind })
    }

    fn into_alert_rule(self, name: String) -> Result<AlertRule, InvalidRule> {
        check_length("alert", &name, MAX_NAME_BYTES)?;
        if self.labels.contains_key("alertname") {
            return Err(InvalidRule::AlertName);
        }
        let time = |field, text: Option<String>| {
            let read = text.map(|text| parse_rule_duration(field, &text, Duration::ZERO));
            read.transpose().map(Option::unwrap_or_default)
        };
        Ok(AlertRule {
            name,
            pending_for: time("for", self.hold)?,
            keep_firing: time("keep_firing_for", self.keep_firing_for)?,
            labels: parse_templates("label", self.labels)?,
            annotations: parse_templates("annotation", self.annotations)?,
        })
    }

    fn into_record_rule(self, name: String) -> Result<RecordRule, InvalidRule> {
        let legal = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == ':';
        if name.starts_with(|c: char| c.is_ascii_digit()) || !name.chars().all(legal) {
            return Err(InvalidRule::MetricName(name));
        }
        check_length("record", &name, MAX_NAME_BYTES)?;
        for (field, present) in [
            ("for", self.hold.is_some()),
            ("keep_firing_for", self.keep_firing_for.is_some()),
            ("annotations", !self.annotations.is_empty()),
        ] {
            if present {
                return Err(InvalidRule::AlertsOnly(field));
            }
        }
        check_labels("label", &self.labels)?;
        Ok(RecordRule {
            name,
            labels: self.labels,
        })
    }
}

fn check_length(field: &'static str, text: &str, max: usize) -> Result<(), InvalidRule> {
    match text.len() {
        0 => Err(InvalidRule::Empty(field)),
        bytes if bytes > max => Err(InvalidRule::Long { field, bytes, max }),
        _ => Ok(()),
    }
}

fn parse_rule_duration(
    field: &'static str,
    text: &str,
    min: Duration,
) -> Result<Duration, InvalidRule> {
    let whole = |duration: &Duration| duration.subsec_nanos().is_multiple_of(1_000_000);
    let read = parse_duration(text).ok().filter(whole);
    let read = read.ok_or_else(|| InvalidRule::Duration {
        field,
        text: text.to_owned(),
    })?;
    if read < min || read > MAX_DURATION {
        return Err(InvalidRule::OutOfRange { field, min });
    }
    Ok(read)
}

fn parse_templates(
    what: &'static str,
    texts: BTreeMap<String, String>,
) -> Result<BTreeMap<String, Template>, InvalidRule> {
    check_labels(what, &texts)?;
    let read = texts
        .into_iter()
        .map(|(name, text)| match Template::new(text) {
            Ok(template) => Ok((name, template)),
            Err(error) => Err(InvalidRule::Template {
                what,
                name,
                error: Box::new(error),
            }),
        });
    read.collect()
}

fn check_labels(what: &'static str, texts: &BTreeMap<String, String>) -> Result<(), InvalidRule> {
    if texts.len() > MAX_LABELS {
        let count = texts.len();
        return Err(InvalidRule::TooMany { what, count });
    }
    for (name, text) in texts {
        let legal = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let starts = !name.starts_with(|c: char| c.is_ascii_digit()) && !name.starts_with("__");
        if name.is_empty() || !starts || !name.chars().all(legal) {
            let name = name.clone();
            return Err(InvalidRule::LabelName { what, name });
        }
        let (field, bytes, max) = (what, text.len(), MAX_TEXT_BYTES);
        if bytes > max {
            return Err(InvalidRule::Long { field, bytes, max });
        }
    }
    Ok(())
}

impl From<RuleGroups> for Vec<Group> {
    fn from(groups: RuleGroups) -> Self {
        groups
            .iter()
            .map(|group| Group::from_group(group))
            .collect()
    }
}

impl Group {
    pub(super) fn from_group(group: &RuleGroup) -> Self {
        let without_group_labels = |rule: &Rule| {
            let mut rule = RawRule::from_rule(rule);
            rule.labels
                .retain(|name, value| group.labels.get(name) != Some(&*value));
            rule
        };
        Self {
            name: group.name.clone(),
            namespace: group.namespace.clone(),
            interval: group.interval.map(format_duration),
            query_window: group.query_window.map(format_duration),
            query_offset: group.query_offset.map(format_duration),
            limit: group.limit,
            labels: group.labels.clone(),
            rules: group.rules.iter().map(without_group_labels).collect(),
        }
    }
}

impl RawRule {
    fn from_rule(rule: &Rule) -> Self {
        let expr = rule.expr.clone();
        let wait = |wait: Duration| (!wait.is_zero()).then(|| format_duration(wait));
        let texts = |templates: &BTreeMap<String, Template>| {
            let texts = templates.iter();
            texts
                .map(|(name, template)| (name.clone(), template.to_string()))
                .collect()
        };
        match &rule.kind {
            RuleKind::Alert(alert) => Self {
                alert: Some(alert.name.clone()),
                expr,
                hold: wait(alert.pending_for),
                keep_firing_for: wait(alert.keep_firing),
                labels: texts(&alert.labels),
                annotations: texts(&alert.annotations),
                ..Self::default()
            },
            RuleKind::Record(record) => Self {
                record: Some(record.name.clone()),
                expr,
                labels: record.labels.clone(),
                ..Self::default()
            },
        }
    }
}
