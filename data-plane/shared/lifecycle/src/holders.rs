//! The registry through which retention, redaction and tenant deletion reach all holders.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use takt_follower::ViewHandle;
use takt_model::TenantId;
use takt_store::Store;
use takt_store::generations::GenerationClaim;

use crate::inventory::Owner;
use crate::{
    Error, Holder, LocalHolders, LocalRequest, Operation, Redaction, Registered, Retention,
};

/// The local holders of the other processes of a cluster.
#[async_trait]
pub trait PeerHolders: Debug + Send + Sync {
    /// Passes a request to [`LocalHolders::serve`] in all other processes. Returns a description
    /// of each member in which that has failed.
    async fn call_all(&self, request: &LocalRequest) -> Vec<String>;
}

/// All holders of an installation, as one process reaches them. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Holders {
    shared: Vec<Registered>,
    local: LocalHolders,
    /// `None` for a single process.
    peers: Option<Arc<dyn PeerHolders>>,
}

impl Holders {
    #[must_use]
    pub fn new(local: LocalHolders) -> Self {
        Self {
            shared: Vec::new(),
            local,
            peers: None,
        }
    }

    /// Creates a registry without holders, for a process that keeps no derived data.
    #[must_use]
    pub fn empty(store: &Store) -> Self {
        Self::new(LocalHolders::new(store, ViewHandle::default(), None))
    }

    /// Adds a holder whose data is in the object store.
    #[must_use]
    pub fn with_shared(mut self, owner: &Owner, holder: impl Holder + 'static) -> Self {
        self.shared.push(Registered::new(owner, holder));
        self
    }

    #[must_use]
    pub fn with_peers(mut self, peers: impl PeerHolders + 'static) -> Self {
        self.peers = Some(Arc::new(peers));
        self
    }

    /// Applies retention to the shared holders, and to the local holders of all processes.
    ///
    /// # Errors
    /// Fails if a holder or a process fails. The others are still called.
    pub async fn expire(&self, retention: &Retention) -> Result<(), Error> {
        let shared = Operation::Expire(retention).apply_to(&self.shared).await;
        let request = LocalRequest::Expire(retention.sweep().clone());
        shared.and(self.call_all_processes(request).await)
    }

    /// Removes the data of a redaction from all holders, and begins the tenant's next generation.
    /// Call it after the spans are redacted, because holders derive their data from those again.
    ///
    /// # Errors
    /// Fails if the data may remain in the store, or in a member of the cluster.
    pub async fn erase(&self, tenant: &TenantId, redaction: Redaction) -> Result<(), Error> {
        let claim = self.claim_generation(tenant).await?;
        let request = LocalRequest::Erase {
            tenant: tenant.clone(),
            claim,
            redaction: redaction.without_traces(),
        };
        let erasure = redaction.compile(tenant, &self.local.view()).await?;

        let operation = Operation::Erase(tenant, &erasure);
        self.remove(tenant, claim, request, operation).await
    }

    /// Removes all data of a tenant from all holders, and begins its next generation.
    ///
    /// # Errors
    /// As [`erase`](Self::erase).
    pub async fn purge(&self, tenant: &TenantId) -> Result<(), Error> {
        let claim = self.claim_generation(tenant).await?;
        let request = LocalRequest::Purge {
            tenant: tenant.clone(),
            claim,
        };
        self.remove(tenant, claim, request, Operation::Purge(tenant))
            .await
    }

    async fn claim_generation(&self, tenant: &TenantId) -> Result<GenerationClaim, Error> {
        let current = self.local.store().read_generation(tenant).await?;
        Ok(GenerationClaim {
            generation: current.next(),
            attempt: takt_kit::ids::random_seed(),
        })
    }

    /// Passes over all holders twice, and changes the generation in between.
    ///
    /// A writer compares the generation before and after its write. If the write arrives before
    /// the change, the second pass finds it. Otherwise the writer undoes it. The first pass keeps
    /// a merge that begins after the change from reading the data.
    ///
    /// The second pass also stamps the objects with the new generation. An object whose writer dies
    /// before it can undo the write therefore stands out by its old stamp.
    async fn remove(
        &self,
        tenant: &TenantId,
        claim: GenerationClaim,
        request: LocalRequest,
        operation: Operation<'_>,
    ) -> Result<(), Error> {
        self.call_all_processes(request.clone()).await?;
        operation.apply_to(&self.shared).await?;

        let store = self.local.store();
        if !store.begin_generation(tenant, claim).await? {
            return Err(Error::Contended);
        }

        self.call_all_processes(request).await?;
        operation.apply_to(&self.shared).await?;
        Ok(store.finish_generation(tenant, claim.generation).await?)
    }

    async fn call_all_processes(&self, request: LocalRequest) -> Result<(), Error> {
        let failures = match &self.peers {
            Some(peers) => peers.call_all(&request).await,
            None => Vec::new(),
        };
        Box::pin(self.local.serve(request)).await?;

        match failures.is_empty() {
            true => Ok(()),
            false => Err(Error::Peers(failures)),
        }
    }
}
