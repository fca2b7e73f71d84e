//! Polling a store whose listing takes longer than a query can wait.
#![expect(clippy::unwrap_used, reason = "helpers of tests may fail loudly")]

mod fixture;

use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStore;
use object_store::memory::InMemory;
use object_store::path::Path;
use takt_kit::SystemClock;
use takt_model::TenantId;
use takt_store::{Catalogue, Metrics, Store, catalogue};
use takt_testkit::Shim;
use tokio::time::sleep;

const POLL: Duration = Duration::from_secs(60);
const SECOND: Duration = Duration::from_secs(1);

/// A process that writes blocks, and one that reads them over a slow connection.
struct World {
    writer: Store,
    link: Shim,
    reader: Catalogue,
}

impl World {
    fn new(latency: Duration) -> Self {
        let store = |objects: Arc<dyn ObjectStore>| {
            Store::over(objects, Path::default(), 0, Metrics::default())
        };
        let bucket = Arc::new(InMemory::new());
        let link = Shim::new(bucket.clone(), latency);
        let settings = catalogue::Settings {
            poll: POLL,
            ..catalogue::Settings::default()
        };
        let (slow, clock) = (store(Arc::new(link.clone())), Arc::new(SystemClock));
        Self {
            writer: store(bucket),
            reader: Catalogue::new(slow, settings, clock, Metrics::default()),
            link,
        }
    }

    async fn write(&self, id: u128) {
        let block = fixture::block(id, "shop", 1);
        self.writer.put_block(&block).await.unwrap();
    }

    /// Returns the number of blocks that a query sees, and whether its result is complete.
    async fn query(&self) -> (usize, bool) {
        let tenant = TenantId::new("shop").unwrap();
        let listed = self.reader.blocks(&tenant).await.unwrap();
        (listed.blocks.metas.len(), listed.lacks.is_none())
    }
}

#[tokio::test(start_paused = true)]
async fn a_poll_finishes_after_the_query_has_stopped_waiting() {
    let world = World::new(4 * SECOND);
    world.write(1).await;
    assert_eq!(world.query().await, (1, true));

    sleep(3 * POLL).await;
    world.write(2).await;
    assert_eq!(world.query().await, (1, false));
    sleep(POLL / 2).await;
    assert_eq!(world.query().await, (2, true));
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
    let requests = world.link.requests();
    sleep(10 * POLL).await;
    assert_eq!(world.link.requests(), requests);
}

#[tokio::test(start_paused = true)]
async fn a_fast_store_is_polled_only_when_the_list_is_out_of_date() {
    let world = World::new(Duration::from_millis(20));
    world.write(1).await;
    world.query().await;
    let requests = world.link.requests();
    sleep(POLL.saturating_sub(Duration::from_millis(100))).await;
    assert_eq!(world.query().await, (1, true));
    sleep(SECOND).await;
    assert_eq!(world.link.requests(), requests);
}

#[tokio::test(start_paused = true)]
async fn results_are_partial_while_a_slow_store_fails_and_complete_afterwards() {
    let world = World::new(4 * SECOND);
    world.write(1).await;
    world.query().await;
    world.link.go_away(true);
    world.write(2).await;
    sleep(POLL).await;
    for _ in 0..POLL.as_secs() {
        assert_eq!(world.query().await, (1, false));
        sleep(SECOND).await;
    }
    world.link.go_away(false);
    for _ in 0..POLL.as_secs() {
        world.query().await;
        sleep(SECOND).await;
    }
    assert_eq!(world.query().await, (2, true));
}
