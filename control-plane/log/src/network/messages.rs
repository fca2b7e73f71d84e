//! Converts Raft messages between openraft's types and Takt's protobuf messages.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use prost::Message as _;
use takt_control_wire::takt::control::log::v1 as stored;
use takt_control_wire::takt::control::raft::v1 as wire;

use crate::codec::{
    DecodeError, applied_position_from_stored, applied_position_to_stored, entry_from_stored,
    entry_to_stored, log_id_from_stored, log_id_to_stored, vote_from_stored, vote_to_stored,
};
use crate::store::StoredSnapshot;
use crate::types::{AppliedRaftPosition, RaftLogId, TypeConfig, Vote};

/// Converts an append request to protobuf, with at most `max` bytes of entries but at least the
/// first entry. Also returns the log ID up to which the follower matches if it accepts the message.
pub(crate) fn append_request_to_wire(
    route: wire::Route,
    rpc: &AppendEntriesRequest<TypeConfig>,
    max: usize,
) -> (wire::AppendEntriesRequest, Option<RaftLogId>) {
    let mut bytes = 0;
    let mut entries = Vec::with_capacity(rpc.entries.len());
    for entry in &rpc.entries {
        let entry = entry_to_stored(entry);
        bytes += entry.encoded_len();
        if bytes > max && !entries.is_empty() {
            break;
        }
        entries.push(entry);
    }

    let last_entry = rpc.entries[..entries.len()].last();
    let last_sent = last_entry.map(|entry| entry.log_id).or(rpc.prev_log_id);
    let request = wire::AppendEntriesRequest {
        route: Some(route),
        vote: Some(vote_to_stored(&rpc.vote)),
        previous: rpc.prev_log_id.as_ref().map(log_id_to_stored),
        entries,
        committed: rpc.leader_commit.as_ref().map(log_id_to_stored),
    };
    (request, last_sent)
}

pub(crate) fn append_request_from_wire(
    request: wire::AppendEntriesRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, DecodeError> {
    Ok(AppendEntriesRequest {
        vote: decode_required_vote(request.vote)?,
        prev_log_id: request.previous.map(log_id_from_stored),
        entries: request
            .entries
            .into_iter()
            .map(entry_from_stored)
            .collect::<Result<_, _>>()?,
        leader_commit: request.committed.map(log_id_from_stored),
    })
}

pub(crate) fn append_response_to_wire(
    response: AppendResult<TypeConfig>,
) -> wire::AppendEntriesResponse {
    use wire::append_entries_response::Outcome;
    let outcome = match response {
        // A follower accepts a message as a whole, so the leader already knows the last log ID.
        Ok(_) => Outcome::Appended(wire::Appended {}),
        Err(AppendError::Conflict { log_id: _, hint: _ }) => Outcome::Conflict(wire::Conflict {}),
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(vote_to_stored(&vote)),
    };
    wire::AppendEntriesResponse {
        outcome: Some(outcome),
    }
}

/// Converts the response to a message whose entries follow `previous` and end with `last_sent`.
pub(crate) fn append_response_from_wire(
    response: wire::AppendEntriesResponse,
    previous: Option<RaftLogId>,
    last_sent: Option<RaftLogId>,
) -> Result<AppendResult<TypeConfig>, DecodeError> {
    use wire::append_entries_response::Outcome;
    Ok(match response.outcome.ok_or(DecodeError::UnknownKind)? {
        Outcome::Appended(wire::Appended {}) => Ok(last_sent),
        Outcome::AppendedUpTo(up_to) => Ok(up_to.last.map(log_id_from_stored)),
        Outcome::Conflict(wire::Conflict {}) => Err(AppendError::Conflict {
            log_id: previous.ok_or(DecodeError::Missing("previous"))?,
            hint: None,
        }),
        Outcome::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_stored(vote))),
    })
}

pub(crate) fn vote_request_to_wire(rpc: &VoteRequest<TypeConfig>) -> wire::Ballot {
    wire::Ballot {
        vote: Some(vote_to_stored(&rpc.vote)),
        last: rpc.last_log_id.as_ref().map(log_id_to_stored),
        transfer: rpc.leadership_transfer_from.is_some(),
    }
}

/// Converts a ballot that a voter with `own_vote` has received.
///
/// A ballot says that a leader asked for the election, but not which leader. It is the leader of
/// the term before the candidate's, and a term has at most one. A voter that follows another leader
/// sees an ordinary election, so a delayed ballot cannot depose that leader.
pub(crate) fn vote_request_from_wire(
    ballot: Option<wire::Ballot>,
    own_vote: Vote,
) -> Result<VoteRequest<TypeConfig>, DecodeError> {
    let ballot = ballot.ok_or(DecodeError::Missing("ballot"))?;
    let vote = decode_required_vote(ballot.vote)?;

    let previous_term = vote.leader_id.term.checked_sub(1);
    let follows_previous_leader =
        own_vote.committed && Some(own_vote.leader_id.term) == previous_term;

    Ok(VoteRequest {
        vote,
        last_log_id: ballot.last.map(log_id_from_stored),
        leadership_transfer_from: (ballot.transfer && follows_previous_leader).then_some(own_vote),
    })
}

pub(crate) fn vote_response_to_wire(response: &VoteResponse<TypeConfig>) -> wire::Verdict {
    wire::Verdict {
        vote: Some(vote_to_stored(&response.vote)),
        granted: response.vote_granted,
        last: response.last_log_id.as_ref().map(log_id_to_stored),
    }
}

pub(crate) fn vote_response_from_wire(
    verdict: Option<wire::Verdict>,
) -> Result<VoteResponse<TypeConfig>, DecodeError> {
    let verdict = verdict.ok_or(DecodeError::Missing("verdict"))?;
    Ok(VoteResponse {
        vote: decode_required_vote(verdict.vote)?,
        vote_granted: verdict.granted,
        last_log_id: verdict.last.map(log_id_from_stored),
    })
}

pub(crate) fn transfer_request_to_wire(
    route: wire::Route,
    rpc: &TransferLeaderRequest<TypeConfig>,
) -> wire::TransferLeaderRequest {
    wire::TransferLeaderRequest {
        route: Some(route),
        vote: Some(vote_to_stored(rpc.from_leader())),
        leader: *rpc.to_node_id(),
        last: rpc.last_log_id().map(log_id_to_stored),
    }
}

pub(crate) fn transfer_request_from_wire(
    request: wire::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, DecodeError> {
    let last = request.last.map(log_id_from_stored);
    Ok(TransferLeaderRequest::new(
        decode_required_vote(request.vote)?,
        request.leader,
        last,
    ))
}

pub(crate) fn transfer_response_to_wire(
    response: TransferLeaderResponse<TypeConfig>,
) -> wire::TransferLeaderResponse {
    use wire::transfer_leader_response::Outcome;
    let outcome = match response {
        Ok(()) => Outcome::Accepted(wire::Accepted {}),
        Err(TransferLeaderError::VoteChanged { expected, actual }) => {
            Outcome::VoteChanged(wire::VoteChanged {
                expected: Some(vote_to_stored(&expected)),
                actual: Some(vote_to_stored(&actual)),
            })
        }
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
            Outcome::LogBehind(wire::LogBehind {
                expected: expected.as_ref().map(log_id_to_stored),
                actual: actual.as_ref().map(log_id_to_stored),
            })
        }
    };
    wire::TransferLeaderResponse {
        outcome: Some(outcome),
    }
}

pub(crate) fn transfer_response_from_wire(
    response: wire::TransferLeaderResponse,
) -> Result<TransferLeaderResponse<TypeConfig>, DecodeError> {
    use wire::transfer_leader_response::Outcome;
    Ok(match response.outcome.ok_or(DecodeError::UnknownKind)? {
        Outcome::Accepted(wire::Accepted {}) => Ok(()),
        Outcome::VoteChanged(changed) => Err(TransferLeaderError::VoteChanged {
            expected: decode_required_vote(changed.expected)?,
            actual: decode_required_vote(changed.actual)?,
        }),
        Outcome::LogBehind(behind) => Err(TransferLeaderError::LogNotFlushed {
            expected: behind.expected.map(log_id_from_stored),
            actual: behind.actual.map(log_id_from_stored),
        }),
    })
}

pub(crate) fn snapshot_header_to_wire(
    route: wire::Route,
    vote: &Vote,
    sealed: &StoredSnapshot,
    checksum: Vec<u8>,
) -> wire::SnapshotHead {
    wire::SnapshotHead {
        route: Some(route),
        vote: Some(vote_to_stored(vote)),
        applied: Some(applied_position_to_stored(&sealed.applied)),
        length: sealed.bytes,
        checksum,
    }
}

pub(crate) fn snapshot_header_from_wire(
    head: wire::SnapshotHead,
) -> Result<(Vote, AppliedRaftPosition), DecodeError> {
    let applied = head.applied.ok_or(DecodeError::Missing("applied"))?;
    Ok((
        decode_required_vote(head.vote)?,
        applied_position_from_stored(applied)?,
    ))
}

pub(crate) fn decode_required_vote(vote: Option<stored::Vote>) -> Result<Vote, DecodeError> {
    vote.map(vote_from_stored)
        .ok_or(DecodeError::Missing("vote"))
}
