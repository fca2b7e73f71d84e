//! Prints a service report as tables.

use console::Alignment;
use takt_analysis::{PeriodTotals, RequestStats, ServiceMapNode, ServiceReport};

use super::json::{service_label, variant_name};
use crate::terminal::screen::TerminalScreen;
use crate::terminal::table::TerminalTable;
use crate::terminal::units::DisplayUnit;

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
    report: &ServiceReport,
    view: &ServiceReportSection,
    screen: &TerminalScreen,
) -> String {
    let tables = match view {
        ServiceReportSection::Service(name) if report.services.is_empty() => {
            return format!("Service `{name}` has no spans in this time range.");
        }
        _ if report.services.is_empty() => return "No spans in this time range.".to_owned(),
        ServiceReportSection::Calls => return draw_calls(report, screen),
        ServiceReportSection::Services => vec![
            Some(draw_services(report, screen)),
            draw_llm_usage(report, screen),
        ],
        ServiceReportSection::Service(_) => vec![
            Some(draw_services(report, screen)),
            Some(draw_operations(report, screen)),
            Some(draw_calls(report, screen)),
            draw_versions(report, screen),
            draw_error_groups(report, screen),
            draw_llm_usage(report, screen),
        ],
    };
    Vec::from_iter(tables.into_iter().flatten()).join("\n")
}

fn draw_services(report: &ServiceReport, screen: &TerminalScreen) -> String {
    let rows = report.services.iter().map(|service| {
        let mut problems = Vec::from_iter(service.problems.iter().map(variant_name));
        let callee = service.failing_callee.as_ref();
        problems.extend(callee.map(|it| format!("calls {}", format_node(it))));
        let name = service_label(&service.namespace, &service.name);
        ([name, problems.join(", ")], &service.stats)
    });
    draw_request_metrics_table(["SERVICE", "PROBLEMS"], rows, screen)
}

fn draw_operations(report: &ServiceReport, screen: &TerminalScreen) -> String {
    let operations = report.operations.iter();
    let rows = operations.map(|it| ([it.name.clone(), it.kind.clone()], &it.stats));
    draw_request_metrics_table(["OPERATION", "KIND"], rows, screen)
}

fn draw_calls(report: &ServiceReport, screen: &TerminalScreen) -> String {
    let edges = report.edges.iter();
    let rows = edges.map(|it| ([&it.caller, &it.callee].map(format_node), &it.stats));
    draw_request_metrics_table(["CALLER", "CALLEE"], rows, screen)
}

/// Draws a table with the request metrics of each version of a service. Returns `None` for fewer than two versions.
fn draw_versions(report: &ServiceReport, screen: &TerminalScreen) -> Option<String> {
    let versions = report.versions.iter();
    let rows = versions.map(|it| ([it.version.clone()], &it.stats));
    (rows.len() > 1).then(|| draw_request_metrics_table(["VERSION"], rows, screen))
}

fn draw_error_groups(report: &ServiceReport, screen: &TerminalScreen) -> Option<String> {
    let rows = report.error_groups.iter().map(|group| {
        let message = match group.frames.first() {
            Some(frame) => format!("{} at {frame}", group.message)
                .trim_start()
                .to_owned(),
            None => group.message.clone(),
        };
        let labels = [group.operation.clone(), group.r#type.clone(), message];
        (labels, [group.current, group.previous])
    });
    draw_counts_table(
        ["OPERATION", "ERROR", "MESSAGE"],
        ["COUNT", "BEFORE"],
        rows,
        screen,
    )
}

fn draw_llm_usage(report: &ServiceReport, screen: &TerminalScreen) -> Option<String> {
    let rows = report.models.iter().map(|entry| {
        let labels = [format_node(&entry.service), entry.model.clone()];
        let counts = entry
            .current
            .map(|it| [it.calls, it.input_tokens, it.output_tokens]);
        (labels, counts.unwrap_or_default())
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

fn format_node(node: &ServiceMapNode) -> String {
    match (node.kind.as_str(), node.server.as_str()) {
        ("service", _) => service_label(&node.namespace, &node.name),
        (kind, "") => format!("{} ({kind})", node.name),
        (kind, server) => format!("{} ({kind} on {server})", node.name),
    }
}

/// Draws a table with label columns, followed by each row's request rate, errors and latency percentiles.
fn draw_request_metrics_table<'a, const LABELS: usize>(
    headings: [&str; LABELS],
    rows: impl Iterator<Item = ([String; LABELS], &'a RequestStats)>,
    screen: &TerminalScreen,
) -> String {
    let left = headings.map(|it| (it, Alignment::Left));
    let right = ["RATE", "ERRORS", "P50", "P95", "P99", "P95 BEFORE"];
    let right = right.map(|it| (it, Alignment::Right));
    let mut table = TerminalTable::new(left.into_iter().chain(right));

    let rate = |it: PeriodTotals| format!("{}/s", DisplayUnit::Number.format(it.rate));
    let errors = |it: PeriodTotals| format!("{:.1}%", 100.0 * it.errors / it.requests);
    let duration = |seconds| DisplayUnit::Seconds.format(seconds);
    for (labels, stats) in rows {
        let measures = [
            stats.current.map(rate),
            stats.current.map(errors),
            stats.current.map(|it| duration(it.p50)),
            stats.current.map(|it| duration(it.p95)),
            stats.current.map(|it| duration(it.p99)),
            stats.previous.map(|it| duration(it.p95)),
        ];
        let measures = measures.map(|it| it.unwrap_or_else(|| "-".to_owned()));
        table.push(labels.into_iter().chain(measures).collect(), None);
    }
    table.draw(screen)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::query::json::decode;

    /// Returns an empty report with `fields` added.
    fn report_with(fields: &Value) -> ServiceReport {
        let mut report = json!(ServiceReport::default());
        for (key, value) in fields.as_object().unwrap() {
            report[key] = value.clone();
        }
        decode(&report).unwrap()
    }

    #[test]
    fn a_service_is_printed_with_its_versions_errors_and_tokens() {
        let service = json!({"name": "api", "namespace": "shop", "kind": "service"});
        let report = report_with(&json!({
            "services": [{"name": "api", "namespace": "shop", "problems": []}],
            "versions": [{"version": "1.0"}, {"version": "2.0"}],
            "errorGroups": [{"operation": "load", "type": "KeyError", "message": "no ?", "current": 3, "previous": 0}],
            "models": [{"service": service, "model": "m", "current": {"calls": 2, "inputTokens": 107, "outputTokens": 20}}],
        }));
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
        let report = report_with(&json!({
            "services": [{"name": "cart", "problems": ["failing"], "failingCallee": database, "current": current}],
            "edges": [{"caller": {"name": "cart", "kind": "service"}, "callee": database, "previous": current}],
        }));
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
