//! Blocks are written and read in *stripes* (ADR 4).
//!
//! A stripe is one row group of `data.parquet` with its own index. The block's `index` object contains the indexes of all stripes,
//! followed by the *head*: a list with the [`BlockMeta`] of each stripe. A reader treats a stripe like a small block.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::extent::{decompress, from_compressed_json};
use crate::rollup::RollupSet;
use crate::{BlockMeta, Error, Extent, SamplingDecisionIndex, SplitHints, TraceFilter};

/// Where the parts of a stripe are stored. The extents are in the block's `index` object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StripeLocation {
    pub number: u32,
    /// The value to add to an offset in the stripe's index to get the offset in the block's `data.parquet`. The stripe's index
    /// describes the stripe as a standalone Parquet file with one row group.
    pub base: u64,
    /// Size of the block's `data.parquet`.
    pub block_size: u64,
    pub index: Extent,
    /// The location of the compressed page index and footer that describe the stripe as a standalone Parquet file.
    pub tail: Extent,
    /// The location of the stripe's trace filter and sampling decisions.
    pub filter: Extent,
    /// The location of the stripe's [scan index](crate::ScanIndex). Absent in blocks from earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scan: Option<Extent>,
    /// The location of the [trace table](crate::BlockTraceTable), which is a section of the
    /// stripe's index. Absent in blocks from earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traces: Option<Extent>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollups: Option<RollupSet>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredTraceFilter {
    pub(crate) filter: Option<TraceFilter>,
    pub(crate) decisions: Option<SamplingDecisionIndex>,
    #[serde(default)]
    pub(crate) hints: Option<SplitHints>,
}

/// Describes the stripe of a block that has only one, so that a reader need not fetch the block's list of stripes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OnlyStripe {
    pub(crate) location: StripeLocation,
    /// Size in bytes of the standalone Parquet file that the stripe's index describes.
    pub(crate) size: u64,
    /// Size in bytes of the page index and footer of that file.
    pub(crate) tail_size: u64,
}

impl StripeLocation {
    /// Decodes the bytes of [`StripeLocation::tail`] for [`NativeBlock::parse`](crate::NativeBlock::parse).
    ///
    /// # Errors
    /// When the bytes are damaged.
    pub fn decompress_parquet_metadata(stored: &[u8]) -> Result<Bytes, Error> {
        decompress("tail", stored).map(Bytes::from)
    }
}

impl BlockMeta {
    /// Returns the metadata of the block's stripe, if the block has only one and its own metadata describes it.
    #[must_use]
    pub fn only_stripe(&self) -> Option<Self> {
        let only = self.takt.only_stripe.as_deref()?;
        let location = StripeLocation {
            block_size: self.size,
            ..only.location.clone()
        };
        let mut meta = self.clone();
        (meta.size, meta.takt.tail_size) = (only.size, only.tail_size);
        (meta.takt.index_size, meta.takt.crc) = (location.index.length, None);
        (meta.takt.stripe, meta.takt.only_stripe) = (Some(Box::new(location)), None);
        Some(meta)
    }

    /// Decodes the list of stripes (the *head*) at the end of a striped block's `index`. Returns the metadata of each stripe.
    ///
    /// # Errors
    /// When the head is damaged or belongs to another block.
    pub fn decode_stripe_list(&self, stored: &[u8]) -> Result<Vec<Self>, Error> {
        let mut stripes: Vec<Self> = from_compressed_json("head", stored)?;
        let is_in_place = |(number, meta): (u32, &Self)| {
            let stripe = meta.takt.stripe.as_ref();
            meta.block == self.block && stripe.is_some_and(|it| it.number == number)
        };
        if stripes.len() != self.groups as usize || !(0..).zip(&stripes).all(is_in_place) {
            return Err(Error::corrupt_index(
                "head",
                "it does not match the metadata",
            ));
        }
        for stripe in &mut stripes {
            // The block's directory may have been copied from another tenant.
            stripe.tenant = self.tenant.clone();
        }
        Ok(stripes)
    }

    /// Returns a copy of this stripe's metadata with the trace filter and decisions in `stored`, the bytes at [`StripeLocation::filter`].
    ///
    /// # Errors
    /// When the filter is damaged.
    pub fn with_stored_filter(&self, stored: &[u8]) -> Result<Self, Error> {
        let stored: StoredTraceFilter = from_compressed_json("filter", stored)?;
        let mut meta = self.clone();
        (meta.takt.filter, meta.takt.decisions) = (stored.filter, stored.decisions);
        (meta.takt.split_hints, meta.takt.is_filter_omitted) = (stored.hints, false);
        Ok(meta)
    }
}
