//! Finds out whether trace IDs that are not random have distorted a query's estimates (ADR 49).
//!
//! The kept spans cannot show this, because sampling may have kept none. Samplers therefore record
//! the affected minutes with their daily counts. A running sampler reports its own counts, and the
//! object store has those of stopped samplers and earlier days.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use takt_model::{TenantId, TimeRange};
use takt_sampling::SamplerCounts;
use takt_store_reader::decision_counts::CountsKey;
use tokio::time::timeout;

use super::recent::collect_ingest_report;
use crate::base::work::{QueryHandle, join_in_order};
use crate::executor::context::{KeptOrDropped, RequestContext};
use crate::executor::non_random_id_cache::RunningSamplers;

const DISTORTED: &str = "some trace IDs in this time range are not random, so sampling has kept too many or too few traces, and the estimates may be wrong; make the senders generate random IDs, or count only the stored spans with the hint `extrapolate=false`";
const UNCHECKED: &str = "Takt could not read all records of the samplers, so it has not checked that the trace IDs are suitable for estimates";

/// Time limit for the whole check. It allows a listing and a round of reads from a slow bucket.
const CHECK_TIMEOUT: Duration = Duration::from_secs(8);
const CONCURRENT_READS: usize = 32;
/// How long after the start of its day an object can have minutes: the day itself, and an hour for
/// senders whose clocks are ahead.
const OBJECT_REACH_SECONDS: u64 = 25 * 3600;

/// The verdict on a time range's trace IDs. Of several findings, the greatest applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Finding {
    Random,
    Unknown,
    NotRandom,
}

impl Finding {
    /// Returns the warning for the result of `query`. That result does not become partial, because
    /// this would also stop the rules on traces that are all kept.
    pub(crate) fn warning(self, query: &QueryHandle) -> Option<String> {
        match self {
            Self::Random => None,
            // A partial result already names the process or the store that has failed.
            Self::Unknown => (!query.is_marked_partial()).then(|| UNCHECKED.to_owned()),
            Self::NotRandom => Some(DISTORTED.to_owned()),
        }
    }
}

/// Finds out whether `tenants`, whose counts a query estimates, have trace IDs in `window` that are
/// not random. Run this while the query lists its sources, so that the waits do not add up.
pub(crate) async fn check_estimates(
    context: &RequestContext,
    tenants: &[TenantId],
    window: TimeRange,
) -> Finding {
    if context.kept_or_dropped() == KeptOrDropped::Dropped {
        return Finding::Random;
    }
    let view = context.executor().view();
    let seconds = window.start.as_secs()..window.end.0.div_ceil(1_000_000_000);
    let mut checks = Vec::new();
    for tenant in tenants {
        if view.sampling.may_have_weighted_spans(tenant) {
            let check = check_tenant(context, tenant, &seconds).boxed();
            checks.push(timeout(CHECK_TIMEOUT, check));
        }
    }
    let results = join_all(checks).await.into_iter();
    let findings = results.map(|result| result.unwrap_or(Finding::Unknown));
    findings.max().unwrap_or(Finding::Random)
}

async fn check_tenant(
    context: &RequestContext,
    tenant: &TenantId,
    seconds: &Range<u64>,
) -> Finding {
    let cache = &context.executor().state().non_random_ids;
    let fetch = fetch_sampler_counts(context, tenant).boxed();
    let running = cache.running.get_with(tenant.clone(), fetch).await;
    for counts in &running.counts {
        if counts.day.non_random_ids.overlaps(seconds) {
            return Finding::NotRandom;
        }
    }

    let saved = check_saved_counts(context, tenant, seconds, &running).boxed();
    let saved = saved.await;
    match running.is_complete {
        true => saved,
        false => saved.max(Finding::Unknown),
    }
}

async fn fetch_sampler_counts(context: &RequestContext, tenant: &TenantId) -> Arc<RunningSamplers> {
    let report = collect_ingest_report(context.executor(), tenant, None).await;
    Arc::new(RunningSamplers {
        counts: report.days,
        is_complete: report.missing.is_empty(),
    })
}

/// Checks the saved counts that no running sampler has reported. Days after the time range count
/// too, because a trace can arrive long after its start.
async fn check_saved_counts(
    context: &RequestContext,
    tenant: &TenantId,
    seconds: &Range<u64>,
    running: &RunningSamplers,
) -> Finding {
    let cache = &context.executor().state().non_random_ids;
    let list = async {
        let keys = context.store().list_decision_counts(tenant).await;
        keys.ok().map(Arc::new)
    };
    let keys = cache
        .listings
        .optionally_get_with(tenant.clone(), list.boxed());
    let Some(keys) = keys.await else {
        return Finding::Unknown;
    };

    let mut checks: Vec<BoxFuture<'_, Finding>> = Vec::new();
    for key in &*keys {
        let is_reported = running.counts.iter().any(|counts| counts.id == key.id);
        if !is_reported && key.day.saturating_add(OBJECT_REACH_SECONDS) > seconds.start {
            checks.push(check_object(context, tenant, *key, seconds).boxed());
        }
    }
    let findings = join_in_order(checks, CONCURRENT_READS).await;
    findings.into_iter().max().unwrap_or(Finding::Random)
}

async fn check_object(
    context: &RequestContext,
    tenant: &TenantId,
    key: CountsKey,
    seconds: &Range<u64>,
) -> Finding {
    let cache = &context.executor().state().non_random_ids;
    let read = async {
        let bytes = context
            .store()
            .read_decision_counts(tenant, key)
            .await
            .ok()?;
        let counts: SamplerCounts = serde_json::from_slice(&bytes).ok()?;
        Some(counts.day.non_random_ids)
    };
    let cache_key = (tenant.clone(), key.day, key.id);
    match cache
        .saved
        .optionally_get_with(cache_key, read.boxed())
        .await
    {
        Some(minutes) if minutes.overlaps(seconds) => Finding::NotRandom,
        Some(_) => Finding::Random,
        None => Finding::Unknown,
    }
}
