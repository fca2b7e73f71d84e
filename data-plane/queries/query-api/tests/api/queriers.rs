//! Queriers elsewhere: they find the same, and may be gone.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use takt_kit::Tasks;
use takt_model::{TenantId, UnixNano};
use takt_query::{Executor, QuerierService, QueryError, RequestContext, Settings};
use takt_query_api::{Params, request};
use takt_wire::takt::query::v1 as proto;
use tokio::sync::{Notify, watch};
use tonic::service::Routes;

use crate::fixture::{self, Fixture, Journals, Where, serve, span};
use crate::queries::escaped;
use crate::shop;

/// The answer of a frontend, to be compared with another's.
async fn answers(executor: &Executor) -> Vec<String> {
    let (context, tenants) = (
        RequestContext::new(executor),
        [TenantId::for_single_tenant_mode()],
    );
    let (settings, now) = (executor.settings(), UnixNano::from_secs(1000));
    let mut answers = Vec::new();
    let long = vec![r#"name = "GET /cart""#; 500].join(" || ");
    let by_tags = [
        "tags=service.name%3Dgate",
        "minDuration=100ms&maxDuration=2s",
    ];
    let in_traceql = [
        "{ }",
        r#"{ kind = server } >> { } | by(name) | select(resource.service.name)"#,
        "{ status = error } | order by duration desc",
        &format!("{{ {long} }}"),
    ];
    let in_traceql = in_traceql.map(|query| format!("spss=10&q={}", escaped(query)));
    for question in by_tags.map(str::to_owned).into_iter().chain(in_traceql) {
        let params = Params::parse(&question);
        let asked = request::search::parse(&params, settings, now, Duration::ZERO).unwrap();
        answers.push(format!(
            "{:?}",
            takt_query::search(&context, &tenants, &asked)
                .await
                .unwrap()
                .message
                .traces
        ));
    }
    for query in [
        "{ } | rate() by (name)",
        "{ } | quantile_over_time(duration, .5, .9) by (resource.service.name)",
        "({ status = error } | sum_over_time(duration)) / ({ } | max_over_time(duration))",
        "{ } | avg_over_time(duration) | topk(1)",
        "{ } | compare({ status = error })",
        "{ } | min_over_time(duration) by (span.http.status_code) > 1ms",
        "{ } | histogram_over_time(duration) with (exemplars=2)",
        "{ } | count_over_time() with (sample=0.5)",
        "{ } | sum_over_time(span.http.status_code) with (extrapolate=true)",
    ] {
        let params = Params::parse(&format!("start=60&end=360&step=60&q={}", escaped(query)));
        let asked = request::metrics::parse_range(&params, settings, now, Duration::ZERO).unwrap();
        answers.push(format!(
            "{:?}",
            takt_query::query_range(&context, &tenants, asked)
                .await
                .unwrap()
                .series
        ));
    }
    for path in [
        "/api/v2/search/tags?scope=span",
        "/api/search/tags?start=150&end=1000",
        "/api/v2/search/tags?q=%7Bstatus%3Derror%7D",
        "/api/v2/search/tags?limit=1",
        "/api/v2/search/tag/span.db.system/values",
        "/api/v2/search/tag/name/values?q=%7Bstatus%3Derror%7D",
        "/api/search/tag/service.name/values",
    ] {
        let listed = fixture::ask_of(&fixture::pages_of(executor), path)
            .await
            .json();
        // What was read for it may be at hand here and not there.
        let cleared = listed.as_object().unwrap().iter();
        let cleared = cleared.filter(|(key, _)| *key != "metrics");
        answers.push(format!("{:?}", cleared.collect::<Vec<_>>()));
    }
    answers
}

/// A querier over the spans of a fixture, at an address of its own until its tasks stop.
async fn querier(fixture: &Fixture) -> (String, Tasks) {
    let tasks = Tasks::default();
    let service = QuerierService::new(fixture.executor.clone()).into_server();
    let address = serve(Routes::new(service), &tasks).await;
    (address, tasks)
}

async fn stop(tasks: Tasks) {
    tasks.stop();
    assert!(tasks.drain(Duration::from_secs(10)).await.is_empty());
}

#[tokio::test]
async fn a_querier_elsewhere_finds_the_same() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::HalfAndHalf).await;
    let (address, tasks) = querier(&fixture).await;
    let away = fixture.another(Settings {
        queriers: vec![address],
        ..Settings::default()
    });
    assert_eq!(answers(&away).await, answers(&fixture.executor).await);
    stop(tasks).await;

    // Live spans are asked here, stored ones cannot be: that is said, and nothing is made up.
    let params = Params::parse("q=%7B%7D&limit=7");
    let now = UnixNano::from_secs(1000);
    let asked = request::search::parse(&params, away.settings(), now, Duration::ZERO);
    let context = RequestContext::new(&away);
    let failure = takt_query::search(
        &context,
        &[TenantId::for_single_tenant_mode()],
        &asked.unwrap(),
    )
    .await
    .unwrap_err();
    assert_eq!(failure.status().as_u16(), 503);
    assert!(failure.to_string().contains("querier"), "{failure}");
    fixture.close().await;
}

/// Works for others, and says that each job took a minute.
struct Slow(QuerierService);

const MINUTE: u64 = 60_000_000_000;

#[tonic::async_trait]
impl proto::querier_service_server::QuerierService for Slow {
    async fn run(
        &self,
        request: tonic::Request<proto::RunRequest>,
    ) -> Result<tonic::Response<proto::RunResponse>, tonic::Status> {
        let mut answer = self.0.run(request).await?;
        let cost = answer.get_mut().cost.as_mut().unwrap();
        assert!(cost.cpu_nanoseconds > 0);
        cost.cpu_nanoseconds = MINUTE;
        Ok(answer)
    }
}

#[tokio::test]
async fn time_on_processors_elsewhere_is_paid_by_who_asks() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    let (tasks, slow) = (
        Tasks::default(),
        Slow(QuerierService::new(fixture.executor.clone())),
    );
    let service = proto::querier_service_server::QuerierServiceServer::new(slow);
    let away = fixture.another(Settings {
        queriers: vec![serve(Routes::new(service), &tasks).await],
        ..Settings::default()
    });
    answers(&away).await;
    assert!(fixture.used("queried_cpu_nanoseconds") > MINUTE);
    stop(tasks).await;
    fixture.close().await;
}

/// A querier whose jobs never end.
struct Stuck {
    /// Each running job has a receiver of this channel.
    jobs: watch::Sender<()>,
    has_job: Arc<Notify>,
}

#[tonic::async_trait]
impl proto::querier_service_server::QuerierService for Stuck {
    async fn run(
        &self,
        _: tonic::Request<proto::RunRequest>,
    ) -> Result<tonic::Response<proto::RunResponse>, tonic::Status> {
        let _running = self.jobs.subscribe();
        self.has_job.notify_one();
        std::future::pending().await
    }
}

#[tokio::test]
async fn cancelling_a_query_stops_its_jobs_in_other_queriers() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    let tasks = Tasks::default();
    let jobs = watch::Sender::new(());
    let has_job = Arc::new(Notify::new());
    let querier = Stuck {
        jobs: jobs.clone(),
        has_job: Arc::clone(&has_job),
    };
    let service = proto::querier_service_server::QuerierServiceServer::new(querier);
    let frontend = fixture.another(Settings {
        queriers: vec![serve(Routes::new(service), &tasks).await],
        api_timeout: Duration::ZERO,
        querier_timeout: Duration::from_hours(1),
        ..Settings::default()
    });

    let pages = fixture::pages_of(&frontend);
    let search = fixture::ask_of(&pages, "/api/search?q=%7B%7D&start=1&end=1000");
    let (response, ()) = tokio::join!(search, async {
        has_job.notified().await;
        let tenant = TenantId::for_single_tenant_mode();
        let recorder = frontend.recorder();
        let id = recorder.running(&tenant)[0].id;
        assert!(recorder.cancel(&tenant, id, "auditor").is_some());
    });

    assert_eq!(response.status, 499, "{}", response.text());
    jobs.closed().await;
    stop(tasks).await;
    fixture.close().await;
}

/// A querier that counts the marks it receives.
struct MarkCounter {
    querier: QuerierService,
    marks: Arc<AtomicUsize>,
}

#[tonic::async_trait]
impl proto::querier_service_server::QuerierService for MarkCounter {
    async fn run(
        &self,
        request: tonic::Request<proto::RunRequest>,
    ) -> Result<tonic::Response<proto::RunResponse>, tonic::Status> {
        let part = request.get_ref().part.as_ref().unwrap();
        self.marks.fetch_add(part.marks.len(), Ordering::Relaxed);

        let response = self.querier.run(request).await?;
        assert!(response.get_ref().applies_marks, "release 0.3.0 needs it");
        Ok(response)
    }
}

#[tokio::test]
async fn a_querier_counts_a_retried_span_once() {
    let fixture = Fixture::open(Settings::default());
    let retried = span("1", 1).at(100, 5).with("size", 1_i64);
    let other = span("2", 1).at(100, 5).with("size", 10_i64);
    let stored_first = [retried.clone()];
    fixture.store_spans(TenantId::SINGLE, &stored_first).await;
    fixture
        .store_spans(TenantId::SINGLE, &[retried, other])
        .await;

    let marks = Arc::new(AtomicUsize::new(0));
    let querier = MarkCounter {
        querier: QuerierService::new(fixture.executor.clone()),
        marks: Arc::clone(&marks),
    };
    let service = proto::querier_service_server::QuerierServiceServer::new(querier);
    let frontend = fixture.another(Settings {
        queriers: vec![fixture.serve(Routes::new(service)).await],
        ..Settings::default()
    });

    let query = escaped("{ } | sum_over_time(span.size)");
    let path = format!("/api/metrics/query?start=60&end=360&q={query}");
    let response = fixture::ask_of(&fixture::pages_of(&frontend), &path).await;

    assert_eq!(response.json()["series"][0]["value"], 11.0);
    assert_eq!(marks.load(Ordering::Relaxed), 1);
    fixture.close().await;
}

/// A querier that is short of memory for its first four requests.
struct BrieflyBusy(QuerierService, AtomicUsize);

#[tonic::async_trait]
impl proto::querier_service_server::QuerierService for BrieflyBusy {
    async fn run(
        &self,
        request: tonic::Request<proto::RunRequest>,
    ) -> Result<tonic::Response<proto::RunResponse>, tonic::Status> {
        if self.1.fetch_add(1, Ordering::Relaxed) < 4 {
            return Err(QueryError::OutOfMemory.to_grpc());
        }
        self.0.run(request).await
    }
}

/// Searches all traces through a frontend that sends its jobs to `querier`.
async fn search_through(fixture: &Fixture, querier: Routes) -> fixture::Asked {
    let frontend = fixture.another(Settings {
        queriers: vec![fixture.serve(querier).await],
        ..Settings::default()
    });
    fixture::ask_of(&fixture::pages_of(&frontend), "/api/search?q=%7B%7D").await
}

#[tokio::test]
async fn a_job_waits_briefly_for_the_memory_of_a_querier() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    let querier = QuerierService::new(fixture.executor.clone());
    let busy = BrieflyBusy(querier, AtomicUsize::new(0));
    let service = proto::querier_service_server::QuerierServiceServer::new(busy);
    let response = search_through(&fixture, Routes::new(service)).await;
    assert_eq!(response.status, 200, "{}", response.text());
    assert_eq!(response.json()["traces"].as_array().unwrap().len(), 3);
    fixture.close().await;
}

#[tokio::test]
async fn a_job_that_is_too_large_for_a_querier_is_not_an_invalid_request() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    let small = fixture.another(Settings {
        query_memory_bytes: 16,
        ..Settings::default()
    });
    let service = QuerierService::new(small).into_server();
    let response = search_through(&fixture, Routes::new(service)).await;
    let text = response.text();
    assert_eq!(response.status, 422, "{text}");
    assert!(text.contains("16 bytes of memory"), "{text}");
    fixture.close().await;
}

#[tokio::test]
async fn a_frontend_without_memory_for_the_spans_of_a_peer_does_not_blame_the_peer() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Live).await;
    let settings = Settings {
        memory_bytes: 10,
        ..Settings::default()
    };
    let stores = [&fixture];
    let frontend = Box::pin(fixture.start_frontend(settings, Journals::Bucket, &stores)).await;
    let response = frontend.get("/api/traces/1").await;
    let reason = response.partial.expect("the result is partial");
    assert!(reason.contains("not enough free memory"), "{reason}");
    fixture.close().await;
}

#[tokio::test]
async fn a_stopping_process_waits_for_the_snapshots_that_were_open() {
    use futures::FutureExt as _;
    use proto::live_service_server::LiveService as _;

    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Live).await;
    let service = takt_query::RecentSpansService::new(fixture.executor.clone());
    let open = async || {
        let request = tonic::Request::new(proto::OpenRequest {
            tenants: vec![TenantId::SINGLE.to_owned()],
            ..proto::OpenRequest::default()
        });
        service.open(request).await.unwrap()
    };

    let earlier = open().await;
    let mut drain = Box::pin(service.drain());
    assert!((&mut drain).now_or_never().is_none());
    let later = open().await;
    drop(earlier);
    assert!(drain.now_or_never().is_some());
    drop(later);
    fixture.close().await;
}

#[tokio::test]
async fn a_broken_block_is_left_out_elsewhere_too() {
    let fixture = Fixture::open(Settings::default());
    for request in shop() {
        fixture.fill(&[request], Where::Blocks).await;
    }
    fixture.damage(1, "index");
    let (address, tasks) = querier(&fixture).await;
    let away = fixture.another(Settings {
        queriers: vec![address],
        ..Settings::default()
    });
    assert_eq!(answers(&away).await, answers(&fixture.executor).await);
    stop(tasks).await;
    fixture.close().await;
}

#[tokio::test]
async fn what_runs_here_is_not_run_twice_however_long_it_takes() {
    let fixture = Fixture::open(Settings {
        hedge_jobs_at: Duration::from_nanos(1),
        ..Settings::default()
    });
    fixture.fill(&shop(), Where::Blocks).await;
    answers(&fixture.executor).await;
    let metrics = fixture.get("/metrics").await.text();
    assert!(
        metrics.contains("takt_query_job_hedges_total 0"),
        "{metrics}"
    );
    fixture.close().await;
}

#[tokio::test]
async fn a_querier_that_is_gone_or_slow_is_gone_around() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    let (address, tasks) = querier(&fixture).await;
    let [port] = takt_testkit::free_ports().unwrap();
    let gone = format!("http://127.0.0.1:{port}");
    let tried_again = fixture.another(Settings {
        queriers: vec![gone, address.clone()],
        ..Settings::default()
    });
    assert_eq!(
        answers(&tried_again).await,
        answers(&fixture.executor).await
    );

    // A querier that accepts connections but never responds.
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hedged = fixture.another(Settings {
        queriers: vec![format!("http://{}", silent.local_addr().unwrap()), address],
        hedge_jobs_at: Duration::from_millis(20),
        // Only the second attempt beside the first can help.
        max_retries: 1,
        ..Settings::default()
    });
    assert_eq!(answers(&hedged).await, answers(&fixture.executor).await);
    stop(tasks).await;
    fixture.close().await;
}
