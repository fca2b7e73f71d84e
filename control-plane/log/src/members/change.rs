//! Membership changes, which run on the leader: adding, promoting, demoting and removing nodes, and changing addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, Fatal, RaftError};
use openraft::{BasicNode, ChangeMembers};
use takt_model::NodeId;
use tokio::time::Instant;

use super::{DESCRIBE_TIMEOUT, MembershipChangeError, MembershipManager, RaftRole};
use crate::calls::MemberStatus;
use crate::types::TypeConfig;

/// Maximum number of Raft entries by which a learner may lag behind the leader and still be promoted to voter.
const MAX_PROMOTION_LAG: u64 = 1000;
const BUSY_PAUSE: Duration = Duration::from_millis(50);

impl MembershipManager {
    /// Adds the node at `address` as a learner, and returns its ID.
    pub(crate) async fn add(&self, address: &str) -> Result<NodeId, MembershipChangeError> {
        self.ensure_leader().await?;
        let described = self
            .client
            .fetch_member_status(address, DESCRIBE_TIMEOUT)
            .await;
        let described = described.map_err(|source| MembershipChangeError::NoNodeAtAddress {
            address: address.to_owned(),
            source,
        })?;
        let node = described.node;
        // Check this first, so that a rejected node causes no removal.
        self.check_format_level(node, described.level)?;
        if described.cluster.is_none() && self.address_of(node).is_some() {
            self.remove_from_membership(node).await?;
        }
        self.add_learner(node, address, &described).await?;
        Ok(node)
    }

    /// Handles a join request: adds the node as a learner, or promotes it if it has caught up. Returns the node's role.
    /// `blank` means that the node knows of no cluster, because it is new or lost its disk.
    pub(crate) async fn handle_join(
        &self,
        node: NodeId,
        address: &str,
        blank: bool,
    ) -> Result<RaftRole, MembershipChangeError> {
        self.ensure_leader().await?;
        let known = self.address_of(node);
        match known {
            Some(known) if !blank && known == address => {
                return self.promote_if_caught_up(node).await;
            }
            None if !blank && !self.elastic => return Err(MembershipChangeError::Removed(node)),
            Some(_) if blank => self.remove_from_membership(node).await?,
            Some(_) | None => {}
        }
        let described = self.fetch_member_status(node, address).await?;
        self.add_learner(node, address, &described).await?;
        Ok(RaftRole::Learner)
    }

    /// Waits for a learner to catch up, then promotes it to voter if it supports the cluster's
    /// feature level. It may have restarted with an older version since it was added.
    pub(crate) async fn promote(&self, node: NodeId) -> Result<(), MembershipChangeError> {
        self.ensure_leader().await?;
        let Some(address) = self.address_of(node) else {
            return Err(MembershipChangeError::Unknown(node));
        };
        let deadline = Instant::now() + self.timeout;
        loop {
            match self.replication_lag(node) {
                Some(entries) if entries <= MAX_PROMOTION_LAG => break,
                _ if Instant::now() < deadline => {
                    tokio::time::sleep(BUSY_PAUSE).await;
                }
                entries => {
                    let entries = entries.unwrap_or_else(|| self.last_raft_log_index());
                    return Err(MembershipChangeError::Behind { node, entries });
                }
            }
        }
        if !self.voters().contains(&node) {
            let learner = self.fetch_member_status(node, &address).await?;
            self.check_format_level(node, learner.level)?;
        }
        self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::from([node.0])))
            .await
    }

    /// Demotes a voter to learner.
    pub(crate) async fn demote(&self, node: NodeId) -> Result<(), MembershipChangeError> {
        self.ensure_leader().await?;
        if !self.voters().contains(&node) {
            return Err(MembershipChangeError::NotVoter(node));
        }
        let demoted = ChangeMembers::RemoveVoters(BTreeSet::from([node.0]));
        self.apply_membership_change(demoted, true).await
    }

    pub(crate) async fn remove(&self, node: NodeId) -> Result<(), MembershipChangeError> {
        self.ensure_leader().await?;
        if self.address_of(node).is_none() {
            return Err(MembershipChangeError::Unknown(node));
        }
        self.remove_from_membership(node).await
    }

    /// Updates this node's address in the membership if it has changed. Works only on the leader.
    pub(crate) async fn update_own_address(&self) -> Result<(), MembershipChangeError> {
        let Some(address) = &self.address else {
            return Ok(());
        };
        match self.address_of(self.node) {
            Some(known) if known != *address => self.set_address(self.node, address).await,
            Some(_) | None => Ok(()),
        }
    }

    async fn promote_if_caught_up(&self, node: NodeId) -> Result<RaftRole, MembershipChangeError> {
        if self.voters().contains(&node) {
            return Ok(RaftRole::Voter);
        }
        let behind = self.replication_lag(node);
        if self.elastic || behind.is_none_or(|entries| entries > MAX_PROMOTION_LAG) {
            return Ok(RaftRole::Learner);
        }
        self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::from([node.0])))
            .await?;
        Ok(RaftRole::Voter)
    }

    async fn fetch_member_status(
        &self,
        node: NodeId,
        address: &str,
    ) -> Result<MemberStatus, MembershipChangeError> {
        let described = self
            .client
            .fetch_member_status(address, DESCRIBE_TIMEOUT)
            .await;
        let described = described.map_err(|source| MembershipChangeError::Unreachable {
            node,
            address: address.to_owned(),
            source,
        })?;
        if described.node != node {
            return Err(MembershipChangeError::OtherNode {
                address: address.to_owned(),
                node,
                found: described.node,
            });
        }
        Ok(described)
    }

    /// Adds a node to the Raft membership as a learner, and only then notifies the node of its admission. So if a node
    /// has been notified but is not a member, that node must have been removed later.
    async fn add_learner(
        &self,
        node: NodeId,
        address: &str,
        described: &MemberStatus,
    ) -> Result<(), MembershipChangeError> {
        if let Some(cluster) = described.cluster
            && Some(cluster) != self.identity.cluster()
        {
            return Err(MembershipChangeError::OtherCluster { node, cluster });
        }
        self.check_format_level(node, described.level)?;
        match self.address_of(node) {
            Some(known) if known == address => {}
            Some(_) => self.set_address(node, address).await?,
            None => self.add_to_membership(address, described).await?,
        }
        let applied = self.own_member_status().applied;
        let admitted = self
            .client
            .notify_node_admitted(node, address, applied, DESCRIBE_TIMEOUT)
            .await;
        admitted.map_err(|source| MembershipChangeError::Unreachable {
            node,
            address: address.to_owned(),
            source,
        })
    }

    /// Commits a membership with a new learner. Removes the learner again if the feature level
    /// has risen above its own meanwhile.
    ///
    /// An earlier check cannot see a new level that is in the log but not committed yet. This check
    /// is final: every entry before the new membership is applied, and the level rises after it
    /// only if the learner supports that.
    async fn add_to_membership(
        &self,
        address: &str,
        described: &MemberStatus,
    ) -> Result<(), MembershipChangeError> {
        let node = described.node;
        let learner = BTreeMap::from([(node.0, BasicNode::new(address))]);
        self.change_membership(ChangeMembers::AddNodes(learner))
            .await?;

        let supported = self.check_format_level(node, described.level);
        if supported.is_err() {
            self.remove_from_membership(node).await?;
        }
        supported
    }

    /// Returns whether Raft is in joint consensus, between the two log entries of a voter change.
    fn is_in_joint_consensus(&self) -> bool {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        raft.membership_config.membership().get_joint_config().len() > 1
    }

    async fn remove_from_membership(&self, node: NodeId) -> Result<(), MembershipChangeError> {
        let voters = self.voters();
        let gone = BTreeSet::from([node.0]);
        if !voters.contains(&node) {
            return self
                .change_membership(ChangeMembers::RemoveNodes(gone))
                .await;
        }
        if voters.len() == 1 {
            return Err(MembershipChangeError::LastVoter);
        }
        self.change_membership(ChangeMembers::RemoveVoters(gone))
            .await
    }

    async fn set_address(&self, node: NodeId, address: &str) -> Result<(), MembershipChangeError> {
        let node = BTreeMap::from([(node.0, BasicNode::new(address))]);
        self.change_membership(ChangeMembers::SetNodes(node)).await
    }

    async fn change_membership(
        &self,
        change: ChangeMembers<u64, BasicNode>,
    ) -> Result<(), MembershipChangeError> {
        self.apply_membership_change(change, false).await
    }

    /// Changes the Raft membership, after waiting for any other change to finish. If `retain` is set, removed voters
    /// stay as learners.
    ///
    /// First completes any change that an earlier leader or a timed-out caller left half done (in joint consensus).
    /// Otherwise, a leader that is being removed would keep writing although it is no longer a voter.
    async fn apply_membership_change(
        &self,
        change: ChangeMembers<u64, BasicNode>,
        retain: bool,
    ) -> Result<(), MembershipChangeError> {
        let deadline = Instant::now() + self.timeout;
        let alone = tokio::time::timeout_at(deadline, self.changing.lock()).await;
        let _alone = alone.map_err(|_elapsed| MembershipChangeError::Busy)?;
        loop {
            let is_joint = self.is_in_joint_consensus();
            if !is_joint && !self.voters().contains(&self.node) {
                return Err(MembershipChangeError::NotLeader { leader: None });
            }
            let next = if is_joint {
                ChangeMembers::AddVoterIds(BTreeSet::new())
            } else {
                change.clone()
            };
            let changed = self.raft.change_membership(next, retain);
            let error = match tokio::time::timeout_at(deadline, changed).await {
                Err(_elapsed) => return Err(MembershipChangeError::Timeout),
                Ok(Ok(_)) if is_joint => continue,
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(error)) => to_membership_error(error),
            };
            if !matches!(error, MembershipChangeError::Busy) || Instant::now() >= deadline {
                return Err(error);
            }
            tokio::time::sleep(BUSY_PAUSE).await;
        }
    }
}

fn to_membership_error(
    error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>,
) -> MembershipChangeError {
    let error = match error {
        RaftError::APIError(error) => error,
        RaftError::Fatal(Fatal::Stopped | Fatal::StorageError(_) | Fatal::Panicked) => {
            return MembershipChangeError::Stopped;
        }
    };
    match error {
        ClientWriteError::ForwardToLeader(forward) => MembershipChangeError::NotLeader {
            leader: forward.leader_id.map(NodeId),
        },
        ClientWriteError::LogEntryDiscarded(_) => MembershipChangeError::Timeout,
        ClientWriteError::ChangeMembershipError(error) => match error {
            ChangeMembershipError::EmptyMembership(_) => MembershipChangeError::LastVoter,
            ChangeMembershipError::LearnerNotFound(missing) => {
                MembershipChangeError::Unknown(NodeId(missing.node_id))
            }
            ChangeMembershipError::InProgress(_)
            | ChangeMembershipError::UncommittedLeaderLog(_)
            | ChangeMembershipError::UnsupportedMembershipTransition(_)
            | ChangeMembershipError::NodeMetadataChanged(_) => MembershipChangeError::Busy,
            // Only custom quorum rules raise these, and Takt uses majorities.
            ChangeMembershipError::UnprovenReadWriteIntersection(_)
            | ChangeMembershipError::WriteVoterWithoutReceiveLogs(_)
            | ChangeMembershipError::UserDefined(_) => {
                tracing::error!(%error, "Raft rejected a change of the members");
                MembershipChangeError::Stopped
            }
        },
        ClientWriteError::PreconditionFailed(_) => MembershipChangeError::Busy,
    }
}
