//! Detects disks that were lost with acknowledged spans, and serves the list of all recorded losses (ADR 123).

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use http::StatusCode;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutPayload};
use serde_json::json;
use takt_journal::bucket::{JournalName, PartitionRole};
use takt_journal::{OpenError, ReadError};
use takt_kit::{Problems, Tasks};
use takt_peers::{LossRegistry, SpanLoss};
use takt_placement::bucket::Spool;
use takt_placement::kafka::DataLossReports;
use takt_placement::{Leftovers, SPOOL_MARKERS};
use tokio::time::{sleep, timeout};

use super::ring::format_time;
use super::{ServerBuilder, wiring};
use crate::config::{ClusterConfig, Settings};

/// Interval at which the process checks whether its list of lost disks is due for a refresh.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum time by which the removal of a [`SpoolMarker`] delays a shutdown.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Opens the list of lost disks in the block store, and keeps it up to date until `tasks` stop. Returns `None` with
/// Kafka, because a process then keeps no spans on its disk.
pub(super) fn open_disk_losses(
    settings: &Settings,
    problems: &Problems,
    tasks: &Tasks,
) -> Result<Option<DataLossReports>> {
    if settings.ingest.kafka.is_some() {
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
        let lanes = wiring::ingestion_lane_settings(settings);
        let quarantine_dirs = vec![
            lanes.kept.builder.quarantine_dir,
            lanes.dropped.builder.quarantine_dir,
        ];
        let node = wiring::node_name(settings);
        let leftovers = Leftovers::new(node, &settings.journal.dir, quarantine_dirs, bucket);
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

/// An object in the cluster's bucket that exists while a node's spool may contain spans that are not uploaded yet.
/// A node that finds its marker but no spool has lost its disk.
#[derive(Debug)]
pub(super) struct SpoolMarker {
    store: Arc<dyn ObjectStore>,
    path: Path,
}

impl SpoolMarker {
    pub(super) fn new(settings: &Settings, cluster: &ClusterConfig) -> Result<Self> {
        let (store, root) = takt_store::client(&wiring::journal_store_settings(settings, cluster))?;
        let path = root.join(SPOOL_MARKERS).join(wiring::node_name(settings));
        Ok(Self { store, path })
    }

    pub(super) async fn exists(&self) -> Result<bool> {
        match self.store.head(&self.path).await {
            Ok(_) => Ok(true),
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(error)
                .with_context(|| format!("cannot read `{}` in the cluster's bucket", self.path)),
        }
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

/// Returns the route that lists and dismisses the losses in `reports`.
pub(super) fn router(reports: DataLossReports) -> Router {
    let losses =
        get(async |State(reports): State<DataLossReports>| losses_response(reports.list().await))
            .delete(async |State(reports): State<DataLossReports>| {
                losses_response(reports.dismiss().await)
            });
    Router::new()
        .route("/partition/losses", losses)
        .with_state(reports)
}

fn losses_response(losses: Result<Vec<SpanLoss>, OpenError>) -> Response {
    let show = |loss: &SpanLoss| {
        let detected = format_time(loss.detected);
        let topic = match loss.log.partition_role() {
            None => return json!({ "node": loss.log.node, "detected": detected }),
            Some(PartitionRole::Sample) => "arrivals",
            Some(_) => "spans",
        };
        json!({ "topic": topic, "partition": loss.log.slot, "detected": detected })
    };
    match losses {
        Ok(losses) => {
            Json(json!({ "losses": Vec::from_iter(losses.iter().map(show)) })).into_response()
        }
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response(),
    }
}
