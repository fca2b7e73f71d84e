//! Describes the events about rule groups and attribute rules.

use std::fmt::{self, Display, Formatter};

use takt_model::attribute_rules::AttributeRule;
use takt_model::rules::RuleGroup;

use super::{describe_attribute_rule, join_with_commas};
use crate::OverrideLayer;
use crate::rules::{Event, RuleChange, RuleType, WrittenRule};

impl Display for Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let owner = match &self.layer {
            OverrideLayer::Defaults => "all tenants".to_owned(),
            OverrideLayer::Tenant(tenant) => tenant.to_string(),
            OverrideLayer::UserConfigurable(tenant) => format!("{tenant} (set by the tenant)"),
        };
        let inherited = match self.layer {
            OverrideLayer::Defaults => "configured",
            _ => "default",
        };
        let title = |rule_type: RuleType, name: &str| match rule_type {
            RuleType::Group => format!("Rule group `{name}` of {owner}"),
            RuleType::Attribute => format!("Attribute rule `{name}` of {owner}"),
        };

        match &self.change {
            RuleChange::Created(rule) => {
                let title = title(rule.rule_type, &rule.name);
                write!(f, "{title} is created: {}", describe_definition(rule))
            }
            RuleChange::Changed(rule) => {
                let title = title(rule.rule_type, &rule.name);
                let definition = describe_definition(rule);
                let ownership = describe_ownership(&self.layer, rule);
                write!(f, "{title} is changed: {definition}{ownership}")
            }
            RuleChange::Deleted { rule_type, name } => {
                write!(f, "{} is deleted", title(*rule_type, name))
            }
            RuleChange::GroupInheritanceSet { replaces_groups } => {
                let verb = if *replaces_groups {
                    "replace"
                } else {
                    "add to"
                };
                write!(f, "The rule groups of {owner} {verb} the inherited ones")
            }
            RuleChange::Exempted { rule } => write!(
                f,
                "The {inherited} attribute rule `{rule}` is turned off for {owner}"
            ),
            RuleChange::ExemptionEnded { rule } => write!(
                f,
                "The {inherited} attribute rule `{rule}` applies to {owner} again"
            ),
            RuleChange::Migrated { gained_rules } => {
                write!(f, "The rules of {owner} are moved out of the overrides")?;
                if gained_rules.is_empty() {
                    return Ok(());
                }
                let names = join_with_commas(gained_rules.iter().map(|it| format!("`{it}`")));
                write!(f, ", and these default attribute rules now apply: {names}")
            }
            RuleChange::GainedRulesAcknowledged => write!(
                f,
                "The default attribute rules that {owner} has gained are acknowledged"
            ),
            RuleChange::Cleared => write!(f, "The rules and exemptions of {owner} are deleted"),
        }
    }
}

/// Says who owns a tenant's attribute rule after a change, which may have changed nothing else.
fn describe_ownership(layer: &OverrideLayer, rule: &WrittenRule) -> &'static str {
    if rule.rule_type != RuleType::Attribute || layer.tenant().is_none() {
        ""
    } else if rule.set_by_lead {
        " The rule is a team lead's, so a lead can change or delete it."
    } else {
        " The rule is an operator's, so a team lead cannot change or delete it."
    }
}

/// Describes an attribute rule in words, and a group by the names of its rules. Returns a definition
/// of a newer version as it is stored.
fn describe_definition(rule: &WrittenRule) -> String {
    let described =
        match rule.rule_type {
            RuleType::Group => RuleGroup::from_json(&rule.definition)
                .ok()
                .map(|group| match group.rules.as_slice() {
                    [] => "no rules".to_owned(),
                    rules => join_with_commas(rules.iter().map(|it| format!("`{}`", it.name()))),
                }),
            RuleType::Attribute => {
                let parsed = AttributeRule::from_json(&rule.definition).ok();
                parsed.map(|parsed| describe_attribute_rule(&parsed))
            }
        };
    described.unwrap_or_else(|| rule.definition.clone())
}
