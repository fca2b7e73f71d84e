//! Parses YAML or JSON into a tree of values with their positions.
//!
//! Scalars stay text, because only the field knows whether `NO` is a country or a boolean. Aliases and
//! merge keys are expanded.

mod builder;

#[cfg(test)]
mod tests;

use serde_json::Value as Json;

use builder::{Builder, Mode};

/// A part of the file. Lines and columns start at 1, and `width` is in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) line: usize,
    pub(crate) column: usize,
    pub(crate) width: usize,
}

/// A value and its position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) place: Place,
    pub(crate) kind: Kind,
    /// Whether the file marks the value as a string: with quotes, as a block, or with `!!str`.
    pub(crate) is_quoted: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    /// An empty value, `~` or `null`.
    Empty,
    Text(String),
    List(Vec<Node>),
    Map(Vec<Pair>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) key: String,
    pub(crate) key_place: Place,
    pub(crate) value: Node,
}

/// A fault in the syntax of a file, or in one of its values.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {message}", line = .place.line)]
pub(crate) struct Error {
    pub(crate) place: Place,
    pub(crate) message: String,
}

impl Place {
    const START: Self = Self {
        line: 1,
        column: 1,
        width: 1,
    };

    pub(crate) fn error(self, message: impl Into<String>) -> Error {
        Error {
            place: self,
            message: message.into(),
        }
    }
}

impl Node {
    /// Returns the value of a key, if this is a mapping that has the key.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        let Kind::Map(pairs) = &self.kind else {
            return None;
        };
        let pair = pairs.iter().find(|pair| pair.key == key)?;
        Some(&pair.value)
    }

    /// Converts the value to JSON. Unquoted text that is a JSON number or boolean gets that type.
    pub(crate) fn json(&self) -> Json {
        match &self.kind {
            Kind::Empty => Json::Null,
            Kind::Text(text) => match text.parse() {
                Ok(scalar @ (Json::Bool(_) | Json::Number(_))) if !self.is_quoted => scalar,
                _ => text.as_str().into(),
            },
            Kind::List(items) => items.iter().map(Self::json).collect(),
            Kind::Map(pairs) => pairs
                .iter()
                .map(|it| (it.key.clone(), it.value.json()))
                .collect(),
        }
    }
}

/// Parses a file with one document. An empty file gives [`Kind::Empty`].
///
/// # Errors
/// Fails if the text is not valid YAML, or has several documents.
pub(crate) fn parse(text: &str) -> Result<Node, Error> {
    only(Builder::new(text, Mode::OneDocument).documents()?)
}

/// Parses the server's configuration. Unlike [`parse`], it rejects custom tags. It also keeps duplicate
/// keys, so that the caller can report them together with all other problems.
///
/// # Errors
/// Fails if the text is not valid YAML, or has several documents or a custom tag.
pub(crate) fn parse_configuration(text: &str) -> Result<Node, Error> {
    only(Builder::new(text, Mode::Configuration).documents()?)
}

/// Parses a file with any number of documents, and returns those that are not empty.
///
/// # Errors
/// Fails if the text is not valid YAML.
pub(crate) fn parse_documents(text: &str) -> Result<Vec<Node>, Error> {
    Builder::new(text, Mode::SeveralDocuments).documents()
}

fn only(mut documents: Vec<Node>) -> Result<Node, Error> {
    if let Some(second) = documents.get(1) {
        let message = "a second YAML document starts here; the file must contain only one";
        return Err(second.place.error(message));
    }
    Ok(documents.pop().unwrap_or(Node {
        place: Place::START,
        kind: Kind::Empty,
        is_quoted: false,
    }))
}
