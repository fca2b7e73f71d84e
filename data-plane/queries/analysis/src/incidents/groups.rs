//! Groups the symptoms that can belong to one fault: they begin together, and the call graph
//! connects them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use takt_query::scan::ServiceMapNodeId;

use super::graph::CallGraph;
use super::signals::{DetectedSymptom, Signal};
use crate::timeline::Timeline;

/// Symptoms begin together if their starts are at most this many minutes apart, or one step.
const MAX_LAG_MINUTES: u32 = 3;
/// They also do if the steps between their starts speak against that with at most this
/// log-likelihood ratio.
const MAX_DISAGREEMENT: f64 = 4.0;
/// A symptom that begins more than this many minutes after another, or one step, can have a cause
/// of its own.
const MAX_EFFECT_MINUTES: u32 = 8;
/// A recovery must have lasted this many steps before it also ends the symptoms of callers.
const MIN_RECOVERED_STEPS: usize = 3;

/// The call graph of a timeline, with the dependencies of each service that has a symptom.
pub(super) struct Dependencies<'a> {
    pub(super) graph: CallGraph<ServiceMapNodeId<'a>>,
    by_service: BTreeMap<ServiceMapNodeId<'a>, BTreeSet<ServiceMapNodeId<'a>>>,
}

impl<'a> Dependencies<'a> {
    pub(super) fn new(timeline: &Timeline<'a>, symptoms: &[DetectedSymptom<'a>]) -> Self {
        let graph = CallGraph::new(timeline.calls.keys().copied());
        let services = BTreeSet::from_iter(symptoms.iter().map(|it| it.subject.service));
        let by_service = services.into_iter().map(|it| (it, graph.dependencies(it)));
        Self {
            by_service: by_service.collect(),
            graph,
        }
    }

    /// Returns the nodes that a service with a symptom calls, directly or indirectly.
    pub(super) fn of(&self, service: ServiceMapNodeId<'a>) -> &BTreeSet<ServiceMapNodeId<'a>> {
        &self.by_service[&service]
    }

    /// Whether `caller` depends on `callee`, and not also the reverse.
    pub(super) fn is_above(
        &self,
        caller: ServiceMapNodeId<'a>,
        callee: ServiceMapNodeId<'a>,
    ) -> bool {
        self.of(caller).contains(&callee) && !self.of(callee).contains(&caller)
    }

    fn reaches(&self, caller: ServiceMapNodeId<'a>, callee: ServiceMapNodeId<'a>) -> bool {
        caller == callee || self.of(caller).contains(&callee)
    }

    fn connects(&self, one: &DetectedSymptom<'a>, other: &DetectedSymptom<'a>) -> bool {
        let own = one.subject.service;
        let theirs = other.subject.service;
        // Siblings can suffer from the same database or machine, which harms both alike.
        let are_alike = one.harm.is_serious == other.harm.is_serious;
        self.reaches(own, theirs)
            || self.reaches(theirs, own)
            || (are_alike && self.graph.are_siblings(own, theirs))
    }
}

/// Returns the number of steps by which the starts of symptoms can differ if they begin together.
pub(super) fn max_lag(step_minutes: u32) -> usize {
    (MAX_LAG_MINUTES / step_minutes).max(1) as usize
}

/// Returns the groups of symptoms. Within a group, and among groups, serious symptoms come first,
/// and then those with the most evidence.
pub(super) fn group_symptoms<'a>(
    mut symptoms: Vec<DetectedSymptom<'a>>,
    dependencies: &Dependencies<'a>,
    step_minutes: u32,
) -> Vec<Vec<DetectedSymptom<'a>>> {
    let lag = max_lag(step_minutes);
    let effect_lag = (MAX_EFFECT_MINUTES / step_minutes).max(1) as usize;
    remove_redundant_totals(&mut symptoms, effect_lag);
    symptoms.sort_by(DetectedSymptom::cmp_by_priority);

    let mut groups = Vec::<Vec<DetectedSymptom<'a>>>::new();
    for symptom in symptoms {
        let begins_with_group = |group: &[DetectedSymptom<'a>]| {
            begins_with(&symptom, &group[0], lag)
                && leading(group).any(|it| dependencies.connects(&symptom, it))
        };
        let follows_group = |group: &[DetectedSymptom<'a>]| {
            leading(group).any(|it| is_effect_of(&symptom, it, dependencies, effect_lag))
        };
        let together = groups.iter().position(|it| begins_with_group(it));
        let Some(at) = together.or_else(|| groups.iter().position(|it| follows_group(it))) else {
            groups.push(vec![symptom]);
            continue;
        };

        // The symptom can connect two groups, unless it is only a minor effect of the first.
        if groups[at][0].harm.is_serious == symptom.harm.is_serious {
            let connected = groups.extract_if(at + 1.., |it| begins_with_group(it));
            let connected = Vec::from_iter(connected.flatten());
            groups[at].extend(connected);
        }
        groups[at].push(symptom);
    }

    for group in &mut groups {
        end_rare_effects(group, dependencies);
        group.sort_by(DetectedSymptom::cmp_by_priority);
    }
    groups
}

/// Ends the symptoms that have not shown since a clearer symptom in the same service or in one of
/// its dependencies recovered. A job or a sampled endpoint can take an hour to show that by itself.
fn end_rare_effects<'a>(group: &mut [DetectedSymptom<'a>], dependencies: &Dependencies<'a>) {
    for at in 0..group.len() {
        let effect = &group[at];
        let has_ended_it = |other: &DetectedSymptom<'a>| {
            let recovery = other.change.steps.end;
            !other.change.is_ongoing
                && recovery + MIN_RECOVERED_STEPS <= effect.change.steps.end
                && effect.change.observed_end <= recovery + 1
                && other.change.evidence > effect.change.evidence
                && dependencies.reaches(effect.subject.service, other.subject.service)
        };

        if effect.change.is_ongoing && leading(group).any(has_ended_it) {
            let change = &mut group[at].change;
            change.is_ongoing = false;
            change.steps.end = change.observed_end;
        }
    }
}

/// Returns the symptoms that define a group: the serious ones, or else all.
pub(super) fn leading<'g, 'a>(
    group: &'g [DetectedSymptom<'a>],
) -> impl Iterator<Item = &'g DetectedSymptom<'a>> + Clone {
    let is_serious = group.iter().any(|it| it.harm.is_serious);
    group
        .iter()
        .filter(move |it| it.harm.is_serious == is_serious)
}

/// Removes each rise in a service's total errors that begins with an equally serious rise in one of
/// its endpoints. The others show failures in new, renamed or rare endpoints.
fn remove_redundant_totals(symptoms: &mut Vec<DetectedSymptom<'_>>, max_lag: usize) {
    let in_endpoints = symptoms
        .iter()
        .filter(|it| it.subject.signal == Signal::EndpointErrors)
        .map(|it| (it.subject.service, it.change.steps.start, it.harm));
    let in_endpoints = Vec::from_iter(in_endpoints);

    symptoms.retain(|total| {
        let is_redundant = in_endpoints.iter().any(|&(service, start, harm)| {
            service == total.subject.service
                && start.abs_diff(total.change.steps.start) <= max_lag
                && (harm.is_serious || !total.harm.is_serious)
        });
        total.subject.signal != Signal::ServiceErrors || !is_redundant
    });
}

fn overlap(one: &Range<usize>, other: &Range<usize>) -> bool {
    one.start <= other.end && other.start <= one.end
}

fn begins_with(symptom: &DetectedSymptom<'_>, first: &DetectedSymptom<'_>, lag: usize) -> bool {
    let own = &symptom.change.steps;
    let other = &first.change.steps;
    let between = &symptom.change.scores[own.start.min(other.start)..own.start.max(other.start)];
    overlap(own, other)
        && (between.len() <= lag || between.iter().sum::<f64>().abs() <= MAX_DISAGREEMENT)
}

/// Whether a symptom can follow from `other`. Errors and delays spread to callers, and traffic is
/// lost by callees.
fn is_effect_of<'a>(
    symptom: &DetectedSymptom<'a>,
    other: &DetectedSymptom<'a>,
    dependencies: &Dependencies<'a>,
    max_lag: usize,
) -> bool {
    let (caller, callee) = match symptom.subject.signal {
        Signal::Traffic => (other.subject.service, symptom.subject.service),
        _ => (symptom.subject.service, other.subject.service),
    };
    let own = &symptom.change.steps;
    let earlier = &other.change.steps;
    overlap(own, earlier)
        && own.start.abs_diff(earlier.start) <= max_lag
        && dependencies.reaches(caller, callee)
}
