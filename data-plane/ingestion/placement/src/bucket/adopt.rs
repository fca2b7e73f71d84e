//! Takes over the journals of failed processes.
//!
//! ```text
//! no process serves the journal ─► acquire its lease ─► fence it ─► replay and serve ─► write blocks ─► bill ─► end it
//! ```
//!
//! If a step fails, the journal stays open and some process starts again from the first step.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use takt_journal::bucket::JournalName;
use takt_journal::{AppendError, OpenError};
use takt_kit::Tasks;
use takt_lane::JournalTopics;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::{BucketCluster, TICK};
use crate::LaneError;
use crate::lifecycle::{JournalWithTasks, LaneTasks, RETRY};

/// How long a journal must be unavailable to queries before this process tries to take the journal over.
const UNSERVED_FOR: Duration = Duration::from_secs(5);
/// How long this process waits after a failed takeover, so that another process can try.
const TAKEOVER_RETRY_DELAY: Duration = Duration::from_secs(10);

impl BucketCluster {
    /// Takes over journals that no process serves, until `tasks` stop. Then waits for the takeovers in progress.
    pub(super) async fn adopt_orphaned_journals(&self, tasks: &Tasks) {
        let (mut busy, mut adopting) = (BTreeSet::new(), FuturesUnordered::new());
        let own = self
            .lanes
            .own_lane()
            .and_then(|it| Some(it.epoch.clone()?.log));
        let (census, mut tick) = (&self.deps.registry, interval(TICK));
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                () = tasks.stopped() => break,
                Some(log) = adopting.next() => {
                    busy.remove(&log);
                    continue;
                }
                _ = tick.tick() => {}
            }
            let others = census.remote_journals();
            let unserved = others.iter().filter(|(_, silent)| *silent >= UNSERVED_FOR);
            let unserved = i64::try_from(unserved.count()).unwrap_or(0);
            self.deps.metrics.unanswered.set(unserved);
            for (log, silent) in others {
                // An earlier process of this node has certainly stopped, so its journal needs no lease.
                let is_from_earlier_run = own
                    .as_ref()
                    .is_some_and(|own| log.node == own.node && log.started_ms < own.started_ms)
                    && !census.was_ever_claimed(&log);
                let is_due = is_from_earlier_run
                    || silent >= UNSERVED_FOR
                        && self.deps.control.lease_holder(&log).is_none()
                        && !self.peers().has_slow_link();
                if is_due && busy.len() < self.settings.max_adopted && busy.insert(log.clone()) {
                    adopting.push(async move {
                        if is_from_earlier_run || self.leases.acquire(&log).await {
                            self.take_over(&log, tasks).await;
                        }
                        self.leases.unmark_desired(&log);
                        log
                    });
                }
            }
        }
        adopting.count().await;
    }

    /// Checks that this process serves its own journal and no other, and that a peer confirms now
    /// that it serves each of the other open journals.
    pub(crate) async fn check_journals_served(&self) -> Result<(), String> {
        let registry = &self.deps.registry;
        let began = Instant::now();
        registry.refresh_if_due().await;
        self.peers().check_all_peers().await;

        let since_began = began.elapsed();
        for (log, silent) in registry.remote_journals() {
            if silent > since_began || !registry.was_ever_claimed(&log) {
                // The journal may have ended since the last listing.
                registry.invalidate();
                return Err(format!("no process serves the journal `{log}`"));
            }
        }

        if self.lanes.own_lane().is_none() {
            return Err("this process has no journal yet".to_owned());
        }
        if registry.local_journals().len() > 1 {
            return Err("this process is still storing the spans of another journal".to_owned());
        }
        Ok(())
    }

    async fn take_over(&self, log: &JournalName, tasks: &Tasks) {
        tracing::info!(%log, "taking over the journal of another process");
        self.deps.metrics.lanes.inc();
        // Announce the takeover first, so that no other process starts the same one.
        self.claim_journal(log);
        self.deps.control.announce_journals(self.peers()).await;
        let replayed = self.recover_and_finalize(log, tasks).await;
        self.deps.metrics.lanes.dec();
        self.release_journal(log);
        let Err(why) = replayed else {
            self.deps.metrics.takeovers.inc();
            tracing::info!(%log, "stored the remaining spans of a journal taken over from another process, and closed the journal");
            return;
        };
        tracing::warn!(%log, %why, "cannot store the remaining spans of a journal taken over from another process; the journal stays open");
        // A failed lane would fail again here, and two processes must not keep fencing each other.
        let pause = match why {
            LaneError::Open(OpenError::Store(_)) | LaneError::Append(AppendError::Failed(_)) => {
                RETRY
            }
            _ => TAKEOVER_RETRY_DELAY,
        };
        let _elapsed = timeout(pause, tasks.stopped()).await;
    }

    async fn recover_and_finalize(&self, log: &JournalName, stop: &Tasks) -> Result<(), LaneError> {
        let (tasks, bucket) = (LaneTasks::default(), &self.deps.bucket);
        let held = bucket.take_over(log.clone(), self.node(), &tasks.journal);
        let topics = match JournalTopics::open(&held, &held).await {
            Err(OpenError::Ended) => return Ok(held.finalize().await?),
            topics => topics?,
        };
        let (own, lanes) = (&self.settings.lane, self.settings.max_adopted);
        let settings = takt_lane::Settings {
            kept: own.kept.with_memory_divided_by(lanes),
            dropped: own.dropped.with_memory_divided_by(lanes),
            learned_state_path: None,
            ..own.clone()
        };
        let parts = takt_lane::LaneDeps {
            metrics: self.deps.lane.metrics.builder_counters_only(),
            ..self.deps.lane.clone()
        };
        let life = JournalWithTasks {
            journal: held,
            tasks,
        };
        let journal = self.start_lane(life, topics, settings, &parts).await?;
        self.lanes.add(Arc::clone(&journal.lane));
        let finished = self.flush_and_finalize(&journal, stop).await;
        self.lanes.remove(&journal.lane);
        if finished.is_ok()
            && let Some(meter) = self.lanes.meter()
        {
            meter.absorb_unreported_usage(&journal.meter, parts.clock.now());
        }
        finished
    }
}
