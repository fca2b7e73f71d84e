//! The JSON responses of the endpoints that are not queries.

mod prometheus;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use prometheus::{
    ActiveAlert, ActiveAlerts, AlertState, AlertingRule, RuleGroup, RuleGroups, RuleHealth,
    RuleReport, RuleType, Success, SuccessStatus,
};

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BuildInfo {
    pub version: String,
    pub revision: String,
    pub branch: String,
    pub build_user: String,
    pub build_date: String,
    pub go_version: String,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct TenantList {
    pub now: String,
    pub tenants: Vec<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct TenantOverrides {
    pub now: String,
    /// The tenant's limits, as YAML.
    pub runtime_overrides: String,
    pub tenant: String,
    /// Always empty, because `runtime_overrides` includes these.
    pub user_configurable_overrides: String,
    pub using_default_or_wildcard_runtime_overrides: bool,
}

/// A TraceQL query that has ended, successfully or not.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct SlowQuery {
    /// The tenant ID, or several joined by `|`.
    pub tenant: String,
    /// The query without its values, truncated to 500 characters.
    pub query: String,
    pub seconds: f64,
}

/// The progress of a process. It names no tenant, because the caller may have access to none.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Settled {
    pub revision: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pending: Option<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct PartitionRing {
    pub partitions: Vec<PartitionOwners>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct PartitionOwners {
    pub builder_id: Option<String>,
    pub generator_id: Option<String>,
    /// The live stores that are taking the partition over.
    pub heir_ids: Vec<String>,
    pub id: u32,
    pub owner_ids: Vec<String>,
    pub sampler_id: Option<String>,
    pub state: &'static str,
    pub state_timestamp: String,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct DownscaleStatus {
    pub state: &'static str,
    /// The Unix time in seconds at which draining began, or 0.
    pub timestamp: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Losses {
    pub losses: Vec<Loss>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Loss {
    Disk {
        detected: String,
        node: String,
    },
    Kafka {
        detected: String,
        partition: u32,
        topic: String,
    },
}

/// The receivers' ports and TLS setting, which the console shows in its instructions for sending spans.
#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReceiverPorts {
    pub grpc_port: u16,
    pub http_port: u16,
    pub tls: bool,
}

#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConsoleSettings {
    pub logs_url: Option<String>,
}
