//! Where decisions about traces are found: segments of the decision index.
//!
//! Decisions themselves do not pass through here. A sampler writes an object for a range of the journal and
//! registers it; every offset of a partition is in at most one segment of a tenant, so no decision counts
//! twice. Compaction puts one segment in the place of several; what is out of use waits, retired, until a
//! worker has deleted its object.
//!
//! Takt's own segments are index partitions (ADR 89). They cover no offsets, and are forgotten without being retired.
//!
//! What is kept of a segment is what is needed to find it, and a tenant has a bound of them: compaction and not
//! the control log makes room for more.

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

/// Segments in use, of one tenant.
pub const MAX_LIVE: usize = 2048;
/// Segments in use and retired, of one tenant.
pub const MAX_SEGMENTS: usize = 8192;
/// Segments that one command is about.
pub const MAX_AT_ONCE: usize = 1024;

/// The part of the state that is this aggregate's.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decisions {
    tenants: Map<TenantId, Index>,
    /// What is in use, by when it may go; follows from the tenants.
    expiring: OrdSet<(UnixNano, TenantId, SegmentId)>,
    /// What is out of use, by since when; follows from the tenants.
    retired: OrdSet<(UnixNano, TenantId, SegmentId)>,
}

/// Why a segment went out of use.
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
    /// Segments whose objects are written.
    Register { segments: Vec<(TenantId, Segment)> },
    /// One segment in the place of several.
    Supersede {
        tenant: TenantId,
        replaced: Vec<SegmentId>,
        by: Box<Segment>,
    },
    /// Before its time.
    Retire {
        tenant: TenantId,
        segment: SegmentId,
        if_match: Option<Revision>,
    },
    /// Retires what is over by the leader's clock.
    Expire { tenant: TenantId },
    /// The objects of these are deleted.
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
    /// The tenant goes, and its objects with everything else of it.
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
    /// What it is about.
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

    /// With a segment those it stands for.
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

    /// Whose segment it is.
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
    /// The segments of a tenant; nothing if there never was one.
    #[must_use]
    pub fn of(&self, tenant: &TenantId) -> Option<&Index> {
        self.tenants.get(tenant)
    }

    /// All of them, by tenant.
    pub fn tenants(&self) -> impl Iterator<Item = (&TenantId, &Index)> {
        self.tenants.iter()
    }

    /// All of them, by tenant, from this one on.
    pub fn tenants_from(
        &self,
        tenant: Option<&TenantId>,
    ) -> impl Iterator<Item = (&TenantId, &Index)> {
        let from = tenant.cloned().map_or(Bound::Unbounded, Bound::Included);
        self.tenants.range((from, Bound::Unbounded))
    }

    /// The segments that may know a trace of that time, the newest first.
    #[must_use]
    pub fn find(&self, tenant: &TenantId, time: &TimeRange) -> Vec<&Row> {
        self.of(tenant)
            .map(|index| index.find(time))
            .unwrap_or_default()
    }

    /// What is out of use since then or longer, the longest first.
    pub fn retired_by(&self, time: UnixNano) -> impl Iterator<Item = (&TenantId, &Row)> {
        let waiting = self.retired.iter();
        waiting
            .take_while(move |(since, _, _)| *since <= time)
            .filter_map(|(_, tenant, id)| Some((tenant, self.of(tenant)?.get(*id)?)))
    }

    /// From segments that were stored.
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

    /// What follows from a row being there.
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
