//! Tells the admin API what the query API would show to a caller.

use http::{HeaderMap, HeaderValue};
use takt_http::Peer;
use takt_model::TenantId;
use takt_policy::scope::Scope;

use crate::{AuthMode, Gateway};

impl Gateway {
    /// Returns whether a request with these credentials may read all spans of `tenant`. A negative
    /// result is not recorded as a rejected request.
    pub async fn may_read_all_spans(
        &self,
        tenant: &TenantId,
        mut headers: HeaderMap,
        peer: Option<&Peer>,
    ) -> bool {
        let view = self.0.view.load();
        if view.ensure_tenant_may_read(tenant).is_err() {
            return false;
        }
        if self.0.settings.auth == AuthMode::Off {
            return true;
        }
        let Ok(tenant) = HeaderValue::from_str(tenant.as_str()) else {
            return false;
        };
        headers.insert("x-scope-orgid", tenant.clone());

        let now = self.time_for_expiry(&view);
        let Ok(caller) = self.authenticate(&view.access, &headers, peer, now).await else {
            return false;
        };
        let request = (&headers, peer, Scope::TracesRead);
        let grant = self.authorize(caller.policies, caller.named_tenants, request);
        let is_allowed =
            grant.is_ok_and(|grant| grant.tenants == Some(tenant) && grant.access_filter.is_none());
        if is_allowed {
            self.record_token_use(&view.access, &caller.identity).await;
        }
        is_allowed
    }
}
