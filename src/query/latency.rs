//! `takt query slower` and `takt query analyze`.

use console::Alignment::{Left, Right};
use serde_json::Value;

use super::json::{float, items, number, text};
use super::screen::{Ink, Screen};
use super::table::Table;
use super::units::{Unit, duration};
use super::{Args, Kind, Question};

/// Options of `takt query slower`.
#[derive(Debug, clap::Args)]
pub(super) struct Slower {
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

impl Slower {
    pub(super) fn question(&self, args: &Args) -> Question {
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
        Question {
            path: ["api", "latency", "compare"].map(str::to_owned).into(),
            params: Vec::from_iter(params.filter_map(|(name, value)| Some((name, value?)))),
            kind: Kind::Slower,
        }
    }
}

/// Draws the verdict of a comparison, and a table of its causes.
pub(super) fn comparison(body: &Value, screen: &Screen) -> String {
    let verdict = match text(body, "verdict") {
        "slower" => "Requests are slower.",
        "faster" => "Requests are faster.",
        "unchanged" => {
            "Nothing has changed. If the slowdown began earlier, use a longer `--since`."
        }
        _ => "There are too few comparable traces. Widen the time range or the filter.",
    };
    let (baseline, current) = (&body["baseline"], &body["current"]);
    let mut out = format!(
        "{verdict}\nMean duration: {} in the baseline ({} traces), {} now ({} traces).\nChange: {} for the same requests, {} from the mix of request types.\n",
        time(baseline, "meanNanos"),
        traces_in_mean(baseline),
        time(current, "meanNanos"),
        traces_in_mean(current),
        change(body, "addedNanos"),
        change(body, "mixNanos"),
    );
    out += &exclusions(baseline, "baseline");
    out += &exclusions(current, "current");
    let mut causes = Table::new([("CAUSE", Left), ("PER REQUEST", Right), ("EVIDENCE", Left)]);
    for cause in items(body, "causes") {
        let mut evidence = format!(
            "{:.1} times the time in {:.0}% of requests",
            float(cause, "slowdownFactor"),
            100.0 * float(cause, "affectedFraction"),
        );
        if let Some(example) = items(cause, "examples").first() {
            evidence = format!("{evidence}, such as {}", text(example, "traceId"));
        }
        let service = text(cause, "service").to_owned();
        let cells = vec![service, change(cause, "addedNanos"), evidence];
        causes.push(cells, Some(Ink::Strong));
        for contribution in items(cause, "contributions") {
            causes.push(contribution_row(contribution), None);
        }
    }
    if !items(body, "causes").is_empty() {
        out = format!("{out}\n{}", causes.draw(screen));
    }
    out
}

fn traces_in_mean(sample: &Value) -> u64 {
    number(sample, "sampledTraces").saturating_sub(number(sample, "outlierTraces"))
}

/// Returns one line for each reason why traces of a sample were not compared.
fn exclusions(sample: &Value, side: &str) -> String {
    let sampled = number(sample, "sampledTraces");
    let outliers = number(sample, "outlierTraces");
    let unmatched = traces_in_mean(sample).saturating_sub(number(sample, "comparedTraces"));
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
    let (service, name) = (text(contribution, "service"), text(contribution, "name"));
    let place = match contribution["caller"].as_str() {
        Some(caller) => format!("  gap {caller} -> {service}: {name}"),
        None => format!("  {name}"),
    };
    let (baseline, current) = (&contribution["baseline"], &contribution["current"]);
    let evidence = match text(contribution, "change") {
        "slowerCalls" => format!(
            "{} -> {} per call",
            time(baseline, "selfNanosPerCall"),
            time(current, "selfNanosPerCall")
        ),
        "lessConcurrency" => "the calls overlap less with other work".to_owned(),
        _ => format!(
            "{:.2} -> {:.2} calls per request",
            float(baseline, "callsPerRequest"),
            float(current, "callsPerRequest")
        ),
    };
    vec![place, change(contribution, "addedNanos"), evidence]
}

/// Draws the operations of one trace, followed by its serial calls, tokens and warnings.
pub(super) fn analysis(body: &Value, screen: &Screen) -> String {
    let mut operations = Table::new([
        ("SERVICE", Left),
        ("OPERATION", Left),
        ("SPANS", Right),
        ("ERRORS", Right),
        ("CRITICAL PATH", Right),
        ("SELF TIME", Right),
        ("TOTAL", Right),
    ]);
    for operation in items(body, "operations") {
        let names = ["service", "name"].map(|key| text(operation, key).to_owned());
        let counts = ["count", "errors"].map(|key| number(operation, key).to_string());
        let times = ["criticalNanos", "selfNanos", "totalNanos"];
        let times = times.map(|key| duration(number(operation, key)));
        operations.push([&names[..], &counts, &times].concat(), None);
    }
    let mut lines = vec![operations.draw(screen)];
    lines.extend(items(body, "serialCalls").iter().map(|calls| {
        format!(
            "Serial calls (N+1): {} calls of `{}` in {} take {}.",
            number(calls, "count"),
            text(calls, "name"),
            text(calls, "service"),
            duration(number(calls, "totalNanos")),
        )
    }));
    lines.extend(body.get("tokens").map(|tokens| {
        let [input, output] = ["input", "output"].map(|key| number(tokens, key));
        format!("LLM tokens: {input} input, {output} output.")
    }));
    let warnings = items(body, "warnings").iter().filter_map(Value::as_str);
    lines.extend(warnings.map(|warning| format!("Warning: {warning}.")));
    lines.join("\n")
}

/// Formats the size of a time in nanoseconds, without its sign.
fn time(value: &Value, key: &str) -> String {
    Unit::Seconds.show(float(value, key).abs() / 1e9)
}

fn change(value: &Value, key: &str) -> String {
    let sign = if float(value, key) < 0.0 { '-' } else { '+' };
    format!("{sign}{}", time(value, key))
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
            lines(&comparison(&body, &Screen::plain())),
            [
                "Requests are slower.",
                "Mean duration: 20.0ms in the baseline (892 traces), 50.0ms now (800 traces).",
                "Change: +32.0ms for the same requests, -2.00ms from the mix of request types.",
                "Not compared: 8 of 900 baseline traces (very slow outliers, also left out of the mean).",
                "Not compared: 2 of 900 baseline traces (no request of the same type on the other side).",
                "Not compared: 100 of 800 current traces (no request of the same type on the other side).",
                "CAUSE PER REQUEST EVIDENCE",
                "cart +32.0ms 6.0 times the time in 75% of requests, such as f00",
                "load +25.0ms 5.00ms -> 30.0ms per call",
                "gap web -> cart: load +7.00ms 1.00 -> 2.50 calls per request",
            ]
        );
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
            lines(&analysis(&body, &Screen::plain())),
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
