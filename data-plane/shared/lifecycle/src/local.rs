//! The holders in the memory and on the disk of one process, and the generations that they have
//! reached.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use takt_follower::{View, ViewHandle};
use takt_model::{TenantId, UnixNano};
use takt_store::Store;
use takt_store::generations::GenerationClaim;
use tokio::time::{sleep, timeout};

use crate::inventory::Owner;
use crate::retention::is_deleted;
use crate::{
    Erasure, Error, Generation, Holder, Operation, Redaction, Registered, Retention, SendGate,
    Sweep,
};

/// How often the view is checked for a finished redaction or deletion.
const CHECK_VIEW_EVERY: Duration = Duration::from_millis(250);
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// Maximum time that one holder gets for an erasure while the store is unreachable.
const HOLDER_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of unfinished attempts that are remembered for a tenant.
const MAX_SERVED_CLAIMS: usize = 16;

/// A request to the local holders of a process.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LocalRequest {
    Expire(Sweep),
    Erase {
        tenant: TenantId,
        claim: GenerationClaim,
        redaction: Redaction,
    },
    Purge {
        tenant: TenantId,
        claim: GenerationClaim,
    },
}

/// The holders in the memory and on the disk of this process. Clones share their state.
#[derive(Clone, derive_more::Debug)]
#[debug("LocalHolders")]
pub struct LocalHolders(Arc<LocalState>);

struct LocalState {
    store: Store,
    view: ViewHandle,
    /// The file that keeps `applied` across restarts.
    file: Option<PathBuf>,
    holders: Mutex<Vec<Registered>>,
    applied: Mutex<AppliedRedactions>,
    /// The attempts that this process has served since each tenant's generation last changed.
    /// Locked while `applied` changes.
    served: tokio::sync::Mutex<BTreeMap<TenantId, Vec<GenerationClaim>>>,
    send_gate: SendGate,
}

#[derive(Default, Serialize, Deserialize)]
struct AppliedRedactions {
    /// The generation up to which the holders have applied each tenant's redactions.
    generations: BTreeMap<TenantId, Generation>,
    /// The holders have applied all redactions that the view shows as finished by this time.
    finished_by: UnixNano,
}

impl LocalHolders {
    /// Creates the registry of a process. Without a readable `file`, the process counts as having
    /// missed all redactions.
    #[must_use]
    pub fn new(store: &Store, view: ViewHandle, file: Option<PathBuf>) -> Self {
        let applied = file.as_deref().map(load).unwrap_or_default();
        Self(Arc::new(LocalState {
            store: store.clone(),
            view,
            file,
            holders: Mutex::default(),
            applied: Mutex::new(applied),
            served: tokio::sync::Mutex::default(),
            send_gate: SendGate::closed(),
        }))
    }

    /// Adds a holder. All holders must be registered before the first [`catch_up`](Self::catch_up).
    pub fn register(&self, owner: &Owner, holder: impl Holder + 'static) {
        self.0.holders.lock().push(Registered::new(owner, holder));
    }

    /// Returns the generation up to which this process has applied a tenant's redactions.
    #[must_use]
    pub fn generation(&self, tenant: &TenantId) -> Generation {
        let applied = self.0.applied.lock();
        applied.generations.get(tenant).copied().unwrap_or_default()
    }

    /// Returns the [`generation`](Self::generation) of each tenant that has had a redaction.
    #[must_use]
    pub fn generations(&self) -> BTreeMap<TenantId, Generation> {
        self.0.applied.lock().generations.clone()
    }

    /// Returns the gate for requests to other systems. It is closed until
    /// [`operate_send_gate`](Self::operate_send_gate) runs.
    #[must_use]
    pub fn send_gate(&self) -> SendGate {
        self.0.send_gate.clone()
    }

    pub(crate) fn store(&self) -> &Store {
        &self.0.store
    }

    pub(crate) fn view(&self) -> Arc<View> {
        self.0.view.load()
    }

    /// Reads the generations of all tenants, with one request to the store. If this process has
    /// missed a redaction, its holders erase all of that tenant's names and values.
    ///
    /// Call it before a write to the store. Afterwards, call it again, and undo the write if the
    /// tenant's [`generation`](Self::generation) has changed.
    ///
    /// # Errors
    /// Fails if the store is unreachable, or a holder fails.
    pub async fn catch_up(&self) -> Result<(), Error> {
        let redacted_at = self.view().redacted_at;
        let stored = self.0.store.list_generations().await?;
        self.catch_up_with(stored, redacted_at).await
    }

    /// `redacted_at` is the time that the view had before `stored` was listed.
    pub(crate) async fn catch_up_with(
        &self,
        mut stored: BTreeMap<TenantId, Generation>,
        redacted_at: UnixNano,
    ) -> Result<(), Error> {
        stored.retain(|tenant, generation| *generation > self.generation(tenant));
        if stored.is_empty() && redacted_at <= self.finished_by() {
            return Ok(());
        }

        let mut served = self.0.served.lock().await;
        for (tenant, generation) in stored {
            if generation <= self.generation(&tenant) {
                continue;
            }
            let claims = served.get(&tenant).map_or(&[][..], Vec::as_slice);
            if !self.has_served(&tenant, generation, claims).await? {
                self.erase_everything(&tenant).await?;
            }

            served.remove(&tenant);
            self.0.applied.lock().generations.insert(tenant, generation);
        }
        self.advance_finished_by(redacted_at);
        self.save().await
    }

    /// Stands in for [`catch_up`](Self::catch_up) while the store is unreachable. Erases all names and
    /// values of each tenant for which the view shows a redaction that this process has not checked.
    ///
    /// A holder that needs the store must neither delay the alerts nor make them reset at every check.
    /// Each therefore gets one attempt with a time limit, and `catch_up` repeats the erasure later.
    pub(crate) async fn catch_up_with_view(&self) {
        let (view, finished_by) = (self.view(), self.finished_by());
        let redacted = view.redacted_tenants.iter();
        let missed = redacted.filter(|(_, at)| **at > finished_by);
        let missed = Vec::from_iter(missed.map(|(tenant, _)| tenant.clone()));

        let everything = Arc::new(Erasure::everything());
        let holders = self.0.holders.lock().clone();
        for tenant in &missed {
            for Registered { owner, holder } in &holders {
                let erased = timeout(HOLDER_TIMEOUT, holder.erase(tenant, &everything)).await;
                if let Err(error) = erased.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                    tracing::warn!(%tenant, %error, "cannot erase a missed redaction from the {owner} yet");
                }
            }
        }
        self.advance_finished_by(view.redacted_at);
    }

    fn advance_finished_by(&self, redacted_at: UnixNano) {
        let mut applied = self.0.applied.lock();
        applied.finished_by = applied.finished_by.max(redacted_at);
    }

    fn finished_by(&self) -> UnixNano {
        self.0.applied.lock().finished_by
    }

    /// Whether one of `claims` is the only redaction that this process lacks for `generation`.
    async fn has_served(
        &self,
        tenant: &TenantId,
        generation: Generation,
        claims: &[GenerationClaim],
    ) -> Result<bool, Error> {
        if claims.is_empty() || generation != self.generation(tenant).next() {
            return Ok(false);
        }
        let store = &self.0.store;
        let winner = store.read_generation_claim(tenant, generation).await?;
        Ok(winner.is_some_and(|it| claims.contains(&it)))
    }

    async fn erase_everything(&self, tenant: &TenantId) -> Result<(), Error> {
        tracing::debug!(%tenant, "this process has not seen a redaction, so it discards the tenant's names and values");
        let everything = Arc::new(Erasure::everything());
        self.apply(match is_deleted(&self.view(), tenant) {
            true => Operation::Purge(tenant),
            false => Operation::Erase(tenant, &everything),
        })
        .await
    }

    /// Applies a request to this process's holders.
    ///
    /// # Errors
    /// Fails if data may remain.
    pub async fn serve(&self, request: LocalRequest) -> Result<(), Error> {
        match request {
            LocalRequest::Expire(sweep) => {
                let retention = Retention::new(sweep, self.view());
                self.apply(Operation::Expire(&retention)).await
            }
            LocalRequest::Erase {
                tenant,
                claim,
                redaction,
            } => {
                let erasure = redaction.compile(&tenant, &self.view()).await?;
                let operation = Operation::Erase(&tenant, &erasure);
                self.serve_claim(&tenant, claim, operation).await
            }
            LocalRequest::Purge { tenant, claim } => {
                let operation = Operation::Purge(&tenant);
                self.serve_claim(&tenant, claim, operation).await
            }
        }
    }

    async fn serve_claim(
        &self,
        tenant: &TenantId,
        claim: GenerationClaim,
        operation: Operation<'_>,
    ) -> Result<(), Error> {
        Box::pin(self.catch_up()).await?;
        self.apply(operation).await?;
        if claim.generation <= self.generation(tenant) {
            return Ok(());
        }

        let mut served = self.0.served.lock().await;
        let claims = served.entry(tenant.clone()).or_default();
        if claims.len() == MAX_SERVED_CLAIMS {
            claims.remove(0);
        }
        claims.push(claim);
        Ok(())
    }

    async fn apply(&self, operation: Operation<'_>) -> Result<(), Error> {
        let holders = self.0.holders.lock().clone();
        operation.apply_to(&holders).await
    }

    /// Catches up now, and again whenever the view shows that a redaction or a deletion has
    /// finished. Never returns.
    pub async fn follow_view(self) {
        let mut applied = None;
        let mut revision = None;
        loop {
            let view = self.view();
            if revision != Some(view.revision) {
                let deleted = view.tenants.keys().filter(|it| is_deleted(&view, it));
                let finished = Some((view.redacted_at, deleted.count()));
                if finished != applied
                    && let Err(error) = Box::pin(self.catch_up()).await
                {
                    tracing::debug!(%error, "cannot check for missed redactions; retrying");
                    sleep(RETRY_AFTER).await;
                    continue;
                }
                applied = finished;
                revision = Some(view.revision);
            }
            sleep(CHECK_VIEW_EVERY).await;
        }
    }

    async fn save(&self) -> Result<(), Error> {
        let Some(file) = self.0.file.clone() else {
            return Ok(());
        };
        let json = serde_json::to_vec(&*self.0.applied.lock()).map_err(io::Error::from)?;
        let write = move || takt_kit::file::replace_atomically(&file, |it| it.write_all(&json));
        Ok(takt_kit::blocking(write).await?)
    }
}

fn load(file: &std::path::Path) -> AppliedRedactions {
    let read =
        || -> io::Result<AppliedRedactions> { Ok(serde_json::from_slice(&std::fs::read(file)?)?) };
    read().unwrap_or_else(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::warn!(%error, path = %file.display(), "cannot read which redactions this process has applied; it discards its own copies of the redacted tenants' names and values");
        }
        AppliedRedactions::default()
    })
}
