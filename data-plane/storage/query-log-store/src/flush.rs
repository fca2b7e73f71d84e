//! Writes this process's entries to the object store.

use std::sync::Arc;
use std::time::Duration;

use takt_kit::{Problem, Problems};
use takt_model::TenantId;
use tokio::time::{Instant, sleep, timeout};

use crate::stamps::Stamps;
use crate::{Error, QueryLogStore};

/// The period that one entry for the evaluations of a rule covers.
const SUMMARY_PERIOD: Duration = Duration::from_hours(1);
const RETRY_AFTER: Duration = Duration::from_secs(5);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time that [`QueryLogStore::flush_tenant`] waits for running queries.
const RUNNING_TIMEOUT: Duration = Duration::from_secs(45);

impl QueryLogStore {
    /// Writes the waiting entries. Sends no request if there are none.
    ///
    /// # Errors
    /// When the store is unreachable or read-only. The entries then keep waiting.
    pub async fn flush(&self) -> Result<(), Error> {
        let _only_flush = self.flush_lock.lock().await;
        while !Box::pin(self.try_flush()).await? {}
        Ok(())
    }

    /// Returns false if a redaction has finished during a write. That write is then undone.
    async fn try_flush(&self) -> Result<bool, Error> {
        if self.recorder().pending_batches().is_empty() {
            return Ok(true);
        }
        self.holders.catch_up().await?;
        let generations = self.holders.generations();
        let stamps = Stamps::new(generations.clone());

        for batch in self.recorder().pending_batches() {
            let mut entries = batch.entries.clone();
            for entry in &mut entries {
                stamps.raise(Arc::make_mut(entry));
            }
            let object = self.write_object(self.batches_dir(), entries).await?;

            let caught_up = self.holders.catch_up().await;
            if caught_up.is_err() || self.holders.generations() != generations {
                self.delete_objects(&[object]).await?;
                caught_up?;
                return Ok(false);
            }
            self.recorder().mark_stored(&batch);
        }
        Ok(true)
    }

    /// Stores every query that `tenant` has begun in this process, and keeps no copy in memory.
    ///
    /// # Errors
    /// When the store is unreachable, or a query does not end.
    pub async fn flush_tenant(&self, tenant: &TenantId) -> Result<(), Error> {
        let ended = timeout(
            RUNNING_TIMEOUT,
            self.recorder().wait_for_running_reads(tenant),
        );
        ended.await.map_err(|_| Error::StillRunning)?;

        self.recorder().forget_slowest(tenant);
        self.recorder().close_summaries();
        self.flush().await
    }

    /// Flushes at the configured interval, and earlier if an object is full. Never returns.
    pub async fn run_writer(self, problems: Problems) {
        let mut summaries_began = Instant::now();
        let mut reported_loss = 0;
        loop {
            tokio::select! {
                () = sleep(self.settings.flush_interval) => {}
                () = self.recorder().wait_for_full_batch() => {}
            }
            if summaries_began.elapsed() >= SUMMARY_PERIOD {
                self.recorder().close_summaries();
                summaries_began = Instant::now();
            }

            let flushed = self.flush().await;
            let lost = self.recorder().lost_entries() - reported_loss;
            match flushed {
                Ok(()) => {
                    if lost > 0 {
                        tracing::warn!(lost, "the query log has lost entries");
                    }
                    reported_loss += lost;
                    problems.set("query_log", None);
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot store the query log; retrying");
                    problems.set("query_log", (lost > 0).then(|| loss_problem(&error)));
                    sleep(RETRY_AFTER).await;
                }
            }
        }
    }

    /// Stores the remaining entries. If that fails, they stay on disk for the next start.
    pub async fn flush_at_shutdown(&self) {
        self.recorder().close_summaries();
        let flushed = timeout(SHUTDOWN_TIMEOUT, self.flush()).await;
        if let Err(error) = flushed.unwrap_or_else(|_| Err(takt_store::Error::Timeout.into())) {
            tracing::warn!(%error, "cannot store the last entries of the query log; the next start stores them");
        }
        if let Err(error) = self.unstored.save().await {
            tracing::warn!(%error, "cannot save the last entries of the query log on disk");
        }
    }
}

fn loss_problem(error: &Error) -> Problem {
    Problem::warning(
        "The query log is losing entries",
        format!(
            "Takt cannot store them: {error}. It drops the oldest, and counts them in \
             `takt_query_log_lost_entries_total`."
        ),
    )
}
