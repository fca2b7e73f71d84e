//! Tests of a bucket journal with one owner at a time. The simulation in `tests/chaos/sim-journal` covers concurrent
//! owners.

use bytes::Bytes;
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use takt_model::TenantId;
use uuid::Uuid;

use super::*;
use crate::Checkpoint;

struct World {
    store: Arc<InMemory>,
    bucket: BucketJournals,
    tasks: Tasks,
}

impl World {
    fn new() -> Self {
        let store = Arc::new(InMemory::new());
        let settings = Settings {
            cache_bytes: 100,
            queue_bytes: 1000,
            ..Settings::default()
        };
        Self {
            bucket: BucketJournals::new(store.clone(), "j".into(), settings, Metrics::default()),
            store,
            tasks: Tasks::default(),
        }
    }

    async fn begin(&self) -> (OwnedJournal, OpenedLog) {
        let held = self
            .bucket
            .create_journal("a", UnixNano(0), &self.tasks)
            .await
            .unwrap();
        let taken = held.open(Topic::SPANS).await.unwrap();
        (held, taken)
    }

    fn heir(&self, of: &OwnedJournal) -> OwnedJournal {
        self.bucket.take_over(of.name().clone(), "b", &self.tasks)
    }

    fn spans(&self, owned_journal: &OwnedJournal) -> EntryStore {
        self.bucket.entry_store(owned_journal.name(), Topic::SPANS)
    }
}

async fn append(open_log: &OpenedLog, byte: u8) -> Result<(), AppendError> {
    let body = Bytes::from(vec![byte; 100]);
    open_log
        .appender
        .append(&TenantId::for_single_tenant_mode(), UnixNano(1), body)
        .await
}

async fn read(open_log: &OpenedLog) -> Vec<u8> {
    let batch = open_log
        .log
        .read(open_log.checkpoints.low_watermark(), usize::MAX)
        .await
        .unwrap();
    batch.records.iter().map(|record| record.body[0]).collect()
}

#[tokio::test(start_paused = true)]
async fn all_that_wait_share_one_entry_and_more_than_the_bound_are_refused() {
    let world = World::new();
    let (held, taken) = world.begin().await;
    tokio::time::sleep(LISTING_TTL).await;
    let began = Instant::now();
    append(&taken, 0).await.unwrap();
    assert_eq!(
        began.elapsed(),
        Duration::ZERO,
        "after a pause nobody waits"
    );
    let answers = join_all((1..=11).map(|byte| append(&taken, byte))).await;
    assert_eq!(began.elapsed(), Settings::default().interval);
    assert_eq!(answers[9..], [Ok(()), Err(AppendError::Busy)]);
    assert_eq!(
        world.spans(&held).list_entry_numbers().await.unwrap(),
        [0, 1]
    );
    assert_eq!(read(&taken).await, (0..=10).collect::<Vec<u8>>());
}

#[tokio::test(start_paused = true)]
async fn a_queue_that_one_tenant_has_filled_accepts_another() {
    let world = World::new();
    let (_journal, log) = world.begin().await;
    let [heavy, light] = ["heavy", "light"].map(|it| TenantId::new(it).unwrap());
    let appends = [&heavy, &heavy, &heavy, &light].map(|tenant| {
        let bytes = if *tenant == heavy { 500 } else { 100 };
        log.appender
            .append(tenant, UnixNano(1), vec![1; bytes].into())
    });
    assert_eq!(
        join_all(appends).await,
        [Ok(()), Ok(()), Err(AppendError::Busy), Ok(())]
    );
}

#[tokio::test(start_paused = true)]
async fn a_record_as_large_as_the_queue_is_accepted_while_small_ones_wait() {
    let world = World::new();
    let (_held, taken) = world.begin().await;
    let tenant = TenantId::for_single_tenant_mode();
    let appends = [100, 1000, 1000].map(|bytes: usize| {
        let body = Bytes::from(vec![1_u8; bytes]);
        taken.appender.append(&tenant, UnixNano(1), body)
    });
    assert_eq!(
        join_all(appends).await,
        [Ok(()), Ok(()), Err(AppendError::Busy)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_log_stores_nothing_while_a_listing_without_it_holds() {
    let (_held, taken) = World::new().begin().await;
    let began = Instant::now();
    append(&taken, 0).await.unwrap();
    assert_eq!(began.elapsed(), LISTING_TTL);
}

#[tokio::test(start_paused = true)]
async fn the_heir_has_records_and_notes_and_the_owner_is_refused_even_after_the_end() {
    let world = World::new();
    let (held, taken) = world.begin().await;
    taken
        .log
        .write_checkpoints(vec![Checkpoint::Usage("used".into())])
        .await
        .unwrap();
    for byte in 0..3 {
        append(&taken, byte).await.unwrap();
    }
    taken.log.truncate(Offset(1)).await.unwrap();
    assert_eq!(
        world.spans(&held).list_entry_numbers().await.unwrap(),
        [2, 3, 4]
    );

    let heir = world.heir(&held);
    let inherited = heir.open(Topic::SPANS).await.unwrap();
    assert_eq!(
        (
            read(&inherited).await,
            inherited.checkpoints.serialized_meter_state()
        ),
        (vec![1, 2], Some("used"))
    );
    assert!(
        heir.finalize().await.is_err(),
        "two records are in no block"
    );
    inherited.log.truncate(Offset(3)).await.unwrap();
    heir.finalize().await.unwrap();
    assert_eq!(
        world.spans(&held).list_entry_numbers().await.unwrap(),
        [5, 7],
        "fence and end"
    );
    assert!(world.bucket.list_open_journals().await.unwrap().is_empty());

    assert_eq!(append(&taken, 3).await, Err(AppendError::Fenced));
    held.wait_until_fenced().await;
    let late = world.heir(&held).open(Topic::SPANS).await;
    assert!(matches!(late, Err(OpenError::Ended)));
}

#[tokio::test(start_paused = true)]
async fn a_damaged_entry_costs_its_own_records_and_a_newer_one_is_left_alone() {
    let world = World::new();
    let (held, taken) = world.begin().await;
    for byte in 0..4 {
        append(&taken, byte).await.unwrap();
    }
    let path = |number| world.spans(&held).path(number);
    let bytes = async |number| {
        world
            .store
            .get(&path(number))
            .await
            .unwrap()
            .bytes()
            .await
            .unwrap()
            .to_vec()
    };
    let mut newer = bytes(3).await;
    newer[7] = b'2';
    world.store.put(&path(3), newer.into()).await.unwrap();
    let refused = world.heir(&held).open(Topic::SPANS).await;
    assert!(matches!(refused, Err(OpenError::Newer(_))), "{refused:?}");
    assert_eq!(
        world.spans(&held).list_entry_numbers().await.unwrap(),
        [0, 1, 2, 3]
    );

    let mut damaged = bytes(1).await;
    *damaged.last_mut().unwrap() ^= 1;
    world.store.put(&path(1), damaged.into()).await.unwrap();
    world.store.put(&path(3), PutPayload::new()).await.unwrap();
    let inherited = world.heir(&held).open(Topic::SPANS).await.unwrap();
    assert_eq!(read(&inherited).await, [0, 2]);
    assert_eq!(world.bucket.metrics.lost.get(), 2);
    let copy = format!("{}.damaged", path(1));
    assert!(world.store.head(&copy.into()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_marker_that_was_deleted_is_put_back_by_the_owner_alone_and_a_copy_is_none() {
    let world = World::new();
    let (held, _taken) = world.begin().await;
    let copy = format!("j/open/old/{}", held.name()).into();
    let marker = world.bucket.open_marker_path(held.name());
    world.store.rename(&marker, &copy).await.unwrap();
    assert!(world.bucket.list_open_journals().await.unwrap().is_empty());
    held.restore_open_marker().await.unwrap();
    assert!(
        world
            .bucket
            .list_open_journals()
            .await
            .unwrap()
            .contains(held.name())
    );
    world.heir(&held).finalize().await.unwrap();
    assert_eq!(held.restore_open_marker().await, Err(AppendError::Fenced));
    held.wait_until_fenced().await;
    assert!(world.bucket.list_open_journals().await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn fences_go_after_thirty_days_and_open_logs_never() {
    let world = World::new();
    let (ended, _) = world.begin().await;
    let (open, taken) = world.begin().await;
    assert_eq!((ended.name().slot, open.name().slot), (0, 1));
    append(&taken, 0).await.unwrap();
    ended.finalize().await.unwrap();
    let written = world
        .store
        .head(&world.spans(&ended).path(0))
        .await
        .unwrap();
    let written = UnixNano::from_secs(written.last_modified.timestamp().cast_unsigned());
    let wrong_clock = written.plus(FENCES_KEPT * 12);
    world
        .bucket
        .delete_expired_journals(wrong_clock)
        .await
        .unwrap();
    for (after, left) in [(FENCES_KEPT / 2, 1), (FENCES_KEPT * 2, 0)] {
        world
            .bucket
            .delete_journals_expired_at(written.plus(after))
            .await
            .unwrap();
        assert_eq!(
            world
                .spans(&ended)
                .list_entry_numbers()
                .await
                .unwrap()
                .len(),
            left
        );
        assert_eq!(world.spans(&open).list_entry_numbers().await.unwrap(), [0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_hears_of_each_stored_block_or_that_it_has_missed_some() {
    let world = World::new();
    let name = JournalName::for_partition(PartitionRole::Build, "topic", 3);
    let held = world
        .bucket
        .take_over_or_create(name.clone(), "a", &world.tasks);
    let log = held.await.unwrap().open(Topic::SPANS).await.unwrap().log;
    let (tenant, block) = (
        TenantId::for_single_tenant_mode(),
        takt_model::BlockId(Uuid::nil()),
    );
    let cut = crate::BlockRecordRange {
        block,
        from: Offset(0),
        to: Offset(5),
        carried: BTreeSet::new(),
        is_stored: false,
    };
    log.write_checkpoints(vec![Checkpoint::Begun(tenant.clone(), cut)])
        .await
        .unwrap();
    let (mut follower, mut asleep) = futures::try_join!(
        world.bucket.follow_checkpoints(&name),
        world.bucket.follow_checkpoints(&name)
    )
    .unwrap();
    assert_eq!(follower.state().pending_blocks(), [(tenant.clone(), block)]);
    // Write both checkpoints in one entry, which then contains a snapshot of the whole state.
    let stored = Checkpoint::Stored(tenant, block);
    log.write_checkpoints(vec![stored.clone(), Checkpoint::Mark(Offset(5))])
        .await
        .unwrap();
    assert!(
        follower
            .read_next_checkpoints()
            .await
            .unwrap()
            .unwrap()
            .contains(&stored)
    );
    assert_eq!(
        (
            follower.read_next_checkpoints().await.unwrap(),
            follower.state().low_watermark()
        ),
        (None, Offset(5))
    );

    log.truncate(Offset(6)).await.unwrap();
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(asleep.read_next_checkpoints().await.is_err());
}

/// Old entries stand in for the delete markers of a versioned bucket: each one that a listing passes takes a second.
#[tokio::test(start_paused = true)]
async fn repeated_listings_skip_the_entries_that_were_listed_before() {
    let world = World::new();
    let (held, taken) = world.begin().await;
    for byte in 0..20 {
        append(&taken, byte).await.unwrap();
    }
    let slow = ThrottleConfig {
        wait_list_per_entry: Duration::from_secs(1),
        ..ThrottleConfig::default()
    };
    let store = Arc::new(ThrottledStore::new(Arc::clone(&world.store), slow));
    let reader = BucketJournals::new(store, "j".into(), Settings::default(), Metrics::default());
    let mut follower = reader.follow_checkpoints(held.name()).await.unwrap();
    reader.low_watermarks(Topic::SPANS).await.unwrap();
    taken
        .log
        .write_checkpoints(vec![Checkpoint::Mark(Offset(7))])
        .await
        .unwrap();
    tokio::time::sleep(Duration::from_secs(60)).await;

    let began = Instant::now();
    let marks = reader.low_watermarks(Topic::SPANS).await.unwrap();
    let log = taken.log.id();
    assert!(marks.has_reached(log, Offset(7)) && !marks.has_reached(log, Offset(8)));
    assert!(follower.read_next_checkpoints().await.unwrap().is_some());
    assert!(began.elapsed() < Duration::from_secs(10));
}

#[tokio::test(start_paused = true)]
async fn a_takeover_lists_the_old_entries_once() {
    let world = World::new();
    let (held, taken) = world.begin().await;
    for byte in 0..20 {
        append(&taken, byte).await.unwrap();
    }
    let slow = ThrottleConfig {
        wait_list_per_entry: Duration::from_secs(1),
        ..ThrottleConfig::default()
    };
    let objects = EntryStore {
        store: Arc::new(ThrottledStore::new(Arc::clone(&world.store), slow)),
        ..world.spans(&held)
    };
    let began = Instant::now();
    let left = takeover::fence_and_recover(&objects, "b").await.unwrap();
    assert_eq!((left.oldest, left.stored.len()), (0, 20));
    assert!(began.elapsed() < Duration::from_secs(25));
}

#[tokio::test(start_paused = true)]
async fn the_newest_head_is_found_before_the_offset_if_later_entries_are_damaged() {
    let world = World::new();
    let (held, taken) = world.begin().await;
    for byte in 0..3 {
        append(&taken, byte).await.unwrap();
    }
    let objects = world.spans(&held);
    let last = objects.path(2);
    world.store.put(&last, PutPayload::new()).await.unwrap();
    let (number, head) = objects.newest_header_from(2).await.unwrap().unwrap();
    assert_eq!((number, head.first), (2, 1));
}

fn copy_of(byte: u8) -> crate::NewRecord {
    let tenant = TenantId::for_single_tenant_mode();
    crate::NewRecord {
        origin: Some(crate::RecordOrigin {
            log: LogId(Uuid::nil()),
            offset: Offset(byte.into()),
        }),
        ..crate::NewRecord::new(&tenant, UnixNano(1), vec![byte].into())
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_has_the_unstored_records_and_never_writes_to_the_bucket() {
    let world = World::new();
    let (held, owner) = world.begin().await;
    for byte in 0..3 {
        append(&owner, byte).await.unwrap();
    }
    owner.log.truncate(Offset(1)).await.unwrap();
    let objects =
        async || -> Vec<ObjectMeta> { world.store.list(None).try_collect().await.unwrap() };
    let before = objects().await;

    let snapshot = world.bucket.snapshot(held.name()).await.unwrap();
    let spans = snapshot.open(Topic::SPANS).await.unwrap();
    spans.appender.append_all(vec![copy_of(9)]).await.unwrap();
    spans.log.truncate(Offset(3)).await.unwrap();

    assert_eq!(read(&spans).await, [1, 2]);
    let appended = spans.log.read(Offset(3), usize::MAX).await.unwrap();
    assert_eq!(appended.records, [copy_of(9).at_offset(Offset(3))]);
    assert_eq!(objects().await, before);
    assert_eq!(append(&owner, 3).await, Ok(()), "the owner is not fenced");
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_is_complete_until_the_owner_accepts_a_request() {
    for topic in [Topic::SPANS, Topic::ARRIVALS] {
        let world = World::new();
        let (held, spans) = world.begin().await;
        let arrivals = held.open(Topic::ARRIVALS).await.unwrap();
        append(&spans, 0).await.unwrap();
        let snapshot = world.bucket.snapshot(held.name()).await.unwrap();

        spans.log.write_checkpoints(Vec::new()).await.unwrap();
        spans.appender.append_all(vec![copy_of(1)]).await.unwrap();
        snapshot.check_complete().await.unwrap();

        let log = if topic == Topic::SPANS {
            spans
        } else {
            arrivals
        };
        append(&log, 2).await.unwrap();
        let checked = snapshot.check_complete().await;
        assert!(matches!(checked, Err(SnapshotError::Outdated)), "{topic:?}");

        // The request is now in a block, and its entry is deleted.
        let end = log.log.roll().await.unwrap();
        log.log.truncate(end).await.unwrap();
        let checked = snapshot.check_complete().await;
        assert!(matches!(checked, Err(SnapshotError::Outdated)), "{topic:?}");
    }
}

async fn bodies(open_log: &OpenedLog) -> Vec<Bytes> {
    let batch = open_log.log.read(Offset(0), usize::MAX).await.unwrap();
    batch.records.into_iter().map(|it| it.body).collect()
}

#[tokio::test(start_paused = true)]
async fn erasing_a_tenant_keeps_the_other_records_for_the_next_owner() {
    let world = World::new();
    let (held, owner) = world.begin().await;
    let [erased, other] = ["erased", "other"].map(|it| TenantId::new(it).unwrap());
    let appends = [(&erased, "secret"), (&other, "kept")]
        .map(|(tenant, body)| owner.appender.append(tenant, UnixNano(1), body.into()));
    assert_eq!(join_all(appends).await, [Ok(()), Ok(())]);
    let snapshot = world.bucket.snapshot(held.name()).await.unwrap();

    let end = owner.log.roll().await.unwrap();
    owner.log.erase(&erased, end).await.unwrap();
    assert_eq!(bodies(&owner).await, ["", "kept"]);

    // The snapshot does not know the block that now has the erased spans.
    let outdated = snapshot.open(Topic::SPANS).await.unwrap();
    outdated.log.read(Offset(0), usize::MAX).await.unwrap_err();

    let heir = world.heir(&held);
    let taken = heir.open(Topic::SPANS).await.unwrap();
    assert_eq!(bodies(&taken).await, ["", "kept"]);
    assert_eq!(owner.log.erase(&other, end).await, Err(AppendError::Fenced));
}

#[tokio::test(start_paused = true)]
async fn a_former_owner_deletes_an_entry_that_it_has_brought_back() {
    let world = World::new();
    let (held, owner) = world.begin().await;
    append(&owner, 1).await.unwrap();
    let entries = world.spans(&held);
    let first = world.store.get(&entries.path(0)).await.unwrap();
    let first = first.bytes().await.unwrap();

    let heir = world.heir(&held);
    let taken = heir.open(Topic::SPANS).await.unwrap();
    taken.log.truncate(Offset(1)).await.unwrap();
    heir.finalize().await.unwrap();
    let remaining = entries.list_entry_numbers().await.unwrap();

    let brought_back = entries.path(0);
    world.store.put(&brought_back, first.into()).await.unwrap();
    let other = TenantId::new("other").unwrap();
    entries.erase(&other, &[0]).await.unwrap();
    assert_eq!(entries.list_entry_numbers().await.unwrap(), remaining);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_stays_complete_during_a_takeover() {
    let world = World::new();
    let (held, owner) = world.begin().await;
    append(&owner, 0).await.unwrap();
    let snapshot = world.bucket.snapshot(held.name()).await.unwrap();

    let heir = world.heir(&held);
    let spans = heir.open(Topic::SPANS).await.unwrap();
    snapshot.check_complete().await.unwrap();
    spans.log.truncate(Offset(1)).await.unwrap();
    heir.finalize().await.unwrap();
    snapshot.check_complete().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn no_snapshot_is_complete_with_a_spool_or_a_damaged_entry() {
    let world = World::new();
    let (held, owner) = world.begin().await;
    append(&owner, 0).await.unwrap();
    append(&owner, 1).await.unwrap();
    let snapshot = world.bucket.snapshot(held.name()).await.unwrap();

    let marker = Path::from("j/spools/a");
    world.store.put(&marker, PutPayload::new()).await.unwrap();
    let checked = snapshot.check_complete().await;
    assert!(matches!(checked, Err(SnapshotError::Spooled)));
    let taken = world.bucket.snapshot(held.name()).await;
    assert!(matches!(taken, Err(SnapshotError::Spooled)));

    world.store.delete(&marker).await.unwrap();
    let entry = world.spans(&held).path(0);
    world.store.put(&entry, "damaged".into()).await.unwrap();
    let taken = world.bucket.snapshot(held.name()).await;
    assert!(matches!(taken, Err(SnapshotError::Unreadable(0))));
}
