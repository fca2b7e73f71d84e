//! Reads the rules that release 0.3.0 stores among the overrides, and moves them out (ADR 157).

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::value::RawValue;
use takt_model::attribute_rules::{self, AttributeRule};
use takt_model::{Revision, is_rule_field, rules};

use super::{Event, Inheritance, RuleChange, RuleList, RuleSet, StoredRule};
use crate::overrides::LayerOverrides;
use crate::{OverrideLayer, State};

/// The feature level from which rules are resources.
pub(crate) const RESOURCES_LEVEL: u32 = 9;

/// Name of the rule that keeps a value which is no list of named rules. No process can apply it, so
/// as an attribute rule it keeps rejecting the tenant's spans.
const UNREADABLE: &str = "unreadable";

/// The fields that identify a rule group or an attribute rule.
#[derive(Deserialize)]
struct RuleName {
    name: String,
    namespace: Option<String>,
}

/// Returns the overrides of a scope, if they have rules that still apply.
pub(super) fn unmigrated_overrides<'a>(
    state: &'a State,
    layer: &OverrideLayer,
) -> Option<&'a LayerOverrides> {
    let values: &LayerOverrides = state.overrides.get(layer)?;
    let set = state.rules.get(layer);
    let is_migrated = set.is_some_and(|set| set.inheritance.is_recorded());
    (!is_migrated && values.fields.keys().any(is_rule_field)).then_some(values)
}

/// Whether the scope's overrides have a list of attribute rules that replaces the inherited ones.
pub(super) fn replaces_attribute_rules(state: &State, layer: &OverrideLayer) -> bool {
    let values = unmigrated_overrides(state, layer);
    values.is_some_and(|values| values.fields.contains_key(attribute_rules::RULES_FIELD))
}

/// Returns the rules in the overrides of a scope, each with this `version`.
///
/// A replay calls this function, so its result must never change. It therefore only splits the text,
/// and validates no rule.
pub(super) fn read_rule_set(values: &LayerOverrides, version: Revision) -> RuleSet {
    let read = |name| {
        let text = values.fields.get(name);
        text.map_or_else(RuleList::default, |text| read_list(text, version))
    };
    RuleSet {
        groups: read(rules::RULES_FIELD),
        attribute_rules: read(attribute_rules::RULES_FIELD),
        inheritance: Inheritance {
            replaces_groups: values.fields.contains_key(rules::RULES_FIELD),
            ..Inheritance::default()
        },
    }
}

fn read_list(text: &str, version: Revision) -> RuleList {
    let named = split_array(text).unwrap_or_else(|| vec![(UNREADABLE.to_owned(), text)]);
    let rules = named.into_iter().map(|(name, definition)| {
        let rule = StoredRule {
            definition: definition.into(),
            set_by_lead: false,
            version,
        };
        (name, rule)
    });
    RuleList {
        by_name: rules.collect(),
        version,
    }
}

/// Returns the name and the text of each object in a JSON array.
fn split_array(text: &str) -> Option<Vec<(String, &str)>> {
    let objects: Vec<&RawValue> = serde_json::from_str(text).ok()?;
    let named = objects.into_iter().map(|object| {
        let RuleName { name, namespace } = serde_json::from_str(object.get()).ok()?;
        let name = match namespace {
            Some(namespace) => format!("{namespace}/{name}"),
            None => name,
        };
        Some((name, object.get()))
    });
    named.collect()
}

/// Returns the events that move the rules of all scopes out of their overrides. `configured` has the
/// attribute rules of the leader's configuration.
pub(crate) fn migration_events(state: &State, configured: &[AttributeRule]) -> Vec<Event> {
    let configured = configured.iter();
    let configured = configured.map(|rule| (rule.name.clone(), rule.to_json()));
    let configured: Vec<(String, String)> = configured.collect();

    let defaults = match stored_attribute_rules(state, &OverrideLayer::Defaults) {
        Some(list) => {
            let rules = list.by_name.into_iter();
            let rules = rules.map(|(name, rule)| (name, rule.definition.to_string()));
            rules.collect()
        }
        None => configured.clone(),
    };

    let layers = state.overrides.keys();
    let layers = layers.filter(|layer| unmigrated_overrides(state, layer).is_some());
    let events = layers.flat_map(|layer| match layer {
        OverrideLayer::Defaults => migrate_scope(state, layer, &configured),
        _ => migrate_scope(state, layer, &defaults),
    });
    events.collect()
}

/// Returns the list of attribute rules in the overrides of a scope, if they have one.
fn stored_attribute_rules(state: &State, layer: &OverrideLayer) -> Option<RuleList> {
    let values = unmigrated_overrides(state, layer)?;
    let text = values.fields.get(attribute_rules::RULES_FIELD)?;
    Some(read_list(text, values.version))
}

/// `inherited` has the name and definition of each attribute rule that the scope's list has replaced.
fn migrate_scope(
    state: &State,
    layer: &OverrideLayer,
    inherited: &[(String, String)],
) -> Vec<Event> {
    let mut gained_rules = BTreeSet::new();
    let mut exemptions = Vec::new();
    if let Some(own) = stored_attribute_rules(state, layer) {
        for (name, definition) in inherited {
            match own.by_name.get(name) {
                Some(rule) if *rule.definition == **definition => {}
                None if layer.tenant().is_some() => {
                    gained_rules.insert(name.clone());
                }
                // A configured rule that the defaults lack applied to no tenant, so it is no default.
                Some(_) | None => exemptions.push(RuleChange::Exempted { rule: name.clone() }),
            }
        }
    }

    let changes = std::iter::once(RuleChange::Migrated { gained_rules }).chain(exemptions);
    let events = changes.map(|change| Event {
        layer: layer.clone(),
        change,
    });
    events.collect()
}
