//! `takt serve`: builds the components of each role from the settings, runs them, and shuts them down in order.
//!
//! This module only wires components together. Their logic is in the other crates.

mod allocator;
mod auth;
mod cluster;
mod control;
mod cors;
mod duties;
mod edge;
mod first_steps;
mod first_view;
mod generator;
mod kafka;
mod nodes;
mod peer_http;
mod receivers;
pub(crate) mod retention_preview;
mod ring;
mod roles;
mod rules;
mod shutdown;
pub(crate) mod store;
pub(crate) mod tls;
mod usage;
pub(crate) mod wire;

use std::io::Write as _;
use std::sync::Arc;

use anyhow::{Result, anyhow};
use axum::Router;
use parking_lot::Mutex;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use takt_cells::Cells;
use takt_distributor::{Distributor, IngestService};
use takt_follower::{Replicas, ViewHandle};
use takt_gateway::Gateway;
use takt_generator::Generators;
use takt_journal::Local;
use takt_kit::{Clock, SystemClock};
use takt_lane::Topics;
use takt_lane::set_aside::SetAside;
use takt_log::{Credentials, Dial};
use takt_meter::Meter;
use takt_model::UnixNano;
use takt_oidc::Keys;
use takt_peers::Peers;
use takt_placement::{ControlPlane, Placement};
use takt_query::{Executor, LiveService, QuerierService};
use takt_query_api::ApiState;
use takt_receive::Receiver;
use takt_recent::ReadPlacement as _;
use takt_remote_sampling::RemoteSampling;
use takt_sampling_ops::Restorer;
use takt_server::auth::{Guard, HttpKeys};
use takt_store::Catalogue;
use tokio::net::TcpListener;
use tonic::service::Routes;
use tonic::transport::Channel;

use crate::config::{Config, LogFormat, Role, Settings};
use crate::telemetry;
use shutdown::{Signals, Stages};

/// Runs the server until it receives a signal or a component fails.
///
/// # Errors
/// Fails if the process cannot start, or if an essential component stops unexpectedly.
pub(crate) async fn serve(config: Config) -> Result<()> {
    let (settings, mut signals) = (&config.settings, Signals::hear()?);
    let telemetry = telemetry::start(&settings.telemetry)?;
    // Bind first, so that a port conflict is reported before any storage is opened.
    let mut ports = edge::Ports::bind(settings).await?;
    let tls = tls::acceptor(&settings.server)?;
    let mut server = Server::new(settings)?;
    // This can wait for a long time. No spans have been accepted yet, so a signal can exit without draining.
    let entered = tokio::select! {
        entered = server.prepare() => entered?,
        () = signals.heard() => return Ok(()),
    };
    let (control, storage) = server.start(entered).await?;
    let gateway = server.gateway(&storage.view)?;
    let routing = settings.routing.clone();
    let cells = Cells::new(routing, storage.view.clone(), &mut server.registry)?;
    let distributor = server.distributor(&storage);
    let receiver = server.receiver(&distributor, gateway.clone(), cells.clone(), &storage.view)?;
    match control.replicas.clone() {
        Nodes::Here(router) => server.start_maintenance(&storage, Replicas::new(vec![router])),
        Nodes::Elsewhere(channels) => server.start_maintenance(&storage, Replicas::new(channels)),
    }
    let frontend = server.executor(&storage, &distributor, cells)?;
    let restorer = server.restorer(&storage, &frontend);
    let sampling = server.remote_sampling(&storage);
    let metrics = takt_query_api::Metrics::register(&mut server.registry);
    let duties = server.duties(&control, &storage, &frontend)?;
    server.serve_nodes(
        ports.nodes.take(),
        &control,
        &storage,
        (distributor, &frontend),
        duties.for_nodes,
    )?;
    let (membership, ring) = server.join(&storage.placement, &control.following).await;
    let Server {
        stages,
        registry,
        clock,
        problems,
        ..
    } = server;
    let ready = edge::Readiness::new(
        storage.placement.local_lanes().clone(),
        control.following.clone(),
        membership,
        problems,
        Arc::clone(&clock),
    );
    let registry = Arc::new(Mutex::new(registry));
    let pages = Arc::new(edge::pages(&config, &stages, registry, ready.clone()));
    let state = ApiState {
        executor: frontend.clone(),
        restorer,
        metrics,
        pages,
    };
    let api = match settings.target.has(Role::QueryFrontend) {
        true => takt_query_api::router(state, sampling.clone().router()).merge(duties.rules),
        false => takt_query_api::pages_router(state),
    };
    let api = usage::with_cluster_scope(api, &storage, &clock);
    let api = api.merge(generator::router(&storage, settings));
    let (api, admin) = (api.merge(ring), control.admin.as_ref());
    let api = edge::router(api, &frontend, sampling, admin, &gateway, settings)?;
    open(&stages, (ports, settings), &receiver, api, tls)?;
    say_serving(settings);

    let outcome = stages.until_asked_to_stop(&mut signals).await;
    ready.stop();
    stages.drain(settings.server.drain_budget).await;
    storage.placement.close().await;
    telemetry.flush().await;
    outcome
}

/// Shared state from which the components of all roles are built.
struct Server<'a> {
    settings: &'a Settings,
    clock: Arc<dyn Clock>,
    /// Start time, which distinguishes this run from earlier runs on the same disk.
    started: UnixNano,
    /// TLS certificates for connections between nodes.
    credentials: Option<Credentials>,
    dial: Arc<dyn Dial>,
    stages: Stages,
    registry: Registry,
    journal: takt_journal::Metrics,
    problems: takt_kit::Problems,
    stores: store::Stores,
}

/// Handles to the control plane, and the follower that keeps the view current. `admin` is `None` if the control plane
/// is remote.
struct Control {
    admin: Option<Admin>,
    following: takt_follower::Following,
    replicas: Nodes,
}

/// Transport for calls to the control plane: a router in this process, or channels to remote nodes.
#[derive(Clone)]
enum Nodes {
    Here(Router),
    Elsewhere(Vec<Channel>),
}

/// The local control plane: its API services, their access guard, and this process's follower.
#[derive(Clone)]
struct Admin {
    services: takt_server::Services,
    guard: Guard,
    following: takt_follower::Following,
}

/// The arguments that every kind of placement needs.
struct PlacementParts<'a> {
    control: &'a Control,
    lane: takt_lane::Parts,
    generators: Generators,
}

/// The lanes and catalogues that contain the spans.
struct Storage {
    view: ViewHandle,
    placement: Placement,
    catalogue: Catalogue,
    /// The blocks of dropped traces.
    dropped: Catalogue,
    generators: Generators,
}

impl Storage {
    fn peers(&self) -> Option<Peers> {
        self.placement.peers().cloned()
    }
}

impl<'a> Server<'a> {
    fn new(settings: &'a Settings) -> Result<Self> {
        let (clock, mut registry) = (Arc::new(SystemClock), Registry::default());
        // The dashboards of Tempo's mixin use this metric to find clusters and namespaces.
        let build = Family::<_, Gauge>::default();
        build
            .get_or_create(&[("version", env!("CARGO_PKG_VERSION"))])
            .set(1);
        registry.register(
            "tempo_build_info",
            "Version of this Takt build, in the `version` label",
            build,
        );
        let credentials = nodes::credentials(&settings.control.nodes)?;
        let problems = takt_kit::Problems::register(&mut registry);
        let (stages, clock): (_, Arc<dyn Clock>) = (Stages::default(), clock);
        let purge = allocator::purge_near_limit(settings.server.max_memory.0);
        stages.control.spawn_until_stopped("allocator", purge);
        let stores = store::Stores::open(settings, &clock, &problems, &stages.api, &mut registry)?;
        Ok(Self {
            settings,
            started: clock.now(),
            clock,
            dial: nodes::dial(credentials.as_ref()),
            credentials,
            stages,
            journal: takt_journal::Metrics::register(&mut registry),
            problems,
            stores,
            registry,
        })
    }

    /// Finds the cluster, or restores the control log of a single process that has lost it.
    async fn prepare(&mut self) -> Result<Option<cluster::Entered>> {
        match &self.settings.cluster {
            Some(cluster) => self.enter(cluster).await.map(Some),
            None => self.restore_control_log().await.map(|()| None),
        }
    }

    /// Starts or connects to the control plane, and places the lanes. `entered` is `None` for a single process.
    async fn start(&mut self, mut entered: Option<cluster::Entered>) -> Result<(Control, Storage)> {
        let settings = self.settings;
        let control = match entered.as_mut().map(|it| it.control.take()) {
            None if settings.control.addresses.is_empty() => {
                self.control(settings.control.log.clone(), None).await?.0
            }
            None | Some(None) => self.control_elsewhere().await?,
            Some(Some((generation, log))) => {
                let (control, log) = self.control(log, Some(generation.backup_path())).await?;
                self.keep_control(generation, &log);
                control
            }
        };
        self.require_view(&control.following).await;
        let view = control.following.view().clone();
        let generators = self.generators(&view).await?;
        let parts = takt_lane::Parts {
            kept: self.stores.kept.clone(),
            dropped: self.stores.dropped.clone(),
            view: view.clone(),
            clock: Arc::clone(&self.clock),
            metrics: takt_lane::Metrics::register(&mut self.registry),
        };
        let start = PlacementParts {
            control: &control,
            lane: parts,
            generators: generators.clone(),
        };
        let cluster = settings.cluster.as_ref().zip(entered);
        let placement = match (cluster, settings.ingest.kafka.clone()) {
            (None, _) => self.place_locally(start).await?,
            (Some((cluster, it)), None) => self.place_in_bucket(cluster, it.bucket, start).await?,
            (Some((cluster, it)), Some(kafka)) => {
                self.place_in_kafka(kafka, cluster, it.bucket, start)?
            }
        };
        let storage = Storage {
            view,
            placement,
            catalogue: self.stores.kept.clone(),
            dropped: self.stores.dropped.clone(),
            generators,
        };
        Ok((control, storage))
    }

    /// Opens the journal on this process's disk, and starts its lane.
    async fn place_locally(&mut self, parts: PlacementParts<'_>) -> Result<Placement> {
        let (settings, stages) = (self.settings, &self.stages.pipeline);
        let logs = Local::new(settings.journal.clone(), self.journal.clone());
        let dropped = Local::new(wire::dropped_journal(settings), self.journal.clone());
        let mut topics = Topics::take(&logs, &dropped).await?;
        // The journal's metrics count only spans.
        let checkpoints = Local::new(settings.journal.clone(), takt_journal::Metrics::default());
        let instance = &settings.generator.instance;
        topics
            .start_generator(&parts.generators, instance, &checkpoints, stages)
            .await?;
        let (log, usage) = (&topics.spans.log, settings.journal.dir.join("usage.json"));
        let meter = Meter::open(&usage, log.id(), *log.watch().borrow(), &mut self.registry);
        let (lane, control) = (wire::pipeline(settings), self.control_client(parts.control));
        let placement = Placement::local(topics, meter, lane, &parts.lane, stages, &*control);
        Ok(placement)
    }

    /// Returns the client through which placement calls the control plane.
    fn control_client(&self, control: &Control) -> Arc<dyn takt_placement::Control> {
        match control.replicas.clone() {
            Nodes::Here(router) => self.control_client_of(vec![router], control),
            Nodes::Elsewhere(channels) => self.control_client_of(channels, control),
        }
    }

    fn control_client_of<S: takt_follower::Source>(
        &self,
        sources: Vec<S>,
        control: &Control,
    ) -> Arc<dyn takt_placement::Control> {
        Arc::new(ControlPlane {
            replicas: Replicas::new(sources),
            following: control.following.clone(),
            node: wire::node(self.settings).to_owned(),
            incarnation: self.started.0,
            report_every: self.settings.report_every,
            clock: Arc::clone(&self.clock),
        })
    }

    /// Joins the cluster, if there is one. The port for nodes must already be open.
    ///
    /// Returns the cluster's readiness check, and the routes that manage Kafka's partition ring.
    async fn join(
        &self,
        placement: &Placement,
        following: &takt_follower::Following,
    ) -> (Option<Arc<dyn edge::Standing>>, Router) {
        match placement {
            Placement::Local(_) => (None, Router::new()),
            Placement::Bucket(cluster) => {
                let membership = self.join_bucket_cluster(cluster, following).await;
                (Some(Arc::new(membership)), Router::new())
            }
            Placement::Kafka(cluster) => {
                let roles = Arc::new(self.roles(cluster, following));
                (Some(roles.clone()), ring::router(roles))
            }
        }
    }

    /// Starts compaction and retention, if they are enabled.
    fn start_maintenance<S: takt_follower::Source>(
        &mut self,
        storage: &Storage,
        replicas: Replicas<S>,
    ) {
        let tasks = &self.stages.pipeline.build;
        let Some(settings) = self.settings.compaction else {
            return;
        };
        let lanes = wire::pipeline(self.settings);
        let parts = takt_compact::Parts {
            catalogue: storage.catalogue.clone(),
            view: storage.view.clone(),
            placement: storage.placement.clone(),
            set_aside: SetAside::in_dir(lanes.kept.builder.set_aside),
            dropped: Some(takt_compact::Dropped {
                catalogue: storage.dropped.clone(),
                set_aside: SetAside::in_dir(lanes.dropped.builder.set_aside),
            }),
            clock: Arc::clone(&self.clock),
            metrics: takt_compact::Metrics::register(&mut self.registry),
            problems: self.problems.clone(),
        };
        let control = takt_compact::Control::new(replicas, wire::node(self.settings));
        if self.settings.target.has(Role::BackendScheduler) {
            takt_compact::spawn_planner(settings, parts.clone(), control.clone(), tasks);
        }
        if self.settings.target.has(Role::BackendWorker) {
            takt_compact::spawn_worker(settings, parts, control, tasks);
        }
    }

    /// Serves the port for other nodes, if there is one. It carries control plane calls and, in a
    /// cluster, spans and queries.
    fn serve_nodes(
        &self,
        port: Option<TcpListener>,
        control: &Control,
        storage: &Storage,
        (distributor, frontend): (Arc<Distributor>, &Executor),
        of_duties: Router,
    ) -> Result<()> {
        let Some(port) = port else {
            return Ok(());
        };
        let more = |routes: Routes| {
            let Some(peers) = storage.peers() else {
                return routes;
            };
            let receiving = self.stages.receive.clone();
            Routes::from(routes.into_axum_router().merge(of_duties))
                .add_service(
                    IngestService {
                        distributor,
                        peers,
                        receiving,
                    }
                    .server(),
                )
                .add_service(LiveService::new(frontend.clone()).server())
                .add_service(QuerierService::new(frontend.clone()).server())
        };
        let voters = nodes::voters(&self.settings.control.nodes);
        let routes = match (&control.admin, &storage.placement) {
            (None, _) => more(Routes::default()),
            // With Kafka, the processes that call the data plane's services are not voters.
            (Some(admin), Placement::Kafka(_)) => {
                more(admin.services.for_nodes(voters, |routes| routes))
            }
            (Some(admin), _) => admin.services.for_nodes(voters, more),
        };
        nodes::serve(
            port,
            routes,
            self.credentials.as_ref(),
            &self.stages.control,
        )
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
        tasks.spawn_until_stopped("issuer_keys", gateway.clone().fetch_keys());
        Ok(gateway)
    }

    fn distributor(&mut self, storage: &Storage) -> Arc<Distributor> {
        let (view, clock) = (storage.view.clone(), Arc::clone(&self.clock));
        let distributor =
            Distributor::new(storage.placement.clone(), view, clock, &mut self.registry);
        let (refusals, tasks) = (distributor.rejections().clone(), &self.stages.api);
        let file = self.settings.journal.dir.join("refused.txt");
        refusals.load(&file);
        let parts = (storage.view.clone(), Arc::clone(&self.clock));
        tasks.spawn("refusals", refusals.keep(file, parts, tasks.clone()));
        let distributor = distributor.with_read_only(self.settings.storage.read_only);
        Arc::new(distributor.with_first_view(self.stages.pipeline.first_view.clone()))
    }

    fn executor(
        &mut self,
        storage: &Storage,
        distributor: &Distributor,
        cells: Cells,
    ) -> Result<Executor> {
        let executor = Executor::new(takt_query::Parts {
            settings: self.settings.query.clone(),
            placement: Arc::new(storage.placement.clone()),
            cells,
            catalogue: storage.catalogue.reader(),
            dropped: Some(takt_query::Dropped {
                catalogue: storage.dropped.reader(),
                rejections: distributor.rejections().clone(),
            }),
            view: storage.view.clone(),
            clock: Arc::clone(&self.clock),
            metrics: takt_query::Metrics::register(&mut self.registry),
        });
        executor.map_err(|problem| anyhow!("`query.queriers`: {problem}"))
    }

    fn remote_sampling(&self, storage: &Storage) -> RemoteSampling {
        RemoteSampling {
            view: storage.view.clone(),
            clock: Arc::clone(&self.clock),
            multitenancy_enabled: self.settings.query.multitenancy_enabled,
        }
    }

    /// Starts the tasks that restore dropped spans, unless the store is read-only.
    fn restorer(&mut self, storage: &Storage, executor: &Executor) -> Restorer {
        let lanes = storage.placement.local_lanes().clone();
        let restorer = Restorer::new(
            executor,
            storage.catalogue.clone(),
            lanes,
            &mut self.registry,
        );
        if !self.settings.storage.read_only {
            let tasks = &self.stages.pipeline.sample;
            tasks.spawn(
                "reviver",
                restorer.clone().restore_late_keeps(tasks.clone()),
            );
            let every = self.settings.storage.blocklist_poll;
            let repair =
                takt_sampling_ops::repair_split_traces(restorer.clone(), every, tasks.clone());
            tasks.spawn("mender", repair);
        }
        restorer
    }
}

/// Starts serving the receiver and API ports.
fn open(
    stages: &Stages,
    (ports, settings): (edge::Ports, &Settings),
    receiver: &Receiver,
    api: Router,
    tls: Option<takt_http::Acceptor>,
) -> Result<()> {
    let port = takt_http::Settings {
        tls,
        asks_who: receiver.asks_who(),
        ..takt_http::Settings::default()
    };
    ports.receivers.open(receiver, settings, &stages.receive)?;
    let api = receivers::with_misdirected_spans(api, receiver);
    edge::open(ports.http, api.clone(), port.clone(), &stages.api);
    edge::open(ports.grpc, api, port, &stages.api);
    Ok(())
}

fn say_serving(settings: &Settings) {
    let otlp = |address| {
        settings
            .target
            .has(Role::Distributor)
            .then(|| tracing::field::display(address))
    };
    tracing::info!(roles = %settings.target, http = %settings.server.http_listen_address, otlp_grpc = otlp(settings.receivers.grpc), otlp_http = otlp(settings.receivers.http), "serving");
    if settings.telemetry.log_format == LogFormat::Text {
        // `println!` would panic if standard output is a file on a full disk.
        let _unwritten = writeln!(std::io::stdout(), "\n{}", first_steps::text(settings));
    }
}
