//! `takt query incidents`: what broke, when, and why.

use takt_analysis::{Incident, IncidentReport};
use takt_endpoints::parameters::{ENVIRONMENT, NAMESPACE, Q, SERVICE};
use takt_endpoints::table::INCIDENTS;

use super::client::ApiRequest;
use super::json::{service_label, variant_name};
use crate::terminal::screen::{TerminalScreen, TextStyle};
use crate::terminal::units::format_unix_seconds;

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
    pub(super) fn request(&self) -> ApiRequest {
        ApiRequest::new(&INCIDENTS)
            .with_optional(Q, self.filter.as_ref())
            .with_optional(SERVICE, self.service.as_ref())
            .with_optional(NAMESPACE, self.namespace.as_ref())
            .with_optional(ENVIRONMENT, self.environment.as_ref())
    }
}

pub(super) fn render(report: &IncidentReport, screen: &TerminalScreen) -> String {
    let incidents = &report.incidents;
    let mut sections = Vec::from_iter(incidents.iter().map(|it| render_incident(it, screen)));
    if sections.is_empty() {
        sections.push("No incidents in this time range.".to_owned());
    }

    let minor_changes = &report.minor_changes;
    if !minor_changes.is_empty() {
        let lines = minor_changes.iter();
        let lines = Vec::from_iter(lines.map(|it| format!("  {}", it.summary)));
        sections.push(format!("Minor changes:\n{}", lines.join("\n")));
    }
    sections.join("\n\n")
}

/// Describes the requests that an incident has harmed, if there are any.
fn describe_harm(incident: &Incident) -> Option<String> {
    let counts = [
        (incident.failed_requests, "failed"),
        (incident.delayed_requests, "delayed"),
    ];
    let parts = counts
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, outcome)| format!("about {count} requests {outcome}"));
    Some(Vec::from_iter(parts).join(", ")).filter(|it| !it.is_empty())
}

fn render_incident(incident: &Incident, screen: &TerminalScreen) -> String {
    let start = format_unix_seconds(incident.start).unwrap_or_default();
    let mut lines = vec![
        screen.apply_style(&incident.summary, TextStyle::Strong),
        match incident.end.and_then(format_unix_seconds) {
            Some(end) => format!("  Time     {start} to {end}"),
            None => format!("  Time     since {start}, ongoing"),
        },
    ];
    lines.extend(incident.id.iter().map(|id| format!("  ID       {id}")));
    if !incident.environment.is_empty() {
        lines.push(format!("  In       {}", incident.environment));
    }
    if let Some(accepted) = &incident.accepted {
        lines.push(format!("  Accepted as normal by {}", accepted.by));
    }
    lines.extend(describe_harm(incident).map(|harm| format!("  Harm     {harm}")));
    for symptom in &incident.symptoms {
        lines.push(format!("  Symptom  {}", symptom.summary));
    }
    for (rank, cause) in (1..).zip(&incident.causes) {
        let kind = variant_name(&cause.kind);
        let name = service_label(&cause.namespace, &cause.name);
        // The cause "telemetry pipeline" already names its kind.
        let name = name.strip_prefix(&format!("{kind} ")).unwrap_or(&name);
        let summary = &cause.summary;
        lines.push(format!("  Cause {rank}  {kind} {name}: {summary}"));
        for (items, label) in [(&cause.evidence, "-"), (&cause.examples, "Example trace:")] {
            lines.extend(
                items
                    .iter()
                    .map(|item| format!("           {label} {item}")),
            );
        }
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::query::json::decode;

    /// Returns an incident without harm, symptoms or causes, with `fields` added.
    fn incident(fields: &Value) -> Value {
        let mut incident = json!({
            "start": 0, "baselineStart": 0, "failedRequests": 0, "delayedRequests": 0,
            "symptoms": [], "endpoints": [], "causes": [], "chart": {"start": 0, "values": []},
        });
        for (key, value) in fields.as_object().unwrap() {
            incident[key] = value.clone();
        }
        incident
    }

    fn report(incidents: &[Value], minor_changes: &[Value]) -> IncidentReport {
        let body = json!({
            "start": 0, "end": 180, "stepSeconds": 60, "status": "COMPLETE",
            "incidents": incidents, "minorChanges": minor_changes,
        });
        decode(&body).unwrap()
    }

    #[test]
    fn incidents_are_printed_with_their_times_causes_and_examples() {
        let cause = json!({
            "kind": "service", "name": "pay", "namespace": "shop", "summary": "pay 3.2.0 throws.",
            "evidence": ["Only 3.2.0 fails."], "examples": ["ab12"],
        });
        let symptom = json!({
            "kind": "errors", "service": "web", "summary": "web fails 12 %", "baseline": 0, "current": 0.12,
        });
        let ongoing = incident(&json!({
            "start": 60, "failedRequests": 31, "summary": "web fails.", "symptoms": [symptom], "causes": [cause],
        }));
        let accepted = incident(&json!({
            "id": "19700101-0000-0a1b2c", "environment": "staging", "accepted": {"by": "oncall", "at": 120},
            "end": 120, "summary": "cart is slow, with no clear cause.",
        }));
        let minor = incident(&json!({"summary": "db is slower."}));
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
        assert_eq!(
            render(&report(&[ongoing, accepted], &[minor]), &screen),
            expected
        );
        assert_eq!(
            render(&report(&[], &[]), &screen),
            "No incidents in this time range."
        );
    }
}
