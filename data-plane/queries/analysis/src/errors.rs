//! The error groups of `/api/errors`: failures by the service in which they began, their
//! cause and the functions that threw it.

mod variants;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::TenantId;
use takt_query::scan::{ReportContent, ServiceSelection};
use takt_query::{QueryError, QueryResponse, RequestContext};
use takt_trace::services::ErrorDescription;

use crate::timeline::{
    FailureSeries, Series, ServicePart, StepCounts, Steps, Timeline, TimelineRequest,
    analyze_timeline,
};
use crate::{ReportStatus, status_and_message};
use variants::{GroupOutline, have_earlier_variants};

/// The time before the requested range that shows whether an error is new.
const HISTORY_MINUTES: u32 = 120;
const MAX_GROUPS: usize = 200;
const MAX_LISTED: usize = 10;
/// A group is new only if, at its rate since it first occurred, it would have occurred this often before.
const MIN_MISSED_FAILURES: f64 = 3.0;
/// It must also have this many stored failures. Otherwise each variant of a message with a name in it would be new.
const MIN_NEW_FAILURES: f64 = 3.0;

/// The response of `/api/errors`. Times are Unix seconds.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ErrorReport {
    pub start: u64,
    pub end: u64,
    pub step_seconds: u64,
    pub groups: Vec<ErrorGroup>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omitted_groups: Option<usize>,
    pub status: ReportStatus,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ErrorGroup {
    pub service: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    pub r#type: String,
    pub message: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub frames: Vec<String>,
    /// The types of the exceptions in which this cause was reported.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub wrappers: Vec<String>,
    pub count: f64,
    pub is_new: bool,
    /// The start of the first step with a failure, and the end of the last one.
    pub first_seen: u64,
    pub last_seen: u64,
    pub trend: Vec<f64>,
    pub versions: Vec<NamedCount>,
    pub operations: Vec<NamedCount>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NamedCount {
    pub name: String,
    pub count: f64,
}

/// Groups the failures of a time range. New groups come first, and then the most frequent ones.
///
/// # Errors
/// Fails if the filter or the time range is invalid, no block can be read, or the query exceeds a limit.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn error_report(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
) -> Result<QueryResponse<ErrorReport>, QueryError> {
    let selection = request.selection.clone();
    let build = move |timeline: &Timeline<'_>| build_report(timeline, &selection);
    let content = ReportContent::Failures;
    let analysis = analyze_timeline(context, tenants, request, content, HISTORY_MINUTES, build);
    let mut response = Box::pin(analysis).await?;
    (response.message.status, response.message.message) = status_and_message(&response);
    Ok(response)
}

fn build_report(timeline: &Timeline<'_>, selection: &ServiceSelection) -> ErrorReport {
    let selected = timeline.failures.iter();
    let selected = selected.filter(|((service, _), _)| selection.includes(service.service_name()));
    let mut groups = Vec::new();
    for of_service in Vec::from_iter(selected).chunk_by(|a, b| a.0.0 == b.0.0) {
        let requests = timeline.requests_of(of_service[0].0.0);
        let outlines = of_service.iter().map(|&(key, series)| GroupOutline {
            description: ErrorDescription::parse(key.1),
            wrappers: &series.wrappers,
            first_step: first_failure(&series.all.by_step(timeline.steps)).unwrap_or(usize::MAX),
        });
        let are_known = have_earlier_variants(&Vec::from_iter(outlines));
        for (&(key, series), is_known) in of_service.iter().zip(are_known) {
            if let Some(mut group) = build_group(timeline.steps, *key, series, &requests) {
                group.is_new &= !is_known;
                groups.push(group);
            }
        }
    }
    groups.sort_by(|a, b| b.is_new.cmp(&a.is_new).then(b.count.total_cmp(&a.count)));
    let omitted_groups = groups.len().checked_sub(MAX_GROUPS).filter(|it| *it > 0);
    groups.truncate(MAX_GROUPS);
    let steps = timeline.steps;
    ErrorReport {
        start: steps.start_of(steps.history),
        end: steps.start_of(steps.count()),
        step_seconds: steps.seconds(),
        groups,
        omitted_groups,
        ..ErrorReport::default()
    }
}

/// Returns `None` if the group has no failure in the requested range.
fn build_group(
    steps: Steps,
    (service, description): ServicePart<'_>,
    series: &FailureSeries<'_>,
    requests: &[StepCounts],
) -> Option<ErrorGroup> {
    let failures = series.all.by_step(steps);
    let first = first_failure(&failures)?;
    let last = failures.iter().rposition(|it| it.total > 0.0);
    let last = last.filter(|it| *it >= steps.history)?;
    let count = total(&failures[steps.history..]);
    let (before, since) = requests.split_at(first);
    let missed = count / total(since).max(count) * total(before);
    let error = ErrorDescription::parse(description);
    let wrappers = series.wrappers.iter().filter(|it| !it.is_empty());
    Some(ErrorGroup {
        service: service.name.to_owned(),
        namespace: service.namespace.to_owned(),
        r#type: error.kind.to_owned(),
        message: error.message.to_owned(),
        frames: error.frames().map(str::to_owned).collect(),
        wrappers: wrappers
            .take(MAX_LISTED)
            .map(|it| (*it).to_owned())
            .collect(),
        count,
        is_new: missed >= MIN_MISSED_FAILURES
            && failures.iter().map(|it| it.stored).sum::<f64>() >= MIN_NEW_FAILURES,
        first_seen: steps.start_of(first),
        last_seen: steps.start_of(last + 1),
        trend: failures[steps.history..]
            .iter()
            .map(|it| it.total)
            .collect(),
        versions: most_frequent(&series.by_version, steps),
        operations: most_frequent(&series.by_operation, steps),
    })
}

/// Returns the first step with a failure.
fn first_failure(failures: &[StepCounts]) -> Option<usize> {
    failures.iter().position(|it| it.total > 0.0)
}

fn most_frequent(series: &BTreeMap<&str, Series<'_>>, steps: Steps) -> Vec<NamedCount> {
    let counts = series.iter().map(|(name, series)| NamedCount {
        name: (*name).to_owned(),
        count: series.total_in_range(steps),
    });
    let mut counts = Vec::from_iter(counts.filter(|it| it.count > 0.0 && !it.name.is_empty()));
    counts.sort_by(|a, b| b.count.total_cmp(&a.count));
    counts.truncate(MAX_LISTED);
    counts
}

fn total(steps: &[StepCounts]) -> f64 {
    steps.iter().map(|it| it.total).sum()
}
