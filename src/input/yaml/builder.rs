//! Builds the tree from the events of the YAML parser.

use std::collections::HashMap;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, ScanError, Span, StrInput, Tag};

use super::{Error, YamlEntry, YamlNode, YamlPosition, YamlValue};

/// Maximum number of values that expanding YAML aliases may add to a file.
const MAX_ALIASED_VALUES: usize = 1_000_000;
/// Maximum nesting depth of a value to which a YAML alias (`*name`) refers.
const MAX_ALIASED_DEPTH: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum YamlParseMode {
    OneDocument,
    SeveralDocuments,
    Configuration,
}

pub(super) struct YamlTreeBuilder<'a> {
    text: &'a str,
    mode: YamlParseMode,
    parser: Parser<'a, StrInput<'a>>,
    /// Position of the most recent parser event.
    latest: YamlPosition,
    anchors: HashMap<usize, YamlNode>,
    aliased_values: usize,
}

impl<'a> YamlTreeBuilder<'a> {
    pub(super) fn new(text: &'a str, mode: YamlParseMode) -> Self {
        Self {
            text,
            mode,
            parser: Parser::new_from_str(text),
            latest: YamlPosition::START,
            anchors: HashMap::new(),
            aliased_values: 0,
        }
    }

    /// Returns the documents that are not empty.
    pub(super) fn build_documents(mut self) -> Result<Vec<YamlNode>, Error> {
        let mut documents = Vec::new();
        loop {
            match self.next_event()? {
                Event::StreamStart { .. }
                | Event::DocumentStart { .. }
                | Event::DocumentEnd { .. } => {}
                Event::StreamEnd { .. } => break,
                event => documents.push(self.build_node(event)?),
            }
        }
        documents.retain(|document| document.kind != YamlValue::Empty);
        Ok(documents)
    }

    fn next_event(&mut self) -> Result<Event<'a>, Error> {
        loop {
            match self.parser.next() {
                Some(Ok((Event::Comment { .. }, _))) => {}
                Some(Ok((event, span))) => {
                    self.latest = position_of(&span);
                    return Ok(event);
                }
                Some(Err(error)) => return Err(self.syntax_error(&error)),
                None => {
                    return Err(self
                        .latest
                        .error("invalid YAML: unexpected end of the file"));
                }
            }
        }
    }

    /// Builds the value that starts with the latest event.
    fn build_node(&mut self, event: Event<'a>) -> Result<YamlNode, Error> {
        let position = self.latest;
        let is_string = self.has_string_tag(&event)?;
        let (kind, anchor, is_quoted) = match event {
            Event::Scalar {
                value,
                style,
                anchor_id,
                ..
            } => {
                let is_quoted = is_string || !matches!(style, ScalarStyle::Plain { .. });
                (self.build_scalar(&value, is_quoted)?, anchor_id, is_quoted)
            }
            Event::SequenceStart { anchor_id, .. } => {
                (YamlValue::List(self.build_list()?), anchor_id, false)
            }
            Event::MappingStart { anchor_id, .. } => {
                (YamlValue::Map(self.build_map()?), anchor_id, false)
            }
            Event::Alias { anchor_id, .. } => return self.resolve_alias(anchor_id),
            _ => return Err(position.error("invalid YAML: expected a value")),
        };
        let node = YamlNode {
            position,
            kind,
            is_quoted,
        };
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    /// Returns whether a value has the tag `!!str`. Ignores custom tags in other programs' files, but rejects them in
    /// the server's configuration.
    fn has_string_tag(&self, event: &Event<'a>) -> Result<bool, Error> {
        let (Event::Scalar { tag: Some(tag), .. }
        | Event::SequenceStart { tag: Some(tag), .. }
        | Event::MappingStart { tag: Some(tag), .. }) = event
        else {
            return Ok(false);
        };
        let tag: &Tag = tag;
        match tag.core_suffix() {
            Some(name) => Ok(name == "str"),
            None if self.mode != YamlParseMode::Configuration && tag.suffix() != "binary" => {
                Ok(false)
            }
            None => Err(self.latest.error(format!(
                "the YAML tag `{tag}` is not supported; write the value without it"
            ))),
        }
    }

    fn build_scalar(&self, text: &str, is_quoted: bool) -> Result<YamlValue, Error> {
        if !is_quoted && matches!(text, "" | "~" | "null" | "Null" | "NULL") {
            return Ok(YamlValue::Empty);
        }
        if !is_quoted
            && text.contains(is_unicode_space)
            && let Some(error) = self.find_misplaced_unicode_space(self.latest.line)
        {
            return Err(error);
        }
        Ok(YamlValue::Text(text.to_owned()))
    }

    fn build_list(&mut self) -> Result<Vec<YamlNode>, Error> {
        let mut items = Vec::new();
        loop {
            match self.next_event()? {
                Event::SequenceEnd { .. } => return Ok(items),
                event => items.push(self.build_node(event)?),
            }
        }
    }

    /// Builds a mapping. Its own keys take precedence over merged ones, and earlier merges over later ones.
    fn build_map(&mut self) -> Result<Vec<YamlEntry>, Error> {
        let (mut pairs, mut merged) = (Vec::new(), Vec::new());
        let mut lines: HashMap<String, usize> = HashMap::new();
        loop {
            let event = self.next_event()?;
            if matches!(event, Event::MappingEnd { .. }) {
                break;
            }
            let is_merge = matches!(
                &event,
                Event::Scalar { value, style: ScalarStyle::Plain { .. }, .. } if value == "<<"
            );
            let pair = self.build_entry(event)?;
            if is_merge {
                collect_merged_entries(pair.value, &mut merged)?;
                continue;
            }
            let earlier = lines.insert(pair.key.clone(), pair.key_position.line);
            if let Some(first_line) = earlier.filter(|_| self.mode != YamlParseMode::Configuration)
            {
                return Err(self.duplicate_key_error(&pair, first_line));
            }
            pairs.push(pair);
        }
        merged.retain(|pair| lines.insert(pair.key.clone(), 0).is_none());
        pairs.append(&mut merged);
        Ok(pairs)
    }

    fn duplicate_key_error(&self, pair: &YamlEntry, first_line: usize) -> Error {
        let (key, position) = (&pair.key, pair.key_position);
        let message = format!("duplicate key `{key}`, first set on line {first_line}");
        if self.mode == YamlParseMode::SeveralDocuments && position.column == 1 {
            let line = position.line;
            return position.error(format!("{message}; is `---` missing before line {line}?"));
        }
        position.error(message)
    }

    fn build_entry(&mut self, event: Event<'a>) -> Result<YamlEntry, Error> {
        let key_position = self.latest;
        // As a key, `null` is a name like any other.
        let written = match &event {
            Event::Scalar { value, .. } => Some(value.to_string()),
            _ => None,
        };
        let ((Some(key), _) | (None, YamlValue::Text(key))) =
            (written, self.build_node(event)?.kind)
        else {
            let message = "expected a field name; put a value that starts with `{{` in quotes";
            return Err(key_position.error(message));
        };
        let event = self.next_event()?;
        Ok(YamlEntry {
            key,
            key_position,
            value: self.build_node(event)?,
        })
    }

    fn resolve_alias(&mut self, anchor: usize) -> Result<YamlNode, Error> {
        let position = self.latest;
        let Some(node) = self.anchors.get(&anchor) else {
            return Err(position.error("a YAML alias refers to itself"));
        };
        self.aliased_values += tree_size(node);
        if self.aliased_values > MAX_ALIASED_VALUES {
            let message = format!("YAML aliases expand to more than {MAX_ALIASED_VALUES} values");
            return Err(position.error(message));
        }
        if tree_depth(node) > MAX_ALIASED_DEPTH {
            return Err(position.error(format!(
                "a YAML alias expands to more than {MAX_ALIASED_DEPTH} levels of nesting"
            )));
        }
        Ok(node.clone())
    }

    fn syntax_error(&self, error: &ScanError) -> Error {
        let position = YamlPosition {
            line: error.marker().line(),
            column: error.marker().col() + 1,
            width: 1,
        };
        self.find_misplaced_unicode_space(position.line)
            .unwrap_or_else(|| position.error(format!("invalid YAML: {}", error.info())))
    }

    /// Finds a no-break space, or a similar character, where YAML needs an ordinary space: in the
    /// indentation or after a key. Searches from the latest event to `last_line`.
    fn find_misplaced_unicode_space(&self, last_line: usize) -> Option<Error> {
        let lines = self.text.lines().zip(1_usize..).take(last_line);
        let mut lines = lines.skip(self.latest.line.saturating_sub(1));
        lines.find_map(|(text, line)| {
            let content = text.trim_start_matches([' ', '-']);
            let after_key = content
                .trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "_.-/".contains(c));
            let rest = after_key.strip_prefix(':').unwrap_or(content);
            let space = rest.chars().next().filter(|c| is_unicode_space(*c))?;
            let position = YamlPosition {
                line,
                column: text.len() - rest.len() + 1,
                width: 1,
            };
            let name = match space {
                '\u{a0}' => "a no-break space",
                _ => "a special space character",
            };
            Some(position.error(format!(
                "{name} (U+{:04X}) is not white space in YAML; replace it with an ordinary space",
                u32::from(space)
            )))
        })
    }
}

/// Appends the entries under a YAML merge key (`<<`) to `merged`. `value` is a mapping or a list of mappings.
fn collect_merged_entries(value: YamlNode, merged: &mut Vec<YamlEntry>) -> Result<(), Error> {
    match value.kind {
        YamlValue::Empty => {}
        YamlValue::Map(pairs) => merged.extend(pairs),
        YamlValue::List(items) => {
            for item in items {
                collect_merged_entries(item, merged)?;
            }
        }
        YamlValue::Text(_) => {
            return Err(value.position.error("the value of `<<` must be a mapping"));
        }
    }
    Ok(())
}

fn is_unicode_space(c: char) -> bool {
    (c.is_whitespace() && !c.is_ascii()) || c == '\u{200b}'
}

/// Estimates the memory of a YAML tree, in units of one node. A long string counts as several nodes.
fn tree_size(node: &YamlNode) -> usize {
    let weight = |text: &str| text.len() / size_of::<YamlNode>();
    let below: usize = match &node.kind {
        YamlValue::Empty => 0,
        YamlValue::Text(text) => weight(text),
        YamlValue::List(items) => items.iter().map(tree_size).sum(),
        YamlValue::Map(pairs) => pairs
            .iter()
            .map(|pair| weight(&pair.key) + tree_size(&pair.value))
            .sum(),
    };
    below + 1
}

fn tree_depth(node: &YamlNode) -> usize {
    let below = match &node.kind {
        YamlValue::Empty | YamlValue::Text(_) => None,
        YamlValue::List(items) => items.iter().map(tree_depth).max(),
        YamlValue::Map(pairs) => pairs.iter().map(|pair| tree_depth(&pair.value)).max(),
    };
    below.unwrap_or(0) + 1
}

fn position_of(span: &Span) -> YamlPosition {
    let width = if span.end.line() == span.start.line() {
        span.end.col().saturating_sub(span.start.col())
    } else {
        usize::MAX
    };
    YamlPosition {
        line: span.start.line(),
        column: span.start.col() + 1,
        width,
    }
}
