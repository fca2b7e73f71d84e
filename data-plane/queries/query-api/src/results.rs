//! The responses that wrap the results of other crates.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_analysis::Acceptance;
use takt_sampling_ops::DetectedAnomaly;

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AcceptedIncident {
    /// Absent after the acceptance was undone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted: Option<Acceptance>,
    pub id: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Anomalies {
    pub anomalies: Vec<DetectedAnomaly>,
}

/// One result for each trace ID, in the order of the request.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}List")]
pub struct PerTrace<T> {
    pub traces: Vec<T>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Rejections {
    pub refusals: Vec<Rejection>,
}

/// The data that Takt rejected for one reason.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rejection {
    pub bytes: u64,
    /// Whether `spans` is an estimate.
    pub estimated: bool,
    pub reason: String,
    pub requests: u64,
    pub spans: u64,
    /// The requests whose spans are missing from `spans`.
    pub uncounted_requests: u64,
}
