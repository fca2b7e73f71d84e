//! `type` and `body` of policies in Grafana's `/adaptive-traces/api/v1`.
//!
//! A body comes back as it was written, but for what a rule has no place for: fields that say their default, `policy_order`, and the
//! names of policies within `and`, `not` and `drop`. The control plane also sorts `values` and `status_codes`, and fills in `error_mode`.

use serde_json::{Value, json};
use takt_stored::PolicyRule;

use crate::collector::{read, write};
use crate::{Error, set};

/// # Errors
/// When Grafana has no such type, or the body is not one of that type.
pub fn rule(kind: &str, body: &Value) -> Result<PolicyRule, Error> {
    read::rule(kind, body).map(set::wrapped)
}

/// A rule that Grafana has no words for gets an empty body, which [`rule`] refuses, so that writing it back cannot change it.
#[must_use]
pub fn body(rule: &PolicyRule) -> (&'static str, Value) {
    let Some(rule) = &rule.rule else {
        return ("unspecified", json!({}));
    };
    (
        set::kind(rule),
        write::body(rule).unwrap_or_else(|_| json!({})),
    )
}
