//! Stores and deletes blocks and index partitions.

use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::Attributes;
use object_store::path::Path;
use takt_block::partition::PartitionId;
use takt_block::{BlockMeta, EncodedBlock};
use takt_model::{BlockId, TenantId};
use takt_store_reader::objects::{PARTITIONS, retry_request};
use takt_store_reader::{DATA, INDEX, META, StoredMeta, block_tombstone_json};

use crate::{Error, ObjectUpload, Store, open};

impl Store {
    /// Stores a block: first its data and index, and last its metadata, which makes the block visible.
    ///
    /// # Errors
    /// When an object cannot be stored. The block then does not exist, even if some of its objects do.
    pub async fn put_block(&self, block: &EncodedBlock) -> Result<(), Error> {
        let meta = &block.meta;
        let class = match meta.compaction_level {
            0 => Attributes::default(),
            _ => self.merged_attributes.clone(),
        };
        let path = self.block_object_path(&meta.tenant, meta.block, DATA);
        self.put(path, block.data.clone(), class).await?;
        self.put_tempo_objects(block).await?;
        let path = self.block_object_path(&meta.tenant, meta.block, INDEX);
        self.put(path, block.index.clone(), Attributes::default())
            .await?;
        self.put_meta(meta).await
    }

    pub(crate) async fn put_meta(&self, meta: &BlockMeta) -> Result<(), Error> {
        let path = self.block_object_path(&meta.tenant, meta.block, META);
        if self.put_if_absent(path, meta.to_json()).await? {
            return Ok(());
        }
        if matches!(
            self.read_meta(&meta.tenant, meta.block).await?,
            StoredMeta::Void
        ) {
            self.delete_data_and_index(&meta.tenant, meta.block).await?;
        }
        Err(Error::BlockExists(meta.block))
    }

    /// Prevents an unfinished block from ever being finished, by storing a tombstone in place of its metadata.
    /// Returns false if the block is already finished.
    ///
    /// # Errors
    /// When the store is unreachable. The call is safe to retry.
    pub async fn tombstone_unfinished_block(
        &self,
        tenant: &TenantId,
        block: BlockId,
    ) -> Result<bool, Error> {
        let path = self.block_object_path(tenant, block, META);
        let is_void = self
            .put_if_absent(path, block_tombstone_json(tenant, block))
            .await?;
        if is_void {
            self.delete_data_and_index(tenant, block).await?;
        }
        Ok(is_void)
    }

    async fn delete_data_and_index(&self, tenant: &TenantId, block: BlockId) -> Result<(), Error> {
        self.delete(&self.block_object_path(tenant, block, INDEX))
            .await?;
        self.delete(&self.block_object_path(tenant, block, DATA))
            .await
    }

    /// Deletes a block's metadata, which hides it, then its spans. [`clean_up`](crate::Catalogue::clean_up) deletes its Tempo bloom filters.
    ///
    /// # Errors
    /// When an object cannot be deleted. A retry continues the deletion.
    pub async fn delete_block(&self, tenant: &TenantId, block: BlockId) -> Result<(), Error> {
        self.delete(&self.block_object_path(tenant, block, META))
            .await?;
        self.delete_data_and_index(tenant, block).await
    }

    /// Deletes all objects of a tenant, except those that belong to Tempo.
    ///
    /// # Errors
    /// When the store rejects a request. A retry continues the deletion.
    pub async fn delete_tenant(&self, tenant: &TenantId) -> Result<(), Error> {
        self.ensure_may_delete_blocks()?;
        let dir = self.tenant_path(tenant);
        let list = || async {
            let listed = self.objects.list(Some(&dir));
            listed.map_ok(|object| object.location).try_collect().await
        };
        let objects: Vec<Path> = retry_request(&dir, list).await?;
        for object in self.deletable_objects(&dir, objects) {
            self.delete(&object).await?;
        }
        // Temporary files of any age can be deleted, because all writes for this tenant have ended.
        self.delete_temp_files(tenant, Duration::ZERO).await?;
        Ok(())
    }

    /// Deletes the temporary files, at least `age` old, that unfinished writes left in a local store. Object listings omit them.
    /// Returns the index partitions that still have a temporary file.
    pub(crate) async fn delete_temp_files(
        &self,
        tenant: &TenantId,
        age: Duration,
    ) -> Result<Vec<PartitionId>, Error> {
        let Some(files) = self.local_directory() else {
            return Ok(Vec::new());
        };
        let path = files.path.join(self.tenant_path(tenant).as_ref());
        let swept = path.clone();
        let swept = takt_kit::blocking(move || open::delete_temp_files(&swept, age)).await;
        let remaining = swept.map_err(|source| Error::Directory { path, source })?;
        let partition = |object: &std::path::PathBuf| {
            let id = object.file_name()?.to_str()?.parse().ok()?;
            object.parent()?.ends_with(PARTITIONS).then_some(id)
        };
        Ok(remaining.iter().filter_map(partition).collect())
    }

    /// Starts the upload of a partition. Queries use the partition once it is [committed](crate::Catalogue::commit_with_partitions).
    #[must_use]
    pub fn upload_partition(&self, tenant: &TenantId, id: PartitionId) -> ObjectUpload {
        ObjectUpload::new(self, self.partition_path(tenant, id), Attributes::default())
    }

    /// Deletes the object of an index partition.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn delete_partition(&self, tenant: &TenantId, id: PartitionId) -> Result<(), Error> {
        self.delete(&self.partition_path(tenant, id)).await
    }
}
