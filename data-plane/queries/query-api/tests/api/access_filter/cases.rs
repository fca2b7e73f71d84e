//! What random worlds do not try: redactions, time, types, copies, and what is kept.

use std::time::Duration;

use axum::Router;
use futures::future::join_all;
use takt_policy::access_filter::{Redaction, RedactionLevel, VisibilityRule};
use takt_policy::selector::Selector;
use takt_query::Settings;
use tokio::time::Instant;

use super::{escaped, for_caller};
use crate::fixture::{Attribute, Fixture, Where, ask_of, list, span};
use crate::results::search;

#[tokio::test]
async fn of_a_trace_that_is_seen_in_part_the_rest_is_bare_gone_or_the_trace_is() {
    let spans = vec![vec![
        span("1", 1)
            .named("root")
            .of("red")
            .at(100, 500)
            .with("user", "ada"),
        span("1", 2)
            .under(1)
            .named("work")
            .of("blue")
            .at(100, 20)
            .with("user", "eve")
            .failed("why"),
    ]];
    for place in [Where::Live, Where::Blocks] {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&spans, place).await;
        let ask = async |selector: &str, mode, reveal: &str| {
            let rule = VisibilityRule {
                allow: vec![Selector::parse(selector).unwrap()],
                deny: Vec::new(),
            };
            let reveal = [reveal.to_owned()].into();
            let caller = for_caller(&fixture.executor, vec![rule], Redaction { mode, reveal });
            let asked = ask_of(&caller, "/api/traces/1").await;
            (asked.status, asked.text())
        };
        let red = "{ resource.service.name = \"red\" }";
        let (status, text) = ask(red, RedactionLevel::Attributes, "").await;
        assert_eq!(status, 200);
        assert!(text.contains("ada") && text.contains("[hidden]"), "{text}");
        for hidden in ["work", "eve", "blue", "why"] {
            assert!(!text.contains(hidden), "{hidden}: {text}");
        }
        let (_, text) = ask(red, RedactionLevel::Attributes, "resource.service.name").await;
        assert!(text.contains("blue") && !text.contains("eve"), "{text}");
        let (_, text) = ask(red, RedactionLevel::Attributes, "span:name").await;
        assert!(text.contains("work") && !text.contains("blue"), "{text}");
        let (_, text) = ask(red, RedactionLevel::Spans, "span:name").await;
        assert!(text.contains("root") && !text.contains("work"), "{text}");
        let absent = fixture.get("/api/traces/2").await;
        let absent = (absent.status, absent.text());
        assert_eq!(ask(red, RedactionLevel::Hide, "").await, absent);
        let nothing = "{ resource.service.name = \"green\" }";
        for mode in [
            RedactionLevel::Attributes,
            RedactionLevel::Spans,
            RedactionLevel::Hide,
        ] {
            assert_eq!(ask(nothing, mode, "span.user").await, absent);
        }
        fixture.close().await;
    }
}

/// The pages for somebody who sees what a selector selects, or all but that.
pub(crate) fn seeing(fixture: &Fixture, allow: &[&str], deny: &[&str]) -> Router {
    let selectors = |texts: &[&str]| {
        let texts = texts.iter();
        texts.map(|text| Selector::parse(text).unwrap()).collect()
    };
    let rule = VisibilityRule {
        allow: selectors(allow),
        deny: selectors(deny),
    };
    let redaction = Redaction {
        mode: RedactionLevel::Spans,
        ..Redaction::default()
    };
    for_caller(&fixture.executor, vec![rule], redaction)
}

pub(crate) const RED: &str = "{ resource.service.name = \"red\" }";

/// Also for many who ask at once, though it takes work to find out that a trace must not be seen.
#[tokio::test]
async fn how_long_it_takes_does_not_tell_whether_there_is_a_trace() {
    let step = Duration::from_millis(500);
    let mut settings = Settings {
        workers: 1,
        ..Settings::default()
    };
    settings.trace_by_id.not_found_after = step;
    let fixture = Fixture::open(settings);
    let text = "x".repeat(100);
    let many = (0..200).map(|id| span("1", id).at(100, 500).with("text", &*text));
    let others = (2..40).map(|trace| span(&trace.to_string(), 1).with("text", &*text));
    let spans = [many.collect(), others.collect()];
    fixture.fill(&spans, Where::Blocks).await;
    let caller = seeing(&fixture, &[RED], &[]);
    tokio::time::pause();
    for hidden_or_absent in ["/api/traces/1", "/api/traces/ffff"] {
        let asked = Instant::now();
        let asking = (0..10).map(|_| ask_of(&caller, hidden_or_absent));
        for answer in join_all(asking).await {
            assert_eq!(answer.status, 404);
        }
        let steps = asked.elapsed().as_millis() / step.as_millis();
        assert_eq!(steps, 3, "{hidden_or_absent}, four at a time");
    }
    tokio::time::resume();
    fixture.close().await;
}

/// Within a stripe, the mask applies before the conditions of the query.
#[tokio::test]
async fn what_is_read_does_not_depend_on_values_that_must_not_be_seen() {
    let fixture = Fixture::open(Settings::default());
    let secret = span("1", 1).of("blue").at(100, 500).with("card", "4111");
    let seen = span("2", 1).of("red").at(100, 500).with("card", "none");
    fixture.fill(&[vec![secret, seen]], Where::Blocks).await;
    let read = async || {
        let counters = fixture.get("/metrics").await.text();
        let mut lines = counters.lines();
        let line = lines.find(|line| line.contains("bytes_inspected") && !line.starts_with('#'));
        let (_, value) = line.unwrap().rsplit_once(' ').unwrap();
        value.parse::<u64>().unwrap()
    };
    let caller = seeing(&fixture, &[RED], &[]);
    let mut all = Vec::new();
    for card in ["4111", "5500"] {
        let query = escaped(&format!("{{ span.card = \"{card}\" }} | rate()"));
        let before = read().await;
        let question = format!("/api/metrics/query?start=0&end=1000&q={query}");
        let answer = ask_of(&caller, &question).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
        all.push(read().await - before);
    }
    assert!(
        all[0].abs_diff(all[1]) < all[0] / 10,
        "both were read: {all:?}"
    );
    fixture.close().await;
}

#[tokio::test]
async fn nobody_is_refused_for_the_size_of_what_they_must_not_see() {
    let settings = Settings {
        query_memory_bytes: 300_000,
        ..Settings::default()
    };
    let text = |number: u8| format!("{number}{}", "x".repeat(20_000));
    let large = (2..100).map(|id| {
        let large = span("1", id).of("blue").at(100, 500);
        large.with("text", &*text(id))
    });
    let small = span("1", 1).of("red").at(100, 500).with("text", "small");
    let spans: Vec<_> = [small].into_iter().chain(large).collect();
    for place in [Where::Live, Where::Blocks] {
        let fixture = Fixture::open(settings.clone());
        fixture.fill(std::slice::from_ref(&spans), place).await;
        let caller = seeing(&fixture, &[RED], &[]);
        let by_text = escaped("{ } | count_over_time() by (span.text)");
        for question in [
            format!("/api/search?q={}", escaped("{ span.text =~ \".*l\" }")),
            format!("/api/metrics/query?start=0&end=1000&q={by_text}"),
            "/api/traces/1".to_owned(),
        ] {
            let answer = ask_of(&caller, &question).await;
            assert_eq!(answer.status, 200, "{question}: {}", answer.text());
        }
        let answer = fixture.get("/api/traces/1").await;
        assert_eq!(answer.status, 422, "it is too large for who sees it");
        fixture.close().await;
    }
}

/// The order in which they are kept is that of all spans.
#[tokio::test]
async fn the_order_of_attributes_tells_nothing_of_other_spans() {
    for place in [Where::Live, Where::Blocks] {
        let fixture = Fixture::open(Settings::default());
        let hidden = span("1", 2).of("blue").at(100, 500);
        let seen = span("1", 1).of("red").at(100, 500);
        let spans = vec![
            hidden.with("two", "x").with("one", "x"),
            seen.with("one", "x").with("two", "x"),
        ];
        fixture.fill(&[spans], place).await;
        let trace = ask_of(&seeing(&fixture, &[RED], &[]), "/api/traces/1").await;
        let trace = trace.text();
        let at = |key: &str| trace.find(&format!("\"{key}\"")).unwrap();
        assert!(at("one") < at("two"), "{trace}");
        fixture.close().await;
    }
}

#[tokio::test]
async fn callers_with_different_rules_share_no_cached_result() {
    let fixture = Fixture::open(Settings::default());
    let of = |trace, service| span(trace, 1).of(service).at(100, 5);
    let spans = vec![of("1", "red"), of("2", "blue"), of("3", "blue")];
    fixture.fill(&[spans], Where::Blocks).await;

    let query = escaped("{ } | count_over_time()");
    let path = format!("/api/metrics/query?start=0&end=1000&q={query}");
    for _ in 0..2 {
        assert_eq!(fixture.get(&path).await.json()["series"][0]["value"], 3.0);
        for (caller, count) in [
            (seeing(&fixture, &[RED], &[]), 1.0),
            (seeing(&fixture, &[], &[RED]), 2.0),
        ] {
            let result = ask_of(&caller, &path).await.json();
            assert_eq!(result["series"][0]["value"], count);
        }
    }
    fixture.close().await;
}

#[tokio::test]
async fn hidden_spans_affect_no_root_time_or_parent() {
    // The hidden span is the first root, the longest span, and the first with the ID 1.
    let spans = vec![
        span("1", 1).of("blue").named("secret").at(100, 9000),
        span("1", 1).of("red").named("root").at(101, 500),
        span("1", 2).of("red").named("child").under(1).at(101, 20),
    ];
    for place in [Where::Live, Where::Blocks] {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(std::slice::from_ref(&spans), place).await;
        let caller = seeing(&fixture, &[RED], &[]);

        for query in [
            r#"{ name = "root" } > { name = "child" }"#,
            r#"{ rootName = "root" && traceDuration = 500ms }"#,
            "{ span:childCount = 1 }",
        ] {
            let found = ask_of(&caller, &search(query, "")).await.json();
            let trace = &found["traces"][0];
            assert_eq!(trace["rootTraceName"], "root", "{place:?} {query}");
            assert_eq!(trace["durationMs"], 500, "{place:?} {query}");
            assert!(!found.to_string().contains("blue"), "{found}");
        }
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_failure_begins_in_the_deepest_span_that_the_caller_sees() {
    let request = span("1", 1).of("red").at(100, 500).failed("no stock");
    let callee = span("1", 2)
        .of("blue")
        .under(1)
        .at(100, 20)
        .failed("sold out");
    // With `HalfAndHalf`, the trace is split between a block and the live store.
    let requests = [vec![callee], vec![request]];

    for place in [Where::Live, Where::Blocks, Where::HalfAndHalf] {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&requests, place).await;
        let caller = seeing(&fixture, &[RED], &[]);

        for (group, is_hidden) in [("\nsold out", true), ("\nno stock", false)] {
            let path = search(&format!("{{ span:errorGroup = {group:?} }}"), "");
            let unrestricted = fixture.get(&path).await.json();
            let restricted = ask_of(&caller, &path).await.json();
            let found = [unrestricted, restricted].map(|it| it["traces"][0].is_object());
            assert_eq!(found, [is_hidden, !is_hidden], "{place:?} {group:?}");
        }
        fixture.close().await;
    }
}

#[tokio::test]
async fn what_hides_hides_values_of_any_type() {
    let fixture = Fixture::open(Settings::default());
    let of = |id: u8| span("1", id).at(100, 500);
    let spans = vec![
        of(1).with("card", "4111"),
        of(2).with("card", 4111),
        of(3).with("card", 4111.5),
        of(4).with("card", true),
        of(5).with("card", vec!["4111"]),
        of(6).named("plain"),
        of(7).with("card", list(["none".into(), 4111.into()])),
        of(8).with("card", list([1.into(), "4111".into(), true.into()])),
        of(9).with("card", list(["none".into(), list([4111.into()])])),
    ];
    fixture.fill(&[spans], Where::Blocks).await;
    for selector in [
        "{ span.card =~ \".+\" }",
        "{ span.card > 0 }",
        "{ span.card = true }",
    ] {
        let caller = seeing(&fixture, &[], &[selector]);
        let question = format!(
            "/api/search?spss=9&q={}",
            escaped("{ } | select(span.card)")
        );
        let told = ask_of(&caller, &question).await.text();
        assert!(
            told.contains("0606060606060606") && !told.contains("card"),
            "{selector}: {told}"
        );
    }
    fixture.close().await;
}

/// Also where one of several events has it.
#[tokio::test]
async fn what_hides_a_value_leaves_others_of_its_type() {
    let fixture = Fixture::open(Settings::default());
    let of = |id: u8| span("1", id).at(100, 500);
    let with = |id, value: Attribute| {
        of(id)
            .event("paid")
            .saying("card", "none")
            .event("paid")
            .saying("card", value)
    };
    let spans = vec![
        of(1).with("card", "none"),
        of(2).with("card", vec!["none", "any"]),
        of(3).with("card", vec!["none", "4111"]),
        of(4).with("card", list(["none".into(), 1.into()])),
        with(5, "any".into()),
        with(6, "4111".into()),
        with(7, 4111.into()),
        with(8, list(["none".into(), 1.into()])),
    ];
    fixture.fill(&[spans], Where::Blocks).await;
    let denied = ["{ span.card = \"4111\" }", "{ event.card = \"4111\" }"];
    let caller = seeing(&fixture, &[], &denied);
    let question = format!("/api/search?spss=9&q={}", escaped("{ }"));
    let told = ask_of(&caller, &question).await.text();
    let is_told = |id: &u8| told.contains(&format!("{id:02}").repeat(8));
    let seen: Vec<u8> = (1..9).filter(is_told).collect();
    assert_eq!(seen, [1, 2, 5], "{told}");
    fixture.close().await;
}

#[tokio::test]
async fn nobody_takes_the_place_of_a_span_by_sending_another_like_it() {
    let fixture = Fixture::open(Settings::default());
    for (name, place) in [
        ("first", Where::Blocks),
        ("second", Where::Blocks),
        ("third", Where::Live),
    ] {
        let twin = span("1", 1).of("red").named(name).at(100, 500);
        fixture.fill(&[vec![twin]], place).await;
    }
    let trace = fixture.get("/api/traces/1").await.text();
    assert!(trace.contains("first"), "{trace}");
    let query = escaped("{ } | count_over_time() by (name)");
    let question = format!("/api/metrics/query?start=0&end=1000&q={query}");
    let counted = fixture.get(&question).await.text();
    for later in ["second", "third"] {
        assert!(
            !trace.contains(later) && !counted.contains(later),
            "{trace} {counted}"
        );
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_hidden_span_stands_in_for_none_that_is_seen() {
    let fixture = Fixture::open(Settings::default());
    // The same to the nanosecond, in two blocks.
    for service in ["blue", "red"] {
        let twin = span("1", 1).of(service).at(100, 500);
        fixture.fill(&[vec![twin]], Where::Blocks).await;
    }
    for service in ["blue", "red"] {
        let selector = format!("{{ resource.service.name = \"{service}\" }}");
        let rule = VisibilityRule {
            allow: vec![Selector::parse(&selector).unwrap()],
            deny: Vec::new(),
        };
        let caller = for_caller(&fixture.executor, vec![rule], Redaction::default());
        let query = escaped("{ } | count_over_time()");
        let question = format!("/api/metrics/query?start=0&end=1000&q={query}");
        let value = ask_of(&caller, &question).await.json()["series"][0]["value"].clone();
        assert_eq!(value, 1.0, "{service}");
    }
    fixture.close().await;
}
