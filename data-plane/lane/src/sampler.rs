//! Samples traces between two logs: *arrivals*, where the client's acknowledgement is, and *spans*, which the lane follows.
//!
//! ```text
//! arrivals ──read──► Window ──decisions──► decisions ──then──► arrivals, read again ──kept spans──► spans
//! ```
//! Decisions are written down before anything is copied because of them, and each copy says which arrival it is of. So a
//! restart goes on behind the last copy and decides nothing twice (ADR 49). Spans that are sure to be kept are copied when they are first read (ADR 53),
//! and those of traces that wait longer than others in a third pass (ADR 68).
//! What is decided, and when, is [`takt_sampling`]'s.

mod allowance;
mod arriving;
mod checkpoints;
mod copy;
mod handle;
mod learned;
mod metrics;

use std::collections::VecDeque;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_follower::{View, ViewHandle};
use takt_journal::{Append, AppendError, Batch, Intake, Offset, ReadError, Record, Taken};
use takt_kit::{Backoff, Clock, Tasks};
use takt_meter::Meter;
use takt_model::TenantId;
use takt_recent::{SamplerProgress, SamplerReader};
use takt_sampling::{Copied, Resumed, Window};
use tokio::sync::watch;
use tokio::time::Instant;

use allowance::Allowances;
use arriving::Arriving;
use checkpoints::{Checkpoints, Recalled};
use copy::{Copier, Copies, Pass};
pub use handle::SamplerHandle;
pub use metrics::Metrics;

/// How much is read in one go.
const BATCH_BYTES: usize = 8 << 20;
/// How often time passes while nothing comes.
const TICK: Duration = Duration::from_millis(200);
/// How often the logs are told what they may forget.
const FORGET_EVERY: Duration = Duration::from_secs(2);
/// How often what policies have learned is saved, beside when the process stops.
const SAVE_EVERY: Duration = Duration::from_secs(300);
const RETRY_FIRST: Duration = Duration::from_millis(20);
const RETRY_MOST: Duration = Duration::from_secs(5);
/// So many dropped records are appended at once, and tried again so often while the journal is busy.
const APPENDED_AT_ONCE: usize = 100;
const BUSY_TRIES: usize = 10;

/// What a sampler works with.
#[derive(Debug)]
pub struct Parts {
    pub arrivals: Taken,
    pub decisions: Taken,
    /// Where what is kept goes, and how far it went before.
    pub spans: Taken,
    /// The same for what is dropped, which stays for a while.
    pub dropped: Taken,
    /// The file with what policies have learned; none for a log of another process.
    pub learned: Option<PathBuf>,
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    /// Counts what tenants send, if somebody wants to know.
    pub meter: Option<Meter>,
    /// How many samplers have a part of a tenant's traces, and so of its budgets.
    pub samplers: fn(&View, &TenantId) -> usize,
    pub metrics: Metrics,
}

/// One for each log of arrivals.
#[derive(Debug)]
pub struct Sampler {
    parts: Parts,
    window: Arc<Mutex<Window>>,
    /// One past the last arrival that was read, and how far what is kept is in the log of spans.
    read: watch::Sender<Offset>,
    copied: watch::Sender<Copied>,
    /// The arrivals between the two, and what each takes in the log, so that no more is read again than is needed.
    unsettled: VecDeque<(Offset, usize)>,
    forgotten: watch::Sender<Offset>,
    /// When it had last done all that could be done.
    turned: watch::Sender<Instant>,
    /// How far the arrivals were read, and so counted, when the meter last wrote that down.
    metered: Offset,
    allowances: Arc<Mutex<Allowances>>,
    checkpoints: Arc<Mutex<Checkpoints>>,
}

/// Why a sampler gave up.
#[derive(Debug, thiserror::Error)]
pub enum SampleError {
    #[error("the journal cannot be read")]
    Journal(#[from] ReadError),
    #[error("the sampler thread stopped unexpectedly")]
    Thread(#[from] tokio::task::JoinError),
}

impl Sampler {
    #[must_use]
    pub fn new(settings: takt_sampling::Settings, parts: Parts) -> (Self, SamplerHandle) {
        let arrivals = &parts.arrivals;
        let (source, end) = (arrivals.log.id(), *arrivals.log.watch().borrow());
        let copied = |to: &Taken, pass: Pass| to.cuts.copied(pass.origin(source));
        let from = copied(&parts.spans, Pass::Held).max(arrivals.cuts.mark());
        if let Some(meter) = &parts.meter {
            meter.follow(source, end);
        }
        let due = [&parts.spans, &parts.dropped].map(|to| copied(to, Pass::Due));
        let resumed = Resumed {
            ahead: copied(&parts.spans, Pass::Ahead).0,
            due: due[0].max(due[1]).0,
            end: end.0,
        };
        let learned = parts.learned.as_deref().map(learned::load);
        let window = Window::new(settings, learned.unwrap_or_default()).resuming(resumed);
        let sampler = Self {
            window: Arc::new(Mutex::new(window)),
            read: watch::Sender::new(from),
            copied: watch::Sender::new(Copied {
                due: from.0,
                held: from.0,
            }),
            unsettled: VecDeque::new(),
            forgotten: watch::Sender::new(from),
            turned: watch::Sender::new(Instant::now()),
            metered: from,
            allowances: Arc::default(),
            checkpoints: Arc::new(Mutex::new(Checkpoints::new(
                parts.decisions.intake.max_record_bytes(),
            ))),
            parts,
        };
        let progress = SamplerProgress {
            read: sampler.read.subscribe(),
            copied: sampler.copied.subscribe(),
            idle_at: sampler.turned.subscribe(),
        };
        let Taken { log, intake, .. } = sampler.parts.arrivals.clone();
        let handle = SamplerHandle {
            reader: SamplerReader::new(Arc::clone(&log), Arc::clone(&sampler.window), progress),
            log,
            intake,
            forgotten: sampler.forgotten.subscribe(),
            window: Arc::clone(&sampler.window),
        };
        (sampler, handle)
    }

    /// Samples until stopped. What is not decided then stays in the log of arrivals, for the next start.
    ///
    /// # Errors
    /// When a log cannot be read: what was acknowledged could then not be found, and going on would hide that.
    pub async fn run(mut self, tasks: Tasks) -> Result<(), SampleError> {
        self.recall().await?;
        let mut end = self.parts.arrivals.log.watch();
        let mut stopped = std::pin::pin!(tasks.stopped());
        let mut forget_at = Instant::now() + FORGET_EVERY;
        let mut save_at = Instant::now() + SAVE_EVERY;
        while !tasks.is_stopped() {
            let (read, mut ahead) = (*self.read.borrow(), Vec::new());
            if *end.borrow_and_update() > read {
                ahead = self.read_on().await?;
            } else {
                tokio::select! {
                    () = &mut stopped => break,
                    _ = end.changed() => {}
                    () = tokio::time::sleep(TICK) => {}
                }
                if *end.borrow() <= read {
                    self.window.lock().pass(self.parts.clock.now());
                }
            }
            if !self.write_decisions(&tasks).await? {
                // Policies have learned from traces that the next run decides anew.
                return Ok(());
            }
            if !append(&*self.parts.spans.intake, ahead, &tasks).await || !self.copy(&tasks).await?
            {
                break;
            }
            self.turned.send_replace(Instant::now());
            self.parts.metrics.observe(&mut self.window.lock());
            if forget_at <= Instant::now() {
                let view = self.parts.view.load();
                let samples = |tenant: &TenantId| view.sampling.of(tenant).is_some();
                self.window.lock().release_unless(samples);
                self.forget().await;
                forget_at = Instant::now() + FORGET_EVERY;
            }
            if save_at <= Instant::now() {
                self.save().await;
                save_at = Instant::now() + SAVE_EVERY;
            }
        }
        self.save().await;
        self.write(&tasks, |all, window| all.last(window.learned()))
            .await?;
        let copied = Offset(self.copied.borrow().held);
        if copied > *self.forgotten.borrow()
            && let Err(error) = self.parts.arrivals.log.forget(copied).await
        {
            tracing::debug!(%error, "cannot truncate the sampler's journal; after a restart, the sampler reads some records that it has already processed");
        }
        Ok(())
    }

    async fn save(&self) {
        let Some(path) = self.parts.learned.clone() else {
            return;
        };
        let (window, view) = (Arc::clone(&self.window), self.parts.view.load());
        if let Err(error) = takt_kit::blocking(move || learned::save(&path, &window, &view)).await {
            tracing::warn!(%error, "cannot save the learned state of sampling policies; after a restart, the policies would have to learn the traffic patterns again");
        }
    }

    /// Remembers what earlier runs decided and learned, here or elsewhere.
    async fn recall(&mut self) -> Result<(), SampleError> {
        let Taken { log, cuts, .. } = &self.parts.decisions;
        let (mut next, end, mut recalled) =
            (cuts.mark(), *log.watch().borrow(), Recalled::default());
        while next < end {
            let batch = log.read(next, BATCH_BYTES).await?;
            let window = Arc::clone(&self.window);
            next = batch.next;
            recalled = takt_kit::spawn_blocking(move || {
                let mut window = window.lock();
                for record in batch.records {
                    let (decisions, checkpoint) = takt_sampling::decode(&record.body);
                    window.forget(record.received, record.offset.0);
                    window.recall(&record.tenant, &decisions);
                    recalled.note(&record.tenant, checkpoint);
                }
                if next >= end {
                    recalled.restore(window.learned());
                }
                recalled
            })
            .await?;
        }
        Ok(())
    }

    /// Takes in the next arrivals. Returns what goes ahead of them, once the decisions are written down.
    async fn read_on(&mut self) -> Result<Vec<Append>, SampleError> {
        let log = &self.parts.arrivals.log;
        let from = *self.read.borrow();
        let Batch { records, next } = log.read(from, BATCH_BYTES).await?;
        let size = |record: &Record| (record.offset, record.size());
        self.unsettled.extend(records.iter().map(size));
        let arriving = Arriving {
            allowances: Arc::clone(&self.allowances),
            window: Arc::clone(&self.window),
            view: self.parts.view.clone(),
            meter: self.parts.meter.clone().map(|meter| (log.id(), meter)),
            metrics: self.parts.metrics.clone(),
            samplers: self.parts.samplers,
            max_record_bytes: self.parts.arrivals.intake.max_record_bytes(),
        };
        let copier = self.copier(Pass::Ahead);
        let ahead = takt_kit::spawn_blocking(move || copier.ahead(&arriving.take(records))).await?;
        self.read.send_replace(next);
        Ok(ahead)
    }

    fn copier(&self, pass: Pass) -> Copier {
        let origin = pass.origin(self.parts.arrivals.log.id());
        Copier {
            window: Arc::clone(&self.window),
            metrics: self.parts.metrics.clone(),
            view: self.parts.view.load(),
            pass,
            origin,
            kept_from: self.parts.spans.cuts.copied(origin),
            dropped_from: self.parts.dropped.cuts.copied(origin),
            now: self.parts.clock.now(),
        }
    }

    /// Writes down what was decided, with what was learned from it. False when the process stops before that.
    async fn write_decisions(&self, tasks: &Tasks) -> Result<bool, SampleError> {
        let made = self.window.lock().take_made();
        if made.is_empty() {
            return Ok(true);
        }
        self.write(tasks, |all, window| all.with(made, window.learned()))
            .await
    }

    async fn write(
        &self,
        tasks: &Tasks,
        bodies: impl FnOnce(&mut Checkpoints, &mut Window) -> Vec<(TenantId, Vec<u8>)> + Send + 'static,
    ) -> Result<bool, SampleError> {
        let (checkpoints, window) = (Arc::clone(&self.checkpoints), Arc::clone(&self.window));
        let bodies = move || bodies(&mut checkpoints.lock(), &mut window.lock());
        let (bodies, now) = (
            takt_kit::spawn_blocking(bodies).await?,
            self.parts.clock.now(),
        );
        let records = bodies
            .into_iter()
            .map(|(tenant, body)| Append::of(&tenant, now, body.into()));
        Ok(append(&*self.parts.decisions.intake, records.collect(), tasks).await)
    }

    /// Copies what is kept of the arrivals that are settled, and of traces that were held. False when the process stops before that.
    async fn copy(&mut self, tasks: &Tasks) -> Result<bool, SampleError> {
        let (settled, released, held_until) = {
            let window = self.window.lock();
            let (settled, released) = (window.settled(), window.released());
            (
                settled.unwrap_or(0),
                released.unwrap_or(0),
                window.held_until(),
            )
        };
        loop {
            let Copied { mut due, mut held } = *self.copied.borrow();
            let (pass, cursor, to) = match released.min(held_until) {
                _ if due < settled => (Pass::Due, &mut due, settled),
                to if held < to => (Pass::Held, &mut held, to),
                _ => break,
            };
            match self
                .copy_some(pass, Offset(*cursor)..Offset(to), tasks)
                .await?
            {
                Some(next) => *cursor = next.0,
                None => return Ok(false),
            }
            self.copied.send_replace(Copied { due, held });
        }
        // Where no trace was held, nothing is read a third time.
        let held = self.copied.borrow().held.max(released);
        self.copied.send_modify(|copied| copied.held = held);
        let done = self.unsettled.partition_point(|(at, _)| at.0 < held);
        self.unsettled.drain(..done);
        Ok(true)
    }

    /// Copies the first of some records, and says where to go on; none when the process stops before that.
    async fn copy_some(
        &mut self,
        pass: Pass,
        wanted: Range<Offset>,
        tasks: &Tasks,
    ) -> Result<Option<Offset>, SampleError> {
        let (first, mut bytes) = (self.unsettled.partition_point(|it| it.0 < wanted.start), 0);
        for (offset, size) in self.unsettled.range(first..) {
            if *offset >= wanted.end || bytes >= BATCH_BYTES {
                break;
            }
            bytes += size;
        }
        let log = Arc::clone(&self.parts.arrivals.log);
        let Batch { mut records, next } = log.read(wanted.start, bytes).await?;
        let next = next.min(wanted.end);
        records.retain(|record| record.offset < next);
        let copier = self.copier(pass);
        let copies = takt_kit::spawn_blocking(move || copier.settled(&records));
        let Copies { kept, dropped } = copies.await?;
        // The next start may read nothing again that is copied. Reading is ahead by the wait for a decision, so this is seldom.
        if let Some(meter) = self.parts.meter.as_ref().filter(|_| next > self.metered) {
            self.metered = *self.read.borrow();
            meter.write_down().await;
        }
        self.keep_dropped(dropped).await;
        let is_copied = append(&*self.parts.spans.intake, kept, tasks).await;
        Ok(is_copied.then_some(next))
    }

    /// What is dropped holds up nothing: where there is no room for it, it is gone.
    async fn keep_dropped(&self, records: Vec<Append>) {
        // A bucket takes a few requests a second.
        let is_shared = self.parts.dropped.log.is_shared();
        let at_once = if is_shared {
            usize::MAX
        } else {
            APPENDED_AT_ONCE
        };
        for records in records.chunks(at_once) {
            let intake = &self.parts.dropped.intake;
            let mut appended = intake.append_all(records.to_vec()).await;
            for _ in 0..BUSY_TRIES {
                if appended != Err(AppendError::Busy) {
                    break;
                }
                tokio::time::sleep(RETRY_FIRST).await;
                appended = intake.append_all(records.to_vec()).await;
            }
            if let Err(error) = appended {
                self.parts.metrics.gone(records.len());
                tracing::debug!(%error, "cannot store dropped spans; they cannot be restored later");
            }
        }
    }

    /// Lets the logs forget what is of no use any more. When that fails, the next turn tries again.
    async fn forget(&mut self) {
        let (arrivals, decisions) = (&self.parts.arrivals.log, &self.parts.decisions.log);
        let copied = Offset(self.copied.borrow().held);
        if copied <= *self.forgotten.borrow() {
            return;
        }
        let next = *decisions.watch().borrow();
        let of_no_use = self.window.lock().forget(self.parts.clock.now(), next.0);
        let mut forgotten = arrivals.forget(copied).await;
        // The next start reads arrivals from their mark on, and needs their decisions.
        if let Some(before) = of_no_use.filter(|_| forgotten.is_ok()) {
            forgotten = decisions.forget(Offset(before)).await;
        }
        match forgotten {
            Ok(()) => self.forgotten.send_modify(|forgotten| *forgotten = copied),
            Err(error) => {
                tracing::warn!(%error, "cannot truncate the sampler's journal; it keeps records that are already sampled")
            }
        }
    }
}

/// Appends until it is done, or the process stops.
async fn append(intake: &dyn Intake, records: Vec<Append>, tasks: &Tasks) -> bool {
    let mut backoff = Backoff::new(RETRY_FIRST, RETRY_MOST);
    while !records.is_empty()
        && let Err(error) = intake.append_all(records.clone()).await
    {
        let pause = backoff.delay();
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
