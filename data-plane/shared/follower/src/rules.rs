//! Adds the rule groups and attribute rules of a scope to the limits that it inherits (ADR 157).

use std::sync::Arc;

use bytes::Bytes;
use takt_model::attribute_rules::{AttributeRule, AttributeRules, CompiledAttributeRule};
use takt_model::rules::RuleGroup;
use takt_model::{Limits, RuleGroups, combine_attribute_rules, combine_groups};
use takt_wire::takt::admin::v1::row::Row;
use takt_wire::takt::admin::v1::{Resource, RuleInheritance};

use crate::ResourceRows;
use crate::access::decode_row;

/// The kinds of resources that affect a tenant's rules.
pub(crate) const RULE_RESOURCES: [Resource; 4] = [
    Resource::RuleGroup,
    Resource::UserRuleGroup,
    Resource::AttributeRule,
    Resource::RuleInheritance,
];

/// Name of the scope that a tenant sets for itself. The other scopes have an empty name.
const USER_CONFIGURABLE: &str = "user-configurable";

/// Whether a tenant has any rules or exemptions of its own.
pub(crate) fn has_rules(rows: &ResourceRows, tenant: &str) -> bool {
    let mut kinds = RULE_RESOURCES.into_iter();
    kinds.any(|kind| rows.by_tenant(kind, tenant).next().is_some())
}

/// Whether the rules that release 0.3.0 has stored in this layer of overrides have moved out of it.
pub(crate) fn is_migrated(rows: &ResourceRows, tenant: &str, layer: &str) -> bool {
    rows.get(Resource::RuleInheritance, tenant, layer).is_some()
}

/// Adds the rules of `tenant` to the inherited `limits`. An empty `tenant` selects the defaults.
pub(crate) fn add_rules(rows: &ResourceRows, tenant: &str, limits: &mut Limits) {
    let scopes = [
        (Resource::RuleGroup, ""),
        (Resource::UserRuleGroup, USER_CONFIGURABLE),
    ];
    for (kind, scope) in scopes {
        let own = read_groups(rows, kind, tenant);
        let replaces = read_inheritance(rows, tenant, scope).replaces_groups;
        let groups = combine_groups(limits.rules.to_vec(), own, replaces, |it| {
            it.qualified_name()
        });
        limits.rules = RuleGroups::combined(groups);
    }

    // Without a rule that it cannot apply, this process would store values that must be removed.
    match add_attribute_rules(rows, tenant, &limits.attribute_rules) {
        Ok(rules) => limits.attribute_rules = rules,
        Err(error) => {
            tracing::warn!(
                tenant,
                error,
                "rejecting spans, because this process cannot apply the attribute rules"
            );
            limits.attribute_rules = AttributeRules::unsupported();
        }
    }
}

fn read_inheritance(rows: &ResourceRows, tenant: &str, scope: &str) -> RuleInheritance {
    let row = rows.get(Resource::RuleInheritance, tenant, scope);
    match row.map(decode_row) {
        Some(Ok(Some(Row::RuleInheritance(inheritance)))) => inheritance,
        _ => RuleInheritance::default(),
    }
}

/// Returns the groups of one scope. Logs and skips a group that this version cannot read.
fn read_groups(rows: &ResourceRows, kind: Resource, tenant: &str) -> Vec<Arc<RuleGroup>> {
    let mut groups = Vec::new();
    for (key, row) in rows.by_tenant(kind, tenant) {
        match parse_group(row) {
            Ok(group) => groups.push(Arc::new(group)),
            Err(error) => tracing::warn!(
                tenant,
                group = key.name,
                error,
                "ignoring a rule group that this process cannot read; upgrade this process"
            ),
        }
    }
    groups
}

fn parse_group(row: &Bytes) -> Result<RuleGroup, String> {
    let Ok(Some(Row::RuleGroup(group))) = decode_row(row) else {
        return Err("the group cannot be decoded".to_owned());
    };
    RuleGroup::from_json(&group.definition).map_err(|error| error.to_string())
}

fn add_attribute_rules(
    rows: &ResourceRows,
    tenant: &str,
    inherited: &AttributeRules,
) -> Result<AttributeRules, String> {
    let own = rows.by_tenant(Resource::AttributeRule, tenant);
    let own = own.map(|(_, row)| parse_attribute_rule(row));
    let own = own.collect::<Result<Vec<_>, _>>()?;
    let exemptions = read_inheritance(rows, tenant, "").exemptions;
    if inherited.is_unsupported() || (own.is_empty() && exemptions.is_empty()) {
        return Ok(inherited.clone());
    }

    let is_exempt = |rule: &CompiledAttributeRule| exemptions.contains(&rule.name);
    let rules = combine_attribute_rules(inherited.as_slice().to_vec(), own, is_exempt);
    let rules = AttributeRules::combined(rules);
    match rules.compile() {
        true => Ok(rules),
        false => Err("a pattern does not compile, or there are too many rules".to_owned()),
    }
}

fn parse_attribute_rule(row: &Bytes) -> Result<CompiledAttributeRule, String> {
    let Ok(Some(Row::AttributeRule(rule))) = decode_row(row) else {
        return Err("a rule cannot be decoded".to_owned());
    };
    CompiledAttributeRule::new(
        AttributeRule::from_json(&rule.definition)?,
        rule.set_by_lead,
    )
}

#[cfg(test)]
mod tests;
