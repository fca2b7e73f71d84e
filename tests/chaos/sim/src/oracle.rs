//! Checks every node and reply against a reference: each batch as it was first applied, and the state after it.
//!
//! The order of the batches is the witness for linearizability. A reply must match a state that includes everything
//! acknowledged before the call, and nothing decided after the return. A change must follow everything that was
//! acknowledged before its command was first sent.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_domain::{
    Command, CommandContext, CommandId, Event, EventBatch, State, decide, invariants,
};
use takt_log::{CommandResult, Proposal, ProposeError};
use takt_model::{Revision, UnixNano};

use crate::history::{Call, CallRecord, LogicalTime, Reply};
use crate::violation::{Invariant, Violation};

/// The reference history, built from what the nodes have applied.
#[derive(Debug)]
pub(crate) struct Oracle {
    /// The state after each batch, the empty one first.
    states: Vec<Arc<State>>,
    facts: Vec<EventBatch>,
    by_command: BTreeMap<CommandId, usize>,
    asked: BTreeMap<CommandId, SentCommand>,
    /// The highest revision in any reply so far, at the time of each reply. Both values are sorted.
    floors: Vec<(LogicalTime, Revision)>,
    /// Replies from nodes that stopped before their batches were observed, with the clock readings during each call.
    /// `check_deferred` checks them once the other nodes have caught up.
    ahead: Vec<(CallRecord, Vec<UnixNano>)>,
    answered: u64,
}

/// A command that a client sent at least once.
#[derive(Debug)]
struct SentCommand {
    command: Command,
    first: LogicalTime,
}

impl Default for Oracle {
    fn default() -> Self {
        Self {
            states: vec![Arc::default()],
            facts: Vec::new(),
            by_command: BTreeMap::new(),
            asked: BTreeMap::new(),
            floors: Vec::new(),
            ahead: Vec::new(),
            answered: 0,
        }
    }
}

impl Oracle {
    /// Returns the newest state that any node has applied.
    #[must_use]
    pub(crate) fn newest_state(&self) -> &Arc<State> {
        self.states.last().expect("the empty state is always there")
    }

    #[must_use]
    pub(crate) fn is_applied(&self, command: CommandId) -> bool {
        self.by_command.contains_key(&command)
    }

    /// How many answers were checked.
    #[must_use]
    pub(crate) fn answered_count(&self) -> u64 {
        self.answered
    }

    /// A client sends a command, perhaps not for the first time.
    pub(crate) fn record_proposal(&mut self, proposal: &Proposal, at: LogicalTime) {
        self.asked
            .entry(proposal.id)
            .or_insert_with(|| SentCommand {
                command: proposal.command.clone(),
                first: at,
            });
    }

    /// Records a batch that a node has applied. The first batch seen at a revision becomes the reference.
    ///
    /// # Errors
    /// Fails if the batch contradicts the reference, follows from no command, or violates an invariant.
    pub(crate) fn record_batch(&mut self, node: u64, batch: &EventBatch) -> Result<(), Violation> {
        let newest = self.newest_state().revision;
        if batch.decided_at < newest {
            return self.check_known_batch(node, batch);
        }
        if batch.decided_at > newest {
            return Err(Invariant::FactsImmutable.violation(format!(
                "node {node} applied a batch at {} when nobody had come further than {newest}",
                batch.decided_at
            )));
        }
        self.check_decision(batch)?;
        if let Some(earlier) = self.by_command.get(&batch.command) {
            let at = self.facts[*earlier].decided_at;
            return Err(Invariant::CommandOnce.violation(format!(
                "command {} was applied at {at} and again at {}",
                batch.command, batch.decided_at
            )));
        }
        let mut state = State::clone(self.newest_state());
        state.apply(batch);
        invariants::check_transition(self.newest_state(), batch, &state)
            .and_then(|()| invariants::check(&state))
            .map_err(|broken| Invariant::State.violation(broken.to_string()))?;
        self.by_command.insert(batch.command, self.facts.len());
        self.facts.push(batch.clone());
        self.states.push(Arc::new(state));
        Ok(())
    }

    fn check_known_batch(&self, node: u64, batch: &EventBatch) -> Result<(), Violation> {
        let same = self
            .position(batch.decided_at)
            .is_some_and(|position| self.facts.get(position) == Some(batch));
        if same {
            return Ok(());
        }
        Err(Invariant::FactsImmutable.violation(format!(
            "node {node} applied {batch} at {}, where another batch was applied before",
            batch.decided_at
        )))
    }

    /// Checks that deciding the command again on the preceding state gives the same events. This detects a missing
    /// check for stale decisions.
    fn check_decision(&self, batch: &EventBatch) -> Result<(), Violation> {
        let Some(asked) = self.asked.get(&batch.command) else {
            // The control plane issues cluster commands itself. A new level also confirms suspensions, and moves rules.
            let own = batch.events.iter().all(|event| {
                matches!(
                    event,
                    Event::Cluster(_)
                        | Event::Rule(_)
                        | Event::Tenant(takt_domain::tenants::Event::SuspensionConfirmed { .. })
                )
            });
            return if own {
                Ok(())
            } else {
                Err(Invariant::NothingFromNothing
                    .violation(format!("nobody sent {}", batch.command)))
            };
        };
        let facts = CommandContext {
            at: batch.at,
            command: batch.command,
        };
        let decided = decide(self.newest_state(), &asked.command, &facts);
        if decided.as_ref() == Ok(&batch.events) {
            return Ok(());
        }
        Err(Invariant::DecidedRightly.violation(format!(
            "at {} the rules make {decided:?} of {:?}, and {:?} was applied",
            batch.decided_at, asked.command, batch.events
        )))
    }

    /// Compares a node's state with the reference.
    ///
    /// # Errors
    /// Fails if it differs from the reference state at its revision.
    pub(crate) fn check_state(&self, node: u64, state: &State) -> Result<(), Violation> {
        match self.state_at(state.revision) {
            Some(known) if **known == *state => Ok(()),
            Some(_) => Err(Invariant::SameState.violation(format!(
                "node {node} has another state at {} than the facts lead to",
                state.revision
            ))),
            None => Err(Invariant::SameState.violation(format!(
                "node {node} is at {}, to which no facts lead",
                state.revision
            ))),
        }
    }

    /// Checks a reply. `readings` are the clock readings during the call, one of which the decision used. If the node
    /// has stopped since (`is_gone`), it may have applied unobserved batches, so a failed check is deferred.
    ///
    /// # Errors
    /// Fails if the reference history does not explain the reply.
    pub(crate) fn check_return(
        &mut self,
        op: &CallRecord,
        readings: &[UnixNano],
        is_gone: bool,
    ) -> Result<(), Violation> {
        let Some((moment, reply)) = &op.returned else {
            return Ok(());
        };
        let reached = match self.check_reply(op, reply, readings) {
            Ok(reached) => reached,
            Err(_) if is_gone => {
                self.ahead.push((op.clone(), readings.to_vec()));
                reply.revision()
            }
            Err(violation) => return Err(violation),
        };
        let Some(reached) = reached else {
            return Ok(());
        };
        self.answered += 1;
        let newest = self.floors.last().map_or(Revision(0), |(_, floor)| *floor);
        self.floors.push((*moment, newest.max(reached)));
        Ok(())
    }

    /// Checks the deferred replies. Call this once all nodes have converged.
    ///
    /// # Errors
    /// Fails if the reference history still does not explain a reply.
    pub(crate) fn check_deferred(&mut self) -> Result<(), Violation> {
        for (op, readings) in std::mem::take(&mut self.ahead) {
            if let Some((_, reply)) = &op.returned {
                self.check_reply(&op, reply, &readings)?;
            }
        }
        Ok(())
    }

    /// Checks a reply, and returns the revision that it proves was reached, if any.
    fn check_reply(
        &self,
        op: &CallRecord,
        reply: &Reply,
        readings: &[UnixNano],
    ) -> Result<Option<Revision>, Violation> {
        let floor = self.min_revision_at(op.called);
        let reached = match (&op.call, reply) {
            (Call::Propose(proposal), Reply::Done(answer)) => {
                self.check_acknowledged(proposal, answer, floor, readings)?
            }
            (Call::Propose(proposal), Reply::Failed(ProposeError::Rejected(rejection))) => self
                .find_matching_state(floor, op, readings, |state, facts| {
                    decide(state, &proposal.command, facts).as_ref() == Err(rejection)
                })?,
            (Call::Read, Reply::State(state)) => {
                self.check_not_stale(floor, state.revision, op)?;
                self.check_state(op.node, state)?;
                state.revision
            }
            (_, Reply::Failed(_) | Reply::Operated) => return Ok(None),
            (Call::Propose(_) | Call::Operate(_), Reply::State(_))
            | (Call::Read | Call::Operate(_), Reply::Done(_)) => {
                return Err(
                    Invariant::Linearizable.violation("the answer is to another question".into())
                );
            }
        };
        Ok(Some(reached))
    }

    fn check_acknowledged(
        &self,
        proposal: &Proposal,
        command_result: &CommandResult,
        floor: Revision,
        readings: &[UnixNano],
    ) -> Result<Revision, Violation> {
        let carried_out = self.by_command.get(&proposal.id).map(|position| {
            let batch = &self.facts[*position];
            (batch, self.states[position + 1].revision)
        });
        match carried_out {
            Some((batch, revision)) if command_result.revision == revision => {
                if !command_result.events.is_empty() && command_result.events != batch.events {
                    return Err(Invariant::AcknowledgedKept.violation(format!(
                        "command {} was answered with other events than were applied",
                        proposal.id
                    )));
                }
                let first = self
                    .asked
                    .get(&proposal.id)
                    .map(|asked| self.min_revision_at(asked.first));
                let first = first.unwrap_or(floor);
                if batch.decided_at < first {
                    return Err(Invariant::Linearizable.violation(format!(
                        "command {} took effect at {revision}, and {first} was answered before it was sent",
                        proposal.id
                    )));
                }
                Ok(revision)
            }
            _ if command_result.events.is_empty() => {
                self.check_no_op(proposal, command_result, floor, readings)
            }
            Some((_, revision)) => Err(Invariant::CommandOnce.violation(format!(
                "command {} was applied at {revision} and answered with {}",
                proposal.id, command_result.revision
            ))),
            None => Err(Invariant::AcknowledgedKept.violation(format!(
                "command {} was answered with {} and nobody applied it",
                proposal.id, command_result.revision
            ))),
        }
    }

    /// Checks a successful reply without events: the command must change nothing at that revision.
    fn check_no_op(
        &self,
        proposal: &Proposal,
        command_result: &CommandResult,
        floor: Revision,
        readings: &[UnixNano],
    ) -> Result<Revision, Violation> {
        let state = self.state_at(command_result.revision);
        let so = state.is_some_and(|state| {
            readings.iter().any(|&at| {
                let facts = CommandContext {
                    at,
                    command: proposal.id,
                };
                decide(state, &proposal.command, &facts) == Ok(Vec::new())
            })
        });
        if so && command_result.revision >= floor {
            return Ok(command_result.revision);
        }
        Err(Invariant::Linearizable.violation(format!(
            "command {} was so already at {}, the answer says; {floor} was answered before",
            proposal.id, command_result.revision
        )))
    }

    /// Returns the first revision from `floor` on whose state explains a reply.
    fn find_matching_state(
        &self,
        floor: Revision,
        op: &CallRecord,
        readings: &[UnixNano],
        by: impl Fn(&State, &CommandContext) -> bool,
    ) -> Result<Revision, Violation> {
        let command = op.command().expect("only commands are rejected");
        let from = self.states.partition_point(|state| state.revision < floor);
        let explains = |state: &&Arc<State>| {
            readings
                .iter()
                .any(|&at| by(state, &CommandContext { at, command }))
        };
        let found = self.states[from..].iter().find(explains);
        found.map(|state| state.revision).ok_or_else(|| {
            let newest = self.newest_state().revision;
            Invariant::Linearizable.violation(format!(
                "no state from {floor} to {newest} explains {:?} to {:?}",
                op.returned, op.call
            ))
        })
    }

    fn check_not_stale(
        &self,
        floor: Revision,
        found: Revision,
        op: &CallRecord,
    ) -> Result<(), Violation> {
        if found >= floor {
            return Ok(());
        }
        Err(Invariant::Linearizable.violation(format!(
            "client {} read {found} from node {} when {floor} had been answered",
            op.client, op.node
        )))
    }

    /// Returns the highest revision in any reply before the time `before`.
    fn min_revision_at(&self, before: LogicalTime) -> Revision {
        let count = self.floors.partition_point(|(moment, _)| *moment < before);
        match count.checked_sub(1) {
            Some(last) => self.floors[last].1,
            None => Revision(0),
        }
    }

    fn position(&self, revision: Revision) -> Option<usize> {
        self.states
            .binary_search_by_key(&revision, |state| state.revision)
            .ok()
    }

    fn state_at(&self, revision: Revision) -> Option<&Arc<State>> {
        Some(&self.states[self.position(revision)?])
    }
}

#[cfg(test)]
mod tests;
