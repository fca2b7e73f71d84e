//! Reads the fields of one configuration section, and records each field's default and description for the reference
//! page (the generated documentation of all fields).

use std::collections::{BTreeMap, BTreeSet};

use takt_model::{ByteSize, MASK};

use super::ConfigEnvironment;
use super::expand::expand_variables;
use super::problem::ConfigProblem;
use super::value::{DefaultValue, JsonText, PossiblyEmptyText, Value};
use crate::input::yaml::{YamlEntry, YamlNode, YamlPosition, YamlValue};

/// Name that the generated documentation shows for a section whose real name the user chooses.
const EXAMPLE: &str = "NAME";

/// The sections and fields that Takt has looked up in a configuration file so far, and the problems that it has found.
#[derive(Default)]
pub(super) struct ConfigReadReport {
    pub(super) entries: Vec<ConfigEntry>,
    pub(super) problems: Vec<ConfigProblem>,
    /// Numbers of the lines on which a value starts that is, or may be meant as, a secret.
    pub(super) secret_lines: BTreeSet<usize>,
    /// Paths of the fields whose addresses were read without their credentials.
    pub(super) ignored_credentials: Vec<String>,
}

/// A section or field of the configuration. Entries are recorded in the order of their definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ConfigEntry {
    pub(super) path: Vec<String>,
    pub(super) doc: &'static str,
    pub(super) field: Option<ConfigFieldInfo>,
    /// Whether this entry is only an example for the generated documentation, and not an actual setting. Where users
    /// name the subsections and the file has none, the reader records an example subsection called `NAME`.
    pub(super) is_example: bool,
}

/// The unit, default and value of a [`ConfigEntry`] that is a field rather than a section.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ConfigFieldInfo {
    pub(super) unit: &'static str,
    pub(super) default: FieldDefault,
    /// The effective value, or `<secret>` for a secret. `None` if an optional field is omitted.
    pub(super) value: Option<String>,
}

/// The default of a field, as the reference page shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FieldDefault {
    Value(String),
    /// A description of a default that is computed, or of what it means to have no value.
    Description(&'static str),
}

/// Reads one section of the configuration file. When the section ends, the reader reports each field that the code has
/// not looked up as unknown.
pub(super) struct SectionReader<'a> {
    context: &'a ConfigEnvironment<'a>,
    /// The entries and problems of the whole file. A nested section's reader takes them over and then returns them.
    records: ConfigReadReport,
    path: Vec<&'a str>,
    position: YamlPosition,
    pairs: &'a [YamlEntry],
    known: Vec<&'a str>,
    is_present: bool,
    /// Whether this section defines a field for a secret, which an unknown field may misspell.
    has_secret_field: bool,
}

impl<'a> SectionReader<'a> {
    /// Reads the top level of the file by calling `read`. Returns its result, and the recorded entries and problems.
    pub(super) fn read_root<T>(
        node: &'a YamlNode,
        context: &'a ConfigEnvironment<'a>,
        read: impl FnOnce(&mut Self) -> T,
    ) -> (T, ConfigReadReport) {
        let root = Self {
            context,
            records: ConfigReadReport::default(),
            path: Vec::new(),
            position: node.position,
            pairs: &[],
            known: Vec::new(),
            is_present: true,
            has_secret_field: false,
        };
        root.read_section(Some(node), read)
    }

    /// Reads the section `name` by calling `read`. A missing section is treated as empty.
    pub(super) fn section<T>(
        &mut self,
        name: &'a str,
        doc: &'static str,
        read: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let pair = self.lookup_known_field(name);
        self.record_entry(name, doc, None);
        let section = Self {
            context: self.context,
            records: std::mem::take(&mut self.records),
            path: self.path_of(name),
            position: pair.map_or(self.position, |pair| pair.key_position),
            pairs: &[],
            known: Vec::new(),
            is_present: pair.is_some(),
            has_secret_field: false,
        };
        let (value, records) = section.read_section(pair.map(|pair| &pair.value), read);
        self.records = records;
        value
    }

    /// Reads the section `name`, whose subsections the user names. Calls `read` for each subsection, and returns the
    /// results by subsection name. `doc` describes such a subsection in the generated documentation.
    pub(super) fn named_sections<T>(
        &mut self,
        name: &'static str,
        doc: &'static str,
        read: impl Fn(&str, &mut Self) -> T,
    ) -> BTreeMap<String, T> {
        self.section(name, "", |fields| {
            let mut found = BTreeMap::new();
            for pair in fields.pairs {
                let of = pair.key.as_str();
                found.insert(of.to_owned(), fields.section(of, doc, |one| read(of, one)));
            }
            if found.is_empty() {
                let (entries, problems) =
                    (fields.records.entries.len(), fields.records.problems.len());
                fields.section(EXAMPLE, doc, |one| read(EXAMPLE, one));
                fields.records.problems.truncate(problems);
                let examples = fields.records.entries[entries..].iter_mut();
                examples.for_each(|entry| entry.is_example = true);
            }
            found
        })
    }

    /// Reads the field `name`, or returns `default` if the field is omitted.
    pub(super) fn value<T: Value>(
        &mut self,
        name: &'static str,
        default: impl DefaultValue<T>,
        doc: &'static str,
    ) -> T {
        self.value_with_override(name, default, doc, None)
    }

    /// Reads a size that a component keeps as a number of bytes.
    pub(super) fn size(&mut self, name: &'static str, default: usize, doc: &'static str) -> usize {
        let size: ByteSize = self.value(name, ByteSize(default as u64), doc);
        size.as_usize()
    }

    /// Reads a count, size or duration that must not be zero.
    pub(super) fn positive_value<T: Value + Default + PartialEq>(
        &mut self,
        name: &'static str,
        default: impl DefaultValue<T>,
        doc: &'static str,
    ) -> T {
        let value: T = self.value(name, default, doc);
        if value == T::default() {
            self.reject_field(name, "must be greater than zero");
        }
        value
    }

    /// Reads a field as [`Self::value`] does, but prefers the command-line value `given` if there is one.
    pub(super) fn value_with_override<T: Value>(
        &mut self,
        name: &'static str,
        default: impl DefaultValue<T>,
        doc: &'static str,
        given: Option<T>,
    ) -> T {
        let default = default.to_text();
        let fallback = T::parse(&default).expect("a default is a legal value of its field");
        let written = self.parse_field(name);
        let value = given.or(written).unwrap_or(fallback);
        self.record_field(name, doc, FieldDefault::Value(default), Some(&value));
        value
    }

    /// Reads the field `name`, or returns `fallback` if the file omits it. The generated documentation shows
    /// `description` as the field's default.
    pub(super) fn value_or<T: Value>(
        &mut self,
        name: &'static str,
        fallback: T,
        description: &'static str,
        doc: &'static str,
    ) -> T {
        let value = self.parse_field(name).unwrap_or(fallback);
        self.record_field(
            name,
            doc,
            FieldDefault::Description(description),
            Some(&value),
        );
        value
    }

    /// Reads the optional field `name`. `absent` is the text, such as `off`, that the generated documentation shows as
    /// the field's default.
    pub(super) fn optional_value<T: Value>(
        &mut self,
        name: &'static str,
        absent: &'static str,
        doc: &'static str,
    ) -> Option<T> {
        let value = self.parse_field(name);
        self.record_field(name, doc, FieldDefault::Description(absent), value.as_ref());
        value
    }

    /// Returns the text of the field `name`, or `default`. The caller parses and validates it.
    pub(super) fn raw_text(
        &mut self,
        name: &'static str,
        default: &str,
        unit: &'static str,
        doc: &'static str,
    ) -> String {
        let written = match unit {
            JsonText::UNIT => self.parse_field(name).map(|JsonText(text)| text),
            "list with commas" => self
                .parse_field(name)
                .map(|items: Vec<String>| items.join(",")),
            _ if default.is_empty() => self.parse_field(name).map(|PossiblyEmptyText(text)| text),
            _ => self.parse_field(name),
        };
        let text = written.unwrap_or_else(|| default.to_owned());
        let field = ConfigFieldInfo {
            unit,
            default: FieldDefault::Value(default.to_owned()),
            value: Some(text.clone()),
        };
        self.record_entry(name, doc, Some(field));
        text
    }

    /// Reports the field `name` as invalid. `message` should say why, and how to fix it.
    pub(super) fn reject_field(&mut self, name: &'static str, message: impl Into<String>) {
        let position = self
            .pairs
            .iter()
            .find(|pair| pair.key == name)
            .map_or(self.position, |pair| pair.value.position);
        self.report_problem(position, self.path_of(name).join("."), message);
    }

    /// Whether the file has a scalar value at the dotted `path`, relative to this section.
    pub(super) fn has_value(&self, path: &str) -> bool {
        self.scalar_at(path).is_some()
    }

    /// Returns the text at the dotted `path` with its variables expanded, for a field that is read
    /// and validated later.
    pub(super) fn peek_text(&self, path: &str) -> Option<String> {
        expand_variables(self.scalar_at(path)?, self.context.variable).ok()
    }

    fn scalar_at(&self, path: &str) -> Option<&str> {
        let (mut pairs, mut found) = (self.pairs, None);
        for name in path.split('.') {
            let pair = pairs.iter().find(|pair| pair.key == name);
            found = pair.map(|pair| &pair.value.kind);
            pairs = match found {
                Some(YamlValue::Map(below)) => below,
                _ => &[],
            };
        }
        match found {
            Some(YamlValue::Text(text)) => Some(text.as_str()),
            _ => None,
        }
    }

    /// Whether the file has the field `name` without a value.
    pub(super) fn is_null_field(&self, name: &str) -> bool {
        let mut pairs = self.pairs.iter();
        pairs.any(|pair| pair.key == name && pair.value.kind == YamlValue::Empty)
    }

    /// Whether this section is present in the file but empty.
    pub(super) fn is_empty_section(&self) -> bool {
        self.is_present && self.pairs.is_empty()
    }

    pub(super) fn context(&self) -> &'a ConfigEnvironment<'a> {
        self.context
    }

    /// Reads this section from `node`, and returns the value with the recorded entries and problems.
    fn read_section<T>(
        mut self,
        node: Option<&'a YamlNode>,
        read: impl FnOnce(&mut Self) -> T,
    ) -> (T, ConfigReadReport) {
        match node.map(|node| (&node.kind, node.position)) {
            None | Some((YamlValue::Empty, _)) => {}
            Some((YamlValue::Map(pairs), _)) => self.pairs = pairs,
            Some((YamlValue::Text(_) | YamlValue::List(_), found)) => self.report_problem(
                found,
                self.path.join("."),
                "expected a section, with its fields indented on the following lines",
            ),
        }
        let value = read(&mut self);
        self.report_unknown_fields();
        (value, self.records)
    }

    fn parse_field<T: Value>(&mut self, name: &'static str) -> Option<T> {
        self.has_secret_field |= T::IS_SECRET;
        let pair = self.lookup_known_field(name)?;
        if T::IS_SECRET {
            self.records.secret_lines.insert(pair.value.position.line);
        }
        let text = match &pair.value.kind {
            YamlValue::Empty => return None,
            YamlValue::Text(text) => Some(text.clone()),
            YamlValue::List(_) | YamlValue::Map(_) if T::UNIT.ends_with(JsonText::UNIT) => {
                Some(pair.value.to_json().to_string())
            }
            YamlValue::List(items) if T::IS_LIST => join_with_commas(items),
            YamlValue::List(_) | YamlValue::Map(_) => None,
        };
        let Some(text) = text else {
            let shape = if T::IS_LIST { "a list" } else { "one value" };
            let message = format!("expected {shape} ({})", T::UNIT);
            self.report_problem(pair.value.position, self.path_of(name).join("."), message);
            return None;
        };
        let text = expand_variables(&text, self.context.variable);
        if text.as_deref().is_ok_and(T::drops_credentials) {
            let path = self.path_of(name).join(".");
            self.records.ignored_credentials.push(path);
        }
        match text.and_then(|text| T::parse(&text)) {
            Ok(value) => Some(value),
            Err(message) => {
                self.report_problem(pair.value.position, self.path_of(name).join("."), message);
                None
            }
        }
    }

    fn record_field<T: Value>(
        &mut self,
        name: &'static str,
        doc: &'static str,
        default: FieldDefault,
        value: Option<&T>,
    ) {
        let field = ConfigFieldInfo {
            unit: T::UNIT,
            default,
            value: value.map(Value::print),
        };
        self.record_entry(name, doc, Some(field));
    }

    fn record_entry(&mut self, name: &'a str, doc: &'static str, field: Option<ConfigFieldInfo>) {
        let path = self.path_of(name).into_iter().map(str::to_owned);
        self.records.entries.push(ConfigEntry {
            path: path.collect(),
            doc: doc.trim(),
            field,
            is_example: false,
        });
    }

    fn lookup_known_field(&mut self, name: &'a str) -> Option<&'a YamlEntry> {
        self.known.push(name);
        self.pairs.iter().find(|pair| pair.key == name)
    }

    /// Reports unknown and duplicate fields.
    fn report_unknown_fields(&mut self) {
        let pairs = self.pairs;
        for (index, pair) in pairs.iter().enumerate() {
            let is_unknown = !self.known.contains(&pair.key.as_str());
            let mut name = pair.key.as_str();
            if is_unknown && self.has_secret_field {
                self.records.secret_lines.insert(pair.key_position.line);
                // In `{ password: a,b }` and `{ password:b }`, the secret ends up in a key.
                if pair.value.kind == YamlValue::Empty {
                    name = MASK;
                }
            }
            let path = self.path_of(name).join(".");
            if is_unknown {
                let message = format!("unknown field; expected one of: {}", self.known.join(", "));
                self.report_problem(pair.key_position, path, message);
            } else if let Some(first) = pairs[..index].iter().find(|other| other.key == pair.key) {
                let message = format!(
                    "duplicate field; first set on line {}",
                    first.key_position.line
                );
                self.report_problem(pair.key_position, path, message);
            }
        }
    }

    /// Records a problem, unless the same field already has one at this position, so that a mistake is reported once.
    fn report_problem(&mut self, position: YamlPosition, path: String, message: impl Into<String>) {
        let problem = ConfigProblem {
            position,
            path,
            message: message.into(),
        };
        let known = |other: &ConfigProblem| {
            other.path == problem.path && other.position == problem.position
        };
        if !self.records.problems.iter().any(known) {
            self.records.problems.push(problem);
        }
    }

    fn path_of(&self, name: &'a str) -> Vec<&'a str> {
        let mut path = self.path.clone();
        path.push(name);
        path
    }
}

/// Joins a list of scalars with commas. Returns `None` if an item is not a scalar.
fn join_with_commas(items: &[YamlNode]) -> Option<String> {
    let text = |item: &YamlNode| match &item.kind {
        YamlValue::Text(text) => Some(text.clone()),
        _ => None,
    };
    Some(
        items
            .iter()
            .map(text)
            .collect::<Option<Vec<_>>>()?
            .join(","),
    )
}
