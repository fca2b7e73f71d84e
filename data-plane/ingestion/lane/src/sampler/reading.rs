//! The sampler's first stage: reads the arrivals and decides on their traces, without waiting for
//! any write.

use std::sync::Arc;
use std::time::Duration;

use takt_journal::{NewRecord, Offset};
use takt_kit::Tasks;
use takt_model::TenantId;
use takt_sampling::SpanCopyOffsets;
use tokio::time::Instant;

use super::arriving::IncomingSpanDecoder;
use super::copy::SpanCopyPass;
use super::round::{Handoff, Round, RoundProgress, body_bytes};
use super::{BATCH_BYTES, MAX_ROUNDS_BYTES, Sampler, SamplerError, TRUNCATE_EVERY};

/// How often the sampler checks for traces whose decision is due while no spans arrive.
const TICK: Duration = Duration::from_millis(200);
/// How often the traffic statistics that sampling policies have learned are saved. They are also
/// saved at shutdown.
const SAVE_EVERY: Duration = Duration::from_secs(300);
/// The memory that a decision needs until its spans are copied, as a multiple of its encoded size.
const DECISION_MEMORY_FACTOR: usize = 4;
/// The memory that the backlog needs for each record until it is copied.
const RECORD_MEMORY_BYTES: usize = 48;

/// The state of the stage between its rounds.
struct ReadingState {
    rounds: u64,
    /// Where the journal ended at the time `goal_set_at`. Once the sampler gets there, it has read
    /// all arrivals up to that time.
    goal: Offset,
    goal_set_at: Instant,
    read_until: Instant,
    expired_decisions: Offset,
    /// How far the arrivals were copied when the sampler last tried to discard old decisions.
    copied_at_expiry: u64,
}

impl Sampler {
    /// Reads arrivals until `tasks` stop, and hands each round to `rounds`. Pauses while the
    /// unfinished rounds use all of their memory.
    pub(super) async fn read_arrivals(
        &self,
        rounds: &Handoff<Round>,
        tasks: &Tasks,
    ) -> Result<(), SamplerError> {
        let mut end = self.deps.arrivals.log.watch_end();
        let mut state = ReadingState {
            rounds: 0,
            goal: *end.borrow(),
            goal_set_at: self.started_at,
            read_until: self.started_at,
            expired_decisions: Offset(0),
            copied_at_expiry: self.copied.borrow().held,
        };
        let mut maintain_at = Instant::now() + TRUNCATE_EVERY;
        let mut save_at = Instant::now() + SAVE_EVERY;
        while !tasks.is_stopped() {
            let read = *self.read.borrow();
            let mut ahead = Vec::new();
            let mut records = 0;
            if *end.borrow_and_update() > read {
                (records, ahead) = self.read_incoming_spans().await?;
            } else {
                let ago = self.deps.arrivals.log.lag();
                self.backlog.lock().record_empty_journal(ago);
                tokio::select! {
                    () = tasks.stopped() => break,
                    _ = end.changed() => {}
                    () = tokio::time::sleep(TICK) => {}
                }
                if *end.borrow() > read {
                    continue;
                }
                self.window.lock().advance_to(self.deps.clock.now());
            }
            if maintain_at <= Instant::now() {
                self.maintain_window(&mut state);
                maintain_at = Instant::now() + TRUNCATE_EVERY;
            }

            let round = self.finish_round(&mut state, records, ahead).await?;
            self.submit_round(round, rounds, tasks).await;

            if save_at <= Instant::now() {
                // The statistics must not include traces that a restart would decide again.
                let mut saved = self.saved_rounds.subscribe();
                let is_saved = async { saved.wait_for(|it| *it >= state.rounds).await.is_ok() };
                tokio::select! {
                    () = tasks.stopped() => break,
                    _ = is_saved => {}
                }
                self.save_traffic_stats().await;
                save_at = Instant::now() + SAVE_EVERY;
            }
        }
        rounds.close();
        Ok(())
    }

    /// Reads the next batch from the journal of arrivals, and adds it to the traces that await a
    /// decision. Returns the number of records, and copies of the spans that are already certain to
    /// be kept.
    async fn read_incoming_spans(&self) -> Result<(usize, Vec<NewRecord>), SamplerError> {
        let log = &self.deps.arrivals.log;
        let from = *self.read.borrow();
        let batch = log.read(from, BATCH_BYTES).await?;
        let (records, next) = (batch.records.len(), batch.next);
        self.update_backlog(|backlog| backlog.record_read(&batch, self.deps.clock.now()));

        let decoder = IncomingSpanDecoder {
            allowances: Arc::clone(&self.allowances),
            window: Arc::clone(&self.window),
            view: self.deps.view.clone(),
            meter: self.deps.meter.clone().map(|meter| (log.id(), meter)),
            repeats: self.repeats.clone(),
            metrics: self.deps.metrics.clone(),
            samplers: self.deps.samplers.clone(),
            max_record_bytes: self.deps.arrivals.appender.max_record_bytes(),
        };
        let copier = self.new_span_copier(SpanCopyPass::Ahead);
        let ahead = takt_kit::spawn_blocking(move || {
            copier.copy_early_kept_spans(&decoder.decode_into_window(batch.records))
        })
        .await?;
        self.read.send_replace(next);
        Ok((records, ahead))
    }

    /// Reports the window's issues, and discards the state that it no longer needs.
    fn maintain_window(&self, state: &mut ReadingState) {
        let view = self.deps.view.load();
        let samples = |tenant: &TenantId| view.sampling.tail_policies(tenant).is_some();
        self.window.lock().clear_obsolete_root_waits(samples);
        let now = self.deps.clock.now();
        for (tenant, stats) in &mut *self.window.lock().traffic_stats_mut() {
            stats.expire_names(now, view.limits(tenant).block_retention);
        }
        let detected = self.window.lock().take_issues();
        self.deps.warnings.update(detected, Instant::now());

        let copied = self.copied.borrow().held;
        let next = *self.deps.decisions.log.watch_end().borrow();
        let mut window = self.window.lock();
        if copied > state.copied_at_expiry && !window.needs_older_decisions(copied) {
            state.copied_at_expiry = copied;
            if let Some(before) = window.rotate_decision_cache(self.deps.clock.now(), next.0) {
                state.expired_decisions = Offset(before);
            }
        }
    }

    /// Collects what the window has decided since the last round. `records` is the number of
    /// records that the round has read, and `ahead` has the copies of their early kept spans.
    async fn finish_round(
        &self,
        state: &mut ReadingState,
        records: usize,
        ahead: Vec<NewRecord>,
    ) -> Result<Round, SamplerError> {
        let read = *self.read.borrow();
        if read >= state.goal {
            state.read_until = state.goal_set_at;
            state.goal_set_at = Instant::now();
            state.goal = *self.deps.arrivals.log.watch_end().borrow();
        }
        state.rounds += 1;

        let mut memory = body_bytes(&ahead) + RECORD_MEMORY_BYTES * records;
        // One lock, so that the offsets do not cover a decision that the round lacks.
        let (made, mut round) = {
            let mut window = self.window.lock();
            let round = Round {
                number: state.rounds,
                decisions: Vec::new(),
                counts: window.counts_mut().take_pending(),
                ahead: Vec::from_iter((!ahead.is_empty()).then_some(ahead)),
                decided: SpanCopyOffsets {
                    due: window.due_records_end_offset().unwrap_or(0),
                    held: window.fully_decided_offset().unwrap_or(0),
                },
                held_until: window.skipped_spans_end_offset(),
                progress: RoundProgress {
                    read,
                    read_until: state.read_until,
                    expired_decisions: state.expired_decisions,
                    reserved_bytes: 0,
                },
            };
            (window.take_new_decisions(), round)
        };

        if !made.is_empty() {
            round.decisions = self
                .encode_decision_records(|encoder, stats| encoder.encode_decisions(made, stats))
                .await?;
            memory += DECISION_MEMORY_FACTOR * body_bytes(&round.decisions);
        }
        round.progress.reserved_bytes = memory.min(MAX_ROUNDS_BYTES);
        Ok(round)
    }

    /// Reserves a round's memory and hands the round over. A stopping sampler does not wait for
    /// memory, because it must still save the round's decisions.
    async fn submit_round(&self, round: Round, rounds: &Handoff<Round>, tasks: &Tasks) {
        let bytes = u32::try_from(round.progress.reserved_bytes).unwrap_or(u32::MAX);
        tokio::select! {
            () = tasks.stopped() => {}
            Ok(reserved) = self.round_memory.acquire_many(bytes) => reserved.forget(),
        }
        rounds.put(round);
    }
}
