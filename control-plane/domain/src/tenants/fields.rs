//! The fields of a tenant that each have a single value, which an update replaces.
//!
//! Commands, events and undo treat all such fields alike, so only this module knows them one by one.

use std::collections::BTreeMap;

use takt_model::{BlockFormat, MAX_CELL_BYTES, TenantId, is_valid_cell_name};

use super::{Tenant, TenantError};

/// The editable fields of a tenant. `None` leaves a field unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TenantFieldChanges {
    pub display_name: Option<String>,
    /// Labels to set. Other labels are kept.
    pub labels: BTreeMap<String, String>,
    pub block_format: Option<BlockFormat>,
    pub cell: Option<String>,
    /// Whether the tenant is suspended, so that it cannot write. Suspending a tenant that is already suspended does not
    /// change the recorded reason.
    pub suspended: Option<bool>,
}

impl TenantFieldChanges {
    /// Returns the new values of the single-valued fields.
    pub(super) fn values(&self) -> impl Iterator<Item = FieldValue> {
        let Self {
            display_name: _,
            labels: _,
            suspended: _,
            block_format,
            cell,
        } = self;
        let values = [
            block_format.map(FieldValue::BlockFormat),
            cell.clone().map(FieldValue::Cell),
        ];
        values.into_iter().flatten()
    }
}

/// A single-valued field of a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    BlockFormat,
    Cell,
}

impl Field {
    pub(crate) fn read(self, tenant: &Tenant) -> FieldValue {
        match self {
            Self::BlockFormat => FieldValue::BlockFormat(tenant.block_format),
            Self::Cell => FieldValue::Cell(tenant.cell.clone()),
        }
    }

    /// Returns the value that the field has in a new tenant.
    pub(crate) fn initial_value(self) -> FieldValue {
        self.read(&Tenant::blank())
    }
}

/// A [`Field`] with a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FieldValue {
    BlockFormat(BlockFormat),
    Cell(String),
}

impl FieldValue {
    pub(crate) fn field(&self) -> Field {
        match self {
            Self::BlockFormat(_) => Field::BlockFormat,
            Self::Cell(_) => Field::Cell,
        }
    }

    pub(super) fn check(&self) -> Result<(), TenantError> {
        match self {
            Self::BlockFormat(_) => Ok(()),
            Self::Cell(cell) if is_valid_cell_name(cell) => Ok(()),
            Self::Cell(cell) => Err(TenantError::Cell(
                cell.chars().take(MAX_CELL_BYTES).collect(),
            )),
        }
    }

    pub(super) fn write(&self, tenant: &mut Tenant) {
        match self {
            Self::BlockFormat(format) => tenant.block_format = *format,
            Self::Cell(cell) => tenant.cell.clone_from(cell),
        }
    }

    /// Returns the update that sets only this value.
    pub(crate) fn to_changes(&self) -> TenantFieldChanges {
        let mut changes = TenantFieldChanges::default();
        match self {
            Self::BlockFormat(format) => changes.block_format = Some(*format),
            Self::Cell(cell) => changes.cell = Some(cell.clone()),
        }
        changes
    }

    /// Returns the history's sentence for the event that gives `tenant` this value.
    pub(super) fn describe(&self, tenant: &TenantId) -> String {
        match self {
            Self::BlockFormat(format) => {
                let format = match format {
                    BlockFormat::Native => "in Takt's own format",
                    BlockFormat::Vparquet4 => "as vParquet4",
                    BlockFormat::Vparquet5 => "as vParquet5",
                };
                format!("New blocks of {tenant} are written {format}")
            }
            Self::Cell(cell) if cell.is_empty() => {
                format!("{tenant} is not assigned to a specific cell")
            }
            Self::Cell(cell) => format!("{tenant} is assigned to cell {cell}"),
        }
    }
}
