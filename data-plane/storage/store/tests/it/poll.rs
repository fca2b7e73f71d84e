//! Polling a store whose listing takes longer than a query can wait.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use takt_block::{BlockMeta, BlockSpec, NativeMeta};
use takt_kit::SystemClock;
use takt_model::{BlockFormat, BlockId, TenantId};
use takt_store::{Catalogue, Metrics, Store, catalogue};
use takt_testkit::StoreProxy;
use tokio::time::sleep;

use crate::fixture;

const POLL: Duration = Duration::from_secs(60);
const SECOND: Duration = Duration::from_secs(1);

/// A process that writes blocks, and one that reads them over a slow connection.
struct World {
    bucket: Arc<InMemory>,
    writer: Store,
    link: StoreProxy,
    reader: Catalogue,
}

impl World {
    fn new(latency: Duration) -> Self {
        let store = |objects: Arc<dyn ObjectStore>| {
            Store::from_client(objects, Path::default(), 0, Metrics::default())
        };
        let bucket = Arc::new(InMemory::new());
        let link = StoreProxy::new(bucket.clone(), latency);
        let settings = catalogue::Settings {
            poll: POLL,
            ..catalogue::Settings::default()
        };
        let (slow, clock) = (store(Arc::new(link.clone())), Arc::new(SystemClock));
        Self {
            writer: store(bucket.clone()),
            bucket,
            reader: Catalogue::new(slow, settings, clock, Metrics::default()),
            link,
        }
    }

    async fn write(&self, id: u128) {
        let block = fixture::block(id, "shop", 1);
        self.writer.put_block(&block).await.unwrap();
    }

    /// Stores the metadata of some blocks as Tempo does, and returns its size. A poll reads nothing else of a block.
    async fn write_as_tempo(&self, numbers: Range<u128>) -> u64 {
        let spec = BlockSpec {
            format: BlockFormat::Vparquet4,
            ..BlockSpec::new(BlockId(uuid::Uuid::nil()), TenantId::new("shop").unwrap())
        };
        let (template, mut bytes) = (fixture::block_of(&spec, 1).meta, 0);
        for number in numbers {
            let id = uuid::Builder::from_random_bytes(number.to_le_bytes());
            let meta = BlockMeta {
                block: BlockId(id.into_uuid()),
                takt: NativeMeta::default(),
                ..template.clone()
            };
            let path = Path::from(format!("shop/{}/meta.json", meta.block));
            let json = meta.to_json();
            bytes += json.len() as u64;
            self.bucket.put(&path, json.into()).await.unwrap();
        }
        bytes
    }

    /// Returns the number of blocks that a query sees, and whether its result is complete.
    async fn query(&self) -> (usize, bool) {
        let tenant = TenantId::new("shop").unwrap();
        let listed = self.reader.blocks(&tenant).await.unwrap();
        (listed.blocks.metas.len(), listed.partial_reason.is_none())
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_waits_for_the_poll_of_a_slow_store() {
    for latency in [5 * SECOND / 2, 5 * SECOND] {
        let world = World::new(latency);
        world.write(1).await;
        assert_eq!(world.query().await, (1, true));

        sleep(3 * POLL).await;
        world.write(2).await;
        assert_eq!(world.query().await, (2, true), "{latency:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_poll_finishes_after_the_query_has_stopped_waiting() {
    let world = World::new(8 * SECOND);
    world.write(1).await;
    assert_eq!(world.query().await, (1, true));

    sleep(3 * POLL).await;
    world.write(2).await;
    assert_eq!(world.query().await, (1, false));
    sleep(POLL / 2).await;
    assert_eq!(world.query().await, (2, true));
}

#[tokio::test(start_paused = true)]
async fn a_new_block_is_seen_among_thousands_of_tempos_and_each_meta_is_read_once() {
    // A listing needs one request for each thousand names, so it takes at least six seconds.
    let world = World::new(2 * SECOND);
    let mut bytes = world.write_as_tempo(0..3000).await;
    assert_eq!(world.query().await, (3000, true));
    assert_eq!(world.link.read_bytes(), bytes);

    sleep(3 * POLL).await;
    bytes += world.write_as_tempo(3000..3001).await;
    assert_eq!(world.query().await, (3001, true));
    assert_eq!(world.link.read_bytes(), bytes);

    sleep(3 * POLL).await;
    // The list was stale, so a complete result means that another poll has finished.
    assert_eq!(world.query().await, (3001, true));
    assert_eq!(world.link.read_bytes(), bytes);
}

#[tokio::test(start_paused = true)]
async fn regular_queries_are_never_partial_although_polls_are_slow() {
    for every in [SECOND, POLL / 2] {
        let world = World::new(4 * SECOND);
        for blocks in 1..=4 {
            world.write(blocks as u128).await;
            for _ in 0..2 * POLL.as_secs() / every.as_secs() {
                assert!(world.query().await.1, "every {every:?}");
                sleep(every).await;
            }
            assert_eq!(world.query().await, (blocks, true));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn early_polls_stop_when_queries_do() {
    let world = World::new(4 * SECOND);
    world.write(1).await;
    world.query().await;
    sleep(2 * POLL).await;
    let requests = world.link.request_count();
    sleep(10 * POLL).await;
    assert_eq!(world.link.request_count(), requests);
}

#[tokio::test(start_paused = true)]
async fn a_fast_store_is_polled_only_when_the_list_is_out_of_date() {
    let world = World::new(Duration::from_millis(20));
    world.write(1).await;
    world.query().await;
    let requests = world.link.request_count();
    sleep(POLL.saturating_sub(Duration::from_millis(100))).await;
    assert_eq!(world.query().await, (1, true));
    sleep(SECOND).await;
    assert_eq!(world.link.request_count(), requests);
}

#[tokio::test(start_paused = true)]
async fn results_are_partial_while_a_slow_store_fails_and_complete_afterwards() {
    let world = World::new(4 * SECOND);
    world.write(1).await;
    world.query().await;
    world.link.set_unavailable(true);
    world.write(2).await;
    sleep(POLL).await;
    for _ in 0..POLL.as_secs() {
        assert_eq!(world.query().await, (1, false));
        sleep(SECOND).await;
    }
    world.link.set_unavailable(false);
    for _ in 0..POLL.as_secs() {
        world.query().await;
        sleep(SECOND).await;
    }
    assert_eq!(world.query().await, (2, true));
}
