//! Graceful shutdown: the order in which components stop, within one overall time limit.

use std::time::Duration;

use anyhow::{Result, bail};
use futures::future::select_all;
use takt_kit::Tasks;
use tokio::time::{Instant, sleep};

use super::edge::Readiness;
use crate::config::{ProcessRole, Settings};
use crate::signals::ShutdownSignals;

/// The default of `server.shutdown_delay` for a process behind a load balancer.
const LOAD_BALANCER_DELAY: Duration = Duration::from_secs(3);

/// Waits while load balancers notice that the process is not ready. If it closed its connections at
/// once, a request that was just being sent on one of them would fail.
async fn wait_for_load_balancers(settings: &Settings, signals: &mut ShutdownSignals) {
    let has_clients = settings.target.has(ProcessRole::Distributor)
        || settings.target.has(ProcessRole::QueryFrontend);
    let is_balanced = has_clients && settings.cluster.is_some();
    let default = is_balanced.then_some(LOAD_BALANCER_DELAY);
    let delay = settings.server.shutdown_delay.or(default);
    let Some(delay) = delay.filter(|it| !it.is_zero()) else {
        return;
    };

    tracing::info!(
        ?delay,
        "not ready; serving until `server.shutdown_delay` is over"
    );
    tokio::select! {
        () = sleep(delay) => {}
        () = signals.recv() => {}
    }
}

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

    /// Waits for a signal or the failure of a stage, takes the process out of service, and stops
    /// all stages. Returns that failure.
    pub(super) async fn run_until_drained(
        &self,
        ready: &Readiness,
        settings: &Settings,
        signals: &mut ShutdownSignals,
    ) -> Result<()> {
        let outcome = self.wait_for_shutdown(signals).await;
        ready.mark_stopping();
        if outcome.is_ok() {
            wait_for_load_balancers(settings, signals).await;
        }

        ready.leave_cluster();
        self.drain(settings.server.drain_budget).await;
        outcome
    }

    /// Waits for a signal. Fails if a stage stops by itself first.
    async fn wait_for_shutdown(&self, signals: &mut ShutdownSignals) -> Result<()> {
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
