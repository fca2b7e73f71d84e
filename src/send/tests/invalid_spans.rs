//! An invalid or incomplete span does not keep the rest of its file from being sent.

use opentelemetry_proto::tonic::trace::v1::Span;
use takt_kit::{Clock as _, SystemClock};

use super::super::replay::{ReplaySummary, replay};
use super::endpoint::Endpoint;
use super::exports::NEZHA;
use super::formats::written;
use super::{all_spans, replay_of};

/// Sends a file, and returns the summary and the spans that arrived.
async fn send(content: &str, end_now: bool) -> (ReplaySummary, Vec<Span>) {
    let (endpoint, (_dir, path)) = (Endpoint::default(), written("trace", content.as_bytes()));
    let mut settings = replay_of(&[], &endpoint.http().await);
    (settings.files, settings.now) = (vec![path], end_now);
    let summary = replay(settings, |_| {}).await.unwrap();
    (summary, all_spans(&endpoint.requests()))
}

/// Returns a Jaeger trace that has one span on each line.
fn jaeger(ids: [&str; 3]) -> String {
    let span = |id| format!(r#"{{"traceID": "1", "spanID": {id}, "startTime": 1, "duration": 1}}"#);
    format!(r#"{{"spans": [{}]}}"#, ids.map(span).join(",\n"))
}

#[tokio::test]
async fn an_invalid_span_is_skipped_and_reported_with_its_line() {
    let (real, other) = (r#""eee19b7ec3c1b174""#, r#""eee19b7ec3c1b175""#);
    let otlp_span = |id| format!(r#"{{"traceId": "{}", "spanId": {id}}}"#, "1".repeat(32));
    let otlp_spans = [real, r#""zz""#, other].map(otlp_span).join(",");
    let zipkin = r#"[{"traceId": "1", "id": "1"}, {"traceId": "1", "id": "2"},
        {"traceId": "1", "id": "3", "tags": []}]"#;
    for (content, reason) in [
        (
            jaeger([real, r#""zz""#, other]),
            r#"line 2 has the `spanID` "zz""#,
        ),
        (jaeger([real, other, "true"]), "expected a string at line 3"),
        (
            format!(
                "\n{{\"resourceSpans\": [{{\"scopeSpans\": [{{\"spans\": [{otlp_spans}]}}]}}]}}"
            ),
            "span 2 of the request that starts on line 2 is invalid: its field `spanId`",
        ),
        (
            zipkin.to_owned(),
            "starts on line 2 is invalid: invalid type",
        ),
        (format!("{NEZHA}Total,,,,,1,2,3\n"), "the row on line 4"),
    ] {
        let (summary, sent) = send(&content, false).await;
        assert_eq!(sent.len(), 2, "{content}");
        assert!(summary.to_string().contains(reason), "{summary}");
        let error = summary.ensure_all_delivered().unwrap_err().to_string();
        assert_eq!(error, "1 of 3 spans are invalid and were skipped");
    }
}

#[tokio::test]
async fn a_hand_written_trace_may_have_names_as_span_ids() {
    let (summary, sent) = send(&jaeger([r#""A""#, r#""G""#, r#""zz""#]), false).await;
    assert_eq!((sent.len(), summary.skipped), (3, 0));
}

#[tokio::test]
async fn a_zipkin_trace_without_timestamps_starts_now() {
    let file =
        r#"[{"traceId": "1", "id": "1"}, {"traceId": "2", "id": "2", "timestamp": 5000000}]"#;
    for end_now in [false, true] {
        let before = SystemClock.now().0;
        let (_, sent) = send(file, end_now).await;
        let now = before..=SystemClock.now().0;
        assert!(now.contains(&sent[0].start_time_unix_nano), "{sent:?}");
        assert_eq!(now.contains(&sent[1].start_time_unix_nano), end_now);
    }
}

#[tokio::test]
async fn an_empty_file_is_skipped_unless_all_are_empty() {
    let (endpoint, (_dir, empty)) = (Endpoint::default(), written("rotated", b""));
    let url = endpoint.http().await;
    let both = replay_of(&["otlp.json", "otlp.json"], &url);
    let expected = replay(both.clone(), |_| {}).await.unwrap().spans;

    for now in [false, true] {
        let mut args = both.clone();
        args.files.insert(1, empty.clone());
        args.now = now;
        assert_eq!(replay(args, |_| {}).await.unwrap().spans, expected);
    }

    let mut args = both;
    args.files = vec![empty.clone(), empty];
    let error = replay(args, |_| {}).await.unwrap_err();
    assert_eq!(error.to_string(), "all files are empty");
}
