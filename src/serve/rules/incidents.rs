//! Evaluates the rule query `incidents()`: converts each ongoing incident to a sample (ADR 17).

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use reqwest::Url;
use takt_analysis::{Incident, IncidentReport, Symptom, TimelineRequest};
use takt_incidents::{DetectionError, Incidents};
use takt_model::{TenantId, TimeRange};
use takt_query::RequestContext;
use takt_query::scan::ServiceSelection;
use takt_rules::{
    INCIDENT_ID, INCIDENT_SERVICES, INCIDENT_START, IncidentQuery, InstantSample, RuleQueryError,
    SERVICE_SEPARATOR,
};

/// How much of the time before an incident its link shows.
const SECONDS_BEFORE: u64 = 30 * 60;

/// Returns a report with the incidents that `query` selects. `alerting` identifies those for
/// which the rule already has alerts.
pub(super) async fn find(
    context: &RequestContext,
    incidents: &Incidents,
    tenant: &TenantId,
    query: IncidentQuery<'_>,
    window: TimeRange,
    alerting: &[String],
) -> Result<IncidentReport, RuleQueryError> {
    let failed = |error| RuleQueryError::Failed(Box::new(error));
    if query.filter.is_none() {
        match incidents.examine_until(context, tenant, window.end).await {
            Ok(()) => {}
            Err(DetectionError::Query(error)) => return Err(failed(error)),
            Err(DetectionError::Partial(reason)) => return Err(RuleQueryError::Partial(reason)),
            // A new incident must page even if it cannot be recorded.
            Err(DetectionError::Records(error)) => {
                tracing::warn!(%tenant, %error, "evaluating an incident rule without new records");
            }
        }
    }

    let request = TimelineRequest {
        window,
        selection: ServiceSelection::default(),
        filter: query.filter.map(str::to_owned),
    };
    let response = incidents.report_for_rule(context, slice::from_ref(tenant), &request, alerting);
    let response = response.await.map_err(failed)?;
    // An incident must be reported even if the traces that explain it cannot be read.
    if !response.message.is_detection_complete {
        return Err(RuleQueryError::Partial(response.partial_reasons.join("; ")));
    }

    let mut report = response.message;
    let is_selected = |it: &Incident| it.is_missing_telemetry() == query.is_for_telemetry;
    report.incidents.retain(is_selected);
    Ok(report)
}

/// Returns the URL of the console's page for the incidents of `query`.
pub(super) fn page_url(external_url: &Url, tenant: &TenantId, query: IncidentQuery<'_>) -> Url {
    let mut page = takt_rules::console_url(external_url, "incidents", tenant);
    if let Some(filter) = query.filter {
        page.query_pairs_mut().append_pair("q", filter);
    }
    page
}

/// Returns a sample for each ongoing incident, with its duration in seconds. Of several incidents
/// with the same labels and no record, only the first and most severe one is kept.
pub(super) fn to_samples(report: &IncidentReport, page: &Url) -> Vec<InstantSample> {
    let ongoing = report.incidents.iter().filter(|it| it.end.is_none());
    let samples = ongoing.map(|incident| {
        let link = link_to(incident, report, page);
        let services = BTreeSet::from_iter(incident.symptoms.iter().map(qualified_service));
        let services = Vec::from_iter(services).join(SERVICE_SEPARATOR);
        let mut annotations = BTreeMap::from([
            ("summary".to_owned(), incident.summary.clone()),
            ("incident_url".to_owned(), link.to_string()),
            (INCIDENT_START.to_owned(), incident.start.to_string()),
            (INCIDENT_SERVICES.to_owned(), services),
        ]);
        annotations.extend(incident.id.clone().map(|id| (INCIDENT_ID.to_owned(), id)));

        InstantSample {
            labels: labels(incident),
            value: report.end.saturating_sub(incident.start) as f64,
            annotations,
        }
    });
    let mut seen = BTreeSet::new();
    let is_new = |sample: &InstantSample| {
        let id = sample.annotations.get(INCIDENT_ID).cloned();
        seen.insert((sample.labels.clone(), id))
    };
    samples.filter(is_new).collect()
}

/// Returns the permanent link of a record, or else a link to the incident's time range.
fn link_to(incident: &Incident, report: &IncidentReport, page: &Url) -> Url {
    let mut link = page.clone();
    if let Some(id) = &incident.id {
        link.query_pairs_mut().append_pair("id", id);
    } else {
        let start = incident.start.saturating_sub(SECONDS_BEFORE);
        link.query_pairs_mut()
            .append_pair("start", &start.to_string())
            .append_pair("end", &report.end.to_string())
            .append_pair("at", &incident.start.to_string());
    }
    link
}

fn qualified_service(symptom: &Symptom) -> String {
    match symptom.namespace.as_str() {
        "" => symptom.service.clone(),
        namespace => format!("{namespace}/{}", symptom.service),
    }
}

/// Returns the labels with which an incident's alert first fires. The ruler keeps them afterwards.
fn labels(incident: &Incident) -> Vec<(String, String)> {
    let label = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let mut labels = match (incident.causes.first(), incident.symptoms.first()) {
        (Some(cause), _) => {
            let kind = serde_json::json!(cause.kind);
            vec![
                label("cause_kind", kind.as_str().unwrap_or_default()),
                label("cause", &cause.name),
                label("service_namespace", &cause.namespace),
            ]
        }
        (None, Some(symptom)) => vec![
            label("service", &symptom.service),
            label("service_namespace", &symptom.namespace),
        ],
        (None, None) => Vec::new(),
    };
    labels.push(label("deployment_environment", &incident.environment));
    labels
}

#[cfg(test)]
mod tests {
    use takt_analysis::{Cause, CauseDetails, CauseKind, SymptomChart, SymptomKind};
    use takt_rules::Labels;

    use super::*;

    fn incident(start: u64, end: Option<u64>, database: Option<&str>) -> Incident {
        let symptom = Symptom {
            kind: SymptomKind::Errors,
            service: "checkout".to_owned(),
            namespace: "shop".to_owned(),
            endpoint: None,
            dependency: None,
            dependency_kind: None,
            summary: String::new(),
            baseline: 0.0,
            current: 0.12,
        };
        let cause = database.map(|name| Cause {
            kind: CauseKind::Database,
            name: name.to_owned(),
            namespace: String::new(),
            summary: String::new(),
            details: CauseDetails::default(),
            evidence: Vec::new(),
            examples: Vec::new(),
        });
        Incident {
            id: None,
            accepted: None,
            environment: String::new(),
            start,
            end,
            baseline_start: 0,
            summary: format!("checkout fails since {start}."),
            failed_requests: 0,
            delayed_requests: 0,
            symptoms: vec![symptom],
            endpoints: Vec::new(),
            causes: cause.into_iter().collect(),
            chart: SymptomChart {
                start,
                values: Vec::new(),
            },
        }
    }

    #[test]
    fn each_ongoing_incident_is_one_sample_with_a_summary_and_a_link() {
        let report = IncidentReport {
            start: 6000,
            end: 9600,
            step_seconds: 60,
            incidents: vec![
                incident(9000, None, Some("orders")),
                incident(9300, None, Some("orders")),
                incident(9300, None, None),
                Incident {
                    environment: "staging".to_owned(),
                    ..incident(9300, None, Some("orders"))
                },
                incident(7200, Some(7800), Some("users")),
            ],
            minor_changes: Vec::new(),
            is_detection_complete: true,
            status: takt_analysis::ReportStatus::Complete,
            message: String::new(),
        };
        let page = Url::parse("http://takt.example/console/incidents?tenant=a").unwrap();
        let samples = to_samples(&report, &page);
        let labels: Vec<_> = samples
            .iter()
            .map(|sample| Labels::from_attributes(&sample.labels).to_string())
            .collect();
        assert_eq!(
            labels,
            [
                r#"{cause="orders", cause_kind="database"}"#,
                r#"{service="checkout", service_namespace="shop"}"#,
                r#"{cause="orders", cause_kind="database", deployment_environment="staging"}"#,
            ]
        );
        assert_eq!(samples[0].value, 600.0);
        assert_eq!(
            samples[0].annotations["summary"],
            "checkout fails since 9000."
        );
        assert_eq!(
            samples[0].annotations["incident_url"],
            "http://takt.example/console/incidents?tenant=a&start=7200&end=9600&at=9000"
        );
    }
}
