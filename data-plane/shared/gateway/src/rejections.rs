//! Counts every rejected request, and logs at most one per minute for each caller and reason. The log names the caller,
//! but never contains a secret.

use std::net::IpAddr;

use http::HeaderMap;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use takt_follower::AccessIndex;
use takt_http::Peer;
use takt_kit::rate::{RateLimit, RateLimiter};
use takt_kit::{ApiError, CredentialKey};
use takt_model::TenantId;
use takt_policy::credentials::{Credentials, sanitize_name};
use takt_policy::scope::Scope;
use tokio::time::Instant;

use crate::caller::{AuthMethod, CallerIdentity};
use crate::{Gateway, TENANT};

const MINUTE: u64 = 60;
/// Maximum number of unauthenticated requests logged per second, because they can come from many addresses.
const MAX_UNAUTHENTICATED_LOGS: u64 = 5;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabel {
    reason: &'static str,
}

/// The key for rate-limiting the log messages about one caller: the caller's credentials, or the client address if the
/// caller is not authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum LogThrottleKey {
    Authenticated(CredentialKey),
    Unauthenticated(Option<IpAddr>),
}

#[derive(Debug)]
pub(crate) struct AuthRejectionLog {
    counts: Family<ReasonLabel, Counter>,
    per_caller: RateLimiter<(LogThrottleKey, &'static str)>,
    unauthenticated: RateLimiter<()>,
}

impl AuthRejectionLog {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let counts = Family::default();
        registry.register(
            "takt_gateway_refused",
            "Requests rejected by authentication or authorization, by reason",
            counts.clone(),
        );
        Self {
            counts,
            per_caller: RateLimiter::default(),
            unauthenticated: RateLimiter::default(),
        }
    }

    /// Counts a rejected request, and returns whether to log it. The caller `whose` is logged at most once a minute for
    /// each reason, and unauthenticated callers also share an overall limit.
    fn record(&self, reason: &'static str, whose: LogThrottleKey) -> bool {
        self.counts.get_or_create(&ReasonLabel { reason }).inc();
        let now = Instant::now();
        let strangers = RateLimit::new(MAX_UNAUTHENTICATED_LOGS, MAX_UNAUTHENTICATED_LOGS);
        let is_stranger = matches!(whose, LogThrottleKey::Unauthenticated(_));
        if is_stranger && self.unauthenticated.check(&(), 1, strangers, now).is_err() {
            return false;
        }
        let once = self.per_caller.try_acquire(
            &(whose, reason),
            MINUTE,
            0,
            RateLimit::new(1, MINUTE),
            now,
        );
        once.is_ok()
            && (!is_stranger
                || self
                    .unauthenticated
                    .try_acquire(&(), 1, 0, strangers, now)
                    .is_ok())
    }
}

impl Gateway {
    /// Counts a rejection, and logs it with the caller's identity if the log's rate limits allow.
    pub(crate) fn record_rejection(
        &self,
        access: &AccessIndex,
        error: &ApiError,
        who: Option<&CallerIdentity>,
        (headers, peer, scope): (&HeaderMap, Option<&Peer>, Scope),
    ) {
        let (reason, address) = (error.reason, peer.map(|peer| peer.address));
        let whose = who.map_or(LogThrottleKey::Unauthenticated(address), |who| {
            LogThrottleKey::Authenticated(who.key)
        });
        if !self.0.rejections.record(reason, whose) {
            return;
        }
        let credentials = Credentials::from_headers(headers);
        let caller = match who {
            Some(who) => describe_caller(access, who),
            None => describe_unauthenticated(&credentials, peer),
        };
        let tenant = sanitize_name(&requested_tenants(access, who, headers));
        let address = address.map(|address| address.to_string());
        tracing::warn!(
            reason,
            caller,
            address,
            tenant,
            %scope,
            "request rejected by the gateway; similar rejections in the next minute are counted but not logged"
        );
    }
}

/// Returns the tenants for which a rejected request was meant, separated by `|`. They are not valid
/// if the caller's header is not.
pub(crate) fn requested_tenants(
    access: &AccessIndex,
    who: Option<&CallerIdentity>,
    headers: &HeaderMap,
) -> String {
    let named = match (headers.get(TENANT), Credentials::from_headers(headers)) {
        (Some(header), _) => String::from_utf8_lossy(header.as_bytes()).into_owned(),
        (None, Ok(Credentials::Secret { tenants, .. })) => {
            let names: Vec<&str> = tenants.iter().map(TenantId::as_str).collect();
            names.join("|")
        }
        (None, _) => String::new(),
    };
    match who.map(|who| &who.method) {
        Some(AuthMethod::Token(hash)) if named.is_empty() => {
            let own = access.tenant_of_token(hash);
            own.map(TenantId::to_string).unwrap_or_default()
        }
        _ => named,
    }
}

/// Formats a caller's identity for a log message, such as `token:<name>` or `oidc:<issuer>:<subject>`.
pub(crate) fn describe_caller(access: &AccessIndex, who: &CallerIdentity) -> String {
    match &who.method {
        AuthMethod::Token(hash) => format!("token:{}", access.token_name(hash).unwrap_or_default()),
        AuthMethod::Issuer(vouched) => {
            format!(
                "oidc:{}:{}",
                vouched.issuer,
                sanitize_name(&vouched.subject)
            )
        }
        AuthMethod::Certificate(name) => format!("certificate:{}", sanitize_name(name)),
        AuthMethod::ForwardAuth(person) => match &person.name {
            Some(name) => format!("forward:{}", sanitize_name(name)),
            None => format!("policies:{}", sanitize_name(&person.policies.join(","))),
        },
    }
}

/// Describes an unauthenticated caller by the unverified claims in its JWT or by its certificate's name.
fn describe_unauthenticated(
    credentials: &Result<Credentials, impl Sized>,
    peer: Option<&Peer>,
) -> String {
    let claimed = match credentials {
        Ok(Credentials::Jwt(token)) => {
            let claimed = takt_oidc::unverified_identity(token);
            claimed.map(|(issuer, subject)| format!("unknown, claims to be {issuer}:{subject}"))
        }
        Ok(Credentials::Nothing) => {
            let name = peer.and_then(|peer| peer.names.first());
            name.map(|name| format!("unknown, with the certificate {name}"))
        }
        _ => None,
    };
    claimed.map_or_else(|| "unknown".to_owned(), |claimed| sanitize_name(&claimed))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_caller_does_not_keep_others_out_of_the_log() {
        let refusals = AuthRejectionLog::register(&mut Registry::default());
        let known = |number| LogThrottleKey::Authenticated(CredentialKey(number));
        assert!(refusals.record("SCOPE_MISSING", known(1)));
        assert!(!refusals.record("SCOPE_MISSING", known(1)));
        assert!(refusals.record("TOKEN_REVOKED", known(1)), "another reason");
        assert!(refusals.record("SCOPE_MISSING", known(2)), "another caller");
        let stranger =
            |number| LogThrottleKey::Unauthenticated(Some(IpAddr::from([10, 0, 0, number])));
        let told = (0..100).filter(|number| refusals.record("TOKEN_UNKNOWN", stranger(*number)));
        assert_eq!(told.count() as u64, MAX_UNAUTHENTICATED_LOGS);
        assert!(refusals.record("SCOPE_MISSING", known(3)));
        tokio::time::advance(Duration::from_secs(MINUTE)).await;
        assert!(refusals.record("SCOPE_MISSING", known(1)));
        assert!(refusals.record("TOKEN_UNKNOWN", stranger(1)));
    }
}
