//! The *frozen baselines* of an incident record, which tell when its symptoms have recovered.
//!
//! Detection compares each step with the preceding hour, so it takes a lasting fault for normal
//! after some hours. A frozen baseline keeps the level from before the fault.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use takt_query::scan::{ANY_ENDPOINT, ServiceMapNodeId};
use takt_trace::rollup::tally;
use takt_trace::services::NodeKind;

use super::episodes::{Episode, EpisodeSymptom};
use super::records::WatchedName;
use super::report::CauseKind;
use super::signals::{Signal, Subject};
use crate::harm::Tolerance;
use crate::timeline::{Series, ServicePart, StepCounts, Timeline};

/// Maximum number of symptoms that a record watches.
pub(super) const MAX_BASELINES: usize = 8;
/// A symptom has recovered after this many healthy steps, with this many stored requests.
const MIN_HEALTHY_STEPS: usize = 3;
const MIN_HEALTHY_REQUESTS: f64 = 5.0;
/// It has also recovered after this many steps without harm, because its endpoint may be gone.
const MAX_QUIET_STEPS: usize = 60;
/// A symptom persists if the latest steps have this many stored requests too many that are harmed.
const LATEST_STEPS: usize = 2;
const MIN_PERSISTING_REQUESTS: f64 = 5.0;

/// The healthy level of one serious symptom.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct FrozenBaseline {
    signal: Signal,
    service: String,
    namespace: String,
    /// The endpoint, or the name of the callee or queue.
    part: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    dependency_kind: Option<CauseKind>,
    tolerance: Tolerance,
}

impl FrozenBaseline {
    /// Returns the baselines of the most important serious symptoms.
    pub(super) fn of_episode(episode: &Episode) -> Vec<Self> {
        let freeze = |symptom: &EpisodeSymptom| {
            Some(Self {
                signal: symptom.signal,
                service: symptom.description.service.clone(),
                namespace: symptom.description.namespace.clone(),
                part: symptom.part.clone(),
                dependency_kind: symptom.description.dependency_kind,
                tolerance: symptom.harm.tolerance?,
            })
        };
        let serious = episode.symptoms.iter().filter(|it| it.harm.is_serious);
        serious.filter_map(freeze).take(MAX_BASELINES).collect()
    }

    /// Returns the names in this baseline, each with the part of a span that it comes from.
    pub(super) fn names(&self) -> [WatchedName<'_>; 3] {
        let part = match self.signal {
            Signal::ErrorGroup => WatchedName::Error(&self.part),
            signal if signal.has_dependency() => {
                WatchedName::Dependency(self.dependency_kind, &self.part)
            }
            _ => WatchedName::Endpoint(&self.part),
        };
        let service = WatchedName::Service(&self.service);
        [service, WatchedName::Namespace(&self.namespace), part]
    }

    /// Whether the baseline has no names except those of services.
    pub(super) fn names_only_services(&self) -> bool {
        self.part.is_empty() || self.dependency_kind == Some(CauseKind::Service)
    }

    pub(super) fn has_same_series(&self, other: &Self) -> bool {
        (self.signal, &self.service, &self.namespace, &self.part)
            == (other.signal, &other.service, &other.namespace, &other.part)
    }

    /// Whether `subject` shows the same trouble as this baseline's series. It can also be a total
    /// that includes the series, or another signal of the same kind.
    pub(super) fn covers(&self, subject: Subject<'_>) -> bool {
        let service = subject.service;
        self.signal.kind() == subject.signal.kind()
            && self.service == service.name
            && self.namespace == service.namespace
            && (!subject.signal.has_endpoint() || is_same_endpoint(&self.part, subject.part))
    }

    /// Returns the first step after the symptom, or `None` if the symptom has not recovered. The
    /// result is `start` if no step since then shows harm.
    pub(super) fn recovery_step(&self, timeline: &Timeline<'_>, start: usize) -> Option<usize> {
        let counts = self.comparable_counts(timeline);
        let mut end = start;
        let mut harm = 0.0;
        let mut max_harm = 0.0;
        for (step, counts) in counts.iter().enumerate().skip(start) {
            harm += self.excess(counts, timeline);
            if harm > max_harm {
                max_harm = harm;
                end = step + 1;
            }
        }

        let healthy = counts.get(end..).unwrap_or_default();
        let requests: f64 = healthy.iter().map(|it| it.stored).sum();
        let has_recovered = healthy.len() >= MAX_QUIET_STEPS
            || (healthy.len() >= MIN_HEALTHY_STEPS && requests >= MIN_HEALTHY_REQUESTS);
        has_recovered.then_some(end)
    }

    /// Whether the latest steps are clearly worse than the tolerated level.
    pub(super) fn persists(&self, timeline: &Timeline<'_>) -> bool {
        let counts = self.comparable_counts(timeline);
        let latest = &counts[counts.len().saturating_sub(LATEST_STEPS)..];
        let excess: f64 = latest.iter().map(|it| self.excess(it, timeline)).sum();

        let total: f64 = latest.iter().map(|it| it.total).sum();
        let stored: f64 = latest.iter().map(|it| it.stored).sum();
        let weight = (total / stored.max(1.0)).max(1.0);
        excess >= MIN_PERSISTING_REQUESTS * weight
    }

    fn comparable_counts(&self, timeline: &Timeline<'_>) -> Vec<StepCounts> {
        let mut counts = self.counts(timeline);
        if self.signal == Signal::Traffic {
            // The spans of the latest steps are still arriving.
            counts.truncate(timeline.steps.settled);
        }
        counts
    }

    /// Returns the number of requests by which a step is worse than the tolerated level.
    fn excess(&self, step: &StepCounts, timeline: &Timeline<'_>) -> f64 {
        match self.tolerance {
            Tolerance::Failures { fraction } => {
                self.signal.failure_counter()(step) - fraction * step.total
            }
            Tolerance::Delays { fraction, seconds } => {
                step.slower_than(seconds) - fraction * step.total
            }
            Tolerance::Traffic { rate } => rate * timeline.steps.seconds() as f64 - step.total,
        }
    }

    fn counts(&self, timeline: &Timeline<'_>) -> Vec<StepCounts> {
        let service = ServiceMapNodeId {
            kind: NodeKind::Service,
            name: &self.service,
            namespace: &self.namespace,
            server: "",
        };
        let part = (service, self.part.as_str());
        let series = match self.signal {
            Signal::EndpointErrors | Signal::RejectedRequests | Signal::EndpointLatency => {
                endpoint_series(&timeline.endpoints, part)
            }
            Signal::OwnTime => endpoint_series(&timeline.own_times, part),
            Signal::QueueDelay => {
                let delays = timeline.queue_delays.iter();
                let own = delays.filter(|((queue, consumer), _)| (*consumer, queue.name) == part);
                Series::sum(own.map(|it| it.1))
            }
            Signal::UnansweredCalls
            | Signal::RejectedCalls
            | Signal::CallLatency
            | Signal::CallsPerRequest => {
                let calls = timeline.calls.iter();
                let own = calls.filter(|((caller, callee), _)| (*caller, callee.name) == part);
                let own = Series::sum(own.map(|it| it.1));
                // A service that stopped before the timeline appears in it as an external host.
                if self.signal == Signal::UnansweredCalls && own.first_step().is_none() {
                    calls_to_unreachable_hosts(timeline, service)
                } else {
                    own
                }
            }
            Signal::ServiceErrors | Signal::ErrorGroup | Signal::Traffic => {
                return timeline.work_of(service);
            }
        };
        series.by_step(timeline.steps)
    }
}

/// A service can become crowded, or cease to be, while its record is open.
fn is_same_endpoint(one: &str, other: &str) -> bool {
    one == other || one == ANY_ENDPOINT || other == ANY_ENDPOINT
}

fn endpoint_series<'a>(
    all: &BTreeMap<ServicePart<'a>, Series<'a>>,
    (service, endpoint): ServicePart<'_>,
) -> Series<'a> {
    let own = all
        .iter()
        .filter(|(key, _)| key.0 == service && is_same_endpoint(key.1, endpoint));
    Series::sum(own.map(|it| it.1))
}

/// Returns the calls of `service` to the external hosts that leave most of them unanswered.
fn calls_to_unreachable_hosts<'a>(
    timeline: &Timeline<'a>,
    service: ServiceMapNodeId<'_>,
) -> Series<'a> {
    let mut found = Series::default();
    for ((caller, callee), calls) in &timeline.calls {
        if *caller != service || callee.kind != NodeKind::External {
            continue;
        }
        let steps = calls.by_step(timeline.steps);
        let total: f64 = steps.iter().map(|it| it.total).sum();
        let unanswered: f64 = steps.iter().map(|it| it.tallies[tally::UNANSWERED]).sum();
        if 2.0 * unanswered > total {
            found.add(calls);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use takt_model::{TimeRange, UnixNano};
    use takt_query::scan::{CELLS_PER_SLOT, FIRST_TALLY, STORED_COUNT};

    use super::*;
    use crate::timeline::Steps;

    /// Returns the counts of 72 steps with ten calls each.
    fn calls(unanswered: f64) -> Vec<(u32, f64)> {
        let tally = FIRST_TALLY + u32::try_from(tally::UNANSWERED).unwrap();
        let cells = [(0, 10.0), (tally, unanswered), (STORED_COUNT, 10.0)];
        let step = |slot: u32| cells.map(|(at, count)| (slot * CELLS_PER_SLOT + at, count));
        (1..=72).flat_map(step).collect()
    }

    #[test]
    fn a_stopped_callee_does_not_recover_by_becoming_an_external_host() {
        let baseline = FrozenBaseline {
            signal: Signal::UnansweredCalls,
            service: "shop".to_owned(),
            namespace: String::new(),
            part: "stock".to_owned(),
            dependency_kind: None,
            tolerance: Tolerance::Failures { fraction: 0.1 },
        };
        let [start, end] = [36_000, 39_600].map(UnixNano::from_secs);
        let steps = Steps::new(TimeRange { start, end }, 0, end).unwrap();
        let node = |kind, name| ServiceMapNodeId {
            kind,
            name,
            namespace: "",
            server: "",
        };
        let shop = node(NodeKind::Service, "shop");
        let (failing, healthy) = (calls(10.0), calls(0.0));

        let mut timeline = Timeline::empty(steps);
        let to_host = (shop, node(NodeKind::External, "10.0.0.1:81"));
        timeline.calls.insert(to_host, Series::new(&failing));
        assert_eq!(baseline.recovery_step(&timeline, 0), None);

        let to_service = (shop, node(NodeKind::Service, "stock"));
        timeline.calls.insert(to_service, Series::new(&healthy));
        assert_eq!(baseline.recovery_step(&timeline, 0), Some(0));
    }
}
