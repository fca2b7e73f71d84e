//! The process's network interface: listeners, HTTP and gRPC routing, status pages and readiness.

mod oauth;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use axum::{Extension, Router};
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use takt_cells::{FROM_CELL, ForwardedByCell};
use takt_control_wire::methods::AdminMethod;
use takt_endpoints::responses::{ConsoleSettings, ReceiverPorts};
use takt_endpoints::{Endpoint, RouteAccess, table};
use takt_follower::FollowerHandle;
use takt_gateway::{EndpointRouter as _, Gateway};
use takt_kit::{Clock, Freshness, Problem, Problems, SettingsFreshness, Tasks};
use takt_lane::Lanes;
use takt_query::{Executor, QuerierService};
use takt_query_api::{BuildInfo, StatusPages, StreamingService};
use takt_remote_sampling::RemoteSampling;
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::timeout;
use tonic::service::Routes;
use tower::ServiceExt as _;

use super::LocalControlPlane;
use super::handler_pools::HandlerPools;
use super::query_log::log_rejected_reads;
use super::receivers::ReceiverSockets;
use super::shutdown::ShutdownStages;
use super::{cors, welcome};
use crate::config::{Config, ProcessRole, Settings};
use oauth::OAuthDiscovery;

/// Maximum time that an admin response waits for the change to reach this process's copy of the settings (view).
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of connections that wait to be accepted on one port. All senders reconnect at once after a restart.
const LISTEN_BACKLOG: u32 = 4096;

/// All sockets of the process, bound but not yet served.
#[derive(Debug)]
pub(super) struct BoundPorts {
    pub(super) http: TcpListener,
    pub(super) grpc: TcpListener,
    pub(super) receivers: ReceiverSockets,
    /// The port for other nodes, at `control.listen_address`.
    pub(super) nodes: Option<TcpListener>,
}

impl BoundPorts {
    pub(super) async fn bind(settings: &Settings) -> Result<Self> {
        let nodes = match settings.control.nodes.listen {
            Some(listen) => Some(bind("control.listen_address", listen)?),
            None => None,
        };
        Ok(Self {
            nodes,
            receivers: ReceiverSockets::bind(settings).await?,
            http: bind(
                "server.http_listen_address",
                settings.server.http_listen_address,
            )?,
            grpc: bind(
                "server.grpc_listen_address",
                settings.server.grpc_listen_address,
            )?,
        })
    }
}

pub(super) fn bind(field: &str, address: SocketAddr) -> Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    };
    let listener = socket.and_then(|socket| {
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(LISTEN_BACKLOG)
    });
    listener.with_context(|| format!("cannot listen on {address} (`{field}`)"))
}

/// The cluster-specific part of a process's readiness.
pub(super) trait ClusterReadiness: std::fmt::Debug + Send + Sync {
    /// Checks readiness, and returns lines that describe problems which do not prevent serving.
    ///
    /// # Errors
    /// Fails with the reason why a load balancer should send no traffic to this process.
    fn check(&self) -> Result<String, String>;

    /// Signals that the process is about to stop.
    fn leave(&self);
}

/// Decides whether the process should receive traffic. It is not ready until it has replayed the spans that an earlier
/// run acknowledged, nor while it is stopping.
#[derive(Debug, Clone)]
pub(super) struct Readiness {
    lanes: Lanes,
    following: FollowerHandle,
    freshness: SettingsFreshness,
    membership: Option<Arc<dyn ClusterReadiness>>,
    problems: Problems,
    clock: Arc<dyn Clock>,
    /// Whether the live store has finished reading the journal at startup. It is never cleared, so that a later backlog
    /// does not remove the process from load balancers.
    has_replayed: Arc<AtomicBool>,
    stopping: Arc<AtomicBool>,
}

impl Readiness {
    pub(super) fn new(
        lanes: Lanes,
        following: FollowerHandle,
        freshness: SettingsFreshness,
        membership: Option<Arc<dyn ClusterReadiness>>,
        problems: Problems,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            lanes,
            following,
            freshness,
            membership,
            problems,
            clock,
            has_replayed: Arc::default(),
            stopping: Arc::default(),
        }
    }

    /// Makes `/ready` fail. The process still serves requests.
    pub(super) fn mark_stopping(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    pub(super) fn leave_cluster(&self) {
        self.membership.iter().for_each(|it| it.leave());
    }

    fn check(&self) -> Result<String, String> {
        if self.stopping.load(Ordering::Relaxed) {
            return Err("Application is stopping".to_owned());
        }
        if !self.has_replayed.load(Ordering::Relaxed) {
            let read = self
                .lanes
                .own_lane()
                .map_or(Ok(()), |own| own.check_ready());
            read.map_err(|how_far| format!("LiveStore not ready: {how_far}"))?;
            self.has_replayed.store(true, Ordering::Relaxed);
        }
        // Check the view first, because the check of the roles passes while there is no view.
        let view = self.describe_view_freshness();
        let troubles = self.membership.as_ref().map(|it| it.check()).transpose()?;
        let mut troubles = troubles.unwrap_or_default();
        troubles.extend(self.problems.local_problems().iter().map(problem_line));
        match view {
            Ok(view) => Ok(format!("{view}{troubles}")),
            Err(reason) => Err(format!("{reason}\n{troubles}").trim_end().to_owned()),
        }
    }

    /// Describes the control plane connection, and the age of this process's copy of the settings (the view). Fails if
    /// there is no view yet, or if the process waits for a newer one.
    fn describe_view_freshness(&self) -> Result<String, String> {
        // An outdated control plane affects every process, and its operator must still reach one.
        if self.freshness.get() == Freshness::Behind {
            return Err(
                "The store has newer settings than this process; waiting for the control plane"
                    .to_owned(),
            );
        }
        let status = self.following.status();
        let Some(age) = status.age(self.clock.now()) else {
            return Err(
                "Control plane not reached yet, and no saved copy of tenants and limits is on disk; check `control.addresses`"
                    .to_owned(),
            );
        };
        let (connection, revision) = (
            if status.connected {
                "connected"
            } else {
                "unreachable"
            },
            status.revision,
        );
        Ok(format!(
            "control plane {connection}; view of revision {revision} confirmed {:.1} s ago\n",
            age.as_secs_f64()
        ))
    }
}

/// Formats a problem for `/ready`. Omits the detail, which names buckets and hosts, because `/ready` is public.
fn problem_line(problem: &Problem) -> String {
    let severity = if problem.is_critical {
        "problem"
    } else {
        "warning"
    };
    format!("{severity}: {}\n", problem.summary)
}

/// Builds the data sources of the status pages.
pub(super) fn status_pages(
    config: &Config,
    stages: &ShutdownStages,
    registry: Arc<Mutex<Registry>>,
    ready: Readiness,
) -> StatusPages {
    let yaml = config.to_yaml();
    let mut states = stages.named_task_groups();
    let of_roles = [
        ("receivers", ProcessRole::Distributor),
        ("sampler", ProcessRole::Sampler),
        ("block_builder", ProcessRole::BlockBuilder),
        ("live_store", ProcessRole::LiveStore),
        ("control", ProcessRole::ControlPlane),
    ];
    for (stage, role) in of_roles {
        states.retain(|(name, _)| *name != stage || config.settings.target.has(role));
    }
    StatusPages {
        first_steps: welcome::welcome_text(&config.settings),
        build: BuildInfo {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..BuildInfo::default()
        },
        ready: Box::new(move || ready.check()),
        metrics: Box::new(move || {
            let mut text = String::new();
            match prometheus_client::encoding::text::encode(&mut text, &registry.lock()) {
                Ok(()) => text,
                Err(error) => format!("# cannot encode metrics: {error}\n"),
            }
        }),
        services: Box::new(move || {
            let line = |(name, tasks): &(&str, Tasks)| {
                format!(
                    "{name}: {}\n",
                    if tasks.is_stopped() {
                        "Stopping"
                    } else {
                        "Running"
                    }
                )
            };
            states.iter().map(line).collect()
        }),
        config: Box::new(move || yaml.clone()),
    }
}

/// Builds one router for HTTP and gRPC, which dispatches by content type. `admin` is `None` if the
/// control plane is remote.
pub(super) fn router(
    http: Router,
    frontend: &Executor,
    sampling: RemoteSampling,
    admin: Option<&LocalControlPlane>,
    gateway: &Gateway,
    settings: &Settings,
) -> Result<Router> {
    let (reporter, health) = tonic_health::server::health_reporter();
    drop(reporter);
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(takt_server::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        // No method refers to the messages in an error's details, but clients need them too.
        .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
        .build_v1()?;
    let admin = admin.map(|admin| with_trace_access(admin.clone(), frontend));
    let grpc = match &admin {
        Some(LocalControlPlane {
            services, guard, ..
        }) => {
            let scheduler = services.tempo_redaction_service(guard);
            let routes = services.routes(guard);
            routes.add_service(health).add_service(scheduler)
        }
        None => Routes::new(health),
    };
    let mut grpc = grpc.add_service(reflection);
    if settings.target.has(ProcessRole::QueryFrontend) {
        grpc = grpc
            .add_service(sampling.into_server())
            .add_service(StreamingService::new(frontend.clone()).into_server());
    }
    if frontend.settings().serve_jobs {
        grpc = grpc.add_service(QuerierService::new(frontend.clone()).into_server());
    }
    let gateway = gateway.clone();
    let (executor, pools) = (frontend.clone(), HandlerPools::new(frontend));
    let log_pools = pools.clone();
    let auth_layer = (
        from_fn(move |request: Request, next| {
            let share = log_pools.admin_share(&request);
            log_rejected_reads(executor.clone(), share, request, next)
        }),
        from_fn(move |request, next| takt_gateway::auth_middleware(gateway.clone(), request, next)),
        from_fn(move |request, next| pools.clone().run_api_request(request, next)),
    );
    let (mut grpc, mut http) = (grpc.into_axum_router(), http);
    if let Some(admin) = admin {
        let deciding = admin.clone();
        let layer = from_fn(move |request, next| {
            wait_until_change_applied(deciding.clone(), request, next)
        });
        grpc = grpc.layer(layer.clone());
        http = http.merge(admin.services.grafana_api_router(&admin.guard).layer(layer));
    }
    let grpc = grpc.layer(auth_layer.clone());
    let http = http.merge(takt_console::router(ReceiverPorts {
        grpc_port: settings.receivers.grpc.port(),
        http_port: settings.receivers.http.port(),
        tls: settings.receivers.tls.is_some(),
    }));
    let console = axum::Json(ConsoleSettings {
        logs_url: settings.console.logs_url.clone(),
    });
    let http = http.endpoint(&table::CONSOLE_SETTINGS, async || console);
    let oauth = OAuthDiscovery::new(frontend, settings);
    let http = http.merge(oauth.router()).layer(auth_layer);
    let http = oauth.with_challenge(http);
    // CORS goes outside authentication, because preflight requests carry no credentials.
    let http = match settings.server.cors.as_ref().map(cors::cors_layer) {
        Some(cors) => http.layer(cors),
        None => http,
    };
    Ok(Router::new().fallback(move |mut request: Request| {
        if request.headers().contains_key(FROM_CELL) {
            request.extensions_mut().insert(ForwardedByCell);
        }
        let router = if takt_gateway::is_grpc(request.headers()) {
            grpc.clone()
        } else {
            http.clone()
        };
        router.oneshot(request)
    }))
}

/// Connects the admin methods that need traces to the query executor, which every process has, whatever its roles.
fn with_trace_access(admin: LocalControlPlane, executor: &Executor) -> LocalControlPlane {
    let (recommender, finder, counter) = (executor.clone(), executor.clone(), executor.clone());
    let advisor = takt_server::PolicyRecommender::new(move |caller, set| {
        takt_sampling_ops::recommend(recommender.clone(), caller, set)
    });
    let decisions = takt_server::DecisionReader::new(
        move |caller, tenant, trace| {
            takt_sampling_ops::trace_decision(finder.clone(), caller, tenant, trace)
        },
        move |caller, tenant| takt_sampling_ops::decision_counts(counter.clone(), caller, tenant),
    );
    let services = admin.services.with_policy_recommender(advisor);
    LocalControlPlane {
        services: services.with_decision_reader(decisions),
        ..admin
    }
}

/// Middleware that delays the response to an admin change until the change has reached this process's copy of the
/// settings, for at most `APPLY_TIMEOUT`. The caller can then, for example, use a new token on this process at once.
async fn wait_until_change_applied(
    admin: LocalControlPlane,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    let decides = match AdminMethod::of_path(path) {
        Some(method) => method.mutates(),
        None => {
            Endpoint::find(path).is_some_and(|it| it.access == RouteAccess::ControlPlane)
                && !request.method().is_safe()
        }
    };
    let response = next.run(request).await;
    if decides {
        let reached = admin.following.wait_for_revision(admin.services.revision());
        if timeout(APPLY_TIMEOUT, reached).await.is_err() {
            tracing::warn!(
                "an admin request succeeded, but this process has not applied the change yet and still uses the old values"
            );
        }
    }
    response
}

/// Serves `router` on `listener` until `tasks` stop.
pub(super) fn serve_router(
    listener: TcpListener,
    router: Router,
    settings: takt_http::Settings,
    tasks: &Tasks,
) {
    let router = router.layer(from_fn(super::panics::respond_to_panic));
    let answering = move |peer| router.clone().layer(Extension(peer));
    let serving = takt_http::serve(listener, settings, answering, tasks.clone());
    tasks.spawn("http", serving);
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_burst_of_connections_waits_to_be_accepted() {
        let listener = bind("test", SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        let address = listener.local_addr().unwrap();
        // A connection stays in the queue after its client has closed it.
        for _ in 0..300 {
            std::net::TcpStream::connect_timeout(&address, Duration::from_secs(10)).unwrap();
        }
    }
}
