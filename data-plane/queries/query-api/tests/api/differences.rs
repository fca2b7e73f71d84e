//! `/api/differences`: what it ranks first, what it leaves out, and how it samples.

use serde_json::{Value, json};
use takt_model::TenantId;
use takt_query::{MetricsSettings, QuerierService, Settings};
use tonic::service::Routes;

use crate::fixture::{Attribute, Fixture, Random, Span, Where, ask_of, pages_of, span};
use crate::queries::escaped;

pub(crate) const ERRORS: &str = "{ status = error }";
const WINDOW: &str = "start=1&end=10000";

pub(crate) fn path(selection: &str, more: &str) -> String {
    format!(
        "/api/differences?{more}&selection={}&{WINDOW}",
        escaped(selection)
    )
}

fn differences(result: &Value) -> &[Value] {
    result["differences"].as_array().unwrap()
}

pub(crate) fn conditions(result: &Value) -> Vec<&str> {
    let all = differences(result).iter();
    all.map(|it| it["condition"].as_str().unwrap()).collect()
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap()
}

/// Returns the only span of a trace.
fn single(trace: usize) -> Span {
    span(&format!("{:x}", trace + 1), 1).at(100, 5)
}

/// Returns `count` traces of one span, of which the even ones fail and are changed by `mark`.
fn half_failed(count: usize, mark: impl Fn(Span) -> Span) -> Vec<Span> {
    let of = |trace: usize| match trace % 2 {
        0 => mark(single(trace).failed("")),
        _ => single(trace),
    };
    (0..count).map(of).collect()
}

/// Returns 500 traces of one to three spans, of which a tenth are slow. `shard = "s7"` is on 60 % of the slow traces and on 5 % of
/// the others. One route is somewhat more frequent among the slow ones. The other attributes are noise.
fn planted(seed: u64) -> Vec<Span> {
    let (mut random, mut spans) = (Random(seed), Vec::new());
    for trace in 1..=500 {
        let is_slow = random.below(10) == 0;
        let shard = match random.below(100) < if is_slow { 60 } else { 5 } {
            true => 7,
            false => random.below(7),
        };
        let route = match is_slow && random.below(4) == 0 {
            true => "/checkout",
            false => random.of(&["/", "/cart", "/product", "/checkout"]),
        };
        // A few users send many requests, and most send one.
        let users = 1 + random.below(1000);
        let user = format!("u{}", random.below(users));
        let region = random.of(&["eu", "eu", "eu", "us", "us", "ap"]);
        let (is_control, pod) = (random.below(10) == 0, random.below(40));
        for id in (1..=3).take(1 + random.below(3)) {
            let one = span(&format!("{trace:x}"), id)
                .of(random.of(&["web", "cart", "stock"]))
                .at(100, if is_slow { 2000 } else { 20 })
                .with("shard", format!("s{shard}").as_str())
                .with("route", route)
                .with("user", user.as_str())
                .with("region", region)
                .with("pod", format!("p{pod}").as_str())
                .with("request", format!("r{seed}-{trace}").as_str())
                .with("bytes", i64::try_from(random.below(100_000)).unwrap())
                .with("control", is_control);
            let one = if id > 1 { one.under(1) } else { one };
            spans.push(if random.below(100) == 0 {
                one.with("rare", true)
            } else {
                one
            });
        }
    }
    spans
}

#[tokio::test]
async fn a_planted_cause_is_ranked_first_and_a_random_selection_has_no_differences() {
    check_planted_causes(20).await;
}

#[tokio::test]
#[ignore = "takes long; run by `make test-all`"]
async fn a_planted_cause_is_ranked_first_in_95_of_100_data_sets() {
    check_planted_causes(100).await;
}

/// Checks that 95 % of the data sets show the planted cause first, and that 95 % show no
/// difference for a random selection.
async fn check_planted_causes(data_sets: u64) {
    let fixture = Fixture::open(Settings {
        multitenancy_enabled: true,
        ..Settings::default()
    });
    let (mut ranked_first, mut quiet) = (0, 0);
    for seed in 0..data_sets {
        let tenant = format!("seed-{seed}");
        fixture.store_spans(&tenant, &planted(seed)).await;
        let slow = fixture
            .get_as(&tenant, &path("{ duration > 1s }", ""))
            .await
            .json();
        let found = conditions(&slow);
        ranked_first += u64::from(found.first() == Some(&r#"span.shard = "s7""#));
        let is_id = |it: &&str| it.starts_with("span.request") || it.starts_with("span.bytes");
        assert!(!found.iter().any(is_id), "seed {seed}: {found:?}");
        let control = fixture
            .get_as(&tenant, &path("{ .control = true }", ""))
            .await
            .json();
        quiet += u64::from(conditions(&control).is_empty());
    }

    let required = data_sets * 95 / 100;
    assert!(
        ranked_first >= required,
        "ranked first in {ranked_first} runs"
    );
    assert!(quiet >= required, "no differences in {quiet} runs");
    fixture.close().await;
}

#[tokio::test]
async fn the_many_spans_of_one_trace_are_not_a_pattern() {
    let fixture = Fixture::open(Settings::default());
    let mut spans = half_failed(400, |it| it.with("cause", "disk"));
    spans.extend((1..=200).map(|id| span("abcdef", id).at(100, 5).failed("").with("user", "u1")));
    fixture.fill(&[spans], Where::Live).await;
    let result = fixture.get(&path(ERRORS, "")).await.json();
    assert!(!result.to_string().contains("span.user"), "{result}");
    // That trace is half of the selection, so the fractions are far less certain than 400 independent spans would make them.
    let cause = &differences(&result)[0];
    assert_eq!(cause["condition"], r#"span.cause = "disk""#, "{result}");
    assert_eq!(cause["selection"]["fraction"], 0.5);
    assert!(number(&cause["selection"]["low"]) < 0.25, "{result}");
    fixture.close().await;
}

#[tokio::test]
async fn a_circumstance_ranks_above_the_message_that_all_failures_have() {
    let fixture = Fixture::open(Settings::default());
    let request = |trace: usize| match trace % 10 {
        0..=3 => single(trace).failed("timeout").with("version", "new"),
        4 => single(trace).failed("timeout").with("version", "old"),
        _ => single(trace).with("version", "old"),
    };
    let spans = Vec::from_iter((0..400).map(request));
    fixture.fill(&[spans], Where::Live).await;

    let result = fixture.get(&path(ERRORS, "")).await.json();
    assert_eq!(
        conditions(&result),
        [r#"span.version = "new""#, r#"statusMessage = "timeout""#]
    );
    fixture.close().await;
}

#[tokio::test]
async fn the_number_of_children_is_not_a_difference() {
    let fixture = Fixture::open(Settings::default());
    let trace = |trace: usize| {
        let leaf = span(&format!("{:x}", trace + 1), 2).under(1).at(100, 2);
        [single(trace), leaf.failed("").with("cause", "disk")]
    };
    let spans = (0..200).flat_map(trace).collect();
    fixture.fill(&[spans], Where::Live).await;
    let result = fixture.get(&path(ERRORS, "")).await.json();
    assert!(result.to_string().contains("span.cause"), "{result}");
    assert!(!result.to_string().contains("childCount"), "{result}");
    fixture.close().await;
}

#[tokio::test]
async fn every_condition_matches_its_spans_and_equivalent_ones_share_a_row() {
    let fixture = Fixture::open(Settings::default());
    let values = || -> [(&str, Attribute); 7] {
        [
            ("text", "a \"b\" `c` \\ é\n".into()),
            ("odd key", "x".into()),
            ("int", (-7).into()),
            ("float", (-0.5).into()),
            ("nan", f64::NAN.into()),
            ("flag", false.into()),
            ("list", vec!["a", "b"].into()),
        ]
    };
    let mark = |one: Span| {
        let one = values()
            .into_iter()
            .fold(one, |one, (key, value)| one.with(key, value));
        one.of("payment").kind(3)
    };
    let with_id = |(trace, one): (i64, Span)| match trace % 2 {
        0 => one.with("retry_id", trace),
        _ => one.with("cache_key", trace),
    };
    let spans = (0..).zip(half_failed(200, mark)).map(with_id).collect();
    fixture.fill(&[spans], Where::Blocks).await;
    let result = fixture.get(&path(ERRORS, "")).await.json();
    assert_eq!(
        conditions(&result),
        [r#"resource.service.name = "payment""#]
    );
    let first = &differences(&result)[0];
    assert_eq!(first["selection"]["fraction"], 1.0);
    assert_eq!(first["baseline"]["fraction"], 0.0);
    let mut found = Vec::new();
    for property in first["equivalent"].as_array().unwrap() {
        let condition = property["condition"].as_str().unwrap();
        let query = escaped(&format!("{{ {condition} }} | count_over_time()"));
        let count = fixture
            .get(&format!("/api/metrics/query?q={query}&{WINDOW}"))
            .await;
        assert_eq!(count.json()["series"][0]["value"], 100.0, "{condition}");
        found.push(condition);
    }
    for expected in [
        "kind = client",
        "span.int = -7",
        "span.retry_id != nil",
        "span.cache_key = nil",
    ] {
        assert!(found.contains(&expected), "{expected} is not in {found:?}");
    }
    assert_eq!(found.len(), 11, "{found:?}");
    fixture.close().await;
}

#[tokio::test]
async fn an_event_attribute_counts_once_for_each_span_and_a_stack_trace_is_ignored() {
    for place in [Where::Live, Where::Blocks] {
        let fixture = Fixture::open(Settings::default());
        let throw = |one: Span, attempt: i64| {
            one.event("exception")
                .saying("exception.type", "Timeout")
                .saying("exception.stacktrace", "at main")
                .saying("attempt", attempt)
        };
        let mark = |(trace, one): (i64, Span)| match trace % 2 {
            0 => throw(throw(one, trace), trace + 1),
            _ => one,
        };
        let spans = (0..).zip(half_failed(200, |it| it)).map(mark).collect();
        fixture.fill(&[spans], place).await;
        let result = fixture.get(&path(ERRORS, "")).await.json();
        assert_eq!(conditions(&result), [r#"event.exception.type = "Timeout""#]);
        let first = &differences(&result)[0];
        assert_eq!(first["selection"]["fraction"], 1.0);
        assert_eq!(first["equivalent"][0]["condition"], "event.attempt != nil");
        assert!(!result.to_string().contains("stacktrace"), "{result}");
        let selection = format!("{{ {} }}", conditions(&result)[0]);
        let selected = fixture.get(&path(&selection, "")).await.json();
        assert_eq!(selected["selectionSpans"], 100.0);
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_root_attribute_is_a_difference_unless_the_span_has_it_too() {
    let fixture = Fixture::open(Settings::default());
    let trace = |trace: usize| {
        let leaf = span(&format!("{:x}", trace + 1), 2).under(1).at(100, 2);
        match trace % 2 {
            0 => [
                single(trace).with("plan", "free").with("zone", "a"),
                leaf.failed("").with("zone", "a"),
            ],
            _ => [single(trace).with("plan", "paid"), leaf],
        }
    };
    let spans = (0..200).flat_map(trace).collect();
    fixture.fill(&[spans], Where::Blocks).await;
    let result = fixture.get(&path(ERRORS, "")).await.json();
    assert!(!result.to_string().contains("root.span.zone"), "{result}");
    let zone = &differences(&result)[0];
    assert_eq!(zone["condition"], r#"span.zone = "a""#, "{result}");
    let plan = &zone["equivalent"][0];
    assert_eq!(plan["attribute"], "root.span.plan", "{result}");
    assert_eq!(plan["condition"], "true");
    let query = format!("q={}", escaped(plan["query"].as_str().unwrap()));
    let matched = fixture.get(&path(ERRORS, &query)).await.json();
    assert_eq!(matched["selectionSpans"], 100.0);
    assert_eq!(matched["baselineSpans"], 100.0);

    let compare = escaped("{ } | compare({ status = error })");
    let compare = format!("/api/metrics/query_range?q={compare}&start=1&end=201&step=100s");
    let series = fixture.get(&compare).await.json().to_string();
    assert!(series.contains("span.plan"), "{series}");
    assert!(!series.contains("root.span"), "{series}");
    fixture.close().await;
}

#[tokio::test]
async fn a_long_value_is_shown_and_matched_by_its_start() {
    let fixture = Fixture::open(Settings::default());
    let prompt = "Say \"é\" (or `\\d`).\n".repeat(100);
    let mut spans = half_failed(60, |it| it.with("prompt", prompt.as_str()));
    spans.push(single(60).with("prompt", "another"));
    fixture.fill(&[spans], Where::Live).await;
    let result = fixture.get(&path(ERRORS, "")).await.json();
    let shown = differences(&result)[0]["value"].as_str().unwrap();
    assert!(prompt.starts_with(shown.strip_suffix('…').unwrap()));
    let selection = format!("{{ {} }}", conditions(&result)[0]);
    let selected = fixture.get(&path(&selection, "")).await.json();
    assert_eq!(selected["selectionSpans"], 30.0);
    fixture.close().await;
}

#[tokio::test]
async fn a_frequent_value_is_found_among_more_ids_than_compare_keeps() {
    let fixture = Fixture::open(Settings {
        metrics: MetricsSettings {
            max_groups: 100,
            ..MetricsSettings::default()
        },
        ..Settings::default()
    });
    let of = |trace: usize| match trace % 20 {
        0 => single(trace).failed("").with("customer", "zzz"),
        1 => single(trace)
            .failed("")
            .with("customer", trace.to_string().as_str()),
        _ => single(trace).with("customer", trace.to_string().as_str()),
    };
    fixture
        .store_spans(TenantId::SINGLE, &Vec::from_iter((0..5000).map(of)))
        .await;
    let response = fixture.get(&path(ERRORS, "")).await;
    assert_eq!(conditions(&response.json()), [r#"span.customer = "zzz""#]);
    assert_eq!(
        differences(&response.json())[0]["selection"]["fraction"],
        0.5
    );
    assert_eq!(response.partial, None);
    fixture.close().await;
}

/// Stores 48 blocks of 100 traces, 100 seconds apart. Half of the traces fail. Each of 20 flags is set on a fraction of the failed
/// ones that differs from block to block. The block at second 1000 has its own version.
async fn store_uneven_blocks(fixture: &Fixture) {
    let mut random = Random(1);
    for block in 0..48 {
        let percents: [usize; 20] = std::array::from_fn(|_| 45 + random.below(55));
        let mut spans = Vec::new();
        for trace in 0..100 {
            let mut one = single(block * 100 + trace).at(100 + 100 * block as u64, 5);
            one = one.with("version", if block == 9 { "new" } else { "old" });
            if trace % 2 == 0 {
                one = one.failed("");
                for (flag, percent) in percents.iter().enumerate() {
                    if random.below(100) < *percent {
                        one = one.with(&format!("flag{flag}"), true);
                    }
                }
            }
            spans.push(one.named(if block == 9 { "rare" } else { "usual" }));
        }
        fixture.store_spans(TenantId::SINGLE, &spans).await;
    }
}

#[tokio::test]
async fn the_intervals_of_a_sample_cover_the_exact_fractions_and_shrink_as_it_grows() {
    let fixture = Fixture::open(Settings::default());
    store_uneven_blocks(&fixture).await;
    let exact = fixture.get(&path(ERRORS, "sampleSpans=0")).await.json();
    assert!(exact.get("sample").is_none());
    assert_eq!(exact["selectionSpans"], 2400.0);
    let mut widths = Vec::new();
    for spans in [800, 2000] {
        let sampled = fixture
            .get(&path(ERRORS, &format!("sampleSpans={spans}")))
            .await
            .json();
        assert_eq!(
            sampled["sample"],
            json!({"spans": spans, "totalSpans": 4800})
        );
        assert_eq!(sampled["selectionSpans"], 2400.0);
        let (mut covered, mut width) = (0, 0.0);
        for estimate in differences(&sampled) {
            let same = |it: &&Value| it["condition"] == estimate["condition"];
            let truth =
                number(&differences(&exact).iter().find(same).unwrap()["selection"]["fraction"]);
            let [low, high] = ["low", "high"].map(|end| number(&estimate["selection"][end]));
            covered += usize::from((low..=high).contains(&truth));
            width += high - low;
        }
        assert!(
            covered >= 18,
            "{covered} of 20 intervals cover the fraction: {sampled}"
        );
        widths.push(width);
    }
    assert!(widths[1] < 0.75 * widths[0], "{widths:?}");
    fixture.close().await;
}

#[tokio::test]
async fn a_sample_counts_all_spans_although_row_groups_differ_in_size() {
    let fixture = Fixture::open(Settings::default());
    // Each block has row groups of 45, 45 and 10 spans.
    for block in 0..30 {
        let span = |trace: usize| match single(block * 100 + trace).at(100 + block as u64, 5) {
            span if trace.is_multiple_of(2) => span.failed(""),
            span => span,
        };
        let spans = Vec::from_iter((0..100).map(span));
        fixture.store_in_row_groups(&spans, 45).await;
    }
    for size in [1, 500, 1000] {
        let query = path(ERRORS, &format!("sampleSpans={size}"));
        let result = fixture.get(&query).await.json();
        assert_eq!(result["sample"]["totalSpans"], 3000, "{result}");
        let spans = number(&result["selectionSpans"]) + number(&result["baselineSpans"]);
        assert_eq!(spans.round(), 3000.0, "{result}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_sample_does_not_miss_a_rare_or_short_or_recent_selection() {
    let fixture = Fixture::open(Settings::default());
    store_uneven_blocks(&fixture).await;
    let rare = fixture
        .get(&path(r#"{ name = "rare" }"#, "sampleSpans=1"))
        .await
        .json();
    assert_eq!(rare["selectionSpans"], 100.0);
    assert!(rare.get("sample").is_none(), "{rare}");

    let short = path("{ }", "sampleSpans=1&selectionStart=990&selectionEnd=1010");
    let short = fixture.get(&short).await.json();
    assert_eq!(short["selectionSpans"], 100.0);
    assert_eq!(short["sample"]["spans"], 900);
    assert_eq!(conditions(&short)[0], r#"name = "rare""#);

    let recent = (9000..9050).map(|trace| single(trace).at(9000, 3000).with("version", "next"));
    fixture.fill(&[recent.collect()], Where::Live).await;
    let slow = fixture
        .get(&path("{ duration > 1s }", "sampleSpans=1"))
        .await
        .json();
    assert_eq!(slow["selectionSpans"], 50.0);
    assert_eq!(slow["sample"]["spans"], 800);
    assert!(slow.to_string().contains("next"), "{slow}");
    fixture.close().await;
}

#[tokio::test]
async fn a_remote_querier_gives_the_same_differences() {
    let fixture = Fixture::open(Settings::default());
    store_uneven_blocks(&fixture).await;
    let service = QuerierService::new(fixture.executor.clone()).into_server();
    let frontend = pages_of(&fixture.another(Settings {
        queriers: vec![fixture.serve(Routes::new(service)).await],
        ..Settings::default()
    }));
    for size in ["sampleSpans=0", "sampleSpans=1"] {
        let remote = ask_of(&frontend, &path(ERRORS, size)).await.json();
        assert_eq!(differences(&remote).len(), 20);
        assert_eq!(remote, fixture.get(&path(ERRORS, size)).await.json());
    }
    drop(frontend);
    fixture.close().await;
}

#[tokio::test]
async fn sampled_traces_count_with_their_weight() {
    let fixture = Fixture::open(Settings {
        mcp_server_enabled: true,
        ..Settings::default()
    });
    fixture.sample(TenantId::SINGLE).await;
    let of = |trace: usize| match trace % 3 {
        0 => single(trace)
            .failed("")
            .with("cause", "disk")
            .state("ot=th:c"),
        1 => single(trace).failed("").with("cause", "none"),
        _ => single(trace).with("cause", "none").state("ot=th:8"),
    };
    fixture
        .fill(&[(0..300).map(of).collect()], Where::Blocks)
        .await;
    let response = fixture.get(&path(ERRORS, "")).await;
    let result = response.json();
    assert_eq!(result["selectionSpans"], 500.0);
    assert_eq!(result["baselineSpans"], 200.0);
    assert_eq!(differences(&result)[0]["selection"]["fraction"], 0.8);
    assert!(response.warning.unwrap().contains("traces are sampled"));
    let called = crate::mcp::call(&fixture, "find-differences", json!({"selection": ERRORS})).await;
    let note = called["content"][1]["text"].as_str().unwrap();
    assert!(note.starts_with("Warning: traces are sampled"), "{note}");
    let kept = format!("q={}", escaped("{ } with (extrapolate=false)"));
    assert_eq!(
        fixture.get(&path(ERRORS, &kept)).await.json()["selectionSpans"],
        200.0
    );
    fixture.close().await;
}

#[tokio::test]
async fn an_unreadable_block_makes_the_differences_partial() {
    let fixture = Fixture::forgetful(Settings::default());
    let spans = half_failed(400, |it| it.with("cause", "disk"));
    for block in spans.chunks(200) {
        fixture.fill(&[block.to_vec()], Where::Blocks).await;
    }
    fixture.damage(0, "data.parquet");
    let response = fixture.get(&path(ERRORS, "")).await;
    assert_eq!(response.json()["selectionSpans"], 100.0);
    assert_eq!(conditions(&response.json()), [r#"span.cause = "disk""#]);
    assert!(
        response
            .partial
            .unwrap()
            .starts_with("one block was skipped")
    );
    fixture.close().await;
}

#[tokio::test]
async fn the_query_limits_the_compared_spans_also_over_mcp() {
    let fixture = Fixture::open(Settings {
        mcp_server_enabled: true,
        ..Settings::default()
    });
    let mut spans = half_failed(200, |it| it.with("cause", "disk"));
    spans.extend((200..300).map(|trace| single(trace).kind(2).failed("")));
    fixture.fill(&[spans], Where::Live).await;
    let arguments = json!({
        "selection": ERRORS,
        "query": "{ kind = internal }",
        "sample_spans": 0,
        "start": "1970-01-01T00:00:01Z",
        "end": "1970-01-01T01:00:00Z",
    });
    let called = crate::mcp::call(&fixture, "find-differences", arguments).await;
    let result: Value =
        serde_json::from_str(called["content"][0]["text"].as_str().unwrap()).unwrap();
    assert_eq!(result["selectionSpans"], 100.0);
    assert_eq!(conditions(&result), [r#"span.cause = "disk""#]);
    let unknown = json!({"selection": ERRORS, "since": "5m"});
    let called = crate::mcp::call(&fixture, "find-differences", unknown).await;
    assert!(called.to_string().contains("unknown argument"), "{called}");
    // Without a selection or without a baseline, nothing can differ.
    for selection in ["{ }", "{ false }"] {
        assert!(conditions(&fixture.get(&path(selection, "")).await.json()).is_empty());
    }
    fixture.close().await;
}

#[tokio::test]
async fn invalid_parameters_are_rejected() {
    let fixture = Fixture::open(Settings::default());
    let metrics = format!("q={}", escaped("{ } | rate()"));
    for (selection, more, message) in [
        ("", "", "select spans with `selection`"),
        ("{ status = ", "", "invalid selection"),
        ("{ } >> { }", "", "invalid selection"),
        (ERRORS, metrics.as_str(), "remove the metrics function"),
        (ERRORS, "selectionStart=5", "must be set together"),
        (ERRORS, "selectionStart=5&selectionEnd=5", "must be after"),
        (
            ERRORS,
            "selectionStart=20000&selectionEnd=30000",
            "outside the time range",
        ),
        (ERRORS, "limit=0", "invalid limit"),
        (ERRORS, "sampleSpans=-1", "invalid sampleSpans"),
        (ERRORS, "start=20000", "end must be greater than start"),
        (ERRORS, "start=10000", "must"),
        (
            ERRORS,
            "end=9000000",
            "exceeds the maximum allowed duration",
        ),
    ] {
        let response = fixture.get(&path(selection, more)).await;
        assert_eq!(response.status, 400, "{selection} {more}");
        assert!(response.text().contains(message), "{}", response.text());
    }
    fixture.close().await;
}
