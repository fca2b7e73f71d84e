//! The values of a layer that the admin API neither shows nor changes: the secret with which
//! attribute rules hash values (ADR 139), and the rules that release 0.3.0 has stored (ADR 157).

use std::collections::BTreeMap;

use takt_model::attribute_rules::HASH_SECRET_FIELD;
use takt_model::{Secret, is_rule_field};

use super::{Event, LayerOverrides, OverrideLayer, override_set_event};
use crate::State;

pub(super) fn is_hidden(name: &str) -> bool {
    name == HASH_SECRET_FIELD || is_rule_field(name)
}

/// Returns the event that stores `secret`, unless `layer` has a secret of its own or from the
/// defaults.
pub(crate) fn hash_secret_event(
    state: &State,
    layer: &OverrideLayer,
    secret: &Secret,
) -> Option<Event> {
    let has_secret = [layer, &OverrideLayer::Defaults]
        .into_iter()
        .filter_map(|layer| state.overrides.get(layer))
        .any(|values| values.fields.contains_key(HASH_SECRET_FIELD));
    (!has_secret).then(|| override_set_event(layer, HASH_SECRET_FIELD, secret.reveal().to_owned()))
}

/// Returns `fields` with the layer's current hidden values, which a replacement or a rollback keeps.
pub(super) fn with_current_hidden_values(
    mut fields: BTreeMap<String, String>,
    current: &LayerOverrides,
) -> BTreeMap<String, String> {
    fields.retain(|name, _| !is_hidden(name));
    let hidden = current.fields.iter().filter(|(name, _)| is_hidden(name));
    fields.extend(hidden.map(|(name, value)| (name.to_owned(), value.to_owned())));
    fields
}
