//! A YAML or JSON file as a tree that knows its lines, and what has been taken out of it.
//!
//! Scalars stay text, so that a key like `0123` is not mended into a number. Unlike in Takt's own file, there may be
//! anchors and merges.

use std::cell::Cell;
use std::collections::HashMap;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value as Json;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, StrInput};
use takt_model::{format_duration, parse_duration};

/// What aliases may add to a file.
const ALIASED_NODES_MAX: usize = 1_000_000;
const ALIASED_DEPTH_MAX: usize = 32;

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
    let mut builder = Builder {
        parser: Parser::new_from_str(text),
        anchors: HashMap::new(),
        aliased: 0,
    };
    let mut root = builder.node()?.context("the file is empty")?;
    ensure!(
        builder.node()?.is_none_or(|more| more.is_blank()),
        "the file has several documents; expected a single YAML document"
    );
    ensure!(
        !root.is_list && root.text.is_empty(),
        "the file has no fields; expected a YAML mapping"
    );
    root.name("");
    Ok(root)
}

impl Node {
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
        match self.text.to_lowercase().as_str() {
            "true" | "yes" | "on" => "true".to_owned(),
            "false" | "no" | "off" => "false".to_owned(),
            _ => self.text.clone(),
        }
    }

    /// A whole number as digits: Go also reads `1_000` and `1.5e+07`.
    pub(super) fn number(&self) -> String {
        let bare = self.text.replace('_', "");
        match (bare.parse::<u64>(), bare.parse::<f64>()) {
            (Ok(whole), _) => whole.to_string(),
            (_, Ok(float)) if float.fract() == 0.0 => format!("{float:.0}"),
            _ => self.text.clone(),
        }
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

    fn name(&mut self, path: &str) {
        path.clone_into(&mut self.path);
        let dot = if path.is_empty() { "" } else { "." };
        for child in &mut self.children {
            let path = format!("{path}{dot}{}", child.key);
            child.name(&path);
        }
    }

    fn depth(&self) -> usize {
        1 + self.children.iter().map(Self::depth).max().unwrap_or(0)
    }

    /// In values; a long text counts as many.
    fn size(&self) -> usize {
        let own = 1 + (self.key.len() + self.text.len()) / size_of::<Self>();
        own + self.children.iter().map(Self::size).sum::<usize>()
    }
}

struct Builder<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: HashMap<usize, Node>,
    aliased: usize,
}

impl Builder<'_> {
    /// The next value; `None` at the end of a list, a section or the file.
    fn node(&mut self) -> Result<Option<Node>> {
        while let Some(next) = self.parser.next() {
            let (event, span) = match next {
                Ok(next) => next,
                Err(error) => bail!("line {}: {}", error.marker().line(), error.info()),
            };
            let mut node = Node {
                line: span.start.line(),
                ..Node::default()
            };
            let anchor = match event {
                Event::Scalar(text, style, anchor, _) => {
                    node.is_quoted = style != ScalarStyle::Plain;
                    if node.is_quoted || !matches!(text.as_ref(), "~" | "null" | "Null" | "NULL") {
                        node.text = with_takts_defaults(&text);
                    }
                    anchor
                }
                Event::SequenceStart(_, anchor, _) => {
                    node.is_list = true;
                    while let Some(mut item) = self.node()? {
                        item.key = node.children.len().to_string();
                        node.children.push(item);
                    }
                    anchor
                }
                Event::MappingStart(_, anchor, _) => {
                    node.children = self.fields()?;
                    anchor
                }
                Event::Alias(anchor) => return self.alias(anchor, node.line).map(Some),
                Event::SequenceEnd | Event::MappingEnd | Event::StreamEnd => break,
                _ => continue,
            };
            if anchor != 0 {
                self.anchors.insert(anchor, node.clone());
            }
            return Ok(Some(node));
        }
        Ok(None)
    }

    fn fields(&mut self) -> Result<Vec<Node>> {
        let (mut fields, mut merged) = (Vec::<Node>::new(), Vec::new());
        while let Some(key) = self.node()? {
            let mut value = self.node()?.unwrap_or_default();
            if key.text == "<<" && value.is_list {
                merged.extend(value.children.into_iter().flat_map(|it| it.children));
            } else if key.text == "<<" {
                merged.extend(value.children);
            } else if fields.iter().any(|field| field.key == key.text) {
                bail!("line {}: duplicate key `{}`", key.line, key.text);
            } else {
                (value.key, value.line) = (key.text, key.line);
                fields.push(value);
            }
        }
        for field in merged {
            if fields.iter().all(|own| own.key != field.key) {
                fields.push(field);
            }
        }
        Ok(fields)
    }

    fn alias(&mut self, anchor: usize, line: usize) -> Result<Node> {
        let node = self.anchors.get(&anchor);
        let node = node.with_context(|| format!("line {line}: a YAML alias refers to itself"))?;
        self.aliased += node.size();
        ensure!(
            self.aliased <= ALIASED_NODES_MAX,
            "line {line}: YAML aliases expand to more than {ALIASED_NODES_MAX} values"
        );
        ensure!(
            node.depth() <= ALIASED_DEPTH_MAX,
            "line {line}: a YAML alias expands to more than {ALIASED_DEPTH_MAX} levels of nesting"
        );
        Ok(node.clone())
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
