//! Creates and keeps the secret with which attribute rules hash values (ADR 139).

use std::collections::BTreeMap;

use takt_model::Secret;
use takt_model::attribute_rules::{AttributeRules, HASH_SECRET_FIELD, RULES_FIELD};

use super::{Event, LayerOverrides, OverrideLayer, override_set_event};
use crate::State;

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
        Event::Set { name, value, .. } if name == RULES_FIELD => {
            AttributeRules::parse_with_unchecked_patterns(value).ok()
        }
        _ => None,
    })
}
