//! Tests that every released event can still be decoded, and that every state round-trips through a snapshot.

use std::path::Path;
use std::sync::Arc;

use proptest::prelude::*;
use prost::Message as _;
use takt_domain::overrides::LayerOverrides;
use takt_domain::tenants::BlockFormat;
use takt_domain::{OverrideLayer, RecentCommands, State, Tenant, TenantStatus};
use takt_model::TenantId;

use super::*;
use crate::types::AppliedRaftPosition;

mod access;
mod cluster;
mod decisions;
mod digest;
mod first;
mod jobs;
mod ledger;
mod licences;
mod nodes;
mod overrides;
mod policies;
mod ring;
mod rules;
mod tenants;

/// Returns an example of every event. Add new examples at the end, because the released snapshot
/// depends on their positions.
fn corpus() -> Vec<(&'static str, Event)> {
    [
        first::corpus(),
        access::corpus(),
        cluster::corpus(),
        ring::corpus(),
        nodes::corpus(),
        jobs::corpus(),
        policies::corpus(),
        decisions::corpus(),
        overrides::corpus(),
        tenants::corpus(),
        ledger::corpus(),
        licences::corpus(),
        ledger::attributed(),
        ledger::repriced(),
        cluster::noted(),
        ledger::taken_back(),
        policies::dismissed(),
        tenants::suspension_confirmed(),
        ledger::timed(),
        rules::corpus(),
        ledger::deletions(),
    ]
    .concat()
}

fn batch_of(events: Vec<Event>) -> EventBatch {
    EventBatch {
        command: CommandId(Uuid::from_u128(7)),
        actor: "ada".into(),
        at: UnixNano(1_700_000_000_000_000_000),
        decided_at: Revision(41),
        after: None,
        fingerprint: None,
        events,
    }
}

fn released(name: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("corpus")
        .join(format!("{name}.bin"))
}

#[test]
fn every_released_event_is_read_as_it_was_meant() {
    for (name, event) in corpus() {
        let bytes = std::fs::read(released(name)).unwrap();
        let batch = batch_from_stored(stored::Batch::decode(bytes.as_slice()).unwrap()).unwrap();
        assert_eq!(batch, batch_of(vec![event]), "{name}");
    }
}

#[test]
fn what_is_written_today_is_what_was_released() {
    for (name, event) in corpus() {
        let bytes = batch_to_stored(&batch_of(vec![event])).encode_to_vec();
        assert_eq!(bytes, std::fs::read(released(name)).unwrap(), "{name}");
    }
}

#[test]
fn the_corpus_has_a_file_for_every_event_and_no_other() {
    let files = std::fs::read_dir(released("x").parent().unwrap()).unwrap();
    let events = files
        .filter(|file| {
            !file
                .as_ref()
                .unwrap()
                .file_name()
                .to_string_lossy()
                .starts_with("snapshot")
        })
        .count();
    assert_eq!(events, corpus().len());
}

#[test]
fn what_is_told_of_an_event_is_that_event_and_says_of_whom() {
    for (name, event) in corpus() {
        let told = events_to_wire(std::slice::from_ref(&event));
        assert!(!format!("{told:?}").contains("tenant: None"), "{name}");
        assert_eq!(events_from_wire(told).unwrap(), [event], "{name}");
    }
}

#[test]
fn every_event_is_a_sentence() {
    let sentences: Vec<String> = corpus()
        .into_iter()
        .map(|(name, event)| format!("{name}: {event}\n"))
        .collect();
    expect_test::expect_file!["tests/sentences.txt"].assert_eq(&sentences.concat());
}

#[test]
fn the_cluster_survives_its_snapshot_and_its_absence() {
    let mut state = State::default();
    for (number, (_, event)) in cluster::corpus().into_iter().enumerate() {
        let (bytes, applied) = (
            encode_snapshot(&state, &AppliedRaftPosition::default()),
            AppliedRaftPosition::default(),
        );
        assert_eq!(decode_snapshot(&bytes).unwrap(), (state.clone(), applied));
        let mut batch = batch_of(vec![event]);
        batch.command = CommandId(Uuid::from_u128(number as u128));
        batch.decided_at = state.revision;
        state.apply(&batch);
    }
    let bytes = encode_snapshot(&state, &AppliedRaftPosition::default());
    let (read, applied) = decode_snapshot(&bytes).unwrap();
    assert_eq!(read, state);
    assert_eq!(encode_snapshot(&read, &applied), bytes);
}

/// Returns the state after all events up to format level 8. Skips the events that remove something, and those that were
/// added between the level 8 snapshot and the first release.
fn of_level_8() -> State {
    const TAKES_AWAY: [&str; 12] = [
        "cancelled",
        "cleared",
        "deleted",
        "forgotten",
        "left",
        "lost",
        "purge",
        "released",
        "removed",
        "retired",
        "trimmed",
        "voided",
    ];
    let mut state = State::default();
    for (number, (name, event)) in corpus().into_iter().enumerate() {
        // The same segment in another form.
        let again = name.starts_with("decisions-0001-registered-");
        let takes_away = TAKES_AWAY.iter().any(|word| name.contains(word));
        let later = [
            ledger::attributed(),
            ledger::repriced(),
            ledger::timed(),
            ledger::taken_back(),
            cluster::noted(),
            policies::dismissed(),
            tenants::suspension_confirmed(),
            rules::corpus(),
        ];
        let came_later = later.iter().flatten().any(|(later, _)| *later == name);
        if !again && !takes_away && !came_later {
            fold(&mut state, number, vec![event]);
        }
    }
    state
}

fn fold(state: &mut State, number: usize, events: Vec<Event>) -> EventBatch {
    let mut batch = batch_of(events);
    batch.command = CommandId(Uuid::from_u128(number as u128));
    batch.decided_at = state.revision;
    state.apply(&batch);
    batch
}

#[test]
fn the_snapshot_of_level_8_is_read_as_it_was_meant() {
    let bytes = std::fs::read(released("snapshot-level-8")).unwrap();
    let (state, applied) = decode_snapshot(&bytes).unwrap();
    assert_eq!(
        (state, applied),
        (of_level_8(), AppliedRaftPosition::default())
    );
}

/// The digest must stay the same across versions: during a rolling upgrade, a voter with a minority digest stops.
#[test]
fn what_events_of_level_8_come_to_has_the_digest_it_always_had() {
    let bytes = std::fs::read(released("snapshot-level-8")).unwrap();
    let snapshot = stored::Snapshot::decode(bytes.as_slice()).unwrap();
    assert_eq!(snapshot.checksum, state_digest(&of_level_8()));
}

#[test]
fn a_clock_that_is_ahead_survives_its_snapshot() {
    let mut state = sample();
    let mut batch = batch_of(vec![cluster::noted().remove(0).1]);
    batch.command = CommandId(Uuid::from_u128(100));
    batch.decided_at = state.revision;
    batch.at = batch.at.plus(std::time::Duration::from_hours(24 * 900));
    state.apply(&batch);
    assert!(state.clock_jump.is_some());
    let sealed = encode_snapshot(&state, &AppliedRaftPosition::default());
    assert_eq!(decode_snapshot(&sealed).unwrap().0, state);
}

#[test]
fn an_event_of_a_newer_version_is_fatal() {
    let mut bytes = Vec::new();
    prost::encoding::encode_key(5, prost::encoding::WireType::LengthDelimited, &mut bytes);
    // An event with field 99: an empty message.
    bytes.extend([3, 0x9a, 0x06, 0x00]);
    let mut encoded = batch_to_stored(&batch_of(Vec::new())).encode_to_vec();
    encoded.extend(bytes);
    let read = batch_from_stored(stored::Batch::decode(encoded.as_slice()).unwrap());
    assert!(matches!(read, Err(DecodeError::UnknownKind)));
}

#[test]
fn a_damaged_or_newer_snapshot_is_refused() {
    let sealed = encode_snapshot(&sample(), &AppliedRaftPosition::default());
    let broken = |change: &dyn Fn(&mut stored::Snapshot)| {
        let mut snapshot = stored::Snapshot::decode(sealed.as_slice()).unwrap();
        change(&mut snapshot);
        decode_snapshot(&snapshot.encode_to_vec()).unwrap_err()
    };
    assert!(matches!(
        broken(&|snapshot| snapshot.state[0] ^= 1),
        DecodeError::Checksum
    ));
    assert!(matches!(
        broken(&|snapshot| snapshot.version = 2),
        DecodeError::SnapshotVersion(2)
    ));
    assert!(matches!(
        broken(&|snapshot| snapshot.level = 99),
        DecodeError::Level { committed: 99, .. }
    ));
}

/// Returns a state built from the first four example events.
fn sample() -> State {
    let mut state = State::default();
    for (number, (_, event)) in corpus().into_iter().take(4).enumerate() {
        let mut batch = batch_of(vec![event]);
        batch.command = CommandId(Uuid::from_u128(number as u128));
        batch.decided_at = state.revision;
        state.apply(&batch);
    }
    state
}

proptest! {
    /// Replaying the stored log, or loading a stored snapshot and replaying the rest, gives the same encoded state as
    /// applying every batch directly.
    #[test]
    fn replay_and_snapshot_with_the_rest_and_the_live_state_are_the_same_bytes(
        order in prop::collection::vec((any::<prop::sample::Index>(), 1_usize..4), 1..60),
        cut in any::<prop::sample::Index>(),
    ) {
        let events = corpus();
        let mut live = State::default();
        let mut log = Vec::new();
        for (number, (first, count)) in order.iter().enumerate() {
            let first = first.index(events.len());
            let events = events.iter().cycle().skip(first).take(*count);
            let events = events.map(|(_, event)| event.clone()).collect();
            log.push(batch_to_stored(&fold(&mut live, number, events)).encode_to_vec());
        }
        let replay = |state: &mut State, log: &[Vec<u8>]| {
            for batch in log {
                state.apply(&batch_from_stored(stored::Batch::decode(batch.as_slice()).unwrap()).unwrap());
            }
        };
        let bytes = |state: &State| encode_snapshot(state, &AppliedRaftPosition::default());

        let mut replayed = State::default();
        replay(&mut replayed, &log);
        prop_assert_eq!(bytes(&replayed), bytes(&live));

        let (before, rest) = log.split_at(cut.index(log.len() + 1));
        let mut first = State::default();
        replay(&mut first, before);
        let (mut resumed, _) = decode_snapshot(&bytes(&first)).unwrap();
        replay(&mut resumed, rest);
        prop_assert_eq!(bytes(&resumed), bytes(&live));
    }

    #[test]
    fn a_state_survives_its_snapshot(
        names in prop::collection::btree_map("[a-z]{1,8}", (".{0,8}", 0_u64..100), 0..8),
        fields in prop::collection::btree_map("[a-z.]{1,8}", ".{0,8}", 0..8),
        commands in prop::collection::btree_map(any::<u64>(), any::<u128>(), 0..8),
    ) {
        let mut state = State { revision: Revision(100), at: UnixNano(5), ..State::default() };
        for (number, (id, (display_name, version))) in names.into_iter().enumerate() {
            let id = TenantId::new(&id).unwrap();
            let status = match number % 3 {
                0 => TenantStatus::Active,
                1 => TenantStatus::Suspended { reason: display_name.clone() },
                _ => TenantStatus::Deleted,
            };
            let layer = OverrideLayer::Tenant(id.clone());
            state.tenants.insert(id, Arc::new(Tenant {
                display_name, status, created_at: UnixNano(version), version: Revision(version),
                labels: fields.clone(), block_format: BlockFormat::Vparquet5, cell: "c".into(),
            }));
            state.overrides.insert(layer, Arc::new(LayerOverrides {
                fields: fields.clone().into(), version: Revision(version),
            }));
        }
        state.recent_commands = commands
            .into_iter()
            .map(|(revision, id)| {
                let fingerprint = (id % 2 == 0).then(|| CommandFingerprint(id.to_be_bytes()));
                (CommandId(Uuid::from_u128(id)), Revision(revision), fingerprint)
            })
            .collect::<RecentCommands>();
        let sealed = encode_snapshot(&state, &AppliedRaftPosition::default());
        let (opened, applied) = decode_snapshot(&sealed).unwrap();
        prop_assert_eq!(encode_snapshot(&opened, &applied), sealed);
        prop_assert_eq!(opened, state);
    }
}
