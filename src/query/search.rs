//! Renders search results as a table, with a row for each spanset followed by rows for its returned spans.

use std::collections::BTreeMap;

use console::Alignment;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use takt_wire::tempopb::{SearchResponse, Span, TraceSearchMetadata};

use super::json::format_attributes;
use crate::terminal::screen::{TerminalScreen, TextStyle};
use crate::terminal::table::TerminalTable;
use crate::terminal::units::{format_duration, format_timestamp};

pub(super) fn render_traces(response: &SearchResponse, screen: &TerminalScreen) -> String {
    let traces = &response.traces;
    if traces.is_empty() {
        return "no traces match".to_owned();
    }
    let sets = || traces.iter().flat_map(|trace| &trace.span_sets);
    let spans = sets().flat_map(|set| &set.spans);
    let of_sets = distinct_keys(sets().flat_map(|set| &set.attributes));
    let of_spans = distinct_keys(spans.flat_map(|span| &span.attributes));
    let mut headings = vec![
        ("START", Alignment::Left),
        ("DURATION", Alignment::Right),
        ("TRACE", Alignment::Left),
        ("NAME", Alignment::Left),
        ("MATCHED", Alignment::Right),
    ];
    let more = of_sets.iter().chain(&of_spans);
    headings.extend(more.map(|key| (*key, Alignment::Left)));
    let errors_column = headings.len();
    if traces.iter().any(|trace| failed_services(trace).is_some()) {
        headings.push(("ERRORS IN", Alignment::Left));
    }
    let mut table = TerminalTable::new(headings);
    for trace in traces {
        for (at, set) in trace.span_sets.iter().enumerate() {
            let mut row = if at == 0 {
                trace_cells(trace)
            } else {
                vec![String::new(); 4]
            };
            row.push(set.matched.to_string());
            row.extend(attribute_cells(&set.attributes, &of_sets));
            if at == 0
                && let Some(services) = failed_services(trace)
            {
                row.resize(errors_column, String::new());
                row.push(services);
            }
            table.push(row, Some(TextStyle::Strong));
            for span in &set.spans {
                let mut row = span_cells(span);
                row.resize(row.len() + 1 + of_sets.len(), String::new());
                row.extend(attribute_cells(&span.attributes, &of_spans));
                table.push(row, None);
            }
        }
        if trace.span_sets.is_empty() {
            table.push(trace_cells(trace), Some(TextStyle::Strong));
        }
    }
    table.draw(screen)
}

fn trace_cells(trace: &TraceSearchMetadata) -> Vec<String> {
    let service = &trace.root_service_name;
    let name = match trace.root_trace_name.as_str() {
        "" => service.clone(),
        name => format!("{service}: {name}"),
    };
    vec![
        format_timestamp(trace.start_time_unix_nano),
        format_duration(u64::from(trace.duration_ms) * 1_000_000),
        trace.trace_id.clone(),
        name,
    ]
}

/// Lists the services that have a failed span in the trace, if there are any.
fn failed_services(trace: &TraceSearchMetadata) -> Option<String> {
    let services = trace.service_stats.iter();
    let failed = services.filter(|(_, counts)| counts.error_count > 0);
    let names = Vec::from_iter(failed.map(|(name, _)| name.as_str()));
    (!names.is_empty()).then(|| names.join(", "))
}

fn span_cells(span: &Span) -> Vec<String> {
    vec![
        String::new(),
        format_duration(span.duration_nanos),
        format!("  {}", span.span_id),
        format!("  {}", span.name),
    ]
}

/// Returns the distinct keys of attributes, in order of first appearance.
fn distinct_keys<'a>(attributes: impl Iterator<Item = &'a KeyValue>) -> Vec<&'a str> {
    let mut keys = Vec::new();
    for key in attributes.map(|it| it.key.as_str()) {
        if !keys.contains(&key) {
            keys.push(key);
        }
    }
    keys
}

fn attribute_cells(attributes: &[KeyValue], keys: &[&str]) -> Vec<String> {
    let mut values: BTreeMap<&str, String> = format_attributes(attributes).collect();
    keys.iter()
        .map(|key| values.remove(key).unwrap_or_default())
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::query::json::decode_tempo;

    fn print(body: &Value) -> String {
        render_traces(&decode_tempo(body).unwrap(), &TerminalScreen::plain())
    }

    #[test]
    fn traces_show_their_root_their_spansets_and_the_spans_of_these() {
        let span = json!({"spanID": "00000000000000ad", "name": "POST /pay", "durationNanos": "2500", "attributes": [{"key": "http.method", "value": {"stringValue": "POST"}}]});
        let set = |matched: u32, service: &str| {
            json!({"matched": matched, "spans": [span], "attributes": [
                {"key": "by(resource.service.name)", "value": {"stringValue": service}},
                {"key": "count()", "value": {"intValue": matched.to_string()}},
            ]})
        };
        let body = json!({"traces": [
            {"traceID": "bad", "rootServiceName": "shop", "rootTraceName": "GET /", "startTimeUnixNano": "1700000000000000000", "durationMs": 15,
             "spanSets": [set(2, "cart"), set(1, "pay")]},
            {"traceID": "f00", "rootServiceName": "<root span not yet received>", "startTimeUnixNano": "1700000000000000000"},
        ]});
        expect_test::expect![[r#"
            START                     DURATION  TRACE               NAME                          MATCHED  by(resource.service.name)  count()  http.method
            2023-11-14T22:13:20.000Z    15.0ms  bad                 shop: GET /                         2  cart                       2
                                        2.50us    00000000000000ad    POST /pay                                                                POST
                                                                                                        1  pay                        1
                                        2.50us    00000000000000ad    POST /pay                                                                POST
            2023-11-14T22:13:20.000Z       0ns  f00                 <root span not yet received>
        "#]]
        .assert_eq(&print(&body));
        assert_eq!(print(&json!({})), "no traces match");
    }

    #[test]
    fn a_trace_with_errors_names_the_services_that_failed() {
        let services = json!({"pay": {"errorCount": 1}, "shop": {"spanCount": 1}});
        let trace = json!({"rootServiceName": "shop", "spanSets": [{}], "serviceStats": services});
        let table = print(&json!({"traces": [trace]}));
        let last_cells = table.lines().filter_map(|line| line.rsplit("  ").next());
        assert_eq!(Vec::from_iter(last_cells), ["ERRORS IN", "pay"]);
    }
}
