//! The settings, dependencies and task groups from which lanes are built.

use std::path::PathBuf;
use std::sync::Arc;

use prometheus_client::registry::Registry;
use takt_follower::{FirstViewGate, ViewHandle};
use takt_generator::Generators;
use takt_journal::{JournalEngine, OpenError, OpenedLog, Topic};
use takt_kit::{Clock, Problems, Tasks};
use takt_peers::ShardSizes;
use takt_store::Catalogue;

use crate::{builder, sampler};

/// The settings of a live store and its block builder.
#[derive(Debug, Clone)]
pub struct LiveAndBuilderSettings {
    pub live: takt_live::Settings,
    pub builder: builder::Settings,
}

impl LiveAndBuilderSettings {
    /// Returns these settings with the memory limits divided evenly among `lanes` lanes.
    #[must_use]
    pub fn with_memory_divided_by(&self, lanes: usize) -> Self {
        let mut share = self.clone();
        share.live.max_bytes /= lanes;
        share.live.max_segment_bytes = share.live.max_segment_bytes.min(share.live.max_bytes / 2);
        share.builder.write_bytes /= lanes;
        share
    }
}

/// The settings of all kinds of lanes.
#[derive(Debug, Clone)]
pub struct Settings {
    pub kept: LiveAndBuilderSettings,
    pub dropped: LiveAndBuilderSettings,
    pub sampler: takt_sampling::Settings,
    /// The file in which the sampler saves its traffic statistics.
    pub learned_state_path: Option<PathBuf>,
}

/// The dependencies that all lanes of a process share.
#[derive(Debug, Clone)]
pub struct LaneDeps {
    pub kept: Catalogue,
    pub dropped: Catalogue,
    pub view: ViewHandle,
    /// The sizes of the tenants' shards in a cluster without Kafka.
    pub shard_sizes: ShardSizes,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
}

#[derive(Debug, Clone, Default)]
pub struct Metrics {
    pub(crate) sampler: sampler::Metrics,
    pub(crate) sampling_warnings: sampler::SamplingWarnings,
    pub(crate) kept: LaneMetrics,
    pub(crate) dropped: LaneMetrics,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct LaneMetrics {
    pub(crate) live: takt_live::Metrics,
    pub(crate) builder: builder::metrics::Metrics,
}

impl Metrics {
    /// Registers the metrics. The lanes report conditions that need an operator to `problems`.
    #[must_use]
    pub fn register(registry: &mut Registry, problems: Problems) -> Self {
        let of_lane = |registry: &mut Registry| LaneMetrics {
            live: takt_live::Metrics::register(registry),
            builder: builder::metrics::Metrics::register(registry),
        };
        Self {
            sampler: sampler::Metrics::register(registry),
            sampling_warnings: sampler::SamplingWarnings::new(problems),
            kept: of_lane(registry),
            dropped: of_lane(registry.sub_registry_with_prefix("dropped")),
        }
    }

    /// Waits until a block builder has quarantined kept spans since the last call. Only one task may call this.
    pub async fn wait_for_quarantine(&self) {
        self.kept.builder.quarantined.notified().await;
    }

    /// Returns metrics that export only the block builders' counters. Lanes taken over from another process use them,
    /// so that the gauges describe only the process's own lane.
    #[must_use]
    pub fn builder_counters_only(&self) -> Self {
        let mut metrics = Self::default();
        metrics.kept.builder.clone_from(&self.kept.builder);
        metrics.dropped.builder.clone_from(&self.dropped.builder);
        metrics
    }
}

/// The logs (topics) of one journal: spans to store, spans that await sampling (`arrivals`), sampling decisions, and
/// spans that sampling has dropped.
#[derive(Debug)]
pub struct JournalTopics {
    pub spans: OpenedLog,
    pub arrivals: OpenedLog,
    pub decisions: OpenedLog,
    pub dropped: OpenedLog,
}

impl JournalTopics {
    /// Opens the topics for writing. The topic of dropped spans uses the storage engine `dropped`, which may be less
    /// durable. The other topics use the engine `logs`.
    ///
    /// # Errors
    /// Fails if a topic cannot be opened.
    pub async fn open(
        logs: &dyn JournalEngine,
        dropped: &dyn JournalEngine,
    ) -> Result<Self, OpenError> {
        // Open the spans topic first, because the process that owns this topic owns the whole journal.
        let spans = logs.open(Topic::SPANS).await?;
        let (arrivals, decisions, dropped) = futures::try_join!(
            logs.open(Topic::ARRIVALS),
            logs.open(Topic::DECISIONS),
            dropped.open(Topic::DROPPED),
        )?;
        Ok(Self {
            spans,
            arrivals,
            decisions,
            dropped,
        })
    }

    /// Starts a metrics generator that reads the incoming spans before sampling. `instance` is a label value for its
    /// Prometheus series. The generator saves its state in the storage engine `checkpoints`.
    ///
    /// # Errors
    /// Fails if the checkpoints cannot be opened.
    pub async fn start_generator(
        &mut self,
        generators: &Generators,
        instance: &str,
        checkpoints: &dyn JournalEngine,
        stages: &LaneStageTasks,
    ) -> Result<takt_generator::GeneratorHandle, OpenError> {
        let checkpoints = checkpoints.open(Topic::SERIES).await?;
        let (mut generator, handle) = generators.create_generator(instance, checkpoints);
        generator.add_multi_reader_log(&mut self.spans);
        generator.add_multi_reader_log(&mut self.arrivals);
        let generating = generator.run(stages.live.clone());
        stages
            .first_view
            .spawn(&stages.live, "metrics_generator", generating);
        Ok(handle)
    }
}

/// The task groups of a lane. They stop in the order of the fields, because each group depends on the later ones.
#[derive(Debug, Clone, Default)]
pub struct LaneStageTasks {
    pub sample: Tasks,
    pub build: Tasks,
    pub live: Tasks,
    /// Delays the start of the tasks until the process has received the control plane's settings.
    pub first_view: FirstViewGate,
}
