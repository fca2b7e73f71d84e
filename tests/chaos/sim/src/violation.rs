//! The cluster's invariants and their violations. The invariants of a single state are in [`takt_domain::invariants`].

/// Names an invariant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Invariant {
    /// A term has at most one leader.
    ElectionSafety,
    /// Two logs that have an entry of the same index and term have the same entries before it.
    LogMatching,
    /// Every node applies the same batch at the same revision.
    FactsImmutable,
    /// At the same revision every state is the same.
    SameState,
    /// The invariants of the domain.
    State,
    /// A command is applied at most once.
    CommandOnce,
    /// A batch has the events that the domain's rules give for its command and the preceding state.
    DecidedRightly,
    /// Every applied batch comes from a command that was sent, apart from the cluster's own events.
    NothingFromNothing,
    /// An acknowledged command is applied and never lost.
    AcknowledgedKept,
    /// A single order of all operations explains every reply.
    Linearizable,
    /// The term of a node never falls while it runs.
    TermsRise,
    /// The revision of a node never falls while it runs.
    RevisionsRise,
    /// While a node runs, its stored snapshot is never replaced by an older one.
    SnapshotsRise,
    /// The feature level never rises above what a member supports, which would stop that member.
    LevelSupported,
    /// Without faults the cluster heals: one leader, everybody at the same revision, every node answers.
    Heals,
    /// Nothing panics and no task fails.
    NoPanic,
}

impl Invariant {
    pub(crate) fn violation(self, what: String) -> Violation {
        Violation { id: self, what }
    }
}

/// A violated invariant, with a description.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{id:?}: {what}")]
pub(crate) struct Violation {
    pub id: Invariant,
    pub what: String,
}
