//! The events of one decision, and what became of them.

use derive_more::Display;
use takt_model::{Revision, UnixNano, debug_with_name};
use uuid::{Builder, Uuid};

use crate::Event;

/// How the ids of the control plane's own commands begin. With their version, 8, it is more than a random id has by
/// chance.
const INTERNAL: &[u8] = b"reconc";

/// Names a command, so that sending it twice does it once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
pub struct CommandId(pub Uuid);

impl CommandId {
    /// An id of the control plane's own: one that no caller may take, for `name` may be guessed. The first six bytes of
    /// `name` do not count.
    #[must_use]
    pub fn internal(name: Uuid) -> Self {
        let mut bytes = name.into_bytes();
        bytes[..INTERNAL.len()].copy_from_slice(INTERNAL);
        Self(Builder::from_custom_bytes(bytes).into_uuid())
    }

    /// Whether it is one of the control plane's own.
    #[must_use]
    pub fn is_internal(self) -> bool {
        self.0.as_bytes().starts_with(INTERNAL) && self.0.get_version_num() == 8
    }
}

debug_with_name!(CommandId);

/// Who asked and for what, as a hash: an id that comes again with another one names another command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint(pub [u8; 16]);

/// The events of one decision: one entry of the log, applied whole or not at all.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
#[display("{} events of command {command}", events.len())]
pub struct Batch {
    pub command: CommandId,
    /// Who asked.
    pub actor: String,
    /// When it was decided.
    pub at: UnixNano,
    /// The revision it was decided on. It counts only if that is still the newest.
    pub decided_at: Revision,
    /// The command that had led to that revision: another one may have led to a revision of the same number. Batches
    /// of older versions do not say.
    pub after: Option<CommandId>,
    /// What the control plane does by itself has none, and neither have batches of older versions.
    pub fingerprint: Option<Fingerprint>,
    pub events: Vec<Event>,
}

impl Batch {
    /// The revision after it.
    #[must_use]
    pub fn ends_at(&self) -> Revision {
        Revision(self.decided_at.0 + self.events.len() as u64)
    }
}

/// What became of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Applied {
    /// Its events are folded; this is the revision after them.
    At(Revision),
    /// Something else came first; decide again. This is the revision now.
    Stale(Revision),
    /// The same command was applied before, and this was the revision after it.
    Seen(Revision),
}
