//! Decides which tokens a team lead may see and manage (ADR 24).
//!
//! A lead sees the policies that cover only the lead's tenants. The lead manages the tokens of such
//! a policy if it allows nothing beyond one of the lead's own policies.

use std::sync::Arc;

use takt_model::{TenantId, UnixNano};

use super::{EnforcedAttribute, IpNetwork, PolicySpec, Realm, RealmTenants, Scope};

/// The rights of a caller who has the scope `tenant:lead`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TeamLead {
    /// The caller's policies that have the scope. There is at least one.
    policies: Vec<Arc<PolicySpec>>,
    /// Expiry of the caller's token. `None` for an OIDC user, who can sign in again.
    token_expiry: Option<UnixNano>,
}

/// A right that a token would have, and that the team lead does not have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ExcessRight {
    #[error("it covers a tenant that you do not lead")]
    Tenant,
    #[error("it has the scope `{0}`, which you cannot grant")]
    Scope(Scope),
    #[error("it allows networks that your own policy does not allow")]
    Network,
    #[error("it does not require the attribute `{0}` as strictly as your own policy")]
    EnforcedAttribute(String),
    #[error("the token would outlast your own access; set an earlier expiry")]
    Expiry,
}

impl TeamLead {
    /// Returns the rights of a caller with these policies, or `None` if the caller leads no tenant.
    pub fn new<'a>(
        policies: impl IntoIterator<Item = &'a Arc<PolicySpec>>,
        token_expiry: Option<UnixNano>,
    ) -> Option<Self> {
        let leads_a_tenant = |spec: &&Arc<PolicySpec>| {
            spec.scopes.contains(&Scope::TenantLead)
                && spec.realms.iter().any(Realm::is_unrestricted)
        };
        let policies: Vec<_> = policies
            .into_iter()
            .filter(leads_a_tenant)
            .cloned()
            .collect();
        (!policies.is_empty()).then_some(Self {
            policies,
            token_expiry,
        })
    }

    #[must_use]
    pub fn leads(&self, tenant: &TenantId) -> bool {
        self.policies.iter().any(|own| has_all_spans(own, tenant))
    }

    /// Returns whether the lead may see `policy` and its tokens.
    #[must_use]
    pub fn can_see(&self, policy: &PolicySpec) -> bool {
        covers_only(policy, |tenant| self.leads(tenant))
    }

    /// Returns the latest expiry that the lead can give any token, or `None` if there is no limit.
    #[must_use]
    pub fn max_token_expiry(&self) -> Option<UnixNano> {
        let limits = self.policies.iter().map(|own| self.access_end(own));
        limits.collect::<Option<Vec<_>>>()?.into_iter().max()
    }

    /// Checks that the lead may revoke and delete the tokens of `policy`. Their expiry does not
    /// matter, so that a lead can always stop a leaked token.
    ///
    /// # Errors
    /// Fails if the policy allows more than each of the lead's own.
    pub fn check_revocation(&self, policy: &PolicySpec) -> Result<(), ExcessRight> {
        self.check_any_policy(|own| check_within(policy, own))
    }

    /// Checks that the lead may create a token for `policy` that expires at `expires_at`.
    ///
    /// # Errors
    /// Fails if the token would allow more, or for longer, than each of the lead's own policies.
    pub fn check_creation(
        &self,
        policy: &PolicySpec,
        expires_at: Option<UnixNano>,
    ) -> Result<(), ExcessRight> {
        let end = earlier(expires_at, policy.expires_at);
        self.check_any_policy(|own| {
            check_within(policy, own)?;
            match self.access_end(own) {
                Some(limit) if end.is_none_or(|end| end > limit) => Err(ExcessRight::Expiry),
                Some(_) | None => Ok(()),
            }
        })
    }

    /// Succeeds if one of the lead's policies passes `check`. Policies never add up, because a
    /// scope for one tenant or network must not spread to another.
    fn check_any_policy(
        &self,
        check: impl Fn(&PolicySpec) -> Result<(), ExcessRight>,
    ) -> Result<(), ExcessRight> {
        let mut reason = ExcessRight::Tenant;
        for own in &self.policies {
            match check(own) {
                Ok(()) => return Ok(()),
                Err(ExcessRight::Tenant) => {}
                Err(excess) => reason = excess,
            }
        }
        Err(reason)
    }

    fn access_end(&self, own: &PolicySpec) -> Option<UnixNano> {
        earlier(self.token_expiry, own.expires_at)
    }
}

/// Returns the earlier of two expiry times, where `None` means never.
fn earlier(first: Option<UnixNano>, second: Option<UnixNano>) -> Option<UnixNano> {
    first.into_iter().chain(second).min()
}

/// Returns whether `policy` applies to `tenant` without a label policy. A realm for the tenant takes
/// precedence over one for all tenants.
fn has_all_spans(policy: &PolicySpec, tenant: &TenantId) -> bool {
    let find = |tenants: RealmTenants| policy.realms.iter().find(|it| it.tenants == tenants);
    let realm = find(RealmTenants::One(tenant.clone())).or_else(|| find(RealmTenants::All));
    realm.is_some_and(Realm::is_unrestricted)
}

/// Returns whether every realm of `policy` names one tenant, for which `is_led` is true. This also
/// excludes the scopes for the whole installation, because they need a realm for all tenants.
fn covers_only(policy: &PolicySpec, is_led: impl Fn(&TenantId) -> bool) -> bool {
    policy.realms.iter().all(|realm| match &realm.tenants {
        RealmTenants::All => false,
        RealmTenants::One(tenant) => is_led(tenant),
    })
}

/// Checks that `policy` allows nothing that `own` does not allow, apart from its expiry.
fn check_within(policy: &PolicySpec, own: &PolicySpec) -> Result<(), ExcessRight> {
    if !covers_only(policy, |tenant| has_all_spans(own, tenant)) {
        return Err(ExcessRight::Tenant);
    }

    let has_scope = |needed: &Scope| own.scopes.iter().any(|scope| scope.allows(*needed));
    if let Some(scope) = policy.scopes.iter().find(|scope| !has_scope(scope)) {
        return Err(ExcessRight::Scope(*scope));
    }
    if !are_networks_within(&policy.networks, &own.networks) {
        return Err(ExcessRight::Network);
    }

    // A token that can neither send spans nor create further tokens cannot evade the requirement.
    let can_lead_to_writes = [Scope::TracesWrite, Scope::TenantLead]
        .iter()
        .any(|scope| policy.scopes.contains(scope));
    let mut required = own.stamps.iter().filter(|_| can_lead_to_writes);
    match required.find(|attribute| !enforces(policy, attribute)) {
        Some(attribute) => Err(ExcessRight::EnforcedAttribute(attribute.key.clone())),
        None => Ok(()),
    }
}

/// An empty list allows all networks.
fn are_networks_within(networks: &[IpNetwork], allowed: &[IpNetwork]) -> bool {
    let is_allowed = |network| allowed.iter().any(|outer| outer.includes(network));
    allowed.is_empty() || (!networks.is_empty() && networks.iter().all(is_allowed))
}

fn enforces(policy: &PolicySpec, required: &EnforcedAttribute) -> bool {
    policy.stamps.iter().any(|stamp| {
        stamp.key == required.key && stamp.values.iter().all(|it| required.values.contains(it))
    })
}
