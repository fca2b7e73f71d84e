//! Summaries of large results. The start of a large trace or of a long list of series says little about the rest.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value as Json, json};

/// Maximum number of spans in each list of a trace's summary.
const MAX_SPANS: usize = 10;
/// Maximum number of series in the summary of a metrics query.
const MAX_SERIES: usize = 100;

/// Removes the charts from an incident report, because their values would fill a language model's context.
pub(super) fn without_charts(report: &[u8]) -> serde_json::Result<String> {
    let mut report: Json = serde_json::from_slice(report)?;
    for list in ["incidents", "minorChanges"] {
        let changes = report.get_mut(list).and_then(Json::as_array_mut);
        for change in changes
            .into_iter()
            .flatten()
            .filter_map(Json::as_object_mut)
        {
            change.remove("chart");
        }
    }
    Ok(report.to_string())
}

/// A trace in the format for language models. `trace` is absent if no span matches the filter.
#[derive(Deserialize)]
struct TraceResult<'a> {
    #[serde(borrow, default)]
    trace: TraceServices<'a>,
}

#[derive(Default, Deserialize)]
struct TraceServices<'a> {
    #[serde(borrow)]
    services: Vec<ServiceScopes<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServiceScopes<'a> {
    #[serde(default)]
    service_name: String,
    #[serde(borrow)]
    scopes: Vec<ScopeSpans<'a>>,
}

#[derive(Deserialize)]
struct ScopeSpans<'a> {
    #[serde(borrow)]
    spans: Vec<&'a RawValue>,
}

/// The fields of a span that decide whether the summary lists it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SpanFields<'a> {
    span_id: &'a str,
    #[serde(default)]
    parent_span_id: &'a str,
    #[serde(borrow)]
    status: SpanStatus<'a>,
}

#[derive(Deserialize)]
struct SpanStatus<'a> {
    code: &'a str,
}

/// An item of `spans` in the analysis of a trace.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SpanSelfTime<'a> {
    span_id: &'a str,
    self_nanos: u64,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
struct ListedSpan<'a> {
    service_name: &'a str,
    /// `None` if the analysis, which reads the trace again, did not find the span.
    self_nanos: Option<u64>,
    span: &'a RawValue,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct TraceOverview<'a> {
    span_count: usize,
    failed_span_count: usize,
    root_spans: Vec<ListedSpan<'a>>,
    failed_spans: Vec<ListedSpan<'a>>,
    /// The spans with the longest self time.
    slowest_spans: Vec<ListedSpan<'a>>,
    /// The fields of the trace's analysis, except for those with an item for each span.
    #[serde(flatten)]
    analysis: BTreeMap<String, &'a RawValue>,
}

/// Summarizes a trace, given the responses of its lookup and of its analysis.
pub(super) fn summarize_trace(result: &[u8], analysis: &[u8]) -> serde_json::Result<Box<RawValue>> {
    let result: TraceResult<'_> = serde_json::from_slice(result)?;
    let mut analysis: BTreeMap<String, &RawValue> = serde_json::from_slice(analysis)?;
    analysis.remove("criticalPath");
    let times = analysis.remove("spans").map_or("[]", RawValue::get);
    let times: Vec<SpanSelfTime<'_>> = serde_json::from_str(times)?;
    let self_nanos: HashMap<&str, u64> = times
        .into_iter()
        .map(|time| (time.span_id, time.self_nanos))
        .collect();
    let mut overview = TraceOverview {
        analysis,
        ..TraceOverview::default()
    };
    for service in &result.trace.services {
        for &span in service.scopes.iter().flat_map(|scope| &scope.spans) {
            let fields: SpanFields<'_> = serde_json::from_str(span.get())?;
            let listed = ListedSpan {
                service_name: &service.service_name,
                self_nanos: self_nanos.get(fields.span_id).copied(),
                span,
            };
            overview.span_count += 1;
            if listed.self_nanos.is_some() {
                overview.slowest_spans.push(listed);
            }
            if fields.parent_span_id.is_empty() {
                overview.root_spans.push(listed);
            }
            if fields.status.code == "STATUS_CODE_ERROR" {
                overview.failed_span_count += 1;
                overview.failed_spans.push(listed);
            }
        }
    }
    for spans in [
        &mut overview.root_spans,
        &mut overview.failed_spans,
        &mut overview.slowest_spans,
    ] {
        spans.sort_by_key(|span| Reverse(span.self_nanos));
        spans.truncate(MAX_SPANS);
    }
    to_raw_value(&overview)
}

#[derive(Deserialize)]
struct MetricsResult<'a> {
    #[serde(borrow, default)]
    series: Vec<&'a RawValue>,
}

/// A series of a range query, which has `samples`, or of an instant query, which has a `value`.
#[derive(Deserialize)]
struct SeriesValues<'a> {
    #[serde(borrow)]
    labels: Option<&'a RawValue>,
    #[serde(borrow, default)]
    samples: Vec<TimedValue<'a>>,
    #[serde(default)]
    value: Json,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TimedValue<'a> {
    #[serde(default)]
    timestamp_ms: &'a str,
    #[serde(default)]
    value: Json,
}

impl SeriesValues<'_> {
    fn largest_value(&self) -> f64 {
        let values = self.samples.iter().map(|sample| to_number(&sample.value));
        let largest = values.reduce(f64::max);
        largest.unwrap_or_else(|| to_number(&self.value))
    }

    /// Returns the labels and statistics of the series, which is at `index` in the result.
    fn describe(&self, index: usize) -> Json {
        let path = format!("/series/{index}");
        let samples = self.samples.iter();
        let samples = samples.map(|sample| (to_number(&sample.value), sample.timestamp_ms));
        let (Some(min), Some(max), Some(last)) = (
            samples.clone().min_by(|a, b| a.0.total_cmp(&b.0)),
            samples.clone().max_by(|a, b| a.0.total_cmp(&b.0)),
            self.samples.last(),
        ) else {
            let value = to_json(to_number(&self.value));
            return json!({"path": path, "labels": self.labels, "value": value});
        };
        let sum: f64 = samples.map(|sample| sample.0).sum();
        json!({
            "path": path,
            "labels": self.labels,
            "min": to_json(min.0),
            "mean": to_json(sum / self.samples.len() as f64),
            "max": to_json(max.0),
            "maxTimestampMs": max.1,
            "last": to_json(to_number(&last.value)),
        })
    }
}

/// Reads a number in protobuf's JSON format, which omits zero and writes infinity as a string.
fn to_number(value: &Json) -> f64 {
    match value {
        Json::String(text) => text.parse().unwrap_or(f64::NAN),
        other => other.as_f64().unwrap_or_default(),
    }
}

fn to_json(number: f64) -> Json {
    match number.is_finite() {
        true => Json::from(number),
        false => Json::from(number.to_string()),
    }
}

/// Summarizes the result of a metrics query: the number of series, and the series with the largest values.
pub(super) fn summarize_series(result: &[u8]) -> serde_json::Result<Box<RawValue>> {
    let result: MetricsResult<'_> = serde_json::from_slice(result)?;
    let mut ranked = Vec::with_capacity(result.series.len());
    for (index, json) in result.series.iter().enumerate() {
        let series: SeriesValues<'_> = serde_json::from_str(json.get())?;
        ranked.push((series.largest_value(), index));
    }
    ranked.sort_by(|a: &(f64, usize), b| b.0.total_cmp(&a.0));
    let mut largest = Vec::new();
    for (_, index) in ranked.into_iter().take(MAX_SERIES) {
        let series: SeriesValues<'_> = serde_json::from_str(result.series[index].get())?;
        largest.push(series.describe(index));
    }
    to_raw_value(&json!({"seriesCount": result.series.len(), "largestSeries": largest}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incidents_are_returned_without_their_charts() {
        let report = br#"{"incidents": [{"start": 60, "chart": {"values": [0.5]}}]}"#;
        assert_eq!(
            without_charts(report).unwrap(),
            r#"{"incidents":[{"start":60}]}"#
        );
    }

    #[test]
    fn series_are_ranked_with_omitted_zeros_and_infinite_values() {
        let result = br#"{"series": [{}, {"value": "Infinity"}, {"value": 2.5}]}"#;
        let summary: Json = serde_json::from_str(summarize_series(result).unwrap().get()).unwrap();
        let largest = summary["largestSeries"].as_array().unwrap();
        let values: Json = largest.iter().map(|it| it["value"].clone()).collect();
        assert_eq!(values, json!(["inf", 2.5, 0.0]));
    }
}
