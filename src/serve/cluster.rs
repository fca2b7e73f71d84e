//! Startup and membership of a process in a cluster. See `docs/scaling.md`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use takt_follower::{Following, View, ViewHandle};
use takt_journal::bucket::{Bucket, LISTING_HOLDS};
use takt_journal::{Local, Logs as _, Topic};
use takt_kit::{Problem, Problems};
use takt_lane::ForQueries;
use takt_log::Handle;
use takt_peers::{Census, Identity, Journals, Peers};
use takt_placement::Placement;
use takt_placement::bucket::{self, BucketCluster, Spool};
use takt_reconcile::generation::{Generation, Place};
use takt_reconcile::voters;
use takt_wire::takt::admin::v1::Resource;
use takt_wire::takt::control::v1::NodeRole;
use tokio::time::{Instant, sleep};

use super::edge::Standing;
use super::{Nodes, PlacementParts, Server, wire};
use crate::config::{Ack, Cluster, Role};

/// How long a process with a saved view waits for the control plane before it serves without it.
const JOINED_WITHIN: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// How long an isolated process stays unready. After that it offers to serve again, because the others may be gone.
const ISOLATED_UNREADY_FOR: Duration = Duration::from_secs(300);
/// How long a process may be isolated before it reports a problem. After a pause it reconnects sooner.
const ISOLATION_REPORTED_AFTER: Duration = Duration::from_secs(5);
const ISOLATION_CHECK: Duration = Duration::from_secs(1);
/// How long a stopping voter waits for another node to replace it as a voter.
const RELIEVED_WITHIN: Duration = Duration::from_secs(5);

/// Result of finding the cluster: its bucket, and the control plane recorded there.
pub(super) struct Entered {
    pub(super) bucket: Bucket,
    /// The control plane's generation and the settings for the control log. `None` without the `control-plane` role.
    pub(super) control: Option<(Generation, takt_log::Settings)>,
}

/// This process's membership in a cluster without Kafka: it announces the process and reports whether it is ready.
#[derive(Debug, Clone)]
pub(super) struct Membership {
    node: String,
    following: Following,
    cluster: Arc<BucketCluster>,
    is_introduced: Arc<AtomicBool>,
}

impl Server<'_> {
    /// Checks the cluster's bucket and, with the `control-plane` role, finds the existing control plane in it.
    pub(super) async fn enter(&mut self, cluster: &Cluster) -> Result<Entered> {
        self.ensure_nothing_is_left().await?;
        let (store, root) = takt_store::client(&wire::journal_store(self.settings, cluster))?;
        let settings = wire::bucket(self.settings, cluster);
        // Keep Kafka's checkpoints apart, because a process takes over and ends any process journal that it finds.
        let logs = match self.settings.ingest.kafka {
            Some(_) => root.clone().join("kafka"),
            None => root.clone(),
        };
        let bucket = Bucket::new(Arc::clone(&store), logs, settings, self.journal.clone());
        let target = &self.settings.target;
        if target.has_any(&[Role::ControlPlane, Role::BlockBuilder, Role::Sampler]) {
            let checked = bucket.check().await;
            checked.context("cannot join the cluster: the check of the cluster's bucket failed")?;
        }
        let is_member = target.has(Role::ControlPlane);
        self.stores.check_layout(is_member).await?;
        if !is_member {
            return Ok(Entered {
                bucket,
                control: None,
            });
        }
        let place = Place {
            store,
            dir: root.join("control"),
            restore_after: cluster.restore_after,
        };
        let mut log = self.settings.control.log.clone();
        let generation = place.enter(&mut log, &*self.dial).await?;
        self.stores.note_restore(generation.restored).await;
        let token = &self.settings.control.auth.admin_token_file;
        if log.start != takt_log::Start::Alone && !token.exists() {
            tracing::warn!(file = %token.display(), "creating an admin token that other processes of the cluster will not accept; copy the first process's token file to this path");
        }
        let control = Some((generation, log));
        Ok(Entered { bucket, control })
    }

    /// Fails if the local journal from a standalone run has spans that are not in a block, as a cluster
    /// would not find them.
    async fn ensure_nothing_is_left(&self) -> Result<()> {
        let journal = &self.settings.journal;
        for topic in [Topic::SPANS, Topic::ARRIVALS] {
            if !Local::has_log(&journal.dir, topic)? {
                continue;
            }
            let taken = Local::new(journal.clone(), takt_journal::Metrics::default())
                .take(topic)
                .await?;
            let is_left = taken.cuts.mark() < *taken.log.watch().borrow();
            taken.log.close().await;
            if is_left {
                bail!(
                    "the local journal `{}` has spans that are not yet in a block; to flush them, start once without `cluster.enabled`, wait for `ingest.decision_wait`, and stop with SIGTERM",
                    journal.dir.display()
                );
            }
        }
        Ok(())
    }

    /// Publishes the voters' addresses in the bucket, and chooses the voters.
    pub(super) fn keep_control(&self, generation: Generation, log: &Handle) {
        let (address, stages) = (wire::address(self.settings), &self.stages);
        let choosing = voters::run(log.clone(), address.clone(), stages.control.clone());
        stages.control.spawn("control_voters", choosing);
        let (log, tasks) = (log.clone(), stages.cluster.clone());
        stages.cluster.spawn("control_generation", async move {
            generation.keep(log.clone(), address, tasks).await?;
            voters::relieved(&log, RELIEVED_WITHIN).await;
            Ok::<_, anyhow::Error>(())
        });
    }

    /// Prepares a cluster with journals in the bucket. It opens no journal before [`Server::join_bucket_cluster`].
    pub(super) async fn place_in_bucket(
        &mut self,
        cluster: &Cluster,
        bucket: Bucket,
        parts: PlacementParts<'_>,
    ) -> Result<Placement> {
        if let Nodes::Elsewhere(_) = parts.control.replicas {
            bail!(
                "a cluster without Kafka requires a control plane in every process; remove `control.addresses`"
            );
        }
        let (view, spool) = (parts.lane.view.clone(), self.spool(cluster).await?);
        let catalogues = vec![parts.lane.kept.reader(), parts.lane.dropped.reader()];
        let census = Census::new(ForQueries(bucket.clone()), catalogues);
        let settings = bucket::Settings {
            max_adopted: cluster.max_lanes,
            max_request_bytes: self.settings.journal.max_record_bytes,
            lane: wire::pipeline(self.settings),
        };
        let parts = bucket::Parts {
            peers: self.peers(Journals::Bucket(census.clone()), &view),
            bucket,
            census,
            control: self.control_client(parts.control),
            lane: parts.lane,
            spool: spool.clone(),
            generators: Some(parts.generators),
            meters: takt_meter::Metrics::register(&mut self.registry),
            metrics: bucket::Metrics::register(&mut self.registry),
        };
        let cluster = BucketCluster::new(settings, parts);
        if let Some(spool) = spool {
            let (stages, clock) = (&self.stages.pipeline, Arc::clone(&self.clock));
            let uploading = spool.run(cluster.lanes().clone(), view, clock, stages.sample.clone());
            stages.first_view.spawn(&stages.sample, "spool", uploading);
        }
        Ok(Placement::Bucket(cluster))
    }

    pub(super) fn peers(&mut self, journals: Journals, view: &ViewHandle) -> Peers {
        let (settings, dial) = (self.settings, Arc::clone(&self.dial));
        let own = Identity {
            node: wire::node(settings).to_owned(),
            zone: settings.control.zone.clone(),
            address: wire::address(settings),
        };
        let dial = Box::new(move |address: &str| dial.dial(address).ok());
        Peers::new(own, view.clone(), journals, dial, &mut self.registry)
    }

    /// Opens the local spool for `cluster.ack: disk`. An existing spool is opened in any case, because
    /// it may contain spans.
    async fn spool(&self, cluster: &Cluster) -> Result<Option<Spool>> {
        let (journal, takes_spans) = (&self.settings.journal, cluster.ack == Ack::Disk);
        if !takes_spans && !journal.dir.join(Topic::SPOOL.0).exists() {
            return Ok(None);
        }
        let taken = Local::new(journal.clone(), self.journal.clone())
            .take(Topic::SPOOL)
            .await?;
        Ok(Some(Spool::new(taken, takes_spans)))
    }

    /// Introduces this process to the others, and starts its lanes.
    pub(super) async fn join_bucket_cluster(
        &self,
        cluster: &Arc<BucketCluster>,
        following: &Following,
    ) -> Membership {
        let peers = cluster.peers();
        peers.greet_all().await;
        let (stages, build) = (&self.stages, &self.stages.pipeline.build);
        stages
            .cluster
            .spawn("peers", peers.clone().run(stages.cluster.clone()));
        let membership = Membership {
            node: peers.own().node.clone(),
            following: following.clone(),
            cluster: Arc::clone(cluster),
            is_introduced: Arc::default(),
        };
        let first_view = &stages.pipeline.first_view;
        first_view.spawn(build, "keeper", Arc::clone(cluster).run(build.clone()));
        let (own, problems) = (membership.clone(), self.problems.clone());
        stages
            .receive
            .spawn_until_stopped("introduction", async move {
                own.introduce().await;
                own.report_isolation(&problems).await;
            });
        membership
    }
}

impl Membership {
    /// Announces the `live-store` role, after which other processes route spans here. It first waits until this
    /// process's journal is open and the others have had time to see it, so that spans can be stored without delay.
    async fn introduce(&self) {
        while self.cluster.lanes().own().is_none() {
            sleep(LOOK_EVERY).await;
        }
        let (following, deadline) = (&self.following, Instant::now() + JOINED_WITHIN);
        sleep(LISTING_HOLDS).await;
        let view = || following.view().load();
        let goes_without =
            || following.status().confirmed_at.is_some() && Instant::now() >= deadline;
        while view().rows.get(Resource::Node, "", &self.node).is_none() && !goes_without() {
            sleep(LOOK_EVERY).await;
        }
        self.cluster.peers().greet_all().await;
        following.say(|heartbeat| heartbeat.roles.push(NodeRole::LiveStore.into()));
        while view().members.iter().all(|it| it.node != self.node) && !goes_without() {
            sleep(LOOK_EVERY).await;
        }
        self.is_introduced.store(true, Ordering::Relaxed);
    }

    /// Reports a problem whenever this process is isolated. Never returns.
    async fn report_isolation(&self, problems: &Problems) {
        let problem = Problem::critical(
            format!("Process `{}` is isolated from its cluster", self.node),
            "The cluster is working, but this process receives nothing from the control plane. If this process accepts spans, \
             queries on other processes return partial results. Check the network, `control.tls` and `control.advertise_address`.",
        );
        let mut is_isolated = false;
        loop {
            // A repeated takeover restarts the duration without ending the isolation.
            is_isolated = self
                .cluster
                .isolated_for()
                .is_some_and(|it| is_isolated || it >= ISOLATION_REPORTED_AFTER);
            problems.set("isolated", is_isolated.then(|| problem.clone()));
            sleep(ISOLATION_CHECK).await;
        }
    }
}

impl Standing for Membership {
    fn check(&self) -> Result<String, String> {
        if !self.is_introduced.load(Ordering::Relaxed) {
            return Err(
                "Joining the cluster; see this process's log for what it is waiting for".to_owned(),
            );
        }
        if self
            .cluster
            .isolated_for()
            .is_some_and(|it| it < ISOLATED_UNREADY_FOR)
        {
            return Err("Isolated from the cluster: the other processes are working, but this process receives nothing from the control plane".to_owned());
        }
        takes_work(&self.following.view().load(), &self.node).map(|()| String::new())
    }

    /// Announces that this process is leaving, so that it gets no new spans and another process replaces it as a voter.
    fn leave(&self) {
        self.following.say(|heartbeat| heartbeat.leaving = true);
    }
}

/// Checks that a node accepts new work.
///
/// # Errors
/// Fails if the node is draining.
pub(super) fn takes_work(view: &View, node: &str) -> Result<(), String> {
    match view.node(node).is_some_and(|it| it.is_draining) {
        true => Err(format!(
            "Node is draining; to resume it, run `takt ctl node resume {node}`"
        )),
        false => Ok(()),
    }
}
