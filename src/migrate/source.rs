//! A YAML or JSON file as a tree that knows its lines, and what has been taken out of it.
//!
//! Scalars stay text, so that a key like `0123` does not become a number.

use std::cell::Cell;

use anyhow::{Result, bail};
use serde_json::Value as Json;
use takt_model::{format_duration, parse_duration};

use crate::input::scalar;
use crate::input::yaml::{self, Kind};

#[derive(Debug, Clone, Default)]
pub(super) struct Node {
    /// Of an item of a list, its index.
    pub(super) key: String,
    /// All keys from the root, with dots between.
    pub(super) path: String,
    /// Of the key, from 1.
    pub(super) line: usize,
    /// Empty for a section, a list and `null`.
    pub(super) text: String,
    pub(super) children: Vec<Node>,
    pub(super) is_list: bool,
    is_quoted: bool,
    is_taken: Cell<bool>,
}

/// # Errors
/// When the text is not one document of YAML with fields, or has a key twice.
pub(super) fn parse(text: &str) -> Result<Node> {
    let root = yaml::parse(text)?;
    match root.kind {
        Kind::Empty => bail!("the file is empty"),
        Kind::Map(_) => Ok(Node::new(&root, "", "", root.place.line)),
        Kind::Text(_) | Kind::List(_) => bail!("the file has no fields; expected a YAML mapping"),
    }
}

impl Node {
    /// Converts a value that is under `key`, in the section whose path is `parent`.
    fn new(value: &yaml::Node, key: &str, parent: &str, line: usize) -> Self {
        let key = with_takts_defaults(key);
        let dot = if parent.is_empty() { "" } else { "." };
        let path = format!("{parent}{dot}{key}");
        let (mut text, mut children) = (String::new(), Vec::new());
        match &value.kind {
            Kind::Empty => {}
            Kind::Text(written) => text = with_takts_defaults(written),
            Kind::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    children.push(Self::new(item, &index.to_string(), &path, item.place.line));
                }
            }
            Kind::Map(pairs) => {
                for pair in pairs {
                    let line = pair.key_place.line;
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
            is_list: matches!(value.kind, Kind::List(_)),
            is_quoted: value.is_quoted,
            is_taken: Cell::new(false),
        }
    }

    /// By keys with dots between.
    pub(super) fn get(&self, path: &str) -> Option<&Self> {
        path.split('.').try_fold(self, |node, key| {
            node.children.iter().find(|child| child.key == key)
        })
    }

    /// The text there; empty if there is none.
    pub(super) fn text_at(&self, path: &str) -> &str {
        self.get(path).map_or("", |node| &node.text)
    }

    pub(super) fn items(&self, path: &str) -> &[Self] {
        self.get(path).map_or(&[], |node| &node.children)
    }

    /// What is there, if it says anything. It needs no remark then, nor does anything within it.
    pub(super) fn take(&self, path: &str) -> Option<&Self> {
        let node = self.get(path)?;
        node.mark();
        Some(node).filter(|node| !node.is_blank())
    }

    pub(super) fn mark(&self) {
        self.is_taken.set(true);
    }

    pub(super) fn is_taken(&self) -> bool {
        self.is_taken.get()
    }

    pub(super) fn is_blank(&self) -> bool {
        self.text.is_empty() && self.children.is_empty()
    }

    pub(super) fn last_line(&self) -> usize {
        let lines = self.children.iter().map(Self::last_line);
        lines.fold(self.line, usize::max)
    }

    /// A switch, in any of the spellings of YAML 1.1.
    pub(super) fn flag(&self) -> String {
        scalar::boolean(&self.text).map_or_else(|| self.text.clone(), |flag| flag.to_string())
    }

    /// A whole number as digits: Go also reads `1_000` and `1.5e+07`.
    pub(super) fn number(&self) -> String {
        takt_model::parse_whole(&self.text)
            .map_or_else(|| self.text.clone(), |number| number.to_string())
    }

    /// Go takes a bare number for nanoseconds.
    pub(super) fn duration(&self) -> String {
        let read = parse_duration(&self.text);
        let read = read.or_else(|_| parse_duration(&format!("{}ns", self.number())));
        read.map_or_else(|_| self.text.clone(), format_duration)
    }

    /// The items of a list, or what stands between commas.
    pub(super) fn texts(&self) -> Vec<&str> {
        let items = self.children.iter().map(|item| item.text.as_str());
        let all = items.chain(self.text.split(',').map(str::trim));
        all.filter(|text| !text.is_empty()).collect()
    }

    pub(super) fn json(&self) -> Json {
        let children = self.children.iter();
        if self.is_list {
            return children.map(Self::json).collect();
        }
        if self.is_blank() && !self.is_quoted {
            return Json::Null;
        }
        if !self.children.is_empty() {
            return children.map(|it| (it.key.clone(), it.json())).collect();
        }
        match self.text.parse() {
            Ok(scalar @ (Json::Bool(_) | Json::Number(_))) if !self.is_quoted => scalar,
            _ => self.text.as_str().into(),
        }
    }
}

/// `${NAME:=default}` is `${NAME:-default}` here.
fn with_takts_defaults(text: &str) -> String {
    let mut parts = text.split("${");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |all, part| match part.split_once(":=") {
        Some((name, rest)) if !name.contains(['}', ':']) => format!("{all}${{{name}:-{rest}"),
        _ => format!("{all}${{{part}"),
    })
}
