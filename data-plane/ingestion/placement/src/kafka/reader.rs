//! The job of a live store: it reads a partition, and discards the spans that the block builder's checkpoints show as
//! stored.

use std::collections::BTreeMap;
use std::time::Duration;

use takt_journal::bucket::{CheckpointFollower, MissedCheckpoints, PartitionRole};
use takt_journal::{Checkpoint, CheckpointState, Topic};
use takt_kafka::{OffsetGenerations, PartitionCheckpoints};
use takt_kit::Tasks;
use takt_lane::{DiscardStoredSpansRequest, Lane};
use takt_lifecycle::Generation;
use takt_live::LiveStore;
use takt_model::{TenantId, UnixNano};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::rescue::stop_consumer;
use super::{KafkaCluster, PartitionJobKind, random_epoch};
use crate::LaneError;
use crate::faults::PlacementFault;
use crate::lifecycle::LaneTasks;

/// How often a live store polls the block builder's checkpoints.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// A live store that only reads a partition multiplies its segment size limits by this factor. Normally the partition's
/// block builder stores the spans, and the live store frees them, before a segment gets that large.
const MAX_SEGMENT_BLOCKS: usize = 4;
/// How long a live store waits for the block builder to store spans that Kafka has lost. After this time, the live
/// store writes its in-memory copy of the spans to blocks.
const RESCUE_AFTER: Duration = Duration::from_secs(15);
/// How long a live store waits for the tenants' generations, which count their finished redactions.
const GENERATIONS_TIMEOUT: Duration = Duration::from_secs(2);

/// Signals that a partition has to be reopened.
struct ReopenPartitionRequest {
    /// Whether the live store must first write its spans to blocks, because Kafka has lost some of their records and
    /// the block builder has skipped those.
    needs_rescue: bool,
    /// The block builder's checkpoints, up to any loss.
    checkpoints: CheckpointState,
    /// A redaction's request to discard stored spans. The redaction waits until this field is dropped.
    _purge: Option<DiscardStoredSpansRequest>,
}

impl KafkaCluster {
    pub(super) async fn run_reader(&self, partition: u32, stop: &Tasks) -> Result<(), LaneError> {
        let name = self
            .deps
            .partitions
            .journal_name(PartitionRole::Build, partition);
        let tasks = LaneTasks::default();
        let source = tasks.journal.child();
        // Read this time first. The checkpoints then include the spans of all redactions up to it.
        let redacted_at = self.view().redacted_at;
        let open = async {
            let generations = self.read_generations().await.unwrap_or_default();
            let checkpoints = self.deps.checkpoints.follow_checkpoints(&name).await?;
            let opened = PartitionCheckpoints::Followed(
                name.log_id(Topic::SPANS),
                checkpoints.state().clone(),
            );
            let spans = self.open_partition(&name, Topic::SPANS, opened, &source);
            Ok::<_, LaneError>((spans.await?, checkpoints, generations))
        };
        let (spans, checkpoints, generations) = tokio::select! {
            () = stop.stopped() => return Ok(()),
            opened = open => opened?,
        };
        let mut settings = self.settings.lane.kept.live;
        settings.max_segment_spans = settings
            .max_segment_spans
            .saturating_mul(MAX_SEGMENT_BLOCKS);
        settings.max_segment_bytes = settings
            .max_segment_bytes
            .saturating_mul(MAX_SEGMENT_BLOCKS);
        let cx = tasks.lane_context(&self.deps.lane, random_epoch(&name));
        let (lane, mut purges) = Lane::start_read_only(spans, settings, &cx);
        let live = lane.live.clone();
        self.expose_lane_to_queries(PartitionJobKind::Read.job_for_partition(partition), lane);
        let failed = async {
            tasks.wait_for_failure().await;
            // The consumer fails when records are lost, and the spans that it has read must stay.
            if source.is_stopped() {
                std::future::pending::<()>().await;
            }
        };
        let result = tokio::select! {
            () = self.linger_after_stop(stop) => Ok(None),
            () = failed => Err(LaneError::Failed),
            reopen = self.apply_builder_checkpoints(checkpoints, &live, &mut purges, &source, redacted_at, generations.clone()) => reopen.map(Some).map_err(LaneError::from),
        };
        let is_lost = source.is_stopped();
        if is_lost || matches!(&result, Ok(Some(reopen)) if reopen.needs_rescue) {
            stop_consumer(&tasks).await;
            let reopen = result.as_ref().ok().and_then(Option::as_ref);
            let checkpoints = reopen.map(|it| &it.checkpoints);
            self.store_live_spans(&live, &generations, checkpoints)
                .await;
        }
        if is_lost {
            self.report_loss_with_retries(&name).await;
        }
        result.map(drop)
    }

    /// Frees the spans in `live` that the block builder's checkpoints show as stored. Returns when the partition has to
    /// be reopened: after Kafka has lost records, or when a redaction's request from `purges` cannot be met otherwise.
    ///
    /// A redaction that finishes after `redacted_at` also counts as a request, because a redaction does not wait for a
    /// live store that the control plane has marked as lost. Its tenant's generation is then not in `generations`.
    async fn apply_builder_checkpoints(
        &self,
        mut checkpoints: CheckpointFollower,
        live: &LiveStore,
        purges: &mut mpsc::Receiver<DiscardStoredSpansRequest>,
        source: &Tasks,
        mut redacted_at: UnixNano,
        mut generations: BTreeMap<TenantId, Generation>,
    ) -> Result<ReopenPartitionRequest, MissedCheckpoints> {
        // The checkpoint state before any loss. After a loss, the builder's low watermark also skips records that are
        // in no block.
        let mut cuts = checkpoints.state().clone();
        let (at_start, mut lost_at) = (OffsetGenerations::from_checkpoints(&cuts), None);
        // Whether the live store has, or may still read, spans that are in blocks.
        let mut may_have_stored_spans = false;
        loop {
            let purge = timeout(POLL_EVERY, purges.recv()).await.ok().flatten();
            let previous = std::mem::replace(&mut redacted_at, self.view().redacted_at);
            let redacted = match &purge {
                None if redacted_at == previous => Some(Vec::new()),
                Some(request) if redacted_at == previous => {
                    request.tenant.clone().map(|it| vec![it])
                }
                None => self.newly_redacted_tenants(&mut generations).await,
                Some(_) => None,
            };
            let mut after_loss = None;
            while let Some(notes) = checkpoints.read_next_checkpoints().await? {
                after_loss = Some(OffsetGenerations::from_checkpoints(checkpoints.state()))
                    .filter(|it| *it != at_start);
                if after_loss.is_some() {
                    break;
                }
                for checkpoint in notes {
                    cuts.apply(&checkpoint);
                    may_have_stored_spans |= matches!(
                        checkpoint,
                        Checkpoint::Stored(..) | Checkpoint::Mark(_) | Checkpoint::All(_)
                    );
                    match checkpoint {
                        Checkpoint::Stored(tenant, block) => self
                            .deps
                            .lane
                            .kept
                            .record_recently_stored_block(tenant, block),
                        Checkpoint::Begun(tenant, cut)
                            if PlacementFault::DiscardEarly.is_enabled() =>
                        {
                            cuts.apply(&Checkpoint::Stored(tenant, cut.block));
                            may_have_stored_spans = true;
                        }
                        _ => {}
                    }
                }
            }
            if may_have_stored_spans {
                let (live, cuts) = (live.clone(), cuts.clone());
                may_have_stored_spans = live.consumed_offset() < cuts.end_offset();
                takt_kit::blocking(move || live.release_spans_in_blocks(&cuts)).await;
            }
            let in_memory = live.low_watermark()..live.consumed_offset();
            let has_waited = source.is_stopped()
                && (purge.is_some()
                    || in_memory.is_empty()
                    || lost_at.get_or_insert_with(Instant::now).elapsed() >= RESCUE_AFTER);
            // A trace that received more spans stays in memory as a whole, but a redaction must not leave its stored
            // spans here.
            let must_purge = has_stored_spans(live, redacted, &cuts).await;
            if after_loss.is_some() || has_waited || must_purge {
                return Ok(ReopenPartitionRequest {
                    needs_rescue: after_loss.is_some_and(|now| !now.is_range_retained(&in_memory)),
                    checkpoints: cuts,
                    _purge: purge,
                });
            }
        }
    }

    async fn read_generations(&self) -> Option<BTreeMap<TenantId, Generation>> {
        let listing = Box::pin(self.deps.lane.kept.store().list_generations());
        timeout(GENERATIONS_TIMEOUT, listing).await.ok()?.ok()
    }

    /// Updates `known` after a redaction, and returns the tenants whose generation has changed. Returns `None` if the
    /// store does not tell which tenant was redacted.
    async fn newly_redacted_tenants(
        &self,
        known: &mut BTreeMap<TenantId, Generation>,
    ) -> Option<Vec<TenantId>> {
        let previous = std::mem::replace(known, self.read_generations().await?);
        let changed = known
            .iter()
            .filter(|(it, now)| previous.get(*it) != Some(*now));
        let changed: Vec<TenantId> = changed.map(|(tenant, _)| tenant.clone()).collect();
        // A worker of release 0.3.0 does not change the generation.
        (!changed.is_empty()).then_some(changed)
    }
}

/// Returns whether `live` has, or may still read, spans of `tenants` that are in blocks. `None` stands for all tenants.
async fn has_stored_spans(
    live: &LiveStore,
    tenants: Option<Vec<TenantId>>,
    checkpoints: &CheckpointState,
) -> bool {
    if tenants.as_ref().is_some_and(Vec::is_empty) {
        return false;
    }
    let (live, checkpoints) = (live.clone(), checkpoints.clone());
    takt_kit::blocking(move || {
        let tenants = tenants.unwrap_or_else(|| {
            let stored = checkpoints.stored_ranges().into_keys();
            stored.chain(live.tenants()).collect()
        });
        live.consumed_offset() < checkpoints.low_watermark()
            || tenants
                .iter()
                .any(|it| live.has_stored_spans(it, &checkpoints))
    })
    .await
}
