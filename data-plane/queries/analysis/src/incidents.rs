//! Finds incidents: changes that harm requests, their start and their causes (ADR 115).
//!
//! 1. [`symptoms`] tests the series of each environment's timeline for [`changes`], and [`seriousness`] measures
//!    their harm. [`groups`] merges the symptoms of one fault, which become [`episodes`].
//! 2. For each episode, [`anomalies`] compares traces from before and during it, and [`suspects`]
//!    finds the parts of the system in which the unusual measurements are. [`causes`] chooses among
//!    them, and [`conditions`] narrows them down by attributes.
//! 3. [`find_incidents`] does this for one request. In the background, a [`detector`] repeats it
//!    for the last hour, and its findings update the tenant's [`records`].
//!
//! `docs/developers/incidents.md` describes the method and its thresholds.

mod anomalies;
mod baselines;
mod causes;
mod changes;
mod conditions;
mod description;
mod detector;
mod earlier_days;
mod episode_cache;
mod episodes;
mod examiner;
mod expiry;
mod explain;
mod explained;
mod graph;
mod groups;
mod harmed_requests;
mod overload;
mod rates;
mod recorded_report;
mod records;
mod report;
mod samples;
mod series;
mod seriousness;
mod signals;
mod silence;
mod suspects;
mod symptoms;
#[cfg(test)]
mod tests;
mod text;
mod unrecorded;

use takt_model::TenantId;
use takt_query::{QueryError, QueryResponse, RequestContext};

pub use self::detector::{Findings, IncidentDetector};
use self::episodes::find_episodes;
use self::examiner::{Examiner, Explanations};
use self::explained::ExplainedEpisode;
pub use self::records::{AcceptError, IncidentRecords, WatchedName};
pub use self::report::{
    Acceptance, AffectedEndpoint, Cause, CauseDetails, CauseKind, Condition, Incident,
    IncidentReport, Symptom, SymptomChart, SymptomKind,
};
use self::symptoms::find_symptoms;
pub use self::unrecorded::continue_unrecorded;
use crate::status_and_message;
use crate::timeline::{TimelineCounts, TimelineRequest, analyze_environments};

/// The time before the requested range in which an incident can have begun.
const HISTORY_MINUTES: u32 = 240;

/// Whether a report lists the changes that are no incidents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MinorChanges {
    Listed,
    Omitted,
}

/// Finds the incidents that overlap a time range.
///
/// # Errors
/// Fails if the filter or the time range is invalid, no block can be read, or the query exceeds a limit.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn find_incidents(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
    minor_changes: MinorChanges,
) -> Result<QueryResponse<IncidentReport>, QueryError> {
    let selection = request.selection.clone();
    let detect = move |counts: &TimelineCounts<'_>| {
        let is_known = counts
            .callees_and_services()
            .any(|it| selection.includes(it.service_name()));
        (counts.steps, find_episodes(counts, find_symptoms), is_known)
    };
    let analysis = analyze_environments(context, tenants, request, HISTORY_MINUTES, detect);
    let detected = Box::pin(analysis).await?;
    let (steps, episodes, is_service_known) = detected.message;
    let is_detection_complete = detected.partial_reasons.is_empty();

    let mut known = Explanations::default();
    let examiner = Examiner::new(context, tenants, request, &mut known);
    let examined = Box::pin(examiner.examine(episodes, minor_changes)).await?;
    let mut explained = examined.message;
    explained.retain(|it| it.involves(&request.selection));

    let mut notices = QueryResponse::new((), detected.partial_reasons);
    notices.add_partial_reasons(examined.partial_reasons);
    notices.add_warnings([detected.warnings, examined.warnings].concat());
    if let Some(service) = &request.selection.service
        && !is_service_known
        && explained.is_empty()
    {
        notices.add_warnings(vec![format!(
            "no service `{service}` has requests in this time range"
        )]);
    }

    let (mut incidents, mut minor): (Vec<_>, Vec<_>) = explained
        .into_iter()
        .partition(|it| it.episode.is_serious());
    incidents.sort_by(|a, b| b.episode.total_harm().total_cmp(&a.episode.total_harm()));
    incidents.sort_by_key(|it| (!it.episode.is_ongoing, it.is_missing_telemetry()));
    minor.sort_by_key(|it| !it.episode.is_ongoing);

    let describe = |list: Vec<_>| list.into_iter().map(ExplainedEpisode::into_incident);
    let (status, message) = status_and_message(&notices);
    let report = IncidentReport {
        start: steps.start_of(steps.history),
        end: steps.start_of(steps.count()),
        step_seconds: steps.seconds(),
        incidents: describe(incidents).collect(),
        minor_changes: describe(minor).collect(),
        is_detection_complete,
        status,
        message,
    };
    Ok(QueryResponse {
        warnings: notices.warnings,
        ..QueryResponse::new(report, notices.partial_reasons)
    })
}
