//! Jobs that are cancelled or overtaken at each of their requests to the store. Tokio's clock is paused, so nothing waits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use takt_block::BlockMeta;
use takt_store::Catalogue;
use tokio::time::timeout;

use super::{HOUR, Tenant, spans};
use crate::RewriteOptions;
use crate::index::IndexStep;

/// The time that each request takes.
const REQUEST: Duration = Duration::from_millis(100);

/// Returns a time at which a job waits for a request, after `requests` earlier ones.
fn during_request(requests: u32) -> Duration {
    requests * REQUEST + REQUEST / 2
}

enum Work {
    Merge(Vec<Arc<BlockMeta>>),
    Step(IndexStep),
}

impl Work {
    async fn run(&self, tenant: &Tenant, catalogue: &Catalogue) {
        let job = tenant.job(catalogue);
        match self {
            Self::Merge(blocks) => {
                let merged = job.rewrite_striped(blocks, RewriteOptions::default(), None);
                Box::pin(merged).await.unwrap();
            }
            Self::Step(step) => Box::pin(job.run_index_step(step)).await.unwrap(),
        }
    }
}

/// Returns a tenant with three overlapping blocks, of which the last is not indexed.
async fn three_blocks() -> (Tenant, [Arc<BlockMeta>; 3]) {
    let tenant = Tenant::new();
    let first = tenant.put_indexed(0, &spans(0..6, 1)).await;
    let second = tenant.put_indexed(0, &spans(4..12, 2)).await;
    let third = tenant.put(0, &spans(10..16, 3)).await;
    tenant.tidy().await;
    (tenant, [first, second, third])
}

async fn cancel_at_each_request(original: &Tenant, work: &Work) {
    let expected = original.checked().await.spans();
    for requests in 0.. {
        let tenant = original.fork();
        let slow = tenant.catalogue_over(tenant.shim(REQUEST));
        let job = Box::pin(work.run(&tenant, &slow));
        let is_done = timeout(during_request(requests), job).await.is_ok();
        // The snapshot would fail if this deleted something that the catalogue lists.
        tenant.clock.advance(HOUR);
        tenant.tidy().await;
        let stored = tenant.checked().await;
        assert_eq!(stored.spans(), expected, "after {requests} requests");

        let mut needed = BTreeSet::new();
        for meta in &stored.blocks.metas {
            let objects = ["data.parquet", "index", "meta.json"];
            needed.extend(objects.map(|name| format!("{}/{name}", meta.block)));
        }
        let partitions = stored.partitions().iter();
        needed.extend(partitions.map(|it| format!("takt/partitions/{}", it.id)));
        let mut names = BTreeSet::from_iter(tenant.names("").await);
        names.retain(|name| name != "takt/index" && !name.starts_with("takt/changes/"));
        assert_eq!(names, needed, "after {requests} requests");
        if is_done {
            assert!(requests > 5, "the job was not interrupted");
            return;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_merge_loses_nothing_and_its_leftovers_are_deleted() {
    let (tenant, [_, second, third]) = three_blocks().await;
    cancel_at_each_request(&tenant, &Work::Merge(vec![second, third])).await;
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_index_step_loses_nothing_and_its_leftovers_are_deleted() {
    let (tenant, [_, _, third]) = three_blocks().await;
    let partitions = tenant.blocks().await.partitions.all().to_vec();
    for step in [IndexStep::Index(vec![third]), IndexStep::Merge(partitions)] {
        cancel_at_each_request(&tenant, &Work::Step(step)).await;
    }
}

/// Runs `fast` to its end at each request of `slow`, and checks that both sides' shared traces are listed.
async fn overtake_at_each_request(original: &Tenant, slow: &Work, fast: &Work, shared: &[u64]) {
    let expected = BTreeMap::from_iter(shared.iter().map(|trace| (*trace, false)));
    for requests in 0.. {
        let tenant = original.fork();
        let delayed = tenant.catalogue_over(tenant.shim(REQUEST));
        let mut job = Box::pin(slow.run(&tenant, &delayed));
        if timeout(during_request(requests), &mut job).await.is_ok() {
            assert!(requests > 5, "the job was not overtaken");
            return;
        }
        fast.run(&tenant, &tenant.catalogue()).await;
        job.await;
        let stored = tenant.checked().await;
        assert!(stored.is_complete(), "after {requests} requests");
        assert_eq!(stored.split_traces(), expected, "after {requests} requests");
        // A partition that was out of date at its commit is deleted.
        let objects = tenant.names("takt/partitions").await;
        assert_eq!(objects.len(), stored.partitions().len());
    }
}

#[tokio::test(start_paused = true)]
async fn two_jobs_that_index_at_the_same_time_miss_no_shared_trace() {
    let tenant = Tenant::new();
    let slow = Work::Step(IndexStep::Index(vec![tenant.put(0, &spans(0..6, 1)).await]));
    let fast = Work::Step(IndexStep::Index(vec![
        tenant.put(0, &spans(4..10, 2)).await,
    ]));
    overtake_at_each_request(&tenant, &slow, &fast, &[4, 5]).await;
}

#[tokio::test(start_paused = true)]
async fn a_merge_and_an_index_job_at_the_same_time_miss_no_shared_trace() {
    let tenant = Tenant::new();
    let index = Work::Step(IndexStep::Index(vec![tenant.put(0, &spans(0..6, 1)).await]));
    let first = tenant.put(0, &spans(4..8, 2)).await;
    let second = tenant.put(0, &spans(8..10, 2)).await;
    let merge = Work::Merge(vec![first, second]);
    overtake_at_each_request(&tenant, &merge, &index, &[4, 5]).await;
}

#[tokio::test(start_paused = true)]
async fn a_large_job_that_catches_up_with_another_misses_no_shared_trace() {
    let tenant = Tenant::new();
    let replaced = tenant.put_indexed(0, &spans(0..2, 2)).await;
    let other = tenant.put(0, &spans(10..14, 2)).await;
    let large = tenant.put(0, &spans(0..12, 1)).await;
    let index = Work::Step(IndexStep::Index(vec![large]));
    let merge = Work::Merge(vec![replaced, other]);
    overtake_at_each_request(&tenant, &index, &merge, &[0, 1, 10, 11]).await;
}
