//! Validates sampling policy commands and turns them into events.

use takt_model::{TenantId, UnixNano};
use takt_policy::carried_out::has_a_say;
use takt_policy::recommendation::Recommendation;
use takt_policy::size::{self, MAX_PATTERNS, MAX_POLICIES, MAX_SET_BYTES};
use takt_stored::PolicyField;

use super::budget::Prices;
use super::replace::replace;
use super::{Command, Event, Policy, PolicyId, Rejection, Set, Spec, Wanted, Which, check};
use crate::precondition::{known, matches, present};
use crate::{Decided, Facts, State, licences};

/// Maximum number of `Expire` commands, and of `Reprice` commands, from one call of `due`. Later calls return the rest.
const DUE_MAX: usize = 1000;

pub(crate) fn decide(state: &State, command: &Command, facts: &Facts) -> Decided<Event> {
    let tenant = tenant(state, command)?;
    let empty = Set::default();
    let set = state.policies.set(tenant).unwrap_or(&empty);
    let prices = Prices {
        ledger: &state.ledger,
        tenant,
        at: facts.at,
    };
    let events = match command {
        Command::Create { spec, if_match, .. } => {
            matches(*if_match, set.version)?;
            create(set, tenant, &prices.apply(spec)?, facts)?
        }
        Command::Update {
            policy,
            spec,
            if_match,
            ..
        } => {
            let (id, found) = find(set, tenant, policy)?;
            matches(*if_match, found.version)?;
            update(set, tenant, (id, found), &prices.apply(spec)?, facts)?
        }
        Command::Delete {
            policy, if_match, ..
        } => {
            let (id, found) = find(set, tenant, policy)?;
            matches(*if_match, found.version)?;
            vec![deleted(tenant, id, found)]
        }
        Command::Replace {
            wanted, if_match, ..
        } => {
            matches(*if_match, set.version)?;
            let mut wanted = wanted.clone();
            for one in &mut wanted {
                one.spec = prices.apply(&one.spec)?;
            }
            replace(set, tenant, &wanted, facts)?
        }
        Command::Apply {
            recommendation,
            if_match,
            ..
        } => {
            matches(*if_match, set.version)?;
            replace(set, tenant, &with(set, *recommendation)?, facts)?
        }
        Command::Dismiss {
            recommendation,
            if_match,
            ..
        } => {
            matches(*if_match, set.version)?;
            let (tenant, kind) = (tenant.clone(), recommendation.kind().to_owned());
            let is_new = !set.dismissed.contains(&kind);
            Vec::from_iter(is_new.then_some(Event::Dismissed { tenant, kind }))
        }
        Command::Reprice { .. } => prices.changes(set).collect(),
        Command::Expire { .. } => expire(set, tenant, state.now(facts.at)),
    };
    let new = |event: &Event| matches!(event, Event::Created { .. });
    if events.iter().any(new) {
        licences::permits(state, facts.at, licences::Action::CreatePolicy)?;
    }
    Ok(events)
}

/// Returns the command's tenant after checking that it exists. A deleted tenant accepts only `Reprice` and `Expire`.
fn tenant<'a>(state: &State, command: &'a Command) -> Result<&'a TenantId, crate::Rejection> {
    match command {
        Command::Create { tenant, .. }
        | Command::Update { tenant, .. }
        | Command::Delete { tenant, .. }
        | Command::Replace { tenant, .. }
        | Command::Apply { tenant, .. }
        | Command::Dismiss { tenant, .. } => present(state, tenant, None).and(Ok(tenant)),
        Command::Reprice { tenant } | Command::Expire { tenant } => {
            known(state, tenant).and(Ok(tenant))
        }
    }
}

/// Returns the set's policies plus those of a recommendation. Fails if it no longer applies, or if a name is taken.
fn with(set: &Set, recommendation: Recommendation) -> Result<Vec<Wanted>, Rejection> {
    if !recommendation.suits(set.specs().any(has_a_say)) {
        return Err(Rejection::Stale(recommendation.to_string()));
    }
    let added = recommendation.policies();
    if let Some((by, taken)) = added.iter().find_map(|spec| set.named(&spec.name)) {
        let name = taken.spec.name.clone();
        return Err(Rejection::NameTaken { name, by });
    }
    let all = set.specs().cloned().chain(added);
    Ok(all.map(|spec| Wanted { policy: None, spec }).collect())
}

/// Returns commands that remove expired policies and update cost budgets to the current prices.
#[must_use]
pub fn due(state: &State, now: UnixNano) -> Vec<Command> {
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
        let prices = Prices {
            ledger: &state.ledger,
            tenant,
            at: now,
        };
        prices.changes(set).next()?;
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
pub(crate) fn farewell(state: &State, tenant: &TenantId) -> Option<crate::Event> {
    state.policies.set(tenant)?;
    let tenant = tenant.clone();
    Some(Event::Cleared { tenant }.into())
}

fn find<'a>(
    set: &'a Set,
    tenant: &TenantId,
    which: &Which,
) -> Result<(PolicyId, &'a Policy), Rejection> {
    set.find(which).ok_or_else(|| Rejection::PolicyUnknown {
        tenant: tenant.clone(),
        policy: which.to_string(),
    })
}

fn create(
    set: &Set,
    tenant: &TenantId,
    spec: &Spec,
    facts: &Facts,
) -> Result<Vec<Event>, Rejection> {
    bounded(set.specs().chain([spec]))?;
    sound(spec, facts.at)?;
    if let Some((by, _)) = set.named(&spec.name) {
        let name = spec.name.clone();
        return Err(Rejection::NameTaken { name, by });
    }
    Ok(vec![Event::Created {
        tenant: tenant.clone(),
        policy: PolicyId(set.last.saturating_add(1)),
        spec: Box::new(spec.clone()),
    }])
}

fn update(
    set: &Set,
    tenant: &TenantId,
    (id, found): (PolicyId, &Policy),
    spec: &Spec,
    facts: &Facts,
) -> Result<Vec<Event>, Rejection> {
    let Some(event) = changed(tenant, id, found, spec) else {
        return Ok(Vec::new());
    };
    let others = set.policies.iter().filter(|(other, _)| **other != id);
    bounded(others.map(|(_, policy)| &policy.spec).chain([spec]))?;
    sound(spec, facts.at)?;
    if let Some((by, _)) = set.named(&spec.name)
        && by != id
    {
        let name = spec.name.clone();
        return Err(Rejection::NameTaken { name, by });
    }
    Ok(vec![event])
}

fn expire(set: &Set, tenant: &TenantId, now: UnixNano) -> Vec<Event> {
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

pub(super) fn deleted(tenant: &TenantId, id: PolicyId, found: &Policy) -> Event {
    Event::Deleted {
        tenant: tenant.clone(),
        policy: id,
        name: found.spec.name.clone(),
    }
}

/// Returns the event that updates a policy to `spec`, or `None` if nothing differs.
pub(super) fn changed(
    tenant: &TenantId,
    id: PolicyId,
    found: &Policy,
    spec: &Spec,
) -> Option<Event> {
    let fields = differences(&found.spec, spec);
    (!fields.is_empty()).then(|| Event::Changed {
        tenant: tenant.clone(),
        policy: id,
        spec: Box::new(spec.clone()),
        fields,
    })
}

fn differences(before: &Spec, after: &Spec) -> Vec<PolicyField> {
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
pub(super) fn sound(spec: &Spec, now: UnixNano) -> Result<(), Rejection> {
    check(spec).map_err(|wrong| Rejection::Invalid {
        policy: spec.name.chars().take(64).collect(),
        wrong,
    })?;
    if spec.expires_at.is_some_and(|expires| expires <= now.0) {
        return Err(Rejection::ExpiresInThePast(spec.name.clone()));
    }
    Ok(())
}

/// Checks a set of policies against the limits on count, size and regular expressions. This is cheap, because it
/// compiles nothing.
///
/// # Errors
/// Fails with the first limit that is exceeded.
pub fn bounded<'a>(specs: impl IntoIterator<Item = &'a Spec>) -> Result<(), Rejection> {
    let (mut count, mut bytes, mut patterns) = (0, 0, 0);
    for spec in specs {
        count += 1;
        bytes += size::weight(spec);
        patterns += size::patterns(spec);
    }
    if count > MAX_POLICIES {
        return Err(Rejection::TooMany(count));
    }
    if bytes > MAX_SET_BYTES {
        return Err(Rejection::SetTooLarge(bytes));
    }
    if patterns > MAX_PATTERNS {
        return Err(Rejection::TooManyPatterns(patterns));
    }
    Ok(())
}
