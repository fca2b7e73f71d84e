//! The other processes of a cluster: which of them answer, and for which logs (ADR 56).
//!
//! The control plane says who is a member, and so where traces live. It learns of a death half a minute late, and may be away. So each
//! process also greets each other one every two seconds: who does not answer is *silent*, gets no spans and no questions, and its logs are
//! missing from answers until somebody has taken them over.
//!
//! Start reading at [`Peers`], then [`Census`]; over Kafka, [`Partitions`].

mod census;
mod losses;
mod partitions;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use takt_follower::{Member, Role, View, ViewHandle};
use takt_kit::Tasks;
use takt_model::journal::Name;
use takt_policy::shards;
use takt_wire::takt::ingest::v1::ingest_service_client::IngestServiceClient;
use takt_wire::takt::ingest::v1::{GreetRequest, GreetResponse};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tonic::Status;
use tonic::transport::Channel;

pub use census::{Account, Census, OpenJournals, Tenure};
pub use losses::{Loss, Losses};
pub use partitions::Partitions;

pub const GREET_EVERY: Duration = Duration::from_secs(2);
/// Who has not answered a greeting by then is silent.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// A silent process that is no member is not greeted any more after this; it greets when it is back.
const FORGET_AFTER: Duration = Duration::from_secs(60);
const MOST_PEERS: usize = 1024;

/// Makes a channel to `host:port` that connects when it is used; none if that is no address.
pub type Dial = Box<dyn Fn(&str) -> Option<Channel> + Send + Sync>;

/// This process, as the others know it.
#[derive(Debug, Clone)]
pub struct Identity {
    pub node: String,
    pub zone: String,
    /// Its port for other nodes.
    pub address: String,
}

/// Where the journals of a cluster are, and how it is known which there are.
#[derive(Debug, Clone)]
pub enum Journals {
    Bucket(Census),
    Kafka(Partitions),
}

impl Journals {
    fn census(&self) -> Option<&Census> {
        match self {
            Self::Bucket(census) => Some(census),
            Self::Kafka(_) => None,
        }
    }

    /// The processes that have to do with each other.
    fn members<'a>(&self, view: &'a View) -> &'a Arc<[Member]> {
        match self {
            Self::Bucket(_) => &view.members,
            Self::Kafka(_) => &view.nodes,
        }
    }
}

/// Clones are the same.
#[derive(Debug, Clone)]
pub struct Peers(Arc<Inner>);

#[derive(derive_more::Debug)]
#[debug("{own:?}")]
struct Inner {
    own: Identity,
    view: ViewHandle,
    journals: Journals,
    dial: Dial,
    known: Mutex<Known>,
    answering: Gauge,
    silent: Gauge,
}

#[derive(Debug, Default)]
struct Known {
    /// By address, with when each was last heard.
    peers: BTreeMap<String, (Peer, Instant)>,
    /// Those of the view that was looked at last.
    members: Arc<[Member]>,
    /// The addresses at which the last greeting from this process failed.
    unreachable: BTreeSet<String>,
}

/// Another process.
#[derive(Debug, Clone)]
pub struct Peer {
    pub address: Arc<str>,
    pub channel: Channel,
    /// As the control plane has last told of it.
    pub member: Option<Arc<Member>>,
    is_silent: watch::Sender<bool>,
}

impl Peer {
    #[must_use]
    pub fn has(&self, role: Role) -> bool {
        self.member.as_ref().is_some_and(|it| it.has(role))
    }

    fn answers(&self) -> bool {
        !*self.is_silent.borrow()
    }

    /// What a call to it comes to, unless it falls silent first: one that is paused would be waited for as long as it is.
    ///
    /// # Errors
    /// Those of the call, or `UNAVAILABLE`.
    pub async fn call<T>(
        &self,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let mut is_silent = self.is_silent.subscribe();
        tokio::select! {
            biased;
            answer = Box::pin(call) => answer,
            _ = is_silent.wait_for(|is| *is) => Err(Status::unavailable("the peer process is not responding")),
        }
    }
}

/// Where something is done.
#[derive(Debug, Clone)]
pub enum Seat {
    Here,
    /// And whether that is in another zone.
    At(Peer, bool),
}

impl Peers {
    pub fn new(
        own: Identity,
        view: ViewHandle,
        journals: Journals,
        dial: Dial,
        registry: &mut Registry,
    ) -> Self {
        let (answering, silent) = (Gauge::default(), Gauge::default());
        registry.register(
            "takt_peers_answering",
            "Other processes in the cluster that are responding",
            answering.clone(),
        );
        registry.register(
            "takt_peers_silent",
            "Other processes in the cluster that are not responding",
            silent.clone(),
        );
        Self(Arc::new(Inner {
            own,
            view,
            journals,
            dial,
            known: Mutex::default(),
            answering,
            silent,
        }))
    }

    #[must_use]
    pub fn own(&self) -> &Identity {
        &self.0.own
    }

    #[must_use]
    pub fn journals(&self) -> &Journals {
        &self.0.journals
    }

    /// All that are not silent, members or not: one that is cut off from the control plane has spans all the same.
    #[must_use]
    pub fn answering(&self) -> Vec<Peer> {
        let known = self.known(&self.0.view.load());
        let peers = known.peers.values().map(|(peer, _)| peer);
        peers.filter(|peer| peer.answers()).cloned().collect()
    }

    /// The members of a view with a role that take something new and are not silent, by their numbers.
    #[must_use]
    pub fn seats(&self, view: &View, role: Role) -> BTreeMap<u32, Seat> {
        let (known, own) = (self.known(view), &self.0.own);
        let seat = |member: &Member| {
            if member.node == own.node {
                return Some((member.number, Seat::Here));
            }
            let (peer, _) = known.peers.get(&member.address)?;
            let seat = Seat::At(peer.clone(), member.zone != own.zone);
            peer.answers().then_some((member.number, seat))
        };
        let members = self.0.journals.members(view).iter();
        let members = members.filter(|member| member.has(role) && !member.is_draining);
        members.filter_map(seat).collect()
    }

    /// Whose something is that one process of a role should have, such as a block in its cache; this one's if nobody answers.
    #[must_use]
    pub fn owner_of(&self, role: Role, key: &[u8]) -> Seat {
        let mut seats = self.seats(&self.0.view.load(), role);
        let owner = shards::owner_of(key, seats.keys().copied());
        owner.and_then(|it| seats.remove(&it)).unwrap_or(Seat::Here)
    }

    /// Another process has greeted. What to answer.
    #[must_use]
    pub fn greeted(&self, greeting: &GreetRequest) -> GreetResponse {
        let mut logs = parse_names(&greeting.logs);
        let mut known = self.0.known.lock();
        self.meet(&mut known, &greeting.address);
        let is_unreachable = known.unreachable.contains(&greeting.address);
        drop(known);
        // Queries cannot read the journals of a peer that only connects outwards, so its claim must not prevent a takeover.
        if let Some(census) = self.0.journals.census().filter(|_| is_unreachable) {
            logs.retain(|log| !census.is_open(log));
        }
        self.heard(&greeting.address, &logs);
        GreetResponse { logs: self.held() }
    }

    /// Greets everybody once. After that they know of this process's logs, whatever the control plane has told them.
    pub async fn greet_all(&self) {
        join_all(self.all().into_iter().map(|peer| self.greet(peer))).await;
    }

    /// Greets and keeps the census until stopped.
    ///
    /// # Errors
    /// Never; the type is what [`Tasks::spawn`] takes.
    pub async fn run(self, tasks: Tasks) -> Result<(), Infallible> {
        let greet = async {
            let (mut every, mut greetings) = (interval(GREET_EVERY), FuturesUnordered::new());
            every.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                tokio::select! {
                    _ = every.tick() => greetings.extend(self.all().into_iter().map(|peer| self.greet(peer))),
                    Some(()) = greetings.next() => {}
                }
            }
        };
        let tend = async {
            loop {
                match &self.0.journals {
                    Journals::Bucket(census) => census.tend().await,
                    Journals::Kafka(partitions) => {
                        partitions.tend();
                        partitions.losses().refresh_if_due().await;
                    }
                }
                tokio::time::sleep(GREET_EVERY / 2).await;
            }
        };
        tokio::select! {
            () = tasks.stopped() => {}
            () = greet => {}
            () = tend => {}
        }
        Ok(())
    }

    async fn greet(&self, peer: Peer) {
        let greeting = GreetRequest {
            address: self.0.own.address.clone(),
            logs: self.held(),
        };
        let (mut client, began) = (
            IngestServiceClient::new(peer.channel.clone()),
            Instant::now(),
        );
        let why = match timeout(ANSWER_WITHIN, client.greet(greeting)).await {
            Ok(Ok(answer)) => {
                self.0.known.lock().unreachable.remove(&*peer.address);
                return self.heard(&peer.address, &parse_names(&answer.get_ref().logs));
            }
            Ok(Err(status)) => status.message().to_owned(),
            Err(_) => "request timed out".to_owned(),
        };
        let mut known = self.0.known.lock();
        known.unreachable.insert(peer.address.to_string());
        // It has been started anew meanwhile, or this process was asleep.
        let is_back = known
            .peers
            .get(&*peer.address)
            .is_some_and(|(_, heard)| *heard > began);
        let was_asleep = began.elapsed() > 2 * ANSWER_WITHIN;
        if !is_back && !was_asleep && !peer.is_silent.send_replace(true) {
            tracing::warn!(
                address = &*peer.address,
                why,
                "a process in the cluster is not responding"
            );
        }
    }

    fn heard(&self, address: &str, logs: &[Name]) {
        if let Some(census) = self.0.journals.census() {
            census.heard(logs);
        }
        if let Some((peer, heard)) = self.0.known.lock().peers.get_mut(address) {
            *heard = Instant::now();
            if peer.is_silent.send_replace(false) {
                tracing::info!(address, "a process in the cluster is responding again");
            }
        }
    }

    fn held(&self) -> Vec<String> {
        let held = self.0.journals.census().map(Census::held);
        held.iter().flatten().map(Name::to_string).collect()
    }

    /// Everybody who is worth a greeting.
    fn all(&self) -> Vec<Peer> {
        let view = self.0.view.load();
        let mut known = self.known(&view);
        known.peers.retain(|address, (peer, heard)| {
            let mut members = self.0.journals.members(&view).iter();
            let is_member = members.any(|it| it.address == *address);
            is_member || peer.answers() || heard.elapsed() < FORGET_AFTER
        });
        let Known {
            peers, unreachable, ..
        } = &mut *known;
        unreachable.retain(|address| peers.contains_key(address));
        let all: Vec<Peer> = known.peers.values().map(|(peer, _)| peer.clone()).collect();
        let count = |answers| all.iter().filter(|peer| peer.answers() == answers).count();
        self.0
            .answering
            .set(i64::try_from(count(true)).unwrap_or(0));
        self.0.silent.set(i64::try_from(count(false)).unwrap_or(0));
        all
    }

    /// What is known, with the members of a view.
    fn known(&self, view: &View) -> parking_lot::MutexGuard<'_, Known> {
        let mut known = self.0.known.lock();
        let members = self.0.journals.members(view);
        if !Arc::ptr_eq(&known.members, members) {
            known.members = Arc::clone(members);
            match &self.0.journals {
                Journals::Bucket(census) => census.doubt(),
                Journals::Kafka(partitions) => partitions.outdate(),
            }
            for member in members.iter() {
                self.meet(&mut known, &member.address);
                if let Some((peer, _)) = known.peers.get_mut(&member.address) {
                    peer.member = Some(Arc::new(member.clone()));
                }
            }
        }
        known
    }

    fn meet(&self, known: &mut Known, address: &str) {
        if address != self.0.own.address
            && known.peers.len() < MOST_PEERS
            && !known.peers.contains_key(address)
            && let Some(channel) = (self.0.dial)(address)
        {
            let peer = Peer {
                address: address.into(),
                channel,
                member: None,
                is_silent: watch::Sender::new(false),
            };
            known
                .peers
                .insert(address.to_owned(), (peer, Instant::now()));
        }
    }
}

fn parse_names(logs: &[String]) -> Vec<Name> {
    logs.iter().filter_map(|log| log.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use takt_model::journal::Duty;

    use super::*;

    #[derive(Debug)]
    struct NoJournals;

    #[async_trait::async_trait]
    impl OpenJournals for NoJournals {
        async fn list(&self) -> Option<BTreeSet<Name>> {
            Some(BTreeSet::new())
        }
    }

    #[test]
    fn the_claim_of_an_unreachable_process_to_an_open_journal_is_ignored() {
        let census = Census::new(NoJournals, Vec::new());
        let log = Name::of_partition(Duty::Build, "spans", 0);
        census.hold(&log);
        let own = Identity {
            node: "own".to_owned(),
            zone: String::new(),
            address: "own".to_owned(),
        };
        let (view, journals) = (ViewHandle::default(), Journals::Bucket(census.clone()));
        let dial: Dial = Box::new(|_: &str| None);
        let peers = Peers::new(own, view, journals, dial, &mut Registry::default());
        peers.0.known.lock().unreachable = BTreeSet::from(["unreachable".to_owned()]);
        for (address, is_believed) in [("unreachable", false), ("reachable", true)] {
            let _response = peers.greeted(&GreetRequest {
                address: address.to_owned(),
                logs: vec![log.to_string()],
            });
            assert_eq!(census.was_answered(&log), is_believed, "{address}");
        }
    }
}
