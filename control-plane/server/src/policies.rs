//! API handlers for sampling policies.

pub(crate) mod recommendations;
pub(crate) mod to_wire;
mod types;

use std::sync::LazyLock;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::policies::{
    Command, DesiredPolicy, Policy, PolicyId, PolicyRef, PolicySet, Spec, lint, rule_type_name,
};
use takt_domain::{CommandError, State, policies};
use takt_model::{TenantId, UnixNano};
use tonic::Status;

use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::{command_rejection_status, invalid_argument, require_found};
use crate::page::PageRequest;
use crate::request::parse_tenant;

static TYPES: LazyLock<Vec<wire::PolicyType>> = LazyLock::new(types::policy_types);

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    register_policy_set_handlers(methods);
    register_mutation_handlers(methods);
    recommendations::register_handlers(methods);
    methods.add_unary(|call, request: wire::ListPoliciesRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let id = |token: &str| token.parse().map(PolicyId);
        let page = PageRequest::parse(request.page_size, &request.page_token, id)?;
        let state = call.read_state().await?;
        require_tenant(&state, &tenant)?;
        let set = state.policies.for_tenant(&tenant).into_iter();
        let rows = set
            .flat_map(|set| set.policies.range(page.key_range()))
            .filter(|(_, policy)| matches_filter(policy, &request))
            .map(|(id, policy)| (*id, to_wire::policy_to_wire(&tenant, *id, policy)));
        let (policies, next_page_token) = page.take_page(rows);
        Ok(wire::ListPoliciesResponse {
            policies,
            next_page_token,
        })
    });
    methods.add_unary(|call, request: wire::GetPolicyRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let state = call.read_state().await?;
        require_tenant(&state, &tenant)?;
        let policy = find(&state, &tenant, &PolicyRef::parse(&request.policy));
        let policy = require_found(
            policy,
            policies::PolicyError::PolicyUnknown {
                tenant,
                policy: request.policy,
            },
        )?;
        Ok(wire::GetPolicyResponse { policy })
    });
    methods.add_unary(|_, _: wire::ListPolicyTypesRequest| async move {
        let types = TYPES.clone();
        Ok(wire::ListPolicyTypesResponse { types })
    });
}

/// Registers the handlers that create, update or delete one policy.
fn register_mutation_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::CreatePolicyRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let spec = parse_spec(request.spec)?;
        validate_expressions(&call, std::slice::from_ref(&spec))?;
        let which = PolicyRef::Name(spec.name.clone());
        let command = Command::Create {
            tenant: tenant.clone(),
            spec: Box::new(spec),
            if_match: call.expected_version(),
        };
        let changed = call.execute(command).await?;
        Ok(wire::CreatePolicyResponse {
            outcome: changed.outcome,
            policy: find(&changed.state, &tenant, &which),
            findings: lint_policy_set(&changed.state, &tenant, call.now()),
        })
    });
    methods.add_unary(|call, request: wire::UpdatePolicyRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let spec = parse_spec(request.spec)?;
        validate_expressions(&call, std::slice::from_ref(&spec))?;
        let which = PolicyRef::Name(spec.name.clone());
        let command = Command::Update {
            tenant: tenant.clone(),
            policy: PolicyRef::parse(&request.policy),
            spec: Box::new(spec),
            if_match: call.expected_version(),
        };
        let changed = call.execute(command).await?;
        Ok(wire::UpdatePolicyResponse {
            outcome: changed.outcome,
            policy: find(&changed.state, &tenant, &which),
            findings: lint_policy_set(&changed.state, &tenant, call.now()),
        })
    });
    methods.add_unary(|call, request: wire::DeletePolicyRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let command = Command::Delete {
            tenant: tenant.clone(),
            policy: PolicyRef::parse(&request.policy),
            if_match: call.expected_version(),
        };
        let set = |state: &State| Some(to_wire::policy_set_to_wire(state, &tenant));
        let (outcome, set) = call.execute_and_get(command, set).await?;
        Ok(wire::DeletePolicyResponse { outcome, set })
    });
}

/// Registers the handlers for a tenant's whole policy set.
fn register_policy_set_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::GetPolicySetRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let state = call.read_state().await?;
        require_tenant(&state, &tenant)?;
        let set = Some(to_wire::policy_set_to_wire(&state, &tenant));
        Ok(wire::GetPolicySetResponse { set })
    });
    methods.add_unary(|call, request: wire::ReplacePolicySetRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let desired_policy = request.policies.into_iter().map(|desired_policy| {
            Ok(DesiredPolicy {
                policy: desired_policy.id.map(PolicyId),
                spec: parse_spec(desired_policy.spec)?,
            })
        });
        let desired_policy: Vec<DesiredPolicy> = desired_policy.collect::<Result<_, Status>>()?;
        let specs = Vec::from_iter(desired_policy.iter().map(|one| one.spec.clone()));
        validate_expressions(&call, &specs)?;
        let command = Command::Replace {
            tenant: tenant.clone(),
            desired: desired_policy,
            if_match: call.expected_version(),
        };
        let changed = call.execute(command).await?;
        let set = to_wire::policy_set_to_wire(&changed.state, &tenant);
        let outcome = changed.outcome.as_ref();
        Ok(wire::ReplacePolicySetResponse {
            difference: outcome.map(|outcome| to_wire::policy_difference(outcome, &set)),
            outcome: changed.outcome,
            set: Some(set),
            findings: lint_policy_set(&changed.state, &tenant, call.now()),
        })
    });
    methods.add_unary(|call, request: wire::LintPolicySetRequest| async move {
        let tenant = parse_tenant(&request.tenant)?;
        let state = call.read_state().await?;
        require_tenant(&state, &tenant)?;
        let drafts = request
            .policies
            .into_iter()
            .map(|draft| parse_spec(Some(draft)));
        let drafts: Vec<Spec> = drafts.collect::<Result<_, Status>>()?;
        policies::check_policy_set_limits(&drafts)
            .map_err(|rejection| command_rejection_status(&rejection.into()))?;
        validate_expressions(&call, &drafts)?;
        let findings = if drafts.is_empty() {
            lint_policy_set(&state, &tenant, call.now())
        } else {
            lint_specs(drafts.iter(), call.now())
        };
        Ok(wire::LintPolicySetResponse { findings })
    });
}

/// Returns the lint findings for a tenant's policy set.
pub(crate) fn lint_policy_set(
    state: &State,
    tenant: &TenantId,
    now: UnixNano,
) -> Vec<wire::PolicyFinding> {
    let set = state.policies.for_tenant(tenant);
    lint_specs(set.into_iter().flat_map(PolicySet::specs), now)
}

fn lint_specs<'a>(
    specs: impl Iterator<Item = &'a Spec>,
    now: UnixNano,
) -> Vec<wire::PolicyFinding> {
    let findings = lint(specs, now).into_iter();
    findings.map(to_wire::finding_to_wire).collect()
}

fn parse_spec(spec: Option<Spec>) -> Result<Spec, Status> {
    policies::normalise_policy(spec)
        .map_err(|error| invalid_argument("POLICY_MALFORMED", error.to_string()))
}

/// Checks that samplers can compile the queries and conditions in `specs`. Skips policies that are invalid or exceed
/// the limits, because the command rejects those later.
pub(crate) fn validate_expressions(call: &AdminCallContext, specs: &[Spec]) -> Result<(), Status> {
    let check = call.shared.validate_policy;
    let is_bounded = policies::check_policy_set_limits(specs).is_ok();
    let mut valid = specs
        .iter()
        .filter(|spec| is_bounded && policies::check(spec).is_ok());
    valid.try_for_each(|spec| {
        check(spec).map_err(|why| {
            invalid_argument(
                "POLICY_EXPRESSION_INVALID",
                format!("policy `{}`: {why}", spec.name),
            )
        })
    })
}

/// Checks that the settings of `tenant` can be read. Those of the default tenant can be read before it is created.
pub(crate) fn require_tenant(state: &State, tenant: &TenantId) -> Result<(), Status> {
    if state.tenants.contains_key(tenant) || tenant.as_str() == TenantId::SINGLE {
        return Ok(());
    }
    Err(command_rejection_status(&CommandError::TenantUnknown(
        tenant.clone(),
    )))
}

fn find(state: &State, tenant: &TenantId, which: &PolicyRef) -> Option<wire::Policy> {
    let (id, policy) = state.policies.for_tenant(tenant)?.find(which)?;
    Some(to_wire::policy_to_wire(tenant, id, policy))
}

fn matches_filter(policy: &Policy, request: &wire::ListPoliciesRequest) -> bool {
    let spec = &policy.spec;
    let labelled = |(key, value)| spec.labels.get(key) == Some(value);
    let rule = spec.rule.as_ref().and_then(|rule| rule.rule.as_ref());
    (request.r#type.is_empty() || rule.map(rule_type_name) == Some(&request.r#type))
        && (request.owner.is_empty() || request.owner == spec.owner)
        && request.shadow.is_none_or(|shadow| shadow == spec.shadow)
        && request.labels.iter().all(labelled)
}
