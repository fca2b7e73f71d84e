//! Sends traffic to a fixture, and flushes, indexes and merges its blocks at random moments.

use takt_compact::index::IndexStep;
use takt_model::{TenantId, TimeRange, UnixNano};

use super::traffic::{HOUR, Traffic};
use crate::fixture::{Fixture, Maintenance, Random, stripes_of};

/// Sends each request to one of the live `stores`. All blocks are written to the first.
pub(super) async fn store(random: &mut Random, stores: &[&Fixture], traffic: &Traffic) {
    let fixture = stores[0];
    let seconds = |start, end| TimeRange {
        start: UnixNano::from_secs(start),
        end: UnixNano::from_secs(end),
    };
    // The index job compares all traces of a tenant that has fewer than 16 for each one that fits into a stripe.
    let stripe_traces = if traffic.has_second_roots {
        20
    } else {
        [2, 6, 20][random.below(3)]
    };
    let maintenance = fixture.maintenance(TenantId::SINGLE, stripes_of(stripe_traces));
    if traffic.is_large {
        let arrival = traffic.start - 5 * HOUR;
        fixture.send_at(&traffic.history(), traffic.now).await;
        fixture
            .flush(fixture, seconds(arrival, arrival), 1000)
            .await;
        maintenance.index_each_block().await;
    }
    let history = maintenance.blocks().await.metas.len();
    let (requests_per_block, live) = (1 + random.below(5), random.below(4));
    let is_maintained = random.below(5) > 0;
    // The arrival of the oldest request in each live store.
    let mut oldest = vec![None; stores.len()];
    for (at, export) in traffic.exports.iter().enumerate() {
        let store = random.below(stores.len());
        stores[store].send_at(&export.spans, traffic.now).await;
        oldest[store].get_or_insert(export.arrival);
        if at + live < traffic.exports.len() && random.below(requests_per_block) == 0 {
            for (store, since) in stores.iter().zip(&mut oldest) {
                if let Some(since) = since.take() {
                    fixture
                        .flush(
                            store,
                            seconds(since, export.arrival),
                            [3, 1000][random.below(2)],
                        )
                        .await;
                }
            }
            if is_maintained {
                Box::pin(maintain(random, &maintenance, history)).await;
            }
        }
    }
    if oldest[0].is_some() && random.below(3) == 0 {
        fixture.seal(TenantId::SINGLE);
    }
}

/// Takes one step of maintenance, or none. The oldest `history` blocks stay as they are.
async fn maintain(random: &mut Random, maintenance: &Maintenance, history: usize) {
    let blocks = maintenance.blocks().await;
    let mut metas = blocks.metas[..blocks.metas.len() - history].to_vec();
    match random.below(10) {
        0..=2 => maintenance.index_each_block().await,
        3 => maintenance.run_due_steps().await,
        4 => {
            // Blocks are not always indexed in order.
            metas.retain(|meta| blocks.partitions.find_for_block(meta.block).is_none());
            maintenance
                .run(&IndexStep::Index(metas[..1].to_vec()))
                .await;
        }
        5 | 6 => {
            metas.retain(|_| random.below(3) == 0);
            maintenance.merge(&metas).await;
        }
        _ => {}
    }
}

/// Returns a value of `query.trace_index_bytes` that is too small to compare all stripes, but enough to follow every hint.
pub(super) async fn budget_for_hints(fixture: &Fixture) -> usize {
    let blocks = fixture
        .maintenance(TenantId::SINGLE, stripes_of(1))
        .blocks()
        .await;
    let indexed = blocks
        .metas
        .iter()
        .filter(|it| blocks.partitions.find_for_block(it.block).is_some());
    usize::try_from(19 * indexed.map(|it| it.traces).sum::<u64>()).unwrap()
}

/// Deletes a partition, or the data or the index of a block.
pub(super) async fn lose_an_object(random: &mut Random, fixture: &Fixture) {
    let blocks = fixture
        .maintenance(TenantId::SINGLE, stripes_of(1))
        .blocks()
        .await;
    let partitions = blocks
        .partitions
        .all()
        .iter()
        .map(|it| format!("takt/partitions/{}", it.id));
    let of_blocks = blocks
        .metas
        .iter()
        .flat_map(|it| ["data.parquet", "index"].map(|name| format!("{}/{name}", it.block)));
    let objects = Vec::from_iter(partitions.chain(of_blocks));
    if !objects.is_empty() {
        std::fs::remove_file(fixture.object_path(&objects[random.below(objects.len())])).unwrap();
    }
}
