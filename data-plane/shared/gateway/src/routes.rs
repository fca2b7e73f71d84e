//! Finds the access rule of an HTTP path or a gRPC method. A gRPC method without a rule does not compile, and the
//! gateway rejects an HTTP path that is not in the table of endpoints.

use axum::Router;
use axum::handler::Handler;
use axum::routing::{MethodFilter, any, on};
use takt_endpoints::Endpoint;
use takt_policy::scope::Scope;
use takt_wire::methods::DataMethod;

pub use takt_endpoints::RouteAccess;

const READS: RouteAccess = RouteAccess::RequiresScope(Scope::TracesRead);
const WRITES: RouteAccess = RouteAccess::RequiresScope(Scope::TracesWrite);
const READS_METRICS: RouteAccess = RouteAccess::RequiresScope(Scope::MetricsRead);

/// Adds the endpoints of the table to a router.
pub trait EndpointRouter<S> {
    /// Serves `endpoint` with `handler`, at the path and for the methods that the table states.
    #[must_use]
    fn endpoint<T: 'static>(self, endpoint: &'static Endpoint, handler: impl Handler<T, S>)
    -> Self;
}

impl<S: Clone + Send + Sync + 'static> EndpointRouter<S> for Router<S> {
    fn endpoint<T: 'static>(
        self,
        endpoint: &'static Endpoint,
        handler: impl Handler<T, S>,
    ) -> Self {
        let filters = endpoint.methods.iter().map(|method| {
            MethodFilter::try_from(method.clone()).expect("the table has only standard methods")
        });
        let methods = match filters.reduce(MethodFilter::or) {
            Some(filter) if !endpoint.accepts_other_methods => on(filter, handler),
            _ => any(handler),
        };
        self.route(endpoint.router_path(), methods)
    }
}

/// Returns the rule for a path, or `None` if there is no such endpoint.
#[must_use]
pub fn required_access(path: &str, is_grpc: bool) -> Option<RouteAccess> {
    if is_grpc {
        return grpc_method_access(path);
    }
    Endpoint::find(path).map(|endpoint| endpoint.access)
}

fn grpc_method_access(path: &str) -> Option<RouteAccess> {
    let tools = ["/grpc.health.v1.Health/", "/grpc.reflection."];
    if tools.iter().any(|begin| path.starts_with(begin)) {
        return Some(RouteAccess::Public);
    }
    // The control plane rejects the methods that it does not know.
    let packages = ["/takt.admin.v1.", "/takt.control.v1."];
    if packages.iter().any(|package| path.starts_with(package)) {
        return Some(RouteAccess::ControlPlane);
    }
    Some(match DataMethod::of_path(path)? {
        DataMethod::StreamingQuerierSearch
        | DataMethod::StreamingQuerierSearchTags
        | DataMethod::StreamingQuerierSearchTagsV2
        | DataMethod::StreamingQuerierSearchTagValues
        | DataMethod::StreamingQuerierSearchTagValuesV2 => READS,
        DataMethod::StreamingQuerierMetricsQueryRange
        | DataMethod::StreamingQuerierMetricsQueryInstant => READS_METRICS,
        DataMethod::SamplingManagerGetSamplingStrategy => WRITES,
        DataMethod::BackendSchedulerSubmitRedaction => RouteAccess::ControlPlane,
        DataMethod::QuerierRun
        | DataMethod::LiveOpen
        | DataMethod::LiveAsk
        | DataMethod::LiveObserve => RouteAccess::RequiresScope(Scope::ControlNode),
    })
}
