//! `takt serve`: builds the components of each role from the settings, runs them, and shuts them down in order.
//!
//! This module wires the components together. Most of their logic is in the other crates.

mod allocator;
mod auth;
mod browsers;
mod certificate_expiry;
mod cluster;
mod control;
mod cors;
mod edge;
mod first_view;
mod generator;
mod handler_pools;
mod holders;
mod incidents;
mod ingestion;
mod kafka;
mod losses;
mod maintenance;
mod members;
mod node_services;
mod nodes;
pub(crate) mod open_files;
mod panics;
mod peer_http;
pub(crate) mod preflight;
mod queries;
mod query_log;
mod receivers;
mod records;
mod redaction_criteria;
mod reload;
pub(crate) mod retention_preview;
mod ring;
mod roles;
mod rule_preview;
mod rules;
mod settled;
mod shutdown;
mod singletons;
pub(crate) mod store;
#[cfg(test)]
mod tests;
mod tls;
mod token_uses;
mod traffic;
mod usage;
mod volume;
mod welcome;
pub(crate) mod wiring;

use std::io::Write as _;
use std::sync::Arc;

use anyhow::Result;
use axum::Router;
use parking_lot::Mutex;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use takt_follower::ViewHandle;
use takt_generator::Generators;
use takt_kit::{Clock, SystemClock};
use takt_log::Dialer;
use takt_model::UnixNano;
use takt_peers::Peers;
use takt_placement::Placement;
use takt_query_api::ApiState;
use takt_receive::Receiver;
use takt_recent::RecentSpanLocator as _;
use takt_server::auth::AuthGuard;
use takt_store::Catalogue;
use tonic::transport::Channel;

use crate::config::{Config, LogFormat, ProcessRole, Settings};
use crate::signals::{ReloadSignals, ShutdownSignals};
use crate::{paths, telemetry};
use open_files::ConnectionLimits;
use peer_http::OtherProcesses;
use shutdown::ShutdownStages;

/// Runs the server until it receives a signal or a component fails.
///
/// # Errors
/// Fails if the process cannot start, or if an essential component stops unexpectedly.
pub(crate) async fn serve(config: Config, reload: ReloadSignals) -> Result<()> {
    let settings = &config.settings;
    check_before_start(settings)?;
    let mut signals = ShutdownSignals::install(reload)?;
    let telemetry = telemetry::start(&settings.telemetry)?;
    open_files::raise_limit();
    // Bind first, so that a port conflict is reported before any storage is opened.
    let mut ports = edge::BoundPorts::bind(settings).await?;
    let mut server = ServerBuilder::new(settings)?;
    let tls = tls::api_acceptor(&settings.server, &server.reloader)?;
    server.reloader.report_file_expiry(&config);
    // This can wait for a long time. No spans have been accepted yet, so a signal can exit without draining.
    let discovered = tokio::select! {
        discovered = server.discover_cluster_or_restore_log() => discovered?,
        () = signals.recv() => return Ok(()),
    };
    let (mut control, storage) = server.start(discovered).await?;
    let gateway = server.start_gateway(&control)?;
    let cells = server.build_cell_router(&storage.view)?;
    let distributor = server.start_distributor(&storage);
    let receiver =
        server.build_receiver(&distributor, gateway.clone(), cells.clone(), &storage.view)?;
    let frontend = server.build_executor(&storage, &distributor, cells)?;
    let (records, record_routes) =
        server.start_records(&mut control, &storage, &distributor, &gateway, &frontend);
    let planner = server.start_maintenance(&control, &storage, records.clone());
    let settled = settled::router(&control, &storage, planner, &server.stages);
    let restorer = server.start_dropped_trace_restorer(&storage, &frontend);
    let sampling = server.build_remote_sampling(&storage);
    let metrics = takt_query_api::Metrics::register(&mut server.registry);
    let singletons =
        server.start_ruler_and_canary(&control, &storage, &frontend, &records.incidents)?;
    let node_routes = singletons.for_nodes.merge(record_routes);
    let node_routes = node_routes.merge(server.serve_local_holders(&storage));
    let services = (distributor, &frontend);
    let node_port = ports.nodes.take();
    server.serve_node_port(node_port, &control, &storage, services, node_routes);
    let joining = server.join_cluster(&storage.placement, &control.following);
    let (membership, ring) = joining.await;
    let ServerBuilder {
        stages,
        registry,
        clock,
        problems,
        stores,
        ..
    } = server;
    let ready = edge::Readiness::new(
        storage.placement.local_lanes().clone(),
        control.following.clone(),
        stores.freshness,
        membership,
        problems,
        Arc::clone(&clock),
    );
    let registry = Arc::new(Mutex::new(registry));
    let pages = edge::status_pages(&config, &stages, registry, ready.clone());
    let state = ApiState {
        executor: frontend.clone(),
        incidents: records.incidents.clone(),
        restorer,
        metrics,
        pages: Arc::new(pages),
    };
    let api = match settings.target.has(ProcessRole::QueryFrontend) {
        true => takt_query_api::router(state, sampling.clone().router()).merge(singletons.rules),
        false => takt_query_api::status_router(state),
    };
    let api = usage::with_cluster_scope(api, &storage, &clock);
    let api = api.merge(generator::router(&storage, settings));
    let (api, admin) = (api.merge(ring).merge(settled), control.admin.as_ref());
    let api = edge::router(api, &frontend, sampling, admin, &gateway, settings)?;
    let api = browsers::with_browser_check(api, settings);
    serve_ports(&stages, (ports, settings), &receiver, api, tls)?;
    announce_startup(settings);

    let drained = stages.run_until_drained(&ready, settings, &mut signals);
    let outcome = drained.await;
    records.query_log.flush_at_shutdown().await;
    storage.placement.close().await;
    telemetry.flush().await;
    outcome
}

/// Fails on the faults that `takt check-config` reports too, before anything is created.
fn check_before_start(settings: &Settings) -> Result<()> {
    preflight::check(settings)?;
    paths::ensure_usable(settings)
}

/// Shared state from which the components of all roles are built.
struct ServerBuilder<'a> {
    settings: &'a Settings,
    clock: Arc<dyn Clock>,
    /// Start time, which distinguishes this run from earlier runs on the same disk.
    started: UnixNano,
    /// TLS certificates for connections between nodes, or `None` if `control.tls` is not set.
    node_tls: Option<nodes::NodeTls>,
    /// The certificates of a cluster's members. `None` without TLS, or if `control.tls.members` lists them.
    member_records: Option<Arc<members::MemberRecords>>,
    dial: Arc<dyn Dialer>,
    reloader: reload::FileReloader,
    stages: ShutdownStages,
    registry: Registry,
    journal: takt_journal::Metrics,
    problems: takt_kit::Problems,
    stores: store::ObjectStoreHandles,
}

/// Handles to the control plane and to the follower. The follower updates this process's copy of the settings (the
/// view). `admin` is `None` if the control plane is remote.
struct ControlPlaneHandles {
    admin: Option<LocalControlPlane>,
    following: takt_follower::FollowerHandle,
    replicas: ControlPlaneTransport,
}

/// Transport for calls to the control plane: a router in this process, or channels to remote nodes.
#[derive(Clone)]
enum ControlPlaneTransport {
    Local(Router),
    Remote(Vec<Channel>),
}

/// The local control plane: its log, its API services, their access guard, and this process's follower.
#[derive(Clone)]
struct LocalControlPlane {
    log: takt_log::LogHandle,
    services: takt_server::ControlServices,
    guard: AuthGuard,
    following: takt_follower::FollowerHandle,
}

/// Dependencies for starting span ingestion, whether the journal is on local disk, in a bucket or in Kafka.
struct IngestionDeps<'a> {
    control: &'a ControlPlaneHandles,
    lane: takt_lane::LaneDeps,
    generators: Generators,
}

/// Handles to all stored spans: the recent ones in the ingestion pipelines (lanes), and the catalogues of blocks.
struct SpanStorage {
    view: ViewHandle,
    placement: Placement,
    catalogue: Catalogue,
    /// Catalogue of the blocks that contain the traces that sampling has dropped.
    dropped: Catalogue,
    leftovers: takt_placement::Leftovers,
    generators: Generators,
    /// The components of this process that keep data which is derived from spans.
    holders: takt_lifecycle::LocalHolders,
}

impl SpanStorage {
    fn peers(&self) -> Option<Peers> {
        self.placement.peers().cloned()
    }

    fn other_processes(&self) -> OtherProcesses {
        OtherProcesses {
            peers: self.peers(),
            view: self.view.clone(),
        }
    }
}

impl<'a> ServerBuilder<'a> {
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
        let problems = takt_kit::Problems::register(&mut registry);
        let (stages, clock): (_, Arc<dyn Clock>) = (ShutdownStages::default(), clock);
        let reloader = reload::FileReloader {
            tasks: stages.control.clone(),
            problems: problems.clone(),
            clock: Arc::clone(&clock),
        };
        let address = settings.control.log.address.as_deref();
        let node_tls = nodes::load_tls(&settings.control.nodes, address, &reloader)?;
        let purge = allocator::release_memory_near_limit(settings.server.max_memory.0);
        stages.control.spawn_until_stopped("allocator", purge);
        let stores = store::ObjectStoreHandles::open(
            settings,
            &clock,
            &problems,
            &stages.api,
            &mut registry,
        )?;
        Ok(Self {
            settings,
            started: clock.now(),
            clock,
            dial: nodes::build_dialer(node_tls.as_ref()),
            node_tls,
            member_records: None,
            reloader,
            stages,
            journal: takt_journal::Metrics::register(&mut registry),
            problems,
            stores,
            registry,
        })
    }
}

/// Starts serving the receiver and API ports.
fn serve_ports(
    stages: &ShutdownStages,
    (ports, settings): (edge::BoundPorts, &Settings),
    receiver: &Receiver,
    api: Router,
    tls: Option<takt_http::Acceptor>,
) -> Result<()> {
    let port = takt_http::Settings {
        tls,
        max_connections: ConnectionLimits::for_this_process(settings).per_api_port,
        // Even without authentication, a full port must close its oldest connection, or idle clients could block probes.
        authenticates: true,
        ..takt_http::Settings::default()
    };
    ports
        .receivers
        .start_receivers(receiver, settings, &stages.receive)?;
    let api = receivers::with_wrong_port_rejection(api, receiver);
    edge::serve_router(ports.http, api.clone(), port.clone(), &stages.api);
    edge::serve_router(ports.grpc, api, port, &stages.api);
    Ok(())
}

fn announce_startup(settings: &Settings) {
    let otlp = |address| {
        settings
            .target
            .has(ProcessRole::Distributor)
            .then(|| tracing::field::display(address))
    };
    tracing::info!(roles = %settings.target, http = %settings.server.http_listen_address, otlp_grpc = otlp(settings.receivers.grpc), otlp_http = otlp(settings.receivers.http), "serving");
    if settings.telemetry.log_format == LogFormat::Text {
        // `println!` would panic if standard output is a file on a full disk.
        let _unwritten = writeln!(std::io::stdout(), "\n{}", welcome::welcome_text(settings));
    }
}
