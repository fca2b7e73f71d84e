//! Width and colour support of the output device.

use console::{Style, Term};

/// Width of charts if the output is not a terminal.
const WIDTH: usize = 100;
const MIN_WIDTH: usize = 40;

pub(crate) struct TerminalScreen {
    /// Width of the terminal. `None` for a file or a pipe.
    columns: Option<usize>,
    colours: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TextStyle {
    Strong,
    Faint,
    /// The colour of the chart series with this index, from a small palette.
    Series(usize),
}

impl TerminalScreen {
    pub(crate) fn for_stdout() -> Self {
        let size = Term::stdout().size_checked();
        Self {
            columns: size.map(|(_, columns)| usize::from(columns).max(MIN_WIDTH)),
            colours: size.is_some() && console::colors_enabled(),
        }
    }

    /// Returns a screen without colours or a width limit, for output that programs read.
    pub(crate) fn plain() -> Self {
        Self {
            columns: None,
            colours: false,
        }
    }

    #[cfg(test)]
    pub(crate) fn terminal(columns: usize, colours: bool) -> Self {
        Self {
            columns: Some(columns),
            colours,
        }
    }

    /// Returns the maximum line width, if there is one.
    pub(super) fn max_line_width(&self) -> Option<usize> {
        self.columns
    }

    /// Returns the width for charts.
    pub(crate) fn chart_width(&self) -> usize {
        self.columns.unwrap_or(WIDTH)
    }

    pub(crate) fn apply_style(&self, text: &str, ink: TextStyle) -> String {
        if !self.colours {
            return text.to_owned();
        }
        let style = Style::new().force_styling(true);
        let style = match ink {
            TextStyle::Strong => style.bold(),
            TextStyle::Faint => style.dim(),
            TextStyle::Series(number) => match number % 6 {
                0 => style.cyan(),
                1 => style.yellow(),
                2 => style.green(),
                3 => style.magenta(),
                4 => style.blue(),
                _ => style.red(),
            },
        };
        style.apply_to(text).to_string()
    }
}
