//! The control plane itself: its name and what its voters understand.

use derive_more::Display;
use takt_model::{Revision, UnixNano};
use uuid::Uuid;

use crate::Kind::Conflict;
use crate::details::rejections;
use crate::{Decided, Facts, Resource, State, Subject};

/// The level that every version with more than one voter understands; nothing has to be said to write its events.
pub const FIRST_LEVEL: u32 = 8;

/// Names a cluster, so that nodes of two do not mix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
pub struct ClusterId(pub Uuid);

/// The part of the state that is this aggregate's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// A lone voter that nobody ever joined has no name.
    pub id: Option<ClusterId>,
    pub founded_at: UnixNano,
    /// Events above this level are not written: some voter may not understand them.
    pub level: u32,
    pub version: Revision,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            id: None,
            founded_at: UnixNano(0),
            level: FIRST_LEVEL,
            version: Revision(0),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Gives the cluster its name, once.
    Found { id: ClusterId },
    /// Every voter understands events of this level.
    RaiseLevel { level: u32 },
    /// Tells a log in which nothing happens what time it is.
    NoteTime,
}

#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Event {
    #[display("Cluster {cluster} is bootstrapped")]
    Founded { cluster: ClusterId },
    #[display("The event format is raised to level {level}, which all voters support")]
    LevelRaised { level: u32 },
    /// Nothing but that time passed: its batch says when.
    #[display("The control plane has recorded the current time")]
    TimeNoted,
}

rejections! {
    #[error("cluster `{0}` is already bootstrapped; a cluster can be bootstrapped only once")]
    Founded(ClusterId) => Conflict.because("CLUSTER_FOUNDED"),
    #[error("cannot lower the event format level from `{current}` to `{asked}`: newer events may already have been written")]
    LevelFalls { asked: u32, current: u32 } => Conflict.at("level", "CLUSTER_LEVEL_FALLS"),
}

impl Event {
    /// What it is about.
    #[must_use]
    pub fn subject(&self) -> Subject {
        Subject::named(Resource::Cluster, "")
    }

    /// Nothing stands differently because time passed.
    pub(crate) fn changes(&self) -> Vec<Subject> {
        match self {
            Self::Founded { .. } | Self::LevelRaised { .. } => vec![self.subject()],
            Self::TimeNoted => Vec::new(),
        }
    }
}

/// Whether the log should be told what time it is. Pure, for whoever watches the clock.
#[must_use]
pub fn due(state: &State, clock: UnixNano) -> Option<Command> {
    state.is_silent(clock).then_some(Command::NoteTime)
}

pub(crate) fn decide(state: &State, command: &Command, facts: &Facts) -> Decided<Event> {
    let cluster = &state.cluster;
    let event = match *command {
        Command::Found { id } => match cluster.id {
            None => Event::Founded { cluster: id },
            Some(known) if known == id => return Ok(Vec::new()),
            Some(known) => return Err(Rejection::Founded(known).into()),
        },
        Command::RaiseLevel { level } if level < cluster.level => {
            let (asked, current) = (level, cluster.level);
            return Err(Rejection::LevelFalls { asked, current }.into());
        }
        Command::RaiseLevel { level } if level == cluster.level => return Ok(Vec::new()),
        Command::RaiseLevel { level } => Event::LevelRaised { level },
        Command::NoteTime if !state.is_silent(facts.at) => return Ok(Vec::new()),
        Command::NoteTime => Event::TimeNoted,
    };
    Ok(vec![event])
}

/// Folds one event; `version` is the revision after it.
pub(crate) fn evolve(state: &mut State, event: &Event, at: UnixNano, version: Revision) {
    let cluster = &mut state.cluster;
    match *event {
        Event::Founded { cluster: id } => {
            cluster.id = Some(id);
            cluster.founded_at = at;
        }
        Event::LevelRaised { level } => cluster.level = level,
        Event::TimeNoted => return,
    }
    cluster.version = version;
}
