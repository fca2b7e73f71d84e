//! Compares every read route with a model, on random traffic in random placements: in a single process, and in the read side of a
//! bucket cluster and of a Kafka cluster.
//!
//! The model is one live segment that has every span once: no blocks, indexes, rollups or split traces. Its counts and traces are
//! themselves checked against the generated spans. A result may differ from the model's only if it is marked as partial, and only a
//! seed with a fault or a tiny budget may have partial results.

mod placement;
mod routes;
mod streams;
mod traffic;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::{Extension, Router};
use serde_json::Value;
use takt_model::TenantId;
use takt_policy::access_filter::{AccessFilter, Redaction, VisibilityRule};
use takt_policy::selector::Selector;
use takt_query::{Executor, QuerierService, Settings};
use takt_query_api::StreamingService;
use tonic::service::Routes;

use self::routes::{Request, requests};
use self::traffic::Traffic;
use crate::fixture::{Fixture, Journals, Random, ask_of, pages_of};
use crate::results::{differences, instant_query};

const QUICK_SEEDS: u64 = 4;
const SEEDS: u64 = 80;
const THREADS: u8 = 4;

/// The conditions under which a seed's queries run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Conditions {
    /// Queries and the index job compare every trace with all others.
    SmallTenant,
    /// Too many traces to compare all, so split traces are found by their hints.
    LargeTenant,
    /// Too little memory for some queries.
    TinyBudgets,
    /// An object of the store is lost.
    Fault,
}

#[test]
fn every_read_route_agrees_with_the_model() {
    check_seeds(0..QUICK_SEEDS);
}

#[expect(
    clippy::disallowed_methods,
    reason = "`make model-test` chooses the seeds"
)]
#[test]
#[ignore = "takes long; run by `make test-all`"]
fn every_read_route_agrees_with_the_model_for_many_seeds() {
    let number = |name: &str| {
        std::env::var(name)
            .ok()
            .map(|it| it.parse::<u64>().unwrap())
    };
    let first = number("TAKT_MODEL_FIRST").unwrap_or(QUICK_SEEDS);
    check_seeds(first..first + number("TAKT_MODEL_SEEDS").unwrap_or(SEEDS));
}

fn check_seeds(seeds: Range<u64>) {
    let run = |thread: u8| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let (runtime, own) = (
            runtime.unwrap(),
            seeds.clone().skip(thread.into()).step_by(THREADS.into()),
        );
        Vec::from_iter(own.filter_map(|seed| {
            runtime
                .block_on(Box::pin(check_seed(seed)))
                .into_iter()
                .next()
        }))
    };
    let wrong = std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..THREADS).map(|thread| scope.spawn(move || run(thread))));
        Vec::from_iter(threads.into_iter().flat_map(|it| it.join().unwrap()))
    });
    let first = wrong[..wrong.len().min(8)].join("\n");
    assert!(
        wrong.is_empty(),
        "{} seeds have wrong results:\n{first}",
        wrong.len()
    );
}

/// Returns a description of each wrong result.
async fn check_seed(seed: u64) -> Vec<String> {
    let random = &mut Random(seed);
    let conditions = match seed % 8 {
        0 | 4 | 6 => Conditions::SmallTenant,
        1 | 5 | 7 => Conditions::LargeTenant,
        2 => Conditions::TinyBudgets,
        _ => Conditions::Fault,
    };
    // `None` is a single process.
    let journals = [None, Some(Journals::Bucket), Some(Journals::Kafka)][(seed % 3) as usize];
    let traffic = Traffic::new(random, conditions);
    let count = if journals.is_some() { 3 } else { 2 };
    let fixtures = Vec::from_iter((0..count).map(|_| Fixture::open(Settings::default())));
    for fixture in fixtures.iter().filter(|_| traffic.is_sampled) {
        fixture.sample(TenantId::SINGLE).await;
    }
    let (model, stores) = (&fixtures[0], Vec::from_iter(&fixtures[1..]));
    model.send_at(&traffic.all_spans(), traffic.now).await;
    check_model(model, &traffic).await;
    Box::pin(placement::store(random, &stores, &traffic)).await;
    let executor = Box::pin(start_executor(random, &stores, conditions, journals)).await;

    let is_restricted = random.below(4) == 0;
    let [expected_api, api] = [&model.executor, &executor].map(|it| Api::new(it, is_restricted));
    let may_be_partial = matches!(conditions, Conditions::TinyBudgets | Conditions::Fault);
    let (mut expected, mut found) = (Vec::new(), Vec::new());
    let mut pending = VecDeque::from(requests(random, &traffic));
    while let Some(request) = pending.pop_front() {
        let (of_model, response) = (request.send(&expected_api).await, request.send(&api).await);
        pending.extend(request.second_page(&of_model));
        let is_forbidden = is_restricted && request.label.starts_with("/api/sampling/");
        assert!(
            matches!(of_model.status, 200 | 404) || is_forbidden,
            "{request:?}: {}",
            of_model.text()
        );
        if !(may_be_partial && request.is_marked_incomplete(&response)) {
            expected.push((request.label.clone(), request.comparable(&of_model)));
            found.push((request.label.clone(), request.comparable(&response)));
        }
    }
    drop((api, executor));
    for fixture in fixtures {
        fixture.close().await;
    }
    let case = format!("seed {seed} ({conditions:?}, {journals:?}, restricted: {is_restricted})");
    differences(&case, &found, &expected)
}

/// Checks the model's own results against the generated spans.
async fn check_model(model: &Fixture, traffic: &Traffic) {
    let (api, (start, end)) = (Api::new(&model.executor, false), traffic.whole_range());
    for (filter, expected) in traffic.expected_counts() {
        let query = format!("{filter} | count_over_time() with (extrapolate=false)");
        let result = ask_of(
            &api.http,
            &instant_query(&query, &format!("start={start}&end={end}")),
        )
        .await
        .json();
        let count = result["series"][0].get("value").and_then(Value::as_f64);
        assert_eq!(count.unwrap_or(0.0), expected as f64, "{query}");
    }
    let (trace, spans) = traffic.first_trace();
    let request = Request::get(format!("/api/v2/traces/{trace}"));
    let found = request.comparable(&request.send(&api).await);
    assert_eq!(found["spans"].as_array().map(Vec::len), Some(spans));
}

async fn start_executor(
    random: &mut Random,
    stores: &[&Fixture],
    conditions: Conditions,
    journals: Option<Journals>,
) -> Executor {
    let (placed, mut settings) = (stores[0], Settings::default());
    settings.stream_every = Duration::ZERO;
    match conditions {
        Conditions::SmallTenant => {}
        Conditions::LargeTenant => {
            settings.trace_index_bytes = placement::budget_for_hints(placed).await
        }
        Conditions::TinyBudgets => match random.below(3) {
            0 => settings.query_memory_bytes = 2_000 << random.below(8),
            _ => settings.trace_index_bytes = random.below(300),
        },
        Conditions::Fault => placement::lose_an_object(random, placed).await,
    }
    if random.below(4) == 0 {
        let querier = QuerierService::new(placed.start_process(Settings::default()).executor);
        settings.queriers = vec![placed.serve(Routes::new(querier.into_server())).await];
    }
    match journals {
        None => placed.start_process(settings).executor,
        Some(journals) => {
            Box::pin(placed.start_frontend(settings, journals, stores))
                .await
                .executor
        }
    }
}

/// The HTTP and gRPC APIs of an executor, for one caller.
struct Api {
    http: Router,
    streams: StreamingService,
    filter: Option<Arc<AccessFilter>>,
}

impl Api {
    fn new(executor: &Executor, is_restricted: bool) -> Self {
        let rule = VisibilityRule {
            allow: vec![Selector::parse(r#"{ resource.team = "red" }"#).unwrap()],
            deny: Vec::new(),
        };
        let rules = [(TenantId::for_single_tenant_mode(), vec![rule])].into();
        let filter = is_restricted.then(|| {
            Arc::new(AccessFilter {
                rules,
                redaction: Redaction::default(),
            })
        });
        let http = filter.iter().fold(pages_of(executor), |http, it| {
            http.layer(Extension(Arc::clone(it)))
        });
        Self {
            http,
            streams: StreamingService::new(executor.clone()),
            filter,
        }
    }

    fn grpc_request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = crate::missing_data::lenient(message);
        if let Some(filter) = &self.filter {
            request.extensions_mut().insert(Arc::clone(filter));
        }
        request
    }
}
