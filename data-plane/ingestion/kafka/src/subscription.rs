//! Reads a topic that other systems write to, as a member of a consumer group. This topic is not a journal: its spans
//! still have to be ingested.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use rdkafka::Message as _;
use rdkafka::consumer::{CommitMode, Consumer as _, StreamConsumer};
use rdkafka::error::KafkaResult;
use rdkafka::{Offset, TopicPartitionList};
use takt_kit::rate::Throttle;
use tokio::time::{sleep, timeout};

use crate::client::{self, CallbackContext, REQUEST_TIMEOUT, run_on_own_thread};
use crate::partition::Consumer;
use crate::{Connection, Error, TokenRefresher};

/// A batch is complete at this many messages, or at `BATCH_BYTES`.
const BATCH_MESSAGES: usize = 1000;
const BATCH_BYTES: usize = 4 << 20;
const RETRY: Duration = Duration::from_secs(1);
const WARN_EVERY: Duration = Duration::from_secs(60);

/// A consumer of one topic, with at-least-once delivery.
#[derive(derive_more::Debug)]
#[debug("Subscription({topic})")]
pub struct Subscription {
    consumer: Consumer,
    connection: Connection,
    /// The version of the certificates with which `consumer` was created.
    tls_version: u64,
    group: String,
    context: CallbackContext,
    topic: String,
    /// The offset of the last message returned from each partition.
    delivered: BTreeMap<i32, i64>,
    warnings: Throttle,
    from_first: bool,
    is_subscribed: bool,
}

impl Subscription {
    /// Creates a consumer without waiting for a broker. If `group` has no committed offsets, it starts at the first
    /// message if `from_first` is set, and otherwise at the end of the topic.
    ///
    /// # Errors
    /// Fails if the settings are unusable, for example if a certificate cannot be read.
    pub fn new(
        connection: &Connection,
        tokens: TokenRefresher,
        topic: &str,
        group: &str,
        from_first: bool,
    ) -> Result<Self, Error> {
        let (tls_version, context) = (connection.tls_version(), CallbackContext::new(tokens));
        Ok(Self {
            consumer: new_consumer(connection, group, &context)?,
            connection: connection.clone(),
            tls_version,
            group: group.to_owned(),
            context,
            topic: topic.to_owned(),
            delivered: BTreeMap::new(),
            warnings: Throttle::once_per(WARN_EVERY),
            from_first,
            is_subscribed: false,
        })
    }

    /// Waits briefly for a batch of messages, and returns their values. The batch can be empty.
    pub async fn next_batch(&mut self) -> Vec<Bytes> {
        if let Err(error) = self.ensure_subscribed().await {
            self.warn_read_failure(&error);
            sleep(RETRY).await;
            return Vec::new();
        }
        let (mut batch, mut bytes, consumer) = (Vec::new(), 0, self.consumer.clone());
        while batch.len() < BATCH_MESSAGES && bytes < BATCH_BYTES {
            let fetched = match batch.is_empty() {
                true => timeout(RETRY, consumer.recv()).await.ok(),
                false => consumer.recv().now_or_never(),
            };
            match fetched {
                None => break,
                Some(Err(error)) => {
                    self.warn_read_failure(&error);
                    break;
                }
                Some(Ok(message)) => {
                    self.delivered.insert(message.partition(), message.offset());
                    bytes += message.payload_len();
                    batch.push(Bytes::copy_from_slice(
                        message.payload().unwrap_or_default(),
                    ));
                }
            }
        }
        batch
    }

    /// Subscribes to the topic. First replaces the consumer if the certificates have changed.
    async fn ensure_subscribed(&mut self) -> Result<(), Error> {
        let tls_version = self.connection.tls_version();
        if tls_version != self.tls_version {
            commit_processed(self.consumer.clone()).await;
            self.consumer = new_consumer(&self.connection, &self.group, &self.context)?;
            // Messages that arrived after the first subscription must not be skipped.
            self.from_first |= self.is_subscribed;
            (self.tls_version, self.is_subscribed) = (tls_version, false);
        }
        if self.is_subscribed {
            return Ok(());
        }
        if !self.from_first {
            let (consumer, topic) = (self.consumer.clone(), self.topic.clone());
            run_on_own_thread(move || commit_initial_offsets(&consumer, &topic)).await?;
        }
        self.consumer.subscribe(&[&self.topic])?;
        self.is_subscribed = true;
        Ok(())
    }

    /// Marks all messages returned so far as processed, so that their offsets are committed.
    pub fn mark_processed(&mut self) {
        for (partition, offset) in std::mem::take(&mut self.delivered) {
            if let Err(error) = self.consumer.store_offset(&self.topic, partition, offset) {
                tracing::debug!(%error, partition, "cannot store the offset of a reassigned Kafka partition; its new consumer reads these messages again");
            }
        }
    }

    /// Tries to commit the offsets of the processed messages, with a short timeout.
    pub async fn close(self) {
        commit_processed(self.consumer).await;
    }

    fn warn_read_failure(&self, error: &dyn fmt::Display) {
        if self.warnings.allow() {
            let (topic, last) = (&self.topic, self.context.last_error());
            tracing::warn!(topic, %error, last, "cannot read a Kafka topic; retrying");
        }
    }
}

fn new_consumer(
    connection: &Connection,
    group: &str,
    context: &CallbackContext,
) -> KafkaResult<Consumer> {
    let mut config = client::consumer_config(connection, group);
    config
        .set("enable.auto.commit", "true")
        .set("auto.commit.interval.ms", "1000")
        .set("session.timeout.ms", "10000")
        .set("auto.offset.reset", "earliest");
    Consumer::new(&config, context)
}

async fn commit_processed(consumer: Consumer) {
    let commit = move || consumer.commit_consumer_state(CommitMode::Sync);
    let _or_read_again = run_on_own_thread(commit).await;
}

/// Commits the end offsets of `topic` if the consumer group has never committed an offset for that topic. Without this
/// commit, a restarted consumer would begin at the topic's latest end, and skip messages that it has not ingested.
fn commit_initial_offsets(
    consumer: &StreamConsumer<CallbackContext>,
    topic: &str,
) -> KafkaResult<()> {
    let (metadata, mut all) = (
        consumer.fetch_metadata(Some(topic), REQUEST_TIMEOUT)?,
        TopicPartitionList::new(),
    );
    for partition in metadata.topics().iter().flat_map(|it| it.partitions()) {
        all.add_partition_offset(topic, partition.id(), Offset::End)?;
    }
    // The topic does not exist yet, so all of its messages will be new.
    if all.count() == 0 {
        return Ok(());
    }
    let committed = crate::topics::offsets_by_partition(
        &consumer.committed_offsets(all.clone(), REQUEST_TIMEOUT)?,
    )?;
    if committed.iter().any(Option::is_some) {
        return Ok(());
    }
    consumer.commit(
        &consumer.offsets_for_times(all, REQUEST_TIMEOUT)?,
        CommitMode::Sync,
    )
}
