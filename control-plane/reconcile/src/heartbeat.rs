//! Validated heartbeats, and their conversion from and to protobuf.

use takt_control_wire::takt::control::v1 as wire;
use takt_domain::OwnershipEpoch;
use takt_domain::nodes::{NameError, NodeInfo, NodeName, Role, Zone};
use takt_domain::ring::RingKind;

/// Maximum number of partitions whose progress one heartbeat can report: all partitions of the four rings.
const REPORTS_MAX: usize = 4 * takt_domain::ring::MAX_PARTITIONS;

/// A node's periodic message that it is alive, with details such as its address and the status of its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heartbeat {
    pub node: NodeName,
    pub incarnation: u64,
    /// Sequence number, which increases with each heartbeat of a process.
    pub sequence: u64,
    pub profile: NodeInfo,
    /// Whether the node is shutting down deliberately.
    pub leaving: bool,
    /// `Some(true)` asks the control plane to move the node's work to other nodes, and `Some(false)` to give it work
    /// again. `None` requests no change.
    pub drain: Option<bool>,
    pub reports: Vec<PartitionProgress>,
}

/// A node's progress on one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionProgress {
    pub ring: RingKind,
    pub partition: u32,
    pub epoch: OwnershipEpoch,
    /// Whether the node, as the partition's next owner, is ready to take over.
    pub ready: bool,
    /// Whether all of the partition's data is in the object store.
    pub flushed: bool,
}

/// Reason why a heartbeat was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HeartbeatError {
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("a heartbeat names a role or ring that this version does not support")]
    Unknown,
    #[error("a heartbeat reports {0} partitions, but the limit is {REPORTS_MAX}")]
    TooLong(usize),
    #[error("the maximum number of nodes is reached")]
    TooMany,
}

impl TryFrom<wire::Heartbeat> for Heartbeat {
    type Error = HeartbeatError;

    fn try_from(heartbeat: wire::Heartbeat) -> Result<Self, HeartbeatError> {
        if heartbeat.partitions.len() > REPORTS_MAX {
            return Err(HeartbeatError::TooLong(heartbeat.partitions.len()));
        }
        let roles = heartbeat.roles().map(role_from_wire).collect::<Option<_>>();
        let profile = NodeInfo {
            roles: roles.ok_or(HeartbeatError::Unknown)?,
            zone: Zone::new(&heartbeat.zone)?,
            build: heartbeat.build,
            feature_level: heartbeat.feature_level,
            address: heartbeat.address,
        };
        let reports = heartbeat
            .partitions
            .into_iter()
            .map(partition_progress_from_wire);
        Ok(Self {
            node: NodeName::new(&heartbeat.node)?,
            incarnation: heartbeat.incarnation,
            sequence: heartbeat.sequence,
            profile,
            leaving: heartbeat.leaving,
            drain: heartbeat.drain,
            reports: reports
                .collect::<Option<_>>()
                .ok_or(HeartbeatError::Unknown)?,
        })
    }
}

fn partition_progress_from_wire(report: wire::PartitionReport) -> Option<PartitionProgress> {
    Some(PartitionProgress {
        ring: ring_kind_from_wire(report.ring())?,
        partition: report.partition,
        epoch: OwnershipEpoch(report.epoch),
        ready: report.ready,
        flushed: report.flushed,
    })
}

impl Heartbeat {
    pub(crate) fn to_wire(&self) -> wire::Heartbeat {
        wire::Heartbeat {
            node: self.node.to_string(),
            incarnation: self.incarnation,
            roles: self
                .profile
                .roles
                .iter()
                .map(|role| role_to_wire(*role).into())
                .collect(),
            zone: self.profile.zone.to_string(),
            build: self.profile.build.clone(),
            feature_level: self.profile.feature_level,
            address: self.profile.address.clone(),
            revision: 0,
            leaving: self.leaving,
            drain: self.drain,
            partitions: self
                .reports
                .iter()
                .map(|report| wire::PartitionReport {
                    ring: ring_kind_to_wire(report.ring).into(),
                    partition: report.partition,
                    epoch: report.epoch.0,
                    ready: report.ready,
                    flushed: report.flushed,
                })
                .collect(),
            sequence: self.sequence,
        }
    }
}

fn role_from_wire(role: wire::NodeRole) -> Option<Role> {
    Role::ALL.into_iter().find(|it| role_to_wire(*it) == role)
}

fn role_to_wire(role: Role) -> wire::NodeRole {
    use wire::NodeRole as Wire;
    match role {
        Role::Control => Wire::Control,
        Role::Gateway => Wire::Gateway,
        Role::Distributor => Wire::Distributor,
        Role::Ingester => Wire::Ingester,
        Role::LiveStore => Wire::LiveStore,
        Role::BlockBuilder => Wire::BlockBuilder,
        Role::Querier => Wire::Querier,
        Role::QueryFrontend => Wire::QueryFrontend,
        Role::MetricsGenerator => Wire::MetricsGenerator,
        Role::Sampler => Wire::Sampler,
        Role::Worker => Wire::Worker,
    }
}

fn ring_kind_from_wire(ring: wire::RingPurpose) -> Option<RingKind> {
    RingKind::ALL
        .into_iter()
        .find(|it| ring_kind_to_wire(*it) == ring)
}

pub(crate) fn ring_kind_to_wire(purpose: RingKind) -> wire::RingPurpose {
    match purpose {
        RingKind::Ingest => wire::RingPurpose::Ingest,
        RingKind::Build => wire::RingPurpose::Build,
        RingKind::Generate => wire::RingPurpose::Generate,
        RingKind::Sample => wire::RingPurpose::Sample,
    }
}
