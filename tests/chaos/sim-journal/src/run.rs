//! One run: it sends spans, queries them, merges blocks and injects faults. After the faults end, every span must be stored once.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::{self as otlp, ResourceSpans, ScopeSpans};
use prost::Message as _;
use takt_block::{Meta, Spec};
use takt_journal::bucket::Name;
use takt_journal::{LogId, Logs as _, Offset, Topic};
use takt_kit::Clock as _;
use takt_model::{BlockId, TenantId};
use takt_peers::{Census, Journals, Partitions, Tenure};
use takt_store::{Catalogue, News};
use takt_trace::reorder;
use tokio::runtime::{Builder, RngSeed};
use tokio::time::{Instant, sleep};

use crate::Deployment;
use crate::broker::{PARTITIONS, WRITE_TIMEOUT};
use crate::link::{Bucket, Life, Link};
use crate::oracle::{Counts, Span, Violation, spans_of};
use crate::process::{CACHE_BYTES, LOST_AFTER, MAX_LANES, Process, QUEUE_BYTES, World};

const FAULTS_FOR: Duration = Duration::from_secs(40);
/// The time to recover after the leases have expired. Late requests may still arrive, and journals may wait for a free lane.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(75);
const MOST_PROCESSES: usize = 4;

/// Runs one seed, with the flaw of the given name. Returns the first violated invariant, if there is one.
pub(crate) fn seed(
    deployment: Deployment,
    seed: u64,
    flaw: Option<&str>,
    is_verbose: bool,
) -> Result<Counts, Violation> {
    takt_kit::simulation::begin(seed);
    takt_journal::flaws::set(named(&takt_journal::flaws::Flaw::ALL, flaw));
    takt_placement::flaws::set(named(&takt_placement::flaws::Flaw::ALL, flaw));
    let mut runtime = Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true);
    let runtime = runtime
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .build();
    runtime.expect("a runtime without threads").block_on(async {
        let world = World::new(deployment, seed);
        let own = Link::new(&world.bucket, 0);
        let run = Run {
            catalogue: world.catalogue(&own, "blocks"),
            journal: world.journal(&own, takt_journal::Metrics::default()),
            world,
            questions: Arc::default(),
            is_verbose,
        };
        Box::pin(run.run()).await;
        // Each holds the other.
        run.world
            .processes
            .lock()
            .drain(..)
            .for_each(|it| *it.serving.lock() = None);
        let known = run.world.bucket.oracle.known();
        known.violation.clone().map_or(Ok(known.counts), Err)
    })
}

fn named<F: Copy>(flaws: &[(&str, F)], name: Option<&str>) -> Option<F> {
    let found = flaws.iter().find(|(it, _)| Some(*it) == name);
    found.map(|(_, flaw)| *flaw)
}

/// The response of one lane to a query.
#[derive(Clone)]
struct Response {
    tenure: Tenure,
    /// Whether the lane had read its journal to the end.
    is_read: bool,
    spans: Vec<Span>,
}

#[derive(Clone)]
struct Run {
    world: Arc<World>,
    /// Of somebody whose requests never fail.
    catalogue: Catalogue,
    journal: takt_journal::bucket::Bucket,
    /// Each clone but the first is asking one.
    questions: Arc<()>,
    is_verbose: bool,
}

impl Run {
    fn bucket(&self) -> &Bucket {
        &self.world.bucket
    }

    fn holds(&self, id: u8, holds: bool, what: impl FnOnce() -> String) {
        self.bucket().oracle.known().holds(id, holds, what);
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.bucket().tasks.spawn("run", async {
            task.await;
            Ok::<_, Infallible>(())
        });
    }

    fn pick<T: Clone>(&self, from: &[T]) -> Option<T> {
        from.get(self.bucket().below(from.len().max(1))).cloned()
    }

    async fn run(&self) {
        self.bucket().faults.lock().0 = [0, 5, 20, 50][self.bucket().below(4)];
        (0..2).for_each(|node| self.world.start(format!("n{node}")));
        let mut next = 1;
        while self.world.began.elapsed() < FAULTS_FOR {
            sleep(self.bucket().millis(1..400)).await;
            match self.bucket().below(100) {
                0..70 => self.send(&mut next),
                70..86 => self.spawn(self.clone().ask()),
                86..92 => self.merge().await,
                _ => self.harm().await,
            }
            self.check_bounds();
        }
        *self.bucket().faults.lock() = (0, Instant::now());
        for process in self.world.living() {
            process.link.life.send_replace(Life::Awake);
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
        self.until_ended(|log| !self.world.living().iter().any(|it| it.appends_to(log)))
            .await;
        self.clone().ask().await;
        self.stop_all().await;
        // Two processes that stop together may each leave a journal that the other had begun to take over.
        self.world.start("heir".to_owned());
        self.until_ended(|log| log.node != "heir").await;
    }

    async fn check_partitions_settle(&self) {
        // Appends that are in flight may still succeed.
        sleep(WRITE_TIMEOUT).await;
        self.eventually(11, async || self.world.unsettled_partitions())
            .await;
        self.clone().ask().await;
        self.stop_all().await;
        let leases = self.world.lease_holders();
        self.holds(11, leases.is_empty(), || {
            format!("{leases:?} are not released at shutdown")
        });
    }

    async fn stop_all(&self) {
        self.world.living().iter().for_each(|it| it.tasks.stop());
        for _ in 0..60 {
            if self.world.living().is_empty() {
                break;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn until_ended(&self, is_gone: impl Fn(&Name) -> bool) {
        let still_open = async || {
            let mut open = self.journal.open().await.unwrap_or_default();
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
                return self.holds(id, false, || problem);
            }
            sleep(Duration::from_millis(500)).await;
            self.check_bounds();
        }
    }

    /// A few spans of a trace that grows for a while, and of one that is new.
    fn send(&self, next: &mut Span) {
        let process = self.pick(&self.world.living());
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
            if distributor.push(&TenantId::single(), request).await.is_ok() {
                bucket.oracle.known().acknowledge(&spans);
            }
        });
    }

    async fn harm(&self) {
        let (living, bucket) = (self.world.living(), self.bucket());
        let (kind, long) = (bucket.below(10), bucket.millis(200..25_000));
        let node = format!("n{}", bucket.below(MOST_PROCESSES));
        let victim = self.pick(&living);
        if self.is_verbose {
            let who = victim.as_ref().map(|it| (&it.node, it.link.process));
            println!(
                "{:?}: harm {kind} for {long:?} to {who:?}, or {node}",
                self.world.began.elapsed()
            );
        }
        match (kind, victim) {
            (0 | 1, Some(victim)) => _ = victim.link.life.send_replace(Life::Dead),
            (2 | 3, Some(victim)) => {
                victim.link.life.send_replace(Life::Asleep);
                self.spawn(async move {
                    sleep(long).await;
                    if victim.link.is(Life::Asleep) {
                        victim.link.life.send_replace(Life::Awake);
                    }
                });
            }
            (4, Some(victim)) => *victim.cut_off.lock() = Instant::now() + long,
            (5, Some(victim)) if long.as_secs() < 12 => victim.tasks.stop(),
            (5, _) => bucket.faults.lock().1 = Instant::now() + long / 3,
            // Somebody believes that a log is theirs to take, whoever has it; fences it, and dies.
            (6, _) => {
                let open = Vec::from_iter(self.journal.open().await.unwrap_or_default());
                if let Some(log) = self.pick(&open) {
                    let link = Link::new(&self.world.bucket, usize::MAX);
                    let journal = self.world.journal(&link, takt_journal::Metrics::default());
                    let held = journal.take_over(log, "stranger", &bucket.tasks);
                    self.spawn(async move { drop(held.take(Topic::SPANS).await) });
                }
            }
            _ if living.iter().all(|it| it.node != node) => self.world.start(node),
            _ => self.world.resize_ring(),
        }
    }

    /// A question ends with the process that was asked: the requests of a dead one never do.
    async fn ask(self) {
        let living = self.world.living();
        let Some(frontend) = self.pick(&living).filter(|it| it.serving().is_some()) else {
            return;
        };
        let mut life = frontend.link.life.subscribe();
        tokio::select! {
            biased;
            _ = life.wait_for(|life| *life == Life::Dead) => {}
            () = self.answer(frontend, living) => {}
        }
    }

    /// Runs a query like a frontend: it reads the lanes of all reachable processes, and then the blocks.
    async fn answer(&self, frontend: Arc<Process>, living: Vec<Arc<Process>>) {
        let tenant = TenantId::single();
        let mut wanted = self.bucket().oracle.known().acknowledged.clone();
        let (mut responses, mut news) = (Vec::new(), News::default());
        for process in living {
            let is_reached = Arc::ptr_eq(&process, &frontend)
                || process.is_connected() && frontend.is_connected();
            let Some((lanes, _)) = process.serving().filter(|_| is_reached) else {
                continue;
            };
            for lane in lanes.all() {
                let is_read = lane.live.catch_up(Duration::from_millis(250)).await;
                let segments = lane.live.segments(&tenant);
                let spans = segments.iter().flat_map(|it| spans_of(it.columns()));
                responses.push(Response {
                    tenure: lane.tenure.clone().expect("lanes in a cluster have one"),
                    is_read,
                    spans: spans.collect(),
                });
            }
            let told = process.catalogue.news(&tenant);
            news.blocks.extend(told.blocks);
            news.changes = news.changes.max(told.changes);
            sleep(self.bucket().millis(0..100)).await;
        }
        news.changes = news.changes.max(self.catalogue.news(&tenant).changes);
        let responses = match &frontend.journals {
            Journals::Bucket(census) => of_open_journals(census, responses).await,
            Journals::Kafka(partitions) => self.one_per_partition(partitions, &responses),
        };
        let listed = frontend.catalogue.blocks_with(&tenant, &news).await.ok();
        let listed = listed.filter(|it| it.lacks.is_none() && it.blocks.unreadable.is_empty());
        let mut known = self.bucket().oracle.known();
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
        known.holds(8, wanted.is_empty(), || {
            format!("a query by {node} at {when:?} misses {wanted:?}, and is not marked as partial")
        });
    }

    /// Selects any one complete response for each partition. Returns `None` if a partition has none.
    fn one_per_partition(
        &self,
        partitions: &Partitions,
        all: &[Response],
    ) -> Option<Vec<Response>> {
        let select = |number| {
            let complete = all
                .iter()
                .filter(|it| it.is_read && it.tenure.log.slot == number);
            let response = self.pick(&Vec::from_iter(complete))?;
            partitions.heard(&response.tenure);
            Some(response.clone())
        };
        (0..PARTITIONS).map(select).collect()
    }

    /// Two blocks become one, and are deleted at once: as if the hour that they stay had passed.
    async fn merge(&self) {
        let tenant = TenantId::single();
        let (Ok(blocks), Ok(marks)) = (
            self.catalogue.refresh(&tenant).await,
            self.journal.marks().await,
        ) else {
            return;
        };
        let is_due = |meta: &&Arc<Meta>| {
            let range = meta
                .takt
                .journal
                .and_then(|it| Some((LogId(it.log?), Offset(it.to))));
            range.is_some_and(|(log, to)| marks.have_passed(log, to)) && self.is_at_rest(meta.block)
        };
        let metas: Vec<_> = blocks.metas.iter().filter(is_due).take(2).collect();
        if metas.len() < 2 {
            return;
        }
        let mut parts = Vec::new();
        for meta in &metas {
            self.bucket().oracle.known().merges(meta);
            parts.extend(self.catalogue.store().spans(meta).await);
        }
        let replaces: Vec<BlockId> = metas.iter().map(|meta| meta.block).collect();
        let spec = Spec {
            compaction_level: 1,
            replaces: replaces.clone(),
            ..Spec::new(takt_kit::ids::block(&*self.world), tenant.clone())
        };
        let merged = takt_block::write(&reorder::join(&parts), &spec).expect("they were blocks");
        let replaced = self
            .catalogue
            .replace(&tenant, Some(&merged), replaces.clone())
            .await;
        replaced.expect("nobody else merges");
        if self.is_verbose {
            println!("{:?}: merged {replaces:?}", self.world.began.elapsed());
        }
        // No question lasts for that hour.
        if Arc::strong_count(&self.questions) == 1 {
            let tidied = self.catalogue.tidy(&tenant, Duration::ZERO).await;
            tidied.expect("this way to the bucket never fails");
        }
        self.bucket().oracle.known().counts.merges += 1;
    }

    /// Whether nobody is still trying to store a block.
    fn is_at_rest(&self, block: BlockId) -> bool {
        let known = self.bucket().oracle.known();
        let writer = known.blocks.get(&block).map(|(_, by)| *by);
        let may_write = |it: &Arc<Process>| {
            Some(it.link.process) == writer
                && !it
                    .catalogue
                    .news(&TenantId::single())
                    .blocks
                    .contains(&block)
        };
        !known.may_come_again(block) && !self.world.living().iter().any(may_write)
    }

    fn check_bounds(&self) {
        for process in self.world.living() {
            let Some((lanes, _)) = process.serving() else {
                continue;
            };
            let (lanes, (waiting, cached)) = (lanes.all().len(), process.metrics.in_memory());
            // One log takes requests, and two for a moment; those of others are read, and not kept.
            let within =
                |bytes: i64, bound: usize| usize::try_from(bytes).is_ok_and(|it| it <= 2 * bound);
            let max_lanes = match self.world.deployment {
                Deployment::Bucket => 1 + MAX_LANES,
                // A process reads a partition until its own builder has replayed it.
                Deployment::Kafka => 2 * PARTITIONS as usize,
            };
            let holds =
                lanes <= max_lanes && within(waiting, QUEUE_BYTES) && within(cached, CACHE_BYTES);
            self.holds(10, holds, || {
                format!("{lanes} lanes, {waiting} bytes wait, {cached} are kept")
            });
        }
    }

    async fn check_blocks(&self) {
        let blocks = self.catalogue.refresh(&TenantId::single()).await;
        let blocks = blocks.expect("this way to the bucket never fails");
        let mut known = self.bucket().oracle.known();
        let mut times = BTreeMap::<Span, usize>::new();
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
        known.holds(6, lost.is_empty() && times.is_empty(), || {
            format!("lost {lost:?}, stored more than once {times:?}")
        });
    }
}

/// Selects the responses for the journals that are still open. Returns `None` if such a journal has no complete response.
async fn of_open_journals(census: &Census, mut all: Vec<Response>) -> Option<Vec<Response>> {
    let progress = Vec::from_iter(all.iter().map(|it| (it.tenure.clone(), it.is_read)));
    let account = census.account(Topic::SPANS, &progress).await;
    all.retain(|it| !account.ended.contains(&it.tenure.log));
    let is_read = |log: &Name| all.iter().any(|it| it.is_read && it.tenure.log == *log);
    let is_complete = account.missing.is_empty()
        && !account.is_unsure
        && all.iter().all(|it| is_read(&it.tenure.log));
    is_complete.then_some(all)
}

fn request([growing, new]: [Span; 2], now: u64) -> Bytes {
    let span = |id: Span, trace: u64| otlp::Span {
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
            let counts = seed(deployment, 1, None, false).unwrap();
            assert_eq!(seed(deployment, 1, None, false), Ok(counts));
            let activity = [counts.acknowledged, counts.takeovers, counts.whole_answers];
            assert!(!activity.contains(&0), "{deployment:?}: {counts:?}");
        }
    }

    /// Searches for a seed that detects a flaw, and returns the violation.
    ///
    /// `first` is the seed that detected the flaw last time. A change of timing makes the search longer. To shorten it again, run
    /// the tests with `--nocapture` and copy the printed seeds.
    fn detect(deployment: Deployment, flaw: &str, first: u64) -> Violation {
        let run = |number| Some((number, seed(deployment, number, Some(flaw), false).err()?));
        let detected = (first..first + 1000).find_map(run);
        let (number, violation) =
            detected.unwrap_or_else(|| panic!("none of 1,000 seeds detects `{flaw}`"));
        println!("seed {number} detects `{flaw}`: {violation}");
        if let Err(violation) = seed(deployment, number, None, false) {
            panic!("seed {number} also fails without `{flaw}`: {violation}");
        }
        violation
    }

    #[test]
    fn each_rule_that_is_left_out_is_missed() {
        let first_seeds = [0, 0, 44, 0, 122, 11, 0, 4];
        for ((flaw, _), first) in takt_journal::flaws::Flaw::ALL.into_iter().zip(first_seeds) {
            detect(Deployment::Bucket, flaw, first);
        }
    }

    #[test]
    fn each_flaw_in_the_kafka_life_cycle_violates_its_invariant() {
        use takt_placement::flaws::Flaw;
        for (name, flaw) in Flaw::ALL {
            let (first, invariant) = match flaw {
                Flaw::IgnoreFence => (8, 11),
                Flaw::KeepLeases => (0, 11),
                Flaw::TrustStaleView => (3, 12),
                Flaw::DiscardEarly => (0, 8),
                Flaw::IgnoreStrays => (6, 11),
            };
            assert_eq!(
                detect(Deployment::Kafka, name, first).id,
                invariant,
                "{name}"
            );
        }
    }
}
