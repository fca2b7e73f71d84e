//! Stored form of the metadata of the files that record sampling decisions. The API uses the same messages.

use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::decisions::{
    DecisionFileEntry as Kept, DecisionFileIndex, DecisionFileMeta, DecisionFileRegistry, Event,
    FileRetirementReason, OffsetRange, PolicyTraceCounts, SamplingOutcomeCounts,
    TraceIdSetEncoding,
};
use takt_model::{Revision, TenantId, TimeRange, UnixNano};

use super::DecodeError;
use super::mapping::{Stored, field, message, names, required, variants};

variants! { Event = DecisionEvent { event: decision_event::Event } {
    Registered = SegmentRegistered { tenant, segment }
    Superseded = SegmentsSuperseded { tenant, replaced, by }
    Retired = SegmentRetired { tenant, segment, reason }
    Forgotten = SegmentForgotten { tenant, segment }
    Cleared = SegmentsCleared { tenant }
} }

variants! { TraceIdSetEncoding = IdFilter { filter: id_filter::Filter } {
    None = NoIds {}
    Exact = ExactIds {}
    Hashed = HashedIds { hash_bits, seed }
    Xor = XorFilter { fingerprint_bits, seed }
    BinaryFuse = BinaryFuseFilter { fingerprint_bits, seed }
    Bloom = BloomFilter { bits, hashes, seed }
    Cuckoo = CuckooFilter { fingerprint_bits, bucket, seed }
    Derived = DerivedIds {}
} }
required! { TraceIdSetEncoding = IdFilter }

message! { OffsetRange = OffsetRange { partition, from, to } }
message! { PolicyTraceCounts = PolicyCount { policy, matched, decided } }
message! { Kept = StoredSegment { segment, registered_at, retired, version } }
names! { FileRetirementReason = RetireReason { Expired, Superseded, Asked } }

impl Stored<Option<stored::SegmentSpec>> for DecisionFileMeta {
    fn to_stored(&self) -> Option<stored::SegmentSpec> {
        Some(stored::SegmentSpec {
            id: self.id.to_stored(),
            node: self.node.to_stored(),
            epoch: self.epoch,
            ranges: self.ranges.iter().map(Stored::to_stored).collect(),
            traces_from: self.traces.start.to_stored(),
            traces_to: self.traces.end.to_stored(),
            decided_from: self.decided.start.to_stored(),
            decided_to: self.decided.end.to_stored(),
            policies_from: self.policy_versions.0.to_stored(),
            policies_to: self.policy_versions.1.to_stored(),
            kept: self.counts.kept,
            dropped: self.counts.dropped,
            discarded: self.counts.discarded,
            policies: self.policies.iter().map(Stored::to_stored).collect(),
            path: self.path.to_string(),
            bytes: self.bytes,
            format: self.format,
            kept_filter: self.kept.to_stored(),
            dropped_filter: self.dropped.to_stored(),
            expires_at: self.expires_at.to_stored(),
        })
    }

    fn from_stored(segment: Option<stored::SegmentSpec>) -> Result<Self, DecodeError> {
        let segment = segment.ok_or(DecodeError::Missing(""))?;
        let times = |start, end| TimeRange {
            start: UnixNano(start),
            end: UnixNano(end),
        };
        Ok(Self {
            id: field("segment.id", segment.id)?,
            node: field("node", segment.node)?,
            epoch: segment.epoch,
            ranges: field::<Vec<OffsetRange>, _>("ranges", segment.ranges)?.into(),
            traces: times(segment.traces_from, segment.traces_to),
            decided: times(segment.decided_from, segment.decided_to),
            policy_versions: (
                Revision(segment.policies_from),
                Revision(segment.policies_to),
            ),
            counts: SamplingOutcomeCounts {
                kept: segment.kept,
                dropped: segment.dropped,
                discarded: segment.discarded,
            },
            policies: field::<Vec<PolicyTraceCounts>, _>("policies", segment.policies)?.into(),
            path: segment.path.into(),
            bytes: segment.bytes,
            format: segment.format,
            kept: field("kept_filter", segment.kept_filter)?,
            dropped: field("dropped_filter", segment.dropped_filter)?,
            expires_at: field("expires_at", segment.expires_at)?,
        })
    }
}

impl Stored<stored::Retirement> for (FileRetirementReason, UnixNano) {
    fn to_stored(&self) -> stored::Retirement {
        stored::Retirement {
            reason: self.0.to_stored(),
            at: self.1.to_stored(),
        }
    }

    fn from_stored(retirement: stored::Retirement) -> Result<Self, DecodeError> {
        let reason = field("reason", retirement.reason)?;
        Ok((reason, UnixNano(retirement.at)))
    }
}

impl Stored<stored::Decisions> for DecisionFileRegistry {
    fn to_stored(&self) -> stored::Decisions {
        let tenants = self.tenants();
        let tenants = tenants.map(|(tenant, index)| stored::StoredSegments {
            tenant: tenant.to_stored(),
            segments: index.entries().map(Stored::to_stored).collect(),
            version: index.version.to_stored(),
        });
        stored::Decisions {
            tenants: tenants.collect(),
        }
    }

    fn from_stored(decisions: stored::Decisions) -> Result<Self, DecodeError> {
        let tenants = decisions.tenants.into_iter().map(|stored| {
            let rows: Vec<Kept> = field("segments", stored.segments)?;
            let index = DecisionFileIndex::from_entries(rows, Revision(stored.version));
            Ok((field("tenant", stored.tenant)?, index))
        });
        let tenants = tenants.collect::<Result<Vec<(TenantId, _)>, DecodeError>>()?;
        Ok(Self::from_indexes(tenants))
    }
}
