//! What only Tempo's formats have, and what a Tempo on the same bucket needs (ADR 72).

use std::sync::Arc;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{Attributes, ObjectStoreExt as _};
use takt_block::vparquet::{Footer, bloom, tenant_index};
use takt_block::{Encoded, Fetched, Meta, Reader};
use takt_model::{BlockFormat, BlockId, TenantId, TraceId, UnixNano};

use crate::catalogue::Index;
use crate::listing::Names;
use crate::shared::{Key, Role};
use crate::stripes::damaged;
use crate::{Error, META, Store, failed};

/// The meta of a block that counts no more.
pub(crate) const COMPACTED: &str = "meta.compacted.json";
/// Keeps Tempo from merging a block.
pub(crate) const NO_COMPACT: &str = "nocompact.flg";

impl Store {
    /// The same store, in which blocks that Tempo wrote may be replaced and deleted, or not.
    #[must_use]
    pub fn adopting(self, adopts: bool) -> Self {
        Self { adopts, ..self }
    }

    /// Whether a block may be replaced and deleted.
    #[must_use]
    pub fn owns(&self, meta: &Meta) -> bool {
        self.adopts || !meta.is_foreign()
    }

    /// The same where there is no meta to tell.
    pub(crate) fn owns_id(&self, block: BlockId) -> bool {
        self.adopts || !block.is_foreign()
    }

    /// # Errors
    /// When one of the blocks may not be replaced or deleted.
    pub fn ensure_owns<'a>(
        &self,
        metas: impl IntoIterator<Item = &'a Arc<Meta>>,
    ) -> Result<(), Error> {
        let foreign = metas.into_iter().find(|meta| !self.owns(meta));
        foreign.map_or(Ok(()), |meta| Err(Error::Foreign(meta.block)))
    }

    /// Whether a block may hold a trace; false is certain. Where its meta does not tell, its bloom filter does.
    ///
    /// # Errors
    /// When that cannot be read.
    pub async fn may_hold(&self, meta: &Meta, trace: TraceId) -> Result<bool, Error> {
        if meta.takt.filter.is_some() || meta.block_format() == BlockFormat::Native {
            return Ok(meta.may_hold(trace));
        }
        let at_hand = self.caches.opened_at_hand(meta.stripe_key()).await;
        if let Some(opened) = at_hand.filter(|it| it.meta().takt.stored >= meta.takt.stored) {
            return Ok(opened.find(trace).is_some());
        }
        let name = bloom_name(bloom::shard(trace, bloom::shards(meta)));
        let key = Key::new(Role::Index, meta, &[name.as_bytes()]);
        let (object, missed) = self
            .part(&self.shared, key, self.bloom(meta, &name))
            .await?;
        // Without a filter the block itself tells; `verify` names the damage.
        let Ok(may) = bloom::may_hold(&object, trace) else {
            return Ok(true);
        };
        if let Some(key) = missed {
            self.shared.put(key, || object);
        }
        Ok(may)
    }

    /// Empty if it is missing.
    async fn bloom(&self, meta: &Meta, name: &str) -> Result<Bytes, Error> {
        match self.object(meta, name).await {
            Err(Error::Object {
                source: object_store::Error::NotFound { .. },
                ..
            }) => Ok(Bytes::new()),
            object => object,
        }
    }

    /// Whether Tempo's block builder may still write a block anew.
    ///
    /// # Errors
    /// When the store does not say.
    pub async fn is_provisional(&self, meta: &Meta) -> Result<bool, Error> {
        let flag = self.path(&meta.tenant, meta.block, NO_COMPACT);
        Ok(meta.is_foreign() && self.has(&flag).await?)
    }

    pub(crate) async fn open_vparquet(&self, meta: &Meta) -> Result<Arc<Reader>, Error> {
        let read = |ranges| self.data(meta, ranges);
        let (own, footer) = (
            meta.clone(),
            read(vec![Footer::range(meta)]).await?.concat(),
        );
        let footer = takt_kit::spawn_blocking(move || Footer::parse(own, &footer.into()));
        let footer = footer.await?.map_err(damaged(meta))?;
        let ranges = footer.ranges().map_err(damaged(meta))?;
        let fetched = Fetched::new(&ranges, read(ranges.clone()).await?);
        self.metrics.opens.inc();
        let opened = takt_kit::spawn_blocking(move || footer.open(&fetched));
        let opened = opened.await?.map_err(damaged(meta))?;
        Ok(Arc::new(Reader::Vparquet(Box::new(opened))))
    }

    /// A trace that its filter does not have is not found by its id.
    pub(crate) async fn verify_blooms(&self, opened: &Reader) -> Result<(), Error> {
        let (meta, mut traces) = (opened.meta(), opened.trace_ids().to_vec());
        let shard = |trace: &TraceId| bloom::shard(*trace, bloom::shards(meta));
        traces.sort_by_cached_key(shard);
        for traces in traces.chunk_by(|one, next| shard(one) == shard(next)) {
            let object = self.bloom(meta, &bloom_name(shard(&traces[0]))).await?;
            let is_there = |trace: &TraceId| matches!(bloom::may_hold(&object, *trace), Ok(true));
            if !traces.iter().all(is_there) {
                return Err(damaged(meta)(takt_block::Error::Bloom));
            }
        }
        Ok(())
    }

    /// The filters of a block, and the flag of one that does not count yet.
    pub(crate) async fn put_for_tempo(&self, block: &Encoded) -> Result<(), Error> {
        let meta = &block.meta;
        let flag = is_flagged(meta).then(|| (NO_COMPACT.to_owned(), Bytes::new()));
        let blooms = (0..).map(bloom_name).zip(block.blooms.clone());
        let objects: Vec<_> = flag.into_iter().chain(blooms).collect();
        for (name, bytes) in objects {
            let path = self.path(&meta.tenant, meta.block, &name);
            self.put(path, bytes, Attributes::default()).await?;
        }
        Ok(())
    }

    /// Shows a change that was made to a Tempo, which goes by the metas that are there.
    pub(crate) async fn tell_tempo(
        &self,
        adds: &[Meta],
        removes: &[Arc<Meta>],
    ) -> Result<(), Error> {
        for meta in removes {
            if meta.block_format() != BlockFormat::Native {
                self.retire(meta).await?;
            }
        }
        for meta in adds {
            if is_flagged(meta) {
                self.delete(&self.path(&meta.tenant, meta.block, NO_COMPACT))
                    .await?;
            }
        }
        Ok(())
    }

    /// Takes its meta from a block that does not count. Its spans stay for whoever still reads them.
    pub(crate) async fn retire(&self, meta: &Meta) -> Result<(), Error> {
        if meta.block_format() != BlockFormat::Native {
            self.copy_meta(meta, META, COMPACTED).await?;
        }
        self.delete(&self.path(&meta.tenant, meta.block, META))
            .await
    }

    /// Copies a block's metadata to another object name, if it exists under the first.
    pub(crate) async fn copy_meta(&self, meta: &Meta, from: &str, to: &str) -> Result<(), Error> {
        self.ensure_writable()?;
        let path = |name| self.path(&meta.tenant, meta.block, name);
        match self.objects.copy(&path(from), &path(to)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(source) => Err(failed(&path(to), source)),
        }
    }

    /// Whether the list of blocks for Tempo is Takt's to write: it is not while a block is Tempo's own, or one that Takt cannot list.
    pub(crate) fn owns_tenant_index(&self, index: &Index, found: &Names) -> bool {
        let is_own = |block: &BlockId| self.owns_id(*block) || index.removed.contains_key(block);
        found.objects.keys().all(is_own)
            && index.blocks.iter().all(|meta| self.owns(meta))
            && !index.unreadable.keys().any(|block| block.is_foreign())
    }

    /// Lists the blocks that Tempo can read.
    pub(crate) async fn put_tenant_index(
        &self,
        tenant: &TenantId,
        index: &Index,
        found: &Names,
        now: UnixNano,
    ) -> Result<(), Error> {
        let blocks = index
            .blocks
            .iter()
            .filter(|meta| meta.block_format() != BlockFormat::Native);
        let blocks: Vec<&Meta> = blocks.collect();
        if blocks.is_empty() && !found.has_tenant_index || !self.owns_tenant_index(index, found) {
            return Ok(());
        }
        for (name, bytes) in tenant_index::NAMES
            .into_iter()
            .zip(tenant_index::write(&blocks, now))
        {
            let path = self.tenant(tenant).join(name);
            match blocks.is_empty() {
                true => self.delete(&path).await?,
                false => self.put(path, bytes.into(), Attributes::default()).await?,
            }
        }
        Ok(())
    }

    /// Those of a tenant's objects that may be deleted.
    pub(crate) fn own(&self, dir: &Path, mut objects: Vec<Path>) -> Vec<Path> {
        let first = |object: &Path| Some(object.prefix_match(dir)?.next()?.as_ref().to_owned());
        let all = objects.len();
        objects.retain(|object| {
            let block = first(object).and_then(|name| name.parse().ok());
            block.is_none_or(|block| self.owns_id(block))
        });
        if objects.len() < all {
            objects.retain(|object| {
                first(object).is_none_or(|name| !tenant_index::NAMES.contains(&&*name))
            });
        }
        objects
    }
}

fn is_flagged(meta: &Meta) -> bool {
    meta.block_format() != BlockFormat::Native && !meta.takt.replaces.is_empty()
}

fn bloom_name(shard: u32) -> String {
    format!("bloom-{shard}")
}
