//! Alerting and recording rules, which run TraceQL metrics queries on a schedule.
//!
//! The format is that of Prometheus rule files, plus `query_window`: the time range that a group's queries cover.
//! This crate treats `expr` as text and does not parse TraceQL.

mod humanize;
mod printf;
mod raw;
mod template;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use printf::PrintfError;
pub use template::{InvalidAction, RegexpError, Template, TemplateError, attribute_to_label_name};

/// Name of the rule groups in the configuration file, and among the overrides of release 0.3.0.
pub const RULES_FIELD: &str = "rules.groups";

/// Maximum size of the rule groups of one scope as JSON. The next two limits also apply to a scope.
pub const MAX_BYTES: usize = 256 << 10;
pub const MAX_GROUPS: usize = 100;
/// Maximum number of rules in all groups together.
pub const MAX_RULES: usize = 1000;
/// Maximum number of labels of one rule. The same limit applies to its annotations.
pub const MAX_LABELS: usize = 32;
/// Maximum number of series per rule in a group that does not set `limit`.
pub const DEFAULT_LIMIT: usize = 1000;
pub const MAX_LIMIT: usize = 10_000;
pub const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum of every duration in a group or rule, such as `interval` or `for`.
pub const MAX_DURATION: Duration = Duration::from_secs(7 * 24 * 3600);

/// The validated rule groups of one tenant: group names are unique within a namespace, names are
/// well formed, and templates are parsed.
///
/// The text form is the `groups` list of a rule file, as JSON. Clones are cheap.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(try_from = "Vec<raw::Group>", into = "Vec<raw::Group>")]
pub struct RuleGroups(Arc<[Arc<RuleGroup>]>);

/// Rules that are evaluated in sequence, on the same schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleGroup {
    /// The group's name, which is unique within its namespace.
    pub name: String,
    /// The `namespace` of the rule file that the group came from.
    pub namespace: Option<String>,
    /// Time between evaluations. `None` selects the server's default.
    pub interval: Option<Duration>,
    /// Length of the time range that each query covers. `None` means one interval.
    pub query_window: Option<Duration>,
    /// How far the end of the queried range lags behind the evaluation time. `None` selects the server's default.
    pub query_offset: Option<Duration>,
    /// Maximum number of series per rule. `None` means [`DEFAULT_LIMIT`].
    pub limit: Option<usize>,
    /// Default labels of the group's rules. The labels of each rule already include them.
    pub labels: BTreeMap<String, String>,
    pub rules: Vec<Rule>,
}

/// An alerting or recording rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// A TraceQL metrics query.
    pub expr: String,
    pub kind: RuleKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RuleKind {
    /// Each series of the result becomes an alert.
    Alert(AlertRule),
    /// Each series of the result is written under a new metric name.
    Record(RecordRule),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertRule {
    pub name: String,
    /// The `for` field: how long a series must be present before its alert fires.
    pub pending_for: Duration,
    /// How long an alert keeps firing after its series has disappeared.
    pub keep_firing: Duration,
    pub labels: BTreeMap<String, Template>,
    pub annotations: BTreeMap<String, Template>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordRule {
    /// The name of the metric.
    pub name: String,
    pub labels: BTreeMap<String, String>,
}

/// The reason why a tenant's rule groups are invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    #[error("not a list of rule groups: {0}")]
    Shape(String),
    #[error("not a rule group: {0}")]
    GroupShape(String),
    #[error("the rules are {0} bytes long, at most {MAX_BYTES} are allowed")]
    TooLong(usize),
    #[error(
        "the labels of groups are {0} bytes long when repeated for each rule, at most {MAX_BYTES} are allowed"
    )]
    GroupLabelsTooLong(usize),
    #[error("{0} rule groups are too many, at most {MAX_GROUPS} are allowed")]
    TooManyGroups(usize),
    #[error("{0} rules are too many, at most {MAX_RULES} are allowed")]
    TooManyRules(usize),
    #[error("two groups are named `{0}`")]
    GroupTwice(String),
    #[error("group `{group}`: {problem}")]
    Group { group: String, problem: InvalidRule },
    #[error("group `{group}`, rule {number} (`{rule}`): {problem}")]
    Rule {
        group: String,
        /// Position of the rule in its group, starting at 1.
        number: usize,
        rule: String,
        problem: InvalidRule,
    },
}

/// A validation error in one group or rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRule {
    #[error("a rule must have exactly one of `alert` and `record`")]
    KindAmbiguous,
    #[error("`{0}` is empty")]
    Empty(&'static str),
    #[error("`{field}` is {bytes} bytes long, at most {max} are allowed")]
    Long {
        field: &'static str,
        bytes: usize,
        max: usize,
    },
    #[error(
        "`{field}`: `{text}` is not a duration in whole milliseconds, such as `30s` or `1h30m`"
    )]
    Duration { field: &'static str, text: String },
    #[error(
        "`{field}` must be from {min} to {max}",
        min = crate::format_duration(*min),
        max = crate::format_duration(MAX_DURATION)
    )]
    OutOfRange { field: &'static str, min: Duration },
    #[error("`limit` must be at most {MAX_LIMIT}")]
    Limit,
    #[error("`{0}` is allowed only in alerting rules, but this is a recording rule")]
    AlertsOnly(&'static str),
    #[error(
        "`{0}` is not a metric name: use letters, digits, `_` and `:`, and do not start with a digit"
    )]
    MetricName(String),
    #[error(
        "{what} `{name}` is not a label name: use letters, digits and `_`, and do not start with a digit or `__`"
    )]
    LabelName { what: &'static str, name: String },
    #[error("the label `alertname` is the name of the rule and cannot be set")]
    AlertName,
    #[error("{count} {what}s are too many, at most {MAX_LABELS} are allowed")]
    TooMany { what: &'static str, count: usize },
    #[error("{what} `{name}`: {error}")]
    Template {
        what: &'static str,
        name: String,
        error: Box<TemplateError>,
    },
}

impl RuleGroups {
    /// Combines groups, such as those of several rule files.
    ///
    /// # Errors
    /// Fails if a group is invalid, two groups of a namespace have the same name, or the groups
    /// exceed a limit.
    pub fn new(groups: &[RuleGroup]) -> Result<Self, RuleError> {
        let groups: Vec<raw::Group> = groups.iter().map(raw::Group::from_group).collect();
        let groups = Self::try_from(groups)?;
        match groups.to_string().len() {
            bytes if bytes > MAX_BYTES => Err(RuleError::TooLong(bytes)),
            _ => Ok(groups),
        }
    }

    /// Joins the groups of several scopes, which may together exceed the limits of one. Their names
    /// must be unique.
    #[must_use]
    pub fn combined(groups: Vec<Arc<RuleGroup>>) -> Self {
        Self(groups.into())
    }
}

impl RuleGroup {
    /// Parses and validates one group of a rule file.
    ///
    /// # Errors
    /// Fails if `text` is no such JSON object, or the group is invalid.
    pub fn from_json(text: &str) -> Result<Self, RuleError> {
        if text.len() > MAX_BYTES {
            return Err(RuleError::TooLong(text.len()));
        }
        let group: raw::Group =
            serde_json::from_str(text).map_err(|error| RuleError::GroupShape(error.to_string()))?;
        let groups = RuleGroups::try_from(vec![group])?;
        Ok(Self::clone(&groups[0]))
    }

    /// Returns the group as a JSON object, in its canonical form.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string(&raw::Group::from_group(self))
            .expect("a group has only strings and numbers")
    }

    /// Returns `namespace/name`, or the name of a group without a namespace. It is unique within
    /// the tenant.
    #[must_use]
    pub fn qualified_name(&self) -> String {
        match &self.namespace {
            Some(namespace) => format!("{namespace}/{}", self.name),
            None => self.name.clone(),
        }
    }

    /// Returns the maximum number of series per rule.
    #[must_use]
    pub fn max_series(&self) -> usize {
        self.limit.unwrap_or(DEFAULT_LIMIT)
    }
}

impl Rule {
    /// The name of the alert or of the recorded metric.
    #[must_use]
    pub fn name(&self) -> &str {
        match &self.kind {
            RuleKind::Alert(alert) => &alert.name,
            RuleKind::Record(record) => &record.name,
        }
    }
}

impl Deref for RuleGroups {
    type Target = [Arc<RuleGroup>];
    fn deref(&self) -> &[Arc<RuleGroup>] {
        &self.0
    }
}

impl FromStr for RuleGroups {
    type Err = RuleError;
    fn from_str(text: &str) -> Result<Self, RuleError> {
        if text.len() > MAX_BYTES {
            return Err(RuleError::TooLong(text.len()));
        }
        let groups: Vec<raw::Group> =
            serde_json::from_str(text).map_err(|error| RuleError::Shape(error.to_string()))?;
        groups.try_into()
    }
}

impl fmt::Display for RuleGroups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = serde_json::to_string(self).map_err(|_| fmt::Error)?;
        f.write_str(&text)
    }
}

#[cfg(test)]
mod tests;
