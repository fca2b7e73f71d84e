//! Warnings about topic settings with which Kafka can lose or reject spans.

use std::collections::BTreeMap;

use rdkafka::admin::{AdminOptions, ResourceSpecifier};
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use takt_journal::Topic;
use tokio::time::timeout;

use crate::client::REQUEST_TIMEOUT;
use crate::{Error, Kafka};

/// Maximum number of requests for the settings of a topic, if Kafka does not respond.
const MAX_ATTEMPTS: usize = 3;

/// The configuration of a topic, by the names of its settings.
type TopicConfig = BTreeMap<String, String>;

impl Kafka {
    /// Logs a warning for each risky setting of a topic. Runs in the background, because some brokers never respond to
    /// the request.
    pub(super) fn warn_about_risky_settings(&self, topic: Topic) {
        let (kafka, name) = (self.clone(), self.topic_name(topic));
        self.0.tasks.spawn_until_stopped("kafka_topic_check", async move {
            if let Err(error) = kafka.check_topic_settings(&name).await {
                tracing::warn!(%error, "cannot check the settings of Kafka topic `{name}`; grant `DescribeConfigs` on the topic, or check its `cleanup.policy` and `min.insync.replicas` yourself");
            }
        });
    }

    async fn check_topic_settings(&self, name: &str) -> Result<(), Error> {
        let replicas = self.min_replicas(name.to_owned()).await?;
        if replicas == 1 {
            tracing::warn!(
                "Kafka topic `{name}` has partitions with only one replica, so the loss of one broker loses acknowledged spans; use a replication factor of 3"
            );
        }
        let mut config = self.topic_config(name).await;
        for _ in 1..MAX_ATTEMPTS {
            if matches!(config, Err(Error::Timeout)) {
                config = self.topic_config(name).await;
            }
        }
        for risk in describe_risks(&config?, replicas, self.0.settings.max_record_bytes) {
            tracing::warn!("Kafka topic `{name}` has {risk}");
        }
        Ok(())
    }

    /// Returns the lowest number of replicas among the partitions of a topic.
    async fn min_replicas(&self, name: String) -> Result<usize, Error> {
        self.with_metadata_client(move |client| {
            let metadata = client.fetch_metadata(Some(&name), REQUEST_TIMEOUT)?;
            let partitions = metadata.topics().iter().flat_map(|it| it.partitions());
            let replicas = partitions.map(|it| it.replicas().len()).min();
            replicas.ok_or(KafkaError::MetadataFetch(
                RDKafkaErrorCode::UnknownTopicOrPartition,
            ))
        })
        .await
    }

    async fn topic_config(&self, name: &str) -> Result<TopicConfig, Error> {
        let admin = self.admin_client()?;
        let options = AdminOptions::new().request_timeout(Some(REQUEST_TIMEOUT));
        let topic = ResourceSpecifier::Topic(name);
        // This second timeout ends the wait even if librdkafka never reports a result.
        let described = admin.describe_configs([&topic], &options);
        let described = timeout(2 * REQUEST_TIMEOUT, described).await;
        let described = described.map_err(|_| Error::Timeout)??;
        let entries = described.into_iter().flatten().flat_map(|it| it.entries);
        let config: TopicConfig = entries
            .filter_map(|entry| Some((entry.name, entry.value?)))
            .collect();
        // The library drops the error of a single resource, such as a missing permission.
        match config.is_empty() {
            true => Err(Error::NoTopicConfig),
            false => Ok(config),
        }
    }
}

/// Describes each risky setting with its effect and the remedy. Skips the settings that the broker does not report.
fn describe_risks(config: &TopicConfig, replicas: usize, max_record_bytes: usize) -> Vec<String> {
    let text = |name: &str| config.get(name).map_or("", String::as_str);
    let is_below = |name: &str, min: usize| text(name).parse::<usize>().is_ok_and(|it| it < min);
    let rules = [
        (
            "cleanup.policy",
            text("cleanup.policy").contains("compact"),
            "Kafka keeps only the newest record of each tenant and can delete spans before Takt has stored them; set it to `delete`",
        ),
        (
            "min.insync.replicas",
            replicas > 1 && is_below("min.insync.replicas", 2),
            "Kafka can acknowledge spans that only one broker has; set it to 2, with a replication factor of 3",
        ),
        (
            "unclean.leader.election.enable",
            replicas > 1 && text("unclean.leader.election.enable") == "true",
            "a change of leader can delete acknowledged spans; set it to `false`",
        ),
        (
            "max.message.bytes",
            is_below("max.message.bytes", max_record_bytes),
            "Kafka can reject large requests; raise it, or lower `ingest.kafka.producer_max_record_size_bytes` to match it",
        ),
    ];
    let risky = rules.into_iter().filter(|(_, applies, _)| *applies);
    risky
        .map(|(name, _, effect)| format!("`{name}={}`, so {effect}", text(name)))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use anyhow::ensure;
    use takt_kit::{ManualClock, Problems, Tasks};
    use takt_testkit::eventually;
    use tempfile::NamedTempFile;

    use super::*;
    use crate::tests::{mock_cluster, settings};
    use crate::{Metrics, TokenRefresher};

    fn risks_of(name: &str, value: &str, replicas: usize) -> Vec<String> {
        let config = TopicConfig::from([(name.to_owned(), value.to_owned())]);
        describe_risks(&config, replicas, 2_000_000)
    }

    #[test]
    fn each_risky_setting_gets_one_warning() {
        for (name, risky, safe) in [
            ("cleanup.policy", "compact", "delete"),
            ("cleanup.policy", "compact,delete", "delete"),
            ("min.insync.replicas", "1", "2"),
            ("unclean.leader.election.enable", "true", "false"),
            ("max.message.bytes", "1048588", "2000000"),
        ] {
            let warnings = risks_of(name, risky, 3);
            assert_eq!(warnings.len(), 1, "{warnings:?}");
            assert!(warnings[0].starts_with(&format!("`{name}={risky}`, so ")));
            assert!(risks_of(name, safe, 3).is_empty(), "{name}");
        }
    }

    #[test]
    fn replication_settings_do_not_matter_with_one_replica() {
        assert!(risks_of("min.insync.replicas", "1", 1).is_empty());
        assert!(risks_of("unclean.leader.election.enable", "true", 1).is_empty());
    }

    #[tokio::test]
    async fn a_topic_with_one_replica_gets_a_warning_at_start() {
        let log = NamedTempFile::new().unwrap();
        let subscriber = tracing_subscriber::fmt().with_writer(log.reopen().unwrap());
        let _guard = tracing::subscriber::set_default(subscriber.finish());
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
        tasks.spawn("kafka", kafka.maintain_topics(|| vec![(Topic::SPANS, 2)]));
        let warned = eventually(Duration::from_secs(30), || async {
            let text = std::fs::read_to_string(log.path())?;
            let warning = "topic `spans` has partitions with only one replica";
            ensure!(text.contains(warning), "{text}");
            Ok(())
        });
        warned.await.unwrap();
        tasks.stop();
    }
}
