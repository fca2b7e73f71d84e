//! Tests of policy conditions in TraceQL and OTTL.

use opentelemetry_proto::tonic::trace::v1::span::Event;
use proptest::prelude::*;
use serde_json::json;
use takt_stored::{OttlConditionRule, TraceqlRule};

use super::*;

fn traceql(query: &str) -> PolicySpec {
    policy(Stored::Traceql(TraceqlRule {
        query: query.into(),
    }))
}

fn ottl(text: &str) -> PolicySpec {
    policy(Stored::OttlCondition(OttlConditionRule {
        span: vec![text.into()],
        ..OttlConditionRule::default()
    }))
}

fn of_events(text: &str) -> PolicySpec {
    policy(Stored::OttlCondition(OttlConditionRule {
        span_event: vec![text.into()],
        ..OttlConditionRule::default()
    }))
}

#[test]
fn conditions_mean_what_they_mean_elsewhere() {
    let mut spans = shop();
    spans[1].events = vec![Event {
        name: "exception".into(),
        attributes: vec![attribute("tries", 3)],
        ..Event::default()
    }];
    let holding = [
        traceql("{ status = error && duration > 50ms }"),
        traceql(r#"{ status = error } && { span.http.route =~ "/cart.*" }"#),
        traceql("{ .nothing = 1 } || !{ status = ok }"),
        traceql("{ event.tries > 2 }"),
        ottl(
            r#"attributes["http.response.status_code"] >= 500 and status.code == STATUS_CODE_ERROR"#,
        ),
        ottl(r#"span.attributes["nothing"] != "a" and attributes["nothing"] == nil"#),
        ottl(r#"false and false or attributes["ratio"] > -1"#),
        ottl(r#"IsRootSpan() and IsMatch(attributes["http.route"], "^/cart/\\{")"#),
        ottl(r#"(end_time - start_time) > Duration("99ms")"#),
        ottl(r#"not (resource.attributes["service.name"] != "shop" or kind == SPAN_KIND_SERVER)"#),
        ottl(r#"HasPrefix(trace_state["vendor"], "go")"#),
        of_events(
            r#"name == "exception" and spanevent.attributes["tries"] == 3.0 and span.status.code == 2"#,
        ),
    ];
    let failing = [
        traceql(r#"{ status = error && span.http.route =~ "/cart.*" }"#),
        traceql("!{ status = error }"),
        ottl(r#"attributes["http.response.status_code"] == "503""#),
        ottl(r#"attributes["service.name"] != nil"#),
        ottl(r#"attributes["nothing"] < 1"#),
        ottl("IsRootSpan() and status.code == STATUS_CODE_ERROR"),
        ottl("end_time_unix_nano - start_time_unix_nano > 100000000"),
        of_events(r#"name != "exception""#),
    ];
    for (specs, is_kept) in [(&holding[..], true), (&failing, false)] {
        for set in specs.chunks(1) {
            assert_eq!(
                decide(set, spans.clone()).is_kept,
                is_kept,
                "{:?}",
                set[0].rule
            );
        }
    }
}

#[test]
fn ottl_holds_and_fails_as_in_the_collector() {
    let span = Span {
        trace_state: "a=b".into(),
        ..span([1; 16], [0xab; 8])
    };
    let span = span
        .named("GET /")
        .with_kind(SpanKind::Server)
        .between(5000 * MILLI, 6500 * MILLI)
        .with_attribute("text", "Héllo")
        .with_attribute("digits", "42")
        .with_attribute("int", 7)
        .with_attribute("float", 2.5)
        .with_attribute("flag", true)
        .with_attribute("list", json!(["a", 3]))
        .with_attribute("map", json!({"k": 1}))
        .with_event(Event::default());
    let scope = InstrumentationScope {
        version: "1.0".into(),
        attributes: vec![attribute("k", "v")],
        ..InstrumentationScope::default()
    };
    let columns = columns_of(Some(scope), vec![span]);
    let holds = |text: &str| {
        let condition = crate::ottl::parse(text, crate::ottl::OttlContext::Span);
        condition.unwrap().matches(&columns, 0, &|| true) == Some(true)
    };
    for line in include_str!("ottl.txt")
        .lines()
        .filter(|it| !it.starts_with('#'))
    {
        let (wanted, text) = line.split_once(' ').unwrap();
        let both = (holds(text), holds(&format!("not ({text})")));
        assert_eq!(both, (wanted == "true", wanted == "false"), "{line}");
    }
    let doubled = (0..6).fold("name".to_owned(), |inner, _| {
        format!("Concat([{}], {inner})", ["1"; 100].join(","))
    });
    assert!(!holds(&format!("Len({doubled}) > 0")), "terabytes");
}

#[test]
fn a_span_with_very_many_events_is_given_up_when_its_time_is_over() {
    let events = vec![Event::default(); 1000];
    let (columns, asked) = (
        columns(vec![Span {
            events,
            ..child_span(1)
        }]),
        std::cell::Cell::new(0),
    );
    let policies = policies(&[of_events(r#"name == "none""#)]);
    let still = || asked.replace(asked.get() + 1) < 10;
    assert!(policies.probes.for_batch(&columns, &still).was_aborted());
}

#[test]
fn no_condition_whose_time_a_sender_chooses_is_asked_after_the_time_is_over() {
    let text = Stored::StringAttribute(StringAttributeRule {
        key: "service.name".into(),
        values: vec!["shop".into()],
        ..StringAttributeRule::default()
    });
    let columns = columns(vec![child_span(1)]);
    for (rule, is_timed) in [(text, true), (state("x"), true), (errors(), false)] {
        let policies = policies(&[policy(rule)]);
        assert_eq!(
            policies.probes.for_batch(&columns, &|| false).was_aborted(),
            is_timed
        );
    }
}

#[test]
fn long_texts_are_cut_between_two_characters_and_others_stay() {
    let long = Span {
        name: format!("a{}", "é".repeat(1 << 20)),
        attributes: vec![attribute("text", "b".repeat(1 << 20))],
        ..child_span(1)
    };
    let mut columns = columns(vec![
        long,
        Span {
            name: "short".into(),
            ..child_span(2)
        },
    ]);
    crate::truncate_strings(&mut columns);
    let name = |row: usize| columns.names.text(columns.name[row]);
    assert_eq!((name(0).len(), name(1)), ((64 << 10) - 1, "short"));
    let text = "b".repeat(64 << 10);
    assert!(columns.attrs.get(0, "text") == Some(takt_trace::ValueRef::String(&text)));
}

#[test]
fn what_cannot_be_asked_is_refused_with_the_reason() {
    for (spec, why) in [
        (traceql("{ } >> { }"), "each span as it arrives"),
        (traceql("{ } | count() > 2"), "each span as it arrives"),
        (
            traceql("{ traceDuration > 1s }"),
            "`traceDuration` depends on other spans",
        ),
        (
            traceql("{ span:errorGroup != nil }"),
            "`span:errorGroup` depends on other spans",
        ),
        (ottl("name = 1"), "expected a comparison"),
        (ottl("name"), "compare the value"),
        (ottl("title == 1"), "unknown path `title`"),
        (ottl("spanevent.name == 1"), "unknown path"),
        (ottl("MD5(name) > 1"), "unknown function `MD5`"),
        (
            ottl("Len() > 1"),
            "was called with 0 arguments, but expects 1",
        ),
        (
            ottl(&format!("[{}] == 1", ["name"; 33].join(","))),
            "more than 32 values",
        ),
        (ottl(&"[".repeat(100_000)), "nested more than"),
        (ottl(&"(".repeat(100_000)), "nested more than"),
    ] {
        let told = check_policy(&spec).unwrap_err();
        assert!(told.contains(why), "{told}");
    }
}

proptest! {
    #[test]
    fn no_text_brings_down_who_reads_it(text in r#"(name|not|and|IsMatch|Len|Substring|attributes|true|==|[-+*/()\[\]",\\ 1.é]){0,12}"#) {
        if check_policy(&ottl(&text)).is_ok() {
            decide(&[ottl(&text)], shop());
        }
    }
}

#[test]
fn long_chains_are_refused_or_asked_and_overflow_no_stack() {
    let chain = |part: &str, by: &str| vec![part; 990].join(by);
    assert!(
        check_policy(&traceql(&chain("{}", "||")))
            .unwrap_err()
            .contains("chains more than")
    );
    let others = [
        traceql(&format!("{{{}}}", chain(".a", "||"))),
        ottl(&chain("1<2", " or ").repeat(20)),
        ottl(&format!("{}>0", chain("1-1-1-1-1-1-1-1", "-"))),
    ];
    for set in others.chunks(1).filter(|set| check_policy(&set[0]).is_ok()) {
        decide(set, shop());
    }
}

#[test]
fn keys_and_cases_know_the_fields_that_refinery_makes_of_a_span() {
    use takt_trace::ValueRef;
    let columns = columns(shop());
    let field = |row, name| crate::span::lookup_attribute(&columns, row, name);
    assert_eq!(field(1, "duration_ms"), Some(ValueRef::Float(100.0)));
    assert_eq!(
        [0, 1].map(|row| field(row, "error")),
        [None, Some(ValueRef::Bool(true))]
    );
    assert_eq!(
        [0, 1].map(|row| field(row, "trace.parent_id").is_some()),
        [false, true]
    );
}
