//! Serves one connection: the TLS handshake, HTTP/1 or HTTP/2, and closing.

use std::convert::Infallible;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use takt_kit::Tasks;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tower::Service;

use crate::delivery::Delivery;
use crate::idle::IdleTimeoutStream;
use crate::keep_alive::HeaderTimer;
use crate::linger::SharedSocketReader;
use crate::max_age::ConnectionAge;
use crate::slots::ConnectionSlot;
use crate::{Peer, Settings, certificate_names};

const MAX_STREAMS: u32 = 256;
const MAX_HEADER_BYTES: u32 = 16 << 10;
/// HTTP/2 flow-control window of one stream, in bytes.
const STREAM_WINDOW: u32 = 256 << 10;
const HTTP1_BUFFER: usize = 128 << 10;
const PING_INTERVAL: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// The first byte of a TLS handshake. No HTTP request starts with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// A client and a port that disagree on whether to use TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TlsMismatch {
    #[error(
        "the client uses TLS, but the port does not; give the client an `http://` URL, or configure TLS for the port"
    )]
    Unexpected,
    #[error(
        "the port requires TLS, but the client does not use it; give the client an `https://` URL"
    )]
    Missing,
}

/// Serves one connection until the connection closes or is idle for too long. If `tasks` stop, or the client's
/// credentials have too many connections, the server finishes the requests in progress and then closes the connection.
///
/// # Errors
/// Fails if only one side uses TLS. Other failures are routine, and are logged at the debug level.
pub(crate) async fn serve<S, B>(
    stream: TcpStream,
    mut peer: Peer,
    settings: &Settings,
    make_service: &impl Fn(Peer) -> S,
    tasks: Tasks,
) -> Result<(), TlsMismatch>
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send,
    B: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
{
    // Responses are small and clients wait for them. If this call fails, only latency suffers.
    let _ = stream.set_nodelay(true);
    let (reader, writer) = stream.into_split();
    let reader = SharedSocketReader::new(reader);
    let stream = tokio::io::join(reader.clone(), writer);
    let slot = peer.slot.clone();
    let Some(tls) = &settings.tls else {
        let service = make_service(peer);
        serve_http(stream, reader.clone(), settings, service, slot, tasks).await;
        return match reader.first_byte() {
            Some(TLS_HANDSHAKE) => Err(TlsMismatch::Unexpected),
            _ => Ok(()),
        };
    };
    let handshake = tokio::select! {
        biased;
        () = tasks.stopped() => return Ok(()),
        handshake = tokio::time::timeout(settings.read_timeout, tls.accept(stream)) => handshake,
    };
    match handshake {
        Ok(Ok(stream)) => {
            let presented = stream.get_ref().1.peer_certificates();
            let own = presented.and_then(|chain| chain.first());
            let names = own.map(|own| certificate_names(own)).unwrap_or_default();
            peer.names = names.into();
            let service = make_service(peer);
            Box::pin(serve_http(stream, reader, settings, service, slot, tasks)).await;
        }
        Ok(Err(_))
            if reader
                .first_byte()
                .is_some_and(|byte| byte != TLS_HANDSHAKE) =>
        {
            return Err(TlsMismatch::Missing);
        }
        Ok(Err(error)) => tracing::debug!(%error, "TLS handshake failed"),
        Err(_) => tracing::debug!("TLS handshake timed out"),
    }
    Ok(())
}

async fn serve_http<S, B>(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    reader: SharedSocketReader,
    settings: &Settings,
    service: S,
    slot: Option<Arc<ConnectionSlot>>,
    tasks: Tasks,
) where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send,
    B: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
{
    let stream = IdleTimeoutStream::new(stream, settings.read_timeout);
    let builder = connection_builder(settings, &reader, &tasks);
    let age = ConnectionAge::start(settings.max_connection_age);
    let service = {
        let (age, slot, tasks) = (age.clone(), slot.clone(), tasks.clone());
        service_fn(move |request: Request<Incoming>| {
            let delivery = Delivery::begin(slot.as_deref(), request.version(), tasks.clone());
            delivery.respond(age.clone().call(service.clone(), request))
        })
    };
    let rejected = async move {
        match slot {
            Some(slot) => slot.wait_for_rejection().await,
            None => std::future::pending().await,
        }
    };
    let connection = builder.serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let over = async {
        tokio::select! {
            () = tasks.stopped() => {}
            () = rejected => {}
        }
    };
    let mut over = std::pin::pin!(over);
    let ended = loop {
        tokio::select! {
            biased;
            () = over.as_mut() => {
                connection.as_mut().graceful_shutdown();
                break connection.await;
            }
            // The connection accepts new streams until the client has seen the GOAWAY frame.
            () = age.wait_until_goaway_is_due() => connection.as_mut().graceful_shutdown(),
            ended = connection.as_mut() => {
                if ended.is_ok() {
                    // Lingering must not delay a shutdown, or occupy a slot that is reserved for other clients.
                    tokio::select! {
                        () = over => {}
                        () = reader.discard_until_closed() => {}
                    }
                }
                break ended;
            }
        }
    };
    // Clients often disconnect abruptly. The request handlers count the failures that matter.
    if let Err(error) = ended {
        tracing::debug!(%error, "connection ended early");
    }
}

fn connection_builder(
    settings: &Settings,
    reader: &SharedSocketReader,
    tasks: &Tasks,
) -> auto::Builder<TaskGroupExecutor> {
    let mut builder = auto::Builder::new(TaskGroupExecutor(tasks.clone()));
    builder
        .http1()
        .timer(HeaderTimer::new(reader.clone()))
        .header_read_timeout(settings.read_timeout)
        .max_buf_size(HTTP1_BUFFER);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(MAX_HEADER_BYTES)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(settings.connection_window)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT);
    builder
}

/// An executor that makes `hyper` run HTTP/2 streams in a [`Tasks`] group.
#[derive(Debug, Clone)]
struct TaskGroupExecutor(Tasks);

impl<F> hyper::rt::Executor<F> for TaskGroupExecutor
where
    F: Future + Send + 'static,
    F::Output: Send,
{
    fn execute(&self, stream: F) {
        self.0.spawn("stream", async move {
            stream.await;
            Ok::<(), Infallible>(())
        });
    }
}
