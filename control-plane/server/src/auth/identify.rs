//! Authentication: finds the caller from a request's credentials.

use std::net::IpAddr;
use std::sync::Arc;

use http::HeaderMap;
use http::header::{HOST, ORIGIN};
use takt_domain::access::{self, Access, Day, Name, PolicySpec};
use takt_http::Peer;
use takt_kit::Clock;
use takt_model::UnixNano;
use takt_oidc::Keys;
use takt_policy::credentials::Credentials;
use takt_policy::secret::Secret;

use takt_wire::takt::admin::v1::OidcIssuer;

use super::Role;
use super::caller::{Caller, Grant, Principal};
use super::settings::Settings;
use super::uses::Uses;
use crate::access::issuer_to_wire;

/// Authenticates callers by token, JWT or client certificate, or accepts them anonymously if configured.
#[derive(Debug)]
pub(super) struct Identify {
    pub(super) settings: Settings,
    pub(super) keys: Keys,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) uses: Uses,
}

/// An authentication failure. The reason is recorded for operators, and is not revealed to the caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Unknown {
    pub(super) reason: &'static str,
    /// The apparent identity and address of the caller.
    pub(super) actor: String,
}

impl Identify {
    pub(super) async fn caller(
        &self,
        access: &Access,
        headers: &HeaderMap,
        peer: Option<&Peer>,
    ) -> Result<Caller, Unknown> {
        let address = peer.map(|peer| peer.address);
        let unknown = |reason, who: Option<String>| Unknown {
            reason,
            actor: seems(who, address),
        };
        match Credentials::read(headers) {
            Err(_) => Err(unknown("CREDENTIALS_MALFORMED", None)),
            Ok(Credentials::Nothing) => self
                .by_certificate(peer)
                .or_else(|| self.anonymous(headers, address))
                .map(|(principal, role)| caller(principal, address, [Grant::everywhere(role)]))
                .ok_or_else(|| unknown("CREDENTIALS_MISSING", None)),
            Ok(Credentials::Secret { secret, tenants }) => {
                let found = self.by_secret(access, &secret, &tenants, address);
                found.map_err(|(reason, who)| {
                    unknown(reason, who.map(|name| format!("token:{name}")))
                })
            }
            Ok(Credentials::Jwt(token)) => {
                let vouched = takt_oidc::verify(|said| issuer(access, said), &self.keys, &token);
                let vouched = vouched.await;
                let vouched = vouched.map_err(|refused| unknown(refused.reason(), None))?;
                Ok(self.vouched(access, vouched, address))
            }
        }
    }

    fn anonymous(&self, headers: &HeaderMap, address: Option<IpAddr>) -> Option<(Principal, Role)> {
        let role = self.settings.anonymous?;
        of_own_page(headers, address).then_some((Principal::Anonymous, role))
    }

    fn by_certificate(&self, peer: Option<&Peer>) -> Option<(Principal, Role)> {
        let (name, role) = peer?.given(&self.settings.certificates)?;
        Some((Principal::Certificate(name.to_owned()), *role))
    }

    fn by_secret(
        &self,
        access: &Access,
        secret: &Secret,
        tenants: &[takt_model::TenantId],
        address: Option<IpAddr>,
    ) -> Result<Caller, (&'static str, Option<Name>)> {
        let admin = self.settings.admin.as_ref();
        if admin.is_some_and(|admin| admin.is(secret)) {
            let all = [Grant::everywhere(Role::Admin)];
            return Ok(caller(Principal::Admin, address, all));
        }
        let now = self.clock.now();
        let found = access::authenticate(access, &secret.hash(), now);
        let found = found.map_err(|refused| (refused.reason(), None))?;
        let spec = &found.policy.spec;
        let named = || Some(found.token.clone());
        if !reachable(spec, address) {
            return Err(("ADDRESS_REFUSED", named()));
        }
        if !tenants.iter().all(|tenant| spec.reaches(tenant)) {
            return Err(("TENANT_OUT_OF_REALM", named()));
        }
        if let Some(token) = access.tokens().get(found.token) {
            self.uses.note(found.token, token, Day::of(now));
        }
        let principal = Principal::Token(found.token.clone());
        Ok(caller(principal, address, Grant::of_policy(spec)))
    }

    /// Builds the caller for a verified JWT. Ignores access policies that do not exist, are not in force or exclude
    /// the caller's address.
    fn vouched(
        &self,
        access: &Access,
        vouched: takt_oidc::Vouched,
        address: Option<IpAddr>,
    ) -> Caller {
        let now = self.clock.now();
        let given = |name: &String| {
            let name = Name::new(name).ok()?;
            let spec = access.policies().get(&name).map(|policy| &policy.spec)?;
            holds(spec, now, address).then_some(spec)
        };
        let policies = vouched.policies.iter().filter_map(given);
        let grants = policies.flat_map(|spec| Grant::of_policy(spec));
        let principal = Principal::Oidc {
            issuer: vouched.issuer.clone(),
            subject: vouched.subject.clone(),
        };
        caller(principal, address, grants)
    }
}

/// Returns the active issuer whose identifier is `said`, the issuer that a JWT claims.
fn issuer(access: &Access, said: &str) -> Option<OidcIssuer> {
    let mut issuers = access.issuers().iter();
    let found = issuers.find(|(_, issuer)| issuer.spec.issuer == said && !issuer.spec.inactive);
    found.map(|(name, issuer)| issuer_to_wire(name, issuer))
}

/// Returns `false` for a browser request from a third-party page. Such a page must not get this machine's anonymous
/// access, either by a cross-site request or through its own host name that resolves to this machine (DNS rebinding).
fn of_own_page(headers: &HeaderMap, address: Option<IpAddr>) -> bool {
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

fn holds(spec: &PolicySpec, now: UnixNano, address: Option<IpAddr>) -> bool {
    spec.in_force(now) && reachable(spec, address)
}

/// Returns whether the policy allows the address. A policy that lists networks rejects an unknown address.
fn reachable(spec: &PolicySpec, address: Option<IpAddr>) -> bool {
    let inside = |address| {
        spec.networks
            .iter()
            .any(|network| network.contains(address))
    };
    spec.networks.is_empty() || address.is_some_and(inside)
}

fn caller(
    principal: Principal,
    address: Option<IpAddr>,
    grants: impl IntoIterator<Item = Grant>,
) -> Caller {
    Caller {
        principal,
        address,
        grants: grants.into_iter().collect(),
    }
}

fn seems(who: Option<String>, address: Option<IpAddr>) -> String {
    let who = who.unwrap_or_else(|| "unknown".to_owned());
    match address {
        Some(address) => format!("{who}@{address}"),
        None => who,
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
            assert_eq!(of_own_page(&headers, address), expected, "{site} {host}");
        }
        let posted = [
            (HOST, "evil.example:3200"),
            (ORIGIN, "http://evil.example:3200"),
        ];
        let posted = HeaderMap::from_iter(posted.map(|(name, it)| (name, it.parse().unwrap())));
        assert!(!of_own_page(&posted, here) && of_own_page(&posted, there));
        let mut across = posted;
        across.insert(HOST, "0.0.0.0:3200".parse().unwrap());
        assert!(!of_own_page(&across, here) && !of_own_page(&across, there));
    }
}
