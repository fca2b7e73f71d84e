//! The reader with which each section requests its fields. It records each field's default and description.

use std::collections::BTreeMap;

use super::Surroundings;
use super::expand::expand;
use super::problem::Problem;
use super::value::{Json, Text, Value};
use crate::input::yaml::{Kind, Node, Pair, Place};

/// Placeholder in the reference page for a section name that the user chooses.
const EXAMPLE: &str = "NAME";

/// Everything recorded while reading a file: all defined sections and fields, and all problems.
#[derive(Default)]
pub(super) struct Notes {
    pub(super) entries: Vec<Entry>,
    pub(super) problems: Vec<Problem>,
}

/// A section or field of the configuration. Entries are recorded in the order of their definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) path: Vec<String>,
    pub(super) doc: &'static str,
    pub(super) field: Option<Field>,
    /// Whether this entry only documents a user-named section for the reference page, and is not an actual setting.
    pub(super) is_example: bool,
}

/// The part of an [`Entry`] that only fields have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Field {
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
    Words(&'static str),
}

/// Reader for one section. Any field that has not been requested by the end of the section is reported as unknown.
pub(super) struct Fields<'a> {
    surroundings: &'a Surroundings<'a>,
    /// Records for the whole file. The reader of a nested section takes them over until it is done.
    notes: Notes,
    path: Vec<&'a str>,
    place: Place,
    pairs: &'a [Pair],
    known: Vec<&'a str>,
    is_written: bool,
}

impl<'a> Fields<'a> {
    /// Reads the top level of the file with `read`.
    pub(super) fn root<T>(
        node: &'a Node,
        surroundings: &'a Surroundings<'a>,
        read: impl FnOnce(&mut Self) -> T,
    ) -> (T, Notes) {
        let root = Self {
            surroundings,
            notes: Notes::default(),
            path: Vec::new(),
            place: node.place,
            pairs: &[],
            known: Vec::new(),
            is_written: true,
        };
        root.walk(Some(node), read)
    }

    /// Reads the section `name` with `read`. A missing section is treated as empty.
    pub(super) fn section<T>(
        &mut self,
        name: &'a str,
        doc: &'static str,
        read: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let pair = self.find(name);
        self.entry(name, doc, None);
        let section = Self {
            surroundings: self.surroundings,
            notes: std::mem::take(&mut self.notes),
            path: self.path_of(name),
            place: pair.map_or(self.place, |pair| pair.key_place),
            pairs: &[],
            known: Vec::new(),
            is_written: pair.is_some(),
        };
        let (value, notes) = section.walk(pair.map(|pair| &pair.value), read);
        self.notes = notes;
        value
    }

    /// Reads the section `name`, whose subsections have user-chosen names. `read` and `doc` apply to each subsection.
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
                let (entries, problems) = (fields.notes.entries.len(), fields.notes.problems.len());
                fields.section(EXAMPLE, doc, |one| read(EXAMPLE, one));
                fields.notes.problems.truncate(problems);
                let examples = fields.notes.entries[entries..].iter_mut();
                examples.for_each(|entry| entry.is_example = true);
            }
            found
        })
    }

    /// Reads the field `name`, or parses `default` if the field is omitted.
    pub(super) fn value<T: Value>(
        &mut self,
        name: &'static str,
        default: &'static str,
        doc: &'static str,
    ) -> T {
        self.overruled(name, default, doc, None)
    }

    /// Reads a count, size or duration that must not be zero.
    pub(super) fn positive<T: Value + Default + PartialEq>(
        &mut self,
        name: &'static str,
        default: &'static str,
        doc: &'static str,
    ) -> T {
        let value: T = self.value(name, default, doc);
        if value == T::default() {
            self.refuse(name, "must be greater than zero");
        }
        value
    }

    /// Reads a field as [`Self::value`] does, but prefers the command-line value `given` if there is one.
    pub(super) fn overruled<T: Value>(
        &mut self,
        name: &'static str,
        default: &'static str,
        doc: &'static str,
        given: Option<T>,
    ) -> T {
        let fallback = T::parse(default).expect("a default is a legal value of its field");
        let written = self.read(name);
        let value = given.or(written).unwrap_or(fallback);
        let default = FieldDefault::Value(default.to_owned());
        self.note(name, doc, default, Some(&value));
        value
    }

    /// Reads the field `name`, or returns `fallback`. `words` describes the fallback in the reference page.
    pub(super) fn value_or<T: Value>(
        &mut self,
        name: &'static str,
        fallback: T,
        words: &'static str,
        doc: &'static str,
    ) -> T {
        let value = self.read(name).unwrap_or(fallback);
        self.note(name, doc, FieldDefault::Words(words), Some(&value));
        value
    }

    /// Reads the optional field `name`. `absent` tells the reference page what omitting the field means.
    pub(super) fn optional<T: Value>(
        &mut self,
        name: &'static str,
        absent: &'static str,
        doc: &'static str,
    ) -> Option<T> {
        let value = self.read(name);
        self.note(name, doc, FieldDefault::Words(absent), value.as_ref());
        value
    }

    /// Returns the text of the field `name`, or `default`. The caller parses and validates it.
    pub(super) fn text(
        &mut self,
        name: &'static str,
        default: &str,
        unit: &'static str,
        doc: &'static str,
    ) -> String {
        let written = match unit {
            Json::UNIT => self.read(name).map(|Json(text)| text),
            "list with commas" => self.read(name).map(|items: Vec<String>| items.join(",")),
            _ if default.is_empty() => self.read(name).map(|Text(text)| text),
            _ => self.read(name),
        };
        let text = written.unwrap_or_else(|| default.to_owned());
        let field = Field {
            unit,
            default: FieldDefault::Value(default.to_owned()),
            value: Some(text.clone()),
        };
        self.entry(name, doc, Some(field));
        text
    }

    /// Reports the field `name` as invalid. `message` should say why, and how to fix it.
    pub(super) fn refuse(&mut self, name: &'static str, message: impl Into<String>) {
        let place = self
            .pairs
            .iter()
            .find(|pair| pair.key == name)
            .map_or(self.place, |pair| pair.value.place);
        self.complain(place, self.path_of(name).join("."), message);
    }

    /// Whether the file has a scalar value at the dotted `path`, relative to this section.
    pub(super) fn has(&self, path: &str) -> bool {
        let (mut pairs, mut found) = (self.pairs, None);
        for name in path.split('.') {
            let pair = pairs.iter().find(|pair| pair.key == name);
            found = pair.map(|pair| &pair.value.kind);
            pairs = match found {
                Some(Kind::Map(below)) => below,
                _ => &[],
            };
        }
        matches!(found, Some(Kind::Text(_)))
    }

    /// Whether the file has the field `name` without a value.
    pub(super) fn is_left_empty(&self, name: &str) -> bool {
        let mut pairs = self.pairs.iter();
        pairs.any(|pair| pair.key == name && pair.value.kind == Kind::Empty)
    }

    /// Whether this section is present in the file but empty.
    pub(super) fn is_bare(&self) -> bool {
        self.is_written && self.pairs.is_empty()
    }

    pub(super) fn surroundings(&self) -> &'a Surroundings<'a> {
        self.surroundings
    }

    /// Reads this section from `node`, and returns the value with the recorded entries and problems.
    fn walk<T>(mut self, node: Option<&'a Node>, read: impl FnOnce(&mut Self) -> T) -> (T, Notes) {
        match node.map(|node| (&node.kind, node.place)) {
            None | Some((Kind::Empty, _)) => {}
            Some((Kind::Map(pairs), _)) => self.pairs = pairs,
            Some((Kind::Text(_) | Kind::List(_), found)) => self.complain(
                found,
                self.path.join("."),
                "expected a section, with its fields indented on the following lines",
            ),
        }
        let value = read(&mut self);
        self.unknown();
        (value, self.notes)
    }

    fn read<T: Value>(&mut self, name: &'static str) -> Option<T> {
        let pair = self.find(name)?;
        let text = match &pair.value.kind {
            Kind::Empty => return None,
            Kind::Text(text) => Some(text.clone()),
            Kind::List(_) | Kind::Map(_) if T::UNIT == Json::UNIT => {
                Some(pair.value.json().to_string())
            }
            Kind::List(items) if T::IS_LIST => between_commas(items),
            Kind::List(_) | Kind::Map(_) => None,
        };
        let Some(text) = text else {
            let shape = if T::IS_LIST { "a list" } else { "one value" };
            let message = format!("expected {shape} ({})", T::UNIT);
            self.complain(pair.value.place, self.path_of(name).join("."), message);
            return None;
        };
        let read = expand(&text, self.surroundings.variable).and_then(|text| T::parse(&text));
        match read {
            Ok(value) => Some(value),
            Err(message) => {
                self.complain(pair.value.place, self.path_of(name).join("."), message);
                None
            }
        }
    }

    fn note<T: Value>(
        &mut self,
        name: &'static str,
        doc: &'static str,
        default: FieldDefault,
        value: Option<&T>,
    ) {
        let field = Field {
            unit: T::UNIT,
            default,
            value: value.map(Value::print),
        };
        self.entry(name, doc, Some(field));
    }

    fn entry(&mut self, name: &'a str, doc: &'static str, field: Option<Field>) {
        let path = self.path_of(name).into_iter().map(str::to_owned);
        self.notes.entries.push(Entry {
            path: path.collect(),
            doc: doc.trim(),
            field,
            is_example: false,
        });
    }

    fn find(&mut self, name: &'a str) -> Option<&'a Pair> {
        self.known.push(name);
        self.pairs.iter().find(|pair| pair.key == name)
    }

    /// Reports unknown and duplicate fields.
    fn unknown(&mut self) {
        let pairs = self.pairs;
        for (index, pair) in pairs.iter().enumerate() {
            let mut path: Vec<&str> = self.path.clone();
            path.push(&pair.key);
            let path = path.join(".");
            if !self.known.contains(&pair.key.as_str()) {
                let message = format!("unknown field; expected one of: {}", self.known.join(", "));
                self.complain(pair.key_place, path, message);
            } else if let Some(first) = pairs[..index].iter().find(|other| other.key == pair.key) {
                let message = format!(
                    "duplicate field; first set on line {}",
                    first.key_place.line
                );
                self.complain(pair.key_place, path, message);
            }
        }
    }

    /// Records a problem, unless the same field already has one at this position, so that a mistake is reported once.
    fn complain(&mut self, place: Place, path: String, message: impl Into<String>) {
        let problem = Problem {
            place,
            path,
            message: message.into(),
        };
        let known = |other: &Problem| other.path == problem.path && other.place == problem.place;
        if !self.notes.problems.iter().any(known) {
            self.notes.problems.push(problem);
        }
    }

    fn path_of(&self, name: &'a str) -> Vec<&'a str> {
        let mut path = self.path.clone();
        path.push(name);
        path
    }
}

/// Joins a list of scalars with commas. Returns `None` if an item is not a scalar.
fn between_commas(items: &[Node]) -> Option<String> {
    let text = |item: &Node| match &item.kind {
        Kind::Text(text) => Some(text.clone()),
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
