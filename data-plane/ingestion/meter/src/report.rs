//! Sends usage reports to the control plane's ledger.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use takt_follower::{ControlChannel, ReplicaSelector, TenantState, View};
use takt_kit::{Clock, Tasks};
use takt_wire::takt::control::v1::PostUsageRequest;
use takt_wire::takt::control::v1::usage_service_client::UsageServiceClient;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use crate::{Meter, MeterStorage};

const RETRY: Duration = Duration::from_secs(10);

impl Meter {
    /// Reports usage periodically until `tasks` stop. Unreported usage is then saved, and reported after the next
    /// start.
    ///
    /// # Errors
    /// Never fails. The return type is the one that [`Tasks::spawn`] requires.
    pub async fn report_periodically<S: ControlChannel>(
        self,
        replicas: ReplicaSelector<S>,
        every: Duration,
        clock: Arc<dyn Clock>,
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        // Send the first report soon, because it has the usage that an earlier run saved.
        let mut pause = RETRY.min(every);
        let mut number = 0;
        loop {
            tokio::select! {
                () = tasks.stopped() => break,
                () = tokio::time::sleep(pause) => {}
                never = self.claim_periodically() => match never {},
            }
            tokio::select! {
                () = tasks.stopped() => break,
                () = self.claim_or_warn() => {}
            }
            let reported = tokio::select! {
                () = tasks.stopped() => break,
                reported = self.send_report(number, &replicas, &*clock) => reported,
            };
            pause = match reported {
                Ok(()) => {
                    number += 1;
                    every
                }
                Err(status) => {
                    tracing::warn!(code = ?status.code(), message = status.message(), "cannot report usage to the control plane; retrying");
                    RETRY.min(every)
                }
            };
        }
        self.claim_or_warn().await;
        self.save_for_restart().await;
        Ok(())
    }

    /// Sends a final usage report before the meter's log is closed. Usage that the ledger does not accept stays in the
    /// meter, unless it is too old or the meter has too many tenants.
    ///
    /// # Errors
    /// Fails if the report cannot be delivered, or the counts cannot be saved because another process now owns the log.
    pub async fn report_remaining<S: ControlChannel>(
        &self,
        replicas: &ReplicaSelector<S>,
        clock: &dyn Clock,
    ) -> Result<(), Status> {
        let claimed = self.claim_waiting_spans().await;
        claimed.map_err(|error| Status::unavailable(error.to_string()))?;

        if !self.0.counts.lock().reported.is_empty() {
            self.send_report(0, replicas, clock).await?;
        }
        if !self.0.counts.lock().next.is_empty() {
            self.send_report(0, replicas, clock).await?;
        }
        Ok(())
    }

    /// Returns whether the ledger has yet to accept some usage. Ignores the usage of unknown and
    /// deleted tenants, which the ledger may never accept.
    #[must_use]
    pub fn has_unreported_usage(&self, view: &View) -> bool {
        let counts = self.0.counts.lock();
        let claims = self.0.claims.get();
        view.tenants.iter().any(|(id, tenant)| {
            tenant.state != TenantState::Deleted
                && (counts.reported.contains_tenant(id.as_str())
                    || counts.next.contains_tenant(id.as_str())
                    || claims.is_some_and(|claims| claims.has_usage_of(id)))
        })
    }

    /// Sends the unacknowledged report, or else a new one, in as many requests as it needs. `number` counts the reports
    /// since startup, and selects the tenants that are due.
    async fn send_report<S: ControlChannel>(
        &self,
        number: usize,
        replicas: &ReplicaSelector<S>,
        clock: &dyn Clock,
    ) -> Result<(), Status> {
        self.start_report(number, clock);
        // Save before sending, so that after a crash the same ranges are sent again with the same epoch.
        if !self.save_or_warn().await {
            return Err(Status::unavailable(
                "cannot save usage before reporting it; a crash now would lose it",
            ));
        }
        loop {
            let (tenants, mut request) = {
                let counts = self.0.counts.lock();
                let (tenants, ranges) = counts.next_report_batch(clock.now());
                let request = PostUsageRequest {
                    command_id: String::new(),
                    source: counts.source.to_string(),
                    epoch: counts.epoch,
                    ranges,
                };
                (tenants, request)
            };
            if tenants.is_empty() {
                break;
            }
            let request_epoch = request.epoch;
            let mut client = UsageServiceClient::new(replicas.current());
            let mut response = client.post_usage(request.clone()).await;
            if response.as_ref().is_err_and(is_level_error) {
                // While release 0.3.0 runs in the cluster, the ledger does not accept this field.
                for range in &mut request.ranges {
                    range.last_used_at = None;
                }
                response = client.post_usage(request.clone()).await;
            }
            if response
                .as_ref()
                .is_err_and(|status| status.code() == Code::InvalidArgument)
            {
                // Usage counted while the clock was ahead would block all reports until that day. Change only its time.
                for range in &mut request.ranges {
                    range.used_at = range.used_at.min(clock.now().0);
                    range.last_used_at = range.last_used_at.map(|at| at.min(clock.now().0));
                }
                response = client.post_usage(request).await;
            }
            if let Err(status) = &response
                && self.is_stale_epoch_error(status)
            {
                let newest = ledger_epoch_from_error(status).unwrap_or(request_epoch);
                self.0.counts.lock().epoch = self.next_report_epoch(newest, clock);
            }
            let response = replicas.fail_over_if_unavailable(response)?;
            let mut counts = self.0.counts.lock();
            for tenant in tenants {
                let Some(days) = counts.reported.remove(&tenant) else {
                    continue;
                };
                // The ledger did not accept this tenant's usage, so move it to a later report, which assigns new
                // ranges.
                if response.unposted.iter().any(|part| part.tenant == tenant) {
                    let time = counts.reported_times.remove(&tenant);
                    counts.requeue(&tenant, days, time, clock.now());
                }
            }
        }
        self.0.metrics.reports.inc();
        let now = i64::try_from(clock.now().as_secs()).unwrap_or(i64::MAX);
        self.0.metrics.last_report.set(now);
        // The acknowledgement need not be saved, because sending a report again has no effect.
        Ok(())
    }

    /// Starts a new report from the usage that is due, unless the previous report is still unacknowledged.
    fn start_report(&self, number: usize, clock: &dyn Clock) {
        let mut counts = self.0.counts.lock();
        if counts.reported.is_empty() {
            counts.fill_report(number);
            counts.epoch = self.next_report_epoch(counts.epoch, clock);
        }
    }

    /// Returns the sequence number (epoch) for the next report. It is greater than `before`, that of the last report.
    ///
    /// The epoch is based on the clock. It therefore keeps increasing if the meter's file is restored from a backup, or
    /// if the meter continues in a new journal.
    fn next_report_epoch(&self, before: u64, clock: &dyn Clock) -> u64 {
        let now = match self.0.storage {
            MeterStorage::File(..) => clock.now().as_secs(),
            MeterStorage::Log(..) => clock.now().0 / 1000,
        };
        now.max(before.saturating_add(1))
    }

    /// Returns whether the ledger rejected a whole report because the report's epoch is too low. This happens if an
    /// earlier meter with the same ID derived a higher epoch from a clock that was ahead. Always false for a meter that
    /// saves its counts in a file.
    fn is_stale_epoch_error(&self, status: &Status) -> bool {
        let why = status.get_details_error_info();
        matches!(self.0.storage, MeterStorage::Log(..))
            && why.is_some_and(|why| why.reason == "USAGE_EPOCH_CLOSED")
    }

    /// Saves the counts and returns whether that succeeded. Logs a warning on failure.
    pub async fn save_or_warn(&self) -> bool {
        let saved = self.save().await;
        if let Err(error) = &saved {
            tracing::warn!(%error, "cannot save tenant usage; a crash now would lose it");
        }
        saved.is_ok()
    }
}

/// Returns whether a report was rejected because some process does not support one of its fields.
fn is_level_error(status: &Status) -> bool {
    let why = status.get_details_error_info();
    why.is_some_and(|why| ["MEMBER_LEVEL", "CONTROL_LEVEL"].contains(&why.reason.as_str()))
}

/// Returns the newest report epoch that the ledger knows for this meter, from the metadata of a rejection. An older
/// control plane does not send it.
fn ledger_epoch_from_error(status: &Status) -> Option<u64> {
    let epoch = status.metadata().get("takt-current-epoch")?;
    epoch.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use takt_journal::{JournalEngine as _, LocalJournals, Settings, Topic};
    use takt_kit::{ApiError, ErrorCode, ManualClock};
    use takt_model::{TenantId, UnixNano};
    use takt_wire::takt::control::v1::PostUsageResponse;
    use takt_wire::takt::control::v1::usage_service_server::{UsageService, UsageServiceServer};
    use tonic::{Request, Response};

    use super::*;
    use crate::{Dimension, Metrics};

    /// A fake ledger that accepts only reports with an epoch above the given one.
    struct Ledger(u64);

    #[tonic::async_trait]
    impl UsageService for Ledger {
        async fn post_usage(
            &self,
            request: Request<PostUsageRequest>,
        ) -> Result<Response<PostUsageResponse>, Status> {
            if request.get_ref().epoch > self.0 {
                return Ok(Response::new(PostUsageResponse::default()));
            }
            let mut closed =
                ApiError::new(ErrorCode::Conflict, "USAGE_EPOCH_CLOSED", "").to_grpc_status();
            closed
                .metadata_mut()
                .insert("takt-current-epoch", self.0.into());
            Err(closed)
        }
    }

    /// A fake ledger in a cluster that still has an outdated node.
    struct UpgradingLedger;

    #[tonic::async_trait]
    impl UsageService for UpgradingLedger {
        async fn post_usage(
            &self,
            request: Request<PostUsageRequest>,
        ) -> Result<Response<PostUsageResponse>, Status> {
            let mut ranges = request.get_ref().ranges.iter();
            if ranges.any(|range| range.last_used_at.is_some()) {
                let outdated = ApiError::new(ErrorCode::Conflict, "MEMBER_LEVEL", "");
                return Err(outdated.to_grpc_status());
            }
            Ok(Response::new(PostUsageResponse::default()))
        }
    }

    #[tokio::test]
    async fn usage_is_reported_during_an_upgrade() {
        let dir = tempfile::tempdir().unwrap();
        let meter = Meter::open(
            &dir.path().join("usage.json"),
            takt_journal::LogId(uuid::Uuid::nil()),
            takt_journal::Offset(0),
            &mut prometheus_client::registry::Registry::default(),
        );
        let clock = ManualClock::new(UnixNano::from_secs(1));
        meter.add(
            &TenantId::for_single_tenant_mode(),
            &View::default(),
            clock.now(),
            (Dimension::QueriedBytes, 1),
        );

        let replicas = ReplicaSelector::new(vec![UsageServiceServer::new(UpgradingLedger)]);
        meter.report_remaining(&replicas, &clock).await.unwrap();
        assert_eq!(meter.0.metrics.reports.get(), 1);
    }

    #[tokio::test]
    async fn a_meter_continues_after_the_epoch_of_a_clock_that_was_ahead() {
        let dir = tempfile::tempdir().unwrap();
        let logs = LocalJournals::new(
            Settings::in_dir(dir.path()),
            takt_journal::Metrics::default(),
        );
        let spans = logs.open(Topic::SPANS).await.unwrap();
        let arrivals = logs.open(Topic::ARRIVALS).await.unwrap();
        let meter = Meter::open_in_journal(&spans, &arrivals, "node", Metrics::default());
        let clock = ManualClock::new(UnixNano::from_secs(1));
        let used = (Dimension::QueriedBytes, 1);
        meter.add(
            &TenantId::for_single_tenant_mode(),
            &View::default(),
            clock.now(),
            used,
        );
        let replicas = ReplicaSelector::new(vec![UsageServiceServer::new(Ledger(1 << 50))]);
        meter.report_remaining(&replicas, &clock).await.unwrap_err();
        meter.report_remaining(&replicas, &clock).await.unwrap();
    }
}
