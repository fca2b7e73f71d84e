//! Receives the heartbeats of nodes, and responds with their leases.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use takt_control_wire::takt::control::v1 as wire;
use takt_domain::State;
use takt_domain::nodes::{MAX_NODES, NodeName};
use takt_model::Revision;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::{
    Heartbeat, HeartbeatError, LeaderObservations, ReceivedHeartbeat, Settings, TimeSinceChange,
    node_leases,
};

/// Tracks each node's latest heartbeat and leases. Clones are cheap and share the same state.
#[derive(Debug, Clone)]
pub struct NodeHeartbeatTracker {
    ttl: Duration,
    lost_after: Duration,
    nodes: Arc<Mutex<BTreeMap<NodeName, TrackedNode>>>,
    changed: Arc<Notify>,
}

#[derive(Debug, Default)]
struct TrackedNode {
    /// The latest heartbeat and its arrival time.
    latest: Option<(Heartbeat, Instant)>,
    /// Whether the latest heartbeat still needs a response.
    unanswered: bool,
    leases: watch::Sender<wire::Leases>,
}

impl NodeHeartbeatTracker {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            ttl: settings.lease_ttl(),
            lost_after: settings.waits.lost_after,
            nodes: Arc::default(),
            changed: Arc::default(),
        }
    }

    /// Records a heartbeat and returns the node's name.
    ///
    /// Ignores a heartbeat that is older than the node's stored one. Heartbeats are ordered by incarnation (the start
    /// time of the process) and then by sequence number. A wrong clock can give a restarted node a lower incarnation,
    /// so the order is not checked if the stored heartbeat arrived more than `lost_after` ago.
    ///
    /// # Errors
    /// Fails if the heartbeat is invalid, or if it would exceed the maximum number of nodes.
    pub fn record_heartbeat(&self, heartbeat: wire::Heartbeat) -> Result<NodeName, HeartbeatError> {
        let heartbeat = Heartbeat::try_from(heartbeat)?;
        let name = heartbeat.node.clone();
        let mut nodes = self.nodes.lock();
        if nodes.len() >= MAX_NODES && !nodes.contains_key(&name) {
            return Err(HeartbeatError::TooMany);
        }
        let entry = nodes.entry(name.clone()).or_default();
        let recent = entry
            .latest
            .as_ref()
            .filter(|(_, at)| at.elapsed() <= self.lost_after);
        let before = recent.map(|(before, _)| before);
        let order = |heartbeat: &Heartbeat| (heartbeat.incarnation, heartbeat.sequence);
        if before.is_some_and(|before| order(before) > order(&heartbeat)) {
            return Ok(name);
        }
        let has_changed = before.is_none_or(|before| {
            Heartbeat {
                sequence: heartbeat.sequence,
                ..before.clone()
            } != heartbeat
        });
        entry.latest = Some((heartbeat, Instant::now()));
        entry.unanswered = true;
        if has_changed {
            self.changed.notify_one();
        }
        Ok(name)
    }

    /// Subscribes to the responses to a node's heartbeats. If several heartbeats are pending, only the latest gets a
    /// response. There are no responses while the control plane has no leader, or before the node has joined.
    #[must_use]
    pub fn watch_leases(&self, node: &NodeName) -> watch::Receiver<wire::Leases> {
        let mut nodes = self.nodes.lock();
        nodes.entry(node.clone()).or_default().leases.subscribe()
    }

    /// Records heartbeats that another replica relayed to the leader, and returns the nodes' leases in `state`.
    ///
    /// # Errors
    /// Fails only if all heartbeats are rejected. One invalid heartbeat, for example from a newer version, does not
    /// affect the others.
    pub fn record_relayed_heartbeats(
        &self,
        state: &State,
        heartbeats: Vec<wire::Heartbeat>,
    ) -> Result<Vec<wire::Leases>, HeartbeatError> {
        let mut responses = Vec::with_capacity(heartbeats.len());
        let (mut heard, mut last_error) = (0, None);
        for heartbeat in heartbeats {
            let (incarnation, sequence) = (heartbeat.incarnation, heartbeat.sequence);
            let named = heartbeat.node.clone();
            match self.record_heartbeat(heartbeat) {
                Ok(node) => {
                    heard += 1;
                    responses.extend(node_leases(state, &node, incarnation, sequence, self.ttl));
                }
                Err(error) => {
                    tracing::warn!(node = named, %error, "rejected a node's heartbeat");
                    last_error = Some(error);
                }
            }
        }
        match last_error {
            Some(error) if heard == 0 => Err(error),
            Some(_) | None => Ok(responses),
        }
    }

    /// Returns each node's latest heartbeat and its age, together with `timers`, as input for planning. `since` is when
    /// this replica became the leader.
    pub(crate) fn leader_observations(
        &self,
        since: Instant,
        timers: BTreeMap<Revision, TimeSinceChange>,
    ) -> LeaderObservations {
        let (nodes, now) = (self.nodes.lock(), Instant::now());
        let heard = nodes.iter().filter_map(|(name, entry)| {
            let (heartbeat, at) = entry.latest.clone()?;
            let age = now.duration_since(at);
            Some((name.clone(), ReceivedHeartbeat { heartbeat, age }))
        });
        LeaderObservations {
            leader_for: now.duration_since(since),
            heartbeats: heard.collect(),
            timers,
        }
    }

    /// Responds to the pending heartbeats with the leases in `state`, which must be current.
    pub(crate) fn respond_to_pending_heartbeats(&self, state: &State) {
        let mut nodes = self.nodes.lock();
        for (name, entry) in nodes.iter_mut().filter(|(_, entry)| entry.unanswered) {
            let Some((heard, _)) = &entry.latest else {
                continue;
            };
            let (incarnation, sequence) = (heard.incarnation, heard.sequence);
            if let Some(leases) = node_leases(state, name, incarnation, sequence, self.ttl) {
                entry.unanswered = false;
                entry.leases.send_replace(leases);
            }
        }
    }

    /// Returns the heartbeats that have no response yet, for relaying to the leader.
    pub(crate) fn pending_heartbeats(&self) -> Vec<wire::Heartbeat> {
        let nodes = self.nodes.lock();
        nodes
            .values()
            .filter(|entry| entry.unanswered)
            .filter_map(|entry| Some(entry.latest.as_ref()?.0.to_wire()))
            .collect()
    }

    /// Passes the leader's responses on to the nodes.
    pub(crate) fn deliver_leases(&self, responses: Vec<wire::Leases>) {
        let mut nodes = self.nodes.lock();
        for leases in responses {
            let Ok(name) = NodeName::new(&leases.node) else {
                continue;
            };
            let Some(entry) = nodes.get_mut(&name) else {
                continue;
            };
            let newest = entry.latest.as_ref().map(|(newest, _)| newest);
            let same = newest.is_some_and(|newest| {
                (newest.incarnation, newest.sequence) == (leases.incarnation, leases.sequence)
            });
            entry.unanswered &= !same;
            entry.leases.send_replace(leases);
        }
    }

    /// Stops tracking each node that has sent no heartbeat for longer than `silent`, unless its leases are watched.
    pub(crate) fn remove_silent_nodes(&self, silent: Duration) {
        self.nodes.lock().retain(|_, entry| {
            let heard = entry.latest.as_ref();
            let recent = heard.is_some_and(|(_, at)| at.elapsed() <= silent);
            recent || entry.leases.receiver_count() > 0
        });
    }

    pub(crate) fn len(&self) -> usize {
        let nodes = self.nodes.lock();
        nodes
            .values()
            .filter(|entry| entry.latest.is_some())
            .count()
    }

    /// Waits for a heartbeat that is a node's first, or differs from its previous one in more than the sequence number.
    pub(crate) async fn wait_for_changed_heartbeat(&self) {
        self.changed.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lower_incarnation_is_heard_once_the_higher_one_is_silent() {
        let settings = Settings::default();
        let presence = NodeHeartbeatTracker::new(&settings);
        let heard = |incarnation| {
            let heartbeat = wire::Heartbeat {
                node: "n".to_owned(),
                zone: "a".to_owned(),
                incarnation,
                ..wire::Heartbeat::default()
            };
            let name = presence.record_heartbeat(heartbeat).unwrap();
            let observed = presence.leader_observations(Instant::now(), BTreeMap::new());
            observed.heartbeats[&name].heartbeat.incarnation
        };
        assert_eq!([heard(9), heard(5)], [9, 9]);
        tokio::time::advance(settings.waits.lost_after + Duration::from_secs(1)).await;
        assert_eq!(heard(5), 5);
    }
}
