//! Read-only access to the spans that are not yet in blocks.
//!
//! This crate is the only connection between the write path and the read path. `takt-placement` and `takt-lane`
//! implement its traits, and `takt-query` calls them. Start reading at [`RecentSpanLocator`].

mod rejections;
mod sampler;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use takt_follower::View;
use takt_model::journal::{JournalName, Topic};
use takt_model::{TenantId, TraceId, UnixNano};
use takt_peers::{JournalEpoch, Peers};
use takt_trace::Segment;

pub use rejections::{MAX_TRACES_PER_REQUEST, RejectedSpanLog, RejectionCounts};
pub use sampler::{
    JournalEndReader, MAX_SAMPLER_LAG, SamplerLag, SamplerProgress, SamplerReader, UncopiedRecords,
};

/// Tells a query where to find the spans that are not yet in blocks. The default methods suit a single process.
#[async_trait]
pub trait RecentSpanLocator: fmt::Debug + Send + Sync {
    /// Returns the lanes (journals with their live stores) that run in this process. The lane that accepts new spans
    /// comes first.
    fn lanes(&self) -> Vec<LaneReader>;

    /// Returns the lanes with which this process stands in for unavailable Kafka samplers.
    fn standby_samplers(&self) -> Vec<LaneReader> {
        Vec::new()
    }

    /// Returns the meter in which queries record billable usage, if this process has one.
    fn usage_meter(&self) -> Option<Arc<dyn ReadMeter>>;

    /// Returns the other processes of the cluster, which have the other lanes.
    fn peers(&self) -> Option<&Peers> {
        None
    }

    /// Returns the journals of the Kafka partitions that have unread records but are not assigned to any node. A query
    /// result is incomplete without those records.
    fn unread_journals(&self) -> Vec<JournalName> {
        Vec::new()
    }

    /// Waits until the spans that were acknowledged from the local disk have been uploaded to a journal, where queries
    /// can find them. Returns false if the timeout expires first.
    async fn catch_up(&self, _timeout: Duration) -> bool {
        true
    }

    /// Reads another process's journal as a standby. Returns a lane with every span that the journal
    /// acknowledged before this call and that is not in a block, or `None` if that cannot be proven.
    ///
    /// `is_sampled` says whether the query needs the spans that await a sampling decision. `wait` is
    /// the time that the query allows for a journal.
    async fn standby_lane(
        &self,
        _journal: &JournalName,
        _is_sampled: bool,
        _wait: Duration,
    ) -> Option<LaneReader> {
        None
    }
}

/// The parts of a lane (one journal and the components that read it) that a query may read.
#[derive(Debug, Clone)]
pub struct LaneReader {
    /// The in-memory store of the spans that sampling kept. `None` if the lane only samples a Kafka partition, because
    /// such a lane writes the kept spans back to Kafka.
    pub kept: Option<Arc<dyn LiveStoreReader>>,
    /// The live store of the spans that the sampler dropped.
    pub dropped: Option<Arc<dyn LiveStoreReader>>,
    pub sampler: Option<SamplerReader>,
    /// In a cluster, the name of the lane's journal and a number that changes when another reader takes it over.
    pub epoch: Option<JournalEpoch>,
}

impl LaneReader {
    /// Returns the live store for [`Topic::DROPPED`], or otherwise the one for kept spans.
    #[must_use]
    pub fn live_store_for(&self, topic: Topic) -> Option<&Arc<dyn LiveStoreReader>> {
        match topic {
            Topic::DROPPED => self.dropped.as_ref(),
            _ => self.kept.as_ref(),
        }
    }

    /// Returns the [delay](SamplerReader::sampling_delay) with which the lane samples a tenant's spans.
    pub async fn sampling_delay(&self, tenant: &TenantId) -> Duration {
        let standby = self.kept.as_ref().and_then(|it| it.standby_sampler());
        match self.sampler.as_ref().or(standby) {
            Some(sampler) => sampler.sampling_delay(tenant).await,
            None => Duration::ZERO,
        }
    }
}

/// Read-only access to a live store, which keeps spans in memory until they are written to a block.
#[async_trait]
pub trait LiveStoreReader: fmt::Debug + Send + Sync {
    /// Returns a tenant's spans as segments (batches of columns). The call can block while the store merges small
    /// segments.
    fn segments(&self, tenant: &TenantId) -> Vec<Segment>;

    /// Waits until the store has every span that was acknowledged before this call. Returns false after `max_wait`, or
    /// sooner if the store is behind and above its memory limit.
    async fn catch_up(&self, max_wait: Duration) -> bool;

    /// Returns how far the store is behind its journal.
    fn lag(&self) -> Duration;

    /// Returns whether a trace has exceeded the tenant's `max_bytes_per_trace`.
    fn is_trace_oversized(&self, tenant: &TenantId, trace: TraceId) -> bool;

    /// Returns the sampler that fills this store while it stands in for an unavailable one.
    fn standby_sampler(&self) -> Option<&SamplerReader> {
        None
    }
}

/// A kind of usage by queries that is counted for billing.
#[derive(Debug, Clone, Copy)]
pub enum ReadUsage {
    QueriedBytes,
    QueriedCpuNanoseconds,
    /// Bytes of dropped spans that were restored.
    RestoredBytes,
}

/// Lets queries record usage for billing. The write path implements this trait, and stores and reports the counts.
pub trait ReadMeter: fmt::Debug + Send + Sync {
    fn add(&self, tenant: &TenantId, view: &View, at: UnixNano, usage: ReadUsage, quantity: u64);

    /// Returns the metrics that attribute ingested bytes for cost accounting, in the Prometheus text format.
    fn cost_attribution_metrics(&self, now: UnixNano) -> String;
}
