//! Lists the Kafka partitions, disks and processes that lost spans before those were in blocks (ADR 80).
//!
//! Each loss is recorded as an empty object named `<milliseconds>.<journal name>`. Queries that the loss may affect
//! return partial results until an operator dismisses the loss.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore};
use takt_kit::{Problem, Problems};
use takt_model::UnixNano;
use takt_model::journal::{JournalName, PartitionRole};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

const LIST_EVERY: Duration = Duration::from_secs(30);
/// Interval at which the recorded losses are read from the bucket while there are any. It is short, so that queries
/// stop warning soon after an operator dismisses a loss.
const LIST_EVERY_WITH_LOSSES: Duration = Duration::from_secs(3);
/// Timeout for reading the recorded losses from the bucket.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a query waits for the recorded losses. A slower listing succeeds in the background.
const QUERY_WAIT: Duration = Duration::from_secs(5);
/// After a failed listing, the delay before the next one.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// Maximum number of partitions that a message names. The message has to fit into an HTTP header.
const MAX_NAMED: usize = 4;
const MILLISECOND: u64 = 1_000_000;
/// The slot in the journal name of a loss of [unreadable spans](SpanLoss::of_unreadable_spans). A lost disk has slot 0.
const UNREADABLE_SLOT: u32 = 1;
pub(crate) const UNREADABLE_WARNING: &str =
    "a process could not read or store some acknowledged spans, so spans may be missing";

/// A report that a Kafka partition or a disk lost spans before Takt had written them to blocks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpanLoss {
    /// The name of the journal through which a block builder or sampler reads the affected partition. For a lost disk,
    /// a journal name of the affected node.
    pub log: JournalName,
    /// When the loss was detected. The lost spans were received before this time.
    pub detected: UnixNano,
}

impl SpanLoss {
    /// Describes spans that `node` has skipped in a damaged journal, or has quarantined.
    #[must_use]
    pub fn of_unreadable_spans(node: &str, detected: UnixNano) -> Self {
        let log = JournalName {
            node: node.to_owned(),
            started_ms: detected.0 / MILLISECOND,
            slot: UNREADABLE_SLOT,
        };
        Self { log, detected }
    }

    pub(crate) fn is_of_unreadable_spans(&self) -> bool {
        self.log.partition_role().is_none() && self.log.slot == UNREADABLE_SLOT
    }

    fn is_of_disk(&self) -> bool {
        self.log.partition_role().is_none() && !self.is_of_unreadable_spans()
    }
}

/// The recorded losses of spans, except those that an operator has dismissed. Clones share their state.
#[derive(Debug, Clone)]
pub struct LossRegistry(Arc<LossRegistryInner>);

#[derive(Debug)]
struct LossRegistryInner {
    store: Arc<dyn ObjectStore>,
    dir: Path,
    problems: Option<Problems>,
    /// A counter that increases whenever the cached list of losses may have become outdated.
    version: AtomicU64,
    /// Locked during a listing, so that concurrent queries share one.
    listing: Mutex<LastListingTimes>,
    known: parking_lot::Mutex<CachedLosses>,
    /// See [`LossRegistry::set_stopped_spool_time`].
    stopped_spool: parking_lot::Mutex<Option<UnixNano>>,
    /// See [`LossRegistry::set_unrecorded_loss`].
    unrecorded: parking_lot::Mutex<Option<SpanLoss>>,
}

#[derive(Debug, Default)]
struct LastListingTimes {
    succeeded: Option<Instant>,
    failed: Option<Instant>,
}

#[derive(Debug, Default)]
struct CachedLosses {
    losses: Vec<SpanLoss>,
    /// The value of [`LossRegistryInner::version`] when the listing began.
    version: Option<u64>,
}

impl LossRegistry {
    /// Creates a registry of the losses stored under `dir`. If `problems` is given, the losses are also reported there.
    #[must_use]
    pub fn new(store: Arc<dyn ObjectStore>, dir: Path, problems: Option<Problems>) -> Self {
        Self(Arc::new(LossRegistryInner {
            store,
            dir,
            problems,
            version: AtomicU64::new(0),
            listing: Mutex::default(),
            known: parking_lot::Mutex::default(),
            stopped_spool: parking_lot::Mutex::default(),
            unrecorded: parking_lot::Mutex::default(),
        }))
    }

    /// Reads the losses from the bucket.
    ///
    /// # Errors
    /// Fails if the bucket cannot be listed.
    pub async fn list(&self) -> Result<Vec<SpanLoss>, object_store::Error> {
        let listed = self.0.store.list(Some(&self.0.dir));
        let listed: Vec<ObjectMeta> = listed.try_collect().await?;
        let parse = |object: &ObjectMeta| {
            let (millis, log) = object.location.filename()?.split_once('.')?;
            Some(SpanLoss {
                log: log.parse().ok()?,
                detected: UnixNano(millis.parse::<u64>().ok()?.checked_mul(MILLISECOND)?),
            })
        };
        Ok(listed.iter().filter_map(parse).collect())
    }

    /// Makes the next query list the bucket again.
    pub fn invalidate(&self) {
        self.0.version.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the losses. Returns `None` if the cached list is outdated and the bucket does not respond.
    pub(crate) async fn current(&self) -> Option<Vec<SpanLoss>> {
        // Read this first, because it is cleared after the version has increased.
        let unrecorded = self.0.unrecorded.lock().clone();
        let version = self.0.version.load(Ordering::Relaxed);
        let cached = || {
            let known = self.0.known.lock();
            let losses = known.losses.iter().chain(&unrecorded).cloned();
            (known.version >= Some(version)).then(|| losses.collect::<Vec<_>>())
        };
        if let Some(losses) = cached() {
            return Some(losses);
        }
        let refresh = async {
            let mut listing = self.0.listing.lock().await;
            if cached().is_none() {
                self.refresh(&mut listing).await;
            }
        };
        if timeout(QUERY_WAIT, refresh).await.is_err() {
            tracing::debug!("the query does not wait any longer for the list of lost spans");
        }
        cached()
    }

    /// Sets a loss that this process has not written to the bucket yet, so that its own results are partial meanwhile.
    pub fn set_unrecorded_loss(&self, loss: Option<SpanLoss>) {
        *self.0.unrecorded.lock() = loss;
    }

    /// Sets the latest time at which this process noticed that a node had stopped with spans that may be only on its
    /// disk. `None` means that there is no such node.
    pub fn set_stopped_spool_time(&self, noticed: Option<UnixNano>) {
        *self.0.stopped_spool.lock() = noticed;
    }

    /// Returns a warning if a lost, damaged or unavailable disk may have spans of a time range that begins at `start`.
    pub async fn lost_disk_warning(&self, start: UnixNano) -> Option<String> {
        let stopped_spool = *self.0.stopped_spool.lock();
        let reason = match self.current().await {
            None => {
                "results may be incomplete: cannot read the list of lost disks, because the store is not responding"
            }
            Some(losses)
                if losses
                    .iter()
                    .any(|it| it.detected >= start && it.is_of_disk()) =>
            {
                "a disk was lost before its newest spans were stored, so spans may be missing"
            }
            Some(losses) if losses.iter().any(|it| it.detected >= start) => UNREADABLE_WARNING,
            Some(_) if stopped_spool.is_some_and(|noticed| noticed >= start) => {
                "a stopped process may not have uploaded its newest spans, so spans may be missing"
            }
            Some(_) => return None,
        };
        Some(reason.to_owned())
    }

    /// Reads the losses from the bucket again if the cached list is outdated or too old.
    pub async fn refresh_if_due(&self) {
        let mut listing = self.0.listing.lock().await;
        let is_empty = self.0.known.lock().losses.is_empty();
        let every = if is_empty {
            LIST_EVERY
        } else {
            LIST_EVERY_WITH_LOSSES
        };
        let version = self.0.version.load(Ordering::Relaxed);
        let is_outdated = self.0.known.lock().version < Some(version);
        if is_outdated || listing.succeeded.is_none_or(|at| at.elapsed() >= every) {
            self.refresh(&mut listing).await;
        }
    }

    async fn refresh(&self, listing: &mut LastListingTimes) {
        if listing.failed.is_some_and(|at| at.elapsed() < RETRY_AFTER) {
            return;
        }
        let version = Some(self.0.version.load(Ordering::Relaxed));
        let Ok(Ok(losses)) = timeout(LIST_TIMEOUT, self.list()).await else {
            listing.failed = Some(Instant::now());
            return;
        };
        listing.succeeded = Some(Instant::now());
        if let Some(problems) = &self.0.problems {
            problems.set(
                "kafka_lost_records",
                describe_partitions(&losses).map(lost_records_warning),
            );
            let has_lost_disk = losses.iter().any(SpanLoss::is_of_disk);
            problems.set("lost_disk", has_lost_disk.then(lost_disk_problem));
            let unreadable = losses.iter().find(|it| it.is_of_unreadable_spans());
            problems.set("unreadable_spans", unreadable.map(unreadable_spans_problem));
        }
        *self.0.known.lock() = CachedLosses { losses, version };
    }

    /// Returns the path of the object that records a loss.
    #[must_use]
    pub fn path(&self, loss: &SpanLoss) -> Path {
        let name = format!("{}.{}", loss.detected.0.div_ceil(MILLISECOND), loss.log);
        self.0.dir.clone().join(name)
    }
}

fn lost_disk_problem() -> Problem {
    Problem::warning(
        "A disk was lost before its newest spans were stored",
        "A process started without its journal after a crash, so acknowledged spans may be missing. Queries whose time \
         range starts before the loss return partial results. `GET /partition/losses` lists the losses, and \
         `DELETE /partition/losses` dismisses them.",
    )
}

fn unreadable_spans_problem(loss: &SpanLoss) -> Problem {
    Problem::warning(
        format!(
            "Node `{}` could not read or store some acknowledged spans",
            loss.log.node
        ),
        "It has skipped a damaged part of a journal, or quarantined spans in a file; its log says which. Queries whose \
         time range starts before that return partial results. `GET /partition/losses` lists the losses, and \
         `DELETE /partition/losses` dismisses them.",
    )
}

fn lost_records_warning(partitions: String) -> Problem {
    Problem::warning(
        format!("Kafka lost records of {partitions}"),
        "The topic was recreated, truncated or expired before Takt had stored all of it, so acknowledged spans may be \
         missing. Queries whose time range starts before the loss return partial results. `GET /partition/losses` lists \
         the losses, and `DELETE /partition/losses` dismisses them.",
    )
}

/// Returns the Kafka partitions of `losses` as text for a warning, or `None` if there are none.
pub(crate) fn describe_partitions(losses: &[SpanLoss]) -> Option<String> {
    let logs = losses.iter().map(|loss| &loss.log);
    let logs: BTreeSet<&JournalName> = logs.filter(|it| it.partition_role().is_some()).collect();
    let name = |log: &&JournalName| match log.partition_role() {
        Some(PartitionRole::Sample) => format!("arrivals partition {}", log.slot),
        _ => format!("partition {}", log.slot),
    };
    let names: Vec<String> = logs.iter().take(MAX_NAMED).map(name).collect();
    match logs.len() {
        0 => None,
        1..=MAX_NAMED => Some(names.join(", ")),
        all => Some(format!("{} and {} more", names.join(", "), all - MAX_NAMED)),
    }
}
