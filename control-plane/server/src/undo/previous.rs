//! Finds the values that settings had before a change.

use std::ops::ControlFlow;

use takt_domain::undo::{Reversal, Status as UndoStatus};
use takt_domain::{Event, ResourceKey, ResourceKind, tenants};
use takt_log::{AppliedBatch, LogHandle, PastStateError};
use takt_model::{Revision, TenantId};
use tonic::Status;

use crate::errors::{past_state_error_status, read_error_status};
use crate::history::{MAX_SCANNED, scan_resource};

/// Maximum number of resources that [`quick_status`] searches.
const QUICK_RESOURCES: usize = 4;
/// Number of earlier changes that [`quick_status`] reads for each resource.
const QUICK_CHANGES: usize = 16;

/// Completes the reversal of `change`. Returns `false` if the log no longer
/// has one of the previous values.
///
/// # Errors
/// Fails if the log cannot be read.
pub(crate) async fn find_previous_values(
    log: &LogHandle,
    reversal: &mut Reversal,
    change: &AppliedBatch,
) -> Result<bool, Status> {
    search_earlier_changes(log, reversal, change.revision, MAX_SCANNED).await?;
    if reversal.incomplete_resources().is_empty() {
        return Ok(true);
    }

    let revision = change.batch.decided_at;
    match log.state_at(revision).await {
        Ok(before) if before.revision == revision => {
            reversal.read_previous_state(&before);
            Ok(true)
        }
        Ok(_) | Err(PastStateError::Trimmed { .. }) => Ok(false),
        Err(error) => Err(past_state_error_status(&error)),
    }
}

/// Returns the status for a row of the history. It reads the log only briefly, to tell a conflict from
/// a change that is already undone.
///
/// # Errors
/// Fails if the log cannot be read.
pub(crate) async fn quick_status(
    log: &LogHandle,
    mut reversal: Reversal,
    revision: Revision,
) -> Result<UndoStatus, Status> {
    let state = log.local_state();
    let status = reversal.status(&state);
    let is_unclear = matches!(status, UndoStatus::Conflicts(_)) || reversal.may_delete_prices();
    if !is_unclear || reversal.incomplete_resources().len() > QUICK_RESOURCES {
        return Ok(status);
    }

    search_earlier_changes(log, &mut reversal, revision, QUICK_CHANGES).await?;
    Ok(reversal.status(&state))
}

/// Looks for previous values in up to `max` earlier changes to each resource.
async fn search_earlier_changes(
    log: &LogHandle,
    reversal: &mut Reversal,
    revision: Revision,
    max: usize,
) -> Result<(), Status> {
    for resource in reversal.incomplete_resources() {
        // The audit trail omits the changes that Takt makes to a ring by itself.
        if resource.resource == ResourceKind::Ring {
            continue;
        }
        let visit = |earlier: AppliedBatch| reversal.read_earlier_change(&resource, &earlier.batch);
        let has_seen_all = scan_resource(log, &resource, revision, max, visit).await?;

        // Check this afterwards, because the log may be trimmed during the scan.
        if has_seen_all && has_whole_history(log, &resource, max).await? {
            reversal.reach_start_of(&resource, &log.local_state());
        }
    }
    Ok(())
}

/// Returns whether the log still has every change to `resource`.
async fn has_whole_history(
    log: &LogHandle,
    resource: &ResourceKey,
    max: usize,
) -> Result<bool, Status> {
    let is_whole = log.has_whole_audit_trail().await;
    if is_whole.map_err(|error| read_error_status(&error))? {
        return Ok(true);
    }
    let Some(tenant) = &resource.tenant else {
        return Ok(false);
    };
    // The tenant of an installation without multi-tenancy can be billed before it is created.
    if resource.resource == ResourceKind::Account && tenant.as_str() == TenantId::SINGLE {
        return Ok(false);
    }

    let mut has_creation = false;
    let visit = |change: AppliedBatch| {
        let first = change.batch.events.first();
        has_creation |= matches!(first, Some(Event::Tenant(tenants::Event::Created { .. })));
        ControlFlow::Continue(())
    };
    let key = ResourceKey::for_tenant(ResourceKind::Tenant, tenant);
    scan_resource(log, &key, Revision(u64::MAX), max, visit).await?;
    Ok(has_creation)
}
