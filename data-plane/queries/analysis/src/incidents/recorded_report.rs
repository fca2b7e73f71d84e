//! Builds a report from incident records, or adds the records to a report that was computed.

use std::cmp::Reverse;

use takt_query::scan::ServiceSelection;
use takt_query::{QueryError, QueryResponse, RequestContext};

use super::HISTORY_MINUTES;
use super::examiner::MAX_MINOR_CHANGES;
use super::records::IncidentRecords;
use super::report::{Incident, IncidentReport, SymptomChart, share_environment};
use crate::timeline::{Steps, TimelineRequest};
use crate::{ReportStatus, status_and_message};

pub(super) const RECORD_STEP_SECONDS: u64 = 60;

impl IncidentReport {
    /// Returns the report for a time range that background detection has examined. `detected` has
    /// the minor changes, and the notices of the latest round.
    ///
    /// # Errors
    /// Fails if the time range is invalid.
    pub fn from_records(
        context: &RequestContext,
        request: &TimelineRequest,
        records: &IncidentRecords,
        detected: QueryResponse<&[Incident]>,
    ) -> Result<QueryResponse<Self>, QueryError> {
        let steps = Steps::of_request(request, HISTORY_MINUTES, context.executor().now())?;
        let (status, message) = status_and_message(&detected);
        let mut report = Self {
            start: steps.start_of(steps.history),
            end: steps.start_of(steps.count()),
            step_seconds: steps.seconds(),
            incidents: Vec::new(),
            minor_changes: Vec::new(),
            is_detection_complete: true,
            status,
            message,
        };

        let minor_changes = detected.message.iter();
        let selected = minor_changes.filter_map(|it| report.select(it, &request.selection));
        report.minor_changes = selected.collect();
        report.add_records(records, &request.selection);
        report.minor_changes.sort_by_key(|it| it.end.is_some());
        report.minor_changes.truncate(MAX_MINOR_CHANGES);

        Ok(QueryResponse {
            warnings: detected.warnings,
            ..QueryResponse::new(report, detected.partial_reasons)
        })
    }

    /// Returns a report with one recorded incident, for the time range of its chart.
    #[must_use]
    pub fn of_record(incident: Incident) -> Self {
        let chart = &incident.chart;
        Self {
            start: chart.start,
            end: chart.start + chart.values.len() as u64 * RECORD_STEP_SECONDS,
            step_seconds: RECORD_STEP_SECONDS,
            incidents: vec![incident],
            minor_changes: Vec::new(),
            is_detection_complete: true,
            status: ReportStatus::Complete,
            message: String::new(),
        }
    }

    /// Gives the report's incidents the IDs of their records, and adds the other records of its
    /// time range.
    pub fn add_records(&mut self, records: &IncidentRecords, selection: &ServiceSelection) {
        let matches = records.match_records(&Vec::from_iter(&self.incidents));
        let mut computed = Vec::from_iter(self.incidents.drain(..).zip(matches));
        let known_incidents = computed.len();
        let undetectable = Vec::from_iter(records.beyond_detection(self.end));
        let has_exact_steps = self.step_seconds == RECORD_STEP_SECONDS;

        for (at, recorded) in records.incidents().enumerate() {
            let same = computed.iter().position(|it| it.1 == Some(at));
            let is_exact = has_exact_steps && !undetectable.contains(&recorded);
            match same {
                Some(same) if is_exact && is_better(&computed[same].0, recorded) => {
                    computed[same].0.id.clone_from(&recorded.id);
                }
                _ => {
                    computed.retain(|it| it.1 != Some(at));
                    computed.extend(self.select(recorded, selection).map(|it| (it, None)));
                }
            }
        }

        self.incidents = computed.into_iter().map(|it| it.0).collect();
        if self.incidents.len() != known_incidents {
            let harm = |it: &Incident| Reverse(it.failed_requests + it.delayed_requests);
            self.incidents.sort_by_key(harm);
        }
        self.incidents
            .sort_by_key(|it| (it.end.is_some(), it.is_missing_telemetry()));

        // Detection takes an incident for a minor change once it can read little of its baseline.
        let incidents = &self.incidents;
        self.minor_changes
            .retain(|minor| !incidents.iter().any(|it| includes(it, minor)));
    }

    /// Gives the incidents of a report on some of the spans the IDs and acceptances of their
    /// records. The other records are left out, because they may concern other spans.
    pub fn identify(&mut self, records: &IncidentRecords) {
        let matches = records.match_records(&Vec::from_iter(&self.incidents));
        for (incident, at) in self.incidents.iter_mut().zip(matches) {
            let Some(recorded) = at.and_then(|at| records.incidents().nth(at)) else {
                continue;
            };
            // A fault can recover in the tenant's whole traffic, and last in a small part of it.
            let has_recovered =
                recorded.accepted.is_none() && recorded.end.is_some_and(|end| end <= self.end);
            if has_recovered && incident.end.is_none() {
                continue;
            }

            incident.id.clone_from(&recorded.id);
            if recorded.accepted.is_some() {
                incident.accepted.clone_from(&recorded.accepted);
                let accepted_at = recorded.end.filter(|end| *end <= self.end);
                incident.end = incident.end.into_iter().chain(accepted_at).min();
            }
        }
        self.incidents.sort_by_key(|it| it.end.is_some());
    }

    /// Lists the open records with the IDs in `wanted`, if detection no longer finds them ongoing,
    /// or takes them for a part of an accepted incident.
    pub fn add_undetected_records(
        &mut self,
        records: &IncidentRecords,
        selection: &ServiceSelection,
        wanted: &[String],
    ) {
        let undetectable = Vec::from_iter(records.beyond_detection(self.end));
        let is_missing = |recorded: &Incident| {
            let mut ongoing = self.incidents.iter().filter(|it| it.end.is_none());
            recorded.end.is_none()
                && recorded.id.as_ref().is_some_and(|id| wanted.contains(id))
                && ongoing.all(|it| it.id != recorded.id)
                && (undetectable.contains(&recorded) || self.is_hidden_by_acceptance(recorded))
        };
        let missing = records.incidents().filter(|it| is_missing(it));
        let open = Vec::from_iter(missing.filter_map(|it| self.select(it, selection)));

        self.incidents
            .retain(|computed| open.iter().all(|it| it.id != computed.id));
        self.incidents.extend(open);
        self.incidents.sort_by_key(|it| it.end.is_some());
    }

    /// Whether the report has a record's first symptom only in an accepted incident.
    fn is_hidden_by_acceptance(&self, recorded: &Incident) -> bool {
        let is_listed = self.incidents.iter().any(|it| it.id == recorded.id);
        let accepted = self.incidents.iter().filter(|it| it.accepted.is_some());
        let mut symptoms = accepted.flat_map(|it| &it.symptoms);
        let first = recorded.symptoms.first();
        !is_listed && first.is_some_and(|first| symptoms.any(|it| it.is_like(first)))
    }

    pub fn add_warning(&mut self, warning: &str) {
        if !self.message.is_empty() {
            self.message.push_str("; ");
        }
        self.message.push_str(warning);
    }

    /// Returns a recorded incident as this report shows it, unless it does not belong there.
    fn select(&self, recorded: &Incident, selection: &ServiceSelection) -> Option<Incident> {
        let is_selected = recorded.overlaps(self.start, self.end) && recorded.involves(selection);
        is_selected.then(|| Incident {
            end: recorded.end.filter(|end| *end <= self.end),
            chart: resample(&recorded.chart, self.step_seconds, self.end),
            ..recorded.clone()
        })
    }
}

/// Whether a computed incident can stand for its record. It has counted the latest spans, but it
/// knows no acceptance, no established cause, and no baseline from before the time that it has read.
fn is_better(computed: &Incident, recorded: &Incident) -> bool {
    recorded.accepted.is_none()
        && computed.baseline_start <= recorded.start
        && recorded.agrees_with(computed)
}

fn includes(incident: &Incident, minor: &Incident) -> bool {
    let has_symptom = |own| incident.symptoms.iter().any(|it| it.is_like(own));
    incident.id.is_some()
        && share_environment(&incident.environment, &minor.environment)
        && incident.overlaps(minor.start, minor.end.unwrap_or(u64::MAX))
        && minor.symptoms.first().is_some_and(has_symptom)
}

/// Converts a record's chart to steps of `step_seconds`, up to the time `end`.
fn resample(chart: &SymptomChart, step_seconds: u64, end: u64) -> SymptomChart {
    let times = (0..).map(|step: u64| chart.start + step * RECORD_STEP_SECONDS);
    let minutes = Vec::from_iter(times.take_while(|time| *time < end).zip(&chart.values));
    let steps = minutes.chunk_by(|a, b| a.0 / step_seconds == b.0 / step_seconds);
    let mean = |minutes: &[(u64, &Option<f64>)]| {
        let values = Vec::from_iter(minutes.iter().filter_map(|it| *it.1));
        (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
    };

    SymptomChart {
        start: chart.start / step_seconds * step_seconds,
        values: steps.map(mean).collect(),
    }
}
