//! Counts the results of the [service model](crate::services) in the entries of a rollup.

use hashbrown::HashMap;

use super::histogram::HistogramsBuilder;
use super::{
    ActivityKey, ActivityKind, ActivityMeasures, ServiceActivity, TALLIES, WeightedCount,
    coarse_bucket_index, fine_bucket_index, tally,
};
use crate::services::{CallFailureEffect, CallOutcome, ServiceCall, ServiceModel};
use crate::span_groups::SpanGroupKey;
use crate::{Dict, SpanColumns, SpanStatusCode};

pub(super) struct ActivityBuilder<'a, F> {
    model: &'a ServiceModel<'a>,
    spans: &'a SpanColumns,
    key_and_weight: F,
    labels: Dict,
    /// The code in `labels` of each span name that an entry refers to.
    name_labels: Vec<Option<u32>>,
    histograms: HistogramsBuilder<ActivityKey>,
    tallies: HashMap<ActivityKey, [WeightedCount; TALLIES]>,
}

impl<'a, F: Fn(u32) -> Option<(SpanGroupKey, f64)>> ActivityBuilder<'a, F> {
    /// `key_and_weight` returns the cell and the sample weight of the span at a row, or `None` if
    /// that span must not be counted.
    pub(super) fn new(
        model: &'a ServiceModel<'a>,
        spans: &'a SpanColumns,
        key_and_weight: F,
    ) -> Self {
        // A call is often counted twice, because it also has an address or a queue delay.
        let samples = 2 * model.calls.len() + spans.len();
        Self {
            model,
            spans,
            key_and_weight,
            labels: Dict::default(),
            name_labels: vec![None; spans.names.len()],
            histograms: HistogramsBuilder::with_capacity(samples),
            tallies: HashMap::new(),
        }
    }

    /// Counts each request as an [`ActivityKind::OwnTime`].
    pub(super) fn count_own_times(&mut self) {
        let model = self.model;
        for request in &model.requests {
            let subject = ActivityKind::OwnTime {
                service: self.service(request.row),
                operation: self.operation(request.row),
            };
            let bucket = coarse_bucket_index(fine_bucket_index(request.own_nanos));
            let mut amounts = [0; TALLIES];
            amounts[tally::ERRORS] = u64::from(model.is_unmarked_failure(request.row));
            amounts[tally::REJECTED] = u64::from(request.rejection.is_some());
            self.count(request.row, subject, bucket, &amounts);
        }
    }

    /// Counts each span as an [`ActivityKind::Spans`].
    pub(super) fn count_spans(&mut self) {
        let spans = self.spans;
        for row in (0_u32..).take(spans.len()) {
            let at = row as usize;
            let subject = ActivityKind::Spans {
                service: self.service(row),
                role: self.model.role(at),
            };
            let mut amounts = [0; TALLIES];
            amounts[tally::ERRORS] = u64::from(
                spans.status[at] == SpanStatusCode::ERROR.0 || self.model.is_unmarked_failure(row),
            );
            self.count(
                row,
                subject,
                fine_bucket_index(spans.duration[at]),
                &amounts,
            );
        }
    }

    /// Counts the calls, failures and LLM tokens, and returns all entries.
    pub(super) fn finish(mut self) -> ServiceActivity {
        let model = self.model;
        for call in &model.calls {
            self.count_call(call);
        }
        for origin in &model.failure_origins {
            let subject = ActivityKind::Errors {
                service: self.service(origin.row),
                operation: self.operation(origin.row),
                description: self.labels.intern(origin.description.as_bytes()),
            };
            self.count(origin.row, subject, 0, &[]);
        }
        for call in &model.model_calls {
            let subject = ActivityKind::Model {
                service: self.service(call.row),
                model: self.labels.intern(call.model.as_bytes()),
            };
            self.count(call.row, subject, 0, &call.tokens);
        }

        let mut entries = Vec::new();
        for (key, durations) in self.histograms.finish() {
            let tallies = self.tallies.get(&key).copied().unwrap_or_default();
            entries.push((key, ActivityMeasures { durations, tallies }));
        }
        ServiceActivity {
            nodes: model.nodes.clone(),
            labels: self.labels,
            entries,
        }
    }

    fn count_call(&mut self, call: &ServiceCall) {
        let subject = ActivityKind::Calls {
            caller: call.caller,
            callee: call.callee,
            is_batch: call.is_batch,
        };
        let bucket = fine_bucket_index(self.spans.duration[call.row as usize]);
        self.count(call.row, subject, bucket, &call_failure_counts(call));

        if let Some(delay) = call.queue_delay {
            let subject = ActivityKind::QueueDelay {
                queue: call.caller,
                consumer: call.callee,
            };
            self.count(call.row, subject, fine_bucket_index(delay), &[]);
        }
        if let Some(peer) = call.address {
            let service = call.callee;
            self.count(call.row, ActivityKind::Address { peer, service }, 0, &[]);
        }
    }

    /// Adds the span at `row` to a bucket of an entry, and `amounts` to the entry's tallies.
    fn count(&mut self, row: u32, subject: ActivityKind, bucket: u16, amounts: &[u64]) {
        let Some((cell, weight)) = (self.key_and_weight)(row) else {
            return;
        };
        let key = ActivityKey {
            minute: cell.minute,
            resource: cell.resource,
            subject,
        };
        self.histograms.record(key, bucket, weight);
        if amounts.iter().all(|amount| *amount == 0) {
            return;
        }

        let tallies = self.tallies.entry(key).or_default();
        for (sum, amount) in tallies.iter_mut().zip(amounts) {
            sum.count = sum.count.saturating_add(*amount);
            sum.weight += *amount as f64 * weight;
        }
    }

    /// Returns the node of the service of the span at `row`.
    fn service(&self, row: u32) -> u32 {
        self.model.service_node(row)
    }

    /// Returns the label with the name of the span at `row`.
    fn operation(&mut self, row: u32) -> u32 {
        let spans = self.spans;
        let name = spans.name[row as usize];
        let labels = &mut self.labels;
        *self.name_labels[name as usize].get_or_insert_with(|| labels.intern(spans.names.get(name)))
    }
}

fn call_failure_counts(call: &ServiceCall) -> [u64; TALLIES] {
    let mut amounts = [false; TALLIES];
    amounts[tally::ERRORS] = call.outcome != CallOutcome::Succeeded;
    amounts[tally::UNANSWERED] = call.outcome == CallOutcome::Unanswered;
    amounts[tally::FAILED_REQUESTS] = call.effect == CallFailureEffect::RequestFailed;
    amounts[tally::TOLERATING_REQUESTS] = call.effect == CallFailureEffect::RequestSucceeded;
    amounts.map(u64::from)
}
