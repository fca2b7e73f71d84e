//! Where nodes are heard, and hear what they may act on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_domain::State;
use takt_domain::nodes::{MAX_NODES, NodeName};
use takt_model::Revision;
use takt_wire::takt::control::v1 as wire;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::{Heard, Heartbeat, HeartbeatError, Observed, Settings, Stood, leases_of};

/// Cheap to clone; clones are one.
#[derive(Debug, Clone)]
pub struct Presence {
    ttl: Duration,
    lost_after: Duration,
    nodes: Arc<Mutex<BTreeMap<NodeName, Entry>>>,
    poke: Arc<Notify>,
}

#[derive(Debug, Default)]
struct Entry {
    /// The newest heartbeat, and when it came.
    heard: Option<(Heartbeat, Instant)>,
    /// Nobody has answered the newest heartbeat yet.
    unanswered: bool,
    leases: watch::Sender<wire::Leases>,
}

impl Presence {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            ttl: settings.ttl(),
            lost_after: settings.waits.lost_after,
            nodes: Arc::default(),
            poke: Arc::default(),
        }
    }

    /// A node lives. Older heartbeats than the newest are passed over, unless that has been silent for long enough
    /// to be lost: after a wrong clock, the next process can have a lower incarnation.
    ///
    /// # Errors
    /// When the heartbeat makes no sense.
    pub fn heard(&self, heartbeat: wire::Heartbeat) -> Result<NodeName, HeartbeatError> {
        let heartbeat = Heartbeat::try_from(heartbeat)?;
        let name = heartbeat.node.clone();
        let mut nodes = self.nodes.lock();
        if nodes.len() >= MAX_NODES && !nodes.contains_key(&name) {
            return Err(HeartbeatError::TooMany);
        }
        let entry = nodes.entry(name.clone()).or_default();
        let recent = entry
            .heard
            .as_ref()
            .filter(|(_, at)| at.elapsed() <= self.lost_after);
        let before = recent.map(|(before, _)| before);
        let order = |heartbeat: &Heartbeat| (heartbeat.incarnation, heartbeat.sequence);
        if before.is_some_and(|before| order(before) > order(&heartbeat)) {
            return Ok(name);
        }
        let news = before.is_none_or(|before| {
            Heartbeat {
                sequence: heartbeat.sequence,
                ..before.clone()
            } != heartbeat
        });
        entry.heard = Some((heartbeat, Instant::now()));
        entry.unanswered = true;
        if news {
            self.poke.notify_one();
        }
        Ok(name)
    }

    /// The answers to a node's heartbeats: one for each, or for the newest of several. Nothing comes while
    /// nobody leads the control plane, and while the node does not take part yet.
    #[must_use]
    pub fn leases(&self, node: &NodeName) -> watch::Receiver<wire::Leases> {
        let mut nodes = self.nodes.lock();
        nodes.entry(node.clone()).or_default().leases.subscribe()
    }

    /// For the leader: what these nodes may act on by this state, after it heard them.
    ///
    /// # Errors
    /// When none of the heartbeats makes sense. One that does not, as of a node that is newer than this, takes nothing
    /// from the others.
    pub fn report(
        &self,
        state: &State,
        heartbeats: Vec<wire::Heartbeat>,
    ) -> Result<Vec<wire::Leases>, HeartbeatError> {
        let mut answers = Vec::with_capacity(heartbeats.len());
        let (mut heard, mut refused) = (0, None);
        for heartbeat in heartbeats {
            let (incarnation, sequence) = (heartbeat.incarnation, heartbeat.sequence);
            let named = heartbeat.node.clone();
            match self.heard(heartbeat) {
                Ok(node) => {
                    heard += 1;
                    answers.extend(leases_of(state, &node, incarnation, sequence, self.ttl));
                }
                Err(error) => {
                    tracing::warn!(node = named, %error, "rejected a node's heartbeat");
                    refused = Some(error);
                }
            }
        }
        match refused {
            Some(error) if heard == 0 => Err(error),
            Some(_) | None => Ok(answers),
        }
    }

    /// Who was heard, for a plan.
    pub(crate) fn observed(&self, since: Instant, stood: BTreeMap<Revision, Stood>) -> Observed {
        let (nodes, now) = (self.nodes.lock(), Instant::now());
        let heard = nodes.iter().filter_map(|(name, entry)| {
            let (heartbeat, at) = entry.heard.clone()?;
            let ago = now.duration_since(at);
            Some((name.clone(), Heard { heartbeat, ago }))
        });
        Observed {
            listening: now.duration_since(since),
            heard: heard.collect(),
            stood,
        }
    }

    /// Answers what was not answered yet from a state that is current.
    pub(crate) fn answer_all(&self, state: &State) {
        let mut nodes = self.nodes.lock();
        for (name, entry) in nodes.iter_mut().filter(|(_, entry)| entry.unanswered) {
            let Some((heard, _)) = &entry.heard else {
                continue;
            };
            let (incarnation, sequence) = (heard.incarnation, heard.sequence);
            if let Some(leases) = leases_of(state, name, incarnation, sequence, self.ttl) {
                entry.unanswered = false;
                entry.leases.send_replace(leases);
            }
        }
    }

    /// What the leader has not heard yet, as far as anybody here knows.
    pub(crate) fn unanswered(&self) -> Vec<wire::Heartbeat> {
        let nodes = self.nodes.lock();
        nodes
            .values()
            .filter(|entry| entry.unanswered)
            .filter_map(|entry| Some(entry.heard.as_ref()?.0.to_wire()))
            .collect()
    }

    /// What the leader answered.
    pub(crate) fn answered(&self, answers: Vec<wire::Leases>) {
        let mut nodes = self.nodes.lock();
        for leases in answers {
            let Ok(name) = NodeName::new(&leases.node) else {
                continue;
            };
            let Some(entry) = nodes.get_mut(&name) else {
                continue;
            };
            let newest = entry.heard.as_ref().map(|(newest, _)| newest);
            let same = newest.is_some_and(|newest| {
                (newest.incarnation, newest.sequence) == (leases.incarnation, leases.sequence)
            });
            entry.unanswered &= !same;
            entry.leases.send_replace(leases);
        }
    }

    /// Forgets who has not been heard for so long and is not listened for.
    pub(crate) fn forget(&self, silent: Duration) {
        self.nodes.lock().retain(|_, entry| {
            let heard = entry.heard.as_ref();
            let recent = heard.is_some_and(|(_, at)| at.elapsed() <= silent);
            recent || entry.leases.receiver_count() > 0
        });
    }

    pub(crate) fn len(&self) -> usize {
        let nodes = self.nodes.lock();
        nodes.values().filter(|entry| entry.heard.is_some()).count()
    }

    /// Somebody said something new.
    pub(crate) async fn news(&self) {
        self.poke.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lower_incarnation_is_heard_once_the_higher_one_is_silent() {
        let settings = Settings::default();
        let presence = Presence::new(&settings);
        let heard = |incarnation| {
            let heartbeat = wire::Heartbeat {
                node: "n".to_owned(),
                zone: "a".to_owned(),
                incarnation,
                ..wire::Heartbeat::default()
            };
            let name = presence.heard(heartbeat).unwrap();
            let observed = presence.observed(Instant::now(), BTreeMap::new());
            observed.heard[&name].heartbeat.incarnation
        };
        assert_eq!([heard(9), heard(5)], [9, 9]);
        tokio::time::advance(settings.waits.lost_after + Duration::from_secs(1)).await;
        assert_eq!(heard(5), 5);
    }
}
