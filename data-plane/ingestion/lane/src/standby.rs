//! A standby's lane, which serves queries from the snapshot of another process's journal (ADR 55).
//!
//! The lane has live stores and a sampler, but no block builder and no meter. It writes only to
//! the snapshot, so the process that later takes the journal over still stores and bills each span.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use takt_journal::OpenedLog;
use takt_kit::{Clock, Tasks};
use takt_live::LiveStore;
use takt_peers::JournalEpoch;
use takt_recent::LaneReader;
use tokio::sync::watch;

use crate::lane::new_live_store;
use crate::sampler::{Sampler, SamplerDeps, SamplerGroup, SamplerHandle};
use crate::{JournalTopics, LaneDeps, Metrics, QueryAdapter, Settings};

/// The stages of a standby in either kind of cluster, before they run.
pub(crate) struct StandbyStages {
    pub(crate) kept: LiveStore,
    pub(crate) dropped: LiveStore,
    pub(crate) sampler: Sampler,
    pub(crate) handle: SamplerHandle,
}

impl StandbyStages {
    pub(crate) fn new(
        topics: JournalTopics,
        samplers: SamplerGroup,
        settings: &Settings,
        deps: &LaneDeps,
    ) -> Self {
        // The exported metrics describe only the spans that this process stores.
        let metrics = Metrics::default();
        let live_store = |log: &OpenedLog, settings| {
            let live = new_live_store(log, settings, &metrics.kept, None, deps);
            live.start_from_checkpoints(&log.checkpoints);
            live
        };
        let kept = live_store(&topics.spans, settings.kept.live);
        let dropped = live_store(&topics.dropped, settings.dropped.live);

        let sampler_deps = SamplerDeps {
            arrivals: topics.arrivals,
            decisions: topics.decisions,
            spans: topics.spans,
            dropped: topics.dropped,
            learned: None,
            view: deps.view.clone(),
            clock: Arc::clone(&deps.clock),
            meter: None,
            samplers,
            metrics: metrics.sampler,
            warnings: metrics.sampling_warnings,
        };
        let (sampler, handle) = Sampler::new(settings.sampler, sampler_deps);
        Self {
            kept,
            dropped,
            sampler,
            handle,
        }
    }
}

/// The spans of a journal's snapshot that are not in blocks.
#[derive(Debug)]
pub struct StandbyLane {
    kept: LiveStore,
    dropped: LiveStore,
    /// Becomes true when the sampler has decided on all traces, and has copied their spans.
    has_sampled: watch::Receiver<bool>,
}

impl StandbyLane {
    /// Starts reading the `topics` of a snapshot in `tasks`. A failure stops `tasks`.
    #[must_use]
    pub fn start(
        topics: JournalTopics,
        settings: &Settings,
        deps: &LaneDeps,
        tasks: &Tasks,
    ) -> Self {
        let samplers = SamplerGroup::Processes(deps.shard_sizes.clone());
        let StandbyStages {
            kept,
            dropped,
            sampler,
            handle,
        } = StandbyStages::new(topics, samplers, settings, deps);
        for live in [&kept, &dropped] {
            spawn_stage(tasks, "standby_live_store", live.clone().run(tasks.clone()));
        }

        let sampling = Box::pin(sampler.run(tasks.clone()));
        let deciding = decide_all(handle, settings.sampler.wait, Arc::clone(&deps.clock));
        let (finish, has_sampled) = watch::channel(false);
        spawn_stage(tasks, "standby_sampler", async move {
            tokio::select! {
                biased;
                true = deciding => finish.send_modify(|it| *it = true),
                result = sampling => return result,
            }
            Ok(())
        });
        Self {
            kept,
            dropped,
            has_sampled,
        }
    }

    /// Waits until the live stores have the snapshot's spans. Waits for the spans that need a
    /// sampling decision only if `is_sampled`. Returns false if the lane fails or `max_wait` passes.
    pub async fn catch_up(&self, is_sampled: bool, max_wait: Duration) -> bool {
        let caught_up = async {
            if is_sampled {
                let mut has_sampled = self.has_sampled.clone();
                let has_sampled = has_sampled.wait_for(|it| *it).await.is_ok();
                if !has_sampled || !self.dropped.catch_up(max_wait).await {
                    return false;
                }
            }
            self.kept.catch_up(max_wait).await
        };
        tokio::time::timeout(max_wait, caught_up).await == Ok(true)
    }

    /// Sets the memory limit for the kept and the dropped spans together, and returns whether they
    /// fit. Either kind may use what the other leaves free.
    #[must_use]
    pub fn limit_memory(&self, max_bytes: usize) -> bool {
        let free_beside = |other: &LiveStore| max_bytes.saturating_sub(other.memory_bytes());
        self.kept.set_max_bytes(free_beside(&self.dropped));
        self.dropped.set_max_bytes(free_beside(&self.kept));
        !self.kept.is_over_memory_limit() && !self.dropped.is_over_memory_limit()
    }

    #[must_use]
    pub fn to_query_reader(&self, snapshot: JournalEpoch) -> LaneReader {
        LaneReader {
            kept: Some(Arc::new(QueryAdapter(self.kept.clone()))),
            dropped: Some(Arc::new(QueryAdapter(self.dropped.clone()))),
            sampler: None,
            epoch: Some(snapshot),
        }
    }
}

/// Runs a stage until `tasks` stop. A failure is normal here, because the journal's owner may
/// delete the entries that the stage is about to read.
fn spawn_stage<E: Display>(
    tasks: &Tasks,
    name: &'static str,
    stage: impl Future<Output = Result<(), E>> + Send + 'static,
) {
    let group = tasks.clone();
    tasks.spawn_until_stopped(name, async move {
        if let Err(error) = stage.await {
            tracing::info!(%error, "cannot read the snapshot of another process's journal");
            group.stop();
        }
    });
}

/// Makes a sampler decide on all traces without the usual `wait`, because a snapshot receives no
/// more spans. Returns true once the spans are copied, or false if the sampler stops first.
async fn decide_all(sampler: SamplerHandle, wait: Duration, clock: Arc<dyn Clock>) -> bool {
    let end = *sampler.log.watch_end().borrow();
    let mut progress = sampler.reader.progress().clone();
    sampler.window.lock().end_root_waits_before(end.0);
    if progress.read.wait_for(|read| *read >= end).await.is_err() {
        return false;
    }

    // The window advances at most a second per step. Twice the wait also covers records from a
    // clock that is ahead.
    let window = Arc::clone(&sampler.window);
    let now = clock.now();
    takt_kit::blocking(move || {
        let mut window = window.lock();
        for second in 1..=2 * (wait.as_secs() + 2) {
            window.advance_to(now.plus(Duration::from_secs(second)));
        }
    })
    .await;
    let copied = progress.copied.wait_for(|copied| copied.held >= end.0);
    copied.await.is_ok()
}
