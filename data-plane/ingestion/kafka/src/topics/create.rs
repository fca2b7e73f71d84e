//! Creates topics, and adds partitions to them.

use std::time::Duration;

use rdkafka::admin::{
    AdminClient, AdminOptions, NewPartitions, NewTopic, TopicReplication, TopicResult,
};
use rdkafka::error::{KafkaResult, RDKafkaErrorCode as Code};
use takt_journal::Topic;
use tokio::time::timeout;

use crate::Kafka;
use crate::client::{BATCH_MARGIN, CallbackContext, MANAGED_MAX_MESSAGE_BYTES};

const ADMIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The replication factor that selects the brokers' default.
const DEFAULT_REPLICAS: i32 = -1;
const REPLICAS: i32 = 3;
const MIN_IN_SYNC_REPLICAS: i32 = 2;

/// Which settings of a new topic Takt chooses. Managed services reject those that they control themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Durability {
    Full,
    WithoutLeaderElection,
    BrokerDefaults,
}

/// One attempt to create a topic.
#[derive(Debug, Clone, Copy)]
struct TopicRequest<'a> {
    name: &'a str,
    partitions: u32,
    durability: Durability,
    max_message_bytes: usize,
}

impl TopicRequest<'_> {
    /// Sends the request with as many replicas as the brokers allow. Returns the error code if they reject it.
    async fn send(self, admin: &AdminClient<CallbackContext>) -> Result<Option<Code>, String> {
        let mut replicas = match self.durability {
            Durability::Full | Durability::WithoutLeaderElection => REPLICAS,
            Durability::BrokerDefaults => DEFAULT_REPLICAS,
        };
        // Metadata would not do to count the brokers, because it omits those that are restarting.
        loop {
            match self.send_with_replicas(admin, replicas).await? {
                Some(Code::InvalidReplicationFactor) if replicas > 1 => replicas -= 1,
                rejection => return Ok(rejection),
            }
        }
    }

    async fn send_with_replicas(
        self,
        admin: &AdminClient<CallbackContext>,
        replicas: i32,
    ) -> Result<Option<Code>, String> {
        let bytes = self.max_message_bytes.to_string();
        let in_sync = replicas.min(MIN_IN_SYNC_REPLICAS).to_string();
        let replication = TopicReplication::Fixed(replicas);
        let mut new = NewTopic::new(self.name, self.partitions.cast_signed(), replication)
            .set("max.message.bytes", &bytes);
        if self.durability != Durability::BrokerDefaults {
            new = new
                .set("min.insync.replicas", &in_sync)
                .set("cleanup.policy", "delete");
        }
        if self.durability == Durability::Full {
            new = new.set("unclean.leader.election.enable", "false");
        }

        let options = AdminOptions::new().request_timeout(Some(ADMIN_TIMEOUT));
        await_rejection(admin.create_topics([&new], &options)).await
    }
}

impl Kafka {
    /// Creates a topic, or extends it to `wanted` partitions. Several processes may do this concurrently.
    pub(super) async fn create_partitions(&self, topic: Topic, wanted: u32) -> Result<(), String> {
        let (name, has) = (self.topic_name(topic), self.partition_count(topic));
        let created = match self.0.settings.create_partitions {
            None => Err(
                "create them manually, because `ingest.kafka.auto_create_topic_enabled` is off"
                    .to_owned(),
            ),
            Some(min) if has == 0 => self.create_topic(&name, wanted.max(min)).await,
            Some(_) => self.extend_topic(&name, wanted).await,
        };
        created.map_err(|why| {
            format!("Kafka topic `{name}` has {has} partitions and needs {wanted}; {why}")
        })
    }

    async fn create_topic(&self, name: &str, partitions: u32) -> Result<(), String> {
        let preferred = self.0.settings.max_record_bytes + BATCH_MARGIN;
        let (request, rejection) = self.request_topic(name, partitions, preferred).await?;
        let bytes = request.max_message_bytes;
        let Some(code) = rejection else {
            tracing::info!(topic = name, durability = ?request.durability, "created Kafka partitions");
            if bytes < preferred {
                tracing::warn!(
                    "Kafka rejected `max.message.bytes={preferred}`, so topic `{name}` has {bytes}; to request no more than that, set `ingest.kafka.producer_max_record_size_bytes` to {}",
                    bytes - BATCH_MARGIN
                );
            }
            return Ok(());
        };
        let fewer_partitions = format!(
            "if {partitions} partitions exceed the brokers' limit, raise that limit or lower `ingest.kafka.auto_create_topic_default_partitions`"
        );
        let remedy = match code {
            Code::TopicAlreadyExists => return Ok(()),
            Code::InvalidPartitions => fewer_partitions,
            Code::InvalidReplicationFactor => {
                "start more brokers, or lower their `default.replication.factor`".to_owned()
            }
            code if is_about_settings(code) => format!(
                "if `max.message.bytes={bytes}` exceeds the brokers' limit, set `ingest.kafka.producer_max_record_size_bytes` to at least {BATCH_MARGIN} bytes below that limit; {fewer_partitions}"
            ),
            _ => "create the topic manually, or grant `Create` on it".to_owned(),
        };
        Err(format!("Kafka rejected the new topic: {code}; {remedy}"))
    }

    /// Requests a topic with the safest settings first, and with fewer while the brokers reject them. Returns the last
    /// request, and its error code if it was rejected too.
    async fn request_topic<'a>(
        &self,
        name: &'a str,
        partitions: u32,
        preferred_bytes: usize,
    ) -> Result<(TopicRequest<'a>, Option<Code>), String> {
        let admin = self.admin_client().map_err(|error| error.to_string())?;
        let mut request = TopicRequest {
            name,
            partitions,
            durability: Durability::Full,
            max_message_bytes: preferred_bytes,
        };
        loop {
            let rejection = request.send(&admin).await?;
            if !rejection.is_some_and(is_about_settings) {
                return Ok((request, rejection));
            }
            // The limit applies to compressed batches, so a lower one still fits nearly all records.
            if request.max_message_bytes > MANAGED_MAX_MESSAGE_BYTES {
                request.max_message_bytes = MANAGED_MAX_MESSAGE_BYTES;
                continue;
            }
            request.durability = match request.durability {
                Durability::Full => Durability::WithoutLeaderElection,
                Durability::WithoutLeaderElection => Durability::BrokerDefaults,
                Durability::BrokerDefaults => return Ok((request, rejection)),
            };
            request.max_message_bytes = preferred_bytes;
        }
    }

    async fn extend_topic(&self, name: &str, partitions: u32) -> Result<(), String> {
        let new = NewPartitions::new(name, partitions as usize);
        let admin = self.admin_client().map_err(|error| error.to_string())?;
        let options = AdminOptions::new().request_timeout(Some(ADMIN_TIMEOUT));
        match await_rejection(admin.create_partitions([&new], &options)).await? {
            None => tracing::info!(topic = name, "created Kafka partitions"),
            // Another process has added them.
            Some(Code::InvalidPartitions) => {}
            Some(code) => {
                return Err(format!(
                    "Kafka rejected the new partitions: {code}; create them manually, grant `Alter` on the topic, or use fewer with `takt ctl ring update --ring ingest --partitions N`"
                ));
            }
        }
        Ok(())
    }
}

/// Returns whether a broker can use `code` to reject a topic's settings. The `rdkafka` crate drops the broker's own
/// message, which names the setting.
fn is_about_settings(code: Code) -> bool {
    matches!(
        code,
        Code::InvalidConfig
            | Code::PolicyViolation
            | Code::InvalidRequest
            | Code::InvalidReplicationFactor
    )
}

/// Waits for the response to a request about one topic. Returns the error code if the broker rejected the request.
async fn await_rejection(
    request: impl Future<Output = KafkaResult<Vec<TopicResult>>>,
) -> Result<Option<Code>, String> {
    let failed = |why: String| format!("the request to create them failed: {why}");
    // This second timeout ends the wait even if librdkafka never reports a result.
    let response = timeout(2 * ADMIN_TIMEOUT, request).await;
    let response = response.map_err(|_| failed("Kafka did not respond".to_owned()))?;
    let mut results = response.map_err(|error| failed(error.to_string()))?;
    Ok(results.pop().and_then(Result::err).map(|(_, code)| code))
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use anyhow::ensure;
    use parking_lot::Mutex;
    use takt_kit::{ManualClock, Problems, Tasks};
    use takt_testkit::eventually;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::tests::settings;
    use crate::{Metrics, Settings, TokenRefresher};

    const DEFAULT_RECORD_BYTES: usize = 15_983_616;
    const METADATA: u8 = 3;
    const API_VERSIONS: u8 = 18;
    /// The body of an `ApiVersions` response. It lists `Metadata` 1, `ApiVersions` 3 and `CreateTopics` 4.
    const VERSIONS: &[u8] = &[
        0, 0, 4, 0, 3, 0, 1, 0, 1, 0, 0, 18, 0, 0, 0, 3, 0, 0, 19, 0, 4, 0, 4, 0, 0, 0, 0, 0, 0,
    ];

    /// A topic that a client has requested.
    #[derive(Debug, Clone)]
    struct Requested {
        replicas: i16,
        /// The encoded request, as text.
        text: String,
    }

    impl Requested {
        fn parse(request: &[u8]) -> Self {
            // The topic's name is followed by four bytes of partitions and two of replicas.
            let name = request.windows(5).position(|it| it == b"spans").unwrap();
            Self {
                replicas: i16::from_be_bytes([request[name + 9], request[name + 10]]),
                text: String::from_utf8_lossy(request).into_owned(),
            }
        }

        fn setting(&self, name: &str) -> Option<&str> {
            // The value follows the name and two bytes of length. The next field starts with a zero byte.
            let (_, rest) = self.text.split_once(name)?;
            rest[2..].split('\0').next()
        }

        fn max_message_bytes(&self) -> usize {
            self.setting("max.message.bytes").unwrap().parse().unwrap()
        }
    }

    /// A broker that responds with `code` to each new topic that `rejects` selects.
    #[derive(Clone)]
    struct Broker {
        rejects: Arc<dyn Fn(&Requested) -> bool + Send + Sync>,
        code: Code,
        accepted: Arc<Mutex<Option<Requested>>>,
    }

    impl Broker {
        async fn serve(self, listener: TcpListener) -> io::Result<()> {
            loop {
                let (stream, _) = listener.accept().await?;
                Tasks::default().spawn("connection", self.clone().respond(stream));
            }
        }

        async fn respond(self, mut stream: TcpStream) -> io::Result<()> {
            let port = stream.local_addr()?.port().to_be_bytes();
            while let Ok(length) = stream.read_u32().await {
                let mut request = vec![0_u8; length as usize];
                stream.read_exact(&mut request).await?;
                let body = match request[1] {
                    API_VERSIONS => VERSIONS.to_vec(),
                    // This broker has the ID 1, is the controller, and has no topics.
                    METADATA => {
                        let before: &[u8] = b"\0\0\0\x01\0\0\0\x01\0\x09127.0.0.1\0\0";
                        let after: &[u8] = b"\xff\xff\0\0\0\x01\0\0\0\0";
                        [before, &port[..], after].concat()
                    }
                    _ => self.create_topic(&request),
                };
                let length = u32::try_from(body.len() + 4).unwrap().to_be_bytes();
                let frame = [&length[..], &request[4..8], &body[..]].concat();
                stream.write_all(&frame).await?;
            }
            Ok(())
        }

        fn create_topic(&self, request: &[u8]) -> Vec<u8> {
            let topic = Requested::parse(request);
            let mut code = u8::try_from(self.code as i32).unwrap();
            if !(self.rejects)(&topic) {
                *self.accepted.lock() = Some(topic);
                code = 0;
            }
            let mut response = b"\0\0\0\0\0\0\0\x01\0\x05spans".to_vec();
            response.extend([0, code, 0xff, 0xff]);
            response
        }
    }

    /// Creates a topic with the default record size. Returns the request that the broker accepted, or the error.
    async fn create_on_broker(
        code: Code,
        rejects: impl Fn(&Requested) -> bool + Send + Sync + 'static,
    ) -> Result<Requested, String> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let settings = Settings {
            max_record_bytes: DEFAULT_RECORD_BYTES,
            create_partitions: Some(1),
            ..settings(&listener.local_addr().unwrap().to_string())
        };
        let broker = Broker {
            rejects: Arc::new(rejects),
            code,
            accepted: Arc::default(),
        };
        Tasks::default().spawn("broker", broker.clone().serve(listener));
        let kafka = Kafka::new(
            settings,
            TokenRefresher::default(),
            Problems::default(),
            Arc::new(ManualClock::default()),
            Metrics::default(),
            Tasks::default(),
        );
        // A request can time out on a busy machine.
        let responded = eventually(Duration::from_secs(60), || async {
            let created = kafka.create_partitions(Topic::SPANS, 1).await;
            let has_failed = created.as_ref().is_err_and(|it| it.contains("failed"));
            ensure!(!has_failed, "{created:?}");
            Ok(created)
        });
        responded.await.unwrap()?;
        let accepted = broker.accepted.lock().take();
        Ok(accepted.unwrap())
    }

    #[tokio::test]
    async fn a_topic_gets_a_limit_of_8_mib_only_if_the_broker_rejects_more() {
        let unlimited = create_on_broker(Code::InvalidConfig, |_| false).await;
        let bytes = unlimited.unwrap().max_message_bytes();
        assert_eq!(bytes, DEFAULT_RECORD_BYTES + BATCH_MARGIN);
        for code in [Code::InvalidConfig, Code::PolicyViolation] {
            let topic = create_on_broker(code, |it| it.max_message_bytes() > 8 << 20);
            let topic = topic.await.unwrap();
            assert_eq!((topic.max_message_bytes(), topic.replicas), (8 << 20, 3));
        }
    }

    #[tokio::test]
    async fn a_topic_gets_up_to_three_replicas_and_safe_settings() {
        for (brokers, replicas, in_sync) in [(5, 3, "2"), (2, 2, "2"), (1, 1, "1")] {
            let code = Code::InvalidReplicationFactor;
            let topic = create_on_broker(code, move |it| it.replicas > brokers);
            let topic = topic.await.unwrap();
            assert_eq!(topic.replicas, replicas);
            assert_eq!(topic.setting("min.insync.replicas"), Some(in_sync));
            assert_eq!(topic.setting("cleanup.policy"), Some("delete"));
            assert_eq!(
                topic.setting("unclean.leader.election.enable"),
                Some("false")
            );
        }
    }

    #[tokio::test]
    async fn a_topic_lacks_safe_settings_only_if_the_broker_rejects_them() {
        for (forbidden, replicas, in_sync) in [
            ("unclean.leader.election.enable", 3, Some("2")),
            ("min.insync.replicas", -1, None),
        ] {
            let code = Code::PolicyViolation;
            let topic = create_on_broker(code, move |it| it.setting(forbidden).is_some());
            let topic = topic.await.unwrap();
            assert_eq!(topic.replicas, replicas);
            assert_eq!(topic.setting("min.insync.replicas"), in_sync);
            assert!(topic.max_message_bytes() > DEFAULT_RECORD_BYTES);
        }
    }

    #[tokio::test]
    async fn the_error_for_a_rejected_topic_names_the_setting_to_change() {
        for (code, setting) in [
            (Code::PolicyViolation, "producer_max_record_size_bytes"),
            (
                Code::InvalidPartitions,
                "auto_create_topic_default_partitions",
            ),
            (Code::InvalidReplicationFactor, "default.replication.factor"),
        ] {
            let error = create_on_broker(code, |_| true).await.unwrap_err();
            assert!(error.contains(setting), "{error}");
        }
    }
}
