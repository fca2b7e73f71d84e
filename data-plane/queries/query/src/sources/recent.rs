//! Collects the recent spans of this process and of all others in its cluster (ADR 56).
//!
//! Each process takes a snapshot of its live segments and returns the fingerprints of their traces. A remote segment is then
//! queried in the process that has it, and only the spans of split traces are fetched.
//! No span counts twice, even if two processes serve the same journal during a handover.

mod journals;
mod observe;
mod partitions;
mod remote;
mod sampler_lag;
pub(crate) mod wire;

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use takt_block::TraceFilter;
use takt_model::journal::{JournalName, PartitionRole};
use takt_model::{BlockId, TenantId, TraceId};
use takt_peers::{JournalEpoch, JournalTracker};
use takt_recent::LaneReader;
use takt_store_reader::CatalogueDelta;
use takt_trace::Segment;

use self::journals::JournalRead;
pub use self::observe::{IngestReport, SamplerTraceStatus, collect_ingest_report};
pub(crate) use self::observe::{last_repair_time, local_ingest_report};
use self::partitions::kafka_snapshot;
pub(crate) use self::remote::RemoteSegment;
use self::sampler_lag::excessive_sampler_lag;
use crate::base::TraceFingerprint;
use crate::base::work::QueryHandle;
use crate::executor::context::{KeptOrDropped, RequestContext};
use crate::plan::access_filter::SpanMask;

/// Maximum number of journals named in the reason for a partial result, which must fit into a header.
const MAX_NAMED_JOURNALS: usize = 4;

/// The special lag value that marks a journal which a process knows about but does not read.
const UNREAD_JOURNAL_LAG: Duration = Duration::from_nanos(u64::MAX);

/// An immutable segment of one tenant's recent spans, in this process or in a peer.
#[derive(Debug, Clone)]
pub(crate) struct RecentSegment {
    /// Identifies the segment's lane (ingest pipeline) within the query. A lane's open segments have no span in common.
    pub(crate) lane: usize,
    pub(crate) location: SegmentLocation,
    /// The caller's label policy for the segment's tenant, which every read must apply.
    pub(crate) mask: Option<Arc<SpanMask>>,
}

#[derive(Debug, Clone)]
pub(crate) enum SegmentLocation {
    Local(Segment),
    Remote(RemoteSegment),
}

impl RecentSegment {
    pub(crate) fn new(lane: usize, location: SegmentLocation) -> Self {
        Self {
            lane,
            location,
            mask: None,
        }
    }

    /// Returns the block that the segment is being written to, if any.
    pub(crate) fn block(&self) -> Option<BlockId> {
        match &self.location {
            SegmentLocation::Local(segment) => segment.target_block(),
            SegmentLocation::Remote(remote) => remote.block,
        }
    }

    pub(crate) fn trace_fingerprints(&self) -> Arc<[TraceFingerprint]> {
        match &self.location {
            SegmentLocation::Local(segment) => trace_fingerprints(segment),
            SegmentLocation::Remote(remote) => Arc::clone(&remote.traces),
        }
    }
}

pub(crate) fn trace_fingerprints<C: FromIterator<TraceFingerprint>>(segment: &Segment) -> C {
    let ids = segment.columns().traces.id.iter();
    ids.map(|id| TraceFilter::fingerprint(*id)).collect()
}

/// The recent spans of a query's tenants, from one process or merged from several.
#[derive(Debug, Default)]
pub(crate) struct RecentSnapshot {
    pub(crate) lanes: Vec<LaneProgress>,
    /// The live segments, each with the index of its tenant in the query's tenant list.
    pub(crate) segments: Vec<(usize, RecentSegment)>,
    /// Recent changes to the block catalogue, one entry per tenant.
    pub(crate) catalogue_updates: Vec<CatalogueDelta>,
    pub(crate) trace: LiveTraceState,
}

/// How far a lane (ingest pipeline) has read its journal.
#[derive(Debug, Clone)]
pub(crate) struct LaneProgress {
    epoch: Option<JournalEpoch>,
    is_caught_up: bool,
    /// Age of the last record read, if the lane is not caught up. Zero if unknown.
    lag: Duration,
    /// Age of the oldest spans of the query's tenants that the lane's sampler may still copy. Zero
    /// unless the query measures it and the lane is caught up.
    pub(crate) sampling_delay: Duration,
}

impl LaneProgress {
    fn journal_name(&self) -> Option<&JournalName> {
        self.epoch.as_ref().map(|tenure| &tenure.log)
    }
}

/// The state of the requested trace in the live stores and samplers.
#[derive(Debug, Clone, Copy, Default)]
pub struct LiveTraceState {
    /// Whether the trace has exceeded its size limit.
    pub(crate) is_oversized: bool,
    /// Whether the sampler has decided on the trace but still buffers some of its earlier spans.
    pub has_buffered_spans: bool,
}

impl RecentSnapshot {
    fn merge(&mut self, other: Self) {
        let before = self.lanes.len();
        self.lanes.extend(other.lanes);
        for (tenant, mut recent) in other.segments {
            recent.lane += before;
            self.segments.push((tenant, recent));
        }
        let updates = self.catalogue_updates.iter_mut();
        for (mine, theirs) in updates.zip(other.catalogue_updates) {
            mine.blocks.extend(theirs.blocks);
            mine.changes = mine.changes.max(theirs.changes);
        }
        self.trace.is_oversized |= other.trace.is_oversized;
        self.trace.has_buffered_spans |= other.trace.has_buffered_spans;
    }
}

/// Returns the spans that any process acknowledged before this call and that are not in blocks. Gaps mark the query as partial.
///
/// The caller must list the blocks afterwards. Spans that move to a block in between are then seen twice, and never missed.
pub(crate) async fn snapshot_recent(
    context: &RequestContext,
    tenants: &[TenantId],
    trace_id: Option<TraceId>,
    handle: &QueryHandle,
) -> RecentSnapshot {
    let peers = context.executor().peers();
    let all = match peers.map(|peers| (peers, peers.journals())) {
        None => local_snapshot(context, tenants, trace_id).await,
        Some((peers, JournalTracker::Kafka(partitions))) => {
            Box::pin(kafka_snapshot(
                context,
                (peers, partitions),
                tenants,
                trace_id,
                handle,
            ))
            .await
        }
        Some((peers, JournalTracker::Bucket(registry))) => {
            let read = JournalRead {
                context,
                peers,
                registry,
                tenants,
                trace_id,
                handle,
            };
            Box::pin(read.snapshot()).await
        }
    };
    let is_read = |lane: &LaneProgress| {
        let is_read_elsewhere =
            |it: &LaneProgress| it.is_caught_up && it.journal_name() == lane.journal_name();
        lane.is_caught_up || all.lanes.iter().any(is_read_elsewhere)
    };
    let behind: Vec<&LaneProgress> = all.lanes.iter().filter(|lane| !is_read(lane)).collect();
    if let Some(lag) = behind.iter().map(|lane| lane.lag.as_secs()).max() {
        if context.kept_or_dropped() == KeptOrDropped::Kept {
            context.executor().metrics().behind.inc();
        }
        let logs: Vec<&JournalName> = behind
            .iter()
            .filter_map(|lane| lane.journal_name())
            .collect();
        let what = if logs.is_empty() {
            "the journal".to_owned()
        } else {
            describe_journals(&logs)
        };
        let which = match lag {
            0 => "the newest spans".to_owned(),
            lag => format!("spans from the last {lag} s"),
        };
        handle.mark_partial(match logs.iter().any(|log| log.partition_role().is_some()) {
            true => format!("the live store is lagging on {what} or Kafka is unreachable, so {which} may be missing"),
            false => format!("the live store is still reading {what}, so {which} may be missing"),
        });
    }
    all
}

/// Returns this process's recent spans, after a limited wait for its journals.
pub(crate) async fn local_snapshot(
    context: &RequestContext,
    tenants: &[TenantId],
    trace_id: Option<TraceId>,
) -> RecentSnapshot {
    let (placement, wait) = (
        context.executor().recent_span_locator(),
        context.journal_wait(),
    );
    let is_sent =
        context.kept_or_dropped() == KeptOrDropped::Dropped || placement.catch_up(wait).await;
    let mut lanes = placement.lanes();
    if context.reads_standbys() {
        lanes.extend(placement.standby_samplers());
    }
    let progress = lanes
        .iter()
        .map(|lane| lane_progress(context, lane, tenants));
    let mut progress = join_all(progress).await;
    if let Some(own) = progress.first_mut() {
        own.is_caught_up &= is_sent;
    }
    // These entries have the maximum lag, so the report of a process that does read such a journal takes precedence.
    progress.extend(
        placement
            .unread_journals()
            .into_iter()
            .map(|log| LaneProgress {
                epoch: Some(JournalEpoch { log, term: 0 }),
                is_caught_up: false,
                lag: UNREAD_JOURNAL_LAG,
                sampling_delay: Duration::ZERO,
            }),
    );
    snapshot_lanes(context, lanes, progress, tenants, trace_id).await
}

/// Returns the recent spans of another process's journal, which this process reads as a standby.
/// The result has no lane if they may be incomplete.
pub(crate) async fn standby_snapshot(
    context: &RequestContext,
    journal: &JournalName,
    tenants: &[TenantId],
    trace_id: Option<TraceId>,
) -> RecentSnapshot {
    let locator = context.executor().recent_span_locator();
    let is_sampled = is_any_sampled(context, tenants);
    let lane = locator.standby_lane(journal, is_sampled, context.journal_wait());
    let Some(lane) = lane.await else {
        return RecentSnapshot::default();
    };
    let progress = lane_progress(context, &lane, tenants).await;
    snapshot_lanes(context, vec![lane], vec![progress], tenants, trace_id).await
}

/// Lists the segments of `lanes`, which have been read as far as `progress` says.
async fn snapshot_lanes(
    context: &RequestContext,
    lanes: Vec<LaneReader>,
    progress: Vec<LaneProgress>,
    tenants: &[TenantId],
    trace_id: Option<TraceId>,
) -> RecentSnapshot {
    // Query the samplers before listing the segments, so that spans which leave a sampler in between are not missed.
    let trace = trace_id.map(|id| local_trace_state(context, &lanes, &progress, tenants, id));
    let (of, topic) = (tenants.to_vec(), context.kept_or_dropped().topic());
    let segments = takt_kit::blocking(move || {
        let mut all = Vec::new();
        for (lane, reader) in lanes.iter().enumerate() {
            let Some(live) = reader.live_store_for(topic) else {
                continue;
            };
            for (at, tenant) in of.iter().enumerate() {
                let places = live
                    .segments(tenant)
                    .into_iter()
                    .map(SegmentLocation::Local);
                all.extend(places.map(|location| (at, RecentSegment::new(lane, location))));
            }
        }
        all
    });
    let segments = segments.await;
    let news = |tenant| match context.executor().peers() {
        Some(_) => context.catalogue().recent_delta(tenant),
        None => CatalogueDelta::default(),
    };
    RecentSnapshot {
        lanes: progress,
        segments,
        catalogue_updates: tenants.iter().map(news).collect(),
        trace: trace.unwrap_or_default(),
    }
}

/// Returns whether any of `tenants` uses sampling, or has used it.
pub(crate) fn is_any_sampled(context: &RequestContext, tenants: &[TenantId]) -> bool {
    let view = context.executor().view();
    tenants
        .iter()
        .any(|tenant| view.sampling.may_have_weighted_spans(tenant))
}

async fn lane_progress(
    context: &RequestContext,
    lane: &LaneReader,
    tenants: &[TenantId],
) -> LaneProgress {
    let is_sampled = is_any_sampled(context, tenants);
    let sampler = excessive_sampler_lag(lane, is_sampled, context.journal_wait()).await;
    let live = lane.live_store_for(context.kept_or_dropped().topic());
    let (is_caught_up, lag) = match (sampler, live) {
        (Some(lag), _) => (false, lag),
        (None, Some(live)) => (live.catch_up(context.journal_wait()).await, live.lag()),
        (None, None) => (true, Duration::ZERO),
    };

    let mut sampling_delay = Duration::ZERO;
    if is_caught_up && context.measures_sampling_delay() {
        for tenant in tenants {
            sampling_delay = sampling_delay.max(lane.sampling_delay(tenant).await);
        }
    }
    LaneProgress {
        epoch: lane.epoch.clone(),
        is_caught_up,
        lag,
        sampling_delay,
    }
}

fn local_trace_state(
    context: &RequestContext,
    lanes: &[LaneReader],
    progress: &[LaneProgress],
    tenants: &[TenantId],
    id: TraceId,
) -> LiveTraceState {
    let (view, mut state) = (context.executor().view(), LiveTraceState::default());
    for ((lane, progress), tenant) in lanes
        .iter()
        .zip(progress)
        .flat_map(|lane| tenants.iter().map(move |it| (lane, it)))
    {
        let live = lane.live_store_for(context.kept_or_dropped().topic());
        state.is_oversized |= live.is_some_and(|live| live.is_trace_oversized(tenant, id));
        // A lane that is behind either makes the result partial, or a standby has its spans.
        let sampler = lane
            .sampler
            .as_ref()
            .filter(|_| progress.is_caught_up && view.sampling.tail_policies(tenant).is_some());
        state.has_buffered_spans |= sampler.is_some_and(|it| it.has_uncopied_spans(tenant, id));
    }
    state
}

/// Formats journals for a message, such as "journals `a.1.0`, `b.1.0`" or "partition 3, the sampler of partition 3".
fn describe_journals(logs: &[&JournalName]) -> String {
    let name = |log: &&JournalName| match log.partition_role() {
        None => format!("`{log}`"),
        Some(PartitionRole::Build) => format!("partition {}", log.slot),
        Some(PartitionRole::Sample) => format!("the sampler of partition {}", log.slot),
        Some(PartitionRole::Generate) => format!("the generator of partition {}", log.slot),
    };
    let names: Vec<String> = logs.iter().take(MAX_NAMED_JOURNALS).map(name).collect();
    let (what, names) = match logs {
        [first, ..] if first.partition_role().is_some() => ("", names.join(", ")),
        [_] => ("journal ", names.join(", ")),
        _ => ("journals ", names.join(", ")),
    };
    match logs.len().saturating_sub(MAX_NAMED_JOURNALS) {
        0 => format!("{what}{names}"),
        more => format!("{what}{names} and {more} more"),
    }
}
