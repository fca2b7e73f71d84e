//! The simulated query frontend. It checks that a complete result has every acknowledged span.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use takt_journal::Topic;
use takt_journal::bucket::JournalName;
use takt_model::TenantId;
use takt_peers::{JournalEpoch, JournalRegistry, JournalTracker, KafkaPartitionTracker};
use takt_store::CatalogueDelta;
use tokio::time::sleep;

use crate::broker::PARTITIONS;
use crate::link::ProcessState;
use crate::oracle::{SpanNumber, spans_of};
use crate::process::Process;
use crate::run::Simulation;

const JOURNAL_WAIT: Duration = Duration::from_millis(250);

/// The response of one lane to a query.
#[derive(Clone)]
struct LaneResponse {
    tenure: JournalEpoch,
    /// Whether the lane had read its journal to the end.
    is_read: bool,
    spans: Vec<SpanNumber>,
}

impl Simulation {
    /// Runs a query on a random process. Abandons it if the process dies, because its requests would never return.
    pub(crate) async fn query_random_process(self) {
        let living = self.world.live_processes();
        let Some(frontend) = self.pick(&living).filter(|it| it.serving().is_some()) else {
            return;
        };
        let mut life = frontend.link.life.subscribe();
        tokio::select! {
            biased;
            _ = life.wait_for(|life| *life == ProcessState::Dead) => {}
            () = self.run_query(frontend, living) => {}
        }
    }

    /// Runs a query like a frontend: it reads the lanes of all reachable processes, and then the blocks.
    async fn run_query(&self, frontend: Arc<Process>, living: Vec<Arc<Process>>) {
        let tenant = TenantId::for_single_tenant_mode();
        let mut wanted = self.bucket().oracle.state().acknowledged.clone();
        let (mut responses, mut news) = (Vec::new(), CatalogueDelta::default());
        for process in living {
            let is_reached = frontend.reaches(&process);
            let Some((lanes, _)) = process.serving().filter(|_| is_reached) else {
                continue;
            };
            for lane in lanes.all() {
                let is_read = lane.live.catch_up(JOURNAL_WAIT).await;
                let segments = lane.live.segments(&tenant);
                let spans = segments.iter().flat_map(|it| spans_of(it.columns()));
                responses.push(LaneResponse {
                    tenure: lane.epoch.clone().expect("lanes in a cluster have one"),
                    is_read,
                    spans: spans.collect(),
                });
            }
            let told = process.catalogue.recent_delta(&tenant);
            news.blocks.extend(told.blocks);
            news.changes = news.changes.max(told.changes);
            sleep(self.bucket().random_millis(0..100)).await;
        }
        news.changes = news
            .changes
            .max(self.catalogue.recent_delta(&tenant).changes);
        let responses = match &frontend.journals {
            JournalTracker::Bucket(registry) => {
                self.select_open_journals(&frontend, registry, responses)
                    .await
            }
            JournalTracker::Kafka(partitions) => self.select_per_partition(partitions, &responses),
        };
        let listed = frontend
            .catalogue
            .blocks_with_delta(&tenant, &news)
            .await
            .ok();
        let listed =
            listed.filter(|it| it.partial_reason.is_none() && it.blocks.unreadable.is_empty());
        let mut known = self.bucket().oracle.state();
        let Some((responses, listed)) = responses.zip(listed) else {
            known.counts.partial_answers += 1;
            return;
        };
        known.counts.whole_answers += 1;
        let blocks = listed.blocks.metas.iter();
        let stored = blocks.filter_map(|it| Some(&known.blocks.get(&it.block)?.0));
        let live = responses.iter().map(|it| &it.spans);
        for span in live.chain(stored).flatten() {
            wanted.remove(span);
        }
        let (node, when) = (&frontend.node, self.world.began.elapsed());
        known.check_invariant(8, wanted.is_empty(), || {
            format!("a query by {node} at {when:?} misses {wanted:?}, and is not marked as partial")
        });
    }

    /// Selects any one complete response for each partition. Returns `None` if a partition has none.
    fn select_per_partition(
        &self,
        partitions: &KafkaPartitionTracker,
        all: &[LaneResponse],
    ) -> Option<Vec<LaneResponse>> {
        let select = |number| {
            let complete = all
                .iter()
                .filter(|it| it.is_read && it.tenure.log.slot == number);
            let response = self.pick(&Vec::from_iter(complete))?;
            partitions.record_caught_up_reader(&response.tenure);
            Some(response.clone())
        };
        (0..PARTITIONS).map(select).collect()
    }

    /// Selects the responses for the journals that are still open, and reads from standbys the
    /// journals that have no complete response. Returns `None` if a journal stays incomplete.
    async fn select_open_journals(
        &self,
        frontend: &Arc<Process>,
        registry: &JournalRegistry,
        mut all: Vec<LaneResponse>,
    ) -> Option<Vec<LaneResponse>> {
        let progress = Vec::from_iter(all.iter().map(|it| (it.tenure.clone(), it.is_read)));
        let coverage = registry.check_query_coverage(Topic::SPANS, &progress).await;
        if coverage.is_unsure {
            return None;
        }
        all.retain(|it| !coverage.ended.contains(&it.tenure.log));

        let mut unread = BTreeSet::from_iter(coverage.missing);
        unread.extend(all.iter().map(|it| it.tenure.log.clone()));
        unread.retain(|log| !all.iter().any(|it| it.is_read && it.tenure.log == *log));
        for journal in unread {
            let response = self.read_from_standby(frontend, &journal).await?;
            registry.record_standby_snapshot(&response.tenure);
            all.retain(|it| it.tenure.log != journal);
            all.push(response);
        }
        Some(all)
    }

    /// Reads a journal from any reachable process as its standby.
    async fn read_from_standby(
        &self,
        frontend: &Arc<Process>,
        journal: &JournalName,
    ) -> Option<LaneResponse> {
        let mut candidates = self.world.live_processes();
        candidates.retain(|it| frontend.reaches(it));
        let cluster = self.pick(&candidates)?.cluster.lock().clone()?;
        let lane = cluster.standby_lane(journal, false, JOURNAL_WAIT).await?;
        let segments = lane.kept?.segments(&TenantId::for_single_tenant_mode());
        let spans = Vec::from_iter(segments.iter().flat_map(|it| spans_of(it.columns())));

        let is_unique = BTreeSet::from_iter(&spans).len() == spans.len();
        let mut known = self.bucket().oracle.state();
        known.counts.standby_reads += 1;
        known.check_invariant(13, is_unique, || {
            format!("the standby of {journal} returns {spans:?}")
        });
        Some(LaneResponse {
            tenure: lane.epoch?,
            is_read: true,
            spans,
        })
    }
}
