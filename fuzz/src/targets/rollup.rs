//! Rollups: any payload is rejected, or can be merged, expanded into rows and encoded again.
//!
//! An input has the payloads of the head and of the two frames of one chunk, each after its length, and the detail's payload without
//! its first field. The target adds the frames and checksums of `docs/developers/rollup-format.md`, so that mutations reach the parser.
//!
//! Each input is also read as the payload of a service summary.

use std::path::Path;

use anyhow::Context as _;
use takt_block::rollup::{
    RollupReader, ServiceSummaryWriter, chunk_within, decode_service_summary, encode_with_detail,
};
use takt_testkit::{Corpus, ReplayOptions};
use takt_trace::SpanColumns;
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::rollup::{Rollup, RollupLayout, RollupMerger, STANDARD_ATTRIBUTES};
use takt_trace::services::ServiceModel;

use super::otlp::first_spans;
use super::{Effect, FuzzTarget, hash_effect};

/// Size of a frame's signature, version and two lengths.
const HEADER: usize = 8 + 4 + 8 + 8;
const CHECKSUM: usize = 4;
const VERSION: u32 = 3;

pub(super) fn target(golden: &Path) -> anyhow::Result<FuzzTarget> {
    let corpus = Corpus::open(&golden.join("shop-3k.otlp.zst"))?;
    let (mut columns, mut decoder) = (SpanColumns::default(), Decoder::default());
    let limits = DecodeLimits::UNLIMITED;
    let mut seeds = Vec::new();
    for request in 0..3 {
        let request = first_spans(&corpus.request(request, ReplayOptions::default()));
        decoder.append(&mut columns, &request, &limits)?;
        seeds.push(build_seed(&columns)?);
    }
    seeds.push(build_summary_seed(&columns)?);
    let sampled = columns.trace_states.intern(b"ot=th:5");
    columns.trace_state.rows = vec![0];
    columns.trace_state.values = vec![sampled];
    seeds.push(build_seed(&columns)?);
    Ok(FuzzTarget {
        name: "rollup",
        seeds,
        words: &[
            b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
            b"\xff\xff\xff\xff\x0f",
            b"\x00",
        ],
        run,
    })
}

fn build_seed(columns: &SpanColumns) -> anyhow::Result<Vec<u8>> {
    let rollup = Rollup::from_spans(columns, &STANDARD_ATTRIBUTES.map(str::to_owned), usize::MAX)
        .context("the corpus has no rollup")?;
    let (counts, detail) = encode_with_detail(&rollup);
    let [cells, histograms] = RollupReader::open(&counts)?.chunks_with(|_| true)[..] else {
        anyhow::bail!("the rollup does not have exactly one chunk");
    };
    let head = &counts[..usize::try_from(cells.offset)?];
    let mut seed = Vec::new();
    let frame = |extent| chunk_within(&counts, extent).unwrap_or_default();
    for frame in [head, frame(cells), frame(histograms)] {
        let payload = payload(frame)?;
        seed.extend(u32::try_from(payload.len())?.to_le_bytes());
        seed.extend(payload);
    }
    seed.extend(&payload(&detail.context("the rollup has no detail")?)?[CHECKSUM..]);
    Ok(seed)
}

fn build_summary_seed(columns: &SpanColumns) -> anyhow::Result<Vec<u8>> {
    let summary = Rollup::summarize_services(columns, &ServiceModel::new(columns), |_| true);
    let mut writer = ServiceSummaryWriter::default();
    writer.add(&summary.context("the corpus has no service summary")?);
    Ok(payload(&writer.finish())?)
}

fn payload(frame: &[u8]) -> std::io::Result<Vec<u8>> {
    zstd::decode_all(&frame[HEADER..frame.len() - CHECKSUM])
}

fn split_payload(input: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = input.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}

fn run(input: &[u8]) -> Effect {
    read_rollup(input) ^ read_summary(input).rotate_left(1)
}

fn read_summary(input: &[u8]) -> Effect {
    let stored = encode_frame(b"TAKTRUS\n", input);
    let by_hour = |_, minute: u32| Some(minute / 60);

    match decode_service_summary(&stored, |_| true, by_hour) {
        Ok(summary) => hash_effect(&summary.activity.entries.len().to_string()),
        Err(error) => hash_effect(&error.to_string()),
    }
}

fn read_rollup(input: &[u8]) -> Effect {
    let split = || {
        let (head, rest) = split_payload(input)?;
        let (cells, rest) = split_payload(rest)?;
        let (histograms, rest) = split_payload(rest)?;
        Some([head, cells, histograms, rest])
    };
    let Some([head, cells, histograms, rest]) = split() else {
        return 0;
    };
    let detail = [&crc32fast::hash(head).to_le_bytes(), rest].concat();
    let detail = encode_frame(b"TAKTRUD\n", &detail);
    let [head, cells] = [head, cells].map(|it| encode_frame(b"TAKTRUP\n", it));
    let histograms = encode_frame(b"TAKTRUH\n", histograms);
    let chunk = |extent: takt_block::Extent| match extent.offset == head.len() as u64 {
        true => Some(&cells[..]),
        false => Some(&histograms[..]),
    };
    let read = |reader: RollupReader| reader.read_series(|_| true, chunk, Some(&detail));
    let rollup = match RollupReader::open(&head).and_then(read) {
        Ok(rollup) => rollup,
        Err(error) => return hash_effect(&error.to_string()),
    };
    let cells: Vec<_> = rollup.cells.iter().collect();
    std::hint::black_box((rollup.resource_rows(), rollup.exemplar_rows(&cells)));
    let mut twice = RollupMerger::new(RollupLayout {
        minutes: 60,
        ..rollup.layout()
    });
    twice.add(&rollup);
    twice.add(&rollup);
    std::hint::black_box(encode_with_detail(twice.sum()));
    hash_effect(&format!(
        "{} {}",
        rollup.span_group_count(),
        rollup.activity.entries.len()
    ))
}

fn encode_frame(magic: &[u8], payload: &[u8]) -> Vec<u8> {
    let compressed = zstd::bulk::compress(payload, 1).unwrap_or_default();
    let mut out = magic.to_vec();
    out.extend_from_slice(&VERSION.to_le_bytes());
    out.extend_from_slice(&(payload.len() as u64).to_le_bytes());
    out.extend_from_slice(&(compressed.len() as u64).to_le_bytes());
    out.extend_from_slice(&compressed);
    out.extend_from_slice(&crc32fast::hash(&out).to_le_bytes());
    out
}
