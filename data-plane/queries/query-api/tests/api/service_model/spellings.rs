//! A report does not depend on the version of the semantic conventions that a library follows.

use super::{CLIENT, CONSUMER, PRODUCER, SERVER, call, edges, report, services, step};
use crate::fixture::Span;

fn with_all(span: Span, attributes: &[(&str, &str)]) -> Span {
    let attributes = attributes.iter();
    attributes.fold(span, |span, (key, value)| span.with(key, *value))
}

#[tokio::test]
async fn a_declined_remote_call_leaves_its_callee_healthy() {
    let statuses = [
        ("rpc.status_code", "NOT_FOUND"),
        ("rpc.status_code", "-32602"),
        ("rpc.response.status_code", "not_found"),
        ("rpc.connect_rpc.error_code", "canceled"),
        ("rpc.grpc.status_code", "5"),
    ];
    let mut spans = Vec::new();
    for (trace, (key, status)) in (0..15).zip(statuses.into_iter().cycle()) {
        let host = format!("api{}", trace % 5);
        spans.extend([
            step(trace, 1, 0, "app", SERVER).failed("failed"),
            call(trace, 2, &host).with(key, status).failed("declined"),
            step(trace, 3, 2, &host, SERVER).with(key, status),
        ]);
    }

    let mut found = services(&report(&spans).await);
    found.sort();
    assert_eq!(
        found,
        [
            "api0 3 0",
            "api1 3 0",
            "api2 3 0",
            "api3 3 0",
            "api4 3 0",
            "app 15 15 failing"
        ]
    );
}

#[tokio::test]
async fn a_backend_is_one_node_in_all_spellings() {
    let calls: [&[(&str, &str)]; 9] = [
        &[("server.service.name", "bank")],
        &[("service.peer.name", "bank")],
        &[("peer.service", "bank")],
        &[("rpc.method", "shop.Tax/Get")],
        &[("rpc.service", "shop.Tax"), ("rpc.method", "Get")],
        &[("db.system.name", "gcp.spanner"), ("db.namespace", "shop")],
        &[("db.system", "spanner"), ("db.name", "shop")],
        &[
            ("messaging.system.name", "aws.sqs"),
            ("rpc.method", "SQS/SendMessage"),
        ],
        &[
            ("messaging.system", "aws_sqs"),
            ("rpc.method", "SendMessage"),
        ],
    ];
    let mut spans = vec![step(0, 1, 0, "app", SERVER)];
    for (id, attributes) in (2..).zip(calls) {
        spans.push(with_all(step(0, id, 1, "app", CLIENT), attributes));
    }
    spans.extend([
        step(0, 20, 1, "app", PRODUCER)
            .with("messaging.system.name", "gcp.pubsub")
            .with("messaging.destination.name", "orders"),
        step(1, 1, 0, "worker", CONSUMER)
            .with("messaging.system", "gcp_pubsub")
            .with("messaging.destination", "orders"),
    ]);

    assert_eq!(
        edges(&report(&spans).await),
        [
            "app > database:gcp.spanner/shop 2 0",
            "app > external:bank 3 0",
            "app > external:shop.Tax 2 0",
            "app > queue:aws_sqs 2 0",
            "app > queue:gcp_pubsub/orders 1 0",
            "queue:gcp_pubsub/orders > worker 1 0",
        ]
    );
}
