//! The rebuild of partitions, rollups and hints that earlier releases wrote.

use std::collections::BTreeMap;
use std::sync::Arc;

use object_store::ObjectStoreExt as _;
use takt_block::{BlockMeta, BlockSpec, TraceFilter};
use takt_model::RollupAttributes;
use takt_store::BlockDisposal;

use super::{Tenant, spans};
use crate::index::{IndexStep, plan_rollup_rebuild};

/// Pairs of a text in today's catalogue entries, and what an earlier release wrote instead.
const OUTDATED_PARTITIONS: [(&str, &str); 2] = [
    (r#"{"version":1,"id":"#, r#"{"id":"#),
    (r#""compared":"all""#, r#""compared":"overlapping""#),
];
const OUTDATED_ROLLUPS: [(&str, &str); 2] =
    [(r#""revision":3,"#, ""), (r#""rollups":"#, r#""rollup":"#)];

/// Returns a tenant with two indexed blocks that share two traces. Replaces a text in the catalogue.
async fn upgraded_tenant(replacement: (&str, &str)) -> Tenant {
    let tenant = Tenant::new();
    tenant.put_indexed(0, &spans(0..12, 1)).await;
    tenant.put_indexed(0, &spans(10..22, 2)).await;
    replace_in_catalogue(&tenant, replacement).await;
    tenant
}

async fn replace_in_catalogue(tenant: &Tenant, (current, earlier): (&str, &str)) {
    for name in tenant.names("takt/changes").await {
        let change = String::from_utf8(tenant.object(&name).await).unwrap();
        assert!(change.contains(current), "{change}");
        let (path, change) = (tenant.path(&name), change.replace(current, earlier));
        tenant.objects.put(&path, change.into()).await.unwrap();
    }
}

/// Checks that the index is complete and current, and that none of the `old` objects is left.
async fn assert_rebuilt(tenant: &Tenant, old: &[String]) {
    let stored = tenant.checked().await;
    assert!(stored.is_complete());
    let split_traces = BTreeMap::from([(10, false), (11, false)]);
    assert_eq!(stored.split_traces(), split_traces);
    assert!(plan_rollup_rebuild(&stored.blocks, &RollupAttributes::default()).is_none());

    tenant.tidy().await;
    let left = tenant.names("takt/partitions").await;
    assert!(old.iter().all(|it| !left.contains(it)), "{left:?}");
}

#[tokio::test]
async fn outdated_partitions_are_ignored_and_replaced() {
    for replacement in OUTDATED_PARTITIONS {
        let tenant = upgraded_tenant(replacement).await;
        let old = tenant.names("takt/partitions").await;
        let blocks = tenant.blocks().await;
        assert_eq!(blocks.partitions.outdated().len(), 2);
        assert_eq!(blocks.partitions.indexed_blocks().count(), 0);

        tenant.run_index_job().await;
        assert_rebuilt(&tenant, &old).await;
    }
}

#[tokio::test]
async fn outdated_rollups_are_ignored_and_replaced() {
    for replacement in OUTDATED_ROLLUPS {
        let tenant = upgraded_tenant(replacement).await;
        let old = tenant.names("takt/partitions").await;
        let usable_rollups = async || {
            let blocks = tenant.blocks().await;
            let indexed = blocks.partitions.all().iter().flat_map(|it| &it.blocks);
            let sets = indexed.filter_map(|it| it.rollups.as_ref());
            sets.flat_map(|it| it.tiers_with(&[])).count()
        };
        assert_eq!(usable_rollups().await, 0);

        // A job rebuilds the rollups of one partition.
        tenant.run_index_job().await;
        assert_eq!(usable_rollups().await, 1);
        tenant.run_index_job().await;
        assert_eq!(usable_rollups().await, 2);
        assert_rebuilt(&tenant, &old).await;
    }
}

#[tokio::test]
async fn an_unreadable_block_does_not_stop_the_rebuild_of_older_rollups() {
    for (is_missing, shares_partition) in
        [(true, true), (true, false), (false, true), (false, false)]
    {
        let tenant = Tenant::new();
        let older = tenant.put(0, &spans(0..5, 1)).await;
        let newer = tenant.put(1, &spans(5..10, 1)).await;
        let both = [Arc::clone(&older), Arc::clone(&newer)];
        for blocks in both.chunks(if shares_partition { 2 } else { 1 }) {
            tenant.take(&IndexStep::Index(blocks.to_vec())).await;
        }
        replace_in_catalogue(&tenant, OUTDATED_ROLLUPS[0]).await;

        let data = tenant.path(&format!("{}/data.parquet", newer.block));
        if is_missing {
            tenant.objects.delete(&data).await.unwrap();
        } else {
            let truncated = b"PAR1".to_vec();
            tenant.objects.put(&data, truncated.into()).await.unwrap();
        }
        tenant.run_index_job().await;

        let blocks = tenant.blocks().await;
        let (_, indexed) = blocks.partitions.find_for_block(older.block).unwrap();
        assert!(
            !indexed.has_outdated_rollups(),
            "missing: {is_missing}, same partition: {shares_partition}"
        );
    }
}

/// Stores traces 0 to 4 in a merged block that has kept two of the first release's copies.
async fn put_block_with_copies(tenant: &Tenant) -> Arc<BlockMeta> {
    let id = takt_kit::ids::new_block_id(&tenant.clock);
    let spec = BlockSpec {
        compaction_level: 1,
        ..BlockSpec::new(id, tenant.id.clone())
    };
    let keys = [spans(0..5, 1), spans(3..5, 1)].concat();
    let meta = tenant.put_as(&spec, 0, &keys).await;
    assert_eq!(meta.takt.spans, 7);
    meta
}

#[tokio::test]
async fn indexing_rewrites_only_the_blocks_that_have_a_span_twice() {
    let tenant = Tenant::new();
    put_block_with_copies(&tenant).await;
    let intact = tenant.put(50, &spans(5..8, 1)).await.block;
    assert_eq!(tenant.settle().await, 1);

    let stored = tenant.checked().await;
    assert!(stored.is_complete() && stored.is_indexed(intact));
    assert_eq!(stored.spans(), spans(0..8, 1));
}

#[tokio::test]
async fn the_rebuild_of_rollups_removes_the_copies_within_a_block() {
    let tenant = Tenant::new();
    let blocks = [put_block_with_copies(&tenant).await];
    let catalogue = tenant.catalogue();
    let job = tenant.job(&catalogue);
    Box::pin(job.index_blocks(&blocks)).await.unwrap();
    replace_in_catalogue(&tenant, OUTDATED_ROLLUPS[0]).await;
    tenant.run_index_job().await;

    let stored = tenant.checked().await;
    assert!(stored.is_complete());
    assert_eq!(stored.spans(), spans(0..5, 1));
    assert!(plan_rollup_rebuild(&stored.blocks, &RollupAttributes::default()).is_none());
}

#[tokio::test]
async fn a_merge_of_partitions_does_not_copy_outdated_rollups() {
    let tenant = upgraded_tenant(OUTDATED_ROLLUPS[0]).await;
    let old = tenant.names("takt/partitions").await;
    let partitions = tenant.blocks().await.partitions.all().to_vec();
    tenant.take(&IndexStep::Merge(partitions)).await;

    let blocks = tenant.blocks().await;
    let merged = &blocks.partitions.all()[0];
    assert!(merged.blocks.iter().all(|it| it.rollups.is_none()));

    tenant.run_index_job().await;
    assert_rebuilt(&tenant, &old).await;
}

#[tokio::test]
async fn the_commit_of_a_new_partition_removes_the_outdated_ones() {
    let tenant = upgraded_tenant(OUTDATED_PARTITIONS[0]).await;
    tenant.put_indexed(0, &spans(21..30, 3)).await;
    assert!(tenant.blocks().await.partitions.outdated().is_empty());
}

#[tokio::test]
async fn a_redaction_leaves_no_outdated_partition() {
    let tenant = upgraded_tenant(OUTDATED_PARTITIONS[0]).await;
    let (catalogue, redacted) = (tenant.catalogue(), tenant.blocks().await.metas[0].block);
    let delete = catalogue.commit(
        &tenant.id,
        Vec::new(),
        vec![redacted],
        BlockDisposal::Delete,
    );
    Box::pin(delete).await.unwrap();

    let step = IndexStep::for_removed_blocks(&*tenant.blocks().await).unwrap();
    tenant.take(&step).await;
    tenant.tidy().await;
    assert_eq!(tenant.names("takt/partitions").await, [""; 0]);
}

#[tokio::test]
async fn any_trace_may_be_rootless_if_the_hints_are_outdated() {
    let tenant = Tenant::new();
    let current = tenant.put(0, &spans(0..5, 1)).await;
    let json = String::from_utf8(current.to_json()).unwrap();
    // Early blocks have no checksum, so the changed text needs none.
    let (json, _) = json.rsplit_once(r#","crc":""#).unwrap();
    let json = json.replace(r#","hasAllRootless":true"#, "") + "}";
    let outdated = Arc::new(BlockMeta::from_json(json.as_bytes()).unwrap());

    let read = async |meta: &Arc<BlockMeta>| {
        let catalogue = tenant.catalogue();
        let traces = Box::pin(catalogue.store().read_new_traces(meta)).await;
        traces.unwrap()
    };
    assert_eq!(read(&current).await.hints.rootless, TraceFilter::default());
    let traces = read(&outdated).await;
    assert_eq!(traces.hints.rootless, traces.filter);
}
