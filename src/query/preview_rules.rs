//! `takt query preview-rules`: shows what attribute rules would change in stored spans.

use console::Alignment;
use takt_analysis::RulePreview;
use takt_endpoints::parameters::{Q, RULES};
use takt_endpoints::table::RULE_PREVIEW;

use super::client::ApiRequest;
use crate::input::encoding::read_file_or_stdin;
use crate::terminal::screen::TerminalScreen;
use crate::terminal::table::TerminalTable;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// JSON file with the rules, or `-` for standard input. By default, the ready-made rules are used.
    #[arg(long, value_name = "FILE")]
    rules: Option<String>,
    /// TraceQL search that selects the traces to check.
    #[arg(long, value_name = "QUERY", default_value = "{ }")]
    among: String,
}

impl Args {
    pub(super) fn request(&self) -> anyhow::Result<ApiRequest> {
        let rules = self.rules.as_deref().map(read_file_or_stdin).transpose()?;
        let request = ApiRequest::new(&RULE_PREVIEW).with(Q, &self.among);
        Ok(request.with_optional(RULES, rules))
    }
}

pub(super) fn render(preview: &RulePreview, screen: &TerminalScreen) -> String {
    let (traces, values) = (preview.traces, preview.values);
    let summary = format!("Traces checked: {traces}. Values changed: {values}.");
    if values == 0 {
        return summary;
    }

    let mut table = TerminalTable::new([
        ("KEY", Alignment::Left),
        ("VALUES", Alignment::Right),
        ("EXAMPLE", Alignment::Left),
        ("BECOMES", Alignment::Left),
    ]);
    for (key, changes) in &preview.keys {
        let cells = [
            key.clone(),
            changes.values.to_string(),
            changes.before.clone(),
            changes.after.as_deref().unwrap_or("(dropped)").to_owned(),
        ];
        table.push(cells.into(), None);
    }
    format!("{}{summary}", table.draw(screen))
}
