//! Removes erased and expired series from the generators of a process, and from their checkpoints
//! (ADR 153).

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::TenantId;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::timeout;

use crate::Generators;

/// Maximum time for a generator to apply a removal and to write its checkpoint.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone)]
pub(crate) enum Removal {
    Expire(Retention),
    Erase(TenantId, Arc<Erasure>),
    Purge(TenantId),
}

#[derive(Debug)]
pub(crate) struct RemovalRequest {
    pub(crate) removal: Removal,
    /// Gets whether the latest checkpoint is free of the removed series.
    pub(crate) is_saved: oneshot::Sender<bool>,
}

/// Reaches the running generators. Each serves a request after it has restored its checkpoint.
#[derive(Debug, Default)]
pub(crate) struct RemovalSenders(Mutex<Vec<RemovalSender>>);

#[derive(Debug, Clone)]
struct RemovalSender {
    requests: mpsc::Sender<RemovalRequest>,
    wake: Arc<Notify>,
}

impl RemovalSenders {
    /// Adds a generator, which must check for a request whenever it is woken.
    pub(crate) fn register(&self, wake: Arc<Notify>) -> mpsc::Receiver<RemovalRequest> {
        let (requests, receiver) = mpsc::channel(1);
        let mut senders = self.0.lock();
        senders.retain(|it| !it.requests.is_closed());
        senders.push(RemovalSender { requests, wake });
        receiver
    }

    async fn send_to_all(&self, removal: Removal) -> Result<(), HolderError> {
        let senders = self.0.lock().clone();
        let requests = Vec::from_iter(senders.into_iter().map(|it| it.send(removal.clone())));
        match timeout(TIMEOUT, join_all(requests)).await {
            Ok(results) if !results.contains(&false) => Ok(()),
            _ => Err("a metrics generator has not written its checkpoint".into()),
        }
    }
}

impl RemovalSender {
    async fn send(self, removal: Removal) -> bool {
        let (is_saved, response) = oneshot::channel();
        let request = RemovalRequest { removal, is_saved };
        if self.requests.send(request).await.is_err() {
            // The generator has ended.
            return true;
        }
        self.wake.notify_one();
        response.await.unwrap_or(false)
    }
}

#[async_trait]
impl Holder for Generators {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        let removal = Removal::Expire(retention.clone());
        self.0.removals.send_to_all(removal).await
    }

    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        let removal = Removal::Erase(tenant.clone(), Arc::clone(erasure));
        self.0.removals.send_to_all(removal).await
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        let removal = Removal::Purge(tenant.clone());
        self.0.removals.send_to_all(removal).await
    }
}
