//! Reads trace files in all supported formats, and converts them to OTLP.

mod attributes;
mod compression;
mod flat;
mod frames;
mod ids;
mod jaeger;
mod json;
mod llm;
mod nezha;
mod otlp_json;
mod signal;
mod skipped;
mod tracetest;
mod zipkin;

use std::fs::File;
use std::io::{BufRead, BufReader, Cursor, Read as _};
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use encoding_rs::UTF_8;
use opentelemetry_proto::tonic::trace::v1::ResourceSpans;
use takt_model::UnixNano;
use takt_trace::encode::repair_json;

use super::rewrite::spans;
use crate::input::encoding;
pub(super) use skipped::SkippedSpans;

/// Number of bytes at the start of a file from which its format is detected.
const START_BYTES: u64 = 64 << 10;

/// A format of trace files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum TraceFileFormat {
    /// OTLP protobuf export requests, each prefixed with its length as a u32 in either byte order, or one trace without a prefix.
    OtlpProto,
    /// OTLP/JSON export requests, or traces as Takt, Tempo and Grafana export them.
    OtlpJson,
    /// Jaeger JSON, as downloaded from its UI or returned by its query API.
    Jaeger,
    /// Zipkin's v1 or v2 JSON: an array of spans or of traces.
    Zipkin,
    /// Tracetest's nested JSON.
    Tracetest,
    /// Flat JSON with one span per line and OTLP field names (F5's otlp-arrow data).
    FlatJson,
    /// Nezha's CSV.
    Nezha,
    /// A trace that Takt or Tempo returned as `application/vnd.grafana.llm`.
    Llm,
}

/// The spans in a part of a file.
#[derive(Debug)]
pub(super) struct FileChunk {
    pub(super) resources: Vec<ResourceSpans>,
    pub(super) skipped: SkippedSpans,
}

impl From<Vec<ResourceSpans>> for FileChunk {
    fn from(resources: Vec<ResourceSpans>) -> Self {
        let skipped = SkippedSpans::default();
        Self { resources, skipped }
    }
}

/// The error for a file that has nothing but white space.
#[derive(Debug, thiserror::Error)]
#[error("the file is empty")]
pub(super) struct EmptyFile;

/// An iterator over the parts of a file, in order.
pub(super) type FileChunks = Box<dyn Iterator<Item = anyhow::Result<FileChunk>> + Send>;

/// Opens a file, decompresses it if necessary, and reads it as `format` or as the detected format. A Zipkin trace
/// without any timestamp starts at `now`.
///
/// # Errors
/// Fails if the file cannot be read or parsed, or if its format is not recognized.
pub(super) fn open(
    path: &Path,
    format: Option<TraceFileFormat>,
    now: UnixNano,
) -> anyhow::Result<FileChunks> {
    open_chunks(path, format, now).with_context(|| format!("cannot read `{}`", path.display()))
}

fn open_chunks(
    path: &Path,
    format: Option<TraceFileFormat>,
    now: UnixNano,
) -> anyhow::Result<FileChunks> {
    ensure!(
        path != Path::new("-") || path.exists(),
        "reading from standard input is not supported; save the spans to a file"
    );
    let mut file = compression::decompress(BufReader::new(File::open(path)?))?;
    let mut start = Vec::new();
    (&mut file).take(START_BYTES).read_to_end(&mut start)?;
    let (text, text_encoding, _) = UTF_8.decode(&start);
    let text = text.into_owned();
    if text.trim().is_empty() && file.fill_buf()?.is_empty() {
        return Err(EmptyFile.into());
    }
    let format = match format {
        Some(format) => format,
        None => detect_format(&start, &text)?,
    };
    let has_frames = frames::starts_with_frame(&start);
    let file: FileReader = Box::new(Cursor::new(start).chain(file));
    let mut skipped = SkippedSpans::default();
    let resources = match format {
        TraceFileFormat::OtlpProto => return frames::read_chunks(file),
        TraceFileFormat::OtlpJson if has_frames => return frames::read_chunks(file),
        TraceFileFormat::Nezha if text_encoding != UTF_8 => {
            return nezha::read_chunks(Cursor::new(read_text(file)?), &text);
        }
        TraceFileFormat::Nezha => return nezha::read_chunks(file, &text),
        TraceFileFormat::OtlpJson => otlp_json::read_spans(&read_json_text(file)?, &mut skipped)?,
        TraceFileFormat::Jaeger => jaeger::read_spans(&read_json_text(file)?, &mut skipped)?,
        TraceFileFormat::Zipkin => zipkin::read_spans(&read_json_text(file)?, now, &mut skipped)?,
        TraceFileFormat::Tracetest => tracetest::read_spans(&read_json_text(file)?)?,
        TraceFileFormat::FlatJson => flat::read_spans(&read_json_text(file)?)?,
        TraceFileFormat::Llm => llm::read_spans(&read_json_text(file)?)?,
    };
    if let (None, Some(reason)) = (spans(&resources).next(), skipped.reasons.first()) {
        bail!("the file has no valid span: {reason}");
    }
    Ok(single_chunk(FileChunk { resources, skipped }))
}

fn single_chunk(chunk: FileChunk) -> FileChunks {
    Box::new(std::iter::once(Ok(chunk)))
}

/// Reads a whole JSON file. Repairs its strings as the receivers do, and removes the byte order marks
/// of concatenated files.
fn read_json_text(file: FileReader) -> std::io::Result<String> {
    let text = read_text(file)?;
    Ok(repair_json(text.as_bytes()).replace("\n\u{feff}", "\n"))
}

/// Reads a whole file as text.
fn read_text(mut file: FileReader) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    encoding::decode(&bytes)
}

type FileReader = Box<dyn BufRead + Send>;

/// Detects the format from the start of a file, given as bytes and as text.
fn detect_format(start: &[u8], text: &str) -> anyhow::Result<TraceFileFormat> {
    if frames::starts_with_frame(start) {
        return Ok(TraceFileFormat::OtlpProto);
    }
    let is_json = text.trim_start().starts_with(['{', '[']);
    if is_json && let Some(format) = detect_json_format(text) {
        // Search results have the same first key as Jaeger's format, and the `Llm` format has the same as Zipkin's.
        return match format {
            TraceFileFormat::Jaeger
                if has_container_key(text, "traces", '[')
                    && !text.contains("\"operationName\"") =>
            {
                bail!(
                    "the file is a search result, which has no complete spans; save a trace with `takt query trace ID -o json`"
                )
            }
            TraceFileFormat::Zipkin
                if has_container_key(text, "services", '[')
                    && has_container_key(text, "scopes", '[') =>
            {
                Ok(TraceFileFormat::Llm)
            }
            _ => Ok(format),
        };
    }
    if nezha::find_delimiter(text).is_some() {
        return Ok(TraceFileFormat::Nezha);
    }
    let is_binary = text.contains(|c: char| {
        c == char::REPLACEMENT_CHARACTER || (c.is_control() && !c.is_whitespace())
    });
    if is_binary && matches!(start, [0x0a, ..] | [_, _, _, _, 0x0a, ..]) {
        return Ok(TraceFileFormat::OtlpProto);
    }
    ensure!(
        !has_container_key(text, "trace", '{') && !has_container_key(text, "traces", '['),
        "the file has no spans; it looks like the response to a query that found nothing"
    );
    let kind = if is_json { "JSON trace" } else { "file" };
    bail!("unrecognized {kind} format; specify the format with `--format`")
}

/// Whether the JSON text has, at any depth, the key `key` with an array or object as its value. `bracket` selects
/// which: `[` or `{`. The text may be incomplete, because it is only scanned.
fn has_container_key(json: &str, key: &str, bracket: char) -> bool {
    let quoted = format!("\"{key}\"");
    json.split(&quoted).skip(1).any(|rest| {
        let value = rest.trim_start().strip_prefix(':');
        value.is_some_and(|value| value.trim_start().starts_with(bracket))
    })
}

/// Detects a JSON format by the earliest key that is characteristic of one format.
fn detect_json_format(start: &str) -> Option<TraceFileFormat> {
    const SIGNS: [(&str, TraceFileFormat); 7] = [
        ("\"RootSpan\"", TraceFileFormat::Tracetest),
        ("\"processes\"", TraceFileFormat::Jaeger),
        ("\"spanID\"", TraceFileFormat::Jaeger),
        ("\"traceID\"", TraceFileFormat::Jaeger),
        ("\"span_id\"", TraceFileFormat::FlatJson),
        ("\"traceId\"", TraceFileFormat::Zipkin),
        ("\"localEndpoint\"", TraceFileFormat::Zipkin),
    ];
    let otlp_signs = otlp_json::top_level_keys()
        .map(|key| (start.find(&format!("\"{key}\"")), TraceFileFormat::OtlpJson));
    SIGNS
        .iter()
        .map(|(key, format)| (start.find(key), *format))
        .chain(otlp_signs)
        .filter_map(|(at, format)| Some((at?, format)))
        .min_by_key(|(at, _)| *at)
        .map(|(_, format)| format)
}
