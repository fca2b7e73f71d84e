//! Read-only access to a live store.

use std::time::Duration;

use takt_live::{Live, Segment};
use takt_model::{TenantId, TraceId};

/// Reads a live store. Unlike [`Live`], it cannot seal or release segments, and gives no access to the journal.
#[derive(Debug, Clone)]
pub struct LiveReader(Live);

impl LiveReader {
    #[must_use]
    pub fn new(live: Live) -> Self {
        Self(live)
    }

    /// Returns a tenant's segments. It can block; see [`Live::segments`].
    #[must_use]
    pub fn segments(&self, tenant: &TenantId) -> Vec<Segment> {
        self.0.segments(tenant)
    }

    /// Waits until the store has every span that was acknowledged before this call. Returns false after `max_wait`.
    pub async fn catch_up(&self, max_wait: Duration) -> bool {
        self.0.catch_up(max_wait).await
    }

    /// Returns how far the store is behind its journal.
    #[must_use]
    pub fn lag(&self) -> Duration {
        self.0.log().lag()
    }

    /// Returns whether a trace has exceeded the tenant's `max_bytes_per_trace`.
    #[must_use]
    pub fn is_oversized(&self, tenant: &TenantId, trace: TraceId) -> bool {
        self.0.is_oversized(tenant, trace)
    }
}
