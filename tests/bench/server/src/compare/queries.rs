//! The queries of the comparison, and the check that both servers return the same results.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::Context as _;
use serde_json::Value;
use takt_testkit::Client;
use tokio::time::Instant;

/// Relative difference that two values may have, because the servers add floating-point numbers in different orders.
const TOLERANCE: f64 = 1e-6;

#[derive(Debug)]
pub(super) struct Query {
    pub(super) name: &'static str,
    kind: QueryKind,
    /// TraceQL, or a trace ID.
    text: String,
}

#[derive(Debug, Clone, Copy)]
enum QueryKind {
    Trace,
    Search { limit: usize },
    Metrics { step_seconds: u32 },
}

#[derive(Debug)]
pub(super) struct Response {
    /// Time until the whole body has arrived.
    pub(super) time: Duration,
    pub(super) summary: ResultSummary,
}

/// The part of a result that must be the same for both servers: a number for each span, trace or series.
#[derive(Debug, Default)]
pub(super) struct ResultSummary(BTreeMap<String, f64>);

/// Returns the queries in the order of the table. Each has a result that is not empty on the shop corpus.
pub(super) fn all(trace_id: &str) -> Vec<Query> {
    const RATE: &str = "{ } | rate() by (resource.service.name)";
    let query = |name, kind, text: &str| Query {
        name,
        kind,
        text: text.to_owned(),
    };
    let all_matches = QueryKind::Search { limit: 1000 };
    let per_minute = QueryKind::Metrics { step_seconds: 60 };
    vec![
        query("Trace by ID", QueryKind::Trace, trace_id),
        query(
            "Search for 20 errors of a service",
            QueryKind::Search { limit: 20 },
            r#"{ resource.service.name = "payment" && status = error }"#,
        ),
        query(
            "Search for all traces of a user",
            all_matches,
            r#"{ span.app.user_id = "u-0000012" }"#,
        ),
        query(
            "Search by regular expression and duration",
            all_matches,
            r#"{ span.db.statement =~ "SELECT.*orders.*|UPDATE.*" && duration > 20ms }"#,
        ),
        query("Rate by service", per_minute, RATE),
        query(
            "p99 of duration by service",
            per_minute,
            "{ } | quantile_over_time(duration, .99) by (resource.service.name)",
        ),
        // Takt has no rollups for the next two queries, so both servers scan the spans.
        query(
            "Rate by service in steps of 59 s",
            QueryKind::Metrics { step_seconds: 59 },
            RATE,
        ),
        query(
            "Sum of an attribute by another attribute",
            per_minute,
            "{ } | sum_over_time(span.app.amount) by (span.app.currency)",
        ),
    ]
}

impl Query {
    /// Runs the query over a time range in Unix seconds. A lookup by trace ID has no time range.
    pub(super) async fn run(
        &self,
        client: &Client,
        range: &Range<u64>,
    ) -> anyhow::Result<Response> {
        let began = Instant::now();
        let answer = match self.kind {
            QueryKind::Trace => client.get(&format!("/api/traces/{}", self.text)).await,
            QueryKind::Search { limit } => {
                let limit = Some(("limit", limit.to_string()));
                get_traceql(client, "/api/search", &self.text, range, limit).await
            }
            QueryKind::Metrics { step_seconds } => {
                let step = Some(("step", format!("{step_seconds}s")));
                // With this hint, Takt estimates quantiles as Tempo does.
                let query = format!("{} with (precise=false)", self.text);
                get_traceql(client, "/api/metrics/query_range", &query, range, step).await
            }
        };
        let time = began.elapsed();
        let body = answer.and_then(|answer| answer.json());
        let body = body.with_context(|| format!("the query `{}` failed", self.text))?;
        let summary = ResultSummary::from_body(self.kind, &body);
        Ok(Response { time, summary })
    }
}

/// Returns the number of spans that the server finds in a time range.
pub(super) async fn count_spans(client: &Client, range: &Range<u64>) -> anyhow::Result<f64> {
    let query = "{ } | count_over_time()";
    let answer = get_traceql(client, "/api/metrics/query", query, range, None).await?;
    Ok(answer.json()?["series"][0]["value"].as_f64().unwrap_or(0.0))
}

async fn get_traceql(
    client: &Client,
    path: &str,
    query: &str,
    range: &Range<u64>,
    extra: Option<(&str, String)>,
) -> anyhow::Result<takt_testkit::HttpResponse> {
    let (start, end) = (range.start.to_string(), range.end.to_string());
    let mut parameters = vec![
        ("q", query),
        ("start", start.as_str()),
        ("end", end.as_str()),
    ];
    if let Some((name, value)) = &extra {
        parameters.push((*name, value.as_str()));
    }
    client.get_with(path, &parameters).await
}

impl ResultSummary {
    fn from_body(kind: QueryKind, body: &Value) -> Self {
        let mut summary = Self::default();
        match kind {
            QueryKind::Trace => {
                let scopes =
                    array_items(body, "batches").flat_map(|batch| array_items(batch, "scopeSpans"));
                for span in scopes.flat_map(|scope| array_items(scope, "spans")) {
                    summary.add(format!("span {}", span["spanId"]), 1.0);
                }
            }
            // A search that reaches its limit may return any of the matching traces, so only their number counts.
            QueryKind::Search { limit } if array_items(body, "traces").count() >= limit => {
                for _ in array_items(body, "traces") {
                    summary.add("the number of traces".to_owned(), 1.0);
                }
            }
            QueryKind::Search { .. } => {
                for trace in array_items(body, "traces") {
                    let id = trace["traceID"].as_str().unwrap_or_default();
                    summary.add(format!("trace {id:0>32}"), 1.0);
                }
            }
            QueryKind::Metrics { .. } => {
                for series in array_items(body, "series") {
                    let label = |label: &Value| format!("{}={}", label["key"], label["value"]);
                    let mut labels: Vec<String> =
                        array_items(series, "labels").map(label).collect();
                    labels.sort_unstable();
                    let values =
                        array_items(series, "samples").filter_map(|it| it["value"].as_f64());
                    summary.add(format!("the sum of {}", labels.join(", ")), values.sum());
                }
            }
        }
        summary
    }

    /// Ignores zeros, because a server may omit a series that has only zeros.
    fn add(&mut self, key: String, value: f64) {
        if value != 0.0 {
            *self.0.entry(key).or_default() += value;
        }
    }

    /// Describes the first difference from `expected`. An empty result never matches.
    pub(super) fn find_mismatch(&self, expected: &Self) -> Option<String> {
        if self.0.is_empty() {
            return Some("the result is empty".to_owned());
        }
        expected.0.keys().chain(self.0.keys()).find_map(|key| {
            let [found, expected] = [self, expected].map(|it| it.0.get(key).map_or(0.0, |it| *it));
            ((found - expected).abs() > TOLERANCE * expected.abs())
                .then(|| format!("{found} instead of {expected} for {key}"))
        })
    }
}

/// Iterates over an array field. The servers omit empty arrays.
fn array_items<'a>(object: &'a Value, field: &str) -> std::slice::Iter<'a, Value> {
    object[field]
        .as_array()
        .map(|it| it.iter())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn search(limit: usize, ids: &[&str]) -> ResultSummary {
        let traces: Vec<Value> = ids.iter().map(|id| json!({ "traceID": id })).collect();
        ResultSummary::from_body(QueryKind::Search { limit }, &json!({ "traces": traces }))
    }

    fn metrics(values: &[f64]) -> ResultSummary {
        let samples: Vec<Value> = values.iter().map(|it| json!({ "value": it })).collect();
        let labels = json!([{ "key": "name", "value": { "stringValue": "a" } }]);
        let body = json!({ "series": [{ "labels": labels, "samples": samples }] });
        ResultSummary::from_body(QueryKind::Metrics { step_seconds: 60 }, &body)
    }

    #[test]
    fn empty_results_never_match() {
        assert!(search(2, &[]).find_mismatch(&search(2, &[])).is_some());
        assert!(metrics(&[0.0]).find_mismatch(&metrics(&[0.0])).is_some());
        let trace = ResultSummary::from_body(QueryKind::Trace, &json!({}));
        assert!(trace.find_mismatch(&trace).is_some());
    }

    #[test]
    fn searches_must_find_the_same_traces_unless_they_reach_the_limit() {
        let expected = search(9, &["a", "b"]);
        assert_eq!(search(9, &["b", "0a"]).find_mismatch(&expected), None);
        assert!(search(9, &["a"]).find_mismatch(&expected).is_some());
        assert!(
            search(9, &["a", "b", "c"])
                .find_mismatch(&expected)
                .is_some()
        );
        let limited = search(2, &["a", "b"]);
        assert_eq!(search(2, &["c", "d"]).find_mismatch(&limited), None);
        assert!(search(2, &["a"]).find_mismatch(&limited).is_some());
    }

    #[test]
    fn series_may_differ_only_by_rounding() {
        let expected = metrics(&[0.3]);
        assert_eq!(metrics(&[0.1, 0.0, 0.2]).find_mismatch(&expected), None);
        assert!(metrics(&[0.299]).find_mismatch(&expected).is_some());
    }
}
