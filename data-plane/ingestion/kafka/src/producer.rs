//! Writes records to Kafka. Each partition has one batch in flight, and the next batch has the records queued
//! meanwhile.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{DeliveryFuture, FutureProducer, FutureRecord, Producer as _};
use takt_journal::{AppendError, NewRecord, Topic};
use takt_kit::{QueueBudget, QueueReservation};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::client::{self, CallbackContext, Client, REQUEST_TIMEOUT, REQUESTS_PER_BROKER};
use crate::lost_writes::AcknowledgedRecord;
use crate::record::{self, EncodedRecord};
use crate::{Error, Kafka, Settings};

/// Minimum bytes that a queued write counts towards the buffer limit. This limits the number of queued writes.
const MIN_WRITE_BYTES: usize = 1 << 10;
/// Size at which a batch is complete.
const BATCH_BYTES: usize = 900_000;
/// An append above this size is encoded on a blocking thread, so that it does not delay other connections.
const LARGE_APPEND_BYTES: usize = 1 << 20;
/// The record size limit is divided by this number for spans that wait for sampling. That leaves room for the sampling
/// decision, which the sampler adds to each kept span before it writes the span to Kafka again.
const GROWTH: usize = 4;
/// Delay before requesting metadata again from a broker that does not know a new partition yet.
const METADATA_RETRY_DELAY: Duration = Duration::from_millis(50);

type ProducerClient = Client<FutureProducer<CallbackContext>>;

pub(crate) struct Producer {
    /// The producer client. It is created on the first write, so a process that only reads needs no write permission.
    sender: Mutex<Option<ProducerClient>>,
    buffer: QueueBudget,
    queues: Mutex<BTreeMap<(Topic, u32), mpsc::Sender<PendingProduce>>>,
    /// Permits for in-flight requests, by broker ID.
    brokers: Mutex<BTreeMap<i32, Arc<Semaphore>>>,
    /// The number of partitions that the producer client has seen in each topic's metadata. The lock is held during a
    /// metadata request, so that concurrent writers wait for that request instead of sending their own.
    known_partitions: tokio::sync::Mutex<BTreeMap<Topic, usize>>,
}

/// The records of one append for one partition, waiting to be written.
struct PendingProduce {
    records: Vec<EncodedRecord>,
    done: oneshot::Sender<Result<(), AppendError>>,
    _reservation: QueueReservation,
}

fn total_bytes(records: &[EncodedRecord]) -> usize {
    records.iter().map(|record| record.value.len()).sum()
}

impl Producer {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            sender: Mutex::default(),
            buffer: QueueBudget::new(settings.max_buffered_bytes),
            queues: Mutex::default(),
            brokers: Mutex::default(),
            known_partitions: tokio::sync::Mutex::default(),
        }
    }

    /// Discards the producer client if it has failed because Kafka lost records that the client had written. The next
    /// write creates a new client.
    ///
    /// # Errors
    /// Fails if the client has a fatal error of another kind. Nothing can be written after that.
    pub(crate) async fn replace_failed_client(&self) -> Result<(), Error> {
        let sender = self.sender.lock().clone();
        let Some((code, why)) = sender.and_then(|it| it.client().fatal_error()) else {
            return Ok(());
        };
        if !matches!(
            code,
            RDKafkaErrorCode::OutOfOrderSequenceNumber | RDKafkaErrorCode::UnknownProducerId
        ) {
            return Err(Error::Fatal(why));
        }
        tracing::warn!(
            why,
            "Kafka has lost records that this process wrote; reconnecting as a new producer"
        );
        self.discard_client().await;
        Ok(())
    }

    /// Makes the next write create a new client.
    pub(crate) async fn discard_client(&self) {
        self.known_partitions.lock().await.clear();
        // The writers of the old client end when their queues are closed and empty.
        let mut queues = self.queues.lock();
        queues.clear();
        *self.sender.lock() = None;
    }

    pub(crate) fn waiting_bytes(&self) -> usize {
        self.buffer.used()
    }
}

impl Kafka {
    /// Writes each record to the given partition, in order within each partition. `Ok` means that all in-sync replicas
    /// have all records.
    ///
    /// # Errors
    /// Fails if Kafka has not acknowledged all records. Some may still be written.
    pub async fn append(
        &self,
        topic: Topic,
        partition_records: Vec<(u32, NewRecord)>,
    ) -> Result<(), AppendError> {
        let settings = &self.0.settings;
        let (for_tempo, limit) = match topic {
            Topic::SPANS => (settings.tempo_records, settings.max_record_bytes),
            _ => (false, settings.max_record_bytes / GROWTH),
        };
        let length: usize = partition_records
            .iter()
            .map(|(_, record_to_write)| record_to_write.body.len())
            .sum();
        let encode = move || {
            let mut all = BTreeMap::<u32, Vec<EncodedRecord>>::new();
            for (partition, record_to_write) in &partition_records {
                let records = record::encode(record_to_write, for_tempo, limit)?;
                all.entry(*partition).or_default().extend(records);
            }
            Ok::<_, AppendError>(all)
        };
        let mut encoded = match length > LARGE_APPEND_BYTES {
            true => takt_kit::blocking(encode).await?,
            false => encode()?,
        };
        // Kafka may reject an oversized span for good. Write it first, so that the rejected request leaves no spans.
        let mut oversized = BTreeMap::<u32, Vec<EncodedRecord>>::new();
        for (partition, records) in &mut encoded {
            for record in records.extract_if(.., |it| it.has_oversized_span()) {
                oversized.entry(*partition).or_default().push(record);
            }
        }
        if !oversized.is_empty() {
            encoded.retain(|_, records| !records.is_empty());
            self.write_records(topic, oversized).await?;
        }
        self.write_records(topic, encoded).await
    }

    /// Queues the records of each partition, and waits until Kafka has acknowledged them.
    async fn write_records(
        &self,
        topic: Topic,
        encoded: BTreeMap<u32, Vec<EncodedRecord>>,
    ) -> Result<(), AppendError> {
        let (settings, producer) = (&self.0.settings, &self.0.producer);
        let mut reservations = Vec::with_capacity(encoded.len());
        for records in encoded.values() {
            let min_bytes = MIN_WRITE_BYTES.div_ceil(records.len().max(1));
            let size = |record: &EncodedRecord| record.value.len().max(min_bytes);
            let sizes = records.iter().map(|it| (&it.tenant, size(it)));
            let reservation = producer.buffer.reserve_part(sizes, encoded.len());
            reservations.push(reservation.or(Err(AppendError::Busy))?);
        }

        let mut answers = Vec::new();
        for ((partition, records), reservation) in encoded.into_iter().zip(reservations) {
            let (done, answer) = oneshot::channel();
            let waiting = PendingProduce {
                records,
                done,
                _reservation: reservation,
            };
            let queued = self.partition_queue(topic, partition)?.try_send(waiting);
            queued.or(Err(AppendError::Closed))?;
            answers.push(answer);
        }
        let answers = timeout(settings.write_timeout, join_all(answers)).await;
        let answers =
            answers.map_err(|_| AppendError::Failed("Kafka is not responding".to_owned()))?;
        let mut answers = answers.into_iter();
        answers.try_for_each(|answer| answer.unwrap_or(Err(AppendError::Closed)))
    }

    fn partition_queue(
        &self,
        topic: Topic,
        partition: u32,
    ) -> Result<mpsc::Sender<PendingProduce>, AppendError> {
        let producer = &self.0.producer;
        let mut queues = producer.queues.lock();
        if let Some(queue) = queues.get(&(topic, partition)) {
            return Ok(queue.clone());
        }
        let mut sender = producer.sender.lock();
        let sender = match &mut *sender {
            Some(sender) => sender,
            none => {
                let made = Client::new(&client::producer_config(&self.0.settings), &self.0.context);
                none.insert(made.map_err(|error| AppendError::Failed(error.to_string()))?)
            }
        };
        // The buffer is full before this queue is.
        let capacity = 2 * self.0.settings.max_buffered_bytes / MIN_WRITE_BYTES;
        let (queue, waiting) = mpsc::channel(capacity);
        let (kafka, sender) = (self.clone(), sender.clone());
        let writing = async move {
            kafka
                .run_partition_writer(&sender, (topic, partition), waiting)
                .await
        };
        self.0.tasks.spawn_until_stopped("kafka_producer", writing);
        queues.insert((topic, partition), queue.clone());
        Ok(queue)
    }

    /// Refreshes the client's metadata until the client knows `partition`, which may have just been created.
    ///
    /// Without this, the client would reject records for a new partition for several seconds. Meanwhile, each retry of
    /// a request would write duplicates to the other partitions. Returns early if a metadata request fails, because
    /// writing the first record will then report the error.
    async fn wait_for_partition(&self, sender: &ProducerClient, (topic, partition): (Topic, u32)) {
        let mut heard_of = self.0.producer.known_partitions.lock().await;
        let count = heard_of.entry(topic).or_default();
        while *count <= partition as usize {
            let (sender, name) = (sender.clone(), self.topic_name(topic));
            let asked = takt_kit::blocking(move || {
                let metadata = sender.client().fetch_metadata(Some(&name), REQUEST_TIMEOUT);
                let topic = metadata.as_ref().ok()?.topics().first()?;
                topic.error().is_none().then(|| topic.partitions().len())
            });
            match asked.await {
                Some(now) if now <= partition as usize => sleep(METADATA_RETRY_DELAY).await,
                Some(now) => *count = now,
                None => return,
            }
        }
    }

    async fn run_partition_writer(
        &self,
        sender: &ProducerClient,
        (topic, partition): (Topic, u32),
        mut queue: mpsc::Receiver<PendingProduce>,
    ) {
        let name = self.topic_name(topic);
        let _too_late = timeout(
            REQUEST_TIMEOUT,
            self.wait_for_partition(sender, (topic, partition)),
        )
        .await;
        while let Some(first) = queue.recv().await {
            let places = || Arc::new(Semaphore::new(REQUESTS_PER_BROKER));
            let leader = self.partition_leader_id(topic, partition);
            let broker = Arc::clone(
                self.0
                    .producer
                    .brokers
                    .lock()
                    .entry(leader)
                    .or_insert_with(places),
            );
            let _place = broker.acquire().await;
            let (mut length, mut batch) = (total_bytes(&first.records), vec![first]);
            while length < BATCH_BYTES
                && let Ok(next) = queue.try_recv()
            {
                length += total_bytes(&next.records);
                batch.push(next);
            }
            // Skip writes whose caller has stopped waiting. The client will send those spans again.
            batch.retain(|waiting| !waiting.done.is_closed());
            let send = |record: &EncodedRecord| {
                let record = FutureRecord::to(&name)
                    .partition(partition.cast_signed())
                    .key(record.tenant.as_str())
                    .payload(&record.value)
                    .timestamp(record.timestamp)
                    .headers(record.headers());
                sender.send_result(record).map_err(|(error, _)| error)
            };
            let sent = batch.iter().map(|it| it.records.iter().map(send).collect());
            let sent: Vec<Vec<_>> = sent.collect();
            let mut has_offsets = true;
            for (waiting, sent) in batch.into_iter().zip(sent) {
                let mut answer = Ok(());
                for (record, sent) in waiting.records.iter().zip(sent) {
                    let at = (topic, partition);
                    let delivered = self.await_delivery(at, record, sent, &mut has_offsets);
                    answer = answer.and(delivered.await);
                }
                let _nobody_waits = waiting.done.send(answer);
            }
        }
    }

    async fn await_delivery(
        &self,
        partition: (Topic, u32),
        record: &EncodedRecord,
        sent: Result<DeliveryFuture, KafkaError>,
        has_offsets: &mut bool,
    ) -> Result<(), AppendError> {
        let (metrics, bytes) = (&self.0.metrics, record.value.len());
        let delivered = async {
            let report = sent?.await.or(Err(KafkaError::Canceled))?;
            report.map_err(|(error, _)| error)
        };
        let error = match delivered.await {
            Ok(delivery) => {
                metrics.written_records.inc();
                metrics.written_bytes.inc_by(bytes as u64);
                // The acknowledgement of a repeated request can lack the offset. librdkafka then numbers the records
                // of the batch from -1.
                *has_offsets &= delivery.offset >= 0;
                if *has_offsets {
                    let offset = delivery.offset.cast_unsigned();
                    let reported = delivery.timestamp.to_millis().unwrap_or(record.timestamp);
                    self.0.acknowledgements.lock().add(AcknowledgedRecord {
                        partition,
                        offset,
                        timestamps: [record.timestamp, reported],
                    });
                }
                return Ok(());
            }
            Err(error) => error,
        };
        metrics.failures.inc();
        if error.rdkafka_error_code() == Some(RDKafkaErrorCode::MessageSizeTooLarge) {
            if record.has_oversized_span() {
                return Err(AppendError::ExceedsTopicLimit { bytes });
            }
            // A smaller record is not the client's fault, so it stays a retryable error.
            tracing::error!(
                bytes,
                "Kafka rejected a record as too large; raise the topic's `max.message.bytes`, or lower `ingest.kafka.producer_max_record_size_bytes` to match it"
            );
        }
        Err(AppendError::Failed(format!("Kafka: {error}")))
    }
}
