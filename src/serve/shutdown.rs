//! The order in which the process stops, with one budget for all of it.

use std::time::Duration;

use anyhow::{Result, bail};
use futures::future::select_all;
use takt_kit::Tasks;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Instant;

/// What asks the process to stop. Heard from the start, so that a signal that comes early drains too.
pub(super) struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub(super) fn hear() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    pub(super) async fn heard(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}

/// Groups of tasks, in the order in which they stop: take no more in, sample no more, store what came in, stop
/// reading the journal, answer no more, leave the cluster, forget the control plane.
#[derive(Debug, Default)]
pub(super) struct Stages {
    pub(super) receive: Tasks,
    pub(super) pipeline: takt_lane::Stages,
    pub(super) api: Tasks,
    pub(super) cluster: Tasks,
    pub(super) control: Tasks,
}

impl Stages {
    fn in_order(&self) -> [(&'static str, &Tasks); 7] {
        [
            ("receivers", &self.receive),
            ("sampler", &self.pipeline.sample),
            ("block_builder", &self.pipeline.build),
            ("live_store", &self.pipeline.live),
            ("api", &self.api),
            ("cluster", &self.cluster),
            ("control", &self.control),
        ]
    }

    /// Waits for a signal, or for a stage that stopped by itself: that is a failure.
    pub(super) async fn until_asked_to_stop(&self, signals: &mut Signals) -> Result<()> {
        let stages = self.in_order();
        let stopped = select_all(stages.map(|(_, tasks)| Box::pin(tasks.stopped())));
        tokio::select! {
            () = signals.heard() => Ok(()),
            ((), at, _) = stopped => bail!("the `{}` component stopped unexpectedly; see the earlier errors in the log", stages[at].0),
        }
    }

    /// Stops one stage after the other. What is not done within the budget is named and left.
    pub(super) async fn drain(&self, budget: Duration) {
        let deadline = Instant::now() + budget;
        for (name, tasks) in self.in_order() {
            tracing::info!(stage = name, "stopping");
            tasks.stop();
            let late = tasks
                .drain(deadline.saturating_duration_since(Instant::now()))
                .await;
            if !late.is_empty() {
                tracing::warn!(stage = name, busy = ?late, "shutdown exceeded `server.drain_budget`; spans that are not yet in a block remain in the journal");
            }
        }
    }

    /// One line a stage: its name and state.
    pub(super) fn states(&self) -> Vec<(&'static str, Tasks)> {
        self.in_order()
            .map(|(name, tasks)| (name, tasks.clone()))
            .into()
    }
}
