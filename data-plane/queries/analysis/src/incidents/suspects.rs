//! Finds the parts of the system that best explain the anomalies.
//!
//! A *suspect* selects some cells, such as those of one pod's own work. Its score is the log-likelihood ratio of one
//! raised rate of anomalies in these cells against their usual rates. A suspect that is too wide includes healthy cells,
//! and one that is too narrow misses anomalies, so the right one scores highest. Its cells are then removed, and the
//! search repeats.

use std::collections::BTreeMap;

use fnv::FnvHashMap;
use takt_trace::services::NodeKind;
use takt_trace_view::impact::{self, Effect};

use super::anomalies::{Anomaly, AnomalyKind, Cell};
use crate::likelihood::binomial_likelihood;
use crate::measurements::{Component, Instance, WorkKind};

const MIN_SCORE: f64 = 8.0;
/// The accepted probability that chance alone makes one of many suspects a finding.
const FALSE_FINDING_RATE: f64 = 0.005;
/// The score at which one service counts as suffering from a shared database, queue, node or zone.
const MIN_SUFFERING_SCORE: f64 = 3.0;
/// The factor by which anomalies must be more frequent than usual, and on a node or zone more frequent than elsewhere.
const MIN_CONTRAST: f64 = 1.5;
const MIN_ANOMALIES: usize = 3;
const MAX_FINDINGS: usize = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Suspect<'a> {
    pub(super) kind: AnomalyKind,
    pub(super) scope: Scope<'a>,
    narrowing: Narrowing<'a>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Scope<'a> {
    Service(&'a Component, Facet<'a>),
    /// A database, queue or external host, for all services that use it.
    Backend(&'a Component),
    /// The own work of the services in a location, or else the calls that enter or leave it.
    Location {
        level: Level,
        name: &'a str,
        is_network: bool,
    },
}

/// A part of what one service does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Facet<'a> {
    OwnWork,
    IncomingCalls,
    OutgoingCalls,
    /// Both the incoming and the outgoing calls.
    Network,
    CallsTo(&'a Component),
    WaitsIn(&'a Component),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Level {
    Node,
    Zone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Narrowing<'a> {
    None,
    Version(&'a str),
    Pod(&'a str),
    Operation(&'a str),
}

/// A suspect that explains some anomalies, with its cells that have measurements during the incident.
#[derive(Debug)]
pub(super) struct Finding<'c, 'a> {
    pub(super) suspect: Suspect<'a>,
    pub(super) cells: Vec<&'c Cell<'a>>,
    /// The weighted sum of the severities of the anomalies that exceed the usual rate.
    pub(super) impact: f64,
}

impl<'c, 'a> Finding<'c, 'a> {
    /// Returns the anomalies during the incident, each with its cell.
    pub(super) fn anomalies(&self) -> impl Iterator<Item = (&'c Cell<'a>, &'c Anomaly<'a>)> {
        let cells = self.cells.iter().copied();
        cells.flat_map(|cell| cell.anomalies[1].iter().map(move |it| (cell, it)))
    }

    /// Returns the fraction of the measurements during the incident that are anomalies.
    pub(super) fn anomaly_rate(&self) -> f64 {
        Totals::of(self.cells.iter().copied()).rate()
    }

    /// Returns the service or backend that the finding blames, unless it blames a location.
    pub(super) fn component(&self) -> Option<&'a Component> {
        match self.suspect.scope {
            Scope::Service(component, _) | Scope::Backend(component) => Some(component),
            Scope::Location { .. } => None,
        }
    }
}

impl Level {
    fn of(self, instance: &Instance) -> &str {
        match self {
            Self::Node => &instance.node,
            Self::Zone => &instance.zone,
        }
    }
}

impl<'a> Scope<'a> {
    /// Returns the service, and its instance, through which `cell` belongs to this scope.
    pub(super) fn member(self, cell: &Cell<'a>) -> (&'a Component, &'a Instance) {
        let (own, WorkKind::Call(callee)) = ((&cell.work.service, cell.instance), &cell.work.kind)
        else {
            return (&cell.work.service, cell.instance);
        };
        let is_callee = match self {
            Self::Service(service, facet) => facet == Facet::IncomingCalls || service != own.0,
            Self::Backend(_) => false,
            Self::Location { level, name, .. } => level.of(cell.instance) != name,
        };
        if is_callee { (callee, cell.peer) } else { own }
    }
}

impl Suspect<'_> {
    /// Returns the score by which this suspect must beat a more obvious one that selects about the same cells.
    fn penalty(self) -> f64 {
        let scope = match self.scope {
            Scope::Backend(_) => 0.0,
            Scope::Service(_, Facet::OwnWork | Facet::IncomingCalls | Facet::WaitsIn(_)) => 0.5,
            Scope::Service(_, Facet::CallsTo(_)) => 1.0,
            Scope::Service(_, Facet::OutgoingCalls) => 2.0,
            Scope::Service(_, Facet::Network) => 2.5,
            Scope::Location {
                level: Level::Node, ..
            } => 3.0,
            Scope::Location {
                level: Level::Zone, ..
            } => 3.5,
        };
        scope
            + if self.narrowing == Narrowing::None {
                0.0
            } else {
                2.5
            }
    }
}

/// The sums from which the score of some cells is computed.
#[derive(Debug, Clone, Copy, Default)]
struct Totals {
    measured: f64,
    anomalies: f64,
    expected: f64,
    /// The log-likelihood of the anomalies at the usual rates.
    usual_likelihood: f64,
}

impl Totals {
    fn of<'c, 'a: 'c>(cells: impl IntoIterator<Item = &'c Cell<'a>>) -> Self {
        let mut totals = Self::default();
        for cell in cells {
            let (measured, anomalies) = (cell.measured[1].count, cell.anomalies[1].len() as f64);
            totals.measured += measured;
            totals.anomalies += anomalies;
            totals.expected += measured * cell.usual_rate;
            totals.usual_likelihood += binomial_likelihood(anomalies, measured, cell.usual_rate);
        }
        totals
    }

    fn rate(self) -> f64 {
        self.anomalies / self.measured
    }

    fn score(self) -> f64 {
        if self.anomalies == 0.0 || self.anomalies < MIN_CONTRAST * self.expected {
            return 0.0;
        }
        binomial_likelihood(self.anomalies, self.measured, self.rate()) - self.usual_likelihood
    }
}

/// Returns how unlikely the anomalies of some cells are at their usual rates.
pub(super) fn score(cells: &[Cell<'_>]) -> f64 {
    Totals::of(cells).score()
}

/// Returns the suspects that explain the anomalies in `cells`, by descending impact.
pub(super) fn find_suspects<'c, 'a>(cells: &'c [Cell<'a>]) -> Vec<Finding<'c, 'a>> {
    let suspects = list_suspects(cells);
    // Bonferroni's correction.
    let min_scores = [
        AnomalyKind::Failure,
        AnomalyKind::Slow,
        AnomalyKind::MoreCalls,
    ]
    .map(|kind| {
        let tests = suspects.keys().filter(|it| it.kind == kind).count() as f64;
        (kind, MIN_SCORE.max((tests / FALSE_FINDING_RATE).ln()))
    });
    let min_scores = BTreeMap::from(min_scores);
    let (mut findings, mut is_explained) = (Vec::new(), vec![false; cells.len()]);
    while findings.len() < MAX_FINDINGS {
        let select = |positions: &[usize]| {
            Vec::from_iter(
                positions
                    .iter()
                    .filter(|it| !is_explained[**it])
                    .map(|it| &cells[*it]),
            )
        };
        let score = |(suspect, positions): (&Suspect<'a>, &Vec<usize>)| {
            (Totals::of(select(positions)).score(), *suspect)
        };
        let mut ranked = Vec::from_iter(
            suspects
                .iter()
                .map(score)
                .filter(|it| it.0 >= min_scores[&it.1.kind]),
        );
        ranked.sort_by(|a, b| (b.0 - b.1.penalty()).total_cmp(&(a.0 - a.1.penalty())));
        let mut candidates = ranked
            .into_iter()
            .map(|(_, it)| (it, select(&suspects[&it])));
        let Some((suspect, selected)) =
            candidates.find(|(it, selected)| is_supported(*it, selected, cells))
        else {
            break;
        };
        suspects[&suspect]
            .iter()
            .for_each(|it| is_explained[*it] = true);
        let totals = Totals::of(selected.iter().copied());
        let anomalies = selected.iter().flat_map(|it| &it.anomalies[1]);
        let effects = anomalies.map(|it| Effect {
            weight: it.weight,
            severity: it.severity,
        });
        let impact = impact::impact(effects, totals.anomalies / totals.expected);
        findings.push(Finding {
            suspect,
            cells: selected,
            impact,
        });
    }
    impact::rank(&mut findings, |it| it.impact);
    findings
}

/// Returns the suspects that have enough anomalies to become a finding, with the positions of their
/// cells.
fn list_suspects<'a>(cells: &[Cell<'a>]) -> BTreeMap<Suspect<'a>, Vec<usize>> {
    let mut suspects = FnvHashMap::<Suspect<'a>, Vec<usize>>::default();
    let measured = cells
        .iter()
        .enumerate()
        .filter(|it| it.1.measured[1].count > 0.0);
    for (at, cell) in measured {
        for suspect in suspects_of(cell) {
            let selected = suspects.entry(suspect).or_default();
            if selected.last() != Some(&at) {
                selected.push(at);
            }
        }
    }

    suspects.retain(|_, selected| {
        let anomalies = selected.iter().map(|it| cells[*it].anomalies[1].len());
        anomalies.sum::<usize>() >= MIN_ANOMALIES
    });
    suspects.into_iter().collect()
}

/// Returns all suspects that select a cell.
fn suspects_of<'a>(cell: &Cell<'a>) -> Vec<Suspect<'a>> {
    let service = &cell.work.service;
    let mut scopes = match &cell.work.kind {
        WorkKind::Request => vec![Scope::Service(service, Facet::OwnWork)],
        WorkKind::Wait(queue) => vec![
            Scope::Service(service, Facet::WaitsIn(queue)),
            Scope::Backend(queue),
        ],
        WorkKind::Call(callee) => {
            let facets = [Facet::CallsTo(callee), Facet::OutgoingCalls, Facet::Network];
            let mut scopes = Vec::from(facets.map(|it| Scope::Service(service, it)));
            if callee.kind == NodeKind::Service {
                scopes.extend(
                    [Facet::IncomingCalls, Facet::Network].map(|it| Scope::Service(callee, it)),
                );
            } else if !callee.name.is_empty() {
                scopes.push(Scope::Backend(callee));
            }
            scopes
        }
    };
    if cell.kind != AnomalyKind::MoreCalls && !matches!(cell.work.kind, WorkKind::Wait(_)) {
        for level in [Level::Node, Level::Zone] {
            let (own, peer, is_network) = (
                level.of(cell.instance),
                level.of(cell.peer),
                cell.work.kind != WorkKind::Request,
            );
            let names = [own, peer]
                .into_iter()
                .filter(|it| !it.is_empty() && own != peer);
            scopes.extend(names.map(|name| Scope::Location {
                level,
                name,
                is_network,
            }));
        }
    }
    let mut suspects = Vec::new();
    for scope in scopes {
        let (instance, mut narrowings) = (scope.member(cell).1, vec![Narrowing::None]);
        if let Scope::Service(_, facet) = scope {
            narrowings.extend(
                (!instance.version.is_empty()).then_some(Narrowing::Version(&instance.version)),
            );
            narrowings.extend((!instance.pod.is_empty()).then_some(Narrowing::Pod(&instance.pod)));
            let has_operations = matches!(facet, Facet::OwnWork | Facet::CallsTo(_));
            narrowings.extend(has_operations.then_some(Narrowing::Operation(cell.operation)));
        }
        let kind = cell.kind;
        suspects.extend(narrowings.into_iter().map(|narrowing| Suspect {
            kind,
            scope,
            narrowing,
        }));
    }
    suspects
}

/// Whether the data can tell a shared suspect from a single service, and a location from the whole system.
fn is_supported<'a>(suspect: Suspect<'a>, selected: &[&Cell<'a>], all: &[Cell<'a>]) -> bool {
    let is_shared = || suffering_services(suspect.scope, selected).len() > 1;
    match suspect.scope {
        Scope::Service(..) => true,
        Scope::Backend(backend) if backend.kind == NodeKind::External => true,
        Scope::Backend(_) => is_shared(),
        Scope::Location {
            level,
            name,
            is_network,
        } => {
            let elsewhere = Totals::of(all.iter().filter(|it| {
                it.kind == suspect.kind
                    && (it.work.kind != WorkKind::Request) == is_network
                    && ![name, ""].contains(&level.of(it.instance))
                    && level.of(it.peer) != name
            }));
            is_shared()
                && Totals::of(selected.iter().copied()).rate() >= MIN_CONTRAST * elsewhere.rate()
        }
    }
}

/// Returns the services that have more anomalies than usual in `cells`.
pub(super) fn suffering_services<'a>(scope: Scope<'a>, cells: &[&Cell<'a>]) -> Vec<&'a Component> {
    let mut by_service = BTreeMap::<_, Vec<&Cell<'a>>>::new();
    for cell in cells {
        by_service
            .entry(scope.member(cell).0)
            .or_default()
            .push(cell);
    }
    by_service.retain(|_, cells| Totals::of(cells.iter().copied()).score() >= MIN_SUFFERING_SCORE);
    by_service.into_keys().collect()
}
