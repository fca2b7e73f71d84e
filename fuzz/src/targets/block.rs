//! Blocks: the reader must read or reject any bytes in a block's three objects.
//!
//! The target `block` mutates the stored objects, where checksums catch nearly everything. `block-index` mutates the
//! footer and the uncompressed index sections, and then recomputes the checksums as `docs/developers/block-format.md`
//! describes.

use std::path::Path;

use anyhow::ensure;
use bytes::Bytes;
use takt_block::{
    AttributeKeyCounts, AttributeScope, BlockMeta, BlockSpec, Error, FetchedRanges, NativeBlock,
    RowSelector, StripedBlockWriter,
};
use takt_model::TenantId;
use takt_testkit::{Corpus, ReplayOptions};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{Projection, SpanColumns};

use super::otlp::first_spans;
use super::{Effect, FuzzTarget, hash_effect};

/// Size of the index header: magic, version, block ID, data size, tail size, tail checksum and section count.
const FIXED: usize = 8 + 4 + 16 + 8 + 8 + 4 + 4;
/// Offset of the tail's size and checksum in the index header.
const TAIL: usize = 8 + 4 + 16 + 8;
const SECTIONS: usize = 7;
/// The directory of a stored block of version 2, relative to this crate.
const VERSION_2: &str = "../data-plane/storage/block/tests/corpus/2-row-groups";

pub(super) fn stored_target(golden: &Path) -> anyhow::Result<FuzzTarget> {
    Ok(FuzzTarget {
        name: "block",
        seeds: seed_blocks(golden)?
            .iter()
            .map(|block| pack(&[&block.meta, &block.index, &block.data]))
            .collect(),
        words: &[
            b"\"size\":0",
            b"\"tailSize\":1",
            b"\xff\xff\xff\xff",
            b"\x00\x00\x00\x00\x00\x00\x00\x00",
        ],
        run: run_stored,
    })
}

pub(super) fn index_target(golden: &Path) -> anyhow::Result<FuzzTarget> {
    let mut seeds = Vec::new();
    for block in seed_blocks(golden)? {
        let sections = decompress_sections(&block.index)?;
        let mut parts: Vec<&[u8]> = vec![&block.meta, &block.data, &block.index[..FIXED]];
        parts.extend(sections.iter().map(Vec::as_slice));
        seeds.push(pack(&parts));
    }
    Ok(FuzzTarget {
        name: "block-index",
        seeds,
        words: &[
            b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
            b"\x00",
            b"\x80\x80\x80\x80\x08",
            b"\xff\xff\xff\xff",
        ],
        run: run_index,
    })
}

fn run_stored(input: &[u8]) -> Effect {
    match unpack::<3>(input) {
        Some([meta, index, data]) => hash_effect(&read_block(meta, index.to_vec(), data)),
        None => 0,
    }
}

fn run_index(input: &[u8]) -> Effect {
    const PARTS: usize = 3 + SECTIONS;
    let Some([meta, data, head, sections @ ..]) = unpack::<PARTS>(input) else {
        return 0;
    };
    if head.len() != FIXED {
        return 0;
    }
    // The tail a reader would fetch, so that its checksum lets a changed footer through.
    let tail = match BlockMeta::from_json(meta) {
        Ok(meta) => slice(data, meta.parquet_metadata_range()),
        Err(_) => Bytes::new(),
    };
    hash_effect(&read_block(meta, build_index(head, &tail, &sections), data))
}

/// Parses and reads a block. Returns the span count, or the error message without its digits.
fn read_block(meta: &[u8], index: Vec<u8>, data: &[u8]) -> String {
    let outcome = BlockMeta::from_json(meta).and_then(|meta| {
        let tail = slice(data, meta.parquet_metadata_range());
        let opened = NativeBlock::parse(meta, &Bytes::from(index), &tail)?;
        read_all_parts(
            &opened,
            &FetchedRanges::from_whole_file(Bytes::copy_from_slice(data)),
        )
    });
    match outcome {
        Ok(spans) => format!("{spans} spans"),
        Err(error) => error
            .to_string()
            .chars()
            .filter(|c| !c.is_ascii_digit())
            .take(100)
            .collect(),
    }
}

fn read_all_parts(opened: &NativeBlock, data: &FetchedRanges) -> Result<usize, Error> {
    let mut spans = 0;
    for scope in [AttributeScope::Span, AttributeScope::Resource] {
        for key in opened.keys(scope) {
            opened.distinct_values(scope, &key.name)?;
        }
    }
    if !opened.trace_ids().is_empty() {
        opened
            .trace_table()
            .summaries(&Vec::from_iter((0..).take(opened.trace_ids().len())))?;
    }
    for group in 0..opened.group_count().min(4) {
        std::hint::black_box(opened.group_time_range(group));
        opened.byte_ranges(group, &Projection::All, &RowSelector::All)?;
        let columns = opened.decode(group, &Projection::All, &RowSelector::All, data)?;
        for id in &columns.traces.id {
            std::hint::black_box(opened.find(*id));
        }
        spans += columns.len();
    }
    Ok(spans)
}

/// A block as stored.
struct BlockObjects {
    meta: Vec<u8>,
    index: Bytes,
    data: Bytes,
}

/// Returns stripes of a few spans each, and a block of version 2 with several row groups.
fn seed_blocks(golden: &Path) -> anyhow::Result<Vec<BlockObjects>> {
    let corpus = Corpus::open(&golden.join("shop-3k.otlp.zst"))?;
    let stored = |name| {
        std::fs::read(
            Path::new(env!("CARGO_MANIFEST_DIR"))
                .join(VERSION_2)
                .join(name),
        )
    };
    let mut blocks = vec![BlockObjects {
        meta: stored("meta.json")?,
        index: stored("index")?.into(),
        data: stored("data.parquet")?.into(),
    }];
    for (request, times) in [(0, 1), (1, 1), (2, 64)] {
        let request = first_spans(&corpus.request(request, ReplayOptions::default())).repeat(times);
        let mut columns = SpanColumns::default();
        Decoder::default().append(
            &mut columns,
            &request,
            &DecodeLimits {
                max_attribute_bytes: 0,
            },
        )?;
        let spec = BlockSpec::new(
            "5d1e8a44-06b8-4a3a-8e1e-2f1f0a1c0b11".parse()?,
            TenantId::for_single_tenant_mode(),
        );
        let mut keys = AttributeKeyCounts::default();
        keys.add_spans(&columns);
        let block = StripedBlockWriter::new(spec, &keys).encode_stripe(&columns, None)?;
        blocks.push(BlockObjects {
            meta: block.meta.to_json(),
            index: block.index,
            data: block.data,
        });
    }
    Ok(blocks)
}

/// The sections of an index, unpacked.
fn decompress_sections(index: &[u8]) -> anyhow::Result<Vec<Vec<u8>>> {
    const ENTRY: usize = 4 + 8 + 8 + 4;
    let number = u32::from_le_bytes(index[FIXED - 4..FIXED].try_into()?);
    ensure!(
        number as usize == SECTIONS,
        "an index has {number} sections now, not {SECTIONS}"
    );
    let mut at = FIXED + SECTIONS * ENTRY + 4;
    let mut sections = Vec::new();
    for entry in index[FIXED..FIXED + SECTIONS * ENTRY].chunks(ENTRY) {
        let length = usize::try_from(u64::from_le_bytes(entry[4..12].try_into()?))?;
        sections.push(zstd::decode_all(&index[at..at + length])?);
        at += length;
    }
    Ok(sections)
}

/// Builds an index from sections, with valid checksums for itself and for the footer.
fn build_index(head: &[u8], tail: &[u8], sections: &[&[u8]]) -> Vec<u8> {
    let mut out = head.to_vec();
    out[TAIL..TAIL + 8].copy_from_slice(&(tail.len() as u64).to_le_bytes());
    out[TAIL + 8..TAIL + 12].copy_from_slice(&crc32fast::hash(tail).to_le_bytes());
    let stored: Vec<_> = sections
        .iter()
        .map(|raw| zstd::bulk::compress(raw, 1).unwrap_or_default())
        .collect();
    for ((kind, raw), stored) in (1_u32..).zip(sections).zip(&stored) {
        out.extend_from_slice(&kind.to_le_bytes());
        out.extend_from_slice(&(stored.len() as u64).to_le_bytes());
        out.extend_from_slice(&(raw.len() as u64).to_le_bytes());
        out.extend_from_slice(&crc32fast::hash(stored).to_le_bytes());
    }
    out.extend_from_slice(&crc32fast::hash(&out).to_le_bytes());
    out.extend(stored.into_iter().flatten());
    out
}

/// The part of `data` in `range` that exists.
fn slice(data: &[u8], range: std::ops::Range<u64>) -> Bytes {
    let inside = |at: u64| usize::try_from(at).unwrap_or(usize::MAX).min(data.len());
    Bytes::copy_from_slice(&data[inside(range.start)..inside(range.end)])
}

/// Concatenates the parts, each prefixed with its length.
fn pack(parts: &[&[u8]]) -> Vec<u8> {
    let mut out = Vec::new();
    for part in parts {
        let length = u32::try_from(part.len()).unwrap_or(u32::MAX);
        out.extend_from_slice(&length.to_le_bytes());
        out.extend_from_slice(part);
    }
    out
}

fn unpack<const N: usize>(mut input: &[u8]) -> Option<[&[u8]; N]> {
    let mut parts = [&[][..]; N];
    for part in &mut parts {
        let (length, rest) = input.split_first_chunk::<4>()?;
        let (content, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        *part = content;
        input = rest;
    }
    Some(parts)
}
