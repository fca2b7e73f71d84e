//! Imports sampling policies from the configuration file of an OpenTelemetry Collector or of Honeycomb's Refinery.

use anyhow::{Result, anyhow};
use serde_json::Value;
use takt_control_wire::takt::control::log::v1::PolicySpec;
use takt_dialects::Translation;

use crate::input::scalar;
use crate::input::yaml::{self, YamlNode, YamlValue};

/// Fields whose values are text, even if they look like numbers.
const TEXT_FIELDS: [&str; 11] = [
    "name",
    "key",
    "values",
    "hash_salt",
    "policy",
    "group_by",
    "attributes",
    "Name",
    "Field",
    "Fields",
    "FieldList",
];

/// Fields in which `yes` and `no` are booleans.
const BOOLEAN_FIELDS: [&str; 7] = [
    "value",
    "invert_match",
    "enabled_regex_matching",
    "Drop",
    "CheckNestedFields",
    "UseClusterSize",
    "UseTraceLength",
];

/// Converts the text of a configuration file to policies.
///
/// # Errors
/// Fails if the text is not valid YAML, or its sampler cannot be imported.
pub(super) fn parse_policies(text: &str) -> Result<Translation<Vec<PolicySpec>>> {
    let root = yaml::parse(text)?;
    takt_dialects::import(&to_json("", &root)).map_err(|error| {
        let message = error.to_string();
        match find_quoted_variable(&message, &root) {
            Some((line, variable)) => anyhow!(
                "line {line}: the importer does not expand variables; replace `{variable}` with its value"
            ),
            None => match error.location().and_then(|(object, field)| find_error_line(object, field, &root)) {
                Some(line) => anyhow!("line {line}: {message}"),
                None => anyhow!(message),
            },
        }
    })
}

/// Converts the value of `field` to JSON.
fn to_json(field: &str, node: &YamlNode) -> Value {
    match &node.kind {
        YamlValue::Empty => Value::Null,
        YamlValue::Text(text) if node.is_quoted || TEXT_FIELDS.contains(&field) => {
            text.as_str().into()
        }
        YamlValue::Text(text) => {
            let is_boolean = BOOLEAN_FIELDS.contains(&field)
                || text.eq_ignore_ascii_case("true")
                || text.eq_ignore_ascii_case("false");
            match scalar::parse_boolean(text) {
                Some(flag) if is_boolean => flag.into(),
                _ => scalar::number_or_text(text),
            }
        }
        YamlValue::List(items) => items.iter().map(|item| to_json(field, item)).collect(),
        YamlValue::Map(pairs) => pairs
            .iter()
            .map(|pair| (pair.key.clone(), to_json(&pair.key, &pair.value)))
            .collect(),
    }
}

/// Finds the line for an import error. Looks under `node` for the first YAML mapping that equals the JSON `object`, and
/// returns the line of its key `field`, or else the line of the mapping.
fn find_error_line(object: &Value, field: Option<&str>, node: &YamlNode) -> Option<usize> {
    let search = |inner: &YamlNode| find_error_line(object, field, inner);
    match &node.kind {
        YamlValue::Map(pairs) if to_json("", node) == *object => {
            let pair = pairs.iter().find(|pair| Some(pair.key.as_str()) == field);
            Some(pair.map_or(node.position.line, |pair| pair.key_position.line))
        }
        YamlValue::Map(pairs) => pairs.iter().find_map(|pair| search(&pair.value)),
        YamlValue::List(items) => items.iter().find_map(search),
        YamlValue::Empty | YamlValue::Text(_) => None,
    }
}

/// Finds a YAML string under `node` that contains a `${VARIABLE}` and that the error `message` quotes. Returns the
/// string's line and text.
fn find_quoted_variable<'a>(message: &str, node: &'a YamlNode) -> Option<(usize, &'a str)> {
    match &node.kind {
        YamlValue::Text(text)
            if text.contains("${") && message.contains(&format!("\"{text}\"")) =>
        {
            Some((node.position.line, text.as_str()))
        }
        YamlValue::Empty | YamlValue::Text(_) => None,
        YamlValue::List(items) => items
            .iter()
            .find_map(|item| find_quoted_variable(message, item)),
        YamlValue::Map(pairs) => pairs
            .iter()
            .find_map(|pair| find_quoted_variable(message, &pair.value)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn collector(kind: &str, settings: &str) -> String {
        format!("policies:\n  - name: p\n    type: {kind}\n    {kind}: {settings}\n")
    }

    /// Imports one policy, and returns its settings in the Collector's form.
    fn imported(kind: &str, settings: &str) -> Value {
        let specs = parse_policies(&collector(kind, settings)).unwrap().value;
        takt_dialects::grafana::rule_to_grafana(specs[0].rule.as_ref().unwrap()).1
    }

    #[test]
    fn attribute_values_are_kept_as_written() {
        let settings = "{ key: on, values: [SE, NO, yes, Y, True, 007, 1.10, 1e3] }";
        let policy = imported("string_attribute", settings);
        assert_eq!(policy["key"], "on");
        assert_eq!(
            policy["values"],
            json!(["SE", "NO", "yes", "Y", "True", "007", "1.10", "1e3"])
        );
    }

    #[test]
    fn booleans_and_numbers_keep_their_types() {
        let flag = imported("boolean_attribute", "{ key: k, value: yes }");
        assert_eq!(flag["value"], true);
        let limit = imported("bytes_limiting", "{ bytes_per_second: 5e+06 }");
        assert_eq!(limit["bytes_per_second"], 5_000_000);
    }

    #[test]
    fn a_refinery_value_has_its_type_in_yaml_1_2() {
        let condition = yaml::parse("Value: [NO, 200, -1.5, True, '7']").unwrap();
        assert_eq!(
            to_json("", &condition),
            json!({ "Value": ["NO", 200, -1.5, true, "7"] })
        );
    }

    #[test]
    fn a_variable_in_place_of_a_number_is_named_with_its_line() {
        let file = collector("probabilistic", "\n      sampling_percentage: ${env:PCT}");
        assert_eq!(
            parse_policies(&file).unwrap_err().to_string(),
            "line 5: the importer does not expand variables; replace `${env:PCT}` with its value"
        );
    }

    #[test]
    fn an_error_in_a_policy_names_its_line_and_cause() {
        let refinery =
            "Samplers:\n  prod:\n    DynamicSampler:\n      FieldList: [a]\n      SampleRate: -1";
        for (file, expected) in [
            (
                collector(
                    "probabilistic",
                    "\n      hash_salt: a\n      sampling_percentage: lots",
                ),
                "line 6: `p`: `sampling_percentage`: expected a number, found \"lots\"",
            ),
            (
                collector("latency", "\n      threshold_ms: 5\n      limit: 1"),
                "line 6: `p`: unknown field `limit`",
            ),
            (collector("nope", ""), "line 3: `p`: unknown policy type"),
            (
                collector("trace_state", "{}"),
                "line 2: `p`: required field `key`",
            ),
            (
                refinery.to_owned(),
                "line 5: `prod`: `DynamicSampler`: `SampleRate`: expected a whole number",
            ),
        ] {
            let error = parse_policies(&file).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn text_that_the_collector_expands_is_rejected() {
        for (value, reason) in [
            ("^a$$", "reads `$$` as `$`"),
            ("${env:ROUTE}", "does not expand"),
        ] {
            let file = collector(
                "string_attribute",
                &format!("{{ key: k, values: ['{value}'] }}"),
            );
            let error = parse_policies(&file).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn rules_on_nested_fields_are_rejected() {
        let file = "RulesVersion: 2\nSamplers: { __default__: { RulesBasedSampler: { CheckNestedFields: true, Rules: [] } } }";
        let error = parse_policies(file).unwrap_err().to_string();
        assert!(error.contains("remove `CheckNestedFields`"), "{error}");
    }
}
