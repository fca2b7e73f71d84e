//! The processes of a cluster, and which of them keep a tenant's recent spans (ADR 56).

use takt_model::{TenantId, UnixNano};
use takt_policy::shards::{self, Partition, Standing};
use takt_wire::takt::admin::v1::{Lease, Node, NodeState, Resource, row::Row};

use crate::View;
use crate::access::shown;

/// The role of a process whose recent spans the others ask for.
const LIVE_STORE: &str = "live_store";

/// A process of the cluster that is there, as far as the control plane knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub node: String,
    /// What traces, blocks and tenants are weighed against; it follows from the name.
    pub number: u32,
    pub zone: String,
    /// Its port for other nodes, as `host:port`.
    pub address: String,
    /// It takes nothing new.
    pub is_draining: bool,
}

impl Member {
    pub(crate) fn of(node: &Node) -> Option<Self> {
        let is_there = matches!(node.state(), NodeState::Joined | NodeState::Draining);
        (is_there && node.roles.iter().any(|role| role == LIVE_STORE)).then(|| Self {
            node: node.node.clone(),
            number: shards::number_of(&node.node),
            zone: node.zone.clone(),
            address: node.address.clone(),
            is_draining: node.state() == NodeState::Draining,
        })
    }
}

impl View {
    /// The numbers of the members that a tenant's traces are spread over, of those that `may` have them.
    #[must_use]
    pub fn homes(&self, tenant: &TenantId, may: impl Fn(&Member) -> bool) -> Vec<u32> {
        let members = self.members.iter().filter(|it| !it.is_draining && may(it));
        let partitions = members.map(|member| Partition {
            number: member.number,
            standing: Standing::Active,
            since: UnixNano(0),
            flushed: false,
        });
        let size = u32::try_from(self.limits(tenant).shard_size).unwrap_or(0);
        shards::shard_of_tenant(partitions, tenant, size)
    }

    /// The named leases that a node holds.
    #[must_use]
    pub fn leases_of(&self, node: &str) -> Vec<Lease> {
        let held = self
            .rows
            .of(Resource::Lease)
            .filter_map(|(_, row)| match shown(row) {
                Ok(Some(Row::Lease(lease))) if lease.node == node => Some(lease),
                _ => None,
            });
        held.collect()
    }
}
