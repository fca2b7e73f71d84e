//! Stored form of rule groups and attribute rules.

use takt_control_wire::takt::control::log::v1 as stored;
use takt_control_wire::takt::control::log::v1::rule_event::Event as Kind;
use takt_domain::OverrideLayer;
use takt_domain::rules::{
    Event, Inheritance, RuleChange, RuleList, RuleSet, RuleType, StoredRule, WrittenRule,
};

use super::DecodeError;
use super::mapping::{Row, Stored, field, message, names, required};

names! { RuleType = RuleType { Group, Attribute } }

message! { WrittenRule = RuleWritten { rule_type, name, definition, set_by_lead } }
message! { RuleList = StoredRuleList { version; by_name = rules } }

impl Stored<stored::RuleEvent> for Event {
    fn to_stored(&self) -> stored::RuleEvent {
        let event = match self.change.clone() {
            RuleChange::Created(rule) => Kind::Created(rule.to_stored()),
            RuleChange::Changed(rule) => Kind::Changed(rule.to_stored()),
            RuleChange::Deleted { rule_type, name } => Kind::Deleted(stored::RuleDeleted {
                rule_type: rule_type.to_stored(),
                name,
            }),
            RuleChange::GroupInheritanceSet { replaces_groups } => {
                Kind::GroupInheritanceSet(stored::GroupInheritanceSet { replaces_groups })
            }
            RuleChange::Exempted { rule } => Kind::Exempted(stored::ExemptionChanged { rule }),
            RuleChange::ExemptionEnded { rule } => {
                Kind::ExemptionEnded(stored::ExemptionChanged { rule })
            }
            RuleChange::Migrated { gained_rules } => Kind::Migrated(stored::RulesMigrated {
                gained_rules: gained_rules.into_iter().collect(),
            }),
            RuleChange::GainedRulesAcknowledged => {
                Kind::GainedRulesAcknowledged(stored::GainedRulesAcknowledged {})
            }
            RuleChange::Cleared => Kind::Cleared(stored::RulesCleared {}),
        };
        let (tenant, user_configurable) = self.layer.to_stored();
        stored::RuleEvent {
            tenant,
            user_configurable,
            event: Some(event),
        }
    }

    fn from_stored(event: stored::RuleEvent) -> Result<Self, DecodeError> {
        let change = match event.event.ok_or(DecodeError::UnknownKind)? {
            Kind::Created(rule) => RuleChange::Created(field("created", rule)?),
            Kind::Changed(rule) => RuleChange::Changed(field("changed", rule)?),
            Kind::Deleted(deleted) => RuleChange::Deleted {
                rule_type: field("rule_type", deleted.rule_type)?,
                name: deleted.name,
            },
            Kind::GroupInheritanceSet(set) => RuleChange::GroupInheritanceSet {
                replaces_groups: set.replaces_groups,
            },
            Kind::Exempted(changed) => RuleChange::Exempted { rule: changed.rule },
            Kind::ExemptionEnded(changed) => RuleChange::ExemptionEnded { rule: changed.rule },
            Kind::Migrated(migrated) => RuleChange::Migrated {
                gained_rules: migrated.gained_rules.into_iter().collect(),
            },
            Kind::GainedRulesAcknowledged(_) => RuleChange::GainedRulesAcknowledged,
            Kind::Cleared(_) => RuleChange::Cleared,
        };
        let layer = field("tenant", (event.tenant, event.user_configurable))?;
        Ok(Self { layer, change })
    }
}

impl Row<stored::StoredRule> for StoredRule {
    type Key = String;

    fn to_row(&self, name: &String) -> stored::StoredRule {
        stored::StoredRule {
            name: name.clone(),
            definition: self.definition.to_string(),
            set_by_lead: self.set_by_lead,
            version: self.version.to_stored(),
        }
    }

    fn from_row(row: stored::StoredRule) -> Result<(String, Self), DecodeError> {
        let rule = Self {
            definition: row.definition.into(),
            set_by_lead: row.set_by_lead,
            version: field("version", row.version)?,
        };
        Ok((row.name, rule))
    }
}

impl Row<stored::StoredRuleSet> for RuleSet {
    type Key = OverrideLayer;

    fn to_row(&self, layer: &OverrideLayer) -> stored::StoredRuleSet {
        let (tenant, user_configurable) = layer.to_stored();
        stored::StoredRuleSet {
            tenant,
            user_configurable,
            groups: self.groups.to_stored(),
            attribute_rules: self.attribute_rules.to_stored(),
            replaces_groups: self.inheritance.replaces_groups,
            exemptions: self.inheritance.exemptions.iter().cloned().collect(),
            gained_rules: self.inheritance.gained_rules.iter().cloned().collect(),
            inheritance_version: self.inheritance.version.to_stored(),
        }
    }

    fn from_row(row: stored::StoredRuleSet) -> Result<(OverrideLayer, Self), DecodeError> {
        let set = Self {
            groups: field("groups", row.groups)?,
            attribute_rules: field("attribute_rules", row.attribute_rules)?,
            inheritance: Inheritance {
                replaces_groups: row.replaces_groups,
                exemptions: row.exemptions.into_iter().collect(),
                gained_rules: row.gained_rules.into_iter().collect(),
                version: field("inheritance_version", row.inheritance_version)?,
            },
        };
        Ok((field("tenant", (row.tenant, row.user_configurable))?, set))
    }
}
