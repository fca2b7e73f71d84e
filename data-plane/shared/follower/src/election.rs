//! Elects the one process of a cluster that runs a singleton task (a *duty*), such as evaluating rules (ADR 17).
//!
//! The process that holds the lease named after the duty is elected. If the control plane is unreachable or grants the
//! lease to no process, the candidates exchange their [`CandidateStatus`]es and elect the one that ranks highest. The
//! duty therefore continues without the control plane. They elect a stand-in in the same way if the lease holder stops
//! responding to all of them, because the control plane takes longer to revoke the lease.
//!
//! If the network splits the cluster, each side may elect its own process. A ruler that gets
//! partial results then keeps sending its firing alerts, even if the other ruler has resolved them.

mod holder_watch;

use std::cmp::Reverse;
use std::convert::Infallible;
use std::time::Duration;

use futures::future::BoxFuture;
use prometheus_client::metrics::gauge::Gauge;
use takt_kit::Tasks;
use takt_wire::takt::control::v1::lease::Lease;
use takt_wire::takt::control::v1::lease_service_client::LeaseServiceClient;
use takt_wire::takt::control::v1::{AcquireLeaseRequest, ReleaseLeaseRequest};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Status;

use self::holder_watch::HolderWatch;
use crate::{ControlChannel, FollowerHandle, ReplicaSelector};

const CHECK_EVERY: Duration = Duration::from_millis(250);
/// Interval between requests to the control plane or the other candidates while no process has the lease.
const REQUEST_INTERVAL: Duration = Duration::from_secs(2);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a candidate waits for the lease before it may start the elected task without one. This is also the longest
/// that a new lease holder waits for the previously elected process to stop.
const LEASE_WAIT: Duration = Duration::from_secs(5);
/// How long this process stays elected unless it wins the election again. A process that was paused for longer must
/// therefore win again before it resumes the elected task.
const ELECTION_TTL: Duration = Duration::from_secs(10);

/// The status that an election candidate reports to the other candidates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CandidateStatus {
    pub node: String,
    pub has_lease: bool,
    /// Whether the candidate is currently running the task for which the election is held.
    pub is_active: bool,
    /// Whether another process holds the lease, and has responded to this candidate's last check.
    pub sees_holder: bool,
}

impl CandidateStatus {
    fn idle(node: String) -> Self {
        Self {
            node,
            has_lease: false,
            is_active: false,
            sees_holder: false,
        }
    }

    fn rank(&self) -> (bool, bool, Reverse<&str>) {
        (self.has_lease, self.is_active, Reverse(&self.node))
    }
}

/// Starts an asynchronous action each time it is called.
pub type AsyncAction<T> = Box<dyn Fn() -> BoxFuture<'static, T> + Send + Sync>;

/// This process's participation in the election that chooses one process to run a singleton task (a *duty*).
#[derive(Debug)]
pub struct SingletonElection {
    /// The name of the task that the elected process runs. The lease has the same name.
    pub duty: &'static str,
    pub node: String,
    /// A number that distinguishes this process from earlier processes with the same node name. The node's heartbeats
    /// carry the same number.
    pub incarnation: u64,
    pub following: FollowerHandle,
    /// This process's status, which it reports to the other candidates. It is `None` unless the election is running.
    pub claim: watch::Sender<Option<CandidateStatus>>,
    /// A gauge that is 1 while this process runs the elected task, and 0 otherwise.
    pub elected: Gauge,
    /// While this is true, the process withdraws from the election, because it cannot run the task well.
    pub is_suspended: watch::Receiver<bool>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum LeaseHolder {
    ThisProcess,
    Another(String),
    None,
    /// This process cannot tell who holds the lease: the control plane has not responded lately, or has not yet
    /// confirmed a lease in this node's name.
    Unknown,
}

impl SingletonElection {
    /// Takes part in the election until `tasks` stops, and then releases the lease. Starts `work` each time this
    /// process is elected, and cancels `work` when the process is no longer elected.
    ///
    /// `rivals` returns the statuses of the other candidates that respond.
    ///
    /// # Errors
    /// Never fails. It returns a `Result` because [`Tasks::spawn`] requires one.
    pub async fn run<S: ControlChannel>(
        self,
        replicas: ReplicaSelector<S>,
        rivals: AsyncAction<Vec<CandidateStatus>>,
        work: AsyncAction<Infallible>,
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        while !tasks.is_stopped() {
            if *self.is_suspended.borrow() {
                let _elapsed = timeout(REQUEST_INTERVAL, tasks.stopped()).await;
            } else {
                self.take_part(&replicas, &rivals, &work, &tasks).await;
            }
            self.release(&replicas).await;
        }
        Ok(())
    }

    /// Takes part in the election until `tasks` stop or this process is suspended.
    async fn take_part<S: ControlChannel>(
        &self,
        replicas: &ReplicaSelector<S>,
        rivals: &AsyncAction<Vec<CandidateStatus>>,
        work: &AsyncAction<Infallible>,
        tasks: &Tasks,
    ) {
        let idle = CandidateStatus::idle(self.node.clone());
        self.claim.send_replace(Some(idle));
        let (elect, elected_until) = watch::channel(None);
        let mut is_suspended = self.is_suspended.clone();
        let suspension = async { is_suspended.wait_for(|it| *it).await.is_ok() };
        tokio::select! {
            biased;
            () = tasks.stopped() => {}
            true = suspension => {}
            never = self.work_while_elected(work, elected_until) => match never {},
            never = self.campaign(rivals, &elect) => match never {},
            never = self.acquire_when_free(replicas, rivals) => match never {},
        }
        self.claim.send_replace(None);
        self.elected.set(0);
    }

    async fn work_while_elected(
        &self,
        work: &AsyncAction<Infallible>,
        mut elected_until: watch::Receiver<Option<Instant>>,
    ) -> Infallible {
        let mut working: Option<BoxFuture<'static, Infallible>> = None;
        loop {
            let until = *elected_until.borrow_and_update();
            let until = until.filter(|until| Instant::now() < *until);
            if until.is_some() != working.is_some() {
                working = until.map(|_| work());
                self.set_active(working.is_some());
            }
            let Some((until, working)) = until.zip(working.as_mut()) else {
                let _sender_lives = elected_until.changed().await;
                continue;
            };
            tokio::select! {
                biased;
                () = sleep_until(until) => {}
                _ = elected_until.changed() => {}
                never = working => match never {},
            }
        }
    }

    fn set_active(&self, is_active: bool) {
        let claim = self.update_own_status(|claim| claim.is_active = is_active);
        let (duty, has_lease) = (self.duty, claim.is_some_and(|claim| claim.has_lease));
        self.elected.set(is_active.into());
        match (is_active, has_lease) {
            (true, true) => tracing::info!("this process now runs the {duty}"),
            (true, false) => tracing::warn!(
                "this process now runs the {duty} without a lease: the control plane has not granted a lease or its holder does not respond, and no other process is running the {duty}"
            ),
            (false, _) => tracing::info!("this process no longer runs the {duty}"),
        }
    }

    fn update_own_status(&self, change: impl Fn(&mut CandidateStatus)) -> Option<CandidateStatus> {
        self.claim
            .send_modify(|claim| claim.iter_mut().for_each(&change));
        self.claim.borrow().clone()
    }

    /// Repeatedly decides whether this process is elected. Sends the time at which its election expires to `elect`, or
    /// `None` if it is not elected. `rivals` fetches the statuses of the other candidates.
    async fn campaign(
        &self,
        rivals: &AsyncAction<Vec<CandidateStatus>>,
        elect: &watch::Sender<Option<Instant>>,
    ) -> Infallible {
        let (mut before, mut since) = (LeaseHolder::Unknown, Instant::now());
        let mut compared: Option<Instant> = None;
        let mut holder_watch: Option<HolderWatch> = None;
        let mut previous_round = since;
        loop {
            let (holder, now) = (self.current_lease_holder(), Instant::now());
            // A process that was paused may have a stand-in, for which it waits like a new lease holder.
            let was_paused = now - previous_round >= ELECTION_TTL;
            previous_round = now;
            if holder != before || was_paused {
                before = holder.clone();
                since = now;
            }
            if matches!(holder, LeaseHolder::ThisProcess | LeaseHolder::None) {
                holder_watch = None;
            }

            let has_waited = now - since >= LEASE_WAIT;
            let own = self.update_own_status(|claim| {
                claim.has_lease = holder == LeaseHolder::ThisProcess;
                claim.sees_holder &= matches!(holder, LeaseHolder::Another(_));
            });
            let is_active = own.as_ref().is_some_and(|own| own.is_active);
            let is_elected = match &holder {
                LeaseHolder::Another(node) => {
                    holder_watch.take_if(|watch| watch.node != *node);
                    let watch = holder_watch.get_or_insert_with(|| HolderWatch::new(node));
                    Some(self.should_stand_in(watch, rivals).await)
                }
                LeaseHolder::ThisProcess if is_active || has_waited => Some(true),
                LeaseHolder::ThisProcess => Some(!rivals().await.iter().any(|it| it.is_active)),
                _ if !is_active && !has_waited => Some(false),
                _ if compared.is_some_and(|at| now - at < REQUEST_INTERVAL) => None,
                LeaseHolder::None | LeaseHolder::Unknown => {
                    compared = Some(now);
                    let rivals = rivals().await;
                    Some(own.is_some_and(|own| outranks_all_rivals(&own, &rivals)))
                }
            };
            if let Some(is_elected) = is_elected {
                elect.send_replace(is_elected.then(|| now + ELECTION_TTL));
            }
            sleep(CHECK_EVERY).await;
        }
    }

    /// Checks on the process that holds the lease, and returns whether this process is elected to stand in for it.
    async fn should_stand_in(
        &self,
        watch: &mut HolderWatch,
        rivals: &AsyncAction<Vec<CandidateStatus>>,
    ) -> bool {
        if !watch.is_check_due(Instant::now()) {
            return false;
        }
        let rivals = rivals().await;
        let sees_holder = watch.record_check(&rivals, Instant::now());
        let own = self.update_own_status(|claim| claim.sees_holder = sees_holder);

        let Some(granted) = self.following.leases().current() else {
            return false;
        };
        let lease_ttl = Duration::from_millis(granted.ttl_milliseconds);
        watch.needs_stand_in(&rivals, lease_ttl)
            && own.is_some_and(|own| outranks_all_rivals(&own, &rivals))
    }

    fn current_lease_holder(&self) -> LeaseHolder {
        let Some(granted) = self.following.leases().current() else {
            return LeaseHolder::Unknown;
        };
        let mut granted = granted.leases.iter();
        let is_granted =
            granted.any(|it| matches!(&it.lease, Some(Lease::Named(it)) if it.name == self.duty));
        match self.following.view().load().lease_holder(self.duty) {
            None => LeaseHolder::None,
            Some(node) if node != self.node => LeaseHolder::Another(node),
            Some(_) if is_granted => LeaseHolder::ThisProcess,
            // The view may show the lease of an earlier process with this name.
            Some(_) => LeaseHolder::Unknown,
        }
    }

    async fn acquire_when_free<S: ControlChannel>(
        &self,
        replicas: &ReplicaSelector<S>,
        rivals: &AsyncAction<Vec<CandidateStatus>>,
    ) -> Infallible {
        let mut free_since: Option<Instant> = None;
        loop {
            sleep(CHECK_EVERY).await;
            let view = self.following.view().load();
            let is_eligible = view.node(&self.node).is_some_and(|it| !it.is_draining);
            if !is_eligible || self.current_lease_holder() != LeaseHolder::None {
                free_since = None;
                continue;
            }

            // Let a process that already runs the task get the lease, so that the task does not move again.
            let has_waited = free_since.get_or_insert_with(Instant::now).elapsed() >= LEASE_WAIT;
            let is_active = self.claim.borrow().as_ref().is_some_and(|it| it.is_active);
            if !is_active && !has_waited && rivals().await.iter().any(|it| it.is_active) {
                continue;
            }

            let request = AcquireLeaseRequest {
                command_id: takt_kit::ids::random_uuid().to_string(),
                lease: self.duty.to_owned(),
                node: self.node.clone(),
                incarnation: self.incarnation,
            };
            let mut client = LeaseServiceClient::new(replicas.current());
            let response = timeout(RESPONSE_TIMEOUT, client.acquire_lease(request)).await;
            let response = response.unwrap_or_else(|_| Err(Status::unavailable("timed out")));
            match replicas.fail_over_if_unavailable(response) {
                // The response to the next heartbeat confirms the lease.
                Ok(_) => self.following.update_heartbeat(|_| {}),
                Err(status) => {
                    tracing::debug!(%status, duty = self.duty, "the control plane did not grant the lease")
                }
            }
            sleep(REQUEST_INTERVAL).await;
        }
    }

    /// Releases the lease. If this fails, the lease ends when the control plane notices that the process is gone.
    async fn release<S: ControlChannel>(&self, replicas: &ReplicaSelector<S>) {
        let view = self.following.view().load();
        let held = view
            .leases(self.duty)
            .find(|it| it.lease == self.duty && it.node == self.node);
        let Some(held) = held else {
            return;
        };
        let request = ReleaseLeaseRequest {
            command_id: takt_kit::ids::random_uuid().to_string(),
            lease: held.lease,
            node: held.node,
            fence: held.fence,
        };
        let mut client = LeaseServiceClient::new(replicas.current());
        let _tried = timeout(RESPONSE_TIMEOUT, client.release_lease(request)).await;
    }
}

fn outranks_all_rivals(own: &CandidateStatus, rivals: &[CandidateStatus]) -> bool {
    rivals.iter().all(|rival| own.rank() > rival.rank())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lease_wins_then_the_active_process_then_the_lowest_name() {
        let claim = |node: &str, has_lease, is_active| CandidateStatus {
            has_lease,
            is_active,
            ..CandidateStatus::idle(node.to_owned())
        };
        let ranked = [
            claim("d", true, false),
            claim("b", false, true),
            claim("c", false, true),
            claim("a", false, false),
            claim("e", false, false),
        ];
        for (at, own) in ranked.iter().enumerate() {
            assert!(outranks_all_rivals(own, &ranked[at + 1..]), "{own:?}");
            assert_eq!(outranks_all_rivals(own, &ranked[..at]), at == 0, "{own:?}");
        }
    }
}
