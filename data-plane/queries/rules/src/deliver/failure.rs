//! Describes failed deliveries to tenants and to the operator.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use parking_lot::Mutex;
use takt_generator::remote_write::SendError;
use takt_kit::{Problem, Problems};

/// The `kind` label of the problem. The supplied alert `TaktRuleDeliveryFailing` selects it.
const PROBLEM_KIND: &str = "rule_delivery";

/// The outcome of a failed request, reduced to what a tenant may see. It has neither the URL nor
/// the response body, which can contain credentials or another tenant's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct DeliveryFailure {
    /// The status of the response, or `None` if there was no response.
    pub(super) status: Option<StatusCode>,
    pub(super) retry_after: Option<Duration>,
}

impl DeliveryFailure {
    /// Whether the receiver is unreachable or overloaded, or has failed itself.
    pub(super) fn is_temporary(self) -> bool {
        self.status.is_none_or(|status| {
            status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS
        })
    }

    /// Whether the receiver objects to the content of the request. A wrong URL or token does not
    /// count, because the same request succeeds once the operator has fixed it.
    pub(super) fn is_invalid_content(self) -> bool {
        matches!(
            self.status,
            Some(
                StatusCode::BAD_REQUEST
                    | StatusCode::CONFLICT
                    | StatusCode::PAYLOAD_TOO_LARGE
                    | StatusCode::UNPROCESSABLE_ENTITY
            )
        )
    }

    /// Whether a single item of the request may have caused the failure.
    pub(super) fn may_be_caused_by_one_item(self) -> bool {
        self.is_invalid_content() || self.status == Some(StatusCode::INTERNAL_SERVER_ERROR)
    }

    pub(super) fn describe(self, receiver: &str) -> String {
        match self.status {
            Some(status) => format!("cannot deliver to `{receiver}`: it responded with {status}"),
            None => format!("cannot deliver to `{receiver}`: it did not respond"),
        }
    }
}

impl From<&SendError> for DeliveryFailure {
    fn from(error: &SendError) -> Self {
        match error {
            SendError::NoResponse(_) => Self {
                status: None,
                retry_after: None,
            },
            SendError::Status {
                status,
                retry_after,
                ..
            } => Self {
                status: Some(*status),
                retry_after: *retry_after,
            },
        }
    }
}

/// Reports all failing receivers as one problem of this process. Clones share the list.
#[derive(Debug, Clone)]
pub(super) struct FailingReceivers {
    problems: Problems,
    descriptions: Arc<Mutex<BTreeMap<String, String>>>,
}

impl FailingReceivers {
    pub(super) fn new(problems: Problems) -> Self {
        Self {
            problems,
            descriptions: Arc::default(),
        }
    }

    /// Sets or clears the failure of one receiver.
    pub(super) fn report(&self, receiver: &str, failure: Option<DeliveryFailure>) {
        let mut descriptions = self.descriptions.lock();
        match failure {
            Some(failure) => descriptions.insert(receiver.to_owned(), failure.describe(receiver)),
            None => descriptions.remove(receiver),
        };

        let failures: Vec<_> = descriptions.values().map(String::as_str).collect();
        let problem = (!failures.is_empty()).then(|| {
            Problem::critical(
                "Alerts or recorded samples are not being delivered",
                format!(
                    "The ruler {}. Check the receiver, and its URL and credentials under `ruler`. \
                     The log has the details.",
                    failures.join(", and ")
                ),
            )
        });
        self.problems.set(PROBLEM_KIND, problem);
    }
}
