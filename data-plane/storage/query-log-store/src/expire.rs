//! Masks the values in the entries that have outlived their tenant's retention, or are stale.
//!
//! Each object is rewritten once. Its new name says so, and later sweeps only list it.

use std::collections::BTreeSet;

use takt_lifecycle::Retention;
use takt_model::UnixNano;
use takt_query_log::{QueryLogEntry, mask_expired_values};

use crate::objects::{EXPIRED_SUFFIX, LogObject, ObjectContent, run_concurrently, tenant_of};
use crate::stamps::Stamps;
use crate::{Error, QueryLogStore};

impl QueryLogStore {
    pub(crate) async fn expire_values(&self, retention: &Retention) -> Result<(), Error> {
        // An entry can expire in its batch, if a tenant's retention is only a few minutes.
        let batches = self.list_objects(self.batches_dir()).await?;
        let oldest = batches.iter().map(|batch| batch.oldest).min();
        let sorted = match oldest.is_some_and(|it| retention.has_expired_for_any_tenant(it)) {
            true => Box::pin(self.sort_batches(batches)).await,
            false => Ok(()),
        };

        let finished = self.read_finished_stamps().await?;
        for day in self.list_days().await? {
            if retention.sweep().is_full {
                for object in self.list_stale_objects(day, &finished).await? {
                    self.rewrite_stale_object(&object, &finished).await?;
                }
            }

            let objects = self.list_objects_to_expire(day, retention).await?;
            let mut rewrites = Vec::new();
            for object in &objects {
                rewrites.push(self.expire_object(object, &finished));
            }
            run_concurrently(rewrites).await?;
        }
        sorted
    }

    async fn list_objects_to_expire(
        &self,
        day: u64,
        retention: &Retention,
    ) -> Result<Vec<LogObject>, Error> {
        let day_dir = self.day_dir(day);
        let mut due = BTreeSet::new();
        for dir in self.store.list_query_log_dirs(&day_dir).await? {
            due.extend(tenant_of(&dir).filter(|tenant| {
                retention.is_due(tenant) && retention.has_expired(tenant, UnixNano::from_secs(day))
            }));
        }

        let mut objects = Vec::new();
        if retention.sweep().is_full && !due.is_empty() {
            // Most tenants are due, so one listing of the whole day takes fewer requests.
            objects = self.list_objects(day_dir).await?;
        } else {
            for tenant in &due {
                objects.extend(self.list_objects(self.tenant_dir(day, tenant)).await?);
            }
        }

        objects.retain(|object| {
            let tenant = tenant_of(&object.dir()).filter(|it| due.contains(it));
            object.suffix() != EXPIRED_SUFFIX
                && tenant.is_some_and(|it| retention.has_expired(&it, object.newest))
        });
        Ok(objects)
    }

    async fn expire_object(&self, object: &LogObject, finished: &Stamps) -> Result<(), Error> {
        let Some(mut entries) = self.read_for_sweep(object, finished).await? else {
            return Ok(());
        };
        let mask = move || {
            for entry in &mut entries {
                mask_expired_values(entry);
            }
            entries
        };
        let entries = takt_kit::blocking(mask).await;

        self.replace_object(object, entries, EXPIRED_SUFFIX).await?;
        Ok(())
    }

    async fn rewrite_stale_object(
        &self,
        object: &LogObject,
        finished: &Stamps,
    ) -> Result<(), Error> {
        if let Some(entries) = self.read_for_sweep(object, finished).await? {
            self.replace_object(object, entries, object.suffix())
                .await?;
        }
        Ok(())
    }

    /// Returns `None` if the object is gone or unreadable.
    async fn read_for_sweep(
        &self,
        object: &LogObject,
        finished: &Stamps,
    ) -> Result<Option<Vec<QueryLogEntry>>, Error> {
        match self.read_object(object, finished).await? {
            ObjectContent::Entries(entries) => Ok(Some(entries)),
            ObjectContent::Gone => Ok(None),
            ObjectContent::Unreadable(reason) => {
                tracing::warn!(path = %object.path, %reason, "cannot mask the expired values in an object of the query log; delete it");
                Ok(None)
            }
        }
    }
}
