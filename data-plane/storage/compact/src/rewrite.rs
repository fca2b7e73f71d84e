//! Rewrites blocks in memory, into any format: reads the spans, joins them, writes the result and commits it.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_block::{BlockMeta, BlockSpec};
use takt_model::{BlockFormat, BlockId, TimeRange, UnixNano};
use takt_store::catalogue::CommitError;
use takt_store::{BlockDisposal, RowGroupSpans};
use takt_trace::{SpanColumns, reorder};

use crate::plan::{MEMORY_FACTOR, rewrite_memory};
use crate::{SpanFilterFn, TenantCompactor};

/// The reason why a rewrite of blocks failed.
#[derive(Debug, thiserror::Error)]
pub enum RewriteError {
    #[error(transparent)]
    Store(#[from] takt_store::Error),
    #[error("the spans cannot be encoded: {0}")]
    Encode(#[from] takt_block::Error),
    #[error("block `{0}` was replaced or deleted by another operation")]
    Gone(BlockId),
    /// A source block was damaged and is now quarantined, or another operation has deleted it.
    #[error("{0}; the next attempt skips this block")]
    Unreadable(String),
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

impl TenantCompactor<'_> {
    /// Replaces `sources` by blocks that are encoded in memory, and commits them atomically. Without `filter`, all spans are kept.
    /// Calls `progress` with the stored size of each row group that it has read.
    ///
    /// Several sources must fit into memory, and become one block without duplicate spans. A single source may be far larger than
    /// memory, and then becomes several blocks.
    ///
    /// # Errors
    /// When reading, writing or committing fails.
    pub async fn rewrite_in_memory(
        &self,
        sources: &[Arc<BlockMeta>],
        options: RewriteOptions,
        filter: Option<SpanFilterFn>,
        progress: impl Fn(u64),
    ) -> Result<RewriteStats, RewriteError> {
        let store = self.catalogue.store().uncached();
        store.ensure_modifiable(sources)?;
        let mut in_order = sources.to_vec();
        // Sort by arrival, so that deduplication keeps the copy of a span that arrived first.
        in_order.sort_by_key(|meta| meta.arrival_sort_key());
        let max_buffered = self.sizes.memory_bytes as u64 / 2 / MEMORY_FACTOR;
        // The size in memory of a block from Tempo is unknown.
        let may_split = matches!(sources, [only] if only.is_written_by_tempo() || rewrite_memory(only) > self.sizes.memory_bytes);
        let (mut buffer, mut staged) = (Vec::<SpanColumns>::new(), Vec::new());
        for source in &in_order {
            let mut groups = store.stream_row_groups(source).await?;
            while let Some(RowGroupSpans { spans, bytes, .. }) = groups.next().await? {
                progress(bytes);
                let spans = match filter.clone() {
                    Some(filter) => takt_kit::blocking(move || filter(spans)).await,
                    None => spans,
                };
                if spans.is_empty() {
                    continue;
                }
                // Write a full buffer only when more spans follow, because the last block must not be marked as a part.
                let buffered: usize = buffer.iter().map(SpanColumns::memory).sum();
                if may_split && buffered as u64 > max_buffered {
                    let full = std::mem::take(&mut buffer);
                    Box::pin(self.stage_spans(full, sources, options, true, &mut staged)).await?;
                }
                buffer.push(spans);
            }
        }
        if !buffer.is_empty() {
            Box::pin(self.stage_spans(buffer, sources, options, false, &mut staged)).await?;
        }
        let done = RewriteStats::new(sources, &staged);
        let removes: Vec<BlockId> = sources.iter().map(|meta| meta.block).collect();
        self.catalogue
            .commit(self.tenant, staged, removes, options.disposal)
            .await?;
        Ok(done)
    }

    /// Writes `buffer` as one block, stages it, and adds its metadata to `staged`.
    async fn stage_spans(
        &self,
        buffer: Vec<SpanColumns>,
        sources: &[Arc<BlockMeta>],
        options: RewriteOptions,
        is_part: bool,
        staged: &mut Vec<BlockMeta>,
    ) -> Result<(), RewriteError> {
        let spec = self.output_spec(sources, options);
        let is_merge = sources.len() > 1;
        let encode = move || {
            let mut all = reorder::join(&buffer);
            drop(buffer);
            if is_merge {
                all = reorder::dedup_spans(all);
                reorder::dedup_resources_and_scopes(&mut all);
            }
            takt_block::write(&all, &spec)
        };
        let mut encoded = takt_kit::blocking(encode).await?;
        complete_output_meta(&mut encoded.meta, sources, staged, is_part);
        self.catalogue.stage_block(&encoded).await?;
        staged.push(encoded.meta);
        Ok(())
    }

    pub(crate) fn output_spec(
        &self,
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
            ..BlockSpec::new(takt_kit::ids::new_block_id(self.clock), self.tenant.clone())
        }
    }
}

impl RewriteStats {
    pub(crate) fn new(sources: &[Arc<BlockMeta>], written: &[BlockMeta]) -> Self {
        Self {
            blocks: written.iter().map(|meta| meta.block).collect(),
            spans: written.iter().map(|meta| meta.takt.spans).sum(),
            bytes_read: sources.iter().map(|meta| stored_bytes(meta)).sum(),
            bytes_written: written.iter().map(stored_bytes).sum(),
        }
    }
}

/// Completes the metadata of a block that a rewrite has written after the blocks `earlier`. `is_part` says that another follows.
pub(crate) fn complete_output_meta(
    meta: &mut BlockMeta,
    sources: &[Arc<BlockMeta>],
    earlier: &[BlockMeta],
    is_part: bool,
) {
    meta.takt.is_part = is_part;
    if is_part || !earlier.is_empty() {
        // `origins` is valid only for a block that alone replaces the sources.
        meta.takt.origins.clear();
    }
    // Keep the lowest factor: Tempo's metrics queries use it to skip blocks whose spans may have copies elsewhere.
    let factors = sources.iter().map(|source| source.replication_factor);
    meta.replication_factor = factors.min().unwrap_or(1);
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
    use std::sync::atomic::{AtomicUsize, Ordering};

    use takt_kit::SystemClock;
    use takt_model::TenantId;
    use takt_store::{Catalogue, Metrics, Settings, Store, catalogue};
    use takt_trace::decode::{DecodeLimits, Decoder};
    use takt_trace::wire::{put_bytes, put_message};

    use super::*;
    use crate::SizeLimits;

    /// With a group for each of five traces.
    async fn stored_bytes(dir: &std::path::Path) -> (Catalogue, Arc<BlockMeta>) {
        let (mut request, mut columns) = (Vec::new(), SpanColumns::default());
        for id in 1..=5 {
            let span = |out: &mut Vec<u8>| put_bytes(out, 1, &[id; 16]);
            put_message(&mut request, 1, |out| {
                put_message(out, 2, |out| put_message(out, 2, span))
            });
        }
        let whole = DecodeLimits::UNLIMITED;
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
        filter: Option<SpanFilterFn>,
    ) -> Result<RewriteStats, RewriteError> {
        let job = TenantCompactor {
            view: None,
            catalogue,
            clock: &SystemClock,
            tenant: &meta.tenant,
            sizes: SizeLimits {
                block_spans: 1,
                memory_bytes: 1,
            },
        };
        let options = RewriteOptions {
            format,
            ..RewriteOptions::default()
        };
        Box::pin(job.rewrite_in_memory(std::slice::from_ref(meta), options, filter, drop)).await
    }

    #[tokio::test]
    async fn the_last_block_is_no_part_even_if_the_filter_empties_the_last_row_groups() {
        let dir = tempfile::tempdir().unwrap();
        let (catalogue, source) = stored_bytes(dir.path()).await;
        let groups = AtomicUsize::new(0);
        let first_two: SpanFilterFn =
            Arc::new(move |spans| match groups.fetch_add(1, Ordering::Relaxed) {
                0 | 1 => spans,
                _ => SpanColumns::default(),
            });
        convert(&catalogue, &source, BlockFormat::Native, Some(first_two))
            .await
            .unwrap();
        let blocks = catalogue.refresh(&source.tenant).await.unwrap();
        let parts = blocks.metas.iter().filter(|meta| meta.takt.is_part);
        assert_eq!((blocks.metas.len(), parts.count()), (2, 1));
    }

    #[tokio::test]
    async fn a_block_beyond_memory_becomes_several_and_damage_is_not_copied() {
        let dir = tempfile::tempdir().unwrap();
        let (catalogue, source) = stored_bytes(dir.path()).await;
        convert(&catalogue, &source, BlockFormat::Vparquet4, None)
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
        let refused = convert(&catalogue, &parts[0], BlockFormat::Native, None)
            .await
            .unwrap_err();
        assert!(
            refused.to_string().contains("does not match its checksum"),
            "{refused}"
        );
    }
}
