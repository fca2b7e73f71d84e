//! Tests how the attribute values of spans become the labels of alerts.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use serde_json::json;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::spans::prelude::*;
use takt_testkit::{TIMEOUT, eventually};

use super::{RulerReceivers, set_rules};
use crate::{directory, start};

const RULES: &str = "
groups:
  - name: shop
    interval: 1s
    query_window: 5m
    rules:
      - alert: Count
        expr: '{ } | count_over_time() by (span.code) > 2'
      - alert: Top
        expr: '{ } | count_over_time() by (span.code) | topk(1)'
      - alert: Average
        expr: '{ } | avg_over_time(span.size) by (span.code) > 100'
      - alert: Minimum
        expr: '{ } | min_over_time(span.size) by (span.code) > 100'
      - alert: Median
        expr: '{ } | quantile_over_time(duration, .5) by (span.code) > 0.1'
      - alert: Team
        expr: '{ } | count_over_time() by (name, span.team) > 0'
";

#[tokio::test]
async fn values_that_give_the_same_label_are_one_series_before_the_threshold_applies() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    let server = start(&dir, &receivers.config("")).await;

    // The first span would exceed the thresholds on its own. `size` is also the duration in milliseconds.
    let rows = [
        (json!({ "code": "503", "team": ["red"] }), 300_u64),
        (json!({ "code": 503, "team": "red" }), 1),
        (json!({ "code": 503, "team": ["red", "blue"] }), 1),
        (json!({ "code": [503], "team": [] }), 1),
        (json!({ "code": 500, "team": "" }), 400),
        (json!({ "code": 500 }), 400),
    ];
    let end = SystemClock.now().minus(Duration::from_secs(30));
    let spans = (1_u64..).zip(rows).map(|(trace, (attributes, size))| {
        let began = end.minus(Duration::from_millis(size));
        let span = span(trace, 1).named("pay").between(began.0, end.0);
        span.with_attributes(json_attributes(attributes))
            .with_attribute("size", json!(size))
    });
    server.send(encode([service("app", spans)])).await.unwrap();
    server.settle().await.unwrap();
    set_rules(&server, &dir, RULES);

    let expected = BTreeSet::from([
        ["Count", "503", ""],
        ["Top", "503", ""],
        ["Average", "500", ""],
        ["Minimum", "500", ""],
        ["Median", "500", ""],
        ["Team", "", "red"],
        ["Team", "", r#"["red","blue"]"#],
        ["Team", "", ""],
    ]);
    let notified = eventually(TIMEOUT, || async {
        let alerts = receivers.alertmanager.wait_for_alerts(1).await;
        let names = ["alertname", "span_code", "span_team"];
        let found: BTreeSet<_> = alerts
            .iter()
            .map(|alert| names.map(|name| alert["labels"][name].as_str().unwrap_or_default()))
            .collect();
        ensure!(found == expected, "{found:?}");
        Ok(())
    });
    notified.await.unwrap();
}

const SHARED_LABEL_RULES: &str = "
groups:
  - name: shop
    interval: 1s
    query_window: 5m
    rules:
      - alert: Grouped
        expr: '{ } | count_over_time() by (span.db.name, span.db_name) > 1'
        annotations: { count: '{{ $value }}' }
      - alert: Compared
        expr: '{ } | compare({ status = error })'
        annotations: { count: '{{ $value }}' }
";

#[tokio::test]
async fn attributes_that_give_the_same_label_name_are_one_series_also_in_a_comparison() {
    let dir = directory();
    let receivers = RulerReceivers::start().await;
    let server = start(&dir, &receivers.config("")).await;

    let rows = [
        json!({ "db.name": "7" }),
        json!({ "db.name": 7 }),
        json!({ "db_name": "7" }),
        json!({ "db.name": "a", "db_name": "b" }),
        json!({ "db_name": "a;b" }),
    ];
    let end = SystemClock.now().minus(Duration::from_secs(30));
    let spans = (1_u64..).zip(rows).map(|(trace, attributes)| {
        let span = span(trace, 1).between(end.0 - 1, end.0);
        span.with_attributes(json_attributes(attributes))
    });
    server.send(encode([service("app", spans)])).await.unwrap();
    server.settle().await.unwrap();
    set_rules(&server, &dir, SHARED_LABEL_RULES);

    let expected = BTreeSet::from([
        ["Grouped", "7", "3"],
        ["Grouped", "a;b", "2"],
        ["Compared", "7", "3"],
        ["Compared", "a", "1"],
        ["Compared", "b", "1"],
        ["Compared", "a;b", "1"],
        // The total of both attributes.
        ["Compared", "nil", "6"],
    ]);
    let notified = eventually(TIMEOUT, || async {
        let alerts = receivers.alertmanager.wait_for_alerts(1).await;
        let found: BTreeSet<_> = alerts
            .iter()
            .filter_map(|alert| {
                Some([
                    alert["labels"]["alertname"].as_str()?,
                    alert["labels"]["span_db_name"].as_str()?,
                    alert["annotations"]["count"].as_str()?,
                ])
            })
            .collect();
        ensure!(found == expected, "{found:?}");
        Ok(())
    });
    notified.await.unwrap();
}
