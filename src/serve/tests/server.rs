//! A server on a paused clock, with a simulated bucket and network. It opens no socket.

use std::net::Ipv4Addr;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use http::{HeaderMap, Request};
use parking_lot::Mutex;
use takt_control_wire::takt::admin::v1 as admin;
use takt_control_wire::takt::admin::v1::access_policy_service_client::AccessPolicyServiceClient;
use takt_control_wire::takt::admin::v1::tenant_service_client::TenantServiceClient;
use takt_control_wire::takt::admin::v1::token_service_client::TokenServiceClient;
use takt_distributor::Distributor;
use takt_follower::FollowerHandle;
use takt_http::Peer;
use takt_incidents::Incidents;
use takt_journal::bucket::BucketJournals;
use takt_kit::{ApiError, Clock, SystemClock};
use takt_model::{TenantId, UnixNano};
use takt_peers::LossRegistry;
use takt_placement::kafka::DataLossReports;
use takt_placement::{FlushScope, Placement};
use takt_query_api::ApiState;
use takt_receive::{Receiver, Transport};
use takt_server::VoterAllowlist;
use takt_store::{Catalogue, Store};
use takt_test_network::Host;
use takt_test_spans::prelude::*;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};
use tower::ServiceExt as _;

use super::bucket::SimulatedBucket;
use crate::config::{self, Config, Settings};
use crate::serve::{
    ControlPlaneHandles, LocalControlPlane, ServerBuilder, SpanStorage, edge, settled, wiring,
};

/// The resolution with which tests measure simulated time.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A wall clock that follows Tokio's clock.
#[derive(Debug)]
struct SimulatedClock {
    start: UnixNano,
    started: Instant,
}

impl Clock for SimulatedClock {
    fn now(&self) -> UnixNano {
        self.start.plus(self.started.elapsed())
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) body: String,
}

impl Response {
    /// Returns the reason why the result is partial, if it is. Metrics queries have it in the body.
    pub(super) fn partial_reason(&self) -> Option<String> {
        if let Some(reason) = self.headers.get(takt_query::PARTIAL_HEADER) {
            return Some(reason.to_str().unwrap().to_owned());
        }
        let body: serde_json::Value = serde_json::from_str(&self.body).ok()?;
        (body["status"] == "PARTIAL").then(|| body["message"].to_string())
    }
}

pub(super) struct SimulatedServer {
    pub(super) settings: Settings,
    pub(super) bucket: SimulatedBucket,
    pub(super) host: Host,
    pub(super) placement: Placement,
    pub(super) following: FollowerHandle,
    /// `None` if the control plane is remote.
    pub(super) control: Option<LocalControlPlane>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) executor: takt_query::Executor,
    distributor: Arc<Distributor>,
    receiver: Receiver,
    api: Router,
    _dir: TempDir,
}

impl SimulatedServer {
    /// Starts a single process, whose journal is on disk. `more` adds to the default configuration.
    pub(super) async fn standalone(more: &str) -> Self {
        Box::pin(Self::start(tempfile::tempdir().unwrap(), Host::add(), more)).await
    }

    /// Starts a cluster of one process, whose journal is in the bucket.
    pub(super) async fn cluster(more: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let host = Host::add();
        let text = format!(
            "cluster: {{ enabled: true }}\n\
             storage: {{ local: {{ path: {} }} }}\n\
             control: {{ node: a, listen_address: '127.0.0.1:9096', advertise_address: '{}' }}\n\
             {more}",
            dir.path().join("shared").display(),
            host.address(),
        );
        Box::pin(Self::start(dir, host, &text)).await
    }

    /// Starts a single process that uses the control plane of this one.
    pub(super) async fn add_data_plane(&self, more: &str) -> Self {
        let address = self.host.address();
        Self::standalone(&format!("control: {{ addresses: '{address}' }}\n{more}")).await
    }

    async fn start(dir: TempDir, host: Host, more: &str) -> Self {
        let file = dir.path().join("takt.yaml");
        std::fs::write(&file, format!("data_dir: {}\n{more}", dir.path().display())).unwrap();
        let config = Box::new(config::load(Some(&file), None).unwrap());
        let settings = &config.settings;

        let bucket = SimulatedBucket::new(wiring::store_settings(settings).try_timeout);
        let mut server = ServerBuilder::new(settings).unwrap();
        simulate_environment(&mut server, &bucket, &host);
        let discovering = Box::pin(server.discover_cluster_or_restore_log());
        let mut discovered = discovering.await.unwrap();
        if let Some((discovered, cluster)) = discovered.as_mut().zip(settings.cluster.as_ref()) {
            discovered.bucket = BucketJournals::new(
                Arc::new(bucket.clone()),
                "journals".into(),
                wiring::bucket_journal_settings(settings, cluster),
                server.journal.clone(),
            );
        }
        let (control, storage) = Box::pin(server.start(discovered)).await.unwrap();
        if let Some(local) = &control.admin {
            let voters = VoterAllowlist::default();
            let routes = local.services.peer_routes(voters, |routes| routes);
            host.serve(routes, &server.stages.control);
        }

        let clock = Arc::clone(&server.clock);
        let distributor = server.start_distributor(&storage);
        let api = build_api(server, &config, &control, &storage, &distributor);
        let (api, receiver, executor) = Box::pin(api).await;
        let started = Self {
            settings: config.settings,
            bucket,
            host,
            placement: storage.placement,
            following: control.following,
            control: control.admin,
            clock,
            executor,
            distributor,
            receiver,
            api,
            _dir: dir,
        };
        time_until(async || started.get("/ready").await.status == 200).await;
        started
    }

    /// Returns a root span that has just started. Its name is `trace-N.`, for the trace ID N.
    pub(super) fn new_trace(&self, trace: u64) -> Span {
        span(trace, 1)
            .named(format!("trace-{trace}."))
            .starting_at(self.clock.now().0)
    }

    /// Sends spans of the service `shop`, and returns when they are acknowledged or rejected.
    pub(super) async fn send(&self, spans: impl IntoIterator<Item = Span>) -> Result<(), ApiError> {
        // A journal on disk has its own thread, for which a paused clock would not wait.
        let _frozen = matches!(self.placement, Placement::Local(_)).then(freeze_clock);
        let request = encode([service("shop", spans)]).into();
        let tenant = TenantId::for_single_tenant_mode();
        let pushed = Box::pin(self.distributor.push(&tenant, request)).await;
        assert_eq!(pushed.map_err(|error| error.reject)?.rejected_spans, 0);
        Ok(())
    }

    /// Sends an OTLP request through the receiver, which applies the tenant's attribute rules.
    /// Returns the HTTP status. The journal must be in the bucket.
    pub(super) async fn export(&self, protobuf: &[u8]) -> u16 {
        let request = Request::post("/v1/traces").header("content-type", "application/x-protobuf");
        let request = request.body(Body::from(protobuf.to_vec())).unwrap();
        let peer = Peer::new(Ipv4Addr::LOCALHOST.into(), []);
        let receiver = self.receiver.clone();
        let response = takt_receive::handle_request(receiver, Transport::Http, request, peer);
        Box::pin(response).await.unwrap().status().as_u16()
    }

    /// Writes the acknowledged spans to a block.
    pub(super) async fn flush(&self) {
        let flushed = self.placement.flush_local(&FlushScope::All);
        Box::pin(flushed).await.unwrap();
    }

    pub(super) async fn get(&self, path: &str) -> Response {
        self.request(Request::get(path)).await
    }

    pub(super) async fn get_with_token(&self, path: &str, token: &str) -> Response {
        let request = Request::get(path).header("authorization", format!("Bearer {token}"));
        self.request(request).await
    }

    async fn request(&self, request: http::request::Builder) -> Response {
        let request = request.body(Body::empty()).unwrap();
        let response = self.api.clone().oneshot(request).await.unwrap();
        let (head, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap();
        Response {
            status: head.status.as_u16(),
            headers: head.headers,
            body: String::from_utf8(body.into()).unwrap(),
        }
    }

    /// Returns a transport for the clients of the admin API.
    pub(super) fn admin(&self) -> Router {
        let control = self.control.as_ref().unwrap();
        control.services.in_process_router("test")
    }

    /// Waits until this process uses all changes that its control plane has acknowledged.
    pub(super) async fn apply_changes(&self) {
        let revision = self.control.as_ref().unwrap().services.revision();
        assert!(self.following.wait_for_revision(revision).await);
    }

    /// Creates the tenant of requests that name none.
    pub(super) async fn create_tenant(&self) {
        let request = admin::CreateTenantRequest {
            tenant: TenantId::SINGLE.to_owned(),
            ..Default::default()
        };
        let mut tenants = TenantServiceClient::new(self.admin());
        tenants.create_tenant(request).await.unwrap();
    }

    /// Creates a token that may read the spans that match `allow`, or all spans if it is empty.
    pub(super) async fn create_token(&self, name: &str, allow: &[&str]) -> String {
        let realm = admin::Realm {
            tenant: TenantId::SINGLE.to_owned(),
            allow: allow.iter().map(|&it| it.to_owned()).collect(),
            deny: Vec::new(),
        };
        let policy = admin::CreateAccessPolicyRequest {
            name: name.to_owned(),
            spec: Some(admin::AccessPolicySpec {
                scopes: vec!["traces:read".to_owned()],
                realms: vec![realm],
                ..Default::default()
            }),
            change: None,
        };
        let mut policies = AccessPolicyServiceClient::new(self.admin());
        policies.create_access_policy(policy).await.unwrap();

        let token = admin::CreateTokenRequest {
            name: name.to_owned(),
            policy: name.to_owned(),
            ..Default::default()
        };
        let mut tokens = TokenServiceClient::new(self.admin());
        tokens
            .create_token(token)
            .await
            .unwrap()
            .into_inner()
            .secret
    }
}

/// Replaces the server's clock, network and block storage.
fn simulate_environment(server: &mut ServerBuilder<'_>, bucket: &SimulatedBucket, host: &Host) {
    server.dial = Arc::new(host.clone());
    server.clock = Arc::new(SimulatedClock {
        start: SystemClock.now(),
        started: Instant::now(),
    });

    let objects = Arc::new(bucket.clone());
    let metrics = takt_store::Metrics::default;
    let cache_bytes = server.settings.storage.cache_bytes;
    let store = Store::from_client(objects.clone(), "blocks".into(), cache_bytes, metrics());
    let settings = server.settings.catalogue;
    let catalogue = |store| Catalogue::new(store, settings, Arc::clone(&server.clock), metrics());
    server.stores.dropped = catalogue(store.with_sub_prefix("dropped"));
    server.stores.kept = catalogue(store);
    server.stores.disk_losses = Some(DataLossReports {
        losses: LossRegistry::new(objects.clone(), "losses".into(), None),
        store: objects,
    });
}

/// Starts the ruler if it is enabled, and joins the cluster if there is one. Returns the API behind
/// its authentication, the receiver and the query executor.
async fn build_api(
    mut server: ServerBuilder<'_>,
    config: &Config,
    control: &ControlPlaneHandles,
    storage: &SpanStorage,
    distributor: &Arc<Distributor>,
) -> (Router, Receiver, takt_query::Executor) {
    let gateway = server.start_gateway(control).unwrap();
    let cells = server.build_cell_router(&storage.view).unwrap();
    let receiver =
        server.build_receiver(distributor, gateway.clone(), cells.clone(), &storage.view);
    let executor = server.build_executor(storage, distributor, cells).unwrap();
    let restorer = server.start_dropped_trace_restorer(storage, &executor);
    let store = storage.catalogue.store();
    let settings = config.settings.incidents;
    let incidents = Incidents::new(settings, &executor, store, None, &mut server.registry);
    let sampling = server.build_remote_sampling(storage);
    let metrics = takt_query_api::Metrics::register(&mut server.registry);
    let singletons = server.start_ruler_and_canary(control, storage, &executor, &incidents);
    let rules = singletons.unwrap().rules;
    let settled = settled::router(control, storage, None, &server.stages);
    let joining = server.join_cluster(&storage.placement, &control.following);
    let (membership, _) = joining.await;

    let ready = edge::Readiness::new(
        storage.placement.local_lanes().clone(),
        control.following.clone(),
        server.stores.freshness,
        membership,
        server.problems,
        server.clock,
    );
    let registry = Arc::new(Mutex::new(server.registry));
    let state = ApiState {
        executor: executor.clone(),
        incidents,
        restorer,
        metrics,
        pages: Arc::new(edge::status_pages(config, &server.stages, registry, ready)),
    };
    let api = takt_query_api::router(state, Router::new());
    let api = api.merge(rules).merge(settled);
    let api = edge::router(api, &executor, sampling, None, &gateway, &config.settings);
    (api.unwrap(), receiver.unwrap(), executor)
}

/// Keeps a paused clock from advancing until the result is dropped. If the caller needs a timer
/// after all, the clock continues after half a minute, so that the test fails and does not hang.
fn freeze_clock() -> mpsc::SyncSender<()> {
    let (frozen, thawed) = mpsc::sync_channel(0);
    tokio::task::spawn_blocking(move || thawed.recv_timeout(Duration::from_secs(30)));
    frozen
}

/// Returns the simulated time until `condition` is true.
pub(super) async fn time_until(condition: impl AsyncFn() -> bool) -> Duration {
    let began = Instant::now();
    while !condition().await {
        assert!(
            began.elapsed() < Duration::from_secs(60),
            "it never happens"
        );
        sleep(POLL_INTERVAL).await;
    }
    began.elapsed()
}
