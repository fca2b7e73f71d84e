//! A damaged partition changes no result, and the index job rebuilds it. A damaged striped block makes results partial.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use takt_block::Extent;
use takt_block::partition::{IndexPartition, SortedPostingRun, SplitTraceLists};
use takt_compact::index::IndexStep;
use takt_model::TenantId;
use takt_query::Settings;

use crate::fixture::{Fixture, Maintenance, Process, Span, Where, stripes_of};
use crate::orders::{order_spans, trace_id};
use crate::results::{
    Results, comparable, differences, instant_query, partial_reason, range_query, search, trace_ids,
};

const BLOCKS: u64 = 3;
const ORDERS_PER_BLOCK: u64 = 12;

/// Returns a request for each block. The last child of a block arrives with the next one, and order 5 is in the first two.
fn requests() -> Vec<Vec<Span>> {
    let spans_of = |order: u64| order_spans(order, 6_001 + 5 * order);
    let request = |block: u64| -> Vec<Span> {
        let orders = block * ORDERS_PER_BLOCK..(block + 1) * ORDERS_PER_BLOCK;
        orders.flat_map(spans_of).collect()
    };
    let mut requests: Vec<Vec<Span>> = (0..BLOCKS).map(request).collect();
    for block in [1, 0] {
        let late = requests[block].pop().unwrap();
        requests[block + 1].push(late);
    }
    requests[1].extend(spans_of(5));
    requests
}

/// Stores three striped blocks. One partition indexes the first, and a later one the other two.
async fn striped() -> (Fixture, Maintenance) {
    let fixture = Fixture::open(Settings::default());
    let maintenance = fixture.maintenance(TenantId::SINGLE, stripes_of(4));
    for request in requests() {
        fixture.fill(&[request], Where::Blocks).await;
        maintenance.merge_new_blocks().await;
    }
    let later = maintenance.blocks().await.partitions.all()[1..].to_vec();
    maintenance.run(&IndexStep::Merge(later)).await;
    (fixture, maintenance)
}

/// Runs queries that together need every part of a partition, except the details of its rollups.
async fn results(process: &Process) -> Results {
    let mut results = Results::new();
    let mut add = async |label: &str, path: String| {
        let response = Box::pin(process.get(&path)).await;
        results.push((label.to_owned(), comparable(&path, &response)));
    };
    for order in [5, 11, 23, 30, 999] {
        let path = format!("/api/v2/traces/{}", trace_id(order));
        add(&path, path.clone()).await;
    }
    for query in [
        r#"{ span.order.id = "order-30" }"#,
        r#"{ span.order.id = "order-11" } > { name = "charge" }"#,
        "{ } | count() = 2",
    ] {
        add(query, search(query, "&limit=100")).await;
    }
    let query = "{ } | rate() by (resource.service.name)";
    add(
        query,
        range_query(query, "start=3000&end=9000&step=60&exemplars=1"),
    )
    .await;
    results
}

/// Inverts the bits of `mask` in some bytes of a file.
fn flip(path: &Path, range: Range<u64>, mask: u8) {
    let mut bytes = std::fs::read(path).unwrap();
    for at in range {
        bytes[usize::try_from(at).unwrap()] ^= mask;
    }
    std::fs::write(path, bytes).unwrap();
}

/// Inverts one bit in the middle of a range.
fn flip_bit(path: &Path, range: Range<u64>) {
    assert!(!range.is_empty());
    let middle = range.start.midpoint(range.end);
    flip(path, middle..middle + 1, 1);
}

fn flip_bit_in_each(path: &Path, extents: impl Iterator<Item = Option<Extent>>) {
    let extents: Vec<Extent> = extents.flatten().collect();
    assert!(!extents.is_empty(), "the partition has no such part");
    for extent in extents {
        flip_bit(path, extent.range());
    }
}

fn directory(run: SortedPostingRun) -> Range<u64> {
    run.directory_range(&run.bucket_range(&(0..=u64::MAX)))
}

fn buckets(path: &Path, run: SortedPostingRun) -> Range<u64> {
    let Range { start, end } = directory(run);
    let [start, end] = [start, end].map(|offset| usize::try_from(offset).unwrap());
    let bytes = std::fs::read(path).unwrap();
    run.data_range(&bytes[start..end]).unwrap()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PartitionDamage {
    Deleted,
    Truncated,
    TraceBuckets,
    TraceDirectory,
    ValueBuckets,
    ValueDirectory,
    SplitLists,
    CopyLists,
    Rollups,
    RollupDetails,
}

impl PartitionDamage {
    const ALL: [Self; 10] = [
        Self::Deleted,
        Self::Truncated,
        Self::TraceBuckets,
        Self::TraceDirectory,
        Self::ValueBuckets,
        Self::ValueDirectory,
        Self::SplitLists,
        Self::CopyLists,
        Self::Rollups,
        Self::RollupDetails,
    ];

    fn apply(self, path: &Path, partition: &IndexPartition) {
        let lists = partition.splits.iter();
        let rollups = partition
            .blocks
            .iter()
            .flat_map(|it| it.rollups.clone().unwrap().tiers);
        match self {
            Self::Deleted => std::fs::remove_file(path).unwrap(),
            Self::Truncated => {
                let bytes = std::fs::read(path).unwrap();
                std::fs::write(path, &bytes[..bytes.len() / 8]).unwrap();
            }
            Self::TraceBuckets => flip_bit(path, buckets(path, partition.traces)),
            Self::TraceDirectory => flip_bit(path, directory(partition.traces)),
            Self::ValueBuckets => flip_bit(path, buckets(path, partition.values)),
            Self::ValueDirectory => flip_bit(path, directory(partition.values)),
            Self::SplitLists => flip_bit_in_each(path, lists.map(|it| Some(it.all))),
            Self::CopyLists => flip_bit_in_each(path, lists.map(|it| it.copied)),
            Self::Rollups => flip_bit_in_each(path, rollups.map(|it| Some(it.counts))),
            Self::RollupDetails => flip_bit_in_each(path, rollups.map(|it| it.detail)),
        }
    }
}

#[tokio::test]
async fn a_damaged_partition_changes_no_result_and_is_rebuilt() {
    let live = Fixture::open(Settings::default());
    live.fill(&requests(), Where::Live).await;
    let expected = Box::pin(results(&live.start_process(Settings::default()))).await;
    live.close().await;

    let (fixture, maintenance) = Box::pin(striped()).await;
    let mut wrong = Vec::new();
    for damage in PartitionDamage::ALL {
        // The later partition also lists the split traces of the first block.
        let partition = Arc::clone(&maintenance.blocks().await.partitions.all()[1]);
        let path = fixture.object_path(&format!("takt/partitions/{}", partition.id));
        damage.apply(&path, &partition);
        let process = fixture.start_process(Settings::default());
        let found = Box::pin(results(&process)).await;
        wrong.extend(differences(&format!("{damage:?}"), &found, &expected));
        // A lookup reads a directory only if its bucket is not in its slot.
        let is_read = !matches!(
            damage,
            PartitionDamage::RollupDetails
                | PartitionDamage::TraceDirectory
                | PartitionDamage::ValueDirectory
        );
        let noticed = process.damaged_partitions();
        assert_eq!(noticed, usize::from(is_read), "{damage:?}");

        maintenance.verify_partitions().await;
        let left = maintenance.blocks().await.partitions.all().len();
        assert_eq!(left, 1, "{damage:?}: only the damaged partition is removed");
        maintenance.run_due_steps().await;
        maintenance.assert_all_indexed().await;
        // Without memory for comparing stripes, only the rebuilt lists can find the split traces.
        let process = fixture.start_process(Settings {
            trace_index_bytes: 1,
            ..Settings::default()
        });
        let (case, found) = (format!("{damage:?}, rebuilt"), results(&process));
        wrong.extend(differences(&case, &Box::pin(found).await, &expected));
        assert_eq!(process.damaged_partitions(), 0, "{case}");
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    fixture.close().await;
}

/// Outdated rollups and corrections can contain credentials. The damage shows whether a query reads them.
#[tokio::test]
async fn outdated_rollups_and_their_corrections_are_not_read() {
    let (fixture, maintenance) = Box::pin(striped()).await;
    let observe = async || {
        let process = fixture.start_process(Settings::default());
        let report = Box::pin(process.get("/api/services?start=3600&end=7200&points=1")).await;
        let report = report.json();
        assert_eq!(report["status"], "COMPLETE", "{report}");
        let counts = ["services", "edges"].map(|key| report[key].clone());
        (counts, process.damaged_partitions())
    };
    let (expected, _) = observe().await;

    // This partition also has corrections for the first block, whose rollups stay current.
    let partition = Arc::clone(&maintenance.blocks().await.partitions.all()[1]);
    let path = fixture.object_path(&format!("takt/partitions/{}", partition.id));
    let corrections = SplitTraceLists::correction_extents(&partition.splits);
    flip_bit_in_each(&path, corrections.into_iter().map(Some));
    assert_eq!(observe().await, (expected.clone(), 1));

    PartitionDamage::RollupDetails.apply(&path, &partition);
    for file in std::fs::read_dir(fixture.object_path("takt/changes")).unwrap() {
        let file = file.unwrap().path();
        let change = std::fs::read_to_string(&file).unwrap();
        if change.contains(&partition.id.to_string()) {
            std::fs::write(file, change.replace(r#""revision":3,"#, "")).unwrap();
        }
    }
    assert_eq!(observe().await, (expected, 0));
    fixture.close().await;
}

#[derive(Debug, Clone, Copy)]
enum BlockDamage {
    Head,
    TraceTable,
    StripeFooter,
    StripeData,
}

/// Damages the head or the first stripe of the newest block. Returns how many traces that affects.
async fn damage_block(fixture: &Fixture, maintenance: &Maintenance, damage: BlockDamage) -> u64 {
    let block = Arc::clone(&maintenance.blocks().await.metas[0]);
    let stripes = maintenance.stripes(&block).await;
    let [first, second] = [0, 1].map(|at: usize| stripes[at].takt.stripe.clone().unwrap());
    let path = |object: &str| fixture.object_path(&format!("{}/{object}", block.block));
    match damage {
        BlockDamage::Head => {
            flip_bit(&path("index"), block.stripe_list_range());
            return block.traces;
        }
        BlockDamage::TraceTable => flip_bit(&path("index"), first.traces.unwrap().range()),
        BlockDamage::StripeFooter => flip_bit(&path("index"), first.tail.range()),
        // The columns of a stripe start four bytes after its base.
        BlockDamage::StripeData => {
            flip(&path("data.parquet"), first.base + 4..second.base + 4, 0xff);
        }
    }
    stripes[0].traces
}

#[tokio::test]
async fn a_damaged_head_or_stripe_makes_results_partial() {
    let orders = BLOCKS * ORDERS_PER_BLOCK;
    for damage in [
        BlockDamage::Head,
        BlockDamage::TraceTable,
        BlockDamage::StripeFooter,
        BlockDamage::StripeData,
    ] {
        let (fixture, maintenance) = Box::pin(striped()).await;
        let affected = damage_block(&fixture, &maintenance, damage).await;
        let process = fixture.start_process(Settings::default());
        let is_partial = async |path: &str| {
            let response = Box::pin(process.get(path)).await;
            assert_eq!(response.status, 200, "{damage:?}: {}", response.text());
            let reason = partial_reason(&response);
            reason.is_some_and(|reason| reason.contains("one block was skipped"))
        };

        let all = search("{ duration > 5ms }", "&limit=100");
        // The scan index locates the columns, so no query needs the stripe's footer.
        let is_needed = !matches!(damage, BlockDamage::StripeFooter);
        assert_eq!(is_partial(&all).await, is_needed, "{damage:?}");
        let found = trace_ids(&process.get(&all).await).len() as u64;
        let missing = affected * u64::from(is_needed);
        assert!(found + missing >= orders, "{damage:?}: found {found}");
        let whole_traces = search("{ duration > 5ms } | count() > 0", "&limit=100");
        assert_eq!(is_partial(&whole_traces).await, is_needed, "{damage:?}");

        let sum = instant_query("{ } | sum_over_time(duration)", "start=3000&end=9000");
        // A metrics query on single spans does not need the trace table either.
        let is_needed = matches!(damage, BlockDamage::Head | BlockDamage::StripeData);
        assert_eq!(is_partial(&sum).await, is_needed, "{damage:?}");

        // A lookup is partial only if its trace is in the damaged part.
        let mut partial_lookups = 0;
        for order in 0..orders {
            let path = format!("/api/v2/traces/{}", trace_id(order));
            partial_lookups += u64::from(is_partial(&path).await);
        }
        assert_eq!(partial_lookups, missing, "{damage:?}");
        fixture.close().await;
    }
}
