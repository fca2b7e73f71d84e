//! The state that survives node crashes: disks, clocks and the clients' history. Everything runs on one thread, and the
//! locks exist only because tasks must be `Send`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use parking_lot::Mutex;
use takt_kit::Tasks;
use takt_log::{LEVEL, LogHandle};

use crate::clock::SimClock;
use crate::disk::SimDisk;
use crate::history::History;
use crate::plan::SimulationPlan;
use crate::rpc::ReplyStore;

/// The feature level of the next release, which the simulation pretends to have.
const NEXT_LEVEL: u32 = LEVEL + 1;

/// Clones are the same world.
#[derive(Debug, Clone)]
pub(crate) struct World(Arc<Inner>);

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) plan: SimulationPlan,
    pub(crate) history: History,
    pub(crate) replies: ReplyStore,
    pub(crate) nodes: Vec<Node>,
    calm: AtomicBool,
    quiet: AtomicBool,
}

/// One node, running or not.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) id: u64,
    pub(crate) disk: SimDisk,
    pub(crate) clock: SimClock,
    /// The newest feature level that the installed version supports.
    level: AtomicU32,
    machine: Mutex<Machine>,
}

#[derive(Debug, Default)]
struct Machine {
    starts: u64,
    handle: Option<LogHandle>,
    tasks: Option<Tasks>,
}

impl World {
    pub(crate) fn new(plan: SimulationPlan) -> Self {
        let history = History::default();
        let nodes = (1..=plan.nodes).map(|id| Node {
            id,
            disk: SimDisk::new(
                plan.seed.wrapping_mul(31).wrapping_add(id),
                plan.disk.clone(),
            ),
            clock: SimClock::new(history.clone()),
            level: AtomicU32::new(match plan.old_node {
                Some(old) if old != id => NEXT_LEVEL,
                Some(_) | None => LEVEL,
            }),
            machine: Mutex::default(),
        });
        let nodes: Vec<Node> = nodes.collect();
        Self(Arc::new(Inner {
            plan,
            history,
            replies: ReplyStore::default(),
            nodes,
            calm: AtomicBool::new(false),
            quiet: AtomicBool::new(false),
        }))
    }

    pub(crate) fn node(&self, id: u64) -> &Node {
        let index = usize::try_from(id - 1).expect("there are few nodes");
        &self.0.nodes[index]
    }

    /// Returns the node that is still waiting for its upgrade, if any.
    pub(crate) fn old_node(&self) -> Option<&Node> {
        let node = self.node(self.plan.old_node?);
        (node.level() < NEXT_LEVEL).then_some(node)
    }

    pub(crate) fn end_faults(&self) {
        self.0.calm.store(true, Ordering::Relaxed);
    }

    pub(crate) fn have_faults_ended(&self) -> bool {
        self.0.calm.load(Ordering::Relaxed)
    }

    pub(crate) fn is_bootstrapped(&self) -> bool {
        let founded = |node: &Node| {
            let (_, handle) = node.handle()?;
            Some(!handle.status().voters.is_empty())
        };
        self.nodes.iter().any(|node| founded(node) == Some(true))
    }

    /// Returns the leader of the newest term and the voters, as one node reports them. Prefers the leader's own report,
    /// because a removed node may never learn of its removal.
    pub(crate) fn leader_and_voters(&self) -> Option<(u64, Vec<u64>)> {
        let known = self.nodes.iter().filter_map(|node| {
            let status = node.handle()?.1.status();
            let voters = status.voters.iter().map(|voter| voter.0).collect();
            let leader = status.leader?.0;
            Some(((status.term, leader == node.id), leader, voters))
        });
        let (_, leader, voters) = known.max_by_key(|(newest, ..)| *newest)?;
        Some((leader, voters))
    }

    pub(crate) fn stop_clients(&self) {
        self.0.quiet.store(true, Ordering::Relaxed);
    }

    pub(crate) fn are_clients_stopped(&self) -> bool {
        self.0.quiet.load(Ordering::Relaxed)
    }
}

impl std::ops::Deref for World {
    type Target = Inner;

    fn deref(&self) -> &Inner {
        &self.0
    }
}

impl Node {
    pub(crate) fn host(&self) -> String {
        host(self.id)
    }

    pub(crate) fn level(&self) -> u32 {
        self.level.load(Ordering::Relaxed)
    }

    /// Installs the next release, and makes the machine restart.
    pub(crate) fn upgrade(&self) {
        self.level.store(NEXT_LEVEL, Ordering::Relaxed);
        self.disk.power_off();
    }

    /// Records a start of the node, and returns the number of earlier starts.
    pub(crate) fn record_start(&self) -> u64 {
        let mut machine = self.machine.lock();
        machine.starts += 1;
        machine.handle = None;
        machine.tasks = None;
        machine.starts - 1
    }

    pub(crate) fn mark_running(&self, handle: LogHandle, tasks: Tasks) {
        let mut machine = self.machine.lock();
        machine.handle = Some(handle);
        machine.tasks = Some(tasks);
    }

    /// Drops the node's log handle and tasks.
    pub(crate) fn mark_stopped(&self) {
        let mut machine = self.machine.lock();
        machine.handle = None;
        machine.tasks = None;
    }

    /// The running log, and which start of the machine it belongs to.
    pub(crate) fn handle(&self) -> Option<(u64, LogHandle)> {
        let machine = self.machine.lock();
        let stopped = machine.tasks.as_ref().is_none_or(Tasks::is_stopped);
        let handle = machine.handle.clone().filter(|_| !stopped)?;
        Some((machine.starts, handle))
    }
}

pub(crate) fn host(id: u64) -> String {
    format!("node-{id}")
}
