//! Starts a process on the files and objects that another kind of deployment has left.

use std::fs;
use std::path::PathBuf;

use takt_journal::{JournalEngine as _, LocalJournals, Metrics, Offset, Topic};
use takt_kit::{Clock as _, SystemClock};
use takt_model::{TenantId, UnixNano};
use tempfile::TempDir;

use crate::config::{self, Settings};
use crate::serve::ServerBuilder;

const SINGLE: &str = "";
const CLUSTER: &str = "cluster: { enabled: true }
control: { node: a, listen_address: '127.0.0.1:9096' }";
const KAFKA: &str = "cluster: { enabled: true }
control: { node: a, listen_address: '127.0.0.1:9096' }
ingest: { kafka: { address: '127.0.0.1:1' } }";

/// The disk of one process, and a directory that stands in for the bucket.
struct Machine(TempDir);

impl Machine {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn settings(&self, deployment: &str) -> Box<Settings> {
        let dir = self.0.path();
        let text = format!(
            "data_dir: {}\n\
             storage: {{ local: {{ path: {} }} }}\n\
             {deployment}",
            dir.display(),
            dir.join("shared").display(),
        );
        let file = dir.join("takt.yaml");
        fs::write(&file, text).unwrap();
        Box::new(config::load(Some(&file), None).unwrap().settings)
    }

    /// Runs the first step of a start. Returns the problems that it reports, or its error.
    async fn start(&self, deployment: &str) -> Result<Vec<String>, String> {
        let settings = self.settings(deployment);
        let mut server = Box::new(ServerBuilder::new(&settings).unwrap());
        let started = Box::pin(server.discover_cluster_or_restore_log()).await;
        started.map_err(|error| format!("{error:#}"))?;
        let problems = server.problems.local_problems();
        Ok(problems.iter().map(|it| it.summary.clone()).collect())
    }

    async fn assert_rejected(&self, deployment: &str, reason: &str) {
        let error = self.start(deployment).await.unwrap_err();
        assert!(error.contains(reason), "{error}");
    }

    /// Appends a record to a log on the disk. With `is_done`, also marks it as no longer needed.
    async fn append(&self, topic: Topic, is_done: bool) {
        let journal = self.settings(SINGLE).journal.clone();
        let journals = LocalJournals::new(journal, Metrics::default());
        let opened = journals.open(topic).await.unwrap();
        let tenant = TenantId::for_single_tenant_mode();
        let appended = opened.appender.append(&tenant, UnixNano(1), "spans".into());
        appended.await.unwrap();
        if is_done {
            opened.log.truncate(Offset(1)).await.unwrap();
        }
        opened.log.close().await;
    }

    /// Creates an empty object in the cluster's bucket, and returns its file.
    fn put(&self, name: &str) -> PathBuf {
        let file = self.0.path().join("shared-cluster/takt-cluster").join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, "").unwrap();
        file
    }
}

#[tokio::test]
async fn a_spool_with_spans_stops_the_deployments_that_do_not_read_it() {
    let machine = Machine::new();
    machine.append(Topic::SPOOL, false).await;
    for deployment in [KAFKA, SINGLE] {
        let reason = "not yet in the bucket";
        machine.assert_rejected(deployment, reason).await;
    }
    machine.start(CLUSTER).await.unwrap();
}

#[tokio::test]
async fn an_uploaded_spool_does_not_stop_a_switch_to_kafka() {
    let machine = Machine::new();
    machine.append(Topic::SPOOL, true).await;
    machine.start(KAFKA).await.unwrap();
}

#[tokio::test]
async fn a_local_journal_with_spans_stops_both_kinds_of_cluster() {
    let machine = Machine::new();
    machine.append(Topic::SPANS, false).await;
    for deployment in [CLUSTER, KAFKA] {
        let reason = "not yet in a block";
        machine.assert_rejected(deployment, reason).await;
    }
}

#[tokio::test]
async fn another_nodes_journal_or_spool_stops_a_switch_to_kafka() {
    for object in ["open/b.1000.0", "spools/b"] {
        let machine = Machine::new();
        let file = machine.put(object);
        machine.assert_rejected(KAFKA, object).await;

        fs::remove_file(file).unwrap();
        machine.start(KAFKA).await.unwrap();
    }
}

#[tokio::test]
async fn a_cluster_leaves_kafka_only_after_a_confirmation() {
    let machine = Machine::new();
    machine.put("logs/b.1000.0/spans/0");
    let file = machine.put("kafka/open/build.takt-ingest.0.0");
    machine
        .assert_rejected(CLUSTER, "shared-cluster/takt-cluster/kafka/open")
        .await;

    fs::remove_file(file).unwrap();
    machine.start(CLUSTER).await.unwrap();
}

#[tokio::test]
async fn a_single_process_leaves_kafka_only_after_a_confirmation() {
    let machine = Machine::new();
    machine.start(KAFKA).await.unwrap();
    machine.assert_rejected(SINGLE, "last ran with Kafka").await;

    let settings = machine.settings(SINGLE);
    fs::remove_file(super::kafka_marker(&settings)).unwrap();
    super::check_local_disk(&settings).await.unwrap();
}

#[tokio::test]
async fn a_cluster_that_has_already_switched_still_starts() {
    let to_kafka = Machine::new();
    to_kafka.put("open/b.1000.0");
    to_kafka.put("kafka/open/build.takt-ingest.0.0");
    let problems = to_kafka.start(KAFKA).await.unwrap();
    let is_reported = problems.iter().any(|it| it.contains("switch to Kafka"));
    assert!(is_reported, "{problems:?}");

    let from_kafka = Machine::new();
    from_kafka.put("kafka/open/build.takt-ingest.0.0");
    let later_ms = (SystemClock.now().as_secs() + 60) * 1000;
    from_kafka.put(&format!("open/b.{later_ms}.0"));
    from_kafka.start(CLUSTER).await.unwrap();
}
