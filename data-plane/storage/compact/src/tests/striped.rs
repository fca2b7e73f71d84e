//! Streaming merges.

use std::sync::Arc;

use takt_block::TraceFilter;
use takt_block::partition::SortedPostingRun;
use takt_engine::terms;
use takt_trace::{SpanColumns, reorder};

use super::snapshot::distinct;
use super::{HOUR, Tenant, spans, trace_id};
use crate::index::IndexStep;
use crate::plan::plan_merges;
use crate::{SizeLimits, SpanFilterFn};

#[tokio::test]
async fn a_merge_keeps_each_span_once_and_each_trace_in_one_stripe() {
    let (tenant, mut sources) = (Tenant::new(), Vec::new());
    let contents = [
        spans(0..30, 1),
        spans(20..50, 2),
        [spans(10..25, 1), spans(45..60, 3)].concat(),
    ];
    for keys in &contents {
        sources.push(tenant.put(0, keys).await);
    }
    tenant.merge(&sources, None).await;

    let stored = tenant.checked().await;
    assert_eq!(stored.spans(), distinct(&contents));
    assert!(stored.is_complete() && stored.partitions()[0].splits.is_empty());
    assert_eq!(stored.blocks.metas.len(), 1);
    let merged = &stored.blocks.metas[0];
    assert!(merged.compaction_level == 1 && !merged.takt.is_part);
    assert_eq!((merged.traces, merged.takt.spans), (60, 75));
    assert!(stored.groups.iter().all(|(_, it)| it.traces.len() <= 10));
    assert_eq!(
        stored.partitions()[0].blocks[0]
            .rollups
            .as_ref()
            .unwrap()
            .tiers
            .len(),
        1
    );
}

#[tokio::test]
async fn a_merge_removes_the_copies_that_the_first_release_stored_in_one_block() {
    let tenant = Tenant::new();
    let contents = [[spans(0..5, 1), spans(3..5, 1)].concat(), spans(5..8, 1)];
    let first = tenant.put(0, &contents[0]).await;
    let second = tenant.put(0, &contents[1]).await;
    assert_eq!(first.takt.spans, 7);
    tenant.merge(&[first, second], None).await;

    assert_eq!(tenant.checked().await.spans(), distinct(&contents));
}

#[tokio::test]
async fn a_block_has_a_rollup_by_minute_if_its_stripes_share_their_cells() {
    // Each trace has a span in 17 different minutes, which is one cell too many for a stripe's rollup by minute.
    let (tenant, mut sources) = (Tenant::new(), Vec::new());
    for hour in 0..17 {
        sources.push(tenant.put(hour, &spans(1..10, u64::from(hour) + 1)).await);
    }
    tenant.merge(&sources, None).await;

    let stored = tenant.checked().await;
    assert!(stored.groups.len() > 1);
    let partitions = stored.partitions();
    let rollups = partitions[0].blocks[0].rollups.as_ref().unwrap();
    assert_eq!(
        Vec::from_iter(rollups.tiers.iter().map(|it| it.minutes)),
        [1]
    );
}

#[tokio::test]
async fn a_striped_block_is_merged_again_and_its_partition_is_removed() {
    let tenant = Tenant::new();
    let contents = [spans(0..15, 1), spans(15..30, 1), spans(5..35, 2)];
    let first = tenant.put(0, &contents[0]).await;
    let second = tenant.put(0, &contents[1]).await;
    tenant.merge(&[first, second], None).await;
    tenant.put(0, &contents[2]).await;
    tenant.merge(&tenant.blocks().await.metas, None).await;
    assert_eq!(tenant.settle().await, 1);

    let stored = tenant.checked().await;
    assert_eq!(stored.spans(), distinct(&contents));
    assert_eq!(
        (stored.blocks.metas.len(), stored.partitions().len()),
        (1, 1)
    );
    assert!(stored.is_complete());
}

#[tokio::test]
async fn a_merge_that_runs_out_of_memory_writes_blocks_that_are_not_merged_again() {
    // Each of the first two sources has 600 kB of spans, and 400 kB may wait.
    let tenant = Tenant {
        sizes: SizeLimits {
            block_spans: 1 << 20,
            memory_bytes: 1_200_000,
        },
        padding: 10_000,
        ..Tenant::new()
    };
    let contents = [spans(0..60, 1), spans(0..60, 2), spans(60..80, 1)];
    for keys in &contents {
        tenant.put(0, keys).await;
    }
    tenant.clock.advance(HOUR);
    let (sources, policy) = (tenant.blocks().await, tenant.policy(Some(HOUR)));
    assert_eq!(plan_merges(&sources.metas, &policy).len(), 1);
    tenant.merge(&sources.metas, None).await;

    let stored = tenant.checked().await;
    assert_eq!(stored.spans(), distinct(&contents));
    let metas = &stored.blocks.metas;
    assert!(metas.len() > 1 && metas.iter().all(|meta| meta.compaction_level == 1));
    assert_eq!(metas.iter().filter(|meta| !meta.takt.is_part).count(), 1);
    assert!(stored.is_complete());
    assert_eq!(stored.split_traces().len(), 60);
    assert!(plan_merges(metas, &policy).is_empty());
}

#[tokio::test]
async fn a_removed_trace_leaves_no_hash_in_any_partition() {
    let (tenant, removed) = (Tenant::new(), trace_id(7));
    let redacted = tenant.put(0, &spans(0..25, 1)).await;
    let other = tenant.put(0, &spans(20..45, 2)).await;
    tenant
        .take(&IndexStep::Index(vec![Arc::clone(&redacted), other]))
        .await;
    let value = terms::value_hashes(&tenant.columns(0, &spans(7..8, 1)))[0];
    let hashes = [
        SortedPostingRun::truncate_hash(TraceFilter::hash(removed), SortedPostingRun::TRACE_BITS),
        SortedPostingRun::truncate_hash(value, SortedPostingRun::VALUE_BITS),
    ];
    let count_hashes = async || {
        let (stored, mut count) = (tenant.checked().await, 0);
        for partition in stored.partitions() {
            for run in [partition.traces, partition.values] {
                let postings = stored.postings(partition, run).await;
                count += postings.iter().filter(|it| hashes.contains(&it.0)).count();
            }
        }
        count
    };
    assert_eq!(count_hashes().await, 2);

    let choose: SpanFilterFn = Arc::new(move |spans: SpanColumns| {
        let kept = (0..)
            .zip(&spans.traces.id)
            .filter(|(_, id)| **id != removed);
        let kept: Vec<u32> = kept.map(|(trace, _)| trace).collect();
        reorder::select_traces(&spans, &kept)
    });
    tenant.merge(&[redacted], Some(choose)).await;
    let step = IndexStep::for_removed_blocks(&*tenant.blocks().await).unwrap();
    tenant.take(&step).await;
    tenant.tidy().await;

    assert_eq!(count_hashes().await, 0);
    let stored = tenant.checked().await;
    let left = [spans(0..7, 1), spans(8..25, 1), spans(20..45, 2)];
    assert_eq!(stored.spans(), distinct(&left));
    assert!(stored.is_complete() && IndexStep::for_removed_blocks(&stored.blocks).is_none());
    assert_eq!(
        tenant.names("takt/partitions").await.len(),
        stored.partitions().len()
    );
}
