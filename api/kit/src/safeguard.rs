//! The safeguards against accidents, by name. The accident simulation disables each in turn to show that it notices.
//!
//! Only a build with debug assertions can disable one.

/// A check or step that keeps an accident from deleting or hiding data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Safeguard {
    /// Only the installation that owns a store deletes or rewrites its blocks.
    Ownership,
    /// A new installation does not claim a store that already has blocks.
    ClaimOnlyIfSafe,
    /// A control log that lacks decisions of the store's backup deletes nothing.
    CurrentLog,
    /// A process notices that its store is not the one that it used before.
    SameStore,
    /// A process notices that its store was replaced by an older copy.
    NoRollback,
    /// A process with an empty disk restores the control log from the store.
    Restore,
    /// It does not restore the control log while the owner is running.
    RestoreOnlyIfStopped,
    /// Decisions of operators are backed up at once.
    PromptBackup,
    /// Retention checks the machine's clock against the store's.
    StoreClock,
    /// Retention checks the machine's clock against the control log.
    LogClock,
    /// Blocks that retention removed can be restored for a grace period.
    RetentionGrace,
    /// A block whose id has too early a time is announced to readers.
    AnnounceBlocks,
    /// The time in a tenant index is capped at the time when the store received the index.
    CapIndexTime,
}

#[cfg(debug_assertions)]
thread_local! {
    static DISABLED: std::cell::Cell<Option<Safeguard>> = const { std::cell::Cell::new(None) };
}

/// Disables one safeguard, or none, for everything that runs on this thread.
#[cfg(debug_assertions)]
pub fn disable(safeguard: Option<Safeguard>) {
    DISABLED.set(safeguard);
}

impl Safeguard {
    pub const ALL: [Self; 13] = [
        Self::Ownership,
        Self::ClaimOnlyIfSafe,
        Self::CurrentLog,
        Self::SameStore,
        Self::NoRollback,
        Self::Restore,
        Self::RestoreOnlyIfStopped,
        Self::PromptBackup,
        Self::StoreClock,
        Self::LogClock,
        Self::RetentionGrace,
        Self::AnnounceBlocks,
        Self::CapIndexTime,
    ];

    #[must_use]
    pub fn is_enabled(self) -> bool {
        #[cfg(debug_assertions)]
        return DISABLED.get() != Some(self);
        #[cfg(not(debug_assertions))]
        true
    }
}
