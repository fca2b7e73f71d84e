//! Names, reads, writes and replaces the objects of the log.
//!
//! ```text
//! @query-log/batches/<newest>-<oldest>-<id>-<lowest stamp>
//! @query-log/<start of the day>/<tenant>/<newest>-<oldest>-<id>-<lowest stamp>[-expired]
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use takt_model::{TenantId, UnixNano};
use takt_query_log::QueryLogEntry;
use takt_query_log::format::{self, FormatError};

use crate::stamps::Stamps;
use crate::{Error, QueryLogStore};

const DAY_SECONDS: u64 = 24 * 60 * 60;
/// Maximum number of concurrent requests of one operation.
pub(crate) const CONCURRENCY: usize = 8;
/// Maximum number of times that an operation starts again because its objects were replaced.
pub(crate) const MAX_ATTEMPTS: usize = 8;
/// Ends the name of an object in which retention has masked all values.
pub(crate) const EXPIRED_SUFFIX: &str = "-expired";

/// An object, and the range of the start times of its entries.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogObject {
    pub(crate) newest: UnixNano,
    pub(crate) oldest: UnixNano,
    pub(crate) path: Path,
}

impl LogObject {
    fn from_path(path: Path) -> Option<Self> {
        let mut parts = path.filename()?.split('-');
        let newest = UnixNano(parts.next()?.parse().ok()?);
        let oldest = UnixNano(parts.next()?.parse().ok()?);
        Some(Self {
            newest,
            oldest,
            path,
        })
    }

    /// Returns the lowest stamp of the entries, or `None` if release 0.3.0 has written the object.
    pub(crate) fn lowest_stamp(&self) -> Option<u64> {
        self.path.filename()?.split('-').nth(3)?.parse().ok()
    }

    /// Returns [`EXPIRED_SUFFIX`] if the name ends with it, and otherwise nothing.
    pub(crate) fn suffix(&self) -> &'static str {
        match self.path.as_ref().ends_with(EXPIRED_SUFFIX) {
            true => EXPIRED_SUFFIX,
            false => "",
        }
    }

    pub(crate) fn dir(&self) -> Path {
        let depth = self.path.parts().count();
        self.path.parts().take(depth - 1).collect()
    }
}

/// The result of reading an object.
pub(crate) enum ObjectContent {
    Entries(Vec<QueryLogEntry>),
    /// Another process has replaced or deleted the object.
    Gone,
    Unreadable(FormatError),
}

/// Returns the start of the day that contains `time`, in seconds since the Unix epoch.
pub(crate) fn day_of(time: UnixNano) -> u64 {
    time.as_secs() / DAY_SECONDS * DAY_SECONDS
}

/// Returns the tenant whose objects of one day are in `dir`.
pub(crate) fn tenant_of(dir: &Path) -> Option<TenantId> {
    // The asterisk is the only character of a tenant ID that object paths escape.
    TenantId::new(&dir.filename()?.replace("%2A", "*")).ok()
}

fn lowest_stamp_of(entries: &[Arc<QueryLogEntry>]) -> u64 {
    let stamps = entries.iter().flat_map(|entry| entry.generations.values());
    stamps.min().copied().unwrap_or_default()
}

/// Awaits `requests`, a few at a time, and returns their results in order.
pub(crate) async fn run_concurrently<T: Send, F>(requests: Vec<F>) -> Result<Vec<T>, Error>
where
    F: Future<Output = Result<T, Error>> + Send,
{
    let results = stream::iter(requests).buffered(CONCURRENCY);
    results.try_collect().boxed().await
}

impl QueryLogStore {
    pub(crate) fn batches_dir(&self) -> Path {
        self.store.query_log_dir().join("batches")
    }

    pub(crate) fn day_dir(&self, day: u64) -> Path {
        self.store.query_log_dir().join(day.to_string())
    }

    pub(crate) fn tenant_dir(&self, day: u64, tenant: &TenantId) -> Path {
        self.day_dir(day).join(tenant.as_str())
    }

    pub(crate) async fn list_days(&self) -> Result<Vec<u64>, Error> {
        let root = self.store.query_log_dir();
        let dirs = self.store.list_query_log_dirs(&root).await?;
        let days = dirs.iter().filter_map(|dir| dir.filename()?.parse().ok());
        Ok(days.collect())
    }

    pub(crate) async fn list_objects(&self, dir: Path) -> Result<Vec<LogObject>, Error> {
        let paths = self.store.list_query_log_objects(&dir).await?;
        Ok(paths.into_iter().filter_map(LogObject::from_path).collect())
    }

    /// Lists a tenant's own objects from the day of `from` to the day of `to`.
    pub(crate) async fn list_tenant_objects(
        &self,
        tenant: &TenantId,
        from: UnixNano,
        to: UnixNano,
    ) -> Result<Vec<LogObject>, Error> {
        let mut listings = Vec::new();
        for day in self.list_days().await? {
            if (day_of(from)..=day_of(to)).contains(&day) {
                listings.push(self.list_objects(self.tenant_dir(day, tenant)));
            }
        }
        Ok(run_concurrently(listings).await?.concat())
    }

    /// Reads an object, and masks the entries whose stamps are lower than `finished`.
    pub(crate) async fn read_object(
        &self,
        object: &LogObject,
        finished: &Stamps,
    ) -> Result<ObjectContent, Error> {
        let Some(bytes) = self.store.read_query_log_object(&object.path).await? else {
            return Ok(ObjectContent::Gone);
        };
        let finished = finished.clone();
        let decode = move || -> Result<Vec<QueryLogEntry>, FormatError> {
            let mut entries = format::decode(&bytes)?;
            for entry in &mut entries {
                finished.mask_if_stale(entry);
            }
            Ok(entries)
        };
        let entries = takt_kit::blocking(decode).await;
        Ok(entries.map_or_else(ObjectContent::Unreadable, ObjectContent::Entries))
    }

    /// Writes `entries` to a new object in `dir`.
    pub(crate) async fn write_object(
        &self,
        dir: Path,
        entries: Vec<Arc<QueryLogEntry>>,
    ) -> Result<LogObject, Error> {
        self.write_object_with_suffix(dir, entries, "").await
    }

    async fn write_object_with_suffix(
        &self,
        dir: Path,
        entries: Vec<Arc<QueryLogEntry>>,
        suffix: &str,
    ) -> Result<LogObject, Error> {
        let times = Vec::from_iter(entries.iter().map(|entry| entry.started_at));
        let newest = times.iter().max().copied().unwrap_or_default();
        let oldest = times.iter().min().copied().unwrap_or_default();
        let stamp = lowest_stamp_of(&entries);
        let id = takt_kit::ids::random_uuid().simple();
        let path = dir.join(format!("{}-{}-{id}-{stamp}{suffix}", newest.0, oldest.0));

        let encode = move || format::encode(entries.iter().map(Arc::as_ref));
        let bytes = takt_kit::blocking(encode).await?;
        let put = self.store.put_query_log_object(path.clone(), bytes.into());
        put.await?;
        Ok(LogObject {
            newest,
            oldest,
            path,
        })
    }

    pub(crate) async fn delete_objects(&self, objects: &[LogObject]) -> Result<(), Error> {
        let mut deletions = Vec::new();
        for object in objects {
            let deletion = self.store.delete_query_log_object(&object.path);
            deletions.push(async move { deletion.await.map_err(Error::from) });
        }
        run_concurrently(deletions).await.map(drop)
    }

    /// Replaces one object with `entries`. Returns the new object, or `None` if another process has
    /// replaced `object` first.
    pub(crate) async fn replace_object(
        &self,
        object: &LogObject,
        entries: Vec<QueryLogEntry>,
        suffix: &str,
    ) -> Result<Option<LogObject>, Error> {
        let entries = Vec::from_iter(entries.into_iter().map(Arc::new));
        let copies = [self
            .write_object_with_suffix(object.dir(), entries, suffix)
            .await?];
        let sources = std::slice::from_ref(object);
        let is_replaced = self.finish_replacement(sources, &copies).await?;
        let [copy] = copies;
        Ok(is_replaced.then_some(copy))
    }

    /// Deletes `sources`, which are in one directory, now that `copies` contain their entries.
    ///
    /// If another process has replaced a source meanwhile, a redaction may have finished without
    /// seeing the copies. This function then deletes the copies instead, and returns `false`.
    pub(crate) async fn finish_replacement(
        &self,
        sources: &[LogObject],
        copies: &[LogObject],
    ) -> Result<bool, Error> {
        let Some(first) = sources.first() else {
            return Ok(true);
        };
        let existing = match self.list_objects(first.dir()).await {
            Ok(existing) => BTreeSet::from_iter(existing),
            Err(error) => return self.delete_objects(copies).await.and(Err(error)),
        };

        let is_intact = sources.iter().all(|source| existing.contains(source));
        let obsolete = if is_intact { sources } else { copies };
        self.delete_objects(obsolete).await?;
        Ok(is_intact)
    }
}
