//! Stops a start that would leave acknowledged spans behind, because the deployment has changed.
//!
//! Each kind of deployment reads only its own journals. Only the kind that wrote a journal can
//! store and bill its spans exactly once, so each error says how to run that kind once more.

#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::{fs, io};

use anyhow::{Context as _, Result, bail, ensure};
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore};
use takt_journal::bucket::JournalName;
use takt_journal::{JournalEngine as _, LocalJournals, Topic};
use takt_kit::{Problem, Problems};
use takt_placement::SPOOL_MARKERS;

use crate::config::Settings;

/// An empty file in `journal.dir`, which exists if the last start was configured for Kafka.
const KAFKA_MARKER: &str = "uses-kafka";

/// The last process to stop has no quorum to report usage to, so it can close its journal only if
/// that journal has none.
const FLUSH_BUCKET_CLUSTER: &str = "stop all senders, queries and the canary, start the cluster once without `ingest.kafka`, wait until it is ready, and stop its processes one at a time with SIGTERM";
const FLUSH_KAFKA: &str = "start the cluster with `ingest.kafka`, stop all senders, wait until no partition lags, and stop it with SIGTERM; see \"Switch to or from Kafka\" in docs/kafka.md";

/// Fails if this process's disk has spans that the configured deployment would not read.
pub(in crate::serve) async fn check_local_disk(settings: &Settings) -> Result<()> {
    let journal = &settings.journal;
    let is_cluster = settings.cluster.is_some();
    if is_cluster {
        for topic in [Topic::SPANS, Topic::ARRIVALS] {
            ensure!(
                !has_pending_records(journal, topic).await?,
                "the local journal `{}` has spans that are not yet in a block; to flush them, start once without `cluster.enabled`, wait for `ingest.decision_wait`, and stop with SIGTERM",
                journal.dir.display()
            );
        }
    }

    let reads_spool = is_cluster && settings.kafka.is_none();
    if !reads_spool && has_pending_records(journal, Topic::SPOOL).await? {
        bail!(
            "the spool `{}` has spans that were acknowledged with `cluster.ack: disk` and are not yet in the bucket; to store them, set `cluster.enabled`, {FLUSH_BUCKET_CLUSTER}; to accept their loss instead, delete that directory",
            journal.dir.join(Topic::SPOOL.0).display()
        );
    }

    // A single process does not know the cluster's bucket, so it cannot find Kafka's checkpoints.
    let marker = kafka_marker(settings);
    ensure!(
        is_cluster || !marker.exists(),
        "this process last ran with Kafka, whose topics may have spans that are not yet in a block; to store them, {FLUSH_KAFKA}; to confirm that this is done, delete `{}`",
        marker.display()
    );
    Ok(())
}

async fn has_pending_records(journal: &takt_journal::Settings, topic: Topic) -> Result<bool> {
    if !LocalJournals::has_log(&journal.dir, topic)? {
        return Ok(false);
    }
    let journals = LocalJournals::new(journal.clone(), takt_journal::Metrics::default());
    let opened = journals.open(topic).await?;
    let end = *opened.log.watch_end().borrow();
    opened.log.close().await;
    Ok(opened.checkpoints.low_watermark() < end)
}

/// Records for [`check_local_disk`] whether this member of a cluster uses Kafka.
pub(super) fn record_kafka_use(settings: &Settings) -> Result<()> {
    let marker = kafka_marker(settings);
    let recorded = match settings.kafka {
        Some(_) => takt_kit::file::create_private_dir(&settings.journal.dir)
            .and_then(|()| fs::write(&marker, "")),
        None => fs::remove_file(&marker).or_else(|error| match error.kind() {
            io::ErrorKind::NotFound => Ok(()),
            _ => Err(error),
        }),
    };
    recorded.with_context(|| format!("cannot update `{}`; check `journal.dir`", marker.display()))
}

fn kafka_marker(settings: &Settings) -> PathBuf {
    settings.journal.dir.join(KAFKA_MARKER)
}

/// Fails if the cluster under `root` would switch to or from Kafka, and may leave spans behind.
///
/// A cluster that has already switched to Kafka starts, and reports such spans as a problem.
/// `location` is the directory, or the bucket and prefix, under which an operator finds `root`.
pub(super) async fn check_bucket(
    store: &dyn ObjectStore,
    root: &Path,
    location: &std::path::Path,
    uses_kafka: bool,
    problems: &Problems,
) -> Result<()> {
    let found = JournalsInBucket::list(store, root).await;
    let found = found.context("cannot list the journals in the cluster's bucket")?;
    if !uses_kafka {
        ensure!(
            !found.last_ran_with_kafka,
            "this cluster last ran with Kafka, whose topics may have spans that are not yet in a block; to store them, {FLUSH_KAFKA}; to confirm that this is done, delete the objects in `{}`",
            location.join("kafka/open").display()
        );
        return Ok(());
    }
    if found.unfinished.is_empty() {
        return Ok(());
    }

    let remedy = format!(
        "{FLUSH_BUCKET_CLUSTER}; to accept the loss instead, delete `{}` in `{}`",
        found.unfinished.join("`, `"),
        location.display()
    );
    ensure!(
        found.last_ran_with_kafka,
        "this cluster has journals or spools from before `ingest.kafka` was set, whose spans may not be stored or billed yet; to finish them, {remedy}"
    );
    let problem = Problem::critical(
        "Spans from before the switch to Kafka may be missing",
        format!("To store them, {remedy}. Then restart the processes that report this."),
    );
    problems.set("journals_before_kafka", Some(problem));
    Ok(())
}

/// The state that clusters with and without Kafka have left in a bucket.
struct JournalsInBucket {
    /// The objects that mark the open journals and the spools of a cluster without Kafka, relative
    /// to the cluster's prefix.
    unfinished: Vec<String>,
    last_ran_with_kafka: bool,
}

impl JournalsInBucket {
    async fn list(store: &dyn ObjectStore, root: &Path) -> object_store::Result<Self> {
        let open = list_objects(store, root.clone().join("open")).await?;
        let spools = list_objects(store, root.clone().join(SPOOL_MARKERS)).await?;
        let open = Vec::from_iter(open.into_iter().map(|it| it.location));
        let spools = spools.into_iter().map(|it| it.location);
        let journals = open.iter().filter(|it| journal_name(it).is_some());
        let unfinished = journals.cloned().chain(spools);
        let unfinished = unfinished
            .filter_map(|path| Some(String::from(path.prefix_match(root)?.collect::<Path>())))
            .collect();

        // A process rewrites the marker of a partition whenever it starts to work on it.
        let partitions = list_objects(store, root.clone().join("kafka").join("open")).await?;
        let kafka_started_ms = partitions
            .iter()
            .map(|it| it.last_modified.timestamp_millis().unsigned_abs())
            .max();
        let mut last_ran_with_kafka = false;
        if let Some(kafka_started_ms) = kafka_started_ms {
            let logs = root.clone().join("logs");
            let logs = store.list_with_delimiter(Some(&logs)).await?;
            let journals = open.iter().chain(&logs.common_prefixes);
            last_ran_with_kafka = journals
                .filter_map(journal_name)
                .all(|it| it.started_ms < kafka_started_ms);
        }
        Ok(Self {
            unfinished,
            last_ran_with_kafka,
        })
    }
}

async fn list_objects(store: &dyn ObjectStore, dir: Path) -> object_store::Result<Vec<ObjectMeta>> {
    store.list(Some(&dir)).try_collect().await
}

fn journal_name(path: &Path) -> Option<JournalName> {
    path.filename()?.parse().ok()
}
