//! API handlers for access policies.

use takt_domain::State;
use takt_domain::access::{
    Command, Name, Network, Otherwise, Policy, PolicySpec, Realm, RedactionMode, Rejection, Scope,
    Selector,
};
use takt_wire::takt::admin::v1 as wire;

use super::{name, read};
use crate::call::Methods;
use crate::page::Page;
use crate::refusal::found;
use crate::request::maybe_tenant;

pub(super) fn methods(methods: &mut Methods) {
    methods.on(
        |call, request: wire::CreateAccessPolicyRequest| async move {
            let name = name(&request.name)?;
            let command = Command::CreatePolicy {
                name: name.clone(),
                spec: read::policy(request.spec)?,
            };
            let (outcome, access_policy) = call.make(command, |state| find(state, &name)).await?;
            Ok(wire::CreateAccessPolicyResponse {
                outcome,
                access_policy,
            })
        },
    );
    methods.on(|call, request: wire::GetAccessPolicyRequest| async move {
        let name = name(&request.name)?;
        let state = call.read().await?;
        let access_policy = found(find(&state, &name), Rejection::PolicyUnknown(name))?;
        Ok(wire::GetAccessPolicyResponse { access_policy })
    });
    methods.on(
        |call, request: wire::ListAccessPoliciesRequest| async move {
            let page = Page::asked(request.page_size, &request.page_token, Name::new)?;
            let only = maybe_tenant(&request.tenant)?;
            let reaches =
                |policy: &Policy| only.as_ref().is_none_or(|only| policy.spec.reaches(only));
            let state = call.read().await?;
            let rows = state.access.policies().range(page.range());
            let rows = rows.filter(|(_, policy)| reaches(policy));
            let rows = rows.map(|(name, policy)| (name.clone(), to_wire(name, policy)));
            let (access_policies, next_page_token) = page.cut(rows);
            Ok(wire::ListAccessPoliciesResponse {
                access_policies,
                next_page_token,
            })
        },
    );
    methods.on(
        |call, request: wire::UpdateAccessPolicyRequest| async move {
            let name = name(&request.name)?;
            let command = Command::UpdatePolicy {
                name: name.clone(),
                spec: read::policy(request.spec)?,
                if_match: call.if_match(),
            };
            let (outcome, access_policy) =
                call.change_one(command, |state| find(state, &name)).await?;
            Ok(wire::UpdateAccessPolicyResponse {
                outcome,
                access_policy,
            })
        },
    );
    methods.on(
        |call, request: wire::DeleteAccessPolicyRequest| async move {
            let command = Command::DeletePolicy {
                name: name(&request.name)?,
                if_match: call.if_match(),
            };
            let outcome = call.change(command).await?.outcome;
            Ok(wire::DeleteAccessPolicyResponse { outcome })
        },
    );
    methods.on(|_, _: wire::ListScopesRequest| async move {
        let scopes = Scope::ALL.into_iter().map(|scope| wire::AccessScope {
            name: scope.name().to_owned(),
            meaning: scope.meaning().to_owned(),
        });
        let scopes = scopes.collect();
        Ok(wire::ListScopesResponse { scopes })
    });
}

/// Looks up an access policy and converts it to its API message.
pub(crate) fn find(state: &State, name: &Name) -> Option<wire::AccessPolicy> {
    let policy = state.access.policies().get(name)?;
    Some(to_wire(name, policy))
}

fn to_wire(name: &Name, policy: &Policy) -> wire::AccessPolicy {
    wire::AccessPolicy {
        name: name.to_string(),
        spec: Some(spec(&policy.spec)),
        created_at: policy.created_at.0,
        version: policy.version.0,
    }
}

fn spec(spec: &PolicySpec) -> wire::AccessPolicySpec {
    let scopes = spec.scopes.iter();
    let stamps = spec.stamps.iter();
    let mode = match spec.redaction.mode {
        RedactionMode::Attributes => wire::RedactionMode::Attributes,
        RedactionMode::Spans => wire::RedactionMode::Spans,
        RedactionMode::Hide => wire::RedactionMode::Hide,
    };
    let stamps = stamps.map(|stamp| wire::Stamp {
        key: stamp.key.clone(),
        values: stamp.values.clone(),
        otherwise: match stamp.otherwise {
            Otherwise::Overwrite => wire::StampAction::Overwrite,
            Otherwise::Reject => wire::StampAction::Reject,
        }
        .into(),
    });
    wire::AccessPolicySpec {
        display_name: spec.display_name.clone(),
        scopes: scopes.map(|scope| scope.name().to_owned()).collect(),
        realms: spec.realms.iter().map(realm).collect(),
        networks: spec.networks.iter().map(Network::to_string).collect(),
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

fn realm(realm: &Realm) -> wire::Realm {
    let texts = |selectors: &[Selector]| selectors.iter().map(Selector::to_string).collect();
    wire::Realm {
        tenant: realm.tenants.to_string(),
        allow: texts(&realm.allow),
        deny: texts(&realm.deny),
    }
}
