//! Reloads certificates and secrets when their files change (ADR 117).

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use takt_kit::{Clock, Problem, Problems, Tasks, blocking};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Polls files and compares their contents. This detects every way to replace a file, including the symbolic links that
/// Kubernetes swaps.
#[derive(Debug)]
pub(super) struct FileReloader {
    pub(super) tasks: Tasks,
    pub(super) problems: Problems,
    pub(super) clock: Arc<dyn Clock>,
}

impl FileReloader {
    /// Calls `apply` whenever `read` returns something other than `current`, the contents that are in use.
    ///
    /// `apply` must change nothing if it fails. While either function fails, the process reports a problem of the kind
    /// `setting`, and keeps trying.
    pub(super) fn watch<T: PartialEq + Send + 'static>(
        &self,
        setting: &'static str,
        mut current: T,
        read: impl Fn() -> Result<T> + Clone + Send + Sync + 'static,
        mut apply: impl FnMut(&T) -> Result<()> + Send + 'static,
    ) {
        let problems = self.problems.clone();
        self.tasks.spawn_until_stopped("reload", async move {
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                let contents = blocking(read.clone()).await;
                let reloaded = contents.and_then(|contents| {
                    if contents != current {
                        apply(&contents)?;
                        current = contents;
                        tracing::info!("reloaded `{setting}`");
                    }
                    Ok(())
                });
                let problem = reloaded.err().map(|error| {
                    Problem::warning(
                        format!("Takt cannot reload `{setting}`"),
                        format!("Takt uses the previous version until you fix this: {error:#}"),
                    )
                });
                problems.set(setting, problem);
            }
        });
    }
}
