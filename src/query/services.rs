//! Prints a service report as tables.

use console::Alignment;
use serde_json::Value;

use super::json::{array_field, f64_field, service_label, str_field};
use super::screen::TerminalScreen;
use super::table::TerminalTable;
use super::units::DisplayUnit;

/// The part of the report that is printed.
pub(super) enum ServiceReportSection {
    Services,
    Service(String),
    Calls,
}

impl ServiceReportSection {
    pub(super) fn new(service: Option<&str>, calls: bool) -> Self {
        match (service, calls) {
            (Some(name), _) => Self::Service(name.to_owned()),
            (None, true) => Self::Calls,
            (None, false) => Self::Services,
        }
    }
}

pub(super) fn render(
    report: &Value,
    view: &ServiceReportSection,
    screen: &TerminalScreen,
) -> String {
    let services = || {
        draw_request_metrics_table(
            ["SERVICE", "PROBLEMS"],
            array_field(report, "services"),
            screen,
            |it| {
                let problems = array_field(it, "problems").iter().filter_map(Value::as_str);
                let callee = it
                    .get("failingCallee")
                    .map(|it| format!("calls {}", format_service_graph_node(it)));
                let problems = problems.chain(callee.as_deref());
                [
                    service_label(it, "name"),
                    Vec::from_iter(problems).join(", "),
                ]
            },
        )
    };
    let calls = || {
        draw_request_metrics_table(
            ["CALLER", "CALLEE"],
            array_field(report, "edges"),
            screen,
            |it| {
                [
                    format_service_graph_node(&it["caller"]),
                    format_service_graph_node(&it["callee"]),
                ]
            },
        )
    };
    match view {
        ServiceReportSection::Service(name) if array_field(report, "services").is_empty() => {
            format!("Service `{name}` has no spans in this time range.")
        }
        _ if array_field(report, "services").is_empty() => {
            "No spans in this time range.".to_owned()
        }
        ServiceReportSection::Services => Vec::from_iter(
            [services()]
                .into_iter()
                .chain(draw_llm_usage(report, screen)),
        )
        .join("\n"),
        ServiceReportSection::Calls => calls(),
        ServiceReportSection::Service(_) => {
            let operations = draw_request_metrics_table(
                ["OPERATION", "KIND"],
                array_field(report, "operations"),
                screen,
                |it| ["name", "kind"].map(|key| str_field(it, key).to_owned()),
            );
            let details = [
                draw_versions(report, screen),
                draw_error_groups(report, screen),
                draw_llm_usage(report, screen),
            ];
            let tables = [services(), operations, calls()]
                .into_iter()
                .chain(details.into_iter().flatten());
            Vec::from_iter(tables).join("\n")
        }
    }
}

/// Draws a table with the request metrics of each version of a service. Returns `None` for fewer than two versions.
fn draw_versions(report: &Value, screen: &TerminalScreen) -> Option<String> {
    let versions = array_field(report, "versions");
    let labels = |it: &Value| [str_field(it, "version").to_owned()];
    (versions.len() > 1).then(|| draw_request_metrics_table(["VERSION"], versions, screen, labels))
}

fn draw_error_groups(report: &Value, screen: &TerminalScreen) -> Option<String> {
    let rows = array_field(report, "errorGroups").iter().map(|group| {
        let mut labels =
            ["operation", "type", "message"].map(|key| str_field(group, key).to_owned());
        if let Some(frame) = group["frames"][0].as_str() {
            labels[2] = format!("{} at {frame}", labels[2]).trim_start().to_owned();
        }
        (
            labels,
            ["current", "previous"].map(|key| f64_field(group, key)),
        )
    });
    draw_counts_table(
        ["OPERATION", "ERROR", "MESSAGE"],
        ["COUNT", "BEFORE"],
        rows,
        screen,
    )
}

fn draw_llm_usage(report: &Value, screen: &TerminalScreen) -> Option<String> {
    let rows = array_field(report, "models").iter().map(|entry| {
        let labels = [
            format_service_graph_node(&entry["service"]),
            str_field(entry, "model").to_owned(),
        ];
        (
            labels,
            ["calls", "inputTokens", "outputTokens"].map(|key| f64_field(&entry["current"], key)),
        )
    });
    draw_counts_table(
        ["SERVICE", "MODEL"],
        ["CALLS", "INPUT TOKENS", "OUTPUT TOKENS"],
        rows,
        screen,
    )
}

/// Draws columns of labels, followed by columns of whole numbers. Returns `None` if there are no rows.
fn draw_counts_table<const LABELS: usize, const COUNTS: usize>(
    label_headings: [&str; LABELS],
    count_headings: [&str; COUNTS],
    rows: impl ExactSizeIterator<Item = ([String; LABELS], [f64; COUNTS])>,
    screen: &TerminalScreen,
) -> Option<String> {
    let left = label_headings.map(|it| (it, Alignment::Left));
    let right = count_headings.map(|it| (it, Alignment::Right));
    let (mut table, has_rows) = (
        TerminalTable::new(left.into_iter().chain(right)),
        rows.len() > 0,
    );
    for (labels, counts) in rows {
        table.push(
            labels
                .into_iter()
                .chain(counts.map(|it| format!("{it:.0}")))
                .collect(),
            None,
        );
    }
    has_rows.then(|| table.draw(screen))
}

fn format_service_graph_node(node: &Value) -> String {
    match str_field(node, "kind") {
        "service" => service_label(node, "name"),
        kind => match node["server"].as_str() {
            Some(server) => format!("{} ({kind} on {server})", str_field(node, "name")),
            None => format!("{} ({kind})", str_field(node, "name")),
        },
    }
}

/// Draws a table with label columns, followed by each row's request rate, errors and latency percentiles.
fn draw_request_metrics_table<const LABELS: usize>(
    headings: [&str; LABELS],
    rows: &[Value],
    screen: &TerminalScreen,
    labels: impl Fn(&Value) -> [String; LABELS],
) -> String {
    let left = headings.map(|it| (it, Alignment::Left));
    let right = ["RATE", "ERRORS", "P50", "P95", "P99", "P95 BEFORE"];
    let right = right.map(|it| (it, Alignment::Right));
    let mut table = TerminalTable::new(left.into_iter().chain(right));
    for row in rows {
        let cell = |period: &str, show: &dyn Fn(&Value) -> String| {
            row.get(period).map_or_else(|| "-".to_owned(), show)
        };
        let duration = |period, key| {
            cell(period, &|it| {
                DisplayUnit::Seconds.format(f64_field(it, key))
            })
        };
        let measures = [
            cell("current", &|it| {
                format!("{}/s", DisplayUnit::Number.format(f64_field(it, "rate")))
            }),
            cell("current", &|it| {
                format!(
                    "{:.1}%",
                    100.0 * f64_field(it, "errors") / f64_field(it, "requests")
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
    fn a_service_is_printed_with_its_versions_errors_and_tokens() {
        let service = json!({"name": "api", "namespace": "shop", "kind": "service"});
        let report = json!({
            "services": [service],
            "versions": [{"version": "1.0"}, {"version": "2.0"}],
            "errorGroups": [{"operation": "load", "type": "KeyError", "message": "no ?", "current": 3, "previous": 0}],
            "models": [{"service": service, "model": "m", "current": {"calls": 2, "inputTokens": 107, "outputTokens": 20}}],
        });
        let text = render(
            &report,
            &ServiceReportSection::Service("api".to_owned()),
            &TerminalScreen::plain(),
        );
        let words = Vec::from_iter(text.split_whitespace()).join(" ");
        for row in ["2.0 - -", "load KeyError no ? 3 0", "shop/api m 2 107 20"] {
            assert!(words.contains(row), "{row} is not in {words}");
        }
    }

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
            let text = render(&report, &view, &TerminalScreen::plain());
            let words = text.lines().skip(1).flat_map(str::split_whitespace);
            Vec::from_iter(words).join(" ")
        };
        assert_eq!(
            rows(ServiceReportSection::Services),
            "cart failing, calls redis (database) 2/s 10.0% 100ms 300ms 2.00s -"
        );
        assert_eq!(
            rows(ServiceReportSection::Calls),
            "cart redis (database) - - - - - 300ms"
        );
    }
}
