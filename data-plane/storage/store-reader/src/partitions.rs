//! Reads index partitions, which are stored as `<tenant>/takt/partitions/<id>` (ADR 87).

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use takt_block::Extent;
use takt_block::partition::{
    FetchedPostingBuckets, IndexPartition, PartitionId, Posting, SortedPostingRun, StripeId,
};
use takt_model::TenantId;

use crate::cache::{CachedIndexPart, IndexPartKey, shrink_to_fit};
use crate::objects::{PARTITIONS, TAKT_DIR};
use crate::{Error, StoreReader, object_error};

/// Maximum number of hash buckets of a partition that one request reads (about 3 MB).
const SCAN_BUCKETS: u64 = 2048;
/// A range of hash buckets is fetched as a whole if it has fewer than this many buckets for each one that a lookup needs.
const MAX_SCAN_RATIO: u64 = 8;
const CONCURRENT_LOOKUPS: usize = 32;
const CONCURRENT_SCANS: usize = 4;

/// Reads one index partition. If the partition is damaged, a read fails with [`Error::Partition`], and
/// [`CatalogueReader::suspect_partitions`](crate::CatalogueReader::suspect_partitions) then includes it.
#[derive(Debug, Clone, Copy)]
pub struct PartitionReader<'a> {
    store: &'a StoreReader,
    tenant: &'a TenantId,
    partition: &'a IndexPartition,
}

impl StoreReader {
    #[must_use]
    pub fn partition_reader<'a>(
        &'a self,
        tenant: &'a TenantId,
        partition: &'a IndexPartition,
    ) -> PartitionReader<'a> {
        PartitionReader {
            store: self,
            tenant,
            partition,
        }
    }

    /// Removes a partition from the set of partitions that this process has found to be damaged.
    pub fn clear_suspect_partition(&self, partition: PartitionId) {
        self.suspects.lock().remove(&partition);
    }

    pub fn partition_path(&self, tenant: &TenantId, id: PartitionId) -> Path {
        let directory = self.tenant_path(tenant).join(TAKT_DIR).join(PARTITIONS);
        directory.join(id.to_string())
    }
}

impl PartitionReader<'_> {
    /// Looks up the first `bits` bits of each hash in the sorted run `run`. Returns pairs of a truncated hash and a matching stripe.
    ///
    /// A single hash usually takes one request. If there are many hashes, those in nearby buckets share requests.
    ///
    /// # Errors
    /// When the run is unreadable or damaged.
    pub async fn find_stripes(
        &self,
        run: SortedPostingRun,
        hashes: &[u64],
        bits: u32,
    ) -> Result<Vec<(u64, StripeId)>, Error> {
        let truncated = hashes
            .iter()
            .map(|it| SortedPostingRun::truncate_hash(*it, bits));
        let mut hashes = Vec::from_iter(truncated);
        hashes.sort_unstable();
        let mut buckets = Vec::from_iter(hashes.iter().map(|it| run.bucket_for_hash(*it)));
        buckets.dedup();
        let (hashes, mut lookups, mut scans) = (Arc::<[u64]>::from(hashes), Vec::new(), Vec::new());
        for close in buckets.chunk_by(|one, next| one / SCAN_BUCKETS == next / SCAN_BUCKETS) {
            let numbers = close[0]..close[close.len() - 1] + 1;
            match close.len() > 2
                && close.len() as u64 * MAX_SCAN_RATIO > numbers.end - numbers.start
            {
                true => scans.push(
                    self.scan_buckets(run, numbers, Arc::clone(&hashes), bits)
                        .boxed(),
                ),
                false => lookups.extend(
                    close
                        .iter()
                        .map(|it| self.look_in_bucket(run, *it, &hashes, bits).boxed()),
                ),
            }
        }
        let lookups = stream::iter(lookups).buffered(CONCURRENT_LOOKUPS);
        let found = lookups.chain(stream::iter(scans).buffered(CONCURRENT_SCANS));
        let found = found.try_concat().await?.into_iter();
        let located =
            found.filter_map(|it| Some((it.hash, self.partition.stripe_for_posting(it.stripe)?)));
        Ok(located.collect())
    }

    async fn look_in_bucket(
        &self,
        run: SortedPostingRun,
        number: u64,
        hashes: &[u64],
        bits: u32,
    ) -> Result<Vec<Posting>, Error> {
        let (numbers, caches) = (number..number + 1, &self.store.caches);
        let key = IndexPartKey::new(
            self.tenant,
            self.partition.id,
            run.directory_range(&numbers).start,
        );
        if let Some(CachedIndexPart::Bucket(bucket)) = caches.parts.get(&key) {
            return bucket
                .find(hashes, bits)
                .map_err(|it| self.report_damage(it));
        }
        let slot = self
            .read_range(run.slot_range(number).unwrap_or_default())
            .await?;
        let mut bucket = match run.bucket_from_slot(number, slot) {
            Some(bucket) => bucket,
            None => self.read_buckets(run, numbers).await?,
        };
        let found = bucket
            .find(hashes, bits)
            .map_err(|it| self.report_damage(it))?;
        bucket.directory = shrink_to_fit(bucket.directory);
        bucket.data = shrink_to_fit(bucket.data);
        caches.parts.insert(key, CachedIndexPart::Bucket(bucket));
        Ok(found)
    }

    async fn scan_buckets(
        &self,
        run: SortedPostingRun,
        numbers: Range<u64>,
        hashes: Arc<[u64]>,
        bits: u32,
    ) -> Result<Vec<Posting>, Error> {
        let buckets = self.read_buckets(run, numbers).await?;
        let found = takt_kit::spawn_blocking(move || buckets.find(&hashes, bits)).await?;
        found.map_err(|it| self.report_damage(it))
    }

    /// Reads consecutive hash buckets of a sorted run of postings. Their checksums are verified later, during decoding.
    ///
    /// # Errors
    /// When the run is unreadable, or its directory is damaged.
    pub async fn read_buckets(
        &self,
        run: SortedPostingRun,
        numbers: Range<u64>,
    ) -> Result<FetchedPostingBuckets, Error> {
        let directory = self.read_range(run.directory_range(&numbers)).await?;
        let data = run.data_range(&directory);
        let data = self
            .read_range(data.map_err(|it| self.report_damage(it))?)
            .await?;
        Ok(FetchedPostingBuckets {
            run,
            numbers,
            directory,
            data,
        })
    }

    /// Reads byte ranges of the partition, such as rollups or lists of split traces, through the cache.
    ///
    /// # Errors
    /// When a range is unreadable or damaged.
    pub async fn read_extents_cached(&self, extents: &[Extent]) -> Result<Vec<Bytes>, Error> {
        let read = |missing: Vec<Extent>| async move { self.read_extents(&missing).await };
        self.store
            .caches
            .get_or_read_extents(self.tenant, self.partition.id, extents, read)
            .await
    }

    /// Reads byte ranges of the partition without the cache, and verifies their checksums.
    ///
    /// # Errors
    /// When a range is unreadable or damaged.
    pub async fn read_extents(&self, extents: &[Extent]) -> Result<Vec<Bytes>, Error> {
        let ranges: Vec<_> = extents.iter().map(Extent::range).collect();
        let parts = self.read_ranges(&ranges).await?;
        for (extent, bytes) in extents.iter().zip(&parts) {
            extent
                .verify_checksum(bytes)
                .map_err(|it| self.report_damage(it))?;
        }
        Ok(parts)
    }

    /// Reads the whole partition and verifies its checksum.
    ///
    /// # Errors
    /// When the partition is unreadable or damaged.
    pub async fn verify(&self) -> Result<(), Error> {
        let (path, size) = (self.path(), self.partition.size);
        match self.store.compute_crc(&path, size).await {
            Ok(crc) if crc == self.partition.crc => {}
            Ok(_) => return Err(self.report_damage(takt_block::Error::Checksum("the object"))),
            Err(source) => return Err(self.classify_error(source).await),
        }
        self.store.clear_suspect_partition(self.partition.id);
        Ok(())
    }

    /// Marks the partition as damaged, logs that once, and returns `source` wrapped in an `Error::Partition`.
    #[must_use]
    pub fn report_damage(&self, source: takt_block::Error) -> Error {
        let (tenant, partition) = (self.tenant, self.partition.id);
        if self.store.suspects.lock().insert(partition) {
            self.store.metrics.damaged_partitions.inc();
            tracing::warn!(%tenant, %partition, error = %source, "an index partition is damaged; queries read its blocks instead until compaction has rebuilt it");
        }
        Error::Partition { partition, source }
    }

    async fn read_range(&self, range: Range<u64>) -> Result<Bytes, Error> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let mut parts = self.read_ranges(std::slice::from_ref(&range)).await?;
        Ok(parts.pop().unwrap_or_default())
    }

    async fn read_ranges(&self, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, Error> {
        match self.store.read_ranges(&self.path(), ranges).await {
            Ok(parts) => Ok(parts),
            Err(source) => Err(self.classify_error(source).await),
        }
    }

    /// Converts a read failure to an `Error`. Reports the partition as damaged if its object is missing or has the wrong size.
    async fn classify_error(&self, source: object_store::Error) -> Error {
        let (path, size) = (self.path(), self.partition.size);
        let damage = self.store.diagnose_failed_read(&path, "the object", size);
        match damage.await {
            Some(damage) => self.report_damage(damage),
            None => object_error(&path, source),
        }
    }

    fn path(&self) -> Path {
        self.store.partition_path(self.tenant, self.partition.id)
    }
}
