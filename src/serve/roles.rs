//! Startup and readiness of a process in a Kafka cluster, where each process has its own roles. See `docs/kafka.md`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use axum::Router;
use takt_control_wire::takt::admin::v1::ring_service_client::RingServiceClient;
use takt_control_wire::takt::admin::v1::{Change, Resource, RingPurpose, UpdateRingRequest};
use takt_follower::{FirstViewGate, FollowerHandle, View};
use takt_journal::bucket::BucketJournals;
use takt_journal::{LogId, Offset, Topic};
use takt_kafka::{Kafka, TokenRefresher};
use takt_meter::Meter;
use takt_peers::{JournalTracker, KafkaPartitionTracker, LossRegistry};
use takt_placement::Placement;
use takt_placement::kafka::{self as placement, KafkaCluster};
use tokio::time::sleep;
use uuid::Uuid;

use super::edge::ClusterReadiness;
use super::{ControlPlaneTransport, IngestionDeps, ServerBuilder, wiring};
use crate::config::{ClusterConfig, ProcessRole, TargetRoles};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The roles that read from or write to Kafka.
const KAFKA_ROLES: [ProcessRole; 5] = [
    ProcessRole::Distributor,
    ProcessRole::Sampler,
    ProcessRole::LiveStore,
    ProcessRole::BlockBuilder,
    ProcessRole::MetricsGenerator,
];

/// Readiness and scale-down state of this process's roles.
#[derive(Debug)]
pub(super) struct KafkaNodeState {
    target: TargetRoles,
    pub(super) node: String,
    pub(super) following: FollowerHandle,
    pub(super) losses: placement::DataLossReports,
    first_view: FirstViewGate,
    cluster: Arc<KafkaCluster>,
    /// Whether this process has been ready at least once. It is never cleared, so that a Kafka outage does not remove
    /// all processes from load balancers.
    was_ready: AtomicBool,
    /// Whether this live store is being removed permanently. Otherwise it is expected to return after it stops, and
    /// keeps its partitions for a while.
    pub(super) is_scaling_down: AtomicBool,
}

impl ServerBuilder<'_> {
    /// Starts ingestion for a cluster that keeps its journals in Kafka. `checkpoints` is the storage in the bucket that
    /// records how far each partition has been processed.
    pub(super) fn start_kafka_placement(
        &mut self,
        kafka: takt_kafka::Settings,
        cluster: &ClusterConfig,
        checkpoints: BucketJournals,
        parts: IngestionDeps<'_>,
    ) -> Result<Placement> {
        let (settings, control, lane) = (self.settings, parts.control, parts.lane);
        let losses = self.open_data_loss_reports(cluster)?;
        let partitions = KafkaPartitionTracker::new(
            kafka.topic.clone(),
            losses.losses.clone(),
            lane.view.clone(),
            vec![lane.kept.reader(), lane.dropped.reader()],
        );
        let peers = self.build_peers(JournalTracker::Kafka(partitions.clone()), &lane.view);
        let kafka = self.start_kafka_client(kafka, &control.following)?;
        let (reports, clock) = (losses.clone(), Arc::clone(&self.clock));
        let lost_writes = reports.report_lost_writes(kafka.clone(), partitions.clone(), clock);
        let tasks = &self.stages.pipeline.live;
        tasks.spawn_until_stopped("kafka_lost_writes", lost_writes);
        let parts = placement::KafkaClusterDeps {
            peers: peers.clone(),
            generator_broker: Arc::new(kafka.with_group(&settings.generator.consumer_group)),
            broker: Arc::new(kafka),
            partitions,
            checkpoints,
            losses,
            control: self.control_client(control),
            lane,
            generators: parts.generators,
            meter: self.open_non_partition_meter(),
            metrics: placement::Metrics::register(&mut self.registry),
        };
        let settings = placement::Settings {
            roles: wiring::node_roles(settings),
            max_request_bytes: settings.journal.max_record_bytes,
            lane: settings.lanes.clone(),
        };
        let stages = &self.stages;
        if let ControlPlaneTransport::Local(router) = control.replicas.clone() {
            let ring = ensure_ingest_ring(router, control.following.clone());
            stages.receive.spawn_until_stopped("ring", ring);
        }
        let (first_view, tasks) = (&stages.pipeline.first_view, &stages.pipeline.build);
        let cluster = KafkaCluster::start(settings, parts, first_view, tasks);
        stages
            .cluster
            .spawn("peers", peers.run(stages.cluster.clone()));
        Ok(Placement::Kafka(cluster))
    }

    pub(super) fn build_kafka_node_state(
        &self,
        cluster: &Arc<KafkaCluster>,
        following: &FollowerHandle,
    ) -> KafkaNodeState {
        KafkaNodeState {
            target: self.settings.target.clone(),
            node: wiring::node_name(self.settings).to_owned(),
            following: following.clone(),
            losses: cluster.data_loss_reports().clone(),
            first_view: self.stages.pipeline.first_view.clone(),
            cluster: Arc::clone(cluster),
            was_ready: AtomicBool::new(false),
            is_scaling_down: AtomicBool::new(false),
        }
    }

    /// Returns the meter for usage that belongs to no Kafka partition, such as queries and rejected requests.
    fn open_non_partition_meter(&mut self) -> Meter {
        let file = self.settings.journal.dir.join("usage.json");
        Meter::open(&file, LogId(Uuid::nil()), Offset(0), &mut self.registry)
    }

    fn open_data_loss_reports(
        &self,
        cluster: &ClusterConfig,
    ) -> Result<placement::DataLossReports> {
        let (store, root) =
            takt_store::client(&wiring::journal_store_settings(self.settings, cluster))?;
        // Lost Kafka records concern the whole cluster, so only the processes that operators look at report them.
        let reports = self
            .settings
            .target
            .has_any(&[ProcessRole::ControlPlane, ProcessRole::QueryFrontend]);
        let problems = reports.then(|| self.problems.clone());
        let dir = root.join("kafka").join("losses");
        let losses = LossRegistry::new(Arc::clone(&store), dir, problems);
        Ok(placement::DataLossReports { store, losses })
    }

    /// Creates the Kafka client. It connects only if this process has a role that uses Kafka.
    fn start_kafka_client(
        &mut self,
        mut kafka: takt_kafka::Settings,
        following: &FollowerHandle,
    ) -> Result<Kafka> {
        let (target, tasks) = (&self.settings.target, &self.stages.pipeline.live);
        kafka
            .connection
            .rack
            .clone_from(&self.settings.control.zone);
        let metrics = takt_kafka::Metrics::register(&mut self.registry);
        let tokens = match target.has_any(&KAFKA_ROLES) {
            true => {
                let (connection, setting) = (&kafka.connection, "ingest.kafka.tls_*");
                super::kafka::load_certificates(connection, setting, &self.reloader)?;
                super::kafka::start_token_source(connection, self.settings, tasks)
                    .context("cannot set up authentication to Kafka (`ingest.kafka`)")?
            }
            false => TokenRefresher::default(),
        };
        let clock = Arc::clone(&self.clock);
        let problems = self.problems.clone();
        let kafka = Kafka::new(kafka, tokens, problems, clock, metrics, tasks.clone());
        let makes_arrivals = target.has_any(&[ProcessRole::Distributor, ProcessRole::Sampler]);
        let view = following.view().clone();
        let wanted = move || {
            let view = view.load();
            let ring = view.partitions.last().map_or(1, |last| last.number + 1);
            let arrivals = if makes_arrivals && view.sampling.has_tail_policies() {
                ring
            } else {
                0
            };
            let mut topics = vec![(Topic::SPANS, ring)];
            topics.extend(
                view.sampling
                    .may_have_sampled_traces()
                    .then_some((Topic::ARRIVALS, arrivals)),
            );
            topics
        };
        if target.has_any(&KAFKA_ROLES) {
            kafka
                .connect()
                .context("cannot create the Kafka client (`ingest.kafka`)")?;
            tasks.spawn("kafka", kafka.clone().maintain_topics(wanted));
        }
        Ok(kafka)
    }
}

/// Creates the `ingest` ring, which assigns Kafka partitions to nodes, unless it exists. By default the ring has one
/// partition for each live store in a zone.
async fn ensure_ingest_ring(control: Router, following: FollowerHandle) {
    let mut client = RingServiceClient::new(control);
    while following
        .view()
        .load()
        .rows
        .get(Resource::Ring, "", "ingest")
        .is_none()
    {
        let change = Change {
            if_match: Some(0),
            ..Change::default()
        };
        let request = UpdateRingRequest {
            change: Some(change),
            ring: RingPurpose::Ingest.into(),
            spec: None,
        };
        if let Err(status) = client.update_ring(request).await {
            tracing::debug!(%status, "could not create the ingest ring yet; retrying");
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl KafkaNodeState {
    pub(super) fn has_role(&self, role: ProcessRole) -> bool {
        self.target.has(role)
    }

    fn check_roles_ready(&self, view: &View) -> Result<(), String> {
        if self.target.has_any(&KAFKA_ROLES) {
            self.cluster.broker().check_ready()?;
        }
        let mut written = view.partitions.iter().filter(|it| it.status.is_writable());
        let there_are = self.cluster.broker().partition_count(Topic::SPANS);
        if self.has_role(ProcessRole::Distributor) && !written.any(|it| it.number < there_are) {
            return Err("No partition accepts spans yet: a partition becomes active ten seconds after a `live-store` process is assigned to it; see `/partition/ring`".to_owned());
        }
        if self.has_role(ProcessRole::LiveStore) {
            // While the control plane is unreachable, a live store serves with its saved view.
            if view.node(&self.node).is_none() && self.following.status().connected {
                return Err("Joining the cluster".to_owned());
            }
            let read = self.cluster.check_ready();
            read.map_err(|how_far| format!("LiveStore not ready: {how_far}"))?;
        }
        Ok(())
    }
}

impl ClusterReadiness for KafkaNodeState {
    fn check(&self) -> Result<String, String> {
        let view = self.following.view().load();
        // Without a view, skip these checks, so that the missing view is reported as the reason.
        if !self.was_ready.load(Ordering::Relaxed) && self.following.status().confirmed_at.is_some()
        {
            if !self.first_view.is_received() {
                return Err("Joining the cluster".to_owned());
            }
            self.check_roles_ready(&view)?;
            self.was_ready.store(true, Ordering::Relaxed);
        }
        // A draining live store stays ready, because queries read it until it has handed over its partitions.
        if self
            .target
            .has_any(&[ProcessRole::Distributor, ProcessRole::QueryFrontend])
        {
            super::cluster::ensure_not_draining(&view, &self.node)?;
        }
        Ok(self.cluster.broker().describe_topic_problems())
    }

    fn leave(&self) {
        let view = self.following.view().load();
        let has_partitions = view
            .partitions
            .iter()
            .any(|it| it.assignee_for_node(&self.node).is_some());
        if !has_partitions || self.is_scaling_down.load(Ordering::Relaxed) {
            self.following
                .update_heartbeat(|heartbeat| heartbeat.leaving = true);
        }
    }
}
