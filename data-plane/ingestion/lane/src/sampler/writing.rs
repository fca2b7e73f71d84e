//! The sampler's later stages: they save the decisions, copy the decided spans, write the copies
//! and truncate the journals. Each stage has at most one write per journal in flight, so every
//! journal receives its records in order.

use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use takt_journal::{AppendError, Appender, LogBatch, NewRecord, Offset};
use takt_kit::ids::random_seed;
use takt_kit::{Backoff, Tasks};
use takt_sampling::SpanCopyOffsets;

use super::copy::{KeptAndDroppedRecords, SpanCopyPass};
use super::round::{Copies, Handoff, Round, RoundProgress};
use super::{BATCH_BYTES, CompletedOffsets, Sampler, SamplerError, TRUNCATE_EVERY};

/// Copying pauses while copies of this size wait for the next write.
const MAX_WAITING_COPY_BYTES: usize = 16 << 20;
const RETRY_FIRST: Duration = Duration::from_millis(20);
const RETRY_MAX: Duration = Duration::from_secs(5);
/// Maximum number of records in one append of dropped spans to a local journal.
const DROPPED_BATCH_RECORDS: usize = 100;
const BUSY_RETRIES: usize = 10;

impl Sampler {
    /// Writes the decisions of `rounds` to their journal, and then hands the rounds to `saved`.
    /// Returns false if `tasks` stop before all decisions are written.
    pub(super) async fn save_decisions(
        &self,
        rounds: &Handoff<Round>,
        saved: &Handoff<Round>,
        tasks: &Tasks,
    ) -> bool {
        let mut is_saved = true;
        while let Some(mut round) = rounds.take().await {
            let decisions = std::mem::take(&mut round.decisions);
            is_saved = append_with_retries(&*self.deps.decisions.appender, decisions, tasks).await;
            if !is_saved {
                break;
            }
            let counts = std::mem::take(&mut round.counts);
            self.window.lock().counts_mut().commit(counts, random_seed);
            self.saved_rounds.send_replace(round.number);
            saved.put(round);
        }
        saved.close();
        is_saved
    }

    /// Copies the spans that the `saved` rounds have decided, until `tasks` stop.
    pub(super) async fn copy_rounds(
        &self,
        saved: &Handoff<Round>,
        copies: &Handoff<Copies>,
        tasks: &Tasks,
    ) -> Result<(), SamplerError> {
        let copying = async {
            let mut cursor = *self.copied.borrow();
            while let Some(round) = saved.take().await {
                cursor = self.copy_round(round, cursor, copies).await?;
            }
            Ok(())
        };
        // The next start copies the rest.
        let result = tokio::select! {
            biased;
            () = tasks.stopped() => Ok(()),
            result = copying => result,
        };
        copies.close();
        result
    }

    /// Copies a round's spans in all three passes, from `cursor` on. Returns the new cursor.
    ///
    /// The window may already have later decisions that are not durable. They do not change these
    /// copies: they concern later records, or held traces, which the `Due` pass skips either way.
    async fn copy_round(
        &self,
        round: Round,
        mut cursor: SpanCopyOffsets,
        copies: &Handoff<Copies>,
    ) -> Result<SpanCopyOffsets, SamplerError> {
        let is_full = |waiting: &Copies| waiting.bytes() >= MAX_WAITING_COPY_BYTES;
        for ahead in round.ahead {
            copies.wait_for_capacity(is_full).await;
            copies.put(Copies {
                ahead,
                ..Copies::empty(cursor)
            });
        }

        let held_end = round.decided.held.min(round.held_until);
        loop {
            let (pass, next, end) = if cursor.due < round.decided.due {
                (SpanCopyPass::Due, &mut cursor.due, round.decided.due)
            } else if cursor.held < held_end {
                (SpanCopyPass::Held, &mut cursor.held, held_end)
            } else {
                break;
            };
            copies.wait_for_capacity(is_full).await;
            let (batch, after) = self.copy_batch(pass, Offset(*next)..Offset(end)).await?;
            *next = after.0;
            copies.put(Copies {
                kept: batch.kept,
                dropped: batch.dropped,
                has_held_spans: pass == SpanCopyPass::Held,
                ..Copies::empty(cursor)
            });
        }

        // Records without a trace that waited for its root need no third pass.
        cursor.held = cursor.held.max(round.decided.held);
        copies.put(Copies {
            completes: Some(round.progress),
            ..Copies::empty(cursor)
        });
        Ok(cursor)
    }

    /// Copies the spans that belong to `pass` from the first batch of arrival records in `range`.
    /// Also returns the offset after the batch.
    async fn copy_batch(
        &self,
        pass: SpanCopyPass,
        range: Range<Offset>,
    ) -> Result<(KeptAndDroppedRecords, Offset), SamplerError> {
        let bytes = self.backlog.lock().batch_size(&range, BATCH_BYTES);
        let LogBatch { mut records, next } =
            self.deps.arrivals.log.read(range.start, bytes).await?;
        let next = next.min(range.end);
        records.retain(|record| record.offset < next);
        let copier = self.new_span_copier(pass);
        let repeats = self.repeats.clone();
        let copies = takt_kit::spawn_blocking(move || {
            repeats.remove_from(&mut records);
            copier.copy_decided_spans(&records)
        });
        Ok((copies.await?, next))
    }

    /// Writes `copies` to the journals of kept and dropped spans, and publishes the progress.
    pub(super) async fn write_copies(&self, copies: &Handoff<Copies>, tasks: &Tasks) {
        while let Some(mut batch) = copies.take().await {
            // A late span of a restored trace goes to both journals. If a restore found it only
            // among the dropped spans, it would store the span a second time.
            if batch.may_keep_and_drop_a_span() {
                let ahead = std::mem::take(&mut batch.ahead);
                if !self.store_kept_spans(ahead, tasks).await {
                    return;
                }
            }

            let mut kept = batch.ahead;
            kept.extend(batch.kept);
            let store_dropped = self.store_dropped_spans(batch.dropped);
            let store_kept = self.store_kept_spans(kept, tasks);
            let is_written = if batch.has_held_spans {
                // A restart skips the arrivals before these copies, so finish those first.
                let save_usage = self.save_usage_before(Offset(batch.copied.held));
                futures::join!(store_dropped, save_usage);
                store_kept.await
            } else {
                futures::join!(store_dropped, store_kept).1
            };
            if !is_written {
                return;
            }

            self.copied.send_replace(batch.copied);
            self.repeats.forget_before(Offset(batch.copied.held));
            self.admission.record_copied(Offset(batch.copied.due));
            self.update_backlog(|backlog| backlog.record_copied(batch.copied));
            if let Some(round) = batch.completes {
                self.complete_round(round, batch.copied);
            }
        }
    }

    fn complete_round(&self, round: RoundProgress, copied: SpanCopyOffsets) {
        self.round_memory.add_permits(round.reserved_bytes);
        self.expired_decisions
            .store(round.expired_decisions.0, Ordering::SeqCst);
        self.admission.record_completed_round(round.read_until);
        self.update_backlog(|backlog| backlog.record_completed_round(round.read_until));
        self.deps
            .metrics
            .update_from_window(&mut self.window.lock());
        self.completed.send_replace(CompletedOffsets {
            read: round.read,
            decided: Offset(copied.held),
        });
    }

    /// Appends kept spans in order. Returns false if `tasks` stop first.
    async fn store_kept_spans(&self, records: Vec<NewRecord>, tasks: &Tasks) -> bool {
        let appender = &*self.deps.spans.appender;
        for batch in split_by_size(records, appender.preferred_batch_bytes()) {
            if !append_with_retries(appender, batch, tasks).await {
                return false;
            }
        }
        true
    }

    /// Appends the spans that sampling has dropped to the journal for dropped spans. Discards the spans if that journal
    /// rejects them, because storing them must not block sampling.
    async fn store_dropped_spans(&self, records: Vec<NewRecord>) {
        // A bucket journal writes only a few entries per second, so use one append.
        let is_shared = self.deps.dropped.log.may_have_stale_owner();
        let batch_records = if is_shared {
            usize::MAX
        } else {
            DROPPED_BATCH_RECORDS
        };
        for records in records.chunks(batch_records) {
            let intake = &self.deps.dropped.appender;
            let mut appended = intake.append_all(records.to_vec()).await;
            for _ in 0..BUSY_RETRIES {
                if appended != Err(AppendError::Busy) {
                    break;
                }
                tokio::time::sleep(RETRY_FIRST).await;
                appended = intake.append_all(records.to_vec()).await;
            }
            if let Err(error) = appended {
                self.deps
                    .metrics
                    .count_unstored_dropped_records(records.len());
                tracing::debug!(%error, "cannot store dropped spans; they cannot be restored later");
            }
        }
    }

    /// Saves the usage of the arrivals before `offset`, so that a restart may skip them. This is
    /// rarely needed, because reading is ahead of copying by the decision wait.
    async fn save_usage_before(&self, offset: Offset) {
        if let Some(meter) = &self.deps.meter
            && offset.0 > self.metered.load(Ordering::SeqCst)
        {
            let read = *self.read.borrow();
            meter.save_or_warn().await;
            self.metered.fetch_max(read.0, Ordering::SeqCst);
        }
    }

    /// Truncates the journals of arrivals and decisions periodically, until `tasks` stop.
    pub(super) async fn truncate_journals(&self, tasks: &Tasks) {
        let mut decisions_truncated_to = Offset(0);
        let stopped = || tokio::time::timeout(TRUNCATE_EVERY, tasks.stopped());
        while stopped().await.is_err() {
            let expired = Offset(self.expired_decisions.load(Ordering::SeqCst));
            let mut result = self.truncate_arrivals().await;
            // A restart replays the arrivals from their low watermark, and needs their decisions.
            if result.is_ok() && expired > decisions_truncated_to {
                result = self.deps.decisions.log.truncate(expired).await;
            }
            match result {
                Ok(()) => decisions_truncated_to = expired,
                Err(error) => {
                    tracing::warn!(%error, "cannot truncate the sampler's journal; it keeps records that are already sampled");
                }
            }
        }
    }

    /// Lets the journal of arrivals discard the records that all passes have copied.
    pub(super) async fn truncate_arrivals(&self) -> Result<(), AppendError> {
        let copied = Offset(self.copied.borrow().held);
        if self.owns_arrivals && copied > *self.truncated_to.borrow() {
            self.save_usage_before(copied).await;
            self.deps.arrivals.log.truncate(copied).await?;
            self.truncated_to.send_replace(copied);
        }
        Ok(())
    }
}

/// Divides records into batches of at most `max_bytes`. A larger record has a batch of its own.
fn split_by_size(records: Vec<NewRecord>, max_bytes: usize) -> Vec<Vec<NewRecord>> {
    let mut batches: Vec<Vec<NewRecord>> = Vec::new();
    let mut bytes = 0;
    for record in records {
        bytes += record.body.len();
        if let Some(batch) = batches.last_mut().filter(|_| bytes <= max_bytes) {
            batch.push(record);
        } else {
            bytes = record.body.len();
            batches.push(vec![record]);
        }
    }
    batches
}

/// Retries an append until it succeeds. Returns false if the process stops first.
pub(super) async fn append_with_retries(
    intake: &dyn Appender,
    records: Vec<NewRecord>,
    tasks: &Tasks,
) -> bool {
    let mut backoff = Backoff::new(RETRY_FIRST, RETRY_MAX);
    while !records.is_empty()
        && let Err(error) = intake.append_all(records.clone()).await
    {
        let pause = backoff.next_delay();
        if error != AppendError::Busy {
            tracing::warn!(%error, retry_in = ?pause, "the sampler cannot write to the journal; retrying, and new spans wait until it succeeds");
        }
        tokio::select! {
            () = tasks.stopped() => return false,
            () = tokio::time::sleep(pause) => {}
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use takt_model::{TenantId, UnixNano};

    use super::*;

    #[test]
    fn batches_keep_their_order_and_stay_within_the_size_limit() {
        let tenant = TenantId::for_single_tenant_mode();
        let record = |size: usize| NewRecord::new(&tenant, UnixNano::MIN, vec![0; size].into());

        let batches = split_by_size([4, 6, 1, 30, 2, 3].map(record).into(), 10);

        let sizes = |batch: &Vec<NewRecord>| Vec::from_iter(batch.iter().map(|it| it.body.len()));
        let sizes = Vec::from_iter(batches.iter().map(sizes));
        assert_eq!(sizes, [&[4, 6][..], &[1], &[30], &[2, 3]]);
    }
}
