//! Stored form of rings, which record the nodes that own each partition.

use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::nodes::Zone;
use takt_domain::ring::{
    Event, Partition, PartitionOwner, PartitionStatus, Ring, RingChange, RingKind, RingSettings,
    Rings, ZoneAssignment,
};

use super::DecodeError;
use super::mapping::{Row, Stored, field, message, names, required, row};

/// Implements `Stored` for ring events. Each event becomes a message with the event's fields and the ring it concerns.
macro_rules! changes {
    ($($change:ident = $kind:ident($message:ident) { $($field:ident),* })*) => {
        impl Stored<stored::RingEvent> for Event {
            fn to_stored(&self) -> stored::RingEvent {
                use stored::ring_event::Event as Kind;
                let ring = self.ring.to_stored();
                let event = match &self.change {
                    $(RingChange::$change { $($field),* } => Kind::$kind(stored::$message {
                        ring,
                        $($field: $field.to_stored()),*
                    }),)*
                };
                stored::RingEvent { event: Some(event) }
            }

            fn from_stored(event: stored::RingEvent) -> Result<Self, DecodeError> {
                use stored::ring_event::Event as Kind;
                let (ring, change) = match event.event.ok_or(DecodeError::UnknownKind)? {
                    $(Kind::$kind(event) => (event.ring, RingChange::$change {
                        $($field: field(stringify!($field), event.$field)?),*
                    }),)*
                };
                let ring = field("ring", ring)?;
                Ok(Self { ring, change })
            }
        }
    };
}

changes! {
    Configured = Configured(RingConfigured) { spec }
    Added = PartitionAdded(PartitionAdded) { partition }
    Activated = PartitionActivated(PartitionActivated) { partition }
    Deactivated = PartitionDeactivated(PartitionDeactivated) { partition }
    Removed = PartitionRemoved(PartitionRemoved) { partition, abandoned }
    Assigned = OwnerAssigned(OwnerAssigned) { partition, zone, node, epoch, replaced }
    Unassigned = OwnerUnassigned(OwnerUnassigned) { partition, zone, node, epoch }
    HandoverStarted = HandoverStarted(HandoverStarted) { partition, zone, from, to, epoch }
    HandoverCompleted = HandoverCompleted(HandoverCompleted) { partition, zone, from, to, epoch }
    HandoverCancelled = HandoverCancelled(HandoverCancelled) { partition, zone, to, epoch }
    Flushed = PartitionFlushed(PartitionFlushed) { partition, zone, node, epoch }
}

names! { RingKind = RingPurpose { Ingest, Build, Generate, Sample } }
names! { PartitionStatus = PartitionStanding { Pending, Active, Inactive } }

message! { Rings = Rings { ; by_purpose = rings } }
row! { Ring, ring: RingKind = Ring { spec, version, epoch, partitions } }
row! { Partition, partition: u32 = Partition { since, created_at, version; status = standing, assignments = seats } }
row! { ZoneAssignment, zone: Zone = Seat { owner, flushed_at; next_owner = heir } }
message! { PartitionOwner = Holder { node, epoch, since } }
message! {
    RingSettings = RingSpec {
        partitions, per_node, min_owners;
        min_wait = min_wait_nanoseconds,
        lookback = lookback_nanoseconds,
        reassign_after = reassign_after_nanoseconds
    }
}
