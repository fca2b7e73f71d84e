//! Reads single row groups and live segments of a query, for callers that take a sample.
//!
//! Each row group or segment is evaluated on its own, so split traces are not assembled.

use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _, TryStreamExt as _};
use takt_block::BlockMeta;

use super::QueryExecution;
use crate::base::error::QueryError;
use crate::base::work::buffered_in_order;
use crate::executor::context::RequestContext;
use crate::jobs::candidates::CandidateStripes;
use crate::jobs::job::{BlockJob, JobOutput};
use crate::jobs::run_jobs::{query_recent_segment, run_block_job};
use crate::plan::partial_result::PartialResult;
use crate::sources::stripes::list_stripes;

/// Assumed size of a row group in a block that Tempo wrote, whose metadata has no span count.
const DEFAULT_ROW_GROUP_SPANS: u64 = 128 << 10;

/// One row group of a block or stripe.
#[derive(Debug, Clone)]
pub struct RowGroup {
    pub meta: Arc<BlockMeta>,
    pub number: u32,
}

impl RowGroup {
    /// Estimates the span count without I/O, by dividing the block's spans equally among its row groups.
    pub fn estimated_spans(&self) -> u64 {
        let groups = u64::from(self.meta.max_row_group_count());
        match self.meta.takt.spans {
            0 => DEFAULT_ROW_GROUP_SPANS,
            spans => (spans + u64::from(self.number)) / groups,
        }
    }

    /// Returns the exact span count, or the estimate if the block's total is unknown or the block is unreadable.
    async fn span_count(&self, context: &RequestContext) -> u64 {
        if self.meta.takt.spans == 0 || self.meta.max_row_group_count() == 1 {
            return self.estimated_spans();
        }
        let number = self.number as usize;
        match context.store().open_cached(&self.meta).await {
            Ok(opened) if number < opened.group_count() => opened.group_span_count(number).into(),
            Ok(_) => 0,
            // The job that reads this row group reports the error.
            Err(_) => self.estimated_spans(),
        }
    }
}

/// A read that yields the output of one source and its number of stored spans (0 for a live segment).
type PendingRead = BoxFuture<'static, Result<(JobOutput, u64), QueryError>>;

impl QueryExecution {
    /// Lists the row groups that may contain matching spans. Under a label policy it lists none,
    /// because their sizes include hidden spans, so the caller cannot take a sample.
    pub(crate) async fn row_groups(&mut self) -> Vec<RowGroup> {
        if self.progress.hides_cost {
            return Vec::new();
        }
        let input = Arc::clone(&self.input);
        let (context, plan) = (&input.context, &input.plan);
        let blocks = input.sources.blocks_that_may_match(plan);
        let candidates = CandidateStripes::find(context, plan, &blocks, &input.sources.partitions);
        let candidates = Box::pin(candidates).await;
        let may_match =
            |meta: &BlockMeta| plan.may_match_in(meta) && candidates.may_match_rarest_clause(meta);
        let stripes = Box::pin(list_stripes(context.store(), &blocks, &may_match)).await;
        let mut groups = Vec::new();
        for meta in stripes.skip_failed_blocks(&input.handle) {
            groups.extend((0..meta.max_row_group_count()).map(|number| RowGroup {
                meta: Arc::clone(&meta),
                number,
            }));
        }
        groups
    }

    /// Calls `visit` with the result of each row group, in order, and returns the number of spans in them. An unreadable row group
    /// has an empty result, and marks the query as partial.
    pub(crate) async fn read_row_groups(
        &mut self,
        groups: &[RowGroup],
        visit: impl FnMut(PartialResult) -> Result<(), QueryError>,
    ) -> Result<u64, QueryError> {
        let mut reads = Vec::new();
        for group in groups.iter().cloned() {
            let number = group.number as usize;
            let job = BlockJob {
                plan: Arc::clone(&self.input.plan),
                meta: Arc::clone(&group.meta),
                groups: number..number + 1,
                skip: Arc::default(),
                marks: Arc::default(),
                rollup: None,
            };
            let input = Arc::clone(&self.input);
            let read = async move {
                let output = run_block_job(Arc::clone(&input), job).await?;
                Ok((output, group.span_count(&input.context).await))
            };
            reads.push(read.boxed());
        }
        self.run_reads(reads, visit).await
    }

    /// Calls `visit` with the result of each live segment.
    pub(crate) async fn read_live_segments(
        &mut self,
        visit: impl FnMut(PartialResult) -> Result<(), QueryError>,
    ) -> Result<(), QueryError> {
        let mut reads = Vec::new();
        for at in 0..self.input.sources.recent.len() {
            let read = query_recent_segment(Arc::clone(&self.input), at, Arc::default());
            reads.push(read.map_ok(|output| (output, 0)).boxed());
        }
        self.run_reads(reads, visit).await.map(drop)
    }

    async fn run_reads(
        &mut self,
        reads: Vec<PendingRead>,
        mut visit: impl FnMut(PartialResult) -> Result<(), QueryError>,
    ) -> Result<u64, QueryError> {
        let mut all_spans = 0;
        let mut results = buffered_in_order(reads, self.concurrency());
        while let Some((output, spans)) = results.try_next().await? {
            self.add_cost(output.cost)?;
            visit(output.result)?;
            all_spans += spans;
        }
        Ok(all_spans)
    }
}
