//! Analyses of stored spans: the service report, incidents, error groups, slow statements, attribute differences and
//! latency comparisons.
//!
//! `takt-query-api` calls one function for each analysis. These functions read spans only through [`takt_query`], so
//! label policies, limits and partial results work as in any query. Start reading at [`service_report`].

mod differences;
mod errors;
mod harm;
mod health_checks;
mod incidents;
mod latency;
mod likelihood;
mod measurements;
mod rule_preview;
mod sample;
mod services;
mod statements;
mod timeline;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use differences::{AttributeDifferences, DifferencesRequest, find_differences};
pub use errors::{ErrorReport, error_report};
pub use incidents::{
    AcceptError, Acceptance, AffectedEndpoint, Cause, CauseDetails, CauseKind, Condition, Findings,
    Incident, IncidentDetector, IncidentRecords, IncidentReport, MinorChanges, Symptom,
    SymptomChart, SymptomKind, WatchedName, continue_unrecorded, find_incidents,
};
pub use latency::{
    LatencyComparisonRequest, ResultWithPartialStatus, analyze_trace, compare_latency,
};
pub use rule_preview::{KeyChanges, RulePreview, RulePreviewRequest, preview_rules};
pub use sample::TraceSetQuery;
pub use services::report::ServiceMapNode;
pub use services::stats::{PeriodTotals, RequestStats};
pub use services::{ServiceReport, ServicesRequest, service_report};
pub use statements::{StatementReport, statement_report};
pub use timeline::TimelineRequest;

/// Whether a report covers all of the requested data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum ReportStatus {
    #[default]
    Complete,
    Partial,
}

/// Returns the `status` and the `message` of a response.
fn status_and_message<T>(response: &takt_query::QueryResponse<T>) -> (ReportStatus, String) {
    let status = match response.partial_reasons.is_empty() {
        true => ReportStatus::Complete,
        false => ReportStatus::Partial,
    };
    let notices = [&response.partial_reasons[..], &response.warnings].concat();
    (status, notices.join("; "))
}
