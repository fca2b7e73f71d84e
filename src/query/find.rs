//! The result of `takt query find`: the trace with that ID, and a table of the spans that have the value.

use console::Alignment;
use serde_json::Value;

use super::json::{items, number, text};
use super::screen::Screen;
use super::table::Table;
use super::units::moment;

pub(super) fn matches(body: &Value, screen: &Screen) -> String {
    let mut lines = Vec::new();
    if let Some(id) = body["traceId"].as_str() {
        lines.push(format!("a trace has this ID: takt query trace {id}"));
    }
    if body["dropped"] == true {
        lines.push("sampling dropped these traces:".to_owned());
    }
    let traces = items(body, "traces");
    if !traces.is_empty() {
        lines.push(table(traces).draw(screen));
    }
    if lines.is_empty() {
        return "no trace has this ID or attribute value".to_owned();
    }
    lines.join("\n")
}

fn table(traces: &[Value]) -> Table {
    let headings = ["START", "TRACE", "SERVICE", "SPAN", "ATTRIBUTE"];
    let mut table = Table::new(headings.map(|name| (name, Alignment::Left)));
    for trace in traces {
        for span in items(trace, "spans") {
            let keys = items(span, "attributes").iter().filter_map(Value::as_str);
            let row = vec![
                moment(number(trace, "startTimeUnixNano")),
                text(trace, "traceId").to_owned(),
                text(span, "service").to_owned(),
                text(span, "name").to_owned(),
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
        let printed = matches(&body, &Screen::plain());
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
            matches(&json!({"traces": []}), &Screen::plain()),
            "no trace has this ID or attribute value"
        );
    }
}
