//! Invariants of every state and every state transition, regardless of the command.
//!
//! The tests and the simulation run these pure functions. The rules in `decide` should reject any
//! command that would violate an invariant, and these checks detect it if they do not.

use std::collections::{BTreeMap, BTreeSet};

use crate::ledger::invariants as ledger;
use crate::nodes::NodeName;
use crate::{
    EventBatch, FencingToken, MAX_RECENT_COMMANDS, OverrideLayer, State, TenantStatus, jobs,
};

/// A function that checks one invariant of a state, and describes a violation in its error.
pub type StateCheck = fn(&State) -> Result<(), String>;
/// A function that checks one invariant of a transition, given the old state, the applied batch and the new state.
pub type TransitionCheck = fn(&State, &EventBatch, &State) -> Result<(), String>;

/// A condition that must be true of every state, or of every transition.
#[derive(Debug, Clone, Copy)]
pub struct Invariant<Check> {
    /// Stable ID for logs, metrics and reports.
    pub id: &'static str,
    /// Human-readable description.
    pub description: &'static str,
    /// The check, which returns a description of the violation as its error.
    pub check: Check,
}

/// The invariants of a state.
pub const STATE_INVARIANTS: &[Invariant<StateCheck>] = &[
    Invariant {
        id: "VERSIONS_PAST",
        description: "no resource has a version that is later than the current revision of the control plane",
        check: check_no_future_versions,
    },
    Invariant {
        id: "OVERRIDES_OWNED",
        description: "overrides and rules are set only for tenants that exist and are not deleted",
        check: check_override_tenants_exist,
    },
    Invariant {
        id: "LEASES_FENCED",
        description: "every lease has a unique fencing token, and no token is higher than the last token issued",
        check: check_lease_fencing_tokens,
    },
    Invariant {
        id: "COMMANDS_REMEMBERED",
        description: "the number of stored command ids is within its limit, and no command is later than the current revision",
        check: check_recent_commands,
    },
    Invariant {
        id: "LEDGER_BALANCED",
        description: "the account balances in a tenant's ledger sum to zero in every currency",
        check: ledger::check_ledgers_balanced,
    },
    Invariant {
        id: "LEDGER_CREDITS_BACKED",
        description: "the remaining amounts of credits and commitments match the ledger accounts and are not negative",
        check: ledger::check_credit_balances,
    },
    Invariant {
        id: "LEDGER_CHAINED",
        description: "every ledger entry is balanced, links to the previous entry, and is not later than the ledger's latest posting",
        check: ledger::check_hash_chain,
    },
    Invariant {
        id: "LEDGER_NUMBERED",
        description: "every invoice number is unique and is not higher than the last number issued",
        check: ledger::check_invoice_numbers,
    },
];

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{id}: {message}")]
pub struct InvariantViolation {
    pub id: &'static str,
    pub message: String,
}

/// Checks a state against [`STATE_INVARIANTS`].
///
/// # Errors
/// Fails with the first violated invariant.
pub fn check(state: &State) -> Result<(), InvariantViolation> {
    STATE_INVARIANTS.iter().try_for_each(|invariant| {
        (invariant.check)(state).map_err(|message| InvariantViolation {
            id: invariant.id,
            message,
        })
    })
}

/// The invariants of a state transition.
pub const STEP_INVARIANTS: &[Invariant<TransitionCheck>] = &[
    Invariant {
        id: "STEPS_COUNTED",
        description: "a batch of events is applied once, at the revision for which it was created, and each event increases the revision by one",
        check: check_revision_advance,
    },
    Invariant {
        id: "LEASES_HELD",
        description: "the holder of a fencing token never changes, and a new token is higher than all earlier tokens",
        check: check_lease_transitions,
    },
];

/// Checks the transition from `before` to `after`, which `batch` caused, against [`STEP_INVARIANTS`].
///
/// # Errors
/// Fails with the first violated invariant.
pub fn check_transition(
    before: &State,
    batch: &EventBatch,
    after: &State,
) -> Result<(), InvariantViolation> {
    STEP_INVARIANTS.iter().try_for_each(|invariant| {
        (invariant.check)(before, batch, after).map_err(|message| InvariantViolation {
            id: invariant.id,
            message,
        })
    })
}

fn check_revision_advance(before: &State, batch: &EventBatch, after: &State) -> Result<(), String> {
    let steps = batch.events.len() as u64;
    let violation = if batch.decided_at != before.revision {
        let (decided, found) = (batch.decided_at, before.revision);
        Some(format!(
            "a batch for revision {decided} was applied at revision {found}"
        ))
    } else if after.revision.0 != before.revision.0 + steps {
        let (before, after) = (before.revision, after.revision);
        Some(format!(
            "the revision changed from {before} to {after}, but the batch has {steps} events"
        ))
    } else if after.at < before.at {
        Some("the time of the latest change moved backwards".to_owned())
    } else if before.command_revision(batch.command).is_some() {
        Some(format!("command {} was folded before", batch.command))
    } else if after.command_revision(batch.command) != Some(after.revision) {
        Some(format!("command {} is not remembered", batch.command))
    } else {
        None
    };
    violation.map_or(Ok(()), Err)
}

fn check_lease_transitions(
    before: &State,
    _batch: &EventBatch,
    after: &State,
) -> Result<(), String> {
    check_tokens_not_reused(
        "lease",
        &named_lease_holders(before),
        &named_lease_holders(after),
        before.nodes.fence,
    )?;
    check_tokens_not_reused(
        "job",
        &job_lease_holders(before),
        &job_lease_holders(after),
        before.jobs.fence,
    )
}

/// For each fencing token in use: what is leased (a lease name or a job ID), and the node that holds the lease.
type LeaseHolders = BTreeMap<FencingToken, (String, NodeName)>;

fn named_lease_holders(state: &State) -> LeaseHolders {
    let leases = state.nodes.leases.iter();
    leases
        .map(|(name, lease)| (lease.fence, (name.to_string(), lease.node.clone())))
        .collect()
}

fn job_lease_holders(state: &State) -> LeaseHolders {
    let jobs = state.jobs.iter_after(None);
    jobs.filter_map(|(id, job)| match &job.status {
        jobs::JobStatus::Leased(lease) => {
            Some((lease.fence, (id.to_string(), lease.worker.clone())))
        }
        _ => None,
    })
    .collect()
}

fn check_tokens_not_reused(
    kind: &str,
    before: &LeaseHolders,
    after: &LeaseHolders,
    last: FencingToken,
) -> Result<(), String> {
    let stolen = after
        .range(..=last)
        .find(|(fence, holder)| before.get(fence) != Some(holder));
    match stolen {
        Some((fence, (what, node))) => Err(format!(
            "{kind} `{what}` was assigned to `{node}` with the old fencing token {}; a new token must be higher than {}",
            fence.0, last.0
        )),
        None => Ok(()),
    }
}

fn check_no_future_versions(state: &State) -> Result<(), String> {
    let tenants = state.tenants.values().map(|row| row.version);
    let overrides = state.overrides.values().map(|values| values.version);
    let nodes = state.nodes.by_name.values().map(|row| row.version);
    let leases = state.nodes.leases.values().map(|row| row.version);
    let jobs = state.jobs.iter_after(None).map(|(_, job)| job.version);
    let mut rows = tenants
        .chain(overrides)
        .chain(nodes)
        .chain(leases)
        .chain(jobs);
    match rows.find(|version| *version > state.revision) {
        Some(version) => Err(format!(
            "a resource has version {version}, which is later than the current revision {}",
            state.revision
        )),
        None => Ok(()),
    }
}

fn check_lease_fencing_tokens(state: &State) -> Result<(), String> {
    let named = state.nodes.leases.values().map(|lease| lease.fence);
    let jobs = state.jobs.iter_after(None);
    let jobs = jobs.filter_map(|(_, job)| match &job.status {
        jobs::JobStatus::Leased(lease) => Some(lease.fence),
        _ => None,
    });
    check_distinct_fencing_tokens("lease", named, state.nodes.fence)?;
    check_distinct_fencing_tokens("job", jobs, state.jobs.fence)
}

fn check_distinct_fencing_tokens(
    kind: &str,
    fences: impl Iterator<Item = FencingToken>,
    last: FencingToken,
) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for fence in fences {
        if fence > last || !seen.insert(fence) {
            return Err(format!(
                "a {kind} has fencing token {}, which is a duplicate or is higher than the last token issued ({})",
                fence.0, last.0
            ));
        }
    }
    Ok(())
}

fn check_override_tenants_exist(state: &State) -> Result<(), String> {
    for (layer, values) in &state.overrides {
        let (OverrideLayer::Tenant(tenant) | OverrideLayer::UserConfigurable(tenant)) = layer
        else {
            continue;
        };
        let there = state
            .tenants
            .get(tenant)
            .is_some_and(|row| row.status != TenantStatus::Deleted);
        if !there && !values.fields.is_empty() {
            return Err(format!(
                "tenant `{tenant}` has overrides, but is deleted or does not exist"
            ));
        }
    }
    for tenant in state.rules.keys().filter_map(OverrideLayer::tenant) {
        let row = state.tenants.get(tenant);
        if row.is_none_or(|row| row.status == TenantStatus::Deleted) {
            return Err(format!(
                "tenant `{tenant}` has rules, but is deleted or does not exist"
            ));
        }
    }
    Ok(())
}

fn check_recent_commands(state: &State) -> Result<(), String> {
    let mut count = 0;
    let mut newest = 0;
    for (command, revision, _) in state.recent_commands.iter() {
        count += 1;
        if revision > state.revision || revision.0 <= newest {
            return Err(format!(
                "command {command} is recorded with the invalid revision {revision}"
            ));
        }
        newest = revision.0;
    }
    if count > MAX_RECENT_COMMANDS {
        return Err(format!("{count} commands are remembered"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use takt_model::{Revision, UnixNano};

    use super::*;
    use crate::CommandId;
    use crate::nodes::{LeaseName, NodeLease};

    /// Returns a state in which `node` holds one lease, whose fencing token `fence` is the last one issued.
    fn leased(node: &str, fence: u64) -> State {
        let lease = NodeLease {
            node: NodeName::new(node).unwrap(),
            incarnation: 1,
            fence: FencingToken(fence),
            granted_at: UnixNano(0),
            version: Revision(0),
        };
        let mut state = State::default();
        let name = LeaseName::new("index/a").unwrap();
        state.nodes.leases.insert(name, Arc::new(lease));
        state.nodes.fence = FencingToken(fence);
        state
    }

    fn step(before: &State, after: &State) -> Result<(), String> {
        let batch = EventBatch {
            command: CommandId(uuid::Uuid::nil()),
            actor: String::new(),
            at: UnixNano(0),
            decided_at: before.revision,
            after: None,
            fingerprint: None,
            events: Vec::new(),
        };
        check_lease_transitions(before, &batch, after)
    }

    #[test]
    fn a_token_that_changes_hands_is_noticed() {
        let (before, after) = (leased("one", 3), leased("other", 3));
        let what = step(&before, &after).unwrap_err();
        assert!(what.contains("token 3"), "{what}");
    }

    #[test]
    fn a_token_that_comes_back_is_noticed() {
        let (before, mut after) = (leased("one", 3), leased("one", 2));
        after.nodes.fence = FencingToken(3);
        assert!(step(&before, &after).is_err());
    }

    #[test]
    fn a_lease_that_is_kept_or_given_anew_is_let_pass() {
        let before = leased("one", 3);
        assert_eq!(step(&before, &before), Ok(()));
        assert_eq!(step(&before, &leased("other", 4)), Ok(()));
    }
}
