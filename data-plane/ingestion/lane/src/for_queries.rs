//! Implements the read path's interfaces for live stores, journals and meters.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use takt_follower::View;
use takt_journal::bucket::{BucketJournals, JournalName};
use takt_journal::{Log, Offset};
use takt_live::{LiveStore, Segment};
use takt_meter::{Dimension, Meter};
use takt_model::{TenantId, TraceId, UnixNano};
use takt_peers::JournalLister;
use takt_recent::{JournalEndReader, LiveStoreReader, ReadMeter, ReadUsage};

/// Wraps a live store, journal or meter, and implements the trait through which queries use it.
#[derive(Debug)]
pub struct QueryAdapter<T>(pub T);

#[async_trait]
impl LiveStoreReader for QueryAdapter<LiveStore> {
    fn segments(&self, tenant: &TenantId) -> Vec<Segment> {
        self.0.segments(tenant)
    }

    async fn catch_up(&self, max_wait: Duration) -> bool {
        self.0.catch_up(max_wait).await
    }

    fn lag(&self) -> Duration {
        self.0.log().lag()
    }

    fn is_trace_oversized(&self, tenant: &TenantId, trace: TraceId) -> bool {
        self.0.is_trace_oversized(tenant, trace)
    }
}

#[async_trait]
impl JournalEndReader for QueryAdapter<Arc<dyn Log>> {
    async fn end(&self) -> Offset {
        self.0.end_offset().await
    }

    fn lag(&self) -> Duration {
        self.0.lag()
    }
}

#[async_trait]
impl JournalLister for QueryAdapter<BucketJournals> {
    async fn list(&self) -> Option<BTreeSet<JournalName>> {
        self.0.list_open_journals().await.ok()
    }

    async fn list_written(&self) -> Option<BTreeSet<JournalName>> {
        self.0.list_written_journals().await.ok()
    }
}

impl ReadMeter for QueryAdapter<Meter> {
    fn add(&self, tenant: &TenantId, view: &View, at: UnixNano, usage: ReadUsage, quantity: u64) {
        let dimension = match usage {
            ReadUsage::QueriedBytes => Dimension::QueriedBytes,
            ReadUsage::QueriedCpuNanoseconds => Dimension::QueriedCpuNanoseconds,
            ReadUsage::RestoredBytes => Dimension::KeptBytes,
        };
        self.0.add(tenant, view, at, (dimension, quantity));
    }

    fn cost_attribution_metrics(&self, now: UnixNano) -> String {
        self.0.render_cost_metrics(now)
    }
}
