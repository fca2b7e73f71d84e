//! The error type of all commands.

use takt_model::{LimitError, Revision, TenantId};

use crate::RejectionKind::{Conflict, Invalid, NotFound};
use crate::details::RejectionDetails;
use crate::{
    access, cluster, decisions, jobs, ledger, licences, nodes, policies, ring, rules, tenants, undo,
};

/// The reason why a command was rejected. The message is for people, and [`CommandError::details`] is for programs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    #[error(transparent)]
    Tenant(#[from] tenants::TenantError),
    #[error(
        "tenant `{0}` is unknown; sending spans does not create a tenant, so run `takt ctl tenant create {0}`"
    )]
    TenantUnknown(TenantId),
    #[error(
        "tenant `{0}` is deleted, and its id cannot be reused; until its purge starts, `takt ctl tenant undelete {0}` restores it"
    )]
    TenantDeleted(TenantId),
    #[error(
        "the resource is at version `{current}`, but the request expects version `{expected}`; read it again and retry"
    )]
    VersionMismatch {
        expected: Revision,
        current: Revision,
    },
    #[error(transparent)]
    OverrideUnknown(LimitError),
    #[error(transparent)]
    OverrideInvalid(LimitError),
    #[error("override `{0}` cannot be both set and cleared in one request")]
    OverrideAmbiguous(String),
    #[error("override `{0}` can be set only by an operator, not by the tenant")]
    OverrideNotUserConfigurable(String),
    #[error(
        "`{name}` is no longer an override; remove it from the request, and use `takt ctl {command}` or the API's `{service}`"
    )]
    OverrideMoved {
        name: &'static str,
        command: &'static str,
        service: &'static str,
    },
    #[error(transparent)]
    Rule(#[from] rules::RuleCommandError),
    #[error(transparent)]
    Ring(#[from] ring::RingError),
    #[error(transparent)]
    Policy(#[from] policies::PolicyError),
    #[error(transparent)]
    Decision(#[from] decisions::DecisionFileError),
    #[error(transparent)]
    Access(#[from] access::AccessError),
    #[error(transparent)]
    Licence(#[from] licences::LicenceError),
    #[error(transparent)]
    Ledger(#[from] ledger::LedgerError),
    #[error(transparent)]
    Job(#[from] jobs::JobCommandError),
    #[error(transparent)]
    Node(#[from] nodes::NodeError),
    #[error(transparent)]
    Cluster(#[from] cluster::ClusterError),
    #[error(transparent)]
    Undo(#[from] undo::UndoError),
}

impl CommandError {
    pub fn details(&self) -> RejectionDetails {
        match self {
            Self::TenantUnknown(_) => NotFound.into_field_details("tenant", "TENANT_UNKNOWN"),
            Self::TenantDeleted(_) => Conflict.into_field_details("tenant", "TENANT_DELETED"),
            Self::VersionMismatch { .. } => {
                Conflict.into_field_details("change.if_match", "VERSION_MISMATCH")
            }
            Self::OverrideUnknown(_) => Invalid.into_field_details("set", "OVERRIDE_UNKNOWN"),
            Self::OverrideInvalid(_) => Invalid.into_field_details("set", "OVERRIDE_INVALID"),
            Self::OverrideAmbiguous(_) => Invalid.into_field_details("clear", "OVERRIDE_AMBIGUOUS"),
            Self::OverrideNotUserConfigurable(_) => {
                Invalid.into_field_details("set", "OVERRIDE_NOT_USER_CONFIGURABLE")
            }
            Self::OverrideMoved { .. } => Invalid.into_field_details("set", "OVERRIDE_MOVED"),
            Self::Rule(rejection) => rejection.details(),
            Self::Tenant(rejection) => rejection.details(),
            Self::Ring(rejection) => rejection.details(),
            Self::Policy(rejection) => rejection.details(),
            Self::Decision(rejection) => rejection.details(),
            Self::Access(rejection) => rejection.details(),
            Self::Licence(rejection) => rejection.details(),
            Self::Ledger(rejection) => rejection.details(),
            Self::Job(rejection) => rejection.details(),
            Self::Node(rejection) => rejection.details(),
            Self::Cluster(rejection) => rejection.details(),
            Self::Undo(rejection) => rejection.details(),
        }
    }
}
