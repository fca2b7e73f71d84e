//! `takt block export`: writes the spans of blocks as OTLP, JSON or CSV.

mod earlier_files;
mod unique;

use std::collections::HashSet;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use indicatif::ProgressBar;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use prost::Message as _;
use serde_json::Value;
use takt_block::BlockMeta;
use takt_store::{Catalogue, Store};
use takt_trace::encode::{encode_trace_proto, to_otlp_json};
use takt_trace::{SpanColumns, SpanKind, SpanStatusCode};

use self::unique::UniqueSpanReader;
use super::{BlockSelection, SelectedBlocks, format_block_count};
use crate::ctl::escape_csv_cell;
use crate::terminal::json_escape_controls;

/// Maximum number of spans in one exported request. Receivers commonly accept requests of up to 4 MB.
const BATCH: usize = 1000;

const HEADINGS: [&str; 13] = [
    "tenant",
    "trace_id",
    "span_id",
    "parent_span_id",
    "service",
    "name",
    "kind",
    "start_unix_nano",
    "duration_nano",
    "status",
    "status_message",
    "attributes",
    "resource",
];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    selection: BlockSelection,
    /// Output format.
    #[arg(long, value_enum)]
    format: ExportFormat,
    /// Write `TENANT/BLOCK.otlp`, `.jsonl` or `.csv` files under this directory, skipping files that already exist. Defaults to standard output.
    #[arg(long, value_name = "DIR")]
    into: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, clap::ValueEnum)]
enum ExportFormat {
    /// OTLP protobuf requests, each prefixed with its length as a little-endian 32-bit integer. `takt send` reads this format.
    Otlp,
    /// One OTLP/JSON request per line. `takt send` and the Collector's `otlpjsonfile` receiver read this format.
    Json,
    /// One row per span, with attributes as JSON. Events, links and scopes are omitted.
    Csv,
}

pub(super) async fn run(catalogue: &Catalogue, args: Args) -> Result<()> {
    let (store, format) = (catalogue.store(), args.format);
    let mut selected = args.selection.find_blocks(catalogue).await?;
    selected
        .metas
        .sort_by_key(|meta| (meta.tenant.clone(), meta.arrival_sort_key()));
    match args.into {
        Some(dir) => Box::pin(export_to_directory(store, &selected, format, &dir)).await,
        None => Box::pin(export_to_stdout(store, &selected, format)).await,
    }
}

async fn export_to_stdout(
    store: &Store,
    selected: &SelectedBlocks,
    format: ExportFormat,
) -> Result<()> {
    let mut pairs = selected.metas.windows(2);
    ensure!(
        format == ExportFormat::Csv || pairs.all(|pair| pair[0].tenant == pair[1].tenant),
        "cannot export several tenants to one stream: select one with `--tenant`, or write to a directory with `--into`"
    );

    let mut reader = UniqueSpanReader::new(store, selected.metas.clone());
    let mut out = BufWriter::new(std::io::stdout());
    format.write_header(&mut out)?;
    // Unlike the other commands, stop at the first failure. More output after a truncated block would hide the gap.
    for meta in &selected.metas {
        export_block(&mut reader, meta, format, &mut out, &ProgressBar::hidden()).await?;
    }
    out.flush()?;
    warn_if_spans_may_repeat(&reader);
    selected.report_unreadable().into_result()
}

async fn export_to_directory(
    store: &Store,
    selected: &SelectedBlocks,
    format: ExportFormat,
    dir: &Path,
) -> Result<()> {
    let path_of = |meta: &BlockMeta| {
        dir.join(meta.tenant.as_str())
            .join(format!("{}.{}", meta.block, format.extension()))
    };
    let mut missing = selected.metas.clone();
    missing.retain(|meta| !path_of(meta).exists());
    let mut reader = UniqueSpanReader::new(store, missing);

    let current: HashSet<PathBuf> = selected.metas.iter().map(|meta| path_of(meta)).collect();
    let mut existing = 0;
    let export = async |meta: &Arc<BlockMeta>, bar: &ProgressBar| {
        let path = path_of(meta);
        if path.exists() {
            reader.skip(meta).await?;
            existing += 1;
            return Ok(());
        }

        let directory = dir.join(meta.tenant.as_str());
        for file in earlier_files::list(&directory, format, meta, &current)? {
            let excluded = reader.exclude(meta, |visit| earlier_files::read(&file, format, visit));
            Box::pin(excluded).await?;
        }

        let partial = path.with_extension(format!("{}.partial", std::process::id()));
        let mut out = create_file(&partial)?;
        let written = async {
            format.write_header(&mut out)?;
            let spans = export_block(&mut reader, meta, format, &mut out, bar).await?;
            out.into_inner()?.sync_all()?;
            // `takt send` would reject a file without spans.
            match spans {
                0 => std::fs::remove_file(&partial)?,
                _ => std::fs::rename(&partial, path)?,
            }
            anyhow::Ok(spans)
        };
        // Report the write error even if the partial file cannot be removed.
        let spans = written
            .await
            .inspect_err(|_| drop(std::fs::remove_file(&partial)))?;
        existing += usize::from(spans == 0);
        anyhow::Ok(())
    };
    let outcome = selected.for_each_block(export).await;

    println!(
        "{} written to `{}`; {existing} already existed",
        format_block_count(outcome.succeeded - existing),
        dir.display()
    );
    warn_if_spans_may_repeat(&reader);
    outcome.into_result()
}

fn warn_if_spans_may_repeat(reader: &UniqueSpanReader<'_>) {
    if reader.has_exceeded_limit() {
        let _unimportant = writeln!(
            crate::terminal::stderr(),
            "warning: the export may have some spans twice, because too many traces are in several blocks"
        );
    }
}

fn create_file(path: &Path) -> Result<BufWriter<File>> {
    let made = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    let file = made.and_then(|()| File::create(path));
    let file =
        file.map_err(|error| anyhow::anyhow!("cannot write `{}`: {error}", path.display()))?;
    Ok(BufWriter::new(file))
}

/// Writes the spans of a block that are not exported yet, and returns their number.
async fn export_block(
    reader: &mut UniqueSpanReader<'_>,
    meta: &Arc<BlockMeta>,
    format: ExportFormat,
    out: &mut impl Write,
    bar: &ProgressBar,
) -> Result<usize> {
    let mut spans = 0;
    let read = reader.read(meta, |group, rows| {
        for rows in rows.chunks(BATCH) {
            out.write_all(&format.encode(meta, &group.spans, rows)?)?;
        }
        spans += rows.len();
        bar.inc(group.bytes);
        Ok(())
    });
    Box::pin(read).await?;
    Ok(spans)
}

impl ExportFormat {
    fn extension(self) -> &'static str {
        match self {
            Self::Otlp => "otlp",
            Self::Json => "jsonl",
            Self::Csv => "csv",
        }
    }

    fn write_header(self, out: &mut impl Write) -> std::io::Result<()> {
        match self {
            Self::Otlp | Self::Json => Ok(()),
            Self::Csv => writeln!(out, "{}", HEADINGS.join(",")),
        }
    }

    fn encode(self, meta: &BlockMeta, columns: &SpanColumns, rows: &[u32]) -> Result<Vec<u8>> {
        let request = encode_trace_proto(columns, rows);
        match self {
            Self::Otlp => Ok([&u32::try_from(request.len())?.to_le_bytes(), &request[..]].concat()),
            Self::Json => {
                let line = json_escape_controls(&to_otlp_json(&request)?, "") + "\n";
                Ok(line.into_bytes())
            }
            Self::Csv => encode_csv_rows(
                meta.tenant.as_str(),
                &ExportTraceServiceRequest::decode(&request[..])?,
            ),
        }
    }
}

fn encode_csv_rows(tenant: &str, request: &ExportTraceServiceRequest) -> Result<Vec<u8>> {
    let mut out = csv::Writer::from_writer(Vec::new());
    let named = |names: &[&str], number: i32| {
        let name = usize::try_from(number).ok().and_then(|at| names.get(at));
        name.map_or_else(|| number.to_string(), ToString::to_string)
    };
    for batch in &request.resource_spans {
        let resource = attributes_to_json(batch.resource.as_ref().map_or(&[], |it| &it.attributes));
        let (service, resource) = (resource["service.name"].as_str(), resource.to_string());
        for span in batch.scope_spans.iter().flat_map(|scope| &scope.spans) {
            let status = span.status.clone().unwrap_or_default();
            let duration = span
                .end_time_unix_nano
                .saturating_sub(span.start_time_unix_nano);
            let cells: [&str; 13] = [
                tenant,
                &const_hex::encode(&span.trace_id),
                &const_hex::encode(&span.span_id),
                &const_hex::encode(&span.parent_span_id),
                service.unwrap_or_default(),
                &span.name,
                &named(&SpanKind::NAMES, span.kind),
                &span.start_time_unix_nano.to_string(),
                &duration.to_string(),
                &named(&SpanStatusCode::NAMES, status.code),
                &status.message,
                &attributes_to_json(&span.attributes).to_string(),
                &resource,
            ];
            out.write_record(cells.map(escape_csv_cell))?;
        }
    }
    Ok(out.into_inner()?)
}

fn attributes_to_json(attributes: &[KeyValue]) -> Value {
    let entries = attributes.iter().map(|it| {
        (
            it.key.clone(),
            it.value.as_ref().map_or(Value::Null, any_value_to_json),
        )
    });
    Value::Object(entries.collect())
}

fn any_value_to_json(value: &AnyValue) -> Value {
    use any_value::Value::{
        ArrayValue, BoolValue, BytesValue, DoubleValue, IntValue, KvlistValue, StringValue,
    };
    match &value.value {
        Some(StringValue(text)) => text.as_str().into(),
        Some(BoolValue(flag)) => (*flag).into(),
        Some(IntValue(number)) => (*number).into(),
        Some(DoubleValue(number)) if number.is_finite() => (*number).into(),
        Some(DoubleValue(number)) => number.to_string().into(),
        Some(ArrayValue(array)) => array.values.iter().map(any_value_to_json).collect(),
        Some(KvlistValue(list)) => attributes_to_json(&list.values),
        Some(BytesValue(bytes)) => BASE64_STANDARD.encode(bytes).into(),
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use takt_test_spans::prelude::*;

    use super::*;

    /// Exports a span that has `value` as its service, its name and an attribute.
    fn exported(value: &str) -> csv::StringRecord {
        let span = span(1, 1).named(value).with_attribute("note", value);
        let request = request([service(value, [span])]);
        let bytes = encode_csv_rows("shop", &request).unwrap();
        let mut rows = csv::ReaderBuilder::new()
            .has_headers(false)
            .from_reader(bytes.as_slice())
            .into_records();
        rows.next().unwrap().unwrap()
    }

    #[test]
    fn csv_cells_contain_no_formulas_and_no_terminal_escapes() {
        for (value, cell) in [
            ("GET /a,\"b\"\nc=1", "GET /a,\"b\"\nc=1"),
            ("=cmd()", "'=cmd()"),
            ("\t@SUM(A1)", "'\t@SUM(A1)"),
            ("+1", "'+1"),
            ("-1", "'-1"),
            ("\u{1b}[2J\u{9b}\u{202e}", r"\u001b[2J\u009b\u202e"),
        ] {
            let row = exported(value);
            assert_eq!((&row[4], &row[5]), (cell, cell));
            assert!(!row[11].contains(['\u{1b}', '\u{9b}', '\u{202e}']));
            let attributes: Value = serde_json::from_str(&row[11]).unwrap();
            assert_eq!(attributes["note"], value);
        }
    }
}
