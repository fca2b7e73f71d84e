//! `/api/v2/find`: one value as a trace ID and in any attribute.

use serde_json::{Value, json};
use takt_model::TenantId;
use takt_query::Settings;

use crate::access_filter::cases::{RED, seeing};
use crate::fixture::{Asked, Fixture, Span, Where, ask_of, list, span};
use crate::mcp;
use crate::queries::escaped;

/// An order ID that is also a valid trace ID.
const ORDER: &str = "0123456789abcdef0123456789abcdef";
const AWKWARD: &str = "a \"b\" `c` \\ } || { true";

fn orders() -> Vec<Vec<Span>> {
    let of = |trace, id, second| span(trace, id).of("red").named("pay").at(second, 5);
    vec![
        vec![
            of("1", 1, 100).named("POST /order"),
            of("1", 2, 100).under(1).with("order.id", ORDER),
        ],
        vec![
            of("2", 1, 200).event("mail").saying("to", "a+b@x.example"),
            of("2", 2, 200).with("items", list([42.into(), 7.into()])),
        ],
        vec![of("3", 1, 300).with("count", "42").with("note", AWKWARD)],
        vec![of("4", 1, 400).of("blue").with("retry.of", "3")],
    ]
}

fn path(value: &str) -> String {
    format!("/api/v2/find?value={}", escaped(value))
}

/// Returns the matches without leading zeros: `ID` for the trace with that ID, and `ID KEY` for an attribute.
fn matches(response: &Asked) -> Vec<String> {
    assert_eq!(response.status, 200, "{}", response.text());
    let short = |id: &Value| id.as_str().unwrap().trim_start_matches('0').to_owned();
    let body = response.json();
    let mut matches: Vec<String> = body.get("traceId").map(short).into_iter().collect();
    for trace in body["traces"].as_array().unwrap() {
        for key in trace["spans"][0]["attributes"].as_array().unwrap() {
            let (id, key) = (short(&trace["traceId"]), key.as_str().unwrap());
            matches.push(format!("{id} {key}"));
        }
    }
    matches
}

#[tokio::test]
async fn a_value_is_found_as_a_trace_id_and_in_any_attribute() {
    let traceparent = format!("00-{:032x}-00f067aa0ba902b7-01", 2);
    for place in [Where::Live, Where::Blocks, Where::HalfAndHalf] {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&orders(), place).await;
        for (value, expected) in [
            (ORDER, &["1 order.id"][..]),
            (" a+b@x.example\n", &["2 to"]),
            ("42", &["3 count", "2 items"]),
            ("042", &[]),
            ("-42", &[]),
            (AWKWARD, &["3 note"]),
            ("blue", &["4 service.name"]),
            ("3", &["3", "4 retry.of"]),
            (&traceparent, &["2"]),
            ("00000000-0000-0000-0000-000000000002", &["2"]),
        ] {
            let response = fixture.get(&path(value)).await;
            assert_eq!(matches(&response), expected, "{place:?} {value}");
            assert_eq!((response.partial, response.warning), (None, None));
        }
        let expected = json!({
            "traces": [{
                "traceId": format!("{:032x}", 1),
                "rootServiceName": "red",
                "rootTraceName": "POST /order",
                "startTimeUnixNano": "100000000000",
                "durationMs": 5,
                "matched": 1,
                "spans": [{"spanId": "0202020202020202", "service": "red", "name": "pay", "attributes": ["order.id"]}],
            }],
            "dropped": false,
            "query": format!("{{ anyAttribute = `{ORDER}` }}"),
        });
        assert_eq!(fixture.get(&path(ORDER)).await.json(), expected);
        fixture.close().await;
    }
}

#[tokio::test]
async fn the_time_range_and_the_limit_apply_only_to_attributes() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&orders(), Where::Blocks).await;
    let early = fixture.get("/api/v2/find?value=3&start=1&end=150").await;
    assert_eq!(matches(&early), ["3"]);

    let first = fixture.get("/api/v2/find?value=42&limit=1").await;
    assert_eq!(matches(&first), ["3 count"]);
    assert!(first.partial.unwrap().contains("limit of 1"));
    let next = format!("{}&limit=1&page={}", path("42"), first.next_page.unwrap());
    assert_eq!(matches(&fixture.get(&next).await), ["2 items"]);
    fixture.close().await;
}

#[tokio::test]
async fn kept_and_dropped_traces_are_found_together() {
    let fixture = Fixture::open(Settings::default());
    fixture.sample(TenantId::SINGLE).await;
    fixture.fill(&orders(), Where::Blocks).await;
    let dropped = span("5", 1).at(500, 5).with("order.id", "A-1");
    let dropped = [dropped.with("first.order", ORDER)];
    fixture.drop_spans(TenantId::SINGLE, &dropped).await;

    let both = fixture.get(&path(ORDER)).await;
    assert_eq!(matches(&both), ["5 first.order", "1 order.id"]);
    let body = both.json();
    assert_eq!(body["dropped"], false);
    assert_eq!(body["traces"][0]["dropped"], true);
    assert_eq!(body["traces"][1].get("dropped"), None);

    let one = format!("{}&limit=1", path(ORDER));
    let first = fixture.get(&one).await;
    assert_eq!(matches(&first), ["5 first.order"]);
    assert!(first.partial.unwrap().contains("limit of 1"));
    let next = format!("{one}&page={}", first.next_page.unwrap());
    let second = fixture.get(&next).await;
    assert_eq!(matches(&second), ["1 order.id"]);
    assert_eq!(second.next_page, None);

    let response = fixture.get(&path("A-1")).await;
    assert_eq!(matches(&response), ["5 order.id"]);
    let body = response.json();
    assert_eq!(body["dropped"], true);
    let query = escaped(body["query"].as_str().unwrap());
    let search = fixture.get(&format!("/api/search?q={query}")).await;
    assert_eq!(search.json()["traces"][0]["traceID"], "5");

    let restricted = seeing(&fixture, &[RED], &[]);
    assert!(matches(&ask_of(&restricted, &path("A-1")).await).is_empty());
    fixture.close().await;
}

#[tokio::test]
async fn the_pages_list_a_split_trace_and_its_neighbours_once() {
    let fixture = Fixture::open(Settings::default());
    fixture.sample(TenantId::SINGLE).await;
    let order = |trace, id, second| span(trace, id).at(second, 5).with("order.id", "A-1");
    // Trace 1 starts first, but its matching span is the newest, and is in another block.
    for block in [
        vec![span("1", 1).at(100, 5)],
        vec![order("1", 2, 103).under(1), order("2", 1, 102)],
    ] {
        fixture.fill(&[block], Where::Blocks).await;
    }
    let dropped = [order("5", 1, 101)];
    fixture.drop_spans(TenantId::SINGLE, &dropped).await;

    for limit in [1, 2] {
        let first = format!("{}&limit={limit}", path("A-1"));
        let mut next = Some(first.clone());
        let mut listed = Vec::new();
        while let Some(page) = next {
            let response = fixture.get(&page).await;
            listed.extend(matches(&response));
            assert!(listed.len() <= 3, "{listed:?}");
            next = response.next_page.map(|it| format!("{first}&page={it}"));
        }
        listed.sort();
        assert_eq!(listed, ["1 order.id", "2 order.id", "5 order.id"]);
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_label_policy_hides_trace_ids_and_values() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&orders(), Where::Blocks).await;
    let caller = seeing(&fixture, &[RED], &[]);
    assert_eq!(matches(&ask_of(&caller, &path("3")).await), ["3"]);
    for hidden in ["4", "blue"] {
        assert!(matches(&ask_of(&caller, &path(hidden)).await).is_empty());
    }
    fixture.close().await;
}

#[tokio::test]
async fn an_unreadable_block_makes_the_result_partial() {
    let fixture = Fixture::open(Settings::default());
    for request in orders() {
        fixture.fill(&[request], Where::Blocks).await;
    }
    fixture.damage(0, "meta.json");
    let response = fixture.get(&path("42")).await;
    assert_eq!(matches(&response), ["3 count", "2 items"]);
    assert!(response.partial.unwrap().contains("skipped"));
    fixture.close().await;
}

#[tokio::test]
async fn a_trace_id_is_found_even_if_the_search_fails() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&orders(), Where::Blocks).await;
    let response = fixture.get("/api/v2/find?value=3&page=stale").await;
    assert_eq!(matches(&response), ["3"]);
    let reason = response.partial.unwrap();
    assert!(reason.starts_with("the search of attributes failed: "));
    fixture.close().await;
}

#[tokio::test]
async fn invalid_parameters_are_rejected() {
    let fixture = Fixture::open(Settings {
        max_query_expression_size_bytes: 8,
        ..Settings::default()
    });
    for (parameters, reason) in [
        ("", "invalid value: give the trace ID"),
        ("value=+", "invalid value: give the trace ID"),
        ("value=123456789", "9 bytes, and the limit is 8"),
        ("value=x&start=5", "both start and end"),
        ("value=x&limit=0", "invalid limit"),
        ("value=x&page=stale", "invalid page"),
    ] {
        let response = fixture.get(&format!("/api/v2/find?{parameters}")).await;
        assert_eq!(response.status, 400, "{parameters}");
        assert!(response.text().contains(reason), "{}", response.text());
    }
    fixture.close().await;
}

#[tokio::test]
async fn the_mcp_tool_returns_the_same_result() {
    let fixture = Fixture::open(Settings {
        mcp_server_enabled: true,
        ..Settings::default()
    });
    fixture.fill(&orders(), Where::Live).await;
    let result = mcp::call(&fixture, "find-value", json!({"value": ORDER})).await;
    let expected = fixture.get(&path(ORDER)).await;
    assert_eq!(matches(&expected), ["1 order.id"]);
    assert_eq!(result["content"][0]["text"], expected.text());
    fixture.close().await;
}
