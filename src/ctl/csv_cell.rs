//! Escapes untrusted text for CSV files.

use crate::terminal::json_escape_controls;

/// Makes untrusted text safe for a CSV file that is opened in a spreadsheet or printed to a terminal.
///
/// Text that a spreadsheet would run as a formula gets a leading `'`. Control characters other than tabs and line
/// feeds are replaced by JSON's `\u` escapes, so that a cell that contains JSON still parses to the same value.
pub(crate) fn escape_csv_cell(text: &str) -> String {
    let mut cell = json_escape_controls(text, "\t\n");
    if text.trim_start().starts_with(['=', '+', '-', '@']) {
        cell.insert(0, '\'');
    }
    cell
}
