//! A server on loopback that records what clients of any protocol send, and makes them fail.

use std::io;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use serde_json::json;
use takt_kit::Tasks;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Failure {
    /// Responds with an error that repeats the request's URL and credentials.
    Echo,
    /// Closes the connection without a response, so that the client library reports the error.
    Disconnect,
}

#[derive(Clone)]
pub(super) struct FailingServer {
    pub(super) address: String,
    pub(super) failure: Failure,
    received: Arc<Mutex<String>>,
}

impl FailingServer {
    pub(super) async fn start(failure: Failure) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self {
            address: listener.local_addr().unwrap().to_string(),
            failure,
            received: Arc::default(),
        };
        Tasks::default().spawn("mock", server.clone().accept(listener));
        server
    }

    /// Returns what the clients have sent, without HTTP bodies and with Basic credentials decoded.
    pub(super) fn received(&self) -> String {
        self.received.lock().clone()
    }

    async fn accept(self, listener: TcpListener) -> io::Result<()> {
        let tasks = Tasks::default();
        loop {
            let (stream, _) = listener.accept().await?;
            let server = self.clone();
            tasks.spawn_until_stopped("mock connection", async move {
                let _client_may_leave = server.serve(BufReader::new(stream)).await;
            });
        }
    }

    async fn serve(&self, mut stream: BufReader<TcpStream>) -> io::Result<()> {
        let start = String::from_utf8_lossy(stream.fill_buf().await?).into_owned();
        if start.contains(" HTTP/1.1\r\n") {
            return self.serve_http(stream).await;
        }

        // The client speaks HTTP/2, Kafka's protocol or, after `*`, that of Redis.
        self.received.lock().push_str(&start);
        if self.failure == Failure::Echo && start.starts_with('*') {
            let error = format!("-ERR cannot run {}\r\n", start.replace("\r\n", " "));
            stream.write_all(error.as_bytes()).await?;
        }
        Ok(())
    }

    async fn serve_http(&self, mut stream: BufReader<TcpStream>) -> io::Result<()> {
        let mut request_line = String::new();
        stream.read_line(&mut request_line).await?;
        let mut echo = request_line.clone();
        let mut body_length = 0;
        loop {
            let mut line = String::new();
            stream.read_line(&mut line).await?;
            match line.trim_end().split_once(": ") {
                None => break,
                Some(("content-length", length)) => body_length = length.parse().unwrap(),
                Some(("authorization" | "x-amz-security-token", value)) => {
                    echo.push_str(&decode_basic(value));
                    echo.push('\n');
                }
                Some(_) => {}
            }
        }
        stream.read_exact(&mut vec![0; body_length]).await?;
        self.received.lock().push_str(&echo);

        let (status, body) = if request_line.contains("/.well-known/openid-configuration") {
            ("200 OK", self.discovery_document())
        } else if self.failure == Failure::Echo || request_line.contains("/issuer/") {
            // The admin client would retry a sign-in if the issuer disconnected.
            ("400 Bad Request", echo)
        } else {
            return Ok(());
        };
        let length = body.len();
        let response = format!(
            "HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
        );
        stream.write_all(response.as_bytes()).await
    }

    fn discovery_document(&self) -> String {
        let issuer = format!("http://{}/issuer", self.address);
        let document = json!({
            "issuer": issuer,
            "authorization_endpoint": format!("{issuer}/authorize"),
            "token_endpoint": format!("{issuer}/token"),
        });
        document.to_string()
    }
}

fn decode_basic(value: &str) -> String {
    match value.strip_prefix("Basic ") {
        Some(encoded) => String::from_utf8(STANDARD.decode(encoded).unwrap()).unwrap(),
        None => value.to_owned(),
    }
}
