//! Serves the receivers' TCP ports, for gRPC and HTTP.

use std::convert::Infallible;
use std::net::IpAddr;

use bytes::Bytes;
use http_body::Body;
use http_body_util::combinators::BoxBody;
use hyper::body::Incoming;
use hyper::{Request, Response};
use takt_http::Peer;
use takt_kit::Tasks;
use tokio::net::TcpListener;
use tower::{ServiceBuilder, service_fn};

use crate::error::ReceiveError;
use crate::misdirected::WrongEndpointKind;
use crate::receiver::RequestAccounting;
use crate::route::{self, RequestRoute};
use crate::{Receiver, Transport, grpc, http};

/// The body type of all responses.
pub(crate) type ResponseBody = BoxBody<Bytes, Infallible>;

/// The HTTP/2 flow control window: the bytes that a client may send on a connection before Takt reads them. They do not
/// count towards `max_in_flight_bytes`.
const CONNECTION_WINDOW: u32 = 1 << 20;

/// Serves a transport on a TCP listener until `tasks` stop. Open connections then finish their current requests.
///
/// # Errors
/// Never fails. [`Tasks::spawn`] requires a `Result`.
pub async fn serve(
    listener: TcpListener,
    transport: Transport,
    receiver: Receiver,
    tasks: Tasks,
) -> Result<(), Infallible> {
    let settings = receiver.settings();
    let port = takt_http::Settings {
        max_connections: settings.max_connections,
        authenticates: receiver.requires_auth(),
        read_timeout: settings.read_timeout,
        max_connection_age: settings.max_connection_age,
        connection_window: CONNECTION_WINDOW,
        tls: receiver.tls(transport).cloned(),
        open: receiver.metrics().connections(transport),
        rejected: receiver.metrics().rejected_connections(transport),
    };
    let cors = settings.cors.clone();
    let cors = cors.filter(|_| transport.port_accepts(Transport::Http));
    let answering = move |peer: Peer| {
        let receiver = receiver.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            handle_request(receiver.clone(), transport, request, peer.clone())
        });
        ServiceBuilder::new()
            .option_layer(cors.clone())
            .service(service)
    };
    takt_http::serve(listener, port, answering, tasks).await
}

/// Handles a request. `port` is the transport whose TCP port received the request.
///
/// # Errors
/// Never fails. A service requires a `Result`.
pub async fn handle_request(
    receiver: Receiver,
    port: Transport,
    request: Request<impl Body<Data = Bytes> + Unpin>,
    peer: Peer,
) -> Result<Response<ResponseBody>, Infallible> {
    if let Some(browsers) = &receiver.settings().browsers
        && let Err(error) = browsers.check(&request)
    {
        return Ok(reject(&receiver, port, ReceiveError::Rejected(error), request).await);
    }
    let route = route::route_request(port, &request, &receiver.settings().traces_path);
    Ok(match route {
        RequestRoute::Accept(transport @ (Transport::Grpc | Transport::JaegerGrpc)) => {
            grpc::handle(&receiver, transport, request, &peer).await
        }
        RequestRoute::Accept(transport) => http::handle(&receiver, transport, request, &peer).await,
        RequestRoute::Misdirected(transport) => {
            let mistake = match port.port_accepts(transport) {
                true => WrongEndpointKind::WrongPath,
                false => WrongEndpointKind::OtherReceiver,
            };
            let error = receiver.report_misdirected(transport, mistake, &request, peer.address);
            reject(&receiver, transport, error, request).await
        }
        RequestRoute::NotSpans => {
            let error = ReceiveError::NotSpans(request.uri().path().to_owned());
            reject(&receiver, port, error, request).await
        }
    })
}

/// Rejects a request without reading its body. Counts the rejection, and responds in the request's protocol.
async fn reject<B: Body<Data = Bytes>>(
    receiver: &Receiver,
    transport: Transport,
    error: ReceiveError,
    request: Request<B>,
) -> Response<ResponseBody> {
    receiver.count_rejected(transport, &error, &RequestAccounting::default());
    if grpc::is_grpc_call(&request) {
        return grpc::error_response(&error);
    }
    http::reject(transport, error, request).await
}

impl Receiver {
    /// Returns the transport that a request was meant for, if it is a span export sent to the API port by mistake.
    #[must_use]
    pub fn span_export_transport<B>(&self, request: &Request<B>) -> Option<Transport> {
        route::span_export_transport(request, &self.settings().traces_path)
    }

    /// Rejects spans that `client` sent to the API port, with an error that names the right URL.
    pub async fn reject_misdirected_spans<B: Body<Data = Bytes>>(
        &self,
        transport: Transport,
        request: Request<B>,
        client: IpAddr,
    ) -> Response<BoxBody<Bytes, Infallible>> {
        let refusal =
            self.report_misdirected(transport, WrongEndpointKind::ApiPort, &request, client);
        reject(self, transport, refusal, request).await
    }
}
