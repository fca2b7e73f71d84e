//! `takt block list` and `takt block inspect`: print the blocks of a store, and the details of a block.

use std::io::Write as _;

use anyhow::{Result, bail};
use console::Alignment::{Left, Right};
use indicatif::BinaryBytes;
use serde_json::{Value, json};
use takt_block::BlockMeta;
use takt_model::{BlockId, TenantId};
use takt_store::Catalogue;

use super::BlockSelection;
use crate::terminal;
use crate::terminal::screen::TerminalScreen;
use crate::terminal::table::TerminalTable;
use crate::terminal::units::format_timestamp;

#[derive(Debug, clap::Args)]
pub(super) struct ListArgs {
    #[command(flatten)]
    selection: BlockSelection,
    /// Output format.
    #[arg(long, short, value_enum, default_value_t)]
    output: BlockOutputFormat,
}

#[derive(Debug, clap::Args)]
pub(super) struct InspectArgs {
    /// Block ID.
    block: BlockId,
    /// Tenant that owns the block. By default, all tenants are searched.
    #[arg(long, value_parser = TenantId::new)]
    tenant: Option<TenantId>,
    /// Output format.
    #[arg(long, short, value_enum, default_value_t)]
    output: BlockOutputFormat,
}

#[derive(Debug, Clone, Copy, Default, clap::ValueEnum)]
enum BlockOutputFormat {
    #[default]
    Table,
    Json,
}

pub(super) async fn list(catalogue: &Catalogue, args: ListArgs) -> Result<()> {
    let selected = args.selection.find_blocks(catalogue).await?;
    let text = match args.output {
        BlockOutputFormat::Json => {
            let metas: Vec<Value> = selected
                .metas
                .iter()
                .map(|meta| meta_to_json(meta))
                .collect();
            format!("{:#}\n", Value::from(metas))
        }
        BlockOutputFormat::Table => {
            let words =
                ["TENANT", "BLOCK", "FORMAT", "WRITER", "START", "END"].map(|it| (it, Left));
            let numbers = ["TRACES", "SIZE"].map(|it| (it, Right));
            let mut table = TerminalTable::new([&words[..], &numbers].concat());
            for meta in &selected.metas {
                let (tenant, block) = (meta.tenant.to_string(), meta.block.to_string());
                let (format, writer) = (
                    meta.block_format().name().to_owned(),
                    writer_name(meta).to_owned(),
                );
                let (start, end) = (format_timestamp(meta.start.0), format_timestamp(meta.end.0));
                let (traces, size) = (meta.traces.to_string(), BinaryBytes(meta.size).to_string());
                table.push(
                    vec![tenant, block, format, writer, start, end, traces, size],
                    None,
                );
            }
            // Users copy the IDs, so do not truncate them to fit the terminal.
            table.draw(&TerminalScreen::plain())
        }
    };
    terminal::stdout().write_all(text.as_bytes())?;
    selected.report_unreadable().into_result()
}

pub(super) async fn inspect(catalogue: &Catalogue, args: InspectArgs) -> Result<()> {
    let selection = BlockSelection {
        blocks: vec![args.block],
        tenants: args.tenant.into_iter().collect(),
        ..BlockSelection::default()
    };
    let selected = selection.find_blocks(catalogue).await?;
    selected.report_unreadable().into_result()?;
    let [meta] = &selected.metas[..] else {
        bail!(
            "several tenants have a block `{}`: select one with `--tenant`",
            args.block
        );
    };
    let (store, mut spans) = (catalogue.store(), 0);
    let mut columns: Vec<(String, u64)> = Vec::new();
    for stripe in &*store.read_stripes(meta).await? {
        let opened = store.open_cached(stripe).await?;
        spans += opened.span_count();
        // All stripes have the same columns.
        let before = std::mem::replace(&mut columns, opened.column_bytes());
        for (column, (_, bytes)) in columns.iter_mut().zip(before) {
            column.1 += bytes;
        }
    }
    columns.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
    let mut facts = meta_to_json(meta);
    facts["spans"] = spans.into();
    facts["rowGroups"] = meta.groups.into();
    facts["compactionLevel"] = meta.compaction_level.into();
    let dedicated = meta.dedicated_columns.iter();
    facts["dedicatedColumns"] = dedicated
        .map(|it| format!("{}.{}", it.scope(), it.name))
        .collect();
    let text = match args.output {
        BlockOutputFormat::Json => {
            let columns = columns
                .iter()
                .map(|(name, bytes)| json!({ "name": name, "bytes": bytes }));
            facts["columns"] = columns.collect();
            format!("{facts:#}\n")
        }
        BlockOutputFormat::Table => {
            let mut table = TerminalTable::new([("BYTES", Right), ("COLUMN", Left)]);
            for (name, bytes) in columns {
                table.push(vec![bytes.to_string(), name], None);
            }
            let facts = facts
                .as_object()
                .into_iter()
                .flatten()
                .map(|(name, value)| {
                    let value = value
                        .as_str()
                        .map_or_else(|| value.to_string(), str::to_owned);
                    format!("{name:17} {value}\n")
                });
            format!(
                "{}\n{}",
                facts.collect::<String>(),
                table.draw(&TerminalScreen::plain())
            )
        }
    };
    Ok(terminal::stdout().write_all(text.as_bytes())?)
}

fn meta_to_json(meta: &BlockMeta) -> Value {
    json!({
        "tenant": meta.tenant.as_str(),
        "block": meta.block.to_string(),
        "format": meta.block_format().name(),
        "writer": writer_name(meta),
        "start": format_timestamp(meta.start.0),
        "end": format_timestamp(meta.end.0),
        "traces": meta.traces,
        "bytes": meta.size,
    })
}

fn writer_name(meta: &BlockMeta) -> &'static str {
    if meta.is_written_by_tempo() {
        "Tempo"
    } else {
        "Takt"
    }
}
