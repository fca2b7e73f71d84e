//! The error type of all commands.

use takt_model::{LimitError, Revision, TenantId};

use crate::Kind::{Conflict, Invalid, NotFound};
use crate::details::Details;
use crate::{access, cluster, decisions, jobs, ledger, licences, nodes, policies, ring, tenants};

/// The reason why a command was rejected. The message is for people, and [`Rejection::details`] is for programs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error(transparent)]
    Tenant(#[from] tenants::Rejection),
    #[error("tenant `{0}` is unknown; create it with `takt ctl tenant create {0}`")]
    TenantUnknown(TenantId),
    #[error("tenant `{0}` is deleted, and its id cannot be reused")]
    TenantDeleted(TenantId),
    #[error(
        "the resource is at version `{current}`, but the request expects version `{asked}`; read it again and retry"
    )]
    VersionMismatch { asked: Revision, current: Revision },
    #[error(transparent)]
    OverrideUnknown(LimitError),
    #[error(transparent)]
    OverrideInvalid(LimitError),
    #[error("override `{0}` cannot be both set and cleared in one request")]
    OverrideAmbiguous(String),
    #[error("override `{0}` can be set only by an operator, not by the tenant")]
    OverrideNotTheirs(String),
    #[error(transparent)]
    Ring(#[from] ring::Rejection),
    #[error(transparent)]
    Policy(#[from] policies::Rejection),
    #[error(transparent)]
    Decision(#[from] decisions::Rejection),
    #[error(transparent)]
    Access(#[from] access::Rejection),
    #[error(transparent)]
    Licence(#[from] licences::Rejection),
    #[error(transparent)]
    Ledger(#[from] ledger::Rejection),
    #[error(transparent)]
    Job(#[from] jobs::Rejection),
    #[error(transparent)]
    Node(#[from] nodes::Rejection),
    #[error(transparent)]
    Cluster(#[from] cluster::Rejection),
}

impl Rejection {
    pub fn details(&self) -> Details {
        match self {
            Self::TenantUnknown(_) => NotFound.at("tenant", "TENANT_UNKNOWN"),
            Self::TenantDeleted(_) => Conflict.at("tenant", "TENANT_DELETED"),
            Self::VersionMismatch { .. } => Conflict.at("change.if_match", "VERSION_MISMATCH"),
            Self::OverrideUnknown(_) => Invalid.at("set", "OVERRIDE_UNKNOWN"),
            Self::OverrideInvalid(_) => Invalid.at("set", "OVERRIDE_INVALID"),
            Self::OverrideAmbiguous(_) => Invalid.at("clear", "OVERRIDE_AMBIGUOUS"),
            Self::OverrideNotTheirs(_) => Invalid.at("set", "OVERRIDE_NOT_USER_CONFIGURABLE"),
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
        }
    }
}
