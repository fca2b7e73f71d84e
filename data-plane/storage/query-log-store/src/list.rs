//! Reads one page of a tenant's log, the newest entry first.

use std::collections::BTreeMap;

use takt_model::UnixNano;
use takt_query_log::{EntryFilter, EntryKey, Erasure, QueryLogEntry, apply_attribute_rules};

use crate::objects::{CONCURRENCY, LogObject, MAX_ATTEMPTS, ObjectContent, run_concurrently};
use crate::{Error, QueryLogStore};

/// A page ends after this many objects, even if it has few entries.
const MAX_OBJECTS: usize = 512;
/// Maximum size of a page. gRPC clients accept 4 MiB by default.
const MAX_PAGE_BYTES: usize = 2 << 20;

/// A page of entries.
#[derive(Debug, Default)]
pub struct LogPage {
    pub entries: Vec<QueryLogEntry>,
    /// The [`EntryFilter::before`] of the next page, or `None` on the last page.
    pub next: Option<EntryKey>,
    /// The number of objects that were skipped, because they are damaged or have a newer format.
    pub unreadable_objects: u32,
}

/// The newest matching entries found so far. It keeps one more than the page may have.
struct PageBuilder<'a> {
    filter: &'a EntryFilter,
    /// An entry can be in several objects while one replaces another. The key removes duplicates.
    entries: BTreeMap<EntryKey, QueryLogEntry>,
    unreadable_objects: u32,
}

impl PageBuilder<'_> {
    fn add(&mut self, entries: Vec<QueryLogEntry>) {
        for mut entry in entries {
            // A stale copy must not hide the one that the redaction has checked.
            let is_worse_copy = self.entries.contains_key(&entry.key())
                && !Erasure::everything().apply(&mut entry.clone());
            if self.filter.matches(&entry) && !is_worse_copy {
                entry.generations.clear();
                self.entries.insert(entry.key(), entry);
            }
            if self.entries.len() > self.filter.limit.saturating_add(1) {
                self.entries.pop_first();
            }
        }
    }

    /// Whether no entry that started at or before `time` can change the page.
    fn is_complete_after(&self, time: UnixNano) -> bool {
        let oldest = self.entries.keys().next();
        self.entries.len() > self.filter.limit && oldest.is_some_and(|key| key.started_at > time)
    }

    /// Returns the page. If objects are unread, only the entries from `complete_from` on are known.
    fn finish(mut self, complete_from: Option<EntryKey>) -> LogPage {
        if let Some(key) = &complete_from {
            self.entries = self.entries.split_off(key);
        }

        let mut page = LogPage {
            entries: Vec::new(),
            next: complete_from,
            unreadable_objects: self.unreadable_objects,
        };
        let mut bytes = 0;
        for entry in self.entries.into_values().rev() {
            if page.entries.len() == self.filter.limit || bytes > MAX_PAGE_BYTES {
                page.next = page.entries.last().map(QueryLogEntry::key);
                break;
            }
            bytes += entry.size();
            page.entries.push(entry);
        }
        page
    }
}

impl QueryLogStore {
    /// Returns a page, masked with the tenant's current attribute rules.
    ///
    /// `unflushed` has the matching entries from the memory of all processes. Collect them before
    /// this call, or an entry that is being flushed can be missed.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn list(
        &self,
        filter: &EntryFilter,
        unflushed: Vec<QueryLogEntry>,
    ) -> Result<LogPage, Error> {
        let retained_from = self.clock.now().minus(self.settings.retention);
        let filter = EntryFilter {
            from: filter.from.max(retained_from),
            ..filter.clone()
        };

        for _ in 0..MAX_ATTEMPTS {
            let Some(mut page) = self.read_page(&filter, unflushed.clone()).await? else {
                continue;
            };
            let view = self.view.load();
            let mask = move || {
                for entry in &mut page.entries {
                    apply_attribute_rules(entry, &view);
                }
                page
            };
            return Ok(takt_kit::blocking(mask).await);
        }
        Err(Error::Contended)
    }

    /// Returns `None` if an object was replaced after it had been listed.
    async fn read_page(
        &self,
        filter: &EntryFilter,
        unflushed: Vec<QueryLogEntry>,
    ) -> Result<Option<LogPage>, Error> {
        let mut page = PageBuilder {
            filter,
            entries: BTreeMap::new(),
            unreadable_objects: 0,
        };
        page.add(unflushed);

        let finished = self.read_finished_stamps().await?;
        let objects = self.list_candidates(filter).await?;
        for (at, chunk) in objects.chunks(CONCURRENCY).enumerate() {
            let newest_unread = chunk[0].newest;
            if page.is_complete_after(newest_unread) {
                break;
            }
            let complete_from = UnixNano(newest_unread.0.saturating_add(1));
            if at * CONCURRENCY >= MAX_OBJECTS && complete_from < filter.before.started_at {
                return Ok(Some(page.finish(Some(EntryKey::first_at(complete_from)))));
            }

            let mut reads = Vec::new();
            for object in chunk {
                reads.push(self.read_object(object, &finished));
            }
            for (object, content) in chunk.iter().zip(run_concurrently(reads).await?) {
                match content {
                    ObjectContent::Entries(entries) => page.add(entries),
                    ObjectContent::Gone => return Ok(None),
                    ObjectContent::Unreadable(reason) => {
                        tracing::warn!(path = %object.path, %reason, "skipping an object of the query log");
                        page.unreadable_objects += 1;
                    }
                }
            }
        }
        Ok(Some(page.finish(None)))
    }

    /// Lists the objects that can have matching entries, the newest first.
    async fn list_candidates(&self, filter: &EntryFilter) -> Result<Vec<LogObject>, Error> {
        let to = filter.before.started_at;

        // Entries move from the batches to the tenant's objects, so list the batches first.
        let mut objects = self.list_objects(self.batches_dir()).await?;
        let own_objects = self.list_tenant_objects(&filter.tenant, filter.from, to);
        objects.extend(own_objects.await?);

        objects.retain(|object| object.newest >= filter.from && object.oldest <= to);
        objects.sort_by(|a, b| b.cmp(a));
        Ok(objects)
    }
}
