//! Invariants of every state and every state transition, regardless of the command.
//!
//! The tests and the simulation run these pure functions. The rules in `decide` should reject any
//! command that would violate an invariant, and these checks detect it if they do not.

use std::collections::{BTreeMap, BTreeSet};

use crate::ledger::invariants as ledger;
use crate::nodes::NodeName;
use crate::{Batch, Fence, Layer, SEEN_MAX, Standing, State, jobs};

/// Checks a state.
pub type StateCheck = fn(&State) -> Result<(), String>;
/// Checks a transition, given the old state, the applied batch and the new state.
pub type StepCheck = fn(&State, &Batch, &State) -> Result<(), String>;

/// A condition that must be true of every state, or of every transition.
#[derive(Debug, Clone, Copy)]
pub struct Invariant<Check> {
    /// Stable ID for logs, metrics and reports.
    pub id: &'static str,
    /// Human-readable description.
    pub says: &'static str,
    /// The check, which returns a description of the violation as its error.
    pub holds: Check,
}

/// The invariants of a state.
pub const OF_STATES: &[Invariant<StateCheck>] = &[
    Invariant {
        id: "VERSIONS_PAST",
        says: "no resource has a version that is later than the current revision of the control plane",
        holds: versions_past,
    },
    Invariant {
        id: "OVERRIDES_OWNED",
        says: "overrides are set only for tenants that exist and are not deleted",
        holds: overrides_owned,
    },
    Invariant {
        id: "LEASES_FENCED",
        says: "every lease has a unique fencing token, and no token is higher than the last token issued",
        holds: leases_fenced,
    },
    Invariant {
        id: "COMMANDS_REMEMBERED",
        says: "the number of stored command ids is within its limit, and no command is later than the current revision",
        holds: commands_remembered,
    },
    Invariant {
        id: "LEDGER_BALANCED",
        says: "the account balances in a tenant's ledger sum to zero in every currency",
        holds: ledger::balanced,
    },
    Invariant {
        id: "LEDGER_CREDITS_BACKED",
        says: "the remaining amounts of credits and commitments match the ledger accounts and are not negative",
        holds: ledger::credits_backed,
    },
    Invariant {
        id: "LEDGER_CHAINED",
        says: "every ledger entry is balanced, links to the previous entry, and is not later than the ledger's latest posting",
        holds: ledger::chained,
    },
    Invariant {
        id: "LEDGER_NUMBERED",
        says: "every invoice number is unique and is not higher than the last number issued",
        holds: ledger::numbered,
    },
];

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{id}: {what}")]
pub struct Violation {
    pub id: &'static str,
    pub what: String,
}

/// Checks a state against [`OF_STATES`].
///
/// # Errors
/// Fails with the first violated invariant.
pub fn check(state: &State) -> Result<(), Violation> {
    OF_STATES.iter().try_for_each(|invariant| {
        (invariant.holds)(state).map_err(|what| Violation {
            id: invariant.id,
            what,
        })
    })
}

/// The invariants of a state transition.
pub const OF_STEPS: &[Invariant<StepCheck>] = &[
    Invariant {
        id: "STEPS_COUNTED",
        says: "a batch of events is applied once, at the revision for which it was created, and each event increases the revision by one",
        holds: steps_counted,
    },
    Invariant {
        id: "LEASES_HELD",
        says: "the holder of a fencing token never changes, and a new token is higher than all earlier tokens",
        holds: leases_held,
    },
];

/// Checks the transition from `before` to `after`, which `batch` caused, against [`OF_STEPS`].
///
/// # Errors
/// Fails with the first violated invariant.
pub fn check_step(before: &State, batch: &Batch, after: &State) -> Result<(), Violation> {
    OF_STEPS.iter().try_for_each(|invariant| {
        (invariant.holds)(before, batch, after).map_err(|what| Violation {
            id: invariant.id,
            what,
        })
    })
}

fn steps_counted(before: &State, batch: &Batch, after: &State) -> Result<(), String> {
    let steps = batch.events.len() as u64;
    let wrong = if batch.decided_at != before.revision {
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
    } else if before.seen(batch.command).is_some() {
        Some(format!("command {} was folded before", batch.command))
    } else if after.seen(batch.command) != Some(after.revision) {
        Some(format!("command {} is not remembered", batch.command))
    } else {
        None
    };
    wrong.map_or(Ok(()), Err)
}

fn leases_held(before: &State, _batch: &Batch, after: &State) -> Result<(), String> {
    held("lease", &named(before), &named(after), before.nodes.fence)?;
    held("job", &leased(before), &leased(after), before.jobs.fence)
}

/// The lease name or job ID, and the node that holds it, for each fencing token.
type Holders = BTreeMap<Fence, (String, NodeName)>;

fn named(state: &State) -> Holders {
    let leases = state.nodes.leases.iter();
    leases
        .map(|(name, lease)| (lease.fence, (name.to_string(), lease.node.clone())))
        .collect()
}

fn leased(state: &State) -> Holders {
    let jobs = state.jobs.iter_after(None);
    jobs.filter_map(|(id, job)| match &job.standing {
        jobs::Standing::Leased(lease) => {
            Some((lease.fence, (id.to_string(), lease.worker.clone())))
        }
        _ => None,
    })
    .collect()
}

fn held(kind: &str, before: &Holders, after: &Holders, last: Fence) -> Result<(), String> {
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

fn versions_past(state: &State) -> Result<(), String> {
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

fn leases_fenced(state: &State) -> Result<(), String> {
    let named = state.nodes.leases.values().map(|lease| lease.fence);
    let jobs = state.jobs.iter_after(None);
    let jobs = jobs.filter_map(|(_, job)| match &job.standing {
        jobs::Standing::Leased(lease) => Some(lease.fence),
        _ => None,
    });
    distinct("lease", named, state.nodes.fence)?;
    distinct("job", jobs, state.jobs.fence)
}

fn distinct(kind: &str, fences: impl Iterator<Item = Fence>, last: Fence) -> Result<(), String> {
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

fn overrides_owned(state: &State) -> Result<(), String> {
    for (layer, values) in &state.overrides {
        let (Layer::Tenant(tenant) | Layer::OfTenantItself(tenant)) = layer else {
            continue;
        };
        let there = state
            .tenants
            .get(tenant)
            .is_some_and(|row| row.standing != Standing::Deleted);
        if !there && !values.fields.is_empty() {
            return Err(format!(
                "tenant `{tenant}` has overrides, but is deleted or does not exist"
            ));
        }
    }
    Ok(())
}

fn commands_remembered(state: &State) -> Result<(), String> {
    let mut count = 0;
    let mut newest = 0;
    for (command, revision, _) in state.seen.iter() {
        count += 1;
        if revision > state.revision || revision.0 <= newest {
            return Err(format!(
                "command {command} is recorded with the invalid revision {revision}"
            ));
        }
        newest = revision.0;
    }
    if count > SEEN_MAX {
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
    use crate::nodes::{Lease, LeaseName};

    /// One lease, held by a node under a token, which was the last given out.
    fn leased(node: &str, fence: u64) -> State {
        let lease = Lease {
            node: NodeName::new(node).unwrap(),
            incarnation: 1,
            fence: Fence(fence),
            granted_at: UnixNano(0),
            version: Revision(0),
        };
        let mut state = State::default();
        let name = LeaseName::new("index/a").unwrap();
        state.nodes.leases.insert(name, Arc::new(lease));
        state.nodes.fence = Fence(fence);
        state
    }

    fn step(before: &State, after: &State) -> Result<(), String> {
        let batch = Batch {
            command: CommandId(uuid::Uuid::nil()),
            actor: String::new(),
            at: UnixNano(0),
            decided_at: before.revision,
            after: None,
            fingerprint: None,
            events: Vec::new(),
        };
        leases_held(before, &batch, after)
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
        after.nodes.fence = Fence(3);
        assert!(step(&before, &after).is_err());
    }

    #[test]
    fn a_lease_that_is_kept_or_given_anew_is_let_pass() {
        let before = leased("one", 3);
        assert_eq!(step(&before, &before), Ok(()));
        assert_eq!(step(&before, &leased("other", 4)), Ok(()));
    }
}
