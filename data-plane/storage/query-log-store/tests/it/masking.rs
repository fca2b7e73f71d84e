//! Tests which values attribute rules and redactions remove from an entry.

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_attribute_rules::{Rewriter, ValueSubject};
use takt_model::TraceId;
use takt_query_log::{Erasure, QueryLogEntry, ReadOutcome, ReadRequest};

use crate::{Process, search, tenant};

const RULES: &str = r#"[
    {"name": "user", "action": "drop", "keys": ["user.*", "span:statusMessage"]},
    {"name": "email", "action": "mask", "detect": "email", "except_keys": ["owner"]},
    {"name": "card", "action": "mask", "detect": "card"},
    {"name": "order", "action": "mask", "keys": ["note"], "pattern": "order-[0-9]+"}
]"#;

/// Returns the entry that the process keeps in memory while the read runs.
fn running_entry(rules: &str, request: ReadRequest) -> QueryLogEntry {
    let process = Process::new();
    process.set_rules(rules);
    let _read = process.begin("shop", request);
    process.log.recorder().running(&tenant("shop")).remove(0)
}

#[test]
fn rules_mask_the_literals_of_their_keys_and_keep_the_rest() {
    let cases = [
        (
            r#"{ span.user.id = "u1" && name = "GET" }"#,
            r#"{ span.user.id = "[masked]" && name = "GET" }"#,
        ),
        (
            "{ 7 = .user.id || .x = 7 }",
            r#"{ "[masked]" = .user.id || .x = 7 }"#,
        ),
        (
            r#"{ parent.resource."user.full name" =~ (`Ada.*`) }"#,
            r#"{ parent.resource."user.full name" =~ ("[masked]") }"#,
        ),
        (
            r#"{ span:statusMessage != "no" } | topk(3) with (most_recent=true)"#,
            r#"{ span:statusMessage != "[masked]" } | topk(3) with (most_recent=true)"#,
        ),
        (
            r#"{ .to = "from ada@example.com" && .owner = "bob@example.com" }"#,
            r#"{ .to = "from [email]" && .owner = "bob@example.com" }"#,
        ),
        (
            r#"{ .to = "ada\x40example.com" }"#,
            r#"{ .to = "[email]" }"#,
        ),
        (
            r#"{ .to =~ "ada@example\\.com" }"#,
            r#"{ .to =~ "[email]" }"#,
        ),
        ("{ .paid = 4111_1111_1111_1111 }", r#"{ .paid = "[card]" }"#),
        (
            r#"{ .note = "order-7" && .other = "order-7" }"#,
            r#"{ .note = "[masked]" && .other = "order-7" }"#,
        ),
        (
            r#"{ anyAttribute = "u1" }"#,
            r#"{ anyAttribute = "[masked]" }"#,
        ),
        (
            r#"{ span:errorGroup = "KeyError\nno user Ada" }"#,
            r#"{ span:errorGroup = "[masked]" }"#,
        ),
        (
            "{ duration > 1s } | rate() by (span.user.id)",
            "{ duration > 1s } | rate() by (span.user.id)",
        ),
    ];
    for (query, expected) in cases {
        let entry = running_entry(RULES, search(query));
        assert_eq!(entry.request.query, expected);
        assert_eq!(entry.is_masked, query != expected, "{query}");
    }
}

#[test]
fn an_invalid_query_cannot_carry_a_value_past_the_rules() {
    for query in [
        "{ span.user.id = secret }",
        "{ span.user.id = 'secret' }",
        r#"{ span.user.id = "secret }"#,
        r#"{ user.id = "secret" }"#,
        r#"{ "user.id" = "secret" }"#,
        r#"{ span.user.id: "secret" }"#,
        "user.id:secret",
        r#"{ span.user.id = "a" || "secret" }"#,
        r#"{ span.user.id in ("a", "secret") }"#,
        r#"{ span.user.id = "\secret" }"#,
        r#"{ } // span.user.id = "secret""#,
        "{ .to = secret@example.com }",
        r#"{ span."secret@example.com" = true }"#,
    ] {
        let masked = running_entry(RULES, search(query)).request.query;
        assert!(!masked.contains("secret"), "{query} became {masked}");
    }
}

#[test]
fn parameters_are_masked_like_the_attributes_that_they_select() {
    let parameters = [
        ("tags.user.id", "u1", "[masked]"),
        ("user.id", "u1", "[masked]"),
        ("value", "u1", "[masked]"),
        (
            "baselineQ",
            "{ .user.id = 1 }",
            r#"{ .user.id = "[masked]" }"#,
        ),
        ("service", "ada@example.com", "[email]"),
        ("service", "checkout", "checkout"),
        ("traceId", "4111111111111111", "4111111111111111"),
        ("start", "4111111111111111", "4111111111111111"),
        ("selectionEnd", "4111111111111111", "4111111111111111"),
    ];
    for (name, value, expected) in parameters {
        let request = ReadRequest::new("/api/search").with_parameter(name, value);
        assert_eq!(
            running_entry(RULES, request).request.parameters[0].1,
            expected
        );
    }
}

#[test]
fn a_long_query_is_masked_before_it_is_truncated() {
    for padding in 8160..8190 {
        let query = format!(r#"{{ .a = "{} secret@example.com" }}"#, "x".repeat(padding));
        let masked = running_entry(RULES, search(&query)).request.query;
        assert!(!masked.contains("sec") && masked.len() < 8200, "{padding}");
    }
}

#[test]
fn rules_that_a_process_cannot_apply_mask_every_value() {
    let without_secret = r#"[{"name": "user", "action": "hash", "keys": ["user.id"]}]"#;
    let entry = running_entry(without_secret, search(r#"{ .a = "x" }"#));
    assert_eq!(entry.request.query, r#"{ .a = "[masked]" }"#);
}

#[tokio::test]
async fn neither_an_error_nor_the_slowest_queries_quote_a_masked_value() {
    let process = Process::new();
    process.set_rules(RULES);
    let query = r#"{ span.user.id = "secret" }"#;
    let quoting = process.begin("shop", search(query));
    quoting.finish(ReadOutcome::Invalid, "error near `cret\" }`");
    let other = process.begin("shop", search("{ }"));
    other.finish(ReadOutcome::Failed, "ask secret@example.com");
    process.read("shop", query);
    process.log.flush().await.unwrap();

    assert!(!process.stored_text().await.contains("cret"));
    assert_eq!(process.entries("shop").await[1].message, "ask [email]");
    let slowest = format!("{:?}", process.log.recorder().slowest());
    assert!(
        slowest.contains("[masked]") && !slowest.contains("secret"),
        "{slowest}"
    );
}

#[tokio::test]
async fn a_new_rule_applies_when_older_entries_are_listed() {
    let process = Process::new();
    process.read("shop", "{ .user.id = 1 }");
    process.log.flush().await.unwrap();

    process.set_rules(RULES);
    assert_eq!(
        process.queries("shop").await,
        [r#"{ .user.id = "[masked]" }"#]
    );
}

#[test]
fn a_redaction_masks_the_values_of_its_query_and_its_trace_ids() {
    let query =
        r#"{ .user.id = 7 && .mail = "ada@example.com" && .ip =~ "10\\..*" && .kind != "other" }"#;
    let traces = BTreeSet::from([TraceId::parse("0123456789abcdef").unwrap()]);
    let erasure = Erasure::new(query, traces, None);

    let cases = [
        (
            "{ span.user.id = 7 && .retries = 7 }",
            r#"{ span.user.id = "[masked]" && .retries = 7 }"#,
        ),
        ("{ span.user.id = 77 }", "{ span.user.id = 77 }"),
        (
            r#"{ .body =~ ".*ADA@example\\.com.*" }"#,
            r#"{ .body =~ "[masked]" }"#,
        ),
        (
            r#"{ .ip = "10.1" || .ip = "11.1" }"#,
            r#"{ .ip = "[masked]" || .ip = "11.1" }"#,
        ),
        (r#"{ .kind = "other" }"#, r#"{ .kind = "other" }"#),
        (
            r#"{ trace:id = "123456789ABCDEF" }"#,
            r#"{ trace:id = "[masked]" }"#,
        ),
        ("{ user.id = '7' }", "[masked]"),
    ];
    for (logged, expected) in cases {
        let mut entry = running_entry("[]", search(logged));
        assert_eq!(erasure.apply(&mut entry), logged != expected, "{logged}");
        assert_eq!(entry.request.query, expected);
        assert!(!erasure.apply(&mut entry), "{logged} changed twice");
    }

    let ids = "1,00000000000000000123456789abcdef";
    let mut entry = running_entry("[]", ReadRequest::new("diff").with_parameter("ids", ids));
    assert!(erasure.apply(&mut entry));
    assert_eq!(entry.request.parameters[0].1, "1,[masked]");
}

fn is_erased(erasure: &Erasure, logged: &str) -> bool {
    erasure.apply(&mut running_entry("[]", search(logged)))
}

#[test]
fn a_redaction_masks_other_spellings_of_its_values() {
    let query = r#"{ .mail = "ada@example.com" || .user = "Zoë Byron" }"#;
    let erasure = Erasure::new(query, BTreeSet::new(), None);
    for logged in [
        r#"{ .url =~ ".*ada%40example.com.*" }"#,
        r#"{ .url = "/?to=ADA%2540example%252Ecom" }"#,
        r#"{ .mail =~ "ada@example[.]com" }"#,
        r#"{ .mail =~ "[a]da.example.com" }"#,
        r#"{ .url = "/?name=Zo%C3%AB+Byron" }"#,
        r#"{ span:errorGroup = "KeyError\nno user Zoë Byron" }"#,
    ] {
        assert!(is_erased(&erasure, logged), "{logged}");
    }
    assert!(!is_erased(&erasure, r#"{ .mail = "bob@example.com" }"#));
}

#[test]
fn a_redaction_finds_its_values_in_the_labels_of_bytes_attributes() {
    let rules = r#"[{"name": "a", "action": "mask", "pattern": "ada"}]"#;
    let rules = Rewriter::new(&rules.parse().unwrap(), None, &tenant("shop")).unwrap();
    let erasure = Erasure::new("", BTreeSet::new(), Some(Arc::new(rules)));

    // These encode `ada`, `id=ada` after the bytes 0xff and 0, and `bob`.
    for label in ["YWRh", "/wBpZD1hZGE=", r#"["Ym9i","YWRh"]"#] {
        assert!(erasure.affects_field("span.token", label), "{label}");
    }
    assert!(!erasure.affects_field("span.token", "Ym9i"));
    assert!(!erasure.affects_field("name", "YWRh"));
}

#[test]
fn a_redaction_keeps_the_values_that_only_limit_its_scope() {
    let name = ValueSubject::Field("span:name");
    let query = r#"{ resource.service.name = "checkout" && .user =~ ".+" && name =~ ".*" }"#;
    let deletion = Erasure::new(query, BTreeSet::new(), None);
    assert!(!deletion.affects_name(name, "GET /checkout"));
    assert!(!is_erased(
        &deletion,
        r#"{ resource.service.name = "checkout" && .user = "bob" }"#
    ));

    let rules = r#"[{"name": "a", "action": "drop", "keys": ["customer"]}]"#;
    let rules = Rewriter::new(&rules.parse().unwrap(), None, &tenant("shop")).unwrap();
    let query = r#"{ name = "GET /orders" && .customer = "Ada Byron" }"#;
    let by_rule = Erasure::new(query, BTreeSet::new(), Some(Arc::new(rules)));
    assert!(!by_rule.affects_name(name, "GET /orders"));
    assert!(!is_erased(&by_rule, r#"{ name = "GET /orders" }"#));
    assert!(is_erased(&by_rule, r#"{ .note = "for Ada Byron" }"#));
}

#[test]
fn rules_cannot_hide_the_structure_of_a_valid_query() {
    let everything = r#"[{"name": "a", "action": "mask", "pattern": ".+"}]"#;
    let query = r#"{ span.salary > 100 && name = "ceo" } | count() > 2"#;
    assert_eq!(
        running_entry(everything, search(query)).request.query,
        r#"{ span.salary > "[masked]" && name = "[masked]" } | count() > 2"#
    );

    let drops_addresses = r#"[{"name": "a", "action": "drop", "detect": "email"}]"#;
    let selecting = search(r#"{ } | select(span.salary, span."ada@example.com")"#);
    let masked = running_entry(drops_addresses, selecting).request.query;
    assert_eq!(masked, r#"{ } | select(span.salary, span."[email]")"#);

    let values = search("{ }").with_parameter("tag", "span.salary");
    let parameters = running_entry(everything, values).request.parameters;
    assert!(parameters.contains(&("tag".to_owned(), "span.salary".to_owned())));

    let all_keys = r#"[{"name": "a", "action": "drop", "keys": ["*"]}]"#;
    for rules in [everything, all_keys] {
        let commented = search("{ span.salary > 100 } // secret");
        let masked = running_entry(rules, commented).request.query;
        assert_eq!(masked, r#"{ span.salary > "[masked]" }"#);
    }
}
