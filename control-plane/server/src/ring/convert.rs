//! Converts rings and partitions to and from API messages.

use std::time::Duration;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::nodes::Zone;
use takt_domain::ring::{Partition, PartitionOwner, PartitionStatus, Ring, RingKind, RingSettings};
use tonic::Status;

use crate::errors::invalid_argument;

pub(super) fn parse_ring_kind(ring: i32) -> Result<RingKind, Status> {
    let is_meant = |purpose: &RingKind| i32::from(ring_kind_to_wire(*purpose)) == ring;
    let text = "specify a ring: `ingest`, `build`, `generate` or `sample`";
    let found = RingKind::ALL.into_iter().find(is_meant);
    found.ok_or_else(|| invalid_argument("RING_MISSING", text))
}

fn ring_kind_to_wire(purpose: RingKind) -> wire::RingPurpose {
    match purpose {
        RingKind::Ingest => wire::RingPurpose::Ingest,
        RingKind::Build => wire::RingPurpose::Build,
        RingKind::Generate => wire::RingPurpose::Generate,
        RingKind::Sample => wire::RingPurpose::Sample,
    }
}

pub(super) fn parse_zone(text: &str) -> Result<Zone, Status> {
    Zone::new(text).map_err(|error| invalid_argument("ZONE_INVALID", error.to_string()))
}

pub(super) fn spec_from_wire(spec: wire::RingSpec) -> RingSettings {
    let default = RingSettings::default();
    let or = |number, default| if number == 0 { default } else { number };
    let wait = |millis: Option<u64>, default| millis.map_or(default, Duration::from_millis);
    RingSettings {
        partitions: spec.partitions,
        per_node: or(spec.per_node, default.per_node),
        min_owners: or(spec.min_owners, default.min_owners),
        min_wait: wait(spec.min_wait_milliseconds, default.min_wait),
        lookback: wait(spec.lookback_milliseconds, default.lookback),
        reassign_after: wait(spec.reassign_after_milliseconds, default.reassign_after),
    }
}

fn spec_to_wire(spec: &RingSettings) -> wire::RingSpec {
    let wait = |wait: Duration| u64::try_from(wait.as_millis()).ok();
    wire::RingSpec {
        partitions: spec.partitions,
        per_node: spec.per_node,
        min_owners: spec.min_owners,
        min_wait_milliseconds: wait(spec.min_wait),
        lookback_milliseconds: wait(spec.lookback),
        reassign_after_milliseconds: wait(spec.reassign_after),
    }
}

pub(super) fn ring_to_wire(purpose: RingKind, ring: &Ring) -> wire::Ring {
    let count = |standing| {
        let partitions = ring.partitions.values();
        let count = partitions.filter(|found| found.status == standing).count();
        u32::try_from(count).unwrap_or(u32::MAX)
    };
    wire::Ring {
        ring: ring_kind_to_wire(purpose).into(),
        spec: Some(spec_to_wire(&ring.spec)),
        pending: count(PartitionStatus::Pending),
        active: count(PartitionStatus::Active),
        inactive: count(PartitionStatus::Inactive),
        epoch: ring.epoch.0,
        version: ring.version.0,
    }
}

pub(super) fn status_to_wire(status: PartitionStatus) -> wire::PartitionState {
    match status {
        PartitionStatus::Pending => wire::PartitionState::Pending,
        PartitionStatus::Active => wire::PartitionState::Active,
        PartitionStatus::Inactive => wire::PartitionState::Inactive,
    }
}

pub(super) fn partition_to_wire(
    purpose: RingKind,
    number: u32,
    partition: &Partition,
) -> wire::Partition {
    let seats = partition
        .assignments
        .iter()
        .map(|(zone, seat)| wire::PartitionSeat {
            zone: zone.to_string(),
            owner: seat.owner.as_ref().map(owner_to_wire),
            heir: seat.next_owner.as_ref().map(owner_to_wire),
            flushed_at: seat.flushed_at.unwrap_or_default().0,
        });
    wire::Partition {
        ring: ring_kind_to_wire(purpose).into(),
        partition: number,
        state: status_to_wire(partition.status).into(),
        since: partition.since.0,
        created_at: partition.created_at.0,
        seats: seats.collect(),
        flushed: partition.is_flushed(),
        version: partition.version.0,
    }
}

fn owner_to_wire(holder: &PartitionOwner) -> wire::PartitionHolder {
    wire::PartitionHolder {
        node: holder.node.to_string(),
        epoch: holder.epoch.0,
        since: holder.since.0,
    }
}
