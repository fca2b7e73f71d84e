//! The response of `/api/incidents`. Times are Unix seconds. `docs/query-api.md` describes the
//! fields. Incident records store an [`Incident`] in the same form, so new fields need defaults.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_query::scan::ServiceSelection;
use takt_trace::services::{NodeKind, ServiceName};

use crate::ReportStatus;

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct IncidentReport {
    pub start: u64,
    pub end: u64,
    pub step_seconds: u64,
    /// The incidents that overlap the range: first the ongoing ones, and then by harm.
    pub incidents: Vec<Incident>,
    /// Changes that are real, but harm too few requests to be incidents.
    pub minor_changes: Vec<Incident>,
    /// Whether all counts were read. The report can still be partial, if traces that would show a cause were not.
    #[serde(skip)]
    pub is_detection_complete: bool,
    pub status: ReportStatus,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
}

/// A change for the worse, with all of its symptoms.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Incident {
    /// The ID of the incident's record. Absent if the incident was only computed for this request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted: Option<Acceptance>,
    /// Empty if the affected services name no environment. The incident then belongs to all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub environment: String,
    /// The start of the first affected step. It can be before the requested range.
    pub start: u64,
    /// Absent if the incident lasts until the end of the range.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<u64>,
    /// The start of the healthy period that the incident is compared with. That period ends at `start`.
    pub baseline_start: u64,
    /// One sentence with the first symptom and the first cause, or with the words "no clear cause".
    pub summary: String,
    /// The estimated numbers of requests and messages that failed or were delayed, beyond the usual
    /// ones. Each counts once, in the affected service that is closest to the users.
    pub failed_requests: u64,
    pub delayed_requests: u64,
    /// The changes that were detected, starting with the one that is closest to the users. Never empty.
    pub symptoms: Vec<Symptom>,
    pub endpoints: Vec<AffectedEndpoint>,
    /// The most likely cause first. Empty if there is no clear cause.
    pub causes: Vec<Cause>,
    /// The first symptom's measure over time.
    pub chart: SymptomChart,
}

/// A user's decision that an incident's symptoms are the new normal state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Acceptance {
    /// The user's name, as in the query log.
    pub by: String,
    pub at: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Symptom {
    pub kind: SymptomKind,
    pub service: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The callee or the queue, for a symptom in calls or messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dependency: Option<String>,
    /// Whether `dependency` is a service, a database, a queue or an external host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dependency_kind: Option<CauseKind>,
    /// A clause without a full stop, such as "checkout fails 12 % of requests to POST /orders".
    pub summary: String,
    /// The measure before and during the incident, in the unit of `kind`.
    pub baseline: f64,
    pub current: f64,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum SymptomKind {
    /// Measured as the fraction of requests or calls that fail.
    Errors,
    /// Measured as the mean time in seconds that messages wait.
    QueueDelay,
    /// Measured as the mean duration in seconds.
    Latency,
    /// Measured in requests per second.
    Traffic,
    /// Measured in calls to a dependency for each request.
    Calls,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AffectedEndpoint {
    pub service: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    pub name: String,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SymptomChart {
    /// The start of the first step.
    pub start: u64,
    /// One value for each step of the report, or `null` for a step without requests.
    pub values: Vec<Option<f64>>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cause {
    pub kind: CauseKind,
    pub name: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// One sentence, such as "payments 3.2.0 throws a new NullPointerException."
    pub summary: String,
    #[serde(flatten)]
    pub details: CauseDetails,
    /// Sentences with the measurements that support the cause.
    pub evidence: Vec<String>,
    /// The IDs of traces that show the cause.
    pub examples: Vec<String>,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum CauseKind {
    Service,
    /// A service that falls behind the queue that it consumes.
    Consumer,
    Database,
    /// A message broker's queue or topic that several services send to.
    Queue,
    External,
    Node,
    Zone,
    /// Spans are missing, while the application may be healthy.
    Telemetry,
}

impl From<NodeKind> for CauseKind {
    fn from(kind: NodeKind) -> Self {
        match kind {
            NodeKind::Service => Self::Service,
            NodeKind::Database => Self::Database,
            NodeKind::Queue => Self::Queue,
            NodeKind::External => Self::External,
        }
    }
}

/// The parts of a service to which a cause is narrowed down.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CauseDetails {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// A database statement without its literals.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub statement: Option<String>,
    /// The type of the error, or its message if it has no type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exception: Option<String>,
    /// The attribute values that set the affected requests apart. Each narrows the previous ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Condition {
    /// An attribute with its scope, such as `span.app.customer`.
    pub key: String,
    pub value: String,
}

/// Whether two environments can have the same spans. An empty name stands for all environments.
pub(super) fn share_environment(one: &str, other: &str) -> bool {
    one == other || one.is_empty() || other.is_empty()
}

impl Incident {
    /// Whether spans are missing, and nothing shows that the application has a fault.
    #[must_use]
    pub fn is_missing_telemetry(&self) -> bool {
        let first = self.causes.first();
        first.is_some_and(|it| it.kind == CauseKind::Telemetry)
    }

    /// Whether the incident is in the selected environment, and a selected service has a symptom or
    /// is a cause.
    pub(super) fn involves(&self, selection: &ServiceSelection) -> bool {
        let environment = selection.environment.as_deref().unwrap_or_default();
        if !share_environment(&self.environment, environment) {
            return false;
        }

        let affected = self.symptoms.iter().map(|it| (&it.service, &it.namespace));
        let causes = self.causes.iter().map(|it| (&it.name, &it.namespace));
        let mut services = affected.chain(causes);
        services.any(|(name, namespace)| selection.includes(ServiceName { name, namespace }))
    }

    /// Whether the incident lasts for some time between `start` and `end`.
    pub(super) fn overlaps(&self, start: u64, end: u64) -> bool {
        self.start.max(start) < self.end.map_or(end, |own| own.min(end))
    }
}

impl Symptom {
    /// Whether the symptom shows in the node that a cause blames, or in the calls to it.
    pub(super) fn concerns(&self, cause: &Cause) -> bool {
        self.service == cause.name || self.dependency.as_ref() == Some(&cause.name)
    }

    /// Whether both symptoms have the same kind, in the same service and endpoint.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.kind == other.kind
            && self.service == other.service
            && self.namespace == other.namespace
            && self.endpoint == other.endpoint
    }
}

impl Cause {
    pub(super) fn new(kind: CauseKind, name: &str, summary: String) -> Self {
        Self {
            kind,
            name: name.to_owned(),
            namespace: String::new(),
            summary,
            details: CauseDetails::default(),
            evidence: Vec::new(),
            examples: Vec::new(),
        }
    }

    /// Adds conditions to the details, and to the end of the summary.
    pub(super) fn narrow_to(&mut self, conditions: Vec<Condition>) {
        if conditions.is_empty() {
            return;
        }
        let describe = |it: &Condition| format!("`{}` is `{}`", it.key, it.value);
        let text = Vec::from_iter(conditions.iter().map(describe)).join(" and ");
        self.summary = format!("{} when {text}.", self.summary.trim_end_matches('.'));
        self.details.conditions = conditions;
    }

    /// Whether both causes blame the same node, and not for different errors.
    pub(super) fn is_same_fault_as(&self, other: &Self) -> bool {
        let errors = self
            .details
            .exception
            .as_ref()
            .zip(other.details.exception.as_ref());
        self.is_same_as(other) && errors.is_none_or(|(own, theirs)| own == theirs)
    }

    /// Whether both causes blame the same service, backend or location.
    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        (&self.name, &self.namespace) == (&other.name, &other.namespace)
    }
}
