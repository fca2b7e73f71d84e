//! A wrapper for a log of spans that the generator shares with other readers. It keeps those readers from discarding
//! records that the generator would have to read again after a crash.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use takt_journal::{AppendError, Checkpoint, Log, LogBatch, LogId, Offset, ReadError};
use takt_model::TenantId;
use tokio::sync::{Notify, watch};

#[derive(Debug)]
pub(crate) struct TruncationGuardedLog {
    pub(crate) log: Arc<dyn Log>,
    /// The offset before which the generator's checkpoint covers all records.
    pub(crate) saved: watch::Receiver<Offset>,
    pub(crate) requests: Arc<LogReaderRequests>,
    pub(crate) wake: Arc<Notify>,
}

/// What the other readers of a log ask the generator to do: truncate the log, and write a checkpoint.
#[derive(Debug, Default)]
pub(crate) struct LogReaderRequests {
    /// The other readers need no records before this offset. The generator discards those records once its own
    /// checkpoint covers them.
    pub(crate) truncate_before: AtomicU64,
    /// The readers wait for a checkpoint that covers all records before this offset.
    pub(crate) checkpoint_before: AtomicU64,
}

#[async_trait]
impl Log for TruncationGuardedLog {
    async fn truncate(&self, before: Offset) -> Result<(), AppendError> {
        let saved = *self.saved.borrow();
        if saved < before {
            self.requests
                .truncate_before
                .fetch_max(before.0, Ordering::Relaxed);
        }
        self.log.truncate(before.min(saved)).await
    }

    /// Starts a new part of the wrapped log, and returns its first offset. Before returning, waits until the
    /// generator's checkpoint covers all earlier records, because the caller wants to discard those records.
    async fn roll(&self) -> Result<Offset, AppendError> {
        let (to, mut saved) = (self.log.roll().await?, self.saved.clone());
        self.requests
            .checkpoint_before
            .fetch_max(to.0, Ordering::Relaxed);
        self.wake.notify_one();
        let is_saved = saved.wait_for(|saved| *saved >= to).await.is_ok();
        is_saved.then_some(to).ok_or(AppendError::Closed)
    }

    async fn erase(&self, tenant: &TenantId, before: Offset) -> Result<(), AppendError> {
        self.log.erase(tenant, before).await
    }

    fn id(&self) -> LogId {
        self.log.id()
    }

    fn may_have_stale_owner(&self) -> bool {
        self.log.may_have_stale_owner()
    }

    fn watch_end(&self) -> watch::Receiver<Offset> {
        self.log.watch_end()
    }

    async fn end_offset(&self) -> Offset {
        self.log.end_offset().await
    }

    fn lag(&self) -> Duration {
        self.log.lag()
    }

    async fn read(&self, from: Offset, max_bytes: usize) -> Result<LogBatch, ReadError> {
        self.log.read(from, max_bytes).await
    }

    async fn write_checkpoints(&self, notes: Vec<Checkpoint>) -> Result<(), AppendError> {
        self.log.write_checkpoints(notes).await
    }

    async fn close(&self) {
        self.log.close().await;
    }
}
