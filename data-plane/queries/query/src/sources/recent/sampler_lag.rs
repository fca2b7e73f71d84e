//! Decides whether a sampler withholds spans from queries for longer than sampling normally takes.

use std::time::Duration;

use takt_recent::{LaneReader, MAX_SAMPLER_LAG};

/// How long results stay partial after the sampler of a Kafka partition has caught up. A query asks
/// the live stores at the same time as the sampler, so their responses can predate its last copies.
const LIVE_STORE_HEAD_START: Duration = Duration::from_secs(2);
/// How long a query waits for a new sampler of a Kafka partition to fetch its first records. After
/// a planned handover, these show that it is on time.
const FIRST_FETCH_WAIT: Duration = Duration::from_secs(2);

/// Returns the lag of a lane's sampler if it makes results partial, or zero if it does so by an unknown amount.
/// `is_sampled` says whether any of the query's tenants uses sampling, or has used it. `max_wait`
/// is the time that the query allows for a journal.
///
/// Call this before waiting for the lane's live store, so that spans which leave the sampler in between are not missed.
pub(super) async fn excessive_sampler_lag(
    lane: &LaneReader,
    is_sampled: bool,
    max_wait: Duration,
) -> Option<Duration> {
    let sampler = lane.sampler.as_ref().filter(|_| is_sampled)?;
    let max_wait = match lane.kept {
        Some(_) => max_wait,
        None => max_wait.max(FIRST_FETCH_WAIT),
    };
    if !sampler.wait_until_lag_is_known(max_wait).await {
        return Some(Duration::ZERO);
    }
    let lag = sampler.lag();
    let is_lagging = lag > MAX_SAMPLER_LAG;
    let lag = if is_lagging { lag } else { Duration::ZERO };
    if lane.kept.is_none() {
        // The lane only samples a Kafka partition, whose end may be unknown.
        return (is_lagging || sampler.has_lagged_within(LIVE_STORE_HEAD_START)).then_some(lag);
    }
    // A journal that was taken over gets no new spans, and its old ones have already waited for the takeover.
    let is_taken_over = lane.epoch.as_ref().is_some_and(|epoch| epoch.term > 0);
    let is_overdue = is_lagging || is_taken_over;
    (is_overdue && !sampler.has_copied_all_spans().await).then_some(lag)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;
    use takt_model::journal::{JournalName, Offset};
    use takt_model::{TenantId, TraceId};
    use takt_peers::JournalEpoch;
    use takt_recent::{
        JournalEndReader, LiveStoreReader, SamplerLag, SamplerProgress, SamplerReader,
        UncopiedRecords,
    };
    use takt_sampling::{SamplingWindow, Settings, SpanCopyOffsets, TrafficStatsByTenant};
    use takt_trace::Segment;
    use tokio::sync::watch;
    use tokio::time::{Instant, advance};

    use super::*;

    const END: u64 = 10;
    const MAX_WAIT: Duration = Duration::from_secs(1);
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

    /// Returns a lane whose sampler has just reached the given offsets. The sender updates its lag.
    fn lane_at(term: u64, read: u64, copied: u64) -> (LaneReader, watch::Sender<SamplerLag>) {
        let settings = Settings {
            wait: STALL,
            max_wait: STALL,
            max_bytes: 1 << 20,
            decision_ttl: STALL,
        };
        let window = SamplingWindow::new(settings, TrafficStatsByTenant::new());
        let (running, lag) = watch::channel(SamplerLag::new(Some(Duration::ZERO)));
        let copied = SpanCopyOffsets {
            due: copied,
            held: copied,
        };
        let uncopied = UncopiedRecords {
            due_age: None,
            held_age: None,
            held_offset: copied.held,
            measured_at: Instant::now(),
        };
        let progress = SamplerProgress {
            read: watch::channel(Offset(read)).1,
            copied: watch::channel(copied).1,
            lag,
            uncopied: watch::channel(uncopied).1,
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
            assert_eq!(excessive_sampler_lag(&lane, true, MAX_WAIT).await, None);
            advance(STALL).await;
            let lag = excessive_sampler_lag(&lane, true, MAX_WAIT).await;
            assert_eq!(lag.is_some(), has_spans, "read {read}, copied {copied}");
            assert_eq!(excessive_sampler_lag(&lane, false, MAX_WAIT).await, None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_takeover_a_sampler_is_behind_until_it_has_copied_all_spans() {
        for (read, copied, has_spans) in [(5, 5, true), (END, 5, true), (END, END, false)] {
            let (lane, _running) = lane_at(1, read, copied);
            let lag = excessive_sampler_lag(&lane, true, MAX_WAIT).await;
            assert_eq!(lag.is_some(), has_spans, "read {read}, copied {copied}");
            assert_eq!(excessive_sampler_lag(&lane, false, MAX_WAIT).await, None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_kafka_sampler_is_behind_until_the_live_stores_have_its_backlog() {
        let (mut lane, running) = lane_at(1, END, 5);
        lane.kept = None;
        let lag = async || excessive_sampler_lag(&lane, true, MAX_WAIT).await;

        running.send_replace(SamplerLag::new(None));
        assert_eq!(lag().await, Some(Duration::ZERO));
        running.send_modify(|lag| lag.update(Some(STALL)));
        assert_eq!(lag().await, Some(STALL));
        running.send_modify(|lag| lag.update(Some(Duration::ZERO)));
        assert_eq!(lag().await, Some(Duration::ZERO));
        advance(LIVE_STORE_HEAD_START).await;
        assert_eq!(lag().await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_quick_handover_of_a_kafka_sampler_leaves_results_complete() {
        let (mut lane, running) = lane_at(1, 5, 5);
        lane.kept = None;
        running.send_replace(SamplerLag::new(None));
        let first_read = async {
            tokio::time::sleep(MAX_WAIT / 2).await;
            running.send_modify(|lag| lag.update(Some(Duration::from_secs(3))));
        };
        let (lag, ()) = tokio::join!(excessive_sampler_lag(&lane, true, MAX_WAIT), first_read);
        assert_eq!(lag, None);
    }
}
