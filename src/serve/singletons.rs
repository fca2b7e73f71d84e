//! Work that only one process of a cluster does: the ruler and the canary (ADR 17).

use std::convert::Infallible;
use std::time::Duration;

use anyhow::Result;
use axum::routing::get;
use axum::{Json, Router};
use futures::FutureExt as _;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use serde::{Deserialize, Serialize};
use takt_follower::{AsyncAction, CandidateStatus, ReplicaSelector, SingletonElection};
use takt_incidents::Incidents;
use takt_peers::{Peer, Peers};
use takt_query::Executor;
use tokio::sync::watch;

use super::rules::RuleQueryRunner;
use super::{
    ControlPlaneHandles, ControlPlaneTransport, ServerBuilder, SpanStorage, peer_http, rules,
    usage, wiring,
};

const CLAIM_TIMEOUT: Duration = Duration::from_secs(2);

/// The routes that the ruler and the canary need.
pub(super) struct RulerAndCanaryRoutes {
    /// The rules and alerts APIs.
    pub(super) rules: Router,
    /// Routes for the other processes of the cluster.
    pub(super) for_nodes: Router,
}

/// Serde definition of [`CandidateStatus`], with which processes exchange their status in the election of the ruler or
/// the canary.
#[derive(Serialize, Deserialize)]
#[serde(remote = "CandidateStatus")]
struct ClaimFields {
    node: String,
    has_lease: bool,
    is_active: bool,
    sees_holder: bool,
}

#[derive(Serialize, Deserialize)]
struct WireCandidateStatus(#[serde(with = "ClaimFields")] CandidateStatus);

impl ServerBuilder<'_> {
    /// Starts the ruler and the canary where they are enabled. In a cluster, each waits until this process is elected.
    pub(super) fn start_ruler_and_canary(
        &mut self,
        control: &ControlPlaneHandles,
        storage: &SpanStorage,
        frontend: &Executor,
        incidents: &Incidents,
    ) -> Result<RulerAndCanaryRoutes> {
        let elected = Family::<[(&'static str, &'static str); 1], Gauge>::default();
        self.registry.register(
            "takt_duty_active",
            "1 if this process runs the duty (ruler or canary), otherwise 0. Exactly one process in a cluster should run each enabled duty",
            elected.clone(),
        );
        let rules = self.set_up_rules(&RuleQueryRunner::new(frontend, incidents), storage)?;
        let canary = match &self.settings.canary {
            Some(canary) => Some(crate::canary::build_embedded_canary(
                canary,
                &mut self.registry,
            )?),
            None => None,
        };
        let mut for_nodes = rules
            .for_nodes
            .merge(usage::peer_router(storage, &self.clock));
        for (duty, work) in [(rules::LEASE_NAME, rules.work), ("canary", canary)] {
            let Some(work) = work else { continue };
            let elected = elected.get_or_create_owned(&[("duty", duty)]);
            match &storage.peers() {
                None => self.run_without_election(duty, &work, &elected),
                Some(peers) => {
                    let claim = self.run_if_elected(duty, work, elected, control, peers);
                    for_nodes = for_nodes.merge(claim);
                }
            }
        }
        Ok(RulerAndCanaryRoutes {
            rules: rules.api,
            for_nodes,
        })
    }

    fn run_without_election(
        &self,
        duty: &'static str,
        work: &AsyncAction<Infallible>,
        elected: &Gauge,
    ) {
        let (work, tasks) = (work(), &self.stages.receive);
        elected.set(1);
        tasks.spawn_until_stopped(duty, async move { match work.await {} });
    }

    /// Enters this process in the election for `duty` (the ruler or the canary), and runs `work` if it is elected.
    /// Returns the route at which the other candidates read this process's election status.
    fn run_if_elected(
        &self,
        duty: &'static str,
        work: AsyncAction<Infallible>,
        elected: Gauge,
        control: &ControlPlaneHandles,
        peers: &Peers,
    ) -> Router {
        let (claim, own) = watch::channel(None);
        let election = SingletonElection {
            duty,
            node: wiring::node_name(self.settings).to_owned(),
            incarnation: self.started.0,
            following: control.following.clone(),
            claim,
            elected,
            is_suspended: peers.watch_slow_link(),
        };
        let peers = peers.clone();
        let rivals: AsyncAction<Vec<CandidateStatus>> = Box::new(move || {
            let peers = peers.clone();
            async move {
                let claims = fetch_candidate_statuses(&peers, duty).await.into_iter();
                claims.map(|(_, claim)| claim).collect()
            }
            .boxed()
        });
        // Use the shutdown stage that stops first, so that another process takes over while this one drains.
        let tasks = &self.stages.receive;
        match control.replicas.clone() {
            ControlPlaneTransport::Local(router) => {
                let replicas = ReplicaSelector::new(vec![router]);
                tasks.spawn(duty, election.run(replicas, rivals, work, tasks.clone()));
            }
            ControlPlaneTransport::Remote(channels) => {
                let replicas = ReplicaSelector::new(channels);
                tasks.spawn(duty, election.run(replicas, rivals, work, tasks.clone()));
            }
        }
        let claim = move || std::future::ready(Json(own.borrow().clone().map(WireCandidateStatus)));
        Router::new().route(&candidate_status_path(duty), get(claim))
    }
}

fn candidate_status_path(duty: &str) -> String {
    format!("/takt/v1/claims/{duty}")
}

/// Fetches the election status of every other candidate for `duty`. Skips the processes that do not respond.
pub(super) async fn fetch_candidate_statuses(
    peers: &Peers,
    duty: &str,
) -> Vec<(Peer, CandidateStatus)> {
    let path = candidate_status_path(duty);
    let all =
        peer_http::get_from_all::<Option<WireCandidateStatus>>(peers, &path, CLAIM_TIMEOUT).await;
    let claims = all.into_iter();
    claims
        .filter_map(|(peer, claim)| Some((peer, claim?.0)))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::sync::Arc;

    use object_store::memory::InMemory;
    use prometheus_client::registry::Registry;
    use takt_follower::ViewHandle;
    use takt_journal::Metrics;
    use takt_journal::bucket::{BucketJournals, Settings};
    use takt_peers::{JournalRegistry, JournalTracker, NodeIdentity, PeerDialer};
    use takt_wire::takt::ingest::v1::GreetRequest;
    use tokio::time::timeout;
    use tonic::transport::Channel;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_election_does_not_wait_for_a_candidate_that_never_responds() {
        let (store, settings) = (Arc::new(InMemory::new()), Settings::default());
        let bucket = BucketJournals::new(store, "journals".into(), settings, Metrics::default());
        let journals = JournalTracker::Bucket(JournalRegistry::new(
            takt_lane::QueryAdapter(bucket),
            Vec::new(),
        ));
        let own = NodeIdentity {
            node: "own".to_owned(),
            zone: String::new(),
            address: "own".to_owned(),
        };
        let dial: PeerDialer = Box::new(|address: &str| {
            let endpoint = Channel::from_shared(format!("http://{address}")).ok()?;
            Some(endpoint.connect_lazy())
        });
        let view = ViewHandle::default();
        let peers = Peers::new(own, view, journals, dial, &mut Registry::default());

        // This peer's health checks arrive, but the peer responds to no request.
        let candidate = TcpListener::bind("127.0.0.1:0").unwrap();
        let _response = peers.handle_health_check(&GreetRequest {
            address: candidate.local_addr().unwrap().to_string(),
            ..GreetRequest::default()
        });
        assert_eq!(peers.responsive_peers().len(), 1);
        let rivals = timeout(
            10 * CLAIM_TIMEOUT,
            fetch_candidate_statuses(&peers, "ruler"),
        )
        .await;
        assert!(rivals.unwrap().is_empty());
    }
}
