//! The additional checks and events for a change of attribute rules (ADR 139).

use std::collections::BTreeMap;

use takt_model::Secret;
use takt_model::attribute_rules::{AttributeRules, HASH_SECRET_FIELD, RULES_FIELD};

use super::{Event, LayerOverrides, OverrideLayer, override_set_event};
use crate::nodes::NewFeature;
use crate::{CommandError, State};

/// Whether the defaults or any tenant's overrides have attribute rules.
#[must_use]
pub fn has_attribute_rules(state: &State) -> bool {
    let layers = state.overrides.values();
    let mut lists = layers.filter_map(|layer| layer.fields.get(RULES_FIELD));
    lists.any(|list| list != "[]")
}

/// Fails if `events` add or change a rule while a process would ignore it. Rules can always be
/// removed.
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
    NewFeature::AttributeRules.check_support(state)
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
