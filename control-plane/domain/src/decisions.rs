//! The segments of the decision index, which record where sampling decisions are stored.
//!
//! The decisions themselves are not in the control plane. A sampler writes an object for a range of the journal and
//! registers it as a segment. Each offset of a partition is in at most one live segment of a tenant, so no decision
//! counts twice. Compaction replaces several segments with one. A segment that is no longer in use is retired, and
//! stays listed until a worker has deleted its object.
//!
//! Takt's own segments are index partitions (ADR 89). They cover no offsets, and are removed without being retired.
//!
//! The state holds only the metadata needed to find a segment. The number of segments per tenant is limited, and
//! compaction keeps a tenant below that limit.

mod fold;
mod index;
mod rules;
mod segment;

use std::ops::Bound;

use derive_more::Display;
use imbl::OrdSet;
use takt_model::{Revision, TenantId, TimeRange, UnixNano};

use crate::Kind::{Conflict, Invalid, NotFound};
use crate::details::rejections;
use crate::{Map, Resource, Subject};

pub(crate) use fold::evolve;
pub use index::{Index, Row};
pub(crate) use rules::{decide, farewell};
pub use rules::{due, unregistered};
pub use segment::{
    Counts, Filter, Flaw, MAX_PATH_BYTES, MAX_POLICIES, MAX_RANGES, OffsetRange, PolicyCount,
    Segment, SegmentId,
};

/// Maximum number of live segments per tenant.
pub const MAX_LIVE: usize = 2048;
/// Maximum number of live and retired segments per tenant.
pub const MAX_SEGMENTS: usize = 8192;
/// Maximum number of segments in one command.
pub const MAX_AT_ONCE: usize = 1024;

/// The decision segments of all tenants.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decisions {
    tenants: Map<TenantId, Index>,
    /// Live segments, ordered by expiry time. Derived from `tenants`.
    expiring: OrdSet<(UnixNano, TenantId, SegmentId)>,
    /// Retired segments, ordered by retirement time. Derived from `tenants`.
    retired: OrdSet<(UnixNano, TenantId, SegmentId)>,
}

/// The reason why a segment was retired.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
pub enum RetireReason {
    #[display("it has expired")]
    Expired,
    #[display("another segment replaces it")]
    Superseded,
    #[display("this was requested through the API")]
    Asked,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Registers segments whose objects have been written.
    Register { segments: Vec<(TenantId, Segment)> },
    /// Replaces several segments with one.
    Supersede {
        tenant: TenantId,
        replaced: Vec<SegmentId>,
        by: Box<Segment>,
    },
    /// Retires a segment before it expires.
    Retire {
        tenant: TenantId,
        segment: SegmentId,
        if_match: Option<Revision>,
    },
    /// Retires the tenant's segments that have expired by the leader's clock.
    Expire { tenant: TenantId },
    /// Removes segments whose objects have been deleted.
    Forget {
        tenant: TenantId,
        segments: Vec<SegmentId>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Display)]
pub enum Event {
    #[display("Segment {} of sampling decisions is registered for {tenant}", segment.id)]
    Registered {
        tenant: TenantId,
        segment: Box<Segment>,
    },
    #[display("Decision segment {} of {tenant} replaces {} other segments", by.id, replaced.len())]
    Superseded {
        tenant: TenantId,
        replaced: Vec<SegmentId>,
        by: Box<Segment>,
    },
    #[display("Decision segment {segment} of {tenant} is retired: {reason}")]
    Retired {
        tenant: TenantId,
        segment: SegmentId,
        reason: RetireReason,
    },
    #[display("Decision segment {segment} of {tenant} is removed from the index")]
    Forgotten {
        tenant: TenantId,
        segment: SegmentId,
    },
    /// Removes all segments of a deleted tenant. Their objects are deleted with the tenant's other data.
    #[display("All recorded sampling decisions of {tenant} are cleared")]
    Cleared { tenant: TenantId },
}

rejections! {
    #[error("tenant `{tenant}` has no decision segment `{segment}`")]
    SegmentUnknown {
        tenant: TenantId,
        segment: SegmentId,
    } => NotFound.at("segment", "SEGMENT_UNKNOWN"),
    #[error("decision segment `{0}` is already registered with different content; use a new id")]
    SegmentDiffers(SegmentId) => Conflict.because("SEGMENT_DIFFERS"),
    #[error(
        "offsets {from} to {to} of partition {partition} are already in decision segment `{by}`, so these \
         sampling decisions would be counted twice",
        from = range.from, to = range.to, partition = range.partition
    )]
    Overlaps { range: OffsetRange, by: SegmentId } => Conflict.because("SEGMENT_OVERLAPS"),
    #[error("decision segment `{segment}` is invalid: {flaw}")]
    Invalid { segment: SegmentId, flaw: Flaw } as Self::Invalid { flaw, .. } => Invalid.at(flaw.field(), "SEGMENT_INVALID"),
    #[error("decision segment `{0}` has already expired")]
    Expired(SegmentId) => Invalid.at("segment.expires_at", "SEGMENT_EXPIRED"),
    #[error("tenant `{0}` has reached the limit of {MAX_LIVE} active or {MAX_SEGMENTS} total decision segments; compact them")]
    Full(TenantId) => Conflict.because("SEGMENTS_FULL"),
    #[error("the request has {0} segments, but the limit is {MAX_AT_ONCE}; split it into several requests")]
    TooMany(usize) => Invalid.at("segments", "SEGMENTS_TOO_MANY"),
    #[error("segment `{0}` is listed twice")]
    NamedTwice(SegmentId) => Invalid.at("segments", "SEGMENT_NAMED_TWICE"),
    #[error("segment `{0}` is the result of a compaction, so it must replace at least one other segment")]
    ReplacesNothing(SegmentId) => Invalid.at("replaced", "SEGMENT_REPLACES_NOTHING"),
    #[error("segment `{0}` is already retired")]
    Retired(SegmentId) => Conflict.at("segment", "SEGMENT_RETIRED"),
    #[error("segment `{0}` is still in use; retire it before deleting its object")]
    Live(SegmentId) => Conflict.at("segment", "SEGMENT_LIVE"),
    #[error("segment `{by}` does not match the segments that it replaces: {what} differ")]
    NotTheSame { by: SegmentId, what: &'static str } => Invalid.at("by", "SEGMENT_NOT_THE_SAME"),
}

impl Event {
    /// Returns the resource that the event is about.
    #[must_use]
    pub fn subject(&self) -> Subject {
        let about = |tenant: &TenantId, segment: SegmentId| Subject {
            resource: Resource::Segment,
            tenant: Some(tenant.clone()),
            name: segment.to_string(),
        };
        match self {
            Self::Registered { tenant, segment } => about(tenant, segment.id),
            Self::Superseded { tenant, by, .. } => about(tenant, by.id),
            Self::Retired {
                tenant, segment, ..
            }
            | Self::Forgotten { tenant, segment } => about(tenant, *segment),
            Self::Cleared { tenant } => Subject::of_tenant(Resource::Segment, tenant),
        }
    }

    /// Returns the resources that the event changes. For `Superseded`, these include the replaced segments.
    pub(crate) fn changes(&self) -> Vec<Subject> {
        let subject = self.subject();
        let Self::Superseded { replaced, .. } = self else {
            return vec![subject];
        };
        let of = |segment: &SegmentId| Subject {
            name: segment.to_string(),
            ..subject.clone()
        };
        replaced.iter().map(of).chain([subject.clone()]).collect()
    }

    /// Returns the tenant that owns the affected segments.
    #[must_use]
    pub fn tenant(&self) -> &TenantId {
        match self {
            Self::Registered { tenant, .. }
            | Self::Superseded { tenant, .. }
            | Self::Retired { tenant, .. }
            | Self::Forgotten { tenant, .. }
            | Self::Cleared { tenant } => tenant,
        }
    }
}

impl Decisions {
    /// Returns a tenant's segments, or `None` if it never had any or they were cleared.
    #[must_use]
    pub fn of(&self, tenant: &TenantId) -> Option<&Index> {
        self.tenants.get(tenant)
    }

    /// Returns each tenant with its segments, ordered by tenant.
    pub fn tenants(&self) -> impl Iterator<Item = (&TenantId, &Index)> {
        self.tenants.iter()
    }

    /// Returns each tenant with its segments, ordered by tenant and starting at `tenant`.
    pub fn tenants_from(
        &self,
        tenant: Option<&TenantId>,
    ) -> impl Iterator<Item = (&TenantId, &Index)> {
        let from = tenant.cloned().map_or(Bound::Unbounded, Bound::Included);
        self.tenants.range((from, Bound::Unbounded))
    }

    /// Returns the tenant's live segments that may contain a trace in `time`, newest first.
    #[must_use]
    pub fn find(&self, tenant: &TenantId, time: &TimeRange) -> Vec<&Row> {
        self.of(tenant)
            .map(|index| index.find(time))
            .unwrap_or_default()
    }

    /// Returns the segments that were retired at or before `time`, earliest first.
    pub fn retired_by(&self, time: UnixNano) -> impl Iterator<Item = (&TenantId, &Row)> {
        let waiting = self.retired.iter();
        waiting
            .take_while(move |(since, _, _)| *since <= time)
            .filter_map(|(_, tenant, id)| Some((tenant, self.of(tenant)?.get(*id)?)))
    }

    /// Creates the state from the stored segments of each tenant.
    #[must_use]
    pub fn from_indexes(tenants: impl IntoIterator<Item = (TenantId, Index)>) -> Self {
        let mut decisions = Self::default();
        for (tenant, index) in tenants {
            for row in index.rows() {
                decisions.follow(&tenant, row);
            }
            decisions.tenants.insert(tenant, index);
        }
        decisions
    }

    /// Adds a row to `expiring` or `retired`.
    fn follow(&mut self, tenant: &TenantId, row: &Row) {
        let id = row.segment.id;
        match row.retired {
            None => self
                .expiring
                .insert((row.segment.expires_at, tenant.clone(), id)),
            Some((_, since)) => self.retired.insert((since, tenant.clone(), id)),
        };
    }

    fn unfollow(&mut self, tenant: &TenantId, row: &Row) {
        let id = row.segment.id;
        match row.retired {
            None => self
                .expiring
                .remove(&(row.segment.expires_at, tenant.clone(), id)),
            Some((_, since)) => self.retired.remove(&(since, tenant.clone(), id)),
        };
    }
}
