//! The steps of the index job.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStoreExt as _;
use takt_block::partition::{ComparisonCoverage, IndexPartition, SplitTrace, StripeId};
use takt_block::{BlockSpec, TraceFilter};
use takt_model::{BlockFormat, BlockId};
use takt_store::BlockDisposal;
use takt_trace::{SpanColumns, services};

use super::snapshot::distinct;
use super::{COLLIDING, HOUR, Tenant, spans, trace_id};
use crate::index::{IndexStep, next_step};
use crate::plan::plan_merges;
use crate::split_traces::read_parts_within;

#[tokio::test]
async fn a_tenant_with_one_trace_is_indexed() {
    let tenant = Tenant::new();
    tenant.put(0, &spans(0..1, 1)).await;
    assert_eq!(tenant.settle().await, 1);
    assert!(tenant.checked().await.is_complete());
}

#[tokio::test]
async fn the_tenant_index_has_no_trace_filter_of_an_indexed_block() {
    let tenant = Tenant::new();
    let count_filters = async || {
        tenant.tidy().await;
        let index = zstd::decode_all(&tenant.object("takt/index").await[..]).unwrap();
        String::from_utf8(index)
            .unwrap()
            .matches(r#""filter":""#)
            .count()
    };
    let indexed = tenant.put(0, &spans(0..20, 1)).await;
    tenant.put(1, &spans(20..40, 1)).await;
    assert_eq!(count_filters().await, 2);
    tenant
        .take(&IndexStep::Index(vec![Arc::clone(&indexed)]))
        .await;
    assert_eq!(count_filters().await, 1);

    // The filter is still in the block's own metadata.
    let (blocks, catalogue) = (tenant.blocks().await, tenant.catalogue());
    let listed = &blocks.metas[1];
    assert!(listed.takt.filter.is_none() && listed.has_trace_filter());
    let whole = catalogue
        .store()
        .load_meta_with_filter(listed)
        .await
        .unwrap();
    assert_eq!(whole.takt.filter, indexed.takt.filter);
}

#[tokio::test]
async fn spilling_gives_the_same_partition_and_leaves_no_objects() {
    let (mut tenant, mut blocks) = (Tenant::new(), Vec::new());
    for first in (0..5).map(|block| 595 * block) {
        blocks.push(tenant.put(0, &spans(first..first + 600, first + 1)).await);
    }
    let (step, mut partitions, mut requests) = (IndexStep::Index(blocks), Vec::new(), Vec::new());
    // The second limit allows 16 KiB of hashes, and each block has 9,600 bytes of them.
    for memory_bytes in [64 << 20, 64 << 10] {
        tenant.sizes.memory_bytes = memory_bytes;
        let tenant = tenant.fork();
        let shim = tenant.shim(Duration::ZERO);
        let catalogue = tenant.catalogue_over(shim.clone());
        Box::pin(tenant.job(&catalogue).run_index_step(&step))
            .await
            .unwrap();
        requests.push(shim.request_count());
        let stored = tenant.checked().await;
        assert!(stored.is_complete());
        assert_eq!(stored.split_traces().len(), 20);
        assert_eq!(tenant.names("takt/partitions").await.len(), 1);
        partitions.push(IndexPartition {
            id: uuid::Uuid::nil(),
            ..IndexPartition::clone(&stored.partitions()[0])
        });
    }
    assert!(requests[0] < requests[1], "nothing was spilled");
    // This compares the checksums of the objects too.
    assert_eq!(partitions[0], partitions[1]);
}

#[tokio::test]
async fn split_and_copied_traces_stay_listed_when_partitions_and_blocks_are_merged() {
    let tenant = Tenant::new();
    let first = tenant.put_indexed(0, &spans(0..12, 1)).await;
    let second = tenant.put_indexed(0, &spans(10..22, 2)).await;
    tenant
        .put_indexed(0, &[spans(0..2, 1), spans(11..12, 3)].concat())
        .await;
    tenant.put_indexed(0, &spans(21..30, 2)).await;
    let mut expected = BTreeMap::from([(0, true), (1, true), (10, false), (11, false), (21, true)]);
    // The snapshot compares the lists with the spans.
    for merged in [1..3, 0..3, 0..1] {
        let stored = tenant.checked().await;
        assert!(stored.is_complete());
        assert_eq!(stored.split_traces(), expected);
        tenant
            .take(&IndexStep::Merge(stored.partitions()[merged].to_vec()))
            .await;
    }
    assert_eq!(tenant.checked().await.partitions().len(), 1);

    tenant.merge(&[first, second], None).await;
    expected.remove(&10);
    assert_eq!(tenant.checked().await.split_traces(), expected);
    assert_eq!(tenant.settle().await, 1);
    let stored = tenant.checked().await;
    assert!(stored.is_complete());
    assert_eq!(stored.split_traces(), expected);
}

#[tokio::test]
async fn different_traces_with_the_same_hash_are_not_listed_as_split() {
    let hashes = [0, COLLIDING].map(|trace| TraceFilter::hash(trace_id(trace)));
    assert_eq!(hashes[0], hashes[1]);
    let tenant = Tenant::new();
    tenant.put_indexed(0, &spans(0..12, 1)).await;
    tenant
        .put_indexed(0, &spans(COLLIDING..COLLIDING + 1, 1))
        .await;
    let blocks = tenant.blocks().await;
    let last = &blocks.partitions.all()[1];
    assert_eq!(
        (last.compared, last.splits.len()),
        (ComparisonCoverage::All, 0)
    );
}

#[tokio::test]
async fn a_distant_part_is_found_at_once_if_it_is_rootless_and_otherwise_after_an_hour() {
    let tenant = Tenant::new();
    tenant.put_indexed(0, &spans(0..400, 1)).await;
    // Trace 0 gets a span without its parent, and trace 1 a second root.
    tenant
        .put_indexed(50, &[spans(0..1, 2), spans(1..2, 0)].concat())
        .await;
    assert_eq!(tenant.settle().await, 0);
    let stored = tenant.checked().await;
    assert_eq!(
        stored.partitions()[1].compared,
        ComparisonCoverage::Overlapping
    );
    let fingerprint = TraceFilter::fingerprint(trace_id(0));
    assert_eq!(
        stored.listed_fingerprints().await,
        BTreeSet::from([fingerprint])
    );
    tenant.clock.advance(HOUR + HOUR / 60);
    assert_eq!(tenant.settle().await, 1);
    let stored = tenant.checked().await;
    assert!(stored.is_complete());
    assert_eq!(
        stored.split_traces(),
        BTreeMap::from([(0, false), (1, false)])
    );
}

/// Returns a tenant in which five partitions each have a distant second root. Only the first is an hour old.
async fn tenant_with_second_roots() -> Tenant {
    let tenant = Tenant::new();
    tenant.put_indexed(0, &spans(0..400, 1)).await;
    tenant.put_indexed(50, &spans(0..1, 0)).await;
    tenant.clock.advance(HOUR + HOUR / 60);
    for (hour, trace) in (51..).zip(1..5) {
        tenant.put_indexed(hour, &spans(trace..trace + 1, 0)).await;
    }
    tenant
}

#[tokio::test]
async fn younger_partitions_share_the_full_comparison_of_one_that_is_due() {
    let tenant = tenant_with_second_roots().await;
    let before = tenant.checked().await;
    assert!(before.listed_fingerprints().await.is_empty());

    assert_eq!(tenant.settle().await, 1);
    let stored = tenant.checked().await;
    assert!(stored.is_complete());
    assert_eq!(stored.partitions().len(), 2);
    assert_eq!(stored.listed_fingerprints().await.len(), 5);
}

#[tokio::test]
async fn a_full_comparison_takes_the_oldest_partitions_until_the_result_is_full() {
    let mut tenant = tenant_with_second_roots().await;
    // A partition is then full at four traces.
    tenant.sizes.block_spans = 1;
    let blocks = tenant.blocks().await;
    let Some(IndexStep::Merge(chosen)) = next_step(&blocks, &[], &tenant.policy(None)) else {
        panic!("no merge is due");
    };
    assert_eq!(chosen, blocks.partitions.all()[1..5]);
}

#[tokio::test]
async fn too_many_split_traces_are_not_listed() {
    let mut tenant = Tenant::new();
    // A partition then lists at most 32 traces.
    tenant.sizes.memory_bytes = 16 << 10;
    tenant.put_indexed(0, &spans(0..40, 1)).await;
    tenant.put_indexed(0, &spans(0..40, 2)).await;
    assert_eq!(tenant.settle().await, 0);
    let stored = tenant.checked().await;
    let last = &stored.partitions()[1];
    assert!(last.compared == ComparisonCoverage::Nothing && last.splits.is_empty());
}

#[tokio::test]
async fn the_memory_limit_of_a_correction_applies_to_all_parts_together() {
    let tenant = Tenant::new();
    let first = tenant.put(0, &spans(0..1, 1)).await;
    let second = tenant.put(0, &spans(0..1, 2)).await;
    let stripes = [first.block, second.block].map(|block| StripeId { block, number: 0 });
    let traces = [SplitTrace {
        fingerprint: TraceFilter::fingerprint(trace_id(0)),
        has_duplicates: false,
        stripes: stripes.to_vec(),
    }];
    let blocks = HashMap::from([(first.block, first), (second.block, second)]);
    let (catalogue, projection) = (tenant.catalogue(), services::columns());
    let read = async |max_bytes: usize| {
        let parts = read_parts_within(catalogue.store(), &blocks, &traces, &projection, max_bytes);
        Box::pin(parts).await.unwrap()
    };
    let parts = read(usize::MAX).await.unwrap();
    assert_eq!(parts.len(), 2);
    let largest = parts.iter().map(SpanColumns::memory).max().unwrap();
    assert!(read(2 * largest).await.is_some());
    assert!(read(largest).await.is_none());
}

#[tokio::test]
async fn a_correction_with_an_expired_block_is_removed_after_a_day() {
    let tenant = Tenant::new();
    let expired = tenant.put_indexed(0, &spans(0..12, 1)).await;
    // This block's partition has the correction, and loses none of its own blocks.
    tenant.put_indexed(0, &spans(10..22, 2)).await;
    let catalogue = tenant.catalogue();
    let expire = catalogue.commit(
        &tenant.id,
        Vec::new(),
        vec![expired.block],
        BlockDisposal::Expire,
    );
    Box::pin(expire).await.unwrap();
    for (wait, has_correction) in [(HOUR, true), (24 * HOUR, false)] {
        tenant.clock.advance(wait);
        tenant.settle().await;
        let blocks = tenant.blocks().await;
        let mut lists = blocks.partitions.all().iter().flat_map(|it| &it.splits);
        assert_eq!(lists.any(|it| !it.corrections.is_empty()), has_correction);
    }
}

#[tokio::test]
async fn a_restored_block_is_indexed_again() {
    let tenant = Tenant::new();
    let expired = tenant.put(0, &spans(0..20, 1)).await;
    tenant.put(0, &spans(20..60, 1)).await;
    tenant.settle().await;
    let catalogue = tenant.catalogue();
    let expire = catalogue.commit(
        &tenant.id,
        Vec::new(),
        vec![expired.block],
        BlockDisposal::Expire,
    );
    Box::pin(expire).await.unwrap();
    // This block's partition is not compared with the expired block.
    tenant.put_indexed(0, &spans(19..21, 2)).await;
    assert_eq!(
        tenant.checked().await.split_traces(),
        BTreeMap::from([(20, false)])
    );

    let restored = [Arc::clone(&expired)];
    Box::pin(catalogue.restore(&tenant.id, &restored))
        .await
        .unwrap();
    assert!(!tenant.checked().await.is_indexed(expired.block));
    assert_eq!(tenant.settle().await, 1);
    let stored = tenant.checked().await;
    assert!(stored.is_complete());
    assert_eq!(
        stored.split_traces(),
        BTreeMap::from([(19, false), (20, false)])
    );

    // Two of these partitions have an entry for the block.
    tenant
        .take(&IndexStep::Merge(stored.partitions().to_vec()))
        .await;
    let stored = tenant.checked().await;
    assert!(stored.is_complete());
    assert_eq!(stored.partitions()[0].blocks.len(), 3);
}

#[tokio::test]
async fn a_damaged_or_missing_partition_is_rebuilt() {
    for is_missing in [false, true] {
        let tenant = Tenant::new();
        tenant.put_indexed(0, &spans(0..40, 1)).await;
        let damaged = tenant.blocks().await.partitions.all()[0].id;
        let name = format!("takt/partitions/{damaged}");
        let (path, mut bytes) = (tenant.path(&name), tenant.object(&name).await);
        bytes[0] ^= 1;
        tenant.objects.put(&path, bytes.into()).await.unwrap();
        if is_missing {
            tenant.objects.delete(&path).await.unwrap();
        }
        // The comparison with the next block finds the damage.
        tenant.put(0, &spans(39..50, 2)).await;
        tenant.run_index_job().await;
        let stored = tenant.checked().await;
        assert!(stored.is_complete());
        assert_eq!(stored.split_traces(), BTreeMap::from([(39, false)]));
        assert!(stored.partitions().iter().all(|it| it.id != damaged));
    }
}

#[tokio::test]
async fn a_block_without_its_data_is_quarantined_and_the_others_are_indexed() {
    let tenant = Tenant::new();
    let damaged = tenant.put(0, &spans(0..5, 1)).await.block;
    let intact = tenant.put(50, &spans(5..10, 1)).await.block;
    let data = tenant.path(&format!("{damaged}/data.parquet"));
    tenant.objects.delete(&data).await.unwrap();
    tenant.run_index_job().await;
    let blocks = tenant.blocks().await;
    assert_eq!(blocks.unreadable[0].block, damaged);
    assert!(blocks.partitions.find_for_block(intact).is_some());
}

#[tokio::test]
async fn a_block_that_was_merged_and_deleted_during_a_job_is_not_damaged() {
    let tenant = Tenant::new();
    let merged = [tenant.put(0, &spans(0..5, 1)).await];
    tenant.merge(&merged, None).await;
    let parts = tenant.context();
    let store = parts.catalogue.store();
    store
        .delete_block(&tenant.id, merged[0].block)
        .await
        .unwrap();
    let error = Box::pin(store.verify_block(&merged[0])).await.unwrap_err();
    Box::pin(parts.remove_damaged_object(&tenant.id, error))
        .await
        .unwrap();
    assert_eq!(parts.metrics.damaged.get(), 0);
}

#[tokio::test]
async fn the_number_of_partitions_grows_logarithmically() {
    let (tenant, mut contents, mut steps) = (Tenant::new(), Vec::new(), 0);
    for hour in 0..40 {
        let first = 20 * u64::from(hour);
        let keys = spans(first..first + 20, 1);
        tenant.put(hour, &keys).await;
        contents.push(keys);
        steps += tenant.settle().await;
        // Three sizes have at most three partitions each. The newest partition waits until it has settled.
        let partitions = tenant.blocks().await.partitions.all().len();
        assert!(partitions <= 10, "{partitions} partitions in hour {hour}");
        tenant.tidy().await;
    }
    assert!(steps <= 40 + 40 / 3, "{steps} steps");
    let stored = tenant.checked().await;
    assert!(stored.is_complete());
    assert_eq!(stored.spans(), distinct(&contents));
}

#[tokio::test]
async fn tempos_blocks_are_indexed_once_adopted_and_are_not_rewritten() {
    let (mut tenant, mut before) = (Tenant::new(), Vec::new());
    for (byte, format) in [(1, BlockFormat::Vparquet4), (2, BlockFormat::Vparquet5)] {
        let id = BlockId(uuid::Builder::from_random_bytes([byte; 16]).into_uuid());
        let spec = BlockSpec {
            format,
            ..BlockSpec::new(id, tenant.id.clone())
        };
        let first = 22 * u64::from(byte);
        assert!(
            tenant
                .put_as(&spec, 0, &spans(first..first + 24, 1))
                .await
                .is_written_by_tempo()
        );
        for name in tenant.names(&id.to_string()).await {
            before.push((tenant.object(&name).await, name));
        }
    }
    assert_eq!(tenant.settle().await, 0);
    tenant.adopts = true;
    assert_eq!(tenant.settle().await, 1);
    tenant.tidy().await;

    let stored = tenant.checked().await;
    assert!(stored.is_complete());
    assert_eq!(
        stored.split_traces(),
        BTreeMap::from([(44, true), (45, true)])
    );
    assert!(plan_merges(&stored.blocks.metas, &tenant.policy(Some(HOUR))).is_empty());
    for (bytes, name) in before {
        assert!(tenant.object(&name).await == bytes, "{name} has changed");
    }
}

#[tokio::test]
async fn a_backlog_of_unindexed_blocks_does_not_stop_the_merging_of_partitions() {
    let tenant = Tenant::new();
    for hour in 0..9 {
        let first = 160 * u64::from(hour);
        tenant.put(2 * hour, &spans(first..first + 160, 1)).await;
    }
    tenant.run_index_job().await;

    let blocks = tenant.blocks().await;
    assert!(blocks.partitions.indexed_blocks().count() < 9);
    let mut partitions = blocks.partitions.all().iter();
    assert!(partitions.any(|it| it.blocks.len() == 4));
}
