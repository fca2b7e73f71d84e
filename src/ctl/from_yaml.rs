//! Converts YAML to the JSON form of an API message. The schema decides the type of each value.

use anyhow::Context as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind as FieldKind, MessageDescriptor};
use serde_json::{Map, Value};

use super::{policies, renamed, text};
use crate::input::encoding::read_file_or_stdin;
use crate::input::scalar;
use crate::input::yaml::{self, Error, Kind, Node, Pair};

/// Reads a message from a YAML or JSON file, or from standard input for `-`.
///
/// # Errors
/// Fails if the file cannot be read or is not such a message. The error names the file and the line.
pub(super) fn file(descriptor: &MessageDescriptor, file: &str) -> anyhow::Result<Value> {
    let root = yaml::parse(&read_file_or_stdin(file)?);
    root.and_then(|root| message(descriptor, &root))
        .with_context(|| format!("cannot parse `{file}`"))
}

/// Converts a mapping to a message.
///
/// # Errors
/// Fails if a field is unknown or has an invalid value.
pub(super) fn message(descriptor: &MessageDescriptor, node: &Node) -> Result<Value, Error> {
    if node.kind == Kind::Empty {
        return Ok(Value::Null);
    }
    let mut fields = Map::new();
    for pair in pairs(descriptor.name(), node)? {
        let value = match text::field_named(descriptor, &pair.key) {
            Some(known) => field(&known, &pair.value)?,
            None => extra_field(descriptor, pair)?,
        };
        fields.insert(pair.key.clone(), value);
    }
    Ok(Value::Object(fields))
}

/// Converts a field that is not in the schema: an earlier name, or the output of `get-policy-set`.
fn extra_field(descriptor: &MessageDescriptor, pair: &Pair) -> Result<Value, Error> {
    if renamed::of(descriptor).any(|field| field.old == pair.key) {
        return Ok(pair.value.json());
    }
    if let Some(set) = policies::set_in(descriptor).filter(|_| pair.key == "set") {
        return message(&set, &pair.value);
    }
    let fields: Vec<FieldDescriptor> = descriptor.fields().collect();
    let known = fields.iter().map(FieldDescriptor::name);
    Err(unknown_field(pair, known))
}

/// Builds the error for an unknown field, with the most similar `known` name.
pub(super) fn unknown_field<'a>(pair: &Pair, known: impl Iterator<Item = &'a str>) -> Error {
    let name = pair.key.as_str();
    let similarity = |known: &str| strsim::jaro_winkler(known, name);
    let nearest = known.max_by(|one, other| similarity(one).total_cmp(&similarity(other)));
    pair.key_place.error(match nearest {
        Some(nearest) => format!("unknown field `{name}` (did you mean `{nearest}`?)"),
        None => format!("unknown field `{name}`"),
    })
}

/// Converts the value of a field. Units and short names stay as written, but are checked.
///
/// # Errors
/// Fails if the value is invalid for the field.
pub(super) fn field(field: &FieldDescriptor, node: &Node) -> Result<Value, Error> {
    let name = field.name();
    let value = match &node.kind {
        Kind::Empty => return Ok(Value::Null),
        _ if text::is_overrides(field) => {
            let mut entries = Map::new();
            overrides(pairs(name, node)?, "", &mut entries)?;
            Value::Object(entries)
        }
        _ if field.is_map() => {
            let mut entries = Map::new();
            for pair in pairs(name, node)? {
                entries.insert(pair.key.clone(), single(field, &pair.value)?);
            }
            Value::Object(entries)
        }
        Kind::List(items) if field.is_list() => {
            let items = items.iter().map(|item| single(field, item));
            Value::Array(items.collect::<Result<Vec<Value>, Error>>()?)
        }
        _ if field.is_list() => return Err(expected("a list", name, node)),
        _ => single(field, node)?,
    };
    if !matches!(text::value_kind(field), FieldKind::Message(_)) {
        check(field, &value).map_err(|error| node.place.error(format!("{error:#}")))?;
    }
    Ok(value)
}

/// Converts a single value of a field: one item of a list or a map, or else the whole value.
fn single(field: &FieldDescriptor, node: &Node) -> Result<Value, Error> {
    match (text::value_kind(field), &node.kind) {
        (FieldKind::Message(inner), _) => message(&inner, policies::spec_to_lint(field, node)),
        (FieldKind::Bool, Kind::Text(text)) => match scalar::boolean(text) {
            Some(flag) => Ok(flag.into()),
            None => Err(expected("`true` or `false`", field.name(), node)),
        },
        (FieldKind::String | FieldKind::Bytes, Kind::Text(text)) => Ok(text.as_str().into()),
        (_, Kind::Text(text)) if node.is_quoted => Ok(text.as_str().into()),
        (_, Kind::Text(text)) => Ok(scalar::number_or_text(text)),
        _ => Err(expected("a single value", field.name(), node)),
    }
}

/// Validates one field by itself, while its line is still known.
fn check(field: &FieldDescriptor, value: &Value) -> anyhow::Result<()> {
    let name = field.name();
    let mut document = Value::Object(Map::from_iter([(name.to_owned(), value.clone())]));
    text::spell_out(field.parent_message(), &mut document)?;
    DynamicMessage::deserialize(field.parent_message().clone(), document)
        .with_context(|| format!("`{name}`"))?;
    Ok(())
}

/// Adds overrides by their dotted names. They may be nested, as in the server's configuration.
fn overrides(pairs: &[Pair], prefix: &str, entries: &mut Map<String, Value>) -> Result<(), Error> {
    for pair in pairs {
        let name = format!("{prefix}{}", pair.key);
        let known = takt_model::overrides().find(|known| known.field.name == name);
        let text = match (&pair.value.kind, known.map(|known| known.field.unit)) {
            (Kind::Empty, _) => return Err(expected("a value", &name, &pair.value)),
            (Kind::Text(text), _) => text.clone(),
            (Kind::Map(inner), None) => {
                overrides(inner, &format!("{name}."), entries)?;
                continue;
            }
            (Kind::List(items), Some("list with commas")) => joined(&name, items, ",")?,
            (Kind::List(items), _) if name == "compaction.keep" => joined(&name, items, "\n")?,
            _ => pair.value.json().to_string(),
        };
        if entries.contains_key(&name) {
            return Err(pair.key_place.error(format!("`{name}` is set twice")));
        }
        entries.insert(name, text.into());
    }
    Ok(())
}

fn joined(name: &str, items: &[Node], separator: &str) -> Result<String, Error> {
    let mut texts = Vec::new();
    for item in items {
        let Kind::Text(text) = &item.kind else {
            return Err(expected("a single value", name, item));
        };
        texts.push(text.as_str());
    }
    Ok(texts.join(separator))
}

fn pairs<'a>(name: &str, node: &'a Node) -> Result<&'a [Pair], Error> {
    match &node.kind {
        Kind::Map(pairs) => Ok(pairs.as_slice()),
        _ => Err(expected("a mapping", name, node)),
    }
}

fn expected(shape: &str, name: &str, node: &Node) -> Error {
    node.place.error(format!("`{name}`: expected {shape}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::ctl::{flags, show};

    /// Returns the request that a file results in, or the error.
    fn request(name: &str, text: &str) -> Result<Value, String> {
        let pool = prost_reflect::DescriptorPool::decode(takt_wire::DESCRIPTORS).unwrap();
        let descriptor = pool.get_message_by_name(&format!("takt.admin.v1.{name}Request"));
        let descriptor = descriptor.unwrap();
        let converted = message(&descriptor, &yaml::parse(text).unwrap());
        let mut json = converted.map_err(|error| error.to_string())?;
        policies::fit(name, &mut json).unwrap();
        Ok(show::json(&flags::message(descriptor, json).unwrap()).unwrap())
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
        assert_eq!(amount("5950000.00"), Ok(json!(5_950_000)));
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
