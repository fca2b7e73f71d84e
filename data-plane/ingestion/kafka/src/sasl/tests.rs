//! Tests of the token refresh, and the mocks on loopback that the tests of the token sources share.

use std::collections::VecDeque;
use std::io;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use bytes::{Buf as _, Bytes};
use rdkafka::admin::AdminClient;
use rdkafka::consumer::{BaseConsumer, StreamConsumer};
use rdkafka::producer::FutureProducer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;

use super::*;
use crate::client::{self, CallbackContext, Client};
use crate::tests::settings;

const SASL_HANDSHAKE: i16 = 17;
const API_VERSIONS: i16 = 18;
/// The body of Kafka's `ApiVersions` response (version 3). It lists `SaslHandshake`, `ApiVersions` and
/// `SaslAuthenticate`.
const VERSIONS: &[u8] = &[
    0, 0, 4, 0, 17, 0, 0, 0, 1, 0, 0, 18, 0, 0, 0, 3, 0, 0, 36, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0,
];
const MECHANISMS: &[u8] = b"\0\0\0\0\0\x01\0\x0bOAUTHBEARER";

/// The last SASL message of each client, by client ID.
type Logins = BTreeMap<String, Bytes>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) authorization: String,
    pub(super) body: String,
}

/// An HTTP endpoint that gives a prepared response to every request.
pub(super) struct Endpoint {
    pub(super) url: String,
    response: Arc<Mutex<(StatusCode, String)>>,
    request: Arc<Mutex<Request>>,
}

impl Endpoint {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Self {
            url: format!("http://{}/token", listener.local_addr().unwrap()),
            response: Arc::default(),
            request: Arc::default(),
        };
        let response = Arc::clone(&endpoint.response);
        let request = Arc::clone(&endpoint.request);
        let handler = move |headers: HeaderMap, body: String| {
            let authorization = headers["authorization"].to_str().unwrap().to_owned();
            *request.lock() = Request {
                authorization,
                body,
            };
            std::future::ready(response.lock().clone())
        };
        let router: Router = Router::new().fallback(handler);
        Tasks::default().spawn("endpoint", axum::serve(listener, router).into_future());
        endpoint
    }

    pub(super) fn respond(&self, status: StatusCode, body: &str) {
        *self.response.lock() = (status, body.to_owned());
    }

    pub(super) fn last_request(&self) -> Request {
        self.request.lock().clone()
    }
}

/// Acts as a broker that closes each connection after the login, so that its clients log in again and again.
async fn serve_logins(listener: TcpListener, logins: watch::Sender<Logins>) -> io::Result<()> {
    loop {
        let (stream, _) = listener.accept().await?;
        Tasks::default().spawn("login", record_login(stream, logins.clone()));
    }
}

async fn record_login(mut stream: TcpStream, logins: watch::Sender<Logins>) -> io::Result<()> {
    loop {
        let mut request = vec![0; stream.read_u32().await? as usize];
        stream.read_exact(&mut request).await?;
        let mut request = Bytes::from(request);
        let (api, _version) = (request.get_i16(), request.get_i16());
        let correlation_id = request.get_u32();
        let id_length = usize::from(request.get_u16());
        let client_id = String::from_utf8(request.split_to(id_length).to_vec()).unwrap();
        let response = match api {
            API_VERSIONS => VERSIONS,
            SASL_HANDSHAKE => MECHANISMS,
            _ => {
                // The message follows its length.
                logins.send_modify(|all| drop(all.insert(client_id, request.slice(4..))));
                return Ok(());
            }
        };
        let length = u32::try_from(response.len() + 4).unwrap().to_be_bytes();
        let frame = [&length[..], &correlation_id.to_be_bytes()[..], response].concat();
        stream.write_all(&frame).await?;
    }
}

fn token(value: &str) -> Token {
    Token {
        value: value.to_owned(),
        extensions: BTreeMap::from([("pool".to_owned(), "one".to_owned())]),
        refresh_after: Duration::from_secs(100),
    }
}

/// Waits until four clients have logged in with this token.
async fn all_log_in_with(value: &str, logins: &mut watch::Receiver<Logins>) {
    let expected = format!("n,,\x01auth=Bearer {value}\x01pool=one\x01\x01");
    let is_complete = |all: &Logins| all.len() == 4 && all.values().all(|it| *it == expected);
    let waited = timeout(Duration::from_secs(30), logins.wait_for(is_complete));
    let is_in_time = waited.await.is_ok();
    assert!(is_in_time, "{:?}", *logins.borrow());
}

#[tokio::test]
async fn every_kind_of_client_logs_in_with_the_newest_token() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut settings = settings(&listener.local_addr().unwrap().to_string());
    settings.connection.sasl = Some(Sasl::OAuth(OAuthClient {
        token_url: "http://127.0.0.1:1".parse().unwrap(),
        id: String::new(),
        secret: "unused".into(),
        scope: None,
        extensions: BTreeMap::new(),
    }));
    let (sender, mut logins) = watch::channel(Logins::new());
    Tasks::default().spawn("broker", serve_logins(listener, sender));
    let tokens = TokenRefresher::default();
    let context = CallbackContext::new(tokens.clone());
    let mut consumer = client::consumer_config(&settings.connection, "group");
    let mut admin = client::base_config(&settings.connection);
    let mut producer = client::producer_config(&settings);

    // Two clients exist before the first token, and two are created after it.
    let config = consumer.set("client.id", "metadata");
    let _metadata = Client::<BaseConsumer<CallbackContext>>::new(config, &context).unwrap();
    let config = producer.set("client.id", "producer");
    let _producer = Client::<FutureProducer<CallbackContext>>::new(config, &context).unwrap();
    tokens.distribute_token(token("first")).unwrap();
    let config = consumer.set("client.id", "reader");
    let _reader = Client::<StreamConsumer<CallbackContext>>::new(config, &context).unwrap();
    let config = admin.set("client.id", "admin");
    let _admin = Client::<AdminClient<CallbackContext>>::new(config, &context).unwrap();
    all_log_in_with("first", &mut logins).await;

    tokens.distribute_token(token("second")).unwrap();
    for invalid in ["secret\0", "secret\x01"] {
        let error = tokens.distribute_token(token(invalid)).unwrap_err();
        assert!(!error.contains("secret"), "{error}");
    }
    all_log_in_with("second", &mut logins).await;
}

/// A source that returns prepared results.
struct Scripted(Mutex<VecDeque<Result<Token, String>>>);

#[async_trait]
impl TokenSource for Scripted {
    async fn fetch(&self) -> Result<Token, String> {
        self.0.lock().pop_front().unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_refresh_keeps_the_token_and_is_reported_and_retried() {
    let outage = || Err("outage".to_owned());
    let script = [Ok(token("first")), outage(), outage(), Ok(token("second"))];
    let tasks = Tasks::default();
    let tokens = TokenRefresher::start(Scripted(Mutex::new(script.into())), &tasks);
    let context = CallbackContext::new(tokens.clone());
    // The clock is paused. Refreshes are due after 0, 100, 100.75 to 101, and 102.25 to 103 seconds.
    for (millis, value, failure) in [
        (99_500, "first", None),
        (1_000, "first", Some("outage")),
        (1_500, "first", Some("outage")),
        (1_500, "second", None),
    ] {
        sleep(Duration::from_millis(millis)).await;
        assert_eq!(tokens.0.lock().current.as_ref().unwrap().value, value);
        assert_eq!(context.last_error().as_deref(), failure);
    }
    tasks.stop();
    assert!(tasks.drain(Duration::from_secs(1)).await.is_empty());
}
