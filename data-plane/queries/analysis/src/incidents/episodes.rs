//! Turns each group of symptoms into an *episode*, which becomes an incident or a minor change
//! once its causes are known.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use takt_query::scan::ServiceMapNodeId;

use super::changes::best_length;
use super::groups::{Dependencies, group_symptoms, leading, max_lag};
use super::harmed_requests::EntryRequests;
use super::overload::{BusyCaller, Surge, find_busy_caller, find_surge};
use super::rates::rates_around;
use super::report::{Cause, Symptom};
use super::signals::{DetectedSymptom, Signal};
use crate::harm::Harm;
use crate::health_checks::is_health_check;
use crate::measurements::{Component, SearchedService};
use crate::timeline::{Series, Steps, Timeline, TimelineCounts};

/// Only the traces of a service's affected endpoints are read if these have less than this fraction of its requests.
const RARE_FRACTION: f64 = 0.1;
/// Maximum number of services whose traces are read to find the cause.
const MAX_SUSPECTED_SERVICES: usize = 8;

#[derive(Debug)]
pub(super) struct Episode {
    /// Empty if the affected services name no environment.
    pub(super) environment: String,
    pub(super) timeline_steps: Steps,
    pub(super) steps: Range<usize>,
    pub(super) is_ongoing: bool,
    /// The first step of the next serious episode, whose causes must not be taken for this one's.
    pub(super) next_onset: Option<usize>,
    /// Serious and ongoing symptoms come first, and of those the one that is closest to the users.
    pub(super) symptoms: Vec<EpisodeSymptom>,
    /// Whether a change in the mix of requests could explain all symptoms that define the episode.
    pub(super) may_be_mix: bool,
    /// The services with symptoms that call no other such service. Their traces show the cause.
    pub(super) deepest_services: Vec<SearchedService>,
    /// The health checks of those services, which the samples leave out.
    pub(super) health_checks: BTreeSet<String>,
    /// The namespaces and names of the services with symptoms, and of all that they depend on.
    pub(super) reach: BTreeSet<(String, String)>,
    pub(super) surges: Vec<Surge>,
    pub(super) busy_callers: Vec<BusyCaller>,
    /// The causes of the losses of traffic.
    pub(super) silences: Vec<Cause>,
}

#[derive(Debug)]
pub(super) struct EpisodeSymptom {
    pub(super) description: Symptom,
    pub(super) signal: Signal,
    /// The endpoint, the description of the error, or the name of the callee or queue.
    pub(super) part: String,
    pub(super) steps: Range<usize>,
    pub(super) is_ongoing: bool,
    pub(super) harm: Harm,
    /// The number of entry requests for each harmed request or call.
    pub(super) entry_ratio: f64,
    /// The namespaces and names of all that the service depends on.
    pub(super) dependencies: BTreeSet<(String, String)>,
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

    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.steps.start < other.steps.end && other.steps.start < self.steps.end
    }

    /// Whether the symptom shows in the service `name`, or in the calls to it.
    pub(super) fn concerns(&self, name: &str) -> bool {
        self.description.service == name || (self.signal.has_callee() && self.part == name)
    }
}

impl Episode {
    /// Whether the episode is an incident, and not a minor change.
    pub(super) fn is_serious(&self) -> bool {
        self.symptoms.iter().any(|it| it.harm.is_serious)
    }

    fn shares_symptom_with(&self, other: &Self) -> bool {
        let mut symptoms = self.symptoms.iter();
        symptoms.any(|own| {
            other
                .symptoms
                .iter()
                .any(|it| it.is_same_as(own) && it.overlaps(own))
        })
    }

    pub(super) fn make_minor(&mut self) {
        for symptom in &mut self.symptoms {
            symptom.harm.is_serious = false;
        }
    }

    /// Returns an episode with the same period and other symptoms, for a cause that is known.
    pub(super) fn with_symptoms(&self, symptoms: Vec<EpisodeSymptom>) -> Self {
        Self {
            environment: self.environment.clone(),
            timeline_steps: self.timeline_steps,
            steps: self.steps.clone(),
            is_ongoing: self.is_ongoing,
            next_onset: self.next_onset,
            symptoms,
            may_be_mix: false,
            deepest_services: Vec::new(),
            health_checks: BTreeSet::new(),
            reach: self.reach.clone(),
            surges: Vec::new(),
            busy_callers: Vec::new(),
            silences: Vec::new(),
        }
    }

    /// Returns the serious symptoms in the node `name`, or in the calls to it.
    pub(super) fn symptoms_of(&self, name: &str) -> Vec<&EpisodeSymptom> {
        let symptoms = self.symptoms.iter();
        symptoms
            .filter(|it| it.harm.is_serious && it.concerns(name))
            .collect()
    }

    /// Sets the period to that of the [symptoms of](Self::symptoms_of) the node `name`.
    pub(super) fn limit_to_symptoms_of(&mut self, name: &str) {
        let own = self.symptoms_of(name);
        let start = own.iter().map(|it| it.steps.start).min();
        let end = own.iter().map(|it| it.steps.end).max();
        let is_ongoing = own.iter().any(|it| it.is_ongoing);
        if let Some((start, end)) = start.zip(end) {
            self.steps = start..end;
            self.is_ongoing = is_ongoing;
        }
    }

    /// Returns the symptoms that define the episode: the serious ones, or else all.
    pub(super) fn leading_symptoms(&self) -> impl Iterator<Item = &EpisodeSymptom> {
        let is_serious = self.is_serious();
        let symptoms = self.symptoms.iter();
        symptoms.filter(move |it| it.harm.is_serious == is_serious)
    }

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

/// Returns the episodes of all environments. `find_symptoms` examines the timeline of one.
pub(super) fn find_episodes<'a>(
    counts: &TimelineCounts<'a>,
    find_symptoms: impl Fn(&Timeline<'a>) -> Vec<DetectedSymptom<'a>>,
) -> Vec<Episode> {
    let mut found = Vec::<(usize, Episode)>::new();
    for (number, timeline) in counts.timelines().enumerate() {
        let episodes = build_episodes(&timeline, find_symptoms(&timeline));
        found.extend(episodes.into_iter().map(|it| (number, it)));
    }

    // A service that names no environment shows its symptoms in every timeline.
    found.sort_by_key(|(_, it)| (!it.is_serious(), it.environment.is_empty()));
    let mut distinct = Vec::<(usize, Episode)>::new();
    for (number, episode) in found {
        let is_repeated = episode.environment.is_empty()
            && distinct
                .iter()
                .any(|it| it.0 != number && it.1.shares_symptom_with(&episode));
        if !is_repeated {
            distinct.push((number, episode));
        }
    }
    distinct.into_iter().map(|it| it.1).collect()
}

/// Returns the episodes of a timeline that reach into the requested range. Serious ones come first,
/// and then those with the most evidence.
pub(super) fn build_episodes<'a>(
    timeline: &Timeline<'a>,
    symptoms: Vec<DetectedSymptom<'a>>,
) -> Vec<Episode> {
    let dependencies = Dependencies::new(timeline, &symptoms);
    let mut groups = group_symptoms(symptoms, &dependencies, timeline.steps.minutes);
    groups.retain(|it| leading(it).any(|it| it.change.steps.end > timeline.steps.history));

    let build = |symptoms| build_episode(timeline, symptoms, &dependencies);
    let mut episodes = Vec::from_iter(groups.into_iter().map(build));

    let serious = episodes.iter().filter(|it| it.is_serious());
    let onsets = BTreeSet::from_iter(serious.map(|it| it.steps.start));
    for episode in &mut episodes {
        let later = episode.steps.start + max_lag(timeline.steps.minutes) + 1;
        episode.next_onset = onsets.range(later..).next().copied();
    }
    episodes
}

/// Builds the episode of a group of symptoms.
fn build_episode<'a>(
    timeline: &Timeline<'a>,
    mut symptoms: Vec<DetectedSymptom<'a>>,
    dependencies: &Dependencies<'a>,
) -> Episode {
    let end = leading(&symptoms).map(|it| it.change.steps.end).max();
    let steps = common_start(&symptoms)..end.unwrap_or_default();
    let is_ongoing = leading(&symptoms).any(|it| it.change.is_ongoing);
    let may_be_mix = leading(&symptoms).all(|it| it.subject.signal.depends_on_mix())
        && !symptoms.iter().any(|it| it.subject.signal.has_endpoint());

    let deepest = suspected_services(&symptoms, dependencies);
    let endpoints = deepest.iter().flat_map(|it| timeline.endpoints_of(*it));
    let health_checks = endpoints.map(|it| it.0).filter(|it| is_health_check(it));
    let health_checks = health_checks.map(str::to_owned).collect();
    let choose = |it: &ServiceMapNodeId<'a>| choose_endpoints(timeline, *it, &symptoms, &steps);
    let deepest_services = deepest.iter().map(choose).collect();

    let services = BTreeSet::from_iter(symptoms.iter().map(|it| it.subject.service));
    let reach = services
        .iter()
        .flat_map(|it| dependencies.of(*it).iter().chain([it]));
    let reach = reach
        .map(|it| (it.namespace.to_owned(), it.name.to_owned()))
        .collect();

    let with_traffic = symptoms
        .iter()
        .filter(|it| it.subject.signal != Signal::Traffic);
    let affected = BTreeSet::from_iter(with_traffic.map(|it| it.subject.service));
    let surges = affected
        .iter()
        .filter_map(|it| find_surge(timeline, *it, &steps));
    let graph = &dependencies.graph;
    let callees = deepest.iter().flat_map(|it| graph.callees(*it));
    let loaded = BTreeSet::from_iter(callees.chain(deepest.iter().copied()));
    let busy_callers = loaded
        .into_iter()
        .filter_map(|it| find_busy_caller(timeline, graph, it, &steps));

    let environments = leading(&symptoms).map(|it| it.subject.environment(timeline));
    let environment = environments.max().unwrap_or_default().to_owned();
    let entries = EntryRequests::new(timeline, steps.clone());

    sort_for_readers(&mut symptoms, dependencies);
    Episode {
        environment,
        timeline_steps: timeline.steps,
        is_ongoing,
        next_onset: None,
        may_be_mix,
        deepest_services,
        health_checks,
        reach,
        surges: surges.collect(),
        busy_callers: busy_callers.collect(),
        silences: symptoms.iter().filter_map(|it| it.cause.clone()).collect(),
        symptoms: describe_symptoms(&symptoms, dependencies, &entries),
        steps,
    }
}

/// Removes repeated symptoms, and puts the one first that describes the harm best.
fn sort_for_readers<'a>(symptoms: &mut Vec<DetectedSymptom<'a>>, dependencies: &Dependencies<'a>) {
    // A change that grows in stages is found several times in one series.
    symptoms.sort_by_key(|it| (!it.harm.is_serious, !it.change.is_ongoing));
    let mut seen = BTreeSet::new();
    symptoms.retain(|it| seen.insert(it.subject.series()));

    let services = BTreeSet::from_iter(symptoms.iter().map(|it| it.subject.service));
    let callers = |service| {
        let above = |it: &&ServiceMapNodeId<'a>| dependencies.of(**it).contains(&service);
        services.iter().filter(above).count()
    };
    let most_harm = leading(symptoms)
        .filter(|it| it.subject.signal.counts_requests())
        .map(|it| it.harm.requests)
        .fold(0.0, f64::max);

    symptoms.sort_by(|a, b| b.harm.requests.total_cmp(&a.harm.requests));
    symptoms.sort_by_cached_key(|it| {
        (
            Reverse(it.harm.is_serious),
            Reverse(it.change.is_ongoing),
            it.harm.requests < most_harm / 4.0,
            it.subject.signal,
            callers(it.subject.service),
        )
    });
}

fn describe_symptoms<'a>(
    symptoms: &[DetectedSymptom<'a>],
    dependencies: &Dependencies<'a>,
    entries: &EntryRequests<'_, 'a>,
) -> Vec<EpisodeSymptom> {
    let describe = |symptom: &DetectedSymptom<'a>| {
        let callees = dependencies.of(symptom.subject.service).iter();
        let callees = callees.map(|it| (it.namespace.to_owned(), it.name.to_owned()));
        EpisodeSymptom {
            description: symptom.describe(),
            signal: symptom.subject.signal,
            part: symptom.subject.part.to_owned(),
            steps: symptom.change.steps.clone(),
            is_ongoing: symptom.change.is_ongoing,
            harm: symptom.harm,
            entry_ratio: entries.ratio(symptom.subject, &dependencies.graph),
            dependencies: callees.collect(),
            values: symptom.values.clone(),
        }
    };
    symptoms.iter().map(describe).collect()
}

/// Returns the start that fits the leading symptoms best. Each counts in proportion to its evidence.
fn common_start(symptoms: &[DetectedSymptom<'_>]) -> usize {
    let first = &symptoms[0].change;
    let mut scores = vec![0.0; first.steps.end];
    for change in leading(symptoms).map(|it| &it.change) {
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

    // Earlier steps can score well because of another fault.
    let starts = leading(symptoms).map(|it| it.change.steps.start);
    let earliest = starts.min().unwrap_or(peak);
    peak - best_length(scores[earliest..peak].iter().rev())
}

/// Returns the services whose traces show the cause. A minor symptom can point to the fault, but
/// can also be a coincidence, so it does not replace a serious one.
fn suspected_services<'a>(
    symptoms: &[DetectedSymptom<'a>],
    dependencies: &Dependencies<'a>,
) -> Vec<ServiceMapNodeId<'a>> {
    let mut services = deepest_services(leading(symptoms), dependencies);
    // If traffic only fell, there are no traces to compare.
    if services.is_empty() {
        return services;
    }

    for service in deepest_services(symptoms.iter(), dependencies) {
        if !services.contains(&service) {
            services.push(service);
        }
    }
    services.truncate(MAX_SUSPECTED_SERVICES);
    services
}

fn deepest_services<'s, 'a: 's>(
    symptoms: impl Iterator<Item = &'s DetectedSymptom<'a>>,
    dependencies: &Dependencies<'a>,
) -> Vec<ServiceMapNodeId<'a>> {
    let mut services = Vec::new();
    let mut consumers = BTreeSet::new();
    for subject in symptoms.map(|it| it.subject) {
        if subject.signal != Signal::Traffic && !services.contains(&subject.service) {
            services.push(subject.service);
        }
        if subject.signal == Signal::QueueDelay {
            consumers.insert(subject.service);
        }
    }

    // A slow or failing consumer does not affect the producer, so a call through a queue does not count.
    let is_above = |one, other| dependencies.is_above(one, other) && !consumers.contains(&other);
    let deepest = services
        .iter()
        .filter(|one| !services.iter().any(|other| is_above(**one, *other)));
    deepest.copied().collect()
}

/// Limits the search for a service's traces to its affected endpoints, if a sample of all would hardly contain these.
fn choose_endpoints<'a>(
    timeline: &Timeline<'a>,
    service: ServiceMapNodeId<'a>,
    symptoms: &[DetectedSymptom<'a>],
    period: &Range<usize>,
) -> SearchedService {
    let subjects = symptoms.iter().map(|it| it.subject);
    let with_endpoint = subjects.filter(|it| it.service == service && it.signal.has_endpoint());
    let endpoints = BTreeSet::from_iter(with_endpoint.map(|it| it.part));

    let rate = |is_counted: &dyn Fn(&str) -> bool| {
        let counted = timeline.endpoints_of(service).filter(|it| is_counted(it.0));
        let series = Series::sum(counted.map(|it| it.1));
        rates_around(timeline, &series, period, |it| it.total).during
    };
    let affected = rate(&|name| endpoints.contains(name));
    let is_rare = affected < RARE_FRACTION * rate(&|name| !is_health_check(name));
    SearchedService {
        name: service.name.to_owned(),
        endpoints: endpoints
            .into_iter()
            .filter(|_| is_rare)
            .map(str::to_owned)
            .collect(),
    }
}
