//! Every backend behaves alike: the same suite over memory, a directory, and the real servers whose
//! endpoints are in the environment (`make test-all` starts them).

use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use takt_block::partition::{
    ComparisonCoverage, IndexPartition, PostingRunWriter, SortedPostingRun,
};
use takt_block::{
    AttributeKeyCounts, BlockSpec, EncodedBlock, Extent, RowSelector, StripedBlockWriter,
};
use takt_journal::{AppendError, JournalEngine as _, Offset, Topic, bucket};
use takt_kit::{Clock as _, ManualClock, SystemClock, Tasks};
use takt_model::{BlockId, TenantId, TraceId, UnixNano};
use takt_store::catalogue::{self, CommitError};
use takt_store::{
    Azure, Backend, BlockDisposal, Catalogue, Error, Gcs, Metrics, PartitionChange, S3, Settings,
    Store, TenantBlocks,
};
use takt_test_clock::fast_forward;
use takt_testkit::{Bucket, StoreProxy, emulator_url, eventually};
use takt_trace::{Column, Projection};

use crate::fixture::{block, block_of, remove, replace, spans};

const LARGE_TENANT_TRACES: u64 = 1 << 20;

/// Returns a small block whose metadata states `traces` as its number of traces.
fn block_claiming(id: u128, tenant: &str, traces: u64) -> EncodedBlock {
    let mut block = block(id, tenant, 3);
    block.meta.traces = traces;
    block
}

/// What every store must do. Ids and tenants are fixed, so a store is given once.
async fn suite(store: Store) {
    let (first, second) = (block(1, "a", 3), block(2, "b*", 9));
    let id = first.meta.block;
    let tenant = first.meta.tenant.clone();
    assert!(!store.has_block(&tenant, id).await.unwrap());
    store.put_block(&first).await.unwrap();
    store.put_block(&second).await.unwrap();
    assert!(store.has_block(&tenant, id).await.unwrap());
    assert_eq!(
        store
            .list_tenants()
            .await
            .unwrap()
            .iter()
            .map(TenantId::as_str)
            .collect::<Vec<_>>(),
        ["a", "b*"]
    );
    store.put_block(&first).await.unwrap();
    let other = block(1, "a", 4);
    let taken = store.put_block(&other).await.unwrap_err().to_string();
    assert!(taken.contains("a different block with id"), "{taken}");
    store.put_block(&first).await.unwrap();

    let catalogue = catalogue(&store);
    let listed = catalogue.blocks(&tenant).await.unwrap().blocks;
    assert_eq!(*listed.metas[0], first.meta);
    let stripes = store.read_stripes(&listed.metas[0]).await.unwrap();
    let opened = store.open_cached(&stripes[0]).await.unwrap();
    let found = opened.find(TraceId([2; 16])).unwrap();
    let columns = store
        .read_columns(
            &opened,
            found.group,
            &Projection::All,
            RowSelector::Ranges(vec![found.rows.clone()]),
            takt_kit::spawn_blocking,
        )
        .await
        .unwrap();
    assert_eq!(
        (columns.len(), columns.names.text(columns.name[0])),
        (1, "span 2")
    );
    let names = Projection::only([Column::Name]);
    for (rows, spans) in [
        (RowSelector::All, 3),
        (RowSelector::Ranges(vec![found.rows]), 1),
    ] {
        let read =
            || store.read_columns(&opened, 0, &names, rows.clone(), takt_kit::spawn_blocking);
        let (columns, again) = (read().await.unwrap(), read().await.unwrap());
        assert_eq!(columns.len(), spans);
        assert!(Arc::ptr_eq(&columns, &again), "kept in memory");
    }

    store.delete_block(&tenant, id).await.unwrap();
    store.delete_block(&tenant, id).await.unwrap();
    assert!(!store.has_block(&tenant, id).await.unwrap());
    remove(&catalogue, &tenant, id).await.unwrap();
    assert_eq!(catalogue.refresh(&tenant).await.unwrap().metas.len(), 0);
    replaced(&store, &second).await;
    Box::pin(striped(&store)).await;
    Box::pin(indexed(&store)).await;
}

/// A large tenant is listed in another way. Readers still find what is newer than its index.
async fn indexed(store: &Store) {
    let (tenant, writer) = (TenantId::new("c").unwrap(), catalogue(store));
    let old = block_claiming(40, "c", LARGE_TENANT_TRACES);
    store.put_block(&old).await.unwrap();
    let mut upload = store.upload_partition(&tenant, uuid::Uuid::from_u128(41));
    upload.write(b"postings").await.unwrap();
    let indexing = PartitionChange {
        adds: Some(partition(41, upload.finish().await.unwrap())),
        ..PartitionChange::default()
    };
    let commit = writer.commit_with_partitions(
        &tenant,
        Vec::new(),
        Vec::new(),
        BlockDisposal::Delete,
        indexing,
    );
    assert!(Box::pin(commit).await.unwrap());
    writer.clean_up(&tenant, Duration::ZERO).await.unwrap();

    let fresh = BlockSpec::new(takt_kit::ids::new_block_id(&SystemClock), tenant.clone());
    store.put_block(&block_of(&fresh, 3)).await.unwrap();
    let unfinished = BlockSpec::new(takt_kit::ids::new_block_id(&SystemClock), tenant.clone());
    drop(
        Box::pin(writer.stage_striped_block(&unfinished))
            .await
            .unwrap(),
    );
    remove(&writer, &tenant, old.meta.block).await.unwrap();

    let reader = catalogue(store);
    let found = reader.refresh(&tenant).await.unwrap();
    assert_eq!(ids(&found), [fresh.block]);
    assert_eq!(
        (found.partitions.all().len(), found.unreadable.len()),
        (1, 0)
    );
    assert_eq!(reader.suspect_partitions(&tenant), []);
}

/// Returns the entry of a partition without postings.
fn partition(id: u128, object: Extent) -> IndexPartition {
    let (_, run) = PostingRunWriter::new(0, SortedPostingRun::TRACE_BITS, 0).finish();
    IndexPartition {
        id: uuid::Uuid::from_u128(id),
        size: object.length,
        crc: object.crc,
        blocks: Vec::new(),
        traces: run,
        values: run,
        compared: ComparisonCoverage::All,
        version: IndexPartition::VERSION,
        rootless_coverage: None,
        splits: Vec::new(),
    }
}

/// Writes a block stripe by stripe, and reads each stripe by range.
async fn striped(store: &Store) {
    let tenant = TenantId::new("a").unwrap();
    let spec = BlockSpec {
        compaction_level: 1,
        ..BlockSpec::new(BlockId(uuid::Uuid::from_u128(30)), tenant.clone())
    };
    let writing = catalogue(store);
    let mut upload = Box::pin(writing.stage_striped_block(&spec)).await.unwrap();
    let mut writer = StripedBlockWriter::new(spec, &AttributeKeyCounts::default());
    for traces in [1..=3, 4..=9] {
        let clustered = takt_trace::reorder::cluster_by_trace(&spans(traces));
        let appended = writer.add_stripe(clustered, None, None).unwrap();
        upload.write(&appended).await.unwrap();
    }
    let (appended, meta) = writer.finish().unwrap();
    upload.write(&appended).await.unwrap();
    upload.finish(&meta).await.unwrap();
    let commit = writing.commit(
        &tenant,
        vec![meta.clone()],
        Vec::new(),
        BlockDisposal::Delete,
    );
    Box::pin(commit).await.unwrap();

    let listed = catalogue(store).refresh(&tenant).await.unwrap();
    assert_eq!(*listed.metas[0], meta);
    let stripes = store.read_stripes(&listed.metas[0]).await.unwrap();
    assert_eq!(stripes.len(), 2);
    let (trace, last) = (TraceId([7; 16]), &stripes[1]);
    assert!(
        store
            .read_trace_filter(last)
            .await
            .unwrap()
            .may_contain(trace)
    );
    let opened = store.open_cached(last).await.unwrap();
    let rows = RowSelector::Ranges(vec![opened.find(trace).unwrap().rows]);
    let read = store.read_uncached(&opened, 0, &Projection::All, rows);
    let read = read.await.unwrap();
    assert_eq!((read.len(), read.names.text(read.name[0])), (1, "span 7"));
    assert_eq!(
        Box::pin(store.read_all_spans(&meta)).await.unwrap().len(),
        9
    );
    Box::pin(store.verify_block(&meta)).await.unwrap();
}

/// Uploads two objects that need several parts. The first is finished and the second is dropped.
async fn multipart_uploads(store: &Store) {
    let tenant = TenantId::new("a").unwrap();
    // Chunk 7 crosses the end of the first part.
    let chunks = Vec::from_iter((0..9).map(|n| format!("chunk {n} ").repeat(140_000)));
    let [finished, dropped] = [1, 2].map(uuid::Uuid::from_u128);
    let mut uploads = [finished, dropped].map(|id| store.upload_partition(&tenant, id));
    let mut extents = Vec::new();
    for upload in &mut uploads {
        for chunk in &chunks {
            extents.push(upload.write(chunk.as_bytes()).await.unwrap());
        }
    }
    let [first, second] = uploads;
    let object = first.finish().await.unwrap();
    drop(second);
    assert!(object.length > 8 << 20);

    let mut partition = partition(finished.as_u128(), object);
    let reader = store.partition_reader(&tenant, &partition);
    reader.verify().await.unwrap();
    let wanted = [8, 0, 7];
    let read = reader
        .read_extents(&wanted.map(|n| extents[n]))
        .await
        .unwrap();
    assert!(read.iter().eq(wanted.map(|n| &chunks[n])));

    partition.id = dropped;
    let error = store
        .partition_reader(&tenant, &partition)
        .verify()
        .await
        .unwrap_err();
    assert!(matches!(error, Error::Partition { .. }), "{error}");
    assert!(error.to_string().contains("is missing"), "{error}");
}

fn catalogue(store: &Store) -> Catalogue {
    let (clock, metrics) = (Arc::new(SystemClock), Metrics::default());
    Catalogue::new(
        store.clone(),
        catalogue::Settings::default(),
        clock,
        metrics,
    )
}

fn ids(blocks: &TenantBlocks) -> Vec<BlockId> {
    blocks.metas.iter().map(|meta| meta.block).collect()
}

/// Two put another block in the place of one: the first counts, for every reader.
async fn replaced(store: &Store, old: &EncodedBlock) {
    let tenant = &old.meta.tenant;
    let (mine, theirs, reader) = (catalogue(store), catalogue(store), catalogue(store));
    let new = |id| {
        let spec = BlockSpec {
            compaction_level: 1,
            replaces: vec![old.meta.block],
            ..BlockSpec::new(BlockId(uuid::Uuid::from_u128(id)), tenant.clone())
        };
        block_of(&spec, 9)
    };
    let (first, second) = (new(10), new(11));
    let removes = || vec![old.meta.block];
    assert_eq!(ids(&reader.blocks(tenant).await.unwrap().blocks), removes());
    assert_eq!(ids(&theirs.refresh(tenant).await.unwrap()), removes());
    replace(&mine, &first).await.unwrap();
    // As if the answer had been lost.
    replace(&mine, &first).await.unwrap();
    let late = replace(&theirs, &second).await;
    assert!(matches!(late.unwrap_err(), CommitError::Gone(gone) if gone == old.meta.block));
    assert_eq!(
        ids(&reader.refresh(tenant).await.unwrap()),
        [first.meta.block]
    );

    // Who asks for the first time begins with the index, whether that has the change or not.
    assert_eq!(
        ids(&catalogue(store).refresh(tenant).await.unwrap()),
        [first.meta.block]
    );
    assert_eq!(
        mine.clean_up(tenant, Duration::ZERO).await.unwrap().deleted,
        1,
        "the old one is deleted"
    );
    let again = mine.clean_up(tenant, Duration::ZERO).await.unwrap();
    assert_eq!(again, catalogue::CleanupReport::default());
    assert!(!store.has_block(tenant, old.meta.block).await.unwrap());
    assert_eq!(
        ids(&catalogue(store).refresh(tenant).await.unwrap()),
        [first.meta.block]
    );
}

fn settings(backend: Backend) -> Settings {
    Settings {
        backend,
        ..Settings::local("unused".into())
    }
}

#[tokio::test]
async fn memory() {
    let (objects, prefix) = (Arc::new(InMemory::new()), Path::from("some/prefix"));
    let store = Store::from_client(objects, prefix, 1 << 20, Metrics::default());
    Box::pin(suite(store.clone())).await;
    multipart_uploads(&store).await;
}

#[tokio::test]
async fn a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let settings = Settings::local(dir.path().join("blocks"));
    let store = Store::open(&settings, Metrics::default()).unwrap();
    Box::pin(suite(store.clone())).await;
    multipart_uploads(&store).await;
}

/// A redaction must wait for such a partition, but a listing does not show it.
#[tokio::test]
async fn a_partition_that_a_killed_process_left_in_a_directory_is_unfinished() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(&Settings::local(dir.path().into()), Metrics::default()).unwrap();
    let stored = block(1, "a", 3);
    store.put_block(&stored).await.unwrap();
    let id = takt_kit::ids::new_block_id(&SystemClock);
    let partitions = dir.path().join("a/takt/partitions");
    std::fs::create_dir_all(&partitions).unwrap();
    std::fs::write(partitions.join(format!("{id}#1")), "hashes").unwrap();

    let catalogue = catalogue(&store);
    let tidied = catalogue
        .clean_up(&stored.meta.tenant, Duration::ZERO)
        .await;
    let unfinished = tidied.unwrap().unfinished_partitions;
    assert_eq!(unfinished, [(id.0, catalogue::block_creation_time(id))]);
}

#[tokio::test]
async fn a_local_list_of_blocks_is_preloaded_only_if_it_has_an_index() {
    for has_index in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&Settings::local(dir.path().into()), Metrics::default()).unwrap();
        let (stored, writer, reader) = (block(1, "a", 3), catalogue(&store), catalogue(&store));
        let tenant = &stored.meta.tenant;
        store.put_block(&stored).await.unwrap();
        if has_index {
            writer.clean_up(tenant, Duration::ZERO).await.unwrap();
        }
        reader.preload(tenant).await;
        // Only a list that is already in memory can still have the block.
        std::fs::remove_dir_all(dir.path().join("a")).unwrap();
        let listed = reader.blocks(tenant).await.unwrap();
        assert_eq!(listed.blocks.metas.len(), usize::from(has_index));
    }
}

#[tokio::test]
async fn a_reader_loses_no_block_when_the_index_that_it_has_read_is_damaged() {
    let objects = Arc::new(InMemory::new());
    let store = Store::from_client(
        objects.clone(),
        Path::default(),
        1 << 20,
        Metrics::default(),
    );
    let (stored, reader) = (block(1, "a", 3), catalogue(&store));
    let tenant = &stored.meta.tenant;
    store.put_block(&stored).await.unwrap();
    catalogue(&store)
        .clean_up(tenant, Duration::ZERO)
        .await
        .unwrap();
    reader.refresh(tenant).await.unwrap();

    let index = Path::from("a/takt/index");
    objects.put(&index, "damaged".into()).await.unwrap();
    let found = reader.refresh(tenant).await.unwrap();
    assert_eq!(ids(&found), [stored.meta.block]);
}

/// With a static key, as `make test-all` starts them.
fn s3_at(endpoint: &str, bucket: &str) -> Backend {
    let key = Some(takt_model::Secret::from("takt-test"));
    Backend::S3(S3 {
        bucket: bucket.to_owned(),
        prefix: Some("p".to_owned()),
        endpoint: Some(endpoint.to_owned()),
        access_key: key.clone(),
        secret_key: key,
        insecure: true,
        forcepathstyle: true,
        ..S3::default()
    })
}

/// The server itself, and then with every seventh request refused, cut short, slow or never answered.
async fn with_and_without_faults(endpoint: &str, backend: impl Fn(&str, &str) -> Backend) {
    for (name, fails) in [("takt-conformance", 0), ("takt-faults", 7)] {
        let proxy = Bucket::start_proxy(endpoint, fails).await.unwrap();
        let settings = Settings {
            try_timeout: Duration::from_secs(1),
            ..settings(backend(proxy.address(), name))
        };
        suite(Store::open(&settings, Metrics::default()).unwrap()).await;
        assert!(proxy.request_count() > 50);
    }
    let direct = settings(backend(endpoint, "takt-conformance"));
    multipart_uploads(&Store::open(&direct, Metrics::default()).unwrap()).await;
}

/// What a cluster asks of a store: one of many creates an object, so a journal has one writer.
async fn journal(backend: Backend) {
    let (store, _) = takt_store::client(&settings(backend)).unwrap();
    let (settings, metrics) = (
        bucket::Settings::default(),
        takt_journal::Metrics::default(),
    );
    let bucket = bucket::BucketJournals::new(store, "journals".into(), settings, metrics);
    bucket.check_conditional_writes().await.unwrap();
    let (tasks, tenant, now) = (
        Tasks::default(),
        TenantId::for_single_tenant_mode(),
        UnixNano(1),
    );
    let held = bucket.create_journal("a", now, &tasks).await.unwrap();
    let own = held.open(Topic::SPANS).await.unwrap();
    own.appender
        .append(&tenant, now, "kept".into())
        .await
        .unwrap();
    let heir = bucket.take_over(held.name().clone(), "b", &tasks);
    let inherited = heir.open(Topic::SPANS).await.unwrap();
    let late = own.appender.append(&tenant, now, "late".into()).await;
    assert_eq!(late, Err(AppendError::Fenced));
    let read = inherited.log.read(Offset(0), usize::MAX).await.unwrap();
    assert!(read.records.iter().map(|it| &it.body).eq(["kept"]));
}

#[tokio::test]
#[ignore = "needs an S3 emulator; run by `make test-all`"]
async fn s3() {
    let endpoint = emulator_url("TAKT_TEST_S3_ENDPOINT");
    with_and_without_faults(&endpoint, s3_at).await;
}

#[tokio::test]
#[ignore = "needs an S3 emulator; run by `make test-all`"]
async fn merged_blocks_have_a_storage_class_of_their_own() {
    let endpoint = emulator_url("TAKT_TEST_S3_ENDPOINT");
    let client = reqwest::Client::new();
    let bucket = format!("{endpoint}/takt-tiers");
    client.put(&bucket).send().await.unwrap();
    let settings = Settings {
        merged_class: Some("INTELLIGENT_TIERING".to_owned()),
        ..settings(s3_at(&endpoint, "takt-tiers"))
    };
    let store = Store::open(&settings, Metrics::default()).unwrap();
    for (level, class) in [(0, None), (1, Some("INTELLIGENT_TIERING"))] {
        let id = BlockId(uuid::Uuid::from_u128(20 + u128::from(level)));
        let spec = BlockSpec {
            compaction_level: level,
            ..BlockSpec::new(id, TenantId::new("a").unwrap())
        };
        store.put_block(&block_of(&spec, 1)).await.unwrap();
        let head = client.head(format!("{bucket}/p/a/{id}/data.parquet"));
        let signed = "AWS4-HMAC-SHA256 Credential=takt-test/20261222/us-east-1/s3/aws4_request, SignedHeaders=host, Signature=0";
        let head = head.header("authorization", signed).send().await.unwrap();
        assert!(head.status().is_success());
        let found = head.headers().get("x-amz-storage-class");
        assert_eq!(found.map(|class| class.to_str().unwrap()), class);
    }
}

/// Another server, which is exact about conditions.
#[tokio::test]
#[ignore = "needs an S3 emulator; run by `make test-all`"]
async fn s3_over_a_directory() {
    let endpoint = emulator_url("TAKT_TEST_VERSITYGW_ENDPOINT");
    with_and_without_faults(&endpoint, s3_at).await;
    journal(s3_at(&endpoint, "takt-conformance")).await;
}

/// The XML API of two vendors, strictly: conditions are kept, and nothing is forgiven. Then with every seventh request refused, cut
/// short or never answered.
#[tokio::test]
async fn a_strict_bucket_and_one_that_fails() {
    for fails in [0, 7] {
        let bucket = Bucket::start(fails).await.unwrap();
        let s3 = s3_at(bucket.address(), "s3");
        let dir = tempfile::tempdir().unwrap();
        let account = dir.path().join("account.json");
        let text = format!(
            r#"{{"gcs_base_url":"{}","disable_oauth":true,"client_email":"","private_key":"","private_key_id":""}}"#,
            bucket.address()
        );
        std::fs::write(&account, text).unwrap();
        let gcs = Backend::Gcs(Gcs {
            bucket_name: "gcs".to_owned(),
            prefix: Some("q".to_owned()),
            endpoint: Some(bucket.address().to_owned()),
            service_account_file: Some(account),
        });
        for backend in [s3, gcs] {
            let patient = settings(backend);
            let settings = Settings {
                try_timeout: Duration::from_secs(1),
                ..patient.clone()
            };
            let store = Store::open(&settings, Metrics::default()).unwrap();
            if fails > 0 {
                fast_forward(Duration::from_millis(10), suite(store)).await;
            } else {
                suite(store).await;
                multipart_uploads(&Store::open(&patient, Metrics::default()).unwrap()).await;
            }
        }
        assert!(bucket.request_count() > 100);
        let aborted = eventually(Duration::from_secs(30), || async {
            anyhow::ensure!(bucket.open_uploads().await == 0, "an upload is open");
            Ok(())
        });
        aborted.await.unwrap();
    }
}

/// Returns the number of requests in the first poll of a tenant whose index includes `changes` changes that each add a partition.
async fn requests_of_first_poll(traces: u64, changes: u8) -> usize {
    let bucket = Bucket::start(0).await.unwrap();
    let settings = settings(s3_at(bucket.address(), "s3"));
    let store = Store::open(&settings, Metrics::default()).unwrap();
    let (tenant, writer) = (TenantId::new("a").unwrap(), catalogue(&store));
    let stored = block_claiming(1, "a", traces);
    store.put_block(&stored).await.unwrap();
    for id in 1..=u128::from(changes) {
        let indexing = PartitionChange {
            adds: Some(partition(id, Extent::from_bytes(0, b""))),
            ..PartitionChange::default()
        };
        let commit = writer.commit_with_partitions(
            &tenant,
            Vec::new(),
            Vec::new(),
            BlockDisposal::Delete,
            indexing,
        );
        assert!(Box::pin(commit).await.unwrap());
    }
    writer.clean_up(&tenant, Duration::ZERO).await.unwrap();

    let before = bucket.request_count();
    let found = catalogue(&store).refresh(&tenant).await.unwrap();
    assert_eq!(found.partitions.all().len(), usize::from(changes));
    bucket.request_count() - before
}

#[tokio::test]
async fn a_poll_does_not_list_the_change_records_that_the_index_includes() {
    // More changes than two pages of this bucket's listing.
    let requests = Box::pin(requests_of_first_poll(LARGE_TENANT_TRACES, 210)).await;
    assert_eq!(requests, 3, "the index and two listings");
}

#[tokio::test]
async fn a_small_tenant_with_a_partition_is_polled_with_one_listing() {
    let requests = Box::pin(requests_of_first_poll(1000, 1)).await;
    assert_eq!(requests, 2, "the index and a listing");
}

#[tokio::test]
#[ignore = "needs an S3 emulator; run by `make test-all`"]
async fn a_bucket_that_does_not_exist_is_an_error_and_not_an_empty_list() {
    let endpoint = emulator_url("TAKT_TEST_S3_ENDPOINT");
    let absent = settings(s3_at(&endpoint, "takt-absent"));
    let store = Store::open(&absent, Metrics::default()).unwrap();
    assert!(store.put_block(&block(3, "a", 1)).await.is_err());
}

#[tokio::test]
#[ignore = "needs an Azure emulator; run by `make test-all`"]
async fn azure() {
    let endpoint = emulator_url("TAKT_TEST_AZURITE_ENDPOINT");
    // The account every Azurite has, with its published key.
    let account = "devstoreaccount1".to_owned();
    let key =
        "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw=="
            .to_owned();
    let azure = |endpoint: &str, container: &str| {
        Backend::Azure(Azure {
            container_name: container.to_owned(),
            storage_account_name: account.clone(),
            storage_account_key: Some(key.as_str().into()),
            endpoint: Some(format!("{endpoint}/{account}")),
            ..Azure::default()
        })
    };
    with_and_without_faults(&endpoint, azure).await;
    journal(azure(&endpoint, "takt-conformance")).await;
}

/// A store in memory behind a shim that counts.
fn counted(delay: Duration) -> (StoreProxy, Store) {
    let shim = StoreProxy::new(Arc::new(InMemory::new()), delay);
    let objects = Arc::new(shim.clone());
    let store = Store::from_client(objects, Path::default(), 1 << 20, Metrics::default());
    (shim, store)
}

#[tokio::test(start_paused = true)]
async fn a_look_that_hangs_keeps_no_question_waiting() {
    let (_, store) = counted(Duration::from_secs(60));
    store.put_block(&block(1, "a", 3)).await.unwrap();
    let (tenant, catalogue) = (TenantId::new("a").unwrap(), catalogue(&store));
    catalogue.refresh(&tenant).await.unwrap();
    catalogue.mark_all_stale();
    let listed = tokio::select! {
        biased;
        _ = catalogue.refresh(&tenant) => panic!("the question has waited for the look"),
        listed = catalogue.blocks(&tenant) => listed.unwrap(),
    };
    assert!(listed.partial_reason.is_some() && listed.blocks.metas.len() == 1);
}

#[tokio::test]
async fn what_was_read_once_is_not_read_again() {
    let (shim, store) = counted(Duration::ZERO);
    for id in 1..=50 {
        store.put_block(&block(id, "a", 3)).await.unwrap();
    }
    let tenant = TenantId::new("a").unwrap();
    let requests = async |catalogue: &Catalogue| {
        let before = shim.request_count();
        assert_eq!(catalogue.refresh(&tenant).await.unwrap().metas.len(), 50);
        shim.request_count() - before
    };
    let first = catalogue(&store);
    assert!(requests(&first).await > 50, "each meta once");
    assert_eq!(requests(&first).await, 2, "the index and a listing");
    first.clean_up(&tenant, Duration::ZERO).await.unwrap();
    assert_eq!(requests(&first).await, 2, "the index is another one");
    assert_eq!(requests(&first).await, 1, "a listing");
    assert_eq!(
        requests(&catalogue(&store)).await,
        2,
        "the index and a listing"
    );
    let before = shim.request_count();
    first.blocks(&tenant).await.unwrap();
    assert_eq!(
        shim.request_count(),
        before,
        "nothing is asked before its time"
    );
}

#[tokio::test]
async fn a_block_that_goes_while_others_look_stays_gone() {
    let (_, store) = counted(Duration::from_millis(2));
    let tenant = TenantId::new("a").unwrap();
    for id in 1..=20 {
        let (gone, stays) = (block(2 * id, "a", 1), block(2 * id + 1, "a", 1));
        let catalogue = catalogue(&store);
        for block in [&gone, &stays] {
            store.put_block(block).await.unwrap();
        }
        let id = gone.meta.block;
        let removed = remove(&catalogue, &tenant, id);
        let (removed, looked) = tokio::join!(removed, catalogue.refresh(&tenant));
        removed.unwrap();
        looked.unwrap();
        for _ in 0..2 {
            let listed = catalogue.blocks(&tenant).await.unwrap().blocks;
            assert!(!ids(&listed).contains(&id));
            assert!(ids(&listed).contains(&stays.meta.block));
            catalogue.refresh(&tenant).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn who_writes_the_index_slowly_loses_no_block_that_was_merged_meanwhile() {
    let tenant = TenantId::new("a").unwrap();
    let old = block(1, "a", 3);
    let spec = BlockSpec {
        compaction_level: 1,
        replaces: vec![old.meta.block],
        ..BlockSpec::new(BlockId(uuid::Uuid::from_u128(2)), tenant.clone())
    };
    let merged = block_of(&spec, 3);
    // Between any two of its requests.
    for after in (5..60).step_by(10) {
        let objects = Arc::new(InMemory::new());
        let [fast, slow] = [0, 10].map(|delay| {
            let shim = StoreProxy::new(objects.clone(), Duration::from_secs(delay));
            Store::from_client(Arc::new(shim), Path::default(), 1 << 20, Metrics::default())
        });
        fast.put_block(&old).await.unwrap();
        let (first, second, grace) = (catalogue(&slow), catalogue(&fast), Duration::from_hours(1));
        second.clean_up(&tenant, grace).await.unwrap();
        let merge = async {
            tokio::time::sleep(Duration::from_secs(after)).await;
            replace(&second, &merged).await.unwrap();
            second.clean_up(&tenant, grace).await
        };
        tokio::try_join!(first.clean_up(&tenant, grace), merge).unwrap();
        let listed = catalogue(&fast).refresh(&tenant).await.unwrap();
        assert_eq!(ids(&listed), [merged.meta.block], "after {after} s");
    }
}

#[tokio::test]
async fn a_block_that_is_being_written_stays_until_both_clocks_say_that_it_is_old() {
    let (days, tenant) = (Duration::from_hours(48), TenantId::new("a").unwrap());
    let [clock, of_store] = [(); 2].map(|()| ManualClock::new(SystemClock.now()));
    let shim = StoreProxy::new(Arc::new(InMemory::new()), Duration::ZERO)
        .with_clock(Arc::new(of_store.clone()));
    let id = takt_kit::ids::new_block_id(&clock);
    let data = Path::from(format!("a/{id}/data"));
    shim.put(&data, "spans".into()).await.unwrap();
    let (settings, metrics) = (catalogue::Settings::default(), Metrics::default());
    let store = Store::from_client(Arc::new(shim), Path::default(), 0, metrics.clone());
    let catalogue = Catalogue::new(store, settings, Arc::new(clock.clone()), metrics);
    for (advanced, deleted) in [(&clock, 0), (&of_store, 1)] {
        advanced.advance(days);
        let tidied = catalogue.clean_up(&tenant, Duration::ZERO).await.unwrap();
        assert_eq!(tidied.deleted, deleted);
    }
}

#[tokio::test]
async fn a_store_that_is_away_leaves_what_was_known() {
    let (shim, store) = counted(Duration::ZERO);
    let (old, own) = (block(1, "a", 3), block(2, "a", 9));
    let tenant = &old.meta.tenant;
    store.put_block(&old).await.unwrap();
    let settings = catalogue::Settings {
        poll: Duration::ZERO,
        ..catalogue::Settings::default()
    };
    let clock = Arc::new(SystemClock);
    let catalogue = Catalogue::new(store, settings, clock, Metrics::default());
    shim.set_unavailable(true);
    assert!(catalogue.blocks(tenant).await.is_err());
    shim.set_unavailable(false);
    assert!(
        catalogue
            .blocks(tenant)
            .await
            .unwrap()
            .partial_reason
            .is_none()
    );
    shim.set_unavailable(true);
    catalogue.add_block(own.meta.clone());
    for _ in 0..2 {
        let listed = catalogue.blocks(tenant).await.unwrap();
        assert_eq!(
            ids(&listed.blocks),
            [own.meta.block, old.meta.block],
            "newest end first"
        );
        assert!(listed.partial_reason.unwrap().contains("may be missing"));
    }
}

#[tokio::test]
async fn a_meta_that_cannot_be_read_keeps_no_other_block_from_being_listed() {
    let objects = Arc::new(InMemory::new());
    let store = Store::from_client(
        objects.clone(),
        Path::default(),
        1 << 20,
        Metrics::default(),
    );
    let (broken, other) = (block(1, "a", 3), block(2, "a", 9));
    store.put_block(&broken).await.unwrap();
    store.put_block(&other).await.unwrap();
    let (tenant, id) = (&broken.meta.tenant, broken.meta.block);
    let meta = Path::from(format!("{tenant}/{id}/meta.json"));
    objects.put(&meta, "nonsense".into()).await.unwrap();

    let first = catalogue(&store);
    first.clean_up(tenant, Duration::ZERO).await.unwrap();
    for catalogue in [first, catalogue(&store)] {
        let blocks = catalogue.refresh(tenant).await.unwrap();
        assert_eq!(*blocks.metas[0], other.meta);
        let unreadable = &blocks.unreadable;
        assert_eq!((unreadable.len(), unreadable[0].block), (1, id));
    }
    // As if a build looked that knows more versions than the one that wrote the index.
    let text = broken.meta.to_json().into();
    objects.put(&meta, text).await.unwrap();
    let later = catalogue(&store);
    later.refresh(tenant).await.unwrap();
    later.reactivate_repaired_blocks(tenant).await.unwrap();
    assert_eq!(later.refresh(tenant).await.unwrap().metas.len(), 2);
}

#[tokio::test]
async fn blocks_do_not_go_below_a_disk_that_is_not_mounted() {
    let dir = tempfile::tempdir().unwrap();
    let (path, mounted) = (dir.path().join("blocks"), dir.path().join("disk"));
    let settings = Settings::local(path.clone());
    let store = Store::open(&settings, Metrics::default()).unwrap();
    let catalogue = catalogue(&store);
    let (first, second) = (block(1, "a", 3), block(2, "a", 9));
    store.put_block(&first).await.unwrap();
    std::fs::rename(&path, &mounted).unwrap();
    std::fs::create_dir(&path).unwrap();
    let refused = store.put_block(&second).await.unwrap_err();
    assert!(refused.to_string().contains("mounted"), "{refused}");
    assert!(catalogue.refresh(&first.meta.tenant).await.is_err());
    std::fs::remove_dir(&path).unwrap();
    std::fs::rename(&mounted, &path).unwrap();
    store.put_block(&second).await.unwrap();
    let listed = catalogue.refresh(&first.meta.tenant).await.unwrap();
    assert_eq!(listed.metas.len(), 2);
}
