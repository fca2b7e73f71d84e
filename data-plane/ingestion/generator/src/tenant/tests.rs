mod graph;
mod limits;
mod removal;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use expect_test::{Expect, expect};
use opentelemetry_proto::tonic::trace::v1::span::SpanKind::{Client, Consumer, Producer, Server};
use prost::Message as _;
use serde_json::{Value as Json, json};
use takt_follower::View;
use takt_journal::{Offset, Record};
use takt_model::{Limits, OverridesPatch, TenantId, UnixNano};
use takt_test_spans::prelude::*;

use crate::collection::SeriesSnapshot;
use crate::state::GeneratorCheckpoint;
use crate::{Format, GeneratorState, Metrics, Settings};

const NOW: UnixNano = UnixNano::from_secs(1_000_000);
const MILLISECOND: u64 = 1_000_000;

struct World {
    state: GeneratorState,
    view: View,
    tenant: TenantId,
    now: UnixNano,
}

impl World {
    /// Creates a generator with overrides of the form `name=value`, relative to `metrics_generator`. The prefixes
    /// `spans.` and `graph.` stand for `processor.span_metrics.` and `processor.service_graphs.`.
    fn new(overrides: &[&str]) -> Self {
        Self::with(Settings::default(), overrides)
    }

    fn with(settings: Settings, overrides: &[&str]) -> Self {
        let state = GeneratorState::new("i", settings, Metrics::default());
        let mut world = Self {
            state,
            view: View::default(),
            tenant: TenantId::for_single_tenant_mode(),
            now: NOW,
        };
        world.configure(overrides);
        world
    }

    fn configure(&mut self, overrides: &[&str]) {
        let mut patch = OverridesPatch::default();
        for (name, value) in overrides.iter().map(|it| it.split_once('=').unwrap()) {
            let name = name
                .replace("spans.", "processor.span_metrics.")
                .replace("graph.", "processor.service_graphs.");
            patch
                .set(&format!("metrics_generator.{name}"), value)
                .unwrap();
        }
        self.view.defaults = patch.apply_to(&Limits::default()).into();
        self.state.apply_overrides(&self.view);
    }

    /// Sends spans to the generator. `resource` is either a service name or an object with all resource attributes.
    fn send(&mut self, resource: Json, spans: impl IntoIterator<Item = Span>) {
        let resource_spans = match resource {
            Json::String(name) => service(name, spans),
            attributes => {
                takt_test_spans::resource(spans).with_attributes(json_attributes(attributes))
            }
        };
        let body = encode([resource_spans]).into();
        let record = Record {
            offset: Offset(0),
            tenant: self.tenant.clone(),
            received: self.now,
            origin: None,
            body,
        };
        self.state.process_record(&record, &self.view);
    }

    fn wait(&mut self, seconds: u64) {
        self.now = self.now.plus(Duration::from_secs(seconds));
        self.state.advance_time(self.now);
    }

    fn restart(&mut self) {
        let packed = self
            .state
            .encode_checkpoint(&GeneratorCheckpoint::default())
            .unwrap();
        self.state = GeneratorState::new("i", Settings::default(), Metrics::default());
        self.state.restore(
            GeneratorCheckpoint::from_compressed(&packed)
                .unwrap()
                .tenants,
            &self.view,
        );
    }

    /// Returns the sorted sample lines that contain `part`, without the instance label that all series have.
    fn lines(&self, part: &str) -> Vec<String> {
        let text = self.state.render(&self.tenant, Format::OpenMetrics);
        let lines = text
            .lines()
            .filter(|line| !line.starts_with('#') && line.contains(part));
        let mut lines: Vec<_> = lines
            .map(|line| line.replace(",__metrics_gen_instance=\"i\"", ""))
            .collect();
        lines.sort();
        lines
    }

    fn check(&self, part: &str, expected: &Expect) {
        expected.assert_eq(&(self.lines(part).join("\n") + "\n"));
    }

    fn sum(&self, part: &str) -> f64 {
        let value = |line: &String| {
            line.split(" # ")
                .next()?
                .rsplit(' ')
                .next()?
                .parse::<f64>()
                .ok()
        };
        self.lines(part).iter().filter_map(value).sum()
    }
}

/// Returns a new span ID, so that the span is no repeat of another.
fn new_span_id() -> Vec<u8> {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    span_id(NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Returns a new span that lasts 100 ms and ends at `NOW`. `own` is an object with its
/// attributes, or null.
fn recent_span(name: &str, own: Json) -> Span {
    let attributes = if own.is_null() {
        Vec::new()
    } else {
        json_attributes(own)
    };
    span(0xabc, new_span_id())
        .named(name)
        .between(NOW.0 - 100 * MILLISECOND, NOW.0)
        .with_attributes(attributes)
}

/// Returns the client or server span of the call with the number `call`. With 0, the span belongs to no call.
fn half(kind: SpanKind, call: u8, own: Json) -> Span {
    let id = if call == 0 { Vec::new() } else { vec![call; 8] };
    let (span_id, parent_span_id) = if matches!(kind, Server | Consumer) {
        (new_span_id(), id)
    } else {
        (id, vec![98; 8])
    };
    Span {
        kind: kind.into(),
        span_id,
        parent_span_id,
        ..recent_span("", own)
    }
}

fn failed(span: Span) -> Span {
    span.failed("a \"b\"\n\\\0")
}

const NAME_ONLY: &str =
    r#"spans.intrinsic_dimensions={"service":false,"span_kind":false,"status_code":false}"#;

#[test]
fn a_span_is_a_call_a_latency_and_a_size() {
    let mut world = World::new(&[
        "processors=span-metrics",
        "spans.histogram_buckets=0.05,0.1,1",
    ]);
    let reversed = Span {
        start_time_unix_nano: NOW.0 + 5,
        ..recent_span("get", Json::Null)
    };
    let late = Span {
        end_time_unix_nano: NOW.0 - 300_001 * MILLISECOND,
        ..recent_span("late", Json::Null)
    };
    world.send(
        json!("cart"),
        [recent_span("get", Json::Null), reversed, late],
    );
    world.check("", &expect![[r#"
        traces_spanmetrics_calls_total{service="cart",span_kind="SPAN_KIND_UNSPECIFIED",span_name="get",status_code="STATUS_CODE_UNSET"} 2
        traces_spanmetrics_latency_bucket{service="cart",span_kind="SPAN_KIND_UNSPECIFIED",span_name="get",status_code="STATUS_CODE_UNSET",le="+Inf"} 2
        traces_spanmetrics_latency_bucket{service="cart",span_kind="SPAN_KIND_UNSPECIFIED",span_name="get",status_code="STATUS_CODE_UNSET",le="0.05"} 1 # {traceID="abc"} 0 1000000.000
        traces_spanmetrics_latency_bucket{service="cart",span_kind="SPAN_KIND_UNSPECIFIED",span_name="get",status_code="STATUS_CODE_UNSET",le="0.1"} 2 # {traceID="abc"} 0.1 1000000.000
        traces_spanmetrics_latency_bucket{service="cart",span_kind="SPAN_KIND_UNSPECIFIED",span_name="get",status_code="STATUS_CODE_UNSET",le="1"} 2
        traces_spanmetrics_latency_count{service="cart",span_kind="SPAN_KIND_UNSPECIFIED",span_name="get",status_code="STATUS_CODE_UNSET"} 2
        traces_spanmetrics_latency_sum{service="cart",span_kind="SPAN_KIND_UNSPECIFIED",span_name="get",status_code="STATUS_CODE_UNSET"} 0.1
        traces_spanmetrics_size_total{service="cart",span_kind="SPAN_KIND_UNSPECIFIED",span_name="get",status_code="STATUS_CODE_UNSET"} 102
    "#]]);
}

#[test]
fn labels_come_from_the_resource_first_and_never_take_a_name_that_is_taken() {
    let settings = Settings {
        tenant_label: Some("tenant".to_owned()),
        ..Settings::default()
    };
    let mut world = World::with(
        settings,
        &[
            "processors=span-metrics-count,host-info",
            "spans.dimensions=http.status,both,le,service,tenant,list,missing",
            r#"spans.dimension_mappings=[{"name":"joined","source_labels":["both","missing","http.status"],"join":"/"}]"#,
            r#"spans.intrinsic_dimensions={"status_message":true,"span_kind":false}"#,
            "spans.enable_target_info=true",
            "spans.target_info_excluded_dimensions=both",
        ],
    );
    let resource = json!({ "service.name": "cart", "service.namespace": "shop", "service.instance.id": "7", "both": "resource", "host.id": "h", "job": "own", "1st": "x" });
    let own = json!({ "http.status": 200, "both": "span", "le": 0.5, "service": true, "tenant": "bank", "list": ["a", 1, [false]] });
    world.send(resource, [failed(recent_span("get", own))]);
    world.send(json!("bare"), [recent_span("get", Json::Null)]);
    world.check("", &expect![[r#"
        traces_host_info{grafana_host_id="h",host_source="host.id",tenant="single-tenant"} 1
        traces_spanmetrics_calls_total{__le="0.5",__service="true",__tenant="bank",both="resource",http_status="200",instance="7",job="shop/cart",joined="resource/200",list="[\"a\",1,[false]]",service="cart",span_name="get",status_code="STATUS_CODE_ERROR",status_message="a \"b\"\n\\�",tenant="single-tenant"} 1
        traces_spanmetrics_calls_total{job="bare",service="bare",span_name="get",status_code="STATUS_CODE_UNSET",tenant="single-tenant"} 1
        traces_target_info{__job="own",host_id="h",instance="7",job="shop/cart",tenant="single-tenant"} 1
    "#]]);
}

#[test]
fn policies_exclude_first_then_include_any_or_all() {
    let policy = |how: &str, by: &str, key: &str, value: Json| json!({ how: { "match_type": by, "attributes": [{ "key": key, "value": value }] } });
    let named = |how, pattern| policy(how, "regex", "name", json!(pattern));
    for (policies, expected) in [
        (json!([]), "ab bc cd"),
        (json!([named("include", "b")]), "ab bc"),
        (json!([named("include", "b"), named("include", "c")]), "bc"),
        (
            json!([named("include_any", "a"), named("include_any", "d")]),
            "ab cd",
        ),
        (
            json!([
                named("include_any", "a"),
                named("include", "c"),
                named("exclude", "d")
            ]),
            "ab bc",
        ),
        (
            json!([policy("include", "strict", "span.n", json!(1))]),
            "ab",
        ),
        (
            json!([policy("include", "strict", "span.n", json!(1.0))]),
            "bc",
        ),
        (
            json!([policy("include", "regex", "span.n", json!("1"))]),
            "cd",
        ),
        (
            json!([policy(
                "exclude",
                "strict",
                "status",
                json!("STATUS_CODE_ERROR")
            )]),
            "ab bc",
        ),
        (
            json!([policy(
                "exclude",
                "strict",
                "resource.service.name",
                json!("cart")
            )]),
            "",
        ),
    ] {
        let mut world = World::new(&[
            "processors=span-metrics-count",
            NAME_ONLY,
            &format!("spans.filter_policies={policies}"),
        ]);
        world.send(
            json!("cart"),
            [
                recent_span("ab", json!({ "n": 1 })),
                recent_span("bc", json!({ "n": 1.0 })),
                failed(recent_span("cd", json!({ "n": "1" }))),
            ],
        );
        let lines = world.lines("");
        let names: Vec<_> = lines
            .iter()
            .filter_map(|line| line.split('"').nth(1))
            .collect();
        assert_eq!(names.join(" "), expected, "{policies}");
    }
}

#[test]
fn a_sampled_span_stands_for_others_but_for_their_size() {
    let mut world = World::new(&[
        "processors=span-metrics",
        NAME_ONLY,
        "spans.span_multiplier_key=p",
    ]);
    let by_state = Span {
        trace_state: "ot=th:c".to_owned(),
        ..recent_span("state", json!({ "p": 0.5 }))
    };
    let bytes = by_state.encoded_len() as f64;
    world.send(
        json!("a"),
        [
            by_state,
            recent_span("key", json!({ "p": 0.1 })),
            recent_span("tiny", json!({ "p": 1e-320 })),
            recent_span("small", json!({ "p": 1e-30 })),
            recent_span("negative", json!({ "p": -1.0 })),
        ],
    );
    for (name, weight) in [
        ("state", 4.0),
        ("key", 10.0),
        ("tiny", 1.0),
        ("small", 16_777_216.0),
        ("negative", 1.0),
    ] {
        for metric in ["calls_total", "latency_count"] {
            assert_eq!(
                world.sum(&format!("{metric}{{span_name=\"{name}\"")),
                weight,
                "{name}"
            );
        }
    }
    assert_eq!(world.sum("size_total{span_name=\"state\""), bytes);
}

#[test]
fn counters_outlast_other_overrides_and_a_request_that_comes_again() {
    let mut world = World::new(&["processors=span-metrics"]);
    let retried = recent_span("one", Json::Null);
    world.send(json!("a"), [retried.clone()]);
    world.restart();
    world.send(json!("a"), [retried]);
    world.configure(&[
        "processors=span-metrics-count,span-metrics-latency",
        "spans.histogram_buckets=1",
        "spans.dimensions=absent",
    ]);
    world.send(
        json!("a"),
        [Span {
            span_id: vec![1; 8],
            ..recent_span("one", Json::Null)
        }],
    );
    assert_eq!(
        ["calls_total", "latency_count", "size_total"].map(|it| world.sum(it)),
        [2.0, 1.0, 0.0]
    );
    assert_eq!(world.lines("calls_total").len(), 1);
    world.configure(&[]);
    assert_eq!(world.lines("").len(), 0);
}

#[test]
fn a_span_counts_once_in_any_batch_even_if_its_retry_takes_minutes() {
    let mut world = World::new(&["processors=span-metrics-count"]);
    let [first, second, third] = [(); 3].map(|()| recent_span("one", Json::Null));
    world.send(json!("a"), [first.clone(), second.clone()]);
    world.wait(290);
    world.send(json!("a"), [second, third]);
    world.send(json!("a"), [first]);
    assert_eq!(world.sum("calls_total"), 3.0);
}

#[test]
fn a_series_is_new_once_and_ends_when_it_is_stale_and_sent() {
    let mut world = World::new(&["processors=span-metrics-count"]);
    let collect = |world: &mut World, seconds| {
        world.wait(seconds);
        let records = world.state.collect(world.now, Some(0), true);
        world.restart();
        let piece =
            SeriesSnapshot::decode(&*zstd::decode_all(&*records.first()?.body).unwrap()).unwrap();
        let point = &piece.entities[0].points[0];
        Some((
            point.value,
            point.is_new.then_some(piece.at - piece.zero_at),
        ))
    };
    world.send(json!("a"), [recent_span("one", Json::Null)]);
    let collected = [0, 5, 1, 15].map(|seconds| collect(&mut world, seconds));
    assert_eq!(
        collected,
        [None, Some((1.0, Some(4999))), None, Some((1.0, None))]
    );
    world.send(json!("a"), [recent_span("one", json!({ "again": true }))]);
    let after_an_outage = [3600, 15].map(|seconds| collect(&mut world, seconds));
    assert_eq!(
        (after_an_outage, world.lines("").len()),
        ([Some((2.0, None)), None], 0)
    );
}

#[test]
fn series_and_halves_from_a_clock_that_was_ahead_end_when_it_is_corrected() {
    let mut world = World::new(&["processors=service-graphs"]);
    world.wait(365 * 86_400);
    let client = Span {
        start_time_unix_nano: world.now.0,
        end_time_unix_nano: world.now.0,
        ..half(Client, 1, json!({ "peer.service": "pg" }))
    };
    let later = Span {
        span_id: vec![9; 8],
        ..client.clone()
    };
    world.send(json!("a"), [client]);
    world.wait(11);
    world.state.collect(world.now, None, false);
    world.send(json!("b"), [later]);
    let calls = |world: &World| world.sum("request_total");
    assert_eq!(calls(&world), 1.0);

    world.restart();
    world.now = NOW;
    world.wait(1);
    world.state.collect(world.now, None, false);
    assert_eq!(world.lines("client=\"a\""), [""; 0]);
    assert_eq!(calls(&world), 1.0, "the wait of the second call has ended");
}

#[test]
fn a_tenant_that_may_not_read_has_no_series() {
    let mut world = World::new(&["processors=span-metrics-count"]);
    world.send(json!("a"), [recent_span("one", Json::Null)]);
    world.view.unknown = takt_follower::UnknownTenantPolicy::Reject;
    world.state.apply_overrides(&world.view);
    world.send(json!("a"), [recent_span("two", Json::Null)]);
    assert_eq!(world.lines("").len(), 0);
}

#[test]
fn names_are_learned_across_a_restart_and_filters_see_them_as_they_came() {
    let admin = r#"[{"exclude":{"match_type":"strict","attributes":[{"key":"name","value":"GET /users/admin"}]}}]"#;
    let mut world = World::new(&[
        "processors=span-metrics-count",
        "span_name_sanitization=enabled",
        &format!("spans.filter_policies={admin}"),
    ]);
    let user =
        |number: usize| recent_span(&format!("GET /users/{}", "x".repeat(number)), json!({}));
    world.send(json!("shop"), (1..=60).map(user));
    world.restart();
    world.send(json!("shop"), (61..=150).map(user));
    world.send(json!("shop"), [recent_span("GET /users/admin", json!({}))]);
    assert_eq!(world.lines("calls_total").len(), 101);
    assert_eq!(world.sum("GET /users/<_>"), 50.0);
}

#[test]
fn a_resource_can_say_that_its_spans_do_not_count() {
    let mut world = World::new(&["processors=span-metrics-count,service-graphs"]);
    for says in [json!("false"), json!(false), json!(true)] {
        let resource = json!({ "service.name": "shop", "takt.generate_metrics": says });
        world.send(resource, [half(Server, 0, json!({}))]);
    }
    assert_eq!(
        ["calls_total", "request_total"].map(|it| world.sum(it)),
        [1.0, 1.0]
    );
}

#[test]
fn labels_are_cut_as_the_stored_attributes_are() {
    let mut world = World::new(&[
        "processors=span-metrics-count",
        "spans.dimensions=own",
        "spans.enable_target_info=true",
    ]);
    let mut limits = Limits::clone(&world.view.defaults);
    limits.max_attribute_bytes = takt_model::ByteSize(12);
    world.view.defaults = limits.into();
    let (long, short) = ("0123456789aß and more", r#"="0123456789a""#);
    let resource = json!({ "service.name": "shop", "team": long });
    world.send(resource, [recent_span("one", json!({ "own": long }))]);
    for label in ["own", "team"] {
        assert_eq!(world.sum(&format!("{label}{short}")), 1.0, "{label}");
    }
}
