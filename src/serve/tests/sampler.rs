//! Tests the sampler's pipeline on journals in a slow bucket, with crashes and takeovers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_store::memory::InMemory;
use takt_control_wire::takt::admin::v1::CreatePolicyRequest;
use takt_control_wire::takt::admin::v1::policy_service_client::PolicyServiceClient;
use takt_control_wire::takt::control::log::v1::policy_rule::Rule;
use takt_control_wire::takt::control::log::v1::{
    PolicyRule, PolicySpec, ProbabilisticRule, SpanStatus, StatusCodeRule,
};
use takt_journal::bucket::{self, BucketJournals, JournalName};
use takt_journal::{JournalEngine as _, Offset, OpenedLog, Topic};
use takt_kit::Tasks;
use takt_lane::JournalTopics;
use takt_lane::sampler::{Sampler, SamplerDeps, SamplerGroup, SamplerHandle};
use takt_model::{TenantId, TraceId};
use takt_recent::MAX_SAMPLER_LAG;
use takt_test_spans::prelude::*;
use takt_testkit::StoreProxy;
use tokio::time::{Instant, sleep};

use super::server::{SimulatedServer, time_until};

const SECOND: Duration = Duration::from_secs(1);

/// A bucket for journals, and a server that provides the settings, policies and clock of samplers.
struct Cluster {
    server: SimulatedServer,
    store: StoreProxy,
    journals: BucketJournals,
}

/// A running sampler with its journal.
struct Process {
    name: JournalName,
    sampler: SamplerHandle,
    kept: OpenedLog,
    dropped: OpenedLog,
    tasks: Tasks,
}

impl Cluster {
    /// Starts a cluster whose policies keep failed traces at once, and half of the others.
    async fn start(latency: Duration) -> Self {
        let server = SimulatedServer::cluster("").await;
        server.create_tenant().await;
        let errors = Rule::StatusCode(StatusCodeRule {
            status_codes: vec![SpanStatus::Error.into()],
        });
        let half = Rule::Probabilistic(ProbabilisticRule {
            share: 500_000_000,
            hash_salt: None,
        });
        for (name, rule) in [("errors", errors), ("half", half)] {
            let policy = CreatePolicyRequest {
                tenant: TenantId::SINGLE.to_owned(),
                spec: Some(PolicySpec {
                    name: name.to_owned(),
                    rule: Some(PolicyRule { rule: Some(rule) }),
                    ..PolicySpec::default()
                }),
                change: None,
            };
            let mut policies = PolicyServiceClient::new(server.admin());
            policies.create_policy(policy).await.unwrap();
        }
        server.apply_changes().await;

        let (store, journals) = new_bucket(latency);
        Self {
            server,
            store,
            journals,
        }
    }

    /// Starts a sampler on a new journal, or on the journal of a `crashed` process.
    async fn start_sampler(&self, crashed: Option<&Process>) -> Process {
        self.start_sampler_with(crashed, |_| {}).await
    }

    /// Starts a sampler after `replace` has changed some of its topics.
    async fn start_sampler_with(
        &self,
        crashed: Option<&Process>,
        replace: impl FnOnce(&mut JournalTopics),
    ) -> Process {
        let tasks = Tasks::default();
        let now = self.server.clock.now();
        let journal = match crashed {
            Some(crashed) => self.journals.take_over(crashed.name.clone(), "b", &tasks),
            None => {
                let created = self.journals.create_journal("a", now, &tasks);
                created.await.unwrap()
            }
        };
        let topics = Box::pin(JournalTopics::open(&journal, &journal));
        let mut topics = topics.await.unwrap();
        replace(&mut topics);
        let deps = SamplerDeps {
            arrivals: topics.arrivals,
            decisions: topics.decisions,
            spans: topics.spans.clone(),
            dropped: topics.dropped.clone(),
            learned: None,
            view: self.server.following.view().clone(),
            clock: Arc::clone(&self.server.clock),
            meter: None,
            samplers: SamplerGroup::Partitions,
            metrics: takt_lane::sampler::Metrics::default(),
            warnings: takt_lane::sampler::SamplingWarnings::default(),
        };
        let settings = self.server.settings.lanes.sampler;
        let (sampler, handle) = Sampler::new(settings, deps);

        // The sampler does not learn that `tasks` stop, so stopping them is a crash.
        let sampling = Box::pin(sampler.run(Tasks::default()));
        tasks.spawn_until_stopped("sampler", async move { sampling.await.unwrap() });
        Process {
            name: journal.name().clone(),
            sampler: handle,
            kept: topics.spans,
            dropped: topics.dropped,
            tasks,
        }
    }

    /// Opens `topic` in a bucket of its own.
    async fn open_separately(&self, topic: Topic, tasks: &Tasks) -> (StoreProxy, OpenedLog) {
        let (store, journals) = new_bucket(Duration::from_millis(300));
        let journal = journals.create_journal("a", self.server.clock.now(), tasks);
        let journal = journal.await.unwrap();
        (store, journal.open(topic).await.unwrap())
    }

    async fn send(&self, process: &Process, spans: impl IntoIterator<Item = Span>) {
        let tenant = TenantId::for_single_tenant_mode();
        let body = encode([service("shop", spans)]).into();
        let now = self.server.clock.now();
        let appended = process.sampler.appender.append(&tenant, now, body);
        appended.await.unwrap();
    }
}

impl Process {
    async fn crash(&self) {
        self.tasks.stop();
        assert!(self.tasks.drain(SECOND).await.is_empty());
    }
}

fn new_bucket(latency: Duration) -> (StoreProxy, BucketJournals) {
    let store = StoreProxy::new(Arc::new(InMemory::new()), latency);
    let journals = BucketJournals::new(
        Arc::new(store.clone()),
        "journals".into(),
        bucket::Settings::default(),
        takt_journal::Metrics::default(),
    );
    (store, journals)
}

/// Returns the number of spans of each trace in a journal.
async fn span_counts(journal: &OpenedLog) -> BTreeMap<TraceId, usize> {
    let mut counts = BTreeMap::new();
    let mut next = Offset(0);
    while next < journal.log.end_offset().await {
        let batch = journal.log.read(next, 1 << 20).await.unwrap();
        for record in batch.records {
            let scanned = takt_trace::scan::scan(&record.body, |span| {
                *counts.entry(span.trace_id.unwrap()).or_default() += 1;
                true
            });
            scanned.unwrap();
        }
        next = batch.next;
    }
    counts
}

#[tokio::test(start_paused = true)]
async fn a_new_sampler_lags_until_it_has_copied_its_overdue_backlog() {
    let cluster = Cluster::start(Duration::from_millis(30)).await;
    let first = cluster.start_sampler(None).await;
    cluster.send(&first, [span(1, 1)]).await;
    first.crash().await;
    sleep(30 * SECOND).await;

    let second = cluster.start_sampler(Some(&first)).await;
    let reader = &second.sampler.reader;
    assert!(reader.wait_until_lag_is_known(SECOND).await);
    assert!(reader.catch_up(SECOND).await);
    let copying = time_until(async || {
        let is_copied = reader.has_copied_all_spans().await;
        assert_eq!(reader.lag() > MAX_SAMPLER_LAG, !is_copied);
        is_copied
    });
    assert!(copying.await > SECOND, "the trace waits for its decision");
}

#[tokio::test(start_paused = true)]
async fn a_sampler_does_not_lag_after_a_quick_handover() {
    let cluster = Cluster::start(Duration::from_millis(30)).await;
    let first = cluster.start_sampler(None).await;
    for trace in 1..=60 {
        cluster.send(&first, [span(trace, 1)]).await;
    }
    first.crash().await;

    let second = cluster.start_sampler(Some(&first)).await;
    let reader = &second.sampler.reader;
    assert!(reader.wait_until_lag_is_known(SECOND).await);
    time_until(async || {
        assert!(reader.lag() < MAX_SAMPLER_LAG / 2, "{:?}", reader.lag());
        reader.has_copied_all_spans().await
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_sampler_lags_during_an_outage_until_its_spans_are_copied() {
    let cluster = Cluster::start(Duration::from_millis(30)).await;
    let process = cluster.start_sampler(None).await;
    cluster.send(&process, [span(1, 1)]).await;
    cluster.store.set_unavailable(true);
    sleep(40 * SECOND).await;

    cluster.store.set_unavailable(false);
    let reader = &process.sampler.reader;
    time_until(async || {
        let is_copied = reader.has_copied_all_spans().await;
        assert!(is_copied || reader.lag() > MAX_SAMPLER_LAG);
        is_copied
    })
    .await;
    time_until(async || reader.lag() < SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn the_sampling_delay_is_the_age_of_the_oldest_uncopied_span() {
    let cluster = Cluster::start(Duration::ZERO).await;
    let process = cluster.start_sampler(None).await;
    let reader = &process.sampler.reader;
    let tenant = TenantId::for_single_tenant_mode();
    assert_eq!(reader.sampling_delay(&tenant).await, Duration::ZERO);

    cluster.send(&process, [span(1, 1)]).await;
    sleep(5 * SECOND).await;
    cluster.send(&process, [span(2, 1)]).await;
    let delay = reader.sampling_delay(&tenant).await;
    assert!((5 * SECOND..7 * SECOND).contains(&delay), "{delay:?}");

    time_until(async || reader.sampling_delay(&tenant).await.is_zero()).await;
    assert!(reader.has_copied_all_spans().await);
}

#[tokio::test(start_paused = true)]
async fn a_trace_that_waits_for_its_root_delays_only_its_own_tenant() {
    let cluster = Cluster::start(Duration::ZERO).await;
    let process = cluster.start_sampler(None).await;
    let reader = &process.sampler.reader;
    let tenant = TenantId::for_single_tenant_mode();
    let child = |trace: u64| span(trace, 2).child_of(1).named("slow");

    // The sampler learns from the first trace to hold the second.
    cluster.send(&process, [child(1)]).await;
    sleep(40 * SECOND).await;
    cluster.send(&process, [span(1, 1)]).await;
    sleep(5 * SECOND).await;
    cluster.send(&process, [child(2)]).await;
    sleep(25 * SECOND).await;

    assert!(reader.sampling_delay(&tenant).await >= 25 * SECOND);
    let other = TenantId::new("other").unwrap();
    assert_eq!(reader.sampling_delay(&other).await, Duration::ZERO);

    cluster.send(&process, [span(2, 1)]).await;
    time_until(async || reader.sampling_delay(&tenant).await.is_zero()).await;
    assert!(reader.has_copied_all_spans().await);
}

#[tokio::test(start_paused = true)]
async fn a_writer_whose_clock_is_behind_does_not_make_the_sampler_lag() {
    let cluster = Cluster::start(Duration::from_millis(30)).await;
    let process = cluster.start_sampler(None).await;
    let tenant = TenantId::for_single_tenant_mode();
    for trace in 1..=60 {
        let received = cluster.server.clock.now().minus(300 * SECOND);
        let body = encode([service("shop", [span(trace, 1)])]).into();
        let appended = process.sampler.appender.append(&tenant, received, body);
        appended.await.unwrap();
        sleep(SECOND / 2).await;
        assert!(process.sampler.reader.lag() < MAX_SAMPLER_LAG / 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_sampler_keeps_up_with_a_slow_bucket() {
    let cluster = Cluster::start(Duration::from_millis(2500)).await;
    let process = cluster.start_sampler(None).await;
    let reader = &process.sampler.reader;
    let sends = (0..240_u32).map(async |tick| {
        sleep(SECOND / 4 * tick).await;
        let first = 3 * u64::from(tick) + 1;
        let spans = [
            span(first, 1).failed(""),
            span(first + 1, 1),
            span(first + 2, 1),
        ];
        cluster.send(&process, spans).await;
        assert!(reader.catch_up(SECOND).await, "reading waits for a write");
        assert!(reader.lag() < MAX_SAMPLER_LAG, "{:?}", reader.lag());
    });
    futures::future::join_all(sends).await;
}

#[tokio::test(start_paused = true)]
async fn crashes_at_any_stage_of_the_pipeline_copy_each_span_once() {
    const STEPS: u64 = 400;
    const LATE_STEPS: u64 = 50;
    let cluster = Cluster::start(Duration::from_millis(300)).await;
    let mut process = cluster.start_sampler(None).await;

    // Each step begins three traces of two spans: one fails, one does not, and one has a root so
    // late that the sampler learns to hold such traces.
    let child = |trace: u64| span(trace, 2).child_of(1);
    let mut was_held = false;
    for step in 1..=STEPS + LATE_STEPS {
        let mut spans = Vec::new();
        if step <= STEPS {
            spans.push(child(3 * step));
            spans.push(child(3 * step + 1));
            spans.push(child(3 * step + 2).named("slow"));
        }
        if (2..=STEPS + 1).contains(&step) {
            spans.push(span(3 * (step - 1), 1).failed(""));
            spans.push(span(3 * (step - 1) + 1, 1));
        }
        if step > LATE_STEPS {
            spans.push(span(3 * (step - LATE_STEPS) + 2, 1));
        }
        cluster.send(&process, spans).await;

        let copied = *process.sampler.reader.progress().copied.borrow();
        was_held |= copied.held < copied.due;
        if step % 23 == 0 {
            sleep(Duration::from_millis(step * 37 % 900)).await;
            process.crash().await;
            process = cluster.start_sampler(Some(&process)).await;
        }
    }
    time_until(async || process.sampler.reader.has_copied_all_spans().await).await;

    assert!(was_held);
    let kept = span_counts(&process.kept).await;
    let dropped = span_counts(&process.dropped).await;
    assert!(dropped.len() > 200, "{}", dropped.len());
    for trace in 3..3 * (STEPS + 1) {
        let id = TraceId(u128::from(trace).to_be_bytes());
        let counts = (kept.get(&id), dropped.get(&id));
        let is_dropped = counts == (None, Some(&2)) && trace % 3 != 0;
        assert!(
            counts == (Some(&2), None) || is_dropped,
            "trace {trace}: {counts:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_span_is_among_the_kept_spans_before_it_is_among_the_dropped_ones() {
    let cluster = Cluster::start(Duration::ZERO).await;
    let tasks = Tasks::default();
    let (kept_store, kept) = cluster.open_separately(Topic::SPANS, &tasks).await;
    let process = cluster.start_sampler_with(None, |topics| topics.spans = kept);
    let process = process.await;
    cluster.send(&process, (1..=20).map(|it| span(it, 1))).await;
    time_until(async || process.sampler.reader.has_copied_all_spans().await).await;
    let (&id, _) = span_counts(&process.dropped)
        .await
        .first_key_value()
        .unwrap();
    let trace = u64::try_from(u128::from_be_bytes(id.0)).unwrap();

    // One write hangs, so both copies of the late span wait for the next one.
    kept_store.set_unavailable(true);
    cluster.send(&process, [span(100, 1).failed("")]).await;
    sleep(SECOND).await;
    cluster.send(&process, [span(trace, 2).failed("")]).await;
    sleep(40 * SECOND).await;
    kept_store.set_unavailable(false);

    time_until(async || span_counts(&process.dropped).await[&id] == 2).await;
    assert_eq!(span_counts(&process.kept).await.get(&id), Some(&1));
}

#[tokio::test(start_paused = true)]
async fn a_stalled_sampler_rejects_only_the_tenant_with_the_large_backlog() {
    let cluster = Cluster::start(Duration::ZERO).await;
    let clock = &cluster.server.clock;
    let tasks = Tasks::default();
    let (decision_store, decisions) = cluster.open_separately(Topic::DECISIONS, &tasks).await;
    let process = cluster.start_sampler_with(None, |topics| topics.decisions = decisions);
    let process = process.await;
    decision_store.set_unavailable(true);

    let request = |bytes: usize| -> Bytes {
        let span = span(1, 1).with_attribute("text", "x".repeat(bytes));
        encode([service("shop", [span])]).into()
    };
    let send = async |tenant: &str, body: &Bytes| {
        let tenant = TenantId::new(tenant).unwrap();
        let appender = &process.sampler.appender;
        appender.append(&tenant, clock.now(), body.clone()).await
    };
    let (large, small) = (request(4 << 20), request(10));
    let began = Instant::now();
    let mut accepted = 0;
    let accepts = |tenant: &str| process.sampler.accepts(&TenantId::new(tenant).unwrap());
    while accepts("large") {
        send("large", &large).await.unwrap();
        assert!(began.elapsed() < 60 * SECOND, "the backlog has no limit");
        accepted += 1;
        sleep(SECOND).await;
    }
    assert_eq!(accepted, 16);
    assert!(accepts("small"));

    // A spool has already acknowledged its spans, so it must still be able to upload them.
    assert_eq!(send("large", &small).await, Ok(()));

    decision_store.set_unavailable(false);
    time_until(async || accepts("large")).await;
}
