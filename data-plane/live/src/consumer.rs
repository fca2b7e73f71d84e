//! Follows the journal and makes its records readable.

use std::borrow::Cow;
use std::time::Duration;

use takt_journal::{Batch, Offset, ReadError, Record};
use takt_kit::Tasks;
use takt_model::TenantId;
use takt_trace::decode::DecodeLimits;
use takt_trace::scan::{ScannedSpan, room, scan};

use crate::tenant::{Arrival, CutPolicy, TenantLive};
use crate::{Live, SegmentSize};

/// A record that was received this long before the control log's latest entry has its time from a wrong clock, or is a very old backlog.
const MAX_BEHIND_LOG: Duration = Duration::from_hours(24);
/// How long a saturated store waits before it looks again whether blocks were written.
const SATURATED_PAUSE: Duration = Duration::from_millis(50);

/// Why the consumer gave up.
#[derive(Debug, thiserror::Error)]
pub enum ConsumeError {
    #[error("the journal cannot be read")]
    Journal(#[from] ReadError),
    #[error("the live store's consumer thread stopped unexpectedly")]
    Thread(#[from] tokio::task::JoinError),
}

impl Live {
    /// Consumes the journal until stopped.
    ///
    /// # Errors
    /// When the journal cannot be read: what was acknowledged can then not be found, and going on
    /// would hide that.
    pub async fn run(self, tasks: Tasks) -> Result<(), ConsumeError> {
        let mut end = self.inner.parts.log.watch();
        let mut begun = self.inner.consumed.subscribe();
        let mut stopped = std::pin::pin!(tasks.stopped());
        tokio::select! {
            () = &mut stopped => return Ok(()),
            _ = begun.wait_for(Option::is_some) => {}
        }
        let covered = self.inner.covered.get().into_iter().flatten();
        // Up to here only what earlier cuts left live is read again.
        let covered_to = covered.map(|(_, covered)| covered.end()).max();
        let covered_to = covered_to.unwrap_or_default();
        loop {
            let next = self.consumed();
            if *end.borrow_and_update() <= next {
                tokio::select! {
                    biased;
                    () = &mut stopped => return Ok(()),
                    changed = end.changed() => if changed.is_err() { return Ok(()) },
                }
                continue;
            }
            // What earlier cuts left live was in memory before, and only once it is back can be cut.
            if self.saturated() && next >= covered_to {
                // Not the end of the world: the journal keeps what we do not read.
                tokio::select! {
                    () = &mut stopped => return Ok(()),
                    () = tokio::time::sleep(SATURATED_PAUSE) => {}
                }
                continue;
            }
            let batch_bytes = self.inner.settings.batch_bytes;
            let batch = self.inner.parts.log.read(next, batch_bytes).await?;
            let live = self.clone();
            takt_kit::spawn_blocking(move || live.consume(&batch)).await?;
            if tasks.is_stopped() {
                return Ok(());
            }
        }
    }

    /// Appends what was read. Takes the decoder's time.
    fn consume(&self, batch: &Batch) {
        let view = self.inner.parts.view.load();
        let log = self.inner.parts.log.id();
        let mut rest = &batch.records[..];
        while let Some(first) = rest.first() {
            let tenant = &first.tenant;
            let same = rest
                .iter()
                .take_while(|record| record.tenant == *tenant)
                .count();
            let limits = view.limits(tenant);
            let live = self.begin_of(tenant, first.offset);
            let decode = DecodeLimits {
                max_attribute_bytes: limits.max_attribute_bytes.as_usize(),
            };
            for record in &rest[..same] {
                let most = limits.max_bytes_per_trace.0;
                let spans = self.append(tenant, &live, record, decode, most);
                if let Some(meter) = &self.inner.parts.meter {
                    meter.record(log, record, spans, &view);
                }
            }
            live.weigh();
            self.seal_large(tenant, &live, &rest[same - 1]);
            self.weigh(tenant, &live);
            rest = &rest[same..];
        }
        self.inner.consumed.send_replace(Some(batch.next));
    }

    /// Seals a segment at its size, whatever becomes of those before it: none grows while blocks cannot be written.
    fn seal_large(&self, tenant: &TenantId, live: &TenantLive, last: &Record) {
        let settings = &self.inner.settings;
        let is_large = |size: &SegmentSize| {
            size.spans >= settings.max_segment_spans
                || size.memory_bytes >= settings.max_segment_bytes
        };
        if let Some(size) = live.size().filter(is_large) {
            let policy = CutPolicy {
                // Or it would be as large again after the next record.
                least: size.spans / 2,
                ..self.policy(last.received)
            };
            self.seal(tenant, live, policy, Offset(last.offset.0 + 1));
        }
    }

    /// How many spans the record has, those in blocks and copies too.
    fn append(
        &self,
        tenant: &TenantId,
        live: &TenantLive,
        record: &Record,
        limits: DecodeLimits,
        max_bytes_per_trace: u64,
    ) -> u64 {
        let (body, covered) = uncovered(live, record);
        let Some(body) = body else {
            return covered;
        };
        let of_control_log = self.inner.parts.view.load().decided_at;
        let arrival = Arrival {
            offset: record.offset,
            at: record.received,
            is_clock_behind: of_control_log.since(record.received) > MAX_BEHIND_LOG,
            body: &body,
            limits,
            room: room(self.inner.settings.max_record_bytes),
            max_bytes_per_trace,
        };
        let counters = self.inner.parts.metrics.of(tenant);
        match live.append(&arrival) {
            Ok(appended) => {
                counters.spans.inc_by(appended.spans as u64);
                counters.copies.inc_by(appended.copies as u64);
                let truncated = appended.truncated_attributes as u64;
                counters.attributes_truncated.inc_by(truncated);
                if appended.left_out > 0 {
                    tracing::error!(%tenant, offset = record.offset.0, left_out = appended.left_out, "a journal record exceeds the memory limit for one request; queries return its spans without some attributes, events and links");
                }
                counters.reversed.inc_by(appended.reversed_spans as u64);
                covered + (appended.spans + appended.copies) as u64
            }
            // The distributor has scanned every record it acknowledged, so this is a record it let
            // pass wrongly or one written by other hands. It stays in the journal; the count says so.
            Err(error) => {
                counters.malformed.inc();
                tracing::error!(%tenant, offset = record.offset.0, %error, "a journal record is not a valid OTLP export request; queries cannot return its spans");
                covered
            }
        }
    }
}

/// The record's body without the spans that already are in blocks, and how many those are; no body when nothing is left.
fn uncovered<'a>(live: &TenantLive, record: &'a Record) -> (Option<Cow<'a, [u8]>>, u64) {
    let covered = live.covered();
    let whole = (Some(Cow::Borrowed(&*record.body)), 0);
    if !covered.reaches(record.offset) {
        return whole;
    }
    let is_live = |span: &ScannedSpan| {
        span.trace_id
            .is_some_and(|trace| !covered.contains(record.offset, trace))
    };
    match scan(&record.body, is_live) {
        Ok(found) if found.refused == found.spans => (None, found.spans),
        Ok(found) => (Some(Cow::Owned(found.reframe(&record.body))), found.refused),
        Err(_) => whole,
    }
}
