//! The retention job: removes blocks that are past their tenant's retention. They can be restored until the planner purges them.

use std::sync::Arc;

use takt_block::BlockMeta;
use takt_follower::ControlChannel;
use takt_model::{TenantId, TimeRange};
use takt_store::BlockDisposal;
use takt_trace::SpanColumns;
use takt_wire::takt::control::log::v1 as log;

use super::{CompactionWorker, JobError, ProgressCounter};
use crate::plan::{expired_unreadable_blocks, expiry_time, retention_start};
use crate::retention::format_duration;
use crate::rewrite::RewriteError;
use crate::select::TraceSelector;
use crate::split_traces::TenantSplitTraces;

impl<S: ControlChannel> CompactionWorker<S> {
    /// Expires the blocks that are past the tenant's retention. Traces that match a `compaction.keep` rule are copied to new blocks.
    pub(super) async fn apply_retention(
        &self,
        tenant: &TenantId,
        progress: &ProgressCounter,
    ) -> Result<log::JobResult, JobError> {
        let mut result = log::JobResult::default();
        // The planner plans the job again once the clock is confirmed.
        let Some(now) = self.parts.now_unless_clock_skewed().await? else {
            return Ok(result);
        };
        let catalogue = &self.parts.catalogue;
        let listed = catalogue.refresh(tenant).await?;
        let limits = Arc::clone(self.parts.view.load().limits(tenant));
        let due = listed.metas.iter();
        let due = due
            .filter(|meta| catalogue.store().may_modify(meta) && expiry_time(meta, &limits) <= now);
        let due: Vec<Arc<BlockMeta>> = due.cloned().collect();
        progress.reset(due.len());
        let mut gone = expired_unreadable_blocks(&listed.unreadable, &limits, now);
        let mut splits = None;
        for meta in &due {
            let base = retention_start(meta);
            let longer = Vec::from_iter(
                limits
                    .keeps
                    .iter()
                    .filter(|rule| base.plus(rule.keep) > now),
            );
            let Some(next) = longer.iter().map(|rule| base.plus(rule.keep)).min() else {
                gone.push(meta.block);
                progress.increment();
                continue;
            };
            let selectors = compile_selectors(longer.iter().map(|rule| rule.query.as_str()))?;
            let evaluate = async {
                let splits: &TenantSplitTraces = match &mut splits {
                    Some(splits) => splits,
                    none => {
                        let (store, loose) = (catalogue.store().uncached(), SpanColumns::default());
                        none.insert(TenantSplitTraces::find(store, &listed, &due, loose).await?)
                    }
                };
                splits.evaluate(meta, &Arc::new(selectors)).await
            };
            let matches = match Box::pin(evaluate).await {
                Ok(matches) => matches,
                // The planner plans another job, which does without the damaged block.
                Err(error) => {
                    self.parts.quarantine_if_damaged(tenant, error).await?;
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
                Ok(()) | Err(RewriteError::Gone(_) | RewriteError::Quarantined(_)) => {
                    progress.increment()
                }
                Err(error) => return Err(error.into()),
            }
        }
        if !gone.is_empty() {
            result.objects_deleted = gone.len() as u64;
            let expired = catalogue.commit(tenant, Vec::new(), gone, BlockDisposal::Expire);
            expired.await.map_err(RewriteError::from)?;
            tracing::info!(
                %tenant,
                blocks = result.objects_deleted,
                retention = format_duration(limits.block_retention),
                grace_period = format_duration(self.settings.retention_grace),
                "retention removed blocks; `takt block restore` brings them back within the grace period"
            );
        }
        Ok(result)
    }
}

/// Compiles the queries of `compaction.keep`. An invalid query fails the job, so that a typo cannot cause traces to be deleted.
fn compile_selectors<'a>(
    queries: impl Iterator<Item = &'a str>,
) -> Result<Vec<TraceSelector>, JobError> {
    let selectors = queries.map(|query| TraceSelector::new(query, TimeRange::ALL));
    let invalid = |error| {
        JobError::Permanent(format!(
            "the tenant's `compaction.keep` is invalid: {error}"
        ))
    };
    selectors.collect::<Result<_, _>>().map_err(invalid)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use takt_follower::View;

    use super::*;
    use crate::Settings;
    use crate::fixture::{Fixture, YEAR, control};

    async fn run_job(fixture: &Fixture) {
        let worker = CompactionWorker::new(Settings::default(), fixture.parts.clone(), control());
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
}
