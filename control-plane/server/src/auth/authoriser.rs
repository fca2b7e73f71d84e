//! Evaluates permissions with casbin, and caches the results until the access settings change.

use std::fmt;
use std::sync::Arc;

use casbin::{CoreApi as _, DefaultModel, Enforcer, MemoryAdapter, MgmtApi as _};
use takt_model::{Revision, TenantId};

use super::caller::{GrantExtent, RoleGrant};
use super::rules::{PermissionResource, PermissionVerb, resource_name};

/// Maximum number of cached results.
const MAX_CACHED: u64 = 100_000;

/// The value that `model.conf` uses in place of a tenant ID to mean "every tenant". It is not a valid tenant ID.
const EVERY_TENANT: &str = "+";

/// Decides whether a caller's roles allow an action.
pub(super) trait Authoriser: fmt::Debug + Send + Sync {
    /// Returns whether the grants in `request` allow its action.
    ///
    /// # Errors
    /// Fails if the rules cannot be evaluated. The action must then be denied.
    fn is_allowed(&self, request: &AuthorisationRequest) -> Result<bool, RuleEvaluationError>;
}

/// A caller's roles, and the action to check against them. It is also the key under which the result is cached.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct AuthorisationRequest {
    /// Revision of the last change to the access settings. Results cached for earlier revisions no longer match.
    pub(super) access_version: Revision,
    pub(super) grants: Arc<[RoleGrant]>,
    pub(super) kind: PermissionResource,
    pub(super) verb: PermissionVerb,
    /// The tenant that the action concerns, or `None` for the whole installation.
    pub(super) tenant: Option<TenantId>,
}

/// The rules could not be evaluated.
#[derive(Debug, thiserror::Error)]
#[error("cannot evaluate the authorisation rules")]
pub struct RuleEvaluationError(#[from] casbin::Error);

/// An authoriser that evaluates `rules.csv` with casbin.
#[derive(derive_more::Debug)]
#[debug("CasbinAuthoriser(..)")]
pub(super) struct CasbinAuthoriser(Enforcer);

impl CasbinAuthoriser {
    /// Creates the authoriser from the built-in `model.conf` and `rules.csv`.
    ///
    /// # Errors
    /// Fails if the built-in model or rules are invalid.
    pub(super) async fn new() -> Result<Self, RuleEvaluationError> {
        let model = DefaultModel::from_str(include_str!("model.conf")).await?;
        let mut enforcer = Enforcer::new(model, MemoryAdapter::default()).await?;
        for line in include_str!("rules.csv").lines() {
            let words: Vec<String> = line.split(',').map(|word| word.trim().to_owned()).collect();
            match words.split_first() {
                Some((kind, rule)) if kind == "p" => {
                    enforcer.add_policy(rule.to_vec()).await?;
                }
                Some((kind, rule)) if kind == "g" => {
                    enforcer.add_grouping_policy(rule.to_vec()).await?;
                }
                Some(_) | None => {}
            }
        }
        Ok(Self(enforcer))
    }
}

impl Authoriser for CasbinAuthoriser {
    fn is_allowed(&self, request: &AuthorisationRequest) -> Result<bool, RuleEvaluationError> {
        let about = request.tenant.as_ref().map_or("*", TenantId::as_str);
        let (kind, verb) = (resource_name(request.kind), request.verb.name());
        for grant in request.grants.iter() {
            if is_restricted(grant, request) {
                continue;
            }
            let domain = match &grant.domain {
                GrantExtent::Installation => "*",
                GrantExtent::EveryTenant => EVERY_TENANT,
                GrantExtent::Tenant(tenant) => tenant.as_str(),
            };
            if self
                .0
                .enforce((grant.role.name(), domain, about, kind.as_str(), verb))?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns whether `grant` does not apply to `request`, because the caller may see only some of the tenant's spans. A
/// role for the whole installation still manages such a tenant, but cannot read its sampling decisions.
fn is_restricted(grant: &RoleGrant, request: &AuthorisationRequest) -> bool {
    let reads_decisions =
        (request.kind, request.verb) == (PermissionResource::Decision, PermissionVerb::Read);
    let tenant = request.tenant.as_ref();
    tenant.is_some_and(|tenant| grant.restricted_tenants.contains(tenant))
        && (reads_decisions || grant.role.is_tenant_scoped())
}

/// Caches the results of another authoriser.
#[derive(Debug)]
pub(super) struct CachingAuthoriser<A> {
    inner: A,
    cache: moka::sync::Cache<AuthorisationRequest, bool>,
}

impl<A> CachingAuthoriser<A> {
    pub(super) fn new(inner: A) -> Self {
        Self {
            inner,
            cache: moka::sync::Cache::new(MAX_CACHED),
        }
    }
}

impl<A: Authoriser> Authoriser for CachingAuthoriser<A> {
    fn is_allowed(&self, request: &AuthorisationRequest) -> Result<bool, RuleEvaluationError> {
        if let Some(allowed) = self.cache.get(request) {
            return Ok(allowed);
        }
        let allowed = self.inner.is_allowed(request)?;
        self.cache.insert(request.clone(), allowed);
        Ok(allowed)
    }
}

#[cfg(test)]
mod tests;
