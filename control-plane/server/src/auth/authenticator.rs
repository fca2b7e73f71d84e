//! Authentication: finds the caller from a request's credentials.

use std::net::IpAddr;
use std::sync::Arc;

use http::HeaderMap;
use http::header::{HOST, ORIGIN};
use takt_domain::State;
use takt_domain::access::{self, AccessState, Day, Name, PolicySpec, TeamLead};
use takt_http::Peer;
use takt_kit::Clock;
use takt_kit::token_use::{TokenUseRecorder, UsedToken};
use takt_model::UnixNano;
use takt_oidc::KeyCache;
use takt_policy::credentials::Credentials;
use takt_policy::secret::TokenSecret;

use takt_control_wire::takt::admin::v1::OidcIssuer;

use super::Role;
use super::caller::{Caller, Principal, RoleGrant};
use super::settings::Settings;
use crate::access::issuer_to_wire;

/// Authenticates callers by token, JWT or client certificate, or accepts them anonymously if configured.
#[derive(Debug)]
pub(super) struct ApiAuthenticator {
    pub(super) settings: Settings,
    pub(super) keys: KeyCache,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) uses: TokenUseRecorder,
}

/// An authentication failure. The reason is recorded for operators, and is not revealed to the caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AuthenticationFailure {
    pub(super) reason: &'static str,
    /// The name that the caller claimed, unverified, and its IP address, as far as they are known.
    pub(super) actor: String,
}

impl ApiAuthenticator {
    pub(super) async fn authenticate(
        &self,
        state: &State,
        headers: &HeaderMap,
        peer: Option<&Peer>,
    ) -> Result<Caller, AuthenticationFailure> {
        let (access, now) = (&state.access, self.clock.now());
        // This process's clock may be behind, but a wrong clock may also have left the log's time far ahead.
        let now = match state.at.since(now) <= takt_domain::time::DAY {
            true => now.max(state.at),
            false => now,
        };
        let address = peer.map(|peer| peer.address);
        let unknown = |reason, who: Option<String>| AuthenticationFailure {
            reason,
            actor: unverified_caller_name(who, address),
        };
        match Credentials::from_headers(headers) {
            Err(_) => Err(unknown("CREDENTIALS_MALFORMED", None)),
            Ok(Credentials::Nothing) => self
                .authenticate_certificate(peer)
                .or_else(|| self.authenticate_anonymous(headers, address))
                .map(|(principal, role)| self.caller_with_role(principal, address, role))
                .ok_or_else(|| unknown("CREDENTIALS_MISSING", None)),
            Ok(Credentials::Secret { secret, tenants }) => {
                let found = self.authenticate_token(access, &secret, &tenants, address, now);
                found.await.map_err(|(reason, who)| {
                    unknown(reason, who.map(|name| format!("token:{name}")))
                })
            }
            Ok(Credentials::Jwt(token)) => {
                let verified_token =
                    takt_oidc::verify(|iss| find_active_issuer(access, iss), &self.keys, &token);
                let verified_token = verified_token.await;
                let verified_token =
                    verified_token.map_err(|error| unknown(error.reason(), None))?;
                Ok(Self::caller_from_jwt(access, verified_token, address, now))
            }
        }
    }

    /// Creates a caller with a configured role.
    fn caller_with_role(
        &self,
        principal: Principal,
        address: Option<IpAddr>,
        role: Role,
    ) -> Caller {
        let mut grants = vec![RoleGrant::for_installation(role)];
        let is_anonymous_admin = principal == Principal::Anonymous && role == Role::Admin;
        if is_anonymous_admin && self.settings.are_traces_public {
            grants.push(RoleGrant::for_installation(Role::QueryAuditor));
        }
        Caller {
            principal,
            address,
            grants: grants.into(),
            lead: None,
        }
    }

    fn authenticate_anonymous(
        &self,
        headers: &HeaderMap,
        address: Option<IpAddr>,
    ) -> Option<(Principal, Role)> {
        let role = self.settings.anonymous?;
        is_same_origin(headers, address).then_some((Principal::Anonymous, role))
    }

    fn authenticate_certificate(&self, peer: Option<&Peer>) -> Option<(Principal, Role)> {
        let (name, role) = peer?.match_certificate_rule(&self.settings.certificates)?;
        Some((Principal::Certificate(name.to_owned()), *role))
    }

    async fn authenticate_token(
        &self,
        access: &AccessState,
        secret: &TokenSecret,
        tenants: &[takt_model::TenantId],
        address: Option<IpAddr>,
        now: UnixNano,
    ) -> Result<Caller, (&'static str, Option<Name>)> {
        let admin = self.settings.admin.as_ref();
        if admin.is_some_and(|admin| admin.matches(secret)) {
            return Ok(self.caller_with_role(Principal::Admin, address, Role::Admin));
        }
        let found = access::authenticate(access, &secret.hash(), now);
        let found = found.map_err(|error| (error.reason(), None))?;

        let spec = &found.policy.spec;
        let named = || Some(found.token.clone());
        if !is_address_allowed(spec, address) {
            return Err(("ADDRESS_REFUSED", named()));
        }
        if !tenants.iter().all(|tenant| spec.includes_tenant(tenant)) {
            return Err(("TENANT_OUT_OF_REALM", named()));
        }

        let token = access.tokens().get(found.token);
        if let Some(token) = token {
            let used = UsedToken {
                hash: token.spec.hash.0,
                created_at: token.created_at,
                last_used_at: token.last_used.map(Day::start),
            };
            self.uses.record(used, self.clock.now()).await;
        }
        let principal = Principal::Token(found.token.clone());
        let expiry = token.and_then(|token| token.spec.expires_at);
        Ok(caller_with_policies(principal, address, &[spec], expiry))
    }

    /// Builds the caller for a verified JWT. Ignores access policies that do not exist, are not in force or exclude
    /// the caller's address.
    fn caller_from_jwt(
        access: &AccessState,
        verified_token: takt_oidc::VerifiedToken,
        address: Option<IpAddr>,
        now: UnixNano,
    ) -> Caller {
        let given = |name: &String| {
            let name = Name::new(name).ok()?;
            let spec = access.policies().get(&name).map(|policy| &policy.spec)?;
            is_policy_usable(spec, now, address).then_some(spec)
        };
        let policies: Vec<_> = verified_token.policies.iter().filter_map(given).collect();
        let principal = Principal::Oidc {
            issuer: verified_token.issuer.clone(),
            subject: verified_token.subject.clone(),
        };
        caller_with_policies(principal, address, &policies, None)
    }
}

/// Returns the active OIDC issuer that matches `iss`, a JWT's issuer claim.
fn find_active_issuer(access: &AccessState, iss: &str) -> Option<OidcIssuer> {
    let mut issuers = access.issuers().iter();
    let found = issuers.find(|(_, issuer)| issuer.spec.issuer == iss && !issuer.spec.inactive);
    found.map(|(name, issuer)| issuer_to_wire(name, issuer))
}

/// Returns `false` if a browser sent the request from a third-party web page. Such a page must not get the anonymous
/// access that local callers have. The check covers both cross-site requests and DNS rebinding, in which the page's own
/// host name resolves to this machine.
fn is_same_origin(headers: &HeaderMap, address: Option<IpAddr>) -> bool {
    // Browsers omit `Sec-Fetch-Site` for a host name without TLS, but send `Origin` with every modifying request.
    let site = headers.get("sec-fetch-site");
    if site.is_none() && !headers.contains_key(ORIGIN) {
        return true;
    }
    let is_remote = address.is_some_and(|address| !address.is_loopback());
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let names_this_machine = host.is_none_or(|host| {
        let port = host
            .rsplit_once(':')
            .filter(|(_, port)| !port.ends_with(']'));
        let name = port.map_or(host, |(name, _)| name);
        name == "localhost" || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
    });
    let is_same_site = match site {
        Some(site) => matches!(site.as_bytes(), b"same-origin" | b"none"),
        None => {
            let origin = headers.get(ORIGIN).and_then(|origin| origin.to_str().ok());
            let page = origin.and_then(|origin| origin.split_once("://"));
            page.is_some_and(|(_, authority)| Some(authority) == host)
        }
    };
    is_same_site && (is_remote || names_this_machine)
}

fn is_policy_usable(spec: &PolicySpec, now: UnixNano, address: Option<IpAddr>) -> bool {
    spec.is_active(now) && is_address_allowed(spec, address)
}

/// Returns whether an access policy allows requests from `address`. A policy that lists no networks allows any
/// address. Otherwise the address must be known, and in one of the networks.
fn is_address_allowed(spec: &PolicySpec, address: Option<IpAddr>) -> bool {
    let inside = |address| {
        spec.networks
            .iter()
            .any(|network| network.contains(address))
    };
    spec.networks.is_empty() || address.is_some_and(inside)
}

fn caller_with_policies(
    principal: Principal,
    address: Option<IpAddr>,
    policies: &[&Arc<PolicySpec>],
    token_expiry: Option<UnixNano>,
) -> Caller {
    let grants = policies.iter().flat_map(|it| RoleGrant::from_policy(it));
    Caller {
        principal,
        address,
        grants: grants.collect(),
        lead: TeamLead::new(policies.iter().copied(), token_expiry),
    }
}

fn unverified_caller_name(principal: Option<String>, address: Option<IpAddr>) -> String {
    let principal = principal.unwrap_or_else(|| "unknown".to_owned());
    match address {
        Some(address) => format!("{principal}@{address}"),
        None => principal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_others_get_nothing_without_a_token() {
        let here = Some(IpAddr::from([127, 0, 0, 1]));
        let there = Some(IpAddr::from([10, 0, 0, 7]));
        for (site, host, address, expected) in [
            ("", "evil.example", here, true),
            ("same-origin", "127.0.0.1:3200", here, true),
            ("none", "localhost:3200", here, true),
            ("same-origin", "[::1]:3200", here, true),
            ("same-origin", "[::1]", here, true),
            ("cross-site", "127.0.0.1:3200", here, false),
            ("same-site", "localhost:3200", here, false),
            ("same-origin", "evil.example:3200", here, false),
            ("same-origin", "takt.example", there, true),
            ("cross-site", "takt.example", there, false),
        ] {
            let mut headers = HeaderMap::from_iter([(HOST, host.parse().unwrap())]);
            if !site.is_empty() {
                headers.insert("sec-fetch-site", site.parse().unwrap());
            }
            assert_eq!(is_same_origin(&headers, address), expected, "{site} {host}");
        }
        let posted = [
            (HOST, "evil.example:3200"),
            (ORIGIN, "http://evil.example:3200"),
        ];
        let posted = HeaderMap::from_iter(posted.map(|(name, it)| (name, it.parse().unwrap())));
        assert!(!is_same_origin(&posted, here) && is_same_origin(&posted, there));
        let mut across = posted;
        across.insert(HOST, "0.0.0.0:3200".parse().unwrap());
        assert!(!is_same_origin(&across, here) && !is_same_origin(&across, there));
    }
}
