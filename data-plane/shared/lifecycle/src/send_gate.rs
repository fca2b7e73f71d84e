//! Keeps a process that has missed a redaction from sending the erased data to other systems.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use crate::LocalHolders;

/// How long one check is valid. A redaction waits for a process until it counts as lost, which takes
/// much longer.
const CHECK_VALID_FOR: Duration = Duration::from_secs(5);
/// Maximum time for which an unreachable store delays a request.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);

/// Delays a sender until its process has recently checked for missed redactions. Clones share their
/// state. The default gate is always open.
///
/// The gate also opens if the check fails, because alerts must get out during an outage of the store.
/// The process then relies on the view to show the redactions that it has missed.
/// A sender that can retry without a loss then checks [`must_hold_back`](Self::must_hold_back).
#[derive(Debug, Clone)]
pub struct SendGate {
    status: watch::Sender<GateStatus>,
    is_wanted: Arc<Notify>,
    has_check_failed: Arc<AtomicBool>,
    is_strict: bool,
}

#[derive(Debug, Clone, Copy)]
enum GateStatus {
    Closed,
    OpenUntil(Instant),
    Open,
}

impl Default for SendGate {
    fn default() -> Self {
        Self::new(GateStatus::Open)
    }
}

impl SendGate {
    fn new(status: GateStatus) -> Self {
        Self {
            status: watch::Sender::new(status),
            is_wanted: Arc::default(),
            has_check_failed: Arc::default(),
            is_strict: false,
        }
    }

    pub(crate) fn closed() -> Self {
        Self::new(GateStatus::Closed)
    }

    /// Sets whether this handle holds back requests after a failed check. A single process does not
    /// need that, because it cannot miss a redaction.
    #[must_use]
    pub fn with_strictness(self, is_strict: bool) -> Self {
        Self { is_strict, ..self }
    }

    /// Whether the sender must retry later, because the last check has failed. Call it after
    /// [`wait`](Self::wait).
    #[must_use]
    pub fn must_hold_back(&self) -> bool {
        self.is_strict && self.has_check_failed.load(Ordering::Acquire)
    }

    fn is_open(&self) -> bool {
        match *self.status.borrow() {
            GateStatus::Closed => false,
            GateStatus::OpenUntil(end) => Instant::now() < end,
            GateStatus::Open => true,
        }
    }

    /// Waits until the process may send. Read the data afterwards, because the check can erase it.
    pub async fn wait(&self) {
        let mut status = self.status.subscribe();
        while !self.is_open() {
            self.is_wanted.notify_one();
            let _never_closed = status.changed().await;
        }
    }
}

/// Opens a gate for good, so that the last requests of a process that stops do not wait forever.
struct OpenOnDrop(SendGate);

impl OpenOnDrop {
    fn gate(&self) -> &SendGate {
        &self.0
    }
}

impl Drop for OpenOnDrop {
    fn drop(&mut self) {
        self.0.status.send_replace(GateStatus::Open);
    }
}

impl LocalHolders {
    /// Runs the checks for the [`send_gate`](Self::send_gate) until the future is dropped. It has its
    /// own task, because a holder may need a lock that a waiting sender keeps.
    pub fn operate_send_gate(self) -> impl Future<Output = ()> + Send {
        let guard = OpenOnDrop(self.send_gate());
        async move {
            let gate = guard.gate();
            loop {
                gate.is_wanted.notified().await;
                if !gate.is_open() {
                    let end = Box::pin(self.check_before_sending()).await + CHECK_VALID_FOR;
                    gate.status.send_replace(GateStatus::OpenUntil(end));
                }
            }
        }
    }

    /// Catches up, and returns the time from which the result counts.
    async fn check_before_sending(&self) -> Instant {
        let began = Instant::now();
        let redacted_at = self.view().redacted_at;
        let listed = timeout(STORE_TIMEOUT, self.store().list_generations()).await;
        let caught_up = match listed.unwrap_or(Err(takt_store::Error::Timeout)) {
            Ok(stored) => self.catch_up_with(stored, redacted_at).await,
            Err(error) => Err(error.into()),
        };

        let has_failed = self.send_gate().has_check_failed;
        has_failed.store(caught_up.is_err(), Ordering::Release);
        match caught_up {
            Ok(()) => began,
            Err(error) => {
                tracing::warn!(%error, "cannot check the store for missed redactions; relying on the control plane's list of them");
                Box::pin(self.catch_up_with_view()).await;
                Instant::now()
            }
        }
    }
}
