//! Tests the `takt ctl` commands for prices and billing terms.

use serde_json::Value;

use super::{EXIT_INVALID_ARGUMENTS, Server, exit_code};

const INGEST: &str = r#"--prices ingest={"dimension":"received_bytes","unit":"1","scheme":"GRADUATED","tiers":[{"unitPrice":"1"}]}"#;

async fn last(server: &Server, words: &str, of: &str) -> Value {
    let answer = server.ctl(&format!("{words} -o json")).await;
    let answer: Value = serde_json::from_str(&answer).unwrap();
    let (thing, list) = of.split_once('.').unwrap();
    answer[thing][list]
        .as_array()
        .unwrap()
        .last()
        .unwrap()
        .clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_not_named_of_prices_and_terms_stays() {
    let server = Server::start().await;
    server.ctl("tenant create a").await;
    let card = "billing update-rate-card standard";
    server
        .ctl(&format!(
            "{card} --currency XTS --from 2023-11 --minimum 0.0005 {INGEST}"
        ))
        .await;
    let list = last(
        &server,
        &format!("{card} --from 2023-12 --minimum 0.0007"),
        "card.prices",
    )
    .await;
    assert_eq!(list["from"], "2023-12");
    assert_eq!(list["list"]["minimum"].as_i64(), Some(700), "{list}");
    assert_eq!(
        list["list"]["prices"]["ingest"]["dimension"],
        "received_bytes"
    );
    let list = last(
        &server,
        &format!("{card} --from 2023-12 {INGEST}"),
        "card.prices",
    )
    .await;
    assert_eq!(list["list"]["minimum"].as_i64(), Some(700), "{list}");

    let set = "billing set-terms a --from";
    server
        .ctl(&format!(
            "{set} 2023-11 --card standard --tax-ppm 190000 --since 2023-11-10T00:00:00Z"
        ))
        .await;
    let terms = |words: &'static str| {
        let server = &server;
        async move { last(server, &format!("{set} {words}"), "account.terms").await["terms"].clone() }
    };
    let first = terms("2023-11 --minimum 0.000003").await;
    assert_eq!(
        (first["tax_ppm"].as_i64(), first["minimum"].as_i64()),
        (Some(190_000), Some(3))
    );
    assert!(!first["since"].is_null(), "{first}");
    let next = terms("2023-12 --tax-ppm 0").await;
    // The JSON output omits fields that are zero.
    assert_eq!(
        (next["tax_ppm"].as_i64(), next["minimum"].as_i64()),
        (None, Some(3))
    );
    assert!(next["since"].is_null(), "{next}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn decimal_amounts_and_percentages_are_accepted() {
    let server = Server::start().await;
    server.ctl("tenant create a").await;
    let prices = INGEST.replace(r#""unitPrice":"1""#, r#""unitPrice":0.25"#);
    let card = format!(
        "billing update-rate-card standard --currency EUR --from 2023-11 --minimum 5.00 {prices}"
    );
    let list = &last(&server, &card, "card.prices").await["list"];
    assert_eq!(list["minimum"], 5_000_000);
    assert_eq!(list["prices"]["ingest"]["tiers"][0]["unit_price"], 250_000);
    let terms = "billing set-terms a --from 2023-11 --card standard --tax-ppm 19%";
    let terms = last(&server, terms, "account.terms").await;
    assert_eq!(terms["terms"]["tax_ppm"], 190_000);
    let budget = server
        .ctl("overrides change --tenant a --set budget.amount=200.00")
        .await;
    assert!(budget.contains("budget.amount=200000000"), "{budget}");
    server.stop().await;
}

#[tokio::test]
async fn an_ambiguous_whole_number_is_rejected_with_both_spellings() {
    let terms = "billing set-terms a --from 2023-11";
    let yen = "billing update-rate-card yen --currency JPY --from 2023-11";
    let credit = "billing grant-credit a --currency EUR";
    let five = ["\"5.00\"", "\"0.000005\""];
    for (command, flag, spellings) in [
        (terms, "--minimum 5", five),
        (credit, "--amount 1000000", ["\"1000000.00\"", "\"1.00\""]),
        (terms, "--tax-ppm 19", ["`19%`", "`0.0019%`"]),
        (yen, "--minimum 10000", ["\"10000.00\"", "\"0.01\""]),
        ("overrides change --tenant a", "--set budget.amount=5", five),
        ("policy update a all", "--max-amount-per-month 5", five),
    ] {
        let words = format!("{command} {flag}");
        let refused = super::ask(&super::unused_endpoint(), &words)
            .await
            .unwrap_err();
        assert_eq!(exit_code(&refused), EXIT_INVALID_ARGUMENTS);
        let told = format!("{refused:#}");
        assert!(spellings.iter().all(|it| told.contains(it)), "{told}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn files_in_json_keep_millionths_and_yaml_output_applies_again() {
    let server = Server::start().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let apply = format!("apply -f {} --yes", file.path().display());
    let update = format!("billing update-rate-card -f {}", file.path().display());

    let yaml = "card: yen\ncurrency: JPY\nfrom: 2023-11\nlist: { minimum: 500 }\n";
    for (command, kind) in [(&update, ""), (&apply, "kind: rate-card\n")] {
        std::fs::write(&file, format!("{kind}{yaml}")).unwrap();
        let told = format!("{:#}", server.try_ctl(command).await.unwrap_err());
        assert!(told.contains("`minimum`: 500 is ambiguous"), "{told}");
    }

    let card = r#""card": "yen", "currency": "JPY", "from": "2023-11", "list": {"minimum": 500}"#;
    std::fs::write(&file, format!("{{{card}}}")).unwrap();
    server.ctl(&update).await;
    let prices = last(&server, "billing get-rate-card yen", "card.prices").await;
    assert_eq!(prices["list"]["minimum"], 500);
    let tenant = "kind: tenant\ntenant: a\n---\n";
    std::fs::write(&file, format!(r#"{tenant}{{"kind": "rate-card", {card}}}"#)).unwrap();
    let plan = server.ctl(&apply).await;
    assert!(!plan.contains("rate-card"), "{plan}");

    let change = "billing update-rate-card yen --from 2023-11 --minimum 10000.0";
    server.ctl(change).await;
    let shown = server.ctl("billing get-rate-card yen -o yaml").await;
    let minimum = shown.lines().find(|line| line.contains("minimum:"));
    let minimum = minimum.unwrap().trim();
    assert!(minimum.contains("10000.0"), "{shown}");
    let yaml = yaml.replace("minimum: 500", minimum);
    std::fs::write(&file, format!("kind: rate-card\n{yaml}")).unwrap();
    assert_eq!(server.ctl(&apply).await, "nothing to do\n");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_minimum_of_terms_is_shown_in_the_currency_of_their_rate_card() {
    let server = Server::start().await;
    server.ctl("tenant create yen").await;
    server
        .ctl("billing update-rate-card yen --from 2023-11 --currency JPY --minimum 1.0")
        .await;

    server
        .ctl("billing set-terms yen --from 2023-11 --card yen --minimum 500.0")
        .await;
    let shown = server.ctl("ledger get-account yen").await;
    assert!(
        shown.contains("minimum=500") && !shown.contains("500.0"),
        "{shown}"
    );
    server.stop().await;
}

#[tokio::test]
async fn an_invalid_amount_is_named_by_its_flag() {
    let credit = "billing grant-credit a --currency EUR --amount 2,50";
    let refused = super::ask(&super::unused_endpoint(), credit)
        .await
        .unwrap_err();
    assert_eq!(exit_code(&refused), EXIT_INVALID_ARGUMENTS);
    let told = format!("{refused:#}");
    assert!(told.contains("--amount: `2,50` is not an amount"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_partial_updates_keep_each_others_values() {
    let server = Server::start().await;
    server.ctl("tenant create a").await;
    let card = format!("billing update-rate-card standard --currency XTS --from 2023-11 {INGEST}");
    server.ctl(&card).await;
    let set = "billing set-terms a --from 2023-11";
    server.ctl(&format!("{set} --card standard")).await;
    for value in 1..=10 {
        let tax = format!("{set} --tax-ppm 0.{value:04}%");
        let minimum = format!("{set} --minimum 0.{value:06}");
        tokio::join!(server.ctl(&tax), server.ctl(&minimum));
        let terms = &last(&server, "ledger get-account a", "account.terms").await["terms"];
        let found = ["tax_ppm", "minimum"].map(|field| terms[field].as_i64());
        assert_eq!(found, [Some(value); 2], "{terms}");
    }
    let stale = server
        .try_ctl(&format!("{set} --minimum 1.00 --if-match 1"))
        .await;
    assert!(stale.unwrap_err().to_string().contains("VERSION_MISMATCH"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_plans_and_sets_rate_cards_and_terms() {
    let server = Server::start().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let apply = |flag: &str| format!("apply -f {} {flag}", file.path().display());
    let write_file = |december_price: &str, tax: &str| {
        let card = |from: &str, price: &str| {
            format!(
                "kind: rate-card\ncard: standard\ncurrency: EUR\nfrom: {from}\n\
                 list: {{ prices: {{ ingest: {{ dimension: received_bytes, unit: 1000, \
                 scheme: GRADUATED, tiers: [{{ unit_price: {price} }}] }} }} }}\n"
            )
        };
        let documents = [
            "kind: tenant\ntenant: shop\n".to_owned(),
            card("2023-10", "0.40"),
            card("2023-12", december_price),
            format!(
                "kind: terms\ntenant: shop\nfrom: 2023-10\nterms: {{ card: standard, tax_ppm: {tax} }}\n"
            ),
        ];
        std::fs::write(&file, documents.join("---\n")).unwrap();
    };

    write_file("0.35", "19%");
    let plan = server.ctl(&apply("--yes")).await;
    assert!(plan.contains("it depends on tenant shop"), "{plan}");
    for step in ["rate-card standard", "terms shop"] {
        let heading = format!("{step} from 2023-10 create\n");
        assert!(plan.contains(&heading), "{plan}");
    }
    assert_eq!(server.ctl(&apply("--yes")).await, "nothing to do\n");

    write_file("0.25", "7%");
    expect_test::expect![[r#"
        rate-card standard from 2023-12 update
          Rate card standard has new prices starting 2023-12: ingest costs EUR 0.25 per 1,000 received_bytes; the minimum is EUR 0.00
          warning: Tenants whose prices change starting 2023-12: shop.
            prices.ingest.tiers[0].unit_price  0.35 → 0.25
        terms shop from 2023-10 update
          shop is billed with rate card standard starting 2023-10, with 7 % tax
          Takt will invoice these past months: 2023-10
            tax_ppm  19% → 7%
    "#]]
    .assert_eq(&server.ctl(&apply("--dry-run")).await);
    server.ctl(&apply("--yes")).await;
    let terms = last(&server, "ledger get-account shop", "account.terms").await;
    assert_eq!(terms["terms"]["tax_ppm"], 70_000);
    let prices = last(&server, "billing get-rate-card standard", "card.prices").await;
    assert_eq!(
        prices["list"]["prices"]["ingest"]["tiers"][0]["unit_price"],
        250_000
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_and_flags_set_the_details_of_invoices() {
    let server = Server::start().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let apply = format!("apply -f {} --yes", file.path().display());
    let documents = "kind: tenant\ntenant: shop\n---\n\
        kind: rate-card\ncard: standard\ncurrency: EUR\nfrom: 2023-11\n\
        list: { minimum: 4.50, issuer: \"Platform\\nMain Street 1\", payment_days: 30 }\n---\n\
        kind: terms\ntenant: shop\nfrom: 2023-11\n\
        terms: { card: standard, tax_ppm: 10%, recipient: Shop, cost_centre: \"0815\" }\n";
    std::fs::write(&file, documents).unwrap();
    server.ctl(&apply).await;
    assert_eq!(server.ctl(&apply).await, "nothing to do\n");
    server
        .ctl("billing set-terms shop --from 2023-11 --payment-days 14 --cost-centre 4711")
        .await;

    let preview = "billing preview-invoice shop --period 2023-11 -o json";
    let preview: Value = serde_json::from_str(&server.ctl(preview).await).unwrap();
    let fields = [
        "issuer",
        "recipient",
        "cost_centre",
        "payment_days",
        "net",
        "tax",
    ];
    assert_eq!(
        Value::from_iter(fields.map(|field| preview["invoice"][field].clone())),
        serde_json::json!([
            "Platform\nMain Street 1",
            "Shop",
            "4711",
            14,
            4_500_000,
            450_000
        ])
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invoices_are_exported_and_printed() {
    let server = Server::start().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let documents = "kind: tenant\ntenant: shop\ndisplay_name: \"=Shop, Inc.\"\n---\n\
        kind: rate-card\ncard: standard\ncurrency: EUR\nfrom: 2023-10\n\
        list: { minimum: 12.50, issuer: \"Platform\\nMain Street 1\", payment_days: 30 }\n---\n\
        kind: terms\ntenant: shop\nfrom: 2023-10\n\
        terms: { card: standard, tax_ppm: 10%, recipient: Shop, cost_centre: \"0815\" }\n";
    std::fs::write(&file, documents).unwrap();
    server
        .ctl(&format!("apply -f {} --yes", file.path().display()))
        .await;
    server.ctl("ledger close-period shop 2023-10").await;
    let draft = server
        .ctl("billing draft-invoice shop --period 2023-10 -o json")
        .await;
    let draft: Value = serde_json::from_str(&draft).unwrap();
    let id = draft["invoice"]["invoice"].as_str().unwrap();
    server
        .ctl(&format!("billing finalise-invoice shop {id}"))
        .await;

    expect_test::expect![[r#"
        Invoice No. 1

        From         Platform
                     Main Street 1
        To           Shop
        Cost centre  0815
        Period       2023-10
        Date         2023-11-14
        Due          2023-12-14

        Item                   Quantity  Price    EUR
        Minimum charge top-up                   12.50

        Total without tax                       12.50
        Tax, 10% of 12.50                        1.25
        Total                                   13.75
    "#]]
    .assert_eq(
        &server
            .ctl(&format!("billing print-invoice shop {id}"))
            .await,
    );

    let csv = server
        .ctl("billing export-invoices --standings final,written-off")
        .await;
    let (header, rows) = csv.split_once('\n').unwrap();
    let console = include_str!("../../../web-admin/src/pages/invoices/csv.ts");
    assert!(console.contains(&format!("\"{header}\"")), "{header}");
    assert_eq!(
        rows,
        format!(
            "1,shop,\"'=Shop, Inc.\",2023-10,EUR,13.75,To be paid,standard,2023-11-14,2023-11-14,,,\
             {id},12.50,1.25,0815,2023-12-14\n"
        )
    );
    for filter in ["--period 2023-09", "--standings paid"] {
        let csv = server
            .ctl(&format!("billing export-invoices {filter}"))
            .await;
        assert_eq!(csv.trim_end(), header);
    }
    server.stop().await;
}
