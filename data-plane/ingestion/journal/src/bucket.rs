//! Journals in object storage. Each log has one writer, which stores all pending writes with one request. Fencing
//! relies only on conditional writes ("create if absent", ADR 55).
//!
//! ```text
//! open/<name>                      empty marker; exists from before the first entry until all spans are in blocks
//! logs/<name>/<topic>/<number>     entries, numbered consecutively; each is created once, and only `erase` changes it
//! ```
//! A process needs no lease to [create](BucketJournals::create_journal) a journal. Any process can
//! [take it over](BucketJournals::take_over) by writing a *fence*, an entry with the number that the owner would use
//! next. Leases only select the process that should try, and the conditional write decides which one succeeds. Fences
//! and end entries (which close a log) are kept for [`FENCES_KEPT`]. If they were deleted sooner, a paused owner could
//! create an entry with that number and continue to write.
//!
//! Start reading at [`BucketJournals`], then `writer`, then `takeover`.

mod check;
mod entry;
mod erase;
mod follow;
mod latency;
mod log;
mod objects;
mod snapshot;
mod takeover;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::TryStreamExt as _;
use futures::future::join_all;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode, PutPayload};
use parking_lot::Mutex;
use takt_kit::Tasks;
use takt_model::UnixNano;
use takt_model::journal::DEFAULT_REQUEST_BYTES;
pub use takt_model::journal::{JournalName, LISTING_TTL, PartitionRole};
use tokio::sync::watch;
use tokio::time::Instant;

pub use self::entry::{Entry, EntryHeader, EntryKind};
pub use self::follow::{CheckpointFollower, MissedCheckpoints};
pub use self::latency::BucketLatency;
use self::log::BucketLog;
use self::objects::EntryStore;
pub use self::snapshot::{JournalSnapshot, SnapshotError};
use crate::faults::JournalFault;
use crate::local::DEFAULT_QUEUE_BYTES;
use crate::{
    AppendError, JournalEngine, Log as _, LogId, Metrics, Offset, OpenError, OpenedLog, Topic,
};

/// How long the entries that record a takeover or the end of a log are kept. They stop the previous owner from writing,
/// so a process must not resume writing after a longer pause.
pub const FENCES_KEPT: Duration = Duration::from_hours(30 * 24);

/// The topics (logs) of one journal, in the order in which [`OwnedJournal::finalize`] closes them. Once the first topic
/// is closed, the journal counts as ended, and another process may close the rest.
const TOPICS: [Topic; 5] = [
    Topic::SPANS,
    Topic::ARRIVALS,
    Topic::DECISIONS,
    Topic::DROPPED,
    Topic::SERIES,
];
/// Directory in the cluster's bucket with one object for each node whose spool may contain spans (ADR 80).
pub const SPOOL_MARKERS: &str = "spools";
const OPEN: &str = "open";
const LOGS: &str = "logs";
/// How long a journal's low watermark (the offset before which all spans are in blocks) is cached.
const WATERMARK_TTL: Duration = Duration::from_secs(10);

/// Settings of the journals in a bucket.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Minimum time between the starts of two writes to the bucket. Each write stores one *entry*: an object with a
    /// batch of records. A write starts sooner if `entry_bytes` of records are waiting.
    pub interval: Duration,
    /// Bytes of pending records at which an entry is written without waiting for `interval`.
    pub entry_bytes: usize,
    /// Maximum bytes of pending records in each log. Further appends are rejected immediately.
    pub queue_bytes: usize,
    /// Bytes of the newest records that each log caches for its readers. Older records are fetched from the bucket.
    pub cache_bytes: usize,
    pub max_record_bytes: usize,
    /// Number of obsolete entries to keep in a log that has only checkpoints and no records. The
    /// [processes that follow the log](BucketJournals::follow_checkpoints) may not have read those entries yet.
    pub checkpoints_kept: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            interval: Duration::from_millis(250),
            entry_bytes: 8 << 20,
            queue_bytes: DEFAULT_QUEUE_BYTES,
            cache_bytes: 32 << 20,
            max_record_bytes: DEFAULT_REQUEST_BYTES,
            checkpoints_kept: 0,
        }
    }
}

/// The storage engine for journals in a bucket. Clones share their state.
#[derive(Debug, Clone)]
pub struct BucketJournals {
    store: Arc<dyn ObjectStore>,
    root: Path,
    settings: Settings,
    metrics: Metrics,
    latency: BucketLatency,
    /// For each open journal, the cached offset before which all spans are in blocks.
    watermarks: Arc<Mutex<BTreeMap<LogId, CachedWatermark>>>,
}

#[derive(Debug, Clone, Copy)]
struct CachedWatermark {
    topic: Topic,
    mark: Offset,
    /// The number of the log's newest entry. The next listing starts there.
    newest: u64,
    read_at: Instant,
}

impl BucketJournals {
    #[must_use]
    pub fn new(
        store: Arc<dyn ObjectStore>,
        root: Path,
        settings: Settings,
        metrics: Metrics,
    ) -> Self {
        Self {
            store,
            root,
            settings,
            metrics,
            latency: BucketLatency::default(),
            watermarks: Arc::default(),
        }
    }

    #[must_use]
    pub fn store(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.store)
    }

    /// Returns the directory of the journals in the [store](Self::store).
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    #[must_use]
    pub fn latency(&self) -> &BucketLatency {
        &self.latency
    }

    /// Returns the duration of a small write by `node`, or `None` if the write fails. The write is
    /// conditional, so that it adds no further versions to a versioned bucket.
    pub async fn probe(&self, node: &str) -> Option<Duration> {
        let path = self
            .root
            .clone()
            .join("check")
            .join(format!("probe.{node}"));
        let put = async {
            let put = self
                .store
                .put_opts(&path, PutPayload::new(), PutMode::Create.into());
            match put.await {
                Ok(_) | Err(object_store::Error::AlreadyExists { .. }) => Ok(()),
                Err(error) => Err(error),
            }
        };
        let began = Instant::now();
        self.latency.measure(put).await.ok()?;
        Some(began.elapsed())
    }

    /// Lists the open journals, which may contain spans that are not in blocks yet.
    ///
    /// # Errors
    /// Fails if the store cannot be listed.
    pub async fn list_open_journals(&self) -> Result<BTreeSet<JournalName>, object_store::Error> {
        let dir = self.root.clone().join(OPEN);
        let listing = self.store.list(Some(&dir)).try_collect();
        let listed: Vec<ObjectMeta> = self.latency.measure(listing).await?;
        let name = |object: &ObjectMeta| {
            let name = object.location.filename()?.parse().ok();
            name.filter(|name| self.open_marker_path(name) == object.location)
        };
        Ok(listed.iter().filter_map(name).collect())
    }

    /// Lists the journals that have entries, including those that ended within [`FENCES_KEPT`].
    ///
    /// # Errors
    /// Fails if the store cannot be listed.
    pub async fn list_written_journals(
        &self,
    ) -> Result<BTreeSet<JournalName>, object_store::Error> {
        let dir = self.root.clone().join(LOGS);
        let listed = self.store.list_with_delimiter(Some(&dir)).await?;
        let name = |dir: &Path| dir.filename()?.parse().ok();
        Ok(listed.common_prefixes.iter().filter_map(name).collect())
    }

    /// Creates a journal for `node`. Its writers run in `tasks` until those stop.
    ///
    /// # Errors
    /// Fails if a request to the store fails.
    pub async fn create_journal(
        &self,
        node: &str,
        now: UnixNano,
        tasks: &Tasks,
    ) -> Result<OwnedJournal, OpenError> {
        let open = self.list_open_journals().await?;
        let own = || open.iter().filter(|name| name.node == node);
        let name = JournalName {
            node: node.to_owned(),
            started_ms: now.0 / 1_000_000,
            slot: (0..u32::MAX)
                .find(|slot| own().all(|name| name.slot != *slot))
                .unwrap_or_default(),
        };
        self.store
            .put(&self.open_marker_path(&name), PutPayload::new())
            .await?;
        Ok(self.new_journal_handle(name, node, Some(Instant::now()), tasks))
    }

    /// Returns a handle with which `node` takes over another process's journal. This call writes nothing: the previous
    /// owner can still write to a topic until this process [opens](JournalEngine::open) that topic.
    #[must_use]
    pub fn take_over(&self, name: JournalName, node: &str, tasks: &Tasks) -> OwnedJournal {
        self.new_journal_handle(name, node, None, tasks)
    }

    /// Takes over a permanent journal, such as the checkpoints of a Kafka partition, and creates it if it does not
    /// exist.
    ///
    /// # Errors
    /// Fails if the object that marks the journal as open cannot be written.
    pub async fn take_over_or_create(
        &self,
        name: JournalName,
        node: &str,
        tasks: &Tasks,
    ) -> Result<OwnedJournal, OpenError> {
        let marker = self.open_marker_path(&name);
        self.store.put(&marker, PutPayload::new()).await?;
        Ok(self.take_over(name, node, tasks))
    }

    /// Starts reading the checkpoints in the spans topic of a journal that another process owns.
    ///
    /// # Errors
    /// Fails if a request to the store fails, or a newer version of Takt wrote the journal.
    pub async fn follow_checkpoints(
        &self,
        name: &JournalName,
    ) -> Result<CheckpointFollower, OpenError> {
        CheckpointFollower::open(self.entry_store(name, Topic::SPANS)).await
    }

    fn new_journal_handle(
        &self,
        name: JournalName,
        node: &str,
        opened: Option<Instant>,
        tasks: &Tasks,
    ) -> OwnedJournal {
        OwnedJournal {
            bucket: self.clone(),
            name,
            node: node.to_owned(),
            opened,
            tasks: tasks.clone(),
            logs: Mutex::default(),
            fenced: watch::Sender::new(false),
        }
    }

    /// Returns the low watermark of `topic` in each open journal: the offset before which all spans are in blocks.
    ///
    /// A process that takes over a journal may check whether the blocks built from later records exist, so compaction
    /// must not replace those blocks yet. Call this after listing the blocks.
    ///
    /// # Errors
    /// Fails if a request to the store fails.
    pub async fn low_watermarks(&self, topic: Topic) -> Result<LowWatermarks, OpenError> {
        let mut marks = BTreeMap::new();
        for name in self.list_open_journals().await? {
            let id = name.log_id(topic);
            let known = self.watermarks.lock().get(&id).copied();
            let mark = match known.filter(|it| it.read_at.elapsed() < WATERMARK_TTL) {
                Some(known) => known,
                None => {
                    let objects = self.entry_store(&name, topic);
                    let from = known.map_or(0, |it| it.newest);
                    let (newest, mark) = match objects.newest_header_from(from).await {
                        Err(OpenError::Newer(_)) => (0, 0),
                        found => found?.map_or((0, 0), |(newest, head)| (newest, head.mark)),
                    };
                    CachedWatermark {
                        topic,
                        mark: Offset(mark),
                        newest,
                        read_at: Instant::now(),
                    }
                }
            };
            marks.insert(id, mark);
        }
        let told = marks.iter().map(|(id, it)| (*id, it.mark)).collect();
        let mut cached = self.watermarks.lock();
        cached.retain(|_, it| it.topic != topic);
        cached.extend(marks);
        Ok(LowWatermarks(told))
    }

    /// Deletes the remaining objects of journals that ended more than [`FENCES_KEPT`] ago, according to both `now` and
    /// the store's clock.
    ///
    /// # Errors
    /// Fails if a request to the store fails. The next call continues the work.
    pub async fn delete_expired_journals(&self, now: UnixNano) -> Result<(), object_store::Error> {
        let probe = self.root.clone().join("check").join("keep");
        self.store.put(&probe, PutPayload::new()).await?;
        let written = self.store.head(&probe).await?.last_modified.timestamp();
        let store_now = UnixNano::from_secs(u64::try_from(written).unwrap_or(0));
        self.delete_journals_expired_at(now.min(store_now)).await
    }

    async fn delete_journals_expired_at(&self, now: UnixNano) -> Result<(), object_store::Error> {
        let before = now.minus(FENCES_KEPT);
        let dir = self.root.clone().join(LOGS);
        let logs = self.store.list_with_delimiter(Some(&dir)).await?;
        let open = self.list_open_journals().await?;
        for dir in logs.common_prefixes {
            let name = dir
                .filename()
                .and_then(|name| name.parse::<JournalName>().ok());
            if name
                .is_none_or(|name| name.started_ms >= before.0 / 1_000_000 || open.contains(&name))
            {
                continue;
            }
            let left: Vec<ObjectMeta> = self.store.list(Some(&dir)).try_collect().await?;
            let is_old =
                |it: &ObjectMeta| it.last_modified.timestamp() < before.as_secs().cast_signed();
            if left.iter().all(is_old) {
                objects::delete(
                    &*self.store,
                    left.into_iter().map(|it| it.location).collect(),
                )
                .await?;
            }
        }
        Ok(())
    }

    fn open_marker_path(&self, name: &JournalName) -> Path {
        self.root.clone().join(OPEN).join(name.to_string())
    }

    fn entry_store(&self, name: &JournalName, topic: Topic) -> EntryStore {
        EntryStore {
            store: Arc::clone(&self.store),
            dir: self
                .root
                .clone()
                .join(LOGS)
                .join(name.to_string())
                .join(topic.0),
            metrics: self.metrics.clone(),
            latency: self.latency.clone(),
        }
    }
}

/// The low watermark of each open journal: the offset before which all spans are permanently in blocks.
#[derive(Debug, Clone, Default)]
pub struct LowWatermarks(BTreeMap<LogId, Offset>);

impl LowWatermarks {
    /// Returns whether the low watermark of `log` is at least `to`, or `log` is not open. In both cases, compaction may
    /// replace a block whose records end at offset `to`, because crash recovery will not look for that block.
    #[must_use]
    pub fn has_reached(&self, log: LogId, to: Offset) -> bool {
        JournalFault::MergeEarly.is_enabled() || self.0.get(&log).is_none_or(|mark| to <= *mark)
    }
}

/// A handle to the topics of one journal that this process owns.
#[derive(Debug)]
pub struct OwnedJournal {
    bucket: BucketJournals,
    name: JournalName,
    /// The node that owns the journal now.
    node: String,
    /// When this process created the journal. `None` if it has taken the journal over instead.
    opened: Option<Instant>,
    tasks: Tasks,
    logs: Mutex<BTreeMap<Topic, Arc<BucketLog>>>,
    fenced: watch::Sender<bool>,
}

impl OwnedJournal {
    #[must_use]
    pub fn name(&self) -> &JournalName {
        &self.name
    }

    /// Returns how often the journal has been taken over, including by this process. Returns 0 until the spans topic is
    /// opened.
    #[must_use]
    pub fn takeover_count(&self) -> u64 {
        let chains = self.logs.lock();
        chains.get(&Topic::SPANS).map_or(0, |chain| chain.term)
    }

    /// Completes when a write finds that another process has taken over the journal.
    pub async fn wait_until_fenced(&self) {
        let mut lost = self.fenced.subscribe();
        let _never_closed = lost.wait_for(|lost| *lost).await;
    }

    /// Recreates the object `open/<name>`, which marks this journal as open, in case the object was deleted by mistake.
    ///
    /// The object is also missing if another process has ended the journal. This method then fails, and
    /// [`wait_until_fenced`](Self::wait_until_fenced) completes.
    ///
    /// # Errors
    /// Fails if another process has taken over or ended the journal, or a request to the store fails.
    pub async fn restore_open_marker(&self) -> Result<(), AppendError> {
        let chain = self.logs.lock().get(&Topic::SPANS).cloned();
        chain
            .ok_or(AppendError::Closed)?
            .write_checkpoints(Vec::new())
            .await?;
        let marker = self.bucket.open_marker_path(&self.name);
        let put = self.bucket.store.put(&marker, PutPayload::new()).await;
        put.map(drop)
            .map_err(|error| AppendError::Failed(error.to_string()))
    }

    /// Rejects further appends from clients, and waits for the pending ones. Checkpoints and the sampler's copies can
    /// still be written.
    pub async fn stop_appends(&self) {
        let chains: Vec<_> = self.logs.lock().values().cloned().collect();
        join_all(chains.iter().map(|chain| chain.stop_appends())).await;
    }

    /// Ends the journal: records permanently that its spans are in blocks, and deletes its entries, except those that
    /// record a takeover or the end. Also completes this work if another process was interrupted during it.
    ///
    /// # Errors
    /// Fails if some spans are not in blocks, another process owns the journal, or a request to the store fails. The
    /// journal then stays open.
    pub async fn finalize(&self) -> Result<(), AppendError> {
        let failed = |error: OpenError| AppendError::Failed(error.to_string());
        let mut is_ended_elsewhere = false;
        for topic in TOPICS {
            let known = self.logs.lock().get(&topic).cloned();
            let chain = match known {
                Some(chain) => Ok(chain),
                None => self.open_log(topic).await.map(|(chain, _)| chain),
            };
            match chain {
                // The topics of decisions and series contain no spans, so their records need not be in blocks.
                Ok(chain)
                    if [Topic::DECISIONS, Topic::SERIES].contains(&topic)
                        || is_ended_elsewhere
                        || chain.is_fully_flushed() =>
                {
                    chain.write_end_entry().await?
                }
                Ok(_) => {
                    return Err(AppendError::Failed(format!(
                        "some of the journal's {} are not stored in a block yet",
                        topic.0
                    )));
                }
                Err(OpenError::Ended) => is_ended_elsewhere = true,
                Err(error) => return Err(failed(error)),
            }
        }
        let all = TOPICS.map(|topic| self.bucket.entry_store(&self.name, topic));
        let cleared = join_all(all.iter().map(EntryStore::clean_up_ended_log)).await;
        cleared
            .into_iter()
            .collect::<Result<(), _>>()
            .map_err(failed)?;
        let marker = vec![self.bucket.open_marker_path(&self.name)];
        let deleted = objects::delete(&*self.bucket.store, marker).await;
        deleted.map_err(|error| failed(error.into()))
    }

    async fn open_log(
        &self,
        topic: Topic,
    ) -> Result<(Arc<BucketLog>, crate::CheckpointState), OpenError> {
        let objects = self.bucket.entry_store(&self.name, topic);
        let left = match self.opened {
            Some(_) => takeover::RecoveredLog::default(),
            None => takeover::fence_and_recover(&objects, &self.node).await?,
        };
        let cuts = left.tail.state.clone();
        let (id, settings) = (self.name.log_id(topic), self.bucket.settings);
        let chain = Arc::new(BucketLog::new(
            id,
            objects,
            settings,
            &left,
            self.fenced.clone(),
        ));
        let writing = writer::run(
            Arc::clone(&chain),
            left.tail,
            self.opened
                .filter(|_| !JournalFault::WriteAtOnce.is_enabled()),
            self.node.clone(),
            self.tasks.clone(),
        );
        self.tasks.spawn("bucket_log", writing);
        self.logs.lock().insert(topic, Arc::clone(&chain));
        Ok((chain, cuts))
    }
}

#[async_trait]
impl JournalEngine for OwnedJournal {
    async fn open(&self, topic: Topic) -> Result<OpenedLog, OpenError> {
        let (chain, checkpoints) = self.open_log(topic).await?;
        Ok(OpenedLog {
            log: Arc::<BucketLog>::clone(&chain),
            appender: chain,
            checkpoints,
        })
    }
}

#[cfg(test)]
mod tests;
