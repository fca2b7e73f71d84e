//! Deliberate faults in the bucket journal. The simulation enables them to show that it detects each fault.
//!
//! Only a build with debug assertions can enable a fault.

/// A fault that can be enabled for all code on the current thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JournalFault {
    /// Records are acknowledged before their entry is stored.
    AcknowledgeBeforePut,
    /// A writer whose entry already exists assumes that another process wrote it, and does not check whether its own
    /// earlier attempt did.
    TrustExists,
    /// After writing the entry that takes over a log, a process does not check whether later entries already exist.
    NoSecondLook,
    /// The entries that record a takeover are deleted with the rest of a log, so a previous owner can write again.
    ForgetFences,
    /// A takeover assumes that a missing block will never be written, and does not stop the previous owner from
    /// committing it.
    NoVoids,
    /// A replay starts at the oldest existing entry instead of the low watermark.
    NoMark,
    /// Compaction merges blocks although crash recovery may still check whether they exist.
    MergeEarly,
    /// A new journal accepts writes before all processes can have listed it.
    WriteAtOnce,
    /// A standby assumes that the owner of a journal has accepted no spans since the snapshot.
    TrustSnapshot,
}

#[cfg(debug_assertions)]
thread_local! {
    static ENABLED_FAULT: std::cell::Cell<Option<JournalFault>> = const { std::cell::Cell::new(None) };
}

/// Enables a fault for the current thread. `None` disables it.
#[cfg(debug_assertions)]
pub fn inject(flaw: Option<JournalFault>) {
    ENABLED_FAULT.set(flaw);
}

impl JournalFault {
    /// All faults, with their names.
    pub const ALL: [(&str, Self); 9] = [
        ("acknowledge-before-put", Self::AcknowledgeBeforePut),
        ("trust-exists", Self::TrustExists),
        ("no-second-look", Self::NoSecondLook),
        ("forget-fences", Self::ForgetFences),
        ("no-voids", Self::NoVoids),
        ("no-mark", Self::NoMark),
        ("merge-early", Self::MergeEarly),
        ("write-at-once", Self::WriteAtOnce),
        ("trust-snapshot", Self::TrustSnapshot),
    ];

    /// Returns whether this fault is enabled for the current thread.
    #[must_use]
    pub fn is_enabled(self) -> bool {
        #[cfg(debug_assertions)]
        return ENABLED_FAULT.get() == Some(self);
        #[cfg(not(debug_assertions))]
        false
    }
}
