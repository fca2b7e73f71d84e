//! The retention job: removes blocks that are past their tenant's retention. They can be restored until the planner purges them.

use std::sync::Arc;
use std::time::Duration;

use takt_block::BlockMeta;
use takt_follower::ControlChannel;
use takt_model::{BlockId, Limits, TenantId, TimeRange};
use takt_store::{BlockDisposal, UnreadableBlock};
use takt_trace::SpanColumns;
use takt_wire::takt::control::log::v1 as log;

use super::{CompactionWorker, JobError, ProgressCounter};
use crate::clock::DueBlocks;
use crate::job_memory;
use crate::plan::retention_start;
use crate::retention::format_duration;
use crate::rewrite::RewriteError;
use crate::select::TraceSelector;
use crate::split_traces::SplitTraceBatches;

/// Margin after a damaged block's creation. Traces that started later are assumed to have no spans in that block.
const DAMAGE_MARGIN: Duration = Duration::from_hours(24);

impl<S: ControlChannel> CompactionWorker<S> {
    /// Expires the blocks that are past the tenant's retention. Traces that match a `compaction.keep` rule are copied to new blocks.
    pub(super) async fn apply_retention(
        &self,
        tenant: &TenantId,
        progress: &ProgressCounter,
    ) -> Result<log::JobResult, JobError> {
        let mut result = log::JobResult::default();
        // The planner submits the job again once this machine's clock is confirmed to be right.
        let Some(now) = self.parts.now_unless_clock_skewed().await? else {
            return Ok(result);
        };
        let catalogue = &self.parts.catalogue;
        let listed = catalogue.refresh(tenant).await?;
        let limits = Arc::clone(self.parts.view.load().limits(tenant));
        let gaps = self.parts.clock_gaps(now).await?;
        let DueBlocks {
            metas: due,
            unreadable: mut gone,
        } = self.parts.due_blocks(&listed, &limits, &gaps, now);
        progress.reset(due.len());
        // Without rules that keep traces, the job reads no spans.
        if limits.keeps.is_empty() {
            self.reservation.reserve_memory(0).await;
        } else {
            self.reservation
                .reserve_memory(job_memory::for_blocks(&due, &listed))
                .await;
        }
        let job = self.parts.tenant_compactor(tenant);
        let mut batches = SplitTraceBatches::new(job, &listed, &due, Arc::default());
        for (at, meta) in due.iter().enumerate() {
            let base = retention_start(meta);
            let mut longer = Vec::from_iter(limits.keeps.iter());
            longer.retain(|rule| base.plus(rule.keep) > gaps.subtract(base, now));
            let Some(next) = longer.iter().map(|rule| base.plus(rule.keep)).min() else {
                gone.push(meta.block);
                progress.increment();
                continue;
            };
            if let Some(damaged) = damaged_block_with_parts(meta, &listed.unreadable) {
                tracing::warn!(%tenant, block = %meta.block, %damaged, "retention keeps a block, because `compaction.keep` needs a damaged block to evaluate its traces");
                progress.increment();
                continue;
            }
            let queries = Vec::from_iter(longer.iter().map(|rule| rule.query.clone()));
            // An invalid query fails the job, so that a typo cannot cause traces to be deleted.
            let selector = TraceSelector::compile(queries, TimeRange::ALL).await;
            let selector = selector.map_err(|error| {
                JobError::Permanent(format!(
                    "the tenant's `compaction.keep` is invalid: {error}"
                ))
            })?;
            let evaluate = async {
                let splits = batches.for_target(at).await?;
                splits.evaluate(meta, &Arc::new(selector)).await
            };
            let matches = match Box::pin(evaluate).await {
                Ok(matches) => matches,
                // The planner submits another job, which runs without the damaged block or partition.
                Err(error) => {
                    self.parts.remove_damaged_object(tenant, error).await?;
                    break;
                }
            };
            let keep = move |spans: SpanColumns| matches.select(&spans);
            let options = self.rewrite_options(tenant, Some(next), BlockDisposal::Expire);
            let rewrite = self.rewrite_blocks(
                tenant,
                std::slice::from_ref(meta),
                options,
                Some(Arc::new(keep)),
                &mut result,
            );
            match rewrite.await {
                // If a merge has replaced the block, the next job handles its replacement.
                Ok(()) | Err(RewriteError::Gone(_) | RewriteError::Unreadable(_)) => {
                    progress.increment()
                }
                Err(error) => return Err(error.into()),
            }
        }
        result.objects_deleted = gone.len() as u64;
        self.expire_whole_blocks(tenant, gone, &limits).await?;
        Ok(result)
    }

    async fn expire_whole_blocks(
        &self,
        tenant: &TenantId,
        gone: Vec<BlockId>,
        limits: &Limits,
    ) -> Result<(), RewriteError> {
        let blocks = gone.len();
        if blocks > 0 {
            self.parts
                .catalogue
                .commit(tenant, Vec::new(), gone, BlockDisposal::Expire)
                .await?;
            tracing::info!(
                %tenant,
                blocks,
                retention = format_duration(limits.block_retention),
                grace_period = format_duration(self.parts.settings.retention_grace),
                "retention removed blocks; `takt block restore` brings them back within the grace period"
            );
        }
        Ok(())
    }
}

/// Returns an unreadable block that may share a trace with `meta`. Any newer block may, because it can be a rewrite of old spans.
fn damaged_block_with_parts(meta: &BlockMeta, unreadable: &[UnreadableBlock]) -> Option<BlockId> {
    let may_share = |it: &&UnreadableBlock| it.created_at >= meta.start.minus(DAMAGE_MARGIN);
    unreadable.iter().find(may_share).map(|it| it.block)
}

#[cfg(test)]
mod tests {
    use takt_follower::View;

    use super::*;
    use crate::fixture::{Fixture, YEAR, control};

    async fn run_job(fixture: &Fixture) {
        let worker = CompactionWorker::new(fixture.parts.clone(), control());
        let progress = ProgressCounter::default();
        worker
            .apply_retention(&fixture.tenant, &progress)
            .await
            .unwrap();
    }

    #[tokio::test]
    async fn a_retention_job_removes_nothing_while_the_clock_is_ahead() {
        let fixture = Fixture::new(Duration::ZERO).await;
        fixture.clock.advance(YEAR);
        run_job(&fixture).await;
        assert_eq!(fixture.blocks().await.metas.len(), 1);
    }

    /// Shows the compactor a control log whose time is `jump` behind the clock, and then one that trusts the clock.
    async fn trust_clock_after_jump(fixture: &Fixture, jump: Duration, limits: Limits) {
        let (now, defaults) = (fixture.parts.clock.now(), Arc::new(limits));
        for decided_at in [now.minus(jump), now] {
            let mut view = View::default();
            (view.decided_at, view.defaults) = (decided_at, Arc::clone(&defaults));
            fixture.parts.view.publish(view);
            Box::pin(run_job(fixture)).await;
        }
    }

    #[tokio::test]
    async fn retention_in_a_directory_does_not_count_a_jump_of_the_clock() {
        let day = Duration::from_hours(24);
        for (days_before_jump, remaining) in [(13, 1), (15, 0)] {
            let fixture = Fixture::new(YEAR + day * days_before_jump).await;
            let limits = Limits {
                block_retention: day * 14,
                ..Limits::default()
            };
            trust_clock_after_jump(&fixture, YEAR, limits).await;
            assert_eq!(fixture.blocks().await.metas.len(), remaining);
        }
    }

    #[tokio::test]
    async fn a_keep_rule_does_not_count_a_jump_of_the_clock() {
        let day = Duration::from_hours(24);
        let fixture = Fixture::new(YEAR + day * 15).await;
        let limits = Limits {
            block_retention: day * 14,
            keeps: r#"30d { name = "kept" }"#.parse().unwrap(),
            ..Limits::default()
        };
        trust_clock_after_jump(&fixture, YEAR, limits).await;
        run_job(&fixture).await;
        let blocks = fixture.blocks().await;
        assert_eq!(blocks.metas[0].takt.replaces, [fixture.block]);
    }

    #[tokio::test]
    async fn a_block_with_traces_that_are_kept_longer_stays_restorable() {
        let fixture = Fixture::new(YEAR).await;
        let mut view = View::default();
        Arc::make_mut(&mut view.defaults).keeps = r#"400d { name = "kept" }"#.parse().unwrap();
        fixture.parts.view.publish(view);
        run_job(&fixture).await;
        let blocks = fixture.blocks().await;
        assert_eq!(blocks.metas[0].takt.replaces, [fixture.block]);
        assert!(blocks.expired.contains_key(&fixture.block));
    }

    #[tokio::test]
    async fn a_keep_rule_waits_for_a_damaged_block() {
        let fixture = Fixture::new(Duration::from_hours(50)).await;
        let mut view = View::default();
        let limits = Arc::make_mut(&mut view.defaults);
        (limits.block_retention, limits.keeps) = (
            Duration::from_hours(1),
            "9d { status = error }".parse().unwrap(),
        );
        fixture.parts.view.publish(view);
        fixture.add_damaged_block(Duration::from_hours(50)).await;
        run_job(&fixture).await;
        assert_eq!(fixture.blocks().await.metas[0].block, fixture.block);
    }
}
