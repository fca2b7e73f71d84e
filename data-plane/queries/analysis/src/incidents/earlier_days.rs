//! Recognizes the slowdowns and the losses of traffic that happen at the same time every day or
//! every week.

use std::time::Duration;

use takt_model::{TenantId, TimeRange};
use takt_query::RequestContext;
use takt_query::scan::ReportContent;

use super::episodes::Episode;
use super::report::{Symptom, SymptomKind};
use super::symptoms::find_symptoms;
use crate::timeline::{Timeline, TimelineRequest, analyze_timeline};

/// An episode is usual if it happened on all days of one of these lists, counted back from its own.
const SCHEDULES: [[u32; 2]; 2] = [[1, 2], [7, 14]];
const DAY: Duration = Duration::from_hours(24);
/// Maximum difference between the times of day at which two symptoms begin.
const MAX_SHIFT: Duration = Duration::from_mins(30);
/// A longer episode is no part of a daily routine.
const MAX_LENGTH: Duration = Duration::from_hours(12);
const HISTORY_MINUTES: u32 = 60;
/// The episode may be longer or slower than the earlier one by this factor.
const MAX_GROWTH: f64 = 2.0;

/// Whether the serious symptoms of an episode are part of the system's routine. Failures never are, and
/// a day that cannot be read proves nothing.
pub(super) async fn is_routine(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
    episode: &Episode,
) -> bool {
    let mut serious = episode.symptoms.iter().filter(|it| it.harm.is_serious);
    if serious.any(|it| it.description.kind == SymptomKind::Errors) {
        return false;
    }

    let happened = |days| Box::pin(happened_days_ago(context, tenants, request, episode, days));
    for [recent, earlier] in SCHEDULES {
        if happened(recent).await && happened(earlier).await {
            return true;
        }
    }
    false
}

async fn happened_days_ago(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
    episode: &Episode,
    days: u32,
) -> bool {
    let period = episode.timeline_steps.time_range(episode.steps.clone());
    let length = period.end.since(period.start);
    if length > MAX_LENGTH || period.start.as_secs() < (DAY * days + MAX_SHIFT).as_secs() {
        return false;
    }
    let start = period.start.minus(DAY * days);
    let earlier = TimelineRequest {
        window: TimeRange {
            start: start.minus(MAX_SHIFT),
            end: start.plus(length + MAX_SHIFT),
        },
        ..request.clone()
    };

    let symptoms = Vec::from_iter(episode.leading_symptoms().map(|it| it.description.clone()));
    let has_symptoms = move |timeline: &Timeline<'_>| {
        let at_same_time = find_symptoms(timeline).into_iter().filter(|it| {
            let period = timeline.steps.time_range(it.change.steps.clone());
            let shift = period.start.since(start).max(start.since(period.start));
            shift <= MAX_SHIFT && length <= period.end.since(period.start).mul_f64(MAX_GROWTH)
        });
        let earlier = Vec::from_iter(at_same_time.map(|it| it.describe()));
        let happened = |own: &Symptom| earlier.iter().any(|it| is_comparable(own, it));
        symptoms.iter().all(happened)
    };
    let content = ReportContent::Timeline;
    let found = analyze_timeline(
        context,
        tenants,
        &earlier,
        content,
        HISTORY_MINUTES,
        has_symptoms,
    );
    match Box::pin(found).await {
        Ok(found) => found.message && found.partial_reasons.is_empty(),
        Err(error) => {
            tracing::debug!(%error, days, "cannot compare an incident with an earlier day");
            false
        }
    }
}

fn is_comparable(own: &Symptom, earlier: &Symptom) -> bool {
    own.is_like(earlier)
        && (own.kind == SymptomKind::Traffic || own.current <= MAX_GROWTH * earlier.current)
}
