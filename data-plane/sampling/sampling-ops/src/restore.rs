//! Restores dropped traces by writing their spans to a new block of kept traces.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_block::{BlockMeta, BlockSpec, EncodedBlock};
use takt_kit::{ApiError, ErrorCode, Tasks};
use takt_lane::sampler::SamplerHandle;
use takt_lane::{Lane, Lanes};
use takt_model::{BlockId, TenantId, TraceId};
use takt_query::scan::{RestoreReason, read_trace};
use takt_query::{Executor, QueryError, RequestContext};
use takt_recent::ReadUsage;
use takt_sampling::{DecisionTiming, SamplingDecision};
use takt_store::Catalogue;
use takt_store::generations::Generation;
use takt_trace::{Projection, SpanColumns, reorder};

use crate::single_tenant;

/// Interval at which dropped traces are restored after a late span has made a policy keep them. A tenant's traces of
/// one interval are written together.
const LATE_KEEP_INTERVAL: Duration = Duration::from_secs(5);
const TENANT_CONCURRENCY: usize = 4;
/// Restored spans are written as a block as soon as they take this many bytes of memory.
const BLOCK_BYTES: usize = 16 << 20;

/// The number of restored traces and spans.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RestoreCounts {
    pub traces: usize,
    pub spans: usize,
}

/// The trigger of a restore.
#[derive(Debug, Clone, Copy)]
pub(crate) enum RestoreCause {
    UserRequest,
    LateSpan(SamplingDecision),
    /// Two samplers each decided on a part of the trace, and the other part was kept.
    Split,
}

/// Restores dropped traces by writing their spans to new blocks of kept traces.
#[derive(Debug, Clone)]
pub struct DroppedTraceRestorer {
    /// The request context in which the background tasks for restores and repairs read spans.
    pub(crate) context: RequestContext,
    /// The list of the blocks of kept traces. Blocks with restored traces are added to it.
    pub(crate) catalogue: Catalogue,
    pub(crate) lanes: Lanes,
    pub(crate) repaired: Counter,
}

impl DroppedTraceRestorer {
    /// Creates a restorer. `catalogue` must be the one that `executor` reads, and `lanes` are the lanes of this
    /// process.
    #[must_use]
    pub fn new(
        executor: &Executor,
        catalogue: Catalogue,
        lanes: Lanes,
        registry: &mut Registry,
    ) -> Self {
        let repaired = Counter::default();
        registry.register(
            "takt_query_traces_mended",
            "Partly kept traces that Takt made complete by restoring the spans that sampling had dropped",
            repaired.clone(),
        );
        Self {
            context: RequestContext::new(executor),
            catalogue,
            lanes,
            repaired,
        }
    }

    /// Restores traces at a user's request. Spans that are already kept are skipped.
    ///
    /// # Errors
    /// Fails if the caller has a label policy, or the store returns an error. The error has status 503 if a failover
    /// or a redaction is in the way.
    pub async fn restore(
        &self,
        context: &RequestContext,
        tenants: &[TenantId],
        ids: &[TraceId],
    ) -> Result<RestoreCounts, QueryError> {
        let tenant = single_tenant(context, tenants)?;
        let _lock = self.lanes.trace_restore_lock(tenant).lock_owned().await;
        let traces = BTreeSet::from_iter(ids).into_iter();
        let traces = traces
            .map(|id| (*id, self.restore_cause(tenant, *id)))
            .collect();
        let restored = Box::pin(restore_traces(context, self, tenant, traces)).await?;
        for sampler in self.samplers() {
            ids.iter()
                .for_each(|id| sampler.keep_restored_trace(tenant, *id));
        }
        if restored.traces == 0 {
            context.executor().ensure_tenants_in_local_cell(tenants)?;
        }
        Ok(restored)
    }

    /// Runs the restores that samplers have queued, until `tasks` stop. A sampler queues one when a late span makes a
    /// policy keep a dropped trace, so that the trace's earlier spans are kept too.
    ///
    /// # Errors
    /// Never. The sampler remembers unfinished restores, and the next round retries them.
    pub async fn run_pending_restores(self, tasks: Tasks) -> Result<(), Infallible> {
        loop {
            let round = async {
                tokio::time::sleep(LATE_KEEP_INTERVAL).await;
                for sampler in self.samplers() {
                    let restore = |(tenant, traces)| self.restore_pending(&sampler, tenant, traces);
                    let tenants = futures::stream::iter(sampler.traces_awaiting_restore());
                    tenants
                        .for_each_concurrent(TENANT_CONCURRENCY, restore)
                        .await;
                }
            };
            tokio::select! {
                () = tasks.stopped() => return Ok(()),
                () = round => {}
            }
        }
    }

    async fn restore_pending(
        &self,
        sampler: &SamplerHandle,
        tenant: TenantId,
        traces: Vec<(TraceId, SamplingDecision)>,
    ) {
        // A redaction may hold the lock, and other tenants must not wait for it.
        let Ok(_lock) = self.lanes.trace_restore_lock(&tenant).try_lock_owned() else {
            return;
        };
        let wanted: Vec<_> = traces
            .iter()
            .map(|(id, decision)| (*id, RestoreCause::LateSpan(*decision)))
            .collect();
        // Nothing is written for a tenant whose deletion can no longer be undone.
        if self.context.executor().view().may_need_spans(&tenant)
            && let Err(error) = restore_traces(&self.context, self, &tenant, wanted).await
        {
            tracing::warn!(%tenant, %error, "cannot restore the earlier spans of traces that were kept because of a late span; retrying");
        } else {
            sampler.mark_restored(&tenant, &traces);
        }
    }

    /// Returns the cause to record when a user requests a restore. This is `UserRequest`, unless a late span has
    /// already made a policy keep the trace. In that case it is `LateSpan`, so that all spans get the same sampling
    /// weight.
    fn restore_cause(&self, tenant: &TenantId, id: TraceId) -> RestoreCause {
        let samplers = self.samplers().into_iter();
        let mut decisions = samplers.filter_map(|it| it.reader.trace_status(tenant, id).1);
        let revived =
            decisions.find(|it| it.timing == DecisionTiming::Restoring && !it.is_user_restore);
        revived.map_or(RestoreCause::UserRequest, RestoreCause::LateSpan)
    }

    fn samplers(&self) -> Vec<SamplerHandle> {
        let lanes = self.lanes.all();
        let samplers = lanes.iter().filter_map(|it| it.sampler_handle().cloned());
        samplers.collect()
    }
}

/// The state from before a restore has read its spans, by which it notices a redaction.
struct RestoreOrigin {
    generation: Generation,
    /// The blocks of dropped traces.
    blocks: BTreeSet<BlockId>,
    /// This process's lanes that have dropped spans in memory.
    lanes: Vec<Arc<Lane>>,
}

/// Restores traces. The caller must hold the tenant's [`Lanes::trace_restore_lock`].
pub(crate) async fn restore_traces(
    context: &RequestContext,
    restorer: &DroppedTraceRestorer,
    tenant: &TenantId,
    traces: Vec<(TraceId, RestoreCause)>,
) -> Result<RestoreCounts, QueryError> {
    // A redaction does not reach a standby's copies until it has finished. A standby may also drop
    // spans that the journal's owner keeps.
    let context = &context.clone().with_standbys(false);
    let running = context.begin_query(std::slice::from_ref(tenant));
    let mut lease = running.handle().new_memory_lease();
    let (mut restored, mut parts, mut bytes) = (RestoreCounts::default(), Vec::new(), 0);
    let catalogue = &restorer.catalogue;
    let mut lanes = restorer.lanes.all();
    lanes.retain(|lane| lane.sampler_handle().is_some());
    let origin = RestoreOrigin {
        generation: catalogue.store().read_generation(tenant).await?,
        blocks: list_dropped_blocks(context, tenant).await?,
        lanes,
    };

    for (id, cause) in traces {
        let Some(spans) = spans_to_restore(context, tenant, id, cause).await? else {
            continue;
        };
        restored.traces += 1;
        restored.spans += spans.len();
        bytes += spans.memory();
        lease.resize(2 * bytes)?;
        parts.push(spans);
        if bytes >= BLOCK_BYTES {
            let full = std::mem::take(&mut parts);
            Box::pin(write_block(context, catalogue, tenant, &origin, full)).await?;
            bytes = 0;
        }
    }
    if !parts.is_empty() {
        Box::pin(write_block(context, catalogue, tenant, &origin, parts)).await?;
    }
    Ok(restored)
}

async fn list_dropped_blocks(
    context: &RequestContext,
    tenant: &TenantId,
) -> Result<BTreeSet<BlockId>, QueryError> {
    let Some(dataset) = context.for_dropped_traces() else {
        return Ok(BTreeSet::new());
    };
    let listed = dataset.catalogue().refresh(tenant).await?;
    Ok(listed.metas.iter().map(|meta| meta.block).collect())
}

/// Returns the dropped spans of a trace that are not among the kept ones, marked with the reason for the restore.
async fn spans_to_restore(
    context: &RequestContext,
    tenant: &TenantId,
    id: TraceId,
    cause: RestoreCause,
) -> Result<Option<SpanColumns>, QueryError> {
    let Some(dataset) = context.for_dropped_traces() else {
        return Ok(None);
    };
    // Read the dropped spans first, because a span that goes to both datasets is written to the kept one first.
    let Some(dropped) = read_trace(&dataset, tenant, id, &Projection::All)
        .await?
        .require_complete()?
    else {
        return Ok(None);
    };
    // A kept span that this read misses would be stored and billed a second time.
    let kept = read_trace(context, tenant, id, &Projection::All).await?;
    let kept = kept.require_complete()?;

    let reason = match cause {
        RestoreCause::UserRequest => Some(RestoreReason::REQUESTED),
        RestoreCause::LateSpan(decision) => Some(RestoreReason::for_late_match(&decision)),
        RestoreCause::Split => kept
            .as_ref()
            .and_then(|kept| RestoreReason::for_split_trace(kept, &dropped)),
    };
    Ok(reason.and_then(|reason| reason.prepare_restored_spans(kept, dropped)))
}

/// Writes restored spans as a block, unless a redaction has changed them since `origin`.
async fn write_block(
    context: &RequestContext,
    catalogue: &Catalogue,
    tenant: &TenantId,
    origin: &RestoreOrigin,
    parts: Vec<SpanColumns>,
) -> Result<(), QueryError> {
    let bytes: u64 = parts.iter().flat_map(|part| &part.traces.bytes).sum();
    let ids: Vec<_> = parts
        .iter()
        .flat_map(|part| &part.traces.id)
        .copied()
        .collect();
    let block = takt_kit::ids::new_block_id(context.executor().clock());
    let spec = BlockSpec {
        format: context.executor().view().block_format(tenant),
        ..BlockSpec::new(block, tenant.clone())
    };
    let encoded =
        takt_kit::blocking(move || takt_block::write(&reorder::join(&parts), &spec)).await;
    let encoded = encoded.map_err(|error| QueryError::Internal(error.to_string()))?;

    // Announce the block before the check, so that a later redaction finds or voids it.
    let store = catalogue.store();
    store.begin_restore(tenant, block).await?;
    if let Err(error) = ensure_not_redacted(context, catalogue, tenant, origin, &ids).await {
        store.end_restore(tenant, block).await?;
        return Err(error);
    }
    put_announced_block(catalogue, &encoded).await?;

    catalogue.ensure_block_discoverable(tenant, block).await?;
    catalogue.add_block(encoded.meta);
    let executor = context.executor();
    if let Some(meter) = executor.meter().filter(|_| bytes > 0) {
        let usage = ReadUsage::RestoredBytes;
        meter.add(tenant, &executor.view(), executor.now(), usage, bytes);
    }
    Ok(())
}

/// Stores a block that the restore has announced. Fails if a redaction or a purge has withdrawn the announcement.
async fn put_announced_block(
    catalogue: &Catalogue,
    encoded: &EncodedBlock,
) -> Result<(), QueryError> {
    let (store, meta) = (catalogue.store(), &encoded.meta);
    match store.put_block(encoded).await {
        Err(takt_store::Error::BlockExists(_)) => return Err(changed_by_redaction()),
        stored => stored?,
    }

    if !store.end_restore(&meta.tenant, meta.block).await? {
        store.delete_block(&meta.tenant, meta.block).await?;
        return Err(changed_by_redaction());
    }
    Ok(())
}

async fn ensure_not_redacted(
    context: &RequestContext,
    catalogue: &Catalogue,
    tenant: &TenantId,
    origin: &RestoreOrigin,
    ids: &[TraceId],
) -> Result<(), QueryError> {
    // A process that was paused can still have the spans of a journal that another process has taken over.
    for lane in &origin.lanes {
        if lane.confirm_ownership().await.is_err() {
            let reason = "this process has lost a journal while the traces were being restored";
            return Err(interrupted(reason));
        }
    }
    if catalogue.store().read_generation(tenant).await? != origin.generation {
        return Err(changed_by_redaction());
    }

    // A redaction that is still running has not changed the generation.
    ensure_dropped_spans_unchanged(context, tenant, &origin.blocks, ids).await
}

fn changed_by_redaction() -> QueryError {
    interrupted("a redaction changed the traces while they were being restored")
}

/// Returns the error for a restore that can succeed if it is repeated.
fn interrupted(reason: &str) -> QueryError {
    let message = format!("{reason}; repeat the request");
    ApiError::new(ErrorCode::Unavailable, "RESTORE_INTERRUPTED", message).into()
}

async fn ensure_dropped_spans_unchanged(
    context: &RequestContext,
    tenant: &TenantId,
    sources: &BTreeSet<BlockId>,
    ids: &[TraceId],
) -> Result<(), QueryError> {
    let Some(dataset) = context.for_dropped_traces() else {
        return Ok(());
    };
    let stored = dataset.catalogue().refresh(tenant).await?;
    for id in ids {
        let lists = |meta: &BlockMeta| meta.takt.filter.is_some() && meta.may_contain(*id);
        if !stored.metas.iter().any(|meta| lists(meta))
            && read_trace(&dataset, tenant, *id, &Projection::All)
                .await?
                .spans
                .is_none()
        {
            let reason = format!("trace {id} was deleted while it was being restored");
            return Err(interrupted(&reason));
        }
    }

    // A redaction rewrites one block at a time. Only a merge of unchanged blocks is harmless.
    let is_plain_merge = |meta: &BlockMeta| {
        let replaces = &meta.takt.replaces;
        replaces.len() > 1 && replaces.iter().all(|block| sources.contains(block))
    };
    let is_redacted = |meta: &BlockMeta| {
        meta.compaction_level > 0
            && !sources.contains(&meta.block)
            && !is_plain_merge(meta)
            && ids.iter().any(|id| meta.may_contain(*id))
    };
    if stored.metas.iter().any(|meta| is_redacted(meta)) {
        return Err(changed_by_redaction());
    }
    Ok(())
}
