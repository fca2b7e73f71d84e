//! Hedged requests: a slow request is sent a second time, and the faster response is used.

use std::pin::pin;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::{Either, select};
use prometheus_client::metrics::counter::Counter;
use tokio::time::timeout;

/// Number of credits that a hedged request costs. Each request earns one credit.
const HEDGE_COST: u32 = 10;
/// Maximum number of saved credits, which allows a burst of ten hedged requests.
const MAX_CREDITS: u32 = 10 * HEDGE_COST;

/// Hedges at most one request in ten, so that an overloaded server gets little extra load.
#[derive(Debug)]
pub struct Hedger {
    delay: Duration,
    credits: AtomicU32,
    hedges: Counter,
}

impl Hedger {
    /// Creates a hedger that sends a second request after `delay`, and counts it in `hedges`. A delay of zero disables hedging.
    #[must_use]
    pub fn new(delay: Duration, hedges: Counter) -> Self {
        Self {
            delay,
            credits: AtomicU32::new(MAX_CREDITS),
            hedges,
        }
    }

    /// Runs `first`, and also `second` if `first` is slow. Returns the first success, and cancels the other request.
    ///
    /// # Errors
    /// The error of `first`, if `second` has not started or fails too.
    pub async fn run<T, E>(
        &self,
        first: impl Future<Output = Result<T, E>>,
        second: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let mut first = pin!(first);
        let second = pin!(second);
        if self.delay.is_zero() {
            return first.await;
        }
        let earn = |credits: u32| Some(MAX_CREDITS.min(credits + 1));
        let _ = self.credits.try_update(Relaxed, Relaxed, earn);
        if let Ok(result) = timeout(self.delay, first.as_mut()).await {
            return result;
        }
        let spend = |credits: u32| credits.checked_sub(HEDGE_COST);
        if self.credits.try_update(Relaxed, Relaxed, spend).is_err() {
            return first.await;
        }
        self.hedges.inc();
        match select(first, second).await {
            Either::Left((Ok(response), _)) | Either::Right((Ok(response), _)) => Ok(response),
            Either::Left((Err(error), second)) => second.await.map_err(|_| error),
            Either::Right((Err(_), first)) => first.await,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    type Response = Result<&'static str, &'static str>;

    fn hedger(seconds: u64) -> Hedger {
        Hedger::new(Duration::from_secs(seconds), Counter::default())
    }

    /// Each attempt responds after its number of seconds. Returns the result and the seconds that it took.
    async fn run(hedger: &Hedger, attempts: &[(u64, Response)]) -> (Response, u64) {
        let start = Instant::now();
        let request = |attempt: usize| async move {
            let (seconds, response) = attempts[attempt];
            sleep(Duration::from_secs(seconds)).await;
            response
        };
        let response = hedger.run(request(0), request(1)).await;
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
    async fn a_request_fails_only_if_every_started_attempt_fails() {
        let hedger = hedger(2);
        let hedge_fails = [(9, Ok("a")), (1, Err("b"))];
        assert_eq!(run(&hedger, &hedge_fails).await, (Ok("a"), 9));
        assert_eq!(run(&hedger, &[(1, Err("a"))]).await, (Err("a"), 1));
        let first_fails = [(3, Err("a")), (2, Ok("b"))];
        assert_eq!(run(&hedger, &first_fails).await, (Ok("b"), 4));
        let both_fail = [(3, Err("a")), (2, Err("b"))];
        assert_eq!(run(&hedger, &both_fail).await, (Err("a"), 4));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_server_gets_a_tenth_more_requests_after_a_burst() {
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
