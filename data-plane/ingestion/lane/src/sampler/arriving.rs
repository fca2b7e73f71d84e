//! The sampler's first pass over new records: decodes them, counts their usage, and evaluates the policies' conditions.

use std::sync::Arc;

use parking_lot::Mutex;
use takt_follower::ViewHandle;
use takt_journal::{LogId, Record};
use takt_meter::Meter;
use takt_sampling::{ArrivalLogRecord, SamplingIssue, SamplingWindow};
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::filter::original_size;
use takt_trace::scan::memory_budget;

use super::repeats::RepeatedArrivals;
use super::time_budgets::PolicyTimeBudgets;
use super::{Metrics, SamplerGroup};

/// Decodes new records and adds their spans to the sampling window (the traces that await a decision). Runs on a
/// blocking thread.
pub(super) struct IncomingSpanDecoder {
    pub(super) allowances: Arc<Mutex<PolicyTimeBudgets>>,
    pub(super) window: Arc<Mutex<SamplingWindow>>,
    pub(super) view: ViewHandle,
    pub(super) meter: Option<(LogId, Meter)>,
    pub(super) repeats: RepeatedArrivals,
    pub(super) metrics: Metrics,
    pub(super) samplers: SamplerGroup,
    pub(super) max_record_bytes: usize,
}

impl IncomingSpanDecoder {
    /// Decodes records, evaluates the policies' conditions on their spans, and adds the results to the sampling window.
    /// This is CPU-intensive. Returns the records that have spans which are already certain to be kept.
    pub(super) fn decode_into_window(&self, mut records: Vec<Record>) -> Vec<Record> {
        let (view, mut ahead) = (self.view.load(), Vec::new());
        if let Some((log, meter)) = &self.meter {
            for record in &records {
                let is_repeat = meter.record(*log, record, &view);
                self.repeats.insert(record.offset, is_repeat);
            }
            self.repeats.remove_from(&mut records);
        }

        for records in records.chunk_by(|one, next| one.tenant == next.tenant) {
            let Some(tenant) = records.first().map(|record| &record.tenant) else {
                continue;
            };
            let limits = DecodeLimits {
                max_attribute_bytes: view.limits(tenant).max_attribute_bytes.as_usize(),
            };
            let policies = view.sampling.tail_policies(tenant);
            if policies.is_some() {
                let (samplers, mut window) =
                    (self.samplers.count(&view, tenant), self.window.lock());
                window
                    .traffic_stats_mut()
                    .entry(tenant.clone())
                    .or_default()
                    .set_sampler_count(samplers);
            }
            let (mut columns, mut decoder) = (SpanColumns::default(), Decoder::default());
            let mut arrivals = Vec::with_capacity(records.len());
            for record in records {
                let before = span_count(&columns);
                // A malformed record still yields the spans before the error.
                let _malformed = decoder.append_with_budget(
                    &mut columns,
                    &record.body,
                    &limits,
                    memory_budget(self.max_record_bytes),
                );
                let spans = before..span_count(&columns);
                let count = u64::from(spans.end - spans.start);
                arrivals.push(ArrivalLogRecord {
                    offset: record.offset.0,
                    received: record.received,
                    rows: spans,
                    bytes: original_size(&record.body),
                });
                self.metrics.count_received(tenant, count);
            }
            let truncated = takt_sampling::truncate_strings(&mut columns);
            if policies.is_some_and(|policies| policies.may_read(&truncated)) {
                self.window
                    .lock()
                    .record_issue(SamplingIssue::LongValues, tenant);
            }
            let (sets, count) = (
                self.window.lock().policy_sets(tenant, policies),
                span_count(&columns),
            );
            let spans = self
                .allowances
                .lock()
                .run_within_budget(tenant, count, |has_time| {
                    sets.evaluate_records(&columns, &arrivals, has_time)
                });
            if spans.was_aborted() {
                self.metrics.count_unevaluated_spans(tenant, count.into());
            }
            ahead.extend(self.window.lock().add_records(&spans));
        }
        records.retain(|record| ahead.binary_search(&record.offset.0).is_ok());
        records
    }
}

fn span_count(columns: &SpanColumns) -> u32 {
    u32::try_from(columns.len()).unwrap_or(u32::MAX)
}
