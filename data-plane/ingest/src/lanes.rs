//! The lanes of a process: its own, and for a while those of processes that are gone.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use takt_follower::View;
use takt_journal::AppendError;
use takt_journal::bucket::Name;
use takt_model::{TenantId, UnixNano};
use takt_peers::Peers;
use takt_wire::takt::ingest::v1::FlushRequest;
use takt_wire::takt::ingest::v1::ingest_service_client::IngestServiceClient;
use tokio::sync::watch;

use crate::{Lane, Spool};

/// How long recent spans may take into blocks when somebody wants them there.
const FLUSHED_WITHIN: Duration = Duration::from_secs(60);

/// Clones are the same.
#[derive(Debug, Clone)]
pub struct Lanes {
    /// The own one first.
    held: watch::Sender<Vec<Arc<Lane>>>,
    spool: Option<Spool>,
}

impl From<Lane> for Lanes {
    fn from(own: Lane) -> Self {
        Self {
            held: watch::Sender::new(vec![Arc::new(own)]),
            spool: None,
        }
    }
}

impl Lanes {
    /// The same behind a spool.
    #[must_use]
    pub fn behind(self, spool: Option<Spool>) -> Self {
        Self { spool, ..self }
    }

    /// The one that takes new spans.
    #[must_use]
    pub fn own(&self) -> Arc<Lane> {
        Arc::clone(&self.held.borrow()[0])
    }

    #[must_use]
    pub fn all(&self) -> Vec<Arc<Lane>> {
        self.held.borrow().clone()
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
        loop {
            let own = self.own();
            let sampler = own
                .arrivals
                .as_ref()
                .filter(|_| view.sampling.of(tenant).is_some());
            let intake = sampler.map_or(&own.intake, |sampler| &sampler.intake);
            match intake.append(tenant, now, body.clone()).await {
                Err(AppendError::Fenced) => {}
                Err(AppendError::Closed) if !Arc::ptr_eq(&own, &self.own()) => {}
                appended => return appended,
            }
            let mut held = self.held.subscribe();
            let _never_closed = held.wait_for(|held| !Arc::ptr_eq(&held[0], &own)).await;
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
        let lanes = self.all();
        let flushed = join_all(lanes.iter().map(|lane| lane.flush(FLUSHED_WITHIN))).await;
        (!flushed.contains(&false)).then_some(lanes)
    }

    /// Brings all that was acknowledged, here or by `peers`, into blocks, and out of the logs. False when some of it is not.
    pub async fn flush(&self, peers: Option<&Peers>) -> bool {
        let Some(peers) = peers else {
            return self.flush_here().await.is_some();
        };
        let Ok(open) = peers.census().bucket().open().await else {
            return false;
        };
        let there = peers.answering().into_iter().map(|peer| async move {
            let mut client = IngestServiceClient::new(peer.channel.clone());
            let flushed = peer.call(client.flush(FlushRequest {})).await;
            flushed.map(|flushed| flushed.into_inner().logs)
        });
        let (here, there) = futures::join!(self.flush_here(), join_all(there));
        let mut flushed: BTreeSet<String> = names(&here.unwrap_or_default()).into_iter().collect();
        flushed.extend(there.into_iter().flatten().flatten());
        open.iter().all(|log| flushed.contains(&log.to_string()))
    }

    pub(crate) fn replace_own(&self, own: Arc<Lane>) {
        self.held.send_modify(|held| held[0] = own);
    }

    pub(crate) fn add(&self, lane: Arc<Lane>) {
        self.held.send_modify(|held| held.push(lane));
    }

    pub(crate) fn remove(&self, lane: &Arc<Lane>) {
        self.held
            .send_modify(|held| held.retain(|it| !Arc::ptr_eq(it, lane)));
    }

    /// Writes what waits for the logs and refuses everything after.
    pub async fn close(&self) {
        self.own().close().await;
    }
}

/// Of the logs that lanes follow.
pub(crate) fn names(lanes: &[Arc<Lane>]) -> Vec<String> {
    let tenures = lanes.iter().filter_map(|lane| lane.tenure.as_ref());
    tenures.map(|tenure| Name::to_string(&tenure.log)).collect()
}
