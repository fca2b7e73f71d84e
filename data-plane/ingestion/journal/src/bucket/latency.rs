//! Measures how fast the bucket responds to this process, so that waits can adapt to a slow bucket.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The latency of this process's latest journal writes and listings. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct BucketLatency(Arc<Mutex<Requests>>);

#[derive(Debug, Default)]
struct Requests {
    count: u64,
    /// The start times of the unfinished requests, by sequence number.
    pending: BTreeMap<u64, Instant>,
    /// The durations of the last two successful requests, newest first.
    durations: [Duration; 2],
    has_last_failed: bool,
}

/// Removes a request from the pending ones on drop, because its caller may cancel it.
struct PendingRequest<'a>(&'a BucketLatency, u64);

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        self.0.0.lock().pending.remove(&self.1);
    }
}

impl BucketLatency {
    /// Returns the duration of recent successful requests. A single slow request does not raise it.
    #[must_use]
    pub fn typical(&self) -> Duration {
        let [last, previous] = self.0.lock().durations;
        last.min(previous)
    }

    /// Returns whether the last request failed or took longer than `limit`, or an unfinished one
    /// already has.
    #[must_use]
    pub fn exceeds(&self, limit: Duration) -> bool {
        let requests = self.0.lock();
        let oldest = requests.pending.values().next();
        requests.has_last_failed
            || requests.durations[0] > limit
            || oldest.is_some_and(|began| began.elapsed() > limit)
    }

    /// Runs a request to the bucket, and records its duration and outcome.
    pub(super) async fn measure<T, E>(
        &self,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let began = Instant::now();
        let _pending = {
            let mut requests = self.0.lock();
            requests.count += 1;
            let number = requests.count;
            requests.pending.insert(number, began);
            PendingRequest(self, number)
        };
        let result = request.await;

        let mut requests = self.0.lock();
        requests.has_last_failed = result.is_err();
        if result.is_ok() {
            requests.durations = [began.elapsed(), requests.durations[0]];
        }
        drop(requests);
        result
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    async fn request(latency: &BucketLatency, seconds: u32) {
        let response = async {
            sleep(seconds * SECOND).await;
            Ok::<_, ()>(())
        };
        latency.measure(response).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn the_typical_latency_ignores_one_slow_request() {
        let latency = BucketLatency::default();
        for (seconds, typical) in [(1, 0), (1, 1), (5, 1), (4, 4), (1, 1)] {
            request(&latency, seconds).await;
            assert_eq!(latency.typical(), typical * SECOND);
            assert_eq!(latency.exceeds(2 * SECOND), seconds > 2);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_unfinished_request_counts_until_it_is_cancelled() {
        let latency = BucketLatency::default();
        let mut hanging = Box::pin(request(&latency, 3600));
        timeout(2 * SECOND, &mut hanging).await.unwrap_err();
        assert!(latency.exceeds(SECOND));

        drop(hanging);
        assert!(!latency.exceeds(SECOND));
    }
}
