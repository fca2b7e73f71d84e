//! Turns commands into events, proposes them to Raft, and responds once they are applied.
//!
//! One task on the leader processes the queued commands in *rounds*. It decides each command on the state that the
//! earlier ones will produce, and proposes all batches together. After a transient failure it retries the whole round.
//! A command that was already applied is recognised by its ID and is not executed again.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use openraft::ReadPolicy;
use openraft::errors::{
    ClientWriteError, Fatal, ForwardToLeader, LinearizableReadError, RaftError,
};
use takt_domain::{
    Applied, Batch, Command, CommandId, Event, Facts, Fingerprint, Rejection, State, decide,
};
use takt_kit::{Backoff, Clock, Tasks};
use takt_model::{NodeId, Revision, UnixNano};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::codec::level_of;
use crate::machine::{Published, Raft};
use crate::metrics::{Metrics, Outcome};
use crate::reserve::Space;
use crate::store::Store;
use crate::types::TypeConfig;

/// Maximum number of commands in one round.
const ROUND_MAX: usize = 1024;
/// Maximum attempts of a round that conflicts with concurrent changes.
const STALE_MAX: usize = 3;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(200));

/// A request to execute a command.
#[derive(Debug, Clone)]
pub struct Proposal {
    /// Idempotency key: a proposal with the same ID is a retry of the same command.
    pub id: CommandId,
    pub actor: String,
    /// Hash of the caller and the request. It is `None` for the control plane's own commands, whose IDs are reserved.
    pub fingerprint: Option<Fingerprint>,
    pub command: Command,
    /// If set, the command is evaluated and its result returned, but nothing is written.
    pub dry_run: bool,
}

/// Result of a successful command.
#[derive(Debug, Clone)]
pub struct Answer {
    /// The revision after the command. For a dry run, the revision at which it was evaluated.
    pub revision: Revision,
    /// The command's events. Empty if it changed nothing, or if it is a retry whose batch is no longer stored.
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
    Rejected(#[from] Rejection),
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
    /// A retry can succeed once every voter has been upgraded.
    #[error(
        "this change needs event format level {needed}, but at least one voter supports only level \
         {committed}; upgrade all voters first"
    )]
    Level { needed: u32, committed: u32 },
    #[error(
        "the control plane's disk is full, so the change was not stored; free some space on the disk of \
         `control.dir` and try again"
    )]
    DiskFull,
    #[error("the control plane is stopping")]
    Stopped,
}

#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) proposal: Proposal,
    pub(crate) reply: oneshot::Sender<Result<Answer, ProposeError>>,
}

#[derive(Debug)]
pub(crate) struct Proposer {
    pub(crate) node: NodeId,
    pub(crate) raft: Raft,
    pub(crate) published: Arc<Published>,
    pub(crate) store: Store,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) timeout: Duration,
    pub(crate) metrics: Metrics,
}

/// The outcome of deciding one command of a round.
enum Verdict {
    Propose(Vec<Event>),
    /// The result follows from the current state, so there is nothing to propose.
    Known(Result<Decided, ProposeError>),
}

/// A successful result that has not been sent to the caller yet.
struct Decided {
    revision: Revision,
    events: Vec<Event>,
    /// For a dry run, the state that the command would produce.
    state: Option<Arc<State>>,
}

impl Decided {
    fn already(revision: Revision) -> Self {
        Self {
            revision,
            events: Vec::new(),
            state: None,
        }
    }
}

/// Failure of one attempt at a round or a read. `Stale` and `Later` can be retried.
pub(crate) enum Setback {
    Stale,
    Later(&'static str),
    NotLeader(Option<NodeId>),
    Fatal(Fatal<TypeConfig>),
}

impl Proposer {
    pub(crate) async fn run(self, mut jobs: mpsc::Receiver<Job>, tasks: Tasks) -> io::Result<()> {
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
            self.serve(round).await?;
        }
    }

    /// Retries a round until it succeeds, fails permanently or times out, then responds to every command.
    async fn serve(&self, jobs: Vec<Job>) -> io::Result<()> {
        let deadline = Instant::now() + self.timeout;
        let mut stale = 0;
        let mut backoff = BACKOFF;
        let failure = loop {
            match tokio::time::timeout_at(deadline, self.round(&jobs)).await {
                Ok(Ok(answers)) => {
                    self.answer(jobs, answers);
                    return Ok(());
                }
                Ok(Err(Setback::Stale)) => {
                    self.count_retry("stale");
                    stale += 1;
                    if stale == STALE_MAX {
                        break ProposeError::Conflict;
                    }
                }
                Ok(Err(Setback::Later(reason))) => {
                    self.count_retry(reason);
                    backoff.wait().await;
                    if Instant::now() >= deadline {
                        break ProposeError::Timeout;
                    }
                }
                Ok(Err(Setback::NotLeader(leader))) => break ProposeError::NotLeader { leader },
                Ok(Err(Setback::Fatal(fatal))) => {
                    self.refuse(jobs, &ProposeError::Stopped);
                    return match fatal {
                        Fatal::Stopped => Ok(()),
                        Fatal::StorageError(_) | Fatal::Panicked => Err(io::Error::other(fatal)),
                    };
                }
                Err(_elapsed) => break ProposeError::Timeout,
            }
        };
        self.refuse(jobs, &failure);
        Ok(())
    }

    /// Makes one attempt at a round. A result that comes from the state alone is valid only if that state is still the
    /// latest after leadership is confirmed, because a new leader may still be applying earlier acknowledged changes.
    async fn round(&self, jobs: &[Job]) -> Result<Vec<Result<Decided, ProposeError>>, Setback> {
        let (verdicts, batches, expected) = self.decide_all(jobs);
        let mut applied = self.write(batches).await?.into_iter();
        let mut answers = Vec::with_capacity(jobs.len());
        let mut from_state = false;
        for (Job { proposal, .. }, verdict) in jobs.iter().zip(verdicts) {
            answers.push(match verdict {
                Verdict::Known(answer) => {
                    from_state = true;
                    answer
                }
                Verdict::Propose(events) => match applied.next().flatten() {
                    Some(Applied::At(revision)) => Ok(Decided {
                        revision,
                        events,
                        state: None,
                    }),
                    // A command with this ID was already applied, in an earlier round or under another leader.
                    Some(Applied::Seen(_)) => {
                        recognise(&self.published.state.load(), proposal).ok_or(Setback::Stale)?
                    }
                    Some(Applied::Stale(_)) | None => return Err(Setback::Stale),
                },
            });
        }
        if from_state {
            confirm(&self.raft, self.node).await?;
            if self.published.state.load().revision != expected {
                return Err(Setback::Stale);
            }
        }
        Ok(answers)
    }

    /// Decides each command on the state that the earlier ones will produce. Returns the outcomes, the batches to
    /// propose, and the revision after them.
    fn decide_all(&self, jobs: &[Job]) -> (Vec<Verdict>, Vec<Batch>, Revision) {
        let (at, space) = (self.clock.now(), self.store.space());
        let mut state = State::clone(&self.published.state.load());
        let mut batches = Vec::new();
        let verdicts = jobs
            .iter()
            .map(|Job { proposal, .. }| decide_one(&mut state, &mut batches, proposal, at, space))
            .collect();
        (verdicts, batches, state.revision)
    }

    async fn write(&self, batches: Vec<Batch>) -> Result<Vec<Option<Applied>>, Setback> {
        if batches.is_empty() {
            return Ok(Vec::new());
        }
        let written = self
            .raft
            .client_write_many(batches)
            .await
            .map_err(Setback::Fatal)?;
        let results: Vec<_> = written.try_collect().await.map_err(Setback::Fatal)?;
        results
            .into_iter()
            .map(|result| match result {
                Ok(response) => Ok(response.response),
                Err(ClientWriteError::ForwardToLeader(forward)) => {
                    Err(forwarded(self.node, &forward))
                }
                Err(
                    ClientWriteError::LogEntryDiscarded(_)
                    | ClientWriteError::ChangeMembershipError(_)
                    | ClientWriteError::PreconditionFailed(_),
                ) => Err(Setback::Later("discarded")),
            })
            .collect()
    }

    fn answer(&self, jobs: Vec<Job>, answers: Vec<Result<Decided, ProposeError>>) {
        let state = self.published.state.load_full();
        self.metrics.at(state.revision);
        for (job, answer) in jobs.into_iter().zip(answers) {
            let outcome = if answer.is_ok() {
                "accepted"
            } else {
                "rejected"
            };
            self.count(outcome);
            let answer = answer.map(|decided| Answer {
                revision: decided.revision,
                events: decided.events,
                repeated: false,
                state: decided.state.unwrap_or_else(|| Arc::clone(&state)),
            });
            // The send fails if the caller gave up. The caller can retry with the same ID.
            let _ = job.reply.send(answer);
        }
    }

    fn refuse(&self, jobs: Vec<Job>, why: &ProposeError) {
        for job in jobs {
            self.count("failed");
            let _ = job.reply.send(Err(why.clone()));
        }
    }

    fn count(&self, outcome: &'static str) {
        self.metrics
            .proposals
            .get_or_create(&Outcome { outcome })
            .inc();
    }

    fn count_retry(&self, outcome: &'static str) {
        self.metrics
            .retries
            .get_or_create(&Outcome { outcome })
            .inc();
    }
}

/// Returns the result of a command whose ID was already applied, or an error if the fingerprints differ. Only external
/// commands have a fingerprint, so a caller can never get the result of an internal command.
fn recognise(state: &State, proposal: &Proposal) -> Option<Result<Decided, ProposeError>> {
    let revision = state.seen(proposal.id)?;
    if state.seen.fingerprint(proposal.id) != proposal.fingerprint {
        return Some(Err(ProposeError::Reused(proposal.id)));
    }
    Some(Ok(Decided::already(revision)))
}

/// Decides one command, and applies its batch to the scratch `state`. A dry run leaves `state` unchanged, so later
/// commands do not see it.
fn decide_one(
    state: &mut State,
    batches: &mut Vec<Batch>,
    proposal: &Proposal,
    at: UnixNano,
    space: Space,
) -> Verdict {
    if let Some(answer) = recognise(state, proposal) {
        return Verdict::Known(answer);
    }
    let facts = Facts {
        at,
        command: proposal.id,
    };
    let events = match decide(state, &proposal.command, &facts) {
        Ok(events) if events.is_empty() => {
            return Verdict::Known(Ok(Decided::already(state.revision)));
        }
        Ok(events) => events,
        Err(rejection) => return Verdict::Known(Err(rejection.into())),
    };
    if let Err(error) = permitted(&events, state.cluster.level, level_of) {
        return Verdict::Known(Err(error));
    }
    let batch = Batch {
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
        return Verdict::Known(Ok(Decided {
            revision: state.revision,
            events,
            state: Some(Arc::new(then)),
        }));
    }
    if !space.admits(&batch) {
        return Verdict::Known(Err(ProposeError::DiskFull));
    }
    state.apply(&batch);
    batches.push(batch);
    Verdict::Propose(events)
}

/// Rejects events above the cluster's format level, because a voter that cannot decode them would have to stop.
fn permitted(
    events: &[Event],
    committed: u32,
    level_of: impl Fn(&Event) -> u32,
) -> Result<(), ProposeError> {
    match events.iter().map(level_of).max() {
        Some(needed) if needed > committed => Err(ProposeError::Level { needed, committed }),
        Some(_) | None => Ok(()),
    }
}

/// Confirms that this node is still the leader and has applied every change acknowledged so far.
async fn confirm(raft: &Raft, node: NodeId) -> Result<(), Setback> {
    let confirmed = raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
    confirmed
        .map(drop)
        .map_err(|error| read_setback(node, error))
}

/// Classifies the error of a linearizable read on `node`.
pub(crate) fn read_setback(
    node: NodeId,
    error: RaftError<TypeConfig, LinearizableReadError<TypeConfig>>,
) -> Setback {
    match error {
        RaftError::Fatal(fatal) => Setback::Fatal(fatal),
        RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
            forwarded(node, &forward)
        }
        RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => Setback::Later("quorum"),
    }
}

/// Classifies a redirect from openraft. A leader whose lease has just begun or lapsed redirects to no node or to
/// itself, which is temporary.
fn forwarded(node: NodeId, forward: &ForwardToLeader<TypeConfig>) -> Setback {
    match forward.leader_id {
        Some(leader) if leader != node.0 => Setback::NotLeader(Some(NodeId(leader))),
        Some(_) | None => Setback::Later("lease"),
    }
}

/// Retries [`confirm`] for at most `timeout`.
pub(crate) async fn confirm_within(
    raft: &Raft,
    node: NodeId,
    timeout: Duration,
) -> Result<(), ProposeError> {
    retry_within(timeout, || confirm(raft, node)).await
}

/// Repeats `attempt` until it succeeds or fails permanently, for at most `timeout`.
pub(crate) async fn retry_within<T, F: Future<Output = Result<T, Setback>>>(
    timeout: Duration,
    attempt: impl Fn() -> F,
) -> Result<T, ProposeError> {
    let retries = async {
        let mut backoff = BACKOFF;
        loop {
            match attempt().await {
                Ok(result) => return Ok(result),
                Err(Setback::NotLeader(leader)) => return Err(ProposeError::NotLeader { leader }),
                Err(Setback::Fatal(_)) => return Err(ProposeError::Stopped),
                Err(Setback::Stale | Setback::Later(_)) => backoff.wait().await,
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
            match decide_one(&mut state, &mut Vec::new(), &proposal, at, space) {
                Verdict::Propose(_) => None,
                Verdict::Known(answer) => Some(answer.err().unwrap()),
            }
        };
        let id = cluster::ClusterId(uuid::Uuid::from_u128(2));
        let routine = |space| decided(cluster::Command::NoteTime.into(), space);
        let lasting = |space| decided(cluster::Command::Found { id }.into(), space);
        let rejected = Some(ProposeError::DiskFull);
        assert_eq!((routine(Space::Full), lasting(Space::Low)), (None, None));
        assert_eq!(routine(Space::Low), rejected);
        assert_eq!(lasting(Space::Exhausted), rejected);
    }

    #[test]
    fn an_event_above_the_level_of_the_cluster_is_not_written() {
        let events = [cluster::Event::LevelRaised { level: 9 }.into()];
        assert_eq!(permitted(&events, 8, level_of), Ok(()));
        assert_eq!(
            permitted(&events, 8, |_| 9),
            Err(ProposeError::Level {
                needed: 9,
                committed: 8
            })
        );
        assert_eq!(permitted(&events, 9, |_| 9), Ok(()));
    }
}
