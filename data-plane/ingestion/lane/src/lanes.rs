//! The set of lanes that run in one process.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use takt_follower::View;
use takt_journal::AppendError;
use takt_meter::Meter;
use takt_model::{TenantId, UnixNano};
use takt_recent::{LaneReader, ReadMeter, RecentSpanLocator};
use tokio::sync::watch;

use crate::{Lane, QueryAdapter};

/// The lanes that run in this process. Clones share the set.
#[derive(Debug, Clone, Default)]
pub struct Lanes {
    /// The running lanes. An append subscribes to this channel while it waits for the process to open a journal, so
    /// `has_waiting_appends` can count the subscribers.
    running: watch::Sender<RunningLanes>,
    restore_locks: Arc<Mutex<BTreeMap<TenantId, Arc<tokio::sync::Mutex<()>>>>>,
}

#[derive(Debug, Default)]
struct RunningLanes {
    own: Option<Arc<Lane>>,
    others: Vec<Arc<Lane>>,
}

impl From<Lane> for Lanes {
    fn from(own: Lane) -> Self {
        let lanes = Self::default();
        lanes.set_own_lane(Some(Arc::new(own)));
        lanes
    }
}

impl Lanes {
    /// Returns the process's own lane, which accepts new spans. There is none with Kafka, or while this process has no
    /// journal.
    #[must_use]
    pub fn own_lane(&self) -> Option<Arc<Lane>> {
        self.running.borrow().own.clone()
    }

    /// Returns all lanes, starting with the process's own lane.
    #[must_use]
    pub fn all(&self) -> Vec<Arc<Lane>> {
        let running = self.running.borrow();
        running.own.iter().chain(&running.others).cloned().collect()
    }

    pub fn set_own_lane(&self, own: Option<Arc<Lane>>) {
        self.running.send_modify(|running| running.own = own);
    }

    /// Adds a lane that queries can read, but that accepts no new spans.
    pub fn add(&self, lane: Arc<Lane>) {
        self.running
            .send_modify(|running| running.others.push(lane));
    }

    pub fn remove(&self, lane: &Arc<Lane>) {
        self.running
            .send_modify(|running| running.others.retain(|it| !Arc::ptr_eq(it, lane)));
    }

    /// Checks that the sampler can keep up with more spans of a tenant. Call this before spans are
    /// acknowledged. [`Self::append`] does not check it, because it also uploads a spool, in which
    /// one tenant's spans must not delay the others.
    ///
    /// # Errors
    /// Fails if the tenant has too large a part of the sampler's backlog.
    pub fn check_sampler_backlog(&self, tenant: &TenantId, view: &View) -> Result<(), AppendError> {
        if view.sampling.tail_policies(tenant).is_some()
            && let Some(own) = self.own_lane()
            && own
                .sampler_handle()
                .is_some_and(|sampler| !sampler.accepts(tenant))
        {
            return Err(AppendError::SamplerBehind);
        }
        Ok(())
    }

    /// Appends spans to the process's own lane, or to its sampler if the tenant has sampling policies. Waits until
    /// there is such a lane.
    ///
    /// If another process has taken the journal over, the spans go to the next journal, so the client sees no error.
    ///
    /// # Errors
    /// Fails if the journal rejects the spans for another reason.
    pub async fn append(
        &self,
        tenant: &TenantId,
        view: &View,
        now: UnixNano,
        spans: Bytes,
    ) -> Result<(), AppendError> {
        let is_sampled = view.sampling.tail_policies(tenant).is_some();
        let mut own = self.wait_for_own_lane(None).await?;
        loop {
            let sampler = own.sampler_handle().filter(|_| is_sampled);
            let intake = sampler.map_or(&own.appender, |sampler| &sampler.appender);
            match intake.append(tenant, now, spans.clone()).await {
                Err(AppendError::Fenced) => {}
                Err(AppendError::Closed)
                    if self.own_lane().is_none_or(|now| !Arc::ptr_eq(&own, &now)) => {}
                appended => return appended,
            }
            own = self.wait_for_own_lane(Some(&own)).await?;
        }
    }

    /// Waits until the process has a lane that accepts new spans, and returns it. Skips `failed`, the lane in which an
    /// append has just failed.
    async fn wait_for_own_lane(
        &self,
        failed: Option<&Arc<Lane>>,
    ) -> Result<Arc<Lane>, AppendError> {
        let is_next = |own: &Arc<Lane>| failed.is_none_or(|failed| !Arc::ptr_eq(failed, own));
        if let Some(own) = self.own_lane().filter(is_next) {
            return Ok(own);
        }
        let mut running = self.running.subscribe();
        let running = running.wait_for(|it| it.own.as_ref().is_some_and(is_next));
        let own = running.await.ok().and_then(|it| it.own.clone());
        own.ok_or(AppendError::Closed)
    }

    /// Returns whether an append is waiting for this process to open a journal.
    #[must_use]
    pub fn has_waiting_appends(&self) -> bool {
        self.running.receiver_count() > 0
    }

    /// Returns a tenant's lock for restoring traces that sampling has dropped, and for redacting traces. Without the
    /// lock, a trace could be restored twice, or after its redaction.
    #[must_use]
    pub fn trace_restore_lock(&self, tenant: &TenantId) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.restore_locks.lock();
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(tenant.clone()).or_default())
    }

    /// Returns the meter of the lane that accepts new spans.
    #[must_use]
    pub fn meter(&self) -> Option<Meter> {
        self.own_lane()?.live.meter().cloned()
    }
}

impl RecentSpanLocator for Lanes {
    fn usage_meter(&self) -> Option<Arc<dyn ReadMeter>> {
        Some(Arc::new(QueryAdapter(self.meter()?)))
    }

    fn lanes(&self) -> Vec<LaneReader> {
        self.all()
            .iter()
            .map(|lane| lane.to_query_reader())
            .collect()
    }
}
