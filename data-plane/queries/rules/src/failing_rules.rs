//! Warns the operator about rules that cannot be evaluated.

use std::collections::BTreeSet;

use takt_kit::Problem;

use crate::group::RuleStatus;
use crate::state_store::RuleStoreContents;

/// The `kind` label of the problem.
pub(crate) const PROBLEM_KIND: &str = "rule_evaluation";
/// Maximum number of tenants that the warning names.
const MAX_NAMES: usize = 10;

/// Returns a warning if the latest evaluation of some rule has failed.
///
/// The summary names no tenant, because `/ready` shows it without authentication. The detail omits
/// the errors, because they can contain values from a tenant's spans.
pub(crate) fn problem(contents: &RuleStoreContents) -> Option<Problem> {
    let mut tenants = BTreeSet::new();
    for ((tenant, _), entry) in &contents.groups {
        if entry.group.rules().any(|(_, status)| has_failed(status)) {
            tenants.insert(tenant.as_str());
        }
    }
    if tenants.is_empty() {
        return None;
    }

    let more = if tenants.len() > MAX_NAMES {
        " and others"
    } else {
        ""
    };
    let names: Vec<&str> = tenants.into_iter().take(MAX_NAMES).collect();
    let detail = format!(
        "Some rules of `{}`{more} fail, so they cannot fire or resolve alerts, or record samples. \
         The console's Alerts page and the ruler's log show each rule's error.",
        names.join("`, `")
    );
    Some(Problem::warning(
        "Alerting or recording rules are failing",
        detail,
    ))
}

/// Whether the rule's latest evaluation gave no result. A failed delivery does not count, because
/// it is reported as a problem of the receiver.
fn has_failed(status: &RuleStatus) -> bool {
    status.applied_until < status.health.evaluated_at
}
