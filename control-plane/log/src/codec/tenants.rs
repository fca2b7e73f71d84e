//! Stored form of tenants.

use takt_control_wire::takt::control::log::v1 as stored;
use takt_control_wire::takt::control::log::v1::event::Event as Kind;
use takt_control_wire::takt::control::log::v1::tenant_event::Event as Later;
use takt_domain::tenants::{BlockFormat, Event, FieldValue, PurgeProgress};
use takt_domain::{Tenant, TenantStatus};
use takt_model::TenantId;

use super::DecodeError;
use super::mapping::{Row, Stored, field, message, names, required};

/// Implements `Stored` for tenant events. The events listed before the first `;` are top-level variants of the stored
/// event, and the others are nested in `TenantEvent`. After the second `;` come the variants of [`FieldValue`], each of
/// which has its own stored event.
macro_rules! events {
    (
        $($first:ident = $first_message:ident { $($first_field:ident),* })*
        ; $($later:ident = $message:ident { $($field:ident),* })*
        ; $($value:ident = $setter:ident($setter_message:ident { $name:ident }))*
    ) => {
        impl Stored<Kind> for Event {
            fn to_stored(&self) -> Kind {
                let later = match self {
                    $(Self::$first { $($first_field),* } => {
                        return Kind::$first_message(stored::$first_message {
                            $($first_field: $first_field.to_stored()),*
                        });
                    })*
                    $(Self::$later { $($field),* } => Later::$later(stored::$message {
                        $($field: $field.to_stored()),*
                    }),)*
                    $(Self::FieldSet { tenant, value: FieldValue::$value($name) } => {
                        Later::$setter(stored::$setter_message {
                            tenant: tenant.to_stored(),
                            $name: $name.to_stored(),
                        })
                    })*
                };
                Kind::Tenant(stored::TenantEvent { event: Some(later) })
            }

            fn from_stored(event: Kind) -> Result<Self, DecodeError> {
                Ok(match event {
                    $(Kind::$first_message(event) => Self::$first {
                        $($first_field: field(stringify!($first_field), event.$first_field)?),*
                    },)*
                    Kind::Tenant(event) => match event.event.ok_or(DecodeError::UnknownKind)? {
                        $(Later::$later(event) => Self::$later {
                            $($field: field(stringify!($field), event.$field)?),*
                        },)*
                        $(Later::$setter(event) => Self::FieldSet {
                            tenant: field("tenant", event.tenant)?,
                            value: FieldValue::$value(field(stringify!($name), event.$name)?),
                        },)*
                    },
                    _ => return Err(DecodeError::UnknownKind),
                })
            }
        }
    };
}

events! {
    Created = TenantCreated { tenant, display_name }
    Renamed = TenantRenamed { tenant, display_name }
    Suspended = TenantSuspended { tenant, reason }
    Resumed = TenantResumed { tenant }
    Deleted = TenantDeleted { tenant }
    ;
    LabelSet = TenantLabelSet { tenant, key, value }
    LabelCleared = TenantLabelCleared { tenant, key }
    Undeleted = TenantUndeleted { tenant }
    PurgeProgressed = TenantPurgeProgressed { tenant, blocks, bytes }
    PurgeFailed = TenantPurgeFailed { tenant, reason }
    Purged = TenantPurged { tenant }
    SuspensionConfirmed = TenantSuspensionConfirmed { tenant, suspension }
    ;
    BlockFormat = BlockFormatChosen(TenantBlockFormatChosen { block_format })
    Cell = CellAssigned(TenantCellAssigned { cell })
}

message! { PurgeProgress = TenantPurge { deleted_at, blocks, bytes, last_failure, suspension } }
names! { BlockFormat = BlockFormat { Native, Vparquet4, Vparquet5 } }

impl Row<stored::Tenant> for Tenant {
    type Key = TenantId;

    fn to_row(&self, id: &TenantId) -> stored::Tenant {
        let (status, suspend_reason, purge) = match &self.status {
            TenantStatus::Active => (stored::TenantStanding::Active, String::new(), None),
            TenantStatus::Suspended { reason } => {
                (stored::TenantStanding::Suspended, reason.clone(), None)
            }
            TenantStatus::Deleting(purge) => {
                let purge = purge.to_stored();
                (stored::TenantStanding::Deleted, String::new(), purge)
            }
            TenantStatus::Deleted => (stored::TenantStanding::Purged, String::new(), None),
        };
        stored::Tenant {
            tenant: id.to_stored(),
            display_name: self.display_name.clone(),
            standing: status.into(),
            suspend_reason,
            created_at: self.created_at.to_stored(),
            version: self.version.to_stored(),
            labels: self.labels.clone(),
            block_format: self.block_format.to_stored(),
            cell: self.cell.clone(),
            purge,
        }
    }

    fn from_row(row: stored::Tenant) -> Result<(TenantId, Self), DecodeError> {
        let status = match row.standing() {
            stored::TenantStanding::Active => TenantStatus::Active,
            stored::TenantStanding::Suspended => TenantStatus::Suspended {
                reason: row.suspend_reason,
            },
            stored::TenantStanding::Deleted => TenantStatus::Deleting(field("purge", row.purge)?),
            stored::TenantStanding::Purged => TenantStatus::Deleted,
            stored::TenantStanding::Unspecified => return Err(DecodeError::UnknownKind),
        };
        let tenant = Self {
            display_name: row.display_name,
            status,
            labels: row.labels,
            block_format: field("block_format", row.block_format)?,
            cell: row.cell,
            created_at: field("created_at", row.created_at)?,
            version: field("version", row.version)?,
        };
        Ok((field("tenant", row.tenant)?, tenant))
    }
}
