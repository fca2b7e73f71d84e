//! Reads blocks and index partitions directly from a store.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use object_store::local::LocalFileSystem;
use takt_block::partition::SortedPostingRun;
use takt_kit::SystemClock;
use takt_model::TenantId;
use takt_store::{Backend, Catalogue, Metrics, S3, Settings, Store, TenantBlocks, catalogue};
use takt_testkit::{Bucket, Server, TIMEOUT, eventually};
use takt_trace::{SpanColumns, reorder};

/// Reads a tenant's blocks and partitions from the store, without the server.
pub(super) struct Stored {
    pub(super) store: Store,
    tenant: TenantId,
}

impl Stored {
    pub(super) fn of(server: &Server, tenant: &str) -> Self {
        Self::in_directory(&server.data_path("blocks"), tenant)
    }

    pub(super) fn in_directory(blocks: &Path, tenant: &str) -> Self {
        let files = LocalFileSystem::new_with_prefix(blocks);
        let files = Arc::new(files.expect("the directory exists"));
        Self {
            store: Store::from_client(files, "".into(), 0, Metrics::default()),
            tenant: TenantId::new(tenant).expect("a valid name"),
        }
    }

    pub(super) fn in_bucket(bucket: &Bucket, tenant: &str) -> Self {
        let backend = Backend::S3(S3 {
            bucket: "traces".to_owned(),
            prefix: Some("blocks".to_owned()),
            endpoint: Some(bucket.address().to_owned()),
            access_key: Some("a".into()),
            secret_key: Some("b".into()),
            insecure: true,
            forcepathstyle: true,
            ..S3::default()
        });
        let settings = Settings {
            backend,
            ..Settings::local("unused".into())
        };
        Self {
            store: Store::open(&settings, Metrics::default()).expect("valid settings"),
            tenant: TenantId::new(tenant).expect("a valid name"),
        }
    }

    pub(super) async fn blocks(&self) -> anyhow::Result<Arc<TenantBlocks>> {
        let (store, settings) = (self.store.clone(), catalogue::Settings::default());
        let catalogue = Catalogue::new(store, settings, Arc::new(SystemClock), Metrics::default());
        Ok(Box::pin(catalogue.refresh(&self.tenant)).await?)
    }

    /// Waits until the blocks satisfy a condition, and calls `meanwhile` before each attempt.
    pub(super) async fn wait_for(
        &self,
        server: &Server,
        condition: impl Fn(&TenantBlocks) -> bool,
        meanwhile: impl AsyncFn(),
    ) -> Arc<TenantBlocks> {
        let reached = eventually(TIMEOUT, || async {
            Box::pin(meanwhile()).await;
            let blocks = self.blocks().await?;
            ensure!(condition(&blocks), "{blocks:?}");
            Ok(blocks)
        });
        let reached = Box::pin(reached).await.with_context(|| server.log());
        reached.expect("the blocks reach the state")
    }

    pub(super) async fn spans(&self, blocks: &TenantBlocks) -> SpanColumns {
        let mut parts = Vec::new();
        for meta in &blocks.metas {
            let spans = Box::pin(self.store.read_all_spans(meta)).await;
            parts.push(spans.expect("the block is readable"));
        }
        reorder::join(&parts)
    }

    /// Counts the postings of a trace hash and of a value hash, including those that refer to removed blocks.
    pub(super) async fn postings(&self, blocks: &TenantBlocks, hashes: [u64; 2]) -> [usize; 2] {
        let mut counts = [0; 2];
        for partition in blocks.partitions.all() {
            let reader = self.store.partition_reader(&self.tenant, partition);
            let runs = [partition.traces, partition.values];
            for ((count, run), hash) in counts.iter_mut().zip(runs).zip(hashes) {
                let bits = SortedPostingRun::VALUE_BITS;
                let hash = SortedPostingRun::truncate_hash(hash, bits);
                let bucket = reader
                    .read_buckets(run, run.bucket_range(&(hash..=hash)))
                    .await;
                let found = bucket
                    .expect("the partition is readable")
                    .find(&[hash], bits);
                *count += found.expect("the partition is intact").len();
            }
        }
        counts
    }
}

pub(super) fn is_indexed(blocks: &TenantBlocks) -> bool {
    let mut metas = blocks.metas.iter();
    metas.all(|meta| blocks.partitions.find_for_block(meta.block).is_some())
}

pub(super) fn is_merged_and_indexed(blocks: &TenantBlocks) -> bool {
    blocks.metas.iter().any(|meta| meta.is_streamed()) && is_indexed(blocks)
}
