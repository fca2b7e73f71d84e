//! The compaction planner: visits each tenant in turn and submits the jobs that are due. Busy tenants are visited more often.

mod backlog;
mod index;
mod merges;
pub(crate) mod progress;
mod verify;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use takt_follower::{ControlChannel, TenantState};
use takt_journal::Topic;
use takt_model::{BlockId, TenantId, UnixNano};
use takt_recent::RecentSpanLocator as _;
use takt_store::TenantBlocks;
use takt_store::catalogue::CommitError;
use takt_wire::takt::control::log::v1 as log;
use takt_wire::takt::control::log::v1::job_payload::Kind;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use self::progress::PlannerProgress;
use self::verify::VerifyTarget;
use crate::control::HOUR;
use crate::rewrite::stored_bytes;
use crate::{CompactorContext, JobClient, redaction_criteria};

/// Minimum delay before a tenant is planned again, unless the cycle is shorter. Limits the rate of
/// requests to the object store.
const BETWEEN_TENANTS: Duration = Duration::from_secs(1);
/// Maximum number of tenants that are planned at the same time.
pub(crate) const TENANTS_AT_ONCE: usize = 8;
/// How often an unchanged tenant is checked for objects that crashed processes have left behind.
const SWEEP_INTERVAL: Duration = Duration::from_hours(24);
/// Number of hours for which a storage usage report is retried if the control plane does not know the tenant.
const UNKNOWN_HOURS: u64 = 90 * 24;
/// Maximum delay before a retry after a request to the store or the control plane has failed.
const RETRY: Duration = Duration::from_secs(30);

/// The reason why planning for a tenant failed.
#[derive(Debug, thiserror::Error)]
enum PlanningError {
    #[error(transparent)]
    Store(#[from] takt_store::Error),
    #[error(transparent)]
    Journal(#[from] takt_journal::OpenError),
    #[error("cannot submit jobs to the control plane: {0}")]
    Control(Box<Status>),
}

impl From<Status> for PlanningError {
    fn from(status: Status) -> Self {
        Self::Control(Box::new(status))
    }
}

/// Decides which maintenance jobs are due for each tenant, and submits them to the control plane.
#[derive(Debug)]
pub(crate) struct CompactionPlanner<S> {
    parts: CompactorContext,
    control: JobClient<S>,
    tenants: BTreeMap<TenantId, TenantSchedule>,
    /// Blocks and partitions that are due for checksum verification.
    verify_queue: VecDeque<VerifyTarget>,
    /// Whether the last check found this machine's clock to agree with the store and the control log.
    is_clock_confirmed: bool,
    /// When the criteria of redactions are next checked for objects that no job needs.
    criteria_cleanup_due: Instant,
    /// The tenants for which the current round of planning has found work, now or in a later round.
    tenants_with_work: Mutex<BTreeSet<TenantId>>,
    pub(crate) progress: PlannerProgress,
}

#[derive(Debug, Clone)]
struct TenantSchedule {
    due: Instant,
    backlog: CompactionBacklog,
    /// When the tenant was last checked for leftover objects by the periodic sweep.
    swept: Instant,
    /// All blocks that were due for verification before this time have been verified or queued.
    verified_until: UnixNano,
    /// Storage usage that is not yet reported to the billing ledger: stored bytes, by hour since the Unix epoch.
    unreported_usage: BTreeMap<u64, u64>,
    /// The last hour, counted from the Unix epoch, for which storage usage was recorded.
    last_counted_hour: u64,
}

/// A tenant's total stored bytes, and the number, size and waiting time of its blocks that are due for a merge.
#[derive(Debug, Clone, Copy, Default)]
struct CompactionBacklog {
    stored: u64,
    blocks: usize,
    bytes: u64,
    age: Duration,
}

impl<S: ControlChannel> CompactionPlanner<S> {
    pub(crate) fn new(parts: CompactorContext, control: JobClient<S>) -> Self {
        Self {
            parts,
            control,
            tenants: BTreeMap::new(),
            verify_queue: VecDeque::new(),
            is_clock_confirmed: false,
            criteria_cleanup_due: Instant::now(),
            tenants_with_work: Mutex::default(),
            progress: PlannerProgress::default(),
        }
    }

    /// Plans jobs for all tenants, and never returns. Failures are logged and retried.
    pub(crate) async fn run(mut self) {
        let mut listed = Instant::now();
        let mut reads = Instant::now();
        let mut metrics_due = Instant::now();
        loop {
            let now = Instant::now();
            if metrics_due <= now {
                self.update_backlog_metrics();
                metrics_due = now + backlog::UPDATE_INTERVAL.min(self.parts.settings.busy_interval);
            }

            let due = self.tenants.iter().min_by_key(|(_, tenant)| tenant.due);
            let mut next = due.map_or(listed, |(_, tenant)| tenant.due.min(listed));
            if !self.verify_queue.is_empty() {
                next = next.min(reads);
            }
            sleep_until(next.min(metrics_due).max(now)).await;
            Box::pin(self.run_next_task(&mut listed, &mut reads)).await;
        }
    }

    fn retry_delay(&self) -> Duration {
        RETRY.min(self.parts.settings.busy_interval)
    }

    fn record_work(&self, tenant: &TenantId) {
        self.tenants_with_work.lock().insert(tenant.clone());
    }

    async fn submit_job(&self, tenant: &TenantId, kind: Kind, priority: u32) -> Result<(), Status> {
        self.record_work(tenant);
        self.control.plan_job(tenant.as_str(), kind, priority).await
    }

    /// Runs the next task that is due: listing the tenants, verifying one object, or planning for some tenants.
    async fn run_next_task(&mut self, listed: &mut Instant, reads: &mut Instant) {
        self.parts
            .catalogue
            .store()
            .access()
            .wait_until_owner()
            .await;
        let now = Instant::now();
        if *listed <= now {
            // If the store is unreachable, the listing reports it.
            self.is_clock_confirmed =
                matches!(self.parts.now_unless_clock_skewed().await, Ok(Some(_)));
            match self.list_tenants().await {
                Ok(found) => self.schedule_tenants(found, now),
                Err(error) => tracing::warn!(%error, "cannot list the tenants in the object store"),
            }
            self.clean_up_redaction_criteria(now).await;
            // Count from the end of the listing, so that a slow listing leaves time for planning.
            *listed = Instant::now() + self.parts.settings.busy_interval;
            return;
        }
        if *reads <= now
            && let Some(next) = self.verify_queue.pop_front()
        {
            let pause = Box::pin(self.verify_object(&next))
                .await
                .unwrap_or_else(|| {
                    // An object that keeps failing must not hold up the others.
                    self.verify_queue.push_back(next);
                    self.retry_delay()
                });
            // Pause at least as long as the verification took, so that planning gets at least half of the time.
            *reads = Instant::now() + pause.max(now.elapsed());
            return;
        }
        self.plan_due_tenants(now).await;
    }

    /// Plans the tenants that are most overdue. It plans several at once, because each takes a few requests to the store.
    async fn plan_due_tenants(&mut self, now: Instant) {
        let mut due = Vec::from_iter(self.tenants.iter().filter(|(_, it)| it.due <= now));
        due.sort_by_key(|(_, schedule)| schedule.due);
        due.truncate(TENANTS_AT_ONCE);

        let mut rounds = Vec::new();
        for (tenant, schedule) in due {
            let is_sweeping = schedule.swept + SWEEP_INTERVAL <= now;
            let planning = Box::pin(self.plan_tenant(tenant, is_sweeping));
            rounds.push(async move { (tenant.clone(), is_sweeping, planning.await) });
        }
        let rounds = join_all(rounds).await;
        for (tenant, is_sweeping, planned) in rounds {
            self.finish_round(&tenant, planned, is_sweeping, now).await;
        }
    }

    /// Records the outcome of the tenant's round of planning that began at `began`, and schedules its next round.
    async fn finish_round(
        &mut self,
        tenant: &TenantId,
        planned: Result<(Duration, CompactionBacklog), PlanningError>,
        is_sweeping: bool,
        began: Instant,
    ) {
        let has_found_work = self.tenants_with_work.get_mut().remove(tenant);
        let is_idle = planned.is_ok() && !has_found_work;
        let is_swept = is_sweeping && planned.is_ok();
        if planned.is_ok() {
            self.queue_verifications(tenant).await;
        }
        let (again, backlog) = planned.unwrap_or_else(|error| {
            tracing::warn!(%tenant, %error, "cannot plan compaction and retention for a tenant");
            (self.retry_delay(), CompactionBacklog::default())
        });
        let again = again.min(self.report_storage_usage(tenant, backlog.stored).await);

        let min_delay = BETWEEN_TENANTS.min(self.parts.settings.busy_interval);
        if let Some(schedule) = self.tenants.get_mut(tenant) {
            schedule.due = Instant::now() + again.max(min_delay);
            schedule.backlog = backlog;
            if is_swept {
                schedule.swept = began;
            }
        }
        if is_idle {
            self.progress.record_idle_round(tenant, began);
        }
    }

    async fn clean_up_redaction_criteria(&mut self, now: Instant) {
        if now < self.criteria_cleanup_due {
            return;
        }
        self.criteria_cleanup_due = now + self.parts.settings.idle_interval;

        let (jobs, log_time) = {
            let view = self.parts.view.load();
            (redaction_criteria::job_states(view.jobs()), view.decided_at)
        };
        let store = self.parts.catalogue.store();
        if let Err(error) = redaction_criteria::delete_unused(store, &jobs, log_time).await {
            tracing::warn!(%error, "cannot delete the queries and rules of finished redactions; retrying later");
        }
    }

    /// Returns the tenants that this process plans for.
    async fn list_tenants(&self) -> Result<Vec<TenantId>, takt_store::Error> {
        let mut found = self.parts.catalogue.store().list_tenants().await?;
        let view = self.parts.view.load();
        // A tenant may have blocks only in the store of dropped traces, if sampling drops all of its traces.
        if let Some(dropped) = &self.parts.dropped
            && view.sampling.may_have_sampled_traces()
        {
            found.extend(dropped.catalogue.store().list_tenants().await?);
        }
        // A tenant that is being deleted needs a purge job even if it has no blocks.
        let tenants = view.tenants.iter();
        let deleting = tenants.filter(|(_, of)| of.state == TenantState::Deleting);
        found.extend(deleting.map(|(tenant, _)| tenant.clone()));
        found.retain(|tenant| self.parts.is_planner_of(tenant));
        Ok(found)
    }

    /// Makes the schedule list the `found` tenants. New tenants are staggered; tenants whose blocks may have changed are due now.
    fn schedule_tenants(&mut self, found: Vec<TenantId>, now: Instant) {
        self.progress.record_listing(&found, now);
        let found = BTreeSet::from_iter(found);
        self.tenants.retain(|tenant, _| found.contains(tenant));
        let view = self.parts.view.load();
        for (tenant, known) in &mut self.tenants {
            // The catalogue in memory shows neither the blocks of other processes, nor dropped traces and decision segments.
            let may_have_changed = self.parts.placement.peers().is_some()
                || view.sampling.may_have_weighted_spans(tenant);
            if may_have_changed || self.parts.catalogue.needs_cleanup(tenant) {
                known.due = known.due.min(now);
            }
        }
        let mut due = now;
        let verified_until = self.parts.clock.now();
        for tenant in found {
            self.tenants.entry(tenant).or_insert_with(|| {
                due += Duration::from_millis(10);
                TenantSchedule {
                    due,
                    backlog: CompactionBacklog::default(),
                    swept: now,
                    verified_until,
                    unreported_usage: BTreeMap::new(),
                    last_counted_hour: 0,
                }
            });
        }
    }

    /// Plans the jobs of a tenant. Returns the delay until the tenant should be planned again, and its merge backlog.
    async fn plan_tenant(
        &self,
        tenant: &TenantId,
        is_sweeping: bool,
    ) -> Result<(Duration, CompactionBacklog), PlanningError> {
        let (catalogue, settings) = (&self.parts.catalogue, &self.parts.settings);
        let view = self.parts.view.load();
        let state = view.tenants.get(tenant).map(|known| known.state);
        if state == Some(TenantState::Deleting) {
            if !view.is_in_grace_period(tenant.as_str()) {
                let purge = Kind::TenantPurge(log::TenantPurgeJob {});
                self.submit_job(tenant, purge, 5).await?;
            }
            return Ok((settings.busy_interval, CompactionBacklog::default()));
        }
        if state == Some(TenantState::Deleted) {
            // A process that still had spans of the tenant may have stored them after the purge.
            catalogue.store().delete_tenant(tenant).await?;
            return Ok((settings.idle_interval, CompactionBacklog::default()));
        }
        let mut blocks = catalogue.refresh(tenant).await?;
        if !blocks.unreadable.is_empty() {
            catalogue.reactivate_repaired_blocks(tenant).await?;
            blocks = catalogue.refresh(tenant).await?;
        }
        let blocks = self
            .verify_suspect_partitions(&self.parts, tenant, blocks)
            .await?;
        if self.is_clock_confirmed {
            self.plan_retention(tenant, &blocks).await?;
        }
        let policy = self.parts.merge_policy(tenant);
        let mut backlog = CompactionBacklog {
            stored: blocks.metas.iter().map(|meta| stored_bytes(meta)).sum(),
            ..CompactionBacklog::default()
        };
        self.plan_merges(tenant, Topic::SPANS, &blocks, &policy, &mut backlog)
            .await?;
        let mut again = self
            .plan_index(&self.parts, tenant, &blocks, &policy)
            .await?;
        let is_changed = catalogue.needs_cleanup(tenant);
        if is_changed || is_sweeping {
            let tidied = catalogue.clean_up(tenant, settings.grace).await?;
            self.parts.metrics.deleted.inc_by(tidied.deleted);
        }
        if is_changed || backlog.blocks > 0 {
            again = again.min(settings.busy_interval);
        }
        if view.sampling.may_have_weighted_spans(tenant) {
            // A failure must not reset the backlog, from which storage is billed.
            let sampled = self.plan_sampled_traces(tenant, &view, &blocks, &mut backlog);
            let sampled = Box::pin(sampled).await;
            again = again.min(sampled.unwrap_or_else(|error| {
                tracing::warn!(%tenant, %error, "cannot plan the jobs for dropped traces and sampling decisions; retrying");
                self.record_work(tenant);
                self.retry_delay()
            }));
        }
        Ok((again, backlog))
    }

    /// Plans a retention job if a block is past its retention, and purges the expired blocks whose grace period is over.
    async fn plan_retention(
        &self,
        tenant: &TenantId,
        blocks: &TenantBlocks,
    ) -> Result<(), PlanningError> {
        let (catalogue, view) = (&self.parts.catalogue, self.parts.view.load());
        let (limits, now) = (view.limits(tenant), self.parts.clock.now());
        let gaps = self.parts.clock_gaps(now).await?;
        let due = self.parts.due_blocks(blocks, limits, &gaps, now);
        if !due.metas.is_empty() || !due.unreadable.is_empty() {
            let retention = Kind::Retention(log::RetentionJob {});
            self.submit_job(tenant, retention, 5).await?;
        }
        let grace = self.parts.settings.retention_grace;
        let past_grace = |now: UnixNano| -> Vec<BlockId> {
            let over = blocks
                .expired
                .iter()
                .filter(|(_, at)| now.since(**at) >= grace);
            over.map(|(block, _)| *block).collect()
        };
        if past_grace(now).is_empty() {
            return Ok(());
        }
        // The clock may have jumped since the last check, and this step cannot be undone.
        let Some(now) = self.parts.now_unless_clock_skewed().await? else {
            return Ok(());
        };
        let purged = catalogue.purge_expired(tenant, past_grace(now)).await;
        Ok(purged.or_else(CommitError::ignore_if_already_removed)?)
    }

    /// Reports the tenant's stored bytes to the billing ledger, once per hour. Returns the delay until the next report.
    async fn report_storage_usage(&mut self, id: &TenantId, bytes: u64) -> Duration {
        let now = self.parts.clock.now().as_secs();
        let Some(tenant) = self.tenants.get_mut(id) else {
            return Duration::MAX;
        };
        let hour = now / HOUR;
        // The ledger rejects hours before its latest one, so a future hour from a wrong clock would stop the billing of storage.
        if bytes > 0 && tenant.last_counted_hour < hour && self.is_clock_confirmed {
            tenant.last_counted_hour = hour;
            tenant.unreported_usage.insert(hour, bytes);
        }
        while let Some((hour, bytes)) = tenant.unreported_usage.first_key_value() {
            match self
                .control
                .report_storage_usage(id.as_str(), *hour, *bytes)
                .await
            {
                Ok(true) => {}
                // The control plane does not know the tenant. Keep the usage, because the tenant may still be created.
                Ok(false) if *hour + UNKNOWN_HOURS > now / HOUR => break,
                Ok(false) => {}
                Err(status) => {
                    tracing::warn!(tenant = %id, message = status.message(), "cannot report storage usage to the control plane; retrying");
                    break;
                }
            }
            tenant.unreported_usage.pop_first();
        }
        // Spread the tenants' reports over the first quarter of the next hour, early enough that no hour is missed.
        let later = takt_trace::dict::hash(id.as_str().as_bytes()) % (HOUR / 4);
        Duration::from_secs(HOUR - now % HOUR + later)
    }
}

#[cfg(test)]
mod tests {
    use takt_store::BlockDisposal;

    use super::*;
    use crate::fixture::{Fixture, YEAR, control};

    #[tokio::test]
    async fn a_clock_that_jumps_after_its_check_purges_no_block() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let (catalogue, tenant) = (&fixture.parts.catalogue, &fixture.tenant);
        let expired = catalogue.commit(
            tenant,
            Vec::new(),
            vec![fixture.block],
            BlockDisposal::Expire,
        );
        expired.await.unwrap();
        let mut planner = CompactionPlanner::new(fixture.parts.clone(), control());
        planner.is_clock_confirmed = true;
        fixture.clock.advance(YEAR);
        planner.plan_tenant(tenant, false).await.unwrap();
        assert!(fixture.blocks().await.expired.contains_key(&fixture.block));
    }

    #[tokio::test]
    async fn storage_is_not_billed_for_the_hour_of_a_clock_that_is_ahead() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let mut planner = CompactionPlanner::new(fixture.parts.clone(), control());
        let now = fixture.parts.clock.now();
        for time in [now.plus(YEAR), now] {
            fixture.clock.set(time);
            let (mut listed, mut reads) = (Instant::now(), Instant::now());
            planner.run_next_task(&mut listed, &mut reads).await;
            planner.report_storage_usage(&fixture.tenant, 100).await;
        }
        let unreported = &planner.tenants[&fixture.tenant].unreported_usage;
        assert_eq!(*unreported, BTreeMap::from([(now.as_secs() / HOUR, 100)]));
    }

    #[tokio::test(start_paused = true)]
    async fn failed_planning_is_retried_soon_and_does_not_count_as_a_sweep() {
        // The block needs jobs, which the control plane rejects.
        let mut fixture = Fixture::new(YEAR).await;
        let busy_interval = Duration::from_secs(2);
        fixture.parts.settings.busy_interval = busy_interval;
        let mut planner = CompactionPlanner::new(fixture.parts.clone(), control());
        let begun = Instant::now();
        planner.schedule_tenants(vec![fixture.tenant.clone()], begun);
        planner.is_clock_confirmed = true;
        tokio::time::advance(SWEEP_INTERVAL).await;
        let (mut listed, mut reads) = (Instant::now() + SWEEP_INTERVAL, Instant::now());
        Box::pin(planner.run_next_task(&mut listed, &mut reads)).await;
        let schedule = &planner.tenants[&fixture.tenant];
        assert_eq!(schedule.swept, begun);
        assert!(schedule.due <= Instant::now() + busy_interval);
    }
}
