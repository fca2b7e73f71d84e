//! What only Tempo's formats have, and what a Tempo on the same bucket needs (ADR 72).

use std::sync::Arc;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{Attributes, ObjectStoreExt as _};
use takt_block::vparquet::{Footer, bloom, tenant_index};
use takt_block::{Encoded, Fetched, Meta, Reader};
use takt_model::{BlockFormat, BlockId, TenantId, TraceId, UnixNano};

use crate::objects::Names;
use crate::shared::{Key, Role};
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
    pub fn owns(&self, block: BlockId) -> bool {
        self.adopts || !block.is_foreign()
    }

    /// # Errors
    /// When one of the blocks may not be replaced or deleted.
    pub fn ensure_owns(&self, blocks: impl IntoIterator<Item = BlockId>) -> Result<(), Error> {
        let foreign = blocks.into_iter().find(|block| !self.owns(*block));
        foreign.map_or(Ok(()), |block| Err(Error::Foreign(block)))
    }

    /// Whether a block may hold a trace; false is certain. Where its meta does not tell, its bloom filter does.
    ///
    /// # Errors
    /// When that cannot be read.
    pub async fn may_hold(&self, meta: &Meta, trace: TraceId) -> Result<bool, Error> {
        if meta.takt.filter.is_some() || meta.block_format() == BlockFormat::Native {
            return Ok(meta.may_hold(trace));
        }
        if let Some(opened) = self.caches.opened_at_hand(meta.block).await {
            return Ok(opened.find(trace).is_some());
        }
        let name = bloom_name(bloom::shard(trace, bloom::shards(meta)));
        let key = Key::new(Role::Index, meta, &[name.as_bytes()]);
        let (object, missed) = self
            .part(&self.shared, key, self.object(meta, &name))
            .await?;
        let may = bloom::may_hold(&object, trace).map_err(damaged(meta))?;
        if let Some(key) = missed {
            self.shared.put(key, || object);
        }
        Ok(may)
    }

    /// Whether Tempo's block builder may still write a block anew.
    ///
    /// # Errors
    /// When the store does not say.
    pub async fn is_provisional(&self, meta: &Meta) -> Result<bool, Error> {
        let flag = self.path(&meta.tenant, meta.block, NO_COMPACT);
        Ok(meta.block.is_foreign() && self.has(&flag).await?)
    }

    pub(crate) async fn open_vparquet(&self, meta: &Meta) -> Result<Arc<Reader>, Error> {
        let read = async |ranges| {
            let bytes = self.data(meta, ranges).await?;
            self.metrics.read(bytes.iter().map(Bytes::len).sum());
            Ok::<_, Error>(bytes)
        };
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
            let object = match self.object(meta, &bloom_name(shard(&traces[0]))).await {
                Err(Error::Object {
                    source: object_store::Error::NotFound { .. },
                    ..
                }) => Bytes::new(),
                object => object?,
            };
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
        let path = |name| self.path(&meta.tenant, meta.block, name);
        if meta.block_format() != BlockFormat::Native {
            match self.objects.copy(&path(META), &path(COMPACTED)).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
                Err(source) => return Err(failed(&path(COMPACTED), source)),
            }
        }
        self.delete(&path(META)).await
    }

    /// Lists the blocks that Tempo can read, unless the list is a Tempo's own.
    pub(crate) async fn put_tenant_index(
        &self,
        tenant: &TenantId,
        blocks: &[Meta],
        found: &Names,
        now: UnixNano,
    ) -> Result<(), Error> {
        let blocks = blocks
            .iter()
            .filter(|meta| meta.block_format() != BlockFormat::Native);
        let blocks: Vec<&Meta> = blocks.collect();
        let is_own = found.objects.keys().all(|block| self.owns(*block));
        if !is_own || blocks.is_empty() && !found.has_tenant_index {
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
            block.is_none_or(|block| self.owns(block))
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

fn damaged(meta: &Meta) -> impl Fn(takt_block::Error) -> Error {
    |source| Error::Block {
        block: meta.block,
        source,
    }
}
