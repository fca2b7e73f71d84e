//! Finds the rules that apply to a tenant, and the effects of a change on them.

use std::collections::BTreeSet;

use takt_model::attribute_rules::{AttributeAction, AttributeRule, matches_key};
use takt_model::rules::{RuleGroup, RuleKind};
use takt_model::{Limits, Revision, TenantId, combine_attribute_rules, combine_groups};

use super::{RuleChange, RuleSet, RuleType, StoredRule, rule_set, upgrade};
use crate::describe::{describe_attribute_rule, list_names};
use crate::{Event, OverrideLayer, State};

/// A rule with the scope that sets it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EffectiveRule {
    pub name: String,
    /// `None` for a rule of the configuration.
    pub source: Option<OverrideLayer>,
    pub rule: StoredRule,
}

impl EffectiveRule {
    fn stored(layer: &OverrideLayer, name: &str, rule: &StoredRule) -> Self {
        Self {
            name: name.to_owned(),
            source: Some(layer.clone()),
            rule: rule.clone(),
        }
    }

    pub(super) fn configured(name: String, definition: &str) -> Self {
        Self {
            name,
            source: None,
            rule: StoredRule {
                definition: definition.into(),
                set_by_lead: false,
                version: Revision(0),
            },
        }
    }
}

/// Returns the rules of one type that are set in a scope, sorted by name.
#[must_use]
pub fn stored_rules(
    state: &State,
    layer: &OverrideLayer,
    rule_type: RuleType,
) -> Vec<EffectiveRule> {
    rules_of_set(&rule_set(state, layer), layer, rule_type)
}

fn rules_of_set(set: &RuleSet, layer: &OverrideLayer, rule_type: RuleType) -> Vec<EffectiveRule> {
    let rules = set.list(rule_type).by_name.iter();
    rules
        .map(|(name, rule)| EffectiveRule::stored(layer, name, rule))
        .collect()
}

/// Returns the rule with this type and name that is set in a scope.
#[must_use]
pub fn find_rule(
    state: &State,
    layer: &OverrideLayer,
    rule_type: RuleType,
    name: &str,
) -> Option<EffectiveRule> {
    let set = rule_set(state, layer);
    let rule = set.list(rule_type).by_name.get(name)?;
    Some(EffectiveRule::stored(layer, name, rule))
}

/// Returns the rules of one type that apply to `tenant`, or by default. `base` has the rules of the
/// configuration.
#[must_use]
pub fn effective_rules(
    state: &State,
    base: &Limits,
    tenant: Option<&TenantId>,
    rule_type: RuleType,
) -> Vec<EffectiveRule> {
    let configured = match rule_type {
        RuleType::Group => {
            let groups = base.rules.iter();
            let groups =
                groups.map(|it| EffectiveRule::configured(it.qualified_name(), &it.to_json()));
            groups.collect()
        }
        RuleType::Attribute => configured_attribute_rules(&base.attribute_rules.to_vec()),
    };
    combine(state, configured, &scopes_of(tenant), rule_type)
}

/// Returns the attribute rules that apply to `tenant`, without those that this version cannot read.
/// Several can have the same name.
#[must_use]
pub fn effective_attribute_rules(
    state: &State,
    base: &Limits,
    tenant: &TenantId,
) -> Vec<AttributeRule> {
    let rules = effective_rules(state, base, Some(tenant), RuleType::Attribute);
    rules.iter().filter_map(parse_attribute_rule).collect()
}

pub(super) fn configured_attribute_rules(rules: &[AttributeRule]) -> Vec<EffectiveRule> {
    let convert =
        |rule: &AttributeRule| EffectiveRule::configured(rule.name.clone(), &rule.to_json());
    rules.iter().map(convert).collect()
}

/// Returns the scopes that apply to `tenant`, or by default, from lowest to highest priority.
fn scopes_of(tenant: Option<&TenantId>) -> Vec<OverrideLayer> {
    match tenant {
        Some(tenant) => OverrideLayer::for_tenant(tenant).into(),
        None => vec![OverrideLayer::Defaults],
    }
}

/// Adds the rules of `layers`, which go from lowest to highest priority, to the `configured` ones.
pub(super) fn combine(
    state: &State,
    configured: Vec<EffectiveRule>,
    layers: &[OverrideLayer],
    rule_type: RuleType,
) -> Vec<EffectiveRule> {
    layers.iter().fold(configured, |inherited, layer| {
        let set = rule_set(state, layer);
        let own = rules_of_set(&set, layer, rule_type);
        match rule_type {
            RuleType::Group => {
                let replaces = set.inheritance.replaces_groups;
                combine_groups(inherited, own, replaces, |it| it.name.clone())
            }
            RuleType::Attribute if upgrade::replaces_attribute_rules(state, layer) => own,
            RuleType::Attribute => {
                let exemptions = &set.inheritance.exemptions;
                combine_attribute_rules(inherited, own, |it| exemptions.contains(&it.name))
            }
        }
    })
}

/// Whether `events` increase the number of alerting and recording rules that apply in a scope.
pub(crate) fn adds_alerting_rules(state: &State, events: &[Event]) -> bool {
    let written = events.iter().find_map(|event| match event {
        Event::Rule(event) => match &event.change {
            RuleChange::Created(rule) | RuleChange::Changed(rule) => {
                (rule.rule_type == RuleType::Group).then_some(&event.layer)
            }
            _ => None,
        },
        _ => None,
    });
    let Some(layer) = written else {
        return false;
    };

    let mut layers = scopes_of(layer.tenant());
    layers.retain(|other| other <= layer);
    let count = |state: &State| {
        let groups = combine(state, Vec::new(), &layers, RuleType::Group);
        let groups = groups.iter().filter_map(parse_group);
        groups.map(|group| group.rules.len()).sum::<usize>()
    };
    count(&state.with_events(events, state.at)) > count(state)
}

/// Returns a warning for each harmful effect that the change from `before` to `after` has on the
/// rules of `tenant`, or on the default rules.
#[must_use]
pub fn harmful_effects(
    before: &State,
    after: &State,
    base: &Limits,
    tenant: Option<&TenantId>,
) -> Vec<String> {
    let effective =
        |rule_type| [before, after].map(|state| effective_rules(state, base, tenant, rule_type));
    let mut warnings = Vec::new();

    let [old, new] = effective(RuleType::Group).map(|groups| rule_identities(&groups));
    for (is_alert, title) in [
        (true, "Alerts that stop, and resolve if they are firing"),
        (false, "Metrics that are no longer recorded"),
    ] {
        let lost = old.difference(&new).filter(|it| it.is_alert == is_alert);
        let names: BTreeSet<&str> = lost.map(|it| it.name.as_str()).collect();
        let names: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
        warnings.extend(list_names(title, &names));
    }

    let [old, new] = effective(RuleType::Attribute).map(|rules| {
        let rules = rules.iter().filter_map(parse_attribute_rule);
        rules.collect::<Vec<_>>()
    });
    let is_lost = |rule: &&AttributeRule| !new.iter().any(|it| is_same_or_wider(it, rule));
    for rule in old.iter().filter(is_lost) {
        let warning = describe_lost_rule(rule, new.iter().any(|it| it.name == rule.name));
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }
    warnings
}

/// Returns whether `new` is a version of the rule `old` that certainly changes every value which
/// `old` changes.
fn is_same_or_wider(new: &AttributeRule, old: &AttributeRule) -> bool {
    // The key of a field, such as `span:name`, is only compared as a whole.
    let includes = |patterns: &[String], keys: &[String]| {
        keys.iter().all(|key| {
            patterns.iter().any(|pattern| {
                pattern == key
                    || (!key.contains(':') && matches_key(pattern.as_bytes(), key.as_bytes()))
            })
        })
    };
    let has_keys = new.keys.is_empty() || (!old.keys.is_empty() && includes(&new.keys, &old.keys));

    (&new.name, new.action) == (&old.name, old.action)
        && (new.detect, &new.pattern, new.group) == (old.detect, &old.pattern, old.group)
        && new.max_bytes <= old.max_bytes
        && has_keys
        && includes(&old.except_keys, &new.except_keys)
}

/// The name and the labels by which the ruler recognizes an alerting or recording rule.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RuleIdentity {
    is_alert: bool,
    name: String,
    labels: Vec<String>,
}

fn rule_identities(groups: &[EffectiveRule]) -> BTreeSet<RuleIdentity> {
    let groups = groups.iter().filter_map(parse_group);
    let rules = groups.flat_map(|group| group.rules);
    let identities = rules.map(|rule| match rule.kind {
        RuleKind::Alert(alert) => RuleIdentity {
            is_alert: true,
            labels: Vec::from_iter(alert.labels.iter().map(|(k, v)| format!("{k}={v}"))),
            name: alert.name,
        },
        RuleKind::Record(record) => RuleIdentity {
            is_alert: false,
            labels: Vec::from_iter(record.labels.iter().map(|(k, v)| format!("{k}={v}"))),
            name: record.name,
        },
    });
    identities.collect()
}

/// `is_replaced` says whether another rule of the same name applies afterwards.
fn describe_lost_rule(rule: &AttributeRule, is_replaced: bool) -> String {
    let effect = match rule.action {
        AttributeAction::Drop => "dropped",
        AttributeAction::Truncate => "truncated",
        AttributeAction::Mask => "masked",
        AttributeAction::Hash => "hashed",
    };
    let (name, description) = (&rule.name, describe_attribute_rule(rule));
    match is_replaced {
        true => format!(
            "Values that only the old version of rule `{name}` covers are no longer {effect}. It was: {description}"
        ),
        false => {
            format!("Values are no longer {effect} by rule `{name}`. It was: {description}")
        }
    }
}

fn parse_group(group: &EffectiveRule) -> Option<RuleGroup> {
    RuleGroup::from_json(&group.rule.definition).ok()
}

fn parse_attribute_rule(rule: &EffectiveRule) -> Option<AttributeRule> {
    AttributeRule::from_json(&rule.rule.definition).ok()
}
