//! The journal in Kafka (ADR 59): Tempo's topic and Tempo's records, so that either side can be exchanged while spans flow.
//!
//! - [`Kafka::append`] writes to the partitions that it is told; `Ok` means that all in-sync replicas have the records.
//! - A partition is a [`Log`](takt_journal::Log). Kafka has its records; what of them is in which block is noted in a log of the
//!   bucket, whose fence makes sure that one process at a time does that. Offsets are committed for Kafka's own tools, and for
//!   whoever takes the topic over.
//! - Nobody joins a consumer group: who reads which partition is the control plane's word.
//!
//! Start reading at [`Kafka`], then `record`, `producer`, `resume` and `partition`.

mod client;
mod generations;
mod intake;
mod metrics;
mod partition;
mod producer;
mod record;
mod resume;
mod sasl;
mod subscription;
#[cfg(test)]
mod tests;
mod topics;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::consumer::BaseConsumer;
use rdkafka::error::KafkaError;
use takt_journal::{AppendError, Topic};
use takt_kit::{Clock, Tasks};

use client::{Client, Context};
pub use generations::{Generations, kafka_offset};
pub use metrics::Metrics;
pub use resume::{Opened, Resume};
pub use sasl::{OAuthClient, Sasl, Tokens};
pub use subscription::Subscription;

/// What the engine is told at start.
#[derive(Debug, Clone)]
pub struct Settings {
    pub connection: Connection,
    /// For spans. Those that wait for a sampler are in another, with `-arrivals` behind this name.
    pub topic: String,
    /// Under which offsets are committed, and where a partition without notes begins.
    pub consumer_group: String,
    pub write_timeout: Duration,
    pub max_record_bytes: usize,
    /// Bytes of records that may wait for brokers; more are refused at once.
    pub max_buffered_bytes: usize,
    /// Kafka's name for the codec of written batches, such as `zstd` or `none`.
    pub compression: String,
    /// An entry for each trace with its id, as Tempo needs it.
    pub tempo_records: bool,
    /// Topics are made with so many partitions, and get more when the ring has more. None: they stay as they are.
    pub create_partitions: Option<u32>,
}

/// How brokers are reached.
#[derive(Debug, Clone)]
pub struct Connection {
    /// Some of the brokers, each as `host:port`.
    pub brokers: Vec<String>,
    pub client_id: String,
    /// Brokers that are set up for it let this process read from the replica in this rack.
    pub rack: String,
    pub tls: Option<Tls>,
    pub sasl: Option<Sasl>,
}

/// Files of PEM.
#[derive(Debug, Clone, Default)]
pub struct Tls {
    /// None: those of the system.
    pub authority: Option<PathBuf>,
    /// The certificate of this process and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

/// Why Kafka cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Kafka(#[from] KafkaError),
    #[error("Kafka is not responding")]
    Silent,
    #[error("the partition does not exist in Kafka topic `{0}` yet")]
    Absent(String),
    #[error(
        "the partition no longer contains the records that Takt read earlier: the topic was recreated or has lost records"
    )]
    Replaced,
    #[error(
        "the end offset of the partition moved backwards: the topic was recreated or has lost records"
    )]
    Shorter,
    #[error("cannot save the processing progress of the Kafka partition: {0}")]
    Notes(#[from] AppendError),
    #[error("Kafka returned no settings for the topic")]
    NoTopicConfig,
    #[error("fatal Kafka producer error: {0}")]
    Fatal(String),
}

/// One cluster of brokers, and the consumer group under which offsets are committed there. Clones are the same.
#[derive(Debug, Clone)]
pub struct Kafka(Arc<Inner>, Arc<str>);

#[derive(derive_more::Debug)]
#[debug("Kafka({})", settings.topic)]
struct Inner {
    settings: Settings,
    context: Context,
    /// Asks for all that is no record, one for each group. One that consumes would have its answers wait behind a long poll.
    askers: Mutex<BTreeMap<Arc<str>, Client<BaseConsumer<Context>>>>,
    known: Mutex<BTreeMap<Topic, topics::Known>>,
    producer: producer::Producer,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    tasks: Tasks,
}

impl Kafka {
    /// Records are written by `tasks`, until they stop.
    #[must_use]
    pub fn new(
        settings: Settings,
        tokens: Tokens,
        clock: Arc<dyn Clock>,
        metrics: Metrics,
        tasks: Tasks,
    ) -> Self {
        let group = settings.consumer_group.as_str().into();
        let inner = Arc::new(Inner {
            askers: Mutex::default(),
            producer: producer::Producer::new(&settings),
            known: Mutex::default(),
            context: Context::new(tokens),
            settings,
            clock,
            metrics,
            tasks,
        });
        Self(inner, group)
    }

    /// The same for readers who go at their own pace.
    #[must_use]
    pub fn in_group(&self, group: &str) -> Self {
        Self(Arc::clone(&self.0), group.into())
    }

    /// Begins to connect, and waits for no broker.
    ///
    /// # Errors
    /// When the settings cannot be used, such as a certificate that cannot be read.
    pub fn connect(&self) -> Result<(), Error> {
        self.connected().map(drop)
    }

    fn connected(&self) -> Result<Client<BaseConsumer<Context>>, Error> {
        let mut askers = self.0.askers.lock();
        if let Some(asker) = askers.get(&self.1) {
            return Ok(asker.clone());
        }
        let config = client::consumer(&self.0.settings.connection, &self.1);
        let asker = Client::<BaseConsumer<Context>>::new(&config, &self.0.context)?;
        askers.insert(Arc::clone(&self.1), asker.clone());
        Ok(asker)
    }

    /// A partition of spans as Kafka's tools write it: `tempo-3`.
    #[must_use]
    pub fn label(&self, partition: u32) -> String {
        format!("{}-{partition}", self.0.settings.topic)
    }

    /// What Kafka calls it.
    fn name(&self, topic: Topic) -> String {
        match topic {
            Topic::SPANS => self.0.settings.topic.clone(),
            other => format!("{}-{}", self.0.settings.topic, other.0),
        }
    }
}
