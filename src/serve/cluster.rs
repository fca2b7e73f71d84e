//! Startup and membership of a process in a cluster. See `docs/scaling.md`.

pub(super) mod deployment;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use object_store::ObjectStore;
use object_store::path::Path;
use takt_control_wire::takt::admin::v1::Resource;
use takt_control_wire::takt::control::v1::NodeRole;
use takt_follower::{FollowerHandle, View, ViewHandle};
use takt_journal::bucket::{BucketJournals, LISTING_TTL};
use takt_journal::{JournalEngine as _, LocalJournals, Topic};
use takt_kit::{Problem, Problems};
use takt_lane::QueryAdapter;
use takt_log::LogHandle;
use takt_peers::{JournalRegistry, JournalTracker, NodeIdentity, Peers};
use takt_placement::Placement;
use takt_placement::bucket::{self, BucketCluster, Spool};
use takt_reconcile::generation::{ControlPlaneBucket, ControlPlaneGeneration};
use takt_reconcile::voters;
use tokio::time::{Instant, sleep, timeout};

use super::edge::ClusterReadiness;
use super::losses::SpoolMarker;
use super::members::MemberRecords;
use super::{ControlPlaneTransport, IngestionDeps, ServerBuilder, wiring};
use crate::config::{AckMode, ClusterConfig, ProcessRole, storage_path};

/// How long a process that has a saved copy of the settings (view) waits for the control plane before it serves anyway.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a process without the `control-plane` role waits for the bucket before it starts anyway.
/// That allows several consecutive requests to a slow bucket.
const BUCKET_TIMEOUT: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a process that is cut off from the rest of its cluster reports that it is not ready. After that it reports
/// ready again, because it may be the only process left.
const ISOLATED_UNREADY_FOR: Duration = Duration::from_secs(300);
/// How long a process must be cut off from the rest of its cluster before it reports a problem. The delay avoids a
/// false alarm from a process that was only paused.
const ISOLATION_REPORTED_AFTER: Duration = Duration::from_secs(5);
const ISOLATION_CHECK: Duration = Duration::from_secs(1);
/// How long a Raft voter that is shutting down waits for another node to replace it as a voter.
const VOTER_HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Result of finding the cluster: its bucket, and the control plane recorded there.
pub(super) struct DiscoveredCluster {
    pub(super) bucket: BucketJournals,
    /// The control plane's generation, which changes with each restore from a backup, and the settings for its Raft
    /// log. `None` if this process does not have the `control-plane` role.
    pub(super) control: Option<(ControlPlaneGeneration, takt_log::Settings)>,
}

/// This process's membership in a cluster without Kafka: it announces the process and reports whether it is ready.
#[derive(Debug, Clone)]
pub(super) struct BucketClusterMembership {
    node: String,
    following: FollowerHandle,
    cluster: Arc<BucketCluster>,
    is_announced: Arc<AtomicBool>,
}

impl ServerBuilder<'_> {
    /// Checks the cluster's bucket and, with the `control-plane` role, finds the existing control plane in it.
    pub(super) async fn discover_cluster(
        &mut self,
        cluster: &ClusterConfig,
    ) -> Result<DiscoveredCluster> {
        Box::pin(deployment::check_local_disk(self.settings)).await?;
        let (store, root) =
            takt_store::client(&wiring::journal_store_settings(self.settings, cluster))?;
        let settings = wiring::bucket_journal_settings(self.settings, cluster);
        // Keep Kafka's checkpoints in their own directory. Otherwise a process would take them over and end them, as it
        // does with the journal of a failed process.
        let logs = match self.settings.kafka {
            Some(_) => root.clone().join("kafka"),
            None => root.clone(),
        };
        let bucket = BucketJournals::new(Arc::clone(&store), logs, settings, self.journal.clone());
        let target = &self.settings.target;
        if target.has_any(&[
            ProcessRole::ControlPlane,
            ProcessRole::BlockBuilder,
            ProcessRole::Sampler,
        ]) {
            let checked = bucket.check_conditional_writes().await;
            checked.context("cannot join the cluster: the check of the cluster's bucket failed")?;
            let uses_kafka = self.settings.kafka.is_some();
            let location = storage_path(&cluster.journal_backend(&self.settings.storage.backend));
            let checked =
                deployment::check_bucket(&*store, &root, &location, uses_kafka, &self.problems);
            Box::pin(checked).await?;
        }
        deployment::record_kafka_use(self.settings)?;
        let is_member = target.has(ProcessRole::ControlPlane);
        self.stores.check_layout_matches_cluster(is_member).await?;
        let protecting = Box::pin(self.protect_ports(&store, &root, is_member));
        if !is_member {
            if let failure @ (Err(_) | Ok(Err(_))) = timeout(BUCKET_TIMEOUT, protecting).await {
                tracing::warn!(?failure, "starting without access to the cluster's bucket");
            }
            return Ok(DiscoveredCluster {
                bucket,
                control: None,
            });
        }
        protecting.await?;
        let generation_store = ControlPlaneBucket::new(store, root, cluster.restore_after);
        let mut log = self.settings.control.log.clone();
        let generation = generation_store
            .join_or_create(&mut log, &*self.dial)
            .await?;
        self.stores
            .record_control_log_restore(generation.restored)
            .await;
        let token = &self.settings.control.admin_token_file;
        if log.start != takt_log::StartMode::Alone && !token.exists() {
            tracing::warn!(file = %token.display(), "creating an admin token that other processes of the cluster will not accept; copy the first process's token file to this path");
        }
        let control = Some((generation, log));
        Ok(DiscoveredCluster { bucket, control })
    }

    /// Records this process's certificate in the bucket (ADR 117). A process that `can_found` a new cluster enables
    /// the check of certificates before the cluster exists.
    async fn protect_ports(
        &mut self,
        store: &Arc<dyn ObjectStore>,
        root: &Path,
        can_found: bool,
    ) -> Result<()> {
        let (settings, control) = (self.settings, &self.settings.control);
        let lists_members = (control.nodes.tls.as_ref()).is_some_and(|it| !it.members.is_empty());
        if !lists_members && let Some(tls) = &self.node_tls {
            let (node, identity) = (wiring::node_name(settings), tls.identity.subscribe());
            let records = MemberRecords::new(Arc::clone(store), root.clone(), node, identity);
            self.member_records = Some(Arc::new(records));
        }
        let bucket = ControlPlaneBucket::new(Arc::clone(store), root.clone(), Duration::ZERO);
        let generation = bucket.newest_generation().await;
        let is_empty = generation.context("cannot read the cluster's bucket")? == 0;
        // A process with local state is converting an existing installation to a cluster.
        let is_new = is_empty && !control.log.file_path().exists() && !control.view_dir.exists();
        if let Some(records) = &self.member_records {
            records.record_own_certificate().await?;
            if can_found && is_new {
                records.mark_complete().await?;
            }
        }
        Ok(())
    }

    /// Starts two tasks of the control plane. One chooses which nodes are Raft voters. The other publishes the voters'
    /// addresses in the bucket.
    pub(super) fn start_voter_tasks(&self, generation: ControlPlaneGeneration, log: &LogHandle) {
        let (address, stages) = (wiring::advertised_address(self.settings), &self.stages);
        let choosing =
            voters::maintain_voters(log.clone(), address.clone(), stages.control.clone());
        stages.control.spawn("control_voters", choosing);
        let (log, tasks) = (log.clone(), stages.cluster.clone());
        stages.cluster.spawn("control_generation", async move {
            generation
                .run_member_list_publisher(log.clone(), address, tasks)
                .await?;
            voters::wait_until_demoted(&log, VOTER_HANDOVER_TIMEOUT).await;
            Ok::<_, anyhow::Error>(())
        });
    }

    /// Sets up ingestion for a cluster that keeps its journals in the bucket. The journals in the bucket are opened
    /// later, by [`ServerBuilder::join_bucket_cluster`].
    pub(super) async fn start_bucket_placement(
        &mut self,
        cluster: &ClusterConfig,
        bucket: BucketJournals,
        parts: IngestionDeps<'_>,
    ) -> Result<Placement> {
        if let ControlPlaneTransport::Remote(_) = parts.control.replicas {
            bail!(
                "a cluster without Kafka requires a control plane in every process; remove `control.addresses`"
            );
        }
        let (view, spool) = (
            parts.lane.view.clone(),
            Box::pin(self.open_spool(cluster)).await?,
        );
        let catalogues = vec![parts.lane.kept.reader(), parts.lane.dropped.reader()];
        let journal_registry = JournalRegistry::new(QueryAdapter(bucket.clone()), catalogues);
        let journal_dir = &self.settings.journal.dir;
        let settings = bucket::Settings {
            max_adopted: cluster.max_lanes,
            recent_spans_path: Some(journal_dir.join(takt_meter::RECENT_SPANS_FILE)),
            max_request_bytes: self.settings.journal.max_record_bytes,
            lane: self.settings.lanes.clone(),
        };
        let peers = self.build_peers(JournalTracker::Bucket(journal_registry.clone()), &view);
        let lane = takt_lane::LaneDeps {
            shard_sizes: peers.shard_sizes().clone(),
            ..parts.lane
        };
        let parts = bucket::BucketClusterDeps {
            peers,
            bucket,
            registry: journal_registry,
            control: self.control_client(parts.control),
            lane,
            spool: spool.as_ref().map(|(spool, _)| spool.clone()),
            generators: Some(parts.generators),
            meters: takt_meter::Metrics::register(&mut self.registry),
            metrics: bucket::Metrics::register(&mut self.registry),
        };
        let cluster = BucketCluster::new(settings, parts);
        if let Some((spool, marker)) = spool {
            self.watch_stopped_spools(marker.clone(), view.clone());
            let (stages, clock) = (&self.stages.pipeline, Arc::clone(&self.clock));
            let lanes = cluster.lanes().clone();
            let uploading = spool.clone().run(lanes, view, clock, stages.sample.clone());
            let uploading = marker.remove_after(Box::pin(uploading), spool);
            stages.first_view.spawn(&stages.sample, "spool", uploading);
        }
        Ok(Placement::Bucket(cluster))
    }

    pub(super) fn build_peers(&mut self, journals: JournalTracker, view: &ViewHandle) -> Peers {
        let (settings, dial) = (self.settings, Arc::clone(&self.dial));
        let own = NodeIdentity {
            node: wiring::node_name(settings).to_owned(),
            zone: settings.control.zone.clone(),
            address: wiring::advertised_address(settings),
        };
        let dial = Box::new(move |address: &str| dial.dial(address).ok());
        Peers::new(own, view.clone(), journals, dial, &mut self.registry)
    }

    /// Opens the spool, the local journal that buffers spans with `cluster.ack: disk`, and reports a loss if it is gone
    /// after a crash. With `cluster.ack: bucket`, still does so if this node has a spool or any node has a marker,
    /// because spans from before the change of that setting may not be uploaded yet.
    async fn open_spool(&self, cluster: &ClusterConfig) -> Result<Option<(Spool, SpoolMarker)>> {
        let (journal, takes_spans) = (&self.settings.journal, cluster.ack == AckMode::Disk);
        let has_spool = LocalJournals::has_log(&journal.dir, Topic::SPOOL)?;
        let marker = SpoolMarker::new(self.settings, cluster)?;
        if !takes_spans && !has_spool && !marker.exists_for_any_node().await? {
            return Ok(None);
        }
        if !has_spool && marker.exists().await? {
            self.report_lost_disk(wiring::node_name(self.settings))
                .await?;
        }
        let taken = LocalJournals::new(journal.clone(), self.journal.clone())
            .open(Topic::SPOOL)
            .await?;
        if takes_spans {
            marker.create().await?;
        }
        Ok(Some((Spool::new(taken, takes_spans), marker)))
    }

    /// Contacts the other processes of the cluster, and starts this process's ingestion pipelines (lanes).
    pub(super) async fn join_bucket_cluster(
        &self,
        cluster: &Arc<BucketCluster>,
        following: &FollowerHandle,
    ) -> BucketClusterMembership {
        let peers = cluster.peers();
        peers.check_all_peers().await;
        let (stages, build) = (&self.stages, &self.stages.pipeline.build);
        stages
            .cluster
            .spawn("peers", peers.clone().run(stages.cluster.clone()));
        let membership = BucketClusterMembership {
            node: peers.identity().node.clone(),
            following: following.clone(),
            cluster: Arc::clone(cluster),
            is_announced: Arc::default(),
        };
        let first_view = &stages.pipeline.first_view;
        first_view.spawn(build, "keeper", Arc::clone(cluster).run(build.clone()));
        let (own, problems) = (membership.clone(), self.problems.clone());
        stages
            .receive
            .spawn_until_stopped("introduction", async move {
                own.announce_live_store().await;
                own.monitor_network(&problems).await;
            });
        membership
    }
}

impl BucketClusterMembership {
    /// Adds the `live-store` role to this process's heartbeat, after which other processes route spans here.
    ///
    /// First waits until this process's journal is open, and until the other processes have had time to discover the
    /// journal. Spans that are routed here can then be stored without delay.
    async fn announce_live_store(&self) {
        while self.cluster.lanes().own_lane().is_none() {
            sleep(POLL_INTERVAL).await;
        }
        let (following, deadline) = (&self.following, Instant::now() + JOIN_TIMEOUT);
        sleep(LISTING_TTL).await;
        let view = || following.view().load();
        let goes_without =
            || following.status().confirmed_at.is_some() && Instant::now() >= deadline;
        while view().rows.get(Resource::Node, "", &self.node).is_none() && !goes_without() {
            sleep(POLL_INTERVAL).await;
        }
        self.cluster.peers().check_all_peers().await;
        following.update_heartbeat(|heartbeat| heartbeat.roles.push(NodeRole::LiveStore.into()));
        while view().members.iter().all(|it| it.node != self.node) && !goes_without() {
            sleep(POLL_INTERVAL).await;
        }
        self.is_announced.store(true, Ordering::Relaxed);
    }

    /// Reports a problem while this process has a slow link to the bucket, or is isolated: the cluster is working, but
    /// this process receives nothing from the control plane. Never returns.
    async fn monitor_network(&self, problems: &Problems) {
        let slow_link = Problem::warning(
            format!("Process `{}` has a slow link to the bucket", self.node),
            "The bucket responds much faster to the other processes, which now handle this process's traces and duties. \
             Check this machine's network and its credentials for the bucket.",
        );
        let problem = Problem::critical(
            format!("Process `{}` is isolated from its cluster", self.node),
            "The cluster is working, but this process receives nothing from the control plane. If this process accepts spans, \
             queries on other processes return partial results. Check the network, `control.tls` and `control.advertise_address`.",
        );
        let mut is_isolated = false;
        loop {
            // A repeated takeover resets `isolation_duration`, although the process is still isolated.
            is_isolated = self
                .cluster
                .isolation_duration()
                .is_some_and(|it| is_isolated || it >= ISOLATION_REPORTED_AFTER);
            problems.set("isolated", is_isolated.then(|| problem.clone()));
            let has_slow_link = self.cluster.peers().has_slow_link();
            problems.set("slow_link", has_slow_link.then(|| slow_link.clone()));
            sleep(ISOLATION_CHECK).await;
        }
    }
}

impl ClusterReadiness for BucketClusterMembership {
    fn check(&self) -> Result<String, String> {
        if !self.is_announced.load(Ordering::Relaxed) {
            return Err(
                "Joining the cluster; see this process's log for what it is waiting for".to_owned(),
            );
        }
        if self
            .cluster
            .isolation_duration()
            .is_some_and(|it| it < ISOLATED_UNREADY_FOR)
        {
            return Err("Isolated from the cluster: the other processes are working, but this process receives nothing from the control plane".to_owned());
        }
        if self.cluster.peers().has_slow_link() {
            return Err(
                "Slow link to the bucket: the bucket responds much faster to the other processes"
                    .to_owned(),
            );
        }
        ensure_not_draining(&self.following.view().load(), &self.node).map(|()| String::new())
    }

    /// Announces that this process is leaving, so that it gets no new spans and another process replaces it as a voter.
    fn leave(&self) {
        self.following
            .update_heartbeat(|heartbeat| heartbeat.leaving = true);
    }
}

/// Checks that a node accepts new work.
///
/// # Errors
/// Fails if the node is draining.
pub(super) fn ensure_not_draining(view: &View, node: &str) -> Result<(), String> {
    match view.node(node).is_some_and(|it| it.is_draining) {
        true => Err(format!(
            "Node is draining; to resume it, run `takt ctl node resume {node}`"
        )),
        false => Ok(()),
    }
}
