//! Traces of which one part is kept and another is dropped.

use std::time::Duration;

use anyhow::ensure;
use opentelemetry_proto::tonic::trace::v1::Span;
use takt_testkit::eventually;

use super::sampling::timing::{send_spans, span};
use super::{ctl, directory, start};

const SOON: Duration = Duration::from_secs(30);
const TENANT: &str = "single-tenant";

/// Both parts stay in the live stores, so nothing restores the dropped one during the test.
#[tokio::test]
async fn searches_and_metrics_include_the_dropped_part_before_it_is_restored() {
    let dir = directory();
    let server = start(&dir, "ingest: { decision_wait: 1s, max_block_age: 1h }\n").await;
    let client = server.client();
    send_spans(&server, TENANT, vec![span(1, false)]).await;
    ctl(&server, &["tenant", "create", TENANT]);
    let errors = "{status_code: {status_codes: [ERROR]}}";
    let create = ["policy", "create", TENANT, "--name", "errors"];
    ctl(&server, &[&create[..], &["--rule", errors]].concat());
    let count = async |hints: &str| {
        let path = format!("/api/metrics/query?q={{}}|count_over_time(){hints}&since=87600h");
        client.get(&path).await?.json()
    };
    let samples = eventually(SOON, || async {
        ensure!(count("").await?["message"].to_string().contains("sampled"));
        Ok(())
    });
    samples.await.expect("the policy applies");

    let other = Span {
        trace_id: vec![2; 16],
        ..span(1, false)
    };
    send_spans(&server, TENANT, vec![span(2, false), other]).await;
    let dropped = eventually(SOON, || async {
        ensure!(count("with(dropped=true)").await?["series"][0]["value"] == 2.0);
        Ok(())
    });
    dropped.await.expect("both spans are dropped");

    let result = count("").await.expect("a result");
    assert_eq!(result["series"][0]["value"], 2.0, "{result}");
    assert_ne!(result["status"], "PARTIAL", "{result}");
    let traces = client.search("{ } > { }", 10, 0).await.expect("a result");
    assert_eq!(traces.len(), 1, "{traces:?}");
}
