//! Checks every node after each step of the simulation.

use std::collections::{BTreeMap, BTreeSet};

use futures::FutureExt as _;
use takt_log::{HistoryPage as Told, LogHandle};
use takt_model::{NodeId, Revision, Term};

use crate::history::{Call, CallRecord, LogicalTime};
use crate::logs::LogMatchChecker;
use crate::oracle::Oracle;
use crate::violation::{Invariant, Violation};
use crate::world::{Node, World};

/// How many batches are asked for at once.
const BATCHES: usize = 1_000;
/// Number of steps between comparisons of the Raft logs. Unapplied entries stay long enough for this interval.
const LOGS_EVERY: u64 = 500;
/// Number of steps between checks of the stored snapshots. The next snapshot can follow soon.
const SNAPSHOTS_EVERY: u64 = 10;
/// Minimum number of commands that must be answered after the faults end.
const CHANGES_MIN: u64 = 10;

/// What was seen of the nodes so far.
#[derive(Debug, Default)]
pub(crate) struct ClusterChecker {
    pub(crate) oracle: Oracle,
    logs: LogMatchChecker,
    steps: u64,
    leaders: BTreeMap<Term, NodeId>,
    seen: BTreeMap<u64, NodeObservation>,
    /// The last index of the stored snapshot, by node and start.
    snapshots: BTreeMap<(u64, u64), Option<u64>>,
    /// How often something was compared.
    pub(crate) checks: u64,
    /// Only the replies to calls from this time on are counted.
    counted_from: LogicalTime,
    answers: BTreeMap<u64, u64>,
    changes: u64,
}

#[derive(Debug, Clone, Copy, Default)]
struct NodeObservation {
    start: u64,
    /// When it was first looked at after that start.
    since: LogicalTime,
    revision: Revision,
    term: Term,
}

impl ClusterChecker {
    /// Looks at everything that happened in a step.
    pub(crate) fn check_step(&mut self, world: &World) -> Result<(), Violation> {
        let (called, returned) = world.history.take_updates();
        for op in called {
            if let Call::Propose(proposal) = &op.call {
                self.oracle.record_proposal(proposal, op.called);
            }
        }
        let now = world.history.now();
        for node in &world.nodes {
            if let Some((start, handle)) = node.handle() {
                self.check_node(node.id, start, now, &handle)?;
                check_level(node, &handle)?;
                if self.steps.is_multiple_of(SNAPSHOTS_EVERY) {
                    self.check_snapshot(node.id, start, &handle)?;
                }
                if self.steps.is_multiple_of(LOGS_EVERY) {
                    self.check_log(node.id, &handle)?;
                }
            }
        }
        self.steps += 1;
        for op in &returned {
            if let Some((moment, _)) = &op.returned {
                let readings = world.history.clock_readings(op.called, *moment);
                let is_gone = self.has_node_stopped(world, op);
                self.oracle.check_return(op, &readings, is_gone)?;
            }
            self.count_reply(op);
        }
        Ok(())
    }

    /// Returns whether the node that answered `op` may have stopped since the call, even if it is running again.
    fn has_node_stopped(&self, world: &World, op: &CallRecord) -> bool {
        let seen = self.seen.get(&op.node);
        let stayed = seen.is_some_and(|seen| seen.since < op.called);
        world.node(op.node).handle().is_none() || !stayed
    }

    pub(crate) fn reset_reply_counts(&mut self, now: LogicalTime) {
        self.counted_from = now;
        self.answers.clear();
        self.changes = 0;
    }

    fn count_reply(&mut self, op: &CallRecord) {
        let known = op
            .returned
            .as_ref()
            .is_some_and(|(_, reply)| !reply.is_unknown());
        if !known || op.called < self.counted_from {
            return;
        }
        *self.answers.entry(op.node).or_default() += 1;
        self.changes += u64::from(matches!(op.call, Call::Propose(_)));
    }

    /// Every node answers, and changes are carried out.
    pub(crate) fn check_serving(&self, world: &World) -> Result<(), String> {
        for node in &world.nodes {
            if !self.answers.contains_key(&node.id) {
                return Err(format!("node {} answers nobody", node.id));
            }
        }
        if self.changes < CHANGES_MIN {
            return Err(format!("only {} changes are answered", self.changes));
        }
        Ok(())
    }

    /// Every node knows the same leader and has applied everything anybody has.
    pub(crate) fn check_converged(&self, world: &World) -> Result<(), String> {
        let newest = self.oracle.newest_state().revision;
        let mut leaders = BTreeSet::new();
        for node in &world.nodes {
            let Some((_, handle)) = node.handle() else {
                return Err(format!("node {} does not run", node.id));
            };
            let status = handle.status();
            if status.revision != newest {
                let revision = status.revision;
                return Err(format!("node {} is at {revision} of {newest}", node.id));
            }
            let voters = status.voters.len() as u64;
            if voters != world.plan.nodes {
                return Err(format!("node {} knows {voters} voters", node.id));
            }
            leaders.insert((status.term, status.leader));
        }
        match leaders.first() {
            Some((_, Some(_))) if leaders.len() == 1 => Ok(()),
            _ => Err(format!("the nodes know these leaders: {leaders:?}")),
        }
    }

    fn check_node(
        &mut self,
        node: u64,
        start: u64,
        now: LogicalTime,
        handle: &LogHandle,
    ) -> Result<(), Violation> {
        self.checks += 1;
        let status = handle.status();
        let before = self.seen.get(&node).copied().unwrap_or_default();
        if let Some(leader) = status.leader {
            let known = *self.leaders.entry(status.term).or_insert(leader);
            if known != leader {
                return Err(Invariant::ElectionSafety.violation(format!(
                    "term {} has leaders {known} and {leader}",
                    status.term.0
                )));
            }
        }
        let fresh = start != before.start;
        let after = if fresh { Revision(0) } else { before.revision };
        if !fresh && status.term < before.term {
            return Err(Invariant::TermsRise.violation(format!(
                "node {node} was in term {} and is in {}",
                before.term.0, status.term.0
            )));
        }
        if status.revision < after {
            return Err(Invariant::RevisionsRise.violation(format!(
                "node {node} was at {after} and is at {}",
                status.revision
            )));
        }
        if fresh || status.revision > after {
            self.check_applied(node, after, handle)?;
        }
        let node_observation = NodeObservation {
            start,
            since: if fresh { now } else { before.since },
            revision: status.revision,
            term: status.term,
        };
        self.seen.insert(node, node_observation);
        Ok(())
    }

    fn check_snapshot(
        &mut self,
        node: u64,
        start: u64,
        handle: &LogHandle,
    ) -> Result<(), Violation> {
        let stored = handle.stored_snapshot_index().now_or_never();
        let Ok(index) = stored.expect("a disk in memory does not wait") else {
            // The disk has lost power, so the node is about to crash.
            return Ok(());
        };

        let before = self.snapshots.insert((node, start), index).flatten();
        if index < before {
            return Err(Invariant::SnapshotsRise.violation(format!(
                "node {node} had a snapshot at {before:?} and has one at {index:?}"
            )));
        }
        Ok(())
    }

    /// Compares the whole log that a node keeps.
    fn check_log(&mut self, node: u64, handle: &LogHandle) -> Result<(), Violation> {
        let log = handle.encoded_raft_entries().now_or_never();
        match log.expect("a disk in memory does not wait") {
            Ok(log) => self.logs.check_log(node, log),
            // The disk has lost power, so the node is about to crash.
            Err(_) => Ok(()),
        }
    }

    /// Compares what a node applied since a revision, and the state it has now.
    fn check_applied(
        &mut self,
        node: u64,
        after: Revision,
        handle: &LogHandle,
    ) -> Result<(), Violation> {
        let told = handle.history(after, BATCHES).now_or_never();
        match told.expect("a disk in memory does not wait") {
            Ok(Told::Batches(batches)) => {
                for recorded in &batches {
                    self.oracle.record_batch(node, &recorded.batch)?;
                }
            }
            Ok(Told::TooOld(_)) => {}
            // The disk has lost power, so the node is about to crash.
            Err(_) => return Ok(()),
        }
        self.oracle.check_state(node, &handle.local_state())
    }
}

fn check_level(node: &Node, handle: &LogHandle) -> Result<(), Violation> {
    let supported = node.level();
    let applied = handle.local_state().cluster.level;
    if applied > supported {
        return Err(Invariant::LevelSupported.violation(format!(
            "node {} supports level {supported} and has applied level {applied}",
            node.id
        )));
    }
    Ok(())
}
