//! Describes a finding as a cause: its details, its sentence, its evidence and its examples.

use std::collections::{BTreeMap, BTreeSet};

use takt_trace::services::ErrorDescription;

use super::anomalies::{Anomaly, AnomalyKind, Cell, Sides};
use super::episodes::Episode;
use super::report::{Cause, CauseDetails, CauseKind};
use super::suspects::{Facet, Finding, Level, Scope, suffering_services};
use super::text::{code, duration, error_details, error_message, error_name, number, percent};
use crate::measurements::{Component, Instance, WorkKind, weighted_quantile};

pub(super) const MAX_EXAMPLES: usize = 3;
/// A pod is missing if it has no requests where this many were to be expected.
const MIN_MISSED_REQUESTS: f64 = 10.0;
/// A version or pod with this fraction of the anomalies has all but those that happen anyway.
const MIN_DOMINANT_FRACTION: f64 = 0.85;
/// Such a version or pod narrows a cause down if it has at most this fraction of the measurements.
const MAX_MEASURED_FRACTION: f64 = 0.5;
const MIN_DOMINANT_ANOMALIES: usize = 8;
/// A cause is described by one error only if that error has this fraction of the failures.
const MIN_MAIN_ERROR_FRACTION: f64 = 1.0 / 3.0;

pub(super) struct Description<'d, 'c, 'a> {
    pub(super) finding: &'d Finding<'c, 'a>,
    pub(super) all: &'c [Cell<'a>],
}

impl<'c, 'a> Description<'_, 'c, 'a> {
    pub(super) fn to_cause(&self) -> Cause {
        let (kind, name, namespace) = match self.finding.suspect.scope {
            Scope::Service(it, Facet::WaitsIn(_)) => {
                (CauseKind::Consumer, &*it.name, &*it.namespace)
            }
            Scope::Service(it, _) => (CauseKind::Service, &*it.name, &*it.namespace),
            Scope::Backend(it) => (it.kind.into(), &*it.name, ""),
            Scope::Location {
                level: Level::Node,
                name,
                ..
            } => (CauseKind::Node, name, ""),
            Scope::Location {
                level: Level::Zone,
                name,
                ..
            } => (CauseKind::Zone, name, ""),
        };
        let details = self.details();
        let runs_elsewhere = |version: &str, pod: &str| {
            let mut running = self.requests().filter(|it| it.measured[1].count > 0.0);
            running.any(|it| it.instance.version == version && it.instance.pod != pod)
        };
        let subject = match (&details.version, &details.pod) {
            (Some(version), pod) if pod.as_ref().is_none_or(|it| !runs_elsewhere(version, it)) => {
                format!("{name} {version}")
            }
            (_, Some(pod)) => format!("{name} (pod {pod})"),
            _ => name.to_owned(),
        };
        Cause {
            kind,
            name: name.to_owned(),
            namespace: namespace.to_owned(),
            summary: format!("{subject} {}.", self.predicate(&details)),
            evidence: self.evidence(&details),
            examples: self.examples(),
            details,
        }
    }

    fn anomalies(&self) -> impl Iterator<Item = (&'c Cell<'a>, &'c Anomaly<'a>)> {
        self.finding.anomalies()
    }

    /// Returns the value of `key` whose anomalies do the most harm.
    fn worst<K: Ord>(&self, key: impl Fn(&Cell<'a>, &Anomaly<'a>) -> Option<K>) -> Option<K> {
        let mut harm = BTreeMap::<K, f64>::new();
        for (cell, anomaly) in self.anomalies() {
            if let Some(key) = key(cell, anomaly) {
                *harm.entry(key).or_default() += anomaly.weight * anomaly.severity;
            }
        }
        Some(harm.into_iter().max_by(|a, b| a.1.total_cmp(&b.1))?.0)
    }

    /// Returns the description of the most harmful error, unless the failures are spread over many.
    fn main_error(&self) -> Option<&'a str> {
        let description = self.worst(|_, it| it.failure)?;
        let name = error_name(description);

        let mut own = 0.0;
        let mut all = 0.0;
        for (_, anomaly) in self.anomalies() {
            all += anomaly.weight;
            if anomaly.failure.is_some_and(|it| error_name(it) == name) {
                own += anomaly.weight;
            }
        }
        (own >= MIN_MAIN_ERROR_FRACTION * all).then_some(description)
    }

    /// Returns the cells that count all requests of the suspected service, or none if the suspect is not a service.
    fn requests(&self) -> impl Iterator<Item = &'c Cell<'a>> {
        let scope = self.finding.suspect.scope;
        self.all.iter().filter(move |it| {
            (it.kind, &it.work.kind) == (AnomalyKind::Failure, &WorkKind::Request)
                && matches!(scope, Scope::Service(service, _) if *service == it.work.service)
        })
    }

    /// Whether this version handled no request before the incident.
    fn is_new(&self, version: &str) -> bool {
        !self
            .requests()
            .any(|it| it.measured[0].count > 0.0 && it.instance.version == version)
    }

    /// Returns the version or pod that has nearly all anomalies.
    fn dominant(&self, field: fn(&Instance) -> &String) -> Option<&'a String> {
        let scope = self.finding.suspect.scope;
        let value = self.worst(|cell, _| Some(field(scope.member(cell).1)))?;
        let own = self
            .anomalies()
            .filter(|it| field(scope.member(it.0).1) == value);
        let fraction = own.count() as f64 / self.anomalies().count() as f64;
        (!value.is_empty() && fraction >= MIN_DOMINANT_FRACTION).then_some(value)
    }

    /// Returns the version or pod that has nearly all anomalies, and only a small part of the work.
    fn concentrated(&self, field: fn(&Instance) -> &String) -> Option<String> {
        let scope = self.finding.suspect.scope;
        let value = self.dominant(field)?;
        let cells = self.finding.cells.iter();
        let own = cells
            .clone()
            .filter(|it| field(scope.member(it).1) == value);
        let own: f64 = own.map(|it| it.measured[1].count).sum();
        let all: f64 = cells.map(|it| it.measured[1].count).sum();
        let is_concentrated = matches!(scope, Scope::Service(..))
            && own <= MAX_MEASURED_FRACTION * all
            && self.anomalies().count() >= MIN_DOMINANT_ANOMALIES;
        is_concentrated.then(|| value.clone())
    }

    /// Returns the version that has nearly all anomalies, if it was deployed as the incident began.
    /// The incident's first step can still have healthy requests to the version before it.
    fn new_version(&self) -> Option<String> {
        let version = self.dominant(|it| &it.version)?;
        let has_baseline = self.requests().any(|it| it.measured[0].count > 0.0);
        (has_baseline && self.is_new(version)).then(|| version.clone())
    }

    fn details(&self) -> CauseDetails {
        let (scope, cells) = (self.finding.suspect.scope, &self.finding.cells);
        // A value narrows a cause down if all of its cells have it, and the service also has other values.
        let distinctive = |values: BTreeSet<&String>, others: Vec<&String>| {
            let only = values
                .first()
                .filter(|it| values.len() == 1 && !it.is_empty())?;
            others.iter().any(|it| it != only).then(|| (*only).clone())
        };
        let of_instance = |field: fn(&Instance) -> &String| {
            let values = cells.iter().map(|it| field(scope.member(it).1));
            distinctive(
                values.collect(),
                self.requests().map(|it| field(it.instance)).collect(),
            )
            .or_else(|| self.concentrated(field))
        };
        let endpoints = cells
            .iter()
            .map(|it| &it.work.operation)
            .filter(|_| matches!(scope, Scope::Service(_, Facet::OwnWork)));
        let names_statement =
            matches!(scope, Scope::Service(_, Facet::OwnWork | Facet::CallsTo(_)));
        let operation =
            self.worst(|cell, _| Some((cell.operation, cell.is_statement && names_statement)));
        CauseDetails {
            version: of_instance(|it| &it.version).or_else(|| self.new_version()),
            // The last pod that still runs is not to blame for the others.
            pod: of_instance(|it| &it.pod).filter(|pod| {
                self.requests()
                    .any(|it| it.measured[1].count > 0.0 && it.instance.pod != *pod)
            }),
            endpoint: distinctive(
                endpoints.collect(),
                self.requests().map(|it| &it.work.operation).collect(),
            ),
            statement: operation.filter(|it| it.1).map(|it| it.0.to_owned()),
            exception: self.main_error().and_then(|description| {
                let error = ErrorDescription::parse(description);
                [error.kind.to_owned(), error_message(error)]
                    .into_iter()
                    .find(|it| !it.is_empty())
            }),
            conditions: Vec::new(),
        }
    }

    /// Returns the typical unusual value, and the usual value of the same work.
    fn typical_values(&self) -> [f64; 2] {
        let median = |value: fn(&Cell<'a>, &Anomaly<'a>) -> f64| {
            let values = self
                .anomalies()
                .map(|(cell, it)| (value(cell, it), it.weight));
            weighted_quantile(values.collect(), 0.5).unwrap_or_default()
        };
        [median(|_, it| it.value), median(|cell, _| cell.usual)]
    }

    /// Returns the part of the sentence that follows the name of the cause.
    pub(super) fn predicate(&self, details: &CauseDetails) -> String {
        let (suspect, [value, usual]) = (self.finding.suspect, self.typical_values());
        let (times, added) = (
            format!("{} instead of {}", duration(value), duration(usual)),
            duration(value - usual),
        );
        let endpoint = details
            .endpoint
            .as_ref()
            .map_or_else(String::new, |it| format!(" in {it}"));
        let services = || match suffering_services(suspect.scope, &self.finding.cells)[..] {
            [only] => only.name.clone(),
            ref several => format!("{} services", several.len()),
        };
        let callee = |it: &Component| {
            if it.name.is_empty() {
                "another server".to_owned()
            } else {
                it.name.clone()
            }
        };
        match (suspect.kind, suspect.scope) {
            (AnomalyKind::MoreCalls, _) => self.calls_predicate(details) + &endpoint,
            (AnomalyKind::Failure, Scope::Service(_, Facet::OwnWork)) => {
                self.failure_predicate() + &endpoint
            }
            (AnomalyKind::Failure, Scope::Service(_, Facet::IncomingCalls)) => {
                self.incoming_failure_predicate()
            }
            (AnomalyKind::Failure, Scope::Service(_, Facet::CallsTo(it))) => {
                match &details.statement {
                    Some(statement) => format!("fails to run {}", code(statement)),
                    None => format!("fails in its calls to {}", callee(it)),
                }
            }
            (AnomalyKind::Failure, Scope::Service(..)) => {
                "cannot reach the services that it depends on".to_owned()
            }
            (
                AnomalyKind::Failure,
                Scope::Location {
                    is_network: false, ..
                },
            ) => format!("makes {} fail", services()),
            (AnomalyKind::Failure, _) => {
                format!("fails the calls of {}{}", services(), self.with_error())
            }
            (AnomalyKind::Slow, Scope::Service(_, facet)) => match (facet, &details.statement) {
                (Facet::OwnWork, _) => format!("spends {times} outside its calls{endpoint}"),
                (Facet::IncomingCalls, _) => {
                    format!("delays each incoming call by {added}")
                }
                (Facet::OutgoingCalls, _) => format!("loses {added} in each call that it makes"),
                (Facet::Network, _) => {
                    format!("has a slow network, which adds {added} to each call")
                }
                (Facet::CallsTo(_), Some(statement)) => {
                    format!("waits {times} for {}", code(statement))
                }
                (Facet::CallsTo(it), None) => {
                    format!("loses {added} in each call to {}", callee(it))
                }
                (Facet::WaitsIn(queue), _) => format!("does not keep up with {}", queue.name),
            },
            (AnomalyKind::Slow, Scope::Backend(_)) => {
                format!("takes {times} per call from {}", services())
            }
            (AnomalyKind::Slow, Scope::Location { is_network, .. }) => match is_network {
                true => format!(
                    "has a slow network, which adds {added} to the calls of {}",
                    services()
                ),
                false => format!("slows down {}", services()),
            },
        }
    }

    fn calls_predicate(&self, details: &CauseDetails) -> String {
        let operation = self.worst(|cell, _| Some(cell.operation));
        let operation = code(operation.unwrap_or_default());
        let verb = if details.statement.is_some() {
            "runs"
        } else {
            "calls"
        };
        match self
            .typical_values()
            .map(|it| (it > 0.0).then(|| number(it)))
        {
            [Some(now), Some(usual)] => {
                format!("{verb} {operation} {now} times per request instead of {usual}")
            }
            [Some(now), None] if now != "1" => {
                format!("{verb} {operation} {now} times per request")
            }
            _ => format!("{verb} {operation} in more requests than before"),
        }
    }

    fn incoming_failure_predicate(&self) -> String {
        let is_answered = self.worst(|cell, _| Some(*cell.peer != Instance::default()));
        if is_answered != Some(true) {
            return "does not respond".to_owned();
        }
        format!("rejects calls{}", self.with_error())
    }

    /// Returns the words that name the main error, if it has a type or a message.
    fn with_error(&self) -> String {
        let description = self.main_error().unwrap_or_default();
        let error = ErrorDescription::parse(description);
        if error.kind.is_empty() && error.message.is_empty() {
            return String::new();
        }
        format!(" with {}", error_name(description))
    }

    fn failure_predicate(&self) -> String {
        let Some(description) = self.main_error() else {
            return "fails more often, with several different errors".to_owned();
        };
        let mut earlier = self.requests().flat_map(|it| &it.anomalies[0]);
        let (is_new, name) = (
            !earlier.any(|it| it.failure == Some(description)),
            error_name(description),
        );
        let is_exception = name.ends_with("Exception") || name.ends_with("Error");
        match (is_exception, is_new) {
            (true, true) => format!("throws a new {name}"),
            (true, false) => format!("throws {name} more often"),
            (false, true) => format!("fails with a new {name} error"),
            (false, false) => format!("fails with {name} errors more often"),
        }
    }

    /// Returns the name of `service`, with its version or pod if the finding covers only that.
    fn covered_part(&self, service: &Component, details: &CauseDetails) -> String {
        let scope = self.finding.suspect.scope;
        let is_in_all = |value: &String, field: fn(&Instance) -> &String| {
            let mut cells = self.finding.cells.iter();
            cells.all(|it| field(scope.member(it).1) == value)
        };

        let name = &service.name;
        match (&details.version, &details.pod) {
            (_, Some(pod)) if is_in_all(pod, |it| &it.pod) => format!("{name} (pod {pod})"),
            (Some(version), _) if is_in_all(version, |it| &it.version) => {
                format!("{name} {version}")
            }
            _ => name.clone(),
        }
    }

    fn evidence(&self, details: &CauseDetails) -> Vec<String> {
        let (suspect, cells) = (self.finding.suspect, &self.finding.cells);
        let sum = |value: fn(&Cell<'a>) -> f64| cells.iter().map(|it| value(it)).sum::<f64>();
        let (count, weight) = (
            sum(|it| it.measured[1].count),
            sum(|it| it.measured[1].weight),
        );
        let fraction = percent(self.anomalies().map(|it| it.1.weight).sum::<f64>() / weight);
        let part = |service| self.covered_part(service, details);
        let things = match (&cells[0].work.kind, suspect.scope) {
            (WorkKind::Request, Scope::Service(it, _)) => match &details.endpoint {
                Some(endpoint) => format!("requests to {endpoint} in {}", part(it)),
                None => format!("requests to {}", part(it)),
            },
            (WorkKind::Request, _) => "requests".to_owned(),
            (WorkKind::Call(_), Scope::Service(it, Facet::IncomingCalls) | Scope::Backend(it)) => {
                format!("calls to {}", part(it))
            }
            (WorkKind::Call(_), Scope::Service(it, _)) => format!("calls of {}", part(it)),
            (WorkKind::Call(_), _) => "calls".to_owned(),
            (WorkKind::Wait(queue), _) => format!("messages in {}", queue.name),
        };
        let [value, usual] = self.typical_values();
        let finding = match suspect.kind {
            AnomalyKind::Failure => {
                let description = self.main_error().unwrap_or_default();
                format!("failed, most often with: {}", error_details(description))
            }
            AnomalyKind::Slow => format!(
                "were unusually slow, typically {} instead of {}",
                duration(value),
                duration(usual)
            ),
            AnomalyKind::MoreCalls => format!(
                "made this call more often than usual, typically {} times instead of {}",
                number(value),
                number(usual)
            ),
        };
        let mut evidence = vec![format!(
            "{fraction} of {count} sampled {things} {}.",
            finding.trim_end_matches(", most often with: ")
        )];
        if !matches!(suspect.scope, Scope::Service(..)) {
            let names = suffering_services(suspect.scope, cells)
                .into_iter()
                .map(|it| &*it.name);
            evidence.push(format!("It affects {}.", Vec::from_iter(names).join(", ")));
        }
        evidence
    }

    /// Returns traces with typical anomalies, because the worst ones may be outliers.
    fn examples(&self) -> Vec<String> {
        let mut anomalies = Vec::from_iter(self.anomalies().map(|it| it.1));
        anomalies.sort_by(|a, b| b.severity.total_cmp(&a.severity));
        let (mut seen, first) = (
            BTreeSet::new(),
            anomalies.len().saturating_sub(MAX_EXAMPLES) / 4,
        );
        let traces = anomalies[first..]
            .iter()
            .map(|it| it.trace)
            .filter(|it| seen.insert(*it));
        traces.take(MAX_EXAMPLES).map(|it| it.to_string()).collect()
    }

    /// Adds what else changed in the suspected service: a new version, missing pods, or a surge of requests.
    pub(super) fn add_circumstances(&self, cause: &mut Cause, episode: &Episode) {
        let Scope::Service(service, _) = self.finding.suspect.scope else {
            return;
        };
        if let Some(version) = cause.details.version.as_ref().filter(|it| self.is_new(it)) {
            cause.evidence.push(format!(
                "Version {version} is in none of the sampled traces from before the incident."
            ));
        }
        let mut pods = BTreeMap::<&str, Sides<f64>>::new();
        for cell in self.requests().filter(|it| !it.instance.pod.is_empty()) {
            let counts = pods.entry(&cell.instance.pod).or_default();
            *counts = [0, 1].map(|side| counts[side] + cell.measured[side].count);
        }
        let [before, during] = [0, 1].map(|side| pods.values().map(|it| it[side]).sum::<f64>());
        let is_missing = |counts: &Sides<f64>| {
            counts[1] == 0.0 && counts[0] / before * during >= MIN_MISSED_REQUESTS
        };
        let missing = Vec::from_iter(pods.iter().filter(|it| is_missing(it.1)).map(|it| *it.0));
        if !missing.is_empty() && pods.values().all(|it| it[0] > 0.0) {
            cause.evidence.push(format!(
                "{} of its {} pods no longer handle requests: {}.",
                missing.len(),
                pods.len(),
                missing.join(", ")
            ));
        }
        if let Some(surge) = episode.surges.iter().find(|it| it.service == *service) {
            let endpoint = &surge.endpoint;
            let baseline = number(surge.requests.before);
            let current = number(surge.requests.during);
            let load = format!("{current} requests a minute to {endpoint}, instead of {baseline}");
            // Callers also send more requests because they retry the failed ones.
            if self.finding.suspect.kind == AnomalyKind::Slow && cause.details.version.is_none() {
                cause.summary = format!("{} is overloaded by {load}.", cause.name);
                cause.details = CauseDetails {
                    endpoint: Some(endpoint.clone()),
                    ..CauseDetails::default()
                };
            } else {
                cause.evidence.push(format!("It gets {load}."));
            }
        }
    }
}
