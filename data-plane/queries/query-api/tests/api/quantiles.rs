//! Quantiles and histograms of attributes, and of values that Tempo leaves out.

use serde_json::Value;
use takt_model::TenantId;
use takt_query::Settings;

use crate::fixture::{Fixture, Span, span};
use crate::results::{instant_query, range_query};

fn spans_with(key: &str, values: &[f64]) -> Vec<Span> {
    let spans = (1_u64..).zip(values);
    let with_value = |(trace, value): (u64, &f64)| {
        let span = span(&format!("{trace:x}"), 1).at(650, 0);
        match value.to_string().parse::<i64>() {
            Ok(integer) => span.with(key, integer),
            Err(_) => span.with(key, *value),
        }
    };
    spans.map(with_value).collect()
}

/// Returns the number in the last label and the value of each series, in ascending order.
async fn series(fixture: &Fixture, function: &str) -> Vec<(f64, f64)> {
    let path = instant_query(&format!("{{ }} | {function}"), "start=600&end=720");
    let response = fixture.get(&path).await.json();
    let point = |series: &Value| {
        let label = series["labels"].as_array().unwrap().last().unwrap();
        let label = label["value"]["doubleValue"].as_f64().unwrap();
        (label, series["value"].as_f64().unwrap_or(0.0))
    };

    let all = response["series"].as_array().into_iter().flatten();
    let mut points = Vec::from_iter(all.map(point));
    points.sort_by(|a, b| a.0.total_cmp(&b.0));
    points
}

#[tokio::test]
async fn quantiles_count_negative_numbers_zero_fractions_and_extremes() {
    let values = [-1e300, -7.0, -0.3, 0.0, 1e-9, 0.25, 1.0, 3.0, 19.99, 1e18];
    let function = "quantile_over_time(span.cost, .1, .2, .3, .4, .5, .6, .7, .8, .9, 1)";
    let fixture = Fixture::open(Settings::default());
    let spans = spans_with("cost", &values);
    fixture.send(TenantId::SINGLE, &spans).await;

    let live = series(&fixture, function).await;
    fixture.store_live(TenantId::SINGLE).await;

    assert_eq!(series(&fixture, function).await, live);
    assert_eq!(live.len(), values.len());
    for ((_, found), exact) in live.into_iter().zip(values) {
        assert!((found - exact).abs() <= 0.016 * exact.abs(), "{found}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn quantiles_follow_the_weights_of_sampled_spans() {
    let fixture = Fixture::open(Settings::default());
    let mut spans = spans_with("cost", &[-2.0, 5.0, 5.0]);
    spans[0] = spans[0].clone().state("ot=th:c");
    fixture.send(TenantId::SINGLE, &spans).await;

    for (extrapolate, median) in [(true, -2.0), (false, 5.0)] {
        let function =
            format!("quantile_over_time(span.cost, .5) with (extrapolate={extrapolate})");
        assert_eq!(series(&fixture, &function).await, [(0.5, median)]);
    }
    fixture.close().await;
}

#[tokio::test]
async fn histograms_leave_no_value_out_unless_they_imitate_tempo() {
    let fixture = Fixture::open(Settings::default());
    let spans = spans_with("cost", &[-3.0, 0.0, 0.2, 1.0, 3.0, 3.5]);
    fixture.send(TenantId::SINGLE, &spans).await;

    let all = [(-2.0, 1.0), (0.0, 1.0), (0.25, 1.0), (1.0, 1.0), (4.0, 2.0)];
    assert_eq!(
        series(&fixture, "histogram_over_time(span.cost)").await,
        all
    );
    let durations = series(&fixture, "histogram_over_time(duration)").await;
    assert_eq!(durations, [(1e-9, 6.0)]);

    let tempo = "histogram_over_time(span.cost) with (precise=false)";
    assert_eq!(series(&fixture, tempo).await, [(4.0, 1.0)]);
    fixture.close().await;
}

#[tokio::test]
async fn a_step_without_values_has_no_quantile() {
    let fixture = Fixture::open(Settings::default());
    let spans = spans_with("cost", &[0.0]);
    fixture.send(TenantId::SINGLE, &spans).await;

    let query = "{ } | quantile_over_time(span.cost, .5)";
    let path = range_query(query, "start=600&end=780&step=60");
    let response = fixture.get(&path).await.json();

    let samples = response["series"][0]["samples"].as_array().unwrap();
    assert_eq!(samples.len(), 1, "{response}");
    assert_eq!(samples[0]["timestampMs"], "660000");
    fixture.close().await;
}
