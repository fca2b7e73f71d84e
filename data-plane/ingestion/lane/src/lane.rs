//! A lane: one journal with the components that read it. Each kind of lane has its own constructor.

mod flush;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use takt_follower::ViewHandle;
use takt_journal::{AppendError, Appender, Offset, OpenedLog};
use takt_live::LiveStore;
use takt_meter::Meter;
use takt_peers::JournalEpoch;
use takt_recent::{LaneReader, LiveStoreReader};
use takt_store::Catalogue;
use tokio::sync::mpsc;

pub use self::flush::{DiscardStoredSpansRequest, FlushScope};
use crate::QueryAdapter;
use crate::builder::{self, BlockBuilder, UnrecordedBlocks};
use crate::count_saver::CountSaver;
use crate::sampler::{self, Sampler, SamplerGroup, SamplerHandle};
use crate::setup::LaneMetrics;
use crate::{JournalTopics, LaneDeps, LaneStageTasks, LiveAndBuilderSettings, Settings};

/// The running components of one journal. Clones refer to the same lane.
#[derive(Debug, Clone)]
pub struct Lane {
    /// The live store. In a [sampler lane](Self::start_sampler) it contains the dropped spans.
    pub live: LiveStore,
    /// Appends to the journal that `live` reads.
    pub appender: Arc<dyn Appender>,
    /// The name of the journal, and a number that identifies this lane among its owners. `None` outside a cluster.
    pub epoch: Option<JournalEpoch>,
    kind: LaneKind,
    /// The end of the journal when this process opened it. The lane has caught up once it has read to this offset.
    replay_end: Offset,
    is_store_unavailable: Arc<AtomicBool>,
    unrecorded: UnrecordedBlocks,
}

#[derive(Debug, Clone)]
enum LaneKind {
    Complete {
        sampler: SamplerHandle,
        dropped: Arc<Lane>,
    },
    Sampler(SamplerHandle),
    Builder,
    Reader(mpsc::Sender<DiscardStoredSpansRequest>),
}

/// The arguments that every kind of lane needs.
#[derive(Debug, Clone)]
pub struct LaneContext<'a> {
    pub deps: &'a LaneDeps,
    pub stages: &'a LaneStageTasks,
    pub epoch: Option<JournalEpoch>,
}

/// The catalogue, block format, metrics and meter of a block builder. The spans that sampling keeps and the spans that
/// it drops each have their own destination.
struct BlockDestination<'a> {
    catalogue: &'a Catalogue,
    metrics: &'a LaneMetrics,
    /// Selects each tenant's block format. If `None`, blocks have the native format.
    formats: Option<ViewHandle>,
    meter: Option<Meter>,
}

/// Constructors. They start the lane's tasks, and none of them waits for the object store.
impl Lane {
    /// Starts a sampler, live stores and block builders on a journal on disk or in a bucket.
    #[must_use]
    pub fn start_all_stages(
        topics: JournalTopics,
        meter: &Meter,
        settings: Settings,
        cx: &LaneContext<'_>,
    ) -> Self {
        let (spans, kept) = (topics.spans.clone(), settings.kept.clone());
        let samplers = SamplerGroup::Processes(cx.deps.shard_sizes.clone());
        let (sampler, dropped) = spawn_sampler(topics, meter, samplers, settings, cx);
        let dropped = Arc::new(dropped);
        Self {
            kind: LaneKind::Complete { sampler, dropped },
            ..Self::start_builder(spans, Some(meter.clone()), kept, cx)
        }
    }

    /// Starts the sampler of a Kafka partition. It stores the dropped spans, and writes the kept ones back to Kafka.
    #[must_use]
    pub fn start_sampler(
        topics: JournalTopics,
        meter: &Meter,
        settings: Settings,
        cx: &LaneContext<'_>,
    ) -> Self {
        let samplers = SamplerGroup::Partitions;
        let (sampler, dropped) = spawn_sampler(topics, meter, samplers, settings, cx);
        Self {
            kind: LaneKind::Sampler(sampler),
            ..dropped
        }
    }

    /// Starts a live store and a block builder for the spans that sampling has kept, or that need no sampling.
    #[must_use]
    pub fn start_builder(
        spans: OpenedLog,
        meter: Option<Meter>,
        settings: LiveAndBuilderSettings,
        cx: &LaneContext<'_>,
    ) -> Self {
        let output = BlockDestination {
            catalogue: &cx.deps.kept,
            metrics: &cx.deps.metrics.kept,
            formats: Some(cx.deps.view.clone()),
            meter,
        };
        spawn_builder(spans, settings, output, cx)
    }

    /// Starts a live store for a Kafka partition whose blocks another lane writes. The caller must handle each
    /// [`DiscardStoredSpansRequest`] from the returned receiver.
    #[must_use]
    pub fn start_read_only(
        spans: OpenedLog,
        settings: takt_live::Settings,
        cx: &LaneContext<'_>,
    ) -> (Self, mpsc::Receiver<DiscardStoredSpansRequest>) {
        let live = new_live_store(&spans, settings, &cx.deps.metrics.kept, None, cx.deps);
        live.start_from_checkpoints(&spans.checkpoints);
        let tasks = &cx.stages.live;
        tasks.spawn("live_store", live.clone().run(tasks.clone()));
        let (purge, requests) = mpsc::channel(1);
        let lane = Self {
            kind: LaneKind::Reader(purge),
            epoch: cx.epoch.clone(),
            ..Self::from_live_store(live, spans.appender)
        };
        (lane, requests)
    }

    /// Wraps a live store that the caller runs, as tests and benchmarks do.
    #[must_use]
    pub fn from_live_store(live: LiveStore, appender: Arc<dyn Appender>) -> Self {
        let replay_end = *live.log().watch_end().borrow();
        Self {
            live,
            appender,
            epoch: None,
            kind: LaneKind::Builder,
            replay_end,
            is_store_unavailable: Arc::default(),
            unrecorded: UnrecordedBlocks::default(),
        }
    }
}

impl Lane {
    #[must_use]
    pub fn sampler_handle(&self) -> Option<&SamplerHandle> {
        match &self.kind {
            LaneKind::Complete { sampler, .. } | LaneKind::Sampler(sampler) => Some(sampler),
            LaneKind::Builder | LaneKind::Reader(_) => None,
        }
    }

    /// Returns the lane's live stores, including the one for the spans that sampling has dropped.
    #[must_use]
    pub fn live_stores(&self) -> Vec<&LiveStore> {
        match &self.kind {
            LaneKind::Complete { dropped, .. } => vec![&self.live, &dropped.live],
            LaneKind::Sampler(_) | LaneKind::Builder | LaneKind::Reader(_) => vec![&self.live],
        }
    }

    /// Returns the meter that counts the usage of the lane's journal, if it has one.
    #[must_use]
    pub fn meter(&self) -> Option<&Meter> {
        match self.sampler_handle() {
            Some(sampler) => sampler.meter.as_ref(),
            None => self.live.meter(),
        }
    }

    #[must_use]
    pub fn writes_blocks(&self) -> bool {
        !matches!(self.kind, LaneKind::Reader(_))
    }

    pub(crate) fn to_query_reader(&self) -> LaneReader {
        let live = Some(self.live.clone());
        let (kept, dropped) = match &self.kind {
            LaneKind::Complete { dropped, .. } => (live, Some(dropped.live.clone())),
            LaneKind::Sampler(_) => (None, live),
            LaneKind::Builder | LaneKind::Reader(_) => (live, None),
        };
        let reader = |live| -> Arc<dyn LiveStoreReader> { Arc::new(QueryAdapter(live)) };
        LaneReader {
            kept: kept.map(reader),
            dropped: dropped.map(reader),
            sampler: self.sampler_handle().map(|it| it.reader.clone()),
            epoch: self.epoch.clone(),
        }
    }

    /// Returns whether the live store has read all records that the journal had when this process opened it.
    #[must_use]
    pub fn has_replayed_journal(&self) -> bool {
        self.live.consumed_offset() >= self.replay_end
    }

    /// Checks whether the process may report this lane as ready. A lane is ready once it has replayed its journal. It
    /// also counts as ready while the object store is unavailable, because the lane can still accept spans.
    ///
    /// # Errors
    /// Fails with the progress of the replay if the lane is not ready.
    pub fn check_ready(&self) -> Result<(), String> {
        let (read, end) = (self.live.consumed_offset().0, self.replay_end.0);
        if self.has_replayed_journal() || self.is_store_unavailable.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(format!("replaying the journal: at record {read} of {end}"))
    }

    /// Checks that no other process has taken over the journal. Otherwise a redaction may have passed this lane by.
    ///
    /// # Errors
    /// Fails if the journal is fenced or closed.
    pub async fn confirm_ownership(&self) -> Result<(), AppendError> {
        let log = self.live.log();
        match log.may_have_stale_owner() {
            true => log.write_checkpoints(Vec::new()).await,
            false => Ok(()),
        }
    }

    /// Completes the pending appends, and rejects all later ones.
    pub async fn close(&self) {
        if let Some(sampler) = self.sampler_handle() {
            sampler.log.close().await;
        }
        if let LaneKind::Complete { dropped, .. } = &self.kind {
            dropped.live.log().close().await;
        }
        self.live.log().close().await;
    }
}

pub(crate) fn new_live_store(
    spans: &OpenedLog,
    settings: takt_live::Settings,
    metrics: &LaneMetrics,
    meter: Option<Meter>,
    parts: &LaneDeps,
) -> LiveStore {
    let parts = takt_live::LiveStoreDeps {
        log: Arc::clone(&spans.log),
        view: parts.view.clone(),
        clock: Arc::clone(&parts.clock),
        metrics: metrics.live.clone(),
        meter,
    };
    LiveStore::new(settings, parts)
}

fn spawn_builder(
    spans: OpenedLog,
    settings: LiveAndBuilderSettings,
    output: BlockDestination<'_>,
    cx: &LaneContext<'_>,
) -> Lane {
    let meter = output.meter.clone();
    let live = new_live_store(&spans, settings.live, output.metrics, meter, cx.deps);
    let builder = BlockBuilder::new(
        settings.builder,
        builder::BuilderDeps {
            live: live.clone(),
            log: spans.log,
            catalogue: output.catalogue.clone(),
            formats: output.formats,
            metrics: output.metrics.builder.clone(),
            meter: output.meter,
        },
    );
    let lane = Lane {
        epoch: cx.epoch.clone(),
        is_store_unavailable: builder.store_unavailable_flag(),
        unrecorded: builder.unrecorded_blocks(),
        ..Lane::from_live_store(live.clone(), spans.appender)
    };
    let (stages, first_view) = (cx.stages, &cx.stages.first_view);
    first_view.spawn(&stages.live, "live_store", live.run(stages.live.clone()));
    let building = builder.run(spans.checkpoints, stages.build.clone());
    first_view.spawn(&stages.build, "block_builder", building);
    lane
}

/// Starts a sampler, and the lane that stores the spans that the sampler drops.
fn spawn_sampler(
    topics: JournalTopics,
    meter: &Meter,
    samplers: SamplerGroup,
    settings: Settings,
    cx: &LaneContext<'_>,
) -> (SamplerHandle, Lane) {
    let (parts, stages) = (cx.deps, cx.stages);
    let (sampler, handle) = Sampler::new(
        settings.sampler,
        sampler::SamplerDeps {
            arrivals: topics.arrivals,
            decisions: topics.decisions,
            spans: topics.spans,
            dropped: topics.dropped.clone(),
            learned: settings.learned_state_path,
            view: parts.view.clone(),
            clock: Arc::clone(&parts.clock),
            meter: Some(meter.clone()),
            samplers,
            metrics: parts.metrics.sampler.clone(),
            warnings: parts.metrics.sampling_warnings.clone(),
        },
    );
    let saver = CountSaver::new(handle.clone(), parts.clone());
    let sampling = saver.run_with(Box::pin(sampler.run(stages.sample.clone())));
    stages.first_view.spawn(&stages.sample, "sampler", sampling);
    let output = BlockDestination {
        catalogue: &parts.dropped,
        metrics: &parts.metrics.dropped,
        formats: None,
        meter: None,
    };
    let dropped = spawn_builder(topics.dropped, settings.dropped, output, cx);
    (handle, dropped)
}
