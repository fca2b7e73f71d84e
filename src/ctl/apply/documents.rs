//! Reads and validates the documents for `takt ctl apply`.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, anyhow, bail};
use prost_reflect::{FieldDescriptor, Kind};
use serde_json::{Map, Value};

use super::kinds;
use crate::ctl::schema::{MethodCommand, ServiceCommand};
use crate::ctl::{flags, from_yaml, misplaced_token, rule_definitions, show};
use crate::input::encoding::read_file_or_stdin;
use crate::input::yaml::{self, YamlEntry, YamlNode};

/// The desired state of one resource.
pub(super) struct ResourceDocument<'a> {
    /// Where the document is, for messages: its file, its position among the file's documents, its kind and its line.
    pub(super) location: String,
    pub(super) line: usize,
    /// Whether the document is written in JSON, whose whole numbers are never ambiguous.
    pub(super) is_json: bool,
    pub(super) noun: &'a ServiceCommand,
    pub(super) fields: Map<String, Value>,
}

/// Reads the YAML documents in `file`, or on standard input for `-`. Each document describes one resource.
///
/// # Errors
/// Fails if the file cannot be read or parsed, or if a document has an unsupported kind or an invalid field.
pub(super) fn read_documents<'a>(
    kinds: &'a [ServiceCommand],
    file: &str,
) -> Result<Vec<ResourceDocument<'a>>> {
    let source = read_file_or_stdin(file)?;
    let nodes =
        yaml::parse_documents(&source).with_context(|| format!("`{file}` is not valid YAML"))?;
    let json_lines = find_json_lines(&source);
    let numbered = nodes.iter().zip(1..);
    numbered
        .map(|(node, number)| {
            let is_json = json_lines.contains(&node.position.line);
            ResourceDocument::read(kinds, file, node, number, is_json)
        })
        .collect()
}

/// Returns the numbers of the lines that belong to documents in JSON.
fn find_json_lines(source: &str) -> BTreeSet<usize> {
    let lines: Vec<&str> = source.lines().collect();
    let (mut found, mut first) = (BTreeSet::new(), 1);
    for document in lines.split(|line| line.trim_end() == "---") {
        let end = first + document.len();
        if from_yaml::is_json(&document.join("\n")) {
            found.extend(first..end);
        }
        first = end + 1;
    }
    found
}

impl<'a> ResourceDocument<'a> {
    fn read(
        kinds: &'a [ServiceCommand],
        file: &str,
        node: &YamlNode,
        number: usize,
        is_json: bool,
    ) -> Result<Self> {
        let (location, line) = (format!("`{file}`, document {number}"), node.position.line);
        misplaced_token::check_document(node).with_context(|| location.clone())?;
        let yaml::YamlValue::Map(pairs) = &node.kind else {
            bail!("{location}: line {line}: expected a YAML mapping");
        };
        let Some(yaml::YamlValue::Text(kind)) = node.get("kind").map(|kind| &kind.kind) else {
            bail!("{location}: line {line}: the document has no `kind`");
        };
        let noun = find_service_by_kind(kinds, kind)
            .map_err(|error| anyhow!("{location}: line {line}: {error}"))?;
        let (location, known) = (
            format!("{location} (`{}`)", noun.name),
            allowed_fields(noun),
        );
        let mut fields = Map::new();
        for pair in pairs.iter().filter(|pair| pair.key != "kind") {
            let value = convert_field(pair, &known).map_err(|error| {
                let name = &noun.name;
                match kinds::is_dated(noun) || kinds::is_about_rules(noun) {
                    true => anyhow!("{location}: {error}; `takt ctl apply --help` has examples"),
                    false => {
                        anyhow!("{location}: {error}; `takt ctl explain {name}` lists the fields")
                    }
                }
            })?;
            fields.insert(pair.key.clone(), value);
        }
        if kinds::is_about_rules(noun) {
            identify_rule(&mut fields, &known)
                .map_err(|error| anyhow!("{location}: line {line}: {error:#}"))?;
        }
        // A resource that is looked up by the name in its `spec` need not repeat that name.
        fields.extend(identifying_field_values(noun, &fields));
        Ok(Self {
            location: format!("{location} at line {line}"),
            line,
            is_json,
            noun,
            fields,
        })
    }

    /// Returns the names of the document's fields that `request` cannot set, although their values differ from those on
    /// the server (`current`). Ignores `version` and timestamps, which are only informational.
    pub(super) fn unsettable_fields(
        &self,
        noun: &ServiceCommand,
        verb: &MethodCommand,
        request: &Map<String, Value>,
        current: Option<&Map<String, Value>>,
    ) -> impl Iterator<Item = &str> {
        let nested: BTreeSet<&String> = request
            .values()
            .filter_map(Value::as_object)
            .flat_map(Map::keys)
            .collect();
        let carried = request_fields(verb).into_iter().map(|(name, _)| name);
        let carried = carried.chain(super::identity_fields(noun));
        let carried: BTreeSet<String> = carried.collect();
        let left_out = self.fields.iter().filter(move |(name, value)| {
            let is_informational = name.as_str() == "version" || name.ends_with("_at");
            let there = current.and_then(|current| current.get(*name));
            let is_settable = carried.contains(*name) || nested.contains(name);
            !is_informational && !is_settable && there != Some(*value)
        });
        left_out.map(|(name, _)| name.as_str())
    }
}

/// Completes the `fields` of a rule or an exemption with the `name` from its definition. Spells its
/// `scope` as the server does, so that scopes can be compared.
fn identify_rule(
    fields: &mut Map<String, Value>,
    known: &[(String, FieldDescriptor)],
) -> Result<()> {
    let mut descriptors = known.iter().map(|(_, field)| field);
    let scope_field = descriptors.clone().find(|field| field.name() == "scope");
    let scope_type = scope_field.and_then(|field| field.kind().as_message().cloned());
    let scope = fields.get("scope").filter(|scope| scope.is_object());
    let (Some(scope_type), Some(scope)) = (scope_type, scope) else {
        bail!(
            "the document needs a `scope`, such as `{{ tenant: shop }}` or `{{ defaults: true }}`"
        );
    };
    let scope = flags::message_from_json(scope_type, scope.clone())?;
    fields.insert("scope".to_owned(), show::message_to_json(&scope)?);

    let Some(rule_type) = descriptors.find_map(rule_definitions::rule_type_of) else {
        return Ok(());
    };
    let definition = fields.get("definition").and_then(Value::as_str);
    let definition = definition.context("the document has no `definition`")?;
    let name = rule_definitions::name_of(rule_type, definition)?;
    match fields.insert("name".to_owned(), name.as_str().into()) {
        Some(Value::String(given)) if given != name => {
            bail!("`name` is `{given}`, but the definition has the name `{name}`")
        }
        _ => Ok(()),
    }
}

/// Returns the fields that identify `resource`, such as its tenant and its name, with their values. If exactly one of
/// these fields is missing from `resource`, it gets the value of the resource's `spec.name`.
pub(super) fn identifying_field_values(
    noun: &ServiceCommand,
    resource: &Map<String, Value>,
) -> Map<String, Value> {
    let identity = super::identity_fields(noun);
    let missing = identity.iter().filter(|name| !resource.contains_key(*name));
    let spec = resource.get("spec").filter(|_| missing.count() == 1);
    let spec = spec.and_then(|spec| spec.get("name"));
    let said = identity.into_iter().filter_map(|name| {
        let value = resource.get(&name).or(spec)?.clone();
        Some((name, value))
    });
    said.collect()
}

/// Finds the `takt ctl` command for a document's `kind`, ignoring case, hyphens and underscores.
fn find_service_by_kind<'a>(kinds: &'a [ServiceCommand], kind: &str) -> Result<&'a ServiceCommand> {
    let letters = |name: &str| name.replace(['-', '_'], "").to_lowercase();
    let nouns = kinds.iter();
    let found = nouns
        .clone()
        .find(|noun| letters(&noun.name) == letters(kind));
    found.with_context(|| {
        let known: Vec<&str> = nouns.map(|noun| noun.name.as_str()).collect();
        let known = known.join(", ");
        format!("kind `{kind}` cannot be applied; supported kinds are {known}")
    })
}

/// Converts the YAML key and value `pair` to JSON. `known` lists the allowed keys with their protobuf fields. A key can
/// occur there several times, once per API message; the first protobuf field that accepts the value is used.
fn convert_field(
    pair: &YamlEntry,
    known: &[(String, FieldDescriptor)],
) -> Result<Value, yaml::Error> {
    let mut first_error = None;
    for (_, field) in known.iter().filter(|(name, _)| *name == pair.key) {
        match from_yaml::convert_field(field, &pair.value) {
            Ok(value) => return Ok(value),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    let names = known.iter().map(|(name, _)| name.as_str());
    Err(first_error.unwrap_or_else(|| from_yaml::unknown_field_error(pair, names)))
}

/// Returns the fields that a document for this service may have, each with its name in a document. The fields of the
/// get, create, update and replace requests come first, followed by the fields of the resource itself.
fn allowed_fields(noun: &ServiceCommand) -> Vec<(String, FieldDescriptor)> {
    let verbs = ["get", "create", "update", "replace"];
    let verbs = verbs.iter().filter_map(|name| noun.find_method(name));
    let mut known: Vec<_> = verbs.flat_map(request_fields).collect();
    if let Some(get) = noun.find_method("get").filter(|_| !kinds::is_dated(noun)) {
        let answer = get.method.output();
        let resource = answer.fields().find_map(|field| match field.kind() {
            Kind::Message(resource) if !field.is_list() => Some(resource),
            _ => None,
        });
        if let Some(resource) = resource {
            known.extend(
                resource
                    .fields()
                    .map(|field| (field.name().to_owned(), field)),
            );
        }
    }
    known
}

/// Returns the fields of a request, with their names in a document.
fn request_fields(verb: &MethodCommand) -> Vec<(String, FieldDescriptor)> {
    let mut fields = Vec::new();
    for field in verb.method.input().fields() {
        let name = field.name();
        let name = name.strip_prefix("set_").unwrap_or(name).to_owned();
        fields.push((name, field));
    }
    fields
}
