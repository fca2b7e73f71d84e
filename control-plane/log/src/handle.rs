//! How everybody else talks to the control log.

mod past;

use std::io;
use std::ops::Deref;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver as _;
use takt_domain::cluster::ClusterId;
use takt_domain::{CommandId, State};
use takt_kit::{Erased, Tasks};
use takt_model::{NodeId, Revision, Term, UnixNano};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::archive::Archive;
use crate::dial::DialError;
use crate::digest::Digests;
use crate::machine::{Published, Raft};
use crate::members::{Cluster, MemberError, Members};
use crate::metrics::Metrics;
use crate::proposer::{Answer, Job, Proposal, ProposeError};
use crate::read::Reader;
use crate::store::Store;

pub use past::{AuditError, AuditPage, History};

/// Cheap to clone. Whoever waits for an answer holds a box: what it takes to get one is not theirs to know.
#[derive(Debug, Clone)]
pub struct Handle(Erased<Inner>);

pub struct Inner {
    pub(crate) node: NodeId,
    pub(crate) raft: Raft,
    pub(crate) members: Members,
    pub(crate) reader: Reader,
    pub(crate) digests: Digests,
    pub(crate) tasks: Tasks,
    pub(crate) new_cluster: ClusterId,
    pub(crate) store: Store,
    pub(crate) published: Arc<Published>,
    pub(crate) jobs: mpsc::Sender<Job>,
    pub(crate) metrics: Metrics,
    pub(crate) archive: Option<Archive>,
}

impl Handle {
    pub(crate) fn new(inner: Inner) -> Self {
        Self(Erased::new(inner))
    }
}

impl Deref for Handle {
    type Target = Inner;

    fn deref(&self) -> &Inner {
        &self.0
    }
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Handle")
            .field("node", &self.node)
            .field("revision", &self.published.state.load().revision)
            .finish_non_exhaustive()
    }
}

/// Why there is no current answer.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Unconfirmed(#[from] ProposeError),
    #[error("cannot read the control log file")]
    Storage(#[from] io::Error),
}

/// Who leads, as far as a node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leader {
    Here,
    At { node: NodeId, address: String },
    Unknown,
}

/// How this node and its cluster are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub node: NodeId,
    pub revision: Revision,
    pub term: Term,
    pub leader: Option<NodeId>,
    pub voters: Vec<NodeId>,
    /// When the newest decision was made.
    pub decided_at: UnixNano,
}

impl Handle {
    /// Carries out a command; the answer means it is decided, durable and applied here.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub fn propose(&self, proposal: Proposal) -> BoxFuture<'_, Result<Answer, ProposeError>> {
        async move {
            let id = proposal.id;
            let answer = self.decide(proposal).await?;
            Ok(self.recall(id, answer).await)
        }
        .boxed()
    }

    /// A command that had been carried out before is answered with what it came to then.
    async fn recall(&self, id: CommandId, mut answer: Answer) -> Answer {
        let is_new = !answer.events.is_empty() || answer.state.seen(id) != Some(answer.revision);
        if is_new {
            return answer;
        }
        answer.repeated = true;
        match self.before(Revision(answer.revision.0 + 1), 1).await {
            Ok(recorded) => {
                let mut first = recorded.into_iter().map(|recorded| recorded.batch);
                // Another one stands there when the history does not go back so far.
                if let Some(batch) = first.find(|batch| batch.command == id) {
                    answer.events = batch.events;
                }
            }
            Err(error) => tracing::debug!(%error, "cannot read the control log history"),
        }
        answer
    }

    async fn decide(&self, proposal: Proposal) -> Result<Answer, ProposeError> {
        if self.members.identity.known().is_none() {
            return Err(ProposeError::NoCluster);
        }
        let (reply, answer) = oneshot::channel();
        match self.jobs.try_send(Job { proposal, reply }) {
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

    /// The state, with everything acknowledged before this call in it.
    ///
    /// # Errors
    /// When nobody can make sure that it is.
    pub fn read(&self) -> BoxFuture<'_, Result<Arc<State>, ReadError>> {
        async move { Ok(self.reader.current().await?) }.boxed()
    }

    /// The state as far as it is applied here, without asking whether others know more.
    #[must_use]
    pub fn state(&self) -> Arc<State> {
        self.published.state.load_full()
    }

    /// The revision applied here, and every later one.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<Revision> {
        self.published.revision.subscribe()
    }

    /// Makes this node the first voter of a new cluster.
    ///
    /// # Errors
    /// When it belongs to one already.
    pub fn bootstrap(&self) -> BoxFuture<'_, Result<ClusterId, MemberError>> {
        async move {
            let address = self.members.address.clone();
            let address = address.ok_or(MemberError::NoAddress)?;
            self.members.found(self.new_cluster, address).await
        }
        .boxed()
    }

    /// Takes in whoever answers at an address, as a learner.
    ///
    /// # Errors
    /// See [`MemberError`]; here as below, on the leader only.
    pub fn add_member<'a>(
        &'a self,
        address: &'a str,
    ) -> BoxFuture<'a, Result<NodeId, MemberError>> {
        async move { self.members.add(address).await }.boxed()
    }

    /// A learner that has caught up gets a vote.
    ///
    /// # Errors
    /// See [`MemberError`].
    pub fn promote_member(&self, node: NodeId) -> BoxFuture<'_, Result<(), MemberError>> {
        async move { self.members.promote(node).await }.boxed()
    }

    /// Takes the vote from a member that does not lead; it goes on receiving the log.
    ///
    /// # Errors
    /// See [`MemberError`].
    pub fn demote_member(&self, node: NodeId) -> BoxFuture<'_, Result<(), MemberError>> {
        async move { self.members.demote(node).await }.boxed()
    }

    /// Lets a member go. If it leads, another voter leads then.
    ///
    /// # Errors
    /// See [`MemberError`].
    pub fn remove_member(&self, node: NodeId) -> BoxFuture<'_, Result<(), MemberError>> {
        async move { self.members.remove(node).await }.boxed()
    }

    /// Makes another voter lead.
    ///
    /// # Errors
    /// See [`MemberError`].
    pub fn transfer_leader(&self, to: NodeId) -> BoxFuture<'_, Result<(), MemberError>> {
        async move { self.members.transfer(to).await }.boxed()
    }

    /// Who belongs to the cluster, and how each of them is.
    pub fn cluster(&self) -> BoxFuture<'_, Cluster> {
        async move { self.members.survey().await }.boxed()
    }

    /// Every member but this one with its address, without asking anybody.
    #[must_use]
    pub fn others(&self) -> Vec<(NodeId, String)> {
        self.members.others()
    }

    /// Who leads, as far as this node knows.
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

    /// Whether this node has lately heard from the leader or, if it leads, from a majority: what it has is current then.
    #[must_use]
    pub fn is_led(&self) -> bool {
        self.members.is_led()
    }

    /// Who leads, waiting for somebody to.
    pub fn leader_within(&self, deadline: Instant) -> BoxFuture<'_, Leader> {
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
    pub fn belongs(&self) -> bool {
        self.members.identity.known().is_some()
    }

    /// A channel to another node of the cluster.
    ///
    /// # Errors
    /// When the address cannot be one.
    pub fn line(&self, address: &str) -> Result<Channel, DialError> {
        self.members.caller.lines.to(address)
    }

    #[must_use]
    pub fn status(&self) -> Status {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        let state = self.published.state.load();
        Status {
            node: self.node,
            revision: state.revision,
            term: Term(raft.current_term),
            leader: raft.current_leader.map(NodeId),
            voters: raft.membership_config.voter_ids().map(NodeId).collect(),
            decided_at: state.at,
        }
    }
}
