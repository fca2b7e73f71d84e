//! Encodes and decodes [rollups](Rollup). `docs/developers/rollup-format.md` specifies the bytes.
//!
//! A rollup summarizes spans in *cells*, one per group of similar spans and interval of time. It is stored in two parts. The *counts*
//! serve TraceQL queries. The *detail* divides the histograms by service and role, adds the activity of services, and can be decoded only with the
//! head of its counts. Both parts store the cells by *series*, which are the cells that differ only in their time.

mod correction;
mod counts;
mod detail;
mod frame;
mod histogram;
mod set;
mod summary;
#[cfg(test)]
mod tests;

use std::ops::Range;

use takt_trace::SpanColumns;
use takt_trace::rollup::{Rollup, RollupDetailLevel, SpanGroupRollup};
use takt_trace::span_groups::SpanGroupKey;

pub use self::correction::SplitTraceCorrection;
use self::counts::{Chunk, Series};
use self::frame::{COUNTS, DETAIL, FRAME_CRC, HISTOGRAMS, RollupFrameFormat, first_frame};
pub use self::set::{RollupSet, RollupTier};
pub use self::summary::{ServiceSummaryWriter, decode_service_summary};
use crate::codec::{ByteReader, ByteWriter};
use crate::{Error, Extent};

/// The format version that this build reads and writes, for both parts.
const VERSION: u32 = 3;

type Cell = (SpanGroupKey, SpanGroupRollup);

/// Encodes the counts of a rollup: its duration histograms, sample weights, variances and exemplars.
#[must_use]
pub fn encode(rollup: &Rollup) -> Vec<u8> {
    encode_counts(rollup, &sorted_cells(rollup)).0
}

/// Encodes the counts of a rollup, and its detail if it has [all of it](RollupDetailLevel::Full).
#[must_use]
pub fn encode_with_detail(rollup: &Rollup) -> (Vec<u8>, Option<Vec<u8>>) {
    let cells = sorted_cells(rollup);
    let (counts, head) = encode_counts(rollup, &cells);
    let detail = || DETAIL.encode_frame(&encode_detail_payload(rollup, &cells, &head));
    (
        counts,
        (rollup.detail == RollupDetailLevel::Full).then(detail),
    )
}

/// Decodes all cells of a rollup. Without `detail`, the result has no parts or service activity.
///
/// # Errors
/// If a part is damaged or has an unsupported version, or if the parts belong to different rollups.
pub fn decode(counts: &[u8], detail: Option<&[u8]>) -> Result<Rollup, Error> {
    RollupReader::open(counts)?.read_series(|_| true, |chunk| chunk_within(counts, chunk), detail)
}

/// Returns the bytes of a chunk, given all of the counts.
#[must_use]
pub fn chunk_within(counts: &[u8], chunk: Extent) -> Option<&[u8]> {
    let rest = counts.get(usize::try_from(chunk.offset).ok()?..)?;
    rest.get(..usize::try_from(chunk.length).ok()?)
}

/// Decodes the series of a rollup that a query needs.
#[derive(Debug)]
pub struct RollupReader {
    /// The size of the head's frame.
    head_bytes: u64,
    /// The checksum of the head's payload.
    checksum: u32,
    /// The rollup without its cells.
    rollup: Rollup,
    series: Vec<Series>,
    chunks: Vec<Chunk>,
    needs_histograms: bool,
}

/// The frames of one chunk that a reader needs, relative to the start of the counts.
struct ChunkExtents {
    /// Positions in the list of series.
    series: Range<u32>,
    cells: Extent,
    histograms: Option<Extent>,
}

impl RollupReader {
    /// Reads the list of series. `counts` must have at least the [head](RollupTier::head).
    ///
    /// # Errors
    /// As [`decode`].
    pub fn open(counts: &[u8]) -> Result<Self, Error> {
        let head = first_frame(counts);
        let payload = COUNTS.decode_frame(head)?;
        let (rollup, series, chunks) = counts::read_head(&payload)?;
        Ok(Self {
            head_bytes: head.len() as u64,
            checksum: crc32fast::hash(&payload),
            rollup,
            series,
            chunks,
            needs_histograms: true,
        })
    }

    /// Sets whether to read the histograms. Without them, all spans of a cell seem to have no duration.
    #[must_use]
    pub fn with_histograms(self, needs_histograms: bool) -> Self {
        Self {
            needs_histograms,
            ..self
        }
    }

    /// Returns one synthetic span for each series, without a time.
    #[must_use]
    pub fn series_rows(&self) -> SpanColumns {
        self.rollup.key_rows(self.series.iter().map(|it| it.key))
    }

    /// Returns the frames of the chunks that have wanted series, relative to the start of the counts and in ascending order.
    /// `is_wanted` gets the positions of series in [`Self::series_rows`].
    pub fn chunks_with(&self, is_wanted: impl Fn(u32) -> bool) -> Vec<Extent> {
        let chunks = self.wanted_chunks(&is_wanted);
        let cells = chunks.iter().map(|chunk| chunk.cells);
        let histograms = chunks.iter().filter_map(|chunk| chunk.histograms);
        cells.chain(histograms).collect()
    }

    fn wanted_chunks(&self, is_wanted: &impl Fn(u32) -> bool) -> Vec<ChunkExtents> {
        let next_frame = |end: &mut u64, bytes: u32| {
            let offset = std::mem::replace(end, *end + u64::from(bytes));
            Extent {
                offset,
                length: bytes.into(),
                crc: FRAME_CRC,
            }
        };
        let all_cells: u64 = self.chunks.iter().map(|it| u64::from(it.cell_bytes)).sum();
        let (mut cells_end, mut histograms_end) = (self.head_bytes, self.head_bytes + all_cells);

        let chunks = self.chunks.iter().map(|chunk| ChunkExtents {
            series: chunk.series.clone(),
            cells: next_frame(&mut cells_end, chunk.cell_bytes),
            histograms: self
                .needs_histograms
                .then(|| next_frame(&mut histograms_end, chunk.histogram_bytes)),
        });
        chunks
            .filter(|chunk| chunk.series.clone().any(is_wanted))
            .collect()
    }

    /// Decodes at least the wanted series. `chunk` returns the bytes of [their chunks](Self::chunks_with).
    ///
    /// # Errors
    /// As [`decode`].
    pub fn read_series<'a>(
        mut self,
        is_wanted: impl Fn(u32) -> bool,
        chunk: impl Fn(Extent) -> Option<&'a [u8]>,
        detail: Option<&[u8]>,
    ) -> Result<Rollup, Error> {
        for extents in self.wanted_chunks(&is_wanted) {
            let frame = |extent| chunk(extent).unwrap_or_default();
            let cells = COUNTS.decode_frame(frame(extents.cells))?;
            let histograms = extents
                .histograms
                .map(|it| HISTOGRAMS.decode_frame(frame(it)));
            let histograms = histograms.transpose()?;

            let series = extents
                .series
                .map(|at| (&self.series[at as usize], is_wanted(at)));
            counts::read_chunk(&cells, histograms.as_deref(), series, &mut self.rollup)?;
        }
        match detail {
            Some(detail) => self.with_detail(is_wanted, detail),
            None => Ok(self.rollup),
        }
    }

    /// Decodes all that a service report needs, without any chunk. The cells have no exemplars or
    /// variances, and so must not be stored.
    ///
    /// # Errors
    /// As [`decode`].
    pub fn read_only_detail(self, detail: &[u8]) -> Result<Rollup, Error> {
        self.with_detail(|_| true, detail)
    }

    fn with_detail(
        mut self,
        is_wanted: impl Fn(u32) -> bool,
        detail: &[u8],
    ) -> Result<Rollup, Error> {
        let payload = DETAIL.decode_frame(detail)?;
        let mut input = ByteReader::new(DETAIL.name, &payload);
        if u32::from_le_bytes(input.read_array()?) != self.checksum {
            return Err(input.corruption_error("it belongs to another rollup"));
        }
        let series = (0..).zip(&self.series);
        let series = series.map(|(at, it)| is_wanted(at).then_some(it));
        detail::read_detail(input, series, &mut self.rollup)?;
        Ok(self.rollup)
    }
}

/// Returns the counts, and the payload of their head.
fn encode_counts(rollup: &Rollup, cells: &[&Cell]) -> (Vec<u8>, Vec<u8>) {
    let (head, mut frames) = counts::encode(rollup, cells, RollupFrameFormat::encode_frame);
    frames.insert(0, COUNTS.encode_frame(&head));
    (frames.concat(), head)
}

fn encode_detail_payload(rollup: &Rollup, cells: &[&Cell], head: &[u8]) -> Vec<u8> {
    let mut out = ByteWriter::default();
    out.put_raw(&crc32fast::hash(head).to_le_bytes());
    detail::put_detail(&mut out, &rollup.activity, cells);
    out.0
}

/// Returns the cells sorted by series, and then by time. The series that a filter on the status or the service selects are
/// adjacent, so that they share few chunks.
fn sorted_cells(rollup: &Rollup) -> Vec<&Cell> {
    let mut cells = Vec::from_iter(&rollup.cells);
    cells.sort_by_cached_key(|(key, _)| {
        (
            key.status,
            rollup.resources.value(key.resource, 0),
            key.kind,
            *key,
        )
    });
    cells
}

/// Divides [sorted cells](sorted_cells) into series.
fn split_into_series<'a>(cells: &'a [&'a Cell]) -> impl Iterator<Item = &'a [&'a Cell]> {
    cells.chunk_by(|one, next| one.0.series() == next.0.series())
}
