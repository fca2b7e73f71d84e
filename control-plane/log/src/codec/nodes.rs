//! Stored form of nodes and their leases.

use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::nodes::{
    Event, LeaseName, Node, NodeInfo, NodeLease, NodeName, NodeStatus, Nodes, Role,
};

use super::DecodeError;
use super::mapping::{Row, Stored, field, message, names, required, row, variants};

variants! { Event = NodeEvent { event: node_event::Event } {
    Joined = NodeJoined { node, incarnation, profile }
    Updated = NodeUpdated { node, incarnation, profile }
    Drained = NodeDrained { node }
    Resumed = NodeResumed { node }
    Left = NodeLeft { node, incarnation }
    Lost = NodeLost { node, incarnation, last_heard }
    Forgotten = NodeForgotten { node }
    LeaseGranted = LeaseGranted { lease, node, incarnation, fence }
    LeaseReleased = LeaseReleased { lease, node, fence }
    LeaseLost = LeaseLost { lease, node, fence }
} }

message! { Nodes = Nodes { leases, fence; by_name = nodes } }
row! { Node, node: NodeName = Node { incarnation, profile, since, joined_at, version; status = standing } }
row! { NodeLease, lease: LeaseName = StoredLease { node, incarnation, fence, granted_at, version } }
message! { NodeInfo = NodeProfile { roles, zone, build, feature_level, address } }
names! {
    Role = StoredNodeRole {
        Control, Gateway, Distributor, Ingester, LiveStore, BlockBuilder, Querier, QueryFrontend, MetricsGenerator,
        Sampler, Worker
    }
}
names! { NodeStatus = NodeStanding { Joined, Draining, Left, Lost } }
