//! Describes the rollups of a block or stripe, so that a query can choose one before it reads any.

use serde::{Deserialize, Serialize};
use takt_trace::rollup::{Rollup, STANDARD_ATTRIBUTES};

use super::frame::{FRAME_CRC, first_frame};
use super::{VERSION, encode, encode_with_detail};
use crate::Extent;

/// The revision of the rules by which this build counts spans and chooses the rollups to store.
/// Raising it makes queries ignore the stored rollups, and the index job rebuild them. Unlike after
/// a new format version, the previous release can still read the results.
const REVISION: u32 = 3;

/// The rollups of the same spans in different resolutions. `T` stands for a stored part: its location, or its bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollupSet<T = Extent> {
    version: u32,
    /// The [`REVISION`] of the writer, if it had one.
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u32>,
    /// The attributes that the tenant had added to the standard ones when the rollups were built.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    extra: Vec<String>,
    pub tiers: Vec<RollupTier<T>>,
    /// The service summary, as a rollup whose counts are only a head.
    #[serde(skip_serializing_if = "Option::is_none")]
    summary: Option<RollupTier<T>>,
}

/// One rollup of a [`RollupSet`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollupTier<T = Extent> {
    pub minutes: u32,
    /// A bit for each of the [set's attributes](RollupSet::attributes) that this rollup has, starting with the lowest bit.
    attributes: u32,
    /// The size of the head, with which the counts begin.
    head: u64,
    pub counts: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<T>,
}

impl<T> RollupTier<T> {
    /// Whether the rollup has any attribute besides the service name.
    #[must_use]
    pub fn has_attributes(&self) -> bool {
        self.attributes != 0
    }
}

impl RollupTier {
    /// Returns the first part of the counts, which lists the series and says where their cells are.
    #[must_use]
    pub fn head(&self) -> Extent {
        Extent {
            length: self.head,
            crc: FRAME_CRC,
            ..self.counts
        }
    }
}

impl<T> RollupSet<T> {
    /// Returns the attributes that the rollups have, unless they were left out.
    pub fn attributes(&self) -> impl Iterator<Item = &str> {
        STANDARD_ATTRIBUTES
            .into_iter()
            .chain(self.extra.iter().map(String::as_str))
    }

    /// Returns the rollups that have all of `attributes`, if queries can use this set.
    pub fn tiers_with<'a>(
        &'a self,
        attributes: &[&str],
    ) -> impl Iterator<Item = &'a RollupTier<T>> + use<'a, T> {
        let bit = |key: &&str| {
            let position = self.attributes().position(|it| it == *key)?;
            1_u32.checked_shl(u32::try_from(position).ok()?)
        };
        let needed = attributes
            .iter()
            .try_fold(0, |bits, key| Some(bits | bit(key)?));
        let needed = needed.filter(|_| self.is_usable());
        self.tiers
            .iter()
            .filter(move |tier| needed.is_some_and(|bits| tier.attributes & bits == bits))
    }

    /// Returns the [service summary](super::decode_service_summary), if queries can use this set.
    #[must_use]
    pub fn service_summary(&self) -> Option<&RollupTier<T>> {
        self.summary.as_ref().filter(|_| self.is_usable())
    }

    fn is_usable(&self) -> bool {
        self.version == VERSION && !self.is_outdated()
    }

    /// Whether the rollups have an earlier format or revision. They may then count other things than
    /// a scan does, and contain credentials that a scan masks.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        (self.version, self.revision) < (VERSION, Some(REVISION))
    }

    /// Whether the rollups were built before the tenant added one of the attributes `extra`.
    #[must_use]
    pub fn predates_any(&self, extra: &[String]) -> bool {
        let is_new = |key: &String| self.attributes().all(|it| it != key);
        self.version == VERSION && extra.iter().any(is_new)
    }

    /// Converts each part. `convert` also gets the part's rollup, and whether the part is a detail
    /// or the service summary.
    pub fn map<'a, U>(
        &'a self,
        mut convert: impl FnMut(&'a T, &'a RollupTier<T>, bool) -> U,
    ) -> RollupSet<U> {
        let mut map_tier = |tier: &'a RollupTier<T>, is_summary: bool| RollupTier {
            minutes: tier.minutes,
            attributes: tier.attributes,
            head: tier.head,
            counts: convert(&tier.counts, tier, is_summary),
            detail: tier.detail.as_ref().map(|it| convert(it, tier, true)),
        };
        let tiers = Vec::from_iter(self.tiers.iter().map(|tier| map_tier(tier, false)));
        RollupSet {
            version: self.version,
            revision: self.revision,
            extra: self.extra.clone(),
            tiers,
            summary: self.summary.as_ref().map(|tier| map_tier(tier, true)),
        }
    }
}

impl RollupSet<bytes::Bytes> {
    /// Returns a set without rollups, for a tenant that has added the attributes `extra`.
    #[must_use]
    pub fn new(extra: &[String]) -> Self {
        let extra = extra
            .iter()
            .filter(|it| !STANDARD_ATTRIBUTES.contains(&it.as_str()));
        Self {
            version: VERSION,
            revision: Some(REVISION),
            extra: extra.cloned().collect(),
            tiers: Vec::new(),
            summary: None,
        }
    }

    /// Adds an [encoded](super::ServiceSummaryWriter) service summary.
    pub fn set_service_summary(&mut self, summary: Vec<u8>) {
        self.summary = Some(RollupTier {
            minutes: 1,
            attributes: 0,
            head: summary.len() as u64,
            counts: summary.into(),
            detail: None,
        });
    }

    /// Encodes a rollup and adds it to the set.
    pub fn push(&mut self, rollup: &Rollup, with_detail: bool) {
        let (counts, detail) = match with_detail {
            true => encode_with_detail(rollup),
            false => (encode(rollup), None),
        };
        let bits = self.attributes().zip(0..u32::BITS);
        let bits = bits.filter(|(key, _)| rollup.resources.attributes().iter().any(|it| it == key));
        self.tiers.push(RollupTier {
            minutes: rollup.minutes,
            attributes: bits.map(|(_, bit)| 1 << bit).sum(),
            head: first_frame(&counts).len() as u64,
            counts: counts.into(),
            detail: detail.map(Into::into),
        });
    }
}
