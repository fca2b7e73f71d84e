//! The object store of this process, and the check that the process owns it.

use std::path::{PathBuf, absolute};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use prometheus_client::registry::Registry;
use takt_journal::{LocalJournals, Topic};
use takt_kit::{Clock, Problems, SettingsFreshness, Tasks};
use takt_model::Revision;
use takt_placement::kafka::DataLossReports;
use takt_reconcile::installation::{
    self, CHECK_INTERVAL, ClusterDataLocation, ControlStateSource, StorageLayout, StoreLocation,
    StoreOwnershipChecker,
};
use takt_store::shared::{self, SharedCaches};
use takt_store::{Catalogue, Store};

use super::cluster::deployment;
use super::{ServerBuilder, losses, wiring};
use crate::config::{self, Backend, Settings};

/// Time between two tests of a bucket's conditional writes, until one passes.
const RETEST_AFTER: Duration = Duration::from_secs(30);

pub(super) struct ObjectStoreHandles {
    pub(super) kept: Catalogue,
    /// Catalogue of the blocks that contain the traces that sampling has dropped.
    pub(super) dropped: Catalogue,
    /// The disks that were lost with acknowledged spans. `None` with Kafka.
    pub(super) disk_losses: Option<DataLossReports>,
    /// Whether the store has newer settings than this process.
    pub(super) freshness: SettingsFreshness,
    /// Handle for the store's ownership records. `None` in read-only mode, and after
    /// `start_ownership_monitor` takes it.
    installation: Option<StoreOwnershipChecker>,
    is_bucket: bool,
    problems: Problems,
}

impl ObjectStoreHandles {
    /// Creates the store client and the catalogues, without waiting for the store.
    pub(super) fn open(
        settings: &Settings,
        clock: &Arc<dyn Clock>,
        problems: &Problems,
        tasks: &Tasks,
        registry: &mut Registry,
    ) -> Result<Self> {
        let metrics = takt_store::Metrics::register(registry);
        let of_caches = shared::Metrics::register(registry);
        let caches = SharedCaches::start(settings.caches.clone(), &of_caches, tasks);
        for warning in settings.warnings() {
            tracing::warn!("{}; {}", warning.summary, warning.detail);
        }
        let store = Store::open(&settings.storage, metrics.clone())?;
        let mut store = store
            .with_shared_caches(caches)
            .with_problems(problems.clone());
        let (mut installation, mut freshness) = (None, SettingsFreshness::default());
        if !settings.storage.read_only {
            let own = installation_settings(settings)?;
            let own = StoreOwnershipChecker::new(own, problems.clone(), Arc::clone(clock));
            store = store.with_access(own.store_access());
            freshness = own.settings_freshness();
            installation = Some(own);
        }
        let catalogue =
            |store, metrics| Catalogue::new(store, settings.catalogue, Arc::clone(clock), metrics);
        Ok(Self {
            dropped: catalogue(
                store.with_sub_prefix("dropped"),
                takt_store::Metrics::default(),
            ),
            kept: catalogue(store, metrics),
            disk_losses: losses::open_disk_losses(settings, problems, tasks)?,
            freshness,
            installation,
            is_bucket: !matches!(settings.storage.backend, Backend::Local { .. }),
            problems: problems.clone(),
        })
    }

    /// Checks that this process's storage settings match the cluster's. `is_member` says whether this process has the
    /// `control-plane` role. Without that role, an unreachable bucket causes only a warning, and the check runs later.
    pub(super) async fn check_layout_matches_cluster(&mut self, is_member: bool) -> Result<()> {
        let Some(installation) = &mut self.installation else {
            return Ok(());
        };
        match installation.check_storage_layout(is_member).await {
            Err(error) if !is_member && !error.is_misconfiguration() => {
                tracing::warn!(%error, "cannot compare the storage settings with the cluster's yet");
                Ok(())
            }
            // The error's message already includes its cause, so drop the source.
            checked => checked.map_err(|error| anyhow::anyhow!("{error}")),
        }
    }

    pub(super) async fn record_control_log_restore(&mut self, revision: Option<Revision>) {
        if let Some((installation, revision)) = self.installation.as_mut().zip(revision) {
            installation.record_log_restore(revision).await;
        }
    }

    pub(super) fn set_saved_view(&mut self, revision: Revision) {
        if let Some(installation) = &mut self.installation {
            installation.set_saved_view(revision);
        }
    }

    pub(super) async fn start_ownership_monitor(
        &mut self,
        control: ControlStateSource,
        tasks: &Tasks,
    ) {
        if let Some(installation) = self.installation.take() {
            installation.start_monitor(control, tasks).await;
            if self.is_bucket {
                let test = monitor_conditional_writes(self.kept.clone(), self.problems.clone());
                tasks.spawn_until_stopped("conditional_writes", test);
            }
        }
    }
}

/// Repeatedly tests whether the bucket supports conditional writes, and reports a problem while the test shows one.
/// Returns after the first test without a problem.
async fn monitor_conditional_writes(catalogue: Catalogue, problems: Problems) {
    loop {
        match catalogue.store().probe_conditional_writes().await {
            Ok(found) => {
                let problem = found.problem();
                let has_passed = problem.is_none();
                problems.set("conditional_writes", problem);
                if has_passed {
                    return;
                }
            }
            Err(error) => tracing::debug!(%error, "cannot test conditional writes; retrying"),
        }
        tokio::time::sleep(RETEST_AFTER).await;
    }
}

impl ServerBuilder<'_> {
    /// Restores a standalone process's control log from the backup in the object store, if the local log is lost. This
    /// may wait until the store is reachable, or until the installation that owns the store stops sending heartbeats.
    ///
    /// Also reports a loss of spans if the journal is gone after a crash, and fails if a cluster
    /// has left spans behind.
    pub(super) async fn restore_control_log(&mut self) -> Result<()> {
        Box::pin(deployment::check_local_disk(self.settings)).await?;
        let control = &self.settings.control;
        let installation = self.stores.installation.as_mut();
        if let Some(installation) = installation.filter(|_| control.addresses.is_empty()) {
            let restored = installation.restore_log(&control.log).await;
            restored.map_err(|error| anyhow::anyhow!("{error}"))?;
            let journal = &self.settings.journal.dir;
            if !LocalJournals::has_log(journal, Topic::SPANS)? {
                if Box::pin(installation.has_crashed()).await {
                    Box::pin(self.report_lost_disk("single-process")).await?;
                }
                // The journal must exist before the first heartbeat, or a failed start would look like a lost disk.
                let spans = journal.join(Topic::SPANS.0);
                takt_kit::file::create_private_dir(&spans).with_context(|| {
                    format!("cannot create `{}`; check `journal.dir`", spans.display())
                })?;
            }
        }
        Ok(())
    }
}

/// Builds the settings for tracking which installation owns the store. They include clients for the block location
/// and, in a cluster, for the journal location.
///
/// # Errors
/// Fails if no store client can be created from the settings.
pub(crate) fn installation_settings(settings: &Settings) -> Result<installation::Settings> {
    let (backend, control) = (&settings.storage.backend, &settings.control);
    let location = |of_client: takt_store::Settings, path: &PathBuf| -> Result<StoreLocation> {
        let (store, prefix) = takt_store::client(&of_client)?;
        let name = path.components().as_path().display().to_string();
        let is_local = matches!(of_client.backend, Backend::Local { .. });
        Ok(StoreLocation {
            store,
            prefix,
            directory: is_local.then(|| path.clone()),
            name,
        })
    };
    let blocks = backend_path(backend)?;
    let cluster = settings.cluster.as_ref().map(|cluster| -> Result<_> {
        let path = backend_path(&cluster.journal_backend(backend))?;
        Ok(ClusterDataLocation {
            location: location(wiring::journal_store_settings(settings, cluster), &path)?,
            layout: StorageLayout::new(&blocks, &path),
        })
    });
    let node = control.node.clone().or_else(config::host_name);
    Ok(installation::Settings {
        blocks: location(wiring::store_settings(settings), &blocks)?,
        cluster: cluster.transpose()?,
        dir: absolute(&control.log.dir)?,
        has_local_state: control.log.file_path().exists() || control.view_dir.exists(),
        node: node.unwrap_or_else(|| "localhost".to_owned()),
        maintains_blocks: settings.compaction.is_some() || settings.cluster.is_some(),
        period: CHECK_INTERVAL,
    })
}

fn backend_path(backend: &Backend) -> std::io::Result<PathBuf> {
    match backend {
        Backend::Local { path } => absolute(path),
        bucket => Ok(config::storage_path(bucket)),
    }
}

#[cfg(test)]
mod tests {
    use takt_kit::SystemClock;
    use takt_testkit::{Bucket, eventually};

    use super::*;

    #[tokio::test]
    async fn a_bucket_that_rejects_conditional_writes_is_a_problem_until_it_accepts_them() {
        let (bucket, dir) = (
            Bucket::start(0).await.unwrap(),
            tempfile::tempdir().unwrap(),
        );
        bucket.reject_conditions(true);
        let file = dir.path().join("takt.yaml");
        let text = format!(
            "data_dir: {}\n\
             storage: {{ backend: s3, s3: {{ bucket: b, endpoint: '{}', insecure: true, access_key: a, secret_key: b }} }}",
            dir.path().display(),
            bucket.address()
        );
        std::fs::write(&file, text).unwrap();
        let settings = Box::new(config::load(Some(file.as_path()), None).unwrap().settings);
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let (problems, tasks) = (Problems::default(), Tasks::default());
        let mut registry = Registry::default();
        let mut stores =
            ObjectStoreHandles::open(&settings, &clock, &problems, &tasks, &mut registry).unwrap();
        Box::pin(
            stores.start_ownership_monitor(ControlStateSource::View(Box::new(|| None)), &tasks),
        )
        .await;

        let is_reported = || {
            let own = problems.local_problems();
            own.iter()
                .any(|it| it.summary.contains("conditional writes"))
        };
        let reported = eventually(Duration::from_secs(30), || async {
            anyhow::ensure!(is_reported(), "there is no problem");
            Ok(())
        });
        reported.await.unwrap();

        bucket.reject_conditions(false);
        monitor_conditional_writes(stores.kept.clone(), problems.clone()).await;
        assert!(!is_reported());
    }
}
