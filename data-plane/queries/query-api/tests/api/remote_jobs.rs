//! The work that a frontend leaves to other processes, and to those of release 0.3.0.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::{StreamExt as _, TryStreamExt as _};
use takt_model::TenantId;
use takt_policy::access_filter::{Redaction, VisibilityRule};
use takt_policy::selector::Selector;
use takt_query::{QuerierService, RecentSpansService, Settings};
use takt_wire::takt::query::v1::ask_request::Ask;
use takt_wire::takt::query::v1::ask_response::Answer;
use takt_wire::takt::query::v1::live_service_server::{LiveService, LiveServiceServer};
use takt_wire::takt::query::v1::querier_service_server::{self, QuerierServiceServer};
use takt_wire::takt::query::v1::{self as proto, run_request, run_response};
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use crate::access_filter::cases::RED;
use crate::access_filter::for_caller;
use crate::fixture::{Asked, Fixture, Journals, Process, Span, ask_of, pages_of, span};
use crate::results::{instant_query, search};

const ROOTS: &str = "{ nestedSetParent < 0 }";

/// The release as which another process behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Release {
    Current,
    /// Removes the fields that release 0.3.0 does not know.
    Previous,
}

impl Release {
    fn adapt_request(self, request: &mut proto::RunRequest) {
        match &mut request.question {
            Some(run_request::Question::Search(search)) => {
                search.wants_split_roots &= self == Self::Current;
            }
            Some(run_request::Question::Metrics(metrics)) => {
                metrics.wants_all_values &= self == Self::Current;
            }
            _ => {}
        }
    }

    fn adapt_response(self, response: &mut proto::RunResponse) {
        if self == Self::Current {
            return;
        }
        response.has_split_roots = false;
        response.has_all_values = false;

        // The request looked like that of a frontend that takes every hit for a result.
        if let Some(run_response::Found::Search(found)) = &response.found {
            assert!(found.traces.iter().all(|it| !it.sets.is_empty()));
        }
    }
}

struct Querier {
    service: QuerierService,
    release: Release,
}

#[tonic::async_trait]
impl querier_service_server::QuerierService for Querier {
    async fn run(
        &self,
        mut request: Request<proto::RunRequest>,
    ) -> Result<Response<proto::RunResponse>, Status> {
        self.release.adapt_request(request.get_mut());
        let mut response = self.service.run(request).await?;
        self.release.adapt_response(response.get_mut());
        Ok(response)
    }
}

/// A live store that counts the traces whose spans it sends.
struct LiveStore {
    service: RecentSpansService,
    release: Release,
    sent_traces: Arc<AtomicUsize>,
}

#[tonic::async_trait]
impl LiveService for LiveStore {
    type OpenStream = <RecentSpansService as LiveService>::OpenStream;

    async fn open(
        &self,
        request: Request<proto::OpenRequest>,
    ) -> Result<Response<Self::OpenStream>, Status> {
        let is_current = self.release == Release::Current;
        let adapt = move |mut opened: proto::OpenResponse| {
            opened.applies_masks &= is_current;
            opened
        };
        let response = self.service.open(request).await?;
        Ok(response.map(|stream| stream.map_ok(adapt).boxed()))
    }

    async fn ask(
        &self,
        mut request: Request<proto::AskRequest>,
    ) -> Result<Response<proto::AskResponse>, Status> {
        match &mut request.get_mut().ask {
            Some(Ask::Run(run)) => self.release.adapt_request(run),
            Some(Ask::MaskedRun(_)) if self.release == Release::Previous => {
                return Err(Status::unimplemented("unknown request"));
            }
            _ => {}
        }

        let mut response = self.service.ask(request).await?;
        match &mut response.get_mut().answer {
            Some(Answer::Run(reply)) => self.release.adapt_response(reply),
            Some(Answer::Spans(spans)) => {
                let count = spans.traces.len();
                self.sent_traces.fetch_add(count, Ordering::Relaxed);
            }
            _ => {}
        }
        Ok(response)
    }

    async fn observe(
        &self,
        request: Request<proto::ObserveRequest>,
    ) -> Result<Response<proto::ObserveResponse>, Status> {
        self.service.observe(request).await
    }
}

/// Starts a frontend that reads the live spans of `fixture` from another process. Also returns the
/// counter of the traces whose spans that process sends.
async fn frontend_of_live_store(
    fixture: &Fixture,
    release: Release,
) -> (Process, Arc<AtomicUsize>) {
    let sent_traces = Arc::new(AtomicUsize::new(0));
    let routes = |service| {
        Routes::new(LiveServiceServer::new(LiveStore {
            service,
            release,
            sent_traces: Arc::clone(&sent_traces),
        }))
    };
    let stores = [fixture];
    let settings = Settings::default();
    let start = fixture.start_frontend_with_routes(settings, Journals::Bucket, &stores, routes);
    let frontend = Box::pin(start).await;
    (frontend, sent_traces)
}

/// Returns the root span of a trace that starts `trace` seconds after second 100.
fn root(trace: u64) -> Span {
    let span = span(&trace.to_string(), 1).named("root").of("blue");
    span.at(100 + trace, 9)
}

fn child(trace: u64) -> Span {
    let span = span(&trace.to_string(), 2).under(1).named("child");
    span.of("red").at(100 + trace, 5)
}

/// Returns the ID and the number of matching spans of each trace in a complete search result.
fn matches(response: &Asked) -> Vec<String> {
    assert_eq!((response.status, &response.partial), (200, &None));
    listed_traces(response)
}

fn listed_traces(response: &Asked) -> Vec<String> {
    let json = response.json();
    let traces = json["traces"].as_array().unwrap().iter().map(|trace| {
        let id = trace["traceID"].as_str().unwrap().trim_start_matches('0');
        format!("{id}: {}", trace["spanSets"][0]["matched"])
    });
    traces.collect()
}

#[tokio::test]
async fn a_live_store_applies_a_label_policy_instead_of_sending_its_spans() {
    let fixture = Fixture::open(Settings::default());
    let secret = child(11).named("secret");
    let spans = (1..=10).flat_map(|trace| [root(trace), child(trace)]);
    let spans = Vec::from_iter(spans.chain([secret]));
    fixture.send(TenantId::SINGLE, &spans).await;
    let rule = VisibilityRule {
        allow: vec![Selector::parse(RED).unwrap()],
        deny: vec![Selector::parse(r#"{ span:name =~ "sec.*" }"#).unwrap()],
    };
    let path = instant_query("{ } | count_over_time()", "start=60&end=360");

    for (release, expected_traces) in [(Release::Current, 0), (Release::Previous, 11)] {
        let (frontend, sent_traces) = frontend_of_live_store(&fixture, release).await;
        let caller = for_caller(&frontend.executor, vec![rule.clone()], Redaction::default());

        let response = Box::pin(ask_of(&caller, &path)).await;

        assert_eq!(response.partial, None, "{release:?}");
        assert_eq!(response.json()["series"][0]["value"], 10.0, "{release:?}");
        assert_eq!(sent_traces.load(Ordering::Relaxed), expected_traces);
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_live_store_rejects_a_label_policy_that_it_cannot_read() {
    let fixture = Fixture::open(Settings::default());
    fixture.send(TenantId::SINGLE, &[root(1)]).await;
    let service = RecentSpansService::new(fixture.executor.clone());
    let open = Request::new(proto::OpenRequest {
        tenants: vec![TenantId::SINGLE.to_owned()],
        ..proto::OpenRequest::default()
    });
    let mut stream = service.open(open).await.unwrap().into_inner();
    let opened = stream.try_next().await.unwrap().unwrap();

    let job = proto::MaskedRun {
        run: None,
        rules: vec![proto::VisibilityRule {
            allow: Vec::new(),
            deny: vec!["{ team is secret }".to_owned()],
        }],
    };
    let request = Request::new(proto::AskRequest {
        snapshot: opened.snapshot,
        segment: 0,
        ask: Some(Ask::MaskedRun(job)),
    });
    let status = service.ask(request).await.unwrap_err();

    assert!(status.message().contains("label policy"), "{status}");
    drop(stream);
    fixture.close().await;
}

#[tokio::test]
async fn a_search_for_roots_does_not_assemble_split_traces_that_are_too_old_for_its_result() {
    let fixture = Fixture::open(Settings::default());
    // The three newest traces have only a root, and all others are split.
    let children = Vec::from_iter((1..=40).map(child));
    let roots = Vec::from_iter((1..=43).map(root));
    fixture.store_spans(TenantId::SINGLE, &children).await;
    fixture.store_spans(TenantId::SINGLE, &roots).await;
    let inspected_traces = async |query: &str| {
        let response = fixture.get(&search(query, "&limit=1")).await;
        assert_eq!(listed_traces(&response), ["43: 1"], "{query}");
        let notice = response.partial.as_deref().unwrap();
        assert!(notice.starts_with("the limit of 1 trace"), "{notice}");
        response.json()["metrics"]["inspectedTraces"].as_u64()
    };

    let of_roots = inspected_traces(ROOTS).await.unwrap();
    let of_single_spans = inspected_traces("{ duration > 8ms }").await.unwrap();
    let of_whole_traces = inspected_traces("{ nestedSetLeft = 1 }").await.unwrap();

    assert_eq!(of_roots, of_single_spans);
    assert!(of_whole_traces >= of_roots + 40, "{of_whole_traces}");
    fixture.close().await;
}

#[tokio::test]
async fn a_querier_of_either_release_finds_the_roots_of_split_traces() {
    let fixture = Fixture::open(Settings::default());
    let first = [root(1), child(2), child(3)];
    let second = [child(1), root(2), root(4)];
    fixture.store_spans(TenantId::SINGLE, &first).await;
    fixture.store_spans(TenantId::SINGLE, &second).await;

    for release in [Release::Current, Release::Previous] {
        let service = QuerierService::new(fixture.executor.clone());
        let querier = QuerierServiceServer::new(Querier { service, release });
        let frontend = fixture.another(Settings {
            queriers: vec![fixture.serve(Routes::new(querier)).await],
            ..Settings::default()
        });

        let response = ask_of(&pages_of(&frontend), &search(ROOTS, "")).await;

        assert_eq!(matches(&response), ["4: 1", "2: 1", "1: 1"], "{release:?}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_live_store_of_either_release_finds_the_roots_of_split_traces() {
    let fixture = Fixture::open(Settings::default());
    let stored = [root(1), child(2), child(3)];
    let live = [child(1), root(2), root(4)];
    fixture.store_spans(TenantId::SINGLE, &stored).await;
    fixture.send(TenantId::SINGLE, &live).await;

    for release in [Release::Current, Release::Previous] {
        let (frontend, _) = frontend_of_live_store(&fixture, release).await;

        let response = frontend.get(&search(ROOTS, "")).await;

        assert_eq!(matches(&response), ["4: 1", "2: 1", "1: 1"], "{release:?}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn quantiles_are_accurate_with_processes_of_either_release() {
    let fixture = Fixture::open(Settings::default());
    let with_cost = |trace, cost: f64| root(trace).with("cost", cost);
    let (stored, live) = ([with_cost(1, 0.25)], [with_cost(2, 0.5)]);
    fixture.store_spans(TenantId::SINGLE, &stored).await;
    fixture.send(TenantId::SINGLE, &live).await;
    let query = "{ } | quantile_over_time(span.cost, .5, 1)";
    let path = instant_query(query, "start=60&end=360");

    for release in [Release::Current, Release::Previous] {
        let service = QuerierService::new(fixture.executor.clone());
        let querier = QuerierServiceServer::new(Querier { service, release });
        let of_querier = fixture.another(Settings {
            queriers: vec![fixture.serve(Routes::new(querier)).await],
            ..Settings::default()
        });
        let (of_live_store, _) = frontend_of_live_store(&fixture, release).await;

        for executor in [&of_querier, &of_live_store.executor] {
            let response = ask_of(&pages_of(executor), &path).await.json();
            let values = [0, 1].map(|at| response["series"][at]["value"].clone());
            assert_eq!(values, [0.25, 0.5], "{release:?} {response}");
        }
    }
    fixture.close().await;
}
