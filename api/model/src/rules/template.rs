//! Templates for the labels and annotations of alerts: Go's templates as Prometheus uses them.
//!
//! The parser checks all names and types, so a mistake is found when a rule is saved. Expanding a
//! template can fail only because of a label's value, or because it exceeds its [`Budget`].
//! See `docs/adr/0151-alert-templates.md`.

mod budget;
mod error;
mod expand;
mod functions;
mod lexer;
mod parser;
mod pipeline;
mod regexp;
mod scope;
mod text;
mod tree;
mod value;

use std::collections::BTreeMap;

use derive_more::Display;

use self::budget::Budget;
pub use self::error::{InvalidAction, RegexpError, TemplateError};
use self::tree::Tree;

/// A text that depends on the value and labels of a series.
#[derive(Debug, Clone, Display)]
#[display("{text}")]
pub struct Template {
    text: String,
    tree: Tree,
}

/// Converts an attribute name to a Prometheus label name. Everything but ASCII letters and digits becomes `_`, and a
/// leading digit gets the prefix `_`.
#[must_use]
pub fn attribute_to_label_name(attribute: &str) -> String {
    let mut name = crate::sanitise_label_name(attribute);
    if name.is_empty() || name.starts_with(|c: char| c.is_ascii_digit()) {
        name.insert(0, '_');
    }
    name
}

impl Template {
    /// Parses a template.
    ///
    /// # Errors
    /// Fails if the template is malformed, passes a wrong type to a function, or needs something
    /// that only Prometheus has.
    pub fn new(text: String) -> Result<Self, TemplateError> {
        let tree = parser::parse(&text)?;
        Ok(Self { text, tree })
    }

    /// Returns the text for a series. A missing label expands to the empty string.
    ///
    /// As in Prometheus, a failure does not hold back the alert: the text then describes the error.
    #[must_use]
    pub fn expand(&self, value: f64, labels: &BTreeMap<String, String>) -> String {
        let budget = Budget::new(&self.text, labels);
        expand::expand(&self.tree, value, labels, budget)
            .unwrap_or_else(|error| format!("<error expanding template: {error}>"))
    }

    /// Whether the output can contain the value, in any format. A template that only compares the
    /// value, to choose between texts, does not print it.
    #[must_use]
    pub fn prints_value(&self) -> bool {
        self.tree.prints_value
    }
}

impl PartialEq for Template {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Template {}

#[cfg(test)]
mod tests;
