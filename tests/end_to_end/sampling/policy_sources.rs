//! Tests the sources of sampling policies: recommendations, Grafana's clients and budgets.

use std::fs;

use anyhow::ensure;
use reqwest::Method;
use serde_json::{Value, json};
use takt_domain::ledger::BillingPeriod;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::{ReplayOptions, Server, TIMEOUT, eventually, log, plain_http_client, v1};

use super::traffic::{send_traces, test_traces};
use super::{QUICK, TENANT, create_policy, get_json, percent_rule, start_with_tenant};
use crate::billing::avoid_midnight;
use crate::{complaint, ctl, directory, shop_requests};

/// Sends about 200 traces of the shop in one request, with current times and with trace IDs that
/// depend on `salt`. Recommendations need at least 100 traces, with various call patterns.
async fn send_shop_traffic(server: &Server, salt: u64) {
    let corpus = shop_requests(10);
    let shift = SystemClock.now().0.cast_signed() - corpus.newest_timestamp().cast_signed();
    let replay = ReplayOptions { salt, shift };
    let requests = Vec::from_iter((0..corpus.len()).map(|index| corpus.request(index, replay)));
    server.send(requests.concat()).await.unwrap();
    server.settle().await.unwrap();
}

async fn list_recommendations(server: &Server) -> v1::ListRecommendationsResponse {
    let request = v1::ListRecommendationsRequest {
        tenant: TENANT.into(),
        dismissed: false,
    };
    server.admin().call(request).await.unwrap()
}

async fn recommendation_ids(server: &Server) -> Vec<String> {
    let recommendations = list_recommendations(server).await.recommendations;
    recommendations.into_iter().map(|item| item.id).collect()
}

async fn apply_recommendation(server: &Server, id: &str) -> anyhow::Result<()> {
    let request = v1::ApplyRecommendationRequest {
        tenant: TENANT.into(),
        recommendation: id.into(),
        ..Default::default()
    };
    server.admin().call(request).await?;
    Ok(())
}

async fn get_policy(server: &Server, name: &str) -> log::PolicySpec {
    let request = v1::GetPolicyRequest {
        tenant: TENANT.into(),
        policy: name.into(),
    };
    let response = server.admin().call(request).await.unwrap();
    response.policy.unwrap().spec.unwrap()
}

#[tokio::test]
async fn an_applied_recommendation_keeps_what_it_forecast_and_is_not_repeated() {
    avoid_midnight().await;
    let dir = directory();
    let server = start_with_tenant(&dir, QUICK).await;

    // A tenant without policies can only start with a whole set.
    send_shop_traffic(&server, 1).await;
    let ids = recommendation_ids(&server).await;
    assert!(ids[0].starts_with("start"), "{ids:?}");
    assert_eq!(ids[1..], ["health-checks"]);
    let error = apply_recommendation(&server, "errors").await.unwrap_err();
    assert!(error.to_string().contains("no longer fits"), "{error}");

    create_policy(&server, "few", percent_rule(5)).await;
    send_shop_traffic(&server, 2).await;
    let day = &get_json(&server, "/api/sampling/days").await["days"][0];
    assert_eq!(day["kept"], day["policies"][0]["traces"], "{day}");
    assert!(day["traces"].as_u64() > day["kept"].as_u64(), "{day}");

    let before = list_recommendations(&server).await;
    let first = &before.recommendations[0];
    assert_eq!(first.id, "errors", "{before:?}");
    assert_eq!(first.forecast.unwrap().errors, before.seen.unwrap().errors);
    apply_recommendation(&server, "errors").await.unwrap();
    assert_eq!(list_recommendations(&server).await.kept, first.forecast);

    // With so few traces, one per pattern and hour would be more than 1 %, so the recommendation is
    // one per day.
    let mut ids = recommendation_ids(&server).await;
    ids.retain(|id| id.starts_with("patterns"));
    assert_eq!(ids, ["patterns-daily"]);

    let dismiss = v1::DismissRecommendationRequest {
        tenant: TENANT.into(),
        recommendation: "patterns".into(),
        ..Default::default()
    };
    server.admin().call(dismiss).await.unwrap();
    let ids = recommendation_ids(&server).await;
    let lists = |prefix| ids.iter().any(|id| id.starts_with(prefix));
    assert!(lists("anomalies"), "{ids:?}");
    assert!(!lists("errors") && !lists("patterns"), "{ids:?}");

    for id in [
        "debug",
        "slow-500ms",
        "share",
        "patterns",
        "anomalies",
        "health-checks",
    ] {
        apply_recommendation(&server, id).await.unwrap();
    }
    assert_eq!(list_recommendations(&server).await.recommendations, []);
}

#[tokio::test]
async fn recommendations_report_a_skipped_block_even_if_there_are_none() {
    let dir = directory();
    let store = directory();
    let path = store.path().display();
    let config = format!("{QUICK}storage: {{ blocklist_poll: 1s, local: {{ path: {path} }} }}\n");
    let server = start_with_tenant(&dir, &config).await;

    // A block's ID starts with the time of its creation.
    let millis = SystemClock.now().as_secs() * 1000;
    let time = format!("{:08x}-{:04x}", millis >> 16, millis & 0xffff);
    let block = format!("{TENANT}/{time}-7000-8000-000000000000");
    let block = store.path().join(block);
    fs::create_dir_all(&block).unwrap();
    fs::write(block.join("meta.json"), "damaged").unwrap();

    // The server finds the block when it next lists the store.
    let warning = "one block was skipped";
    let reported = eventually(TIMEOUT, || async {
        let response = list_recommendations(&server).await;
        ensure!(response.missing.concat().contains(warning), "{response:?}");
        Ok(response)
    });
    assert_eq!(reported.await.unwrap().recommendations, []);

    send_traces(&server, &test_traces(0..100)).await;
    server.settle().await.unwrap();
    let response = list_recommendations(&server).await;
    let message = &response.recommendations[0].message;
    assert!(message.contains(warning), "{response:?}");
}

#[tokio::test]
async fn grafana_clients_manage_only_the_policies_of_their_tenant() {
    let dir = directory();
    let server = start_with_tenant(&dir, "multitenancy: { enabled: true }\n").await;
    let admin = server.admin();
    admin.create_tenant("other").await.unwrap();
    let token = admin.grant("tuner", &["adaptive-traces:admin"], TENANT);
    let token = token.await.unwrap();
    server.settle().await.unwrap();

    let http = plain_http_client();
    let base_url = format!("{}/adaptive-traces/api/v1", server.client().base_url());
    let request = |method, path: &str| {
        let request = http.request(method, format!("{base_url}/{path}"));
        request.basic_auth(TENANT, Some(&token))
    };
    let call = async |method, path: &str, body: &Value, status: u16| {
        let response = request(method, path).json(body).send().await.unwrap();
        assert_eq!(response.status(), status, "{path}");
        response.json::<Value>().await.unwrap_or_default()
    };

    let slow = json!({ "type": "latency", "name": "slow", "body": { "threshold_ms": 500 } });
    let mut created = call(Method::POST, "policies", &slow, 200).await;
    assert_eq!(created["body"], slow["body"], "{created}");

    // An update keeps the fields that Grafana's API does not have.
    ctl(
        &server,
        &["policy", "update", TENANT, "slow", "--owner=ada"],
    );
    let path = format!("policies/{}", created["id"].as_str().unwrap());
    created["body"]["threshold_ms"] = 700.into();
    call(Method::PUT, &path, &created, 200).await;
    let spec = get_policy(&server, "slow").await;
    assert_eq!(spec.owner, "ada");
    assert!(format!("{:?}", spec.rule).contains("700000000"), "{spec:?}");

    let no_body = &Value::Null;
    let recommendations = call(Method::GET, "recommendations", no_body, 200).await;
    assert_eq!(recommendations, json!([]));
    call(Method::POST, "recommendations/errors/apply", no_body, 204).await;
    call(Method::DELETE, &path, no_body, 204).await;
    call(Method::GET, &path, no_body, 404).await;
    let policies = call(Method::GET, "policies", no_body, 200).await;
    assert_eq!(policies[0]["version_recommendation_id"], "errors");

    for path in ["policies", "recommendations"] {
        let of_other = request(Method::GET, path).header("x-scope-orgid", "other");
        assert_eq!(of_other.send().await.unwrap().status(), 403, "{path}");
    }
}

#[tokio::test]
async fn a_monthly_budget_becomes_a_byte_rate_that_follows_the_price() {
    let dir = directory();
    let server = start_with_tenant(&dir, "").await;
    create_policy(&server, "all", json!({ "always_sample": {} })).await;

    // The budget is one millionth of a currency unit for each second of 31 days.
    let budget = "--max-amount-per-month=2.6784";
    let set_budget = ["policy", "update", TENANT, "all", budget];
    let error = complaint(&server, &set_budget);
    assert!(error.contains("has no price for `kept_bytes`"), "{error}");

    let from = format!("--from={}", BillingPeriod::containing(SystemClock.now()));
    let set_price_per_kilobyte = |micros: u32| {
        let price = format!(
            "--prices=kept={{dimension: kept_bytes, unit: 1000, scheme: GRADUATED, \
             tiers: [{{unitPrice: 0.{micros:06}}}]}}"
        );
        let command = ["billing", "update-rate-card", "list"];
        let options = ["--currency=EUR", &from, &price];
        ctl(&server, &[command, options].concat());
    };
    set_price_per_kilobyte(2);
    let set_terms = ["billing", "set-terms", TENANT, &from, "--card=list"];
    ctl(&server, &set_terms);
    ctl(&server, &set_budget);
    let byte_rate = async || get_policy(&server, "all").await.max_bytes_per_second;
    assert_eq!(byte_rate().await, Some(500));

    // The leader updates the rate in the background.
    set_price_per_kilobyte(4);
    let updated = eventually(TIMEOUT, || async {
        let rate = byte_rate().await;
        ensure!(rate == Some(250), "{rate:?}");
        Ok(())
    });
    updated.await.unwrap();
}
