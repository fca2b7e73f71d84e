//! What a keeper wants of the other processes and of the control plane. None of it keeps a span safe; it keeps work from being done twice.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use takt_follower::{Replicas, Source, ViewHandle};
use takt_journal::bucket::Name;
use takt_kit::{Clock, Tasks};
use takt_meter::Meter;
use takt_peers::Peers;
use takt_wire::takt::control::v1::lease_service_client::LeaseServiceClient;
use takt_wire::takt::control::v1::{AcquireLeaseRequest, ReleaseLeaseRequest};
use tokio::time::timeout;

const ANSWER_WITHIN: Duration = Duration::from_secs(5);

#[async_trait]
pub trait Control: fmt::Debug + Send + Sync {
    /// Tells the other processes which logs this one answers for, before anything is acknowledged from a new one.
    async fn announce(&self);

    /// Whether nobody is known to hold the lease of a log.
    fn is_free(&self, log: &Name) -> bool;

    /// Whether this process holds it now.
    async fn acquire(&self, log: &Name) -> bool;

    /// Gives back all that this process holds but those of `kept`; they end with the process in any case.
    async fn release_others(&self, kept: &BTreeSet<Name>);

    /// Has what a meter counts reported until `tasks` stop.
    fn report(&self, meter: Meter, tasks: &Tasks);

    /// Whether all that it has counted is reported now.
    async fn report_rest(&self, meter: &Meter) -> bool;
}

/// The real one.
pub struct ControlPlane<S> {
    pub replicas: Replicas<S>,
    pub view: ViewHandle,
    pub peers: Peers,
    /// Of this process, as in its heartbeats.
    pub incarnation: u64,
    pub report_every: Duration,
    pub clock: Arc<dyn Clock>,
}

impl<S> fmt::Debug for ControlPlane<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ControlPlane").finish_non_exhaustive()
    }
}

#[async_trait]
impl<S: Source> Control for ControlPlane<S> {
    async fn announce(&self) {
        self.peers.greet_all().await;
    }

    fn is_free(&self, log: &Name) -> bool {
        self.view.load().holder_of(&log.lease()).is_none()
    }

    async fn acquire(&self, log: &Name) -> bool {
        let request = AcquireLeaseRequest {
            command_id: takt_kit::ids::random().to_string(),
            lease: log.lease(),
            node: self.peers.own().node.clone(),
            incarnation: self.incarnation,
        };
        let mut client = LeaseServiceClient::new(self.replicas.source());
        let answer = timeout(ANSWER_WITHIN, client.acquire_lease(request)).await;
        answer.is_ok_and(|answer| {
            self.replicas
                .heard(answer)
                .is_ok_and(|it| it.lease.is_some())
        })
    }

    async fn release_others(&self, kept: &BTreeSet<Name>) {
        let kept: BTreeSet<String> = kept.iter().map(Name::lease).collect();
        let mut others: Vec<_> = self.view.load().leases("").collect();
        others.retain(|it| {
            it.node == self.peers.own().node
                && Name::is_lease(&it.lease)
                && !kept.contains(&it.lease)
        });
        for held in others {
            let request = ReleaseLeaseRequest {
                command_id: takt_kit::ids::random().to_string(),
                lease: held.lease,
                node: held.node,
                fence: held.fence,
            };
            let mut client = LeaseServiceClient::new(self.replicas.source());
            // The view shows it until it is done.
            let _tried = timeout(ANSWER_WITHIN, client.release_lease(request)).await;
        }
    }

    fn report(&self, meter: Meter, tasks: &Tasks) {
        let (replicas, clock) = (self.replicas.clone(), Arc::clone(&self.clock));
        tasks.spawn(
            "usage",
            meter.report(replicas, self.report_every, clock, tasks.clone()),
        );
    }

    async fn report_rest(&self, meter: &Meter) -> bool {
        let reported = meter.report_rest(&self.replicas, &*self.clock);
        matches!(timeout(ANSWER_WITHIN, reported).await, Ok(Ok(())))
    }
}
