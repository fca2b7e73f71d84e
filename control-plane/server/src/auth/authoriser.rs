//! Evaluates permissions with casbin, and caches the results until the access settings change.

use std::fmt;
use std::sync::Arc;

use casbin::{CoreApi as _, DefaultModel, Enforcer, MemoryAdapter, MgmtApi as _};
use takt_model::{Revision, TenantId};

use super::caller::{Domain, Grant};
use super::rules::{Kind, Verb};

/// Maximum number of cached results.
const MAX_REMEMBERED: u64 = 100_000;

/// The domain that means "every tenant" in `model.conf`. No tenant can have this name.
const EVERY_TENANT: &str = "+";

/// Decides whether a caller's grants allow an action.
pub(super) trait Authoriser: fmt::Debug + Send + Sync {
    /// # Errors
    /// Fails if the rules cannot be evaluated. The action must then be denied.
    fn may(&self, question: &Question) -> Result<bool, Unanswered>;
}

/// An authorisation request: a caller's grants, and the action to check. It is also the cache key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Question {
    /// Revision of the last change to the access settings. Results cached for earlier revisions no longer match.
    pub(super) since: Revision,
    pub(super) grants: Arc<[Grant]>,
    pub(super) kind: Kind,
    pub(super) verb: Verb,
    /// The tenant that the action concerns, or `None` for the whole installation.
    pub(super) about: Option<TenantId>,
}

/// The rules could not be evaluated.
#[derive(Debug, thiserror::Error)]
#[error("cannot evaluate the authorisation rules")]
pub struct Unanswered(#[from] casbin::Error);

/// An authoriser that evaluates `rules.csv` with casbin.
#[derive(derive_more::Debug)]
#[debug("Casbin(..)")]
pub(super) struct Casbin(Enforcer);

impl Casbin {
    /// # Errors
    /// Fails if the built-in model or rules are invalid.
    pub(super) async fn new() -> Result<Self, Unanswered> {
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

impl Authoriser for Casbin {
    fn may(&self, question: &Question) -> Result<bool, Unanswered> {
        let about = question.about.as_ref().map_or("*", TenantId::as_str);
        for grant in question.grants.iter() {
            let domain = match &grant.domain {
                Domain::Installation => "*",
                Domain::EveryTenant => EVERY_TENANT,
                Domain::Tenant(tenant) => tenant.as_str(),
            };
            let (kind, verb) = (question.kind.name(), question.verb.name());
            if self
                .0
                .enforce((grant.role.name(), domain, about, kind, verb))?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Caches the results of another authoriser.
#[derive(Debug)]
pub(super) struct Remembering<A> {
    inner: A,
    answers: moka::sync::Cache<Question, bool>,
}

impl<A> Remembering<A> {
    pub(super) fn new(inner: A) -> Self {
        Self {
            inner,
            answers: moka::sync::Cache::new(MAX_REMEMBERED),
        }
    }
}

impl<A: Authoriser> Authoriser for Remembering<A> {
    fn may(&self, question: &Question) -> Result<bool, Unanswered> {
        if let Some(answer) = self.answers.get(question) {
            return Ok(answer);
        }
        let answer = self.inner.may(question)?;
        self.answers.insert(question.clone(), answer);
        Ok(answer)
    }
}

#[cfg(test)]
mod tests;
