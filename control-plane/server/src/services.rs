//! Assembles the handlers and middleware into the routers that the binary mounts.

use std::sync::Arc;

use axum::middleware::from_fn;
use axum::{Extension, Router};
use prometheus_client::registry::Registry;
use takt_control_wire::takt::control::v1::control_service_server::ControlServiceServer;
use takt_control_wire::takt::control::v1::presence_service_server::PresenceServiceServer;
use takt_domain::licences::TrustAnchors;
use takt_kit::{Clock, Problems};
use takt_log::LogHandle;
use takt_model::{BlockFormat, Limits, Revision};
use takt_reconcile::NodeHeartbeatTracker;
use takt_views::Views;
use takt_wire::tempopb::backend_scheduler_server::BackendSchedulerServer;
use tonic::service::Routes;
use tonic_web::GrpcWebLayer;

use crate::auth::{AuthGuard, token_usage};
use crate::call::{CellNames, HandlerRegistry, HandlerState, PolicyValidator, QueryValidator};
use crate::forward::LeaderForwarder;
use crate::licences::warning::LicenceWarningLayer;
use crate::presence::HeartbeatRelayService;
use crate::request::AuditActorName;
use crate::rows::cache::EncodedRowCache;
use crate::scheduler::TempoRedactionService;
use crate::skipped_items::SkippedItemCounter;
use crate::subscribe::SubscriptionHandler;
use crate::v3::GrafanaApi;
use crate::voters::VoterAllowlist;
use crate::{DecisionReader, PolicyRecommender, RetentionPreviewer, TrafficReader};
use crate::{
    access, attention, audit, billing, cluster, costs, decisions, jobs, ledger, licences, log,
    nodes, operations, overrides, policies, presence, purge, queries, resources, ring, session,
    status, tenants, traffic,
};

/// The default name of an installation.
pub const CLUSTER_NAME: &str = "takt";

/// The service to which nodes subscribe. A follower in the same process calls it directly, without a socket.
pub type SubscriptionServer = ControlServiceServer<SubscriptionHandler>;

/// Builder for all of the control plane's services. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ControlServices {
    shared: HandlerState,
    row_cache: Arc<EncodedRowCache>,
    presence: Option<NodeHeartbeatTracker>,
    name: Arc<str>,
}

impl ControlServices {
    /// Creates the services. `base` contains the limits from the configuration, which apply where no override is set.
    #[must_use]
    pub fn new(log: LogHandle, views: Views, clock: Arc<dyn Clock>, base: Limits) -> Self {
        let shared = HandlerState {
            log,
            views,
            clock,
            base_limits: Arc::new(base),
            trust: Arc::default(),
            skipped_items: SkippedItemCounter::default(),
            validate_query: |_| Ok(()),
            validate_policy: |_| Ok(()),
            advisor: PolicyRecommender::default(),
            decisions: DecisionReader::default(),
            retention: None,
            redaction_criteria: None,
            traffic: None,
            volume: None,
            rule_preview: None,
            queries: None,
            problems: Problems::default(),
            is_read_only: false,
            cells: Arc::default(),
            default_block_format: BlockFormat::Native,
            multitenancy: false,
        };
        Self {
            shared,
            row_cache: Arc::default(),
            presence: None,
            name: CLUSTER_NAME.into(),
        }
    }

    /// Enables node heartbeats and leases, including the heartbeats that other replicas relay.
    #[must_use]
    pub fn with_heartbeat_tracker(self, presence: NodeHeartbeatTracker) -> Self {
        Self {
            presence: Some(presence),
            ..self
        }
    }

    /// Sets the keys that are trusted to sign licences, instead of the built-in roots.
    #[must_use]
    pub fn with_licence_trust_anchors(mut self, trust: TrustAnchors) -> Self {
        self.shared.trust = Arc::new(trust);
        self
    }

    /// Sets the validator for queries in overrides and redactions. By default, every query is accepted.
    #[must_use]
    pub fn with_query_validator(mut self, queries: QueryValidator) -> Self {
        self.shared.validate_query = queries;
        self
    }

    /// Sets the name that distinguishes this installation from others. The default is [`CLUSTER_NAME`].
    #[must_use]
    pub fn with_installation_name(mut self, name: &str) -> Self {
        self.name = name.into();
        self
    }

    /// Sets the validator for the expressions in sampling policies.
    #[must_use]
    pub fn with_policy_validator(mut self, policies: PolicyValidator) -> Self {
        self.shared.validate_policy = policies;
        self
    }

    /// Sets the source of recommended sampling policies.
    #[must_use]
    pub fn with_policy_recommender(mut self, advisor: PolicyRecommender) -> Self {
        self.shared.advisor = advisor;
        self
    }

    /// Sets the source of sampling decisions.
    #[must_use]
    pub fn with_decision_reader(mut self, decisions: DecisionReader) -> Self {
        self.shared.decisions = decisions;
        self
    }

    /// Sets the source of the tenants' recent traffic.
    #[must_use]
    pub fn with_traffic_reader(mut self, traffic: TrafficReader) -> Self {
        self.shared.traffic = Some(traffic);
        self
    }

    /// Sets the source of the query log and of the running queries.
    #[must_use]
    pub fn with_query_log_reader(mut self, queries: Arc<dyn crate::QueryLogReader>) -> Self {
        self.shared.queries = Some(queries);
        self
    }

    /// Sets the source of the explanations of the tenants' volume.
    #[must_use]
    pub fn with_volume_reader(mut self, volume: Arc<dyn crate::VolumeReader>) -> Self {
        self.shared.volume = Some(volume);
        self
    }

    /// Sets the component that previews attribute rules.
    #[must_use]
    pub fn with_rule_previewer(mut self, previewer: Arc<dyn crate::RulePreviewer>) -> Self {
        self.shared.rule_preview = Some(previewer);
        self
    }

    /// Sets the callback with which a dry run reports how much a retention change would delete.
    #[must_use]
    pub fn with_retention_preview(mut self, preview: RetentionPreviewer) -> Self {
        self.shared.retention = Some(preview);
        self
    }

    /// Sets the store for the queries and rules of redactions. Without it, they are rejected.
    #[must_use]
    pub fn with_redaction_criteria(
        mut self,
        store: Arc<dyn crate::RedactionCriteriaStore>,
    ) -> Self {
        self.shared.redaction_criteria = Some(store);
        self
    }

    /// Sets whether the block store is read-only. If it is, redactions are rejected instead of waiting forever.
    #[must_use]
    pub fn with_read_only(mut self, is_read_only: bool) -> Self {
        self.shared.is_read_only = is_read_only;
        self
    }

    /// Sets the registry of this process's operator-visible problems, which `GetAttention` includes in its response.
    #[must_use]
    pub fn with_problem_registry(mut self, problems: Problems) -> Self {
        self.shared.problems = problems;
        self
    }

    /// Sets the block format of a new tenant whose request names none.
    #[must_use]
    pub fn with_default_block_format(mut self, format: BlockFormat) -> Self {
        self.shared.default_block_format = format;
        self
    }

    /// Sets the names of this installation and of the other installations (*cells*) to which tenants can be assigned.
    #[must_use]
    pub fn with_cells(
        mut self,
        own: Option<String>,
        others: impl IntoIterator<Item = String>,
    ) -> Self {
        self.shared.cells = Arc::new(CellNames {
            own,
            others: others.into_iter().collect(),
        });
        self
    }

    /// Enables or disables multi-tenancy. Without it, all spans belong to one tenant.
    #[must_use]
    pub fn with_multitenancy(mut self, enabled: bool) -> Self {
        self.shared.multitenancy = enabled;
        self
    }

    /// Registers the metric that counts the usage records and sampling decision files that nodes reported and the
    /// control plane did not accept.
    #[must_use]
    pub fn with_metrics(mut self, registry: &mut Registry) -> Self {
        self.shared.skipped_items = SkippedItemCounter::register(registry);
        self
    }

    /// Returns the revision that this process has applied. Its responses include all changes up to that revision.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.shared.log.local_state().revision
    }

    /// Returns the public gRPC routes, for users, their tools and data planes in other processes. The guard checks
    /// every request, and requests that need the leader are then forwarded to it.
    #[must_use]
    pub fn routes(&self, guard: &AuthGuard) -> Routes {
        // Browsers use gRPC-Web, which this layer translates to gRPC.
        self.authenticated_router(guard)
            .layer(GrpcWebLayer::new())
            .into()
    }

    /// Returns the HTTP and JSON APIs that are compatible with Grafana's enterprise products, under `/admin/api/v3` and
    /// `/adaptive-traces/api/v1`. They call the handlers of [`ControlServices::routes`] through the same guard.
    pub fn grafana_api_router(&self, guard: &AuthGuard) -> Router {
        let api = GrafanaApi {
            guard: guard.clone(),
            grpc: self.authenticated_router(guard),
            clock: Arc::clone(&self.shared.clock),
            licences: self.licence_warning_layer(),
            cluster: Arc::clone(&self.name),
            multitenancy: self.shared.multitenancy,
        };
        api.router()
    }

    /// Returns Tempo's redaction service, which calls the admin API through the same guard.
    pub fn tempo_redaction_service(
        &self,
        guard: &AuthGuard,
    ) -> BackendSchedulerServer<TempoRedactionService> {
        BackendSchedulerServer::new(TempoRedactionService {
            admin: self.authenticated_router(guard),
            multitenancy: self.shared.multitenancy,
        })
    }

    fn authenticated_router(&self, guard: &AuthGuard) -> Router {
        let mut methods = self.build_handlers();
        audit::register_handlers(&mut methods, guard.rejected_requests().clone());
        session::register_handlers(&mut methods, guard.clone());
        attention::register_handlers(&mut methods, guard.clone());
        traffic::register_handlers(&mut methods, guard.clone());
        crate::history::register_handlers(&mut methods, guard.clone());
        queries::register_handlers(&mut methods, guard);
        let services = methods
            .into_routes()
            .add_service(self.subscription_service());
        let forward = LeaderForwarder::new(self.shared.log.clone(), Arc::clone(&self.shared.clock));
        let guard = guard.clone();
        let base = Arc::clone(&self.shared.base_limits);
        let guard = from_fn(move |request, next| {
            guard
                .clone()
                .handle_request(Arc::clone(&base), request, next)
        });
        let forward =
            from_fn(move |request, next| forward.clone().handle_public_request(request, next));
        let licences = self.licence_warning_layer();
        let licences = from_fn(move |request, next| licences.clone().handle_request(request, next));
        // The layer that is added last runs first.
        let services = services.into_axum_router().layer(forward);
        services.layer(licences).layer(guard)
    }

    fn licence_warning_layer(&self) -> LicenceWarningLayer {
        LicenceWarningLayer {
            log: self.shared.log.clone(),
            clock: Arc::clone(&self.shared.clock),
        }
    }

    /// Returns the routes of the port for traffic between nodes. The function `more` adds further services. Clients
    /// that are not in `voters` may only subscribe, and report on their own state or work.
    #[must_use]
    pub fn peer_routes(
        &self,
        voters: VoterAllowlist,
        more: impl FnOnce(Routes) -> Routes,
    ) -> Routes {
        let forward = LeaderForwarder::new(self.shared.log.clone(), Arc::clone(&self.shared.clock));
        let layer =
            from_fn(move |request, next| forward.clone().handle_peer_request(request, next));
        let forwarded = self
            .build_handlers()
            .into_routes()
            .into_axum_router()
            .layer(layer);
        let routes = more(Routes::from(forwarded))
            .add_service(self.shared.log.peer_server())
            .add_service(self.subscription_service());
        let routes = match self.presence.clone() {
            Some(presence) => {
                let log = self.shared.log.clone();
                routes.add_service(PresenceServiceServer::new(HeartbeatRelayService {
                    log,
                    presence,
                }))
            }
            None => routes,
        };
        let voters = from_fn(move |request, next| voters.clone().handle_request(request, next));
        routes.into_axum_router().layer(voters).into()
    }

    /// Returns a router for requests from this process, which need no socket and are not authenticated. The control log
    /// records `node` as the caller.
    pub fn in_process_router(&self, node: &str) -> Router {
        let forward = LeaderForwarder::new(self.shared.log.clone(), Arc::clone(&self.shared.clock));
        let forward =
            from_fn(move |request, next| forward.clone().handle_public_request(request, next));
        let routes = self.build_handlers().into_routes().into_axum_router();
        routes
            .layer(forward)
            .layer(Extension(AuditActorName(node.to_owned())))
    }

    /// Registers the API handlers, except those that use the `AuthGuard` themselves. `authenticated_router` adds those.
    fn build_handlers(&self) -> HandlerRegistry {
        let all: [fn(&mut HandlerRegistry); 28] = [
            tenants::register_handlers,
            overrides::register_handlers,
            crate::rules::register_handlers,
            policies::register_handlers,
            decisions::register_handlers,
            decisions::samplers::register_handlers,
            licences::register_handlers,
            billing::register_handlers,
            costs::register_handlers,
            crate::volume::register_handlers,
            crate::rule_preview::register_handlers,
            ledger::register_handlers,
            ledger::register_usage_report_handler,
            operations::register_handlers,
            purge::register_handlers,
            cluster::register_handlers,
            access::register_handlers,
            token_usage::register_report_handler,
            status::register_handlers,
            ring::register_handlers,
            nodes::register_handlers,
            jobs::register_handlers,
            jobs::plan::register_handlers,
            jobs::worker::register_handlers,
            presence::register_lease_handlers,
            log::register_handlers,
            resources::register_handlers,
            crate::undo::register_handlers,
        ];
        let mut methods = HandlerRegistry::new(&self.shared);
        for add in all {
            add(&mut methods);
        }
        methods
    }

    /// Returns the service to which nodes subscribe.
    #[must_use]
    pub fn subscription_service(&self) -> SubscriptionServer {
        ControlServiceServer::new(SubscriptionHandler {
            shared: self.shared.clone(),
            encoded: Arc::clone(&self.row_cache),
            presence: self.presence.clone(),
        })
    }
}
