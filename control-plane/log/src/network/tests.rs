//! Tests that Raft messages round-trip through their protobuf form.

use futures::StreamExt as _;
use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest};
use openraft::{EntryPayload, LogId};
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use takt_control_wire::takt::control::raft::v1 as wire;
use takt_domain::{CommandId, EventBatch, tenants};
use takt_model::{Revision, TenantId, UnixNano};
use uuid::Uuid;

use super::{append_request_from_wire, append_request_to_wire, messages, snapshot_stream};
use crate::LEVEL;
use crate::store::{CHUNK_BYTES, Disk, LogStore, Snapshot, SnapshotWriter};
use crate::types::{AppliedRaftPosition, Entry, LeaderId, TypeConfig, Vote};

fn entry(index: u64, name_bytes: usize) -> Entry {
    let created = tenants::Event::Created {
        tenant: TenantId::new("a").unwrap(),
        display_name: "n".repeat(name_bytes),
    };
    let batch = EventBatch {
        command: CommandId(Uuid::from_u128(u128::from(index))),
        actor: "test".into(),
        at: UnixNano(1),
        decided_at: Revision(index),
        after: None,
        fingerprint: None,
        events: vec![created.into()],
    };
    Entry {
        log_id: LogId::new(3.into(), index),
        payload: EntryPayload::Normal(batch),
    }
}

fn vote() -> Vote {
    Vote {
        leader_id: LeaderId {
            term: 3,
            voted_for: 2,
        },
        committed: true,
    }
}

fn request(entries: Vec<Entry>) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: vote(),
        prev_log_id: Some(LogId::new(2.into(), 9)),
        entries,
        leader_commit: Some(LogId::new(2.into(), 8)),
    }
}

#[test]
fn entries_arrive_as_they_were_sent() {
    let sent = request((10..20).map(|index| entry(index, 5)).collect());
    let (message, last_sent) = append_request_to_wire(wire::Route::default(), &sent, 1 << 20);
    assert_eq!(last_sent, Some(LogId::new(3.into(), 19)));
    let bytes = message.encode_to_vec();
    let message = wire::AppendEntriesRequest::decode(bytes.as_slice()).unwrap();
    let received = append_request_from_wire(message).unwrap();
    assert_eq!(format!("{received:?}"), format!("{sent:?}"));
}

#[test]
fn more_entries_than_one_message_holds_are_cut_but_never_to_nothing() {
    let sent = request((10..20).map(|index| entry(index, 1000)).collect());
    let (message, cut) = append_request_to_wire(wire::Route::default(), &sent, 3500);
    assert_eq!(message.entries.len(), 3);
    assert_eq!(cut, Some(LogId::new(3.into(), 12)));
    let (message, cut) = append_request_to_wire(wire::Route::default(), &sent, 10);
    assert_eq!(message.entries.len(), 1);
    assert_eq!(cut, Some(LogId::new(3.into(), 10)));
}

#[test]
fn a_follower_acknowledges_only_the_entries_that_were_sent() {
    let heartbeat = request(Vec::new());
    let too_long = request((10..20).map(|index| entry(index, 1000)).collect());
    let previous = heartbeat.prev_log_id;

    for (sent, expected) in [
        (heartbeat, previous),
        (too_long, Some(LogId::new(3.into(), 12))),
    ] {
        let (_, last_sent) = append_request_to_wire(wire::Route::default(), &sent, 3500);
        let response = messages::append_response_to_wire(Ok(last_sent));
        let result = messages::append_response_from_wire(response, previous, last_sent);
        assert_eq!(result.unwrap(), Ok(expected));
    }
}

#[test]
fn a_conflict_names_the_previous_entry_of_the_request() {
    let previous = LogId::new(2.into(), 9);
    let last_sent = Some(LogId::new(3.into(), 12));
    let conflict = Err(AppendError::Conflict {
        log_id: previous,
        hint: None,
    });

    let response = messages::append_response_to_wire(conflict.clone());
    let result = messages::append_response_from_wire(response, Some(previous), last_sent);
    assert_eq!(result.unwrap(), conflict);

    // The start of the log cannot conflict.
    assert!(messages::append_response_from_wire(response, None, last_sent).is_err());
}

#[test]
fn a_leadership_transfer_counts_only_for_followers_of_the_leader_that_asked_for_it() {
    let leader = vote();
    let received = |transfer_from: Option<Vote>, own_vote: Vote| {
        let sent = VoteRequest {
            vote: Vote::new(4, 1),
            last_log_id: None,
            leadership_transfer_from: transfer_from,
        };
        let ballot = messages::vote_request_to_wire(&sent);
        let request = messages::vote_request_from_wire(Some(ballot), own_vote).unwrap();
        request.leadership_transfer_from
    };

    assert_eq!(received(Some(leader), leader), Some(leader));
    assert_eq!(received(None, leader), None);

    let older_leader = Vote::new_committed(2, 3);
    let newer_leader = Vote::new_committed(4, 3);
    let candidate = Vote::new(3, 3);
    for other in [older_leader, newer_leader, candidate] {
        assert_eq!(received(Some(leader), other), None, "{other}");
    }
}

#[tokio::test]
async fn a_snapshot_travels_in_pieces_behind_its_head() {
    use wire::install_snapshot_request::Part;
    let bytes: Vec<u8> = (0..CHUNK_BYTES * 2 + 7)
        .map(|at| u8::try_from(at % 251).unwrap())
        .collect();
    let dir = tempfile::tempdir().unwrap();
    let store = LogStore::open(Disk::File, &dir.path().join("control.redb"), LEVEL);
    let mut sealing = SnapshotWriter::begin(&store.unwrap().unwrap());
    for piece in bytes.chunks(CHUNK_BYTES) {
        sealing.write(piece).unwrap();
    }
    let applied = AppliedRaftPosition {
        last: Some(LogId::new(3.into(), 12)),
        ..AppliedRaftPosition::default()
    };
    let snapshot = Snapshot {
        meta: applied.snapshot_meta(),
        snapshot: sealing.finish(applied.clone()).unwrap(),
    };
    let mut sent: Vec<_> = snapshot_stream(wire::Route::default(), &vote(), snapshot)
        .await
        .unwrap()
        .map(|request| request.part.unwrap())
        .collect()
        .await;
    let Part::Head(head) = sent.remove(0) else {
        panic!("the head comes first");
    };
    assert_eq!(head.length, bytes.len() as u64);
    let checksum = head.checksum.clone();
    assert_eq!(checksum, Sha256::digest(&bytes).as_slice());
    assert_eq!(
        messages::snapshot_header_from_wire(head).unwrap(),
        (vote(), applied)
    );
    assert_eq!(sent.len(), 3);
    let joined: Vec<u8> = sent
        .into_iter()
        .flat_map(|part| match part {
            Part::Bytes(bytes) => bytes,
            Part::Head(_) => panic!("one head is enough"),
        })
        .collect();
    assert_eq!(joined, bytes);
}
