//! Measures the ceilings of maintenance, for `make bench-maintenance`.
//!
//! Tokio's clock is paused, and each request to the store advances it. The results therefore count
//! consecutive requests, and exclude CPU time. Blocks have few spans, but as many stripes as at
//! full size.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use takt_block::BlockMeta;
use takt_kit::Clock as _;
use takt_model::{BlockId, TenantId};
use takt_store::BlockDisposal;
use takt_trace::span_groups::mix_bits;
use tokio::time::{Instant, sleep};

use super::{HOUR, Tenant, spans};
use crate::fixture::control;
use crate::plan::{MergePolicy, plan_merges};
use crate::planner::CompactionPlanner;
use crate::{DroppedTraceStore, RewriteOptions, Settings};

const REQUEST: Duration = Duration::from_millis(50);
/// The spans of a block from the block builder.
const NEW_BLOCK_SPANS: u64 = 100_000;

/// Starts `count` merges at random times, on average one per `interval`, each in its own process.
/// Each merge shares traces with the next. Returns how many were committed without their index.
async fn merge_concurrently(count: u32, stripes: u64, interval: Duration) -> usize {
    let tenant = Tenant::new();
    let traces = stripes * tenant.sizes.max_stripe_traces();
    let mut merges = Vec::new();
    for number in 0..u64::from(count) {
        let (first, next) = (number * traces, (number + 1) * traces);
        let roots = tenant.put(0, &spans(first + 2..next, 1)).await;
        let split = [spans(first..first + 2, 1), spans(next..next + 2, 2)].concat();
        merges.push(vec![roots, tenant.put(0, &split).await]);
    }
    tenant.tidy().await;

    let tenant = &tenant;
    let merges = (1_u32..).zip(&merges).map(|(number, sources)| async move {
        let jitter = u32::try_from(mix_bits(number.into()) % 4000).unwrap();
        sleep(interval * number + interval * jitter / 1000).await;
        let catalogue = tenant.catalogue_over(tenant.shim(REQUEST));
        let job = tenant.job(&catalogue);
        let merged = job.rewrite_striped(sources, RewriteOptions::default(), None);
        Box::pin(merged).await.unwrap();
    });
    join_all(merges).await;

    // The snapshot checks the lists of split traces.
    let stored = tenant.checked().await;
    let metas = stored.blocks.metas.iter();
    metas.filter(|meta| !stored.is_indexed(meta.block)).count()
}

#[tokio::test(start_paused = true)]
#[ignore = "a benchmark"]
async fn concurrent_merges_of_one_tenant() {
    let count = 48;
    for millions in [1, 2, 4] {
        let interval = Duration::from_secs(8) / millions;
        let unindexed = Box::pin(merge_concurrently(count, 64, interval)).await;
        println!("{millions} million spans/s: {unindexed} of {count} merges were not indexed");
        assert!(millions > 1 || unindexed == 0);
    }
}

/// Plans and applies the merges of 900,000 dropped spans per second. Returns the remaining blocks.
async fn blocks_of_dropped_traces(duration: Duration) -> usize {
    let tenant = Tenant::new();
    let mut parts = tenant.context();
    parts.settings = Settings::default();
    let policy = parts.dropped_trace_merge_policy(&tenant.id);

    let mut template = tenant.put(0, &spans(0..1, 1)).await.without_trace_filter();
    (template.takt.spans, template.traces) = (NEW_BLOCK_SPANS, NEW_BLOCK_SPANS / 20);
    template.size = 85 * NEW_BLOCK_SPANS;
    let mut blocks: Vec<Arc<BlockMeta>> = Vec::new();
    for second in 1..=duration.as_secs() {
        let now = tenant.clock.now().plus(Duration::from_secs(second));
        for number in 0..9 {
            blocks.push(Arc::new(BlockMeta {
                block: BlockId(uuid::Uuid::from_u64_pair(second, number)),
                end: now,
                ..template.clone()
            }));
        }
        if second % 300 > 0 {
            continue;
        }

        // The first source of each merge stands in for its result.
        let merges = plan_merges(&blocks, &MergePolicy { now, ..policy });
        let results = BTreeSet::from_iter(merges.iter().map(|merge| merge[0]));
        let removed = BTreeSet::from_iter(merges.iter().flat_map(|merge| &merge[1..]));
        blocks.retain(|meta| !removed.contains(&meta.block));
        for meta in blocks.iter_mut().filter(|it| results.contains(&it.block)) {
            Arc::make_mut(meta).takt.spans = policy.sizes.block_spans;
        }
    }
    blocks.len()
}

#[tokio::test]
async fn a_large_tenant_has_few_blocks_of_dropped_traces() {
    // The tenant writes 32,400 blocks in this time, which fill 405 merged ones.
    assert!(blocks_of_dropped_traces(HOUR).await < 600);
}

#[tokio::test]
#[ignore = "a benchmark"]
async fn a_day_of_dropped_traces() {
    let blocks = blocks_of_dropped_traces(24 * HOUR).await;
    println!("900,000 dropped spans/s: {blocks} blocks after a day, of 777,600 written");
    assert!(blocks < 15_000);
}

#[tokio::test(start_paused = true)]
#[ignore = "a benchmark"]
async fn deletion_of_replaced_blocks() {
    let tenant = Tenant::new();
    let mut blocks = Vec::new();
    for trace in 0..300 {
        blocks.push(tenant.put(0, &spans(trace..trace + 1, 1)).await.block);
    }
    let catalogue = tenant.catalogue_over(tenant.shim(REQUEST));
    let removal = catalogue.commit(&tenant.id, Vec::new(), blocks, BlockDisposal::Delete);
    Box::pin(removal).await.unwrap();

    let began = Instant::now();
    let cleanup = catalogue.clean_up(&tenant.id, Duration::ZERO);
    assert_eq!(Box::pin(cleanup).await.unwrap().deleted, 300);
    println!("deleted 300 replaced blocks in {:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
#[ignore = "a benchmark"]
async fn one_planner_with_many_tenants() {
    let (mut tenant, count) = (Tenant::new(), 500);
    for number in 0..count {
        tenant.id = TenantId::new(&format!("tenant-{number}")).unwrap();
        tenant.put_indexed(99, &spans(0..1, 1)).await;
        tenant.tidy().await;
    }
    let mut parts = tenant.context();
    let link = tenant.shim(REQUEST);
    parts.catalogue = tenant.catalogue_over(link.clone());

    let began = Instant::now();
    let planner = CompactionPlanner::new(parts.clone(), control());
    let progress = planner.progress.clone();
    let first_round = async {
        while !progress.was_idle_after(began) {
            assert!(began.elapsed() < HOUR, "the planner keeps finding work");
            sleep(REQUEST).await;
        }
    };
    tokio::select! {
        () = Box::pin(planner.run()) => unreachable!("the planner never returns"),
        () = first_round => {}
    }
    let (time, requests) = (began.elapsed(), link.request_count());
    println!("planned {count} tenants in {time:?}, with {requests} requests");

    let dropped = DroppedTraceStore {
        catalogue: tenant.catalogue_over(link.clone()),
    };
    let began = Instant::now();
    dropped.clean_up_own_tenants(&parts).await.unwrap();
    let (time, requests) = (began.elapsed(), link.request_count() - requests);
    println!("swept the dropped traces of {count} tenants in {time:?}, with {requests} requests");
}
