//! Finds the copies of spans that a redaction or a tenant deletion cannot remove (ADR 43).
//!
//! These are damaged parts of journals, the quarantine files of other processes, and the spools of stopped processes.
//! Each process of a cluster lists its own such files in the bucket, so that a job also finds them while the process is
//! stopped.
//!
//! The files that a process created in the five seconds before it crashed are not found until it restarts.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutPayload};
use takt_journal::Topic;
use takt_journal::bucket::SPOOL_MARKERS;
use takt_kit::Tasks;
use takt_model::TenantId;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

/// Directory in the cluster's bucket with one object for each node that has leftover files. It has one path per line.
const FILE_LISTS: &str = "leftovers";
/// The topics whose records contain spans.
const SPAN_TOPICS: [Topic; 4] = [Topic::SPANS, Topic::ARRIVALS, Topic::DROPPED, Topic::SPOOL];
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum time by which an update of the list delays a shutdown.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(6);

#[derive(Debug, thiserror::Error)]
pub enum LeftoverError {
    #[error("cannot list the directory `{}`: {source}", dir.display())]
    Disk { dir: PathBuf, source: io::Error },
    #[error("a request to the cluster's bucket failed: {0}")]
    Bucket(#[from] object_store::Error),
}

/// The locations in which spans can remain outside blocks and journals. The default value has none.
#[derive(Debug, Clone, Default)]
pub struct Leftovers {
    node: String,
    dirs: Vec<PathBuf>,
    /// The cluster's bucket and its prefix. `None` outside a cluster.
    bucket: Option<(Arc<dyn ObjectStore>, Path)>,
    /// This process's list in the bucket, if its content is known. The lock orders the updates.
    published: Arc<Mutex<Option<Vec<String>>>>,
}

impl Leftovers {
    #[must_use]
    pub fn new(
        node: &str,
        journal_dir: &std::path::Path,
        quarantine_dirs: Vec<PathBuf>,
        bucket: Option<(Arc<dyn ObjectStore>, Path)>,
    ) -> Self {
        let mut dirs = quarantine_dirs;
        dirs.extend(SPAN_TOPICS.map(|topic| journal_dir.join(topic.0)));
        // Version 1 of the journal has no directories for topics.
        dirs.push(journal_dir.to_owned());
        Self {
            node: node.to_owned(),
            dirs,
            bucket,
            published: Arc::default(),
        }
    }

    /// Keeps this process's list in the bucket up to date, and updates it once more after `tasks` stop.
    ///
    /// # Errors
    /// Never fails. The return type is the one that [`Tasks::spawn`] requires.
    pub async fn run(self, tasks: Tasks) -> Result<(), Infallible> {
        loop {
            let is_last = tasks.is_stopped();
            let shutdown = async {
                tasks.stopped().await;
                sleep(PUBLISH_TIMEOUT).await;
            };
            let result = tokio::select! {
                result = self.publish_changes() => Some(result),
                () = shutdown => None,
            };
            if !matches!(result, Some(Ok(()))) {
                tracing::warn!(
                    ?result,
                    "cannot update this process's list of damaged and quarantined files in the cluster's bucket"
                );
            }
            if is_last {
                return Ok(());
            }
            let _elapsed = timeout(CHECK_INTERVAL, tasks.stopped()).await;
        }
    }

    /// Writes this process's list to the bucket, even if the files have not changed.
    ///
    /// # Errors
    /// Fails if a directory cannot be read, or a request to the bucket fails.
    pub async fn publish(&self) -> Result<(), LeftoverError> {
        *self.published.lock().await = None;
        self.publish_changes().await
    }

    async fn publish_changes(&self) -> Result<(), LeftoverError> {
        let Some((store, root)) = &self.bucket else {
            return Ok(());
        };
        let mut published = self.published.lock().await;
        let files = self.list_local_files().await?;
        if published.take().as_ref() != Some(&files) {
            let path = root.clone().join(FILE_LISTS).join(self.node.as_str());
            if files.is_empty() {
                // Check first, because each deletion adds a delete marker to a versioned bucket.
                if unless_missing(store.head(&path).await)?.is_some() {
                    unless_missing(store.delete(&path).await)?;
                }
            } else {
                store.put(&path, PutPayload::from(files.join("\n"))).await?;
            }
        }
        *published = Some(files);
        Ok(())
    }

    /// Returns the paths of this process's damaged journal segments and quarantine files, in order.
    async fn list_local_files(&self) -> Result<Vec<String>, LeftoverError> {
        let dirs = self.dirs.clone();
        takt_kit::blocking(move || {
            let mut files: Vec<String> = Vec::new();
            for dir in dirs {
                match list_dir(&dir) {
                    Ok(paths) => files.extend(paths),
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(source) => return Err(LeftoverError::Disk { dir, source }),
                }
            }
            files.retain(|file| is_damaged_part(file) || quarantined_tenant(file).is_some());
            files.sort();
            Ok(files)
        })
        .await
    }

    /// Describes each copy that may contain spans of `tenant`, with the way to remove it. `flushed` is the result of a
    /// [flush](crate::Placement::flush) that has just finished.
    ///
    /// The result omits this process's quarantine files, because a job can rewrite those.
    ///
    /// # Errors
    /// Fails if a directory cannot be read, or a request to the bucket fails.
    pub async fn find(
        &self,
        tenant: &TenantId,
        flushed: &BTreeSet<String>,
    ) -> Result<Vec<String>, LeftoverError> {
        let mut own = self.list_local_files().await?;
        own.retain(|file| is_damaged_part(file));
        let describe = |file: &String| format!("the damaged journal file `{file}` (delete it)");
        let Some((store, root)) = &self.bucket else {
            return Ok(own.iter().map(describe).collect());
        };
        let mut found: Vec<String> = own.iter().map(|it| describe_file(&self.node, it)).collect();
        let lists = root.clone().join(FILE_LISTS);
        let own_list = lists.clone().join(self.node.as_str());
        for path in list_objects(store, &lists, |path| *path != own_list).await? {
            let read = async { store.get(&path).await?.bytes().await };
            let text = unless_missing(read.await)?.unwrap_or_default();
            let node = path.filename().unwrap_or_default();
            for file in String::from_utf8_lossy(&text).lines() {
                if quarantined_tenant(file).is_none_or(|owner| owner == tenant.as_str()) {
                    found.push(describe_file(node, file));
                }
            }
        }
        let markers = root.clone().join(SPOOL_MARKERS);
        let marker = |node: &String| markers.clone().join(node.as_str());
        let uploaded: Vec<Path> = flushed.iter().map(marker).collect();
        for path in list_objects(store, &markers, |path| !uploaded.contains(path)).await? {
            let node = path.filename().unwrap_or_default();
            found.push(format!(
                "spans that node `{node}` may not have uploaded (start the node, or, if its disk is gone, delete `{path}` from the cluster's bucket)"
            ));
        }
        for path in list_damaged_entries(store, root).await? {
            found.push(format!(
                "the damaged journal object `{path}` (delete it from the cluster's bucket)"
            ));
        }
        Ok(found)
    }
}

fn describe_file(node: &str, file: &str) -> String {
    match is_damaged_part(file) {
        true => format!("the damaged journal file `{file}` on node `{node}` (delete it)"),
        false => format!(
            "the quarantine file `{file}` on node `{node}` (delete it; to keep its other spans, run `takt send` on it first)"
        ),
    }
}

/// Lists the copies of damaged journal entries that can contain spans.
async fn list_damaged_entries(
    store: &Arc<dyn ObjectStore>,
    root: &Path,
) -> object_store::Result<Vec<Path>> {
    let is_damaged = |path: &Path, topics: &[Topic]| {
        let path = path.to_string();
        let dir = path.rsplit('/').nth(1);
        is_damaged_part(&path) && topics.iter().any(|topic| Some(topic.0) == dir)
    };
    let logs = root.clone().join("logs");
    let mut found = list_objects(store, &logs, |it| is_damaged(it, &SPAN_TOPICS)).await?;
    // With Kafka, the other topics have only their checkpoints in the bucket.
    let logs = root.clone().join("kafka").join("logs");
    found.extend(list_objects(store, &logs, |it| is_damaged(it, &[Topic::DROPPED])).await?);
    Ok(found)
}

async fn list_objects(
    store: &Arc<dyn ObjectStore>,
    dir: &Path,
    is_selected: impl Fn(&Path) -> bool,
) -> object_store::Result<Vec<Path>> {
    let (mut objects, mut paths) = (store.list(Some(dir)), Vec::new());
    while let Some(object) = objects.try_next().await? {
        if is_selected(&object.location) {
            paths.push(object.location);
        }
    }
    Ok(paths)
}

fn list_dir(dir: &std::path::Path) -> io::Result<Vec<String>> {
    fs::read_dir(dir)?
        .map(|entry| Ok(entry?.path().display().to_string()))
        .collect()
}

fn unless_missing<T>(result: object_store::Result<T>) -> object_store::Result<Option<T>> {
    match result {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the file name in `path` without `suffix`, or `None` if the name has another ending.
fn file_stem<'a>(path: &'a str, suffix: &str) -> Option<&'a str> {
    path.rsplit('/').next()?.strip_suffix(suffix)
}

/// Returns whether `path` is a damaged journal segment or entry. Other damaged files, such as `usage.damaged`, contain
/// no spans.
fn is_damaged_part(path: &str) -> bool {
    file_stem(path, ".damaged").is_some_and(|number| number.parse::<u64>().is_ok())
}

/// Returns the tenant of a quarantine file, whose name is `TENANT.BLOCK.otlp`.
fn quarantined_tenant(path: &str) -> Option<&str> {
    Some(file_stem(path, ".otlp")?.rsplit_once('.')?.0)
}
