//! Tests the sources of sampling policies: recommendations, Grafana's clients, a Collector's configuration and budgets.

use reqwest::Method;
use serde_json::json;
use takt_kit::{Clock as _, SystemClock};

use super::*;
use crate::cluster::count;
use crate::complaint;

fn policy(server: &Server, verb: &str, more: &[&str]) -> Value {
    let told = ctl(
        server,
        &[&["policy", verb, "single-tenant", "-o", "json"], more].concat(),
    );
    serde_json::from_str(&told).expect("JSON")
}

/// Sends a fifth of the corpus with current times and new trace IDs, and waits until queries find them.
async fn send_now(server: &Server, salt: u64) {
    wait_for_admin_changes(&[server]).await;
    let mut expected = kept_and_dropped_spans(server).await.expect("a count");
    let (corpus, mut sender) = (shop(), server.sender().await.expect("OTLP is served"));
    let shift = SystemClock
        .now()
        .0
        .wrapping_sub(corpus.newest_timestamp())
        .cast_signed();
    for index in 0..corpus.len() / 5 {
        sender
            .send(corpus.request(index, ReplayOptions { salt, shift }))
            .await
            .expect("a request is taken");
        expected += corpus.request_span_count(index) as u64;
    }
    let decided = eventually(SOON, || async {
        let found = kept_and_dropped_spans(server).await?;
        ensure!(found == expected, "{found} of {expected}");
        Ok(())
    });
    decided.await.expect("all is decided");
}

async fn kept_and_dropped_spans(server: &Server) -> anyhow::Result<u64> {
    let (kept, _) = count(server, " with (extrapolate=false)").await?;
    let (dropped, _) = count(server, " with (dropped=true, extrapolate=false)").await?;
    Ok(kept + dropped)
}

#[tokio::test]
async fn a_recommendation_keeps_what_it_forecast_and_is_not_made_again() {
    let dir = directory();
    let server = start(&dir, QUICK).await;
    sample_by(&server, &[]).await;
    send_now(&server, 1).await;
    let advice = || policy(&server, "list-recommendations", &[]);
    let ids = || {
        let all = advice()["recommendations"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        all.iter()
            .filter_map(|one| Some(one["id"].as_str()?.split('-').next()?.to_owned()))
            .collect::<Vec<_>>()
    };
    assert_eq!(ids(), ["start"]);
    let alone = complaint(
        &server,
        &[
            "policy",
            "apply-recommendation",
            "single-tenant",
            "--recommendation",
            "errors",
        ],
    );
    assert!(alone.contains("no longer fits"), "{alone}");
    policy(
        &server,
        "create",
        &[
            "--name",
            "few",
            "--rule",
            "{probabilistic: {share: 50000000}}",
        ],
    );
    send_now(&server, 2).await;
    let day = &get(&server, "/api/sampling/days").await["days"][0];
    assert!(
        day["kept"] == day["policies"][0]["traces"]
            && day["traces"].as_u64() > day["kept"].as_u64(),
        "{day}"
    );

    let before = advice();
    let first = &before["recommendations"][0];
    assert!(
        first["id"] == "errors" && first["forecast"]["errors"] == before["seen"]["errors"],
        "{before}"
    );
    policy(
        &server,
        "apply-recommendation",
        &["--recommendation", "errors"],
    );
    assert_eq!(advice()["kept"], first["forecast"]);
    // With so few traces, keeping one per pattern and hour would keep more than 1%, so the advice is one per day.
    let all = advice().to_string();
    assert!(all.contains(r#""patterns-daily""#), "{all}");
    assert_eq!(ids().iter().filter(|id| *id == "patterns").count(), 1);
    policy(
        &server,
        "dismiss-recommendation",
        &["--recommendation", "patterns"],
    );
    let left = ids();
    assert!(
        left.contains(&"anomalies".to_owned())
            && !left.iter().any(|id| id == "errors" || id == "patterns"),
        "{left:?}"
    );
    for id in [
        "debug",
        "slow-500ms",
        "share",
        "patterns",
        "anomalies",
        "health-checks",
    ] {
        policy(&server, "apply-recommendation", &["--recommendation", id]);
    }
    assert!(ids().is_empty());
}

#[tokio::test]
async fn recommendations_report_a_skipped_block_even_if_there_are_none() {
    let (dir, store) = (directory(), directory());
    let path = store.path().display();
    let config = format!("{QUICK}storage: {{ blocklist_poll: 1s, local: {{ path: {path} }} }}\n");
    let server = start(&dir, &config).await;
    // A block's ID starts with the time of its creation.
    let millis = SystemClock.now().as_secs() * 1000;
    let (high, low) = (millis >> 16, millis & 0xffff);
    let block = format!("single-tenant/{high:08x}-{low:04x}-7000-8000-000000000000");
    let block = store.path().join(block);
    std::fs::create_dir_all(&block).expect("a directory");
    std::fs::write(block.join("meta.json"), "damaged").expect("a file");
    sample_by(&server, &[]).await;
    let reported = eventually(SOON, || async {
        let advice = policy(&server, "list-recommendations", &[]);
        let missing = advice["missing"].to_string();
        ensure!(missing.contains("one block was skipped"), "{advice}");
        ensure!(advice["recommendations"].is_null(), "{advice}");
        Ok(())
    });
    reported.await.expect("the empty list mentions the block");

    send_now(&server, 1).await;
    let reported = eventually(SOON, || async {
        let advice = policy(&server, "list-recommendations", &[]);
        let message = advice["recommendations"][0]["message"].to_string();
        ensure!(message.contains("one block was skipped"), "{advice}");
        Ok(())
    });
    reported.await.expect("the block is mentioned");
}

#[tokio::test]
async fn grafanas_clients_manage_the_policies_of_their_tenant_alone() {
    let dir = directory();
    let server = start(&dir, "multitenancy: { enabled: true }\n").await;
    sample_by(&server, &[]).await;
    ctl(&server, &["tenant", "create", "other"]);
    ctl(
        &server,
        &[
            "access-policy",
            "create",
            "tuner",
            "--scopes",
            "adaptive-traces:admin",
            "--realms",
            "{tenant: single-tenant}",
        ],
    );
    let token: Value = serde_json::from_str(&ctl(
        &server,
        &[
            "token", "create", "tuner", "--policy", "tuner", "-o", "json",
        ],
    ))
    .expect("JSON");
    let request = |method, path: &str| {
        let url = format!(
            "{}/adaptive-traces/api/v1/{path}",
            server.client().base_url()
        );
        reqwest::Client::new()
            .request(method, url)
            .basic_auth("single-tenant", token["secret"].as_str())
    };
    let ask = async |method, path: &str, body: &Value| {
        let answer = request(method, path)
            .json(body)
            .send()
            .await
            .expect("an answer");
        (
            answer.status().as_u16(),
            answer.json::<Value>().await.unwrap_or_default(),
        )
    };
    let slow = json!({ "type": "latency", "name": "slow", "body": { "threshold_ms": 500 } });
    let (status, mut made) = ask(Method::POST, "policies", &slow).await;
    assert_eq!((status, &made["body"]), (200, &slow["body"]), "{made}");
    policy(&server, "update", &["slow", "--owner", "ada"]);
    let path = format!("policies/{}", made["id"].as_str().expect("an id"));
    made["body"]["threshold_ms"] = 700.into();
    assert_eq!(ask(Method::PUT, &path, &made).await.0, 200);
    let stands = policy(&server, "get", &["slow"]).to_string();
    assert!(
        stands.contains("700000000") && stands.contains("ada"),
        "{stands}"
    );
    let none = &Value::Null;
    assert_eq!(
        ask(Method::GET, "recommendations", none).await,
        (200, json!([]))
    );
    assert_eq!(
        ask(Method::POST, "recommendations/errors/apply", none)
            .await
            .0,
        204
    );
    assert_eq!(ask(Method::DELETE, &path, none).await.0, 204);
    assert_eq!(ask(Method::GET, &path, none).await.0, 404);
    assert_eq!(
        ask(Method::GET, "policies", none).await.1[0]["version_recommendation_id"],
        "errors"
    );
    for path in ["policies", "recommendations"] {
        let foreign = request(Method::GET, path)
            .header("x-scope-orgid", "other")
            .send()
            .await;
        assert_eq!(foreign.expect("an answer").status(), 403);
    }
}

#[tokio::test]
async fn a_budget_in_money_follows_the_price() {
    let dir = directory();
    let server = start(&dir, "").await;
    sample_by(&server, &[("all", "{always_sample: {}}")]).await;
    // The budget is one millionth of a currency unit for each second of 31 days.
    let budget = [
        "policy",
        "update",
        "single-tenant",
        "all",
        "--max-amount-per-month",
        "2678400",
    ];
    assert!(complaint(&server, &budget).contains("has no price for `kept_bytes`"));
    let month = chrono::DateTime::from_timestamp_nanos(SystemClock.now().0.cast_signed())
        .format("%Y-%m")
        .to_string();
    let price = |micros: u32| {
        let price = format!(
            "kept={{dimension: kept_bytes, unit: 1000, scheme: GRADUATED, tiers: [{{unitPrice: {micros}}}]}}"
        );
        ctl(
            &server,
            &[
                "billing",
                "update-rate-card",
                "list",
                "--currency",
                "EUR",
                "--from",
                &month,
                "--prices",
                &price,
            ],
        );
    };
    price(2);
    ctl(
        &server,
        &[
            "billing",
            "set-terms",
            "single-tenant",
            "--from",
            &month,
            "--card",
            "list",
        ],
    );
    ctl(&server, &budget);
    let allows = |bytes: &str| {
        let told = ctl(
            &server,
            &["policy", "get", "single-tenant", "all", "-o", "yaml"],
        )
        .replace(['"', '\''], "");
        ensure!(
            told.contains(&format!("max_bytes_per_second: {bytes}\n")),
            "{told}"
        );
        Ok(())
    };
    allows("500").expect("at once");
    price(4);
    eventually(SOON, || async { allows("250") })
        .await
        .expect("soon");
}
