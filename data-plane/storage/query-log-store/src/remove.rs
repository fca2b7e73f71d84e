//! Removes data from the log: redacted values, deleted tenants and expired objects.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_model::{TenantId, UnixNano};
use takt_query_log::Erasure;

use crate::objects::{
    CONCURRENCY, LogObject, MAX_ATTEMPTS, ObjectContent, day_of, run_concurrently,
};
use crate::{Error, QueryLogStore};

/// The objects whose entries are all past the retention.
#[derive(Debug)]
pub struct ExpiredObjects(Vec<LogObject>);

impl ExpiredObjects {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl QueryLogStore {
    /// Masks the data of a redaction in all queries that `tenant` has begun until now.
    ///
    /// # Errors
    /// When the store or a process is unreachable, or an object is unreadable. A retry is safe.
    pub async fn erase(&self, tenant: &TenantId, erasure: Erasure) -> Result<(), Error> {
        self.collect_tenant_entries(tenant).await?;

        // Another process can copy an object before it is rewritten, so repeat until none is new.
        let erasure = Arc::new(erasure);
        let mut clean = BTreeSet::new();
        for _ in 0..MAX_ATTEMPTS {
            let mut objects = self.list_all_objects_of(tenant).await?;
            objects.retain(|object| !clean.contains(object));
            if objects.is_empty() {
                return Ok(());
            }

            for chunk in objects.chunks(CONCURRENCY) {
                let mut rewrites = Vec::new();
                for object in chunk {
                    rewrites.push(self.erase_in_object(object, Arc::clone(&erasure)));
                }
                clean.extend(run_concurrently(rewrites).await?.into_iter().flatten());
            }
        }
        Err(Error::Contended)
    }

    /// Returns the object that has the entries afterwards, or `None` if another process has
    /// replaced `object`.
    async fn erase_in_object(
        &self,
        object: &LogObject,
        erasure: Arc<Erasure>,
    ) -> Result<Option<LogObject>, Error> {
        let mut entries = match self.read_object(object).await? {
            ObjectContent::Entries(entries) => entries,
            ObjectContent::Gone => return Ok(None),
            ObjectContent::Unreadable(reason) => {
                let path = object.path.to_string();
                return Err(Error::Unreadable { path, reason });
            }
        };
        let erase = move || {
            let mut has_changed = false;
            for entry in &mut entries {
                has_changed |= erasure.apply(entry);
            }
            has_changed.then(|| Vec::from_iter(entries.into_iter().map(Arc::new)))
        };
        let Some(entries) = takt_kit::blocking(erase).await else {
            return Ok(Some(object.clone()));
        };

        let copies = [self.write_object(object.dir(), entries).await?];
        let sources = std::slice::from_ref(object);
        let is_replaced = self.finish_replacement(sources, &copies).await?;
        let [copy] = copies;
        Ok(is_replaced.then_some(copy))
    }

    /// Deletes a tenant's log.
    ///
    /// # Errors
    /// When the store or a process is unreachable. A retry is safe.
    pub async fn purge(&self, tenant: &TenantId) -> Result<(), Error> {
        self.collect_tenant_entries(tenant).await?;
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

    /// Lists the objects that have expired.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn find_expired(&self) -> Result<ExpiredObjects, Error> {
        let retained_from = self.clock.now().minus(self.settings.retention);

        let mut objects = self.list_objects(self.batches_dir()).await?;
        for day in self.list_days().await? {
            if day <= day_of(retained_from) {
                objects.extend(self.list_objects(self.day_dir(day)).await?);
            }
        }
        objects.retain(|object| object.newest < retained_from);
        Ok(ExpiredObjects(objects))
    }

    /// # Errors
    /// When the store is unreachable, or this process may not delete from it.
    pub async fn delete_expired(&self, expired: ExpiredObjects) -> Result<(), Error> {
        self.delete_objects(&expired.0).await
    }
}
