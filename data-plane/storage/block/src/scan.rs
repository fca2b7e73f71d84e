//! A stripe's *scan index* lets a query on single spans read columns without the trace table and the Parquet footer (ADR 113).
//!
//! It lists where the pages of the span columns are, and refers to two *coarse* columns, with rounded start times and durations.
//! `docs/developers/block-format.md` specifies the bytes, and [`ColumnScan`](crate::ColumnScan) decodes the columns.

pub(crate) mod coarse;
pub(crate) mod services;
pub(crate) mod write;

use std::ops::Range;

use self::services::ServiceSet;
use crate::codec::{ByteReader, ByteWriter};
use crate::extent::decompress;
use crate::index::column_directory::ColumnDirectory;
use crate::layout::ColumnLayout;
use crate::meta::STRIPED_VERSION;
use crate::{BlockMeta, Error, Extent};

const PART: &str = "scan index";
/// The version that this build writes. A stripe with another version is read like one without a scan index.
const VERSION: u64 = 2;
/// Number of trace IDs that are compressed, and fetched, together.
pub(crate) const IDS_PER_CHUNK: usize = 256;
/// Minimum size of a row in the Parquet file: its span ID, which is stored uncompressed.
const ROW_BYTES: u64 = 8;

/// The parsed scan index of one stripe.
#[derive(Debug)]
pub struct ScanIndex {
    pub(crate) rows: u32,
    /// The number of spans of each trace, as runs of that number and a count of consecutive traces.
    pub(crate) trace_sizes: Vec<(u32, u32)>,
    pub(crate) page_services: Vec<ServiceSet>,
    pub(crate) parts: IndexParts,
    pub(crate) catalogue: ColumnDirectory,
    pub(crate) layout: ColumnLayout,
    bytes: Vec<u8>,
    /// The position in `bytes` of each leaf's [`StoredColumn`]. The range is empty if a scan cannot read the leaf.
    columns: Vec<Range<usize>>,
}

/// The locations of the parts of the block's `index` object that scans read.
#[derive(Debug)]
pub(crate) struct IndexParts {
    pub(crate) resources: Extent,
    pub(crate) scopes: Extent,
    pub(crate) coarse_starts: Extent,
    pub(crate) coarse_durations: Extent,
    pub(crate) trace_ids: Vec<Extent>,
}

/// The location of one Parquet column in the stripe.
#[derive(Debug)]
pub(crate) struct StoredColumn {
    pub(crate) is_compressed: bool,
    pub(crate) chunks: Vec<StoredChunk>,
}

/// Consecutive pages that are fetched together: a whole dictionary-encoded column, or one page of another column.
#[derive(Debug)]
pub(crate) struct StoredChunk {
    pub(crate) extent: Extent,
    /// The size in bytes and the rows of each page. A dictionary page has no rows.
    pub(crate) pages: Vec<(u32, Range<u32>)>,
}

impl ScanIndex {
    /// Parses the bytes at [`StripeLocation::scan`](crate::StripeLocation::scan). Returns `None` for an unsupported version.
    ///
    /// # Errors
    /// When the bytes are damaged, or do not match `stripe`.
    pub fn parse(stripe: &BlockMeta, stored: &[u8]) -> Result<Option<Self>, Error> {
        let bytes = decompress(PART, stored)?;
        let mut input = ByteReader::new(PART, &bytes);
        if input.read_varint()? != VERSION {
            return Ok(None);
        }
        let catalogue = ColumnDirectory::decode(input.read_length_prefixed()?)?;
        let layout = ColumnLayout::new(&catalogue, STRIPED_VERSION);
        let count = input.read_list_length(2)?;
        let trace_sizes =
            input.read_list(count, |it| Ok((it.read_varint32()?, it.read_varint32()?)))?;
        let count = input.read_list_length(size_of::<ServiceSet>())?;
        let page_services = input.read_list(count, |it| it.read_array().map(ServiceSet))?;
        let parts = IndexParts::read(&mut input)?;
        let columns = input.read_list(layout.leaves.len(), |input| {
            let length = input.read_length_prefixed()?.len();
            let end = bytes.len() - input.remaining();
            Ok(end - length..end)
        })?;
        input.expect_end()?;

        let sum = |of: fn(u64, u64) -> u64| {
            let each = trace_sizes
                .iter()
                .map(|(spans, traces)| of((*spans).into(), (*traces).into()));
            each.fold(0, u64::saturating_add)
        };
        let (rows, traces) = (sum(|spans, traces| spans * traces), sum(|_, traces| traces));
        let is_consistent = (rows, traces) == (stripe.takt.spans, stripe.traces)
            && rows <= stripe.size / ROW_BYTES
            && trace_sizes.iter().all(|(spans, _)| *spans > 0)
            && page_services.len() as u64 == rows.div_ceil(Self::PAGE_ROWS as u64)
            && page_services.iter().all(|it| it.overlaps(it))
            && parts.trace_ids.len() as u64 == traces.div_ceil(IDS_PER_CHUNK as u64)
            && catalogue.codings.len() == layout.leaves.len();
        let rows = u32::try_from(rows).ok().filter(|_| is_consistent);
        let rows =
            rows.ok_or_else(|| Error::corrupt_index(PART, "it does not match the metadata"))?;
        Ok(Some(Self {
            rows,
            trace_sizes,
            page_services,
            parts,
            catalogue,
            layout,
            bytes,
            columns,
        }))
    }

    /// Estimates the memory in bytes that the scan index uses.
    #[must_use]
    pub fn memory(&self) -> usize {
        /// A leaf's entries in the column directory and the layout, without its name.
        const LEAF_BYTES: usize = 256;
        3 * self.bytes.len() + LEAF_BYTES * self.columns.len() + size_of_val(&self.trace_sizes[..])
    }

    /// Returns the number of each trace that has some of the ascending `rows`, and how many of them it has.
    pub(crate) fn traces_with(&self, mut rows: &[u32]) -> Vec<(u32, u32)> {
        let (mut found, mut first_row, mut first_trace) = (Vec::new(), 0, 0);
        for &(spans, traces) in &self.trace_sizes {
            let end = first_row + spans * traces;
            while let Some(row) = rows.first().filter(|row| **row < end) {
                let within = (row - first_row) / spans;
                let taken = take_rows_below(&mut rows, first_row + (within + 1) * spans);
                #[expect(clippy::cast_possible_truncation, reason = "at most `spans`")]
                found.push((first_trace + within, taken.len() as u32));
            }
            (first_row, first_trace) = (end, first_trace + traces);
        }
        found
    }

    /// Returns the location of a leaf column, or `None` if a scan cannot read it.
    pub(crate) fn column(&self, leaf: usize) -> Result<Option<StoredColumn>, Error> {
        match &self.bytes[self.columns[leaf].clone()] {
            [] => Ok(None),
            bytes => StoredColumn::decode(bytes, self.rows).map(Some),
        }
    }
}

/// Removes the rows that are below `end` from the front of the ascending `rows`, and returns them.
#[inline]
pub(crate) fn take_rows_below<'a>(rows: &mut &'a [u32], end: u32) -> &'a [u32] {
    // If the rows have no gaps, one comparison finds their number.
    let max = rows.first().map_or(0, |first| end.saturating_sub(*first)) as usize;
    let count = match rows.get(max.wrapping_sub(1)) {
        Some(last) if *last < end => max,
        _ => rows.iter().take_while(|row| **row < end).count(),
    };
    let taken;
    (taken, *rows) = rows.split_at(count);
    taken
}

impl IndexParts {
    fn put(&self, out: &mut ByteWriter) {
        out.put_usize(self.trace_ids.len());
        let fixed = [
            self.resources,
            self.scopes,
            self.coarse_starts,
            self.coarse_durations,
        ];
        for extent in self.trace_ids.iter().chain(&fixed) {
            out.put_varint(extent.offset);
            out.put_varint(extent.length);
            out.put_raw(&extent.crc.to_le_bytes());
        }
    }

    fn read(input: &mut ByteReader<'_>) -> Result<Self, Error> {
        let extent = |input: &mut ByteReader<'_>| {
            Ok(Extent {
                offset: input.read_varint()?,
                length: input.read_varint32()?.into(),
                crc: u32::from_le_bytes(input.read_array()?),
            })
        };
        let count = input.read_list_length(6)?;
        Ok(Self {
            trace_ids: input.read_list(count, extent)?,
            resources: extent(input)?,
            scopes: extent(input)?,
            coarse_starts: extent(input)?,
            coarse_durations: extent(input)?,
        })
    }
}

impl StoredColumn {
    fn encode(&self) -> Vec<u8> {
        let mut out = ByteWriter::default();
        out.put_byte(self.is_compressed.into());
        out.put_usize(self.chunks.len());
        let mut end = 0;
        for StoredChunk { extent, pages } in &self.chunks {
            out.put_varint(extent.offset - end);
            end = extent.range().end;
            out.put_raw(&extent.crc.to_le_bytes());
            out.put_usize(pages.len());
            for (bytes, rows) in pages {
                out.put_varint((*bytes).into());
                out.put_usize(rows.len());
            }
        }
        out.0
    }

    /// Decodes the location of a column, and checks that its pages have `rows` rows in total.
    fn decode(bytes: &[u8], rows: u32) -> Result<Self, Error> {
        let mut input = ByteReader::new(PART, bytes);
        let is_compressed = input.read_byte()? != 0;
        let (count, mut end, mut row) = (input.read_list_length(6)?, 0_u64, 0_u32);
        let chunks = input.read_list(count, |input| {
            let offset = end.saturating_add(input.read_varint()?);
            let crc = u32::from_le_bytes(input.read_array()?);
            let count = input.read_list_length(2)?;
            let pages = input.read_list(count, |input| {
                let (bytes, first) = (input.read_varint32()?, row);
                row = row.saturating_add(input.read_varint32()?);
                Ok((bytes, first..row))
            })?;
            let length = pages.iter().map(|(bytes, _)| u64::from(*bytes)).sum();
            let extent = Extent {
                offset,
                length,
                crc,
            };
            end = extent.range().end;
            Ok(StoredChunk { extent, pages })
        })?;
        if row != rows {
            return Err(input.corruption_error("the pages of a column do not cover all rows"));
        }
        input.expect_end()?;
        Ok(Self {
            is_compressed,
            chunks,
        })
    }
}
