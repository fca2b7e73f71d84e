//! A process stops using the blocks that another process has removed, although it has them cached.

use std::sync::Arc;
use std::time::Duration;

use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use takt_kit::{StoreAccess, StoreAccessLevel, SystemClock};
use takt_model::{BlockId, TenantId, UnixNano};
use takt_store::{BlockDisposal, Catalogue, Error, Metrics, Store, catalogue};
use takt_testkit::StoreProxy;
use tokio::time::{sleep, timeout};

use crate::fixture;

/// The time within which a process of another installation must notice a removal.
const PROMISED: Duration = Duration::from_secs(15);

/// The owner of a store, and another process that has loaded the list of the tenant's two blocks.
struct World {
    tenant: TenantId,
    bucket: Arc<InMemory>,
    owner: Catalogue,
    link: StoreProxy,
    reader: Catalogue,
}

impl World {
    async fn read_only() -> Self {
        Self::new(StoreAccessLevel::ReadOnly(String::new())).await
    }

    async fn new(reader_access: StoreAccessLevel) -> Self {
        Self::with_latency(reader_access, Duration::from_millis(30)).await
    }

    async fn with_latency(reader_access: StoreAccessLevel, latency: Duration) -> Self {
        let open = |objects: Arc<dyn ObjectStore>, access| {
            let store = Store::from_client(objects, Path::default(), 0, Metrics::default());
            let store = store.with_access(StoreAccess::new(access));
            let settings = catalogue::Settings::default();
            Catalogue::new(store, settings, Arc::new(SystemClock), Metrics::default())
        };
        let bucket = Arc::new(InMemory::new());
        let link = StoreProxy::new(bucket.clone(), latency);
        let world = Self {
            tenant: TenantId::new("shop").unwrap(),
            owner: open(bucket.clone(), StoreAccessLevel::Owner),
            reader: open(Arc::new(link.clone()), reader_access),
            bucket,
            link,
        };

        for id in [1, 2] {
            let block = fixture::block(id, "shop", 1);
            world.owner.store().put_block(&block).await.unwrap();
        }
        assert_eq!(world.query().await.unwrap(), 2);
        world
    }

    async fn remove_block(&self, id: u128, disposal: BlockDisposal) {
        let removes = vec![BlockId(uuid::Uuid::from_u128(id))];
        let tenant = &self.tenant;
        let commit = self.owner.commit(tenant, Vec::new(), removes, disposal);
        Box::pin(commit).await.unwrap();
    }

    async fn redact_block(&self, id: u128) {
        self.remove_block(id, BlockDisposal::Delete).await;
        let cleaned = self.owner.clean_up(&self.tenant, Duration::ZERO);
        Box::pin(cleaned).await.unwrap();
    }

    /// Returns the number of blocks that a query of the reader sees.
    async fn query(&self) -> Result<usize, Error> {
        let listed = Box::pin(self.reader.blocks(&self.tenant)).await?;
        Ok(listed.blocks.metas.len())
    }

    async fn query_later(&self) -> usize {
        sleep(PROMISED).await;
        self.query().await.unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn another_installation_notices_a_redaction_and_retention() {
    for access in [StoreAccessLevel::ReadOnly, StoreAccessLevel::AppendOnly] {
        let world = World::new(access(String::new())).await;
        world.redact_block(1).await;
        assert_eq!(world.query_later().await, 1);

        // This commit leaves the catalogue index as it is.
        world.remove_block(2, BlockDisposal::Expire).await;
        assert_eq!(world.query_later().await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_only_process_notices_the_deletion_of_a_tenant() {
    for has_index in [false, true] {
        let world = World::read_only().await;
        if has_index {
            world.redact_block(1).await;
            assert_eq!(world.query_later().await, 1);
        }

        let store = world.owner.store();
        store.delete_tenant(&world.tenant).await.unwrap();
        assert_eq!(world.query_later().await, 0, "has index: {has_index}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_tenant_costs_nothing_and_an_unchanged_one_two_requests() {
    let world = World::read_only().await;
    // With Tempo's list of blocks in the directory, every poll lists all objects.
    let of_tempo = Path::from("shop/index.json.gz");
    world.bucket.put(&of_tempo, "".into()).await.unwrap();
    world.redact_block(1).await;
    assert_eq!(world.query_later().await, 1);

    let requests = world.link.request_count();
    sleep(4 * PROMISED).await;
    assert_eq!(world.link.request_count(), requests);

    for _ in 0..5 {
        assert_eq!(world.query().await.unwrap(), 1);
    }
    assert_eq!(world.link.request_count(), requests + 2);
}

#[tokio::test(start_paused = true)]
async fn a_read_only_process_uses_no_old_list_while_the_store_is_unavailable() {
    let world = World::read_only().await;
    world.link.set_unavailable(true);
    world.redact_block(1).await;
    sleep(PROMISED).await;
    assert!(world.query().await.unwrap_err().is_failed_request());

    world.link.set_unavailable(false);
    assert_eq!(world.query().await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_query_waits_for_a_slow_store_to_reload_a_list() {
    for latency in [2500, 5000].map(Duration::from_millis) {
        let world = World::with_latency(StoreAccessLevel::ReadOnly(String::new()), latency).await;
        world.redact_block(1).await;
        assert_eq!(world.query_later().await, 1);

        world.remove_block(2, BlockDisposal::Expire).await;
        assert_eq!(world.query_later().await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_does_not_wait_for_a_hanging_store_to_confirm_a_list() {
    let latency = Duration::from_secs(20);
    let world = World::with_latency(StoreAccessLevel::ReadOnly(String::new()), latency).await;
    sleep(PROMISED).await;

    let result = timeout(latency / 2, world.query()).await.unwrap();
    assert!(result.unwrap_err().is_failed_request());
}

#[tokio::test(start_paused = true)]
async fn a_cluster_member_uses_no_list_from_before_a_redaction() {
    let world = World::new(StoreAccessLevel::Owner).await;
    world.link.set_unavailable(true);
    world.redact_block(1).await;
    world.reader.observe_redaction(UnixNano(1));
    assert!(world.query().await.unwrap_err().is_failed_request());

    world.link.set_unavailable(false);
    assert_eq!(world.query().await.unwrap(), 1);
}
