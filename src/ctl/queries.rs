//! Logged and running queries as a table, with one row for each query.

use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use takt_control_wire::takt::admin::v1::{QueryOutcome, QueryRecord};

use super::text::format_time;
use crate::terminal::table::format_table;
use crate::terminal::units::{format_bytes, format_duration};

pub(super) const QUERY_RECORD: &str = "takt.admin.v1.QueryRecord";
const LIST_REQUEST: &str = "takt.admin.v1.ListQueriesRequest";

/// Parameters that say little about what a caller has read. `--output yaml` shows them.
const MINOR_PARAMETERS: [&str; 9] = [
    "start",
    "end",
    "since",
    "step",
    "limit",
    "spss",
    "exemplars",
    "minDuration",
    "maxDuration",
];

/// Whether `request` lists the query log without a start time. All of its pages would be too many.
pub(super) fn lists_whole_log(request: &DynamicMessage) -> bool {
    request.descriptor().full_name() == LIST_REQUEST && !request.has_field_by_name("from")
}

pub(super) fn format_queries(queries: &[Value]) -> String {
    let queries = queries.iter().filter_map(Value::as_message);
    let queries = queries.filter_map(|query| query.transcode_to::<QueryRecord>().ok());
    let queries = Vec::from_iter(queries);
    let Some(first) = queries.first() else {
        return "none\n".to_owned();
    };

    if first.outcome() == QueryOutcome::Running {
        let headings = ["ID", "TENANT", "CALLER", "AGE", "BYTES", "QUERY"];
        let mut rows = vec![headings.map(str::to_owned)];
        rows.extend(queries.iter().map(running_row));
        return format_table(&rows);
    }
    let headings = ["STARTED", "CALLER", "OUTCOME", "DURATION", "BYTES", "QUERY"];
    let mut rows = vec![headings.map(str::to_owned)];
    rows.extend(queries.iter().map(logged_row));
    format_table(&rows)
}

fn running_row(query: &QueryRecord) -> [String; 6] {
    [
        query.id.clone(),
        query.tenant.clone(),
        query.caller.clone(),
        format_duration(query.duration_ns),
        format_bytes(query.bytes_read as f64),
        describe(query),
    ]
}

fn logged_row(query: &QueryRecord) -> [String; 6] {
    let outcome = query.outcome().as_str_name();
    let outcome = outcome.trim_start_matches("QUERY_OUTCOME_");
    let mut outcome = outcome.to_lowercase().replace('_', "-");
    if query.count > 1 {
        outcome = format!("{outcome} ({} times)", query.count);
    }

    [
        format_time(query.started_at),
        query.caller.clone(),
        outcome,
        format_duration(query.duration_ns),
        format_bytes(query.bytes_read as f64),
        describe(query),
    ]
}

/// Returns the operation, the query, the main parameters and the first line of any error.
fn describe(query: &QueryRecord) -> String {
    let mut parts = vec![query.operation.as_str()];
    parts.extend(query.query.lines().map(str::trim));
    let mut text = parts.join(" ");

    for (name, value) in &query.parameters {
        if !MINOR_PARAMETERS.contains(&name.as_str()) {
            text = format!("{text} {name}={value}");
        }
    }
    match query.message.lines().next() {
        Some(message) => format!("{text} ({message})"),
        None => text,
    }
}
