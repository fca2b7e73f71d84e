//! Removes the stale series from the checkpoints of Kafka partitions that have no running generator (ADR 153).
//!
//! A running generator writes a checkpoint whenever a series changes. If a checkpoint is older than the time after
//! which a series is stale, all of its series are therefore stale. Its offsets stay, so the next generator continues
//! with the right span.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _};
use takt_generator::checkpoint_without_series;
use takt_journal::Topic;
use takt_journal::bucket::Entry;
use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::TenantId;

use super::{Leftovers, is_damaged_part, time_of_writing, unless_missing};

/// The generators' checkpoints of all Kafka partitions.
#[derive(Debug)]
pub struct PartitionSeries {
    store: Arc<dyn ObjectStore>,
    logs: Path,
    stale_duration: Duration,
}

impl Leftovers {
    /// Returns `None` outside a cluster.
    #[must_use]
    pub fn partition_series(&self, stale_duration: Duration) -> Option<PartitionSeries> {
        let (store, root) = self.bucket.clone()?;
        Some(PartitionSeries {
            store,
            logs: root.join("kafka").join("logs"),
            stale_duration,
        })
    }
}

impl PartitionSeries {
    async fn remove_series(&self, path: &Path) -> Result<(), HolderError> {
        let read = async { self.store.get(path).await?.bytes().await };
        let Some(bytes) = unless_missing(read.await)? else {
            return Ok(());
        };
        if let Some(bytes) = takt_kit::blocking(move || entry_without_series(&bytes)).await? {
            self.store.put(path, bytes.into()).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl Holder for PartitionSeries {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        if !retention.sweep().is_full {
            return Ok(());
        }
        let objects: Vec<ObjectMeta> = self.store.list(Some(&self.logs)).try_collect().await?;
        // One unreadable checkpoint must not keep the series of the others.
        let mut result: Result<(), HolderError> = Ok(());
        for object in objects {
            let path = &object.location;
            if is_series_entry(path)
                && retention.is_older_than(self.stale_duration, time_of_writing(&object))
                && let Err(error) = Box::pin(self.remove_series(path)).await
            {
                result = Err(format!("cannot remove the series from `{path}`: {error}").into());
            }
        }
        result
    }

    /// Does nothing. A running generator erases its own series, and the others expire.
    async fn erase(&self, _: &TenantId, _: &Arc<Erasure>) -> Result<(), HolderError> {
        Ok(())
    }

    async fn purge(&self, _: &TenantId) -> Result<(), HolderError> {
        Ok(())
    }
}

/// Returns a journal entry whose checkpoints have no series, or `None` if that is already so.
fn entry_without_series(bytes: &Bytes) -> io::Result<Option<Bytes>> {
    let entry = Entry::from_bytes(bytes)
        .ok_or_else(|| io::Error::other("the entry is damaged, or has an unknown format"))?;
    entry.with_replaced_bodies(|it| Ok(checkpoint_without_series(&it.body)?.map(Bytes::from)))
}

/// The copy of a damaged entry does not count. It cannot be rewritten, and its own holder deletes it.
fn is_series_entry(path: &Path) -> bool {
    path.as_ref().rsplit('/').nth(1) == Some(Topic::SERIES.0)
        && !path.filename().is_some_and(is_damaged_part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_entry_is_an_error() {
        assert!(entry_without_series(&Bytes::from_static(b"damaged")).is_err());
    }

    #[test]
    fn only_the_topic_of_series_is_rewritten() {
        assert!(is_series_entry(&Path::from("kafka/logs/a/series/7")));
        assert!(!is_series_entry(&Path::from("kafka/logs/series/spans/7")));
    }

    #[test]
    fn the_copy_of_a_damaged_entry_is_not_rewritten() {
        let copy = Path::from("kafka/logs/a/series/7.damaged");
        assert!(!is_series_entry(&copy));
    }
}
