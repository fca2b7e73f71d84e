//! Reduces a trace to the time that it spent in each operation, and in the gaps between callers and callees.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use takt_model::TraceId;
use takt_trace::services::{ServiceName, UNKNOWN_SERVICE};

use crate::critical_path::critical_path;
use crate::span_tree::{SpanTree, TimedSpan};

/// The unit that is tested for a slowdown: either all operations of one service, or all gaps between one caller and one
/// callee. A gap is the time of a remote call that is spent outside the callee, such as on the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ServiceOrEdge<'a> {
    /// The service that runs the operations or, for gaps, the service that is called.
    pub(super) service: ServiceName<'a>,
    /// The calling service for gaps, and `None` for a service's own operations.
    pub(super) caller: Option<ServiceName<'a>>,
}

/// A [`ServiceName`] that owns its texts.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OwnedServiceName {
    name: String,
    namespace: String,
}

impl OwnedServiceName {
    fn new(service: ServiceName<'_>) -> Self {
        Self {
            name: service.name.to_owned(),
            namespace: service.namespace.to_owned(),
        }
    }

    pub(super) fn borrowed(&self) -> ServiceName<'_> {
        ServiceName {
            name: &self.name,
            namespace: &self.namespace,
        }
    }

    fn text_bytes(&self) -> usize {
        self.name.len() + self.namespace.len()
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Operation {
    pub(super) service: OwnedServiceName,
    pub(super) name: String,
}

/// The summed times of one operation in a trace. If `caller` is set, they are instead the times between that service
/// and the operation, such as network time.
#[derive(Debug)]
pub(super) struct OperationTimes {
    pub(super) operation: Operation,
    caller: Option<OwnedServiceName>,
    pub(super) times: CallTimes,
}

impl OperationTimes {
    pub(super) fn service_or_edge(&self) -> ServiceOrEdge<'_> {
        ServiceOrEdge {
            service: self.operation.service.borrowed(),
            caller: self.caller.as_ref().map(OwnedServiceName::borrowed),
        }
    }
}

/// The number of calls in a set of spans, and their total self time (the time during which no child span runs).
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct CallTimes {
    pub(super) calls: f64,
    pub(super) self_nanos: f64,
    /// The part of the time that is on the critical path.
    pub(super) critical_nanos: f64,
}

impl CallTimes {
    pub(super) fn scaled(self, factor: f64) -> Self {
        Self {
            calls: self.calls * factor,
            self_nanos: self.self_nanos * factor,
            critical_nanos: self.critical_nanos * factor,
        }
    }

    /// Scales the times to `calls` calls of the same average length. `self.calls` must be positive.
    pub(super) fn scaled_to_call_count(self, calls: f64) -> Self {
        self.scaled(calls / self.calls)
    }
}

impl AddAssign for CallTimes {
    fn add_assign(&mut self, other: Self) {
        self.calls += other.calls;
        self.self_nanos += other.self_nanos;
        self.critical_nanos += other.critical_nanos;
    }
}

/// The summary of a trace that a comparison needs.
#[derive(Debug)]
pub struct TraceLatencyProfile {
    pub(super) id: TraceId,
    /// The number of requests that the trace represents.
    pub(super) weight: f64,
    /// The duration of the root span, in nanoseconds.
    pub(super) duration: f64,
    /// Whether any span failed.
    pub(super) has_failure: bool,
    pub(super) root: Operation,
    /// The earliest span of another service than the root's.
    pub(super) first_call: Option<Operation>,
    /// The times by operation. Entries with the same [`ServiceOrEdge`] are adjacent.
    pub(super) components: Vec<OperationTimes>,
}

impl TraceLatencyProfile {
    /// Computes the profile of a trace, or returns `None` if the trace has no spans. `weight` is the number of requests
    /// that the trace represents.
    #[must_use]
    pub fn new(id: TraceId, weight: f64, mut spans: Vec<TimedSpan<'_>>) -> Option<Self> {
        for span in spans.iter_mut().filter(|span| span.service.is_empty()) {
            span.service = UNKNOWN_SERVICE;
        }
        let mut tree = SpanTree::new(spans);
        tree.correct_times();
        let spans = tree.spans();
        let root = &spans[tree.root()?];
        let mut critical_nanos = vec![0; spans.len()];
        for segment in critical_path(&tree) {
            critical_nanos[segment.span] += segment.end - segment.start;
        }
        let mut sums = BTreeMap::<(ServiceOrEdge<'_>, &str), CallTimes>::new();
        for &index in tree.top_down_order() {
            let span = &spans[index];
            let (named, caller) = match remote_callee(&tree, index) {
                Some(callee) => (callee, Some(span.service_name())),
                None => (span, None),
            };
            let service = named.service_name();
            let key = (ServiceOrEdge { service, caller }, named.name);
            *sums.entry(key).or_default() += CallTimes {
                calls: 1.0,
                self_nanos: tree.self_time(index) as f64,
                critical_nanos: critical_nanos[index] as f64,
            };
        }
        let operation = |service, name: &str| Operation {
            service: OwnedServiceName::new(service),
            name: name.to_owned(),
        };
        let components = sums
            .into_iter()
            .map(|((part, name), times)| OperationTimes {
                operation: operation(part.service, name),
                caller: part.caller.map(OwnedServiceName::new),
                times,
            });
        let remote = tree.top_down_order().iter().map(|&index| &spans[index]);
        let remote = remote.filter(|span| span.service_name() != root.service_name());
        let first_call = remote.min_by_key(|span| span.start);
        Some(Self {
            id,
            weight,
            duration: root.duration() as f64,
            has_failure: spans.iter().any(|span| span.has_failed),
            root: operation(root.service_name(), root.name),
            first_call: first_call.map(|span| operation(span.service_name(), span.name)),
            components: components.collect(),
        })
    }

    /// Returns the approximate number of bytes that the profile uses.
    #[must_use]
    pub fn memory(&self) -> usize {
        let texts = self.components.iter().map(|component| {
            let Operation { service, name } = &component.operation;
            service.text_bytes()
                + name.len()
                + component
                    .caller
                    .as_ref()
                    .map_or(0, OwnedServiceName::text_bytes)
        });
        size_of::<Self>() + size_of_val(&*self.components) + texts.sum::<usize>()
    }
}

/// Returns the span of another service that `index` calls, if `index` is the client span of that call.
///
/// The self time of a client span is the gap between caller and callee: the network, connection pools, queues and
/// serialization.
fn remote_callee<'t, 'a>(tree: &'t SpanTree<'a>, index: usize) -> Option<&'t TimedSpan<'a>> {
    let (spans, children) = (tree.spans(), tree.children(index));
    let span = &spans[index];
    let is_local = |other: usize| spans[other].service_name() == span.service_name();
    let is_client = match span.kind {
        SpanKind::Client => true,
        SpanKind::Unspecified => children.len() == 1 && tree.parent(index).is_some_and(is_local),
        _ => false,
    };
    tree.first_remote_child(index).filter(|_| is_client)
}
