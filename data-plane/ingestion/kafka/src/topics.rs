//! Topic metadata and offsets: which partitions exist, which brokers lead them, and where they start and end.

mod create;
mod risks;

use std::time::Duration;

use rdkafka::admin::AdminClient;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::{Offset as Position, TopicPartitionList};
use takt_journal::{Log, Offset, Topic};
use takt_model::UnixNano;
use tokio::time::{Instant, sleep};

use crate::client::{self, CallbackContext, Client, REQUEST_TIMEOUT, run_on_own_thread};
use crate::generations::log_offset_relative_to;
use crate::{Error, Kafka};

const TICK: Duration = Duration::from_millis(250);
/// How often a topic's metadata is refreshed. `REFRESH_RETRY` applies while the topic has too few partitions.
const REFRESH_EVERY: Duration = Duration::from_secs(5);
const REFRESH_RETRY: Duration = Duration::from_millis(500);
/// How long a write waits for the first metadata of its topic.
const MAX_LOOKUP_WAIT: Duration = Duration::from_secs(3);
const LOOKUP_POLL: Duration = Duration::from_millis(20);

/// The cached metadata of one topic.
#[derive(Debug, Default)]
pub(crate) struct TopicMetadata {
    /// The ID of each partition's leader, indexed by partition.
    leaders: Vec<i32>,
    at: Option<Instant>,
    /// A problem that an operator must fix.
    problem: Option<String>,
    /// Whether Takt has started to watch for topic settings with which Kafka can lose or reject spans.
    is_checked: bool,
    /// A sentence for each setting with which Kafka can lose acknowledged spans.
    risks: Vec<String>,
}

impl Kafka {
    /// Returns the number of partitions that a topic had at the last metadata refresh.
    #[must_use]
    pub fn partition_count(&self, topic: Topic) -> u32 {
        let known = self.0.topics.lock();
        let count = known.get(&topic).map_or(0, |it| it.leaders.len());
        u32::try_from(count).unwrap_or(u32::MAX)
    }

    /// Like [`partition_count`](Self::partition_count), but waits briefly while the topic has
    /// neither partitions nor a known problem. That happens just after a restart, which a load
    /// balancer may not notice, and after the first sampling policy is created.
    pub async fn wait_for_partition_count(&self, topic: Topic) -> u32 {
        let is_pending = || {
            let known = self.0.topics.lock();
            let metadata = known.get(&topic);
            metadata.is_none_or(|it| it.leaders.is_empty() && it.problem.is_none())
        };
        let began = Instant::now();
        while is_pending() && began.elapsed() < MAX_LOOKUP_WAIT {
            sleep(LOOKUP_POLL).await;
        }
        self.partition_count(topic)
    }

    pub(crate) fn partition_leader_id(&self, topic: Topic, partition: u32) -> i32 {
        let known = self.0.topics.lock();
        let leader = known.get(&topic);
        *leader
            .and_then(|it| it.leaders.get(partition as usize))
            .unwrap_or(&-1)
    }

    /// Refreshes topic metadata and, if allowed, creates missing partitions, until the tasks stop. `wanted` returns the
    /// number of partitions that each topic needs. A topic that needs none is not created. Also replaces clients whose
    /// certificates have changed, and watches for interruptions in which Kafka may lose this process's records.
    ///
    /// # Errors
    /// Fails if the producer has a fatal error, after which nothing can be written.
    pub async fn maintain_topics(
        self,
        wanted: impl Fn() -> Vec<(Topic, u32)> + Send,
    ) -> Result<(), Error> {
        let kafka = self.clone();
        let tend = async move {
            // Start below every version, because the certificates may have changed since the first client was created.
            let mut tls_version = 0;
            loop {
                let current = self.0.settings.connection.tls_version();
                if std::mem::replace(&mut tls_version, current) != current {
                    self.0.metadata_clients.lock().clear();
                    self.0.producer.discard_client().await;
                }
                let topics = wanted();
                for (topic, wanted) in topics {
                    self.maintain_topic(topic, wanted).await;
                }
                self.0.producer.replace_failed_client().await?;
                let waiting = self.0.producer.waiting_bytes();
                self.0.metrics.waiting.set(waiting.cast_signed() as i64);
                sleep(TICK).await;
            }
        };
        tokio::select! {
            () = kafka.0.tasks.stopped() => Ok(()),
            failed = tend => failed,
            never = kafka.watch_for_interruptions() => match never {},
        }
    }

    async fn maintain_topic(&self, topic: Topic, wanted: u32) {
        let pause = match self.partition_count(topic) < wanted {
            true => REFRESH_RETRY,
            false => REFRESH_EVERY,
        };
        let at = self.0.topics.lock().get(&topic).and_then(|it| it.at);
        if at.is_some_and(|at| at.elapsed() < pause) {
            return;
        }
        let (name, looked) = (self.topic_name(topic), self.refresh_metadata(topic).await);
        // librdkafka reports background errors only when the client is polled.
        let askers: Vec<_> = self.0.metadata_clients.lock().values().cloned().collect();
        for client in askers {
            while client.poll(Duration::from_millis(1)).is_some() {}
        }
        let trouble = match looked {
            Ok(()) if self.partition_count(topic) >= wanted => None,
            Ok(()) => self.create_partitions(topic, wanted).await.err(),
            Err(error) => {
                let why = self.0.context.last_error();
                let why = why.unwrap_or_else(|| error.to_string());
                Some(format!(
                    "cannot get metadata for Kafka topic `{name}` ({why}); check `ingest.kafka`"
                ))
            }
        };
        let mut known = self.0.topics.lock();
        let seen = known.entry(topic).or_default();
        match (&seen.problem, &trouble) {
            (None, Some(trouble)) => tracing::warn!("{trouble}"),
            (Some(_), None) => tracing::info!(topic = name, "Kafka topic is available again"),
            _ => {}
        }
        (seen.at, seen.problem) = (Some(Instant::now()), trouble);
        if !seen.is_checked && !seen.leaders.is_empty() {
            seen.is_checked = true;
            self.watch_risky_settings(topic);
        }
    }

    /// Checks that the topic of spans is usable.
    ///
    /// # Errors
    /// Fails with the reason if no partition of the topic is known yet.
    pub fn check_ready(&self) -> Result<(), String> {
        let known = self.0.topics.lock();
        match known.get(&Topic::SPANS) {
            Some(seen) if !seen.leaders.is_empty() => Ok(()),
            seen => {
                let trouble = seen.and_then(|seen| seen.problem.clone());
                Err(trouble.unwrap_or_else(|| "Kafka has not responded yet".to_owned()))
            }
        }
    }

    /// Returns the problems that an operator must fix, one line for each affected topic.
    #[must_use]
    pub fn describe_topic_problems(&self) -> String {
        let known = self.0.topics.lock();
        let troubles = known.values().filter_map(|it| it.problem.clone());
        troubles.map(|trouble| trouble + "\n").collect()
    }

    async fn refresh_metadata(&self, topic: Topic) -> Result<(), Error> {
        let name = self.topic_name(topic);
        let leaders = self.with_metadata_client(move |client| {
            let metadata = client.fetch_metadata(Some(&name), REQUEST_TIMEOUT)?;
            let mut partitions = Vec::new();
            for topic in metadata.topics() {
                match topic.error().map(RDKafkaErrorCode::from) {
                    None | Some(RDKafkaErrorCode::UnknownTopicOrPartition) => {}
                    Some(code) => return Err(KafkaError::MetadataFetch(code)),
                }
                partitions.extend(topic.partitions().iter().map(|it| (it.id(), it.leader())));
            }
            partitions.sort_unstable();
            Ok(partitions.into_iter().map(|(_, leader)| leader).collect())
        });
        let leaders = leaders.await?;
        self.0.topics.lock().entry(topic).or_default().leaders = leaders;
        Ok(())
    }

    fn admin_client(&self) -> KafkaResult<Client<AdminClient<CallbackContext>>> {
        let config = client::base_config(&self.0.settings.connection);
        Client::new(&config, &self.0.context)
    }

    /// Returns the partitions selected by `is_selected` that have records not covered by their committed offset.
    ///
    /// # Errors
    /// Fails if one of their brokers does not respond.
    pub async fn partitions_with_backlog(
        &self,
        topic: Topic,
        is_selected: impl Fn(&u32) -> bool,
    ) -> Result<Vec<u32>, Error> {
        let all: Vec<u32> = (0..self.partition_count(topic))
            .filter(is_selected)
            .collect();
        if all.is_empty() {
            return Ok(all);
        }
        let (firsts, committed, ends) = futures::try_join!(
            self.fetch_offsets(topic, &all, Position::Beginning),
            self.committed_offsets(topic, &all),
            self.fetch_offsets(topic, &all, Position::End),
        )?;
        // A committed offset beyond the end belongs to an earlier topic with the same name.
        let is_unread = |at: &usize| ends[*at] > firsts[*at] && ends[*at] != committed[*at];
        Ok((0..all.len()).filter(is_unread).map(|at| all[at]).collect())
    }

    /// Returns an offset for each of `partitions`, sorted by partition. `which` selects the start or the end offset.
    pub(crate) async fn fetch_offsets(
        &self,
        topic: Topic,
        partitions: &[u32],
        which: Position,
    ) -> Result<Vec<Offset>, Error> {
        let list = self.partition_list(topic, partitions, which)?;
        self.with_metadata_client(move |client| {
            let list = client.offsets_for_times(list, REQUEST_TIMEOUT)?;
            let offsets: Option<_> = offsets_by_partition(&list)?.into_iter().collect();
            offsets.ok_or(KafkaError::OffsetFetch(
                RDKafkaErrorCode::OffsetNotAvailable,
            ))
        })
        .await
    }

    pub(crate) async fn fetch_offset(
        &self,
        (topic, number): (Topic, u32),
        which: Position,
    ) -> Result<Offset, Error> {
        Ok(self.fetch_offsets(topic, &[number], which).await?[0])
    }

    /// Returns the offset in `log` of the first record of partition `at` that was written at `time` or later. Returns
    /// the end of the partition if there is no such record.
    ///
    /// # Errors
    /// Fails if the partition's broker does not respond.
    pub async fn first_offset_since(
        &self,
        at: (Topic, u32),
        log: &dyn Log,
        time: UnixNano,
    ) -> Result<Offset, Error> {
        let found = self.offset_at_time(at, to_kafka_timestamp(time)).await?;
        Ok(log_offset_relative_to(*log.watch_end().borrow(), found))
    }

    /// Returns the offset of the first record whose timestamp is at least `millis`, or else the end offset.
    pub(crate) async fn offset_at_time(
        &self,
        at: (Topic, u32),
        millis: i64,
    ) -> Result<Offset, Error> {
        // Get the end first, so that records that arrive in the meantime are after it.
        let end = self.fetch_offset(at, Position::End).await?;
        let list = self.partition_list(at.0, &[at.1], Position::Offset(millis.max(0)))?;
        let found = self.with_metadata_client(move |client| {
            offsets_by_partition(&client.offsets_for_times(list, REQUEST_TIMEOUT)?)
        });
        Ok(found.await?[0].unwrap_or(end))
    }

    /// Returns the committed offset of each of `partitions`, or 0 if it has none.
    pub(crate) async fn committed_offsets(
        &self,
        topic: Topic,
        partitions: &[u32],
    ) -> Result<Vec<Offset>, Error> {
        let list = self.partition_list(topic, partitions, Position::Invalid)?;
        let committed = self.with_metadata_client(move |client| {
            offsets_by_partition(&client.committed_offsets(list, REQUEST_TIMEOUT)?)
        });
        Ok(committed
            .await?
            .into_iter()
            .map(Option::unwrap_or_default)
            .collect())
    }

    pub(crate) async fn commit_offset(
        &self,
        topic: Topic,
        partition: u32,
        to: Offset,
    ) -> Result<(), Error> {
        let list =
            self.partition_list(topic, &[partition], Position::Offset(to.0.cast_signed()))?;
        let client = self.metadata_client()?;
        run_on_own_thread(move || client.commit(&list, CommitMode::Sync)).await
    }

    pub(crate) fn partition_list(
        &self,
        topic: Topic,
        partitions: &[u32],
        at: Position,
    ) -> KafkaResult<TopicPartitionList> {
        let (name, mut list) = (self.topic_name(topic), TopicPartitionList::new());
        for partition in partitions {
            list.add_partition_offset(&name, partition.cast_signed(), at)?;
        }
        Ok(list)
    }

    async fn with_metadata_client<T: Send + 'static>(
        &self,
        ask: impl FnOnce(&BaseConsumer<CallbackContext>) -> KafkaResult<T> + Send + 'static,
    ) -> Result<T, Error> {
        let client = self.metadata_client()?;
        Ok(takt_kit::blocking(move || ask(&client)).await?)
    }
}

/// Converts a time to a Kafka timestamp.
pub(crate) fn to_kafka_timestamp(time: UnixNano) -> i64 {
    (time.0 / 1_000_000).cast_signed()
}

/// Returns the offsets in `list`, sorted by partition. A partition without a concrete offset yields `None`.
pub(crate) fn offsets_by_partition(list: &TopicPartitionList) -> KafkaResult<Vec<Option<Offset>>> {
    let mut elements = list.elements();
    elements.sort_by_key(|element| element.partition());
    let offsets = elements.iter().map(|element| {
        element.error()?;
        Ok(match element.offset() {
            Position::Offset(offset) => u64::try_from(offset).ok().map(Offset),
            _ => None,
        })
    });
    offsets.collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt as _;
    use takt_kit::{ManualClock, Problems, Tasks};

    use super::*;
    use crate::tests::{mock_cluster, settings};
    use crate::{Metrics, TokenRefresher};

    #[tokio::test]
    async fn a_write_waits_for_the_first_lookup_of_its_topic() {
        let cluster = mock_cluster();
        cluster.create_topic("spans", 2, 1).unwrap();
        let tasks = Tasks::default();
        let kafka = Kafka::new(
            settings(&cluster.bootstrap_servers()),
            TokenRefresher::default(),
            Problems::default(),
            Arc::new(ManualClock::default()),
            Metrics::default(),
            tasks.clone(),
        );

        let mut count = Box::pin(kafka.wait_for_partition_count(Topic::SPANS));
        assert_eq!((&mut count).now_or_never(), None);
        kafka.maintain_topic(Topic::SPANS, 2).await;
        assert_eq!(count.await, 2);
        tasks.stop();
    }
}
