//! The ruler: evaluates alerting and recording rules, which are TraceQL metrics queries that run on a schedule.
//!
//! The control plane stores the rules, and each process gets them with its settings ([`takt_model::rules`]). The
//! [`Ruler`] calls a [`QueryEvaluator`] at each scheduled time, and puts the output into bounded queues. One task per
//! queue sends the output to an Alertmanager, to a webhook or by Prometheus remote write.
//!
//! The logic that handles query results uses no clock or network: [`Alerts`] go from pending to firing to resolved,
//! [`RecordedSeries`] are written and marked stale, and a [`RuleGroupState`] stores the state of its rules.
//!
//! The [`RuleStateStore`] has the state of all groups. After a failover or restart, the ruler continues from a
//! [`RuleStateSnapshot`] of that store (ADR 17). Without a snapshot, it rebuilds the state by querying the recent past.
//! `docs/adr/0017-alerting-rules.md` lists the differences from Prometheus.
//!
//! The binary runs the ruler (`src/serve/rules.rs`). Start reading at [`Ruler::run`].

mod alert;
mod deliver;
mod evaluation;
mod evaluator;
mod failing_rules;
mod group;
mod http;
mod incidents;
mod labels;
mod links;
mod metrics;
mod query_permits;
mod record;
mod reload;
mod removal;
mod ruler;
mod sampling_wait;
mod schedule;
mod settings;
mod snapshot;
mod state_file;
mod state_store;
mod timestamp;

pub use alert::{Alert, AlertNotification, AlertPhase, AlertSeries, Alerts, ResendPolicy};
pub use evaluator::{InstantSample, QueryEvaluator, RuleQueryError};
pub use group::{
    EvaluationTimes, RemovedRuleOutput, RuleEvaluationError, RuleGroupState, RuleHealth, RuleState,
    RuleStatus,
};
pub use http::router;
pub use incidents::{
    INCIDENT_ID, INCIDENT_SERVICES, INCIDENT_START, IncidentQuery, SERVICE_SEPARATOR,
};
pub use labels::Labels;
pub use links::console_url;
pub use metrics::Metrics;
pub use record::{RecordedSample, RecordedSeries, STALE};
pub use ruler::{Ruler, RulerDeps};
pub use settings::{Endpoint, Settings, Webhook};
pub use snapshot::{RuleStateSnapshot, RuleStateVersion};
pub use state_file::SavedRuleState;
pub use state_store::{RuleGroupEntry, RuleGroupKey, RuleStateAvailability, RuleStateStore};
