//! Implements the journal's `Log` trait for one Kafka partition.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt as _;
use parking_lot::Mutex;
use rdkafka::consumer::{Consumer as _, StreamConsumer};
use rdkafka::error::{KafkaResult, RDKafkaErrorCode};
use rdkafka::message::BorrowedMessage;
use rdkafka::{Message as _, Offset as Position};
use takt_journal::{
    AppendError, Checkpoint, Log, LogBatch, LogId, Offset, OpenedLog, ReadError, RecordFingerprint,
    Topic,
};
use takt_kit::Tasks;
use takt_model::UnixNano;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::client::{self, CallbackContext, Client, REQUEST_TIMEOUT};
use crate::generations::{OffsetGenerations, kafka_offset, log_offset_relative_to};
use crate::history::ReadHistory;
use crate::resume::{ResumePoint, VERIFY_TIMEOUT};
use crate::{Error, Kafka, record, topics};

/// How often the end offset is requested from the broker, unless a query needs it sooner.
pub(crate) const POLL_END_EVERY: Duration = Duration::from_millis(250);
/// How long a read waits for its first record.
const FETCH_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum number of cached consumers for a partition. Each consumer serves one read position, and a sampler reads the
/// partition at up to three positions.
const CURSORS: usize = 3;
/// A reader does not rewind over a record whose timestamp is this much later than the requested time.
const MAX_REWIND_SKEW: Duration = Duration::from_secs(120);

/// Fetch errors that suggest that the partition was recreated or truncated.
const RESET_ERRORS: [RDKafkaErrorCode; 6] = [
    RDKafkaErrorCode::AutoOffsetReset,
    RDKafkaErrorCode::LogTruncation,
    RDKafkaErrorCode::UnknownPartition,
    RDKafkaErrorCode::UnknownTopic,
    RDKafkaErrorCode::UnknownTopicId,
    RDKafkaErrorCode::UnknownTopicOrPartition,
];

#[derive(derive_more::Debug)]
#[debug("KafkaLog({}, {number})", topic.0)]
struct KafkaLog {
    kafka: Kafka,
    topic: Topic,
    number: u32,
    id: LogId,
    checkpoints: Option<Arc<dyn Log>>,
    generations: OffsetGenerations,
    end: watch::Sender<Offset>,
    /// When the last successful request for the end offset was sent.
    end_requested_at: watch::Sender<Instant>,
    /// Signals that a caller is waiting for a fresh end offset.
    end_needed: Notify,
    /// The cached consumers, with the most recently used one last.
    cursors: Mutex<Vec<PositionedConsumer>>,
    /// The offset after the furthest record read, and the time up to which all records have been read.
    read: Mutex<(Offset, UnixNano)>,
    /// The offset and timestamp of the furthest record read.
    furthest: Mutex<Option<RecordFingerprint>>,
    history: Mutex<ReadHistory>,
    /// The history as it is in the checkpoints.
    saved_history: Mutex<ReadHistory>,
    continuity: Mutex<ResetCheckState>,
    tasks: Tasks,
}

/// Tracks whether the partition could have been reset (recreated or truncated) without the reader noticing.
struct ResetCheckState {
    /// When the broker last reported an end offset that was consistent with the records read so far.
    confirmed: Instant,
    /// When a possible reset was last noticed. `None` if the partition has been verified since.
    suspected: Option<Instant>,
}

pub(crate) type Consumer = Client<StreamConsumer<CallbackContext>>;

pub(crate) fn message_fingerprint(message: &BorrowedMessage<'_>) -> RecordFingerprint {
    RecordFingerprint {
        offset: message.offset().cast_unsigned(),
        timestamp: message.timestamp().to_millis().unwrap_or_default(),
    }
}

/// A consumer and its read position. It prefetches the records after that position.
struct PositionedConsumer {
    consumer: Consumer,
    next: Offset,
    tls_version: u64,
}

/// Opens a partition as a log, and starts a task in `tasks` that polls its end offset.
pub(crate) fn open(resume: ResumePoint, tasks: &Tasks) -> OpenedLog {
    let (seen, generations) = (
        resume.last_fingerprint(),
        OffsetGenerations::from_checkpoints(&resume.checkpoints),
    );
    let ResumePoint {
        kafka,
        at,
        checkpoints,
        ..
    } = resume;
    let appender = kafka.appender(at, None);
    let history = ReadHistory::from_checkpoints(&checkpoints);
    let partition = Arc::new(KafkaLog {
        topic: at.0,
        number: at.1,
        id: resume.id,
        checkpoints: resume.checkpoint_log,
        end: watch::Sender::new(generations.to_log_offset(resume.end)),
        generations,
        end_requested_at: watch::Sender::new(resume.end_requested_at),
        end_needed: Notify::new(),
        cursors: Mutex::default(),
        read: Mutex::new((checkpoints.low_watermark(), kafka.0.clock.now())),
        furthest: Mutex::new(seen),
        saved_history: Mutex::new(history.clone()),
        history: Mutex::new(history),
        continuity: Mutex::new(ResetCheckState {
            confirmed: resume.end_requested_at,
            suspected: None,
        }),
        tasks: tasks.clone(),
        kafka,
    });
    tasks.spawn("kafka_partition", Arc::clone(&partition).poll_end_offset());
    OpenedLog {
        log: partition,
        appender,
        checkpoints,
    }
}

pub(crate) fn report_expired_records(partition: u32, records: u64) {
    tracing::error!(
        partition,
        records,
        "Kafka deleted records before they were read; set the topic's retention longer than the longest expected outage"
    );
}

impl Kafka {
    pub(crate) fn new_consumer(
        &self,
        (topic, number): (Topic, u32),
        from: Offset,
    ) -> KafkaResult<Consumer> {
        let consumer = Consumer::new(
            &client::consumer_config(&self.0.settings.connection, &self.1),
            &self.0.context,
        )?;
        let from = Position::Offset(from.0.cast_signed());
        consumer.assign(&self.partition_list(topic, &[number], from)?)?;
        Ok(consumer)
    }
}

impl KafkaLog {
    /// Polls the partition's end offset until the log's tasks stop. One request serves all waiting callers. Fails if
    /// the partition was recreated or truncated.
    async fn poll_end_offset(self: Arc<Self>) -> Result<(), Error> {
        let follow = async {
            loop {
                let _due = timeout(POLL_END_EVERY, self.end_needed.notified()).await;
                match self.refresh_end_offset().await {
                    Ok(()) => {}
                    // The lane that reopens the partition determines which records remain.
                    Err(failed @ (Error::RecordsReplaced | Error::Truncated)) => {
                        return Err(failed);
                    }
                    Err(error) => {
                        tracing::debug!(%error, partition = self.number, "cannot get the end offset of the Kafka partition");
                        self.mark_possible_partition_reset();
                        sleep(POLL_END_EVERY).await;
                    }
                }
            }
        };
        tokio::select! {
            () = self.tasks.stopped() => Ok(()),
            failed = follow => failed,
        }
    }

    async fn refresh_end_offset(&self) -> Result<(), Error> {
        let at = (self.topic, self.number);
        let (asked, known) = (Instant::now(), kafka_offset(*self.end.borrow()));
        let mut end = self.kafka.fetch_offset(at, Position::End).await?;
        if end < known || !self.is_reset_ruled_out() {
            let (doubted, seen) = (self.mark_possible_partition_reset(), *self.furthest.lock());
            end = self.kafka.wait_for_end_offset(at, known).await?;
            if let Some(seen) = seen {
                self.kafka.verify_record_fingerprint(at, seen).await?;
            }
            self.continuity
                .lock()
                .suspected
                .take_if(|at| *at == doubted);
        }
        self.continuity.lock().confirmed = Instant::now();
        let end = self.generations.to_log_offset(end);
        self.advance_end(end);
        self.end_requested_at.send_replace(asked);
        let mut read = self.read.lock();
        if read.0 >= end {
            read.1 = self.kafka.0.clock.now();
        }
        Ok(())
    }

    /// Records that the partition may have been recreated or truncated, and returns the current time. Reading pauses
    /// until Kafka has confirmed that it still has the last record that was read.
    fn mark_possible_partition_reset(&self) -> Instant {
        *self.continuity.lock().suspected.insert(Instant::now())
    }

    /// Returns whether a recent check has shown that the partition was not recreated or truncated, and no error has
    /// raised doubts since.
    fn is_reset_ruled_out(&self) -> bool {
        let continuity = self.continuity.lock();
        continuity.suspected.is_none() && continuity.confirmed.elapsed() < REQUEST_TIMEOUT
    }

    async fn wait_for_reset_check(&self, within: Duration) -> bool {
        self.is_reset_ruled_out() || timeout(within, self.end_offset()).await.is_ok()
    }

    fn advance_end(&self, end: Offset) {
        self.end
            .send_if_modified(|known| std::mem::replace(known, end.max(*known)) < end);
    }

    fn take_or_create_consumer(&self, next: Offset) -> KafkaResult<PositionedConsumer> {
        let tls_version = self.kafka.0.settings.connection.tls_version();
        let mut cursors = self.cursors.lock();
        cursors.retain(|cursor| cursor.tls_version == tls_version);
        if let Some(at) = cursors.iter().position(|cursor| cursor.next == next) {
            return Ok(cursors.remove(at));
        }
        if cursors.len() >= CURSORS {
            cursors.remove(0);
        }
        let at = (self.topic, self.number);
        let consumer = self.kafka.new_consumer(at, kafka_offset(next))?;
        Ok(PositionedConsumer {
            consumer,
            next,
            tls_version,
        })
    }

    /// Fetches records. Returns them only if the partition has not been recreated or truncated since the previous read.
    async fn read_unless_partition_reset(
        &self,
        from: Offset,
        max_bytes: usize,
    ) -> Result<LogBatch, Error> {
        let next = self.generations.skip_lost_offsets(from, Offset(0));
        if next > from || !self.wait_for_reset_check(FETCH_TIMEOUT).await {
            let records = Vec::new();
            return Ok(LogBatch { records, next });
        }
        let (batch, fingerprints) = self.fetch(from, max_bytes).await?;
        if !self.wait_for_reset_check(VERIFY_TIMEOUT).await {
            return Err(Error::Timeout);
        }
        // Save the first record's fingerprint at once. Without one, the next owner could not detect a reset.
        if self.remember_records(&fingerprints) && self.checkpoints.is_some() {
            self.write_checkpoints(Vec::new()).await?;
        }
        Ok(batch)
    }

    /// Remembers those of `records` that are beyond the furthest record read so far. Returns true if they are the first
    /// records to be remembered.
    fn remember_records(&self, records: &[RecordFingerprint]) -> bool {
        let (mut furthest, mut history) = (self.furthest.lock(), self.history.lock());
        let is_first = furthest.is_none() && !records.is_empty();
        for record in records {
            if furthest.is_none_or(|it| it.offset < record.offset) {
                history.add(furthest.replace(*record), *record);
            }
        }
        is_first
    }

    /// Reads up to about `max_bytes` of records from `from` on, waiting at most `FETCH_TIMEOUT` for the first one. Also
    /// returns the offset and timestamp of each record.
    async fn fetch(
        &self,
        from: Offset,
        max_bytes: usize,
    ) -> Result<(LogBatch, Vec<RecordFingerprint>), Error> {
        let mut cursor = self.take_or_create_consumer(from)?;
        let (consumer, next) = (&cursor.consumer, cursor.next);
        let records = Vec::new();
        let (mut batch, mut bytes, mut fingerprints) = (LogBatch { records, next }, 0, Vec::new());
        let limit = self
            .generations
            .generation_end(from)
            .unwrap_or(Offset(u64::MAX));
        let mut is_out_of_range = false;
        // Adds a message to the batch, and returns whether the batch has room for more.
        let mut take = |fetched: KafkaResult<BorrowedMessage<'_>>| {
            match fetched {
                Ok(message) => {
                    let found = message_fingerprint(&message);
                    let Offset(offset) = log_offset_relative_to(from, Offset(found.offset));
                    if offset < limit.0 {
                        fingerprints.push(RecordFingerprint { offset, ..found });
                        bytes += self.decode_into_batch(&message, Offset(offset), &mut batch);
                    }
                    batch.next = limit.min(Offset(offset + 1));
                }
                Err(error) => {
                    tracing::debug!(%error, partition = self.number, "fetch from the Kafka partition failed; retrying");
                    let code = error.rdkafka_error_code();
                    is_out_of_range |= code == Some(RDKafkaErrorCode::AutoOffsetReset);
                    if code.is_some_and(|code| RESET_ERRORS.contains(&code)) {
                        self.mark_possible_partition_reset();
                    }
                }
            }
            bytes < max_bytes.max(1) && batch.next < limit
        };
        if timeout(FETCH_TIMEOUT, consumer.recv())
            .await
            .is_ok_and(&mut take)
        {
            while consumer.recv().now_or_never().is_some_and(&mut take) {}
        }
        if is_out_of_range {
            batch.next = self.skip_expired_records(batch.next).await?;
            return Ok((batch, fingerprints));
        }
        // Skip the transaction markers of other producers, which have an offset but are not records.
        if batch.next == from
            && let [Some(stands)] = topics::offsets_by_partition(&consumer.position()?)?[..]
        {
            batch.next = from.max(log_offset_relative_to(from, stands).min(limit));
        }
        cursor.next = batch.next;
        if cursor.next < limit {
            self.cursors.lock().push(cursor);
        }
        Ok((batch, fingerprints))
    }

    /// Returns the offset at which to continue if Kafka's retention has deleted the record at `from`. If this process
    /// owns the partition, stops the log's tasks and returns `from` instead, so that reopening reports the loss.
    async fn skip_expired_records(&self, from: Offset) -> Result<Offset, Error> {
        let at = (self.topic, self.number);
        let first = self.kafka.fetch_offset(at, Position::Beginning).await?;
        let records = first.0.saturating_sub(kafka_offset(from).0);
        if records == 0 {
            return Ok(from);
        }
        // The owner must report the loss before it skips anything, which it does when it reopens the partition.
        if self.checkpoints.is_some() {
            self.tasks.stop();
            return Ok(from);
        }
        self.kafka.0.metrics.expired.inc_by(records);
        report_expired_records(self.number, records);
        Ok(self.generations.skip_lost_offsets(from, first))
    }

    /// Decodes a message into `batch`, or skips it if it is unreadable. Returns the bytes that it counts towards the
    /// read limit.
    fn decode_into_batch(
        &self,
        message: &BorrowedMessage<'_>,
        offset: Offset,
        batch: &mut LogBatch,
    ) -> usize {
        let (metrics, length) = (&self.kafka.0.metrics, message.payload_len());
        metrics.read_bytes.inc_by(length as u64);
        match record::decode(message) {
            Ok(mut record) => {
                record.offset = offset;
                // The producer sets the timestamp. Cap it, because a record from the future would never become due.
                record.received = record.received.min(self.kafka.0.clock.now());
                batch.records.push(record);
                batch.records.last().map_or(0, takt_journal::Record::size)
            }
            // A reader that rewinds has counted this record before.
            Err(_) if offset < self.read.lock().0 => length,
            Err(why) => {
                if metrics.unreadable.inc().wrapping_add(1).is_power_of_two() {
                    tracing::error!(
                        partition = self.number,
                        offset = message.offset(),
                        why,
                        "skipping an unreadable Kafka record; `takt_kafka_unreadable_records_total` counts every skipped record"
                    );
                }
                length
            }
        }
    }

    /// Returns Kafka's offset of the first record that was written at `since` or later. Returns `None` if a record before
    /// `from` is dated much later. A writer's clock is then wrong, and the first record could be days old.
    async fn find_rewind_offset(
        &self,
        from: Offset,
        since: UnixNano,
    ) -> Result<Option<Offset>, Error> {
        let at = (self.topic, self.number);
        let millis = topics::to_kafka_timestamp(since);
        let first = self.kafka.offset_at_time(at, millis).await?;
        let millis = topics::to_kafka_timestamp(since.plus(MAX_REWIND_SKEW));
        let much_later = self.kafka.offset_at_time(at, millis).await?;
        Ok((much_later >= kafka_offset(from)).then_some(first))
    }

    fn checkpoint_log(&self) -> Result<&Arc<dyn Log>, AppendError> {
        self.checkpoints.as_ref().ok_or(AppendError::Fenced)
    }
}

#[async_trait]
impl Log for KafkaLog {
    fn id(&self) -> LogId {
        self.id
    }

    fn may_have_stale_owner(&self) -> bool {
        true
    }

    fn watch_end(&self) -> watch::Receiver<Offset> {
        self.end.subscribe()
    }

    async fn end_offset(&self) -> Offset {
        let (came, mut asked) = (Instant::now(), self.end_requested_at.subscribe());
        self.end_needed.notify_one();
        let _never_closed = asked.wait_for(|asked| *asked >= came).await.is_ok();
        *self.end.borrow()
    }

    fn lag(&self) -> Duration {
        let (next, until) = *self.read.lock();
        let is_unknown = self.end_requested_at.borrow().elapsed() > 4 * POLL_END_EVERY;
        match is_unknown || next < *self.end.borrow() {
            true => self.kafka.0.clock.now().since(until),
            false => Duration::ZERO,
        }
    }

    async fn read(&self, from: Offset, max_bytes: usize) -> Result<LogBatch, ReadError> {
        if self.tasks.is_stopped() {
            return Err(ReadError::Closed);
        }
        let batch = match self.read_unless_partition_reset(from, max_bytes).await {
            Ok(batch) => batch,
            Err(error) => {
                tracing::debug!(%error, partition = self.number, "cannot read the Kafka partition; retrying");
                sleep(FETCH_TIMEOUT).await;
                let (records, next) = (Vec::new(), from);
                LogBatch { records, next }
            }
        };
        self.advance_end(batch.next);
        let mut read = self.read.lock();
        if batch.next > read.0 {
            *read = (
                batch.next,
                batch.records.last().map_or(read.1, |it| it.received),
            );
        }
        Ok(batch)
    }

    async fn rewind(&self, from: Offset, since: UnixNano) -> Offset {
        match self.find_rewind_offset(from, since).await {
            Ok(Some(first)) if first < kafka_offset(from) => {
                // The cached consumer has passed `from`, and would keep its prefetched records for nothing.
                self.cursors.lock().clear();
                log_offset_relative_to(from, first)
            }
            Ok(_) => from,
            Err(error) => {
                tracing::warn!(%error, partition = self.number, "cannot look up the earlier records of the Kafka partition; for a few minutes, this process may bill a retry again");
                from
            }
        }
    }

    async fn write_checkpoints(&self, mut notes: Vec<Checkpoint>) -> Result<(), AppendError> {
        notes.extend(self.furthest.lock().map(Checkpoint::Seen));
        let history = self.history.lock().clone();
        notes.extend(history.checkpoints_since(&self.saved_history.lock()));
        self.checkpoint_log()?.write_checkpoints(notes).await?;
        *self.saved_history.lock() = history;
        Ok(())
    }

    async fn truncate(&self, before: Offset) -> Result<(), AppendError> {
        self.write_checkpoints(vec![Checkpoint::Mark(before)])
            .await?;
        self.checkpoint_log()?.truncate(before).await?;
        // Do not commit, because the offset could refer to records that the partition no longer has.
        if !self.wait_for_reset_check(FETCH_TIMEOUT).await {
            return Ok(());
        }
        let next = kafka_offset(self.generations.skip_lost_offsets(before, Offset(0)));
        let committed = self
            .kafka
            .commit_offset(self.topic, self.number, next)
            .await;
        committed.map_err(|error| AppendError::Failed(error.to_string()))
    }

    /// Returns the offset after the last record. Takt need not prepare the partition for truncation, because Kafka
    /// deletes records by its own retention rules.
    async fn roll(&self) -> Result<Offset, AppendError> {
        let end = timeout(self.kafka.0.settings.write_timeout, self.end_offset()).await;
        let end = end.map_err(|_| AppendError::Failed(Error::Timeout.to_string()))?;
        Ok(self.generations.offset_after_last_record(end))
    }

    async fn close(&self) {}
}
