//! Aligns text in columns, and escapes untrusted text for CSV files.

use crate::terminal::{escape_for_terminal, json_escape_controls};

/// Formats rows as aligned columns, two spaces apart and without trailing spaces. The first row may be a heading.
pub(super) fn format_table<Row: AsRef<[String]>>(rows: &[Row]) -> String {
    let mut columns = ColumnWidths::default();
    for row in rows {
        columns.widen_to_fit(row.as_ref());
    }
    rows.iter()
        .map(|row| columns.format_row(row.as_ref()))
        .collect()
}

/// Column widths, which grow to fit the rows seen so far.
#[derive(Debug, Default)]
pub(super) struct ColumnWidths(Vec<usize>);

impl ColumnWidths {
    pub(super) fn widen_to_fit(&mut self, row: &[String]) {
        for (column, cell) in row.iter().enumerate() {
            let width = escape_for_terminal(cell, "").chars().count();
            match self.0.get_mut(column) {
                Some(widest) => *widest = (*widest).max(width),
                None => self.0.push(width),
            }
        }
    }

    pub(super) fn format_row(&self, row: &[String]) -> String {
        let cells = row.iter().zip(&self.0);
        let cells: Vec<String> = cells
            .map(|(cell, width)| format!("{:width$}", escape_for_terminal(cell, "")))
            .collect();
        format!("{}\n", cells.join("  ").trim_end())
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_cannot_command_the_terminal() {
        let rows = [["\u{1b}[2J\n".to_owned(), "a\u{202e}b".to_owned()]];
        assert_eq!(format_table(&rows), "\\u{1b}[2J\\n  a\\u{202e}b\n");
    }

    #[test]
    fn columns_line_up_by_characters() {
        let row = |cells: [&str; 2]| cells.map(str::to_owned);
        assert_eq!(
            format_table(&[
                row(["TENANT", "NAME"]),
                row(["a", "Käthe"]),
                row(["long-one", ""])
            ]),
            "TENANT    NAME\na         Käthe\nlong-one\n"
        );
    }
}
