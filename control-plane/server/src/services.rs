//! Assembles the handlers and middleware into the routers that the binary mounts.

use std::sync::Arc;

use axum::middleware::from_fn;
use axum::{Extension, Router};
use prometheus_client::registry::Registry;
use takt_domain::licences::Trust;
use takt_kit::{Clock, Problems};
use takt_log::Handle;
use takt_model::{BlockFormat, Limits, Revision};
use takt_reconcile::Presence;
use takt_views::Views;
use takt_wire::takt::control::v1::control_service_server::ControlServiceServer;
use takt_wire::takt::control::v1::presence_service_server::PresenceServiceServer;
use takt_wire::tempopb::backend_scheduler_server::BackendSchedulerServer;
use tonic::service::Routes;
use tonic_web::GrpcWebLayer;

use crate::auth::Guard;
use crate::call::{Cells, CheckPolicy, CheckQuery, Methods, Shared};
use crate::forward::Forward;
use crate::left_out::LeftOut;
use crate::licences::warning::Warning;
use crate::presence::PresenceApi;
use crate::request::Actor;
use crate::rows::encoded::Encoded;
use crate::scheduler::Scheduler;
use crate::subscribe::ControlApi;
use crate::v3::V3;
use crate::voters::Voters;
use crate::{Advisor, RetentionPreview};
use crate::{
    access, attention, audit, billing, cluster, costs, decisions, jobs, ledger, licences, log,
    nodes, operations, overrides, policies, presence, purge, resources, ring, session, status,
    tenants,
};

/// The default name of an installation.
pub const CLUSTER_NAME: &str = "takt";

/// The service to which nodes subscribe. A follower in the same process calls it directly, without a socket.
pub type ControlServer = ControlServiceServer<ControlApi>;

/// Builder for all of the control plane's services. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Services {
    shared: Shared,
    encoded: Arc<Encoded>,
    presence: Option<Presence>,
    name: Arc<str>,
}

impl Services {
    /// Creates the services. `base` has the process's configured limits, on top of which the default overrides apply.
    #[must_use]
    pub fn new(log: Handle, views: Views, clock: Arc<dyn Clock>, base: Limits) -> Self {
        let shared = Shared {
            log,
            views,
            clock,
            base: Arc::new(base),
            trust: Arc::default(),
            left_out: LeftOut::default(),
            queries: |_| Ok(()),
            policies: |_| Ok(()),
            advisor: Advisor::default(),
            retention: None,
            problems: Problems::default(),
            is_read_only: false,
            cells: Arc::default(),
            default_block_format: BlockFormat::Native,
            multitenancy: false,
        };
        Self {
            shared,
            encoded: Arc::default(),
            presence: None,
            name: CLUSTER_NAME.into(),
        }
    }

    /// Enables node heartbeats and leases, including the heartbeats that other replicas relay.
    #[must_use]
    pub fn with_presence(self, presence: Presence) -> Self {
        Self {
            presence: Some(presence),
            ..self
        }
    }

    /// Sets the keys that are trusted to sign licences, instead of the built-in roots.
    #[must_use]
    pub fn trusting(mut self, trust: Trust) -> Self {
        self.shared.trust = Arc::new(trust);
        self
    }

    /// Sets the validator for queries in overrides and redactions. By default, every query is accepted.
    #[must_use]
    pub fn checking(mut self, queries: CheckQuery) -> Self {
        self.shared.queries = queries;
        self
    }

    /// Sets the name that distinguishes this installation from others. The default is [`CLUSTER_NAME`].
    #[must_use]
    pub fn named(mut self, name: &str) -> Self {
        self.name = name.into();
        self
    }

    /// Sets the validator for the expressions in sampling policies.
    #[must_use]
    pub fn checking_policies(mut self, policies: CheckPolicy) -> Self {
        self.shared.policies = policies;
        self
    }

    /// Sets the source of recommended sampling policies.
    #[must_use]
    pub fn advised_by(mut self, advisor: Advisor) -> Self {
        self.shared.advisor = advisor;
        self
    }

    /// Sets the callback with which a dry run reports how much a retention change would delete.
    #[must_use]
    pub fn with_retention_preview(mut self, preview: RetentionPreview) -> Self {
        self.shared.retention = Some(preview);
        self
    }

    /// With a read-only store, redactions are rejected instead of waiting forever.
    #[must_use]
    pub fn with_read_only(mut self, is_read_only: bool) -> Self {
        self.shared.is_read_only = is_read_only;
        self
    }

    /// Sets the process's problems, which `GetAttention` includes in its response.
    #[must_use]
    pub fn with_problems(mut self, problems: Problems) -> Self {
        self.shared.problems = problems;
        self
    }

    /// Sets the block format of a new tenant whose request names none.
    #[must_use]
    pub fn with_default_block_format(mut self, format: BlockFormat) -> Self {
        self.shared.default_block_format = format;
        self
    }

    /// Sets the names of the local cell and the other cells, to which tenants can be assigned.
    #[must_use]
    pub fn with_cells(
        mut self,
        own: Option<String>,
        others: impl IntoIterator<Item = String>,
    ) -> Self {
        self.shared.cells = Arc::new(Cells {
            own,
            others: others.into_iter().collect(),
        });
        self
    }

    /// Enables or disables multi-tenancy. Without it, all spans belong to one tenant.
    #[must_use]
    pub fn multitenant(mut self, enabled: bool) -> Self {
        self.shared.multitenancy = enabled;
        self
    }

    /// Registers the metric that counts the skipped items of nodes' reports.
    #[must_use]
    pub fn counting(mut self, registry: &mut Registry) -> Self {
        self.shared.left_out = LeftOut::register(registry);
        self
    }

    /// Returns the revision that this process has applied. Its responses include all changes up to that revision.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.shared.log.state().revision
    }

    /// Returns the public gRPC routes, for users, their tools and data planes in other processes. The guard checks
    /// every request, and requests that need the leader are then forwarded to it.
    #[must_use]
    pub fn routes(&self, guard: &Guard) -> Routes {
        // Browsers use gRPC-Web, which this layer translates to gRPC.
        self.guarded(guard).layer(GrpcWebLayer::new()).into()
    }

    /// Returns the HTTP and JSON APIs that are compatible with Grafana's enterprise products, under `/admin/api/v3` and
    /// `/adaptive-traces/api/v1`. They call the handlers of [`Services::routes`] through the same guard.
    pub fn v3(&self, guard: &Guard) -> Router {
        let api = V3 {
            guard: guard.clone(),
            grpc: self.guarded(guard),
            clock: Arc::clone(&self.shared.clock),
            licences: self.licences(),
            cluster: Arc::clone(&self.name),
            multitenancy: self.shared.multitenancy,
        };
        api.router()
    }

    /// Returns Tempo's redaction service, which calls the admin API through the same guard.
    pub fn scheduler(&self, guard: &Guard) -> BackendSchedulerServer<Scheduler> {
        BackendSchedulerServer::new(Scheduler {
            admin: self.guarded(guard),
            multitenancy: self.shared.multitenancy,
        })
    }

    fn guarded(&self, guard: &Guard) -> Router {
        let mut methods = self.methods();
        audit::methods(&mut methods, guard.refusals().clone());
        session::methods(&mut methods, guard.clone());
        attention::methods(&mut methods, guard.clone());
        let services = methods.into_routes().add_service(self.control());
        let forward = Forward::new(self.shared.log.clone(), Arc::clone(&self.shared.clock));
        let guard = guard.clone();
        let guard = from_fn(move |request, next| guard.clone().pass(request, next));
        let forward = from_fn(move |request, next| forward.clone().pass(request, next));
        let licences = self.licences();
        let licences = from_fn(move |request, next| licences.clone().pass(request, next));
        // The layer that is added last runs first.
        let services = services.into_axum_router().layer(forward);
        services.layer(licences).layer(guard)
    }

    fn licences(&self) -> Warning {
        Warning {
            log: self.shared.log.clone(),
            clock: Arc::clone(&self.shared.clock),
        }
    }

    /// Returns the routes of the peer port. Only voters may use Raft, forward requests or call the services that `more`
    /// adds. Other nodes may subscribe and send their own reports.
    #[must_use]
    pub fn for_nodes(&self, voters: Voters, more: impl FnOnce(Routes) -> Routes) -> Routes {
        let forward = Forward::new(self.shared.log.clone(), Arc::clone(&self.shared.clock));
        let layer = from_fn(move |request, next| forward.clone().receive(request, next));
        let passed_on = self.methods().into_routes().into_axum_router().layer(layer);
        let routes = more(Routes::from(passed_on))
            .add_service(self.shared.log.peers())
            .add_service(self.control());
        let routes = match self.presence.clone() {
            Some(presence) => {
                let log = self.shared.log.clone();
                routes.add_service(PresenceServiceServer::new(PresenceApi { log, presence }))
            }
            None => routes,
        };
        let voters = from_fn(move |request, next| voters.clone().pass(request, next));
        crate::with_aliases(routes.into_axum_router().layer(voters)).into()
    }

    /// Returns a router for the requests of a node in this process, which need no socket and bypass the guard. `node`
    /// is the actor that the control log records.
    pub fn within(&self, node: &str) -> Router {
        let forward = Forward::new(self.shared.log.clone(), Arc::clone(&self.shared.clock));
        let forward = from_fn(move |request, next| forward.clone().pass(request, next));
        let routes = self.methods().into_routes().into_axum_router();
        routes
            .layer(forward)
            .layer(Extension(Actor(node.to_owned())))
    }

    /// Registers the handlers for users and nodes, except those that need the guard, which `guarded` adds.
    fn methods(&self) -> Methods {
        let all: [fn(&mut Methods); 23] = [
            tenants::methods,
            overrides::methods,
            policies::methods,
            decisions::methods,
            decisions::samplers::methods,
            licences::methods,
            billing::methods,
            costs::methods,
            ledger::methods,
            ledger::reports,
            operations::methods,
            purge::methods,
            cluster::methods,
            access::methods,
            status::methods,
            ring::methods,
            nodes::methods,
            jobs::methods,
            jobs::plan::methods,
            jobs::worker::methods,
            presence::leases,
            log::methods,
            resources::methods,
        ];
        let mut methods = Methods::new(&self.shared);
        for add in all {
            add(&mut methods);
        }
        methods
    }

    /// Returns the service to which nodes subscribe.
    #[must_use]
    pub fn control(&self) -> ControlServer {
        ControlServiceServer::new(ControlApi {
            shared: self.shared.clone(),
            encoded: Arc::clone(&self.encoded),
            presence: self.presence.clone(),
        })
    }
}
