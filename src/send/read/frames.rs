//! Reads OTLP frames. Each is a `u32` length followed by an export request.
//!
//! Takt writes little-endian lengths and protobuf. The Collector's file exporter writes big-endian lengths and protobuf
//! or JSON, and can compress each request with zstd. A file may also be one protobuf message without a length, as the
//! trace API of Takt and Tempo returns it.

use std::io::{BufRead, Cursor, Read as _};

use anyhow::{Context as _, ensure};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::TracesData;
use prost::Message as _;
use takt_trace::encode::repair_json;
use takt_trace::lossless;

use super::compression::ZSTD_MAGIC;
use super::signal::{is_message, is_other_signal};
use super::{FileChunk, FileChunks, FileReader, SkippedSpans, otlp_json, single_chunk};
use crate::send::rewrite::spans;

/// Maximum frame size in bytes, before and after decompression.
const MAX_FRAME: u32 = 256 << 20;

/// The response of `/api/v2/traces`.
#[derive(prost::Message)]
struct TraceResponse {
    /// An encoded `TracesData`.
    #[prost(bytes = "vec", tag = "1")]
    trace: Vec<u8>,
}

/// Converts a length prefix to a number, in one byte order.
type LengthDecoder = fn([u8; 4]) -> u32;

struct FrameReader<R> {
    file: R,
    /// `None` until a frame has shown the file's byte order.
    decode_length: Option<LengthDecoder>,
    /// The current frame, without its length prefix.
    frame: Vec<u8>,
    /// Position of the current frame in the file, starting at 1.
    number: u64,
}

/// Whether a file starts with a length prefix and a request. Such a prefix can look like `{` or a byte order mark, but
/// text does not have its small high byte.
pub(super) fn starts_with_frame(mut start: &[u8]) -> bool {
    // Empty requests say nothing about the format.
    while let [0, 0, 0, 0, rest @ ..] = start {
        start = rest;
    }
    match start {
        [_, _, _, 0..=8, 0x0a, 1..=0xff, ..] => true,
        [0..=8, _, _, _, request @ ..] => {
            matches!(request, [0x0a | 0x12 | b'{', ..]) || request.starts_with(ZSTD_MAGIC)
        }
        _ => false,
    }
}

pub(super) fn read_chunks(mut file: FileReader) -> anyhow::Result<FileChunks> {
    let mut start = Vec::new();
    // The byte 0x0a begins every message, but can also begin a length prefix. Only decoding tells the two apart.
    if file.fill_buf()?.starts_with(&[0x0a]) {
        let limit = u64::from(MAX_FRAME);
        (&mut file).take(limit).read_to_end(&mut start)?;
        if file.fill_buf()?.is_empty()
            && let Some(chunk) = decode_single_message(&start)
        {
            return Ok(single_chunk(chunk));
        }
    }

    let mut frames = FrameReader {
        file: Cursor::new(start).chain(file),
        decode_length: None,
        frame: Vec::new(),
        number: 0,
    };
    let next = move || frames.next_chunk().transpose();
    Ok(Box::new(std::iter::from_fn(next)))
}

fn decode_single_message(bytes: &[u8]) -> Option<FileChunk> {
    if is_other_signal(bytes) == Ok(true) {
        return Some(other_signal_chunk());
    }
    let has_spans =
        |trace: &TracesData| spans(&trace.resource_spans).any(|span| span.trace_id.len() == 16);
    let decode = |proto: &[u8]| lossless::decode::<TracesData>(proto).ok().filter(has_spans);
    let trace = decode(bytes).or_else(|| decode(&TraceResponse::decode(bytes).ok()?.trace))?;
    Some(trace.resource_spans.into())
}

impl<R: BufRead> FrameReader<R> {
    /// Reads and decodes the next frame. Returns `None` at the end of the file.
    fn next_chunk(&mut self) -> anyhow::Result<Option<FileChunk>> {
        if self.file.fill_buf()?.is_empty() {
            return Ok(None);
        }
        self.number += 1;
        let number = self.number;

        let chunk = self.read_frame().and_then(|()| decode_frame(&self.frame));
        let mut chunk = chunk.with_context(|| format!("frame {number}"))?;
        for reason in &mut chunk.skipped.reasons {
            *reason = format!("frame {number}: {reason}");
        }
        Ok(Some(chunk))
    }

    fn read_frame(&mut self) -> anyhow::Result<()> {
        let mut prefix = [0; 4];
        self.file
            .read_exact(&mut prefix)
            .context("the file is truncated inside a length prefix")?;
        self.frame.clear();

        if self.decode_length.is_none() {
            self.decode_length = self.detect_byte_order(prefix)?;
        }
        // If the order is still unknown, both give the same length.
        let decode_length = self.decode_length.unwrap_or(u32::from_le_bytes);
        self.fill_frame(decode_length(prefix))
    }

    /// Finds the byte order by reading the shorter of the two possible lengths, and checking whether that is a complete
    /// request. Returns `None` if the lengths are equal.
    fn detect_byte_order(&mut self, prefix: [u8; 4]) -> anyhow::Result<Option<LengthDecoder>> {
        let (little, big): (LengthDecoder, LengthDecoder) =
            (u32::from_le_bytes, u32::from_be_bytes);
        let (shorter, longer) = match little(prefix).cmp(&big(prefix)) {
            std::cmp::Ordering::Equal => return Ok(None),
            std::cmp::Ordering::Less => (little, big),
            std::cmp::Ordering::Greater => (big, little),
        };
        self.fill_frame(shorter(prefix))?;

        let is_from_collector = self.frame.starts_with(ZSTD_MAGIC) || self.frame.starts_with(b"{");
        Ok(Some(if longer(prefix) > MAX_FRAME {
            shorter
        } else if is_from_collector {
            big
        } else if is_message(&self.frame) {
            shorter
        } else {
            longer
        }))
    }

    /// Reads from the file until the current frame has `length` bytes.
    fn fill_frame(&mut self, length: u32) -> anyhow::Result<()> {
        ensure!(
            length <= MAX_FRAME,
            "a frame of {length} bytes is too large to be an OTLP request"
        );
        let missing = u64::from(length) - self.frame.len() as u64;
        let mut rest = (&mut self.file).take(missing);
        rest.read_to_end(&mut self.frame)?;
        ensure!(
            rest.limit() == 0,
            "the file is truncated inside a frame, or is still being written"
        );
        Ok(())
    }
}

fn decode_frame(frame: &[u8]) -> anyhow::Result<FileChunk> {
    if !frame.starts_with(ZSTD_MAGIC) {
        return decode_request(frame);
    }
    let mut request = Vec::new();
    let mut decoder = zstd::Decoder::with_buffer(frame)?.take(u64::from(MAX_FRAME) + 1);
    decoder
        .read_to_end(&mut request)
        .context("the frame is not valid zstd")?;
    ensure!(
        decoder.limit() > 0,
        "the frame expands to more than {} MiB, which is too large to be an OTLP request",
        MAX_FRAME >> 20
    );
    decode_request(&request)
}

fn decode_request(request: &[u8]) -> anyhow::Result<FileChunk> {
    const INVALID: &str = "the frame is not a valid OTLP request";
    if request.starts_with(b"{") {
        let mut skipped = SkippedSpans::default();
        let resources = otlp_json::read_spans(&repair_json(request), &mut skipped)?;
        return Ok(FileChunk { resources, skipped });
    }
    if is_other_signal(request).context(INVALID)? {
        return Ok(other_signal_chunk());
    }
    let request: ExportTraceServiceRequest = lossless::decode(request).context(INVALID)?;
    Ok(request.resource_spans.into())
}

/// Returns the chunk for one request with logs, metrics or profiles.
fn other_signal_chunk() -> FileChunk {
    let mut chunk = FileChunk::from(Vec::new());
    chunk.skipped.other_signals = 1;
    chunk
}
