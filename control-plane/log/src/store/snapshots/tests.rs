//! Tests that a snapshot stored in chunks reads back unchanged, that a missing or damaged chunk is detected, and that
//! unused snapshots are deleted from the file.

use redb::ReadableTableMetadata as _;
use takt_domain::{CommandId, EventBatch, tenants};
use takt_model::{Revision, TenantId, UnixNano};
use uuid::Uuid;

use super::*;
use crate::LEVEL;
use crate::checkpoints;
use crate::store::Disk;

fn store() -> (tempfile::TempDir, LogStore) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("control.redb");
    let store = LogStore::open(Disk::File, &file, LEVEL).unwrap().unwrap();
    (dir, store)
}

/// Returns a state whose snapshot spans several chunks.
fn large() -> State {
    let mut state = State::default();
    for number in 0..20_000_u32 {
        let tenant = TenantId::new(&format!("tenant-{number}")).unwrap();
        let display_name = format!("{tenant} {}", "x".repeat(100));
        state.apply(&EventBatch {
            command: CommandId(Uuid::from_u128(u128::from(number))),
            actor: "test".into(),
            at: UnixNano(1),
            decided_at: state.revision,
            after: None,
            fingerprint: None,
            events: vec![
                tenants::Event::Created {
                    tenant,
                    display_name,
                }
                .into(),
            ],
        });
    }
    state
}

fn pieces_in_file(store: &LogStore) -> u64 {
    let count = |txn: &ReadTransaction| Ok(txn.open_table(CHUNKS)?.len()?);
    store.read_blocking(count).unwrap()
}

#[test]
fn a_snapshot_in_pieces_is_the_message_it_always_was() {
    let ((_dir, store), state) = (store(), large());
    let applied = AppliedRaftPosition::default();
    let sealed = store.write_snapshot(&state, &applied).unwrap();
    assert!(sealed.chunks > 3, "{}", sealed.chunks);
    let mut bytes = Vec::new();
    sealed.reader().read_to_end(&mut bytes).unwrap();
    assert_eq!(sealed.bytes, bytes.len() as u64);
    let whole = stored::Snapshot::decode(bytes.as_slice()).unwrap();
    assert_eq!(whole.encode_to_vec(), bytes);
    let one = stored::State::decode(whole.state.as_slice()).unwrap();
    assert_eq!(one.encode_to_vec(), whole.state);
    assert_eq!(sealed.decode().unwrap(), (state, applied));
}

#[test]
fn what_nobody_names_or_holds_is_swept() {
    let ((_dir, store), state) = (store(), State::default());
    let seal = || {
        store
            .write_snapshot(&state, &AppliedRaftPosition::default())
            .unwrap()
    };
    let (started_from, kept, held, dropped) = (seal(), seal(), seal(), seal());
    store
        .write_blocking(Durability::None, |txn| {
            set_current_snapshot(txn, &started_from)?;
            checkpoints::reset_to_snapshot(txn, Revision(0), &kept)
        })
        .unwrap();
    let each = held.chunks;
    let all = pieces_in_file(&store);
    drop((started_from, kept, dropped));
    store.delete_unused_snapshots().unwrap();
    assert_eq!(pieces_in_file(&store), all - each);
    assert!(held.decode().is_ok());
    drop(held);
    store.delete_unused_snapshots().unwrap();
    assert_eq!(pieces_in_file(&store), all - 2 * each);
    assert!(store.current_snapshot().unwrap().is_some());
}

#[test]
fn a_piece_that_is_gone_or_damaged_is_not_overlooked() {
    let ((_dir, store), state) = (store(), large());
    let sealed = store
        .write_snapshot(&state, &AppliedRaftPosition::default())
        .unwrap();
    let slot = sealed.guard.slot;
    let put = |piece: Option<&[u8]>| {
        store.write_blocking(Durability::None, |txn| {
            let mut table = txn.open_table(CHUNKS)?;
            match piece {
                Some(piece) => table.insert((slot, 2), piece)?.map(drop),
                None => table.remove((slot, 2))?.map(drop),
            };
            Ok(())
        })
    };
    let mut damaged = sealed.read_chunk(2).unwrap();
    damaged[1000] ^= 1;
    put(Some(&damaged)).unwrap();
    let read = sealed.decode().unwrap_err();
    assert_eq!(read.to_string(), "the snapshot checksum does not match");
    put(None).unwrap();
    assert!(sealed.decode().is_err());
}
