//! Tests a rolling upgrade to a build with a higher feature level, and its rollback, while commands keep running.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use takt_kit::Tasks;
use takt_log::{LogHandle, OpenError, PastStateError};
use takt_model::{NodeId, Revision};

use super::nodes::{Node, Place, cluster_of, create, eventually, leader, tenant};

const OLD: u32 = takt_log::LEVEL;
const NEW: u32 = OLD + 1;

#[tokio::test(start_paused = true)]
async fn a_build_with_a_new_level_comes_and_goes_while_commands_flow() {
    let places = (1..=3).map(|node| Place {
        level: Some(OLD),
        snapshot_every: 10,
        ..Place::new(node)
    });
    let mut cluster = Cluster::of(cluster_of(places).await);
    let at_old_level = || async { cluster.levels().iter().all(|level| *level == OLD) };
    eventually("the old level", at_old_level).await;

    cluster.restart(1, NEW).await;
    cluster.restart(2, NEW).await;
    // Halfway through the upgrade, a node of the new build sends a snapshot to a node of the old build.
    let listener = cluster.add_learner_from_snapshot().await;

    // Roll back to the old build, which must read the files that the new build wrote.
    cluster.restart(1, OLD).await;
    cluster.restart(2, OLD).await;
    assert!(cluster.levels().iter().all(|level| *level == OLD));

    for node in 1..=3 {
        cluster.restart(node, NEW).await;
    }
    // The learner still runs the old build, so the level rises only after it is upgraded too.
    assert!(cluster.levels().iter().all(|level| *level == OLD));
    assert!(!listener.is_stopped());
    let mut place = listener.stop().await;
    place.level = Some(NEW);
    cluster.nodes.push(place.start(&[]).await);
    cluster.serve();
    let raised = || async { cluster.levels().iter().all(|level| *level == NEW) };
    eventually("the new level", raised).await;
    cluster.commands(20).await;

    let mut place = cluster.nodes.remove(0).stop().await;
    place.level = Some(OLD);
    match place.try_start(&[]).await {
        Err(OpenError::Level {
            announced: OLD,
            committed: NEW,
        }) => {}
        Err(other) => panic!("{other}"),
        Ok(_) => panic!("the old build started"),
    }
    cluster.commands(10).await;
    cluster.tasks.stop();
    assert_eq!(cluster.tasks.drain(Duration::from_secs(10)).await, [""; 0]);
    for node in &cluster.nodes {
        let state = node.log.read_state().await.unwrap();
        let done = cluster.flow.done.load(Ordering::Relaxed);
        assert!((0..done).all(|number| state.tenants.contains_key(&tenant(number))));
        assert!(!node.is_stopped());
    }
}

struct Cluster {
    nodes: Vec<Node>,
    flow: Flow,
    tasks: Tasks,
}

impl Cluster {
    fn of(nodes: Vec<Node>) -> Self {
        let (flow, tasks) = (Flow::default(), Tasks::default());
        tasks.spawn("commands", flow.clone().run(tasks.clone()));
        let cluster = Self { nodes, flow, tasks };
        cluster.serve();
        cluster
    }

    /// Gives the current list of nodes to the task that proposes commands.
    fn serve(&self) {
        let logs = self.nodes.iter().map(|node| node.log.clone());
        *self.flow.logs.lock() = logs.collect();
    }

    /// Waits until `count` more commands have succeeded.
    async fn commands(&self, count: u64) {
        let done = || self.flow.done.load(Ordering::Relaxed);
        let wanted = done() + count;
        eventually("commands", || async { done() >= wanted }).await;
    }

    /// Restarts a voter as a build with the feature level `level`, and runs enough commands for it to take a
    /// snapshot.
    async fn restart(&mut self, node: u64, level: u32) {
        let mut nodes = self.nodes.iter();
        let at = nodes.position(|there| there.place.node == NodeId(node));
        let mut place = self.nodes.remove(at.unwrap()).stop().await;
        self.serve();
        self.commands(10).await;
        place.level = Some(level);
        self.nodes.push(place.start(&[]).await);
        self.serve();
        self.commands(20).await;
    }

    /// Adds a learner that node 1 initializes with a snapshot. The leader purges its log in the background, so on a busy machine the
    /// first learner may get the whole log instead.
    async fn add_learner_from_snapshot(&self) -> Node {
        let mut node = 4;
        loop {
            let learner = Place::new(node).start(&[]).await;
            let first = self.led_by(1).await;
            first.add_member(&learner.place.address).await.unwrap();
            learner.log.read_state().await.unwrap();
            let beginning = learner.log.state_at(Revision(1)).await;
            if matches!(beginning, Err(PastStateError::Trimmed { .. })) {
                return learner;
            }
            assert!(node < 10, "no learner has received a snapshot");
            first.remove_member(NodeId(node)).await.unwrap();
            learner.stop().await;
            self.commands(20).await;
            node += 1;
        }
    }

    async fn led_by(&self, node: u64) -> &LogHandle {
        eventually("another leader", || async {
            let first = &self.nodes[leader(&self.nodes).await].log;
            first.transfer_leader(NodeId(node)).await.is_ok()
        })
        .await;
        &self.nodes[leader(&self.nodes).await].log
    }

    fn levels(&self) -> Vec<u32> {
        let states = self.nodes.iter().map(|node| node.log.local_state());
        states.map(|state| state.cluster.level).collect()
    }
}

/// Background load that proposes commands one at a time, retrying each until it succeeds.
#[derive(Clone, Default)]
struct Flow {
    logs: Arc<Mutex<Vec<LogHandle>>>,
    done: Arc<AtomicU64>,
}

impl Flow {
    async fn run(self, tasks: Tasks) -> Result<(), Infallible> {
        while !tasks.is_stopped() {
            let number = self.done.load(Ordering::Relaxed);
            let logs = self.logs.lock().clone();
            for log in logs {
                if log.propose(create(number)).await.is_ok() {
                    self.done.store(number + 1, Ordering::Relaxed);
                    break;
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }
}
