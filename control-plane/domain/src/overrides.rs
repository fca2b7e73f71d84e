//! Overrides: limits and options that are set for one tenant or, in the defaults layer, for all tenants.
//!
//! A value is stored as the canonical text that was valid when it was set. Readers parse the values with
//! [`Values::patch`], which also reports those that it cannot parse.

mod fields;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use takt_model::{LimitError, Limits, OverridesPatch, Revision, TenantId, UnixNano};

use crate::{Decided, Rejection, Resource, State, Subject, precondition};

pub use fields::Fields;

/// The level at which an override is set. For each field, a later variant takes precedence over an earlier one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layer {
    Defaults,
    Tenant(TenantId),
    /// Overrides that a tenant sets itself. Only user-configurable fields are allowed.
    OfTenantItself(TenantId),
}

impl Layer {
    /// Returns the layers that apply to a tenant, from lowest to highest precedence.
    #[must_use]
    pub fn over(tenant: &TenantId) -> [Self; 3] {
        let own = Self::OfTenantItself(tenant.clone());
        [Self::Defaults, Self::Tenant(tenant.clone()), own]
    }

    /// Returns the subject under which the layer is listed and watched.
    #[must_use]
    pub fn subject(&self) -> Subject {
        let name = match self {
            Self::Defaults | Self::Tenant(_) => "",
            Self::OfTenantItself(_) => OF_TENANT_ITSELF,
        };
        Subject {
            tenant: self.tenant().cloned(),
            ..Subject::named(Resource::Overrides, name)
        }
    }

    /// Returns the layer's tenant, or `None` for the defaults.
    #[must_use]
    pub fn tenant(&self) -> Option<&TenantId> {
        match self {
            Self::Defaults => None,
            Self::Tenant(tenant) | Self::OfTenantItself(tenant) => Some(tenant),
        }
    }
}

/// Subject name of the layer that a tenant sets itself.
pub const OF_TENANT_ITSELF: &str = "user-configurable";

/// Name of the override that contains the alerting and recording rules.
pub const RULES_FIELD: &str = "rules.groups";

/// The overrides in one layer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Values {
    /// Values as canonical text, by dotted field name.
    pub fields: Fields,
    /// Revision of the last change to this layer.
    pub version: Revision,
}

impl Values {
    /// Parses the fields into a patch of limits. Also returns the fields that this version of Takt cannot parse, which
    /// an older or newer version wrote.
    #[must_use]
    pub fn patch(&self) -> (OverridesPatch, Vec<(String, LimitError)>) {
        let mut patch = OverridesPatch::default();
        let mut unreadable = Vec::new();
        for (name, value) in self.fields.iter() {
            if let Err(error) = patch.set(name, value) {
                unreadable.push((name.to_owned(), error));
            }
        }
        (patch, unreadable)
    }
}

/// Returns a tenant's own overrides, without the defaults. Values that the tenant set take precedence over those that
/// an operator set for it.
#[must_use]
pub fn own(state: &State, tenant: &TenantId) -> BTreeMap<String, String> {
    let [_, layers @ ..] = Layer::over(tenant);
    let values = layers.iter().filter_map(|layer| state.overrides.get(layer));
    values.flat_map(|values| values.fields.to_map()).collect()
}

/// Returns a tenant's effective limits: `base` with all of the tenant's layers applied.
#[must_use]
pub fn limits(state: &State, base: &Limits, tenant: &TenantId) -> Limits {
    let layers = Layer::over(tenant);
    let set = layers.iter().filter_map(|layer| state.overrides.get(layer));
    set.fold(base.clone(), |below, values| values.patch().0.over(&below))
}

/// An atomic change to one layer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    pub layer: Layer,
    pub wish: Wish,
    /// Expected version of the layer. A layer that was never changed has version 0.
    pub if_match: Option<Revision>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wish {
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

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    Set {
        layer: Layer,
        name: String,
        value: String,
    },
    Cleared {
        layer: Layer,
        name: String,
    },
    /// Marks the start of a rollback to revision `to`. The `Set` and `Cleared` events that perform it follow.
    RolledBack {
        layer: Layer,
        to: Revision,
    },
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn subject(&self) -> Subject {
        self.layer().subject()
    }

    /// Returns the layer that the event changes.
    #[must_use]
    pub fn layer(&self) -> &Layer {
        match self {
            Self::Set { layer, .. }
            | Self::Cleared { layer, .. }
            | Self::RolledBack { layer, .. } => layer,
        }
    }
}

pub(crate) fn decide(state: &State, command: &Command) -> Decided<Event> {
    let layer = &command.layer;
    if let Some(tenant) = layer.tenant() {
        precondition::present(state, tenant, None)?;
    }
    let untouched = Arc::default();
    let current = state.overrides.get(layer).unwrap_or(&untouched);
    precondition::matches(command.if_match, current.version)?;
    match &command.wish {
        Wish::Change { set, clear } => change(layer, current, set, clear),
        Wish::Replace { fields } => {
            let fields = fields.iter();
            let fields =
                fields.map(|(name, text)| Ok((name.clone(), canonical(layer, name, text)?)));
            Ok(replace(
                layer,
                current,
                &fields.collect::<Result<_, Rejection>>()?,
            ))
        }
        Wish::RollBack { fields, to } => {
            let mut events = replace(layer, current, fields);
            if !events.is_empty() {
                let (layer, to) = (layer.clone(), *to);
                events.insert(0, Event::RolledBack { layer, to });
            }
            Ok(events)
        }
    }
}

fn change(
    layer: &Layer,
    current: &Values,
    set: &BTreeMap<String, String>,
    clear: &BTreeSet<String>,
) -> Decided<Event> {
    if let Some(name) = clear.iter().find(|name| set.contains_key(*name)) {
        return Err(Rejection::OverrideAmbiguous(name.clone()));
    }
    let mut events = Vec::new();
    for (name, text) in set {
        let value = canonical(layer, name, text)?;
        if current.fields.get(name) != Some(value.as_str()) {
            events.push(was_set(layer, name, value));
        }
    }
    for name in clear {
        clearable(current, name)?;
        if current.fields.contains_key(name) {
            events.push(cleared(layer, name));
        }
    }
    Ok(events)
}

/// Returns the events that turn the `current` fields into exactly `fields`.
fn replace(layer: &Layer, current: &Values, fields: &BTreeMap<String, String>) -> Vec<Event> {
    let set = fields
        .iter()
        .filter(|(name, value)| current.fields.get(name) != Some(value.as_str()))
        .map(|(name, value)| was_set(layer, name, value.clone()));
    let gone = current
        .fields
        .keys()
        .filter(|name| !fields.contains_key(*name));
    let gone = gone.map(|name| cleared(layer, name));
    set.chain(gone).collect()
}

/// Returns the events that clear every field of a layer.
pub(crate) fn clear_all(state: &State, layer: &Layer) -> Vec<Event> {
    let values = state.overrides.get(layer);
    values.map_or_else(Vec::new, |values| replace(layer, values, &BTreeMap::new()))
}

fn was_set(layer: &Layer, name: &str, value: String) -> Event {
    Event::Set {
        layer: layer.clone(),
        name: name.to_owned(),
        value,
    }
}

fn cleared(layer: &Layer, name: &str) -> Event {
    Event::Cleared {
        layer: layer.clone(),
        name: name.to_owned(),
    }
}

fn canonical(layer: &Layer, name: &str, text: &str) -> Result<String, Rejection> {
    if let Layer::OfTenantItself(_) = layer
        && !takt_model::is_user_configurable(name)
    {
        return Err(Rejection::OverrideNotTheirs(name.to_owned()));
    }
    let mut patch = OverridesPatch::default();
    patch.set(name, text).map_err(rejection)?;
    let entry = patch.entries().into_iter().next();
    Ok(entry.map_or_else(|| text.to_owned(), |(_, value)| value))
}

/// Checks that a field can be cleared. An unknown name is accepted if it is set, since a newer version may have set it.
fn clearable(current: &Values, name: &str) -> Result<(), Rejection> {
    if current.fields.contains_key(name) {
        return Ok(());
    }
    OverridesPatch::default().clear(name).map_err(rejection)
}

fn rejection(error: LimitError) -> Rejection {
    match error {
        LimitError::Unknown(_) => Rejection::OverrideUnknown(error),
        LimitError::Value { .. } | LimitError::Zero { .. } => Rejection::OverrideInvalid(error),
    }
}

/// Applies one event to the state. `version` is the revision after the event.
pub(crate) fn evolve(state: &mut State, event: &Event, _at: UnixNano, version: Revision) {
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
