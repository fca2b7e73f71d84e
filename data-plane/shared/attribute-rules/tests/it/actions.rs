//! Tests the four actions, and how rules select values.

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message as _;
use serde_json::json;
use takt_attribute_rules::{ResultTooLarge, Rewriter, UnusableRules};
use takt_model::TenantId;
use takt_model::attribute_rules::AttributeRules;

use crate::{
    apply_to_attributes, apply_to_span, apply_to_text, apply_to_value, array, attribute, list,
    request_with, rewriter_for, rules, text,
};

const HASH_USER: &str = r#"[{"name":"user","action":"hash","keys":["user"]}]"#;

#[test]
fn keys_match_exactly_or_with_wildcards() {
    let rewriter =
        rules(json!([{ "action": "drop", "keys": ["body", "http.*.header.*", "*_id"] }]));
    for (key, is_dropped) in [
        ("body", true),
        ("body.size", false),
        ("Body", false),
        ("http.request.header.cookie", true),
        ("http.header.cookie", false),
        ("user_id", true),
        ("user_ids", false),
        ("", false),
    ] {
        let value = apply_to_value(&rewriter, key, Value::IntValue(1));
        assert_eq!(value.is_none(), is_dropped, "{key}");
    }
}

#[test]
fn a_key_is_also_found_in_nested_values() {
    let rewriter = rules(json!([
        { "action": "drop", "keys": ["password"] },
        { "action": "mask", "keys": ["address"] },
    ]));
    let user = list([
        attribute("password", text("hunter2")),
        attribute("address", list([attribute("zip", Value::IntValue(1))])),
        attribute("age", Value::IntValue(36)),
    ]);

    let expected = list([
        attribute("address", text("[masked]")),
        attribute("age", Value::IntValue(36)),
    ]);
    let users = apply_to_value(&rewriter, "users", array([user]));
    assert_eq!(users, Some(array([expected])));
}

#[test]
fn an_exemption_covers_nested_values_but_only_its_own_rule() {
    let rewriter = rules(json!([
        { "action": "mask", "detect": "email", "except_keys": ["support.*", "span:name"] },
        { "action": "mask", "detect": "card" },
    ]));
    let value = |card: &str| list([attribute("to", text(&format!("help@example.com {card}")))]);

    let kept = apply_to_value(&rewriter, "support.mail", value("4111111111111111"));
    assert_eq!(kept, Some(value("[card]")));
    assert_eq!(
        apply_to_text(&rewriter, "to", "help@example.com"),
        "[email]"
    );

    let span = Span {
        name: "help@example.com".to_owned(),
        ..Span::default()
    };
    assert_eq!(apply_to_span(&rewriter, span.clone()), span);
}

#[test]
fn a_wildcard_does_not_select_names() {
    let span = Span {
        name: "checkout".to_owned(),
        attributes: vec![attribute("step", text("checkout"))],
        ..Span::default()
    };
    let truncate = |key| rules(json!([{ "action": "truncate", "keys": [key], "max_bytes": 5 }]));

    let truncated = apply_to_span(&truncate("*"), span.clone());
    assert_eq!(truncated.name, "checkout");
    assert_eq!(truncated.attributes, [attribute("step", text("check"))]);
    assert_eq!(apply_to_span(&truncate("span:name"), span).name, "check");
}

#[test]
fn truncation_keeps_whole_characters_and_follows_masking() {
    let rewriter = rules(json!([
        { "action": "truncate", "keys": ["body"], "max_bytes": 10 },
        { "action": "mask", "detect": "email" },
    ]));
    for (value, expected) in [
        ("0123456789", "0123456789"),
        ("012345678é", "012345678"),
        ("to ada.byron@example.com", "to [email]"),
        ("mail to ada@example.com", "mail to [e"),
    ] {
        assert_eq!(apply_to_text(&rewriter, "body", value), expected);
    }

    let values = |bytes| array([Value::BytesValue(vec![7; bytes]), Value::IntValue(1 << 60)]);
    let truncated = apply_to_value(&rewriter, "body", values(50));
    assert_eq!(truncated, Some(values(10)));
}

#[test]
fn no_other_rule_moves_bytes_into_the_part_that_truncation_keeps() {
    for (other, expected) in [
        (
            json!({ "action": "truncate", "pattern": "^.*WHERE ", "max_bytes": 1 }),
            "S",
        ),
        (
            json!({ "action": "mask", "pattern": "^.*pin='" }),
            "[masked]",
        ),
        (
            json!({ "action": "truncate", "pattern": "SELECT ", "max_bytes": 1 }),
            "S* F",
        ),
        (
            json!({ "action": "mask", "pattern": "F[A-Z]+|[a-z]+" }),
            "SELECT * [",
        ),
        (
            json!({ "action": "mask", "pattern": r"\* F|[a-z]+" }),
            "SELECT [ma",
        ),
        (
            json!({ "action": "hash", "pattern": r"\* F|[a-z]+" }),
            "SELECT [ha",
        ),
    ] {
        let truncate = json!({ "action": "truncate", "keys": ["sql"], "max_bytes": 10 });
        let rewriter = rules(json!([truncate, other]));

        let once = apply_to_text(&rewriter, "sql", "SELECT * FROM t WHERE pin='4711'");
        assert_eq!(once, expected, "{other}");
        assert_eq!(apply_to_text(&rewriter, "sql", &once), once, "{other}");
    }
}

#[test]
fn a_pattern_finds_plain_and_escaped_text_and_integers() {
    let rewriter = rules(json!([
        { "action": "mask", "pattern": r"CUST/\d+" },
        { "action": "mask", "pattern": "password=([^&]+)", "group": 1 },
        { "action": "mask", "pattern": r"^9\d{5}$", "keys": ["pin"] },
        { "action": "truncate", "pattern": r"sk-\w+", "max_bytes": 5 },
    ]));
    for (value, expected) in [
        ("for CUST/12 and CUST/345", "for [masked] and [masked]"),
        ("id=CUST%2F12&x=%20", "id=[masked]&x=%20"),
        ("password=a%26b&x=1", "password=[masked]&x=1"),
        ("key sk-abcdef and sk-a", "key sk-ab and sk-a"),
        ("912345", "912345"),
    ] {
        assert_eq!(apply_to_text(&rewriter, "message", value), expected);
    }

    let pin = |number| apply_to_value(&rewriter, "pin", Value::IntValue(number));
    assert_eq!(pin(912_345), Some(text("[masked]")));
    assert_eq!(pin(812_345), Some(Value::IntValue(812_345)));

    let bytes = Value::BytesValue(b"\xff\xfeCUST/1\xff".to_vec());
    let expected = Value::BytesValue(b"\xff\xfe[masked]\xff".to_vec());
    assert_eq!(apply_to_value(&rewriter, "raw", bytes), Some(expected));
}

#[test]
fn a_quote_in_a_pattern_stands_for_the_end_of_the_value_s_own_string() {
    let rewriter = rules(json!([
        { "action": "mask", "pattern": r#"password=([^&"]+)"#, "group": 1 },
        { "action": "mask", "pattern": r#"[^" ]+@corp"# },
    ]));
    let encodings: [fn(&str) -> String; 5] = [
        |text| json!({ "q": text, "z": 1 }).to_string(),
        |text| json!([json!({ "u": text, "z": "a" }).to_string(), "b"]).to_string(),
        |text| json!([json!([json!([text, "a"]).to_string(), "b"]).to_string()]).to_string(),
        |text| {
            format!(
                "q={}",
                json!([text, "a"])
                    .to_string()
                    .replace('\\', "%5C")
                    .replace('"', "%22")
            )
        },
        |text| json!([format!("url={} status=200", json!(text))]).to_string(),
    ];
    for (value, expected) in [
        ("password=abc", "password=[masked]"),
        ("password=ab\"TAIL", "password=[masked]"),
        ("password=a\"b\"!&page=2", "password=[masked]&page=2"),
        ("password=\"abc\"", "password=[masked]"),
        ("password=a\\b", "password=[masked]"),
        ("password=", "password="),
        ("ada@corp", "[masked]"),
    ] {
        for encode in encodings {
            let masked = apply_to_text(&rewriter, "body", &encode(value));
            assert_eq!(masked, encode(expected), "{}", encode(value));
        }
    }
}

#[test]
fn keys_that_become_equal_are_numbered() {
    let rewriter = rules(json!([{ "action": "mask", "detect": "email" }]));
    let numbered = |keys: [&str; 5]| {
        let attributes = keys.into_iter().zip(1..);
        Vec::from_iter(attributes.map(|(key, number)| attribute(key, Value::IntValue(number))))
    };
    let sent = numbered([
        "a@example.com",
        "b@example.com",
        "[email]#2",
        "c@example.com",
        "to a@example.com",
    ]);
    let expected = numbered([
        "[email]",
        "[email]#3",
        "[email]#2",
        "[email]#4",
        "to [email]",
    ]);

    assert_eq!(apply_to_attributes(&rewriter, sent.clone()), expected);
    assert_eq!(apply_to_attributes(&rewriter, expected.clone()), expected);
    let nested = apply_to_value(&rewriter, "results", list(sent));
    assert_eq!(nested, Some(list(expected)));
}

#[test]
fn a_pattern_that_drops_removes_the_attribute_or_only_the_match_in_a_name() {
    let rewriter = rules(json!([{ "action": "drop", "detect": "email" }]));
    let span = Span {
        name: "GET /users/ada@example.com/cart".to_owned(),
        attributes: vec![
            attribute("to", array([text("team"), text("ada@example.com")])),
            attribute("ada@example.com", Value::BoolValue(true)),
            attribute("user", list([attribute("mail", text("ada@example.com"))])),
            attribute("kept", text("ada")),
        ],
        ..Span::default()
    };

    let span = apply_to_span(&rewriter, span);
    assert_eq!(span.name, "GET /users//cart");
    assert_eq!(
        span.attributes,
        [attribute("user", list([])), attribute("kept", text("ada"))]
    );
}

#[test]
fn the_action_that_reveals_least_wins_in_any_order() {
    let hash = json!({ "action": "hash", "keys": ["a", "b", "c"] });
    let mask = json!({ "action": "mask", "keys": ["a", "b"] });
    let drop = json!({ "action": "drop", "keys": ["a"] });
    for list in [json!([hash, mask, drop]), json!([drop, mask, hash])] {
        let attributes = ["a", "b"].map(|key| attribute(key, text("x")));
        let attributes = apply_to_attributes(&rules(list), attributes.to_vec());
        assert_eq!(attributes, [attribute("b", text("[masked]"))]);
    }
}

#[test]
fn a_hash_depends_on_the_value_the_tenant_and_the_secret() {
    let rules = HASH_USER.parse().unwrap();
    let hash =
        |tenant, secret, value| apply_to_text(&rewriter_for(tenant, secret, &rules), "user", value);

    // The expected value is from Python's `hmac`. Stored spans depend on it.
    let known = hash("shop", "secret", "ada");
    assert_eq!(known, "[hash:2b484ff1a3f059d7fdb8]");
    assert_ne!(known, hash("shop", "secret", "bob"));
    assert_ne!(known, hash("bank", "secret", "ada"));
    assert_ne!(known, hash("shop", "other", "ada"));
    assert_eq!(known, hash("shop", "secret", &known));
}

#[test]
fn a_value_has_one_hash_in_every_spelling() {
    let rewriter = rules(json!([
        { "action": "hash", "keys": ["user"] },
        { "action": "hash", "detect": "email" },
        { "action": "hash", "detect": "bearer" },
    ]));
    let address = apply_to_text(&rewriter, "user", "ada@example.com");
    let query = apply_to_text(&rewriter, "url", "to=ada%40example.com&a=1");
    assert_eq!(query, format!("to={address}&a=1"));

    let number = text(&apply_to_text(&rewriter, "user", "42"));
    let numbers = apply_to_value(&rewriter, "user", array([Value::IntValue(42), text("42")]));
    assert_eq!(numbers, Some(array([number.clone(), number])));

    let once = apply_to_text(&rewriter, "url", "access_token=opaque");
    assert_eq!(apply_to_text(&rewriter, "url", &once), once);
}

#[test]
fn a_preview_lists_each_changed_value() {
    let rewriter = rules(json!([
        { "action": "mask", "detect": "email" },
        { "action": "mask", "keys": ["pin", "done"] },
        { "action": "drop", "keys": ["body"] },
    ]));
    let request = request_with(Span {
        name: "mail a@example.com".to_owned(),
        attributes: vec![
            attribute("user", list([attribute("pin", Value::IntValue(12))])),
            attribute("to", array([text("team"), text("b@example.com")])),
            attribute("body", text("hello")),
            attribute("done", text("[masked]")),
        ],
        ..Span::default()
    });

    let changes = rewriter.preview_request(&request.encode_to_vec(), 1 << 20);
    let changes = changes.unwrap();
    let changes = changes.iter();
    let changes = changes.map(|it| (&*it.key, &*it.before, it.after.as_deref()));
    assert_eq!(
        Vec::from_iter(changes),
        [
            ("span:name", "mail a@example.com", Some("mail [email]")),
            ("pin", "12", Some("[masked]")),
            ("to", "b@example.com", Some("[email]")),
            ("body", "hello", None),
        ]
    );
}

#[test]
fn rules_that_cannot_be_applied_are_an_error() {
    let tenant = TenantId::new("shop").unwrap();
    let error = |rules| Rewriter::new(&rules, None, &tenant).unwrap_err();

    let hash_rules = HASH_USER.parse().unwrap();
    assert_eq!(error(hash_rules), UnusableRules::NoHashSecret);
    assert_eq!(
        error(AttributeRules::unsupported()),
        UnusableRules::Unsupported
    );
}

#[test]
fn the_result_never_exceeds_the_size_limit() {
    let rewriter = rules(json!([{ "action": "hash", "pattern": "x" }]));
    let span = Span {
        name: "x".repeat(100),
        ..Span::default()
    };
    let request = request_with(span).encode_to_vec();

    let rewritten = rewriter.rewrite_request(&request, 1 << 20).unwrap();
    let length = rewritten.unwrap().len();
    assert!(rewriter.rewrite_request(&request, length).is_ok());
    assert_eq!(
        rewriter.rewrite_request(&request, length - 1),
        Err(ResultTooLarge)
    );
}
