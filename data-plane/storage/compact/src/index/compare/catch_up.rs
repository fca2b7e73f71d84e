//! Extends a comparison to the blocks that other jobs have indexed since it began.
//!
//! A commit fails unless its partition was compared with every indexed block. A large tenant has
//! many merges at once, and one of them commits every few seconds. So a job catches up with them
//! after the slow part of its work, and only a commit in the short time after that conflicts.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_block::BlockMeta;
use takt_block::partition::{ComparisonCoverage, StripeId};
use takt_store::splits::{NewTraces, SplitScope, SplitSearch};
use takt_store::{Error, TenantBlocks};

use super::{SplitTraceLister, blocks_after_commit};

/// Maximum number of times that one attempt compares its traces with newly indexed blocks.
const MAX_ROUNDS: usize = 8;

impl SplitTraceLister<'_> {
    /// Compares the new traces with the blocks that were indexed meanwhile, until there are none.
    /// Each entry of `batches` has the index of its stripe in `own`.
    pub(in crate::index) async fn catch_up(
        &mut self,
        batches: &[(u32, NewTraces)],
        own: &[StripeId],
    ) -> Result<(), Error> {
        // Writing a small partition again is cheaper than polling the catalogue for each.
        let traces: u64 = self.own.iter().map(|meta| meta.traces).sum();
        if !self.replaced.is_empty() || traces < self.job.sizes.max_stripe_traces() {
            return Ok(());
        }

        for _ in 0..MAX_ROUNDS {
            if self.compared == ComparisonCoverage::Nothing {
                break;
            }
            self.verify_candidates().await?;

            let blocks = self.job.catalogue.refresh(self.job.tenant).await?;
            let added = self.newly_indexed(&blocks);
            // If another job has indexed one of the same blocks, the commit must fail.
            let is_own = |meta: &Arc<BlockMeta>| self.own.iter().any(|it| it.block == meta.block);
            if added.is_empty() || added.iter().any(is_own) {
                break;
            }
            self.advance_to(&blocks);
            Box::pin(self.compare_with_blocks(batches, own, added)).await?;
        }
        Ok(())
    }

    fn newly_indexed(&self, blocks: &TenantBlocks) -> Vec<Arc<BlockMeta>> {
        let is_new = |meta: &&Arc<BlockMeta>| {
            blocks.partitions.find_for_block(meta.block).is_some()
                && self.compared_with.find_for_block(meta.block).is_none()
                && !self.removes.contains(&meta.block)
        };
        blocks.metas.iter().filter(is_new).cloned().collect()
    }

    /// Switches to a newer list of blocks. Forgets the parts in removed blocks, which a redaction
    /// may have replaced.
    fn advance_to(&mut self, blocks: &TenantBlocks) {
        self.compared_with = Arc::clone(&blocks.partitions);
        self.blocks = blocks_after_commit(blocks, &self.removes, &self.own);
        self.known.retain(|_, trace| {
            let stripes = &mut trace.stripes;
            stripes.retain(|it| self.blocks.contains_key(&it.block));
            stripes.len() > 1
        });
    }

    /// Compares all new traces with all traces of `indexed`, at any distance in time.
    async fn compare_with_blocks(
        &mut self,
        batches: &[(u32, NewTraces)],
        own: &[StripeId],
        mut indexed: Vec<Arc<BlockMeta>>,
    ) -> Result<(), Error> {
        let partitions = Arc::clone(&self.compared_with);
        indexed.retain(|meta| partitions.lists_split_traces_of(meta.block));
        let (stripes, new) = self.new_traces_by_stripe(batches, own);
        let search = SplitSearch {
            new,
            indexed: &indexed,
            partitions: &partitions,
            always_compared: indexed.iter().map(|meta| meta.block).collect(),
            scope: SplitScope::All,
            max_nearby_bytes: u64::MAX,
            max_rootless_bytes: self.job.sizes.max_rootless_lookup_bytes(),
            looks_up_joined_traces: false,
        };
        let found = Box::pin(self.store.find_split_traces(search)).await;
        let mut shared = found.fail_if_unreadable()?.traces;
        shared.retain(|_, parts| !parts.indexed.is_empty());

        // The lists of those blocks have the distant parts of the shared traces.
        let sharing = shared.values().flat_map(|parts| &parts.indexed);
        let sharing: BTreeSet<_> = sharing.map(|stripe| stripe.block).collect();
        let tenant = self.job.tenant;
        let listed = self
            .store
            .read_split_lists(tenant, &partitions, &sharing, SplitScope::All);
        for mut trace in listed.await.fail_if_unreadable()? {
            if let Some(parts) = shared.get_mut(&trace.fingerprint) {
                let stripes = &mut trace.stripes;
                stripes.retain(|it| self.blocks.contains_key(&it.block));
                parts.indexed.extend(trace.stripes);
            }
        }

        for (fingerprint, parts) in shared {
            let own = parts.new.iter().map(|at| stripes[*at]);
            self.add_found(fingerprint, own.chain(parts.indexed));
        }
        Ok(())
    }
}
