//! Writes the objects that Tempo needs if it uses the same bucket, and protects Tempo's own blocks (ADR 72).

use std::sync::Arc;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{Attributes, ObjectStoreExt as _};
use takt_block::vparquet::tenant_index;
use takt_block::{BlockMeta, EncodedBlock};
use takt_model::{BlockFormat, BlockId, TenantId, UnixNano};
use takt_store_reader::catalogue::CatalogueIndex;
use takt_store_reader::listing::ObjectListing;
use takt_store_reader::tempo::{COMPACTED, NO_COMPACT, bloom_name};
use takt_store_reader::{META, object_error};

use crate::{Error, Store};

impl Store {
    /// Sets whether the blocks that Tempo wrote may be replaced and deleted.
    #[must_use]
    pub fn with_modifiable_tempo_blocks(self, adopts: bool) -> Self {
        Self { adopts, ..self }
    }

    /// Whether Takt may replace and delete a block. Blocks that Tempo wrote are protected unless they are adopted.
    #[must_use]
    pub fn may_modify(&self, meta: &BlockMeta) -> bool {
        self.adopts || !meta.is_written_by_tempo()
    }

    /// Like [`may_modify`](Self::may_modify), for a block whose metadata is not available.
    pub(crate) fn may_modify_by_id(&self, block: BlockId) -> bool {
        self.adopts || !block.is_from_other_program()
    }

    /// Checks that Takt may replace or delete all of the given blocks.
    ///
    /// # Errors
    /// When one of the blocks may not be replaced or deleted.
    pub fn ensure_modifiable<'a>(
        &self,
        metas: impl IntoIterator<Item = &'a Arc<BlockMeta>>,
    ) -> Result<(), Error> {
        let foreign = metas.into_iter().find(|meta| !self.may_modify(meta));
        foreign.map_or(Ok(()), |meta| Err(Error::Foreign(meta.block)))
    }

    /// Stores a block's Tempo bloom filters. If the block still needs a commit, also stores the flag that stops Tempo from merging it.
    pub(crate) async fn put_tempo_objects(&self, block: &EncodedBlock) -> Result<(), Error> {
        let meta = &block.meta;
        let flag = needs_no_compact_flag(meta).then(|| (NO_COMPACT.to_owned(), Bytes::new()));
        let blooms = (0..).map(bloom_name).zip(block.blooms.clone());
        let objects: Vec<_> = flag.into_iter().chain(blooms).collect();
        for (name, bytes) in objects {
            let path = self.block_object_path(&meta.tenant, meta.block, &name);
            self.put(path, bytes, Attributes::default()).await?;
        }
        Ok(())
    }

    /// Makes a committed change visible to Tempo, which finds blocks only by their metadata objects.
    pub(crate) async fn publish_to_tempo(
        &self,
        adds: &[BlockMeta],
        removes: &[Arc<BlockMeta>],
    ) -> Result<(), Error> {
        for meta in removes {
            if meta.block_format() != BlockFormat::Native {
                self.remove_inactive_block_meta(meta).await?;
            }
        }
        for meta in adds {
            if needs_no_compact_flag(meta) {
                self.delete(&self.block_object_path(&meta.tenant, meta.block, NO_COMPACT))
                    .await?;
            }
        }
        Ok(())
    }

    /// Removes the `meta.json` of an inactive block. Its data stays, because queries may still be reading it.
    pub(crate) async fn remove_inactive_block_meta(&self, meta: &BlockMeta) -> Result<(), Error> {
        if meta.block_format() != BlockFormat::Native {
            self.copy_meta(meta, META, COMPACTED).await?;
        }
        self.delete(&self.block_object_path(&meta.tenant, meta.block, META))
            .await
    }

    /// Copies a block's metadata object from the name `from` to the name `to`. Does nothing if the source does not exist.
    pub(crate) async fn copy_meta(
        &self,
        meta: &BlockMeta,
        from: &str,
        to: &str,
    ) -> Result<(), Error> {
        self.ensure_writable()?;
        let path = |name| self.block_object_path(&meta.tenant, meta.block, name);
        match self.objects.copy(&path(from), &path(to)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(source) => Err(object_error(&path(to), source)),
        }
    }

    /// Whether Takt may write Tempo's list of blocks: only if no block belongs to Tempo, and none that Tempo wrote is unreadable.
    pub(crate) fn may_write_tenant_index(
        &self,
        index: &CatalogueIndex,
        found: &ObjectListing,
    ) -> bool {
        let is_own =
            |block: &BlockId| self.may_modify_by_id(*block) || index.removed.contains_key(block);
        found.objects.keys().all(is_own)
            && index.blocks.iter().all(|meta| self.may_modify(meta))
            && !index
                .unreadable
                .keys()
                .any(|block| block.is_from_other_program())
    }

    /// Writes Tempo's tenant index, which lists the blocks in Tempo's formats, if Takt may write it. Deletes it if it would be empty.
    pub(crate) async fn put_tenant_index(
        &self,
        tenant: &TenantId,
        index: &CatalogueIndex,
        found: &ObjectListing,
        now: UnixNano,
    ) -> Result<(), Error> {
        let blocks = index
            .blocks
            .iter()
            .filter(|meta| meta.block_format() != BlockFormat::Native);
        let blocks: Vec<&BlockMeta> = blocks.collect();
        if blocks.is_empty() && !found.has_tenant_index
            || !self.may_write_tenant_index(index, found)
        {
            return Ok(());
        }
        for (name, bytes) in tenant_index::NAMES
            .into_iter()
            .zip(tenant_index::write(&blocks, now))
        {
            let path = self.tenant_path(tenant).join(name);
            match blocks.is_empty() {
                true => self.delete(&path).await?,
                false => self.put(path, bytes.into(), Attributes::default()).await?,
            }
        }
        Ok(())
    }

    /// Returns the `objects` in the tenant directory `dir` that Takt may delete. If a block of Tempo stays, so does its tenant index.
    pub(crate) fn deletable_objects(&self, dir: &Path, mut objects: Vec<Path>) -> Vec<Path> {
        let first = |object: &Path| Some(object.prefix_match(dir)?.next()?.as_ref().to_owned());
        let all = objects.len();
        objects.retain(|object| {
            let block = first(object).and_then(|name| name.parse().ok());
            block.is_none_or(|block| self.may_modify_by_id(block))
        });
        if objects.len() < all {
            objects.retain(|object| {
                first(object).is_none_or(|name| !tenant_index::NAMES.contains(&&*name))
            });
        }
        objects
    }
}

fn needs_no_compact_flag(meta: &BlockMeta) -> bool {
    meta.block_format() != BlockFormat::Native && !meta.takt.replaces.is_empty()
}
