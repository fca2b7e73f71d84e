//! Dispatches jobs: serves them from the job cache, or runs them locally or on another querier.
//! Retries transient failures, and hedges slow jobs on a second querier.

use std::future::ready;
use std::sync::Arc;

use takt_peers::LocalOrPeer;

use super::job::{BlockJob, JobOutput};
use super::job_cache::JobCacheEntry;
use super::wire;
use crate::base::error::QueryError;
use crate::base::work::QueryHandle;
use crate::executor::context::{KeptOrDropped, RequestContext};
use crate::executor::queriers::QuerierClient;
use crate::plan::QueryPlan;

/// Returns the output of `job`, from the cache or by running it.
///
/// # Errors
/// When no attempt succeeded.
pub(super) async fn run(
    context: &RequestContext,
    job: BlockJob,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let original = Arc::clone(&job.plan);
    // Narrow the query to the steps that the block covers, so that the cached output stays usable when the time range moves.
    if let QueryPlan::Metrics(metrics) = &*original
        && let Some(narrow) = metrics.narrow_to(&job.meta)
    {
        let (interval, question) = (narrow.interval, Arc::new(QueryPlan::Metrics(narrow)));
        let mut output = Box::pin(run_cached(
            context,
            BlockJob {
                plan: question,
                ..job
            },
            handle,
        ))
        .await?;
        output.result.remap_steps(&original, interval);
        return Ok(output);
    }
    run_cached(context, job, handle).await
}

async fn run_cached(
    context: &RequestContext,
    job: BlockJob,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let Some(entry) = JobCacheEntry::for_block_job(&job).map(|it| it.for_caller(context)) else {
        return run_with_retries(context, &job, handle).await;
    };
    if let Some(cached) = entry.get(context).await {
        return Ok(cached);
    }
    let output = run_with_retries(context, &job, handle).await?;
    entry.insert(context, &output).await;
    Ok(output)
}

/// Runs a job and retries transient failures, on a different querier if there is one.
async fn run_with_retries(
    context: &RequestContext,
    job: &BlockJob,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let queriers = &context.executor().state().queriers;
    let mut left = context.settings().max_retries.max(1);
    // Run locally if the job reads dropped traces (queriers read only kept ones), or if its rollup is already in memory.
    // A job with a label policy or excluded start times also runs here, because the protocol of queriers carries neither.
    let is_here = context.kept_or_dropped() == KeptOrDropped::Dropped
        || job.rollup.is_some()
        || matches!(&*job.plan, QueryPlan::Metrics(it) if it.excluded_starts().is_some())
        || context.span_mask(&job.meta.tenant).is_some();
    let mut at = queriers.least_loaded_querier(None).filter(|_| !is_here);
    if at.is_none()
        && !is_here
        && let Some(output) = Box::pin(run_on_caching_peer(context, job, handle)).await
    {
        return Ok(output);
    }
    loop {
        left -= 1;
        let output = match at {
            None => job.clone().run(context, handle).await,
            Some(at) => run_on_querier(context, job, at, handle).await,
        };
        // If one querier is short of memory, another may not be.
        let is_retryable = |failure: &QueryError| {
            failure.is_retryable()
                || queriers.clients.len() > 1 && matches!(failure, QueryError::Busy(_))
        };
        match output {
            Err(failure) if left > 0 && is_retryable(&failure) && handle.should_continue() => {
                context.executor().metrics().job_retries.inc();
                tracing::debug!(block = %job.meta.block, error = &failure as &dyn std::error::Error, "retrying a failed query job");
                if let Some(at) = at {
                    queriers.clients[at].record_failed_or_slow_job();
                }
                at = queriers
                    .least_loaded_querier(at)
                    .or(at)
                    .filter(|_| !is_here);
            }
            result => return result,
        }
    }
}

/// Runs a job on the cluster peer that owns its stripe, so that each stripe is cached only once. Returns `None` if this
/// process is the owner, or the peer fails or is slow; the caller then runs the job locally.
async fn run_on_caching_peer(
    context: &RequestContext,
    job: &BlockJob,
    handle: &QueryHandle,
) -> Option<JobOutput> {
    // The key includes the stripe number, to spread the stripes of one block over the processes.
    let stripe = job.meta.stripe_id();
    let key = stripe.block.0.as_u128() ^ u128::from(stripe.number);
    let LocalOrPeer::Remote(peer, _) = context
        .executor()
        .peers()?
        .owner_of(takt_follower::Role::Querier, &key.to_be_bytes())
    else {
        return None;
    };
    let timeout = context.settings().querier_timeout;
    let querier = QuerierClient::from_channel(peer.channel.clone(), timeout);
    let there = Box::pin(async {
        let run = async { Ok(send_job(context, &querier, job, handle).await) };
        match peer.call(run).await {
            Ok(Ok(output)) => Ok(Some(output)),
            _ => Err(()),
        }
    });
    let queriers = &context.executor().state().queriers;
    // The hedge succeeds at once without an output, which cancels the peer's job.
    let output = queriers.hedger.run(there, ready(Ok(None))).await;
    if output.is_err() {
        context.executor().metrics().job_retries.inc();
    }
    output.ok().flatten()
}

/// Runs a job on querier `at`, and also on a second querier if it is slow. The first success wins.
async fn run_on_querier(
    context: &RequestContext,
    job: &BlockJob,
    at: usize,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let queriers = &context.executor().state().queriers;
    let first = Box::pin(send_job(context, &queriers.clients[at], job, handle));
    if queriers.clients.len() == 1 {
        return first.await;
    }
    let second = Box::pin(async {
        let other = queriers.least_loaded_querier(Some(at)).unwrap_or(at);
        let output = send_job(context, &queriers.clients[other], job, handle).await;
        output.inspect(|_| queriers.clients[at].record_failed_or_slow_job())
    });
    queriers.hedger.run(first, second).await
}

/// Runs a job on `querier`.
async fn send_job(
    context: &RequestContext,
    querier: &QuerierClient,
    job: &BlockJob,
    handle: &QueryHandle,
) -> Result<JobOutput, QueryError> {
    let reply = querier.run(wire::encode_job(job), handle).await?;
    // A querier of release 0.3.0 does not test the split traces for root spans, and has Tempo's buckets.
    if wire::omits_split_roots(&reply, &job.plan, &job.skip)
        || wire::has_other_buckets(&reply, &job.plan)
    {
        return Box::pin(job.clone().run(context, handle)).await;
    }
    wire::decode_reply(context.workers(), reply, Arc::clone(&job.plan), handle).await
}
