//! Tests that estimates carry a warning where a sampler has found non-random trace IDs.

use serde_json::{Value, json};
use takt_query::Settings;

use crate::access_filter::escaped;
use crate::fixture::Fixture;

const COUNT: &str = "{ } | count_over_time()";
const DAY: u64 = 24 * 3600;

/// Returns a fixture without spans. A sampler of the tenant `shop` has saved `counts`, a day after
/// the time ranges of the tests.
async fn with_saved_counts(counts: String) -> Fixture {
    let fixture = Fixture::open(Settings {
        multitenancy_enabled: true,
        ..Settings::default()
    });
    fixture.sample("shop").await;
    fixture.save_decision_counts("shop", DAY, counts).await;
    fixture
}

async fn metrics(fixture: &Fixture, tenants: &str, query: &str, range: &str) -> Value {
    let path = format!("/api/metrics/query?{range}&q={}", escaped(query));
    let response = fixture.get_as(tenants, &path).await;
    assert_eq!(response.status, 200, "{}", response.text());
    response.json()
}

fn is_marked(result: &Value) -> bool {
    let message = result["message"].as_str().unwrap_or_default();
    // A partial result would stop the tenant's rules.
    assert_ne!(result["status"], "PARTIAL", "{result}");
    message.contains("random")
}

#[tokio::test]
async fn only_estimates_of_the_affected_tenant_and_minutes_are_marked() {
    let counts = json!({
        "id": 1, "is_final": true, "start": DAY, "traces": 3000, "kept": 0, "policies": [],
        "non_random_ids": [{"start": 600, "end": 660}],
    });
    let fixture = with_saved_counts(counts.to_string()).await;
    let stored = format!("{COUNT} with (extrapolate=false)");
    for (tenants, query, range, expected) in [
        ("shop", COUNT, "start=300&end=900", true),
        ("other|shop", COUNT, "start=300&end=900", true),
        ("other", COUNT, "start=300&end=900", false),
        ("shop", COUNT, "start=60&end=540", false),
        ("shop", COUNT, "start=720&end=900", false),
        ("shop", stored.as_str(), "start=300&end=900", false),
    ] {
        let result = metrics(&fixture, tenants, query, range).await;
        assert_eq!(is_marked(&result), expected, "{tenants} {query} {range}");
    }

    let report = fixture
        .get_as("shop", "/api/services?start=300&end=900&compare=false")
        .await;
    assert!(is_marked(&report.json()), "{}", report.text());
    fixture.close().await;
}

#[tokio::test]
async fn unreadable_counts_cause_only_a_warning() {
    let fixture = with_saved_counts("damaged".to_owned()).await;
    let result = metrics(&fixture, "shop", COUNT, "start=300&end=900").await;
    assert!(!is_marked(&result));
    let message = result["message"].as_str().unwrap();
    assert!(message.contains("has not checked"), "{message}");
    fixture.close().await;
}
