//! The reconciler loop. On the leader, it plans and executes automatic commands. On other replicas, it forwards the
//! nodes' heartbeats to the leader.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::registry::Registry;
use takt_control_wire::takt::control::v1 as wire;
use takt_control_wire::takt::control::v1::presence_service_client::PresenceServiceClient;
use takt_domain::{CommandId, RECONCILER, State, licences};
use takt_kit::{Clock, Tasks};
use takt_log::{DialError, Leader, LogHandle, Proposal, ProposeError, ReadError};
use takt_model::UnixNano;
use tokio::sync::watch;
use tokio::time::Instant;
use uuid::Uuid;

use crate::metrics::Metrics;
use crate::{LastChangeTracker, NodeHeartbeatTracker, ReconcileTimeouts, plan};

/// Maximum number of heartbeats to relay in one call.
const RELAY_MAX: usize = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// Interval between passes of the reconciler. A new or changed heartbeat also starts a pass immediately.
    pub period: Duration,
    /// Timeout of a call that relays heartbeats to the leader.
    pub relay_timeout: Duration,
    pub waits: ReconcileTimeouts,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            period: Duration::from_secs(1),
            relay_timeout: Duration::from_secs(2),
            waits: ReconcileTimeouts::default(),
        }
    }
}

impl Settings {
    /// Returns how long a node may use its leases without a renewal: two thirds of `lost_after`, the time after which
    /// the leader declares a silent node lost. So the node stops using its leases before they can be reassigned.
    #[must_use]
    pub fn lease_ttl(&self) -> Duration {
        self.waits.lost_after * 2 / 3
    }
}

/// Outcome of the last pass of the reconciler loop.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReconcilerStatus {
    /// When this replica started to reconcile as the leader. `None` if it is not the leader.
    pub leading_since: Option<Instant>,
    pub last_run: UnixNano,
    /// Number of commands that the last pass planned.
    pub planned: usize,
    /// Number of planned commands that succeeded.
    pub done: usize,
    /// Error of the last pass, if any.
    pub error: Option<String>,
}

/// The reconciliation task, which runs on every replica of the control log.
#[derive(Debug)]
pub struct Reconciler {
    log: LogHandle,
    clock: Arc<dyn Clock>,
    presence: NodeHeartbeatTracker,
    timers: LastChangeTracker,
    settings: Settings,
    status: watch::Sender<ReconcilerStatus>,
    metrics: Metrics,
}

/// Error that ended a pass of the reconciler loop.
#[derive(Debug, thiserror::Error)]
enum ReconcileError {
    #[error("cannot read the control plane state")]
    Read(#[from] ReadError),
    #[error("a change to the control plane failed")]
    Propose(#[from] ProposeError),
    #[error("cannot connect to the control plane leader")]
    Dial(#[from] DialError),
    #[error("the control plane leader rejected the heartbeats: {}", .0.message())]
    Relay(Box<tonic::Status>),
    #[error("the request to the control plane leader timed out")]
    Timeout,
    #[error("the control plane has no leader")]
    NoLeader,
}

impl Reconciler {
    /// Creates a reconciler. Also returns the tracker to which the caller passes the nodes' heartbeats, and a channel
    /// that reports the reconciler's status.
    #[must_use]
    pub fn new(
        settings: Settings,
        log: LogHandle,
        clock: Arc<dyn Clock>,
        registry: &mut Registry,
    ) -> (
        Self,
        NodeHeartbeatTracker,
        watch::Receiver<ReconcilerStatus>,
    ) {
        let presence = NodeHeartbeatTracker::new(&settings);
        let (status, receiver) = watch::channel(ReconcilerStatus::default());
        let reconciler = Self {
            log,
            clock,
            presence: presence.clone(),
            timers: LastChangeTracker::default(),
            settings,
            status,
            metrics: Metrics::register(registry),
        };
        (reconciler, presence, receiver)
    }

    /// Reconciles periodically until `tasks` stops.
    ///
    /// # Errors
    /// Never fails. The status reports the error of a failed pass, and the next pass retries.
    pub async fn run(mut self, tasks: Tasks) -> Result<(), Infallible> {
        let stopped = tasks.stopped();
        tokio::pin!(stopped);
        let mut ticks = tokio::time::interval(self.settings.period);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                () = &mut stopped => return Ok(()),
                _ = ticks.tick() => {}
                () = self.presence.wait_for_changed_heartbeat() => {}
            }
            tokio::select! {
                biased;
                () = &mut stopped => return Ok(()),
                () = self.run_once() => {}
            }
        }
    }

    async fn run_once(&mut self) {
        let now = self.clock.now();
        let before = self.status.borrow().clone();
        let mut status = ReconcilerStatus {
            last_run: now,
            ..ReconcilerStatus::default()
        };
        let leader = self.log.leader();
        if leader != Leader::Here {
            self.timers = LastChangeTracker::default();
        }
        let outcome = match leader {
            Leader::Here => {
                let since = before.leading_since.unwrap_or_else(Instant::now);
                status.leading_since = Some(since);
                self.execute_plan(since, now, &mut status).await
            }
            Leader::At { address, .. } => self.relay_heartbeats(&address).await,
            Leader::Unknown => Err(ReconcileError::NoLeader),
        };
        self.metrics.runs.inc();
        self.metrics
            .leading
            .set(i64::from(status.leading_since.is_some()));
        self.metrics
            .heard
            .set(i64::try_from(self.presence.len()).unwrap_or(i64::MAX));
        if let Err(error) = outcome {
            self.metrics.failed_runs.inc();
            status.error = Some(error.to_string());
            if before.error != status.error {
                tracing::info!(
                    error = &error as &dyn std::error::Error,
                    "reconciliation failed; retrying"
                );
            }
        }
        self.presence
            .remove_silent_nodes(self.settings.waits.lost_after * 4);
        self.status.send_replace(status);
    }

    /// Plans the automatic commands, executes them in order, and then responds to the nodes' heartbeats. A command that
    /// no longer applies after the earlier ones is skipped. `since` is when this replica became the leader.
    async fn execute_plan(
        &mut self,
        since: Instant,
        now: UnixNano,
        status: &mut ReconcilerStatus,
    ) -> Result<(), ReconcileError> {
        let state = self.log.read_state().await?;
        if state.has_clock_jumped_ahead(now) && state.clock_jump.is_none() {
            tracing::warn!(
                ahead = ?now.since(state.at),
                "the system clock is far ahead of the latest control log entry; the clock may be wrong, so the control plane expires nothing for one day, or until the clock is corrected"
            );
        }
        let timers = self.timers.update(&state, now, Instant::now());
        let observed = self.presence.leader_observations(since, timers);
        let to_renew = licences::licence_warnings(&state, now).len();
        self.metrics
            .licences
            .set(i64::try_from(to_renew).unwrap_or(i64::MAX));
        let commands = plan(&state, &observed, &self.settings.waits, now);
        status.planned = commands.len();
        for (position, command) in (0_u64..).zip(commands) {
            let proposal = Proposal {
                id: derive_command_id(&state, position),
                actor: RECONCILER.to_owned(),
                fingerprint: None,
                command,
                dry_run: false,
            };
            let outcome = self.log.propose(proposal).await;
            record_command_outcome(outcome.map(drop), status, &self.metrics)?;
        }
        let state = if status.done == 0 {
            state
        } else {
            self.log.read_state().await?
        };
        self.presence.respond_to_pending_heartbeats(&state);
        Ok(())
    }

    async fn relay_heartbeats(&self, address: &str) -> Result<(), ReconcileError> {
        let heartbeats = self.presence.pending_heartbeats();
        if heartbeats.is_empty() {
            return Ok(());
        }
        let mut leader = PresenceServiceClient::new(self.log.channel_to(address)?);
        for heartbeats in heartbeats.chunks(RELAY_MAX) {
            let heartbeats = heartbeats.to_vec();
            let count = u64::try_from(heartbeats.len()).unwrap_or(u64::MAX);
            let call = leader.report_presence(wire::ReportPresenceRequest { heartbeats });
            let response = tokio::time::timeout(self.settings.relay_timeout, call)
                .await
                .map_err(|_elapsed| ReconcileError::Timeout)?
                .map_err(|status| ReconcileError::Relay(Box::new(status)))?;
            self.metrics.relayed.inc_by(count);
            self.presence.deliver_leases(response.into_inner().leases);
        }
        Ok(())
    }
}

/// Counts the outcome of one command in the status and the metrics. Returns an error if the reconciler must skip the
/// rest of its plan.
fn record_command_outcome(
    outcome: Result<(), ProposeError>,
    status: &mut ReconcilerStatus,
    metrics: &Metrics,
) -> Result<(), ReconcileError> {
    match outcome {
        Ok(()) => {
            status.done += 1;
            metrics.count_command("done");
        }
        Err(ProposeError::Rejected(rejection)) => {
            metrics.count_command("refused");
            tracing::debug!(%rejection, "skipped an automatic change, because the control plane's state changed after it was planned; no action is needed");
        }
        // Continue, so that heartbeats still get responses. Otherwise the leases of all nodes would expire.
        Err(error @ ProposeError::DiskFull) => {
            metrics.count_command("failed");
            status.error = Some(error.to_string());
        }
        Err(error) => {
            metrics.count_command("failed");
            return Err(error.into());
        }
    }
    Ok(())
}

/// Derives a command ID from the command's `position` in the plan, the state's revision and the state's last command
/// ID. If the same plan is executed twice, the IDs repeat, so the second execution has no effect.
///
/// The last command ID is included because an old copy of a log can reach the same revision with different contents.
/// Views and backups tell such logs apart by their last command ID, so the two logs must not generate the same IDs.
fn derive_command_id(state: &State, position: u64) -> CommandId {
    let last = state.last_command().map_or(Uuid::nil(), |id| id.0);
    let name = [state.revision.0.to_be_bytes(), position.to_be_bytes()].concat();
    CommandId::internal(Uuid::new_v5(&last, &name))
}

#[cfg(test)]
mod tests {
    use takt_model::Revision;

    use super::*;

    #[test]
    fn two_histories_of_one_revision_give_different_command_ids() {
        let after = |command: u128| {
            let (mut state, command) = (State::default(), CommandId(Uuid::from_u128(command)));
            state.recent_commands.insert(command, Revision(1), None);
            derive_command_id(&state, 0)
        };
        assert_eq!(after(1), after(1));
        assert_ne!(after(1), after(2));
    }

    #[test]
    fn a_full_disk_is_reported_and_does_not_end_the_run() {
        let (mut status, metrics) = (ReconcilerStatus::default(), Metrics::default());
        assert!(record_command_outcome(Err(ProposeError::DiskFull), &mut status, &metrics).is_ok());
        assert_eq!(status.error, Some(ProposeError::DiskFull.to_string()));
        assert!(record_command_outcome(Err(ProposeError::Timeout), &mut status, &metrics).is_err());
    }
}
