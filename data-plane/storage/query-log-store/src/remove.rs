//! Removes data from the log: redacted values, deleted tenants and expired objects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use takt_follower::TenantState;
use takt_model::{TenantId, UnixNano};
use takt_query_log::{Erasure, QueryLogEntry};

use crate::objects::{
    CONCURRENCY, LogObject, MAX_ATTEMPTS, ObjectContent, day_of, run_concurrently, tenant_of,
};
use crate::stamps::Stamps;
use crate::{Error, QueryLogStore};

/// The start and the ID of an entry, which all of its copies share.
type EntryKey = (UnixNano, u128);

fn key_of(entry: &QueryLogEntry) -> EntryKey {
    (entry.started_at, entry.id.as_u128())
}

/// The entries to which a redaction applies.
#[derive(Clone)]
enum Selection {
    /// All entries of a tenant, and the stamp that they get.
    Tenant(TenantId, Stamps),
    /// The copies of these entries in the logs of all tenants.
    Copies(Arc<BTreeSet<EntryKey>>),
}

impl Selection {
    /// Applies `erasure` to an entry if it is selected. Returns whether the entry has changed.
    fn erase(&self, entry: &mut QueryLogEntry, erasure: &Erasure) -> bool {
        match self {
            Self::Tenant(_, stamps) => erasure.apply(entry) | stamps.raise(entry),
            Self::Copies(keys) => keys.contains(&key_of(entry)) && erasure.apply(entry),
        }
    }
}

impl QueryLogStore {
    /// Masks the data of a redaction in all queries that `tenant` has begun until now.
    ///
    /// # Errors
    /// When the store or a process is unreachable, or an object is unreadable. A retry is safe.
    pub async fn mask_queries(
        &self,
        tenant: &TenantId,
        erasure: &Arc<Erasure>,
    ) -> Result<(), Error> {
        let generation = self.store.read_generation(tenant).await?;
        self.collect_tenant_entries(tenant).await?;
        self.mask_shared_entries(tenant, erasure).await?;

        let stamps = Stamps::new(BTreeMap::from([(tenant.clone(), generation)]));
        self.erase_selection(&Selection::Tenant(tenant.clone(), stamps), erasure)
            .await
    }

    /// Masks all copies of the tenant's queries that name other tenants too. Call it before you
    /// change the tenant's own log, because a retry finds the copies by the unmasked entry.
    async fn mask_shared_entries(
        &self,
        tenant: &TenantId,
        erasure: &Arc<Erasure>,
    ) -> Result<(), Error> {
        let shared = self.find_shared_entries(tenant, erasure).await?;
        if shared.is_empty() {
            return Ok(());
        }
        let copies = Selection::Copies(Arc::new(shared));
        self.erase_selection(&copies, erasure).await
    }

    /// Finds the tenant's queries that name other tenants too, and that `erasure` changes.
    async fn find_shared_entries(
        &self,
        tenant: &TenantId,
        erasure: &Arc<Erasure>,
    ) -> Result<BTreeSet<EntryKey>, Error> {
        let finished = self.read_finished_stamps().await?;
        let mut shared = BTreeSet::new();
        let mut visited = BTreeSet::new();
        for _ in 0..MAX_ATTEMPTS {
            let mut objects = self.list_all_objects_of(tenant).await?;
            objects.retain(|object| visited.insert(object.clone()));
            if objects.is_empty() {
                return Ok(shared);
            }

            for chunk in objects.chunks(CONCURRENCY) {
                let mut reads = Vec::new();
                for object in chunk {
                    reads.push(self.read_entries(object, &finished));
                }
                let entries = run_concurrently(reads).await?;

                let erasure = Arc::clone(erasure);
                let find = move || {
                    let entries = entries.into_iter().flatten().flatten();
                    let entries = entries.filter(|entry| entry.tenant_count > 1);
                    let keys = entries
                        .filter_map(|mut entry| erasure.apply(&mut entry).then(|| key_of(&entry)));
                    Vec::from_iter(keys)
                };
                shared.extend(takt_kit::blocking(find).await);
            }
        }
        Err(Error::Contended)
    }

    async fn erase_selection(
        &self,
        selection: &Selection,
        erasure: &Arc<Erasure>,
    ) -> Result<(), Error> {
        let finished = self.read_finished_stamps().await?;

        // Another process can copy an object before it is rewritten, so repeat until none is new.
        let mut clean = BTreeSet::new();
        for _ in 0..MAX_ATTEMPTS {
            let mut objects = self.list_selected_objects(selection).await?;
            objects.retain(|object| !clean.contains(object));
            if objects.is_empty() {
                return Ok(());
            }

            for chunk in objects.chunks(CONCURRENCY) {
                let mut rewrites = Vec::new();
                for object in chunk {
                    let erasure = Arc::clone(erasure);
                    rewrites.push(self.erase_in_object(
                        object,
                        selection.clone(),
                        erasure,
                        &finished,
                    ));
                }
                clean.extend(run_concurrently(rewrites).await?.into_iter().flatten());
            }
        }
        Err(Error::Contended)
    }

    async fn list_selected_objects(&self, selection: &Selection) -> Result<Vec<LogObject>, Error> {
        let keys = match selection {
            Selection::Tenant(tenant, _) => return self.list_all_objects_of(tenant).await,
            Selection::Copies(keys) => keys,
        };

        let mut objects = Vec::new();
        for day in BTreeSet::from_iter(keys.iter().map(|(start, _)| day_of(*start))) {
            objects.extend(self.list_objects(self.day_dir(day)).await?);
        }
        objects.retain(|object| {
            let next = keys.range((object.oldest, 0)..).next();
            next.is_some_and(|(start, _)| *start <= object.newest)
        });
        Ok(objects)
    }

    /// Returns `None` if another process has replaced `object`. Fails if it is unreadable.
    async fn read_entries(
        &self,
        object: &LogObject,
        finished: &Stamps,
    ) -> Result<Option<Vec<QueryLogEntry>>, Error> {
        match self.read_object(object, finished).await? {
            ObjectContent::Entries(entries) => Ok(Some(entries)),
            ObjectContent::Gone => Ok(None),
            ObjectContent::Unreadable(reason) => {
                let path = object.path.to_string();
                Err(Error::Unreadable { path, reason })
            }
        }
    }

    /// Returns the object that has the entries afterwards, or `None` if another process has
    /// replaced `object`.
    async fn erase_in_object(
        &self,
        object: &LogObject,
        selection: Selection,
        erasure: Arc<Erasure>,
        finished: &Stamps,
    ) -> Result<Option<LogObject>, Error> {
        let Some(mut entries) = self.read_entries(object, finished).await? else {
            return Ok(None);
        };
        let erase = move || {
            let mut has_changed = false;
            for entry in &mut entries {
                has_changed |= selection.erase(entry, &erasure);
            }
            has_changed.then_some(entries)
        };
        let Some(entries) = takt_kit::blocking(erase).await else {
            return Ok(Some(object.clone()));
        };

        self.replace_object(object, entries, object.suffix()).await
    }

    /// Deletes a tenant's log, and masks the whole request in other tenants' copies of its entries.
    ///
    /// # Errors
    /// When the store or a process is unreachable, or an object is unreadable. A retry is safe.
    pub async fn delete_queries(&self, tenant: &TenantId) -> Result<(), Error> {
        self.collect_tenant_entries(tenant).await?;
        let everything = Arc::new(Erasure::everything());
        self.mask_shared_entries(tenant, &everything).await?;

        let objects = self.list_all_objects_of(tenant).await?;
        self.delete_objects(&objects).await
    }

    /// Moves a tenant's entries from the memory of all processes and from the batches into the
    /// tenant's own objects.
    async fn collect_tenant_entries(&self, tenant: &TenantId) -> Result<(), Error> {
        self.flush_tenant(tenant).await?;
        if let Some(flush_peers) = &self.flush_peers {
            let missing = flush_peers(tenant.clone()).await;
            if !missing.is_empty() {
                return Err(Error::MissingProcesses(missing));
            }
        }

        let batches = self.list_objects(self.batches_dir()).await?;
        self.sort_batches(batches).await
    }

    async fn list_all_objects_of(&self, tenant: &TenantId) -> Result<Vec<LogObject>, Error> {
        self.list_tenant_objects(tenant, UnixNano::MIN, UnixNano::MAX)
            .await
    }

    /// Deletes the objects whose entries are all past the retention at `now`, or belong to a purged
    /// tenant.
    ///
    /// # Errors
    /// When the store is unreachable, or this process may not delete from it.
    pub async fn delete_expired(&self, now: UnixNano) -> Result<(), Error> {
        let retained_from = now.minus(self.settings.retention);

        let mut objects = self.list_objects(self.batches_dir()).await?;
        for day in self.list_days().await? {
            if day <= day_of(retained_from) {
                objects.extend(self.list_objects(self.day_dir(day)).await?);
            }
        }
        objects.retain(|object| object.newest < retained_from);

        objects.extend(self.list_objects_of_purged_tenants().await?);
        self.delete_objects(&objects).await
    }

    /// Lists the objects of deleted tenants. A purge by release 0.2.0 left them in the store.
    async fn list_objects_of_purged_tenants(&self) -> Result<Vec<LogObject>, Error> {
        let is_purged = |tenant: TenantId| {
            let view = self.view.load();
            let known = view.tenants.get(&tenant);
            known.is_some_and(|known| known.state == TenantState::Deleted)
        };

        let mut objects = Vec::new();
        for day in self.list_days().await? {
            for dir in self.store.list_query_log_dirs(&self.day_dir(day)).await? {
                if tenant_of(&dir).is_some_and(is_purged) {
                    objects.extend(self.list_objects(dir).await?);
                }
            }
        }
        Ok(objects)
    }
}
