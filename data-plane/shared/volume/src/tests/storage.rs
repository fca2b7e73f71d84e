use std::sync::Arc;

use object_store::memory::InMemory;
use object_store::path::Path;
use takt_model::TimeRange;
use takt_store::volume::ProfileKey;
use takt_store::{Metrics, Store};
use takt_test_spans::{SpanExt as _, encode, service, span};

use super::{HOUR, MONDAY, assert_near, at, shop};
use crate::{FormatError, Profile, ProfileStore, RETENTION, VolumeAnalysis, VolumeRecorder};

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
    let profiles = ProfileStore::new(&store);
    let mut sent = 0.0;
    let mut seen_unsaved = Vec::new();
    for hour in [1, 2, 3, 25] {
        let recorder = VolumeRecorder::default();
        sent += record(&recorder, "GET /", MONDAY + hour * HOUR);
        seen_unsaved.extend(recorder.unsaved(&shop()));
        recorder.save(&profiles, &shop()).await.unwrap();
        assert!(recorder.unsaved(&shop()).is_empty());
    }
    let before = saved(&store).await;

    profiles.compact(&shop(), at(MONDAY)).await.unwrap();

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
    recorder.save(&read_only, &shop()).await.unwrap_err();
    sent += record(&recorder, "GET /", MONDAY + 60);
    assert_near(total_bytes(recorder.unsaved(&shop())), sent, 1e-5);

    let profiles = ProfileStore::new(&store);
    recorder.save(&profiles, &shop()).await.unwrap();
    assert_near(total_bytes(saved(&store).await), sent, 1e-5);
}

#[tokio::test]
async fn profiles_expire_after_their_whole_day() {
    let store = new_store();
    let profiles = ProfileStore::new(&store);
    let recorder = VolumeRecorder::default();
    record(&recorder, "GET /", MONDAY);
    recorder.save(&profiles, &shop()).await.unwrap();

    for (hours, remaining) in [(23, 1), (24, 0)] {
        let now = at(MONDAY + hours * HOUR).plus(RETENTION);
        profiles.compact(&shop(), now).await.unwrap();
        assert_eq!(saved(&store).await.len(), remaining);
    }
}

#[tokio::test]
async fn erasing_a_name_keeps_its_bytes_and_the_other_names() {
    let store = new_store();
    let profiles = ProfileStore::new(&store);
    let recorder = VolumeRecorder::default();
    let sent = record(&recorder, "GET /", MONDAY) + record(&recorder, "GET /ada", MONDAY);
    recorder.save(&profiles, &shop()).await.unwrap();

    let is_erased = |_, name: &str| name.contains("ada");
    profiles.erase_names(&shop(), is_erased).await.unwrap();

    let saved = saved(&store).await;
    assert!(saved[0].names.find(b"GET /ada").is_none());
    assert!(saved[0].names.find(b"GET /").is_some());
    assert_near(total_bytes(saved), sent, 1e-5);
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
        recorder.save(&profiles, &tenant).await.unwrap();
    }

    profiles.compact(&tenant, at(MONDAY)).await.unwrap();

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
