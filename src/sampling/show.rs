//! Formats the responses of the sampling API for the terminal.

use std::fmt::Write as _;

use takt_query_api::results::Anomalies;
use takt_sampling_ops::{BacktestReport, SamplingExplanation, SamplingOutcome, TrafficVolume};

use crate::query::json::variant_name;
use crate::terminal::units::format_unix_seconds;

const TOO_LATE: &str = "late spans usually do not change the sampling decision. The exception is a policy that matches single spans and has no sample rate or budget. To wait longer for late spans, increase `ingest.decision_wait`";

pub(super) fn format_anomalies(response: &Anomalies) -> String {
    let mut out = String::new();
    for found in &response.anomalies {
        let anomaly = &found.anomaly;
        let [since, until] =
            [anomaly.since, anomaly.until].map(|at| format_unix_seconds(at).unwrap_or_default());
        let (service, operation, reason) = (&anomaly.service, &anomaly.operation, &anomaly.why);
        let policy = found.policy.name.as_deref().unwrap_or_default();
        let _infallible = writeln!(
            out,
            "{since}  {service}: {operation}\n  {reason}\n  `{policy}` keeps such traces until {until}, within its budget and sample rate"
        );
    }
    if out.is_empty() {
        out += "no `anomaly` policy has detected an anomaly\n";
    }
    out
}

fn format_percent(fraction: f64) -> String {
    let percent = format!("{:.3}", 100.0 * fraction);
    format!("{} %", percent.trim_end_matches('0').trim_end_matches('.'))
}

/// Describes the sampling decision for a trace: its outcome, time and policy.
fn describe_decision(explanation: &SamplingExplanation) -> String {
    let (decided, verdict) = (&explanation.decided, &explanation.decided.verdict);
    let at = explanation.decided_at.and_then(format_unix_seconds);
    let at = at.map(|at| format!(" at {at}")).unwrap_or_default();
    let policy = decided.policy.as_ref().map(|policy| match &policy.name {
        Some(name) => format!("`{name}`"),
        None => format!("{} (since deleted)", policy.id),
    });
    let reason = match (&policy, verdict.share) {
        (_, None) => String::new(),
        (None, Some(1.0..)) => {
            ", because no policy dropped it and no active policy could keep traces".to_owned()
        }
        (None, _) => ", because no policy matched the spans received by then".to_owned(),
        (Some(name), Some(share)) => {
            let share = format_percent(share);
            format!(" by policy {name}, which keeps {share} of traces like it")
        }
    };

    let name = policy.unwrap_or_default();
    match decided.outcome {
        SamplingOutcome::Kept if verdict.revived => format!("was dropped, then restored by policy {name} because of a late span"),
        SamplingOutcome::Kept if verdict.restored => format!("was dropped{at}{reason}, and later restored"),
        SamplingOutcome::Waiting if decided.waits_for_root => "is not decided yet: the sampler is waiting for its root span, because similar traces had late root spans".to_owned(),
        SamplingOutcome::Waiting => "is not decided yet".to_owned(),
        SamplingOutcome::Unknown => "is unknown: it never arrived, was rejected before it was decoded, or was dropped and has since expired".to_owned(),
        SamplingOutcome::Kept | SamplingOutcome::Dropped | SamplingOutcome::Refused => format!("was {}{at}{reason}", variant_name(&decided.outcome)),
    }
}

/// Returns notes about a trace, such as rejected, late or missing spans.
fn trace_notes(explanation: &SamplingExplanation) -> Vec<String> {
    let decided = &explanation.decided;
    let mut notes = Vec::new();
    if let Some(rejection) = &decided.refused
        && let Some(at) = format_unix_seconds(rejection.at)
    {
        let reason = &rejection.reason;
        notes.push(format!("some of its spans were rejected at {at}: {reason}"));
    }

    if let Some(trace) = &explanation.trace {
        let spans = |count: usize, what: &str| {
            (count > 0).then(|| format!("spans that {what}: {count} of {}", trace.span_count))
        };
        let late = spans(trace.late_spans, "arrived after the decision");
        notes.extend((!trace.has_root).then(|| "its root span has not arrived".to_owned()));
        notes.extend(
            late.map(|late| match decided.outcome == SamplingOutcome::Dropped {
                true => format!("{late}; {TOO_LATE}"),
                false => late,
            }),
        );
        notes.extend(spans(trace.missing_parents, "have a missing parent"));
    } else if decided.complete == Some(false) {
        notes.push("its root span or the parent of a span is missing".to_owned());
    }

    let missing = decided.missing.iter();
    notes.extend(missing.map(|reason| format!("partial result: {reason}")));
    notes
}

pub(super) fn format_brief_decision(explanation: &SamplingExplanation) -> String {
    let mut parts = vec![describe_decision(explanation)];
    parts.extend(trace_notes(explanation));
    format!("{} {}\n", explanation.decided.trace_id, parts.join("; "))
}

pub(super) fn format_explanation(explanation: &SamplingExplanation) -> String {
    let id = &explanation.decided.trace_id;
    let mut out = format!("{id} {}\n", describe_decision(explanation));
    if let Some(version) = explanation.decided.verdict.version {
        let _infallible = writeln!(out, "  decided with the policies of revision {version}");
    }
    for remark in trace_notes(explanation) {
        let _infallible = writeln!(out, "  {remark}");
    }
    if let Some(until) = explanation.kept_until.and_then(format_unix_seconds) {
        let _infallible = writeln!(
            out,
            "  until {until} you can read it, or restore it with `takt sampling restore {id}`"
        );
    }
    if !explanation.policies.is_empty() {
        out += "  what the current policies do with traces like it:\n";
    }
    for vote in &explanation.policies {
        let says = match (vote.effect.as_str(), vote.share.map(format_percent)) {
            ("keep", Some(share)) => format!("keeps {share}"),
            ("adapt", _) => {
                "may keep it, depending on other traffic and on the policy's budget or sample rate"
                    .to_owned()
            }
            ("drop", _) => "drops it".to_owned(),
            _ => "does not match it".to_owned(),
        };
        let shadow = if vote.is_shadow { " (shadow)" } else { "" };
        let name = vote.policy.name.as_deref().unwrap_or_default();
        let _infallible = writeln!(out, "    {name}{shadow}: {says}");
    }
    out
}

/// Returns a warning that the results are estimates, or an empty string if the backtest evaluated all spans.
fn estimate_warning(report: &BacktestReport) -> String {
    let share = Some(format_percent(report.share)).filter(|share| share != "100 %");
    let sampled = share.map_or_else(String::new, |share| {
        format!(
            "these are estimates: {share} of the spans were evaluated (time intervals: {}), and all counts except patterns were scaled up\n\
             events outside those intervals, such as an incident, are not included; use `--spans 0` to evaluate all spans\n",
            report.stretches
        )
    });
    report.missing.iter().fold(sampled, |text, reason| {
        text + "the result is partial: " + reason.as_str() + "\n"
    })
}

pub(super) fn format_backtest(report: &BacktestReport) -> String {
    if report.seen.traces == 0 {
        return format!(
            "no traces of this tenant were found in the time range\n{}",
            estimate_warning(report)
        );
    }
    let mut out = String::new();
    let row = |name: &str, of: TrafficVolume| {
        let part = |part: u64, all: u64| {
            #[expect(clippy::cast_precision_loss, reason = "for people")]
            let percent = 100.0 * part as f64 / all.max(1) as f64;
            format!("{part:>12} {percent:>5.1} %")
        };
        format!(
            "{name:<10}{}{}{}\n",
            part(of.traces, report.seen.traces),
            part(of.spans, report.seen.spans),
            part(of.bytes, report.seen.bytes)
        )
    };
    let _infallible = writeln!(
        out,
        "{:<10}{:>20}{:>20}{:>20}",
        "", "TRACES", "SPANS", "BYTES"
    );
    out += &row("all", report.seen);
    out += &row("current", report.now);
    out += &row("simulated", report.kept);
    let _infallible = writeln!(
        out,
        "\n{} of {} traces with an error are kept, and {} of {} call patterns",
        report.errors.kept, report.errors.traces, report.patterns.kept, report.patterns.seen
    );
    for policy in &report.policies {
        let (name, kept, alone) = (&policy.name, policy.kept, policy.alone);
        let _infallible = match (policy.would, kept, policy.dropped) {
            _ if policy.is_head => writeln!(
                out,
                "  {name}: not simulated (head policy, applied by SDKs)"
            ),
            (Some(would), ..) => {
                writeln!(out, "  {name}: shadow policy, would decide {would} traces")
            }
            (None, _, 0) => writeln!(
                out,
                "  {name}: keeps {kept}, {alone} of them kept by no other policy"
            ),
            (None, 0, dropped) => writeln!(out, "  {name}: drops {dropped}"),
            (None, _, dropped) => writeln!(out, "  {name}: keeps {kept}, drops {dropped}"),
        };
        if policy.is_unpriced {
            out += "    its cost budget was not simulated: also set `max_bytes_per_second` to simulate a budget\n";
        }
    }
    out += &estimate_warning(report);
    for kind in report.kinds.iter().filter(|kind| kind.part.kept == 0) {
        let (service, name) = (&kind.root_service_name, &kind.root_trace_name);
        let _infallible = writeln!(
            out,
            "no traces are kept for {service}: {name} ({} traces)",
            kind.part.traces
        );
    }
    out
}
