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
use takt_block::Spec;
use takt_compact::Control;
use takt_follower::{Replicas, Tenant, TenantState, View, ViewHandle};
use takt_journal::{Local, Logs as _, Topic};
use takt_kit::{Clock as _, ManualClock, Tasks};
use takt_lane::set_aside::SetAside;
use takt_lane::{Lane, LaneSettings, Stages, builder};
use takt_model::{Limits, TenantId, TimeRange, UnixNano};
use takt_placement::Placement;
use takt_store::{Catalogue, Store, catalogue};
use takt_testkit::Shim;
use takt_trace::{Column, Projection};
use tempfile::TempDir;

use crate::spans::{SPANS, of_step};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// Blocks of a day are merged, and go together.
const SLACK: Duration = Duration::from_secs(27 * 3600);

pub(crate) struct World {
    clock: ManualClock,
    begun: UnixNano,
    shim: Shim,
    objects: Arc<InMemory>,
    control: Router,
    control_away: Arc<AtomicBool>,
    view: ViewHandle,
    lane: Lane,
    /// What could not be stored yet.
    late: Vec<(TenantId, usize)>,
    /// How many steps there were.
    steps: u64,
    tasks: Tasks,
    dir: TempDir,
}

#[derive(Debug, Default)]
pub(crate) struct Sum {
    pub(crate) written: u64,
    pub(crate) kept: u64,
    pub(crate) blocks: usize,
    pub(crate) objects: usize,
    pub(crate) bytes: u64,
}

impl World {
    pub(crate) async fn start(tenants: &[TenantId]) -> anyhow::Result<Self> {
        let begun = UnixNano::from_secs(1_800_000_000);
        let clock = ManualClock::at(begun);
        let objects = Arc::new(InMemory::new());
        let shim = Shim::new(objects.clone(), Duration::ZERO).by(Arc::new(clock.clone()));
        let (dir, tasks) = (tempfile::tempdir()?, Tasks::default());
        let control_away = Arc::new(AtomicBool::new(false));
        let control = control(dir.path(), &clock, &tasks).await?;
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
            tenants: tenants.iter().enumerate().map(retention).collect(),
            ..View::default()
        };
        let view = ViewHandle::new(view);
        let journal = takt_journal::Settings::in_dir(&dir.path().join("journal"));
        let taken = Local::new(journal, takt_journal::Metrics::default());
        let taken = taken.take(Topic::SPANS).await?;
        let builder = builder::Settings {
            max_block_age: DAY,
            check_period: Duration::from_millis(50),
            write_bytes: 1 << 20,
            set_aside: dir.path().join("set-aside"),
        };
        let catalogue = catalogue_over(&shim, &clock);
        let parts = takt_lane::Parts {
            kept: catalogue.clone(),
            dropped: catalogue,
            view: view.clone(),
            clock: Arc::new(clock.clone()),
            metrics: takt_lane::Metrics::default(),
        };
        let stages = Stages {
            build: tasks.clone(),
            live: tasks.clone(),
            ..Stages::default()
        };
        let cx = takt_lane::Context {
            parts: &parts,
            stages: &stages,
            tenure: None,
        };
        let live = takt_live::Settings::default();
        Ok(Self {
            lane: Lane::builder(taken, None, LaneSettings { live, builder }, &cx),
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
            dir,
        })
    }

    pub(crate) fn advance(&self, by: Duration) {
        self.clock.advance(by);
    }

    /// A process that looks after blocks; to stop it kills it wherever it is.
    pub(crate) fn worker(&self) -> Tasks {
        let tasks = self.tasks.child();
        let settings = takt_compact::Settings {
            memory_bytes: 64 << 20,
            busy: Duration::from_millis(20),
            idle: Duration::from_millis(200),
            grace: Duration::from_secs(3600),
            retention_grace: Duration::from_secs(3600),
            ask: Duration::from_millis(5),
            verify_within: DAY,
            ..takt_compact::Settings::default()
        };
        let parts = takt_compact::Parts {
            catalogue: catalogue_over(&self.shim, &self.clock),
            view: self.view.clone(),
            placement: Placement::Local(self.lane.clone().into()),
            set_aside: SetAside::in_dir(self.dir.path().join("set-aside")),
            dropped: None,
            clock: Arc::new(self.clock.clone()),
            metrics: takt_compact::Metrics::default(),
            problems: takt_kit::Problems::default(),
        };
        let control = Control::new(Replicas::new(vec![self.control.clone()]), "worker");
        takt_compact::spawn_planner(settings, parts.clone(), control.clone(), &tasks);
        takt_compact::spawn_worker(settings, parts, control, &tasks);
        tasks
    }

    /// Store and control plane are away for a tenth of the time each.
    pub(crate) fn outages(&self, rng: &mut SmallRng, step: usize, steps: usize) {
        let is_last = step * 10 > steps * 9;
        self.shim.go_away(!is_last && rng.random_ratio(1, 10));
        let away = !is_last && rng.random_ratio(1, 10);
        self.control_away.store(away, Ordering::SeqCst);
    }

    pub(crate) fn mend(&self) {
        self.shim.go_away(false);
        self.control_away.store(false, Ordering::SeqCst);
    }

    /// What comes of a tenant in a step is stored now, or when the store is back.
    pub(crate) async fn write(&mut self, tenant: &TenantId, step: usize) -> anyhow::Result<()> {
        self.steps = self.steps.max(step as u64 + 1);
        self.late.push((tenant.clone(), step));
        self.write_late().await
    }

    async fn write_late(&mut self) -> anyhow::Result<()> {
        let store = catalogue_over(&self.shim, &self.clock).store().clone();
        while let Some((tenant, step)) = self.late.last().cloned() {
            let end = self.time_of(step as u64);
            let spec = Spec {
                arrived: Some(TimeRange { start: end, end }),
                ..Spec::new(takt_kit::ids::block(&self.clock), tenant)
            };
            let block = takt_block::write(&of_step(step as u64, end)?, &spec)?;
            if store.put_block(&block).await.is_err() {
                return Ok(());
            }
            self.late.pop();
        }
        Ok(())
    }

    fn time_of(&self, step: u64) -> UnixNano {
        self.begun
            .plus(crate::STEP * u32::try_from(step + 1).unwrap_or(u32::MAX))
    }

    /// Until nobody has anything to do for a while, hours pass meanwhile.
    pub(crate) async fn settle(&mut self) -> anyhow::Result<()> {
        self.write_late().await?;
        ensure!(self.late.is_empty(), "blocks are not stored");
        let mut quiet = 0;
        while quiet < 10 {
            let before = self.objects_and_bytes().await?;
            self.advance(Duration::from_secs(3600));
            tokio::time::sleep(Duration::from_millis(1500)).await;
            quiet = if self.objects_and_bytes().await? == before {
                quiet + 5
            } else {
                0
            };
        }
        Ok(())
    }

    async fn objects_and_bytes(&self) -> anyhow::Result<(usize, u64)> {
        let all: Vec<_> = object_store::ObjectStore::list(&*self.objects, None)
            .try_collect()
            .await?;
        Ok((all.len(), all.iter().map(|object| object.size).sum()))
    }

    /// Every span once that is still kept, none that is too old, and nothing else stored.
    pub(crate) async fn check(&self, tenants: &[TenantId]) -> anyhow::Result<Sum> {
        let catalogue = catalogue_over(&self.shim, &self.clock);
        let now = self.clock.now();
        let mut sum = Sum::default();
        for tenant in tenants {
            let retention = self.view.load().limits(tenant).block_retention;
            let blocks = catalogue.refresh(tenant).await?;
            ensure!(blocks.unreadable.is_empty(), "{:?}", blocks.unreadable);
            let mut found = BTreeMap::<u64, usize>::new();
            let mut stripes = Vec::new();
            for meta in &blocks.metas {
                stripes.extend(catalogue.store().stripes(meta).await?.iter().cloned());
            }
            for stripe in &stripes {
                let opened = catalogue.store().opened(stripe).await?;
                for group in 0..opened.groups() {
                    let ids = Projection::only([Column::SpanId]);
                    let spans = catalogue.store().columns(
                        &opened,
                        group,
                        &ids,
                        takt_block::Rows::All,
                        takt_kit::spawn_blocking,
                    );
                    for id in &spans.await?.span_id {
                        *found.entry(u64::from_be_bytes(id.0)).or_default() += 1;
                    }
                }
            }
            let steps = (now.since(self.begun).as_secs()) / crate::STEP.as_secs();
            for step in 0..steps {
                let age = now.since(self.time_of(step));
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
                    sum.kept += times as u64;
                }
            }
            ensure!(found.is_empty(), "{tenant}: spans that nobody wrote");
            sum.written += self.steps * SPANS;
            sum.blocks += blocks.metas.len();
        }
        (sum.objects, sum.bytes) = self.objects_and_bytes().await?;
        // Three of each block, the index, and changes of the last day.
        let needed = 3 * sum.blocks + tenants.len();
        ensure!(
            sum.objects < 2 * needed + 200 * tenants.len(),
            "{} objects for {} blocks",
            sum.objects,
            sum.blocks
        );
        Ok(sum)
    }
}

/// From one to six days.
fn retention((number, tenant): (usize, &TenantId)) -> (TenantId, Tenant) {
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

fn catalogue_over(shim: &Shim, clock: &ManualClock) -> Catalogue {
    let metrics = takt_store::Metrics::default();
    let store = Store::over(
        Arc::new(shim.clone()),
        Path::default(),
        16 << 20,
        metrics.clone(),
    );
    let settings = catalogue::Settings::default();
    Catalogue::new(store, settings, Arc::new(clock.clone()), metrics)
}

async fn control(
    dir: &std::path::Path,
    clock: &ManualClock,
    tasks: &Tasks,
) -> anyhow::Result<Router> {
    let clock = || Arc::new(clock.clone());
    let mut registry = Registry::default();
    let settings = takt_log::Settings::new(dir.join("control"));
    let parts = takt_log::Parts::new(clock());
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
    let services = takt_server::Services::new(log, views, clock(), Limits::default());
    Ok(services.with_presence(presence).within("worker"))
}
