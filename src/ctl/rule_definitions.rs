//! Converts the definitions of rule groups and attribute rules, which are JSON text in the API and
//! YAML in files.

use anyhow::{Result, anyhow, bail};
use prost_reflect::FieldDescriptor;
use serde::Serialize;
use serde_json::{Map, Value, json};
use takt_control_wire::takt::admin::v1::OverrideSource;
use takt_control_wire::takt::admin::v1::scope::Scope;
use takt_domain::rules::RuleType;
use takt_model::ByteSize;
use takt_model::attribute_rules::{AttributeRule, AttributeRules};
use takt_model::rules::RuleGroup;

use super::rules::file::validate_queries;
use super::warnings;
use crate::input::yaml::{self, YamlEntry, YamlNode, YamlValue};

// The kinds of `takt ctl apply`.
pub(super) const RULE_GROUP: &str = "rule-group";
pub(super) const ATTRIBUTE_RULE: &str = "attribute-rule";
pub(super) const EXEMPTION: &str = "exemption";

/// Returns the type of rule that an API field defines, or `None` if the field is no definition.
pub(super) fn rule_type_of(field: &FieldDescriptor) -> Option<RuleType> {
    if !["definition", "definitions"].contains(&field.name()) {
        return None;
    }
    match field.parent_message().name() {
        name if name.contains("RuleGroup") => Some(RuleType::Group),
        name if name.contains("AttributeRule") => Some(RuleType::Attribute),
        _ => None,
    }
}

/// Converts a mapping, or the JSON text that `get` prints, to a definition. Prints the warnings about
/// its queries.
///
/// # Errors
/// Fails if the rule or one of its queries is invalid.
pub(super) fn read_definition(rule_type: RuleType, node: &YamlNode) -> Result<String, yaml::Error> {
    let json = match &node.kind {
        YamlValue::Text(json) => json.clone(),
        YamlValue::Map(entries) => {
            let fields: Result<Map<_, _>, _> = entries.iter().map(convert_entry).collect();
            Value::Object(fields?).to_string()
        }
        YamlValue::Empty | YamlValue::List(_) => {
            let message = format!("`definition`: expected a mapping with one {rule_type}");
            return Err(node.position.error(message));
        }
    };
    validate(rule_type, &json).map_err(|error| node.position.error(format!("{error:#}")))?;
    Ok(json)
}

/// Converts a top-level field of a definition. Only these can be numbers.
fn convert_entry(entry: &YamlEntry) -> Result<(String, Value), yaml::Error> {
    let key = entry.key.clone();
    let number = match (key.as_str(), &entry.value.kind) {
        ("limit" | "group", YamlValue::Text(text)) => takt_model::parse_whole_number(text),
        ("max_bytes", YamlValue::Text(text)) => text.parse::<ByteSize>().ok().map(|size| size.0),
        _ => return Ok((key, with_text_scalars(&entry.value))),
    };
    match number {
        Some(number) => Ok((key, number.into())),
        None => {
            let message = format!("`{key}`: expected a whole number");
            Err(entry.value.position.error(message))
        }
    }
}

/// Converts YAML to JSON in which every scalar is a string, so that a label such as `500` stays text.
fn with_text_scalars(node: &YamlNode) -> Value {
    match &node.kind {
        YamlValue::Empty => Value::Null,
        YamlValue::Text(text) => text.as_str().into(),
        YamlValue::List(items) => items.iter().map(with_text_scalars).collect(),
        YamlValue::Map(entries) => entries
            .iter()
            .map(|entry| (entry.key.clone(), with_text_scalars(&entry.value)))
            .collect(),
    }
}

fn validate(rule_type: RuleType, json: &str) -> Result<()> {
    match rule_type {
        RuleType::Group => {
            let group = RuleGroup::from_json(json)?;
            warnings::print_to_stderr(&validate_queries([&group])?);
        }
        RuleType::Attribute => {
            let rule = parse_attribute_rule(json)?;
            if let Err(why) = AttributeRules::new(&[rule]) {
                bail!(why);
            }
        }
    }
    Ok(())
}

/// Parses the definition of an attribute rule.
///
/// # Errors
/// Fails if `json` has other fields than a rule.
pub(super) fn parse_attribute_rule(json: &str) -> Result<AttributeRule> {
    AttributeRule::from_json(json).map_err(|why| anyhow!(why))
}

/// Returns the name that a definition gives its rule.
///
/// # Errors
/// Fails if the definition is invalid.
pub(super) fn name_of(rule_type: RuleType, json: &str) -> Result<String> {
    Ok(match rule_type {
        RuleType::Group => RuleGroup::from_json(json)?.qualified_name(),
        RuleType::Attribute => parse_attribute_rule(json)?.name,
    })
}

/// Names the scope that a rule is set in.
pub(super) fn source_name(source: OverrideSource) -> &'static str {
    match source {
        OverrideSource::Unspecified => "unknown",
        OverrideSource::BuiltIn => "configuration",
        OverrideSource::Defaults => "defaults",
        OverrideSource::Tenant => "tenant",
        OverrideSource::UserConfigurable => "user-configurable",
    }
}

/// Collects the rules of one scope as documents for `takt ctl apply`.
pub(super) struct RuleExport {
    scope: Value,
    documents: Vec<String>,
}

#[derive(Serialize)]
struct ExportedDocument<'a> {
    kind: &'a str,
    scope: &'a Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    definition: Option<Value>,
}

impl RuleExport {
    pub(super) fn new(scope: &Scope) -> Self {
        let scope = match scope {
            Scope::Tenant(tenant) => json!({ "tenant": tenant }),
            Scope::Defaults(_) => json!({ "defaults": true }),
            Scope::UserConfigurable(tenant) => json!({ "user_configurable": tenant }),
        };
        Self {
            scope,
            documents: Vec::new(),
        }
    }

    pub(super) fn add_rule(&mut self, kind: &str, definition: &str) -> Result<()> {
        let document = serde_saphyr::to_string(&ExportedDocument {
            kind,
            scope: &self.scope,
            name: None,
            definition: Some(serde_json::from_str(definition)?),
        })?;
        self.documents.push(document);
        Ok(())
    }

    pub(super) fn add_exemption(&mut self, name: &str) -> Result<()> {
        let document = serde_saphyr::to_string(&ExportedDocument {
            kind: EXEMPTION,
            scope: &self.scope,
            name: Some(name),
            definition: None,
        })?;
        self.documents.push(document);
        Ok(())
    }

    /// Returns the documents. Each starts with `---`, so that exports can be appended to a file.
    pub(super) fn finish(self) -> String {
        let documents = self.documents.iter();
        documents
            .flat_map(|text| ["---\n", text.as_str()])
            .collect()
    }
}
