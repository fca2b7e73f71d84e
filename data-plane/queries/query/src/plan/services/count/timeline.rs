//! Counts a *timeline*: a time series for each service, endpoint, call, queue and error group (ADR 115).

use std::borrow::Cow;

use takt_trace::SpanStatusCode;
use takt_trace::rollup::{
    ActivityKind, DurationHistogram, Rollup, WeightedCount, coarse_bucket_index,
};
use takt_trace::services::{Node, SpanWorkKind};

use super::{CountsByReportKey, node_with_environment};
use crate::plan::services::report_key::{ServiceMapNodeId, ServiceReportKey};
use crate::plan::services::{ANY_ENDPOINT, ReportContent};

impl<'a> CountsByReportKey<'a> {
    /// Counts a rollup's requests. `names` maps span names to endpoints.
    pub(super) fn add_request_series(&mut self, rollup: &'a Rollup, names: &'a [Cow<'_, str>]) {
        for (key, cell) in &rollup.cells {
            let Some(slot) = self.time_slot(key.minute, key.resource) else {
                continue;
            };
            for part in &cell.parts {
                let (node, durations) = (rollup.activity.nodes.get(part.node), &part.durations);
                if part.role != SpanWorkKind::Request || !self.counter.is_in_environment(node) {
                    continue;
                }
                self.enter_environment_of(node);
                let service = ServiceMapNodeId::new(node);
                let name = self.endpoint(service, &names[key.name as usize]);
                if self.counter.content == ReportContent::Failures {
                    self.add_request_count(service, slot, durations);
                    continue;
                }
                let errors = (key.status == SpanStatusCode::ERROR.0).then(|| durations.total());
                for subject in [
                    ServiceReportKey::Requests(service),
                    ServiceReportKey::Endpoint { service, name },
                ] {
                    self.add_to_series(subject, slot, durations, errors.as_slice());
                }
            }
        }
    }

    /// Counts a rollup's calls, queue delays, own times and errors. `operations` maps labels to operations.
    pub(super) fn add_activity_series(
        &mut self,
        rollup: &'a Rollup,
        operations: &'a [Cow<'_, str>],
    ) {
        let activity = &rollup.activity;
        let id = |code| ServiceMapNodeId::new(activity.nodes.get(code));
        for (key, measures) in &activity.entries {
            if !self.counter.needs_subject(key.subject)
                || !self.counter.counts_activity(key.subject, &activity.nodes)
            {
                continue;
            }
            let Some(slot) = self.time_slot(key.minute, key.resource) else {
                continue;
            };
            self.enter_environment_of(node_with_environment(key.subject, &activity.nodes));
            let subject = match key.subject {
                ActivityKind::Spans { service, .. } => {
                    self.add_request_count(id(service), slot, &measures.durations);
                    continue;
                }
                ActivityKind::OwnTime { service, operation } => {
                    let service = id(service);
                    let name = self.endpoint(service, &operations[operation as usize]);
                    // The cells do not count these failed and rejected requests as errors.
                    for requests in [
                        ServiceReportKey::Requests(service),
                        ServiceReportKey::Endpoint { service, name },
                    ] {
                        self.add_tallies(requests, slot, &measures.tallies);
                    }
                    ServiceReportKey::OwnTime { service, name }
                }
                ActivityKind::Errors { service, .. } if self.is_crowded(id(service)) => continue,
                ActivityKind::Errors {
                    service,
                    operation,
                    description,
                } => ServiceReportKey::Failures {
                    service: id(service),
                    version: &activity.nodes.get(service).version,
                    operation: &operations[operation as usize],
                    description: activity.labels.text(description),
                },
                other => match ServiceReportKey::from_edge(other, id) {
                    Some(edge) => edge,
                    None => continue,
                },
            };
            self.add_to_series(subject, slot, &measures.durations, &measures.tallies);
        }
    }

    fn enter_environment_of(&mut self, node: &'a Node) {
        if self.counter.content == ReportContent::TimelineByEnvironment {
            self.environment = &node.environment;
        }
    }

    fn is_crowded(&self, service: ServiceMapNodeId<'_>) -> bool {
        self.counter.crowded_services.contains(service.name)
    }

    /// Returns the endpoint that counts the requests with the span name `name`.
    fn endpoint(&self, service: ServiceMapNodeId<'_>, name: &'a str) -> &'a str {
        if self.is_crowded(service) {
            ANY_ENDPOINT
        } else {
            name
        }
    }

    /// Counts requests in bucket 0, for a report that does not need their durations.
    fn add_request_count(
        &mut self,
        service: ServiceMapNodeId<'a>,
        slot: u32,
        durations: &DurationHistogram,
    ) {
        let total = std::iter::once((0, durations.total()));
        self.add_indexed_counts(ServiceReportKey::Requests(service), slot, total);
    }

    fn add_to_series(
        &mut self,
        subject: ServiceReportKey<'a>,
        slot: u32,
        durations: &DurationHistogram,
        tallies: &[WeightedCount],
    ) {
        let buckets = durations.buckets.iter().map(|it| {
            let (count, weight) = (it.count.into(), it.weight);
            let index = coarse_bucket_index(it.index).into();
            (index, WeightedCount { count, weight })
        });
        self.add_indexed_counts(subject, slot, buckets);
        self.add_stored_count(subject, slot, durations);
        self.add_tallies(subject, slot, tallies);
    }
}
