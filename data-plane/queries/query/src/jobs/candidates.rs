//! Uses the value index, and the duration of each stripe's longest span, to find the stripes that a query can match.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::partition::{IndexPartition, PartitionId, SortedPostingRun};
use takt_block::{BlockKey, BlockMeta, StripeKey};
use takt_model::TenantId;

use crate::base::work::join_in_order;
use crate::executor::context::RequestContext;
use crate::plan::QueryPlan;
use crate::plan::prune::has_long_enough_span;
use crate::sources::stripes::{IndexPartitionsByTenant, SMALL_READS};

/// The stripes that can match according to the value index. In a block that the index does not cover, any stripe can match.
#[derive(Debug)]
pub(crate) struct CandidateStripes {
    plan: Arc<QueryPlan>,
    covered: HashSet<BlockKey>,
    /// The stripes that satisfy the most selective condition. Every matching trace has a span in one of them.
    anchors: HashSet<StripeKey>,
    anchor_blocks: HashSet<BlockKey>,
    /// The stripes that satisfy all conditions.
    matches: HashSet<StripeKey>,
}

impl CandidateStripes {
    /// Looks up the values that the query requires, in the partitions of `blocks`. Blocks of unreadable partitions count as not covered.
    pub(crate) async fn find(
        context: &RequestContext,
        plan: &Arc<QueryPlan>,
        blocks: &[Arc<BlockMeta>],
        partitions: &IndexPartitionsByTenant,
    ) -> Self {
        let clauses = plan.required_value_hashes();
        if clauses.is_empty() {
            return Self::from_clauses(plan, Vec::new());
        }
        let mut wanted = BTreeMap::<PartitionId, (&TenantId, &Arc<IndexPartition>)>::new();
        for meta in blocks {
            if let Some((partition, _)) = partitions.find_block(meta) {
                wanted.insert(partition.id, (&meta.tenant, partition));
            }
        }
        let mut lookups = Vec::new();
        for (tenant, partition) in wanted.values().copied() {
            for (clause, hashes) in clauses.iter().enumerate() {
                let lookup = async move {
                    let reader = context.store().partition_reader(tenant, partition);
                    let found = reader
                        .find_stripes(partition.values, hashes, SortedPostingRun::VALUE_BITS)
                        .await;
                    (tenant, partition.id, clause, found)
                };
                lookups.push(lookup.boxed());
            }
        }
        let max_hashes = clauses.iter().map(Vec::len).max().unwrap_or(1);
        let lookups = join_in_order(lookups, SMALL_READS / max_hashes.max(1)).await;
        let (mut found, mut failed) = (vec![HashSet::new(); clauses.len()], HashSet::new());
        for (tenant, partition, clause, stripes) in lookups {
            match stripes {
                Ok(stripes) => {
                    found[clause].extend(stripes.into_iter().map(|(_, it)| (tenant.clone(), it)))
                }
                Err(_) => _ = failed.insert(partition),
            }
        }
        let mut this = Self::from_clauses(plan, found);
        for (tenant, partition) in wanted.values().filter(|(_, it)| !failed.contains(&it.id)) {
            let indexed = partitions.0[*tenant].live_blocks(partition);
            (this.covered).extend(indexed.map(|it| (TenantId::clone(tenant), it.block)));
        }
        this
    }

    fn from_clauses(plan: &Arc<QueryPlan>, mut clauses: Vec<HashSet<StripeKey>>) -> Self {
        clauses.sort_by_key(|stripes| std::cmp::Reverse(stripes.len()));
        let anchors = clauses.pop().unwrap_or_default();
        let mut matches = anchors.clone();
        matches.retain(|stripe| clauses.iter().all(|clause| clause.contains(stripe)));
        let blocks = anchors
            .iter()
            .map(|(tenant, it)| (tenant.clone(), it.block));
        Self {
            plan: Arc::clone(plan),
            covered: HashSet::new(),
            anchor_blocks: blocks.collect(),
            anchors,
            matches,
        }
    }

    /// Whether a block or stripe may satisfy the query's most selective condition. A trace's other spans may be elsewhere.
    pub(crate) fn may_match_rarest_clause(&self, meta: &BlockMeta) -> bool {
        match meta.is_striped() {
            // Only one condition may decide, because a split trace can satisfy each in a different stripe.
            _ if self.covered.is_empty() => has_long_enough_span(meta, &self.plan),
            _ if !self.is_covered_by_index(meta) => true,
            true => self.anchor_blocks.contains(&meta.key()),
            false => self.anchors.contains(&meta.stripe_key()),
        }
    }

    /// Whether a stripe may satisfy all of the query's conditions with its own spans alone.
    pub(super) fn may_match(&self, stripe: &BlockMeta) -> bool {
        (!self.is_covered_by_index(stripe) || self.matches.contains(&stripe.stripe_key()))
            && has_long_enough_span(stripe, &self.plan)
    }

    /// Whether the index lookups covered a block or stripe.
    fn is_covered_by_index(&self, meta: &BlockMeta) -> bool {
        !self.covered.is_empty() && self.covered.contains(&meta.key())
    }
}
