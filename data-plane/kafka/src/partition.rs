//! One partition as a log.

use std::fmt;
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
    AppendError, Batch, Cuts, Log, LogId, Note, Offset, ReadError, Seen, Taken, Topic,
};
use takt_kit::Tasks;
use takt_model::UnixNano;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::client::{self, Client, Context};
use crate::{Error, Kafka, record, topics};

/// How often the broker is asked where a partition ends while no question makes it.
const ASK_EVERY: Duration = Duration::from_millis(250);
/// A read waits so long for its first record.
const FETCH_WITHIN: Duration = Duration::from_millis(500);
/// A broker that has not noticed yet that another leads says for a while that a partition ends earlier than it does.
const SHRUNK_AFTER: Duration = Duration::from_secs(20);
const VERIFIED_WITHIN: Duration = Duration::from_secs(5);
/// A sampler reads each record twice, and some a third time.
const CURSORS: usize = 3;

/// What is known of a partition from its notes.
#[derive(Debug)]
pub enum Opened {
    /// This process has them.
    Own(Taken),
    /// Another writes them.
    Followed(LogId, Cuts),
}

struct Partition {
    kafka: Kafka,
    topic: Topic,
    number: u32,
    id: LogId,
    notes: Option<Arc<dyn Log>>,
    end: watch::Sender<Offset>,
    /// When the broker was asked that has last said where it ends.
    asked: watch::Sender<Instant>,
    /// A question waits for that.
    wanted: Notify,
    /// The one that was used last comes last.
    cursors: Mutex<Vec<Cursor>>,
    /// One past the furthest record that was read, and until when all that came is.
    read: Mutex<(Offset, UnixNano)>,
    /// That record.
    seen: Mutex<Option<Seen>>,
    tasks: Tasks,
}

impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Partition({}, {})", self.topic.0, self.number)
    }
}

type Consumer = Client<StreamConsumer<Context>>;

fn seen_of(message: &BorrowedMessage<'_>) -> Seen {
    Seen {
        offset: message.offset().cast_unsigned(),
        timestamp: message.timestamp().to_millis().unwrap_or_default(),
    }
}

/// A consumer, which fetches ahead of where it stands.
struct Cursor {
    consumer: Consumer,
    next: Offset,
}

impl Kafka {
    /// A partition from where its notes say; without any, from where the consumer group has come to. It is followed by `tasks`, which fail if it
    /// loses records.
    ///
    /// # Errors
    /// When Kafka or the bucket cannot be asked.
    pub async fn open(
        &self,
        (topic, number): (Topic, u32),
        opened: Opened,
        tasks: &Tasks,
    ) -> Result<Taken, Error> {
        if number >= self.partitions(topic) {
            return Err(Error::Absent(self.name(topic)));
        }
        let (id, notes, mut cuts) = match opened {
            Opened::Own(Taken { log, cuts, .. }) => (log.id(), Some(log), cuts),
            Opened::Followed(id, cuts) => (id, None, cuts),
        };
        let asked = Instant::now();
        let mut new = Vec::new();
        match self.verify((topic, number), cuts.seen()).await {
            Err(replaced @ Error::Replaced) if notes.is_some() => {
                tracing::error!(partition = number, %replaced, "reading the Kafka partition again from the beginning");
                self.commit(topic, number, Offset(0)).await?;
                cuts = Cuts::default();
                new.push(Note::All(Cuts::default()));
            }
            verified => verified?,
        }
        let end = self.offset((topic, number), Position::End).await?;
        let first = self.offset((topic, number), Position::Beginning).await?;
        let mut from = cuts.mark();
        if cuts.end().0 == 0 && end.0 > 0 {
            let committed = self.committed(topic, &[number]).await?[0];
            from = Some(committed).filter(|it| *it <= end).unwrap_or_default();
        }
        if (from.0 > 0 || cuts.seen().is_some()) && notes.is_some() {
            self.expired(number, from, first);
        }
        if from.max(first) > cuts.mark() {
            new.push(Note::Mark(from.max(first)));
        }
        new.iter().for_each(|note| cuts.apply(note));
        if let Some(notes) = notes.as_ref().filter(|_| !new.is_empty()) {
            notes.note(new).await?;
        }
        let partition = Arc::new(Partition {
            kafka: self.clone(),
            topic,
            number,
            id,
            notes,
            end: watch::Sender::new(end),
            asked: watch::Sender::new(asked),
            wanted: Notify::new(),
            cursors: Mutex::default(),
            read: Mutex::new((cuts.mark(), self.0.clock.now())),
            seen: Mutex::new(cuts.seen()),
            tasks: tasks.clone(),
        });
        tasks.spawn("kafka_partition", Arc::clone(&partition).follow());
        Ok(Taken {
            log: partition,
            intake: self.intake((topic, number), None),
            cuts,
        })
    }

    async fn offset(
        &self,
        (topic, number): (Topic, u32),
        which: Position,
    ) -> Result<Offset, Error> {
        Ok(self.offsets(topic, &[number], which).await?[0])
    }

    /// Whether a partition still has a record that was seen in it, or has deleted it by its rules. Offsets alone do not tell: those of
    /// a topic that is made anew begin at 0, and soon reach those of its notes.
    async fn verify(&self, at: (Topic, u32), seen: Option<Seen>) -> Result<(), Error> {
        let (Some(seen), began) = (seen, Instant::now()) else {
            return Ok(());
        };
        while self.offset(at, Position::End).await?.0 <= seen.offset {
            if began.elapsed() >= SHRUNK_AFTER {
                return Err(Error::Replaced);
            }
            sleep(ASK_EVERY).await;
        }
        if self.offset(at, Position::Beginning).await?.0 > seen.offset {
            return Ok(());
        }
        let consumer = self.consumer(at, Offset(seen.offset))?;
        let found = async {
            loop {
                // Errors are of other brokers, too.
                if let Ok(seen) = consumer.recv().await.map(|message| seen_of(&message)) {
                    return seen;
                }
            }
        };
        match timeout(VERIFIED_WITHIN, found).await {
            Ok(found) if found == seen => Ok(()),
            Ok(_) => Err(Error::Replaced),
            Err(_) => Err(Error::Silent),
        }
    }

    fn consumer(&self, (topic, number): (Topic, u32), from: Offset) -> KafkaResult<Consumer> {
        let consumer = Consumer::new(
            &client::consumer(&self.0.settings.connection, &self.1),
            &self.0.context,
        )?;
        let from = Position::Offset(from.0.cast_signed());
        consumer.assign(&self.list(topic, &[number], from)?)?;
        Ok(consumer)
    }

    fn expired(&self, partition: u32, from: Offset, first: Offset) {
        if let Some(records) = first.0.checked_sub(from.0).filter(|it| *it > 0) {
            self.0.metrics.expired.inc_by(records);
            tracing::error!(
                partition,
                records,
                "Kafka deleted records before they were read; set the topic's retention longer than the longest expected outage"
            );
        }
    }
}

impl Partition {
    /// Asks where it ends, once for all questions that wait.
    async fn follow(self: Arc<Self>) -> Result<(), Error> {
        let follow = async {
            // What was read last before the broker failed to answer: the topic may have been away.
            let mut doubted = None;
            loop {
                let _due = timeout(ASK_EVERY, self.wanted.notified()).await;
                let (known, seen) = (*self.end.borrow(), *self.seen.lock());
                match self.ask(known, doubted).await {
                    Ok(()) => doubted = None,
                    // The next lane finds out what is left.
                    Err(failed @ (Error::Replaced | Error::Shorter)) => return Err(failed),
                    Err(error) => {
                        tracing::debug!(%error, partition = self.number, "cannot get the end offset of the Kafka partition");
                        doubted = doubted.or(seen);
                        sleep(ASK_EVERY).await;
                    }
                }
            }
        };
        tokio::select! {
            () = self.tasks.stopped() => Ok(()),
            failed = follow => failed,
        }
    }

    async fn ask(&self, known: Offset, doubted: Option<Seen>) -> Result<(), Error> {
        let at = (self.topic, self.number);
        self.kafka.verify(at, doubted).await?;
        let asked = Instant::now();
        let end = self.kafka.offset(at, Position::End).await?;
        if end < known {
            return Err(Error::Shorter);
        }
        self.reaches(end);
        self.asked.send_replace(asked);
        let mut read = self.read.lock();
        if read.0 >= end {
            read.1 = self.kafka.0.clock.now();
        }
        Ok(())
    }

    fn reaches(&self, end: Offset) {
        self.end
            .send_if_modified(|known| std::mem::replace(known, end.max(*known)) < end);
    }

    fn cursor(&self, next: Offset) -> KafkaResult<Cursor> {
        let mut cursors = self.cursors.lock();
        if let Some(at) = cursors.iter().position(|cursor| cursor.next == next) {
            return Ok(cursors.remove(at));
        }
        if cursors.len() >= CURSORS {
            cursors.remove(0);
        }
        let consumer = self.kafka.consumer((self.topic, self.number), next)?;
        Ok(Cursor { consumer, next })
    }

    /// What has been fetched, or comes soon. The cursor is kept unless Kafka does not have what it stands at.
    async fn fetch(&self, from: Offset, max_bytes: usize) -> Result<Batch, Error> {
        let Cursor { consumer, next } = self.cursor(from)?;
        let (mut batch, mut bytes) = (
            Batch {
                records: Vec::new(),
                next,
            },
            0,
        );
        let mut is_out_of_range = false;
        // Whether there is room for more.
        let mut take = |fetched: KafkaResult<BorrowedMessage<'_>>| {
            match fetched {
                Ok(message) => bytes += self.take(&message, &mut batch),
                Err(error) => {
                    tracing::debug!(%error, partition = self.number, "fetch from the Kafka partition failed; retrying");
                    is_out_of_range |=
                        error.rdkafka_error_code() == Some(RDKafkaErrorCode::AutoOffsetReset);
                }
            }
            bytes < max_bytes.max(1)
        };
        if timeout(FETCH_WITHIN, consumer.recv())
            .await
            .is_ok_and(&mut take)
        {
            while consumer.recv().now_or_never().is_some_and(&mut take) {}
        }
        if is_out_of_range {
            let first = self
                .kafka
                .offset((self.topic, self.number), Position::Beginning)
                .await?;
            self.kafka.expired(self.number, batch.next, first);
            batch.next = batch.next.max(first);
            return Ok(batch);
        }
        // What ends a transaction of another producer has an offset, and is no record.
        if batch.next == from
            && let [Some(stands)] = topics::offsets(&consumer.position()?)?[..]
        {
            batch.next = from.max(stands);
        }
        let next = batch.next;
        self.cursors.lock().push(Cursor { consumer, next });
        Ok(batch)
    }

    /// How many bytes it counts as.
    fn take(&self, message: &BorrowedMessage<'_>, batch: &mut Batch) -> usize {
        let (metrics, length) = (&self.kafka.0.metrics, message.payload_len());
        metrics.read_bytes.inc_by(length as u64);
        batch.next = Offset(message.offset().cast_unsigned() + 1);
        let mut seen = self.seen.lock();
        if seen.is_none_or(|seen| seen.offset < batch.next.0 - 1) {
            *seen = Some(seen_of(message));
        }
        drop(seen);
        match record::decode(message) {
            Ok(mut record) => {
                // It is the word of whoever wrote it, and what is from the future would never be due.
                record.received = record.received.min(self.kafka.0.clock.now());
                batch.records.push(record);
                batch.records.last().map_or(0, takt_journal::Record::size)
            }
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

    fn notes(&self) -> Result<&Arc<dyn Log>, AppendError> {
        self.notes.as_ref().ok_or(AppendError::Fenced)
    }
}

#[async_trait]
impl Log for Partition {
    fn id(&self) -> LogId {
        self.id
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn watch(&self) -> watch::Receiver<Offset> {
        self.end.subscribe()
    }

    async fn end(&self) -> Offset {
        let (came, mut asked) = (Instant::now(), self.asked.subscribe());
        self.wanted.notify_one();
        let _never_closed = asked.wait_for(|asked| *asked >= came).await.is_ok();
        *self.end.borrow()
    }

    fn lag(&self) -> Duration {
        let (next, until) = *self.read.lock();
        let is_unknown = self.asked.borrow().elapsed() > 4 * ASK_EVERY;
        match is_unknown || next < *self.end.borrow() {
            true => self.kafka.0.clock.now().since(until),
            false => Duration::ZERO,
        }
    }

    async fn read(&self, from: Offset, max_bytes: usize) -> Result<Batch, ReadError> {
        if self.tasks.is_stopped() {
            return Err(ReadError::Closed);
        }
        let batch = match self.fetch(from, max_bytes).await {
            Ok(batch) => batch,
            Err(error) => {
                tracing::debug!(%error, partition = self.number, "cannot read the Kafka partition; retrying");
                sleep(FETCH_WITHIN).await;
                let (records, next) = (Vec::new(), from);
                Batch { records, next }
            }
        };
        self.reaches(batch.next);
        let mut read = self.read.lock();
        if batch.next > read.0 {
            *read = (
                batch.next,
                batch.records.last().map_or(read.1, |it| it.received),
            );
        }
        Ok(batch)
    }

    async fn note(&self, mut notes: Vec<Note>) -> Result<(), AppendError> {
        notes.extend(self.seen.lock().map(Note::Seen));
        self.notes()?.note(notes).await
    }

    async fn forget(&self, before: Offset) -> Result<(), AppendError> {
        self.note(vec![Note::Mark(before)]).await?;
        self.notes()?.forget(before).await?;
        let committed = self.kafka.commit(self.topic, self.number, before).await;
        committed.map_err(|error| AppendError::Failed(error.to_string()))
    }

    /// Kafka deletes by its own rules.
    async fn part(&self) -> Result<Offset, AppendError> {
        let end = timeout(self.kafka.0.settings.write_timeout, self.end()).await;
        end.map_err(|_| AppendError::Failed(Error::Silent.to_string()))
    }

    async fn close(&self) {}
}
