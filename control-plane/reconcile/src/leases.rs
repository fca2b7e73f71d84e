//! Derives a node's leases from the state.

use std::time::Duration;

use takt_control_wire::takt::control::v1 as wire;
use takt_control_wire::takt::control::v1::lease::Lease;
use takt_domain::State;
use takt_domain::nodes::{NodeName, NodeStatus};
use takt_domain::ring::PartitionOwner;

use crate::heartbeat::ring_kind_to_wire;

/// Returns the response to a node's heartbeat: the leases that the node holds, on partitions and on named tasks.
/// Returns `None` if the node has not joined, has left or is lost, or if `incarnation` is not its current process.
#[must_use]
pub fn node_leases(
    state: &State,
    node: &NodeName,
    incarnation: u64,
    sequence: u64,
    ttl: Duration,
) -> Option<wire::Leases> {
    let found = state.nodes.by_name.get(node)?;
    if found.incarnation != incarnation || !found.status.is_member() {
        return None;
    }
    let partitions = partition_leases(state, node).map(Lease::Partition);
    let named = state
        .nodes
        .leases
        .iter()
        .filter(|(_, lease)| lease.node == *node)
        .map(|(name, lease)| {
            Lease::Named(wire::NamedLease {
                name: name.to_string(),
                fence: lease.fence.0,
            })
        });
    Some(wire::Leases {
        node: node.to_string(),
        incarnation,
        ttl_milliseconds: u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX),
        revision: state.revision.0,
        draining: found.status == NodeStatus::Draining,
        leases: partitions
            .chain(named)
            .map(|lease| wire::Lease { lease: Some(lease) })
            .collect(),
        sequence,
    })
}

fn partition_leases<'a>(
    state: &'a State,
    node: &'a NodeName,
) -> impl Iterator<Item = wire::PartitionLease> + 'a {
    let owned_epoch = move |holder: &Option<PartitionOwner>| {
        let holder = holder.as_ref().filter(|holder| holder.node == *node);
        holder.map(|holder| holder.epoch.0)
    };
    state
        .ring
        .by_purpose
        .iter()
        .flat_map(move |(purpose, ring)| {
            ring.partitions.iter().flat_map(move |(number, partition)| {
                partition.assignments.values().flat_map(move |seat| {
                    let lease = move |epoch, heir| wire::PartitionLease {
                        ring: ring_kind_to_wire(*purpose).into(),
                        partition: *number,
                        epoch,
                        heir,
                        writable: partition.status.is_writable(),
                    };
                    let owned = owned_epoch(&seat.owner).map(|epoch| lease(epoch, false));
                    let to_come = owned_epoch(&seat.next_owner).map(|epoch| lease(epoch, true));
                    owned.into_iter().chain(to_come)
                })
            })
        })
}
