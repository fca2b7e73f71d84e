//! Sidecars, and proxies that report a failure without setting the span's status.

use serde_json::json;

use super::{CLIENT, SERVER, edges, failed_if, reports, services, step};
use crate::fixture::{Span, encode};

#[tokio::test]
async fn a_sidecar_is_part_of_its_service() {
    let traces = (0..20).flat_map(|n| {
        let sidecar = |id, application: &str, kind| {
            let span = step(n, id, id - 1, &format!("{application}.shop"), kind);
            span.named("proxy")
                .with("istio.canonical_service", application)
        };
        let application = |id, name, kind| {
            let span = step(n, id, id - 1, name, kind).named("GET /");
            span.with_resource("service.version", "2.0")
        };
        let spans = [
            sidecar(1, "web", SERVER),
            application(2, "web", SERVER),
            application(3, "web", CLIENT).with("server.address", "stock"),
            sidecar(4, "web", CLIENT).with("server.address", "stock"),
            sidecar(5, "stock", SERVER),
            application(6, "stock", SERVER),
        ];
        spans.map(|span| failed_if(span, n < 5))
    });
    let [all, web] = reports(encode(&Vec::from_iter(traces)), ["", "&service=web"]).await;
    assert_eq!(
        services(&all),
        ["stock 20 5 failing", "web 20 5 failing because of stock"]
    );
    assert_eq!(edges(&all), ["web > stock 20 5"]);
    assert_eq!(web["versions"][0]["current"]["requests"], 20.0);
}

#[tokio::test]
async fn a_failure_counts_if_only_attributes_report_it() {
    let traces = (0..4).flat_map(|n| {
        let request = |id, service, status: &str| -> Span {
            let span = step(n, id, 0, service, SERVER).with("http.status_code", status);
            span.with_resource("service.version", "1.0")
        };
        [
            request(1, "envoy-http", "503").with("error", "true"),
            request(2, "envoy-grpc", "200")
                .with("error", "true")
                .with("grpc.status_code", "13"),
            step(n, 3, 0, "nginx", SERVER).with("http.status_code", 502),
            request(4, "healthy", "404").with("error", "true"),
            request(5, "healthy", "0")
                .with("error", "true")
                .with("response_flags", "DC"),
        ]
    });
    let parameters = ["", "&service=envoy-http"];
    let [all, envoy] = reports(encode(&Vec::from_iter(traces)), parameters).await;
    assert_eq!(
        services(&all),
        [
            "envoy-grpc 4 4 failing",
            "envoy-http 4 4 failing",
            "nginx 4 4 failing",
            "healthy 8 0"
        ]
    );
    let errors =
        ["services", "operations", "versions"].map(|it| &envoy[it][0]["current"]["errors"]);
    assert_eq!(json!(errors), json!([4.0, 4.0, 4.0]));
}
