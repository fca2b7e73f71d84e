//! Blocks: the reader must read or reject any bytes in a block's three objects.
//!
//! The target `block` mutates the stored objects, where checksums catch nearly everything. `block-index` mutates the
//! footer and the uncompressed index sections, and then recomputes the checksums as `docs/developers/block-format.md`
//! describes. `block-scan` mutates the uncompressed scan index and the parts that it locates, and
//! reads them without checksums.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use takt_block::{
    AttributeKeyCounts, AttributeScope, BlockMeta, BlockSpec, ColumnScan, Error, FetchedRanges,
    NativeBlock, RowSelector, ScanIndex, ScanRequest, ScanRows, SpansByService, StripedBlockWriter,
    TraceDetail,
};
use takt_model::TenantId;
use takt_testkit::{Corpus, ReplayOptions};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{Column, Projection, SpanColumns};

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

pub(super) fn scan_target(golden: &Path) -> anyhow::Result<FuzzTarget> {
    let mut seeds = Vec::new();
    for columns in seed_spans(golden)? {
        let block = takt_block::write(&columns, &seed_spec()?)?;
        let stripe = block.meta.only_stripe().and_then(|it| it.takt.stripe);
        let extent = stripe.and_then(|it| it.scan);
        let extent = extent.context("a new block has a scan index")?;
        let scan = zstd::decode_all(&slice(&block.index, extent.range())[..])?;
        seeds.push(pack(&[
            &block.meta.to_json(),
            &scan,
            &block.index,
            &block.data,
        ]));
    }

    Ok(FuzzTarget {
        name: "block-scan",
        seeds,
        words: &[b"\x00", b"\xff\xff\xff\xff\x0f", b"\xff\xff\xff\xff"],
        run: run_scan,
    })
}

fn run_scan(input: &[u8]) -> Effect {
    let Some([meta, scan, index, data]) = unpack::<4>(input) else {
        return 0;
    };
    let Some(stripe) = BlockMeta::from_json(meta)
        .ok()
        .and_then(|it| it.only_stripe())
    else {
        return 0;
    };

    let stored = zstd::bulk::compress(scan, 1).unwrap_or_default();
    let whole = |object: &[u8]| FetchedRanges::from_whole_file(Bytes::copy_from_slice(object));
    let outcome = ScanIndex::parse(&stripe, &stored).and_then(|scan| match scan {
        Some(scan) => scan_all_parts(&Arc::new(scan), &whole(index), &whole(data)),
        None => Ok(0),
    });
    hash_effect(&describe(outcome))
}

/// Reads all columns of all rows. Then filters every other row, and reads it by its key sets.
fn scan_all_parts(
    scan: &Arc<ScanIndex>,
    index: &FetchedRanges,
    data: &FetchedRanges,
) -> Result<usize, Error> {
    scan.key_names(index)?;
    let everything = ScanRequest {
        traces: TraceDetail::Ids,
        ..ScanRequest::new(Projection::All)
    };
    let read = scan.plan(&everything, ScanRows::default(), None, index)?;
    std::hint::black_box(read.fetched_bytes());
    let all = ColumnScan::new(&read, index, data)?.finish()?;

    let rows = Vec::from_iter(all.rows.iter().copied().step_by(2));
    let spans = SpansByService::new(&all.columns, &rows);
    let present = scan.key_sets().names(&spans, index)?;

    let filtered = [
        Column::Name,
        Column::Resource,
        Column::IsRoot,
        Column::Attrs,
    ];
    let conditions = filtered
        .clone()
        .map(|it| ScanRequest::new(Projection::only([it])));
    let columns = filtered
        .into_iter()
        .chain([Column::Start, Column::Duration]);
    let coarse = ScanRequest {
        is_start_coarse: true,
        duration_precision: takt_trace::rollup::DurationPrecision::FineBucket,
        ..ScanRequest::new(Projection::only(columns))
    };

    for request in [everything, coarse] {
        let read = scan.plan(&request, Some(rows.clone()).into(), Some(&present), index)?;
        std::hint::black_box(read.fetched_bytes());

        let mut partial = ColumnScan::new(&read, index, data)?;
        partial.filter(&conditions.each_ref(), |_, spans| {
            Ok::<_, Error>(
                (0_u32..)
                    .take(spans.len())
                    .filter(|row| row % 3 != 2)
                    .collect(),
            )
        })?;
        partial.finish()?;
    }
    Ok(all.rows.len())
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
    describe(outcome)
}

fn describe(outcome: Result<usize, Error>) -> String {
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
    for columns in seed_spans(golden)? {
        let mut keys = AttributeKeyCounts::default();
        keys.add_spans(&columns);
        let block = StripedBlockWriter::new(seed_spec()?, &keys).encode_stripe(&columns, None)?;
        blocks.push(BlockObjects {
            meta: block.meta.to_json(),
            index: block.index,
            data: block.data,
        });
    }
    Ok(blocks)
}

fn seed_spec() -> anyhow::Result<BlockSpec> {
    Ok(BlockSpec::new(
        "5d1e8a44-06b8-4a3a-8e1e-2f1f0a1c0b11".parse()?,
        TenantId::for_single_tenant_mode(),
    ))
}

fn seed_spans(golden: &Path) -> anyhow::Result<Vec<SpanColumns>> {
    let corpus = Corpus::open(&golden.join("shop-3k.otlp.zst"))?;
    let mut seeds = Vec::new();
    for (request, times) in [(0, 1), (1, 1), (2, 64)] {
        let request = first_spans(&corpus.request(request, ReplayOptions::default())).repeat(times);
        let mut columns = SpanColumns::default();
        Decoder::default().append(&mut columns, &request, &DecodeLimits::UNLIMITED)?;
        seeds.push(columns);
    }
    Ok(seeds)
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
