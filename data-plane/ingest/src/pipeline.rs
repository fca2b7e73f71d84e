//! All that follows the logs of one process: a sampler, the lane behind it, and the lane of what it drops.

use std::path::PathBuf;
use std::sync::Arc;

use prometheus_client::registry::Registry;
use takt_follower::{View, ViewHandle};
use takt_generator::Generators;
use takt_journal::{Logs, OpenError, Taken, Topic};
use takt_kit::{Clock, Tasks};
use takt_live::Live;
use takt_meter::Meter;
use takt_model::TenantId;
use takt_store::Catalogue;

use crate::sampler::Arrivals;
use crate::{FirstView, Lane, Sampler, builder, lane, sampler};

/// What one lane is told at start.
#[derive(Debug, Clone)]
pub struct LaneSettings {
    pub live: takt_live::Settings,
    pub builder: builder::Settings,
}

/// What a pipeline is told at start.
#[derive(Debug, Clone)]
pub struct Settings {
    pub kept: LaneSettings,
    pub dropped: LaneSettings,
    pub sampler: takt_sampling::Settings,
    /// The file with what sampling policies have learned.
    pub learned: Option<PathBuf>,
}

/// What it works with, besides its logs.
#[derive(Debug, Clone)]
pub struct Parts {
    pub kept: Catalogue,
    pub dropped: Catalogue,
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
}

/// What its parts say of themselves.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    sampler: sampler::Metrics,
    kept: (takt_live::Metrics, builder::metrics::Metrics),
    dropped: (takt_live::Metrics, builder::metrics::Metrics),
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let of_lane = |registry: &mut Registry| {
            let live = takt_live::Metrics::register(registry);
            (live, builder::metrics::Metrics::register(registry))
        };
        Self {
            sampler: sampler::Metrics::register(registry),
            kept: of_lane(registry),
            dropped: of_lane(registry.sub_registry_with_prefix("dropped")),
        }
    }

    /// For a log of another process: its blocks count with all others, and gauges are of the own log alone.
    pub(crate) fn beside(&self) -> Self {
        Self {
            sampler: sampler::Metrics::default(),
            kept: (takt_live::Metrics::default(), self.kept.1.clone()),
            dropped: (takt_live::Metrics::default(), self.dropped.1.clone()),
        }
    }
}

/// The logs of one process.
#[derive(Debug)]
pub struct Topics {
    pub spans: Taken,
    pub arrivals: Taken,
    pub decisions: Taken,
    pub dropped: Taken,
}

impl Topics {
    /// `dropped` is the engine for what nobody waits for.
    ///
    /// # Errors
    /// When one of them cannot be taken.
    pub async fn take(logs: &dyn Logs, dropped: &dyn Logs) -> Result<Self, OpenError> {
        // First: who has this one has them all.
        let spans = logs.take(Topic::SPANS).await?;
        let (arrivals, decisions, dropped) = futures::try_join!(
            logs.take(Topic::ARRIVALS),
            logs.take(Topic::DECISIONS),
            dropped.take(Topic::DROPPED),
        )?;
        Ok(Self {
            spans,
            arrivals,
            decisions,
            dropped,
        })
    }

    /// Has metrics made from all spans that come into them, with `instance` as their label and their checkpoints in `logs`.
    ///
    /// # Errors
    /// When that log cannot be taken.
    pub async fn generate(
        &mut self,
        (generators, instance): (&Generators, &str),
        logs: &dyn Logs,
        stages: &Stages,
    ) -> Result<takt_generator::Handle, OpenError> {
        let (mut generator, handle) = generators.add(instance, logs.take(Topic::SERIES).await?);
        generator.share(&mut self.spans);
        generator.share(&mut self.arrivals);
        let generating = generator.run(stages.live.clone());
        stages
            .first_view
            .spawn(&stages.live, "metrics_generator", generating);
        Ok(handle)
    }
}

/// When the parts stop, in this order: each still needs those after it.
#[derive(Debug, Clone, Default)]
pub struct Stages {
    pub sample: Tasks,
    pub build: Tasks,
    pub live: Tasks,
    /// No part starts before this.
    pub first_view: FirstView,
}

/// Starts to follow the logs. Does not wait for the object store.
#[must_use]
pub fn start(
    topics: Topics,
    meter: Meter,
    settings: Settings,
    parts: &Parts,
    stages: &Stages,
) -> Lane {
    let (spans, kept) = (topics.spans.clone(), settings.kept.clone());
    let homes = |view: &View, tenant: &TenantId| view.homes(tenant, |_| true).len();
    let (arrivals, dropped) = sample(topics, (meter.clone(), homes), settings, parts, stages);
    let mut lane = start_building(spans, meter, kept, parts, stages);
    (lane.arrivals, lane.dropped) = (Some(arrivals), Some(Arc::new(dropped)));
    lane
}

/// A sampler alone, with the lane of what it drops.
pub(crate) fn start_sampling(
    topics: Topics,
    meter: Meter,
    settings: Settings,
    parts: &Parts,
    stages: &Stages,
) -> Lane {
    let partitions = |view: &View, tenant: &TenantId| view.partitions_of(tenant, u32::MAX).len();
    let (arrivals, mut lane) = sample(topics, (meter, partitions), settings, parts, stages);
    lane.arrivals = Some(arrivals);
    lane
}

/// A lane of kept spans alone.
pub(crate) fn start_building(
    spans: Taken,
    meter: Meter,
    settings: LaneSettings,
    parts: &Parts,
    stages: &Stages,
) -> Lane {
    let of_lane = lane::Parts {
        meter: Some(meter),
        ..parts.of_lane(&parts.kept, &parts.metrics.kept)
    };
    Lane::start_after(
        &stages.first_view,
        spans,
        settings.live,
        settings.builder,
        of_lane,
        stages.of_lane(),
    )
}

/// A live store alone, of a log whose blocks another writes.
pub(crate) fn start_reading(
    spans: Taken,
    settings: takt_live::Settings,
    parts: &Parts,
    stages: &Stages,
) -> Lane {
    let live = Live::new(
        settings,
        takt_live::Parts {
            log: spans.log,
            view: parts.view.clone(),
            clock: Arc::clone(&parts.clock),
            metrics: parts.metrics.kept.0.clone(),
            meter: None,
        },
    );
    live.begin(&spans.cuts);
    let reading = live.clone().run(stages.live.clone());
    stages.live.spawn("live_store", reading);
    let mut lane = Lane::new(live, spans.intake);
    lane.writes_blocks = false;
    lane
}

fn sample(
    topics: Topics,
    (meter, samplers): (Meter, fn(&View, &TenantId) -> usize),
    settings: Settings,
    parts: &Parts,
    stages: &Stages,
) -> (Arrivals, Lane) {
    let (sampler, arrivals) = Sampler::new(
        settings.sampler,
        sampler::Parts {
            arrivals: topics.arrivals,
            decisions: topics.decisions,
            spans: topics.spans,
            dropped: topics.dropped.clone(),
            learned: settings.learned,
            view: parts.view.clone(),
            clock: Arc::clone(&parts.clock),
            meter: Some(meter),
            samplers,
            metrics: parts.metrics.sampler.clone(),
        },
    );
    let sampling = sampler.run(stages.sample.clone());
    stages.first_view.spawn(&stages.sample, "sampler", sampling);
    let LaneSettings { live, builder } = settings.dropped;
    let of_lane = lane::Parts {
        has_formats: false,
        ..parts.of_lane(&parts.dropped, &parts.metrics.dropped)
    };
    let mut dropped = Lane::start_after(
        &stages.first_view,
        topics.dropped,
        live,
        builder,
        of_lane,
        stages.of_lane(),
    );
    dropped.topic = Topic::DROPPED;
    (arrivals, dropped)
}

impl Parts {
    fn of_lane(
        &self,
        catalogue: &Catalogue,
        (live, builder): &(takt_live::Metrics, builder::metrics::Metrics),
    ) -> lane::Parts {
        lane::Parts {
            catalogue: catalogue.clone(),
            view: self.view.clone(),
            has_formats: true,
            clock: Arc::clone(&self.clock),
            live_metrics: live.clone(),
            builder_metrics: builder.clone(),
            meter: None,
        }
    }
}

impl Stages {
    fn of_lane(&self) -> lane::Stages<'_> {
        let Self { build, live, .. } = self;
        lane::Stages { build, live }
    }
}
