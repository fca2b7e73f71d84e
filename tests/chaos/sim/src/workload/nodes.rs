//! Nodes, their leases, and partitions of the ring.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::SmallRng;
use takt_domain::nodes::{self, LeaseName, NodeInfo, NodeName, Role, Zone};
use takt_domain::ring::{self, NewPartitions, RingCommand, RingKind};
use takt_domain::{Command, FencingToken, State};
use takt_model::UnixNano;

use super::tenants::random_if_match;
use crate::plan::pick;

const NODES: u32 = 4;

pub(crate) fn random_node_name(rng: &mut SmallRng) -> NodeName {
    let number = rng.random_range(0..NODES);
    NodeName::new(&format!("worker-{number}")).expect("legal")
}

fn random_zone(rng: &mut SmallRng) -> Zone {
    Zone::new(pick::<&str>(rng, &["a", "b"])).expect("legal")
}

pub(crate) fn node_command(rng: &mut SmallRng, known: &State) -> Command {
    let node = random_node_name(rng);
    let row = known.nodes.by_name.get(&node);
    let incarnation = row.map_or(1, |row| row.incarnation);
    let if_match = random_if_match(rng, row.map(|row| row.version));
    let lease = LeaseName::new(pick::<&str>(rng, &["index/a", "index/b"])).expect("legal");
    let command = match rng.random_range(0..12) {
        0..4 => nodes::Command::Join {
            node,
            incarnation: incarnation + rng.random_range(0..2),
            profile: random_profile(rng),
        },
        4 => nodes::Command::Drain { node, if_match },
        5 => nodes::Command::Resume { node, if_match },
        6 => nodes::Command::Leave { node, incarnation },
        7 => nodes::Command::MarkLost {
            node,
            incarnation,
            last_heard: UnixNano(0),
        },
        8 => nodes::Command::Forget { node, if_match },
        9..11 => nodes::Command::Grant {
            lease,
            node,
            incarnation,
        },
        _ => {
            let held = known.nodes.leases.get(&lease);
            let fence = held.map_or(FencingToken(1), |held| held.fence);
            nodes::Command::Release { lease, node, fence }
        }
    };
    command.into()
}

fn random_profile(rng: &mut SmallRng) -> NodeInfo {
    NodeInfo {
        roles: BTreeSet::from([Role::Ingester, Role::Worker]),
        zone: random_zone(rng),
        build: "1.0".into(),
        feature_level: u32::MAX,
        address: "worker:7000".into(),
    }
}

pub(crate) fn ring_command(rng: &mut SmallRng, known: &State) -> Command {
    let ring = RingKind::Ingest;
    let row = known.ring.by_purpose.get(&ring);
    let partition = rng.random_range(0..4);
    let version = row.and_then(|row| Some(row.partitions.get(&partition)?.version));
    let condition = random_if_match(rng, version);
    let action = match rng.random_range(0..12) {
        0..2 => RingCommand::Configure {
            spec: ring::RingSettings {
                partitions: Some(rng.random_range(1..5)),
                per_node: 1,
                min_owners: 1,
                min_wait: Duration::ZERO,
                lookback: Duration::from_secs(60),
                reassign_after: Duration::from_secs(60),
            },
            if_match: random_if_match(rng, row.map(|row| row.version)),
        },
        2..5 => RingCommand::Add(NewPartitions::Number(partition)),
        5..8 => RingCommand::Assign {
            partition,
            node: random_node_name(rng),
            if_match: condition,
        },
        8 => RingCommand::Activate {
            partition,
            if_match: condition,
        },
        9 => RingCommand::Deactivate {
            partition,
            if_match: condition,
        },
        10 => RingCommand::Unassign {
            partition,
            zone: random_zone(rng),
            if_match: condition,
        },
        _ => RingCommand::Remove {
            partition,
            abandon: true,
            if_match: condition,
        },
    };
    ring::Command { ring, action }.into()
}
