//! Recognizes the entries that have arrived too late for a redaction (ADR 153).
//!
//! A stored entry has the generation of each of its tenants as a *stamp*, which its copies inherit.
//! A redaction raises all stamps of its tenant, so an entry that still has a lower one is *stale*.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_lifecycle::Generation;
use takt_model::TenantId;
use takt_query_log::{Erasure, QueryLogEntry};

use crate::objects::{LogObject, tenant_of};
use crate::{Error, QueryLogStore};

/// The generations of the tenants that have had a redaction. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Stamps(Arc<BTreeMap<TenantId, Generation>>);

impl Stamps {
    pub(crate) fn new(generations: BTreeMap<TenantId, Generation>) -> Self {
        Self(Arc::new(generations))
    }

    fn of(&self, tenant: &TenantId) -> u64 {
        self.0.get(tenant).map_or(0, |generation| generation.0)
    }

    /// Raises the stamps of an entry to these. Returns whether it had a lower one.
    pub(crate) fn raise(&self, entry: &mut QueryLogEntry) -> bool {
        let mut was_lower = false;
        for tenant in &entry.tenants {
            let min = self.of(tenant);
            let stamp = entry.generations.entry(tenant.clone()).or_insert(min);
            was_lower |= *stamp < min;
            *stamp = min.max(*stamp);
        }
        was_lower
    }

    /// Masks the whole request of an entry that has a lower stamp than these.
    pub(crate) fn mask_if_stale(&self, entry: &mut QueryLogEntry) {
        if self.raise(entry) {
            Erasure::everything().apply(entry);
        }
    }
}

impl QueryLogStore {
    /// Reads the stamps below which an entry is stale. Call it before you read the objects.
    pub(crate) async fn read_finished_stamps(&self) -> Result<Stamps, Error> {
        Ok(Stamps::new(self.store.list_finished_generations().await?))
    }

    /// Finds the tenants' objects with stale entries of one day, by their names.
    pub(crate) async fn list_stale_objects(
        &self,
        day: u64,
        finished: &Stamps,
    ) -> Result<Vec<LogObject>, Error> {
        let mut stale = Vec::new();
        if finished.0.is_empty() {
            return Ok(stale);
        }

        for dir in self.store.list_query_log_dirs(&self.day_dir(day)).await? {
            let min = tenant_of(&dir).map_or(0, |tenant| finished.of(&tenant));
            if min > 0 {
                let mut objects = self.list_objects(dir).await?;
                objects.retain(|object| object.lowest_stamp().is_some_and(|it| it < min));
                stale.extend(objects);
            }
        }
        Ok(stale)
    }
}
