//! Tests of the service graph: the metrics for calls between services.

use super::*;

#[test]
fn halves_meet_in_any_order_and_across_a_restart() {
    let exclude = r#"graph.filter_policies=[{"exclude":{"match_type":"strict","attributes":[{"key":"span.skip","value":true}]}}]"#;
    let mut world = World::new(&[
        "processors=service-graphs",
        "graph.dimensions=zone",
        "graph.enable_client_server_prefix=true",
        "graph.enable_virtual_node_label=true",
        "graph.enable_messaging_system_latency_histogram=true",
        exclude,
    ]);
    let consumer = Span {
        start_time_unix_nano: NOW.0 + 250 * MILLISECOND,
        ..half(Consumer, 3, Json::Null)
    };
    world.send(
        json!("back"),
        [
            failed(half(Server, 1, json!({ "zone": "b" }))),
            consumer,
            half(Server, 7, Json::Null),
        ],
    );
    world.send(
        json!("front"),
        [
            half(Server, 0, Json::Null),
            half(Client, 2, Json::Null),
            half(Client, 8, json!({ "skip": true })),
        ],
    );
    world.wait(9);
    world.restart();
    world.send(
        json!("back"),
        [half(Server, 2, Json::Null), half(Server, 8, Json::Null)],
    );
    world.send(
        json!("front"),
        [
            half(Client, 1, json!({ "zone": "a" })),
            half(Producer, 3, Json::Null),
            half(
                Client,
                4,
                json!({ "db.system": "pg", "network.peer.address": "db", "network.peer.port": 5 }),
            ),
            half(Client, 5, json!({ "peer.service": "bank" })),
            half(Client, 6, Json::Null),
        ],
    );
    world.wait(9);
    assert_eq!(world.lines("bank").len(), 0, "its server may still come");
    world.wait(1);
    world.check("_total", &expect![[r#"
        traces_service_graph_request_failed_total{client="front",client_zone="a",server="back",server_zone="b"} 1
        traces_service_graph_request_total{client="front",client_zone="a",server="back",server_zone="b"} 1
        traces_service_graph_request_total{client="front",connection_type="database",server="db:5"} 1
        traces_service_graph_request_total{client="front",connection_type="messaging_system",server="back"} 1
        traces_service_graph_request_total{client="front",connection_type="virtual_node",server="bank",virtual_node="server"} 1
        traces_service_graph_request_total{client="front",server="back"} 1
        traces_service_graph_request_total{client="user",connection_type="virtual_node",server="front",virtual_node="client"} 1
    "#]]);
    assert_eq!(world.sum("messaging_system_seconds_sum"), 0.25);
    assert_eq!(
        world.sum("server_seconds_sum{client=\"front\",connection_type=\"database\""),
        0.1
    );
}

#[test]
fn every_spelling_of_the_peer_names_the_same_node() {
    for key in takt_model::semconv::CALLED_SERVICE {
        let mut world = World::new(&["processors=service-graphs-request"]);
        let call = json!({ key: "bank", "client.service.name": "front" });
        let query = json!({ key: "ledger", "db.system.name": "pg", "server.address": "db" });
        let request = json!({ "server.service.name": "front", "client.service.name": "kiosk" });
        world.send(
            json!("front"),
            [
                half(Client, 1, call),
                half(Client, 2, query),
                half(Server, 0, request),
            ],
        );
        world.wait(10);

        for label in ["server=\"bank\"", "server=\"ledger\"", "client=\"kiosk\""] {
            assert_eq!(world.sum(label), 1.0, "{key}: {label}");
        }
    }
}

#[test]
fn credentials_do_not_name_a_node() {
    let mut world = World::new(&["processors=service-graphs-request"]);
    let peer = json!({ "peer.service": "https://deploy:made/up@pay.example" });
    let database = json!({ "db.system": "pg", "server.address": "app:made/up@db.example" });
    world.send(
        json!("front"),
        [half(Client, 1, peer), half(Client, 2, database)],
    );
    world.wait(10);

    assert_eq!(world.sum("server=\"pay.example\""), 1.0);
    assert_eq!(world.sum("server=\"db.example\""), 1.0);
    assert_eq!(world.lines("made"), Vec::<String>::new());
}

#[test]
fn each_consumer_of_a_message_is_a_call() {
    let mut world = World::new(&["processors=service-graphs-request"]);
    for service in ["a", "b", "producer", "c", "d"] {
        let kind = if service == "producer" {
            Producer
        } else {
            Consumer
        };
        world.send(
            json!(service),
            [half(kind, 1, json!({ "peer.service": "queue" }))],
        );
    }
    world.wait(10);
    assert_eq!(
        (
            world.lines("").len(),
            world.sum("client=\"producer\",connection_type=\"messaging")
        ),
        (4, 4.0)
    );
}

#[test]
fn a_server_that_shares_the_id_of_its_client_meets_that_one() {
    let mut world = World::new(&["processors=service-graphs-request"]);
    let shared = |id, parent| Span {
        span_id: vec![id; 8],
        ..half(Server, parent, json!({ "zipkin.shared": true }))
    };
    world.send(json!("a"), [half(Client, 1, Json::Null)]);
    world.send(json!("c"), [shared(2, 1)]);
    world.send(json!("b"), [shared(1, 0), half(Client, 2, Json::Null)]);
    let edges = [
        r#"{client="a",server="b"} 1"#,
        r#"{client="b",server="c"} 1"#,
    ];
    assert_eq!(
        world.lines(""),
        edges.map(|it| format!("traces_service_graph_request_total{it}"))
    );
}
