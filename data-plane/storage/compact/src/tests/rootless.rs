//! The lookup of rootless traces, in a tenant behind an untraced proxy.

use std::collections::BTreeSet;
use std::time::Duration;

use takt_block::partition::RootlessCoverage;
use takt_block::{SplitHints, TraceFilter};
use takt_store::splits::{FoundSplits, NewTraces, SplitScope, SplitSearch};

use super::{HOUR, SpanKey, Tenant, spans};

/// The hour of the new traces, long after the indexed ones.
const LATER: u32 = 50;

/// Returns a tenant with two partitions. Reading the trace IDs of one counts as 16,000 bytes.
async fn tenant_behind_proxy() -> Tenant {
    let tenant = Tenant::new();
    tenant.put_indexed(0, &spans(0..2000, 2)).await;
    tenant.put_indexed(1, &spans(2000..4000, 2)).await;
    tenant
}

/// Searches for the split traces of some new segments. Also returns the bytes that this has read.
async fn search(tenant: &Tenant, segments: &[Vec<SpanKey>], max_bytes: u64) -> (FoundSplits, u64) {
    let mut new = Vec::new();
    for keys in segments {
        let columns = tenant.columns(LATER, keys);
        new.push(NewTraces {
            filter: TraceFilter::from_ids(&columns.traces.id),
            hints: SplitHints::from_spans(&columns),
            arrived: None,
        });
    }
    let blocks = tenant.blocks().await;
    let search = SplitSearch {
        new,
        indexed: &blocks.metas,
        partitions: &blocks.partitions,
        always_compared: BTreeSet::new(),
        scope: SplitScope::All,
        max_nearby_bytes: u64::MAX,
        max_rootless_bytes: max_bytes,
        looks_up_joined_traces: false,
    };

    let shim = tenant.shim(Duration::ZERO);
    let catalogue = tenant.catalogue_over(shim.clone());
    let found = Box::pin(catalogue.store().find_split_traces(search)).await;
    (found.fail_if_unreadable().unwrap(), shim.read_bytes())
}

#[tokio::test]
async fn a_part_is_not_looked_up_if_its_root_is_nearby() {
    let tenant = tenant_behind_proxy().await;
    tenant.put_indexed(LATER, &spans(5000..5100, 1)).await;
    let mut segments = vec![spans(5000..5200, 2), spans(5100..5200, 1)];
    let (found, _) = search(&tenant, &segments, 0).await;
    assert_eq!(found.rootless_coverage, RootlessCoverage::All);
    assert_eq!(found.traces.len(), 200);

    // Two rootless parts do not make a root.
    segments.extend([spans(6000..6001, 2), spans(6000..6001, 3)]);
    let (found, _) = search(&tenant, &segments, 0).await;
    assert_eq!(found.rootless_coverage, RootlessCoverage::Incomplete);
}

#[tokio::test]
async fn above_the_limit_a_sample_decides_which_partitions_are_read() {
    let tenant = tenant_behind_proxy().await;
    let unrelated = [spans(5000..5400, 2)];
    let (found, _) = search(&tenant, &unrelated, 32_000).await;
    assert_eq!(found.rootless_coverage, RootlessCoverage::All);
    let (found, bytes) = search(&tenant, &unrelated, 10_000).await;
    assert_eq!(found.rootless_coverage, RootlessCoverage::Sampled);
    assert!((1..=10_000).contains(&bytes), "{bytes} bytes");

    let continued = [spans(0..400, 3)];
    let (found, _) = search(&tenant, &continued, 20_000).await;
    assert_eq!(found.rootless_coverage, RootlessCoverage::Sampled);
    assert_eq!(found.traces.len(), 400);
    let (found, _) = search(&tenant, &continued, 10_000).await;
    assert_eq!(found.rootless_coverage, RootlessCoverage::Incomplete);
}

#[tokio::test]
async fn a_partition_counts_as_sampled_until_its_full_comparison() {
    let mut tenant = tenant_behind_proxy().await;
    // A round of lookups then reads at most 20,000 bytes.
    tenant.sizes.memory_bytes = 80_000;
    let block = tenant.put_indexed(LATER, &spans(5000..5060, 2)).await.block;
    for (wait, coverage) in [
        (HOUR / 2, RootlessCoverage::Sampled),
        (HOUR, RootlessCoverage::All),
    ] {
        tenant.clock.advance(wait);
        tenant.settle().await;
        let blocks = tenant.blocks().await;
        let (partition, _) = blocks.partitions.find_for_block(block).unwrap();
        assert_eq!(partition.rootless_coverage.unwrap_or_default(), coverage);
    }
}
