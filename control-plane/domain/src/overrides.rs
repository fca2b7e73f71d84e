//! Overrides: limits and options that are set for one tenant or, in the defaults layer, for all tenants.
//!
//! A value is stored as the canonical text that was valid when it was set. Readers parse the values with
//! [`LayerOverrides::to_patch`], which also reports those that it cannot parse.

mod fields;
mod hidden;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use takt_model::{
    CostAttributionLabels, LimitError, Limits, OverridesPatch, Revision, TenantId, UnixNano,
    attribute_rules, mask_override, rules, unmask_override,
};

use crate::{CommandError, DecideResult, ResourceKey, ResourceKind, State, precondition};

pub use fields::OverrideFields;
pub(crate) use hidden::hash_secret_event;
use hidden::{is_hidden, with_current_hidden_values};

/// The level at which a limit is overridden. If several levels set the same limit, the variant declared last wins.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum OverrideLayer {
    Defaults,
    Tenant(TenantId),
    /// Overrides that a tenant sets itself. Only user-configurable fields are allowed.
    UserConfigurable(TenantId),
}

impl OverrideLayer {
    /// Returns the layers that apply to a tenant, from lowest to highest precedence.
    #[must_use]
    pub fn for_tenant(tenant: &TenantId) -> [Self; 3] {
        let own = Self::UserConfigurable(tenant.clone());
        [Self::Defaults, Self::Tenant(tenant.clone()), own]
    }

    /// Returns the key that identifies this layer of overrides in watches and in the history of changes.
    #[must_use]
    pub fn resource_key(&self) -> ResourceKey {
        let name = match self {
            Self::Defaults | Self::Tenant(_) => "",
            Self::UserConfigurable(_) => USER_CONFIGURABLE,
        };
        ResourceKey {
            tenant: self.tenant().cloned(),
            ..ResourceKey::named(ResourceKind::Overrides, name)
        }
    }

    /// Returns the layer's tenant, or `None` for the defaults.
    #[must_use]
    pub fn tenant(&self) -> Option<&TenantId> {
        match self {
            Self::Defaults => None,
            Self::Tenant(tenant) | Self::UserConfigurable(tenant) => Some(tenant),
        }
    }
}

/// Resource name of the overrides that a tenant sets itself, as used in watches and the history.
pub const USER_CONFIGURABLE: &str = "user-configurable";

/// The overrides that are set in one layer: as defaults, by an operator for one tenant, or by the tenant itself.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LayerOverrides {
    /// The value of each override as normalised text, by its dotted name, such as `compaction.keep`.
    pub fields: OverrideFields,
    /// Revision of the last change to this layer.
    pub version: Revision,
}

impl LayerOverrides {
    /// Copies the fields that the admin API shows, which are all except the secret for hashes and the rules of release
    /// 0.3.0. The values of headers are masked.
    #[must_use]
    pub fn public_fields(&self) -> BTreeMap<String, String> {
        let fields = self.fields.iter().filter(|(name, _)| !is_hidden(name));
        fields
            .map(|(name, value)| (name.to_owned(), mask_override(name, value)))
            .collect()
    }

    /// Parses the stored text values into a patch that can be applied to limits. Also returns the name and error of
    /// each value that cannot be parsed, which another version of Takt may have written.
    #[must_use]
    pub fn to_patch(&self) -> (OverridesPatch, Vec<(String, LimitError)>) {
        let mut unreadable = Vec::new();
        let patch = self
            .fields
            .parse(|name, error| unreadable.push((name.to_owned(), error)));
        (patch, unreadable)
    }
}

/// Returns the overrides that are set for one tenant, without the defaults. If both the tenant and an operator set a
/// field, the tenant's value is returned.
#[must_use]
pub fn tenant_overrides(state: &State, tenant: &TenantId) -> BTreeMap<String, String> {
    let [_, layers @ ..] = OverrideLayer::for_tenant(tenant);
    let values = layers.iter().filter_map(|layer| state.overrides.get(layer));
    values.flat_map(|values| values.public_fields()).collect()
}

/// Returns a tenant's effective limits: `base` with all of the tenant's layers applied. Its rules are only those of
/// `base`; use [`effective_rules`](crate::rules::effective_rules) for them.
#[must_use]
pub fn effective_limits(state: &State, base: &Limits, tenant: &TenantId) -> Limits {
    // Callers go through all tenants, and the defaults can be long.
    let [defaults, own @ ..] = OverrideLayer::for_tenant(tenant);
    let inherited = match state.overrides.get(&defaults) {
        Some(defaults) => defaults.fields.parse_once().apply_to(base),
        None => base.clone(),
    };

    let set = own.iter().filter_map(|layer| state.overrides.get(layer));
    set.fold(inherited, |below, values| {
        values.to_patch().0.apply_to(&below)
    })
}

/// Returns what a user who sets the override `name` to `value` must know about its effect.
#[must_use]
pub fn override_warning(name: &str, value: &str) -> Option<String> {
    if name != "cost_attribution.dimensions" {
        return retention_unit_warning(name, value);
    }
    let dimensions: CostAttributionLabels = value.parse().ok()?;
    (!dimensions.labels().is_empty()).then(|| {
        format!("`{name}`: invoices keep the values of these attributes, even after retention, a redaction or the tenant's deletion; choose no attribute with personal data")
    })
}

/// Returns a warning if the override `name` is a retention and `value` gives it in minutes, such as `6m`. The user
/// probably means months, and would lose almost all traces.
#[must_use]
pub fn retention_unit_warning(name: &str, value: &str) -> Option<String> {
    let retentions = [
        "compaction.block_retention",
        "compaction.keep",
        "sampling.dropped_retention",
    ];
    if !retentions.contains(&name) {
        return None;
    }
    // Each line of `compaction.keep` starts with a duration.
    value.lines().find_map(|line| {
        let duration = line.split_whitespace().next()?;
        let minutes: u32 = duration.strip_suffix('m')?.parse().ok()?;
        let days = u64::from(minutes) * 30;
        (minutes > 0).then(|| {
            format!("`{name}`: `{duration}` is in minutes, not months; if you mean months, write `{days}d`")
        })
    })
}

/// An atomic change to one layer of overrides: the defaults, or those of one tenant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    pub layer: OverrideLayer,
    pub change: OverridesCommand,
    /// Expected version of the layer. A layer that was never changed has version 0.
    pub if_match: Option<Revision>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OverridesCommand {
    /// Sets and clears the given fields, and keeps the others.
    Change {
        set: BTreeMap<String, String>,
        clear: BTreeSet<String>,
    },
    /// Replaces all fields of the layer.
    Replace { fields: BTreeMap<String, String> },
    /// Restores the fields that the layer had at revision `to`, without validating their values.
    RollBack {
        fields: BTreeMap<String, String>,
        to: Revision,
    },
}

impl OverridesCommand {
    /// Returns the values that the command sets, by name.
    #[must_use]
    pub fn values(&self) -> &BTreeMap<String, String> {
        match self {
            Self::Change { set: fields, .. }
            | Self::Replace { fields }
            | Self::RollBack { fields, .. } => fields,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    Set {
        layer: OverrideLayer,
        name: String,
        value: String,
    },
    Cleared {
        layer: OverrideLayer,
        name: String,
    },
    /// Marks the start of a rollback to revision `to`. The `Set` and `Cleared` events that perform it follow.
    RolledBack {
        layer: OverrideLayer,
        to: Revision,
    },
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn affected_resource(&self) -> ResourceKey {
        self.layer().resource_key()
    }

    /// Returns the layer that the event changes.
    #[must_use]
    pub fn layer(&self) -> &OverrideLayer {
        match self {
            Self::Set { layer, .. }
            | Self::Cleared { layer, .. }
            | Self::RolledBack { layer, .. } => layer,
        }
    }
}

pub(crate) fn decide(state: &State, command: &Command) -> DecideResult<Event> {
    let layer = &command.layer;
    if let Some(tenant) = layer.tenant() {
        precondition::find_non_deleted_tenant(state, tenant, None)?;
    }
    let untouched = Arc::default();
    let current = state.overrides.get(layer).unwrap_or(&untouched);
    precondition::check_version(command.if_match, current.version)?;

    match &command.change {
        OverridesCommand::Change { set, clear } => change_fields(layer, current, set, clear),
        OverridesCommand::Replace { fields } => {
            let fields = fields.iter();
            let fields = fields.map(|(name, text)| {
                Ok((name.clone(), canonical_value(layer, current, name, text)?))
            });
            let fields = fields.collect::<Result<_, CommandError>>()?;
            let fields = with_current_hidden_values(fields, current);
            Ok(replace_fields(layer, current, &fields))
        }
        OverridesCommand::RollBack { fields, to } => {
            let fields = with_current_hidden_values(fields.clone(), current);
            let mut events = replace_fields(layer, current, &fields);
            if !events.is_empty() {
                let (layer, to) = (layer.clone(), *to);
                events.insert(0, Event::RolledBack { layer, to });
            }
            Ok(events)
        }
    }
}

fn change_fields(
    layer: &OverrideLayer,
    current: &LayerOverrides,
    set: &BTreeMap<String, String>,
    clear: &BTreeSet<String>,
) -> DecideResult<Event> {
    if let Some(name) = clear.iter().find(|name| set.contains_key(*name)) {
        return Err(CommandError::OverrideAmbiguous(name.clone()));
    }
    let mut events = Vec::new();
    for (name, text) in set {
        let value = canonical_value(layer, current, name, text)?;
        if current.fields.get(name) != Some(value.as_str()) {
            events.push(override_set_event(layer, name, value));
        }
    }
    for name in clear {
        check_override_clearable(current, name)?;
        if current.fields.contains_key(name) {
            events.push(override_cleared_event(layer, name));
        }
    }
    Ok(events)
}

/// Returns the events that turn the `current` fields into exactly `fields`.
fn replace_fields(
    layer: &OverrideLayer,
    current: &LayerOverrides,
    fields: &BTreeMap<String, String>,
) -> Vec<Event> {
    let set = fields
        .iter()
        .filter(|(name, value)| current.fields.get(name) != Some(value.as_str()))
        .map(|(name, value)| override_set_event(layer, name, value.clone()));
    let gone = current
        .fields
        .keys()
        .filter(|name| !fields.contains_key(*name));
    let gone = gone.map(|name| override_cleared_event(layer, name));
    set.chain(gone).collect()
}

/// Returns the events that clear every field of a layer.
pub(crate) fn clear_all(state: &State, layer: &OverrideLayer) -> Vec<Event> {
    let values = state.overrides.get(layer);
    values.map_or_else(Vec::new, |values| {
        replace_fields(layer, values, &BTreeMap::new())
    })
}

fn override_set_event(layer: &OverrideLayer, name: &str, value: String) -> Event {
    Event::Set {
        layer: layer.clone(),
        name: name.to_owned(),
        value,
    }
}

fn override_cleared_event(layer: &OverrideLayer, name: &str) -> Event {
    Event::Cleared {
        layer: layer.clone(),
        name: name.to_owned(),
    }
}

/// Validates `text`, and returns the value to store. A masked header keeps its value from `current`.
fn canonical_value(
    layer: &OverrideLayer,
    current: &LayerOverrides,
    name: &str,
    text: &str,
) -> Result<String, CommandError> {
    check_not_moved(name)?;
    if let OverrideLayer::UserConfigurable(_) = layer
        && !takt_model::is_user_configurable(name)
    {
        return Err(CommandError::OverrideNotUserConfigurable(name.to_owned()));
    }
    let mut patch = OverridesPatch::default();
    patch.set(name, text).map_err(to_command_error)?;
    let Some((name, value)) = patch.entries().into_iter().next() else {
        return Ok(text.to_owned());
    };
    unmask_override(name, &value, current.fields.get(name))
        .map_err(|reason| to_command_error(LimitError::Value { name, reason }))
}

/// Checks that the override `name` can be cleared. An unknown name is accepted if the layer has a value for it, because
/// a newer version of Takt may have set that value.
fn check_override_clearable(current: &LayerOverrides, name: &str) -> Result<(), CommandError> {
    check_not_moved(name)?;
    if current.fields.contains_key(name) && !is_hidden(name) {
        return Ok(());
    }
    OverridesPatch::default()
        .clear(name)
        .map_err(to_command_error)
}

/// Rejects the two overrides that have become resources, and names what replaces them.
///
/// # Errors
/// Fails if `name` is one of them.
pub fn check_not_moved(name: &str) -> Result<(), CommandError> {
    match name {
        rules::RULES_FIELD => Err(CommandError::OverrideMoved {
            name: rules::RULES_FIELD,
            command: "rules",
            service: "RuleGroupService",
        }),
        attribute_rules::RULES_FIELD => Err(CommandError::OverrideMoved {
            name: attribute_rules::RULES_FIELD,
            command: "attribute-rules",
            service: "AttributeRuleService",
        }),
        _ => Ok(()),
    }
}

fn to_command_error(error: LimitError) -> CommandError {
    match error {
        LimitError::Unknown(_) => CommandError::OverrideUnknown(error),
        LimitError::Value { .. } | LimitError::Zero { .. } => CommandError::OverrideInvalid(error),
    }
}

/// Applies one event to the state. `version` is the revision after the event.
pub(crate) fn apply_event(state: &mut State, event: &Event, _at: UnixNano, version: Revision) {
    let layer = event.layer().clone();
    let values = Arc::make_mut(state.overrides.entry(layer).or_default());
    match event {
        Event::Set { name, value, .. } => {
            values.fields.insert(name, value);
        }
        Event::Cleared { name, .. } => {
            values.fields.remove(name);
        }
        Event::RolledBack { .. } => {}
    }
    values.version = version;
}
