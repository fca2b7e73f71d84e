//! The life cycle of a lane whose journal another process can take over.
//!
//! ```text
//! fence the previous owner ─► start the lane ─► serve ─► drain: stop sampling, write blocks, report usage
//!                                                 │         │
//!                                                 └────┬────┘
//!                                      fenced by the next owner, or a task fails
//! ```
//!
//! A lane that is interrupted loses nothing: the next owner replays the journal from its last checkpoint.

use std::time::Duration;

use futures::future::select_all;
use takt_journal::bucket::{MissedCheckpoints, OwnedJournal, SnapshotError};
use takt_journal::{AppendError, OpenError};
use takt_kit::Tasks;
use takt_lane::{LaneContext, LaneStageTasks};
use takt_meter::Meter;
use takt_peers::JournalEpoch;
use tokio::time::timeout;

use crate::ControlClient;
use crate::faults::PlacementFault;

/// The delay before a failed call to the bucket, Kafka or the control plane is repeated.
pub(crate) const RETRY: Duration = Duration::from_secs(1);

/// Why a lane did not start, or ended early.
#[derive(Debug, thiserror::Error)]
pub enum LaneError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Append(#[from] AppendError),
    #[error(transparent)]
    Kafka(#[from] takt_kafka::Error),
    #[error(transparent)]
    MissedCheckpoints(#[from] MissedCheckpoints),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error("another process has taken over the journal")]
    Fenced,
    #[error("ingestion from the journal failed")]
    Failed,
    #[error("Kafka has lost records of the partition")]
    RecordsLost,
    #[error("the control plane has not accepted the journal's usage report")]
    Unbilled,
}

/// The tasks of one lane and its journal. They stop when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct LaneTasks {
    pub(crate) stages: LaneStageTasks,
    pub(crate) journal: Tasks,
}

impl LaneTasks {
    /// Waits until any task group of the lane stops. Unless the lane is being shut down, a task has then failed.
    pub(crate) async fn wait_for_failure(&self) {
        select_all(self.groups().map(|group| Box::pin(group.stopped()))).await;
    }

    pub(crate) fn lane_context<'a>(
        &'a self,
        deps: &'a takt_lane::LaneDeps,
        journal_epoch: JournalEpoch,
    ) -> LaneContext<'a> {
        LaneContext {
            deps,
            stages: &self.stages,
            epoch: Some(journal_epoch),
        }
    }

    fn groups(&self) -> [&Tasks; 4] {
        let stages = &self.stages;
        [&stages.sample, &stages.build, &stages.live, &self.journal]
    }
}

impl Drop for LaneTasks {
    fn drop(&mut self) {
        self.groups().into_iter().for_each(Tasks::stop);
    }
}

/// A journal that this process may write to, and the tasks that work on it.
#[derive(Debug)]
pub(crate) struct JournalWithTasks {
    pub(crate) journal: OwnedJournal,
    pub(crate) tasks: LaneTasks,
}

impl JournalWithTasks {
    /// Runs `work` and returns its result. Fails early if another process takes over the journal or a lane task fails.
    pub(crate) async fn run_until_fenced<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, LaneError> {
        tokio::select! {
            biased;
            () = self.journal.wait_until_fenced(), if !PlacementFault::IgnoreFence.is_enabled() => Err(LaneError::Fenced),
            () = self.tasks.wait_for_failure() => Err(LaneError::Failed),
            done = work => Ok(done),
        }
    }

    /// Stops the sampler and then the block builders, waiting up to `stage_timeout` for each of the two stages. Then
    /// reports the remaining usage of `meter`, with retries until `stop` is stopped. The live store keeps serving
    /// queries.
    pub(crate) async fn drain(
        &self,
        control: &dyn ControlClient,
        meter: Option<&Meter>,
        stage_timeout: Duration,
        stop: &Tasks,
    ) -> Result<(), LaneError> {
        let drain = async {
            for stage in [&self.tasks.stages.sample, &self.tasks.stages.build] {
                stage.stop();
                stage.drain(stage_timeout).await;
            }
            while let Some(meter) = meter
                && !control.report_remaining_usage(meter).await
            {
                if timeout(RETRY, stop.stopped()).await.is_ok() {
                    return Err(LaneError::Unbilled);
                }
            }
            Ok(())
        };
        tokio::select! {
            biased;
            () = self.journal.wait_until_fenced() => Err(LaneError::Fenced),
            drained = drain => drained,
        }
    }
}
