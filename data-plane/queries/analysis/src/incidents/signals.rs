//! The quantities in which symptoms show, and the sentences that describe them.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};
use takt_query::scan::{ANY_ENDPOINT, ServiceMapNodeId};
use takt_trace::rollup::tally;
use takt_trace::services::NodeKind;

use super::changes::Change;
use super::report::{Cause, CauseKind, Symptom, SymptomKind};
use super::text::{duration, error_name, number, percent};
use crate::harm::Harm;
use crate::timeline::{StepCounts, Timeline};

/// A quantity that is tested for changes. Incident records store these names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Signal {
    EndpointErrors,
    ServiceErrors,
    /// Requests that an endpoint answers with a status such as 401, which no caller reports.
    RejectedRequests,
    UnansweredCalls,
    /// Calls that the callee answers with an error, such as 401, without failing itself.
    RejectedCalls,
    ErrorGroup,
    QueueDelay,
    EndpointLatency,
    CallLatency,
    OwnTime,
    Traffic,
    CallsPerRequest,
}

impl Signal {
    pub(super) fn kind(self) -> SymptomKind {
        match self {
            Self::EndpointErrors
            | Self::ServiceErrors
            | Self::RejectedRequests
            | Self::UnansweredCalls
            | Self::RejectedCalls
            | Self::ErrorGroup => SymptomKind::Errors,
            Self::QueueDelay => SymptomKind::QueueDelay,
            Self::EndpointLatency | Self::CallLatency | Self::OwnTime => SymptomKind::Latency,
            Self::Traffic => SymptomKind::Traffic,
            Self::CallsPerRequest => SymptomKind::Calls,
        }
    }

    /// Returns the function that counts the failures which this signal measures.
    pub(super) fn failure_counter(self) -> fn(&StepCounts) -> f64 {
        match self {
            Self::RejectedRequests => |step| step.tallies[tally::REJECTED],
            Self::UnansweredCalls => |step| step.tallies[tally::UNANSWERED],
            Self::RejectedCalls => {
                |step| step.tallies[tally::ERRORS] - step.tallies[tally::UNANSWERED]
            }
            _ => |step| step.tallies[tally::ERRORS],
        }
    }

    pub(super) fn has_endpoint(self) -> bool {
        matches!(
            self,
            Self::EndpointErrors | Self::RejectedRequests | Self::EndpointLatency | Self::OwnTime
        )
    }

    /// Whether the signal measures the calls to one callee.
    pub(super) fn has_callee(self) -> bool {
        matches!(
            self,
            Self::UnansweredCalls | Self::RejectedCalls | Self::CallLatency | Self::CallsPerRequest
        )
    }

    /// Whether the signal measures the calls to one callee, or the messages from one queue.
    pub(super) fn has_dependency(self) -> bool {
        self.has_callee() || self == Self::QueueDelay
    }

    /// Whether the signal counts a service's own requests or messages, and not its calls.
    pub(super) fn counts_requests(self) -> bool {
        matches!(
            self,
            Self::EndpointErrors
                | Self::ServiceErrors
                | Self::RejectedRequests
                | Self::QueueDelay
                | Self::EndpointLatency
        )
    }

    /// Whether the signal adds up several operations, so that another mix of requests can change it.
    pub(super) fn depends_on_mix(self) -> bool {
        matches!(
            self,
            Self::ServiceErrors | Self::ErrorGroup | Self::CallLatency | Self::CallsPerRequest
        )
    }
}

/// A signal of one service.
#[derive(Debug, Clone, Copy)]
pub(super) struct Subject<'a> {
    pub(super) signal: Signal,
    pub(super) service: ServiceMapNodeId<'a>,
    /// The endpoint, the description of the error, or the name of the callee or queue.
    pub(super) part: &'a str,
    /// The kind of the callee or queue.
    pub(super) dependency_kind: Option<NodeKind>,
}

impl<'a> Subject<'a> {
    /// Identifies the time series.
    pub(super) fn series(self) -> (Signal, ServiceMapNodeId<'a>, &'a str) {
        (self.signal, self.service, self.part)
    }

    /// Returns the timeline's environment if the service or its callee names that, or else an
    /// empty string.
    pub(super) fn environment<'t>(self, timeline: &'t Timeline<'a>) -> &'t str {
        let is_member = timeline.members.contains(self.service.name)
            || (self.signal.has_callee() && timeline.members.contains(self.part));
        if is_member { &timeline.environment } else { "" }
    }
}

#[derive(Debug)]
pub(super) struct DetectedSymptom<'a> {
    pub(super) subject: Subject<'a>,
    pub(super) change: Change,
    pub(super) harm: Harm,
    /// The cause of a loss of traffic, which leaves no traces to compare.
    pub(super) cause: Option<Cause>,
    /// The measure in each step.
    pub(super) values: Vec<Option<f64>>,
}

impl DetectedSymptom<'_> {
    /// Orders serious symptoms first, and then by descending evidence.
    pub(super) fn cmp_by_priority(&self, other: &Self) -> Ordering {
        let by_harm = other.harm.is_serious.cmp(&self.harm.is_serious);
        by_harm.then(other.change.evidence.total_cmp(&self.change.evidence))
    }

    pub(super) fn overlaps(&self, other: &Self) -> bool {
        let own = &self.change.steps;
        let theirs = &other.change.steps;
        own.start < theirs.end && theirs.start < own.end
    }

    pub(super) fn describe(&self) -> Symptom {
        let Subject {
            signal,
            service,
            part,
            dependency_kind,
        } = self.subject;
        let (name, change) = (service.name, &self.change);
        let (baseline, current) = (change.before.mean_measure(), change.during.mean_measure());
        let times = || format!("{} instead of {}", duration(current), duration(baseline));
        let summary = match signal {
            Signal::EndpointErrors => {
                format!("{name} fails {} of requests to {part}", percent(current))
            }
            Signal::ServiceErrors => format!("{name} fails {} of its requests", percent(current)),
            Signal::RejectedRequests => {
                format!("{name} rejects {} of requests to {part}", percent(current))
            }
            Signal::UnansweredCalls | Signal::RejectedCalls => format!(
                "{name} sees {} of its calls to {part} fail",
                percent(current)
            ),
            Signal::ErrorGroup => format!(
                "{name} has {} {} errors per 100 requests",
                number(100.0 * current),
                error_name(part)
            ),
            Signal::QueueDelay => format!("{name} gets messages from {part} after {}", times()),
            Signal::EndpointLatency => format!("{name} takes {} to handle {part}", times()),
            Signal::CallLatency => format!("{name} waits {} for {part}", times()),
            Signal::OwnTime => format!("{name} spends {} outside its calls in {part}", times()),
            Signal::Traffic => format!(
                "{name} handles {} requests a minute instead of {}",
                number(60.0 * current),
                number(60.0 * baseline)
            ),
            Signal::CallsPerRequest => format!(
                "{name} calls {part} {} times per request instead of {}",
                number(current),
                number(baseline)
            ),
        };
        Symptom {
            kind: signal.kind(),
            service: name.to_owned(),
            namespace: service.namespace.to_owned(),
            endpoint: (signal.has_endpoint() && part != ANY_ENDPOINT).then(|| part.to_owned()),
            dependency: signal.has_dependency().then(|| part.to_owned()),
            dependency_kind: dependency_kind.map(CauseKind::from),
            summary,
            baseline,
            current,
        }
    }
}
