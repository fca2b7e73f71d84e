//! Merges the symptoms of one fault into an *episode*, which becomes an incident once its causes are known.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use takt_query::scan::ServiceMapNodeId;
use takt_trace::services::NodeKind;

use super::changes::best_length;
use super::report::{Cause, CauseDetails, CauseKind, Symptom, SymptomKind};
use super::symptoms::{DetectedSymptom, Signal, find_symptoms};
use super::text::number;
use crate::measurements::{Component, SearchedService};
use crate::timeline::{Series, StepCounts, Steps, Timeline};

/// Symptoms begin together if their starts are at most this many minutes apart, or one step.
const MAX_LAG_MINUTES: u32 = 3;
/// They also do if the steps between their starts speak against that with at most this log-likelihood ratio.
const MAX_DISAGREEMENT: f64 = 4.0;
/// A symptom that begins more than this many minutes after another, or one step, can have a cause of its own.
const MAX_EFFECT_MINUTES: u32 = 8;
/// Only the traces of a service's affected endpoints are read if these have less than this fraction of its requests.
const RARE_FRACTION: f64 = 0.1;
/// Maximum number of services whose traces are read to find the cause.
const MAX_SUSPECTED_SERVICES: usize = 8;
/// An endpoint's traffic *surges* if it grows by this factor, and then takes at least half of its service's time.
const MIN_SURGE: f64 = 3.0;

#[derive(Debug)]
pub(super) struct Episode {
    pub(super) timeline_steps: Steps,
    pub(super) steps: Range<usize>,
    pub(super) is_ongoing: bool,
    /// Ongoing symptoms come first, and of those the one that is closest to the users.
    pub(super) symptoms: Vec<EpisodeSymptom>,
    /// Whether a change in the mix of requests could explain all symptoms.
    pub(super) may_be_mix: bool,
    /// The services with symptoms that call no other such service. Their traces show the cause.
    pub(super) deepest_services: Vec<SearchedService>,
    /// The names of the services with symptoms, and of all that they depend on.
    pub(super) reach: BTreeSet<String>,
    pub(super) surges: Vec<Surge>,
    /// The services that fell silent although requests or messages are still sent to them.
    pub(super) silent_services: Vec<Cause>,
}

#[derive(Debug)]
pub(super) struct EpisodeSymptom {
    pub(super) description: Symptom,
    /// The endpoint, the description of the error, or the name of the callee or queue.
    part: String,
    is_ongoing: bool,
    /// The measure in each step.
    pub(super) values: Vec<Option<f64>>,
}

impl EpisodeSymptom {
    /// Whether both symptoms have the same kind, and concern the same part of a service.
    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        let (own, theirs) = (&self.description, &other.description);
        (own.kind, &own.service, &own.namespace, &self.part)
            == (theirs.kind, &theirs.service, &theirs.namespace, &other.part)
    }
}

impl From<DetectedSymptom<'_>> for EpisodeSymptom {
    fn from(symptom: DetectedSymptom<'_>) -> Self {
        Self {
            description: symptom.describe(),
            part: symptom.subject.part.to_owned(),
            is_ongoing: symptom.change.is_ongoing,
            values: symptom.values,
        }
    }
}

impl Episode {
    /// Whether a service has symptoms, and all of them have ended.
    pub(super) fn has_recovered(&self, service: &Component) -> bool {
        let mut own = self.symptoms.iter().filter(|it| {
            (&it.description.service, &it.description.namespace)
                == (&service.name, &service.namespace)
        });
        own.clone().next().is_some() && own.all(|it| !it.is_ongoing)
    }

    pub(super) fn descriptions(&self) -> impl Iterator<Item = &Symptom> {
        self.symptoms.iter().map(|it| &it.description)
    }
}

/// An endpoint whose traffic grew so much that it can slow down its service. Rates are in requests per minute.
#[derive(Debug)]
pub(super) struct Surge {
    pub(super) service: Component,
    pub(super) endpoint: String,
    pub(super) baseline: f64,
    pub(super) current: f64,
}

/// For each service with a symptom, the nodes that it calls directly or indirectly.
type Dependencies<'a> = BTreeMap<ServiceMapNodeId<'a>, BTreeSet<ServiceMapNodeId<'a>>>;

/// Returns the episodes of a timeline that reach into the requested range, by descending evidence.
pub(super) fn find_episodes(timeline: &Timeline<'_>) -> Vec<Episode> {
    let mut symptoms = find_symptoms(timeline);
    let [lag, effect_lag] = [MAX_LAG_MINUTES, MAX_EFFECT_MINUTES]
        .map(|it| (it / timeline.steps.minutes).max(1) as usize);
    remove_redundant_totals(&mut symptoms, effect_lag);
    symptoms.sort_by(|a, b| b.change.evidence.total_cmp(&a.change.evidence));
    let services = BTreeSet::from_iter(symptoms.iter().map(|it| it.subject.service));
    let mut callees = Dependencies::new();
    for (caller, callee) in timeline.calls.keys() {
        callees.entry(*caller).or_default().insert(*callee);
    }
    let dependencies =
        Dependencies::from_iter(services.into_iter().map(|it| (it, reachable(&callees, it))));
    let mut groups = Vec::<Vec<DetectedSymptom<'_>>>::new();
    for symptom in symptoms {
        let together = groups
            .iter()
            .position(|it| begins_with(&symptom, &it[0], lag));
        let follows = || {
            groups
                .iter()
                .position(|it| is_effect_of(&symptom, it, &dependencies, effect_lag))
        };
        match together.or_else(follows) {
            Some(at) => groups[at].push(symptom),
            None => groups.push(vec![symptom]),
        }
    }
    let episodes = groups
        .into_iter()
        .map(|it| build_episode(timeline, it, &dependencies));
    episodes
        .filter(|it| it.steps.end > timeline.steps.history)
        .collect()
}

/// Removes each rise in a service's total errors that begins with a rise in one of its endpoints. The others show failures in
/// new or renamed endpoints.
fn remove_redundant_totals(symptoms: &mut Vec<DetectedSymptom<'_>>, max_lag: usize) {
    let in_endpoints = symptoms
        .iter()
        .filter(|it| it.subject.signal == Signal::EndpointErrors);
    let starts = Vec::from_iter(in_endpoints.map(|it| (it.subject.service, it.change.steps.start)));
    symptoms.retain(|it| {
        it.subject.signal != Signal::ServiceErrors
            || !starts.iter().any(|&(service, start)| {
                service == it.subject.service && start.abs_diff(it.change.steps.start) <= max_lag
            })
    });
}

fn reachable<'a>(
    callees: &Dependencies<'a>,
    from: ServiceMapNodeId<'a>,
) -> BTreeSet<ServiceMapNodeId<'a>> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![from]);
    while let Some(node) = pending.pop() {
        pending.extend(
            callees
                .get(&node)
                .into_iter()
                .flatten()
                .copied()
                .filter(|it| found.insert(*it)),
        );
    }
    found
}

fn overlap(one: &Range<usize>, other: &Range<usize>) -> bool {
    one.start <= other.end && other.start <= one.end
}

fn begins_with(symptom: &DetectedSymptom<'_>, first: &DetectedSymptom<'_>, lag: usize) -> bool {
    let (own, other) = (&symptom.change.steps, &first.change.steps);
    let between = &symptom.change.scores[own.start.min(other.start)..own.start.max(other.start)];
    overlap(own, other)
        && (between.len() <= lag || between.iter().sum::<f64>().abs() <= MAX_DISAGREEMENT)
}

/// Whether a symptom can follow from those of `group`. Errors and delays spread to callers, and traffic is lost by callees.
fn is_effect_of<'a>(
    symptom: &DetectedSymptom<'a>,
    group: &[DetectedSymptom<'a>],
    dependencies: &Dependencies<'a>,
    max_lag: usize,
) -> bool {
    let service = symptom.subject.service;
    group.iter().any(|other| {
        let (caller, callee) = match symptom.subject.signal {
            Signal::Traffic => (other.subject.service, service),
            _ => (service, other.subject.service),
        };
        let (own, earlier) = (&symptom.change.steps, &other.change.steps);
        overlap(own, earlier)
            && own.start.abs_diff(earlier.start) <= max_lag
            && (caller == callee || dependencies[&caller].contains(&callee))
    })
}

/// Builds the episode of some symptoms, which are sorted by descending evidence.
fn build_episode<'a>(
    timeline: &Timeline<'a>,
    mut symptoms: Vec<DetectedSymptom<'a>>,
    dependencies: &Dependencies<'a>,
) -> Episode {
    let end = symptoms.iter().map(|it| it.change.steps.end).max();
    let steps = common_start(&symptoms)..end.unwrap_or_default();
    let deepest = deepest_services(&symptoms, dependencies).into_iter();
    let deepest_services = deepest
        .map(|it| choose_endpoints(timeline, it, &symptoms, &steps))
        .collect();
    let services = BTreeSet::from_iter(symptoms.iter().map(|it| it.subject.service));
    let reach = services
        .iter()
        .flat_map(|it| dependencies[it].iter().chain([it]));
    let reach = reach.map(|it| it.name.to_owned()).collect();
    let is_ongoing = symptoms.iter().any(|it| it.change.is_ongoing);
    // A change that grows in stages is found several times in one series.
    let mut seen = BTreeSet::new();
    symptoms.sort_by_key(|it| !it.change.is_ongoing);
    symptoms.retain(|it| seen.insert((it.subject.signal, it.subject.service, it.subject.part)));
    let callers = |service| {
        dependencies
            .values()
            .filter(|it| it.contains(&service))
            .count()
    };
    symptoms.sort_by_cached_key(|it| {
        (
            !it.change.is_ongoing,
            it.subject.signal,
            callers(it.subject.service),
        )
    });
    let has_traffic = |it: &&DetectedSymptom<'a>| it.subject.signal != Signal::Traffic;
    let affected = BTreeSet::from_iter(
        symptoms
            .iter()
            .filter(has_traffic)
            .map(|it| it.subject.service),
    );
    let silent = symptoms.iter().filter(|it| !has_traffic(it));
    Episode {
        timeline_steps: timeline.steps,
        is_ongoing,
        may_be_mix: symptoms.iter().all(|it| it.subject.signal.depends_on_mix()),
        deepest_services,
        reach,
        surges: affected
            .into_iter()
            .filter_map(|it| find_surge(timeline, it, &steps))
            .collect(),
        silent_services: silent
            .filter_map(|it| explain_silence(timeline, it))
            .collect(),
        symptoms: symptoms.into_iter().map(EpisodeSymptom::from).collect(),
        steps,
    }
}

/// Returns the start that fits all symptoms best. Each counts in proportion to its evidence.
fn common_start(symptoms: &[DetectedSymptom<'_>]) -> usize {
    let first = &symptoms[0].change;
    let mut scores = vec![0.0; first.steps.end];
    for change in symptoms.iter().map(|it| &it.change) {
        let own = change.scores[change.steps.clone()]
            .iter()
            .filter(|it| **it > 0.0);
        let scale = change.evidence / own.sum::<f64>().max(change.evidence);
        for (sum, score) in scores.iter_mut().zip(&change.scores[..change.steps.end]) {
            *sum += scale * score;
        }
    }
    let peak = first
        .steps
        .clone()
        .max_by(|a, b| scores[*a].total_cmp(&scores[*b]));
    let peak = peak.unwrap_or(first.steps.start);
    peak - best_length(scores[..peak].iter().rev())
}

fn deepest_services<'a>(
    symptoms: &[DetectedSymptom<'a>],
    dependencies: &Dependencies<'a>,
) -> Vec<ServiceMapNodeId<'a>> {
    let mut services = Vec::new();
    for symptom in symptoms
        .iter()
        .filter(|it| it.subject.signal.kind() != SymptomKind::Traffic)
    {
        if !services.contains(&symptom.subject.service) {
            services.push(symptom.subject.service);
        }
    }
    // A slow or failing consumer does not affect the producer, so a call through a queue does not count.
    let is_consumer = |service| {
        symptoms
            .iter()
            .any(|it| (it.subject.signal, it.subject.service) == (Signal::QueueDelay, service))
    };
    let is_above = |one, other| {
        dependencies[&one].contains(&other)
            && !dependencies[&other].contains(&one)
            && !is_consumer(other)
    };
    let deepest = services
        .iter()
        .filter(|one| !services.iter().any(|other| is_above(**one, *other)));
    deepest.take(MAX_SUSPECTED_SERVICES).copied().collect()
}

/// Limits the search for a service's traces to its affected endpoints, if a sample of all would hardly contain these.
fn choose_endpoints<'a>(
    timeline: &Timeline<'a>,
    service: ServiceMapNodeId<'a>,
    symptoms: &[DetectedSymptom<'a>],
    period: &Range<usize>,
) -> SearchedService {
    let of_service = symptoms
        .iter()
        .map(|it| it.subject)
        .filter(|it| it.service == service);
    let endpoints = BTreeSet::from_iter(
        of_service
            .filter(|it| it.signal.has_endpoint())
            .map(|it| it.part),
    );
    let rate = |series: Option<&Series<'_>>| {
        series.map_or(0.0, |it| {
            rates_around(timeline, it, period, |it| it.total)[1]
        })
    };
    let affected: f64 = endpoints
        .iter()
        .map(|it| rate(timeline.endpoints.get(&(service, *it))))
        .sum();
    let is_rare = affected < RARE_FRACTION * rate(timeline.requests.get(&service));
    SearchedService {
        name: service.name.to_owned(),
        endpoints: endpoints
            .into_iter()
            .filter(|_| is_rare)
            .map(str::to_owned)
            .collect(),
    }
}

/// Returns the mean of `value` per minute, before and during `period`. Steps before the first request do not count.
fn rates_around(
    timeline: &Timeline<'_>,
    series: &Series<'_>,
    period: &Range<usize>,
    value: impl Fn(&StepCounts) -> f64,
) -> [f64; 2] {
    let counts = series.by_step(timeline.steps);
    let first = counts[..period.start].iter().position(|it| it.total > 0.0);
    [first.unwrap_or(0)..period.start, period.clone()].map(|steps| {
        let minutes = steps.len().max(1) as f64 * f64::from(timeline.steps.minutes);
        counts[steps].iter().map(&value).sum::<f64>() / minutes
    })
}

fn find_surge<'a>(
    timeline: &Timeline<'a>,
    service: ServiceMapNodeId<'a>,
    period: &Range<usize>,
) -> Option<Surge> {
    let busy_seconds =
        |series| rates_around(timeline, series, period, |it| it.sum(|seconds| seconds))[1];
    let requests = timeline.requests.get(&service)?;
    let (service_seconds, [all_before, all_during]) = (
        busy_seconds(requests),
        rates_around(timeline, requests, period, |it| it.total),
    );
    let mut endpoints = timeline.endpoints.iter().filter(|it| it.0.0 == service);
    endpoints.find_map(|((_, endpoint), series)| {
        let [baseline, current] = rates_around(timeline, series, period, |it| it.total);
        // A renamed endpoint only takes over the requests of another one.
        let is_busier = all_during - all_before >= (current - baseline) / 2.0;
        (current >= MIN_SURGE * baseline
            && is_busier
            && busy_seconds(series) >= service_seconds / 2.0)
            .then(|| Surge {
                service: service.into(),
                endpoint: (*endpoint).to_owned(),
                baseline,
                current,
            })
    })
}

/// Blames a service for its own loss of traffic, if the calls to it or to its queues go on.
fn explain_silence<'a>(timeline: &Timeline<'a>, symptom: &DetectedSymptom<'a>) -> Option<Cause> {
    let service = symptom.subject.service;
    let edges_to = |callee| timeline.calls.iter().filter(move |it| it.0.1 == callee);
    let mut callers = edges_to(service).map(|it| it.0.0);
    let queue = callers.find(|it| it.kind == NodeKind::Queue);
    let mut sent = Series::default();
    edges_to(queue.unwrap_or(service)).for_each(|(_, series)| sent.add(series));
    let [baseline, current] = rates_around(timeline, &sent, &symptom.change.steps, |it| it.total);
    let (kind, summary, sent) = match queue {
        Some(queue) => (
            CauseKind::Consumer,
            format!("has stopped consuming {}", queue.name),
            format!("messages a minute to {}", queue.name),
        ),
        None => (
            CauseKind::Service,
            "has stopped sending spans".to_owned(),
            "calls a minute to it".to_owned(),
        ),
    };
    (current > baseline / 2.0).then(|| Cause {
        kind,
        name: service.name.to_owned(),
        namespace: service.namespace.to_owned(),
        summary: format!("{} {summary}.", service.name),
        details: CauseDetails::default(),
        evidence: vec![format!(
            "Other services still send {} {sent}, against {} before.",
            number(current),
            number(baseline)
        )],
        examples: Vec::new(),
    })
}
