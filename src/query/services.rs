//! Prints a service report as tables.

use console::Alignment;
use serde_json::Value;

use super::json::{float, items, text};
use super::screen::Screen;
use super::table::Table;
use super::units::Unit;

/// The part of the report that is printed.
pub(super) enum View {
    Services,
    Service(String),
    Calls,
}

impl View {
    pub(super) fn new(service: Option<&str>, calls: bool) -> Self {
        match (service, calls) {
            (Some(name), _) => Self::Service(name.to_owned()),
            (None, true) => Self::Calls,
            (None, false) => Self::Services,
        }
    }
}

pub(super) fn render(report: &Value, view: &View, screen: &Screen) -> String {
    let services = || {
        table(
            ["SERVICE", "PROBLEMS"],
            items(report, "services"),
            screen,
            |it| {
                let problems = items(it, "problems").iter().filter_map(Value::as_str);
                let callee = it
                    .get("failingCallee")
                    .map(|it| format!("calls {}", node(it)));
                let problems = problems.chain(callee.as_deref());
                [
                    text(it, "name").to_owned(),
                    Vec::from_iter(problems).join(", "),
                ]
            },
        )
    };
    let calls = || {
        table(["CALLER", "CALLEE"], items(report, "edges"), screen, |it| {
            [node(&it["caller"]), node(&it["callee"])]
        })
    };
    match view {
        View::Service(name) if items(report, "services").is_empty() => {
            format!("Service `{name}` has no spans in this time range.")
        }
        _ if items(report, "services").is_empty() => "No spans in this time range.".to_owned(),
        View::Services => services(),
        View::Calls => calls(),
        View::Service(_) => {
            let operations = table(
                ["OPERATION", "KIND"],
                items(report, "operations"),
                screen,
                |it| ["name", "kind"].map(|key| text(it, key).to_owned()),
            );
            [services(), operations, calls()].join("\n")
        }
    }
}

fn node(node: &Value) -> String {
    match text(node, "kind") {
        "service" => text(node, "name").to_owned(),
        kind => format!("{} ({kind})", text(node, "name")),
    }
}

/// Draws two columns of labels, followed by the measures of each row.
fn table(
    headings: [&str; 2],
    rows: &[Value],
    screen: &Screen,
    labels: impl Fn(&Value) -> [String; 2],
) -> String {
    let left = headings.map(|it| (it, Alignment::Left));
    let right = ["RATE", "ERRORS", "P50", "P95", "P99", "P95 BEFORE"];
    let right = right.map(|it| (it, Alignment::Right));
    let mut table = Table::new(left.into_iter().chain(right));
    for row in rows {
        let cell = |period: &str, show: &dyn Fn(&Value) -> String| {
            row.get(period).map_or_else(|| "-".to_owned(), show)
        };
        let duration = |period, key| cell(period, &|it| Unit::Seconds.show(float(it, key)));
        let measures = [
            cell("current", &|it| {
                format!("{}/s", Unit::Number.show(float(it, "rate")))
            }),
            cell("current", &|it| {
                format!(
                    "{:.1}%",
                    100.0 * float(it, "errors") / float(it, "requests")
                )
            }),
            duration("current", "p50"),
            duration("current", "p95"),
            duration("current", "p99"),
            duration("previous", "p95"),
        ];
        table.push(labels(row).into_iter().chain(measures).collect(), None);
    }
    table.draw(screen)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_service_is_printed_with_its_problems_and_calls() {
        let current =
            json!({"requests": 200, "errors": 20, "rate": 2, "p50": 0.1, "p95": 0.3, "p99": 2});
        let database = json!({"name": "redis", "kind": "database"});
        let report = json!({
            "services": [{"name": "cart", "problems": ["failing"], "failingCallee": database, "current": current}],
            "edges": [{"caller": {"name": "cart", "kind": "service"}, "callee": database, "previous": current}],
        });
        let rows = |view| {
            let text = render(&report, &view, &Screen::plain());
            let words = text.lines().skip(1).flat_map(str::split_whitespace);
            Vec::from_iter(words).join(" ")
        };
        assert_eq!(
            rows(View::Services),
            "cart failing, calls redis (database) 2/s 10.0% 100ms 300ms 2.00s -"
        );
        assert_eq!(rows(View::Calls), "cart redis (database) - - - - - 300ms");
    }
}
