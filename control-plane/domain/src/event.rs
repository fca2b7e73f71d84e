//! The events of the control log.
//!
//! `api/proto/takt/control/log/v1` defines their stored format, its field numbers and the rules for changing it.

use derive_more::{Display, From};

use crate::{
    ResourceKey, access, cluster, decisions, jobs, ledger, licences, nodes, overrides, policies,
    ring, rules, tenants,
};

/// An immutable record of one change to the state.
#[derive(Debug, Clone, PartialEq, Eq, Display, From)]
pub enum Event {
    Tenant(tenants::Event),
    Override(overrides::Event),
    Ring(ring::Event),
    Policy(policies::Event),
    Decision(decisions::Event),
    Access(access::Event),
    Licence(licences::Event),
    Ledger(ledger::Event),
    Job(jobs::Event),
    Node(nodes::Event),
    Cluster(cluster::Event),
    Rule(rules::Event),
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn affected_resource(&self) -> ResourceKey {
        match self {
            Self::Tenant(event) => event.affected_resource(),
            Self::Override(event) => event.affected_resource(),
            Self::Ring(event) => event.affected_resource(),
            Self::Policy(event) => event.affected_resource(),
            Self::Decision(event) => event.affected_resource(),
            Self::Access(event) => event.affected_resource(),
            Self::Licence(event) => event.affected_resource(),
            Self::Ledger(event) => event.affected_resource(),
            Self::Job(event) => event.affected_resource(),
            Self::Node(event) => event.affected_resource(),
            Self::Cluster(event) => event.affected_resource(),
            Self::Rule(event) => event.affected_resource(),
        }
    }

    /// Returns the keys of the resources that the event may change. For a kind that can have many named resources,
    /// such as credits, a key with an empty name stands for all of them.
    #[must_use]
    pub fn changed_resources(&self) -> Vec<ResourceKey> {
        match self {
            Self::Ring(event) => event.changed_resources(),
            Self::Decision(event) => event.changed_resources(),
            Self::Access(event) => event.changed_resources(),
            Self::Ledger(event) => event.changed_resources(),
            Self::Cluster(event) => event.changed_resources(),
            Self::Rule(event) => event.changed_resources(),
            Self::Tenant(_)
            | Self::Override(_)
            | Self::Policy(_)
            | Self::Licence(_)
            | Self::Job(_)
            | Self::Node(_) => vec![self.affected_resource()],
        }
    }
}
