//! One run: it sends spans, queries them, merges blocks and injects faults. After the faults end, every span must be stored once.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::{self as otlp, ResourceSpans, ScopeSpans};
use prost::Message as _;
use takt_block::{BlockMeta, BlockSpec};
use takt_journal::bucket::JournalName;
use takt_journal::{JournalEngine as _, LogId, Offset, Topic};
use takt_kit::Clock as _;
use takt_model::{BlockId, TenantId};
use takt_store::{BlockDisposal, Catalogue};
use takt_trace::reorder;
use tokio::runtime::{Builder, RngSeed};
use tokio::time::{Instant, sleep, sleep_until};

use crate::Deployment;
use crate::broker::{PARTITIONS, WRITE_TIMEOUT};
use crate::link::{BucketLink, ProcessState, SimBucket};
use crate::oracle::{Counts, SpanNumber, Violation};
use crate::process::{CACHE_BYTES, LOST_AFTER, MAX_LANES, Process, QUEUE_BYTES, World};

const FAULTS_FOR: Duration = Duration::from_secs(40);
/// The time to recover after the leases have expired. Late requests may still arrive, and journals may wait for a free lane.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(75);
const MAX_PROCESSES: usize = 4;

/// Runs one seed, with the flaw of the given name. Returns the first violated invariant, if there is one.
pub(crate) fn run_seed(
    deployment: Deployment,
    seed: u64,
    flaw: Option<&str>,
    is_verbose: bool,
) -> Result<Counts, Violation> {
    takt_kit::simulation::start(seed);
    takt_journal::faults::inject(find_flaw(&takt_journal::faults::JournalFault::ALL, flaw));
    takt_placement::faults::inject(find_flaw(
        &takt_placement::faults::PlacementFault::ALL,
        flaw,
    ));
    let mut runtime = Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true);
    let runtime = runtime
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .build();
    runtime.expect("a runtime without threads").block_on(async {
        let world = World::new(deployment, seed);
        let own = BucketLink::new(&world.bucket, 0);
        let run = Simulation {
            catalogue: world.catalogue(&own, "blocks"),
            journal: world.journal(&own, takt_journal::Metrics::default()),
            world,
            running_queries: Arc::default(),
            is_verbose,
        };
        Box::pin(run.run()).await;
        // Breaks the reference cycle between the world and its processes.
        for process in run.world.processes.lock().drain(..) {
            *process.serving.lock() = None;
            *process.cluster.lock() = None;
        }
        let known = run.world.bucket.oracle.state();
        known.violation.clone().map_or(Ok(known.counts), Err)
    })
}

fn find_flaw<F: Copy>(flaws: &[(&str, F)], name: Option<&str>) -> Option<F> {
    let found = flaws.iter().find(|(it, _)| Some(*it) == name);
    found.map(|(_, flaw)| *flaw)
}

#[derive(Clone)]
pub(crate) struct Simulation {
    pub(crate) world: Arc<World>,
    /// The simulation's own catalogue, whose requests never fail.
    pub(crate) catalogue: Catalogue,
    journal: takt_journal::bucket::BucketJournals,
    /// The reference count, minus one, is the number of running queries.
    running_queries: Arc<()>,
    is_verbose: bool,
}

impl Simulation {
    pub(crate) fn bucket(&self) -> &SimBucket {
        &self.world.bucket
    }

    fn check_invariant(&self, id: u8, holds: bool, what: impl FnOnce() -> String) {
        self.bucket()
            .oracle
            .state()
            .check_invariant(id, holds, what);
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.bucket().tasks.spawn("run", async {
            task.await;
            Ok::<_, Infallible>(())
        });
    }

    pub(crate) fn pick<T: Clone>(&self, from: &[T]) -> Option<T> {
        from.get(self.bucket().random_below(from.len().max(1)))
            .cloned()
    }

    async fn run(&self) {
        self.bucket().faults.lock().0 = [0, 5, 20, 50][self.bucket().random_below(4)];
        (0..2).for_each(|node| self.world.start(format!("n{node}")));
        let mut next = 1;
        while self.world.began.elapsed() < FAULTS_FOR {
            sleep(self.bucket().random_millis(1..400)).await;
            match self.bucket().random_below(100) {
                0..70 => self.send(&mut next),
                70..86 => self.spawn(self.clone().query_random_process()),
                86..92 => self.merge_blocks().await,
                _ => self.inject_fault().await,
            }
            self.check_limits();
        }
        *self.bucket().faults.lock() = (0, Instant::now());
        for process in self.world.live_processes() {
            process.link.life.send_replace(ProcessState::Awake);
            *process.cut_off.lock() = Instant::now();
        }
        self.world.start("last".to_owned());
        match self.world.deployment {
            Deployment::Bucket => self.check_journals_end().await,
            Deployment::Kafka => self.check_partitions_settle().await,
        }
        self.check_blocks().await;
    }

    async fn check_journals_end(&self) {
        self.wait_until_ended(|log| {
            !self
                .world
                .live_processes()
                .iter()
                .any(|it| it.appends_to(log))
        })
        .await;
        self.clone().query_random_process().await;
        self.stop_all().await;
        // Two processes that stop together may each leave a journal that the other had begun to take over.
        self.world.start("heir".to_owned());
        self.wait_until_ended(|log| log.node != "heir").await;
    }

    async fn check_partitions_settle(&self) {
        // Appends that are in flight may still succeed.
        sleep(WRITE_TIMEOUT).await;
        self.eventually(11, async || self.world.unsettled_partitions())
            .await;
        self.clone().query_random_process().await;
        self.stop_all().await;
        let leases = self.world.lease_holders();
        self.check_invariant(11, leases.is_empty(), || {
            format!("{leases:?} are not released at shutdown")
        });
    }

    async fn stop_all(&self) {
        self.world
            .live_processes()
            .iter()
            .for_each(|it| it.tasks.stop());
        for _ in 0..60 {
            if self.world.live_processes().is_empty() {
                break;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn wait_until_ended(&self, is_gone: impl Fn(&JournalName) -> bool) {
        let still_open = async || {
            let mut open = self.journal.list_open_journals().await.unwrap_or_default();
            open.retain(&is_gone);
            (!open.is_empty()).then(|| format!("{open:?} have not ended"))
        };
        self.eventually(9, still_open).await;
    }

    /// Waits until `problem` returns `None`. The invariant `id` is violated if that takes too long.
    async fn eventually(&self, id: u8, problem: impl AsyncFn() -> Option<String>) {
        let deadline = Instant::now() + LOST_AFTER + RECOVERY_TIMEOUT;
        while let Some(problem) = problem().await {
            if Instant::now() >= deadline {
                return self.check_invariant(id, false, || problem);
            }
            sleep(Duration::from_millis(500)).await;
            self.check_limits();
        }
    }

    /// Sends two spans to a random process: one of a growing trace and one of a new trace.
    fn send(&self, next: &mut SpanNumber) {
        let process = self.pick(&self.world.live_processes());
        let Some((_, distributor)) = process.and_then(|it| it.serving()) else {
            return;
        };
        let spans = [*next, *next + 1];
        *next += 2;
        let (request, bucket) = (
            request(spans, self.world.now().0),
            Arc::clone(&self.world.bucket),
        );
        self.spawn(async move {
            if distributor
                .push(&TenantId::for_single_tenant_mode(), request)
                .await
                .is_ok()
            {
                bucket.oracle.state().acknowledge(&spans);
            }
        });
    }

    async fn inject_fault(&self) {
        let (living, bucket) = (self.world.live_processes(), self.bucket());
        let (kind, long) = (bucket.random_below(10), bucket.random_millis(200..25_000));
        let node = format!("n{}", bucket.random_below(MAX_PROCESSES));
        let victim = self.pick(&living);
        if self.is_verbose {
            let who = victim.as_ref().map(|it| (&it.node, it.link.process));
            println!(
                "{:?}: harm {kind} for {long:?} to {who:?}, or {node}",
                self.world.began.elapsed()
            );
        }
        match (kind, victim) {
            (0 | 1, Some(victim)) => _ = victim.link.life.send_replace(ProcessState::Dead),
            (2 | 3, Some(victim)) => {
                victim.link.life.send_replace(ProcessState::Asleep);
                self.spawn(async move {
                    sleep(long).await;
                    if victim.link.is_in_state(ProcessState::Asleep) {
                        victim.link.life.send_replace(ProcessState::Awake);
                    }
                });
            }
            (4, Some(victim)) => *victim.cut_off.lock() = Instant::now() + long,
            (5, Some(victim)) if long.as_secs() < 12 => victim.tasks.stop(),
            (5, _) => bucket.faults.lock().1 = Instant::now() + long / 3,
            (6, _) => self.fence_random_journal(long).await,
            _ if living.iter().all(|it| it.node != node) => self.world.start(node),
            _ => self.world.resize_ring(),
        }
    }

    /// Makes an unrelated process fence a random journal, regardless of its owner, and die. In a
    /// bucket cluster, the process is paused for `pause` during the takeover, and writes one entry.
    async fn fence_random_journal(&self, pause: Duration) {
        let open = Vec::from_iter(self.journal.list_open_journals().await.unwrap_or_default());
        let Some(log) = self.pick(&open) else {
            return;
        };
        let link = BucketLink::new(&self.world.bucket, usize::MAX);
        let journal = self.world.journal(&link, takt_journal::Metrics::default());
        let held = journal.take_over(log, "stranger", &self.bucket().tasks);
        if self.world.deployment == Deployment::Kafka {
            return self.spawn(async move { drop(held.open(Topic::SPANS).await) });
        }

        self.spawn(async move {
            if let Ok(spans) = held.open(Topic::SPANS).await {
                let _or_fenced = spans.log.write_checkpoints(Vec::new()).await;
            }
        });
        let delay = self.bucket().random_millis(20..160);
        let resume_at = (Instant::now() + pause).min(self.world.began + FAULTS_FOR);
        self.spawn(async move {
            sleep(delay).await;
            link.life.send_replace(ProcessState::Asleep);
            sleep_until(resume_at).await;
            link.life.send_replace(ProcessState::Awake);
        });
    }

    /// Merges two blocks. If no query is running, deletes them at once, as if their one-hour grace period had passed.
    async fn merge_blocks(&self) {
        let tenant = TenantId::for_single_tenant_mode();
        let (Ok(blocks), Ok(marks)) = (
            self.catalogue.refresh(&tenant).await,
            self.journal.low_watermarks(Topic::SPANS).await,
        ) else {
            return;
        };
        let is_due = |meta: &&Arc<BlockMeta>| {
            let range = meta
                .takt
                .journal
                .and_then(|it| Some((LogId(it.log?), Offset(it.to))));
            range.is_some_and(|(log, to)| marks.has_reached(log, to))
                && self.has_no_pending_write(meta.block)
        };
        let metas: Vec<_> = blocks.metas.iter().filter(is_due).take(2).collect();
        if metas.len() < 2 {
            return;
        }
        let mut parts = Vec::new();
        for meta in &metas {
            self.bucket().oracle.state().check_merge(meta);
            parts.extend(self.catalogue.store().read_all_spans(meta).await);
        }
        let replaces: Vec<BlockId> = metas.iter().map(|meta| meta.block).collect();
        let spec = BlockSpec {
            compaction_level: 1,
            replaces: replaces.clone(),
            ..BlockSpec::new(takt_kit::ids::new_block_id(&*self.world), tenant.clone())
        };
        let merged = takt_block::write(&reorder::join(&parts), &spec).expect("they were blocks");
        let staged = self.catalogue.stage_block(&merged).await;
        staged.expect("this way to the bucket never fails");
        let (adds, removes) = (vec![merged.meta], replaces.clone());
        let replaced = self
            .catalogue
            .commit(&tenant, adds, removes, BlockDisposal::Delete)
            .await;
        replaced.expect("nobody else merges");
        if self.is_verbose {
            println!("{:?}: merged {replaces:?}", self.world.began.elapsed());
        }
        // No real query lasts as long as the grace period.
        if Arc::strong_count(&self.running_queries) == 1 {
            let tidied = self.catalogue.clean_up(&tenant, Duration::ZERO).await;
            tidied.expect("this way to the bucket never fails");
        }
        self.bucket().oracle.state().counts.merges += 1;
    }

    /// Returns whether no process is still trying to store the block.
    fn has_no_pending_write(&self, block: BlockId) -> bool {
        let known = self.bucket().oracle.state();
        let writer = known.blocks.get(&block).map(|(_, by)| *by);
        let may_write = |it: &Arc<Process>| {
            Some(it.link.process) == writer
                && !it
                    .catalogue
                    .recent_delta(&TenantId::for_single_tenant_mode())
                    .blocks
                    .contains(&block)
        };
        !known.has_late_put(block) && !self.world.live_processes().iter().any(may_write)
    }

    fn check_limits(&self) {
        for process in self.world.live_processes() {
            let Some((lanes, _)) = process.serving() else {
                continue;
            };
            let (lanes, (waiting, cached)) =
                (lanes.all().len(), process.metrics.queued_and_cached_bytes());
            // One journal accepts appends, or briefly two. Journals of other processes are read but not cached.
            let within =
                |bytes: i64, bound: usize| usize::try_from(bytes).is_ok_and(|it| it <= 2 * bound);
            let max_lanes = match self.world.deployment {
                Deployment::Bucket => 1 + MAX_LANES,
                // A process reads a partition until its own builder has replayed it.
                Deployment::Kafka => 2 * PARTITIONS as usize,
            };
            let holds =
                lanes <= max_lanes && within(waiting, QUEUE_BYTES) && within(cached, CACHE_BYTES);
            self.check_invariant(10, holds, || {
                format!("{lanes} lanes, {waiting} bytes wait, {cached} are kept")
            });
        }
    }

    async fn check_blocks(&self) {
        let blocks = self
            .catalogue
            .refresh(&TenantId::for_single_tenant_mode())
            .await;
        let blocks = blocks.expect("this way to the bucket never fails");
        let mut known = self.bucket().oracle.state();
        let mut times = BTreeMap::<SpanNumber, usize>::new();
        let stored = blocks
            .metas
            .iter()
            .filter_map(|it| known.blocks.get(&it.block));
        stored
            .flat_map(|(spans, _)| spans)
            .for_each(|span| *times.entry(*span).or_default() += 1);
        let lost: Vec<_> = known
            .acknowledged
            .iter()
            .filter(|it| !times.contains_key(it))
            .copied()
            .collect();
        times.retain(|_, times| *times > 1);
        known.check_invariant(6, lost.is_empty() && times.is_empty(), || {
            format!("lost {lost:?}, stored more than once {times:?}")
        });
    }
}

fn request([growing, new]: [SpanNumber; 2], now: u64) -> Bytes {
    let span = |id: SpanNumber, trace: u64| otlp::Span {
        trace_id: u128::from(trace).to_be_bytes().to_vec(),
        span_id: id.to_be_bytes().to_vec(),
        start_time_unix_nano: now,
        end_time_unix_nano: now,
        ..otlp::Span::default()
    };
    let scope_spans = vec![ScopeSpans {
        spans: vec![span(growing, u64::MAX - growing / 40), span(new, new)],
        ..ScopeSpans::default()
    }];
    let resource_spans = vec![ResourceSpans {
        scope_spans,
        ..ResourceSpans::default()
    }];
    ExportTraceServiceRequest { resource_spans }
        .encode_to_vec()
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_does_the_same_again_and_something() {
        for deployment in [Deployment::Bucket, Deployment::Kafka] {
            let counts = run_seed(deployment, 1, None, false).unwrap();
            assert_eq!(run_seed(deployment, 1, None, false), Ok(counts));
            let activity = [counts.acknowledged, counts.takeovers, counts.whole_answers];
            assert!(!activity.contains(&0), "{deployment:?}: {counts:?}");
            assert_eq!(counts.standby_reads > 0, deployment == Deployment::Bucket);
        }
    }

    /// Searches for a seed that detects a flaw, and returns the violation.
    ///
    /// `first` is the seed that detected the flaw last time. A change of timing makes the search longer. To shorten it again, run
    /// the tests with `--nocapture` and copy the printed seeds.
    fn detect(deployment: Deployment, flaw: &str, first: u64) -> Violation {
        let run = |number| {
            Some((
                number,
                run_seed(deployment, number, Some(flaw), false).err()?,
            ))
        };
        let detected = (first..first + 1000).find_map(run);
        let (number, violation) =
            detected.unwrap_or_else(|| panic!("none of 1,000 seeds detects `{flaw}`"));
        println!("seed {number} detects `{flaw}`: {violation}");
        if let Err(violation) = run_seed(deployment, number, None, false) {
            panic!("seed {number} also fails without `{flaw}`: {violation}");
        }
        violation
    }

    #[test]
    fn each_rule_that_is_left_out_is_missed() {
        let first_seeds = [0, 2, 3, 0, 259, 22, 0, 1, 4];
        for ((flaw, _), first) in takt_journal::faults::JournalFault::ALL
            .into_iter()
            .zip(first_seeds)
        {
            detect(Deployment::Bucket, flaw, first);
        }
    }

    #[test]
    fn each_flaw_in_the_kafka_life_cycle_violates_its_invariant() {
        use takt_placement::faults::PlacementFault;
        for (name, flaw) in PlacementFault::ALL {
            let (first, invariant) = match flaw {
                PlacementFault::IgnoreFence => (8, 11),
                PlacementFault::KeepLeases => (0, 11),
                PlacementFault::TrustStaleView => (3, 12),
                PlacementFault::DiscardEarly => (0, 8),
                PlacementFault::IgnoreStrays => (6, 11),
            };
            assert_eq!(
                detect(Deployment::Kafka, name, first).id,
                invariant,
                "{name}"
            );
        }
    }
}
