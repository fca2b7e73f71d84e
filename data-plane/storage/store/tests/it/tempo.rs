//! A bucket that Takt shares with a Tempo, takes over from it, or hands back.

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use takt_block::{BlockSpec, EncodedBlock, NativeMeta};
use takt_kit::{Clock, SystemClock};
use takt_model::{BlockFormat, BlockId, TenantId, TraceId, UnixNano};
use takt_store::catalogue::{self, CommitError};
use takt_store::{Catalogue, Error, Metrics, Store};
use takt_testkit::{StoreProxy, eventually};

use crate::fixture;

#[derive(Debug, Default)]
struct Bucket(Arc<InMemory>);

/// Past every grace.
#[derive(Debug)]
struct InAWeek;

impl Clock for InAWeek {
    fn now(&self) -> UnixNano {
        SystemClock.now().plus(Duration::from_hours(7 * 24))
    }
}

fn tenant() -> TenantId {
    TenantId::for_single_tenant_mode()
}

fn path(block: BlockId, name: &str) -> Path {
    format!("{}/{block}/{name}", tenant()).into()
}

fn of_takt(format: BlockFormat, replaces: &[BlockId]) -> EncodedBlock {
    let spec = BlockSpec {
        format,
        replaces: replaces.to_vec(),
        ..BlockSpec::new(takt_kit::ids::new_block_id(&SystemClock), tenant())
    };
    fixture::block_of(&spec, 3)
}

fn catalogue_over(objects: Arc<dyn ObjectStore>, adopts: bool) -> Catalogue {
    let store = Store::from_client(objects, Path::default(), 1 << 20, Metrics::default());
    let (store, settings) = (
        store.with_modifiable_tempo_blocks(adopts),
        catalogue::Settings::default(),
    );
    Catalogue::new(store, settings, Arc::new(InAWeek), Metrics::default())
}

impl Bucket {
    /// As a process that starts in a week, by its own clock and by the store's.
    fn catalogue(&self, adopts: bool) -> Catalogue {
        let objects = StoreProxy::new(self.0.clone(), Duration::ZERO).with_clock(Arc::new(InAWeek));
        catalogue_over(Arc::new(objects), adopts)
    }

    /// The store dates what this catalogue writes with the current time.
    fn writer(&self) -> Catalogue {
        catalogue_over(self.0.clone(), false)
    }

    /// With an id that begins so, and a meta that says nothing of Takt's.
    async fn tempo_writes(&self, first: u8) -> BlockId {
        let id = BlockId(uuid::Builder::from_random_bytes([first; 16]).into_uuid());
        let mut block = of_takt(BlockFormat::Vparquet4, &[]);
        (block.meta.block, block.meta.takt) = (id, NativeMeta::default());
        self.catalogue(false)
            .store()
            .put_block(&block)
            .await
            .unwrap();
        self.tempo_lists().await;
        id
    }

    async fn tempo_lists(&self) {
        let index = format!("{}/index.json.gz", tenant()).into();
        self.0.put(&index, "Tempo's".into()).await.unwrap();
    }

    async fn tempo_marks(&self, block: BlockId) {
        let (from, to) = (path(block, "meta.json"), path(block, "meta.compacted.json"));
        self.0.rename(&from, &to).await.unwrap();
    }

    /// Below the tenant, but for Takt's catalogue.
    async fn names(&self, below: impl ToString) -> Vec<String> {
        let below = Path::from(format!("{}/{}", tenant(), below.to_string()));
        let all: Vec<_> = self.0.list(Some(&below)).try_collect().await.unwrap();
        let all = all
            .iter()
            .filter(|it| !it.location.as_ref().contains("/takt/"));
        all.map(|it| it.location.filename().unwrap().to_owned())
            .collect()
    }
}

async fn counted(catalogue: &Catalogue) -> Vec<BlockId> {
    let blocks = catalogue.refresh(&tenant()).await.unwrap();
    assert_eq!(blocks.unreadable, []);
    let mut blocks: Vec<_> = blocks.metas.iter().map(|meta| meta.block).collect();
    blocks.sort();
    blocks
}

#[tokio::test]
async fn what_tempo_merges_is_seen_whatever_takts_index_says() {
    let bucket = Bucket::default();
    let (catalogue, old) = (bucket.catalogue(false), bucket.tempo_writes(0xaa).await);
    catalogue.clean_up(&tenant(), Duration::ZERO).await.unwrap();
    assert_eq!(counted(&catalogue).await, [old]);
    // Before all ids of Takt's, where a look for what is new does not go.
    let merged = bucket.tempo_writes(0x00).await;
    bucket.tempo_marks(old).await;
    assert_eq!(counted(&catalogue).await, [merged]);
    assert_eq!(counted(&bucket.catalogue(false)).await, [merged]);
}

#[tokio::test]
async fn nothing_of_tempos_is_touched_until_it_is_adopted() {
    let bucket = Bucket::default();
    let [live, compacted, unfinished] = [
        bucket.tempo_writes(1).await,
        bucket.tempo_writes(2).await,
        bucket.tempo_writes(3).await,
    ];
    bucket.tempo_marks(compacted).await;
    bucket
        .0
        .delete(&path(unfinished, "meta.json"))
        .await
        .unwrap();
    let (before, catalogue) = (bucket.names("").await, bucket.catalogue(false));
    assert_eq!(counted(&catalogue).await, [live]);
    let refused = fixture::remove(&catalogue, &tenant(), live).await;
    assert!(
        matches!(refused, Err(CommitError::Store(Error::Foreign(_)))),
        "{refused:?}"
    );
    assert!(
        catalogue
            .stage_block(&of_takt(BlockFormat::Native, &[live]))
            .await
            .is_err()
    );
    catalogue.clean_up(&tenant(), Duration::ZERO).await.unwrap();
    catalogue.hand_over_to_tempo(&tenant()).await.unwrap();
    catalogue.store().delete_tenant(&tenant()).await.unwrap();
    assert_eq!(bucket.names("").await, before);
    let index = bucket
        .0
        .get(&format!("{}/index.json.gz", tenant()).into())
        .await;
    assert_eq!(index.unwrap().bytes().await.unwrap(), "Tempo's");

    let catalogue = bucket.catalogue(true);
    fixture::remove(&catalogue, &tenant(), live).await.unwrap();
    catalogue.clean_up(&tenant(), Duration::ZERO).await.unwrap();
    assert_eq!(bucket.names("").await, [""; 0]);
}

#[tokio::test]
async fn a_tempo_sees_each_span_once_after_a_conversion_that_was_killed_and_repeated() {
    let bucket = Bucket::default();
    let (catalogue, source) = (bucket.catalogue(false), of_takt(BlockFormat::Native, &[]));
    catalogue.store().put_block(&source).await.unwrap();
    let source = source.meta.block;
    let [mut killed, repeated] = [(); 2].map(|()| of_takt(BlockFormat::Vparquet5, &[source]));
    killed.meta.takt.is_part = true;
    bucket.writer().stage_block(&killed).await.unwrap();
    let killed = killed.meta.block;
    assert!(
        bucket
            .names(killed)
            .await
            .contains(&"nocompact.flg".to_owned())
    );
    assert_eq!(counted(&catalogue).await, [source]);

    let without_index = Bucket(Arc::new(bucket.0.fork()));
    without_index
        .0
        .delete(&format!("{}/takt/index", tenant()).into())
        .await
        .unwrap();
    assert!(
        counted(&without_index.catalogue(false))
            .await
            .contains(&source),
        "a part replaces nothing"
    );

    fixture::replace(&catalogue, &repeated).await.unwrap();
    catalogue.hand_over_to_tempo(&tenant()).await.unwrap();
    let names = bucket.names("").await;
    assert_eq!(
        names.iter().filter(|name| *name == "meta.json").count(),
        1,
        "{names:?}"
    );
    assert!(names.ends_with(&["index.json.gz", "index.pb.zst"].map(str::to_owned)));
    let repeated = repeated.meta.block;
    assert_eq!(
        bucket.names(repeated).await,
        ["bloom-0", "data.parquet", "index", "meta.json"]
    );

    fixture::remove(&catalogue, &tenant(), repeated)
        .await
        .unwrap();
    assert_eq!(
        bucket.names(repeated).await,
        ["bloom-0", "data.parquet", "index", "meta.compacted.json"]
    );
    catalogue.clean_up(&tenant(), Duration::ZERO).await.unwrap();
    assert_eq!(bucket.names("").await, [""; 0]);
}

#[tokio::test]
async fn a_trace_is_looked_for_in_the_bloom_filter_alone_and_one_that_lies_is_damage() {
    let bucket = Bucket::default();
    let (catalogue, block) = (bucket.catalogue(false), bucket.tempo_writes(1).await);
    let (store, listed) = (
        catalogue.store(),
        catalogue.refresh(&tenant()).await.unwrap(),
    );
    let meta = &listed.metas[0];
    store.verify_block(meta).await.unwrap();
    let bloom = bucket.0.get(&path(block, "bloom-0")).await.unwrap();
    let mut bloom = bloom.bytes().await.unwrap().to_vec();
    let without_data = Bucket(Arc::new(bucket.0.fork()));
    without_data
        .0
        .delete(&path(block, "data.parquet"))
        .await
        .unwrap();
    for (trace, is_there) in [(3, true), (4, false)] {
        let may = without_data
            .catalogue(false)
            .store()
            .may_contain(meta, TraceId([trace; 16]))
            .await;
        assert_eq!(may.unwrap(), is_there);
    }
    bloom[24..].fill(0);
    bucket
        .0
        .put(&path(block, "bloom-0"), bloom.into())
        .await
        .unwrap();
    assert_eq!(
        store.verify_block(meta).await.unwrap_err().damaged_block(),
        Some(block)
    );
    bucket.0.delete(&path(block, "bloom-0")).await.unwrap();
    assert!(store.may_contain(meta, TraceId([3; 16])).await.unwrap());
}

#[tokio::test]
async fn a_damaged_bloom_filter_hides_no_trace_of_a_block_that_takt_wrote() {
    let catalogue = Bucket::default().catalogue(false);
    let mut block = of_takt(BlockFormat::Vparquet4, &[]);
    let mut bloom = block.blooms[0].to_vec();
    bloom[24..].fill(0);
    block.blooms[0] = bloom.into();
    let store = catalogue.store();
    store.put_block(&block).await.unwrap();
    let meta = block.meta.without_trace_filter();
    assert!(store.may_contain(&meta, TraceId([3; 16])).await.unwrap());
}

#[tokio::test]
async fn a_meta_cannot_lead_to_the_blocks_of_another_tenant() {
    let bucket = Bucket::default();
    let block = bucket.tempo_writes(1).await;
    let copy = format!("other/{block}/meta.json").into();
    bucket
        .0
        .copy(&path(block, "meta.json"), &copy)
        .await
        .unwrap();
    let listed = bucket
        .catalogue(false)
        .refresh(&TenantId::new("other").unwrap())
        .await
        .unwrap();
    assert!(
        listed.metas.is_empty() && listed.unreadable[0].reason.contains("single-tenant"),
        "{listed:?}"
    );
}

#[tokio::test]
async fn a_block_that_tempo_writes_anew_is_read_anew_and_is_tempos_whatever_its_id() {
    let (bucket, mut block) = (Bucket::default(), of_takt(BlockFormat::Vparquet4, &[]));
    let (catalogue, id) = (bucket.catalogue(false), block.meta.block);
    block.meta.takt = NativeMeta::default();
    bucket.writer().store().put_block(&block).await.unwrap();
    let traces = async |catalogue: &Catalogue| {
        let listed = catalogue.refresh(&tenant()).await.unwrap();
        catalogue
            .store()
            .open_cached(&listed.metas[0])
            .await
            .unwrap()
            .trace_ids()
            .len()
    };
    bucket.tempo_lists().await;
    assert!(
        !catalogue.hand_over_to_tempo(&tenant()).await.unwrap(),
        "the list is Tempo's"
    );
    assert_eq!(traces(&catalogue).await, 3);
    assert!(fixture::remove(&catalogue, &tenant(), id).await.is_err());

    // The catalogue compares modification times in whole seconds.
    let first_write = bucket.0.head(&path(id, "meta.json")).await.unwrap();
    let first_write = u64::try_from(first_write.last_modified.timestamp()).unwrap();
    let next_second = eventually(Duration::from_secs(10), || async {
        anyhow::ensure!(SystemClock.now().as_secs() > first_write);
        Ok(())
    });
    next_second.await.unwrap();
    let spec = BlockSpec {
        format: BlockFormat::Vparquet5,
        ..BlockSpec::new(id, tenant())
    };
    let mut rewritten = fixture::block_of(&spec, 5);
    rewritten.meta.takt = NativeMeta::default();
    catalogue.store().delete_block(&tenant(), id).await.unwrap();
    bucket.writer().store().put_block(&rewritten).await.unwrap();
    assert_eq!(
        (
            traces(&catalogue).await,
            traces(&bucket.catalogue(false)).await
        ),
        (5, 5)
    );
}
