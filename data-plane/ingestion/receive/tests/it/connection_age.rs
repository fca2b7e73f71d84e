//! Tests that senders replace old connections without a failed request.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::join_all;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_client::TraceServiceClient;
use takt_kit::Tasks;
use tokio::net::{TcpListener, TcpStream};

use crate::world::{World, encoded, numbered_span, request};

/// Starts a load balancer that sends its first connection to `old`, and all others to `new`.
/// Returns its address, and its count of connections.
async fn start_balancer(
    old: SocketAddr,
    new: SocketAddr,
    tasks: &Tasks,
) -> (SocketAddr, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let connections = Arc::new(AtomicUsize::new(0));

    let count = Arc::clone(&connections);
    let copies = tasks.clone();
    tasks.spawn_until_stopped("balancer", async move {
        loop {
            let (mut client, _) = listener.accept().await.unwrap();
            let is_first = count.fetch_add(1, Ordering::Relaxed) == 0;
            let target = if is_first { old } else { new };
            let mut server = TcpStream::connect(target).await.unwrap();
            client.set_nodelay(true).unwrap();
            server.set_nodelay(true).unwrap();
            copies.spawn("copy", async move {
                let _closed = tokio::io::copy_bidirectional(&mut client, &mut server).await;
                Ok::<(), Infallible>(())
            });
        }
    });
    (address, connections)
}

/// Starts a receiver whose connections are too old from their first request.
async fn start_with_expired_connections() -> World {
    World::with(|settings| settings.max_connection_age = Some(Duration::ZERO)).await
}

async fn start_without_max_age() -> World {
    World::with(|settings| settings.max_connection_age = None).await
}

#[tokio::test]
async fn a_grpc_sender_finishes_its_requests_and_moves_to_a_new_process() {
    let old = start_with_expired_connections().await;
    let new = start_without_max_age().await;
    let (address, connections) = start_balancer(old.grpc, new.grpc, &old.tasks).await;
    let client = TraceServiceClient::connect(format!("http://{address}"));
    let client = client.await.unwrap();

    // Together, the requests exceed the flow-control window, so some are still being sent when the
    // GOAWAY frame arrives.
    let mut span = numbered_span(1);
    span.name = "x".repeat(300_000);
    let export = async || client.clone().export(request(vec![span.clone()])).await;
    for _ in 0..3 {
        for response in join_all((0..8).map(|_| export())).await {
            response.unwrap();
        }
    }

    assert_eq!(old.stored().len(), 8);
    assert_eq!(new.stored().len(), 16);
    assert_eq!(connections.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn an_http_sender_gets_its_response_and_moves_to_a_new_process() {
    let old = start_with_expired_connections().await;
    let new = start_without_max_age().await;
    let (address, _) = start_balancer(old.http, new.http, &old.tasks).await;

    let client = reqwest::Client::new();
    for number in 1..=3 {
        let post = client
            .post(format!("http://{address}/v1/traces"))
            .header("content-type", "application/x-protobuf")
            .body(encoded(vec![numbered_span(number)]));
        let response = post.send().await.unwrap();
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers().contains_key("connection"), number == 1);
    }

    assert_eq!(old.stored().len(), 1);
    assert_eq!(new.stored().len(), 2);
}
