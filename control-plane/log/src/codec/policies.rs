//! Stored form of sampling policies. A policy's specification is already a protobuf message, and is stored unchanged.

use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::policies::{Event, Policies, Policy, PolicyId, PolicySet, Spec, normalise_policy};
use takt_model::TenantId;

use super::DecodeError;
use super::mapping::{Row, Stored, field, row, variants};

variants! { Event = PolicyEvent { event: policy_event::Event } {
    Created = PolicyCreated { tenant, policy, spec }
    Changed = PolicyChanged { tenant, policy, spec, fields }
    Deleted = PolicyDeleted { tenant, policy, name }
    Expired = PolicyExpired { tenant, policy, name }
    Cleared = PoliciesCleared { tenant }
    Dismissed = RecommendationDismissed { tenant, kind }
} }

row! { Policy, policy: PolicyId = StoredPolicy { spec, created_at, changed_at, version } }
row! { PolicySet, tenant: TenantId = StoredPolicySet { policies, version, dismissed; last_id = last } }

impl Stored<Option<stored::PolicySpec>> for Spec {
    fn to_stored(&self) -> Option<stored::PolicySpec> {
        Some(self.clone())
    }

    fn from_stored(spec: Option<stored::PolicySpec>) -> Result<Self, DecodeError> {
        Ok(normalise_policy(spec)?)
    }
}

impl Stored<i32> for stored::PolicyField {
    fn to_stored(&self) -> i32 {
        (*self).into()
    }

    fn from_stored(number: i32) -> Result<Self, DecodeError> {
        number.try_into().map_err(|_| DecodeError::UnknownKind)
    }
}

impl Stored<stored::Policies> for Policies {
    fn to_stored(&self) -> stored::Policies {
        let sets = self.sets();
        stored::Policies {
            sets: sets.map(|(tenant, set)| set.to_row(tenant)).collect(),
        }
    }

    fn from_stored(policies: stored::Policies) -> Result<Self, DecodeError> {
        let sets = policies.sets.into_iter().map(Row::from_row);
        Ok(Self::from_sets(sets.collect::<Result<Vec<_>, _>>()?))
    }
}
