//! Validators for override values. Each returns the value's canonical text, or an error message.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::re2::Re2Expression;
use crate::{format_duration, parse_duration};

pub(super) type OverrideValidator = fn(&str) -> Result<String, String>;

/// Maximum size of a list or JSON value.
const MAX_BYTES: usize = 64 << 10;
const MAX_ITEMS: usize = 256;
/// Maximum total number of conditions in a list of filter policies. Each one is evaluated on every span.
const MAX_CONDITIONS: usize = 64;
const PROCESSORS: [&str; 9] = [
    "span-metrics",
    "span-metrics-count",
    "span-metrics-latency",
    "span-metrics-size",
    "service-graphs",
    "service-graphs-request",
    "service-graphs-latency",
    "service-graphs-connection-info",
    "host-info",
];

pub(super) fn check_number(text: &str) -> Result<String, String> {
    let number: u64 = text
        .parse()
        .map_err(|_| format!("`{}` is not a whole number", truncate(text)))?;
    Ok(number.to_string())
}

pub(super) fn check_boolean(text: &str) -> Result<String, String> {
    match text {
        "true" | "false" => Ok(text.to_owned()),
        _ => Err(format!(
            "`{}` is neither `true` nor `false`",
            truncate(text)
        )),
    }
}

pub(super) fn check_duration(text: &str) -> Result<String, String> {
    let duration = parse_duration(text).map_err(|error| error.to_string())?;
    Ok(format_duration(duration))
}

pub(super) fn check_duration_range(text: &str, min: u64, max: u64) -> Result<String, String> {
    let duration = parse_duration(text).map_err(|error| error.to_string())?;
    let seconds = duration.as_secs_f64();
    let legal = seconds >= min as f64 && seconds <= max as f64;
    match legal {
        true => Ok(format_duration(duration)),
        false => Err(format!(
            "{} is not between {min}s and {max}s",
            format_duration(duration)
        )),
    }
}

pub(super) fn check_choice(text: &str, known: &[&str]) -> Result<String, String> {
    match known.contains(&text) {
        true => Ok(text.to_owned()),
        false => Err(format!("`{}` is not one of {known:?}", truncate(text))),
    }
}

/// Validates a number above 1 and at most 100, and formats it without an exponent.
pub(super) fn check_bucket_growth_factor(text: &str) -> Result<String, String> {
    let ratio: f64 = text
        .parse()
        .map_err(|_| format!("`{}` is not a number", truncate(text)))?;
    match ratio.is_finite() && ratio > 1.0 && ratio <= 100.0 {
        true => Ok(ratio.to_string()),
        false => Err("the bucket growth factor must be above 1 and at most 100".to_owned()),
    }
}

fn check_value_length(text: &str) -> Result<(), String> {
    match text.len() {
        0..=MAX_BYTES => Ok(()),
        bytes => Err(format!(
            "the value is {bytes} bytes long, at most {MAX_BYTES} are allowed"
        )),
    }
}

fn parse_list(text: &str) -> Result<Vec<&str>, String> {
    check_value_length(text)?;
    if text.starts_with('[') {
        return Err("write the list with commas and without brackets: `a,b`".to_owned());
    }
    let items: Vec<&str> = text
        .split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
        .collect();
    if items.len() > MAX_ITEMS {
        return Err(format!(
            "{} items are too many, at most {MAX_ITEMS} are allowed",
            items.len()
        ));
    }
    let mut seen = BTreeSet::new();
    match items.iter().find(|item| !seen.insert(**item)) {
        Some(twice) => Err(format!("`{}` is listed twice", truncate(twice))),
        None => Ok(items),
    }
}

pub(in crate::limits) fn check_attribute_names(text: &str) -> Result<String, String> {
    let items = parse_list(text)?;
    match items
        .iter()
        .find(|item| item.len() > 256 || item.chars().any(char::is_control))
    {
        Some(item) => Err(format!(
            "`{}` is not a valid attribute name",
            truncate(item)
        )),
        None => Ok(items.join(",")),
    }
}

pub(super) fn check_processor_names(text: &str) -> Result<String, String> {
    let mut items = parse_list(text)?;
    if let Some(unknown) = items.iter().find(|item| !PROCESSORS.contains(item)) {
        return Err(format!(
            "`{}` is not one of {}",
            truncate(unknown),
            PROCESSORS.join(", ")
        ));
    }
    items.sort_unstable();
    Ok(items.join(","))
}

/// Validates a list of attributes, which must convert to distinct label names.
pub(super) fn check_label_attributes(text: &str) -> Result<String, String> {
    let items = parse_list(text)?;
    check_distinct_labels(items.iter().copied())?;
    Ok(items.join(","))
}

/// Checks that `names` convert to valid, distinct label names. Equal labels would merge different series.
fn check_distinct_labels<'a>(names: impl Iterator<Item = &'a str>) -> Result<(), String> {
    let mut seen: BTreeMap<String, &str> = BTreeMap::new();
    for name in names {
        let label = sanitise_label_name(name);
        if !is_valid_label(&label) {
            return Err(format!(
                "`{}` cannot be converted to a valid label name",
                truncate(name)
            ));
        }
        if let Some(other) = seen.insert(label, name) {
            return Err(format!(
                "`{}` and `{}` convert to the same label name",
                truncate(other),
                truncate(name)
            ));
        }
    }
    Ok(())
}

/// Replaces every character that Prometheus does not allow in a label name with `_`.
#[must_use]
pub fn sanitise_label_name(name: &str) -> String {
    let legal = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    name.chars()
        .map(|letter| if legal(letter) { letter } else { '_' })
        .collect()
}

fn is_valid_label(label: &str) -> bool {
    label.len() <= 256
        && label
            .chars()
            .next()
            .is_some_and(|first| first.is_ascii_alphabetic() || first == '_')
        && label
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
}

pub(super) fn check_label(text: &str) -> Result<String, String> {
    match text.is_empty() || is_valid_label(text) {
        true => Ok(text.to_owned()),
        false => Err(format!(
            "`{}` is not a valid label name: use letters, digits and `_`, and do not start with a digit",
            truncate(text)
        )),
    }
}

pub(super) fn check_histogram_buckets(text: &str) -> Result<String, String> {
    let bounds: Vec<f64> = parse_list(text)?
        .into_iter()
        .map(|bound| {
            bound
                .parse()
                .map_err(|_| format!("`{}` is not a number", truncate(bound)))
        })
        .collect::<Result<_, String>>()?;
    if bounds
        .iter()
        .any(|bound| !bound.is_finite() || *bound < 0.0)
    {
        return Err("each bucket boundary must be a valid number of seconds".to_owned());
    }
    if let Some(pair) = bounds.windows(2).find(|pair| pair[0] >= pair[1]) {
        return Err(format!(
            "bucket boundaries must increase: {} is not below {}",
            pair[0], pair[1]
        ));
    }
    let bounds: Vec<String> = bounds.iter().map(f64::to_string).collect();
    Ok(bounds.join(","))
}

fn parse_json<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, String> {
    check_value_length(text)?;
    serde_json::from_str(text).map_err(|error| format!("invalid JSON value: {error}"))
}

fn to_json<T: Serialize>(value: &T) -> Result<String, String> {
    serde_json::to_string(value).map_err(|error| error.to_string())
}

pub(super) fn check_headers(text: &str) -> Result<String, String> {
    // The errors quote no invalid text, because it may contain a credential.
    check_value_length(text)?;
    let headers: BTreeMap<String, String> = serde_json::from_str(text).map_err(|_| {
        r#"expected a JSON object of strings, such as `{"X-Team": "shop"}`"#.to_owned()
    })?;

    let legal = |letter: char| letter.is_ascii_alphanumeric() || letter == '-' || letter == '_';
    for (name, value) in &headers {
        if name.is_empty() || !name.chars().all(legal) {
            return Err("a header name must consist of letters, digits, `-` and `_`".to_owned());
        }
        if value.contains(char::is_control) {
            return Err(format!(
                "the value of `{}` has a control character",
                truncate(name)
            ));
        }
    }
    to_json(&headers)
}

/// Validates a JSON map from attributes to labels. An empty label stands for the sanitised attribute name.
pub(in crate::limits) fn check_label_mapping(text: &str) -> Result<String, String> {
    let mapping: BTreeMap<String, String> = parse_json(text)?;
    check_distinct_labels(
        mapping
            .iter()
            .map(|(attribute, label)| match label.is_empty() {
                true => attribute.as_str(),
                false => label.as_str(),
            }),
    )?;
    to_json(&mapping)
}

pub(super) fn check_intrinsic_dimensions(text: &str) -> Result<String, String> {
    let toggles: BTreeMap<String, bool> = parse_json(text)?;
    let known = [
        "service",
        "span_name",
        "span_kind",
        "status_code",
        "status_message",
    ];
    match toggles.keys().find(|name| !known.contains(&name.as_str())) {
        Some(name) => Err(format!(
            "`{}` is not one of {}",
            truncate(name),
            known.join(", ")
        )),
        None => to_json(&toggles),
    }
}

/// An entry of `dimension_mappings`. It defines a metric label whose value is the values of several attributes, joined
/// together.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DimensionMapping {
    pub name: String,
    #[serde(default)]
    pub source_labels: Vec<String>,
    #[serde(default)]
    pub join: String,
}

pub(in crate::limits) fn check_dimension_mappings(text: &str) -> Result<String, String> {
    let mappings: Vec<DimensionMapping> = parse_json(text)?;
    if let Some(bare) = mappings
        .iter()
        .find(|mapping| mapping.source_labels.is_empty())
    {
        return Err(format!("`{}` has no `source_labels`", truncate(&bare.name)));
    }
    let sources: usize = mappings.iter().map(|it| it.source_labels.len()).sum();
    if sources > MAX_ITEMS {
        return Err(format!(
            "{sources} `source_labels` are too many, at most {MAX_ITEMS} are allowed"
        ));
    }
    check_distinct_labels(mappings.iter().map(|mapping| mapping.name.as_str()))?;
    to_json(&mappings)
}

/// An entry of `filter_policies`, which selects the spans that the metrics generator counts.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FilterPolicy {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include: Option<FilterPolicyCondition>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include_any: Option<FilterPolicyCondition>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclude: Option<FilterPolicyCondition>,
}

/// A condition that matches a span if all of `attributes` match.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FilterPolicyCondition {
    pub match_type: MatchType,
    pub attributes: Vec<AttributeCondition>,
}

/// How a filter policy compares an attribute. Either the type and value must be equal, or the value must contain a
/// match of a regular expression.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MatchType {
    Strict,
    Regex,
}

/// One attribute condition of a filter policy. The key is `span.…`, `resource.…`, `kind`, `name` or `status`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AttributeCondition {
    pub key: String,
    pub value: serde_json::Value,
}

/// Validates filter policies. Keys must be `span.x`, `resource.x`, `kind`, `name` or `status`, as in TraceQL, and
/// regular expressions must compile.
pub(super) fn check_filter_policies(text: &str) -> Result<String, String> {
    let policies: Vec<FilterPolicy> = parse_json(text)?;
    let mut conditions = 0;
    for policy in &policies {
        let parts = [&policy.include, &policy.include_any, &policy.exclude];
        let parts: Vec<&FilterPolicyCondition> = parts.into_iter().flatten().collect();
        if parts.is_empty() {
            return Err("a filter policy must include or exclude something".to_owned());
        }
        for part in parts {
            if part.attributes.is_empty() {
                return Err("a filter policy must list at least one attribute".to_owned());
            }
            conditions += part.attributes.len();
            if conditions > MAX_CONDITIONS {
                return Err(format!(
                    "filter policies may list at most {MAX_CONDITIONS} attributes in total; use a regular expression to match many values"
                ));
            }
            for attribute in &part.attributes {
                check_attribute_condition(part.match_type, attribute)?;
            }
        }
    }
    to_json(&policies)
}

fn check_attribute_condition(
    match_type: MatchType,
    attribute: &AttributeCondition,
) -> Result<(), String> {
    let key = attribute.key.as_str();
    let scoped = ["span.", "resource."]
        .iter()
        .any(|scope| key.strip_prefix(scope).is_some_and(|name| !name.is_empty()));
    if !scoped && !["kind", "name", "status"].contains(&key) {
        return Err(format!(
            "`{}` is not a valid filter key: use `span.…`, `resource.…`, `kind`, `name` or `status`",
            truncate(key)
        ));
    }
    match (&attribute.value, match_type) {
        (serde_json::Value::String(pattern), MatchType::Regex) => Re2Expression::new(pattern)
            .and_then(|expression| expression.compile_unanchored(1 << 20))
            .map(|_compiled| ())
            .map_err(|reason| format!("`{}`: {reason}", truncate(key))),
        (_, MatchType::Regex) => Err(format!(
            "the regular expression for `{}` must be a string",
            truncate(key)
        )),
        (
            serde_json::Value::String(_)
            | serde_json::Value::Number(_)
            | serde_json::Value::Bool(_),
            MatchType::Strict,
        ) => Ok(()),
        (_, MatchType::Strict) => Err(format!(
            "the value for `{}` must be a string, a number or a boolean",
            truncate(key)
        )),
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DedicatedColumn {
    name: String,
    #[serde(default = "string")]
    r#type: String,
    #[serde(default = "span")]
    scope: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    options: Vec<String>,
}

fn string() -> String {
    "string".to_owned()
}

fn span() -> String {
    "span".to_owned()
}

pub(super) fn check_dedicated_columns(text: &str) -> Result<String, String> {
    let columns: Vec<DedicatedColumn> = parse_json(text)?;
    let mut seen = BTreeSet::new();
    for column in &columns {
        let name = truncate(&column.name);
        if column.name.is_empty() {
            return Err("a dedicated column has no name".to_owned());
        }
        check_choice(&column.r#type, &["string", "int"])?;
        check_choice(&column.scope, &["span", "resource", "event"])?;
        for option in &column.options {
            check_choice(option, &["array", "blob"])?;
        }
        if !seen.insert((&column.scope, &column.name)) {
            return Err(format!(
                "column `{name}` is listed twice for scope `{}`",
                column.scope
            ));
        }
    }
    to_json(&columns)
}

/// Truncates `text` to 80 characters for an error message.
fn truncate(text: &str) -> String {
    text.chars().take(80).collect()
}
