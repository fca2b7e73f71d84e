//! Creates topics, and adds partitions to them.

use std::time::Duration;

use rdkafka::admin::{AdminOptions, NewPartitions, NewTopic, TopicReplication, TopicResult};
use rdkafka::error::{KafkaResult, RDKafkaErrorCode as Code};
use takt_journal::Topic;
use tokio::time::timeout;

use crate::Kafka;
use crate::client::{BATCH_MARGIN, MANAGED_MAX_MESSAGE_BYTES};

const ADMIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The replication factor that selects the brokers' default.
const DEFAULT_REPLICAS: i32 = -1;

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
        let mut bytes = preferred;
        let mut rejection = self.request_topic(name, partitions, bytes).await?;
        // The limit applies to compressed batches, so a lower one still fits nearly all records.
        if bytes > MANAGED_MAX_MESSAGE_BYTES && rejection.is_some_and(is_about_settings) {
            bytes = MANAGED_MAX_MESSAGE_BYTES;
            rejection = self.request_topic(name, partitions, bytes).await?;
        }
        let Some(code) = rejection else {
            tracing::info!(topic = name, "created Kafka partitions");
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

    async fn request_topic(
        &self,
        name: &str,
        partitions: u32,
        max_message_bytes: usize,
    ) -> Result<Option<Code>, String> {
        let bytes = max_message_bytes.to_string();
        let replicas = TopicReplication::Fixed(DEFAULT_REPLICAS);
        let new = NewTopic::new(name, partitions.cast_signed(), replicas);
        let new = new.set("max.message.bytes", &bytes);
        let admin = self.admin_client().map_err(|error| error.to_string())?;
        let options = AdminOptions::new().request_timeout(Some(ADMIN_TIMEOUT));
        await_rejection(admin.create_topics([&new], &options)).await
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
        Code::InvalidConfig | Code::PolicyViolation | Code::InvalidRequest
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

    /// A broker that responds with `code` to a new topic whose `max.message.bytes` exceeds `limit`.
    #[derive(Clone)]
    struct Broker {
        limit: usize,
        code: Code,
        /// The `max.message.bytes` of the topic that it has accepted.
        accepted: Arc<Mutex<Option<usize>>>,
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
            // The value follows the name and two bytes of length. The timeout after it starts with a zero byte.
            let text = String::from_utf8_lossy(request);
            let (_, rest) = text.split_once("max.message.bytes").unwrap();
            let bytes: usize = rest[2..].split('\0').next().unwrap().parse().unwrap();
            let mut code = u8::try_from(self.code as i32).unwrap();
            if bytes <= self.limit {
                *self.accepted.lock() = Some(bytes);
                code = 0;
            }
            let mut response = b"\0\0\0\0\0\0\0\x01\0\x05spans".to_vec();
            response.extend([0, code, 0xff, 0xff]);
            response
        }
    }

    /// Creates a topic with the default record size. Returns its `max.message.bytes`, or the error.
    async fn create_on_broker(limit: usize, code: Code) -> Result<usize, String> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let settings = Settings {
            max_record_bytes: DEFAULT_RECORD_BYTES,
            create_partitions: Some(1),
            ..settings(&listener.local_addr().unwrap().to_string())
        };
        let broker = Broker {
            limit,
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
        let accepted = *broker.accepted.lock();
        Ok(accepted.unwrap())
    }

    #[tokio::test]
    async fn a_topic_gets_a_limit_of_8_mib_only_if_the_broker_rejects_more() {
        let unlimited = create_on_broker(usize::MAX, Code::InvalidConfig).await;
        assert_eq!(unlimited, Ok(DEFAULT_RECORD_BYTES + BATCH_MARGIN));
        for code in [Code::InvalidConfig, Code::PolicyViolation] {
            assert_eq!(create_on_broker(8 << 20, code).await, Ok(8 << 20));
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
            let error = create_on_broker(1 << 20, code).await.unwrap_err();
            assert!(error.contains(setting), "{error}");
        }
    }
}
