//! The slowest database statements of a service, estimated from a sample of its traces.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::{TenantId, TimeRange, semconv};
use takt_query::scan::{ReportContent, ServiceSelection};
use takt_query::{QueryError, QueryResponse, RequestContext};
use takt_trace::services::NodeKind;

use crate::measurements::{
    Measurement, MeasurementGroup, SearchedService, WorkKind, search_for, weighted_quantile,
};
use crate::sample::{SampleLimits, TraceSampler, TraceSetQuery};
use crate::timeline::{Timeline, TimelineRequest, analyze_timeline};
use crate::{ReportStatus, status_and_message};

const SAMPLE: SampleLimits = SampleLimits {
    traces: 500,
    probes: 16,
};
const MAX_STATEMENTS: usize = 20;

/// The response of `/api/statements`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StatementReport {
    pub statements: Vec<StatementStats>,
    pub sampled_traces: usize,
    pub status: ReportStatus,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StatementStats {
    pub database: String,
    pub statement: String,
    pub calls: f64,
    pub errors: f64,
    pub total_seconds: f64,
    pub mean_seconds: f64,
    pub p95_seconds: f64,
    /// The trace with the slowest sampled call.
    pub example: String,
}

/// Lists the statements that take the most time in total.
///
/// # Errors
/// Fails if the filter is invalid, no block can be read, or the request exceeds a limit.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn statement_report(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TimelineRequest,
) -> Result<QueryResponse<StatementReport>, QueryError> {
    let selection = request.selection.clone();
    let count = move |timeline: &Timeline<'_>| count_calls(timeline, &selection);
    let analysis = analyze_timeline(context, tenants, request, ReportContent::Timeline, 0, count);
    let counted = Box::pin(analysis).await?;
    let mut response = QueryResponse::new(StatementReport::default(), counted.partial_reasons);
    response.add_warnings(counted.warnings);
    let Some(DatabaseCalls { totals, range }) = counted.message else {
        (response.message.status, response.message.message) = status_and_message(&response);
        return Ok(response);
    };
    let running = context.begin_query(tenants);
    let bytes_read = AtomicU64::new(0);
    let sampler = TraceSampler::new(tenants, SAMPLE, running.handle(), &bytes_read);
    let service = request
        .selection
        .service
        .clone()
        .map(|name| SearchedService {
            name,
            endpoints: Vec::new(),
        });
    let has_system = semconv::DB_SYSTEM.map(|key| format!("span.{key} != nil"));
    let is_statement = format!("({})", has_system.join(" || "));
    let set = TraceSetQuery {
        query: search_for(request, service.as_slice(), Some(&is_statement)),
        range,
    };
    let sample = Box::pin(sampler.sample::<MeasurementGroup>(context, &set)).await?;
    response.add_partial_reasons(running.partial_reasons()?);
    let selection = request.selection.clone();
    let build = move |_: &_| {
        response.message.statements = slowest_statements(&sample.summaries, &selection, &totals);
        response.message.sampled_traces = sample.traces;
        response.add_warnings(sample.warnings);
        (response.message.status, response.message.message) = status_and_message(&response);
        Ok(response)
    };
    context.workers().run(running.handle(), build).await
}

/// The exact number of calls to each database, and the part of the time range that has such calls.
struct DatabaseCalls {
    totals: BTreeMap<String, f64>,
    range: TimeRange,
}

/// Returns `None` if the selected services call no database.
fn count_calls(timeline: &Timeline<'_>, selection: &ServiceSelection) -> Option<DatabaseCalls> {
    let (steps, mut totals, mut busy) = (timeline.steps, BTreeMap::new(), BTreeSet::new());
    for ((caller, callee), series) in &timeline.calls {
        if callee.kind != NodeKind::Database || !selection.includes(caller.service_name()) {
            continue;
        }
        let counts = series
            .by_step(steps)
            .into_iter()
            .enumerate()
            .skip(steps.history);
        for (step, calls) in counts.filter(|(_, calls)| calls.total > 0.0) {
            *totals.entry(callee.name.to_owned()).or_default() += calls.total;
            busy.insert(step);
        }
    }
    let range = steps.time_range(*busy.first()?..busy.last()? + 1);
    Some(DatabaseCalls { totals, range })
}

/// The sample decides only how the `totals` of each database divide among its statements.
fn slowest_statements(
    groups: &[MeasurementGroup],
    selection: &ServiceSelection,
    totals: &BTreeMap<String, f64>,
) -> Vec<StatementStats> {
    let mut sampled = BTreeMap::<&String, f64>::new();
    let mut calls = BTreeMap::<_, Vec<&Measurement>>::new();
    for group in groups.iter().filter(|it| it.is_in_environment(selection)) {
        if let WorkKind::Call(database) = &group.work.kind
            && database.kind == NodeKind::Database
            && selection.includes(group.work.service.id().service_name())
        {
            let key = (&database.name, &group.work.operation);
            *sampled.entry(&database.name).or_default() +=
                group.measurements.iter().map(|it| it.weight).sum::<f64>();
            calls.entry(key).or_default().extend(&group.measurements);
        }
    }
    let stats = calls
        .into_iter()
        .filter_map(|((database, statement), calls)| {
            let scale = totals.get(database)? / sampled[database];
            let seconds = |it: &Measurement| it.seconds.unwrap_or_default();
            let times = Vec::from_iter(calls.iter().map(|it| (seconds(it), scale * it.weight)));
            let count: f64 = times.iter().map(|(_, weight)| weight).sum();
            let total_seconds: f64 = times.iter().map(|(time, weight)| time * weight).sum();
            let failed = calls.iter().filter(|it| it.failure.is_some());
            let slowest = calls
                .iter()
                .max_by(|a, b| seconds(a).total_cmp(&seconds(b)))?;
            Some(StatementStats {
                database: database.clone(),
                statement: statement.clone(),
                calls: count,
                errors: failed.fold(0.0, |sum, it| sum + scale * it.weight),
                total_seconds,
                mean_seconds: total_seconds / count,
                p95_seconds: weighted_quantile(times, 0.95)?,
                example: slowest.trace.to_string(),
            })
        });
    let mut stats = Vec::from_iter(stats);
    stats.sort_by(|a, b| b.total_seconds.total_cmp(&a.total_seconds));
    stats.truncate(MAX_STATEMENTS);
    stats
}
