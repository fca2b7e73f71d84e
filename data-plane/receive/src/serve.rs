//! The ports of gRPC and HTTP.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::combinators::BoxBody;
use hyper::body::Incoming;
use takt_http::Peer;
use takt_kit::Tasks;
use tokio::net::TcpListener;
use tower::{ServiceBuilder, service_fn};

use crate::{Receiver, Transport, grpc, http};

/// The body of every answer.
pub(crate) type Answer = BoxBody<Bytes, Infallible>;

/// What a connection may send ahead of being read; this is memory outside the budget of bytes in flight.
const CONNECTION_WINDOW: u32 = 1 << 20;

/// Serves a transport over TCP on a listener until `tasks` stop; connections then finish what they have begun.
///
/// # Errors
/// Never; the type is what [`Tasks::spawn`] takes.
pub async fn serve(
    listener: TcpListener,
    transport: Transport,
    receiver: Receiver,
    tasks: Tasks,
) -> Result<(), Infallible> {
    let settings = receiver.settings();
    let port = takt_http::Settings {
        max_connections: settings.max_connections,
        // Whoever shows no credentials yet shuts out nobody at another address.
        max_of_one_address: settings.max_connections.div_ceil(2),
        asks_who: receiver.asks_who(),
        read_timeout: settings.read_timeout,
        idle_timeout: Some(settings.idle_timeout),
        connection_window: CONNECTION_WINDOW,
        http2_only: transport.is_grpc(),
        tls: receiver.tls(transport).cloned(),
        open: receiver.metrics().connections(transport),
        refused: receiver.metrics().refused_connections(transport),
    };
    let cors = settings.cors.clone();
    let cors = cors.filter(|_| transport == Transport::Http);
    let answering = move |peer: Peer| {
        let receiver = receiver.clone();
        let service = service_fn(move |request: hyper::Request<Incoming>| {
            let (receiver, peer) = (receiver.clone(), peer.clone());
            async move {
                Ok::<_, Infallible>(match transport.is_grpc() {
                    true => grpc::answer(&receiver, transport, request, &peer).await,
                    false => http::answer(&receiver, transport, request, &peer).await,
                })
            }
        });
        ServiceBuilder::new()
            .option_layer(cors.clone())
            .service(service)
    };
    takt_http::serve(listener, port, answering, tasks).await
}
