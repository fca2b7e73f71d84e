//! Tests the limits on what one sender can use: slow requests, large requests and many connections.

use std::io::Write as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http_body_util::{BodyExt as _, StreamBody};
use takt_kit::{Clock, SystemClock};
use takt_model::{ByteSize, UnixNano};
use takt_receive::Settings;
use takt_test_clock::fast_forward;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::world::{World, bearer, encoded, eventually, numbered_span};

/// How far the clock skips at a time in the tests of timeouts.
const CLOCK_STEP: Duration = Duration::from_millis(300);

/// Asserts that the server closes a connection on which the client says no more.
async fn assert_is_closed(stream: TcpStream) {
    let limit = 8 * Settings::default().read_timeout;
    let closed = fast_forward(CLOCK_STEP, tokio::time::timeout(limit, read_all(stream))).await;
    assert!(closed.is_ok(), "the connection is still open");
}

async fn read_all(mut stream: TcpStream) -> String {
    let mut answer = Vec::new();
    // Ignore the error, because a connection reset also ends the response.
    let _ = stream.read_to_end(&mut answer).await;
    String::from_utf8_lossy(&answer).into_owned()
}

#[tokio::test]
async fn a_request_larger_than_the_bound_is_refused_before_it_is_read() {
    let world = World::with(|settings| settings.max_request_bytes = 1_000).await;
    // The second length is only declared, never sent. It must not overflow the counter of rejected bytes.
    for length in [1001, u64::MAX / 2] {
        let mut stream = TcpStream::connect(world.http).await.unwrap();
        let head = format!(
            "POST /v1/traces HTTP/1.1\r\nhost: x\r\ncontent-type: application/x-protobuf\r\ncontent-length: {length}\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).await.unwrap();
        let answer = read_all(stream).await;
        assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
    }
    let metrics = world.metrics();
    let mut refused = metrics.lines();
    let refused = refused.find(|line| line.starts_with("takt_ingest_refused_bytes_total{"));
    let believed = format!("}} {}", 1001 + (1 << 30));
    assert!(refused.unwrap().ends_with(&believed), "{refused:?}");
}

#[tokio::test]
async fn a_request_of_unknown_length_is_refused_at_the_bound() {
    let world = World::with(|settings| settings.max_request_bytes = 1_000).await;
    let mut stream = TcpStream::connect(world.http).await.unwrap();
    let head = "POST /v1/traces HTTP/1.1\r\nhost: x\r\ncontent-type: application/x-protobuf\r\ntransfer-encoding: chunked\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let chunk = format!("200\r\n{}\r\n", "x".repeat(0x200));
    stream.write_all(chunk.repeat(2).as_bytes()).await.unwrap();
    let answer = read_all(stream).await;
    assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
}

#[tokio::test]
async fn a_gzip_bomb_is_refused_at_the_bound() {
    let world = World::with(|settings| settings.max_decompressed_bytes = 1 << 20).await;
    let mut bomb = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    for _ in 0..64 {
        bomb.write_all(&[0; 1 << 20]).unwrap();
    }
    let answer = world
        .post(bomb.finish().unwrap())
        .header("content-encoding", "gzip")
        .send()
        .await
        .unwrap();
    assert_eq!(answer.status(), 413);
    assert_eq!(world.stored(), []);
    assert!(
        world.metrics().contains("takt_receive_in_flight_bytes 0\n"),
        "what was held is given back"
    );
}

#[tokio::test]
async fn requests_beyond_the_bytes_in_flight_are_asked_to_come_back() {
    let world = World::with(|settings| settings.max_in_flight_bytes = 1_000).await;
    let mut large = numbered_span(1);
    large.name = "x".repeat(2_000);
    let answer = world.post(encoded(vec![large])).send().await.unwrap();
    assert_eq!(answer.status(), 429);
    assert_eq!(answer.headers()["retry-after"], "5");
    let answer = world
        .post(encoded(vec![numbered_span(1)]))
        .send()
        .await
        .unwrap();
    assert_eq!(answer.status(), 200);
}

#[tokio::test]
async fn bytes_of_a_request_that_is_under_way_count_as_in_flight() {
    let world = World::with(|settings| settings.max_in_flight_bytes = 1_000).await;
    let mut slow = TcpStream::connect(world.http).await.unwrap();
    let head = "POST /v1/traces HTTP/1.1\r\nhost: x\r\ncontent-type: application/x-protobuf\r\ncontent-length: 960\r\n\r\n";
    slow.write_all(head.as_bytes()).await.unwrap();
    slow.write_all(&[0; 959]).await.unwrap();
    eventually(|| {
        world
            .metrics()
            .contains("takt_receive_in_flight_bytes 959\n")
    })
    .await;
    let answer = world
        .post(encoded(vec![numbered_span(1)]))
        .send()
        .await
        .unwrap();
    assert_eq!(answer.status(), 429);
    drop(slow);
    eventually(|| world.metrics().contains("takt_receive_in_flight_bytes 0\n")).await;
    let answer = world
        .post(encoded(vec![numbered_span(1)]))
        .send()
        .await
        .unwrap();
    assert_eq!(answer.status(), 200);
}

#[tokio::test]
async fn a_tenant_whose_requests_hang_keeps_no_other_out() {
    let world = World::with(|settings| {
        settings.max_in_flight_bytes = 1_000;
        settings.multitenancy = true;
    })
    .await;
    let mut slow = TcpStream::connect(world.http).await.unwrap();
    let head = "POST /v1/traces HTTP/1.1\r\nhost: x\r\nx-scope-orgid: a\r\ncontent-type: application/x-protobuf\r\ncontent-length: 750\r\n\r\n";
    slow.write_all(head.as_bytes()).await.unwrap();
    slow.write_all(&[0; 749]).await.unwrap();
    eventually(|| {
        world
            .metrics()
            .contains("takt_receive_in_flight_bytes 749\n")
    })
    .await;
    for (tenant, status) in [("a", 429), ("b", 200)] {
        let request = world.post(encoded(vec![numbered_span(1)]));
        let answer = request.header("x-scope-orgid", tenant).send().await;
        assert_eq!(answer.unwrap().status(), status, "{tenant}");
    }
}

/// Sends a span with a token. Returns the response's status, whether it has `Retry-After`, and its body.
async fn send(world: &World, token: u8) -> (u16, bool, String) {
    let request = world.post(encoded(vec![numbered_span(1)]));
    let answer = request.header("authorization", bearer(token)).send().await;
    let answer = answer.unwrap();
    let (status, hint) = (
        answer.status(),
        answer.headers().contains_key("retry-after"),
    );
    (status.as_u16(), hint, answer.text().await.unwrap())
}

#[tokio::test]
async fn a_token_whose_requests_hang_keeps_no_other_of_its_tenant_out() {
    let world = World::closed(|settings| settings.max_in_flight_bytes = 1_000).await;
    let mut slow = TcpStream::connect(world.http).await.unwrap();
    let head = format!(
        "POST /v1/traces HTTP/1.1\r\nhost: x\r\nauthorization: {}\r\ncontent-type: application/x-protobuf\r\ncontent-length: 850\r\n\r\n",
        bearer(1)
    );
    slow.write_all(head.as_bytes()).await.unwrap();
    slow.write_all(&[0; 849]).await.unwrap();
    let held = "takt_receive_in_flight_bytes 849\n";
    eventually(|| world.metrics().contains(held)).await;
    let (status, hint, why) = send(&world, 1).await;
    assert_eq!((status, hint), (429, true), "{why}");
    assert!(
        why.contains("849 bytes are in use by these credentials"),
        "{why}"
    );
    assert_eq!(send(&world, 2).await.0, 200);
}

#[tokio::test]
async fn a_token_with_many_connections_leaves_one_to_the_others() {
    let world = World::closed(|settings| settings.max_connections = 8).await;
    let connect = async |token| {
        let mut stream = TcpStream::connect(world.http).await.unwrap();
        let head = format!(
            "POST /v1/traces HTTP/1.1\r\nhost: x\r\nauthorization: {}\r\ncontent-type: application/x-protobuf\r\ncontent-length: 0\r\n\r\n",
            bearer(token)
        );
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut status = [0; 12];
        stream.read_exact(&mut status).await.unwrap();
        (stream, String::from_utf8_lossy(&status).into_owned())
    };
    let mut theirs = Vec::new();
    for _ in 0..7 {
        let (stream, status) = connect(1).await;
        assert_eq!(status, "HTTP/1.1 200");
        theirs.push(stream);
    }
    let (one_too_many, status) = connect(1).await;
    assert_eq!(status, "HTTP/1.1 429");
    let told = read_all(one_too_many).await;
    assert!(told.contains("retry-after: 1\r\n"), "{told}");
    assert!(
        told.contains("too many connections with these credentials"),
        "{told}"
    );
    let (_other, status) = connect(2).await;
    assert_eq!(status, "HTTP/1.1 200");
}

#[tokio::test]
async fn who_is_refused_before_sending_all_is_told_that_the_connection_ends() {
    let world = World::closed(|_| {}).await;
    let mut stream = TcpStream::connect(world.http).await.unwrap();
    let head = format!(
        "POST /v1/traces HTTP/1.1\r\nhost: x\r\nauthorization: {}\r\ncontent-type: application/x-protobuf\r\ncontent-length: 850\r\n\r\n",
        bearer(9)
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let told = read_all(stream).await;
    assert!(told.starts_with("HTTP/1.1 401"), "{told}");
    assert!(told.contains("connection: close\r\n"), "{told}");
}

#[tokio::test]
async fn what_is_over_the_rate_is_neither_read_nor_unpacked() {
    let world = World::start().await;
    world.limit(|limits| {
        limits.ingestion_rate_limit = ByteSize(100);
        limits.ingestion_burst = ByteSize(1_000);
    });
    let mut stream = TcpStream::connect(world.http).await.unwrap();
    let head = "POST /v1/traces HTTP/1.1\r\nhost: x\r\ncontent-type: application/x-protobuf\r\ncontent-length: 100000\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let told = read_all(stream).await;
    assert!(told.starts_with("HTTP/1.1 413"), "{told}");
    assert!(told.contains("connection: close\r\n"), "{told}");
    for (length, status) in [(500, 400), (20_000, 413)] {
        let no_gzip = world.post(vec![1; length]);
        let answer = no_gzip.header("content-encoding", "gzip").send();
        assert_eq!(answer.await.unwrap().status(), status);
    }
}

#[tokio::test]
async fn a_token_does_not_send_more_than_its_rate() {
    let world = World::closed(|_| {}).await;
    let size = encoded(vec![numbered_span(1)]).len() as u64;
    // The burst is ten times the rate, which allows two requests.
    world.limit(|limits| limits.credential_rate_limit = ByteSize(size / 5 + 1));
    for _ in 0..2 {
        assert_eq!(send(&world, 1).await.0, 200);
    }
    let (status, hint, why) = send(&world, 1).await;
    assert_eq!((status, hint), (429, true), "{why}");
    assert!(
        why.contains("ingestion.credential_rate_limit_bytes"),
        "{why}"
    );
    assert_eq!(send(&world, 2).await.0, 200);
}

#[tokio::test]
async fn a_body_that_trickles_in_is_cut_off() {
    let world = World::start().await;
    let drops = trickle(encoded(vec![numbered_span(1)]).to_vec());
    let answer = fast_forward(CLOCK_STEP, world.post(reqwest::Body::wrap(drops)).send())
        .await
        .unwrap();
    assert_eq!(answer.status(), 503);
    assert_eq!(answer.headers()["retry-after"], "5");
    assert_eq!(world.stored(), []);
}

/// Returns a body that yields one byte every second.
fn trickle(
    bytes: Vec<u8>,
) -> impl http_body::Body<Data = bytes::Bytes, Error = std::io::Error> + Send + Sync + 'static {
    let (sender, receiver) = tokio::sync::mpsc::channel(1);
    let tasks = takt_kit::Tasks::default();
    tasks.spawn("trickle", async move {
        for byte in bytes {
            let frame = http_body::Frame::data(bytes::Bytes::from(vec![byte]));
            if sender.send(Ok(frame)).await.is_err() {
                break;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Ok::<(), &str>(())
    });
    StreamBody::new(tokio_stream::wrappers::ReceiverStream::new(receiver)).boxed()
}

#[tokio::test]
async fn headers_that_trickle_in_are_cut_off() {
    let world = World::start().await;
    let mut stream = TcpStream::connect(world.http).await.unwrap();
    stream.write_all(b"POST /v1/traces HT").await.unwrap();
    assert_is_closed(stream).await;
}

#[tokio::test]
async fn silent_connections_are_closed_on_both_ports() {
    let world = World::start().await;
    for address in [world.http, world.grpc] {
        let silent = TcpStream::connect(address).await.unwrap();
        let mut preface = TcpStream::connect(address).await.unwrap();
        preface.write_all(b"PRI * HTTP/2.0\r\n").await.unwrap();
        for stream in [silent, preface] {
            assert_is_closed(stream).await;
        }
    }
}

#[tokio::test]
async fn one_address_can_use_every_connection_without_blocking_other_addresses() {
    let world = World::with(|settings| settings.max_connections = 2).await;
    let first = TcpStream::connect(world.http).await.unwrap();
    let _second = TcpStream::connect(world.http).await.unwrap();
    let third = TcpStream::connect(world.http).await.unwrap();
    assert_eq!(read_all(third).await, "");
    let metrics = world.metrics();
    let line = "takt_receive_refused_connections_total{transport=\"http\"} 1";
    assert!(metrics.contains(line), "{line} is not in\n{metrics}");
    let elsewhere = reqwest::Client::builder().local_address(IpAddr::from([127, 0, 0, 2]));
    let elsewhere = elsewhere.build().unwrap().get(world.url());
    assert_eq!(elsewhere.send().await.unwrap().status(), 405);
    assert_eq!(read_all(first).await, "");
    let one_left = "takt_receive_connections{transport=\"http\"} 1";
    eventually(|| world.metrics().contains(one_left)).await;
    let answer = world
        .post(encoded(vec![numbered_span(1)]))
        .send()
        .await
        .unwrap();
    assert_eq!(answer.status(), 200);
}

#[tokio::test]
async fn stopping_closes_idle_connections_and_takes_no_new_ones() {
    let world = World::start().await;
    let client = reqwest::Client::new();
    let answer = client
        .post(world.url())
        .header("content-type", "application/x-protobuf")
        .body(encoded(vec![numbered_span(1)]))
        .send()
        .await
        .unwrap();
    assert_eq!(answer.status(), 200);
    world.tasks.stop();
    let late = world.tasks.drain(Duration::from_secs(5)).await;
    assert!(late.is_empty(), "{late:?}");
    assert!(TcpStream::connect(world.http).await.is_err());
}

/// A clock that panics once, when it is read after its flag was set.
#[derive(Debug, Default)]
struct Startled(AtomicBool);

impl Clock for Startled {
    fn now(&self) -> UnixNano {
        assert!(!self.0.swap(false, Ordering::Relaxed), "on purpose");
        SystemClock.now()
    }
}

#[tokio::test]
async fn a_panic_is_an_internal_error_and_does_not_stop_the_receivers() {
    let clock = Arc::new(Startled::default());
    let world = World::at(Arc::<Startled>::clone(&clock), |_| {}).await;
    clock.0.store(true, Ordering::Relaxed);
    let spans = encoded(vec![numbered_span(1)]);
    let response = world.post(spans.clone()).send().await.unwrap();
    assert_eq!(response.status(), 500);
    assert!(!response.headers().contains_key("retry-after"));
    assert_eq!(world.post(spans).send().await.unwrap().status(), 200);
    assert!(!world.tasks.is_stopped());
}
