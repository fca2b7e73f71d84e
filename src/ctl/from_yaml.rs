//! Converts YAML to the JSON form of an API message. The schema decides the type of each value.

use anyhow::Context as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind as FieldKind, MessageDescriptor};
use serde_json::{Map, Value};

use super::{money, policies, rule_definitions, text};
use crate::input::encoding::read_file_or_stdin;
use crate::input::scalar;
use crate::input::yaml::{self, Error, YamlEntry, YamlNode, YamlValue};

/// Reads a message from a YAML or JSON file, or from standard input for `-`.
///
/// # Errors
/// Fails if the file cannot be read or is not such a message. The error names the file and the line.
pub(super) fn read_message_file(
    descriptor: &MessageDescriptor,
    file: &str,
) -> anyhow::Result<Value> {
    let source = read_file_or_stdin(file)?;
    yaml::parse(&source)
        .and_then(|root| convert_document(descriptor, &root, &source))
        .with_context(|| format!("cannot parse `{file}`"))
}

/// Whether a document is JSON, in which a whole number always counts millionths, as in the API.
pub(super) fn is_json(source: &str) -> bool {
    serde_json::from_str::<Value>(source).is_ok()
}

/// Converts `root`, which was parsed from `source`, to a message. The millionths of JSON become decimals, so that they
/// are not rejected as ambiguous once they are merged with flags.
///
/// # Errors
/// Fails if a field is unknown or has an invalid value.
pub(super) fn convert_document(
    descriptor: &MessageDescriptor,
    root: &YamlNode,
    source: &str,
) -> Result<Value, Error> {
    let mut document = convert_message(descriptor, root)?;
    if is_json(source) {
        money::convert_to_decimals(descriptor, &mut document);
        if let Some(of) = policies::nested_policy_set_descriptor(descriptor)
            && let Some(set) = document.get_mut("set")
        {
            money::convert_to_decimals(&of, set);
        }
    }
    Ok(document)
}

/// Converts a mapping to a message.
///
/// # Errors
/// Fails if a field is unknown or has an invalid value.
pub(super) fn convert_message(
    descriptor: &MessageDescriptor,
    node: &YamlNode,
) -> Result<Value, Error> {
    if node.kind == YamlValue::Empty {
        return Ok(Value::Null);
    }
    let mut fields = Map::new();
    for pair in expect_mapping(descriptor.name(), node)? {
        let value = match text::field_named(descriptor, &pair.key) {
            Some(known) => convert_field(&known, &pair.value)?,
            None => convert_undeclared_field(descriptor, pair)?,
        };
        fields.insert(pair.key.clone(), value);
    }
    Ok(Value::Object(fields))
}

/// Converts a YAML entry whose key is not a field of the message. Accepts only `set`, in a file that
/// `get-policy-set` has printed.
fn convert_undeclared_field(
    descriptor: &MessageDescriptor,
    pair: &YamlEntry,
) -> Result<Value, Error> {
    if let Some(set) =
        policies::nested_policy_set_descriptor(descriptor).filter(|_| pair.key == "set")
    {
        return convert_message(&set, &pair.value);
    }
    let fields: Vec<FieldDescriptor> = descriptor.fields().collect();
    let known = fields.iter().map(FieldDescriptor::name);
    Err(unknown_field_error(pair, known))
}

/// Builds the error for an unknown field, with the most similar `known` name.
pub(super) fn unknown_field_error<'a>(
    pair: &YamlEntry,
    known: impl Iterator<Item = &'a str>,
) -> Error {
    let name = pair.key.as_str();
    let similarity = |known: &str| strsim::jaro_winkler(known, name);
    let nearest = known.max_by(|one, other| similarity(one).total_cmp(&similarity(other)));
    pair.key_position.error(match nearest {
        Some(nearest) => format!("unknown field `{name}` (did you mean `{nearest}`?)"),
        None => format!("unknown field `{name}`"),
    })
}

/// Converts the YAML value of a field to JSON. Shorthands, such as `2Ki` or the short name of an enum value, are
/// validated but not expanded.
///
/// # Errors
/// Fails if the value is invalid for the field.
pub(super) fn convert_field(field: &FieldDescriptor, node: &YamlNode) -> Result<Value, Error> {
    let name = field.name();
    let value = match &node.kind {
        YamlValue::Empty => return Ok(Value::Null),
        _ if text::is_overrides_map(field) => {
            let mut entries = Map::new();
            flatten_overrides(expect_mapping(name, node)?, "", &mut entries)?;
            Value::Object(entries)
        }
        _ if field.is_map() => {
            let mut entries = Map::new();
            for pair in expect_mapping(name, node)? {
                entries.insert(pair.key.clone(), convert_single_value(field, &pair.value)?);
            }
            Value::Object(entries)
        }
        YamlValue::List(items) if field.is_list() => {
            let items = items.iter().map(|item| convert_single_value(field, item));
            Value::Array(items.collect::<Result<Vec<Value>, Error>>()?)
        }
        _ if field.is_list() => return Err(type_mismatch_error("a list", name, node)),
        _ => convert_single_value(field, node)?,
    };
    if !matches!(text::value_kind(field), FieldKind::Message(_)) {
        validate_field(field, &value).map_err(|error| node.position.error(format!("{error:#}")))?;
    }
    Ok(value)
}

/// Converts a single value of a field: one item of a list or a map, or else the whole value.
fn convert_single_value(field: &FieldDescriptor, node: &YamlNode) -> Result<Value, Error> {
    if let Some(rule_type) = rule_definitions::rule_type_of(field) {
        return rule_definitions::read_definition(rule_type, node).map(Value::String);
    }
    match (text::value_kind(field), &node.kind) {
        (FieldKind::Message(inner), _) => {
            convert_message(&inner, policies::select_spec_for_lint(field, node))
        }
        (FieldKind::Bool, YamlValue::Text(text)) => match scalar::parse_boolean(text) {
            Some(flag) => Ok(flag.into()),
            None => Err(type_mismatch_error("`true` or `false`", field.name(), node)),
        },
        (FieldKind::String | FieldKind::Bytes, YamlValue::Text(text)) => Ok(text.as_str().into()),
        (_, YamlValue::Text(text)) if node.is_quoted => Ok(text.as_str().into()),
        (_, YamlValue::Text(text)) => Ok(scalar::number_or_text(text)),
        _ => Err(type_mismatch_error("a single value", field.name(), node)),
    }
}

/// Validates one field separately from its message, so that the caller can report the field's line.
fn validate_field(field: &FieldDescriptor, value: &Value) -> anyhow::Result<()> {
    let name = field.name();
    let mut document = Value::Object(Map::from_iter([(name.to_owned(), value.clone())]));
    text::expand_shorthands(field.parent_message(), &mut document)?;
    DynamicMessage::deserialize(field.parent_message().clone(), document)
        .with_context(|| format!("`{name}`"))?;
    Ok(())
}

/// Flattens nested YAML overrides (tenant limits) into `entries`, under dotted names such as `compaction.keep`.
/// `prefix` is the dotted name of the mapping that contains `pairs`, with a trailing dot, or empty at the top.
fn flatten_overrides(
    pairs: &[YamlEntry],
    prefix: &str,
    entries: &mut Map<String, Value>,
) -> Result<(), Error> {
    for pair in pairs {
        let name = format!("{prefix}{}", pair.key);
        if takt_model::is_rule_field(&name) {
            return Err(pair.key_position.error(moved_rules_message(&name)));
        }
        let known = takt_model::all_overrides().find(|known| known.field.name == name);
        let text = match (&pair.value.kind, known.map(|known| known.field.unit)) {
            (YamlValue::Empty, _) => {
                return Err(type_mismatch_error("a value", &name, &pair.value));
            }
            (YamlValue::Text(text), _) => text.clone(),
            (YamlValue::Map(inner), None) => {
                flatten_overrides(inner, &format!("{name}."), entries)?;
                continue;
            }
            (YamlValue::List(items), Some("list with commas")) => join_scalars(&name, items, ",")?,
            (YamlValue::List(items), _) if name == "compaction.keep" => {
                join_scalars(&name, items, "\n")?
            }
            _ => pair.value.to_json().to_string(),
        };
        if entries.contains_key(&name) {
            return Err(pair.key_position.error(format!("`{name}` is set twice")));
        }
        entries.insert(name, text.into());
    }
    Ok(())
}

/// Explains where the rules belong that a file lists among its overrides, under the key `name`.
fn moved_rules_message(name: &str) -> String {
    let (command, kind) = match name == takt_model::rules::RULES_FIELD {
        true => ("rules", rule_definitions::RULE_GROUP),
        false => ("attribute-rules", rule_definitions::ATTRIBUTE_RULE),
    };
    format!(
        "`{name}` is not an override; use `takt ctl {command} set`, or documents of the kind `{kind}`, \
         which `takt ctl {command} export` prints"
    )
}

fn join_scalars(name: &str, items: &[YamlNode], separator: &str) -> Result<String, Error> {
    let mut texts = Vec::new();
    for item in items {
        let YamlValue::Text(text) = &item.kind else {
            return Err(type_mismatch_error("a single value", name, item));
        };
        texts.push(text.as_str());
    }
    Ok(texts.join(separator))
}

fn expect_mapping<'a>(name: &str, node: &'a YamlNode) -> Result<&'a [YamlEntry], Error> {
    match &node.kind {
        YamlValue::Map(pairs) => Ok(pairs.as_slice()),
        _ => Err(type_mismatch_error("a mapping", name, node)),
    }
}

fn type_mismatch_error(shape: &str, name: &str, node: &YamlNode) -> Error {
    node.position.error(format!("`{name}`: expected {shape}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::ctl::{flags, show};

    /// Converts the YAML `text` to the API request `name`. Returns the request as JSON, or the error message.
    fn request(name: &str, text: &str) -> Result<Value, String> {
        let pool = prost_reflect::DescriptorPool::decode(takt_control_wire::DESCRIPTORS).unwrap();
        let descriptor = pool.get_message_by_name(&format!("takt.admin.v1.{name}Request"));
        let descriptor = descriptor.unwrap();
        let converted = convert_message(&descriptor, &yaml::parse(text).unwrap());
        let mut json = converted.map_err(|error| error.to_string())?;
        policies::normalize_policy_request(name, &mut json).unwrap();
        Ok(show::message_to_json(&flags::message_from_json(descriptor, json).unwrap()).unwrap())
    }

    #[test]
    fn a_decimal_with_an_exponent_is_not_read_as_millionths() {
        let commitment = |amount: &str| request("CreateCommitment", &format!("amount: {amount}"));
        for amount in ["1.0e6", "1.5E6", "1.0e+6"] {
            let error = commitment(amount).unwrap_err();
            assert!(error.contains("is ambiguous"), "{error}");
        }
        let from_helm = commitment("2.5e+07").unwrap();
        assert_eq!(from_helm, commitment("25000000").unwrap());
    }

    #[test]
    fn the_field_decides_the_type_of_a_value() {
        let text = "
tenant: 007
spec:
  shadow: yes
  rule: { string_attribute: { key: on, values: [NO, 1.10, true], cache_max_size: 1e+03 } }
";
        let rule = json!({ "key": "on", "values": ["NO", "1.10", "true"], "cache_max_size": 1000 });
        let spec = json!({ "shadow": true, "rule": { "string_attribute": rule } });
        assert_eq!(
            request("CreatePolicy", text),
            Ok(json!({ "tenant": "007", "spec": spec }))
        );
    }

    #[test]
    fn a_number_of_bytes_may_have_a_unit() {
        let text = "spec: { rule: { bytes_limiting: { bytes_per_second: 2Ki } } }";
        let rule = &request("CreatePolicy", text).unwrap()["spec"]["rule"];
        assert_eq!(rule["bytes_limiting"]["bytes_per_second"], 2048);
    }

    #[test]
    fn overrides_may_be_written_as_in_the_configuration() {
        let text = "
fields:
  global.max_bytes_per_trace: 5000000
  ingestion: { rate_limit_bytes: 1Mi, rate_limit_spans: 1e+06 }
  metrics_generator: { processors: [span-metrics, service-graphs] }
  cost_attribution: { dimensions: { resource.team: team } }
  budget.amount: 200.00
";
        assert_eq!(
            request("ReplaceOverrides", text).unwrap()["fields"],
            json!({
                "global.max_bytes_per_trace": "5000000",
                "ingestion.rate_limit_bytes": "1048576",
                "ingestion.rate_limit_spans": "1000000",
                "metrics_generator.processors": "span-metrics,service-graphs",
                "cost_attribution.dimensions": r#"{"resource.team":"team"}"#,
                "budget.amount": "200000000",
            })
        );
    }

    #[test]
    fn an_unquoted_amount_keeps_its_meaning() {
        let amount = |text: &str| {
            let json = request("CreateCommitment", &format!("amount: {text}"));
            json.map(|json| json["amount"].clone())
        };
        assert_eq!(amount("5.95"), Ok(json!(5_950_000)));
        assert_eq!(amount("5950000"), Ok(json!(5_950_000)));
        assert!(amount("5950000.00").unwrap_err().contains("ambiguous"));
        assert!(amount("5.00").unwrap_err().contains("ambiguous"));
    }

    #[test]
    fn the_output_of_get_policy_set_is_accepted_for_a_whole_set() {
        let policies = "policies: [{ id: 1, spec: { name: no } }]";
        let set = format!("set: {{ version: 3, {policies} }}");
        let names = json!({ "policies": [{ "name": "no" }] });
        assert_eq!(request("LintPolicySet", policies), Ok(names.clone()));
        assert_eq!(request("LintPolicySet", &set), Ok(names));
        assert_eq!(
            request("ReplacePolicySet", &set),
            Ok(json!({ "policies": [{ "spec": { "name": "no" } }] }))
        );
    }

    #[test]
    fn an_error_names_the_line_and_the_field() {
        for (spec, expected) in [
            ("names: a", "unknown field `names` (did you mean `name`?)"),
            ("shadow: maybe", "`shadow`: expected `true` or `false`"),
            ("name: [a]", "`name`: expected a single value"),
            (
                "rule: { latency: { above_ns: soon } }",
                "`above_ns`: `soon`",
            ),
            ("rule: { latency: { above_ns: -1 } }", "`above_ns`: "),
        ] {
            let text = format!("tenant: a\nspec:\n  {spec}\n");
            let error = request("CreatePolicy", &text).unwrap_err();
            assert!(error.starts_with(&format!("line 3: {expected}")), "{error}");
        }
        let twice = "fields:\n  routing.off: tags\n  routing: { off: search }";
        assert_eq!(
            request("ReplaceOverrides", twice),
            Err("line 3: `routing.off` is set twice".to_owned())
        );
    }
}
