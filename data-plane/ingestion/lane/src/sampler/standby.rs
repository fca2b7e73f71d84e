//! Samples a Kafka partition for queries alone, while its sampler is unavailable (ADR 59).
//!
//! The standby continues from a snapshot of the sampler's journal. It keeps its decisions and
//! copies in memory, so the partition's next owner still stores and bills each span.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use takt_journal::OpenedLog;
use takt_kit::Tasks;
use takt_live::{LiveStore, Segment};
use takt_model::{TenantId, TraceId};
use takt_peers::JournalEpoch;
use takt_recent::{LaneReader, LiveStoreReader, MAX_SAMPLER_LAG, SamplerReader};

use super::{Sampler, SamplerDeps};
use crate::lane::new_live_store;
use crate::{JournalTopics, LaneDeps, Metrics, Settings};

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
        // The exported metrics describe only the spans that this process stores.
        let metrics = Metrics::default();
        let sampler_deps = SamplerDeps {
            arrivals: topics.arrivals,
            decisions: topics.decisions,
            spans: topics.spans.clone(),
            dropped: topics.dropped.clone(),
            learned: None,
            view: deps.view.clone(),
            clock: Arc::clone(&deps.clock),
            meter: None,
            samplers: super::SamplerGroup::Partitions,
            metrics: metrics.sampler.clone(),
            warnings: metrics.sampling_warnings.clone(),
        };
        let (mut sampler, handle) = Sampler::new(settings.sampler, sampler_deps);
        sampler.owns_arrivals = false;
        tasks.spawn("standby_sampler", Box::pin(sampler.run(tasks.clone())));

        let start_live_store = |log: &OpenedLog, settings| {
            let live = new_live_store(log, settings, &metrics.kept, None, deps);
            live.start_from_checkpoints(&log.checkpoints);
            tasks.spawn("standby_live_store", live.clone().run(tasks.clone()));
            let sampler = handle.reader.clone();
            Arc::new(SampledSpans { live, sampler })
        };
        Self {
            kept: start_live_store(&topics.spans, settings.kept.live),
            dropped: start_live_store(&topics.dropped, settings.dropped.live),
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
