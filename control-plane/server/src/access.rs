//! API handlers for access policies, tokens and OIDC issuers.

mod issuers;
mod parse;
mod policies;
mod tokens;

use takt_domain::access::{AccessState, Name, Policy, TeamLead, Token};
use takt_domain::{ResourceKey, ResourceKind};
use tonic::Status;

pub(crate) use issuers::{find as find_issuer, to_wire as issuer_to_wire};
pub(crate) use policies::find as find_policy;
pub(crate) use tokens::find as find_token;

use crate::call::HandlerRegistry;
use crate::errors::command_rejection_status;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    policies::register_handlers(methods);
    tokens::register_handlers(methods);
    issuers::register_handlers(methods);
}

pub(crate) fn parse_name(text: &str) -> Result<Name, Status> {
    Name::new(text).map_err(|rejection| command_rejection_status(&rejection.into()))
}

/// Looks up an access policy. With `lead`, finds only a policy that this team lead may see.
pub(crate) fn find_visible_policy<'a>(
    access: &'a AccessState,
    lead: Option<&TeamLead>,
    name: &Name,
) -> Option<&'a Policy> {
    let policy = access.policies().get(name);
    policy.filter(|policy| lead.is_none_or(|lead| lead.can_see(&policy.spec)))
}

/// Looks up a token. With `lead`, finds only a token that this team lead may see.
pub(crate) fn find_visible_token<'a>(
    access: &'a AccessState,
    lead: Option<&TeamLead>,
    name: &Name,
) -> Option<&'a Token> {
    let token = access.tokens().get(name)?;
    find_visible_policy(access, lead, &token.spec.policy).map(|_| token)
}

/// Returns whether `key` names an access policy or a token that `lead` may see.
pub(crate) fn is_visible_to_lead(access: &AccessState, lead: &TeamLead, key: &ResourceKey) -> bool {
    let Ok(name) = Name::new(key.name.as_str()) else {
        return false;
    };
    match key.resource {
        ResourceKind::AccessPolicy => find_visible_policy(access, Some(lead), &name).is_some(),
        ResourceKind::Token => find_visible_token(access, Some(lead), &name).is_some(),
        _ => false,
    }
}
