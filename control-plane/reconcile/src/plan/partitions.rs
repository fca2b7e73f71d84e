//! Plans the commands that give each ring its desired number of partitions, an owner for each partition in every zone,
//! and an even load on the nodes.
//!
//! A plan makes at most one correction to each partition, apart from recording flushes. The next plan sees the result
//! and continues.

use std::collections::{BTreeMap, BTreeSet};

use takt_domain::nodes::{Node, NodeName, NodeStatus as NodeStanding, Zone};
use takt_domain::ring::{
    Command, MAX_ADDED, MAX_PARTITIONS, NewPartitions, Partition, PartitionStatus, Ring,
    RingCommand, RingKind, ZoneAssignment,
};
use takt_domain::{Command as Any, State};

use super::LeaderObservations;

/// Maximum number of concurrent handovers in a zone during rebalancing. Each one causes work for both nodes.
const MAX_CONCURRENT_HANDOVERS: usize = 4;

pub(super) fn plan(state: &State, observed: &LeaderObservations) -> Vec<Any> {
    state
        .ring
        .by_purpose
        .iter()
        .flat_map(|(purpose, ring)| {
            let mut planner = RingPlanner::new(state, *purpose, ring, observed);
            planner.plan_takeovers_and_flushes();
            planner.plan_partition_count();
            planner.plan_partition_owners();
            planner.plan_status_changes();
            planner.rebalance();
            planner.commands
        })
        .collect()
}

struct RingPlanner<'a> {
    state: &'a State,
    purpose: RingKind,
    ring: &'a Ring,
    observed: &'a LeaderObservations,
    /// Number of partitions that each eligible node owns or is about to own, by zone.
    loads: BTreeMap<Zone, BTreeMap<NodeName, usize>>,
    /// Partitions for which this plan already has a change.
    touched: BTreeSet<u32>,
    commands: Vec<Any>,
}

impl<'a> RingPlanner<'a> {
    fn new(
        state: &'a State,
        purpose: RingKind,
        ring: &'a Ring,
        observed: &'a LeaderObservations,
    ) -> Self {
        let mut loads = BTreeMap::<Zone, BTreeMap<NodeName, usize>>::new();
        for (name, node) in &state.nodes.by_name {
            if node.status == NodeStanding::Joined && has_role_for_ring(purpose, node) {
                let zone = loads.entry(node.profile.zone.clone()).or_default();
                zone.insert(name.clone(), 0);
            }
        }
        for partition in ring.partitions.values() {
            if partition.status == PartitionStatus::Inactive {
                continue;
            }
            for (zone, seat) in &partition.assignments {
                let bearer = seat.next_owner.as_ref().or(seat.owner.as_ref());
                let load = bearer.and_then(|holder| loads.get_mut(zone)?.get_mut(&holder.node));
                if let Some(load) = load {
                    *load += 1;
                }
            }
        }
        Self {
            state,
            purpose,
            ring,
            observed,
            loads,
            touched: BTreeSet::new(),
            commands: Vec::new(),
        }
    }

    fn push_command(&mut self, command: RingCommand) {
        let ring = self.purpose;
        self.commands.push(
            Command {
                ring,
                action: command,
            }
            .into(),
        );
    }

    fn push_once_per_partition(&mut self, partition: u32, command: RingCommand) {
        if self.touched.insert(partition) {
            self.push_command(command);
        }
    }

    /// Turns the progress that nodes report in heartbeats into commands: `TakeOver` if a partition's next owner is
    /// ready, and `Flushed` if an inactive partition's data is all in the object store.
    fn plan_takeovers_and_flushes(&mut self) {
        let observed = self.observed;
        for (name, received) in &observed.heartbeats {
            let node = self.state.nodes.by_name.get(name);
            let incarnation = received.heartbeat.incarnation;
            if node.is_none_or(|node| node.incarnation != incarnation || !node.status.is_member()) {
                continue;
            }
            let of_ring = |report: &&crate::PartitionProgress| report.ring == self.purpose;
            let reports: Vec<_> = received.heartbeat.reports.iter().filter(of_ring).collect();
            for report in reports {
                let (partition, node, epoch) = (report.partition, name.clone(), report.epoch);
                let status = self.ring.partitions.get(&partition).map(|p| p.status);
                if report.ready && self.is_next_owner(partition, name) {
                    self.push_once_per_partition(
                        partition,
                        RingCommand::TakeOver {
                            partition,
                            node,
                            epoch,
                        },
                    );
                } else if report.flushed && status == Some(PartitionStatus::Inactive) {
                    // Recording a flush does not conflict with another change to the same partition.
                    self.push_command(RingCommand::Flushed {
                        partition,
                        node,
                        epoch,
                    });
                }
            }
        }
    }

    fn is_next_owner(&self, partition: u32, node: &NodeName) -> bool {
        let found = self.ring.partitions.get(&partition);
        found.is_some_and(|found| {
            let mut heirs = found
                .assignments
                .values()
                .filter_map(|seat| seat.next_owner.as_ref());
            heirs.any(|heir| heir.node == *node)
        })
    }

    /// Plans adding or removing partitions to reach the desired count.
    fn plan_partition_count(&mut self) {
        let live: Vec<(u32, &Partition)> = self
            .ring
            .partitions
            .iter()
            .filter(|(_, partition)| partition.status != PartitionStatus::Inactive)
            .map(|(number, partition)| (*number, partition.as_ref()))
            .collect();
        let Some(desired) = self.desired_partition_count() else {
            return;
        };
        if live.len() < desired {
            self.add_partitions(desired - live.len());
        } else if live.len() > desired {
            self.remove_partitions(&live, live.len() - desired);
        }
    }

    /// Returns the desired number of partitions: the ring's fixed number, or else one derived from the number of nodes
    /// (`None` if there are no nodes). Lost nodes still count, so that partitions do not move twice if they come back.
    fn desired_partition_count(&self) -> Option<usize> {
        if let Some(partitions) = self.ring.spec.partitions {
            return usize::try_from(partitions).ok();
        }
        let mut counts = BTreeMap::<&Zone, usize>::new();
        for node in self.state.nodes.by_name.values() {
            let counted = matches!(node.status, NodeStanding::Joined | NodeStanding::Lost);
            if counted && has_role_for_ring(self.purpose, node) {
                *counts.entry(&node.profile.zone).or_default() += 1;
            }
        }
        let max_nodes = counts.into_values().max()?;
        let per_node = usize::try_from(self.ring.spec.per_node).ok()?;
        Some((max_nodes * per_node).min(MAX_PARTITIONS))
    }

    /// Plans `missing` more partitions. Prefers to reactivate inactive ones, which already have owners and data.
    fn add_partitions(&mut self, missing: usize) {
        let present = |zone_assignment: &ZoneAssignment| {
            let owner = zone_assignment.owner.as_ref();
            owner.is_some_and(|owner| self.node_status(&owner.node) == Some(NodeStanding::Joined))
        };
        let enough = usize::try_from(self.ring.spec.min_owners).unwrap_or(usize::MAX);
        let inactive: Vec<u32> = self
            .ring
            .partitions
            .iter()
            .filter(|(number, partition)| {
                partition.status == PartitionStatus::Inactive
                    && !self.touched.contains(number)
                    && partition
                        .assignments
                        .values()
                        .filter(|zone_assignment| present(zone_assignment))
                        .count()
                        >= enough
            })
            .map(|(number, _)| *number)
            .take(missing)
            .collect();
        let capacity = MAX_PARTITIONS.saturating_sub(self.ring.partitions.len());
        let new = (missing - inactive.len()).min(capacity);
        for partition in inactive {
            self.push_once_per_partition(
                partition,
                RingCommand::Activate {
                    partition,
                    if_match: None,
                },
            );
        }
        if let Ok(count) = u32::try_from(new)
            && count > 0
        {
            self.push_command(RingCommand::Add(NewPartitions::Count(count.min(MAX_ADDED))));
        }
    }

    /// Plans the removal of `surplus` partitions: first pending ones, which are empty, then those whose owners are
    /// leaving, then the highest numbers. Always keeps one writable partition.
    fn remove_partitions(&mut self, live: &[(u32, &Partition)], surplus: usize) {
        let leaving = |partition: &Partition| {
            let owners = partition
                .assignments
                .values()
                .filter_map(|seat| seat.owner.as_ref());
            owners
                .filter(|owner| self.node_status(&owner.node) != Some(NodeStanding::Joined))
                .count()
        };
        let mut order: Vec<(bool, usize, u32)> = live
            .iter()
            .filter(|(number, _)| !self.touched.contains(number))
            .map(|(number, partition)| {
                let pending = partition.status == PartitionStatus::Pending;
                (pending, leaving(partition), *number)
            })
            .collect();
        order.sort_unstable();
        let mut active = live
            .iter()
            .filter(|(_, partition)| partition.status.is_writable())
            .count();
        for (pending, _, partition) in order.into_iter().rev().take(surplus) {
            let if_match = None;
            if pending {
                self.push_once_per_partition(
                    partition,
                    RingCommand::Remove {
                        partition,
                        abandon: false,
                        if_match,
                    },
                );
            } else if active > 1 {
                active -= 1;
                self.push_once_per_partition(
                    partition,
                    RingCommand::Deactivate {
                        partition,
                        if_match,
                    },
                );
            }
        }
    }

    /// Plans an owner for each partition in each zone.
    fn plan_partition_owners(&mut self) {
        let ring = self.ring;
        for (number, partition) in &ring.partitions {
            let taking = self.loads.keys();
            let zones: BTreeSet<Zone> = taking
                .chain(partition.assignments.keys())
                .cloned()
                .collect();
            for zone in zones {
                if let Some(wish) = self.plan_zone_owner(*number, partition, &zone) {
                    self.push_once_per_partition(*number, wish);
                    break;
                }
            }
        }
    }

    fn plan_zone_owner(
        &mut self,
        number: u32,
        partition: &Partition,
        zone: &Zone,
    ) -> Option<RingCommand> {
        if self.touched.contains(&number) {
            return None;
        }
        let inactive = partition.status == PartitionStatus::Inactive;
        let seat = partition.assignments.get(zone);
        let Some((seat, owner)) = seat.and_then(|seat| Some((seat, seat.owner.as_ref()?))) else {
            // An inactive partition gets no new writes, so a new owner would have no data.
            return if inactive {
                None
            } else {
                self.assign_to_least_loaded(number, zone)
            };
        };
        let heir = seat.next_owner.as_ref().map(|heir| &heir.node);
        let heir_fits = heir.is_some_and(|heir| self.is_eligible_owner(heir, zone));
        match self.node_status(&owner.node) {
            Some(NodeStanding::Joined | NodeStanding::Draining) if heir.is_some() => (!heir_fits)
                .then(|| RingCommand::CancelHandover {
                    partition: number,
                    zone: zone.clone(),
                    if_match: None,
                }),
            Some(NodeStanding::Joined) if self.is_eligible_owner(&owner.node, zone) => None,
            // Queries still read an inactive partition, so it too must move before its owner stops.
            Some(NodeStanding::Joined | NodeStanding::Draining) => {
                self.hand_over_to_least_loaded(number, zone)
            }
            Some(NodeStanding::Lost) if !self.is_reassignment_due(&owner.node) => None,
            Some(NodeStanding::Left | NodeStanding::Lost) | None => {
                if inactive && self.is_owned_outside_zone(partition, zone) {
                    return Some(RingCommand::Unassign {
                        partition: number,
                        zone: zone.clone(),
                        if_match: None,
                    });
                }
                match heir.filter(|_| heir_fits) {
                    Some(heir) => Some(RingCommand::Assign {
                        partition: number,
                        node: heir.clone(),
                        if_match: None,
                    }),
                    None => self.assign_to_least_loaded(number, zone),
                }
            }
        }
    }

    fn assign_to_least_loaded(&mut self, partition: u32, zone: &Zone) -> Option<RingCommand> {
        Some(RingCommand::Assign {
            partition,
            node: self.pick_least_loaded(zone)?,
            if_match: None,
        })
    }

    fn hand_over_to_least_loaded(&mut self, partition: u32, zone: &Zone) -> Option<RingCommand> {
        Some(RingCommand::HandOver {
            partition,
            to: self.pick_least_loaded(zone)?,
            if_match: None,
        })
    }

    /// Returns the eligible node with the fewest partitions in `zone`, and counts one more partition for that node.
    fn pick_least_loaded(&mut self, zone: &Zone) -> Option<NodeName> {
        let loads = self.loads.get_mut(zone)?;
        let (name, load) = loads.iter_mut().min_by_key(|(_, load)| **load)?;
        *load += 1;
        Some(name.clone())
    }

    /// Returns whether a joined or draining node owns the partition in a zone other than `zone`.
    fn is_owned_outside_zone(&self, partition: &Partition, zone: &Zone) -> bool {
        partition.assignments.iter().any(|(other, seat)| {
            let owner = seat.owner.as_ref();
            let standing = owner.and_then(|owner| self.node_status(&owner.node));
            other != zone && standing.is_some_and(NodeStanding::is_member)
        })
    }

    fn node_status(&self, node: &NodeName) -> Option<NodeStanding> {
        self.state.nodes.by_name.get(node).map(|node| node.status)
    }

    fn is_eligible_owner(&self, node: &NodeName, zone: &Zone) -> bool {
        let loads = self.loads.get(zone);
        loads.is_some_and(|loads| loads.contains_key(node))
    }

    /// Returns whether a lost node has been gone long enough for its partitions to be reassigned.
    fn is_reassignment_due(&self, node: &NodeName) -> bool {
        let found = self.state.nodes.by_name.get(node);
        let wait = self.ring.spec.reassign_after;
        found.is_none_or(|found| self.observed.is_version_unchanged_for(found.version, wait))
    }

    /// Plans to activate each pending partition and to remove each inactive one. Commands that come too early are
    /// filtered out later, when the plan is validated against the state.
    fn plan_status_changes(&mut self) {
        let ring = self.ring;
        for (number, partition) in &ring.partitions {
            let (partition, if_match) = match partition.status {
                PartitionStatus::Pending => (*number, None),
                PartitionStatus::Inactive => {
                    let command = RingCommand::Remove {
                        partition: *number,
                        abandon: false,
                        if_match: None,
                    };
                    if !self.touched.contains(number) {
                        self.push_command(command);
                    }
                    continue;
                }
                PartitionStatus::Active => continue,
            };
            let command = RingCommand::Activate {
                partition,
                if_match,
            };
            if !self.touched.contains(number) {
                self.push_command(command);
            }
        }
    }

    /// Plans handovers from nodes that have at least two more partitions than another node in their zone.
    fn rebalance(&mut self) {
        let zones: Vec<Zone> = self.loads.keys().cloned().collect();
        for zone in zones {
            let seats = self.ring.partitions.values();
            let moving = seats
                .filter_map(|partition| partition.assignments.get(&zone)?.next_owner.as_ref())
                .count();
            for _ in moving..MAX_CONCURRENT_HANDOVERS {
                let Some((partition, to)) = self.next_rebalancing_move(&zone) else {
                    break;
                };
                self.push_once_per_partition(
                    partition,
                    RingCommand::HandOver {
                        partition,
                        to,
                        if_match: None,
                    },
                );
            }
        }
    }

    fn next_rebalancing_move(&mut self, zone: &Zone) -> Option<(u32, NodeName)> {
        let loads = self.loads.get(zone)?;
        let (to, min_load) = loads.iter().min_by_key(|(_, load)| **load)?;
        let (to, min_load) = (to.clone(), *min_load);
        let overloaded = loads.iter().filter(|(_, load)| **load > min_load + 1);
        let mut overloaded: Vec<(usize, NodeName)> = overloaded
            .map(|(name, load)| (*load, name.clone()))
            .collect();
        overloaded.sort_unstable_by(|a, b| b.cmp(a));
        let (from, partition) = overloaded
            .into_iter()
            .find_map(|(_, name)| Some((name.clone(), self.movable_partition(zone, &name)?)))?;
        let loads = self.loads.get_mut(zone)?;
        *loads.get_mut(&from)? -= 1;
        *loads.get_mut(&to)? += 1;
        Some((partition, to))
    }

    /// Returns a partition that `node` owns in `zone` and can hand over: one that is not inactive, is not already being
    /// handed over, and has no other change in this plan.
    fn movable_partition(&self, zone: &Zone, node: &NodeName) -> Option<u32> {
        let mut partitions = self.ring.partitions.iter();
        let (number, _) = partitions.find(|(number, partition)| {
            let seat = partition.assignments.get(zone);
            let owned = seat.is_some_and(|seat| {
                let owner = seat.owner.as_ref();
                seat.next_owner.is_none() && owner.is_some_and(|owner| owner.node == *node)
            });
            owned && partition.status != PartitionStatus::Inactive && !self.touched.contains(number)
        })?;
        Some(*number)
    }
}

fn has_role_for_ring(purpose: RingKind, node: &Node) -> bool {
    node.profile
        .roles
        .iter()
        .any(|role| purpose.accepts_role(*role))
}
