//! API handlers for sampling policies.

pub(crate) mod recommendations;
pub(crate) mod show;
mod types;

use std::sync::LazyLock;

use takt_domain::policies::{Command, Policy, PolicyId, Set, Spec, Wanted, Which, kind, lint};
use takt_domain::{Rejection, State, policies};
use takt_model::{TenantId, UnixNano};
use takt_wire::takt::admin::v1 as wire;
use tonic::Status;

use crate::call::{Call, Methods};
use crate::page::Page;
use crate::refusal::{found, invalid, rejected};
use crate::request::tenant;

static TYPES: LazyLock<Vec<wire::PolicyType>> = LazyLock::new(types::types);

pub(crate) fn methods(methods: &mut Methods) {
    sets(methods);
    changes(methods);
    recommendations::methods(methods);
    methods.on(|call, request: wire::ListPoliciesRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let id = |token: &str| token.parse().map(PolicyId);
        let page = Page::asked(request.page_size, &request.page_token, id)?;
        let state = call.read().await?;
        known(&state, &tenant)?;
        let set = state.policies.set(&tenant).into_iter();
        let rows = set
            .flat_map(|set| set.policies.range(page.range()))
            .filter(|(_, policy)| matches(policy, &request))
            .map(|(id, policy)| (*id, show::policy(&tenant, *id, policy)));
        let (policies, next_page_token) = page.cut(rows);
        Ok(wire::ListPoliciesResponse {
            policies,
            next_page_token,
        })
    });
    methods.on(|call, request: wire::GetPolicyRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let state = call.read().await?;
        known(&state, &tenant)?;
        let policy = find(&state, &tenant, &Which::parse(&request.policy));
        let policy = found(
            policy,
            policies::Rejection::PolicyUnknown {
                tenant,
                policy: request.policy,
            },
        )?;
        Ok(wire::GetPolicyResponse { policy })
    });
    methods.on(|_, _: wire::ListPolicyTypesRequest| async move {
        let types = TYPES.clone();
        Ok(wire::ListPolicyTypesResponse { types })
    });
}

/// Registers the handlers that create, update or delete one policy.
fn changes(methods: &mut Methods) {
    methods.on(|call, request: wire::CreatePolicyRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let spec = spec(request.spec)?;
        readable(&call, vec![spec.clone()]).await?;
        let which = Which::Name(spec.name.clone());
        let command = Command::Create {
            tenant: tenant.clone(),
            spec: Box::new(spec),
            if_match: call.if_match(),
        };
        let changed = call.change(command).await?;
        Ok(wire::CreatePolicyResponse {
            outcome: changed.outcome,
            policy: find(&changed.state, &tenant, &which),
            findings: findings(&changed.state, &tenant, call.now()),
        })
    });
    methods.on(|call, request: wire::UpdatePolicyRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let spec = spec(request.spec)?;
        readable(&call, vec![spec.clone()]).await?;
        let which = Which::Name(spec.name.clone());
        let command = Command::Update {
            tenant: tenant.clone(),
            policy: Which::parse(&request.policy),
            spec: Box::new(spec),
            if_match: call.if_match(),
        };
        let changed = call.change(command).await?;
        Ok(wire::UpdatePolicyResponse {
            outcome: changed.outcome,
            policy: find(&changed.state, &tenant, &which),
            findings: findings(&changed.state, &tenant, call.now()),
        })
    });
    methods.on(|call, request: wire::DeletePolicyRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let command = Command::Delete {
            tenant: tenant.clone(),
            policy: Which::parse(&request.policy),
            if_match: call.if_match(),
        };
        let set = |state: &State| Some(show::set(state, &tenant));
        let (outcome, set) = call.change_one(command, set).await?;
        Ok(wire::DeletePolicyResponse { outcome, set })
    });
}

/// Registers the handlers for a tenant's whole policy set.
fn sets(methods: &mut Methods) {
    methods.on(|call, request: wire::GetPolicySetRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let state = call.read().await?;
        known(&state, &tenant)?;
        let set = Some(show::set(&state, &tenant));
        Ok(wire::GetPolicySetResponse { set })
    });
    methods.on(|call, request: wire::ReplacePolicySetRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let wanted = request.policies.into_iter().map(|wanted| {
            Ok(Wanted {
                policy: wanted.id.map(PolicyId),
                spec: spec(wanted.spec)?,
            })
        });
        let wanted: Vec<Wanted> = wanted.collect::<Result<_, Status>>()?;
        readable(&call, wanted.iter().map(|one| one.spec.clone()).collect()).await?;
        let command = Command::Replace {
            tenant: tenant.clone(),
            wanted,
            if_match: call.if_match(),
        };
        let changed = call.change(command).await?;
        let set = show::set(&changed.state, &tenant);
        let outcome = changed.outcome.as_ref();
        Ok(wire::ReplacePolicySetResponse {
            difference: outcome.map(|outcome| show::difference(outcome, &set)),
            outcome: changed.outcome,
            set: Some(set),
            findings: findings(&changed.state, &tenant, call.now()),
        })
    });
    methods.on(|call, request: wire::LintPolicySetRequest| async move {
        let tenant = tenant(&request.tenant)?;
        let state = call.read().await?;
        known(&state, &tenant)?;
        let drafts = request.policies.into_iter().map(|draft| spec(Some(draft)));
        let drafts: Vec<Spec> = drafts.collect::<Result<_, Status>>()?;
        policies::bounded(&drafts).map_err(|rejection| rejected(&rejection.into()))?;
        readable(&call, drafts.clone()).await?;
        let findings = if drafts.is_empty() {
            findings(&state, &tenant, call.now())
        } else {
            odd(drafts.iter(), call.now())
        };
        Ok(wire::LintPolicySetResponse { findings })
    });
}

/// Returns the lint findings for a tenant's policy set.
pub(crate) fn findings(
    state: &State,
    tenant: &TenantId,
    now: UnixNano,
) -> Vec<wire::PolicyFinding> {
    let set = state.policies.set(tenant);
    odd(set.into_iter().flat_map(Set::specs), now)
}

fn odd<'a>(specs: impl Iterator<Item = &'a Spec>, now: UnixNano) -> Vec<wire::PolicyFinding> {
    let findings = lint(specs, now).into_iter();
    findings.map(show::finding).collect()
}

fn spec(spec: Option<Spec>) -> Result<Spec, Status> {
    policies::read(spec).map_err(|error| invalid("POLICY_MALFORMED", error.to_string()))
}

/// Checks that samplers can compile the policies' expressions. Skips policies that the domain will reject anyway.
async fn readable(call: &Call, specs: Vec<Spec>) -> Result<(), Status> {
    let check = call.shared.policies;
    takt_kit::blocking(move || {
        let is_bounded = policies::bounded(&specs).is_ok();
        let mut sound = specs
            .iter()
            .filter(|spec| is_bounded && policies::check(spec).is_ok());
        sound.try_for_each(|spec| {
            check(spec).map_err(|why| {
                invalid(
                    "POLICY_EXPRESSION_INVALID",
                    format!("policy `{}`: {why}", spec.name),
                )
            })
        })
    })
    .await
}

pub(crate) fn known(state: &State, tenant: &TenantId) -> Result<(), Status> {
    if state.tenants.contains_key(tenant) {
        return Ok(());
    }
    Err(rejected(&Rejection::TenantUnknown(tenant.clone())))
}

fn find(state: &State, tenant: &TenantId, which: &Which) -> Option<wire::Policy> {
    let (id, policy) = state.policies.set(tenant)?.find(which)?;
    Some(show::policy(tenant, id, policy))
}

fn matches(policy: &Policy, request: &wire::ListPoliciesRequest) -> bool {
    let spec = &policy.spec;
    let labelled = |(key, value)| spec.labels.get(key) == Some(value);
    let rule = spec.rule.as_ref().and_then(|rule| rule.rule.as_ref());
    (request.r#type.is_empty() || rule.map(kind) == Some(&request.r#type))
        && (request.owner.is_empty() || request.owner == spec.owner)
        && request.shadow.is_none_or(|shadow| shadow == spec.shadow)
        && request.labels.iter().all(labelled)
}
