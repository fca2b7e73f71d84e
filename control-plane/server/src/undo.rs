//! The API handler that undoes one past change (ADR 158). The guard has already authorized the reverse
//! change.

mod previous;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::tenants::FieldValue;
use takt_domain::undo::{
    Command, Conflict, Obstacle, Reversal, Setting, Status as UndoStatus, UndoError, Value,
};
use takt_domain::{CommandContext, CommandError, ResourceKey, State};
use takt_kit::{ApiError, ErrorCode};
use takt_log::{AppliedBatch, LogHandle};
use takt_model::Revision;
use takt_views::ResourceFilter;
use tonic::Status;

pub(crate) use previous::{find_previous_values, quick_status};

use crate::audit::audit_entry;
use crate::auth::generate_secret;
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::{command_rejection_status, read_error_status};
use crate::history::{MAX_SCANNED, scan_resource};
use crate::overrides::validate_override_values;
use crate::policies::validate_expressions;
use crate::tenants::validate_cell;

/// Maximum number of conflicting changes in a response.
const MAX_CONFLICTS: usize = 20;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::UndoChangeRequest| {
        Box::pin(undo_change(call, Revision(request.revision)))
    });
}

async fn undo_change(
    call: AdminCallContext,
    revision: Revision,
) -> Result<wire::UndoChangeResponse, Status> {
    call.forbid_if_match()?;
    let log = &call.shared.log;
    let state = call.read_state().await?;
    let change = find_change(log, revision).await?;
    let change = change.ok_or_else(|| unknown_change_error(revision))?;

    let mut reversal = match Reversal::of(&change.batch) {
        Ok(reversal) => reversal,
        Err(obstacle) => {
            return decline(&call, &state, revision, UndoStatus::Impossible(obstacle)).await;
        }
    };
    let status = match find_previous_values(log, &mut reversal, &change).await? {
        true => reversal.status(&state),
        false => UndoStatus::Impossible(Obstacle::PREVIOUS_VALUE_LOST),
    };

    // A retry gets its first result, whatever has changed since.
    let is_retry = state.command_revision(call.command).is_some();
    if !is_retry && !matches!(status, UndoStatus::Possible | UndoStatus::Undone) {
        return decline(&call, &state, revision, status).await;
    }

    validate_previous_values(&call, &reversal)?;
    let secret = generate_secret().map_err(|error| error.to_status())?;
    let cluster = log.describe_cluster().await.id;
    let command = takt_domain::Command::from(Command {
        reversal,
        by_lead: call.is_lead,
        configured_rules: call.shared.base_limits.attribute_rules.to_vec(),
        hash_secret: secret.reveal().into(),
        trust: Arc::clone(&call.shared.trust),
        cluster,
    });

    if call.dry_run
        && let Some(obstacle) = find_obstacle(&call, &state, &command)
    {
        return decline(&call, &state, revision, UndoStatus::Impossible(obstacle)).await;
    }
    Ok(wire::UndoChangeResponse {
        outcome: call.execute(command).await?.outcome,
        undo: Some(status_to_wire(&status)),
        conflicts: Vec::new(),
    })
}

/// Returns an obstacle that only deciding the reverse change reveals, such as a final invoice.
fn find_obstacle(
    call: &AdminCallContext,
    state: &State,
    command: &takt_domain::Command,
) -> Option<Obstacle> {
    let context = CommandContext {
        at: call.now(),
        command: call.command,
    };
    match takt_domain::decide(state, command, &context) {
        Err(CommandError::Undo(UndoError::Impossible(obstacle))) => Some(obstacle),
        Ok(_) | Err(_) => None,
    }
}

/// Returns the change that ends at `revision`, if this node stores it.
///
/// # Errors
/// Fails if the log cannot be read.
pub(crate) async fn find_change(
    log: &LogHandle,
    revision: Revision,
) -> Result<Option<AppliedBatch>, Status> {
    let found = log.batches_after(Revision(revision.0.saturating_sub(1)), 1);
    let mut found = found.await.map_err(|error| read_error_status(&error))?;
    Ok(found.pop().filter(|change| change.revision == revision))
}

fn unknown_change_error(revision: Revision) -> Status {
    let text = format!(
        "the history has no change with revision `{revision}`; `takt ctl resource list-history` lists the changes"
    );
    let error = ApiError::new(ErrorCode::NotFound, "CHANGE_UNKNOWN", text);
    error.with_field("revision").to_grpc_status()
}

/// Explains why the change at `revision` is not undone: in the response to a dry run, and otherwise in
/// an error.
async fn decline(
    call: &AdminCallContext,
    state: &State,
    revision: Revision,
    status: UndoStatus,
) -> Result<wire::UndoChangeResponse, Status> {
    let conflicts = match &status {
        UndoStatus::Conflicts(conflicts) => {
            find_conflicting_changes(&call.shared.log, conflicts, revision).await?
        }
        UndoStatus::Possible | UndoStatus::Undone | UndoStatus::Impossible(_) => Vec::new(),
    };

    if !call.dry_run {
        let error = match status {
            UndoStatus::Impossible(obstacle) => UndoError::Impossible(obstacle),
            _ => UndoError::Conflicts {
                later: list_revisions(&conflicts),
            },
        };
        return Err(command_rejection_status(&error.into()));
    }
    Ok(wire::UndoChangeResponse {
        outcome: Some(wire::Outcome {
            revision: state.revision.0,
            dry_run: true,
            ..wire::Outcome::default()
        }),
        undo: Some(status_to_wire(&status)),
        conflicts,
    })
}

fn list_revisions(changes: &[wire::AuditEntry]) -> String {
    let revisions = changes.iter().map(|it| format!("revision {}", it.revision));
    revisions.collect::<Vec<_>>().join(", ")
}

/// Returns the newest changes after `revision` that caused `conflicts`, with only those events.
async fn find_conflicting_changes(
    log: &LogHandle,
    conflicts: &[Conflict],
    revision: Revision,
) -> Result<Vec<wire::AuditEntry>, Status> {
    let resources: BTreeSet<ResourceKey> = conflicts.iter().map(|it| it.resource.clone()).collect();
    let mut found = BTreeMap::new();

    for resource in &resources {
        let visit = |mut later: AppliedBatch| {
            if later.revision <= revision || found.len() == MAX_CONFLICTS {
                return ControlFlow::Break(());
            }
            let events = &mut later.batch.events;
            events.retain(|event| conflicts.iter().any(|it| it.is_caused_by(event)));
            if let Some(entry) = audit_entry(later, &ResourceFilter::default()) {
                found.insert(entry.revision, entry);
            }
            ControlFlow::Continue(())
        };
        scan_resource(log, resource, Revision(u64::MAX), MAX_SCANNED, visit).await?;
        if found.len() == MAX_CONFLICTS {
            break;
        }
    }
    Ok(found.into_values().rev().collect())
}

/// Runs the checks of the ordinary handlers that the domain cannot make. For example, a cell may have
/// left the configuration.
fn validate_previous_values(call: &AdminCallContext, reversal: &Reversal) -> Result<(), Status> {
    for step in &reversal.steps {
        match (&step.setting, &step.previous) {
            (_, Some(Value::TenantField(FieldValue::Cell(cell)))) => {
                validate_cell(call, cell.clone())?;
            }
            (Setting::Override(_, name), Some(Value::Text(value))) => {
                validate_override_values(call, &[(name.clone(), value.clone())].into())?;
            }
            (_, Some(Value::SamplingPolicy(spec))) => {
                validate_expressions(call, std::slice::from_ref(spec))?;
            }
            _ => {}
        }
    }
    Ok(())
}

pub(crate) fn status_to_wire(status: &UndoStatus) -> wire::Undoability {
    let (status, reason, remedy) = match status {
        UndoStatus::Possible => (wire::UndoStatus::Possible, "", ""),
        UndoStatus::Undone => (
            wire::UndoStatus::Undone,
            "The settings already have the values from before this change.",
            "",
        ),
        UndoStatus::Conflicts(_) => (
            wire::UndoStatus::Conflict,
            "Later changes conflict with undoing this one.",
            "Undo those first, or change the settings directly.",
        ),
        UndoStatus::Impossible(obstacle) => (
            wire::UndoStatus::Impossible,
            obstacle.reason,
            obstacle.remedy,
        ),
    };
    wire::Undoability {
        status: status.into(),
        reason: reason.to_owned(),
        remedy: remedy.to_owned(),
    }
}
