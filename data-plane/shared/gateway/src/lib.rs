//! Authenticates and authorises requests to the data plane, and determines their tenants.
//!
//! The gateway checks tokens and access policies against the local view, without calling the control plane. It rejects
//! a revoked token as soon as the view is updated. In an accepted request for tenant data, it overwrites
//! `X-Scope-OrgID` with the authorised tenants. The client's value only selects among the tenants that the client may
//! access.
//!
//! - The receivers call [`Gateway::admit`]. Start reading there.
//! - The binary puts the middleware [`auth_middleware`] in front of the HTTP and gRPC API. [`routes`] finds the scope
//!   that each endpoint requires.

mod caller;
pub mod forward_auth;
mod middleware;
mod probe;
mod rejections;
pub mod routes;

use std::collections::BTreeMap;
use std::hash::RandomState;
use std::sync::Arc;
use std::time::Duration;

use http::header::{AUTHORIZATION, COOKIE, Entry, HOST};
use http::{HeaderMap, HeaderName, HeaderValue};
use moka::sync::Cache;
use prometheus_client::registry::Registry;
use takt_follower::{AccessPolicy, FirstViewGate, ViewHandle};
use takt_http::{CertificateNameRule, Peer};
use takt_kit::rate::RateLimiter;
use takt_kit::token_use::TokenUseRecorder;
use takt_kit::{ApiError, Clock, CredentialKey, ErrorCode, SettingsFreshness};
use takt_model::TenantId;
use takt_oidc::{KEYS_UNAVAILABLE, KeyCache, VerifiedToken};
use takt_policy::access_filter::{AccessFilter, RedactionLevel, VisibilityRule};
use takt_policy::credentials::{FROM_CELL, PROXY_ASSERTION};
use takt_policy::enforced_attribute::EnforcedAttribute;
use takt_policy::scope::Scope;

use caller::{AuthenticationError, Caller, CallerIdentity};
use forward_auth::ForwardAuthClient;
pub use middleware::{RejectedRead, auth_middleware, is_grpc};
use rejections::AuthRejectionLog;
pub use routes::EndpointRouter;

/// The header that names the tenant, or several tenants separated by `|`.
const TENANT: HeaderName = HeaderName::from_static("x-scope-orgid");
const MISSING: &str = "CREDENTIALS_MISSING";
const NO_TENANT: &str = "TENANT_MISSING";
/// Interval at which the gateway checks that the caller of a running request still has access. It is short enough for a
/// revocation to take effect within a second.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// Interval between checks for issuer keys that are missing or about to become stale.
const KEY_REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of verified JWTs in the cache.
const JWT_CACHE_ENTRIES: u64 = 10_000;

/// Whether callers must authenticate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AuthMode {
    /// Any client that can reach a port may read and write every tenant's data.
    #[default]
    Off,
    Required,
}

/// The gateway's configuration.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    pub auth: AuthMode,
    /// Whether there are several tenants. If not, everything belongs to `single-tenant`.
    pub multitenancy: bool,
    /// Path prefix of the API, such as `/tempo`. Usually empty.
    pub prefix: String,
    /// Rules that map client certificates to access policies.
    pub certificates: Vec<CertificateNameRule<String>>,
    /// The external service that authenticates callers that Takt does not recognise.
    pub forward: Option<forward_auth::Settings>,
    /// Maximum requests per second for each credential, with bursts of ten times as many. 0 means no limit.
    pub requests_per_second: u64,
    /// Whether the process has received the tokens and access policies from the control plane.
    pub first_view: FirstViewGate,
    /// Whether the store has newer tokens and attribute rules than this process.
    pub freshness: SettingsFreshness,
    /// The queue in which the use of tokens is recorded, if a task reports it to the control plane.
    pub token_uses: Option<TokenUseRecorder>,
}

/// The restrictions and identity of a caller that the gateway has accepted.
#[derive(Debug, Clone, Default)]
pub struct AuthorizedCaller {
    /// The filter for the spans that the caller may see, or `None` if it may see all.
    pub access_filter: Option<Arc<AccessFilter>>,
    /// The resource attributes to set or require on the spans that the caller sends.
    pub stamps: Vec<EnforcedAttribute>,
    /// A hash of the caller's credentials. Limits that are shared fairly among the callers of one tenant use it to tell
    /// the callers apart.
    pub credential: Option<CredentialKey>,
    /// The data needed to check the caller again. `None` if authentication is off.
    request: Option<RequestCredentials>,
}

/// The credentials and context of an accepted request, kept in order to check it again.
#[derive(Debug, Clone)]
struct RequestCredentials {
    identity: CallerIdentity,
    headers: HeaderMap,
    peer: Option<Peer>,
    scope: Scope,
    tenants: Option<HeaderValue>,
}

/// The result of a successful authorisation.
#[derive(Debug, Default)]
struct AccessGrant {
    /// The request's tenants as a value for `X-Scope-OrgID`, or `None` if it concerns the whole installation.
    tenants: Option<HeaderValue>,
    access_filter: Option<Arc<AccessFilter>>,
    stamps: Vec<EnforcedAttribute>,
}

/// Authenticates and authorises data plane requests. Clones share their state.
#[derive(Debug, Clone)]
pub struct Gateway(Arc<GatewayInner>);

#[derive(Debug)]
struct GatewayInner {
    settings: Settings,
    view: ViewHandle,
    clock: Arc<dyn Clock>,
    keys: KeyCache,
    forward: Option<ForwardAuthClient>,
    rates: RateLimiter<CredentialKey>,
    byte_rates: RateLimiter<(CredentialKey, TenantId)>,
    hasher: RandomState,
    /// Verified JWTs, by the SHA-256 hash of the token.
    verified_jwts: Cache<[u8; 32], Arc<VerifiedToken>>,
    rejections: AuthRejectionLog,
}

impl Gateway {
    /// Creates a gateway and registers its metrics.
    ///
    /// # Errors
    /// Fails if forward authentication is configured and the system's TLS certificates cannot be read.
    pub fn new(
        settings: Settings,
        view: ViewHandle,
        clock: Arc<dyn Clock>,
        keys: KeyCache,
        registry: &mut Registry,
    ) -> Result<Self, reqwest::Error> {
        let forward = settings
            .forward
            .clone()
            .map(ForwardAuthClient::new)
            .transpose()?;
        Ok(Self(Arc::new(GatewayInner {
            settings,
            view,
            clock,
            keys,
            forward,
            rates: RateLimiter::default(),
            byte_rates: RateLimiter::default(),
            hasher: RandomState::new(),
            verified_jwts: Cache::new(JWT_CACHE_ENTRIES),
            rejections: AuthRejectionLog::register(registry),
        })))
    }

    /// Returns whether callers must authenticate.
    #[must_use]
    pub fn requires_auth(&self) -> bool {
        self.0.settings.auth != AuthMode::Off
    }

    /// Keeps the signing keys of OIDC issuers fresh, so that requests rarely wait for them. Never returns.
    pub async fn refresh_keys_forever(self) {
        loop {
            let urls = self.0.view.load().access.jwks_urls();
            self.0.keys.prefetch(&urls).await;
            tokio::time::sleep(KEY_REFRESH_INTERVAL).await;
        }
    }

    /// Authenticates a request, checks that its caller has the permission `scope`, and returns the caller's
    /// restrictions. Removes the credentials from `headers`, and sets `X-Scope-OrgID` to the authorised tenants. If
    /// authentication is off, accepts the request unchanged.
    ///
    /// # Errors
    /// Fails if the caller is not authenticated, is not authorised or exceeds a limit. Until the process has its first
    /// view, it may not know valid credentials, so the error is always the retryable `NOT_JOINED`. While its settings
    /// are outdated, every request fails, even if authentication is off.
    pub async fn admit(
        &self,
        headers: &mut HeaderMap,
        peer: Option<&Peer>,
        scope: Scope,
    ) -> Result<AuthorizedCaller, ApiError> {
        let admitted = self.admit_or_identify(headers, peer, scope).await;
        admitted.map_err(|error| error.reject)
    }

    /// Like [`admit`](Self::admit), but an error also has the caller's identity, if it is known.
    async fn admit_or_identify(
        &self,
        headers: &mut HeaderMap,
        peer: Option<&Peer>,
        scope: Scope,
    ) -> Result<AuthorizedCaller, AuthenticationError> {
        self.0.settings.freshness.require_current()?;
        if self.0.settings.auth == AuthMode::Off {
            return Ok(AuthorizedCaller::default());
        }
        // Ask first, because the view may arrive during the check.
        let joined = self.0.settings.first_view.require_received();
        let checked = self.check_access(headers, peer, scope, true).await;
        let (identity, allowed) =
            checked.map_err(|error| joined.err().map_or(error, Into::into))?;
        Ok(AuthorizedCaller {
            access_filter: allowed.access_filter,
            stamps: allowed.stamps,
            credential: Some(identity.key),
            request: Some(RequestCredentials {
                identity,
                headers: strip_credentials(headers, allowed.tenants.as_ref()),
                peer: peer.cloned(),
                scope,
                tenants: allowed.tenants,
            }),
        })
    }

    /// Checks that a caller that [`admit`](Self::admit) accepted still has the same permissions. They can change while
    /// a slow request is received or answered.
    ///
    /// # Errors
    /// Fails if the caller has lost access, or if its tenants, span filter or stamps have changed.
    pub async fn recheck_access(&self, admitted: &AuthorizedCaller) -> Result<(), ApiError> {
        let Some(shown) = &admitted.request else {
            return Ok(());
        };
        let again = self.check_access(&shown.headers, shown.peer.as_ref(), shown.scope, false);
        match again.await.map_err(|error| error.reject) {
            Ok((_, again)) => {
                let is_same = again.tenants == shown.tenants
                    && again.access_filter == admitted.access_filter
                    && again.stamps == admitted.stamps;
                is_same.then_some(()).ok_or_else(access_changed_error)
            }
            Err(reject)
                if matches!(reject.code, ErrorCode::Unauthenticated | ErrorCode::Denied) =>
            {
                Err(reject)
            }
            // The token may have expired or lost its key, so the request must not continue.
            Err(reject) if reject.reason == KEYS_UNAVAILABLE => Err(reject),
            // A temporary failure, such as an unavailable authentication service, does not revoke access.
            Err(_) => Ok(()),
        }
    }

    /// Waits until an accepted caller loses its access or that access changes, and returns the error for the caller.
    async fn wait_for_revocation(self, admitted: AuthorizedCaller) -> ApiError {
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            if let Err(reject) = self.recheck_access(&admitted).await {
                return mask_auth_failure_reason(reject);
            }
        }
    }

    /// Returns the time with which the expiry of tokens and policies is compared.
    fn time_for_expiry(&self, view: &takt_follower::View) -> takt_model::UnixNano {
        // This process's clock may be behind. The control log records the time whenever a token or a policy expires.
        // That time never goes back, so it is ignored if a wrong clock may have left it far ahead.
        let now = self.0.clock.now();
        let is_log_plausible = view.decided_at.since(now) <= Duration::from_hours(24);
        match is_log_plausible {
            true => now.max(view.decided_at),
            false => now,
        }
    }

    /// Authenticates and authorises a caller. `is_new` is false when a running request is checked again, so that the
    /// request counts only once towards the rate limit.
    async fn check_access(
        &self,
        headers: &HeaderMap,
        peer: Option<&Peer>,
        scope: Scope,
        is_new: bool,
    ) -> Result<(CallerIdentity, AccessGrant), AuthenticationError> {
        let view = self.0.view.load();
        let now = self.time_for_expiry(&view);
        let access = &view.access;
        let asked = (headers, peer, scope);
        let caller = self.authenticate(access, headers, peer, now).await;
        let caller = caller.inspect_err(|AuthenticationError { reject, identity }| {
            self.record_rejection(access, reject, identity.as_deref(), asked);
        })?;
        let Caller {
            policies,
            named_tenants,
            identity,
        } = caller;
        let within_limits = match is_new {
            true => self.check_request_limits(&view, identity.key, peer),
            false => Ok(()),
        };
        let allowed = within_limits.and_then(|()| self.authorize(policies, named_tenants, asked));
        match allowed {
            Ok(allowed) => {
                self.record_token_use(access, &identity).await;
                Ok((identity, allowed))
            }
            Err(reject) => {
                self.record_rejection(access, &reject, Some(&identity), asked);
                let identity = Some(Box::new(identity));
                Err(AuthenticationError { reject, identity })
            }
        }
    }

    /// Authorises a request against the caller's access policies.
    fn authorize(
        &self,
        mut policies: Vec<&AccessPolicy>,
        named: Vec<TenantId>,
        (headers, peer, scope): (&HeaderMap, Option<&Peer>, Scope),
    ) -> Result<AccessGrant, ApiError> {
        if policies.is_empty() {
            let text = "you are authenticated, but no active access policy applies to you; contact an administrator";
            return Err(denied_error("POLICY_MISSING", text));
        }
        let mut writers = policies.clone();
        writers.retain(|policy| policy.scopes.contains(&Scope::TracesWrite));
        let address = peer.map(|peer| peer.address);
        policies.retain(|policy| policy.allows_address(address));
        if policies.is_empty() {
            return Err(denied_error(
                "ADDRESS_REFUSED",
                "your access policy does not allow requests from this IP address",
            ));
        }
        policies.retain(|policy| policy.scopes.iter().any(|has| has.allows(scope)));
        if policies.is_empty() {
            let text = format!("this token does not have the scope `{scope}`");
            return Err(denied_error("SCOPE_MISSING", text));
        }
        if headers.contains_key(FROM_CELL) {
            policies.retain(|policy| policy.scopes.contains(&Scope::TracesForward));
        }
        if policies.is_empty() {
            let text = "only other cells (Takt installations that forward requests) may send `X-Takt-From-Cell`; remove the header, or add the scope `traces:forward` to the policy of the cell's token";
            return Err(denied_error("CELL_UNKNOWN", text));
        }
        if scope.is_installation_wide() {
            // Such a scope reveals information about all spans of all tenants.
            return match policies.iter().any(|policy| policy.is_unrestricted()) {
                true => Ok(AccessGrant::default()),
                false => Err(restricted_token_error(scope)),
            };
        }
        let tenants = self.resolve_tenants(headers, named, &policies)?;
        if scope == Scope::TracesWrite && tenants.len() > 1 {
            let text = "a request can write spans to only one tenant; name a single tenant in `X-Scope-OrgID`";
            return Err(ApiError::new(ErrorCode::Invalid, "TENANT_INVALID", text));
        }
        for tenant in &tenants {
            if !policies
                .iter()
                .any(|policy| policy.visibility_rule(tenant).is_some())
            {
                return Err(tenant_denied_error(tenant));
            }
        }
        let stamps = match scope {
            Scope::TracesWrite => required_resource_attributes(&policies, &tenants)?,
            _ => Vec::new(),
        };
        let sight = combined_access_filter(&policies, &tenants);
        let fit = [Scope::TracesRead, Scope::MetricsRead, Scope::TracesWrite];
        if sight.is_some() && !fit.contains(&scope) {
            return Err(restricted_token_error(scope));
        }
        // Tenant IDs are ASCII, so they are valid header values.
        let tenants = match &tenants[..] {
            [only] => HeaderValue::from_str(only.as_str()),
            several => {
                let names: Vec<&str> = several.iter().map(TenantId::as_str).collect();
                HeaderValue::from_str(&names.join("|"))
            }
        };
        Ok(AccessGrant {
            tenants: Some(tenants.map_err(|_| no_tenant_error())?),
            access_filter: sight.map(|it| Arc::new(omit_hidden_spans_for_writers(it, &writers))),
            stamps,
        })
    }

    /// Returns the tenants that the request is for. With multitenancy, the first of these sources that has a tenant
    /// applies:
    ///
    /// 1. The `X-Scope-OrgID` header. If the credentials name tenants, the header may list only those tenants.
    /// 2. The tenants that the credentials name (`named`).
    /// 3. The tenant of `policies`, if all policies cover the same single tenant.
    fn resolve_tenants(
        &self,
        headers: &HeaderMap,
        named: Vec<TenantId>,
        policies: &[&AccessPolicy],
    ) -> Result<Vec<TenantId>, ApiError> {
        if !self.0.settings.multitenancy {
            return Ok(vec![TenantId::for_single_tenant_mode()]);
        }
        let mut values = headers.get_all(TENANT).iter();
        let invalid = |text: String| ApiError::new(ErrorCode::Invalid, "TENANT_INVALID", text);
        let requested = values.next().map(|value| value.to_str().unwrap_or("|"));
        if values.next().is_some() {
            return Err(invalid(
                "the `X-Scope-OrgID` header appears more than once; send it once".to_owned(),
            ));
        }
        let Some(requested) = requested.filter(|text| !text.is_empty()) else {
            let mut only = policies.iter().map(|policy| policy.sole_tenant());
            let first = only
                .next()
                .flatten()
                .filter(|first| only.all(|other| other == Some(first)));
            return match (named.is_empty(), first) {
                (false, _) => Ok(named),
                (true, Some(only)) => Ok(vec![only.clone()]),
                (true, None) => Err(no_tenant_error()),
            };
        };
        let requested = requested
            .split('|')
            .map(TenantId::new)
            .collect::<Result<Vec<_>, _>>();
        let requested = requested.map_err(|error| invalid(error.to_string()))?;
        match requested
            .iter()
            .find(|tenant| !named.is_empty() && !named.contains(tenant))
        {
            Some(other) => {
                let text = format!(
                    "`X-Scope-OrgID` names `{other}`, but the credentials name a different tenant"
                );
                Err(denied_error("TENANT_OUT_OF_REALM", text))
            }
            None => Ok(requested),
        }
    }
}

/// Removes the credentials from `headers` so that they are not passed on, and sets `X-Scope-OrgID`. Returns the
/// original headers that are needed to check the request again.
fn strip_credentials(headers: &mut HeaderMap, tenants: Option<&HeaderValue>) -> HeaderMap {
    let mut shown = HeaderMap::new();
    for name in [AUTHORIZATION, PROXY_ASSERTION, COOKIE] {
        if let Entry::Occupied(entry) = headers.entry(name) {
            let (name, values) = entry.remove_entry_mult();
            for value in values {
                shown.append(&name, value);
            }
        }
    }
    for name in [HOST, TENANT, FROM_CELL] {
        if let Some(value) = headers.get(&name) {
            shown.insert(name, value.clone());
        }
    }
    if let Some(tenants) = tenants {
        headers.insert(TENANT, tenants.clone());
    }
    shown
}

/// Replaces the reason code of an authentication error with `CREDENTIALS_REFUSED`, so that the caller cannot learn why
/// its credentials are invalid. Other errors, and those for missing credentials or a missing tenant, are unchanged.
#[must_use]
pub fn mask_auth_failure_reason(error: ApiError) -> ApiError {
    match error.code {
        ErrorCode::Unauthenticated if ![MISSING, NO_TENANT].contains(&error.reason) => ApiError {
            reason: "CREDENTIALS_REFUSED",
            ..error
        },
        _ => error,
    }
}

/// Returns the required resource attributes (stamps) to enforce on the spans that the caller writes.
///
/// Only policies that cover all of `tenants` count. If one of those policies requires no attributes, the result is
/// empty. Otherwise the first of those policies applies.
fn required_resource_attributes(
    policies: &[&AccessPolicy],
    tenants: &[TenantId],
) -> Result<Vec<EnforcedAttribute>, ApiError> {
    let reaches = |policy: &&&AccessPolicy| {
        let mut tenants = tenants.iter();
        tenants.all(|tenant| policy.visibility_rule(tenant).is_some())
    };
    let forced = policies.iter().filter(reaches).map(|policy| &policy.stamps);
    let first = forced.min_by_key(|stamps| stamps.as_ref().is_none_or(|stamps| !stamps.is_empty()));
    let text = "this token's policy sets resource attributes (stamps) in a way that this version of Takt does not support; use a policy without stamps";
    let unfit = || denied_error("STAMPS_UNSUPPORTED", text);
    first.cloned().flatten().ok_or_else(unfit)
}

/// Returns the filter that shows a span if any of `policies` allows it. Returns `None` if the caller may see all spans
/// of each of `tenants`.
fn combined_access_filter(
    policies: &[&AccessPolicy],
    tenants: &[TenantId],
) -> Option<AccessFilter> {
    let mut rules = BTreeMap::<TenantId, Vec<VisibilityRule>>::new();
    for tenant in tenants {
        let of_tenant = || {
            policies
                .iter()
                .filter_map(|policy| policy.visibility_rule(tenant))
        };
        if !of_tenant().any(VisibilityRule::is_unrestricted) {
            rules.insert(tenant.clone(), of_tenant().cloned().collect());
        }
    }
    if rules.is_empty() {
        return None;
    }
    let redactions = policies.iter().map(|policy| &policy.redaction);
    let redaction = redactions.cloned().reduce(|all, other| all.combine(&other));
    let mut redaction = redaction.unwrap_or_default();
    // The outline of a hidden span would show the very value for which it is hidden.
    let mut all_rules = rules.values().flatten();
    if all_rules.any(VisibilityRule::tests_unredacted_field) {
        redaction.mode = redaction.mode.max(RedactionLevel::Spans);
    }
    Some(AccessFilter { rules, redaction })
}

/// Omits hidden spans if one of `writers`, the caller's policies that may send spans, covers a restricted tenant. The
/// caller could otherwise add a visible span to a hidden trace, and then read the outline of that trace.
fn omit_hidden_spans_for_writers(
    mut filter: AccessFilter,
    writers: &[&AccessPolicy],
) -> AccessFilter {
    let can_write =
        |tenant: &TenantId| (writers.iter()).any(|it| it.visibility_rule(tenant).is_some());
    if filter.rules.keys().any(can_write) {
        filter.redaction.mode = filter.redaction.mode.max(RedactionLevel::Spans);
    }
    filter
}

fn restricted_token_error(scope: Scope) -> ApiError {
    let text = format!(
        "the scope `{scope}` cannot be used with a token that sees only some of a tenant's spans; use an unrestricted token"
    );
    denied_error("SELECTORS_UNFIT", text)
}

/// Returns an authentication error. The message is the same for every invalid token, so that it gives attackers no
/// hint.
fn authentication_error(reason: &'static str) -> ApiError {
    let text = match reason {
        MISSING | "CERTIFICATE_UNKNOWN" => {
            "authentication required: send `Authorization: Bearer …` with a token, or `Basic` with the tenant as user and the token as password"
        }
        // The data plane does not know the admin token, so it cannot tell that token from an invalid one.
        _ => {
            "this token is not accepted here; the server's log has the reason. The admin token works only with the admin API: to send or read traces, create a token with `takt ctl token create`"
        }
    };
    ApiError::new(ErrorCode::Unauthenticated, reason, text)
}

/// Returns the error that ends a request whose permissions changed after it began.
fn access_changed_error() -> ApiError {
    let text = "the permissions of these credentials changed during the request; retry the request";
    ApiError::new(ErrorCode::Unavailable, "ACCESS_CHANGED", text).with_retry_after(CHECK_EVERY)
}

fn denied_error(reason: &'static str, text: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::Denied, reason, text.into())
}

fn tenant_denied_error(tenant: &TenantId) -> ApiError {
    let mut text = format!("this token has no access to the tenant `{tenant}`");
    if *tenant == TenantId::for_single_tenant_mode() {
        text += ", which owns all data while `multitenancy` is off; add a realm with that name to the token's policy (a realm grants access to a tenant)";
    }
    denied_error("TENANT_OUT_OF_REALM", text)
}

fn no_tenant_error() -> ApiError {
    let text = "this token has access to several tenants; name one in `X-Scope-OrgID`, or as the user name in `Basic` authentication";
    ApiError::new(ErrorCode::Unauthenticated, NO_TENANT, text)
}

#[cfg(test)]
mod tests;
