//! Tests that repeated plans converge, lose no data, and move no more partitions than necessary.
#![expect(
    clippy::expect_used,
    clippy::panic,
    reason = "helpers of tests stop at the first surprise"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proptest::prelude::*;
use takt_domain::nodes::{NodeInfo, NodeName, NodeStatus as NodeStanding, Role, Zone};
use takt_domain::ring::{
    self, NewPartitions, Partition, PartitionStatus, Ring, RingChange, RingCommand, RingKind,
    RingSettings,
};
use takt_domain::{
    Command, CommandContext, CommandId, Event, EventBatch, FencingToken, State, decide, jobs, nodes,
};
use takt_model::{Revision, TenantId, UnixNano};
use takt_policy::shards::tenant_write_partitions;
use takt_reconcile::{
    Heartbeat, LastChangeTracker, LeaderObservations, PartitionProgress, ReceivedHeartbeat,
    ReconcileTimeouts, TimeSinceChange, plan,
};
use tokio::time::Instant;
use uuid::Uuid;

#[test]
fn a_new_cluster_gets_a_partition_for_each_node_of_a_zone_and_an_owner_in_each_zone() {
    let mut world = World::with_ring(RingSettings::default());
    world.start(["a0", "a1", "a2", "b0", "b1", "b2"]);
    world.settle();
    let ring = world.ring();
    assert_eq!(ring.partitions.len(), 3);
    for partition in ring.partitions.values() {
        assert_eq!(partition.status, PartitionStatus::Active);
        assert_eq!(partition.assignments.len(), 2);
    }
    assert!(world.loads().values().all(|load| *load == 1));
}

#[test]
fn a_node_that_joins_takes_a_new_partition_and_moves_none() {
    let mut world = World::with_ring(RingSettings::default());
    world.start(["a0", "a1", "b0", "b1"]);
    world.settle();
    let before = world.owners();
    world.start(["a2", "b2"]);
    world.settle();
    let after = world.owners();
    assert!(before.iter().all(|owner| after.contains(owner)));
    assert_eq!(after.len(), before.len() + 2);
}

#[test]
fn a_fixed_ring_evens_out_with_as_few_moves_as_can_be() {
    let mut world = World::with_ring(RingSettings {
        partitions: Some(12),
        ..RingSettings::default()
    });
    world.start(["a0", "a1", "a2"]);
    world.settle();
    world.start(["a3"]);
    let moves = world.settle();
    // Loads of 4, 4, 4 and 0 become 3 each, because each old node hands over one partition.
    assert_eq!(moves, 3);
    assert!(world.loads().values().all(|load| *load == 3));
}

#[test]
fn a_draining_node_hands_over_its_partition_which_stays_until_it_is_flushed() {
    let mut world = World::with_ring(RingSettings::default());
    world.start(["a0", "a1", "a2"]);
    world.settle();
    let tenant = TenantId::new("team").unwrap();
    assert_eq!(
        tenant_write_partitions(world.ring().partitions_for_sharding(), &tenant, 0).len(),
        3
    );
    let ring = world.ring();
    let (number, _) = ring
        .partitions
        .iter()
        .find(|(_, p)| owned(p, "a1"))
        .unwrap();

    world.run(
        &nodes::Command::Drain {
            node: name("a1"),
            if_match: None,
        }
        .into(),
    );
    world.unflushed.extend(["a0", "a1", "a2"].map(name));
    world.settle();
    // Until it is flushed, the partition accepts no writes and has an owner that is not leaving.
    let partition = world.ring().partitions[number].clone();
    assert_eq!(partition.status, PartitionStatus::Inactive);
    assert!(owned(&partition, "a0") || owned(&partition, "a2"));

    world.unflushed.clear();
    world.settle();
    assert!(!world.ring().partitions.contains_key(number));
    assert!(
        !world
            .owners()
            .iter()
            .any(|(_, _, node)| *node == name("a1"))
    );
}

#[test]
fn a_lost_node_may_come_back_before_its_partitions_are_given_away() {
    let mut world = World::with_ring(RingSettings {
        partitions: Some(4),
        ..RingSettings::default()
    });
    world.start(["a0", "a1"]);
    world.settle();
    let before = world.owners();
    world.silent.insert(name("a1"));
    world.pass(Duration::from_secs(31));
    assert_eq!(world.standing("a1"), NodeStanding::Lost);
    assert_eq!(world.owners(), before);
    world.silent.clear();
    world.pass(Duration::from_secs(1));
    assert_eq!(world.standing("a1"), NodeStanding::Joined);
    assert_eq!(world.owners(), before);
    world.silent.insert(name("a1"));
    world.pass(Duration::from_secs(31));
    world.pass(Duration::from_secs(120));
    assert!(
        world
            .owners()
            .iter()
            .all(|(_, _, node)| *node == name("a0"))
    );
    world.pass(Duration::from_secs(3601));
    assert!(!world.state.nodes.by_name.contains_key(&name("a1")));
}

#[test]
fn a_node_that_goes_right_after_its_restart_has_gone() {
    let mut world = World::with_ring(RingSettings {
        partitions: Some(2),
        ..RingSettings::default()
    });
    world.start(["a0", "a1"]);
    world.settle();
    world.step(&Step::Restart("a1"));
    world.step(&Step::Leave("a1"));
    world.pass(Duration::from_secs(1));
    assert_eq!(world.standing("a1"), NodeStanding::Left);
    world.settle();
    world.check_settled();
}

#[test]
fn a_new_leader_calls_nobody_lost_whom_it_could_not_hear() {
    let mut world = World::with_ring(RingSettings::default());
    world.start(["a0"]);
    world.settle();
    let planned = |seconds| {
        let observed = LeaderObservations {
            leader_for: Duration::from_secs(seconds),
            ..LeaderObservations::default()
        };
        plan(
            &world.state,
            &observed,
            &ReconcileTimeouts::default(),
            world.now,
        )
    };
    assert_eq!(planned(30), []);
    let lose = nodes::Command::MarkLost {
        node: name("a0"),
        incarnation: 1,
        last_heard: world.now.minus(Duration::from_secs(31)),
    };
    assert_eq!(planned(31), [lose.into()]);
}

#[test]
fn leases_of_jobs_end_and_finished_jobs_are_forgotten() {
    let mut world = World::with_ring(RingSettings::default());
    world.run(&plan_retention(1));
    world.lease(Duration::from_secs(60));
    world.pass(Duration::from_secs(59));
    assert_eq!(world.state.jobs.leased().count(), 1);
    world.pass(Duration::from_secs(1));
    let (_, job) = world.state.jobs.iter_after(None).next().unwrap();
    assert_eq!(job.status, jobs::JobStatus::Poisoned);
    world.pass(Duration::from_secs(3601));
    assert_eq!(world.state.jobs.len(), 1, "somebody should look at it");
    for _ in 0..7 * 2 {
        world.pass(Duration::from_hours(12));
    }
    assert!(world.state.jobs.is_empty());
}

#[test]
fn a_clock_that_is_set_takes_nothing_from_who_lives_and_leaves_nothing_to_who_does_not() {
    let day = Duration::from_secs(24 * 3600);
    for set in [
        UnixNano::plus as fn(UnixNano, Duration) -> UnixNano,
        UnixNano::minus,
    ] {
        let mut world = World::with_ring(RingSettings {
            partitions: Some(2),
            ..RingSettings::default()
        });
        world.start(["a0", "a1"]);
        world.settle();
        let owners = world.owners();
        world.silent.insert(name("a1"));
        world.pass(Duration::from_secs(31));
        world.run(&plan_retention(3));
        world.lease(Duration::from_secs(60));

        world.now = set(world.now, day);
        world.pass(Duration::from_secs(1));
        assert_eq!(world.standing("a0"), NodeStanding::Joined);
        assert_eq!(world.owners(), owners, "the lost one may still come back");
        assert_eq!(world.state.jobs.leased().count(), 1);

        world.pass(Duration::from_secs(59));
        assert_eq!(world.state.jobs.leased().count(), 0);
        world.pass(Duration::from_secs(60));
        assert!(
            world
                .owners()
                .iter()
                .all(|(_, _, node)| *node == name("a0"))
        );
    }
}

#[test]
fn a_lease_that_is_renewed_as_the_clock_is_set_does_not_end() {
    let mut world = World::with_ring(RingSettings::default());
    world.run(&plan_retention(3));
    world.lease(Duration::from_secs(60));
    world.pass(Duration::from_secs(50));
    // Renew the lease, and let the wall clock jump before the reconciler has seen the renewal.
    let (job, fence) = world.leased();
    world.run(
        &jobs::Command::Report {
            job,
            fence,
            progress: jobs::JobProgress::default(),
            ttl: Duration::from_secs(60),
        }
        .into(),
    );
    world.now = world.now.plus(Duration::from_secs(3600));
    world.pass(Duration::from_secs(1));
    world.pass(Duration::from_secs(20));
    assert_eq!(world.state.jobs.leased().count(), 1);
}

fn plan_retention(max_attempts: u32) -> Command {
    let draft = jobs::NewJob {
        tenant: TenantId::new("team").unwrap(),
        payload: jobs::JobParams::Retention,
        batch: String::new(),
        priority: 0,
        not_before: UnixNano(0),
        max_attempts,
    };
    jobs::Command::Plan { jobs: vec![draft] }.into()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// After any sequence of steps, planning converges, every partition that can have an owner in a zone has one, and
    /// the loads are even.
    #[test]
    fn the_plan_comes_to_an_end(history in prop::collection::vec(step(), 0..25), fixed in any::<Option<u8>>()) {
        let spec = RingSettings {
            partitions: fixed.map(|count| u32::from(count % 9) + 1),
            ..RingSettings::default()
        };
        let mut world = World::with_ring(spec);
        for step in &history {
            world.step(step);
        }
        world.settle();
        world.check_settled();
        prop_assert_eq!(world.settle(), 0, "and it has nothing more to move");
    }
}

/// An event in the life of a simulated cluster.
#[derive(Debug, Clone)]
enum Step {
    Start(&'static str),
    Restart(&'static str),
    Fall(&'static str),
    Leave(&'static str),
    Drain(&'static str),
    Resume(&'static str),
    Resize(u32),
    Pass(u64),
}

const NODES: [&str; 6] = ["a0", "a1", "a2", "b0", "b1", "c0"];

fn step() -> impl Strategy<Value = Step> {
    let node = || prop::sample::select(NODES.to_vec());
    prop_oneof![
        4 => node().prop_map(Step::Start),
        1 => node().prop_map(Step::Restart),
        1 => node().prop_map(Step::Fall),
        1 => node().prop_map(Step::Leave),
        1 => node().prop_map(Step::Drain),
        1 => node().prop_map(Step::Resume),
        1 => (1_u32..9).prop_map(Step::Resize),
        4 => (1_u64..400).prop_map(Step::Pass),
    ]
}

/// A simulated control plane and its nodes, which follow its instructions immediately.
struct World {
    state: State,
    /// The leader's wall clock.
    now: UnixNano,
    /// The leader's monotonic clock.
    measured: Instant,
    waiting: LastChangeTracker,
    incarnations: BTreeMap<NodeName, u64>,
    leaving: BTreeSet<NodeName>,
    /// Nodes that are running, but whose heartbeats do not arrive.
    silent: BTreeSet<NodeName>,
    /// Nodes that cannot flush their data to the object store.
    unflushed: BTreeSet<NodeName>,
    heard: BTreeMap<NodeName, (Heartbeat, Instant)>,
    commands: u128,
    /// Each partition and node where the node has accepted writes that it has not yet reported as flushed.
    holding: BTreeSet<(u32, NodeName)>,
}

impl World {
    fn with_ring(spec: RingSettings) -> Self {
        let mut world = Self {
            state: State::default(),
            now: UnixNano::from_secs(1_000_000),
            measured: Instant::now(),
            waiting: LastChangeTracker::default(),
            incarnations: BTreeMap::new(),
            leaving: BTreeSet::new(),
            silent: BTreeSet::new(),
            unflushed: BTreeSet::new(),
            heard: BTreeMap::new(),
            commands: 0,
            holding: BTreeSet::new(),
        };
        world.wish(RingCommand::Configure {
            spec,
            if_match: None,
        });
        world
    }

    fn step(&mut self, step: &Step) {
        match step {
            Step::Start(node) => self.start([*node]),
            Step::Restart(node) => {
                if let Some(incarnation) = self.incarnations.get_mut(&name(node)) {
                    *incarnation += 1;
                    self.leaving.remove(&name(node));
                    self.silent.remove(&name(node));
                }
            }
            Step::Fall(node) => drop(self.silent.insert(name(node))),
            Step::Leave(node) => drop(self.leaving.insert(name(node))),
            Step::Drain(node) => self.wish_node(nodes::Command::Drain {
                node: name(node),
                if_match: None,
            }),
            Step::Resume(node) => self.wish_node(nodes::Command::Resume {
                node: name(node),
                if_match: None,
            }),
            Step::Resize(count) => {
                let spec = RingSettings {
                    partitions: Some(*count),
                    ..self.ring().spec
                };
                self.wish(RingCommand::Configure {
                    spec,
                    if_match: None,
                });
            }
            Step::Pass(seconds) => self.pass(Duration::from_secs(*seconds)),
        }
    }

    fn start<const N: usize>(&mut self, nodes: [&str; N]) {
        for node in nodes {
            self.incarnations.entry(name(node)).or_insert(1);
            if self.leaving.remove(&name(node)) {
                *self.incarnations.get_mut(&name(node)).unwrap() += 1;
            }
            self.silent.remove(&name(node));
        }
    }

    /// Advances both clocks by `time`, receives the nodes' heartbeats, and executes one plan.
    fn pass(&mut self, time: Duration) {
        self.now = self.now.plus(time);
        self.measured += time;
        self.listen();
        self.round();
    }

    /// Executes plans until they have stayed empty for longer than any timeout. Returns the number of handovers.
    fn settle(&mut self) -> usize {
        let mut moves = 0;
        let mut quiet = 0;
        for _ in 0..2000 {
            self.now = self.now.plus(Duration::from_secs(20));
            self.measured += Duration::from_secs(20);
            self.listen();
            let events = self.round();
            moves += events
                .iter()
                .filter(|event| {
                    matches!(
                        event,
                        Event::Ring(ring::Event {
                            change: RingChange::HandoverStarted { .. },
                            ..
                        })
                    )
                })
                .count();
            quiet = if events.is_empty() { quiet + 1 } else { 0 };
            if quiet > 200 {
                return moves;
            }
        }
        panic!("the plan does not come to an end");
    }

    fn round(&mut self) -> Vec<Event> {
        let heard = self.heard.iter().map(|(node, (heartbeat, at))| {
            let (heartbeat, age) = (heartbeat.clone(), self.measured - *at);
            (node.clone(), ReceivedHeartbeat { heartbeat, age })
        });
        let observed = LeaderObservations {
            leader_for: Duration::MAX,
            heartbeats: heard.collect(),
            timers: self.look(),
        };
        let commands = plan(
            &self.state,
            &observed,
            &ReconcileTimeouts::default(),
            self.now,
        );
        let events = commands.iter().flat_map(|command| self.run(command));
        let events = events.collect();
        self.look();
        events
    }

    fn look(&mut self) -> BTreeMap<Revision, TimeSinceChange> {
        self.waiting.update(&self.state, self.now, self.measured)
    }

    fn listen(&mut self) {
        for (node, incarnation) in &self.incarnations {
            if self.silent.contains(node) {
                continue;
            }
            let heartbeat = Heartbeat {
                node: node.clone(),
                incarnation: *incarnation,
                sequence: self.now.0,
                profile: profile(node),
                leaving: self.leaving.contains(node),
                drain: None,
                reports: reports(&self.ring(), node, !self.unflushed.contains(node)),
            };
            self.heard.insert(node.clone(), (heartbeat, self.measured));
        }
    }

    /// Executes a command if the domain accepts it, and checks the invariants for each resulting event.
    fn run(&mut self, command: &Command) -> Vec<Event> {
        self.commands += 1;
        let facts = CommandContext {
            at: self.now,
            command: CommandId(Uuid::from_u128(self.commands * 1000)),
        };
        let Ok(events) = decide(&self.state, command, &facts) else {
            return Vec::new();
        };
        for event in &events {
            self.check(event);
        }
        self.state.apply(&EventBatch {
            command: facts.command,
            actor: "test".into(),
            at: self.now,
            decided_at: self.state.revision,
            after: None,
            fingerprint: None,
            events: events.clone(),
        });
        for (number, partition) in &self.ring().partitions {
            if partition.status.is_writable() {
                self.holding
                    .extend(owners(partition).map(|node| (*number, node)));
            }
        }
        events
    }

    fn check(&mut self, event: &Event) {
        let Event::Ring(ring::Event { change, .. }) = event else {
            return;
        };
        match change {
            RingChange::Flushed {
                partition, node, ..
            } => {
                self.holding.remove(&(*partition, node.clone()));
            }
            RingChange::Removed {
                partition,
                abandoned,
            } => {
                assert!(!abandoned);
                let found = self.ring().partitions[partition].clone();
                for node in owners(&found) {
                    let holds = self.holding.contains(&(*partition, node.clone()));
                    assert!(!holds, "partition {partition} went with what {node} held");
                }
                self.holding.retain(|(number, _)| number != partition);
            }
            RingChange::HandoverCompleted {
                partition, from, ..
            } => {
                // The new owner is now responsible for the data.
                self.holding.remove(&(*partition, from.clone()));
            }
            RingChange::Configured { .. }
            | RingChange::Added { .. }
            | RingChange::Activated { .. }
            | RingChange::Deactivated { .. }
            | RingChange::Assigned { .. }
            | RingChange::Unassigned { .. }
            | RingChange::HandoverStarted { .. }
            | RingChange::HandoverCancelled { .. } => {}
        }
    }

    fn check_settled(&self) {
        let ring = self.ring();
        for partition in ring
            .partitions
            .values()
            .filter(|p| p.status != PartitionStatus::Inactive)
        {
            for zone in self.zones() {
                let seat = &partition.assignments[&zone];
                assert!(seat.next_owner.is_none());
                let owner = &seat.owner.as_ref().unwrap().node;
                assert_eq!(self.state.nodes.by_name[owner].status, NodeStanding::Joined);
            }
            assert!(self.zones().is_empty() || partition.status == PartitionStatus::Active);
        }
        for zone in self.zones() {
            let loads: Vec<usize> = self
                .loads()
                .into_iter()
                .filter(|(node, _)| profile(node).zone == zone)
                .map(|(_, load)| load)
                .collect();
            let (least, most) = (loads.iter().min().unwrap(), loads.iter().max().unwrap());
            assert!(most - least <= 1, "{loads:?}");
        }
    }

    /// Lets a worker lease one waiting job for `ttl`.
    fn lease(&mut self, ttl: Duration) {
        self.run(
            &jobs::Command::Lease {
                worker: name("w"),
                kinds: BTreeSet::new(),
                count: 1,
                ttl,
            }
            .into(),
        );
        self.look();
    }

    fn leased(&self) -> (jobs::JobId, FencingToken) {
        let (_, id) = self.state.jobs.leased().next().unwrap();
        match &self.state.jobs.get(id).unwrap().status {
            jobs::JobStatus::Leased(lease) => (id, lease.fence),
            other => panic!("{other:?}"),
        }
    }

    fn wish(&mut self, command: RingCommand) {
        self.run(
            &ring::Command {
                ring: RingKind::Ingest,
                action: command,
            }
            .into(),
        );
    }

    fn wish_node(&mut self, command: nodes::Command) {
        self.run(&command.into());
    }

    fn ring(&self) -> Ring {
        self.state.ring.by_purpose[&RingKind::Ingest].clone()
    }

    fn standing(&self, node: &str) -> NodeStanding {
        self.state.nodes.by_name[&name(node)].status
    }

    /// Returns the zones that have a joined node, which can own partitions.
    fn zones(&self) -> BTreeSet<Zone> {
        let nodes = self.state.nodes.by_name.values();
        nodes
            .filter(|node| node.status == NodeStanding::Joined)
            .map(|node| node.profile.zone.clone())
            .collect()
    }

    /// Returns the number of partitions that each joined node owns, not counting inactive ones.
    fn loads(&self) -> BTreeMap<NodeName, usize> {
        let joined = self.state.nodes.by_name.iter();
        let joined = joined.filter(|(_, node)| node.status == NodeStanding::Joined);
        let mut loads: BTreeMap<NodeName, usize> =
            joined.map(|(node, _)| (node.clone(), 0)).collect();
        for partition in self.ring().partitions.values() {
            if partition.status == PartitionStatus::Inactive {
                continue;
            }
            for node in owners(partition) {
                *loads.entry(node).or_default() += 1;
            }
        }
        loads
    }

    fn owners(&self) -> BTreeSet<(u32, Zone, NodeName)> {
        let ring = self.ring();
        let seats = ring.partitions.iter().flat_map(|(number, partition)| {
            let seats = partition.assignments.iter();
            seats.filter_map(|(zone, seat)| {
                Some((*number, zone.clone(), seat.owner.as_ref()?.node.clone()))
            })
        });
        seats.collect()
    }
}

fn owners(partition: &Partition) -> impl Iterator<Item = NodeName> {
    let seats = partition.assignments.values();
    seats.filter_map(|seat| Some(seat.owner.as_ref()?.node.clone()))
}

fn owned(partition: &Partition, node: &str) -> bool {
    owners(partition).any(|owner| owner == name(node))
}

/// Returns a node's partition reports. A next owner is ready immediately. An owner flushes an inactive partition
/// immediately if `flushes` is set.
fn reports(ring: &Ring, node: &NodeName, flushes: bool) -> Vec<PartitionProgress> {
    let mut reports = Vec::new();
    for (partition, found) in &ring.partitions {
        for seat in found.assignments.values() {
            for (holder, heir) in [(&seat.owner, false), (&seat.next_owner, true)] {
                let Some(holder) = holder.as_ref().filter(|holder| holder.node == *node) else {
                    continue;
                };
                reports.push(PartitionProgress {
                    ring: RingKind::Ingest,
                    partition: *partition,
                    epoch: holder.epoch,
                    ready: heir,
                    flushed: !heir && flushes && found.status == PartitionStatus::Inactive,
                });
            }
        }
    }
    reports
}

fn name(text: &str) -> NodeName {
    NodeName::new(text).expect("a legal name")
}

/// Returns the profile of an ingester whose zone is the first letter of its name.
fn profile(node: &NodeName) -> NodeInfo {
    NodeInfo {
        roles: [Role::Ingester].into(),
        zone: Zone::new(&node.as_str()[..1]).unwrap(),
        build: "1.0.0".into(),
        feature_level: 8,
        address: "localhost:9095".into(),
    }
}

#[test]
fn partitions_may_be_added_by_hand_and_go_again() {
    let mut world = World::with_ring(RingSettings {
        partitions: Some(2),
        ..RingSettings::default()
    });
    world.start(["a0"]);
    world.settle();
    world.wish(RingCommand::Add(NewPartitions::Number(7)));
    world.settle();
    assert_eq!(
        world.ring().partitions.keys().copied().collect::<Vec<_>>(),
        [0, 1]
    );
}
