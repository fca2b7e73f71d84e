//! Label policies of tenants whose traces are sampled.

use takt_model::TenantId;
use takt_query::Settings;

use super::Known;
use super::cases::{RED, seeing};
use crate::fixture::{Fixture, Where, ask_accepting, ask_of, span};
use crate::sampling::{count_path, search_path};

/// Returns the traces with the sample rate that each was kept with, and with the decision that `decide` writes for it.
pub(super) fn stamped(
    traces: &[Vec<Known>],
    decide: impl Fn(&[Known]) -> Option<String>,
) -> Vec<Vec<Known>> {
    let stamp = |(number, spans): (usize, &Vec<Known>)| {
        let rate = ["", "ot=th:0", "ot=th:8,vendor=1", "ot=th:c"][number % 4];
        let members = decide(spans).into_iter().chain([rate.to_owned()]);
        let members: Vec<String> = members.filter(|member| !member.is_empty()).collect();
        let stamp = |known: &Known| Known {
            span: known.span.clone().state(&members.join(",")),
            ..known.clone()
        };
        spans.iter().map(stamp).collect()
    };
    traces.iter().enumerate().map(stamp).collect()
}

/// Returns a decision whose policy and time depend on all of `spans`.
pub(super) fn decision<'a>(spans: impl Iterator<Item = &'a Known>) -> String {
    let (mut count, mut failed) = (0, 0);
    for span in spans {
        count += 1;
        failed += usize::from(span.failed);
    }
    format!("takt=at:{count};th:0;p:{};v:1", 9 + failed)
}

/// Queries that apply only to tenants who sample.
pub(super) fn paths() -> [String; 4] {
    [
        search_path("{ } with (dropped=true)"),
        count_path("{ } | count_over_time() with (dropped=true)"),
        count_path("{ } | count_over_time() with (bound=\"upper\")"),
        count_path("{ } | count_over_time() with (extrapolate=false)"),
    ]
}

#[tokio::test]
async fn no_format_of_a_trace_shows_the_sampling_decision() {
    let fixture = Fixture::open(Settings::default());
    fixture.sample(TenantId::SINGLE).await;
    let state = "takt=at:5;th:8;p:7;v:1;late:1,ot=th:8,vendor=1";
    let of = |trace| span(trace, 1).of("red").at(100, 5).state(state);
    fixture.fill(&[vec![of("1")]], Where::Blocks).await;
    fixture.fill(&[vec![of("2")]], Where::Live).await;
    fixture.drop_spans(TenantId::SINGLE, &[of("3")]).await;
    let caller = seeing(&fixture, &[RED], &[]);
    for trace in 1..=3 {
        let path = format!("/api/traces/{trace}");
        assert!(fixture.get(&path).await.text().contains(state));
        let text = ask_of(&caller, &path).await.text();
        assert!(text.contains("\"ot=th:8,vendor=1\""), "{text}");
        for path in [path, format!("/api/v2/traces/{trace}")] {
            for format in [
                "application/json",
                "application/protobuf",
                "application/vnd.grafana.llm",
                "application/vnd.takt.outline",
            ] {
                let response = ask_accepting(&caller, &path, format).await;
                assert_eq!(response.status, 200);
                assert!(!response.text().contains("takt="), "{path} {format}");
            }
        }
    }
    fixture.close().await;
}

#[tokio::test]
async fn restored_spans_keep_their_weight_and_do_not_show_why() {
    let fixture = Fixture::open(Settings::default());
    fixture.sample(TenantId::SINGLE).await;
    let of = |trace, state| span(trace, 1).of("red").at(100, 5).state(state);
    let spans = vec![
        of("1", "takt=at:5;th:8;p:2,ot=th:8"),
        of("2", "takt=at:5;th:8;p:1;back:late"),
        of("3", "takt=at:5;p:1;back:late"),
    ];
    fixture.fill(&[spans], Where::Blocks).await;
    let caller = seeing(&fixture, &[RED], &[]);
    // The first has the policy as a condition. The second runs on a copy of the visible spans.
    for filter in ["{ }", "{ traceDuration > 0 }"] {
        let path = count_path(&format!("{filter} | count_over_time()"));
        let result = ask_of(&caller, &path).await.json();
        assert_eq!(result["series"][0]["value"], 3.0, "{result}");
    }
    let trace = ask_of(&caller, "/api/traces/2").await.text();
    assert!(!trace.contains("traceState"), "{trace}");
    fixture.close().await;
}

#[tokio::test]
async fn the_policy_applies_to_spans_that_wait_to_be_restored() {
    let fixture = Fixture::open(Settings::default());
    fixture.sample(TenantId::SINGLE).await;
    let of = |trace, id, service| span(trace, id).of(service).at(100, 5).state("takt=at:5");
    let kept = vec![of("1", 1, "red"), of("2", 1, "red")];
    fixture.fill(&[kept], Where::Blocks).await;
    let dropped = [of("1", 2, "red"), of("1", 3, "blue"), of("2", 2, "blue")];
    fixture.drop_spans(TenantId::SINGLE, &dropped).await;
    let caller = seeing(&fixture, &[RED], &[]);
    for filter in ["{ }", "{ traceDuration > 0 }"] {
        let path = count_path(&format!("{filter} | count_over_time()"));
        let result = ask_of(&caller, &path).await.json();
        assert_eq!(result["series"][0]["value"], 3.0, "{result}");
    }
    let search = ask_of(&caller, &search_path("{ }")).await.text();
    assert!(!search.contains("blue"), "{search}");
    for (path, spans) in [("/api/traces/1", 2), ("/api/traces/2", 1)] {
        let response = ask_of(&caller, path).await;
        let trace = response.text();
        assert_eq!(response.partial, None);
        assert_eq!(trace.matches("spanId").count(), spans, "{trace}");
        assert!(
            !trace.contains("blue") && !trace.contains("takt="),
            "{trace}"
        );
    }
    fixture.close().await;
}
