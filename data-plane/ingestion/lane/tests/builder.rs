//! Tests a lane whose writes fail: blocks are delayed, but no task ends, no other tenant waits, and no span is lost.
#![expect(clippy::unwrap_used, reason = "helpers of tests may fail loudly")]

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use object_store::local::LocalFileSystem;
use object_store::path::Path as ObjectPath;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use takt_follower::ViewHandle;
use takt_journal::{
    AppendError, Checkpoint, JournalEngine as _, LocalJournals, Log, LogBatch, LogId, Offset,
    OpenedLog, ReadError, Topic,
};
use takt_kit::{Clock as _, Problems, SystemClock, Tasks};
use takt_lane::{
    Lane, LaneContext, LaneDeps, LaneStageTasks, LiveAndBuilderSettings, Metrics, builder,
};
use takt_model::TenantId;
use takt_store::{Catalogue, Store, catalogue};
use takt_test_spans::{SpanExt as _, resource, span};
use takt_testkit::StoreProxy;
use tokio::sync::watch;

const WAIT: Duration = Duration::from_secs(20);

/// A log that fails to write the checkpoints that `refuses` selects.
#[derive(Debug, Clone)]
struct Refusing {
    log: Arc<dyn Log>,
    refuses: Arc<dyn Refuses>,
}

trait Refuses: std::fmt::Debug + Send + Sync {
    fn refuses(&self, checkpoint: &Checkpoint) -> bool;

    /// Returns whether another process has taken the log over, or `None` if no process can.
    fn is_fenced(&self) -> Option<bool> {
        None
    }
}

#[derive(Debug, Default)]
struct All(AtomicBool);

impl Refuses for All {
    fn refuses(&self, _: &Checkpoint) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

/// Rejects every checkpoint except `Begun`. This simulates a crash between storing a block and recording that it is
/// stored.
#[derive(Debug)]
struct Ends;

impl Refuses for Ends {
    fn refuses(&self, checkpoint: &Checkpoint) -> bool {
        !matches!(checkpoint, Checkpoint::Begun(..))
    }
}

/// Simulates a log that another process takes over when the flag is set.
#[derive(Debug, Default)]
struct Takeover(AtomicBool);

impl Refuses for Takeover {
    fn refuses(&self, _: &Checkpoint) -> bool {
        false
    }

    fn is_fenced(&self) -> Option<bool> {
        Some(self.0.load(Ordering::SeqCst))
    }
}

#[async_trait]
impl Log for Refusing {
    fn may_have_stale_owner(&self) -> bool {
        self.refuses.is_fenced().is_some()
    }

    fn id(&self) -> LogId {
        self.log.id()
    }

    fn watch_end(&self) -> watch::Receiver<Offset> {
        self.log.watch_end()
    }

    async fn read(&self, from: Offset, max_bytes: usize) -> Result<LogBatch, ReadError> {
        self.log.read(from, max_bytes).await
    }

    async fn write_checkpoints(&self, notes: Vec<Checkpoint>) -> Result<(), AppendError> {
        if self.refuses.is_fenced() == Some(true) {
            return Err(AppendError::Fenced);
        }
        if notes.iter().any(|note| self.refuses.refuses(note)) {
            return Err(AppendError::Full);
        }
        self.log.write_checkpoints(notes).await
    }

    async fn truncate(&self, before: Offset) -> Result<(), AppendError> {
        if self.refuses.refuses(&Checkpoint::Mark(before)) {
            return Err(AppendError::Full);
        }
        self.log.truncate(before).await
    }

    async fn roll(&self) -> Result<Offset, AppendError> {
        self.log.roll().await
    }

    async fn close(&self) {
        self.log.close().await;
    }
}

/// One run of a process, with its journal and blocks in a directory.
struct Run {
    lane: Lane,
    catalogue: Catalogue,
    objects: StoreProxy,
    registry: Registry,
    tasks: Tasks,
}

impl Run {
    async fn start(dir: &Path) -> Self {
        Self::refusing(dir, Arc::new(All::default()), false).await
    }

    async fn refusing(dir: &Path, refuses: Arc<dyn Refuses>, is_away: bool) -> Self {
        let mut registry = Registry::default();
        let blocks = dir.join("blocks");
        fs::create_dir_all(&blocks).unwrap();
        let files = LocalFileSystem::new_with_prefix(blocks).unwrap();
        let objects = StoreProxy::new(Arc::new(files), Duration::ZERO);
        objects.set_unavailable(is_away);
        let metrics = takt_store::Metrics::register(&mut registry);
        let root = ObjectPath::default();
        let store = Store::from_client(Arc::new(objects.clone()), root, 1 << 20, metrics.clone());
        let catalogue = catalogue::Settings::default();
        let catalogue = Catalogue::new(store, catalogue, Arc::new(SystemClock), metrics);
        let journal = takt_journal::Settings::in_dir(&dir.join("journal"));
        let journal = LocalJournals::new(journal, takt_journal::Metrics::register(&mut registry));
        let open_log = journal.open(Topic::SPANS).await.unwrap();
        let open_log = OpenedLog {
            log: Arc::new(Refusing {
                log: open_log.log,
                refuses,
            }),
            ..open_log
        };
        let live = takt_live::Settings {
            trace_idle: Duration::ZERO,
            ..takt_live::Settings::default()
        };
        let builder = builder::Settings {
            max_block_age: Duration::ZERO,
            check_period: Duration::from_millis(5),
            write_bytes: 64 << 20,
        };
        let parts = LaneDeps {
            kept: catalogue.clone(),
            dropped: catalogue.clone(),
            shard_sizes: takt_lane::ShardSizes::default(),
            view: ViewHandle::default(),
            clock: Arc::new(SystemClock),
            metrics: Metrics::register(&mut registry, Problems::default()),
        };
        let tasks = Tasks::default();
        let stages = LaneStageTasks {
            build: tasks.clone(),
            live: tasks.clone(),
            ..LaneStageTasks::default()
        };
        let cx = LaneContext {
            deps: &parts,
            stages: &stages,
            epoch: None,
        };
        let lane = Lane::start_builder(
            open_log,
            None,
            LiveAndBuilderSettings { live, builder },
            &cx,
        );
        Self {
            lane,
            catalogue,
            objects,
            registry,
            tasks,
        }
    }

    async fn append(&self, tenant: &TenantId, trace: u8) {
        let request = request(trace).into();
        let appended = self
            .lane
            .appender
            .append(tenant, SystemClock.now(), request);
        appended.await.unwrap();
    }

    fn live_spans(&self, tenant: &TenantId) -> usize {
        let segments = self.lane.live.segments(tenant);
        segments.iter().map(|segment| segment.columns().len()).sum()
    }

    async fn stored_spans(&self, tenant: &TenantId) -> u64 {
        let blocks = self.catalogue.refresh(tenant).await.unwrap();
        blocks.metas.iter().map(|meta| meta.takt.spans).sum()
    }

    /// Waits until the tenant has no spans in memory, and then checks that its blocks contain `spans` spans.
    async fn stored(&self, tenant: &TenantId, spans: u64) {
        let done = async {
            assert!(self.lane.live.catch_up(WAIT).await);
            while self.live_spans(tenant) > 0 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(WAIT, done).await.unwrap();
        assert_eq!(self.stored_spans(tenant).await, spans);
    }

    fn failed_attempts(&self) -> u64 {
        let mut text = String::new();
        encode(&mut text, &self.registry).unwrap();
        let mut lines = text.lines();
        let count = lines.find_map(|line| line.strip_prefix("takt_ingest_store_failures_total "));
        count.unwrap().parse().unwrap()
    }

    /// Checks that the tenant's span is still live after an attempt to store it and a retry have failed.
    async fn stays_live(&self, tenant: &TenantId) {
        assert!(self.lane.live.catch_up(WAIT).await);
        let retried = async {
            while self.failed_attempts() < 2 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(WAIT, retried).await.unwrap();
        assert!(!self.tasks.is_stopped(), "a failure must not end the task");
        assert_eq!(self.live_spans(tenant), 1);
    }

    async fn stop(self) {
        self.tasks.stop();
        assert!(self.tasks.drain(WAIT).await.is_empty());
        self.lane.close().await;
    }
}

fn request(trace: u8) -> Vec<u8> {
    takt_test_spans::encode([resource([
        span([trace; 16], [trace; 8]).between(1_000, 2_000)
    ])])
}

fn tenant(name: &str) -> TenantId {
    TenantId::new(name).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cut_that_cannot_be_noted_delays_blocks_and_ends_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let refuses = Arc::new(All(AtomicBool::new(true)));
    let run = Run::refusing(dir.path(), Arc::<All>::clone(&refuses), false).await;
    let tenant = TenantId::for_single_tenant_mode();
    run.append(&tenant, 1).await;
    run.stays_live(&tenant).await;
    refuses.0.store(false, Ordering::SeqCst);
    run.stored(&tenant, 1).await;
    run.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_whose_blocks_are_refused_holds_up_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let run = Run::start(dir.path()).await;
    let (refused, other) = (tenant("refused"), tenant("other"));
    // Put a file where the tenant's directory should be, so that its blocks cannot be written.
    let file: PathBuf = dir.path().join("blocks").join(refused.as_str());
    fs::write(&file, "in the way").unwrap();
    run.append(&refused, 1).await;
    run.stays_live(&refused).await;
    for trace in 1..=3 {
        run.append(&other, trace).await;
        run.stored(&other, trace.into()).await;
    }
    fs::remove_file(file).unwrap();
    run.stored(&refused, 1).await;
    run.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_owner_does_not_repeat_the_upload_of_a_block() {
    let dir = tempfile::tempdir().unwrap();
    let takeover = Arc::new(Takeover::default());
    let run = Run::refusing(dir.path(), Arc::<Takeover>::clone(&takeover), false).await;
    let tenant = TenantId::for_single_tenant_mode();
    run.objects.set_unavailable(true);
    run.append(&tenant, 1).await;
    run.stays_live(&tenant).await;

    // The next owner may have stored the span, and a redaction may have deleted it.
    takeover.0.store(true, Ordering::SeqCst);
    run.objects.set_unavailable(false);
    let catalogue = run.catalogue.clone();
    run.stop().await;

    assert!(catalogue.refresh(&tenant).await.unwrap().metas.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_block_whose_end_was_not_noted_is_found_by_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let tenant = TenantId::for_single_tenant_mode();
    let run = Run::refusing(dir.path(), Arc::new(Ends), false).await;
    run.append(&tenant, 1).await;
    run.stored(&tenant, 1).await;
    run.stop().await;

    let again = Run::start(dir.path()).await;
    again.append(&tenant, 2).await;
    again.stored(&tenant, 2).await;
    again.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_without_the_store_finds_what_was_acknowledged_and_stores_it_once() {
    let dir = tempfile::tempdir().unwrap();
    let tenant = TenantId::for_single_tenant_mode();
    let run = Run::refusing(dir.path(), Arc::new(Ends), false).await;
    run.append(&tenant, 1).await;
    run.stored(&tenant, 1).await;
    run.stop().await;

    // The first span is in a block that the journal does not record as stored. The store is unavailable, so the builder
    // cannot check whether the block exists.
    let again = Run::refusing(dir.path(), Arc::new(All::default()), true).await;
    again.append(&tenant, 2).await;
    assert!(again.lane.live.catch_up(WAIT).await);
    assert_eq!(again.lane.check_ready(), Ok(()), "it may take spans in");
    assert_eq!(again.live_spans(&tenant), 2);
    again.objects.set_unavailable(false);
    again.stored(&tenant, 2).await;
    again.stop().await;
    let last = Run::start(dir.path()).await;
    last.append(&tenant, 3).await;
    last.stored(&tenant, 3).await;
    last.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_of_the_store_costs_journal_space_and_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    let tenant = TenantId::for_single_tenant_mode();
    let run = Run::start(dir.path()).await;
    run.objects.set_unavailable(true);
    for trace in 1..=50 {
        run.append(&tenant, trace).await;
    }
    assert!(run.lane.live.catch_up(WAIT).await);
    assert_eq!(run.live_spans(&tenant), 50, "and they are found meanwhile");
    run.objects.set_unavailable(false);
    run.stored(&tenant, 50).await;
    let blocks = run.catalogue.refresh(&tenant).await.unwrap().metas.len();
    assert!(blocks < 10, "{blocks} blocks for what came in one outage");
    run.stop().await;
}
