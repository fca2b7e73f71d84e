//! Logs in a bucket: one writer, one request for all that wait, and "create if absent" as the only fence (ADR 55).
//!
//! ```text
//! open/<name>                      empty; there from before a log's first entry until all of it is in blocks
//! logs/<name>/<topic>/<number>     entries: dense numbers, each created once and never changed
//! ```
//! A process [begins](Bucket::begin) a log and needs no permission for that. Anybody may [take it over](Bucket::take_over), by creating
//! the entry that its owner would create next: a *fence*. Leases only say who should try; the bucket says who did. Fences and ends
//! stay for [`FENCES_KEPT`], since "create if absent" does not remember what was deleted.
//!
//! Start reading at [`Bucket`], then `writer`, then `take`.

mod chain;
mod entry;
mod follow;
mod objects;
mod take;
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
pub use takt_model::journal::{Duty, LISTING_HOLDS, Name};
use tokio::sync::watch;
use tokio::time::Instant;

use self::chain::Chain;
pub use self::entry::{Entry, Head, Kind};
pub use self::follow::{Follower, Missed};
use self::objects::Objects;
use crate::flaws::Flaw;
use crate::{AppendError, Log as _, LogId, Logs, Metrics, Offset, OpenError, Taken, Topic};

/// No process may sleep longer than this and then go on.
pub const FENCES_KEPT: Duration = Duration::from_hours(30 * 24);

/// The logs under one name, in the order in which they are taken and ended: an end in the first says that all are done.
const TOPICS: [Topic; 5] = [
    Topic::SPANS,
    Topic::ARRIVALS,
    Topic::DECISIONS,
    Topic::DROPPED,
    Topic::SERIES,
];
const OPEN: &str = "open";
const LOGS: &str = "logs";
/// So many create one object at once to see whether the store keeps the condition, and so often.
const RACERS: u8 = 16;
const RACES: usize = 10;
/// A mark is asked for again when it is older.
const MARKS_FRESH: Duration = Duration::from_secs(10);

/// What the engine is told at start.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// An entry is begun no sooner than this after the one before it,
    pub interval: Duration,
    /// unless so many bytes of records wait.
    pub entry_bytes: usize,
    /// Bytes of records that may wait, in each log; more are refused at once.
    pub queue_bytes: usize,
    /// Bytes of stored records that each log keeps for its readers; older ones are fetched.
    pub cache_bytes: usize,
    pub max_record_bytes: usize,
    /// So many entries of a log without records stay when they are needed no more, for who [follows](Bucket::follow) it.
    pub notes_kept: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            interval: Duration::from_millis(250),
            entry_bytes: 8 << 20,
            queue_bytes: 64 << 20,
            cache_bytes: 32 << 20,
            max_record_bytes: 64 << 20,
            notes_kept: 0,
        }
    }
}

/// The engine. Clones are the same.
#[derive(Debug, Clone)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    root: Path,
    settings: Settings,
    metrics: Metrics,
    /// The marks of the open logs of spans.
    marks: Arc<Mutex<BTreeMap<LogId, CachedMark>>>,
}

#[derive(Debug, Clone, Copy)]
struct CachedMark {
    mark: Offset,
    /// The number of the log's newest entry. The next listing starts there.
    newest: u64,
    read_at: Instant,
}

impl Bucket {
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
            marks: Arc::default(),
        }
    }

    /// Finds out whether the store lets only one create an object. Some take the condition and do not keep it.
    ///
    /// # Errors
    /// When it does not, or cannot be asked.
    pub async fn check(&self) -> Result<(), OpenError> {
        let dir = self.root.clone().join("check");
        // A directory that is empty is deleted, also under the hands of another process that checks.
        self.store
            .put(&dir.clone().join("keep"), PutPayload::new())
            .await?;
        for _ in 0..RACES {
            let path = dir.clone().join(takt_kit::ids::random().to_string());
            let create = async |racer: u8| {
                let bytes = PutPayload::from(vec![racer; 1024]);
                match self
                    .store
                    .put_opts(&path, bytes, PutMode::Create.into())
                    .await
                {
                    Ok(_) => Ok(Some(racer)),
                    Err(object_store::Error::AlreadyExists { .. }) => Ok(None),
                    Err(error) => Err(error),
                }
            };
            let mut raced = join_all((0..RACERS).map(&create)).await;
            // All may be told of a conflict, and none be stored.
            raced.push(create(RACERS).await);
            let raced = raced.into_iter().filter_map(Result::transpose);
            let winners = raced.collect::<Result<Vec<u8>, _>>()?;
            let stored = self.store.get(&path).await?.bytes().await?;
            self.store.delete(&path).await?;
            let is_the_stored = |winner: &u8| stored.iter().all(|byte| byte == winner);
            if !winners.iter().all(is_the_stored) {
                return Err(OpenError::Unconditional);
            }
        }
        Ok(())
    }

    /// The logs that may hold spans which no block has.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn open(&self) -> Result<BTreeSet<Name>, object_store::Error> {
        let dir = self.root.clone().join(OPEN);
        let listed: Vec<ObjectMeta> = self.store.list(Some(&dir)).try_collect().await?;
        let name = |object: &ObjectMeta| {
            let name = object.location.filename()?.parse().ok();
            name.filter(|name| self.marker(name) == object.location)
        };
        Ok(listed.iter().filter_map(name).collect())
    }

    /// Begins a log of a node. It is written by `tasks`, until they stop.
    ///
    /// # Errors
    /// When the store cannot be asked.
    pub async fn begin(&self, node: &str, now: UnixNano, tasks: &Tasks) -> Result<Held, OpenError> {
        let open = self.open().await?;
        let own = || open.iter().filter(|name| name.node == node);
        let name = Name {
            node: node.to_owned(),
            began: now.0 / 1_000_000,
            slot: (0..u32::MAX)
                .find(|slot| own().all(|name| name.slot != *slot))
                .unwrap_or_default(),
        };
        self.store
            .put(&self.marker(&name), PutPayload::new())
            .await?;
        Ok(self.held(name, node, Some(Instant::now()), tasks))
    }

    /// A log of another process, for `node`. Each topic is fenced when it is [taken](Logs::take).
    #[must_use]
    pub fn take_over(&self, name: Name, node: &str, tasks: &Tasks) -> Held {
        self.held(name, node, None, tasks)
    }

    /// The same for one that never ends, and may not be there yet.
    ///
    /// # Errors
    /// When the store cannot be asked.
    pub async fn take_notes(
        &self,
        name: Name,
        node: &str,
        tasks: &Tasks,
    ) -> Result<Held, OpenError> {
        let marker = self.marker(&name);
        self.store.put(&marker, PutPayload::new()).await?;
        Ok(self.take_over(name, node, tasks))
    }

    /// Reads the notes of a log of spans that another process has.
    ///
    /// # Errors
    /// When the store cannot be asked.
    pub async fn follow(&self, name: &Name) -> Result<Follower, OpenError> {
        Follower::begin(self.objects(name, Topic::SPANS)).await
    }

    fn held(&self, name: Name, node: &str, opened: Option<Instant>, tasks: &Tasks) -> Held {
        Held {
            bucket: self.clone(),
            name,
            node: node.to_owned(),
            opened,
            tasks: tasks.clone(),
            chains: Mutex::default(),
            lost: watch::Sender::new(false),
        }
    }

    /// Which blocks a replay may still look for, so that they must not be merged. Ask after the blocks were listed.
    ///
    /// # Errors
    /// When the store cannot be asked.
    pub async fn marks(&self) -> Result<Marks, OpenError> {
        let mut marks = BTreeMap::new();
        for name in self.open().await? {
            let id = name.id(Topic::SPANS);
            let known = self.marks.lock().get(&id).copied();
            let mark = match known.filter(|it| it.read_at.elapsed() < MARKS_FRESH) {
                Some(known) => known,
                None => {
                    let objects = self.objects(&name, Topic::SPANS);
                    let from = known.map_or(0, |it| it.newest);
                    let (newest, mark) = match objects.newest_from(from).await {
                        Err(OpenError::Newer(_)) => (0, 0),
                        found => found?.map_or((0, 0), |(newest, head)| (newest, head.mark)),
                    };
                    CachedMark {
                        mark: Offset(mark),
                        newest,
                        read_at: Instant::now(),
                    }
                }
            };
            marks.insert(id, mark);
        }
        let told = marks.iter().map(|(id, it)| (*id, it.mark)).collect();
        *self.marks.lock() = marks;
        Ok(Marks(told))
    }

    /// Deletes what is left of logs that ended more than [`FENCES_KEPT`] ago, both by `now` and by the store's clock.
    ///
    /// # Errors
    /// When the store refuses; sweeping again goes on.
    pub async fn sweep(&self, now: UnixNano) -> Result<(), object_store::Error> {
        let probe = self.root.clone().join("check").join("keep");
        self.store.put(&probe, PutPayload::new()).await?;
        let written = self.store.head(&probe).await?.last_modified.timestamp();
        let store_now = UnixNano::from_secs(u64::try_from(written).unwrap_or(0));
        self.sweep_at(now.min(store_now)).await
    }

    async fn sweep_at(&self, now: UnixNano) -> Result<(), object_store::Error> {
        let before = now.minus(FENCES_KEPT);
        let dir = self.root.clone().join(LOGS);
        let logs = self.store.list_with_delimiter(Some(&dir)).await?;
        let open = self.open().await?;
        for dir in logs.common_prefixes {
            let name = dir.filename().and_then(|name| name.parse::<Name>().ok());
            if name.is_none_or(|name| name.began >= before.0 / 1_000_000 || open.contains(&name)) {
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

    fn marker(&self, name: &Name) -> Path {
        self.root.clone().join(OPEN).join(name.to_string())
    }

    fn objects(&self, name: &Name, topic: Topic) -> Objects {
        Objects {
            store: Arc::clone(&self.store),
            dir: self
                .root
                .clone()
                .join(LOGS)
                .join(name.to_string())
                .join(topic.0),
            metrics: self.metrics.clone(),
        }
    }
}

/// How far each open log of spans is in blocks for good.
#[derive(Debug, Clone, Default)]
pub struct Marks(BTreeMap<LogId, Offset>);

impl Marks {
    /// Whether nobody will ask any more what became of the block with the records of a log up to `to`.
    #[must_use]
    pub fn have_passed(&self, log: LogId, to: Offset) -> bool {
        Flaw::MergeEarly.is_on() || self.0.get(&log).is_none_or(|mark| to <= *mark)
    }
}

/// The topics of one name, as long as this process has them.
#[derive(Debug)]
pub struct Held {
    bucket: Bucket,
    name: Name,
    /// Who has them now.
    node: String,
    /// When its marker was stored, if this process began it.
    opened: Option<Instant>,
    tasks: Tasks,
    chains: Mutex<BTreeMap<Topic, Arc<Chain>>>,
    lost: watch::Sender<bool>,
}

impl Held {
    #[must_use]
    pub fn name(&self) -> &Name {
        &self.name
    }

    /// How often the log of spans has been taken over, this time too.
    #[must_use]
    pub fn term(&self) -> u64 {
        let chains = self.chains.lock();
        chains.get(&Topic::SPANS).map_or(0, |chain| chain.term)
    }

    /// Completes when an entry was refused: another process has the log.
    pub async fn lost(&self) {
        let mut lost = self.lost.subscribe();
        let _never_closed = lost.wait_for(|lost| *lost).await;
    }

    /// For a log that is not listed as open. Either another has ended it, and it is [lost](Self::lost) now; or its marker was deleted by
    /// mistake, and is there again.
    ///
    /// # Errors
    /// In the first case, and when the store cannot be asked.
    pub async fn reopen(&self) -> Result<(), AppendError> {
        let chain = self.chains.lock().get(&Topic::SPANS).cloned();
        chain.ok_or(AppendError::Closed)?.note(Vec::new()).await?;
        let marker = self.bucket.marker(&self.name);
        let put = self.bucket.store.put(&marker, PutPayload::new()).await;
        put.map(drop)
            .map_err(|error| AppendError::Failed(error.to_string()))
    }

    /// Refuses the requests of clients from now on, and waits for those that came before.
    pub async fn stop_intake(&self) {
        let chains: Vec<_> = self.chains.lock().values().cloned().collect();
        join_all(chains.iter().map(|chain| chain.stop_intake())).await;
    }

    /// Says for good that everything is in blocks, and deletes all but fences and ends. Also finishes that for one who was cut short.
    ///
    /// # Errors
    /// When not everything is, the log is another's, or the store cannot be asked. It stays open then.
    pub async fn end(&self) -> Result<(), AppendError> {
        let failed = |error: OpenError| AppendError::Failed(error.to_string());
        let mut is_ended_elsewhere = false;
        for topic in TOPICS {
            let known = self.chains.lock().get(&topic).cloned();
            let chain = match known {
                Some(chain) => Ok(chain),
                None => self.chain(topic).await.map(|(chain, _)| chain),
            };
            match chain {
                // Decisions and series are remembered for a while, and are no spans.
                Ok(chain)
                    if [Topic::DECISIONS, Topic::SERIES].contains(&topic)
                        || is_ended_elsewhere
                        || chain.is_stored() =>
                {
                    chain.write_end().await?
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
        let all = TOPICS.map(|topic| self.bucket.objects(&self.name, topic));
        let cleared = join_all(all.iter().map(Objects::clear)).await;
        cleared
            .into_iter()
            .collect::<Result<(), _>>()
            .map_err(failed)?;
        let marker = vec![self.bucket.marker(&self.name)];
        let deleted = objects::delete(&*self.bucket.store, marker).await;
        deleted.map_err(|error| failed(error.into()))
    }

    async fn chain(&self, topic: Topic) -> Result<(Arc<Chain>, crate::Cuts), OpenError> {
        let objects = self.bucket.objects(&self.name, topic);
        let left = match self.opened {
            Some(_) => take::Left::default(),
            None => take::fence(&objects, &self.node).await?,
        };
        let cuts = left.tail.cuts.clone();
        let (id, settings) = (self.name.id(topic), self.bucket.settings);
        let chain = Arc::new(Chain::new(id, objects, settings, &left, self.lost.clone()));
        let writing = writer::run(
            Arc::clone(&chain),
            left.tail,
            self.opened.filter(|_| !Flaw::WriteAtOnce.is_on()),
            self.node.clone(),
            self.tasks.clone(),
        );
        self.tasks.spawn("bucket_log", writing);
        self.chains.lock().insert(topic, Arc::clone(&chain));
        Ok((chain, cuts))
    }
}

#[async_trait]
impl Logs for Held {
    async fn take(&self, topic: Topic) -> Result<Taken, OpenError> {
        let (chain, cuts) = self.chain(topic).await?;
        Ok(Taken {
            log: Arc::<Chain>::clone(&chain),
            intake: chain,
            cuts,
        })
    }
}

#[cfg(test)]
mod tests;
