//! Hedged requests: a slow request is sent a second time, and the faster response is used.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;

/// Number of credits that a hedged request costs. Each request earns one credit.
const HEDGE_COST: u32 = 10;
/// Maximum number of saved credits, which allows a burst of ten hedged requests.
const MAX_CREDITS: u32 = 10 * HEDGE_COST;

/// Hedges at most one request in ten, so that an overloaded store gets little extra load.
#[derive(Debug)]
pub(super) struct Hedger {
    /// How long to wait for a response before sending the second request. Zero disables hedging.
    delay: Duration,
    credits: AtomicU32,
    hedges: Counter,
}

impl Hedger {
    pub(super) fn new(delay: Duration, hedges: Counter) -> Self {
        Self {
            delay,
            credits: AtomicU32::new(MAX_CREDITS),
            hedges,
        }
    }

    /// Returns the result of the first request, unless a second one succeeds sooner. Cancels the slower request.
    pub(super) async fn run<T, E, F>(&self, request: impl Fn() -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        if self.delay.is_zero() {
            return request().await;
        }
        let earn = |credits: u32| Some(MAX_CREDITS.min(credits + 1));
        let _ = self.credits.fetch_update(Relaxed, Relaxed, earn);
        let hedge = async {
            tokio::time::sleep(self.delay).await;
            let spend = |credits: u32| credits.checked_sub(HEDGE_COST);
            self.credits.fetch_update(Relaxed, Relaxed, spend).ok()?;
            self.hedges.inc();
            request().await.ok()
        };
        tokio::select! {
            biased;
            result = request() => result,
            Some(response) = hedge => Ok(response),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::{Instant, sleep};

    use super::*;

    type Response = Result<&'static str, &'static str>;

    fn hedger(seconds: u64) -> Hedger {
        Hedger::new(Duration::from_secs(seconds), Counter::default())
    }

    /// Each attempt responds after its number of seconds. Returns the result and the seconds that it took.
    async fn run(hedger: &Hedger, attempts: &[(u64, Response)]) -> (Response, u64) {
        let (start, sent) = (Instant::now(), Cell::new(0_usize));
        let request = || {
            let (seconds, response) = attempts[sent.replace(sent.get() + 1)];
            async move {
                sleep(Duration::from_secs(seconds)).await;
                response
            }
        };
        let response = hedger.run(request).await;
        (response, start.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn the_faster_response_wins() {
        let hedger = hedger(2);
        assert_eq!(run(&hedger, &[(1, Ok("a"))]).await, (Ok("a"), 1));
        assert_eq!(hedger.hedges.get(), 0);
        let stalled = [(60, Ok("a")), (1, Ok("b"))];
        assert_eq!(run(&hedger, &stalled).await, (Ok("b"), 3));
        let slow = [(4, Ok("a")), (4, Ok("b"))];
        assert_eq!(run(&hedger, &slow).await, (Ok("a"), 4));
        assert_eq!(hedger.hedges.get(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_first_request_can_fail_a_read() {
        let hedger = hedger(2);
        let hedge_fails = [(9, Ok("a")), (1, Err("b"))];
        assert_eq!(run(&hedger, &hedge_fails).await, (Ok("a"), 9));
        assert_eq!(run(&hedger, &[(1, Err("a"))]).await, (Err("a"), 1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_store_gets_a_tenth_more_requests_after_a_burst() {
        let hedger = hedger(1);
        for _ in 0..1000 {
            let (response, _) = run(&hedger, &[(5, Ok("a")), (5, Ok("b"))]).await;
            assert_eq!(response, Ok("a"));
        }
        assert_eq!(hedger.hedges.get(), 109);
    }

    #[tokio::test(start_paused = true)]
    async fn zero_disables_hedging() {
        assert_eq!(run(&hedger(0), &[(60, Ok("a"))]).await, (Ok("a"), 60));
    }
}
