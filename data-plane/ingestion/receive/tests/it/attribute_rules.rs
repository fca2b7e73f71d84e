//! Tests how the receivers handle attribute rules that they cannot apply, that enlarge a request, or that
//! a conversion could hide a value from.

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use takt_model::OverridesPatch;
use takt_model::attribute_rules::RULES_FIELD;
use takt_test_spans::{SpanExt as _, encode, resource, span};

use crate::world::World;

fn set_stored_rules(world: &World, rules: &str) {
    let mut patch = OverridesPatch::default();
    let _invalid_rules_are_marked = patch.set_stored(RULES_FIELD, rules);
    world.limit(|limits| *limits = patch.apply_to(limits));
}

fn request_named(name: &str) -> Vec<u8> {
    encode([resource([span(1_u64, 1_u64).named(name)])])
}

#[tokio::test]
async fn spans_are_rejected_for_a_retry_while_the_rules_cannot_be_applied() {
    let world = World::start().await;
    for rules in [
        r#"[{"name":"a","action":"mask","detect":"kind of a later release"}]"#,
        r#"[{"name":"a","action":"hash","keys":["without.a.secret"]}]"#,
    ] {
        set_stored_rules(&world, rules);
        let response = world.post(request_named("a")).send().await.unwrap();
        assert_eq!(response.status(), 503);
        let message = response.text().await.unwrap();
        assert!(message.contains("cannot apply the attribute rules"));
    }
    assert_eq!(world.stored(), []);
}

#[tokio::test]
async fn a_request_can_grow_up_to_the_size_limit() {
    let world = World::with(|settings| settings.max_decompressed_bytes = 1 << 20).await;
    set_stored_rules(&world, r#"[{"name":"a","action":"mask","pattern":"x"}]"#);

    for (matches, status) in [(100_000, 200), (200_000, 413)] {
        let request = world.post(request_named(&"x".repeat(matches)));
        assert_eq!(request.send().await.unwrap().status(), status);
    }
    let [(_, stored)] = &world.stored()[..] else {
        panic!("only the first request is stored");
    };
    let name = &stored.resource_spans[0].scope_spans[0].spans[0].name;
    assert!(*name == "[masked]".repeat(100_000));
}

#[tokio::test]
async fn a_value_over_its_budget_is_masked_as_a_whole_and_counted() {
    let world = World::start().await;
    let rules = r#"[{"name":"a","action":"mask","pattern":"[01]*1[01]{900}[^01]"}]"#;
    set_stored_rules(&world, rules);

    let request = world.post(request_named(&"1".repeat(2000)));
    assert_eq!(request.send().await.unwrap().status(), 200);
    let (tenant, stored) = world.stored().remove(0);
    let name = &stored.resource_spans[0].scope_spans[0].spans[0].name;
    assert_eq!(name, "[masked]");

    let counter = format!("takt_receive_values_over_budget_total{{tenant=\"{tenant}\"}} 1");
    assert!(world.metrics().contains(&counter), "{}", world.metrics());
}

#[tokio::test]
async fn the_memory_for_searching_a_value_counts_against_the_sender() {
    let world = World::with(|settings| settings.max_in_flight_bytes = 1 << 20).await;
    set_stored_rules(&world, r#"[{"name":"a","action":"mask","pattern":"x"}]"#);

    for (unit, is_accepted) in [("abc", true), ("%20", false)] {
        let request = world.post(request_named(&unit.repeat(60_000)));
        let status = request.send().await.unwrap().status().as_u16();
        match is_accepted {
            true => assert_eq!(status, 200),
            false => assert!(matches!(status, 429 | 503), "{status}"),
        }
    }
    assert_eq!(world.stored().len(), 1);
}

#[tokio::test]
async fn rules_see_a_binary_zipkin_tag_instead_of_its_base64() {
    let thrift: [&[u8]; 7] = [
        b"\x0c\0\0\0\x01",                      // A list of one span
        b"\x0a\0\x01\0\0\0\0\0\0\0\x01",        // Trace ID
        b"\x0a\0\x04\0\0\0\0\0\0\0\x01",        // Span ID
        b"\x0f\0\x08\x0c\0\0\0\x01",            // A list of one tag
        b"\x0b\0\x01\0\0\0\x02to",              // Key
        b"\x0b\0\x02\0\0\0\x0fada@example.com", // Value
        b"\x08\0\x03\0\0\0\x01\0\0",            // The type `BYTES`, and the ends of tag and span
    ];
    for (rules, expected) in [
        ("[]", Value::StringValue("YWRhQGV4YW1wbGUuY29t".to_owned())),
        (
            r#"[{"name":"a","action":"mask","detect":"email"}]"#,
            Value::BytesValue(b"[email]".to_vec()),
        ),
    ] {
        let world = World::start().await;
        set_stored_rules(&world, rules);
        let request = reqwest::Client::new()
            .post(format!("http://{}/api/v1/spans", world.zipkin))
            .header("content-type", "application/x-thrift")
            .body(thrift.concat());
        assert_eq!(request.send().await.unwrap().status(), 202);

        let (_, stored) = world.stored().remove(0);
        let tags = &stored.resource_spans[0].scope_spans[0].spans[0].attributes;
        let tag = tags.iter().find(|tag| tag.key == "to").unwrap();
        assert_eq!(tag.value.clone().unwrap().value, Some(expected));
    }
}
