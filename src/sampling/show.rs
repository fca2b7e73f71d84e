//! Formats the responses of the sampling API for the terminal.

use std::fmt::Write as _;

use chrono::{DateTime, SecondsFormat};
use serde_json::Value;

use crate::query::json::{array_field, str_field, u64_field};

const TOO_LATE: &str = "late spans usually do not change the sampling decision. The exception is a policy that matches single spans and has no sample rate or budget. To wait longer for late spans, increase `ingest.decision_wait`";

/// Formats Unix seconds as an RFC 3339 time.
fn format_time(seconds: &Value) -> Option<String> {
    Some(DateTime::from_timestamp(seconds.as_i64()?, 0)?.to_rfc3339_opts(SecondsFormat::Secs, true))
}

pub(super) fn format_anomalies(body: &Value) -> String {
    let mut out = String::new();
    for found in array_field(body, "anomalies") {
        let [since, until] =
            ["since", "until"].map(|field| format_time(&found[field]).unwrap_or_default());
        let [service, operation, reason] =
            ["service", "operation", "why"].map(|field| str_field(found, field));
        let policy = str_field(&found["policy"], "name");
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

fn format_percent(of: &Value) -> Option<String> {
    let percent = format!("{:.3}", 100.0 * of["share"].as_f64()?);
    Some(format!(
        "{} %",
        percent.trim_end_matches('0').trim_end_matches('.')
    ))
}

/// Describes the sampling decision for a trace: its outcome, time and policy.
fn describe_decision(body: &Value) -> String {
    let at = format_time(&body["decidedAt"])
        .map(|at| format!(" at {at}"))
        .unwrap_or_default();
    let policy = &body["policy"];
    let name = policy["name"].as_str().map_or_else(
        || format!("{} (since deleted)", policy["id"]),
        |name| format!("`{name}`"),
    );
    let reason = match (policy.is_null(), format_percent(body)) {
        (_, None) => String::new(),
        (true, _) if body["share"] == 1.0 => {
            ", because no policy dropped it and no active policy could keep traces".to_owned()
        }
        (true, _) => ", because no policy matched the spans received by then".to_owned(),
        (false, Some(share)) => {
            format!(" by policy {name}, which keeps {share} of traces like it")
        }
    };
    match str_field(body, "outcome") {
        "kept" if body["revived"] == true => format!("was dropped, then restored by policy {name} because of a late span"),
        "kept" if body["restored"] == true => format!("was dropped{at}{reason}, and later restored"),
        "waiting" if body["waitsForRoot"] == true => "is not decided yet: the sampler is waiting for its root span, because similar traces had late root spans".to_owned(),
        "waiting" => "is not decided yet".to_owned(),
        "unknown" => "is unknown: it never arrived, was rejected before it was decoded, or was dropped and has since expired".to_owned(),
        outcome => format!("was {outcome}{at}{reason}"),
    }
}

/// Returns notes about a trace, such as rejected, late or missing spans.
fn trace_notes(body: &Value) -> Vec<String> {
    let (trace, refused) = (&body["trace"], &body["refused"]);
    let spans = |field, what| {
        (u64_field(trace, field) > 0).then(|| {
            format!(
                "spans that {what}: {} of {}",
                trace[field], trace["spanCount"]
            )
        })
    };
    let remarks = [
        format_time(&refused["at"]).map(|at| {
            format!(
                "some of its spans were rejected at {at}: {}",
                str_field(refused, "reason")
            )
        }),
        (trace["hasRoot"] == false).then(|| "its root span has not arrived".to_owned()),
        (trace.is_null() && body["complete"] == false)
            .then(|| "its root span or the parent of a span is missing".to_owned()),
        spans("lateSpans", "arrived after the decision").map(|late| {
            match str_field(body, "outcome") {
                "dropped" => format!("{late}; {TOO_LATE}"),
                _ => late,
            }
        }),
        spans("missingParents", "have a missing parent"),
    ];
    let missing = array_field(body, "missing")
        .iter()
        .filter_map(Value::as_str);
    remarks
        .into_iter()
        .flatten()
        .chain(missing.map(|reason| format!("partial result: {reason}")))
        .collect()
}

pub(super) fn format_brief_decision(body: &Value) -> String {
    let all: Vec<_> = [describe_decision(body)]
        .into_iter()
        .chain(trace_notes(body))
        .collect();
    format!("{} {}\n", str_field(body, "traceID"), all.join("; "))
}

pub(super) fn format_explanation(body: &Value) -> String {
    let id = str_field(body, "traceID");
    let mut out = format!("{id} {}\n", describe_decision(body));
    if let Some(version) = body["version"].as_u64() {
        let _infallible = writeln!(out, "  decided with the policies of revision {version}");
    }
    for remark in trace_notes(body) {
        let _infallible = writeln!(out, "  {remark}");
    }
    if let Some(until) = format_time(&body["keptUntil"]) {
        let _infallible = writeln!(
            out,
            "  until {until} you can read it, or restore it with `takt sampling restore {id}`"
        );
    }
    if !array_field(body, "policies").is_empty() {
        out += "  what the current policies do with traces like it:\n";
    }
    for policy in array_field(body, "policies") {
        let says = match (str_field(policy, "effect"), format_percent(policy)) {
            ("keep", Some(share)) => format!("keeps {share}"),
            ("adapt", _) => {
                "may keep it, depending on other traffic and on the policy's budget or sample rate"
                    .to_owned()
            }
            ("drop", _) => "drops it".to_owned(),
            _ => "does not match it".to_owned(),
        };
        let shadow = if policy["isShadow"] == true {
            " (shadow)"
        } else {
            ""
        };
        let _infallible = writeln!(out, "    {}{shadow}: {says}", str_field(policy, "name"));
    }
    out
}

/// Returns a warning that the results are estimates, or an empty string if the backtest evaluated all spans.
fn estimate_warning(body: &Value) -> String {
    let share = format_percent(body).filter(|share| share != "100 %");
    let sampled = share.map_or_else(String::new, |share| {
        format!(
            "these are estimates: {share} of the spans were evaluated (time intervals: {}), and all counts except patterns were scaled up\n\
             events outside those intervals, such as an incident, are not included; use `--spans 0` to evaluate all spans\n",
            u64_field(body, "stretches")
        )
    });
    let missing = body["missing"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str);
    missing.fold(sampled, |text, reason| {
        text + "the result is partial: " + reason + "\n"
    })
}

pub(super) fn format_backtest(body: &Value) -> String {
    if u64_field(&body["seen"], "traces") == 0 {
        return format!(
            "no traces of this tenant were found in the time range\n{}",
            estimate_warning(body)
        );
    }
    let mut out = String::new();
    let row = |name: &str, of: &Value| {
        let part = |field| {
            let (part, all) = (u64_field(of, field), u64_field(&body["seen"], field));
            #[expect(clippy::cast_precision_loss, reason = "for people")]
            let percent = 100.0 * part as f64 / all.max(1) as f64;
            format!("{part:>12} {percent:>5.1} %")
        };
        format!(
            "{name:<10}{}{}{}\n",
            part("traces"),
            part("spans"),
            part("bytes")
        )
    };
    let _infallible = writeln!(
        out,
        "{:<10}{:>20}{:>20}{:>20}",
        "", "TRACES", "SPANS", "BYTES"
    );
    out += &row("all", &body["seen"]);
    out += &row("current", &body["now"]);
    out += &row("simulated", &body["kept"]);
    let errors = &body["errors"];
    let _infallible = writeln!(
        out,
        "\n{} of {} traces with an error are kept, and {} of {} call patterns",
        u64_field(errors, "kept"),
        u64_field(errors, "traces"),
        u64_field(&body["patterns"], "kept"),
        u64_field(&body["patterns"], "seen")
    );
    for policy in array_field(body, "policies") {
        let (kept, alone) = (u64_field(policy, "kept"), u64_field(policy, "alone"));
        let name = str_field(policy, "name");
        let _infallible = match (kept, u64_field(policy, "dropped")) {
            _ if policy["isHead"] == true => writeln!(
                out,
                "  {name}: not simulated (head policy, applied by SDKs)"
            ),
            _ if policy["would"].is_number() => {
                let would = u64_field(policy, "would");
                writeln!(out, "  {name}: shadow policy, would decide {would} traces")
            }
            (_, 0) => writeln!(
                out,
                "  {name}: keeps {kept}, {alone} of them kept by no other policy"
            ),
            (0, dropped) => writeln!(out, "  {name}: drops {dropped}"),
            (_, dropped) => writeln!(out, "  {name}: keeps {kept}, drops {dropped}"),
        };
        if policy["isUnpriced"] == true {
            out += "    its cost budget was not simulated: also set `max_bytes_per_second` to simulate a budget\n";
        }
    }
    out += &estimate_warning(body);
    let lost = array_field(body, "kinds")
        .iter()
        .filter(|kind| u64_field(kind, "kept") == 0);
    for kind in lost {
        let (service, name) = (
            str_field(kind, "rootServiceName"),
            str_field(kind, "rootTraceName"),
        );
        let _infallible = writeln!(
            out,
            "no traces are kept for {service}: {name} ({} traces)",
            u64_field(kind, "traces")
        );
    }
    out
}
