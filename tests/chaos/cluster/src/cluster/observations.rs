//! Records what nodes report: their applied decisions, the leader of each term, and their progress.
//!
//! The first report of a decision is the reference, and every later report must equal it.

use std::collections::BTreeMap;

use anyhow::{bail, ensure};
use parking_lot::Mutex;
use takt_control_wire::takt::admin::v1::{AuditEntry, GetStatusResponse};
use uuid::Uuid;

/// A committed decision, as a node's audit log shows it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ObservedDecision {
    pub(super) command: Uuid,
    entry: AuditEntry,
}

impl ObservedDecision {
    /// Returns whether the control plane made the decision itself, without a caller.
    pub(super) fn is_internal(&self) -> bool {
        self.entry.address.is_empty()
    }

    /// Returns the revision before the decision.
    pub(super) fn base_revision(&self) -> u64 {
        self.entry.revision - self.entry.events.len() as u64
    }
}

/// Everything any node ever showed.
#[derive(Debug, Default)]
pub(super) struct Observations(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    by_revision: BTreeMap<u64, ObservedDecision>,
    leaders: BTreeMap<u64, u64>,
    /// By node.
    reached: BTreeMap<u64, NodeProgress>,
}

/// A node's term and revision in one incarnation (`life`) of its process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodeProgress {
    life: u64,
    term: u64,
    revision: u64,
}

impl Observations {
    /// Records a decision from a node's audit log.
    ///
    /// # Errors
    /// Fails if a different decision was reported for the same revision.
    pub(super) fn record_entry(&self, node: u64, entry: AuditEntry) -> anyhow::Result<()> {
        let fact = ObservedDecision {
            command: entry.command_id.parse()?,
            entry,
        };
        let mut inner = self.0.lock();
        let revision = fact.entry.revision;
        match inner.by_revision.get(&revision) {
            Some(known) if *known == fact => Ok(()),
            Some(known) => bail!(
                "node {node} shows another decision at revision {revision} than was shown before:\n{fact:?}\n{known:?}"
            ),
            None => {
                inner.by_revision.insert(revision, fact);
                Ok(())
            }
        }
    }

    /// Returns a node's highest recorded progress, to pass to [`Observations::record_status`].
    pub(super) fn progress(&self, node: u64) -> NodeProgress {
        self.0
            .lock()
            .reached
            .get(&node)
            .copied()
            .unwrap_or_default()
    }

    /// Records the status of a node in incarnation `life`. `before` is its progress before the status was requested.
    ///
    /// # Errors
    /// Fails if a term has two leaders, or the node has gone back.
    pub(super) fn record_status(
        &self,
        node: u64,
        life: u64,
        before: NodeProgress,
        status: &GetStatusResponse,
    ) -> anyhow::Result<()> {
        let (term, revision) = (status.term, status.revision);
        let mut inner = self.0.lock();
        if let Some(leader) = status.leader {
            let first = *inner.leaders.entry(term).or_insert(leader);
            ensure!(
                first == leader,
                "term {term} has two leaders: {first}, and {leader} as node {node} says"
            );
        }
        ensure!(
            before.life != life || (before.term <= term && before.revision <= revision),
            "node {node} went back from {before:?} to term {term} and revision {revision}"
        );
        // Responses to concurrent requests can arrive out of order.
        let reached = inner.reached.entry(node).or_default();
        *reached = (*reached).max(NodeProgress {
            life,
            term,
            revision,
        });
        Ok(())
    }

    /// How many terms had a leader.
    pub(super) fn term_count(&self) -> usize {
        self.0.lock().leaders.len()
    }

    /// Every decision, in order.
    ///
    /// # Errors
    /// Fails if the revisions have a gap or overlap.
    pub(super) fn decisions(&self) -> anyhow::Result<BTreeMap<u64, ObservedDecision>> {
        let facts = self.0.lock().by_revision.clone();
        let mut at = 0;
        for (revision, fact) in &facts {
            let before = fact.base_revision();
            ensure!(
                before == at,
                "the decision at revision {revision} was made at {before}, the one before it came to {at}"
            );
            at = *revision;
        }
        Ok(facts)
    }
}

#[cfg(test)]
mod tests;
