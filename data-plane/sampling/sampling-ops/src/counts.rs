//! Adds up a tenant's counts of sampling decisions, from the running samplers and from the object store (ADR 51).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::DateTime;
use futures::{StreamExt as _, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_query::scan::list_sources;
use takt_query::{QueryError, RequestContext};
use takt_sampling::{DailySamplingCounts, SamplerCounts};
use takt_store::decision_counts::CountsKey;

use crate::explain::observed_traffic;
use crate::single_tenant;

const CONCURRENT_READS: usize = 32;

/// A tenant's counts of decisions, summed over all samplers.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DecisionHistory {
    /// The days that have decisions, the newest first.
    pub days: Vec<DailySamplingCounts>,
    /// Reasons why the counts may be too low.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub missing: BTreeSet<String>,
}

/// Returns the counts of the days that began less than `max_age` ago.
///
/// # Errors
/// Fails if the caller has a label policy, or the tenant has spans in another cell.
pub async fn decision_history(
    context: &RequestContext,
    tenants: &[TenantId],
    max_age: Duration,
) -> Result<DecisionHistory, QueryError> {
    let (tenant, now) = (single_tenant(context, tenants)?, context.executor().now());
    let is_recent = |day: u64| UnixNano::from_secs(day).plus(max_age) > now;
    // The samplers' report does not say which of them lag or are known to be down. Listing a query's sources detects those.
    let window = TimeRange {
        start: now,
        end: now,
    };
    let (_, listing) = Box::pin(list_sources(context, tenants, window, None)).await?;
    let mut missing = BTreeSet::from_iter(listing.partial_reasons()?);
    // Read the store last, so that it has the final counts of a sampler that stops in the meantime.
    let running = observed_traffic(context, tenants).await?;
    let mut found = running.days;
    missing.extend(running.missing);
    let keys = match context.store().list_decision_counts(tenant).await {
        Ok(keys) => keys,
        Err(error) => {
            missing.insert(format!("the saved counts cannot be listed: {error}"));
            Vec::new()
        }
    };
    let mut reads = Vec::new();
    for key in keys {
        if is_recent(key.day) && found.iter().all(|counts| counts.id != key.id) {
            reads.push(read_saved_counts(context, tenant, key));
        }
    }
    let mut reads = stream::iter(reads).buffer_unordered(CONCURRENT_READS);
    while let Some(read) = reads.next().await {
        match read {
            Ok(counts) => {
                if !counts.is_final {
                    let start = DateTime::from_timestamp(counts.day.start.cast_signed(), 0);
                    let date = start.unwrap_or_default().date_naive();
                    missing.insert(format!(
                        "a sampler has crashed or is unreachable, so the counts of {date} (UTC) may lack its last decisions"
                    ));
                }
                found.push(counts);
            }
            Err(error) => {
                missing.insert(format!("some saved counts cannot be read: {error}"));
            }
        }
    }
    let mut days = BTreeMap::<u64, DailySamplingCounts>::new();
    for SamplerCounts { day, .. } in found {
        if is_recent(day.start) {
            days.entry(day.start).or_default().merge(day);
        }
    }
    let days = days.into_values().rev().collect();
    Ok(DecisionHistory { days, missing })
}

async fn read_saved_counts(
    context: &RequestContext,
    tenant: &TenantId,
    key: CountsKey,
) -> Result<SamplerCounts, String> {
    let store = context.store();
    let read = store.read_decision_counts(tenant, key).await;
    let bytes = read.map_err(|error| error.to_string())?;
    serde_json::from_slice(&bytes).map_err(|error| {
        let path = store.decision_counts_path(tenant, key);
        format!("`{path}` is damaged, so delete it: {error}")
    })
}
