//! Converts the control plane's errors to gRPC statuses with stable reason codes.

use std::time::Duration;

use takt_domain::{CommandError, RejectionKind, ledger};
use takt_kit::{ApiError, ErrorCode};
use takt_log::{LevelError, PastStateError, ProposeError, ReadError};
use tonic::Status;

/// Reason code: the node that handled the request is not, or is no longer, the leader.
pub(crate) const NOT_LEADER: &str = "CONTROL_NOT_LEADER";
/// Reason code: the node is stopping, and another node will become the leader.
pub(crate) const STOPPED: &str = "CONTROL_STOPPED";

/// Returns the error for a retry of a command whose created resource has since been deleted.
pub(crate) fn resource_gone_error() -> Status {
    let text = "this request is a retry, but the resource that the original request created no longer exists; use a new command id to create it again";
    ApiError::new(ErrorCode::Conflict, "GONE_SINCE", text).to_grpc_status()
}

/// Returns the retryable error for a usage report that falls in a later month while the control plane's clock may be
/// wrong, because it is more than a day ahead of the last time in the log.
pub(crate) fn untrusted_clock_error() -> Status {
    let text = "the control plane's clock is more than a day ahead of its log, so the clock may be wrong and usage for a later month is rejected for now; correct the clock, or wait 24 hours if it is right";
    ApiError::new(ErrorCode::Unavailable, "CONTROL_CLOCK_UNCONFIRMED", text)
        .with_retry_after(Duration::from_secs(60))
        .to_grpc_status()
}

pub(crate) fn propose_error_status(error: &ProposeError) -> Status {
    let mut status = propose_to_api_error(error).to_grpc_status();
    if let ProposeError::Rejected(CommandError::Ledger(ledger::LedgerError::EpochClosed {
        current,
        ..
    })) = error
    {
        // Tell the meter the current epoch, so that it can continue with the next one.
        status
            .metadata_mut()
            .insert("takt-current-epoch", (*current).into());
    }
    status
}

pub(crate) fn read_error_status(error: &ReadError) -> Status {
    match error {
        ReadError::Unconfirmed(error) => propose_error_status(error),
        ReadError::Storage(source) => {
            tracing::error!(error = source as &dyn std::error::Error, "{error}");
            ApiError::new(ErrorCode::Internal, "CONTROL_STORAGE", error.to_string())
                .to_grpc_status()
        }
    }
}

pub(crate) fn command_rejection_status(rejection: &CommandError) -> Status {
    rejection_to_api_error(rejection).to_grpc_status()
}

/// Checks that a lookup found a resource. Returns the resource still wrapped in `Some`, to fit the optional fields of
/// response messages.
///
/// # Errors
/// Fails with the error `unknown` if `resource` is `None`.
pub(crate) fn require_found<T>(
    resource: Option<T>,
    unknown: impl Into<CommandError>,
) -> Result<Option<T>, Status> {
    match resource {
        Some(_) => Ok(resource),
        None => Err(command_rejection_status(&unknown.into())),
    }
}

pub(crate) fn invalid_argument(reason: &'static str, message: impl Into<String>) -> Status {
    ApiError::new(ErrorCode::Invalid, reason, message).to_grpc_status()
}

/// Returns the gRPC error for a request that needs traces, in a process that cannot read them.
pub(crate) fn traces_unavailable_error() -> Status {
    let text = "this process cannot read traces; send the request to a process that serves queries";
    ApiError::new(ErrorCode::NotFound, "TRACES_NOT_HERE", text).to_grpc_status()
}

/// Returns the gRPC error for a request whose `field` is invalid. `reason` is the machine-readable reason code.
pub(crate) fn invalid_field(
    field: &'static str,
    reason: &'static str,
    message: impl ToString,
) -> Status {
    let error = ApiError::new(ErrorCode::Invalid, reason, message.to_string());
    error.with_field(field).to_grpc_status()
}

/// Converts an error from reading the state at a past revision.
pub(crate) fn past_state_error_status(error: &PastStateError) -> Status {
    let text = error.to_string();
    let reject = match error {
        PastStateError::Future { .. } => {
            ApiError::new(ErrorCode::Invalid, "REVISION_IN_FUTURE", text)
        }
        PastStateError::Trimmed { .. } => {
            ApiError::new(ErrorCode::NotFound, "REVISION_FORGOTTEN", text)
        }
        PastStateError::Storage(source) => {
            tracing::error!(error = source as &dyn std::error::Error, "{error}");
            ApiError::new(ErrorCode::Internal, "CONTROL_STORAGE", text)
        }
    };
    reject.to_grpc_status()
}

fn rejection_to_api_error(rejection: &CommandError) -> ApiError {
    let details = rejection.details();
    let code = match details.kind {
        RejectionKind::Invalid => ErrorCode::Invalid,
        RejectionKind::NotFound => ErrorCode::NotFound,
        RejectionKind::Conflict => ErrorCode::Conflict,
    };
    let error = ApiError::new(code, details.reason, rejection.to_string());
    match details.field {
        Some(field) => error.with_field(field),
        None => error,
    }
}

pub(crate) fn level_to_api_error(error: &LevelError) -> ApiError {
    let text = error.to_string();
    match error {
        LevelError::OutdatedNode { .. } | LevelError::UnknownField { .. } => {
            ApiError::new(ErrorCode::Conflict, "MEMBER_LEVEL", text)
        }
        // The level rises within seconds of the last member's upgrade.
        LevelError::NotRaised { .. } => {
            ApiError::new(ErrorCode::Unavailable, "CONTROL_LEVEL", text)
                .with_retry_after(Duration::from_secs(1))
        }
    }
}

fn propose_to_api_error(error: &ProposeError) -> ApiError {
    let text = error.to_string();
    let (soon, second) = (Duration::from_millis(100), Duration::from_secs(1));
    let later = |reason, text: String, wait| {
        ApiError::new(ErrorCode::Unavailable, reason, text).with_retry_after(wait)
    };
    match error {
        ProposeError::Rejected(rejection) => rejection_to_api_error(rejection),
        ProposeError::Reused(_) => ApiError::new(ErrorCode::Invalid, "COMMAND_ID_REUSED", text)
            .with_field("change.command_id"),
        ProposeError::Conflict => {
            ApiError::new(ErrorCode::Conflict, "CONTROL_CONFLICT", text).with_retry_after(soon)
        }
        ProposeError::Busy => {
            ApiError::new(ErrorCode::Exhausted, "CONTROL_BUSY", text).with_retry_after(soon)
        }
        ProposeError::NotLeader { leader } => {
            let text = match leader {
                Some(leader) => format!("{text}; the leader is node `{leader}`"),
                None => text,
            };
            later(NOT_LEADER, text, soon)
        }
        ProposeError::NoCluster => later("CONTROL_NO_CLUSTER", text, second),
        ProposeError::Level(error) => level_to_api_error(error),
        ProposeError::DiskFull => later("CONTROL_DISK_FULL", text, 5 * second),
        ProposeError::Timeout => later("CONTROL_TIMEOUT", text, soon),
        ProposeError::Stopped => later(STOPPED, text, second),
    }
}
