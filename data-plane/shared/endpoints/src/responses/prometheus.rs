//! Rules and alerts in the format of Prometheus' HTTP API. Durations are seconds, and times are in RFC 3339.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}Response")]
pub struct Success<T> {
    pub data: T,
    pub status: SuccessStatus,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SuccessStatus {
    Success,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RuleGroups {
    pub groups: Vec<RuleGroup>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RuleGroup {
    pub evaluation_time: f64,
    /// The group's namespace. Prometheus reports the rule file here.
    pub file: String,
    pub interval: f64,
    pub last_evaluation: String,
    pub limit: usize,
    pub name: String,
    pub rules: Vec<RuleReport>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RuleReport {
    pub evaluation_time: f64,
    pub health: RuleHealth,
    pub labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    pub last_evaluation: String,
    pub name: String,
    pub query: String,
    #[serde(flatten)]
    pub rule_type: RuleType,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RuleHealth {
    Unknown,
    Ok,
    Err,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum RuleType {
    Alerting(AlertingRule),
    Recording,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlertingRule {
    pub alerts: Vec<ActiveAlert>,
    pub annotations: BTreeMap<String, String>,
    pub duration: f64,
    pub keep_firing_for: f64,
    pub state: AlertState,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ActiveAlerts {
    pub alerts: Vec<ActiveAlert>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ActiveAlert {
    pub active_at: String,
    pub annotations: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_firing_since: Option<String>,
    pub labels: BTreeMap<String, String>,
    pub state: AlertState,
    pub value: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum AlertState {
    Inactive,
    Pending,
    Firing,
}
