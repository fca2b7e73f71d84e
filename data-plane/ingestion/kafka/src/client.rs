//! Creates and configures librdkafka clients.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::config::{FromClientConfigAndContext, RDKafkaLogLevel};
use rdkafka::consumer::ConsumerContext;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::types::RDKafka;
use rdkafka::{ClientConfig, ClientContext};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::sasl::NativeClient;
use crate::{Connection, Error, Sasl, Settings, TokenRefresher};

pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of produce requests in flight to one broker. If more are queued, librdkafka's thread for that broker
/// busy-loops.
pub(crate) const REQUESTS_PER_BROKER: usize = 4;
/// Bytes by which a produce batch may exceed the maximum record size. The margin covers Kafka's framing and the
/// record's headers, mainly the padding header that the `record` module adds.
pub(crate) const BATCH_MARGIN: usize = 768 << 10;
/// The highest `max.message.bytes` that Amazon MSK Serverless allows.
pub(crate) const MANAGED_MAX_MESSAGE_BYTES: usize = 8 << 20;

/// The librdkafka callback context. It records background errors and holds the SASL tokens. Clones share the state.
#[derive(Debug, Clone)]
pub(crate) struct CallbackContext {
    last: Arc<Mutex<Option<String>>>,
    tokens: TokenRefresher,
}

impl CallbackContext {
    pub(crate) fn new(tokens: TokenRefresher) -> Self {
        let last = Arc::default();
        Self { last, tokens }
    }

    /// Returns the last errors from fetching a SASL token and from connecting to a broker, as one message. The message
    /// can name hosts, so show it only to operators.
    pub(crate) fn last_error(&self) -> Option<String> {
        let of_token = self.tokens.last_error();
        let of_broker = self.last.lock().clone();
        match (of_token, of_broker) {
            (Some(of_token), Some(of_broker)) => Some(format!("{of_token}; {of_broker}")),
            (of_token, of_broker) => of_token.or(of_broker),
        }
    }
}

impl ClientContext for CallbackContext {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        tracing::debug!(?level, facility, message, "librdkafka");
    }

    fn error(&self, error: KafkaError, reason: &str) {
        tracing::debug!(%error, reason, "librdkafka");
        // `AllBrokersDown` follows the errors that name the cause, so it must not replace them.
        if error.rdkafka_error_code() != Some(RDKafkaErrorCode::AllBrokersDown) {
            *self.last.lock() = Some(reason.to_owned());
        }
    }
}

impl ConsumerContext for CallbackContext {}

/// Initializes OpenSSL without its exit handler. Call this before any use of librdkafka.
///
/// The threads of a closing client can outlive `main`. They use OpenSSL even without TLS, and
/// crash the process if that handler has freed its state.
pub(crate) fn init_openssl() {
    openssl_sys::init();
}

/// A shared librdkafka client whose SASL token is kept current by its [`CallbackContext`].
pub(crate) struct Client<T: NativeClient>(Arc<DropOnThread<T>>);

impl<T: FromClientConfigAndContext<CallbackContext> + NativeClient> Client<T> {
    pub(crate) fn new(config: &ClientConfig, context: &CallbackContext) -> KafkaResult<Self> {
        init_openssl();
        let client: T = config.create_with_context(context.clone())?;
        let client = Arc::new(DropOnThread(Some(client)));
        let native: Arc<dyn NativeClient> = Arc::<DropOnThread<T>>::clone(&client);
        let attached = context.tokens.register_client(&native);
        attached.map_err(KafkaError::ClientCreation)?;
        Ok(Self(client))
    }
}

impl<T: NativeClient> Clone for Client<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T: NativeClient> Deref for Client<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.get()
    }
}

/// A client that is dropped on its own thread, because closing blocks on the brokers.
struct DropOnThread<T: NativeClient>(Option<T>);

impl<T: NativeClient> DropOnThread<T> {
    fn get(&self) -> &T {
        self.0.as_ref().expect("it is there until it is dropped")
    }
}

impl<T: NativeClient> NativeClient for DropOnThread<T> {
    fn handle(&self) -> *mut RDKafka {
        self.get().handle()
    }
}

impl<T: NativeClient> Drop for DropOnThread<T> {
    fn drop(&mut self) {
        let client = self.0.take();
        std::thread::spawn(move || drop(client));
    }
}

/// Runs a blocking call on its own thread, with a timeout. The call can wait for a group coordinator for longer than a
/// shutdown may take, so it must not occupy a thread of the runtime.
pub(crate) async fn run_on_own_thread(
    call: impl FnOnce() -> KafkaResult<()> + Send + 'static,
) -> Result<(), Error> {
    let (done, answer) = oneshot::channel();
    std::thread::spawn(move || done.send(call()));
    let answer = timeout(REQUEST_TIMEOUT, answer).await;
    Ok(answer.ok().and_then(Result::ok).ok_or(Error::Timeout)??)
}

pub(crate) fn base_config(settings: &Connection) -> ClientConfig {
    let mut config = ClientConfig::new();
    let protocol = match (&settings.sasl, &settings.tls) {
        (None, None) => "plaintext",
        (None, Some(_)) => "ssl",
        (Some(_), None) => "sasl_plaintext",
        (Some(_), Some(_)) => "sasl_ssl",
    };
    config
        .set("bootstrap.servers", settings.brokers.join(","))
        .set("client.id", &settings.client_id)
        .set("client.rack", &settings.rack)
        .set("security.protocol", protocol)
        .set("allow.auto.create.topics", "false")
        .set("enable.metrics.push", "false")
        .set("socket.nagle.disable", "true")
        // A broker that hangs neither closes its connections nor reports a new leader, so use short timeouts.
        .set("socket.timeout.ms", "10000")
        .set("socket.connection.setup.timeout.ms", "5000")
        .set("topic.metadata.refresh.interval.ms", "5000")
        .set("reconnect.backoff.max.ms", "2000");
    if let Some(tls) = &settings.tls {
        tls.configure(&mut config);
    }
    match &settings.sasl {
        None => {}
        Some(Sasl::Password {
            mechanism,
            username,
            password,
        }) => {
            config
                .set("sasl.mechanism", mechanism)
                .set("sasl.username", username)
                .set("sasl.password", password.reveal());
        }
        Some(Sasl::OAuth(_) | Sasl::MskIam { .. }) => {
            config.set("sasl.mechanism", "OAUTHBEARER");
        }
    }
    config
}

pub(crate) fn consumer_config(settings: &Connection, group: &str) -> ClientConfig {
    let mut config = base_config(settings);
    config
        .set("group.id", group)
        .set("enable.auto.commit", "false")
        .set("enable.auto.offset.store", "false")
        .set("auto.offset.reset", "error")
        // As in Tempo, another producer's open transaction must not hide the records after it.
        .set("isolation.level", "read_uncommitted")
        // A fetch is decompressed as a whole. The padding in records limits the result to 32 MiB.
        .set("max.partition.fetch.bytes", "262144")
        .set("queued.max.messages.kbytes", "8192")
        .set("fetch.queue.backoff.ms", "10")
        .set("fetch.error.backoff.ms", "100");
    config
}

pub(crate) fn producer_config(settings: &Settings) -> ClientConfig {
    let mut config = base_config(&settings.connection);
    let longest = settings.max_record_bytes + BATCH_MARGIN;
    let timeout = settings.write_timeout.as_millis();
    config
        .set("acks", "all")
        .set("enable.idempotence", "true")
        .set("max.in.flight", REQUESTS_PER_BROKER.to_string())
        .set("compression.codec", &settings.compression)
        .set("compression.level", "1")
        // The `producer` module has already batched the records.
        .set("linger.ms", "1")
        .set("message.max.bytes", longest.to_string())
        .set("message.timeout.ms", timeout.to_string())
        .set("queue.buffering.max.messages", "0")
        .set("queue.buffering.max.kbytes", i32::MAX.to_string());
    config
}

#[cfg(test)]
mod tests {
    use std::ffi::c_int;
    use std::process::Command;

    use rdkafka::consumer::BaseConsumer;

    use super::*;

    /// An argument that marks the child process. The test harness reads it as a filter.
    const CHILD_MARKER: &str = "as-child-process";

    /// Makes the process abort if OpenSSL frees its state.
    #[expect(
        unsafe_code,
        reason = "only a callback shows that OpenSSL frees its state"
    )]
    fn abort_on_openssl_cleanup() {
        unsafe extern "C" {
            fn OPENSSL_atexit(handler: extern "C" fn()) -> c_int;
        }
        extern "C" fn abort() {
            std::process::abort();
        }

        // The first initialization registers the exit handler, unless its options forbid that.
        // SAFETY: The settings may be null, and any thread may call the function.
        let initialized = unsafe { openssl_sys::OPENSSL_init_ssl(0, std::ptr::null()) };
        // SAFETY: The handler lives as long as the process, and no other thread registers one.
        let registered = unsafe { OPENSSL_atexit(abort) };
        assert_eq!((initialized, registered), (1, 1));
    }

    #[test]
    fn openssl_keeps_its_state_when_the_process_exits() {
        if std::env::args().any(|it| it == CHILD_MARKER) {
            // A client without brokers connects to nothing.
            let context = CallbackContext::new(TokenRefresher::default());
            let config = ClientConfig::new();
            let _client = Client::<BaseConsumer<CallbackContext>>::new(&config, &context).unwrap();
            abort_on_openssl_cleanup();
            return;
        }

        // OpenSSL is initialized once per process, so no other test may run in the same process.
        let name = "client::tests::openssl_keeps_its_state_when_the_process_exits";
        let output = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", name, CHILD_MARKER])
            .output()
            .unwrap();

        let report = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{output:?}");
        assert!(report.contains("1 passed"), "{report}");
    }
}
