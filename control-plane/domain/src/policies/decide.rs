//! Validates sampling policy commands and turns them into events.

use takt_control_stored::PolicyField;
use takt_model::{TenantId, UnixNano};
use takt_policy::recommendation::Recommendation;
use takt_policy::size::{self, MAX_PATTERNS, MAX_POLICIES, MAX_SET_BYTES};
use takt_policy::support::can_keep_traces;

use super::budget::TenantPrices;
use super::replace::replace_policies;
use super::{
    Command, DesiredPolicy, Event, Policy, PolicyError, PolicyId, PolicyRef, PolicySet, Spec, check,
};
use crate::precondition::{check_version, find_non_deleted_tenant, find_tenant};
use crate::{CommandContext, DecideResult, State, licences};

/// Maximum number of commands of each kind (`Expire`, `Reprice`) that one call of `due_commands` returns.
const DUE_MAX: usize = 1000;

pub(crate) fn decide(
    state: &State,
    command: &Command,
    facts: &CommandContext,
) -> DecideResult<Event> {
    let tenant = check_command_tenant(state, command)?;
    let empty = PolicySet::default();
    let set = state.policies.for_tenant(tenant).unwrap_or(&empty);
    let prices = TenantPrices {
        ledger: &state.ledger,
        tenant,
        at: facts.at,
    };
    let events = match command {
        Command::Create { spec, if_match, .. } => {
            check_version(*if_match, set.version)?;
            let spec = prices.with_budget_byte_rate(spec)?;
            create_policy(set, tenant, &spec, facts)?
        }
        Command::Update {
            policy,
            spec,
            if_match,
            ..
        } => {
            let (id, found) = find_policy(set, tenant, policy)?;
            check_version(*if_match, found.version)?;
            let spec = prices.with_budget_byte_rate(spec)?;
            update_policy(set, tenant, (id, found), &spec, facts)?
        }
        Command::Delete {
            policy, if_match, ..
        } => {
            let (id, found) = find_policy(set, tenant, policy)?;
            check_version(*if_match, found.version)?;
            vec![policy_deleted_event(tenant, id, found)]
        }
        Command::Replace {
            desired, if_match, ..
        } => {
            check_version(*if_match, set.version)?;
            let mut desired = desired.clone();
            for one in &mut desired {
                one.spec = prices.with_budget_byte_rate(&one.spec)?;
            }
            replace_policies(set, tenant, &desired, facts)?
        }
        Command::Apply {
            recommendation,
            if_match,
            ..
        } => {
            check_version(*if_match, set.version)?;
            replace_policies(
                set,
                tenant,
                &policies_with_recommendation(set, *recommendation)?,
                facts,
            )?
        }
        Command::Dismiss {
            recommendation,
            if_match,
            ..
        } => {
            check_version(*if_match, set.version)?;
            let (tenant, kind) = (tenant.clone(), recommendation.kind().to_owned());
            let is_new = !set.dismissed.contains(&kind);
            Vec::from_iter(is_new.then_some(Event::Dismissed { tenant, kind }))
        }
        Command::Reprice { .. } => prices.reprice_budgets(set).collect(),
        Command::Expire { .. } => expire_policies(set, tenant, state.trusted_now(facts.at)),
    };
    let new = |event: &Event| matches!(event, Event::Created { .. });
    if events.iter().any(new) {
        licences::check_allowed(state, facts.at, licences::LicensedAction::CreatePolicy)?;
    }
    Ok(events)
}

/// Returns the command's tenant after checking that it exists. A deleted tenant accepts only `Reprice` and `Expire`.
fn check_command_tenant<'a>(
    state: &State,
    command: &'a Command,
) -> Result<&'a TenantId, crate::CommandError> {
    match command {
        Command::Create { tenant, .. }
        | Command::Update { tenant, .. }
        | Command::Delete { tenant, .. }
        | Command::Replace { tenant, .. }
        | Command::Apply { tenant, .. }
        | Command::Dismiss { tenant, .. } => {
            find_non_deleted_tenant(state, tenant, None).and(Ok(tenant))
        }
        Command::Reprice { tenant } | Command::Expire { tenant } => {
            find_tenant(state, tenant).and(Ok(tenant))
        }
    }
}

/// Returns the existing policies of `set` plus those that `recommendation` proposes. Fails if the recommendation no
/// longer applies, or if the name of a proposed policy is already in use.
fn policies_with_recommendation(
    set: &PolicySet,
    recommendation: Recommendation,
) -> Result<Vec<DesiredPolicy>, PolicyError> {
    let is_sampled = set.specs().any(can_keep_traces);
    if !recommendation.is_applicable(is_sampled) {
        return Err(PolicyError::Stale(recommendation.to_string()));
    }
    let added = recommendation.policies_to_add(is_sampled);
    if let Some((by, taken)) = added.iter().find_map(|spec| set.find_by_name(&spec.name)) {
        let name = taken.spec.name.clone();
        return Err(PolicyError::NameTaken { name, by });
    }
    let all = set.specs().cloned().chain(added);
    Ok(all
        .map(|spec| DesiredPolicy { policy: None, spec })
        .collect())
}

/// Returns the commands that remove expired policies, and those that convert policies' budgets in money to byte rates
/// at the current prices.
#[must_use]
pub fn due_commands(state: &State, now: UnixNano) -> Vec<Command> {
    let mut tenants: Vec<&TenantId> = Vec::new();
    for (expires, tenant, _) in &state.policies.expiring {
        if *expires > now || tenants.len() == DUE_MAX {
            break;
        }
        tenants.push(tenant);
    }
    tenants.sort_unstable();
    tenants.dedup();
    let expire = |tenant: &TenantId| Command::Expire {
        tenant: tenant.clone(),
    };
    let repriced = state.policies.sets().filter_map(|(tenant, set)| {
        let prices = TenantPrices {
            ledger: &state.ledger,
            tenant,
            at: now,
        };
        prices.reprice_budgets(set).next()?;
        Some(Command::Reprice {
            tenant: tenant.clone(),
        })
    });
    tenants
        .into_iter()
        .map(expire)
        .chain(repriced.take(DUE_MAX))
        .collect()
}

/// Returns the event that clears the policy set of a deleted tenant, if the tenant has one.
pub(crate) fn tenant_cleanup_event(state: &State, tenant: &TenantId) -> Option<crate::Event> {
    state.policies.for_tenant(tenant)?;
    let tenant = tenant.clone();
    Some(Event::Cleared { tenant }.into())
}

fn find_policy<'a>(
    set: &'a PolicySet,
    tenant: &TenantId,
    which: &PolicyRef,
) -> Result<(PolicyId, &'a Policy), PolicyError> {
    set.find(which).ok_or_else(|| PolicyError::PolicyUnknown {
        tenant: tenant.clone(),
        policy: which.to_string(),
    })
}

fn create_policy(
    set: &PolicySet,
    tenant: &TenantId,
    spec: &Spec,
    facts: &CommandContext,
) -> Result<Vec<Event>, PolicyError> {
    check_policy_set_limits(set.specs().chain([spec]))?;
    validate_policy(spec, facts.at)?;
    if let Some((by, _)) = set.find_by_name(&spec.name) {
        let name = spec.name.clone();
        return Err(PolicyError::NameTaken { name, by });
    }
    Ok(vec![Event::Created {
        tenant: tenant.clone(),
        policy: PolicyId(set.last_id.saturating_add(1)),
        spec: Box::new(spec.clone()),
    }])
}

fn update_policy(
    set: &PolicySet,
    tenant: &TenantId,
    (id, found): (PolicyId, &Policy),
    spec: &Spec,
    facts: &CommandContext,
) -> Result<Vec<Event>, PolicyError> {
    let Some(event) = event_if_changed(tenant, id, found, spec) else {
        return Ok(Vec::new());
    };
    let others = set.policies.iter().filter(|(other, _)| **other != id);
    check_policy_set_limits(others.map(|(_, policy)| &policy.spec).chain([spec]))?;
    validate_policy(spec, facts.at)?;
    if let Some((by, _)) = set.find_by_name(&spec.name)
        && by != id
    {
        let name = spec.name.clone();
        return Err(PolicyError::NameTaken { name, by });
    }
    Ok(vec![event])
}

fn expire_policies(set: &PolicySet, tenant: &TenantId, now: UnixNano) -> Vec<Event> {
    let over = |policy: &Policy| {
        policy
            .spec
            .expires_at
            .is_some_and(|expires| expires <= now.0)
    };
    let all = set.policies.iter();
    all.filter(|(_, policy)| over(policy))
        .map(|(id, policy)| Event::Expired {
            tenant: tenant.clone(),
            policy: *id,
            name: policy.spec.name.clone(),
        })
        .collect()
}

pub(super) fn policy_deleted_event(tenant: &TenantId, id: PolicyId, found: &Policy) -> Event {
    Event::Deleted {
        tenant: tenant.clone(),
        policy: id,
        name: found.spec.name.clone(),
    }
}

/// Returns the event that updates a policy to `spec`, or `None` if nothing differs.
pub(super) fn event_if_changed(
    tenant: &TenantId,
    id: PolicyId,
    found: &Policy,
    spec: &Spec,
) -> Option<Event> {
    let fields = changed_fields(&found.spec, spec);
    (!fields.is_empty()).then(|| Event::Changed {
        tenant: tenant.clone(),
        policy: id,
        spec: Box::new(spec.clone()),
        fields,
    })
}

fn changed_fields(before: &Spec, after: &Spec) -> Vec<PolicyField> {
    use PolicyField as Field;
    let (a, b) = (before, after);
    let fields = [
        (Field::Name, a.name != b.name),
        (Field::Description, a.description != b.description),
        (Field::Owner, a.owner != b.owner),
        (Field::Labels, a.labels != b.labels),
        (Field::Shadow, a.shadow != b.shadow),
        (Field::Stage, a.stage != b.stage),
        (Field::StartsAt, a.starts_at != b.starts_at),
        (Field::ExpiresAt, a.expires_at != b.expires_at),
        (Field::Windows, a.windows != b.windows),
        (
            Field::MaxSpansPerSecond,
            a.max_spans_per_second != b.max_spans_per_second,
        ),
        (
            Field::MaxBytesPerSecond,
            a.max_bytes_per_second != b.max_bytes_per_second,
        ),
        (Field::Recommendation, a.recommendation != b.recommendation),
        (Field::Rule, a.rule != b.rule),
        (
            Field::MaxAmountPerMonth,
            a.max_amount_per_month != b.max_amount_per_month,
        ),
    ];
    let differing = fields.into_iter().filter(|(_, differs)| *differs);
    differing.map(|(field, _)| field).collect()
}

/// Validates a policy on its own, and checks that it has not expired at `now`.
pub(super) fn validate_policy(spec: &Spec, now: UnixNano) -> Result<(), PolicyError> {
    check(spec).map_err(|wrong| PolicyError::Invalid {
        policy: spec.name.chars().take(64).collect(),
        wrong,
    })?;
    if spec.expires_at.is_some_and(|expires| expires <= now.0) {
        return Err(PolicyError::ExpiresInThePast(spec.name.clone()));
    }
    Ok(())
}

/// Checks a set of policies against the limits on count, size and regular expressions. This is cheap, because it
/// compiles nothing.
///
/// # Errors
/// Fails with the first limit that is exceeded.
pub fn check_policy_set_limits<'a>(
    specs: impl IntoIterator<Item = &'a Spec>,
) -> Result<(), PolicyError> {
    let (mut count, mut bytes, mut patterns) = (0, 0, 0);
    for spec in specs {
        count += 1;
        bytes += size::estimate_bytes(spec);
        patterns += size::count_regexes(spec);
    }
    if count > MAX_POLICIES {
        return Err(PolicyError::TooMany(count));
    }
    if bytes > MAX_SET_BYTES {
        return Err(PolicyError::SetTooLarge(bytes));
    }
    if patterns > MAX_PATTERNS {
        return Err(PolicyError::TooManyPatterns(patterns));
    }
    Ok(())
}
