//! Tests the warnings about policies that reach a limit.

use opentelemetry_proto::tonic::trace::v1::Span;

use super::timing::{send_spans, span};
use super::*;

#[tokio::test]
async fn a_condition_on_a_value_that_is_too_long_causes_a_warning() {
    let dir = directory();
    let server = start(&dir, "ingest: { decision_wait: 1s }\n").await;
    let rule = r#"{"ottl_condition": {"span": ["IsMatch(name, \"refused\")"]}}"#;
    sample_by(&server, &[("refusals", rule)]).await;
    let long = Span {
        name: "a".repeat(70_000) + "refused",
        ..span(1, false)
    };
    send_spans(&server, "single-tenant", vec![long]).await;

    let warned = eventually(SOON, || async {
        let ready = server.client().get("/ready").await?.text();
        let warning = "for 1 tenant whose policies test values longer than 64 KiB";
        ensure!(ready.contains(warning), "{ready}");
        Ok(())
    });
    warned.await.expect("the server warns");
}
