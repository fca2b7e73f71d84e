//! One Takt process without its receivers and its query API, wired as `takt serve` wires it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use object_store::ObjectStore;
use prometheus_client::registry::Registry;
use takt_domain::overrides::{Command, OverridesCommand};
use takt_domain::{CommandId, OverrideLayer};
use takt_follower::{FollowerHandle, ReplicaSelector, UnknownTenantPolicy};
use takt_kit::{Clock, Problems, Tasks};
use takt_lane::Lanes;
use takt_model::Limits;
use takt_placement::{Leftovers, Placement};
use takt_reconcile::installation::{
    self, ControlStateSource, StoreLocation, StoreOwnershipChecker,
};
use takt_server::ControlServices;
use takt_store::{Catalogue, Store, catalogue};
use takt_testkit::StoreProxy;

/// The interval of the ownership check.
pub(crate) const PERIOD: Duration = Duration::from_millis(500);
/// The retention that an installation has until its operator sets one.
pub(crate) const DEFAULT_RETENTION: Duration = Duration::from_hours(12);

/// What a process is started with.
#[derive(Debug, Clone)]
pub(crate) struct ProcessSetup {
    pub(crate) dir: PathBuf,
    pub(crate) objects: Arc<dyn ObjectStore>,
    pub(crate) prefix: &'static str,
    pub(crate) clock: Arc<dyn Clock>,
}

impl ProcessSetup {
    pub(crate) fn log_file(&self) -> PathBuf {
        takt_log::Settings::new(self.dir.clone()).file_path()
    }

    pub(crate) fn installation(&self, problems: Problems) -> StoreOwnershipChecker {
        let settings = installation::Settings {
            blocks: StoreLocation {
                store: Arc::clone(&self.objects),
                prefix: self.prefix.into(),
                directory: None,
                name: self.prefix.to_owned(),
            },
            cluster: None,
            dir: self.dir.clone(),
            has_local_state: self.log_file().exists(),
            node: "host".to_owned(),
            maintains_blocks: true,
            period: PERIOD,
        };
        StoreOwnershipChecker::new(settings, problems, Arc::clone(&self.clock))
    }

    pub(crate) fn store(&self) -> Store {
        let (objects, metrics) = (Arc::clone(&self.objects), takt_store::Metrics::default());
        Store::from_client(objects, self.prefix.into(), 1 << 20, metrics)
    }

    pub(crate) fn catalogue(&self, store: Store) -> Catalogue {
        let settings = catalogue::Settings {
            poll: Duration::ZERO,
            ..catalogue::Settings::default()
        };
        let metrics = takt_store::Metrics::default();
        Catalogue::new(store, settings, Arc::clone(&self.clock), metrics)
    }
}

pub(crate) struct Process {
    pub(crate) catalogue: Catalogue,
    pub(crate) problems: Problems,
    pub(crate) following: FollowerHandle,
    pub(crate) clock: Arc<dyn Clock>,
    log: takt_log::LogHandle,
    services: ControlServices,
    /// Its connection to the store, which a crash cuts first.
    link: StoreProxy,
    /// Task groups, in shutdown order.
    stages: [Tasks; 2],
}

impl Process {
    /// Starts everything but the maintenance of blocks.
    pub(crate) async fn start(setup: &ProcessSetup) -> Result<Self> {
        let link = StoreProxy::new(Arc::clone(&setup.objects), Duration::ZERO);
        let setup = ProcessSetup {
            objects: Arc::new(link.clone()),
            ..setup.clone()
        };
        let clock = || Arc::clone(&setup.clock);
        let (problems, registry) = (Problems::default(), &mut Registry::default());
        let stages = [Tasks::default(), Tasks::default()];
        let [first, control] = &stages;
        let mut installation = setup.installation(problems.clone());
        let catalogue = setup.catalogue(setup.store().with_access(installation.store_access()));
        let settings = takt_log::Settings {
            // A single voter has no use for frequent heartbeats, and they would take most of a run's time.
            election_timeout: Duration::from_secs(2),
            ..takt_log::Settings::new(setup.dir.clone())
        };
        installation.restore_log(&settings).await?;
        let log = takt_log::open(
            settings,
            takt_log::LogDependencies::new(clock()),
            control,
            registry,
        )
        .await?;
        let replica = ControlStateSource::Replica {
            log: log.clone(),
            cluster_backup: None,
        };
        installation.start_monitor(replica, first).await;
        let views = takt_views::Settings::default();
        let views = takt_views::Views::start(log.clone(), views, control, registry).await?;
        let settings = takt_reconcile::Settings::default();
        let (reconciler, presence, _) =
            takt_reconcile::Reconciler::new(settings, log.clone(), clock(), registry);
        control.spawn("reconciler", reconciler.run(control.clone()));
        let base = Limits {
            block_retention: DEFAULT_RETENTION,
            ..Limits::default()
        };
        let services = ControlServices::new(log.clone(), views, clock(), base.clone());
        let services = services.with_heartbeat_tracker(presence);
        let settings = takt_follower::Settings {
            dir: setup.dir.join("view"),
            base,
            unknown: UnknownTenantPolicy::Accept,
            default_block_format: takt_model::BlockFormat::Native,
            heartbeat: Default::default(),
        };
        let sources = vec![services.subscription_service()];
        let following =
            takt_follower::start_follower(settings, sources, clock(), control, registry)?;
        let is_following = following
            .wait_until_connected(Duration::from_secs(10))
            .await;
        ensure!(is_following, "the process has no view");
        Ok(Self {
            catalogue,
            problems,
            following,
            clock: clock(),
            log,
            services,
            link,
            stages,
        })
    }

    /// Starts the planner and a worker.
    pub(crate) fn start_maintenance(&self) {
        let settings = takt_compact::Settings {
            busy_interval: Duration::from_secs(1),
            idle_interval: Duration::from_secs(1),
            poll_interval: Duration::from_millis(900),
            verify_within: Duration::ZERO,
            ..takt_compact::Settings::default()
        };
        let parts = takt_compact::CompactorContext {
            settings,
            catalogue: self.catalogue.clone(),
            view: self.following.view().clone(),
            placement: Placement::Local(Lanes::default()),
            holders: takt_compact::Holders::empty(self.catalogue.store()),
            leftovers: Leftovers::default(),
            dropped: None,
            clock: Arc::clone(&self.clock),
            metrics: takt_compact::Metrics::default(),
            problems: self.problems.clone(),
        };
        let replicas = ReplicaSelector::new(vec![self.services.in_process_router("worker")]);
        let (control, tasks) = (
            takt_compact::JobClient::new(replicas, "worker"),
            &self.stages[0],
        );
        let _progress = takt_compact::spawn_planner(parts.clone(), control.clone(), tasks);
        takt_compact::spawn_worker(parts, control, tasks);
    }

    pub(crate) fn retention(&self) -> Duration {
        self.following.view().load().defaults.block_retention
    }

    pub(crate) async fn set_retention(&self, retention: Duration) -> Result<()> {
        let value = takt_model::format_duration(retention);
        let command = Command {
            layer: OverrideLayer::Defaults,
            change: OverridesCommand::Replace {
                fields: [("compaction.block_retention".to_owned(), value)].into(),
            },
            if_match: None,
        };
        let proposal = takt_log::Proposal {
            id: CommandId(takt_kit::ids::random_uuid()),
            actor: "operator".to_owned(),
            fingerprint: None,
            command: command.into(),
            dry_run: false,
        };
        let revision = self.log.propose(proposal).await?.revision;
        ensure!(
            self.following.wait_for_revision(revision).await,
            "the view is stuck"
        );
        Ok(())
    }

    /// Whether a problem with these words in its summary is reported.
    pub(crate) fn has_problem(&self, words: &str) -> bool {
        let problems = self.problems.local_problems();
        problems.iter().any(|it| it.summary.contains(words))
    }

    /// Stops the process. If `crashes`, first disconnects it from the store.
    pub(crate) async fn stop(&self, crashes: bool) -> Result<()> {
        self.link.set_unavailable(crashes);
        for stage in &self.stages {
            stage.stop();
            let busy = stage.drain(Duration::from_secs(60)).await;
            ensure!(busy.is_empty(), "{busy:?} do not stop");
        }
        Ok(())
    }
}

pub(crate) fn copy_dir(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => copy_dir(&entry.path(), &target)?,
            false => drop(std::fs::copy(entry.path(), target)?),
        }
    }
    Ok(())
}
