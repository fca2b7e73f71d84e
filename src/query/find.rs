//! The result of `takt query find`: the trace with that ID, and a table of the spans that have the value.

use console::Alignment;
use serde_json::Value;

use super::json::{array_field, str_field, u64_field};
use super::screen::TerminalScreen;
use super::table::TerminalTable;
use super::units::format_timestamp;

pub(super) fn render_matches(body: &Value, screen: &TerminalScreen) -> String {
    let mut lines = Vec::new();
    if let Some(id) = body["traceId"].as_str() {
        lines.push(format!("a trace has this ID: takt query trace {id}"));
    }
    let (dropped, kept): (Vec<&Value>, Vec<&Value>) = array_field(body, "traces")
        .iter()
        .partition(|trace| body["dropped"] == true || trace["dropped"] == true);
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

fn matches_table(traces: &[&Value]) -> TerminalTable {
    let headings = ["START", "TRACE", "SERVICE", "SPAN", "ATTRIBUTE"];
    let mut table = TerminalTable::new(headings.map(|name| (name, Alignment::Left)));
    for trace in traces {
        for span in array_field(trace, "spans") {
            let keys = array_field(span, "attributes")
                .iter()
                .filter_map(Value::as_str);
            let row = vec![
                format_timestamp(u64_field(trace, "startTimeUnixNano")),
                str_field(trace, "traceId").to_owned(),
                str_field(span, "service").to_owned(),
                str_field(span, "name").to_owned(),
                keys.collect::<Vec<_>>().join(", "),
            ];
            table.push(row, None);
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_match_names_its_span_and_attributes() {
        let span = json!({"service": "shop", "name": "pay", "attributes": ["order.id", "ref"]});
        let trace =
            json!({"traceId": "f00", "startTimeUnixNano": "1700000000000000000", "spans": [span]});
        let body = json!({"traceId": "bad", "dropped": true, "traces": [trace]});
        let printed = render_matches(&body, &TerminalScreen::plain());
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
            render_matches(&json!({"traces": []}), &TerminalScreen::plain()),
            "no trace has this ID or attribute value"
        );
    }

    #[test]
    fn dropped_traces_follow_the_kept_ones() {
        let spans = json!([{"service": "shop", "name": "pay"}]);
        let dropped = json!({"traceId": "bad", "dropped": true, "spans": spans});
        let kept = json!({"traceId": "f00", "spans": spans});
        let body = json!({"dropped": false, "traces": [dropped, kept]});
        let printed = render_matches(&body, &TerminalScreen::plain());
        let (kept, dropped) = printed.split_once("sampling dropped these").unwrap();
        assert!(kept.contains("f00") && !kept.contains("bad"), "{printed}");
        assert!(
            dropped.contains("bad") && !dropped.contains("f00"),
            "{printed}"
        );
    }
}
