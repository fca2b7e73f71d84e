//! The additional checks and events for a change of attribute rules (ADR 139).

use std::collections::BTreeMap;

use takt_model::Secret;
use takt_model::attribute_rules::{AttributeRules, HASH_SECRET_FIELD, RULES_FIELD};

use super::{Event, LayerOverrides, OverrideLayer, override_set_event};
use crate::nodes::Role;
use crate::{CommandError, State};

/// The lowest feature level of a process that applies attribute rules. Earlier releases report 0.
const MIN_FEATURE_LEVEL: u32 = 8;

/// The keys by which rules select the fields outside attributes.
const FIELD_KEYS: [&str; 9] = [
    "span:name",
    "span:statusMessage",
    "span:traceState",
    "event:name",
    "link:traceState",
    "resource:schemaUrl",
    "instrumentation:name",
    "instrumentation:version",
    "instrumentation:schemaUrl",
];

/// Checks that each key with the prefix of a field, such as `span:`, names a field.
///
/// # Errors
/// Fails on a key such as `span:title`, which would silently select nothing.
pub fn check_field_keys(rules: &AttributeRules) -> Result<(), String> {
    let has_field_prefix = |key: &str| {
        let colon = key.find(':');
        colon.is_some_and(|at| FIELD_KEYS.iter().any(|it| it.starts_with(&key[..=at])))
    };
    for rule in rules.as_slice() {
        let mut keys = rule.keys.iter().chain(&rule.except_keys);
        let unknown = keys.find(|key| has_field_prefix(key) && !FIELD_KEYS.contains(&key.as_str()));
        if let Some(key) = unknown {
            return Err(format!(
                "rule `{}`: `{key:.64}` is not a field; use one of `{}`",
                rule.name,
                FIELD_KEYS.join("`, `")
            ));
        }
    }
    Ok(())
}

/// Fails if `events` add or change a rule while a process would ignore it. Rules can always be
/// removed. Voters count too, because an old one would show or delete the secret for hashes.
pub(super) fn check_node_support(
    state: &State,
    current: &LayerOverrides,
    events: &[Event],
) -> Result<(), CommandError> {
    let Some(new) = new_rules(events) else {
        return Ok(());
    };
    let old = current.fields.get(RULES_FIELD).unwrap_or_default();
    let old: AttributeRules = old.parse().unwrap_or_default();
    let mut rules = new.as_slice().iter();
    if rules.all(|rule| old.as_slice().contains(rule)) {
        return Ok(());
    }

    let outdated = state.nodes.by_name.iter().find(|(_, node)| {
        let roles = &node.profile.roles;
        let is_involved = roles.contains(&Role::Distributor) || roles.contains(&Role::Control);
        is_involved && node.status.is_member() && node.profile.feature_level < MIN_FEATURE_LEVEL
    });
    match outdated {
        Some((name, _)) => Err(CommandError::AttributeRulesUnsupported(name.clone())),
        None => Ok(()),
    }
}

/// Returns the event that stores `secret`, if `events` set a rule that hashes and `layer` has no
/// secret of its own or from the defaults.
pub(super) fn hash_secret_event(
    state: &State,
    layer: &OverrideLayer,
    events: &[Event],
    secret: &Secret,
) -> Option<Event> {
    let has_secret = [layer, &OverrideLayer::Defaults]
        .into_iter()
        .filter_map(|layer| state.overrides.get(layer))
        .any(|values| values.fields.contains_key(HASH_SECRET_FIELD));
    let is_needed = !has_secret && new_rules(events)?.needs_hash_secret();
    is_needed.then(|| override_set_event(layer, HASH_SECRET_FIELD, secret.reveal().to_owned()))
}

/// Returns `fields` with the layer's current secret, so that a value keeps its hash when the layer
/// is replaced or rolled back.
pub(super) fn with_current_hash_secret(
    mut fields: BTreeMap<String, String>,
    current: &LayerOverrides,
) -> BTreeMap<String, String> {
    if let Some(secret) = current.fields.get(HASH_SECRET_FIELD) {
        fields.insert(HASH_SECRET_FIELD.to_owned(), secret.to_owned());
    }
    fields
}

fn new_rules(events: &[Event]) -> Option<AttributeRules> {
    events.iter().find_map(|event| match event {
        Event::Set { name, value, .. } if name == RULES_FIELD => value.parse().ok(),
        _ => None,
    })
}
