//! Converts sampling policies to API messages.

use takt_control_wire::takt::admin::v1 as wire;
use takt_control_wire::takt::control::log::v1::event::Event as Stored;
use takt_control_wire::takt::control::log::v1::policy_event::Event;
use takt_domain::State;
use takt_domain::policies::{FindingKind, LintFinding, Policy, PolicyId, PolicySet};
use takt_model::TenantId;

/// Returns all of a tenant's sampling policies as an API message. If it never had any, the version is 0.
pub(crate) fn policy_set_to_wire(state: &State, tenant: &TenantId) -> wire::PolicySet {
    let set = state.policies.for_tenant(tenant);
    let policies = set.into_iter().flat_map(|set: &PolicySet| &set.policies);
    wire::PolicySet {
        tenant: tenant.to_string(),
        policies: policies
            .map(|(id, found)| policy_to_wire(tenant, *id, found))
            .collect(),
        version: set.map_or(0, |set| set.version.0),
    }
}

pub(super) fn policy_to_wire(tenant: &TenantId, id: PolicyId, policy: &Policy) -> wire::Policy {
    wire::Policy {
        tenant: tenant.to_string(),
        id: id.0,
        spec: Some(policy.spec.clone()),
        created_at: policy.created_at.0,
        changed_at: policy.changed_at.0,
        version: policy.version.0,
    }
}

/// Returns the policies that were added, changed and removed when a policy set was replaced, according to the events in
/// `outcome`. `set` is the resulting policy set.
pub(super) fn policy_difference(
    outcome: &wire::Outcome,
    set: &wire::PolicySet,
) -> wire::PolicyDifference {
    let now = |id: u32| set.policies.iter().find(|policy| policy.id == id).cloned();
    let mut difference = wire::PolicyDifference::default();
    for event in &outcome.events {
        let Some(Stored::Policies(event)) = &event.event else {
            continue;
        };
        match &event.event {
            Some(Event::Created(event)) => difference.added.extend(now(event.policy)),
            Some(Event::Changed(event)) => difference.changed.push(wire::ChangedPolicy {
                policy: now(event.policy),
                fields: event.fields.clone(),
            }),
            Some(Event::Deleted(event)) => difference.removed.push(wire::RemovedPolicy {
                id: event.policy,
                name: event.name.clone(),
            }),
            Some(Event::Expired(_) | Event::Cleared(_) | Event::Dismissed(_)) | None => {}
        }
    }
    difference
}

pub(super) fn finding_to_wire(finding: LintFinding) -> wire::PolicyFinding {
    let code = match finding.kind {
        FindingKind::Invalid => wire::PolicyOddity::Invalid,
        FindingKind::Contradictory => wire::PolicyOddity::Contradictory,
        FindingKind::Expired => wire::PolicyOddity::Expired,
        FindingKind::Duplicate => wire::PolicyOddity::Duplicate,
        FindingKind::Shadowed => wire::PolicyOddity::Shadowed,
        FindingKind::Unreachable => wire::PolicyOddity::Unreachable,
        FindingKind::Broad => wire::PolicyOddity::Broad,
        FindingKind::PatternAsText => wire::PolicyOddity::PatternAsText,
        FindingKind::KeepsNothing => wire::PolicyOddity::KeepsNothing,
        FindingKind::NotCarriedOut => wire::PolicyOddity::NotCarriedOut,
    };
    wire::PolicyFinding {
        code: code.into(),
        policy: finding.policy,
        because_of: finding.because_of.unwrap_or_default(),
        message: finding.message,
    }
}
