//! Placement decides which lanes run in this process, and where each span is sent.
//!
//! The `takt` binary creates a [`Placement`], and the distributor calls it for each request. It has one variant for
//! each way to deploy Takt. In a [`bucket`] cluster, a process takes over the journals of failed processes. In a
//! [`kafka`] cluster, it works on the partitions that the view assigns to it. Both use the modules `lifecycle` and
//! `leases`.
//!
//! Start reading at [`Placement::route`].

pub mod bucket;
mod control;
pub mod faults;
mod flush;
pub mod kafka;
mod leases;
mod leftovers;
mod lifecycle;
mod route;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use takt_journal::bucket::BucketJournals;
use takt_journal::bucket::JournalName;
pub use takt_journal::bucket::SPOOL_MARKERS;
pub use takt_lane::FlushScope;
use takt_lane::QueryAdapter;
use takt_lane::{JournalTopics, Lane, LaneContext, LaneStageTasks, Lanes};
use takt_live::OversizedTrace;
use takt_meter::Meter;
use takt_model::{TenantId, TraceId};
use takt_peers::Peers;
use takt_recent::{LaneReader, ReadMeter, RecentSpanLocator};

use crate::bucket::BucketCluster;
pub use crate::control::{ControlClient, GrpcControlClient};
pub use crate::flush::parse_flush_request;
use crate::kafka::KafkaCluster;
pub use crate::leftovers::{
    DamagedJournalFiles, DamagedJournalObjects, LeftoverError, Leftovers, PartitionSeries,
};
pub use crate::lifecycle::LaneError;
pub use crate::route::{
    LONG_REQUEST_BYTES, PartialSuccess, RequestRouter, RouteError, RouteMetrics, TraceOwner,
};

/// The deployment mode of a process, with its lanes. Clones refer to the same lanes.
#[derive(Debug, Clone)]
pub enum Placement {
    /// A single process with its journal on its own disk.
    Local(Lanes),
    /// A cluster in which each process keeps a journal in a bucket.
    Bucket(Arc<BucketCluster>),
    /// A cluster in which each Kafka partition is a journal.
    Kafka(Arc<KafkaCluster>),
}

impl Placement {
    /// Starts the only lane of a process that is not in a cluster. The lane's tasks run in the task groups `stages`. It
    /// needs no lease, because no other process can take over its journal.
    #[must_use]
    pub fn start_local(
        topics: JournalTopics,
        meter: Meter,
        settings: takt_lane::Settings,
        deps: &takt_lane::LaneDeps,
        stages: &LaneStageTasks,
        control: &dyn ControlClient,
    ) -> Self {
        let cx = LaneContext {
            deps,
            stages,
            epoch: None,
        };
        let lane = Lane::start_all_stages(topics, &meter, settings, &cx);
        control.report_usage(meter, &stages.build);
        Self::Local(lane.into())
    }

    /// Returns the lanes that run in this process.
    #[must_use]
    pub fn local_lanes(&self) -> &Lanes {
        match self {
            Self::Local(lanes) => lanes,
            Self::Bucket(cluster) => &cluster.lanes,
            Self::Kafka(cluster) => &cluster.lanes,
        }
    }

    /// Returns the size of the largest request that the journal accepts.
    #[must_use]
    pub fn max_request_bytes(&self) -> usize {
        match self {
            Self::Local(lanes) => lanes
                .own_lane()
                .map_or(0, |own| own.appender.max_record_bytes()),
            Self::Bucket(cluster) => cluster.settings.max_request_bytes,
            Self::Kafka(cluster) => cluster.settings.max_request_bytes,
        }
    }

    /// Completes the pending appends to this process's own journal, and rejects all later ones.
    pub async fn close(&self) {
        if let Some(own) = self.local_lanes().own_lane() {
            own.close().await;
        }
    }

    /// Returns the meter that counts this process's usage.
    #[must_use]
    pub fn meter(&self) -> Option<Meter> {
        match self {
            Self::Local(_) | Self::Bucket(_) => self.local_lanes().meter(),
            Self::Kafka(cluster) => Some(cluster.deps.meter.clone()),
        }
    }

    /// Returns the tenant's traces that the readers of Kafka partitions have reported as oversized. Without Kafka there
    /// are none, because the process that owns a trace checks its size.
    #[must_use]
    pub fn reported_oversized_traces(
        &self,
        tenant: &TenantId,
    ) -> BTreeMap<TraceId, OversizedTrace> {
        match self {
            Self::Local(_) | Self::Bucket(_) => BTreeMap::new(),
            Self::Kafka(cluster) => cluster.oversized_traces(tenant),
        }
    }

    /// Returns the bucket that stores a cluster's journals, or the checkpoints of its Kafka partitions.
    #[must_use]
    pub fn journal_bucket(&self) -> Option<&BucketJournals> {
        match self {
            Self::Local(_) => None,
            Self::Bucket(cluster) => Some(&cluster.deps.bucket),
            Self::Kafka(cluster) => Some(&cluster.deps.checkpoints),
        }
    }

    /// Checks that this process runs all the lanes that it should, and that no takeover of a journal
    /// in a bucket is due or in progress.
    ///
    /// # Errors
    /// Fails with a description of the first journal that is not served as it should be.
    pub async fn check_journals_served(&self) -> Result<(), String> {
        match self {
            Self::Local(_) => Ok(()),
            Self::Bucket(cluster) => cluster.check_journals_served().await,
            Self::Kafka(cluster) => cluster.check_partitions_served(),
        }
    }

    fn spool(&self) -> Option<&bucket::Spool> {
        match self {
            Self::Bucket(cluster) => cluster.deps.spool.as_ref(),
            Self::Local(_) | Self::Kafka(_) => None,
        }
    }
}

#[async_trait]
impl RecentSpanLocator for Placement {
    fn lanes(&self) -> Vec<LaneReader> {
        self.local_lanes().lanes()
    }

    fn standby_samplers(&self) -> Vec<LaneReader> {
        match self {
            Self::Kafka(cluster) => cluster.standby_lanes(),
            Self::Local(_) | Self::Bucket(_) => Vec::new(),
        }
    }

    fn usage_meter(&self) -> Option<Arc<dyn ReadMeter>> {
        Some(Arc::new(QueryAdapter(self.meter()?)))
    }

    fn peers(&self) -> Option<&Peers> {
        match self {
            Self::Local(_) => None,
            Self::Bucket(cluster) => Some(cluster.peers()),
            Self::Kafka(cluster) => Some(&cluster.deps.peers),
        }
    }

    fn unread_journals(&self) -> Vec<JournalName> {
        match self {
            Self::Kafka(cluster) => cluster.unassigned_journals_with_backlog(),
            Self::Local(_) | Self::Bucket(_) => Vec::new(),
        }
    }

    async fn catch_up(&self, timeout: Duration) -> bool {
        let Some((spool, bucket)) = self.spool().zip(self.journal_bucket()) else {
            return true;
        };
        let extra = bucket::Spool::slow_upload_wait(bucket.latency().typical());
        spool.wait_for_upload(timeout.saturating_add(extra)).await
    }

    async fn standby_lane(
        &self,
        journal: &JournalName,
        is_sampled: bool,
        wait: Duration,
    ) -> Option<LaneReader> {
        match self {
            Self::Bucket(cluster) => cluster.standby_lane(journal, is_sampled, wait).await,
            Self::Local(_) | Self::Kafka(_) => None,
        }
    }
}
