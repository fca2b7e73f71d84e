//! Limits the concurrent rule queries of each process that runs them.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use takt_kit::{FairPermit, FairSemaphore};
use takt_model::TenantId;

/// The permits of each process. A permit covers one query rather than a group, so that tenants take
/// turns however many rules their groups have.
#[derive(Debug)]
pub(crate) struct QueryPermits {
    per_process: usize,
    /// The semaphores by the address of their process. `None` is this process.
    semaphores: Mutex<BTreeMap<Option<Arc<str>>, Arc<FairSemaphore>>>,
}

/// Allows one query, until it is dropped.
#[derive(Debug)]
pub(crate) struct QueryPermit {
    _permit: FairPermit,
    /// Marks the semaphore as in use.
    _semaphore: Arc<FairSemaphore>,
}

impl QueryPermits {
    pub(crate) fn new(per_process: usize) -> Self {
        Self {
            per_process,
            semaphores: Mutex::default(),
        }
    }

    /// Waits until it is the turn of `tenant` in `process`.
    pub(crate) async fn acquire(
        &self,
        process: Option<Arc<str>>,
        tenant: &TenantId,
    ) -> QueryPermit {
        let semaphore = self.semaphore(process);
        let permit = semaphore.acquire(tenant, None).await;
        QueryPermit {
            _permit: permit,
            _semaphore: semaphore,
        }
    }

    fn semaphore(&self, process: Option<Arc<str>>) -> Arc<FairSemaphore> {
        let mut semaphores = self.semaphores.lock();
        // Processes come and go, so keep only the semaphores that are in use.
        semaphores.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
        let new = || Arc::new(FairSemaphore::new(self.per_process));
        Arc::clone(semaphores.entry(process).or_insert_with(new))
    }
}
