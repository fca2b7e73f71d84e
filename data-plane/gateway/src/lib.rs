//! The door of the data plane: who are you, may you, and whose data is it about.
//!
//! Everything is decided from the view that the node follows, without a call, so a revoked token is refused as soon as the
//! control plane's decision arrives. Whoever comes in has the tenants that it is about in `X-Scope-OrgID`, written
//! here; what the client put there says no more than which of its own tenants it means.
//!
//! - Receivers ask with [`Gateway::admit`].
//! - Before every page and method of the API stands [`pass`]. What each of them needs is in [`routes`].

mod caller;
pub mod forward;
mod pages;
mod refusals;
pub mod routes;

use std::collections::BTreeMap;
use std::hash::RandomState;
use std::sync::Arc;
use std::time::Duration;

use http::header::{AUTHORIZATION, COOKIE, Entry, HOST};
use http::{HeaderMap, HeaderName, HeaderValue};
use moka::sync::Cache;
use prometheus_client::registry::Registry;
use takt_follower::{AccessPolicy, ViewHandle};
use takt_http::{CertificateRule, Peer};
use takt_kit::rate::RateLimiter;
use takt_kit::{Clock, Code, Credential, Reject};
use takt_model::TenantId;
use takt_oidc::{KEYS_UNAVAILABLE, Keys, Vouched};
use takt_policy::credentials::{FROM_CELL, PROXY_ASSERTION};
use takt_policy::scope::Scope;
use takt_policy::sight::{Rule, Sight};
use takt_policy::stamp::Stamp;

use caller::{Caller, Stranger, Who};
use forward::Forward;
pub use pages::{is_grpc, pass};
use refusals::Refusals;

/// The header that names the tenant, or several with `|` between.
const TENANT: HeaderName = HeaderName::from_static("x-scope-orgid");
const MISSING: &str = "CREDENTIALS_MISSING";
const NO_TENANT: &str = "TENANT_MISSING";
/// How often it is looked whether somebody who was let in still may. What is decided is in force within a second.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// How often it is looked whether keys of issuers are missing, or old soon.
const KEYS_EVERY: Duration = Duration::from_secs(2);
/// So many signed tokens are remembered.
const REMEMBERED: u64 = 10_000;

/// Whether callers have to say who they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Auth {
    /// Whoever reaches a port may read and write every tenant.
    #[default]
    Off,
    Required,
}

/// How callers are taken.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    pub auth: Auth,
    /// Whether there are several tenants. If not, everything belongs to `single-tenant`.
    pub multitenancy: bool,
    /// Where the paths of the API begin, as `/tempo`; empty for most.
    pub prefix: String,
    /// Which access policies client certificates stand for.
    pub certificates: Vec<CertificateRule<String>>,
    /// Who knows callers that nobody here does.
    pub forward: Option<forward::Settings>,
    /// Requests that one credential may make in a second, and ten times as many at once; 0 is no bound.
    pub requests_per_second: u64,
}

/// What holds for a caller who was let in.
#[derive(Debug, Clone, Default)]
pub struct Admitted {
    /// What they may see, if that is not everything.
    pub sight: Option<Arc<Sight>>,
    /// What is forced on spans that they send.
    pub stamps: Vec<Stamp>,
    /// By this, callers of a tenant are told apart where they share something.
    pub credential: Option<Credential>,
    /// Nothing where nobody is asked.
    shown: Option<Shown>,
}

/// By what somebody was let in, to be asked again.
#[derive(Debug, Clone)]
struct Shown {
    who: Who,
    headers: HeaderMap,
    peer: Option<Peer>,
    scope: Scope,
    tenants: Option<HeaderValue>,
}

/// What somebody may do.
#[derive(Debug, Default)]
struct Allowed {
    /// What it is about, as `X-Scope-OrgID` says it; nothing if that is the installation.
    tenants: Option<HeaderValue>,
    sight: Option<Arc<Sight>>,
    stamps: Vec<Stamp>,
}

/// Knows everybody. Clones are the same gateway.
#[derive(Debug, Clone)]
pub struct Gateway(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    settings: Settings,
    view: ViewHandle,
    clock: Arc<dyn Clock>,
    keys: Keys,
    forward: Option<Forward>,
    rates: RateLimiter<Credential>,
    byte_rates: RateLimiter<(Credential, TenantId)>,
    hasher: RandomState,
    /// What was verified, by the hash of the token.
    vouched: Cache<[u8; 32], Arc<Vouched>>,
    refusals: Refusals,
}

impl Gateway {
    /// # Errors
    /// When somebody else is to be asked, and the machine's certificates cannot be read.
    pub fn new(
        settings: Settings,
        view: ViewHandle,
        clock: Arc<dyn Clock>,
        keys: Keys,
        registry: &mut Registry,
    ) -> Result<Self, reqwest::Error> {
        let forward = settings.forward.clone().map(Forward::new).transpose()?;
        Ok(Self(Arc::new(Inner {
            settings,
            view,
            clock,
            keys,
            forward,
            rates: RateLimiter::default(),
            byte_rates: RateLimiter::default(),
            hasher: RandomState::new(),
            vouched: Cache::new(REMEMBERED),
            refusals: Refusals::register(registry),
        })))
    }

    /// Whether callers have to say who they are.
    #[must_use]
    pub fn asks_who(&self) -> bool {
        self.0.settings.auth != Auth::Off
    }

    /// Keeps the keys of issuers fresh, so that no request waits for them. Never returns.
    pub async fn fetch_keys(self) {
        loop {
            let urls = self.0.view.load().access.key_urls();
            self.0.keys.prepare(&urls).await;
            tokio::time::sleep(KEYS_EVERY).await;
        }
    }

    /// Lets in who may do this, with the tenants that it is about in `X-Scope-OrgID` and the credentials taken off.
    ///
    /// # Errors
    /// When nobody knows the caller, or they may not.
    pub async fn admit(
        &self,
        headers: &mut HeaderMap,
        peer: Option<&Peer>,
        scope: Scope,
    ) -> Result<Admitted, Reject> {
        if self.0.settings.auth == Auth::Off {
            return Ok(Admitted::default());
        }
        let (who, allowed) = self.find(headers, peer, scope, true).await?;
        Ok(Admitted {
            sight: allowed.sight,
            stamps: allowed.stamps,
            credential: Some(who.key),
            shown: Some(Shown {
                who,
                headers: exchange(headers, allowed.tenants.as_ref()),
                peer: peer.cloned(),
                scope,
                tenants: allowed.tenants,
            }),
        })
    }

    /// Whether somebody who was let in when a request began would be let in still, and to the same: what it brings, or is
    /// answered, may take its time.
    ///
    /// # Errors
    /// What a new request would hear, or that another answer would be right by now.
    pub async fn check_again(&self, admitted: &Admitted) -> Result<(), Reject> {
        let Some(shown) = &admitted.shown else {
            return Ok(());
        };
        let again = self.find(&shown.headers, shown.peer.as_ref(), shown.scope, false);
        match again.await {
            Ok((_, again)) => {
                let is_same = again.tenants == shown.tenants
                    && again.sight == admitted.sight
                    && again.stamps == admitted.stamps;
                is_same.then_some(()).ok_or_else(changed)
            }
            Err(reject) if matches!(reject.code, Code::Unauthenticated | Code::Denied) => {
                Err(reject)
            }
            // The token may have expired or lost its key, so the request must not continue.
            Err(reject) if reject.reason == KEYS_UNAVAILABLE => Err(reject),
            // That somebody cannot be asked just now takes nothing back.
            Err(_) => Ok(()),
        }
    }

    /// Why a caller who was let in is so no longer; waits until that is the case.
    async fn refused(self, admitted: Admitted) -> Reject {
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            if let Err(reject) = self.check_again(&admitted).await {
                return told(reject);
            }
        }
    }

    /// Who somebody is, and what they may. Of how much they may ask, only a new request takes some.
    async fn find(
        &self,
        headers: &HeaderMap,
        peer: Option<&Peer>,
        scope: Scope,
        is_new: bool,
    ) -> Result<(Who, Allowed), Reject> {
        let (view, now) = (self.0.view.load(), self.0.clock.now());
        let access = &view.access;
        let asked = (headers, peer, scope);
        let caller = self.caller(access, headers, peer, now).await;
        let caller = caller.map_err(|Stranger { reject, who }| {
            self.note(access, &reject, who.as_ref(), asked);
            reject
        })?;
        let Caller {
            policies,
            named,
            who,
        } = caller;
        let room = match is_new {
            true => self.slow_down(&view, who.key, peer),
            false => Ok(()),
        };
        let allowed = room.and_then(|()| self.allowed(policies, named, asked));
        match allowed {
            Ok(allowed) => Ok((who, allowed)),
            Err(reject) => {
                self.note(access, &reject, Some(&who), asked);
                Err(reject)
            }
        }
    }

    /// What the policies allow of what is asked for.
    fn allowed(
        &self,
        mut policies: Vec<&AccessPolicy>,
        named: Vec<TenantId>,
        (headers, peer, scope): (&HeaderMap, Option<&Peer>, Scope),
    ) -> Result<Allowed, Reject> {
        if policies.is_empty() {
            let text = "you are authenticated, but no active access policy applies to you; contact an administrator";
            return Err(denied("POLICY_MISSING", text));
        }
        let address = peer.map(|peer| peer.address);
        policies.retain(|policy| policy.is_open_to(address));
        if policies.is_empty() {
            return Err(denied(
                "ADDRESS_REFUSED",
                "your access policy does not allow requests from this IP address",
            ));
        }
        policies.retain(|policy| policy.scopes.iter().any(|has| has.allows(scope)));
        if policies.is_empty() {
            let text = format!("this token does not have the scope `{scope}`");
            return Err(denied("SCOPE_MISSING", text));
        }
        if headers.contains_key(FROM_CELL) {
            policies.retain(|policy| policy.scopes.contains(&Scope::TracesForward));
        }
        if policies.is_empty() {
            let text = "only other cells (Takt installations that forward requests) may send `X-Takt-From-Cell`; remove the header, or add the scope `traces:forward` to the policy of the cell's token";
            return Err(denied("CELL_UNKNOWN", text));
        }
        if scope.of_installation() {
            // What it opens tells of all spans of all tenants.
            return match policies.iter().any(|policy| policy.sees_all()) {
                true => Ok(Allowed::default()),
                false => Err(unfit(scope)),
            };
        }
        let tenants = self.tenants(headers, named, &policies)?;
        if scope == Scope::TracesWrite && tenants.len() > 1 {
            let text = "a request can write spans to only one tenant; name a single tenant in `X-Scope-OrgID`";
            return Err(Reject::new(Code::Invalid, "TENANT_INVALID", text));
        }
        for tenant in &tenants {
            if !policies.iter().any(|policy| policy.rule(tenant).is_some()) {
                return Err(out_of_realm(tenant));
            }
        }
        let stamps = match scope {
            Scope::TracesWrite => stamps(&policies, &tenants)?,
            _ => Vec::new(),
        };
        let sight = sight(&policies, &tenants);
        let fit = [Scope::TracesRead, Scope::MetricsRead, Scope::TracesWrite];
        if sight.is_some() && !fit.contains(&scope) {
            return Err(unfit(scope));
        }
        // Ids of tenants are ASCII.
        let tenants = match &tenants[..] {
            [only] => HeaderValue::from_str(only.as_str()),
            several => {
                let names: Vec<&str> = several.iter().map(TenantId::as_str).collect();
                HeaderValue::from_str(&names.join("|"))
            }
        };
        Ok(Allowed {
            tenants: Some(tenants.map_err(|_| no_tenant())?),
            sight: sight.map(Arc::new),
            stamps,
        })
    }

    /// Those that the header means, of those that the credentials name; without either, the only one that the policy reaches.
    fn tenants(
        &self,
        headers: &HeaderMap,
        named: Vec<TenantId>,
        policies: &[&AccessPolicy],
    ) -> Result<Vec<TenantId>, Reject> {
        if !self.0.settings.multitenancy {
            return Ok(vec![TenantId::single()]);
        }
        let mut values = headers.get_all(TENANT).iter();
        let invalid = |text: String| Reject::new(Code::Invalid, "TENANT_INVALID", text);
        let meant = values.next().map(|value| value.to_str().unwrap_or("|"));
        if values.next().is_some() {
            return Err(invalid(
                "the `X-Scope-OrgID` header appears more than once; send it once".to_owned(),
            ));
        }
        let Some(meant) = meant.filter(|text| !text.is_empty()) else {
            let mut only = policies.iter().map(|policy| policy.only_tenant());
            let first = only
                .next()
                .flatten()
                .filter(|first| only.all(|other| other == Some(first)));
            return match (named.is_empty(), first) {
                (false, _) => Ok(named),
                (true, Some(only)) => Ok(vec![only.clone()]),
                (true, None) => Err(no_tenant()),
            };
        };
        let meant = meant
            .split('|')
            .map(TenantId::new)
            .collect::<Result<Vec<_>, _>>();
        let meant = meant.map_err(|error| invalid(error.to_string()))?;
        match meant
            .iter()
            .find(|tenant| !named.is_empty() && !named.contains(tenant))
        {
            Some(other) => {
                let text = format!(
                    "`X-Scope-OrgID` names `{other}`, but the credentials name a different tenant"
                );
                Err(denied("TENANT_OUT_OF_REALM", text))
            }
            None => Ok(meant),
        }
    }
}

/// Takes the credentials off, so that they go no further, and says whose data it is about. What there was before is given back.
fn exchange(headers: &mut HeaderMap, tenants: Option<&HeaderValue>) -> HeaderMap {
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

/// What a caller is told of a refusal: nothing that tells one kind of wrong credentials from another.
#[must_use]
pub fn told(reject: Reject) -> Reject {
    match reject.code {
        Code::Unauthenticated if ![MISSING, NO_TENANT].contains(&reject.reason) => Reject {
            reason: "CREDENTIALS_REFUSED",
            ..reject
        },
        _ => reject,
    }
}

/// What the policies force on spans for the tenants: nothing if one of them does not, else what the first does.
fn stamps(policies: &[&AccessPolicy], tenants: &[TenantId]) -> Result<Vec<Stamp>, Reject> {
    let reaches = |policy: &&&AccessPolicy| {
        let mut tenants = tenants.iter();
        tenants.all(|tenant| policy.rule(tenant).is_some())
    };
    let forced = policies.iter().filter(reaches).map(|policy| &policy.stamps);
    let first = forced.min_by_key(|stamps| stamps.as_ref().is_none_or(|stamps| !stamps.is_empty()));
    let text = "this token's policy sets resource attributes (stamps) in a way that this version of Takt does not support; use a policy without stamps";
    let unfit = || denied("STAMPS_UNSUPPORTED", text);
    first.cloned().flatten().ok_or_else(unfit)
}

/// What the policies show of the tenants together, if that is not everything.
fn sight(policies: &[&AccessPolicy], tenants: &[TenantId]) -> Option<Sight> {
    let mut rules = BTreeMap::new();
    for tenant in tenants {
        let of_tenant = || policies.iter().filter_map(|policy| policy.rule(tenant));
        if !of_tenant().any(Rule::is_open) {
            rules.insert(tenant.clone(), of_tenant().cloned().collect());
        }
    }
    if rules.is_empty() {
        return None;
    }
    let redactions = policies.iter().map(|policy| &policy.redaction);
    let redaction = redactions.cloned().reduce(|all, other| all.and(&other));
    let redaction = redaction.unwrap_or_default();
    Some(Sight { rules, redaction })
}

fn unfit(scope: Scope) -> Reject {
    let text = format!(
        "the scope `{scope}` cannot be used with a token that sees only some of a tenant's spans; use an unrestricted token"
    );
    denied("SELECTORS_UNFIT", text)
}

/// The same whatever is wrong with a token: that would tell guessers something.
fn unknown(reason: &'static str) -> Reject {
    let text = match reason {
        MISSING | "CERTIFICATE_UNKNOWN" => {
            "authentication required: send `Authorization: Bearer …` with a token, or `Basic` with the tenant as user and the token as password"
        }
        _ => "invalid or expired token; the server's log has the reason",
    };
    Reject::new(Code::Unauthenticated, reason, text)
}

/// An answer that began by what was allowed before is not gone on with.
fn changed() -> Reject {
    let text = "the permissions of these credentials changed during the request; retry the request";
    Reject::new(Code::Unavailable, "ACCESS_CHANGED", text).retry_after(CHECK_EVERY)
}

fn denied(reason: &'static str, text: impl Into<String>) -> Reject {
    Reject::new(Code::Denied, reason, text.into())
}

fn out_of_realm(tenant: &TenantId) -> Reject {
    let mut text = format!("this token has no access to the tenant `{tenant}`");
    if *tenant == TenantId::single() {
        text += ", which owns all data while `multitenancy` is off; add a realm with that name to the token's policy (a realm grants access to a tenant)";
    }
    denied("TENANT_OUT_OF_REALM", text)
}

fn no_tenant() -> Reject {
    let text = "this token has access to several tenants; name one in `X-Scope-OrgID`, or as the user name in `Basic` authentication";
    Reject::new(Code::Unauthenticated, NO_TENANT, text)
}

#[cfg(test)]
mod tests;
