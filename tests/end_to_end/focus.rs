//! Validates the output of `takt ctl focus` against the published rules of FOCUS 1.2.

use std::fs;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use takt_domain::ledger::BillingPeriod;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::{Server, Work, v1};

use super::billing::{COSTS_BY_SERVICE, avoid_midnight};
use super::sdk::python;
use super::{FREQUENT_REPORTS, ctl, directory, send, shop_requests, start, try_ctl};

const VALIDATOR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/end_to_end/focus.py");

const PRICES: [&str; 2] = [
    "--prices=ingest={dimension: received_bytes, unit: 1000000000, scheme: GRADUATED, \
     tiers: [{upTo: 50000, unitPrice: 40000.370371}, {unitPrice: \"25000.00\"}]}",
    "--prices=spans={dimension: received_spans, unit: 1000, scheme: GRADUATED, \
     tiers: [{unitPrice: 1.400123}]}",
];

/// Sets up a commitment for each month, a credit and a rate card. Then closes the previous month,
/// with a final invoice for `single-tenant` and a draft for `bakery`.
fn set_up_billing(server: &Server, previous: &str, current: &str) {
    let run_with = |command: &str, more: &[&str]| {
        let words = Vec::from_iter(command.split_whitespace());
        ctl(server, &[&words, more].concat())
    };
    let run = |command: &str| run_with(command, &[]);

    // These come first, because the previous month closes by itself once there are terms.
    for (amount, month) in [("7.00", previous), ("3.00", current)] {
        run(&format!(
            "billing create-commitment single-tenant --currency EUR --reason prepaid \
             --amount {amount} --from {month} --through {month}"
        ));
    }
    run("billing grant-credit single-tenant --currency EUR --amount 1.50 --reason welcome");
    let card = "billing update-rate-card standard --currency EUR --minimum 5.00";
    run_with(&format!("{card} --from {previous}"), &PRICES);

    let [draft, _] = ["single-tenant", "bakery"].map(|tenant| {
        let terms = "--card standard --tax-ppm 190000";
        run(&format!(
            "billing set-terms {tenant} {terms} --from {previous}"
        ));
        run(&format!("ledger close-period {tenant} {previous}"));
        run(&format!(
            "billing draft-invoice {tenant} --period {previous} -o json"
        ))
    });
    let draft: Value = serde_json::from_str(&draft).unwrap();
    let invoice = draft["invoice"]["invoice"].as_str().unwrap();
    run(&format!("billing finalise-invoice single-tenant {invoice}"));
}

/// The charges include tiered usage, labels, a minimum, a credit, tax, a commitment that pays for
/// usage, and a commitment that is partly unused.
#[tokio::test]
async fn exported_charges_pass_the_focus_validator() {
    avoid_midnight().await;
    let dir = directory();
    let server = start(&dir, FREQUENT_REPORTS).await;
    let admin = server.admin();
    let by_service = admin.set_default_overrides(&[COSTS_BY_SERVICE]).await;
    by_service.unwrap();
    for tenant in ["single-tenant", "bakery"] {
        admin.create_tenant(tenant).await.unwrap();
    }

    let current = BillingPeriod::containing(SystemClock.now());
    let previous = BillingPeriod::containing(current.start().minus(Duration::from_secs(1)));
    let [previous, current] = [previous, current].map(|month| month.to_string());
    set_up_billing(&server, &previous, &current);
    server.settle().await.unwrap();
    send(&server, &shop_requests(1), [0]).await;
    server.settle_for(Work::Usage).await.unwrap();

    let charges = ctl(&server, &["focus", &current]);
    for text in [r#"{""service"":"#, "tier 2", "spans", "Used"] {
        assert!(charges.contains(text), "no {text} in {charges}");
    }

    let export = |month: &str, name: &str| {
        let file = dir.path().join(name);
        ctl(&server, &["focus", month, "--file", file.to_str().unwrap()]);
        file
    };
    let csv = export(&previous, "previous.csv");
    let parquet = export(&current, "current.parquet");
    let charges = fs::read_to_string(&csv).unwrap();
    for text in ["Unused", "Adjustment", "Credit", "Tax"] {
        assert!(charges.contains(text), "no {text} in {charges}");
    }

    let mut validator = Command::new(python());
    let output = validator.arg(VALIDATOR).args([csv, parquet]).output();
    let output = output.unwrap();
    let violations = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{violations}");

    // The validator runs with newer libraries than it asks for, so check that it still finds faults.
    let invalid = dir.path().join("invalid.csv");
    fs::write(&invalid, charges.replace("EUR", "euro")).unwrap();
    let output = Command::new(python()).arg(VALIDATOR).arg(invalid).output();
    let violations = String::from_utf8(output.unwrap().stderr).unwrap();
    assert!(
        violations.contains("invalid.csv: BillingCurrency-"),
        "{violations}"
    );
}

#[tokio::test]
async fn a_voided_invoice_is_not_billed_until_it_is_replaced() {
    avoid_midnight().await;
    let dir = directory();
    let server = start(&dir, "").await;
    let admin = server.admin();
    for tenant in ["single-tenant", "bakery"] {
        admin.create_tenant(tenant).await.unwrap();
    }
    let current = BillingPeriod::containing(SystemClock.now());
    let month =
        BillingPeriod::containing(current.start().minus(Duration::from_secs(1))).to_string();
    set_up_billing(&server, &month, &current.to_string());

    let request = v1::ListInvoicesRequest {
        tenant: "single-tenant".to_owned(),
        ..Default::default()
    };
    let invoice = admin
        .call(request)
        .await
        .unwrap()
        .invoices
        .remove(0)
        .invoice;
    ctl(
        &server,
        &[
            "billing",
            "void-invoice",
            "single-tenant",
            &invoice,
            "--reason=waived",
        ],
    );

    let export = try_ctl(&server, &["focus", &month]);
    let charges = String::from_utf8_lossy(&export.stdout);
    let warning = String::from_utf8_lossy(&export.stderr);
    assert!(export.status.success(), "{warning}");
    assert!(
        charges.contains("bakery") && !charges.contains("single-tenant"),
        "{charges}"
    );
    assert!(
        warning.contains("invoices are void: single-tenant"),
        "{warning}"
    );

    let request = v1::ListCostsRequest {
        period: month.clone(),
        ..Default::default()
    };
    let cost = admin.call(request).await.unwrap().costs.remove(1);
    assert_eq!((cost.invoice_voided, cost.total), (true, 0));

    ctl(
        &server,
        &[
            "billing",
            "draft-invoice",
            "single-tenant",
            "--period",
            &month,
        ],
    );
    assert!(ctl(&server, &["focus", &month]).contains("single-tenant"));
}
