//! Read-only queries about the membership, as this node sees it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use takt_model::{NodeId, Term};

use super::{ClusterStatus, DESCRIBE_TIMEOUT, Member, MembershipManager, RaftRole};
use crate::calls::MemberStatus;
use crate::types::RaftMembership;

/// Number of election timeouts after which this node considers its contact with the cluster lost. By then, the other
/// nodes may have committed changes without this node.
const SILENT_ELECTIONS: u32 = 5;

impl MembershipManager {
    /// Returns the cluster's members, after requesting the status of each.
    pub(crate) async fn describe_cluster(&self) -> ClusterStatus {
        let (leader, term, members) = {
            let metrics = self.raft.metrics();
            let raft = metrics.borrow_watched();
            let membership = raft.membership_config.membership();
            let voters: BTreeSet<u64> = membership.voter_ids().collect();
            let members: Vec<(NodeId, String, bool)> = membership
                .nodes()
                .map(|(id, node)| (NodeId(*id), node.addr.clone(), voters.contains(id)))
                .collect();
            (
                raft.current_leader.map(NodeId),
                Term(raft.current_term),
                members,
            )
        };
        let requests = members
            .into_iter()
            .map(|(node, address, voter)| async move {
                let description = if node == self.node {
                    Some(self.own_member_status())
                } else {
                    let response = self
                        .client
                        .fetch_member_status(&address, DESCRIBE_TIMEOUT)
                        .await
                        .ok();
                    response.filter(|response| response.node == node)
                };
                let role = match voter {
                    true if leader == Some(node) => RaftRole::Leader,
                    true => RaftRole::Voter,
                    false => RaftRole::Learner,
                };
                Member {
                    node,
                    address,
                    role,
                    description,
                }
            });
        ClusterStatus {
            id: self.identity.cluster(),
            node: self.node,
            term,
            leader,
            level: self.published.state.load().cluster.level,
            members: join_all(requests).await,
        }
    }

    pub(crate) fn own_member_status(&self) -> MemberStatus {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        MemberStatus {
            node: self.node,
            cluster: self.identity.cluster(),
            level: self.level,
            term: Term(raft.current_term),
            leader: raft.current_leader.map(NodeId),
            revision: self.published.state.load().revision,
            applied: raft.last_applied.map_or(0, |id| id.index),
        }
    }

    /// Returns the newest membership in this node's log, which may not be committed yet.
    pub(crate) fn membership(&self) -> Arc<RaftMembership> {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        Arc::clone(&raft.membership_config)
    }

    /// Returns the address that the membership records for a node.
    pub(crate) fn address_of(&self, node: NodeId) -> Option<String> {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        let membership = raft.membership_config.membership();
        membership.get_node(&node.0).map(|node| node.addr.clone())
    }

    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.raft
            .metrics()
            .borrow_watched()
            .current_leader
            .map(NodeId)
    }

    /// Returns whether this node is in contact with its cluster. A follower must have heard recently from the leader,
    /// and the leader from a majority. Raft's leader ID cannot show this, because a node that is disconnected keeps
    /// the last leader ID that it knew.
    pub(crate) fn has_leader_contact(&self) -> bool {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        let silence = match raft.current_leader {
            None => None,
            Some(leader) if leader != self.node.0 => {
                self.last_leader_contact.lock().map(|at| at.elapsed())
            }
            Some(_) if raft.membership_config.voter_ids().eq([self.node.0]) => return true,
            Some(_) => raft.last_quorum_acked.map(|at| at.elapsed()),
        };
        silence.is_some_and(|it| it < self.election_timeout.saturating_mul(SILENT_ELECTIONS))
    }

    pub(crate) fn voters(&self) -> BTreeSet<NodeId> {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        raft.membership_config.voter_ids().map(NodeId).collect()
    }

    /// Returns the ID and address of every other member.
    pub(crate) fn other_members(&self) -> Vec<(NodeId, String)> {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        raft.membership_config
            .membership()
            .nodes()
            .filter(|(id, _)| **id != self.node.0)
            .map(|(id, node)| (NodeId(*id), node.addr.clone()))
            .collect()
    }

    /// Returns how many entries a member lags behind, or `None` if this node has replicated nothing to it yet.
    pub(crate) fn replication_lag(&self, node: NodeId) -> Option<u64> {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        let matched = raft.replication.as_ref()?.get(&node.0)?.as_ref()?.index;
        Some(
            raft.last_log_index
                .unwrap_or_default()
                .saturating_sub(matched),
        )
    }

    pub(super) fn last_raft_log_index(&self) -> u64 {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        raft.last_log_index.unwrap_or_default()
    }
}
