//! The redaction job: removes selected traces from all stored data of a tenant, or applies attribute
//! rules to that data.

mod criteria;
mod ledger;
mod quarantined;
mod rules;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use takt_attribute_rules::RewrittenSpans;
use takt_block::{BlockMeta, NativeMeta};
use takt_follower::ControlChannel;
use takt_lifecycle::Redaction;
use takt_model::{BlockId, TenantId, TimeRange, TraceId, UnixNano};
use takt_store::{BlockDisposal, Catalogue, RowGroupSpans, TenantBlocks};
use takt_trace::{SpanColumns, reorder};
use takt_wire::takt::control::log::v1 as log;
use uuid::Uuid;

use self::criteria::Criteria;
use self::ledger::Ledger;
use self::rules::RuleRedaction;
use super::admission::ErasureTurn;
use super::{CompactionWorker, JobError, ProgressCounter};
use crate::redaction_criteria::object_id;
use crate::rewrite::RewriteError;
use crate::select::TraceSelector;
use crate::split_traces::SplitTraceBatches;
use crate::{SpanFilterFn, job_memory};

/// Maximum number of passes in which a redaction finds and rewrites blocks. Concurrent merges can make several necessary.
const MAX_ROUNDS: usize = 10;

/// Minimum memory for counting trace IDs, which otherwise gets a quarter of `compaction.memory_bytes`.
const MIN_LEDGER_BYTES: usize = 1 << 20;

/// One attempt of a job.
#[derive(Debug, Clone, Copy)]
pub(super) struct Attempt<'a> {
    /// The job's ID.
    pub(super) job: &'a str,
    /// Counts from 1, and starts again if an operator retries the job.
    pub(super) number: u32,
}

/// A block that contains traces to redact.
struct BlockWithTraces {
    meta: Arc<BlockMeta>,
    is_expired: bool,
    traces: Vec<TraceId>,
}

/// The part of a redaction job that works on one store: that of kept traces, or that of dropped traces.
struct StoreRedaction<'a, S> {
    worker: CompactionWorker<S>,
    tenant: &'a TenantId,
    /// The block to which the job is limited, if any.
    only: Option<BlockId>,
}

impl<S: ControlChannel> CompactionWorker<S> {
    /// Returns one redaction for the store of kept traces, and one for the store of dropped traces. A trace can have parts in both.
    fn store_redactions<'a>(
        &self,
        tenant: &'a TenantId,
        job: &log::RedactionJob,
    ) -> Vec<StoreRedaction<'a, S>> {
        let workers = [self.clone()].into_iter().chain(self.for_dropped_traces());
        let redaction = |worker| StoreRedaction {
            worker,
            tenant,
            only: target_block(job),
        };
        workers.map(redaction).collect()
    }

    /// Fails if a redaction is limited to one block, and another operation has replaced that block.
    ///
    /// The control plane reserves the block for the job, so only an earlier merge or retention can have replaced it. After the first attempt,
    /// the block may be missing because the job itself has rewritten it.
    async fn ensure_block_not_replaced(
        &self,
        tenant: &TenantId,
        job: &log::RedactionJob,
        attempt: u32,
    ) -> Result<(), JobError> {
        let Some(block) = target_block(job) else {
            return Ok(());
        };
        let listed = self.parts.catalogue.refresh(tenant).await?;
        let is_expired = listed.expired.contains_key(&block);
        let is_replaced = listed.metas.iter().any(|meta| {
            let NativeMeta {
                replaces, origins, ..
            } = &meta.takt;
            replaces.contains(&block) && (replaces.len() > 1 || is_expired)
                || is_expired && origins.contains(&block)
        });
        let mut may_run = attempt > 1;
        for store in self.store_redactions(tenant, job) {
            may_run = may_run || store.has_block(block).await?;
        }
        if may_run && !is_replaced {
            return Ok(());
        }
        Err(JobError::Permanent(replaced_block_message(block)))
    }

    /// Runs one attempt of a redaction job.
    pub(super) async fn run_redaction(
        &self,
        tenant: &TenantId,
        job: &log::RedactionJob,
        attempt: Attempt<'_>,
        progress: &ProgressCounter,
    ) -> Result<log::JobResult, JobError> {
        let (store, id) = (self.parts.catalogue.store(), object_id(attempt.job, job));
        let criteria = Criteria::load(store, tenant, id, job).await?;
        let result = if let Some(result) = criteria.earlier_result() {
            result.clone()
        } else {
            let memory_bytes = (self.parts.settings.memory_bytes / 4).max(MIN_LEDGER_BYTES);
            let mut ledger = Ledger::open(store, tenant, id, memory_bytes).await?;
            let checked =
                Box::pin(self.ensure_block_not_replaced(tenant, job, attempt.number)).await;
            // Run even if the block is gone: a job that an operator retries may still have to delete the replaced copy.
            let redacted =
                Box::pin(self.redact(tenant, job, &criteria, &mut ledger, progress)).await;
            checked.and(redacted)?;

            let result = ledger.reported_result();
            criteria.replace_with_result(&result).await?;
            result
        };

        store.delete_ledger(tenant, id).await?;
        Ok(result)
    }

    /// Flushes recent spans to blocks, rewrites the blocks that contain the data to remove, and deletes
    /// the replaced blocks without a grace period. A dry run only counts the traces.
    async fn redact(
        &self,
        tenant: &TenantId,
        job: &log::RedactionJob,
        criteria: &Criteria<'_>,
        ledger: &mut Ledger,
        progress: &ProgressCounter,
    ) -> Result<(), JobError> {
        let rewriter = criteria.rewriter(&self.parts.view).await?;
        let selector = criteria.selector(time_window(job)).await?;
        let began = self.parts.clock.now();
        let stores = self.store_redactions(tenant, job);
        let mut copies = self.flush_recent_spans(tenant, job.dry_run).await?;
        // A job that is limited to one block does not cover other copies.
        if target_block(job).is_some() {
            copies.0.clear();
        }
        // An earlier attempt may have deleted the tenant's last trace.
        if ledger.is_new {
            stores[0].ensure_tenant_exists().await?;
        }

        let mut traces = criteria.trace_ids();
        if let Some(selector) = selector {
            for store in &stores {
                let search = store.search_traces(&selector, time_window(job), progress);
                traces.extend(Box::pin(search).await?);
            }
            // A query can match the readable parts of a trace but not the whole trace, so all blocks must be readable.
            let found = traces.len() as u64;
            for store in &stores {
                store.ensure_no_unreadable_blocks(found, "found").await?;
            }
            copies.ensure_none()?;
            criteria.save_trace_ids(&traces).await?;
        }
        let traces = Arc::new(traces);

        let mut deleted = BTreeSet::new();
        if let Some(rewriter) = &rewriter {
            let selected = (!criteria.query().is_empty()).then(|| Arc::clone(&traces));
            let rules = RuleRedaction::new(job, rewriter, selected, began, ledger);
            Box::pin(rules.run(&stores, progress)).await?;
        } else {
            let existing = match criteria.query().is_empty() {
                true => find_existing_traces(&stores, &traces).await?,
                false => traces.iter().copied().collect(),
            };
            ledger.record_traces(&existing).await?;
            ledger.count_traces().await?;
            Box::pin(delete_traces(
                &stores, job, &traces, began, progress, ledger,
            ))
            .await?;
            deleted = Arc::unwrap_or_clone(traces);
        }

        if !job.dry_run {
            let redaction = Redaction {
                query: criteria.query().to_owned(),
                rules: criteria.rules().map(str::to_owned),
                traces: deleted,
            };
            Box::pin(self.parts.holders.erase(tenant, redaction)).await?;
        }
        copies.ensure_none()
    }
}

/// Returns the IDs in `traces` that any of the stores has. An ID can occur several times.
async fn find_existing_traces<S: ControlChannel>(
    stores: &[StoreRedaction<'_, S>],
    traces: &BTreeSet<TraceId>,
) -> Result<Vec<TraceId>, JobError> {
    let mut found = Vec::new();
    for store in stores {
        for spans in store.read_all_quarantined().await? {
            found.extend(spans.traces.id.iter().filter(|id| traces.contains(id)));
        }
        for block in store.blocks_containing(traces).await? {
            found.extend(block.traces);
        }
    }
    Ok(found)
}

async fn delete_traces<S: ControlChannel>(
    stores: &[StoreRedaction<'_, S>],
    job: &log::RedactionJob,
    traces: &Arc<BTreeSet<TraceId>>,
    began: UnixNano,
    progress: &ProgressCounter,
    ledger: &mut Ledger,
) -> Result<(), JobError> {
    let mut ended = Ok(());
    // Redact dropped traces first. A process that restores a trace concurrently then checks that its dropped spans still exist.
    for store in stores.iter().rev() {
        ended = ended.and(if job.dry_run {
            let found = ledger.result.traces;
            store.ensure_no_unreadable_blocks(found, "found").await
        } else {
            store.remove_traces(traces, began, progress, ledger).await
        });
    }
    ended?;

    // The deletion also records the traces that have arrived meanwhile.
    Ok(ledger.count_traces().await?)
}

impl<S: ControlChannel> StoreRedaction<'_, S> {
    fn catalogue(&self) -> &Catalogue {
        &self.worker.parts.catalogue
    }

    /// Waits for the job's turn to read or rewrite `metas`.
    async fn take_turn(&self, metas: &[Arc<BlockMeta>]) -> ErasureTurn<'_> {
        let blocks = self.catalogue().tenant_entry(self.tenant).blocks();
        let memory = job_memory::for_blocks(metas, &blocks);
        let reservation = &self.worker.reservation;
        reservation.take_turn(self.tenant.as_str(), memory).await
    }

    /// Whether `block`, to which the job is limited, is an active, expired or unreadable block, or has quarantined spans.
    async fn has_block(&self, block: BlockId) -> Result<bool, JobError> {
        let listed = self.catalogue().refresh(self.tenant).await?;
        Ok(!self.list_quarantined().await?.is_empty()
            || listed.metas.iter().any(|meta| meta.block == block)
            || listed.expired.contains_key(&block)
            || listed.unreadable.iter().any(|it| it.block == block))
    }

    /// Keeps the restores that have read dropped traces before their redaction from adding a block to this store.
    async fn stop_restores(&self) -> Result<(), JobError> {
        if !self.worker.is_for_dropped_traces {
            let store = self.catalogue().store();
            store.void_unfinished_restores(self.tenant).await?;
        }
        Ok(())
    }

    /// Returns the tenant's blocks, including expired ones, because restoring such a block must not bring redacted traces back.
    async fn list_including_expired(&self) -> Result<TenantBlocks, JobError> {
        let (catalogue, tenant) = (self.catalogue(), self.tenant);
        let mut stored = Arc::unwrap_or_clone(catalogue.refresh(tenant).await?);
        let expired = catalogue.read_expired(tenant, &stored).await?;
        stored.metas.extend(expired.metas);
        Ok(stored)
    }

    /// Permanently deletes the tenant's expired blocks that are unreadable, because they may contain traces to redact.
    async fn purge_unreadable(&self) -> Result<(), JobError> {
        let (catalogue, tenant) = (self.catalogue(), self.tenant);
        let listed = catalogue.refresh(tenant).await?;
        let unreadable = catalogue.read_expired(tenant, &listed).await?.unreadable;
        let blocks = unreadable.iter().map(|it| it.block).collect();
        let purged = catalogue.purge_expired(tenant, blocks).await;
        Ok(purged.map_err(RewriteError::from)?)
    }

    /// Fails if the tenant is unknown and has no stored data, so that a mistyped name is not reported as "no traces found".
    async fn ensure_tenant_exists(&self) -> Result<(), JobError> {
        let tenant = self.tenant;
        let listed = self.catalogue().refresh(tenant).await?;
        let is_known = || self.worker.parts.view.load().tenants.contains_key(tenant);
        if listed.metas.is_empty()
            && listed.unreadable.is_empty()
            && listed.expired.is_empty()
            && !is_known()
            && self.list_quarantined().await?.is_empty()
        {
            return Err(JobError::Permanent(format!(
                "tenant `{tenant}` has no stored data"
            )));
        }
        Ok(())
    }

    async fn remove_traces(
        &self,
        traces: &Arc<BTreeSet<TraceId>>,
        began: UnixNano,
        progress: &ProgressCounter,
        ledger: &mut Ledger,
    ) -> Result<(), JobError> {
        self.stop_restores().await?;
        for _ in 0..MAX_ROUNDS {
            let holders = self.blocks_containing(traces).await?;
            if holders.is_empty() {
                Box::pin(self.remove_from_quarantine(traces, ledger)).await?;
                return self.delete_remaining_copies(began, ledger).await;
            }
            let store = self.catalogue().store();
            store.ensure_modifiable(holders.iter().map(|it| &it.meta))?;
            progress.reset(holders.len());
            for holder in holders {
                ledger.record_traces(&holder.traces).await?;
                let gone = Arc::clone(traces);
                let filter: SpanFilterFn = Arc::new(move |spans| without_traces(&spans, &gone));
                match self
                    .replace_block(holder.meta, holder.is_expired, filter, ledger)
                    .await
                {
                    Err(RewriteError::Gone(block)) if self.only == Some(block) => {
                        return Err(JobError::Permanent(replaced_block_message(block)));
                    }
                    // If another job has replaced the block, the next round finds the replacement.
                    Ok(()) | Err(RewriteError::Gone(_) | RewriteError::Unreadable(_)) => {
                        progress.increment();
                    }
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Err(JobError::Retryable(
            "cannot finish removing the traces, because other operations keep changing the tenant's blocks".to_owned(),
        ))
    }

    /// Replaces a block by the spans that `filter` returns. An expired block stays expired.
    async fn replace_block(
        &self,
        meta: Arc<BlockMeta>,
        is_expired: bool,
        filter: SpanFilterFn,
        ledger: &mut Ledger,
    ) -> Result<(), RewriteError> {
        let disposal = match is_expired {
            true => BlockDisposal::ReplaceExpired,
            false => BlockDisposal::Delete,
        };
        let options = self
            .worker
            .rewrite_options(self.tenant, meta.takt.expires, disposal);
        let metas = [meta];
        let _turn = self.take_turn(&metas).await;
        self.worker
            .rewrite_blocks(
                self.tenant,
                &metas,
                options,
                Some(filter),
                &mut ledger.result,
            )
            .await?;
        Ok(ledger.save_totals().await?)
    }

    /// Deletes replaced blocks and stale partitions. Fails if unreadable blocks, or unfinished uploads older than `began`, remain.
    async fn delete_remaining_copies(
        &self,
        began: UnixNano,
        ledger: &mut Ledger,
    ) -> Result<(), JobError> {
        self.purge_unreadable().await?;
        Box::pin(self.worker.unindex_removed_blocks(self.tenant)).await?;
        // During a turn, no other job of this worker has an unfinished block of the tenant.
        let _turn = self.take_turn(&[]).await;
        // Blocks that earlier merges replaced also contain the traces. Delete them now, even if queries still read them.
        let tidied = self
            .catalogue()
            .clean_up(self.tenant, Duration::ZERO)
            .await?;
        if tidied.deleted > 0 {
            ledger.result.objects_deleted += tidied.deleted;
            ledger.save_totals().await?;
        }
        self.ensure_no_unreadable_blocks(ledger.result.traces, "redacted")
            .await?;
        let mut unfinished = tidied.unfinished_partitions.iter();
        if let Some((partition, _)) = unfinished.find(|(_, begun)| *begun <= began) {
            return Err(JobError::Retryable(format!(
                "index partition `{partition}` is unfinished and may contain hashes of the traces to remove; the job must wait until the partition is complete, or until Takt deletes it after 15 minutes"
            )));
        }
        // An unfinished block that is older than the job may contain the traces. Its writer is still running, or has crashed.
        let mut unfinished = tidied.unfinished.iter();
        match unfinished.find(|(_, cut)| *cut <= began) {
            None => Ok(()),
            Some((block, _)) => Err(JobError::Retryable(format!(
                "block `{block}` is unfinished and may contain the traces to remove; the job must wait until the block is complete, or until Takt deletes the block after 15 minutes without writes"
            ))),
        }
    }

    /// Fails if the tenant has unreadable blocks. They may contain the traces, so the redaction must not report success.
    async fn ensure_no_unreadable_blocks(&self, traces: u64, what: &str) -> Result<(), JobError> {
        let listed = self.catalogue().refresh(self.tenant).await?;
        let Some(first) = listed.unreadable.first() else {
            return Ok(());
        };
        Err(JobError::Permanent(format!(
            "{traces} traces were {what} in the readable blocks, but {} unreadable blocks may also contain them: repair or delete `{}/{}` and any \
             other unreadable blocks in the object store, then submit the request again ({})",
            listed.unreadable.len(),
            self.tenant,
            first.block,
            first.reason,
        )))
    }

    async fn remove_from_quarantine(
        &self,
        traces: &Arc<BTreeSet<TraceId>>,
        ledger: &Ledger,
    ) -> Result<(), JobError> {
        let gone = Arc::clone(traces);
        let remove = move |spans: SpanColumns| {
            let ids = spans.traces.id.iter().copied();
            Ok(RewrittenSpans {
                changed_traces: ids.filter(|id| gone.contains(id)).collect(),
                spans: without_traces(&spans, &gone),
            })
        };
        self.rewrite_quarantined(remove, false, ledger).await
    }

    /// Returns the IDs of the traces that `selector` matches, evaluating split traces as a whole. Quarantines damaged blocks.
    async fn search_traces(
        &self,
        selector: &Arc<TraceSelector>,
        window: TimeRange,
        progress: &ProgressCounter,
    ) -> Result<BTreeSet<TraceId>, JobError> {
        let (parts, only) = (&self.worker.parts, self.only);
        let quarantined = self.read_all_quarantined().await?;
        loop {
            let stored = self.list_including_expired().await?;
            let mut targets = stored.metas.clone();
            targets
                .retain(|meta| meta.overlaps(window) && only.is_none_or(|only| only == meta.block));
            let loose = Arc::new(reorder::dedup_spans(reorder::join(&quarantined)));
            progress.reset(targets.len());
            let job = parts.tenant_compactor(self.tenant);
            let batches = SplitTraceBatches::new(job, &stored, &targets, loose);
            match Box::pin(self.search_blocks(&targets, batches, selector, progress)).await {
                Ok(traces) => return Ok(traces),
                Err(error) => parts.remove_damaged_object(self.tenant, error).await?,
            }
        }
    }

    async fn search_blocks(
        &self,
        targets: &[Arc<BlockMeta>],
        mut batches: SplitTraceBatches<'_>,
        selector: &Arc<TraceSelector>,
        progress: &ProgressCounter,
    ) -> Result<BTreeSet<TraceId>, takt_store::Error> {
        let store = self.catalogue().store().uncached();
        let turn = self.take_turn(&targets[..targets.len().min(1)]).await;
        let splits = batches.for_target(0).await?;
        let mut traces = splits.evaluate_loose(selector).await?;
        drop(turn);

        for (at, meta) in targets.iter().enumerate() {
            let _turn = self.take_turn(std::slice::from_ref(meta)).await;
            let splits = batches.for_target(at).await?;
            let matches = Arc::new(splits.evaluate(meta, selector).await?);
            let mut groups = store.stream_row_groups(meta).await?;
            while let Some(RowGroupSpans { spans, .. }) = groups.next().await? {
                let matches = Arc::clone(&matches);
                traces.extend(takt_kit::blocking(move || matches.among(&spans)).await);
            }
            progress.increment();
        }
        Ok(traces)
    }

    /// Returns the active and expired blocks that contain at least one of `traces`, without false positives. Quarantines damaged
    /// blocks.
    async fn blocks_containing(
        &self,
        traces: &BTreeSet<TraceId>,
    ) -> Result<Vec<BlockWithTraces>, JobError> {
        'listing: loop {
            let stored = self.list_including_expired().await?;
            let mut holders = Vec::new();
            for meta in &stored.metas {
                if self.only.is_some_and(|only| only != meta.block) {
                    continue;
                }
                match self.traces_in_block(meta, traces).await {
                    Ok(found) if found.is_empty() => {}
                    Ok(found) => holders.push(BlockWithTraces {
                        meta: Arc::clone(meta),
                        is_expired: stored.expired.contains_key(&meta.block),
                        traces: found,
                    }),
                    // If the block was replaced and deleted, only a new listing has its replacement.
                    Err(error) => {
                        Box::pin(self.worker.parts.remove_damaged_object(self.tenant, error))
                            .await?;
                        continue 'listing;
                    }
                }
            }
            return Ok(holders);
        }
    }

    /// Returns the IDs in `traces` that the block contains. Reads the block's own index, and does not rely on partitions.
    async fn traces_in_block(
        &self,
        meta: &Arc<BlockMeta>,
        traces: &BTreeSet<TraceId>,
    ) -> Result<Vec<TraceId>, takt_store::Error> {
        let (store, mut held) = (self.catalogue().store(), Vec::new());
        if !traces.iter().any(|trace| meta.may_contain(*trace)) {
            return Ok(held);
        }
        for stripe in &*store.read_stripes(meta).await? {
            let stripe = store.load_meta_with_filter(stripe).await?;
            if traces.iter().any(|trace| stripe.may_contain(*trace)) {
                let opened = store.open_cached(&stripe).await?;
                held.extend(traces.iter().filter(|it| opened.find(**it).is_some()));
            }
        }
        Ok(held)
    }
}

/// Returns the block to which a redaction is limited, or `None` if it applies to all blocks.
fn target_block(job: &log::RedactionJob) -> Option<BlockId> {
    let block = Uuid::from_slice(&job.block).unwrap_or_default();
    (!block.is_nil()).then_some(BlockId(block))
}

/// Returns the time range that the traces of a redaction must overlap.
fn time_window(job: &log::RedactionJob) -> TimeRange {
    match (job.start, job.end) {
        (0, 0) => TimeRange::ALL,
        (start, end) => TimeRange {
            start: UnixNano(start),
            end: UnixNano(end),
        },
    }
}

fn replaced_block_message(block: BlockId) -> String {
    format!(
        "block `{block}` was replaced or deleted, so other blocks may contain its traces; submit the redaction again for all blocks"
    )
}

fn without_traces(columns: &SpanColumns, traces: &BTreeSet<TraceId>) -> SpanColumns {
    let ids = (0..).zip(&columns.traces.id);
    let kept = ids.filter(|(_, id)| !traces.contains(id));
    let kept: Vec<u32> = kept.map(|(trace, _)| trace).collect();
    reorder::select_traces(columns, &kept)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RewriteOptions;
    use crate::fixture::{Fixture, control};

    pub(super) const FIRST_ATTEMPT: Attempt<'static> = Attempt {
        job: "job",
        number: 1,
    };

    /// Runs a job that fails because of a damaged block, deletes that block, and returns the result of a retry.
    pub(super) async fn result_of_retry(
        fixture: &Fixture,
        job: &log::RedactionJob,
    ) -> log::JobResult {
        let (store, tenant) = (fixture.parts.catalogue.store(), &fixture.tenant);
        let worker = CompactionWorker::new(fixture.parts.clone(), control());
        let progress = ProgressCounter::default();
        let run = || Box::pin(worker.run_redaction(tenant, job, FIRST_ATTEMPT, &progress));

        fixture.add_damaged_block(Duration::ZERO).await;
        run().await.unwrap_err();
        let blocks = fixture.blocks().await;
        assert!(blocks.metas.iter().all(|it| it.block != fixture.block));

        let damaged = blocks.unreadable[0].block;
        let catalogue = &fixture.parts.catalogue;
        store.delete_block(tenant, damaged).await.unwrap();
        Box::pin(catalogue.reactivate_repaired_blocks(tenant))
            .await
            .unwrap();
        let result = run().await.unwrap();

        let parts = store.list_ledger_parts(tenant, object_id("job", job)).await;
        assert_eq!(parts.unwrap().len(), 0);
        result
    }

    #[tokio::test]
    async fn a_retry_counts_the_traces_that_an_earlier_attempt_has_deleted() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let job = log::RedactionJob {
            trace_ids: vec![vec![1; 16], vec![2; 16]],
            ..log::RedactionJob::default()
        };

        let result = Box::pin(result_of_retry(&fixture, &job)).await;

        assert_eq!((result.traces, result.objects_deleted), (1, 1));
        assert!(result.bytes_read > 0);
    }

    #[tokio::test]
    async fn a_query_redacts_nothing_while_a_block_is_damaged() {
        let fixture = Fixture::new(Duration::ZERO).await;
        fixture.add_damaged_block(Duration::ZERO).await;
        let job = log::RedactionJob {
            query: r#"!{ name = "in the damaged block" }"#.to_owned(),
            ..log::RedactionJob::default()
        };
        let worker = CompactionWorker::new(fixture.parts.clone(), control());
        let progress = ProgressCounter::default();
        let error = Box::pin(worker.run_redaction(&fixture.tenant, &job, FIRST_ATTEMPT, &progress))
            .await
            .unwrap_err();
        assert!(matches!(error, JobError::Permanent(it) if it.starts_with("1 traces were found")));
        assert_eq!(fixture.blocks().await.metas[0].block, fixture.block);
    }

    #[tokio::test]
    async fn a_redaction_of_a_replaced_block_fails_unless_it_may_have_replaced_the_block_itself() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let job = log::RedactionJob {
            block: fixture.block.0.as_bytes().to_vec(),
            ..log::RedactionJob::default()
        };
        let worker = CompactionWorker::new(fixture.parts.clone(), control());
        let check =
            |attempt| Box::pin(worker.ensure_block_not_replaced(&fixture.tenant, &job, attempt));
        check(1).await.unwrap();

        let (blocks, compactor) = (
            fixture.blocks().await,
            fixture.parts.tenant_compactor(&fixture.tenant),
        );
        let rewrite = compactor.rewrite_striped(&blocks.metas, RewriteOptions::default(), None);
        Box::pin(rewrite).await.unwrap();
        assert!(matches!(check(1).await, Err(JobError::Permanent(_))));
        check(2).await.unwrap();
    }
}
