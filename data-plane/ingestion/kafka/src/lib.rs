//! Stores the journal in Kafka (ADR 59). It uses Tempo's topic and record format, so Takt and Tempo can replace each
//! other as producer or consumer without stopping ingestion.
//!
//! `takt-placement` uses [`Kafka`] as its journal. The Kafka receiver in `takt-receive` uses [`Subscription`].
//!
//! - [`Kafka::append`] writes to the partitions that the caller chooses. `Ok` means that all in-sync replicas have the
//!   records.
//! - Each partition is a [`Log`](takt_journal::Log). Kafka stores its records. A log in the bucket stores its
//!   checkpoints, and fencing ensures that only one process writes them. Offsets are also committed to Kafka, for
//!   Kafka's tools and for a consumer that takes over the topic.
//! - Journal readers do not join a consumer group, because the control plane assigns the partitions.
//!
//! Start reading at [`Kafka`], then `record`, `producer`, `resume` and `partition`.

mod appender;
mod client;
mod generations;
mod history;
mod lost_writes;
mod metrics;
mod partition;
mod producer;
mod record;
mod resume;
mod sasl;
mod subscription;
#[cfg(test)]
mod tests;
mod tls;
mod topics;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::consumer::BaseConsumer;
use rdkafka::error::KafkaError;
use takt_journal::{AppendError, Topic};
use takt_kit::{Clock, Problems, Tasks};

use client::{CallbackContext, Client};
pub use generations::{OffsetGenerations, kafka_offset};
pub use metrics::Metrics;
pub use resume::{PartitionCheckpoints, ResumePoint};
pub use sasl::{OAuthClient, Sasl, TokenRefresher};
pub use subscription::Subscription;
pub use tls::{Tls, TlsFiles};

/// Settings of the journal in Kafka.
#[derive(Debug, Clone)]
pub struct Settings {
    pub connection: Connection,
    /// The topic for spans. Spans that wait for a sampler are in a second topic, with the suffix `-arrivals`.
    pub topic: String,
    /// The consumer group under which Takt commits offsets. If Takt has saved no progress for a partition, it starts
    /// reading at this group's committed offset.
    pub consumer_group: String,
    pub write_timeout: Duration,
    pub max_record_bytes: usize,
    /// Maximum bytes of records that wait for the brokers. Further appends are rejected immediately.
    pub max_buffered_bytes: usize,
    /// Kafka's name for the codec of written batches, such as `zstd` or `none`.
    pub compression: String,
    /// Whether Takt groups the spans in a record by trace and adds the trace IDs, which Tempo needs to read the record.
    pub tempo_records: bool,
    /// The minimum number of partitions for a topic that Takt creates. Takt also adds partitions when the cluster needs
    /// more. If `None`, Takt neither creates nor extends topics.
    pub create_partitions: Option<u32>,
    /// Whether a managed service replicates the records in its own way, so that the reported replicas mean nothing.
    pub is_replicated_by_service: bool,
}

/// Settings for connecting to the brokers.
#[derive(Debug, Clone)]
pub struct Connection {
    /// The bootstrap brokers, each as `host:port`.
    pub brokers: Vec<String>,
    pub client_id: String,
    /// The rack of this process. If the brokers allow it, the process fetches records from a replica in the same rack.
    pub rack: String,
    pub tls: Option<Tls>,
    pub sasl: Option<Sasl>,
}

impl Connection {
    /// Returns a number that changes whenever the certificates change. Read it before you create a client.
    fn tls_version(&self) -> u64 {
        self.tls.as_ref().map_or(0, Tls::version)
    }
}

/// Why a Kafka operation failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Kafka(#[from] KafkaError),
    #[error("Kafka is not responding")]
    Timeout,
    #[error("the partition does not exist in Kafka topic `{0}` yet")]
    PartitionMissing(String),
    #[error(
        "the partition no longer contains the records that Takt read earlier: the topic was recreated or has lost records"
    )]
    RecordsReplaced,
    #[error(
        "the end offset of the partition moved backwards: the topic was recreated or has lost records"
    )]
    Truncated,
    #[error("cannot save the processing progress of the Kafka partition: {0}")]
    Checkpoint(#[from] AppendError),
    #[error("Kafka returned no settings for the topic")]
    NoTopicConfig,
    #[error("fatal Kafka producer error: {0}")]
    Fatal(String),
}

/// A client for one Kafka cluster, with the consumer group under which it commits offsets. Clones share the
/// connections.
#[derive(Debug, Clone)]
pub struct Kafka(Arc<Inner>, Arc<str>);

#[derive(derive_more::Debug)]
#[debug("Inner({})", settings.topic)]
struct Inner {
    settings: Settings,
    context: CallbackContext,
    /// The clients for metadata and offset requests, by consumer group. They are separate from the clients that fetch
    /// records, because there a request would have to wait until a pending fetch returns.
    metadata_clients: Mutex<BTreeMap<Arc<str>, Client<BaseConsumer<CallbackContext>>>>,
    topics: Mutex<BTreeMap<Topic, topics::TopicMetadata>>,
    producer: producer::Producer,
    acknowledgements: Mutex<lost_writes::Acknowledgements>,
    problems: Problems,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    tasks: Tasks,
}

impl Kafka {
    /// Creates a client. Its producer tasks run in `tasks` until those stop. It reports unsafe topics to `problems`.
    #[must_use]
    pub fn new(
        settings: Settings,
        tokens: TokenRefresher,
        problems: Problems,
        clock: Arc<dyn Clock>,
        metrics: Metrics,
        tasks: Tasks,
    ) -> Self {
        let group = settings.consumer_group.as_str().into();
        let inner = Arc::new(Inner {
            metadata_clients: Mutex::default(),
            producer: producer::Producer::new(&settings),
            acknowledgements: Mutex::default(),
            topics: Mutex::default(),
            context: CallbackContext::new(tokens),
            settings,
            problems,
            clock,
            metrics,
            tasks,
        });
        Self(inner, group)
    }

    /// Returns a handle with another consumer group, for readers that track their progress separately.
    #[must_use]
    pub fn with_group(&self, group: &str) -> Self {
        Self(Arc::clone(&self.0), group.into())
    }

    /// Starts connecting in the background, without waiting for a broker.
    ///
    /// # Errors
    /// Fails if the settings are unusable, for example if a certificate cannot be read.
    pub fn connect(&self) -> Result<(), Error> {
        self.metadata_client().map(drop)
    }

    fn metadata_client(&self) -> Result<Client<BaseConsumer<CallbackContext>>, Error> {
        let mut askers = self.0.metadata_clients.lock();
        if let Some(asker) = askers.get(&self.1) {
            return Ok(asker.clone());
        }
        let config = client::consumer_config(&self.0.settings.connection, &self.1);
        let asker = Client::<BaseConsumer<CallbackContext>>::new(&config, &self.0.context)?;
        askers.insert(Arc::clone(&self.1), asker.clone());
        Ok(asker)
    }

    /// Returns the name of a partition of the spans topic as Kafka's tools write it, such as `tempo-3`.
    #[must_use]
    pub fn partition_name(&self, partition: u32) -> String {
        format!("{}-{partition}", self.0.settings.topic)
    }

    /// Returns the name of the Kafka topic for a journal topic.
    fn topic_name(&self, topic: Topic) -> String {
        match topic {
            Topic::SPANS => self.0.settings.topic.clone(),
            other => format!("{}-{}", self.0.settings.topic, other.0),
        }
    }
}
