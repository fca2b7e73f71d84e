use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStore;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use takt_follower::ViewHandle;
use takt_lifecycle::{Holder as _, Holders, LocalHolders, Redaction, inventory};
use takt_model::{TimeRange, UnixNano};
use takt_store::volume::ProfileKey;
use takt_store::{Metrics, Store};
use takt_test_spans::{SpanExt as _, encode, service, span};

use super::{HOUR, MONDAY, assert_near, at, retention_at, shop};
use crate::{
    FormatError, Profile, ProfileStore, RETENTION, StoredProfiles, VolumeAnalysis, VolumeRecorder,
};

fn new_store() -> Store {
    let objects = Arc::new(InMemory::new());
    Store::from_client(objects, Path::default(), 0, Metrics::default())
}

/// Records one span, and returns the size of its request.
fn record(recorder: &VolumeRecorder, name: &str, time: u64) -> f64 {
    let span = span(1, 1).named(name).starting_at(at(time).0);
    let request = encode([service("web", [span])]);
    recorder.record(&shop(), true, at(time), &request);
    request.len() as f64
}

/// Returns two handles to one store. A write through the second takes ten seconds.
fn fast_and_slow_store() -> (Store, Store) {
    let objects: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let config = ThrottleConfig {
        wait_put_per_call: Duration::from_secs(10),
        ..ThrottleConfig::default()
    };
    let slow = Arc::new(ThrottledStore::new(Arc::clone(&objects), config));
    (
        Store::from_client(objects, Path::default(), 0, Metrics::default()),
        Store::from_client(slow, Path::default(), 0, Metrics::default()),
    )
}

fn holders_with(recorder: &VolumeRecorder, store: &Store) -> LocalHolders {
    let holders = LocalHolders::new(store, ViewHandle::default(), None);
    holders.register(&inventory::VOLUME, recorder.clone());
    holders
}

async fn save(recorder: &VolumeRecorder, store: &Store) {
    let (profiles, holders) = (ProfileStore::new(store), holders_with(recorder, store));
    recorder.save(&profiles, &holders, &shop()).await.unwrap();
}

async fn sweep(store: &Store, now: UnixNano) {
    let profiles = StoredProfiles::new(store);
    profiles.expire(&retention_at(now)).await.unwrap();
}

/// Runs a redaction that reaches no recorder.
async fn redact_ada(store: &Store) {
    let holders = Holders::empty(store).with_shared(&inventory::VOLUME, StoredProfiles::new(store));
    let redaction = Redaction {
        rules: Some(r#"[{"name": "ada", "action": "mask", "pattern": "ada"}]"#.to_owned()),
        ..Redaction::default()
    };
    Box::pin(holders.erase(&shop(), redaction)).await.unwrap();
}

async fn has_name(store: &Store, name: &str) -> bool {
    let profiles = saved(store).await;
    profiles
        .iter()
        .any(|it| it.names.find(name.as_bytes()).is_some())
}

async fn saved(store: &Store) -> Vec<Profile> {
    let profiles = ProfileStore::new(store);
    let (saved, unreadable) = profiles.load(&shop(), TimeRange::ALL).await.unwrap();
    assert!(unreadable.is_empty(), "{unreadable:?}");
    saved
}

fn total_bytes(profiles: Vec<Profile>) -> f64 {
    let rows = Profile::combine(profiles).rows;
    rows.iter().map(|row| f64::from(row.bytes)).sum()
}

#[tokio::test]
async fn each_batch_counts_once_before_during_and_after_a_merge() {
    let store = new_store();
    let mut sent = 0.0;
    let mut seen_unsaved = Vec::new();
    for hour in [1, 2, 3, 25] {
        let recorder = VolumeRecorder::default();
        sent += record(&recorder, "GET /", MONDAY + hour * HOUR);
        seen_unsaved.extend(recorder.unsaved(&shop()));
        save(&recorder, &store).await;
        assert!(recorder.unsaved(&shop()).is_empty());
    }
    let before = saved(&store).await;

    sweep(&store, at(MONDAY)).await;

    let after = saved(&store).await;
    assert_eq!((before.len(), after.len()), (4, 2));
    assert_near(total_bytes(after.clone()), sent, 1e-5);
    assert_near(
        total_bytes([seen_unsaved, before, after].concat()),
        sent,
        1e-5,
    );
}

#[tokio::test]
async fn samples_that_cannot_be_saved_are_saved_later() {
    let store = new_store();
    let access = takt_kit::StoreAccess::default();
    access.set(takt_kit::StoreAccessLevel::ReadOnly("a test".to_owned()));
    let read_only = ProfileStore::new(&store.clone().with_access(access));
    let recorder = VolumeRecorder::default();

    let mut sent = record(&recorder, "GET /", MONDAY);
    let holders = holders_with(&recorder, &store);
    let saved_now = recorder.save(&read_only, &holders, &shop()).await;
    saved_now.unwrap_err();
    sent += record(&recorder, "GET /", MONDAY + 60);
    assert_near(total_bytes(recorder.unsaved(&shop())), sent, 1e-5);

    save(&recorder, &store).await;
    assert_near(total_bytes(saved(&store).await), sent, 1e-5);
}

#[tokio::test]
async fn profiles_expire_after_their_whole_day() {
    let store = new_store();
    let recorder = VolumeRecorder::default();
    record(&recorder, "GET /", MONDAY);
    save(&recorder, &store).await;

    for (hours, remaining) in [(23, 1), (24, 0)] {
        let now = at(MONDAY + hours * HOUR).plus(RETENTION);
        sweep(&store, now).await;
        assert_eq!(saved(&store).await.len(), remaining);
    }
}

#[tokio::test]
async fn erasing_a_name_keeps_its_bytes_and_the_other_names() {
    let store = new_store();
    let recorder = VolumeRecorder::default();
    let sent = record(&recorder, "GET /", MONDAY) + record(&recorder, "GET /ada", MONDAY);
    save(&recorder, &store).await;

    redact_ada(&store).await;

    let saved = saved(&store).await;
    assert!(saved[0].names.find(b"GET /ada").is_none());
    assert!(saved[0].names.find(b"GET /").is_some());
    assert_near(total_bytes(saved), sent, 1e-5);
}

#[tokio::test]
async fn span_names_expire_with_their_traces_but_services_and_bytes_stay() {
    let store = new_store();
    let recorder = VolumeRecorder::default();
    let sent =
        record(&recorder, "GET /ada", MONDAY) + record(&recorder, "GET /", MONDAY + 2 * HOUR);
    save(&recorder, &store).await;

    let profiles = StoredProfiles::new(&store);
    for (hours, has_first, has_second) in
        [(335, true, true), (337, false, true), (400, false, false)]
    {
        let retention = retention_at(at(MONDAY + hours * HOUR));
        profiles.expire(&retention).await.unwrap();

        assert_eq!(has_name(&store, "GET /ada").await, has_first, "{hours}");
        assert_eq!(has_name(&store, "GET /").await, has_second, "{hours}");
        assert!(has_name(&store, "web").await);
        assert_near(total_bytes(saved(&store).await), sent, 1e-5);
    }
}

#[tokio::test(start_paused = true)]
async fn a_process_that_misses_a_redaction_saves_only_its_counts() {
    // The redaction finishes before the save begins, or while the object is on its way.
    for (save_after, redact_after) in [(5, 0), (0, 5)] {
        let (store, slow) = fast_and_slow_store();
        let recorder = VolumeRecorder::default();
        let sent = record(&recorder, "GET /ada", MONDAY);

        let saving = async {
            tokio::time::sleep(Duration::from_secs(save_after)).await;
            save(&recorder, &slow).await;
        };
        let redacting = async {
            tokio::time::sleep(Duration::from_secs(redact_after)).await;
            redact_ada(&store).await;
        };
        tokio::join!(Box::pin(saving), Box::pin(redacting));

        assert!(!has_name(&store, "GET /ada").await);
        assert_near(total_bytes(saved(&store).await), sent, 1e-5);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_merge_does_not_bring_an_erased_name_back() {
    let (store, slow) = fast_and_slow_store();
    let recorder = VolumeRecorder::default();
    let mut sent = 0.0;
    for _ in 0..2 {
        sent += record(&recorder, "GET /ada", MONDAY);
        save(&recorder, &store).await;
    }

    let redacting = async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        redact_ada(&store).await;
    };
    tokio::join!(Box::pin(sweep(&slow, at(MONDAY))), Box::pin(redacting));

    assert!(!has_name(&store, "GET /ada").await);
    assert_near(total_bytes(saved(&store).await), sent, 1e-5);
}

#[tokio::test]
async fn a_late_write_of_a_crashed_process_shows_no_names_and_loses_them_in_the_next_sweep() {
    let (store, tenant) = (new_store(), shop());
    let recorder = VolumeRecorder::default();
    let sent = record(&recorder, "GET /ada", MONDAY);
    save(&recorder, &store).await;
    let key = store.list_volume_profiles(&tenant).await.unwrap()[0];
    let read = async || {
        store
            .read_volume_profile(&tenant, key)
            .await
            .unwrap()
            .unwrap()
    };
    let late = read().await;

    redact_ada(&store).await;
    store.put_volume_profile(&tenant, key, late).await.unwrap();
    assert!(!has_name(&store, "GET /ada").await);

    sweep(&store, at(MONDAY)).await;
    let stored = Profile::decode(&read().await).unwrap();
    assert!(stored.names.find(b"GET /ada").is_none());
    assert_near(total_bytes(vec![stored]), sent, 1e-5);
}

#[tokio::test]
async fn the_profiles_that_a_redaction_has_checked_keep_their_names() {
    let (store, tenant) = (new_store(), shop());
    let recorder = VolumeRecorder::default();
    record(&recorder, "GET /bob", MONDAY + 25 * HOUR);
    save(&recorder, &store).await;
    let unstamped = include_bytes!("profile-1.bin").to_vec();
    let key = ProfileKey { day: MONDAY, id: 1 };
    store
        .put_volume_profile(&tenant, key, unstamped.into())
        .await
        .unwrap();

    redact_ada(&store).await;
    sweep(&store, at(MONDAY)).await;

    assert!(has_name(&store, "GET /bob").await && has_name(&store, "GET /").await);
}

#[tokio::test]
async fn an_object_of_a_newer_release_is_reported_and_survives_a_merge() {
    let store = new_store();
    let profiles = ProfileStore::new(&store);
    let key = ProfileKey { day: MONDAY, id: 1 };
    let tenant = shop();
    let put = store.put_volume_profile(&tenant, key, b"TKVP\x02".to_vec().into());
    put.await.unwrap();
    let recorder = VolumeRecorder::default();
    for _ in 0..2 {
        record(&recorder, "GET /", MONDAY);
        save(&recorder, &store).await;
    }

    sweep(&store, at(MONDAY)).await;

    let (saved, unreadable) = profiles.load(&tenant, TimeRange::ALL).await.unwrap();
    assert_eq!((saved.len(), unreadable.len()), (1, 1));
    assert!(unreadable[0].to_string().contains("a newer release"));
}

#[test]
fn a_damaged_profile_is_never_read_as_another_one() {
    let recorder = VolumeRecorder::default();
    record(&recorder, "GET /", MONDAY);
    let profile = recorder.unsaved(&shop()).remove(0);
    let bytes = profile.encode();
    assert_eq!(Profile::decode(&bytes).unwrap().rows, profile.rows);

    for position in 0..bytes.len() {
        let truncated = Profile::decode(&bytes[..position]);
        assert_eq!(truncated.unwrap_err(), FormatError::Damaged);
        let mut damaged = bytes.clone();
        damaged[position] ^= 0x10;
        if let Ok(decoded) = Profile::decode(&damaged) {
            assert_eq!(decoded.rows, profile.rows);
        }
    }
}

#[test]
fn version_1_of_the_format_stays_readable() {
    let profile = Profile::decode(include_bytes!("profile-1.bin")).unwrap();

    let report = VolumeAnalysis::new(profile, TimeRange::ALL).report(at(MONDAY), None, true);
    let breakdown = report.breakdown.unwrap();
    assert_eq!(breakdown.start, at(MONDAY).0);
    assert_eq!(breakdown.spans[0].service, "web");
    assert_eq!(breakdown.spans[0].span_name, "GET /");
    assert_eq!(breakdown.attributes[0].attribute, "body");
    assert_eq!(report.hours[0].spans, 1);
}
