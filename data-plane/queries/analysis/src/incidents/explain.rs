//! Reads the traces that show the causes of an episode.

use std::ops::Range;
use std::sync::atomic::AtomicU64;

use takt_model::TenantId;
use takt_query::work::QueryHandle;
use takt_query::{QueryError, QueryResponse, RequestContext};
use takt_traceql::Static;

use super::causes::{MAX_CAUSES, TracedCause, find_causes};
use super::conditions::{self, TraceAttributes};
use super::description::MAX_EXAMPLES;
use super::episodes::Episode;
use super::report::CauseKind;
use super::silence::PIPELINE;
use crate::measurements::{MeasurementGroup, SearchedService, search_for};
use crate::sample::{SampleLimits, TraceSampler, TraceSetQuery, TraceSummary};
use crate::timeline::TimelineRequest;

/// The limits of the sample from before an episode, and of the one from during it.
const SAMPLE: SampleLimits = SampleLimits {
    traces: 1000,
    probes: 4,
};
/// Maximum length of each of the two sampled periods, unless that is less than two steps.
const SAMPLED_MINUTES: u32 = 40;

/// Returns the steps of the baseline, and the first steps of the episode. The step between them may already be affected.
pub(super) fn sampled_periods(episode: &Episode) -> [Range<usize>; 2] {
    let length = (SAMPLED_MINUTES / episode.timeline_steps.minutes).max(2) as usize;
    let Range { start, end } = episode.steps;
    let end = episode.next_onset.map_or(end, |onset| onset.min(end));
    [
        start.saturating_sub(length)..start.saturating_sub(1),
        start..end.min(start + length),
    ]
}

/// Reads traces from before and during an episode, and finds its causes. If they cannot be read, the result is partial.
pub(super) async fn explain(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
    episode: Episode,
    bytes_read: &AtomicU64,
) -> Result<QueryResponse<(Episode, Vec<TracedCause>)>, QueryError> {
    let running = context.begin_query(tenants);
    let handle = running.handle();
    let mut reader = EpisodeReader {
        context,
        request,
        handle,
        sampler: TraceSampler::new(tenants, SAMPLE, handle, bytes_read),
        warnings: Vec::new(),
    };

    let [baseline, period] = sampled_periods(&episode);
    let before = reader.measurements(&episode, baseline).await;
    let during = reader.measurements(&episode, period.clone()).await;
    let compare = move |_: &_| {
        let causes = find_causes(&episode, [before, during]);
        Ok((episode, causes))
    };
    let (mut episode, mut causes) = context.workers().run(handle, compare).await?;

    // Reading all attributes is expensive, so only incidents are narrowed down by them.
    if episode.is_serious() && causes.iter().any(|it| conditions::can_narrow(&it.outcomes)) {
        let traces: Vec<TraceAttributes> = reader.sample(&episode, period).await;
        let narrow = move |_: &_| {
            for TracedCause {
                cause, outcomes, ..
            } in &mut causes
            {
                cause.narrow_to(conditions::narrow(outcomes, &traces));
            }
            Ok(causes)
        };
        causes = context.workers().run(handle, narrow).await?;
    }
    reader.add_silences(&mut episode, &mut causes).await;

    let mut response = QueryResponse::new((episode, causes), running.partial_reasons()?);
    response.add_warnings(reader.warnings);
    Ok(response)
}

struct EpisodeReader<'a> {
    context: &'a RequestContext,
    request: &'a TimelineRequest,
    handle: &'a QueryHandle,
    sampler: TraceSampler<'a>,
    warnings: Vec<String>,
}

impl EpisodeReader<'_> {
    async fn measurements(
        &mut self,
        episode: &Episode,
        steps: Range<usize>,
    ) -> Vec<MeasurementGroup> {
        let mut groups: Vec<MeasurementGroup> = self.sample(episode, steps).await;
        groups.retain(|it| it.is_in_environment(&self.request.selection));
        groups
    }

    /// Samples the traces of the episode's deepest services, without their health checks.
    async fn sample<T: TraceSummary>(&mut self, episode: &Episode, steps: Range<usize>) -> Vec<T> {
        if episode.deepest_services.is_empty() {
            return Vec::new();
        }
        let differs = |name: &String| format!("name != {}", Static::String(name.clone()));
        let is_work = Vec::from_iter(episode.health_checks.iter().map(differs)).join(" && ");
        let condition = Some(is_work.as_str()).filter(|it| !it.is_empty());
        let set = TraceSetQuery {
            query: search_for(self.request, &episode.deepest_services, condition),
            range: episode.timeline_steps.time_range(steps),
        };

        match Box::pin(self.sampler.sample(self.context, &set)).await {
            Ok(sample) => {
                self.warnings.extend(sample.warnings);
                sample.summaries
            }
            Err(error) => {
                self.mark_unreadable(&error);
                Vec::new()
            }
        }
    }

    /// Appends the causes of the episode's losses of traffic. The examples of a silent service are
    /// the last traces that it took part in.
    async fn add_silences(&self, episode: &mut Episode, causes: &mut Vec<TracedCause>) {
        let [baseline, _] = sampled_periods(episode);
        let steps = baseline.start..episode.steps.start + 1;
        let range = episode.timeline_steps.time_range(steps);

        let mut silences = std::mem::take(&mut episode.silences);
        // Missing spans do not explain why requests fail or are slow.
        if !episode.deepest_services.is_empty() {
            silences.retain(|it| it.kind != CauseKind::Telemetry);
        }
        silences.sort_by_key(|it| (it.name != PIPELINE, it.kind));

        for mut cause in silences {
            if causes.len() == MAX_CAUSES || causes.iter().any(|it| it.cause.is_same_as(&cause)) {
                continue;
            }
            if cause.name == PIPELINE {
                causes.push(cause.into());
                return;
            }

            let service = SearchedService {
                name: cause.name.clone(),
                endpoints: Vec::new(),
            };
            let set = TraceSetQuery {
                query: search_for(self.request, &[service], None),
                range,
            };
            match Box::pin(self.sampler.newest(self.context, &set, MAX_EXAMPLES)).await {
                Ok(traces) => cause.examples = traces.iter().map(ToString::to_string).collect(),
                Err(error) => self.mark_unreadable(&error),
            }
            causes.push(cause.into());
        }
    }

    fn mark_unreadable(&self, error: &QueryError) {
        let reason = format!("cannot read the traces that would show an incident's cause: {error}");
        self.handle.mark_partial(reason);
    }
}
