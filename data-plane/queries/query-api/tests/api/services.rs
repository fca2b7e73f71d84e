//! The service report and precise percentiles, over live spans, blocks and rollups.

use std::sync::Arc;

use axum::{Extension, Router};
use serde_json::{Value, json};
use takt_model::TenantId;
use takt_policy::access_filter::{AccessFilter, Redaction, VisibilityRule};
use takt_policy::selector::Selector;
use takt_query::{QuerierService, Settings};
use takt_wire::takt::query::v1 as proto;
use tonic::service::Routes;

use crate::fixture::{Fixture, Random, Span, Where, ask_of, pages_of, span, stripes_of};
use crate::queries::escaped;
use crate::results::{instant_query, range_query};

const SINGLE: &str = TenantId::SINGLE;
/// The current period has two minutes, and the period before starts at second 480.
const REPORT: &str = "/api/services?start=600&end=720&points=2";
const SERVER: i32 = 2;
const CLIENT: i32 = 3;
const PRODUCER: i32 = 4;
const CONSUMER: i32 = 5;
/// The promised accuracy of a percentile.
const TOLERANCE: f64 = 0.025;

/// Returns an order: `web` calls `payment`, which queries a database and notifies `mail` through a queue.
fn order(number: u64, second: u64, millis: u64, fails: bool) -> Vec<Span> {
    let trace = format!("{:x}", number + 1);
    let step = |id, service, name, kind| span(&trace, id).of(service).named(name).kind(kind);
    let message = |span: Span| {
        let span = span.with("messaging.system", "kafka").at(second, 1);
        span.with("messaging.destination.name", "orders")
    };
    let charge = step(3, "payment", "charge", SERVER)
        .under(2)
        .at(second, millis);
    let query = step(4, "payment", "SELECT", CLIENT).under(3).at(second, 2);
    vec![
        step(1, "web", "POST /order", SERVER).at(second, 5000),
        step(2, "web", "call payment", CLIENT)
            .under(1)
            .at(second, millis),
        if fails {
            charge.failed("declined")
        } else {
            charge
        },
        query
            .with("db.system", "postgresql")
            .with("db.name", "shop"),
        message(step(5, "payment", "publish", PRODUCER).under(3)),
        message(step(6, "mail", "process", CONSUMER).under(5)),
    ]
}

/// Returns 200 good orders in the period before, and then 200 slower ones of which every tenth fails.
fn incident() -> Vec<Span> {
    let before = (0..200).flat_map(|n| order(n, 590, 100, false));
    let during = (200..400).flat_map(|n| order(n, 660, 300, n % 10 == 0));
    before.chain(during).collect()
}

async fn get(api: &Router, path: &str) -> Value {
    let response = ask_of(api, path).await;
    assert_eq!(response.status, 200, "{}", response.text());
    response.json()
}

async fn report(fixture: &Fixture, parameters: &str) -> Value {
    get(
        &pages_of(&fixture.executor),
        &format!("{REPORT}{parameters}"),
    )
    .await
}

/// Merges all blocks into one that has a rollup.
pub(crate) async fn roll_up(fixture: &Fixture) {
    let maintenance = fixture.maintenance(SINGLE, stripes_of(4096));
    maintenance.merge_all_blocks().await;
    let blocks = maintenance.blocks().await;
    for meta in &blocks.metas {
        let (_, indexed) = blocks.partitions.find_for_block(meta.block).unwrap();
        assert!(indexed.rollups.as_ref().unwrap().tiers[0].detail.is_some());
    }
}

/// Describes the rows of a list by their labels, requests and errors.
fn rows(list: &Value) -> Vec<String> {
    let node = |node: &Value| format!("{}:{}", node["kind"], node["name"]);
    let row = |row: &Value| {
        let label = match row.get("caller") {
            Some(caller) => format!("{} > {}", node(caller), node(&row["callee"])),
            None => row["name"].to_string(),
        };
        let [requests, errors] =
            ["requests", "errors"].map(|key| row["current"][key].as_f64().unwrap_or(0.0));
        format!("{label} {requests} {errors}").replace('"', "")
    };
    list.as_array().unwrap().iter().map(row).collect()
}

#[track_caller]
fn assert_close(found: &Value, expected: f64) {
    let error = (found.as_f64().unwrap() / expected - 1.0).abs();
    assert!(error <= TOLERANCE, "{found} is not close to {expected}");
}

#[tokio::test]
async fn the_report_has_services_operations_and_calls() {
    let fixture = Fixture::open(Settings::default());
    fixture.send(SINGLE, &incident()).await;
    let all = report(&fixture, "").await;
    assert_eq!(all["status"], "COMPLETE");
    assert_eq!(
        rows(&all["services"]),
        ["payment 200 20", "mail 200 0", "web 200 0"]
    );
    assert_eq!(
        rows(&all["edges"]),
        [
            "service:payment > service:mail 200 0",
            "service:payment > database:postgresql/shop 200 0",
            "service:payment > queue:kafka/orders 200 0",
            "service:web > service:payment 200 20",
            "queue:kafka/orders > service:mail 200 0",
        ]
    );
    let payment = &all["services"][0];
    assert_eq!(payment["problems"], json!(["failing", "slower"]));
    assert_eq!(all["services"][1]["problems"], json!([]));
    assert_close(&payment["current"]["rate"], 200.0 / 120.0);
    assert_close(&payment["current"]["p95"], 0.3);
    assert_close(&payment["previous"]["p95"], 0.1);
    // A step includes its end, so second 660 belongs to the first one.
    assert_eq!(payment["series"]["errorRatio"], json!([0.1, null]));
    assert_close(&payment["series"]["rate"][0], 200.0 / 60.0);

    let web = report(&fixture, "&service=web&compare=false").await;
    assert_eq!(rows(&web["services"]), ["web 200 0"]);
    assert_eq!(web["services"][0].get("previous"), None);
    assert_eq!(
        rows(&web["operations"]),
        ["POST /order 200 0", "call payment 200 0"]
    );
    assert_eq!(
        rows(&web["edges"]),
        ["service:web > service:payment 200 20"]
    );

    let failed = report(&fixture, &format!("&q={}", escaped("{ status = error }"))).await;
    assert_eq!(rows(&failed["services"]), ["payment 20 20"]);
    let later = fixture.get("/api/services?start=720&end=840").await.json();
    assert_eq!(later["services"][0]["problems"], json!(["silent"]));
    fixture.close().await;
}

#[tokio::test]
async fn the_service_in_which_errors_begin_ranks_above_its_callers() {
    let fixture = Fixture::open(Settings::default());
    let failures = (1..=5).flat_map(|trace| {
        let request = |id, service| {
            span(&trace.to_string(), id)
                .of(service)
                .kind(SERVER)
                .at(650, 5)
        };
        [
            request(1, "web").failed("bad gateway"),
            request(2, "payment").under(1).failed("declined"),
            request(3, "payment").under(1),
        ]
    });
    fixture.send(SINGLE, &Vec::from_iter(failures)).await;
    let services = &report(&fixture, "").await["services"];
    assert_eq!(rows(services), ["payment 10 5", "web 5 5"]);
    assert_eq!(services[0].get("failingCallee"), None);
    assert_eq!(services[1]["failingCallee"]["name"], "payment");
    fixture.close().await;
}

#[tokio::test]
async fn the_report_says_which_services_have_no_request_spans() {
    let fixture = Fixture::open(Settings::default());
    let step = |id, service| span("1", id).of(service).at(660, 10);
    let spans = vec![step(1, "web"), step(2, "worker").kind(CLIENT)];
    fixture.fill(&[spans], Where::Live).await;
    let report = report(&fixture, "").await;
    let services = report["services"].as_array().unwrap();
    let flagged = services.iter().filter(|it| it["countsAllSpans"] == true);
    assert_eq!(Vec::from_iter(flagged.map(|it| &it["name"])), ["worker"]);
    assert_eq!(services.len(), 2);
    fixture.close().await;
}

#[tokio::test]
async fn the_report_is_the_same_wherever_the_spans_are() {
    let spans = incident();
    let live = Fixture::open(Settings::default());
    live.send(SINGLE, &spans).await;
    let queries = ["", "&service=payment", "&q=%7Bkind%3Dserver%7D"];
    let fixture = Fixture::open(Settings::default());
    let check = async |api: Router, case: &str| {
        for query in queries {
            let found = get(&api, &format!("{REPORT}{query}")).await;
            assert_eq!(found, report(&live, query).await, "{case} {query}");
        }
    };
    // Every trace is split between a block and the live store, and some spans are sent twice.
    let half = |first| Vec::from_iter(spans.iter().skip(first).step_by(2).cloned());
    let requests = [half(0), [half(1), spans[..60].to_vec()].concat()];
    fixture.fill(&requests, Where::HalfAndHalf).await;
    check(pages_of(&fixture.executor), "split").await;
    fixture.store_live(SINGLE).await;
    let querier = QuerierService::new(fixture.executor.clone()).into_server();
    let frontend = fixture.another(Settings {
        queriers: vec![fixture.serve(Routes::new(querier)).await],
        ..Settings::default()
    });
    check(pages_of(&frontend), "two blocks").await;
    roll_up(&fixture).await;
    check(pages_of(&frontend), "rollup").await;

    let process = fixture.start_process(Settings::default());
    assert_eq!(process.get(REPORT).await.json(), report(&live, "").await);
    assert_eq!(process.opened_stripes(), 0, "only the rollup is read");

    let new = order(400, 700, 300, true);
    live.send(SINGLE, &new).await;
    fixture.send(SINGLE, &new).await;
    check(pages_of(&fixture.executor), "rollup and live").await;

    let blocks = fixture.maintenance(SINGLE, stripes_of(4096)).blocks().await;
    let partition = format!("takt/partitions/{}", blocks.partitions.all()[0].id);
    std::fs::remove_file(fixture.object_path(&partition)).unwrap();
    let process = fixture.start_process(Settings::default());
    let found = process.get(REPORT).await.json();
    assert_eq!(found["services"], report(&live, "").await["services"]);
    live.close().await;
    fixture.close().await;
}

#[tokio::test]
async fn traces_that_are_split_between_indexed_blocks_are_counted_without_their_spans() {
    let spans = incident();
    let (live, fixture) = (
        Fixture::open(Settings::default()),
        Fixture::open(Settings::default()),
    );
    live.send(SINGLE, &spans).await;
    // The last 20 orders have spans in both blocks, and the spans of the last two are stored twice.
    let (earlier, split) = spans.split_at(380 * 6);
    let half = |first| Vec::from_iter(split.iter().skip(first).step_by(2).cloned());
    for block in [
        [earlier.to_vec(), half(0)].concat(),
        [half(1), half(0)[18 * 3..].to_vec()].concat(),
    ] {
        fixture.store_spans(SINGLE, &block).await;
    }
    let filter = format!("&q={}", escaped(r#"{ resource.service.name = "payment" }"#));
    let opened_stripes = async || {
        let process = fixture.start_process(Settings::default());
        for query in ["", "&service=payment", filter.as_str()] {
            let found = process.get(&format!("{REPORT}{query}")).await.json();
            assert_eq!(found, report(&live, query).await, "{query}");
        }
        process.opened_stripes()
    };
    let maintenance = fixture.maintenance(SINGLE, stripes_of(4096));
    maintenance.index_each_block().await;
    assert_eq!(Box::pin(opened_stripes()).await, 0);
    maintenance.merge_all_partitions().await;
    assert_eq!(Box::pin(opened_stripes()).await, 0);

    // One trace gains a third part, so the stored counts no longer apply.
    let late = span(&format!("{:x}", 400), 7).of("stock").kind(SERVER);
    let late = [late.under(3).at(660, 1)];
    live.send(SINGLE, &late).await;
    fixture.store_spans(SINGLE, &late).await;
    assert!(Box::pin(opened_stripes()).await > 0);
    maintenance.index_each_block().await;
    maintenance.merge_all_partitions().await;
    assert_eq!(Box::pin(opened_stripes()).await, 0);
    live.close().await;
    fixture.close().await;
}

#[tokio::test]
async fn a_label_policy_gives_the_report_of_the_visible_spans() {
    let spans = incident();
    let rule = VisibilityRule {
        allow: Vec::new(),
        deny: vec![Selector::parse(r#"{ resource.service.name = "payment" }"#).unwrap()],
    };
    let sight = Arc::new(AccessFilter {
        rules: [(TenantId::for_single_tenant_mode(), vec![rule])].into(),
        redaction: Redaction::default(),
    });
    let visible = spans
        .chunks(6)
        .flat_map(|order| [0, 1, 5].map(|at| order[at].clone()));
    let without = Fixture::open(Settings::default());
    without.send(SINGLE, &Vec::from_iter(visible)).await;
    let fixture = Fixture::open(Settings::default());
    fixture.store_spans(SINGLE, &spans[..1800]).await;
    roll_up(&fixture).await;
    fixture.send(SINGLE, &spans[1800..]).await;
    let restricted = pages_of(&fixture.executor).layer(Extension(sight));
    for query in ["", "&service=payment", "&service=web"] {
        let found = get(&restricted, &format!("{REPORT}{query}")).await;
        assert_eq!(found, report(&without, query).await, "{query}");
        assert!(!found.to_string().contains("postgresql"));
    }
    without.close().await;
    fixture.close().await;
}

#[tokio::test]
async fn sampled_spans_count_with_their_weight() {
    let fixture = Fixture::open(Settings::default());
    fixture.sample(SINGLE).await;
    let halved = incident().into_iter().map(|span| span.state("ot=th:8"));
    fixture.store_spans(SINGLE, &Vec::from_iter(halved)).await;
    let scanned = report(&fixture, "&service=payment").await;
    assert_eq!(rows(&scanned["services"]), ["payment 400 40"]);
    assert!(
        rows(&scanned["edges"])
            .iter()
            .all(|it| it.contains(" 400 "))
    );
    assert!(scanned["message"].as_str().unwrap().contains("estimates"));
    roll_up(&fixture).await;
    assert_eq!(report(&fixture, "&service=payment").await, scanned);
    fixture.close().await;
}

#[tokio::test]
async fn an_unreadable_block_makes_the_report_partial() {
    let fixture = Fixture::forgetful(Settings::default());
    for number in [0, 1] {
        let spans = order(number, 650, 100, false);
        fixture.fill(&[spans], Where::Blocks).await;
    }
    fixture.damage(0, "data.parquet");
    let response = fixture.get(&format!("{REPORT}&service=web")).await;
    let found = response.json();
    assert!(response.partial.unwrap().contains("skipped"));
    assert_eq!(found["status"], "PARTIAL", "{found}");
    assert_eq!(rows(&found["services"]), ["web 1 0"]);
    fixture.close().await;
}

#[tokio::test]
async fn invalid_parameters_are_rejected() {
    let fixture = Fixture::open(Settings::default());
    for (path, reason) in [
        ("/api/services?points=241".to_owned(), "points"),
        ("/api/services?compare=yes".to_owned(), "compare"),
        (
            "/api/services?start=20&end=10".to_owned(),
            "end must be greater",
        ),
        (
            "/api/services?since=9000h".to_owned(),
            "maximum allowed duration",
        ),
        (
            format!("/api/services?q={}", escaped("{ } | rate()")),
            "span filter",
        ),
    ] {
        let response = fixture.get(&path).await;
        assert_eq!(response.status, 400, "{path}");
        assert!(response.text().contains(reason), "{}", response.text());
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_filter_that_mixes_operators_gets_a_warning() {
    let fixture = Fixture::open(Settings::default());
    let filter = "%7Bstatus%3Derror%26%26kind%3Dserver%7C%7Ckind%3Dclient%7D";
    let report = report(&fixture, &format!("&q={filter}")).await;
    let message = report["message"].as_str().unwrap();
    assert!(message.contains("have the same precedence"), "{message}");
    fixture.close().await;
}

#[tokio::test]
async fn a_client_cannot_set_the_internal_hints() {
    let fixture = Fixture::open(Settings::default());
    fixture.send(SINGLE, &order(0, 650, 100, false)).await;
    let query = "{ } | count_over_time() with (takt_report_start=10)";
    let found = fixture
        .get(&instant_query(query, "start=600&end=720"))
        .await;
    assert_eq!(found.json()["series"][0]["value"], 6.0);
    fixture.close().await;
}

#[tokio::test]
async fn the_mcp_tool_returns_the_report() {
    let fixture = Fixture::open(crate::mcp::enabled());
    fixture.send(SINGLE, &order(0, 650, 100, false)).await;
    let arguments =
        json!({"service": "web", "start": "1970-01-01T00:10:00Z", "end": "1970-01-01T00:12:00Z"});
    let result = crate::mcp::call(&fixture, "get-services", arguments).await;
    let found: Value =
        serde_json::from_str(result["content"][0]["text"].as_str().unwrap()).unwrap();
    assert_eq!(rows(&found["edges"]), ["service:web > service:payment 1 0"]);
    fixture.close().await;
}

#[tokio::test]
async fn percentiles_are_close_to_the_true_values() {
    const SPANS: usize = 1000;
    // Two modes that are far apart, where interpolation between powers of two is worst.
    let mut random = Random(55);
    let mut millis: Vec<u64> = (0..SPANS)
        .map(|n| match n % 8 {
            0 => 2200 + random.below(300) as u64,
            _ => 9 + random.below(60) as u64,
        })
        .collect();
    let spans = (1..)
        .zip(&millis)
        .map(|(n, millis): (u64, _)| span(&format!("{n:x}"), 1).at(650, *millis));
    let spans = Vec::from_iter(spans);
    millis.sort_unstable();
    let exact = |percent: usize| millis[SPANS * percent / 100 - 1] as f64 / 1e3;
    let quantile = |percent: usize, hints: &str| {
        let query = format!("{{ }} | quantile_over_time(duration, 0.{percent:02}) {hints}");
        range_query(&query, "start=660&end=720&step=60&exemplars=2")
    };
    let value = |result: Value| result["series"][0]["samples"][0]["value"].clone();
    let check = async |api: Router| {
        let totals = get(&api, REPORT).await["services"][0]["current"].clone();
        for percent in [50, 95, 99] {
            assert_close(&totals[format!("p{percent}")], exact(percent));
        }
        for percent in [1, 7, 25, 50, 87, 88, 95, 99] {
            let found = get(&api, &quantile(percent, "")).await;
            assert_close(&value(found), exact(percent));
        }
    };
    let fixture = Fixture::open(Settings::default());
    fixture.send(SINGLE, &spans).await;
    let api = pages_of(&fixture.executor);
    check(api.clone()).await;
    fixture.store_live(SINGLE).await;
    check(api.clone()).await;
    roll_up(&fixture).await;
    let process = fixture.start_process(Settings::default());
    check(pages_of(&process.executor)).await;
    assert_eq!(process.opened_stripes(), 0, "only the rollup is read");

    for hints in ["with (precise=true)", "with (bound=`upper`)"] {
        assert_close(&value(get(&api, &quantile(95, hints)).await), exact(95));
    }
    let tempo = value(get(&api, &quantile(95, "with (precise=false)")).await);
    assert!((tempo.as_f64().unwrap() / exact(95) - 1.0).abs() > 0.1);

    let query = "{ duration > 2s } | histogram_over_time(duration) with (precise=true)";
    let histogram = get(&api, &instant_query(query, "start=600&end=720")).await;
    let counts = histogram["series"].as_array().unwrap().iter();
    let counts = Vec::from_iter(counts.map(|series| series["value"].as_f64().unwrap()));
    assert_eq!((counts.len(), counts.iter().sum::<f64>()), (4, 125.0));
    fixture.close().await;
}

/// A querier that checks its responses as a frontend of release 0.3.0 does for the `precise` hint.
struct MarkerCheck(QuerierService);

#[tonic::async_trait]
impl proto::querier_service_server::QuerierService for MarkerCheck {
    async fn run(
        &self,
        request: tonic::Request<proto::RunRequest>,
    ) -> Result<tonic::Response<proto::RunResponse>, tonic::Status> {
        let response = self.0.run(request).await?;
        match &response.get_ref().found {
            Some(proto::run_response::Found::Metrics(it)) if it.accumulated.len() == 2 => {
                Ok(response)
            }
            _ => Err(tonic::Status::invalid_argument("the marker is missing")),
        }
    }
}

#[tokio::test]
async fn a_querier_computes_precise_percentiles() {
    let fixture = Fixture::open(Settings::default());
    fixture
        .fill(&[order(0, 650, 100, false)], Where::Blocks)
        .await;
    // The condition on the duration rules out rollups.
    let query = "{ duration > 4s } | quantile_over_time(duration, .5) with (precise=true)";
    let path = instant_query(query, "start=600&end=720");
    let querier = MarkerCheck(QuerierService::new(fixture.executor.clone()));
    let querier = proto::querier_service_server::QuerierServiceServer::new(querier);
    let frontend = fixture.another(Settings {
        queriers: vec![fixture.serve(Routes::new(querier)).await],
        ..Settings::default()
    });

    let response = ask_of(&pages_of(&frontend), &path).await;
    assert_close(&response.json()["series"][0]["value"], 5.0);
    fixture.close().await;
}
