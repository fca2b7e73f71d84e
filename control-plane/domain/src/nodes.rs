//! The nodes of a cluster, and their exclusive leases.
//!
//! A node stays joined while it sends heartbeats. The log does not record heartbeats, only the resulting changes of
//! status. A node's name outlives its process: a restart is a new incarnation of the same node. A restarted node keeps
//! its partitions, but its named leases end with the process that held them.

mod apply;
mod name;
mod rules;

use std::collections::BTreeSet;
use std::sync::Arc;

use derive_more::Display;
use takt_model::{Revision, UnixNano, named};

use crate::RejectionKind::{Conflict, Invalid, NotFound};
use crate::describe::role_names;
use crate::details::rejections;
use crate::{FencingToken, Map, ResourceKey, ResourceKind};

pub(crate) use apply::apply_event;
pub use name::{LeaseName, NameError, NodeName, Zone};
pub(crate) use rules::decide;

pub const MAX_NODES: usize = 10_000;
pub const MAX_LEASES: usize = 100_000;
pub const MAX_BUILD_BYTES: usize = 128;
pub const MAX_ADDRESS_BYTES: usize = 256;

/// All known nodes and the leases that they hold.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Nodes {
    pub by_name: Map<NodeName, Arc<Node>>,
    pub leases: Map<LeaseName, Arc<NodeLease>>,
    /// The highest fencing token issued.
    pub fence: FencingToken,
}

/// The current state of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// Identifies the node's current process. A later process normally has a higher number.
    pub incarnation: u64,
    pub profile: NodeInfo,
    pub status: NodeStatus,
    /// Time at which the node entered its current status.
    pub since: UnixNano,
    /// Time at which the current process joined.
    pub joined_at: UnixNano,
    /// Revision of the last change.
    pub version: Revision,
}

/// The details that a process reports about itself when it joins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeInfo {
    pub roles: BTreeSet<Role>,
    pub zone: Zone,
    /// The version of the process's binary.
    pub build: String,
    /// The highest [feature level](crate::cluster) that the process supports.
    pub feature_level: u32,
    /// The `host:port` address at which other nodes reach the process.
    pub address: String,
}

named! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Role {
        Control => "control",
        Gateway => "gateway",
        Distributor => "distributor",
        Ingester => "ingester",
        LiveStore => "live_store",
        BlockBuilder => "block_builder",
        Querier => "querier",
        QueryFrontend => "query_frontend",
        MetricsGenerator => "metrics_generator",
        Sampler => "sampler",
        Worker => "worker",
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NodeStatus {
    Joined,
    /// The node hands over its work and accepts no new work.
    Draining,
    /// The node left the cluster deliberately.
    Left,
    /// The node stopped sending heartbeats.
    Lost,
}

impl NodeStatus {
    /// Returns whether the node is joined or draining.
    #[must_use]
    pub fn is_member(self) -> bool {
        match self {
            Self::Joined | Self::Draining => true,
            Self::Left | Self::Lost => false,
        }
    }
}

/// The exclusive right of one process to do a named piece of work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeLease {
    pub node: NodeName,
    pub incarnation: u64,
    pub fence: FencingToken,
    pub granted_at: UnixNano,
    pub version: Revision,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Registers a process as a node, or updates the node's details, such as its address and roles.
    Join {
        node: NodeName,
        incarnation: u64,
        profile: NodeInfo,
    },
    /// Tells a node to hand over its work and accept no new work.
    Drain {
        node: NodeName,
        if_match: Option<Revision>,
    },
    /// Lets a draining node accept work again.
    Resume {
        node: NodeName,
        if_match: Option<Revision>,
    },
    /// Records that a process is leaving the cluster.
    Leave { node: NodeName, incarnation: u64 },
    /// Marks a node as lost, because its process has sent no heartbeat for too long.
    MarkLost {
        node: NodeName,
        incarnation: u64,
        last_heard: UnixNano,
    },
    /// Removes a node that has left or is lost, and owns no partitions.
    Forget {
        node: NodeName,
        if_match: Option<Revision>,
    },
    Grant {
        lease: LeaseName,
        node: NodeName,
        incarnation: u64,
    },
    Release {
        lease: LeaseName,
        node: NodeName,
        fence: FencingToken,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Event {
    #[display("Node {node} has the roles {}", role_names(profile))]
    Joined {
        node: NodeName,
        incarnation: u64,
        profile: NodeInfo,
    },
    #[display("Node {node} has the roles {}", role_names(profile))]
    Updated {
        node: NodeName,
        incarnation: u64,
        profile: NodeInfo,
    },
    #[display("Node {node} is draining: it hands over its work and accepts no new work")]
    Drained { node: NodeName },
    #[display("Node {node} accepts work again")]
    Resumed { node: NodeName },
    #[display("Node {node} has left the cluster")]
    Left { node: NodeName, incarnation: u64 },
    #[display("Node {node} is lost: it stopped sending heartbeats")]
    Lost {
        node: NodeName,
        incarnation: u64,
        last_heard: UnixNano,
    },
    #[display("Node {node} is removed from the node list")]
    Forgotten { node: NodeName },
    #[display("Node {node} has the lease {lease}")]
    LeaseGranted {
        lease: LeaseName,
        node: NodeName,
        incarnation: u64,
        fence: FencingToken,
    },
    #[display("Node {node} gives back the lease {lease}")]
    LeaseReleased {
        lease: LeaseName,
        node: NodeName,
        fence: FencingToken,
    },
    /// A lease ended because the process that held it left, was lost or was replaced.
    #[display("Node {node} loses the lease {lease}")]
    LeaseLost {
        lease: LeaseName,
        node: NodeName,
        fence: FencingToken,
    },
}

rejections! {
    pub enum NodeError;

    #[error("node `{0}` is unknown")]
    Unknown(NodeName) => NotFound.into_field_details("node", "NODE_UNKNOWN"),
    #[error("the limit of {max} nodes is reached; first remove (forget) nodes that have left", max = MAX_NODES)]
    TooMany => Conflict.into_details("NODE_TOO_MANY"),
    #[error("a node needs at least one role")]
    NoRole => Invalid.into_field_details("roles", "NODE_NO_ROLE"),
    #[error("the node's build version is {0} bytes long, but the limit is {max}", max = MAX_BUILD_BYTES)]
    BuildTooLong(usize) => Invalid.into_field_details("build", "NODE_BUILD_TOO_LONG"),
    #[error("the address is {0} bytes long, but the limit is {max}", max = MAX_ADDRESS_BYTES)]
    AddressTooLong(usize) => Invalid.into_field_details("address", "NODE_ADDRESS_TOO_LONG"),
    #[error("node `{node}` has joined the cluster again, so requests from its earlier run (incarnation `{asked}`) are rejected; its current run is incarnation `{current}`")]
    Superseded {
        node: NodeName,
        asked: u64,
        current: u64,
    } => Conflict.into_field_details("incarnation", "NODE_SUPERSEDED"),
    #[error("node `{0}` has left the cluster or is lost")]
    Gone(NodeName) => Conflict.into_field_details("node", "NODE_GONE"),
    #[error("node `{0}` is still active; drain and stop it first")]
    Present(NodeName) => Conflict.into_field_details("node", "NODE_PRESENT"),
    #[error("node `{node}` still owns partition `{partition}`; wait until the partition is reassigned")]
    HoldsPartition { node: NodeName, partition: String } => Conflict.into_field_details("node", "NODE_HOLDS_PARTITION"),
    #[error("node `{0}` is draining and accepts no new work")]
    Draining(NodeName) => Conflict.into_field_details("node", "NODE_DRAINING"),
    #[error("lease `{lease}` is held by node `{holder}`")]
    LeaseTaken { lease: LeaseName, holder: NodeName } => Conflict.into_field_details("lease", "LEASE_TAKEN"),
    #[error("no node holds lease `{0}`")]
    LeaseUnknown(LeaseName) => NotFound.into_field_details("lease", "LEASE_UNKNOWN"),
    #[error("fencing token `{asked}` is no longer valid for lease `{lease}`; the current token is `{current}`")]
    LeaseFenced {
        lease: LeaseName,
        asked: FencingToken,
        current: FencingToken,
    } => Conflict.into_field_details("fence", "LEASE_FENCED"),
    #[error("the limit of {max} leases is reached", max = MAX_LEASES)]
    TooManyLeases => Conflict.into_details("LEASE_TOO_MANY"),
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn affected_resource(&self) -> ResourceKey {
        match self {
            Self::Joined { node, .. }
            | Self::Updated { node, .. }
            | Self::Drained { node }
            | Self::Resumed { node }
            | Self::Left { node, .. }
            | Self::Lost { node, .. }
            | Self::Forgotten { node } => ResourceKey::named(ResourceKind::Node, node.as_str()),
            Self::LeaseGranted { lease, .. }
            | Self::LeaseReleased { lease, .. }
            | Self::LeaseLost { lease, .. } => {
                ResourceKey::named(ResourceKind::Lease, lease.as_str())
            }
        }
    }
}
