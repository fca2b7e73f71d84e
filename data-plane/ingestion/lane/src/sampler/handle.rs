//! The handle of a running sampler.

use std::sync::Arc;

use parking_lot::Mutex;
use takt_journal::{AppendError, Appender, Log, Offset};
use takt_meter::Meter;
use takt_model::{TenantId, TraceId};
use takt_recent::SamplerReader;
use takt_sampling::{DecisionsByTenant, SamplingDecision, SamplingWindow};
use tokio::sync::watch;

use super::admission::Admission;
use crate::FlushScope;

/// How far a sampler had come in the journal of arrivals at the end of its last round. The effects
/// of that round are complete: its decisions are saved, its spans copied and its metrics updated.
#[derive(Debug, Clone, Copy)]
pub struct CompletedOffsets {
    /// The earlier records have been read.
    pub read: Offset,
    /// The traces of the earlier records have been decided.
    pub decided: Offset,
}

/// A handle for sending spans to a sampler and notifying it of restored traces. Clones refer to the same sampler.
#[derive(Debug, Clone)]
pub struct SamplerHandle {
    pub reader: SamplerReader,
    /// The journal of arrivals, in which spans wait for their decision.
    pub log: Arc<dyn Log>,
    /// Appends to `log`.
    pub appender: Arc<dyn Appender>,
    pub(super) admission: Arc<Admission>,
    pub(crate) meter: Option<Meter>,
    pub(super) completed: watch::Receiver<CompletedOffsets>,
    pub(super) truncated_to: watch::Receiver<Offset>,
    pub(crate) window: Arc<Mutex<SamplingWindow>>,
}

impl SamplerHandle {
    #[must_use]
    pub fn completed_offsets(&self) -> CompletedOffsets {
        *self.completed.borrow()
    }

    /// Returns false if the sampler is so far behind that a tenant's clients should retry later.
    #[must_use]
    pub fn accepts(&self, tenant: &TenantId) -> bool {
        self.admission.accepts(tenant)
    }

    /// Waits until every span acknowledged before this call is decided, copied, and removed from the journal of
    /// arrivals. Only the traces in `scope` stop waiting for their root spans.
    pub(crate) async fn flush(&self, scope: &FlushScope) -> Result<(), AppendError> {
        let end = self.log.roll().await?;
        match scope.tenant() {
            Some(it) => self.window.lock().end_tenant_root_waits_before(it, end.0),
            None => self.window.lock().end_root_waits_before(end.0),
        }

        let mut progress = self.truncated_to.clone();
        let _or_stopped = progress.wait_for(|at| *at >= end).await.is_ok();
        let truncated_to = *progress.borrow();
        self.log.truncate(truncated_to).await?;
        if truncated_to < end {
            return Err(AppendError::Closed);
        }

        if let FlushScope::Erase(tenant) = scope
            && let Some(stats) = self.window.lock().traffic_stats_mut().get_mut(tenant)
        {
            stats.forget_names();
        }
        Ok(())
    }

    /// Makes the sampler keep the later spans of a trace that a user has restored.
    pub fn keep_restored_trace(&self, tenant: &TenantId, trace: TraceId) {
        self.window.lock().record_user_restore(tenant, trace);
    }

    /// Returns the traces that were first dropped, and then kept because of a span that arrived late. The caller can
    /// now restore the dropped spans of these traces.
    #[must_use]
    pub fn traces_awaiting_restore(&self) -> DecisionsByTenant {
        let copied = *self.reader.progress().copied.borrow();
        self.window.lock().pending_restores(copied)
    }

    /// Records that the caller has restored the dropped spans of `traces`, which [`Self::traces_awaiting_restore`]
    /// returned.
    pub fn mark_restored(&self, tenant: &TenantId, traces: &[(TraceId, SamplingDecision)]) {
        self.window.lock().mark_restored(tenant, traces);
    }
}
