//! The public interface of a running control log.

mod history;

use std::io;
use std::ops::Deref;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver as _;
use takt_control_wire::methods::AdminMethod;
use takt_domain::cluster::ClusterId;
use takt_domain::{CommandId, State};
use takt_kit::{Tasks, TypeErasedArc};
use takt_model::attribute_rules::AttributeRule;
use takt_model::{NodeId, Revision, Term, UnixNano};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::archive::AuditArchive;
use crate::dial::DialError;
use crate::digest::StateDigestTracker;
use crate::level::{LevelError, LevelGuard};
use crate::machine::{Raft, SharedAppliedState};
use crate::members::{ClusterStatus, MembershipChangeError, MembershipManager};
use crate::metrics::Metrics;
use crate::proposer::{CommandResult, Proposal, ProposeError, QueuedProposal};
use crate::read::LinearizableReader;
use crate::store::LogStore;
use crate::types::RaftMembership;

pub use history::{AuditError, AuditPage, HistoryPage};

/// Handle to a running control log. It is cheap to clone. Its futures are boxed, which hides their types from callers.
#[derive(Debug, Clone)]
pub struct LogHandle(TypeErasedArc<LogHandleInner>);

pub struct LogHandleInner {
    pub(crate) node: NodeId,
    pub(crate) guard: LevelGuard,
    pub(crate) raft: Raft,
    pub(crate) members: MembershipManager,
    pub(crate) reader: LinearizableReader,
    pub(crate) digests: StateDigestTracker,
    pub(crate) tasks: Tasks,
    pub(crate) new_cluster: ClusterId,
    pub(crate) store: LogStore,
    pub(crate) published: Arc<SharedAppliedState>,
    pub(crate) jobs: mpsc::Sender<QueuedProposal>,
    pub(crate) metrics: Metrics,
    pub(crate) archive: Option<AuditArchive>,
    pub(crate) configured_rules: Vec<AttributeRule>,
}

impl LogHandle {
    pub(crate) fn new(inner: LogHandleInner) -> Self {
        Self(TypeErasedArc::new(inner))
    }
}

impl Deref for LogHandle {
    type Target = LogHandleInner;

    fn deref(&self) -> &LogHandleInner {
        &self.0
    }
}

impl std::fmt::Debug for LogHandleInner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogHandleInner")
            .field("node", &self.node)
            .field("revision", &self.published.state.load().revision)
            .finish_non_exhaustive()
    }
}

/// Error from reading the state or the history.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Unconfirmed(#[from] ProposeError),
    #[error("cannot read the control log file")]
    Storage(#[from] io::Error),
}

/// The current leader, as far as this node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leader {
    Here,
    At { node: NodeId, address: String },
    Unknown,
}

/// Status of this node and its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogStatus {
    pub node: NodeId,
    pub revision: Revision,
    pub term: Term,
    pub leader: Option<NodeId>,
    pub voters: Vec<NodeId>,
    /// Time at which the leader evaluated the last command that this node has applied.
    pub decided_at: UnixNano,
}

impl LogHandle {
    /// Checks that every process of the cluster understands an encoded request of `method`.
    ///
    /// # Errors
    /// Fails if the request has a field that this node does not know, or that is too new for another.
    pub fn check_request(&self, method: AdminMethod, request: &[u8]) -> Result<(), LevelError> {
        let state = self.published.state.load();
        self.guard.check_request(&state, method, request)
    }

    /// Executes a command. Unless it is a dry run, success means that the change is durable and applied on this node.
    ///
    /// # Errors
    /// Fails if the command is rejected, or its outcome is unknown. See [`ProposeError`].
    pub fn propose(
        &self,
        proposal: Proposal,
    ) -> BoxFuture<'_, Result<CommandResult, ProposeError>> {
        async move {
            let id = proposal.id;
            let answer = self.submit_proposal(proposal, None).await?;
            Ok(self.restore_retried_result(id, answer).await)
        }
        .boxed()
    }

    /// Completes the result of a retried command. If command `id` was executed before, sets `repeated` and loads the
    /// command's original events, if they are still stored. Returns any other result unchanged.
    async fn restore_retried_result(
        &self,
        id: CommandId,
        mut command_result: CommandResult,
    ) -> CommandResult {
        let is_new = !command_result.events.is_empty()
            || command_result.state.command_revision(id) != Some(command_result.revision);
        if is_new {
            return command_result;
        }
        command_result.repeated = true;
        match self
            .batches_before(Revision(command_result.revision.0 + 1), 1)
            .await
        {
            Ok(recorded) => {
                let mut first = recorded.into_iter().map(|recorded| recorded.batch);
                // If the command's batch was trimmed from the history, the batch found belongs to another command.
                if let Some(batch) = first.find(|batch| batch.command == id) {
                    command_result.events = batch.events;
                }
            }
            Err(error) => tracing::debug!(%error, "cannot read the control log history"),
        }
        command_result
    }

    /// Queues a command for the proposer, and waits for its result. See [`QueuedProposal`].
    pub(crate) async fn submit_proposal(
        &self,
        proposal: Proposal,
        required_membership: Option<Arc<RaftMembership>>,
    ) -> Result<CommandResult, ProposeError> {
        if self.members.identity.admission().is_none() {
            return Err(ProposeError::NoCluster);
        }
        let (reply, answer) = oneshot::channel();
        let job = QueuedProposal {
            proposal,
            required_membership,
            reply,
        };
        match self.jobs.try_send(job) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => return Err(ProposeError::Busy),
            Err(TrySendError::Closed(_)) => return Err(ProposeError::Stopped),
        }
        let waiting = self.jobs.max_capacity() - self.jobs.capacity();
        self.metrics
            .queue
            .set(i64::try_from(waiting).unwrap_or(i64::MAX));
        answer.await.unwrap_or(Err(ProposeError::Stopped))
    }

    /// Performs a linearizable read: returns a state that includes every change acknowledged before this call.
    ///
    /// # Errors
    /// Fails if this node cannot confirm in time that its state is current.
    pub fn read_state(&self) -> BoxFuture<'_, Result<Arc<State>, ReadError>> {
        async move { Ok(self.reader.current_state().await?) }.boxed()
    }

    /// Returns the state that this node has applied, which may be stale.
    #[must_use]
    pub fn local_state(&self) -> Arc<State> {
        self.published.state.load_full()
    }

    /// Subscribes to the revision that this node has applied.
    #[must_use]
    pub fn watch_revision(&self) -> watch::Receiver<Revision> {
        self.published.revision.subscribe()
    }

    /// Makes this node the first voter of a new cluster.
    ///
    /// # Errors
    /// Fails if the node already belongs to a cluster, or has no address. See [`MembershipChangeError`] for other
    /// causes.
    pub fn bootstrap(&self) -> BoxFuture<'_, Result<ClusterId, MembershipChangeError>> {
        async move {
            let address = self.members.address.clone();
            let address = address.ok_or(MembershipChangeError::NoAddress)?;
            self.members.bootstrap(self.new_cluster, address).await
        }
        .boxed()
    }

    /// Adds the node at `address` as a learner, and returns its ID.
    ///
    /// # Errors
    /// Fails if this node is not the leader. See [`MembershipChangeError`] for other causes.
    pub fn add_member<'a>(
        &'a self,
        address: &'a str,
    ) -> BoxFuture<'a, Result<NodeId, MembershipChangeError>> {
        async move { self.members.add(address).await }.boxed()
    }

    /// Promotes a learner to voter, after waiting for it to catch up.
    ///
    /// # Errors
    /// Fails if this node is not the leader, or the learner does not catch up in time. See [`MembershipChangeError`].
    pub fn promote_member(&self, node: NodeId) -> BoxFuture<'_, Result<(), MembershipChangeError>> {
        async move { self.members.promote(node).await }.boxed()
    }

    /// Demotes a voter other than the leader to learner, so that it still receives the log.
    ///
    /// # Errors
    /// Fails if this node is not the leader, or `node` is not a voter. See [`MembershipChangeError`].
    pub fn demote_member(&self, node: NodeId) -> BoxFuture<'_, Result<(), MembershipChangeError>> {
        async move { self.members.demote(node).await }.boxed()
    }

    /// Removes a member. If that member is the leader, another voter takes over.
    ///
    /// # Errors
    /// Fails if this node is not the leader, or `node` is unknown or the last voter. See [`MembershipChangeError`].
    pub fn remove_member(&self, node: NodeId) -> BoxFuture<'_, Result<(), MembershipChangeError>> {
        async move { self.members.remove(node).await }.boxed()
    }

    /// Transfers leadership to the voter `to`.
    ///
    /// # Errors
    /// Fails if this node is not the leader, or `to` is not a voter. See [`MembershipChangeError`].
    pub fn transfer_leader(&self, to: NodeId) -> BoxFuture<'_, Result<(), MembershipChangeError>> {
        async move { self.members.transfer_leadership(to).await }.boxed()
    }

    /// Returns the cluster's members, after requesting the status of each.
    pub fn describe_cluster(&self) -> BoxFuture<'_, ClusterStatus> {
        async move { self.members.describe_cluster().await }.boxed()
    }

    /// Returns the ID and address of every other member, without a network call.
    #[must_use]
    pub fn other_members(&self) -> Vec<(NodeId, String)> {
        self.members.other_members()
    }

    /// Returns the current leader, as far as this node knows.
    #[must_use]
    pub fn leader(&self) -> Leader {
        match self.members.leader() {
            None => Leader::Unknown,
            Some(node) if node == self.node => Leader::Here,
            Some(node) => match self.members.address_of(node) {
                Some(address) => Leader::At { node, address },
                None => Leader::Unknown,
            },
        }
    }

    /// Returns whether this node has recently heard from the leader or, if it is the leader, from a majority. If not,
    /// the cluster may have committed changes that this node does not know.
    #[must_use]
    pub fn has_leader_contact(&self) -> bool {
        self.members.has_leader_contact()
    }

    /// Waits until a leader is known, and returns it. Returns `Leader::Unknown` after the deadline.
    pub fn wait_for_leader(&self, deadline: Instant) -> BoxFuture<'_, Leader> {
        async move {
            let mut raft = self.raft.metrics();
            loop {
                let leader = self.leader();
                if leader != Leader::Unknown {
                    return leader;
                }
                match tokio::time::timeout_at(deadline, raft.changed()).await {
                    Ok(Ok(())) => {}
                    Ok(Err(_)) | Err(_) => return Leader::Unknown,
                }
            }
        }
        .boxed()
    }

    /// Whether this node belongs to a cluster.
    #[must_use]
    pub fn is_cluster_member(&self) -> bool {
        self.members.identity.admission().is_some()
    }

    /// Returns a cached gRPC channel to another node.
    ///
    /// # Errors
    /// Fails if the address or the TLS settings are invalid.
    pub fn channel_to(&self, address: &str) -> Result<Channel, DialError> {
        self.members.client.channels.channel_to(address)
    }

    #[must_use]
    pub fn status(&self) -> LogStatus {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        let state = self.published.state.load();
        LogStatus {
            node: self.node,
            revision: state.revision,
            term: Term(raft.current_term),
            leader: raft.current_leader.map(NodeId),
            voters: raft.membership_config.voter_ids().map(NodeId).collect(),
            decided_at: state.at,
        }
    }
}
