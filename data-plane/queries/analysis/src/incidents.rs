//! Finds incidents: changes that harm requests, their start and their causes (ADR 115).
//!
//! 1. [`symptoms`] tests the series of a timeline for [`changes`], and [`seriousness`] measures
//!    their harm. [`groups`] merges the symptoms of one fault, which become [`episodes`].
//! 2. For each episode, [`anomalies`] compares traces from before and during it, and [`suspects`]
//!    finds the parts of the system in which the unusual measurements are. [`causes`] chooses among
//!    them, and [`conditions`] narrows them down by attributes.
//!
//! `docs/developers/incidents.md` describes the method and its thresholds.

mod anomalies;
mod causes;
mod changes;
mod conditions;
mod description;
mod earlier_days;
mod episodes;
mod explain;
mod explained;
mod graph;
mod groups;
mod overload;
mod rates;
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

use std::sync::atomic::AtomicU64;

use takt_model::TenantId;
use takt_query::scan::{ReportContent, ServiceSelection};
use takt_query::{QueryError, QueryResponse, RequestContext};

use self::episodes::{Episode, find_episodes};
use self::explain::explain;
use self::explained::{ExplainedEpisode, add_episode};
pub use self::report::{
    AffectedEndpoint, Cause, CauseDetails, CauseKind, Condition, Incident, IncidentReport, Symptom,
    SymptomChart, SymptomKind,
};
use crate::status_and_message;
use crate::timeline::{Timeline, TimelineRequest, analyze_timeline};

/// The time before the requested range in which an incident can have begun.
const HISTORY_MINUTES: u32 = 240;
/// Maximum number of serious episodes for which one request reads traces.
const MAX_INCIDENTS: usize = 10;
const MAX_MINOR_CHANGES: usize = 10;
/// Minor changes get causes only until a request has read the traces of this many episodes.
const MAX_EXAMINED_WITH_MINOR: usize = 3;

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
    let detect = move |timeline: &Timeline<'_>| {
        let callees = timeline.calls.keys().map(|it| &it.1);
        let mut nodes = timeline.requests.keys().chain(callees);
        let is_known = nodes.any(|it| selection.includes(it.service_name()));
        (timeline.steps, find_episodes(timeline), is_known)
    };
    let content = ReportContent::Timeline;
    let analysis = analyze_timeline(context, tenants, request, content, HISTORY_MINUTES, detect);
    let detected = Box::pin(analysis).await?;
    let (steps, episodes, is_service_known) = detected.message;
    let is_detection_complete = detected.partial_reasons.is_empty();

    let mut examiner = Examiner {
        context,
        tenants,
        request,
        bytes_read: AtomicU64::new(0),
        notices: QueryResponse::new((), detected.partial_reasons),
    };
    examiner.notices.add_warnings(detected.warnings);
    let mut explained = Box::pin(examiner.examine(episodes, minor_changes)).await?;
    explained.retain(|it| it.involves(&request.selection));

    let mut notices = examiner.notices;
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

/// Decides which episodes of one request are worth reading traces for, and explains them.
struct Examiner<'a> {
    context: &'a RequestContext,
    tenants: &'a [TenantId],
    request: &'a TimelineRequest,
    bytes_read: AtomicU64,
    notices: QueryResponse<()>,
}

impl Examiner<'_> {
    async fn examine(
        &mut self,
        episodes: Vec<Episode>,
        minor_changes: MinorChanges,
    ) -> Result<Vec<ExplainedEpisode>, QueryError> {
        let (mut serious, mut minor): (Vec<_>, Vec<_>) =
            episodes.into_iter().partition(Episode::is_serious);
        if serious.len() > MAX_INCIDENTS {
            self.notices.add_warnings(vec![format!(
                "only {MAX_INCIDENTS} of {} changes were examined; choose a shorter time range or a filter",
                serious.len()
            )]);
            serious.sort_by(|a, b| b.total_harm().total_cmp(&a.total_harm()));
            keep_most_relevant(&mut serious, MAX_INCIDENTS, &self.request.selection);
        }

        let mut explained = Vec::new();
        let mut examined = 0;
        for mut episode in serious {
            if earlier_days::is_routine(self.context, self.tenants, self.request, &episode).await {
                episode.make_minor();
                minor.insert(0, episode);
            } else {
                self.explain(episode, &mut explained).await?;
                examined += 1;
            }
        }
        if minor_changes == MinorChanges::Omitted {
            return Ok(explained);
        }

        keep_most_relevant(&mut minor, MAX_MINOR_CHANGES, &self.request.selection);
        for episode in minor {
            if examined < MAX_EXAMINED_WITH_MINOR {
                self.explain(episode, &mut explained).await?;
                examined += 1;
            } else {
                add_episode(&mut explained, ExplainedEpisode::unexamined(episode));
            }
        }
        Ok(explained)
    }

    async fn explain(
        &mut self,
        episode: Episode,
        list: &mut Vec<ExplainedEpisode>,
    ) -> Result<(), QueryError> {
        let Self {
            context,
            tenants,
            request,
            bytes_read,
            notices,
        } = self;
        let response = Box::pin(explain(context, tenants, request, episode, bytes_read)).await?;
        notices.add_partial_reasons(response.partial_reasons);
        notices.add_warnings(response.warnings);
        for part in response.message.split() {
            add_episode(list, part);
        }
        Ok(())
    }
}

/// Keeps `max` episodes, and prefers those that can involve the selected service, and ongoing ones.
fn keep_most_relevant(episodes: &mut Vec<Episode>, max: usize, selection: &ServiceSelection) {
    let selected = selection.service.as_ref();
    episodes.sort_by_key(|it| {
        let is_unrelated = selected.is_some_and(|name| !it.reach.iter().any(|it| it.1 == *name));
        (is_unrelated, it.may_be_mix, !it.is_ongoing)
    });
    episodes.truncate(max);
}
