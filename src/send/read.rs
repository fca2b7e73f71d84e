//! Reads trace files in all supported formats, and converts them to OTLP.

mod attributes;
mod flat;
mod frames;
mod ids;
mod jaeger;
mod json;
mod llm;
mod nezha;
mod otlp_json;
mod skipped;
mod tracetest;
mod zipkin;

use std::fs::File;
use std::io::{BufRead, BufReader, Cursor, Read as _};
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use opentelemetry_proto::tonic::trace::v1::ResourceSpans;
use takt_model::UnixNano;
use takt_trace::encode::repair_json;

use super::fresh::spans;
use crate::input::encoding;
pub(super) use skipped::Skipped;

/// Number of bytes at the start of a file from which its format is detected.
const START_BYTES: u64 = 64 << 10;

/// A format of trace files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// OTLP protobuf export requests, each prefixed with its length as a little-endian u32, or one trace without a prefix.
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
pub(super) struct Piece {
    pub(super) resources: Vec<ResourceSpans>,
    pub(super) skipped: Skipped,
}

impl From<Vec<ResourceSpans>> for Piece {
    fn from(resources: Vec<ResourceSpans>) -> Self {
        let skipped = Skipped::default();
        Self { resources, skipped }
    }
}

/// An iterator over the parts of a file, in order.
pub(super) type Pieces = Box<dyn Iterator<Item = anyhow::Result<Piece>> + Send>;

/// Opens a file, decompresses it if necessary, and reads it as `format` or as the detected format. A Zipkin trace
/// without any timestamp starts at `now`.
///
/// # Errors
/// Fails if the file cannot be read or parsed, or if its format is not recognized.
pub(super) fn open(path: &Path, format: Option<Format>, now: UnixNano) -> anyhow::Result<Pieces> {
    open_unnamed(path, format, now).with_context(|| format!("cannot read `{}`", path.display()))
}

fn open_unnamed(path: &Path, format: Option<Format>, now: UnixNano) -> anyhow::Result<Pieces> {
    ensure!(
        path != Path::new("-") || path.exists(),
        "reading from standard input is not supported; save the spans to a file"
    );
    let mut file = unpacked(BufReader::new(File::open(path)?))?;
    let mut start = Vec::new();
    (&mut file).take(START_BYTES).read_to_end(&mut start)?;
    let (text, is_utf16) = (encoding::decode_lossy(&start), encoding::is_utf16(&start));
    let format = match format {
        Some(format) => format,
        None => detect(&start, &text)?,
    };
    let file: Source = Box::new(Cursor::new(start).chain(file));
    let mut skipped = Skipped::default();
    let resources = match format {
        Format::OtlpProto => return frames::read(file),
        Format::Nezha if is_utf16 => return nezha::read(Cursor::new(decoded(file)?), &text),
        Format::Nezha => return nezha::read(file, &text),
        Format::OtlpJson => otlp_json::read(&json_text(file)?, &mut skipped)?,
        Format::Jaeger => jaeger::read(&json_text(file)?, &mut skipped)?,
        Format::Zipkin => zipkin::read(&json_text(file)?, now, &mut skipped)?,
        Format::Tracetest => tracetest::read(&json_text(file)?)?,
        Format::FlatJson => flat::read(&json_text(file)?)?,
        Format::Llm => llm::read(&json_text(file)?)?,
    };
    if let (None, Some(reason)) = (spans(&resources).next(), skipped.reasons.first()) {
        bail!("the file has no valid span: {reason}");
    }
    Ok(one_piece(Piece { resources, skipped }))
}

fn one_piece(piece: Piece) -> Pieces {
    Box::new(std::iter::once(Ok(piece)))
}

/// Reads a whole JSON file. Repairs its strings as the receivers do, and removes the byte order marks of concatenated files.
fn json_text(file: Source) -> std::io::Result<String> {
    let text = decoded(file)?;
    Ok(repair_json(text.as_bytes()).replace("\n\u{feff}", "\n"))
}

/// Reads a whole file as text.
fn decoded(mut file: Source) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    encoding::decode(bytes)
}

type Source = Box<dyn BufRead + Send>;

/// Decompresses gzip or zstd, which it detects from the first bytes rather than the file name.
fn unpacked(mut file: BufReader<File>) -> anyhow::Result<Source> {
    let start = file.fill_buf()?;
    Ok(if start.starts_with(&[0x1f, 0x8b, 0x08]) {
        Box::new(BufReader::new(flate2::bufread::MultiGzDecoder::new(file)))
    } else if start.starts_with(&[0x28, 0xb5, 0x2f, 0xfd]) {
        Box::new(BufReader::new(zstd::Decoder::with_buffer(file)?))
    } else {
        Box::new(file)
    })
}

/// Detects the format from the start of a file, given as bytes and as text.
fn detect(start: &[u8], text: &str) -> anyhow::Result<Format> {
    // A length prefix can begin with `{` or a byte order mark. Field 1 of the message follows it.
    if matches!(start, [_, _, _, 0..=8, 0x0a, 1..=0xff, ..]) {
        return Ok(Format::OtlpProto);
    }
    let is_json = text.trim_start().starts_with(['{', '[']);
    if is_json && let Some(format) = detect_json(text) {
        // Search results share their first key with Jaeger's format, and the format for language models with Zipkin's.
        return match format {
            Format::Jaeger
                if has_member(text, "traces", '[') && !text.contains("\"operationName\"") =>
            {
                bail!(
                    "the file is a search result, which has no complete spans; save a trace with `takt query trace ID -o json`"
                )
            }
            Format::Zipkin
                if has_member(text, "services", '[') && has_member(text, "scopes", '[') =>
            {
                Ok(Format::Llm)
            }
            _ => Ok(format),
        };
    }
    if nezha::find_delimiter(text).is_some() {
        return Ok(Format::Nezha);
    }
    let is_binary = text.contains(|c: char| {
        c == char::REPLACEMENT_CHARACTER || (c.is_control() && !c.is_whitespace())
    });
    if is_binary && matches!(start, [0x0a, ..] | [_, _, _, _, 0x0a, ..]) {
        return Ok(Format::OtlpProto);
    }
    ensure!(!text.trim().is_empty(), "the file is empty");
    ensure!(
        !has_member(text, "trace", '{') && !has_member(text, "traces", '['),
        "the file has no spans; it looks like the response to a query that found nothing"
    );
    let kind = if is_json { "JSON trace" } else { "file" };
    bail!("unrecognized {kind} format; specify the format with `--format`")
}

/// Whether JSON text has `key` with a value that starts with `bracket`.
fn has_member(json: &str, key: &str, bracket: char) -> bool {
    let quoted = format!("\"{key}\"");
    json.split(&quoted).skip(1).any(|rest| {
        let value = rest.trim_start().strip_prefix(':');
        value.is_some_and(|value| value.trim_start().starts_with(bracket))
    })
}

/// Detects a JSON format by the earliest key that is characteristic of one format.
fn detect_json(start: &str) -> Option<Format> {
    const SIGNS: [(&str, Format); 10] = [
        ("\"batches\"", Format::OtlpJson),
        ("\"resourceSpans\"", Format::OtlpJson),
        ("\"resource_spans\"", Format::OtlpJson),
        ("\"RootSpan\"", Format::Tracetest),
        ("\"processes\"", Format::Jaeger),
        ("\"spanID\"", Format::Jaeger),
        ("\"traceID\"", Format::Jaeger),
        ("\"span_id\"", Format::FlatJson),
        ("\"traceId\"", Format::Zipkin),
        ("\"localEndpoint\"", Format::Zipkin),
    ];
    SIGNS
        .iter()
        .filter_map(|(key, format)| Some((start.find(key)?, *format)))
        .min_by_key(|(at, _)| *at)
        .map(|(_, format)| format)
}
