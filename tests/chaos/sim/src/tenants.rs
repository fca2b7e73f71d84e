//! A sequential model of one tenant for the linearizability check, written independently of the domain's rules.

use std::collections::{BTreeMap, BTreeSet};

use takt_domain::{Command, CommandError, CommandId, TenantStatus, tenants};
use takt_log::ProposeError;
use takt_model::{Revision, TenantId};

use crate::history::{Call, CallRecord, Reply};
use crate::linear::{Model, SearchResult, TimedOperation, find_linearization};
use crate::violation::{Invariant, Violation};

/// The tenant, and which commands that were sent several times have taken effect.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct ModelState {
    tenant: Tenant,
    done: BTreeSet<CommandId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
enum Tenant {
    #[default]
    Absent,
    Present {
        name: String,
        suspended: bool,
    },
    /// Nothing of it was purged yet.
    Deleted {
        name: String,
        suspended: bool,
    },
}

/// What a client asked and heard about one tenant.
#[derive(Debug, Clone)]
enum TenantOperation {
    Change {
        id: CommandId,
        again: bool,
        command: tenants::Command,
        answer: Option<Outcome>,
    },
    Read(Tenant),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Done,
    Exists,
    Unknown,
    Deleted,
    Mismatch,
}

struct TenantModel;

impl Model for TenantModel {
    type State = ModelState;
    type Op = TenantOperation;

    fn step(&self, state: &ModelState, op: &TenantOperation) -> Option<ModelState> {
        match op {
            TenantOperation::Read(tenant) => (*tenant == state.tenant).then(|| state.clone()),
            TenantOperation::Change {
                id,
                again,
                command,
                answer,
            } => {
                if state.done.contains(id) {
                    return answer
                        .is_none_or(|answer| answer == Outcome::Done)
                        .then(|| state.clone());
                }
                let (outcome, tenant) = apply_command(&state.tenant, command, *answer);
                if answer.is_some_and(|answer| answer != outcome) {
                    return None;
                }
                let mut then = state.clone();
                if *again && tenant != state.tenant {
                    then.done.insert(*id);
                }
                then.tenant = tenant;
                Some(then)
            }
        }
    }

    fn is_read_only(&self, state: &ModelState, op: &TenantOperation) -> bool {
        match op {
            TenantOperation::Read(_) => true,
            TenantOperation::Change { id, answer, .. } => {
                let refused = answer.is_some_and(|answer| answer != Outcome::Done);
                refused || state.done.contains(id)
            }
        }
    }
}

/// Applies a command to the model. The model has no versions, so any conditional command may get a version mismatch.
fn apply_command(
    tenant: &Tenant,
    command: &tenants::Command,
    answer: Option<Outcome>,
) -> (Outcome, Tenant) {
    use tenants::Command as C;
    let same = tenant.clone();
    let conditional = if_match(command).is_some() && answer == Some(Outcome::Mismatch);
    let present = |name: &String, suspended| Tenant::Present {
        name: name.clone(),
        suspended,
    };
    let then = match (tenant, command) {
        (Tenant::Absent, C::Create { profile, .. }) => {
            present(&profile.display_name.clone().unwrap_or_default(), false)
        }
        (Tenant::Absent, _) => return (Outcome::Unknown, same),
        (Tenant::Deleted { .. } | Tenant::Present { .. }, C::Undelete { .. }) if conditional => {
            return (Outcome::Mismatch, same);
        }
        (Tenant::Deleted { name, suspended }, C::Undelete { .. }) => present(name, *suspended),
        (Tenant::Deleted { .. }, _) => return (Outcome::Deleted, same),
        (Tenant::Present { .. }, C::Create { .. }) => return (Outcome::Exists, same),
        (Tenant::Present { .. }, _) if conditional => return (Outcome::Mismatch, same),
        (Tenant::Present { name, suspended }, C::Update { change, .. }) => {
            present(change.display_name.as_ref().unwrap_or(name), *suspended)
        }
        (Tenant::Present { name, .. }, C::Suspend { .. }) => present(name, true),
        (Tenant::Present { name, .. }, C::Resume { .. }) => present(name, false),
        (Tenant::Present { name, suspended }, C::Delete { .. }) => Tenant::Deleted {
            name: name.clone(),
            suspended: *suspended,
        },
        (Tenant::Present { .. }, C::Undelete { .. } | C::RecordPurge { .. }) => same,
    };
    (Outcome::Done, then)
}

fn if_match(command: &tenants::Command) -> Option<Revision> {
    use tenants::Command as C;
    match command {
        C::Create { .. } | C::RecordPurge { .. } => None,
        C::Update { if_match, .. }
        | C::Suspend { if_match, .. }
        | C::Resume { if_match, .. }
        | C::Delete { if_match, .. }
        | C::Undelete { if_match, .. } => *if_match,
    }
}

/// Checks that each tenant's history is linearizable, ignoring calls that were neither answered nor applied. Returns
/// the number of tenants for which the search gave up.
pub(crate) fn check(
    ops: &[CallRecord],
    applied: impl Fn(CommandId) -> bool,
) -> Result<u64, Violation> {
    let mut attempts: BTreeMap<CommandId, u32> = BTreeMap::new();
    for command in ops.iter().filter_map(CallRecord::command) {
        *attempts.entry(command).or_default() += 1;
    }
    let mut undecided = 0;
    for tenant in tenants_in(ops) {
        let uses = ops.iter().filter_map(|op| {
            let timed = to_tenant_operation(op, &tenant, |id| {
                attempts.get(&id).is_some_and(|count| *count > 1)
            })?;
            let lost = timed.returned.is_none() && !op.command().is_some_and(&applied);
            (!lost).then_some(timed)
        });
        match find_linearization(&TenantModel, ModelState::default(), uses.collect()) {
            SearchResult::Linearizable => {}
            SearchResult::Undecided => undecided += 1,
            SearchResult::NotLinearizable => {
                return Err(Invariant::Linearizable.violation(format!(
                    "no order explains what clients heard of tenant `{tenant}`"
                )));
            }
        }
    }
    Ok(undecided)
}

fn tenants_in(ops: &[CallRecord]) -> BTreeSet<TenantId> {
    ops.iter()
        .filter_map(|op| match &op.call {
            Call::Propose(proposal) => match &proposal.command {
                Command::Tenant(command) => Some(command_tenant(command).clone()),
                _ => None,
            },
            Call::Read | Call::Operate(_) => None,
        })
        .collect()
}

fn command_tenant(command: &tenants::Command) -> &TenantId {
    use tenants::Command as C;
    match command {
        C::Create { tenant, .. }
        | C::Update { tenant, .. }
        | C::Suspend { tenant, .. }
        | C::Resume { tenant, .. }
        | C::Delete { tenant, .. }
        | C::Undelete { tenant, .. }
        | C::RecordPurge { tenant, .. } => tenant,
    }
}

/// Converts a call to an operation of the model, or returns `None` if it is irrelevant to `tenant`.
fn to_tenant_operation(
    op: &CallRecord,
    tenant: &TenantId,
    again: impl Fn(CommandId) -> bool,
) -> Option<TimedOperation<TenantOperation>> {
    let (returned, reply) = match &op.returned {
        Some((moment, reply)) if !reply.is_unknown() => (Some(*moment), Some(reply)),
        Some(_) | None => (None, None),
    };
    let what = match (&op.call, reply) {
        (Call::Read, Some(Reply::State(state))) => {
            TenantOperation::Read(state.tenants.get(tenant).map_or(Tenant::Absent, |row| {
                match &row.status {
                    TenantStatus::Deleting(purge) => Tenant::Deleted {
                        name: row.display_name.clone(),
                        suspended: purge.suspension.is_some(),
                    },
                    TenantStatus::Deleted => Tenant::Deleted {
                        name: row.display_name.clone(),
                        suspended: false,
                    },
                    status => Tenant::Present {
                        name: row.display_name.clone(),
                        suspended: *status != TenantStatus::Active,
                    },
                }
            }))
        }
        (Call::Read | Call::Operate(_), _) => return None,
        (Call::Propose(proposal), reply) => {
            let Command::Tenant(command) = &proposal.command else {
                return None;
            };
            if command_tenant(command) != tenant {
                return None;
            }
            let answer = match reply {
                None => None,
                Some(reply) => Some(outcome(reply)?),
            };
            TenantOperation::Change {
                id: proposal.id,
                again: again(proposal.id),
                command: command.clone(),
                answer,
            }
        }
    };
    Some(TimedOperation {
        called: op.called,
        returned,
        op: what,
    })
}

/// Returns `None` for replies that the model does not cover, which change nothing.
fn outcome(reply: &Reply) -> Option<Outcome> {
    match reply {
        Reply::Done(_) => Some(Outcome::Done),
        Reply::Failed(ProposeError::Rejected(rejection)) => match rejection {
            CommandError::Tenant(tenants::TenantError::Exists(_)) => Some(Outcome::Exists),
            CommandError::TenantUnknown(_) => Some(Outcome::Unknown),
            CommandError::TenantDeleted(_) => Some(Outcome::Deleted),
            CommandError::VersionMismatch { .. } => Some(Outcome::Mismatch),
            _ => None,
        },
        Reply::Failed(_) | Reply::State(_) | Reply::Operated => None,
    }
}
