//! Background tasks that maintain the cluster and monitor Raft. The leader keeps three facts in the log up to date: the
//! cluster ID, the leader's address, and the highest feature level that all processes support.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::Fatal;
use takt_domain::CommandId;
use takt_domain::cluster::{ClusterId, Command};
use takt_kit::Tasks;
use uuid::Uuid;

use crate::handle::{Leader, LogHandle};
use crate::members::MembershipManager;
use crate::metrics::{Metrics, PeerLabel};
use crate::proposer::{Proposal, ProposeError};
use crate::types::RaftMembership;

const INTERVAL: Duration = Duration::from_secs(1);
const ACTOR: &str = "control-plane";

pub(crate) async fn run_leader_housekeeping(
    handle: LogHandle,
    tasks: Tasks,
) -> Result<(), Infallible> {
    loop {
        tokio::select! {
            biased;
            () = tasks.stopped() => return Ok(()),
            () = tokio::time::sleep(INTERVAL) => {}
        }
        let members = &handle.members;
        if members.leader() != Some(members.node) {
            continue;
        }
        if let Err(error) = members.update_own_address().await {
            tracing::debug!(%error, "cannot record this node's address in the control log yet");
        }
        if let Some((cluster, command)) = record_cluster_id_command(members) {
            propose_cluster_command(&handle, cluster, command, None).await;
        }
        raise_format_level(&handle).await;
    }
}

/// Exports Raft's metrics, and stops the task group if this node cannot continue.
///
/// Fails if Raft has stopped because of a storage error or a panic. Without that failure, a node with a broken disk
/// would return errors forever and never be restarted. Also fails as soon as the cluster's feature level is higher
/// than this version supports, even before an unsupported event arrives.
pub(crate) async fn monitor_raft(
    members: MembershipManager,
    metrics: Metrics,
    tasks: Tasks,
) -> io::Result<()> {
    let mut raft = members.raft.metrics();
    let mut led = None;
    loop {
        let running = raft.borrow_watched().running_state.clone();
        match running {
            Ok(()) | Err(Fatal::Stopped) => {}
            Err(fatal @ (Fatal::StorageError(_) | Fatal::Panicked)) => {
                return Err(io::Error::other(fatal));
            }
        }
        members
            .check_format_level(members.node, members.level)
            .map_err(io::Error::other)?;
        let leader = members.leader();
        if leader.is_some() && leader != led {
            if led.is_some() {
                metrics.leader_changes.inc();
            }
            led = leader;
        }
        let leads = leader == Some(members.node);
        metrics.leads.set(i64::from(leads));
        metrics
            .term
            .set(to_gauge_value(members.own_member_status().term.0));
        metrics.lag.clear();
        for (node, _) in members.other_members().into_iter().filter(|_| leads) {
            if let Some(entries) = members.replication_lag(node) {
                metrics
                    .lag
                    .get_or_create(&PeerLabel { node: node.0 })
                    .set(to_gauge_value(entries));
            }
        }
        tokio::select! {
            biased;
            () = tasks.stopped() => return Ok(()),
            changed = raft.changed() => if changed.is_err() { return Ok(()) },
        }
        // Raft's metrics change with every entry, far more often than they are scraped.
        tokio::select! {
            biased;
            () = tasks.stopped() => return Ok(()),
            () = tokio::time::sleep(INTERVAL) => {}
        }
    }
}

fn to_gauge_value(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

impl LogHandle {
    /// Writes the cluster's ID to the log, if the log has no ID yet and this node is the leader. A cluster with several
    /// members does this automatically, but a node that runs alone needs this call. It also raises
    /// the feature level, so that a new installation supports everything from its first request.
    pub fn record_cluster_id(&self) -> BoxFuture<'_, ()> {
        async move {
            let is_needed =
                self.local_state().cluster.id.is_none() && self.leader() == Leader::Here;
            if let Some(id) = self.members.identity.cluster().filter(|_| is_needed) {
                propose_cluster_command(self, id, Command::Bootstrap { id }, None).await;
                raise_format_level(self).await;
            }
        }
        .boxed()
    }
}

/// Returns the command that writes the cluster ID to the log. Returns `None` if the log already has the ID, or if this
/// node is the only member.
fn record_cluster_id_command(members: &MembershipManager) -> Option<(ClusterId, Command)> {
    let id = members.identity.cluster()?;
    let known = members.published.state.load().cluster.id.is_some();
    (!known && !members.other_members().is_empty()).then_some((id, Command::Bootstrap { id }))
}

/// Moves the cluster to the highest feature level that every member and every known node
/// supports. Does nothing unless all members respond.
///
/// Learners count too: they may be about to become voters, and a node stops at a level that it does
/// not support. The proposer rejects the command if the members are no longer those that responded.
async fn raise_format_level(handle: &LogHandle) {
    let members = &handle.members;
    let state = members.published.state.load_full();
    let committed = state.cluster.level;
    let Some(id) = state.cluster.id else {
        return;
    };
    if members.level <= committed {
        return;
    }

    let surveyed = members.membership();
    let cluster = members.describe_cluster().await;
    let announced: Option<Vec<u32>> = cluster
        .members
        .iter()
        .map(|member| member.description.as_ref().map(|status| status.level))
        .collect();
    let supported = announced.and_then(|levels| levels.into_iter().min());

    // A process that restarts leaves the membership and stops running for a while. Its node stays
    // known until the reconciler forgets it, so that the process can return with its old version.
    let nodes = state.nodes.by_name.values();
    let of_nodes = nodes.map(|node| node.profile.feature_level);
    let supported = supported.map(|level| of_nodes.fold(level, u32::min));

    if let Some(level) = supported.filter(|level| *level > committed) {
        let command = Command::RaiseLevel {
            level,
            configured_rules: handle.configured_rules.clone(),
        };
        propose_cluster_command(handle, id, command, Some(surveyed)).await;
    }
}

async fn propose_cluster_command(
    handle: &LogHandle,
    cluster: ClusterId,
    command: Command,
    required_membership: Option<Arc<RaftMembership>>,
) {
    let name = match &command {
        Command::Bootstrap { .. } => "found".to_owned(),
        Command::RaiseLevel { level, .. } => format!("level {level}"),
        Command::RecordTime => "time".to_owned(),
    };
    let proposal = Proposal {
        id: CommandId::internal(Uuid::new_v5(&cluster.0, name.as_bytes())),
        actor: ACTOR.to_owned(),
        fingerprint: None,
        command: command.into(),
        dry_run: false,
    };
    match handle.submit_proposal(proposal, required_membership).await {
        Ok(answer) => tracing::info!(revision = answer.revision.0, what = %name, "recorded"),
        // The disk monitor reports this, and housekeeping retries every second.
        Err(ProposeError::DiskFull) => {}
        Err(error) => {
            tracing::warn!(%error, what = %name, "cannot record a cluster event in the control log yet")
        }
    }
}
