//! The table of HTTP routes, each with its corresponding gRPC method.

use axum::routing::MethodFilter;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use takt_control_wire::methods::AdminMethod;

use super::context::{HttpRequestContext, Result};
use super::response::JsonResponse;
use super::{adaptive, clusters, licenses, policies, tenants, tokens};

#[derive(Debug, Clone, Copy)]
pub(super) struct Route {
    pub(super) verb: MethodFilter,
    /// The path, relative to the API's base path.
    pub(super) path: &'static str,
    /// The gRPC method whose authorisation rule applies.
    pub(super) method: AdminMethod,
    pub(super) answer:
        for<'a> fn(&'a HttpRequestContext<'_>) -> BoxFuture<'a, Result<JsonResponse>>,
}

impl Route {
    /// Returns whether the path ends with the name of a single resource.
    pub(super) fn is_single_resource(self) -> bool {
        self.path.ends_with("{name}")
    }
}

macro_rules! routes {
    ($($verb:ident $path:literal $method:ident $module:ident::$answer:ident;)+) => {
        &[$(Route {
            verb: MethodFilter::$verb,
            path: $path,
            method: AdminMethod::$method,
            answer: |context| $module::$answer(context).boxed(),
        },)+]
    };
}

/// The base path and the routes of each API.
pub(super) const APIS: &[(&str, &[Route])] = &[
    ("/admin/api/v3", ADMIN),
    ("/adaptive-traces/api/v1", ADAPTIVE_TRACES),
];

const ADMIN: &[Route] = routes! {
    GET "/clusters" ClusterGetCluster clusters::list;
    GET "/clusters/{name}" ClusterGetCluster clusters::get;
    GET "/tenants" TenantListTenants tenants::list;
    POST "/tenants" TenantCreateTenant tenants::create;
    GET "/tenants/{name}" TenantGetTenant tenants::get;
    PUT "/tenants/{name}" TenantUpdateTenant tenants::replace;
    DELETE "/tenants/{name}" TenantDeleteTenant tenants::delete;
    GET "/accesspolicies" AccessPolicyListAccessPolicies policies::list;
    POST "/accesspolicies" AccessPolicyCreateAccessPolicy policies::create;
    GET "/accesspolicies/{name}" AccessPolicyGetAccessPolicy policies::get;
    PUT "/accesspolicies/{name}" AccessPolicyUpdateAccessPolicy policies::replace;
    DELETE "/accesspolicies/{name}" AccessPolicyDeleteAccessPolicy policies::delete;
    GET "/tokens" TokenListTokens tokens::list;
    POST "/tokens" TokenCreateToken tokens::create;
    GET "/tokens/{name}" TokenGetToken tokens::get;
    DELETE "/tokens/{name}" TokenDeleteToken tokens::delete;
    GET "/licenses" LicenceListLicences licenses::list;
    POST "/licenses" LicenceAddLicence licenses::create;
    GET "/licenses/{name}" LicenceGetLicence licenses::get;
    DELETE "/licenses/{name}" LicenceRemoveLicence licenses::delete;
    GET "/features" LicenceGetLicenceStatus licenses::get_features;
};

const ADAPTIVE_TRACES: &[Route] = routes! {
    GET "/policies" PolicyGetPolicySet adaptive::list;
    POST "/policies" PolicyCreatePolicy adaptive::create;
    GET "/policies/{name}" PolicyGetPolicy adaptive::get;
    PUT "/policies/{name}" PolicyUpdatePolicy adaptive::replace;
    DELETE "/policies/{name}" PolicyDeletePolicy adaptive::delete;
    GET "/recommendations" PolicyListRecommendations adaptive::list_recommendations;
    POST "/recommendations/{name}/apply" PolicyApplyRecommendation adaptive::apply_recommendation;
    POST "/recommendations/{name}/dismiss" PolicyDismissRecommendation adaptive::dismiss_recommendation;
};
