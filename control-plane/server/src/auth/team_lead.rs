//! Checks the requests that a caller may make only as a team lead (ADR 24).
//!
//! The node that receives a change checks it before forwarding it, so the limits do not depend on
//! the leader's version. The handlers of reads filter by `AdminCallContext::lead`.

mod selectors;

use prost::Message;
use takt_domain::access::{AccessError, AccessState, ExcessRight, Name, PolicySpec, TeamLead};
use takt_domain::overrides::effective_limits;
use takt_domain::{OverrideLayer, State};
use takt_kit::{ApiError, ErrorCode};
use takt_model::attribute_rules::{AttributeRules, RULES_FIELD};
use takt_model::{Limits, TenantId, UnixNano};
use takt_wire::methods::AdminMethod;
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;

use crate::access::{find_visible_policy, find_visible_token, parse_name};
use crate::errors::command_rejection_status;
use crate::request::{parse_override_layer, single_grpc_message};

/// The overrides of a tenant that its lead may change.
const LEAD_OVERRIDES: [&str; 3] = ["budget.amount", "budget.received_bytes", RULES_FIELD];

/// A request of a kind that team leads may make.
#[derive(Debug)]
pub(super) enum LeadRequest {
    /// A read whose handler omits what the lead may not see.
    FilteredRead,
    CreateToken(wire::CreateTokenRequest),
    /// The revocation or deletion of the token with this name.
    EndToken(String),
    ChangeOverrides(TenantId, wire::ChangeOverridesRequest),
}

impl LeadRequest {
    /// Decodes a request from its gRPC frame. Returns `None` if the scope gives `lead` no right to
    /// such a request, or if the request is malformed.
    pub(super) fn decode(lead: &TeamLead, method: AdminMethod, frame: &[u8]) -> Option<Self> {
        let message = single_grpc_message(frame)?;
        match method {
            AdminMethod::AccessPolicyGetAccessPolicy
            | AdminMethod::AccessPolicyListAccessPolicies
            | AdminMethod::AccessPolicyListScopes
            | AdminMethod::TokenGetToken
            | AdminMethod::TokenListTokens => Some(Self::FilteredRead),
            AdminMethod::TokenCreateToken => Message::decode(message).ok().map(Self::CreateToken),
            AdminMethod::TokenRevokeToken => {
                let request = wire::RevokeTokenRequest::decode(message).ok()?;
                Some(Self::EndToken(request.name))
            }
            AdminMethod::TokenDeleteToken => {
                let request = wire::DeleteTokenRequest::decode(message).ok()?;
                Some(Self::EndToken(request.name))
            }
            // A lead needs to know the default attribute rules, to keep them.
            AdminMethod::OverridesGetOverrides => {
                let request = wire::GetOverridesRequest::decode(message).ok()?;
                let layer = parse_override_layer(request.scope).ok()?;
                (layer == OverrideLayer::Defaults).then_some(Self::FilteredRead)
            }
            AdminMethod::OverridesChangeOverrides => {
                let request = wire::ChangeOverridesRequest::decode(message).ok()?;
                match parse_override_layer(request.scope.clone()).ok()? {
                    OverrideLayer::Tenant(tenant) if lead.leads(&tenant) => {
                        Some(Self::ChangeOverrides(tenant, request))
                    }
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// Checks that the request stays within the rights of `lead`. `base` has the limits from the
    /// configuration.
    ///
    /// # Errors
    /// Fails if it does not. A token or policy that the lead may not see is reported as unknown.
    pub(super) fn check(
        &self,
        lead: &TeamLead,
        state: &State,
        base: &Limits,
    ) -> Result<(), Status> {
        match self {
            Self::FilteredRead => Ok(()),
            Self::CreateToken(request) => check_token_creation(lead, &state.access, request),
            Self::EndToken(name) => check_token_revocation(lead, &state.access, name),
            Self::ChangeOverrides(tenant, request) => {
                check_override_names(request)?;
                check_attribute_rules(state, base, tenant, request)
            }
        }
    }
}

fn check_token_creation(
    lead: &TeamLead,
    access: &AccessState,
    request: &wire::CreateTokenRequest,
) -> Result<(), Status> {
    let name = parse_name(&request.name)?;
    let policy = parse_name(&request.policy)?;
    let expires_at = request.expires_at.map(UnixNano);
    lead.check_creation(require_policy(lead, access, &policy)?, expires_at)
        .map_err(|excess| excess_error(&policy, &excess))?;

    // A retry renews the secret of an existing token, which must be the one that was just checked.
    match access.tokens().get(&name).map(|token| &token.spec) {
        Some(spec) if spec.policy != policy || spec.expires_at != expires_at => {
            Err(access_error(AccessError::TokenExists(name)))
        }
        Some(_) | None => Ok(()),
    }
}

fn check_token_revocation(lead: &TeamLead, access: &AccessState, name: &str) -> Result<(), Status> {
    let name = parse_name(name)?;
    let Some(token) = find_visible_token(access, Some(lead), &name) else {
        return Err(access_error(AccessError::TokenUnknown(name)));
    };
    let policy = &token.spec.policy;
    lead.check_revocation(require_policy(lead, access, policy)?)
        .map_err(|excess| excess_error(policy, &excess))
}

fn require_policy<'a>(
    lead: &TeamLead,
    access: &'a AccessState,
    name: &Name,
) -> Result<&'a PolicySpec, Status> {
    match find_visible_policy(access, Some(lead), name) {
        Some(policy) => Ok(&policy.spec),
        None => Err(access_error(AccessError::PolicyUnknown(name.clone()))),
    }
}

fn check_override_names(request: &wire::ChangeOverridesRequest) -> Result<(), Status> {
    let mut names = request.set.keys().chain(&request.clear);
    match names.find(|name| !LEAD_OVERRIDES.contains(&name.as_str())) {
        Some(name) => Err(denied(format!(
            "a team lead cannot change `{name:.64}`, only `{}`",
            LEAD_OVERRIDES.join("`, `")
        ))),
        None => Ok(()),
    }
}

fn check_attribute_rules(
    state: &State,
    base: &Limits,
    tenant: &TenantId,
    request: &wire::ChangeOverridesRequest,
) -> Result<(), Status> {
    // The leader rejects invalid rules, with the reason.
    let Some(Ok(new)) = request
        .set
        .get(RULES_FIELD)
        .map(|it| it.parse::<AttributeRules>())
    else {
        return Ok(());
    };
    let current = effective_limits(state, base, tenant).attribute_rules;
    check_default_rules_kept(state, base, &current, &new)?;

    let added = new.as_slice().iter();
    for rule in added.filter(|rule| !current.as_slice().contains(rule)) {
        if let Some(key) = selectors::find_affected_key(&state.access, tenant, rule) {
            return Err(denied(format!(
                "rule `{}` could change `{key}`, by which an access policy restricts spans; \
                 exclude that key with the rule's `keys` or `except_keys`, or ask an operator",
                rule.name
            )));
        }
    }
    Ok(())
}

/// Fails if `new` removes or changes a default rule that applies to the tenant. A tenant's own list
/// replaces the defaults, so a lead could otherwise unmask what the operator masks everywhere.
fn check_default_rules_kept(
    state: &State,
    base: &Limits,
    current: &AttributeRules,
    new: &AttributeRules,
) -> Result<(), Status> {
    let defaults = match state.overrides.get(&OverrideLayer::Defaults) {
        Some(layer) => layer.to_patch().0.apply_to(base).attribute_rules,
        None => base.attribute_rules.clone(),
    };
    if defaults.is_unsupported() {
        let text = "this node is too old to read the default attribute rules; ask an operator";
        return Err(denied(text.to_owned()));
    }

    let removed = defaults
        .as_slice()
        .iter()
        .find(|rule| current.as_slice().contains(rule) && !new.as_slice().contains(rule));
    match removed {
        Some(rule) => Err(denied(format!(
            "`{}` is a default rule, which only an operator can change or remove",
            rule.name
        ))),
        None => Ok(()),
    }
}

fn excess_error(policy: &Name, excess: &ExcessRight) -> Status {
    denied(format!(
        "access policy `{policy}` allows more than you have: {excess}"
    ))
}

fn denied(text: String) -> Status {
    ApiError::new(ErrorCode::Denied, "NOT_ALLOWED", text).to_grpc_status()
}

fn access_error(error: AccessError) -> Status {
    command_rejection_status(&error.into())
}
