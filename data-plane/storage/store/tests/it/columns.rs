//! The column cache: a read fetches only the columns that are not cached, and its result does not depend on the cache.

use std::sync::Arc;

use object_store::memory::InMemory;
use object_store::path::Path;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use takt_block::{
    BlockMeta, BlockReader, BlockSpec, EncodedBlock, RowSelector, ScanRequest, ScanRows,
    TraceDetail, write_with_group_size,
};
use takt_model::BlockFormat;
use takt_store::{Metrics, Store};
use takt_trace::Column::{Duration, IsRoot, Kind, Name, SpanId, Start};
use takt_trace::{Column, Projection, SpanColumns};

use crate::fixture::{block, block_of, spans};

const CACHE_BYTES: u64 = 16 << 20;

/// A store with one open block and an empty column cache.
struct Fixture {
    store: Store,
    registry: Registry,
    stripe: Arc<BlockMeta>,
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
        let stripe = Arc::clone(stripes.last().unwrap());
        let opened = store.open_cached(&stripe).await.unwrap();
        Self {
            store,
            registry,
            stripe,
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

    /// Scans some columns of the first row group, which the scan index or the opened stripe locates.
    async fn scan(&self, columns: &[Column], is_indexed: bool) -> SpanColumns {
        let group = if is_indexed {
            let group = self.store.read_scan_index(&self.stripe).await;
            group.unwrap().unwrap()
        } else {
            let groups = self.store.open_row_groups(&self.stripe).await;
            groups.unwrap().remove(0)
        };
        let request = ScanRequest {
            traces: TraceDetail::None,
            ..ScanRequest::new(Projection::only(columns.to_vec()))
        };

        let read = self.store.plan_scan(&group, &request, ScanRows::default());
        let read = Box::pin(read).await.unwrap();
        let fetched = Box::pin(self.store.fetch_scan(&self.stripe, read)).await;
        let fetched = fetched.unwrap();
        let spans = fetched.scan().unwrap().finish().unwrap();
        spans.columns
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
async fn a_scan_fetches_only_the_columns_that_are_not_cached() {
    let scans: [(&[Column], &[Column]); 5] = [
        (&[Start], &[Start]),
        (&[Start, Duration], &[Duration]),
        (&[Name, Kind], &[Name, Kind]),
        (&[Duration, Name], &[]),
        (&[Start, Kind], &[]),
    ];

    for is_indexed in [true, false] {
        let fixture = Fixture::new(&block(1, "a", 200), CACHE_BYTES).await;
        Box::pin(fixture.scan(&[], is_indexed)).await;

        for (named, missing) in scans {
            let before = fixture.fetched();
            let expected = fixture.stored(missing);
            assert_eq!(expected == 0, missing.is_empty());

            let found = Box::pin(fixture.scan(named, is_indexed)).await;
            assert_eq!(fixture.fetched() - before, expected, "{named:?}");

            let decoded = fixture.columns(0, named, &RowSelector::All).await;
            assert_eq!(found.start, decoded.start);
            assert_eq!(found.duration, decoded.duration);
            assert_eq!(found.name, decoded.name);
            assert_eq!(found.kind, decoded.kind);
        }
    }
}

#[tokio::test]
async fn a_repeated_read_fetches_nothing_and_shares_the_result() {
    let fixture = Fixture::new(&block(1, "a", 200), CACHE_BYTES).await;
    let named = [Start, Duration];
    let before = fixture.fetched();

    let first = fixture.columns(0, &named, &RowSelector::All).await;
    let later = fixture.columns(0, &named, &RowSelector::All).await;
    assert!(Arc::ptr_eq(&first, &later));
    assert_eq!(fixture.fetched() - before, fixture.stored(&named));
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
