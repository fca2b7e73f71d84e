//! Formats the responses of the sampling API for the terminal.

use std::fmt::Write as _;

use chrono::{DateTime, SecondsFormat};
use serde_json::Value;

use crate::query::json::{items, number, text};

const TOO_LATE: &str = "late spans usually do not change the sampling decision. The exception is a policy that matches single spans and has no sample rate or budget. To wait longer for late spans, increase `ingest.decision_wait`";

/// Formats Unix seconds as an RFC 3339 time.
fn moment(seconds: &Value) -> Option<String> {
    Some(DateTime::from_timestamp(seconds.as_i64()?, 0)?.to_rfc3339_opts(SecondsFormat::Secs, true))
}

pub(super) fn anomalies(body: &Value) -> String {
    let mut out = String::new();
    for found in items(body, "anomalies") {
        let [since, until] =
            ["since", "until"].map(|field| moment(&found[field]).unwrap_or_default());
        let [service, operation, why] =
            ["service", "operation", "why"].map(|field| text(found, field));
        let policy = text(&found["policy"], "name");
        let _infallible = writeln!(
            out,
            "{since}  {service}: {operation}\n  {why}\n  `{policy}` keeps such traces until {until}, within its budget and sample rate"
        );
    }
    if out.is_empty() {
        out += "no `anomaly` policy has detected an anomaly\n";
    }
    out
}

fn percent(of: &Value) -> Option<String> {
    let percent = format!("{:.3}", 100.0 * of["share"].as_f64()?);
    Some(format!(
        "{} %",
        percent.trim_end_matches('0').trim_end_matches('.')
    ))
}

/// Describes the sampling decision for a trace: its outcome, time and policy.
fn fate(body: &Value) -> String {
    let at = moment(&body["decidedAt"])
        .map(|at| format!(" at {at}"))
        .unwrap_or_default();
    let policy = &body["policy"];
    let name = policy["name"].as_str().map_or_else(
        || format!("{} (since deleted)", policy["id"]),
        |name| format!("`{name}`"),
    );
    let why = match (policy.is_null(), percent(body)) {
        (_, None) => String::new(),
        (true, _) => ", because no policy matched the spans received by then".to_owned(),
        (false, Some(share)) => {
            format!(" by policy {name}, which keeps {share} of traces like it")
        }
    };
    match text(body, "outcome") {
        "kept" if body["revived"] == true => format!("was dropped, then restored by policy {name} because of a late span"),
        "kept" if body["restored"] == true => format!("was dropped{at}{why}, and later restored"),
        "waiting" if body["waitsForRoot"] == true => "is not decided yet: the sampler is waiting for its root span, because similar traces had late root spans".to_owned(),
        "waiting" => "is not decided yet".to_owned(),
        "unknown" => "is unknown: it never arrived, was rejected before it was decoded, or was dropped and has since expired".to_owned(),
        outcome => format!("was {outcome}{at}{why}"),
    }
}

/// Returns notes about a trace, such as rejected, late or missing spans.
fn remarks(body: &Value) -> Vec<String> {
    let (trace, refused) = (&body["trace"], &body["refused"]);
    let spans = |field, what| {
        (number(trace, field) > 0).then(|| {
            format!(
                "spans that {what}: {} of {}",
                trace[field], trace["spanCount"]
            )
        })
    };
    let remarks = [
        moment(&refused["at"]).map(|at| {
            format!(
                "some of its spans were rejected at {at}: {}",
                text(refused, "reason")
            )
        }),
        (trace["hasRoot"] == false).then(|| "its root span has not arrived".to_owned()),
        (trace.is_null() && body["complete"] == false)
            .then(|| "its root span or the parent of a span is missing".to_owned()),
        spans("lateSpans", "arrived after the decision").map(|late| match text(body, "outcome") {
            "dropped" => format!("{late}; {TOO_LATE}"),
            _ => late,
        }),
        spans("missingParents", "have a missing parent"),
    ];
    let missing = items(body, "missing").iter().filter_map(Value::as_str);
    remarks
        .into_iter()
        .flatten()
        .chain(missing.map(|why| format!("partial result: {why}")))
        .collect()
}

pub(super) fn in_one_line(body: &Value) -> String {
    let all: Vec<_> = [fate(body)].into_iter().chain(remarks(body)).collect();
    format!("{} {}\n", text(body, "traceID"), all.join("; "))
}

pub(super) fn explained(body: &Value) -> String {
    let id = text(body, "traceID");
    let mut out = format!("{id} {}\n", fate(body));
    if let Some(version) = body["version"].as_u64() {
        let _infallible = writeln!(out, "  decided with the policies of revision {version}");
    }
    for remark in remarks(body) {
        let _infallible = writeln!(out, "  {remark}");
    }
    if let Some(until) = moment(&body["keptUntil"]) {
        let _infallible = writeln!(
            out,
            "  until {until} you can read it, or restore it with `takt sampling restore {id}`"
        );
    }
    if !items(body, "policies").is_empty() {
        out += "  what the current policies do with traces like it:\n";
    }
    for policy in items(body, "policies") {
        let says = match (text(policy, "effect"), percent(policy)) {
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
        let _infallible = writeln!(out, "    {}{shadow}: {says}", text(policy, "name"));
    }
    out
}

/// Returns a warning that the results are estimates, or an empty string if the backtest evaluated all spans.
fn sampled(body: &Value) -> String {
    let share = percent(body).filter(|share| share != "100 %");
    share.map_or_else(String::new, |share| {
        format!(
            "these are estimates: {share} of the spans were evaluated (time intervals: {}), and all counts except patterns were scaled up\n\
             events outside those intervals, such as an incident, are not included; use `--spans 0` to evaluate all spans\n",
            number(body, "stretches")
        )
    })
}

pub(super) fn simulated(body: &Value) -> String {
    if number(&body["seen"], "traces") == 0 {
        return format!(
            "no traces of this tenant were found in the time range\n{}",
            sampled(body)
        );
    }
    let mut out = String::new();
    let row = |name: &str, of: &Value| {
        let part = |field| {
            let (part, all) = (number(of, field), number(&body["seen"], field));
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
        number(errors, "kept"),
        number(errors, "traces"),
        number(&body["patterns"], "kept"),
        number(&body["patterns"], "seen")
    );
    for policy in items(body, "policies") {
        let (kept, alone) = (number(policy, "kept"), number(policy, "alone"));
        let name = text(policy, "name");
        let _infallible = match (kept, number(policy, "dropped")) {
            _ if policy["isHead"] == true => writeln!(
                out,
                "  {name}: not simulated (head policy, applied by SDKs)"
            ),
            _ if policy["would"].is_number() => {
                let would = number(policy, "would");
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
    out += &sampled(body);
    let lost = items(body, "kinds")
        .iter()
        .filter(|kind| number(kind, "kept") == 0);
    for kind in lost {
        let (service, name) = (text(kind, "rootServiceName"), text(kind, "rootTraceName"));
        let _infallible = writeln!(
            out,
            "no traces are kept for {service}: {name} ({} traces)",
            number(kind, "traces")
        );
    }
    out
}
