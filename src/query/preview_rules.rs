//! `takt query preview-rules`: shows what attribute rules would change in stored spans.
//!
//! It reads traces with the user's own token and applies the rules locally, so it shows only the
//! spans that the user may read.

use std::collections::BTreeMap;
use std::io::Write as _;

use anyhow::{Context as _, anyhow};
use console::Alignment;
use serde::Serialize;
use takt_attribute_rules::{Change, Rewriter};
use takt_domain::overrides::check_field_keys;
use takt_model::attribute_rules::{AttributeRule, AttributeRules, SensitiveValue};
use takt_model::{Secret, TenantId};

use super::client::QueryClient;
use super::json::{array_field, str_field};
use super::screen::TerminalScreen;
use super::table::TerminalTable;
use super::{Args as QueryArgs, QueryOutputFormat};
use crate::input::encoding::read_file_or_stdin;
use crate::terminal::{self, escape_for_terminal};

const DEFAULT_TRACES: u32 = 100;
const MAX_TRACE_BYTES: usize = 1 << 30;

/// The number of characters that an example shows before the first change, and in total.
const CONTEXT_CHARS: usize = 15;
const EXAMPLE_CHARS: usize = 60;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// JSON file with the rules, or `-` for standard input. By default, the ready-made rules are used.
    #[arg(long, value_name = "FILE")]
    rules: Option<String>,
    /// TraceQL search that selects the traces to check.
    #[arg(long, value_name = "QUERY", default_value = "{ }")]
    pub(super) among: String,
}

#[derive(Debug, Default, Serialize)]
struct Preview {
    traces: usize,
    keys: BTreeMap<String, KeyChanges>,
}

/// The number of changed values of one key, and the first of them.
#[derive(Debug, Serialize)]
struct KeyChanges {
    values: u64,
    trace: String,
    before: String,
    /// `None` if the attribute is dropped.
    after: Option<String>,
}

impl Args {
    fn rewriter(&self) -> anyhow::Result<Rewriter> {
        let rules = match &self.rules {
            Some(file) => read_file_or_stdin(file)?.parse(),
            None => AttributeRules::new(&SensitiveValue::ALL.map(AttributeRule::ready_made)),
        };
        let rules = rules.and_then(|rules| check_field_keys(&rules).map(|()| rules));
        let rules = rules.map_err(|why| anyhow!("the rules are invalid: {why}"))?;

        // Only the servers know the real secret.
        let secret = Secret::from("preview");
        let tenant = TenantId::new(TenantId::SINGLE)?;
        Ok(Rewriter::new(&rules, Some(&secret), &tenant)?)
    }
}

/// Applies the rules to the traces that the search with `params` finds, and prints the changes.
pub(super) async fn run(
    args: &QueryArgs,
    own: &Args,
    mut params: Vec<(&str, String)>,
) -> anyhow::Result<()> {
    let rewriter = own.rewriter()?;
    let client = QueryClient::new(&args.server)?;
    if args.limit.is_none() {
        params.push(("limit", DEFAULT_TRACES.to_string()));
    }
    let search = client.get(&["api", "search"], &params).await?;
    let mut remarks = search.remarks;
    // The limit selects a sample, so the hint about further pages does not apply.
    remarks.retain(|remark| !search.next_page.iter().any(|page| remark.ends_with(page)));

    let mut preview = Preview::default();
    for found in array_field(&search.body, "traces") {
        let id = str_field(found, "traceID");
        let response = client.get_protobuf(&["api", "traces", id]).await;
        let (trace, warnings) = response.with_context(|| format!("cannot read trace {id}"))?;
        remarks.extend(warnings);
        preview.add_trace(id, rewriter.preview_request(&trace, MAX_TRACE_BYTES)?);
    }

    for remark in remarks {
        writeln!(terminal::stderr(), "{remark}")?;
    }
    let text = match args.output {
        QueryOutputFormat::Json => serde_json::to_string_pretty(&preview)?,
        QueryOutputFormat::Text => preview.draw(&TerminalScreen::for_stdout()),
    };
    Ok(writeln!(terminal::stdout(), "{}", text.trim_end())?)
}

impl Preview {
    fn add_trace(&mut self, id: &str, changes: Vec<Change>) {
        self.traces += 1;
        for Change { key, before, after } in changes {
            let changes = self.keys.entry(key).or_insert_with(|| KeyChanges {
                values: 0,
                trace: id.to_owned(),
                before,
                after,
            });
            changes.values += 1;
        }
    }

    fn draw(&self, screen: &TerminalScreen) -> String {
        let values: u64 = self.keys.values().map(|changes| changes.values).sum();
        let summary = format!("Traces checked: {}. Values changed: {values}.", self.traces);
        if values == 0 {
            return summary;
        }

        let mut table = TerminalTable::new([
            ("KEY", Alignment::Left),
            ("VALUES", Alignment::Right),
            ("EXAMPLE", Alignment::Left),
            ("BECOMES", Alignment::Left),
        ]);
        for (key, changes) in &self.keys {
            let [before, after] = match &changes.after {
                Some(after) => excerpts(&changes.before, after),
                None => [excerpt(&changes.before, 0), "(dropped)".to_owned()],
            };
            let cells = [key, &changes.values.to_string(), &before, &after];
            let cells = cells.map(|cell| escape_for_terminal(cell, "").into_owned());
            table.push(cells.into(), None);
        }
        format!("{}{summary}", table.draw(screen))
    }
}

/// Returns the parts of two texts around their first difference.
fn excerpts(before: &str, after: &str) -> [String; 2] {
    let pairs = before.chars().zip(after.chars());
    let common = pairs.take_while(|(old, new)| old == new).count();
    [before, after].map(|text| excerpt(text, common.saturating_sub(CONTEXT_CHARS)))
}

fn excerpt(text: &str, skipped: usize) -> String {
    let mut characters = text.chars().skip(skipped);
    let part: String = characters.by_ref().take(EXAMPLE_CHARS).collect();
    let start = if skipped > 0 { "…" } else { "" };
    let end = characters.next().map_or("", |_| "…");
    format!("{start}{part}{end}")
}
