//! Moves the entries of batches into objects for each tenant and day.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use takt_follower::TenantState;
use takt_model::TenantId;
use takt_query_log::QueryLogEntry;
use takt_query_log::format::TARGET_BYTES;
use tokio::time::sleep;

use crate::objects::{CONCURRENCY, LogObject, MAX_ATTEMPTS, ObjectContent, day_of};
use crate::{Error, QueryLogStore};

/// The minimum time between two checks for old batches. A random delay of up to as much again keeps
/// the processes of a cluster from sorting at the same time.
const CHECK_EVERY_SECONDS: u64 = 300;
/// Batches are sorted once one of them has this age.
const MAX_BATCH_AGE: Duration = Duration::from_mins(15);
/// Maximum size of the entries that are sorted at once.
const MAX_SORTED_BYTES: usize = 32 << 20;

/// The batches that are sorted at once.
#[derive(Default)]
struct LoadedBatches {
    sources: Vec<LogObject>,
    entries: Vec<QueryLogEntry>,
    /// The number of listed batches that were visited, including those that could not be read.
    visited: usize,
    unreadable: Option<Error>,
}

/// The entries for one object.
struct TenantEntries<'a> {
    tenant: &'a TenantId,
    day: u64,
    entries: Vec<&'a QueryLogEntry>,
    bytes: usize,
}

impl QueryLogStore {
    /// Sorts the batches periodically, and never returns. A failure is logged, and retried at the
    /// next check.
    pub async fn run_sorter(self) {
        loop {
            let jitter = takt_kit::ids::random_seed() % CHECK_EVERY_SECONDS;
            sleep(Duration::from_secs(CHECK_EVERY_SECONDS + jitter)).await;
            if self.store.ensure_may_delete_blocks().is_ok()
                && let Err(error) = Box::pin(self.sort_batches_if_due()).await
            {
                tracing::warn!(%error, "cannot sort the query log by tenant; retrying");
            }
        }
    }

    /// Sorts all batches, unless all of them are recent.
    ///
    /// # Errors
    /// When the store is unreachable. Also if a batch is unreadable, after sorting the others.
    pub async fn sort_batches_if_due(&self) -> Result<(), Error> {
        let batches = self.list_objects(self.batches_dir()).await?;
        let due = self.clock.now().minus(MAX_BATCH_AGE);
        match batches.iter().any(|batch| batch.newest <= due) {
            true => self.sort_batches(batches).await,
            false => Ok(()),
        }
    }

    /// Returns once the tenants' objects have all entries of `batches`, and the batches are gone.
    pub(crate) async fn sort_batches(&self, mut batches: Vec<LogObject>) -> Result<(), Error> {
        self.store.ensure_may_delete_blocks()?;
        batches.sort();

        let mut unreadable = None;
        let mut conflicts = 0;
        while !batches.is_empty() {
            let loaded = self.load_batches(&batches).await?;
            let copies = self.write_by_tenant(&loaded.entries).await?;
            if self.finish_replacement(&loaded.sources, &copies).await? {
                batches.drain(..loaded.visited);
                unreadable = unreadable.or(loaded.unreadable);
                continue;
            }

            conflicts += 1;
            if conflicts == MAX_ATTEMPTS {
                return Err(Error::Contended);
            }
        }
        unreadable.map_or(Ok(()), Err)
    }

    /// Reads the first of `batches`, as many as fit in memory.
    async fn load_batches(&self, batches: &[LogObject]) -> Result<LoadedBatches, Error> {
        let finished = self.read_finished_stamps().await?;
        let mut loaded = LoadedBatches::default();
        let mut bytes = 0;
        for batch in batches {
            if bytes >= MAX_SORTED_BYTES {
                break;
            }
            loaded.visited += 1;

            match self.read_object(batch, &finished).await? {
                ObjectContent::Entries(entries) => {
                    bytes += entries.iter().map(QueryLogEntry::size).sum::<usize>();
                    loaded.entries.extend(entries);
                    loaded.sources.push(batch.clone());
                }
                ObjectContent::Gone => {}
                ObjectContent::Unreadable(reason) => {
                    let path = batch.path.to_string();
                    loaded.unreadable = Some(Error::Unreadable { path, reason });
                }
            }
        }
        Ok(loaded)
    }

    /// Writes the entries to their tenants' directories. After a failure, it deletes what it wrote.
    async fn write_by_tenant(&self, entries: &[QueryLogEntry]) -> Result<Vec<LogObject>, Error> {
        let mut writes = Vec::new();
        for group in self.group_by_tenant(entries) {
            writes.push(self.write_group(group));
        }
        let results = stream::iter(writes).buffer_unordered(CONCURRENCY).boxed();
        let results: Vec<_> = results.collect().await;

        let mut written = Vec::new();
        let mut failure = None;
        for result in results {
            match result {
                Ok(object) => written.push(object),
                Err(error) => failure = Some(error),
            }
        }
        match failure {
            Some(error) => self.delete_objects(&written).await.and(Err(error)),
            None => Ok(written),
        }
    }

    fn group_by_tenant<'a>(&self, entries: &'a [QueryLogEntry]) -> Vec<TenantEntries<'a>> {
        let view = self.view.load();
        let is_deleted = |tenant: &TenantId| {
            let known = view.tenants.get(tenant);
            known.is_some_and(|known| known.state == TenantState::Deleted)
        };

        let mut full = Vec::new();
        let mut open = BTreeMap::new();
        for entry in entries {
            let day = day_of(entry.started_at);
            let size = entry.size();
            for tenant in entry.tenants.iter().filter(|tenant| !is_deleted(tenant)) {
                let group = open.entry((tenant, day)).or_insert_with(|| TenantEntries {
                    tenant,
                    day,
                    entries: Vec::new(),
                    bytes: 0,
                });
                group.entries.push(entry);
                group.bytes += size;
                if group.bytes >= TARGET_BYTES {
                    full.extend(open.remove(&(tenant, day)));
                }
            }
        }
        full.extend(open.into_values());
        full
    }

    async fn write_group(&self, group: TenantEntries<'_>) -> Result<LogObject, Error> {
        let mut copies = Vec::new();
        for entry in group.entries {
            let mut copy = entry.clone();
            copy.tenants = vec![group.tenant.clone()];
            copy.generations.retain(|tenant, _| tenant == group.tenant);
            copies.push(Arc::new(copy));
        }
        let dir = self.tenant_dir(group.day, group.tenant);
        self.write_object(dir, copies).await
    }
}
