//! A Kafka topic in memory. Requests to it are slow, fail or lose their response, but it never loses a record.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use takt_journal::{
    AppendError, Appender, Checkpoint, Log, LogBatch, LogId, NewRecord, Offset, OpenError,
    OpenedLog, ReadError, Record, Topic,
};
use takt_kafka::{Error, PartitionCheckpoints};
use takt_kit::Tasks;
use takt_model::{TenantId, UnixNano};
use takt_placement::LaneError;
use takt_placement::kafka::Broker;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::kafka::journal_name;
use crate::link::BucketLink;
use crate::process::Environment;

pub(crate) const PARTITIONS: u32 = 3;
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct Partition {
    records: Mutex<Vec<Record>>,
    end: watch::Sender<Offset>,
    committed: Mutex<Offset>,
}

/// A partition as the journal of one lane.
#[derive(Debug)]
struct PartitionLog {
    partition: Arc<Partition>,
    link: BucketLink,
    id: LogId,
    /// The checkpoints in the bucket. Only the partition's owner writes them.
    checkpoints: Option<Arc<dyn Log>>,
    is_fenced: Arc<AtomicBool>,
}

/// Simulates one request or response.
async fn transmit(link: &BucketLink) -> Result<(), Error> {
    link.transmit().await.then_some(()).ok_or(Error::Timeout)
}

fn append_failed(error: impl ToString) -> AppendError {
    AppendError::Failed(error.to_string())
}

impl Environment {
    fn partition(&self, number: u32) -> &Arc<Partition> {
        &self.world.partitions[number as usize]
    }

    pub(crate) fn partition_log(
        &self,
        number: u32,
        checkpoints: PartitionCheckpoints,
    ) -> OpenedLog {
        let (id, checkpoints, cuts) = match checkpoints {
            PartitionCheckpoints::Own(OpenedLog {
                log,
                checkpoints: cuts,
                ..
            }) => (log.id(), Some(log), cuts),
            PartitionCheckpoints::Followed(id, cuts) => (id, None, cuts),
        };
        let log = Arc::new(PartitionLog {
            partition: Arc::clone(self.partition(number)),
            link: self.process.link.clone(),
            is_fenced: match checkpoints {
                Some(_) => self.become_owner(number),
                None => Arc::default(),
            },
            id,
            checkpoints,
        });
        let appender = log.clone();
        OpenedLog {
            log,
            appender,
            checkpoints: cuts,
        }
    }

    /// Checks J12. Returns the flag that records whether this process learns that it has been fenced.
    fn become_owner(&self, number: u32) -> Arc<AtomicBool> {
        let (is_fenced, process) = (Arc::<AtomicBool>::default(), &self.process);
        let mut owned = process.owned_since_grant.lock();
        let previous = owned.insert(journal_name(number), Arc::clone(&is_fenced));
        let was_fenced = previous.is_some_and(|it| it.load(Ordering::Relaxed));
        self.world
            .bucket
            .oracle
            .state()
            .check_invariant(12, !was_fenced, || {
                let node = &process.node;
                format!("{node} was fenced, and takes partition {number} back without a new lease")
            });
        is_fenced
    }

    async fn produce(&self, number: u32, append: NewRecord) -> Result<(), Error> {
        let (link, partition) = (&self.process.link, self.partition(number));
        transmit(link).await?;
        let record = Record {
            offset: *partition.end.borrow(),
            tenant: append.tenant,
            received: append.received,
            origin: append.origin,
            body: append.body,
        };
        let oracle = &self.world.bucket.oracle;
        oracle
            .state()
            .record_produced(&journal_name(number), &record);
        partition.records.lock().push(record);
        partition.end.send_modify(|end| end.0 += 1);
        transmit(link).await
    }
}

#[async_trait]
impl Broker for Environment {
    async fn open(
        &self,
        (_, number): (Topic, u32),
        checkpoints: PartitionCheckpoints,
        _: BoxFuture<'_, Result<(), OpenError>>,
        _: bool,
        _: &Tasks,
    ) -> Result<OpenedLog, LaneError> {
        transmit(&self.process.link).await?;
        Ok(self.partition_log(number, checkpoints))
    }

    async fn unassigned_partitions_with_backlog(
        &self,
        topic: Topic,
        ring: &[u32],
    ) -> Result<Vec<u32>, Error> {
        transmit(&self.process.link).await?;
        let outside = (0..self.partition_count(topic)).filter(|it| !ring.contains(it));
        let is_unread = |it: &Partition| *it.committed.lock() < *it.end.borrow();
        Ok(outside
            .filter(|it| is_unread(self.partition(*it)))
            .collect())
    }

    async fn append(&self, _: Topic, pieces: Vec<(u32, NewRecord)>) -> Result<(), AppendError> {
        let pieces = pieces.into_iter();
        let produced = join_all(pieces.map(|(number, piece)| self.produce(number, piece)));
        let produced = timeout(WRITE_TIMEOUT, produced).await;
        let mut results = produced.map_err(append_failed)?.into_iter();
        results.try_for_each(|it| it.map_err(append_failed))
    }

    async fn first_offset_since(
        &self,
        _: (Topic, u32),
        _: &dyn Log,
        _: UnixNano,
    ) -> Result<Offset, Error> {
        unreachable!("no simulated process is a metrics generator")
    }

    fn with_partition_appender(&self, _: u32, _: OpenedLog) -> OpenedLog {
        unreachable!("no simulated process is a sampler")
    }

    fn partition_count(&self, topic: Topic) -> u32 {
        if topic == Topic::SPANS { PARTITIONS } else { 0 }
    }

    async fn wait_for_partition_count(&self, topic: Topic) -> u32 {
        self.partition_count(topic)
    }

    fn partition_name(&self, partition: u32) -> String {
        partition.to_string()
    }

    fn check_ready(&self) -> Result<(), String> {
        Ok(())
    }

    fn describe_topic_problems(&self) -> String {
        String::new()
    }
}

impl PartitionLog {
    fn checkpoints(&self) -> Result<&Arc<dyn Log>, AppendError> {
        self.checkpoints.as_ref().ok_or(AppendError::Fenced)
    }
}

#[async_trait]
impl Log for PartitionLog {
    fn id(&self) -> LogId {
        self.id
    }

    fn may_have_stale_owner(&self) -> bool {
        true
    }

    fn watch_end(&self) -> watch::Receiver<Offset> {
        self.partition.end.subscribe()
    }

    /// Like the real client, returns no records if the fetch fails.
    async fn read(&self, from: Offset, _: usize) -> Result<LogBatch, ReadError> {
        let mut records = Vec::new();
        if self.link.transmit().await {
            let all = self.partition.records.lock();
            records.extend_from_slice(&all[all.partition_point(|it| it.offset < from)..]);
        }
        let next = Offset(from.0 + records.len() as u64);
        Ok(LogBatch { records, next })
    }

    async fn write_checkpoints(&self, notes: Vec<Checkpoint>) -> Result<(), AppendError> {
        let written = self.checkpoints()?.write_checkpoints(notes).await;
        let is_fenced = written == Err(AppendError::Fenced);
        self.is_fenced.fetch_or(is_fenced, Ordering::Relaxed);
        written
    }

    async fn truncate(&self, before: Offset) -> Result<(), AppendError> {
        self.write_checkpoints(vec![Checkpoint::Mark(before)])
            .await?;
        self.checkpoints()?.truncate(before).await?;
        transmit(&self.link).await.map_err(append_failed)?;
        *self.partition.committed.lock() = before;
        Ok(())
    }

    async fn roll(&self) -> Result<Offset, AppendError> {
        Ok(self.end_offset().await)
    }

    async fn close(&self) {}
}

/// Rejects everything, because distributors append through [`Broker::append`].
#[async_trait]
impl Appender for PartitionLog {
    async fn append(&self, _: &TenantId, _: UnixNano, _: Bytes) -> Result<(), AppendError> {
        Err(AppendError::Closed)
    }

    async fn append_all(&self, _: Vec<NewRecord>) -> Result<(), AppendError> {
        Err(AppendError::Closed)
    }

    fn max_record_bytes(&self) -> usize {
        0
    }
}
