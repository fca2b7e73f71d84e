//! Caches that processes share, in Redis or memcached (ADR 58).
//!
//! Whatever is wrong with one is a miss: nobody waits longer than its timeout, nobody waits for a write, and what it hands back counts only
//! if it was sealed under the very [`Key`] that is asked for.

mod key;
mod memcached;
mod metrics;
mod redis;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use async_trait::async_trait;
use bytes::Bytes;
use futures::future::select_ok;
use futures::{StreamExt as _, stream};
use takt_kit::Tasks;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{sleep, timeout};

pub use self::key::{Key, Role};
pub use self::metrics::Metrics;
use self::metrics::{Read, Write};
pub use self::redis::{Credentials, Redis, Topology};

/// After so many reads have failed in a row, a cache is not asked until it answers again.
const FAILURES: u32 = 10;
/// Between two attempts to connect.
const REST: Duration = Duration::from_secs(1);
/// To connect, and for a write.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often names are resolved anew, and Sentinel is asked who the master is.
const RECONNECT_EVERY: Duration = Duration::from_secs(60);
/// So many keys are asked for to see whether any server answers.
const PROBES: usize = 8;
/// What may wait to be written; more is not.
const QUEUE_BYTES: usize = 32 << 20;
const QUEUE_ITEMS: usize = 10_000;
const WRITES_AT_ONCE: usize = 8;

/// One cache.
#[derive(Debug, Clone)]
pub struct Settings {
    /// For the log.
    pub name: String,
    pub roles: BTreeSet<Role>,
    pub servers: Servers,
    /// How long a read is waited for.
    pub timeout: Duration,
    /// How long an item stays; a second at least.
    pub ttl: Duration,
    /// Larger ones are not kept.
    pub max_item_bytes: usize,
}

#[derive(Debug, Clone)]
pub enum Servers {
    Redis(Redis),
    /// `host:port` each; every address that a name has is a server.
    Memcached(Vec<String>),
}

type Failure = Box<dyn std::error::Error + Send + Sync>;

#[async_trait]
trait Client: Send + Sync {
    async fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Failure>;
    async fn set(&self, name: &str, value: &[u8], ttl: Duration) -> Result<(), Failure>;
}

/// The caches by role; by default there is none. Clones are the same.
#[derive(Debug, Clone, Default)]
pub struct SharedCaches(Arc<BTreeMap<Role, Arc<Cache>>>);

#[derive(Debug)]
struct Cache {
    settings: Settings,
    /// None while it does not answer.
    connection: ArcSwapOption<Connection>,
    queue: mpsc::Sender<Item>,
    room: Arc<Semaphore>,
    metrics: Metrics,
}

type Item = (Key, Bytes, OwnedSemaphorePermit);

struct Connection {
    client: Box<dyn Client>,
    /// In a row.
    failures: AtomicU32,
    broken: Notify,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection").finish_non_exhaustive()
    }
}

impl SharedCaches {
    /// Connects and writes in `tasks`, until they stop. Waits for no server. Of two with one role the later counts.
    #[must_use]
    pub fn start(caches: Vec<Settings>, metrics: &Metrics, tasks: &Tasks) -> Self {
        let mut by_role = BTreeMap::new();
        for settings in caches {
            let (queue, items) = mpsc::channel(QUEUE_ITEMS);
            let cache = Arc::new(Cache {
                settings,
                connection: ArcSwapOption::empty(),
                queue,
                room: Arc::new(Semaphore::new(QUEUE_BYTES)),
                metrics: metrics.clone(),
            });
            let roles = cache.settings.roles.iter();
            by_role.extend(roles.map(|role| (*role, Arc::clone(&cache))));
            let stopped = tasks.stopped();
            tasks.spawn("shared_cache", async move {
                tokio::select! {
                    () = stopped => {}
                    () = cache.stay_connected() => {}
                    () = cache.write_all(items) => {}
                }
                Ok::<_, Infallible>(())
            });
        }
        Self(Arc::new(by_role))
    }

    /// What was [put](Self::put) under a key, by any process, if it is to be had in time.
    pub async fn get(&self, key: &Key) -> Option<Bytes> {
        let cache = self.0.get(&key.role)?;
        let read = cache.read(key).await;
        let outcome = read.as_ref().map_or_else(|why| *why, |_| Read::Hit);
        cache.metrics.read(key.role, outcome);
        read.ok()
    }

    /// Has a value kept, some time soon or never. It is made only if there is a cache for it.
    pub fn put(&self, key: Key, value: impl FnOnce() -> Bytes) {
        let role = key.role;
        if let Some(cache) = self.0.get(&role)
            && let Err(why) = cache.enqueue(key, value())
        {
            cache.metrics.wrote(role, why);
        }
    }
}

impl Cache {
    async fn read(&self, key: &Key) -> Result<Bytes, Read> {
        let connection = self.connection.load_full().ok_or(Read::Away)?;
        let name = key.name();
        match within(self.settings.timeout, connection.client.get(&name)).await {
            Ok(found) => {
                connection.failures.store(0, Ordering::Relaxed);
                key.open(found.ok_or(Read::Miss)?).ok_or(Read::Invalid)
            }
            Err(error) => {
                tracing::debug!(cache = self.settings.name, %error, "a cache is not read");
                if connection.failures.fetch_add(1, Ordering::Relaxed) + 1 == FAILURES {
                    connection.broken.notify_one();
                }
                Err(Read::Failed)
            }
        }
    }

    fn enqueue(&self, key: Key, value: Bytes) -> Result<(), Write> {
        let bytes = u32::try_from(value.len()).ok();
        let bytes = bytes.filter(|_| value.len() <= self.settings.max_item_bytes);
        let room = Arc::clone(&self.room).try_acquire_many_owned(bytes.ok_or(Write::TooLarge)?);
        let item = (key, value, room.map_err(|_| Write::Dropped)?);
        self.queue.try_send(item).map_err(|_| Write::Dropped)
    }

    async fn write_all(&self, mut items: mpsc::Receiver<Item>) {
        let write = async |(key, value, _room): Item| {
            let outcome = self.write(&key, &value).await;
            self.metrics.wrote(key.role, outcome);
        };
        let items = stream::poll_fn(|context| items.poll_recv(context));
        items.for_each_concurrent(WRITES_AT_ONCE, write).await;
    }

    /// A failure says nothing of reads: a cache that is full may refuse, and still have what it has.
    async fn write(&self, key: &Key, value: &[u8]) -> Write {
        let (Some(connection), Some(sealed)) = (self.connection.load_full(), key.seal(value))
        else {
            return Write::Dropped;
        };
        let (name, ttl) = (key.name(), self.settings.ttl);
        match within(PATIENCE, connection.client.set(&name, &sealed, ttl)).await {
            Ok(()) => Write::Stored,
            Err(error) => {
                tracing::debug!(cache = self.settings.name, %error, "a cache is not written");
                Write::Failed
            }
        }
    }

    /// Never ends.
    async fn stay_connected(&self) {
        let (cache, mut answered) = (&self.settings.name, None);
        loop {
            let why = match within(PATIENCE, self.connect()).await {
                Ok(connection) => {
                    self.connection.store(Some(Arc::clone(&connection)));
                    if answered.replace(true) != Some(true) {
                        tracing::info!(cache, "a cache answers");
                    }
                    match timeout(RECONNECT_EVERY, connection.broken.notified()).await {
                        Ok(()) => format!("{FAILURES} reads in a row failed or came late"),
                        Err(_) => continue,
                    }
                }
                Err(error) => error.to_string(),
            };
            self.connection.store(None);
            if answered.replace(false) != Some(false) {
                tracing::warn!(cache, why, "questions do without a cache until it answers");
            }
            sleep(REST).await;
        }
    }

    async fn connect(&self) -> Result<Arc<Connection>, Failure> {
        let client = match &self.settings.servers {
            Servers::Redis(redis) => redis.connect().await?,
            Servers::Memcached(addresses) => memcached::connect(addresses).await?,
        };
        // One that accepts connections may hang all the same.
        let probes: Vec<String> = (0..PROBES).map(|it| format!("takt:probe:{it}")).collect();
        select_ok(probes.iter().map(|name| client.get(name))).await?;
        Ok(Arc::new(Connection {
            client,
            failures: AtomicU32::new(0),
            broken: Notify::new(),
        }))
    }
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let late = |_| Err(format!("no answer within {limit:?}").into());
    timeout(limit, Box::pin(call)).await.unwrap_or_else(late)
}
