//! Saves a sampler's counts of decisions in the object store, where they outlive the sampler (ADR 51).
//!
//! Counts are saved as soon as they begin to change, and then periodically. They are marked as final once they stop
//! changing, or the sampler stops. Stored counts that are not final, and that no sampler has, therefore show a crash.
//!
//! A crash loses up to five minutes of counts. It goes unnoticed only if it happens before the
//! first save.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use takt_follower::TenantState;
use takt_model::TenantId;
use takt_sampling::SamplerCounts;
use takt_store::decision_counts::CountsKey;
use takt_store::{Error, Store};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::LaneDeps;
use crate::sampler::SamplerHandle;

const CHECK_EVERY: Duration = Duration::from_secs(1);
/// How often counts are saved while they keep changing.
const SAVE_EVERY: Duration = Duration::from_secs(300);
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// Maximum time by which one round of writes delays a shutdown.
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);
const CONCURRENT_WRITES: usize = 16;

pub(crate) struct CountSaver {
    sampler: SamplerHandle,
    deps: LaneDeps,
    /// The last successful write of each [`SamplerCounts::id`].
    saved: BTreeMap<u64, SavedCounts>,
}

#[derive(Clone, Copy)]
struct SavedCounts {
    traces: u64,
    is_final: bool,
    at: Instant,
}

impl CountSaver {
    pub(crate) fn new(sampler: SamplerHandle, deps: LaneDeps) -> Self {
        Self {
            sampler,
            deps,
            saved: BTreeMap::new(),
        }
    }

    /// Runs `sampling`, and saves the counts while it runs and once more afterwards.
    pub(crate) async fn run_with<T>(mut self, sampling: impl Future<Output = T>) -> T {
        let (running, mut ended) = watch::channel(());
        let sampling = async move {
            let result = sampling.await;
            drop(running);
            result
        };
        let saving = async move {
            let mut pause = CHECK_EVERY;
            loop {
                let is_stopping = timeout(pause, ended.changed()).await.is_ok();
                let shutdown = async {
                    let _closed = ended.changed().await;
                    sleep(SAVE_TIMEOUT).await;
                };
                let saved = tokio::select! {
                    saved = Box::pin(self.save(is_stopping)) => saved,
                    () = shutdown => Err(Error::Timeout),
                };
                pause = CHECK_EVERY;
                if let Err(error) = saved {
                    tracing::warn!(%error, "cannot save the counts of sampling decisions; they are lost if the sampler stops before a retry succeeds");
                    pause = RETRY_AFTER;
                }
                if is_stopping {
                    break;
                }
            }
        };
        futures::future::join(sampling, saving).await.0
    }

    /// Writes the counts that are due, and returns one of the errors if any write fails.
    async fn save(&mut self, is_stopping: bool) -> Result<(), Error> {
        let mut writes = Vec::new();
        for (tenant, counts) in self.due_counts(is_stopping) {
            writes.push(write(self.deps.kept.store().clone(), tenant, counts));
        }
        let mut writes = stream::iter(writes).buffer_unordered(CONCURRENT_WRITES);
        let mut result = Ok(());
        while let Some(written) = writes.next().await {
            match written {
                Ok(counts) => {
                    let saved = SavedCounts {
                        traces: counts.day.traces,
                        is_final: counts.is_final,
                        at: Instant::now(),
                    };
                    self.saved.insert(counts.id, saved);
                }
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Returns the counts to write now. Discards the counts of deleted tenants, and the stored counts of past days.
    fn due_counts(&mut self, is_stopping: bool) -> Vec<(TenantId, SamplerCounts)> {
        let (view, now) = (self.deps.view.load(), self.deps.clock.now().as_secs());
        let (window, mut due) = (Arc::clone(&self.sampler.window), Vec::new());
        window.lock().counts_mut().retain(|tenant, counts| {
            let last = self.saved.get(&counts.id).copied();
            let is_unchanged = last.is_some_and(|it| it.traces == counts.day.traces);
            let is_stored = is_unchanged && last.is_some_and(|it| it.is_final);
            let state = view.tenants.get(tenant).map(|it| it.state);
            if state == Some(TenantState::Deleted) || is_stored && counts.day.end() <= now {
                self.saved.remove(&counts.id);
                return false;
            }
            let may_wait = last.is_some_and(|it| !it.is_final && it.at.elapsed() < SAVE_EVERY);
            if !is_stored && (is_stopping || !may_wait) {
                let counts = SamplerCounts {
                    is_final: is_stopping || is_unchanged,
                    ..counts.clone()
                };
                due.push((tenant.clone(), counts));
            }
            true
        });
        due
    }
}

async fn write(
    store: Store,
    tenant: TenantId,
    counts: SamplerCounts,
) -> Result<SamplerCounts, Error> {
    let key = CountsKey {
        day: counts.day.start,
        id: counts.id,
    };
    let json = serde_json::to_vec(&counts).expect("numbers and names serialise");
    store.put_decision_counts(&tenant, key, json.into()).await?;
    Ok(counts)
}
