//! The redaction job: removes selected traces from all stored data of a tenant, or applies attribute
//! rules to that data.

mod criteria;
mod rules;

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use takt_attribute_rules::Rewriter;
use takt_block::{BlockMeta, NativeMeta};
use takt_follower::ControlChannel;
use takt_lane::quarantine::QuarantineFile;
use takt_model::{BlockId, TenantId, TimeRange, TraceId, UnixNano};
use takt_query_log::Erasure;
use takt_store::{BlockDisposal, Catalogue, RowGroupSpans, TenantBlocks};
use takt_trace::{SpanColumns, reorder};
use takt_wire::takt::control::log::v1 as log;
use uuid::Uuid;

use self::criteria::Criteria;
use self::rules::RuleRedaction;
use super::admission::ErasureTurn;
use super::{CompactionWorker, JobError, ProgressCounter};
use crate::rewrite::RewriteError;
use crate::select::TraceSelector;
use crate::split_traces::SplitTraceBatches;
use crate::{SpanFilterFn, job_memory};

/// Maximum number of passes in which a redaction finds and rewrites blocks. Concurrent merges can make several necessary.
const MAX_ROUNDS: usize = 10;

/// Maximum number of new blocks that the control plane accepts in a job's result.
const MAX_REPORTED_BLOCKS: usize = 256;

/// The data that a redaction has removed from blocks.
#[derive(Clone, Copy)]
pub(super) struct Erased<'a> {
    /// The job's TraceQL query. Empty if it has none.
    pub(super) query: &'a str,
    /// The deleted traces. Empty for a job that applies rules.
    pub(super) traces: &'a BTreeSet<TraceId>,
    pub(super) rewriter: Option<&'a Arc<Rewriter>>,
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
        attempt: u32,
        progress: &ProgressCounter,
    ) -> Result<log::JobResult, JobError> {
        let criteria = Criteria::load(self.parts.catalogue.store(), tenant, job).await?;
        if let Some(result) = criteria.earlier_result() {
            return Ok(result.clone());
        }

        let checked = Box::pin(self.ensure_block_not_replaced(tenant, job, attempt)).await;
        // Run even if the block is gone: a job that an operator retries may still have to delete the replaced copy.
        let result = Box::pin(self.redact(tenant, job, &criteria, progress)).await;
        let mut result = checked.and(result)?;

        result.blocks.truncate(MAX_REPORTED_BLOCKS);
        criteria.replace_with_result(&result).await?;
        Ok(result)
    }

    /// Flushes recent spans to blocks, rewrites the blocks that contain the data to remove, and deletes
    /// the replaced blocks without a grace period. A dry run only counts the traces.
    async fn redact(
        &self,
        tenant: &TenantId,
        job: &log::RedactionJob,
        criteria: &Criteria<'_>,
        progress: &ProgressCounter,
    ) -> Result<log::JobResult, JobError> {
        let rewriter = criteria.rewriter(&self.parts.view)?;
        let selector = criteria.selector(time_window(job))?;
        let began = self.parts.clock.now();
        let stores = self.store_redactions(tenant, job);
        let mut copies = self.flush_recent_spans(tenant, job.dry_run).await?;
        // A job that is limited to one block does not cover other copies.
        if target_block(job).is_some() {
            copies.0.clear();
        }
        stores[0].ensure_tenant_exists().await?;

        let mut result = log::JobResult::default();
        let mut traces = criteria.trace_ids();
        if let Some(selector) = selector {
            for store in &stores {
                let search = store.search_traces(&selector, time_window(job), progress);
                traces.extend(Box::pin(search).await?);
            }
            result.traces = traces.len() as u64;
            // A query can match the readable parts of a trace but not the whole trace, so all blocks must be readable.
            for store in &stores {
                store.ensure_no_unreadable_blocks(&result, "found").await?;
            }
            copies.ensure_none()?;
            criteria.save_trace_ids(&traces).await?;
        }
        let traces = Arc::new(traces);

        let no_traces = BTreeSet::new();
        let mut erased = Erased {
            query: criteria.query(),
            traces: &no_traces,
            rewriter: rewriter.as_ref(),
        };
        if let Some(rewriter) = &rewriter {
            let selected = (!criteria.query().is_empty()).then(|| Arc::clone(&traces));
            let rules = RuleRedaction::new(job, rewriter, selected, began);
            result = Box::pin(rules.run(&stores, progress)).await?;
        } else {
            if criteria.query().is_empty() {
                result.traces = count_existing_traces(&stores, &traces).await?;
            }
            let deletion = delete_traces(&stores, job, &traces, began, progress, &mut result);
            Box::pin(deletion).await?;
            erased.traces = &traces;
        }

        if !job.dry_run {
            Box::pin(self.redact_other_objects(tenant, erased)).await?;
        }
        copies.ensure_none()?;
        Ok(result)
    }

    /// Removes the redacted data from the tenant's objects that are not blocks or indexes.
    async fn redact_other_objects(
        &self,
        tenant: &TenantId,
        erased: Erased<'_>,
    ) -> Result<(), JobError> {
        let rules = erased.rewriter.cloned();
        let erasure = Erasure::new(erased.query, erased.traces.clone(), rules);
        let deletes_traces = erased.rewriter.is_none();
        let names = Box::pin(
            self.parts
                .erase_volume_names(tenant, &erasure, deletes_traces),
        );
        names.await.map_err(JobError::Retryable)?;
        if let Some(incidents) = &self.parts.incidents {
            let erased = incidents.erase(tenant, &erasure).await;
            erased.map_err(JobError::Retryable)?;
        }
        if let Some(log) = &self.parts.query_log {
            Box::pin(log.erase(tenant, erasure)).await?;
        }
        Ok(())
    }
}

async fn count_existing_traces<S: ControlChannel>(
    stores: &[StoreRedaction<'_, S>],
    traces: &Arc<BTreeSet<TraceId>>,
) -> Result<u64, JobError> {
    let mut found = BTreeSet::new();
    for store in stores {
        found.extend(store.find_existing_traces(traces).await?);
    }
    Ok(found.len() as u64)
}

async fn delete_traces<S: ControlChannel>(
    stores: &[StoreRedaction<'_, S>],
    job: &log::RedactionJob,
    traces: &Arc<BTreeSet<TraceId>>,
    began: UnixNano,
    progress: &ProgressCounter,
    result: &mut log::JobResult,
) -> Result<(), JobError> {
    let mut ended = Ok(());
    // Redact dropped traces first. A process that restores a trace concurrently then checks that its dropped spans still exist.
    for store in stores.iter().rev() {
        ended = ended.and(if job.dry_run {
            store.ensure_no_unreadable_blocks(result, "found").await
        } else {
            store.remove_traces(traces, began, progress, result).await
        });
    }
    ended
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

    /// Whether `block`, to which the job is limited, is an active, expired or unreadable block, or a quarantine file.
    async fn has_block(&self, block: BlockId) -> Result<bool, JobError> {
        let listed = self.catalogue().refresh(self.tenant).await?;
        Ok(self.has_quarantined_files().await?
            || listed.metas.iter().any(|meta| meta.block == block)
            || listed.expired.contains_key(&block)
            || listed.unreadable.iter().any(|it| it.block == block))
    }

    async fn has_quarantined_files(&self) -> Result<bool, JobError> {
        let files = self.process_quarantined_files(|_, _| Ok(())).await?;
        Ok(!files.is_empty())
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
            && !self.has_quarantined_files().await?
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
        result: &mut log::JobResult,
    ) -> Result<(), JobError> {
        for _ in 0..MAX_ROUNDS {
            let holders = self.blocks_containing(traces).await?;
            if holders.is_empty() {
                self.remove_from_quarantine(traces).await?;
                return self.delete_remaining_copies(began, result).await;
            }
            let store = self.catalogue().store();
            store.ensure_modifiable(holders.iter().map(|it| &it.meta))?;
            progress.reset(holders.len());
            for holder in holders {
                let gone = Arc::clone(traces);
                let filter: SpanFilterFn = Arc::new(move |spans| without_traces(&spans, &gone));
                match self
                    .replace_block(holder.meta, holder.is_expired, filter, result)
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
        result: &mut log::JobResult,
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
            .rewrite_blocks(self.tenant, &metas, options, Some(filter), result)
            .await
    }

    /// Deletes replaced blocks and stale partitions. Fails if unreadable blocks, or unfinished uploads older than `began`, remain.
    async fn delete_remaining_copies(
        &self,
        began: UnixNano,
        result: &mut log::JobResult,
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
        result.objects_deleted += tidied.deleted;
        self.ensure_no_unreadable_blocks(result, "redacted").await?;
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
    async fn ensure_no_unreadable_blocks(
        &self,
        result: &log::JobResult,
        what: &str,
    ) -> Result<(), JobError> {
        let listed = self.catalogue().refresh(self.tenant).await?;
        let Some(first) = listed.unreadable.first() else {
            return Ok(());
        };
        Err(JobError::Permanent(format!(
            "{} traces were {what} in the readable blocks, but {} unreadable blocks may also contain them: repair or delete `{}/{}` and any \
             other unreadable blocks in the object store, then submit the request again ({})",
            result.traces,
            listed.unreadable.len(),
            self.tenant,
            first.block,
            first.reason,
        )))
    }

    /// Runs `work` on each of the tenant's quarantine files, which contain spans that could not be written to a block.
    async fn process_quarantined_files<T: Send + 'static>(
        &self,
        work: impl Fn(&QuarantineFile, SpanColumns) -> io::Result<T> + Send + 'static,
    ) -> Result<Vec<T>, JobError> {
        let set_aside = self.worker.parts.quarantine.clone();
        let (tenant, only) = (self.tenant.clone(), self.only);
        let work = move || {
            let mut all = set_aside.list_files(&tenant)?;
            all.retain(|spans| only.is_none_or(|only| only == spans.block));
            let done = all.iter().map(|spans| work(spans, spans.read()?));
            done.collect::<io::Result<_>>()
        };
        takt_kit::blocking(work).await.map_err(|error| {
            JobError::Retryable(format!(
                "cannot process quarantined spans, which may belong to the traces to remove: {error}"
            ))
        })
    }

    async fn remove_from_quarantine(
        &self,
        traces: &Arc<BTreeSet<TraceId>>,
    ) -> Result<(), JobError> {
        let gone = Arc::clone(traces);
        let take_out = move |spans: &QuarantineFile, columns: SpanColumns| {
            let left = without_traces(&columns, &gone);
            match left.len() < columns.len() {
                true => spans.replace(&left),
                false => Ok(()),
            }
        };
        self.process_quarantined_files(take_out).await.map(drop)
    }

    /// Returns the IDs of the traces that `selector` matches, evaluating split traces as a whole. Quarantines damaged blocks.
    async fn search_traces(
        &self,
        selector: &Arc<TraceSelector>,
        window: TimeRange,
        progress: &ProgressCounter,
    ) -> Result<BTreeSet<TraceId>, JobError> {
        let (parts, only) = (&self.worker.parts, self.only);
        let quarantined = self.process_quarantined_files(|_, spans| Ok(spans)).await?;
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

    /// Returns the IDs in `traces` that exist in the tenant's active blocks, expired blocks or quarantine files.
    async fn find_existing_traces(
        &self,
        traces: &Arc<BTreeSet<TraceId>>,
    ) -> Result<BTreeSet<TraceId>, JobError> {
        let requested = Arc::clone(traces);
        let find = move |_: &QuarantineFile, mut columns: SpanColumns| {
            columns.traces.id.retain(|trace| requested.contains(trace));
            Ok(columns.traces.id)
        };
        let set_aside = self.process_quarantined_files(find).await?;
        let mut present: BTreeSet<TraceId> = set_aside.into_iter().flatten().collect();
        let holders = self.blocks_containing(traces).await?;
        present.extend(holders.into_iter().flat_map(|it| it.traces));
        Ok(present)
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
        let error = Box::pin(worker.run_redaction(&fixture.tenant, &job, 1, &progress))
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
