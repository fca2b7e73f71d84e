//! Encodes and decodes [rollups](Rollup). `docs/developers/rollup-format.md` specifies the bytes.
//!
//! A rollup summarizes spans in *cells*, one per group of similar spans and interval of time. It is stored in two parts. The *counts*
//! serve TraceQL queries. The *detail* adds high-resolution histograms and the activity of services, and can be decoded only with its
//! counts. Both parts store the cells by *series*, which are the cells that differ only in their time.

mod counts;
mod detail;
mod frame;
mod histogram;
mod set;
#[cfg(test)]
mod tests;
mod version_1;

use takt_trace::SpanColumns;
use takt_trace::rollup::{Rollup, RollupDetailLevel, SpanGroupRollup};
use takt_trace::span_groups::SpanGroupKey;

use self::counts::SeriesLocation;
use self::frame::{COUNTS, DETAIL, DecodedFrame};
pub use self::set::{RollupLocations, RollupSet, RollupTier};
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

/// The format version that this build writes, for both parts.
const VERSION: u32 = 2;

type Cell = (SpanGroupKey, SpanGroupRollup);

/// Encodes the counts of a rollup: its power-of-two duration histograms, sample weights, variances and exemplars.
#[must_use]
pub fn encode(rollup: &Rollup) -> Vec<u8> {
    COUNTS.encode_frame(&counts::encode(rollup, &sorted_cells(rollup)))
}

/// Encodes the counts of a rollup, and its detail if it has [all of it](RollupDetailLevel::Full).
#[must_use]
pub fn encode_with_detail(rollup: &Rollup) -> (Vec<u8>, Option<Vec<u8>>) {
    let (counts, detail) = encode_payloads(rollup);
    (
        COUNTS.encode_frame(&counts),
        detail.map(|it| DETAIL.encode_frame(&it)),
    )
}

/// Decodes all cells of a rollup. Without `detail`, the result has no high-resolution histograms or service activity.
///
/// # Errors
/// If a part is damaged or has an unsupported version, or if the parts belong to different rollups.
pub fn decode(counts: &[u8], detail: Option<&[u8]>) -> Result<Rollup, Error> {
    RollupReader::open(counts, detail)?.read_series(|_| true)
}

/// Decodes the series of a rollup that a query needs.
#[derive(Debug)]
pub struct RollupReader {
    counts: DecodedFrame,
    detail: Option<DecodedFrame>,
    /// The rollup without its cells. Version 1 has no series, so it is decoded whole.
    rollup: Rollup,
    series: Vec<SeriesLocation>,
}

impl RollupReader {
    /// Checks and decompresses the parts of a rollup, and reads its list of series.
    ///
    /// # Errors
    /// As [`decode`].
    pub fn open(counts: &[u8], detail: Option<&[u8]>) -> Result<Self, Error> {
        let detail = detail.map(|it| DETAIL.decode_frame(it)).transpose()?;
        Self::from_payloads(COUNTS.decode_frame(counts)?, detail)
    }

    fn from_payloads(counts: DecodedFrame, detail: Option<DecodedFrame>) -> Result<Self, Error> {
        let (rollup, series) = match counts.version {
            1 => (version_1::read_counts(&counts.payload)?, Vec::new()),
            _ => counts::read_series_list(&counts.payload)?,
        };
        Ok(Self {
            counts,
            detail,
            rollup,
            series,
        })
    }

    /// Returns the size of the decompressed parts.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.counts.payload.len() + self.detail.as_ref().map_or(0, |it| it.payload.len())
    }

    /// Returns one synthetic span for each series, without a time.
    #[must_use]
    pub fn series_rows(&self) -> SpanColumns {
        self.rollup.key_rows(self.series.iter().map(|it| it.key))
    }

    /// Decodes at least the series for which `is_wanted` is true. It gets their positions in [`Self::series_rows`].
    ///
    /// # Errors
    /// As [`decode`].
    pub fn read_series(self, is_wanted: impl Fn(u32) -> bool) -> Result<Rollup, Error> {
        let Self {
            counts,
            detail,
            mut rollup,
            series,
        } = self;
        let wanted = || {
            (0..)
                .zip(&series)
                .map(|(at, it)| is_wanted(at).then_some(it))
        };
        rollup
            .cells
            .reserve_exact(wanted().flatten().map(|it| it.cells).sum());
        for series in wanted().flatten() {
            counts::read_cells(&counts.payload, series, &mut rollup)?;
        }
        let Some(detail) = detail else {
            return Ok(rollup);
        };
        let mut input = ByteReader::new(DETAIL.name, &detail.payload);
        let checksum = u32::from_le_bytes(input.read_array()?);
        if (detail.version, checksum) != (counts.version, crc32fast::hash(&counts.payload)) {
            return Err(input.corruption_error("it belongs to another rollup"));
        }
        match detail.version {
            1 => version_1::read_detail(&mut input, &mut rollup)?,
            _ => detail::read_detail(input, wanted().map(|it| Some(it?.cells)), &mut rollup)?,
        }
        Ok(rollup)
    }
}

fn encode_payloads(rollup: &Rollup) -> (Vec<u8>, Option<Vec<u8>>) {
    let cells = sorted_cells(rollup);
    let counts = counts::encode(rollup, &cells);
    let detail = (rollup.detail == RollupDetailLevel::Full).then(|| {
        let mut out = ByteWriter::default();
        out.put_raw(&crc32fast::hash(&counts).to_le_bytes());
        detail::put_detail(&mut out, &rollup.activity, &cells);
        out.0
    });
    (counts, detail)
}

/// Returns the cells sorted by series, and then by time.
fn sorted_cells(rollup: &Rollup) -> Vec<&Cell> {
    let mut cells = Vec::from_iter(&rollup.cells);
    cells.sort_by_cached_key(|cell| cell.0);
    cells
}

/// Divides [sorted cells](sorted_cells) into series.
fn split_into_series<'a>(cells: &'a [&'a Cell]) -> impl Iterator<Item = &'a [&'a Cell]> {
    cells.chunk_by(|one, next| one.0.series() == next.0.series())
}
