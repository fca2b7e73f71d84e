//! `takt query slower`, which explains why requests are slower than in a baseline, and `takt query analyze`, which
//! shows where one trace spent its time.

use console::Alignment::{Left, Right};
use takt_endpoints::parameters::{BASELINE_END, BASELINE_Q, BASELINE_START, Q};
use takt_endpoints::table::LATENCY_COMPARISON;
use takt_trace::services::ServiceName;
use takt_trace_view::analysis::TraceAnalysis;
use takt_trace_view::slowdown::{
    LatencySampleComparison, LatencyVerdict, OperationContribution, SlowdownKind,
    TraceSampleSummary,
};

use super::client::ApiRequest;
use super::json::service_label;
use crate::terminal::screen::{TerminalScreen, TextStyle};
use crate::terminal::table::TerminalTable;
use crate::terminal::units::{DisplayUnit, format_duration};

/// Options of `takt query slower`.
#[derive(Debug, clap::Args)]
pub(super) struct LatencyComparisonArgs {
    /// TraceQL search that selects the traces. By default, all traces are compared.
    filter: Option<String>,
    /// TraceQL search that selects the baseline's traces. The baseline then has the same time range by default.
    #[arg(long, value_name = "FILTER")]
    baseline: Option<String>,
    /// Start of the baseline (Unix seconds or RFC 3339). By default, the baseline is the period just before the time range.
    #[arg(long, requires = "baseline_end")]
    baseline_start: Option<String>,
    /// End of the baseline (Unix seconds or RFC 3339).
    #[arg(long, requires = "baseline_start")]
    baseline_end: Option<String>,
}

impl LatencyComparisonArgs {
    pub(super) fn request(&self) -> ApiRequest {
        ApiRequest::new(&LATENCY_COMPARISON)
            .with_optional(Q, self.filter.as_ref())
            .with_optional(BASELINE_Q, self.baseline.as_ref())
            .with_optional(BASELINE_START, self.baseline_start.as_ref())
            .with_optional(BASELINE_END, self.baseline_end.as_ref())
    }
}

/// Formats the result of a latency comparison: whether requests became slower, and a table of the causes.
pub(super) fn render_comparison(
    comparison: &LatencySampleComparison<'_>,
    screen: &TerminalScreen,
) -> String {
    let (baseline, current) = (&comparison.samples.baseline, &comparison.samples.current);
    let verdict = match comparison.verdict {
        LatencyVerdict::Slower => "Requests are slower.",
        LatencyVerdict::Faster => "Requests are faster.",
        LatencyVerdict::MoreErrors => "Requests are not slower, but more of them fail.",
        LatencyVerdict::Unchanged if is_sample(baseline) || is_sample(current) => {
            "A sample of the requests shows no change. To find a short or rare slowdown, narrow the time range or add a filter. If it began earlier, use a longer `--since`."
        }
        LatencyVerdict::Unchanged => {
            "Nothing has changed. If the slowdown began earlier, use a longer `--since`."
        }
        LatencyVerdict::InsufficientData => {
            "There are too few comparable traces. Widen the time range or the filter."
        }
    };
    let mut out = format!(
        "{verdict}\nMean duration: {} in the baseline ({} traces), {} now ({} traces).\nChange: {} for the same requests, {} from the mix of request types.\n",
        format_abs_duration(baseline.mean_nanos),
        non_outlier_trace_count(baseline),
        format_abs_duration(current.mean_nanos),
        non_outlier_trace_count(current),
        format_signed_duration(comparison.added_nanos),
        format_signed_duration(comparison.mix_nanos),
    );
    out += &describe_excluded_traces(baseline, "baseline");
    out += &describe_excluded_traces(current, "current");
    let mut causes =
        TerminalTable::new([("CAUSE", Left), ("PER REQUEST", Right), ("EVIDENCE", Left)]);
    for cause in &comparison.causes {
        let mut evidence = format!(
            "{:.1} times the time in steps that {:.0}% of requests use",
            cause.slowdown_factor,
            100.0 * cause.affected_fraction,
        );
        if let Some(example) = cause.examples.first() {
            evidence = format!("{evidence}, such as {}", example.trace_id);
        }
        let added = format_signed_duration(cause.added_nanos);
        let cells = vec![format_service(cause.service), added, evidence];
        causes.push(cells, Some(TextStyle::Strong));
        for contribution in &cause.contributions {
            causes.push(contribution_row(contribution), None);
        }
    }
    if !comparison.causes.is_empty() {
        out = format!("{out}\n{}", causes.draw(screen));
    }
    out
}

/// Whether one side of a latency comparison has more requests than were read.
fn is_sample(side: &TraceSampleSummary) -> bool {
    side.estimated_traces.round() > side.sampled_traces as f64
}

fn non_outlier_trace_count(sample: &TraceSampleSummary) -> usize {
    sample.sampled_traces.saturating_sub(sample.outlier_traces)
}

/// Describes the traces of one side of a latency comparison that were not compared, with one line per reason. `sample`
/// has that side's trace counts, and `side` is its name in the text.
fn describe_excluded_traces(sample: &TraceSampleSummary, side: &str) -> String {
    let sampled = sample.sampled_traces;
    let outliers = sample.outlier_traces;
    let unmatched = non_outlier_trace_count(sample).saturating_sub(sample.compared_traces);
    let mut out = String::new();
    for (count, reason) in [
        (outliers, "very slow outliers, also left out of the mean"),
        (unmatched, "no request of the same type on the other side"),
    ] {
        if count > 0 {
            out += &format!("Not compared: {count} of {sampled} {side} traces ({reason}).\n");
        }
    }
    out
}

fn contribution_row(contribution: &OperationContribution<'_>) -> Vec<String> {
    let (service, name) = (format_service(contribution.service), contribution.name);
    let label = match contribution.caller {
        Some(caller) => {
            let caller = service_label(contribution.caller_namespace, caller);
            format!("  gap {caller} -> {service}: {name}")
        }
        None => format!("  {name}"),
    };
    let (baseline, current) = (&contribution.usage.baseline, &contribution.usage.current);
    let evidence = match contribution.change {
        SlowdownKind::SlowerCalls => format!(
            "{} -> {} per call",
            format_abs_duration(baseline.self_nanos_per_call),
            format_abs_duration(current.self_nanos_per_call)
        ),
        SlowdownKind::LessConcurrency => "the calls overlap less with other work".to_owned(),
        SlowdownKind::MoreCalls | SlowdownKind::NewCalls => format!(
            "{:.2} -> {:.2} calls per request",
            baseline.calls_per_request, current.calls_per_request
        ),
    };
    vec![
        label,
        format_signed_duration(contribution.added_nanos),
        evidence,
    ]
}

/// Draws the operations of one trace, followed by its serial calls, tokens and warnings.
pub(super) fn render_analysis(analysis: &TraceAnalysis<'_>, screen: &TerminalScreen) -> String {
    let mut operations = TerminalTable::new([
        ("SERVICE", Left),
        ("OPERATION", Left),
        ("SPANS", Right),
        ("ERRORS", Right),
        ("CRITICAL PATH", Right),
        ("SELF TIME", Right),
        ("TOTAL", Right),
    ]);
    for operation in &analysis.operations {
        let row = vec![
            format_service(operation.service),
            operation.name.to_owned(),
            operation.count.to_string(),
            operation.errors.to_string(),
            format_duration(operation.critical_nanos),
            format_duration(operation.self_nanos),
            format_duration(operation.total_nanos),
        ];
        operations.push(row, None);
    }
    let mut lines = vec![operations.draw(screen)];
    lines.extend(analysis.serial_calls.iter().map(|calls| {
        format!(
            "Serial calls (N+1): {} calls of `{}` in {} take {}.",
            calls.count,
            calls.name,
            format_service(calls.service),
            format_duration(calls.total_nanos),
        )
    }));
    let tokens = analysis.tokens.iter();
    lines.extend(tokens.map(|it| format!("LLM tokens: {} input, {} output.", it.input, it.output)));
    lines.extend(analysis.warnings.iter().map(|it| format!("Warning: {it}.")));
    lines.join("\n")
}

fn format_service(service: ServiceName<'_>) -> String {
    service_label(service.namespace, service.name)
}

fn format_abs_duration(nanos: f64) -> String {
    DisplayUnit::Seconds.format(nanos.abs() / 1e9)
}

fn format_signed_duration(nanos: f64) -> String {
    let sign = if nanos < 0.0 { '-' } else { '+' };
    format!("{sign}{}", format_abs_duration(nanos))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::query::json::decode;

    /// Returns one side of a comparison. `traces` has the numbers of sampled, outlying, compared and estimated traces.
    fn side(mean_nanos: u32, traces: [u32; 4]) -> Value {
        let [sampled, outliers, compared, estimated] = traces;
        json!({
            "meanNanos": mean_nanos, "sampledTraces": sampled, "outlierTraces": outliers,
            "comparedTraces": compared, "estimatedTraces": estimated, "failedFraction": 0,
        })
    }

    /// Returns the lines that have text, without the padding of tables.
    fn lines(printed: &str) -> Vec<String> {
        let unpadded = |line: &str| Vec::from_iter(line.split_whitespace()).join(" ");
        let lines = printed.lines().filter(|line| !line.is_empty());
        lines.map(unpadded).collect()
    }

    #[test]
    fn a_slowdown_is_printed_with_its_causes() {
        let slower_calls = json!({
            "service": "cart", "name": "load", "change": "slowerCalls", "addedNanos": 25_000_000,
            "baseline": {"callsPerRequest": 1, "selfNanosPerCall": 5_000_000},
            "current": {"callsPerRequest": 1, "selfNanosPerCall": 30_000_000},
        });
        let more_calls = json!({
            "service": "cart", "name": "load", "caller": "web", "change": "moreCalls", "addedNanos": 7_000_000,
            "baseline": {"callsPerRequest": 1, "selfNanosPerCall": 1},
            "current": {"callsPerRequest": 2.5, "selfNanosPerCall": 1},
        });
        let body = json!({
            "verdict": "slower",
            "baseline": side(20_000_000, [900, 8, 890, 900]),
            "current": side(50_000_000, [800, 0, 700, 800]),
            "requestTypes": [],
            "addedNanos": 32_000_000,
            "mixNanos": -2_000_000,
            "causes": [{
                "service": "cart", "addedNanos": 32_000_000, "slowdownFactor": 6, "affectedFraction": 0.75,
                "relativeChange": 1.6, "pValue": 0, "traces": {"baseline": 600, "current": 600},
                "examples": [{"traceId": "f00", "durationNanos": 1}], "contributions": [slower_calls, more_calls],
            }],
        });
        assert_eq!(
            lines(&render_comparison(
                &decode(&body).unwrap(),
                &TerminalScreen::plain()
            )),
            [
                "Requests are slower.",
                "Mean duration: 20.0ms in the baseline (892 traces), 50.0ms now (800 traces).",
                "Change: +32.0ms for the same requests, -2.00ms from the mix of request types.",
                "Not compared: 8 of 900 baseline traces (very slow outliers, also left out of the mean).",
                "Not compared: 2 of 900 baseline traces (no request of the same type on the other side).",
                "Not compared: 100 of 800 current traces (no request of the same type on the other side).",
                "CAUSE PER REQUEST EVIDENCE",
                "cart +32.0ms 6.0 times the time in steps that 75% of requests use, such as f00",
                "load +25.0ms 5.00ms -> 30.0ms per call",
                "gap web -> cart: load +7.00ms 1.00 -> 2.50 calls per request",
            ]
        );
    }

    #[test]
    fn a_verdict_of_no_change_says_whether_it_comes_from_a_sample() {
        for (requests, verdict) in [(1000, "Nothing has changed."), (90_000, "A sample of")] {
            let side = side(1, [1000, 0, 1000, requests]);
            let body = json!({
                "verdict": "unchanged", "baseline": side, "current": side,
                "addedNanos": 0, "mixNanos": 0, "causes": [], "requestTypes": [],
            });
            let printed = render_comparison(&decode(&body).unwrap(), &TerminalScreen::plain());
            assert!(printed.starts_with(verdict), "{printed}");
        }
    }

    #[test]
    fn an_analysis_lists_operations_serial_calls_tokens_and_warnings() {
        let body = json!({
            "durationNanos": 50_000_000, "criticalPath": [], "spans": [],
            "operations": [{
                "service": "cart", "name": "load", "count": 12, "errors": 1,
                "criticalNanos": 20_000_000, "selfNanos": 30_000_000, "totalNanos": 40_000_000, "maxNanos": 1,
            }],
            "serialCalls": [{
                "parentSpanId": "ad", "service": "cart", "name": "load", "count": 12,
                "totalNanos": 40_000_000, "spanIds": [],
            }],
            "tokens": {"input": 700, "output": 50},
            "warnings": ["the path is incomplete"],
        });
        assert_eq!(
            lines(&render_analysis(
                &decode(&body).unwrap(),
                &TerminalScreen::plain()
            )),
            [
                "SERVICE OPERATION SPANS ERRORS CRITICAL PATH SELF TIME TOTAL",
                "cart load 12 1 20.0ms 30.0ms 40.0ms",
                "Serial calls (N+1): 12 calls of `load` in cart take 40.0ms.",
                "LLM tokens: 700 input, 50 output.",
                "Warning: the path is incomplete.",
            ]
        );
    }
}
