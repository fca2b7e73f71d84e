//! Store, control plane and workers, each of which can be taken away.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use axum::Router;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse as _;
use futures::TryStreamExt as _;
use http::StatusCode;
use object_store::memory::InMemory;
use object_store::path::Path;
use prometheus_client::registry::Registry;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use takt_block::BlockSpec;
use takt_compact::JobClient;
use takt_compact::plan::due_for_retention;
use takt_follower::{ReplicaSelector, Tenant, TenantState, View, ViewHandle};
use takt_journal::{JournalEngine as _, LocalJournals, Topic};
use takt_kit::{Clock as _, ManualClock, Tasks};
use takt_lane::{Lane, LaneStageTasks, LiveAndBuilderSettings, builder};
use takt_model::{Limits, TenantId, TimeRange, UnixNano};
use takt_placement::{Leftovers, Placement};
use takt_store::{Catalogue, Store, catalogue};
use takt_testkit::StoreProxy;
use takt_trace::{Column, Projection};
use tempfile::TempDir;

use crate::spans::{SPANS, spans_for_step};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long a span may outlive its retention. A day's blocks are merged and expire together.
const SLACK: Duration = Duration::from_secs(27 * 3600);
/// Maximum real time to wait for retention. If an outage has swallowed a job's result, the job stays leased for a minute of real
/// time, because the control plane times leases on a monotonic clock.
const RETENTION_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) struct World {
    clock: ManualClock,
    begun: UnixNano,
    shim: StoreProxy,
    objects: Arc<InMemory>,
    control: Router,
    control_away: Arc<AtomicBool>,
    view: ViewHandle,
    lane: Lane,
    /// The tenant and step of each block that could not be stored yet.
    late: Vec<(TenantId, usize)>,
    /// How many steps there were.
    steps: u64,
    tasks: Tasks,
    _dir: TempDir,
}

#[derive(Debug, Default)]
pub(crate) struct RunTotals {
    pub(crate) written: u64,
    pub(crate) kept: u64,
    pub(crate) blocks: usize,
    pub(crate) objects: usize,
    pub(crate) bytes: u64,
}

impl World {
    pub(crate) async fn start(tenants: &[TenantId]) -> anyhow::Result<Self> {
        let begun = UnixNano::from_secs(1_800_000_000);
        let clock = ManualClock::new(begun);
        let objects = Arc::new(InMemory::new());
        let shim =
            StoreProxy::new(objects.clone(), Duration::ZERO).with_clock(Arc::new(clock.clone()));
        let (dir, tasks) = (tempfile::tempdir()?, Tasks::default());
        let control_away = Arc::new(AtomicBool::new(false));
        let control = start_control_plane(dir.path(), &clock, &tasks).await?;
        let away = Arc::clone(&control_away);
        let gate = from_fn(move |request, next: Next| {
            let away = away.load(Ordering::SeqCst);
            async move {
                match away {
                    true => StatusCode::SERVICE_UNAVAILABLE.into_response(),
                    false => next.run(request).await,
                }
            }
        });
        let view = View {
            tenants: tenants
                .iter()
                .enumerate()
                .map(tenant_with_retention)
                .collect(),
            ..View::default()
        };
        let view = ViewHandle::new(view);
        let journal = takt_journal::Settings::in_dir(&dir.path().join("journal"));
        let taken = LocalJournals::new(journal, takt_journal::Metrics::default());
        let taken = taken.open(Topic::SPANS).await?;
        let builder = builder::Settings {
            max_block_age: DAY,
            check_period: Duration::from_millis(50),
            write_bytes: 1 << 20,
        };
        let catalogue = new_catalogue(&shim, &clock);
        let parts = takt_lane::LaneDeps {
            kept: catalogue.clone(),
            dropped: catalogue,
            shard_sizes: takt_lane::ShardSizes::default(),
            view: view.clone(),
            clock: Arc::new(clock.clone()),
            metrics: takt_lane::Metrics::default(),
        };
        let stages = LaneStageTasks {
            build: tasks.clone(),
            live: tasks.clone(),
            ..LaneStageTasks::default()
        };
        let cx = takt_lane::LaneContext {
            deps: &parts,
            stages: &stages,
            epoch: None,
        };
        let live = takt_live::Settings::default();
        Ok(Self {
            lane: Lane::start_builder(taken, None, LiveAndBuilderSettings { live, builder }, &cx),
            clock,
            begun,
            shim,
            objects,
            control: control.layer(gate),
            control_away,
            view,
            late: Vec::new(),
            steps: 0,
            tasks,
            _dir: dir,
        })
    }

    pub(crate) fn advance(&self, by: Duration) {
        self.clock.advance(by);
    }

    /// Starts a compaction planner and a worker. Stopping the returned tasks kills them in the middle of their work.
    pub(crate) fn spawn_worker(&self) -> Tasks {
        let tasks = self.tasks.child();
        let settings = takt_compact::Settings {
            memory_bytes: 64 << 20,
            busy_interval: Duration::from_millis(20),
            idle_interval: Duration::from_millis(200),
            grace: Duration::from_secs(3600),
            retention_grace: Duration::from_secs(3600),
            poll_interval: Duration::from_millis(5),
            verify_within: DAY,
            ..takt_compact::Settings::default()
        };
        let catalogue = new_catalogue(&self.shim, &self.clock);
        let parts = takt_compact::CompactorContext {
            settings,
            holders: takt_compact::Holders::empty(catalogue.store()),
            catalogue,
            view: self.view.clone(),
            placement: Placement::Local(self.lane.clone().into()),
            leftovers: Leftovers::default(),
            dropped: None,
            clock: Arc::new(self.clock.clone()),
            metrics: takt_compact::Metrics::default(),
            problems: takt_kit::Problems::default(),
        };
        let control = JobClient::new(ReplicaSelector::new(vec![self.control.clone()]), "worker");
        let _progress = takt_compact::spawn_planner(parts.clone(), control.clone(), &tasks);
        takt_compact::spawn_worker(parts, control, &tasks);
        tasks
    }

    /// Makes the store and the control plane unavailable, each in about one step in ten, except near the end.
    pub(crate) fn inject_outages(&self, rng: &mut SmallRng, step: usize, steps: usize) {
        let is_last = step * 10 > steps * 9;
        self.shim
            .set_unavailable(!is_last && rng.random_ratio(1, 10));
        let away = !is_last && rng.random_ratio(1, 10);
        self.control_away.store(away, Ordering::SeqCst);
    }

    pub(crate) fn end_outages(&self) {
        self.shim.set_unavailable(false);
        self.control_away.store(false, Ordering::SeqCst);
    }

    /// Stores a tenant's block for a step, or queues it until the store is available.
    pub(crate) async fn write(&mut self, tenant: &TenantId, step: usize) -> anyhow::Result<()> {
        self.steps = self.steps.max(step as u64 + 1);
        self.late.push((tenant.clone(), step));
        self.write_pending().await
    }

    async fn write_pending(&mut self) -> anyhow::Result<()> {
        let store = new_catalogue(&self.shim, &self.clock).store().clone();
        while let Some((tenant, step)) = self.late.last().cloned() {
            let end = self.step_time(step as u64);
            let spec = BlockSpec {
                arrived: Some(TimeRange { start: end, end }),
                ..BlockSpec::new(takt_kit::ids::new_block_id(&self.clock), tenant)
            };
            let block = takt_block::write(&spans_for_step(step as u64, end)?, &spec)?;
            if store.put_block(&block).await.is_err() {
                return Ok(());
            }
            self.late.pop();
        }
        Ok(())
    }

    fn step_time(&self, step: u64) -> UnixNano {
        self.begun
            .plus(crate::STEP * u32::try_from(step + 1).unwrap_or(u32::MAX))
    }

    /// Advances the clock an hour at a time until the store's contents stop changing, and no block is due for retention.
    pub(crate) async fn wait_until_idle(&mut self, tenants: &[TenantId]) -> anyhow::Result<()> {
        self.write_pending().await?;
        ensure!(self.late.is_empty(), "blocks are not stored");
        let mut quiet = 0;
        while quiet < 10 {
            let before = self.objects_and_bytes().await?;
            self.advance(Duration::from_secs(3600));
            tokio::time::sleep(Duration::from_millis(1500)).await;
            tokio::time::timeout(RETENTION_TIMEOUT, self.wait_for_retention(tenants))
                .await
                .context("blocks are still due for retention")??;
            quiet = if self.objects_and_bytes().await? == before {
                quiet + 5
            } else {
                0
            };
        }
        Ok(())
    }

    /// Waits until each tenant has no block that is due for retention.
    async fn wait_for_retention(&self, tenants: &[TenantId]) -> anyhow::Result<()> {
        let catalogue = new_catalogue(&self.shim, &self.clock);
        for tenant in tenants {
            let limits = Arc::clone(self.view.load().limits(tenant));
            loop {
                let blocks = catalogue.refresh(tenant).await?;
                let now = self.clock.now();
                if due_for_retention(&blocks, catalogue.store(), &limits, now).is_empty() {
                    break;
                }
                // The backoff of a failed job passes only on the manual clock.
                self.advance(Duration::from_secs(5));
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        Ok(())
    }

    async fn objects_and_bytes(&self) -> anyhow::Result<(usize, u64)> {
        let all: Vec<_> = object_store::ObjectStore::list(&*self.objects, None)
            .try_collect()
            .await?;
        Ok((all.len(), all.iter().map(|object| object.size).sum()))
    }

    /// Checks that retained spans are stored once, expired spans are gone, and few unused objects remain.
    pub(crate) async fn check(&self, tenants: &[TenantId]) -> anyhow::Result<RunTotals> {
        let catalogue = new_catalogue(&self.shim, &self.clock);
        let now = self.clock.now();
        let mut run_totals = RunTotals::default();
        for tenant in tenants {
            let retention = self.view.load().limits(tenant).block_retention;
            let blocks = catalogue.refresh(tenant).await?;
            ensure!(blocks.unreadable.is_empty(), "{:?}", blocks.unreadable);
            let mut found = BTreeMap::<u64, usize>::new();
            let mut stripes = Vec::new();
            for meta in &blocks.metas {
                stripes.extend(catalogue.store().read_stripes(meta).await?.iter().cloned());
            }
            for stripe in &stripes {
                let opened = catalogue.store().open_cached(stripe).await?;
                for group in 0..opened.group_count() {
                    let ids = Projection::only([Column::SpanId]);
                    let spans = catalogue.store().read_columns(
                        &opened,
                        group,
                        &ids,
                        takt_block::RowSelector::All,
                        takt_kit::spawn_blocking,
                    );
                    for id in &spans.await?.span_id {
                        *found.entry(u64::from_be_bytes(id.0)).or_default() += 1;
                    }
                }
            }
            let steps = (now.since(self.begun).as_secs()) / crate::STEP.as_secs();
            for step in 0..steps {
                let age = now.since(self.step_time(step));
                for id in step * SPANS + 1..=(step + 1) * SPANS {
                    let times = found.remove(&id).unwrap_or(0);
                    let is_right = match age {
                        age if age < retention => times == 1 || step >= self.steps,
                        age if age > retention + SLACK => times == 0,
                        _ => times <= 1,
                    };
                    ensure!(
                        is_right,
                        "{tenant}: span {id}, {age:?} old, is there {times} times; it is kept for {retention:?}"
                    );
                    run_totals.kept += times as u64;
                }
            }
            ensure!(found.is_empty(), "{tenant}: spans that nobody wrote");
            run_totals.written += self.steps * SPANS;
            run_totals.blocks += blocks.metas.len();
        }
        (run_totals.objects, run_totals.bytes) = self.objects_and_bytes().await?;
        // Each block has three objects, and each tenant an index. The margin allows for the last day's changes.
        let needed = 3 * run_totals.blocks + tenants.len();
        ensure!(
            run_totals.objects < 2 * needed + 200 * tenants.len(),
            "{} objects for {} blocks",
            run_totals.objects,
            run_totals.blocks
        );
        Ok(run_totals)
    }
}

/// Gives a tenant a retention of one to six days.
fn tenant_with_retention((number, tenant): (usize, &TenantId)) -> (TenantId, Tenant) {
    let days = u32::try_from(number % 6 + 1).expect("small");
    let limits = Limits {
        block_retention: DAY * days,
        ..Limits::default()
    };
    let tenant_view = Tenant {
        state: TenantState::Active,
        limits: Arc::new(limits),
        cell: String::new(),
        block_format: takt_model::BlockFormat::Native,
    };
    (tenant.clone(), tenant_view)
}

fn new_catalogue(shim: &StoreProxy, clock: &ManualClock) -> Catalogue {
    let metrics = takt_store::Metrics::default();
    let store = Store::from_client(
        Arc::new(shim.clone()),
        Path::default(),
        16 << 20,
        metrics.clone(),
    );
    let settings = catalogue::Settings::default();
    Catalogue::new(store, settings, Arc::new(clock.clone()), metrics)
}

async fn start_control_plane(
    dir: &std::path::Path,
    clock: &ManualClock,
    tasks: &Tasks,
) -> anyhow::Result<Router> {
    let clock = || Arc::new(clock.clone());
    let mut registry = Registry::default();
    let settings = takt_log::Settings::new(dir.join("control"));
    let parts = takt_log::LogDependencies::new(clock());
    let log = takt_log::open(settings, parts, tasks, &mut registry).await;
    let log = log.context("the control plane does not start")?;
    let settings = takt_reconcile::Settings {
        period: Duration::from_millis(20),
        ..takt_reconcile::Settings::default()
    };
    let (reconciler, presence, _) =
        takt_reconcile::Reconciler::new(settings, log.clone(), clock(), &mut registry);
    tasks.spawn("reconciler", reconciler.run(tasks.clone()));
    let views = takt_views::Settings::default();
    let views = takt_views::Views::start(log.clone(), views, tasks, &mut registry).await?;
    let services = takt_server::ControlServices::new(log, views, clock(), Limits::default());
    Ok(services
        .with_heartbeat_tracker(presence)
        .in_process_router("worker"))
}
