//! `takt block list` and `inspect`.

use std::io::Write as _;

use anyhow::{Result, bail};
use console::Alignment::{Left, Right};
use indicatif::BinaryBytes;
use serde_json::{Value, json};
use takt_block::Meta;
use takt_model::{BlockId, TenantId};
use takt_store::Catalogue;

use super::Selection;
use crate::ctl::harmless;
use crate::query::screen::Screen;
use crate::query::table::Table;
use crate::query::units::moment;

#[derive(Debug, clap::Args)]
pub(super) struct List {
    #[command(flatten)]
    selection: Selection,
    /// Output format.
    #[arg(long, short, value_enum, default_value_t)]
    output: Output,
}

#[derive(Debug, clap::Args)]
pub(super) struct Inspect {
    /// Block ID.
    block: BlockId,
    /// Tenant that owns the block. By default, all tenants are searched.
    #[arg(long, value_parser = TenantId::new)]
    tenant: Option<TenantId>,
    /// Output format.
    #[arg(long, short, value_enum, default_value_t)]
    output: Output,
}

#[derive(Debug, Clone, Copy, Default, clap::ValueEnum)]
enum Output {
    #[default]
    Table,
    Json,
}

pub(super) async fn list(catalogue: &Catalogue, args: List) -> Result<()> {
    let selected = args.selection.find(catalogue).await?;
    let text = match args.output {
        Output::Json => {
            let metas: Vec<Value> = selected.metas.iter().map(|meta| described(meta)).collect();
            format!("{:#}\n", Value::from(metas))
        }
        Output::Table => {
            let words =
                ["TENANT", "BLOCK", "FORMAT", "WRITER", "START", "END"].map(|it| (it, Left));
            let numbers = ["TRACES", "SIZE"].map(|it| (it, Right));
            let mut table = Table::new([&words[..], &numbers].concat());
            for meta in &selected.metas {
                let (tenant, block) = (meta.tenant.to_string(), meta.block.to_string());
                let (format, writer) = (
                    meta.block_format().name().to_owned(),
                    writer(meta).to_owned(),
                );
                let (start, end) = (moment(meta.start.0), moment(meta.end.0));
                let (traces, size) = (meta.traces.to_string(), BinaryBytes(meta.size).to_string());
                table.push(
                    vec![tenant, block, format, writer, start, end, traces, size],
                    None,
                );
            }
            // Users copy the IDs, so do not truncate them to fit the terminal.
            table.draw(&Screen::plain())
        }
    };
    std::io::stdout().write_all(text.as_bytes())?;
    selected.unread().ended()
}

pub(super) async fn inspect(catalogue: &Catalogue, args: Inspect) -> Result<()> {
    let selection = Selection {
        blocks: vec![args.block],
        tenants: args.tenant.into_iter().collect(),
        ..Selection::default()
    };
    let selected = selection.find(catalogue).await?;
    selected.unread().ended()?;
    let [meta] = &selected.metas[..] else {
        bail!(
            "several tenants have a block `{}`: select one with `--tenant`",
            args.block
        );
    };
    let (store, mut spans) = (catalogue.store(), 0);
    let mut columns: Vec<(String, u64)> = Vec::new();
    for stripe in &*store.stripes(meta).await? {
        let opened = store.opened(stripe).await?;
        spans += opened.spans();
        // All stripes have the same columns.
        let before = std::mem::replace(&mut columns, opened.column_bytes());
        for (column, (_, bytes)) in columns.iter_mut().zip(before) {
            column.1 += bytes;
        }
    }
    columns.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
    let mut facts = described(meta);
    facts["spans"] = spans.into();
    facts["rowGroups"] = meta.groups.into();
    facts["compactionLevel"] = meta.compaction_level.into();
    let dedicated = meta.dedicated_columns.iter();
    facts["dedicatedColumns"] = dedicated
        .map(|it| format!("{}.{}", it.scope(), it.name))
        .collect();
    let text = match args.output {
        Output::Json => {
            let columns = columns
                .iter()
                .map(|(name, bytes)| json!({ "name": name, "bytes": bytes }));
            facts["columns"] = columns.collect();
            format!("{facts:#}\n")
        }
        Output::Table => {
            let mut table = Table::new([("BYTES", Right), ("COLUMN", Left)]);
            for (name, bytes) in columns {
                table.push(
                    vec![bytes.to_string(), harmless(&name, "").into_owned()],
                    None,
                );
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
                table.draw(&Screen::plain())
            )
        }
    };
    Ok(std::io::stdout().write_all(text.as_bytes())?)
}

fn described(meta: &Meta) -> Value {
    json!({
        "tenant": meta.tenant.as_str(),
        "block": meta.block.to_string(),
        "format": meta.block_format().name(),
        "writer": writer(meta),
        "start": moment(meta.start.0),
        "end": moment(meta.end.0),
        "traces": meta.traces,
        "bytes": meta.size,
    })
}

fn writer(meta: &Meta) -> &'static str {
    if meta.is_foreign() { "Tempo" } else { "Takt" }
}
