//! Collects the tokens that this process authenticates, and reports them to the control plane.
//!
//! The control log stores one use per token and day, so it does not grow with traffic. If the
//! process is killed, unreported uses are lost until the token is used again.
//!
//! A retried `CreateToken` request replaces the secret of a new token that appears unused, and must
//! not do so to a token that a client relies on. The first request with such a token therefore
//! waits until its use is stored (ADR 24).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_model::UnixNano;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Status;

use crate::Tasks;

/// Maximum time for which a process that can reach the control plane holds back the first use of a
/// new token. It covers a report that times out and its retry.
pub const FIRST_USE_DELAY: Duration = Duration::from_secs(2);
/// Age below which an unused token counts as new. It exceeds the ten minutes in which a secret can
/// be replaced, because clocks differ.
const NEW_TOKEN_AGE: Duration = Duration::from_mins(15);
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// Delay before a failed report with the first use of a new token is retried.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
const REPORT_TIMEOUT: Duration = Duration::from_millis(1500);
const MAX_TOKENS_PER_REPORT: usize = 1000;
/// Maximum number of tokens in the queue. Further tokens are recorded on a later use.
const MAX_QUEUED: usize = 100_000;
const SECONDS_PER_DAY: u64 = 86_400;

/// The SHA-256 hash of a token's secret.
type SecretHash = [u8; 32];

/// An authenticated token, as this process knows it from the control plane.
#[derive(Debug, Clone, Copy)]
pub struct UsedToken {
    pub hash: SecretHash,
    pub created_at: UnixNano,
    /// A time on the last day of use that the control plane has stored.
    pub last_used_at: Option<UnixNano>,
}

/// Tokens that were used on the same day.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenUseReport {
    /// The start of the day.
    pub used_at: UnixNano,
    pub hashes: Vec<SecretHash>,
}

/// The queue of token uses. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct TokenUseRecorder {
    queue: Arc<Mutex<BTreeMap<SecretHash, QueuedUse>>>,
    /// Signals that a token was used for the first time.
    first_use: Arc<Notify>,
}

/// A use of a token. It stays queued for a while after its report, because the process learns only
/// later that the use is stored.
#[derive(Debug)]
struct QueuedUse {
    day: u64,
    queued_at: Instant,
    /// Whether this is the first use of a new token.
    is_urgent: bool,
    is_reported: watch::Sender<bool>,
}

impl TokenUseRecorder {
    /// Queues a use of `token`, unless the control plane already has one for today.
    ///
    /// For the first use of a new token, waits until the use is stored. The wait ends
    /// [`FIRST_USE_DELAY`] after that use, so that the token works without the control plane.
    pub async fn record(&self, token: UsedToken, now: UnixNano) {
        let today = day_of(now);
        // A stored day that is later than tomorrow came from a wrong clock, and does not count.
        let is_current = |last: UnixNano| (today..=today + 1).contains(&day_of(last));
        if token.last_used_at.is_some_and(is_current) {
            return;
        }

        if let Some((mut is_reported, deadline)) = self.enqueue(token, now) {
            let reported = is_reported.wait_for(|is_reported| *is_reported);
            let _timed_out = timeout_at(deadline, reported).await.is_err();
        }
    }

    /// Queues a use. If the request must wait for the report, returns its signal and a deadline.
    fn enqueue(&self, token: UsedToken, now: UnixNano) -> Option<(watch::Receiver<bool>, Instant)> {
        let day = day_of(now);
        let mut queue = self.queue.lock();
        let queued_day = queue.get(&token.hash).map(|queued| queued.day);
        if queued_day.is_none() && queue.len() >= MAX_QUEUED {
            return None;
        }

        if queued_day != Some(day) {
            let is_first = token.last_used_at.is_none();
            let queued = QueuedUse {
                day,
                queued_at: Instant::now(),
                is_urgent: is_first && now.since(token.created_at) < NEW_TOKEN_AGE,
                is_reported: watch::Sender::new(false),
            };
            queue.insert(token.hash, queued);
            if is_first {
                self.first_use.notify_one();
            }
        }

        let queued = queue.get(&token.hash).filter(|queued| queued.is_urgent)?;
        let deadline = queued.queued_at + FIRST_USE_DELAY;
        Some((queued.is_reported.subscribe(), deadline))
    }

    /// Passes the queued uses to `send`: periodically, after each first use, and when `tasks` stop.
    ///
    /// # Errors
    /// Never fails. A failed report is retried.
    pub async fn report_periodically<F>(
        self,
        mut send: impl FnMut(TokenUseReport) -> F,
        tasks: Tasks,
    ) -> Result<(), Infallible>
    where
        F: Future<Output = Result<(), Status>>,
    {
        loop {
            let pause = match self.has_urgent_use() {
                true => RETRY_INTERVAL,
                false => REPORT_INTERVAL,
            };
            let is_stopping = tokio::select! {
                biased;
                () = tasks.stopped() => true,
                () = self.first_use.notified() => false,
                () = sleep(pause) => false,
            };

            while let Some(report) = self.next_report() {
                let sent = timeout(REPORT_TIMEOUT, send(report.clone())).await;
                let sent = sent.unwrap_or_else(|_| Err(Status::deadline_exceeded("timed out")));
                if let Err(status) = sent {
                    tracing::debug!(%status, "cannot report the use of tokens; retrying");
                    break;
                }
                self.mark_reported(&report);
            }
            if is_stopping {
                return Ok(());
            }

            self.queue.lock().retain(|_, queued| {
                !*queued.is_reported.borrow() || queued.queued_at.elapsed() < REPORT_INTERVAL
            });
        }
    }

    fn has_urgent_use(&self) -> bool {
        self.queue.lock().values().any(|queued| {
            queued.is_urgent
                && !*queued.is_reported.borrow()
                && queued.queued_at.elapsed() < NEW_TOKEN_AGE
        })
    }

    /// Returns unreported uses of the earliest day, as many as fit in one report.
    fn next_report(&self) -> Option<TokenUseReport> {
        let queue = self.queue.lock();
        let unreported = queue
            .iter()
            .filter(|(_, queued)| !*queued.is_reported.borrow());
        let day = unreported.clone().map(|(_, queued)| queued.day).min()?;
        let hashes = unreported
            .filter(|(_, queued)| queued.day == day)
            .map(|(hash, _)| *hash);

        Some(TokenUseReport {
            used_at: UnixNano::from_secs(day * SECONDS_PER_DAY),
            hashes: hashes.take(MAX_TOKENS_PER_REPORT).collect(),
        })
    }

    fn mark_reported(&self, report: &TokenUseReport) {
        let queue = self.queue.lock();
        let reported = report.hashes.iter().filter_map(|hash| queue.get(hash));
        for queued in reported.filter(|queued| queued.day == day_of(report.used_at)) {
            queued.is_reported.send_replace(true);
        }
    }
}

fn day_of(time: UnixNano) -> u64 {
    time.as_secs() / SECONDS_PER_DAY
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    const TODAY: UnixNano = UnixNano(100 * SECONDS_PER_DAY * 1_000_000_000);

    /// A recorder whose reports go to a list.
    #[derive(Clone, Default)]
    struct Fixture {
        recorder: TokenUseRecorder,
        stored: Arc<Mutex<Vec<TokenUseReport>>>,
        is_unavailable: Arc<AtomicBool>,
        tasks: Tasks,
    }

    impl Fixture {
        fn start() -> Self {
            let fixture = Self::default();
            let control_plane = fixture.clone();
            let send = move |report| {
                if control_plane.is_unavailable.load(Ordering::Relaxed) {
                    return std::future::ready(Err(Status::unavailable("no leader")));
                }
                control_plane.stored.lock().push(report);
                std::future::ready(Ok(()))
            };

            let recorder = fixture.recorder.clone();
            let reporting = recorder.report_periodically(send, fixture.tasks.clone());
            fixture.tasks.spawn("token_uses", reporting);
            fixture
        }
    }

    fn token(number: u8, last_used_at: Option<UnixNano>) -> UsedToken {
        UsedToken {
            hash: [number; 32],
            created_at: TODAY,
            last_used_at,
        }
    }

    fn report(number: u8) -> TokenUseReport {
        TokenUseReport {
            used_at: TODAY,
            hashes: vec![[number; 32]],
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_use_of_a_new_token_is_stored_once_before_the_request_continues() {
        let fixture = Fixture::start();
        for _ in 0..100 {
            fixture.recorder.record(token(1, None), TODAY).await;
            assert_eq!(*fixture.stored.lock(), [report(1)]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_delays_only_the_first_request_and_loses_no_use() {
        let fixture = Fixture::start();
        fixture.is_unavailable.store(true, Ordering::Relaxed);
        let began = Instant::now();
        for _ in 0..3 {
            fixture.recorder.record(token(1, None), TODAY).await;
            assert_eq!(began.elapsed(), FIRST_USE_DELAY);
        }

        fixture.is_unavailable.store(false, Ordering::Relaxed);
        sleep(2 * RETRY_INTERVAL).await;
        assert_eq!(*fixture.stored.lock(), [report(1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn later_uses_are_reported_once_a_day_without_a_wait() {
        let fixture = Fixture::start();
        let yesterday = TODAY.minus(Duration::from_secs(1));
        let recorder = &fixture.recorder;
        recorder.record(token(1, Some(TODAY)), TODAY).await;
        recorder.record(token(2, Some(yesterday)), TODAY).await;
        assert_eq!(*fixture.stored.lock(), []);

        fixture.tasks.stop();
        fixture.tasks.drain(REPORT_INTERVAL).await;
        assert_eq!(*fixture.stored.lock(), [report(2)]);
    }
}
