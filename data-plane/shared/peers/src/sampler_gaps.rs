//! Remembers since when a sampler's spans have been unavailable. Queries wait for a failover, but
//! not throughout an outage.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use takt_model::journal::{JournalName, Topic};
use tokio::time::Instant;

/// The time in which a standby notices a failure and replays the sampler's journal.
const FAILOVER_TIME: Duration = Duration::from_secs(6);
/// A gap that no query has seen for this long may have ended meanwhile.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// The current gaps, by journal and topic.
#[derive(Debug, Default)]
pub struct SamplerGaps(Mutex<BTreeMap<(JournalName, Topic), Gap>>);

#[derive(Debug, Clone, Copy)]
struct Gap {
    first_seen: Instant,
    last_seen: Instant,
}

impl SamplerGaps {
    /// Records whether a query has got a journal's spans. Returns whether they are missing, and a
    /// failover may still provide them.
    pub fn record(&self, journal: &JournalName, topic: Topic, is_served: bool) -> bool {
        let key = (journal.clone(), topic);
        let mut gaps = self.0.lock();
        gaps.retain(|_, gap| gap.last_seen.elapsed() < FORGET_AFTER);
        if is_served {
            gaps.remove(&key);
            return false;
        }

        let now = Instant::now();
        let gap = gaps.entry(key).or_insert(Gap {
            first_seen: now,
            last_seen: now,
        });
        gap.last_seen = now;
        gap.first_seen.elapsed() < FAILOVER_TIME
    }
}

#[cfg(test)]
mod tests {
    use takt_model::journal::PartitionRole;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn queries_wait_only_at_the_start_of_each_gap() {
        let gaps = SamplerGaps::default();
        let journal = JournalName::for_partition(PartitionRole::Sample, "spans", 0);
        let should_wait = |is_served| gaps.record(&journal, Topic::SPANS, is_served);

        assert!(should_wait(false));
        advance(FAILOVER_TIME).await;
        assert!(!should_wait(false));

        assert!(!should_wait(true));
        assert!(should_wait(false));

        advance(FORGET_AFTER).await;
        assert!(should_wait(false));
    }
}
