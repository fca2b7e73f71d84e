//! Reads single row groups and live segments of a query, for callers that take a sample.
//!
//! Each piece is evaluated on its own, so a trace that is stored in several places is not put together.

use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryStreamExt as _};
use takt_block::Meta;

use super::candidates::Candidates;
use super::job::{Done, Found, Job};
use super::{Run, ask_recent, ask_stored};
use crate::failure::Failure;
use crate::stripes::list_stripes;
use crate::work::in_order;

/// One row group of a block or stripe.
#[derive(Debug, Clone)]
pub(crate) struct RowGroup {
    pub(crate) meta: Arc<Meta>,
    pub(crate) number: u32,
}

type Read = BoxFuture<'static, Result<Done, Failure>>;

impl Run {
    /// Lists the row groups that may contain matching spans.
    pub(crate) async fn row_groups(&mut self) -> Vec<RowGroup> {
        let input = Arc::clone(&self.input);
        let (context, window) = (&input.context, input.question.window());
        let mut blocks = input.blocks.clone();
        blocks.retain(|meta| meta.overlaps(window));
        let candidates = Candidates::find(context, &input.question, &blocks, &input.partitions);
        let candidates = Box::pin(candidates).await;
        let may_match = |meta: &Meta| meta.overlaps(window) && candidates.may_anchor(meta);
        let stripes = Box::pin(list_stripes(context.store(), &blocks, &may_match)).await;
        let mut groups = Vec::new();
        for meta in stripes.or_skip(&input.handle) {
            groups.extend((0..meta.read_groups()).map(|number| RowGroup {
                meta: Arc::clone(&meta),
                number,
            }));
        }
        groups
    }

    /// Calls `visit` with the result of each row group, in order. An unreadable one is empty, and makes the query partial.
    pub(crate) async fn read_row_groups(
        &mut self,
        groups: &[RowGroup],
        visit: impl FnMut(Found) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut reads = Vec::new();
        for RowGroup { meta, number } in groups {
            let job = Job {
                question: Arc::clone(&self.question),
                meta: Arc::clone(meta),
                groups: *number as usize..*number as usize + 1,
                skip: Arc::default(),
                rollup: None,
            };
            let (context, handle) = (self.context.clone(), self.handle.clone());
            reads.push(async move { ask_stored(&context, job, &handle).await }.boxed());
        }
        self.read(reads, visit).await
    }

    /// Calls `visit` with the result of each live segment.
    pub(crate) async fn read_live(
        &mut self,
        visit: impl FnMut(Found) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut reads = Vec::new();
        for recent in self.input.live.clone() {
            let (context, handle) = (self.context.clone(), self.handle.clone());
            let question = Arc::clone(&self.question);
            let read = async move {
                ask_recent(&context, &recent, question, Arc::default(), &handle).await
            };
            reads.push(read.boxed());
        }
        self.read(reads, visit).await
    }

    async fn read(
        &mut self,
        reads: Vec<Read>,
        mut visit: impl FnMut(Found) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut results = in_order(reads, self.at_once());
        while let Some(done) = results.try_next().await? {
            self.add_cost(done.cost)?;
            visit(done.found)?;
        }
        Ok(())
    }
}
