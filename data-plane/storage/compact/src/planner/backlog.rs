//! The metrics of the work that is due but has not started.

use std::time::Duration;

use takt_follower::ControlChannel;
use takt_model::{TenantId, UnixNano};
use takt_wire::takt::admin::v1::{Job, JobState};

use super::CompactionPlanner;

/// Interval at which the metrics are updated.
pub(super) const UPDATE_INTERVAL: Duration = Duration::from_secs(15);

impl<S: ControlChannel> CompactionPlanner<S> {
    /// Updates the metrics for the tenants that this process plans for.
    pub(super) fn update_backlog_metrics(&self) {
        let gauge = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
        let metrics = &self.parts.metrics;

        let merges = || self.tenants.values().map(|tenant| tenant.backlog);
        let blocks: usize = merges().map(|backlog| backlog.blocks).sum();
        metrics.backlog_blocks.set(gauge(blocks as u64));
        let bytes = merges().map(|backlog| backlog.bytes).sum();
        metrics.backlog_bytes.set(gauge(bytes));

        let now = self.parts.clock.now();
        let is_own = |job: &&Job| {
            TenantId::new(&job.tenant).is_ok_and(|tenant| self.parts.is_planner_of(&tenant))
        };
        let jobs = self.parts.view.load().unfinished_jobs();
        let waits = Vec::from_iter(
            jobs.iter()
                .filter(is_own)
                .filter_map(|job| time_overdue(job, now)),
        );
        metrics.backlog_jobs.set(gauge(waits.len() as u64));

        let longest = merges().map(|backlog| backlog.age).chain(waits).max();
        metrics
            .backlog_seconds
            .set(gauge(longest.unwrap_or_default().as_secs()));
    }
}

/// Returns how long `job` has waited for a worker, or `None` if it is running or not due yet.
fn time_overdue(job: &Job, now: UnixNano) -> Option<Duration> {
    let is_due = job.state() == JobState::Waiting && job.not_before <= now.0;
    is_due.then(|| now.since(UnixNano(job.since.max(job.not_before))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_overdue_from_its_start_time_until_a_worker_leases_it() {
        for (state, not_before, expected) in [
            (JobState::Waiting, 0, Some(600)),
            (JobState::Waiting, 900, Some(100)),
            (JobState::Waiting, 1001, None),
            (JobState::Leased, 0, None),
        ] {
            let job = Job {
                state: state.into(),
                since: UnixNano::from_secs(400).0,
                not_before: UnixNano::from_secs(not_before).0,
                ..Job::default()
            };
            let overdue = time_overdue(&job, UnixNano::from_secs(1000));
            assert_eq!(overdue, expected.map(Duration::from_secs));
        }
    }
}
