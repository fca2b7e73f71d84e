//! Lists the objects of a tenant.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::{DELIMITER, Path};
use object_store::{ListResult, ObjectMeta};
use takt_block::BlockMeta;
use takt_block::partition::PartitionId;
use takt_block::vparquet::tenant_index;
use takt_model::{BlockId, TenantId, UnixNano};

use crate::catalogue::CatalogueIndex;
use crate::objects::{
    CHANGES, INDEX, PARTITIONS, TAKT_DIR, modified_time, object_version, retry_request,
};
use crate::tempo::COMPACTED;
use crate::{DATA, Error, META, StoreReader};

/// Number of traces from which a tenant counts as large. The change records of a smaller tenant usually fit one page of a listing.
const LARGE_TENANT_TRACES: u64 = 128 << 10;

/// The result of listing a tenant's objects in the store. A partial listing omits the blocks below a given ID.
#[derive(Debug, Default)]
pub struct ObjectListing {
    /// Blocks that have a `meta.json`, with the time at which it was stored.
    pub metas: BTreeMap<BlockId, UnixNano>,
    /// Blocks that have any object, with the time of their last write.
    pub objects: BTreeMap<BlockId, UnixNano>,
    /// For each block, the names of its objects other than `meta.json`, `data.parquet` and `index`.
    pub others: BTreeMap<BlockId, Vec<String>>,
    /// Blocks that Tempo treats as merged or deleted, because they have a `meta.compacted.json`.
    pub compacted: BTreeSet<BlockId>,
    /// Whether the listing found Tempo's tenant index, the file in which Tempo lists the tenant's blocks.
    pub has_tenant_index: bool,
    /// The object version (usually the `ETag`) of the tenant's catalogue index, if the index exists.
    pub index: Option<String>,
    /// The numbers of the change records, with the time at which each was stored.
    pub changes: BTreeMap<u64, UnixNano>,
    pub partitions: BTreeMap<PartitionId, ListedObject>,
}

#[derive(Debug, Clone, Copy)]
pub struct ListedObject {
    pub size: u64,
    pub modified: UnixNano,
}

/// A client that lists directory names starting at an offset. Available for buckets, but not for local storage.
#[derive(Clone, derive_more::Debug)]
#[debug("DirectoryLister")]
pub struct DirectoryLister(pub Arc<dyn PaginatedListStore>);

impl DirectoryLister {
    /// Lists the block directories in `dir`, starting at the ID `from`. Assumes that each contains an old `meta.json`.
    async fn list_blocks(
        &self,
        dir: &Path,
        from: BlockId,
    ) -> Result<ObjectListing, object_store::Error> {
        let (prefix, mut names) = (format!("{dir}{DELIMITER}"), ObjectListing::default());
        let mut options = PaginatedListOptions {
            offset: Some(format!("{prefix}{from}")),
            delimiter: Some(DELIMITER.into()),
            ..PaginatedListOptions::default()
        };
        loop {
            let page = self.0.list_paginated(Some(&prefix), options.clone());
            let page = page.await?;
            names.add_directories(dir, &page.result, from);
            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() {
                return Ok(names);
            }
        }
    }
}

impl StoreReader {
    /// Lists a tenant's objects. With `from`, it skips the blocks that have lower ids.
    pub(crate) async fn list_objects(
        &self,
        tenant: &TenantId,
        from: Option<BlockId>,
    ) -> Result<ObjectListing, Error> {
        let dir = self.tenant_path(tenant);
        let offset = from.map(|from| dir.clone().join(from.to_string()));
        self.list_prefix(&dir, offset.as_ref()).await
    }

    /// Lists all partitions, and at least the blocks and the records of catalogue changes that were stored after `index`.
    ///
    /// Change records are kept for a day, and a large tenant has thousands. They sort between the blocks and the partitions, so
    /// skipping the old records takes two listings: one of the blocks, and one that starts after those records.
    pub(crate) async fn list_objects_since(
        &self,
        tenant: &TenantId,
        index: &CatalogueIndex,
    ) -> Result<ObjectListing, Error> {
        let traces = index.blocks.iter().map(|meta| meta.traces);
        let is_large = traces.fold(0, u64::saturating_add) >= LARGE_TENANT_TRACES;
        if is_large && self.local_directory().is_some() {
            return self.list_directory_since(tenant, index.listed).await;
        }
        let lister = self.lister.as_ref().filter(|_| is_large);
        let Some((lister, last_change)) = lister.zip(index.next_change.checked_sub(1)) else {
            return self.list_objects(tenant, Some(index.listed)).await;
        };
        let dir = self.tenant_path(tenant);
        let offset = self.change_path(tenant, last_change);
        let (blocks, rest) = futures::try_join!(
            retry_request(&dir, || lister.list_blocks(&dir, index.listed)),
            self.list_prefix(&dir, Some(&offset)),
        )?;
        Ok(ObjectListing {
            metas: blocks.metas,
            objects: blocks.objects,
            has_tenant_index: blocks.has_tenant_index,
            ..rest
        })
    }

    /// Like [`Self::list_objects_since`] for local storage, where listing a block's objects takes several system calls for each.
    async fn list_directory_since(
        &self,
        tenant: &TenantId,
        from: BlockId,
    ) -> Result<ObjectListing, Error> {
        let dir = self.tenant_path(tenant);
        let own_dir = dir.clone().join(TAKT_DIR);
        let (top, mut names) = futures::try_join!(
            retry_request(&dir, || self.objects.list_with_delimiter(Some(&dir))),
            self.list_below(&dir, &own_dir, None),
        )?;
        names.add_directories(&dir, &top, from);
        Ok(names)
    }

    async fn list_prefix(&self, dir: &Path, offset: Option<&Path>) -> Result<ObjectListing, Error> {
        self.list_below(dir, dir, offset).await
    }

    /// Lists the objects in `prefix`, which is the tenant's directory `dir` or lies within it.
    async fn list_below(
        &self,
        dir: &Path,
        prefix: &Path,
        offset: Option<&Path>,
    ) -> Result<ObjectListing, Error> {
        self.ensure_directory_not_replaced()?;
        let list = || async {
            let mut listed = match offset {
                Some(offset) => self.objects.list_with_offset(Some(prefix), offset),
                None => self.objects.list(Some(prefix)),
            };
            let mut names = ObjectListing::default();
            while let Some(object) = listed.try_next().await? {
                names.add_object(dir, &object);
            }
            Ok(names)
        };
        retry_request(dir, list).await
    }
}

impl ObjectListing {
    /// Whether Tempo has rewritten a block since its metadata was read. Compares whole seconds, the precision of some stores.
    pub(crate) fn has_newer_meta(&self, meta: &BlockMeta) -> bool {
        let both = meta.takt.stored.zip(self.metas.get(&meta.block));
        both.is_some_and(|(read, listed)| listed.as_secs() > read.as_secs())
    }

    /// Whether Tempo may also write to this tenant. Polls must then list all objects, because Tempo's merges leave no change records.
    pub(crate) fn is_shared_with_tempo(&self) -> bool {
        self.has_tenant_index
            || self
                .objects
                .keys()
                .any(|block| block.is_from_other_program())
    }

    /// Adds the entries of a tenant's directory, without the blocks below `from`. Assumes that each block has an old `meta.json`.
    fn add_directories(&mut self, dir: &Path, entries: &ListResult, from: BlockId) {
        for object in &entries.objects {
            self.add_object(dir, object);
        }
        let blocks = entries
            .common_prefixes
            .iter()
            .filter_map(|it| it.filename()?.parse().ok());
        for block in blocks.filter(|block| *block >= from) {
            self.metas.insert(block, UnixNano::MIN);
            self.objects.insert(block, UnixNano::MIN);
        }
    }

    fn add_object(&mut self, dir: &Path, object: &ObjectMeta) {
        let Some(parts) = object.location.prefix_match(dir) else {
            return;
        };
        let parts: Vec<String> = parts.map(|part| part.as_ref().to_owned()).collect();
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let modified = modified_time(object);
        match parts[..] {
            [TAKT_DIR, INDEX] => self.index = Some(object_version(object)),
            [TAKT_DIR, CHANGES, number] => {
                if let Ok(number) = number.parse() {
                    self.changes.insert(number, modified);
                }
            }
            [TAKT_DIR, PARTITIONS, id] => {
                if let Ok(id) = id.parse() {
                    let size = object.size;
                    self.partitions.insert(id, ListedObject { size, modified });
                }
            }
            [block, name] => {
                let Ok(block) = block.parse::<BlockId>() else {
                    return;
                };
                let newest = self.objects.entry(block).or_insert(modified);
                *newest = modified.max(*newest);
                match name {
                    META => _ = self.metas.insert(block, modified),
                    DATA | crate::INDEX => {}
                    _ => self.others.entry(block).or_default().push(name.to_owned()),
                }
                if name == COMPACTED {
                    self.compacted.insert(block);
                }
            }
            [name] => self.has_tenant_index |= tenant_index::NAMES.contains(&name),
            _ => {}
        }
    }
}
