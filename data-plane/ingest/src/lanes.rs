//! The lanes of a process: its own, and for a while those of processes that are gone; over Kafka, those of its partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use takt_follower::{Member, Role, View};
use takt_journal::AppendError;
use takt_journal::bucket::{Duty, Name};
use takt_kafka::Kafka;
use takt_meter::Meter;
use takt_model::{TenantId, UnixNano};
use takt_peers::{Journals, Peer, Peers};
use takt_wire::takt::ingest::v1::FlushRequest;
use takt_wire::takt::ingest::v1::ingest_service_client::IngestServiceClient;
use tokio::sync::watch;

use crate::{Lane, Spool};

/// How long recent spans may take into blocks when somebody wants them there.
const FLUSHED_WITHIN: Duration = Duration::from_secs(60);

/// The processes that have flushed, by address, each with its logs.
struct Flushed(BTreeMap<String, Vec<String>>);

impl Flushed {
    fn has_logs(&self, logs: &BTreeSet<Name>) -> bool {
        let flushed: BTreeSet<&String> = self.0.values().flatten().collect();
        logs.iter().all(|log| flushed.contains(&log.to_string()))
    }

    fn has_members(&self, members: &[Member]) -> bool {
        members.iter().all(|it| self.0.contains_key(&it.address))
    }
}

/// Clones are the same.
#[derive(Debug, Clone, Default)]
pub struct Lanes {
    /// Only requests that wait for an own lane subscribe to this.
    held: watch::Sender<Held>,
    max_request_bytes: usize,
    spool: Option<Spool>,
    over: Option<OverKafka>,
    unread: Arc<Mutex<Vec<Name>>>,
    restoring: Arc<Mutex<BTreeMap<TenantId, Arc<tokio::sync::Mutex<()>>>>>,
}

#[derive(Debug, Default)]
struct Held {
    own: Option<Arc<Lane>>,
    others: Vec<Arc<Lane>>,
}

/// What stands in the place of an own lane.
#[derive(Debug, Clone)]
pub struct OverKafka {
    pub kafka: Kafka,
    /// For what is in no log.
    pub meter: Meter,
    pub max_request_bytes: usize,
    pub view: takt_follower::ViewHandle,
}

impl From<Lane> for Lanes {
    fn from(own: Lane) -> Self {
        let lanes = Self::empty(own.intake.max_record_bytes());
        lanes.set_own(Some(Arc::new(own)));
        lanes
    }
}

impl From<OverKafka> for Lanes {
    fn from(over: OverKafka) -> Self {
        let lanes = Self::empty(over.max_request_bytes);
        Self {
            over: Some(over),
            ..lanes
        }
    }
}

impl Lanes {
    pub(crate) fn empty(max_request_bytes: usize) -> Self {
        Self {
            held: watch::Sender::default(),
            max_request_bytes,
            spool: None,
            over: None,
            unread: Arc::default(),
            restoring: Arc::default(),
        }
    }

    /// The same behind a spool.
    #[must_use]
    pub fn behind(self, spool: Option<Spool>) -> Self {
        Self { spool, ..self }
    }

    /// Returns the lane that accepts new spans. There is none with Kafka, or while this process has no journal.
    #[must_use]
    pub fn own(&self) -> Option<Arc<Lane>> {
        self.held.borrow().own.clone()
    }

    /// Waits for an own lane other than `failed`.
    async fn next_own(&self, failed: Option<&Arc<Lane>>) -> Result<Arc<Lane>, AppendError> {
        let is_next = |own: &Arc<Lane>| failed.is_none_or(|failed| !Arc::ptr_eq(failed, own));
        let own = match self.own().filter(is_next) {
            None if self.over.is_none() => {
                let mut held = self.held.subscribe();
                let held = held
                    .wait_for(|held| held.own.as_ref().is_some_and(is_next))
                    .await;
                held.ok().and_then(|held| held.own.clone())
            }
            own => own,
        };
        own.ok_or(AppendError::Closed)
    }

    /// Whether a request is waiting for this process to open a journal.
    pub(crate) fn is_own_awaited(&self) -> bool {
        self.held.receiver_count() > 0
    }

    /// Logs that have records and are in no ring, as a live store has found them: an answer needs them, too.
    #[must_use]
    pub fn unread(&self) -> Vec<Name> {
        self.unread.lock().clone()
    }

    pub(crate) fn found_unread(&self, logs: Vec<Name>) {
        *self.unread.lock() = logs;
    }

    pub(crate) fn kafka(&self) -> Option<&Kafka> {
        self.over.as_ref().map(|over| &over.kafka)
    }

    /// Who counts what is used of this process, if anybody does.
    #[must_use]
    pub fn meter(&self) -> Option<Meter> {
        match &self.over {
            Some(over) => Some(over.meter.clone()),
            None => self.own()?.live.meter().cloned(),
        }
    }

    pub(crate) fn max_request_bytes(&self) -> usize {
        self.max_request_bytes
    }

    /// Held by whoever brings a tenant's traces back or takes them out: else one could be brought back twice, or when it is to be gone.
    #[must_use]
    pub fn restoring(&self, tenant: &TenantId) -> Arc<tokio::sync::Mutex<()>> {
        let mut all = self.restoring.lock();
        all.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(all.entry(tenant.clone()).or_default())
    }

    #[must_use]
    pub fn all(&self) -> Vec<Arc<Lane>> {
        let held = self.held.borrow();
        held.own.iter().chain(&held.others).cloned().collect()
    }

    /// Takes spans in. `Ok`: they are as durable as is promised.
    pub(crate) async fn append(
        &self,
        tenant: &TenantId,
        view: &View,
        now: UnixNano,
        body: Bytes,
    ) -> Result<(), AppendError> {
        if let Some(intake) = self.spool.as_ref().and_then(Spool::intake) {
            return intake.append(tenant, now, body).await;
        }
        self.append_to_own(tenant, view, now, body).await
    }

    /// What a log refuses because it is another's now goes into the next one: a wrong suspicion costs no client an error.
    pub(crate) async fn append_to_own(
        &self,
        tenant: &TenantId,
        view: &View,
        now: UnixNano,
        body: Bytes,
    ) -> Result<(), AppendError> {
        let mut own = self.next_own(None).await?;
        loop {
            let sampler = own
                .arrivals
                .as_ref()
                .filter(|_| view.sampling.of(tenant).is_some());
            let intake = sampler.map_or(&own.intake, |sampler| &sampler.intake);
            match intake.append(tenant, now, body.clone()).await {
                Err(AppendError::Fenced) => {}
                Err(AppendError::Closed)
                    if self.own().is_none_or(|now| !Arc::ptr_eq(&own, &now)) => {}
                appended => return appended,
            }
            own = self.next_own(Some(&own)).await?;
        }
    }

    /// Waits until all that was acknowledged before this call is in a lane's log. False when that takes longer.
    pub async fn catch_up(&self, at_most: Duration) -> bool {
        match &self.spool {
            Some(spool) => spool.catch_up(at_most).await,
            None => true,
        }
    }

    /// Brings all that this process has acknowledged into blocks, and out of its logs. The lanes that did; none when one did not in time.
    pub(crate) async fn flush_here(&self) -> Option<Vec<Arc<Lane>>> {
        if let Some(spool) = &self.spool
            && !spool.flush(FLUSHED_WITHIN).await
        {
            return None;
        }
        let mut lanes = self.all();
        let purged = join_all(lanes.iter().map(|lane| lane.purge()));
        tokio::time::timeout(FLUSHED_WITHIN, purged).await.ok()?;
        lanes.retain(|lane| lane.writes_blocks);
        let flushed = join_all(lanes.iter().map(|lane| lane.flush(FLUSHED_WITHIN))).await;
        (!flushed.contains(&false)).then_some(lanes)
    }

    /// Brings all that was acknowledged, here or by `peers`, into blocks, and out of the logs. False when some of it is not.
    pub async fn flush(&self, peers: Option<&Peers>) -> bool {
        let Some(peers) = peers else {
            return self.flush_here().await.is_some();
        };
        match (peers.journals(), &self.over) {
            (Journals::Kafka(partitions), Some(over)) => {
                let open = |duty| partitions.open(&over.view.load(), duty);
                let at = async |role| self.flush_at(peers, |it| it.has(role)).await;
                // In this order: what samplers keep comes to the builders, and live stores let go of what those have.
                let sampled = open(Duty::Sample);
                if !sampled.is_empty() && !at(Role::Sampler).await.has_logs(&sampled) {
                    return false;
                }
                let (built, members) = (open(Duty::Build), Arc::clone(&over.view.load().members));
                at(Role::BlockBuilder).await.has_logs(&built)
                    && at(Role::LiveStore).await.has_members(&members)
            }
            (journals, _) => match journals.bucket().open().await {
                Ok(open) => self.flush_at(peers, |_| true).await.has_logs(&open),
                Err(_) => false,
            },
        }
    }

    /// Here and at some of the others.
    async fn flush_at(&self, peers: &Peers, is_asked: impl Fn(&Peer) -> bool) -> Flushed {
        let there = peers.answering().into_iter().filter(is_asked);
        let there = there.map(|peer| async move {
            let mut client = IngestServiceClient::new(peer.channel.clone());
            let flushed = peer.call(client.flush(FlushRequest {})).await.ok()?;
            Some((peer.address.to_string(), flushed.into_inner().logs))
        });
        let (here, there) = futures::join!(self.flush_here(), join_all(there));
        let here = here.map(|lanes| (peers.own().address.clone(), names(&lanes)));
        Flushed(there.into_iter().flatten().chain(here).collect())
    }

    pub(crate) fn set_own(&self, own: Option<Arc<Lane>>) {
        self.held.send_modify(|held| held.own = own);
    }

    pub(crate) fn add(&self, lane: Arc<Lane>) {
        self.held.send_modify(|held| held.others.push(lane));
    }

    pub(crate) fn remove(&self, lane: &Arc<Lane>) {
        self.held
            .send_modify(|held| held.others.retain(|it| !Arc::ptr_eq(it, lane)));
    }

    /// Writes what waits for the logs and refuses everything after.
    pub async fn close(&self) {
        if let Some(own) = self.own() {
            own.close().await;
        }
    }
}

/// Of the logs that lanes follow.
pub(crate) fn names(lanes: &[Arc<Lane>]) -> Vec<String> {
    let tenures = lanes.iter().filter_map(|lane| lane.tenure.as_ref());
    tenures.map(|tenure| Name::to_string(&tenure.log)).collect()
}
