//! Counts the totals of a service report's two periods, and the time series of its services.

use std::borrow::Cow;

use takt_trace::rollup::{ActivityKind, DurationHistogram, Rollup, WeightedCount, tally};
use takt_trace::services::{ErrorDescription, Node, SpanWorkKind};
use takt_trace::{SpanKind, SpanStatusCode};

use super::CountsByReportKey;
use crate::plan::services::report_key::{FIRST_TALLY, ServiceMapNodeId, ServiceReportKey};

impl<'a> CountsByReportKey<'a> {
    /// Counts a rollup's spans. `names` maps span names to operations, and is empty unless the
    /// report is about one service.
    pub(super) fn add_spans(&mut self, rollup: &'a Rollup, names: &'a [Cow<'_, str>]) {
        for (key, cell) in &rollup.cells {
            let Some(slot) = self.time_slot(key.minute, key.resource) else {
                continue;
            };
            for part in &cell.parts {
                let node = rollup.activity.nodes.get(part.node);
                let durations = &part.durations;
                let errors = (key.status == SpanStatusCode::ERROR.0).then(|| durations.total());
                self.add_service_spans(node, part.role, slot, durations, errors.as_slice());
                if !self.counts_operations_of(node) {
                    continue;
                }
                let name = &names[key.name as usize];
                let operation = operation_key(name, SpanKind(key.kind));
                self.add(operation, slot, durations, errors.as_slice());
                if part.role == SpanWorkKind::Request && !node.version.is_empty() {
                    let version = ServiceReportKey::Version(&node.version);
                    self.add(version, slot, durations, errors.as_slice());
                }
            }
        }
    }

    fn counts_operations_of(&self, node: &Node) -> bool {
        self.counter.is_in_environment(node) && self.counter.is_selected_service(node)
    }

    /// Counts the failed requests to a server that the cells do not count as errors. `name` is
    /// `None` unless the report is about one service.
    fn add_unmarked_failures(
        &mut self,
        node: &'a Node,
        name: Option<&'a str>,
        slot: u32,
        tallies: &[WeightedCount],
    ) {
        if tallies[tally::ERRORS].count == 0 {
            return;
        }
        let tallies = &tallies[..=tally::ERRORS];
        let no_durations = DurationHistogram::default();
        self.add_service_spans(node, SpanWorkKind::Request, slot, &no_durations, tallies);
        if let Some(name) = name.filter(|_| self.counts_operations_of(node)) {
            self.add_tallies(operation_key(name, SpanKind::SERVER), slot, tallies);
            if !node.version.is_empty() {
                self.add_tallies(ServiceReportKey::Version(&node.version), slot, tallies);
            }
        }
    }

    /// Counts the spans of a service that have one role.
    fn add_service_spans(
        &mut self,
        node: &'a Node,
        role: SpanWorkKind,
        slot: u32,
        durations: &DurationHistogram,
        tallies: &[WeightedCount],
    ) {
        let counter = self.counter;
        let environment = &node.environment;
        if !environment.is_empty() {
            let key = ServiceReportKey::Environment(environment);
            self.add_tallies(key, 0, &[durations.total()]);
        }
        if !counter.is_in_environment(node) {
            return;
        }

        let service = ServiceMapNodeId::new(node);
        let subject = match role {
            SpanWorkKind::Request => ServiceReportKey::Requests(service),
            SpanWorkKind::Other => ServiceReportKey::OtherSpans(service),
            SpanWorkKind::Background => ServiceReportKey::BackgroundSpans(service),
        };
        // In a key without a time series, all steps share one slot.
        let period = slot.min(1);
        let has_series = counter.has_series(subject);
        let service_slot = if has_series { slot } else { period };
        self.add(subject, service_slot, durations, tallies);
        self.add_stored_count(subject, service_slot, durations);

        if role == SpanWorkKind::Request && counter.counts_by_environment(node) {
            let key = ServiceReportKey::RequestsInEnvironment {
                service,
                environment,
            };
            self.add(key, period, durations, tallies);
        }
    }

    /// Counts a rollup's calls, queue delays and errors. `operations` maps labels to operations, in
    /// a single-service report only.
    pub(super) fn add_activity(&mut self, rollup: &'a Rollup, operations: &'a [Cow<'_, str>]) {
        let (counter, activity) = (self.counter, &rollup.activity);
        let node = |code| activity.nodes.get(code);
        let id = |code| ServiceMapNodeId::new(node(code));
        for (key, measures) in &activity.entries {
            let Some(slot) = self.time_slot(key.minute, key.resource) else {
                continue;
            };
            if let ActivityKind::Spans { service, role } = key.subject {
                let durations = &measures.durations;
                self.add_service_spans(node(service), role, slot, durations, &measures.tallies);
                continue;
            }
            if let ActivityKind::OwnTime { service, operation } = key.subject {
                let name = operations.get(operation as usize).map(|it| &**it);
                self.add_unmarked_failures(node(service), name, slot, &measures.tallies);
                continue;
            }
            if let (ActivityKind::Calls { caller, callee, .. }, 1..) = (key.subject, slot) {
                self.add_affected_requests(node(caller), id(callee), &measures.tallies);
            }
            let subject = match key.subject {
                ActivityKind::Model { service, model } => ServiceReportKey::Model {
                    service: id(service),
                    model: activity.labels.text(model),
                },
                ActivityKind::Errors {
                    service,
                    operation,
                    description,
                } if counter.is_selected_service(node(service)) => ServiceReportKey::Errors {
                    operation: &operations[operation as usize],
                    description: ErrorDescription::group_of(activity.labels.text(description)),
                },
                other => match ServiceReportKey::from_edge(other, id) {
                    Some(edge) => edge,
                    None => continue,
                },
            };
            if counter.counts_activity(key.subject, &activity.nodes) {
                // The report shows no time series for these keys, so all steps share one slot.
                self.add(subject, slot.min(1), &measures.durations, &measures.tallies);
            }
        }
    }

    /// Counts the failed requests of `caller` that were affected by its calls to `callee`.
    /// `tallies` are the counters of the calls.
    fn add_affected_requests(
        &mut self,
        caller: &'a Node,
        callee: ServiceMapNodeId<'a>,
        tallies: &[WeightedCount],
    ) {
        if self.counter.counts_by_environment(caller) {
            let key = ServiceReportKey::AffectedRequests {
                caller: ServiceMapNodeId::new(caller),
                callee,
                environment: &caller.environment,
            };
            self.add_tallies(key, 0, &[tallies[tally::FAILED_REQUESTS]]);
        }
    }

    fn add(
        &mut self,
        subject: ServiceReportKey<'a>,
        slot: u32,
        durations: &DurationHistogram,
        tallies: &[WeightedCount],
    ) {
        let buckets = durations.buckets.iter().map(|it| {
            let (count, weight) = (it.count.into(), it.weight);
            (u32::from(it.index), WeightedCount { count, weight })
        });
        let tallies = (FIRST_TALLY..).zip(tallies.iter().copied());
        self.add_indexed_counts(subject, slot, buckets.chain(tallies));
    }
}

fn operation_key(name: &str, kind: SpanKind) -> ServiceReportKey<'_> {
    let kind = SpanKind::NAMES
        .get(usize::from(kind.0))
        .unwrap_or(&SpanKind::NAMES[0]);
    ServiceReportKey::Operation { name, kind }
}
