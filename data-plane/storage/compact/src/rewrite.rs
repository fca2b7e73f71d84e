//! Rewrites blocks into the formats that have no stripes: reads the spans, joins them, writes the result and commits it.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use takt_block::{BlockMeta, BlockSpec};
use takt_kit::Clock;
use takt_model::{BlockFormat, BlockId, TenantId, TimeRange, UnixNano};
use takt_store::catalogue::CommitError;
use takt_store::{BlockDisposal, Catalogue};
use takt_trace::{SpanColumns, reorder};

use crate::plan::MEMORY_FACTOR;

/// Maximum number of source blocks that are read concurrently.
const CONCURRENT_READS: usize = 8;

/// The reason why a rewrite of blocks failed.
#[derive(Debug, thiserror::Error)]
pub enum RewriteError {
    #[error(transparent)]
    Store(#[from] takt_store::Error),
    #[error("the spans cannot be encoded: {0}")]
    Encode(#[from] takt_block::Error),
    #[error("block `{0}` was replaced or deleted by another operation")]
    Gone(BlockId),
    #[error("{0}; query results omit this block")]
    Quarantined(String),
    #[error("other jobs keep changing the tenant's blocks")]
    Contended,
}

impl From<CommitError> for RewriteError {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Gone(block) => Self::Gone(block),
            CommitError::Store(error) => Self::Store(error),
        }
    }
}

/// The result of a rewrite: the new blocks, and the amount of data read and written.
#[derive(Debug, Default)]
pub struct RewriteStats {
    /// The new blocks. Empty if no spans were left to write.
    pub blocks: Vec<BlockId>,
    pub spans: u64,
    pub bytes_read: u64,
    pub bytes_written: u64,
}

/// Options for rewriting blocks.
#[derive(Debug, Clone, Copy, Default)]
pub struct RewriteOptions {
    pub format: BlockFormat,
    /// When retention must next examine the new block. See [`BlockSpec::expires`].
    pub expires: Option<UnixNano>,
    /// Whether the replaced blocks are deleted, or expired so that they can still be restored.
    pub disposal: BlockDisposal,
}

/// Merges `blocks` in memory into one new block that replaces them, keeping the spans that `filter` returns. Removes duplicate
/// spans, joins the parts of each trace, and recomputes parent links and the column layout.
///
/// # Errors
/// When reading, writing or committing fails.
pub async fn rewrite_blocks(
    catalogue: &Catalogue,
    clock: &dyn Clock,
    tenant: &TenantId,
    blocks: &[Arc<BlockMeta>],
    options: RewriteOptions,
    filter: impl Fn(SpanColumns) -> SpanColumns + Clone + Send + 'static,
) -> Result<RewriteStats, RewriteError> {
    let read = |meta: Arc<BlockMeta>| {
        let (store, filter) = (catalogue.store().uncached(), filter.clone());
        async move {
            let spans = store.read_all_spans(&meta).await?;
            Ok::<_, RewriteError>(takt_kit::blocking(move || filter(spans)).await)
        }
    };
    let mut in_order = blocks.to_vec();
    // Sort by arrival, so that deduplication keeps the copy of a span that arrived first.
    in_order.sort_by_key(|meta| meta.arrival_sort_key());
    let parts = stream::iter(in_order).map(read);
    let parts: Vec<SpanColumns> = parts.buffered(CONCURRENT_READS).try_collect().await?;
    let removes: Vec<BlockId> = blocks.iter().map(|meta| meta.block).collect();
    let mut done = RewriteStats::for_sources(blocks);
    if parts.iter().all(SpanColumns::is_empty) {
        catalogue
            .commit(tenant, Vec::new(), removes, options.disposal)
            .await?;
        return Ok(done);
    }
    let spec = output_spec(clock, tenant, blocks, options);
    let encode = move || {
        let all = reorder::join(&parts);
        drop(parts);
        let mut all = reorder::dedup_spans(all);
        reorder::dedup_resources_and_scopes(&mut all);
        takt_block::write(&all, &spec)
    };
    let mut encoded = takt_kit::blocking(encode).await?;
    // Keep the lowest factor: Tempo's metrics queries use it to skip blocks whose spans may have copies elsewhere.
    encoded.meta.replication_factor = blocks
        .iter()
        .map(|meta| meta.replication_factor)
        .min()
        .unwrap_or(1);
    done.add_block(&encoded.meta);
    catalogue.stage_block(&encoded).await?;
    catalogue
        .commit(tenant, vec![encoded.meta], removes, options.disposal)
        .await?;
    Ok(done)
}

/// Rewrites one block, which may be far larger than memory, as several blocks if needed to stay within `memory_bytes`. Commits them
/// atomically. Keeps the spans that `filter` returns. Calls `progress` with the stored size of each row group that it has read.
///
/// # Errors
/// When reading, writing or committing fails.
pub async fn rewrite_in_parts(
    (catalogue, clock): (&Catalogue, &dyn Clock),
    meta: &Arc<BlockMeta>,
    (options, memory_bytes): (RewriteOptions, usize),
    filter: impl Fn(SpanColumns) -> SpanColumns + Clone + Send + 'static,
    progress: impl Fn(u64),
) -> Result<RewriteStats, RewriteError> {
    let store = catalogue.store().uncached();
    store.ensure_modifiable([meta])?;
    let mut done = RewriteStats::for_sources(std::slice::from_ref(meta));
    let (mut parts, mut adds) = (Vec::new(), Vec::new());
    let mut groups = store.stream_row_groups(meta).await?;
    while let Some(group) = groups.next().await? {
        let (spans, filter) = (group.spans, filter.clone());
        let spans = takt_kit::blocking(move || filter(spans)).await;
        parts.extend((!spans.is_empty()).then_some(spans));
        let buffered: usize = parts.iter().map(SpanColumns::memory).sum();
        let is_last = groups.is_done();
        if !parts.is_empty()
            && (is_last || buffered as u64 * MEMORY_FACTOR >= memory_bytes as u64 / 2)
        {
            let spec = output_spec(clock, &meta.tenant, std::slice::from_ref(meta), options);
            let parts = std::mem::take(&mut parts);
            let encode = move || {
                let all = reorder::join(&parts);
                drop(parts);
                takt_block::write(&all, &spec)
            };
            let mut encoded = takt_kit::blocking(encode).await?;
            encoded.meta.takt.is_part = !is_last;
            if !is_last || !adds.is_empty() {
                // The output has several blocks, and `origins` is valid only for a block that alone replaces the source.
                encoded.meta.takt.origins.clear();
            }
            encoded.meta.replication_factor = meta.replication_factor;
            catalogue.stage_block(&encoded).await?;
            done.add_block(&encoded.meta);
            adds.push(encoded.meta);
        }
        progress(group.bytes);
    }
    catalogue
        .commit(&meta.tenant, adds, vec![meta.block], options.disposal)
        .await?;
    Ok(done)
}

impl RewriteStats {
    /// Returns the initial statistics of a rewrite, with `bytes_read` set to the stored size of `sources`.
    pub(crate) fn for_sources(sources: &[Arc<BlockMeta>]) -> Self {
        Self {
            bytes_read: sources.iter().map(|meta| stored_bytes(meta)).sum(),
            ..Self::default()
        }
    }

    pub(crate) fn add_block(&mut self, written: &BlockMeta) {
        self.blocks.push(written.block);
        self.spans += written.takt.spans;
        self.bytes_written += stored_bytes(written);
    }
}

pub(crate) fn output_spec(
    clock: &dyn Clock,
    tenant: &TenantId,
    blocks: &[Arc<BlockMeta>],
    options: RewriteOptions,
) -> BlockSpec {
    let level = blocks.iter().map(|meta| meta.compaction_level).max();
    BlockSpec {
        format: options.format,
        arrived: time_range_union(blocks.iter().map(|meta| meta.takt.arrived)),
        compaction_level: level.map_or(1, |level| level.saturating_add(1)),
        replaces: blocks.iter().map(|meta| meta.block).collect(),
        expires: options.expires,
        origins: output_origins(blocks, options.disposal),
        ..BlockSpec::new(takt_kit::ids::new_block_id(clock), tenant.clone())
    }
}

/// Returns the [origins](takt_block::NativeMeta::origins) of a block that replaces `sources`.
fn output_origins(sources: &[Arc<BlockMeta>], disposal: BlockDisposal) -> Vec<BlockId> {
    let is_kept =
        |meta: &Arc<BlockMeta>| meta.takt.expires.is_some() && !meta.takt.origins.is_empty();
    if disposal == BlockDisposal::Delete && !sources.iter().all(is_kept) {
        return Vec::new();
    }
    let origins = sources.iter().flat_map(|meta| meta.origins_or_self());
    Vec::from_iter(BTreeSet::from_iter(origins.copied()))
}

/// Returns the stored size of a block's data and index, excluding `meta.json`.
pub(crate) fn stored_bytes(meta: &BlockMeta) -> u64 {
    meta.size + meta.takt.index_size
}

/// Returns the time range that covers all of `ranges`, or `None` if any of them is `None`.
pub(crate) fn time_range_union(
    ranges: impl Iterator<Item = Option<TimeRange>>,
) -> Option<TimeRange> {
    takt_block::covering_range(ranges.collect::<Option<Vec<_>>>()?)
}

#[cfg(test)]
mod tests {
    use takt_kit::SystemClock;
    use takt_store::{Metrics, Settings, Store, catalogue};
    use takt_trace::decode::{DecodeLimits, Decoder};
    use takt_trace::wire::{put_bytes, put_message};

    use super::*;

    /// With a group for each of five traces.
    async fn stored_bytes(dir: &std::path::Path) -> (Catalogue, Arc<BlockMeta>) {
        let (mut request, mut columns) = (Vec::new(), SpanColumns::default());
        for id in 1..=5 {
            let span = |out: &mut Vec<u8>| put_bytes(out, 1, &[id; 16]);
            put_message(&mut request, 1, |out| {
                put_message(out, 2, |out| put_message(out, 2, span))
            });
        }
        let whole = DecodeLimits {
            max_attribute_bytes: 0,
        };
        Decoder::default()
            .append(&mut columns, &request, &whole)
            .unwrap();
        let spec = BlockSpec::new(
            takt_kit::ids::new_block_id(&SystemClock),
            TenantId::for_single_tenant_mode(),
        );
        let mut block = takt_block::write_with_group_size(&columns, &spec, 1).unwrap();
        block.meta.replication_factor = 0;
        let store = Store::open(&Settings::local(dir.to_owned()), Metrics::default()).unwrap();
        store.put_block(&block).await.unwrap();
        let settings = catalogue::Settings::default();
        (
            Catalogue::new(store, settings, Arc::new(SystemClock), Metrics::default()),
            Arc::new(block.meta),
        )
    }

    async fn convert(
        catalogue: &Catalogue,
        meta: &Arc<BlockMeta>,
        format: BlockFormat,
    ) -> Result<RewriteStats, RewriteError> {
        let within = (
            RewriteOptions {
                format,
                ..RewriteOptions::default()
            },
            1,
        );
        rewrite_in_parts((catalogue, &SystemClock), meta, within, |all| all, drop).await
    }

    #[tokio::test]
    async fn a_block_beyond_memory_becomes_several_and_damage_is_not_copied() {
        let dir = tempfile::tempdir().unwrap();
        let (catalogue, source) = stored_bytes(dir.path()).await;
        convert(&catalogue, &source, BlockFormat::Vparquet4)
            .await
            .unwrap();
        let mut parts = catalogue
            .refresh(&source.tenant)
            .await
            .unwrap()
            .metas
            .clone();
        parts.sort_by_key(|meta| !meta.takt.is_part);
        let seen = parts
            .iter()
            .map(|it| (it.traces, it.replication_factor, it.takt.is_part));
        assert_eq!(
            seen.collect::<Vec<_>>(),
            [true, true, true, true, false].map(|is_part| (1, 0, is_part))
        );

        let data = dir
            .path()
            .join(format!("{}/{}/data.parquet", source.tenant, parts[0].block));
        let mut bytes = std::fs::read(&data).unwrap();
        // Nothing but the checksum of the whole covers the first magic number.
        bytes[0] ^= 1;
        std::fs::write(data, bytes).unwrap();
        let refused = convert(&catalogue, &parts[0], BlockFormat::Native)
            .await
            .unwrap_err();
        assert!(
            refused.to_string().contains("does not match its checksum"),
            "{refused}"
        );
    }
}
