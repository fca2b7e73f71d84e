//! Reduces an incident to what may outlive its traces: times, counts and the names of services.

use super::report::{Cause, CauseDetails, CauseKind, Incident, Symptom, SymptomKind};

/// Replaces the name of a database, queue, host or location.
const EXPIRED_NAME: &str = "[expired]";

impl Incident {
    /// Removes all span names, messages, values and examples. A second call changes nothing.
    pub(super) fn remove_span_data(&mut self) {
        self.symptoms.iter_mut().for_each(Symptom::remove_span_data);
        self.causes.iter_mut().for_each(Cause::remove_span_data);
        self.endpoints.clear();
        self.environment.clear();

        let symptom = self.symptoms.first().map_or("", |it| &it.summary);
        self.summary = format!("{symptom}. The details have expired with the traces.");
    }
}

impl Symptom {
    fn remove_span_data(&mut self) {
        self.endpoint = None;
        if self.dependency_kind != Some(CauseKind::Service) {
            self.dependency = None;
            self.dependency_kind = None;
        }

        let change = match self.kind {
            SymptomKind::Errors => "has more errors",
            SymptomKind::QueueDelay => "gets its messages later",
            SymptomKind::Latency => "is slower",
            SymptomKind::Traffic => "has an unusual number of requests",
            SymptomKind::Calls => "makes more calls per request",
        };
        self.summary = format!("{} {change}", self.service);
    }
}

impl Cause {
    fn remove_span_data(&mut self) {
        let subject = match self.kind {
            CauseKind::Service | CauseKind::Consumer | CauseKind::Telemetry => None,
            CauseKind::Database => Some("A database"),
            CauseKind::Queue => Some("A queue"),
            CauseKind::External => Some("An external host"),
            CauseKind::Node => Some("A node"),
            CauseKind::Zone => Some("A zone"),
        };
        if subject.is_some() {
            EXPIRED_NAME.clone_into(&mut self.name);
        }

        self.summary = format!("{} was a cause.", subject.unwrap_or(&self.name));
        self.details = CauseDetails::default();
        self.evidence.clear();
        self.examples.clear();
    }
}
