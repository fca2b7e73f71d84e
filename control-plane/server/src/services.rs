//! The services, ready to be mounted.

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

/// What an installation is called that nobody named.
pub const CLUSTER_NAME: &str = "takt";

/// What nodes follow. A follower in the same process calls it directly, without a socket.
pub type ControlServer = ControlServiceServer<ControlApi>;

/// Everything the control plane serves. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Services {
    shared: Shared,
    encoded: Arc<Encoded>,
    presence: Option<Presence>,
    name: Arc<str>,
}

impl Services {
    /// `base` is where the defaults layer starts: what the process was configured with.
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

    /// Nodes are heard here and given leases; also takes what other replicas hear of nodes.
    #[must_use]
    pub fn with_presence(self, presence: Presence) -> Self {
        Self {
            presence: Some(presence),
            ..self
        }
    }

    /// Whose licences to believe, instead of those of the built-in roots.
    #[must_use]
    pub fn trusting(mut self, trust: Trust) -> Self {
        self.shared.trust = Arc::new(trust);
        self
    }

    /// Queries in overrides and jobs are checked by this, instead of being believed.
    #[must_use]
    pub fn checking(mut self, queries: CheckQuery) -> Self {
        self.shared.queries = queries;
        self
    }

    /// What this installation is called where there may be several, instead of [`CLUSTER_NAME`].
    #[must_use]
    pub fn named(mut self, name: &str) -> Self {
        self.name = name.into();
        self
    }

    /// Sampling policies are checked by this, too.
    #[must_use]
    pub fn checking_policies(mut self, policies: CheckPolicy) -> Self {
        self.shared.policies = policies;
        self
    }

    /// Recommendations come from there.
    #[must_use]
    pub fn advised_by(mut self, advisor: Advisor) -> Self {
        self.shared.advisor = advisor;
        self
    }

    /// Dry runs of a retention change say how much it would delete.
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

    /// Attention also lists these problems.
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

    /// Tenants go to no other cells than these.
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

    /// Spans are kept apart by tenant, or all of them belong to one.
    #[must_use]
    pub fn multitenant(mut self, enabled: bool) -> Self {
        self.shared.multitenancy = enabled;
        self
    }

    /// What is left out of reports is counted there.
    #[must_use]
    pub fn counting(mut self, registry: &mut Registry) -> Self {
        self.shared.left_out = LeftOut::register(registry);
        self
    }

    /// Everything that was decided up to here is in the answers of this process.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.shared.log.state().revision
    }

    /// For people and their tools, and for data planes in other processes. The guard stands before all of it;
    /// what it lets through goes on to the leader if only the leader can answer.
    #[must_use]
    pub fn routes(&self, guard: &Guard) -> Routes {
        // Browsers speak another framing; within, all is gRPC.
        self.guarded(guard).layer(GrpcWebLayer::new()).into()
    }

    /// The admin API in the shapes of Grafana's enterprise products, HTTP and JSON, under `/admin/api/v3` and `/adaptive-traces/api/v1`.
    /// Its calls are those of [`Services::routes`], past the same guard.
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

    /// Tempo's method for taking traces out, past the same guard.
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
        // The last one is the outermost.
        let services = services.into_axum_router().layer(forward);
        services.layer(licences).layer(guard)
    }

    fn licences(&self) -> Warning {
        Warning {
            log: self.shared.log.clone(),
            clock: Arc::clone(&self.shared.clock),
        }
    }

    /// For other nodes: Raft and the calls that voters pass on, for voters alone; the log for those who follow it, and what
    /// these report. `more` adds further services, which are for voters alone.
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

    /// What a node in the same process reports and asks for, without a socket. `node` is its name in the log.
    pub fn within(&self, node: &str) -> Router {
        let forward = Forward::new(self.shared.log.clone(), Arc::clone(&self.shared.clock));
        let forward = from_fn(move |request, next| forward.clone().pass(request, next));
        let routes = self.methods().into_routes().into_axum_router();
        routes
            .layer(forward)
            .layer(Extension(Actor(node.to_owned())))
    }

    /// What people and nodes call; some need the guard and are added where there is one.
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

    /// What every node follows.
    #[must_use]
    pub fn control(&self) -> ControlServer {
        ControlServiceServer::new(ControlApi {
            shared: self.shared.clone(),
            encoded: Arc::clone(&self.encoded),
            presence: self.presence.clone(),
        })
    }
}
