//! Lists of the traces that have spans in several blocks.

use std::collections::BTreeSet;

use takt_model::BlockId;
use uuid::Uuid;

use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

/// Identifies a stripe within a tenant. A block without stripes counts as a single stripe with number 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StripeId {
    pub block: BlockId,
    pub number: u32,
}

/// A trace that has spans in several stripes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SplitTrace {
    /// The [fingerprint](crate::TraceFilter::fingerprint) of the trace ID.
    pub fingerprint: u64,
    /// Whether the same span is stored in several of the stripes, for example after a client's retry.
    pub has_duplicates: bool,
    pub stripes: Vec<StripeId>,
}

#[must_use]
pub fn encode_split_traces(traces: &[&SplitTrace]) -> Vec<u8> {
    let stripes = traces.iter().flat_map(|trace| &trace.stripes);
    let blocks = Vec::from_iter(stripes.map(|it| it.block).collect::<BTreeSet<_>>());
    let mut out = ByteWriter::default();
    out.put_usize(blocks.len());
    for block in &blocks {
        out.put_raw(block.0.as_bytes());
    }
    out.put_usize(traces.len());
    for trace in traces {
        out.put_varint(trace.fingerprint);
        out.put_byte(trace.has_duplicates.into());
        out.put_usize(trace.stripes.len());
        for stripe in &trace.stripes {
            out.put_usize(blocks.partition_point(|block| *block < stripe.block));
            out.put_varint(stripe.number.into());
        }
    }
    out.0
}

/// Decodes a list that `encode_split_traces` wrote.
///
/// # Errors
/// When the list is damaged.
pub fn decode_split_traces(bytes: &[u8]) -> Result<Vec<SplitTrace>, Error> {
    let mut input = ByteReader::new("split traces", bytes);
    let count = input.read_list_length(16)?;
    let blocks = input.read_list(count, |it| Ok(BlockId(Uuid::from_bytes(it.read_array()?))))?;
    let stripe = |input: &mut ByteReader<'_>| {
        let block = blocks.get(input.read_varint32()? as usize);
        let block =
            *block.ok_or_else(|| input.corruption_error("an entry refers to an unlisted block"))?;
        let number = input.read_varint32()?;
        Ok(StripeId { block, number })
    };
    let count = input.read_list_length(3)?;
    let traces = input.read_list(count, |input| {
        let (fingerprint, has_duplicates) = (input.read_varint()?, input.read_byte()? != 0);
        let count = input.read_list_length(2)?;
        Ok(SplitTrace {
            fingerprint,
            has_duplicates,
            stripes: input.read_list(count, stripe)?,
        })
    })?;
    input.expect_end()?;
    Ok(traces)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_decoded_as_it_was_encoded_and_a_truncated_one_is_rejected() {
        let stripe = |block: u128, number| StripeId {
            block: BlockId(Uuid::from_u128(block)),
            number,
        };
        let traces =
            [(7, true), ((1 << 40) - 1, false)].map(|(fingerprint, has_duplicates)| SplitTrace {
                fingerprint,
                has_duplicates,
                stripes: vec![stripe(9, 300), stripe(u128::from(fingerprint), 0)],
            });
        let bytes = encode_split_traces(&traces.each_ref());
        assert_eq!(decode_split_traces(&bytes).unwrap(), traces);
        assert!((0..bytes.len()).all(|length| decode_split_traces(&bytes[..length]).is_err()));
    }
}
