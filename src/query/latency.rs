//! `takt query slower`, which explains why requests are slower than in a baseline, and `takt query analyze`, which
//! shows where one trace spent its time.

use console::Alignment::{Left, Right};
use serde_json::Value;

use super::json::{array_field, f64_field, service_label, str_field, u64_field};
use super::screen::{TerminalScreen, TextStyle};
use super::table::TerminalTable;
use super::units::{DisplayUnit, format_duration};
use super::{ApiRequest, Args, ResponseKind};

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
    pub(super) fn build_request(&self, args: &Args) -> ApiRequest {
        let last_hour = args.start.is_none().then(|| "1h".to_owned());
        let params = [
            ("q", self.filter.clone()),
            ("since", args.since.clone().or(last_hour)),
            ("start", args.start.clone()),
            ("end", args.end.clone()),
            ("limit", args.limit.map(|limit| limit.to_string())),
            ("baselineQ", self.baseline.clone()),
            ("baselineStart", self.baseline_start.clone()),
            ("baselineEnd", self.baseline_end.clone()),
        ];
        let params = params.into_iter();
        ApiRequest {
            path: ["api", "latency", "compare"].map(str::to_owned).into(),
            params: Vec::from_iter(params.filter_map(|(name, value)| Some((name, value?)))),
            kind: ResponseKind::Slower,
        }
    }
}

/// Formats the result of a latency comparison: whether requests became slower, and a table of the causes.
pub(super) fn render_comparison(body: &Value, screen: &TerminalScreen) -> String {
    let (baseline, current) = (&body["baseline"], &body["current"]);
    let verdict = match str_field(body, "verdict") {
        "slower" => "Requests are slower.",
        "faster" => "Requests are faster.",
        "moreErrors" => "Requests are not slower, but more of them fail.",
        "unchanged" if is_sample(baseline) || is_sample(current) => {
            "A sample of the requests shows no change. To find a short or rare slowdown, narrow the time range or add a filter. If it began earlier, use a longer `--since`."
        }
        "unchanged" => {
            "Nothing has changed. If the slowdown began earlier, use a longer `--since`."
        }
        _ => "There are too few comparable traces. Widen the time range or the filter.",
    };
    let mut out = format!(
        "{verdict}\nMean duration: {} in the baseline ({} traces), {} now ({} traces).\nChange: {} for the same requests, {} from the mix of request types.\n",
        format_abs_duration(baseline, "meanNanos"),
        non_outlier_trace_count(baseline),
        format_abs_duration(current, "meanNanos"),
        non_outlier_trace_count(current),
        format_signed_duration(body, "addedNanos"),
        format_signed_duration(body, "mixNanos"),
    );
    out += &describe_excluded_traces(baseline, "baseline");
    out += &describe_excluded_traces(current, "current");
    let mut causes =
        TerminalTable::new([("CAUSE", Left), ("PER REQUEST", Right), ("EVIDENCE", Left)]);
    for cause in array_field(body, "causes") {
        let mut evidence = format!(
            "{:.1} times the time in steps that {:.0}% of requests use",
            f64_field(cause, "slowdownFactor"),
            100.0 * f64_field(cause, "affectedFraction"),
        );
        if let Some(example) = array_field(cause, "examples").first() {
            evidence = format!("{evidence}, such as {}", str_field(example, "traceId"));
        }
        let service = service_label(cause, "service");
        let cells = vec![
            service,
            format_signed_duration(cause, "addedNanos"),
            evidence,
        ];
        causes.push(cells, Some(TextStyle::Strong));
        for contribution in array_field(cause, "contributions") {
            causes.push(contribution_row(contribution), None);
        }
    }
    if !array_field(body, "causes").is_empty() {
        out = format!("{out}\n{}", causes.draw(screen));
    }
    out
}

/// Whether one side of a latency comparison has more requests than were read.
fn is_sample(side: &Value) -> bool {
    f64_field(side, "estimatedTraces").round() > f64_field(side, "sampledTraces")
}

fn non_outlier_trace_count(sample: &Value) -> u64 {
    u64_field(sample, "sampledTraces").saturating_sub(u64_field(sample, "outlierTraces"))
}

/// Describes the traces of one side of a latency comparison that were not compared, with one line per reason. `sample`
/// has that side's trace counts, and `side` is its name in the text.
fn describe_excluded_traces(sample: &Value, side: &str) -> String {
    let sampled = u64_field(sample, "sampledTraces");
    let outliers = u64_field(sample, "outlierTraces");
    let unmatched =
        non_outlier_trace_count(sample).saturating_sub(u64_field(sample, "comparedTraces"));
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

fn contribution_row(contribution: &Value) -> Vec<String> {
    let (service, name) = (
        service_label(contribution, "service"),
        str_field(contribution, "name"),
    );
    let label = match contribution["caller"].as_str() {
        Some(caller) => match str_field(contribution, "callerNamespace") {
            "" => format!("  gap {caller} -> {service}: {name}"),
            namespace => format!("  gap {namespace}/{caller} -> {service}: {name}"),
        },
        None => format!("  {name}"),
    };
    let (baseline, current) = (&contribution["baseline"], &contribution["current"]);
    let evidence = match str_field(contribution, "change") {
        "slowerCalls" => format!(
            "{} -> {} per call",
            format_abs_duration(baseline, "selfNanosPerCall"),
            format_abs_duration(current, "selfNanosPerCall")
        ),
        "lessConcurrency" => "the calls overlap less with other work".to_owned(),
        _ => format!(
            "{:.2} -> {:.2} calls per request",
            f64_field(baseline, "callsPerRequest"),
            f64_field(current, "callsPerRequest")
        ),
    };
    vec![
        label,
        format_signed_duration(contribution, "addedNanos"),
        evidence,
    ]
}

/// Draws the operations of one trace, followed by its serial calls, tokens and warnings.
pub(super) fn render_analysis(body: &Value, screen: &TerminalScreen) -> String {
    let mut operations = TerminalTable::new([
        ("SERVICE", Left),
        ("OPERATION", Left),
        ("SPANS", Right),
        ("ERRORS", Right),
        ("CRITICAL PATH", Right),
        ("SELF TIME", Right),
        ("TOTAL", Right),
    ]);
    for operation in array_field(body, "operations") {
        let names = [
            service_label(operation, "service"),
            str_field(operation, "name").to_owned(),
        ];
        let counts = ["count", "errors"].map(|key| u64_field(operation, key).to_string());
        let times = ["criticalNanos", "selfNanos", "totalNanos"];
        let times = times.map(|key| format_duration(u64_field(operation, key)));
        operations.push([&names[..], &counts, &times].concat(), None);
    }
    let mut lines = vec![operations.draw(screen)];
    lines.extend(array_field(body, "serialCalls").iter().map(|calls| {
        format!(
            "Serial calls (N+1): {} calls of `{}` in {} take {}.",
            u64_field(calls, "count"),
            str_field(calls, "name"),
            service_label(calls, "service"),
            format_duration(u64_field(calls, "totalNanos")),
        )
    }));
    lines.extend(body.get("tokens").map(|tokens| {
        let [input, output] = ["input", "output"].map(|key| u64_field(tokens, key));
        format!("LLM tokens: {input} input, {output} output.")
    }));
    let warnings = array_field(body, "warnings")
        .iter()
        .filter_map(Value::as_str);
    lines.extend(warnings.map(|warning| format!("Warning: {warning}.")));
    lines.join("\n")
}

/// Formats the absolute value of the field `key`, a duration in nanoseconds.
fn format_abs_duration(value: &Value, key: &str) -> String {
    DisplayUnit::Seconds.format(f64_field(value, key).abs() / 1e9)
}

fn format_signed_duration(value: &Value, key: &str) -> String {
    let sign = if f64_field(value, key) < 0.0 {
        '-'
    } else {
        '+'
    };
    format!("{sign}{}", format_abs_duration(value, key))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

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
            "baseline": {"selfNanosPerCall": 5_000_000}, "current": {"selfNanosPerCall": 30_000_000},
        });
        let more_calls = json!({
            "service": "cart", "name": "load", "caller": "web", "change": "moreCalls", "addedNanos": 7_000_000,
            "baseline": {"callsPerRequest": 1}, "current": {"callsPerRequest": 2.5},
        });
        let body = json!({
            "verdict": "slower",
            "baseline": {"meanNanos": 20_000_000, "sampledTraces": 900, "outlierTraces": 8, "comparedTraces": 890},
            "current": {"meanNanos": 50_000_000, "sampledTraces": 800, "comparedTraces": 700},
            "addedNanos": 32_000_000,
            "mixNanos": -2_000_000,
            "causes": [{
                "service": "cart", "addedNanos": 32_000_000, "slowdownFactor": 6, "affectedFraction": 0.75,
                "examples": [{"traceId": "f00"}], "contributions": [slower_calls, more_calls],
            }],
        });
        assert_eq!(
            lines(&render_comparison(&body, &TerminalScreen::plain())),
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
            let side = json!({"sampledTraces": 1000, "estimatedTraces": requests});
            let body = json!({"verdict": "unchanged", "baseline": side, "current": side});
            let printed = render_comparison(&body, &TerminalScreen::plain());
            assert!(printed.starts_with(verdict), "{printed}");
        }
    }

    #[test]
    fn an_analysis_lists_operations_serial_calls_tokens_and_warnings() {
        let body = json!({
            "operations": [{
                "service": "cart", "name": "load", "count": 12, "errors": 1,
                "criticalNanos": 20_000_000, "selfNanos": 30_000_000, "totalNanos": 40_000_000,
            }],
            "serialCalls": [{"service": "cart", "name": "load", "count": 12, "totalNanos": 40_000_000}],
            "tokens": {"input": 700, "output": 50},
            "warnings": ["the path is incomplete"],
        });
        assert_eq!(
            lines(&render_analysis(&body, &TerminalScreen::plain())),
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
