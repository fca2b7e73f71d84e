//! Keeps features that earlier releases would ignore out of a cluster until it is upgraded (ADR 18).

use derive_more::Display;

use crate::access::Scope;
use crate::{CommandError, State};

/// The lowest feature level of a process that supports every [`NewFeature`]. Earlier releases
/// report 0.
const MIN_FEATURE_LEVEL: u32 = 8;

/// Whether a process that reports `feature_level` lacks the [new features](NewFeature).
#[must_use]
pub fn is_outdated(feature_level: u32) -> bool {
    feature_level < MIN_FEATURE_LEVEL
}

/// A feature that release 0.2.0 does not support, and that needs no new event format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
pub enum NewFeature {
    #[display("attribute rules")]
    AttributeRules,
    #[display("a grace period")]
    GracePeriod,
    #[display("an issuer, recipient, cost centre or due date on invoices")]
    InvoiceDetails,
    #[display("a redaction that keeps its query out of the control log")]
    RedactionQuery,
    #[display("the scope `{_0}`")]
    Scope(Scope),
}

impl NewFeature {
    /// Checks that every running node supports the feature. Roles do not matter, because a node
    /// need not report that it is a voter.
    ///
    /// # Errors
    /// Fails with the name of a node that is too old.
    pub fn check_support(self, state: &State) -> Result<(), CommandError> {
        let outdated =
            state.nodes.by_name.iter().find(|(_, node)| {
                node.status.is_member() && is_outdated(node.profile.feature_level)
            });
        match outdated {
            Some((name, _)) => Err(CommandError::NodeOutdated {
                node: name.clone(),
                feature: self,
            }),
            None => Ok(()),
        }
    }

    /// Returns the request field that uses the feature, if there is a single one.
    pub(crate) fn request_field(self) -> Option<&'static str> {
        match self {
            Self::AttributeRules => Some("set"),
            Self::GracePeriod => Some("grace_period_ns"),
            Self::InvoiceDetails | Self::RedactionQuery => None,
            Self::Scope(_) => Some("spec.scopes"),
        }
    }
}
