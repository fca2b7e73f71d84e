//! Delays all work on spans until the process has a view (its copy of the control plane's settings).
//!
//! Before that, the process knows no tenants, tokens, limits or sampling policies. It would reject valid tokens, keep
//! traces that a policy drops, truncate attributes at the default limit, and skip spans that a metrics generator should
//! count.

use std::fmt::Display;
use std::time::Duration;

use takt_kit::{ApiError, ErrorCode, Tasks};
use tokio::sync::watch;

const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Delays tasks until the process has a view (a copy of the control plane's settings), which may be saved from before a
/// restart. Clones share the state. The default value delays nothing.
#[derive(Debug, Clone)]
pub struct FirstViewGate(watch::Sender<bool>);

impl Default for FirstViewGate {
    fn default() -> Self {
        Self(watch::Sender::new(true))
    }
}

impl FirstViewGate {
    #[must_use]
    pub fn pending() -> Self {
        Self(watch::Sender::new(false))
    }

    pub fn set_received(&self) {
        self.0.send_replace(true);
    }

    #[must_use]
    pub fn is_received(&self) -> bool {
        *self.0.borrow()
    }

    /// Checks that the process has received the control plane's settings.
    ///
    /// # Errors
    /// Returns the retryable error `NOT_JOINED` if it has not.
    pub fn require_received(&self) -> Result<(), ApiError> {
        if self.is_received() {
            return Ok(());
        }
        let message = "this process has not received tenants, tokens, limits and sampling policies from the control plane yet; retry later";
        Err(ApiError::new(ErrorCode::Unavailable, "NOT_JOINED", message)
            .with_retry_after(RETRY_AFTER))
    }

    /// Waits until the process has received the control plane's settings. Returns false if `tasks` stop first.
    pub async fn wait(&self, tasks: &Tasks) -> bool {
        let mut received = self.0.subscribe();
        tokio::select! {
            biased;
            _ = received.wait_for(|is_received| *is_received) => true,
            () = tasks.stopped() => false,
        }
    }

    /// Spawns a task that starts once the process has received the control plane's settings.
    pub fn spawn<E: Display>(
        &self,
        tasks: &Tasks,
        name: &'static str,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        let (first_view, group, task) = (self.clone(), tasks.clone(), Box::pin(task));
        tasks.spawn(name, async move {
            match first_view.wait(&group).await {
                true => task.await,
                false => Ok(()),
            }
        });
    }
}
