//! The shared state of a run: nodes, network, the clients' history and the nodes' reports.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use parking_lot::Mutex;
use takt_control_wire::takt::admin::v1 as wire;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::eventually;
use tokio::time::{Instant, sleep};

use super::client::NodeClient;
use super::history::History;
use super::net::Net;
use super::nodes::{Node, NodeSettings};
use super::observations::Observations;
use crate::random::Random;

/// How many nodes there are places for.
pub(super) const MAX_NODES: u64 = 5;
/// Maximum time for the cluster to recover after the faults have ended.
const HEALED_WITHIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(150);

#[derive(Debug)]
pub(super) struct World {
    pub(super) net: Net,
    pub(super) history: History,
    pub(super) facts: Observations,
    nodes: Vec<Node>,
    clients: Vec<NodeClient>,
    members: Mutex<BTreeSet<u64>>,
    over: AtomicBool,
    closed: AtomicBool,
    /// Unix nanoseconds.
    started_at: u64,
    began: Instant,
    event_log: Mutex<File>,
}

impl World {
    /// # Errors
    /// Fails if the network, a disk or a file cannot be created.
    pub(super) fn build(site: &NodeSettings, token: &str) -> anyhow::Result<Self> {
        let net = Net::build(MAX_NODES)?;
        let nodes = (1..=MAX_NODES).map(|number| Node::build(number, site));
        let nodes = nodes.collect::<anyhow::Result<Vec<_>>>()?;
        let doors = nodes.iter().map(|node| NodeClient::new(node.url(), token));
        Ok(Self {
            net,
            history: History::default(),
            facts: Observations::default(),
            clients: doors.collect::<anyhow::Result<_>>()?,
            nodes,
            members: Mutex::default(),
            over: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            started_at: SystemClock.now().0,
            began: Instant::now(),
            event_log: Mutex::new(File::create(site.dir.join("story"))?),
        })
    }

    /// Appends a line to the event log, which helps to debug a failed run.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub(super) fn log_event(&self, what: &str) -> anyhow::Result<()> {
        let at = self.began.elapsed();
        writeln!(self.event_log.lock(), "{at:>10.3?} {what}")?;
        Ok(())
    }

    pub(super) fn started_at(&self) -> u64 {
        self.started_at
    }

    pub(super) fn node(&self, number: u64) -> &Node {
        &self.nodes[node_index(number)]
    }

    pub(super) fn client(&self, number: u64) -> &NodeClient {
        &self.clients[node_index(number)]
    }

    /// Returns the cluster's members, including those that are not running.
    pub(super) fn members(&self) -> Vec<u64> {
        self.members.lock().iter().copied().collect()
    }

    pub(super) fn add_member(&self, node: u64) {
        self.members.lock().insert(node);
    }

    pub(super) fn remove_member(&self, node: u64) {
        self.members.lock().remove(&node);
    }

    pub(super) fn other_members(&self, than: u64) -> Vec<u64> {
        let mut others = self.members();
        others.retain(|node| *node != than);
        others
    }

    /// Tells the clients to stop after their current operation.
    pub(super) fn stop_clients(&self) {
        self.over.store(true, Ordering::Relaxed);
    }

    pub(super) fn are_clients_stopped(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }

    /// Ends the [`Self::watch`] loops.
    pub(super) fn stop_watching(&self) {
        self.closed.store(true, Ordering::Relaxed);
    }

    pub(super) fn random_member(&self, random: &mut Random) -> u64 {
        random.pick(&self.members()).unwrap_or(1)
    }

    pub(super) async fn status(&self, node: u64) -> anyhow::Result<wire::GetStatusResponse> {
        let life = self.node(node).incarnation().context("it does not run")?;
        let before = self.facts.progress(node);
        let mut door = self.client(node).status();
        let answer = door.get_status(wire::GetStatusRequest {}).await;
        let status = answer?.into_inner();
        // If the node restarted meanwhile, the response could come from either incarnation.
        if self.node(node).incarnation() == Some(life) {
            self.facts.record_status(node, life, before, &status)?;
        }
        Ok(status)
    }

    /// Waits until a node responds. Before that, it may not handle a request to stop.
    ///
    /// # Errors
    /// Fails if it takes too long.
    pub(super) async fn wait_until_responsive(&self, node: u64) -> anyhow::Result<()> {
        eventually(HEALED_WITHIN, || async {
            self.status(node).await.map(|_| ())
        })
        .await
        .with_context(|| format!("node {node} does not answer"))
    }

    /// Returns the leader that the members report for the latest term.
    ///
    /// # Errors
    /// Fails if no leader is reported in time.
    pub(super) async fn wait_for_leader(&self) -> anyhow::Result<u64> {
        eventually(HEALED_WITHIN, || async {
            let mut newest = (0, None);
            for node in self.members() {
                if let Ok(status) = self.status(node).await {
                    newest = newest.max((status.term, status.leader));
                }
            }
            newest.1.context("nobody says who leads")
        })
        .await
    }

    /// Waits until every member is a running voter, knows a leader, and has reached the highest revision that any
    /// member had at the time of the call.
    ///
    /// # Errors
    /// Fails if that takes too long.
    pub(super) async fn wait_until_healthy(&self) -> anyhow::Result<()> {
        let members = self.members();
        let mut min = 0;
        for node in &members {
            if let Ok(status) = self.status(*node).await {
                min = min.max(status.revision);
            }
        }
        eventually(HEALED_WITHIN, || async {
            for node in &members {
                let status = self
                    .status(*node)
                    .await
                    .with_context(|| format!("node {node}"))?;
                let mut voters = status.voters.clone();
                voters.sort_unstable();
                let whole = voters == members && status.leader.is_some() && status.revision >= min;
                ensure!(
                    whole,
                    "node {node} is not there yet: {status:?}, wanted {min}"
                );
            }
            Ok(())
        })
        .await
        .context("the cluster does not become whole")
    }

    /// Polls a node's status and audit log until [`Self::stop_watching`] is called.
    ///
    /// # Errors
    /// Fails if the node exits by itself or contradicts an earlier report.
    pub(super) async fn watch(&self, node: u64) -> anyhow::Result<()> {
        let mut seen = 0;
        while !self.closed.load(Ordering::Relaxed) {
            self.node(node).check_running()?;
            if self.node(node).incarnation().is_some() {
                if let Err(error) = self.status(node).await
                    && error.downcast_ref::<tonic::Status>().is_none()
                    && self.node(node).incarnation().is_some()
                {
                    return Err(error);
                }
                seen = self.read_audit_log(node, seen).await?;
            }
            sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    /// Records a node's audit entries after revision `seen`, and returns the highest revision seen.
    ///
    /// # Errors
    /// Fails if an entry contradicts an earlier report.
    pub(super) async fn read_audit_log(&self, node: u64, mut seen: u64) -> anyhow::Result<u64> {
        loop {
            let request = wire::ListEntriesRequest {
                page_token: seen.to_string(),
                ..wire::ListEntriesRequest::default()
            };
            let Ok(answer) = self.client(node).audit().list_entries(request).await else {
                return Ok(seen);
            };
            let answer = answer.into_inner();
            for entry in answer.entries {
                seen = seen.max(entry.revision);
                self.facts.record_entry(node, entry)?;
            }
            if answer.next_page_token.is_empty() {
                return Ok(seen);
            }
        }
    }
}

fn node_index(number: u64) -> usize {
    usize::try_from(number - 1).unwrap_or(usize::MAX)
}
