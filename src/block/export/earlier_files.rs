//! Reads the files that earlier exports wrote for blocks that compaction has replaced since.

use std::collections::HashSet;
use std::fs::File;
use std::io::{BufRead as _, BufReader, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prost::Message as _;
use serde::Deserialize;
use takt_block::BlockMeta;
use takt_model::{BlockId, SpanId, TraceId};
use takt_trace::SpanKind;

use super::ExportFormat;
use super::unique::SpanIdentity;

/// The tolerated difference between the clocks of the server and of the export's directory.
const MAX_CLOCK_SKEW: Duration = Duration::from_hours(1);

/// Returns the files in a tenant's `directory` that may have spans of a block, because the block was rewritten from
/// theirs. Leaves out the `current` files, whose blocks are still in the store.
pub(super) fn list(
    directory: &Path,
    format: ExportFormat,
    meta: &BlockMeta,
    current: &HashSet<PathBuf>,
) -> Result<Vec<PathBuf>> {
    if meta.compaction_level == 0 && meta.takt.replaces.is_empty() {
        return Ok(Vec::new());
    }
    let entries = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let first_arrival = meta.takt.arrived.map_or(0, |it| it.start.0);
    let first_arrival = UNIX_EPOCH + Duration::from_nanos(first_arrival);

    let mut files = Vec::new();
    for entry in entries {
        let path = entry?.path();
        let stem = path.file_stem().and_then(|it| it.to_str());
        let is_export = stem.is_some_and(|it| it.parse::<BlockId>().is_ok())
            && path.extension().is_some_and(|it| it == format.extension());
        if is_export
            && !current.contains(&path)
            && path.metadata()?.modified()? + MAX_CLOCK_SKEW >= first_arrival
        {
            files.push(path);
        }
    }
    Ok(files)
}

/// Calls `visit` with each span of an exported file.
pub(super) fn read(
    path: &Path,
    format: ExportFormat,
    visit: &mut dyn FnMut(SpanIdentity),
) -> Result<()> {
    let mut read_file = || -> Result<()> {
        let file = BufReader::new(File::open(path)?);
        match format {
            ExportFormat::Otlp => read_otlp(file, visit),
            ExportFormat::Json => read_json(file, visit),
            ExportFormat::Csv => read_csv(file, visit),
        }
    };
    read_file().map_err(|error| anyhow::anyhow!("cannot read `{}`: {error:#}", path.display()))
}

fn read_otlp(mut file: BufReader<File>, visit: &mut dyn FnMut(SpanIdentity)) -> Result<()> {
    while !file.fill_buf()?.is_empty() {
        let mut length = [0; 4];
        file.read_exact(&mut length)?;
        let length = u64::from(u32::from_le_bytes(length));
        let mut frame = Vec::new();
        (&mut file).take(length).read_to_end(&mut frame)?;
        ensure!(frame.len() as u64 == length, "the file is truncated");

        let request = ExportTraceServiceRequest::decode(&frame[..])?;
        let scopes = request.resource_spans.iter().flat_map(|it| &it.scope_spans);
        for span in scopes.flat_map(|it| &it.spans) {
            let start = span.start_time_unix_nano;
            visit(SpanIdentity {
                trace: TraceId(pad_id(&span.trace_id)?),
                span: SpanId(pad_id(&span.span_id)?),
                kind: span.kind.try_into()?,
                start,
                duration: span.end_time_unix_nano.saturating_sub(start),
            });
        }
    }
    Ok(())
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct JsonRequest {
    resource_spans: Vec<JsonResource>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct JsonResource {
    scope_spans: Vec<JsonScope>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct JsonScope {
    spans: Vec<JsonSpan>,
}

/// The fields of an OTLP/JSON span that identify it. Those with the value zero are absent.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct JsonSpan {
    trace_id: String,
    span_id: String,
    kind: u8,
    start_time_unix_nano: Option<String>,
    end_time_unix_nano: Option<String>,
}

fn read_json(file: BufReader<File>, visit: &mut dyn FnMut(SpanIdentity)) -> Result<()> {
    let nanos = |text: Option<&str>| text.unwrap_or("0").parse::<u64>();
    for line in file.lines() {
        let request: JsonRequest = serde_json::from_str(&line?)?;
        let scopes = request.resource_spans.iter().flat_map(|it| &it.scope_spans);
        for span in scopes.flat_map(|it| &it.spans) {
            let start = nanos(span.start_time_unix_nano.as_deref())?;
            visit(SpanIdentity {
                trace: TraceId(parse_id(&span.trace_id)?),
                span: SpanId(parse_id(&span.span_id)?),
                kind: span.kind,
                start,
                duration: nanos(span.end_time_unix_nano.as_deref())?.saturating_sub(start),
            });
        }
    }
    Ok(())
}

/// The columns of a CSV row that identify its span.
#[derive(Deserialize)]
struct CsvSpan {
    trace_id: String,
    span_id: String,
    kind: String,
    start_unix_nano: u64,
    duration_nano: u64,
}

fn read_csv(file: BufReader<File>, visit: &mut dyn FnMut(SpanIdentity)) -> Result<()> {
    for row in csv::Reader::from_reader(file).into_deserialize() {
        let row: CsvSpan = row?;
        let kind: u8 = match SpanKind::NAMES.iter().position(|it| *it == row.kind) {
            Some(number) => number.try_into()?,
            None => row.kind.parse()?,
        };
        visit(SpanIdentity {
            trace: TraceId(parse_id(&row.trace_id)?),
            span: SpanId(parse_id(&row.span_id)?),
            kind,
            start: row.start_unix_nano,
            duration: row.duration_nano,
        });
    }
    Ok(())
}

fn parse_id<const N: usize>(hex: &str) -> Result<[u8; N]> {
    pad_id(&const_hex::decode(hex)?)
}

/// Pads an ID with leading zeros.
fn pad_id<const N: usize>(bytes: &[u8]) -> Result<[u8; N]> {
    let padding = N.checked_sub(bytes.len()).context("an ID is too long")?;
    let mut id = [0; N];
    id[padding..].copy_from_slice(bytes);
    Ok(id)
}
