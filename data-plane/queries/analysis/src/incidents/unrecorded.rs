//! Continues the incidents of an alerting rule with a filter, for as long as its spans show them.
//!
//! A rule with a filter can find a fault that is too small to be recorded for the whole tenant, or
//! that outlasts its record. Detection takes that fault for normal once its baseline has left the
//! timeline. The alert still knows when the fault began, so examining that time again restores the
//! frozen baselines.

use takt_model::{TenantId, TimeRange, UnixNano};
use takt_query::{QueryError, QueryResponse, RequestContext};

use super::baselines::FrozenBaseline;
use super::episodes::find_episodes;
use super::examiner::{Examiner, Explanations};
use super::records::{IncidentRecord, MAX_SHIFT};
use super::report::{Incident, IncidentReport};
use super::symptoms::find_symptoms;
use super::{HISTORY_MINUTES, MinorChanges};
use crate::timeline::{TimelineCounts, TimelineRequest, analyze_environments};

/// The seconds at the start of an incident that are examined again. This is the longest range that
/// has steps of a minute. Any timeline still has an hour of the baseline of a younger incident.
const ONSET_SECONDS: u64 = 3 * 60 * 60;

/// Lists the incidents that began at the Unix time `start` as ongoing, unless their symptoms have
/// recovered. `response` is the computed report for `request`.
///
/// # Errors
/// Fails if no block can be read, or the query exceeds a limit.
pub async fn continue_unrecorded(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
    start: u64,
    response: &mut QueryResponse<IncidentReport>,
) -> Result<(), QueryError> {
    let max_shift = MAX_SHIFT.max(response.message.step_seconds);
    let has_same_start = |it: &Incident| it.start.abs_diff(start) <= max_shift;
    let onset_end = UnixNano::from_secs(start.saturating_add(ONSET_SECONDS));
    let is_young = request.window.end < onset_end;

    let onset = TimelineRequest {
        window: TimeRange {
            start: UnixNano::from_secs(start),
            end: onset_end.min(request.window.end),
        },
        ..request.clone()
    };
    // Incidents in several environments or services can have this start, and each can end.
    let incidents = response.message.incidents.iter();
    let ends = Vec::from_iter(incidents.filter(|it| has_same_start(it)).map(|it| it.end));
    let is_detected = !ends.is_empty() && ends.iter().all(Option::is_none);
    if (is_young && is_detected) || onset.window.start >= onset.window.end {
        return Ok(());
    }
    let mut records = Box::pin(restore_records(context, tenants, &onset, response)).await?;
    records.retain(|it| has_same_start(&it.incident));
    if records.is_empty() {
        return Ok(());
    }

    // Detection has seen the whole of a young incident, so only clear harm overrules its end.
    let keep_ongoing = move |counts: &TimelineCounts<'_>| {
        records.retain(|it| {
            let timeline = counts.timeline(&it.incident.environment);
            match is_young {
                true => it.persists(&timeline),
                false => it.recovery_time(&timeline).is_none(),
            }
        });
        records
    };
    let ongoing = analyze_counts(context, tenants, request, response, keep_ongoing);
    let ongoing = Box::pin(ongoing).await?;

    let incidents = &mut response.message.incidents;
    for record in ongoing {
        incidents.retain(|computed| !record.describes(computed));
        let incident = Incident {
            start,
            end: None,
            ..record.incident
        };
        incidents.insert(0, incident);
    }
    Ok(())
}

/// Returns the records that background detection would have made of the spans of `onset`.
async fn restore_records(
    context: &RequestContext,
    tenants: &[TenantId],
    onset: &TimelineRequest,
    response: &mut QueryResponse<IncidentReport>,
) -> Result<Vec<IncidentRecord>, QueryError> {
    let detect = |counts: &TimelineCounts<'_>| find_episodes(counts, find_symptoms);
    let episodes = analyze_counts(context, tenants, onset, response, detect);
    let episodes = Box::pin(episodes).await?;

    let mut known = Explanations::default();
    let examiner = Examiner::new(context, tenants, onset, &mut known);
    let examined = Box::pin(examiner.examine(episodes, MinorChanges::Omitted)).await?;
    response.add_partial_reasons(examined.partial_reasons);

    let explained = examined.message.into_iter();
    let serious = explained.filter(|it| it.episode.is_serious());
    let records = serious.map(|it| IncidentRecord {
        baselines: FrozenBaseline::of_episode(&it.episode),
        incident: it.into_incident(),
        has_lessened: false,
    });
    Ok(records.collect())
}

/// Calls `analyze` with the counts of `request`. If counts are missing, `response` says so.
async fn analyze_counts<T: Send + 'static>(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
    response: &mut QueryResponse<IncidentReport>,
    analyze: impl FnOnce(&TimelineCounts<'_>) -> T + Send + 'static,
) -> Result<T, QueryError> {
    let analysis = analyze_environments(context, tenants, request, HISTORY_MINUTES, analyze);
    let analyzed = Box::pin(analysis).await?;
    response.message.is_detection_complete &= analyzed.partial_reasons.is_empty();
    response.add_partial_reasons(analyzed.partial_reasons);
    Ok(analyzed.message)
}
