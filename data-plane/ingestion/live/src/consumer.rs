//! The live store's consumer: reads new journal records and decodes their spans, so that queries can find them.

use std::borrow::Cow;
use std::sync::atomic::Ordering;
use std::time::Duration;

use takt_journal::{LogBatch, Offset, ReadError, Record};
use takt_kit::Tasks;
use takt_model::TenantId;
use takt_trace::decode::DecodeLimits;
use takt_trace::scan::{ScannedSpan, memory_budget, scan};

use crate::tenant::{IncomingRecord, SealPolicy, TenantSegments};
use crate::untimed::UntimedSpans;
use crate::{LiveStore, SegmentSize};

/// A record's receive time is not trusted if it is more than this long before the control plane's latest event. Such a
/// time comes from a wrong clock or from a very old backlog.
const MAX_BEHIND_LOG: Duration = Duration::from_hours(24);
/// The local clock is wrong if it is more than this long before the control plane's latest event. A backlog cannot
/// cause such a difference, so the limit is much lower than `MAX_BEHIND_LOG`.
const MAX_CLOCK_BEHIND_LOG: Duration = Duration::from_mins(5);
/// Interval at which the consumer checks whether memory has been freed, while the store is above its memory limit.
const SATURATED_PAUSE: Duration = Duration::from_millis(50);
/// The store's memory limit, divided by this, is the meter's limit for recognizing repeated spans.
const RECENT_SPANS_DIVISOR: usize = 4;

/// An error that stops the consumer.
#[derive(Debug, thiserror::Error)]
pub enum ConsumeError {
    #[error("the journal cannot be read")]
    Journal(#[from] ReadError),
    #[error("the live store's consumer thread stopped unexpectedly")]
    Thread(#[from] tokio::task::JoinError),
}

impl LiveStore {
    /// Consumes the journal until stopped.
    ///
    /// # Errors
    /// Fails if the journal cannot be read, because continuing would hide that acknowledged spans are missing from
    /// queries. Also fails if the decoding thread panics.
    pub async fn run(self, tasks: Tasks) -> Result<(), ConsumeError> {
        let mut end = self.inner.deps.log.watch_end();
        let mut begun = self.inner.consumed.subscribe();
        let mut stopped = std::pin::pin!(tasks.stopped());
        tokio::select! {
            () = &mut stopped => return Ok(()),
            _ = begun.wait_for(Option::is_some) => {}
        }
        let covered = self.inner.stored_ranges.get().into_iter().flatten();
        // Below this offset, the consumer replays only the spans that earlier flushes left in memory.
        let covered_to = covered.map(|(_, covered)| covered.end_offset()).max();
        let covered_to = covered_to.unwrap_or_default();
        let mut next = self.consumed_offset();
        let mut untimed = UntimedSpans::new();
        loop {
            if *end.borrow_and_update() <= next {
                tokio::select! {
                    biased;
                    () = &mut stopped => return Ok(()),
                    changed = end.changed() => if changed.is_err() { return Ok(()) },
                }
                continue;
            }
            // A replay ignores the memory limit: its spans were in memory before, and cannot be sealed until it ends.
            if self.is_over_memory_limit() && next >= covered_to {
                // Waiting loses nothing, because unread records stay in the journal.
                tokio::select! {
                    () = &mut stopped => return Ok(()),
                    () = tokio::time::sleep(SATURATED_PAUSE) => {}
                }
                continue;
            }
            let batch_bytes = self.inner.settings.batch_bytes;
            let batch = self.inner.deps.log.read(next, batch_bytes).await?;
            next = batch.next;
            let live = self.clone();
            let consume = move || {
                live.consume(&batch, &mut untimed);
                untimed
            };
            untimed = takt_kit::spawn_blocking(consume).await?;
            if tasks.is_stopped() {
                return Ok(());
            }
        }
    }

    /// Decodes a batch of records into the open segments. Blocks the thread while it decodes.
    fn consume(&self, batch: &LogBatch, untimed: &mut UntimedSpans) {
        if let Some(meter) = &self.inner.deps.meter {
            let max_bytes = self.inner.max_bytes.load(Ordering::Relaxed);
            meter.set_max_recent_bytes(max_bytes / RECENT_SPANS_DIVISOR);
        }

        let view = self.inner.deps.view.load();
        let log = self.inner.deps.log.id();
        let mut rest = &batch.records[..];
        while let Some(first) = rest.first() {
            let tenant = &first.tenant;
            let same = rest
                .iter()
                .take_while(|record| record.tenant == *tenant)
                .count();
            let limits = view.limits(tenant);
            let live = self.tenant_for_append(tenant, first.offset);
            let decode = DecodeLimits {
                max_attribute_bytes: limits.max_attribute_bytes.as_usize(),
            };
            for record in &rest[..same] {
                let meter = self.inner.deps.meter.as_ref();
                let is_billed = meter.map_or_else(Vec::new, |it| it.record(log, record, &view));

                let max_bytes = limits.max_bytes_per_trace.0;
                if let Some((reduced, repeats)) = untimed.remove_repeats(record, &is_billed) {
                    let counters = self.inner.deps.metrics.for_tenant(tenant);
                    counters.duplicates.inc_by(repeats as u64);
                    self.append(tenant, &live, &reduced, decode, max_bytes);
                } else {
                    self.append(tenant, &live, record, decode, max_bytes);
                }
            }
            live.finish_append();
            self.seal_if_large(tenant, &live, &rest[same - 1]);
            self.update_tenant_size(tenant, &live);
            rest = &rest[same..];
        }

        // Publish the offset last, so that a task that waits for it sees every effect of the batch.
        self.count_journal_bytes(&batch.records, batch.next);
        self.inner.consumed.send_replace(Some(batch.next));
    }

    /// Seals a tenant's open segment (closes it to new spans) if it has reached a size limit. `last` is the record that
    /// was appended last. Earlier segments may still be unwritten, so segments stay small while no block can be stored.
    fn seal_if_large(&self, tenant: &TenantId, live: &TenantSegments, last: &Record) {
        let settings = &self.inner.settings;
        let is_large = |size: &SegmentSize| {
            size.spans >= settings.max_segment_spans
                || size.memory_bytes >= settings.max_segment_bytes
        };
        if let Some(size) = live.open_segment_size().filter(is_large) {
            let policy = SealPolicy {
                // Seal at least half, or the segment would reach its limit again with the next record.
                min_spans: size.spans / 2,
                ..self.seal_policy(last.received)
            };
            self.seal(tenant, live, policy, Offset(last.offset.0 + 1));
        }
    }

    /// Appends a record to the tenant's open segment, without the spans that are already in blocks.
    fn append(
        &self,
        tenant: &TenantId,
        live: &TenantSegments,
        record: &Record,
        limits: DecodeLimits,
        max_bytes_per_trace: u64,
    ) {
        let Some(body) = remove_stored_spans(live, record) else {
            return;
        };
        let of_control_log = self.inner.deps.view.load().decided_at;
        let is_clock_behind = of_control_log.since(record.received) > MAX_BEHIND_LOG
            || of_control_log.since(self.inner.deps.clock.now()) > MAX_CLOCK_BEHIND_LOG;
        let arrival = IncomingRecord {
            offset: record.offset,
            at: record.received,
            is_clock_behind,
            body: &body,
            limits,
            memory_budget: memory_budget(self.inner.settings.max_record_bytes),
            max_bytes_per_trace,
        };
        let counters = self.inner.deps.metrics.for_tenant(tenant);
        match live.append(&arrival) {
            Ok(appended) => {
                counters.spans.inc_by(appended.spans as u64);
                counters.duplicates.inc_by(appended.duplicates as u64);
                let truncated = appended.truncated_attributes as u64;
                counters.attributes_truncated.inc_by(truncated);
                if appended.dropped_items > 0 {
                    tracing::error!(%tenant, offset = record.offset.0, left_out = appended.dropped_items, "a journal record exceeds the memory limit for one request; queries return its spans without some attributes, events and links");
                }
                counters.reversed.inc_by(appended.reversed_spans as u64);
            }
            // The distributor scans every record before it acknowledges it, so either the scan has a bug or
            // another program wrote this record. The record is skipped, and a metric counts it.
            Err(error) => {
                counters.malformed.inc();
                tracing::error!(%tenant, offset = record.offset.0, %error, "a journal record is not a valid OTLP export request; queries cannot return its spans");
            }
        }
    }
}

/// Removes the spans that are already in blocks from a record. Returns the remaining body, or `None` if no span remains.
fn remove_stored_spans<'a>(live: &TenantSegments, record: &'a Record) -> Option<Cow<'a, [u8]>> {
    let covered = live.stored_ranges();
    let whole = Some(Cow::Borrowed(&*record.body));
    if !covered.may_contain(record.offset) {
        return whole;
    }
    let is_live = |span: &ScannedSpan<'_>| {
        span.trace_id
            .is_some_and(|trace| !covered.contains(record.offset, trace))
    };
    match scan(&record.body, is_live) {
        Ok(found) if found.rejected == found.spans => None,
        Ok(found) => Some(Cow::Owned(found.copy_without_rejected(&record.body))),
        Err(_) => whole,
    }
}
