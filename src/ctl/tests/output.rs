//! Tables and warnings for responses that are built in the test.

use serde_json::json;

use super::*;

fn response(name: &str, json: serde_json::Value) -> DynamicMessage {
    let pool = AdminSchema::built_in().unwrap().pool;
    let descriptor = pool.get_message_by_name(&format!("takt.admin.v1.{name}"));
    DynamicMessage::deserialize(descriptor.unwrap(), json).unwrap()
}

fn table(message: &DynamicMessage) -> String {
    show::format_response(message, CtlOutputFormat::Table).unwrap()
}

#[test]
fn tables_show_money_as_money_and_json_shows_millionths() {
    let lines = json!([
        { "name": "ingest", "unit_price": 500, "amount": 5_000_000 },
        { "name": "tax", "amount": 950_000, "tax_ppm": 190_000 },
    ]);
    let invoice = json!({ "currency": "EUR", "total": 5_950_000, "lines": lines });
    let one = response("GetInvoiceResponse", json!({ "invoice": invoice }));
    expect_test::expect![[r"
        CURRENCY  EUR
        TOTAL     EUR 5.95
        LINES
          NAME    UNIT_PRICE  AMOUNT    TAX_PPM
          ingest  EUR 0.0005  EUR 5.00  0%
          tax     EUR 0.00    EUR 0.95  19%
    "]]
    .assert_eq(&table(&one));
    assert_eq!(show::message_to_json(&one).unwrap()["invoice"], invoice);
    let list = json!({ "invoices": [invoice], "total": 1, "sums": { "EUR": 5_950_000 } });
    expect_test::expect![[r"
        CURRENCY  LINES  TOTAL
        EUR       2      EUR 5.95
        TOTAL  1
        SUMS   EUR=5.95
    "]]
    .assert_eq(&table(&response("ListInvoicesResponse", list)));
}

#[test]
fn tables_show_the_digits_of_each_currency() {
    let invoice = json!({ "currency": "JPY", "total": 11_000_000 });
    let sums = json!({ "JPY": 11_000_000, "KWD": 1_500_000 });
    let list = json!({ "invoices": [invoice], "sums": sums });
    let shown = table(&response("ListInvoicesResponse", list));
    assert!(shown.contains("JPY 11\n"), "{shown}");
    assert!(shown.contains("JPY=11,KWD=1.500\n"), "{shown}");
}

#[test]
fn a_sample_rate_of_zero_is_shown() {
    let spec = json!({ "rule": { "probabilistic": { "share": 0 } } });
    let policy = response("GetPolicyResponse", json!({ "policy": { "spec": spec } }));
    let shown = table(&policy);
    assert!(shown.contains("probabilistic: share=0%"), "{shown}");
}

#[test]
fn usage_has_a_row_for_every_quantity() {
    let quantities = json!({
        "received_bytes": 30, "received_spans": 2, "kept_bytes": 20, "queried_cpu_nanoseconds": 123_456_789,
    });
    let parts = json!([
        { "dimension": "received_bytes", "labels": { "team": "a" }, "quantity": 25 },
        { "dimension": "received_bytes", "quantity": 5 },
    ]);
    let usage = json!({
        "usage": [{ "period": "2026-11", "quantities": quantities, "parts": parts }],
        "budgets": [
            { "of": "received_bytes", "budget": 1000, "used": 30 },
            { "of": "EUR", "budget": 200_000_000, "used": 1_500_000 },
        ],
    });
    expect_test::expect![[r"
        PERIOD   CLOSED  DIMENSION                QUANTITY   LABELS
        2026-11  false   kept_bytes               20         (total)
        2026-11  false   queried_cpu_nanoseconds  123456789  (total)
        2026-11  false   received_bytes           30         (total)
        2026-11  false   received_bytes           25         team=a
        2026-11  false   received_bytes           5          (none)
        2026-11  false   received_spans           2          (total)
        OF              BUDGET      USED
        received_bytes  1000        30
        EUR             EUR 200.00  EUR 1.50
    "]]
    .assert_eq(&table(&response("GetUsageResponse", usage)));
}

#[test]
fn the_warnings_of_a_dry_run_are_shown_by_commands_and_by_apply() {
    let outcome =
        json!({ "dry_run": true, "sentences": ["set"], "warnings": ["3 blocks would be deleted"] });
    let dry_run = response("ChangeOverridesResponse", json!({ "outcome": outcome }));
    let warning = "warning: 3 blocks would be deleted";
    assert_eq!(
        table(&dry_run),
        format!("1 event would be written:\n  set\n{warning}\n")
    );
    assert_eq!(
        apply::plan::describe_dry_run(&dry_run).unwrap(),
        ["set", warning]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn sample_rates_and_durations_are_shown_with_their_units() {
    let server = Server::start().await;
    server.ctl("tenant create a").await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().display().to_string();
    for (name, rule, field, with_unit, number) in [
        ("rest", "probabilistic", "share", "12.5%", 125_000_000),
        ("slow", "latency", "above_ns", "1s500ms", 1_500_000_000),
    ] {
        let spec = format!("{{ name: {name}, rule: {{ {rule}: {{ {field}: {with_unit} }} }} }}");
        std::fs::write(&file, format!("kind: policy\ntenant: a\nspec: {spec}\n")).unwrap();
        let applied = server.ctl(&format!("apply -f {path} --yes")).await;
        assert!(applied.contains(with_unit), "{applied}");
        for (output, expected) in [
            ("table", format!("{field}={with_unit}")),
            ("yaml", format!("{field}: {number} # {with_unit}\n")),
            ("json", format!("\"{field}\": {number}\n")),
        ] {
            let shown = server
                .ctl(&format!("policy get a {name} -o {output}"))
                .await;
            assert!(shown.contains(&expected), "{shown}");
        }
    }
    let yaml = server.ctl("policy get-policy-set a -o yaml").await;
    std::fs::write(&file, yaml).unwrap();
    let replace = format!("policy replace-policy-set a -f {path}");
    let unchanged = server.ctl(&replace).await;
    assert!(unchanged.contains("nothing to do"), "{unchanged}");
    server.stop().await;
}

#[test]
fn the_last_use_of_a_token_is_shown_as_a_day() {
    let pool = prost_reflect::DescriptorPool::decode(takt_control_wire::DESCRIPTORS).unwrap();
    let token = pool.get_message_by_name("takt.admin.v1.Token").unwrap();
    let field = token.get_field_by_name("last_used_at").unwrap();
    let midnight = prost_reflect::Value::U64(1_699_920_000_000_000_000);
    assert_eq!(show::format_value(&field, &midnight), "2023-11-14");
}
