//! Detects lost disks and unreadable spans, and serves the list of all recorded losses (ADR 80).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use futures::TryStreamExt as _;
use http::{Method, StatusCode};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _, PutPayload};
use takt_endpoints::responses::{Loss, Losses};
use takt_endpoints::table;
use takt_follower::ViewHandle;
use takt_gateway::EndpointRouter as _;
use takt_journal::bucket::{JournalName, PartitionRole};
use takt_journal::{OpenError, ReadError};
use takt_kit::{Problem, Problems, Tasks};
use takt_lane::quarantine::QuarantineDir;
use takt_model::UnixNano;
use takt_peers::{LossRegistry, SpanLoss};
use takt_placement::bucket::Spool;
use takt_placement::kafka::DataLossReports;
use takt_placement::{Leftovers, Placement, SPOOL_MARKERS};
use tokio::time::{sleep, timeout};

use super::ring::format_time;
use super::{ServerBuilder, wiring};
use crate::config::{ClusterConfig, Settings};

/// Interval at which the process checks whether its list of lost disks is due for a refresh.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which the process looks for the [`SpoolMarker`]s of stopped nodes.
const MARKER_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const MOVE_RETRY_DELAY: Duration = Duration::from_secs(60);
/// Maximum time by which the removal of a [`SpoolMarker`] delays a shutdown.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(6);
/// Pause after a failure to record a loss.
const RECORD_RETRY: Duration = Duration::from_secs(5);

/// Opens the list of lost disks in the block store, and keeps it up to date until `tasks` stop. Returns `None` with
/// Kafka, because a process then keeps no spans on its disk.
pub(super) fn open_disk_losses(
    settings: &Settings,
    problems: &Problems,
    tasks: &Tasks,
) -> Result<Option<DataLossReports>> {
    if settings.kafka.is_some() {
        return Ok(None);
    }
    let (store, prefix) = takt_store::client(&wiring::store_settings(settings))?;
    let dir = prefix.join("@losses");
    let losses = LossRegistry::new(Arc::clone(&store), dir, Some(problems.clone()));
    let polled = losses.clone();
    tasks.spawn_until_stopped("disk_losses", async move {
        loop {
            polled.refresh_if_due().await;
            sleep(POLL_INTERVAL).await;
        }
    });
    Ok(Some(DataLossReports { store, losses }))
}

impl ServerBuilder<'_> {
    /// Records that `node` has lost its local journal. Call this before the process creates a new journal, because the
    /// loss cannot be detected afterwards.
    pub(super) async fn report_lost_disk(&self, node: &str) -> Result<()> {
        let log = JournalName {
            node: node.to_owned(),
            started_ms: self.started.0 / 1_000_000,
            slot: 0,
        };
        let detected = self.clock.now();
        if let Some(reports) = &self.stores.disk_losses {
            let reported = reports.report(&SpanLoss { log, detected }).await;
            reported.context("the local journal is lost, and the loss cannot be recorded; make sure that `storage` is writable, and start again")?;
        }
        Ok(())
    }

    /// Starts a task that records a loss whenever a journal skips a damaged part, or a block builder of `lanes`
    /// quarantines spans.
    pub(super) fn record_unreadable_spans(&self, placement: &Placement, lanes: takt_lane::Metrics) {
        let (reports, journal) = match (placement, &self.stores.disk_losses) {
            // With Kafka, this process's journals contain no kept spans.
            (Placement::Kafka(cluster), _) => (
                cluster.data_loss_reports().clone(),
                takt_journal::Metrics::default(),
            ),
            (_, Some(reports)) => (reports.clone(), self.journal.clone()),
            (_, None) => return,
        };
        let node = wiring::node_name(self.settings).to_owned();
        let (clock, tasks) = (Arc::clone(&self.clock), self.stages.control.clone());
        self.stages.control.spawn("unreadable_spans", async move {
            loop {
                tokio::select! {
                    biased;
                    () = journal.wait_for_loss() => {}
                    () = lanes.wait_for_quarantine() => {}
                    () = tasks.stopped() => return Ok::<(), Infallible>(()),
                }
                let loss = SpanLoss::of_unreadable_spans(&node, clock.now());
                record_loss(&reports, loss, &tasks).await;
            }
        });
    }

    /// Starts a task that makes results partial while a node that has a spool marker is not running (ADR 80). `own` is
    /// the marker of this process.
    pub(super) fn watch_stopped_spools(&self, own: SpoolMarker, view: ViewHandle) {
        let Some(reports) = &self.stores.disk_losses else {
            return;
        };
        let (losses, problems) = (reports.losses.clone(), self.problems.clone());
        let (clock, tasks) = (Arc::clone(&self.clock), &self.stages.cluster);
        tasks.spawn_until_stopped("stopped_spools", async move {
            let mut noticed: BTreeMap<Path, UnixNano> = BTreeMap::new();
            loop {
                sleep(MARKER_CHECK_INTERVAL).await;
                let Some(stopped) = own.list_stopped_nodes(&view).await else {
                    continue;
                };
                // A marker counts only from its second check, because a starting node creates it before it joins.
                let count = noticed.len();
                noticed.retain(|marker, _| stopped.contains(marker));
                if noticed.len() < count {
                    // A node that has returned without its disk has recorded a loss.
                    losses.invalidate();
                }
                losses.set_stopped_spool_time(noticed.values().max().copied());
                let problem = noticed.keys().next().map(stopped_spool_problem);
                problems.set("stopped_spool", problem);
                for marker in stopped {
                    noticed.entry(marker).or_insert_with(|| clock.now());
                }
            }
        });
    }

    /// Returns the locations of spans that a redaction cannot remove. In a cluster, also starts to list this process's
    /// files in the bucket.
    pub(super) fn start_leftover_tracking(&self) -> Result<Leftovers> {
        let settings = self.settings;
        let bucket = match &settings.cluster {
            Some(cluster) => {
                let store = wiring::journal_store_settings(settings, cluster);
                Some(takt_store::client(&store)?)
            }
            None => None,
        };
        let quarantine_dirs = [
            ("set-aside", &self.stores.kept),
            ("set-aside-dropped", &self.stores.dropped),
        ];
        let quarantine_dirs = quarantine_dirs.map(|(name, catalogue)| QuarantineDir {
            path: settings.journal.dir.join(name),
            store: catalogue.store().clone(),
        });
        let node = wiring::node_name(settings);
        let leftovers = Leftovers::new(node, &settings.journal.dir, quarantine_dirs.into(), bucket);

        if !settings.storage.read_only {
            let moving = move_quarantine_files(leftovers.clone());
            self.stages
                .cluster
                .spawn_until_stopped("quarantine_files", moving);
        }
        if settings.cluster.is_some() {
            let tasks = &self.stages.cluster;
            tasks.spawn("leftovers", leftovers.clone().run(tasks.clone()));
        }
        Ok(leftovers)
    }

    /// Returns the route that lists and dismisses lost disks. A read-only process has none.
    pub(super) fn disk_loss_router(&self) -> Router {
        match &self.stores.disk_losses {
            Some(reports) if !self.settings.storage.read_only => router(reports.clone()),
            _ => Router::new(),
        }
    }
}

/// Records a loss, and retries until that succeeds or `tasks` stop.
async fn record_loss(reports: &DataLossReports, loss: SpanLoss, tasks: &Tasks) {
    reports.losses.set_unrecorded_loss(Some(loss.clone()));
    while let Err(error) = reports.report(&loss).await {
        tracing::warn!(%error, "cannot record that acknowledged spans are unreadable");
        if tasks.is_stopped() {
            return;
        }
        let _elapsed = timeout(RECORD_RETRY, tasks.stopped()).await;
    }
    reports.losses.set_unrecorded_loss(None);
}

/// An object in the cluster's bucket that exists while a node's spool may contain spans that are not uploaded yet.
/// A node that finds its marker but no spool has lost its disk.
#[derive(Debug, Clone)]
pub(super) struct SpoolMarker {
    store: Arc<dyn ObjectStore>,
    /// The directory of all nodes' markers.
    dir: Path,
    path: Path,
}

impl SpoolMarker {
    pub(super) fn new(settings: &Settings, cluster: &ClusterConfig) -> Result<Self> {
        let (store, root) = takt_store::client(&wiring::journal_store_settings(settings, cluster))?;
        let dir = root.join(SPOOL_MARKERS);
        let path = dir.clone().join(wiring::node_name(settings));
        Ok(Self { store, dir, path })
    }

    /// Returns the markers of the nodes that are not running. Returns `None` if the bucket is unavailable, or if `view`
    /// does not list this process, and so may not list the other running nodes either.
    async fn list_stopped_nodes(&self, view: &ViewHandle) -> Option<Vec<Path>> {
        let listing = self.store.list(Some(&self.dir));
        let objects: Vec<ObjectMeta> = match listing.try_collect().await {
            Ok(objects) => objects,
            Err(error) => {
                tracing::warn!(%error, "cannot check whether stopped nodes have spans on their disks; retrying");
                return None;
            }
        };
        let view = view.load();
        let nodes = view.nodes.iter().map(|it| it.node.as_str());
        let running: Vec<Path> = nodes.map(|it| self.dir.clone().join(it)).collect();
        let markers = objects.into_iter().map(|it| it.location);
        let stopped = markers.filter(|it| !running.contains(it)).collect();
        running.contains(&self.path).then_some(stopped)
    }

    pub(super) async fn exists(&self) -> Result<bool> {
        match self.store.head(&self.path).await {
            Ok(_) => Ok(true),
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(error)
                .with_context(|| format!("cannot read `{}` in the cluster's bucket", self.path)),
        }
    }

    pub(super) async fn exists_for_any_node(&self) -> Result<bool> {
        let mut listing = self.store.list(Some(&self.dir));
        let first = listing.try_next().await;
        let first =
            first.with_context(|| format!("cannot list `{}` in the cluster's bucket", self.dir))?;
        Ok(first.is_some())
    }

    pub(super) async fn create(&self) -> Result<()> {
        let put = self.store.put(&self.path, PutPayload::new()).await;
        put.with_context(|| format!("cannot write `{}` to the cluster's bucket", self.path))?;
        Ok(())
    }

    /// Runs `uploading`, the upload task of `spool`. Then removes the marker, unless spans remain in the spool.
    pub(super) async fn remove_after(
        self,
        uploading: impl Future<Output = Result<(), ReadError>>,
        spool: Spool,
    ) -> Result<(), ReadError> {
        uploading.await?;
        if spool.is_uploaded() {
            match timeout(REMOVE_TIMEOUT, self.store.delete(&self.path)).await {
                Ok(Ok(()) | Err(object_store::Error::NotFound { .. })) => {}
                failure => {
                    tracing::warn!(?failure, path = %self.path, "cannot record that all spans are uploaded; if this process restarts with an empty disk, Takt reports a loss");
                }
            }
        }
        Ok(())
    }
}

/// Moves the quarantine files of release 0.3.0 to the store, and retries until that succeeds.
async fn move_quarantine_files(leftovers: Leftovers) {
    while let Err(error) = leftovers.move_quarantine_files().await {
        tracing::warn!(%error, "cannot move quarantined spans to the store; retrying");
        sleep(MOVE_RETRY_DELAY).await;
    }
}

fn stopped_spool_problem(marker: &Path) -> Problem {
    let node = marker.filename().unwrap_or_default();
    Problem::warning(
        format!("Node `{node}` stopped, and may have spans that are only on its disk"),
        format!(
            "Queries whose time range starts before Takt noticed this return partial results. Start the node again. \
             If its disk is gone for good, delete `{marker}` from the cluster's bucket to accept the loss."
        ),
    )
}

/// Returns the route that lists and dismisses the losses in `reports`.
pub(super) fn router(reports: DataLossReports) -> Router {
    let losses = async |State(reports): State<DataLossReports>, method: Method| {
        losses_response(match method {
            Method::DELETE => reports.dismiss().await,
            _ => reports.list().await,
        })
    };
    Router::new()
        .endpoint(&table::LOSSES, losses)
        .with_state(reports)
}

fn losses_response(losses: Result<Vec<SpanLoss>, OpenError>) -> Response {
    let show = |loss: &SpanLoss| {
        let detected = format_time(loss.detected);
        let topic = match loss.log.partition_role() {
            None => {
                let node = loss.log.node.clone();
                return Loss::Disk { detected, node };
            }
            Some(PartitionRole::Sample) => "arrivals",
            Some(_) => "spans",
        };
        Loss::Kafka {
            detected,
            partition: loss.log.slot,
            topic: topic.to_owned(),
        }
    };
    match losses {
        Ok(losses) => {
            let losses = losses.iter().map(show).collect();
            Json(Losses { losses }).into_response()
        }
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response(),
    }
}
