//! Runs the handlers of the API outside the runtime's threads, which receive spans (ADR 154).
//!
//! This applies to every route that [`is_latency_sensitive`] does not exempt, so a new handler may
//! parse, compile and encode without further care.

use std::hash::{BuildHasher as _, RandomState};

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::header::AUTHORIZATION;
use takt_gateway::routes::{RouteAccess, required_access};
use takt_kit::{CredentialKey, FairPool, PoolShare};
use takt_model::TenantId;
use takt_query::Executor;

/// The threads for the requests that the gateway does not authorize for a tenant, such as admin
/// calls and status pages. Their callers take turns.
const ADMIN_THREADS: usize = 4;

/// Chooses the threads of a request. Clones share them.
#[derive(Debug, Clone)]
pub(super) struct HandlerPools {
    executor: Executor,
    admin: FairPool,
    hasher: RandomState,
}

impl HandlerPools {
    pub(super) fn new(executor: &Executor) -> Self {
        Self {
            executor: executor.clone(),
            admin: FairPool::new(ADMIN_THREADS),
            hasher: RandomState::new(),
        }
    }

    /// Middleware for the API ports. It must run after the gateway, which sets the tenant.
    pub(super) async fn run_api_request(self, request: Request, next: Next) -> Response {
        if is_latency_sensitive(request.uri().path()) {
            return next.run(request).await;
        }
        let share = self.tenant_share(&request);
        let share = share.unwrap_or_else(|| self.admin_share(&request));
        run_on_pool(share, request, next).await
    }

    /// Middleware for the port for other nodes, to which followers forward their admin calls.
    pub(super) async fn run_node_request(self, request: Request, next: Next) -> Response {
        if !request.uri().path().starts_with("/takt.admin.") {
            return next.run(request).await;
        }
        let share = self.admin_share(&request);
        run_on_pool(share, request, next).await
    }

    /// Returns the share of the request's first tenant, if the gateway has authorized it.
    fn tenant_share(&self, request: &Request) -> Option<PoolShare> {
        let (settings, headers) = (self.executor.settings(), request.headers());
        let path = request.uri().path();
        let prefix = settings.http_api_prefix.trim_end_matches('/');
        let path = path.strip_prefix(prefix).unwrap_or(path);
        let access = required_access(path, takt_gateway::is_grpc(headers))?;
        if !matches!(access, RouteAccess::RequiresScope(scope) if !scope.is_installation_wide()) {
            return None;
        }

        let tenant = match settings.multitenancy_enabled {
            true => {
                let names = headers.get("x-scope-orgid")?.to_str().ok()?.split('|');
                TenantId::new(names.filter(|name| !name.is_empty()).min()?).ok()?
            }
            false => TenantId::for_single_tenant_mode(),
        };
        let credential = request.extensions().get::<CredentialKey>().copied();
        Some(self.executor.handler_pool().share(&tenant, credential))
    }

    /// Returns the share of a caller that is known only by the credentials that it presents.
    pub(super) fn admin_share(&self, request: &Request) -> PoolShare {
        let authenticated = request.extensions().get::<CredentialKey>().copied();
        let presented = || {
            let header = request.headers().get(AUTHORIZATION)?;
            Some(CredentialKey(self.hasher.hash_one(header)))
        };
        let everybody = TenantId::for_single_tenant_mode();
        self.admin
            .share(&everybody, authenticated.or_else(presented))
    }
}

/// Whether a route must not wait for users' requests: a probe, or a call of another Takt process.
/// The jobs of other processes compile their queries on the pool themselves.
fn is_latency_sensitive(path: &str) -> bool {
    let services = ["/grpc.health.", "/takt.control.", "/takt.query."];
    path == "/ready" || services.iter().any(|service| path.starts_with(service))
}

async fn run_on_pool(share: PoolShare, request: Request, next: Next) -> Response {
    let response = share.run(Box::pin(next.run(request))).await;
    // A body whose length is known is already complete.
    if response.body().is_end_stream() || response.body().size_hint().exact().is_some() {
        return response;
    }
    response.map(|body| Body::new(takt_http::produce_on_pool(body, share)))
}
