//! Saves the rule state on disk, so that alerts keep firing after a restart even if their rules cannot be evaluated.

use std::convert::Infallible;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_kit::{Clock, Tasks, blocking};
use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::TenantId;
use tokio::time::timeout;

use crate::removal::Removal;
use crate::snapshot::{RuleStateSnapshot, RuleStateVersion};
use crate::state_store::RuleStateStore;

const SAVE_EVERY: Duration = Duration::from_secs(10);

/// The rule state of this process, and the file that keeps it. Clones share both.
#[derive(Debug, Clone)]
pub struct SavedRuleState {
    store: RuleStateStore,
    path: PathBuf,
    clock: Arc<dyn Clock>,
    /// Keeps an older state from replacing a newer one in the file.
    saving: Arc<Mutex<()>>,
}

impl SavedRuleState {
    #[must_use]
    pub fn new(store: RuleStateStore, path: PathBuf, clock: Arc<dyn Clock>) -> Self {
        Self {
            store,
            path,
            clock,
            saving: Arc::default(),
        }
    }

    /// Loads the rule state that was saved before the last restart, if there is any.
    pub fn load(&self) {
        let read = || -> io::Result<RuleStateSnapshot> {
            Ok(serde_json::from_slice(&std::fs::read(&self.path)?)?)
        };
        match read() {
            Ok(mut snapshot) => {
                snapshot.is_active = false;
                self.store.apply_snapshot(snapshot);
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                tracing::warn!(%error, path = %self.path.display(), "cannot read the saved state of alerts; rebuilding the state by evaluating the rules on stored spans");
            }
        }
    }

    /// Saves the state periodically, and once more when `tasks` stop.
    ///
    /// # Errors
    /// Never fails. A failed write is logged and retried.
    pub async fn save_periodically(self, tasks: Tasks) -> Result<(), Infallible> {
        loop {
            let is_last = timeout(SAVE_EVERY, tasks.stopped()).await.is_ok();
            let state = self.clone();
            if let Err(error) = blocking(move || state.save()).await {
                tracing::warn!(%error, path = %self.path.display(), "cannot save the state of alerts; after a restart, Takt rebuilds the state by evaluating the rules on stored spans");
            }
            if is_last {
                return Ok(());
            }
        }
    }

    pub(crate) fn save(&self) -> io::Result<()> {
        let _saving = self.saving.lock();
        let everything = RuleStateVersion::default();
        let snapshot = self.store.snapshot(everything, self.clock.now());
        if snapshot.is_empty() && !self.path.exists() {
            return Ok(());
        }
        takt_kit::file::replace_atomically(&self.path, |out| {
            out.write_all(&serde_json::to_vec(&snapshot)?)
        })
    }

    /// Also replaces a file that remains from a time when this process had the ruler enabled.
    fn remove(&self, removal: &Removal<'_>) -> io::Result<()> {
        self.store.apply_removal(removal, self.clock.now());
        // A first save that has just begun can still write the earlier state.
        drop(self.saving.lock());
        match self.path.exists() {
            true => self.save(),
            false => Ok(()),
        }
    }
}

#[async_trait]
impl Holder for SavedRuleState {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        let (state, retention) = (self.clone(), retention.clone());
        Ok(blocking(move || state.remove(&Removal::Expire(&retention))).await?)
    }

    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        let (state, tenant, erasure) = (self.clone(), tenant.clone(), Arc::clone(erasure));
        Ok(blocking(move || state.remove(&Removal::Erase(&tenant, &erasure))).await?)
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        let (state, tenant) = (self.clone(), tenant.clone());
        Ok(blocking(move || state.remove(&Removal::Purge(&tenant))).await?)
    }
}
