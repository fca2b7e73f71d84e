//! The column cache: a read fetches only the columns that are not cached, and its result does not depend on the cache.

use std::sync::Arc;

use object_store::memory::InMemory;
use object_store::path::Path;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use takt_block::{BlockReader, BlockSpec, EncodedBlock, RowSelector, write_with_group_size};
use takt_model::BlockFormat;
use takt_store::{Metrics, Store};
use takt_trace::Column::{Duration, IsRoot, Name, Resource, SpanId, Start};
use takt_trace::{Column, Projection, SpanColumns};

use crate::fixture::{block, block_of, spans};

const CACHE_BYTES: u64 = 16 << 20;

/// A store with one open block and an empty column cache.
struct Fixture {
    store: Store,
    registry: Registry,
    opened: Arc<BlockReader>,
}

impl Fixture {
    async fn new(block: &EncodedBlock, cache_bytes: u64) -> Self {
        let mut registry = Registry::default();
        let (objects, metrics) = (Arc::new(InMemory::new()), Metrics::register(&mut registry));
        let store = Store::from_client(objects, Path::default(), cache_bytes, metrics);
        store.put_block(block).await.unwrap();
        let meta = Arc::new(block.meta.clone());
        let stripes = store.read_stripes(&meta).await.unwrap();
        let opened = store.open_cached(stripes.last().unwrap()).await.unwrap();
        Self {
            store,
            registry,
            opened,
        }
    }

    async fn columns(
        &self,
        group: usize,
        columns: &[Column],
        rows: &RowSelector,
    ) -> Arc<SpanColumns> {
        let (projection, rows) = (Projection::only(columns.to_vec()), rows.clone());
        let worker = takt_kit::spawn_blocking;
        let read = self
            .store
            .read_columns(&self.opened, group, &projection, rows, worker);
        read.await.unwrap()
    }

    /// Returns the bytes fetched so far.
    fn fetched(&self) -> u64 {
        let mut text = String::new();
        encode(&mut text, &self.registry).unwrap();
        let (_, rest) = text.split_once("takt_store_read_bytes_total ").unwrap();
        rest.lines().next().unwrap().parse().unwrap()
    }

    /// Returns the bytes that some columns of the first row group take in the block.
    fn stored(&self, columns: &[Column]) -> u64 {
        let projection = Projection::only(columns.to_vec());
        let ranges = self
            .opened
            .byte_ranges(0, &projection, &RowSelector::All)
            .unwrap();
        ranges.iter().map(|it| it.end - it.start).sum()
    }
}

#[tokio::test]
async fn a_read_fetches_only_the_columns_that_are_not_cached() {
    let fixture = Fixture::new(&block(1, "a", 200), CACHE_BYTES).await;
    let reads: [(&[Column], &[Column]); 5] = [
        (&[Start, Resource], &[Start, Resource]),
        (&[Start, Resource, Duration], &[Duration]),
        (&[Name], &[Name]),
        (&[Duration, Name], &[]),
        (&[Start, Resource], &[]),
    ];
    for (named, missing) in reads {
        let (before, expected) = (fixture.fetched(), fixture.stored(missing));
        assert_eq!(expected == 0, missing.is_empty());
        fixture.columns(0, named, &RowSelector::All).await;
        assert_eq!(fixture.fetched() - before, expected, "{named:?}");
    }
}

#[tokio::test]
async fn identical_reads_share_one_fetch_and_one_result() {
    let fixture = Fixture::new(&block(1, "a", 200), CACHE_BYTES).await;
    fixture.columns(0, &[Start], &RowSelector::All).await;
    let (before, named, rows) = (fixture.fetched(), [Start, Duration], RowSelector::All);
    let read = || fixture.columns(0, &named, &rows);
    let (first, concurrent) = futures::future::join(read(), read()).await;
    let later = read().await;
    assert!(Arc::ptr_eq(&first, &concurrent) && Arc::ptr_eq(&first, &later));
    assert_eq!(fixture.fetched() - before, fixture.stored(&[Duration]));
}

/// Runs every pair of reads, on the same or different row groups and rows.
async fn assert_cache_changes_nothing(block: &EncodedBlock, cache_bytes: u64) {
    let projections: [&[Column]; 3] = [
        &[Start, Name],
        &[Start, Duration, IsRoot],
        &[Name, Duration, IsRoot, SpanId],
    ];
    let uncached = Fixture::new(block, 0).await;
    let opened = &uncached.opened;
    let trace = opened.find(opened.trace_ids()[0]).unwrap();
    let selections = [
        (0, RowSelector::All),
        (opened.group_count() - 1, RowSelector::All),
        (trace.group, RowSelector::Ranges(vec![trace.rows])),
    ];
    let mut reads = Vec::new();
    for (group, rows) in &selections {
        for named in projections {
            let projection = Projection::only(named.to_vec());
            let read = uncached
                .store
                .read_uncached(opened, *group, &projection, rows.clone());
            reads.push((*group, named, rows, read.await.unwrap()));
        }
    }
    for first in &reads {
        for second in &reads {
            let fixture = Fixture::new(block, cache_bytes).await;
            for (group, named, rows, expected) in [first, second] {
                let found = fixture.columns(*group, named, rows).await;
                assert_eq!(format!("{found:?}"), format!("{expected:?}"));
            }
        }
    }
}

#[tokio::test]
async fn results_do_not_depend_on_the_cache() {
    let meta = block(1, "a", 1).meta;
    let spec = BlockSpec {
        compaction_level: 1,
        ..BlockSpec::new(meta.block, meta.tenant)
    };
    let native = write_with_group_size(&spans(1..=9), &spec, 4).unwrap();
    let format = BlockFormat::Vparquet4;
    let tempo = block_of(&BlockSpec { format, ..spec }, 9);
    for (block, cache_bytes) in [(&native, CACHE_BYTES), (&native, 0), (&tempo, CACHE_BYTES)] {
        Box::pin(assert_cache_changes_nothing(block, cache_bytes)).await;
    }
}
