//! Width and colour support of the output device.

use console::{Style, Term};

/// Width of charts if the output is not a terminal.
const WIDTH: usize = 100;
const NARROWEST: usize = 40;

pub(crate) struct Screen {
    /// Width of the terminal. `None` for a file or a pipe.
    columns: Option<usize>,
    colours: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ink {
    Strong,
    Faint,
    /// One of a few colours, by number.
    Series(usize),
}

impl Screen {
    pub(crate) fn of_stdout() -> Self {
        let size = Term::stdout().size_checked();
        Self {
            columns: size.map(|(_, columns)| usize::from(columns).max(NARROWEST)),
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
    pub(super) fn terminal(columns: usize, colours: bool) -> Self {
        Self {
            columns: Some(columns),
            colours,
        }
    }

    /// Returns the maximum line width, if there is one.
    pub(super) fn limit(&self) -> Option<usize> {
        self.columns
    }

    /// Returns the width for charts.
    pub(super) fn width(&self) -> usize {
        self.columns.unwrap_or(WIDTH)
    }

    pub(crate) fn paint(&self, text: &str, ink: Ink) -> String {
        if !self.colours {
            return text.to_owned();
        }
        let style = Style::new().force_styling(true);
        let style = match ink {
            Ink::Strong => style.bold(),
            Ink::Faint => style.dim(),
            Ink::Series(number) => match number % 6 {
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
