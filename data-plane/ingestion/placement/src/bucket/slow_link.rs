//! Detects that the bucket is much slower for this process than for its peers (ADR 56).
//!
//! Such a process would delay every request that has a trace for it, so it gives up its traces and
//! duties. It compares its own probe of the bucket with probes that its peers make at the same
//! time. If the whole bucket is slow, all probes are slow, and no process gives up anything.
//! No process probes while its own requests are fast.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::BucketCluster;

/// The latency below which a link never counts as slow.
const MIN_SLOW_LATENCY: Duration = Duration::from_secs(1);
/// A link is slow if its latency is this many times the median of the peers.
const SLOW_FACTOR: u32 = 4;
/// Number of consecutive slow probes after which a link counts as slow.
const SLOW_PROBES: u32 = 2;
/// Time without a slow probe after which a link has recovered.
const RECOVERY_TIME: Duration = Duration::from_secs(15);
/// If this process's probe ends within this time, the peers need not probe.
const FAST_PROBE: Duration = Duration::from_millis(250);
/// Timeout of a probe that a peer has requested. It is below the timeout of that request.
const PEER_PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The pause between comparisons, except while a slow probe awaits confirmation.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// The results of the recent comparisons with the peers.
#[derive(Debug, Default)]
struct LinkHistory {
    consecutive_slow: u32,
    /// The time of the last slow probe, while the link counts as slow.
    slow_at: Option<Instant>,
}

impl LinkHistory {
    fn is_slow(&self) -> bool {
        self.slow_at.is_some()
    }

    fn record(&mut self, is_probe_slow: bool, now: Instant) {
        if !is_probe_slow {
            self.consecutive_slow = 0;
            self.slow_at = self.slow_at.filter(|at| now - *at < RECOVERY_TIME);
            return;
        }
        self.consecutive_slow = self.consecutive_slow.saturating_add(1);
        if self.is_slow() || self.consecutive_slow >= SLOW_PROBES {
            self.slow_at = Some(now);
        }
    }

    /// Returns the latency above which a probe is slow, given those of the peers. Returns `None` if
    /// no peer has responded, or the bucket is unavailable for half of them.
    fn latency_limit(&self, mut peers: Vec<Duration>) -> Option<Duration> {
        peers.sort_unstable();
        let median = peers.get(peers.len() / 2)?;
        let limit = median.checked_mul(SLOW_FACTOR)?.max(MIN_SLOW_LATENCY);
        // A link near the limit must not alternate between both states.
        Some(if self.is_slow() { limit / 2 } else { limit })
    }
}

impl BucketCluster {
    /// Measures the latency of the bucket for a peer. Returns `None` after a failure or timeout.
    pub async fn probe_bucket(&self) -> Option<Duration> {
        let probe = self.deps.bucket.probe(self.node());
        timeout(PEER_PROBE_TIMEOUT, probe).await.ok()?
    }

    /// Keeps [`takt_peers::Peers::has_slow_link`] up to date.
    pub(super) async fn monitor_link(&self) -> Infallible {
        let peers = self.peers();
        let mut history = LinkHistory::default();
        loop {
            let is_suspect = self.deps.bucket.latency().exceeds(MIN_SLOW_LATENCY)
                && !peers.responsive_peers().is_empty();
            if !is_suspect && !history.is_slow() && history.consecutive_slow == 0 {
                sleep(CHECK_INTERVAL).await;
                continue;
            }

            let is_probe_slow = self.is_probe_slow(&history).await;
            history.record(is_probe_slow, Instant::now());
            if history.is_slow() != peers.has_slow_link() {
                match history.is_slow() {
                    true => tracing::warn!(
                        "the bucket is much slower for this process than for others; this process gives up its traces and duties"
                    ),
                    false => tracing::info!(
                        "the link to the bucket has recovered; this process accepts traces and duties again"
                    ),
                }
                peers.set_slow_link(history.is_slow());
                peers.check_all_peers().await;
            }
            if history.is_slow() || !is_probe_slow {
                sleep(PROBE_INTERVAL).await;
            }
        }
    }

    /// Probes the bucket, and returns whether the probe fails or is slow while those of the peers
    /// are fast.
    async fn is_probe_slow(&self, history: &LinkHistory) -> bool {
        let began = Instant::now();
        let success = async {
            if self.deps.bucket.probe(self.node()).await.is_none() {
                pending::<()>().await;
            }
        };
        let limit_passed = async {
            sleep(FAST_PROBE).await;
            let limit = history.latency_limit(self.peers().probe_bucket().await)?;
            sleep_until(began.checked_add(limit)?).await;
            Some(())
        };
        tokio::select! {
            biased;
            () = success => false,
            passed = limit_passed => passed.is_some(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAILED: u64 = u64::MAX;

    fn limit_millis(history: &LinkHistory, peers: &[u64]) -> Option<u128> {
        let latency = |millis: &u64| match *millis {
            FAILED => Duration::MAX,
            millis => Duration::from_millis(millis),
        };
        let limit = history.latency_limit(peers.iter().map(latency).collect());
        limit.map(|it| it.as_millis())
    }

    #[test]
    fn a_link_is_slow_only_compared_with_a_fast_majority() {
        let history = LinkHistory::default();
        assert_eq!(limit_millis(&history, &[30, 40]), Some(1000));
        assert_eq!(limit_millis(&history, &[30, FAILED, 40]), Some(1000));
        assert_eq!(limit_millis(&history, &[1000, 1100]), Some(4400));
        assert_eq!(limit_millis(&history, &[30, FAILED]), None);
        assert_eq!(limit_millis(&history, &[]), None);
    }

    #[test]
    fn single_probes_do_not_change_the_state_of_a_link() {
        let mut history = LinkHistory::default();
        let start = Instant::now();
        for (second, is_probe_slow, is_slow) in [
            (0, true, false),
            (1, false, false),
            (2, true, false),
            (3, true, true),
            (10, false, true),
            (12, true, true),
            (26, false, true),
            (27, false, false),
        ] {
            history.record(is_probe_slow, start + Duration::from_secs(second));
            assert_eq!(history.is_slow(), is_slow, "second {second}");
            let limit = if is_slow { 500 } else { 1000 };
            assert_eq!(limit_millis(&history, &[30]), Some(limit));
        }
    }
}
