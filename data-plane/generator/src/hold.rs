//! A log as its other readers have it: it forgets nothing that a generator would read again after a crash.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use takt_journal::{AppendError, Batch, Log, LogId, Note, Offset, ReadError};
use tokio::sync::{Notify, watch};

#[derive(Debug)]
pub(crate) struct Held {
    pub(crate) log: Arc<dyn Log>,
    /// The checkpoint has all before this.
    pub(crate) saved: watch::Receiver<Offset>,
    pub(crate) wishes: Arc<Wishes>,
    pub(crate) wake: Arc<Notify>,
}

/// What the others want of the generator, as offsets.
#[derive(Debug, Default)]
pub(crate) struct Wishes {
    /// They need nothing before this; the generator lets the log forget it when it can.
    pub(crate) forget: AtomicU64,
    /// They wait for a checkpoint with all before this.
    pub(crate) save: AtomicU64,
}

#[async_trait]
impl Log for Held {
    async fn forget(&self, before: Offset) -> Result<(), AppendError> {
        let saved = *self.saved.borrow();
        if saved < before {
            self.wishes.forget.fetch_max(before.0, Ordering::Relaxed);
        }
        self.log.forget(before.min(saved)).await
    }

    /// Who asks for this wants those records gone.
    async fn part(&self) -> Result<Offset, AppendError> {
        let (to, mut saved) = (self.log.part().await?, self.saved.clone());
        self.wishes.save.fetch_max(to.0, Ordering::Relaxed);
        self.wake.notify_one();
        let is_saved = saved.wait_for(|saved| *saved >= to).await.is_ok();
        is_saved.then_some(to).ok_or(AppendError::Closed)
    }

    fn id(&self) -> LogId {
        self.log.id()
    }

    fn is_shared(&self) -> bool {
        self.log.is_shared()
    }

    fn watch(&self) -> watch::Receiver<Offset> {
        self.log.watch()
    }

    async fn end(&self) -> Offset {
        self.log.end().await
    }

    fn lag(&self) -> Duration {
        self.log.lag()
    }

    async fn read(&self, from: Offset, max_bytes: usize) -> Result<Batch, ReadError> {
        self.log.read(from, max_bytes).await
    }

    async fn note(&self, notes: Vec<Note>) -> Result<(), AppendError> {
        self.log.note(notes).await
    }

    async fn close(&self) {
        self.log.close().await;
    }
}
