//! Finds incidents: changes for the worse, their start and their causes (ADR 115).
//!
//! 1. [`symptoms`] tests the series of a timeline for [`changes`], and [`episodes`] merges the symptoms of one fault.
//! 2. For each episode, [`anomalies`] compares traces from before and during it, [`suspects`] finds the part of the system
//!    in which the unusual measurements are, and [`causes`] describes it.
//!
//! `docs/developers/incidents.md` describes the method and its thresholds.

mod anomalies;
mod causes;
mod changes;
mod episodes;
mod report;
mod suspects;
mod symptoms;
#[cfg(test)]
mod tests;
mod text;

use std::ops::Range;
use std::sync::atomic::AtomicU64;

use takt_model::TenantId;
use takt_query::scan::{ReportContent, ServiceSelection};
use takt_query::{QueryError, QueryResponse, RequestContext};
use takt_trace::services::ServiceName;

use self::episodes::{Episode, find_episodes};
pub use self::report::{
    AffectedEndpoint, Cause, CauseDetails, CauseKind, Incident, IncidentReport, Symptom,
    SymptomChart, SymptomKind,
};
use crate::measurements::{MeasurementGroup, SearchedService, search_for};
use crate::sample::{SampleLimits, TraceSampler, TraceSetQuery};
use crate::status_and_message;
use crate::timeline::{Timeline, TimelineRequest, analyze_timeline};

/// Maximum number of episodes for which one request reads traces.
const MAX_EPISODES: usize = 10;
const MAX_SYMPTOMS: usize = 20;
/// The limits of the sample from before an episode, and of the one from during it.
const SAMPLE: SampleLimits = SampleLimits {
    traces: 1000,
    probes: 4,
};
/// Maximum length of each of the two sampled periods, unless that is less than two steps.
const SAMPLED_MINUTES: u32 = 40;
/// Two episodes with the same cause are one incident if at most this many minutes lie between them.
const MAX_PAUSE_MINUTES: u32 = 10;

/// Finds the incidents that overlap a time range.
///
/// # Errors
/// Fails if the filter or the time range is invalid, no block can be read, or the query exceeds a limit.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn find_incidents(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
) -> Result<QueryResponse<IncidentReport>, QueryError> {
    let selection = request.selection.clone();
    let detect = move |timeline: &Timeline<'_>| {
        let callees = timeline.calls.keys().map(|it| &it.1);
        let mut nodes = timeline.requests.keys().chain(callees);
        let is_known = nodes.any(|it| selection.includes(it.service_name()));
        (timeline.steps, find_episodes(timeline), is_known)
    };
    let analysis = analyze_timeline(context, tenants, request, ReportContent::Timeline, detect);
    let detected = Box::pin(analysis).await?;
    let (steps, mut episodes, is_service_known) = detected.message;
    let is_detection_complete = detected.partial_reasons.is_empty();
    let mut notices = QueryResponse::new((), detected.partial_reasons);
    notices.add_warnings(detected.warnings);
    if episodes.len() > MAX_EPISODES {
        let selected = request.selection.service.as_ref();
        episodes.sort_by_key(|it| {
            (
                selected.is_some_and(|name| !it.reach.contains(name)),
                it.may_be_mix,
                !it.is_ongoing,
            )
        });
        notices.add_warnings(vec![format!(
            "only {MAX_EPISODES} of {} changes were examined; choose a shorter time range or a filter", episodes.len()
        )]);
        episodes.truncate(MAX_EPISODES);
    }
    let (mut explained, bytes_read) = (Vec::new(), AtomicU64::new(0));
    for episode in episodes {
        let response = Box::pin(explain(context, tenants, request, episode, &bytes_read)).await?;
        notices.add_partial_reasons(response.partial_reasons);
        notices.add_warnings(response.warnings);
        add_episode(&mut explained, response.message);
    }
    explained.sort_by_key(|it| !it.episode.is_ongoing);
    explained.retain(|it| it.involves(&request.selection));
    if let (Some(service), false, []) =
        (&request.selection.service, is_service_known, &explained[..])
    {
        notices.add_warnings(vec![format!(
            "no service `{service}` has requests in this time range"
        )]);
    }
    let (status, message) = status_and_message(&notices);
    let report = IncidentReport {
        start: steps.start_of(steps.history),
        end: steps.start_of(steps.count()),
        step_seconds: steps.seconds(),
        incidents: explained
            .into_iter()
            .map(ExplainedEpisode::into_incident)
            .collect(),
        is_detection_complete,
        status,
        message,
    };
    Ok(QueryResponse {
        warnings: notices.warnings,
        ..QueryResponse::new(report, notices.partial_reasons)
    })
}

struct ExplainedEpisode {
    episode: Episode,
    causes: Vec<Cause>,
}

/// Reads traces from before and during an episode, and finds its causes. If they cannot be read, the result is partial.
async fn explain(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
    mut episode: Episode,
    bytes_read: &AtomicU64,
) -> Result<QueryResponse<ExplainedEpisode>, QueryError> {
    let running = context.begin_query(tenants);
    let sampler = TraceSampler::new(tenants, SAMPLE, running.handle(), bytes_read);
    let mark_unreadable = |error: QueryError| {
        let reason = format!("cannot read the traces that would show an incident's cause: {error}");
        running.handle().mark_partial(reason);
    };
    let services = &episode.deepest_services;
    let (mut samples, mut notices) = ([Vec::new(), Vec::new()], QueryResponse::new((), Vec::new()));
    // If traffic only fell, there are no traces to compare.
    for (groups, steps) in samples
        .iter_mut()
        .zip(sampled_periods(&episode))
        .filter(|_| !services.is_empty())
    {
        let set = TraceSetQuery {
            query: search_for(request, services, None),
            range: episode.timeline_steps.time_range(steps),
        };
        match Box::pin(sampler.sample::<MeasurementGroup>(context, &set)).await {
            Ok(sample) => {
                groups.extend(
                    sample
                        .summaries
                        .into_iter()
                        .filter(|it| it.is_in_environment(&request.selection)),
                );
                notices.add_warnings(sample.warnings);
            }
            Err(error) => mark_unreadable(error),
        }
    }
    // The examples of a silent service are the last traces that it took part in.
    let [baseline, _] = sampled_periods(&episode);
    let range = episode
        .timeline_steps
        .time_range(baseline.start..episode.steps.start + 1);
    episode.silent_services.truncate(causes::MAX_CAUSES);
    for cause in &mut episode.silent_services {
        let service = SearchedService {
            name: cause.name.clone(),
            endpoints: Vec::new(),
        };
        let set = TraceSetQuery {
            query: search_for(request, &[service], None),
            range,
        };
        match Box::pin(sampler.newest(context, &set, causes::MAX_EXAMPLES)).await {
            Ok(traces) => cause.examples = traces.iter().map(ToString::to_string).collect(),
            Err(error) => mark_unreadable(error),
        }
    }
    notices.add_partial_reasons(running.partial_reasons()?);
    let analyze = move |_: &_| {
        let mut causes = causes::find_causes(&mut episode, samples);
        for silent in episode.silent_services.drain(..) {
            if causes.len() < causes::MAX_CAUSES && !causes.iter().any(|it| it.is_same_as(&silent))
            {
                causes.push(silent);
            }
        }
        Ok(ExplainedEpisode { episode, causes })
    };
    let explained = context.workers().run(running.handle(), analyze).await?;
    Ok(QueryResponse {
        warnings: notices.warnings,
        ..QueryResponse::new(explained, notices.partial_reasons)
    })
}

/// Returns the steps of the baseline, and the first steps of the episode. The step between them may already be affected.
fn sampled_periods(episode: &Episode) -> [Range<usize>; 2] {
    let length = (SAMPLED_MINUTES / episode.timeline_steps.minutes).max(2) as usize;
    let Range { start, end } = episode.steps;
    [
        start.saturating_sub(length)..start.saturating_sub(1),
        start..end.min(start + length),
    ]
}

/// Adds an episode to a list, unless it belongs to an episode in the list or is only a change in the mix of requests.
fn add_episode(list: &mut Vec<ExplainedEpisode>, mut new: ExplainedEpisode) {
    let pause = (MAX_PAUSE_MINUTES / new.episode.timeline_steps.minutes) as usize;
    let is_same = |known: &&mut ExplainedEpisode| {
        let is_within = |pause| are_within(&known.episode, &new.episode, pause);
        match (known.causes.first(), new.causes.first()) {
            (Some(known), Some(new)) => known.is_same_as(new) && is_within(pause),
            _ if recurs(&known.episode, &new.episode, pause) => true,
            (Some(_), None) => is_within(0) && is_part_of(&new.episode, &known.episode, pause),
            (None, Some(_)) => is_within(0) && is_part_of(&known.episode, &new.episode, pause),
            (None, None) => is_within(0) && are_related(&new.episode, &known.episode),
        }
    };
    let Some(known) = list.iter_mut().find(is_same) else {
        if !(new.causes.is_empty() && new.episode.may_be_mix) {
            list.push(new);
        }
        return;
    };
    let is_burst = recurs(&known.episode, &new.episode, pause);
    if known.causes.is_empty() && !new.causes.is_empty() {
        std::mem::swap(known, &mut new);
    }
    let (episode, other) = (&mut known.episode, new.episode);
    if new.causes.is_empty() == known.causes.is_empty() || is_burst {
        episode.steps =
            episode.steps.start.min(other.steps.start)..episode.steps.end.max(other.steps.end);
        episode.is_ongoing |= other.is_ongoing;
    }
    for symptom in other.symptoms {
        if !episode.symptoms.iter().any(|it| it.is_same_as(&symptom)) {
            episode.symptoms.push(symptom);
        }
    }
}

fn are_within(one: &Episode, other: &Episode, pause: usize) -> bool {
    one.steps.start <= other.steps.end + pause && other.steps.start <= one.steps.end + pause
}

/// Whether two episodes are bursts of one fault. A later burst can lack a cause, because its baseline has the earlier ones.
fn recurs(one: &Episode, other: &Episode, pause: usize) -> bool {
    are_within(one, other, pause)
        && (other.symptoms.iter()).any(|it| it.is_same_as(&one.symptoms[0]))
}

/// Whether an episode without a cause of its own can be an effect of `whole`. It must not last much longer.
fn is_part_of(part: &Episode, whole: &Episode, max_lag: usize) -> bool {
    are_related(part, whole)
        && part.steps.end <= whole.steps.end + max_lag
        && (whole.is_ongoing || !part.is_ongoing)
}

/// Whether a service with a symptom in one episode is, or depends on, such a service in the other.
fn are_related(one: &Episode, other: &Episode) -> bool {
    let reaches =
        |from: &Episode, to: &Episode| to.descriptions().any(|it| from.reach.contains(&it.service));
    reaches(one, other) || reaches(other, one)
}

impl ExplainedEpisode {
    /// Whether a selected service has a symptom or is a cause.
    fn involves(&self, selection: &ServiceSelection) -> bool {
        let affected = self
            .episode
            .descriptions()
            .map(|it| (&it.service, &it.namespace));
        let mut services = affected.chain(self.causes.iter().map(|it| (&it.name, &it.namespace)));
        services.any(|(name, namespace)| selection.includes(ServiceName { name, namespace }))
    }

    fn into_incident(self) -> Incident {
        let (
            Self {
                mut episode,
                causes,
            },
            mut endpoints,
        ) = (self, Vec::new());
        let (steps, [baseline, _]) = (episode.timeline_steps, sampled_periods(&episode));
        for symptom in episode.descriptions() {
            let endpoint = symptom.endpoint.clone().map(|name| AffectedEndpoint {
                service: symptom.service.clone(),
                namespace: symptom.namespace.clone(),
                name,
            });
            endpoints.extend(endpoint.filter(|it| !endpoints.contains(it)));
        }
        let symptoms = Vec::from_iter(episode.descriptions().take(MAX_SYMPTOMS).cloned());
        let symptom = &symptoms[0].summary;
        let first_charted = steps.history.min(baseline.start);
        Incident {
            start: steps.start_of(episode.steps.start),
            end: (!episode.is_ongoing).then(|| steps.start_of(episode.steps.end)),
            baseline_start: steps.start_of(baseline.start),
            summary: match causes.first() {
                Some(cause) => format!("{symptom}, because {}", cause.summary),
                None => format!("{symptom}, with no clear cause."),
            },
            symptoms,
            endpoints,
            causes,
            chart: SymptomChart {
                start: steps.start_of(first_charted),
                values: episode.symptoms[0].values.split_off(first_charted),
            },
        }
    }
}
