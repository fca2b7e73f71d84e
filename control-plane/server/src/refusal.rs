//! Converts the control plane's errors to gRPC statuses with stable reason codes.

use std::time::Duration;

use takt_domain::{Kind, Rejection, ledger};
use takt_kit::{Code, Reject};
use takt_log::{PastError, ProposeError, ReadError};
use tonic::Status;

/// Reason code: the node that handled the request is not, or is no longer, the leader.
pub(crate) const NOT_LEADER: &str = "CONTROL_NOT_LEADER";
/// Reason code: the node is stopping, and another node will become the leader.
pub(crate) const STOPPED: &str = "CONTROL_STOPPED";

/// Returns the error for a retry of a command whose created resource has since been deleted.
pub(crate) fn gone_since() -> Status {
    let text = "this request is a retry, but the resource that the original request created no longer exists; use a new command id to create it again";
    Reject::new(Code::Conflict, "GONE_SINCE", text).status()
}

/// Returns the error that defers a usage report until the control plane trusts its own clock.
pub(crate) fn clock_unconfirmed() -> Status {
    let text = "the control plane's clock is more than a day ahead of its log, so the clock may be wrong and usage for a later month is rejected for now; correct the clock, or wait 24 hours if it is right";
    Reject::new(Code::Unavailable, "CONTROL_CLOCK_UNCONFIRMED", text)
        .retry_after(Duration::from_secs(60))
        .status()
}

pub(crate) fn proposing(error: &ProposeError) -> Status {
    let mut status = propose_reject(error).status();
    if let ProposeError::Rejected(Rejection::Ledger(ledger::Rejection::EpochClosed {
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

pub(crate) fn reading(error: &ReadError) -> Status {
    match error {
        ReadError::Unconfirmed(error) => proposing(error),
        ReadError::Storage(source) => {
            tracing::error!(error = source as &dyn std::error::Error, "{error}");
            Reject::new(Code::Internal, "CONTROL_STORAGE", error.to_string()).status()
        }
    }
}

pub(crate) fn rejected(rejection: &Rejection) -> Status {
    rejection_reject(rejection).status()
}

/// Checks that a lookup found a resource. Keeps the `Option`, because the fields of responses are optional.
///
/// # Errors
/// Fails with `unknown` if `thing` is `None`.
pub(crate) fn found<T>(
    thing: Option<T>,
    unknown: impl Into<Rejection>,
) -> Result<Option<T>, Status> {
    match thing {
        Some(_) => Ok(thing),
        None => Err(rejected(&unknown.into())),
    }
}

pub(crate) fn invalid(reason: &'static str, message: impl Into<String>) -> Status {
    Reject::new(Code::Invalid, reason, message).status()
}

/// Rejects a request because of one of its fields.
pub(crate) fn invalid_field(
    field: &'static str,
    reason: &'static str,
    message: impl ToString,
) -> Status {
    let reject = Reject::new(Code::Invalid, reason, message.to_string());
    reject.at_field(field).status()
}

/// Converts an error from reading the state at a past revision.
pub(crate) fn past(error: &PastError) -> Status {
    let text = error.to_string();
    let reject = match error {
        PastError::Future { .. } => Reject::new(Code::Invalid, "REVISION_IN_FUTURE", text),
        PastError::Forgotten { .. } => Reject::new(Code::NotFound, "REVISION_FORGOTTEN", text),
        PastError::Storage(source) => {
            tracing::error!(error = source as &dyn std::error::Error, "{error}");
            Reject::new(Code::Internal, "CONTROL_STORAGE", text)
        }
    };
    reject.status()
}

fn rejection_reject(rejection: &Rejection) -> Reject {
    let details = rejection.details();
    let code = match details.kind {
        Kind::Invalid => Code::Invalid,
        Kind::NotFound => Code::NotFound,
        Kind::Conflict => Code::Conflict,
    };
    let reject = Reject::new(code, details.reason, rejection.to_string());
    match details.field {
        Some(field) => reject.at_field(field),
        None => reject,
    }
}

fn propose_reject(error: &ProposeError) -> Reject {
    let text = error.to_string();
    let (soon, second) = (Duration::from_millis(100), Duration::from_secs(1));
    let later =
        |reason, text: String, wait| Reject::new(Code::Unavailable, reason, text).retry_after(wait);
    match error {
        ProposeError::Rejected(rejection) => rejection_reject(rejection),
        ProposeError::Reused(_) => {
            Reject::new(Code::Invalid, "COMMAND_ID_REUSED", text).at_field("change.command_id")
        }
        ProposeError::Conflict => {
            Reject::new(Code::Conflict, "CONTROL_CONFLICT", text).retry_after(soon)
        }
        ProposeError::Busy => Reject::new(Code::Exhausted, "CONTROL_BUSY", text).retry_after(soon),
        ProposeError::NotLeader { leader } => {
            let text = match leader {
                Some(leader) => format!("{text}; the leader is node `{leader}`"),
                None => text,
            };
            later(NOT_LEADER, text, soon)
        }
        ProposeError::NoCluster => later("CONTROL_NO_CLUSTER", text, second),
        ProposeError::Level { .. } => later("CONTROL_LEVEL", text, second),
        ProposeError::DiskFull => later("CONTROL_DISK_FULL", text, 5 * second),
        ProposeError::Timeout => later("CONTROL_TIMEOUT", text, soon),
        ProposeError::Stopped => later(STOPPED, text, second),
    }
}
