//! The settings that an undo restores, and their values in a state.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use super::{Conflict, Obstacle};
use crate::access::{IssuerSpec, Name, PolicySpec};
use crate::ledger::credit::CreditStatus;
use crate::ledger::rate_card::RateCardPrices;
use crate::ledger::{BillingPeriod, BillingTerms, CardName, Currency, EffectiveDate};
use crate::nodes::{NodeName, NodeStatus};
use crate::policies::{self, PolicyId};
use crate::ring::{RingKind, RingSettings};
use crate::rules::{RuleType, rule_set};
use crate::{OverrideLayer, ResourceKey, ResourceKind, State, TenantStatus, tenants};

/// The smallest part of a resource that commands change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Setting {
    DisplayName(TenantId),
    Label(TenantId, String),
    TenantField(TenantId, tenants::Field),
    Suspension(TenantId),
    Deletion(TenantId),
    Override(OverrideLayer, String),
    Rule(OverrideLayer, RuleType, String),
    /// Whether a scope's rule groups replace the inherited ones.
    GroupReplacement(OverrideLayer),
    Exemption(OverrideLayer, String),
    /// A sampling policy, with its name at the time of the change.
    SamplingPolicy(TenantId, PolicyId, String),
    AccessPolicy(Name),
    Token(Name),
    Issuer(Name),
    Licence(String),
    RateCard(CardName),
    Prices(CardName, EffectiveDate),
    Terms(TenantId, BillingPeriod),
    Credit(TenantId, Uuid),
    Commitment(TenantId, Uuid),
    /// A manual ledger entry, by its number.
    Adjustment(TenantId, u64),
    Ring(RingKind),
    Draining(NodeName),
}

/// The value of a [`Setting`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// The setting does not exist, or is not in effect.
    Unset,
    /// The setting is in effect, and has nothing else that can change.
    Set,
    /// The time of a tenant's deletion, which tells it apart from others. They can differ in their
    /// grace periods.
    DeletedAt(UnixNano),
    Text(String),
    TenantField(tenants::FieldValue),
    Rule {
        definition: String,
        set_by_lead: bool,
    },
    SamplingPolicy(Box<policies::Spec>),
    AccessPolicy(Arc<PolicySpec>),
    /// The ID of a token, which tells it apart from others that had its name.
    Token(Uuid),
    Issuer(Arc<IssuerSpec>),
    /// The `Prices` of a rate card, by their first day.
    RateCard(BTreeMap<EffectiveDate, Value>),
    Prices(Currency, RateCardPrices),
    Terms(Arc<BillingTerms>),
    Ring(RingSettings),
}

impl Value {
    pub(super) fn flag(is_set: bool) -> Self {
        if is_set { Self::Set } else { Self::Unset }
    }

    pub(super) fn text(text: &str) -> Self {
        Self::Text(text.to_owned())
    }

    /// Omits the byte rate of a budget in money, because Takt recomputes it when prices change.
    pub(super) fn sampling_policy(spec: &policies::Spec) -> Self {
        let mut spec = Box::new(spec.clone());
        if spec.max_amount_per_month.is_some() {
            spec.max_bytes_per_second = None;
        }
        Self::SamplingPolicy(spec)
    }
}

const PURGED: Obstacle = Obstacle {
    reason: "Takt has begun to purge the tenant's traces.",
    remedy: "Create a tenant with another ID.",
};
const CREDIT_USED: Obstacle = Obstacle {
    reason: "A final invoice has used the credit.",
    remedy: "Void that invoice first, or void the rest of the credit.",
};
const COMMITMENT_BILLED: Obstacle = Obstacle {
    reason: "The commitment has been billed.",
    remedy: "Void its invoice first, or refund the rest as a credit.",
};

impl Setting {
    /// Returns the setting's value in `state`.
    pub(super) fn read(&self, state: &State) -> Value {
        self.find(state).unwrap_or(Value::Unset)
    }

    fn find(&self, state: &State) -> Option<Value> {
        let tenant = |id: &TenantId| state.tenants.get(id);
        let (access, ledger) = (&state.access, &state.ledger);
        Some(match self {
            Self::DisplayName(id) => Value::text(&tenant(id)?.display_name),
            Self::Label(id, key) => Value::text(tenant(id)?.labels.get(key)?),
            Self::TenantField(id, field) => Value::TenantField(field.read(tenant(id)?)),
            Self::Suspension(id) => match &tenant(id)?.status {
                TenantStatus::Suspended { reason } => Value::text(reason),
                TenantStatus::Deleting(purge) => Value::text(purge.suspension.as_ref()?),
                TenantStatus::Active | TenantStatus::Deleted => Value::Unset,
            },
            Self::Deletion(id) => match &tenant(id)?.status {
                TenantStatus::Deleting(purge) => Value::DeletedAt(purge.deleted_at),
                TenantStatus::Deleted => Value::Set,
                TenantStatus::Active | TenantStatus::Suspended { .. } => Value::Unset,
            },
            Self::Override(layer, name) => {
                Value::text(state.overrides.get(layer)?.fields.get(name)?)
            }
            Self::Rule(layer, rule_type, name) => {
                let set = rule_set(state, layer);
                let rule = set.list(*rule_type).by_name.get(name)?;
                Value::Rule {
                    definition: rule.definition.to_string(),
                    set_by_lead: rule.set_by_lead,
                }
            }
            Self::GroupReplacement(layer) => {
                Value::flag(rule_set(state, layer).inheritance.replaces_groups)
            }
            Self::Exemption(layer, name) => {
                Value::flag(rule_set(state, layer).inheritance.exemptions.contains(name))
            }
            Self::SamplingPolicy(id, policy, name) => {
                let (_, spec) = find_sampling_policy(state, id, *policy, name)?;
                Value::sampling_policy(spec)
            }
            Self::AccessPolicy(name) => {
                Value::AccessPolicy(Arc::clone(&access.policies().get(name)?.spec))
            }
            Self::Token(name) => Value::Token(access.tokens().get(name)?.spec.id),
            Self::Issuer(name) => Value::Issuer(Arc::clone(&access.issuers().get(name)?.spec)),
            Self::Licence(id) => Value::text(&state.licences.rows.get(id)?.envelope),
            Self::RateCard(name) => {
                let card = ledger.cards.get(name)?;
                let lists = card.lists.iter();
                let lists =
                    lists.map(|(from, list)| (*from, Value::Prices(card.currency, list.clone())));
                Value::RateCard(lists.collect())
            }
            Self::Prices(name, from) => {
                let card = ledger.cards.get(name)?;
                Value::Prices(card.currency, card.lists.get(from)?.clone())
            }
            Self::Terms(id, from) => {
                Value::Terms(Arc::clone(ledger.tenant_ledger(id).terms.get(from)?))
            }
            Self::Credit(id, credit) => {
                let credit = ledger.tenant_ledger(id).credits.get(credit)?;
                Value::flag(credit.status == CreditStatus::Active)
            }
            Self::Commitment(id, commitment) => Value::flag(
                ledger
                    .tenant_ledger(id)
                    .commitments
                    .contains_key(commitment),
            ),
            Self::Adjustment(id, number) => {
                Value::flag(!ledger.tenant_ledger(id).reversed.contains_key(number))
            }
            // A ring cannot be deleted, so its first settings give way to the defaults.
            Self::Ring(ring) => {
                let ring = state.ring.by_purpose.get(ring);
                Value::Ring(ring.map(|ring| ring.spec).unwrap_or_default())
            }
            Self::Draining(node) => {
                Value::flag(state.nodes.by_name.get(node)?.status == NodeStatus::Draining)
            }
        })
    }

    /// Returns the value that the setting has until an event writes it, if that value is known.
    pub(super) fn initial_value(&self, now: &State) -> Option<Value> {
        match self {
            // A rule that no event created was moved out of the overrides of release 0.3.0, which
            // still have it.
            Self::Rule(..) => self.find(&State {
                overrides: now.overrides.clone(),
                ..State::default()
            }),
            Self::TenantField(_, field) => Some(Value::TenantField(field.initial_value())),
            _ => Some(Value::Unset),
        }
    }

    /// Returns whether both are one setting. A sampling policy stays the same when it is renamed.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::SamplingPolicy(tenant, id, _), Self::SamplingPolicy(of, other_id, _)) => {
                tenant == of && id == other_id
            }
            _ => self == other,
        }
    }

    /// Returns whether writing one of the two settings can change the other.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        match (self, other) {
            (
                Self::SamplingPolicy(tenant, id, name),
                Self::SamplingPolicy(of, its_id, its_name),
            ) => tenant == of && (id == its_id || name == its_name),
            (Self::RateCard(card), Self::Prices(of, _))
            | (Self::Prices(of, _), Self::RateCard(card)) => card == of,
            _ => self == other,
        }
    }

    /// Returns the tenant whose deletion freezes the setting. Billing continues after a deletion.
    fn living_tenant(&self) -> Option<&TenantId> {
        match self {
            Self::DisplayName(tenant)
            | Self::Label(tenant, _)
            | Self::TenantField(tenant, _)
            | Self::Suspension(tenant)
            | Self::Deletion(tenant)
            | Self::SamplingPolicy(tenant, ..) => Some(tenant),
            Self::Override(layer, _)
            | Self::Rule(layer, ..)
            | Self::GroupReplacement(layer)
            | Self::Exemption(layer, _) => layer.tenant(),
            Self::AccessPolicy(_)
            | Self::Token(_)
            | Self::Issuer(_)
            | Self::Licence(_)
            | Self::RateCard(_)
            | Self::Prices(..)
            | Self::Terms(..)
            | Self::Credit(..)
            | Self::Commitment(..)
            | Self::Adjustment(..)
            | Self::Ring(_)
            | Self::Draining(_) => None,
        }
    }

    /// Returns what has happened since that no undo can take back.
    pub(super) fn obstacle(&self, state: &State) -> Option<Obstacle> {
        match self {
            Self::Credit(tenant, id) => {
                let credit = state.ledger.tenant_ledger(tenant).credits.get(id)?;
                let is_used = credit.remaining != credit.grant.amount;
                (is_used && credit.status == CreditStatus::Active).then_some(CREDIT_USED)
            }
            Self::Commitment(tenant, id) => {
                let made = state.ledger.tenant_ledger(tenant).commitments.get(id)?;
                let is_billed = !made.unbilled || made.remaining != made.promise.amount;
                is_billed.then_some(COMMITMENT_BILLED)
            }
            _ => match &state.tenants.get(self.living_tenant()?)?.status {
                TenantStatus::Deleted => Some(PURGED),
                TenantStatus::Deleting(purge) if purge.blocks > 0 => Some(PURGED),
                TenantStatus::Deleting(_)
                | TenantStatus::Active
                | TenantStatus::Suspended { .. } => None,
            },
        }
    }

    /// Returns the deletion of the setting's tenant, which must be undone first.
    pub(super) fn tenant_deletion(&self, state: &State) -> Option<Conflict> {
        let tenant = self.living_tenant()?;
        let setting = Self::Deletion(tenant.clone());
        (setting != *self && setting.read(state) != Value::Unset).then(|| Conflict {
            resource: ResourceKey::for_tenant(ResourceKind::Tenant, tenant),
            setting,
        })
    }

    /// Returns the settings that cannot exist without this one.
    pub(super) fn dependants(&self, state: &State) -> Vec<Conflict> {
        match self {
            Self::AccessPolicy(policy) => {
                let tokens = state.access.token_names_for_policy(policy);
                let tokens = tokens.map(|name| Conflict {
                    resource: ResourceKey::named(ResourceKind::Token, name.as_str()),
                    setting: Self::Token(name.clone()),
                });
                tokens.collect()
            }
            Self::Prices(card, from) => {
                let terms = state.ledger.terms_needing_prices(card, *from);
                let terms = terms.map(|(tenant, period)| Conflict {
                    resource: ResourceKey::for_tenant(ResourceKind::Account, tenant),
                    setting: Self::Terms(tenant.clone(), period),
                });
                terms.collect()
            }
            _ => Vec::new(),
        }
    }
}

/// Finds a sampling policy by its number. If it was deleted, finds a newer policy with its name,
/// because restoring a policy gives it a new number.
pub(super) fn find_sampling_policy<'a>(
    state: &'a State,
    tenant: &TenantId,
    id: PolicyId,
    name: &str,
) -> Option<(PolicyId, &'a policies::Spec)> {
    let mut all = state.policies.for_tenant(tenant)?.policies.iter();
    let (id, policy) =
        all.find(|(other, policy)| **other == id || (**other > id && policy.spec.name == name))?;
    Some((*id, &policy.spec))
}
