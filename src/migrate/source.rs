//! Parses a YAML or JSON file into a tree that records line numbers, and which settings have been handled.
//!
//! Scalars stay text, so that a key like `0123` does not become a number.

use std::cell::Cell;

use anyhow::{Result, bail};
use serde_json::Value as Json;
use takt_model::{format_duration, parse_duration};

use crate::input::scalar;
use crate::input::yaml::{self, YamlValue};

#[derive(Debug, Clone, Default)]
pub(super) struct TempoConfigNode {
    /// The mapping key, or the index of a list item.
    pub(super) key: String,
    /// Dotted path from the root.
    pub(super) path: String,
    /// Line of the key, starting at 1.
    pub(super) line: usize,
    /// The scalar value. Empty for a section, a list and `null`.
    pub(super) text: String,
    pub(super) children: Vec<TempoConfigNode>,
    pub(super) is_list: bool,
    is_quoted: bool,
    is_handled: Cell<bool>,
}

/// Parses the text of a YAML or JSON file, and returns the root of its tree of settings.
///
/// # Errors
/// Fails if the text is not a single YAML document with a mapping at the top, or if it has a duplicate key.
pub(super) fn parse(text: &str) -> Result<TempoConfigNode> {
    let root = yaml::parse(text)?;
    match root.kind {
        YamlValue::Empty => bail!("the file is empty"),
        YamlValue::Map(_) => Ok(TempoConfigNode::new(&root, "", "", root.position.line)),
        YamlValue::Text(_) | YamlValue::List(_) => {
            bail!("the file has no fields; expected a YAML mapping")
        }
    }
}

impl TempoConfigNode {
    /// Builds the node for the YAML `value` and its children. `key` and `line` locate the value, and `parent` is the
    /// dotted path of the section that contains it.
    fn new(value: &yaml::YamlNode, key: &str, parent: &str, line: usize) -> Self {
        let key = rewrite_variable_defaults(key);
        let dot = if parent.is_empty() { "" } else { "." };
        let path = format!("{parent}{dot}{key}");
        let (mut text, mut children) = (String::new(), Vec::new());
        match &value.kind {
            YamlValue::Empty => {}
            YamlValue::Text(written) => text = rewrite_variable_defaults(written),
            YamlValue::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    children.push(Self::new(
                        item,
                        &index.to_string(),
                        &path,
                        item.position.line,
                    ));
                }
            }
            YamlValue::Map(pairs) => {
                for pair in pairs {
                    let line = pair.key_position.line;
                    children.push(Self::new(&pair.value, &pair.key, &path, line));
                }
            }
        }
        Self {
            key,
            path,
            line,
            text,
            children,
            is_list: matches!(value.kind, YamlValue::List(_)),
            is_quoted: value.is_quoted,
            is_handled: Cell::new(false),
        }
    }

    /// Returns the node at a dotted path.
    pub(super) fn get(&self, path: &str) -> Option<&Self> {
        path.split('.').try_fold(self, |node, key| {
            node.children.iter().find(|child| child.key == key)
        })
    }

    /// Returns the text at a dotted path, or an empty string if there is none.
    pub(super) fn text_at(&self, path: &str) -> &str {
        self.get(path).map_or("", |node| &node.text)
    }

    pub(super) fn children_at(&self, path: &str) -> &[Self] {
        self.get(path).map_or(&[], |node| &node.children)
    }

    /// Returns the node at `path`, or `None` if the node is missing or blank. Marks the node as handled, so that the
    /// migration does not report the node or its children as untranslated.
    pub(super) fn get_and_mark_handled(&self, path: &str) -> Option<&Self> {
        let node = self.get(path)?;
        node.mark_handled();
        Some(node).filter(|node| !node.is_blank())
    }

    pub(super) fn mark_handled(&self) {
        self.is_handled.set(true);
    }

    pub(super) fn is_handled(&self) -> bool {
        self.is_handled.get()
    }

    pub(super) fn is_blank(&self) -> bool {
        self.text.is_empty() && self.children.is_empty()
    }

    /// Whether this node, or a node below it, has a scalar value.
    pub(super) fn has_value(&self) -> bool {
        !self.text.is_empty() || self.children.iter().any(Self::has_value)
    }

    pub(super) fn last_line(&self) -> usize {
        let lines = self.children.iter().map(Self::last_line);
        lines.fold(self.line, usize::max)
    }

    /// Normalizes any YAML 1.1 boolean to `true` or `false`. Other text is unchanged.
    pub(super) fn normalized_bool(&self) -> String {
        scalar::parse_boolean(&self.text).map_or_else(|| self.text.clone(), |flag| flag.to_string())
    }

    /// Normalizes a whole number to plain digits. Go also accepts forms such as `1_000` and `1.5e+07`.
    pub(super) fn normalized_number(&self) -> String {
        takt_model::parse_whole_number(&self.text)
            .map_or_else(|| self.text.clone(), |number| number.to_string())
    }

    /// Normalizes a duration. As in Go, a number without a unit means nanoseconds.
    pub(super) fn normalized_duration(&self) -> String {
        let read = parse_duration(&self.text);
        let read = read.or_else(|_| parse_duration(&format!("{}ns", self.normalized_number())));
        read.map_or_else(|_| self.text.clone(), format_duration)
    }

    /// Returns the items of a list or of a comma-separated string.
    pub(super) fn list_values(&self) -> Vec<&str> {
        let items = self.children.iter().map(|item| item.text.as_str());
        let all = items.chain(self.text.split(',').map(str::trim));
        all.filter(|text| !text.is_empty()).collect()
    }

    pub(super) fn to_json(&self) -> Json {
        let children = self.children.iter();
        if self.is_list {
            return children.map(Self::to_json).collect();
        }
        if self.is_blank() && !self.is_quoted {
            return Json::Null;
        }
        if !self.children.is_empty() {
            return children.map(|it| (it.key.clone(), it.to_json())).collect();
        }
        match self.text.parse() {
            Ok(scalar @ (Json::Bool(_) | Json::Number(_))) if !self.is_quoted => scalar,
            _ => self.text.as_str().into(),
        }
    }
}

/// Rewrites `${NAME:=default}` to Takt's syntax, `${NAME:-default}`.
fn rewrite_variable_defaults(text: &str) -> String {
    let mut parts = text.split("${");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |all, part| match part.split_once(":=") {
        Some((name, rest)) if !name.contains(['}', ':']) => format!("{all}${{{name}:-{rest}"),
        _ => format!("{all}${{{part}"),
    })
}
