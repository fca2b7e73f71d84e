//! The life cycle of tenants: creation, updates, suspension, deletion and purging.
//!
//! Deletion has several steps. After the `Deleted` event, the tenant has no access, and workers purge its blocks and
//! report their progress. After `Purged`, a tombstone remains, so that the ID is never reused for another tenant.

mod apply;
mod fields;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use derive_more::Display;
use takt_model::{MAX_CELL_BYTES, Revision, TenantId, UnixNano};

use crate::RejectionKind::{Conflict, Invalid};
use crate::describe::DisplayReasonSuffix;
use crate::details::rejections;
use crate::{ResourceKey, ResourceKind};

pub(crate) use apply::apply_event;
pub use fields::{Field, FieldValue, TenantFieldChanges};
pub(crate) use rules::{confirm_suspensions, decide};
pub use takt_model::BlockFormat;

pub const MAX_DISPLAY_NAME_BYTES: usize = 256;
pub const MAX_REASON_BYTES: usize = 1024;
pub const MAX_LABELS: usize = 32;
pub const MAX_LABEL_KEY_BYTES: usize = 63;
pub const MAX_LABEL_VALUE_BYTES: usize = 256;
pub const MAX_GRACE_PERIOD: Duration = Duration::from_hours(90 * 24);

/// The current state of a tenant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tenant {
    pub display_name: String,
    pub status: TenantStatus,
    pub labels: BTreeMap<String, String>,
    pub block_format: BlockFormat,
    /// The cell (a separate Takt or Tempo deployment) that serves the tenant. Empty means any cell.
    pub cell: String,
    pub created_at: UnixNano,
    /// Revision of the last change.
    pub version: Revision,
}

impl Tenant {
    /// Returns an active tenant with default settings, and without a creation time or version.
    fn blank() -> Self {
        Self {
            display_name: String::new(),
            status: TenantStatus::Active,
            labels: BTreeMap::new(),
            block_format: BlockFormat::default(),
            cell: String::new(),
            created_at: UnixNano(0),
            version: Revision(0),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TenantStatus {
    Active,
    Suspended {
        reason: String,
    },
    /// The tenant has no access, and its blocks are being purged.
    Deleting(PurgeProgress),
    /// The tenant's data is purged, and only a tombstone remains.
    Deleted,
}

/// The progress of purging a deleted tenant.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PurgeProgress {
    pub deleted_at: UnixNano,
    pub blocks: u64,
    pub bytes: u64,
    /// Error message of the last failure. Empty if there was none, or if the purge has progressed since.
    pub last_failure: String,
    /// Reason for the suspension, if the tenant was suspended when it was deleted.
    pub suspension: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    Create {
        tenant: TenantId,
        profile: TenantFieldChanges,
    },
    /// Updates the fields that `change` sets, and removes the labels in `clear_labels`.
    Update {
        tenant: TenantId,
        change: TenantFieldChanges,
        clear_labels: BTreeSet<String>,
        if_match: Option<Revision>,
    },
    Suspend {
        tenant: TenantId,
        reason: String,
        if_match: Option<Revision>,
    },
    Resume {
        tenant: TenantId,
        if_match: Option<Revision>,
    },
    Delete {
        tenant: TenantId,
        /// How long the purge must wait, so that the deletion can be cancelled.
        grace_period: Duration,
        if_match: Option<Revision>,
    },
    /// Cancels a deletion, if no block has been purged yet, and restores any suspension.
    Undelete {
        tenant: TenantId,
        if_match: Option<Revision>,
    },
    /// Records a worker's report on the purge.
    RecordPurge { tenant: TenantId, step: PurgeReport },
}

impl Command {
    /// Returns a command that creates a tenant with default settings.
    #[must_use]
    pub fn create(tenant: TenantId) -> Self {
        Self::Create {
            tenant,
            profile: TenantFieldChanges::default(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PurgeReport {
    /// The numbers of blocks and bytes that were deleted since the previous report.
    Progressed {
        blocks: u64,
        bytes: u64,
    },
    Failed {
        reason: String,
    },
    /// All of the tenant's data is deleted.
    Finished,
}

/// A change to a tenant.
///
/// For compatibility with older logs, the first five variants are stored as top-level fields of the log's protobuf
/// event message.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Event {
    #[display("{tenant} is a new tenant")]
    Created {
        tenant: TenantId,
        display_name: String,
    },
    #[display("{tenant} is renamed to “{display_name}”")]
    Renamed {
        tenant: TenantId,
        display_name: String,
    },
    #[display("{tenant} is suspended (read-only){}", DisplayReasonSuffix(reason))]
    Suspended { tenant: TenantId, reason: String },
    #[display("{tenant} is resumed and can write again")]
    Resumed { tenant: TenantId },
    #[display("{tenant} is deleted, and its blocks will be purged")]
    Deleted { tenant: TenantId },
    #[display("{tenant} has the label {key}={value}")]
    LabelSet {
        tenant: TenantId,
        key: String,
        value: String,
    },
    #[display("Label {key} is removed from {tenant}")]
    LabelCleared { tenant: TenantId, key: String },
    #[display("{}", value.describe(tenant))]
    FieldSet { tenant: TenantId, value: FieldValue },
    #[display("The deletion of {tenant} is cancelled")]
    Undeleted { tenant: TenantId },
    #[display("Purged {blocks} more blocks ({bytes} bytes) of {tenant}")]
    PurgeProgressed {
        tenant: TenantId,
        blocks: u64,
        bytes: u64,
    },
    #[display("Purging {tenant} failed{}", DisplayReasonSuffix(reason))]
    PurgeFailed { tenant: TenantId, reason: String },
    #[display("All data of {tenant} is purged; its id stays reserved")]
    Purged { tenant: TenantId },
    /// Gives all replicas the leader's [`PurgeProgress::suspension`].
    #[display("If its deletion is cancelled, {tenant} is {}", if suspension.is_some() { "suspended" } else { "active" })]
    SuspensionConfirmed {
        tenant: TenantId,
        suspension: Option<String>,
    },
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn affected_resource(&self) -> ResourceKey {
        ResourceKey::for_tenant(ResourceKind::Tenant, self.tenant())
    }

    /// Returns the tenant that the event is about.
    #[must_use]
    pub fn tenant(&self) -> &TenantId {
        match self {
            Self::Created { tenant, .. }
            | Self::Renamed { tenant, .. }
            | Self::Suspended { tenant, .. }
            | Self::Resumed { tenant }
            | Self::Deleted { tenant }
            | Self::LabelSet { tenant, .. }
            | Self::LabelCleared { tenant, .. }
            | Self::FieldSet { tenant, .. }
            | Self::Undeleted { tenant }
            | Self::PurgeProgressed { tenant, .. }
            | Self::PurgeFailed { tenant, .. }
            | Self::SuspensionConfirmed { tenant, .. }
            | Self::Purged { tenant } => tenant,
        }
    }
}

rejections! {
    pub enum TenantError;

    #[error("tenant `{0}` already exists")]
    Exists(TenantId) => Conflict.into_field_details("tenant", "TENANT_EXISTS"),
    #[error("a tenant cannot have the ID `*`, which means all tenants; choose another ID")]
    WildcardId => Invalid.into_field_details("tenant", "TENANT_INVALID"),
    #[error("tenant `{0}` is not being deleted")]
    NotDeleting(TenantId) => Conflict.into_field_details("tenant", "TENANT_NOT_DELETING"),
    #[error("the deletion of tenant `{0}` cannot be undone, because purging of its blocks has started")]
    PurgeBegan(TenantId) => Conflict.into_field_details("tenant", "TENANT_PURGE_BEGAN"),
    #[error("the grace period must be at most 90 days")]
    GracePeriodTooLong => Invalid.into_field_details("grace_period_ns", "GRACE_PERIOD_TOO_LONG"),
    #[error("tenant `{0}` is in its grace period; undelete the tenant to keep its data, or undelete and delete it again to purge the data now")]
    InGracePeriod(TenantId) => Conflict.into_field_details("tenant", "TENANT_IN_GRACE_PERIOD"),
    #[error("the display name is {0} bytes long, but the limit is {MAX_DISPLAY_NAME_BYTES}")]
    DisplayNameTooLong(usize) => Invalid.into_field_details("display_name", "DISPLAY_NAME_TOO_LONG"),
    #[error("the reason is {0} bytes long, but the limit is {MAX_REASON_BYTES}")]
    ReasonTooLong(usize) => Invalid.into_field_details("reason", "REASON_TOO_LONG"),
    #[error(
        "invalid label key `{0}`: use 1 to {MAX_LABEL_KEY_BYTES} characters from `a-z A-Z 0-9 _ - . /`, starting with a letter"
    )]
    LabelKey(String) => Invalid.into_field_details("labels", "LABEL_KEY_INVALID"),
    #[error(
        "the value of label `{key}` is {bytes} bytes long, but the limit is {MAX_LABEL_VALUE_BYTES}"
    )]
    LabelValue { key: String, bytes: usize } => Invalid.into_field_details("labels", "LABEL_VALUE_TOO_LONG"),
    #[error("the tenant would have {0} labels, but the limit is {MAX_LABELS}")]
    TooManyLabels(usize) => Invalid.into_field_details("labels", "TOO_MANY_LABELS"),
    #[error("label `{0}` cannot be both set and cleared in one request")]
    LabelAmbiguous(String) => Invalid.into_field_details("labels", "LABEL_AMBIGUOUS"),
    #[error("invalid cell name `{0}`: use at most {MAX_CELL_BYTES} characters from `a-z 0-9 -`")]
    Cell(String) => Invalid.into_field_details("cell", "CELL_INVALID"),
}
