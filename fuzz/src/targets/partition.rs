//! Partitions: any bytes are decoded or rejected, as a list of split traces, as a mark list and as
//! a bucket of a sorted run.
//!
//! The target adds the bucket's directory and checksum, so that mutations reach the parser.

use bytes::Bytes;
use takt_block::partition::{
    FetchedPostingBuckets, MarkedTrace, Posting, PostingRunWriter, SortedPostingRun, SpanRow,
    SplitTrace, StripeId, decode_marks, decode_split_traces, encode_marks, encode_split_traces,
};
use takt_model::BlockId;

use super::{Effect, FuzzTarget, hash_effect};

pub(super) fn target() -> anyhow::Result<FuzzTarget> {
    let block: BlockId = "01a2c35a-5ec8-7f0a-b834-36e445e1358a".parse()?;
    let stripe = |number| StripeId { block, number };
    let trace = SplitTrace {
        fingerprint: 1 << 39,
        has_duplicates: true,
        stripes: vec![stripe(0), stripe(300)],
    };
    let marked = MarkedTrace {
        trace: trace.clone(),
        rows: vec![SpanRow {
            stripe: stripe(300),
            group: 0,
            row: 200,
        }],
    };
    let postings = [1, 2, 200].map(|stripe: u32| Posting {
        hash: u64::from(stripe) << 56,
        stripe,
    });
    let bucket = single_bucket_writer().write(&(0..=u64::MAX), &postings);
    Ok(FuzzTarget {
        name: "partition",
        seeds: vec![
            encode_split_traces(&[&trace, &trace]),
            encode_marks(&[&marked]),
            bucket,
        ],
        words: &[
            b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
            b"\xff\xff\xff\xff\x0f",
            b"\x00",
        ],
        run,
    })
}

fn single_bucket_writer() -> PostingRunWriter {
    PostingRunWriter::new(0, SortedPostingRun::TRACE_BITS, 1)
}

fn run(input: &[u8]) -> Effect {
    let traces = decode_split_traces(input).map(|traces| {
        std::hint::black_box(encode_split_traces(&Vec::from_iter(&traces)));
        traces.len().min(8)
    });
    let marks = decode_marks(input).map(|traces| {
        std::hint::black_box(encode_marks(&Vec::from_iter(&traces)));
        traces.len().min(8)
    });
    // The bucket's number and its offset are both 0.
    let zero = 0_u64.to_le_bytes();
    let crc = crc32fast::hash(&[&zero[..], input].concat()).to_le_bytes();
    let end = (input.len() as u64).to_le_bytes();
    let bucket = FetchedPostingBuckets {
        run: single_bucket_writer().finish().1,
        numbers: 0..1,
        directory: [&zero[..], &crc[..], &end[..]].concat().into(),
        data: Bytes::copy_from_slice(input),
    };
    let stripes = bucket
        .find(&[1 << 56], SortedPostingRun::TRACE_BITS)
        .map(|stripes| stripes.len().min(8));
    hash_effect(&format!("{traces:?} {marks:?} {stripes:?}"))
}
