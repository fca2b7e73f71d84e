//! Stored form of Raft's log entries, votes and membership.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{BasicNode, EntryPayload, LogId, Membership, StoredMembership};
use prost::Message as _;
use takt_control_wire::takt::control::log::v1 as stored;

use super::{DecodeError, batch_from_stored, batch_to_stored};
use crate::types::{AppliedRaftPosition, Entry, LeaderId, RaftLogId, RaftMembership, Vote};

pub(crate) fn log_id_to_stored(id: &RaftLogId) -> stored::LogId {
    stored::LogId {
        term: id.leader_id.term,
        index: id.index,
    }
}

pub(crate) fn log_id_from_stored(id: stored::LogId) -> RaftLogId {
    LogId::new(id.term.into(), id.index)
}

pub(crate) fn vote_to_stored(vote: &Vote) -> stored::Vote {
    stored::Vote {
        term: vote.leader_id.term,
        node: vote.leader_id.voted_for,
        committed: vote.committed,
    }
}

pub(crate) fn vote_from_stored(vote: stored::Vote) -> Vote {
    Vote {
        leader_id: LeaderId {
            term: vote.term,
            voted_for: vote.node,
        },
        committed: vote.committed,
    }
}

pub(crate) fn entry_to_stored(entry: &Entry) -> stored::Entry {
    use stored::entry::Payload;
    let payload = match &entry.payload {
        EntryPayload::Blank => None,
        EntryPayload::Normal(batch) => Some(Payload::Batch(batch_to_stored(batch).encode_to_vec())),
        EntryPayload::Membership(membership) => {
            Some(Payload::Membership(membership_to_stored(membership)))
        }
    };
    stored::Entry {
        id: Some(log_id_to_stored(&entry.log_id)),
        payload,
    }
}

pub(crate) fn decode_entry(bytes: &[u8]) -> Result<Entry, DecodeError> {
    entry_from_stored(stored::Entry::decode(bytes)?)
}

pub(crate) fn entry_from_stored(entry: stored::Entry) -> Result<Entry, DecodeError> {
    use stored::entry::Payload;
    let payload = match entry.payload {
        None => EntryPayload::Blank,
        Some(Payload::Batch(bytes)) => {
            EntryPayload::Normal(batch_from_stored(stored::Batch::decode(bytes.as_slice())?)?)
        }
        Some(Payload::Membership(membership)) => {
            EntryPayload::Membership(membership_from_stored(membership)?)
        }
    };
    let log_id = log_id_from_stored(entry.id.ok_or(DecodeError::Missing("entry.id"))?);
    Ok(Entry { log_id, payload })
}

fn membership_to_stored(membership: &Membership<u64, BasicNode>) -> stored::Membership {
    stored::Membership {
        configs: membership
            .get_joint_config()
            .iter()
            .map(|voters| stored::Voters {
                nodes: voters.iter().copied().collect(),
            })
            .collect(),
        nodes: membership
            .nodes()
            .map(|(id, node)| (*id, node.addr.clone()))
            .collect(),
    }
}

fn membership_from_stored(
    membership: stored::Membership,
) -> Result<Membership<u64, BasicNode>, DecodeError> {
    let configs: Vec<BTreeSet<u64>> = membership
        .configs
        .into_iter()
        .map(|voters| voters.nodes.into_iter().collect())
        .collect();
    let nodes: BTreeMap<u64, BasicNode> = membership
        .nodes
        .into_iter()
        .map(|(id, addr)| (id, BasicNode { addr }))
        .collect();
    Ok(Membership::new(configs, nodes)?)
}

pub(crate) fn applied_position_to_stored(applied: &AppliedRaftPosition) -> stored::Applied {
    stored::Applied {
        last: applied.last.as_ref().map(log_id_to_stored),
        membership: Some(stored::StoredMembership {
            id: applied.membership.log_id().as_ref().map(log_id_to_stored),
            membership: Some(membership_to_stored(applied.membership.membership())),
        }),
    }
}

pub(crate) fn applied_position_from_stored(
    applied: stored::Applied,
) -> Result<AppliedRaftPosition, DecodeError> {
    let membership = match applied.membership {
        Some(stored) => raft_membership_from_stored(stored)?,
        None => RaftMembership::default(),
    };
    Ok(AppliedRaftPosition {
        last: applied.last.map(log_id_from_stored),
        membership,
    })
}

fn raft_membership_from_stored(
    stored: stored::StoredMembership,
) -> Result<RaftMembership, DecodeError> {
    let membership = match stored.membership {
        Some(membership) => membership_from_stored(membership)?,
        None => Membership::default(),
    };
    Ok(StoredMembership::new(
        stored.id.map(log_id_from_stored),
        membership,
    ))
}
