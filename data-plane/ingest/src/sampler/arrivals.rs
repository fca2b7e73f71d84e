//! A sampler as others see it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_journal::{AppendError, Intake, Log, Offset};
use takt_model::{TenantId, TraceId};
use takt_sampling::{Copied, Decision, Made, Timing, Traffic, Window};
use tokio::sync::watch;

/// Clones are the same.
#[derive(Debug, Clone)]
pub struct Arrivals {
    /// What comes in here is sampled.
    pub intake: Arc<dyn Intake>,
    pub(crate) log: Arc<dyn Log>,
    pub(crate) read: watch::Receiver<Offset>,
    pub(super) copied: watch::Receiver<Copied>,
    pub(super) forgotten: watch::Receiver<Offset>,
    pub(super) turned: watch::Receiver<tokio::time::Instant>,
    pub(super) window: Arc<Mutex<Window>>,
}

impl Arrivals {
    /// Waits until everything that was acknowledged before this call is decided, copied, and gone from the log of arrivals.
    pub(crate) async fn flush(&self) -> Result<(), AppendError> {
        let to = self.log.part().await?;
        self.window.lock().hurry(to.0);
        reached(&self.forgotten, to).await;
        let forgotten = *self.forgotten.borrow();
        self.log.forget(forgotten).await?;
        if forgotten < to {
            Err(AppendError::Closed)
        } else {
            Ok(())
        }
    }

    /// How long ago the last arrival came that is read, where that is known; or since when what is kept cannot be written.
    #[must_use]
    pub fn lag(&self) -> Duration {
        self.log.lag().max(self.turned.borrow().elapsed())
    }

    /// Has the spans that still come of a trace follow those that were brought back.
    pub fn restored(&self, tenant: &TenantId, trace: TraceId) {
        self.window.lock().restored(tenant, trace);
    }

    /// Waits until the sampler has read everything that was acknowledged before this call. False when that takes longer.
    pub async fn catch_up(&self, at_most: Duration) -> bool {
        let at_end = async { reached(&self.read, self.log.end().await).await };
        tokio::time::timeout(at_most, at_end).await.is_ok()
    }

    /// Whether a trace is not due yet, and what was decided about it as long as that is remembered.
    #[must_use]
    pub fn about(&self, tenant: &TenantId, trace: TraceId) -> (bool, Option<Decision>) {
        let window = self.window.lock();
        (
            window.is_waiting(tenant, trace),
            window.decided(tenant).of(trace),
        )
    }

    /// Whether a trace was due, and waits on for its root.
    #[must_use]
    pub fn holds(&self, tenant: &TenantId, trace: TraceId) -> bool {
        self.window.lock().is_held(tenant, trace)
    }

    /// Whether the records that a decision was made on are all copied.
    #[must_use]
    pub fn has_copied(&self, decision: &Decision) -> bool {
        decision.is_copied(*self.copied.borrow())
    }

    /// Whether earlier spans of a trace are still to follow those that are copied.
    #[must_use]
    pub fn holds_back(&self, tenant: &TenantId, trace: TraceId) -> bool {
        self.about(tenant, trace)
            .1
            .is_some_and(|decision| match decision.timing {
                Timing::Due => decision.held_until > self.copied.borrow().held,
                Timing::Revived => false,
                Timing::Early => !self.has_copied(&decision),
                Timing::Reviving => !decision.is_asked_for,
            })
    }

    /// Revived traces whose earlier spans can be fetched from among the dropped ones now.
    #[must_use]
    pub fn reviving(&self) -> Made {
        let copied = *self.copied.borrow();
        self.window.lock().reviving(copied)
    }

    /// That is done.
    pub fn revived(&self, tenant: &TenantId, traces: &[(TraceId, Decision)]) {
        self.window.lock().revived(tenant, traces);
    }

    /// Looks at what is known of a tenant's traffic, if anything is.
    pub fn traffic<T>(&self, tenant: &TenantId, look: impl FnOnce(&Traffic) -> T) -> Option<T> {
        self.window.lock().learned().get(tenant).map(look)
    }

    /// Writes what waits for the log and refuses everything after.
    pub async fn close(&self) {
        self.log.close().await;
    }
}

async fn reached(progress: &watch::Receiver<Offset>, to: Offset) {
    // It only ends with the sampler, which is when nobody waits any more.
    let _ended = progress.clone().wait_for(|at| *at >= to).await.is_err();
}
