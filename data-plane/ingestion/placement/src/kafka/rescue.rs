//! Stores the spans that only exist in memory because Kafka has lost their records, and reports the loss (ADR 80).
//!
//! Spans that a live store has read, but no block builder has, are stored without being billed.
//! Spans that waited for a sampling decision in a lost arrivals topic cannot be rescued.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use takt_block::{BlockSpec, EncodedBlock, write};
use takt_journal::bucket::JournalName;
use takt_journal::{CheckpointState, OpenError, OpenedLog, Topic};
use takt_kafka::PartitionCheckpoints;
use takt_kit::Tasks;
use takt_lifecycle::Generation;
use takt_live::{LiveStore, Segment};
use takt_model::{TenantId, TimeRange};
use takt_peers::SpanLoss;
use tokio::time::sleep;

use super::{DRAIN_TIMEOUT, KafkaCluster};
use crate::LaneError;
use crate::lifecycle::{JournalWithTasks, LaneTasks, RETRY};

const STORED_CHECK: Duration = Duration::from_millis(50);

/// Stops adding spans to the live store of a lane.
pub(super) async fn stop_consumer(tasks: &LaneTasks) {
    tasks.stages.live.stop();
    tasks.stages.live.drain(DRAIN_TIMEOUT).await;
}

/// Waits while the block builder writes the spans in `live` to blocks, and then saves the position in the partition.
/// Call `stop_consumer` first.
async fn flush_builder(live: &LiveStore) {
    let sealing = live.clone();
    takt_kit::blocking(move || sealing.tenants().iter().for_each(|it| sealing.seal_all(it))).await;
    while live
        .tenants()
        .iter()
        .any(|it| live.oldest_sealed_segment(it).is_some())
    {
        sleep(STORED_CHECK).await;
    }
    if let Some(meter) = live.meter() {
        meter.save_or_warn().await;
    }
    if let Err(error) = live.log().truncate(live.low_watermark()).await {
        tracing::warn!(%error, "cannot save the block builder's position in the Kafka partition; Takt may later report records as lost although they are stored in blocks");
    }
}

impl KafkaCluster {
    /// Opens a Kafka partition as a log, and saves a loss report if Kafka has lost records. Stops the task group
    /// `source` if Kafka loses records later.
    pub(super) async fn open_partition(
        &self,
        name: &JournalName,
        topic: Topic,
        checkpoints: PartitionCheckpoints,
        source: &Tasks,
    ) -> Result<OpenedLog, LaneError> {
        let (at, report) = ((topic, name.slot), Box::pin(self.report_data_loss(name)));
        self.broker()
            .open(at, checkpoints, report, true, source)
            .await
    }

    /// Saves a report that Kafka has lost records of a partition. If `unstored` is a live store, also makes its block
    /// builder write its spans to blocks. Gives up if another process takes over, or if a shutdown takes too long.
    pub(super) async fn handle_data_loss(
        &self,
        life: &JournalWithTasks,
        unstored: Option<LiveStore>,
    ) {
        let flush = async {
            if let Some(live) = unstored {
                stop_consumer(&life.tasks).await;
                flush_builder(&live).await;
            }
        };
        let report = self.report_loss_with_retries(life.journal.name());
        let shutdown = async {
            self.tasks.stopped().await;
            sleep(DRAIN_TIMEOUT).await;
        };
        tokio::select! {
            ((), ()) = futures::future::join(flush, report) => {}
            () = life.journal.wait_until_fenced() => {}
            () = shutdown => {}
        }
    }

    pub(super) async fn report_data_loss(&self, log: &JournalName) -> Result<(), OpenError> {
        let loss = SpanLoss {
            log: log.clone(),
            detected: self.deps.lane.clock.now(),
        };
        self.data_loss_reports().report(&loss).await
    }

    /// Saves a report that Kafka has lost records. Retries until that succeeds or the process stops, because reopening
    /// the partition might not detect the loss again.
    pub(super) async fn report_loss_with_retries(&self, log: &JournalName) {
        self.retry("report that Kafka has lost records", || {
            self.report_data_loss(log)
        })
        .await;
    }

    /// Writes the spans of a live store to blocks without a block builder. Call `stop_consumer` first.
    ///
    /// A live store in another zone, or the block builder, may store the same spans. Queries return each span once, and
    /// compaction removes the duplicates.
    ///
    /// `generations` are those at the live store's start, and `checkpoints` are the block builder's, if they are known.
    pub(super) async fn store_live_spans(
        &self,
        live: &LiveStore,
        generations: &BTreeMap<TenantId, Generation>,
        checkpoints: Option<&CheckpointState>,
    ) {
        for tenant in live.tenants() {
            let at_start = generations.get(&tenant).copied().unwrap_or_default();
            let may_be_redacted = self.may_be_redacted_since(&tenant, at_start).await;
            let (live, of) = (live.clone(), tenant.clone());
            let segments = match (may_be_redacted, checkpoints.cloned()) {
                (false, _) => takt_kit::blocking(move || live.segments(&of)).await,
                // A redaction has stored all earlier spans, so the spans that are in no block are newer.
                (true, Some(stored)) => {
                    tracing::warn!(%tenant, "Kafka has lost spans, and the copy in memory may predate a redaction; storing only the traces that began after the last block");
                    takt_kit::blocking(move || live.unstored_segments(&of, &stored)).await
                }
                (true, None) => {
                    tracing::error!(%tenant, "Kafka has lost spans, and the copy in memory may predate a redaction; these spans are not stored");
                    continue;
                }
            };

            for segment in segments {
                let spans = segment.columns().len();
                match self.encode_block(&tenant, segment).await {
                    Ok(block) => self.store_block(block, spans).await,
                    Err(error) => {
                        tracing::error!(%tenant, spans, %error, "Kafka has lost spans, and the copy in memory cannot be encoded as a block; these spans are not stored");
                    }
                }
            }
        }
    }

    async fn may_be_redacted_since(&self, tenant: &TenantId, generation: Generation) -> bool {
        loop {
            match self.deps.lane.kept.store().read_generation(tenant).await {
                Ok(current) => return current != generation,
                Err(_) if self.tasks.is_stopped() => return true,
                Err(error) => tracing::warn!(%error, "cannot check for redactions; retrying"),
            }
            sleep(RETRY).await;
        }
    }

    async fn encode_block(
        &self,
        tenant: &TenantId,
        segment: Segment,
    ) -> Result<EncodedBlock, takt_block::Error> {
        let clock = &self.deps.lane.clock;
        let (start, end) = (clock.now(), clock.now());
        let spec = BlockSpec {
            format: self.view().block_format(tenant),
            arrived: Some(TimeRange { start, end }),
            ..BlockSpec::new(takt_kit::ids::new_block_id(&**clock), tenant.clone())
        };
        takt_kit::blocking(move || write(segment.columns(), &spec)).await
    }

    async fn store_block(&self, block: EncodedBlock, spans: usize) {
        let catalogue = &self.deps.lane.kept;
        let put = || async {
            catalogue.store().put_block(&block).await?;
            catalogue
                .ensure_block_discoverable(&block.meta.tenant, block.meta.block)
                .await
        };
        if self
            .retry("store the in-memory copy of spans that Kafka has lost", put)
            .await
        {
            let meta = block.meta;
            tracing::warn!(tenant = %meta.tenant, block = %meta.block, spans, "Kafka has lost records, so the live store wrote its in-memory copy of their spans to a block");
            self.deps.metrics.rescued.inc_by(spans as u64);
            catalogue.add_block(meta);
        }
    }

    /// Repeats an operation until it succeeds. Returns false if it fails while the process is stopping.
    async fn retry<E: Display, F: Future<Output = Result<(), E>>>(
        &self,
        action: &str,
        attempt: impl Fn() -> F,
    ) -> bool {
        loop {
            match attempt().await {
                Ok(()) => return true,
                Err(error) if self.tasks.is_stopped() => {
                    tracing::error!(%error, "cannot {action}; giving up, because the process is stopping");
                    return false;
                }
                Err(error) => tracing::warn!(%error, "cannot {action}; retrying"),
            }
            sleep(RETRY).await;
        }
    }
}
