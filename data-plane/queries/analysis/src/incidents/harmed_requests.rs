//! Counts the requests that an episode has harmed.
//!
//! An *entry request* has no traced caller, or is a message. It can pass several services, or one
//! service several times, and counts only once.

use std::collections::BTreeMap;
use std::ops::Range;

use takt_query::scan::ServiceMapNodeId;
use takt_trace::services::NodeKind;

use super::episodes::{Episode, EpisodeSymptom};
use super::graph::CallGraph;
use super::report::SymptomKind;
use super::signals::{Signal, Subject};
use crate::timeline::Timeline;

/// The entry requests of each service during some steps.
pub(super) struct EntryRequests<'t, 'a> {
    timeline: &'t Timeline<'a>,
    steps: Range<usize>,
    by_service: BTreeMap<ServiceMapNodeId<'a>, f64>,
}

impl<'t, 'a> EntryRequests<'t, 'a> {
    pub(super) fn new(timeline: &'t Timeline<'a>, steps: Range<usize>) -> Self {
        let requests = timeline.requests.iter();
        let mut by_service = BTreeMap::from_iter(requests.map(|it| (*it.0, it.1.total_in(&steps))));
        for ((caller, callee), calls) in &timeline.calls {
            if timeline.requests.contains_key(caller)
                && let Some(entries) = by_service.get_mut(callee)
            {
                *entries = (*entries - calls.total_in(&steps)).max(0.0);
            }
        }
        Self {
            timeline,
            steps,
            by_service,
        }
    }

    /// Returns the highest possible number of entry requests for each request or call that
    /// `subject` counts. It is below 1 if entry requests get there repeatedly.
    pub(super) fn ratio(
        &self,
        subject: Subject<'a>,
        graph: &CallGraph<ServiceMapNodeId<'a>>,
    ) -> f64 {
        if matches!(subject.signal, Signal::Traffic | Signal::QueueDelay) {
            return 1.0;
        }

        let service = subject.service;
        let counted: f64 = if subject.signal.has_callee() {
            let calls = self.timeline.calls.iter();
            let own = calls.filter(|(edge, _)| edge.0 == service && edge.1.name == subject.part);
            own.map(|it| it.1.total_in(&self.steps)).sum()
        } else {
            let requests = self.timeline.requests.get(&service);
            requests.map_or(0.0, |it| it.total_in(&self.steps))
        };

        let mut sources = graph.dependents(service, |it| it.kind == NodeKind::Service);
        sources.insert(service);
        let entries: f64 = sources
            .iter()
            .filter_map(|it| self.by_service.get(it))
            .sum();
        // Without any entry requests, their spans are missing.
        if 0.0 < entries && entries < counted {
            entries / counted
        } else {
            1.0
        }
    }
}

impl Episode {
    /// Returns the number of entry requests that the symptoms of one kind have harmed. They are
    /// counted in the services that are closest to the users.
    pub(super) fn harmed_requests(&self, kind: SymptomKind) -> f64 {
        let mut by_service = BTreeMap::<_, Vec<&EpisodeSymptom>>::new();
        for symptom in self
            .leading_symptoms()
            .filter(|it| it.description.kind == kind)
        {
            let description = &symptom.description;
            let service = (description.namespace.clone(), description.service.clone());
            by_service.entry(service).or_default().push(symptom);
        }

        let mut services = Vec::new();
        for (service, symptoms) in &by_service {
            services.push((
                service,
                &symptoms[0].dependencies,
                harm_in_service(symptoms),
            ));
        }
        // Of services that call each other, only the one with the most harm counts.
        services.sort_by(|a, b| b.2.total_cmp(&a.2));

        let mut total = 0.0;
        for (at, &(service, dependencies, harm)) in services.iter().enumerate() {
            let is_counted_above = services.iter().enumerate().any(|(other_at, other)| {
                other.1.contains(service) && (other_at < at || !dependencies.contains(other.0))
            });
            if !is_counted_above {
                total += harm;
            }
        }
        total
    }

    /// Returns the number of delayed entry requests. A slow request and the late message that it
    /// has sent count once.
    pub(super) fn delayed_requests(&self) -> f64 {
        let slow = self.harmed_requests(SymptomKind::Latency);
        slow.max(self.harmed_requests(SymptomKind::QueueDelay))
    }

    /// Returns the harm by which incidents are ranked.
    pub(super) fn total_harm(&self) -> f64 {
        self.harmed_requests(SymptomKind::Errors)
            + self.harmed_requests(SymptomKind::Traffic)
            + self.delayed_requests()
    }
}

/// The signals of one service see the same requests, so only the one with the most harm counts.
fn harm_in_service(symptoms: &[&EpisodeSymptom]) -> f64 {
    // One request can make many calls.
    let has_requests = symptoms.iter().any(|it| it.signal.counts_requests());
    let mut by_signal = BTreeMap::<Signal, f64>::new();
    for symptom in symptoms {
        if symptom.signal.counts_requests() == has_requests {
            *by_signal.entry(symptom.signal).or_default() +=
                symptom.harm.requests * symptom.entry_ratio;
        }
    }
    by_signal.into_values().fold(0.0, f64::max)
}
