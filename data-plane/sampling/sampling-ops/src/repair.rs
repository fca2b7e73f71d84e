//! Repairs partly kept traces (ADR 62).
//!
//! If the owner of a trace changes while its spans arrive, two samplers each decide on a part. If one part is kept, the
//! dropped part is restored. The scan compares the trace filters of blocks, and reads no spans.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use takt_block::{BlockMeta, StripeKey};
use takt_kit::Tasks;
use takt_model::{BlockId, TenantId, UnixNano};
use takt_peers::LocalOrPeer;
use takt_query::scan::{is_recent, list_stripes, load_trace_filters, partly_kept_stripe_traces};
use takt_query::{QueryError, RequestContext};
use tokio::time::Instant;

use crate::restore::{DroppedTraceRestorer, RestoreCause, restore_traces};

const TENANT_CONCURRENCY: usize = 4;
/// Time limit for repairing one tenant's traces in a scan. The remaining blocks wait for the next scan.
const MAX_TENANT_SCAN_TIME: Duration = Duration::from_secs(60);
/// Maximum number of traces that are restored at a time, while holding the tenant's restore lock.
const RESTORE_BATCH_TRACES: usize = 500;

/// The IDs of a tenant's blocks that a scan has already checked for partly kept traces.
type CheckedBlockIds = BTreeSet<BlockId>;

/// The result of a scan of one tenant.
#[derive(Debug, Default)]
struct ScanResult {
    checked: CheckedBlockIds,
    /// When the scan began. `None` if it failed, or left spans for the next scan to restore.
    repaired_at: Option<UnixNano>,
}

/// The recent stripes (parts of blocks) of a tenant's kept or dropped traces.
#[derive(Debug)]
struct RecentStripes {
    /// The stripes that no earlier scan has checked.
    new: Vec<Arc<BlockMeta>>,
    checked: Vec<Arc<BlockMeta>>,
}

/// The stripes of dropped traces that have partly kept traces, each with the
/// [fingerprints](takt_block::TraceFilter::fingerprint) of those traces.
type PartlyKeptStripes = BTreeMap<StripeKey, (BlockMeta, BTreeSet<u64>)>;

/// Finds and repairs partly kept traces of the tenants that this process owns. Repeats at the interval `every` until
/// `tasks` stop.
///
/// # Errors
/// Never. The next scan retries what failed.
pub async fn repair_partly_kept_traces(
    restorer: DroppedTraceRestorer,
    every: Duration,
    tasks: Tasks,
) -> Result<(), Infallible> {
    let executor = restorer.context.executor();
    let mut all = BTreeMap::<TenantId, ScanResult>::new();
    loop {
        let round = async {
            tokio::time::sleep(every.max(Duration::from_secs(1))).await;
            let view = executor.view();
            let own = view.sampling.tenants().filter(|tenant| {
                view.may_need_spans(tenant)
                    && matches!(executor.repair_owner(tenant), LocalOrPeer::Local)
            });
            let own = own.map(|tenant| {
                let before = all.remove(tenant).unwrap_or_default();
                repair_tenant_or_warn(&restorer, tenant.clone(), before.checked)
            });
            let own = futures::stream::iter(own.collect::<Vec<_>>());
            own.buffer_unordered(TENANT_CONCURRENCY).collect().await
        };
        all = tokio::select! {
            () = tasks.stopped() => return Ok(()),
            results = round => results,
        };
        let times = all
            .iter()
            .filter_map(|(tenant, result)| Some((tenant.clone(), result.repaired_at?)));
        executor.set_repair_times(times.collect());
    }
}

async fn repair_tenant_or_warn(
    restorer: &DroppedTraceRestorer,
    tenant: TenantId,
    before: CheckedBlockIds,
) -> (TenantId, ScanResult) {
    let result = repair_tenant(restorer, &tenant, &before).await;
    let result = result.unwrap_or_else(|error| {
        tracing::warn!(%tenant, %error, "scan for partly kept traces failed; retrying");
        ScanResult {
            checked: before,
            repaired_at: None,
        }
    });
    (tenant, result)
}

async fn repair_tenant(
    restorer: &DroppedTraceRestorer,
    tenant: &TenantId,
    before: &CheckedBlockIds,
) -> Result<ScanResult, QueryError> {
    let context = &restorer.context;
    let now = context.executor().now();
    let mut result = ScanResult {
        checked: CheckedBlockIds::new(),
        repaired_at: Some(now),
    };
    let Some(dropped) = context.for_dropped_traces() else {
        return Ok(result);
    };
    let dropped_blocks = list_recent_blocks(&dropped, tenant, now).await?;
    if dropped_blocks.is_empty() {
        return Ok(result);
    }
    let kept_blocks = list_recent_blocks(context, tenant, now).await?;
    let mut has_new_blocks = false;
    for meta in dropped_blocks.iter().chain(&kept_blocks) {
        has_new_blocks |= needs_repair_check(meta, before);
        result.checked.insert(meta.block);
    }
    if !has_new_blocks {
        return Ok(result);
    }
    let in_kept = list_recent_stripes(context, &kept_blocks, before, now).await?;
    let in_dropped = list_recent_stripes(&dropped, &dropped_blocks, before, now).await?;
    // Earlier scans have compared the checked stripes with each other.
    let all_kept = [in_kept.new.clone(), in_kept.checked].concat();
    let mut found = PartlyKeptStripes::new();
    for (kept_stripes, dropped_stripes) in [
        (all_kept, in_dropped.new),
        (in_kept.new, in_dropped.checked),
    ] {
        let compare = compare_stripes(context, kept_stripes, &dropped, dropped_stripes);
        found.extend(Box::pin(compare).await?);
    }
    let ends = Instant::now() + MAX_TENANT_SCAN_TIME;
    for (_, (meta, numbers)) in found {
        let numbers = Vec::from_iter(numbers);
        let is_done = match Instant::now() < ends {
            true => repair_stripe(restorer, &dropped, &meta, &numbers).await,
            false => Ok(false),
        };
        if !is_done.unwrap_or_else(|error| {
            tracing::warn!(%tenant, block = %meta.block, %error, "cannot restore the dropped spans of partly kept traces; retrying");
            false
        }) {
            result.checked.remove(&meta.block);
            result.repaired_at = None;
        }
    }
    Ok(result)
}

async fn list_recent_blocks(
    dataset: &RequestContext,
    tenant: &TenantId,
    now: UnixNano,
) -> Result<Vec<Arc<BlockMeta>>, QueryError> {
    let all = dataset.catalogue().refresh(tenant).await?;
    let recent = all.metas.iter().filter(|meta| is_recent(meta, now));
    Ok(recent.cloned().collect())
}

async fn list_recent_stripes(
    dataset: &RequestContext,
    blocks: &[Arc<BlockMeta>],
    before: &CheckedBlockIds,
    now: UnixNano,
) -> Result<RecentStripes, QueryError> {
    let is_wanted = |meta: &BlockMeta| is_recent(meta, now);
    let stripes = list_stripes(dataset.store(), blocks, &is_wanted)
        .await
        .into_result()?;
    let new_blocks: BTreeSet<BlockId> = blocks
        .iter()
        .filter(|meta| needs_repair_check(meta, before))
        .map(|meta| meta.block)
        .collect();
    let (new, checked) = stripes
        .into_iter()
        .partition(|meta| new_blocks.contains(&meta.block));
    Ok(RecentStripes { new, checked })
}

/// Compares every kept stripe with every dropped stripe. Loads their trace filters in batches, to limit memory.
async fn compare_stripes(
    kept: &RequestContext,
    kept_stripes: Vec<Arc<BlockMeta>>,
    dropped: &RequestContext,
    mut dropped_stripes: Vec<Arc<BlockMeta>>,
) -> Result<PartlyKeptStripes, QueryError> {
    let max_bytes = 2 * kept.settings().trace_index_bytes;
    let mut found = PartlyKeptStripes::new();
    while !dropped_stripes.is_empty() && !kept_stripes.is_empty() {
        let (dropped_batch, rest) =
            load_trace_filters(dropped.store(), dropped_stripes, max_bytes).await?;
        dropped_stripes = rest;
        let mut remaining = kept_stripes.clone();
        while !remaining.is_empty() {
            let (kept_batch, rest) = load_trace_filters(kept.store(), remaining, max_bytes).await?;
            remaining = rest;
            let batch = dropped_batch.clone();
            let overlaps =
                takt_kit::blocking(move || partly_kept_stripe_traces(kept_batch, batch)).await;
            for overlap in overlaps {
                for at in overlap.dropped {
                    let meta = &dropped_batch[at as usize];
                    let (_, traces) = found
                        .entry(meta.stripe_key())
                        .or_insert_with(|| (meta.without_trace_filter(), BTreeSet::new()));
                    traces.insert(overlap.trace);
                }
            }
        }
    }
    Ok(found)
}

/// Restores the dropped traces in the stripe `meta` whose fingerprints are in `numbers`. If the tenant's restore lock
/// is taken, returns false instead of waiting, because a redaction can hold the lock for a long time.
async fn repair_stripe(
    restorer: &DroppedTraceRestorer,
    dropped: &RequestContext,
    meta: &BlockMeta,
    numbers: &[u64],
) -> Result<bool, QueryError> {
    let context = &restorer.context;
    let traces = dropped
        .store()
        .open_cached(meta)
        .await?
        .find_by_fingerprints(numbers);
    for traces in traces.chunks(RESTORE_BATCH_TRACES) {
        let Ok(_lock) = restorer
            .lanes
            .trace_restore_lock(&meta.tenant)
            .try_lock_owned()
        else {
            return Ok(false);
        };
        // Nothing is written for a tenant whose deletion can no longer be undone.
        if context.executor().view().may_need_spans(&meta.tenant) {
            let traces = traces.iter().map(|(id, _)| (*id, RestoreCause::Split));
            let restored =
                restore_traces(context, restorer, &meta.tenant, traces.collect()).await?;
            restorer.repaired.inc_by(restored.traces as u64);
        }
    }
    Ok(true)
}

/// Returns whether a block still has to be checked for partly kept traces. It does not if it is in `compared`, or if
/// compaction built it only from blocks in `compared`.
fn needs_repair_check(meta: &BlockMeta, compared: &CheckedBlockIds) -> bool {
    let replaces = &meta.takt.replaces;
    let is_merged = !replaces.is_empty() && replaces.iter().all(|it| compared.contains(it));
    !is_merged && !compared.contains(&meta.block)
}
