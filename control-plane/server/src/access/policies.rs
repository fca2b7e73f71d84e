//! API handlers for access policies.

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::State;
use takt_domain::access::{
    AccessError, AttributeMismatchAction, Command, IpNetwork, Name, Policy, PolicySpec, Realm,
    Scope, Selector, SpanRedactionMode,
};
use tonic::Status;

use super::{find_visible_policy, parse, parse_name};
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::require_found;
use crate::page::PageRequest;
use crate::request::parse_optional_tenant;

pub(super) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(
        |call, request: wire::CreateAccessPolicyRequest| async move {
            let name = parse_name(&request.name)?;
            let command = Command::CreatePolicy {
                name: name.clone(),
                spec: parse::parse_policy_spec(request.spec)?,
            };
            let (outcome, access_policy) = call
                .execute_create(command, |state| find(state, &name))
                .await?;
            Ok(wire::CreateAccessPolicyResponse {
                outcome,
                access_policy,
            })
        },
    );
    methods.add_unary(|call, request: wire::GetAccessPolicyRequest| async move {
        let name = parse_name(&request.name)?;
        let state = call.read_state().await?;
        let policy = find_visible_policy(&state.access, call.lead.as_ref(), &name);
        let policy = policy.map(|policy| to_wire(&name, policy));
        let access_policy = require_found(policy, AccessError::PolicyUnknown(name))?;
        Ok(wire::GetAccessPolicyResponse { access_policy })
    });
    methods.add_unary(list);
    methods.add_unary(
        |call, request: wire::UpdateAccessPolicyRequest| async move {
            let name = parse_name(&request.name)?;
            let command = Command::UpdatePolicy {
                name: name.clone(),
                spec: parse::parse_policy_spec(request.spec)?,
                if_match: call.expected_version(),
            };
            let (outcome, access_policy) = call
                .execute_and_get(command, |state| find(state, &name))
                .await?;
            Ok(wire::UpdateAccessPolicyResponse {
                outcome,
                access_policy,
            })
        },
    );
    methods.add_unary(
        |call, request: wire::DeleteAccessPolicyRequest| async move {
            let command = Command::DeletePolicy {
                name: parse_name(&request.name)?,
                if_match: call.expected_version(),
            };
            let outcome = call.execute(command).await?.outcome;
            Ok(wire::DeleteAccessPolicyResponse { outcome })
        },
    );
    methods.add_unary(|_, _: wire::ListScopesRequest| async move {
        let scopes = Scope::ALL.into_iter().map(|scope| wire::AccessScope {
            name: scope.name().to_owned(),
            meaning: scope.description().to_owned(),
        });
        let scopes = scopes.collect();
        Ok(wire::ListScopesResponse { scopes })
    });
}

async fn list(
    call: AdminCallContext,
    request: wire::ListAccessPoliciesRequest,
) -> Result<wire::ListAccessPoliciesResponse, Status> {
    let page = PageRequest::parse(request.page_size, &request.page_token, Name::new)?;
    let only = parse_optional_tenant(&request.tenant)?;
    let is_listed = |spec: &PolicySpec| {
        only.as_ref().is_none_or(|only| spec.includes_tenant(only))
            && call.lead.as_ref().is_none_or(|lead| lead.can_see(spec))
    };

    let state = call.read_state().await?;
    let rows = state.access.policies().range(page.key_range());
    let rows = rows.filter(|(_, policy)| is_listed(&policy.spec));
    let rows = rows.map(|(name, policy)| (name.clone(), to_wire(name, policy)));
    let (access_policies, next_page_token) = page.take_page(rows);
    Ok(wire::ListAccessPoliciesResponse {
        access_policies,
        next_page_token,
    })
}

/// Looks up an access policy and converts it to its API message.
pub(crate) fn find(state: &State, name: &Name) -> Option<wire::AccessPolicy> {
    let policy = state.access.policies().get(name)?;
    Some(to_wire(name, policy))
}

fn to_wire(name: &Name, policy: &Policy) -> wire::AccessPolicy {
    wire::AccessPolicy {
        name: name.to_string(),
        spec: Some(spec_to_wire(&policy.spec)),
        created_at: policy.created_at.0,
        version: policy.version.0,
    }
}

fn spec_to_wire(spec: &PolicySpec) -> wire::AccessPolicySpec {
    let scopes = spec.scopes.iter();
    let stamps = spec.stamps.iter();
    let mode = match spec.redaction.mode {
        SpanRedactionMode::Attributes => wire::RedactionMode::Attributes,
        SpanRedactionMode::Spans => wire::RedactionMode::Spans,
        SpanRedactionMode::Hide => wire::RedactionMode::Hide,
    };
    let stamps = stamps.map(|stamp| wire::Stamp {
        key: stamp.key.clone(),
        values: stamp.values.clone(),
        otherwise: match stamp.on_mismatch {
            AttributeMismatchAction::Overwrite => wire::StampAction::Overwrite,
            AttributeMismatchAction::Reject => wire::StampAction::Reject,
        }
        .into(),
    });
    wire::AccessPolicySpec {
        display_name: spec.display_name.clone(),
        scopes: scopes.map(|scope| scope.name().to_owned()).collect(),
        realms: spec.realms.iter().map(realm_to_wire).collect(),
        networks: spec.networks.iter().map(IpNetwork::to_string).collect(),
        expires_at: spec.expires_at.map(|end| end.0),
        inactive: spec.inactive,
        labels: spec.labels.clone(),
        redaction: Some(wire::Redaction {
            mode: mode.into(),
            reveal: spec.redaction.reveal.iter().cloned().collect(),
        }),
        stamps: stamps.collect(),
    }
}

fn realm_to_wire(realm: &Realm) -> wire::Realm {
    let texts = |selectors: &[Selector]| selectors.iter().map(Selector::to_string).collect();
    wire::Realm {
        tenant: realm.tenants.to_string(),
        allow: texts(&realm.allow),
        deny: texts(&realm.deny),
    }
}
