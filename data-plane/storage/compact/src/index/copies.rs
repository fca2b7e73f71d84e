//! Removes the copies of spans that the first release stored within one block (ADR 112).
//!
//! Queries look for copies only in split traces, and a large block is never merged again. So the
//! index job checks an old block before it indexes the block or rebuilds its rollups.

use std::sync::Arc;

use takt_block::{BlockMeta, RowSelector};
use takt_model::BlockFormat;
use takt_store::{BlockDisposal, Error};
use takt_trace::{Projection, reorder};

use crate::TenantCompactor;
use crate::rewrite::{RewriteError, RewriteOptions};

impl TenantCompactor<'_> {
    /// Rewrites and indexes a block if it has a span twice. Returns whether it has done so.
    pub(super) async fn rewrite_if_it_has_copies(
        &self,
        meta: &Arc<BlockMeta>,
    ) -> Result<bool, RewriteError> {
        if !may_have_copies(meta) || !Box::pin(self.has_copies(meta)).await? {
            return Ok(false);
        }

        let options = RewriteOptions {
            format: BlockFormat::Native,
            expires: meta.takt.expires,
            disposal: BlockDisposal::Delete,
        };
        Box::pin(self.rewrite_striped(std::slice::from_ref(meta), options, None)).await?;
        Ok(true)
    }

    async fn has_copies(&self, meta: &Arc<BlockMeta>) -> Result<bool, Error> {
        let store = self.catalogue.store().uncached();
        let identity = Projection::only(reorder::IDENTITY_COLUMNS);
        let stripes = store.read_stripes(meta).await?;
        for stripe in &*stripes {
            let opened = store.open_verified_uncached(stripe).await?;
            for group in 0..opened.group_count() {
                let read = store.read_uncached(&opened, group, &identity, RowSelector::All);
                let spans = read.await?;
                let copies = takt_kit::blocking(move || reorder::duplicate_rows(&spans)).await;
                if !copies.is_empty() {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

/// Whether the first release may have written a block, or one of its sources. That release wrote
/// only native blocks, and no trace filters.
fn may_have_copies(meta: &BlockMeta) -> bool {
    meta.block_format() == BlockFormat::Native
        && (meta.compaction_level > 0 || !meta.has_trace_filter())
}
