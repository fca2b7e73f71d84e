//! Keeps a tenant's list of blocks current for queries.
//!
//! A poll runs in its own task, so it finishes even if listing the store is slow. A query waits only briefly, then uses the
//! previous list and marks its result as partial. If a tenant's polls are slow, they start before its list becomes stale.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use takt_model::TenantId;
use tokio::sync::{OwnedMutexGuard, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::tenant::TenantCatalogue;
use super::{BlockListing, CatalogueDelta, CatalogueReader};
use crate::Error;

/// How long a query waits for each step of a poll before it falls back to the previous list of
/// blocks, unless the store is slow.
const MIN_WAIT: Duration = Duration::from_secs(3);
/// For this long after a poll has failed or timed out, queries use the previous list of blocks without polling.
const BACKOFF: Duration = Duration::from_secs(10);

/// The outcome of a tenant's latest polls.
#[derive(Debug, Default)]
pub(super) struct PollState {
    /// When the last successful poll began, or `None` if there was none. The list of blocks is complete up to this time.
    pub(super) listed_at: Option<Instant>,
    /// When the catalogue in the store was last found to be unchanged, without a poll.
    pub(super) unchanged_at: Option<Instant>,
    /// The duration of the last successful poll.
    took: Duration,
    includes: CatalogueFreshness,
    pub(super) failure: Option<(Instant, String)>,
    is_scheduled: bool,
}

/// Counters of the events that make a list of blocks stale before the poll interval has passed.
#[derive(Debug, Clone, Copy, Default)]
struct CatalogueFreshness {
    /// Number of calls of [`CatalogueReader::mark_all_stale`].
    outdated: u64,
    changes: u64,
}

impl PollState {
    /// Returns the time up to which the list includes all removals of blocks.
    pub(super) fn current_at(&self) -> Option<Instant> {
        self.listed_at.max(self.unchanged_at)
    }

    /// Returns the delay until a background poll should start, which is two poll durations before the list is stale. `None` means now.
    fn time_until_background_poll(&self, interval: Duration) -> Option<Duration> {
        let left = interval.saturating_sub(self.listed_at?.elapsed() + 2 * self.took);
        Some(left).filter(|it| !it.is_zero())
    }

    fn recent_failure(&self) -> Option<String> {
        let (at, reason) = self.failure.as_ref()?;
        (self.listed_at.is_some() && at.elapsed() < BACKOFF).then(|| reason.clone())
    }
}

impl CatalogueReader {
    pub(super) async fn poll_or_use_stale(
        &self,
        tenant: &TenantId,
        entry: &Arc<TenantCatalogue>,
        delta: &CatalogueDelta,
    ) -> Result<BlockListing, Error> {
        let required = CatalogueFreshness {
            outdated: self.recent.lock().outdated,
            changes: delta.changes,
        };
        let error = match self.poll_if_stale(tenant, entry, delta, required).await {
            Ok(listed) => return Ok(listed),
            Err(error) => error,
        };
        let (reason, mut polls) = (error.to_string(), entry.polls.lock());
        if polls.listed_at.is_none() {
            return Err(error);
        }
        tracing::warn!(%tenant, %error, "cannot poll for blocks written by other processes");
        let listed = entry.block_listing(Some(&reason));
        polls.failure = Some((Instant::now(), reason));
        Ok(listed)
    }

    async fn poll_if_stale(
        &self,
        tenant: &TenantId,
        entry: &Arc<TenantCatalogue>,
        delta: &CatalogueDelta,
        required: CatalogueFreshness,
    ) -> Result<BlockListing, Error> {
        let backoff = || {
            let reason = entry.polls.lock().recent_failure()?;
            Some(entry.block_listing(Some(&reason)))
        };
        if !self.is_catalogue_fresh(entry, required) {
            if let Some(listed) = backoff() {
                return Ok(listed);
            }
            let lock = Arc::clone(&entry.listing).lock_owned();
            let Ok(listing) = self.timeout_if_cached(tenant, entry, lock).await else {
                return Ok(entry.block_listing(Some(&Error::Timeout.to_string())));
            };
            // Another query may have polled in the meantime.
            if !self.is_catalogue_fresh(entry, required) {
                if let Some(listed) = backoff() {
                    return Ok(listed);
                }
                let poll = self.start_poll(tenant, entry, required, listing);
                self.timeout_if_cached(tenant, entry, poll)
                    .await?
                    .expect("a poll does not panic")?;
            }
        }
        self.schedule_background_poll(tenant, entry);
        // Loop, because a concurrent poll can erase the record that an announced block is unreadable or gone.
        loop {
            if let Some(listed) = entry.listing_if_blocks_known(&delta.blocks) {
                return Ok(listed);
            }
            if let Some(listed) = backoff() {
                return Ok(listed);
            }
            let fetch = entry.fetch_announced_blocks(&self.store, tenant, &delta.blocks);
            self.timeout_if_cached(tenant, entry, fetch).await??;
        }
    }

    /// Awaits `step`, with a timeout only if the tenant has a previous list of blocks to fall back to.
    async fn timeout_if_cached<T>(
        &self,
        tenant: &TenantId,
        entry: &TenantCatalogue,
        step: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let mut step = Box::pin(step);
        // During an outage, only the first queries wait long enough to tell it from a slow store.
        let has_failed = entry.polls.lock().failure.is_some();
        let waited = match has_failed {
            true => timeout(MIN_WAIT, &mut step)
                .await
                .map_err(|_| Error::Timeout),
            false => {
                self.wait_while_responsive(tenant, MIN_WAIT, &mut step)
                    .await
            }
        };

        match waited {
            Err(_) if entry.polls.lock().listed_at.is_none() => Ok(step.await),
            waited => waited,
        }
    }

    fn is_catalogue_fresh(&self, entry: &TenantCatalogue, required: CatalogueFreshness) -> bool {
        let (next_change, polls) = (entry.next_change_number(), entry.polls.lock());
        polls
            .listed_at
            .is_some_and(|at| at.elapsed() < self.settings.poll)
            && polls.includes.outdated >= required.outdated
            && polls.includes.changes.max(next_change) >= required.changes
    }

    /// Schedules a background poll that finishes before the list of blocks is stale, if polls are too slow for a query to wait.
    fn schedule_background_poll(&self, tenant: &TenantId, entry: &Arc<TenantCatalogue>) {
        let mut polls = entry.polls.lock();
        if polls.took < MIN_WAIT / 2 || std::mem::replace(&mut polls.is_scheduled, true) {
            return;
        }
        drop(polls);
        let (catalogue, tenant, entry) = (self.clone(), tenant.clone(), Arc::clone(entry));
        self.polls.spawn("catalogue_poll", async move {
            let remaining = || {
                entry
                    .polls
                    .lock()
                    .time_until_background_poll(catalogue.settings.poll)
            };
            while let Some(wait) = remaining() {
                sleep(wait).await;
            }
            let listing = Arc::clone(&entry.listing).lock_owned().await;
            entry.polls.lock().is_scheduled = false;
            // Another poll may have finished in the meantime.
            if remaining().is_none() && entry.polls.lock().recent_failure().is_none() {
                let includes = entry.polls.lock().includes;
                drop(catalogue.start_poll(&tenant, &entry, includes, listing));
            }
            Ok::<_, Infallible>(())
        });
    }

    /// Spawns a poll, however fresh the list of blocks is, and returns a receiver for its result.
    pub(super) fn poll_now(
        &self,
        tenant: &TenantId,
        entry: &Arc<TenantCatalogue>,
        listing: OwnedMutexGuard<()>,
    ) -> oneshot::Receiver<Result<(), Error>> {
        let outdated = self.recent.lock().outdated;
        let changes = entry.polls.lock().includes.changes;
        let includes = CatalogueFreshness { outdated, changes };
        self.start_poll(tenant, entry, includes, listing)
    }

    /// Spawns a poll of the store, and returns a receiver for its result. The poll continues if the receiver is dropped.
    fn start_poll(
        &self,
        tenant: &TenantId,
        entry: &Arc<TenantCatalogue>,
        includes: CatalogueFreshness,
        listing: OwnedMutexGuard<()>,
    ) -> oneshot::Receiver<Result<(), Error>> {
        let (catalogue, tenant, entry) = (self.clone(), tenant.clone(), Arc::clone(entry));
        let (finish, finished) = oneshot::channel();
        self.polls.spawn("catalogue_poll", async move {
            let began = Instant::now();
            let result = Box::pin(catalogue.poll_store(&tenant, &entry)).await;
            match &result {
                Ok(()) => {
                    let mut polls = entry.polls.lock();
                    (polls.listed_at, polls.took) = (Some(began), began.elapsed());
                    (polls.includes, polls.failure) = (includes, None);
                }
                Err(error) => entry.polls.lock().failure = Some((Instant::now(), error.to_string())),
            }
            drop(listing);
            if let Err(Err(error)) = finish.send(result) {
                tracing::warn!(%tenant, %error, "cannot poll for blocks written by other processes");
            }
            Ok::<_, Infallible>(())
        });
        finished
    }
}
