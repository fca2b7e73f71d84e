//! Reports a problem while blocks cannot be written, whatever the cause.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_kit::{Problem, Problems};
use tokio::time::Instant;

use crate::Store;

const PROBLEM: &str = "block_writes";
/// How long writes must keep failing before a problem is reported.
const REPORT_AFTER: Duration = Duration::from_secs(10);

/// The shared state behind the "cannot write blocks" problem, which stays raised while any writer of the store is failing.
#[derive(Debug, Clone, Default)]
pub(crate) struct FailingWritesAlert {
    problems: Problems,
    /// Number of writers that are currently reporting the problem.
    writers: Arc<Mutex<usize>>,
}

/// Tracks the failures of one retry loop that stores a block, and reports a problem if they persist. Drop it when the loop ends.
#[derive(Debug)]
#[must_use]
pub struct WriteRetryTracker {
    problem: FailingWritesAlert,
    began: Instant,
    is_reported: bool,
}

impl WriteRetryTracker {
    /// Records a failed attempt. After ten seconds of failures, raises a problem that lasts until this tracker is dropped.
    pub fn record_failure(&mut self, error: &dyn Display) {
        if self.began.elapsed() < REPORT_AFTER {
            return;
        }
        let mut writers = self.problem.writers.lock();
        if !self.is_reported {
            self.is_reported = true;
            *writers += 1;
        }
        let detail = format!(
            "Spans stay in the journal until it is full, and Takt keeps retrying. Run `takt doctor --config FILE` to test the store. The last error: {error}"
        );
        let problem = Problem::critical("Takt cannot write blocks", detail);
        self.problem.problems.set(PROBLEM, Some(problem));
    }
}

impl Drop for WriteRetryTracker {
    fn drop(&mut self) {
        if self.is_reported {
            let mut writers = self.problem.writers.lock();
            *writers -= 1;
            if *writers == 0 {
                self.problem.problems.set(PROBLEM, None);
            }
        }
    }
}

impl Store {
    /// Sets the list of operator-visible problems to which a [`WriteRetryTracker`] reports failing writes.
    #[must_use]
    pub fn with_problems(mut self, problems: Problems) -> Self {
        self.write_problem.problems = problems;
        self
    }

    /// Starts tracking the failures of a loop that retries a block write. Call it before the first attempt.
    pub fn track_write_attempts(&self) -> WriteRetryTracker {
        WriteRetryTracker {
            problem: self.write_problem.clone(),
            began: Instant::now(),
            is_reported: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;
    use crate::Metrics;

    #[tokio::test(start_paused = true)]
    async fn lasting_failures_are_a_problem_until_the_last_writer_succeeds() {
        let problems = Problems::default();
        let store = Store::from_client(Arc::new(InMemory::new()), "".into(), 0, Metrics::default());
        let store = store.with_problems(problems.clone());
        let mut kept = store.track_write_attempts();
        let mut dropped = store.with_sub_prefix("dropped").track_write_attempts();
        kept.record_failure(&"timeout");
        assert_eq!(problems.local_problems(), []);

        tokio::time::advance(REPORT_AFTER).await;
        dropped.record_failure(&"timeout");
        kept.record_failure(&"timeout");
        kept.record_failure(&"access denied");
        assert!(
            problems.local_problems()[0]
                .detail
                .ends_with("access denied")
        );

        drop(store.track_write_attempts());
        drop(kept);
        assert!(problems.local_problems()[0].is_critical);
        drop(dropped);
        assert_eq!(problems.local_problems(), []);
    }
}
