//! Validators for override values. Each returns the value's canonical text, or an error message.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::re2::Expression;
use crate::{format_duration, parse_duration};

pub(super) type Check = fn(&str) -> Result<String, String>;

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

pub(super) fn number(text: &str) -> Result<String, String> {
    let number: u64 = text
        .parse()
        .map_err(|_| format!("`{}` is not a whole number", cut(text)))?;
    Ok(number.to_string())
}

pub(super) fn boolean(text: &str) -> Result<String, String> {
    match text {
        "true" | "false" => Ok(text.to_owned()),
        _ => Err(format!("`{}` is neither `true` nor `false`", cut(text))),
    }
}

pub(super) fn duration(text: &str) -> Result<String, String> {
    let duration = parse_duration(text).map_err(|error| error.to_string())?;
    Ok(format_duration(duration))
}

pub(super) fn between(text: &str, least: u64, most: u64) -> Result<String, String> {
    let duration = parse_duration(text).map_err(|error| error.to_string())?;
    let seconds = duration.as_secs_f64();
    let legal = seconds >= least as f64 && seconds <= most as f64;
    match legal {
        true => Ok(format_duration(duration)),
        false => Err(format!(
            "{} is not between {least}s and {most}s",
            format_duration(duration)
        )),
    }
}

pub(super) fn choice(text: &str, known: &[&str]) -> Result<String, String> {
    match known.contains(&text) {
        true => Ok(text.to_owned()),
        false => Err(format!("`{}` is not one of {known:?}", cut(text))),
    }
}

/// Validates a number above 1 and at most 100, and formats it without an exponent.
pub(super) fn ratio(text: &str) -> Result<String, String> {
    let ratio: f64 = text
        .parse()
        .map_err(|_| format!("`{}` is not a number", cut(text)))?;
    match ratio.is_finite() && ratio > 1.0 && ratio <= 100.0 {
        true => Ok(ratio.to_string()),
        false => Err("the bucket growth factor must be above 1 and at most 100".to_owned()),
    }
}

fn check_size(text: &str) -> Result<(), String> {
    match text.len() {
        0..=MAX_BYTES => Ok(()),
        bytes => Err(format!(
            "the value is {bytes} bytes long, at most {MAX_BYTES} are allowed"
        )),
    }
}

fn list(text: &str) -> Result<Vec<&str>, String> {
    check_size(text)?;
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
        Some(twice) => Err(format!("`{}` is listed twice", cut(twice))),
        None => Ok(items),
    }
}

pub(super) fn names(text: &str) -> Result<String, String> {
    let items = list(text)?;
    match items
        .iter()
        .find(|item| item.len() > 256 || item.chars().any(char::is_control))
    {
        Some(item) => Err(format!("`{}` is not a valid attribute name", cut(item))),
        None => Ok(items.join(",")),
    }
}

pub(super) fn processors(text: &str) -> Result<String, String> {
    let mut items = list(text)?;
    if let Some(unknown) = items.iter().find(|item| !PROCESSORS.contains(item)) {
        return Err(format!(
            "`{}` is not one of {}",
            cut(unknown),
            PROCESSORS.join(", ")
        ));
    }
    items.sort_unstable();
    Ok(items.join(","))
}

/// Validates a list of attributes, which must convert to distinct label names.
pub(super) fn attributes(text: &str) -> Result<String, String> {
    let items = list(text)?;
    collide(items.iter().copied())?;
    Ok(items.join(","))
}

/// Checks that `names` convert to valid, distinct label names. Equal labels would merge different series.
fn collide<'a>(names: impl Iterator<Item = &'a str>) -> Result<(), String> {
    let mut seen: BTreeMap<String, &str> = BTreeMap::new();
    for name in names {
        let label = sanitised(name);
        if !legal_label(&label) {
            return Err(format!(
                "`{}` cannot be converted to a valid label name",
                cut(name)
            ));
        }
        if let Some(other) = seen.insert(label, name) {
            return Err(format!(
                "`{}` and `{}` convert to the same label name",
                cut(other),
                cut(name)
            ));
        }
    }
    Ok(())
}

/// Replaces every character that Prometheus does not allow in a label name with `_`.
#[must_use]
pub fn sanitised(name: &str) -> String {
    let legal = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    name.chars()
        .map(|letter| if legal(letter) { letter } else { '_' })
        .collect()
}

fn legal_label(label: &str) -> bool {
    label.len() <= 256
        && label
            .chars()
            .next()
            .is_some_and(|first| first.is_ascii_alphabetic() || first == '_')
        && label
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
}

pub(super) fn label(text: &str) -> Result<String, String> {
    match text.is_empty() || legal_label(text) {
        true => Ok(text.to_owned()),
        false => Err(format!(
            "`{}` is not a valid label name: use letters, digits and `_`, and do not start with a digit",
            cut(text)
        )),
    }
}

pub(super) fn buckets(text: &str) -> Result<String, String> {
    let bounds: Vec<f64> = list(text)?
        .into_iter()
        .map(|bound| {
            bound
                .parse()
                .map_err(|_| format!("`{}` is not a number", cut(bound)))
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

fn json<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, String> {
    check_size(text)?;
    serde_json::from_str(text).map_err(|error| format!("invalid JSON value: {error}"))
}

fn written<T: Serialize>(value: &T) -> Result<String, String> {
    serde_json::to_string(value).map_err(|error| error.to_string())
}

pub(super) fn headers(text: &str) -> Result<String, String> {
    let headers: BTreeMap<String, String> = json(text)?;
    if let Some((name, _)) = headers
        .iter()
        .find(|(_, value)| value.contains(char::is_control))
    {
        return Err(format!(
            "the value of `{}` has a control character",
            cut(name)
        ));
    }
    let legal = |letter: char| letter.is_ascii_alphanumeric() || letter == '-' || letter == '_';
    match headers
        .keys()
        .find(|name| name.is_empty() || !name.chars().all(legal))
    {
        Some(name) => Err(format!("`{}` is not a valid header name", cut(name))),
        None => written(&headers),
    }
}

/// Validates a JSON map from attributes to labels. An empty label stands for the sanitised attribute name.
pub(in crate::limits) fn mapping(text: &str) -> Result<String, String> {
    let mapping: BTreeMap<String, String> = json(text)?;
    collide(
        mapping
            .iter()
            .map(|(attribute, label)| match label.is_empty() {
                true => attribute.as_str(),
                false => label.as_str(),
            }),
    )?;
    written(&mapping)
}

pub(super) fn toggles(text: &str) -> Result<String, String> {
    let toggles: BTreeMap<String, bool> = json(text)?;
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
            cut(name),
            known.join(", ")
        )),
        None => written(&toggles),
    }
}

/// An entry of `dimension_mappings`: a label whose value joins the values of attributes.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DimensionMapping {
    pub name: String,
    #[serde(default)]
    pub source_labels: Vec<String>,
    #[serde(default)]
    pub join: String,
}

pub(in crate::limits) fn mappings(text: &str) -> Result<String, String> {
    let mappings: Vec<DimensionMapping> = json(text)?;
    if let Some(bare) = mappings
        .iter()
        .find(|mapping| mapping.source_labels.is_empty())
    {
        return Err(format!("`{}` has no `source_labels`", cut(&bare.name)));
    }
    let sources: usize = mappings.iter().map(|it| it.source_labels.len()).sum();
    if sources > MAX_ITEMS {
        return Err(format!(
            "{sources} `source_labels` are too many, at most {MAX_ITEMS} are allowed"
        ));
    }
    collide(mappings.iter().map(|mapping| mapping.name.as_str()))?;
    written(&mappings)
}

/// An entry of `filter_policies`, which selects the spans that the metrics generator counts.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FilterPolicy {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include: Option<PolicyMatch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include_any: Option<PolicyMatch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclude: Option<PolicyMatch>,
}

/// A condition that matches a span if all of `attributes` match.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PolicyMatch {
    pub match_type: MatchType,
    pub attributes: Vec<MatchAttribute>,
}

/// How to compare an attribute: for equal type and value, or by searching it for a regular expression.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MatchType {
    Strict,
    Regex,
}

/// One attribute condition of a filter policy. The key is `span.…`, `resource.…`, `kind`, `name` or `status`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MatchAttribute {
    pub key: String,
    pub value: serde_json::Value,
}

/// Validates filter policies. Keys must be `span.x`, `resource.x`, `kind`, `name` or `status`, as in TraceQL, and
/// regular expressions must compile.
pub(super) fn filters(text: &str) -> Result<String, String> {
    let policies: Vec<FilterPolicy> = json(text)?;
    let mut conditions = 0;
    for policy in &policies {
        let parts = [&policy.include, &policy.include_any, &policy.exclude];
        let parts: Vec<&PolicyMatch> = parts.into_iter().flatten().collect();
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
                legal_match(part.match_type, attribute)?;
            }
        }
    }
    written(&policies)
}

fn legal_match(match_type: MatchType, attribute: &MatchAttribute) -> Result<(), String> {
    let key = attribute.key.as_str();
    let scoped = ["span.", "resource."]
        .iter()
        .any(|scope| key.strip_prefix(scope).is_some_and(|name| !name.is_empty()));
    if !scoped && !["kind", "name", "status"].contains(&key) {
        return Err(format!(
            "`{}` is not a valid filter key: use `span.…`, `resource.…`, `kind`, `name` or `status`",
            cut(key)
        ));
    }
    match (&attribute.value, match_type) {
        (serde_json::Value::String(pattern), MatchType::Regex) => Expression::new(pattern)
            .and_then(|expression| expression.within(1 << 20))
            .map(|_compiled| ())
            .map_err(|why| format!("`{}`: {why}", cut(key))),
        (_, MatchType::Regex) => Err(format!(
            "the regular expression for `{}` must be a string",
            cut(key)
        )),
        (
            serde_json::Value::String(_)
            | serde_json::Value::Number(_)
            | serde_json::Value::Bool(_),
            MatchType::Strict,
        ) => Ok(()),
        (_, MatchType::Strict) => Err(format!(
            "the value for `{}` must be a string, a number or a boolean",
            cut(key)
        )),
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Column {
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

pub(super) fn columns(text: &str) -> Result<String, String> {
    let columns: Vec<Column> = json(text)?;
    let mut seen = BTreeSet::new();
    for column in &columns {
        let name = cut(&column.name);
        if column.name.is_empty() {
            return Err("a dedicated column has no name".to_owned());
        }
        choice(&column.r#type, &["string", "int"])?;
        choice(&column.scope, &["span", "resource", "event"])?;
        for option in &column.options {
            choice(option, &["array", "blob"])?;
        }
        if !seen.insert((&column.scope, &column.name)) {
            return Err(format!(
                "column `{name}` is listed twice for scope `{}`",
                column.scope
            ));
        }
    }
    written(&columns)
}

/// Truncates `text` to 80 characters for an error message.
fn cut(text: &str) -> String {
    text.chars().take(80).collect()
}
