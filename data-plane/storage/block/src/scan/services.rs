//! Records which services each page has. Similar traces are adjacent, so a query for one service can skip most pages.

use takt_trace::SpanColumns;

use crate::write::PAGE_ROWS;

const BYTES: usize = 32;

/// A set of service codes, modulo 256. With more services, two sets may seem to overlap although they do not.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ServiceSet(pub(super) [u8; BYTES]);

impl ServiceSet {
    /// Returns the services of each page of `spans`.
    pub(super) fn by_page(spans: &SpanColumns) -> impl Iterator<Item = Self> {
        let pages = spans.resource.chunks(PAGE_ROWS);
        pages.map(|page| Self::from_resources(page.iter().copied(), spans))
    }

    /// Returns the services of some rows of the resource table of `spans`.
    pub(crate) fn from_resources(
        resources: impl Iterator<Item = u32>,
        spans: &SpanColumns,
    ) -> Self {
        let mut has = [false; 8 * BYTES];
        for resource in resources {
            has[spans.resources.service[resource as usize] as usize % has.len()] = true;
        }
        Self(std::array::from_fn(|byte| {
            (0..8).map(|bit| u8::from(has[8 * byte + bit]) << bit).sum()
        }))
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.0
            .iter()
            .zip(other.0)
            .any(|(mine, theirs)| mine & theirs != 0)
    }
}
