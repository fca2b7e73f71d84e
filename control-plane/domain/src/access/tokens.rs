//! Tokens: secrets that stand for a policy. Only their hashes are kept.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use takt_model::{Revision, UnixNano};
use takt_policy::secret::TokenHash;
use takt_policy::token::{Refused, Validity};
use uuid::Uuid;

use super::{Access, Event, Name, Policy, Rejection, bounded, policies};
use crate::precondition::matches;
use crate::{CommandId, Decided, Facts};

pub const MAX_TOKENS: usize = 100_000;
pub const MAX_TOKENS_OF_POLICY: usize = 1_000;
/// How many uses are recorded at once.
pub const MAX_USED: usize = 1_000;
/// How much of a secret is kept to recognise it by.
pub const MAX_PREFIX_BYTES: usize = 16;
const MAX_REASON_BYTES: usize = 256;
/// How long after a token was made its secret can be asked for again. Whoever retries does so at once; a program that is run
/// again later, with the same command id, must not take the secret from those who have it.
pub const SECRET_RENEWED_WITHIN: Duration = Duration::from_secs(600);

/// Days since 1970-01-01, UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Day(pub u32);

impl Day {
    #[must_use]
    pub fn of(moment: UnixNano) -> Self {
        Self(u32::try_from(moment.as_secs() / 86_400).unwrap_or(u32::MAX))
    }

    /// Its first moment.
    #[must_use]
    pub fn start(self) -> UnixNano {
        UnixNano::from_secs(u64::from(self.0) * 86_400)
    }
}

/// A token as it stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    pub spec: Arc<TokenSpec>,
    pub created_at: UnixNano,
    pub revoked: Option<Revoked>,
    /// The newest day it was used on, as far as that is recorded.
    pub last_used: Option<Day>,
    /// The revision after its last change; being used is none.
    pub version: Revision,
}

/// What is decided when a token is made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenSpec {
    /// Never given to another token, not even one of the same name.
    pub id: Uuid,
    pub display_name: String,
    pub policy: Name,
    pub hash: TokenHash,
    /// The first characters of the secret.
    pub prefix: String,
    pub expires_at: Option<UnixNano>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revoked {
    pub at: UnixNano,
    pub reason: String,
}

/// What a new token is made of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewToken {
    pub name: Name,
    pub display_name: String,
    pub policy: Name,
    pub hash: TokenHash,
    pub prefix: String,
    pub expires_at: Option<UnixNano>,
}

/// Whom a secret stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Authenticated<'a> {
    pub token: &'a Name,
    pub policy_name: &'a Name,
    pub policy: &'a Policy,
}

/// Looks a secret up by its hash.
///
/// Hashes are compared from the front and answers may take different times, which tells nothing:
/// whoever learns a hash still has no secret, and cannot steer the hash of what they try.
///
/// # Errors
/// Why it opens nothing.
pub fn authenticate<'a>(
    access: &'a Access,
    hash: &TokenHash,
    now: UnixNano,
) -> Result<Authenticated<'a>, Refused> {
    let name = access.by_hash.get(hash).ok_or(Refused::Unknown)?;
    let token = access.tokens.get(name).ok_or(Refused::Unknown)?;
    let found = access.policies.get_key_value(&token.spec.policy);
    let (policy_name, policy) = found.ok_or(Refused::Unknown)?;
    let validity = Validity {
        revoked: token.revoked.is_some(),
        expires_at: token.spec.expires_at,
        policy_inactive: policy.spec.inactive,
        policy_expires_at: policy.spec.expires_at,
    };
    validity.check(now)?;
    Ok(Authenticated {
        token: name,
        policy_name,
        policy,
    })
}

pub(super) fn create(access: &Access, new: &NewToken, facts: &Facts) -> Decided<Event> {
    policies::present(access, &new.policy, None)?;
    if access.tokens.contains_key(&new.name) {
        return Err(Rejection::TokenExists(new.name.clone()).into());
    }
    if access.by_hash.contains_key(&new.hash) {
        return Err(Rejection::TokenHashTaken.into());
    }
    let full = access.tokens.len() >= MAX_TOKENS
        || access.tokens_of(&new.policy).count() >= MAX_TOKENS_OF_POLICY;
    if full {
        return Err(Rejection::TokensFull.into());
    }
    bounded(
        "token.display_name",
        new.display_name.len(),
        policies::MAX_DISPLAY_NAME_BYTES,
    )?;
    bounded("token.prefix", new.prefix.len(), MAX_PREFIX_BYTES)?;
    policies::future("token.expires_at", new.expires_at, facts)?;
    let spec = TokenSpec {
        id: facts.command.0,
        display_name: new.display_name.clone(),
        policy: new.policy.clone(),
        hash: new.hash,
        prefix: new.prefix.clone(),
        expires_at: new.expires_at,
    };
    Ok(vec![Event::TokenCreated {
        name: new.name.clone(),
        spec: Arc::new(spec),
    }])
}

/// The same token with another secret, if nobody can have used the first.
pub(super) fn renew(
    access: &Access,
    name: &Name,
    made_by: CommandId,
    (hash, prefix): (TokenHash, &str),
    facts: &Facts,
) -> Decided<Event> {
    let may_be_lost = |token: &&Token| {
        token.spec.id == made_by.0
            && token.revoked.is_none()
            && token.last_used.is_none()
            && facts.at.since(token.created_at) < SECRET_RENEWED_WITHIN
    };
    let Some(token) = access.tokens.get(name).filter(may_be_lost) else {
        return Ok(Vec::new());
    };
    if access.by_hash.contains_key(&hash) {
        return Err(Rejection::TokenHashTaken.into());
    }
    bounded("token.prefix", prefix.len(), MAX_PREFIX_BYTES)?;
    let spec = TokenSpec {
        hash,
        prefix: prefix.to_owned(),
        ..TokenSpec::clone(&token.spec)
    };
    let (name, spec) = (name.clone(), Arc::new(spec));
    Ok(vec![
        Event::TokenDeleted { name: name.clone() },
        Event::TokenCreated { name, spec },
    ])
}

/// For good: a revoked token stays to be seen until it is deleted.
pub(super) fn revoke(
    access: &Access,
    name: &Name,
    reason: &str,
    if_match: Option<Revision>,
) -> Decided<Event> {
    let token = present(access, name, if_match)?;
    bounded("reason", reason.len(), MAX_REASON_BYTES)?;
    if token.revoked.is_some() {
        return Ok(Vec::new());
    }
    Ok(vec![Event::TokenRevoked {
        name: name.clone(),
        reason: reason.to_owned(),
    }])
}

pub(super) fn delete(access: &Access, name: &Name, if_match: Option<Revision>) -> Decided<Event> {
    present(access, name, if_match)?;
    Ok(vec![Event::TokenDeleted { name: name.clone() }])
}

/// Tokens that are gone or were seen that day already are passed over: nodes report late and twice.
pub(super) fn used(
    access: &Access,
    day: Day,
    names: &BTreeSet<Name>,
    believed: UnixNano,
) -> Decided<Event> {
    bounded("names", names.len(), MAX_USED)?;
    // A day that a wrong clock recorded gives way to a plausible one.
    let latest = Day::of(believed.plus(crate::time::DAY));
    let replaces = |last: Day| last < day || (day <= latest && latest < last);
    let newer = |name: &&Name| {
        let token = access.tokens.get(*name);
        token.is_some_and(|token| token.last_used.is_none_or(replaces))
    };
    let names: BTreeSet<Name> = names.iter().filter(newer).cloned().collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    Ok(vec![Event::TokensUsed { day, names }])
}

fn present<'a>(
    access: &'a Access,
    name: &Name,
    if_match: Option<Revision>,
) -> Result<&'a Token, crate::Rejection> {
    let found = access.tokens.get(name);
    let found = found.ok_or_else(|| Rejection::TokenUnknown(name.clone()))?;
    matches(if_match, found.version)?;
    Ok(found)
}
