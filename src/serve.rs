//! `takt serve`: settings -> roles wired straight-line -> run -> drain. No logic.

mod auth;
mod cors;
mod edge;
mod first_steps;
mod nodes;
mod rules;
mod shutdown;
mod tls;
mod wire;

use std::sync::Arc;

use anyhow::{Result, anyhow};
use axum::Router;
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use takt_cells::Cells;
use takt_follower::{Replicas, ViewHandle};
use takt_gateway::Gateway;
use takt_ingest::sampler::{self, Arrivals, Sampler};
use takt_ingest::{Distributor, Lane, Refusals, builder, lane};
use takt_journal::{Logs as _, Topic};
use takt_kit::{Clock, SystemClock};
use takt_log::Dial;
use takt_meter::Meter;
use takt_oidc::Keys;
use takt_query::{ApiState, Frontend};
use takt_receive::Receiver;
use takt_reconcile::budgets::Budgets;
use takt_rules::Ruler;
use takt_server::auth::{Guard, HttpKeys};
use takt_store::{Catalogue, Store};
use tokio::net::TcpListener;
use tonic::transport::Channel;

use crate::config::{Config, LogFormat, Settings};
use crate::telemetry;
use shutdown::{Signals, Stages};

/// Runs until a signal or a failure that cannot be served through.
///
/// # Errors
/// When the process cannot start, or a role it cannot do without has failed.
pub(crate) async fn serve(config: Config) -> Result<()> {
    let mut signals = Signals::hear()?;
    let telemetry = telemetry::start(&config.settings.telemetry)?;
    // Listeners first: a port that is taken should be said before anything is opened.
    let mut ports = edge::Ports::bind(&config.settings).await?;
    let tls = tls::acceptor(&config.settings.server)?;
    let mut server = Server {
        settings: &config.settings,
        clock: Arc::new(SystemClock),
        stages: Stages::default(),
        registry: Registry::default(),
    };
    let control = server.control(ports.nodes.take()).await?;
    let storage = server.storage(control.following.view().clone()).await?;
    let (lane, dropped) = (storage.lane.clone(), storage.dropped.lane.clone());
    let gateway = server.gateway(&storage.view)?;
    let cells = Cells::start(
        config.settings.routing.clone(),
        storage.view.clone(),
        &server.stages.receive,
        &mut server.registry,
    )?;
    let receiver = server.receiver(&storage, gateway.clone(), cells.clone())?;
    let ready = edge::Readiness::new(
        lane.clone(),
        control.following.clone(),
        Arc::clone(&server.clock),
    );
    match control.replicas.clone() {
        Nodes::Here(router) => server.afterwards(&storage, Replicas::new(vec![router])),
        Nodes::Elsewhere(channels) => server.afterwards(&storage, Replicas::new(channels)),
    }
    let frontend = server.frontend(storage)?.among(cells);
    let rules = server.ruler(&frontend, control.following.view())?;
    if let Some(canary) = &config.settings.canary {
        crate::canary::spawn(canary, &mut server.registry, &server.stages.receive)?;
    }
    let Server {
        settings,
        stages,
        registry,
        ..
    } = server;
    let registry = Arc::new(Mutex::new(registry));
    let pages = Arc::new(edge::pages(&config, &stages, registry, ready.clone()));
    let api = takt_query::router(ApiState {
        frontend: frontend.clone(),
        pages,
    });
    let cors = settings.server.cors.as_ref().map(cors::layer);
    let api = edge::router(
        api.merge(rules),
        &frontend,
        control.admin.as_ref(),
        &gateway,
        cors,
        takt_console::Receivers {
            grpc_port: settings.receivers.grpc.port(),
            http_port: settings.receivers.http.port(),
            tls: settings.receivers.tls.is_some(),
        },
    )?;
    open(&stages, ports, receiver, api, tls);
    tracing::info!(http = %settings.server.http_listen_address, otlp_grpc = %settings.receivers.grpc, otlp_http = %settings.receivers.http, "serving");
    if settings.telemetry.log_format == LogFormat::Text {
        println!("\n{}", first_steps::text(settings));
    }

    let outcome = stages.until_asked_to_stop(&mut signals).await;
    ready.stop();
    stages.drain(settings.server.drain_budget).await;
    lane.close().await;
    dropped.close().await;
    telemetry.flush().await;
    outcome
}

/// What every role is built with.
struct Server<'a> {
    settings: &'a Settings,
    clock: Arc<dyn Clock>,
    stages: Stages,
    registry: Registry,
}

/// The control plane of this process, unless it is elsewhere, and the data plane's eye on it.
struct Control {
    admin: Option<Admin>,
    following: takt_follower::Following,
    replicas: Nodes,
}

/// Where the control plane is asked.
#[derive(Clone)]
enum Nodes {
    Here(Router),
    Elsewhere(Vec<Channel>),
}

/// The control plane, who stands before it, and who follows it here.
#[derive(Clone)]
struct Admin {
    services: takt_server::Services,
    guard: Guard,
    following: takt_follower::Following,
}

/// Where spans are.
struct Storage {
    view: ViewHandle,
    lane: Lane,
    /// What sampling drops.
    dropped: takt_compact::Dropped,
    /// What comes in here is sampled.
    arrivals: Arrivals,
    catalogue: Catalogue,
    meter: Meter,
    refusals: Refusals,
}

impl Server<'_> {
    async fn control(&mut self, port: Option<TcpListener>) -> Result<Control> {
        let (settings, tasks) = (self.settings, &self.stages.control);
        let clock = || Arc::clone(&self.clock);
        let credentials = nodes::credentials(&settings.control.nodes)?;
        let mut parts = nodes::parts(clock(), credentials.as_ref());
        if !settings.control.addresses.is_empty() {
            return self.control_elsewhere(parts.dial.as_ref());
        }
        parts.archive = nodes::archive(settings.control.audit_archive.as_deref())?;
        let log = settings.control.log.clone();
        let log = takt_log::open(log, parts, tasks, &mut self.registry).await?;
        let registry = &mut self.registry;
        let views = takt_views::Settings::default();
        let views = takt_views::Views::start(log.clone(), views, tasks, registry).await?;
        let settled = settings.control.reconciler;
        let (reconciler, presence, _) =
            takt_reconcile::Reconciler::new(settled, log.clone(), clock(), registry);
        tasks.spawn("reconciler", reconciler.run(tasks.clone()));
        if let Some(budgets) = settings.control.budgets.clone() {
            let base = settings.overrides.clone();
            let budgets = Budgets::new(budgets, log.clone(), clock(), base)?;
            tasks.spawn("budgets", budgets.run(tasks.clone()));
        }
        let tls = settings.server.tls.as_ref();
        let asked = tls.is_some_and(|tls| tls.client_authority.is_some());
        let auth = auth::settings(&settings.control.auth, asked)?;
        let keys = Arc::new(HttpKeys::new()?);
        let api = &self.stages.api;
        let guard = Guard::start(auth, keys, log.clone(), clock(), api, registry).await?;
        let admin = takt_server::Services::new(log, views, clock(), settings.overrides.clone())
            .checking(|query| {
                takt_traceql::parse_search(query)
                    .map(drop)
                    .map_err(|error| error.to_string())
            })
            .checking_policies(takt_sampling::check)
            .with_presence(presence)
            .with_cells(
                settings.routing.name.clone(),
                settings.routing.others.keys().cloned(),
            )
            .trusting(settings.control.trust.clone())
            .named(&settings.control.cluster_name)
            .multitenant(settings.multitenancy.enabled)
            .counting(registry);
        if let Some(port) = port {
            let voters = nodes::voters(&settings.control.nodes);
            nodes::serve(port, &admin, credentials.as_ref(), voters, tasks)?;
        }
        let follower = wire::follower(settings, clock().now());
        let sources = vec![admin.control()];
        let replicas = Nodes::Here(admin.within(wire::node(settings)));
        let following = takt_follower::follow(follower, sources, clock(), tasks, registry)?;
        let admin = Some(Admin {
            services: admin,
            guard,
            following: following.clone(),
        });
        Ok(Control {
            admin,
            following,
            replicas,
        })
    }

    /// Follows the control plane of other processes.
    fn control_elsewhere(&mut self, dial: &dyn Dial) -> Result<Control> {
        let (settings, tasks) = (self.settings, &self.stages.control);
        let sources = wire::replicas(&settings.control.addresses, dial)?;
        let replicas = Nodes::Elsewhere(sources.clone());
        let clock = Arc::clone(&self.clock);
        let follower = wire::follower(settings, clock.now());
        let registry = &mut self.registry;
        let following = takt_follower::follow(follower, sources, clock, tasks, registry)?;
        Ok(Control {
            admin: None,
            following,
            replicas,
        })
    }

    /// Opens store and journal, and starts what keeps spans.
    async fn storage(&mut self, view: ViewHandle) -> Result<Storage> {
        let (settings, registry) = (self.settings, &mut self.registry);
        let metrics = takt_store::Metrics::register(registry);
        let store = Store::open(&wire::store(settings), metrics.clone())?;
        let catalogue = Catalogue::new(
            store,
            wire::catalogue(settings),
            self.clock.clone(),
            metrics,
        );

        let metrics = takt_journal::Metrics::register(registry);
        let logs = takt_journal::Local::new(settings.journal.clone(), metrics.clone());
        let taken = logs.take(Topic::SPANS).await?;
        let usage = settings.journal.dir.join("usage.json");
        let end = *taken.log.watch().borrow();
        let meter = Meter::open(&usage, taken.log.id(), end, registry);
        let dropped = wire::dropped_journal(settings);
        let dropped = takt_journal::Local::new(dropped, metrics);
        let dropped = dropped.take(Topic::DROPPED).await?;
        let (sampler, arrivals) = Sampler::new(
            wire::sampler(settings),
            sampler::Parts {
                arrivals: logs.take(Topic::ARRIVALS).await?,
                decisions: logs.take(Topic::DECISIONS).await?,
                spans: taken.clone(),
                dropped: dropped.clone(),
                learned: settings.journal.dir.join("sampling.json"),
                view: view.clone(),
                clock: Arc::clone(&self.clock),
                meter: Some(meter.clone()),
                metrics: sampler::Metrics::register(registry),
            },
        );
        let tasks = &self.stages.sample;
        tasks.spawn("sampler", sampler.run(tasks.clone()));
        let parts = lane::Parts {
            catalogue: catalogue.clone(),
            view: view.clone(),
            clock: Arc::clone(&self.clock),
            live_metrics: takt_live::Metrics::register(registry),
            builder_metrics: builder::metrics::Metrics::register(registry),
            meter: Some(meter.clone()),
        };
        let stages = lane::Stages {
            build: &self.stages.build,
            live: &self.stages.live,
        };
        let (live, builder) = (wire::live(settings), wire::builder(settings));
        let lane = Lane::start(taken, live, builder, parts, stages).behind(arrivals.clone());

        let beside = Catalogue::new(
            catalogue.store().beside("dropped"),
            wire::catalogue(settings),
            self.clock.clone(),
            takt_store::Metrics::default(),
        );
        let registry = registry.sub_registry_with_prefix("dropped");
        let parts = lane::Parts {
            catalogue: beside.clone(),
            view: view.clone(),
            clock: Arc::clone(&self.clock),
            live_metrics: takt_live::Metrics::register(registry),
            builder_metrics: builder::metrics::Metrics::register(registry),
            meter: None,
        };
        let (live, builder) = wire::dropped(settings);
        let dropped = takt_compact::Dropped {
            catalogue: beside,
            lane: Lane::start(dropped, live, builder, parts, stages),
        };

        Ok(Storage {
            view,
            lane,
            dropped,
            arrivals,
            catalogue,
            meter,
            refusals: Refusals::default(),
        })
    }

    /// Tells the control plane what was used, and looks after stored blocks where that is enabled.
    fn afterwards<S: takt_follower::Source>(&mut self, storage: &Storage, replicas: Replicas<S>) {
        let (clock, tasks) = (Arc::clone(&self.clock), &self.stages.build);
        let every = self.settings.report_every;
        let meter = storage.meter.clone();
        let reporting = meter.report(replicas.clone(), every, clock, tasks.clone());
        tasks.spawn("usage", reporting);
        let Some(settings) = self.settings.compaction else {
            return;
        };
        let parts = takt_compact::Parts {
            catalogue: storage.catalogue.clone(),
            view: storage.view.clone(),
            lane: storage.lane.clone(),
            dropped: Some(storage.dropped.clone()),
            clock: Arc::clone(&self.clock),
            metrics: takt_compact::Metrics::register(&mut self.registry),
        };
        let control = takt_compact::Control::new(replicas, wire::node(self.settings));
        takt_compact::spawn(settings, parts, &control, tasks);
    }

    fn gateway(&mut self, view: &ViewHandle) -> Result<Gateway> {
        let gateway = Gateway::new(
            self.settings.gateway.clone(),
            view.clone(),
            Arc::clone(&self.clock),
            Keys::new(Arc::new(HttpKeys::new()?), Arc::clone(&self.clock)),
            &mut self.registry,
        )?;
        let tasks = &self.stages.api;
        tasks.spawn("issuer_keys", gateway.clone().fetch_keys(tasks.clone()));
        Ok(gateway)
    }

    fn receiver(&mut self, storage: &Storage, gateway: Gateway, cells: Cells) -> Result<Receiver> {
        let Lane { intake, live, .. } = storage.lane.clone();
        let (view, clock) = (storage.view.clone(), Arc::clone(&self.clock));
        let distributor = Distributor::new(intake, view, live, clock, &mut self.registry);
        let distributor = distributor.metered(storage.meter.clone(), storage.refusals.clone());
        let distributor = distributor.sampling(Arc::clone(&storage.arrivals.intake));
        let mut settings = wire::receive(self.settings);
        let tls = self.settings.receivers.tls.as_ref();
        let tls = tls.map(|tls| tls::pem(tls, "receivers.otlp.tls"));
        settings.tls = tls.transpose()?;
        let receiver = Receiver::new(
            settings,
            gateway,
            Arc::new(distributor),
            cells,
            &mut self.registry,
        )?;
        Ok(receiver)
    }

    fn frontend(&mut self, storage: Storage) -> Result<Frontend> {
        let frontend = Frontend::new(takt_query::Parts {
            settings: self.settings.query.clone(),
            live: storage.lane.live,
            catalogue: storage.catalogue,
            dropped: Some(takt_query::Dropped {
                live: storage.dropped.lane.live,
                catalogue: storage.dropped.catalogue,
                arrivals: storage.arrivals,
                refusals: storage.refusals,
            }),
            view: storage.view,
            clock: Arc::clone(&self.clock),
            metrics: takt_query::Metrics::register(&mut self.registry),
        });
        let frontend = frontend.map_err(|problem| anyhow!("`query.queriers`: {problem}"))?;
        let tasks = &self.stages.sample;
        tasks.spawn("reviver", frontend.clone().revive(tasks.clone()));
        Ok(frontend)
    }

    /// Evaluates rules where that is enabled. The pages that show them.
    fn ruler(&mut self, frontend: &Frontend, view: &ViewHandle) -> Result<Router> {
        let Some(settings) = self.settings.ruler.clone() else {
            return Ok(Router::new());
        };
        let multitenancy = settings.multitenancy;
        let parts = takt_rules::Parts {
            evaluator: rules::Asking::new(frontend, settings.evaluation_timeout),
            view: view.clone(),
            clock: Arc::clone(&self.clock),
            metrics: takt_rules::Metrics::register(&mut self.registry),
        };
        let tasks = &self.stages.api;
        let (ruler, board) = Ruler::new(settings, parts, tasks)?;
        tasks.spawn("ruler", ruler.run(tasks.clone()));
        Ok(takt_rules::router(board, view.clone(), multitenancy))
    }
}

/// Lets the world in.
fn open(
    stages: &Stages,
    ports: edge::Ports,
    receiver: Receiver,
    api: Router,
    tls: Option<takt_http::Acceptor>,
) {
    let port = takt_http::Settings {
        tls,
        asks_who: receiver.asks_who(),
        ..takt_http::Settings::default()
    };
    let tasks = &stages.receive;
    let grpc = takt_receive::serve_grpc(ports.otlp_grpc, receiver.clone(), tasks.clone());
    tasks.spawn("otlp_grpc", grpc);
    let http = takt_receive::serve_http(ports.otlp_http, receiver, tasks.clone());
    tasks.spawn("otlp_http", http);
    edge::open(ports.http, api.clone(), port.clone(), &stages.api);
    edge::open(ports.grpc, api, port, &stages.api);
}
