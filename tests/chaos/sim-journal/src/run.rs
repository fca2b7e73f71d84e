//! One seed: spans come, questions are asked, blocks merged and things go wrong; then all is well again, and everything must be there once.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::{self as otlp, ResourceSpans, ScopeSpans};
use parking_lot::Mutex;
use prost::Message as _;
use takt_block::{Meta, Spec};
use takt_journal::bucket::Name;
use takt_journal::flaws::{self, Flaw};
use takt_journal::{LogId, Logs as _, Offset, Topic};
use takt_kit::Clock as _;
use takt_model::{BlockId, TenantId};
use takt_store::{Catalogue, News};
use takt_trace::reorder;
use tokio::runtime::{Builder, RngSeed};
use tokio::time::{Instant, sleep};

use crate::link::{Bucket, Life, Link};
use crate::oracle::{Counts, Span, Violation, spans_of};
use crate::process::{CACHE_BYTES, LOST_AFTER, MAX_LANES, Process, QUEUE_BYTES, World};

const FAULTS_FOR: Duration = Duration::from_secs(40);
/// Beside the time until a process is lost: for requests that are still on their way, and for logs that wait for a free lane.
const READ_WITHIN: Duration = Duration::from_secs(75);
const MOST_PROCESSES: usize = 4;

/// What happened in a run in which everything held.
pub(crate) fn seed(seed: u64, flaw: Option<Flaw>, is_verbose: bool) -> Result<Counts, Violation> {
    takt_kit::simulation::begin(seed);
    flaws::set(flaw);
    let mut runtime = Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true);
    let runtime = runtime
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .build();
    runtime.expect("a runtime without threads").block_on(async {
        let world = Arc::new(World {
            bucket: Arc::new(Bucket::new(seed)),
            began: Instant::now(),
            processes: Mutex::default(),
            leases: Mutex::default(),
        });
        let own = Link::new(&world.bucket, 0);
        let run = Run {
            catalogue: world.catalogue(&own, "blocks"),
            journal: World::journal(&own, takt_journal::Metrics::default()),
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
        self.until_ended(|log| !self.world.living().iter().any(|it| it.has_begun(log)))
            .await;
        self.clone().ask().await;
        // Two that stop at once may each leave what the other had begun to take.
        self.world.living().iter().for_each(|it| it.tasks.stop());
        for _ in 0..60 {
            if self.world.living().is_empty() {
                break;
            }
            sleep(Duration::from_secs(1)).await;
        }
        self.world.start("heir".to_owned());
        self.until_ended(|log| log.node != "heir").await;
        self.check_blocks().await;
    }

    async fn until_ended(&self, is_gone: impl Fn(&Name) -> bool) {
        let deadline = Instant::now() + LOST_AFTER + READ_WITHIN;
        loop {
            let mut open = self.journal.open().await.unwrap_or_default();
            open.retain(&is_gone);
            if open.is_empty() || Instant::now() >= deadline {
                return self.holds(9, open.is_empty(), || format!("{open:?} have not ended"));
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
                    let journal = World::journal(&link, takt_journal::Metrics::default());
                    let held = journal.take_over(log, "stranger", &bucket.tasks);
                    self.spawn(async move { drop(held.take(Topic::SPANS).await) });
                }
            }
            _ if living.iter().all(|it| it.node != node) => self.world.start(node),
            _ => {}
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

    /// As a frontend does it: all who answer, then the census, then blocks.
    async fn answer(&self, frontend: Arc<Process>, living: Vec<Arc<Process>>) {
        let tenant = TenantId::single();
        let mut wanted = self.bucket().oracle.known().acknowledged.clone();
        let (mut answered, mut news) = (Vec::new(), News::default());
        let mut found: Vec<(Name, Vec<Span>)> = Vec::new();
        for process in living {
            let is_reached = Arc::ptr_eq(&process, &frontend)
                || process.is_connected() && frontend.is_connected();
            let Some((lanes, _)) = process.serving().filter(|_| is_reached) else {
                continue;
            };
            for lane in lanes.all() {
                let Some(tenure) = lane.tenure.clone() else {
                    continue;
                };
                let is_read = lane.live.catch_up(Duration::from_millis(250)).await;
                let segments = lane.live.segments(&tenant);
                found.extend(
                    segments
                        .iter()
                        .map(|it| (tenure.log.clone(), spans_of(it.columns()))),
                );
                answered.push((tenure, is_read));
            }
            let told = process.catalogue.news(&tenant);
            news.blocks.extend(told.blocks);
            news.changes = news.changes.max(told.changes);
            sleep(self.bucket().millis(0..100)).await;
        }
        news.changes = news.changes.max(self.catalogue.news(&tenant).changes);
        let account = frontend.census.account(Topic::SPANS, &answered).await;
        let listed = frontend.catalogue.blocks_with(&tenant, &news).await;
        let is_read = |log: &Name| {
            account.ended.contains(log) || answered.iter().any(|(it, is)| *is && it.log == *log)
        };
        let is_whole = account.missing.is_empty()
            && !account.is_unsure
            && answered.iter().all(|(it, _)| is_read(&it.log));
        let mut known = self.bucket().oracle.known();
        let Some(listed) = listed
            .ok()
            .filter(|it| is_whole && it.lacks.is_none() && it.blocks.unreadable.is_empty())
        else {
            known.counts.partial_answers += 1;
            return;
        };
        known.counts.whole_answers += 1;
        let live = found
            .iter()
            .filter(|(log, _)| !account.ended.contains(log))
            .map(|(_, spans)| spans);
        let stored = listed
            .blocks
            .metas
            .iter()
            .filter_map(|it| known.blocks.get(&it.block));
        let found: BTreeSet<&Span> = live
            .chain(stored.map(|(spans, _)| spans))
            .flatten()
            .collect();
        wanted.retain(|span| !found.contains(span));
        let when = self.world.began.elapsed();
        known.holds(8, wanted.is_empty(), || {
            format!(
                "{wanted:?} are not found by {} at {when:?}, which says nothing",
                frontend.node
            )
        });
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
            let holds = lanes <= 1 + MAX_LANES
                && within(waiting, QUEUE_BYTES)
                && within(cached, CACHE_BYTES);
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

impl Process {
    fn serving(&self) -> Option<(takt_lane::Lanes, Arc<takt_distributor::Distributor>)> {
        self.serving
            .lock()
            .clone()
            .filter(|_| self.link.is(Life::Awake))
    }

    /// Whether a log is the one that takes its new spans.
    fn has_begun(&self, log: &Name) -> bool {
        self.serving().is_some_and(|(lanes, _)| {
            lanes
                .own()
                .and_then(|own| own.tenure.clone())
                .is_some_and(|it| it.log == *log)
        })
    }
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
        let counts = seed(1, None, false).unwrap();
        assert_eq!(seed(1, None, false), Ok(counts));
        assert!(
            counts.acknowledged > 0 && counts.takeovers > 0,
            "{counts:?}"
        );
    }

    /// The search begins with the seed that caught it last, and goes on when the simulation has changed.
    #[test]
    fn each_rule_that_is_left_out_is_missed() {
        for ((name, flaw), first) in Flaw::ALL.into_iter().zip([0, 1, 209, 0, 137, 2, 0, 3]) {
            let caught = (first..first + 1000).find(|it| seed(*it, Some(flaw), false).is_err());
            let caught =
                caught.unwrap_or_else(|| panic!("`{name}` is caught by none of 1,000 seeds"));
            println!("`{name}` is caught by seed {caught}");
            assert!(
                seed(caught, None, false).is_ok(),
                "seed {caught} does not hold anyway"
            );
        }
    }
}
