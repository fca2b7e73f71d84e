//! A query pays for the columns that it names or returns, and not for the tenant's other keys.
//!
//! The tenant has random traces of one team, and traces of other services. Those have hundreds of
//! attribute keys in a narrow store, and thousands in a wide one.

use std::ops::Range;

use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span};
use takt_query::Settings;
use takt_reference::Corpus;
use takt_reference::random::{QueryGenerator, Rng, TICK, TIME, TraceSize, random_requests};
use takt_test_spans::{SpanExt as _, WithAttributes as _, attribute, event, link, service};

use crate::access_filter::escaped;
use crate::fixture::{Asked, Fixture};
use crate::results::{Results, comparable, differences, instant_query, range_query, search};

const QUICK_QUERIES: u64 = 40;
const MANY_QUERIES: u64 = 2_000;

/// Selects the spans of the random traces.
const OWN_SPANS: &str = r#"resource.team = "own""#;
const OWN_BATCHES: u8 = 40;

const OTHER_SERVICES: usize = 24;
const SPANS_PER_SERVICE: usize = 192;
const SPANS_PER_TRACE: usize = 8;

/// The factors by which the keys of the other services are multiplied.
const NARROW: usize = 1;
const WIDE: usize = 10;

/// The keys of each other service in the narrow store. A common key is in a quarter of the
/// service's spans, which is enough for a column of its own.
const COMMON_KEYS: usize = 2;
const RARE_KEYS: usize = 28;
const RESOURCE_KEYS: usize = 4;
const EVENT_KEYS: usize = 4;
const LINK_KEYS: usize = 2;

/// Time ranges that contain all traces, and only some of them.
const WHOLE_RANGE: &str = "start=1789999996&end=1790000020";
const PARTIAL_RANGE: &str = "start=1790000003&end=1790000006";

/// Returns the random traces, with one span in each request.
fn own_requests() -> Vec<ExportTraceServiceRequest> {
    let mut rng = Rng::new(1);
    let mut requests = Vec::new();

    for batch in 0..OWN_BATCHES {
        for mut request in random_requests(&mut rng, TraceSize::Small) {
            let resource = &mut request.resource_spans[0];
            // All batches have the same trace IDs.
            resource.scope_spans[0].spans[0].trace_id[8] = batch;

            let attributes = &mut resource.resource.get_or_insert_default().attributes;
            attributes.push(attribute("team", "own"));
            requests.push(request);
        }
    }
    requests
}

/// Returns the spans of another service. Only their attribute keys depend on `width`.
fn other_service(number: usize, width: usize) -> ResourceSpans {
    let mut rng = Rng::new(number as u64);
    let mut spans = Vec::new();
    for _ in 0..SPANS_PER_SERVICE / SPANS_PER_TRACE {
        spans.extend(other_trace(&mut rng));
    }

    let key = |kind: &str, at: usize| attribute(format!("service{number}.{kind}.key{at}"), at);
    for at in 0..COMMON_KEYS * width {
        for span in spans.iter_mut().skip(at % 4).step_by(4) {
            span.attributes.push(key("common", at));
        }
    }
    for at in 0..RARE_KEYS * width {
        for span in spans.iter_mut().skip(at % 64).step_by(64) {
            span.attributes.push(key("rare", at));
        }
    }

    let roots = (0..SPANS_PER_SERVICE).step_by(SPANS_PER_TRACE).cycle();
    for (at, root) in roots.clone().take(EVENT_KEYS * width).enumerate() {
        spans[root].events[0].attributes.push(key("event", at));
    }
    for (at, root) in roots.take(LINK_KEYS * width).enumerate() {
        spans[root].links[0].attributes.push(key("link", at));
    }

    let resource_keys = (0..RESOURCE_KEYS * width).map(|at| key("resource", at));
    service(format!("service{number}"), spans).with_attributes(resource_keys)
}

/// Returns a server span with an event and a link, and its children. All have the attribute
/// `plain`, which no other scope has, and a `token` that cannot be compressed.
fn other_trace(rng: &mut Rng) -> Vec<Span> {
    let trace = (u128::from(rng.next_u64()) << 64) | u128::from(rng.next_u64());

    let span = |id: usize| {
        let start = TIME + TICK * (rng.next_u64() % 4096);
        let span = takt_test_spans::span(trace, id)
            .named("call")
            .between(start, start + TICK * (rng.next_u64() % 16))
            .with_attribute("plain", rng.below(2))
            .with_attribute("token", format!("{:016x}", rng.next_u64()));

        if id == 1 {
            span.with_kind(SpanKind::Server)
                .with_event(event("received", start))
                .with_link(link(trace, id))
        } else {
            span.with_kind(SpanKind::Client).child_of(1)
        }
    };
    (1..=SPANS_PER_TRACE).map(span).collect()
}

/// Returns an export request with all spans of the tenant.
fn tenant(width: usize) -> Bytes {
    let own = own_requests().into_iter().flat_map(|it| it.resource_spans);
    let others = (0..OTHER_SERVICES).map(|number| other_service(number, width));
    takt_test_spans::encode(own.chain(others)).into()
}

async fn stored(width: usize) -> Fixture {
    let fixture = Fixture::open(Settings::default());
    Box::pin(fixture.store_request(&tenant(width))).await;
    fixture
}

/// Returns a readable label and a path for each seed. No query names or returns the keys of the
/// other services.
fn random_queries(seeds: Range<u64>) -> Vec<(String, String)> {
    let requests = own_requests();
    let corpus = Corpus::new(&requests);

    let query = |seed: u64| {
        let mut generator = QueryGenerator::new(&corpus, Rng::new(seed));
        let range = if seed.is_multiple_of(3) {
            PARTIAL_RANGE
        } else {
            WHOLE_RANGE
        };

        let (query, path) = match seed % 8 {
            0..3 => {
                let query = generator.search();
                let path = search(&query, &format!("&{range}"));
                (query, path)
            }
            3..6 => {
                let mut query = generator.metrics();
                // `compare()` returns every key of the matching spans.
                if query.contains("compare(") {
                    query = format!("{{ {OWN_SPANS} }} | {query}");
                }
                let path = range_query(&query, &format!("{range}&step=4"));
                (query, path)
            }
            6 => {
                let filter = format!("{{ {OWN_SPANS} && ({}) }}", valid_condition(&mut generator));
                let path = format!("/api/v2/search/tags?{range}&q={}", escaped(&filter));
                (format!("names of {filter}"), path)
            }
            _ => {
                let field = generator.field();
                let filter = format!("{{ {} }}", valid_condition(&mut generator));
                let path = format!(
                    "/api/v2/search/tag/{}/values?{range}&q={}",
                    escaped(&field),
                    escaped(&filter)
                );
                (format!("values of {field} in {filter}"), path)
            }
        };
        (format!("seed {seed}, {range}: {query}"), path)
    };
    seeds.map(query).collect()
}

/// A tag list ignores an invalid filter instead of rejecting it.
fn valid_condition(generator: &mut QueryGenerator<'_, '_>) -> String {
    loop {
        let condition = generator.expression(2);
        if takt_traceql::parse(&format!("{{ {condition} }}")).is_ok() {
            return condition;
        }
    }
}

/// Runs the first query of a new process, and also returns the bytes that it needed from the store.
async fn first_query(fixture: &Fixture, path: &str) -> (Asked, usize) {
    let process = fixture.start_process(Settings::default());
    let response = Box::pin(process.get(path)).await;
    (response, process.needed_bytes())
}

/// Whether a query was accepted. Some random queries have type errors.
fn is_accepted(label: &str, response: &Asked) -> bool {
    let is_expected = matches!(response.status, 200 | 400);
    assert!(is_expected, "{label}: {}", response.text());
    response.status == 200
}

async fn check_bytes(seeds: Range<u64>) {
    let narrow = stored(NARROW).await;
    let wide = stored(WIDE).await;
    let queries = random_queries(seeds);

    let mut wrong = Vec::new();
    let mut expected = Results::new();
    let mut found = Results::new();
    for (label, path) in &queries {
        let (of_narrow, narrow_bytes) = first_query(&narrow, path).await;
        if !is_accepted(label, &of_narrow) {
            continue;
        }

        let (of_wide, wide_bytes) = first_query(&wide, path).await;
        if 2 * wide_bytes > 3 * narrow_bytes {
            wrong.push(format!(
                "{label}\n  reads {narrow_bytes} bytes, and {wide_bytes} with ten times the keys"
            ));
        }
        expected.push((label.clone(), comparable(path, &of_narrow)));
        found.push((label.clone(), comparable(path, &of_wide)));
    }

    wrong.extend(differences("ten times the keys", &found, &expected));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(2 * found.len() > queries.len(), "most queries are invalid");
    narrow.close().await;
    wide.close().await;
}

async fn check_results(seeds: Range<u64>) {
    let blocks = stored(NARROW).await;
    let live = Fixture::open(Settings::default());
    live.send_request(tenant(NARROW)).await;
    let queries = random_queries(seeds);

    let mut expected = Results::new();
    let mut found = Results::new();
    for (label, path) in &queries {
        let of_live = Box::pin(live.get(path)).await;
        if is_accepted(label, &of_live) {
            let of_blocks = Box::pin(blocks.get(path)).await;
            assert_eq!(of_blocks.status, 200, "{label}: {}", of_blocks.text());
            expected.push((label.clone(), comparable(path, &of_live)));
            found.push((label.clone(), comparable(path, &of_blocks)));
        }
    }

    let wrong = differences("blocks", &found, &expected);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(2 * found.len() > queries.len(), "most queries are invalid");
    blocks.close().await;
    live.close().await;
}

#[tokio::test]
async fn random_queries_do_not_pay_for_the_keys_of_other_services() {
    Box::pin(check_bytes(0..QUICK_QUERIES)).await;
}

#[tokio::test]
async fn random_queries_on_blocks_give_the_results_of_live_spans() {
    Box::pin(check_results(0..QUICK_QUERIES)).await;
}

#[tokio::test]
#[ignore = "takes long; run by `make test-all`"]
async fn many_random_queries_give_the_same_results_and_do_not_pay_for_other_keys() {
    Box::pin(check_results(QUICK_QUERIES..MANY_QUERIES)).await;
    Box::pin(check_bytes(QUICK_QUERIES..MANY_QUERIES)).await;
}

/// Returns the number of spans that satisfy `condition`, and the bytes that counting them needs.
async fn count(fixture: &Fixture, condition: &str) -> (usize, usize) {
    let query = format!("{{ {condition} }} | count_over_time()");
    let (response, bytes) = first_query(fixture, &instant_query(&query, WHOLE_RANGE)).await;

    let spans = response.json()["series"][0]["value"].as_f64();
    let spans = spans.unwrap_or_else(|| panic!("{query}: {}", response.text()));
    (spans.to_string().parse().unwrap(), bytes)
}

#[tokio::test]
async fn counting_roots_costs_about_as_much_as_counting_server_spans() {
    let fixture = stored(NARROW).await;

    // No rollup has the attribute, so both queries scan the spans.
    let (roots, root_bytes) = count(&fixture, "nestedSetParent < 0 && span.plain = 1").await;
    let (servers, kind_bytes) = count(&fixture, "kind = server && span.plain = 1").await;
    assert_eq!(roots, servers);
    assert!(
        4 * root_bytes <= 5 * kind_bytes,
        "{root_bytes} bytes for roots, and {kind_bytes} for a kind"
    );
    fixture.close().await;
}

#[tokio::test]
async fn the_tag_names_of_one_service_need_no_attribute_values() {
    let fixture = stored(NARROW).await;

    let filter = escaped(r#"{ resource.service.name = "service3" }"#);
    let path = format!("/api/v2/search/tags?{WHOLE_RANGE}&q={filter}");
    let (response, bytes) = first_query(&fixture, &path).await;
    let names = response.text();
    assert!(names.contains(r#""token""#), "{names}");
    assert_eq!(
        names.matches("service3.").count(),
        COMMON_KEYS + RARE_KEYS + RESOURCE_KEYS + EVENT_KEYS + LINK_KEYS
    );
    assert!(!names.contains("service4."), "{names}");

    // Each token has 8 random bytes.
    let token_bytes = 8 * OTHER_SERVICES * SPANS_PER_SERVICE;
    assert!(bytes < token_bytes / 2, "{bytes} bytes");
    fixture.close().await;
}

#[tokio::test]
async fn an_unscoped_attribute_reads_only_the_scopes_that_have_its_key() {
    let fixture = stored(NARROW).await;

    let scoped = count(&fixture, "span.plain = 1").await;
    assert_eq!(count(&fixture, ".plain = 1").await, scoped);

    // The random traces have `x` in every scope.
    let (_, scoped_bytes) = count(&fixture, "span.x = 1").await;
    let (_, unscoped_bytes) = count(&fixture, ".x = 1").await;
    assert!(unscoped_bytes > scoped_bytes);
    fixture.close().await;
}
