//! Tests billing, from acknowledged spans to an invoice.

mod licences;
mod metering;
mod retries;

use std::fs;
use std::time::Duration;

use serde_json::Value;
use takt_domain::ledger::BillingPeriod;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::{ReplayOptions, Server, Work, v1};

use super::access::{run_script, shell_examples};
use super::rules::MockReceiver;
use super::sampling::traffic::{SPANS_PER_TRACE, send_traces, test_traces};
use super::{FREQUENT_REPORTS, ctl, directory, send, shop_requests, start};

const TENANT: &str = "single-tenant";

/// An override that attributes costs to services.
pub(super) const COSTS_BY_SERVICE: (&str, &str) = (
    "cost_attribution.dimensions",
    r#"{"resource.service.name": "service"}"#,
);

/// Waits for the next day (UTC) if it begins within two minutes. A test calls this first if it must
/// stay within one day or month, because a server always uses the real clock.
pub(super) async fn avoid_midnight() {
    let seconds_left = 86_400 - SystemClock.now().as_secs() % 86_400;
    if seconds_left <= 120 {
        tokio::time::sleep(Duration::from_secs(seconds_left)).await;
    }
}

async fn get_usage(server: &Server) -> v1::GetUsageResponse {
    let request = v1::GetUsageRequest {
        tenant: TENANT.into(),
        ..Default::default()
    };
    server.admin().call(request).await.unwrap()
}

/// Asserts that this month's FOCUS charges add up to its invoice, and returns the charges as CSV.
fn assert_charges_match_invoice(server: &Server) -> String {
    let month = BillingPeriod::containing(SystemClock.now()).to_string();
    let period = format!("--period={month}");
    let preview = ["billing", "preview-invoice", TENANT, &period, "-o", "json"];
    let preview: Value = serde_json::from_str(&ctl(server, &preview)).unwrap();
    let invoiced = preview["invoice"]["total"].as_i64().unwrap() as f64 / 1e6;

    let charges = ctl(server, &["focus", &month]);
    let mut reader = csv::Reader::from_reader(charges.as_bytes());
    let header = reader.headers().unwrap();
    let cost_column = header.iter().position(|name| name == "BilledCost").unwrap();
    let charged: f64 = reader
        .records()
        .map(Result::unwrap)
        .filter(|row| row.iter().any(|field| field == TENANT))
        .map(|row| row[cost_column].parse::<f64>().unwrap())
        .sum();

    assert!((charged - invoiced).abs() < 0.005, "{charged}, {invoiced}");
    charges
}

/// Runs the shell examples of `docs/billing.md` in order.
#[tokio::test]
async fn the_page_about_billing_works_as_written() {
    avoid_midnight().await;
    let dir = directory();
    let server = start(&dir, FREQUENT_REPORTS).await;
    server.admin().create_tenant(TENANT).await.unwrap();
    let corpus = shop_requests(2);
    send(&server, &corpus, [0]).await;
    server.settle_for(Work::Usage).await.unwrap();

    let script = shell_examples(include_str!("../../docs/billing.md"));
    let output = run_script(&server, dir.path(), &script);
    assert!(output.contains("paid"), "{output}");
    let charges = fs::read_to_string(dir.path().join("charges.csv")).unwrap();
    assert!(charges.lines().count() > 2, "{charges}");
    assert_charges_match_invoice(&server);

    // The examples have enabled cost attribution, so each new byte belongs to a service.
    server.settle().await.unwrap();
    server.client().search("{ }", 20, 3).await.unwrap();
    send(&server, &corpus, [1]).await;
    server.settle_for(Work::Usage).await.unwrap();
    let page = server.client().get("/usage_metrics").await.unwrap().text();
    let bytes_by_service: Vec<usize> = page
        .lines()
        .filter(|line| line.contains("service=\""))
        .map(|line| line.rsplit(' ').next().unwrap().parse().unwrap())
        .collect();
    let sent_bytes = corpus.request(1, ReplayOptions::default()).len();
    assert!(bytes_by_service.len() > 2, "{page}");
    assert_eq!(bytes_by_service.iter().sum::<usize>(), sent_bytes);

    let usage = server.admin().usage(TENANT).await.unwrap();
    assert!(usage["queried_cpu_nanoseconds"] > 0, "{usage:?}");
    let charges = assert_charges_match_invoice(&server);
    assert!(charges.contains(r#""{""service"":"""#), "{charges}");
}

#[tokio::test]
async fn only_spans_that_arrive_within_the_terms_are_billed() {
    avoid_midnight().await;
    let dir = directory();
    let server = start(&dir, FREQUENT_REPORTS).await;
    server.admin().create_tenant(TENANT).await.unwrap();

    // Send one, two and three traces, and note the time after each request.
    let mut times = Vec::new();
    for numbers in [0..1, 1..3, 3..6] {
        send_traces(&server, &test_traces(numbers)).await;
        server.settle_for(Work::Usage).await.unwrap();
        times.push(SystemClock.now().0);
    }

    let month = BillingPeriod::containing(SystemClock.now());
    let run = |command: String| ctl(&server, &Vec::from_iter(command.split(' ')));
    let price =
        r#"{"dimension":"received_spans","unit":1,"scheme":"GRADUATED","tiers":[{"unitPrice":1}]}"#;
    run(format!(
        "billing update-rate-card spans --currency XTS --from {month} --prices spans={price}"
    ));
    run(format!(
        "billing set-terms {TENANT} --from {month} --card spans --since {} --until {}",
        times[0], times[1]
    ));

    let preview = run(format!(
        "billing preview-invoice {TENANT} --period {month} -o json"
    ));
    let preview: Value = serde_json::from_str(&preview).unwrap();
    assert_eq!(preview["invoice"]["total"], 2 * SPANS_PER_TRACE);
}

#[tokio::test]
async fn a_webhook_is_called_when_a_budget_is_used_up() {
    avoid_midnight().await;
    let dir = directory();
    let webhook = MockReceiver::start().await;
    let budgets = format!("{{ webhook: '{}/notices', shares: 100 }}", webhook.url);
    let config = format!("{FREQUENT_REPORTS}control: {{ budgets: {budgets} }}\n");
    let server = start(&dir, &config).await;
    let admin = server.admin();
    let budget = [("budget.received_bytes", "1000")];
    admin.set_default_overrides(&budget).await.unwrap();
    send_traces(&server, &test_traces(0..10)).await;

    let bodies = webhook.wait_for_requests(1).await;

    let notification: Value = serde_json::from_slice(&bodies[0]).unwrap();
    assert_eq!(notification["tenant"], TENANT);
    assert_eq!(notification["budget"], 1000);
    assert_eq!(notification["percent"], 100);
    assert_eq!(get_usage(&server).await.budgets[0].budget, 1000);
}
