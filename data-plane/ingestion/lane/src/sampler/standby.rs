//! Samples a Kafka partition for queries alone, while its sampler is unavailable (ADR 59).
//!
//! The standby continues from a snapshot of the sampler's journal. It keeps its decisions and
//! copies in memory, so the partition's next owner still stores and bills each span.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use takt_kit::Tasks;
use takt_live::{LiveStore, Segment};
use takt_model::{TenantId, TraceId};
use takt_peers::JournalEpoch;
use takt_recent::{LaneReader, LiveStoreReader, MAX_SAMPLER_LAG, SamplerReader};

use super::SamplerGroup;
use crate::standby::StandbyStages;
use crate::{JournalTopics, LaneDeps, Settings};

/// The spans of a partition that its own sampler has not copied to Kafka or stored in blocks.
#[derive(Debug, Clone)]
pub struct StandbySampler {
    kept: Arc<SampledSpans>,
    dropped: Arc<SampledSpans>,
    epoch: JournalEpoch,
}

/// A live store that is complete only while the sampler that fills it is on time.
#[derive(Debug)]
struct SampledSpans {
    live: LiveStore,
    sampler: SamplerReader,
}

impl StandbySampler {
    /// Starts sampling in `tasks`. The arrivals of `topics` are the Kafka partition, and the other
    /// topics belong to the snapshot.
    #[must_use]
    pub fn start(
        topics: JournalTopics,
        epoch: JournalEpoch,
        settings: &Settings,
        deps: &LaneDeps,
        tasks: &Tasks,
    ) -> Self {
        let StandbyStages {
            kept,
            dropped,
            mut sampler,
            handle,
        } = StandbyStages::new(topics, SamplerGroup::Partitions, settings, deps);
        sampler.owns_arrivals = false;
        tasks.spawn("standby_sampler", Box::pin(sampler.run(tasks.clone())));

        let start_live_store = |live: LiveStore| {
            tasks.spawn("standby_live_store", live.clone().run(tasks.clone()));
            let sampler = handle.reader.clone();
            Arc::new(SampledSpans { live, sampler })
        };
        Self {
            kept: start_live_store(kept),
            dropped: start_live_store(dropped),
            epoch,
        }
    }

    /// Sets the memory limit for the kept and the dropped spans together.
    pub fn set_max_bytes(&self, max_bytes: usize) {
        self.kept.live.set_max_bytes(max_bytes / 2);
        self.dropped.live.set_max_bytes(max_bytes / 2);
    }

    /// Returns the lane for queries. It has no sampler, because the standby's decisions must not
    /// appear in reports.
    #[must_use]
    pub fn to_query_reader(&self) -> LaneReader {
        LaneReader {
            kept: Some(Arc::<SampledSpans>::clone(&self.kept)),
            dropped: Some(Arc::<SampledSpans>::clone(&self.dropped)),
            sampler: None,
            epoch: Some(self.epoch.clone()),
        }
    }
}

#[async_trait]
impl LiveStoreReader for SampledSpans {
    fn segments(&self, tenant: &TenantId) -> Vec<Segment> {
        self.live.segments(tenant)
    }

    async fn catch_up(&self, max_wait: Duration) -> bool {
        self.sampler.wait_until_lag_is_known(Duration::ZERO).await
            && self.sampler.lag() <= MAX_SAMPLER_LAG
            && self.live.catch_up(max_wait).await
    }

    fn lag(&self) -> Duration {
        self.sampler.lag()
    }

    fn is_trace_oversized(&self, tenant: &TenantId, trace: TraceId) -> bool {
        self.live.is_trace_oversized(tenant, trace)
    }

    fn standby_sampler(&self) -> Option<&SamplerReader> {
        Some(&self.sampler)
    }
}
