//! Access control: access policies, their tokens, and OIDC issuers.
//!
//! A policy grants scopes (permissions) in realms (tenants). A caller gets permissions only from policies, through a
//! token or the claims of an issuer. The state stores the hashes of secrets, never the secrets.

mod issuers;
mod lead;
mod name;
mod policies;
mod rejection;
mod tokens;

use std::collections::BTreeSet;
use std::sync::Arc;

use takt_model::{Revision, UnixNano};

pub use issuers::{
    Algorithm, ClaimMappingRule, Issuer, IssuerSpec, MAX_ISSUERS, MAX_TOKEN_AGE_SECONDS,
};
pub use lead::{ExcessRight, TeamLead};
pub use name::Name;
pub use policies::{
    AttributeMismatchAction, EnforcedAttribute, MAX_DISPLAY_NAME_BYTES, MAX_NETWORKS, MAX_POLICIES,
    MAX_REALMS, MAX_SELECTORS, Policy, PolicySpec, Realm, RealmTenants, Redaction,
    SpanRedactionMode,
};
pub use rejection::AccessError;
pub use takt_policy::network::IpNetwork;
pub use takt_policy::scope::Scope;
pub use takt_policy::secret::TokenHash;
pub use takt_policy::selector::{
    Comparison, FieldScope, FiniteFloat, MAX_MATCHERS, Matcher, Selector, Value,
};
pub use takt_policy::token::TokenError;
pub use tokens::{
    AuthenticatedToken, Day, MAX_PREFIX_BYTES, MAX_TOKENS, MAX_TOKENS_PER_POLICY,
    MAX_TOKENS_PER_USE_REPORT, NewToken, Revocation, SECRET_RENEWED_WITHIN, Token, TokenSpec,
    authenticate,
};

use crate::{CommandContext, CommandId, DecideResult, Map, ResourceKey, ResourceKind, State};

/// The access policies, tokens and issuers in the [`State`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccessState {
    policies: Map<Name, Policy>,
    tokens: Map<Name, Token>,
    issuers: Map<Name, Issuer>,
    /// Index from the hash of a token's secret to the token's name. It is derived from `tokens`.
    by_hash: Map<TokenHash, Name>,
    by_policy: Map<Name, Map<Name, ()>>,
    version: Revision,
}

impl AccessState {
    /// Creates the state from stored values and rebuilds the token indexes.
    #[must_use]
    pub fn restore(
        policies: Map<Name, Policy>,
        tokens: Map<Name, Token>,
        issuers: Map<Name, Issuer>,
        version: Revision,
    ) -> Self {
        let mut access = Self {
            policies,
            issuers,
            version,
            ..Self::default()
        };
        for (name, token) in tokens {
            access.insert_token(name, token);
        }
        access
    }

    #[must_use]
    pub fn policies(&self) -> &Map<Name, Policy> {
        &self.policies
    }

    #[must_use]
    pub fn tokens(&self) -> &Map<Name, Token> {
        &self.tokens
    }

    #[must_use]
    pub fn issuers(&self) -> &Map<Name, Issuer> {
        &self.issuers
    }

    /// Returns the name of the token whose secret has this hash.
    #[must_use]
    pub fn token_name(&self, hash: &TokenHash) -> Option<&Name> {
        self.by_hash.get(hash)
    }

    /// Returns the names of a policy's tokens, sorted.
    pub fn token_names_for_policy<'a>(
        &'a self,
        policy: &'a Name,
    ) -> impl Iterator<Item = &'a Name> {
        let tokens = self.by_policy.get(policy);
        tokens.into_iter().flat_map(Map::keys)
    }

    /// Returns the revision of the last change to a policy, token or issuer, other than to a token's last-used day.
    #[must_use]
    pub fn version(&self) -> Revision {
        self.version
    }

    fn insert_token(&mut self, name: Name, token: Token) {
        let policy = token.spec.policy.clone();
        self.by_policy
            .entry(policy)
            .or_default()
            .insert(name.clone(), ());
        self.by_hash.insert(token.spec.hash, name.clone());
        self.tokens.insert(name, token);
    }

    fn remove_token(&mut self, name: &Name) {
        let Some(token) = self.tokens.remove(name) else {
            return;
        };
        self.by_hash.remove(&token.spec.hash);
        if let Some(mut siblings) = self.by_policy.remove(&token.spec.policy) {
            siblings.remove(name);
            if !siblings.is_empty() {
                self.by_policy.insert(token.spec.policy.clone(), siblings);
            }
        }
    }
}

/// The current settings of an access policy or an OIDC issuer, with its creation time and version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Versioned<S> {
    pub spec: Arc<S>,
    pub created_at: UnixNano,
    /// Revision of the last change.
    pub version: Revision,
}

impl<S> Versioned<S> {
    fn new(spec: &Arc<S>, created_at: UnixNano, version: Revision) -> Self {
        Self {
            spec: Arc::clone(spec),
            created_at,
            version,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    CreatePolicy {
        name: Name,
        spec: PolicySpec,
    },
    /// Replaces the whole spec of a policy.
    UpdatePolicy {
        name: Name,
        spec: PolicySpec,
        if_match: Option<Revision>,
    },
    DeletePolicy {
        name: Name,
        if_match: Option<Revision>,
    },
    CreateToken(NewToken),
    /// Gives a token a new secret, for a client that retries the creation because it never received the first secret.
    /// Changes nothing unless the command `made_by` created the token recently, and the token is neither revoked nor
    /// recorded as used.
    RenewSecret {
        name: Name,
        /// ID of the retried command that created the token.
        made_by: CommandId,
        hash: TokenHash,
        prefix: String,
    },
    RevokeToken {
        name: Name,
        reason: String,
        if_match: Option<Revision>,
    },
    DeleteToken {
        name: Name,
        if_match: Option<Revision>,
    },
    /// Records that the tokens in `names` were used on `day`.
    RecordUse {
        day: Day,
        names: BTreeSet<Name>,
    },
    CreateIssuer {
        name: Name,
        spec: IssuerSpec,
    },
    UpdateIssuer {
        name: Name,
        spec: IssuerSpec,
        if_match: Option<Revision>,
    },
    DeleteIssuer {
        name: Name,
        if_match: Option<Revision>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    PolicyCreated { name: Name, spec: Arc<PolicySpec> },
    PolicyUpdated { name: Name, spec: Arc<PolicySpec> },
    PolicyDeleted { name: Name },
    TokenCreated { name: Name, spec: Arc<TokenSpec> },
    TokenRevoked { name: Name, reason: String },
    TokenDeleted { name: Name },
    TokensUsed { day: Day, names: BTreeSet<Name> },
    IssuerCreated { name: Name, spec: Arc<IssuerSpec> },
    IssuerUpdated { name: Name, spec: Arc<IssuerSpec> },
    IssuerDeleted { name: Name },
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn affected_resource(&self) -> ResourceKey {
        let (resource, name) = match self {
            Self::PolicyCreated { name, .. }
            | Self::PolicyUpdated { name, .. }
            | Self::PolicyDeleted { name } => (ResourceKind::AccessPolicy, name.as_str()),
            Self::TokenCreated { name, .. }
            | Self::TokenRevoked { name, .. }
            | Self::TokenDeleted { name } => (ResourceKind::Token, name.as_str()),
            Self::TokensUsed { .. } => (ResourceKind::Token, ""),
            Self::IssuerCreated { name, .. }
            | Self::IssuerUpdated { name, .. }
            | Self::IssuerDeleted { name } => (ResourceKind::OidcIssuer, name.as_str()),
        };
        ResourceKey::named(resource, name)
    }

    /// Returns the resources that the event changes. For `TokensUsed`, these are all of the used tokens.
    pub(crate) fn changed_resources(&self) -> Vec<ResourceKey> {
        let Self::TokensUsed { names, .. } = self else {
            return vec![self.affected_resource()];
        };
        let names = names.iter().map(Name::as_str);
        names
            .map(|name| ResourceKey::named(ResourceKind::Token, name))
            .collect()
    }
}

pub(crate) fn decide(
    state: &State,
    command: &Command,
    facts: &CommandContext,
) -> DecideResult<Event> {
    let access = &state.access;
    match command {
        Command::CreatePolicy { name, spec } => policies::create_policy(access, name, spec, facts),
        Command::UpdatePolicy {
            name,
            spec,
            if_match,
        } => policies::update_policy(access, name, spec, *if_match),
        Command::DeletePolicy { name, if_match } => {
            policies::delete_policy(access, name, *if_match)
        }
        Command::CreateToken(new) => tokens::create_token(access, new, facts),
        Command::RenewSecret {
            name,
            made_by,
            hash,
            prefix,
        } => tokens::reissue_lost_secret(access, name, *made_by, (*hash, prefix), facts),
        Command::RevokeToken {
            name,
            reason,
            if_match,
        } => tokens::revoke_token(access, name, reason, *if_match),
        Command::DeleteToken { name, if_match } => tokens::delete_token(access, name, *if_match),
        Command::RecordUse { day, names } => {
            tokens::record_token_use(access, *day, names, state.at)
        }
        Command::CreateIssuer { name, spec } => issuers::create_issuer(access, name, spec),
        Command::UpdateIssuer {
            name,
            spec,
            if_match,
        } => issuers::update_issuer(access, name, spec, *if_match),
        Command::DeleteIssuer { name, if_match } => issuers::delete_issuer(access, name, *if_match),
    }
}

/// Applies one event to the state. `version` is the revision after the event.
pub(crate) fn apply_event(state: &mut State, event: &Event, at: UnixNano, version: Revision) {
    let access = &mut state.access;
    match event {
        Event::PolicyCreated { name, spec } => {
            let policy = Policy::new(spec, at, version);
            access.policies.insert(name.clone(), policy);
        }
        Event::PolicyUpdated { name, spec } => {
            if let Some(policy) = access.policies.get_mut(name) {
                policy.spec = Arc::clone(spec);
                policy.version = version;
            }
        }
        Event::PolicyDeleted { name } => {
            access.policies.remove(name);
        }
        Event::TokenCreated { name, spec } => {
            let token = Token {
                spec: Arc::clone(spec),
                created_at: at,
                revoked: None,
                last_used: None,
                version,
            };
            access.insert_token(name.clone(), token);
        }
        Event::TokenRevoked { name, reason } => {
            if let Some(token) = access.tokens.get_mut(name) {
                token.revoked = Some(Revocation {
                    at,
                    reason: reason.clone(),
                });
                token.version = version;
            }
        }
        Event::TokenDeleted { name } => access.remove_token(name),
        Event::TokensUsed { day, names } => {
            for name in names {
                if let Some(token) = access.tokens.get_mut(name) {
                    token.last_used = Some(*day);
                }
            }
            return;
        }
        Event::IssuerCreated { name, spec } => {
            let issuer = Issuer::new(spec, at, version);
            access.issuers.insert(name.clone(), issuer);
        }
        Event::IssuerUpdated { name, spec } => {
            if let Some(issuer) = access.issuers.get_mut(name) {
                issuer.spec = Arc::clone(spec);
                issuer.version = version;
            }
        }
        Event::IssuerDeleted { name } => {
            access.issuers.remove(name);
        }
    }
    access.version = version;
}

fn check_field_size(field: &'static str, found: usize, max: usize) -> Result<(), AccessError> {
    if found > max {
        return Err(AccessError::TooMuch { field, found, max });
    }
    Ok(())
}
