//! Tests of the behaviour that all ports share, whatever service they serve.

use http::StatusCode;
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;
use tower::service_fn;

use super::*;

type Answered = Result<Response<Full<Bytes>>, Infallible>;

/// Responds with the status code that the request path names. Panics if the path is not a status code.
async fn answer(request: Request<Incoming>) -> Answered {
    let number = request.uri().path().trim_start_matches('/');
    let status = StatusCode::from_u16(number.parse().unwrap()).unwrap();
    Ok(Response::builder()
        .status(status)
        .body(Full::default())
        .unwrap())
}

async fn port(settings: Settings) -> (IpAddr, u16, Tasks) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let tasks = Tasks::default();
    let serving = serve(listener, settings, |_| service_fn(answer), tasks.clone());
    tasks.spawn("http", serving);
    (address.ip(), address.port(), tasks)
}

async fn say(at: (IpAddr, u16), request: &str) -> String {
    let mut stream = TcpStream::connect(at).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

#[test]
fn an_ipv4_client_of_a_dual_stack_socket_has_its_ipv4_address() {
    for (reported, expected) in [("::ffff:127.0.0.1", "127.0.0.1"), ("::1", "::1")] {
        let peer = Peer::new(reported.parse().unwrap(), []);
        assert_eq!(peer.address.to_string(), expected);
    }
}

#[tokio::test]
async fn a_panic_ends_one_connection() {
    let settings = Settings::default();
    let open = settings.open.clone();
    let (address, port, tasks) = port(settings).await;
    let ask = async |path: &str| {
        let request = format!("GET /{path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        say((address, port), &request).await
    };
    assert_eq!(ask("panics").await, "");
    assert!(ask("204").await.starts_with("HTTP/1.1 204 "));
    assert!(!tasks.is_stopped());
    while open.get() > 0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn a_url_that_is_too_long_is_answered_with_the_way_out() {
    let (address, port, _) = port(Settings::default()).await;
    let query = "x".repeat(80_000);
    let request = format!("GET /200?q={query} HTTP/1.1\r\nhost: x\r\n\r\n");
    let answer = say((address, port), &request).await;
    assert!(answer.starts_with("HTTP/1.1 414 "), "{answer}");
    assert!(answer.contains("POST longer queries as a form"), "{answer}");
}

#[tokio::test]
async fn nobody_holds_a_place_without_a_word() {
    let read_timeout = Duration::from_secs(60);
    let settings = Settings {
        max_connections: 1,
        read_timeout,
        ..Settings::default()
    };
    let (open, refused) = (settings.open.clone(), settings.rejected.clone());
    let (address, port, _) = port(settings).await;
    let at = (address, port);
    let mut silent = TcpStream::connect(at).await.unwrap();
    while open.get() == 0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert_eq!(say(at, "").await, "");
    assert_eq!(refused.get(), 1);
    tokio::time::pause();
    tokio::time::advance(read_timeout).await;
    tokio::time::resume();
    assert_eq!(silent.read(&mut [0]).await.unwrap(), 0);
}

/// Lets the server read what it was sent, and then advances the clock.
async fn skip(time: Duration) {
    tokio::time::pause();
    // A paused clock advances only once the runtime has no other work.
    tokio::time::sleep(Duration::from_millis(1)).await;
    tokio::time::advance(time).await;
    tokio::time::sleep(Duration::from_millis(1)).await;
    tokio::time::resume();
}

/// Sends a request that leaves the connection open, and reads its response.
async fn send_on(stream: &mut TcpStream) {
    let request = b"GET /204 HTTP/1.1\r\nhost: x\r\n\r\n";
    stream.write_all(request).await.unwrap();

    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        response.push(stream.read_u8().await.expect("the connection is open"));
    }
    assert!(response.starts_with(b"HTTP/1.1 204 "));
}

async fn assert_is_closed(mut stream: TcpStream) {
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(Duration::from_secs(20), stream.read_to_end(&mut rest));
    assert!(closed.await.is_ok(), "the connection is still open");
}

#[tokio::test]
async fn an_idle_connection_stays_open_for_longer_than_clients_keep_it() {
    let (address, port, _) = port(Settings::default()).await;
    let mut stream = TcpStream::connect((address, port)).await.unwrap();
    send_on(&mut stream).await;

    for _ in 0..2 {
        skip(Duration::from_mins(10)).await;
        send_on(&mut stream).await;
    }

    skip(keep_alive::KEEP_ALIVE).await;
    assert_is_closed(stream).await;
}

#[tokio::test]
async fn the_maximum_age_does_not_close_an_idle_connection() {
    let settings = Settings {
        max_connection_age: Some(Duration::from_mins(1)),
        ..Settings::default()
    };
    let (address, port, _) = port(settings).await;
    let mut stream = TcpStream::connect((address, port)).await.unwrap();
    send_on(&mut stream).await;

    skip(Duration::from_mins(10)).await;
    send_on(&mut stream).await;
    assert_is_closed(stream).await;
}

#[tokio::test]
async fn an_idle_connection_gives_its_slot_to_a_new_one() {
    let settings = Settings {
        max_connections: 1,
        ..Settings::default()
    };
    let (address, port, _) = port(settings).await;
    let mut idle = TcpStream::connect((address, port)).await.unwrap();
    send_on(&mut idle).await;

    let mut new = TcpStream::connect((address, port)).await.unwrap();
    send_on(&mut new).await;
    assert_is_closed(idle).await;
}

#[tokio::test]
async fn the_headers_of_every_request_must_arrive_within_the_read_timeout() {
    let (address, port, _) = port(Settings::default()).await;
    for earlier_requests in 0..2 {
        let mut stream = TcpStream::connect((address, port)).await.unwrap();
        for _ in 0..earlier_requests {
            send_on(&mut stream).await;
        }

        // The second part must not restart the timeout of 30 seconds.
        for (part, seconds) in [("GET /204 HTTP/1.1\r\nhost: x\r\n", 25), ("slow: x\r\n", 6)] {
            stream.write_all(part.as_bytes()).await.unwrap();
            skip(Duration::from_secs(seconds)).await;
        }
        assert_is_closed(stream).await;
    }
}

/// A response that is larger than the buffers of a connection. It counts as a receiver of `_alive`.
struct LargeResponse {
    bytes: Vec<u8>,
    _alive: watch::Receiver<()>,
}

impl AsRef<[u8]> for LargeResponse {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Starts a port that sends large responses. The sender counts those that are in memory.
async fn port_with_large_responses(settings: Settings) -> (TcpStream, watch::Sender<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let responses = watch::Sender::new(());
    let counted = responses.clone();
    let service = service_fn(move |_: Request<Incoming>| {
        let body = Bytes::from_owner(LargeResponse {
            bytes: vec![0; 64 << 20],
            _alive: counted.subscribe(),
        });
        std::future::ready(Answered::Ok(Response::new(Full::new(body))))
    });

    let tasks = Tasks::default();
    let serving = serve(listener, settings, move |_| service.clone(), tasks.clone());
    tasks.spawn("http", serving);
    (TcpStream::connect(address).await.unwrap(), responses)
}

/// Lets more than the allowed stall pass, in steps after which an HTTP/2 client can answer pings.
async fn stall() {
    for _ in 0..3 * delivery::MAX_STALL.as_secs() {
        skip(Duration::from_secs(1)).await;
    }
}

#[tokio::test]
async fn an_http1_client_that_stops_reading_loses_its_response_and_its_connection() {
    let settings = Settings::default();
    let open = settings.open.clone();
    let (mut stream, responses) = port_with_large_responses(settings).await;
    let request = b"GET / HTTP/1.1\r\nhost: x\r\n\r\n";
    stream.write_all(request).await.unwrap();
    stream.read_u8().await.unwrap();
    assert_eq!(responses.receiver_count(), 1);

    stall().await;
    assert_eq!((responses.receiver_count(), open.get()), (0, 0));
}

#[tokio::test]
async fn an_http2_client_that_stops_reading_loses_only_that_response() {
    let (stream, responses) = port_with_large_responses(Settings::default()).await;
    let handshake =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
    let (mut client, connection) = handshake.await.unwrap();
    Tasks::default().spawn("client", connection);
    let request = || {
        let empty = Full::<Bytes>::default();
        Request::get("http://x/").body(empty).unwrap()
    };
    let unread = client.send_request(request()).await.unwrap();
    assert_eq!(responses.receiver_count(), 1);

    stall().await;
    assert_eq!(responses.receiver_count(), 0);
    let next = client.send_request(request()).await.unwrap();
    assert_eq!(next.status(), StatusCode::OK);
    drop(next);
    assert!(unread.into_body().collect().await.is_err());
}

/// Sends `mebibytes` MiB of body to a handler that responds without reading it.
async fn post_unread(mebibytes: u64) -> std::io::Result<String> {
    let (address, port, _) = port(Settings::default()).await;
    let mut stream = TcpStream::connect((address, port)).await?;
    let length = mebibytes << 20;
    let head = format!("POST /429 HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\n");
    stream.write_all(head.as_bytes()).await?;
    let chunk = vec![0; 1 << 20];
    for _ in 0..mebibytes {
        stream.write_all(&chunk).await?;
    }
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}

#[tokio::test]
async fn a_client_that_sends_its_whole_body_first_gets_an_early_response() {
    let answer = post_unread(16).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 429 "), "{answer}");
}

#[tokio::test]
async fn the_server_discards_only_a_limited_part_of_an_unread_body() {
    let limit = linger::MAX_LINGER_BYTES >> 20;
    post_unread(2 * limit).await.unwrap_err();
}

#[tokio::test]
async fn a_client_that_disagrees_with_the_port_about_tls_is_detected() {
    use connection::TlsMismatch::{Missing, Unexpected};

    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let tls = ServerTls {
        certificates: made.cert.pem().into_bytes(),
        private_key: made.signing_key.serialize_pem().into_bytes(),
        clients: ClientCertPolicy::Disabled,
    };
    let tls = Some(Acceptor::new(&tls, &[]).unwrap());
    let (hello, get) = ("\x16\x03\x01\0\x04\x01\0\0\0", "GET /204 HTTP/1.0\r\n\r\n");
    for (tls, sent, expected) in [
        (None, hello, Err(Unexpected)),
        (None, get, Ok(())),
        (tls.clone(), get, Err(Missing)),
        (tls.clone(), hello, Ok(())),
        // A TCP health check sends nothing.
        (tls, "", Ok(())),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_all(sent.as_bytes()).await.unwrap();
        client.shutdown().await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        let settings = Settings {
            tls,
            ..Settings::default()
        };
        let (peer, answering) = (Peer::new(address.ip(), []), |_| service_fn(answer));
        let served = connection::serve(stream, peer, &settings, &answering, Tasks::default());
        assert_eq!(served.await, expected, "{sent:?}");
    }
}
