//! Warns the operator about tenants whose traces have distant parts that the split hints miss (ADR 132).
//!
//! A query cannot tell whether such a part exists. Only a later full comparison shows that queries have seen the parts separately.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_block::partition::{ComparisonCoverage, IndexPartition};
use takt_kit::Problem;
use takt_model::{TenantId, UnixNano};
use takt_store::splits::SplitScope;
use takt_store::{Catalogue, Error, IndexPartitions};

use crate::CompactorContext;

/// How long the warning names a tenant. Full comparisons of a tenant can be more than a day apart.
const DURATION: Duration = Duration::from_hours(48);
/// Maximum number of tenants that the warning names.
const MAX_NAMES: usize = 10;

#[derive(Debug, Default)]
pub(super) struct DistantPartsWarning {
    detected_at: Mutex<BTreeMap<TenantId, UnixNano>>,
}

impl DistantPartsWarning {
    /// Adds `tenant` to the warning if the merge of `merged` has found split traces that the partitions `before` it did not list.
    pub(super) async fn check_merge(
        &self,
        context: &CompactorContext,
        tenant: &TenantId,
        before: &IndexPartitions,
        merged: &[Arc<IndexPartition>],
    ) {
        let count = count_missed_traces(&context.catalogue, tenant, before, merged);
        match Box::pin(count).await {
            Ok(0) => {}
            Ok(traces) => {
                tracing::info!(%tenant, traces, "joined the distant parts of traces that queries had evaluated separately");
                let now = context.clock.now();
                self.detected_at.lock().insert(tenant.clone(), now);
            }
            Err(error) => {
                tracing::warn!(%tenant, %error, "cannot check whether an index merge has joined distant parts of traces");
            }
        }
    }

    /// Reports the tenants that were detected recently, or clears the problem if there are none.
    pub(super) fn report(&self, context: &CompactorContext) {
        let (now, mut tenants) = (context.clock.now(), self.detected_at.lock());
        tenants.retain(|_, at| now < at.plus(DURATION));
        let problem = (!tenants.is_empty()).then(|| describe(&tenants));
        context.problems.set("distant_parts", problem);
    }
}

async fn count_missed_traces(
    catalogue: &Catalogue,
    tenant: &TenantId,
    before: &IndexPartitions,
    merged: &[Arc<IndexPartition>],
) -> Result<usize, Error> {
    let mut blocks = BTreeSet::new();
    for partition in merged {
        if partition.compared == ComparisonCoverage::Overlapping {
            blocks.extend(before.live_blocks(partition).map(|it| it.block));
        }
    }
    // If a partition lacks split traces for another reason, query results were marked as partial.
    if blocks.is_empty() || before.all().iter().any(|it| it.may_lack_split_traces()) {
        return Ok(0);
    }
    let after = Arc::clone(&catalogue.refresh(tenant).await?.partitions);
    blocks.retain(|block| {
        let indexed = after.find_for_block(*block);
        indexed.is_some_and(|(it, _)| it.compared == ComparisonCoverage::All)
    });
    let store = catalogue.store().uncached();
    let old = store.read_split_lists(tenant, before, &blocks, SplitScope::All);
    let old = old.await.fail_if_unreadable()?;
    let new = store.read_split_lists(tenant, &after, &blocks, SplitScope::All);
    let new = new.await.fail_if_unreadable()?;
    let mut missed = BTreeSet::new();
    for trace in new {
        // Another job may have indexed more blocks during the merge.
        let mut stripes = trace.stripes.iter();
        if stripes.all(|it| before.lists_split_traces_of(it.block)) {
            missed.insert(trace.fingerprint);
        }
    }
    for trace in old {
        missed.remove(&trace.fingerprint);
    }
    Ok(missed.len())
}

/// Names the tenants only in the detail, because `/ready` shows the summary without authentication.
fn describe(tenants: &BTreeMap<TenantId, UnixNano>) -> Problem {
    let names = tenants.keys().take(MAX_NAMES).map(TenantId::as_str);
    let names = names.collect::<Vec<_>>().join("`, `");
    let is_truncated = tenants.len() > MAX_NAMES;
    let more = if is_truncated { " and others" } else { "" };
    Problem::warning(
        "Queries can miss distant parts of recent traces",
        format!(
            "Some traces of `{names}`{more} continue with a second root or a server span more than five minutes from their other spans. \
             Until the index joins such parts, after a day or two, a query on whole traces can omit or miscount them. \
             Lookups by trace ID are complete. To avoid this, start a new trace for later work, and link it to the earlier one."
        ),
    )
}
