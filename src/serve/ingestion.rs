//! Starts the write path: the journal and its lanes, the distributor, and the cluster membership.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use axum::Router;
use takt_distributor::Distributor;
use takt_follower::ReplicaSelector;
use takt_journal::LocalJournals;
use takt_lane::JournalTopics;
use takt_lifecycle::inventory;
use takt_meter::Meter;
use takt_placement::{GrpcControlClient, Placement};

use super::{
    ControlPlaneHandles, ControlPlaneTransport, IngestionDeps, ServerBuilder, SpanStorage, cluster,
    edge, ring, wiring,
};
use crate::config::dropped_journal_settings;

impl ServerBuilder<'_> {
    /// For a cluster member, finds the cluster in its bucket. A standalone process instead restores its control log
    /// from the backup if the log is lost, and returns `None`.
    pub(super) async fn discover_cluster_or_restore_log(
        &mut self,
    ) -> Result<Option<cluster::DiscoveredCluster>> {
        match &self.settings.cluster {
            Some(cluster) => self.discover_cluster(cluster).await.map(Some),
            None => self.restore_control_log().await.map(|()| None),
        }
    }

    /// Starts or connects to the control plane, and sets up span ingestion and storage. `discovered` is `None` for a
    /// standalone process.
    pub(super) async fn start(
        &mut self,
        mut discovered: Option<cluster::DiscoveredCluster>,
    ) -> Result<(ControlPlaneHandles, SpanStorage)> {
        let settings = self.settings;
        // Even if the journal is elsewhere, this directory holds local state, such as what sampling policies learn.
        let dir = &settings.journal.dir;
        takt_kit::file::create_private_dir(dir).with_context(|| {
            format!(
                "cannot create the directory `{}` (`journal.dir`)",
                dir.display()
            )
        })?;
        let control = match discovered.as_mut().map(|it| it.control.take()) {
            None if settings.control.addresses.is_empty() => {
                self.start_control_plane(settings.control.log.clone(), None)
                    .await?
                    .0
            }
            None | Some(None) => self.connect_control_plane().await?,
            Some(Some((generation, log))) => {
                let (control, log) = self
                    .start_control_plane(log, Some(generation.backup_path()))
                    .await?;
                self.start_voter_tasks(generation, &log);
                control
            }
        };
        self.pause_ingestion_until_synced(&control.following).await;
        let view = control.following.view().clone();
        let holders = self.create_local_holders(&view);
        let generators = self.start_generators(&view, &holders).await?;
        let parts = takt_lane::LaneDeps {
            kept: self.stores.kept.clone(),
            dropped: self.stores.dropped.clone(),
            view: view.clone(),
            shard_sizes: takt_peers::ShardSizes::default(),
            clock: Arc::clone(&self.clock),
            metrics: takt_lane::Metrics::register(&mut self.registry, self.problems.clone()),
        };
        let lane_metrics = parts.metrics.clone();
        let start = IngestionDeps {
            control: &control,
            lane: parts,
            generators: generators.clone(),
        };
        let cluster = settings.cluster.as_ref().zip(discovered);
        let placement = match (cluster, settings.kafka.clone()) {
            (None, _) => self.start_local_placement(start).await?,
            (Some((cluster, it)), None) => {
                self.start_bucket_placement(cluster, it.bucket, start)
                    .await?
            }
            (Some((cluster, it)), Some(kafka)) => {
                self.start_kafka_placement(kafka, cluster, it.bucket, start)?
            }
        };
        let leftovers = self.start_leftover_tracking()?;
        holders.register(&inventory::JOURNALS, leftovers.damaged_files());
        self.record_unreadable_spans(&placement, lane_metrics);
        let storage = SpanStorage {
            view,
            placement,
            catalogue: self.stores.kept.clone(),
            dropped: self.stores.dropped.clone(),
            leftovers,
            generators,
            holders,
        };
        Ok((control, storage))
    }

    /// Opens the journal on this process's disk, and starts the ingestion pipeline (lane) that reads it.
    async fn start_local_placement(&mut self, parts: IngestionDeps<'_>) -> Result<Placement> {
        let (settings, stages) = (self.settings, &self.stages.pipeline);
        let logs = LocalJournals::new(settings.journal.clone(), self.journal.clone());
        let dropped = LocalJournals::new(
            dropped_journal_settings(&settings.journal),
            self.journal.clone(),
        );
        let mut topics = JournalTopics::open(&logs, &dropped).await?;
        // The journal's metrics count only spans.
        let checkpoints =
            LocalJournals::new(settings.journal.clone(), takt_journal::Metrics::default());
        let instance = &settings.generator.instance;
        topics
            .start_generator(&parts.generators, instance, &checkpoints, stages)
            .await?;
        let (log, usage) = (&topics.spans.log, settings.journal.dir.join("usage.json"));
        let meter = Meter::open(
            &usage,
            log.id(),
            *log.watch_end().borrow(),
            &mut self.registry,
        );
        let (lane, control) = (settings.lanes.clone(), self.control_client(parts.control));
        let placement = Placement::start_local(topics, meter, lane, &parts.lane, stages, &*control);
        Ok(placement)
    }

    /// Returns the client through which the `placement` crate calls the control plane.
    pub(super) fn control_client(
        &self,
        control: &ControlPlaneHandles,
    ) -> Arc<dyn takt_placement::ControlClient> {
        match control.replicas.clone() {
            ControlPlaneTransport::Local(router) => self.grpc_control_client(vec![router], control),
            ControlPlaneTransport::Remote(channels) => self.grpc_control_client(channels, control),
        }
    }

    fn grpc_control_client<S: takt_follower::ControlChannel>(
        &self,
        sources: Vec<S>,
        control: &ControlPlaneHandles,
    ) -> Arc<dyn takt_placement::ControlClient> {
        Arc::new(GrpcControlClient {
            replicas: ReplicaSelector::new(sources),
            following: control.following.clone(),
            node: wiring::node_name(self.settings).to_owned(),
            incarnation: self.started.0,
            report_every: self.settings.report_every,
            clock: Arc::clone(&self.clock),
        })
    }

    /// Joins the cluster, if there is one. The port for other nodes must already be open.
    ///
    /// Returns the cluster's readiness check, and the routes that manage lost spans and Kafka's partition ring.
    pub(super) async fn join_cluster(
        &self,
        placement: &Placement,
        following: &takt_follower::FollowerHandle,
    ) -> (Option<Arc<dyn edge::ClusterReadiness>>, Router) {
        match placement {
            Placement::Local(_) => (None, self.disk_loss_router()),
            Placement::Bucket(cluster) => {
                let membership = self.join_bucket_cluster(cluster, following).await;
                (Some(Arc::new(membership)), self.disk_loss_router())
            }
            Placement::Kafka(cluster) => {
                let roles = Arc::new(self.build_kafka_node_state(cluster, following));
                (Some(roles.clone()), ring::router(roles))
            }
        }
    }

    pub(super) fn start_distributor(&mut self, storage: &SpanStorage) -> Arc<Distributor> {
        let (view, clock) = (storage.view.clone(), Arc::clone(&self.clock));
        let distributor =
            Distributor::new(storage.placement.clone(), view, clock, &mut self.registry);
        let (rejections, tasks) = (distributor.rejections().clone(), &self.stages.api);
        let file = self.settings.journal.dir.join("refused.txt");
        rejections.load(&file);
        let parts = (storage.view.clone(), Arc::clone(&self.clock));
        tasks.spawn(
            "refusals",
            rejections.save_periodically(file, parts, tasks.clone()),
        );
        let distributor = distributor.with_read_only(self.settings.storage.read_only);
        Arc::new(distributor.with_first_view_gate(self.stages.pipeline.first_view.clone()))
    }
}
