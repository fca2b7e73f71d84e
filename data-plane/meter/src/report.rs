//! Telling the ledger.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use takt_follower::{Replicas, Source};
use takt_kit::{Clock, Tasks};
use takt_wire::takt::control::v1::PostUsageRequest;
use takt_wire::takt::control::v1::usage_service_client::UsageServiceClient;
use tonic::{Code, Status};

use crate::Meter;

const RETRY: Duration = Duration::from_secs(10);

impl Meter {
    /// Reports what was used, until `tasks` stop. What waits then is reported after the next start.
    ///
    /// # Errors
    /// Never; the type is what [`Tasks::spawn`] takes.
    pub async fn report<S: Source>(
        self,
        replicas: Replicas<S>,
        every: Duration,
        clock: Arc<dyn Clock>,
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        // What an earlier run had written down comes first.
        let mut pause = RETRY.min(every);
        let mut number = 0;
        loop {
            tokio::select! {
                () = tasks.stopped() => break,
                () = tokio::time::sleep(pause) => {}
            }
            let reported = tokio::select! {
                () = tasks.stopped() => break,
                reported = self.report_all(number, &replicas, &*clock) => reported,
            };
            pause = match reported {
                Ok(()) => {
                    number += 1;
                    every
                }
                Err(status) => {
                    tracing::warn!(code = ?status.code(), message = status.message(), "the control plane does not take what was used; it is told again");
                    RETRY.min(every)
                }
            };
        }
        self.write_down().await;
        Ok(())
    }

    /// Sends one report to its end.
    async fn report_all<S: Source>(
        &self,
        number: usize,
        replicas: &Replicas<S>,
        clock: &dyn Clock,
    ) -> Result<(), Status> {
        self.begin(number, clock);
        // Before it is sent: after a crash the same ranges go under the same epoch.
        if !self.write_down().await {
            return Err(Status::unavailable("it cannot be written down"));
        }
        loop {
            let (tenants, mut request) = {
                let counts = self.0.counts.lock();
                let (tenants, ranges) = counts.reported.first();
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
            let mut client = UsageServiceClient::new(replicas.source());
            let mut answer = client.post_usage(request.clone()).await;
            if answer
                .as_ref()
                .is_err_and(|status| status.code() == Code::InvalidArgument)
            {
                // What was counted while the clock was ahead would hold up all reports until that day. The ranges stay the same ones.
                for range in &mut request.ranges {
                    range.used_at = range.used_at.min(clock.now().0);
                }
                answer = client.post_usage(request).await;
            }
            let answer = replicas.heard(answer)?;
            let mut counts = self.0.counts.lock();
            for tenant in tenants {
                let Some(days) = counts.reported.remove(&tenant) else {
                    continue;
                };
                // Not taken: its ranges join on to what they did, whatever they are then.
                if answer.unposted.iter().any(|part| part.tenant == tenant) {
                    counts.next.take_back(&tenant, days, clock.now());
                }
            }
        }
        self.0.metrics.reports.inc();
        let now = i64::try_from(clock.now().as_secs()).unwrap_or(i64::MAX);
        self.0.metrics.last_report.set(now);
        // That it was taken need not be written down: what is sent again changes nothing.
        Ok(())
    }

    /// What was counted becomes a report, if the last one was taken.
    fn begin(&self, number: usize, clock: &dyn Clock) {
        let mut counts = self.0.counts.lock();
        if counts.reported.is_empty() {
            counts.reported = counts.next.due(number);
            // Rises even if an old file is put back.
            counts.epoch = clock.now().as_secs().max(counts.epoch + 1);
        }
    }

    async fn write_down(&self) -> bool {
        let meter = self.clone();
        let saved = takt_kit::blocking(move || meter.save()).await;
        if let Err(error) = &saved {
            tracing::warn!(%error, "what tenants used cannot be written down");
        }
        saved.is_ok()
    }
}
