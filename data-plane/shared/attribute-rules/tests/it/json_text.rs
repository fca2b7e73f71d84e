//! Tests that patterns keep JSON text valid, whatever they match.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use crate::{apply_to_text, rules};

#[test]
fn a_match_replaces_the_values_that_it_covers_and_keeps_the_syntax() {
    for (pattern, text, expected) in [
        (
            r#""pin":"[^"]*""#,
            r#"{"pin":"12","a":1}"#,
            r#"{"[masked]":"[masked]","a":1}"#,
        ),
        (r#""12""#, r#"{"pin":"12"}"#, r#"{"pin":"[masked]"}"#),
        (
            r"pin=\S+",
            r#"["pin=12",true,{}] "#,
            r#"["[masked]","[masked]",{}] "#,
        ),
        (r"b\\", r#"["ab\"c"]"#, r#"["a[masked]\"c"]"#),
        ("ul", r#"{"a":null}"#, r#"{"a":"[masked]"}"#),
        (r#"2","#, r#"["[\"12\",3]"]"#, r#"["[\"1[masked]\",3]"]"#),
        ("true", r#"["{\"a\":true}"]"#, r#"["{\"a\":\"[masked]\"}"]"#),
        (
            r#""12""#,
            r#"pin "12" is no JSON"#,
            "pin [masked] is no JSON",
        ),
    ] {
        let rewriter = rules(json!([{ "action": "mask", "pattern": pattern }]));
        assert_eq!(
            apply_to_text(&rewriter, "body", text),
            expected,
            "{pattern}"
        );
    }
}

fn documents() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        (-9999..9999).prop_map(|number| Value::from(f64::from(number) / 8.0)),
        r#"([ab1=,:" \\\n]|%22|%5C|é){0,8}"#.prop_map(Value::from),
    ];
    let value = leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            (r#"[ab"]{1,3}"#, inner.clone()).prop_map(|(key, value)| json!({ key: value })),
            inner.prop_map(|value| Value::from(json!([value]).to_string())),
        ]
    });
    prop::collection::vec(value, 1..4).prop_map(Value::from)
}

/// Checks that `text` is JSON, and so is each string in it that starts like an array of values.
fn assert_valid(text: &str, original: &str) {
    let parsed = serde_json::from_str::<Value>(text);
    assert!(parsed.is_ok(), "{original} became {text}");

    let mut values = vec![parsed.unwrap()];
    while let Some(value) = values.pop() {
        match value {
            Value::Array(elements) => values.extend(elements),
            Value::Object(fields) => values.extend(fields.into_values()),
            Value::String(nested) if nested.starts_with("[\"") => assert_valid(&nested, original),
            _ => {}
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2000,
        rng_seed: RngSeed::Fixed(139),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn no_pattern_breaks_json_text_and_none_hashes_twice(
        document in documents(),
        pattern in r#"(\.|a|1|"|,|\\\\|\\S|\\w|\[\^"\]|\[\^,\])(\+|\{3\})?(\.|"|b|\\\\|\\d\+)?"#,
        action in prop::sample::select(&["mask", "hash", "truncate"][..]),
    ) {
        let mut rule = json!({ "action": action, "pattern": pattern });
        if action == "truncate" {
            rule["max_bytes"] = 1.into();
        }
        let rewriter = rules(json!([rule]));
        let original = document.to_string();
        let once = apply_to_text(&rewriter, "-", &original);
        assert_valid(&once, &original);

        let twice = apply_to_text(&rewriter, "-", &once);
        for (at, _) in once.match_indices("[hash:") {
            prop_assert!(twice.contains(&once[at..at + 27]), "{once} became {twice}");
        }
    }
}
