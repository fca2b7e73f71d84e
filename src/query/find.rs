//! The result of `takt query find`: the trace with that ID, and a table of the spans that have the value.

use console::Alignment;
use takt_query::{FindResponse, MatchingTrace};

use crate::terminal::screen::TerminalScreen;
use crate::terminal::table::TerminalTable;
use crate::terminal::units::format_timestamp;

pub(super) fn render_matches(found: &FindResponse, screen: &TerminalScreen) -> String {
    let mut lines = Vec::new();
    if let Some(id) = &found.trace_id {
        lines.push(format!("a trace has this ID: takt query trace {id}"));
    }
    let (dropped, kept): (Vec<_>, Vec<_>) = found
        .traces
        .iter()
        .partition(|trace| found.dropped || trace.dropped);
    if !kept.is_empty() {
        lines.push(matches_table(&kept).draw(screen));
    }
    if !dropped.is_empty() {
        lines.push("sampling dropped these traces:".to_owned());
        lines.push(matches_table(&dropped).draw(screen));
    }
    if lines.is_empty() {
        return "no trace has this ID or attribute value".to_owned();
    }
    lines.join("\n")
}

fn matches_table(traces: &[&MatchingTrace]) -> TerminalTable {
    let headings = ["START", "TRACE", "SERVICE", "SPAN", "ATTRIBUTE"];
    let mut table = TerminalTable::new(headings.map(|name| (name, Alignment::Left)));
    for trace in traces {
        let start = trace.start_time_unix_nano.parse().map(format_timestamp);
        let start = start.unwrap_or_else(|_| trace.start_time_unix_nano.clone());
        for span in &trace.spans {
            let row = vec![
                start.clone(),
                trace.trace_id.clone(),
                span.service.clone(),
                span.name.clone(),
                span.attributes.join(", "),
            ];
            table.push(row, None);
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::query::json::decode;

    fn trace(id: &str) -> Value {
        let span = json!({"spanId": "ad", "service": "shop", "name": "pay", "attributes": ["order.id", "ref"]});
        json!({
            "traceId": id, "rootServiceName": "shop", "rootTraceName": "GET /", "durationMs": 1,
            "startTimeUnixNano": "1700000000000000000", "matched": 1, "spans": [span],
        })
    }

    fn print(body: &Value) -> String {
        render_matches(&decode(body).unwrap(), &TerminalScreen::plain())
    }

    #[test]
    fn a_match_names_its_span_and_attributes() {
        let body =
            json!({"traceId": "bad", "dropped": true, "traces": [trace("f00")], "query": "{ }"});
        let printed = print(&body);
        assert_eq!(
            printed.lines().collect::<Vec<_>>(),
            [
                "a trace has this ID: takt query trace bad",
                "sampling dropped these traces:",
                "START                     TRACE  SERVICE  SPAN  ATTRIBUTE",
                "2023-11-14T22:13:20.000Z  f00    shop     pay   order.id, ref",
            ]
        );
        assert_eq!(
            print(&json!({"traces": [], "dropped": false, "query": "{ }"})),
            "no trace has this ID or attribute value"
        );
    }

    #[test]
    fn dropped_traces_follow_the_kept_ones() {
        let mut dropped = trace("bad");
        dropped["dropped"] = true.into();
        let body = json!({"dropped": false, "traces": [dropped, trace("f00")], "query": "{ }"});
        let printed = print(&body);
        let (kept, dropped) = printed.split_once("sampling dropped these").unwrap();
        assert!(kept.contains("f00") && !kept.contains("bad"), "{printed}");
        assert!(
            dropped.contains("bad") && !dropped.contains("f00"),
            "{printed}"
        );
    }
}
