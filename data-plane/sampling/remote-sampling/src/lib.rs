//! Serves head sampling policies to SDKs, using the remote sampling protocols of Jaeger and X-Ray.
//!
//! The handlers read only the tenant's settings, and do not count as queries. The binary mounts them next to the query
//! API. Start reading at [`RemoteSampling`].

mod jaeger;
mod xray;

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use http::HeaderMap;
use serde_json::Value;
use takt_endpoints::table;
use takt_follower::{View, ViewHandle};
use takt_gateway::EndpointRouter as _;
use takt_kit::{Clock, ErrorCode};
use takt_model::TenantId;
use takt_policy::head_sampling::HeadSamplingPolicies;
use takt_wire::jaeger::api_v2::sampling_manager_server::SamplingManagerServer;

const TENANT_HEADER: &str = "x-scope-orgid";

/// The remote sampling service.
#[derive(Debug, Clone)]
pub struct RemoteSampling {
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    /// Whether a request must name its tenant.
    pub multitenancy_enabled: bool,
}

#[derive(Debug)]
struct Error {
    code: ErrorCode,
    message: String,
}

impl Error {
    fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { code, message }
    }

    fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::Invalid, message)
    }
}

impl RemoteSampling {
    /// Returns the gRPC service `jaeger.api_v2.SamplingManager`.
    #[must_use]
    pub fn into_server(self) -> SamplingManagerServer<Self> {
        SamplingManagerServer::new(self)
    }

    /// Returns the HTTP routes.
    pub fn router(self) -> Router {
        Router::new()
            .endpoint(&table::JAEGER_AGENT_SAMPLING, jaeger::get_strategy)
            .endpoint(&table::JAEGER_SAMPLING, jaeger::get_strategy)
            .endpoint(&table::XRAY_RULES, xray::get_sampling_rules)
            .endpoint(&table::XRAY_TARGETS, xray::get_sampling_targets)
            .with_state(self)
    }

    /// Returns the head sampling policies of the request's tenant.
    fn policies(&self, headers: &HeaderMap) -> Result<Arc<HeadSamplingPolicies>, Error> {
        let view = self.view.load();
        let tenant = match self.multitenancy_enabled {
            true => tenant_from_header(headers, &view)?,
            false => TenantId::for_single_tenant_mode(),
        };
        Ok(view
            .sampling
            .head_policies(&tenant)
            .cloned()
            .unwrap_or_default())
    }

    /// Responds with the JSON that `render` makes of the tenant's policies, or with an error as plain text.
    fn respond(
        &self,
        headers: &HeaderMap,
        render: impl FnOnce(&HeadSamplingPolicies) -> Result<Value, Error>,
    ) -> Response {
        match self.policies(headers).and_then(|head| render(&head)) {
            Ok(document) => Json(document).into_response(),
            Err(error) => (error.code.to_http(), error.message).into_response(),
        }
    }
}

/// Returns the tenant in `X-Scope-OrgID`. The header has the same syntax as for queries, but must name exactly one
/// tenant.
fn tenant_from_header(headers: &HeaderMap, view: &View) -> Result<TenantId, Error> {
    let header = headers.get(TENANT_HEADER).and_then(|it| it.to_str().ok());
    let names = header.unwrap_or_default().split('|');
    let tenants = names.filter(|name| !name.is_empty()).map(TenantId::new);
    let mut tenants = tenants
        .collect::<Result<BTreeSet<_>, _>>()
        .map_err(|error| Error::invalid(error.to_string()))?;
    for tenant in &tenants {
        let admitted = view.ensure_tenant_may_read(tenant);
        admitted.map_err(|reject| Error::new(reject.code, reject.message))?;
    }
    match tenants.pop_first() {
        None => Err(Error::new(ErrorCode::Unauthenticated, "no org id")),
        Some(tenant) if tenants.is_empty() => Ok(tenant),
        Some(_) => Err(Error::invalid(
            "this endpoint accepts only one tenant per request",
        )),
    }
}

#[cfg(test)]
mod tests {
    use takt_follower::UnknownTenantPolicy;

    use super::*;

    fn tenant_of(header: &str, view: &View) -> Result<String, ErrorCode> {
        let mut headers = HeaderMap::new();
        headers.insert(TENANT_HEADER, header.parse().unwrap());
        let tenant = tenant_from_header(&headers, view);
        tenant.map(|it| it.to_string()).map_err(|error| error.code)
    }

    #[test]
    fn a_request_must_name_exactly_one_admitted_tenant() {
        let view = View::default();
        assert_eq!(tenant_of("a", &view), Ok("a".to_owned()));
        assert_eq!(tenant_of("a|a", &view), Ok("a".to_owned()));
        assert_eq!(tenant_of("", &view), Err(ErrorCode::Unauthenticated));
        assert_eq!(tenant_of("a|b", &view), Err(ErrorCode::Invalid));
        assert_eq!(tenant_of("a/b", &view), Err(ErrorCode::Invalid));
        let strict = View {
            unknown: UnknownTenantPolicy::Reject,
            ..View::default()
        };
        assert_eq!(tenant_of("a", &strict), Err(ErrorCode::Denied));
    }
}
