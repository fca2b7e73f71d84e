//! Turns commands into events, proposes them to Raft, and responds once they are applied.
//!
//! One task on the leader takes the queued commands in groups, called *rounds*. It computes each command's events from
//! the state that the earlier commands will produce, and proposes all the events together. After a transient failure
//! it retries the whole round. A recently applied command is recognised by its ID and is not executed again.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use openraft::ReadPolicy;
use openraft::errors::{
    ClientWriteError, Fatal, ForwardToLeader, LinearizableReadError, RaftError,
};
use openraft::raft::WriteOption;
use takt_domain::{
    ApplyOutcome, Command, CommandContext, CommandError, CommandFingerprint, CommandId, Event,
    EventBatch, State, decide,
};
use takt_kit::{Backoff, Clock, Tasks};
use takt_model::{NodeId, Revision, UnixNano};
use tokio::sync::{Mutex, MutexGuard, mpsc, oneshot};
use tokio::time::Instant;

use crate::disk_reserve::DiskSpaceStatus;
use crate::level::{LevelError, LevelGuard};
use crate::machine::{Raft, SharedAppliedState};
use crate::metrics::{Metrics, OutcomeLabel};
use crate::store::LogStore;
use crate::types::{RaftMembership, TypeConfig};

/// Maximum number of commands in one round, a group of commands that is proposed to Raft together.
const ROUND_MAX: usize = 1024;
/// Maximum attempts to propose a group of commands whose events are outdated by other changes before they are applied.
const MAX_STALE_ATTEMPTS: usize = 3;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(200));

/// A request to execute a command.
#[derive(Debug, Clone)]
pub struct Proposal {
    /// Idempotency key: a proposal with the same ID is a retry of the same command.
    pub id: CommandId,
    pub actor: String,
    /// Hash of the caller and the request, which distinguishes a retry from a different command that reuses `id`. It is
    /// `None` for the control plane's own commands.
    pub fingerprint: Option<CommandFingerprint>,
    pub command: Command,
    /// If set, the command is evaluated and its result returned, but nothing is written.
    pub dry_run: bool,
}

/// Result of a successful command.
#[derive(Debug, Clone)]
pub struct CommandResult {
    /// The revision after the command. For a dry run, the revision at which it was evaluated.
    pub revision: Revision,
    /// The command's events. Empty if it changed nothing, or if it is a retry whose original events are no longer
    /// stored.
    pub events: Vec<Event>,
    /// Whether the command was executed before, so that this is the original result.
    pub repeated: bool,
    /// The state after the command, or a newer one. For a dry run, the state that the command would produce.
    pub state: Arc<State>,
}

/// Reason why a command was not executed, or why its outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    #[error(transparent)]
    Rejected(#[from] CommandError),
    #[error(
        "command id `{0}` was already used for a different request or by a different caller; use a new id"
    )]
    Reused(CommandId),
    #[error("the request repeatedly conflicted with concurrent changes; try again")]
    Conflict,
    #[error("too many control plane requests are waiting; try again later")]
    Busy,
    #[error("this node is not the control plane leader")]
    NotLeader { leader: Option<NodeId> },
    /// The command may still take effect. Retrying with the same ID is safe.
    #[error("the request timed out; the change may still take effect")]
    Timeout,
    #[error(
        "this node does not belong to a cluster yet; create one with `takt ctl cluster bootstrap`, or list \
         existing members in `control.join`"
    )]
    NoCluster,
    #[error(transparent)]
    Level(#[from] LevelError),
    #[error(
        "the control plane's disk is full, so the change was not stored; free some space on the disk of \
         `control.dir` and try again"
    )]
    DiskFull,
    #[error("the control plane is stopping")]
    Stopped,
}

#[derive(Debug)]
pub(crate) struct QueuedProposal {
    pub(crate) proposal: Proposal,
    /// If set, the command is written only under this membership, and otherwise fails with
    /// [`ProposeError::Conflict`].
    pub(crate) required_membership: Option<Arc<RaftMembership>>,
    pub(crate) reply: oneshot::Sender<Result<CommandResult, ProposeError>>,
}

#[derive(Debug)]
pub(crate) struct Proposer {
    pub(crate) node: NodeId,
    pub(crate) guard: LevelGuard,
    pub(crate) raft: Raft,
    /// The lock that this node holds while it changes the membership.
    pub(crate) changing_membership: Arc<Mutex<()>>,
    pub(crate) published: Arc<SharedAppliedState>,
    pub(crate) store: LogStore,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) timeout: Duration,
    pub(crate) metrics: Metrics,
}

/// The newest membership in the Raft log. This node cannot change it while this value exists.
struct LockedMembership<'a> {
    current: Arc<RaftMembership>,
    _guard: MutexGuard<'a, ()>,
}

/// The result of evaluating one command against the state: events to propose to Raft, or an immediate response.
enum CommandEvaluation {
    Propose(Vec<Event>),
    /// The result follows from the current state, so there is nothing to propose.
    Immediate(Result<UnsentCommandResult, ProposeError>),
}

/// A successful result that has not been sent to the caller yet.
struct UnsentCommandResult {
    revision: Revision,
    events: Vec<Event>,
    /// For a dry run, the state that the command would produce.
    state: Option<Arc<State>>,
}

impl UnsentCommandResult {
    fn without_events(revision: Revision) -> Self {
        Self {
            revision,
            events: Vec::new(),
            state: None,
        }
    }
}

/// Failure of one attempt to propose a group of commands or to make a linearizable read. Only `Stale` (the state
/// changed meanwhile) and `Transient` are worth retrying.
pub(crate) enum RaftAttemptError {
    Stale,
    Transient(&'static str),
    NotLeader(Option<NodeId>),
    Fatal(Fatal<TypeConfig>),
}

impl Proposer {
    pub(crate) async fn run(
        self,
        mut jobs: mpsc::Receiver<QueuedProposal>,
        tasks: Tasks,
    ) -> io::Result<()> {
        let stopped = tasks.stopped();
        tokio::pin!(stopped);
        loop {
            let mut round = Vec::new();
            let received = tokio::select! {
                biased;
                () = &mut stopped => return Ok(()),
                count = jobs.recv_many(&mut round, ROUND_MAX) => count,
            };
            if received == 0 {
                return Ok(());
            }
            self.metrics
                .queue
                .set(i64::try_from(jobs.len()).unwrap_or(i64::MAX));
            self.process_proposal_group(round).await?;
        }
    }

    /// Proposes a group of commands, with retries until it succeeds, fails permanently or times out. Then responds to
    /// every command.
    async fn process_proposal_group(&self, jobs: Vec<QueuedProposal>) -> io::Result<()> {
        let deadline = Instant::now() + self.timeout;
        let mut stale = 0;
        let mut backoff = BACKOFF;
        let failure = loop {
            match tokio::time::timeout_at(deadline, self.try_proposal_group(&jobs)).await {
                Ok(Ok(results)) => {
                    self.send_results(jobs, results);
                    return Ok(());
                }
                Ok(Err(RaftAttemptError::Stale)) => {
                    self.count_retry("stale");
                    stale += 1;
                    if stale == MAX_STALE_ATTEMPTS {
                        break ProposeError::Conflict;
                    }
                }
                Ok(Err(RaftAttemptError::Transient(reason))) => {
                    self.count_retry(reason);
                    backoff.wait().await;
                    if Instant::now() >= deadline {
                        break ProposeError::Timeout;
                    }
                }
                Ok(Err(RaftAttemptError::NotLeader(leader))) => {
                    break ProposeError::NotLeader { leader };
                }
                Ok(Err(RaftAttemptError::Fatal(fatal))) => {
                    self.reject_all(jobs, &ProposeError::Stopped);
                    return match fatal {
                        Fatal::Stopped => Ok(()),
                        Fatal::StorageError(_) | Fatal::Panicked => Err(io::Error::other(fatal)),
                    };
                }
                Err(_elapsed) => break ProposeError::Timeout,
            }
        };
        self.reject_all(jobs, &failure);
        Ok(())
    }

    /// Makes one attempt to evaluate and replicate a group of commands, and returns one result for each.
    ///
    /// A rejection, a dry run or a command that changes nothing is answered from the local state, without Raft. That
    /// state may be outdated on a new leader. If there is such a result, this function confirms leadership, and fails
    /// with `Stale` if the state then has an unexpected revision.
    async fn try_proposal_group(
        &self,
        jobs: &[QueuedProposal],
    ) -> Result<Vec<Result<UnsentCommandResult, ProposeError>>, RaftAttemptError> {
        let locked = self.lock_membership_if_required(jobs).await?;
        let membership = locked.as_ref().map(|locked| &locked.current);
        let (decisions, batches, expected) = self.evaluate_proposals(jobs, membership).await?;
        let mut applied = self.replicate(batches).await?.into_iter();
        let mut results = Vec::with_capacity(jobs.len());
        let mut from_state = false;
        for (QueuedProposal { proposal, .. }, decision) in jobs.iter().zip(decisions) {
            results.push(match decision {
                CommandEvaluation::Immediate(result) => {
                    from_state = true;
                    result
                }
                CommandEvaluation::Propose(events) => match applied.next().flatten() {
                    Some(ApplyOutcome::Applied(revision)) => Ok(UnsentCommandResult {
                        revision,
                        events,
                        state: None,
                    }),
                    // A command with this ID was already applied, in an earlier round or under another leader.
                    Some(ApplyOutcome::Duplicate(_)) => {
                        previous_command_result(&self.published.state.load(), proposal)
                            .ok_or(RaftAttemptError::Stale)?
                    }
                    Some(ApplyOutcome::Stale(_)) | None => return Err(RaftAttemptError::Stale),
                },
            });
        }
        if from_state {
            confirm_leadership(&self.raft, self.node).await?;
            if self.published.state.load().revision != expected {
                return Err(RaftAttemptError::Stale);
            }
        }
        Ok(results)
    }

    /// Locks the membership if one of `jobs` depends on it. Returns `None` if none does, or if a
    /// membership change is in progress, for which the other commands must not wait.
    ///
    /// Every attempt calls this, because another leader may have changed the membership since the
    /// last one. It reads Raft's own state, because the metrics lag behind the log.
    async fn lock_membership_if_required(
        &self,
        jobs: &[QueuedProposal],
    ) -> Result<Option<LockedMembership<'_>>, RaftAttemptError> {
        if jobs.iter().all(|job| job.required_membership.is_none()) {
            return Ok(None);
        }
        let Ok(guard) = self.changing_membership.try_lock() else {
            return Ok(None);
        };
        let current = self
            .raft
            .with_raft_state(|state| Arc::clone(state.membership_state.effective()))
            .await
            .map_err(RaftAttemptError::Fatal)?;
        Ok(Some(LockedMembership {
            current,
            _guard: guard,
        }))
    }

    /// Evaluates each command against the state that the earlier ones will produce. Returns each command's evaluation,
    /// the batches of events to replicate, and the revision that the state will have after them.
    ///
    /// This runs on a blocking thread, because validating a command can compile hundreds of regular expressions.
    async fn evaluate_proposals(
        &self,
        jobs: &[QueuedProposal],
        membership: Option<&Arc<RaftMembership>>,
    ) -> Result<(Vec<CommandEvaluation>, Vec<EventBatch>, Revision), RaftAttemptError> {
        let (at, space, guard) = (self.clock.now(), self.store.disk_space(), self.guard);
        let mut state = State::clone(&self.published.state.load());
        let proposals = Vec::from_iter(jobs.iter().map(|job| {
            let required = job.required_membership.as_ref();
            if required.is_some() && required != membership {
                return Err(ProposeError::Conflict);
            }
            Ok(job.proposal.clone())
        }));

        let evaluate = move || {
            let (mut decisions, mut batches) = (Vec::new(), Vec::new());
            for proposal in proposals {
                decisions.push(match proposal {
                    Ok(it) => evaluate_proposal(&mut state, &mut batches, &it, at, space, guard),
                    Err(conflict) => CommandEvaluation::Immediate(Err(conflict)),
                });
            }
            Ok((decisions, batches, state.revision))
        };
        let evaluated = self.store.disk().run_blocking(evaluate).await;
        evaluated.map_err(|_panicked| RaftAttemptError::Fatal(Fatal::Panicked))
    }

    async fn replicate(
        &self,
        batches: Vec<EventBatch>,
    ) -> Result<Vec<Option<ApplyOutcome>>, RaftAttemptError> {
        if batches.is_empty() {
            return Ok(Vec::new());
        }
        let written = self
            .raft
            .client_write_many(batches, WriteOption::default())
            .await
            .map_err(RaftAttemptError::Fatal)?;
        let results: Vec<_> = written
            .try_collect()
            .await
            .map_err(RaftAttemptError::Fatal)?;
        results
            .into_iter()
            .map(|result| match result {
                Ok(response) => Ok(response.response),
                Err(ClientWriteError::ForwardToLeader(forward)) => {
                    Err(classify_leader_redirect(self.node, &forward))
                }
                Err(
                    ClientWriteError::LogEntryDiscarded(_)
                    | ClientWriteError::ChangeMembershipError(_)
                    | ClientWriteError::PreconditionFailed(_),
                ) => Err(RaftAttemptError::Transient("discarded")),
            })
            .collect()
    }

    fn send_results(
        &self,
        jobs: Vec<QueuedProposal>,
        results: Vec<Result<UnsentCommandResult, ProposeError>>,
    ) {
        let state = self.published.state.load_full();
        self.metrics.set_revision(state.revision);
        for (job, result) in jobs.into_iter().zip(results) {
            let outcome = if result.is_ok() {
                "accepted"
            } else {
                "rejected"
            };
            self.count_outcome(outcome);
            let result = result.map(|decided| CommandResult {
                revision: decided.revision,
                events: decided.events,
                repeated: false,
                state: decided.state.unwrap_or_else(|| Arc::clone(&state)),
            });
            // The send fails if the caller gave up. The caller can retry with the same ID.
            let _ = job.reply.send(result);
        }
    }

    fn reject_all(&self, jobs: Vec<QueuedProposal>, error: &ProposeError) {
        for job in jobs {
            self.count_outcome("failed");
            let _ = job.reply.send(Err(error.clone()));
        }
    }

    fn count_outcome(&self, outcome: &'static str) {
        self.metrics
            .proposals
            .get_or_create(&OutcomeLabel { outcome })
            .inc();
    }

    fn count_retry(&self, outcome: &'static str) {
        self.metrics
            .retries
            .get_or_create(&OutcomeLabel { outcome })
            .inc();
    }
}

/// If a command with this proposal's ID was recently applied, returns a result with that command's revision and no
/// events. Otherwise returns `None`.
///
/// The result is an error if the two commands have different fingerprints (hashes of the caller and the request).
/// Internal commands have no fingerprint, so an API caller cannot get the result of one by reusing its ID.
fn previous_command_result(
    state: &State,
    proposal: &Proposal,
) -> Option<Result<UnsentCommandResult, ProposeError>> {
    let revision = state.command_revision(proposal.id)?;
    if state.recent_commands.fingerprint(proposal.id) != proposal.fingerprint {
        return Some(Err(ProposeError::Reused(proposal.id)));
    }
    Some(Ok(UnsentCommandResult::without_events(revision)))
}

/// Evaluates one command at the time `at`. If it produces events and `space` allows writing them, appends them to
/// `batches` and applies them to `state`, a working copy that later commands see. A dry run changes neither.
fn evaluate_proposal(
    state: &mut State,
    batches: &mut Vec<EventBatch>,
    proposal: &Proposal,
    at: UnixNano,
    space: DiskSpaceStatus,
    guard: LevelGuard,
) -> CommandEvaluation {
    if let Some(result) = previous_command_result(state, proposal) {
        return CommandEvaluation::Immediate(result);
    }
    let facts = CommandContext {
        at,
        command: proposal.id,
    };
    let events = match decide(state, &proposal.command, &facts) {
        Ok(events) if events.is_empty() => {
            return CommandEvaluation::Immediate(Ok(UnsentCommandResult::without_events(
                state.revision,
            )));
        }
        Ok(events) => events,
        Err(rejection) => return CommandEvaluation::Immediate(Err(rejection.into())),
    };
    if let Err(error) = guard.check_events(state, &events) {
        return CommandEvaluation::Immediate(Err(error.into()));
    }
    let batch = EventBatch {
        command: proposal.id,
        actor: proposal.actor.clone(),
        at,
        decided_at: state.revision,
        after: state.last_command(),
        fingerprint: proposal.fingerprint,
        events: events.clone(),
    };
    if proposal.dry_run {
        let mut then = state.clone();
        then.apply(&batch);
        return CommandEvaluation::Immediate(Ok(UnsentCommandResult {
            revision: state.revision,
            events,
            state: Some(Arc::new(then)),
        }));
    }
    if !space.allows_batch(&batch) {
        return CommandEvaluation::Immediate(Err(ProposeError::DiskFull));
    }
    state.apply(&batch);
    batches.push(batch);
    CommandEvaluation::Propose(events)
}

/// Confirms that this node is still the leader and has applied every change acknowledged so far.
async fn confirm_leadership(raft: &Raft, node: NodeId) -> Result<(), RaftAttemptError> {
    let confirmed = raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
    confirmed
        .map(drop)
        .map_err(|error| classify_read_error(node, error))
}

/// Converts openraft's error from a linearizable read into one that says whether to retry. `node` is this node.
pub(crate) fn classify_read_error(
    node: NodeId,
    error: RaftError<TypeConfig, LinearizableReadError<TypeConfig>>,
) -> RaftAttemptError {
    match error {
        RaftError::Fatal(fatal) => RaftAttemptError::Fatal(fatal),
        RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
            classify_leader_redirect(node, &forward)
        }
        RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => {
            RaftAttemptError::Transient("quorum")
        }
    }
}

/// Converts openraft's request to forward to the leader into `NotLeader` if it names a node other than `node`, this
/// node. If it names this node or none, as happens briefly around a change of leader, returns `Transient`.
fn classify_leader_redirect(
    node: NodeId,
    forward: &ForwardToLeader<TypeConfig>,
) -> RaftAttemptError {
    match forward.leader_id {
        Some(leader) if leader != node.0 => RaftAttemptError::NotLeader(Some(NodeId(leader))),
        Some(_) | None => RaftAttemptError::Transient("lease"),
    }
}

/// Retries [`confirm_leadership`] for at most `timeout`.
pub(crate) async fn confirm_leadership_within(
    raft: &Raft,
    node: NodeId,
    timeout: Duration,
) -> Result<(), ProposeError> {
    retry_until_timeout(timeout, || confirm_leadership(raft, node)).await
}

/// Repeats `attempt` until it succeeds or fails permanently, for at most `timeout`.
pub(crate) async fn retry_until_timeout<T, F: Future<Output = Result<T, RaftAttemptError>>>(
    timeout: Duration,
    attempt: impl Fn() -> F,
) -> Result<T, ProposeError> {
    let retries = async {
        let mut backoff = BACKOFF;
        loop {
            match attempt().await {
                Ok(result) => return Ok(result),
                Err(RaftAttemptError::NotLeader(leader)) => {
                    return Err(ProposeError::NotLeader { leader });
                }
                Err(RaftAttemptError::Fatal(_)) => return Err(ProposeError::Stopped),
                Err(RaftAttemptError::Stale | RaftAttemptError::Transient(_)) => {
                    backoff.wait().await
                }
            }
        }
    };
    tokio::time::timeout(timeout, retries)
        .await
        .unwrap_or(Err(ProposeError::Timeout))
}

#[cfg(test)]
mod tests {
    use takt_domain::cluster;

    use super::*;

    #[test]
    fn the_last_space_is_kept_for_operators() {
        let decided = |command: Command, space| {
            let proposal = Proposal {
                id: CommandId(uuid::Uuid::from_u128(1)),
                actor: "test".to_owned(),
                fingerprint: None,
                command,
                dry_run: false,
            };
            let mut state = State {
                at: UnixNano(1),
                ..State::default()
            };
            let at = state.at.plus(takt_domain::time::DAY);
            let guard = LevelGuard { marks: &[] };
            match evaluate_proposal(&mut state, &mut Vec::new(), &proposal, at, space, guard) {
                CommandEvaluation::Propose(_) => None,
                CommandEvaluation::Immediate(result) => Some(result.err().unwrap()),
            }
        };
        let id = cluster::ClusterId(uuid::Uuid::from_u128(2));
        let routine = |space| decided(cluster::Command::RecordTime.into(), space);
        let lasting = |space| decided(cluster::Command::Bootstrap { id }.into(), space);
        let rejected = Some(ProposeError::DiskFull);
        assert_eq!(
            (
                routine(DiskSpaceStatus::Full),
                lasting(DiskSpaceStatus::Low)
            ),
            (None, None)
        );
        assert_eq!(routine(DiskSpaceStatus::Low), rejected);
        assert_eq!(lasting(DiskSpaceStatus::Exhausted), rejected);
    }
}
