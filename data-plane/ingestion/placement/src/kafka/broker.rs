//! The operations on Kafka that placement needs. The simulation implements them in memory.

use std::fmt;

use async_trait::async_trait;
use futures::future::BoxFuture;
use takt_journal::{AppendError, Log, NewRecord, Offset, OpenError, OpenedLog, Topic};
use takt_kafka::{Error, Kafka, PartitionCheckpoints};
use takt_kit::Tasks;
use takt_model::UnixNano;

use crate::LaneError;

/// A Kafka cluster, as one consumer group uses it. The undocumented methods are documented on [`Kafka`].
#[async_trait]
pub trait Broker: fmt::Debug + Send + Sync {
    /// Opens a partition as a log that resumes at the position saved in `checkpoints`. Stops `tasks` if Kafka later
    /// loses records of the partition.
    ///
    /// If records are already lost, awaits `report_loss` before it updates the checkpoints. After that update, the loss
    /// can no longer be detected. Records that have only expired count as lost if `reports_expiry` is true.
    async fn open(
        &self,
        partition: (Topic, u32),
        checkpoints: PartitionCheckpoints,
        report_loss: BoxFuture<'_, Result<(), OpenError>>,
        reports_expiry: bool,
        tasks: &Tasks,
    ) -> Result<OpenedLog, LaneError>;

    /// Returns the partitions that have records after their committed offset and are not in `ring`, the list of
    /// partitions that the control plane has assigned.
    async fn unassigned_partitions_with_backlog(
        &self,
        topic: Topic,
        ring: &[u32],
    ) -> Result<Vec<u32>, Error>;

    async fn append(&self, topic: Topic, records: Vec<(u32, NewRecord)>)
    -> Result<(), AppendError>;

    async fn first_offset_since(
        &self,
        partition: (Topic, u32),
        log: &dyn Log,
        time: UnixNano,
    ) -> Result<Offset, Error>;

    fn with_partition_appender(&self, partition: u32, checkpoints: OpenedLog) -> OpenedLog;

    fn partition_count(&self, topic: Topic) -> u32;

    async fn wait_for_partition_count(&self, topic: Topic) -> u32;

    fn partition_name(&self, partition: u32) -> String;

    /// Checks that the topic of spans is usable.
    ///
    /// # Errors
    /// Fails with the reason why it is not.
    fn check_ready(&self) -> Result<(), String>;

    fn describe_topic_problems(&self) -> String;
}

#[async_trait]
impl Broker for Kafka {
    async fn open(
        &self,
        partition: (Topic, u32),
        checkpoints: PartitionCheckpoints,
        report_loss: BoxFuture<'_, Result<(), OpenError>>,
        reports_expiry: bool,
        tasks: &Tasks,
    ) -> Result<OpenedLog, LaneError> {
        let resume = self.find_resume_point(partition, checkpoints).await?;
        if resume.is_reset() || (reports_expiry && resume.has_lost_records()) {
            report_loss.await?;
        }
        Ok(resume.open(tasks).await?)
    }

    async fn unassigned_partitions_with_backlog(
        &self,
        topic: Topic,
        ring: &[u32],
    ) -> Result<Vec<u32>, Error> {
        self.partitions_with_backlog(topic, |number| !ring.contains(number))
            .await
    }

    async fn append(
        &self,
        topic: Topic,
        records: Vec<(u32, NewRecord)>,
    ) -> Result<(), AppendError> {
        self.append(topic, records).await
    }

    async fn first_offset_since(
        &self,
        partition: (Topic, u32),
        log: &dyn Log,
        time: UnixNano,
    ) -> Result<Offset, Error> {
        self.first_offset_since(partition, log, time).await
    }

    fn with_partition_appender(&self, partition: u32, checkpoints: OpenedLog) -> OpenedLog {
        self.with_partition_appender(partition, checkpoints)
    }

    fn partition_count(&self, topic: Topic) -> u32 {
        self.partition_count(topic)
    }

    async fn wait_for_partition_count(&self, topic: Topic) -> u32 {
        self.wait_for_partition_count(topic).await
    }

    fn partition_name(&self, partition: u32) -> String {
        self.partition_name(partition)
    }

    fn check_ready(&self) -> Result<(), String> {
        self.check_ready()
    }

    fn describe_topic_problems(&self) -> String {
        self.describe_topic_problems()
    }
}
