//! Decides whether a sampler withholds spans from queries for longer than sampling normally takes.

use std::time::Duration;

use takt_recent::{LaneReader, SamplerReader};

/// Maximum lag of a sampler before results are marked as partial. Sampling always adds some delay.
const MAX_SAMPLER_LAG: Duration = Duration::from_secs(15);

/// Returns the lag of a lane's sampler if it makes results partial, or zero if it does so by an unknown amount.
/// `is_sampled` says whether any of the query's tenants uses sampling, or has used it.
///
/// Call this before waiting for the lane's live store, so that spans which leave the sampler in between are not missed.
pub(super) async fn excessive_sampler_lag(lane: &LaneReader, is_sampled: bool) -> Option<Duration> {
    let sampler = lane.sampler.as_ref()?;
    let lag = sampler.lag();
    let is_lagging = lag > MAX_SAMPLER_LAG;
    if lane.kept.is_none() {
        // The lane only samples a Kafka partition, whose end may be unknown.
        return is_lagging.then_some(lag);
    }
    // A journal that was taken over gets no new spans, and its old ones have already waited for the takeover.
    let is_taken_over = lane.epoch.as_ref().is_some_and(|epoch| epoch.term > 0);
    let is_overdue = is_lagging || is_taken_over;
    if !is_sampled || !is_overdue {
        return None;
    }
    let lag = if is_lagging { lag } else { Duration::ZERO };
    (!has_copied_all_spans(sampler).await).then_some(lag)
}

async fn has_copied_all_spans(sampler: &SamplerReader) -> bool {
    let has_read_all = sampler.catch_up(Duration::ZERO).await;
    let read = sampler.progress().read.borrow().0;
    let copied = sampler.progress().copied.borrow().held;
    has_read_all && copied >= read
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;
    use takt_model::journal::{JournalName, Offset};
    use takt_model::{TenantId, TraceId};
    use takt_peers::JournalEpoch;
    use takt_recent::{JournalEndReader, LiveStoreReader, SamplerProgress};
    use takt_sampling::{SamplingWindow, Settings, SpanCopyOffsets, TrafficStatsByTenant};
    use takt_trace::Segment;
    use tokio::sync::watch;
    use tokio::time::{Instant, advance};

    use super::*;

    const END: u64 = 10;
    const STALL: Duration = Duration::from_secs(30);

    /// A journal of arrivals that ends at `END`, and a live store that is up to date.
    #[derive(Debug)]
    struct Stub;

    #[tonic::async_trait]
    impl JournalEndReader for Stub {
        async fn end(&self) -> Offset {
            Offset(END)
        }

        fn lag(&self) -> Duration {
            Duration::ZERO
        }
    }

    #[tonic::async_trait]
    impl LiveStoreReader for Stub {
        fn segments(&self, _tenant: &TenantId) -> Vec<Segment> {
            Vec::new()
        }

        async fn catch_up(&self, _max_wait: Duration) -> bool {
            true
        }

        fn lag(&self) -> Duration {
            Duration::ZERO
        }

        fn is_trace_oversized(&self, _tenant: &TenantId, _trace: TraceId) -> bool {
            false
        }
    }

    /// Returns a lane whose sampler has just reached the given offsets. The sampler counts as running while the sender exists.
    fn lane_at(term: u64, read: u64, copied: u64) -> (LaneReader, watch::Sender<Offset>) {
        let settings = Settings {
            wait: STALL,
            max_wait: STALL,
            max_bytes: 1 << 20,
            decision_ttl: STALL,
        };
        let window = SamplingWindow::new(settings, TrafficStatsByTenant::new());
        let (running, read) = watch::channel(Offset(read));
        let copied = SpanCopyOffsets {
            due: copied,
            held: copied,
        };
        let progress = SamplerProgress {
            read,
            copied: watch::channel(copied).1,
            idle_at: watch::channel(Instant::now()).1,
        };
        let sampler = SamplerReader::new(Arc::new(Stub), Arc::new(Mutex::new(window)), progress);
        let log = JournalName {
            node: "node".to_owned(),
            started_ms: 1,
            slot: 0,
        };
        let lane = LaneReader {
            kept: Some(Arc::new(Stub)),
            dropped: None,
            sampler: Some(sampler),
            epoch: Some(JournalEpoch { log, term }),
        };
        (lane, running)
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_sampler_is_behind_while_it_has_spans() {
        for (read, copied, has_spans) in [(5, 5, true), (END, 5, true), (END, END, false)] {
            let (lane, _running) = lane_at(0, read, copied);
            assert_eq!(excessive_sampler_lag(&lane, true).await, None);
            advance(STALL).await;
            let lag = excessive_sampler_lag(&lane, true).await;
            assert_eq!(lag.is_some(), has_spans, "read {read}, copied {copied}");
            assert_eq!(excessive_sampler_lag(&lane, false).await, None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_takeover_a_sampler_is_behind_until_it_has_copied_all_spans() {
        for (read, copied, has_spans) in [(5, 5, true), (END, 5, true), (END, END, false)] {
            let (lane, _running) = lane_at(1, read, copied);
            let lag = excessive_sampler_lag(&lane, true).await;
            assert_eq!(lag.is_some(), has_spans, "read {read}, copied {copied}");
            assert_eq!(excessive_sampler_lag(&lane, false).await, None);
        }
    }
}
