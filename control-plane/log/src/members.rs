//! Raft membership: creating a cluster, transferring leadership, and adding and removing nodes.
//!
//! A node joins as a learner, which receives the log but does not vote, and is promoted once it has caught up. A voter
//! that lost its disk has forgotten its votes and acknowledgements, so it must not resume voting. The leader removes
//! its old membership and adds it as a new node.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::BasicNode;
use openraft::errors::{InitializeError, RaftError};
use takt_domain::cluster::ClusterId;
use takt_kit::Tasks;
use takt_model::{NodeId, Term};

use crate::calls::{ClusterPeerClient, MemberStatus, PeerCallError};
use crate::identity::{ClusterAdmission, ClusterIdentity};
use crate::machine::{Raft, SharedAppliedState};
use crate::proposer::{ProposeError, confirm_leadership_within};

mod change;
mod status;

/// How long a leader that steps down waits for its successor.
const HANDOVER_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout of a request that asks another node for its status, or tells it that it was admitted to the cluster.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Error from a change of membership or leadership.
#[derive(Debug, thiserror::Error)]
pub enum MembershipChangeError {
    #[error("this node already belongs to cluster `{0}`; a cluster can be bootstrapped only once")]
    AlreadyBootstrapped(ClusterId),
    #[error(
        "cluster `{0}` already lists this node as a member; add the address of another member to `control.join` and restart this node, so that it joins that cluster"
    )]
    Claimed(ClusterId),
    #[error(
        "this node has no address that other nodes can reach; set `control.listen_address` and restart it"
    )]
    NoAddress,
    #[error("this node does not belong to a cluster yet")]
    NoCluster,
    #[error("this node is not the control plane leader")]
    NotLeader { leader: Option<NodeId> },
    #[error("node `{0}` is not a member of the control plane")]
    Unknown(NodeId),
    #[error("node `{node}` cannot be reached at `{address}`")]
    Unreachable {
        node: NodeId,
        address: String,
        #[source]
        source: PeerCallError,
    },
    #[error("no node can be reached at `{address}`")]
    NoNodeAtAddress {
        address: String,
        #[source]
        source: PeerCallError,
    },
    #[error("the node at `{address}` is node `{found}`, not node `{node}`")]
    OtherNode {
        address: String,
        node: NodeId,
        found: NodeId,
    },
    #[error(
        "node `{node}` belongs to cluster `{cluster}`; to join another cluster, it must start with an empty directory"
    )]
    OtherCluster { node: NodeId, cluster: ClusterId },
    #[error(
        "node `{0}` was removed from this cluster; add it again with `takt ctl cluster add-member`"
    )]
    Removed(NodeId),
    #[error(
        "node `{node}` supports feature levels up to {announced}, but the cluster uses level \
         {committed}; upgrade the node to a newer version"
    )]
    Level {
        node: NodeId,
        announced: u32,
        committed: u32,
    },
    #[error("node `{node}` is {entries} entries behind; it can vote when it has caught up")]
    Behind { node: NodeId, entries: u64 },
    #[error("node `{0}` is not a voter, so it cannot become the leader")]
    NotVoter(NodeId),
    #[error("the last voter cannot be removed")]
    LastVoter,
    #[error("another membership change is in progress; try again when it has finished")]
    Busy,
    #[error("the membership change timed out; it may still take effect")]
    Timeout,
    #[error("the control plane is stopping")]
    Stopped,
    #[error("cannot write the control log file")]
    Storage(#[from] io::Error),
}

impl From<ProposeError> for MembershipChangeError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader { leader } => Self::NotLeader { leader },
            ProposeError::Stopped => Self::Stopped,
            ProposeError::NoCluster => Self::NoCluster,
            ProposeError::Rejected(_)
            | ProposeError::Reused(_)
            | ProposeError::Level(_)
            | ProposeError::Conflict
            | ProposeError::Busy
            | ProposeError::DiskFull
            | ProposeError::Timeout => Self::Timeout,
        }
    }
}

/// A member's role in Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RaftRole {
    Leader,
    Voter,
    /// Receives the log but does not vote.
    Learner,
}

/// One member of the cluster, as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub node: NodeId,
    pub address: String,
    pub role: RaftRole,
    /// The status that the member reports, or `None` if it did not respond.
    pub description: Option<MemberStatus>,
}

/// The cluster's members and leader, as this node sees them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterStatus {
    /// The cluster ID, or `None` if this node does not belong to a cluster yet.
    pub id: Option<ClusterId>,
    pub node: NodeId,
    pub term: Term,
    pub leader: Option<NodeId>,
    /// Feature level of the cluster. Commands that need a higher level are rejected.
    pub level: u32,
    pub members: Vec<Member>,
}

/// Reads and changes the Raft membership. It is cheap to clone.
#[derive(Clone, derive_more::Debug)]
#[debug("MembershipManager {{ node: {node:?}, .. }}")]
pub(crate) struct MembershipManager {
    pub(crate) node: NodeId,
    /// Address at which other nodes reach this node.
    pub(crate) address: Option<String>,
    pub(crate) level: u32,
    pub(crate) raft: Raft,
    pub(crate) identity: ClusterIdentity,
    pub(crate) client: ClusterPeerClient,
    pub(crate) published: Arc<SharedAppliedState>,
    pub(crate) timeout: Duration,
    /// Whether nodes are promoted only explicitly, and may rejoin after removal. See [`crate::Settings::elastic`].
    pub(crate) elastic: bool,
    /// Held during a membership change, and while the proposer writes a command that depends on the
    /// membership.
    pub(crate) changing: Arc<tokio::sync::Mutex<()>>,
    /// When a leader last sent entries or a heartbeat.
    pub(crate) last_leader_contact: Arc<parking_lot::Mutex<Option<tokio::time::Instant>>>,
    pub(crate) election_timeout: Duration,
}

impl MembershipManager {
    /// Makes this node the first voter of a new cluster. An interrupted call can be retried.
    pub(crate) async fn bootstrap(
        &self,
        id: ClusterId,
        address: String,
    ) -> Result<ClusterId, MembershipChangeError> {
        let initialized = self
            .raft
            .is_initialized()
            .await
            .map_err(|_| MembershipChangeError::Stopped)?;
        let id = match self.identity.admission() {
            Some(ClusterAdmission {
                cluster, founder, ..
            }) if initialized || !founder => {
                return Err(MembershipChangeError::AlreadyBootstrapped(cluster));
            }
            Some(ClusterAdmission { cluster, .. }) => cluster,
            None => match self.identity.former_cluster() {
                Some(cluster) => return Err(MembershipChangeError::Claimed(cluster)),
                None => id,
            },
        };
        self.identity
            .persist(ClusterAdmission::for_founder(id))
            .await?;
        let members = BTreeMap::from([(self.node.0, BasicNode::new(address))]);
        match self.raft.initialize(members).await {
            Ok(()) => {}
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
                return Err(MembershipChangeError::AlreadyBootstrapped(id));
            }
            Err(
                RaftError::APIError(
                    InitializeError::NotInMembers(_) | InitializeError::InvalidMembership(_),
                )
                | RaftError::Fatal(_),
            ) => {
                return Err(MembershipChangeError::Stopped);
            }
        }
        self.wait_for_leader(None, self.timeout).await?;
        Ok(id)
    }

    /// Lets this node start elections once its log has reached the index at which it was admitted (ADR 18).
    ///
    /// A node that lost its disk replays old entries, and some of them may list it as the only voter. Without this
    /// wait, the node would elect itself at once.
    pub(crate) async fn allow_elections_when_caught_up(
        self,
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        let admitted_at = || self.identity.admission().map_or(0, |it| it.admitted_at);
        let wait = self.raft.wait(None);
        let caught_up = wait.metrics(|it| it.last_log_index >= Some(admitted_at()), "catching up");
        tokio::select! {
            biased;
            () = tasks.stopped() => {}
            // An error means that Raft has stopped, which another task reports.
            caught_up = caught_up => self.raft.runtime_config().elect(caught_up.is_ok()),
        }
        Ok(())
    }

    /// Transfers leadership from this node to `to`, and waits until `to` is the leader.
    pub(crate) async fn transfer_leadership(
        &self,
        to: NodeId,
    ) -> Result<(), MembershipChangeError> {
        self.ensure_leader().await?;
        if !self.voters().contains(&to) {
            return Err(if self.address_of(to).is_none() {
                MembershipChangeError::Unknown(to)
            } else {
                MembershipChangeError::NotVoter(to)
            });
        }
        // After a transfer to itself, openraft would accept no commands until the next election.
        if to == self.node {
            return Ok(());
        }
        let triggered = self.raft.trigger().transfer_leader(to.0).await;
        triggered.map_err(|_| MembershipChangeError::Stopped)?;
        self.wait_for_leader(Some(to), self.timeout).await
    }

    /// Waits until `node` is the leader, or until any node is if `node` is `None`.
    pub(crate) async fn wait_for_leader(
        &self,
        node: Option<NodeId>,
        timeout: Duration,
    ) -> Result<(), MembershipChangeError> {
        let is_wanted = move |leader| node.is_none_or(|node| node == NodeId(leader));
        let wait = self.raft.wait(Some(timeout));
        let elected = wait.metrics(
            move |it| it.current_leader.is_some_and(is_wanted),
            "a leader",
        );
        elected
            .await
            .map(drop)
            .map_err(|_| MembershipChangeError::Timeout)
    }

    /// If this node is the leader, transfers leadership to the most up-to-date other voter. Called at shutdown and
    /// when the disk is full.
    pub(crate) async fn step_down(&self) {
        if self.leader() != Some(self.node) {
            return;
        }
        let voters = self
            .voters()
            .into_iter()
            .filter(|voter| *voter != self.node);
        let Some(next) =
            voters.min_by_key(|voter| self.replication_lag(*voter).unwrap_or(u64::MAX))
        else {
            return;
        };
        if self.raft.trigger().transfer_leader(next.0).await.is_err() {
            return;
        }
        match self.wait_for_leader(Some(next), HANDOVER_TIMEOUT).await {
            Ok(()) => tracing::info!(
                to = next.0,
                "control plane leadership transferred to another node"
            ),
            Err(_) => tracing::info!(
                "no node has taken over leadership yet; the remaining voters will elect a leader"
            ),
        }
    }

    async fn ensure_leader(&self) -> Result<(), MembershipChangeError> {
        if self.identity.admission().is_none() {
            return Err(MembershipChangeError::NoCluster);
        }
        confirm_leadership_within(&self.raft, self.node, self.timeout).await?;
        // A removed leader keeps leading until its removal is committed, but must not change the membership again.
        // Otherwise it could add itself back while it is not a member.
        if self.voters().contains(&self.node) {
            Ok(())
        } else {
            Err(MembershipChangeError::NotLeader { leader: None })
        }
    }

    pub(crate) fn check_format_level(
        &self,
        node: NodeId,
        announced: u32,
    ) -> Result<(), MembershipChangeError> {
        let committed = self.published.state.load().cluster.level;
        if announced < committed {
            return Err(MembershipChangeError::Level {
                node,
                announced,
                committed,
            });
        }
        Ok(())
    }
}

/// Returns a unique cluster ID, built from the time and a random seed.
pub(crate) fn new_cluster_id(seed: u64, now: u64) -> ClusterId {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&now.to_be_bytes());
    bytes[8..].copy_from_slice(&seed.to_be_bytes());
    ClusterId(uuid::Builder::from_custom_bytes(bytes).into_uuid())
}
