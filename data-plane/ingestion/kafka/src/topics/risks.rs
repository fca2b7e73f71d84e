//! Reports topic settings with which Kafka can lose or reject spans.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::admin::{AdminOptions, ResourceSpecifier};
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use takt_journal::Topic;
use takt_kit::{Backoff, Problem};
use tokio::time::{sleep, timeout};

use crate::client::REQUEST_TIMEOUT;
use crate::{Error, Kafka};

/// The pauses between checks. The first ones are short, because a new topic may not be visible yet.
const CHECK_PAUSES: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(60));

/// The configuration of a topic, by the names of its settings.
type TopicConfig = BTreeMap<String, String>;

#[derive(Debug, Clone, Copy)]
struct Replication {
    /// The lowest number of replicas among the topic's partitions.
    replicas: usize,
    brokers: usize,
    /// Whether a managed service replicates the records, whatever these numbers are.
    is_by_service: bool,
}

impl Kafka {
    /// Reports a problem for as long as a topic has settings with which Kafka can lose acknowledged spans. Runs in the
    /// background, because some brokers never respond to the request for the settings.
    pub(super) fn watch_risky_settings(&self, topic: Topic) {
        let watching = self.clone().check_settings_forever(topic);
        self.0
            .tasks
            .spawn_until_stopped("kafka_topic_check", watching);
    }

    async fn check_settings_forever(self, topic: Topic) {
        let name = self.topic_name(topic);
        let (mut config, mut pauses) = (TopicConfig::new(), CHECK_PAUSES);
        let mut logged: Vec<String> = Vec::new();
        loop {
            if let Ok(replication) = self.replication(name.clone()).await {
                // Report the replicas without waiting for the settings.
                self.report_risks(topic, describe_risks(&config, replication));
                if let Ok(current) = self.topic_config(&name).await
                    && current != config
                {
                    config = current;
                    log_durability(&name, &config, replication);
                }
                self.report_risks(topic, describe_risks(&config, replication));

                let max_record_bytes = self.0.settings.max_record_bytes;
                let warnings = describe_warnings(&config, replication, max_record_bytes);
                for warning in warnings.iter().filter(|it| !logged.contains(it)) {
                    tracing::warn!("Kafka topic `{name}` has {warning}");
                }
                logged = warnings;
            }
            sleep(pauses.next_delay()).await;
        }
    }

    /// Replaces the risks of one topic, and updates the problem that lists those of all topics.
    fn report_risks(&self, topic: Topic, risks: Vec<String>) {
        let name = self.topic_name(topic);
        let sentence = |risk: String| format!("Topic `{name}` has {risk}.");
        let mut topics = self.0.topics.lock();
        topics.entry(topic).or_default().risks = risks.into_iter().map(sentence).collect();

        let all = topics.values().flat_map(|it| &it.risks);
        let all: Vec<&str> = all.map(String::as_str).collect();
        let problem = (!all.is_empty())
            .then(|| Problem::warning("Kafka can lose acknowledged spans", all.join(" ")));
        self.0.problems.set("kafka_topic", problem);
    }

    async fn replication(&self, name: String) -> Result<Replication, Error> {
        let is_by_service = self.0.settings.is_replicated_by_service;
        self.with_metadata_client(move |client| {
            let metadata = client.fetch_metadata(Some(&name), REQUEST_TIMEOUT)?;
            let partitions = metadata.topics().iter().flat_map(|it| it.partitions());
            let replicas = partitions.map(|it| it.replicas().len()).min();
            let replicas = replicas.ok_or(KafkaError::MetadataFetch(
                RDKafkaErrorCode::UnknownTopicOrPartition,
            ))?;
            let brokers = metadata.brokers().len();
            Ok(Replication {
                replicas,
                brokers,
                is_by_service,
            })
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

fn log_durability(topic: &str, config: &TopicConfig, replication: Replication) {
    let text = |name: &str| config.get(name).map_or("unknown", String::as_str);
    tracing::info!(
        "Kafka topic `{topic}` has the replication factor {}, `min.insync.replicas={}` and `cleanup.policy={}`",
        replication.replicas,
        text("min.insync.replicas"),
        text("cleanup.policy")
    );
}

fn is_below(config: &TopicConfig, name: &str, min: usize) -> bool {
    let value = config.get(name);
    value.is_some_and(|it| it.parse::<usize>().is_ok_and(|it| it < min))
}

/// Describes each setting with which Kafka can lose acknowledged spans, with its remedy. Skips the settings that the
/// broker does not report.
fn describe_risks(config: &TopicConfig, replication: Replication) -> Vec<String> {
    let Replication {
        replicas,
        brokers,
        is_by_service,
    } = replication;
    let text = |name: &str| config.get(name).map_or("", String::as_str);
    let rules = [
        (
            "cleanup.policy",
            text("cleanup.policy").contains("compact"),
            "Kafka keeps only the newest record of each tenant and can delete spans before Takt has stored them; set it to `delete`",
        ),
        (
            "min.insync.replicas",
            !is_by_service && replicas > 1 && is_below(config, "min.insync.replicas", 2),
            "Kafka can acknowledge spans that only one broker has; set it to 2, with a replication factor of 3",
        ),
        (
            "unclean.leader.election.enable",
            replicas > 1 && text("unclean.leader.election.enable") == "true",
            "a change of leader can delete acknowledged spans; set it to `false`",
        ),
    ];
    let risky = rules.into_iter().filter(|(_, applies, _)| *applies);
    let mut risks: Vec<String> = risky
        .map(|(name, _, effect)| format!("`{name}={}`, so {effect}", text(name)))
        .collect();
    if !is_by_service && replicas == 1 && brokers > 1 {
        risks.push("partitions with only one replica, so the loss of one broker loses acknowledged spans; add replicas with `kafka-reassign-partitions`, and set `min.insync.replicas=2`, or set `ingest.kafka.replicated_by_service` if a managed service replicates them in its own way".to_owned());
    }
    risks
}

/// Describes what is worth only a line in the log: it loses no spans, or no setting of the topic can change it.
fn describe_warnings(
    config: &TopicConfig,
    replication: Replication,
    max_record_bytes: usize,
) -> Vec<String> {
    let mut warnings = Vec::new();
    if config.is_empty() {
        warnings.push("settings that Takt cannot read; grant `DescribeConfigs` on the topic, or check its `cleanup.policy` and `min.insync.replicas` yourself".to_owned());
    }
    if !replication.is_by_service && replication.replicas == 1 && replication.brokers == 1 {
        warnings.push("only one broker, so the loss of its disk loses acknowledged spans; use three brokers in production".to_owned());
    }
    if is_below(config, "max.message.bytes", max_record_bytes) {
        warnings.push(format!(
            "`max.message.bytes={}`, so Kafka can reject large requests; raise it, or lower `ingest.kafka.producer_max_record_size_bytes` to match it",
            config["max.message.bytes"]
        ));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use anyhow::Context as _;
    use rdkafka::mocking::MockCluster;
    use takt_kit::{ManualClock, Problems, Tasks};
    use takt_testkit::{TIMEOUT, eventually};

    use super::*;
    use crate::tests::settings;
    use crate::{Metrics, TokenRefresher, client};

    const THREE: Replication = Replication {
        replicas: 3,
        brokers: 3,
        is_by_service: false,
    };
    const ONE: Replication = Replication {
        replicas: 1,
        brokers: 1,
        is_by_service: false,
    };

    fn config(name: &str, value: &str) -> TopicConfig {
        TopicConfig::from([(name.to_owned(), value.to_owned())])
    }

    #[test]
    fn each_unsafe_setting_is_one_risk() {
        for (name, risky, safe) in [
            ("cleanup.policy", "compact", "delete"),
            ("cleanup.policy", "compact,delete", "delete"),
            ("min.insync.replicas", "1", "2"),
            ("unclean.leader.election.enable", "true", "false"),
        ] {
            let risks = describe_risks(&config(name, risky), THREE);
            assert_eq!(risks.len(), 1, "{risks:?}");
            assert!(risks[0].starts_with(&format!("`{name}={risky}`, so ")));
            assert!(
                describe_risks(&config(name, safe), THREE).is_empty(),
                "{name}"
            );
        }
    }

    #[test]
    fn a_low_message_size_gets_a_warning() {
        let warnings =
            |bytes| describe_warnings(&config("max.message.bytes", bytes), THREE, 2_000_000);
        assert!(warnings("1048588")[0].starts_with("`max.message.bytes=1048588`, so "));
        assert!(warnings("2000000").is_empty());
    }

    #[test]
    fn a_single_broker_gets_only_a_warning() {
        assert!(describe_risks(&config("min.insync.replicas", "1"), ONE).is_empty());
        assert!(describe_risks(&config("unclean.leader.election.enable", "true"), ONE).is_empty());
        let warnings = describe_warnings(&config("cleanup.policy", "delete"), ONE, 0);
        assert_eq!(warnings.len(), 1, "{warnings:?}");
    }

    #[test]
    fn a_service_with_its_own_replication_has_only_the_other_risks() {
        let managed = Replication {
            replicas: 1,
            brokers: 3,
            is_by_service: true,
        };
        assert!(describe_risks(&config("min.insync.replicas", "1"), managed).is_empty());
        assert_eq!(
            describe_risks(&config("cleanup.policy", "compact"), managed).len(),
            1
        );
    }

    #[tokio::test]
    async fn a_topic_with_one_replica_on_three_brokers_is_a_problem() {
        client::init_openssl();
        let cluster = MockCluster::new(3).unwrap();
        cluster.create_topic("spans", 2, 1).unwrap();
        let (problems, tasks) = (Problems::default(), Tasks::default());
        let kafka = Kafka::new(
            settings(&cluster.bootstrap_servers()),
            TokenRefresher::default(),
            problems.clone(),
            Arc::new(ManualClock::default()),
            Metrics::default(),
            tasks.clone(),
        );
        tasks.spawn("kafka", kafka.maintain_topics(|| vec![(Topic::SPANS, 2)]));

        let problem = eventually(TIMEOUT, || async {
            problems
                .local_problems()
                .pop()
                .context("there is no problem")
        });
        let detail = problem.await.unwrap().detail;
        assert!(
            detail.contains("`spans` has partitions with only one replica"),
            "{detail}"
        );
        tasks.stop();
    }
}
