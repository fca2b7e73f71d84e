//! Chooses the causes of an episode among the findings, by their harm and by the call graph.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::TraceId;
use takt_trace_view::impact;

use super::anomalies::{AnomalyKind, Cell, find_anomalies};
use super::description::{Description, MAX_EXAMPLES};
use super::episodes::{Episode, EpisodeSymptom};
use super::graph::CallGraph;
use super::overload::BusyCaller;
use super::report::{Cause, CauseDetails, CauseKind, SymptomKind};
use super::samples::{self, Samples};
use super::suspects::{Facet, Finding, Scope, find_suspects, suffering_services};
use super::text::number;
use crate::measurements::{Component, MeasurementGroup, WorkKind};

pub(super) const MAX_CAUSES: usize = 3;
/// A finding is left out if its impact is below this fraction of the highest one.
const MIN_RELATIVE_IMPACT: f64 = 0.1;
/// A callee is *down* if at least this fraction of its work fails.
const MIN_DOWN_RATE: f64 = 0.8;
/// Words in the errors with which a client rejects a call to protect itself from the callee.
const BREAKER_WORDS: [&str; 6] = [
    "breaker",
    "bulkhead",
    "callnotpermitted",
    "circuit",
    "hystrix",
    "no healthy upstream",
];

/// A cause, with what the sampled traces show about its effects.
#[derive(Debug, Clone)]
pub(super) struct TracedCause {
    pub(super) cause: Cause,
    /// `None` if no finding supports the cause.
    pub(super) kind: Option<AnomalyKind>,
    /// The traces that reach the cause during the incident, and whether it affects each.
    pub(super) outcomes: BTreeMap<TraceId, bool>,
    /// The services and operations in the affected traces.
    operations: BTreeSet<(String, String)>,
    /// The names of the nodes that the cause calls, directly or indirectly.
    pub(super) dependencies: BTreeSet<String>,
    /// The names of the nodes that can suffer from the cause: its direct and indirect callers, the
    /// services in a location, or the victim of an overload.
    pub(super) dependents: BTreeSet<String>,
}

impl From<Cause> for TracedCause {
    fn from(cause: Cause) -> Self {
        Self {
            cause,
            kind: None,
            outcomes: BTreeMap::new(),
            operations: BTreeSet::new(),
            dependencies: BTreeSet::new(),
            dependents: BTreeSet::new(),
        }
    }
}

impl TracedCause {
    /// Whether the cause fails if the symptom is a failure, or else is slow.
    pub(super) fn has_kind_of(&self, symptom: &EpisodeSymptom) -> bool {
        self.kind.is_none_or(|kind| match symptom.description.kind {
            SymptomKind::Errors => {
                kind == AnomalyKind::Failure || self.cause.details.exception.is_some()
            }
            _ => kind != AnomalyKind::Failure,
        })
    }

    /// Whether the endpoint or the call of a symptom is in a trace that the cause affects.
    pub(super) fn can_explain(&self, symptom: &EpisodeSymptom) -> bool {
        let has_service = |name: &str| self.operations.iter().any(|it| it.0 == name);
        let service = &symptom.description.service;
        match &symptom.description.endpoint {
            Some(endpoint) => self
                .operations
                .contains(&(service.clone(), endpoint.clone())),
            None if symptom.signal.has_callee() => {
                has_service(service) && has_service(&symptom.part)
            }
            None => has_service(service),
        }
    }
}

/// Compares the traces from before and during an episode, and returns its causes, the most likely first.
pub(super) fn find_causes(episode: &Episode, mut samples: Samples) -> Vec<TracedCause> {
    samples::prepare(&mut samples, episode);
    let graph = samples::call_graph(&samples);
    let cells = find_anomalies(&samples);

    let mut findings = find_suspects(&cells);
    remove_coincidences(&mut findings, episode, &cells);
    pass_rejections_to_callees(&mut findings, &graph);
    rank(&mut findings, episode, &samples[1], &graph);

    let mut causes = Vec::<TracedCause>::new();
    for finding in &findings {
        let description = Description {
            finding,
            all: &cells,
        };
        let mut cause = description.to_cause();
        if let Some(known) = causes.iter_mut().find(|it| it.cause.is_same_as(&cause)) {
            add_finding(&mut known.cause, cause, &description);
        } else {
            description.add_circumstances(&mut cause, episode);
            causes.push(trace_cause(cause, finding, &samples[1], &graph));
        }
    }

    if let Some(caller) = find_overloading_caller(episode, &causes, &samples) {
        causes.retain(|it| !it.cause.is_same_as(&caller.cause));
        causes.insert(0, caller);
    }
    causes.truncate(MAX_CAUSES);
    causes
}

/// Removes the findings that must not confirm a doubtful episode.
fn remove_coincidences<'a>(
    findings: &mut Vec<Finding<'_, 'a>>,
    episode: &Episode,
    cells: &[Cell<'a>],
) {
    let has_only = |kind| episode.descriptions().all(|it| it.kind == kind);
    // If only the number of calls has changed, an unrelated finding does not explain that.
    if has_only(SymptomKind::Calls) {
        findings.retain(|it| it.suspect.kind == AnomalyKind::MoreCalls);
    }
    // Nor does it, or a known error that is more frequent by chance, explain errors that no single
    // endpoint shows.
    if episode.may_be_mix && has_only(SymptomKind::Errors) {
        findings.retain(|it| is_new_failure(it, cells));
    }
}

/// Whether most of a finding's anomalies are errors that the same work did not have in the baseline.
fn is_new_failure<'a>(finding: &Finding<'_, 'a>, cells: &[Cell<'a>]) -> bool {
    let mut known = BTreeSet::new();
    for cell in cells {
        known.extend(cell.anomalies[0].iter().map(|it| (cell.work, it.failure)));
    }
    let new = finding
        .anomalies()
        .filter(|(cell, it)| it.failure.is_some() && !known.contains(&(cell.work, it.failure)));
    2 * new.count() > finding.anomalies().count()
}

/// Removes the failures with which a service rejects requests because its callee is in trouble,
/// and adds their impact to the callee's finding. A circuit breaker makes no call, so its failures
/// seem to begin in the caller.
fn pass_rejections_to_callees<'a>(
    findings: &mut Vec<Finding<'_, 'a>>,
    graph: &CallGraph<&'a Component>,
) {
    // Start with the smallest finding, so that removing one does not move those that are left.
    for at in (0..findings.len()).rev() {
        let own = &findings[at];
        let (AnomalyKind::Failure, Scope::Service(caller, Facet::OwnWork)) =
            (own.suspect.kind, own.suspect.scope)
        else {
            continue;
        };

        let has_breaker = reports_open_breaker(own);
        let is_in_trouble = |it: &Finding<'_, 'a>| {
            let is_callee = graph
                .callees(caller)
                .any(|callee| Some(callee) == it.component());
            let is_down =
                it.suspect.kind == AnomalyKind::Failure && it.anomaly_rate() >= MIN_DOWN_RATE;
            is_callee && (has_breaker || is_down)
        };
        if let Some(callee) = findings.iter().position(is_in_trouble) {
            findings[callee].impact += findings[at].impact;
            findings.remove(at);
        }
    }
}

fn reports_open_breaker(finding: &Finding<'_, '_>) -> bool {
    let errors = finding.anomalies().filter_map(|(_, it)| it.failure);
    let rejections = errors
        .map(str::to_lowercase)
        .filter(|error| BREAKER_WORDS.iter().any(|word| error.contains(word)));
    2 * rejections.count() > finding.anomalies().count()
}

/// Orders the findings by their impact on the harmed requests, and removes the insignificant ones.
fn rank<'a>(
    findings: &mut Vec<Finding<'_, 'a>>,
    episode: &Episode,
    sample: &[MeasurementGroup],
    graph: &CallGraph<&'a Component>,
) {
    let harmed = traces_with_serious_symptoms(episode, sample);
    let has_errors = episode
        .leading_symptoms()
        .any(|it| it.description.kind == SymptomKind::Errors);
    for finding in findings.iter_mut().filter(|_| !harmed.is_empty()) {
        let relevant = finding
            .anomalies()
            .filter(|it| harmed.contains(&it.1.trace));
        finding.impact *= relevant.count() as f64 / finding.anomalies().count() as f64;
        // Failures that no serious symptom shows, such as those of a bot, only coincide.
        if finding.suspect.kind == AnomalyKind::Failure && !has_errors {
            finding.impact *= MIN_RELATIVE_IMPACT;
        }
    }

    impact::rank(findings, |it| it.impact);
    let min_impact = MIN_RELATIVE_IMPACT * findings.first().map_or(0.0, |it| it.impact);
    let failures = impact_of_unrelated_failures(findings, graph).filter(|_| has_errors);
    findings.retain(|it| {
        let explains_errors = it.suspect.kind == AnomalyKind::Failure
            && failures.is_some_and(|impact| it.impact >= impact);
        it.impact > 0.0 && (it.impact >= min_impact || explains_errors)
    });
    // Of two faults that began together, the one that lasts matters more.
    findings.sort_by_key(|it| {
        let has_recovered = it.component().is_some_and(|it| episode.has_recovered(it));
        episode.is_ongoing && has_recovered
    });
}

/// Returns the impact of the worst failures, unless they can follow from the first finding. They
/// must stay a cause beside a much larger slowdown, which would otherwise be blamed for them.
fn impact_of_unrelated_failures<'a>(
    ranked: &[Finding<'_, 'a>],
    graph: &CallGraph<&'a Component>,
) -> Option<f64> {
    let dependents = graph.dependents(ranked.first()?.component()?, |_| true);
    let worst = ranked
        .iter()
        .find(|it| it.suspect.kind == AnomalyKind::Failure)?;
    let follows = worst.component().is_some_and(|it| dependents.contains(&it));
    (!follows).then_some(worst.impact)
}

/// Returns the sampled traces that have the endpoint, the call or the service of a serious symptom.
fn traces_with_serious_symptoms(
    episode: &Episode,
    sample: &[MeasurementGroup],
) -> BTreeSet<TraceId> {
    let serious = Vec::from_iter(episode.symptoms.iter().filter(|it| it.harm.is_serious));
    let has_symptom = |group: &&MeasurementGroup| {
        let work = &group.work;
        let mut own = serious
            .iter()
            .filter(|it| it.description.service == work.service.name);
        own.any(|it| match (&it.description.endpoint, &work.kind) {
            (Some(endpoint), _) => *endpoint == work.operation,
            (None, WorkKind::Call(callee)) if it.signal.has_callee() => {
                it.part.starts_with(&callee.name)
            }
            (None, _) => !it.signal.has_callee(),
        })
    };
    let groups = sample.iter().filter(has_symptom);
    groups
        .flat_map(|it| &it.measurements)
        .map(|it| it.trace)
        .collect()
}

/// Adds a second finding about the same service to its cause.
fn add_finding(known: &mut Cause, mut cause: Cause, description: &Description<'_, '_, '_>) {
    known.details.statement = known.details.statement.take().or(cause.details.statement);
    // The first sentence must name the error, even if slowness does more harm.
    if known.details.exception.is_none() && cause.details.exception.is_some() {
        let predicate = description.predicate(&CauseDetails::default());
        known.summary = format!("{}, and {predicate}.", known.summary.trim_end_matches('.'));
        known.details.exception = cause.details.exception;
    } else {
        known.evidence.push(cause.summary);
    }
    known.evidence.append(&mut cause.evidence);
}

fn trace_cause<'a>(
    cause: Cause,
    finding: &Finding<'_, 'a>,
    sample: &[MeasurementGroup],
    graph: &CallGraph<&'a Component>,
) -> TracedCause {
    let measured = finding.cells.iter().flat_map(|it| &it.traces);
    let mut outcomes = BTreeMap::from_iter(measured.map(|it| (*it, false)));
    outcomes.extend(finding.anomalies().map(|(_, it)| (it.trace, true)));

    let mut operations = BTreeSet::new();
    for group in sample {
        let mut traces = group.measurements.iter().map(|it| it.trace);
        if traces.any(|it| outcomes.get(&it) == Some(&true)) {
            let work = &group.work;
            operations.insert((work.service.name.clone(), work.operation.clone()));
            if let WorkKind::Call(callee) = &work.kind {
                operations.insert((callee.name.clone(), String::new()));
            }
        }
    }

    let dependencies = finding.component().map(|it| graph.dependencies(it));
    let dependencies = dependencies.into_iter().flatten();
    let dependents = match finding.component() {
        Some(component) => Vec::from_iter(graph.dependents(component, |_| true)),
        None => suffering_services(finding.suspect.scope, &finding.cells),
    };
    TracedCause {
        cause,
        kind: Some(finding.suspect.kind),
        outcomes,
        operations,
        dependencies: dependencies.map(|it| it.name.clone()).collect(),
        dependents: dependents.iter().map(|it| it.name.clone()).collect(),
    }
}

/// Blames a caller for the trouble of the first cause, if the caller's additional calls are its own
/// doing: it is a job, or has a new version. Other callers only pass on the users' load, or retry.
fn find_overloading_caller(
    episode: &Episode,
    causes: &[TracedCause],
    samples: &Samples,
) -> Option<TracedCause> {
    let victim = causes.first()?;
    if victim.kind == Some(AnomalyKind::MoreCalls) || victim.cause.details.version.is_some() {
        return None;
    }

    let mut busy_callers = episode.busy_callers.iter();
    let busy = busy_callers.find(|it| it.callee.name == victim.cause.name)?;
    let [before, during] = samples.each_ref().map(|it| requests_of(it, &busy.caller));
    let version = main_version(&during).filter(|it| Some(*it) != main_version(&before));
    if version.is_none() && !during.iter().any(|it| it.is_job) {
        return None;
    }

    let mut cause = describe_overload(busy, version);
    cause.examples = during
        .iter()
        .flat_map(|it| &it.measurements)
        .take(MAX_EXAMPLES)
        .map(|it| it.trace.to_string())
        .collect();
    Some(TracedCause {
        operations: victim.operations.clone(),
        dependencies: [victim.cause.name.clone()].into(),
        dependents: [victim.cause.name.clone()].into(),
        ..cause.into()
    })
}

fn requests_of<'s>(
    sample: &'s [MeasurementGroup],
    service: &Component,
) -> Vec<&'s MeasurementGroup> {
    let is_request =
        |it: &&MeasurementGroup| it.work.service == *service && it.work.kind == WorkKind::Request;
    sample.iter().filter(is_request).collect()
}

/// Returns the version that handles the most requests.
fn main_version<'s>(requests: &[&'s MeasurementGroup]) -> Option<&'s str> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for group in requests {
        *counts.entry(&group.instance.version).or_default() += group.measurements.len();
    }
    let (version, _) = counts.into_iter().max_by_key(|it| it.1)?;
    Some(version).filter(|it| !it.is_empty())
}

fn describe_overload(busy: &BusyCaller, version: Option<&str>) -> Cause {
    let name = &busy.caller.name;
    let subject = version.map_or_else(|| name.clone(), |it| format!("{name} {it}"));
    let summary = format!(
        "{subject} overloads {} with {} calls a minute instead of {}.",
        busy.callee.name,
        number(busy.calls.during),
        number(busy.calls.before)
    );
    Cause {
        namespace: busy.caller.namespace.clone(),
        details: CauseDetails {
            version: version.map(str::to_owned),
            ..CauseDetails::default()
        },
        evidence: vec![format!(
            "In the hours before the incident, it made at most {} calls a minute.",
            number(busy.calls.peak_before)
        )],
        ..Cause::new(CauseKind::Service, name, summary)
    }
}
