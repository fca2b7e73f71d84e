//! `takt query preview-rules`: shows what attribute rules would change in stored spans.

use console::Alignment;
use serde_json::Value;

use super::json::{str_field, u64_field};
use super::screen::TerminalScreen;
use super::table::TerminalTable;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// JSON file with the rules, or `-` for standard input. By default, the ready-made rules are used.
    #[arg(long, value_name = "FILE")]
    pub(super) rules: Option<String>,
    /// TraceQL search that selects the traces to check.
    #[arg(long, value_name = "QUERY", default_value = "{ }")]
    pub(super) among: String,
}

pub(super) fn render(body: &Value, screen: &TerminalScreen) -> String {
    let traces = u64_field(body, "traces");
    let values = u64_field(body, "values");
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
    for (key, changes) in body["keys"].as_object().into_iter().flatten() {
        let cells = [
            key.clone(),
            u64_field(changes, "values").to_string(),
            str_field(changes, "before").to_owned(),
            changes["after"].as_str().unwrap_or("(dropped)").to_owned(),
        ];
        table.push(cells.into(), None);
    }
    format!("{}{summary}", table.draw(screen))
}
