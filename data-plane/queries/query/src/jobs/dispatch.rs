//! Dispatches jobs: serves them from the job cache, or runs them locally or on another querier.
//! Retries transient failures, and hedges slow jobs on a second querier.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use takt_kit::Hedger;
use takt_peers::LocalOrPeer;

use super::job::{BlockJob, JobOutput, PartialResult};
use super::job_cache::{JobCache, JobCacheEntry};
use crate::base::error::QueryError;
use crate::base::metrics::Metrics;
use crate::base::settings::Settings;
use crate::base::work::QueryHandle;
use crate::executor::context::{KeptOrDropped, RequestContext};
use crate::executor::queriers::QuerierClient;
use crate::plan::QueryPlan;

/// Runs jobs on stored spans, locally or on other queriers, and caches their outputs.
#[derive(Debug)]
pub(crate) struct JobDispatcher {
    queriers: Vec<QuerierClient>,
    next: AtomicUsize,
    hedger: Hedger,
    pub(crate) cache: JobCache,
    metrics: Metrics,
}

impl JobDispatcher {
    pub(crate) fn new(settings: &Settings, queriers: Vec<QuerierClient>, metrics: Metrics) -> Self {
        Self {
            queriers,
            next: AtomicUsize::new(0),
            hedger: Hedger::new(settings.hedge_jobs_at, metrics.job_hedges.clone()),
            cache: JobCache::new(settings.job_cache_bytes, metrics.clone()),
            metrics,
        }
    }

    /// Returns the output of `job`, from the cache or by running it.
    ///
    /// # Errors
    /// When no attempt succeeded.
    pub(crate) async fn run(
        &self,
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
            let mut output = Box::pin(self.run_cached(
                context,
                BlockJob {
                    plan: question,
                    ..job
                },
                handle,
            ))
            .await?;
            if let PartialResult::Metrics(partials) = &mut output.result {
                let each = metrics.plans.iter().zip(partials);
                each.for_each(|(plan, partial)| plan.remap_to_full_interval(partial, interval));
            }
            return Ok(output);
        }
        self.run_cached(context, job, handle).await
    }

    async fn run_cached(
        &self,
        context: &RequestContext,
        job: BlockJob,
        handle: &QueryHandle,
    ) -> Result<JobOutput, QueryError> {
        let Some(entry) = JobCacheEntry::for_block_job(&job) else {
            return self.run_with_retries(context, &job, handle).await;
        };
        if let Some(cached) = self.cache.get(context, &entry).await {
            return Ok(cached);
        }
        let output = self.run_with_retries(context, &job, handle).await?;
        // With `compare()` cutoffs, the job may have skipped values that another query needs.
        if handle.largest_kept_values().is_empty() {
            self.cache.insert(context, entry, &output).await;
        }
        Ok(output)
    }

    /// Runs a job and retries transient failures, on a different querier if there is one.
    async fn run_with_retries(
        &self,
        context: &RequestContext,
        job: &BlockJob,
        handle: &QueryHandle,
    ) -> Result<JobOutput, QueryError> {
        let mut left = context.settings().max_retries.max(1);
        // Run locally if the job reads dropped traces (queriers read only kept ones), or if its rollup is already in memory.
        let is_here = context.kept_or_dropped() == KeptOrDropped::Dropped || job.rollup.is_some();
        let mut at = self.least_loaded_querier(None).filter(|_| !is_here);
        if at.is_none()
            && !is_here
            && let Some(output) = Box::pin(self.run_on_caching_peer(context, job, handle)).await
        {
            return Ok(output);
        }
        loop {
            left -= 1;
            let output = match at {
                None => job.clone().run(context, handle).await,
                Some(at) => self.run_on_querier(job, at, handle).await,
            };
            // If one querier is short of memory, another may not be.
            let is_retryable = |failure: &QueryError| {
                failure.is_retryable()
                    || self.queriers.len() > 1 && matches!(failure, QueryError::Busy(_))
            };
            match output {
                Err(failure) if left > 0 && is_retryable(&failure) && handle.should_continue() => {
                    self.metrics.job_retries.inc();
                    tracing::debug!(block = %job.meta.block, error = &failure as &dyn std::error::Error, "retrying a failed query job");
                    if let Some(at) = at {
                        self.queriers[at].record_failed_or_slow_job();
                    }
                    at = self.least_loaded_querier(at).or(at).filter(|_| !is_here);
                }
                result => return result,
            }
        }
    }

    /// Runs a job on the cluster peer that owns its stripe, so that each stripe is cached only once. Returns `None` if this
    /// process is the owner, or the peer fails or is slow; the caller then runs the job locally.
    async fn run_on_caching_peer(
        &self,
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
            let run = async { Ok(querier.run(job, handle).await) };
            match peer.call(run).await {
                Ok(Ok(output)) => Ok(Some(output)),
                _ => Err(()),
            }
        });
        // The hedge succeeds at once without an output, which cancels the peer's job.
        let output = self.hedger.run(there, ready(Ok(None))).await;
        if output.is_err() {
            self.metrics.job_retries.inc();
        }
        output.ok().flatten()
    }

    /// Runs a job on querier `at`, and also on a second querier if it is slow. The first success wins.
    async fn run_on_querier(
        &self,
        job: &BlockJob,
        at: usize,
        handle: &QueryHandle,
    ) -> Result<JobOutput, QueryError> {
        let first = Box::pin(self.queriers[at].run(job, handle));
        if self.queriers.len() == 1 {
            return first.await;
        }
        let second = Box::pin(async {
            let other = self.least_loaded_querier(Some(at)).unwrap_or(at);
            let output = self.queriers[other].run(job, handle).await;
            output.inspect(|_| self.queriers[at].record_failed_or_slow_job())
        });
        self.hedger.run(first, second).await
    }

    /// Returns the index of the least loaded querier other than `not`. Ties are broken round-robin.
    fn least_loaded_querier(&self, not: Option<usize>) -> Option<usize> {
        let count = self.queriers.len();
        let first = self.next.fetch_add(1, Ordering::Relaxed);
        (0..count)
            .map(|step| first.wrapping_add(step) % count)
            .filter(|at| Some(*at) != not)
            .min_by_key(|at| self.queriers[*at].load_score())
    }
}
