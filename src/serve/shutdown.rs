//! Graceful shutdown: the order in which components stop, within one overall time limit.

use std::time::Duration;

use anyhow::{Result, bail};
use futures::future::select_all;
use takt_kit::Tasks;
use tokio::time::Instant;

use crate::signals::ShutdownSignals;

/// Groups of tasks, in shutdown order: receivers, sampler, block builder, live store, API, cluster membership and
/// control plane.
#[derive(Debug, Default)]
pub(super) struct ShutdownStages {
    pub(super) receive: Tasks,
    pub(super) pipeline: takt_lane::LaneStageTasks,
    pub(super) api: Tasks,
    pub(super) cluster: Tasks,
    pub(super) control: Tasks,
}

impl ShutdownStages {
    fn in_shutdown_order(&self) -> [(&'static str, &Tasks); 7] {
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

    /// Waits for a signal. Fails if a stage stops by itself first.
    pub(super) async fn wait_for_shutdown(&self, signals: &mut ShutdownSignals) -> Result<()> {
        let stages = self.in_shutdown_order();
        let stopped = select_all(stages.map(|(_, tasks)| Box::pin(tasks.stopped())));
        tokio::select! {
            () = signals.recv() => Ok(()),
            ((), at, _) = stopped => bail!("the `{}` component stopped unexpectedly; see the earlier errors in the log", stages[at].0),
        }
    }

    /// Stops the stages in order. Tasks that are still running after `budget` are logged and abandoned.
    pub(super) async fn drain(&self, budget: Duration) {
        let deadline = Instant::now() + budget;
        for (name, tasks) in self.in_shutdown_order() {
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

    /// Returns the name and tasks of each stage, for the status page.
    pub(super) fn named_task_groups(&self) -> Vec<(&'static str, Tasks)> {
        self.in_shutdown_order()
            .map(|(name, tasks)| (name, tasks.clone()))
            .into()
    }
}
