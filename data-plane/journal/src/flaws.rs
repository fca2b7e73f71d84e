//! Rules of the bucket log that can be left out on purpose, so that the simulation can show that it would notice.
//!
//! Only a build with debug assertions can have a flaw.

/// What is wrong with everything that runs on this thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// Records are acknowledged before their entry is stored.
    AcknowledgeBeforePut,
    /// An entry that exists is taken for another's without a look at it.
    TrustExists,
    /// Who has created a fence does not look whether the log is longer.
    NoSecondLook,
    /// Fences are deleted with the rest of a log.
    ForgetFences,
    /// A block that is not there is believed never to come.
    NoVoids,
    /// A replay begins at the first entry that is there.
    NoMark,
    /// Blocks are merged that a replay may look for.
    MergeEarly,
    /// A new log is written before everybody can know of it.
    WriteAtOnce,
}

#[cfg(debug_assertions)]
thread_local! {
    static FLAW: std::cell::Cell<Option<Flaw>> = const { std::cell::Cell::new(None) };
}

/// From now on this thread has this flaw.
#[cfg(debug_assertions)]
pub fn set(flaw: Option<Flaw>) {
    FLAW.set(flaw);
}

impl Flaw {
    /// Every one, and what it is called.
    pub const ALL: [(&str, Self); 8] = [
        ("acknowledge-before-put", Self::AcknowledgeBeforePut),
        ("trust-exists", Self::TrustExists),
        ("no-second-look", Self::NoSecondLook),
        ("forget-fences", Self::ForgetFences),
        ("no-voids", Self::NoVoids),
        ("no-mark", Self::NoMark),
        ("merge-early", Self::MergeEarly),
        ("write-at-once", Self::WriteAtOnce),
    ];

    /// Whether this thread has it.
    #[must_use]
    pub fn is_on(self) -> bool {
        #[cfg(debug_assertions)]
        return FLAW.get() == Some(self);
        #[cfg(not(debug_assertions))]
        false
    }
}
