//! Whether this process knows that its settings are older than those in the store (ADR 77). The
//! control plane finds that out, and both planes then reject what the newer settings may forbid.

use std::time::Duration;

use tokio::sync::watch;

use crate::{ApiError, ErrorCode};

const RETRY_AFTER: Duration = Duration::from_secs(5);

/// How the tokens, tenants, overrides and attribute rules of this process compare with the store's backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Freshness {
    /// The process knows of no newer settings.
    #[default]
    Current,
    /// The process has started with older settings, and waits for the control plane to update them.
    Behind,
    /// The control plane itself lacks the newer settings, so an operator must act.
    Outdated,
}

/// The current [`Freshness`]. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct SettingsFreshness(watch::Sender<Freshness>);

impl SettingsFreshness {
    #[must_use]
    pub fn get(&self) -> Freshness {
        *self.0.borrow()
    }

    pub fn set(&self, freshness: Freshness) {
        self.0.send_replace(freshness);
    }

    /// Checks that the process may accept a token or a span.
    ///
    /// # Errors
    /// Returns the retryable error `SETTINGS_OUTDATED` if the store has newer settings.
    pub fn require_current(&self) -> Result<(), ApiError> {
        let message = match self.get() {
            Freshness::Current => return Ok(()),
            Freshness::Behind => {
                "this process has started with older settings than the store has, and waits for the control plane; retry later"
            }
            Freshness::Outdated => {
                "Takt has older settings than its store, so it accepts no spans and only the admin token; run `takt ctl attention get` with that token"
            }
        };
        let error = ApiError::new(ErrorCode::Unavailable, "SETTINGS_OUTDATED", message);
        Err(error.with_retry_after(RETRY_AFTER))
    }
}
