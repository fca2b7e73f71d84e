//! Encodes *corrections*, with which a query counts split traces as a whole without reading their
//! spans (ADR 111).

use bytes::Bytes;
use takt_trace::rollup::Rollup;

use super::frame::first_frame;
use super::{RollupReader, encode_with_detail};
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::partition::{SplitTrace, decode_split_traces, encode_split_traces};

const NAME: &str = "split trace correction";

/// Two rollups of the same split traces. One counts each part separately, as the rollups of the blocks do. The other counts
/// the whole traces.
#[derive(Debug, Clone)]
pub struct SplitTraceCorrection {
    /// The traces, with the stripes from which their parts were read.
    pub traces: Vec<SplitTrace>,
    /// The head and the detail of each rollup.
    rollups: Bytes,
}

impl SplitTraceCorrection {
    /// Returns the stored form of a correction, or `None` if one of the rollups has no detail.
    #[must_use]
    pub fn encode(traces: &[SplitTrace], parts: &Rollup, whole: &Rollup) -> Option<Vec<u8>> {
        let mut out = ByteWriter::default();
        out.put_length_prefixed(&encode_split_traces(&Vec::from_iter(traces)));
        for rollup in [parts, whole] {
            let (counts, detail) = encode_with_detail(rollup);
            out.put_length_prefixed(first_frame(&counts));
            out.put_length_prefixed(&detail?);
        }
        Some(out.0)
    }

    /// Decodes the list of traces.
    ///
    /// # Errors
    /// When the list is damaged.
    pub fn parse(stored: &Bytes) -> Result<Self, Error> {
        let mut input = ByteReader::new(NAME, stored);
        let traces = decode_split_traces(input.read_length_prefixed()?)?;
        let rollups = stored.slice(stored.len() - input.remaining()..);
        Ok(Self { traces, rollups })
    }

    /// Returns the stored size of the two rollups.
    #[must_use]
    pub fn rollup_bytes(&self) -> usize {
        self.rollups.len()
    }

    /// Returns the rollup of the parts and that of the whole traces. Both have [only their detail](RollupReader::read_only_detail).
    ///
    /// # Errors
    /// When a rollup is damaged or has an unsupported version.
    pub fn decode_rollups(&self) -> Result<[Rollup; 2], Error> {
        let mut input = ByteReader::new(NAME, &self.rollups);
        let rollups = [read_rollup(&mut input)?, read_rollup(&mut input)?];
        input.expect_end()?;
        Ok(rollups)
    }
}

fn read_rollup(input: &mut ByteReader<'_>) -> Result<Rollup, Error> {
    let reader = RollupReader::open(input.read_length_prefixed()?)?;
    reader.read_only_detail(input.read_length_prefixed()?)
}
