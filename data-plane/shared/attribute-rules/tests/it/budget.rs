//! Tests the limits on the work and the memory for one value.

use std::cell::Cell;

use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message as _;
use serde_json::json;
use takt_attribute_rules::{ResultTooLarge, Rewriter, ValueSubject};

use crate::{
    MAX_BYTES, apply_to_attributes, apply_to_text, attribute, ready_made, request_with, rules, text,
};

/// Keeps hundreds of partial matches alive in a long run of ones, and has no small DFA.
const SLOW_PATTERN: &str = "[01]*1[01]{900}[^01]";

fn password_rule() -> Rewriter {
    rules(json!([{ "action": "mask", "pattern": r#""password":"([^"]+)"#, "group": 1 }]))
}

fn body(password: &str, numbers: usize) -> String {
    let readings = "1,".repeat(numbers);
    format!(r#"{{"password":"{password}","note":"a\"b","readings":[{readings}1]}}"#)
}

fn request_with_body(value: &str) -> Vec<u8> {
    let span = Span {
        attributes: vec![attribute("body", text(value))],
        ..Span::default()
    };
    request_with(span).encode_to_vec()
}

/// Returns the memory that a request reserves, and the number of its values that exceed their budget.
fn measure(rewriter: &Rewriter, request: &[u8]) -> (usize, u64) {
    let peak = Cell::new(0);
    let reserve = |bytes: usize| {
        peak.update(|peak| bytes.max(peak));
        true
    };
    let rewritten = rewriter.rewrite_request_within(request, MAX_BYTES, &reserve);
    (peak.get(), rewritten.unwrap().values_over_budget)
}

#[test]
fn a_value_that_needs_too_much_work_is_masked_and_its_neighbours_are_not() {
    let rewriter = rules(json!([{ "action": "hash", "pattern": SLOW_PATTERN }]));
    let slow = "1".repeat(2000);
    let attributes = |value| {
        vec![
            attribute("before", text("1101")),
            attribute("body", text(value)),
            attribute("after", text("1101")),
        ]
    };

    let masked = apply_to_attributes(&rewriter, attributes(&slow));
    assert_eq!(masked, attributes("[masked]"));
    assert_eq!(measure(&rewriter, &request_with_body(&slow)).1, 1);

    let in_query = rewriter.rewrite_query_value(ValueSubject::Text, &slow);
    assert_eq!(in_query.as_deref(), Some("[masked]"));
}

#[test]
fn ordinary_patterns_stay_within_the_budget_on_long_words() {
    let rewriter = rules(json!([{ "action": "mask", "pattern": r"[\w.+-]+@[\w.-]+|\d{4}" }]));
    let masked = apply_to_text(&rewriter, "body", &"1234f".repeat(20_000));
    assert!(masked == "[masked]f".repeat(20_000));

    let word = "é1a".repeat(1000) + &"a".repeat(3000);
    for pattern in [
        r"[\w.]{1,64}@[\w.]{1,255}\.com",
        r"\pL+@\pL+",
        r"(?i)a.{0,40}secret",
    ] {
        let rewriter = rules(json!([{ "action": "mask", "pattern": pattern }]));
        assert!(apply_to_text(&rewriter, "body", &word) == word, "{pattern}");
    }
}

#[test]
fn a_value_that_needs_too_much_memory_is_masked_before_it_gets_it() {
    let rewriter = password_rule();
    let masked = apply_to_text(&rewriter, "body", &body("hunter2", 100_000));
    assert!(masked == body("[masked]", 100_000));

    for numbers in [1 << 20, 10 << 20] {
        let value = body("hunter2", numbers);
        assert!(apply_to_text(&rewriter, "body", &value) == "[masked]");

        let request = request_with_body(&value);
        let (peak, values_over_budget) = measure(&rewriter, &request);
        assert!(peak <= request.len() + (32 << 20), "{peak}");
        assert_eq!(values_over_budget, 1);
    }
}

#[test]
fn a_lack_of_memory_fails_the_request_instead_of_changing_its_result() {
    let (rewriter, request) = (password_rule(), request_with_body(&body("hunter2", 1000)));
    let (peak, _) = measure(&rewriter, &request);
    assert!(peak > 10 * request.len(), "{peak}");

    let within =
        |limit: usize| rewriter.rewrite_request_within(&request, MAX_BYTES, &|it| it <= limit);
    assert_eq!(within(peak), within(usize::MAX));
    for limit in [0, request.len(), peak / 2, peak - 1] {
        assert_eq!(within(limit), Err(ResultTooLarge));
    }
}

#[test]
fn the_memory_for_numbering_keys_is_reserved() {
    let keys = (0..1000).map(|number| number.to_string());
    let keys = keys.chain(["ada@example.com".to_owned()]);
    let span = Span {
        attributes: keys.map(|key| attribute(&key, text(""))).collect(),
        ..Span::default()
    };
    let (peak, _) = measure(&ready_made(), &request_with(span).encode_to_vec());
    assert!(peak > 1000 * size_of::<(Vec<u8>, usize)>(), "{peak}");
}

#[test]
fn matches_in_a_long_run_of_json_whitespace_do_not_read_it_again() {
    let rewriter = rules(json!([{ "action": "drop", "pattern": " " }]));
    let value = format!("[{}1]", " ".repeat(400_000));
    let attributes = vec![attribute("body", text(&value))];
    assert_eq!(apply_to_attributes(&rewriter, attributes), []);
}
