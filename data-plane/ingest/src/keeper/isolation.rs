//! Detects that the rest of the cluster works without this process.
//!
//! A takeover needs a lease, so it proves that the control plane was available. A process that lost its journal and still
//! cannot reach the control plane is therefore isolated. Every journal that it opens makes the cluster's results partial.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_follower::Following;
use takt_model::UnixNano;
use tokio::time::Instant;

/// Clones share the state.
#[derive(Debug, Clone)]
pub struct Isolation {
    following: Following,
    takeover: Arc<Mutex<Option<Takeover>>>,
}

#[derive(Debug, Clone, Copy)]
struct Takeover {
    noticed: Instant,
    /// When the control plane had last confirmed the view at that time.
    confirmed_at: Option<UnixNano>,
}

impl Isolation {
    #[must_use]
    pub fn new(following: Following) -> Self {
        Self {
            following,
            takeover: Arc::default(),
        }
    }

    pub(super) fn note_takeover(&self) {
        *self.takeover.lock() = Some(Takeover {
            noticed: Instant::now(),
            confirmed_at: self.following.status().confirmed_at,
        });
    }

    /// Returns the time since this process lost its journal, unless it has heard from the control plane since.
    #[must_use]
    pub fn duration(&self) -> Option<Duration> {
        let takeover = (*self.takeover.lock())?;
        let is_isolated = takeover.confirmed_at == self.following.status().confirmed_at;
        is_isolated.then(|| takeover.noticed.elapsed())
    }
}
