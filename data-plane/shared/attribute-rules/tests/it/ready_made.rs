//! Tests the ready-made rules on values that they must mask, and on values that they must keep.
//!
//! The cases are model-labelled and invented. Card numbers are the issuers' test numbers.

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

use crate::{apply_to_text, apply_to_value, array, ready_made, text};

/// Checks each line of `cases`. The text between `«` and `»` must become `mask`, and the rest must
/// stay as it is. Lines that start with `#` are comments.
fn check_cases(cases: &str, mask: &str) {
    let rewriter = ready_made();
    let mut failures = Vec::new();
    let lines = cases.lines().filter(|line| !line.is_empty());
    for line in lines.filter(|line| !line.starts_with('#')) {
        let parts = line.split(['«', '»']).enumerate();
        let expected: String = parts
            .map(|(at, part)| if at % 2 == 0 { part } else { mask })
            .collect();
        let actual = apply_to_text(&rewriter, "message", &line.replace(['«', '»'], ""));
        if actual != expected {
            failures.push(format!("{line}\n    became {actual}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn e_mail_addresses_are_masked_and_other_at_signs_are_kept() {
    check_cases(include_str!("cases/email.txt"), "[email]");
}

#[test]
fn bearer_tokens_are_masked_and_prose_about_them_is_kept() {
    check_cases(include_str!("cases/bearer.txt"), "[token]");
}

#[test]
fn card_numbers_are_masked_and_other_numbers_are_kept() {
    check_cases(include_str!("cases/card.txt"), "[card]");
}

#[test]
fn the_key_can_show_that_a_value_is_a_token() {
    let rewriter = ready_made();
    for (key, value, expected) in [
        ("access_token", "opaque", "[token]"),
        ("oauth.accessToken", "q7Rk", "[token]"),
        ("http.request.header.x-access-token", "a.b.c", "[token]"),
        ("auth.bearer_token", "Bearer q7Rk2", "Bearer [token]"),
        ("header.authorization", "Bearer opaque", "Bearer [token]"),
        ("header.authorization", "Bearer null", "Bearer null"),
        ("access_token", "not provided", "not provided"),
        ("has_access_token", "true", "true"),
        ("access_token.type", "opaque", "opaque"),
        ("next_token", "q7Rk2mXw9", "q7Rk2mXw9"),
    ] {
        assert_eq!(apply_to_text(&rewriter, key, value), expected, "{key}");
    }

    let header = apply_to_value(&rewriter, "access_token", array([text("opaque")]));
    assert_eq!(header, Some(array([text("[token]")])));
}

#[test]
fn the_first_element_of_a_pair_can_show_that_the_second_is_a_token() {
    let rewriter = ready_made();
    for (name, value, expected) in [
        ("Authorization", "Bearer opaque", "Bearer [token]"),
        ("x-access-token", "opaque", "[token]"),
        ("access_token", "refresh_token", "refresh_token"),
        ("accept", "opaque", "opaque"),
    ] {
        let pair = |value| array([array([text(name), text(value)])]);
        let masked = apply_to_value(&rewriter, "headers", pair(value));
        assert_eq!(masked, Some(pair(expected)));
    }
}

#[test]
fn a_masked_number_becomes_a_string_and_other_numbers_keep_their_type() {
    let rewriter = ready_made();
    for card in [
        Value::IntValue(4_111_111_111_111_111),
        Value::IntValue(378_282_246_310_005),
        Value::DoubleValue(5_555_555_555_554_444.0),
    ] {
        assert_eq!(apply_to_value(&rewriter, "n", card), Some(text("[card]")));
    }

    for number in [
        Value::IntValue(4_111_111_111_111_112),
        Value::IntValue(-4_111_111_111_111_111),
        Value::IntValue(1_700_000_000_000_004),
        Value::IntValue(i64::MAX),
        Value::DoubleValue(0.411_111_111_111_111_1),
        Value::DoubleValue(f64::INFINITY),
        Value::BoolValue(true),
    ] {
        assert_eq!(apply_to_value(&rewriter, "n", number.clone()), Some(number));
    }
}

#[test]
fn a_bare_number_in_json_gets_the_quotes_of_its_level() {
    let rewriter = ready_made();
    for (json, expected) in [
        (r#"{"n": CARD }"#, r#"{"n": "[card]" }"#),
        (r#"{"n":CARD.0}"#, r#"{"n":"[card]"}"#),
        (r#"{"n":CARD"#, r#"{"n":"[card]""#),
        ("[1, CARD,CARD]", r#"[1, "[card]","[card]"]"#),
        (r#"{"p":"C:\\","n":CARD}"#, r#"{"p":"C:\\","n":"[card]"}"#),
        (r#"{"b":"{\"n\":CARD}"}"#, r#"{"b":"{\"n\":\"[card]\"}"}"#),
        (r#"{"m":"saw [CARD, 2]"}"#, r#"{"m":"saw [[card], 2]"}"#),
        ("q=%7B%22n%22%3ACARD%7D", "q=%7B%22n%22%3A%22[card]%22%7D"),
        ("[%22%5C%5C%22,CARD]", "[%22%5C%5C%22,%22[card]%22]"),
        (r#"["%5C",CARD]"#, r#"["%5C","[card]"]"#),
        ("id,CARD,visa", "id,[card],visa"),
        (
            r#"{"access_token":73920184}"#,
            r#"{"access_token":"[token]"}"#,
        ),
    ] {
        let json = json.replace("CARD", "4111111111111111");
        assert_eq!(apply_to_text(&rewriter, "body", &json), expected);
    }
}

#[test]
fn overlapping_matches_leave_no_rest() {
    let rewriter = ready_made();
    for (value, expected) in [
        ("a.4111111111111111.b@example.com", "[email]"),
        ("4111 1111 1111 1111@example.com", "[card]"),
        ("Bearer q7Rk2mXw9@example.com.", "Bearer [email]."),
    ] {
        assert_eq!(apply_to_text(&rewriter, "message", value), expected);
    }
}

#[test]
fn a_match_is_found_after_a_long_run_of_near_matches() {
    let rewriter = ready_made();
    for unit in [
        "@",
        "a@",
        "a@a.",
        "\\",
        "%25",
        "4444 ",
        "4",
        "&#",
        "\"",
        "bearer+",
        "access_token=",
        "a.",
        "4111111111111111x",
        "card4111111111111111x",
        "bearer+a=b%2B",
        "access_token','",
        "access_token\"\ncontent-",
        "a/a@a.bc/",
    ] {
        let value = unit.repeat((1 << 20) / unit.len()) + " ada@example.com";
        assert!(apply_to_text(&rewriter, "message", &value).ends_with(" [email]"));
    }
}

/// Wraps `text` in one layer of an encoding.
fn encode(text: &str, encoding: u8) -> String {
    let percent_encode = |keeps: fn(&u8) -> bool| {
        let escape = |byte: u8| match keeps(&byte) {
            true => char::from(byte).to_string(),
            false => format!("%{byte:02X}"),
        };
        text.bytes().map(escape).collect::<String>()
    };
    match encoding {
        0 => format!("q={}&page=2", percent_encode(u8::is_ascii_alphanumeric)),
        1 => format!("q={}&page=2", percent_encode(|_| false)),
        2 => json!({ "text": text, "page": 2 }).to_string(),
        _ => json!([text]).to_string().replace('@', "\\u0040"),
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 5000,
        rng_seed: RngSeed::Fixed(139),
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_value_is_masked_under_any_three_encodings(
        (value, mask) in prop::sample::select(vec![
            ("zoë.o'hara+news@example.co.uk", "[email]"),
            ("4012 8888 8888 1881", "[card]"),
            ("378282246310005", "[card]"),
        ]),
        before in "[\n\t \"(<=]",
        after in "[\n\t \")>&]",
        encodings in prop::collection::vec(0_u8..4, 0..=3),
    ) {
        let wrap = |value: &str| {
            let plain = format!("x{before}{value}{after}y");
            encodings.iter().fold(plain, |text, encoding| encode(&text, *encoding))
        };
        let masked = apply_to_text(&ready_made(), "message", &wrap(value));

        // The result is the text around the value, exactly as it was encoded.
        let (start, end) = masked.split_once(mask).expect("the value is masked");
        let without_value = wrap("");
        prop_assert_eq!(format!("{start}{end}"), without_value);
    }

    #[test]
    fn json_stays_valid(
        parts in prop::collection::vec(
            prop::sample::select(vec![
                "ada@example.com", "4111111111111111", "Bearer q7Rk2mXw9", "access_token", "\"",
                "\\", "\n", "n", "u0040", "@", ":", ",", "[", "]", "{", "}", " ", "=", "%22", "%5C", "'",
            ]),
            0..12,
        ),
    ) {
        let text = parts.concat();
        let inner = json!({ "text": text, "card": 4_111_111_111_111_111_u64 });
        let outer = json!([text, inner.to_string(), inner]).to_string();

        let masked = apply_to_text(&ready_made(), "body", &outer);
        let parsed: Result<serde_json::Value, _> = serde_json::from_str(&masked);
        prop_assert!(parsed.is_ok(), "{masked}");
        prop_assert_eq!(&parsed?[2]["card"], "[card]", "{}", masked);
    }
}
