//! A subscriber's position in the control log.

use takt_domain::{CommandId, State};
use takt_log::Recorded;
use takt_model::Revision;
use uuid::Uuid;

/// A position in the log, at the end of a batch. It includes the batch's command, because after a restore from a
/// backup, a different batch can end at the same revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    pub revision: Revision,
    /// The nil UUID before the first batch.
    pub command: CommandId,
}

impl Default for Moment {
    fn default() -> Self {
        Self {
            revision: Revision(0),
            command: CommandId(Uuid::nil()),
        }
    }
}

impl Moment {
    /// Returns the position of the last batch that was applied to `state`.
    #[must_use]
    pub fn of(state: &State) -> Self {
        match state.seen.newest() {
            Some((command, revision)) => Self { revision, command },
            None => Self::default(),
        }
    }

    pub(crate) fn after(recorded: &Recorded) -> Self {
        Self {
            revision: recorded.revision,
            command: recorded.batch.command,
        }
    }
}
