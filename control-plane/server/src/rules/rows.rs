//! Finds and lists the rows of rule groups, attribute rules and their inheritance.
//!
//! Rules that are still among the overrides have no rows, because processes read them from there.

use std::ops::Bound;

use takt_control_wire::takt::admin::v1::row::Row;
use takt_domain::overrides::USER_CONFIGURABLE;
use takt_domain::rules::{EffectiveRule, RuleSet, RuleType, inheritance_key};
use takt_domain::{OverrideLayer, ResourceKey, ResourceKind, State};
use takt_model::TenantId;

use super::{attribute_rule_to_wire, group_to_wire, inheritance_to_wire};

/// Returns the row of a resource of one of the four kinds for rules, if it exists.
pub(crate) fn find(state: &State, key: &ResourceKey) -> Option<Row> {
    let layer = scope_of(key)?;
    let set = state.rules.get(&layer)?;
    if key.resource == ResourceKind::RuleInheritance {
        let inheritance = Some(&set.inheritance).filter(|it| it.is_recorded())?;
        return Some(Row::RuleInheritance(inheritance_to_wire(inheritance)));
    }

    let rule_type = rule_type_of(key.resource);
    let rule = EffectiveRule {
        name: key.name.clone(),
        source: Some(layer),
        rule: set.list(rule_type).by_name.get(&key.name)?.clone(),
    };
    Some(match rule_type {
        RuleType::Group => Row::RuleGroup(group_to_wire(rule)),
        RuleType::Attribute => Row::AttributeRule(attribute_rule_to_wire(rule)),
    })
}

/// Returns the keys of up to `limit` resources of one of the four kinds, starting after the key
/// `after`. If `tenant` is set, returns only that tenant's resources.
pub(crate) fn list_keys(
    state: &State,
    resource: ResourceKind,
    tenant: Option<&TenantId>,
    after: Option<&ResourceKey>,
    limit: usize,
) -> Vec<ResourceKey> {
    let after = after.and_then(|key| Some((scope_of(key)?, &key.name)));
    let ranges = match (tenant, &after) {
        (Some(tenant), _) => {
            let [_, own @ ..] = OverrideLayer::for_tenant(tenant);
            Vec::from(own.map(|it| (Bound::Included(it.clone()), Bound::Included(it))))
        }
        (None, Some((layer, _))) => vec![(Bound::Included(layer.clone()), Bound::Unbounded)],
        (None, None) => vec![(Bound::Unbounded, Bound::Unbounded)],
    };

    let mut page = Vec::new();
    for range in ranges {
        for (layer, set) in state.rules.range::<_, OverrideLayer>(range) {
            let is_next = |key: &ResourceKey| {
                let after = after.as_ref();
                after.is_none_or(|(scope, name)| (layer, &key.name) > (scope, *name))
            };
            let keys = keys_of(resource, layer, set).into_iter().filter(is_next);
            page.extend(keys.take(limit - page.len()));
            if page.len() == limit {
                return page;
            }
        }
    }
    page
}

/// Returns the keys of a scope's resources of one kind, sorted by name.
fn keys_of(resource: ResourceKind, layer: &OverrideLayer, set: &RuleSet) -> Vec<ResourceKey> {
    if resource == ResourceKind::RuleInheritance {
        let is_recorded = set.inheritance.is_recorded();
        return Vec::from_iter(is_recorded.then(|| inheritance_key(layer)));
    }
    let rule_type = rule_type_of(resource);
    let names = set.list(rule_type).by_name.keys();
    let keys = names.map(|name| rule_type.resource_key(layer, name));
    keys.filter(|key| key.resource == resource).collect()
}

fn rule_type_of(resource: ResourceKind) -> RuleType {
    match resource {
        ResourceKind::AttributeRule => RuleType::Attribute,
        _ => RuleType::Group,
    }
}

fn scope_of(key: &ResourceKey) -> Option<OverrideLayer> {
    let is_user_configurable = match (key.resource, key.name.as_str()) {
        (ResourceKind::UserRuleGroup, _) | (ResourceKind::RuleInheritance, USER_CONFIGURABLE) => {
            true
        }
        (ResourceKind::RuleInheritance, name) if !name.is_empty() => return None,
        _ => false,
    };
    match (key.tenant.clone(), is_user_configurable) {
        (None, false) => Some(OverrideLayer::Defaults),
        (None, true) => None,
        (Some(tenant), false) => Some(OverrideLayer::Tenant(tenant)),
        (Some(tenant), true) => Some(OverrideLayer::UserConfigurable(tenant)),
    }
}
