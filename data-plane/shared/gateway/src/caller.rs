//! Authenticates callers, finds their access policies, and applies the rate limits of their credentials.

use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use sha2::{Digest as _, Sha256};
use takt_follower::{AccessIndex, AccessPolicy, View};
use takt_http::Peer;
use takt_kit::rate::{RateLimit, RateLimitError as TooMuch};
use takt_kit::{ApiError, CredentialKey, ErrorCode};
use takt_model::{TenantId, UnixNano};
use takt_oidc::{JwtError, KEYS_UNAVAILABLE, VerifiedToken, keys_unavailable_error};
use takt_policy::credentials::Credentials;
use takt_policy::secret::TokenHash;
use tokio::time::Instant;

use crate::forward_auth::ForwardAuthIdentity;
use crate::{AuthorizedCaller, Gateway, MISSING, authentication_error};

/// Size of a burst that the rate limits allow: a caller may use this many seconds' worth of its rate at once.
pub(crate) const BURST_SECONDS: u64 = 10;
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// An authenticated caller and its access policies.
pub(crate) struct Caller<'a> {
    pub(crate) policies: Vec<&'a AccessPolicy>,
    /// The tenants that the credentials name.
    pub(crate) named_tenants: Vec<TenantId>,
    pub(crate) identity: CallerIdentity,
}

/// An authentication failure.
pub(crate) struct AuthenticationError {
    pub(crate) reject: ApiError,
    /// The caller's identity, if the rejected credentials still reveal it, as an expired token does.
    pub(crate) identity: Option<Box<CallerIdentity>>,
}

#[derive(Debug, Clone)]
pub(crate) struct CallerIdentity {
    /// A hash that is the same for requests with the same credentials. If forward authentication does not name the
    /// caller, the hash also depends on the client's address.
    pub(crate) key: CredentialKey,
    pub(crate) method: AuthMethod,
}

/// How a caller was authenticated.
#[derive(Debug, Clone)]
pub(crate) enum AuthMethod {
    Token(TokenHash),
    Issuer(Arc<VerifiedToken>),
    Certificate(String),
    /// By the forward authentication service.
    ForwardAuth(Arc<ForwardAuthIdentity>),
}

/// Wraps a rejection that occurred before the caller was identified.
impl From<ApiError> for AuthenticationError {
    fn from(error: ApiError) -> Self {
        Self {
            reject: error,
            identity: None,
        }
    }
}

/// Returns the error for a caller whose credentials already use too many connections. Takt limits the connections of
/// each credential only while the listening port is almost full.
fn too_many_connections() -> ApiError {
    let text = "too many connections with these credentials; the port's remaining connections are reserved for other clients. \
                Reuse existing connections";
    ApiError::new(ErrorCode::Exhausted, "CREDENTIAL_CONNECTIONS", text)
        .with_retry_after(RETRY_AFTER)
}

impl Gateway {
    /// Authenticates a caller by a Takt token, a JWT, a client certificate or the forward authentication service.
    pub(crate) async fn authenticate<'a>(
        &self,
        access: &'a AccessIndex,
        headers: &HeaderMap,
        peer: Option<&Peer>,
        now: UnixNano,
    ) -> Result<Caller<'a>, AuthenticationError> {
        let identity = |key, method| CallerIdentity {
            key: CredentialKey(key),
            method,
        };
        let hasher = &self.0.hasher;
        let in_force = |names: &[String], identity: CallerIdentity| Caller {
            policies: names
                .iter()
                .filter_map(|name| access.policy(name, now))
                .collect(),
            named_tenants: Vec::new(),
            identity,
        };
        let reason = match Credentials::from_headers(headers) {
            Ok(Credentials::Secret { secret, tenants }) => {
                let hash = secret.hash();
                let identity = identity(hasher.hash_one(hash), AuthMethod::Token(hash));
                return match access.policy_for_token(&hash, now) {
                    Ok(policy) => Ok(Caller {
                        policies: vec![policy],
                        named_tenants: tenants,
                        identity,
                    }),
                    Err(refused) => Err(AuthenticationError {
                        reject: authentication_error(refused.reason()),
                        identity: access.token_name(&hash).map(|_| Box::new(identity)),
                    }),
                };
            }
            Ok(Credentials::Jwt(token)) => match self.verify_jwt(access, &token).await {
                Ok(vouched) => {
                    let key = hasher.hash_one((&vouched.issuer, &vouched.subject));
                    let identity = identity(key, AuthMethod::Issuer(Arc::clone(&vouched)));
                    return Ok(in_force(&vouched.policies, identity));
                }
                Err(refused) => refused.reason(),
            },
            Ok(Credentials::Nothing) => {
                let given = peer
                    .and_then(|peer| peer.match_certificate_rule(&self.0.settings.certificates));
                if let Some((name, policy)) = given {
                    let identity = identity(
                        hasher.hash_one(name),
                        AuthMethod::Certificate(name.to_owned()),
                    );
                    return Ok(in_force(std::slice::from_ref(policy), identity));
                }
                match peer.is_some_and(|peer| !peer.names.is_empty()) {
                    true => "CERTIFICATE_UNKNOWN",
                    false => MISSING,
                }
            }
            Err(_) => "CREDENTIALS_MALFORMED",
        };
        let elsewhere = match &self.0.forward {
            Some(forward) => forward.identify(headers, peer).await?,
            None => None,
        };
        let person = elsewhere.ok_or_else(|| match reason {
            KEYS_UNAVAILABLE => keys_unavailable_error(),
            _ => authentication_error(reason),
        })?;
        // Derive the key from the identity, not the headers. Otherwise, changing any cookie would create a new caller.
        let address = peer.filter(|_| person.name.is_none());
        let key = hasher.hash_one((&person, address.map(|peer| peer.address)));
        let identity = identity(key, AuthMethod::ForwardAuth(Arc::clone(&person)));
        Ok(in_force(&person.policies, identity))
    }

    /// Records the use of an accepted caller's token, if it has one.
    pub(crate) async fn record_token_use(&self, access: &AccessIndex, caller: &CallerIdentity) {
        if let Some(uses) = &self.0.settings.token_uses
            && let AuthMethod::Token(hash) = &caller.method
            && let Some(token) = access.used_token(hash)
        {
            uses.record(token, self.0.clock.now()).await;
        }
    }

    /// Rejects a request if its credentials exceed the request rate or have too many connections.
    pub(crate) fn check_request_limits(
        &self,
        view: &View,
        key: CredentialKey,
        peer: Option<&Peer>,
    ) -> Result<(), ApiError> {
        let all = self.0.settings.requests_per_second;
        let rate = RateLimit::new(all, all.saturating_mul(BURST_SECONDS));
        let rate = rate.divide_among(view.distributors);
        if all > 0
            && self
                .0
                .rates
                .try_acquire(&key, 1, 0, rate, Instant::now())
                .is_err()
        {
            let text = format!(
                "rate limit exceeded: more than {all} requests per second with the same credentials (`requests_per_second`)"
            );
            let error = ApiError::new(ErrorCode::Exhausted, "CREDENTIAL_RATE_LIMITED", text);
            return Err(error.with_retry_after(RETRY_AFTER));
        }
        match peer.is_some_and(|peer| !peer.try_claim_credential_slot(key)) {
            true => Err(too_many_connections()),
            false => Ok(()),
        }
    }

    /// Counts `bytes` of spans against the rate limit that applies to this caller's credentials in `tenant`.
    ///
    /// # Errors
    /// Fails if that exceeds the tenant's `ingestion.credential_rate_limit_bytes`.
    pub fn charge_byte_rate_limit(
        &self,
        admitted: &AuthorizedCaller,
        tenant: &TenantId,
        bytes: u64,
    ) -> Result<(), ApiError> {
        self.apply_byte_limit(admitted, tenant, bytes, |key, rate| {
            self.0
                .byte_rates
                .try_acquire(key, bytes, 0, rate, Instant::now())
        })
    }

    /// Checks whether [`charge_byte_rate_limit`](Self::charge_byte_rate_limit) would accept `bytes`, without charging
    /// them. This lets a receiver reject a request before processing it.
    ///
    /// # Errors
    /// Fails if `bytes` would exceed the rate limit.
    pub fn check_byte_rate_limit(
        &self,
        admitted: &AuthorizedCaller,
        tenant: &TenantId,
        bytes: u64,
    ) -> Result<(), ApiError> {
        self.apply_byte_limit(admitted, tenant, bytes, |key, rate| {
            self.0.byte_rates.check(key, bytes, rate, Instant::now())
        })
    }

    fn apply_byte_limit(
        &self,
        admitted: &AuthorizedCaller,
        tenant: &TenantId,
        bytes: u64,
        ask: impl FnOnce(&(CredentialKey, TenantId), RateLimit) -> Result<(), TooMuch>,
    ) -> Result<(), ApiError> {
        let view = self.0.view.load();
        let limits = view.limits(tenant);
        let all = limits.credential_rate_limit.0;
        let Some(shown) = admitted.request.as_ref().filter(|_| all > 0) else {
            return Ok(());
        };
        let rate = RateLimit::new(all, all.saturating_mul(BURST_SECONDS));
        let asked = ask(
            &(shown.identity.key, tenant.clone()),
            view.per_process_rate_limit(limits, rate),
        );
        asked.map_err(|refused| {
            let (code, advice, retry_after) = match refused {
                TooMuch::TooFast => (ErrorCode::Exhausted, "send less", Some(RETRY_AFTER)),
                TooMuch::LargerThanBurst => (ErrorCode::Invalid, "send smaller batches", None),
            };
            let text = format!(
                "RATE_LIMITED: {bytes} bytes exceed the rate limit of these credentials for tenant `{tenant}` ({all} bytes/s); \
                 {advice} or raise `ingestion.credential_rate_limit_bytes`"
            );
            let error = ApiError::new(code, "CREDENTIAL_RATE_LIMITED", text);
            let asked = (&shown.headers, shown.peer.as_ref(), shown.scope);
            self.record_rejection(&view.access, &error, Some(&shown.identity), asked);
            ApiError {
                retry_after,
                ..error
            }
        })
    }

    /// Verifies a JWT and returns its identity. Reuses an earlier result while that is still valid.
    async fn verify_jwt(
        &self,
        access: &AccessIndex,
        token: &str,
    ) -> Result<Arc<VerifiedToken>, JwtError> {
        let key = Sha256::digest(token).into();
        if let Some(known) = self.0.verified_jwts.get(&key)
            && self.is_jwt_still_valid(access, &known).await
        {
            return Ok(known);
        }
        let issuer = |said: &str| access.issuer_by_iss(said).cloned();
        let vouched = takt_oidc::verify(issuer, &self.0.keys, token).await?;
        let vouched = Arc::new(vouched);
        self.0.verified_jwts.insert(key, Arc::clone(&vouched));
        Ok(vouched)
    }

    /// Returns whether a cached JWT is still valid. The JWT must not have expired. Its issuer must be unchanged, and
    /// must still publish the key that signed the JWT.
    async fn is_jwt_still_valid(&self, access: &AccessIndex, vouched: &VerifiedToken) -> bool {
        let issuer = access.issuer(&vouched.issuer);
        let issuer = issuer.filter(|issuer| issuer.version == vouched.version);
        let Some(spec) = issuer.and_then(|issuer| issuer.spec.as_ref()) else {
            return false;
        };
        let (keys, url) = (&self.0.keys, &spec.jwks_url);
        keys.has_key(url, &vouched.kid).await && keys.issuer_time(url) < vouched.until
    }
}
