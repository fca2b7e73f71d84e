//! Finds the copies of spans that a redaction or a tenant deletion cannot remove (ADR 43).
//!
//! These are the spools of stopped processes, and the quarantine files of release 0.3.0 on other processes' disks.
//! Each process of a cluster lists its own such files in the bucket, so that a job also finds them while the process is
//! stopped. The list also has the damaged journal files, for the workers of release 0.3.0.

mod damaged;
mod series;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _, PutPayload};
use takt_journal::Topic;
use takt_journal::bucket::SPOOL_MARKERS;
use takt_kit::Tasks;
use takt_lane::quarantine::{QuarantineDir, parse_file_name};
use takt_model::{TenantId, UnixNano};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

pub use self::damaged::{DamagedJournalFiles, DamagedJournalObjects};
pub use self::series::PartitionSeries;

/// Directory in the cluster's bucket with one object for each node that has leftover files. It has one path per line.
const FILE_LISTS: &str = "leftovers";
/// The topics whose records contain spans.
const SPAN_TOPICS: [Topic; 4] = [Topic::SPANS, Topic::ARRIVALS, Topic::DROPPED, Topic::SPOOL];
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum time by which an update of the list delays a shutdown.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(6);

#[derive(Debug, thiserror::Error)]
pub enum LeftoverError {
    #[error("cannot clean up the directory `{}`: {source}", dir.display())]
    Disk { dir: PathBuf, source: io::Error },
    #[error("a request to the cluster's bucket failed: {0}")]
    Bucket(#[from] object_store::Error),
}

/// The locations in which spans can remain outside blocks and journals. The default value has none.
#[derive(Debug, Clone, Default)]
pub struct Leftovers {
    node: String,
    journal_dirs: Vec<PathBuf>,
    quarantine_dirs: Vec<QuarantineDir>,
    /// The cluster's bucket and its prefix. `None` outside a cluster.
    bucket: Option<(Arc<dyn ObjectStore>, Path)>,
    /// This process's list in the bucket, if its content is known. The lock orders the updates, and the moves of files.
    published: Arc<Mutex<Option<Vec<String>>>>,
}

impl Leftovers {
    #[must_use]
    pub fn new(
        node: &str,
        journal_dir: &std::path::Path,
        quarantine_dirs: Vec<QuarantineDir>,
        bucket: Option<(Arc<dyn ObjectStore>, Path)>,
    ) -> Self {
        let mut journal_dirs = SPAN_TOPICS.map(|topic| journal_dir.join(topic.0)).to_vec();
        // Version 1 of the journal has no directories for topics.
        journal_dirs.push(journal_dir.to_owned());
        Self {
            node: node.to_owned(),
            journal_dirs,
            quarantine_dirs,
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

    /// Moves the quarantine files of release 0.3.0 to the store, where every worker reaches them.
    ///
    /// # Errors
    /// Fails if the disk or the store fails.
    pub async fn move_quarantine_files(&self) -> Result<(), LeftoverError> {
        let _alone = self.published.lock().await;
        for quarantine in &self.quarantine_dirs {
            let moved = Box::pin(quarantine.move_to_store()).await;
            moved.map_err(|source| LeftoverError::Disk {
                dir: quarantine.path.clone(),
                source,
            })?;
        }
        Ok(())
    }

    /// Moves this process's quarantine files to the store, and writes its list to the bucket, even if the files have
    /// not changed.
    ///
    /// # Errors
    /// Fails if a directory cannot be read, or a request to the bucket fails.
    pub async fn publish(&self) -> Result<(), LeftoverError> {
        self.move_quarantine_files().await?;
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
        let mut dirs = self.journal_dirs.clone();
        dirs.extend(self.quarantine_dirs.iter().map(|it| it.path.clone()));
        let mut paths = takt_kit::blocking(move || list_dirs(dirs)).await?;
        paths.retain(|path| is_damaged_file(path) || parse_file_name(path).is_some());
        paths.sort();
        Ok(paths.iter().map(|it| it.display().to_string()).collect())
    }

    /// Describes each copy that may contain spans of `tenant`, with the way to remove it. `flushed` is the result of a
    /// [flush](crate::Placement::flush) that has just finished.
    ///
    /// First moves this process's quarantine files to the store.
    ///
    /// # Errors
    /// Fails if a directory cannot be read, or a request to the bucket fails.
    pub async fn find(
        &self,
        tenant: &TenantId,
        flushed: &BTreeSet<String>,
    ) -> Result<Vec<String>, LeftoverError> {
        self.move_quarantine_files().await?;
        let Some((store, root)) = &self.bucket else {
            return Ok(Vec::new());
        };

        let mut found = Vec::new();
        let lists = root.clone().join(FILE_LISTS);
        let own_list = lists.clone().join(self.node.as_str());
        for path in list_objects(store, &lists, |path| *path != own_list).await? {
            let read = async { store.get(&path).await?.bytes().await };
            let text = unless_missing(read.await)?.unwrap_or_default();
            let node = path.filename().unwrap_or_default();
            for file in String::from_utf8_lossy(&text).lines() {
                if parse_file_name(file.as_ref()).is_some_and(|(owner, _)| owner == *tenant) {
                    found.push(format!(
                        "the quarantine file `{file}` on node `{node}` (start or upgrade the node, or, if its disk is gone, delete `{path}` from the cluster's bucket)"
                    ));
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
        Ok(found)
    }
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

/// Lists the entries of the directories among `dirs` that exist.
fn list_dirs(dirs: Vec<PathBuf>) -> Result<Vec<PathBuf>, LeftoverError> {
    let list = |dir: &PathBuf| -> io::Result<Vec<PathBuf>> {
        fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
    };

    let mut paths = Vec::new();
    for dir in dirs {
        match list(&dir) {
            Ok(found) => paths.extend(found),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(source) => return Err(LeftoverError::Disk { dir, source }),
        }
    }
    Ok(paths)
}

fn time_of_writing(object: &ObjectMeta) -> UnixNano {
    UnixNano::from_secs(u64::try_from(object.last_modified.timestamp()).unwrap_or(0))
}

fn unless_missing<T>(result: object_store::Result<T>) -> object_store::Result<Option<T>> {
    match result {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns whether `name` is that of a damaged journal segment or entry. Other damaged files, such as `usage.damaged`,
/// contain no spans.
fn is_damaged_part(name: &str) -> bool {
    let number = name.strip_suffix(".damaged");
    number.is_some_and(|it| it.parse::<u64>().is_ok())
}

fn is_damaged_file(path: &std::path::Path) -> bool {
    let name = path.file_name().and_then(|it| it.to_str());
    name.is_some_and(is_damaged_part)
}
