//! Blocks whose objects were deleted from the store without a change record.

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore as _, ObjectStoreExt as _};
use takt_block::{BlockSpec, EncodedBlock};
use takt_kit::{Clock as _, ManualClock, SystemClock};
use takt_model::{BlockFormat, TenantId};
use takt_store::{Catalogue, Metrics, Store, catalogue};
use takt_testkit::StoreProxy;

use crate::fixture;

/// A bucket with one block.
struct Bucket {
    objects: Arc<InMemory>,
    proxy: StoreProxy,
    clock: ManualClock,
    block: EncodedBlock,
}

fn tenant() -> TenantId {
    TenantId::for_single_tenant_mode()
}

impl Bucket {
    async fn new(format: BlockFormat) -> Self {
        let objects = Arc::new(InMemory::new());
        let clock = ManualClock::new(SystemClock.now());
        let proxy = StoreProxy::new(objects.clone(), Duration::ZERO);
        let spec = BlockSpec {
            format,
            ..BlockSpec::new(takt_kit::ids::new_block_id(&clock), tenant())
        };
        let bucket = Self {
            objects,
            proxy: proxy.with_clock(Arc::new(clock.clone())),
            clock,
            block: fixture::block_of(&spec, 3),
        };
        bucket.put_block().await;
        bucket
    }

    async fn put_block(&self) {
        self.start().store().put_block(&self.block).await.unwrap();
    }

    /// Returns the catalogue of a process that has just started.
    fn start(&self) -> Catalogue {
        self.start_with(self.proxy.clone())
    }

    fn start_with(&self, proxy: StoreProxy) -> Catalogue {
        let store = Store::from_client(Arc::new(proxy), Path::default(), 0, Metrics::default());
        let (settings, clock) = (catalogue::Settings::default(), self.clock.clone());
        Catalogue::new(store, settings, Arc::new(clock), Metrics::default())
    }

    async fn block_objects(&self) -> Vec<Path> {
        let dir = Path::from(format!("{}/{}", tenant(), self.block.meta.block));
        let listed = self.objects.list(Some(&dir)).map_ok(|it| it.location);
        listed.try_collect().await.unwrap()
    }

    async fn delete_directory(&self) {
        for path in self.block_objects().await {
            self.objects.delete(&path).await.unwrap();
        }
    }
}

/// Runs the maintenance that the planner runs for a tenant.
async fn maintain(catalogue: &Catalogue) {
    let tenant = tenant();
    catalogue.refresh(&tenant).await.unwrap();
    let repair = catalogue.reactivate_repaired_blocks(&tenant);
    Box::pin(repair).await.unwrap();
    let cleanup = catalogue.clean_up(&tenant, Duration::ZERO);
    Box::pin(cleanup).await.unwrap();
}

/// Returns the numbers of active and of unreadable blocks.
async fn counts(catalogue: &Catalogue) -> (usize, usize) {
    let blocks = catalogue.refresh(&tenant()).await.unwrap();
    (blocks.metas.len(), blocks.unreadable.len())
}

#[tokio::test]
async fn a_block_without_its_meta_json_stays_readable() {
    for format in BlockFormat::ALL {
        let bucket = Bucket::new(format).await;
        maintain(&bucket.start()).await;
        let meta = &bucket.block.meta;
        let path = Path::from(format!("{}/{}/meta.json", tenant(), meta.block));
        bucket.objects.delete(&path).await.unwrap();
        for _ in 0..2 {
            bucket.clock.advance(Duration::from_hours(48));
            maintain(&bucket.start()).await;
        }
        let reader = bucket.start();
        assert_eq!(counts(&reader).await, (1, 0), "{format:?}");
        Box::pin(reader.store().verify_block(meta)).await.unwrap();
    }
}

#[tokio::test]
async fn a_vanished_block_is_unreadable_until_it_is_restored_or_dismissed() {
    for (is_indexed, is_restored) in [(true, true), (true, false), (false, true), (false, false)] {
        let case = format!("indexed: {is_indexed}, restored: {is_restored}");
        let bucket = Bucket::new(BlockFormat::Native).await;
        let running = bucket.start();
        if is_indexed {
            maintain(&bucket.start()).await;
        }
        assert_eq!(counts(&running).await, (1, 0));
        bucket.delete_directory().await;
        maintain(&running).await;
        for _ in 0..3 {
            assert_eq!(counts(&running).await, (0, 1), "{case}");
            assert_eq!(counts(&bucket.start()).await, (0, 1), "{case}");
            bucket.clock.advance(Duration::from_hours(48));
            maintain(&bucket.start()).await;
        }
        match is_restored {
            true => bucket.put_block().await,
            false => bucket.delete_directory().await,
        }
        maintain(&running).await;
        for catalogue in [running, bucket.start()] {
            let expected = (usize::from(is_restored), 0);
            assert_eq!(counts(&catalogue).await, expected, "{case}");
        }
    }
}

#[tokio::test]
async fn deleting_the_directory_of_a_damaged_block_clears_it() {
    let (bucket, tenant) = (Bucket::new(BlockFormat::Native).await, tenant());
    let running = bucket.start();
    maintain(&running).await;
    let quarantine = running.quarantine(&tenant, bucket.block.meta.block, "damaged".to_owned());
    Box::pin(quarantine).await.unwrap();
    bucket.delete_directory().await;
    let repair = running.reactivate_repaired_blocks(&tenant);
    Box::pin(repair).await.unwrap();
    assert_eq!(counts(&running).await, (0, 0));
    assert_eq!(counts(&bucket.start()).await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_block_that_another_process_removes_is_never_reported_as_missing() {
    // The removal happens between any two requests of the slow process.
    for after in (5..120).step_by(10) {
        let bucket = Bucket::new(BlockFormat::Native).await;
        let proxy = StoreProxy::new(bucket.objects.clone(), Duration::from_secs(10));
        let (fast, slow, idle) = (bucket.start(), bucket.start_with(proxy), bucket.start());
        maintain(&fast).await;
        assert_eq!(counts(&idle).await, (1, 0));
        let remove = async {
            tokio::time::sleep(Duration::from_secs(after)).await;
            let (tenant, block) = (tenant(), bucket.block.meta.block);
            fixture::remove(&fast, &tenant, block).await.unwrap();
            maintain(&fast).await;
            maintain(&fast).await;
        };
        tokio::join!(Box::pin(maintain(&slow)), Box::pin(remove));
        for catalogue in [fast, slow, idle, bucket.start()] {
            assert_eq!(counts(&catalogue).await, (0, 0), "after {after} s");
        }
        assert!(bucket.block_objects().await.is_empty(), "after {after} s");
    }
}
