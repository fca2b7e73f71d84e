//! Tests the warning about trace IDs that are not random.

use opentelemetry_proto::tonic::trace::v1::Span;

use super::timing::{send_spans, span};
use super::*;

#[tokio::test]
async fn trace_ids_that_end_in_a_timestamp_cause_a_warning() {
    let dir = directory();
    let server = start(&dir, "ingest: { decision_wait: 1s }\n").await;
    keep_errors_and_half(&server).await;
    let spans = (1..=200_u64).map(|number| {
        let random = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let nanoseconds = 1_760_000_000_000_000_000 + number * 1_000_000;
        Span {
            trace_id: [random.to_be_bytes(), nanoseconds.to_be_bytes()].concat(),
            ..span(1, false)
        }
    });
    send_spans(&server, "single-tenant", spans.collect()).await;

    let warned = eventually(SOON, || async {
        let ready = server.client().get("/ready").await?.text();
        let warning = "warning: Sampling is inaccurate for 1 tenant whose trace IDs are not random";
        ensure!(ready.contains(warning), "{ready}");
        Ok(ready)
    });
    let ready = warned.await.expect("the server warns");
    assert!(!ready.contains("single-tenant"), "{ready}");
    let attention = ctl(&server, &["attention", "get", "-o", "json"]);
    for text in ["traces of `single-tenant`", "ot=rv", "hash_salt"] {
        assert!(attention.contains(text), "{attention}");
    }
}
