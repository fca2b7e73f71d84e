//! Retention rules and redaction select whole traces, and a restore replaces what retention had kept.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_block::partition::{ComparisonCoverage, StripeId};
use takt_block::{BlockMeta, SplitHints, TraceFilter};
use takt_model::TimeRange;
use takt_store::BlockDisposal;
use takt_store::splits::{NewTraces, SplitScope, SplitSearch};
use takt_trace::reorder;

use super::{HOUR, Tenant, spans, trace_id};
use crate::index::IndexStep;
use crate::select::TraceSelector;
use crate::split_traces::{SplitTraceBatches, TenantSplitTraces};
use crate::{RewriteOptions, SpanFilterFn};

#[tokio::test]
async fn a_selector_sees_the_parts_of_a_trace_in_other_blocks() {
    let tenant = Tenant::new();
    let roots = tenant.put(0, &spans(0..3, 1)).await;
    tenant.put(0, &spans(1..3, 2)).await;
    for is_indexed in [false, true] {
        if is_indexed {
            tenant.settle().await;
        }
        for (query, expected) in [
            (r#"{ span.order.id = "order-2-2" }"#, 2),
            ("{ } | count() = 1", 0),
        ] {
            let (store, blocks) = (tenant.catalogue().store().clone(), tenant.blocks().await);
            let targets = [Arc::clone(&roots)];
            let splits = TenantSplitTraces::find(store, &blocks, &targets, Arc::default());
            let selector = Arc::new(TraceSelector::new(&[query], TimeRange::ALL).unwrap());
            let splits = Box::pin(splits).await.unwrap();
            let matches = Box::pin(splits.evaluate(&roots, &selector)).await.unwrap();
            let found = matches.among(&reorder::dedup_spans(tenant.columns(0, &spans(0..3, 1))));
            assert_eq!(
                found,
                BTreeSet::from([trace_id(expected)]),
                "{query}, indexed: {is_indexed}"
            );
        }
    }
}

#[tokio::test]
async fn a_selector_sees_a_later_part_in_a_merged_block_without_a_partition() {
    let tenant = Tenant::new();
    let targets = [tenant.put(0, &spans(0..3, 1)).await];
    tenant
        .merge(&[tenant.put(5, &spans(2..3, 2)).await], None)
        .await;
    let partition = tenant.blocks().await.partitions.all()[0].id;
    tenant.take(&IndexStep::Remove(vec![partition])).await;
    assert_only_trace_two_has_two_spans(&tenant, &targets).await;
}

#[tokio::test]
async fn a_selector_on_an_unindexed_block_sees_a_later_indexed_part() {
    let tenant = Tenant::new();
    tenant.put_indexed(5, &spans(2..3, 2)).await;
    let targets = [tenant.put(0, &spans(0..3, 1)).await];
    assert_only_trace_two_has_two_spans(&tenant, &targets).await;
}

#[tokio::test]
async fn a_selector_sees_the_parts_of_a_trace_in_other_batches() {
    let (mut tenant, mut targets) = (Tenant::new(), Vec::new());
    // A search then has at most six traces, so the blocks form two batches.
    tenant.sizes.memory_bytes = 6 * 64;
    let contents = [spans(0..3, 1), spans(2..5, 2), spans(4..7, 3)];
    for keys in &contents {
        targets.push(tenant.put(0, keys).await);
    }
    let (catalogue, blocks) = (tenant.catalogue(), tenant.blocks().await);
    let mut batches =
        SplitTraceBatches::new(tenant.job(&catalogue), &blocks, &targets, Arc::default());
    let selector = TraceSelector::new(&["{ } | count() = 2"], TimeRange::ALL).unwrap();
    let selector = Arc::new(selector);
    for (at, expected) in [vec![2], vec![2, 4], vec![4]].into_iter().enumerate() {
        let splits = batches.for_target(at).await.unwrap();
        let matches = Box::pin(splits.evaluate(&targets[at], &selector))
            .await
            .unwrap();
        let found = matches.among(&tenant.columns(0, &contents[at]));
        assert_eq!(
            found,
            BTreeSet::from_iter(expected.into_iter().map(trace_id))
        );
    }
}

/// Evaluates a block with the roots of the traces 0 to 2.
async fn assert_only_trace_two_has_two_spans(tenant: &Tenant, targets: &[Arc<BlockMeta>; 1]) {
    let (store, blocks) = (tenant.catalogue().store().clone(), tenant.blocks().await);
    let splits = Box::pin(TenantSplitTraces::find(
        store,
        &blocks,
        targets,
        Arc::default(),
    ))
    .await
    .unwrap();
    let selector = Arc::new(TraceSelector::new(&["{ } | count() = 2"], TimeRange::ALL).unwrap());
    let matches = Box::pin(splits.evaluate(&targets[0], &selector))
        .await
        .unwrap();
    let found = matches.among(&reorder::dedup_spans(tenant.columns(0, &spans(0..3, 1))));
    assert_eq!(found, BTreeSet::from([trace_id(2)]));
}

#[tokio::test]
async fn a_selector_sees_a_second_root_that_the_hints_have_missed() {
    let tenant = Tenant::new();
    let targets = [tenant.put_indexed(0, &spans(0..200, 1)).await];
    tenant.put_indexed(5, &spans(2..3, 1)).await;
    let newest = Arc::clone(&tenant.blocks().await.partitions.all()[1]);
    assert!(newest.compared == ComparisonCoverage::Overlapping && newest.splits.is_empty());
    assert_only_trace_two_has_two_spans(&tenant, &targets).await;
}

/// Returns the indexed stripes in which the search finds trace 2, for a new part of it with these hints.
async fn parts_of_trace_two(tenant: &Tenant, hints: SplitHints) -> BTreeSet<StripeId> {
    let (blocks, catalogue) = (tenant.blocks().await, tenant.catalogue());
    let search = SplitSearch {
        new: vec![NewTraces {
            filter: TraceFilter::from_ids(&[trace_id(2)]),
            hints,
            arrived: None,
        }],
        indexed: &blocks.metas,
        partitions: &blocks.partitions,
        always_compared: BTreeSet::new(),
        scope: SplitScope::All,
        max_nearby_bytes: u64::MAX,
        max_rootless_bytes: u64::MAX,
        looks_up_joined_traces: false,
    };
    let found = Box::pin(catalogue.store().find_split_traces(search)).await;
    found
        .traces
        .into_values()
        .flat_map(|it| it.indexed)
        .collect()
}

#[tokio::test]
async fn a_new_part_is_joined_with_the_distant_parts_of_its_neighbour() {
    let tenant = Tenant::new();
    let distant = tenant.put_indexed(0, &spans(0..3, 1)).await;
    let neighbour = tenant.put_indexed(5, &spans(2..3, 2)).await;
    let hints = SplitHints::new(neighbour.time_ranges(), TraceFilter::default());
    assert_eq!(
        parts_of_trace_two(&tenant, hints).await,
        [distant.stripe_id(), neighbour.stripe_id()].into()
    );
}

#[tokio::test]
async fn a_new_root_is_joined_with_a_distant_child_that_was_indexed_first() {
    let tenant = Tenant::new();
    tenant.put_indexed(3, &spans(7..9, 2)).await;
    let child = tenant.put_indexed(5, &spans(1..3, 2)).await;
    let hints = SplitHints::from_spans(&tenant.columns(0, &spans(2..3, 1)));
    assert_eq!(
        parts_of_trace_two(&tenant, hints.clone()).await,
        [child.stripe_id()].into()
    );
    tenant
        .take(&IndexStep::Merge(
            tenant.blocks().await.partitions.all().to_vec(),
        ))
        .await;
    assert_eq!(
        parts_of_trace_two(&tenant, hints).await,
        [child.stripe_id()].into()
    );
}

#[tokio::test]
async fn a_late_retry_is_joined_with_its_original() {
    let tenant = Tenant::new();
    let original = tenant.put_indexed(0, &spans(0..3, 1)).await;
    let retry = tenant.columns(0, &spans(2..3, 1));
    let hints = SplitHints::from_spans(&reorder::join(&[
        retry,
        tenant.columns(5, &spans(10..30, 1)),
    ]));
    assert_eq!(
        parts_of_trace_two(&tenant, hints).await,
        [original.stripe_id()].into()
    );
}

#[tokio::test]
async fn quarantined_spans_are_joined_with_blocks_that_are_not_searched() {
    let tenant = Tenant::new();
    tenant.put(0, &spans(0..3, 1)).await;
    let (store, blocks) = (tenant.catalogue().store().clone(), tenant.blocks().await);
    let quarantined = reorder::dedup_spans(tenant.columns(9, &spans(2..4, 2)));
    let splits = Box::pin(TenantSplitTraces::find(
        store,
        &blocks,
        &[],
        Arc::new(quarantined),
    ))
    .await
    .unwrap();
    for (query, expected) in [("{ } | count() = 2", 2), ("{ } | count() = 1", 3)] {
        let selector = Arc::new(TraceSelector::new(&[query], TimeRange::ALL).unwrap());
        let found = Box::pin(splits.evaluate_loose(&selector)).await.unwrap();
        assert_eq!(found, BTreeSet::from([trace_id(expected)]), "{query}");
    }
}

#[tokio::test]
async fn a_restore_after_a_redaction_replaces_the_kept_traces() {
    let tenant = Tenant::new();
    let whole = tenant.put(0, &spans(0..5, 1)).await;
    let expire = RewriteOptions {
        expires: Some(tenant.epoch.plus(1000 * HOUR)),
        disposal: BlockDisposal::Expire,
        ..RewriteOptions::default()
    };
    keep_first_traces(&tenant, &whole, 2, expire).await;
    let redact = RewriteOptions {
        disposal: BlockDisposal::ReplaceExpired,
        ..RewriteOptions::default()
    };
    keep_first_traces(&tenant, &whole, 4, redact).await;

    let (catalogue, blocks) = (tenant.catalogue(), tenant.blocks().await);
    let expired = Box::pin(catalogue.read_expired(&tenant.id, &blocks))
        .await
        .unwrap();
    Box::pin(catalogue.restore(&tenant.id, &expired.metas))
        .await
        .unwrap();
    let traces = Vec::from_iter(tenant.blocks().await.metas.iter().map(|it| it.traces));
    assert_eq!(traces, [4]);
}

async fn keep_first_traces(
    tenant: &Tenant,
    block: &Arc<BlockMeta>,
    count: u64,
    options: RewriteOptions,
) {
    let filter: SpanFilterFn = Arc::new(move |spans| {
        let kept = (0..count).filter_map(|it| spans.traces.find(trace_id(it)));
        let mut kept = Vec::from_iter(kept);
        kept.sort_unstable();
        reorder::select_traces(&spans, &kept)
    });
    let (catalogue, blocks) = (tenant.catalogue(), [Arc::clone(block)]);
    Box::pin(catalogue.refresh(&tenant.id)).await.unwrap();
    let job = tenant.job(&catalogue);
    Box::pin(job.rewrite_striped(&blocks, options, Some(filter)))
        .await
        .unwrap();
}
