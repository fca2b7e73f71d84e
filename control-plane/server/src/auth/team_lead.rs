//! Checks the requests that a caller may make only as a team lead (ADR 24).
//!
//! The node that receives a change checks it before forwarding it, so the limits do not depend on
//! the leader's version. The handlers of reads filter by `AdminCallContext::lead`.

mod selectors;

use prost::Message;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::access::{AccessError, AccessState, ExcessRight, Name, PolicySpec, TeamLead};
use takt_domain::rules::{RuleCommandError, effective_attribute_rules};
use takt_domain::{OverrideLayer, State};
use takt_kit::{ApiError, ErrorCode};
use takt_model::attribute_rules::AttributeRule;
use takt_model::{Limits, TenantId, UnixNano};
use tonic::Status;

use crate::access::{find_visible_policy, find_visible_token, parse_name};
use crate::errors::command_rejection_status;
use crate::request::{parse_override_layer, single_grpc_message};

/// The overrides of a tenant that its lead may change.
const LEAD_OVERRIDES: [&str; 2] = ["budget.amount", "budget.received_bytes"];

/// A request of a kind that team leads may make.
#[derive(Debug)]
pub(super) enum LeadRequest {
    /// A read whose handler omits what the lead may not see.
    FilteredRead,
    CreateToken(wire::CreateTokenRequest),
    /// The revocation or deletion of the token with this name.
    EndToken(String),
    ChangeOverrides(wire::ChangeOverridesRequest),
    /// A change to a tenant's attribute rules, with the definitions that it sets. The leader protects the
    /// operator's rules.
    ChangeAttributeRules(TenantId, Vec<String>),
}

impl LeadRequest {
    /// Decodes a request from its gRPC frame. Returns `None` if the scope gives `lead` no right to
    /// such a request, or if the request is malformed.
    pub(super) fn decode(lead: &TeamLead, method: AdminMethod, frame: &[u8]) -> Option<Self> {
        let message = single_grpc_message(frame)?;
        let change_rules = |scope: Option<wire::Scope>, definitions: Vec<String>| {
            led_tenant(lead, scope).map(|tenant| Self::ChangeAttributeRules(tenant, definitions))
        };

        match method {
            AdminMethod::AccessPolicyGetAccessPolicy
            | AdminMethod::AccessPolicyListAccessPolicies
            | AdminMethod::AccessPolicyListScopes
            | AdminMethod::TokenGetToken
            | AdminMethod::TokenListTokens => Some(Self::FilteredRead),
            AdminMethod::LogAt => {
                let request = wire::AtRequest::decode(message).ok()?;
                let kinds = [
                    wire::Resource::AccessPolicy,
                    wire::Resource::Token,
                    wire::Resource::Overrides,
                ]
                .map(i32::from);
                // An empty list would select every kind.
                let is_filtered = !request.resources.is_empty()
                    && request.resources.iter().all(|kind| kinds.contains(kind));
                (is_filtered && request.tenant.is_empty()).then_some(Self::FilteredRead)
            }
            AdminMethod::TokenCreateToken => Message::decode(message).ok().map(Self::CreateToken),
            AdminMethod::TokenRevokeToken => {
                let request = wire::RevokeTokenRequest::decode(message).ok()?;
                Some(Self::EndToken(request.name))
            }
            AdminMethod::TokenDeleteToken => {
                let request = wire::DeleteTokenRequest::decode(message).ok()?;
                Some(Self::EndToken(request.name))
            }
            AdminMethod::OverridesChangeOverrides => {
                let request = wire::ChangeOverridesRequest::decode(message).ok()?;
                led_tenant(lead, request.scope.clone())?;
                Some(Self::ChangeOverrides(request))
            }
            // The default attribute rules apply to the lead's tenants.
            AdminMethod::AttributeRuleListAttributeRules => {
                let request = wire::ListAttributeRulesRequest::decode(message).ok()?;
                let layer = parse_override_layer(request.scope).ok()?;
                (layer == OverrideLayer::Defaults).then_some(Self::FilteredRead)
            }
            AdminMethod::AttributeRuleCreateAttributeRule => {
                let request = wire::CreateAttributeRuleRequest::decode(message).ok()?;
                change_rules(request.scope, vec![request.definition])
            }
            AdminMethod::AttributeRuleUpdateAttributeRule => {
                let request = wire::UpdateAttributeRuleRequest::decode(message).ok()?;
                change_rules(request.scope, vec![request.definition])
            }
            AdminMethod::AttributeRuleDeleteAttributeRule => {
                let request = wire::DeleteAttributeRuleRequest::decode(message).ok()?;
                change_rules(request.scope, Vec::new())
            }
            AdminMethod::AttributeRuleReplaceAttributeRules => {
                let request = wire::ReplaceAttributeRulesRequest::decode(message).ok()?;
                change_rules(request.scope, request.definitions)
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
            Self::ChangeOverrides(request) => check_override_names(request),
            Self::ChangeAttributeRules(tenant, definitions) => {
                check_lead_rules(state, base, tenant, definitions)
            }
        }
    }
}

/// Returns the tenant of `scope`, if `lead` leads it and the scope is the one that operators set.
fn led_tenant(lead: &TeamLead, scope: Option<wire::Scope>) -> Option<TenantId> {
    match parse_override_layer(scope).ok()? {
        OverrideLayer::Tenant(tenant) if lead.leads(&tenant) => Some(tenant),
        _ => None,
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

/// Fails if one of the new `definitions` could reveal spans that an access policy hides.
pub(crate) fn check_lead_rules(
    state: &State,
    base: &Limits,
    tenant: &TenantId,
    definitions: &[String],
) -> Result<(), Status> {
    let current = effective_attribute_rules(state, base, tenant);
    for definition in definitions {
        // A newer leader might accept a rule that this node cannot check.
        let rule = &AttributeRule::from_json(definition)
            .map_err(|why| command_rejection_status(&RuleCommandError::Unfit(why).into()))?;
        if current.contains(rule) {
            continue;
        }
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
