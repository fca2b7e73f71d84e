//! Membership changes, which run on the leader: adding, promoting, demoting and removing nodes, and changing addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, Fatal, RaftError};
use openraft::{BasicNode, ChangeMembers};
use takt_model::NodeId;
use tokio::time::Instant;

use super::{DESCRIBE_WITHIN, MemberError, Members, Role};
use crate::calls::Description;
use crate::types::TypeConfig;

/// Maximum lag, in entries, at which a learner counts as caught up. Replicating that many takes milliseconds.
const CLOSE_ENTRIES: u64 = 1000;
const BUSY_PAUSE: Duration = Duration::from_millis(50);

impl Members {
    /// Adds the node at `address` as a learner, and returns its ID.
    pub(crate) async fn add(&self, address: &str) -> Result<NodeId, MemberError> {
        self.lead().await?;
        let described = self.caller.describe(address, DESCRIBE_WITHIN).await;
        let described = described.map_err(|source| MemberError::Nobody {
            address: address.to_owned(),
            source,
        })?;
        let node = described.node;
        if described.cluster.is_none() && self.address_of(node).is_some() {
            self.forget(node).await?;
        }
        self.take_in(node, address, &described).await?;
        Ok(node)
    }

    /// Handles a join request: adds the node as a learner, or promotes it if it is ready. The node repeats the request
    /// until it is a voter. `blank` means that the node has no cluster identity.
    pub(crate) async fn join(
        &self,
        node: NodeId,
        address: &str,
        blank: bool,
    ) -> Result<Role, MemberError> {
        self.lead().await?;
        let known = self.address_of(node);
        match known {
            Some(known) if !blank && known == address => return self.promote_if_close(node).await,
            None if !blank && !self.elastic => return Err(MemberError::Removed(node)),
            Some(_) if blank => self.forget(node).await?,
            Some(_) | None => {}
        }
        let described = self.describe(node, address).await?;
        self.take_in(node, address, &described).await?;
        Ok(Role::Learner)
    }

    /// Waits for a learner to catch up, then promotes it to voter.
    pub(crate) async fn promote(&self, node: NodeId) -> Result<(), MemberError> {
        self.lead().await?;
        if self.address_of(node).is_none() {
            return Err(MemberError::Unknown(node));
        }
        let deadline = Instant::now() + self.timeout;
        loop {
            match self.behind(node) {
                Some(entries) if entries <= CLOSE_ENTRIES => break,
                _ if Instant::now() < deadline => {
                    tokio::time::sleep(BUSY_PAUSE).await;
                }
                entries => {
                    let entries = entries.unwrap_or_else(|| self.last_index());
                    return Err(MemberError::Behind { node, entries });
                }
            }
        }
        self.change(ChangeMembers::AddVoterIds(BTreeSet::from([node.0])))
            .await
    }

    /// Demotes a voter to learner.
    pub(crate) async fn demote(&self, node: NodeId) -> Result<(), MemberError> {
        self.lead().await?;
        if !self.voters().contains(&node) {
            return Err(MemberError::NotVoter(node));
        }
        let demoted = ChangeMembers::RemoveVoters(BTreeSet::from([node.0]));
        self.change_retaining(demoted, true).await
    }

    pub(crate) async fn remove(&self, node: NodeId) -> Result<(), MemberError> {
        self.lead().await?;
        if self.address_of(node).is_none() {
            return Err(MemberError::Unknown(node));
        }
        self.forget(node).await
    }

    /// Updates this node's address in the membership if it has changed. Works only on the leader.
    pub(crate) async fn correct_own_address(&self) -> Result<(), MemberError> {
        let Some(address) = &self.address else {
            return Ok(());
        };
        match self.address_of(self.node) {
            Some(known) if known != *address => self.set_address(self.node, address).await,
            Some(_) | None => Ok(()),
        }
    }

    async fn promote_if_close(&self, node: NodeId) -> Result<Role, MemberError> {
        if self.voters().contains(&node) {
            return Ok(Role::Voter);
        }
        let behind = self.behind(node);
        if self.elastic || behind.is_none_or(|entries| entries > CLOSE_ENTRIES) {
            return Ok(Role::Learner);
        }
        self.change(ChangeMembers::AddVoterIds(BTreeSet::from([node.0])))
            .await?;
        Ok(Role::Voter)
    }

    async fn describe(&self, node: NodeId, address: &str) -> Result<Description, MemberError> {
        let described = self.caller.describe(address, DESCRIBE_WITHIN).await;
        let described = described.map_err(|source| MemberError::Unreachable {
            node,
            address: address.to_owned(),
            source,
        })?;
        if described.node != node {
            return Err(MemberError::OtherNode {
                address: address.to_owned(),
                node,
                found: described.node,
            });
        }
        Ok(described)
    }

    /// Adds a node to the membership, then tells it that it is admitted. Because of this order, an admitted node that
    /// is not a member must have been removed.
    async fn take_in(
        &self,
        node: NodeId,
        address: &str,
        described: &Description,
    ) -> Result<(), MemberError> {
        if let Some(cluster) = described.cluster
            && Some(cluster) != self.identity.cluster()
        {
            return Err(MemberError::OtherCluster { node, cluster });
        }
        self.check_level(node, described.level)?;
        match self.address_of(node) {
            Some(known) if known == address => {}
            Some(_) => self.set_address(node, address).await?,
            None => {
                let learner = BTreeMap::from([(node.0, BasicNode::new(address))]);
                self.change(ChangeMembers::AddNodes(learner)).await?;
            }
        }
        let applied = self.describe_self().applied;
        let admitted = self
            .caller
            .admit(node, address, applied, DESCRIBE_WITHIN)
            .await;
        admitted.map_err(|source| MemberError::Unreachable {
            node,
            address: address.to_owned(),
            source,
        })
    }

    /// Returns whether Raft is in joint consensus, between the two log entries of a voter change.
    fn between(&self) -> bool {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        raft.membership_config.membership().get_joint_config().len() > 1
    }

    async fn forget(&self, node: NodeId) -> Result<(), MemberError> {
        let voters = self.voters();
        let gone = BTreeSet::from([node.0]);
        if !voters.contains(&node) {
            return self.change(ChangeMembers::RemoveNodes(gone)).await;
        }
        if voters.len() == 1 {
            return Err(MemberError::LastVoter);
        }
        self.change(ChangeMembers::RemoveVoters(gone)).await
    }

    async fn set_address(&self, node: NodeId, address: &str) -> Result<(), MemberError> {
        let node = BTreeMap::from([(node.0, BasicNode::new(address))]);
        self.change(ChangeMembers::SetNodes(node)).await
    }

    async fn change(&self, change: ChangeMembers<u64, BasicNode>) -> Result<(), MemberError> {
        self.change_retaining(change, false).await
    }

    /// Applies one membership change at a time. With `retain`, removed voters become learners.
    ///
    /// First completes any change that an earlier leader or a timed-out caller left in joint consensus. Otherwise, a
    /// leader that is being removed would keep writing although it is no longer a voter.
    async fn change_retaining(
        &self,
        change: ChangeMembers<u64, BasicNode>,
        retain: bool,
    ) -> Result<(), MemberError> {
        let deadline = Instant::now() + self.timeout;
        let alone = tokio::time::timeout_at(deadline, self.changing.lock()).await;
        let _alone = alone.map_err(|_elapsed| MemberError::Busy)?;
        loop {
            let between = self.between();
            if !between && !self.voters().contains(&self.node) {
                return Err(MemberError::NotLeader { leader: None });
            }
            let next = if between {
                ChangeMembers::AddVoterIds(BTreeSet::new())
            } else {
                change.clone()
            };
            let changed = self.raft.change_membership(next, retain);
            let error = match tokio::time::timeout_at(deadline, changed).await {
                Err(_elapsed) => return Err(MemberError::Timeout),
                Ok(Ok(_)) if between => continue,
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(error)) => refused(error),
            };
            if !matches!(error, MemberError::Busy) || Instant::now() >= deadline {
                return Err(error);
            }
            tokio::time::sleep(BUSY_PAUSE).await;
        }
    }
}

fn refused(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> MemberError {
    let error = match error {
        RaftError::APIError(error) => error,
        RaftError::Fatal(Fatal::Stopped | Fatal::StorageError(_) | Fatal::Panicked) => {
            return MemberError::Stopped;
        }
    };
    match error {
        ClientWriteError::ForwardToLeader(forward) => MemberError::NotLeader {
            leader: forward.leader_id.map(NodeId),
        },
        ClientWriteError::LogEntryDiscarded(_) => MemberError::Timeout,
        ClientWriteError::ChangeMembershipError(error) => match error {
            ChangeMembershipError::EmptyMembership(_) => MemberError::LastVoter,
            ChangeMembershipError::LearnerNotFound(missing) => {
                MemberError::Unknown(NodeId(missing.node_id))
            }
            ChangeMembershipError::InProgress(_)
            | ChangeMembershipError::UncommittedLeaderLog(_)
            | ChangeMembershipError::UnsupportedMembershipTransition(_)
            | ChangeMembershipError::NodeMetadataChanged(_) => MemberError::Busy,
        },
        ClientWriteError::PreconditionFailed(_) => MemberError::Busy,
    }
}
