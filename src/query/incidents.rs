//! `takt query incidents`: what broke, when, and why.

use chrono::{DateTime, SecondsFormat};
use serde_json::Value;

use super::json::{array_field, service_label, str_field};
use super::screen::{TerminalScreen, TextStyle};

#[derive(Debug, clap::Args)]
pub(super) struct IncidentArgs {
    /// TraceQL filter that selects the spans, such as `{ resource.cloud.region = "eu-west-1" }`. By default, all spans count.
    filter: Option<String>,
    /// Show only the incidents of this service.
    #[arg(long)]
    service: Option<String>,
    /// Show only the incidents of this namespace (`service.namespace`).
    #[arg(long)]
    namespace: Option<String>,
    /// Count only the spans of this environment, and those that name none.
    #[arg(long)]
    environment: Option<String>,
}

impl IncidentArgs {
    pub(super) fn params(&self) -> Vec<(&'static str, Option<String>)> {
        vec![
            ("q", self.filter.clone()),
            ("service", self.service.clone()),
            ("namespace", self.namespace.clone()),
            ("environment", self.environment.clone()),
        ]
    }
}

pub(super) fn render(report: &Value, screen: &TerminalScreen) -> String {
    let incidents = array_field(report, "incidents");
    let mut sections = Vec::from_iter(incidents.iter().map(|it| render_incident(it, screen)));
    if sections.is_empty() {
        sections.push("No incidents in this time range.".to_owned());
    }

    let minor_changes = array_field(report, "minorChanges");
    if !minor_changes.is_empty() {
        let lines = minor_changes.iter();
        let lines = Vec::from_iter(lines.map(|it| format!("  {}", str_field(it, "summary"))));
        sections.push(format!("Minor changes:\n{}", lines.join("\n")));
    }
    sections.join("\n\n")
}

/// Describes the requests that an incident has harmed, if there are any.
fn describe_harm(incident: &Value) -> Option<String> {
    let counts = [("failedRequests", "failed"), ("delayedRequests", "delayed")];
    let parts = counts.into_iter().filter_map(|(key, outcome)| {
        let count = incident[key].as_u64().filter(|it| *it > 0)?;
        Some(format!("about {count} requests {outcome}"))
    });
    Some(Vec::from_iter(parts).join(", ")).filter(|it| !it.is_empty())
}

fn render_incident(incident: &Value, screen: &TerminalScreen) -> String {
    let time = |key: &str| {
        let time = DateTime::from_timestamp(incident[key].as_i64()?, 0)?;
        Some(time.to_rfc3339_opts(SecondsFormat::Secs, true))
    };
    let start = time("start").unwrap_or_default();
    let mut lines = vec![
        screen.apply_style(str_field(incident, "summary"), TextStyle::Strong),
        match time("end") {
            Some(end) => format!("  Time     {start} to {end}"),
            None => format!("  Time     since {start}, ongoing"),
        },
    ];
    lines.extend(incident["id"].as_str().map(|id| format!("  ID       {id}")));
    let environment = incident["environment"].as_str();
    lines.extend(environment.map(|name| format!("  In       {name}")));
    if let Some(person) = incident["accepted"]["by"].as_str() {
        lines.push(format!("  Accepted as normal by {person}"));
    }
    lines.extend(describe_harm(incident).map(|harm| format!("  Harm     {harm}")));
    for symptom in array_field(incident, "symptoms") {
        lines.push(format!("  Symptom  {}", str_field(symptom, "summary")));
    }
    for (rank, cause) in (1..).zip(array_field(incident, "causes")) {
        let kind = str_field(cause, "kind");
        let name = service_label(cause, "name");
        // The cause "telemetry pipeline" already names its kind.
        let name = name.strip_prefix(&format!("{kind} ")).unwrap_or(&name);
        let summary = str_field(cause, "summary");
        lines.push(format!("  Cause {rank}  {kind} {name}: {summary}"));
        for (key, label) in [("evidence", "-"), ("examples", "Example trace:")] {
            let items = array_field(cause, key).iter().filter_map(Value::as_str);
            lines.extend(items.map(|item| format!("           {label} {item}")));
        }
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn incidents_are_printed_with_their_times_causes_and_examples() {
        let cause = json!({
            "kind": "service", "name": "pay", "namespace": "shop", "summary": "pay 3.2.0 throws.",
            "evidence": ["Only 3.2.0 fails."], "examples": ["ab12"],
        });
        let report = json!({"minorChanges": [{"summary": "db is slower."}], "incidents": [
            {"start": 60, "failedRequests": 31, "delayedRequests": 0, "summary": "web fails.", "symptoms": [{"summary": "web fails 12 %"}], "causes": [cause]},
            {"id": "19700101-0000-0a1b2c", "environment": "staging", "accepted": {"by": "oncall", "at": 120}, "start": 0, "end": 120, "summary": "cart is slow, with no clear cause.", "causes": []},
        ]});
        let expected = "\
web fails.
  Time     since 1970-01-01T00:01:00Z, ongoing
  Harm     about 31 requests failed
  Symptom  web fails 12 %
  Cause 1  service shop/pay: pay 3.2.0 throws.
           - Only 3.2.0 fails.
           Example trace: ab12

cart is slow, with no clear cause.
  Time     1970-01-01T00:00:00Z to 1970-01-01T00:02:00Z
  ID       19700101-0000-0a1b2c
  In       staging
  Accepted as normal by oncall

Minor changes:
  db is slower.";
        let screen = TerminalScreen::plain();
        assert_eq!(render(&report, &screen), expected);
        assert_eq!(
            render(&json!({"incidents": []}), &screen),
            "No incidents in this time range."
        );
    }
}
