//! Rule groups and attribute rules (ADR 157).
//!
//! Each rule belongs to a *scope*, which has the same names as a layer of overrides. A definition is
//! stored as the canonical JSON that was valid when it was set.

mod apply;
mod decide;
mod effective;
mod upgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use derive_more::Display;
use takt_model::attribute_rules::AttributeRule;
use takt_model::{Revision, Secret};

use crate::RejectionKind::{Conflict, Invalid, NotFound};
use crate::details::rejections;
use crate::{OverrideLayer, ResourceKey, ResourceKind, State};

pub(crate) use apply::apply_event;
pub(crate) use decide::{acknowledge_gained_rules, decide, tenant_cleanup_events};
pub(crate) use effective::adds_alerting_rules;
pub use effective::{
    EffectiveRule, effective_attribute_rules, effective_rules, find_rule, harmful_effects,
    stored_rules,
};
pub(crate) use upgrade::{RESOURCES_LEVEL, migration_events};

/// The two kinds of named rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Display)]
pub enum RuleType {
    #[display("rule group")]
    Group,
    #[display("attribute rule")]
    Attribute,
}

impl RuleType {
    /// Returns the key of the rule `name` of a scope. An empty name stands for all of its rules.
    #[must_use]
    pub fn resource_key(self, layer: &OverrideLayer, name: &str) -> ResourceKey {
        let resource = match (self, layer) {
            (Self::Group, OverrideLayer::UserConfigurable(_)) => ResourceKind::UserRuleGroup,
            (Self::Group, _) => ResourceKind::RuleGroup,
            (Self::Attribute, _) => ResourceKind::AttributeRule,
        };
        ResourceKey {
            resource,
            tenant: layer.tenant().cloned(),
            name: name.to_owned(),
        }
    }
}

/// The rules of one scope.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RuleSet {
    pub groups: RuleList,
    pub attribute_rules: RuleList,
    pub inheritance: Inheritance,
}

impl RuleSet {
    #[must_use]
    pub fn list(&self, rule_type: RuleType) -> &RuleList {
        match rule_type {
            RuleType::Group => &self.groups,
            RuleType::Attribute => &self.attribute_rules,
        }
    }

    fn list_mut(&mut self, rule_type: RuleType) -> &mut RuleList {
        match rule_type {
            RuleType::Group => &mut self.groups,
            RuleType::Attribute => &mut self.attribute_rules,
        }
    }
}

/// The rules of one type in one scope.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RuleList {
    pub by_name: BTreeMap<String, StoredRule>,
    /// Revision of the last change to any rule of the list.
    pub version: Revision,
}

/// A rule group or an attribute rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRule {
    /// A JSON object.
    pub definition: Arc<str>,
    /// Whether a team lead made the last change. A lead can change only such a rule.
    pub set_by_lead: bool,
    pub version: Revision,
}

/// The exceptions to the inheritance of rules in one scope.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Inheritance {
    /// Whether only the scope's own rule groups apply.
    pub replaces_groups: bool,
    /// Names of the inherited attribute rules that do not apply.
    pub exemptions: BTreeSet<String>,
    /// Names of the default attribute rules that the tenant gained in the upgrade, until an operator
    /// acknowledges them.
    pub gained_rules: BTreeSet<String>,
    /// Revision of the last change to these fields.
    pub version: Revision,
}

impl Inheritance {
    /// Whether any event has set these fields. From then on, the rules that release 0.3.0 stored in
    /// the scope's overrides do not apply.
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        self.version > Revision(0)
    }
}

/// Returns the key of a scope's [`Inheritance`].
#[must_use]
pub fn inheritance_key(layer: &OverrideLayer) -> ResourceKey {
    ResourceKey {
        resource: ResourceKind::RuleInheritance,
        ..layer.resource_key()
    }
}

/// Returns the rules that are set in a scope. Until the upgrade has moved them, they are read from
/// its overrides.
#[must_use]
pub fn rule_set(state: &State, layer: &OverrideLayer) -> Arc<RuleSet> {
    match upgrade::unmigrated_overrides(state, layer) {
        Some(values) => Arc::new(upgrade::read_rule_set(values, values.version)),
        None => state.rules.get(layer).cloned().unwrap_or_default(),
    }
}

/// An atomic change to the rules of one scope.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    pub layer: OverrideLayer,
    pub change: RulesCommand,
    /// Expected version of the rule, the list or the [`Inheritance`] that the command changes.
    pub if_match: Option<Revision>,
    /// Whether the caller has only the rights of a team lead.
    pub by_lead: bool,
    /// The attribute rules of the leader's configuration.
    pub configured: Vec<AttributeRule>,
    /// A random value. It becomes the secret for hashes if a new rule needs one.
    pub hash_secret: Secret,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RulesCommand {
    Create {
        rule_type: RuleType,
        definition: String,
    },
    /// Replaces the rule that the definition names.
    Update {
        rule_type: RuleType,
        definition: String,
    },
    Delete {
        rule_type: RuleType,
        name: String,
    },
    /// Replaces all rule groups. Unless `inherit` is set, only these apply afterwards.
    ReplaceGroups {
        definitions: Vec<String>,
        inherit: bool,
    },
    ReplaceAttributeRules {
        definitions: Vec<String>,
    },
    SetGroupInheritance {
        replaces_groups: bool,
    },
    /// Turns off the inherited attribute rule `name`.
    Exempt {
        name: String,
    },
    EndExemption {
        name: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    pub layer: OverrideLayer,
    pub change: RuleChange,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RuleChange {
    Created(WrittenRule),
    Changed(WrittenRule),
    Deleted {
        rule_type: RuleType,
        name: String,
    },
    GroupInheritanceSet {
        replaces_groups: bool,
    },
    Exempted {
        rule: String,
    },
    ExemptionEnded {
        rule: String,
    },
    /// Copies the rules out of the scope's overrides. The event does not repeat them, because those
    /// of all tenants might not fit into one entry of the log.
    Migrated {
        gained_rules: BTreeSet<String>,
    },
    GainedRulesAcknowledged,
    /// The tenant was deleted.
    Cleared,
}

/// A rule as a command has set it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrittenRule {
    pub rule_type: RuleType,
    pub name: String,
    pub definition: String,
    pub set_by_lead: bool,
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn affected_resource(&self) -> ResourceKey {
        match &self.change {
            RuleChange::Created(rule) | RuleChange::Changed(rule) => {
                rule.rule_type.resource_key(&self.layer, &rule.name)
            }
            RuleChange::Deleted { rule_type, name } => rule_type.resource_key(&self.layer, name),
            RuleChange::GroupInheritanceSet { .. }
            | RuleChange::Exempted { .. }
            | RuleChange::ExemptionEnded { .. }
            | RuleChange::Migrated { .. }
            | RuleChange::GainedRulesAcknowledged
            | RuleChange::Cleared => inheritance_key(&self.layer),
        }
    }

    /// Returns the resources that the event may change.
    pub(crate) fn changed_resources(&self) -> Vec<ResourceKey> {
        let mut keys = vec![self.affected_resource()];
        if matches!(
            self.change,
            RuleChange::Migrated { .. } | RuleChange::Cleared
        ) {
            keys.push(RuleType::Group.resource_key(&self.layer, ""));
            keys.push(RuleType::Attribute.resource_key(&self.layer, ""));
        }
        keys
    }
}

rejections! {
    pub enum RuleCommandError;

    #[error("this scope has no {rule_type} `{name:.256}`; an inherited one belongs to the scope that sets it")]
    Unknown { rule_type: RuleType, name: String } => NotFound.into_field_details("name", "RULE_UNKNOWN"),
    #[error("this scope inherits no attribute rule `{0:.64}`; list the rules with `takt ctl attribute-rules list`")]
    NotInherited(String) => NotFound.into_field_details("name", "RULE_UNKNOWN"),
    #[error("the {rule_type} `{name}` already exists; update it, or choose another name")]
    Exists { rule_type: RuleType, name: String } => Conflict.into_field_details("definition", "RULE_EXISTS"),
    #[error("{0}")]
    Unfit(String) => Invalid.into_details("RULE_INVALID"),
    #[error("an operator has set the rule `{0:.64}`, so a team lead cannot change, remove or turn it off")]
    Protected(String) => Conflict.into_details("RULE_PROTECTED"),
}
