//! Stored form of overrides.

use takt_control_wire::takt::control::log::v1 as stored;
use takt_control_wire::takt::control::log::v1::event::Event as Kind;
use takt_control_wire::takt::control::log::v1::overrides_event::Event as Later;
use takt_domain::OverrideLayer;
use takt_domain::overrides::{Event, LayerOverrides};
use takt_model::attribute_rules::HASH_SECRET_FIELD;
use takt_model::{MASK, mask_override};

use super::DecodeError;
use super::mapping::{Row, Stored, field};

/// Stores the setting or clearing of an operator's override as a top-level variant of the stored event. Rollbacks, and
/// changes to the overrides that a tenant sets itself, are nested in `OverridesEvent`.
impl Stored<Kind> for Event {
    fn to_stored(&self) -> Kind {
        let (tenant, own) = self.layer().to_stored();
        let later = match self.clone() {
            Self::Set { name, value, .. } if own => Later::OwnSet(stored::OwnOverrideSet {
                tenant,
                name,
                value,
            }),
            Self::Set { name, value, .. } => {
                return Kind::OverrideSet(stored::OverrideSet {
                    tenant,
                    name,
                    value,
                });
            }
            Self::Cleared { name, .. } if own => {
                Later::OwnCleared(stored::OwnOverrideCleared { tenant, name })
            }
            Self::Cleared { name, .. } => {
                return Kind::OverrideCleared(stored::OverrideCleared { tenant, name });
            }
            Self::RolledBack { to, .. } => Later::RolledBack(stored::OverridesRolledBack {
                tenant,
                own,
                to: to.to_stored(),
            }),
        };
        Kind::Overrides(stored::OverridesEvent { event: Some(later) })
    }

    fn from_stored(event: Kind) -> Result<Self, DecodeError> {
        let set = |tenant, own, name, value| {
            let layer = field("tenant", (tenant, own))?;
            Ok(Self::Set { layer, name, value })
        };
        let cleared = |tenant, own, name| {
            let layer = field("tenant", (tenant, own))?;
            Ok(Self::Cleared { layer, name })
        };
        match event {
            Kind::OverrideSet(e) => set(e.tenant, false, e.name, e.value),
            Kind::OverrideCleared(e) => cleared(e.tenant, false, e.name),
            Kind::Overrides(event) => match event.event.ok_or(DecodeError::UnknownKind)? {
                Later::OwnSet(e) => set(e.tenant, true, e.name, e.value),
                Later::OwnCleared(e) => cleared(e.tenant, true, e.name),
                Later::RolledBack(e) => Ok(Self::RolledBack {
                    layer: field("tenant", (e.tenant, e.own))?,
                    to: field("to", e.to)?,
                }),
            },
            _ => Err(DecodeError::UnknownKind),
        }
    }
}

/// Masks the value of an event that sets the secret for hashes or headers, which API responses must not show.
pub(super) fn mask_secrets(mut event: stored::Event) -> stored::Event {
    if let Some(Kind::OverrideSet(set)) = &mut event.event {
        set.value = match set.name.as_str() {
            HASH_SECRET_FIELD => MASK.to_owned(),
            name => mask_override(name, &set.value),
        };
    }
    event
}

impl Row<stored::Layer> for LayerOverrides {
    type Key = OverrideLayer;

    fn to_row(&self, layer: &OverrideLayer) -> stored::Layer {
        let (tenant, own) = layer.to_stored();
        stored::Layer {
            tenant,
            values: self.fields.to_map(),
            version: self.version.to_stored(),
            own,
        }
    }

    fn from_row(row: stored::Layer) -> Result<(OverrideLayer, Self), DecodeError> {
        let values = Self {
            fields: row.values.into(),
            version: field("version", row.version)?,
        };
        Ok((field("tenant", (row.tenant, row.own))?, values))
    }
}

/// Stores a layer of overrides as its tenant ID (empty for the defaults), and whether the tenant sets the layer itself.
impl Stored<(String, bool)> for OverrideLayer {
    fn to_stored(&self) -> (String, bool) {
        match self {
            Self::Defaults => (String::new(), false),
            Self::Tenant(tenant) => (tenant.to_stored(), false),
            Self::UserConfigurable(tenant) => (tenant.to_stored(), true),
        }
    }

    fn from_stored((tenant, own): (String, bool)) -> Result<Self, DecodeError> {
        if tenant.is_empty() && !own {
            return Ok(Self::Defaults);
        }
        let tenant = Stored::from_stored(tenant)?;
        Ok(if own {
            Self::UserConfigurable(tenant)
        } else {
            Self::Tenant(tenant)
        })
    }
}
