//! The slowest database statements of a service, estimated from a sample of its traces.

use std::collections::BTreeMap;

use serde::Serialize;
use takt_model::TenantId;
use takt_query::scan::ServiceSelection;
use takt_query::{QueryError, QueryResponse, RequestContext};
use takt_trace::services::NodeKind;
use takt_trace_view::statement::SYSTEM_KEYS;

use crate::measurements::{Measurement, MeasurementGroup, WorkKind, search_for, weighted_quantile};
use crate::sample::{TraceSampler, TraceSetQuery};
use crate::timeline::{TimelineRequest, status_and_message};

const SAMPLE_TRACES: usize = 500;
const MAX_STATEMENTS: usize = 20;

/// The response of `/api/statements`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StatementReport {
    statements: Vec<StatementStats>,
    sampled_traces: usize,
    status: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    message: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct StatementStats {
    database: String,
    statement: String,
    calls: f64,
    errors: f64,
    total_seconds: f64,
    mean_seconds: f64,
    p95_seconds: f64,
    /// The trace with the slowest sampled call.
    example: String,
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
    if let Some(filter) = &request.filter {
        takt_traceql::parse_filter(filter).map_err(|it| QueryError::Query(it.explain(filter)))?;
    }
    let running = context.begin_query(tenants);
    let sampler = TraceSampler::new(tenants, SAMPLE_TRACES, running.handle());
    let [current, earlier] = SYSTEM_KEYS;
    let is_statement = format!("(span.{current} != nil || span.{earlier} != nil)");
    let set = TraceSetQuery {
        query: search_for(
            request,
            request.selection.service.as_deref().as_slice(),
            Some(&is_statement),
        ),
        range: request.window,
    };
    let sample = Box::pin(sampler.sample::<MeasurementGroup>(context, &set)).await?;
    let (missing, selection) = (running.partial_reasons()?, request.selection.clone());
    let build = move |_: &_| {
        let report = StatementReport {
            statements: slowest_statements(&sample.summaries, &selection),
            sampled_traces: sample.traces,
            ..StatementReport::default()
        };
        let mut response = QueryResponse::new(report, missing);
        response.add_warnings(sample.warnings);
        (response.message.status, response.message.message) = status_and_message(&response);
        Ok(response)
    };
    context.workers().run(running.handle(), build).await
}

fn slowest_statements(
    groups: &[MeasurementGroup],
    selection: &ServiceSelection,
) -> Vec<StatementStats> {
    let mut calls = BTreeMap::<_, Vec<&Measurement>>::new();
    for group in groups.iter().filter(|it| it.is_in_environment(selection)) {
        if let WorkKind::Call(database) = &group.work.kind
            && database.kind == NodeKind::Database
            && selection.includes(group.work.service.id().service_name())
        {
            let key = (&database.name, &group.work.operation);
            calls.entry(key).or_default().extend(&group.measurements);
        }
    }
    let stats = calls
        .into_iter()
        .filter_map(|((database, statement), calls)| {
            let seconds = |it: &Measurement| it.seconds.unwrap_or_default();
            let times = Vec::from_iter(calls.iter().map(|it| (seconds(it), it.weight)));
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
                errors: failed.fold(0.0, |sum, it| sum + it.weight),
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
