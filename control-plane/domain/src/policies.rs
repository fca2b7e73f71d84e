//! The sampling policies of each tenant, which decide which traces are kept.
//!
//! A policy set is unordered: a trace is kept if any policy keeps it and none drops it. A trace that no policy keeps is
//! dropped. However, while no active policy can keep traces, every trace that no policy drops is kept. Shadow and head
//! sampling policies do not affect tail sampling. Every trace is kept if a policy that does affect it uses an
//! unimplemented feature.
//!
//! Policies are numbered from 1 within their tenant, and numbers are never reused. A number therefore identifies a
//! policy permanently in metrics, decision segments and the history.

mod budget;
mod check;
mod covers;
mod decide;
mod effects;
mod lint;
mod normalise;
mod replace;
mod rule;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use derive_more::Display;
use imbl::OrdSet;
use takt_control_stored::PolicyField;
use takt_model::{Revision, TenantId, UnixNano};
use takt_policy::recommendation::Recommendation;
use takt_policy::sampling::Fraction;

use crate::RejectionKind::{Conflict, Invalid, NotFound};
use crate::describe::field_names;
use crate::details::rejections;
use crate::{Map, ResourceKey, ResourceKind, State};

pub use check::{
    FieldError, MAX_DEPTH, MAX_EXPRESSION_BYTES, MAX_ITEMS, MAX_NAME_BYTES, MAX_RULES,
    MAX_TEXT_BYTES, PolicyValidationError, check,
};
pub use decide::{check_policy_set_limits, due_commands};
pub(crate) use decide::{decide, tenant_cleanup_event};
pub use effects::lost_traces;
pub use lint::{FindingKind, LintFinding, lint};
pub use normalise::normalise_policy;
pub use replace::DesiredPolicy;
pub use rule::{Rule, rule_type_name};
/// The editable fields of a policy, normalised by [`normalise_policy()`].
pub use takt_control_stored::PolicySpec as Spec;
pub use takt_policy::sampling::PolicyId;
pub use takt_policy::size::{MAX_PATTERNS, MAX_POLICIES, MAX_SET_BYTES};

const WHOLE: u32 = Fraction::ONE.billionths();

/// The sampling policies of all tenants.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Policies {
    sets: Map<TenantId, Arc<PolicySet>>,
    /// Policies that have an expiry time, earliest first. Derived from `sets`.
    expiring: OrdSet<(UnixNano, TenantId, PolicyId)>,
}

/// The policies of one tenant.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PolicySet {
    pub policies: Map<PolicyId, Arc<Policy>>,
    /// The highest policy ID assigned so far. It never decreases, so the ID of a deleted policy is not reused.
    pub last_id: u32,
    /// The kinds of policy recommendations that a user has dismissed for this tenant.
    pub dismissed: BTreeSet<String>,
    /// Revision of the last change to the set.
    pub version: Revision,
}

/// The current state of a sampling policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    pub spec: Spec,
    pub created_at: UnixNano,
    pub changed_at: UnixNano,
    /// Revision of the last change.
    pub version: Revision,
}

/// A reference to a policy, by number or by name.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum PolicyRef {
    Id(PolicyId),
    Name(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Adds a policy. `if_match` is the version of the set, which is 0 if the set was never changed.
    Create {
        tenant: TenantId,
        spec: Box<Spec>,
        if_match: Option<Revision>,
    },
    /// Replaces a policy's spec. `if_match` is the version of the policy.
    Update {
        tenant: TenantId,
        policy: PolicyRef,
        spec: Box<Spec>,
        if_match: Option<Revision>,
    },
    /// Deletes a policy. `if_match` is the version of the policy.
    Delete {
        tenant: TenantId,
        policy: PolicyRef,
        if_match: Option<Revision>,
    },
    /// Replaces the whole set with `desired`. An entry without a policy number updates the policy of the same name, if
    /// there is one. `if_match` is the version of the set.
    Replace {
        tenant: TenantId,
        desired: Vec<DesiredPolicy>,
        if_match: Option<Revision>,
    },
    /// Adds the policies that `recommendation` proposes. `if_match` is the expected version of the tenant's policy set.
    Apply {
        tenant: TenantId,
        recommendation: Recommendation,
        if_match: Option<Revision>,
    },
    Dismiss {
        tenant: TenantId,
        recommendation: Recommendation,
        if_match: Option<Revision>,
    },
    /// Converts each policy's budget in money to a limit in bytes per second again, using the current prices.
    Reprice { tenant: TenantId },
    /// Removes the tenant's expired policies.
    Expire { tenant: TenantId },
}

#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Event {
    #[display("{tenant} has a new sampling policy “{}”", spec.name)]
    Created {
        tenant: TenantId,
        policy: PolicyId,
        spec: Box<Spec>,
    },
    /// A policy was updated. `fields` lists the fields that changed.
    #[display("Sampling policy “{}” of {tenant} is updated: {}", spec.name, field_names(fields))]
    Changed {
        tenant: TenantId,
        policy: PolicyId,
        spec: Box<Spec>,
        fields: Vec<PolicyField>,
    },
    #[display("Sampling policy “{name}” of {tenant} is deleted")]
    Deleted {
        tenant: TenantId,
        policy: PolicyId,
        name: String,
    },
    #[display("Sampling policy “{name}” of {tenant} has expired")]
    Expired {
        tenant: TenantId,
        policy: PolicyId,
        name: String,
    },
    /// All policies of a purged tenant were removed, together with the counter for policy IDs.
    #[display("All sampling policies of {tenant} are deleted")]
    Cleared { tenant: TenantId },
    #[display("Recommendation “{kind}” is dismissed for {tenant}")]
    Dismissed { tenant: TenantId, kind: String },
}

rejections! {
    pub enum PolicyError;

    #[error("tenant `{tenant}` has no policy `{policy}`")]
    PolicyUnknown { tenant: TenantId, policy: String } => NotFound.into_field_details("policy", "POLICY_UNKNOWN"),
    #[error("policy `{by}` already has the name `{name}`; choose another name or update that policy")]
    NameTaken { name: String, by: PolicyId } => Conflict.into_field_details("spec.name", "POLICY_NAME_TAKEN"),
    #[error("policy `{0}` is listed twice")]
    WantedTwice(String) => Invalid.into_field_details("policies", "POLICY_WANTED_TWICE"),
    #[error("the tenant would have {0} sampling policies, but the limit is {MAX_POLICIES}")]
    TooMany(usize) => Conflict.into_details("POLICIES_TOO_MANY"),
    #[error("the tenant's sampling policies would total {0} bytes, but the limit is {MAX_SET_BYTES}")]
    SetTooLarge(usize) => Conflict.into_details("POLICIES_TOO_LARGE"),
    #[error("the tenant's sampling policies would contain {0} regular expressions, but the limit is {MAX_PATTERNS}")]
    TooManyPatterns(usize) => Conflict.into_details("POLICIES_TOO_MANY_PATTERNS"),
    #[error(
        "policy `{0}` would expire before it takes effect; choose a later expiry time or omit it"
    )]
    ExpiresInThePast(String) => Invalid.into_field_details("spec.expires_at", "POLICY_EXPIRES_IN_THE_PAST"),
    #[error("policy `{0}` has a cost budget, but the tenant has no price for `kept_bytes`; add that price to its \
     rate card, or set the budget in bytes")]
    NoPrice(String) => Conflict.into_field_details("spec.max_amount_per_month", "POLICY_WITHOUT_PRICE"),
    #[error("recommendation `{0}` no longer fits the tenant's policies: `start` applies only while every trace is \
     kept, and the other recommendations only once traces are sampled")]
    Stale(String) => Conflict.into_field_details("recommendation", "RECOMMENDATION_STALE"),
    #[error("policy `{policy}`: {wrong}")]
    Invalid { policy: String, wrong: PolicyValidationError } as Self::Invalid { wrong, .. } => Invalid.into_field_details("spec", wrong.error.reason()),
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn affected_resource(&self) -> ResourceKey {
        ResourceKey::for_tenant(ResourceKind::PolicySet, self.tenant())
    }

    /// Returns the tenant whose policy set the event changes.
    #[must_use]
    pub fn tenant(&self) -> &TenantId {
        match self {
            Self::Created { tenant, .. }
            | Self::Changed { tenant, .. }
            | Self::Deleted { tenant, .. }
            | Self::Expired { tenant, .. }
            | Self::Dismissed { tenant, .. }
            | Self::Cleared { tenant } => tenant,
        }
    }
}

impl Policies {
    /// Returns a tenant's policy set, or `None` if it was never changed or has been cleared.
    #[must_use]
    pub fn for_tenant(&self, tenant: &TenantId) -> Option<&PolicySet> {
        self.sets.get(tenant).map(AsRef::as_ref)
    }

    /// Returns all policy sets, ordered by tenant.
    pub fn sets(&self) -> impl Iterator<Item = (&TenantId, &PolicySet)> {
        self.sets.iter().map(|(tenant, set)| (tenant, set.as_ref()))
    }

    /// Returns the policy sets ordered by tenant, starting at `tenant`.
    pub fn sets_starting_at(
        &self,
        tenant: Option<&TenantId>,
    ) -> impl Iterator<Item = (&TenantId, &PolicySet)> {
        let from = tenant.cloned().map_or(Bound::Unbounded, Bound::Included);
        let sets = self.sets.range((from, Bound::Unbounded));
        sets.map(|(tenant, set)| (tenant, set.as_ref()))
    }

    /// Creates the state from stored policy sets, and rebuilds the expiry index.
    #[must_use]
    pub fn from_sets(sets: impl IntoIterator<Item = (TenantId, PolicySet)>) -> Self {
        let mut policies = Self::default();
        for (tenant, set) in sets {
            for (id, policy) in &set.policies {
                if let Some(expires) = policy.spec.expires_at {
                    policies
                        .expiring
                        .insert((UnixNano(expires), tenant.clone(), *id));
                }
            }
            policies.sets.insert(tenant, Arc::new(set));
        }
        policies
    }
}

impl PolicySet {
    /// Finds a policy by number or by name.
    #[must_use]
    pub fn find(&self, reference: &PolicyRef) -> Option<(PolicyId, &Policy)> {
        match reference {
            PolicyRef::Id(id) => self.policies.get(id).map(|policy| (*id, policy.as_ref())),
            PolicyRef::Name(name) => self.find_by_name(name),
        }
    }

    fn find_by_name(&self, name: &str) -> Option<(PolicyId, &Policy)> {
        let mut all = self.policies.iter();
        let found = all.find(|(_, policy)| policy.spec.name == name)?;
        Some((*found.0, found.1.as_ref()))
    }

    /// Returns the specs of all policies in the set.
    pub fn specs(&self) -> impl Iterator<Item = &Spec> {
        self.policies.values().map(|policy| &policy.spec)
    }
}

impl PolicyRef {
    /// Parses a string of digits as a policy number, and anything else as a name. A valid name is never all digits.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        match text.parse() {
            Ok(id) if text.bytes().all(|byte| byte.is_ascii_digit()) => Self::Id(PolicyId(id)),
            _ => Self::Name(text.to_owned()),
        }
    }
}

/// Applies one event to the state. `version` is the revision after the event.
pub(crate) fn apply_event(state: &mut State, event: &Event, at: UnixNano, version: Revision) {
    let policies = &mut state.policies;
    if let Event::Cleared { tenant } = event {
        if let Some(set) = policies.sets.remove(tenant) {
            for (id, policy) in &set.policies {
                remove_from_expiry_index(policies, tenant, *id, Some(policy));
            }
        }
        return;
    }
    let tenant = event.tenant();
    let mut set = policies.sets.get(tenant).cloned().unwrap_or_default();
    let within = Arc::make_mut(&mut set);
    within.version = version;
    match event {
        Event::Created { policy, spec, .. } | Event::Changed { policy, spec, .. } => {
            let before = within.policies.get(policy);
            remove_from_expiry_index(policies, tenant, *policy, before);
            if let Some(expires) = spec.expires_at {
                let expires = UnixNano(expires);
                policies.expiring.insert((expires, tenant.clone(), *policy));
            }
            let next = Policy {
                spec: Spec::clone(spec),
                created_at: before.map_or(at, |before| before.created_at),
                changed_at: at,
                version,
            };
            within.last_id = within.last_id.max(policy.0);
            within.policies.insert(*policy, Arc::new(next));
        }
        Event::Deleted { policy, .. } | Event::Expired { policy, .. } => {
            let gone = within.policies.remove(policy);
            remove_from_expiry_index(policies, tenant, *policy, gone.as_ref());
        }
        Event::Dismissed { kind, .. } => {
            within.dismissed.insert(kind.clone());
        }
        Event::Cleared { .. } => {}
    }
    policies.sets.insert(tenant.clone(), set);
}

fn remove_from_expiry_index(
    policies: &mut Policies,
    tenant: &TenantId,
    id: PolicyId,
    policy: Option<&Arc<Policy>>,
) {
    if let Some(expires) = policy.and_then(|policy| policy.spec.expires_at) {
        let expires = UnixNano(expires);
        policies.expiring.remove(&(expires, tenant.clone(), id));
    }
}
