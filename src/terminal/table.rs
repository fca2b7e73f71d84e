//! Aligns text in columns. Control characters in the cells are escaped.

use console::{Alignment, measure_text_width, pad_str, truncate_str};

use super::escape_for_terminal;
use super::screen::{TerminalScreen, TextStyle};

/// Minimum width to which a column is truncated.
const MIN_COLUMN_WIDTH: usize = 8;
const GAP: &str = "  ";

/// Formats rows as left-aligned columns, without a width limit. The first row may be a heading.
pub(crate) fn format_table<Row: AsRef<[String]>>(rows: &[Row]) -> String {
    let mut columns = TableColumns::default();
    for row in rows {
        columns.widen_to_fit(row.as_ref());
    }
    rows.iter()
        .map(|row| columns.format_row(row.as_ref()))
        .collect()
}

/// A table with headings and styled rows, whose columns are truncated to fit the terminal.
pub(crate) struct TerminalTable {
    columns: TableColumns,
    rows: Vec<(Vec<String>, Option<TextStyle>)>,
}

impl TerminalTable {
    pub(crate) fn new<'a>(headings: impl IntoIterator<Item = (&'a str, Alignment)>) -> Self {
        let (names, columns): (Vec<_>, Vec<_>) = headings
            .into_iter()
            .map(|(name, alignment)| (name.to_owned(), (0, alignment)))
            .unzip();
        let mut table = Self {
            columns: TableColumns(columns),
            rows: Vec::new(),
        };
        table.push(names, Some(TextStyle::Faint));
        table
    }

    pub(crate) fn push(&mut self, cells: Vec<String>, ink: Option<TextStyle>) {
        self.columns.widen_to_fit(&cells);
        self.rows.push((cells, ink));
    }

    pub(crate) fn draw(&self, screen: &TerminalScreen) -> String {
        let mut columns = self.columns.clone();
        if let Some(limit) = screen.max_line_width() {
            columns.shrink_to_fit(limit);
        }
        let lines = self.rows.iter().map(|(cells, ink)| {
            let line = columns.align(cells);
            match ink {
                Some(ink) => screen.apply_style(&line, *ink) + "\n",
                None => line + "\n",
            }
        });
        lines.collect()
    }
}

/// The width and alignment of each column. The widths grow to fit the rows seen so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct TableColumns(Vec<(usize, Alignment)>);

impl TableColumns {
    pub(crate) fn widen_to_fit(&mut self, row: &[String]) {
        self.0
            .resize(self.0.len().max(row.len()), (0, Alignment::Left));
        for ((width, _), cell) in self.0.iter_mut().zip(row) {
            *width = (*width).max(measure_text_width(&escape_for_terminal(cell, "")));
        }
    }

    /// Formats a row as one line, with its line break.
    pub(crate) fn format_row(&self, row: &[String]) -> String {
        self.align(row) + "\n"
    }

    /// Shrinks the widest column until a line fits `limit`, or no column can shrink further.
    fn shrink_to_fit(&mut self, limit: usize) {
        let gaps = GAP.len() * self.0.len().saturating_sub(1);
        while self.0.iter().map(|(width, _)| width).sum::<usize>() + gaps > limit
            && let Some(widest) = self.0.iter_mut().map(|(width, _)| width).max()
            && *widest > MIN_COLUMN_WIDTH
        {
            *widest -= 1;
        }
    }

    fn align(&self, row: &[String]) -> String {
        let cells = row.iter().zip(&self.0).map(|(cell, &(width, alignment))| {
            let escaped = escape_for_terminal(cell, "");
            let truncated = truncate_str(&escaped, width, "…");
            pad_str(&truncated, width, alignment, None).into_owned()
        });
        Vec::from_iter(cells).join(GAP).trim_end().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> TerminalTable {
        let mut table = TerminalTable::new([("N", Alignment::Right), ("NAME", Alignment::Left)]);
        table.push(vec!["1000".to_owned(), "Käthe".to_owned()], None);
        table.push(
            vec!["7".to_owned(), "a name too long for it".to_owned()],
            Some(TextStyle::Strong),
        );
        table
    }

    #[test]
    fn columns_line_up() {
        expect_test::expect![[r"
               N  NAME
            1000  Käthe
               7  a name too long for it
        "]]
        .assert_eq(&table().draw(&TerminalScreen::plain()));
    }

    #[test]
    fn the_widest_column_gives_where_the_terminal_is_narrow() {
        expect_test::expect![[r"
               N  NAME
            1000  Käthe
               7  a name too…
        "]]
        .assert_eq(&table().draw(&TerminalScreen::terminal(17, false)));
    }

    #[test]
    fn colours_do_not_move_columns() {
        let painted = table().draw(&TerminalScreen::terminal(80, true));
        assert!(painted.contains('\u{1b}'));
        assert_eq!(
            console::strip_ansi_codes(&painted),
            table().draw(&TerminalScreen::plain())
        );
    }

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
