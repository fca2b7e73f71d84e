use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Barrier;
use std::sync::atomic::{AtomicU8, Ordering};

use futures::FutureExt as _;
use parking_lot::Mutex;
use proptest::prelude::*;

use super::*;
use crate::{Record, RecordOrigin};

fn small(dir: &Path) -> Settings {
    Settings {
        segment_bytes: 300,
        ..Settings::in_dir(dir)
    }
}

fn open(settings: Settings) -> LocalLog {
    LocalLog::open(settings, Metrics::default()).unwrap().0
}

fn open_on(settings: Settings, disk: impl Disk + 'static) -> LocalLog {
    let opened = LocalLog::open_with_disk(settings, Metrics::default(), Box::new(disk));
    opened.unwrap().0
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap()
}

fn record(body: impl Into<Bytes>) -> WriteOp {
    WriteOp::Records(vec![fresh(body, None)])
}

fn fresh(body: impl Into<Bytes>, origin: Option<RecordOrigin>) -> NewRecord {
    NewRecord {
        tenant: TenantId::for_single_tenant_mode(),
        received: UnixNano(7),
        origin,
        body: body.into(),
    }
}

fn append(journal: &LocalLog, body: &[u8]) -> Result<Offset, AppendError> {
    runtime().block_on(journal.write(record(body.to_vec())))
}

fn forget(journal: &LocalLog, before: u64) {
    runtime()
        .block_on(journal.truncate(Offset(before)))
        .unwrap();
}

fn bodies(journal: &LocalLog, from: u64) -> Vec<Vec<u8>> {
    let read = journal.read_blocking(Offset(from), usize::MAX).unwrap();
    assert_eq!(read.next.max(journal.end_offset()), read.next);
    read.records
        .into_iter()
        .map(|record| record.body.to_vec())
        .collect()
}

fn files(dir: &Path) -> Vec<PathBuf> {
    list_segment_files(dir).unwrap()
}

#[test]
fn records_come_back_in_order_across_segments_and_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let written: Vec<Vec<u8>> = (0..40u8).map(|n| vec![n; usize::from(n)]).collect();
    {
        let journal = open(small(dir.path()));
        for (n, body) in (0..).zip(&written) {
            assert_eq!(append(&journal, body), Ok(Offset(n)));
        }
        assert_eq!(bodies(&journal, 0), written);
    }
    assert!(files(dir.path()).len() > 3);
    let journal = open(small(dir.path()));
    assert_eq!(journal.end_offset(), Offset(40));
    assert_eq!(bodies(&journal, 33), written[33..]);
    let first = journal.read_blocking(Offset(5), 1).unwrap().records;
    assert_eq!(
        first,
        [Record {
            offset: Offset(5),
            tenant: TenantId::for_single_tenant_mode(),
            received: UnixNano(7),
            origin: None,
            body: Bytes::from(vec![5; 5])
        }]
    );
}

#[test]
fn the_gauge_of_bytes_grows_while_nothing_is_forgotten() {
    let (dir, metrics) = (tempfile::tempdir().unwrap(), Metrics::default());
    let (journal, _) = LocalLog::open(Settings::in_dir(dir.path()), metrics.clone()).unwrap();
    let before = metrics.held.get();
    append(&journal, &[0; 1000]).unwrap();
    runtime().block_on(journal.read(Offset(0), 1)).unwrap();
    assert!(metrics.held.get() >= before + 1000);
}

#[test]
fn those_who_wait_together_share_a_write() {
    let dir = tempfile::tempdir().unwrap();
    let metrics = Metrics::default();
    let (journal, _) = LocalLog::open(Settings::in_dir(dir.path()), metrics.clone()).unwrap();
    runtime().block_on(async {
        let waiting: Vec<_> = (0..200u8)
            .map(|n| journal.inner.writer.submit(record(vec![n])).unwrap())
            .collect();
        for answer in waiting {
            answer.await.unwrap().unwrap();
        }
    });
    assert_eq!(metrics.records.get(), 200);
    assert!(
        metrics.groups.get() < 100,
        "{} writes for 200 records",
        metrics.groups.get()
    );
}

#[test]
fn a_torn_tail_is_cut_and_the_rest_stands() {
    let dir = tempfile::tempdir().unwrap();
    {
        let journal = open(Settings::in_dir(dir.path()));
        append(&journal, b"whole").unwrap();
        append(&journal, b"torn").unwrap();
    }
    let file = &files(dir.path())[0];
    let bytes = fs::read(file).unwrap();
    fs::write(file, &bytes[..place(file, b"torn") + 2]).unwrap();
    let journal = open(Settings::in_dir(dir.path()));
    assert_eq!(bodies(&journal, 0), [b"whole"]);
    assert_eq!(append(&journal, b"next"), Ok(Offset(1)));
    assert_eq!(bodies(&journal, 1), [b"next"]);
}

/// Returns the byte position at which `body` begins in a file.
fn place(file: &Path, body: &[u8]) -> usize {
    let bytes = fs::read(file).unwrap();
    let found = bytes.windows(body.len()).position(|window| window == body);
    found.unwrap()
}

fn flip(file: &Path, at: usize) {
    let mut bytes = fs::read(file).unwrap();
    bytes[at] ^= 1;
    fs::write(file, bytes).unwrap();
}

#[test]
fn damage_takes_the_records_it_is_in_and_no_others() {
    for segment_bytes in [300, 1 << 20] {
        let dir = tempfile::tempdir().unwrap();
        let settings = Settings {
            segment_bytes,
            ..small(dir.path())
        };
        let written: Vec<Vec<u8>> = (0..20u8).map(|n| vec![n; 50]).collect();
        {
            let journal = open(settings.clone());
            written
                .iter()
                .for_each(|body| assert!(append(&journal, body).is_ok()));
        }
        // Also damage the last record. The marker of the clean shutdown shows that this is not a torn write.
        for damaged in [3, 19] {
            let mut files = files(dir.path()).into_iter();
            let file = files.find(|file| {
                let bytes = fs::read(file).unwrap();
                bytes.windows(50).any(|window| window == written[damaged])
            });
            let file = file.unwrap();
            flip(&file, place(&file, &written[damaged]));
        }
        let metrics = Metrics::default();
        let (journal, _) = LocalLog::open(settings.clone(), metrics.clone()).unwrap();
        assert_eq!((metrics.lost.get(), metrics.torn.get()), (2, 0));
        let left = [&written[..3], &written[4..19]].concat();
        assert_eq!(bodies(&journal, 0), left);
        assert_eq!(bodies(&journal, 3), written[4..19], "also from within it");
        assert_eq!(append(&journal, b"next"), Ok(Offset(20)), "no number twice");
        runtime().block_on(journal.roll()).unwrap();
        forget(&journal, 21);
        let kept = fs::read_dir(dir.path()).unwrap().filter(|entry| {
            let path = entry.as_ref().unwrap().path();
            path.extension()
                .is_some_and(|extension| extension == "damaged")
        });
        assert!(kept.count() > 0, "whoever can read it may");
    }
}

#[test]
fn a_mark_in_a_body_is_none() {
    let dir = tempfile::tempdir().unwrap();
    {
        let journal = open(Settings::in_dir(dir.path()));
        append(&journal, b"first").unwrap();
        let file = fs::read(&files(dir.path())[0]).unwrap();
        append(&journal, &file).unwrap();
    }
    let file = &files(dir.path())[0];
    flip(file, place(file, b"first"));
    let journal = open(Settings::in_dir(dir.path()));
    let left = journal
        .read_blocking(Offset(0), usize::MAX)
        .unwrap()
        .records;
    assert_eq!(left.len(), 1);
    assert_eq!(left[0].offset, Offset(1));
}

#[test]
fn a_refused_write_that_could_not_be_taken_back_is_passed_over() {
    let dir = tempfile::tempdir().unwrap();
    {
        let journal = open(small(dir.path()));
        (0..20).for_each(|_| assert!(append(&journal, &[1; 50]).is_ok()));
    }
    let first = &files(dir.path())[0];
    let whole = fs::read(first).unwrap();
    let refused = [&whole[..], &whole[whole.len() - 90..], b"half"].concat();
    fs::write(first, refused).unwrap();
    let journal = open(small(dir.path()));
    assert_eq!(bodies(&journal, 0), vec![vec![1; 50]; 20]);
}

#[test]
fn a_segment_that_is_missing_or_has_no_beginning_costs_its_records_and_no_others() {
    let written: Vec<Vec<u8>> = (0..20u8).map(|n| vec![n; 50]).collect();
    let in_file = |file: &Path| {
        let bytes = fs::read(file).unwrap();
        let has = |body: &&Vec<u8>| bytes.windows(50).any(|window| window == **body);
        written.iter().filter(has).cloned().collect::<Vec<_>>()
    };
    let spoil: [fn(&Path); 3] = [
        |file| fs::remove_file(file).unwrap(),
        |file| fs::write(file, "").unwrap(),
        |file| flip(file, 2),
    ];
    for spoil in spoil {
        // Damage the oldest segment, and then one in the middle.
        for spoilt in [0, 2] {
            let dir = tempfile::tempdir().unwrap();
            {
                let journal = open(small(dir.path()));
                written
                    .iter()
                    .for_each(|body| assert!(append(&journal, body).is_ok()));
            }
            let file = &files(dir.path())[spoilt];
            let lost = in_file(file);
            spoil(file);
            for _ in 0..2 {
                let (journal, cuts) =
                    LocalLog::open(small(dir.path()), Metrics::default()).unwrap();
                let mut left = written.clone();
                left.retain(|body| !lost.contains(body));
                assert_eq!(bodies(&journal, cuts.low_watermark().0), left);
                assert_eq!(journal.end_offset(), Offset(20), "no number twice");
            }
        }
    }
}

#[test]
fn a_segment_of_another_version_stops_the_start() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(
        dir.path().join("00000000000000000000.journal"),
        "TAKTJNL9, and more than a header has",
    )
    .unwrap();
    let opened = LocalLog::open(small(dir.path()), Metrics::default());
    assert!(matches!(opened, Err(OpenError::Foreign { .. })));
}

#[test]
fn what_is_forgotten_is_deleted_and_offsets_go_on() {
    let dir = tempfile::tempdir().unwrap();
    let block = takt_model::BlockId(uuid::Uuid::from_u128(1));
    let cut = |from, to| crate::BlockRecordRange {
        block,
        from: Offset(from),
        to: Offset(to),
        carried: [takt_model::TraceId([1; 16])].into(),
        is_stored: false,
    };
    {
        let journal = open(small(dir.path()));
        let begun = vec![Checkpoint::Begun(
            TenantId::for_single_tenant_mode(),
            cut(0, 30),
        )];
        runtime()
            .block_on(journal.write_checkpoints(begun))
            .unwrap();
        (0..20).for_each(|_| assert!(append(&journal, &[1; 50]).is_ok()));
        let before = files(dir.path()).len();
        forget(&journal, 19);
        let after = files(dir.path()).len();
        assert!(before > 3 && after <= 2, "{before} files, then {after}");
        assert!(matches!(
            journal.read_blocking(Offset(0), 1),
            Err(ReadError::Gone(_))
        ));
        assert_eq!(bodies(&journal, 19).len(), 1);
    }
    let (journal, cuts) = LocalLog::open(small(dir.path()), Metrics::default()).unwrap();
    assert_eq!(cuts.low_watermark(), Offset(19));
    assert_eq!(
        cuts.pending_blocks(),
        [(TenantId::for_single_tenant_mode(), block)],
        "a note outlives the segment it was written to"
    );
    assert_eq!(append(&journal, b"x"), Ok(Offset(20)));
    let part = runtime().block_on(journal.roll()).unwrap();
    assert_eq!(part, Offset(21));
    forget(&journal, 21);
    assert_eq!(files(dir.path()).len(), 1);
    let left = fs::read(&files(dir.path())[0]).unwrap();
    assert!(
        !left.contains(&b'x') || left.len() < 600,
        "nothing of it is left"
    );
    let log = journal.id();
    drop(journal);
    assert_eq!(open(small(dir.path())).id(), log);
}

fn is_on_disk(dir: &Path, text: &[u8]) -> bool {
    fs::read_dir(dir).unwrap().any(|entry| {
        let bytes = fs::read(entry.unwrap().path()).unwrap();
        bytes.windows(text.len()).any(|window| window == text)
    })
}

#[test]
fn obsolete_records_leave_the_disk_although_their_segment_is_not_full() {
    let dir = tempfile::tempdir().unwrap();
    let journal = open(Settings::in_dir(dir.path()));
    append(&journal, b"first secret").unwrap();
    append(&journal, b"second secret").unwrap();

    forget(&journal, 1);
    append(&journal, b"still needed").unwrap();
    forget(&journal, 2);

    assert!(!is_on_disk(dir.path(), b"secret"));
    assert_eq!(bodies(&journal, 2), [b"still needed"]);
}

#[test]
fn erasing_a_tenant_keeps_the_offsets_the_checkpoints_and_the_other_records() {
    let dir = tempfile::tempdir().unwrap();
    let erased = TenantId::new("erased").unwrap();
    let append_erased = |journal: &LocalLog, body: &'static str| {
        let appended = journal.append(&erased, UnixNano(7), body.into());
        runtime().block_on(appended).unwrap();
    };
    {
        let journal = open(Settings::in_dir(dir.path()));
        append(&journal, b"stored").unwrap();
        append_erased(&journal, "secret");
        append_erased(&journal, "damaged secret");
        append(&journal, b"kept").unwrap();
        forget(&journal, 1);
    }
    let file = &files(dir.path())[0];
    flip(file, place(file, b"damaged"));
    fs::write(file.with_extension("new"), "secret from a crash").unwrap();

    let journal = open(Settings::in_dir(dir.path()));
    let end = runtime().block_on(journal.roll()).unwrap();
    append_erased(&journal, "later");
    runtime().block_on(journal.erase(&erased, end)).unwrap();

    let expected = [&b""[..], b"", b"kept", b"later"];
    assert!(!is_on_disk(dir.path(), b"secret"));
    assert_eq!(bodies(&journal, 1), expected);

    drop(journal);
    let metrics = Metrics::default();
    let (journal, state) = LocalLog::open(Settings::in_dir(dir.path()), metrics.clone()).unwrap();
    assert_eq!((state.low_watermark(), metrics.lost.get()), (Offset(1), 0));
    assert_eq!(bodies(&journal, 1), expected);
}

#[test]
fn two_processes_cannot_share_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let _first = open(Settings::in_dir(dir.path()));
    assert!(matches!(
        LocalLog::open(Settings::in_dir(dir.path()), Metrics::default()),
        Err(OpenError::InUse(_))
    ));
}

#[test]
fn too_much_at_once_is_refused_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let journal = open(Settings {
        max_record_bytes: 10,
        ..Settings::in_dir(dir.path())
    });
    let tenant = TenantId::for_single_tenant_mode();
    let taken = journal.append(&tenant, UnixNano(0), vec![0; 11].into());
    assert_eq!(
        runtime().block_on(taken),
        Err(AppendError::TooLarge {
            bytes: 11,
            limit: 10
        })
    );
    runtime().block_on(journal.close());
    assert_eq!(append(&journal, b"late"), Err(AppendError::Closed));
}

/// A disk whose number selects a fault: 0 has none, 1 becomes full halfway through a write, 2 fails to sync, 3 has one
/// kilobyte free, and 4 panics in the sync.
#[derive(Debug, Clone, Default)]
struct Faulty(Arc<AtomicU8>);

impl Disk for Faulty {
    fn write(&mut self, file: &File, bytes: &[u8], at: u64) -> io::Result<()> {
        if self.0.load(Ordering::SeqCst) == 1 {
            disk::OsDisk.write(file, &bytes[..bytes.len() / 2], at)?;
            return Err(io::ErrorKind::StorageFull.into());
        }
        disk::OsDisk.write(file, bytes, at)
    }

    fn sync(&mut self, file: &File) -> io::Result<()> {
        assert_ne!(self.0.load(Ordering::SeqCst), 4, "on purpose");
        if self.0.load(Ordering::SeqCst) == 2 {
            return Err(io::Error::other("the disk is gone"));
        }
        disk::OsDisk.sync(file)
    }

    fn free_bytes(&mut self, file: &File) -> io::Result<u64> {
        match self.0.load(Ordering::SeqCst) {
            3 => Ok(1024),
            _ => disk::OsDisk.free_bytes(file),
        }
    }
}

/// A disk that counts its syncs.
#[derive(Debug, Clone, Default)]
struct Counting(Arc<AtomicU8>);

impl Disk for Counting {
    fn write(&mut self, file: &File, bytes: &[u8], at: u64) -> io::Result<()> {
        disk::OsDisk.write(file, bytes, at)
    }

    fn sync(&mut self, _: &File) -> io::Result<()> {
        self.0.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }

    fn free_bytes(&mut self, file: &File) -> io::Result<u64> {
        disk::OsDisk.free_bytes(file)
    }
}

/// A disk that records the length of each file at its last sync, by inode.
#[derive(Debug, Clone, Default)]
struct Remembering(Arc<Mutex<BTreeMap<u64, u64>>>);

impl Disk for Remembering {
    fn write(&mut self, file: &File, bytes: &[u8], at: u64) -> io::Result<()> {
        disk::OsDisk.write(file, bytes, at)
    }

    fn sync(&mut self, file: &File) -> io::Result<()> {
        let found = file.metadata()?;
        self.0.lock().insert(found.ino(), found.len());
        Ok(())
    }

    fn free_bytes(&mut self, file: &File) -> io::Result<u64> {
        disk::OsDisk.free_bytes(file)
    }
}

#[test]
fn a_power_cut_does_not_prevent_the_next_start_whatever_is_synced() {
    for fsync in [Fsync::Never, Fsync::Interval(Duration::from_secs(3600))] {
        let (dir, after) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let disk = Remembering::default();
        let settings = Settings {
            fsync,
            ..small(dir.path())
        };
        // The second run continues in a segment that the first run has not synced.
        drop(open(settings.clone()));
        let journal = open_on(settings, disk.clone());
        (0..20).for_each(|_| assert!(append(&journal, &[1; 50]).is_ok()));
        for file in files(dir.path()) {
            let synced = disk
                .0
                .lock()
                .get(&fs::metadata(&file).unwrap().ino())
                .copied();
            let bytes = fs::read(&file).unwrap();
            // A new segment is synced when it is created, and then contains only its header and first checkpoint.
            let head = 32 + 8 + u32::from_le_bytes(bytes[32..36].try_into().unwrap());
            let kept = usize::try_from(synced.unwrap_or_else(|| head.into())).unwrap();
            let copy = after.path().join(file.file_name().unwrap());
            fs::write(copy, &bytes[..kept]).unwrap();
        }
        let left = bodies(&open(small(after.path())), 0);
        assert!(left.len() >= 15, "{} records after {fsync:?}", left.len());
    }
}

#[test]
fn large_records_stand_among_small_ones() {
    let dir = tempfile::tempdir().unwrap();
    let written = [vec![1; 10], vec![2; 3 << 20], vec![3; 10], vec![4; 1 << 20]];
    {
        let journal = open(Settings::in_dir(dir.path()));
        runtime().block_on(async {
            let submit = |body: &Vec<u8>| journal.inner.writer.submit(record(body.clone()));
            for answer in written.iter().map(submit).collect::<Vec<_>>() {
                answer.unwrap().await.unwrap().unwrap();
            }
        });
        assert_eq!(bodies(&journal, 0), written);
    }
    assert_eq!(bodies(&open(Settings::in_dir(dir.path())), 0), written);
}

#[test]
fn unbroken_load_does_not_put_the_late_sync_off() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Counting::default();
    let settings = Settings {
        fsync: Fsync::Interval(Duration::from_millis(20)),
        ..Settings::in_dir(dir.path())
    };
    let journal = open_on(settings, disk.clone());
    let give_up = tokio::time::Instant::now() + Duration::from_secs(20);
    runtime().block_on(async {
        while disk.0.load(Ordering::SeqCst) < 3 {
            assert!(tokio::time::Instant::now() < give_up, "no sync under load");
            let waiting: Vec<_> = (0..50u8)
                .map(|n| journal.inner.writer.submit(record(vec![n])).unwrap())
                .collect();
            for answer in waiting {
                answer.await.unwrap().unwrap();
            }
        }
    });
}

#[test]
fn a_full_disk_refuses_leaves_nothing_behind_and_recovers() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Faulty::default();
    {
        let journal = open_on(Settings::in_dir(dir.path()), disk.clone());
        append(&journal, b"before").unwrap();
        disk.0.store(1, Ordering::SeqCst);
        assert_eq!(append(&journal, b"refused"), Err(AppendError::Full));
        assert_eq!(append(&journal, b"refused too"), Err(AppendError::Full));
        disk.0.store(2, Ordering::SeqCst);
        assert!(matches!(
            append(&journal, b"unsynced"),
            Err(AppendError::Failed(_))
        ));
        disk.0.store(4, Ordering::SeqCst);
        assert_eq!(append(&journal, b"panicked"), Err(AppendError::Closed));
        disk.0.store(0, Ordering::SeqCst);
        assert_eq!(append(&journal, b"after"), Ok(Offset(1)));
        assert_eq!(bodies(&journal, 0), [&b"before"[..], b"after"]);
    }
    assert_eq!(
        bodies(&open(Settings::in_dir(dir.path())), 0),
        [&b"before"[..], b"after"],
        "refused records are not found after a restart either"
    );
}

#[test]
fn the_last_of_the_disk_is_left_to_what_frees_space() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Faulty::default();
    let settings = Settings {
        reserve_bytes: 1000,
        ..Settings::in_dir(dir.path())
    };
    let journal = open_on(settings, disk.clone());
    disk.0.store(3, Ordering::SeqCst);
    assert_eq!(append(&journal, &[1; 100]), Err(AppendError::Full));
    forget(&journal, 0);
    disk.0.store(0, Ordering::SeqCst);
    assert_eq!(append(&journal, &[1; 100]), Ok(Offset(0)));
}

#[test]
fn a_log_does_not_grow_past_its_bound() {
    let dir = tempfile::tempdir().unwrap();
    let journal = open(Settings {
        max_bytes: Some(2000),
        ..small(dir.path())
    });
    let mut taken = 0;
    while append(&journal, &[1; 100]).is_ok() {
        taken += 1;
    }
    assert!((5..20).contains(&taken), "{taken} records");
    assert_eq!(append(&journal, &[1; 100]), Err(AppendError::Full));
    forget(&journal, taken);
    assert!(append(&journal, &[1; 100]).is_ok());
}

#[test]
fn a_request_that_can_never_fit_into_the_log_is_too_large() {
    let dir = tempfile::tempdir().unwrap();
    let journal = open(Settings {
        max_bytes: Some(3000),
        ..small(dir.path())
    });
    let (tenant, bytes, limit) = (TenantId::for_single_tenant_mode(), 4000, 1000);
    let appended = journal.append(&tenant, UnixNano(0), vec![0; bytes].into());
    assert_eq!(
        runtime().block_on(appended),
        Err(AppendError::TooLarge { bytes, limit })
    );
}

#[derive(Debug, Clone)]
enum Step {
    Append(Vec<u8>),
    Commit(u64),
    Reopen,
    /// Removes this many bytes from the end of the newest file, as a crash during a write would.
    Tear(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => proptest::collection::vec(any::<u8>(), 0..120).prop_map(Step::Append),
        2 => (0u64..60).prop_map(Step::Commit),
        1 => Just(Step::Reopen),
        1 => (1usize..200).prop_map(Step::Tear),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn any_sequence_of_steps_reads_like_the_model(steps in proptest::collection::vec(step(), 1..40)) {
        let dir = tempfile::tempdir().unwrap();
        let settings = Settings { fsync: Fsync::Never, ..small(dir.path()) };
        let mut journal = open(settings.clone());
        let mut model: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
        let mut committed = 0;
        for step in steps {
            match step {
                Step::Append(body) => {
                    let offset = append(&journal, &body).unwrap();
                    prop_assert!(model.last_key_value().is_none_or(|(last, _)| offset.0 == last + 1));
                    model.insert(offset.0, body);
                }
                Step::Commit(offset) => {
                    let offset = offset.min(journal.end_offset().0);
                    forget(&journal, offset);
                    committed = committed.max(offset);
                }
                Step::Reopen => {
                    drop(journal);
                    journal = open(settings.clone());
                }
                Step::Tear(bytes) => {
                    drop(journal);
                    let newest = files(dir.path()).pop().unwrap();
                    let length = fs::metadata(&newest).unwrap().len();
                    let keep = length.saturating_sub(bytes as u64).max(16);
                    File::options().write(true).open(&newest).unwrap().set_len(keep).unwrap();
                    let (opened, cuts) = LocalLog::open(settings.clone(), Metrics::default()).unwrap();
                    journal = opened;
                    let end = journal.end_offset().0;
                    model.retain(|offset, _| *offset < end);
                    // The truncation may have removed the checkpoint of the low watermark, and the records after it.
                    prop_assert!(cuts.low_watermark().0 <= committed.min(end));
                    committed = committed.min(end);
                }
            }
            let found = bodies(&journal, committed);
            let expected: Vec<Vec<u8>> = model.range(committed..).map(|(_, body)| body.clone()).collect();
            prop_assert_eq!(found, expected);
        }
    }

    #[test]
    fn arbitrary_files_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..400), valid_head in any::<bool>()) {
        let dir = tempfile::tempdir().unwrap();
        let head = [&b"TAKTJNL2"[..], &[0; 24]].concat();
        let content = if valid_head { [head, bytes].concat() } else { bytes };
        fs::write(dir.path().join("00000000000000000000.journal"), content).unwrap();
        if let Ok((journal, _)) = LocalLog::open(Settings::in_dir(dir.path()), Metrics::default()) {
            let _result = journal.read_blocking(Offset(0), usize::MAX);
        }
    }
}

/// Copied records show how far their source log has been copied. The log keeps this position after it has deleted them.
#[test]
fn a_log_knows_how_far_another_was_copied_into_it() {
    let dir = tempfile::tempdir().unwrap();
    let source = LogId(uuid::Uuid::from_u128(1));
    let copies = |from: u64, to: u64| {
        let copy = |offset| {
            let log = source;
            let offset = Offset(offset);
            fresh(vec![7; 100], Some(RecordOrigin { log, offset }))
        };
        WriteOp::Records((from..to).map(copy).collect())
    };
    let opened = |to: u64| {
        let (journal, cuts) = LocalLog::open(small(dir.path()), Metrics::default()).unwrap();
        assert_eq!(cuts.next_offset_to_copy(source), Offset(to));
        assert_eq!(
            cuts.next_offset_to_copy(LogId(uuid::Uuid::nil())),
            Offset(0)
        );
        journal
    };
    let journal = opened(0);
    assert_eq!(
        runtime().block_on(journal.write(copies(3, 6))),
        Ok(Offset(0))
    );
    assert_eq!(append(&journal, b"not a copy"), Ok(Offset(3)));
    let read = journal
        .read_blocking(Offset(1), 1)
        .unwrap()
        .records
        .remove(0);
    let offset = Offset(4);
    assert_eq!(
        read.origin,
        Some(RecordOrigin {
            log: source,
            offset
        })
    );
    assert_eq!(
        (read.tenant, read.body.len()),
        (TenantId::for_single_tenant_mode(), 100)
    );
    drop(journal);
    let journal = opened(6);
    // Delete the copied records. The newest segment still has the copy position.
    forget(&journal, 4);
    append(&journal, b"next").unwrap();
    forget(&journal, 5);
    drop(journal);
    let journal = opened(6);
    runtime().block_on(journal.write(copies(6, 8))).unwrap();
    drop(journal);
    // Simulate a torn write in the middle of a batch of two records. Only the first record remains.
    let newest = files(dir.path()).pop().unwrap();
    let length = fs::metadata(&newest).unwrap().len();
    File::options()
        .write(true)
        .open(&newest)
        .unwrap()
        .set_len(length - 100)
        .unwrap();
    opened(7);
}

/// A disk whose first write meets the test at a barrier twice: when it starts, and before it ends.
#[derive(Debug)]
struct Stalling(Option<Arc<Barrier>>);

impl Disk for Stalling {
    fn write(&mut self, file: &File, bytes: &[u8], at: u64) -> io::Result<()> {
        if let Some(barrier) = self.0.take() {
            barrier.wait();
            barrier.wait();
        }
        disk::OsDisk.write(file, bytes, at)
    }

    fn sync(&mut self, _: &File) -> io::Result<()> {
        Ok(())
    }

    fn free_bytes(&mut self, file: &File) -> io::Result<u64> {
        disk::OsDisk.free_bytes(file)
    }
}

#[test]
fn the_queue_of_a_stalled_disk_is_limited_and_has_a_metric() {
    let dir = tempfile::tempdir().unwrap();
    let settings = Settings {
        queue_bytes: 10_000,
        ..Settings::in_dir(dir.path())
    };
    let barrier = Arc::new(Barrier::new(2));
    let disk = Box::new(Stalling(Some(Arc::clone(&barrier))));
    let metrics = Metrics::default();
    let (journal, _) = LocalLog::open_with_disk(settings, metrics.clone(), disk).unwrap();
    let start_write = || journal.write(record(vec![0; 1000])).now_or_never();

    assert_eq!(start_write(), None);
    barrier.wait();
    let rejected: Vec<_> = (0..12).filter_map(|_| start_write()).collect();
    let queued_bytes = metrics.waiting.get();
    let of_other_tenant = NewRecord {
        tenant: TenantId::new("other").unwrap(),
        ..fresh(vec![0; 1000], None)
    };
    let other_result = journal
        .write(WriteOp::Records(vec![of_other_tenant]))
        .now_or_never();
    barrier.wait();
    runtime().block_on(journal.close());

    // With their headers, nine records fit into the queue.
    assert_eq!(rejected, vec![Err(AppendError::Busy); 3]);
    assert!((9000..=10_000).contains(&queued_bytes), "{queued_bytes}");
    assert_eq!(other_result, None, "another tenant's write is queued");
    assert_eq!(bodies(&journal, 0).len(), 11);
    assert_eq!(metrics.waiting.get(), 0);
}
